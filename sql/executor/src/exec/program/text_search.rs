//! Calls that stay at the gateway because they may use a user's text search configuration or dictionary, which only the catalog has.

use crate::functions::{SessionView, Volatility};
use crate::plan::expr::Expr;
use crate::types::other::language::object_name;
use crate::types::{DataType, Datum, own};

/// Whether the top node of an expression is such a call.
pub(crate) fn needs_catalog(expr: &Expr, session: &SessionView) -> bool {
    let (Expr::Call { function, .. } | Expr::AnyAll { function, .. }) = expr else { return false };
    let function = function.0;
    if let (Some(ty @ (DataType::REGCONFIG | DataType::REGDICTIONARY)), Expr::Call { args, .. }) = (function.args.first().copied(), expr) {
        let is_built_in = matches!(args.first(), Some(Expr::Const { value: Datum::Oid(oid), .. }) if object_name(ty, *oid).is_some());
        return !is_built_in && own::seen().is_some_and(|catalog| catalog.has_search_objects());
    }
    let uses_default =
        function.volatility == Volatility::Stable && ["ts_", "tsvector", "tsquery"].iter().any(|part| function.name.contains(part));
    uses_default && session.settings.get("default_text_search_config").is_some_and(|name| !name.starts_with("pg_catalog."))
}
