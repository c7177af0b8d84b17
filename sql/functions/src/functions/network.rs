//! `inet`, `cidr` and hardware addresses.

use super::args::{Entry, i4, i8, invalid, mismatch, s, txt};
use super::compare::{six, three_way};
use super::order::order;
use crate::error::{Result, SqlError, SqlState};
use crate::types::other::net::{Inet, Kind, Mac};
use crate::types::{Datum, Other};

fn inet(d: &Datum) -> Result<&Inet> {
    match d {
        Datum::Other(o) if let Other::Inet(v) = &**o => Ok(v),
        _ => Err(mismatch("inet", d)),
    }
}

fn made(v: Inet) -> Datum {
    Other::Inet(v).into()
}

/// Both of one family, for a bitwise operator.
fn alike<'x>(x: &'x [Datum], what: &str) -> Result<(&'x Inet, &'x Inet)> {
    let (a, b) = (inet(&x[0])?, inet(&x[1])?);
    if a.width() == b.width() { Ok((a, b)) } else { Err(invalid(format!("cannot {what} inet values of different sizes"))) }
}

fn joined(x: &[Datum], what: &str, join: fn(u128, u128) -> u128) -> Result<Datum> {
    let (a, b) = alike(x, what)?;
    Ok(made(Inet { bits: a.bits.max(b.bits), ..a.with_number(join(a.number(), b.number())) }))
}

fn plus(v: &Inet, n: i128) -> Result<Datum> {
    let sum = if v.address.is_ipv4() {
        i128::try_from(v.number()).ok().and_then(|a| a.checked_add(n)).and_then(|a| u128::try_from(a).ok()).filter(|a| *a <= v.full_mask())
    } else {
        v.number().checked_add_signed(n)
    };
    sum.map(|a| made(v.with_number(a))).ok_or_else(|| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range"))
}

fn set_length(v: &Inet, n: i32, network: bool) -> Result<Datum> {
    let bits = if n == -1 { i32::from(v.width()) } else { n };
    if !(0..=i32::from(v.width())).contains(&bits) {
        return Err(invalid(format!("invalid mask length: {n}")));
    }
    let longer = Inet { bits: bits as u8, ..*v };
    Ok(made(if network { longer.network() } else { longer }))
}

/// `<<` and its kin. `strict`: a network does not hold itself.
fn holds(network: &Inet, other: &Inet, strict: bool) -> Datum {
    Datum::Bool(network.holds(other) && !(strict && network.bits == other.bits))
}

pub(super) const COMPARISON: &[Entry] = six! {
    "network_eq" "network_ne" "network_lt" "network_le" "network_gt" "network_ge": |x| inet(&x[0])?.cmp(inet(&x[1])?);
    "macaddr_eq" "macaddr_ne" "macaddr_lt" "macaddr_le" "macaddr_gt" "macaddr_ge": |x| order(&x[0], &x[1])?;
    "macaddr8_eq" "macaddr8_ne" "macaddr8_lt" "macaddr8_le" "macaddr8_gt" "macaddr8_ge": |x| order(&x[0], &x[1])?;
};

/// A session without a client, such as a job's, has no addresses.
fn address_or_null(address: &str) -> Datum {
    address.parse::<std::net::IpAddr>().map_or(Datum::Null, |address| made(Inet::host(address)))
}

pub(super) const ENTRIES: &[Entry] = &[
    s("inet_client_addr", |cx, _| Ok(address_or_null(super::host_and_port(&cx.session.client).0))),
    s("inet_server_addr", |cx, _| Ok(cx.session.settings.get("listen_addresses").map_or(Datum::Null, |address| address_or_null(address)))),
    s("inet_client_port", |cx, _| Ok(super::host_and_port(&cx.session.client).1.map_or(Datum::Null, Datum::Int4))),
    s("network_cmp", |_, x| Ok(three_way(inet(&x[0])?.cmp(inet(&x[1])?)))),
    s("network_sub", |_, x| Ok(holds(inet(&x[1])?, inet(&x[0])?, true))),
    s("network_subeq", |_, x| Ok(holds(inet(&x[1])?, inet(&x[0])?, false))),
    s("network_sup", |_, x| Ok(holds(inet(&x[0])?, inet(&x[1])?, true))),
    s("network_supeq", |_, x| Ok(holds(inet(&x[0])?, inet(&x[1])?, false))),
    s("network_overlap", |_, x| {
        let (a, b) = (inet(&x[0])?, inet(&x[1])?);
        Ok(Datum::Bool(a.holds(b) || b.holds(a)))
    }),
    s("network_host", |_, x| Ok(txt(inet(&x[0])?.host_text()))),
    s("network_show", |_, x| {
        let v = inet(&x[0])?;
        Ok(txt(format!("{}/{}", v.host_text(), v.bits)))
    }),
    s("inet_abbrev", |_, x| {
        let mut out = String::new();
        inet(&x[0])?.write(Kind::Inet, &mut out);
        Ok(txt(out))
    }),
    s("cidr_abbrev", |_, x| Ok(txt(inet(&x[0])?.abbreviated()))),
    s("network_family", |_, x| Ok(Datum::Int4(if inet(&x[0])?.address.is_ipv4() { 4 } else { 6 }))),
    s("network_masklen", |_, x| Ok(Datum::Int4(inet(&x[0])?.bits.into()))),
    s("network_network", |_, x| Ok(made(inet(&x[0])?.network()))),
    s("inet_to_cidr", |_, x| Ok(made(inet(&x[0])?.network()))),
    s("network_netmask", |_, x| {
        let v = inet(&x[0])?;
        Ok(made(Inet::host(v.with_number(!v.host_mask() & v.full_mask()).address)))
    }),
    s("network_hostmask", |_, x| {
        let v = inet(&x[0])?;
        Ok(made(Inet::host(v.with_number(v.host_mask()).address)))
    }),
    s("network_broadcast", |_, x| {
        let v = inet(&x[0])?;
        Ok(made(v.with_number(v.number() | v.host_mask())))
    }),
    s("inet_set_masklen", |_, x| set_length(inet(&x[0])?, i4(&x[1])?, false)),
    s("cidr_set_masklen", |_, x| set_length(inet(&x[0])?, i4(&x[1])?, true)),
    s("inet_same_family", |_, x| Ok(Datum::Bool(inet(&x[0])?.width() == inet(&x[1])?.width()))),
    s("inet_merge", |_, x| {
        let (a, b) = (inet(&x[0])?, inet(&x[1])?);
        if a.width() != b.width() {
            return Err(invalid("cannot merge addresses from different families"));
        }
        let same = (a.number() ^ b.number()).leading_zeros() as u8 - (128 - a.width());
        Ok(made(Inet { bits: same.min(a.bits).min(b.bits), ..*a }.network()))
    }),
    s("inetnot", |_, x| {
        let v = inet(&x[0])?;
        Ok(made(v.with_number(!v.number() & v.full_mask())))
    }),
    s("inetand", |_, x| joined(x, "AND", |a, b| a & b)),
    s("inetor", |_, x| joined(x, "OR", |a, b| a | b)),
    s("inetpl", |_, x| plus(inet(&x[0])?, i8(&x[1])?.into())),
    s("int8pl_inet(int8,inet)", |_, x| plus(inet(&x[1])?, i8(&x[0])?.into())),
    s("inetmi_int8", |_, x| plus(inet(&x[0])?, -i128::from(i8(&x[1])?))),
    s("inetmi", |_, x| {
        let (a, b) = (inet(&x[0])?, inet(&x[1])?);
        if a.width() != b.width() {
            return Err(invalid("cannot subtract inet values of different sizes"));
        }
        let difference = a.number().wrapping_sub(b.number()) as i128;
        let fits = i64::try_from(difference).ok().filter(|d| (*d < 0) == (a.number() < b.number()));
        fits.map(Datum::Int8).ok_or_else(|| SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "result is out of range"))
    }),
];

fn mac(d: &Datum) -> Result<&Mac<6>> {
    match d {
        Datum::Other(o) if let Other::Mac(v) = &**o => Ok(v),
        _ => Err(mismatch("macaddr", d)),
    }
}

fn mac8(d: &Datum) -> Result<&Mac<8>> {
    match d {
        Datum::Other(o) if let Other::Mac8(v) = &**o => Ok(v),
        _ => Err(mismatch("macaddr8", d)),
    }
}

/// The maker alone: the first three bytes.
fn maker<const N: usize>(v: &Mac<N>) -> Mac<N> {
    Mac(std::array::from_fn(|i| if i < 3 { v.0[i] } else { 0 }))
}

pub(super) const HARDWARE: &[Entry] = &[
    s("macaddr_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("macaddr8_cmp", |_, x| Ok(three_way(order(&x[0], &x[1])?))),
    s("macaddr_not", |_, x| Ok(Other::Mac(Mac(mac(&x[0])?.0.map(|b| !b))).into())),
    s("macaddr_and", |_, x| Ok(Other::Mac(mac(&x[0])?.join(mac(&x[1])?, |a, b| a & b)).into())),
    s("macaddr_or", |_, x| Ok(Other::Mac(mac(&x[0])?.join(mac(&x[1])?, |a, b| a | b)).into())),
    s("macaddr_trunc", |_, x| Ok(Other::Mac(maker(mac(&x[0])?)).into())),
    s("macaddr8_not", |_, x| Ok(Other::Mac8(Mac(mac8(&x[0])?.0.map(|b| !b))).into())),
    s("macaddr8_and", |_, x| Ok(Other::Mac8(mac8(&x[0])?.join(mac8(&x[1])?, |a, b| a & b)).into())),
    s("macaddr8_or", |_, x| Ok(Other::Mac8(mac8(&x[0])?.join(mac8(&x[1])?, |a, b| a | b)).into())),
    s("macaddr8_trunc", |_, x| Ok(Other::Mac8(maker(mac8(&x[0])?)).into())),
    s("macaddr8_set7bit", |_, x| {
        let mut v = *mac8(&x[0])?;
        v.0[0] |= 2;
        Ok(Other::Mac8(v).into())
    }),
];
