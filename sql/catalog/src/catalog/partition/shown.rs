//! Partitions as tables, and what is said of them in words.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{bounds, division, has_index, unlead, unlead_table};
use crate::catalog::descriptor::*;
use crate::catalog::names::object_name;
use crate::catalog::row_ttl;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references::is_printed_by_settings;
use crate::deparse::string_constant;
use crate::functions::SessionView;
use crate::types::{DataType, to_text};
use crate::value;

/// A partitioned table as it was declared, without the indexes and foreign keys of single partitions.
pub fn as_declared(relation: &RelationDescriptor) -> RelationDescriptor {
    let mut shown = relation.clone();
    unlead(&mut shown);
    if let RelationKind::Table(table) = &mut shown.kind {
        table.indexes.retain(|index| index.only.is_none());
        table.foreign_keys.retain(|key| key.partition().is_none());
    }
    shown
}

/// A partition as a table like any other, with its own names and OIDs. Its columns keep the ids that they have in `table`. It has no storage.
pub fn as_table(partition: &RelationDescriptor, table: &RelationDescriptor) -> Option<RelationDescriptor> {
    let (of, partitioned) = (partition.partition.as_ref()?, table.partitioned.as_ref()?);
    let (Some(mut shown), RelationKind::View(own)) = (table.table().cloned(), &partition.kind) else { return None };
    unlead_table(&mut shown);
    for column in &mut shown.columns {
        match own.columns.iter().find(|c| c.id == column.id) {
            Some(own) => *column = ColumnDescriptor { bound_order: column.bound_order.take(), ..own.clone() },
            None => column.owned_sequence = None,
        }
    }
    if !partition.column_order.is_empty() {
        shown.columns.sort_by_key(|column| (column.id != PARTITION_NUMBER, column.hidden, partition.attnum(column.id)));
    }
    let keep = |index: &mut IndexDescriptor| {
        let Some(here) = of.indexes.get(&index.oid).filter(|_| has_index(partitioned, partition.id, index)) else { return false };
        (index.oid, index.name) = (here.oid, here.name.clone());
        index.constraint = match (index.constraint, here.constraint) {
            (Some(ConstraintKind::Primary(_)), Some(oid)) => Some(ConstraintKind::Primary(oid)),
            (Some(ConstraintKind::Unique(_)), Some(oid)) => Some(ConstraintKind::Unique(oid)),
            _ => None,
        };
        index.only = None;
        index.alone &= division(table, partition.id).is_some();
        true
    };
    let hidden = shown.primary.keys.iter().any(|k| shown.columns.iter().any(|c| c.id == k.column && c.hidden));
    if !keep(&mut shown.primary) && !hidden {
        // A key that only the table has: rows are found by it, and nobody sees that here.
        shown.primary.keys = vec![IndexKey { column: PARTITION_NUMBER, descending: false, nulls_first: false }];
        shown.primary.constraint = None;
    }
    shown.indexes.retain_mut(keep);
    let path = partitioned.path(partition.id);
    shown.checks.extend(path.iter().flat_map(|(_, part)| part.checks.iter().cloned()));
    let here = |oid: &mut Oid| *oid = of.constraints.get(oid).copied().unwrap_or(*oid);
    let mut check_options = BTreeMap::new();
    for check in &mut shown.checks {
        let options = table.check_options.get(&check.oid);
        here(&mut check.oid);
        check_options.extend(options.map(|options| (check.oid, *options)));
    }
    shown.foreign_keys.retain(|key| key.partition().is_none_or(|only| path.iter().any(|(_, part)| part.relation == only)));
    let (mut set_on_delete, mut key_options) = (BTreeMap::new(), BTreeMap::new());
    for key in &mut shown.foreign_keys {
        let (columns, options) = (table.set_on_delete.get(&key.oid), table.key_options.get(&key.oid));
        here(&mut key.oid);
        key.set_partition(None);
        key_options.extend(options.map(|options| (key.oid, *options)));
        set_on_delete.extend(columns.map(|columns| (key.oid, columns.clone())));
    }
    (shown.referenced_by, shown.storage_id) = (vec![], partition.id);
    let mut out = RelationDescriptor { kind: RelationKind::Table(shown), set_on_delete, key_options, check_options, ..partition.clone() };
    out.partitioned = division(table, partition.id).map(|division| Partitioned { division: division.clone(), next: partitioned.next });
    if out.partitioned.is_none()
        && let RelationKind::Table(table) = &mut out.kind
    {
        table.columns.retain(|c| c.id != PARTITION_NUMBER);
    }
    Some(out)
}

/// What stands for a relation where rows are read or written: for a partition the table that has them, under the partition's name and with its defaults, and with the
/// numbers that rows may have there ([`RelationDescriptor::within`]).
pub fn with_rows(catalog: &CatalogSnapshot, relation: &Arc<RelationDescriptor>) -> Arc<RelationDescriptor> {
    let (Some(of), RelationKind::View(own)) = (&relation.partition, &relation.kind) else { return relation.clone() };
    let Some(table) = catalog.relations.get(&of.table) else { return relation.clone() };
    let mut through = table.as_ref().clone();
    // The table's job deletes the rows of all partitions, so its interval decides when they expire.
    let expires = row_ttl::parameter(table, row_ttl::EXPIRE_AFTER).is_some();
    if let RelationKind::Table(table) = &mut through.kind {
        for column in table.columns.iter_mut().filter(|column| !expires || column.name != row_ttl::COLUMN) {
            if let Some(own) = own.columns.iter().find(|c| c.id == column.id) {
                (column.default, column.identity) = (own.default.clone(), own.identity);
            }
        }
        for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
            if let Some(own) = of.indexes.get(&index.oid) {
                index.name.clone_from(&own.name);
            }
        }
    }
    // Privileges and policies are those of the partition, not those of the table.
    through.owner = relation.owner;
    through.grants.clone_from(&relation.grants);
    through.policies.clone_from(&relation.policies);
    through.row_security = relation.row_security;
    through.triggers.list.clone_from(&relation.triggers.list);
    through.triggers.named = Some(relation.id);
    through.within = table.partitioned.as_ref().map(|partitioned| partitioned.accepted(relation.id)).unwrap_or_default();
    through.name.clone_from(&relation.name);
    through.column_order.clone_from(&relation.column_order);
    Arc::new(through)
}

/// The name of a foreign key of `child` onto a partitioned table, where it is violated by rows of one partition: PostgreSQL has a constraint for each, and numbers them.
pub fn reference_name(table: &RelationDescriptor, partition: Oid, child: &RelationDescriptor, key: &ForeignKeyDescriptor) -> String {
    fn walk(table: &TableDescriptor, division: &Division, all: &mut Vec<Oid>) {
        for part in bounds::in_order(table, division) {
            all.push(part.relation);
            if let Some(division) = part.division() {
                walk(table, division, all);
            }
        }
    }
    let (Some(own), Some(partitioned), Some(from)) = (table.table(), &table.partitioned, child.table()) else {
        return key.shown_name().to_owned();
    };
    let mut all = vec![];
    walk(own, &partitioned.division, &mut all);
    let Some(place) = all.iter().position(|relation| *relation == partition) else { return key.shown_name().to_owned() };
    if crate::types::release::Release::is_18() {
        return object_name(key.shown_name(), "", &(place + 1).to_string());
    }
    let columns: Vec<&str> = key.columns.iter().filter_map(|id| from.column(*id)).map(|c| c.name.as_str()).collect();
    let numbered = |n: usize| object_name(&child.name, &columns.join("_"), &if n == 0 { "fkey".to_owned() } else { format!("fkey{n}") });
    // The first number is that of the constraint itself, if it was not named otherwise.
    numbered(place + usize::from(numbered(0) == key.shown_name()))
}

/// `FOR VALUES …` or `DEFAULT`
pub fn bound_definition(table: &TableDescriptor, division: &Division, bound: &PartitionBound) -> String {
    bound_definition_in(table, division, bound, value::neutral_session())
}

/// The same in the time zone and the output styles of a session.
pub fn bound_definition_in(table: &TableDescriptor, division: &Division, bound: &PartitionBound, session: &SessionView) -> String {
    let key = division.columns(table);
    let one = |text: &str, place: usize| key.get(place).map_or_else(|| string_constant(text), |column| shown_value(text, column, session));
    let side = |bounds: &[RangeBound]| {
        let bound = |(place, bound): (usize, &RangeBound)| match bound {
            RangeBound::Min => "MINVALUE".to_owned(),
            RangeBound::Max => "MAXVALUE".to_owned(),
            RangeBound::Value(text) => one(text, place),
        };
        bounds.iter().enumerate().map(bound).collect::<Vec<_>>().join(", ")
    };
    match bound {
        PartitionBound::Default => "DEFAULT".into(),
        PartitionBound::List(values) => {
            let value = |value: &Option<String>| value.as_ref().map_or_else(|| "NULL".into(), |text| one(text, 0));
            format!("FOR VALUES IN ({})", values.iter().map(value).collect::<Vec<_>>().join(", "))
        }
        PartitionBound::Range { from, to } => format!("FOR VALUES FROM ({}) TO ({})", side(from), side(to)),
        PartitionBound::Hash { modulus, remainder } => format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})"),
    }
}

/// A value of a bound as PostgreSQL prints constants: with quotes where it would not read as one without.
fn shown_value(text: &str, column: &ColumnDescriptor, session: &SessionView) -> String {
    let bare = text.starts_with(|c: char| c.is_ascii_digit());
    match column.ty {
        DataType::INT4 if bare => text.to_owned(),
        DataType::NUMERIC if bare && text.contains(['.', 'e', 'E']) => text.to_owned(),
        DataType::BOOL => if text.starts_with('t') { "true" } else { "false" }.to_owned(),
        // Stored texts name labels of enums by position, and have dates in one style.
        ty if is_printed_by_settings(ty) => match bounds::read(text, column) {
            Ok(value) => string_constant(&to_text(&value, ty, session)),
            Err(_) => string_constant(text),
        },
        _ => string_constant(text),
    }
}
