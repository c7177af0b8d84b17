//! DROP and TRUNCATE, with CASCADE.

use sqlparser::ast;

use super::column::forget_unused_expressions;
use super::names::display;
use super::rename::{StoredName, sequence_text, stored_query, without_place};
use super::{DdlRun, Job};
use crate::catalog::descriptor::*;
use crate::catalog::partition::{division, is_covered_by, referring_relations, usable_indexes};
use crate::catalog::pinned::{self, Definition};
use crate::catalog::store::Descriptor;
use crate::catalog::types::references;
use crate::catalog::uses;
use crate::dependency::{Used, with_partitions};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{DropObjects, ObjectWord, Truncate};
use crate::types::DataType;

impl DdlRun<'_> {
    pub(super) fn drop_objects(&mut self, drop: &DropObjects) -> Result<String> {
        if matches!(drop.kind, ObjectWord::Extension) {
            return self.drop_extensions(drop).map(|()| "DROP EXTENSION".to_owned());
        }
        let mut roots = vec![];
        for name in &drop.names {
            match drop.kind {
                ObjectWord::Schema => self.drop_schema(name, drop.if_exists, drop.cascade)?,
                ObjectWord::Index => self.drop_index(name, drop.if_exists, drop.cascade)?,
                _ => roots.extend(self.relation_to_drop(drop.kind.word(), name, drop.if_exists)?),
            }
        }
        let what = match roots.as_slice() {
            [one] => self.catalog().relations.get(one).map(|r| self.described(r)).unwrap_or_default(),
            _ => "desired object(s)".into(),
        };
        self.drop_relations(&roots, &what, drop.cascade, None)?;
        Ok(format!("DROP {}", drop.kind.word().to_ascii_uppercase()))
    }

    /// The relation that a DROP names; `None` when it may be absent and is.
    fn relation_to_drop(&mut self, word: &str, name: &ast::ObjectName, if_exists: bool) -> Result<Option<Oid>> {
        let (schema, last) = self.split_name(name)?;
        let found = self.find(name)?.and_then(|oid| self.catalog().relations.get(&oid).cloned());
        let Some(relation) = found else {
            if let (true, Some(schema)) = (if_exists, &schema)
                && self.catalog().schema_named(self.database, schema).is_none()
            {
                self.notice(SqlState::SUCCESS, format!("schema \"{schema}\" does not exist, skipping"));
                return Ok(None);
            }
            let message = format!("{word} \"{}\" does not exist", display(name));
            if if_exists {
                self.notice(SqlState::SUCCESS, format!("{message}, skipping"));
                return Ok(None);
            }
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        };
        let actual = if relation.name == last { kind_word(&relation) } else { "index" };
        if actual != word {
            let message = format!("\"{last}\" is not a {word}");
            let hint =
                format!("Use DROP {} to remove {} {actual}.", actual.to_ascii_uppercase(), if actual == "index" { "an" } else { "a" });
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).hint(hint));
        }
        Ok(Some(relation.id))
    }

    /// Drops relations and, with `cascade`, what depends on them. `schema`: they go because this schema goes, and are told like dependents.
    pub(super) fn drop_relations(&mut self, roots: &[Oid], what: &str, cascade: bool, schema: Option<&str>) -> Result<()> {
        let mut found = Dependents { roots: roots.to_vec(), gone: vec![], lines: vec![] };
        let because = schema.map(|s| format!("schema {s}"));
        // A schema's contents are its dependents, and dependents are looked at newest first.
        let ordered: Vec<Oid> = if schema.is_some() { roots.iter().rev().copied().collect() } else { roots.to_vec() };
        for root in ordered {
            self.gather(root, because.as_deref(), schema.is_some(), &mut found);
        }
        // Gathered leaves first; told roots first.
        found.lines.reverse();
        if !cascade && !found.lines.is_empty() {
            let detail: Vec<String> = found.lines.iter().map(|(object, on)| format!("{object} depends on {on}")).collect();
            return Err(dependents(what, &detail.join("\n")));
        }
        self.tell_cascade(found.lines.iter().map(|(object, _)| object.clone()).collect());
        // Only now, with the whole set known, anything is changed.
        for id in &found.gone {
            self.drop_keys_onto(*id, &found.gone);
            self.drop_policies_onto(*id, &found.gone)?;
            self.drop_triggers_from(*id, &found.gone)?;
        }
        // Tables take their own sequences with them; a sequence that is left is dropped for itself.
        let gone = found.gone.clone();
        let is_sequence = |id: &Oid| self.catalog().relations.get(id).is_some_and(|r| matches!(r.kind, RelationKind::Sequence(_)));
        let (sequences, others): (Vec<Oid>, Vec<Oid>) = found.gone.into_iter().partition(is_sequence);
        for id in others.into_iter().chain(sequences) {
            self.drop_one(id, cascade, &gone, what)?;
        }
        Ok(())
    }

    /// Drops relations and what depends on them, and says nothing of it.
    pub(crate) fn discard(&mut self, relations: &[Oid]) -> Result<()> {
        let said = self.notices.len();
        self.drop_relations(relations, "desired object(s)", true, None)?;
        self.notices.truncate(said);
        Ok(())
    }

    /// "drop cascades to …", one line or many, as PostgreSQL says it.
    pub(super) fn tell_cascade(&mut self, objects: Vec<String>) {
        match objects.as_slice() {
            [] => {}
            [one] => self.notice(SqlState::SUCCESS, format!("drop cascades to {one}")),
            many => {
                let detail = many.iter().map(|o| format!("drop cascades to {o}")).collect::<Vec<_>>().join("\n");
                let message = format!("drop cascades to {} other objects", many.len());
                self.notices.push(("NOTICE", SqlError::new(SqlState::SUCCESS, message).detail(detail)));
            }
        }
    }

    /// Collects `id` and what depends on it, dependents before what they depend on (PostgreSQL's `findDependentObjects`).
    fn gather(&self, id: Oid, because: Option<&str>, told: bool, found: &mut Dependents) {
        if found.gone.contains(&id) {
            return;
        }
        let Some(relation) = self.catalog().relations.get(&id) else { return };
        let own = self.described(relation);
        // Marked before its dependents are looked at: references may go round in a circle.
        found.gone.push(id);
        let place = found.gone.len() - 1;
        let viewers = self.viewers(id);
        let through = |view: &Oid, other: &Oid| self.catalog().relations.get(view).is_some_and(|r| reads(r).contains(other));
        // A view over views lists all they read: it is reached through the nearest one.
        let mut users: Vec<Oid> = viewers.iter().filter(|v| !viewers.iter().any(|w| w != *v && through(v, w))).copied().collect();
        users.extend(relation.table().map(|t| t.referenced_by.clone()).unwrap_or_default());
        users.extend(&relation.heirs);
        // Rows of a partition are referred to through its table.
        let referenced = relation.partition.as_ref().map_or(id, |of| of.table);
        if referenced != id {
            users.extend(
                self.catalog().relations.get(&referenced).and_then(|r| r.table()).map(|t| t.referenced_by.clone()).unwrap_or_default(),
            );
        }
        users.sort_unstable();
        users.dedup();
        for user in users.into_iter().rev().filter(|u| *u != id) {
            let Some(other) = self.catalog().relations.get(&user) else { continue };
            match &other.kind {
                _ if other.partition.as_ref().is_some_and(|of| of.parent == id) => self.gather(user, Some(&own), false, found),
                _ if reads(other).contains(&id) || other.parents.contains(&id) => {
                    self.gather(user, Some(&own), !found.roots.contains(&user), found)
                }
                RelationKind::Table(table) if !found.roots.contains(&user) => {
                    for key in table.foreign_keys.iter().rev().filter(|key| self.needs_rows_of(other, key, id, &found.gone)) {
                        let referring = key.relation(self.catalog(), other);
                        if !is_covered_by(self.catalog(), referring.id, &found.roots) {
                            found.lines.push((format!("constraint {} on table {}", key.shown_name(), self.shown(referring)), own.clone()));
                        }
                    }
                }
                _ => {}
            }
        }
        let going: Vec<Oid> = found.gone.iter().chain(&found.roots).copied().collect();
        for policy in self.policies_onto(id, &going) {
            found.lines.push((policy, own.clone()));
        }
        let moved = found.gone.remove(place);
        found.gone.push(moved);
        if told && let Some(because) = because {
            // An owned sequence goes silently with its table.
            let owned = matches!(&relation.kind, RelationKind::Sequence(s) if s.owned_by.is_some_and(|(t, _)| found.roots.contains(&t)));
            if !owned {
                found.lines.push((own, because.to_owned()));
            }
        }
    }

    /// Whether a foreign key of `child` depends on the relation `id`: it refers to it, or to a table or partition above it that stays.
    fn needs_rows_of(&self, child: &RelationDescriptor, key: &ForeignKeyDescriptor, id: Oid, gone: &[Oid]) -> bool {
        let target = child.referenced_by_key(key);
        target == id || !gone.contains(&target) && is_covered_by(self.catalog(), id, &[target])
    }

    /// Drops the foreign keys of tables that stay onto a table or a partition that goes.
    fn drop_keys_onto(&mut self, id: Oid, gone: &[Oid]) {
        let Some(relation) = self.catalog().relations.get(&id) else { return };
        let stored_in = relation.partition.as_ref().map_or(id, |of| of.table);
        let Some(table) = self.catalog().relations.get(&stored_in).and_then(|r| r.table()) else { return };
        let staying: Vec<Oid> = table.referenced_by.iter().copied().filter(|other| !gone.contains(other)).collect();
        for other in staying {
            let Some(before) = self.catalog().relations.get(&other).cloned() else { continue };
            let mut relation = before.as_ref().clone();
            let RelationKind::Table(table) = &mut relation.kind else { continue };
            if table.foreign_keys.extract_if(.., |key| self.needs_rows_of(&before, key, id, gone)).count() == 0 {
                continue;
            }
            let is_last = table.foreign_keys.iter().all(|key| key.referenced_table != stored_in);
            self.changes.put_relation(relation);
            if is_last && !gone.contains(&stored_in) {
                self.forget_reference(stored_in, other);
            }
        }
    }

    /// Drops one relation, whose dependents are dealt with. `gone`: all that go with it.
    fn drop_one(&mut self, id: Oid, cascade: bool, gone: &[Oid], what: &str) -> Result<()> {
        let Some(relation) = self.catalog().relations.get(&id).cloned() else { return Ok(()) };
        self.drop_row_type_users(&relation, cascade)?;
        for parent in relation.parents.iter().filter(|parent| !gone.contains(parent)) {
            self.forget_heir(*parent, id)?;
        }
        if let Some(of) = &relation.partition {
            for sequence in self.sequences_owned_by(id) {
                self.changes.drop_relation(sequence);
            }
            // The rows of a whole table go as one.
            if !gone.contains(&of.table) {
                self.discard_part(id, of.table);
            }
        }
        match &relation.kind {
            RelationKind::Table(table) => {
                for target in table.foreign_keys.iter().map(|f| f.referenced_table).filter(|t| *t != id) {
                    self.forget_reference(target, id);
                }
                let mut owned: Vec<Oid> =
                    table.columns.iter().filter_map(|c| c.owned_sequence).chain(self.sequences_owned_by(id)).collect();
                owned.sort_unstable();
                owned.dedup();
                for sequence in owned {
                    let Some(sequence) = self.catalog().relations.get(&sequence).cloned() else { continue };
                    self.drop_sequence_users(&sequence, cascade, gone, what)?;
                    self.changes.drop_relation(sequence.id);
                }
            }
            RelationKind::Sequence(_) => self.drop_sequence_users(&relation, cascade, gone, what)?,
            RelationKind::View(_) => {}
        }
        self.drop_constant_users(id, &self.described(&relation), &Dropping { what, cascade, gone }, vec![])?;
        self.changes.drop_relation(id);
        Ok(())
    }

    /// A relation's name in messages: qualified unless the search path leads to it.
    pub(super) fn shown(&self, relation: &RelationDescriptor) -> String {
        let first = self.search_path.iter().find_map(|s| {
            let schema = self.catalog().schema_named(self.database, s)?;
            self.owner_of_name(schema, &relation.name)
        });
        if first == Some(relation.id) { relation.name.clone() } else { format!("{}.{}", self.schema_name(relation.schema), relation.name) }
    }

    fn described(&self, relation: &RelationDescriptor) -> String {
        format!("{} {}", kind_word(relation), self.shown(relation))
    }

    pub(super) fn sequences_owned_by(&self, table: Oid) -> Vec<Oid> {
        self.sequences_where(table, &|_| true)
    }

    pub(super) fn sequences_of_column(&self, table: Oid, column: u32) -> Vec<Oid> {
        self.sequences_where(table, &|of| of == column)
    }

    fn sequences_where(&self, table: Oid, is_column: &dyn Fn(u32) -> bool) -> Vec<Oid> {
        let found = |r: &RelationDescriptor| matches!(&r.kind, RelationKind::Sequence(s) if s.owned_by.is_some_and(|(t, c)| t == table && is_column(c)));
        self.relations_using(&[Used::Object(table)]).filter(|r| found(r)).map(|r| r.id).collect()
    }

    /// What becomes of the columns that take their values from a sequence that goes.
    pub(super) fn drop_sequence_users(&mut self, sequence: &RelationDescriptor, cascade: bool, gone: &[Oid], root: &str) -> Result<()> {
        let text = sequence_text(&self.qualified(sequence));
        let uses = |c: &ColumnDescriptor| c.owned_sequence == Some(sequence.id) || c.default.as_deref().is_some_and(|d| d.contains(&text));
        let here = self.relations_using(&[Used::Object(sequence.id), Used::SequenceName]).filter(|r| !gone.contains(&r.id));
        // A table that was attached as a partition keeps its sequences.
        let owns = |r: &RelationDescriptor| crate::rights::check::columns(r).iter().any(|c| c.owned_sequence == Some(sequence.id));
        let tables = here.filter(|r| owns(r) || r.table().is_some_and(|t| t.columns.iter().any(uses)));
        let users: Vec<RelationDescriptor> = tables.map(|r| r.as_ref().clone()).collect();
        let what = format!("sequence {}", self.shown(sequence));
        let mut told = vec![];
        for mut user in users {
            let user_name = self.shown(&user);
            for column in user.own_columns_mut().iter_mut().filter(|c| uses(c)) {
                if column.identity.is_some() {
                    let message = format!("cannot drop {what} because column {} of table {user_name} requires it", column.name);
                    let hint = format!("You can drop column {} of table {user_name} instead.", column.name);
                    return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).hint(hint));
                }
                if column.default.is_some() {
                    told.push(format!("default value for column {} of table {user_name}", column.name));
                }
                column.owned_sequence = None;
                column.default = None;
            }
            self.changes.put_relation(user);
        }
        self.drop_constant_users(sequence.id, &what, &Dropping { what: root, cascade, gone }, told)
    }

    /// Views and materialized views that read a relation.
    pub(super) fn viewers(&self, id: Oid) -> Vec<Oid> {
        self.relations_using(&[Used::Object(id)]).filter(|r| reads(r).contains(&id)).map(|r| r.id).collect()
    }

    /// Views whose query needs a column of a relation.
    pub(super) fn viewers_of_column(&self, id: Oid, column: &str) -> Vec<RelationDescriptor> {
        let catalog = self.catalog();
        let mut views = self.viewers_by_name(id, column);
        let Some(column) = catalog.relations.get(&id).and_then(|r| r.table()?.column_named(column)) else { return views };
        let is_partition = |read: &Oid| catalog.relations.get(read).and_then(|r| r.partition.as_ref()).is_some_and(|of| of.table == id);
        let has_columns = |read: &Oid| *read == id || is_partition(read);
        for relation in self.relations_using(&with_partitions(catalog, id)) {
            let query = match &relation.kind {
                RelationKind::View(view) => Some(&view.query),
                _ => relation.materialized.as_ref().map(|materialized| &materialized.query),
            };
            let may_use =
                |query: &&String| reads(relation).iter().any(has_columns) || references::mentions_field(query, DataType(id), column.id);
            let uses = query.filter(may_use).is_some_and(|query| pinned::uses_column(catalog, Definition::Query, query, id, column.id));
            if uses && views.iter().all(|view| view.id != relation.id) {
                views.push(relation.as_ref().clone());
            }
        }
        views.sort_by_key(|view| view.id);
        views
    }

    /// Those of them that say the column's name, and cannot be bound without the column. This finds the views that are not pinned.
    fn viewers_by_name(&self, id: Oid, column: &str) -> Vec<RelationDescriptor> {
        let says = |text: &str| {
            let word = |c: char| c.is_alphanumeric() || c == '_';
            text.match_indices(column).any(|(at, found)| !text[..at].ends_with(word) && !text[at + found.len()..].starts_with(word))
        };
        let Some(relation) = self.catalog().relations.get(&id) else { return vec![] };
        let name = StoredName { schema: self.schema_name(relation.schema), name: relation.name.clone() };
        let place =
            relation.table().and_then(|t| t.columns.iter().filter(|c| !c.hidden).position(|c| c.name == column)).unwrap_or(usize::MAX);
        // A query may call the column by an older name, which stands at its place.
        let left = |query: &str| without_place(query, &name, place).unwrap_or_else(|_| query.to_owned());
        let viewers = self.viewers(id);
        let read = viewers.iter().filter_map(|v| self.catalog().relations.get(v)).map(|r| r.as_ref().clone());
        let mut suspects: Vec<RelationDescriptor> =
            read.filter_map(|mut r| stored_query(&mut r).is_some_and(|q| says(q) || left(q) != *q).then_some(r)).collect();
        if suspects.is_empty() {
            return suspects;
        }
        let mut without = relation.as_ref().clone();
        if let RelationKind::Table(table) = &mut without.kind {
            for column in table.columns.iter_mut().filter(|c| c.name == column) {
                column.hidden = true;
            }
        }
        self.unbound_with(without, &mut suspects, left);
        suspects
    }

    /// Leaves those of `views` that cannot be bound when a relation is as given. `left` is what their queries say then.
    fn unbound_with(&self, relation: RelationDescriptor, views: &mut Vec<RelationDescriptor>, left: impl Fn(&str) -> String) {
        let mut catalog = self.catalog().clone();
        catalog.insert(Descriptor::Relation(Box::new(relation)));
        // Who made the view was asked for his rights then. In this copy nobody is.
        if let Some(role) = self.catalog().role(self.role) {
            catalog.insert(Descriptor::Role(RoleDescriptor { superuser: true, ..role.as_ref().clone() }));
        }
        let binds = |text: &str| match crate::front::parse_one(text) {
            Ok(Some(parsed)) => self.analyzer.query(&catalog, &parsed).is_ok(),
            _ => false,
        };
        views.retain_mut(|view| !stored_query(view).is_some_and(|query| binds(&left(query))));
    }

    /// Before a primary key goes: views whose GROUP BY rests on it go with CASCADE, or keep it.
    pub(super) fn drop_primary_viewers(&mut self, table: &RelationDescriptor, cascade: bool, what: &str) -> Result<()> {
        let mut without = table.clone();
        if let RelationKind::Table(table) = &mut without.kind {
            table.take_primary_constraint();
        }
        let viewers = self.viewers(table.id);
        let mut views: Vec<RelationDescriptor> =
            viewers.iter().filter_map(|view| self.catalog().relations.get(view)).map(|view| view.as_ref().clone()).collect();
        // Partitions are stored as views, and need no key.
        views.retain(|view| view.partition.is_none());
        self.unbound_with(without, &mut views, str::to_owned);
        self.drop_views(&views, cascade, what)
    }

    /// Before a column goes: views that read it go with CASCADE, or keep it.
    pub(super) fn drop_column_viewers(&mut self, id: Oid, column: &str, cascade: bool) -> Result<()> {
        let views = self.viewers_of_column(id, column);
        let table = self.catalog().relations.get(&id).map(|r| self.shown(r)).unwrap_or_default();
        self.drop_views(&views, cascade, &format!("column {column} of table {table}"))
    }

    /// Drops views that need something that goes, or refuses to.
    fn drop_views(&mut self, views: &[RelationDescriptor], cascade: bool, what: &str) -> Result<()> {
        if views.is_empty() {
            return Ok(());
        }
        if !cascade {
            let detail: Vec<String> = views.iter().map(|v| format!("{} depends on {what}", self.described(v))).collect();
            return Err(dependents(what, &detail.join("\n")));
        }
        let ids: Vec<Oid> = views.iter().map(|v| v.id).collect();
        self.tell_cascade(views.iter().map(|v| self.described(v)).collect());
        self.drop_relations(&ids, what, true, None)
    }

    /// Drops the foreign keys of `other` that refer to `target` (to one column of it, if given).
    pub(super) fn drop_references(&mut self, other: Oid, target: Oid, column: Option<u32>, cascade: bool, what: &str) -> Result<()> {
        self.drop_keys(other, target, cascade, what, &|f| column.is_none_or(|c| f.referenced_columns.contains(&c)))
    }

    /// Drops the foreign keys of `other` that need the unique index with the OID `dropped`, which is over `columns` of `target`.
    pub(super) fn drop_key_references(
        &mut self,
        other: Oid,
        target: Oid,
        dropped: Oid,
        columns: &[u32],
        cascade: bool,
        what: &str,
    ) -> Result<()> {
        let same = |f: &ForeignKeyDescriptor| {
            f.referenced_columns.len() == columns.len() && f.referenced_columns.iter().all(|c| columns.contains(c))
        };
        let (Ok(child), Ok(parent)) = (self.current(other), self.current(target)) else {
            return self.drop_keys(other, target, cascade, what, &same);
        };
        // As in PostgreSQL, a key depends on the oldest index that serves it. A key without a column list depends on the primary key.
        let drops_primary = parent.table().is_some_and(|table| table.primary_key().unwrap_or(&table.primary).oid == dropped);
        let is_older = |index: &IndexDescriptor| index.oid < dropped && index.state == IndexState::Public && index.deferrable.is_none();
        let is_served = |key: &&ForeignKeyDescriptor| {
            let partition = self.catalog().relations.get(&child.referenced_by_key(key)).and_then(|relation| relation.partition.as_ref());
            let usable = usable_indexes(&child, key, &parent);
            let Some(partition) = partition else { return !drops_primary && usable.into_iter().any(is_older) };
            let dropped = partition.indexes.get(&dropped).map_or(Oid::MAX, |own| own.oid);
            usable.iter().any(|index| index.only.is_some() && index.oid < dropped)
        };
        let served: Vec<Oid> =
            child.table().into_iter().flat_map(|table| &table.foreign_keys).filter(is_served).map(|key| key.oid).collect();
        self.drop_keys(other, target, cascade, what, &|key| same(key) && !served.contains(&key.oid))
    }

    pub(super) fn drop_keys(
        &mut self,
        other: Oid,
        target: Oid,
        cascade: bool,
        what: &str,
        affected: &dyn Fn(&ForeignKeyDescriptor) -> bool,
    ) -> Result<()> {
        let Some(relation) = self.catalog().relations.get(&other) else { return Ok(()) };
        let described =
            |key: &ForeignKeyDescriptor| format!("{} on table {}", key.shown_name(), key.relation(self.catalog(), relation).name);
        let keys = relation.table().into_iter().flat_map(|table| &table.foreign_keys);
        let gone: Vec<String> = keys.filter(|f| f.referenced_table == target && affected(f)).map(described).collect();
        let mut relation = relation.as_ref().clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        if gone.is_empty() {
            return Ok(());
        }
        if !cascade {
            let detail = gone.iter().map(|g| format!("constraint {g} depends on {what}")).collect::<Vec<_>>().join("\n");
            return Err(dependents(what, &detail));
        }
        table.foreign_keys.retain(|f| !(f.referenced_table == target && affected(f)));
        self.changes.put_relation(relation);
        for key in gone {
            self.notice(SqlState::SUCCESS, format!("drop cascades to constraint {key}"));
        }
        Ok(())
    }

    pub(super) fn forget_reference(&mut self, target: Oid, by: Oid) {
        let Some(relation) = self.catalog().relations.get(&target) else { return };
        let mut relation = relation.as_ref().clone();
        if let RelationKind::Table(table) = &mut relation.kind {
            table.referenced_by.retain(|t| *t != by);
            self.changes.put_relation(relation);
        }
    }

    fn drop_index(&mut self, name: &ast::ObjectName, if_exists: bool, cascade: bool) -> Result<()> {
        let last = self.split_name(name)?.1;
        let found = self.find(name)?.and_then(|oid| self.catalog().relations.get(&oid).cloned());
        let Some(relation) = found else {
            let message = format!("index \"{}\" does not exist", display(name));
            if if_exists {
                self.notice(SqlState::UNDEFINED_OBJECT, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        };
        if relation.name == last {
            let actual = kind_word(&relation);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not an index"))
                .hint(format!("Use DROP {} to remove a {actual}.", actual.to_ascii_uppercase())));
        }
        if relation.partition.is_some() {
            return self.drop_partition_index(&relation, &last, cascade);
        }
        let mut relation = relation.as_ref().clone();
        let (id, table_name) = (relation.id, relation.name.clone());
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        let constrained = table.all_indexes().any(|i| i.name == last && i.constraint.is_some()) || table.primary.name == last;
        if constrained {
            let message = format!("cannot drop index {last} because constraint {last} on table {table_name} requires it");
            return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop constraint {last} on table {table_name} instead.")));
        }
        let columns: Vec<u32> =
            table.indexes.iter().filter(|i| i.name == last && i.unique).flat_map(|i| i.declared().iter().map(|k| k.column)).collect();
        let gone: Vec<u32> = table.indexes.iter().filter(|i| i.name == last).map(|i| i.id).collect();
        let oid = table.indexes.iter().find(|i| i.name == last).map_or(0, |i| i.oid);
        table.indexes.retain(|i| i.name != last);
        forget_unused_expressions(table);
        gone.into_iter().for_each(|index| self.changes.discard_index(table.storage_id, index));
        let referenced_by = table.referenced_by.clone();
        self.changes.put_relation(relation);
        for other in referenced_by.into_iter().filter(|_| !columns.is_empty()) {
            self.drop_key_references(other, id, oid, &columns, cascade, &format!("index {last}"))?;
        }
        self.forget_indexes_of_partitions(id);
        let what = format!("index {last}");
        // A new definition that names the index has looked its table up, so the two changes conflict there.
        uses::unnoted(|| self.drop_constant_users(oid, &what, &Dropping { what: &what, cascade, gone: &[] }, vec![]))
    }

    fn drop_schema(&mut self, name: &ast::ObjectName, if_exists: bool, cascade: bool) -> Result<()> {
        let last = self.split_name(name)?.1;
        let found = self.catalog().schemas.named(self.database, &last).cloned();
        let Some(schema) = found else {
            let message = format!("schema \"{last}\" does not exist");
            if if_exists {
                self.notice(SqlState::INVALID_SCHEMA_NAME, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::INVALID_SCHEMA_NAME, message));
        };
        self.drop_contents(schema.id, &last, cascade)?;
        self.drop_collations(|c| c.schema == schema.id)?;
        self.drop_extensions_in(schema.id, &last, cascade)?;
        self.drop_statistics_in(schema.id);
        self.forget_defaults_in(schema.id)?;
        self.changes.drop_schema(schema.id);
        Ok(())
    }

    pub(super) async fn truncate(&mut self, truncate: &Truncate) -> Result<()> {
        let (mut ids, mut partitions) = (vec![], vec![]);
        for (name, only) in truncate.tables.iter().zip(&truncate.only) {
            let relation = self.relation(name)?;
            let table = relation.partition.as_ref().map_or(relation.id, |of| of.table);
            if *only && division(&self.current(table)?, relation.id).is_some() {
                let message = "cannot truncate only a partitioned table";
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
                    .hint("Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly."));
            }
            if let Some(of) = &relation.partition {
                partitions.push((relation.clone(), of.clone()));
                continue;
            }
            let (relation, _) = self.table(name)?;
            if relation.materialized.is_some() {
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)));
            }
            ids.push(relation.id);
            if !only {
                ids.extend(self.heirs_below(relation.id));
            }
        }
        let mut all: Vec<Oid> = partitions.iter().map(|(partition, _)| partition.id).chain(ids.iter().copied()).collect();
        let named = all.len();
        self.add_referring(truncate.cascade, &mut all)?;
        for id in &all[named..] {
            let relation = self.current(*id)?;
            match relation.partition.clone() {
                Some(of) => partitions.push((relation, of)),
                None => ids.push(*id),
            }
        }
        all.iter().for_each(|id| self.changes.note_truncated(*id, self.database));
        for (partition, of) in partitions.iter().filter(|(_, of)| !ids.contains(&of.table)) {
            self.truncate_partition(partition.id, of)?;
            if truncate.restart {
                let owned = self.sequences_owned_by(partition.id);
                self.jobs.extend(owned.into_iter().map(|sequence| Job::ResetSequence { sequence, last: None }));
            }
        }
        for id in ids {
            let storage = self.allocate_storage().await?;
            let Some(relation) = self.catalog().relations.get(&id) else { continue };
            let mut relation = relation.as_ref().clone();
            if let RelationKind::Table(table) = &mut relation.kind {
                self.changes.discard_storage(table.storage_id);
                table.storage_id = storage;
            }
            self.changes.put_relation(relation);
            if truncate.restart {
                for sequence in self.sequences_owned_by(id) {
                    // Another version: sessions forget the values that they have cached.
                    let relation = self.current(sequence)?;
                    self.changes.put_relation(relation);
                    self.jobs.push(Job::ResetSequence { sequence, last: None });
                }
            }
        }
        Ok(())
    }
}

impl DdlRun<'_> {
    /// Whether PostgreSQL would have triggers on a relation. TRUNCATE looks for foreign keys only then, and one that is NOT ENFORCED has none.
    fn has_key_triggers(&self, relation: &RelationDescriptor) -> bool {
        let Some(table) = relation.table().filter(|_| relation.partitioned.is_none() && relation.triggers.list.is_empty()) else {
            return true;
        };
        let enforces = |child: &RelationDescriptor| {
            let mut keys = child.table().into_iter().flat_map(|table| &table.foreign_keys);
            keys.any(|key| (child.id == relation.id || key.referenced_table == relation.id) && child.is_enforced(key.oid))
        };
        enforces(relation) || table.referenced_by.iter().filter_map(|id| self.catalog().relations.get(id)).any(|child| enforces(child))
    }

    /// Adds the tables and partitions with foreign keys to those that are truncated. Without `cascade`, the first of them is an error.
    fn add_referring(&mut self, cascade: bool, all: &mut Vec<Oid>) -> Result<()> {
        let mut at = 0;
        while let Some(relation) = all.get(at).and_then(|id| self.catalog().relations.get(id)).cloned() {
            at += 1;
            if !cascade && !self.has_key_triggers(&relation) {
                continue;
            }
            for other in referring_relations(self.catalog(), &relation) {
                if is_covered_by(self.catalog(), other, all) {
                    continue;
                }
                let Some(name) = self.catalog().relations.get(&other).map(|r| r.name.clone()) else { continue };
                if !cascade {
                    let message = "cannot truncate a table referenced in a foreign key constraint";
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                        .detail(format!("Table \"{name}\" references \"{}\".", relation.name))
                        .hint(format!("Truncate table \"{name}\" at the same time, or use TRUNCATE ... CASCADE.")));
                }
                self.notice(SqlState::SUCCESS, format!("truncate cascades to table \"{name}\""));
                all.push(other);
            }
        }
        Ok(())
    }
}

/// A DROP in progress.
pub(super) struct Dropping<'a> {
    /// What its error message calls the object that the statement names.
    pub what: &'a str,
    pub cascade: bool,
    /// The relations that it drops anyway.
    pub gone: &'a [Oid],
}

/// What a DROP takes with it.
struct Dependents {
    /// What the statement names.
    roots: Vec<Oid>,
    /// Relations to drop, dependents before what they depend on.
    gone: Vec<Oid>,
    /// Objects the statement does not name, and what each depends on.
    lines: Vec<(String, String)>,
}

/// What a relation is, in messages.
pub(super) fn kind_word(relation: &RelationDescriptor) -> &'static str {
    match relation.kind {
        RelationKind::View(_) if relation.partition.is_some() => "table",
        RelationKind::Table(_) if relation.materialized.is_some() => "materialized view",
        RelationKind::Table(_) => "table",
        RelationKind::View(_) => "view",
        RelationKind::Sequence(_) => "sequence",
    }
}

/// What a view's query reads.
pub(super) fn reads(relation: &RelationDescriptor) -> &[Oid] {
    match &relation.kind {
        RelationKind::View(view) => &view.depends_on,
        _ => relation.materialized.as_ref().map(|m| &m.depends_on[..]).unwrap_or_default(),
    }
}

/// `2BP01`
pub(super) fn dependents(what: &str, detail: &str) -> SqlError {
    let them = if what.starts_with("desired") { "them" } else { "it" };
    SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, format!("cannot drop {what} because other objects depend on {them}"))
        .detail(detail)
        .hint("Use DROP ... CASCADE to drop the dependent objects too.")
}
