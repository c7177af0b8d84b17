//! One SELECT.
//!
//! ```text
//!   FROM → WHERE → Aggregate → HAVING → Window… → ProjectSet → Project → DISTINCT → Sort → Limit
//! ```
//! With ORDER BY, set-returning and volatile items that are not sorted by are computed after the sort and DISTINCT ON.
//!
//! Expressions of the select list, HAVING and ORDER BY are bound over FROM first, with aggregate and window calls replaced by columns
//! of their own; then, if the query groups, everything else in them must be made of group columns (`regroup`).

use std::collections::BTreeMap;

use sqlparser::ast::{self, Distinct, SelectItem, Spanned};
use sqlparser::tokenizer::Span;

use super::names;
use super::query::{Output, Tail};
use super::row_subquery::bare;
use super::scope::{Scope, SetCall};
use super::{Binder, MAX_COLUMNS};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::Volatility;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::types::DataType;

pub(super) struct Item {
    pub expr: Expr,
    pub name: String,
}

/// An expression of ORDER BY or DISTINCT ON.
pub(super) enum Key {
    /// The item of the select list at this position: its value, not another evaluation of its expression.
    Item(usize),
    /// An expression that the select list does not have.
    Own(Expr),
}

impl Key {
    pub(crate) fn own_expr(&mut self) -> Option<&mut Expr> {
        match self {
            Key::Item(_) => None,
            Key::Own(expr) => Some(expr),
        }
    }

    fn expr<'e>(&'e self, items: &'e [Item]) -> &'e Expr {
        match self {
            Key::Item(at) => &items[*at].expr,
            Key::Own(expr) => expr,
        }
    }
}

/// An element of ORDER BY.
struct OrderKey {
    key: Key,
    descending: bool,
    nulls_first: bool,
    bytewise: bool,
    span: Span,
}

impl OrderKey {
    fn by(&self, expr: Expr) -> SortKey {
        let expr = if self.bytewise { super::sort_operator::bytes_of(expr) } else { expr };
        SortKey { expr, descending: self.descending, nulls_first: self.nulls_first }
    }
}

/// What a SELECT does after its groups and windows.
struct SelectOutput {
    items: Vec<Item>,
    sets: Vec<SetCall>,
    order: Vec<OrderKey>,
    /// DISTINCT ON.
    on: Vec<Key>,
    /// DISTINCT over all items.
    distinct: bool,
}

impl SelectOutput {
    fn keys(&self) -> impl Iterator<Item = &Key> {
        self.order.iter().map(|order| &order.key).chain(&self.on)
    }
}

impl Binder<'_> {
    pub(super) fn select(&mut self, s: &ast::Select, tail: Tail<'_>, resolve: bool) -> Result<(Rel, Output)> {
        if let Some(into) = &s.into {
            return self.unsupported(into.targets.first().map_or_else(Span::empty, Spanned::span), "SELECT INTO here");
        }
        self.scopes.push(Scope::default());
        let depth = self.scopes.len();
        let result = self.select_inner(s, tail, resolve);
        self.scopes.truncate(depth - 1);
        result
    }

    pub(super) fn scope(&mut self) -> Result<&mut Scope> {
        self.scopes.last_mut().ok_or_else(|| SqlError::internal("no scope"))
    }

    pub(super) fn restricted<T>(&mut self, place: &'static str, bind: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let scope = self.scope()?;
        let saved = (scope.no_aggregates.replace(place), scope.no_windows.replace(place), scope.no_sets.replace(place));
        let result = bind(self);
        let scope = self.scope()?;
        (scope.no_aggregates, scope.no_windows, scope.no_sets) = saved;
        result
    }

    fn select_inner(&mut self, s: &ast::Select, mut tail: Tail<'_>, resolve: bool) -> Result<(Rel, Output)> {
        self.scope()?.cursor_members = s.projection.last().filter(|item| is_row_key(item)).map(|_| Vec::new());
        let around = std::mem::replace(&mut self.from_locks, tail.locks.clone());
        let from = self.bind_from(&s.from);
        self.from_locks = around;
        let mut rel = from?;

        for ast::NamedWindowDefinition(name, spec) in &s.named_window {
            let spec = match spec {
                ast::NamedWindowExpr::WindowSpec(spec) => spec.clone_tree(),
                ast::NamedWindowExpr::NamedWindow(base) => {
                    ast::WindowSpec { window_name: Some(base.clone()), partition_by: vec![], order_by: vec![], window_frame: None }
                }
            };
            let scope = self.scope()?;
            if scope.named_windows.iter().any(|w| w.0 == name.value) {
                return self.fail(name.span, SqlState::WINDOWING_ERROR, format!("window \"{}\" is already defined", name.value));
            }
            scope.named_windows.push((name.value.clone(), spec));
        }
        let distinct = !matches!(s.distinct, None | Some(Distinct::All));
        if distinct || matches!(&s.group_by, ast::GroupByExpr::Expressions(exprs, _) if !exprs.is_empty()) {
            self.scope()?.written_subqueries = Some(BTreeMap::new());
        }
        self.scope()?.has_grouping_sets = super::group::has_sets(&s.group_by);
        let (condition, mut items) =
            self.reversed_for_parameters(|b| b.where_clause(s.selection.as_ref()), |b| b.select_list(&s.projection))?;
        if let Some(condition) = condition {
            rel = filter(rel, condition);
        }
        self.note_star_name(&s.projection, &items);
        if resolve || matches!(s.distinct, Some(Distinct::Distinct)) {
            for item in &mut items {
                let e = std::mem::replace(&mut item.expr, Self::null(DataType::TEXT));
                item.expr = self.settle(e)?;
            }
        }
        let (grouping, (having, mut order)) = self.reversed_for_parameters(
            |b| b.group_by(&s.group_by, &items),
            |b| Ok((b.having_clause(s.having.as_ref())?, b.order_by(&tail.order, &items)?)),
        )?;
        let mut on = match &s.distinct {
            Some(Distinct::On(exprs)) => exprs.iter().map(|e| self.key(e, &items, "DISTINCT ON")).collect::<Result<_>>()?,
            _ => Vec::new(),
        };
        self.bind_limits(&mut tail)?;
        self.bind_unused_windows()?;
        let scope = self.scope()?;
        let (mut windows, sets) = (std::mem::take(&mut scope.windows), std::mem::take(&mut scope.sets));
        let (aggregates, groupings) = (std::mem::take(&mut scope.aggregates), std::mem::take(&mut scope.grouping));
        let grouped = grouping.is_some() || !aggregates.is_empty() || having.is_some() || !groupings.is_empty();
        if let Some(clause) = tail.locks.first() {
            let what = if distinct || !on.is_empty() {
                Some("DISTINCT clause")
            } else if grouping.is_some() {
                Some("GROUP BY clause")
            } else if having.is_some() {
                Some("HAVING clause")
            } else if grouped {
                Some("aggregate functions")
            } else if !windows.is_empty() {
                Some("window functions")
            } else if !sets.is_empty() {
                Some("set-returning functions in the target list")
            } else {
                None
            };
            if let Some(what) = what {
                return clause.not_allowed_with(what);
            }
        }
        if tail.locks.is_empty() && !grouped {
            items.extend(self.unlocked_cursor_keys());
        }
        let mut sets = sets;
        if grouped {
            let grouping = grouping.unwrap_or_default();
            let below;
            (below, sets) = self.sets_used_by(grouping.groups.iter().map(|group| &group.1), sets);
            rel = self.with_sets(rel, below);
            let keys = order.iter_mut().map(|order| &mut order.key).chain(&mut on).collect();
            rel = self.aggregate(rel, grouping, aggregates, groupings, having, &mut items, keys, &mut windows, &mut sets)?;
        }
        // Set-returning calls in the keys of windows come before the windows.
        let keys = windows.iter().flat_map(|w| w.partition.iter().chain(w.order.iter().map(|key| &key.expr)));
        let below;
        (below, sets) = self.sets_used_by(keys, sets);
        rel = self.with_sets(rel, below);
        let keys = order.iter_mut().map(|order| &mut order.key).chain(&mut on).filter_map(Key::own_expr);
        let users = items.iter_mut().map(|item| &mut item.expr).chain(keys).collect();
        self.compute_volatile_keys(&mut rel, &mut windows, users);
        windows.iter_mut().flat_map(|window| &mut window.call.filter).for_each(|filter| self.compute_if_volatile(&mut rel, filter));
        for group in group_windows(windows) {
            let calls = group.iter().map(|w| (w.col, w.call.clone())).collect();
            let Some(first) = group.into_iter().next() else { continue };
            rel = Rel::Window { input: Box::new(rel), partition: first.partition, order: first.order, calls };
        }
        let select = SelectOutput { items, sets, order, distinct: distinct && on.is_empty(), on };
        if tail.locks.is_empty() { self.output(rel, select, tail) } else { self.locked_output(rel, select, tail) }
    }

    /// WHERE, whose expressions are never matched with groups.
    fn where_clause(&mut self, condition: Option<&ast::Expr>) -> Result<Option<Expr>> {
        let Some(e) = condition else { return Ok(None) };
        let scope = self.scope()?;
        let saved = (scope.written_subqueries.take(), std::mem::take(&mut scope.has_grouping_sets));
        let bound = self.restricted("WHERE", |b| b.expr(e).and_then(|x| b.boolean(x, "WHERE", e.span())));
        let scope = self.scope()?;
        (scope.written_subqueries, scope.has_grouping_sets) = saved;
        bound.map(Some)
    }

    fn having_clause(&mut self, condition: Option<&ast::Expr>) -> Result<Option<Expr>> {
        let Some(e) = condition else { return Ok(None) };
        let scope = self.scope()?;
        let saved = (scope.no_windows.replace("HAVING"), scope.no_sets.replace("HAVING"));
        let bound = self.expr(e).and_then(|x| self.boolean(x, "HAVING", e.span()));
        let scope = self.scope()?;
        (scope.no_windows, scope.no_sets) = saved;
        bound.map(Some)
    }

    /// A WINDOW clause that no call uses is checked all the same, and an aggregate in it makes the query group.
    fn bind_unused_windows(&mut self) -> Result<()> {
        let scope = self.scope()?;
        let unused: Vec<_> = scope
            .named_windows
            .iter()
            .filter(|(name, _)| !scope.used_windows.contains(name))
            .map(|(name, spec)| (name.clone(), spec.clone_tree()))
            .collect();
        for (_, spec) in &unused {
            for e in spec.partition_by.iter().chain(spec.order_by.iter().map(|key| &key.expr)) {
                let saved = self.scope()?.no_windows.replace("window definitions");
                self.expr(e)?;
                self.scope()?.no_windows = saved;
            }
        }
        Ok(())
    }

    /// Set-returning calls; one whose arguments hold others stands above them.
    pub(super) fn with_sets(&self, mut rel: Rel, mut sets: Vec<SetCall>) -> Rel {
        while !sets.is_empty() {
            let made: Vec<ColId> = sets.iter().map(|s| s.0).collect();
            let waits = |call: &SetCall| {
                let mut used = ColSet::default();
                call.2.iter().for_each(|arg| columns_of(arg, &self.subqueries, &mut used));
                made.iter().any(|col| used.contains(col))
            };
            let (above, now) = sets.into_iter().partition(waits);
            rel = Rel::ProjectSet { input: Box::new(rel), sets: now };
            sets = above;
        }
        rel
    }

    /// Locks come after the sort and before the limit; projecting comes last, so that the sort keys are over FROM's columns.
    fn locked_output(&mut self, mut rel: Rel, mut select: SelectOutput, tail: Tail<'_>) -> Result<(Rel, Output)> {
        let mut targets = self.lock_targets(&tail.locks)?;
        rel = self.lift_locks(rel, &mut targets);
        if self.scope()?.cursor_members.is_some() {
            let sources: Vec<_> = targets.iter().map(|target| (target.table.clone(), target.cols.clone())).collect();
            select.items.extend(self.cursor_keys(&sources));
        }
        for order in &mut select.order {
            match &mut order.key {
                Key::Item(at) => self.compute_if_volatile(&mut rel, &mut select.items[*at].expr),
                Key::Own(expr) => self.compute_if_volatile(&mut rel, expr),
            }
        }
        let local: ColSet = rel.outputs().into_iter().collect();
        let (mut exprs, mut output) = (Vec::new(), Vec::new());
        for item in &select.items {
            output.push((self.output_column(&local, &mut exprs, &item.expr, &item.name), item.name.clone()));
        }
        let keys: Vec<SortKey> = select.order.iter().map(|order| order.by(order.key.expr(&select.items).clone())).collect();
        if !keys.is_empty() {
            rel = Rel::Sort { input: Box::new(rel), keys: keys.clone() };
        }
        let unchanged = self.unchanged_conditions(&targets);
        rel = Rel::Lock { input: Box::new(rel), targets };
        if !unchanged.is_empty() {
            rel = Rel::Filter { input: Box::new(rel), preds: unchanged };
        }
        if tail.offset.is_some() {
            // A volatile item runs for the rows that OFFSET skips, too.
            exprs.iter_mut().for_each(|(_, item)| self.compute_if_volatile(&mut rel, item));
        }
        rel = limit(rel, tail, keys)?;
        Ok((Rel::Project { input: Box::new(rel), exprs }, output))
    }

    /// Project, DISTINCT, Sort, DISTINCT ON, Limit.
    fn output(&mut self, mut rel: Rel, mut select: SelectOutput, tail: Tail<'_>) -> Result<(Rel, Output)> {
        let may_wait = !select.order.is_empty() && !select.distinct;
        let set_columns: ColSet = select.sets.iter().map(|set| set.0).collect();
        let has_sets = |b: &Self, e: &Expr| !set_columns.is_empty() && !columns(e, &b.subqueries).is_disjoint(&set_columns);
        if !may_wait || select.keys().any(|key| has_sets(self, key.expr(&select.items))) {
            rel = self.with_sets(rel, std::mem::take(&mut select.sets));
            let sorted: Vec<usize> = select.keys().filter_map(|key| if let Key::Item(at) = key { Some(*at) } else { None }).collect();
            self.compute_items_beside_sets(&mut rel, &set_columns, &mut select.items, may_wait.then_some(&sorted[..]));
        }
        let local: ColSet = rel.outputs().into_iter().collect();
        let (mut exprs, mut late, mut output) = (Vec::new(), Vec::new(), Vec::new());
        for (at, item) in select.items.iter().enumerate() {
            let is_key = || select.keys().any(|key| matches!(key, Key::Item(item) if *item == at));
            // A volatile item (`nextval`, `pg_advisory_lock`) runs only for the rows that are returned.
            let waits = may_wait && volatile(&item.expr) && !is_key() || !select.sets.is_empty() && has_sets(self, &item.expr);
            let id = match waits {
                true => self.output_column(&set_columns, &mut late, &item.expr, &item.name),
                false => self.output_column(&local, &mut exprs, &item.expr, &item.name),
            };
            output.push((id, item.name.clone()));
        }
        let visible = exprs.len();
        let (mut keys, on) = self.sort_columns(&select, &output, &local, &mut exprs)?;
        let mut used = ColSet::default();
        let computed_late = late.iter().map(|(_, e)| e).chain(select.sets.iter().flat_map(|set| &set.2));
        computed_late.for_each(|e| columns_of(e, &self.subqueries, &mut used));
        for id in used.into_iter().filter(|id| local.contains(id)) {
            self.output_column(&local, &mut exprs, &Expr::Column { ordinal: id, ty: self.cols[id].ty }, "?late?");
        }
        let cols: Vec<ColId> = exprs.iter().map(|e| e.0).collect();
        rel = Rel::Project { input: Box::new(rel), exprs };
        if select.distinct {
            if cols.iter().any(|id| self.cols[*id].ty == DataType::JSON) {
                return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, "could not identify an equality operator for type json"));
            }
            rel = Rel::Distinct { input: Box::new(rel), cols: cols.clone() };
        }
        if !keys.is_empty() {
            rel = Rel::Sort { input: Box::new(rel), keys: keys.clone() };
        }
        if !on.is_empty() {
            rel = Rel::DistinctOn { input: Box::new(rel), keys: on };
        }
        rel = self.with_sets(rel, select.sets);
        self.compute_beside_sets(&mut rel, &set_columns, late.iter_mut().map(|(_, item)| (item, true)).collect());
        if tail.offset.is_some() && late.iter().any(|(_, e)| volatile(e)) {
            // It runs for the rows that OFFSET skips, too.
            let exprs = cols.iter().map(|c| (*c, self.column_expr(*c))).chain(late.iter().cloned()).collect();
            late.iter_mut().for_each(|(id, e)| *e = self.column_expr(*id));
            rel = Rel::Project { input: Box::new(rel), exprs };
        }
        // Rows tie by ORDER BY alone, without the keys that DISTINCT ON has added.
        keys.truncate(select.order.len());
        rel = limit(rel, tail, keys)?;
        if cols.len() > visible || !late.is_empty() {
            let kept = cols[..visible].iter().map(|c| (*c, self.column_expr(*c))).chain(late).collect();
            rel = Rel::Project { input: Box::new(rel), exprs: kept };
        }
        Ok((rel, output))
    }

    /// The sort keys and the keys of DISTINCT ON as columns. Adds to `exprs` those that the select list lacks.
    fn sort_columns(
        &mut self,
        select: &SelectOutput,
        output: &Output,
        local: &ColSet,
        exprs: &mut Vec<(ColId, Expr)>,
    ) -> Result<(Vec<SortKey>, Vec<Expr>)> {
        let visible = exprs.len();
        let mut column = |b: &mut Self, key: &Key, name: &str| {
            let id = match key {
                Key::Item(at) => output[*at].0,
                // ORDER BY and DISTINCT ON share a value, even a volatile one.
                Key::Own(e) => match exprs.iter().find(|x| same(&x.1, e) && !matches!(e, Expr::Column { .. })) {
                    Some((id, _)) => *id,
                    None => b.output_column(local, exprs, e, name),
                },
            };
            (b.column_expr(id), exprs.len() > visible)
        };
        let mut keys = Vec::new();
        for order in &select.order {
            // Sorting by a constant of the list changes nothing.
            if select.distinct
                && matches!(order.key, Key::Item(at) if matches!(select.items[at].expr, Expr::Const { .. } | Expr::Param { .. }))
            {
                continue;
            }
            let (expr, is_extra) = column(self, &order.key, "?sort?");
            if is_extra && select.distinct {
                let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
                return self.fail(order.span, SqlState::INVALID_COLUMN_REFERENCE, message);
            }
            keys.push(order.by(expr));
        }
        let on: Vec<Expr> = select.on.iter().map(|key| column(self, key, "?on?").0).collect();
        if !on.is_empty() {
            self.check_distinct_on(&on, &mut keys)?;
        }
        Ok((keys, on))
    }

    /// ORDER BY must begin with the DISTINCT ON expressions, in any order; those it lacks are sorted by last.
    fn check_distinct_on(&mut self, on: &[Expr], keys: &mut Vec<SortKey>) -> Result<()> {
        let is_on = |e: &Expr| on.iter().any(|o| same(o, e));
        let leading = keys.iter().take_while(|k| is_on(&k.expr)).count();
        let all = on.iter().all(|o| keys[..leading].iter().any(|k| same(&k.expr, o)));
        if !all && leading < keys.len() {
            return Err(SqlError::new(
                SqlState::INVALID_COLUMN_REFERENCE,
                "SELECT DISTINCT ON expressions must match initial ORDER BY expressions",
            ));
        }
        for o in on {
            if !keys.iter().any(|k| same(&k.expr, o)) {
                keys.push(SortKey { expr: o.clone(), descending: false, nulls_first: false });
            }
        }
        Ok(())
    }

    /// The output column of an expression: a plain column is itself, an expression that is there already is shared.
    fn output_column(&mut self, local: &ColSet, exprs: &mut Vec<(ColId, Expr)>, e: &Expr, name: &str) -> ColId {
        // A column of an enclosing query gets a number of its own: as an output of this one it is another column.
        if let Expr::Column { ordinal, .. } = e
            && local.contains(ordinal)
        {
            if !exprs.iter().any(|x| x.0 == *ordinal) {
                exprs.push((*ordinal, e.clone()));
            }
            return *ordinal;
        }
        if !volatile(e)
            && !matches!(e, Expr::Const { .. } | Expr::Param { .. })
            && let Some((id, _)) = exprs.iter().find(|x| same(&x.1, e))
        {
            return *id;
        }
        let id = self.new_column(e, name);
        exprs.push((id, self.as_output(e.clone())));
        id
    }

    fn new_column(&mut self, e: &Expr, name: &str) -> ColId {
        self.column_for(name, e)
    }

    fn select_list(&mut self, projection: &[SelectItem]) -> Result<Vec<Item>> {
        let mut items = Vec::new();
        for item in projection {
            match item {
                _ if is_row_key(item) => {}
                SelectItem::UnnamedExpr(e) if self.is_star_in_parentheses(e) => {
                    let columns = self.expanded(bare(e))?.unwrap_or_default();
                    self.check_recorded_star(bare(e))?;
                    items.extend(columns.into_iter().map(|(name, expr)| Item { expr, name }));
                }
                SelectItem::UnnamedExpr(e) => {
                    let expr = self.item_value(e, &items)?;
                    let name = names::column_name(e, &self.star_names);
                    items.push(Item { expr, name });
                }
                SelectItem::ExprWithAlias { expr: e, alias } => {
                    let expr = self.item_value(e, &items)?;
                    items.push(Item { expr, name: alias.value.clone() });
                }
                SelectItem::Wildcard(options) => {
                    let scope = self.scope()?;
                    let star: Vec<_> = scope.star.iter().filter(|col| col.is_known()).cloned().collect();
                    // A table may have no columns.
                    if star.is_empty() && scope.entries.is_empty() {
                        return self.fail(item.span(), SqlState::SYNTAX_ERROR, "SELECT * with no tables specified is not valid");
                    }
                    self.record_star(options.wildcard_token.0.span, &star);
                    for col in star {
                        self.asked.read(col.id);
                        items.push(Item { expr: self.column_expr(col.id), name: col.name });
                    }
                }
                SelectItem::QualifiedWildcard(ast::SelectItemQualifiedWildcardKind::ObjectName(name), options) => {
                    if let Some(fields) = self.variable_fields(name)? {
                        items.extend(fields.into_iter().map(|(name, expr)| Item { expr, name }));
                        continue;
                    }
                    let mut entry = self.relation_in_sight(name)?;
                    entry.cols.retain(|col| col.is_known());
                    self.record_star(options.wildcard_token.0.span, &entry.cols);
                    for col in entry.cols {
                        self.asked.read(col.id);
                        items.push(Item { expr: self.column_expr(col.id), name: col.name });
                    }
                }
                // `(r).*`: the fields of a record.
                SelectItem::QualifiedWildcard(ast::SelectItemQualifiedWildcardKind::Expr(e), _) => {
                    self.record_row_access(e, None);
                    let value = self.expr(e)?;
                    let fields = match self.columns_named(e, &value) {
                        Some(columns) => columns,
                        None => self.fields_of(value, e.span())?,
                    };
                    items.extend(fields.into_iter().map(|(name, expr)| Item { expr, name }));
                }
                other => return self.unsupported(other.span(), "this select item"),
            }
            if items.len() > MAX_COLUMNS {
                return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, format!("target lists can have at most {MAX_COLUMNS} entries")));
            }
        }
        Ok(items)
    }

    /// Binds an item. A volatile set-returning call that is a whole item runs by itself, even if an `earlier` item is the same call.
    fn item_value(&mut self, e: &ast::Expr, earlier: &[Item]) -> Result<Expr> {
        let value = self.expr(e)?;
        let Expr::Column { ordinal, .. } = value else { return Ok(value) };
        let is_repeated = |set: &&SetCall| {
            set.0 == ordinal && set.1.0.volatility == Volatility::Volatile && earlier.iter().any(|item| same(&item.expr, &value))
        };
        let Some((_, function, args, ty)) = self.scope()?.sets.iter().find(is_repeated).cloned() else { return Ok(value) };
        let id = self.column_for(self.cols[ordinal].name.clone(), &value);
        self.scope()?.sets.push((id, function, args, ty));
        Ok(self.column_expr(id))
    }

    /// RETURNING: a select list over the scope on top.
    pub(super) fn returning(&mut self, items: &[SelectItem]) -> Result<(Vec<(ColId, Expr)>, Output)> {
        let items = self.restricted("RETURNING", |b| b.select_list(items))?;
        let (mut exprs, mut output) = (Vec::new(), Vec::new());
        for item in items {
            let expr = self.settle(item.expr)?;
            let id = self.column_for(item.name.clone(), &expr);
            if let Expr::Column { ordinal, .. } = &expr {
                let (origin, typmod) = (self.cols[*ordinal].origin, self.cols[*ordinal].typmod);
                self.cols[id].origin = origin;
                self.cols[id].typmod = typmod;
            }
            exprs.push((id, expr));
            output.push((id, item.name));
        }
        Ok((exprs, output))
    }

    /// Notes the name of the first column of a select list that begins with a star.
    fn note_star_name(&mut self, projection: &[SelectItem], items: &[Item]) {
        let (Some(star @ (SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))), Some(first)) = (projection.first(), items.first())
        else {
            return;
        };
        let at = star.span().start;
        self.star_names.insert(at, first.name.clone());
        if let Some(recording) = self.recorder() {
            recording.star_names.insert(at, first.name.clone());
        }
    }

    fn order_by(&mut self, keys: &[&ast::OrderByExpr], items: &[Item]) -> Result<Vec<OrderKey>> {
        let mut out = Vec::new();
        for element in keys {
            let span = element.expr.span();
            let key = self.key(&element.expr, items, "ORDER BY")?;
            let SortKey { descending, nulls_first, .. } = self.sort_key(key.expr(items).clone(), &element.options, span)?;
            out.push(OrderKey { key, descending, nulls_first, bytewise: super::sort_operator::is_bytewise(&element.options), span });
        }
        Ok(out)
    }

    /// The item that a position or an output name means, else the first item with an equal expression, else the expression.
    fn key(&mut self, e: &ast::Expr, items: &[Item], clause: &str) -> Result<Key> {
        if let Some(at) = self.item_position(e, items, clause)? {
            return Ok(Key::Item(at));
        }
        let bound = self.expr(e)?;
        let bound = self.settle(bound)?;
        Ok(items.iter().position(|item| same(&item.expr, &bound)).map_or(Key::Own(bound), Key::Item))
    }

    pub(super) fn item_position(&self, e: &ast::Expr, items: &[Item], clause: &str) -> Result<Option<usize>> {
        let e = bare(e);
        // Same names with the same expression are no ambiguity: number the distinct ones.
        let mut distinct: Vec<&Expr> = Vec::new();
        let wanted =
            |i: &Item| matches!(e, ast::Expr::Identifier(ident) if ident.value == i.name) || !matches!(e, ast::Expr::Identifier(_));
        let names: Vec<(ColId, String)> = items
            .iter()
            .map(|i| {
                if !wanted(i) {
                    return (usize::MAX, i.name.clone());
                }
                let at = distinct.iter().position(|d| same(d, &i.expr)).unwrap_or_else(|| {
                    distinct.push(&i.expr);
                    distinct.len() - 1
                });
                (at, i.name.clone())
            })
            .collect();
        self.output_position(e, &names, clause)
    }
}

/// Whether an item asks for the keys of a cursor's rows.
fn is_row_key(item: &SelectItem) -> bool {
    matches!(item, SelectItem::UnnamedExpr(e) if matches!(ExprNode::of(e), Some(ExprNode::RowKey)))
}

pub(super) fn filter(rel: Rel, pred: Expr) -> Rel {
    let mut preds = Vec::new();
    conjuncts(pred, &mut preds);
    Rel::Filter { input: Box::new(rel), preds }
}

fn limit(rel: Rel, tail: Tail<'_>, keys: Vec<SortKey>) -> Result<Rel> {
    if tail.limit.is_none() && tail.offset.is_none() {
        return Ok(rel);
    }
    Ok(Rel::Limit { input: Box::new(rel), limit: tail.limit, offset: tail.offset, with_ties: tail.with_ties.then_some(keys) })
}

/// Calls with the same window are computed together.
fn group_windows(windows: Vec<super::scope::PendingWindow>) -> Vec<Vec<super::scope::PendingWindow>> {
    let mut out: Vec<(String, Vec<super::scope::PendingWindow>)> = Vec::new();
    for w in windows {
        let key = format!("{:?}{:?}", w.partition, w.order);
        match out.iter_mut().find(|o| o.0 == key) {
            Some((_, group)) => group.push(w),
            None => out.push((key, vec![w])),
        }
    }
    out.into_iter().map(|o| o.1).collect()
}
