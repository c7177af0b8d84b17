//! DROP TYPE and DROP DOMAIN: what depends on a type keeps it, or goes with it. The same holds for what depends on a routine.
//!
//! Dependents are told as PostgreSQL tells them: by age, a type's own dependents right behind it.

mod extension;
mod retype;
mod user_objects;

use std::collections::{BTreeMap, BTreeSet};

use sqlparser::ast;

use super::undefined_type;
use crate::catalog::descriptor::*;
use crate::catalog::partition::parts;
use crate::catalog::pinned::{self, Definition};
use crate::catalog::routine::{self, Routine};
use crate::catalog::types::{TypeKind, references};
use crate::ddl::DdlRun;
use crate::ddl::column::forget_unused_expressions;
use crate::ddl::index::discard;
use crate::ddl::names::display;
use crate::ddl::remove::{Dropping, dependents, kind_word, reads};
use crate::ddl::rename::names_column;
use crate::dependency::{Used, with_partitions};
use crate::error::{Result, SqlError, SqlState};
use crate::types::DataType;
use crate::types::own::{OwnKind, attributes};

/// Something that cannot be without a type.
#[derive(Clone, Debug, PartialEq)]
enum Part {
    Column(Oid, String),
    Attribute(DataType, usize),
    Type(DataType),
    Default(Oid, u32),
    Check(Oid, String),
    Index(Oid, String),
    /// A view, or a table of the type: what goes as a whole.
    View(Oid),
    /// A table's foreign key, which goes with the column that it refers to.
    Key(Oid, Oid),
    Policy(Oid, String),
    RowTtl(Oid),
    /// A table and one of its statistics objects.
    Statistics(Oid, Oid),
    /// A relation's trigger.
    Trigger(Oid, Oid),
    EventTrigger(Oid),
    /// A constraint of a domain.
    DomainCheck(DataType, Oid),
    Routine(Oid),
    /// An operator, a cast or a text search object.
    UserObject(Oid),
    /// Something that the caller has removed already.
    Removed,
}

impl Part {
    /// The relation that it is, or is a part of.
    fn relation(&self) -> Option<Oid> {
        match self {
            Part::Column(id, _)
            | Part::Default(id, _)
            | Part::Check(id, _)
            | Part::Index(id, _)
            | Part::View(id)
            | Part::Key(id, _)
            | Part::Trigger(id, _)
            | Part::RowTtl(id)
            | Part::Statistics(id, _)
            | Part::Policy(id, _) => Some(*id),
            Part::EventTrigger(_) => None,
            Part::Type(_) | Part::Attribute(..) | Part::DomainCheck(..) | Part::Routine(_) | Part::UserObject(_) | Part::Removed => None,
        }
    }
}

/// A dependent: its place in the order of telling, what it is called, on what it depends.
struct Dependent {
    order: (Oid, u8, i64),
    called: String,
    on: String,
    part: Part,
}

/// The number of a column as an attribute of its table's row type.
fn field_number(table: Oid, column: &str) -> Option<u32> {
    let fields = attributes(DataType(table)).unwrap_or_default();
    let at = fields.iter().position(|field| field.as_ref().is_some_and(|field| *field.name == *column))?;
    Some(at as u32 + 1)
}

impl DdlRun<'_> {
    pub(super) fn drop_types(&mut self, domain: bool, if_exists: bool, names: &[ast::ObjectName], cascade: bool) -> Result<()> {
        let mut roots = vec![];
        for name in names {
            roots.extend(self.type_to_drop(domain, if_exists, name)?);
        }
        let mut found = vec![];
        for root in &roots {
            let before = found.len();
            self.gather_users(*root, &roots, &mut found);
            // What depends on the last one is told first.
            found.rotate_left(before);
        }
        let what = match roots.as_slice() {
            [one] => format!("type {}", self.shown_type(*one)),
            _ => "desired object(s)".into(),
        };
        self.drop_dependents(&what, found, cascade)?;
        roots.into_iter().for_each(|ty| self.changes.drop_type(ty));
        Ok(())
    }

    /// The type that a DROP names; None when it may be absent and is.
    fn type_to_drop(&mut self, domain: bool, if_exists: bool, name: &ast::ObjectName) -> Result<Option<DataType>> {
        let shown = display(name);
        let (schema, last) = self.split_name(name)?;
        if let (true, Some(schema)) = (if_exists, &schema)
            && self.catalog().schema_named(self.database, schema).is_none()
        {
            self.notice(SqlState::SUCCESS, format!("schema \"{schema}\" does not exist, skipping"));
            return Ok(None);
        }
        let Some(ty) = self.find_type(name)? else {
            if if_exists {
                self.notice(SqlState::SUCCESS, format!("type \"{shown}\" does not exist, skipping"));
                return Ok(None);
            }
            return Err(undefined_type(&shown));
        };
        if domain && !ty.is_domain() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not a domain")));
        }
        let shown = self.shown_type(ty);
        let required = |by: &str| {
            SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop type {shown} because {by} requires it"))
                .hint(format!("You can drop {by} instead."))
        };
        if let Some(extension) = ty.extension().filter(|_| ty.needs_extension()) {
            return Err(required(&format!("extension {extension}")));
        }
        if !ty.is_own() {
            let message = format!("cannot drop type {shown} because it is required by the database system");
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message));
        }
        if let Some(by) = ty.element().or_else(|| ty.range_of()) {
            return Err(required(&format!("type {}", self.shown_type(by))));
        }
        if let Some(OwnKind::Row(relation)) = ty.own_kind()
            && let Some(relation) = self.catalog().relations.get(&relation)
        {
            return Err(required(&format!("{} {}", kind_word(relation), self.shown(relation))));
        }
        self.refuse_region_type(ty)?;
        Ok(Some(ty))
    }

    /// Collects what depends on a type, and what depends on that.
    fn gather_users(&self, ty: DataType, roots: &[DataType], found: &mut Vec<Dependent>) {
        let mut all = self.users(ty);
        // The array type and the multirange type are as old as the type.
        let older = all.iter().take_while(|dependent| dependent.order.0 < ty.number()).count();
        let made_with_it = ty.array_type().into_iter().chain(ty.multirange_of());
        all.splice(older..older, made_with_it.flat_map(|other| self.users(other)).collect::<Vec<_>>());
        let direct: Vec<Part> = all.iter().map(|dependent| dependent.part.clone()).collect();
        for dependent in all {
            self.gather_behind(dependent, roots, &direct, found);
        }
    }

    /// Takes a dependent with what depends on it in turn. `direct`: what is told as depending on the type itself.
    fn gather_behind(&self, dependent: Dependent, roots: &[DataType], direct: &[Part], found: &mut Vec<Dependent>) {
        let next = if let Part::Type(ty) = dependent.part { Some(ty) } else { None };
        // What belongs to a type that is dropped by name goes with it.
        let of_root = match dependent.part {
            Part::Type(ty) | Part::Attribute(ty, _) | Part::DomainCheck(ty, _) => roots.contains(&ty),
            _ => false,
        };
        if of_root || found.iter().any(|f| f.part == dependent.part) {
            return;
        }
        let mut behind = self.made_from(&dependent);
        behind.extend(self.views_over(&dependent));
        match dependent.part {
            Part::Attribute(ty, at) => behind.extend(self.field_users(ty, at as u32 + 1, &dependent.called)),
            Part::Column(table, ref name) => behind.extend(self.row_field_users(table, name, &dependent.called)),
            Part::Routine(routine) => behind.extend(self.callers_of(routine)),
            Part::UserObject(id) => behind.extend(self.users_of_object(id)),
            Part::View(view) => behind.extend(self.routines_over(&dependent.called, DataType(view))),
            _ => {}
        }
        behind.sort_by_key(|next| next.order);
        found.push(dependent);
        if let Some(next) = next {
            self.gather_users(next, roots, found);
        }
        for next in behind.into_iter().filter(|next| !direct.contains(&next.part)) {
            self.gather_behind(next, roots, direct, found);
        }
    }

    /// Generated columns that are made from a column, and foreign keys of other tables that refer to it.
    fn made_from(&self, dependent: &Dependent) -> Vec<Dependent> {
        let Part::Column(id, name) = &dependent.part else { return vec![] };
        let Some(relation) = self.catalog().relations.get(id) else { return vec![] };
        let Some((table, column)) = relation.table().and_then(|table| Some((table, table.column_named(name)?))) else { return vec![] };
        let told = |order, called, part| Dependent { order, called, on: dependent.called.clone(), part };
        let made = table.columns.iter().filter(|c| !c.hidden && c.generated.as_deref().is_some_and(|g| names_column(g, table, column.id)));
        let made = made.map(|c| {
            told(
                (*id, 0, i64::from(c.id)),
                format!("column {} of table {}", c.name, self.shown(relation)),
                Part::Column(*id, c.name.clone()),
            )
        });
        let others = table.referenced_by.iter().filter(|other| *other != id).filter_map(|other| self.catalog().relations.get(other));
        let keys = others.flat_map(|other| {
            let keys = other.table().map(|t| &t.foreign_keys[..]).unwrap_or_default();
            let referring = keys.iter().filter(|key| key.referenced_table == *id && key.referenced_columns.contains(&column.id));
            referring.map(|key| {
                told(
                    (key.oid, 0, 0),
                    format!("constraint {} on table {}", key.shown_name(), self.shown(key.relation(self.catalog(), other))),
                    Part::Key(other.id, key.oid),
                )
            })
        });
        made.chain(keys).collect()
    }

    /// Views that cannot be without a column or another view.
    fn views_over(&self, dependent: &Dependent) -> Vec<Dependent> {
        let views: Vec<RelationDescriptor> = match &dependent.part {
            Part::Column(table, name) => self.viewers_of_column(*table, name),
            Part::View(id) => {
                self.viewers(*id).iter().filter_map(|v| self.catalog().relations.get(v)).map(|r| r.as_ref().clone()).collect()
            }
            _ => vec![],
        };
        // A view over views lists all they read: it is reached through the nearest one.
        let nearest = |view: &&RelationDescriptor| !views.iter().any(|other| other.id != view.id && reads(view).contains(&other.id));
        let told = |view: &RelationDescriptor| Dependent {
            order: (view.id, 0, 0),
            called: format!("{} {}", kind_word(view), self.shown(view)),
            on: dependent.called.clone(),
            part: Part::View(view.id),
        };
        views.iter().filter(nearest).map(told).collect()
    }

    /// What depends directly on this very type, in order.
    fn users(&self, ty: DataType) -> Vec<Dependent> {
        let on = format!("type {}", self.shown_type(ty));
        let mut users = self.users_of(Used::Object(ty.0), &on, Some(ty), &|text| references::mentions(text, ty));
        users.extend(self.routines_over(&on, ty));
        users.extend(self.user_objects_over(&on, |object| object.types().contains(&ty)));
        users.sort_by_key(|dependent| dependent.order);
        users
    }

    fn routine_dependent(&self, routine: &Routine, on: &str) -> Dependent {
        let called = format!("function {}", self.shown_routine(routine));
        Dependent { order: (routine.id - routine::FIRST_OID, 0, 0), called, on: on.to_owned(), part: Part::Routine(routine.id) }
    }

    /// The routines that have a type in their signature. For the type of a relation's rows, also those whose pinned body reads the relation.
    fn routines_over(&self, on: &str, ty: DataType) -> Vec<Dependent> {
        let relation = format!("\"@{}\".", ty.0);
        let uses = |routine: &Routine| routine.types().any(|own| own == ty) || routine.definitions().any(|text| text.contains(&relation));
        self.routines_using(&[Used::Object(ty.0)], uses).iter().map(|routine| self.routine_dependent(routine, on)).collect()
    }

    /// What depends directly on a routine.
    fn callers_of(&self, id: Oid) -> Vec<Dependent> {
        let Some(called) = self.catalog().routine(id) else { return vec![] };
        let on = format!("function {}", self.shown_routine(called));
        let mut callers = self.users_of(Used::Object(id), &on, None, &|text| routine::pinned_in(text).any(|pinned| pinned == id));
        callers.extend(
            self.routines_using(&[Used::Object(id)], |other| other.called_routines().contains(&id))
                .iter()
                .map(|other| self.routine_dependent(other, &on)),
        );
        for trigger in self.catalog().event_triggers(self.database).iter().filter(|trigger| trigger.function == id) {
            let called = format!("event trigger {}", trigger.name);
            callers.push(Dependent { order: (trigger.id, 0, 0), called, on: on.clone(), part: Part::EventTrigger(trigger.id) });
        }
        callers.extend(self.tables_partitioned_by(id, &on, &|text| routine::pinned_in(text).any(|pinned| pinned == id)));
        // What uses the routine through an operator depends on that operator.
        let objects = self.user_objects_over(&on, |object| object.function() == id);
        let through = |object: &Dependent| if let Part::UserObject(id) = object.part { self.users_of_object(id) } else { vec![] };
        let indirect: Vec<Dependent> = objects.iter().flat_map(through).collect();
        callers.retain(|caller| indirect.iter().all(|other| other.part != caller.part));
        callers.extend(objects);
        callers.sort_by_key(|dependent| dependent.order);
        callers
    }

    /// The tables whose partition key has an expression that `mentions` selects.
    fn tables_partitioned_by(&self, used: Oid, on: &str, mentions: &dyn Fn(&str) -> bool) -> Vec<Dependent> {
        let is_key = |column: &ColumnDescriptor| column.partition_key && column.generated.as_deref().is_some_and(mentions);
        let partitioned = self.relations_using(&[Used::Object(used)]).filter(|relation| relation.partitioned.is_some());
        let found = partitioned.filter(|relation| relation.table().is_some_and(|table| table.columns.iter().any(is_key)));
        found
            .map(|r| Dependent {
                order: (r.id, 0, 0),
                called: format!("table {}", self.shown(r)),
                on: on.to_owned(),
                part: Part::View(r.id),
            })
            .collect()
    }

    /// The routines whose bodies in standard SQL read a column.
    fn routines_reading(&self, table: &RelationDescriptor, column: &ColumnDescriptor) -> Vec<Dependent> {
        let on = format!("column {} of table {}", column.name, self.shown(table));
        let reads = |text: &String| pinned::uses_column(self.catalog(), Definition::Query, text, table.id, column.id);
        let bodies = self.routines_using(&with_partitions(self.catalog(), table.id), |routine| routine.definitions().any(reads));
        bodies.iter().map(|routine| self.routine_dependent(routine, &on)).collect()
    }

    /// Bodies in standard SQL keep a column that they read, or go with it.
    pub(in crate::ddl) fn drop_column_readers(&mut self, table: Oid, column: &ColumnDescriptor, cascade: bool) -> Result<()> {
        let table = self.current(table)?;
        let found = self.with_indirect_users(self.routines_reading(&table, column), &[]);
        if found.is_empty() {
            return Ok(());
        }
        self.drop_dependents(&format!("column {} of table {}", column.name, self.shown(&table)), found, cascade)
    }

    /// They keep its type too, and so do stored expressions that use the table's row type.
    pub(in crate::ddl) fn refuse_retype_under_routine(&self, table: &RelationDescriptor, name: &str) -> Result<()> {
        if let Some(number) = field_number(table.id, name) {
            self.refuse_retype_under_expressions(DataType(table.id), number, &table.name)?;
        }
        let column = table.table().and_then(|table| table.column_named(name));
        let Some(reader) = column.and_then(|column| self.routines_reading(table, column).into_iter().next()) else { return Ok(()) };
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot alter type of a column used by a function or procedure");
        Err(error.detail(format!("{} depends on column \"{name}\"", reader.called)))
    }

    /// Drops routines. What depends on them goes too, or keeps them, unless it belongs to a relation in `gone`.
    pub(in crate::ddl) fn drop_routines_with(&mut self, routines: &[Oid], gone: &[Oid], cascade: bool) -> Result<()> {
        let is_named = |dependent: &Dependent| matches!(dependent.part, Part::Routine(id) if routines.contains(&id));
        let mut found = self.with_indirect_users(routines.iter().flat_map(|id| self.callers_of(*id)).collect(), gone);
        found.retain(|dependent| !is_named(dependent));
        let what = match routines.first().and_then(|id| self.catalog().routine(*id)).filter(|_| routines.len() == 1) {
            Some(only) => format!("function {}", self.shown_routine(only)),
            None => "desired object(s)".into(),
        };
        self.drop_dependents(&what, found, cascade)?;
        routines.iter().for_each(|id| self.changes.drop_routine(*id));
        Ok(())
    }

    /// What has the type `ty`, or a definition that `mentions` the object. Messages call that object `on`.
    fn users_of(&self, used: Used<'_>, on: &str, ty: Option<DataType>, mentions: &dyn Fn(&str) -> bool) -> Vec<Dependent> {
        let mut out = vec![];
        let mut add = |order, called: String, part| out.push(Dependent { order, called, on: on.to_owned(), part });
        for relation in self.relations_using(&[used]) {
            let (id, shown) = (relation.id, || self.shown(relation));
            for policy in relation.policies.iter().filter(|policy| policy.using.iter().chain(&policy.check).any(|text| mentions(text))) {
                add((policy.id, 0, 0), format!("policy {} on table {}", policy.name, shown()), Part::Policy(id, policy.name.clone()));
            }
            for object in relation.statistics.iter().filter(|object| object.expressions.iter().any(|text| mentions(text))) {
                add((object.id, 0, 0), format!("statistics object {}", object.name), Part::Statistics(id, object.id));
            }
            if relation.ttl_expression.as_deref().is_some_and(mentions) {
                add((id, 4, 0), format!("row TTL of table {}", shown()), Part::RowTtl(id));
            }
            for trigger in relation.triggers.list.iter().filter(|trigger| trigger.parent.is_none() && trigger.mentions(mentions)) {
                add((trigger.id, 0, 0), self.trigger_shown(relation, &trigger.name), Part::Trigger(id, trigger.id));
            }
            for part in relation.partitioned.iter().flat_map(|partitioned| parts(&partitioned.division)) {
                for check in part.checks.iter().filter(|check| mentions(&check.expression)) {
                    let table = self.catalog().relations.get(&part.relation).map(|r| self.shown(r)).unwrap_or_default();
                    let called = format!("constraint {} on table {table}", check.name);
                    add((part.relation, 2, i64::from(check.oid)), called, Part::Check(part.relation, check.name.clone()));
                }
            }
            match &relation.kind {
                RelationKind::Table(_) if relation.materialized.as_ref().is_some_and(|materialized| mentions(&materialized.query)) => {
                    add((id, 0, 0), format!("materialized view {}", shown()), Part::View(id));
                }
                RelationKind::Table(_) if ty.is_some_and(|ty| relation.of_type == Some(ty.0)) => {
                    add((id, 0, 0), format!("table {}", shown()), Part::View(id));
                }
                RelationKind::Table(table) => {
                    let of_type = |c: &ColumnDescriptor| ty.is_some_and(|ty| c.ty == ty || c.ty.element() == Some(ty));
                    for c in table.columns.iter().filter(|c| !c.index_expression) {
                        if Some(c.ty) == ty {
                            add(
                                (id, 0, -i64::from(c.id)),
                                format!("column {} of table {}", c.name, shown()),
                                Part::Column(id, c.name.clone()),
                            );
                        } else if !of_type(c) && c.default.as_deref().is_some_and(mentions) {
                            let called = format!("default value for column {} of table {}", c.name, shown());
                            add((id, 1, i64::from(c.id)), called, Part::Default(id, c.id));
                        } else if c.generated.as_deref().is_some_and(mentions) {
                            add(
                                (id, 0, -i64::from(c.id)),
                                format!("column {} of table {}", c.name, shown()),
                                Part::Column(id, c.name.clone()),
                            );
                        }
                    }
                    // What is about a column that goes, goes silently with it.
                    let told = |text: &str| mentions(text) && !table.columns.iter().any(|c| of_type(c) && names_column(text, table, c.id));
                    for check in table.checks.iter().filter(|check| told(&check.expression)) {
                        let called = format!("constraint {} on table {}", check.name, shown());
                        add((id, 2, i64::from(check.oid)), called, Part::Check(id, check.name.clone()));
                    }
                    let expressions = |index: &IndexDescriptor| {
                        let keys = index.keys.iter().filter_map(|k| table.column(k.column)).filter(|c| c.index_expression);
                        keys.filter_map(|c| c.generated.clone()).any(|text| told(&text))
                    };
                    for index in table.indexes.iter().filter(|i| i.predicate.as_deref().is_some_and(told) || expressions(i)) {
                        add((id, 3, i64::from(index.id)), format!("index {}", index.name), Part::Index(id, index.name.clone()));
                    }
                }
                RelationKind::View(view) => {
                    if mentions(&view.query) {
                        add((id, 0, 0), format!("view {}", shown()), Part::View(id));
                    }
                    for c in view.columns.iter().filter(|c| Some(c.ty) != ty && c.default.as_deref().is_some_and(mentions)) {
                        let called = format!("default value for column {} of {} {}", c.name, kind_word(relation), shown());
                        add((id, 1, i64::from(c.id)), called, Part::Default(id, c.id));
                    }
                }
                RelationKind::Sequence(_) => {}
            }
        }
        for routine in self.routines_using(&[used], |routine| routine.definitions().any(|text| mentions(text))) {
            let Dependent { order, called, part, .. } = self.routine_dependent(&routine, on);
            add(order, called, part);
        }
        for other in self.types_using(&[used]) {
            let (number, called) = (other.ty.number(), || format!("type {}", self.shown_type(other.ty)));
            match &other.kind {
                TypeKind::Domain(domain) if Some(domain.base) == ty || domain.default.as_deref().is_some_and(mentions) => {
                    add((number, 0, 0), called(), Part::Type(other.ty));
                }
                TypeKind::Domain(domain) => {
                    for check in domain.checks.iter().filter(|check| mentions(&check.expression)) {
                        add((check.oid, 0, 0), format!("constraint {}", check.name), Part::DomainCheck(other.ty, check.oid));
                    }
                }
                TypeKind::Range(range) if Some(range.subtype) == ty => add((number, 0, 0), called(), Part::Type(other.ty)),
                TypeKind::Composite(composite) => {
                    for (at, attribute) in composite.attributes.iter().enumerate() {
                        if let Some(attribute) = attribute.as_ref().filter(|a| Some(a.ty) == ty) {
                            let called = format!("column {} of composite {}", attribute.name, called());
                            add((number, 0, -(at as i64)), called, Part::Attribute(other.ty, at));
                        }
                    }
                }
                _ => {}
            }
        }
        out.sort_by_key(|dependent| dependent.order);
        out
    }

    /// Drops what depends on something that goes, or refuses to.
    fn drop_dependents(&mut self, what: &str, found: Vec<Dependent>, cascade: bool) -> Result<()> {
        if !cascade && !found.is_empty() {
            let lines: Vec<String> = found.iter().map(|f| format!("{} depends on {}", f.called, f.on)).collect();
            return Err(dependents(what, &lines.join("\n")));
        }
        self.tell_cascade(found.iter().map(|f| f.called.clone()).collect());
        // Views first, and all at once: columns that no view reads go without further ado.
        let views: Vec<Oid> = found.iter().filter_map(|f| if let Part::View(id) = f.part { Some(id) } else { None }).collect();
        self.drop_relations(&views, "desired object(s)", true, None)?;
        found.into_iter().try_for_each(|f| self.drop_part(f.part))
    }

    fn drop_part(&mut self, part: Part) -> Result<()> {
        match part {
            Part::View(_) | Part::Key(..) | Part::Removed => Ok(()),
            Part::Trigger(relation, trigger) => self.remove_trigger(relation, trigger),
            Part::EventTrigger(id) => self.edit_event_triggers(|all| all.retain(|trigger| trigger.id != id)),
            Part::DomainCheck(ty, oid) => {
                let Some(mut descriptor) = self.catalog().types.get(&ty.0).map(|ty| ty.as_ref().clone()) else { return Ok(()) };
                if let TypeKind::Domain(domain) = &mut descriptor.kind {
                    domain.checks.retain(|check| check.oid != oid);
                }
                self.put_type(descriptor);
                Ok(())
            }
            Part::Column(table, name) => {
                self.refuse_region_column(table, &name)?;
                self.orphans.push((table, name));
                Ok(())
            }
            Part::Statistics(table, id) => {
                self.drop_statistics_object(table, id);
                Ok(())
            }
            Part::RowTtl(table) => {
                self.remove_row_ttl(table);
                Ok(())
            }
            Part::UserObject(id) => {
                self.changes.drop_user_object(self.database, id);
                Ok(())
            }
            Part::Routine(id) => {
                self.changes.drop_routine(id);
                Ok(())
            }
            Part::Type(ty) => {
                self.changes.drop_type(ty);
                Ok(())
            }
            Part::Attribute(ty, at) => {
                let Some(descriptor) = self.catalog().types.get(&ty.0) else { return Ok(()) };
                let mut descriptor = descriptor.as_ref().clone();
                if let TypeKind::Composite(composite) = &mut descriptor.kind {
                    let mut attributes = composite.attributes.to_vec();
                    self.orphans.extend(attributes[at].take().map(|attribute| (ty.0, attribute.name.to_string())));
                    composite.attributes = attributes.into();
                }
                self.put_type(descriptor);
                Ok(())
            }
            Part::Default(table, _) | Part::Check(table, _) | Part::Index(table, _) | Part::Policy(table, _) => {
                let Some(relation) = self.catalog().relations.get(&table) else { return Ok(()) };
                let mut relation = relation.as_ref().clone();
                match (&part, &mut relation.kind, &relation.partition) {
                    (Part::Policy(_, name), ..) => relation.policies.retain(|policy| policy.name != *name),
                    (Part::Default(_, column), RelationKind::View(view), _) => {
                        view.columns.iter_mut().filter(|c| c.id == *column).for_each(|c| c.default = None);
                    }
                    (Part::Check(_, name), _, Some(of)) => {
                        let mut whole = self.current(of.table)?;
                        if let Some(part) = whole.partitioned.as_mut().and_then(|partitioned| partitioned.division.part_mut(table)) {
                            part.checks.retain(|check| check.name != *name);
                        }
                        self.changes.put_relation(whole);
                    }
                    _ => {}
                }
                if let RelationKind::Table(table) = &mut relation.kind {
                    match &part {
                        Part::Default(_, column) => table.columns.iter_mut().filter(|c| c.id == *column).for_each(|c| c.default = None),
                        Part::Check(_, name) => table.checks.retain(|check| check.name != *name),
                        Part::Index(_, name) => {
                            let gone = table.indexes.iter().filter(|i| i.name == *name);
                            gone.for_each(|index| discard(self.changes, table.storage_id, index));
                            table.indexes.retain(|index| index.name != *name);
                            forget_unused_expressions(table);
                        }
                        _ => {}
                    }
                }
                self.changes.put_relation(relation);
                Ok(())
            }
        }
    }

    /// What depends on the type of a relation's rows goes before the relation does.
    pub(in crate::ddl) fn drop_row_type_users(&mut self, relation: &RelationDescriptor, cascade: bool) -> Result<()> {
        if matches!(relation.kind, RelationKind::Sequence(_)) {
            return Ok(());
        }
        let mut found = vec![];
        self.gather_users(DataType(relation.id), &[], &mut found);
        found.retain(|dependent| dependent.part.relation() != Some(relation.id));
        let what = format!("{} {}", kind_word(relation), self.shown(relation));
        self.drop_dependents(&what, found, cascade)
    }

    /// Drops what has a relation as a `regclass` constant, or refuses to. Messages call the relation `on`, and list `removed` first.
    pub(in crate::ddl) fn drop_constant_users(&mut self, oid: Oid, on: &str, drop: &Dropping<'_>, removed: Vec<String>) -> Result<()> {
        let constant = references::relation_constant(oid);
        let removed = removed.into_iter().map(|called| Dependent { order: (0, 0, 0), called, on: on.to_owned(), part: Part::Removed });
        let mut found = self.with_indirect_users(self.users_of(Used::Object(oid), on, None, &|text| text.contains(&constant)), drop.gone);
        found.splice(0..0, removed);
        self.drop_dependents(drop.what, found, drop.cascade)
    }

    /// Drops the definitions that select an attribute of a composite type, or refuses to.
    pub(super) fn drop_field_users(&mut self, ty: DataType, number: u32, on: &str, cascade: bool) -> Result<()> {
        let found = self.with_indirect_users(self.field_users(ty, number, on), &[]);
        self.drop_dependents(on, found, cascade)
    }

    fn field_users(&self, ty: DataType, number: u32, on: &str) -> Vec<Dependent> {
        self.users_of(Used::Object(ty.0), on, None, &|text| references::mentions_field(text, ty, number))
    }

    /// The definitions that select a column from a value of its table's row type.
    fn row_field_users(&self, table: Oid, column: &str, on: &str) -> Vec<Dependent> {
        field_number(table, column).map(|number| self.field_users(DataType(table), number, on)).unwrap_or_default()
    }

    /// Adds what depends on `users` in turn. Leaves out the relations in `gone`, and their partitions.
    fn with_indirect_users(&self, mut users: Vec<Dependent>, gone: &[Oid]) -> Vec<Dependent> {
        let table_of = |id: Oid| self.catalog().relations.get(&id).and_then(|r| r.partition.as_ref()).map_or(id, |of| of.table);
        let stays = |dependent: &Dependent| dependent.part.relation().is_none_or(|id| !gone.contains(&id) && !gone.contains(&table_of(id)));
        users.retain(stays);
        let direct: Vec<Part> = users.iter().map(|dependent| dependent.part.clone()).collect();
        let mut found = vec![];
        users.into_iter().for_each(|dependent| self.gather_behind(dependent, &[], &direct, &mut found));
        found.retain(stays);
        found
    }

    /// What is in a schema keeps it, or goes with it. Types and relations are told of together, by age.
    pub(in crate::ddl) fn drop_contents(&mut self, schema: Oid, name: &str, cascade: bool) -> Result<()> {
        let catalog = self.catalog();
        let types = catalog.types.values().filter(|ty| ty.schema == schema);
        let relations: Vec<&RelationDescriptor> = catalog.relations.values().map(|r| r.as_ref()).filter(|r| r.schema == schema).collect();
        let inside: Vec<Oid> = relations.iter().map(|r| r.id).collect();
        // Partitions are part of their table, and go without a word of their own.
        let parts = relations.iter().filter(|r| r.partition.as_ref().is_some_and(|of| inside.contains(&of.parent)));
        let silent: BTreeSet<String> = parts.map(|r| format!("{} {}", kind_word(r), self.shown(r))).collect();
        let is_told = |line: &String| !silent.contains(line.split(" depends on ").next().unwrap_or_default());
        let ages: BTreeMap<String, Oid> = types
            .map(|ty| (format!("type {}", self.shown_type(ty.ty)), ty.ty.number()))
            .chain(relations.into_iter().map(|r| (format!("{} {}", kind_word(r), self.shown(r)), r.id)))
            .chain(
                self.routines_where(|r| r.schema == schema)
                    .iter()
                    .map(|r| (format!("function {}", self.shown_routine(r)), r.id - routine::FIRST_OID)),
            )
            .chain(
                self.user_objects_where(|object| object.schema == schema).iter().map(|object| (self.shown_user_object(object), object.id)),
            )
            .collect();
        let (what, told) = (format!("schema {name}"), self.notices.len());
        let dropped = [self.drop_types_in(schema, name, cascade), self.drop_relations(&inside, &what, cascade, Some(name))];
        let mut kept = vec![];
        for outcome in dropped {
            match outcome {
                Err(error) if error.code == SqlState::DEPENDENT_OBJECTS_STILL_EXIST => {
                    let detail = error.more.and_then(|more| more.detail).unwrap_or_default();
                    kept.extend(detail.lines().map(str::to_owned));
                }
                other => other?,
            }
        }
        kept.retain(&is_told);
        if !kept.is_empty() {
            return Err(dependents(&what, &by_age(kept, &ages).join("\n")));
        }
        let mut gone = vec![];
        for (_, notice) in self.notices.split_off(told) {
            let text = notice.more.and_then(|more| more.detail).unwrap_or(notice.message);
            gone.extend(text.lines().filter_map(|line| line.strip_prefix("drop cascades to ")).map(str::to_owned));
        }
        gone.retain(&is_told);
        self.tell_cascade(by_age(gone, &ages));
        Ok(())
    }

    /// DISCARD TEMP: drops the session's relations, types and routines, and the permanent objects that depend on them.
    pub(crate) fn discard_temporary_schema(&mut self) -> Result<()> {
        let Some(schema) = self.catalog().temporary().schema().cloned() else { return Ok(()) };
        let (said, relations) = (self.notices.len(), self.catalog().temporary().relations());
        self.drop_types_in(schema.id, &schema.name, true)?;
        self.notices.truncate(said);
        let left: Vec<Oid> = relations.into_iter().filter(|id| self.catalog().relations.contains_key(id)).collect();
        self.discard(&left)
    }

    /// The types of a schema that goes: those that others depend on keep it, unless all may go.
    fn drop_types_in(&mut self, schema: Oid, name: &str, cascade: bool) -> Result<()> {
        let inside: Vec<DataType> = self.catalog().types.values().filter(|ty| ty.schema == schema).map(|ty| ty.ty).collect();
        let routines = self.routines_where(|routine| routine.schema == schema);
        let mut found: Vec<Dependent> = routines.iter().map(|routine| self.routine_dependent(routine, &format!("schema {name}"))).collect();
        for object in self.user_objects_over(&format!("schema {name}"), |object| object.schema == schema) {
            self.gather_behind(object, &inside, &[], &mut found);
        }
        for caller in routines.iter().flat_map(|routine| self.callers_of(routine.id)) {
            self.gather_behind(caller, &inside, &[], &mut found);
        }
        for ty in &inside {
            let (order, called) = ((ty.0, 0, 0), format!("type {}", self.shown_type(*ty)));
            found.push(Dependent { order, called, on: format!("schema {name}"), part: Part::Type(*ty) });
            self.gather_users(*ty, &inside, &mut found);
        }
        // What is in the schema itself goes with it in any case.
        let in_schema = |relation: &Oid| self.catalog().relations.get(relation).is_some_and(|r| r.schema == schema);
        found.retain(|dependent| !dependent.part.relation().is_some_and(|id| in_schema(&id)));
        self.drop_dependents(&format!("schema {name}"), found, cascade)
    }
}

/// Lines about objects in the order of their ages. What has none here came with the object in the line before.
fn by_age(lines: Vec<String>, ages: &BTreeMap<String, Oid>) -> Vec<String> {
    let mut groups: Vec<(Oid, Vec<String>)> = vec![];
    for line in lines {
        let object = line.split(" depends on ").next().unwrap_or_default();
        match (ages.get(object), groups.last_mut()) {
            (None, Some((_, group))) => group.push(line),
            (age, _) => groups.push((age.copied().unwrap_or(0), vec![line])),
        }
    }
    groups.sort_by_key(|group| group.0);
    groups.into_iter().flat_map(|group| group.1).collect()
}
