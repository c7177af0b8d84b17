//! The tables that publications stand for.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Operations, Publication};
use crate::catalog::descriptor::{ColumnDescriptor, Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};

/// A table or a partition with rows of its own, as publications show it.
#[derive(Clone, Debug)]
pub struct PublishedTable {
    /// Its OID.
    pub id: Oid,
    /// The table that stores its rows: itself, or the root of its partition tree.
    pub holder: Arc<RelationDescriptor>,
    /// The number of a partition's rows in `holder`.
    pub partition: Option<i32>,
    /// The relation whose name its changes have: itself, or one above it.
    pub shown_as: Arc<RelationDescriptor>,
    /// The ids of a column list.
    pub column_list: Option<Vec<u32>>,
    /// What is published.
    pub operations: Operations,
    /// The condition of its published rows, in the form of [`Publication::row_filters`].
    pub row_filter: Option<String>,
}

impl PublishedTable {
    /// The published columns. As in PostgreSQL, generated ones are not.
    pub fn columns(&self) -> impl Iterator<Item = &ColumnDescriptor> {
        let is_listed = |column: &&ColumnDescriptor| self.column_list.as_ref().is_none_or(|list| list.contains(&column.id));
        let all = self.holder.table().into_iter().flat_map(|table| &table.columns);
        all.filter(|column| !column.hidden && column.generated.is_none()).filter(is_listed)
    }

    /// The ids of the columns of its primary key, if it has one and all of them are published.
    pub fn key(&self) -> Option<Vec<u32>> {
        let key: Vec<u32> = self.holder.table()?.primary_key()?.declared().iter().map(|key| key.column).collect();
        key.iter().all(|id| self.columns().any(|column| column.id == *id)).then_some(key)
    }

    /// Whether the table was rewritten or truncated since it was `old`, and has no key by which to match its rows with the former ones.
    /// A rewrite can change any value, so a stream cannot tell which rows were written beside it.
    pub fn has_unmatched_rows(&self, old: &PublishedTable) -> bool {
        let storage = |of: &PublishedTable| of.holder.table().map(|table| table.storage_id);
        self.holder.id == old.holder.id && storage(self) != storage(old) && self.key().is_none_or(|key| Some(key) != old.key())
    }

    /// Its OID, and those of the partitioned tables above it.
    pub fn lineage<'c>(&self, catalog: &'c CatalogSnapshot) -> impl Iterator<Item = Oid> + 'c {
        std::iter::successors(Some(self.id), |id| Some(catalog.relations.get(id)?.partition.as_ref()?.parent))
    }
}

/// Whether a publication can have this relation.
pub fn is_publishable(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> bool {
    let is_table = relation.partition.is_some() || relation.table().is_some() && relation.materialized.is_none();
    is_table && !relation.unlogged && catalog.temporary().schema().is_none_or(|own| own.id != relation.schema)
}

/// The tables and partitions with rows that any of `publications` has, by OID.
pub fn published_tables(catalog: &CatalogSnapshot, database: Oid, publications: &[&Publication]) -> Result<Vec<PublishedTable>> {
    let mut found = BTreeMap::new();
    let holders = catalog.relations.values().filter(|relation| relation.database == database && relation.table().is_some());
    for holder in holders {
        let leaves: Vec<(Oid, Option<i32>)> = match &holder.partitioned {
            Some(partitioned) => partitioned.leaves().into_iter().map(|(number, part)| (part.relation, Some(number))).collect(),
            None => vec![(holder.id, None)],
        };
        for (id, partition) in leaves {
            found.extend(published_table(catalog, holder, (id, partition), publications)?.map(|table| (id, table)));
        }
    }
    Ok(found.into_values().collect())
}

/// How `publications` have one table or partition, whose rows are in `holder`.
pub fn published_table(
    catalog: &CatalogSnapshot,
    holder: &Arc<RelationDescriptor>,
    (id, partition): (Oid, Option<i32>),
    publications: &[&Publication],
) -> Result<Option<PublishedTable>> {
    let Some(leaf) = catalog.relations.get(&id).filter(|leaf| is_publishable(catalog, leaf)) else { return Ok(None) };
    let upwards = std::iter::successors(Some(leaf), |below| catalog.relations.get(&below.partition.as_ref()?.parent));
    let Some((shown_as, column_list, operations, row_filter)) = combine(&upwards.collect::<Vec<_>>(), publications)? else {
        return Ok(None);
    };
    Ok(Some(PublishedTable { id, holder: holder.clone(), partition, shown_as, column_list, operations, row_filter }))
}

/// How the first of `upwards` is published. The publications that show it as the highest relation decide.
fn combine(
    upwards: &[&Arc<RelationDescriptor>],
    publications: &[&Publication],
) -> Result<Option<(Arc<RelationDescriptor>, Option<Vec<u32>>, Operations, Option<String>)>> {
    let level_in = |publication: &Publication| {
        let has = |relation: &&Arc<RelationDescriptor>| {
            publication.has_all_tables || publication.schemas.contains(&relation.schema) || publication.tables.contains_key(&relation.id)
        };
        upwards.iter().rposition(has).map(|highest| if publication.is_via_root { highest } else { 0 })
    };
    let Some(level) = publications.iter().filter_map(|publication| level_in(publication)).max() else { return Ok(None) };
    let any = |has: fn(Operations) -> bool| publications.iter().any(|one| level_in(one).is_some() && has(one.operations));
    let operations = Operations {
        insert: any(|of| of.insert),
        update: any(|of| of.update),
        delete: any(|of| of.delete),
        truncate: any(|of| of.truncate),
    };
    let shown_as = upwards[level];
    let deciding = publications.iter().filter(|publication| level_in(publication) == Some(level));
    let row_filter = combine_filters(shown_as, &deciding.clone().copied().collect::<Vec<_>>())?;
    let mut lists: Vec<Option<Vec<u32>>> = deciding.map(|publication| publication.tables.get(&shown_as.id).cloned().flatten()).collect();
    lists.dedup();
    if lists.len() > 1 {
        let message = format!("cannot use different column lists for table \"{}\" in different publications", shown_as.name);
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(Some((shown_as.clone(), lists.pop().flatten(), operations, row_filter)))
}

/// The condition under which any of `publications` has a row of `table`.
///
/// A stream of versions sends some updates as a delete and an insert. So it needs one condition for all operations.
fn combine_filters(table: &RelationDescriptor, publications: &[&Publication]) -> Result<Option<String>> {
    let of_operation = |has: fn(Operations) -> bool| -> Option<BTreeSet<&String>> {
        let publishing = publications.iter().filter(|publication| has(publication.operations));
        publishing.map(|one| one.row_filters.get(&table.id).filter(|_| !one.schemas.contains(&table.schema))).collect()
    };
    let each = [of_operation(|of| of.insert), of_operation(|of| of.update), of_operation(|of| of.delete)];
    let mut distinct: BTreeSet<_> = each.into_iter().filter(|filters| filters.as_ref().is_none_or(|filters| !filters.is_empty())).collect();
    if distinct.len() > 1 {
        let message = format!("cannot use different row filters for the inserts, updates and deletes of table \"{}\"", table.name);
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).hint("Give the publications the same publish parameter."));
    }
    // A publication without operations still filters the initial copy.
    let filters = distinct.pop_first().unwrap_or_else(|| of_operation(|_| true));
    Ok(filters.and_then(|filters| filters.into_iter().cloned().reduce(|all, next| format!("{all} OR {next}"))))
}
