//! Decides in which order the bounds of a partition key are compared ([`BoundOrder`]), and verifies rows after a change of ICU's version.

use super::must_be_empty;
use crate::catalog::collation::{self, Order};
use crate::catalog::descriptor::*;
use crate::catalog::partition::{BoundOrder, check_bound_version, compare, condition, has_collated_keys, in_order};
use crate::catalog::sort_keys;
use crate::ddl::DdlRun;
use crate::ddl::names::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::sort_key::VERSION;
use crate::types::{DataType, NO_TYPMOD, format_type};

impl DdlRun<'_> {
    /// The order of the bounds over `column`, which is about to become the next key of `division`. `None`: the order of its type.
    pub(super) fn bound_order(
        &self,
        table: &TableDescriptor,
        division: &Division,
        column: &ColumnDescriptor,
    ) -> Result<Option<BoundOrder>> {
        let place = division.key.len() as u32;
        let value = column.generated.as_ref().map_or_else(|| quote(&column.name), |text| format!("({text})"));
        let own = self.analyzer.collation_effect(self.catalog(), table, &value)?.order;
        let named = division.collations.get(&place).map(|name| collation::order(self.catalog(), self.database, name).as_deref().cloned());
        let mut orders = own.iter().chain(named.iter().flatten());
        if orders.clone().any(|order| !order.deterministic) {
            return Err(SqlError::unsupported("PARTITION BY over texts whose collation is nondeterministic"));
        }
        if division.by != PartitionBy::Range {
            return Ok(None);
        }
        let routes_under_collations = table.column(PARTITION_NUMBER).is_none() || has_collated_keys(table);
        if !routes_under_collations && orders.next().is_some() {
            return Err(partitioned_too_early());
        }
        let unsupported = || {
            let what = format!("PARTITION BY RANGE over type {} under a collation of ICU", format_type(column.ty, NO_TYPMOD));
            SqlError::unsupported(what).hint("Declare its texts with COLLATE \"C\".")
        };
        if column.ty.base().is_composite()
            && self.analyzer.collation_effect(self.catalog(), table, &format!("{value} < {value}"))?.changes_value
        {
            return Err(unsupported());
        }
        // `text_pattern_ops` and its relatives ask for byte order.
        let order = named.unwrap_or(own).filter(|_| !division.classes.contains_key(&place));
        let Some(Order { locale, .. }) = order else { return Ok(None) };
        if !sort_keys::is_supported(column.ty) && column.ty.stored() != DataType::BPCHAR {
            return Err(unsupported());
        }
        // Comparisons with constants of these types must name the collation, and that of an expression is not recorded.
        if column.index_expression && !division.collations.contains_key(&place) && (column.ty == DataType::NAME || column.ty.is_domain()) {
            return Err(unsupported().hint("Name the collation with COLLATE behind the expression."));
        }
        Ok(Some(BoundOrder { version: VERSION.to_owned(), locale }))
    }

    /// Records this node's version in the key columns, and has jobs verify that each row is within the bounds of its partition.
    pub(in crate::ddl) fn revalidate_bounds(&mut self, id: Oid) -> Result<()> {
        let mut relation = self.current(id)?;
        let (Some(partitioned), RelationKind::Table(table)) = (&relation.partitioned, &mut relation.kind) else { return Ok(()) };
        if check_bound_version(table).is_ok() {
            return Ok(());
        }
        table.columns.iter_mut().flat_map(|column| &mut column.bound_order).for_each(|order| VERSION.clone_into(&mut order.version));
        for (level, division) in partitioned.levels().into_iter().filter(|(_, division)| division.by == PartitionBy::Range) {
            must_not_overlap(&relation.name, table, division)?;
            for part in &division.parts {
                let Some(condition) = condition(table, level.unwrap_or(id), division, &part.bound) else { continue };
                let partition = self.current(part.relation)?;
                let message = format!("partition constraint of relation \"{}\" is violated by some row", partition.name);
                let rows = format!("{} WHERE NOT coalesce({condition}, false)", self.qualified(&partition));
                self.jobs.push(must_be_empty(rows, message, &partition));
            }
        }
        self.changes.put_relation(relation);
        Ok(())
    }
}

/// The error for range bounds under ICU in a table that routes its rows without collations.
pub(in crate::ddl) fn partitioned_too_early() -> SqlError {
    SqlError::unsupported("PARTITION BY over texts that a language orders, in a table that is partitioned before cluster version 8")
        .hint("Declare the column with COLLATE \"C\", or create the table after the upgrade.")
}

/// Records the order of a column that becomes a range key. `earlier`: the columns before it in the same key.
pub(super) fn set_bound_order(relation: &mut RelationDescriptor, earlier: &[u32], id: u32, order: Option<BoundOrder>) -> Result<()> {
    let is_key = earlier.contains(&id) || relation.partitioned.as_ref().is_some_and(|partitioned| partitioned.has_range_key(id));
    let Some(column) = relation.own_columns_mut().iter_mut().find(|column| column.id == id) else { return Ok(()) };
    if is_key && column.bound_order != order {
        return Err(SqlError::unsupported(format!(
            "PARTITION BY RANGE over \"{}\" under two collations in one table",
            column.shown_name()
        )));
    }
    column.bound_order = order;
    Ok(())
}

/// `42P17` unless each range ends above its start, and not above the start of the next.
fn must_not_overlap(name: &str, table: &TableDescriptor, division: &Division) -> Result<()> {
    let key = division.columns(table);
    let mut previous_end: Option<&[RangeBound]> = None;
    for part in in_order(table, division) {
        let PartitionBound::Range { from, to } = &part.bound else { continue };
        let overlaps = previous_end.map(|end| compare(&key, from, end)).transpose()?.is_some_and(|order| order.is_lt());
        if overlaps || compare(&key, from, to)?.is_ge() {
            let message = format!("partitions of \"{name}\" overlap or are empty under this version of the collation");
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message).hint("Copy the rows into a new partitioned table."));
        }
        previous_end = Some(to);
    }
    Ok(())
}
