//! `json_agg`, `json_object_agg` and their `jsonb` twins. NULLs are elements, except in the `_strict` forms. Session settings are out of reach of an
//! accumulator: see [`crate::functions::json_aggregate_wrapper`]. It reads the last arguments; with DISTINCT the unconverted ones stand before them.
//! After a converted argument of `json_agg` comes a flag: whether it was a row or an array.

use std::sync::{Arc, LazyLock};

use super::agg;
use crate::error::{Result, SqlError};
use crate::functions::args::Entry;
use crate::functions::json::constructors::{Options, SeenKeys, jsonb_object, null_key};
use crate::functions::json::{js, key, shared_key, to_jsonb, write_json};
use crate::functions::{Accumulator, SessionView};
use crate::types::json::write_string;
use crate::types::release::Release;
use crate::types::{DataType, Datum, Io, Jsonb, limits};

static ISO_UTC: LazyLock<SessionView> = LazyLock::new(|| SessionView {
    user: String::new(),
    session_user: String::new(),
    database: String::new(),
    search_path: vec![],
    timezone: "UTC".into(),
    datestyle: "ISO, MDY".into(),
    intervalstyle: "postgres".into(),
    extra_float_digits: 1,
    bytea_escape: false,
    backend_pid: 0,
    settings: std::collections::BTreeMap::new(),
    seeded: Default::default(),
    ctid_handles: Default::default(),
    client: String::new(),
});

fn io() -> Io<'static> {
    Io::from(&*ISO_UTC)
}

/// `json` text under construction.
struct Text {
    types: Vec<DataType>,
    object: bool,
    options: Options,
    keys: SeenKeys,
    out: Option<String>,
}

impl Text {
    fn type_at(&self, i: usize) -> DataType {
        self.types.get(i).copied().unwrap_or(DataType::TEXT)
    }
}

impl Accumulator for Text {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        let opening = if self.object { "{ " } else { "[" };
        self.out.get_or_insert_with(|| opening.to_owned());
        let at = args.len().saturating_sub(2);
        if self.object && args[at].is_null() && (self.options != PLAIN || Release::is_18()) {
            return Err(null_key());
        }
        let is_skipped = self.options.skips_nulls && args[at + usize::from(self.object)].is_null();
        let has_key = self.object && (!is_skipped || self.options.has_unique_keys);
        let name = if has_key { key(io(), self.type_at(at), &args[at], None)? } else { String::new() };
        if self.options.has_unique_keys {
            self.keys.add(&name)?;
        }
        if is_skipped {
            return Ok(());
        }
        let mut out = self.out.take().unwrap_or_default();
        let first = out.len() == opening.len();
        if !first {
            out.push_str(", ");
        }
        if self.object {
            write_string(&mut out, &name);
            out.push_str(" : ");
            write_json(io(), self.type_at(at + 1), &args[at + 1], &mut out);
        } else {
            // Rows and arrays stand on lines of their own.
            let is_flagged = args.get(at + 1) == Some(&Datum::Bool(true)) && !args[at].is_null();
            let structured = is_flagged || matches!(args[at], Datum::Array(_) | Datum::Record(_));
            if !first && structured {
                out.push_str("\n ");
            }
            write_json(io(), self.type_at(at), &args[at], &mut out);
        }
        crate::functions::text_basic::check_length(out.len())?;
        self.out = Some(out);
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Err(SqlError::internal("this aggregate has no partial form"))
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        Err(SqlError::internal("this aggregate has no partial form"))
    }
    fn finish(&self) -> Result<Datum> {
        Ok(self.out.as_ref().map_or(Datum::Null, |o| js(format!("{o}{}", if self.object { " }" } else { "]" }))))
    }
    fn size(&self) -> usize {
        64 + self.keys.bytes + self.out.as_ref().map_or(0, String::capacity)
    }
}

/// `jsonb` values under construction.
#[derive(Clone)]
struct Values {
    types: Vec<DataType>,
    object: bool,
    options: Options,
    seen: bool,
    /// Shared with the rows that they came from, until those are dropped.
    items: Vec<Arc<Jsonb>>,
    pairs: Vec<(Arc<str>, Jsonb)>,
    bytes: usize,
    /// The bytes of the largest value.
    member_bytes: usize,
}

impl Values {
    fn count(&mut self, value: &Jsonb) {
        let bytes = value.size();
        self.bytes += bytes;
        self.member_bytes = self.member_bytes.max(bytes);
    }
}

impl Accumulator for Values {
    fn update(&mut self, args: &[Datum]) -> Result<()> {
        self.seen = true;
        let ty = |i: usize| self.types.get(i).copied().unwrap_or(DataType::TEXT);
        let last = args.len() - 1;
        if self.object {
            let name = shared_key(io(), ty(last - 1), &args[last - 1])?;
            let value = to_jsonb(io(), ty(last), &args[last])?;
            self.bytes += name.len() + 32;
            self.count(&value);
            self.pairs.push((name, value));
        } else if !(self.options.skips_nulls && args[last].is_null()) {
            let value = match &args[last] {
                Datum::Jsonb(value) => value.clone(),
                other => Arc::new(to_jsonb(io(), ty(last), other)?),
            };
            self.count(&value);
            self.items.push(value);
        }
        Ok(())
    }
    fn partial(&self) -> Result<Vec<Datum>> {
        Err(SqlError::internal("this aggregate has no partial form"))
    }
    fn merge(&mut self, _: &[Datum]) -> Result<()> {
        Err(SqlError::internal("this aggregate has no partial form"))
    }
    fn finish(&self) -> Result<Datum> {
        let _claim = limits::reserve(self.bytes)?;
        Box::new(self.clone()).into_result()
    }
    fn into_result(self: Box<Self>) -> Result<Datum> {
        let value = match (self.seen, self.object) {
            (false, _) => Datum::Null,
            (true, true) => Datum::Jsonb(Arc::new(jsonb_object(self.pairs, self.options)?)),
            (true, false) => Datum::Jsonb(Arc::new(Jsonb::Array(self.items.into_iter().map(Arc::unwrap_or_clone).collect()))),
        };
        limits::checked_container(value, self.bytes, self.member_bytes)
    }
    fn size(&self) -> usize {
        128 + self.bytes
    }
}

const PLAIN: Options = Options { skips_nulls: false, has_unique_keys: false };
const STRICT: Options = Options { skips_nulls: true, ..PLAIN };
const UNIQUE: Options = Options { has_unique_keys: true, ..PLAIN };
const UNIQUE_STRICT: Options = Options { skips_nulls: true, has_unique_keys: true };

fn text(types: &[DataType], object: bool, options: Options) -> Box<dyn Accumulator> {
    Box::new(Text { types: types.to_vec(), object, options, keys: SeenKeys::default(), out: None })
}
fn values(types: &[DataType], object: bool, options: Options) -> Box<dyn Accumulator> {
    Box::new(Values { types: types.to_vec(), object, options, seen: false, items: vec![], pairs: vec![], bytes: 0, member_bytes: 0 })
}

pub(super) const ENTRIES: &[Entry] = &[
    agg("json_agg(anyelement)", |t| text(t, false, PLAIN), &[]),
    agg("json_agg_strict(anyelement)", |t| text(t, false, STRICT), &[]),
    agg("json_object_agg(any,any)", |t| text(t, true, PLAIN), &[]),
    agg("json_object_agg_strict(any,any)", |t| text(t, true, STRICT), &[]),
    agg("json_object_agg_unique(any,any)", |t| text(t, true, UNIQUE), &[]),
    agg("json_object_agg_unique_strict(any,any)", |t| text(t, true, UNIQUE_STRICT), &[]),
    agg("jsonb_agg(anyelement)", |t| values(t, false, PLAIN), &[]),
    agg("jsonb_agg_strict(anyelement)", |t| values(t, false, STRICT), &[]),
    agg("jsonb_object_agg(any,any)", |t| values(t, true, PLAIN), &[]),
    agg("jsonb_object_agg_strict(any,any)", |t| values(t, true, STRICT), &[]),
    agg("jsonb_object_agg_unique(any,any)", |t| values(t, true, UNIQUE), &[]),
    agg("jsonb_object_agg_unique_strict(any,any)", |t| values(t, true, UNIQUE_STRICT), &[]),
];
