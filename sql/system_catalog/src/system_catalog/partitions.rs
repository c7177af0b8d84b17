//! Partitioned tables: `pg_partitioned_table`, `pg_inherits`, and what functions ask about the tree of a table's partitions. Indexes have such a tree too.

use std::sync::{Arc, OnceLock};

use super::Cx;
use super::cells::{Row, array, row, vector};
use super::definitions::key_text;
use super::operator_classes::{BTREE, HASH, class_oid, default_class};
use super::view::{Class, RegionDisplay, View, shown_indexes};
use crate::catalog::descriptor::*;
use crate::catalog::locality::{confinement, parameters};
use crate::catalog::{collation, partition};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::quote_ident;
use crate::types::{DataType, Datum};

/// Lists in [`Shown`].
const LISTS: usize = 32;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_partitioned_table" => Some(pg_partitioned_table(cx)),
        "pg_inherits" => Some(pg_inherits(cx)),
        _ => None,
    }
}

/// Partitioned tables and partitions as they are shown, each made when somebody asks for it. What was made stays, so that it can be borrowed.
#[derive(Debug, Default)]
pub(crate) struct Shown([Made; LISTS]);

#[derive(Debug, Default)]
struct Made(OnceLock<Box<(Oid, Option<RelationDescriptor>, Made)>>);

impl Shown {
    fn get(&self, oid: Oid, make: impl FnOnce() -> Option<RelationDescriptor>) -> Option<&RelationDescriptor> {
        let (mut list, mut make) = (&self.0[oid as usize % LISTS], Some(make));
        loop {
            let (known, relation, rest) = &**list.0.get_or_init(|| Box::new((oid, make.take().and_then(|make| make()), Made::default())));
            if *known == oid {
                return relation.as_ref();
            }
            list = rest;
        }
    }
}

impl View {
    /// A relation as it is shown: partitions are tables, and no index begins with their numbers.
    pub(crate) fn shown<'v>(&'v self, relation: &'v RelationDescriptor) -> &'v RelationDescriptor {
        let refers_to_partition = relation.key_options.values().any(|options| options.referenced_partition.is_some());
        let database = (self.region_display == RegionDisplay::Localities).then(|| self.catalog.databases.get(&relation.database)).flatten();
        let confinement = database.map(|database| confinement::parameters_of(relation, database)).unwrap_or_default();
        let shows_locality = self.region_display != RegionDisplay::Nothing && relation.locality.is_some() || !confinement.is_empty();
        if relation.partition.is_none() && relation.divided().is_none() && !refers_to_partition && !shows_locality {
            return relation;
        }
        let make = || {
            let mut shown = match &relation.partition {
                Some(of) => partition::renumbered(partition::as_table(relation, self.catalog.relations.get(&of.table)?)?),
                None => partition::as_declared(relation),
            };
            let regions = || self.catalog.databases.get(&relation.database)?.regions.as_ref();
            if !matches!(self.region_display, RegionDisplay::Localities) {
                shown.options.retain(|(name, _)| !parameters::OF_ROWS.contains(&name.as_str()));
            }
            match self.region_display {
                RegionDisplay::Nothing => {}
                RegionDisplay::Columns => {
                    regions().into_iter().for_each(|regions| parameters::show_region_column(&mut shown, &regions.primary))
                }
                RegionDisplay::Localities => parameters::show(&mut shown),
            }
            shown.options.extend(confinement);
            Some(partition::with_referenced_partitions(&self.catalog, shown))
        };
        self.divided.get(relation.id, make).unwrap_or(relation)
    }

    /// How many of the tables that a relation inherits from have something, a partition's own table among them.
    pub(crate) fn inherited(&self, relation: &RelationDescriptor, has: impl Fn(&TableDescriptor) -> bool) -> i32 {
        let parents = relation.parents.iter().filter_map(|parent| self.catalog.relations.get(parent)?.table());
        parents.filter(|parent| has(parent)).count() as i32 + i32::from(relation.partition.is_some())
    }

    /// The table that has the rows of a partition.
    fn table_of(&self, partition: Oid) -> Option<&Arc<RelationDescriptor>> {
        self.catalog.relations.get(&self.catalog.relations.get(&partition)?.partition.as_ref()?.table)
    }

    /// `RANGE (at)`
    pub(crate) fn partition_key(&self, oid: Oid) -> Option<String> {
        let Class::Relation(relation) = self.class(oid)? else { return None };
        let (division, table) = (&relation.partitioned.as_ref()?.division, relation.table()?);
        let by = match division.by {
            PartitionBy::Range => "RANGE",
            PartitionBy::List => "LIST",
            PartitionBy::Hash => "HASH",
        };
        let part = |(place, id): (u32, &u32)| {
            let collation = division.collations.get(&place).map(|c| format!(" COLLATE {}", collation::shown_name(c))).unwrap_or_default();
            let class = division.classes.get(&place).map(|c| format!(" {}", quote_ident(c))).unwrap_or_default();
            key_text(self, table, *id, false) + &collation + &class
        };
        Some(format!("{by} ({})", (0..).zip(&division.key).map(part).collect::<Vec<_>>().join(", ")))
    }

    /// `FOR VALUES …`
    pub(crate) fn partition_bound(&self, oid: Oid) -> Option<String> {
        let table = self.table_of(oid)?;
        let (division, part) = table.partitioned.as_ref()?.path(oid).pop()?;
        Some(partition::bound_definition_in(table.table()?, division, &part.bound, self.output()))
    }

    /// What the rows of a partition have in common.
    pub(crate) fn partition_constraint(&self, oid: Oid) -> Option<String> {
        let table = self.table_of(oid)?;
        let text = partition::constraint(table, oid)?;
        Some(self.print(&table.table()?.columns, false, |p| p.expression(&text)))
    }

    /// The constraint that one of a partition derives from, in what it is a partition of.
    pub(crate) fn constraint_above(&self, relation: &RelationDescriptor, oid: Oid) -> Option<Oid> {
        let of = relation.partition.as_ref()?;
        let above = self.catalog.relations.get(&of.parent)?.partition.as_ref();
        if let Some((there, _)) = of.constraints.iter().find(|(_, here)| **here == oid) {
            return Some(above.and_then(|above| above.constraints.get(there)).copied().unwrap_or(*there));
        }
        let (there, _) = of.indexes.iter().find(|(_, own)| own.constraint == Some(oid) && !own.loose)?;
        if let Some(above) = above {
            return above.indexes.get(there)?.constraint;
        }
        let table = self.catalog.relations.get(&of.table)?.table()?;
        let index = table.all_indexes().find(|i| i.oid == *there && i.only.is_none())?;
        let (ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid)) = index.constraint?;
        Some(oid)
    }

    /// What a partition, or an index of one, is part of.
    pub(crate) fn above(&self, oid: Oid) -> Option<Oid> {
        match self.class(oid)? {
            Class::Relation(relation) => Some(relation.partition.as_ref()?.parent),
            Class::Index(relation, ..) => {
                let of = relation.partition.as_ref()?;
                let (there, _) = of.indexes.iter().find(|(_, own)| own.oid == oid && !own.loose)?;
                let parent = self.catalog.relations.get(&of.parent)?;
                match &parent.partition {
                    Some(above) => above.indexes.get(there).map(|own| own.oid),
                    None => parent.table()?.all_indexes().find(|i| i.oid == *there && i.only.is_none()).map(|i| i.oid),
                }
            }
            Class::System(_) => None,
        }
    }

    /// Partitions of a relation, or the parts of its index there, by OID; `None`: it is not partitioned.
    fn below(&self, oid: Oid) -> Option<Vec<Oid>> {
        let class = self.class(oid)?;
        let (Class::Relation(relation) | Class::Index(relation, ..)) = class else { return None };
        let parts = relation.partitioned.as_ref()?.division.parts.iter().map(|part| part.relation);
        let mut found: Vec<Oid> = match class {
            Class::Index(..) => {
                let indexes = parts.filter_map(|part| self.catalog.relations.get(&part)?.partition.as_ref());
                let indexes = indexes.flat_map(|of| of.indexes.values().map(|own| own.oid));
                indexes.filter(|index| self.above(*index) == Some(oid)).collect()
            }
            _ => parts.collect(),
        };
        found.sort_unstable();
        Some(found)
    }

    /// A partition and what it is part of, up to the top; nothing for what has nothing to do with partitions.
    fn ancestors(&self, oid: Oid) -> Vec<Oid> {
        let all: Vec<Oid> = std::iter::successors(Some(oid), |oid| self.above(*oid)).collect();
        if all.len() > 1 || self.below(oid).is_some() { all } else { vec![] }
    }

    /// What functions about partitions are answered; `None`: another function.
    pub(crate) fn ask_partitions(&self, name: &str, oid: Oid) -> Option<Result<Datum>> {
        let regclass = |oids: Vec<Oid>| array(DataType::REGCLASS, oids);
        Some(Ok(match name {
            "pg_partition_root" => self.ancestors(oid).last().map_or(Datum::Null, |top| Datum::Oid(*top)),
            "pg_partition_ancestors" => regclass(self.ancestors(oid)),
            "pg_partition_tree" => {
                let mut rows = vec![];
                let mut level: Vec<Oid> = if self.ancestors(oid).is_empty() { vec![] } else { vec![oid] };
                for depth in 0.. {
                    let mut next = vec![];
                    for relation in &level {
                        let below = self.below(*relation);
                        let fields: Row = row![*relation, self.above(*relation), below.is_none(), depth];
                        rows.push(Datum::Record(fields.into()));
                        next.extend(below.unwrap_or_default());
                    }
                    if next.is_empty() {
                        break;
                    }
                    level = next;
                }
                array(DataType::RECORD, rows)
            }
            "partition_key_types" => match self.class(oid) {
                Some(Class::Relation(relation)) => match (&relation.partitioned, relation.table()) {
                    (Some(partitioned), Some(table)) if partitioned.division.by == PartitionBy::Hash => {
                        array(DataType::OID, partitioned.division.columns(table).iter().map(|c| c.ty.0))
                    }
                    _ => return Some(Err(no_hash(&relation.name))),
                },
                Some(class) => return Some(Err(no_hash(class.name()))),
                None => return Some(Err(SqlError::internal(format!("could not open relation with OID {oid}")))),
            },
            _ => return None,
        }))
    }
}

fn no_hash(name: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("\"{name}\" is not a hash partitioned table"))
}

fn pg_partitioned_table(cx: &Cx<'_>) -> Vec<Row> {
    let one = |(relation, table): (&RelationDescriptor, &TableDescriptor)| {
        let division = &relation.partitioned.as_ref()?.division;
        let key = division.columns(table);
        let (strategy, method) = match division.by {
            PartitionBy::Range => ('r', BTREE),
            PartitionBy::List => ('l', BTREE),
            PartitionBy::Hash => ('h', HASH),
        };
        let class = |(place, column): (u32, &&ColumnDescriptor)| {
            let chosen = division.classes.get(&place).and_then(|name| class_oid(method, name));
            chosen.unwrap_or_else(|| default_class(method, column.ty))
        };
        let collation = |(place, column): (u32, &&ColumnDescriptor)| {
            let named = division.collations.get(&place).or(column.collation.as_ref());
            let named = named.and_then(|name| crate::catalog::collation::oid(&cx.view.catalog, cx.view.database, name));
            named.unwrap_or_else(|| column.ty.info().map_or(0, |info| info.collation))
        };
        let expressions: Vec<String> = key.iter().filter(|c| c.index_expression).map(|c| key_text(&cx.view, table, c.id, false)).collect();
        Some(row![
            relation.id,
            strategy,
            key.len() as i16,
            division.default_part().map_or(0, |part| part.relation),
            // Expressions have no number.
            vector(DataType::INT2, key.iter().map(|c| if c.index_expression { 0 } else { c.id as i16 })),
            vector(DataType::OID, (0..).zip(&key).map(class)),
            vector(DataType::OID, (0..).zip(&key).map(collation)),
            (!expressions.is_empty()).then(|| expressions.join(", "))
        ])
    };
    cx.tables().filter_map(one).collect()
}

/// Partitions and their indexes, and what they are parts of.
fn pg_inherits(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (relation, table) in cx.tables().filter(|(relation, _)| relation.partition.is_some()) {
        let all = std::iter::once(relation.id).chain(shown_indexes(table).map(|i| i.oid));
        out.extend(all.filter_map(|oid| Some(row![oid, cx.view.above(oid)?, 1, false])));
    }
    for relation in cx.relations() {
        out.extend(relation.parents.iter().zip(1_i32..).map(|(parent, number)| row![relation.id, *parent, number, false]));
    }
    out
}
