//! EXCLUDE constraints. Their index is an ordinary one ([`IndexDescriptor::stored_keys`]), whichever method is named: `exec/fk/exclude.rs` finds in it what a new row excludes.

use super::constraint::{column_ids, deferral, must_be_indexable, own_names};
use super::index::Keys;
use super::regions::beside_regions;
use super::{DdlRun, MAX_INDEX_COLUMNS};
use crate::catalog::descriptor::*;
use crate::catalog::operator_class::scalar_class;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, ExclusionDefinition, IndexElement, IndexTarget};
use crate::functions::{OperatorDef, resolve_operator};
use crate::system_catalog::default_family;
use crate::types::other::is_shape;
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD};

impl DdlRun<'_> {
    /// Adds an EXCLUDE constraint; answers with its index's id.
    pub(super) async fn add_exclusion(
        &mut self,
        relation: &mut RelationDescriptor,
        constraint: &ConstraintDefinition,
        exclusion: &ExclusionDefinition,
    ) -> Result<u32> {
        if relation.partitioned.is_some() {
            self.may_exclude_over_partitions()?;
        }
        if relation.by_row().is_some() {
            return Err(beside_regions());
        }
        let elements: Vec<&IndexElement> = exclusion.elements.iter().map(|(element, _)| element).collect();
        if elements.len() > MAX_INDEX_COLUMNS {
            return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, format!("cannot use more than {MAX_INDEX_COLUMNS} columns in an index")));
        }
        let method = self.index_method(exclusion.method.as_deref(), false, &exclusion.include, &elements)?;
        if let Some(method @ ("gin" | "brin" | "bloom" | "hnsw" | "ivfflat")) = method.as_deref() {
            let message = format!("access method \"{method}\" does not support exclusion constraints");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let columns = elements.iter().filter_map(|e| if let IndexTarget::Column(name) = &e.target { Some(name.clone()) } else { None });
        relation.table().map(|t| column_ids(t, &relation.name, &columns.collect::<Vec<_>>())).transpose()?;
        let Keys { keys, mut names, classes, collations } = self.index_keys(relation, &elements, method.as_deref())?;
        let mut excluding = Exclusion { operators: Vec::new(), beside: Vec::new() };
        for (key, (_, symbol)) in keys.iter().zip(&exclusion.elements) {
            let ty = relation.table().and_then(|t| t.column(key.column)).map_or(DataType::TEXT, |c| c.ty);
            let operator = resolve_operator(symbol, Some(ty), ty)?.operator;
            refuse_operator(operator, method.as_deref().unwrap_or("btree"), ty)?;
            excluding.operators.push((operator.name.to_owned(), operator.oid));
            if is_shape(ty.stored()) {
                excluding.beside.push(key.column);
            }
        }
        let (schema, table_name, taken) = (relation.schema, relation.name.clone(), own_names(relation));
        let include = relation.table().map(|t| column_ids(t, &table_name, &exclusion.include)).transpose()?.unwrap_or_default();
        names.extend(exclusion.include.iter().cloned());
        let name = match &constraint.name {
            Some(name) => self.key_name_must_be_free(relation, name).map(|()| name.clone())?,
            None => self.choose_name(schema, &table_name, &names.join("_"), "excl", &taken),
        };
        let predicate = match &exclusion.predicate {
            Some(expr) => {
                Some(self.analyzer.expression(self.changes.snapshot(), Some(relation), expr, DataType::BOOL, NO_TYPMOD, "WHERE")?)
            }
            None => None,
        };
        let options = self.storage_options(&exclusion.with, Some(method.as_deref().unwrap_or("btree")))?;
        self.tablespace(exclusion.tablespace.as_deref());
        let (oid, constraint_oid) = (self.store.allocate_oid().await?, self.store.allocate_oid().await?);
        let alone = self.only && relation.partitioned.as_ref().is_some_and(|p| !p.division.parts.is_empty());
        let (deferrable, exclusion) = (deferral(constraint), Some(excluding));
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a constraint of no table")) };
        keys.iter().try_for_each(|key| must_be_indexable(table, key.column))?;
        let id = table.next_index;
        table.next_index += 1;
        let (state, constraint) = (IndexState::Public, Some(ConstraintKind::Unique(constraint_oid)));
        let mut index = IndexDescriptor {
            id,
            oid,
            name,
            unique: false,
            keys,
            include,
            predicate,
            state,
            constraint,
            classes,
            collations,
            method,
            options,
            deferrable,
            exclusion,
            alone,
            ..IndexDescriptor::default()
        };
        super::generated::refuse_virtual_in_index(table, &index)?;
        index.add_companion(table, self.catalog().forms.get());
        table.indexes.push(index);
        super::partition::must_have_partition_key(relation, id)?;
        Ok(id)
    }

    /// `0A000` at release 15, which has no exclusion constraints on partitioned tables.
    pub(super) fn may_exclude_over_partitions(&self) -> Result<()> {
        if Release::is_18() {
            return Ok(());
        }
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "exclusion constraints are not supported on partitioned tables"))
    }
}

/// What keeps an operator from excluding: rows exclude each other both ways, and an access method has its own few operators for each type.
fn refuse_operator(operator: &OperatorDef, method: &str, ty: DataType) -> Result<()> {
    let name = |ty: Option<DataType>| ty.map(DataType::name).unwrap_or_default();
    let shown = format!("{}({},{})", operator.name, name(operator.left), name(Some(operator.right)));
    if operator.commutator != Some(operator.name) {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("operator {shown} is not commutative"))
            .detail("Only commutative operators can be used in exclusion constraints."));
    }
    let known = match operator.name {
        "=" => !is_shape(ty.stored()),
        _ if matches!(method, "btree" | "hash") => false,
        "<>" => scalar_class("gist", ty).is_some(),
        _ => true,
    };
    if known {
        return Ok(());
    }
    let family = default_family(method, ty).unwrap_or_default();
    let message = format!("operator {shown} is not a member of operator family \"{family}\"");
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        .detail("The exclusion operator must be related to the index operator class for the constraint."))
}
