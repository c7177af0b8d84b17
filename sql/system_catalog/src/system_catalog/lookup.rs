//! What functions and casts ask the catalog: names and OIDs, definitions, and everything that `functions::system` routes here by name.

use std::sync::Arc;

use parking_lot::Mutex;

use super::addresses;
use super::channels::Channels;
use super::definitions;
use super::extended;
use super::extension_classes;
use super::fixed;
use super::privileges;
use super::shown::has_row;
use super::text_search;
use super::user_types::{self, TypeCache};
use super::view::{Class, Constraint, View, shown_columns, shown_indexes};
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::*;
use crate::catalog::locality::without_regions;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::{collation, extension};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{CatalogLookup, SessionView, all_operators, function_by_oid, functions_named, operators_named, quote_ident};
use crate::types::own::KnowsTypes;
use crate::types::{DataType, Datum};

/// The catalog as one session's functions see it.
#[derive(Clone, Debug)]
pub struct Lookup {
    pub(super) view: View,
    /// Current user's name.
    pub(super) user: String,
    pub(super) types: Arc<TypeCache>,
    /// The newest catalog, if that of `view` is older. Questions about privileges go to it.
    present: Option<Arc<CatalogSnapshot>>,
    /// The channels that the session listens on.
    channels: Option<Arc<Mutex<Channels>>>,
    /// The event of the event trigger that the session is running.
    event: super::CurrentEvent,
}

impl Lookup {
    /// The statements that INSTEAD OF triggers take, if the argument `include_triggers` asks for them.
    fn by_triggers(&self, view: Oid, include_triggers: Option<&Datum>) -> super::updatable::Changes {
        match include_triggers {
            Some(Datum::Bool(true)) => self.view.changes_by_triggers(view, crate::plan::bind::MAX_VIEW_DEPTH),
            _ => super::updatable::Changes(0),
        }
    }

    /// At one moment, in one database, with the default search path and no user.
    pub fn new(catalog: Arc<CatalogSnapshot>, database: Oid) -> Self {
        let search_path = vec!["pg_catalog".to_owned(), "public".to_owned()];
        let view = View {
            catalog,
            database,
            search_path,
            output: None,
            region_display: super::view::RegionDisplay::Nothing,
            constraints: Arc::default(),
            divided: Arc::default(),
            earth: Arc::default(),
        };
        Lookup { view, user: String::new(), types: Arc::default(), present: None, channels: None, event: Default::default() }
    }

    /// As a session sees it: its search path decides what is visible, its user is the one whose privileges are asked for.
    pub fn for_session(mut self, session: &SessionView) -> Self {
        self.view.search_path.clone_from(&session.search_path);
        self.view.output = Some(Arc::new(SessionView {
            timezone: session.timezone.clone(),
            datestyle: session.datestyle.clone(),
            intervalstyle: session.intervalstyle.clone(),
            bytea_escape: session.bytea_escape,
            ..crate::value::neutral_session().clone()
        }));
        self.user.clone_from(&session.user);
        self
    }

    /// Answers questions about privileges from `present`, if there is one.
    pub fn with_present(self, present: Option<Arc<CatalogSnapshot>>) -> Self {
        Lookup { present, ..self }
    }

    /// Answers `pg_listening_channels()` from this list, which the session keeps current.
    pub fn with_channels(self, channels: Arc<Mutex<Channels>>) -> Self {
        Lookup { channels: Some(channels), ..self }
    }

    /// Answers the functions `pg_event_trigger_…` from this event, which the session keeps current.
    pub fn with_event(self, event: super::CurrentEvent) -> Self {
        Lookup { event, ..self }
    }

    /// The lookup that answers questions about privileges.
    fn for_privileges(&self) -> std::borrow::Cow<'_, Lookup> {
        let Some(present) = &self.present else { return std::borrow::Cow::Borrowed(self) };
        let mut lookup = Lookup::new(present.clone(), self.view.database);
        lookup.view.search_path.clone_from(&self.view.search_path);
        lookup.user.clone_from(&self.user);
        std::borrow::Cow::Owned(lookup)
    }

    /// The name of a collation.
    fn collation_named(&self, oid: Oid) -> Option<String> {
        collation::built_in_name(oid).or_else(|| Some(collation::own(&self.view.catalog, self.view.database, |c| c.id == oid)?.name))
    }

    /// With another search path than the session's.
    fn with_path(&self, search_path: &[String]) -> std::borrow::Cow<'_, View> {
        if self.view.search_path == search_path {
            return std::borrow::Cow::Borrowed(&self.view);
        }
        std::borrow::Cow::Owned(View { search_path: search_path.to_vec(), ..self.view.clone() })
    }
}

impl CatalogLookup for Lookup {
    fn relation_oid(&self, name: &str, search_path: &[String]) -> Option<u32> {
        self.with_path(search_path).find(name)
    }

    fn relation_name(&self, oid: u32, search_path: &[String]) -> Option<String> {
        self.with_path(search_path).shown_name(oid)
    }

    fn schema_oid(&self, name: &str) -> Option<u32> {
        self.view.catalog.schema_named(self.view.database, name)
    }

    fn schema_name(&self, oid: u32) -> Option<String> {
        self.view.schema_name(oid).map(str::to_owned)
    }

    fn role_oid(&self, name: &str) -> Option<u32> {
        self.view.catalog.role_named(name).map(|r| r.id)
    }

    fn role_name(&self, oid: u32) -> Option<String> {
        self.view.role_name(oid).map(str::to_owned)
    }

    fn definition(&self, what: &str, oid: u32, column: i32) -> Option<String> {
        definitions::definition(&self.view, what, oid, column)
    }

    fn system_function(&self, name: &str, args: &[Datum]) -> Option<Result<Datum>> {
        if name.starts_with("has_") || name == "pg_has_role" {
            return Some(privileges::ask(&self.for_privileges(), name, args));
        }
        let oid = || args.first().and_then(Datum::as_oid).unwrap_or(0);
        if let Some(answer) = self
            .view
            .ask_routines(name, args)
            .or_else(|| self.view.ask_user_objects(name, args))
            .or_else(|| self.view.ask_partitions(name, oid()))
            .or_else(|| addresses::ask(&self.view, name, args))
        {
            return Some(answer);
        }
        let text = |i: usize| args.get(i).and_then(Datum::as_str).unwrap_or_default();
        let maybe = |text: Option<String>| Ok(text.map_or(Datum::Null, Datum::text));
        let visible = |schema: Option<Oid>| Ok(schema.map_or(Datum::Null, |schema| Datum::Bool(self.view.is_in_path(schema))));
        Some(match name {
            "type_with_modifier" => super::type_name::type_with_modifier(text(0)),
            "default_to_database_primary_region" => {
                let database = self.view.catalog.databases.get(&self.view.database);
                let regions = database.and_then(|database| database.regions.as_ref()).ok_or_else(without_regions);
                regions.map(|regions| Datum::text(regions.or_primary(text(0))))
            }
            _ if name.starts_with("pg_event_trigger_") => self.event.answer(name),
            "pg_listening_channels" => Ok(super::array(DataType::TEXT, self.channels.as_ref()?.lock().in_order())),
            "pg_table_is_visible" => Ok(match self.view.class(oid()) {
                Some(class) => Datum::Bool(self.view.is_visible(&class, oid())),
                // A composite type is in `pg_class` too.
                None => match self.view.composites().find(|(_, composite)| composite.relation == oid()) {
                    Some((ty, _)) => Datum::Bool(self.type_name(ty.ty).is_some_and(|name| unqualified(&name))),
                    None => Datum::Null,
                },
            }),
            "pg_type_is_visible" => Ok(match DataType(oid()) {
                ty if ty.info().is_none() => Datum::Null,
                // Arrays are found where their elements are.
                ty if ty.is_own() => Datum::Bool(self.type_name(ty.element().unwrap_or(ty)).is_some_and(|name| unqualified(&name))),
                ty => Datum::Bool(self.view.is_in_path(self.view.schema_of_member(ty.extension()))),
            }),
            "pg_function_is_visible" => {
                let there = fixed::procs().contains_key(&oid()) || function_by_oid(oid()).is_some();
                visible(there.then(|| self.view.schema_of_function(oid())))
            }
            "pg_operator_is_visible" => {
                visible(all_operators().find(|o| o.oid == oid()).map(|o| self.view.schema_of_function(o.function.oid)))
            }
            "pg_opclass_is_visible" | "pg_opfamily_is_visible" => {
                let built_in = has_row(name.trim_end_matches("_is_visible"), oid()).then_some(PG_CATALOG_OID);
                visible(built_in.or_else(|| extension_classes::schema_of(&self.view, oid())))
            }
            "pg_collation_is_visible" => {
                let own = || Some(collation::own(&self.view.catalog, self.view.database, |c| c.id == oid())?.schema);
                visible(collation::built_in_name(oid()).map(|_| PG_CATALOG_OID).or_else(own))
            }
            "pg_statistics_obj_is_visible" => Ok(extended::is_visible(&self.view, oid()).map_or(Datum::Null, Datum::Bool)),
            "pg_conversion_is_visible" => visible(has_row("pg_conversion", oid()).then_some(PG_CATALOG_OID)),
            "pg_ts_config_is_visible" | "pg_ts_dict_is_visible" | "pg_ts_parser_is_visible" | "pg_ts_template_is_visible" => {
                visible(text_search::has(name.trim_end_matches("_is_visible"), oid()).then_some(PG_CATALOG_OID))
            }
            "pg_index_has_property" => Ok(self.whole_index_property(oid(), text(1))),
            "_pg_index_position" => Ok(self.index_position(oid(), number(args, 1))),
            "pg_get_expr" => {
                let columns = match self.view.class(args.get(1).and_then(Datum::as_oid).unwrap_or(0)) {
                    Some(Class::Relation(r)) => shown_columns(r),
                    _ => vec![],
                };
                // The bound of a partition is no expression.
                let bound = text(0).starts_with("FOR VALUES ") || text(0) == "DEFAULT";
                Ok(Datum::text(if bound { text(0).to_owned() } else { self.view.print(&columns, true, |p| p.expression(text(0))) }))
            }
            "pg_index_column_has_property" => Ok(self.index_property(oid(), number(args, 1), text(2))),
            "obj_description" => maybe(self.description(oid(), args.get(1).and_then(Datum::as_str))),
            "col_description" => maybe(self.column_comment(oid(), number(args, 1))),
            "shobj_description" => maybe(self.shared_description(oid(), text(1))),
            "pg_tablespace_location" => Ok(Datum::text("")),
            "pg_get_serial_sequence" => self.serial_sequence(text(0), text(1)),
            "pg_get_function_arguments" => maybe(definitions::function_arguments(oid(), false)),
            "pg_get_function_identity_arguments" => maybe(definitions::function_arguments(oid(), true)),
            "pg_get_function_arg_default" => maybe(definitions::argument_default(oid(), number(args, 1))),
            "pg_get_replica_identity_index" => Ok(match self.view.class(oid()) {
                Some(Class::Relation(r)) => {
                    let identifies = |index: &&IndexDescriptor| match r.replica_identity {
                        ReplicaIdentity::Default => {
                            matches!(index.constraint, Some(ConstraintKind::Primary(_))) && index.deferrable.is_none()
                        }
                        ReplicaIdentity::Index(oid) => index.oid == oid,
                        ReplicaIdentity::Full | ReplicaIdentity::Nothing => false,
                    };
                    let shown = r.table().and_then(|t| shown_indexes(t).find(identifies));
                    shown.map_or(Datum::Null, |i| Datum::Oid(i.oid))
                }
                _ => Datum::Null,
            }),
            "pg_get_publication_tables" => match args.first() {
                Some(Datum::Array(names)) => self.view.tables_of_publications(&names.elements),
                _ => self.view.publication_tables(text(0)),
            },
            "pg_get_function_sqlbody" => Ok(Datum::Null),
            "pg_get_function_result" => maybe(definitions::function_result(oid())),
            "pg_get_partkeydef" => maybe(self.view.partition_key(oid())),
            "pg_get_partition_constraintdef" => maybe(self.view.partition_constraint(oid())),
            "pg_get_statisticsobjdef" | "pg_get_statisticsobjdef_columns" | "pg_get_statisticsobjdef_expressions" => {
                Ok(extended::definition(&self.view, name, oid()).unwrap_or(Datum::Null))
            }
            "pg_relation_is_publishable" => Ok(self.view.class(oid()).map_or(Datum::Null, |class| {
                let is_table = |r: &RelationDescriptor| r.table().is_some() && r.materialized.is_none();
                Datum::Bool(matches!(class, Class::Relation(r) if is_table(r) && !r.unlogged && !self.view.is_temporary(r)))
            })),
            "pg_relation_filenode" => Ok(self.storage_of(oid()).map_or(Datum::Null, Datum::Oid)),
            "pg_filenode_relation" => {
                let storage = args.get(1).and_then(Datum::as_oid);
                Ok(self.view.tables().find(|(_, t)| Some(t.storage_id) == storage).map_or(Datum::Null, |(r, _)| Datum::Oid(r.id)))
            }
            "pg_describe_object" => {
                let (object, column) = (args.get(1).and_then(Datum::as_oid).unwrap_or(0), number(args, 2));
                maybe(self.describe(oid(), object, column).or_else(|| addresses::describe(&self.view, (oid(), object, column as u32))))
            }
            "pg_get_catalog_foreign_keys" => {
                Ok(Datum::Record(fixed::foreign_keys().into_iter().map(|row| Datum::Record(row.into())).collect()))
            }
            "pg_relation_is_updatable" => Ok(Datum::Int4(self.view.changes(oid()).0 | self.by_triggers(oid(), args.get(1)).0)),
            "pg_column_is_updatable" => {
                let by_triggers = number(args, 1) > 0 && self.by_triggers(oid(), args.get(2)).updatable();
                Ok(Datum::Bool(by_triggers || self.view.is_writable(oid(), number(args, 1))))
            }
            "pg_sequence_parameters" => self.sequence_parameters(oid()),
            "brin_summarize_new_values" | "brin_summarize_range" | "brin_desummarize_range" | "gin_clean_pending_list" => {
                self.index_upkeep(name, oid(), number(args, 1))
            }
            "row_security_active" => privileges::is_secured(&self.for_privileges(), args.first()?).map(Datum::Bool),
            "pg_is_in_recovery" | "pg_is_other_temp_schema" => Ok(Datum::Bool(false)),
            "pg_my_temp_schema" => Ok(Datum::Oid(self.view.catalog.temporary().schema().map_or(0, |schema| schema.id))),
            "pg_stat_get_live_tuples" => Ok(Datum::Int8(self.rows(oid()))),
            "pg_stat_get_dead_tuples" => Ok(Datum::Int8(0)),
            "regprocin" | "regprocedurein" | "regoperin" | "regoperatorin" => return registry_in(name, text(0)),
            "regcollationin" => {
                let wanted = super::view::split_name(text(0))?;
                if let [.., schema, _] = &wanted[..] {
                    self.schema_oid(schema)?;
                }
                return collation::oid(&self.view.catalog, self.view.database, wanted.last()?).map(|oid| Ok(Datum::Oid(oid)));
            }
            "regcollationout" => return self.collation_named(oid()).map(|name| Ok(Datum::text(collation::shown_name(&name)))),
            "regprocout" | "regprocedureout" | "regoperout" | "regoperatorout" => {
                return registry_out(name, oid()).map(|text| Ok(Datum::text(text)));
            }
            _ => return None,
        })
    }
}

/// Whether a name as SQL writes it has one part.
fn unqualified(name: &str) -> bool {
    super::view::split_name(name).is_some_and(|parts| parts.len() == 1)
}

/// An integer argument.
fn number(args: &[Datum], i: usize) -> i64 {
    args.get(i).and_then(Datum::as_i64).unwrap_or(0)
}

impl Lookup {
    /// What PostgreSQL does for some indexes now and then. Here they are complete with every write, so there is never anything to do.
    fn index_upkeep(&self, name: &str, oid: Oid, block: i64) -> Result<Datum> {
        let method = if name.starts_with("gin") { "gin" } else { "brin" };
        let refused = |name: &str, what: &str| Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not {what}")));
        match self.view.class(oid) {
            Some(Class::Index(_, _, index)) if index.method.as_deref() == Some(method) => {}
            Some(Class::Index(_, _, index)) => return refused(&index.name, &format!("a {} index", method.to_uppercase())),
            Some(other) => return refused(other.name(), "an index"),
            None => return Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("could not open relation with OID {oid}"))),
        }
        if u32::try_from(block).is_err() {
            return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("block number out of range: {block}")));
        }
        Ok(match name {
            "brin_desummarize_range" => Datum::Void,
            "gin_clean_pending_list" => Datum::Int8(0),
            _ => Datum::Int4(0),
        })
    }

    /// `pg_index_has_property`: what PostgreSQL says of the index's access method.
    fn whole_index_property(&self, oid: Oid, property: &str) -> Datum {
        let Some(Class::Index(_, _, index)) = self.view.class(oid) else { return Datum::Null };
        let method = index.method.as_deref().unwrap_or("btree");
        Datum::Bool(match property.to_ascii_lowercase().as_str() {
            "clusterable" => matches!(method, "btree" | "gist"),
            "index_scan" => matches!(method, "btree" | "hash" | "gist" | "spgist"),
            "bitmap_scan" => true,
            "backward_scan" => matches!(method, "btree" | "hash"),
            _ => return Datum::Null,
        })
    }

    /// `_pg_index_position`: where a table's column is among those of an index, from 1.
    fn index_position(&self, oid: Oid, column: i64) -> Datum {
        let Some(Class::Index(_, _, index)) = self.view.class(oid) else { return Datum::Null };
        let mut columns = index.keys.iter().map(|key| key.column).chain(index.included()).zip(1..);
        columns.find(|(id, _)| i64::from(*id) == column).map_or(Datum::Null, |(_, position)| Datum::Int4(position))
    }

    /// `pg_index_column_has_property`.
    fn index_property(&self, oid: Oid, column: i64, property: &str) -> Datum {
        let Some(Class::Index(_, _, index)) = self.view.class(oid) else { return Datum::Null };
        let Some(position) = usize::try_from(column).ok().and_then(|n| n.checked_sub(1)) else { return Datum::Null };
        let included = position.checked_sub(index.keys.len()).is_some_and(|i| i < index.included().count());
        let key = match index.keys.get(position) {
            Some(key) => Some(key),
            None if included => None,
            None => return Datum::Null,
        };
        Datum::Bool(match (property.to_ascii_lowercase().as_str(), key) {
            ("asc" | "desc" | "nulls_first" | "nulls_last" | "orderable" | "search_array", Some(_)) if index.method.is_some() => false,
            ("asc", Some(key)) => !key.descending,
            ("desc", Some(key)) => key.descending,
            ("nulls_first", Some(key)) => key.nulls_first,
            ("nulls_last", Some(key)) => !key.nulls_first,
            ("orderable" | "search_array" | "search_nulls", key) => key.is_some(),
            ("distance_orderable", _) => false,
            ("returnable", _) => true,
            _ => return Datum::Null,
        })
    }

    fn storage_of(&self, oid: Oid) -> Option<Oid> {
        match self.view.class(oid)? {
            Class::Relation(r) => r.table().map(|t| t.storage_id).or(Some(r.id)).filter(|_| !matches!(r.kind, RelationKind::View(_))),
            Class::Index(_, _, index) => Some(index.oid),
            Class::System(_) => None,
        }
    }

    /// The comment on an object of the current database.
    fn description(&self, oid: Oid, class: Option<&str>) -> Option<String> {
        let asked = |name: &str| class.is_none_or(|c| c == name);
        if asked("pg_class")
            && let Some(Class::Relation(r)) = self.view.class(oid)
        {
            return r.comment.clone();
        }
        if asked("pg_namespace")
            && let Some((.., comment)) = self.view.schemas().into_iter().find(|s| s.0 == oid)
        {
            return comment.map(str::to_owned);
        }
        if let Some(comment) = self.view.comment(oid)
            && comment.on != Commented::Role
            && asked(comment.class())
        {
            return Some(comment.text.clone());
        }
        if let Some(extension) = self.view.extensions().find(|extension| extension.id == oid && asked("pg_extension")) {
            return extension.comment.clone();
        }
        if let Some(trigger) = self.view.event_trigger(oid).filter(|_| asked("pg_event_trigger")) {
            return trigger.comment.clone();
        }
        let of_trigger = || if asked("pg_trigger") { super::triggers::comment(&self.view, oid) } else { None };
        user_types::comment(&self.view, oid, class, 0).or_else(of_trigger)
    }

    fn column_comment(&self, oid: Oid, column: i64) -> Option<String> {
        match self.view.class(oid) {
            Some(Class::Relation(r)) => shown_columns(r).into_iter().find(|c| i64::from(c.id) == column)?.comment,
            _ => user_types::comment(&self.view, oid, Some("pg_class"), column),
        }
    }

    fn shared_description(&self, oid: Oid, class: &str) -> Option<String> {
        match class {
            "pg_database" => self.view.catalog.databases.get(&oid)?.comment.clone(),
            "pg_authid" => self.view.comment(oid).filter(|comment| comment.on == Commented::Role).map(|comment| comment.text.clone()),
            _ => None,
        }
    }

    /// Rows at the last ANALYZE.
    pub(super) fn rows(&self, oid: Oid) -> i64 {
        self.view.catalog.row_counts.get(&oid).map_or(0, |rows| i64::try_from(*rows).unwrap_or(i64::MAX))
    }

    fn serial_sequence(&self, table: &str, column: &str) -> Result<Datum> {
        let missing = || SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{table}\" does not exist"));
        let Some(Class::Relation(relation)) = self.view.find(table).and_then(|oid| self.view.class(oid)) else { return Err(missing()) };
        let found = shown_columns(relation).into_iter().find(|c| c.name == column).ok_or_else(|| {
            let message = format!("column \"{column}\" of relation \"{}\" does not exist", relation.name);
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        let sequence = found.owned_sequence.and_then(|oid| self.view.class(oid));
        Ok(sequence.map_or(Datum::Null, |class| Datum::text(self.view.qualified_name(&class))))
    }

    fn sequence_parameters(&self, oid: Oid) -> Result<Datum> {
        match self.view.class(oid) {
            Some(Class::Relation(RelationDescriptor { kind: RelationKind::Sequence(s), .. })) => {
                Ok(Datum::Record(crate::types::Record::from([
                    Datum::Int8(s.start),
                    Datum::Int8(s.min),
                    Datum::Int8(s.max),
                    Datum::Int8(s.increment),
                    Datum::Bool(s.cycle),
                    Datum::Int8(s.cache),
                    Datum::Oid(s.ty.0),
                ])))
            }
            _ => Err(SqlError::new(SqlState::UNDEFINED_OBJECT, format!("sequence with OID {oid} does not exist"))),
        }
    }

    /// `pg_describe_object`.
    fn describe(&self, class: Oid, oid: Oid, column: i64) -> Option<String> {
        if let Some(text) = self.view.describe_user_object(fixed::relation_by_oid(class)?.name, oid) {
            return Some(text);
        }
        match fixed::relation_by_oid(class)?.name {
            "pg_class" => {
                let found = self.view.class(oid)?;
                let kind = match &found {
                    Class::Index(..) => "index",
                    Class::Relation(r) => match r.kind {
                        RelationKind::Table(_) if r.materialized.is_some() => "materialized view",
                        RelationKind::Table(_) => "table",
                        RelationKind::View(_) => "view",
                        RelationKind::Sequence(_) => "sequence",
                    },
                    Class::System(r) if r.kind == 'v' => "view",
                    Class::System(_) => "table",
                };
                let name = format!("{kind} {}", self.view.shown_name(oid)?);
                if column == 0 {
                    return Some(name);
                }
                let column_name = match &found {
                    Class::Relation(r) => shown_columns(r).into_iter().find(|c| i64::from(c.id) == column)?.name,
                    Class::System(r) => r.columns.get(usize::try_from(column).ok()?.checked_sub(1)?)?.0.to_owned(),
                    Class::Index(..) => return None,
                };
                Some(format!("column {column_name} of {name}"))
            }
            "pg_namespace" => Some(format!("schema {}", self.view.schema_name(oid)?)),
            "pg_authid" => Some(format!("role {}", self.view.role_name(oid)?)),
            "pg_database" => Some(format!("database {}", self.view.catalog.databases.get(&oid)?.name)),
            "pg_type" => Some(format!("type {}", DataType(oid).info().map(|_| DataType(oid).name())?)),
            "pg_proc" => {
                let own = self.view.routine(oid).map(|routine| self.view.routine_signature(routine));
                Some(format!("function {}", own.or_else(|| registry_out("regprocedureout", oid))?))
            }
            "pg_operator" => Some(format!("operator {}", registry_out("regoperatorout", oid)?)),
            "pg_attrdef" => {
                let (table_class, table, column) = addresses::find(&self.view, (class, oid, 0))?.part_of?;
                Some(format!("default value for {}", self.describe(table_class, table, column.into())?))
            }
            "pg_extension" => Some(format!("extension {}", self.view.extensions().find(|e| e.id == oid)?.name)),
            "pg_collation" => Some(format!("collation {}", collation::shown_name(&self.collation_named(oid)?))),
            "pg_am" | "pg_opclass" | "pg_opfamily" => extension_classes::describe(&self.view, fixed::relation_by_oid(class)?.name, oid),
            "pg_trigger" => super::triggers::describe(&self.view, oid),
            "pg_event_trigger" => Some(format!("event trigger {}", self.view.event_trigger(oid)?.name)),
            "pg_rewrite" => Some(format!("rule _RETURN on {}", self.describe(fixed::relation_named("pg_class")?.oid, oid, 0)?)),
            "pg_constraint" => {
                let (r, _, c): (_, _, Constraint<'_>) = self.view.constraint(oid)?;
                Some(format!("constraint {} on table {}", c.name(), self.view.shown_name(r.id)?))
            }
            _ => None,
        }
    }
}

/// Input of the types that name functions and operators. `None`: there is no such thing.
fn registry_in(which: &str, text: &str) -> Option<Result<Datum>> {
    let (name, args) = match text.find('(') {
        Some(open) if which.ends_with("edurein") || which == "regoperatorin" => (&text[..open], Some(&text[open + 1..])),
        _ => (text, None),
    };
    let name = name.trim();
    let name = name.strip_prefix("pg_catalog.").unwrap_or(name);
    let types = args.map(|args| {
        let args = args.trim_end().trim_end_matches(')').trim();
        let each = |t: &str| if t.trim().eq_ignore_ascii_case("none") { Some(DataType(0)) } else { crate::types::type_by_name(t.trim()) };
        if args.is_empty() { Some(vec![]) } else { args.split(',').map(each).collect::<Option<Vec<_>>>() }
    });
    let types = match types {
        Some(None) => return None,
        Some(types) => types,
        None => None,
    };
    let found: Vec<Oid> = if which.starts_with("regoper") {
        let operands = |o: &crate::functions::OperatorDef| vec![o.left.unwrap_or(DataType(0)), o.right];
        operators_named(name)
            .iter()
            .filter(|o| crate::functions::registry::is_installed(o.function.oid))
            .filter(|o| types.as_ref().is_none_or(|t| operands(o) == *t))
            .map(|o| o.oid)
            .collect()
    } else {
        let mut parts = super::view::split_name(name)?;
        let name = parts.pop()?;
        if !parts.iter().all(|schema| schema == "pg_catalog" || extension::has_function(schema, &name)) {
            return None;
        }
        fixed::procs_named(&name)
            .into_iter()
            .filter(|oid| types.as_ref().is_none_or(|t| proc_arguments(*oid).as_ref() == Some(t)))
            .collect()
    };
    let what = if which.starts_with("regoper") { "operator" } else { "function" };
    match found.as_slice() {
        [] => None,
        [one] => Some(Ok(Datum::Oid(*one))),
        _ => Some(Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("more than one {what} named \"{text}\"")))),
    }
}

pub(super) fn proc_arguments(oid: Oid) -> Option<Vec<DataType>> {
    if let Some(def) = function_by_oid(oid) {
        return Some(def.args.to_vec());
    }
    match fixed::procs().get(&oid)?.cells.get(12)? {
        Datum::Array(a) => Some(a.elements.iter().filter_map(Datum::as_oid).map(DataType).collect()),
        _ => None,
    }
}

/// Output of the types that name functions and operators.
fn registry_out(which: &str, oid: Oid) -> Option<String> {
    let list = |types: &[DataType]| types.iter().map(|t| if t.0 == 0 { "NONE".into() } else { t.name() }).collect::<Vec<_>>().join(",");
    match which {
        "regprocout" => {
            let name = fixed::proc_name(oid)?;
            // An overloaded name is qualified, as PostgreSQL does.
            let many = functions_named(name).len() > 1;
            let prefix = extension::function_prefix(oid);
            Some(format!("{}{}", if many && prefix.is_empty() { "pg_catalog." } else { &prefix }, quote_ident(name)))
        }
        "regprocedureout" => {
            Some(format!("{}{}({})", extension::function_prefix(oid), quote_ident(fixed::proc_name(oid)?), list(&proc_arguments(oid)?)))
        }
        "regoperout" => {
            let operator = all_operators().find(|o| o.oid == oid)?;
            let many = operators_named(operator.name).len() > 1;
            Some(format!("{}{}", if many { "pg_catalog." } else { "" }, operator.name))
        }
        _ => {
            let operator = all_operators().find(|o| o.oid == oid)?;
            Some(format!("{}({})", operator.name, list(&[operator.left.unwrap_or(DataType(0)), operator.right])))
        }
    }
}
