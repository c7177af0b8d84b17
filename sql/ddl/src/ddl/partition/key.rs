//! PARTITION BY: by what a table is divided.

use std::collections::BTreeMap;

use sqlparser::ast;

use super::bound_order::set_bound_order;
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::partition::{has_collated_keys, has_index, number_name};
use crate::ddl::DdlRun;
use crate::ddl::column::{expression_column, plain_column};
use crate::ddl::index::operator_class;
use crate::ddl::names::display;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{IndexTarget, PartitionKey};
use crate::functions::has_partition_hash;
use crate::system_catalog::has_default_class;
use crate::types::{DataType, NO_TYPMOD, format_type};

impl DdlRun<'_> {
    /// Divides a new table.
    pub(in crate::ddl) fn partition_table(&mut self, relation: &mut RelationDescriptor, key: &PartitionKey) -> Result<()> {
        let division = self.division(relation, key)?;
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("partitions of no table")) };
        let mut number = plain_column(number_name(), DataType::INT4, NO_TYPMOD);
        (number.id, number.hidden, number.generated) = (PARTITION_NUMBER, true, Some("NULL::integer".into()));
        // See `has_collated_keys`.
        number.collation = Some("C".into());
        table.columns.insert(0, number);
        let unique = unique_indexes(table);
        relation.partitioned = Some(Partitioned { division, next: 1 });
        unique.into_iter().try_for_each(|index| must_have_partition_key(relation, index))
    }

    /// What PARTITION BY says, over the columns of `relation`: the table, also where a partition of it is divided.
    pub(super) fn division(&self, relation: &mut RelationDescriptor, key: &PartitionKey) -> Result<Division> {
        if key.by == PartitionBy::List && key.elements.len() > 1 {
            let message = "cannot use \"list\" partition strategy with more than one column";
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let (collations, classes) = (BTreeMap::new(), BTreeMap::new());
        let mut division = Division { by: key.by, key: vec![], collations, classes, parts: vec![] };
        for (place, element) in (0..).zip(&key.elements) {
            let id = match &element.target {
                IndexTarget::Column(name) => key_column(relation, name)?,
                IndexTarget::Expression(expr) => match plain_name(expr) {
                    Some(name) => key_column(relation, name)?,
                    None => self.key_expression(relation, expr)?,
                },
            };
            let Some((table, column)) = relation.table().and_then(|table| Some((table, table.column(id)?))) else {
                return Err(SqlError::internal("a partition key without its column"));
            };
            let ty = column.ty;
            if let Some(collation) = &element.collation {
                // The default collation is recorded only where the key may have another one.
                let default = (column.collation.is_some() || column.index_expression).then(|| "default".to_owned());
                division.collations.extend(self.collation(collation, ty)?.or(default).map(|kept| (place, kept)));
            }
            match &element.class {
                Some(class) => {
                    if let Some(kept) = operator_class(&display(class), ty)? {
                        division.classes.insert(place, kept);
                    }
                }
                None => must_have_class(key.by, ty)?,
            }
            let order = self.bound_order(table, &division, column)?;
            if key.by == PartitionBy::Range {
                set_bound_order(relation, &division.key, id, order)?;
            }
            division.key.push(id);
        }
        Ok(division)
    }

    /// Refuses a new key expression that depends on a collation, in a table that routes its rows without collations.
    pub(super) fn must_route_under_collations(&self, relation: &RelationDescriptor, text: &str) -> Result<()> {
        let Some(table) = relation.table().filter(|table| table.column(PARTITION_NUMBER).is_some() && !has_collated_keys(table)) else {
            return Ok(());
        };
        let is_new = !table.columns.iter().any(|column| column.partition_key && column.generated.as_deref() == Some(text));
        if is_new && self.analyzer.collation_effect(self.catalog(), table, text)?.changes_value {
            let what = "a partition key that depends on a collation, in a table that was partitioned before cluster version 8";
            return Err(SqlError::unsupported(what).hint("Copy the rows into a new partitioned table."));
        }
        Ok(())
    }

    /// An expression gets a hidden column, which conditions are matched with; rows are stored without it.
    fn key_expression(&self, relation: &mut RelationDescriptor, expr: &ast::Expr) -> Result<u32> {
        let found = self.analyzer.index_expression(self.changes.snapshot(), relation, expr).map_err(|mut error| {
            error.message = error.message.replace("index expression", "partition key expression");
            error
        })?;
        if crate::catalog::routine::pinned_in(&found.text).next().is_some() {
            self.analyzer.expression(self.changes.snapshot(), Some(&*relation), expr, found.ty, found.typmod, "PARTITION BY")?;
        }
        self.must_route_under_collations(relation, &found.text)?;
        let name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a partition key of no table")) };
        let used = columns_used(&found.text, &table.columns);
        if used.is_empty() {
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, "cannot use constant expression as partition key"));
        }
        if let Some(column) = table.columns.iter().find(|c| used.contains(&c.id) && c.generated.is_some()) {
            return Err(generated_in_key(&column.name));
        }
        let id = expression_column(&name, table, &found.name, &found.text, found.ty, found.typmod)?;
        if let Some(column) = table.columns.iter_mut().find(|c| c.id == id) {
            column.partition_key = true;
        }
        Ok(id)
    }
}

/// `(column)` means the column.
fn plain_name(expr: &ast::Expr) -> Option<&str> {
    match expr {
        ast::Expr::Identifier(ident) => Some(&ident.value),
        ast::Expr::Nested(inner) => plain_name(inner),
        _ => None,
    }
}

fn generated_in_key(column: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, "cannot use generated column in partition key")
        .detail(format!("Column \"{column}\" is a generated column."))
}

fn key_column(relation: &RelationDescriptor, name: &str) -> Result<u32> {
    if ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"].contains(&name) {
        let message = format!("cannot use system column \"{name}\" in partition key");
        return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    }
    let Some(found) = relation.table().and_then(|t| t.column_named(name)).filter(|c| !c.hidden) else {
        let message = format!("column \"{name}\" named in partition key does not exist");
        return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
    };
    if found.generated.is_some() { Err(generated_in_key(name)) } else { Ok(found.id) }
}

/// `42704` for values without an order, or without a hash.
fn must_have_class(by: PartitionBy, ty: DataType) -> Result<()> {
    let method = if by == PartitionBy::Hash { "hash" } else { "btree" };
    let name = format_type(ty, NO_TYPMOD);
    if !has_default_class(method, ty) && ty.base().extension().is_some() {
        return Err(SqlError::unsupported(format!("a partition key of type {name}")));
    }
    if !has_default_class(method, ty) {
        let message = format!("data type {name} has no default operator class for access method \"{method}\"");
        let hint = format!("You must specify a {method} operator class or define a default {method} operator class for the data type.");
        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message).hint(hint));
    }
    if by == PartitionBy::Hash && !has_partition_hash(ty) {
        return Err(SqlError::unsupported(format!("PARTITION BY HASH over type {name}")));
    }
    Ok(())
}

/// The unique indexes and exclusion constraints that a user has declared.
pub(super) fn unique_indexes(table: &TableDescriptor) -> Vec<u32> {
    let declared = |i: &&IndexDescriptor| {
        let keys = i.declared();
        let is_visible = !keys.is_empty() && keys.iter().all(|k| table.column(k.column).is_some_and(|c| !c.hidden));
        i.exclusion.is_some() || (i.unique || i.deferrable.is_some()) && is_visible
    };
    table.all_indexes().filter(declared).map(|i| i.id).collect()
}

/// `0A000` unless a unique index of a partitioned table has all columns that decide about the partition, at every level that it spans.
pub(in crate::ddl) fn must_have_partition_key(relation: &RelationDescriptor, index: u32) -> Result<()> {
    let (Some(partitioned), Some(table)) = (&relation.partitioned, relation.table()) else { return Ok(()) };
    let Some(index) = table.all_indexes().find(|i| i.id == index) else { return Ok(()) };
    let kind = match index.constraint {
        Some(ConstraintKind::Primary(_)) => "PRIMARY KEY",
        _ if index.exclusion.is_some() && !index.without_overlaps => "EXCLUDE",
        _ => "UNIQUE",
    };
    let spanned = |level: Option<Oid>| match level {
        None => index.only.is_none(),
        Some(relation) => has_index(partitioned, relation, index),
    };
    for (_, division) in partitioned.levels().into_iter().filter(|(level, _)| spanned(*level)) {
        for column in division.columns(table) {
            if column.index_expression {
                let message = format!("unsupported {kind} constraint with partition key definition");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .detail(format!("{kind} constraints cannot be used when partition keys include expressions.")));
            }
            let mut operators = index.keys.iter().zip(index.exclusion.iter().flat_map(|exclusion| &exclusion.operators));
            if let Some((_, (symbol, _))) = operators.find(|(key, _)| key.column == column.id).filter(|(_, (symbol, _))| symbol != "=") {
                let message =
                    format!("cannot match partition key to index on column \"{}\" using non-equal operator \"{symbol}\"", column.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            if !index.declared().iter().any(|k| k.column == column.id) {
                let message = "unique constraint on partitioned table must include all partitioning columns";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(format!(
                    "{kind} constraint on table \"{}\" lacks column \"{}\" which is part of the partition key.",
                    relation.name, column.name
                )));
            }
        }
    }
    Ok(())
}
