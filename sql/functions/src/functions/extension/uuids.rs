//! `uuid-ossp`

use std::sync::Arc;

use uuid::Uuid;

use crate::functions::EvalContext;
use crate::functions::args::{Entry, s, text, uuid};
use crate::types::Datum;

fn made(u: Uuid) -> Datum {
    Datum::Uuid(Arc::new(u.into_bytes()))
}

/// Microseconds from 1582-10-15, where version 1 begins to count, to 2000-01-01.
const GREGORIAN_TO_2000_MICROS: i64 = 13_165_977_600_000_000;

/// Version 1: the statement's time, and a node number that is random, since nobody should learn a hardware address.
fn by_time(ctx: &mut EvalContext<'_>) -> Datum {
    use rand::Rng;
    // Within one microsecond the sequence tells them apart.
    let ticks = (ctx.statement_micros + GREGORIAN_TO_2000_MICROS) as u64 * 10 + u64::from(ctx.rng.random::<u8>() % 10);
    let mut node: [u8; 6] = ctx.rng.random();
    node[0] |= 1;
    let sequence = 0x8000 | ctx.rng.random::<u16>() & 0x3fff;
    let version_and_high = 0x1000 | (ticks >> 48) as u16 & 0x0fff;
    let mut rest = [0u8; 8];
    rest[..2].copy_from_slice(&sequence.to_be_bytes());
    rest[2..].copy_from_slice(&node);
    made(Uuid::from_fields(ticks as u32, (ticks >> 32) as u16, version_and_high, &rest))
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("uuid_nil", |_, _| Ok(made(Uuid::nil()))),
    s("uuid_ns_dns", |_, _| Ok(made(Uuid::NAMESPACE_DNS))),
    s("uuid_ns_url", |_, _| Ok(made(Uuid::NAMESPACE_URL))),
    s("uuid_ns_oid", |_, _| Ok(made(Uuid::NAMESPACE_OID))),
    s("uuid_ns_x500", |_, _| Ok(made(Uuid::NAMESPACE_X500))),
    s("uuid_generate_v1", |c, _| Ok(by_time(c))),
    s("uuid_generate_v1mc", |c, _| Ok(by_time(c))),
    s("uuid_generate_v3", |_, x| {
        let digest = md5::compute([&uuid(&x[0])?[..], text(&x[1])?.as_bytes()].concat());
        Ok(made(uuid::Builder::from_md5_bytes(digest.0).into_uuid()))
    }),
    s("uuid_generate_v5", |_, x| {
        use sha1::Digest;
        let digest = sha1::Sha1::digest([&uuid(&x[0])?[..], text(&x[1])?.as_bytes()].concat());
        let mut first = [0; 16];
        first.copy_from_slice(&digest[..16]);
        Ok(made(uuid::Builder::from_sha1_bytes(first).into_uuid()))
    }),
];
