//! SHOW HOT RANGES: what the cluster is asked for most, in SQL's words, and what would help.

use std::sync::Arc;

use meridian_storage::key::TABLE_PREFIX;
use meridian_storage::{Key, Span};
use meridian_txn::api::LoadPattern;

use super::hot_statements::Seen;
use crate::catalog::colocation::table_spans;
use crate::catalog::sharding::{self, Shards};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::exec::dml::describe::{DescribedKey, describe_key};
use crate::functions::quote_ident;
use crate::rights::check::refused;
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::show::{field, text};
use crate::types::{DataType, Datum};

/// Tables of one range that are named.
const TABLES_NAMED: usize = 3;

/// The columns of the result.
pub(in crate::session) fn fields() -> Arc<[Field]> {
    Arc::from([
        field("range_id", DataType::INT8),
        field("leaseholder", DataType::INT4),
        field("requests_per_second", DataType::INT8),
        field("table_name", DataType::TEXT),
        field("index_name", DataType::TEXT),
        field("load", DataType::TEXT),
        field("key", DataType::TEXT),
        field("hint", DataType::TEXT),
        field("statement", DataType::TEXT),
    ])
}

impl Session {
    /// SHOW HOT RANGES.
    pub(in crate::session) async fn show_hot_ranges(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        // Keys are values of rows.
        if !self.is_superuser() {
            return Err(refused("must be superuser to show hot ranges"));
        }
        let catalog = self.catalog().await?;
        let hot = self.db.kv.hot_ranges().await;
        let seen = Seen::now(&self.db.roster, self.pid).await;
        sink.begin(&fields()).await?;
        for (node, range) in &hot {
            let place = Place::of(&catalog, &range.span, range.shape.as_ref());
            let (load, hint) = in_words(range.shape.as_ref());
            let busiest = key_of(range.shape.as_ref()).map_or_else(|| range.span.clone(), |key| Span::point(key.clone()));
            let maybe = |value: Option<String>| value.map_or(Datum::Null, text);
            let row = [
                Datum::Int8(range.range.0 as i64),
                Datum::Int4(node.0 as i32),
                Datum::Int8(i64::try_from(range.requests).unwrap_or(i64::MAX)),
                text(place.table),
                maybe(place.index),
                maybe(load.map(str::to_owned)),
                maybe(place.key),
                maybe(sharding_hint(&catalog, range.shape.as_ref()).or(hint.map(str::to_owned))),
                maybe(seen.about(&tables_in(&catalog, &busiest)).map(str::to_owned)),
            ];
            sink.rows(&row, self.io()).await?;
        }
        sink.complete(&format!("SHOW {}", hot.len())).await
    }
}

/// What the requests to a range are like, and what would help.
fn in_words(shape: Option<&LoadPattern>) -> (Option<&'static str>, Option<&'static str>) {
    match shape {
        None => (None, None),
        Some(LoadPattern::Halves(_)) => {
            (Some("many rows"), Some("The range is split by itself when its load is more than its share (--range-max-requests)."))
        }
        Some(LoadPattern::OneRow(_)) => (
            Some("one row"),
            Some(
                "One row cannot be spread. If it is mostly written, keep several and add them up; if it is mostly read, read it in the past (AS OF SYSTEM TIME).",
            ),
        ),
        Some(LoadPattern::Ascending(_)) => (
            Some("ascending key"),
            Some(
                "Each new row lies behind the last one, so that one node takes them all. Begin the key with something else, such as a tenant or a random UUID, or partition the table BY HASH.",
            ),
        ),
        Some(LoadPattern::Whole) => {
            (Some("scans"), Some("Requests read a large part of the range: an index for their conditions lets them read less."))
        }
    }
}

/// The statement that spreads an ascending key, if its index can be sharded.
fn sharding_hint(catalog: &CatalogSnapshot, shape: Option<&LoadPattern>) -> Option<String> {
    let LoadPattern::Ascending(key) = shape? else { return None };
    let DescribedKey { relation, index: name, .. } = describe_key(catalog, key)?;
    let table = relation.table().filter(|_| relation.divided().is_none() && relation.materialized.is_none())?;
    let index = table.all_indexes().find(|index| index.name == name)?;
    let is_declared = index.id != table.primary.id || index.constraint.is_some();
    let is_plain = index.method.is_none() && index.deferrable.is_none() && index.exclusion.is_none() && index.buckets.is_none();
    if Shards::of(index).is_some() {
        return Some("The index is hash-sharded. Raise its bucket_count if the cluster has more nodes than the index has buckets.".into());
    }
    let (schema, name) = (quote_ident(&catalog.schemas.get(&relation.schema)?.name), quote_ident(name));
    let statement = format!("ALTER INDEX {schema}.{name} SET ({} = 16)", sharding::PARAMETER);
    (is_declared && is_plain)
        .then(|| format!("One node takes all new rows. This statement rewrites the table and spreads them: {statement}"))
}

/// What a range is, in SQL's words.
#[derive(Debug, PartialEq, Eq)]
struct Place {
    table: String,
    index: Option<String>,
    /// The busiest row, the last one of an ascending key, or the one in the middle of the load.
    key: Option<String>,
}

impl Place {
    fn of(catalog: &CatalogSnapshot, span: &Span, shape: Option<&LoadPattern>) -> Place {
        match key_of(shape).and_then(|key| describe_key(catalog, key)) {
            Some(found) => {
                // Only superusers get here.
                let key = found.text.reveal(|_| true).map(str::to_owned);
                Place { table: found.holder.name.clone(), index: Some(found.index.to_owned()), key }
            }
            None => Place { table: name_of(catalog, span), index: None, key: None },
        }
    }
}

/// The key that a load is about.
fn key_of(shape: Option<&LoadPattern>) -> Option<&Key> {
    match shape? {
        LoadPattern::OneRow(key) | LoadPattern::Ascending(key) | LoadPattern::Halves(key) => Some(key),
        LoadPattern::Whole => None,
    }
}

/// The tables with rows in a span: the name of the database and that of the table.
fn tables_in<'c>(catalog: &'c CatalogSnapshot, span: &Span) -> Vec<(&'c str, &'c str)> {
    let inside = |table| table_spans(table).iter().any(|own| own.overlaps(span));
    let tables = catalog.relations.values().filter(|relation| relation.table().is_some_and(inside));
    let database = |oid| catalog.databases.get(oid).map_or("", |database| database.name.as_str());
    tables.map(|relation| (database(&relation.database), relation.name.as_str())).collect()
}

/// What a span holds, in a few words.
fn name_of(catalog: &CatalogSnapshot, span: &Span) -> String {
    let mut names: Vec<&str> = tables_in(catalog, span).into_iter().map(|(_, name)| name).collect();
    names.sort_unstable();
    match names.len() {
        0 if span.start[..] < [TABLE_PREFIX][..] => "the cluster's own records".into(),
        0 => "the catalog".into(),
        1..=TABLES_NAMED => names.join(", "),
        more => format!("{} and {} more", names[..TABLES_NAMED].join(", "), more - TABLES_NAMED),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_table_has_a_name_too() {
        let catalog = CatalogSnapshot::default();
        let place = |start: u8, end: u8| {
            let shape = LoadPattern::OneRow(Key::from_static(b"\x02n"));
            Place::of(&catalog, &Span::new(vec![start], vec![end]), Some(&shape))
        };
        assert_eq!(place(2, 3), Place { table: "the cluster's own records".into(), index: None, key: None });
        assert_eq!(place(TABLE_PREFIX, TABLE_PREFIX + 1).table, "the catalog");
    }
}
