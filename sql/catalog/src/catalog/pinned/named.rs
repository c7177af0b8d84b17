//! Pinned relations as ordinary SQL, which means the same under the present catalog.
//!
//! The rest of the query keeps its text. An alias gives a renamed relation or column its former name, and renames a column that the query
//! does not see if it would capture a name. Where the number of columns matters, a subquery selects the pinned ones:
//!
//! ```text
//!   t is now u, its column a is now b       FROM public.u AS t (a)
//!   t has gained g, and the query says g    FROM public.t AS t (a, g_1)
//!   (t JOIN v ON …) AS j (x, y)             FROM ((SELECT a FROM public.t) AS t JOIN …
//! ```

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, JoinConstraint, JoinOperator, ObjectName, SelectItem, TableAlias, TableFactor, VisitMut};

use super::{PinnedRelation, PresentColumn, changes, columns, identifier};
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::partition::as_table;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::system_18;
use crate::front::{Statement, parse_one};
use crate::grammar::CloneTree;
use crate::grammar::walk;

/// Replaces the pinned relations of a tree by their present names.
pub fn name_relations(tree: &mut impl VisitMut, catalog: &CatalogSnapshot) {
    changes::name_targets(tree, catalog);
    let mut names = Names::default();
    let _ = walk::visit_mut(tree, &mut names);
    let mut naming = Naming { catalog, names, aliased: BTreeSet::new() };
    let _ = walk::visit_mut(tree, &mut naming);
    let _ = walk::visit_expressions_mut(tree, |expr| {
        if let Expr::CompoundIdentifier(parts) = expr
            && let [.., schema, table, column] = &parts[..]
            && naming.aliased.contains(&(schema.value.clone(), table.value.clone()))
        {
            *parts = vec![identifier(&format!("{}.{}", schema.value, table.value)), column.clone()];
        }
        ControlFlow::<()>::Continue(())
    });
}

/// The constraint of a join.
pub fn constraint_of(operator: &mut JoinOperator) -> Option<&mut JoinConstraint> {
    use JoinOperator as Op;
    match operator {
        Op::Join(c) | Op::Inner(c) | Op::Left(c) | Op::LeftOuter(c) | Op::Right(c) | Op::RightOuter(c) | Op::FullOuter(c) => Some(c),
        _ => None,
    }
}

/// The names in a query that a column could capture.
#[derive(Default)]
struct Names {
    /// Names without a relation, and those in USING.
    bare: BTreeSet<String>,
    /// Relations that are qualified by their schema in a column reference. The query has another relation of the same name.
    with_schema: BTreeSet<(String, String)>,
}

impl Names {
    fn add_using(&mut self, from: &mut ast::TableWithJoins) {
        for join in &mut from.joins {
            if let Some(JoinConstraint::Using(names) | JoinConstraint::UsingAlias(names, _)) = constraint_of(&mut join.join_operator) {
                self.bare.extend(names.iter().filter_map(|name| Some(name.0.last()?.as_ident()?.value.clone())));
            }
        }
    }
}

impl ast::VisitorMut for Names {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match expr {
            Expr::Identifier(name) => _ = self.bare.insert(name.value.clone()),
            Expr::CompoundIdentifier(parts) => {
                if let [.., schema, table, _] = &parts[..] {
                    self.with_schema.insert((schema.value.clone(), table.value.clone()));
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        select.from.iter_mut().for_each(|from| self.add_using(from));
        ControlFlow::Continue(())
    }

    fn pre_visit_statement(&mut self, statement: &mut ast::Statement) -> ControlFlow<()> {
        changes::each_source(statement, |from| self.add_using(from));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::NestedJoin { table_with_joins, .. } = factor {
            self.add_using(table_with_joins);
        }
        ControlFlow::Continue(())
    }
}

struct Naming<'c> {
    catalog: &'c CatalogSnapshot,
    names: Names,
    /// Those of `Names::with_schema` that have got the alias `"schema.table"`.
    aliased: BTreeSet<(String, String)>,
}

impl ast::VisitorMut for Naming<'_> {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        let has_star = select.projection.iter().any(|item| matches!(item, SelectItem::Wildcard(_)));
        select.from.iter_mut().for_each(|from| self.join(from, has_star));
        ControlFlow::Continue(())
    }

    fn pre_visit_statement(&mut self, statement: &mut ast::Statement) -> ControlFlow<()> {
        changes::each_source(statement, |from| self.join(from, false));
        ControlFlow::Continue(())
    }
}

impl Naming<'_> {
    /// `exact`: the relations must have the pinned columns and no others.
    fn join(&mut self, from: &mut ast::TableWithJoins, exact: bool) {
        for factor in std::iter::once(&mut from.relation).chain(from.joins.iter_mut().map(|join| &mut join.relation)) {
            if let TableFactor::NestedJoin { table_with_joins, alias } = factor {
                self.join(table_with_joins, exact || alias.is_some());
            } else if let Some(pinned) = PinnedRelation::of(factor) {
                self.relation(factor, &pinned, exact);
            } else if let TableFactor::Table { name, .. } = factor
                && system_18::marked_release(name).is_some()
            {
                name.0.remove(0);
            }
        }
    }

    fn relation(&mut self, factor: &mut TableFactor, pinned: &PinnedRelation, exact: bool) -> Option<()> {
        let relation = self.catalog.relations.get(&pinned.oid)?;
        let schema = &self.catalog.schemas.get(&relation.schema)?.name;
        let present = listed_columns(self.catalog, relation);
        let TableFactor::Table { name, alias, .. } = factor else { return None };
        (*name, *alias) = (ObjectName::from(vec![identifier(schema), identifier(&relation.name)]), None);
        let is_unlisted = |id: u32| columns(self.catalog, relation).iter().any(|column| column.id == id && !column.listed);
        let seen = || pinned.columns.iter().filter(|column| !is_unlisted(column.id));
        if exact && !seen().map(|column| column.id).eq(present.iter().map(|column| column.id)) {
            let item = |column: &super::PinnedColumn| {
                let value = present.iter().find(|c| c.id == column.id).map_or_else(|| "NULL".into(), |c| identifier(c.name).to_string());
                format!("{value} AS {}", identifier(&column.name))
            };
            let items: Vec<String> = seen().map(item).collect();
            let subquery = query(&format!("SELECT {} FROM {factor}", items.join(", ")))?;
            *factor = TableFactor::Derived { lateral: false, subquery, alias: Some(self.alias(pinned, &[])), sample: None };
            return Some(());
        }
        let called = self.column_names(pinned, &present);
        let renamed = called.iter().zip(&present).rposition(|(called, column)| called != column.name).map_or(0, |last| last + 1);
        let is_qualified = self.names.with_schema.contains(&(pinned.schema.clone(), pinned.name.clone()));
        if pinned.aliased || renamed > 0 || pinned.name != relation.name || (is_qualified && pinned.schema != *schema) {
            *alias = Some(self.alias(pinned, &called[..renamed]));
        }
        Some(())
    }

    /// The names that the alias gives to the present columns.
    fn column_names(&self, pinned: &PinnedRelation, present: &[PresentColumn<'_>]) -> Vec<String> {
        let is_taken = |name: &str| self.names.bare.contains(name) || pinned.columns.iter().any(|column| column.name == name);
        let called = |column: &PresentColumn<'_>| match pinned.column(column.id) {
            Some(column) => column.name.clone(),
            None if is_taken(column.name) => numbered(column.name, |name| is_taken(name) || present.iter().any(|c| c.name == name)),
            None => column.name.to_owned(),
        };
        present.iter().map(called).collect()
    }

    fn alias(&mut self, pinned: &PinnedRelation, columns: &[String]) -> TableAlias {
        let qualified = (pinned.schema.clone(), pinned.name.clone());
        let mut name = pinned.name.clone();
        if !pinned.aliased && self.names.with_schema.contains(&qualified) {
            name = format!("{}.{name}", pinned.schema);
            self.aliased.insert(qualified);
        }
        let columns = columns.iter().map(|name| ast::TableAliasColumnDef { name: identifier(name), data_type: None }).collect();
        TableAlias { explicit: true, name: identifier(&name), columns, at: None }
    }
}

/// The first of `name_1`, `name_2`, … that is not taken. A long name is cut, so that the number survives as part of an identifier.
pub(crate) fn numbered(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut candidates = (1..).map(|number: u32| crate::catalog::names::object_name(name, "", &number.to_string()));
    candidates.find(|candidate| !is_taken(candidate)).unwrap_or_default()
}

/// The columns of `*`, in its order. A partition may have another order than its table.
pub fn listed_columns<'c>(catalog: &'c CatalogSnapshot, relation: &'c RelationDescriptor) -> Vec<PresentColumn<'c>> {
    let mut listed = columns(catalog, relation);
    listed.retain(|column| column.listed);
    let shown = relation.partition.as_ref().and_then(|of| as_table(relation, catalog.relations.get(&of.table)?));
    if let Some(table) = shown.as_ref().and_then(RelationDescriptor::table) {
        listed.sort_by_key(|column| table.columns.iter().position(|own| own.name == column.name));
    }
    listed
}

fn query(text: &str) -> Option<Box<ast::Query>> {
    let Statement::Query { ast: tree, .. } = parse_one(text).ok()??.statement else { return None };
    if let ast::Statement::Query(query) = &*tree { Some(query.clone_tree()) } else { None }
}
