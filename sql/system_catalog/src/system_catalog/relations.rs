//! FROM of a query that is printed: which relations are in sight, and how they and their joins are shown.

use std::slice::Iter;

use sqlparser::ast::{self, JoinConstraint, JoinOperator, ObjectNamePart, TableFactor};

use super::query::QueryPrinter;
use super::view::{Class, shown_columns};
use crate::catalog::descriptor::{ColumnDescriptor, Oid};
use crate::catalog::pinned::{self, PinnedRelation, keeps_old_names};
use crate::catalog::{system, system_18};
use crate::deparse::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::functions::{quote_ident, select_common_type};
use crate::grammar::ast_extensions::Sample;
use crate::types::release::Release;

impl QueryPrinter<'_> {
    /// What names mean in a selection.
    pub fn scope<'s>(&self, from: &[ast::TableWithJoins], outer: Option<&'s Scope<'s>>) -> Option<Scope<'s>> {
        let mut scope = Scope { outer, ..Scope::default() };
        for item in from {
            self.add(item, &mut scope)?;
        }
        // A column that belongs to neither side of its join is shown without a relation.
        let merged: Vec<String> = scope.merged.iter().map(|column| column.name.clone()).collect();
        reserve(&mut scope.relations, &merged);
        // The relations inside a join with an alias are out of sight, but the query has more than one.
        if from.iter().any(|item| matches!(item.relation, TableFactor::NestedJoin { alias: Some(_), .. })) {
            scope.relations.push(ScopeRelation::default());
        }
        Some(scope)
    }

    fn add(&self, item: &ast::TableWithJoins, scope: &mut Scope<'_>) -> Option<()> {
        let first = scope.relations.len();
        self.add_factor(&item.relation, scope)?;
        for join in &item.joins {
            let before = scope.relations.len();
            self.add_factor(&join.relation, scope)?;
            let names = merged(&join.join_operator, &scope.relations[first..before], &scope.relations[before..])?;
            let (left, right) = scope.relations[first..].split_at(before - first);
            let type_in = |side: &[ScopeRelation], name: &String| side.iter().flat_map(|r| &r.columns).find(|c| c.name == *name)?.ty;
            let is_full = matches!(join.join_operator, JoinOperator::FullOuter(_));
            for name in &names {
                let types = type_in(left, name).zip(type_in(right, name));
                // Like those of a full join, a column that is merged from two types belongs to neither side.
                if is_full || types.is_some_and(|(left, right)| left != right) {
                    let ty = types.and_then(|(left, right)| select_common_type(&[left, right], "").ok());
                    scope.merged.push(ScopeColumn::new(name.clone(), ty));
                }
            }
            reserve(&mut scope.relations[first..], &names);
        }
        Some(())
    }

    fn add_factor(&self, factor: &TableFactor, scope: &mut Scope<'_>) -> Option<()> {
        if let TableFactor::NestedJoin { table_with_joins, alias: None } = factor {
            return self.add(table_with_joins, scope);
        }
        let mut relation = self.relation_of(factor, scope)?;
        if matches!(factor, TableFactor::Derived { alias: None, .. }) {
            // No text can name it.
            relation.name.clear();
        } else if scope.relations.iter().any(|other| other.name == relation.name && other.schema.is_none()) {
            // Only their schemas tell two relations of one name apart.
            return None;
        }
        relation.resolve_clashes();
        relation.shown = scope.free_name(&relation.shown);
        scope.relations.push(relation);
        Some(())
    }

    fn relation_of(&self, factor: &TableFactor, scope: &Scope<'_>) -> Option<ScopeRelation> {
        if let Some(pinned) = PinnedRelation::of(factor) {
            return self.pinned_relation(&pinned);
        }
        let (alias, own_name, mut columns) = match factor {
            TableFactor::Table { name, alias, args: None, with_ordinality: false, .. } => {
                let (own_name, columns) = self.table_columns(name, scope)?;
                (alias.as_ref(), own_name, columns)
            }
            TableFactor::Derived { lateral, subquery, alias, sample: None } => {
                let seen = scope.seeing(0..if *lateral { scope.relations.len() } else { 0 });
                (alias.as_ref(), "unnamed_subquery".to_owned(), self.columns(subquery, Some(&seen))?)
            }
            TableFactor::NestedJoin { table_with_joins, alias } => {
                let inner = self.scope(std::slice::from_ref(&**table_with_joins), Some(scope))?;
                // The columns of a join that merges some have an order of their own.
                let columns = if merges(table_with_joins) { self.merged_columns(table_with_joins, &inner)? } else { all(&inner.relations) };
                (alias.as_ref(), String::new(), columns)
            }
            _ => return self.function_relation(factor, scope),
        };
        if alias.is_some_and(|a| a.columns.len() > columns.len() || a.columns.iter().any(|column| column.data_type.is_some())) {
            return None;
        }
        let renamed =
            matches!(factor, TableFactor::Table { name, args: None, .. } if name.0.len() > 1) && alias.is_some_and(keeps_old_names);
        for (column, name) in columns.iter_mut().filter(|column| column.is_seen()).zip(alias.iter().flat_map(|alias| &alias.columns)) {
            column.name.clone_from(&name.name.value);
            if !renamed {
                column.shown.clone_from(&column.name);
            }
        }
        let listed = alias.is_some_and(|alias| !alias.columns.is_empty()) && !renamed;
        let name = alias.map_or_else(|| own_name.clone(), |alias| alias.name.value.clone());
        let shown = if renamed { own_name } else { name.clone() };
        Some(ScopeRelation { name, schema: None, shown, columns, listed })
    }

    /// A pinned relation with its present columns.
    fn pinned_relation(&self, pinned: &PinnedRelation) -> Option<ScopeRelation> {
        let Class::Relation(relation) = self.view.class(pinned.oid)? else { return None };
        let present = pinned::columns(&self.view.catalog, self.view.catalog.relations.get(&pinned.oid)?);
        let column = |column: ColumnDescriptor| {
            let present = present.iter().find(|present| present.name == column.name)?;
            let alias = pinned.column(present.id).filter(|pinned| pinned.aliased);
            let shown = alias.map_or(column.name, |alias| alias.name.clone());
            Some(ScopeColumn { name: pinned.name_of(present), shown, ty: Some(column.ty) })
        };
        let columns: Vec<ScopeColumn> = shown_columns(relation).into_iter().map(column).collect::<Option<_>>()?;
        // An alias of a join may count the position of a column that is gone, or has moved.
        if !columns.iter().filter(|column| column.is_seen()).map(|column| &column.name).eq(pinned.columns.iter().map(|column| &column.name))
        {
            return None;
        }
        let shown = if pinned.aliased { &pinned.name } else { &relation.name }.clone();
        let (schema, listed) = ((!pinned.aliased).then(|| pinned.schema.clone()), pinned.columns.iter().any(|column| column.aliased));
        Some(ScopeRelation { name: pinned.name.clone(), schema, shown, columns, listed })
    }

    /// The relation that a name in FROM means.
    fn oid_of(&self, name: &ast::ObjectName) -> Option<Oid> {
        let parts = name.0[usize::from(system_18::marked_release(name).is_some())..].to_vec();
        pinned::relation_oid(name).or_else(|| self.view.find(&ast::ObjectName(parts).to_string()))
    }

    /// Name and columns of a table, a view or a query of WITH.
    fn table_columns(&self, name: &ast::ObjectName, scope: &Scope<'_>) -> Option<(String, Vec<ScopeColumn>)> {
        if let [ObjectNamePart::Identifier(name)] = &name.0[..]
            && let Some(query) = scope.query(&name.value)
        {
            return Some((name.value.clone(), query.columns.clone()));
        }
        let class = self.view.class(self.oid_of(name)?)?;
        let columns = match class {
            Class::Relation(r) => shown_columns(r).into_iter().map(|c| ScopeColumn::new(c.name, Some(c.ty))).collect(),
            Class::System(r) => {
                let marked = system_18::layout_of(r.name)
                    .filter(|_| system_18::marked_release(name) == Some(Release::Pg18))
                    .map(|layout| &layout.relation);
                let written_for = marked.or_else(|| system::relation_named(r.name))?;
                written_for.columns.iter().map(|(name, ty)| ScopeColumn::new(*name, Some(*ty))).collect()
            }
            Class::Index(..) => return None,
        };
        Some((class.name().to_owned(), columns))
    }

    /// The columns of a join with USING: those that are merged come first.
    fn merged_columns(&self, item: &ast::TableWithJoins, scope: &Scope<'_>) -> Option<Vec<ScopeColumn>> {
        let mut columns: Vec<ScopeColumn> = vec![];
        let mut relations = scope.relations.iter();
        for (at, factor) in std::iter::once(&item.relation).chain(item.joins.iter().map(|join| &join.relation)).enumerate() {
            if matches!(factor, TableFactor::NestedJoin { alias: None, .. }) {
                return None;
            }
            let right = relations.next()?;
            let columns_so_far = std::mem::take(&mut columns);
            let left = ScopeRelation { columns: columns_so_far, ..ScopeRelation::default() };
            let names = match at.checked_sub(1).and_then(|at| item.joins.get(at)) {
                Some(join) => merged(&join.join_operator, std::slice::from_ref(&left), std::slice::from_ref(right))?,
                None => vec![],
            };
            let find = |name: &String| left.columns.iter().find(|column| column.name == *name).cloned();
            columns = names.iter().map(find).collect::<Option<_>>()?;
            let rest = left.columns.iter().chain(&right.columns).filter(|column| !names.contains(&column.name));
            columns.extend(rest.cloned());
        }
        Some(columns)
    }

    pub fn from(&self, from: &[ast::TableWithJoins], scope: &Scope<'_>) -> Option<String> {
        let mut relations = scope.relations.iter();
        let items: Option<Vec<String>> = from.iter().map(|item| self.joined(item, scope, &mut relations)).collect();
        Some(items?.join(",\n    "))
    }

    /// An item of FROM; `relations` are those that it and what follows bring.
    fn joined(&self, item: &ast::TableWithJoins, scope: &Scope<'_>, relations: &mut Iter<'_, ScopeRelation>) -> Option<String> {
        let all = relations.as_slice();
        let mut text = self.factor(&item.relation, scope, relations)?;
        for join in &item.joins {
            let behind = relations.as_slice();
            let right = self.factor(&join.relation, scope, relations)?;
            // Without its parentheses a join on the right would be another one.
            let nested = matches!(join.relation, TableFactor::NestedJoin { alias: None, .. });
            let right = if self.pretty && nested { format!("({right})") } else { right };
            let mut word = match &join.join_operator {
                JoinOperator::Join(_) | JoinOperator::Inner(_) => "JOIN",
                JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => "LEFT JOIN",
                JoinOperator::Right(_) | JoinOperator::RightOuter(_) => "RIGHT JOIN",
                JoinOperator::FullOuter(_) => "FULL JOIN",
                JoinOperator::CrossJoin(_) => "CROSS JOIN",
                _ => return None,
            };
            let on = match constraint(&join.join_operator)? {
                JoinConstraint::On(condition) => {
                    let joined = scope.relations.len() - all.len()..scope.relations.len() - relations.len();
                    let condition = self.expression(condition, &scope.seeing(joined))?;
                    if self.pretty { format!(" ON {condition}") } else { format!(" ON ({condition})") }
                }
                JoinConstraint::None if word == "CROSS JOIN" => String::new(),
                // If the join merges columns, a bare name means the left column, or no column of either side.
                JoinConstraint::Using(_) | JoinConstraint::Natural if word != "RIGHT JOIN" => {
                    let left = &all[..all.len() - behind.len()];
                    let right = &behind[..behind.len() - relations.as_slice().len()];
                    let names = merged(&join.join_operator, left, right)?;
                    let names: Vec<String> = names.iter().map(|name| quote_ident(name)).collect();
                    match (names.is_empty(), word) {
                        (true, "JOIN") => {
                            word = "CROSS JOIN";
                            String::new()
                        }
                        (true, _) => " ON TRUE".into(),
                        _ => format!(" USING ({})", names.join(", ")),
                    }
                }
                _ => return None,
            };
            let joined = format!("{text}\n     {word} {right}{on}");
            text = if self.pretty { joined } else { format!("({joined})") };
        }
        Some(text)
    }

    fn factor(&self, factor: &TableFactor, scope: &Scope<'_>, relations: &mut Iter<'_, ScopeRelation>) -> Option<String> {
        if let TableFactor::NestedJoin { table_with_joins, alias: None } = factor {
            return self.joined(table_with_joins, scope, relations);
        }
        let before = 0..scope.relations.len() - relations.len();
        let relation = relations.next()?;
        let shown = quote_ident(&relation.shown);
        let columns: Vec<String> = relation.columns.iter().map(|column| quote_ident(&column.shown)).collect();
        let columns = format!("({})", columns.join(", "));
        let listed = if relation.listed { columns.as_str() } else { "" };
        Some(match factor {
            TableFactor::Table { name, args: None, inheritance, sample, .. } => {
                let (own_name, _) = self.table_columns(name, scope)?;
                let plain = matches!(&name.0[..], [ObjectNamePart::Identifier(name)] if scope.query(&name.value).is_some());
                let table = match scope.query(&own_name) {
                    _ if plain => quote_ident(&own_name),
                    // A query of WITH hides the relation's bare name.
                    Some(_) => self.view.qualified_name(&self.view.class(self.oid_of(name)?)?),
                    None => self.view.shown_name(self.oid_of(name)?)?,
                };
                let only = if matches!(inheritance, Some(ast::TableInheritance::Only { .. })) { "ONLY " } else { "" };
                let called = if own_name == relation.shown && !relation.listed { String::new() } else { format!(" {shown}{listed}") };
                format!("{only}{table}{called}{}", self.sample(sample.as_ref(), scope)?)
            }
            TableFactor::Derived { lateral, subquery, .. } => {
                let (lateral, seen) = if *lateral { ("LATERAL ", before) } else { ("", 0..0) };
                let query = self.relation(subquery, &scope.seeing(seen))?;
                format!("{lateral}({query}) {shown}{listed}")
            }
            TableFactor::NestedJoin { table_with_joins, .. } => {
                let outer = scope.seeing(before);
                let inner = self.scope(std::slice::from_ref(&**table_with_joins), Some(&outer))?;
                let text = self.joined(table_with_joins, &inner, &mut inner.relations.iter())?;
                let text = if self.pretty { format!("({text})") } else { text };
                format!("{text} {shown}{listed}")
            }
            _ => self.table_function(factor, relation, &columns, &scope.seeing(before))?,
        })
    }
}

impl QueryPrinter<'_> {
    /// `TABLESAMPLE method (percentage) REPEATABLE (seed)`
    fn sample(&self, sample: Option<&ast::TableSampleKind>, scope: &Scope<'_>) -> Option<String> {
        let sample = match sample {
            None => return Some(String::new()),
            Some(ast::TableSampleKind::AfterTableAlias(sample) | ast::TableSampleKind::BeforeTableAlias(sample)) => sample,
        };
        let Sample { method, arguments, seed } = Sample::of(sample)?;
        let ast::FunctionArguments::List(list) = &*arguments else { return None };
        // Numbers take part in a cast that is not shown, and keep their parentheses.
        let plain = QueryPrinter { view: self.view, pretty: false };
        let number = |arg: &ast::FunctionArg| match arg {
            ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e)) => plain.expression(e, scope),
            _ => None,
        };
        let args = list.args.iter().map(number).collect::<Option<Vec<_>>>()?.join(", ");
        let name = quote_ident(&method.0.last()?.as_ident()?.value);
        let seed = match seed {
            Some(seed) => format!(" REPEATABLE ({})", plain.expression(&seed, scope)?),
            None => String::new(),
        };
        Some(format!(" TABLESAMPLE {name} ({args}){seed}"))
    }
}

/// Lets the names by which a join merges columns show these columns and no others, whatever their present names are.
fn reserve(relations: &mut [ScopeRelation], names: &[String]) {
    for relation in relations {
        for at in 0..relation.columns.len() {
            let column = &mut relation.columns[at];
            if column.shown == column.name {
                continue;
            }
            if names.contains(&column.name) {
                column.shown.clone_from(&column.name);
                relation.listed = true;
            } else if names.contains(&column.shown) {
                relation.make_unique(at);
            }
        }
    }
}

fn all(relations: &[ScopeRelation]) -> Vec<ScopeColumn> {
    relations.iter().flat_map(|relation| relation.columns.clone()).collect()
}

/// The columns that a join merges.
fn merged(operator: &JoinOperator, left: &[ScopeRelation], right: &[ScopeRelation]) -> Option<Vec<String>> {
    let has = |side: &[ScopeRelation], name: &str| side.iter().any(|r| r.columns.iter().any(|c| c.name == name));
    match constraint(operator) {
        Some(JoinConstraint::Using(names)) => names.iter().map(|name| Some(name.0.last()?.as_ident()?.value.clone())).collect(),
        Some(JoinConstraint::Natural) => {
            let mut names = vec![];
            for column in left.iter().flat_map(|r| &r.columns).filter(|c| has(right, &c.name)) {
                if !names.contains(&column.name) {
                    names.push(column.name.clone());
                }
            }
            Some(names)
        }
        _ => Some(vec![]),
    }
}

/// Whether a join, at any depth, merges columns.
fn merges(item: &ast::TableWithJoins) -> bool {
    let mut factors = std::iter::once(&item.relation).chain(item.joins.iter().map(|j| &j.relation));
    let here = item.joins.iter().any(|j| matches!(constraint(&j.join_operator), Some(JoinConstraint::Using(_) | JoinConstraint::Natural)));
    let inside = |f: &TableFactor| matches!(f, TableFactor::NestedJoin { table_with_joins, alias: None } if merges(table_with_joins));
    here || factors.any(inside)
}

fn constraint(operator: &JoinOperator) -> Option<&JoinConstraint> {
    match operator {
        JoinOperator::Join(c)
        | JoinOperator::Inner(c)
        | JoinOperator::Left(c)
        | JoinOperator::LeftOuter(c)
        | JoinOperator::Right(c)
        | JoinOperator::RightOuter(c)
        | JoinOperator::FullOuter(c)
        | JoinOperator::CrossJoin(c) => Some(c),
        _ => None,
    }
}
