//! New names in stored text.
//!
//! Expressions and queries are stored as SQL. The expressions of a table name its columns, and are rewritten when a column gets another name. The queries
//! of views name relations with their schema. If a table or one of its columns gets another name, only the relation in FROM is rewritten: an alias keeps
//! the old names alive for the rest of the query, which so means the same as before:
//!
//! ```text
//!   SELECT t.a FROM public.t        t is renamed to u          SELECT t.a FROM public.u AS t
//!                                   then its column a to b     SELECT t.a FROM public.u AS t (a)
//! ```

use std::ops::ControlFlow;

use sqlparser::ast::{self, Ident, ObjectNamePart, TableFactor};

use super::DdlRun;
use super::alter::not_a_table;
use super::constraint::{constraint_name_must_be_free, undefined_constraint};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::partition::each_part;
use crate::catalog::pinned::identifier;
use crate::catalog::uses;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Statement;
use crate::grammar::CloneTree;
use crate::grammar::walk;

/// A relation as stored queries name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StoredName {
    /// Schema.
    pub schema: String,
    /// Name.
    pub name: String,
}

/// What has happened to a relation that a query reads.
enum Change<'a> {
    /// It is called this now.
    Named(&'a StoredName),
    /// These are its columns so far; the one at the place gets another name.
    Column(&'a [String], usize),
    /// The column at the place is gone.
    Gone(usize),
}

/// How a default names a sequence.
pub fn sequence_text(qualified: &str) -> String {
    format!("'{}'::regclass", qualified.replace('\'', "''"))
}

impl DdlRun<'_> {
    /// Defaults name their sequence: they follow when it gets another name.
    pub(super) fn retarget_defaults(&mut self, old: &str, new: &str) {
        let uses = |r: &RelationDescriptor| {
            // Another database may have a sequence of the same name.
            r.database == self.database
                && r.table().is_some_and(|t| t.columns.iter().any(|c| c.default.as_deref().is_some_and(|d| d.contains(old))))
        };
        let users: Vec<RelationDescriptor> =
            self.relations_using(&[Used::SequenceName]).filter(|r| uses(r)).map(|r| r.as_ref().clone()).collect();
        for mut user in users {
            if let RelationKind::Table(table) = &mut user.kind {
                for default in table.columns.iter_mut().filter_map(|c| c.default.as_mut()) {
                    *default = default.replace(old, new);
                }
            }
            self.changes.put_relation(user);
        }
    }

    /// Stored queries follow a relation to its new name.
    pub(super) fn retarget_queries(&mut self, id: Oid, old: &StoredName, new: &StoredName) -> Result<()> {
        self.adapt_queries(id, old, &Change::Named(new))
    }

    /// Before a column goes that no stored query uses: those that name columns by their places leave its place out.
    pub(super) fn forget_place(&mut self, id: Oid, relation: &StoredName, place: usize) -> Result<()> {
        self.adapt_queries(id, relation, &Change::Gone(place))
    }

    /// `0A000` for another number of columns in a table when a view names the columns of a join with it by their places, which would then be others.
    pub(super) fn refuse_other_places(&self, relation: &RelationDescriptor) -> Result<()> {
        let name = StoredName { schema: self.schema_name(relation.schema), name: relation.name.clone() };
        // A new view of that kind writes the table's descriptor (`tell_tables_of_places`), so the two changes meet there, and this one need not rest on all views.
        for viewer in uses::unnoted(|| self.viewers(relation.id)) {
            let Some(viewer) = self.catalog().relations.get(&viewer) else { continue };
            let mut viewer = viewer.as_ref().clone();
            if stored_query(&mut viewer).is_some_and(|query| names_places(query, &name)) {
                let message = format!("cannot add or drop a column of table \"{}\"", relation.name);
                let detail = format!("View \"{}\" gives names to the columns of a join with it.", viewer.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).detail(detail));
            }
        }
        Ok(())
    }

    /// A new view, or what is like one, may give names to the columns of a join by their places. Its tables are written anew then: see [`Self::refuse_other_places`].
    pub(super) fn tell_tables_of_places(&mut self, query: &str, tables: &[Oid]) -> Result<()> {
        for id in tables {
            let Some(table) = self.catalog().relations.get(id).cloned() else { continue };
            let name = StoredName { schema: self.schema_name(table.schema), name: table.name.clone() };
            if names_places(query, &name) {
                let table = self.current(*id)?;
                self.changes.put_relation(table);
            }
        }
        Ok(())
    }

    fn adapt_queries(&mut self, id: Oid, relation: &StoredName, change: &Change<'_>) -> Result<()> {
        // Partitions have the table's columns, and queries may name them.
        if !matches!(change, Change::Named(_))
            && let Some(partitioned) = self.current(id)?.partitioned
        {
            for part in crate::catalog::partition::parts(&partitioned.division) {
                let partition = self.current(part.relation)?;
                let name = StoredName { schema: self.schema_name(partition.schema), name: partition.name };
                self.adapt_queries(part.relation, &name, change)?;
            }
        }
        for reader in self.viewers(id) {
            let Some(reader) = self.catalog().relations.get(&reader) else { continue };
            let mut reader = reader.as_ref().clone();
            let Some(query) = stored_query(&mut reader) else { continue };
            let adapted = adapt(query, relation, change)?;
            if *query != adapted {
                *query = adapted;
                self.changes.put_relation(reader);
            }
        }
        self.adapt_policies(id, &|text| adapt(text, relation, change))
    }

    pub(super) fn rename_column(&mut self, id: Oid, old: &str, new: &str) -> Result<()> {
        let mut relation = self.current(id)?;
        let table_name = relation.name.clone();
        let stored = StoredName { schema: self.schema_name(relation.schema), name: table_name.clone() };
        let columns = match &mut relation.kind {
            RelationKind::Table(table) => super::column::refuse_system_name(new).map(|()| &mut table.columns)?,
            RelationKind::View(view) => &mut view.columns,
            RelationKind::Sequence(_) => return Err(not_a_table(&table_name)),
        };
        let visible: Vec<String> = columns.iter().filter(|c| !c.hidden).map(|c| c.name.clone()).collect();
        let Some(place) = visible.iter().position(|name| name == old) else {
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("column \"{old}\" does not exist")));
        };
        if columns.iter().any(|c| c.name == new) {
            let message = format!("column \"{new}\" of relation \"{table_name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        let mut renamed = 0;
        if let Some(column) = columns.iter_mut().find(|c| c.name == old) {
            new.clone_into(&mut column.name);
            renamed = column.id;
        }
        if let RelationKind::Table(table) = &mut relation.kind {
            let generated = table.columns.iter_mut().filter_map(|c| c.generated.as_mut());
            let checks = table.checks.iter_mut().map(|c| &mut c.expression);
            let predicates = table.indexes.iter_mut().filter_map(|i| i.predicate.as_mut());
            for text in generated.chain(checks).chain(predicates) {
                *text = with_column_renamed(text, old, new)?;
            }
        }
        for text in relation.statistics.iter_mut().flat_map(|object| &mut object.expressions) {
            *text = with_column_renamed(text, old, new)?;
        }
        if let Some(partitioned) = &mut relation.partitioned {
            let mut outcome = Ok(());
            each_part(&mut partitioned.division, &mut |part| {
                for text in part.checks.iter_mut().map(|c| &mut c.expression) {
                    match with_column_renamed(text, old, new) {
                        Ok(renamed) => *text = renamed,
                        Err(error) => outcome = Err(error),
                    }
                }
            });
            outcome?;
        }
        super::row_ttl::rename_in_expiration(&mut relation, old, new)?;
        self.changes.put_relation(relation);
        self.rename_in_policies(id, renamed, old, new)?;
        self.rename_in_triggers(id, old, new)?;
        self.adapt_queries(id, &stored, &Change::Column(&visible, place))
    }

    pub(super) fn rename_constraint(&mut self, id: Oid, old: &str, new: &str) -> Result<()> {
        let mut relation = self.current(id)?;
        let table_name = relation.name.clone();
        let is_key = relation.table().is_some_and(|t| t.all_indexes().any(|i| i.name == old && i.constraint.is_some()));
        if is_key {
            self.must_be_free(relation.schema, new)?;
        }
        constraint_name_must_be_free(&relation, new)?;
        let RelationKind::Table(table) = &mut relation.kind else { return Err(not_a_table(&table_name)) };
        let keys = std::iter::once(&mut table.primary).chain(&mut table.indexes).filter(|i| i.constraint.is_some()).map(|i| &mut i.name);
        let checks = table.checks.iter_mut().map(|c| &mut c.name);
        let foreign = table.foreign_keys.iter_mut().map(|f| &mut f.name);
        match keys.chain(checks).chain(foreign).find(|n| *n == old) {
            Some(name) => new.clone_into(name),
            None => return Err(undefined_constraint(old, &table_name)),
        }
        self.changes.put_relation(relation);
        Ok(())
    }
}

/// The query that a view or materialized view was made from.
pub(super) fn stored_query(relation: &mut RelationDescriptor) -> Option<&mut String> {
    match &mut relation.kind {
        RelationKind::View(_) if relation.partition.is_some() => None,
        RelationKind::View(view) => Some(&mut view.query),
        _ => relation.materialized.as_mut().map(|m| &mut m.query),
    }
}

/// Whether an expression's text names a column.
pub(super) fn names_column(text: &str, table: &TableDescriptor, column: u32) -> bool {
    columns_used(text, &table.columns).contains(&column)
}

/// An expression of a table, of which a column has got another name.
pub(super) fn with_column_renamed(text: &str, old: &str, new: &str) -> Result<String> {
    let (_, mut expr) = crate::front::parse_expression(text)?;
    let mut met = false;
    let mut rename = |ident: &mut Ident| {
        if ident.value == old {
            (*ident, met) = (identifier(new), true);
        }
    };
    let _: ControlFlow<()> = walk::visit_expressions_mut(&mut expr, |e| {
        match e {
            ast::Expr::Identifier(ident) => rename(ident),
            ast::Expr::CompoundIdentifier(parts) => parts.last_mut().into_iter().for_each(&mut rename),
            _ => {}
        }
        ControlFlow::Continue(())
    });
    Ok(if met { expr.to_string() } else { text.to_owned() })
}

/// A stored query without the column at a place of a relation, if it names columns by their places.
pub(super) fn without_place(text: &str, relation: &StoredName, place: usize) -> Result<String> {
    adapt(text, relation, &Change::Gone(place))
}

/// A stored query after a relation that it reads has changed.
fn adapt(text: &str, relation: &StoredName, change: &Change<'_>) -> Result<String> {
    let parsed = crate::front::parse_one(text)?.ok_or_else(|| SqlError::internal("an empty stored query"))?;
    let Statement::Query { ast: tree, .. } = &parsed.statement else { return Err(SqlError::internal("a stored query that is none")) };
    crate::front::with_stack(parsed.depth, || {
        let mut copy = (**tree).clone_tree();
        let mut adapter = Adapter { relation, change, met: false };
        let _ = walk::visit_mut(&mut copy, &mut adapter);
        Ok(if adapter.met { copy.to_string() } else { text.to_owned() })
    })
}

/// Whether a query names the columns of a join with a relation, as `(t JOIN u USING (x)) j (a, b, c)` does.
fn names_places(text: &str, relation: &StoredName) -> bool {
    struct Joins<'a>(&'a StoredName, bool);
    impl ast::Visitor for Joins<'_> {
        type Break = ();
        fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
            if let TableFactor::NestedJoin { table_with_joins, alias: Some(alias) } = factor {
                self.1 |= !alias.columns.is_empty() && joins(table_with_joins, self.0);
            }
            ControlFlow::Continue(())
        }
    }
    fn joins(from: &ast::TableWithJoins, relation: &StoredName) -> bool {
        std::iter::once(&from.relation).chain(from.joins.iter().map(|join| &join.relation)).any(|factor| match factor {
            TableFactor::Table { name, .. } => {
                let parts: Vec<&str> = name.0.iter().filter_map(|part| part.as_ident()).map(|part| part.value.as_str()).collect();
                parts == [&relation.schema, &relation.name]
            }
            TableFactor::NestedJoin { table_with_joins, .. } => joins(table_with_joins, relation),
            _ => false,
        })
    }
    let Ok(Some(parsed)) = crate::front::parse_one(text) else { return false };
    let Statement::Query { ast: tree, .. } = &parsed.statement else { return false };
    crate::front::with_stack(parsed.depth, || {
        let mut found = Joins(relation, false);
        let _ = walk::visit(&**tree, &mut found);
        found.1
    })
}

struct Adapter<'a> {
    relation: &'a StoredName,
    change: &'a Change<'a>,
    met: bool,
}

impl ast::VisitorMut for Adapter<'_> {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        let TableFactor::Table { name, alias, args: None, .. } = factor else { return ControlFlow::Continue(()) };
        let [ObjectNamePart::Identifier(schema), ObjectNamePart::Identifier(last)] = &mut name.0[..] else {
            return ControlFlow::Continue(());
        };
        if schema.value != self.relation.schema || last.value != self.relation.name {
            return ControlFlow::Continue(());
        }
        let met = std::mem::replace(&mut self.met, true);
        // In quotes, which tells it from an alias that somebody gave.
        let old = Ident::with_quote('"', last.value.clone());
        let named = |alias: &mut Option<ast::TableAlias>| {
            let plain = ast::TableAlias { explicit: true, name: old, columns: vec![], at: None };
            alias.get_or_insert(plain).clone_tree()
        };
        match self.change {
            Change::Named(new) => {
                if new.name != last.value {
                    named(alias);
                }
                (*schema, *last) = (identifier(&new.schema), identifier(&new.name));
            }
            Change::Column(columns, place) => {
                let mut known = named(alias);
                // Names that the alias gives already stay.
                let rest = columns.iter().take(place + 1).skip(known.columns.len());
                known.columns.extend(rest.map(|c| ast::TableAliasColumnDef { name: identifier(c), data_type: None }));
                *alias = Some(known);
            }
            Change::Gone(place) => match alias.as_mut().filter(|alias| *place < alias.columns.len()) {
                Some(alias) => drop(alias.columns.remove(*place)),
                None => self.met = met,
            },
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(schema: &str, name: &str) -> StoredName {
        StoredName { schema: schema.into(), name: name.into() }
    }

    #[test]
    fn expressions_follow_their_columns() {
        let renamed = |text| with_column_renamed(text, "price", "Cost").unwrap();
        assert_eq!(renamed("price > 0 AND 'price' <> name"), "\"Cost\" > 0 AND 'price' <> name");
        assert_eq!(renamed("prices > 0"), "prices > 0");
    }

    #[test]
    fn queries_go_on_with_the_old_names() {
        let (t, u) = (name("public", "t"), name("app", "u"));
        let moved = adapt("SELECT t.a, x.b FROM public.t JOIN public.t AS x ON x.a = t.a", &t, &Change::Named(&u)).unwrap();
        assert_eq!(moved, "SELECT t.a, x.b FROM app.u AS \"t\" JOIN app.u AS x ON x.a = t.a");
        let columns = ["a".to_owned(), "b".to_owned(), "c".to_owned()];
        let renamed = adapt(&moved, &u, &Change::Column(&columns, 1)).unwrap();
        assert_eq!(renamed, "SELECT t.a, x.b FROM app.u AS \"t\" (a, b) JOIN app.u AS x (a, b) ON x.a = t.a");
        let shorter = adapt("SELECT t.b FROM app.u AS t (a, b)", &u, &Change::Gone(0)).unwrap();
        assert_eq!(shorter, "SELECT t.b FROM app.u AS t (b)");
        let other = "SELECT public.t.a FROM app.t";
        assert_eq!(adapt(other, &t, &Change::Named(&u)).unwrap(), other);
    }
}
