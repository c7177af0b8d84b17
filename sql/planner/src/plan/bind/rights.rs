//! What a statement asks for, and the policies of the tables that it is about.
//!
//! Rows that a role may not see are left out right above the table, behind a barrier ([`Rel::guarded`]). Rows that it may not write are refused on their way to the table: a
//! condition stands above what gives them, with a call that fails behind it.

use meridian_sql_catalog::ttl_expression::JOB_SETTING;
use sqlparser::tokenizer::Span;

use super::Binder;
use super::returning::truth;
use super::scope::{RelEntry, RelKind, Scope, ScopeCol};
use super::view_target::Target;
use crate::catalog::descriptor::*;
use crate::catalog::trigger::TriggerEvent;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::Volatility;
use crate::plan::asked::PlaceId;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::{INSERT_POLICY, MergeAction, MergeClause, UPDATE_POLICY};
use crate::rights::{Policy, PolicyCommand, Privileges, Rights, policy};
use crate::types::{DataType, Datum};

impl<'a> Binder<'a> {
    /// The rights in whose name the statement reads at present; `None`: nobody asks.
    pub(super) fn rights(&self) -> Option<Rights<'a>> {
        let runs = self.cx.role?;
        Some(Rights::new(self.cx.catalog, self.cx.database, self.asked.name().unwrap_or(runs)))
    }

    /// Whether names without a schema are looked for in one.
    pub(super) fn looks_in(&self, schema: Oid) -> bool {
        // Stored text says the schema.
        self.view_depth > 0 || self.rights().is_none_or(|rights| !rights.on_schema(schema, Privileges::USAGE).is_empty())
    }

    /// `42501` if the role may not look into a schema that the statement names.
    pub(super) fn must_use(&self, schema: &str) -> Result<()> {
        let Some(rights) = self.rights().filter(|_| self.view_depth == 0) else { return Ok(()) };
        self.cx.catalog.schema_named(self.cx.database, schema).map_or(Ok(()), |schema| rights.use_schema(schema))
    }

    /// A relation is read whose columns are those made since `first`.
    pub(super) fn reads(&mut self, relation: Oid, first: ColId) {
        let place = self.asked.relation(relation, Privileges::SELECT);
        self.asked.columns(place, first..self.cols.len());
    }

    /// Columns under the numbers `row` are those of a place.
    pub(super) fn are_columns_of(&mut self, place: PlaceId, row: &[ColId]) {
        if let (Some(first), Some(last)) = (row.iter().min(), row.iter().max()) {
            self.asked.columns(place, *first..last + 1);
        }
    }

    /// Notes what a statement writes to, and the views on the way.
    pub(super) fn writes_to(&mut self, mut target: Target) -> Target {
        target.place = self.asked.relation(target.named().id, Privileges::NONE);
        let mut by = self.asked.name();
        for (at, (view, numbers)) in target.views().into_iter().enumerate() {
            if at == 0 {
                self.asked.number(target.place, numbers);
            } else {
                self.asked.below(target.place, view.id, by, Some(numbers));
            }
            by = reader_of(&view);
        }
        if target.is_view() {
            self.asked.below(target.place, target.last().id, by, None);
        }
        target.by = by;
        target
    }

    /// The rows of a relation without those that policies for these commands hide. `row`: its columns.
    pub(super) fn visible_rows(
        &mut self,
        rel: Rel,
        relation: &RelationDescriptor,
        row: &[ScopeCol],
        commands: &[PolicyCommand],
    ) -> Result<Rel> {
        if !self.is_secured(relation)? {
            return Ok(rel);
        }
        self.asked.is_secured();
        let mut preds = Vec::new();
        for command in commands {
            let (permissive, restrictive) = self.policies(relation, *command);
            preds.push(self.any_of(relation, &permissive, row, |policy| policy.using.as_ref())?);
            for policy in &restrictive {
                if let Some(text) = &policy.using {
                    preds.push(self.policy_condition(relation, policy, text, row)?);
                }
            }
        }
        Ok(Rel::Filter { input: Box::new(rel), preds }.guarded())
    }

    /// Whether policies count for whoever's name it is read in.
    pub(super) fn is_secured(&self, relation: &RelationDescriptor) -> Result<bool> {
        // A query that is only to be stored looks at no rows.
        if !relation.row_security.enabled || self.recording.is_some() || self.options.is_stored {
            return Ok(false);
        }
        let is_ttl_job = self.cx.session.settings.get(JOB_SETTING).is_some_and(|table| table.parse() == Ok(relation.id));
        if is_ttl_job && self.rights().is_some_and(|rights| rights.has(relation.owner)) {
            return Ok(false);
        }
        let on = self.cx.session.settings.get("row_security").is_none_or(|value| value != "off");
        self.rights().map_or(Ok(false), |rights| policy::is_secured(relation, &rights, on))
    }

    fn policies(&self, relation: &RelationDescriptor, command: PolicyCommand) -> (Vec<Policy>, Vec<Policy>) {
        let Some(rights) = self.rights() else { return (vec![], vec![]) };
        let (permissive, restrictive) = policy::concerning(relation, &rights, command);
        (permissive.into_iter().cloned().collect(), restrictive.into_iter().cloned().collect())
    }

    /// The condition that at least one of several policies allows a row. Without policies, no row is allowed.
    fn any_of(
        &mut self,
        relation: &RelationDescriptor,
        policies: &[Policy],
        row: &[ScopeCol],
        text: impl Fn(&Policy) -> Option<&String>,
    ) -> Result<Expr> {
        let mut allowed = Vec::with_capacity(policies.len());
        for policy in policies {
            // One that says nothing of this allows nothing.
            if let Some(text) = text(policy) {
                allowed.push(self.policy_condition(relation, policy, text, row)?);
            }
        }
        Ok(match allowed.len() {
            0 => truth(false),
            1 => allowed.remove(0),
            _ => Expr::Or(allowed),
        })
    }

    /// A policy's condition over a row.
    fn policy_condition(&mut self, relation: &RelationDescriptor, policy: &Policy, text: &str, row: &[ScopeCol]) -> Result<Expr> {
        if self.guarding.contains(&relation.id) {
            let message = format!("infinite recursion detected in policy for relation \"{}\"", relation.name);
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let (source, parsed) = crate::front::parse_expression(text)?;
        let scopes = std::mem::take(&mut self.scopes);
        let ctes = std::mem::take(&mut self.ctes);
        let outer = std::mem::replace(&mut self.source, source);
        self.view_depth += 1;
        self.guarding.push(relation.id);
        let schema = self.cx.catalog.schemas.get(&relation.schema).map(|schema| schema.name.clone());
        let mut cols = row.to_vec();
        for col in cols.iter_mut().filter(|_| !policy.called.is_empty()) {
            let column = relation.table().and_then(|table| table.column_named(&col.name));
            if let Some(old) = column.and_then(|column| policy.called.get(&column.id)) {
                col.name.clone_from(old);
            }
        }
        let entry = RelEntry {
            name: policy.table.clone(),
            schema,
            // A table that stands for a partition with another column order does not have that partition's row type.
            oid: (relation.column_order.is_empty() || relation.partition.is_some()).then_some(relation.id),
            cols: cols.clone(),
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        self.scopes.push(Scope {
            entries: vec![entry],
            star: cols,
            no_aggregates: Some("policy expressions"),
            no_windows: Some("policy expressions"),
            no_sets: Some("policy expressions"),
            ..Scope::default()
        });
        let mark = self.asked.mark();
        let bound = self.expr(&parsed).and_then(|e| self.boolean(e, "POLICY", Span::empty()));
        // The role need not be allowed to read what its policies look at.
        for column in row {
            self.asked.forget(mark, Some(column.id..column.id + 1));
        }
        self.guarding.pop();
        self.view_depth -= 1;
        (self.scopes, self.ctes, self.source) = (scopes, ctes, outer);
        bound
    }

    /// Above the rows that are to be written: those that policies do not allow are refused. `shown`: the statement also reads the table, so that it must be able to see what it
    /// has written.
    pub(super) fn allowed_rows(
        &mut self,
        rel: Rel,
        relation: &RelationDescriptor,
        row: &[ScopeCol],
        command: PolicyCommand,
        shown: bool,
    ) -> Result<Rel> {
        let preds = self.refusals(relation, row, command, shown)?;
        Ok(if preds.is_empty() { rel } else { Rel::Filter { input: Box::new(rel), preds } })
    }

    /// The same as row checks over `new_row`, for a table whose BEFORE triggers may change the rows that the source gives.
    pub(super) fn policy_checks(
        &mut self,
        target: &Target,
        new_row: &[ColId],
        command: PolicyCommand,
        shown: bool,
    ) -> Result<Vec<(String, Expr)>> {
        let around = self.asked.in_name_of(target.by);
        let refusals = self.refusals(&target.relation, &row_of(&target.relation, new_row), command, shown);
        self.asked.in_name_of(around);
        let name = if command == PolicyCommand::Insert { INSERT_POLICY } else { UPDATE_POLICY };
        Ok(refusals?.into_iter().map(|refusal| (name.to_owned(), refusal)).collect())
    }

    /// A row that is to be written, with its generated columns as they will be.
    fn as_written(&mut self, relation: &RelationDescriptor, row: &[ScopeCol]) -> Result<Vec<ScopeCol>> {
        let generated = |table: &TableDescriptor| table.columns.iter().any(|c| !c.hidden && c.generated.is_some());
        let Some(table) = relation.table().filter(|table| generated(table)) else { return Ok(row.to_vec()) };
        let is_generated = |col: &ScopeCol| table.column_named(&col.name).is_some_and(|c| c.generated.is_some());
        let mut all: Vec<ScopeCol> = row.iter().filter(|col| !is_generated(col)).cloned().collect();
        let entry = RelEntry {
            name: relation.name.clone(),
            schema: None,
            oid: Some(relation.id),
            cols: all.clone(),
            scalar: false,
            table: None,
            kind: RelKind::Relation,
            presence: Default::default(),
        };
        for column in table.columns.iter().filter(|c| !c.hidden) {
            let Some(text) = &column.generated else { continue };
            let (value, span) = self.stored(text, Some(entry.clone()))?;
            let value = self.assign(value, &column.name, column.ty, column.typmod, span)?;
            let id = self.column(column.name.clone(), column.ty, column.typmod);
            self.computed.insert(id, value);
            all.push(ScopeCol { name: column.name.clone(), id });
        }
        // A policy can name the whole row, whose fields are in the order of the columns.
        all.sort_by_cached_key(|col| table.column_named(&col.name).map(|column| relation.attnum(column.id)));
        Ok(all)
    }

    /// A new value under the collation of its column, whatever that of its source is.
    fn in_column_collation(&mut self, relation: &RelationDescriptor, col: ScopeCol) -> ScopeCol {
        let value = self.column_expr(col.id);
        let collation = relation.table().and_then(|table| table.column_named(&col.name)?.collation.as_deref());
        let collation = collation.or((value.ty().base() == DataType::NAME).then_some("C"));
        let may_differ = collation.is_some() || self.is_collated() && value.ty().base().is_string();
        if !may_differ {
            return col;
        }
        let id = self.column("new", value.ty(), -1);
        let value = self.collated_by(value, collation.unwrap_or("default"));
        self.computed.insert(id, value);
        ScopeCol { id, ..col }
    }

    /// Conditions that hold for every row that may be written, and fail for any other.
    fn refusals(&mut self, relation: &RelationDescriptor, row: &[ScopeCol], command: PolicyCommand, shown: bool) -> Result<Vec<Expr>> {
        let mut preds = Vec::new();
        if !self.is_secured(relation)? {
            return Ok(preds);
        }
        let row = self.as_written(relation, row)?;
        let row = &row.into_iter().map(|col| self.in_column_collation(relation, col)).collect::<Vec<_>>();
        let mut must = |this: &mut Self, command, text: fn(&Policy) -> Option<&String>| -> Result<()> {
            let (permissive, restrictive) = this.policies(relation, command);
            let allowed = this.any_of(relation, &permissive, row, text)?;
            preds.push(or_refuse(allowed, relation, None, Met::New));
            for policy in &restrictive {
                if let Some(text) = text(policy) {
                    let allowed = this.policy_condition(relation, policy, text, row)?;
                    preds.push(or_refuse(allowed, relation, Some(&policy.name), Met::New));
                }
            }
            Ok(())
        };
        must(self, command, Policy::new_row)?;
        if shown {
            must(self, PolicyCommand::Select, |policy| policy.using.as_ref())?;
        }
        Ok(preds)
    }

    /// Conditions that hold for a row that a command may change, and fail for any other.
    fn changeable(&mut self, relation: &RelationDescriptor, row: &[ScopeCol], command: PolicyCommand, met: Met) -> Result<Vec<Expr>> {
        let (permissive, restrictive) = self.policies(relation, command);
        let allowed = self.any_of(relation, &permissive, row, |policy| policy.using.as_ref())?;
        let mut all = vec![or_refuse(allowed, relation, None, met)];
        for policy in &restrictive {
            if let Some(text) = &policy.using {
                let allowed = self.policy_condition(relation, policy, text, row)?;
                all.push(or_refuse(allowed, relation, Some(&policy.name), met));
            }
        }
        Ok(all)
    }

    /// A row as it will be: what is assigned stands in the place of its column.
    fn row_after(&mut self, relation: &RelationDescriptor, row: &[ColId], values: &[(u32, Expr)]) -> Vec<ScopeCol> {
        let mut row = row.to_vec();
        for (column, value) in values {
            let at = relation.table().and_then(|table| table.columns.iter().position(|c| c.id == *column));
            if let Some(place) = at.and_then(|at| row.get_mut(at)) {
                let id = self.column("new", value.ty(), -1);
                self.computed.insert(id, value.clone());
                *place = id;
            }
        }
        row_of(relation, &row)
    }

    /// A clause's own condition, and behind it what policies demand of the row. `mark`: the subqueries of those begin there.
    fn secured(&self, condition: Option<Expr>, policies: Vec<Expr>, values: &[(u32, Expr)], mark: usize) -> Result<Option<Expr>> {
        let others = |e: &Expr| {
            any(e, &|e| match e {
                Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => {
                    function.0.volatility == Volatility::Volatile && *function != FunctionRef(&policy::REFUSE)
                }
                _ => false,
            })
        };
        let within = self.subqueries.get(mark..).unwrap_or_default();
        if values.iter().any(|(_, value)| volatile(value)) && (policies.iter().any(others) || within.iter().any(|s| has(&s.rel, &others))) {
            let what = "a value that differs each time, where row security policies look at it,";
            return Err(SqlError::unsupported(what).hint("Compute it in the statement's source."));
        }
        // What is NULL decides like FALSE, before anything is refused.
        let holds = |e| Expr::IsBool { input: Box::new(e), value: Some(true), negated: false };
        Ok(Some(Expr::And(condition.map(holds).into_iter().chain(policies).collect())))
    }

    /// The condition of ON CONFLICT DO UPDATE, with what policies and views demand.
    ///
    /// The statement's own `condition` must not see a hidden row. So the policies for the row in the way come first, then `view_guards`, then
    /// `condition`, and last the policies for the new row.
    pub(super) fn conflict_condition(
        &mut self,
        relation: &RelationDescriptor,
        existing: &[ColId],
        assignments: &[(u32, Expr)],
        view_guards: Vec<Expr>,
        mut condition: Option<Expr>,
    ) -> Result<Option<Expr>> {
        let mut guards = Vec::new();
        if self.is_secured(relation)? {
            let row = row_of(relation, existing);
            guards.extend(self.changeable(relation, &row, PolicyCommand::Update, Met::InTheWay)?);
            guards.extend(self.changeable(relation, &row, PolicyCommand::Select, Met::InTheWay)?);
            if !relation.triggers.may_change_rows(TriggerEvent::Update) {
                let mark = self.subqueries.len();
                let after = self.row_after(relation, existing, assignments);
                let policies = self.refusals(relation, &after, PolicyCommand::Update, true)?;
                condition = self.secured(condition, policies, assignments, mark)?;
            }
        }
        guards.extend(view_guards);
        // The optimizer may reorder or fold the operands of AND, but not the branches of CASE.
        Ok(guards.into_iter().rev().fold(condition, |inner, guard| Some(only_if(guard, inner.unwrap_or_else(|| truth(true))))))
    }

    /// The same of a clause of MERGE. `target`: the columns of the row that it is about. `shown`: the statement reads one. `returns`: it has RETURNING.
    pub(super) fn merge_condition(
        &mut self,
        relation: &RelationDescriptor,
        target: &[ColId],
        clause: &mut MergeClause,
        shown: bool,
        returns: bool,
    ) -> Result<()> {
        if matches!(clause.action, MergeAction::Nothing) || !self.is_secured(relation)? {
            return Ok(());
        }
        let mark = self.subqueries.len();
        let row = row_of(relation, target);
        let (policies, values) = match &clause.action {
            MergeAction::Nothing | MergeAction::Returning(_) => return Ok(()),
            MergeAction::Delete => (self.changeable(relation, &row, PolicyCommand::Delete, Met::Merging)?, &[][..]),
            MergeAction::Update(values) => {
                let mut policies = self.changeable(relation, &row, PolicyCommand::Update, Met::Merging)?;
                if !relation.triggers.may_change_rows(TriggerEvent::Update) {
                    let after = self.row_after(relation, target, values);
                    policies.extend(self.refusals(relation, &after, PolicyCommand::Update, shown)?);
                }
                (policies, &values[..])
            }
            MergeAction::Insert(_) if relation.triggers.may_change_rows(TriggerEvent::Insert) => return Ok(()),
            MergeAction::Insert(values) => {
                let after = self.row_after(relation, target, values);
                (self.refusals(relation, &after, PolicyCommand::Insert, shown && returns)?, &values[..])
            }
        };
        clause.predicate = self.secured(clause.predicate.clone(), policies, values, mark)?;
        Ok(())
    }
}

/// Whether an expression of a tree is like this.
fn has(rel: &Rel, wanted: &dyn Fn(&Expr) -> bool) -> bool {
    let mut found = false;
    rel.exprs(&mut |e| found = found || wanted(e));
    rel.inputs(&mut |input| found = found || has(input, wanted));
    found
}

/// How a statement came upon a row that a policy refuses.
#[derive(Clone, Copy)]
enum Met {
    /// It makes the row.
    New,
    /// ON CONFLICT: the row is there already.
    InTheWay,
    /// MERGE has joined it.
    Merging,
}

/// The role with whose rights a view's query is read: the view's owner, or, for a `security_invoker`, the role that runs the statement (`None`).
pub fn reader_of(view: &RelationDescriptor) -> Option<Oid> {
    (!has_option(view, "security_invoker")).then_some(view.owner)
}

/// Whether a view has a boolean option.
pub(super) fn has_option(view: &RelationDescriptor, option: &str) -> bool {
    view.options.iter().any(|(name, value)| name == option && matches!(value.as_str(), "true" | "on" | "yes" | "1"))
}

/// A row of a table, whose columns have these numbers.
pub(super) fn row_of(relation: &RelationDescriptor, columns: &[ColId]) -> Vec<ScopeCol> {
    let known = relation.table().map_or(&[][..], |table| &table.columns);
    let column = |at: usize| Some(ScopeCol { name: known[at].name.clone(), id: *columns.get(at)? });
    relation.visible_positions().into_iter().filter_map(column).collect()
}

/// `CASE WHEN guard THEN condition END`
fn only_if(guard: Expr, condition: Expr) -> Expr {
    Expr::Case { branches: vec![(guard, condition)], otherwise: None, ty: DataType::BOOL }
}

/// `allowed OR refuse(…)`: NULL is refused like FALSE.
fn or_refuse(allowed: Expr, relation: &RelationDescriptor, policy: Option<&str>, met: Met) -> Expr {
    let text = |value: Datum| Expr::Const { value, ty: DataType::TEXT };
    let (there, merging) = (truth(!matches!(met, Met::New)), truth(matches!(met, Met::Merging)));
    let args = vec![text(Datum::text(&relation.name)), text(policy.map_or(Datum::Null, Datum::text)), there, merging];
    Expr::Or(vec![allowed, Expr::Call { function: FunctionRef(&policy::REFUSE), args, ty: DataType::BOOL }])
}
