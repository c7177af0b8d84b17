//! What names mean in a query that is printed, and what its relations are called there.

use std::ops::{ControlFlow, Range};

use sqlparser::ast::{Expr, Ident, VisitMut};

use crate::catalog::descriptor::MARKER;
use crate::catalog::pinned::named::numbered;
use crate::catalog::pinned::{PinnedRelation, each_factor, identifier};
use crate::grammar::walk;
use crate::types::DataType;

/// The relations of a query, and the query around it.
#[derive(Default)]
pub struct Scope<'s> {
    /// In the order of FROM.
    pub relations: Vec<ScopeRelation>,
    /// Columns that FULL JOIN has merged: they belong to neither side.
    pub merged: Vec<ScopeColumn>,
    /// The queries of WITH.
    pub queries: Vec<ScopeRelation>,
    /// What is in sight from around.
    pub outer: Option<&'s Scope<'s>>,
}

/// A relation in FROM.
#[derive(Clone, Default)]
pub struct ScopeRelation {
    /// How the text calls it.
    pub name: String,
    /// The schema by which the text may qualify that name.
    pub schema: Option<String>,
    /// How it is shown: no two relations in sight are called the same.
    pub shown: String,
    /// Its columns.
    pub columns: Vec<ScopeColumn>,
    /// Whether their names stand behind its own.
    pub listed: bool,
}

/// A column.
#[derive(Clone)]
pub struct ScopeColumn {
    /// How the text calls it.
    pub name: String,
    /// How it is shown.
    pub shown: String,
    /// Its type, if that is known.
    pub ty: Option<DataType>,
}

impl ScopeColumn {
    /// One that is shown as it is called.
    pub fn new(name: impl Into<String>, ty: Option<DataType>) -> Self {
        let name = name.into();
        ScopeColumn { shown: name.clone(), name, ty }
    }
}

impl ScopeColumn {
    /// Whether the text can name it. A pinned query cannot name the columns that it does not use.
    pub fn is_seen(&self) -> bool {
        !self.name.starts_with(MARKER)
    }
}

impl ScopeRelation {
    /// Shows the column at a position under a name that no other column has, in a list behind the relation's name.
    pub fn make_unique(&mut self, at: usize) {
        let is_taken = |name: &str| self.columns.iter().any(|column| column.shown == name || column.name == name);
        self.columns[at].shown = numbered(&self.columns[at].shown, is_taken);
        self.listed = true;
    }

    /// Resolves clashes between the present names of columns and the names that an alias gives.
    pub fn resolve_clashes(&mut self) {
        for at in 0..self.columns.len() {
            let column = &self.columns[at];
            let clashes = |(other_at, other): (usize, &ScopeColumn)| other_at != at && other.is_seen() && other.shown == column.shown;
            if column.shown != column.name && self.columns.iter().enumerate().any(clashes) {
                self.make_unique(at);
            }
        }
    }

    /// Gives the references to this relation's columns the names that are shown, in syntax that is printed as it is written.
    pub(super) fn rename_references(&self, tree: &mut impl VisitMut) {
        let (mut has_relations, mut is_shadowed) = (false, false);
        each_factor(tree, |factor| {
            has_relations = true;
            is_shadowed |= PinnedRelation::of(factor).is_some_and(|inner| inner.name == self.name);
        });
        let shown = |name: &Ident| self.columns.iter().find(|column| column.name == name.value).map(|column| identifier(&column.shown));
        let _ = walk::visit_expressions_mut(tree, |expr| {
            match expr {
                // Within a subquery, stored text qualifies the columns of the query around it.
                Expr::Identifier(name) if !has_relations => *name = shown(name).unwrap_or_else(|| name.clone()),
                Expr::CompoundIdentifier(parts) if !is_shadowed => {
                    if let [table, column] = &parts[..]
                        && let Some(column) = shown(column).filter(|_| table.value == self.name)
                    {
                        *parts = vec![identifier(&self.shown), column];
                    }
                }
                _ => {}
            }
            ControlFlow::<()>::Continue(())
        });
    }
}

impl<'s> Scope<'s> {
    /// The scope of a part of the query that sees only the relations at these positions. The names of the others stay taken.
    pub fn seeing(&self, positions: Range<usize>) -> Scope<'s> {
        let relation = |(at, relation): (usize, &ScopeRelation)| match positions.contains(&at) {
            true => relation.clone(),
            false => ScopeRelation { shown: relation.shown.clone(), ..ScopeRelation::default() },
        };
        let relations: Vec<ScopeRelation> = self.relations.iter().enumerate().map(relation).collect();
        let columns = || relations.iter().flat_map(|relation| &relation.columns);
        let is_merged = |merged: &&ScopeColumn| columns().filter(|column| column.name == merged.name).count() > 1;
        let merged = self.merged.iter().filter(is_merged).cloned().collect();
        Scope { relations, merged, queries: self.queries.clone(), outer: self.outer }
    }

    /// A column, and the relation that is shown with it.
    pub fn find(&self, parts: &[Ident]) -> Option<(Option<&str>, &ScopeColumn)> {
        let (column, table) = parts.split_last()?;
        let (schema, table) = (table.iter().nth_back(1).map(|s| &s.value), table.last().map(|t| t.value.as_str()));
        let merged = self.merged.iter().find(|c| table.is_none() && c.name == column.value).map(|c| (None, c));
        let here =
            self.relations.iter().filter(|r| table.is_none_or(|t| r.name == t) && schema.is_none_or(|s| r.schema.as_ref() == Some(s)));
        let mut columns = here.flat_map(|r| r.columns.iter().map(move |c| (Some(r.shown.as_str()), c)));
        merged.or_else(|| columns.find(|c| c.1.name == column.value)).or_else(|| self.outer?.find(parts))
    }

    /// Whether this is an outermost query with one relation. PostgreSQL 18 prints its columns without the relation's name.
    pub fn has_one_relation(&self) -> bool {
        self.relations.len() == 1 && self.is_outermost()
    }

    fn is_outermost(&self) -> bool {
        // A scope without relations only holds the queries of WITH.
        self.outer.is_none_or(|outer| outer.relations.is_empty() && outer.outer.is_none())
    }

    /// Whether a name is a column of this query, as opposed to one around it.
    pub fn owns(&self, parts: &[Ident]) -> bool {
        let Some((_, found)) = self.find(parts) else { return false };
        self.merged.iter().chain(self.relations.iter().flat_map(|relation| &relation.columns)).any(|column| std::ptr::eq(column, found))
    }

    /// A relation whose whole row a name means.
    pub(crate) fn relation(&self, name: &str) -> Option<&ScopeRelation> {
        self.relations.iter().find(|r| r.name == name).or_else(|| self.outer?.relation(name))
    }

    /// A query of WITH.
    pub fn query(&self, name: &str) -> Option<&ScopeRelation> {
        self.queries.iter().rev().find(|q| q.name == name).or_else(|| self.outer?.query(name))
    }

    /// A name that nothing in sight has: the one that is wanted, or that with a number.
    pub fn free_name(&self, wanted: &str) -> String {
        let taken = |name: &str| {
            let mut scope = Some(self);
            while let Some(here) = scope {
                if here.relations.iter().any(|r| r.shown == name) {
                    return true;
                }
                scope = here.outer;
            }
            false
        };
        let numbered = (1..).map(|n| format!("{wanted}_{n}"));
        std::iter::once(wanted.to_owned()).chain(numbered).find(|name| !taken(name)).unwrap_or_default()
    }
}
