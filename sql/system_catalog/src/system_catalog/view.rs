//! A snapshot as one database's system catalog sees it: what belongs to the database, and what is shown of it.
//!
//! **Hidden.** The `rowid` column of a table without a primary key, and the index over it, appear nowhere.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

pub use crate::catalog::constraint::{Constraint, constraints, shown_indexes};
use crate::catalog::descriptor::*;
use crate::catalog::locality::confinement::has_confined_tables;
use crate::catalog::locality::parameters::{DUMP_SETTING, is_region_column_named};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::system_18;
use crate::catalog::types::TypeKind;
use crate::catalog::uses;
use crate::deparse::scope::Scope;
use crate::deparse::{Printer, Queries};
use crate::functions::{SessionView, quote_ident};
pub use crate::types::split_name;
use crate::types::{DataType, NO_TYPMOD};
use crate::value::neutral_session;

use super::fixed::SystemRelation;
use super::partitions::Shown;
use super::toast;

/// Shared by [`super::Lookup`] and the tables.
#[derive(Clone, Debug)]
pub struct View {
    /// The catalog.
    pub catalog: Arc<CatalogSnapshot>,
    /// The current database.
    pub database: Oid,
    /// The effective search path, `pg_catalog` included.
    pub search_path: Vec<String>,
    /// The session's time zone and output styles, in which constants are printed. `None`: the default ones.
    pub(super) output: Option<Arc<SessionView>>,
    /// What tables show of their regions.
    pub(super) region_display: RegionDisplay,
    /// Partitioned tables and partitions as they are shown: see [`View::shown`].
    pub(super) divided: Arc<Shown>,
    /// The tables of constraints, by the constraints' OIDs. Made when it is first asked for.
    pub constraints: Arc<OnceLock<BTreeMap<Oid, Oid>>>,
    /// The domain `earth` in the schema of its extension. Made when it is first asked for.
    pub(super) earth: Arc<OnceLock<Option<crate::catalog::types::TypeDescriptor>>>,
}

/// What the catalogs show of regions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RegionDisplay {
    Nothing,
    /// Hidden region columns, as ordinary ones: for a dump of definitions that name them.
    Columns,
    /// Those columns, and localities and confinement as storage parameters.
    Localities,
}

impl RegionDisplay {
    pub fn of(catalog: &CatalogSnapshot, database: Oid, session: &SessionView) -> Self {
        let is = |name: &str, wanted: &str| session.settings.get(name).is_some_and(|value| value == wanted);
        // `pg_dump` makes these two settings also under another application name.
        let is_dump = is("application_name", "pg_dump") || is("synchronize_seqscans", "off") && is("search_path", "");
        if is(DUMP_SETTING, "on") || is_dump && has_confined_tables(catalog, database) {
            RegionDisplay::Localities
        } else if is_dump && is_region_column_named(catalog, database) {
            RegionDisplay::Columns
        } else {
            RegionDisplay::Nothing
        }
    }
}

/// What an OID of `pg_class` is.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Class<'a> {
    /// A table, view or sequence.
    Relation(&'a RelationDescriptor),
    /// An index and its table.
    Index(&'a RelationDescriptor, &'a TableDescriptor, &'a IndexDescriptor),
    /// A system relation.
    System(&'static SystemRelation),
}

impl Class<'_> {
    /// Its schema.
    pub fn schema(&self) -> Oid {
        match self {
            Class::Relation(r) | Class::Index(r, ..) => r.schema,
            Class::System(r) => r.schema,
        }
    }
    /// Its own name.
    pub fn name(&self) -> &str {
        match self {
            Class::Relation(r) => &r.name,
            Class::Index(_, _, i) => &i.name,
            Class::System(r) => r.name,
        }
    }
}

/// Columns of a sequence, as a relation.
pub(crate) const SEQUENCE_COLUMNS: [(&str, DataType); 3] =
    [("last_value", DataType::INT8), ("log_cnt", DataType::INT8), ("is_called", DataType::BOOL)];

/// The columns of a table or view that are shown.
pub(crate) fn shown_columns(relation: &RelationDescriptor) -> Vec<ColumnDescriptor> {
    match &relation.kind {
        RelationKind::Table(t) => t.columns.iter().filter(|c| !c.hidden).cloned().collect(),
        RelationKind::View(v) => v.columns.clone(),
        RelationKind::Sequence(_) => SEQUENCE_COLUMNS
            .iter()
            .zip(1..)
            .map(|((name, ty), id)| ColumnDescriptor {
                id,
                name: (*name).to_owned(),
                ty: *ty,
                typmod: NO_TYPMOD,
                not_null: true,
                default: None,
                identity: None,
                generated: None,
                owned_sequence: None,
                missing_value: None,
                hidden: false,
                comment: None,
                ..ColumnDescriptor::default()
            })
            .collect(),
    }
}

/// Whether a column is shown with a `DEFAULT`. An identity column's sequence is none. Nor is a plain NULL, unless it overrides that of a domain.
pub(crate) fn has_default(column: &ColumnDescriptor) -> bool {
    // A constant of type `interval` takes its modifier without a cast.
    let needs_cast = column.typmod != NO_TYPMOD && column.ty != DataType::INTERVAL;
    let is_null = |text: &String| text == "NULL" && !needs_cast && !column.ty.is_domain();
    column.identity.is_none() && column.default.as_ref().is_some_and(|text| !is_null(text))
}

/// A column's name as SQL writes it; empty for a column that is not there.
pub(crate) fn column_name(table: &TableDescriptor, id: u32) -> String {
    table.column(id).map(|c| quote_ident(&c.name)).unwrap_or_default()
}

impl View {
    /// The settings with which constants are printed.
    pub(super) fn output(&self) -> &SessionView {
        self.output.as_deref().unwrap_or(neutral_session())
    }

    /// Relations of this database, by OID.
    pub(crate) fn relations(&self) -> impl Iterator<Item = &RelationDescriptor> {
        self.catalog.relations.values().map(|r| self.shown(r)).filter(|r| r.database == self.database)
    }

    /// Tables of this database.
    pub(crate) fn tables(&self) -> impl Iterator<Item = (&RelationDescriptor, &TableDescriptor)> {
        self.relations().filter_map(|r| Some((r, r.table()?)))
    }

    /// Schemas of this database: OID, name, owner, comment.
    pub(crate) fn schemas(&self) -> Vec<(Oid, &str, Oid, Option<&str>)> {
        let mut all = vec![
            (PG_CATALOG_OID, "pg_catalog", ROOT_ROLE_OID, Some("system catalog schema")),
            (INFORMATION_SCHEMA_OID, "information_schema", ROOT_ROLE_OID, None),
        ];
        let own = self.catalog.schemas.values().filter(|s| s.database == self.database);
        all.extend(own.map(|s| (s.id, s.name.as_str(), s.owner, s.comment.as_deref())));
        all
    }

    /// A schema's name.
    pub(crate) fn schema_name(&self, oid: Oid) -> Option<&str> {
        match oid {
            PG_CATALOG_OID => Some("pg_catalog"),
            INFORMATION_SCHEMA_OID => Some("information_schema"),
            _ if oid == toast::SCHEMA.0 => Some(toast::SCHEMA.1),
            _ => self.catalog.schemas.get(&oid).map(|s| s.name.as_str()),
        }
    }

    /// Whether a schema is in the search path.
    pub(crate) fn is_in_path(&self, schema: Oid) -> bool {
        self.schema_name(schema).is_some_and(|name| self.search_path.iter().any(|listed| listed == name))
    }

    /// A name as SQL writes it, with its schema if that is not in the search path.
    pub(crate) fn name_in(&self, schema: Oid, name: &str) -> String {
        match self.schema_name(schema).filter(|_| !self.is_in_path(schema)) {
            Some(schema) => format!("{}.{}", quote_ident(schema), quote_ident(name)),
            None => quote_ident(name),
        }
    }

    /// Whether a relation is one of the session's temporary ones.
    pub(crate) fn is_temporary(&self, relation: &RelationDescriptor) -> bool {
        self.catalog.temporary().schema().is_some_and(|schema| schema.id == relation.schema)
    }

    /// A role's name.
    pub(crate) fn role_name(&self, oid: Oid) -> Option<&str> {
        self.catalog.role(oid).map(|r| r.name.as_str())
    }

    /// The current database's name.
    pub(crate) fn database_name(&self) -> &str {
        self.catalog.databases.get(&self.database).map_or("", |d| d.name.as_str())
    }

    /// The comment on an object that has no place for it in its own descriptor, if it is one of this database or of all.
    pub(crate) fn comment(&self, oid: Oid) -> Option<&CommentDescriptor> {
        self.catalog.comments.get(&oid).map(|comment| &**comment).filter(|comment| self.is_here(comment))
    }

    /// Whether an identity column takes its values from the sequence. The column may own others too.
    pub(crate) fn is_identity_sequence(&self, relation: &RelationDescriptor) -> bool {
        let RelationKind::Sequence(SequenceDescriptor { owned_by: Some((table, column)), .. }) = &relation.kind else { return false };
        let column = self.catalog.relations.get(table).and_then(|table| self.shown(table).table()?.column(table.attnum(*column)));
        column.is_some_and(|column| column.identity.is_some() && column.owned_sequence.is_none_or(|own| own == relation.id))
    }

    /// All such comments.
    pub(crate) fn comments(&self) -> impl Iterator<Item = &CommentDescriptor> {
        self.catalog.comments.values().map(|comment| &**comment).filter(|comment| self.is_here(comment))
    }

    fn is_here(&self, comment: &CommentDescriptor) -> bool {
        comment.on == Commented::Role || self.catalog.database_of_comment(comment) == Some(self.database)
    }

    /// The relation that an OID is of: itself, or the table of an index, constraint or trigger.
    pub(crate) fn owner(&self, oid: Oid) -> Option<Oid> {
        if oid < FIRST_USER_OID {
            return system_18::visible_by_oid(oid).map(|r| r.oid);
        }
        if self.catalog.relations.contains_key(&oid) {
            return Some(oid);
        }
        self.catalog.index_owners.get(&oid).copied().or_else(|| self.table_of_toast(oid)).or_else(|| self.table_of_constraint(oid))
    }

    fn table_of_constraint(&self, oid: Oid) -> Option<Oid> {
        let all = || {
            let of_table = |r: &Arc<RelationDescriptor>| {
                let constraints = self.shown(r).table().into_iter().flat_map(constraints);
                let triggers = r.triggers.list.iter().map(|trigger| trigger.id).chain(r.triggers.constraints().map(|c| c.id));
                constraints
                    .map(|c| c.oid())
                    .chain(triggers)
                    .chain(crate::catalog::not_null::not_null_oids(r))
                    .map(|oid| (oid, r.id))
                    .collect::<Vec<_>>()
            };
            self.catalog.relations.values().flat_map(of_table).collect()
        };
        // Also when it was found out earlier, it depends on all tables.
        uses::everything();
        self.constraints.get_or_init(all).get(&oid).copied()
    }

    /// Adds the relations of a name, and the tables of indexes of that name. `schemas`: where to look; `None`: in all.
    pub(crate) fn relations_named(&self, name: &str, schemas: Option<&BTreeSet<Oid>>, found: &mut BTreeSet<Oid>) {
        found.extend(system_18::visible_named(name).map(|r| r.oid).or_else(|| self.table_of_toast_named(name)));
        let find = |schema: Oid| self.catalog.by_name.find(schema, name).copied();
        match schemas {
            Some(schemas) => found.extend(schemas.iter().copied().filter_map(find)),
            None => found.extend(self.catalog.schemas.values().filter(|s| s.database == self.database).filter_map(|s| find(s.id))),
        }
    }

    /// The relations of some schemas.
    pub(crate) fn relations_in(&self, schemas: &BTreeSet<Oid>) -> BTreeSet<Oid> {
        let system = system_18::visible_relations().into_iter().filter(|r| schemas.contains(&r.schema)).map(|r| r.oid);
        if schemas.contains(&toast::SCHEMA.0) {
            let own = self.relations().filter(|r| schemas.contains(&r.schema) || toast::oid(r).is_some());
            return system.chain(own.map(|r| r.id)).collect();
        }
        system.chain(schemas.iter().flat_map(|schema| self.catalog.by_name.within(*schema)).copied()).collect()
    }

    /// What an OID of `pg_class` is, in this database.
    pub(crate) fn class(&self, oid: Oid) -> Option<Class<'_>> {
        if oid < FIRST_USER_OID {
            return system_18::visible_by_oid(oid).map(Class::System);
        }
        if let Some(relation) = self.catalog.relations.get(&oid) {
            return (relation.database == self.database).then_some(Class::Relation(self.shown(relation)));
        }
        let relation = self.catalog.table_of_index(oid).map(|r| self.shown(r)).filter(|r| r.database == self.database)?;
        let table = relation.table()?;
        shown_indexes(table).find(|i| i.oid == oid).map(|i| Class::Index(relation, table, i))
    }

    /// The OID of a name in one schema.
    pub(crate) fn class_named(&self, schema: &str, name: &str) -> Option<Oid> {
        let schema = self.catalog.schema_named(self.database, schema)?;
        if matches!(schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) {
            return system_18::visible_named(name).filter(|r| r.schema == schema).map(|r| r.oid);
        }
        let Some(owner) = self.catalog.by_name.get(&(schema, name.to_owned())) else {
            // A composite type is in `pg_class` too.
            let ty = self.catalog.own_type(*self.catalog.type_names.get(&(schema, name.to_owned()))?)?;
            return if let TypeKind::Composite(composite) = &ty.kind { Some(composite.relation) } else { None };
        };
        let owner = self.catalog.relations.get(owner)?;
        if owner.name == name {
            return Some(owner.id);
        }
        self.shown(owner).table()?.all_indexes().find(|i| i.name == name).map(|i| i.oid)
    }

    /// Whether a name alone finds the object: its schema is the first of the search path that has the name.
    pub(crate) fn is_visible(&self, class: &Class<'_>, oid: Oid) -> bool {
        self.search_path.iter().find_map(|s| self.class_named(s, class.name())) == Some(oid)
    }

    /// The name that finds the object: qualified only where it must be.
    pub(crate) fn shown_name(&self, oid: Oid) -> Option<String> {
        let Some(class) = self.class(oid) else {
            if let Some(table) = self.table_of_toast(oid) {
                return Some(format!("{}.{}", toast::SCHEMA.1, toast::name(table)));
            }
            return self.composites().find(|(_, composite)| composite.relation == oid).map(|(ty, _)| self.name_in(ty.schema, &ty.name));
        };
        if self.is_visible(&class, oid) { Some(quote_ident(class.name())) } else { Some(self.qualified_name(&class)) }
    }

    /// `schema.name`
    pub(crate) fn qualified_name(&self, class: &Class<'_>) -> String {
        format!("{}.{}", quote_ident(self.schema_name(class.schema()).unwrap_or_default()), quote_ident(class.name()))
    }

    /// Looks a possibly qualified, possibly quoted name up.
    pub(crate) fn find(&self, text: &str) -> Option<Oid> {
        let parts = split_name(text)?;
        match parts.as_slice() {
            [name] => self.search_path.iter().find_map(|s| self.class_named(s, name)),
            [schema, name] => self.class_named(schema, name),
            [database, schema, name] if database == self.database_name() => self.class_named(schema, name),
            _ => None,
        }
    }

    /// The constraint with an OID, and its table.
    pub(crate) fn constraint(&self, oid: Oid) -> Option<(&RelationDescriptor, &TableDescriptor, Constraint<'_>)> {
        let table = self.catalog.relations.get(&self.owner(oid)?).filter(|r| r.database == self.database)?;
        let table = self.shown(table);
        let descriptor = table.table()?;
        constraints(descriptor).find(|c| c.oid() == oid).map(|c| (table, descriptor, c))
    }

    /// Gives expression text PostgreSQL's shape, over the columns of a table.
    pub(crate) fn print<T>(&self, columns: &[ColumnDescriptor], pretty: bool, with: impl FnOnce(&Printer<'_>) -> T) -> T {
        let relation = |name: &str| self.find(name).and_then(|oid| self.shown_name(oid)).unwrap_or_else(|| name.to_owned());
        with(&Printer { queries: Some(&AsWritten(self)), ..Printer::new(columns, pretty, &relation) })
    }

    /// The same over the tables of a query, and whether all of it is printed as PostgreSQL would.
    pub(crate) fn print_in<T>(
        &self,
        scope: &Scope<'_>,
        pretty: bool,
        queries: &dyn Queries,
        with: impl FnOnce(&Printer<'_>) -> T,
    ) -> (T, bool) {
        let relation = |name: &str| self.find(name).and_then(|oid| self.shown_name(oid)).unwrap_or_else(|| name.to_owned());
        let (scope, queries) = (Some(scope), Some(queries));
        let printer = Printer { scope, queries, ..Printer::new(&[], pretty, &relation) };
        let printed = with(&printer);
        (printed, !printer.unsure.get())
    }

    /// A column's default or generation expression as PostgreSQL prints it.
    pub(crate) fn default_text(&self, table: &TableDescriptor, column: &ColumnDescriptor) -> Option<String> {
        match &column.generated {
            Some(text) => Some(self.print(&table.columns, false, |p| p.default(text, column))),
            None => self.plain_default(column),
        }
    }

    /// The `DEFAULT` of a column of a table or view.
    pub(crate) fn plain_default(&self, column: &ColumnDescriptor) -> Option<String> {
        let text = column.default.as_ref().filter(|_| has_default(column))?;
        Some(self.print(&[], false, |p| p.default(text, column)))
    }

    /// The index on the referenced table that makes a foreign key's target unique.
    pub(crate) fn referenced_index(&self, key: &ForeignKeyDescriptor) -> Option<&IndexDescriptor> {
        let wanted: std::collections::BTreeSet<u32> = key.referenced_columns.iter().copied().collect();
        let table = self.shown(self.catalog.relations.get(&key.referenced_table)?).table()?;
        table.all_indexes().find(|i| {
            (i.unique || i.without_overlaps) && i.keys.iter().map(|k| k.column).collect::<std::collections::BTreeSet<_>>() == wanted
        })
    }
}

/// Leaves the queries in an expression as they are written, with the present names of their objects.
struct AsWritten<'a>(&'a dyn crate::deparse::Objects);

impl Queries for AsWritten<'_> {
    fn inner(&self, _: &sqlparser::ast::Query, _: &Scope<'_>) -> Option<String> {
        None
    }

    fn objects(&self) -> Option<&dyn crate::deparse::Objects> {
        Some(self.0)
    }
}
