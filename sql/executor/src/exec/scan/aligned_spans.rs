//! For a join on the first key column of two indexes: the spans of one index that hold the partners of given spans of the other.

use meridian_storage::key::{INDEX_PREFIX_BYTES, prefix_end};
use meridian_storage::{Key, Span};

use super::layout::{IndexLayout, KeyPart};
use crate::exec::value;
use crate::types::DataType;

/// The type that stands for all types whose equal values have the same key. `None`: equal values may have different keys.
fn key_form(part: &KeyPart) -> Option<DataType> {
    use DataType as T;
    match part.ty {
        _ if part.locale.is_some() => None,
        T::INT2 | T::INT4 | T::INT8 => Some(T::INT8),
        T::TEXT | T::VARCHAR => Some(T::TEXT),
        T::UUID | T::DATE | T::TIMESTAMP | T::TIMESTAMPTZ => Some(part.ty),
        _ => None,
    }
}

impl IndexLayout {
    /// Whether both indexes store a value of their first column at the same place, behind their prefixes.
    pub(in crate::exec) fn is_aligned_with(&self, other: &IndexLayout) -> bool {
        let (Some(a), Some(b)) = (self.keys.first(), other.keys.first()) else { return false };
        let has_same_buckets = self.buckets == other.buckets && self.shards == other.shards;
        let has_same_form = key_form(a).is_some() && key_form(a) == key_form(b) && a.descending == b.descending;
        has_same_buckets && has_same_form && !self.crosses_buckets(1) && !other.crosses_buckets(1)
    }

    /// Disjoint spans of the aligned index `other` that cover the first columns of all keys in `spans`. Each of `spans` lies in one bucket.
    pub(in crate::exec) fn aligned_spans(&self, spans: &[Span], other: &IndexLayout) -> Option<Vec<Span>> {
        let mut aligned = spans.iter().map(|span| self.aligned_span(span, other)).collect::<Option<Vec<Span>>>()?;
        aligned.sort_unstable();
        aligned.dedup_by(|next, kept| {
            let overlaps = next.start <= kept.end;
            if overlaps {
                kept.end = kept.end.clone().max(next.end.clone());
            }
            overlaps
        });
        Some(aligned)
    }

    fn aligned_span(&self, span: &Span, other: &IndexLayout) -> Option<Span> {
        let (own_prefix, first) = span.start.split_at_checked(self.prefix.len())?;
        // The index's prefix stands behind a bucket, and in front of a shard.
        let at = if self.has_buckets() { INDEX_PREFIX_BYTES } else { 0 };
        let (mut prefix, index) = (own_prefix.to_vec(), at..at + INDEX_PREFIX_BYTES);
        prefix.get_mut(index.clone())?.copy_from_slice(other.prefix.get(index)?);
        let key = |columns: &[u8]| Key::from([&prefix[..], columns].concat());
        let end = match span.end.strip_prefix(own_prefix).map(|last| (self.first_column(last), last)) {
            None => prefix_end(&prefix),
            Some((column, last)) if column.len() < last.len() => prefix_end(&key(column)),
            Some((_, last)) => key(last),
        };
        Some(Span { start: key(self.first_column(first)), end })
    }

    /// The first column of a bound, or the whole bound if it does not begin with a complete value.
    fn first_column<'k>(&self, columns: &'k [u8]) -> &'k [u8] {
        let mut rest = columns;
        let decoded = self.keys.first().and_then(|part| value::decode_key(&mut rest, key_form(part)?, part.descending).ok());
        if decoded.is_some() { &columns[..columns.len() - rest.len()] } else { columns }
    }
}
