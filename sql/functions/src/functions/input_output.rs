//! The input and output functions of types, such as `uuid_in` and `int4out`, which convert from and to `cstring`.

use super::args::{Entry, err, i4, oid, s, text, txt};
use super::strings::t;
use crate::error::{Result, SqlState};
use crate::types::context::EvalContext;
use crate::types::{DataType, Datum, Io, NO_TYPMOD, limits, parse_text, to_text};

/// The arguments are a text, and for some types also an OID that is not used, and a type modifier.
fn input(cx: &EvalContext<'_>, ty: DataType, args: &[Datum]) -> Result<Datum> {
    let typmod = super::modifiers::checked(ty.element().unwrap_or(ty), args.get(2).map_or(Ok(NO_TYPMOD), i4)?)?;
    parse_text(ty, typmod, text(&args[0])?, Io::from(cx))
}

macro_rules! inputs {
    ($($key:literal $oid:literal,)*) => { &[$(s($key, |cx, args| input(cx, DataType($oid), args)),)*] };
}

/// Each function with the OID of its type.
pub(super) const INPUTS: &[Entry] = inputs! {
    "bit_in" 1560, "boolin" 16, "box_in" 603, "bpcharin" 1042, "byteain" 17, "cash_in" 790, "charin" 18, "cidin" 29,
    "cidr_in" 650, "circle_in" 718, "cstring_in" 2275, "date_in" 1082, "float4in" 700, "float8in" 701, "inet_in" 869, "int2in" 21,
    "int2vectorin" 22, "int4in" 23, "int8in" 20, "interval_in" 1186, "json_in" 114, "jsonb_in" 3802, "jsonpath_in" 4072,
    "line_in" 628, "lseg_in" 601, "macaddr8_in" 774, "macaddr_in" 829, "namein" 19, "numeric_in" 1700, "oidin" 26, "oidvectorin" 30,
    "path_in" 602, "pg_lsn_in" 3220, "pg_snapshot_in" 5038, "point_in" 600, "poly_in" 604, "regclassin" 2205, "regcollationin" 4191,
    "regconfigin" 3734, "regdictionaryin" 3769, "regnamespacein" 4089, "regoperatorin" 2204, "regoperin" 2203, "regprocedurein" 2202,
    "regprocin" 24, "regrolein" 4096, "regtypein" 2206, "textin" 25, "tidin" 27, "time_in" 1083, "timestamp_in" 1114,
    "timestamptz_in" 1184, "timetz_in" 1266, "tsqueryin" 3615, "tsvectorin" 3614, "txid_snapshot_in" 2970, "uuid_in" 2950,
    "varbit_in" 1562, "varcharin" 1043, "xid8in" 5069, "xidin" 28, "void_in" 2278, "unknownin" 705,
};

/// The second argument names the composite type.
fn record_input(cx: &EvalContext<'_>, args: &[Datum]) -> Result<Datum> {
    match DataType(oid(&args[1])?) {
        ty if ty.is_composite() && ty.info().is_some() || ty == DataType::RECORD => input(cx, ty, &args[..1]),
        ty => err(SqlState::WRONG_OBJECT_TYPE, format!("type {} is not composite", ty.name())),
    }
}

pub(super) const ENTRIES: &[Entry] = &[
    t("type_output", |cx, types, args| {
        let _claim = limits::reserve_text_form(&args[0])?;
        Ok(txt(to_text(&args[0], types[0], Io::from(&*cx))))
    }),
    s("record_in", |cx, args| record_input(cx, args)),
    // Pseudo-types have no values, and only the server makes those of its internal types.
    s("refused_input", |_, _| err(SqlState::FEATURE_NOT_SUPPORTED, "cannot accept a value of this type")),
    s("refused_output", |_, _| err(SqlState::FEATURE_NOT_SUPPORTED, "cannot display a value of this type")),
];
