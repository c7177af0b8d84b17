//! The constraints of a table, of whatever kind.

use super::descriptor::*;

/// A constraint of a table.
#[derive(Clone, Copy, Debug)]
pub enum Constraint<'a> {
    /// PRIMARY KEY or UNIQUE.
    Key(Oid, &'a IndexDescriptor, bool),
    /// CHECK.
    Check(&'a CheckDescriptor),
    /// FOREIGN KEY.
    Foreign(&'a ForeignKeyDescriptor),
}

impl<'a> Constraint<'a> {
    /// Its OID.
    pub fn oid(&self) -> Oid {
        match self {
            Constraint::Key(oid, ..) => *oid,
            Constraint::Check(c) => c.oid,
            Constraint::Foreign(f) => f.oid,
        }
    }
    /// Whether SET CONSTRAINTS can put it off.
    pub fn is_deferrable(&self) -> bool {
        match self {
            Constraint::Key(_, index, _) => index.deferrable.is_some(),
            Constraint::Check(_) => false,
            Constraint::Foreign(f) => f.deferrable,
        }
    }
    /// Its name.
    pub fn name(&self) -> &'a str {
        match self {
            Constraint::Key(_, index, _) => &index.name,
            Constraint::Check(c) => &c.name,
            Constraint::Foreign(f) => f.shown_name(),
        }
    }
}

/// The indexes of a table that are shown.
pub fn shown_indexes(table: &TableDescriptor) -> impl Iterator<Item = &IndexDescriptor> {
    table.all_indexes().filter(|i| i.declared().iter().all(|k| table.column(k.column).is_some_and(|c| !c.hidden || c.index_expression)))
}

/// The constraints of a table: keys, checks, foreign keys.
pub fn constraints(table: &TableDescriptor) -> impl Iterator<Item = Constraint<'_>> {
    let keys = shown_indexes(table).filter_map(|i| match i.constraint? {
        ConstraintKind::Primary(oid) => Some(Constraint::Key(oid, i, true)),
        ConstraintKind::Unique(oid) => Some(Constraint::Key(oid, i, false)),
    });
    keys.chain(table.checks.iter().map(Constraint::Check)).chain(table.foreign_keys.iter().map(Constraint::Foreign))
}
