//! The forms of PostgreSQL 18 of functions whose results differ in 15. They have no OIDs, so they run at the gateway.

use std::sync::LazyLock;

use super::args::{Entry, interval, numeric, text};
use super::numeric::num;
use super::{EvalContext, FunctionBody, FunctionDef, Volatility, functions_named};
use crate::error::Result;
use crate::types::datetime::{Zone, abbreviation_in, interval_part};
use crate::types::release::Release;
use crate::types::{DataType, Datum, Numeric, Other};

const OF_INTERVAL: &[DataType] = &[DataType::TEXT, DataType::INTERVAL];

static POWER: FunctionDef = function("power", &[DataType::NUMERIC, DataType::NUMERIC], DataType::NUMERIC, |_, x| {
    numeric(&x[0])?.power_of_18(numeric(&x[1])?).map(num)
});
static EXTRACT: FunctionDef = function("extract", OF_INTERVAL, DataType::NUMERIC, |_, x| Ok(part(x)?.map_or(Datum::Null, num)));
static DATE_PART: FunctionDef =
    function("date_part", OF_INTERVAL, DataType::FLOAT8, |_, x| Ok(part(x)?.map_or(Datum::Null, |n| Datum::Float8(n.to_f64()))));

/// The functions and operators that take a `jsonpath`, whose `.datetime()` reads the abbreviation of a zone.
static PATHS: LazyLock<Vec<FunctionDef>> = LazyLock::new(|| {
    let variant = |(name, body): &Entry| functions_named(name).first().map(|of_15| FunctionDef { oid: 0, body: *body, ..*of_15 });
    super::json::path::ENTRIES_OF_18.iter().filter_map(variant).collect()
});

/// The functions that take the name of a zone, where the abbreviations of the session's zone come first.
static ZONED: [FunctionDef; 3] = {
    use super::datetime::{instant_at_zone, local_at_zone, truncated_at_zone};
    use DataType as T;
    let volatility = Volatility::Stable;
    [
        FunctionDef { volatility, ..function("timezone", &[T::TEXT, T::TIMESTAMP], T::TIMESTAMPTZ, instant_at_zone) },
        FunctionDef { volatility, ..function("timezone", &[T::TEXT, T::TIMESTAMPTZ], T::TIMESTAMP, local_at_zone) },
        FunctionDef { volatility, ..function("date_trunc", &[T::TEXT, T::TIMESTAMPTZ, T::TEXT], T::TIMESTAMPTZ, truncated_at_zone) },
    ]
};

/// The form of 18 of a function that takes the name of a zone, if that name can be an abbreviation of the session's zone.
pub fn zone_variant_of(function: &FunctionDef, constants: &[Option<&Datum>], session_zone: &str) -> Option<&'static FunctionDef> {
    let variant = ZONED.iter().find(|variant| variant.name == function.name && variant.args == function.args)?;
    let name = if function.name == "timezone" { constants.first() } else { constants.last() };
    let name = name?.and_then(Datum::as_str);
    let is_own = |name: &str| matches!(abbreviation_in(session_zone, &name.to_ascii_lowercase()), Some(Zone::Abbreviated(..)));
    name.is_none_or(is_own).then_some(variant)
}

/// The form of 18 of a function, if its result can differ. `constants` has the value of each argument that is a constant.
pub fn variant_of(function: &FunctionDef, constants: &[Option<&Datum>]) -> Option<&'static FunctionDef> {
    let field = constants.first().and_then(|first| first.and_then(Datum::as_str));
    let may_be_quarter = || function.args == OF_INTERVAL && field.is_none_or(|field| field.starts_with(['q', 'Q']));
    match function.name {
        "numeric_power" | "pow" | "power" if function.returns == DataType::NUMERIC => Some(&POWER),
        "extract" if may_be_quarter() => Some(&EXTRACT),
        "date_part" if may_be_quarter() => Some(&DATE_PART),
        name if name.starts_with("jsonb_path_") && constants.get(1)?.is_none_or(reads_datetimes) => {
            PATHS.iter().find(|variant| variant.name == name)
        }
        _ => None,
    }
}

/// Whether a `jsonpath` may call `.datetime()` without a template.
fn reads_datetimes(path: &Datum) -> bool {
    let mut text = String::new();
    if let Datum::Other(other) = path
        && let Other::JsonPath(path) = &**other
    {
        path.write(&mut text);
    }
    text.contains(".datetime()")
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
