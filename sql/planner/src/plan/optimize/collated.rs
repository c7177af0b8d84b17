//! Conditions and orders that an index with sort keys serves ([`crate::catalog::sort_keys`]).
//!
//! The collation pass has turned `name > $1` into `sort_key(name, 'sv') > sort_key($1, 'sv')`. Here the texts are taken out of such
//! calls again, and the locale is kept beside them. The executor computes the sort key of a bound when it encodes the bound.

use std::sync::Arc;

use crate::catalog::descriptor::TableDescriptor;
use crate::catalog::sort_keys::{FOLDED, is_supported};
use crate::functions::collation::SORT_KEY;
use crate::functions::sort_key::of_prefix;
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::{DataType, Datum};

/// The text and the locale of a sort key under a deterministic collation.
pub(super) fn sorted_text(key: &Expr) -> Option<(&Expr, &Arc<str>)> {
    let Expr::Call { function, args, .. } = key else { return None };
    let [text, Expr::Const { value: Datum::Text(locale), .. }, Expr::Const { value: Datum::Bool(false), .. }] = &args[..] else {
        return None;
    };
    (*function == FunctionRef(&SORT_KEY) && is_supported(text.ty())).then_some((text, locale))
}

/// Marks the column of a condition on sort keys under a nondeterministic collation. Only a folded key answers that; to all others it is no column.
pub(super) const FOLDED_COLUMN: u32 = 1 << 31;

/// The text and the locale of a sort key under a nondeterministic collation.
pub(super) fn folded_text(key: &Expr) -> Option<(&Expr, &Arc<str>)> {
    let Expr::Call { function, args, .. } = key else { return None };
    let [text, Expr::Const { value: Datum::Text(locale), .. }, Expr::Const { value: Datum::Bool(true), .. }] = &args[..] else {
        return None;
    };
    (*function == FunctionRef(&SORT_KEY) && is_supported(text.ty())).then_some((text, locale))
}

/// The text that a sort key orders, and the locale as an index with that order records it.
pub(super) fn ordered_text(key: &Expr) -> Option<(&Expr, Arc<str>)> {
    let folded = || folded_text(key).map(|(text, locale)| (text, format!("{FOLDED}{locale}").into()));
    sorted_text(key).map(|(text, locale)| (text, locale.clone())).or_else(folded)
}

/// The text whose sort key a key of this locale is compared with.
pub(super) fn compared_text(key: &Expr, locale: &str) -> Option<Expr> {
    let Expr::Const { value: Datum::Bytea(folded), .. } = key else {
        return sorted_text(key).filter(|(_, own)| ***own == *locale).map(|(text, _)| text.clone());
    };
    // The key of a constant has been computed already. It ends with a zero and the text.
    let text = std::str::from_utf8(folded.splitn(2, |byte| *byte == 0).nth(1)?).ok()?;
    Some(Expr::Const { value: Datum::text(text), ty: DataType::TEXT })
}

/// For each locale in which an index has the column: the sort keys from which and below which the texts with a prefix lie.
pub(super) fn prefix_bounds(table: &TableDescriptor, column: u32, prefix: &str) -> Vec<(Arc<str>, Expr, Expr)> {
    let mut locales: Vec<&str> = Vec::new();
    for index in &table.indexes {
        locales.extend((0..index.keys.len()).filter(|at| index.keys[*at].column == column).filter_map(|at| index.locale_of_key(at)));
    }
    locales.retain(|locale| !locale.starts_with(FOLDED));
    locales.sort_unstable();
    locales.dedup();
    let bound = |key: &[u8]| Expr::Const { value: Datum::Bytea(key.into()), ty: DataType::BYTEA };
    let bounds = |locale: &str| {
        let weights = of_prefix(locale, prefix).ok()?;
        let last = weights.iter().rposition(|byte| *byte != u8::MAX)?;
        let end = [&weights[..last], &[weights[last] + 1]].concat();
        Some((Arc::from(locale), bound(&weights), bound(&end)))
    };
    locales.into_iter().filter_map(bounds).collect()
}
