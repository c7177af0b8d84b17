//! The changes that the archive lacks: for each span, one period around those in which it could not be copied.

use std::collections::BTreeMap;

use meridian_sql::catalog::backup::storage_spans;
use meridian_sql::catalog::snapshot::CatalogSnapshot;
use meridian_storage::Span;
use serde::{Deserialize, Serialize};

use super::spans::{SpanMap, SpanSet};
use super::time::Millis;

/// The status names at most so many databases, and so many tables of each.
const DATABASES_NAMED: usize = 50;
const TABLES_NAMED: usize = 10;

/// The changes after `from` and up to `to` are missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hole {
    pub from: Millis,
    pub to: Millis,
    /// A layer says that the span was dropped in this period, so later instants do not need it.
    pub is_dropped: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Holes(SpanMap<Option<Hole>>);

impl Holes {
    pub fn add(&mut self, spans: &SpanSet, from: Millis, to: Millis) {
        self.update(spans, |hole| Some(Hole { from: hole.map_or(from, |hole| hole.from.min(from)), to, is_dropped: false }));
    }

    /// The changes of `spans` up to `until` are no longer missing.
    pub fn fill(&mut self, spans: &SpanSet, until: Millis) {
        self.update(spans, |hole| hole.filter(|hole| hole.to > until).map(|hole| Hole { from: hole.from.max(until), ..hole }));
    }

    /// A layer up to `until` says that `spans` were dropped.
    pub(crate) fn mark_dropped(&mut self, spans: &SpanSet, until: Millis) {
        self.update(spans, |hole| hole.map(|hole| Hole { is_dropped: hole.to <= until, ..hole }));
    }

    fn update(&mut self, spans: &SpanSet, change: impl Fn(Option<Hole>) -> Option<Hole>) {
        spans.iter().for_each(|span| self.0.update(span, |hole| *hole = change(*hole)));
    }

    /// Each hole with its spans.
    pub fn all(&self) -> BTreeMap<Hole, SpanSet> {
        let mut spans: BTreeMap<Hole, Vec<Span>> = BTreeMap::new();
        for (span, hole) in self.0.parts(&Span::all()) {
            hole.iter().for_each(|hole| spans.entry(*hole).or_default().push(span.clone()));
        }
        spans.into_iter().map(|(hole, spans)| (hole, spans.into_iter().collect())).collect()
    }

    /// The last instant that `span` can be restored to from a full backup at `base`. `None`: no hole is in the way.
    pub fn limit(&self, span: &Span, base: Millis) -> Option<Millis> {
        let holes = self.0.parts(span).into_iter().filter_map(|(_, hole)| *hole);
        holes.filter(|hole| !hole.is_dropped && hole.to > base).map(|hole| hole.from.max(base)).min()
    }

    /// The databases with a table that has a [`Holes::limit`], the slowest first. `newest` is the instant that all others reach.
    pub fn lag(&self, catalog: &CatalogSnapshot, base: Millis, newest: Millis) -> Option<Lag> {
        self.limit(&Span::all(), base)?;
        let mut databases: BTreeMap<&str, DatabaseLag> = BTreeMap::new();
        for relation in catalog.relations.values() {
            let Some(limit) = storage_spans(relation).iter().filter_map(|span| self.limit(span, base)).min() else { continue };
            let Some((database, schema)) = catalog.databases.get(&relation.database).zip(catalog.schemas.get(&relation.schema)) else {
                continue;
            };
            let new = || DatabaseLag { name: database.name.clone(), restorable: limit, tables: Vec::new(), table_count: 0 };
            let lag = databases.entry(&database.name).or_insert_with(new);
            (lag.restorable, lag.table_count) = (lag.restorable.min(limit), lag.table_count + 1);
            lag.tables.extend((lag.table_count <= TABLES_NAMED).then(|| format!("{}.{}", schema.name, relation.name)));
        }
        let (database_count, mut databases) = (databases.len(), Vec::from_iter(databases.into_values()));
        databases.sort_by_key(|database| database.restorable);
        databases.truncate(DATABASES_NAMED);
        Some(Lag { databases, database_count, newest })
    }
}

/// What the status says while the archive has holes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Lag {
    databases: Vec<DatabaseLag>,
    database_count: usize,
    /// The instant that the other databases reach.
    newest: Millis,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct DatabaseLag {
    name: String,
    restorable: Millis,
    tables: Vec<String>,
    table_count: usize,
}

impl Lag {
    pub fn describe(&self) -> Vec<String> {
        let line = |DatabaseLag { name, restorable, tables, table_count }: &DatabaseLag| {
            let more = table_count.checked_sub(tables.len()).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
            format!("database \"{name}\": up to {restorable}; lagging tables: {}{}", tables.join(", "), more.unwrap_or_default())
        };
        let unnamed = self.database_count.checked_sub(self.databases.len()).filter(|more| *more > 0);
        let unnamed = unnamed.map(|more| format!("{more} more databases lag"));
        self.databases.iter().map(line).chain(unnamed).chain([format!("other databases: up to {}", self.newest)]).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::chain::tests::{at, table};

    #[test]
    fn a_hole_that_grows_during_its_copy_stays() {
        let (mut holes, both) = (Holes::default(), table(100).union(&table(101)));
        holes.add(&both, at(10), at(11));
        holes.add(&table(101), at(11), at(12));
        holes.fill(&both, at(11));
        assert_eq!(holes.all(), BTreeMap::from([(Hole { from: at(11), to: at(12), is_dropped: false }, table(101))]));
        assert_eq!([5, 12].map(|base| holes.limit(&Span::all(), at(base))), [Some(at(11)), None]);
        holes.mark_dropped(&both, at(12));
        assert_eq!(holes.limit(&Span::all(), at(5)), None);
    }
}
