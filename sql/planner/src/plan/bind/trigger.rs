//! Triggers in the binder: `WHEN` conditions and transition tables.

use sqlparser::ast::{self, Spanned};

use super::Binder;
use super::citext::Fallback;
use super::recording::Recording;
use super::scope::{RelEntry, RelKind, Scope, ScopeCol, idents};
use super::stored::{Named, resolve_collations};
use crate::catalog::descriptor::{ColumnDescriptor, RelationDescriptor};
use crate::catalog::trigger::row_columns;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Source;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::plan::PlanContext;
use crate::plan::expr::Expr;
use crate::plan::logical::{Rel, any};

/// The CTE id under which a plan reads the `OLD TABLE` of the running trigger.
pub const OLD_TABLE: usize = usize::MAX - 1;
/// The same for its `NEW TABLE`.
pub const NEW_TABLE: usize = usize::MAX;

const PLACE: &str = "trigger WHEN conditions";

/// Binds the stored `WHEN` condition of a trigger. It is evaluated over `OLD ++ NEW`.
pub fn bind_condition(cx: &PlanContext<'_>, relation: &RelationDescriptor, text: &str) -> Result<Expr> {
    let (source, condition) = crate::front::parse_expression(text)?;
    let (mut bound, _) = bind(cx, relation, &source, &condition, None)?;
    let declared: Vec<ColumnDescriptor> = row_columns(relation).chain(row_columns(relation)).cloned().collect();
    let columns: Vec<Named<'_>> = declared.iter().map(|column| (column.name.as_str(), column.ty, column.typmod)).collect();
    resolve_collations(cx, &mut bound, &columns, &declared)?;
    Ok(crate::plan::optimize::fold::fold(bound, cx))
}

/// Checks the `WHEN` condition of a new trigger, and returns its pinned text.
pub fn stored_condition(cx: &PlanContext<'_>, relation: &RelationDescriptor, source: &Source, condition: &ast::Expr) -> Result<String> {
    let (_, recording) = bind(cx, relation, source, condition, Some(Box::default()))?;
    let mut stored = condition.clone_tree();
    recording.unwrap_or_default().write(&mut stored, cx, true);
    Ok(stored.to_string())
}

fn bind(
    cx: &PlanContext<'_>,
    relation: &RelationDescriptor,
    source: &Source,
    condition: &ast::Expr,
    recording: Option<Box<Recording>>,
) -> Result<(Expr, Option<Box<Recording>>)> {
    if let Some(span) = first_subquery(condition) {
        return Err(source.at(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot use subquery in trigger WHEN condition"), span));
    }
    let mut params = Vec::new();
    let mut binder = Binder::new(cx, source, &mut params);
    if recording.is_some() {
        binder.citext_fallback = Fallback::of_definition(cx.session);
    }
    binder.recording = recording;
    binder.options.explicit_collations = true;
    let entries = vec![binder.trigger_row(relation, "old"), binder.trigger_row(relation, "new")];
    let star = entries.iter().flat_map(|entry| entry.cols.clone()).collect();
    let place = Some(PLACE);
    binder.scopes.push(Scope { entries, star, no_aggregates: place, no_windows: place, no_sets: place, ..Scope::default() });
    let bound = binder.expr(condition)?;
    if any(&bound, &|part| matches!(part, Expr::Param { .. })) {
        return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, "there is no parameter $1"));
    }
    Ok((binder.boolean(bound, "WHEN", condition.span())?, binder.recording.take()))
}

fn first_subquery(condition: &ast::Expr) -> Option<sqlparser::tokenizer::Span> {
    let found = walk::visit_expressions(condition, |part| match part {
        ast::Expr::Subquery(_) | ast::Expr::Exists { .. } | ast::Expr::In { target: ast::InTarget::Subquery(_), .. } => {
            std::ops::ControlFlow::Break(part.span())
        }
        ast::Expr::Function(ast::Function { args: ast::FunctionArguments::Subquery(_), .. }) => std::ops::ControlFlow::Break(part.span()),
        _ => std::ops::ControlFlow::Continue(()),
    });
    found.break_value()
}

impl Binder<'_> {
    /// The rows of the transition table with this name, if there is one. The text of a view sees none.
    pub(super) fn transition_table(&mut self, name: &ast::ObjectName) -> Option<(Rel, RelEntry)> {
        let names = self.transition.clone().filter(|_| self.view_depth == 0)?;
        let [ident] = idents(name)[..] else { return None };
        let (cte, _) =
            [(OLD_TABLE, &names.old), (NEW_TABLE, &names.new)].into_iter().find(|table| table.1.as_ref() == Some(&ident.value))?;
        let relation = self.cx.catalog.relations.get(&names.relation)?.clone();
        let entry = RelEntry { kind: RelKind::With, ..self.trigger_row(&relation, &ident.value) };
        Some((Rel::CteScan { cte, cols: entry.cols.iter().map(|column| column.id).collect() }, entry))
    }

    /// `0A000` if the target of a statement is a transition table.
    pub(super) fn refuse_transition_target(&mut self, name: &ast::ObjectName) -> Result<()> {
        let Some((_, entry)) = self.transition_table(name) else { return Ok(()) };
        let message = format!("relation \"{}\" cannot be the target of a modifying statement", entry.name);
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
    }

    /// A row of `relation` under `name`, in new columns.
    fn trigger_row(&mut self, relation: &RelationDescriptor, name: &str) -> RelEntry {
        let cols = row_columns(relation).map(|c| ScopeCol { name: c.name.clone(), id: self.column(c.name.clone(), c.ty, c.typmod) });
        RelEntry {
            name: name.to_owned(),
            schema: None,
            oid: Some(relation.id),
            cols: cols.collect(),
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        }
    }
}
