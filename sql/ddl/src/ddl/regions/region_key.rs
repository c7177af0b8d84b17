//! Checks the parameters of `REGIONAL BY ROW` tables at the end of a schema change, and establishes RF1 for the rows that exist.
//!
//! The checks look at the result, so they hold for every statement that can change a locality, a foreign key or a column.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::catalog::descriptor::{ForeignKeyDescriptor, Oid, RelationDescriptor, StorageOption};
use crate::catalog::locality::parameters::{OF_ROWS, value_of};
use crate::catalog::locality::region_key::PARAMETER;
use crate::catalog::locality::regional_sequence::Counters;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::{DdlRun, Job, quote};
use crate::error::{Result, SqlError, SqlState};

/// The relations that a statement has changed, as they were before it. `None`: it has created the relation.
pub type Altered = BTreeMap<Oid, Option<Arc<RelationDescriptor>>>;

/// The tables whose rows take their region from `parent`.
fn followers<'c>(catalog: &'c CatalogSnapshot, parent: &'c RelationDescriptor) -> impl Iterator<Item = Oid> + 'c {
    let children = parent.table().into_iter().flat_map(|table| &table.referenced_by).filter_map(|child| catalog.relations.get(child));
    children.filter(|child| child.region_key().is_some_and(|(_, key)| key.referenced_table == parent.id)).map(|child| child.id)
}

/// Whether a relation has a region key or regional sequences, is the parent in such a key, or is such a sequence.
pub fn has_row_placement(catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> bool {
    OF_ROWS.iter().any(|name| value_of(relation, name).is_some())
        || !Counters::of(relation).regions.is_empty()
        || relation.by_row().is_some() && followers(catalog, relation).next().is_some()
}

impl DdlRun<'_> {
    /// Leaves the jobs that move existing rows to their parents.
    pub(crate) fn settle_region_keys(&mut self, altered: &Altered) -> Result<()> {
        let (mut children, mut rewritten) = (BTreeSet::new(), BTreeSet::new());
        let storage = |relation: &RelationDescriptor| relation.table().map(|table| table.storage_id);
        for (id, old) in altered {
            let Some(new) = self.catalog().relations.get(id).cloned() else { continue };
            self.settle_parameters(&new, old.as_deref())?;
            children.extend(followers(self.catalog(), &new).chain([*id]));
            rewritten.extend(old.as_deref().filter(|old| storage(old) != storage(&new)).map(|old| old.id));
        }
        for id in children {
            let child = self.current(id)?;
            let Some((_, key)) = child.region_key() else { continue };
            let parent = self.current(key.referenced_table)?;
            self.check_region_key(&child, key, &parent)?;
            let had_key = |old: &RelationDescriptor| old.region_key().is_some_and(|(_, old)| old.oid == key.oid);
            if altered.get(&id).is_some_and(|old| !old.as_deref().is_some_and(had_key))
                || rewritten.contains(&id)
                || rewritten.contains(&parent.id)
            {
                self.move_rows_to_parents(&child, key, &parent);
                // A writer of the parent with an older snapshot must learn that rows follow it now.
                self.changes.put_relation(parent);
            }
        }
        Ok(())
    }

    /// Sets a storage parameter of a relation. An empty value removes it.
    fn store_option(&mut self, id: Oid, option: StorageOption) -> Result<()> {
        let mut relation = self.current(id)?;
        relation.options.retain(|(name, _)| *name != option.0);
        relation.options.extend(Some(option).filter(|(_, value)| !value.is_empty()));
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Refuses new parameters that the table cannot have, and removes old ones that have lost their meaning.
    fn settle_parameters(&mut self, table: &RelationDescriptor, old: Option<&RelationDescriptor>) -> Result<()> {
        let is_new = |name: &str| value_of(table, name) != old.and_then(|old| value_of(old, name));
        for name in OF_ROWS.iter().filter(|name| value_of(table, name).is_some()) {
            if table.by_row().is_none() && is_new(name) {
                let error =
                    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, format!("parameter \"{name}\" needs a REGIONAL BY ROW table"));
                return Err(error.hint("Use ALTER TABLE ... SET LOCALITY REGIONAL BY ROW first."));
            }
            if table.by_row().is_none() {
                self.store_option(table.id, ((*name).to_owned(), String::new()))?;
            }
        }
        let Some(name) = value_of(table, PARAMETER).filter(|_| table.by_row().is_some() && table.region_key().is_none()) else {
            return Ok(());
        };
        let missing = format!("foreign key \"{name}\" of table \"{}\" does not exist", table.name);
        match old.map(RelationDescriptor::region_key) {
            None => self.notice(SqlState::SUCCESS, format!("{missing} yet; rows follow their parent once it is added")),
            Some(_) if is_new(PARAMETER) => return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, missing)),
            Some(Some((_, former))) => {
                let renamed = table.table().and_then(|table| table.foreign_keys.iter().find(|key| key.oid == former.oid));
                if renamed.is_none() {
                    self.notice(SqlState::SUCCESS, format!("rows of table \"{}\" no longer follow their parent's region", table.name));
                }
                self.store_option(table.id, (PARAMETER.to_owned(), renamed.map(|key| key.name.clone()).unwrap_or_default()))?;
            }
            Some(None) => {}
        }
        Ok(())
    }

    fn check_region_key(&self, child: &RelationDescriptor, key: &ForeignKeyDescriptor, parent: &RelationDescriptor) -> Result<()> {
        let region = child.by_row().map(|by_row| by_row.column);
        let is_generated = |id: &u32| child.table().and_then(|table| table.column(*id)).is_some_and(|column| column.generated.is_some());
        let options = child.options_of_key(key.oid);
        let reason = if parent.by_row().is_none() {
            format!("Table \"{}\" must be REGIONAL BY ROW.", parent.name)
        } else if self.follows_itself(child) {
            "The table would follow itself.".to_owned()
        } else if options.period || options.not_enforced {
            "The key must be enforced, and have no PERIOD.".to_owned()
        } else if key.columns.iter().chain(&region).any(is_generated) || region.is_some_and(|region| key.columns.contains(&region)) {
            "The key must not include the region column, and neither of them may be generated.".to_owned()
        } else {
            return Ok(());
        };
        let message = format!("rows of table \"{}\" cannot take their region from foreign key \"{}\"", child.name, key.name);
        let hint = format!("ALTER TABLE ... RESET ({PARAMETER}) lets the rows keep a region of their own.");
        Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message).detail(reason).hint(hint))
    }

    fn follows_itself(&self, table: &RelationDescriptor) -> bool {
        let parent = |id: &Oid| Some(self.catalog().relations.get(id)?.region_key()?.1.referenced_table);
        let mut seen = BTreeSet::new();
        std::iter::successors(Some(table.id), parent).any(|id| !seen.insert(id))
    }

    /// Even a valid key may have orphans, written while it was switched off.
    fn move_rows_to_parents(&mut self, child: &RelationDescriptor, key: &ForeignKeyDescriptor, parent: &RelationDescriptor) {
        let (Some(own), Some(target), Some(from), Some(to)) = (child.table(), parent.table(), child.by_row(), parent.by_row()) else {
            return;
        };
        let names = |a: u32, b: u32| [own.column(a), target.column(b)].map(|column| quote(column.map_or("", |column| &column.name)));
        let pairs = key.columns.iter().zip(&key.referenced_columns).map(|(a, b)| names(*a, *b));
        let joined = pairs.map(|[a, b]| format!("p.{b} = c.{a}")).collect::<Vec<_>>().join(" AND ");
        let ([from, to], children, parents) = (names(from.column, to.column), self.own_rows(child), self.own_rows(parent));
        self.jobs.extend(self.foreign_key_checks(child, own, parent, target, key));
        self.jobs.push(Job::Run(format!("UPDATE {children} c SET {from} = p.{to} FROM {parents} p WHERE {joined} AND c.{from} <> p.{to}")));
    }
}
