//! Functions of type modifiers: their input and output, and the coercions such as `varchar(value, typmod, is_explicit)`.

use super::args::{Entry, array, boolean, err, i4, invalid, opt, s, text, txt};
use super::strings::t;
use crate::error::{Result, SqlState};
use crate::types::context::EvalContext;
use crate::types::text_io::parse_integer;
use crate::types::{DataType, Datum, NO_TYPMOD, apply_typmod, format_type, interval};

fn numbers(list: &Datum) -> Result<Vec<i32>> {
    let list = array(list)?;
    if list.dims.len() != 1 {
        return err(SqlState::ARRAY_SUBSCRIPT_ERROR, "typmod array must be one-dimensional");
    }
    if list.elements.iter().any(Datum::is_null) {
        return err(SqlState::NULL_VALUE_NOT_ALLOWED, "typmod array must not contain nulls");
    }
    list.elements.iter().map(|element| parse_integer(text(element)?, "integer")).collect()
}

/// The modifier of the type `name(numbers…)`.
fn input(cx: &EvalContext<'_>, name: &str, list: &Datum) -> Result<Datum> {
    let numbers = numbers(list)?;
    let written = numbers.iter().map(i32::to_string).collect::<Vec<_>>().join(",");
    match super::system::ask(cx, "type_with_modifier", &[txt(format!("{name}({written})"))]) {
        Ok(Datum::Record(fields)) if numbers.len() <= 1 + usize::from(name == "numeric") => Ok(fields[1].clone()),
        _ => Err(invalid("invalid type modifier")),
    }
}

/// What `format_type` prints after the name of the type.
fn output(ty: DataType, name: &str, typmod: &Datum) -> Result<Datum> {
    Ok(txt(format_type(ty, i4(typmod)?.max(NO_TYPMOD)).strip_prefix(name).unwrap_or_default()))
}

macro_rules! modifiers {
    ($($name:literal $ty:ident $printed:literal,)*) => { &[$(
        s(concat!($name, "typmodin"), |cx, x| input(cx, $name, &x[0])),
        s(concat!($name, "typmodout"), |_, x| output(DataType::$ty, $printed, &x[0])),
    )*] };
}

pub(super) const INPUT_OUTPUT: &[Entry] = modifiers! {
    "bit" BIT "bit", "varbit" VARBIT "bit varying", "bpchar" BPCHAR "character", "varchar" VARCHAR "character varying",
    "numeric" NUMERIC "numeric", "time" TIME "time", "timetz" TIMETZ "time", "timestamp" TIMESTAMP "timestamp",
    "timestamptz" TIMESTAMPTZ "timestamp",
};

pub(super) const ENTRIES: &[Entry] = &[
    s("intervaltypmodin", |_, x| {
        let typmod = interval::typmod_of(&numbers(&x[0])?);
        typmod.map(Datum::Int4).ok_or_else(|| invalid("invalid INTERVAL type modifier"))
    }),
    s("intervaltypmodout", |_, x| output(DataType::INTERVAL, "interval", &x[0])),
    t("apply_typmod", |_, types, x| {
        let typmod = checked(types[0], i4(&x[1])?)?;
        apply_typmod(types[0], typmod, x[0].clone(), opt(x, 2).map_or(Ok(false), boolean)?)
    }),
];

/// A modifier that a caller has passed as a number. One that no type name can give means none, or is an error.
pub(super) fn checked(ty: DataType, typmod: i32) -> Result<i32> {
    /// The longest `varchar`, and the longest `bit`.
    const CHARACTERS_MAX: i32 = 10 * 1024 * 1024;
    const BITS_MAX: i32 = 8 * CHARACTERS_MAX;
    let (least, greatest) = match ty {
        DataType::BPCHAR | DataType::VARCHAR => (4, CHARACTERS_MAX + 4),
        DataType::BIT | DataType::VARBIT => (1, BITS_MAX),
        DataType::NUMERIC => (4, i32::MAX),
        DataType::TIME | DataType::TIMETZ | DataType::TIMESTAMP | DataType::TIMESTAMPTZ => (0, 6),
        _ => (0, i32::MAX),
    };
    match typmod {
        _ if typmod < least => Ok(NO_TYPMOD),
        _ if ty == DataType::INTERVAL && interval::typmod_of(&[typmod >> 16]).is_none() => {
            err(SqlState::INTERNAL_ERROR, format!("unrecognized interval typmod: {typmod}"))
        }
        // No value is that long or that precise, so the modifier changes nothing.
        _ if typmod > greatest && matches!(ty, DataType::VARCHAR | DataType::VARBIT | DataType::TIME | DataType::TIMETZ) => Ok(NO_TYPMOD),
        _ if typmod > greatest => Err(invalid(format!("invalid type modifier {typmod} for type {}", ty.name()))),
        _ => Ok(typmod),
    }
}
