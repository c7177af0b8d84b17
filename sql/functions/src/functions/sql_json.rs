//! What the binder builds the SQL/JSON functions from. None of these functions has a name in SQL or an OID, so they run at the gateway.

pub use super::json::constructors::{Constructor, IS_JSON, JsonKind, Options as ConstructorOptions, UNIQUE_JSON, has_immutable_json};
pub use super::json::path::is_mutable_path;
pub use super::json::path::query::{BEHAVIOR, Operation, Outcome, PathCall, VARIABLE, Wrapping, is_path_call};
pub use super::json::path::table::{JSON_TABLE, TablePlan};
use super::{FunctionBody, FunctionDef, Volatility};
use crate::types::DataType;

/// A function that takes any arguments, NULL included.
pub(super) const fn definition(name: &'static str, returns: DataType, volatility: Volatility, body: FunctionBody) -> FunctionDef {
    FunctionDef { oid: 0, name, args: &[], variadic: true, optional: 0, returns, strict: false, volatility, body }
}
