//! What can be written through a view: it must show rows of one relation as they are, and so must the views below it.

use std::collections::BTreeSet;

use super::view::{Class, View, shown_columns};
use crate::catalog::descriptor::*;
use crate::catalog::pinned;
use crate::catalog::trigger::TriggerEvent;
use crate::plan::bind::{MAX_VIEW_DEPTH, shown_through_in};

/// What `pg_relation_is_updatable` adds up: one bit for each kind of statement.
pub(crate) const UPDATE: i32 = 1 << 2;
pub(crate) const INSERT: i32 = 1 << 3;
pub(crate) const DELETE: i32 = 1 << 4;

/// Statements that can change the rows of a relation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Changes(pub i32);

impl Changes {
    /// The statements that INSTEAD OF triggers take.
    pub(crate) fn by_triggers(view: &RelationDescriptor) -> Self {
        let statements = [(TriggerEvent::Update, UPDATE), (TriggerEvent::Insert, INSERT), (TriggerEvent::Delete, DELETE)];
        Changes(statements.into_iter().filter(|(event, _)| view.triggers.replaces(*event)).map(|(_, bit)| bit).sum())
    }

    /// Whether rows can be changed and removed.
    pub fn updatable(self) -> bool {
        self.0 & (UPDATE | DELETE) == UPDATE | DELETE
    }

    /// Whether rows can be added.
    pub fn insertable(self) -> bool {
        self.0 & INSERT != 0
    }
}

impl View {
    /// Which statements a relation takes.
    pub(crate) fn changes(&self, oid: Oid) -> Changes {
        Changes(match self.writable_columns(oid) {
            None => 0,
            Some(columns) if columns.is_empty() && self.catalog.relations.get(&oid).is_some_and(|r| r.table().is_none()) => DELETE,
            Some(_) => UPDATE | INSERT | DELETE,
        })
    }

    /// Which statements the INSTEAD OF triggers of a view take, or those of the views that it passes them on to.
    pub(crate) fn changes_by_triggers(&self, oid: Oid, depth: usize) -> Changes {
        let Some(Class::Relation(relation)) = self.class(oid) else { return Changes(0) };
        let RelationKind::View(view) = &relation.kind else { return Changes(0) };
        let below = shown_through_in(&self.catalog, relation, view).and_then(|shown| pinned::relation_oid(&shown.relation));
        let below = below.zip(depth.checked_sub(1)).map_or(0, |(below, depth)| self.changes_by_triggers(below, depth).0);
        Changes(Changes::by_triggers(relation).0 | below)
    }

    /// The names of the columns of a relation that can be written; `None`: its rows cannot be changed at all.
    pub(crate) fn writable_columns(&self, oid: Oid) -> Option<BTreeSet<String>> {
        self.writable(oid, MAX_VIEW_DEPTH)
    }

    /// Whether a column can be written, by number.
    pub(crate) fn is_writable(&self, oid: Oid, column: i64) -> bool {
        let name = match self.class(oid) {
            Some(Class::Relation(relation)) => shown_columns(relation).into_iter().find(|c| i64::from(c.id) == column).map(|c| c.name),
            Some(Class::System(system)) => {
                let place = usize::try_from(column).ok().and_then(|number| number.checked_sub(1));
                place.and_then(|place| system.columns.get(place)).map(|(name, _)| (*name).to_owned())
            }
            _ => None,
        };
        name.is_some_and(|name| self.writable_columns(oid).is_some_and(|writable| writable.contains(&name)))
    }

    fn writable(&self, oid: Oid, depth: usize) -> Option<BTreeSet<String>> {
        let relation = match self.class(oid)? {
            Class::Relation(relation) if relation.materialized.is_none() => relation,
            Class::System(system) if system.kind == 'r' => {
                return Some(system.columns.iter().map(|(name, _)| (*name).to_owned()).collect());
            }
            _ => return None,
        };
        let view = match &relation.kind {
            RelationKind::Table(_) => return Some(shown_columns(relation).into_iter().map(|column| column.name).collect()),
            RelationKind::View(view) => view,
            RelationKind::Sequence(_) => return None,
        };
        let shown = shown_through_in(&self.catalog, relation, view)?;
        let below = pinned::relation_oid(&shown.relation).or_else(|| self.find(&shown.relation.to_string()))?;
        let writable = self.writable(below, depth.checked_sub(1)?)?;
        let own_names = match self.class(below)? {
            Class::Relation(relation) => shown_columns(relation).into_iter().map(|column| column.name).collect(),
            _ => vec![],
        };
        // The query may call the first columns otherwise.
        let own = |called: &String| {
            let renamed = shown.called.iter().zip(&own_names).find(|(name, _)| *name == called);
            renamed.map_or_else(|| called.clone(), |(_, own)| own.clone())
        };
        let columns = shown.columns.iter().filter(|(_, called)| called.as_ref().is_some_and(|called| writable.contains(&own(called))));
        Some(columns.map(|(name, _)| name.clone()).collect())
    }
}
