//! `pg_depend`. `pg_dump` orders a dump by these rows, so every object that a definition names must be among them.

use std::collections::BTreeSet;

use meridian_sql_catalog::dependency::{self, Used};

use super::attributes::default_oid;
use super::cells::{Row, row};
use super::user_types::domain_default;
use super::view::{Constraint, View, constraints, has_default, shown_columns, shown_indexes};
use super::{Cx, extensions, fixed, view_usage};
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::pinned::{self, Definition};
use crate::catalog::routine::{self, Routine};
use crate::catalog::trigger::{Trigger, TriggerTiming};
use crate::catalog::types::{DomainDescriptor, TypeDescriptor, TypeKind, references};
use crate::catalog::user_objects::UserObject;
use crate::types::DataType;
use crate::types::other::language::{UNACCENT_DICTIONARY, UNACCENT_TEMPLATE};

/// An object: its system table, its OID, and the number of a column or 0.
#[derive(Clone, Copy)]
struct Object(&'static str, Oid, u32);

fn class(oid: Oid) -> Object {
    Object("pg_class", oid, 0)
}

fn column(relation: Oid, number: u32) -> Object {
    Object("pg_class", relation, number)
}

fn of_type(ty: DataType) -> Object {
    Object("pg_type", ty.0, 0)
}

fn schema(oid: Oid) -> Object {
    Object("pg_namespace", oid, 0)
}

fn constraint(oid: Oid) -> Object {
    Object("pg_constraint", oid, 0)
}

/// `deptype`: dropped only with CASCADE; dropped along; part of the other object; member of an extension; a partition's part of the other object,
/// and the partition that has that part.
const NORMAL: char = 'n';
const AUTOMATIC: char = 'a';
const INTERNAL: char = 'i';
const EXTENSION: char = 'e';
const PARTITION_PRIMARY: char = 'P';
const PARTITION_SECONDARY: char = 'S';

/// Rows of the table of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    if table != "pg_depend" {
        return None;
    }
    let mut found = Dependencies { view: &cx.view, rows: vec![] };
    for extension in cx.view.extensions() {
        let this = Object("pg_extension", extension.id, 0);
        found.add(this, schema(extension.schema), NORMAL);
        if let Some(required) = crate::catalog::extension::required_by(&extension.name).and_then(|name| cx.view.extension(name)) {
            found.add(this, Object("pg_extension", required.id, 0), NORMAL);
        }
        let members = extensions::members(&extension.name).chain(cx.view.created_members(&extension.name));
        members.for_each(|(table, oid)| found.add(Object(table, oid, 0), this, EXTENSION));
    }
    for collation in cx.view.catalog.databases.get(&cx.view.database).into_iter().flat_map(|database| &database.collations) {
        found.add(Object("pg_collation", collation.id, 0), schema(collation.schema), NORMAL);
    }
    match used_relations(cx) {
        Some(used) => {
            dependency::users(&cx.view.catalog.types, &used).into_iter().for_each(|ty| found.user_type(ty));
            dependency::routines(&cx.view.catalog, &used).into_iter().for_each(|routine| found.routine(routine));
        }
        None => {
            cx.view.types().for_each(|ty| found.user_type(ty));
            cx.view.routines().for_each(|routine| found.routine(routine));
        }
    }
    cx.view.user_objects().for_each(|object| found.user_object(object));
    cx.relations().for_each(|relation| found.relation(relation));
    for trigger in cx.view.event_triggers() {
        found.add(Object("pg_event_trigger", trigger.id, 0), Object("pg_proc", trigger.function, 0), NORMAL);
    }
    Some(found.rows)
}

/// The values that the statement wants in `objid` or `refobjid`, if all are relations. Only the types and routines that use those have such rows.
fn used_relations(cx: &Cx<'_>) -> Option<Vec<Used<'static>>> {
    const OBJID: usize = 1;
    const REFOBJID: usize = 4;
    let is_relation = |oid: &Oid| cx.view.catalog.relations.get(oid).is_some_and(|relation| relation.database == cx.view.database);
    let mut conditions = cx.conditions.iter().filter(|asked| matches!(asked.column, OBJID | REFOBJID));
    conditions.find_map(|asked| asked.values.iter().map(|value| value.as_oid().filter(is_relation).map(Used::Object)).collect())
}

/// The relations that a printed expression names in `regclass` literals: `nextval('ticket'::regclass)`.
fn relations_in(view: &View, printed: &str) -> BTreeSet<Oid> {
    let mut found = BTreeSet::new();
    let mut rest = printed;
    while let Some((_, inside)) = rest.split_once('\'') {
        // A doubled quote is part of the literal.
        let mut end = 0;
        while let Some(at) = inside[end..].find('\'') {
            end += at;
            if !inside[end..].starts_with("''") {
                break;
            }
            end += 2;
        }
        rest = inside.get(end + 1..).unwrap_or_default();
        if rest.starts_with("::regclass") {
            found.extend(view.find(&inside[..end].replace("''", "'")).filter(|oid| *oid >= FIRST_USER_OID));
        }
    }
    found
}

/// The relations that a column's default names.
fn relations_in_default(view: &View, column: &ColumnDescriptor) -> BTreeSet<Oid> {
    view.plain_default(column).map(|printed| relations_in(view, &printed)).unwrap_or_default()
}

struct Dependencies<'v> {
    view: &'v View,
    rows: Vec<Row>,
}

impl Dependencies<'_> {
    fn add(&mut self, from: Object, on: Object, kind: char) {
        let table = |name: &str| fixed::relation_named(name).map_or(0, |relation| relation.oid);
        self.rows.push(row![table(from.0), from.1, from.2 as i32, table(on.0), on.1, on.2 as i32, kind]);
    }

    /// Built-in types cannot be dropped, and have no rows.
    fn uses_type(&mut self, from: Object, ty: DataType) {
        if ty.is_own() || ty.extension().is_some_and(|name| self.view.extension(name).is_some()) {
            self.add(from, of_type(ty), NORMAL);
        }
    }

    /// The users' types that a stored expression names.
    fn uses_types_in(&mut self, from: Object, text: &str) {
        let catalog = &self.view.catalog;
        let is_type = |oid: &Oid| catalog.types.contains_key(oid) || catalog.relations.contains_key(oid);
        let named = dependency::of_definition(text).into_iter().filter(is_type).map(DataType);
        named.filter(|ty| references::mentions(text, *ty)).for_each(|ty| self.add(from, of_type(ty), NORMAL));
    }

    /// The routines that a stored definition calls.
    fn uses_routines_in(&mut self, from: Object, text: &str) {
        let called: BTreeSet<Oid> = routine::pinned_in(text).collect();
        called.into_iter().for_each(|oid| self.add(from, Object("pg_proc", oid, 0), NORMAL));
        self.uses_objects_in(from, text);
    }

    fn uses_objects_in(&mut self, from: Object, text: &str) {
        let view = self.view;
        view.user_objects()
            .filter(|object| object.is_used_in(text))
            .for_each(|object| self.add(from, Object(object.class(), object.id, 0), NORMAL));
    }

    fn user_object(&mut self, object: &UserObject) {
        let this = Object(object.class(), object.id, 0);
        if object.schema != 0 {
            self.add(this, schema(object.schema), NORMAL);
        }
        object.types().into_iter().collect::<BTreeSet<_>>().into_iter().for_each(|ty| self.uses_type(this, ty));
        if object.function() >= routine::FIRST_OID {
            self.add(this, Object("pg_proc", object.function(), 0), NORMAL);
        }
        for part in object.search_parts() {
            if part == UNACCENT_TEMPLATE {
                self.add(this, Object("pg_ts_template", part, 0), NORMAL);
            } else if part == UNACCENT_DICTIONARY || part >= FIRST_USER_OID {
                self.add(this, Object("pg_ts_dict", part, 0), NORMAL);
            }
        }
    }

    fn routine(&mut self, routine: &Routine) {
        let this = Object("pg_proc", routine.id, 0);
        self.add(this, schema(routine.schema), NORMAL);
        routine.types().for_each(|ty| self.uses_type(this, ty));
        routine.called_routines().into_iter().for_each(|oid| self.add(this, Object("pg_proc", oid, 0), NORMAL));
        for text in routine.definitions() {
            self.uses_objects_in(this, text);
            self.uses_types_in(this, text);
            let read: Vec<Oid> = pinned::relations(Definition::Query, text).into_iter().map(|relation| relation.oid).collect();
            view_usage::routine_grouping_keys(self.view, routine, text, &read)
                .into_iter()
                .for_each(|key| self.add(this, constraint(key), NORMAL));
            read.into_iter().chain(references::relation_constants(text)).for_each(|oid| self.add(this, class(oid), NORMAL));
            // A body that writes to a view cannot be bound before the view has its INSTEAD OF triggers.
            let view = self.view;
            let targets = pinned::changes::targets(text).into_iter().filter_map(|oid| view.catalog.relations.get(&oid));
            let replacing = targets.flat_map(|target| &target.triggers.list).filter(|trigger| trigger.timing == TriggerTiming::InsteadOf);
            replacing.for_each(|trigger| self.add(this, Object("pg_trigger", trigger.id, 0), NORMAL));
        }
    }

    /// The relations that a stored definition has as `regclass` constants, and the routines that it calls.
    fn uses_relations_in(&mut self, from: Object, text: &str) {
        self.uses_routines_in(from, text);
        let named: BTreeSet<Oid> = references::relation_constants(text).filter(|oid| *oid >= FIRST_USER_OID).collect();
        named.into_iter().for_each(|oid| self.add(from, class(oid), NORMAL));
    }

    fn user_type(&mut self, ty: &TypeDescriptor) {
        let this = of_type(ty.ty);
        self.add(this, schema(ty.schema), NORMAL);
        if let Some(array) = ty.ty.array_type() {
            self.add(of_type(array), this, INTERNAL);
        }
        match &ty.kind {
            TypeKind::Enum(_) => {}
            TypeKind::Composite(composite) => {
                self.add(class(composite.relation), this, INTERNAL);
                for (attribute, number) in composite.attributes.iter().zip(1..) {
                    attribute.iter().for_each(|attribute| self.uses_type(column(composite.relation, number), attribute.ty));
                }
            }
            TypeKind::Domain(domain) => self.domain(this, domain),
            TypeKind::Range(range) => {
                if let Some(multirange) = ty.ty.multirange_of() {
                    self.add(of_type(multirange), this, INTERNAL);
                }
                self.uses_type(this, range.subtype);
            }
        }
    }

    fn domain(&mut self, this: Object, domain: &DomainDescriptor) {
        self.uses_type(this, domain.base);
        for check in &domain.checks {
            self.add(constraint(check.oid), this, AUTOMATIC);
            self.uses_types_in(constraint(check.oid), &check.expression);
            self.uses_relations_in(constraint(check.oid), &check.expression);
        }
        domain.default.iter().for_each(|text| self.uses_types_in(this, text));
        domain.default.iter().for_each(|text| self.uses_routines_in(this, text));
        for used in domain_default(self.view, domain).map(|printed| relations_in(self.view, &printed)).unwrap_or_default() {
            self.add(this, class(used), NORMAL);
        }
    }

    fn relation(&mut self, relation: &RelationDescriptor) {
        let this = class(relation.id);
        self.add(this, schema(relation.schema), NORMAL);
        relation.parents.iter().for_each(|parent| self.add(this, class(*parent), NORMAL));
        relation.partition.iter().for_each(|of| self.add(this, class(of.parent), AUTOMATIC));
        relation.of_type.iter().for_each(|ty| self.add(this, of_type(DataType(*ty)), NORMAL));
        for policy in &relation.policies {
            let policy_object = Object("pg_policy", policy.id, 0);
            self.add(policy_object, this, AUTOMATIC);
            policy.depends_on.iter().for_each(|on| self.add(policy_object, class(*on), NORMAL));
            policy.using.iter().chain(&policy.check).for_each(|text| self.uses_relations_in(policy_object, text));
        }
        if let Some(text) = relation.ttl_expression.as_deref() {
            self.uses_types_in(this, text);
            self.uses_relations_in(this, text);
        }
        if let (Some(partitioned), Some(table)) = (&relation.partitioned, relation.table()) {
            for text in partitioned.division.columns(table).into_iter().filter_map(|key| key.generated.as_deref()) {
                self.uses_types_in(this, text);
                self.uses_relations_in(this, text);
            }
        }
        relation.triggers.list.iter().for_each(|trigger| self.trigger(relation, trigger));
        for statistics in &relation.statistics {
            let object = Object("pg_statistic_ext", statistics.id, 0);
            self.add(object, schema(statistics.schema), NORMAL);
            statistics.columns.iter().for_each(|number| self.add(object, column(relation.id, *number), AUTOMATIC));
        }
        match &relation.kind {
            RelationKind::Sequence(sequence) => {
                if let Some((table, number)) = sequence.owned_by {
                    // An identity column's sequence cannot be dropped on its own.
                    let owner = self.view.catalog.relations.get(&table);
                    let number = owner.map_or(number, |owner| owner.attnum(number));
                    self.add(this, column(table, number), if self.view.is_identity_sequence(relation) { INTERNAL } else { AUTOMATIC });
                }
                return;
            }
            RelationKind::View(view) => self.query(relation, &view.query, &view.depends_on),
            RelationKind::Table(table) => {
                relation.materialized.iter().for_each(|view| self.query(relation, &view.query, &view.depends_on));
                shown_indexes(table).for_each(|index| self.index(relation, table, index));
                constraints(table).for_each(|each| self.constraint(relation, table, each));
            }
        }
        let row_type = DataType(relation.id);
        self.add(of_type(row_type), this, INTERNAL);
        row_type.array_type().into_iter().for_each(|array| self.add(of_type(array), of_type(row_type), INTERNAL));
        shown_columns(relation).iter().for_each(|each| self.column(relation.id, each));
    }

    fn trigger(&mut self, relation: &RelationDescriptor, trigger: &Trigger) {
        let this = Object("pg_trigger", trigger.id, 0);
        if trigger.function >= routine::FIRST_OID {
            self.add(this, Object("pg_proc", trigger.function, 0), NORMAL);
        }
        self.add(this, class(relation.id), AUTOMATIC);
        if let Some(own) = &trigger.constraint {
            own.referenced.iter().for_each(|table| self.add(this, class(*table), AUTOMATIC));
            self.add(constraint(own.id), this, INTERNAL);
            self.add(constraint(own.id), class(relation.id), AUTOMATIC);
        }
        if let Some(parent) = trigger.parent {
            self.add(this, Object("pg_trigger", parent, 0), PARTITION_PRIMARY);
            self.add(this, class(relation.id), PARTITION_SECONDARY);
        }
        let of_condition = Trigger { columns: vec![], ..trigger.clone() }.used_columns();
        for number in [&trigger.columns, &of_condition].into_iter().flat_map(|names| super::triggers::column_numbers(relation, names)) {
            self.add(this, column(relation.id, number), NORMAL);
        }
        if let Some(text) = &trigger.condition {
            self.uses_types_in(this, text);
            self.uses_relations_in(this, text);
        }
    }

    /// The query of a view belongs to its rule, which has the view's OID.
    fn query(&mut self, relation: &RelationDescriptor, query: &str, reads: &[Oid]) {
        let rule = Object("pg_rewrite", relation.id, 0);
        self.add(rule, class(relation.id), INTERNAL);
        self.uses_columns(rule, view_usage::direct_reads(query, reads), view_usage::columns(self.view, query));
        self.uses_relations_in(rule, query);
        view_usage::grouping_keys(self.view, query, reads).into_iter().for_each(|key| self.add(rule, constraint(key), NORMAL));
    }

    /// An object depends on the columns that it names, and on a relation as a whole if it names none of its columns.
    fn uses_columns(&mut self, from: Object, relations: BTreeSet<Oid>, mut columns: Vec<(Oid, u32)>) {
        columns.retain(|(relation, _)| relations.contains(relation));
        let wholes = relations.into_iter().filter(|relation| columns.iter().all(|(of, _)| of != relation));
        let used: BTreeSet<(Oid, u32)> = wholes.map(|relation| (relation, 0)).chain(columns.iter().copied()).collect();
        used.into_iter().for_each(|(relation, number)| self.add(from, column(relation, number), NORMAL));
    }

    fn column(&mut self, relation: Oid, descriptor: &ColumnDescriptor) {
        let this = column(relation, descriptor.id);
        self.uses_type(this, descriptor.ty);
        let own = |name: &String| collation::own(&self.view.catalog, self.view.database, |collation| collation.name == *name);
        if let Some(collation) = descriptor.collation.as_ref().and_then(own) {
            self.add(this, Object("pg_collation", collation.id, 0), NORMAL);
        }
        if descriptor.identity.is_none() && (has_default(descriptor) || descriptor.generated.is_some()) {
            let default = Object("pg_attrdef", default_oid(relation, descriptor.id), 0);
            self.add(default, this, AUTOMATIC);
            descriptor.default.iter().chain(&descriptor.generated).for_each(|text| self.uses_routines_in(default, text));
            relations_in_default(self.view, descriptor).into_iter().for_each(|used| self.add(default, class(used), NORMAL));
        }
    }

    fn index(&mut self, relation: &RelationDescriptor, table: &TableDescriptor, index: &IndexDescriptor) {
        let this = class(index.oid);
        if let Some(above) = relation.partition.as_ref().and_then(|_| self.view.above(index.oid)) {
            self.add(this, class(above), PARTITION_PRIMARY);
            self.add(this, class(relation.id), PARTITION_SECONDARY);
        }
        if let Some(ConstraintKind::Primary(oid) | ConstraintKind::Unique(oid)) = index.constraint {
            return self.add(this, constraint(oid), INTERNAL);
        }
        key_columns(table, index).into_iter().for_each(|number| self.add(this, column(relation.id, number), AUTOMATIC));
        let expressions = index.keys.iter().filter_map(|key| table.column(key.column)?.generated.as_ref());
        expressions.chain(&index.predicate).for_each(|text| self.uses_routines_in(this, text));
    }

    fn constraint(&mut self, relation: &RelationDescriptor, table: &TableDescriptor, each: Constraint<'_>) {
        let this = constraint(each.oid());
        let columns = match each {
            Constraint::Key(_, index, _) => key_columns(table, index).into_iter().collect(),
            Constraint::Check(check) => columns_used(&check.expression, &table.columns),
            Constraint::Foreign(key) => key.columns.clone(),
        };
        columns.into_iter().for_each(|number| self.add(this, column(relation.id, number), AUTOMATIC));
        match each {
            Constraint::Key(..) => {
                if let Some(above) = self.view.constraint_above(relation, each.oid()) {
                    self.add(this, constraint(above), PARTITION_PRIMARY);
                    self.add(this, class(relation.id), PARTITION_SECONDARY);
                }
            }
            Constraint::Check(check) => self.uses_relations_in(this, &check.expression),
            Constraint::Foreign(key) => {
                key.referenced_columns.iter().for_each(|number| self.add(this, column(key.referenced_table, *number), NORMAL));
                if let Some(index) = self.view.referenced_index(key) {
                    self.add(this, class(index.oid), NORMAL);
                }
            }
        }
    }
}

/// The columns of an index's keys; for an expression, those that it names.
fn key_columns(table: &TableDescriptor, index: &IndexDescriptor) -> BTreeSet<u32> {
    let columns = |id: u32| match table.column(id).filter(|column| column.index_expression) {
        Some(column) => columns_used(column.generated.as_deref().unwrap_or_default(), &table.columns),
        None => vec![id],
    };
    index.keys.iter().flat_map(|key| columns(key.column)).collect()
}
