//! CREATE INDEX.

use std::collections::BTreeMap;

use super::column::{expression_column, forget_unused_expressions};
use super::constraint::{column_ids, must_be_indexable};
use super::names::display;
use super::partition::{OfPartition, must_have_partition_key};
use super::{DdlRun, Job, MAX_INDEX_COLUMNS};
use crate::catalog::companion::{CompanionState, companion_index};
use crate::catalog::descriptor::*;
use crate::catalog::keys::guard_index;
use crate::catalog::operator_class::has_terms;
use crate::catalog::partition::division;
use crate::catalog::store::CatalogChanges;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateIndex, IndexElement, IndexTarget};
use crate::types::{DataType, NO_TYPMOD};

/// The keys of a new index, and what is said of them besides.
#[derive(Default)]
pub(super) struct Keys {
    pub keys: Vec<IndexKey>,
    /// As `pg_attribute` has them, and as an index without a name is named.
    pub names: Vec<String>,
    pub classes: BTreeMap<u32, String>,
    pub collations: BTreeMap<u32, String>,
}

impl DdlRun<'_> {
    pub(super) async fn create_index(&mut self, create: &CreateIndex) -> Result<()> {
        let relation = self.relation(&create.table)?;
        let partition = relation.partition.as_ref();
        let table = if let Some(of) = partition { self.current(of.table)? } else { relation.clone() };
        if create.concurrently && division(&table, relation.id).is_some() {
            let message = format!("cannot create index on partitioned table \"{}\" concurrently", relation.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.index_on(table, create, partition.is_some().then_some((&relation, None))).await
    }

    /// Adds an index to a table: for all of it, or for one partition.
    pub(super) async fn index_on(
        &mut self,
        mut relation: RelationDescriptor,
        create: &CreateIndex,
        only: Option<OfPartition<'_>>,
    ) -> Result<()> {
        let (schema, owner) = only.map_or_else(|| (relation.schema, relation.name.clone()), |(p, _)| (p.schema, p.name.clone()));
        if let RelationKind::View(_) | RelationKind::Sequence(_) = relation.kind {
            let kind = if matches!(relation.kind, RelationKind::View(_)) { "views" } else { "sequences" };
            let message = format!("cannot create index on relation \"{}\"", relation.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail(format!("This operation is not supported for {kind}.")));
        }
        if let Some(name) = create.name.as_ref().filter(|_| create.if_not_exists)
            && self.exists_already(schema, name)
        {
            return Ok(());
        }
        let elements: Vec<&IndexElement> = create.keys.iter().collect();
        let method = self.index_method(create.method.as_deref(), create.unique, &create.include, &elements)?;
        if create.keys.len() > MAX_INDEX_COLUMNS {
            return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, format!("cannot use more than {MAX_INDEX_COLUMNS} columns in an index")));
        }
        let Keys { keys, mut names, classes, collations } = self.index_keys(&mut relation, &elements, method.as_deref())?;
        // PostgreSQL names an index after all its columns.
        names.extend(create.include.iter().cloned());
        let include = relation.table().map(|t| column_ids(t, &relation.name, &create.include)).transpose()?.unwrap_or_default();
        let name = match &create.name {
            Some(name) => name.clone(),
            None => self.choose_name(schema, &owner, &names.join("_"), "idx", &[]),
        };
        self.must_be_free(schema, &name)?;
        let name = if only.is_some() { format!("{MARKER}{name}") } else { name };
        let predicate = match &create.predicate {
            Some(expr) => {
                Some(self.analyzer.expression(self.changes.snapshot(), Some(&relation), expr, DataType::BOOL, NO_TYPMOD, "WHERE")?)
            }
            None => None,
        };
        let options = self.storage_options(&create.with, Some(method.as_deref().unwrap_or("btree")))?;
        self.tablespace(create.tablespace.as_deref());
        let oid = self.store.allocate_oid().await?;
        let divided = division(&relation, only.map_or(relation.id, |(partition, _)| partition.id));
        let alone = create.only && divided.is_some_and(|division| !division.parts.is_empty());
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
        let id = table.next_index;
        table.next_index += 1;
        let nulls_not_distinct = create.nulls_not_distinct;
        let of = only.map(|(partition, _)| OnlyOf { relation: partition.id, predicate: None });
        let (unique, state, constraint) = (create.unique, IndexState::WriteOnly, only.and_then(|(_, constraint)| constraint));
        let mut index = IndexDescriptor {
            id,
            oid,
            name,
            unique,
            keys,
            include,
            predicate,
            state,
            constraint,
            nulls_not_distinct,
            classes,
            collations,
            method,
            options,
            alone,
            only: of,
            ..IndexDescriptor::default()
        };
        super::generated::refuse_virtual_in_index(table, &index)?;
        super::vector_index::check_dimensions(table, &index)?;
        index.inverted = has_terms(table, &index);
        index.add_companion(table, self.catalog().forms.get());
        let noted = index.is_noted();
        if noted {
            index.state = IndexState::Public;
            self.only_noted(index.method.as_deref().unwrap_or_default());
        } else if !index.inverted {
            index.keys.iter().try_for_each(|key| must_be_indexable(table, key.column))?;
        }
        table.indexes.push(index.clone());
        if let Some((partition, _)) = only
            && self.claim_index(partition, &relation, &index).await?
        {
            return Ok(());
        }
        if create.unique {
            must_have_partition_key(&relation, id)?;
        }
        let table_id = relation.id;
        self.changes.put_relation(relation);
        // Until the new index is filled, it cannot stand for one that keeps keys unique.
        if only.is_none() && !alone && !create.unique {
            self.adopt_indexes(table_id, oid)?;
        }
        if !noted {
            self.jobs.push(Job::Backfill { table: table_id, index: id });
        }
        self.settle_partitions(table_id).await
    }

    /// Resolves the keys; an expression gets a hidden column, unless another index has the same.
    pub(super) fn index_keys(
        &mut self,
        relation: &mut RelationDescriptor,
        elements: &[&IndexElement],
        method: Option<&str>,
    ) -> Result<Keys> {
        let mut out = Keys::default();
        for (place, element) in (0..).zip(elements) {
            let frozen = relation.clone();
            let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
            let column = match &element.target {
                IndexTarget::Column(name) => {
                    let Some(column) = table.column_named(name).filter(|c| !c.hidden) else {
                        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{name}\" does not exist")));
                    };
                    out.names.push(unused(name, &out.names));
                    column.id
                }
                IndexTarget::Expression(expr) => {
                    let key = self.analyzer.index_expression(self.changes.snapshot(), &frozen, expr)?;
                    let name = unused(&key.name, &out.names);
                    out.names.push(name.clone());
                    expression_column(&relation.name, table, &name, &key.text, key.ty, key.typmod)?
                }
            };
            let ty = table.column(column).map_or(DataType::TEXT, |c| c.ty);
            let class = element.class.as_ref().map(display);
            let class = match (method, &class) {
                (Some(method), class) => self.class_of_method(method, class.as_deref(), ty)?,
                (None, Some(class)) => operator_class(class, ty)?,
                (None, None) => None,
            };
            if let Some(class) = class {
                out.classes.insert(place, class);
            }
            if let Some(collation) = &element.collation
                && let Some(collation) = self.collation(collation, ty)?
            {
                out.collations.insert(place, collation);
            }
            if let Some(class) = out.classes.get(&place).filter(|class| class.ends_with("_pattern_ops")) {
                let of_column = || table.column(column)?.collation.as_ref().filter(|_| element.collation.is_none());
                let collation = out.collations.get(&place).or_else(of_column);
                let order = collation.and_then(|name| crate::catalog::collation::order(self.catalog(), self.database, name));
                if order.is_some_and(|order| !order.deterministic) {
                    let message = format!("nondeterministic collations are not supported for operator class \"{class}\"");
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
                }
            }
            // PostgreSQL: NULLs sort as if larger than anything.
            let nulls_first = element.nulls_first.unwrap_or(element.descending);
            out.keys.push(IndexKey { column, descending: element.descending, nulls_first });
        }
        Ok(out)
    }

    /// Opens a filled index to readers.
    pub(crate) fn publish_index(&mut self, table: Oid, index: u32) {
        let Some(relation) = self.catalog().relations.get(&table) else { return };
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(t) = &mut relation.kind
            && let Some(index) = t.indexes.iter_mut().find(|i| i.id == index)
        {
            (index.state, index.damaged) = (IndexState::Public, false);
            self.changes.put_relation(relation);
        }
    }

    /// Gives an index a companion, or changes its state.
    pub(crate) fn set_companion(&mut self, table: Oid, index: u32, state: CompanionState) {
        let Some(relation) = self.catalog().relations.get(&table) else { return };
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(table) = &mut relation.kind
            && let Some(index) = table.indexes.iter_mut().find(|own| own.id == index && own.companion != Some(state))
        {
            index.companion = Some(state);
            self.changes.put_relation(relation);
        }
    }

    /// Closes an index that disagrees with its table to readers. Writers keep maintaining it.
    pub(crate) fn invalidate_index(&mut self, table: Oid, index: u32) {
        let Some(relation) = self.catalog().relations.get(&table) else { return };
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(t) = &mut relation.kind
            && let Some(index) = t.indexes.iter_mut().find(|i| i.id == index && i.state == IndexState::Public)
        {
            (index.state, index.damaged) = (IndexState::WriteOnly, true);
            self.changes.put_relation(relation);
        }
    }

    /// Takes back an index that could not be filled.
    pub(crate) fn remove_unfilled_index(&mut self, table: Oid, index: u32) {
        let Some(relation) = self.catalog().relations.get(&table) else { return };
        // Filled after all, by a rewrite or by a commit whose answer was lost: it stays, and so do its entries.
        if relation.table().is_some_and(|t| t.indexes.iter().any(|i| i.id == index && i.state == IndexState::Public)) {
            return;
        }
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(t) = &mut relation.kind {
            t.indexes.retain(|i| i.id != index);
            forget_unused_expressions(t);
            self.changes.discard_index(t.storage_id, index);
        }
        self.changes.put_relation(relation);
        self.forget_indexes_of_partitions(table);
    }
}

/// Leaves the entries of an index to the garbage job, and the guards of one whose constraint has any.
pub(super) fn discard(changes: &mut CatalogChanges, storage: Oid, index: &IndexDescriptor) {
    changes.discard_index(storage, index.id);
    if index.companion.is_some() {
        changes.discard_index(storage, companion_index(index.id));
    }
    if index.deferrable.is_some() || index.exclusion.is_some() {
        changes.discard_index(storage, guard_index(index.id));
    }
}

/// A name that no other key of the index has: PostgreSQL numbers those that would be the same.
pub(super) fn unused(name: &str, taken: &[String]) -> String {
    let free = |name: &String| !taken.contains(name);
    let numbered = (1_u32..).map(|n| format!("{name}{n}"));
    std::iter::once(name.to_owned()).chain(numbered).find(free).unwrap_or_default()
}

/// What an operator class says of an index over values of type `ty`. The pattern classes are kept, and ask for byte order.
/// `None` is the type's own class.
pub(super) fn operator_class(class: &str, ty: DataType) -> Result<Option<String>> {
    let name = class.strip_prefix("pg_catalog.").unwrap_or(class);
    let family = |t: DataType| match t {
        DataType::VARCHAR | DataType::TEXT => "text",
        DataType::BPCHAR => "bpchar",
        DataType::NAME => "name",
        _ => "",
    };
    let (takes, kept) = match name {
        "text_pattern_ops" | "varchar_pattern_ops" => (family(ty) == "text", true),
        "text_ops" | "varchar_ops" => (family(ty) == "text", false),
        "bpchar_pattern_ops" => (family(ty) == "bpchar", true),
        "bpchar_ops" => (family(ty) == "bpchar", false),
        _ if is_extension_class(name, ty) => (true, false),
        _ => match crate::system_catalog::btree_class_input(name) {
            Some(input) => (input == ty || input == DataType::ANYARRAY && ty.is_array(), false),
            None => {
                let message = format!("operator class \"{class}\" does not exist for access method \"btree\"");
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
            }
        },
    };
    if !takes {
        let message = format!("operator class \"{class}\" does not accept data type {}", crate::types::format_type(ty, NO_TYPMOD));
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    Ok(kept.then(|| name.to_owned()))
}

/// Whether this is the `btree` class that the type's extension brings, with or without a schema.
fn is_extension_class(class: &str, ty: DataType) -> bool {
    let name = class.rsplit('.').next().unwrap_or(class);
    crate::catalog::operator_class::created_classes().any(|class| class.method == "btree" && class.name == name && class.takes(ty))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_one_name_are_numbered() {
        let taken = ["lower".to_owned(), "lower1".to_owned()];
        assert_eq!((unused("lower", &taken), unused("email", &taken)), ("lower2".into(), "email".into()));
    }

    #[test]
    fn classes_fit_their_types() {
        let class = |name: &str, ty| operator_class(name, ty).map_err(|e| e.code.to_string());
        assert_eq!(class("varchar_pattern_ops", DataType::VARCHAR), Ok(Some("varchar_pattern_ops".into())));
        assert_eq!(class("text_ops", DataType::TEXT), Ok(None));
        assert_eq!(class("int4_ops", DataType::INT4), Ok(None));
        assert_eq!(class("text_ops", DataType::INT4), Err("42804".into()));
        assert_eq!(class("jsonb_path_ops", DataType::JSONB), Err("42704".into()));
    }
}
