//! The forms of PostgreSQL 18 of functions whose results differ in 15. They have no OIDs, so they run at the gateway.

use super::args::{interval, numeric, text};
use super::numeric::num;
use super::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::error::Result;
use crate::types::datetime::interval_part;
use crate::types::release::Release;
use crate::types::{DataType, Datum, Numeric};

const OF_INTERVAL: &[DataType] = &[DataType::TEXT, DataType::INTERVAL];

static POWER: FunctionDef = function("power", &[DataType::NUMERIC, DataType::NUMERIC], DataType::NUMERIC, |_, x| {
    numeric(&x[0])?.power_of_18(numeric(&x[1])?).map(num)
});
static EXTRACT: FunctionDef = function("extract", OF_INTERVAL, DataType::NUMERIC, |_, x| Ok(part(x)?.map_or(Datum::Null, num)));
static DATE_PART: FunctionDef =
    function("date_part", OF_INTERVAL, DataType::FLOAT8, |_, x| Ok(part(x)?.map_or(Datum::Null, |n| Datum::Float8(n.to_f64()))));

/// The form of 18 of a function, if its result can differ. `field` is the first argument, if that is a constant text.
pub fn variant_of(function: &FunctionDef, field: Option<&str>) -> Option<&'static FunctionDef> {
    let may_be_quarter = || function.args == OF_INTERVAL && field.is_none_or(|field| field.starts_with(['q', 'Q']));
    match function.name {
        "numeric_power" | "pow" | "power" if function.returns == DataType::NUMERIC => Some(&POWER),
        "extract" if may_be_quarter() => Some(&EXTRACT),
        "date_part" if may_be_quarter() => Some(&DATE_PART),
        _ => None,
    }
}

fn part(x: &[Datum]) -> Result<Option<Numeric>> {
    interval_part(text(&x[0])?, interval(&x[1])?, Release::Pg18)
}

const fn function(
    name: &'static str,
    args: &'static [DataType],
    returns: DataType,
    body: fn(&mut EvalContext<'_>, &[Datum]) -> Result<Datum>,
) -> FunctionDef {
    let (volatility, body) = (Volatility::Immutable, FunctionBody::Scalar(body));
    FunctionDef { oid: 0, name, args, variadic: false, optional: 0, returns, strict: true, volatility, body }
}
