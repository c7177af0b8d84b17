//! Triggers, as the descriptor of their table or view stores them.
//!
//! A row trigger of a partitioned table is cloned to each of its partitions, as in PostgreSQL: a row fires the triggers of the partition that holds it.
//! `UPDATE OF` and `WHEN` name columns by name, like the other expressions of a table, and a rename rewrites them.

use crate::grammar::walk;
use std::ops::ControlFlow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sqlparser::ast::{self, Spanned};
use sqlparser::tokenizer::Span;

use super::descriptor::{ColumnDescriptor, Deferrable, IndexDescriptor, Oid, RelationDescriptor, RelationKind, TableDescriptor};
pub use crate::front::statement::{TriggerEvent, TriggerFiring, TriggerTiming};

/// The triggers of a relation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Triggers {
    /// In the order of their names, which is the order of firing.
    pub list: Vec<Trigger>,
    /// The foreign keys, from or to this table, whose checks and actions `DISABLE TRIGGER ALL` has switched off on this side.
    pub disabled_keys: Vec<Oid>,
    /// A partition of this table has triggers or disabled keys.
    pub in_partitions: bool,
    /// The partition or inheritance parent that a statement names, if this descriptor stands in for it. Its statement triggers fire.
    #[serde(skip)]
    pub named: Option<Oid>,
}

/// One trigger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trigger {
    /// OID.
    pub id: Oid,
    /// Unique within the relation.
    pub name: String,
    /// BEFORE, AFTER or INSTEAD OF.
    pub timing: TriggerTiming,
    /// The events, sorted.
    pub events: Vec<TriggerEvent>,
    /// FOR EACH ROW.
    pub for_each_row: bool,
    /// `UPDATE OF`
    pub columns: Vec<String>,
    /// `WHEN`, as pinned text over `old` and `new`.
    pub condition: Option<String>,
    /// A user's routine, or a [`BuiltinTrigger`].
    pub function: Oid,
    /// `TG_ARGV`
    pub arguments: Vec<String>,
    /// `REFERENCING OLD TABLE`
    pub old_table: Option<String>,
    /// `REFERENCING NEW TABLE`
    pub new_table: Option<String>,
    /// Set for a constraint trigger.
    pub constraint: Option<TriggerConstraint>,
    /// ENABLE or DISABLE.
    pub firing: TriggerFiring,
    /// The trigger of the parent that this one is a clone of.
    pub parent: Option<Oid>,
    /// `COMMENT ON TRIGGER`
    pub comment: Option<String>,
}

/// The constraint of a constraint trigger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriggerConstraint {
    /// OID in `pg_constraint`.
    pub id: Oid,
    /// The name for SET CONSTRAINTS. It stays when the trigger is renamed.
    pub name: String,
    /// `FROM`
    pub referenced: Option<Oid>,
    /// DEFERRABLE.
    pub deferrable: Option<Deferrable>,
}

impl Triggers {
    /// Whether the relation has nothing of its own.
    pub fn is_empty(&self) -> bool {
        self.list.is_empty() && self.disabled_keys.is_empty()
    }

    /// The trigger of a name.
    pub fn named(&self, name: &str) -> Option<&Trigger> {
        self.list.iter().find(|trigger| trigger.name == name)
    }

    /// Adds a trigger, in place of one with the same OID.
    pub fn put(&mut self, trigger: Trigger) {
        self.list.retain(|other| other.id != trigger.id);
        self.list.insert(self.list.partition_point(|other| other.name < trigger.name), trigger);
    }

    /// Whether an event may fire a trigger of the relation or of a partition.
    pub fn may_fire(&self, event: TriggerEvent) -> bool {
        self.in_partitions || self.list.iter().any(|trigger| trigger.events.contains(&event))
    }

    /// Whether a BEFORE ROW trigger may change or skip the rows of an event.
    pub fn may_change_rows(&self, event: TriggerEvent) -> bool {
        self.in_partitions || self.list.iter().any(|trigger| trigger.for_each_row && trigger.is(TriggerTiming::Before, event))
    }

    /// Whether an INSTEAD OF trigger takes the rows of an event.
    pub fn replaces(&self, event: TriggerEvent) -> bool {
        self.list.iter().any(|trigger| trigger.is(TriggerTiming::InsteadOf, event))
    }

    /// The constraints of the constraint triggers.
    pub fn constraints(&self) -> impl Iterator<Item = &TriggerConstraint> {
        self.list.iter().filter_map(|trigger| trigger.constraint.as_ref())
    }
}

impl Trigger {
    /// Whether it has this timing, and this among its events.
    pub fn is(&self, timing: TriggerTiming, event: TriggerEvent) -> bool {
        self.timing == timing && self.events.contains(&event)
    }

    /// Whether it fires in a session whose `session_replication_role` is `replica`, or is not.
    pub fn is_enabled(&self, is_replica: bool) -> bool {
        match self.firing {
            TriggerFiring::Origin => !is_replica,
            TriggerFiring::Replica => is_replica,
            TriggerFiring::Always => true,
            TriggerFiring::Disabled => false,
        }
    }

    /// Whether it has `REFERENCING`.
    pub fn has_transition_table(&self) -> bool {
        self.old_table.is_some() || self.new_table.is_some()
    }

    /// Whether `mentions` holds for its pinned condition, or for a pinned call of its function.
    pub fn mentions(&self, mentions: &dyn Fn(&str) -> bool) -> bool {
        self.condition.as_deref().is_some_and(mentions) || mentions(&format!("{}()", super::routine::reference(self.function)))
    }

    /// The columns that `UPDATE OF` and `WHEN` name, each once.
    pub fn used_columns(&self) -> Vec<String> {
        let mut used = self.columns.clone();
        let condition = self.condition.as_deref().and_then(|text| crate::front::parse_expression(text).ok());
        for column in condition.iter().flat_map(|(_, condition)| row_references(condition)).filter_map(|reference| reference.column) {
            if !used.contains(&column) {
                used.push(column);
            }
        }
        used
    }
}

/// A reference to `OLD` or `NEW` in a `WHEN` condition.
#[derive(Clone, Debug)]
pub struct RowReference {
    /// NEW, as opposed to OLD.
    pub is_new: bool,
    /// `None`: the whole row.
    pub column: Option<String>,
    /// Its position.
    pub span: Span,
}

/// The references to `OLD` and `NEW` in a condition.
pub fn row_references(condition: &ast::Expr) -> Vec<RowReference> {
    let mut found = Vec::new();
    let _ = walk::visit_expressions(condition, |expr| {
        let (row, column) = match expr {
            ast::Expr::Identifier(row) => (Some(row), None),
            ast::Expr::CompoundIdentifier(parts) => (parts.first(), parts.get(1)),
            ast::Expr::QualifiedWildcard(name, _) => (name.0.first().and_then(|part| part.as_ident()), None),
            _ => (None, None),
        };
        if let Some(row) = row.filter(|row| matches!(row.value.as_str(), "old" | "new")) {
            found.push(RowReference { is_new: row.value == "new", column: column.map(|column| column.value.clone()), span: expr.span() });
        }
        ControlFlow::<()>::Continue(())
    });
    found
}

/// The columns of `OLD` and `NEW` in the triggers of a relation, in order.
pub fn row_columns(relation: &RelationDescriptor) -> impl Iterator<Item = &ColumnDescriptor> {
    crate::rights::check::columns(relation).iter().filter(|column| !column.hidden)
}

/// A view with INSTEAD OF triggers as the target of a statement: a table with the view's columns, and without storage or indexes.
pub fn view_as_target(view: &RelationDescriptor) -> Arc<RelationDescriptor> {
    let columns: Vec<ColumnDescriptor> = row_columns(view).cloned().collect();
    let table = TableDescriptor {
        next_column: columns.len() as u32 + 1,
        columns,
        primary: IndexDescriptor::default(),
        indexes: Vec::new(),
        next_index: 1,
        checks: Vec::new(),
        foreign_keys: Vec::new(),
        referenced_by: Vec::new(),
        storage_id: view.id,
    };
    Arc::new(RelationDescriptor { kind: RelationKind::Table(table), ..view.clone() })
}

/// A trigger function of `pg_catalog`. The discriminant is its OID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BuiltinTrigger {
    /// `suppress_redundant_updates_trigger`
    SuppressRedundantUpdates = 1291,
    /// `tsvector_update_trigger`
    TsvectorUpdate = 3752,
    /// `tsvector_update_trigger_column`
    TsvectorUpdateColumn = 3753,
}

impl BuiltinTrigger {
    /// All of them.
    pub const ALL: [BuiltinTrigger; 3] = [Self::SuppressRedundantUpdates, Self::TsvectorUpdate, Self::TsvectorUpdateColumn];

    /// The function with this OID.
    pub fn of(function: Oid) -> Option<Self> {
        Self::ALL.into_iter().find(|builtin| *builtin as Oid == function)
    }

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::SuppressRedundantUpdates => "suppress_redundant_updates_trigger",
            Self::TsvectorUpdate => "tsvector_update_trigger",
            Self::TsvectorUpdateColumn => "tsvector_update_trigger_column",
        }
    }
}
