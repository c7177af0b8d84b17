//! What names mean in a query that is printed, and what its relations are called there.

use sqlparser::ast::Ident;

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
#[derive(Clone)]
pub struct ScopeRelation {
    /// How the text calls it.
    pub name: String,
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

impl Scope<'_> {
    /// A column, and the relation that is shown with it.
    pub fn find(&self, parts: &[Ident]) -> Option<(Option<&str>, &ScopeColumn)> {
        let (column, table) = parts.split_last()?;
        let table = table.last().map(|t| t.value.as_str());
        let merged = self.merged.iter().find(|c| table.is_none() && c.name == column.value).map(|c| (None, c));
        let here = self.relations.iter().filter(|r| table.is_none_or(|t| r.name == t));
        let mut columns = here.flat_map(|r| r.columns.iter().map(move |c| (Some(r.shown.as_str()), c)));
        merged.or_else(|| columns.find(|c| c.1.name == column.value)).or_else(|| self.outer?.find(parts))
    }

    /// A relation whose whole row a name means.
    pub fn relation(&self, name: &str) -> Option<&ScopeRelation> {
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
