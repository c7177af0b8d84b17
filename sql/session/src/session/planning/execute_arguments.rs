//! The arguments of `EXECUTE` that are no plain literals.

use sqlparser::ast::Expr;

use crate::error::Result;
use crate::procedural::frame::Typed;
use crate::session::Session;
use crate::types::{DataType, Datum, NO_TYPMOD, format_typed};

impl Session {
    /// The value of an argument for a parameter of type `ty`.
    pub(in crate::session) async fn argument_value(&mut self, expr: &Expr, ty: DataType) -> Result<Datum> {
        // A cast would cut a value to the length of a domain, where an assignment refuses it.
        let (base, typmod) = ty.base_with(NO_TYPMOD);
        let cast_to = if typmod == NO_TYPMOD || base == DataType::INTERVAL { ty } else { base };
        let rows = self.internal(&format!("SELECT ({expr})::{}", format_typed(cast_to, NO_TYPMOD)), Some(self.env.role)).await?;
        let value = rows.into_iter().next().and_then(|row| row.into_iter().next()).unwrap_or(Datum::Null);
        if cast_to == ty { Ok(value) } else { self.converted(Typed::new(value, cast_to), ty, NO_TYPMOD) }
    }
}
