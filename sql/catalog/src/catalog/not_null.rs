//! NOT NULL as a constraint with a name, as PostgreSQL 18 has it.
//!
//! A column stores only [`ColumnDescriptor::not_null`], and [`NotNullOptions`] where a statement has given any. The rest is derived, so that
//! tables of earlier releases have these constraints too: the OID from the table and the column, the name from the parent's constraint or
//! from the names of the table and the column.

use serde::{Deserialize, Serialize};

use super::constraint::constraints;
use super::descriptor::{ColumnDescriptor, Oid, RelationDescriptor, RelationKind};
use super::names::object_name;
use super::snapshot::CatalogSnapshot;

/// Derived OIDs are this and up to 2^30 more. No stored object has an OID as high.
const FIRST_OID: Oid = 0xC000_0000;
/// 2^30 divided by the golden ratio. Its multiples are spread evenly, so that the columns of two tables do not meet.
const OID_STRIDE: u32 = 663_608_943;

/// What a statement has said of a column's NOT NULL constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NotNullOptions {
    /// `None`: the derived name.
    pub name: Option<String>,
    /// `NO INHERIT`
    pub no_inherit: bool,
    /// `NOT VALID`: new rows are checked, but [`ColumnDescriptor::not_null`] is not set, since old ones may have NULL.
    pub not_valid: bool,
    /// The table has declared it, even if it also inherits it.
    pub is_local: bool,
    /// It was written as a table constraint. At release 15 only those can be named by ALTER TABLE.
    pub is_table_constraint: bool,
}

impl ColumnDescriptor {
    /// Whether new rows must have a value here.
    pub fn refuses_null(&self) -> bool {
        self.not_null || self.not_null_options.not_valid
    }

    /// Whether the tables that inherit the column inherit NOT NULL with it.
    pub fn passes_on_not_null(&self) -> bool {
        self.refuses_null() && !self.not_null_options.no_inherit
    }
}

/// The NOT NULL constraint of a column.
#[derive(Clone, Debug)]
pub struct NotNull<'r> {
    /// Its OID in `pg_constraint`.
    pub oid: Oid,
    /// Its name.
    pub name: String,
    /// Its column.
    pub column: &'r ColumnDescriptor,
    /// How many parents it is inherited from.
    pub parents: usize,
}

impl NotNull<'_> {
    /// Whether the table keeps it when its parents drop theirs.
    pub fn is_local(&self) -> bool {
        self.parents == 0 || self.column.not_null_options.is_local
    }
}

/// The columns of a table or a partition that have the constraint.
fn constrained(relation: &RelationDescriptor) -> impl Iterator<Item = &ColumnDescriptor> {
    let columns = match &relation.kind {
        RelationKind::Table(table) if relation.materialized.is_none() => &table.columns[..],
        RelationKind::View(own) if relation.partition.is_some() => &own.columns[..],
        _ => &[],
    };
    columns.iter().filter(|column| column.refuses_null() && !column.hidden)
}

fn oid_of(relation: &RelationDescriptor, column: &ColumnDescriptor) -> Oid {
    FIRST_OID | relation.id.wrapping_mul(OID_STRIDE).wrapping_add(column.id)
}

/// The OIDs of the NOT NULL constraints of a relation.
pub fn not_null_oids(relation: &RelationDescriptor) -> impl Iterator<Item = Oid> {
    constrained(relation).map(|column| oid_of(relation, column))
}

/// The NOT NULL constraints of a table or a partition, in the order of the columns.
pub fn not_nulls<'r>(catalog: &CatalogSnapshot, relation: &'r RelationDescriptor) -> Vec<NotNull<'r>> {
    let parents = relation.parents.iter().copied().chain(relation.partition.as_ref().map(|of| of.parent));
    let inherited: Vec<NotNull<'_>> =
        parents.filter_map(|id| catalog.relations.get(&id)).flat_map(|parent| not_nulls(catalog, parent)).collect();
    let mut taken: Vec<String> = relation.table().into_iter().flat_map(constraints).map(|other| other.name().to_owned()).collect();
    let mut all = Vec::new();
    for column in constrained(relation) {
        let above = || inherited.iter().filter(|above| above.column.name == column.name && above.column.passes_on_not_null());
        let of_parents = above().filter(|_| !column.not_null_options.no_inherit).map(|above| above.name.clone());
        let given = column.not_null_options.name.clone().into_iter().chain(of_parents);
        let numbered =
            |n: u32| object_name(&relation.name, &column.name, &if n == 0 { "not_null".to_owned() } else { format!("not_null{n}") });
        let name = given.chain((0..).map(numbered)).find(|name| !taken.contains(name)).unwrap_or_default();
        taken.push(name.clone());
        all.push(NotNull { oid: oid_of(relation, column), name, column, parents: above().count() });
    }
    all
}
