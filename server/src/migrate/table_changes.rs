//! Finds the tables that the source has dropped, renamed, detached or attached, and writes the statements that do the same to their copies.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;

use super::side::Side;
use super::source_tables::{FROM_TABLES, SourceTable};

/// A table of the target. Names are quoted, and have their schema.
pub(super) struct TargetTable {
    pub oid: u32,
    pub name: String,
    /// Empty unless it is a partition.
    pub parent: String,
    has_columns: bool,
}

pub(super) async fn target_tables(target: &Side) -> Result<Vec<TargetTable>> {
    let rows = target.tuples(&format!("SELECT c.oid, c.oid::regclass, inhparent::regclass, relnatts > 0 {FROM_TABLES}")).await?;
    let table = |[oid, name, parent, has_columns]: [String; 4]| {
        Ok(TargetTable { oid: oid.parse()?, name, parent, has_columns: has_columns == "t" })
    };
    rows.into_iter().map(table).collect()
}

/// Splits a qualified name at the first dot outside of quotes.
fn split_name(name: &str) -> (&str, &str) {
    let dot = name.match_indices('.').map(|(at, _)| at).find(|at| name[..*at].matches('"').count().is_multiple_of(2));
    dot.map_or(("", name), |at| (&name[..at], &name[at + 1..]))
}

pub(super) struct TableChanges<'t> {
    target: BTreeMap<&'t str, &'t TargetTable>,
    /// The source's tables that have a copy.
    kept: Vec<(&'t SourceTable, &'t TargetTable)>,
    dropped: Vec<&'t TargetTable>,
}

impl<'t> TableChanges<'t> {
    /// `copies` has the OID of each copy, by its table's OID at the source.
    pub fn new(source: &'t [SourceTable], target: &'t [TargetTable], copies: &BTreeMap<u32, u32>) -> Self {
        let by_oid: BTreeMap<u32, &TargetTable> = target.iter().map(|table| (table.oid, table)).collect();
        let remaining: BTreeSet<u32> = source.iter().map(|table| table.oid).collect();
        let dropped = copies.iter().filter(|(oid, _)| !remaining.contains(*oid)).filter_map(|(_, copy)| by_oid.get(copy).copied());
        TableChanges {
            target: target.iter().map(|table| (table.name.as_str(), table)).collect(),
            kept: source.iter().filter_map(|table| Some((table, *by_oid.get(copies.get(&table.oid)?)?))).collect(),
            dropped: dropped.collect(),
        }
    }

    pub fn renamed(&self) -> impl Iterator<Item = (&'t SourceTable, &'t TargetTable)> {
        self.kept.iter().copied().filter(|(table, copy)| table.name != copy.name)
    }

    /// The stream stops at a change under a name that the target lacks. These tables without columns let it skip such changes.
    pub(crate) fn create_placeholders(&self) -> Vec<String> {
        let missing = self.renamed().filter(|(table, _)| table.has_rows && !self.target.contains_key(table.name.as_str()));
        missing.map(|(table, _)| format!("CREATE TABLE {} ()", table.name)).collect()
    }

    /// The statements for one transaction. A partition whose parent has no copy yet is attached by a later call.
    pub fn statements(&self) -> Vec<String> {
        let new_names: BTreeMap<&str, &String> = self.kept.iter().map(|(table, copy)| (copy.name.as_str(), &table.name)).collect();
        let has_copy: BTreeSet<&String> = new_names.values().copied().collect();
        let is_moved = |(table, copy): &&(&SourceTable, &TargetTable)| match new_names.get(copy.parent.as_str()) {
            Some(parent) => **parent != table.parent,
            None => !copy.parent.is_empty() || !table.parent.is_empty(),
        };
        // A foreign key to the parent would prevent a plain DROP of a partition.
        let leaving = self.dropped.iter().copied().filter(|copy| new_names.contains_key(copy.parent.as_str()));
        let leaving = leaving.chain(self.kept.iter().filter(is_moved).map(|(_, copy)| *copy)).filter(|copy| !copy.parent.is_empty());
        let detach = leaving.map(|copy| format!("ALTER TABLE {} DETACH PARTITION {}", copy.parent, copy.name));
        let arriving = self.kept.iter().filter(is_moved).map(|(table, _)| table).filter(|table| has_copy.contains(&table.parent));
        let attach = arriving.map(|table| format!("ALTER TABLE {} ATTACH PARTITION {} {}", table.parent, table.name, table.bound));
        detach.chain(self.drop()).chain(self.rename()).chain(attach).collect()
    }

    fn drop(&self) -> Option<String> {
        let is_placeholder = |table: &&TargetTable| !table.has_columns && self.kept.iter().all(|(_, copy)| copy.oid != table.oid);
        let placeholders = self.renamed().filter_map(|(table, _)| self.target.get(table.name.as_str()).copied()).filter(is_placeholder);
        let names: BTreeSet<&str> = self.dropped.iter().copied().chain(placeholders).map(|table| table.name.as_str()).collect();
        (!names.is_empty()).then(|| format!("DROP TABLE {}", Vec::from_iter(names).join(", ")))
    }

    /// Each copy first gets a name of its own, since tables may have swapped theirs. For the same reason, the stream may have brought it the rows of
    /// another table. So it is emptied, and copied again.
    fn rename(&self) -> Vec<String> {
        let (mut first, mut second) = (Vec::new(), Vec::new());
        for (table, copy) in self.renamed() {
            let ((old_schema, _), (schema, name)) = (split_name(&copy.name), split_name(&table.name));
            let interim = format!("meridian_migrate_{}", copy.oid);
            first.extend(table.has_rows.then(|| format!("DELETE FROM ONLY {}", copy.name)));
            first.push(format!("ALTER TABLE {} RENAME TO {interim}", copy.name));
            first.extend((old_schema != schema).then(|| format!("ALTER TABLE {old_schema}.{interim} SET SCHEMA {schema}")));
            second.push(format!("ALTER TABLE {schema}.{interim} RENAME TO {name}"));
        }
        [first, second].concat()
    }
}
