//! The target of ON CONFLICT: which unique indexes decide that a row is a conflict.

use sqlparser::ast::{self, OnConflictAction, Spanned};

use super::Binder;
use super::scope::{RelEntry, Scope, ScopeCol, name_span, shown};
use super::view_target::Target;
use crate::catalog::constraint::constraints;
use crate::catalog::descriptor::*;
use crate::catalog::partition::serves;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::registry::ComparisonKind;
use crate::grammar::ast_extensions::Arbiter;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::optimize::comparison;

impl Binder<'_> {
    /// The ids of the arbiter indexes; none if all unique indexes are. `table` and `proposed` have the columns as the statement names them, and
    /// `new_row` has all columns of the proposed row.
    pub(super) fn arbiters(
        &mut self,
        on: &ast::OnConflict,
        target: &Target,
        table: &TableDescriptor,
        new_row: &[ColId],
        proposed: &RelEntry,
    ) -> Result<Vec<u32>> {
        let (elements, predicate) = match on.conflict_target.as_ref().map(Arbiter::of) {
            None => return Ok(Vec::new()),
            Some(Arbiter::Constraint { name }) => return self.named_arbiter(name, &on.action, target, table).map(|index| vec![index]),
            Some(Arbiter::Index { elements, predicate }) => (elements, predicate),
        };
        let stored = target.relation.table().map_or(&[][..], |table| &table.columns);
        let cols = stored.iter().zip(new_row).map(|(column, id)| ScopeCol { name: column.name.clone(), id: *id }).collect();
        let row = RelEntry { cols, ..self.row_entry(&target.relation, &target.relation.name).1 };
        let mut keys = Vec::new();
        for element in elements.iter() {
            keys.push(self.key_column(element, table, proposed, &row)?);
        }
        keys.sort_unstable();
        keys.dedup();
        // What an expression reads was noted when it was bound.
        self.asked.looked_at(target.place, keys.iter().copied().filter(|id| table.column(*id).is_some_and(|c| !c.index_expression)));
        let mut given = Vec::new();
        if let Some(predicate) = predicate {
            let bound = self.over_proposed(predicate, proposed)?;
            conjuncts(self.boolean(bound, "WHERE", predicate.span())?, &mut given);
        }
        let mut found = Vec::new();
        for index in table.all_indexes().filter(|index| has_keys(table, index, &keys) && serves(&target.relation, index)) {
            if self.predicate_follows(index, &given, &row)? {
                found.push(index.id);
            }
        }
        if found.is_empty() { Err(no_arbiter()) } else { Ok(found) }
    }

    /// `ON CONSTRAINT name`
    fn named_arbiter(
        &mut self,
        name: &ast::ObjectName,
        action: &OnConflictAction,
        target: &Target,
        table: &TableDescriptor,
    ) -> Result<u32> {
        let wanted = shown(name);
        let Some(index) = table.all_indexes().find(|index| index.name == wanted && index.constraint.is_some()) else {
            if constraints(table).any(|constraint| constraint.name() == wanted) {
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "constraint in ON CONFLICT clause has no associated index"));
            }
            let message = format!("constraint \"{wanted}\" for table \"{}\" does not exist", target.relation.name);
            return self.fail(name_span(name), SqlState::UNDEFINED_OBJECT, message);
        };
        if index.exclusion.is_some() && matches!(action, OnConflictAction::DoUpdate(_)) {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, "ON CONFLICT DO UPDATE not supported with exclusion constraints"));
        }
        self.asked.looked_at(target.place, index.declared().iter().map(|key| key.column));
        Ok(index.id)
    }

    /// The column that an element of the target is, or the hidden one that stands for it in an index.
    fn key_column(&mut self, element: &ast::Expr, table: &TableDescriptor, proposed: &RelEntry, row: &RelEntry) -> Result<u32> {
        if let Some(ident) = plain_column(element) {
            return match table.column_named(&ident.value) {
                Some(column) => Ok(column.id),
                None => self.fail(ident.span, SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", ident.value)),
            };
        }
        let collated = self.over_proposed(element, proposed)?;
        let wanted = self.over_proposed(without_collation(element), proposed)?;
        for column in table.columns.iter().filter(|column| column.index_expression) {
            let Some(text) = &column.generated else { continue };
            let key = self.stored(text, Some(row.clone()))?.0;
            if same(&key, &wanted) || same(&key, &collated) {
                return Ok(column.id);
            }
        }
        Err(no_arbiter())
    }

    fn over_proposed(&mut self, e: &ast::Expr, proposed: &RelEntry) -> Result<Expr> {
        self.scopes.push(Scope { entries: vec![proposed.clone()], star: proposed.cols.clone(), ..Scope::default() });
        let bound = self.limited("index predicates", |b| b.expr(e));
        self.scopes.pop();
        bound
    }

    /// Whether each condition of a partial index is among the `given` ones.
    fn predicate_follows(&mut self, index: &IndexDescriptor, given: &[Expr], row: &RelEntry) -> Result<bool> {
        let Some(text) = index.only.as_ref().map_or(&index.predicate, |only| &only.predicate) else { return Ok(true) };
        let (bound, span) = self.stored(text, Some(row.clone()))?;
        let mut needed = Vec::new();
        conjuncts(self.boolean(bound, "index predicate", span)?, &mut needed);
        Ok(needed.iter().all(|needed| given.iter().any(|given| same(needed, given) || is_commuted(needed, given))))
    }
}

/// Whether an index is a unique one over exactly these columns, which are sorted. One that is being filled does not know all rows yet.
fn has_keys(table: &TableDescriptor, index: &IndexDescriptor, wanted: &[u32]) -> bool {
    let mut keys: Vec<u32> = index.declared().iter().map(|key| key.column).collect();
    keys.sort_unstable();
    keys.dedup();
    let unique = index.unique || index.deferrable.is_some() || index.id == table.primary.id;
    unique && index.state == IndexState::Public && index.exclusion.is_none() && keys == wanted
}

/// Whether two comparisons are the same with their operands exchanged.
fn is_commuted(a: &Expr, b: &Expr) -> bool {
    let (Expr::Call { function: f, args: x, .. }, Expr::Call { function: g, args: y, .. }) = (a, b) else { return false };
    let ([left, right], [other_left, other_right]) = (&x[..], &y[..]) else { return false };
    let commuted = comparison(*f).map(ComparisonKind::commuted);
    commuted.is_some() && commuted == comparison(*g) && same(left, other_right) && same(right, other_left)
}

fn no_arbiter() -> SqlError {
    let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
    SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
}

/// The column that an element of the target is, whatever its collation.
fn plain_column(element: &ast::Expr) -> Option<&ast::Ident> {
    match without_collation(element) {
        ast::Expr::Identifier(ident) => Some(ident),
        _ => None,
    }
}

/// An index keeps the collation of a key apart from its expression.
fn without_collation(element: &ast::Expr) -> &ast::Expr {
    match element {
        ast::Expr::Collate { expr, .. } | ast::Expr::Nested(expr) => without_collation(expr),
        other => other,
    }
}
