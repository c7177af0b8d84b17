//! `CREATE FUNCTION … LANGUAGE c`. The server loads no shared library.
//!
//! Applications declare the C function of the extension `unaccent` a second time, as `IMMUTABLE`, to use it in indexes. That function is
//! built in, so the declaration becomes a SQL function that calls it.

use crate::catalog::routine::{Body, Routine};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_ident;
use crate::types::DataType;

impl DdlRun<'_> {
    /// The SQL body of a function that is declared `AS 'file', 'symbol'`.
    pub(super) fn library_body(&self, routine: &Routine, file: &str, symbol: &str) -> Result<Body> {
        if !self.rights().is_superuser() {
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, "permission denied for language c"));
        }
        let is_unaccent = file.trim_start_matches("$libdir/") == "unaccent" && symbol == "unaccent_dict";
        let arguments = match (&routine.input_types()[..], routine.returns, routine.returns_set) {
            ([DataType::TEXT], DataType::TEXT, false) if is_unaccent => "$1",
            ([DataType::REGDICTIONARY, DataType::TEXT], DataType::TEXT, false) if is_unaccent => "$1, $2",
            _ => return Err(SqlError::unsupported("a function in a shared library")),
        };
        let database = self.current_database()?;
        let Some(extension) = database.extensions.iter().find(|extension| extension.name == "unaccent") else {
            return Err(
                SqlError::unsupported("a function of the library unaccent without its extension").hint("Run CREATE EXTENSION unaccent.")
            );
        };
        let call = format!("SELECT {}.unaccent({arguments})", quote_ident(&self.schema_name(extension.schema)));
        let query = crate::front::parse(&call)?.pop().ok_or_else(|| SqlError::internal("a call without a statement"))?;
        self.pinned_body(routine, &query).map(Body::Return)
    }
}
