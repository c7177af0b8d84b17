//! Stored values and constants of a composite type that has gained or lost an attribute.
//!
//! An older value can still be read (`types::record`), but its bytes differ from those of an equal newer one, in comparisons and in the keys
//! that it enters later. So the tables that hold such values are rewritten, and so are the constants in definitions, partition bounds
//! and missing values.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::catalog::descriptor::*;
use crate::catalog::partition::parts;
use crate::catalog::pinned::{self, Definition, Tree};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::constants::TypeChange;
use crate::catalog::types::references;
use crate::catalog::uses;
use crate::ddl::names::quote;
use crate::ddl::{DdlRun, Job};
use crate::dependency::Used;
use crate::error::Result;
use crate::system_catalog::Lookup;
use crate::types::DataType;
use crate::types::ordering::any_part;
use crate::types::own::{Attribute, Seen, attributes};

/// The stored columns of a table that can hold a composite value with an attribute of type `bpchar` without a length.
pub fn padded_columns(relation: &RelationDescriptor) -> Vec<&ColumnDescriptor> {
    // The rows of a partition are in its table.
    let has_rows = relation.partition.is_none() && relation.materialized.as_ref().is_none_or(|query| query.populated);
    let has_attribute = |ty: DataType| attributes(ty).is_some_and(|all| all.iter().flatten().any(Attribute::is_unsized_bpchar));
    let columns = relation.table().filter(|_| has_rows).into_iter().flat_map(|table| &table.columns);
    columns.filter(|column| any_part(column.ty, &has_attribute)).collect()
}

fn conformed(column: &ColumnDescriptor) -> (&str, String) {
    (&column.name, format!("pg_catalog.meridian_conform({})", quote(&column.name)))
}

/// The casts by which a rewrite gives all composite values of a table the present shape of their types.
pub(in crate::ddl) fn conforming_casts(table: &RelationDescriptor) -> Vec<(&str, String)> {
    let columns = table.table().into_iter().flat_map(|table| &table.columns);
    columns.filter(|column| any_part(column.ty, &|ty| attributes(ty).is_some())).map(conformed).collect()
}

impl DdlRun<'_> {
    /// Rewrites the [`padded_columns`] of a table, if it still exists.
    pub(crate) async fn conform_padded_columns(&mut self, table: Oid) -> Result<()> {
        let Some(table) = self.catalog().relations.get(&table).cloned() else { return Ok(()) };
        let casts: Vec<(&str, String)> = padded_columns(&table).into_iter().map(conformed).collect();
        if casts.is_empty() { Ok(()) } else { self.rewrite(&table, table.as_ref().clone(), &casts).await }
    }

    /// Follows a change to the attributes of `ty`.
    pub(in crate::ddl) async fn conform_to_type(&mut self, before: CatalogSnapshot, ty: DataType) -> Result<()> {
        self.conform_to_types(before, &[ty], &[]).await
    }

    /// Follows the loss of attributes whose types were dropped. A table that has lost its key that way is being rewritten already.
    pub(in crate::ddl) async fn conform_after_cascade(&mut self, before: &CatalogSnapshot, mut changed: Vec<DataType>) -> Result<()> {
        changed.retain(|ty| self.catalog().relations.contains_key(&ty.0) || self.catalog().types.contains_key(&ty.0));
        if changed.is_empty() {
            return Ok(());
        }
        let with_copy = |job: &Job| if let Job::Adopt { table, scratch } = job { Some([*table, *scratch]) } else { None };
        let rewritten: Vec<Oid> = self.jobs.iter().filter_map(with_copy).flatten().collect();
        self.conform_to_types(before.clone(), &changed, &rewritten).await
    }

    /// The row types of a table's partitions change with its own. The rows of the tables in `rewritten` are left to their pending rewrite.
    async fn conform_to_types(&mut self, before: CatalogSnapshot, types: &[DataType], rewritten: &[Oid]) -> Result<()> {
        let partitioned = types.iter().filter_map(|ty| self.catalog().relations.get(&ty.0)?.partitioned.as_ref());
        let partitions = partitioned.flat_map(|partitioned| parts(&partitioned.division));
        let changed: Vec<DataType> = partitions.map(|part| DataType(part.relation)).chain(types.iter().copied()).collect();
        let mut tables: BTreeMap<Oid, BTreeMap<u32, ColumnDescriptor>> = BTreeMap::new();
        // A table that starts to use the type meanwhile conflicts on the type itself.
        for (table, column, _) in uses::unnoted(|| changed.iter().flat_map(|ty| self.columns_with(*ty)).collect::<Vec<_>>()) {
            tables.entry(table.id).or_default().insert(column.id, column);
        }
        let seen = |catalog: CatalogSnapshot| Seen::of(Arc::new(Lookup::new(Arc::new(catalog), self.database)));
        let change = TypeChange { before: seen(before), after: seen(self.catalog_after_rewrite(types)) };
        let mut affected: BTreeSet<DataType> = changed.iter().copied().chain(tables.keys().map(|id| DataType(*id))).collect();
        uses::unnoted(|| {
            affected.extend(changed.iter().flat_map(|ty| self.types_containing(*ty)));
        });
        self.conform_definitions(&change, &affected)?;
        for (id, columns) in tables {
            let mut table = self.current(id)?;
            if let RelationKind::Table(stored) = &mut table.kind {
                conform_missing_values(&change, stored.columns.iter_mut().filter(|column| columns.contains_key(&column.id)));
                if let Some(partitioned) = &mut table.partitioned {
                    conform_bounds(&change, &mut partitioned.division, stored);
                }
                self.changes.put_relation(table);
                table = self.current(id)?;
            }
            if !rewritten.contains(&id) && table.materialized.as_ref().is_none_or(|query| query.populated) {
                let casts: Vec<(&str, String)> = columns.values().map(conformed).collect();
                self.rewrite(&table, table.clone(), &casts).await?;
            }
        }
        Ok(())
    }

    /// The catalog with the columns that the tables of these row `types` have at the end of the statement. A rewritten table gets new columns from its copy.
    fn catalog_after_rewrite(&self, types: &[DataType]) -> CatalogSnapshot {
        let mut catalog = self.catalog().clone();
        for &DataType(id) in types {
            let copy = self.jobs.iter().rev().find_map(|job| match job {
                Job::Adopt { table, scratch } if *table == id => catalog.relations.get(scratch),
                _ => None,
            });
            if let (Some(copy), Some(table)) = (copy, catalog.relations.get(&id)) {
                let table = RelationDescriptor { kind: copy.kind.clone(), ..table.as_ref().clone() };
                catalog.relations.insert(id, Arc::new(table));
            }
        }
        catalog
    }

    /// Rewrites the constants of the `affected` types.
    fn conform_definitions(&mut self, change: &TypeChange, affected: &BTreeSet<DataType>) -> Result<()> {
        let mut outcome = Ok(());
        let mut rewrite = |definition: Definition, text: &mut String| {
            let assigned = match definition {
                Definition::Default(ty, _) | Definition::Generated(ty, _) => Some(ty),
                _ => None,
            };
            let assigned = assigned.filter(|ty| affected.contains(&ty.element().unwrap_or(*ty)));
            if assigned.is_none() && !affected.iter().any(|ty| references::mentions(text, *ty)) {
                return;
            }
            let rewritten = pinned::rewritten(definition, text, |tree| {
                change.follow_casts(tree);
                if let (Tree::Expression(value), Some(ty)) = (tree, assigned) {
                    change.follow_value(value, ty);
                }
            });
            match rewritten {
                Ok(rewritten) => *text = rewritten,
                Err(error) => outcome = Err(error),
            }
        };
        let (relations, types) =
            uses::unnoted(|| self.with_definitions(&affected.iter().map(|ty| Used::Object(ty.0)).collect::<Vec<_>>(), &mut rewrite));
        relations.into_iter().for_each(|relation| self.changes.put_relation(relation));
        types.into_iter().for_each(|ty| self.put_type(ty));
        outcome
    }
}

/// Rewrites what rows from before a column read in it.
fn conform_missing_values<'a>(change: &TypeChange, columns: impl Iterator<Item = &'a mut ColumnDescriptor>) {
    for column in columns {
        if let Some(new) = column.missing_value.as_ref().and_then(|text| change.literal(text, column.ty)) {
            column.missing_value = Some(new);
        }
    }
}

fn conform_bounds(change: &TypeChange, division: &mut Division, table: &TableDescriptor) {
    let key: Vec<Option<DataType>> = division.key.iter().map(|id| table.column(*id).map(|column| column.ty)).collect();
    let conform = |text: &mut String, at: usize| {
        if let Some(new) = key.get(at).copied().flatten().filter(|ty| ty.is_own()).and_then(|ty| change.literal(text, ty)) {
            *text = new;
        }
    };
    for part in &mut division.parts {
        match &mut part.bound {
            PartitionBound::List(values) => values.iter_mut().flatten().for_each(|text| conform(text, 0)),
            PartitionBound::Range { from, to } => {
                for (at, bound) in from.iter_mut().enumerate().chain(to.iter_mut().enumerate()) {
                    if let RangeBound::Value(text) = bound {
                        conform(text, at);
                    }
                }
            }
            PartitionBound::Default | PartitionBound::Hash { .. } => {}
        }
        if let PartRows::Divided(below) = &mut part.rows {
            conform_bounds(change, below, table);
        }
    }
}
