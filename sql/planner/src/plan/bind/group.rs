//! GROUP BY, grouping sets, and what may stand beside an aggregate.
//!
//! As in PostgreSQL, an element of GROUP BY is an item of the select list: the one that it names by position or alias, or else the
//! first equal one. That item is the group, by identity. Other expressions are matched with groups by equality, but constants
//! never are: in `SELECT 1, sum(n) + 1 … GROUP BY ROLLUP (1)` only the first `1` becomes NULL.

use sqlparser::ast::{self, GroupByExpr, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::scope::{RelEntry, RelKind, RowSource, ScopeCol, SetCall};
use super::select::{Item, Key, filter};
use crate::catalog::descriptor::IndexState;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{Volatility, resolve_function};
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::logical::*;
use crate::plan::node::*;
use crate::types::DataType;

/// What a query groups by.
#[derive(Default)]
pub(super) struct Grouping {
    pub groups: Vec<(ColId, Expr)>,
    pub sets: Vec<Vec<usize>>,
    /// Items of the select list that are groups: position and group column.
    items: Vec<(usize, ColId)>,
    /// Columns of FROM that subqueries read, with the group columns that hold their values.
    read_by_subqueries: Vec<(ColId, ColId)>,
    /// Columns of FROM that are taken from any row of the group, with the columns that hold these values.
    sampled: Vec<(ColId, ColId)>,
}

/// An element of GROUP BY, and the item of the select list that it is.
struct Group {
    expr: Expr,
    item: Option<usize>,
}

/// Whether constant folding leaves a single value of an expression.
fn is_constant(expr: &Expr) -> bool {
    !any(expr, &|e| match e {
        Expr::Column { .. } | Expr::Subquery { .. } => true,
        Expr::Call { function, .. } | Expr::ExecutorCall { function, .. } => function.0.volatility != Volatility::Immutable,
        // The constraints of a domain can change, so PostgreSQL checks them at run time.
        Expr::Domain { checks, .. } => checks.not_null || !checks.conditions.is_empty(),
        _ => false,
    })
}

/// Grouping sets of one query (PostgreSQL's limit).
const MAX_SETS: usize = 4096;

fn is_special(e: &ast::Expr) -> bool {
    matches!(e, ast::Expr::GroupingSets(_) | ast::Expr::Rollup(_) | ast::Expr::Cube(_))
}

/// Whether the clause has grouping sets.
pub(super) fn has_sets(group_by: &GroupByExpr) -> bool {
    let is_set =
        |e: &ast::Expr| is_special(e) || matches!(ExprNode::of(e), Some(ExprNode::DistinctGrouping { first }) if is_special(first));
    matches!(group_by, GroupByExpr::Expressions(exprs, _) if exprs.iter().any(is_set))
}

impl Binder<'_> {
    pub(super) fn group_by(&mut self, group_by: &GroupByExpr, items: &[Item]) -> Result<Option<Grouping>> {
        let GroupByExpr::Expressions(exprs, _) = group_by else { return Err(SqlError::internal("GROUP BY without expressions")) };
        if exprs.is_empty() {
            return Ok(None);
        }
        let distinct =
            if let Some(ExprNode::DistinctGrouping { first }) = exprs.first().and_then(ExprNode::of) { Some(first) } else { None };
        let exprs: Vec<&ast::Expr> = distinct.into_iter().chain(exprs.iter().skip(usize::from(distinct.is_some()))).collect();
        let special = exprs.iter().any(|e| is_special(e) || matches!(e, ast::Expr::Tuple(t) if t.is_empty()));
        let mut groups: Vec<Group> = Vec::new();
        let mut sets: Vec<Vec<usize>> = vec![Vec::new()];
        for e in exprs {
            let options = self.group_options(e, items, &mut groups)?;
            if sets.len() * options.len() > MAX_SETS {
                return self.fail(e.span(), SqlState::STATEMENT_TOO_COMPLEX, "too many grouping sets present (maximum 4096)");
            }
            sets = sets.iter().flat_map(|s| options.iter().map(move |o| [s.clone(), o.clone()].concat())).collect();
        }
        for set in &mut sets {
            set.sort_unstable();
            set.dedup();
        }
        if distinct.is_some() {
            let mut seen = Vec::with_capacity(sets.len());
            sets.retain(|s| {
                !seen.contains(s) && {
                    seen.push(s.clone());
                    true
                }
            });
        }
        if !special {
            sets.clear();
        }
        let mut grouping = Grouping { sets, ..Grouping::default() };
        for Group { expr, item } in groups {
            // Without grouping sets, equal expressions have equal values in every row.
            let equal = grouping.groups.iter().find(|g| !special && same(&g.1, &expr) && !volatile(&expr)).map(|g| g.0);
            let id = equal.unwrap_or_else(|| match &expr {
                Expr::Column { ordinal, .. } if !special && self.is_local(*ordinal) => *ordinal,
                _ => self.column_for("?group?", &expr),
            });
            if equal.is_none() {
                grouping.groups.push((id, expr));
            }
            grouping.items.extend(item.map(|item| (item, id)));
        }
        Ok(Some(grouping))
    }

    /// The set-returning calls that these expressions use, and the others.
    pub(super) fn sets_used_by<'e>(&self, exprs: impl Iterator<Item = &'e Expr>, sets: Vec<SetCall>) -> (Vec<SetCall>, Vec<SetCall>) {
        let mut used = ColSet::default();
        exprs.for_each(|e| columns_of(e, &self.subqueries, &mut used));
        // Arguments may hold further ones.
        let mut known = usize::MAX;
        while known != used.len() {
            known = used.len();
            for set in &sets {
                if used.contains(&set.0) {
                    set.2.iter().for_each(|arg| columns_of(arg, &self.subqueries, &mut used));
                }
            }
        }
        sets.into_iter().partition(|set| used.contains(&set.0))
    }

    /// The sets that an element of GROUP BY stands for.
    fn group_options(&mut self, e: &ast::Expr, items: &[Item], groups: &mut Vec<Group>) -> Result<Vec<Vec<usize>>> {
        let mut parts = |b: &mut Self, list: &[Vec<ast::Expr>]| -> Result<Vec<Vec<usize>>> {
            list.iter().map(|set| b.group_set(set, items, groups)).collect()
        };
        match e {
            ast::Expr::GroupingSets(list) => {
                let mut out = Vec::new();
                for set in list {
                    match &set[..] {
                        [one] if is_special(one) => out.extend(self.group_options(one, items, groups)?),
                        _ => out.push(self.group_set(set, items, groups)?),
                    }
                }
                Ok(out)
            }
            ast::Expr::Rollup(list) => {
                let parts = parts(self, list)?;
                Ok((0..=parts.len()).rev().map(|n| parts[..n].concat()).collect())
            }
            ast::Expr::Cube(list) => {
                let parts = parts(self, list)?;
                if parts.len() > 12 {
                    return self.fail(e.span(), SqlState::TOO_MANY_COLUMNS, "CUBE is limited to 12 elements");
                }
                let n = parts.len();
                let chosen = |mask: usize| (0..n).filter(move |i| mask >> (n - 1 - i) & 1 == 1);
                Ok((0..1usize << n).rev().map(|mask| chosen(mask).flat_map(|i| parts[i].clone()).collect()).collect())
            }
            ast::Expr::Tuple(list) => Ok(vec![self.group_set(list, items, groups)?]),
            one => Ok(vec![self.group_set(std::slice::from_ref(one), items, groups)?]),
        }
    }

    /// Whether a column is of this query's own FROM.
    fn is_local(&self, id: ColId) -> bool {
        self.scopes.last().is_some_and(|scope| scope.owns(id))
    }

    fn group_set(&mut self, set: &[ast::Expr], items: &[Item], groups: &mut Vec<Group>) -> Result<Vec<usize>> {
        let mut out = Vec::new();
        for e in set {
            let e = super::row_subquery::bare(e);
            if let ast::Expr::Tuple(inner) = e {
                out.extend(self.group_set(inner, items, groups)?);
                continue;
            }
            let bound = self.group_expr(e, items)?;
            let at = match groups.iter().position(|g| g.item == bound.item && same(&g.expr, &bound.expr)) {
                Some(at) => at,
                None => {
                    groups.push(bound);
                    groups.len() - 1
                }
            };
            out.push(at);
        }
        Ok(out)
    }

    /// An ordinal, an input column, an output name, or an expression: in this order.
    fn group_expr(&mut self, e: &ast::Expr, items: &[Item]) -> Result<Group> {
        let names: Vec<(ColId, String)> = items.iter().map(|i| (0, i.name.clone())).collect();
        let refuse = |b: &Self, bound: &Expr| -> Result<()> {
            let scope = b.scopes.last();
            let is = |ids: Vec<ColId>| any(bound, &|x| matches!(x, Expr::Column { ordinal, .. } if ids.contains(ordinal)));
            if scope.is_some_and(|s| is(s.aggregates.iter().map(|a| a.0).collect())) {
                return b.fail(e.span(), SqlState::GROUPING_ERROR, "aggregate functions are not allowed in GROUP BY");
            }
            if scope.is_some_and(|s| is(s.windows.iter().map(|w| w.col).collect())) {
                return b.fail(e.span(), SqlState::WINDOWING_ERROR, "window functions are not allowed in GROUP BY");
            }
            Ok(())
        };
        match e {
            ast::Expr::Value(v) if matches!(v.value, ast::Value::Number(..)) => {
                if let Some(n) = self.output_position(e, &names, "GROUP BY")? {
                    refuse(self, &items[n].expr)?;
                    return Ok(Group { expr: items[n].expr.clone(), item: Some(n) });
                }
            }
            ast::Expr::Identifier(ident) => {
                let is_table = |entry: &RelEntry| {
                    entry.oid.is_some_and(|oid| self.cx.catalog.relations.get(&oid).is_some_and(|r| r.table().is_some()))
                };
                let is_system =
                    |s: &super::Scope| ident.value == "tableoid" && s.entries.iter().filter(|e| e.oid.is_some()).map(is_table).eq([true]);
                let input = self.scopes.last().is_some_and(|s| s.star.iter().any(|c| c.name == ident.value) || is_system(s));
                if !input && let Some(n) = self.item_position(e, items, "GROUP BY")? {
                    refuse(self, &items[n].expr)?;
                    return Ok(Group { expr: items[n].expr.clone(), item: Some(n) });
                }
            }
            _ => {}
        }
        let bound = self.restricted("GROUP BY", |b| {
            b.scope()?.no_sets = None;
            b.expr(e)
        })?;
        let expr = self.settle(bound)?;
        Ok(Group { item: items.iter().position(|item| same(&item.expr, &expr)), expr })
    }

    #[allow(clippy::too_many_arguments)]
    pub(super) fn aggregate(
        &mut self,
        mut rel: Rel,
        mut grouping: Grouping,
        mut calls: Vec<(ColId, AggregateCall)>,
        groupings: Vec<(ColId, Vec<Expr>)>,
        having: Option<Expr>,
        items: &mut [Item],
        keys: Vec<&mut Key>,
        windows: &mut [super::scope::PendingWindow],
        set_calls: &mut [(ColId, FunctionRef, Vec<Expr>, DataType)],
    ) -> Result<Rel> {
        for (_, group) in &grouping.groups {
            if group.ty() == DataType::JSON {
                return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, "could not identify an equality operator for type json"));
            }
        }
        let local: ColSet = rel.outputs().into_iter().collect();
        let mut second_steps = self.split_ordered_sets(&mut calls);
        calls.iter_mut().for_each(|(_, call)| self.share_sorted_arguments(&mut rel, call));
        // A filter is read twice: it also guards the arguments.
        calls.iter_mut().flat_map(|(_, call)| &mut call.filter).for_each(|filter| self.compute_if_volatile(&mut rel, filter));
        let mut marks = Vec::new();
        for (id, args) in groupings {
            let ordinals =
                args.iter().map(|a| grouping.groups.iter().position(|g| same(&g.1, a))).collect::<Option<Vec<_>>>().ok_or_else(|| {
                    SqlError::new(
                        SqlState::GROUPING_ERROR,
                        "arguments to GROUPING must be grouping expressions of the associated query level",
                    )
                })?;
            marks.push((id, ordinals));
        }
        let mut having = having;
        let mut direct = std::mem::take(&mut self.scope()?.direct_arguments);
        direct.iter_mut().try_for_each(|argument| self.regroup(argument, &mut grouping, &local))?;
        // A direct argument is computed from the input rows, which do not show what a grouping set leaves out.
        let varies_by_set = |id: &ColId| grouping.is_left_out_of_a_set(*id) || marks.iter().any(|mark| mark.0 == *id);
        if direct.iter().any(|argument| columns(argument, &self.subqueries).iter().any(varies_by_set)) {
            return Err(SqlError::unsupported("a direct argument of an ordered-set aggregate that depends on the grouping set"));
        }
        for (item, id) in &grouping.items {
            items[*item].expr = self.column_expr(*id);
        }
        {
            let mut exprs: Vec<&mut Expr> = items.iter_mut().map(|i| &mut i.expr).collect();
            exprs.extend(keys.into_iter().filter_map(Key::own_expr));
            exprs.extend(having.as_mut());
            exprs.extend(second_steps.iter_mut().map(|step| &mut step.1));
            for w in windows.iter_mut() {
                exprs.extend(w.partition.iter_mut());
                exprs.extend(w.order.iter_mut().map(|k| &mut k.expr));
                exprs.extend(w.call.args.iter_mut());
                exprs.extend(w.call.filter.as_mut());
            }
            for s in set_calls.iter_mut() {
                exprs.extend(s.2.iter_mut());
            }
            for e in exprs {
                self.regroup(e, &mut grouping, &local)?;
            }
        }
        for (id, sample) in &grouping.sampled {
            let (value, ty) = (self.column_expr(*id), self.cols[*id].ty);
            let function = FunctionRef(resolve_function("any_value", &[ty], false)?.def);
            calls.push((*sample, AggregateCall { function, args: vec![value], distinct: false, order: Vec::new(), filter: None, ty }));
        }
        let mut rel =
            Rel::Aggregate(Box::new(AggregateRel { input: rel, groups: grouping.groups, sets: grouping.sets, calls, grouping: marks }));
        if !grouping.read_by_subqueries.is_empty() {
            let outputs = rel.outputs().into_iter().map(|id| (id, id)).chain(grouping.read_by_subqueries);
            let exprs = outputs.map(|(id, from)| (id, Expr::Column { ordinal: from, ty: self.cols[from].ty })).collect();
            rel = Rel::Project { input: Box::new(rel), exprs };
        }
        let rel = self.with_second_steps(rel, second_steps);
        Ok(match having {
            Some(pred) => filter(rel, pred),
            None => rel,
        })
    }

    /// A volatile argument that an aggregate also sorts by is one value: `percentile_disc(0.5) WITHIN GROUP (ORDER BY random())`.
    fn share_sorted_arguments(&mut self, rel: &mut Rel, call: &mut AggregateCall) {
        for key in call.order.iter_mut().filter(|key| volatile(&key.expr)) {
            let Some(arg) = call.args.iter_mut().find(|arg| same(arg, &key.expr)) else { continue };
            if let Some(filter) = &mut call.filter {
                self.compute_if_volatile(rel, filter);
                *arg = Expr::Case { branches: vec![(filter.clone(), arg.clone())], otherwise: None, ty: arg.ty() };
            }
            self.compute_if_volatile(rel, arg);
            key.expr = arg.clone();
        }
    }

    /// Whether `e` is a domain's column that is converted implicitly, and `group` is the same conversion as a written cast.
    fn is_same_relabeling(&self, group: &Expr, e: &Expr) -> bool {
        let (Expr::Cast { input, to, typmod: -1, .. }, Expr::Column { ordinal, ty }) = (group, e) else { return false };
        to == ty && *ty != self.cols[*ordinal].ty && same(input, e)
    }

    /// Rewrites an expression over FROM into one over the groups.
    fn regroup(&mut self, e: &mut Expr, grouping: &mut Grouping, local: &ColSet) -> Result<()> {
        let is_group = |group: &&(ColId, Expr)| same(&group.1, e) || self.is_same_relabeling(&group.1, e);
        if let Some((id, _)) = grouping.groups.iter().find(is_group).filter(|_| !is_constant(e)) {
            *e = Expr::Column { ordinal: *id, ty: e.ty() };
            return Ok(());
        }
        if !grouping.sets.is_empty() && self.regroup_whole_row(e, grouping)? {
            return Ok(());
        }
        match e {
            Expr::Column { ordinal, .. } => {
                let id = *ordinal;
                if !local.contains(&id) || self.depends_on_group(id, grouping) {
                    return Ok(());
                }
                if let Some(sample) = self.sample_of_parent(id, grouping) {
                    *ordinal = sample;
                    return Ok(());
                }
                // What a join has merged is grouped if what it is made of is.
                if let Some(mut value) = self.merged.get(&id).cloned()
                    && self.regroup(&mut value, grouping, local).is_ok()
                {
                    *e = value;
                    return Ok(());
                }
                let (span, name) = self.spans.get(&id).cloned().unwrap_or_else(|| (Span::empty(), self.qualified_name(id)));
                let message = format!("column \"{name}\" must appear in the GROUP BY clause or be used in an aggregate function");
                self.fail(span, SqlState::GROUPING_ERROR, message)
            }
            Expr::Subquery { plan, .. } => {
                let free = self.subqueries.get(subquery_ref(plan)).map(|s| s.free.clone()).unwrap_or_default();
                for id in free {
                    if !local.contains(&id) || grouping.groups.iter().any(|g| g.0 == id) {
                        continue;
                    }
                    let group = grouping.groups.iter().find(|g| column(g) == Some(id)).map(|g| g.0);
                    if let Some(group) = group.or_else(|| self.sample_of_parent(id, grouping)) {
                        if !grouping.read_by_subqueries.contains(&(id, group)) {
                            grouping.read_by_subqueries.push((id, group));
                        }
                        continue;
                    }
                    if self.depends_on_group(id, grouping) {
                        continue;
                    }
                    let (span, name) = self.spans.get(&id).cloned().unwrap_or_else(|| (Span::empty(), self.cols[id].name.clone()));
                    let message = format!("subquery uses ungrouped column \"{name}\" from outer query");
                    return self.fail(span, SqlState::GROUPING_ERROR, message);
                }
                let mut result = Ok(());
                children_mut(e, &mut |c| {
                    if result.is_ok() {
                        result = self.regroup(c, grouping, local);
                    }
                });
                result
            }
            _ => {
                let mut result = Ok(());
                children_mut(e, &mut |c| {
                    if result.is_ok() {
                        result = self.regroup(c, grouping, local);
                    }
                });
                result
            }
        }
    }

    /// A whole row is one value: a grouping set must not leave out some of its fields. Answers whether `e` is one.
    fn regroup_whole_row(&mut self, e: &mut Expr, grouping: &mut Grouping) -> Result<bool> {
        let Some(parts) = super::whole_row::row_parts(e) else { return Ok(false) };
        let is_column = |(col, field): (&ScopeCol, &(String, Expr))| matches!(field.1, Expr::Column { ordinal, .. } if ordinal == col.id);
        let is_row = |entry: &&RelEntry| entry.cols.len() == parts.fields.len() && entry.cols.iter().zip(&parts.fields).all(is_column);
        let Some(entry) = self.scopes.last().and_then(|scope| scope.entries.iter().find(is_row)) else { return Ok(false) };
        if !self.has_grouped_key(entry, grouping) {
            let message = format!("column \"{}.*\" must appear in the GROUP BY clause or be used in an aggregate function", entry.name);
            return Err(SqlError::new(SqlState::GROUPING_ERROR, message));
        }
        let id = self.column_for("?group?", e);
        grouping.add_to_all_sets(id, std::mem::replace(e, self.column_expr(id)));
        Ok(true)
    }

    /// A column of a table whose whole primary key is grouped by is one value for each group: it joins the groups.
    fn depends_on_group(&mut self, id: ColId, grouping: &mut Grouping) -> bool {
        if grouping.groups.iter().any(|g| g.0 == id) {
            return true;
        }
        let depends =
            self.scopes.last().and_then(|scope| table_with(&scope.entries, id)).is_some_and(|entry| self.has_grouped_key(entry, grouping));
        if depends {
            grouping.add_to_all_sets(id, self.column_expr(id));
        }
        depends
    }

    /// Whether every grouping set has the whole primary key of this table.
    fn has_grouped_key(&self, entry: &RelEntry, grouping: &Grouping) -> bool {
        let of_system_table = || {
            let column = |name: &str| entry.cols.iter().map(|col| col.id).find(|id| self.cols[*id].name == name);
            crate::catalog::system::primary_key(entry.oid?)?.map(column).collect()
        };
        entry.table.as_ref().map_or_else(of_system_table, determining_key).is_some_and(|key| grouping.always_has(&key))
    }

    /// As [`Self::depends_on_group`], for an inheritance parent. Its key is not unique among its heirs, so the column takes its value from any row of the group.
    fn sample_of_parent(&mut self, id: ColId, grouping: &mut Grouping) -> Option<ColId> {
        if let Some((_, sample)) = grouping.sampled.iter().find(|sampled| sampled.0 == id) {
            return Some(*sample);
        }
        let entry = table_with(&self.scopes.last()?.entries, id)?;
        let has_heirs = !self.cx.catalog.relations.get(&entry.oid?)?.heirs.is_empty();
        self.keys_of_parents.get(&entry.cols.first()?.id).filter(|key| has_heirs && grouping.always_has(key))?;
        let sample = self.column_for(self.cols[id].name.clone(), &self.column_expr(id));
        grouping.sampled.push((id, sample));
        Some(sample)
    }
}

impl Grouping {
    /// Whether a group, or the column of FROM that it is, becomes NULL in some grouping set.
    fn is_left_out_of_a_set(&self, id: ColId) -> bool {
        let at = self.groups.iter().position(|group| group.0 == id || column(group) == Some(id));
        at.is_some_and(|at| self.sets.iter().any(|set| !set.contains(&at)))
    }

    /// Whether every grouping set has these columns.
    fn always_has(&self, columns: &[ColId]) -> bool {
        let in_all = |at: usize| self.sets.iter().all(|set| set.contains(&at));
        columns.iter().all(|id| self.groups.iter().enumerate().any(|(at, group)| in_all(at) && column(group) == Some(*id)))
    }

    fn add_to_all_sets(&mut self, id: ColId, expr: Expr) {
        self.sets.iter_mut().for_each(|set| set.push(self.groups.len()));
        self.groups.push((id, expr));
    }
}

/// The table that has this column, also inside a join with an alias.
fn table_with(entries: &[RelEntry], id: ColId) -> Option<&RelEntry> {
    entries.iter().find_map(|entry| match (&entry.kind, &entry.table) {
        (RelKind::Join(inner), _) => table_with(inner, id),
        (_, Some((_, cols))) if cols.iter().any(|col| col.0 == id) || entry.cols.iter().any(|col| col.id == id) => Some(entry),
        (RelKind::Relation, None) if entry.cols.iter().any(|col| col.id == id) => Some(entry),
        _ => None,
    })
}

/// The columns of a table's primary key, if it determines the other columns at all times.
pub(super) fn determining_key((relation, cols): &RowSource) -> Option<Vec<ColId>> {
    let key = relation.table()?.primary_key().filter(|key| key.deferrable.is_none() && key.state == IndexState::Public)?;
    let columns = key.declared().iter().map(|part| cols.iter().find(|col| col.1 == part.column).map(|col| col.0));
    columns.collect::<Option<Vec<_>>>().filter(|columns| !columns.is_empty())
}

/// The column that a group is, if it is a mere column.
fn column((_, group): &(ColId, Expr)) -> Option<ColId> {
    match group {
        Expr::Column { ordinal, .. } => Some(*ordinal),
        _ => None,
    }
}
