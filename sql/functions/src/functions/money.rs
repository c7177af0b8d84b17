//! `money`, and the numbers of the transaction log and of transactions: `pg_lsn`, `xid8`, `tid`, snapshots.

use super::args::{Entry, err, f8, i8, mismatch, numeric, s, txt};
use super::compare::{six, three_way};
use super::order::order;
use super::sets::set;
use crate::error::{Result, SqlError, SqlState};
use crate::types::other::{money, snapshot::Snapshot};
use crate::types::{Datum, Numeric, Other};

fn cents(d: &Datum) -> Result<i64> {
    match d {
        Datum::Other(o) if let Other::Money(v) = &**o => Ok(*v),
        _ => Err(mismatch("money", d)),
    }
}

fn made(v: Option<i64>) -> Result<Datum> {
    v.map(|v| Other::Money(v).into()).ok_or_else(money::out_of_range)
}

fn rounded(v: f64) -> Result<Datum> {
    let v = v.round_ties_even();
    // The largest float below 2^63 is well below it.
    made((v >= i64::MIN as f64 && v < i64::MAX as f64).then_some(v as i64))
}

fn by_float(amount: &Datum, factor: &Datum) -> Result<Datum> {
    rounded(cents(amount)? as f64 * f8(factor)?)
}

fn by_integer(amount: &Datum, factor: &Datum) -> Result<Datum> {
    made(cents(amount)?.checked_mul(i8(factor)?))
}

fn divided(x: &[Datum]) -> Result<Datum> {
    match i8(&x[1])? {
        0 => Err(super::args::division_by_zero()),
        n => made(cents(&x[0])?.checked_div(n)),
    }
}

fn divided_by_float(x: &[Datum]) -> Result<Datum> {
    match f8(&x[1])? {
        0.0 => Err(super::args::division_by_zero()),
        n => rounded(cents(&x[0])? as f64 / n),
    }
}

pub(super) const COMPARISON: &[Entry] = six! {
    "cash_eq" "cash_ne" "cash_lt" "cash_le" "cash_gt" "cash_ge": |x| cents(&x[0])?.cmp(&cents(&x[1])?);
    "pg_lsn_eq" "pg_lsn_ne" "pg_lsn_lt" "pg_lsn_le" "pg_lsn_gt" "pg_lsn_ge": |x| order(&x[0], &x[1])?;
    "xid8eq" "xid8ne" "xid8lt" "xid8le" "xid8gt" "xid8ge": |x| order(&x[0], &x[1])?;
};

pub(super) const ENTRIES: &[Entry] = &[
    s("cash_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("cash_pl", |_, x| made(cents(&x[0])?.checked_add(cents(&x[1])?))),
    s("cash_mi", |_, x| made(cents(&x[0])?.checked_sub(cents(&x[1])?))),
    s("cash_div_cash", |_, x| match cents(&x[1])? {
        0 => Err(super::args::division_by_zero()),
        n => Ok(Datum::Float8(cents(&x[0])? as f64 / n as f64)),
    }),
    s("cash_mul_flt4", |_, x| by_float(&x[0], &x[1])),
    s("cash_mul_flt8", |_, x| by_float(&x[0], &x[1])),
    s("flt4_mul_cash", |_, x| by_float(&x[1], &x[0])),
    s("flt8_mul_cash", |_, x| by_float(&x[1], &x[0])),
    s("cash_div_flt4", |_, x| divided_by_float(x)),
    s("cash_div_flt8", |_, x| divided_by_float(x)),
    s("cash_mul_int2", |_, x| by_integer(&x[0], &x[1])),
    s("cash_mul_int4", |_, x| by_integer(&x[0], &x[1])),
    s("cash_mul_int8", |_, x| by_integer(&x[0], &x[1])),
    s("int2_mul_cash", |_, x| by_integer(&x[1], &x[0])),
    s("int4_mul_cash", |_, x| by_integer(&x[1], &x[0])),
    s("int8_mul_cash", |_, x| by_integer(&x[1], &x[0])),
    s("cash_div_int2", |_, x| divided(x)),
    s("cash_div_int4", |_, x| divided(x)),
    s("cash_div_int8", |_, x| divided(x)),
    s("cash_words", |_, x| Ok(txt(money::words(cents(&x[0])?)))),
    s("cash_numeric", |_, x| Numeric::new(cents(&x[0])?.into(), 2).map(super::numeric::num)),
    s("int4_cash", |_, x| made(i8(&x[0])?.checked_mul(money::PARTS))),
    s("int8_cash", |_, x| made(i8(&x[0])?.checked_mul(money::PARTS))),
    s("numeric_cash", |_, x| match numeric(&x[0])?.mul(&Numeric::from(money::PARTS))?.round(0) {
        cents if cents.is_finite() => made(cents.to_integer("money").ok()),
        special => special.to_integer("bigint").and_then(|cents| made(Some(cents))),
    }),
];

/// The sum of two amounts, for the aggregate.
pub(super) fn sum(a: &Datum, b: &Datum) -> Result<Datum> {
    made(cents(a)?.checked_add(cents(b)?))
}

fn lsn(d: &Datum) -> Result<u64> {
    match d {
        Datum::Other(o) if let Other::Lsn(v) = &**o => Ok(*v),
        _ => Err(mismatch("pg_lsn", d)),
    }
}

fn moved(at: &Datum, by: &Datum, back: bool) -> Result<Datum> {
    let (at, by) = (Numeric::new(lsn(at)?.into(), 0)?, numeric(by)?);
    if by.is_nan() {
        return err(
            SqlState::FEATURE_NOT_SUPPORTED,
            format!("cannot {} NaN {} pg_lsn", if back { "subtract" } else { "add" }, if back { "from" } else { "to" }),
        );
    }
    if by.is_infinite() {
        return err(SqlState::FEATURE_NOT_SUPPORTED, "cannot convert infinity to pg_lsn");
    }
    let sum = if back { at.sub(by)? } else { at.add(by)? };
    location(&sum)
}

fn location(n: &Numeric) -> Result<Datum> {
    let range = |_| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "pg_lsn out of range");
    n.round(0).to_string().parse().map(|n| Other::Lsn(n).into()).map_err(range)
}

fn difference(x: &[Datum]) -> Result<Datum> {
    let difference = i128::from(lsn(&x[0])?) - i128::from(lsn(&x[1])?);
    Numeric::new(difference.into(), 0).map(super::numeric::num)
}

fn transaction(d: &Datum) -> Result<u64> {
    match d {
        Datum::Other(o) if let Other::Xid8(v) = &**o => Ok(*v),
        Datum::Int8(v) => Ok(*v as u64),
        _ => Err(mismatch("xid8", d)),
    }
}

fn snapshot(d: &Datum) -> Result<&Snapshot> {
    match d {
        Datum::Other(o) if let Other::Snapshot(v) = &**o => Ok(v),
        _ => Err(mismatch("pg_snapshot", d)),
    }
}

pub(super) const LOG: &[Entry] = &[
    s("pg_lsn_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("pg_lsn_mi", |_, x| difference(x)),
    s("pg_wal_lsn_diff", |_, x| difference(x)),
    s("pg_lsn_pli", |_, x| moved(&x[0], &x[1], false)),
    s("numeric_pl_pg_lsn(numeric,pg_lsn)", |_, x| moved(&x[1], &x[0], false)),
    s("pg_lsn_mii", |_, x| moved(&x[0], &x[1], true)),
    s("numeric_pg_lsn", |_, x| {
        let n = numeric(&x[0])?;
        if !n.is_finite() {
            let what = if n.is_nan() { "NaN" } else { "infinity" };
            return err(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot convert {what} to pg_lsn"));
        }
        location(n)
    }),
    s("xid8cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("xid8toxid", |_, x| Ok(Datum::Oid(transaction(&x[0])? as u32))),
    s("cideq", |_, x| Ok(Datum::Bool(x[0] == x[1]))),
    s("pg_visible_in_snapshot", |_, x| Ok(Datum::Bool(snapshot(&x[1])?.sees(transaction(&x[0])?)))),
];

/// Parts of a snapshot, as `xid8` or, under their old names, as `bigint`.
macro_rules! bounds {
    ($($key:literal |$v:ident| $part:expr;)*) => { &[$(super::strings::t($key, |_, types, x| {
        let $v = snapshot(&x[0])?;
        let old = types.first() == Some(&crate::types::DataType::TXID_SNAPSHOT);
        Ok(if old { Datum::Int8($part as i64) } else { Other::Xid8($part).into() })
    })),*] };
}

pub(super) const BOUNDS: &[Entry] = bounds! {
    "pg_snapshot_xmin" |v| v.xmin;
    "pg_snapshot_xmax" |v| v.xmax;
};

pub(super) const RUNNING: &[Entry] = &[
    set("pg_snapshot_xip", |_, x, emit| snapshot(&x[0])?.running.iter().try_for_each(|id| emit(vec![Other::Xid8(*id).into()]))),
    set("txid_snapshot_xip", |_, x, emit| snapshot(&x[0])?.running.iter().try_for_each(|id| emit(vec![Datum::Int8(*id as i64)]))),
];
