//! `f(VARIADIC array)` for functions that take any number of arguments of any type, where the array is known only when the call runs.

use super::args::Entry;
use super::strings::t;
use super::{EvalContext, FunctionBody, functions_named};
use crate::error::{Result, SqlError};
use crate::types::{DataType, Datum};

/// What the function of a call with a computed array is named: this, and the name of the function that takes the elements.
pub const PREFIX: &str = "spread_";

/// Calls the function with the elements of the last argument in its place.
fn spread(name: &str, ctx: &mut EvalContext<'_>, types: &[DataType], x: &[Datum]) -> Result<Datum> {
    let body = functions_named(name).iter().find(|function| function.variadic).map(|function| function.body);
    let (Some((last, first)), Some((array, before))) = (x.split_last(), types.split_last()) else {
        return Err(SqlError::internal("a call without an array"));
    };
    let (mut args, mut types) = (first.to_vec(), before.to_vec());
    match last {
        Datum::Array(elements) => {
            args.extend(elements.elements.iter().cloned());
            types.resize(args.len(), array.element().unwrap_or(DataType::TEXT));
        }
        // A template without values is one all the same.
        _ if name == "format" => {}
        _ => return Ok(Datum::Null),
    }
    match body {
        Some(FunctionBody::Typed(body)) => body(ctx, &types, &args),
        Some(FunctionBody::Scalar(body)) => body(ctx, &args),
        _ => Err(SqlError::internal(format!("{name}() takes no elements"))),
    }
}

pub(super) const ENTRIES: &[Entry] = &[
    t("spread_concat", |c, ty, x| spread("concat", c, ty, x)),
    t("spread_concat_ws", |c, ty, x| spread("concat_ws", c, ty, x)),
    t("spread_format", |c, ty, x| spread("format", c, ty, x)),
    t("spread_num_nulls", |c, ty, x| spread("num_nulls", c, ty, x)),
    t("spread_num_nonnulls", |c, ty, x| spread("num_nonnulls", c, ty, x)),
    t("spread_json_build_array", |c, ty, x| spread("json_build_array", c, ty, x)),
    t("spread_jsonb_build_array", |c, ty, x| spread("jsonb_build_array", c, ty, x)),
    t("spread_json_build_object", |c, ty, x| spread("json_build_object", c, ty, x)),
    t("spread_jsonb_build_object", |c, ty, x| spread("jsonb_build_object", c, ty, x)),
];
