//! Relations: `pg_class`, `pg_index`, `pg_sequence`, and the views over them.

use std::borrow::Cow;

use super::Cx;
use super::cells::{Row, array, row, vector};
use super::definitions::{index_definition, view_definition};
use super::extras::SequenceInfo;
use super::operator_classes::{class_oid, default_class};
use super::view::{View, shown_columns, shown_indexes};
use super::{rule_action, toast};
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::*;
use crate::catalog::{collation, row_ttl};
use crate::error::Result;
use crate::rights::{AclItem, Privileges, RowSecurity};
use crate::ttl_expression;
use crate::types::{DataType, Datum};

/// Access method `heap`.
const HEAP: Oid = 2;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    Some(match table {
        "pg_class" => pg_class(cx),
        "pg_index" => pg_index(cx),
        "pg_sequence" => pg_sequence(cx),
        "pg_tables" => pg_tables(cx),
        "pg_views" => pg_views(cx),
        "pg_matviews" => pg_matviews(cx),
        "pg_indexes" => pg_indexes(cx),
        "pg_rewrite" => {
            // The rule that makes a view a view; its OID is the view's.
            let rule = |r: &RelationDescriptor, query: &str| {
                row![r.id, "_RETURN", r.id, '1', 'O', true, "<>", rule_action::of_view(&cx.view, r, query)]
            };
            let materialized = cx.materialized().map(|(r, m)| rule(r, &m.query));
            cx.views().map(|(r, v)| rule(r, &v.query)).chain(materialized).collect()
        }
        _ => return None,
    })
}

/// What of a `pg_class` row differs between relations.
struct ClassRow<'a> {
    oid: Oid,
    name: &'a str,
    schema: Oid,
    row_type: Oid,
    owner: Oid,
    kind: char,
    method: Oid,
    storage: Oid,
    /// `reltoastrelid`
    toast: Oid,
    columns: usize,
    checks: usize,
    rows: Option<u64>,
    /// The usual size of a row or entry, for `relpages`.
    row_bytes: u64,
    has_index: bool,
    has_rules: bool,
    has_triggers: bool,
    shared: bool,
    /// `reloftype`
    of_type: Oid,
    persistence: char,
    populated: bool,
    options: Datum,
    acl: Datum,
    row_security: RowSecurity,
    /// `relhassubclass`, `relispartition`, `relpartbound`.
    divided: bool,
    partition: bool,
    bound: Option<String>,
    identity: ReplicaIdentity,
}

impl Default for ClassRow<'_> {
    /// An empty, permanent table without a name.
    fn default() -> Self {
        ClassRow {
            oid: 0,
            name: "",
            schema: 0,
            row_type: 0,
            owner: 0,
            kind: 'r',
            method: 0,
            storage: 0,
            toast: 0,
            columns: 0,
            checks: 0,
            rows: Some(0),
            row_bytes: 0,
            has_index: false,
            has_rules: false,
            has_triggers: false,
            shared: false,
            of_type: 0,
            persistence: 'p',
            populated: true,
            options: Datum::Null,
            acl: Datum::Null,
            row_security: RowSecurity::default(),
            divided: false,
            partition: false,
            bound: None,
            identity: ReplicaIdentity::Default,
        }
    }
}

/// The OID of an index's access method.
fn method_oid(index: &IndexDescriptor) -> Oid {
    super::extension_classes::method_oid(index.method.as_deref().unwrap_or("btree"))
}

/// The options of a relation. Its TTL expression names users' objects so that the reader's search path finds them.
pub(super) fn with_present_names<'r>(view: &View, relation: &'r RelationDescriptor) -> Cow<'r, [StorageOption]> {
    let mut options = Cow::Borrowed(&relation.options[..]);
    if let Some((pinned, table)) =
        relation.ttl_expression.as_deref().filter(|text| ttl_expression::uses_user_objects(text)).zip(relation.table())
    {
        for (_, text) in options.to_mut().iter_mut().filter(|(name, _)| name == row_ttl::EXPRESSION) {
            *text = view.print(&table.columns, true, |printer| printer.expression(pinned));
        }
    }
    options
}

/// `{fillfactor=70,…}`
pub(super) fn options(options: &[StorageOption]) -> Datum {
    // The row of the TOAST table has these.
    let own = options.iter().filter(|option| !option.0.starts_with("toast."));
    let shown: Vec<String> = own.map(|(name, value)| format!("{name}={value}")).collect();
    if shown.is_empty() { Datum::Null } else { array(DataType::TEXT, shown) }
}

impl ClassRow<'_> {
    fn row(self) -> Row {
        // PostgreSQL: the old row's identity is the primary key, and only tables have one.
        let identity = if matches!(self.kind, 'r' | 'm' | 'p') && self.oid >= FIRST_USER_OID { self.identity.letter() } else { 'n' };
        let tuples = match (self.kind, self.rows) {
            ('r' | 'p' | 'm', None) | ('v' | 'c', _) => -1.0,
            ('S', _) => 1.0,
            (_, rows) => rows.unwrap_or(0) as f32,
        };
        let bytes = self.rows.unwrap_or(0).saturating_mul(self.row_bytes);
        // An index has a page as soon as there is one.
        let pages = i32::try_from(bytes.div_ceil(PAGE_BYTES)).unwrap_or(i32::MAX).max(i32::from(matches!(self.kind, 'i' | 'S')));
        row![
            self.oid,
            self.name,
            self.schema,
            self.row_type,
            self.of_type,
            self.owner,
            self.method,
            self.storage,
            0_u32,
            pages,
            tuples,
            0,
            self.toast,
            self.has_index,
            self.shared,
            self.persistence,
            self.kind,
            self.columns as i16,
            self.checks as i16,
            self.has_rules,
            self.has_triggers,
            self.divided,
            self.row_security.enabled,
            self.row_security.forced,
            self.populated,
            identity,
            self.partition,
            0_u32,
            0_u32,
            0_u32,
            self.acl,
            self.options,
            self.bound
        ]
    }
}

/// Tables of `pg_catalog` that all databases share.
const SHARED: [&str; 11] = [
    "pg_authid",
    "pg_auth_members",
    "pg_database",
    "pg_db_role_setting",
    "pg_parameter_acl",
    "pg_replication_origin",
    "pg_shdepend",
    "pg_shdescription",
    "pg_shseclabel",
    "pg_subscription",
    "pg_tablespace",
];

fn pg_class(cx: &Cx<'_>) -> Vec<Row> {
    let rights = cx.rights();
    // Neighbours mostly have the same list, and to write it out is half of the work.
    let mut last: Option<(Vec<AclItem>, Datum)> = None;
    let mut acl = |items: Vec<AclItem>| {
        if let Some((_, shown)) = last.as_ref().filter(|(of, _)| *of == items) {
            return shown.clone();
        }
        let shown = cx.view.acl(&items);
        last = Some((items, shown.clone()));
        shown
    };
    let system = cx.system_relations().map(|r| ClassRow {
        oid: r.oid,
        name: r.name,
        schema: r.schema,
        row_type: r.row_type,
        owner: ROOT_ROLE_OID,
        kind: r.kind,
        method: if r.kind == 'r' { HEAP } else { 0 },
        columns: r.columns.len(),
        has_rules: r.kind == 'v',
        shared: SHARED.contains(&r.name),
        acl: acl(rights.system_items(r.name)),
        ..ClassRow::default()
    });
    let mut out: Vec<Row> = system.map(ClassRow::row).collect();
    out.extend(cx.view.composites().map(|(ty, composite)| {
        let class = ClassRow {
            oid: composite.relation,
            name: &ty.name,
            schema: ty.schema,
            row_type: ty.ty.0,
            owner: ty.owner,
            kind: 'c',
            columns: composite.attributes.len(),
            ..ClassRow::default()
        };
        class.row()
    }));
    for relation in cx.relations() {
        out.push(relation_row(cx, relation).row());
        out.extend(toast_row(cx, relation));
        let Some(table) = relation.table() else { continue };
        for index in shown_indexes(table) {
            let row = ClassRow {
                oid: index.oid,
                name: &index.name,
                schema: relation.schema,
                owner: relation.owner,
                kind: if relation.partitioned.is_some() { 'I' } else { 'i' },
                method: method_oid(index),
                storage: if relation.partitioned.is_some() { 0 } else { index.oid },
                columns: index.keys.len() + index.included().count(),
                rows: cx.view.catalog.row_counts.get(&relation.id).copied(),
                row_bytes: usual_bytes(index.keys.iter().filter_map(|key| table.column(key.column))),
                options: options(&index.options),
                divided: relation.partitioned.as_ref().is_some_and(|p| !p.division.parts.is_empty()),
                partition: cx.view.above(index.oid).is_some(),
                persistence: persistence(cx, relation),
                ..ClassRow::default()
            };
            out.push(row.row());
        }
    }
    out
}

fn toast_row(cx: &Cx<'_>, relation: &RelationDescriptor) -> Option<Row> {
    let (oid, name) = (toast::oid(relation)?, toast::name(relation.id));
    let row = ClassRow {
        oid,
        name: &name,
        schema: toast::SCHEMA.0,
        owner: relation.owner,
        kind: 't',
        method: HEAP,
        persistence: persistence(cx, relation),
        options: options(&toast::options(relation)),
        ..ClassRow::default()
    };
    Some(row.row())
}

/// The unit of `relpages`: `block_size`.
const PAGE_BYTES: u64 = 8192;

/// Usual bytes of a row with these columns, its key and header included.
fn usual_bytes<'c>(columns: impl Iterator<Item = &'c ColumnDescriptor>) -> u64 {
    const HEADER: u64 = 24;
    /// What a value of variable length is taken to need.
    const VARIABLE: u64 = 32;
    columns.map(|column| u64::try_from(column.ty.len()).unwrap_or(VARIABLE)).sum::<u64>() + HEADER
}

/// `relpersistence`
fn persistence(cx: &Cx<'_>, relation: &RelationDescriptor) -> char {
    match (cx.view.is_temporary(relation), relation.unlogged) {
        (true, _) => 't',
        (false, true) => 'u',
        (false, false) => 'p',
    }
}

fn relation_row<'a>(cx: &Cx<'_>, relation: &'a RelationDescriptor) -> ClassRow<'a> {
    let mut row = ClassRow {
        oid: relation.id,
        name: &relation.name,
        schema: relation.schema,
        // The type of its rows has the relation's OID.
        row_type: if matches!(relation.kind, RelationKind::Sequence(_)) { 0 } else { relation.id },
        owner: relation.owner,
        kind: 'r',
        method: HEAP,
        storage: relation.id,
        toast: toast::oid(relation).unwrap_or(0),
        columns: shown_columns(relation).iter().map(|c| c.id as usize).max().unwrap_or(0),
        checks: 0,
        rows: cx.view.catalog.row_counts.get(&relation.id).copied(),
        row_bytes: relation.table().map_or(0, |table| usual_bytes(table.columns.iter())),
        has_index: false,
        has_rules: false,
        has_triggers: !relation.triggers.list.is_empty(),
        shared: false,
        of_type: relation.of_type.unwrap_or(0),
        persistence: persistence(cx, relation),
        populated: relation.materialized.as_ref().is_none_or(|m| m.populated),
        options: options(&with_present_names(&cx.view, relation)),
        acl: cx.view.relation_acl(relation),
        row_security: relation.row_security,
        divided: relation.partitioned.as_ref().is_some_and(|p| !p.division.parts.is_empty()) || !relation.heirs.is_empty(),
        partition: relation.partition.is_some(),
        bound: cx.view.partition_bound(relation.id),
        identity: relation.replica_identity,
    };
    match &relation.kind {
        RelationKind::Table(table) => {
            row.storage = table.storage_id;
            row.checks = table.checks.len();
            row.has_index = shown_indexes(table).next().is_some();
            // Foreign keys are triggers in PostgreSQL: clients look for them only where there are some.
            row.has_triggers |= !table.foreign_keys.is_empty() || !table.referenced_by.is_empty();
            row.has_triggers |= row.partition && !crate::catalog::partition::referring_relations(&cx.view.catalog, relation).is_empty();
            if relation.materialized.is_some() {
                (row.kind, row.has_rules) = ('m', true);
            }
            if relation.partitioned.is_some() {
                (row.kind, row.method, row.storage) = ('p', 0, 0);
            }
        }
        RelationKind::View(_) => (row.kind, row.method, row.storage, row.has_rules) = ('v', 0, 0, true),
        RelationKind::Sequence(_) => (row.kind, row.method) = ('S', 0),
    }
    row
}

fn pg_index(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (relation, table) in cx.tables() {
        for index in shown_indexes(table) {
            let types: Vec<DataType> = index.keys.iter().filter_map(|k| table.column(k.column).map(|c| c.ty)).collect();
            let expression = |id: u32| table.column(id).filter(|c| c.index_expression);
            // Expressions have no number.
            let number = |id: u32| if expression(id).is_some() { 0 } else { id };
            let all = index.keys.iter().map(|k| number(k.column)).chain(index.included());
            let printed = |c: &ColumnDescriptor| {
                let text = c.generated.as_deref().unwrap_or_default();
                cx.view.print(&table.columns, false, |printer| printer.expression(text))
            };
            let expressions: Vec<String> = index.keys.iter().filter_map(|k| expression(k.column)).map(printed).collect();
            let expressions = (!expressions.is_empty()).then(|| expressions.join(", "));
            let class = |(place, ty): (u32, &DataType)| {
                let chosen = index.classes.get(&place).and_then(|name| class_oid(method_oid(index), name));
                chosen.unwrap_or_else(|| default_class(method_oid(index), *ty))
            };
            let collation = |(place, key): (u32, &IndexKey)| {
                let column = table.column(key.column);
                let named = index.collations.get(&place).or(column.and_then(|c| c.collation.as_ref()));
                let named = named.and_then(|name| collation::oid(&cx.view.catalog, cx.view.database, name));
                named.or_else(|| Some(column?.ty.info()?.collation)).unwrap_or(0)
            };
            let predicate = index.predicate.as_ref().map(|p| cx.view.print(&table.columns, false, |printer| printer.expression(p)));
            out.push(row![
                index.oid,
                relation.id,
                (index.keys.len() + index.included().count()) as i16,
                index.keys.len() as i16,
                index.unique || index.without_overlaps || index.deferrable.is_some() && index.exclusion.is_none(),
                index.nulls_not_distinct,
                matches!(index.constraint, Some(ConstraintKind::Primary(_))),
                index.exclusion.is_some(),
                index.deferrable.is_none(),
                index.clustered,
                index.state == IndexState::Public && !index.alone,
                false,
                true,
                true,
                relation.replica_identity == ReplicaIdentity::Index(index.oid),
                vector(DataType::INT2, all.map(|id| id as i16)),
                vector(DataType::OID, (0..).zip(&index.keys).map(collation)),
                vector(DataType::OID, (0..).zip(&types).map(class)),
                vector(DataType::INT2, index.keys.iter().map(|k| i16::from(k.descending) + 2 * i16::from(k.nulls_first))),
                expressions,
                predicate
            ]);
        }
    }
    out
}

fn pg_sequence(cx: &Cx<'_>) -> Vec<Row> {
    cx.sequences().map(|(r, s)| row![r.id, s.ty, s.start, s.increment, s.max, s.min, s.cache, s.cycle]).collect()
}

/// `pg_sequences`, whose last values are in the store.
pub(crate) async fn pg_sequences(cx: &Cx<'_>) -> Result<Vec<Row>> {
    let mut out = vec![];
    let seen = Privileges::of(&[Privileges::SELECT, Privileges::USAGE]);
    for (r, s) in cx.sequences() {
        let last = match cx.rights().on_relation(r, seen).is_empty() {
            true => None,
            false => cx.extras.sequence_of(r).await?.and_then(|s| s.called.then_some(s.last)),
        };
        let (schema, owner) = (cx.view.schema_name(r.schema), cx.view.role_name(r.owner));
        out.push(row![schema, &r.name, owner, s.ty, s.start, s.min, s.max, s.increment, s.cycle, s.cache, last]);
    }
    Ok(out)
}

/// What `SELECT * FROM sequence` shows, of every sequence.
pub(crate) async fn sequence_states(cx: &Cx<'_>) -> Result<Vec<Row>> {
    let mut out = vec![];
    for (r, s) in cx.sequences() {
        let state = cx.extras.sequence_of(r).await?.unwrap_or(SequenceInfo { last: s.start, called: false, ahead: 0 });
        out.push(row![r.id, state.last, state.ahead, state.called]);
    }
    Ok(out)
}

fn pg_tables(cx: &Cx<'_>) -> Vec<Row> {
    let root = cx.view.role_name(ROOT_ROLE_OID);
    let system = cx.system_relations().filter(|r| r.kind == 'r');
    let system = system.map(|r| row![cx.view.schema_name(r.schema), r.name, root, (), false, false, false, false]);
    let own = cx.tables().filter(|(r, _)| r.materialized.is_none()).map(|(r, t)| {
        let class = relation_row(cx, r);
        let indexed = shown_indexes(t).next().is_some();
        let (schema, owner, secured) = (cx.view.schema_name(r.schema), cx.view.role_name(r.owner), r.row_security.enabled);
        row![schema, &r.name, owner, (), indexed, false, class.has_triggers, secured]
    });
    system.chain(own).collect()
}

fn pg_views(cx: &Cx<'_>) -> Vec<Row> {
    let root = cx.view.role_name(ROOT_ROLE_OID);
    let system = cx.system_relations().filter(|r| r.kind == 'v').map(|r| row![cx.view.schema_name(r.schema), r.name, root, ()]);
    let own = cx.views().map(|(r, _)| {
        let definition = view_definition(&cx.view, r, false);
        row![cx.view.schema_name(r.schema), &r.name, cx.view.role_name(r.owner), definition]
    });
    system.chain(own).collect()
}

fn pg_matviews(cx: &Cx<'_>) -> Vec<Row> {
    let view = |(r, m): (&RelationDescriptor, &MaterializedQuery)| {
        let indexed = r.table().is_some_and(|t| shown_indexes(t).next().is_some());
        let (schema, owner) = (cx.view.schema_name(r.schema), cx.view.role_name(r.owner));
        row![schema, &r.name, owner, (), indexed, m.populated, view_definition(&cx.view, r, false)]
    };
    cx.materialized().map(view).collect()
}

fn pg_indexes(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (relation, table) in cx.tables() {
        for index in shown_indexes(table) {
            let text = index_definition(&cx.view, relation, table, index, 0, false);
            out.push(row![cx.view.schema_name(relation.schema), &relation.name, &index.name, (), text]);
        }
    }
    out
}
