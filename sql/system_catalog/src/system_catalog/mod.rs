//! `pg_catalog` and `information_schema`: virtual tables over a snapshot, and what functions ask the catalog.
//!
//! ```text
//!   view                a snapshot as one database sees it: names, visibility, what is hidden
//!   fixed data/         which system relations there are; rows about built-in objects, taken from PostgreSQL 15
//!   classes attributes constraints types roles objects activity statistics    pg_catalog by topic
//!   user_types          types that users make: their part of pg_type and of other tables, pg_enum, pg_range, and what `types::own` asks
//!   information_schema  its views
//!   definitions         pg_get_indexdef and its kin
//!   query relations     queries as PostgreSQL prints them: their clauses, their FROM; expressions are `deparse`'s
//!   lookup privileges   the CatalogLookup of functions and casts
//!   partitions          partitioned tables and their trees
//!   operator_classes extension_classes   those of PostgreSQL, and those that extensions bring
//!   dependencies extensions text_search  pg_depend; extensions and their members; configurations and dictionaries
//!   toast               the rows that show `toast.…` parameters
//!   extended            extended statistics
//!   view_usage          the columns and keys that a view's query needs
//!   updatable           what can be written through views
//!   acl policies        access control lists, and what the session's role may see; row security
//!   triggers            pg_trigger, and the definitions of triggers
//!   event_triggers identities object_changes   pg_event_trigger, and the objects that those triggers are told of
//!   addresses           pg_identify_object and its relatives
//!   replication         publications, subscriptions and slots
//!   gathered            what ANALYZE has found out about columns
//!   report cumulative   counters of statements, databases and tables from all nodes; their views
//!   create_table        SHOW CREATE TABLE
//!   asked shown         which relations a statement asks about; which of PostgreSQL's built-in objects there are
//!   login_rules         pg_hba_file_rules, pg_ident_file_mappings
//!   release_18          the columns and views that only PostgreSQL 18 has
//!   extras              what only the session layer knows
//!   cells               rows written as plain values
//! ```
//! Column lists, types and OIDs are PostgreSQL 15's; `release_18` appends to the rows. A table without rows is one whose feature does not exist here (foreign tables, …), or that would
//! show facts of a PostgreSQL server's files and processes.
//! A table is made when it is read, of the relations that are asked about; the executor filters.

mod acl;
mod activity;
mod addresses;
mod asked;
mod attributes;
pub(crate) mod build_config;
mod by_key;
mod cells;
pub mod channels;
mod classes;
mod constraints;
mod create_table;
mod cumulative;
mod definitions;
mod dependencies;
mod event_triggers;
mod extended;
mod extension_classes;
mod extensions;
pub mod extras;
mod fixed;
mod gathered;
mod identities;
mod information_schema;
pub mod login_rules;
mod lookup;
mod not_null;
mod object_changes;
mod objects;
mod operator_classes;
mod partitions;
mod policies;
mod privileges;
mod query;
mod relations;
mod release_18;
mod replication;
pub mod report;
mod roles;
mod routines;
mod row_types;
mod rule_action;
mod shown;
mod simple_bodies;
mod statistics;
mod table_functions;
#[cfg(test)]
mod tests;
mod text_search;
mod toast;
mod triggers;
mod type_name;
mod types;
mod updatable;
mod user_objects;
mod user_types;
mod view;
mod view_usage;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

pub use event_triggers::{CurrentEvent, EventFacts};
pub use extras::SystemExtras;
pub use identities::{Address, CatalogObject, Feature};
pub use lookup::Lookup;
pub use object_changes::{NamedObject, Objects};
pub use operator_classes::{btree_class_input, default_family, has_default_class, is_default_btree_class};
pub use replication::lsn;

use crate::cancel;
use crate::catalog::descriptor::{
    MaterializedQuery, Oid, RelationDescriptor, RelationKind, SequenceDescriptor, TableDescriptor, ViewDescriptor,
};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::system_18;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::SessionView;
use crate::system_tables::{Asked, SystemTables};
use crate::types::{Datum, own};
use cells::Row;
pub use cells::array;
use fixed::SystemRelation;
use view::View;

/// Relations in a catalog whose tables take long to make: that is done apart, so that the statement can be stopped meanwhile.
const MANY_RELATIONS: usize = 2000;

/// What a table is made from.
pub(crate) struct Cx<'a> {
    view: View,
    lookup: Lookup,
    session: &'a SessionView,
    extras: &'a dyn SystemExtras,
    /// The relations that rows are wanted of; `None`: all.
    only: Option<BTreeSet<Oid>>,
    /// The values that the statement wants in some columns.
    conditions: Vec<Asked>,
}

impl<'a> Cx<'a> {
    fn new(catalog: &Arc<CatalogSnapshot>, session: &'a SessionView, extras: &'a dyn SystemExtras) -> Self {
        let database = catalog.database_named(&session.database).map_or(0, |d| d.id);
        let mut lookup = Lookup::new(catalog.clone(), database).for_session(session);
        lookup.view.region_display = view::RegionDisplay::of(catalog, database, session);
        Cx { view: lookup.view.clone(), lookup, session, extras, only: None, conditions: Vec::new() }
    }

    fn asked(mut self, table: &str, asked: &[Asked]) -> Self {
        self.only = asked::relations(&self.view, table, asked);
        self.conditions = asked.to_vec();
        self
    }

    /// Relations of this database that rows are wanted of.
    fn relations(&self) -> impl Iterator<Item = &RelationDescriptor> {
        let catalog = &self.view.catalog;
        let some = self.only.iter().flatten().filter_map(|oid| catalog.relations.get(oid));
        let all = self.only.is_none().then(|| catalog.relations.values());
        some.chain(all.into_iter().flatten()).map(|r| self.view.shown(r)).filter(|r| r.database == self.view.database)
    }

    /// The tables among them.
    fn tables(&self) -> impl Iterator<Item = (&RelationDescriptor, &TableDescriptor)> {
        self.relations().filter_map(|r| Some((r, r.table()?)))
    }

    /// The views among them.
    fn views(&self) -> impl Iterator<Item = (&RelationDescriptor, &ViewDescriptor)> {
        self.relations().filter_map(|r| match &r.kind {
            RelationKind::View(v) => Some((r, v)),
            _ => None,
        })
    }

    /// The materialized views among them.
    fn materialized(&self) -> impl Iterator<Item = (&RelationDescriptor, &MaterializedQuery)> {
        self.relations().filter_map(|r| Some((r, r.materialized.as_ref()?)))
    }

    /// The sequences among them.
    fn sequences(&self) -> impl Iterator<Item = (&RelationDescriptor, &SequenceDescriptor)> {
        self.relations().filter_map(|r| match &r.kind {
            RelationKind::Sequence(s) => Some((r, s)),
            _ => None,
        })
    }

    /// System relations that rows are wanted of.
    fn system_relations(&self) -> impl Iterator<Item = &'static SystemRelation> {
        system_18::visible_relations().into_iter().filter(|r| self.only.as_ref().is_none_or(|only| only.contains(&r.oid)))
    }
}

/// The rows of system tables.
#[derive(Clone)]
pub struct SystemCatalog {
    extras: Arc<dyn SystemExtras>,
}

impl std::fmt::Debug for SystemCatalog {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SystemCatalog")
    }
}

impl SystemCatalog {
    /// With what the session layer knows.
    pub fn new(extras: Arc<dyn SystemExtras>) -> Self {
        SystemCatalog { extras }
    }

    /// The rows of a system table that are `asked` for, at least, with all its columns in order.
    ///
    /// # Errors
    /// `42P01` for a name that [`find`] does not give; errors of the store for sequences' states.
    pub(crate) async fn table_rows(
        &self,
        table: &str,
        asked: &[Asked],
        catalog: &Arc<CatalogSnapshot>,
        session: &SessionView,
    ) -> Result<Vec<Row>> {
        if let Some(rows) = types::same_everywhere(table) {
            let cx = Cx::new(catalog, session, &*self.extras);
            let mut rows: Vec<Row> = if table == "pg_proc" {
                let placed = cx.view.built_in_functions().map(|row| cx.view.placed_function(row));
                placed.filter(|row| is_asked(row, asked)).map(Cow::into_owned).collect()
            } else {
                rows.iter().filter(|row| is_asked(row, asked)).cloned().collect()
            };
            rows.extend(extension_classes::rows(table, &cx.view));
            rows.extend(cx.view.user_object_rows(table));
            rows.extend(cx.view.routine_rows(table, asked).into_iter().filter(|row| is_asked(row, asked)));
            if table == "pg_proc" {
                let database = catalog.databases.get(&cx.view.database);
                for (function, items) in database.iter().flat_map(|database| &database.functions) {
                    let row = rows.iter_mut().find(|row| row.first().and_then(Datum::as_oid) == Some(*function));
                    row.and_then(|row| row.last_mut()).into_iter().for_each(|acl| *acl = cx.view.acl(items));
                }
            }
            return Ok(rows);
        }
        let cx = Cx::new(catalog, session, &*self.extras).asked(table, asked).seen_by_role(table);
        match table {
            "pg_sequences" => return classes::pg_sequences(&cx).await,
            "pg_locks" => return Ok(activity::locks(&cx).await),
            "pg_stat_gssapi" => return Ok(activity::gssapi(&cx).await),
            "pg_stat_ssl" => return activity::ssl(&cx).await,
            "meridian_jobs" => return self.extras.jobs(catalog, &cx.rights()).await,
            "meridian_local_reads" => return Ok(self.extras.local_reads(catalog, cx.view.database).await),
            "pg_config" => return Ok(build_config::rows()),
            "pg_stat_activity" => return Ok(activity::sessions(&cx).await),
            "pg_sequence_state" => return classes::sequence_states(&cx).await,
            _ => {}
        }
        if let Some(rows) = replication::rows(&cx, table).await? {
            return Ok(rows);
        }
        if let Some(rows) = cumulative::rows(&cx, table).await {
            return Ok(rows);
        }
        if cx.only.as_ref().map_or(catalog.relations.len(), BTreeSet::len) <= MANY_RELATIONS {
            return made_rows(table, &cx);
        }
        let (name, asked, catalog, session, extras) =
            (table.to_owned(), asked.to_vec(), catalog.clone(), session.clone(), self.extras.clone());
        let make = move || made_rows(&name, &Cx::new(&catalog, &session, &*extras).asked(&name, &asked).seen_by_role(&name));
        cancel::apart(own::carried(make))?
    }
}

/// Whether a row has one of the values that its columns are asked for.
fn is_asked(row: &Row, asked: &[Asked]) -> bool {
    let alike = |a: &Datum, b: &Datum| std::mem::discriminant(a) != std::mem::discriminant(b) || a == b;
    asked.iter().all(|asked| row.get(asked.column).is_none_or(|value| asked.values.iter().any(|wanted| alike(value, wanted))))
}

/// The rows of a table that is made from the snapshot and what the session layer knows.
fn made_rows(table: &str, cx: &Cx<'_>) -> Result<Vec<Row>> {
    let topics: [fn(&Cx<'_>, &str) -> Option<Vec<Row>>; 19] = [
        dependencies::rows,
        extensions::rows,
        text_search::rows,
        user_types::rows,
        classes::rows,
        partitions::rows,
        attributes::rows,
        constraints::rows,
        types::rows,
        roles::rows,
        policies::rows,
        triggers::rows,
        event_triggers::rows,
        extended::rows,
        objects::rows,
        activity::rows,
        login_rules::rows,
        statistics::rows,
        information_schema::rows,
    ];
    match table {
        "pg_stats" => return Ok(gathered::columns(cx)),
        "pg_statistic" => return Ok(gathered::slots(cx)),
        _ => {}
    }
    if let Some(rows) = topics.iter().find_map(|topic| topic(cx, table)) {
        return Ok(rows);
    }
    if let Some(rows) = release_18::new_view(table) {
        return Ok(rows);
    }
    match fixed::rows(table) {
        Some(rows) => Ok(rows.to_vec()),
        // What is left is about features that do not exist.
        None if fixed::relation_named(table).is_some() => Ok(vec![]),
        None => Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{table}\" does not exist"))),
    }
}

#[async_trait::async_trait]
impl SystemTables for SystemCatalog {
    async fn rows(&self, table: &'static str, asked: &[Asked], catalog: &Arc<CatalogSnapshot>, session: &SessionView) -> Result<Vec<Row>> {
        self.table_rows(table, asked, catalog, session).await
    }

    fn add_columns_of_18(&self, table: &str, rows: &mut [Row], catalog: &Arc<CatalogSnapshot>, session: &SessionView) -> Result<()> {
        release_18::add_columns(&Cx::new(catalog, session, &*self.extras), table, rows)
    }
}
