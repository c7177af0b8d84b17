//! Type names that functions take as text, such as the second argument of `pg_input_is_valid`.

use crate::catalog::types::syntax;
use crate::error::Result;
use crate::grammar::{Parser, Source, lexer};
use crate::types::Datum;

/// A record of the OID and the modifier of the type that `name` means in SQL syntax.
pub(super) fn type_with_modifier(name: &str) -> Result<Datum> {
    let source = Source::new(name);
    let tokens = lexer::tokens(&source, &mut Vec::new())?;
    let mut parser = Parser::new(&source, &tokens, 0);
    let written = parser.data_type()?;
    if parser.peek().is_some() {
        return parser.error();
    }
    let (ty, typmod) = syntax::resolve(&written)?;
    Ok(Datum::Record(vec![Datum::Oid(ty.0), Datum::Int4(typmod)].into()))
}
