//! Pinned definitions: stored queries and expressions whose meaning no later DDL and no setting of a reader changes.
//!
//! A definition is stored as SQL text, which survives changes of the planner. The text is *pinned*: whatever the binder looked up
//! outside of it is replaced by the result of that lookup.
//!
//! ```text
//!   written   SELECT lower(s) AS g, nextval('q') FROM t WHERE at > '1/2/24' GROUP BY g
//!   stored    SELECT lower(s) AS g, nextval('16401'::"@2205") AS nextval FROM "@16400".public.t "t" (s "#1", at "#3")
//!             WHERE at > '2024-01-02'::"@1082" GROUP BY g
//! ```
//! * A relation is named by OID, with the ids of the columns that the query uses and the names that it uses for them ([`PinnedRelation`]).
//!   The binder shows the query no other column. So every name in the text resolves as it did at creation, by the ordinary rules.
//! * A function that returns a composite type has its columns by attribute number ([`function`]).
//! * The target of INSERT, UPDATE, DELETE or MERGE is pinned by [`changes`].
//! * Types, literals and fields of composite values are pinned by [`super::types::references`].
//! * The expressions of a table name its columns by name. They are in the same descriptor, and a rename rewrites them.
//!
//! [`named`] gives a definition the present names, for display. [`each_definition`] lists the definitions of a relation.
//! Definitions from before cluster version 8 are unpinned until their migration, and in reads of the past.

pub mod changes;
mod definitions;
pub mod function;
pub mod named;
pub mod user_objects;

use std::ops::ControlFlow;

use sqlparser::ast::{self, Ident, ObjectName, TableAlias, TableAliasColumnDef, TableFactor, VisitMut};

use super::descriptor::{MARKER, Oid, RelationDescriptor, RelationKind};
use super::snapshot::CatalogSnapshot;
use super::types::references;
use crate::error::{Result, SqlError};
use crate::front::{Statement, parse_expression, parse_one, with_stack};
use crate::functions::quote_ident;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::types::DataType;
pub use definitions::{Definition, definitions, each_definition, has_in_query_or_condition};

/// A relation in the FROM of a pinned query: `"@16400".public.t AS x (a "#1", b "#3 alias")`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedRelation {
    /// The relation.
    pub oid: Oid,
    /// The schema by which the query may qualify it.
    pub schema: String,
    /// The name by which the query calls it.
    pub name: String,
    /// Whether the user gave that name, as an alias.
    pub aliased: bool,
    /// The columns that the query sees, in their order at creation.
    pub columns: Vec<PinnedColumn>,
}

/// A column of a [`PinnedRelation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PinnedColumn {
    /// Its id, as [`columns`] has it.
    pub id: u32,
    /// The name by which the query calls it.
    pub name: String,
    /// Whether the user gave that name, in an alias.
    pub aliased: bool,
    /// Whether the query depends on it. Other columns are listed if an alias counts their position.
    pub used: bool,
}

impl PinnedRelation {
    /// The relation that an item of FROM pins, if it is one.
    pub fn of(factor: &TableFactor) -> Option<PinnedRelation> {
        let TableFactor::Table { name, alias, args: None, .. } = factor else { return None };
        let relation = PinnedRelation::named(name)?;
        let columns = alias.iter().flat_map(|alias| &alias.columns).map(PinnedColumn::of).collect::<Option<_>>()?;
        let aliased = alias.as_ref().is_some_and(|alias| alias.explicit);
        Some(PinnedRelation { aliased, columns, ..relation })
    }

    fn named(name: &ObjectName) -> Option<PinnedRelation> {
        let part = |at: usize| Some(name.0.get(at)?.as_ident()?.value.clone());
        Some(PinnedRelation { oid: relation_oid(name)?, schema: part(1)?, name: part(2)?, aliased: false, columns: Vec::new() })
    }

    /// The inverse of [`Self::of`].
    pub fn write(&self, factor: &mut TableFactor) {
        let TableFactor::Table { name, alias, .. } = factor else { return };
        *name = ObjectName::from(vec![Ident::with_quote('"', format!("@{}", self.oid)), identifier(&self.schema), identifier(&self.name)]);
        let columns = self.columns.iter().map(PinnedColumn::definition).collect();
        *alias = Some(TableAlias { explicit: self.aliased, name: Ident::with_quote('"', &self.name), columns, at: None });
    }

    /// The column with this id, if the query sees it.
    pub fn column(&self, id: u32) -> Option<&PinnedColumn> {
        self.columns.iter().find(|column| column.id == id)
    }

    /// The name by which the query calls a present column. A column that it does not see gets a name that no statement can contain.
    pub fn name_of(&self, present: &PresentColumn<'_>) -> String {
        self.column(present.id).map_or_else(|| format!("{MARKER}{}", present.name), |column| column.name.clone())
    }
}

impl PinnedColumn {
    fn of(definition: &TableAliasColumnDef) -> Option<PinnedColumn> {
        let ast::DataType::Custom(tag, _) = definition.data_type.as_ref()? else { return None };
        let tag = tag.0.first()?.as_ident()?.value.strip_prefix('#')?;
        let id = tag.split(' ').next()?.parse().ok()?;
        Some(PinnedColumn { id, name: definition.name.value.clone(), aliased: tag.contains(" alias"), used: !tag.contains(" unused") })
    }

    fn definition(&self) -> TableAliasColumnDef {
        let tag = format!("#{}{}{}", self.id, if self.aliased { " alias" } else { "" }, if self.used { "" } else { " unused" });
        let tag = ast::DataType::Custom(ObjectName::from(vec![Ident::with_quote('"', tag)]), vec![]);
        TableAliasColumnDef { name: identifier(&self.name), data_type: Some(tag) }
    }
}

/// The OID in the name of a [`PinnedRelation`]. It has the position of a database's name.
pub fn relation_oid(name: &ObjectName) -> Option<Oid> {
    let [first, _, _] = &name.0[..] else { return None };
    first.as_ident()?.value.strip_prefix('@')?.parse().ok()
}

/// Whether an alias in a query that is not pinned only keeps the names that a table and its columns had: a rename writes it so.
pub fn keeps_old_names(alias: &TableAlias) -> bool {
    alias.explicit && alias.name.quote_style.is_some() && quote_ident(&alias.name.value) == alias.name.value
}

/// A name, in quotes if it needs them.
pub fn identifier(name: &str) -> Ident {
    if quote_ident(name) == name { Ident::new(name) } else { Ident::with_quote('"', name) }
}

/// A column of a relation as it is now.
#[derive(Clone, Copy, Debug)]
pub struct PresentColumn<'c> {
    /// The id that pins it.
    pub id: u32,
    /// Its name.
    pub name: &'c str,
    /// Whether `*` includes it.
    pub listed: bool,
}

/// The columns of a relation that a statement can name. A partition has those of its table.
pub fn columns<'c>(catalog: &'c CatalogSnapshot, relation: &'c RelationDescriptor) -> Vec<PresentColumn<'c>> {
    let table = relation.partition.as_ref().and_then(|of| catalog.relations.get(&of.table));
    let columns = match &table.map_or(relation, |table| table).kind {
        RelationKind::Table(table) => &table.columns,
        RelationKind::View(view) => &view.columns,
        RelationKind::Sequence(_) => {
            let names = ["last_value", "log_cnt", "is_called"].into_iter();
            return names.zip(1..).map(|(name, id)| PresentColumn { id, name, listed: true }).collect();
        }
    };
    let named = columns.iter().filter(|column| column.has_name());
    named.map(|column| PresentColumn { id: column.id, name: &column.name, listed: !column.hidden }).collect()
}

/// The parsed text of a definition.
#[derive(Clone, Debug)]
pub enum Tree {
    /// Of a view, a materialized view, or a statement in the body of a routine.
    Query(Box<ast::Statement>),
    /// Of any other definition.
    Expression(Box<ast::Expr>),
}

#[expect(clippy::disallowed_methods, reason = "a part of the walk, which `grammar::walk` starts")]
impl VisitMut for Tree {
    fn visit<V: ast::VisitorMut>(&mut self, visitor: &mut V) -> ControlFlow<V::Break> {
        match self {
            Tree::Query(query) => VisitMut::visit(query, visitor),
            Tree::Expression(expr) => VisitMut::visit(expr, visitor),
        }
    }
}

impl std::fmt::Display for Tree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Tree::Query(query) => query.fmt(f),
            Tree::Expression(expr) => expr.fmt(f),
        }
    }
}

/// Parses a definition, lets `change` work on it, and prints it again.
pub fn rewritten(definition: Definition, text: &str, change: impl FnOnce(&mut Tree)) -> Result<String> {
    let finish = |mut tree: Tree| {
        change(&mut tree);
        changes::prepare_for_printing(&mut tree);
        tree.to_string()
    };
    if definition != Definition::Query {
        return Ok(finish(Tree::Expression(Box::new(parse_expression(text)?.1))));
    }
    let parsed = parse_one(text)?.ok_or_else(|| SqlError::internal("an empty stored query"))?;
    let (Statement::Query { ast: query, .. } | Statement::Dml(query)) = &parsed.statement else {
        return Err(SqlError::internal("a stored query that is none"));
    };
    Ok(with_stack(parsed.depth, || finish(Tree::Query(Box::new((**query).clone_tree())))))
}

/// Calls `visit` with every item of every FROM.
pub fn each_factor(tree: &mut impl VisitMut, visit: impl FnMut(&mut TableFactor)) {
    struct Factors<F>(F);
    impl<F: FnMut(&mut TableFactor)> ast::VisitorMut for Factors<F> {
        type Break = ();
        fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
            self.0(factor);
            ControlFlow::Continue(())
        }
    }
    let _ = walk::visit_mut(tree, &mut Factors(visit));
}

/// The relations that a definition pins.
pub fn relations(definition: Definition, text: &str) -> Vec<PinnedRelation> {
    let mut found = Vec::new();
    if text.contains("\"@") {
        // The binder reports a text that does not parse.
        let _ = rewritten(definition, text, |tree| {
            each_factor(tree, |factor| found.extend(PinnedRelation::of(factor)));
            changes::each_statement(tree, |statement| {
                if let ast::Statement::Insert(ast::Insert { table: ast::TableObject::TableName(name), .. }) = statement {
                    found.extend(PinnedRelation::named(name));
                }
            });
        });
    }
    found
}

/// Whether a definition depends on a column of `table`, through the table, one of its partitions, or a value of its row type.
pub fn uses_column(catalog: &CatalogSnapshot, definition: Definition, text: &str, table: Oid, column: u32) -> bool {
    let is_partition = |oid: Oid| catalog.relations.get(&oid).and_then(|r| r.partition.as_ref()).is_some_and(|of| of.table == table);
    let uses = |pinned: &PinnedRelation| pinned.column(column).is_some_and(|column| column.used);
    references::mentions_field(text, DataType(table), column)
        || relations(definition, text).iter().any(|pinned| uses(pinned) && (pinned.oid == table || is_partition(pinned.oid)))
}
