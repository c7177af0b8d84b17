//! Functions that do the same for every type: binary output, three-way comparison, the larger and the smaller of two.

use super::args::{Entry, f8, s, text};
use super::compare::{float_order, three_way};
use super::order::order;
use super::strings::t;
use crate::error::Result;
use crate::types::{Datum, write_binary};

macro_rules! sends {
    ($($key:literal)*) => { &[$(t($key, |_, types, x| {
        let mut out = Vec::new();
        write_binary(&x[0], types[0], &mut out);
        Ok(Datum::Bytea(out.into()))
    }),)*] };
}

pub(super) const SENDS: &[Entry] = sends! {
    "anyarray_send" "anycompatiblearray_send" "array_send" "bit_send" "boolsend" "bpcharsend" "byteasend" "cash_send" "charsend" "cidr_send" "cidsend"
    "date_send" "float4send" "float8send" "inet_send" "int2send" "int2vectorsend" "int4send" "int8send" "interval_send" "json_send" "jsonb_send"
    "jsonpath_send" "macaddr8_send" "macaddr_send" "namesend" "numeric_send" "oidsend" "oidvectorsend" "pg_lsn_send" "pg_node_tree_send" "pg_snapshot_send"
    "record_send" "regclasssend" "regcollationsend" "regconfigsend" "regdictionarysend" "regnamespacesend" "regoperatorsend" "regopersend"
    "regproceduresend" "regprocsend" "regrolesend" "regtypesend" "textsend" "tidsend" "time_send" "timestamp_send" "timestamptz_send" "timetz_send"
    "tsquerysend" "tsvectorsend" "unknownsend" "uuid_send" "varbit_send" "varcharsend" "xid8send" "xidsend"
    "point_send" "lseg_send" "path_send" "box_send" "poly_send" "line_send" "circle_send" "cube_send" "lquery_send" "ltree_send" "ltxtq_send"
    "vector_send" "cstring_send"
};

macro_rules! three_ways {
    ($($key:literal)*) => { &[$(s($key, |_, x| Ok(three_way(order(&x[0], &x[1])?))),)*] };
}

pub(super) const THREE_WAYS: &[Entry] = three_ways! {
    "btarraycmp" "btboolcmp" "btcharcmp" "btint24cmp" "btint28cmp" "btint42cmp" "btint48cmp" "btint82cmp" "btint84cmp" "btnamecmp" "btnametextcmp"
    "btoidcmp" "btrecordcmp" "bttext_pattern_cmp" "bttextnamecmp" "byteacmp" "date_cmp" "jsonb_cmp" "time_cmp" "timestamp_cmp"
    "timetz_cmp" "uuid_cmp" "gin_compare_jsonb" "gin_cmp_tslexeme"
};

fn padded(x: &[Datum]) -> Result<std::cmp::Ordering> {
    Ok(text(&x[0])?.trim_end_matches(' ').cmp(text(&x[1])?.trim_end_matches(' ')))
}

macro_rules! extremes {
    ($($prefix:literal)*) => { &[$(
        s(concat!($prefix, "larger"), |_, x| Ok(x[usize::from(order(&x[0], &x[1])?.is_le())].clone())),
        s(concat!($prefix, "smaller"), |_, x| Ok(x[usize::from(order(&x[0], &x[1])?.is_ge())].clone())),
    )*] };
}

pub(super) const EXTREMES: &[Entry] = extremes! {
    "array_" "cash" "enum_" "float4" "float8" "interval_" "network_" "pg_lsn_" "record_" "tid" "time_" "timetz_" "xid8_"
};

pub(super) const ENTRIES: &[Entry] = &[
    s("btfloat4cmp", |_, x| Ok(three_way(float_order(f8(&x[0])?, f8(&x[1])?)))),
    s("btfloat48cmp", |_, x| Ok(three_way(float_order(f8(&x[0])?, f8(&x[1])?)))),
    s("btfloat84cmp", |_, x| Ok(three_way(float_order(f8(&x[0])?, f8(&x[1])?)))),
    s("bpcharcmp", |_, x| Ok(three_way(padded(x)?))),
    s("btbpchar_pattern_cmp", |_, x| Ok(three_way(padded(x)?))),
    s("bpchar_pattern_lt", |_, x| Ok(Datum::Bool(padded(x)?.is_lt()))),
    s("bpchar_pattern_le", |_, x| Ok(Datum::Bool(padded(x)?.is_le()))),
    s("bpchar_pattern_gt", |_, x| Ok(Datum::Bool(padded(x)?.is_gt()))),
    s("bpchar_pattern_ge", |_, x| Ok(Datum::Bool(padded(x)?.is_ge()))),
    s("bpchar_larger", |_, x| Ok(if padded(x)?.is_ge() { x[0].clone() } else { x[1].clone() })),
    s("bpchar_smaller", |_, x| Ok(if padded(x)?.is_le() { x[0].clone() } else { x[1].clone() })),
];
