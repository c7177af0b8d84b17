//! Partitioned tables.
//!
//! All rows of a partitioned table lie in one storage. A hidden column holds the number of each row's partition. The number is computed from the
//! partition key whenever a row is written ([`route`]), and every index begins with it. So the rows of a partition lie together in each index, and
//! dropping a partition leaves one span of each index to the garbage job. Unique keys, foreign keys, locks and `ON CONFLICT` need to know nothing of
//! partitions:
//!
//! ```text
//!   event (at timestamptz, id int8, PRIMARY KEY (at, id)) PARTITION BY RANGE (at)
//!     key = partition ‖ at ‖ id          partition = CASE WHEN at >= '2024-01-01' AND at < '2024-02-01' THEN 1 WHEN … ELSE -1 END
//! ```
//! A number is given out once. Readers ask for the numbers of the partitions that exist, so the rows of a dropped partition are out of sight at once.
//!
//! A partition has a relation of its own, which is a window on those rows. Reading the partition reads the table with that number. Writing to the
//! partition writes to the table, and the new row must have that number. A partition that is itself partitioned is a window on the numbers below it. The
//! table's descriptor knows the whole tree ([`Partitioned`]). The partitions' descriptors hold what is their own: names, defaults, comments, owners
//! ([`PartitionOf`]).
//!
//! The table also keeps the constraints and indexes that only one partition has, bound to its number: a constraint becomes `partition <> 3 OR …`, an
//! index becomes a partial one. Descriptors are stored in that form ([`lead`]). Schema changes and the system catalog see the constraints and indexes as
//! they were declared ([`unlead`]).
//!
//! ```text
//!   descriptor    the partition tree as descriptors hold it
//!   route         which partition a row is in, as SQL
//!   bounds        the values of bounds: reading, comparing, overlaps
//!   bound_order   range bounds under a collation of ICU
//!   column_order  partitions whose columns are in another order than their table's
//!   foreign_key   foreign keys that only one partition has, and those that refer to one
//!   shown         partitions as tables, and definitions in words
//! ```

mod bound_order;
mod bounds;
mod column_order;
pub(super) mod descriptor;
mod foreign_key;
mod route;
mod shown;

pub use bound_order::{BoundOrder, check_bound_version, compare_values};
pub use bounds::{compare, conflict, in_order, position, read};
pub use column_order::{column_order, renumber_references, renumbered};
pub use foreign_key::{is_covered_by, lineage, referenced_index, referring_relations, usable_indexes, with_referenced_partitions};
pub use route::{collated_key, condition, constraint, route};
pub use shown::{as_declared, as_table, bound_definition, bound_definition_in, reference_name, with_rows};

use super::descriptor::*;
use super::locality::TableLocality;
use super::snapshot::CatalogSnapshot;
use crate::catalog::names::columns_used;
use crate::types::Datum;

/// The first character of the name that a partition's own NOT NULL has among the checks of the table; the column's follows.
pub const NOT_NULL: char = '\u{2}';

/// A level of the tree: what is divided there, and its relation (`None`: the table itself).
pub type Level<'p> = (Option<Oid>, &'p Division);

impl Part {
    /// The numbers of its rows.
    pub fn numbers(&self) -> Vec<i32> {
        match &self.rows {
            PartRows::Numbered(number) => vec![*number],
            PartRows::Divided(division) => division.parts.iter().flat_map(Part::numbers).collect(),
        }
    }

    /// Its own partitions, if it is partitioned.
    pub fn division(&self) -> Option<&Division> {
        match &self.rows {
            PartRows::Numbered(_) => None,
            PartRows::Divided(division) => Some(division),
        }
    }
}

impl Division {
    /// The partition of all other rows.
    pub fn default_part(&self) -> Option<&Part> {
        self.parts.iter().find(|p| p.bound == PartitionBound::Default)
    }

    /// The columns that decide.
    pub fn columns<'t>(&self, table: &'t TableDescriptor) -> Vec<&'t ColumnDescriptor> {
        self.key.iter().filter_map(|id| table.column(*id)).collect()
    }

    /// A partition at any depth.
    pub fn part_mut(&mut self, relation: Oid) -> Option<&mut Part> {
        self.parts.iter_mut().find_map(|part| match part.relation == relation {
            true => Some(part),
            false => match &mut part.rows {
                PartRows::Divided(division) => division.part_mut(relation),
                PartRows::Numbered(_) => None,
            },
        })
    }

    /// Takes a partition out, at any depth.
    pub fn take_part(&mut self, relation: Oid) -> Option<Part> {
        if let Some(at) = self.parts.iter().position(|part| part.relation == relation) {
            return Some(self.parts.remove(at));
        }
        self.parts.iter_mut().find_map(|part| match &mut part.rows {
            PartRows::Divided(division) => division.take_part(relation),
            PartRows::Numbered(_) => None,
        })
    }

    fn path<'p>(&'p self, relation: Oid, path: &mut Vec<(&'p Division, &'p Part)>) -> bool {
        for part in &self.parts {
            if part.relation != relation && part.division().is_none() {
                continue;
            }
            path.push((self, part));
            if part.relation == relation || part.division().is_some_and(|division| division.path(relation, path)) {
                return true;
            }
            path.pop();
        }
        false
    }

    fn levels<'p>(&'p self, relation: Option<Oid>, levels: &mut Vec<Level<'p>>) {
        levels.push((relation, self));
        for part in &self.parts {
            if let Some(division) = part.division() {
                division.levels(Some(part.relation), levels);
            }
        }
    }
}

impl Partitioned {
    /// The way from the table down to a partition, which is the last; empty if there is none.
    pub fn path(&self, relation: Oid) -> Vec<(&Division, &Part)> {
        let mut path = vec![];
        self.division.path(relation, &mut path);
        path
    }

    /// A partition at any depth.
    pub fn part(&self, relation: Oid) -> Option<&Part> {
        self.path(relation).last().map(|(_, part)| *part)
    }

    /// The partition whose rows have a number.
    pub fn leaf(&self, number: i32) -> Option<&Part> {
        fn find(division: &Division, number: i32) -> Option<&Part> {
            division.parts.iter().find_map(|part| match &part.rows {
                PartRows::Numbered(own) => (*own == number).then_some(part),
                PartRows::Divided(division) => find(division, number),
            })
        }
        find(&self.division, number)
    }

    /// The partitions that have rows, by number.
    pub fn leaves(&self) -> Vec<(i32, &Part)> {
        fn gather<'p>(division: &'p Division, leaves: &mut Vec<(i32, &'p Part)>) {
            for part in &division.parts {
                match &part.rows {
                    PartRows::Numbered(number) => leaves.push((*number, part)),
                    PartRows::Divided(division) => gather(division, leaves),
                }
            }
        }
        let mut leaves = vec![];
        gather(&self.division, &mut leaves);
        leaves
    }

    /// Everything that is divided, from the top down. A row that finds no partition at a level has that level's place, counted from 1, as its negative number.
    pub fn levels(&self) -> Vec<Level<'_>> {
        let mut levels = vec![];
        self.division.levels(None, &mut levels);
        levels
    }

    /// All columns that decide about the partition, at any level.
    pub fn key(&self) -> Vec<u32> {
        let mut key: Vec<u32> = self.levels().into_iter().flat_map(|(_, division)| division.key.iter().copied()).collect();
        key.sort_unstable();
        key.dedup();
        key
    }

    /// Whether a column of the table decides about the partition, maybe by way of an expression.
    pub fn rests_on(&self, table: &TableDescriptor, column: u32) -> bool {
        let computed = |id: u32| table.column(id).and_then(|c| c.generated.as_deref());
        self.key()
            .into_iter()
            .any(|id| id == column || computed(id).is_some_and(|text| columns_used(text, &table.columns).contains(&column)))
    }

    /// The numbers that a row may come to have which is written to a partition by name: those below it, and those of rows that find no place below it.
    pub(crate) fn accepted(&self, relation: Oid) -> Vec<i32> {
        let Some(part) = self.part(relation) else { return vec![] };
        let mut numbers = part.numbers();
        let below = |level: &Option<Oid>| level.is_some_and(|id| self.path(id).iter().any(|(_, above)| above.relation == relation));
        numbers.extend((1..).zip(self.levels()).filter(|(_, (level, _))| below(level)).map(|(place, _): (i32, _)| -place));
        numbers
    }
}

/// How a partitioned table, or a partition of it that is partitioned, is divided.
pub fn division(table: &RelationDescriptor, relation: Oid) -> Option<&Division> {
    let partitioned = table.partitioned.as_ref()?;
    if relation == table.id { Some(&partitioned.division) } else { partitioned.part(relation)?.division() }
}

/// The same to be changed.
pub fn division_mut(table: &mut RelationDescriptor, relation: Oid) -> Option<&mut Division> {
    let partitioned = table.partitioned.as_mut()?;
    if relation == table.id {
        return Some(&mut partitioned.division);
    }
    match &mut partitioned.division.part_mut(relation)?.rows {
        PartRows::Divided(division) => Some(division),
        PartRows::Numbered(_) => None,
    }
}

/// Whether an index of the table is one of a partition as well: of one that has it alone, and of those below that.
pub fn has_index(partitioned: &Partitioned, relation: Oid, index: &IndexDescriptor) -> bool {
    index.only.as_ref().is_none_or(|only| partitioned.path(relation).iter().any(|(_, part)| part.relation == only.relation))
}

/// Whether an index has all rows that a table stands for: one of a partition only has those of that.
pub fn serves(table: &RelationDescriptor, index: &IndexDescriptor) -> bool {
    let (Some(only), Some(partitioned)) = (&index.only, &table.partitioned) else { return true };
    let has = partitioned.part(only.relation).map(Part::numbers).unwrap_or_default();
    let mut wanted = table.within.iter().filter(|n| **n > 0).peekable();
    wanted.peek().is_some() && wanted.all(|n| has.contains(n))
}

/// `"partition" IN (3, 4)`
fn numbered(numbers: &[i32]) -> String {
    let name = format!("\"{MARKER}partition\"");
    match numbers {
        [] => "false".into(),
        [one] => format!("{name} = {one}"),
        many => format!("{name} IN ({})", many.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")),
    }
}

/// `=` of `integer` in `pg_operator`.
const INT4_EQUAL_OPERATOR: Oid = 96;

/// The name of the hidden column.
pub fn number_name() -> String {
    format!("{MARKER}partition")
}

/// Whether the expressions of a table's partition keys are computed under their collations. Tables that were partitioned before cluster
/// version 8 ignore them. The others are marked by the collation `C` on their hidden column.
pub fn has_collated_keys(table: &TableDescriptor) -> bool {
    table.column(PARTITION_NUMBER).is_some_and(|number| number.collation.is_some())
}

/// A partitioned table's descriptor as it is stored: every index begins with the number of the partition, which is computed by the bounds, and what only one partition
/// has is bound to its number. Those of a table whose rows name their region begin with that region's.
pub fn lead(relation: &mut RelationDescriptor) {
    bound_order::clear_unused(relation);
    let RelationKind::Table(table) = &mut relation.kind else { return };
    if let Some(TableLocality::ByRow(by_row)) = &mut relation.locality {
        by_row.settle(table);
    }
    // `relation.divided()` would borrow the table as well.
    let partitioned = match (&relation.partitioned, &relation.locality) {
        (Some(partitioned), _) => partitioned,
        (None, Some(TableLocality::ByRow(by_row))) => &by_row.rows,
        (None, _) => return,
    };
    let computed = route(table, partitioned, &|column| collated_key(table, partitioned, column, route::stored_name(column)));
    for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
        if index.keys.first().is_none_or(|k| k.column != PARTITION_NUMBER) {
            index.keys.insert(0, IndexKey { column: PARTITION_NUMBER, descending: false, nulls_first: false });
            index.exclusion.iter_mut().for_each(|exclusion| exclusion.operators.insert(0, ("=".to_owned(), INT4_EQUAL_OPERATOR)));
            if let Some(only) = &mut index.only {
                only.predicate = index.predicate.take();
            }
        }
        if let Some(only) = &index.only {
            let here = numbered(&partitioned.part(only.relation).map(Part::numbers).unwrap_or_default());
            index.predicate = Some(match &only.predicate {
                Some(declared) => format!("{here} AND ({declared})"),
                None => here,
            });
        }
    }
    table.checks.retain(|check| check.oid != 0);
    for part in parts(&partitioned.division) {
        let here = numbered(&part.numbers());
        let mut bind = |name: String, rule: String, validated: bool| {
            table.checks.push(CheckDescriptor { oid: 0, name, expression: format!("NOT ({here}) OR ({rule})"), validated });
        };
        let is_enforced = |check: &&CheckDescriptor| relation.check_options.get(&check.oid).is_none_or(|options| !options.not_enforced);
        part.checks.iter().filter(is_enforced).for_each(|check| bind(check.name.clone(), check.expression.clone(), check.validated));
        for column in part.not_null.iter().filter_map(|id| table.columns.iter().find(|c| c.id == *id)) {
            bind(format!("{NOT_NULL}{}", column.name), format!("{} IS NOT NULL", crate::functions::quote_ident(&column.name)), true);
        }
    }
    if let Some(number) = table.columns.iter_mut().find(|c| c.id == PARTITION_NUMBER) {
        number.generated = Some(computed);
    }
}

/// The partitions at all depths.
pub fn parts(division: &Division) -> Vec<&Part> {
    division.parts.iter().flat_map(|part| std::iter::once(part).chain(part.division().map(parts).unwrap_or_default())).collect()
}

/// Changes the partitions at all depths.
pub fn each_part(division: &mut Division, change: &mut dyn FnMut(&mut Part)) {
    for part in &mut division.parts {
        change(part);
        if let PartRows::Divided(division) = &mut part.rows {
            each_part(division, change);
        }
    }
}

/// The descriptor as schema changes work on it: without what [`lead`] adds.
pub fn unlead(relation: &mut RelationDescriptor) {
    if relation.divided().is_none() {
        return;
    }
    if let RelationKind::Table(table) = &mut relation.kind {
        unlead_table(table);
    }
}

fn unlead_table(table: &mut TableDescriptor) {
    for index in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
        if let Some(exclusion) = index.exclusion.as_mut().filter(|_| index.keys.first().is_some_and(|k| k.column == PARTITION_NUMBER)) {
            exclusion.operators.remove(0);
        }
        index.keys.retain(|k| k.column != PARTITION_NUMBER);
        if let Some(only) = &index.only {
            index.predicate.clone_from(&only.predicate);
        }
    }
    table.checks.retain(|check| check.oid != 0);
}

/// What a row is in, by its number: a partition of the table, or the table. Errors name that, and its indexes.
pub fn holder<'c>(catalog: &'c CatalogSnapshot, table: &'c RelationDescriptor, number: Option<&Datum>) -> &'c RelationDescriptor {
    let part = match (&table.partitioned, number) {
        (Some(partitioned), Some(Datum::Int4(number))) => partitioned.leaf(*number),
        _ => None,
    };
    part.and_then(|part| catalog.relations.get(&part.relation)).map_or(table, |relation| &**relation)
}

/// The name that a table's index has in what a row is in.
pub fn index_name<'c>(holder: &'c RelationDescriptor, index: &'c IndexDescriptor) -> &'c str {
    holder.partition.as_ref().and_then(|of| of.indexes.get(&index.oid)).map_or(&index.name, |own| &own.name)
}
