//! Index entries as bytes: what is in the key, what is in the value, and reading back only what is wanted.
//!
//! ```text
//!   primary             prefix ‖ key columns                       → every column that the key does not give back exactly
//!   unique, no NULL     prefix ‖ key columns                       → primary key columns, INCLUDE columns, inexact key columns
//!   other secondary     prefix ‖ key columns ‖ primary key columns → INCLUDE columns, inexact columns of the key
//!   inverted            prefix ‖ place of a key ‖ one of its terms ‖ primary key columns → nothing
//! ```
//! The primary key columns at the end of an inverted entry are the bytes of the row's own key behind its prefix.
//! A key column that a collation of ICU orders has its sort key in front ([`sort_keys`]).
//! A NULL of a column that has a `missing_value` is written out, so that it is not taken for a row from before the column.

mod wire;

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::encoding::{Order, read_bytes};
use meridian_storage::row::{ColumnValue, RowReader};
use meridian_txn::api::Columns;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

pub(in crate::exec) use self::wire::WireLayout;
use crate::catalog::colocation::Buckets;
use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::catalog::keys::index_prefix;
use crate::catalog::sharding::{SHARD_BYTES, Shards};
use crate::catalog::sort_keys;
use crate::catalog::terms::{TermKey, ordinal_of};
use crate::catalog::vector_index::{Codebook, Metric};
use crate::catalog::xmin::XMIN_COLUMN;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::columns::Builder;
use crate::exec::columns::column::Kind;
use crate::exec::value;
use crate::functions::collation::SORT_KEY;
use crate::plan::expr::{Expr, FunctionRef};
use crate::types::{DataType, Datum, codec};

/// The column id of a sort key, which no reader asks for.
const NO_COLUMN: u32 = 1 << 31;

/// A column as part of an index key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct KeyPart {
    /// Column id.
    pub column: u32,
    /// Place in the table's row.
    pub ordinal: usize,
    /// Type.
    pub ty: DataType,
    /// Descending.
    pub descending: bool,
    /// NULLs first.
    pub nulls_first: bool,
    /// The locale of the sort key that stands before the column. An [`EntryReader`] has that key as a part of its own instead.
    #[serde(skip)]
    pub locale: Option<Arc<str>>,
}

impl KeyPart {
    /// Appends a value to a key. A bound on a column with sort keys may also be a `bytea`, the beginning of a sort key.
    pub fn encode(&self, datum: &Datum, out: &mut Vec<u8>) -> Result<()> {
        match (&self.locale, datum) {
            (None, _) => {}
            (Some(_), Datum::Bytea(_)) => return value::encode_key(datum, DataType::BYTEA, self.descending, self.nulls_first, out),
            (Some(locale), _) => sort_keys::encode(locale, datum, self.descending, self.nulls_first, out)?,
        }
        if self.is_folded() {
            return Ok(());
        }
        value::encode_key(datum, self.ty, self.descending, self.nulls_first, out)
    }

    /// The parts that a key has for this column: the sort key, if there is one, and the value.
    pub fn stored(&self) -> impl Iterator<Item = KeyPart> {
        let value = KeyPart { locale: None, ..self.clone() };
        let sort_key = self.locale.is_some().then(|| KeyPart { column: NO_COLUMN, ty: DataType::BYTEA, ..value.clone() });
        sort_key.into_iter().chain((!self.is_folded()).then_some(value))
    }

    /// Whether the key has only the sort key.
    pub(crate) fn is_folded(&self) -> bool {
        self.locale.as_ref().is_some_and(|locale| locale.starts_with(sort_keys::FOLDED))
    }

    /// The expression over `column` that a bound on this part equals: the column itself, or its sort key if the key is folded.
    pub(crate) fn compared(&self, column: Expr) -> Expr {
        match self.locale.as_deref().and_then(|locale| locale.strip_prefix(sort_keys::FOLDED)) {
            Some(locale) => folded_key(column, locale),
            None => column,
        }
    }

    fn is_exact(&self) -> bool {
        value::key_is_exact(self.ty) && !self.is_folded()
    }
}

/// The sort key of a text under a nondeterministic collation.
pub(crate) fn folded_key(text: Expr, locale: &str) -> Expr {
    let locale = Expr::Const { value: Datum::text(locale), ty: DataType::TEXT };
    let may_be_equal = Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL };
    Expr::Call { function: FunctionRef(&SORT_KEY), args: vec![text, locale, may_be_equal], ty: DataType::BYTEA }
}

/// How entries of one index look.
#[derive(Clone, Debug, Default)]
pub struct IndexLayout {
    /// Index id.
    pub(crate) id: u32,
    /// Whether it holds the rows.
    pub(crate) primary: bool,
    /// Whether two rows may not share a key.
    pub(crate) unique: bool,
    /// Whether NULLs count as equal there.
    nulls_equal: bool,
    /// Whether a key column stands for an expression, which rows are stored without.
    pub(crate) computed: bool,
    /// Prefix of all its entries, but for their bucket or shard if they have one.
    pub(crate) prefix: Vec<u8>,
    pub(super) buckets: Option<Buckets>,
    pub(super) shards: Option<Shards>,
    /// Key columns.
    pub(crate) keys: Vec<KeyPart>,
    /// Primary key columns, as they are appended.
    pub(crate) suffix: Vec<KeyPart>,
    /// Columns in the value by ascending id, with place in the row and whether NULL is written out. Those of the primary key of a unique index stand in
    /// `suffix_values`.
    values: Vec<ValuePart>,
    suffix_values: Vec<ValuePart>,
    /// For an inverted index: the keys that its terms are made of. `keys` then has only the number of the partition, if there is one.
    pub(crate) terms: Vec<TermKey>,
    /// For a vector index: what its one term is computed with.
    vectors: Option<(Metric, Option<Arc<Codebook>>)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct ValuePart {
    column: u32,
    ordinal: usize,
    ty: DataType,
    explicit_null: bool,
}

impl IndexLayout {
    /// The layout of an index of a table.
    pub fn new(table: &TableDescriptor, index: &IndexDescriptor) -> Result<Self> {
        index.check_sort_key_version()?;
        let part = |column: u32, descending: bool, nulls_first: bool| -> Result<KeyPart> {
            let ordinal = ordinal_of(table, column)?;
            Ok(KeyPart { column, ordinal, ty: table.columns[ordinal].ty.stored(), descending, nulls_first, locale: None })
        };
        let primary = index.id == table.primary.id;
        let terms = if index.inverted { TermKey::of(table, index)? } else { Vec::new() };
        let stored = index.stored_keys();
        let by_value = stored.iter().filter(|k| !terms.iter().any(|term| term.column == k.column));
        let mut keys = by_value.map(|k| part(k.column, k.descending, k.nulls_first)).collect::<Result<Vec<_>>>()?;
        keys.iter_mut().enumerate().for_each(|(at, key)| key.locale = index.locale_of_key(at).map(Arc::from));
        let suffix = match primary {
            true => Vec::new(),
            false => table.primary.keys.iter().map(|k| part(k.column, false, false)).collect::<Result<Vec<_>>>()?,
        };
        let value_part = |column: u32| -> Result<ValuePart> {
            let ordinal = ordinal_of(table, column)?;
            let c = &table.columns[ordinal];
            Ok(ValuePart { column, ordinal, ty: c.ty.stored(), explicit_null: c.missing_value.is_some() })
        };
        let exact_in_key = |id: u32, parts: &[KeyPart]| parts.iter().any(|p| p.column == id && p.is_exact());
        let mut values = Vec::new();
        let mut suffix_values = Vec::new();
        if primary {
            // Expressions of indexes are computed when they are needed.
            for column in table.columns.iter().filter(|c| !exact_in_key(c.id, &keys) && !c.index_expression && !c.is_virtual) {
                values.push(value_part(column.id)?);
            }
        } else if terms.is_empty() {
            let mut ids: Vec<u32> = index.include.clone();
            ids.extend(index.exclusion.iter().flat_map(|e| &e.beside));
            ids.extend(keys.iter().filter(|k| !k.is_exact()).map(|k| k.column));
            ids.extend(suffix.iter().filter(|k| !value::key_is_exact(k.ty)).map(|k| k.column));
            ids.retain(|id| !exact_in_key(*id, &keys));
            ids.sort_unstable();
            ids.dedup();
            for id in &ids {
                values.push(value_part(*id)?);
            }
            for part in suffix.iter().filter(|s| !ids.contains(&s.column) && !exact_in_key(s.column, &keys)) {
                suffix_values.push(value_part(part.column)?);
            }
        }
        values.sort_unstable_by_key(|part| part.column);
        let (buckets, shards) = (index.buckets, Shards::of(index));
        let prefix = buckets.iter().flat_map(|buckets| buckets.prefix(0, 0)).chain(index_prefix(table.storage_id, index.id));
        let prefix = prefix.chain(shards.iter().flat_map(|_| [0; SHARD_BYTES])).collect();
        let (unique, nulls_equal) = (index.unique || primary, index.nulls_not_distinct);
        let computed = keys.iter().any(|k| table.columns[k.ordinal].index_expression);
        Ok(IndexLayout {
            id: index.id,
            primary,
            unique,
            nulls_equal,
            computed,
            prefix,
            buckets,
            shards,
            keys,
            suffix,
            values,
            suffix_values,
            terms,
            vectors: index.metric().map(|metric| index.codebook().map(|codebook| (metric, codebook))).transpose()?,
        })
    }

    /// Whether an entry of this index gives this column.
    pub(crate) fn holds(&self, column: u32) -> bool {
        self.keys.iter().chain(&self.suffix).any(|k| k.column == column)
            || self.values.iter().any(|v| v.column == column)
            || self.terms.iter().any(|t| t.column == column)
    }

    /// Whether the key of this row stands for itself: unique and without NULL.
    pub(crate) fn is_arbiter(&self, row: &[Datum]) -> bool {
        self.primary || self.unique && (self.nulls_equal || !self.keys.iter().any(|k| matches!(row[k.ordinal], Datum::Null)))
    }

    /// The key of a row's entry.
    pub(crate) fn key(&self, row: &[Datum]) -> Result<Bytes> {
        let mut key = Vec::with_capacity(self.prefix.len() + 10 * (self.keys.len() + self.suffix.len()));
        self.put_key(row, &mut key)?;
        Ok(key.into())
    }

    /// Appends the key of a row's entry.
    pub(crate) fn put_key(&self, row: &[Datum], out: &mut Vec<u8>) -> Result<()> {
        let start = out.len();
        out.extend_from_slice(&self.prefix);
        for part in &self.keys {
            part.encode(&row[part.ordinal], out)?;
        }
        self.set_bucket(&mut out[start..])?;
        if !self.is_arbiter(row) {
            for part in &self.suffix {
                value::encode_key(&row[part.ordinal], part.ty, false, false, out)?;
            }
        }
        Ok(())
    }

    /// The keys of a row's entries in an inverted index, each term's once.
    pub(crate) fn term_keys(&self, row: &[Datum]) -> Result<Vec<Bytes>> {
        let (mut before, mut behind) = (self.prefix.clone(), Vec::new());
        for part in &self.keys {
            value::encode_key(&row[part.ordinal], part.ty, part.descending, part.nulls_first, &mut before)?;
        }
        for part in &self.suffix {
            value::encode_key(&row[part.ordinal], part.ty, false, false, &mut behind)?;
        }
        let mut keys = Vec::new();
        for key in &self.terms {
            let terms = match &self.vectors {
                Some((metric, codebook)) => {
                    let point = metric.point(&row[key.ordinal]);
                    codebook.iter().zip(point).flat_map(|(codebook, point)| codebook.terms(&point)).collect()
                }
                None => key.terms(&row[key.ordinal])?,
            };
            for term in terms {
                let mut entry = Vec::with_capacity(before.len() + term.len() + behind.len() + 4);
                entry.extend_from_slice(&before);
                key.put(&term, &mut entry);
                entry.extend_from_slice(&behind);
                keys.push(entry.into());
            }
        }
        Ok(keys)
    }

    /// The key of the row that an entry points to. `reader` reads the columns of `primary`. `None`: the entry cannot be decoded.
    pub(crate) fn row_of_entry(&self, (key, value): (&[u8], &[u8]), reader: &EntryReader, primary: &IndexLayout) -> Option<Bytes> {
        if self.terms.is_empty() {
            let mut values = Vec::with_capacity(reader.width);
            reader.read(key, value, &mut values).ok()?;
            return primary.key_of_values(&values).ok().filter(|_| !values.iter().any(Datum::is_null));
        }
        let mut rest = key.get(self.prefix.len()..)?;
        for part in &self.keys {
            value::decode_key(&mut rest, part.ty, part.descending).ok()?;
        }
        // One byte says which key column the term belongs to.
        let (_, row) = read_bytes(rest.get(1..)?, Order::Ascending).ok()?;
        primary.key_of_encoded(row).ok()
    }

    /// The key of the entry whose key columns have these values (in key order, none NULL), for a unique index.
    pub(crate) fn key_of_values(&self, values: &[Datum]) -> Result<Bytes> {
        let mut key = self.prefix.clone();
        for (part, datum) in self.keys.iter().zip(values) {
            part.encode(datum, &mut key)?;
        }
        self.set_bucket(&mut key)?;
        Ok(key.into())
    }

    /// A layout of a primary index that can only build keys.
    pub(super) fn of_keys(prefix: Vec<u8>, keys: Vec<KeyPart>, buckets: Option<Buckets>, shards: Option<Shards>) -> Self {
        IndexLayout { primary: true, unique: true, prefix, buckets, shards, keys, ..IndexLayout::default() }
    }

    /// The value of a row's entry.
    pub(crate) fn value(&self, row: &[Datum]) -> Bytes {
        self.written(row, value::RowWriter::new()).into()
    }

    /// Appends the value of a row's entry.
    pub(crate) fn put_value(&self, row: &[Datum], out: &mut Vec<u8>) {
        *out = self.written(row, value::RowWriter::behind(std::mem::take(out)));
    }

    fn written(&self, row: &[Datum], mut writer: value::RowWriter) -> Vec<u8> {
        let mut push = |part: &ValuePart| writer.push(part.column, part.ty, &row[part.ordinal], part.explicit_null);
        if self.suffix_values.is_empty() || !self.is_arbiter(row) {
            self.values.iter().for_each(&mut push);
        } else {
            let mut parts: SmallVec<[&ValuePart; 16]> = self.values.iter().chain(&self.suffix_values).collect();
            parts.sort_unstable_by_key(|p| p.column);
            parts.into_iter().for_each(push);
        }
        writer.finish()
    }

    /// How to read `columns` from entries of this index.
    pub fn reader(&self, table: &TableDescriptor, columns: &[u32]) -> Result<EntryReader> {
        let mut reader = EntryReader {
            width: columns.len(),
            prefix: self.prefix.len(),
            keys: self.keys.iter().flat_map(KeyPart::stored).map(|k| (k, SmallVec::new())).collect(),
            suffix: self.suffix.iter().map(|k| (k.clone(), SmallVec::new())).collect(),
            values: Vec::new(),
            wanted: Vec::new(),
            parts: 0,
        };
        for (slot, column) in columns.iter().enumerate() {
            let exact = |part: &&mut (KeyPart, SmallVec<[usize; 2]>)| part.0.column == *column && value::key_is_exact(part.0.ty);
            if let Some(part) = reader.keys.iter_mut().find(exact) {
                part.1.push(slot);
                continue;
            }
            if let Some(part) = reader.suffix.iter_mut().find(exact) {
                part.1.push(slot);
                // An entry of a unique index has this column in its value instead.
                if !self.unique {
                    continue;
                }
            }
            if *column == XMIN_COLUMN {
                reader.values.push((slot, Missing(Datum::Null)));
                reader.wanted.push((XMIN_COLUMN, DataType::XID));
                continue;
            }
            let ordinal = ordinal_of(table, *column)?;
            let descriptor = &table.columns[ordinal];
            let missing = match &descriptor.missing_value {
                Some(text) => value::from_text(text, descriptor.ty, descriptor.typmod)?,
                None => Datum::Null,
            };
            reader.values.push((slot, Missing(missing)));
            reader.wanted.push((*column, descriptor.ty.stored()));
        }
        // The row codec is read in one pass over ascending column ids.
        let mut order: Vec<usize> = (0..reader.wanted.len()).collect();
        order.sort_by_key(|i| reader.wanted[*i].0);
        reader.values = order.iter().map(|i| reader.values[*i].clone()).collect();
        reader.wanted = order.iter().map(|i| reader.wanted[*i]).collect();
        reader.parts = reader.parts_used();
        Ok(reader)
    }
}

/// What a row from before the column reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Missing(#[serde(with = "value::serde_datum")] Datum);

/// Reads chosen columns from index entries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EntryReader {
    /// Columns read.
    pub(crate) width: usize,
    prefix: usize,
    keys: Vec<(KeyPart, SmallVec<[usize; 2]>)>,
    suffix: Vec<(KeyPart, SmallVec<[usize; 2]>)>,
    /// Slot and missing value of each of `wanted`.
    values: Vec<(usize, Missing)>,
    wanted: Vec<(u32, DataType)>,
    /// Key parts that must be decoded.
    parts: usize,
}

impl EntryReader {
    /// What a read of these columns depends on (C3).
    pub(crate) fn dependency(&self) -> Columns {
        if self.wanted.is_empty() { Columns::Existence } else { Columns::Some(self.wanted.iter().map(|w| w.0).collect()) }
    }

    /// The position in the output of a column that is read from the value.
    pub(crate) fn slot_of(&self, column: u32) -> Option<usize> {
        self.slots_of(column).next()
    }

    /// All such positions.
    pub(crate) fn slots_of(&self, column: u32) -> impl Iterator<Item = usize> {
        self.wanted.iter().zip(&self.values).filter(move |(wanted, _)| wanted.0 == column).map(|(_, (slot, _))| *slot)
    }

    /// Key parts up to the last one that is wanted.
    fn parts_used(&self) -> usize {
        let used = |parts: &[(KeyPart, SmallVec<[usize; 2]>)]| parts.iter().rposition(|p| !p.1.is_empty()).map_or(0, |at| at + 1);
        match used(&self.suffix) {
            0 => used(&self.keys),
            suffix => self.keys.len() + suffix,
        }
    }

    /// A reader of some of the columns, in the order of `slots`.
    pub(crate) fn only(&self, slots: &[usize]) -> EntryReader {
        let place = |slot: &usize| slots.iter().position(|s| s == slot);
        let part = |(part, of): &(KeyPart, SmallVec<[usize; 2]>)| (part.clone(), of.iter().filter_map(place).collect());
        let values =
            self.values.iter().zip(&self.wanted).filter_map(|((slot, missing), wanted)| Some(((place(slot)?, missing.clone()), *wanted)));
        let (values, wanted) = values.unzip();
        let mut reader = EntryReader {
            width: slots.len(),
            prefix: self.prefix,
            keys: self.keys.iter().map(part).collect(),
            suffix: self.suffix.iter().map(part).collect(),
            values,
            wanted,
            parts: 0,
        };
        reader.parts = reader.parts_used();
        reader
    }

    /// Whether each column stands in one place of an entry. (The primary key of a unique index stands in the key or in the value.)
    fn reads_once(&self) -> bool {
        !self.suffix.iter().any(|(_, slots)| slots.iter().any(|slot| self.values.iter().any(|(other, _)| other == slot)))
    }

    /// Appends the columns of an entry to `out`, each to its own. After an error they are of different length.
    pub(crate) fn read_into(&self, key: &[u8], entry: &[u8], out: &mut [Builder]) -> Result<()> {
        if !self.reads_once() {
            let mut row = Vec::with_capacity(self.width);
            self.read(key, entry, &mut row)?;
            row.into_iter().zip(out).for_each(|(datum, column)| column.push(datum));
            return Ok(());
        }
        let mut next = 0;
        if !self.wanted.is_empty() {
            for column in RowReader::new(entry).iter() {
                let (id, value) = column.map_err(|_| corrupt("a stored row cannot be read"))?;
                while self.wanted.get(next).is_some_and(|wanted| wanted.0 < id) {
                    self.put_missing(next, out);
                    next += 1;
                }
                while let Some((_, ty)) = self.wanted.get(next).filter(|wanted| wanted.0 == id) {
                    put_value(*ty, value, &mut out[self.values[next].0])?;
                    next += 1;
                }
                if next == self.wanted.len() {
                    break;
                }
            }
            (next..self.wanted.len()).for_each(|at| self.put_missing(at, out));
        }
        if self.parts > 0 {
            let mut rest = key.get(self.prefix..).ok_or_else(|| corrupt("an index key is too short"))?;
            for (part, slots) in self.keys.iter().chain(&self.suffix).take(self.parts) {
                let datum = value::decode_key(&mut rest, part.ty, part.descending)?;
                for slot in slots {
                    out[*slot].push(datum.clone());
                }
            }
        }
        Ok(())
    }

    fn put_missing(&self, at: usize, out: &mut [Builder]) {
        let (slot, Missing(missing)) = &self.values[at];
        out[*slot].push(missing.clone());
    }

    /// Appends the columns of an entry to `out`.
    pub fn read(&self, key: &[u8], entry: &[u8], out: &mut Vec<Datum>) -> Result<()> {
        let base = out.len();
        out.resize(base + self.width, Datum::Null);
        for (slot, Missing(missing)) in &self.values {
            if !matches!(missing, Datum::Null) {
                out[base + slot] = missing.clone();
            }
        }
        if !self.wanted.is_empty() {
            value::decode_row(entry, &self.wanted, |index, datum| out[base + self.values[index].0] = datum)?;
        }
        if self.parts > 0 {
            let mut rest = key.get(self.prefix..).ok_or_else(|| corrupt("an index key is too short"))?;
            for (at, (part, slots)) in self.keys.iter().chain(&self.suffix).enumerate().take(self.parts) {
                if at >= self.keys.len() && rest.is_empty() {
                    break;
                }
                if slots.is_empty() {
                    value::decode_key(&mut rest, part.ty, part.descending)?;
                    continue;
                }
                let mut datum = value::decode_key(&mut rest, part.ty, part.descending)?;
                for slot in &slots[1..] {
                    out[base + slot] = datum.clone();
                }
                std::mem::swap(&mut out[base + slots[0]], &mut datum);
            }
        }
        Ok(())
    }
}

/// Appends a stored value to a column of this type, as it is where the column has values of its form.
#[inline]
fn put_value(ty: DataType, value: ColumnValue<'_>, out: &mut Builder) -> Result<()> {
    let taken = match value {
        ColumnValue::Null => {
            out.push_null();
            true
        }
        ColumnValue::Int(value) => integer_kind(ty, value).is_some_and(|kind| out.push_integer(kind, value)),
        ColumnValue::Float(value) => ty == DataType::FLOAT8 && out.push_float(value),
        ColumnValue::Bool(value) => ty == DataType::BOOL && out.push_truth(value),
        ColumnValue::Bytes(bytes) if ty == DataType::NUMERIC => {
            codec::decode_small_numeric(bytes).is_some_and(|(value, scale)| out.push_integer(Kind::Decimal(scale), value))
        }
        ColumnValue::Bytes(bytes) => ty.is_string() && std::str::from_utf8(bytes).is_ok() && out.push_text(bytes),
    };
    if !taken {
        out.push(codec::decode_column(ty, value)?);
    }
    Ok(())
}

/// The kind of an integer of this type, if it lies within its bounds.
fn integer_kind(ty: DataType, value: i64) -> Option<Kind> {
    let narrow = || i32::try_from(value).is_ok();
    match ty {
        DataType::INT4 => narrow().then_some(Kind::Int4),
        DataType::INT8 => Some(Kind::Int8),
        DataType::INT2 => i16::try_from(value).is_ok().then_some(Kind::Int2),
        DataType::DATE => narrow().then_some(Kind::Date),
        DataType::TIME => Some(Kind::Time),
        DataType::TIMESTAMP => Some(Kind::Timestamp),
        DataType::TIMESTAMPTZ => Some(Kind::TimestampTz),
        _ => None,
    }
}

fn corrupt(what: &str) -> SqlError {
    SqlError::new(SqlState::DATA_CORRUPTED, what)
}

/// An index of a table by id.
pub(crate) fn index_of(table: &TableDescriptor, id: u32) -> Result<&IndexDescriptor> {
    table.all_indexes().find(|i| i.id == id).ok_or_else(|| SqlError::internal(format!("the table has no index {id}")))
}
