//! The target of ON CONFLICT: which unique indexes decide that a row is a conflict.

use sqlparser::ast::{self, OnConflictAction, Spanned};

use super::Binder;
use super::implication::Condition;
use super::scope::{RelEntry, Scope, ScopeCol, idents, name_span, shown};
use super::view_target::Target;
use crate::catalog::constraint::constraints;
use crate::catalog::descriptor::*;
use crate::catalog::partition::serves;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::{Arbiter, ArbiterKey};
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::optimize::fold::fold;

/// An element of the target: the column, and the collation and the operator class that an index must have for it.
struct Key<'a> {
    column: u32,
    collation: Option<&'a str>,
    class: Option<&'a str>,
}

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
        let row = RelEntry { cols, ..self.row_entry(&target.relation, &target.relation.name)?.1 };
        // A dump creates a routine before the indexes that its body needs.
        let is_stored = self.recording.is_some();
        let is_decided = |key: &Result<Key<'_>>| !(is_stored && key.as_ref().is_err_and(|error| error.code == no_arbiter().code));
        let wanted = elements.iter().map(|element| self.arbiter_key(element, table, proposed, &row));
        let wanted = wanted.filter(is_decided).collect::<Result<Vec<_>>>()?;
        let mut keys: Vec<u32> = wanted.iter().map(|key| key.column).collect();
        keys.sort_unstable();
        keys.dedup();
        // What an expression reads was noted when it was bound.
        self.asked.looked_at(target.place, keys.iter().copied().filter(|id| table.column(*id).is_some_and(|c| !c.index_expression)));
        let mut given = Condition::All(Vec::new());
        if let Some(predicate) = predicate {
            let bound = self.over_proposed(predicate, proposed, "index predicates")?;
            given = Condition::of(fold(self.boolean(bound, "WHERE", predicate.span())?, self.cx));
        }
        let (mut found, mut others) = (Vec::new(), Vec::new());
        for index in table.all_indexes().filter(|index| has_keys(table, index, &keys) && serves(&target.relation, index)) {
            if self.predicate_follows(index, &given, &row)? {
                let fits = self.has_classes_and_collations(table, index, &wanted, &row)?;
                if fits { found.push(index.id) } else { others.push(index.id) }
            }
        }
        // All classes and deterministic collations agree on equality, and earlier releases accepted any.
        if found.is_empty() {
            found = others;
        }
        if found.is_empty() && !is_stored { Err(no_arbiter()) } else { Ok(found) }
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

    fn arbiter_key<'e>(&mut self, element: &'e ast::Expr, table: &TableDescriptor, proposed: &RelEntry, row: &RelEntry) -> Result<Key<'e>> {
        let ArbiterKey { element, class } = ArbiterKey::of(element);
        let column = self.key_column(element, table, proposed, row)?;
        let collation = if let ast::Expr::Collate { collation, .. } = element { idents(collation).pop() } else { None };
        if let Some(name) =
            collation.filter(|name| crate::catalog::collation::oid(self.cx.catalog, self.cx.database, &name.value).is_none())
        {
            return self.fail(
                name.span,
                SqlState::UNDEFINED_OBJECT,
                format!("collation \"{}\" for encoding \"UTF8\" does not exist", name.value),
            );
        }
        Ok(Key { column, collation: collation.map(|name| name.value.as_str()), class: class.map(|name| name.value.as_str()) })
    }

    /// Whether an index has a key with the collation and the operator class of each element that names them.
    fn has_classes_and_collations(
        &mut self,
        table: &TableDescriptor,
        index: &IndexDescriptor,
        wanted: &[Key<'_>],
        row: &RelEntry,
    ) -> Result<bool> {
        // A type has its default class, and strings have one more for patterns.
        let is_for_patterns = |class: Option<&str>| class.is_some_and(|class| class.ends_with("_pattern_ops"));
        for key in wanted.iter().filter(|key| key.collation.is_some() || key.class.is_some()) {
            let own = self.own_collation(table, key.column, row)?;
            let fits = |place: u32| {
                let (collation, class) = (index.collations.get(&place).or(own.as_ref()), index.classes.get(&place));
                key.collation.is_none_or(|wanted| collation.is_some_and(|name| name == wanted))
                    && (key.class.is_none() || is_for_patterns(key.class) == is_for_patterns(class.map(String::as_str)))
            };
            if !(0..).zip(index.declared()).any(|(place, declared)| declared.column == key.column && fits(place)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The collation of a column, or of the expression that it stands for. `None`: its type has none.
    fn own_collation(&mut self, table: &TableDescriptor, column: u32, row: &RelEntry) -> Result<Option<String>> {
        let Some(column) = table.column(column).filter(|column| column.ty.is_collatable()) else { return Ok(None) };
        let mut inputs = vec![column];
        if let Some(text) = column.generated.as_ref().filter(|_| column.index_expression) {
            let key = self.stored(text, Some(row.clone()))?.0;
            let is_read = |col: &&ScopeCol| any(&key, &|e| matches!(e, Expr::Column { ordinal, .. } if *ordinal == col.id));
            inputs.extend(row.cols.iter().filter(is_read).filter_map(|col| table.column_named(&col.name)));
        }
        let named =
            inputs.into_iter().find_map(|input| input.collation.as_deref().or_else(|| self.cx.catalog.type_collation(input.ty.stored())));
        Ok(Some(named.unwrap_or("default").to_owned()))
    }

    /// The column that an element of the target is, or the hidden one that stands for it in an index.
    fn key_column(&mut self, element: &ast::Expr, table: &TableDescriptor, proposed: &RelEntry, row: &RelEntry) -> Result<u32> {
        if let Some(ident) = plain_column(element) {
            return match table.column_named(&super::pinned::present_column(&ident.value)) {
                Some(column) => Ok(column.id),
                None => self.fail(ident.span, SqlState::UNDEFINED_COLUMN, format!("column \"{}\" does not exist", ident.value)),
            };
        }
        let collated = self.over_proposed(element, proposed, "index expressions")?;
        let wanted = self.over_proposed(without_collation(element), proposed, "index expressions")?;
        let is_wanted = |col: &&ScopeCol| matches!(wanted, Expr::Column { ordinal, .. } if ordinal == col.id);
        if let Some(column) = proposed.cols.iter().find(is_wanted).and_then(|col| table.column_named(&col.name)) {
            return Ok(column.id);
        }
        for column in table.columns.iter().filter(|column| column.index_expression) {
            let Some(text) = &column.generated else { continue };
            let key = self.stored(text, Some(row.clone()))?.0;
            if same(&key, &wanted) || same(&key, &collated) {
                return Ok(column.id);
            }
        }
        Err(no_arbiter())
    }

    fn over_proposed(&mut self, e: &ast::Expr, proposed: &RelEntry, place: &'static str) -> Result<Expr> {
        self.scopes.push(Scope { entries: vec![proposed.clone()], star: proposed.cols.clone(), ..Scope::default() });
        let bound = self.limited(place, |b| b.at_any_release(|b| b.expr(e)));
        self.scopes.pop();
        if bound.as_ref().is_ok_and(has_subquery) {
            return self.fail(e.span(), SqlState::FEATURE_NOT_SUPPORTED, format!("cannot use subquery in {}", place.trim_end_matches('s')));
        }
        bound
    }

    /// Whether the predicate of a partial index holds wherever the `given` one does.
    fn predicate_follows(&mut self, index: &IndexDescriptor, given: &Condition, row: &RelEntry) -> Result<bool> {
        let Some(text) = index.only.as_ref().map_or(&index.predicate, |only| &only.predicate) else { return Ok(true) };
        let (bound, span) = self.stored(text, Some(row.clone()))?;
        let needed = Condition::of(fold(self.boolean(bound, "index predicate", span)?, self.cx));
        given.implies(&needed, !self.collated)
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
