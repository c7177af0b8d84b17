//! Collations: which one a column has, those that users make, and what cannot be done with them.

use std::sync::Arc;

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use super::pinned::uses_collation;
use crate::catalog::collation::{self, CollationDescriptor, Order};
use crate::catalog::descriptor::*;
use crate::catalog::partition::has_collated_keys;
use crate::catalog::pinned::{Definition, definitions};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::Descriptor;
use crate::catalog::types::TypeDescriptor;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CollationAction, CollationStatement};
use crate::functions::collation::open;
use crate::rights::check::not_owner;
use crate::types::{DataType, NO_TYPMOD};

/// What every system calls the order of bytes.
const BYTES: [&str; 5] = ["C", "POSIX", "C.UTF-8", "C.utf8", "ucs_basic"];

fn unknown(name: &ast::ObjectName) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("collation \"{}\" for encoding \"UTF8\" does not exist", display(name)))
}

fn nondeterministic_key() -> SqlError {
    SqlError::unsupported("this key over texts whose collation is nondeterministic")
        .hint("Keys can have one if their text or varchar columns are declared with it.")
}

impl DdlRun<'_> {
    /// The name of a collation to remember. `None`: that of the type.
    pub(super) fn collation(&self, name: &ast::ObjectName, ty: DataType) -> Result<Option<String>> {
        let (schema, last) = self.split_name(name)?;
        if ty.info().is_some_and(|info| info.collation == 0) {
            let message = format!("collations are not supported by type {}", crate::types::format_type(ty, NO_TYPMOD));
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if schema.as_deref().is_none_or(|s| s == "pg_catalog") && collation::built_in(&last).is_some() {
            // The type `name` has `C` unless another one is recorded.
            let is_name = ty.stored().element().unwrap_or(ty.base()) == DataType::NAME;
            return Ok(Some(last).filter(|name| is_name || name != "default"));
        }
        self.own_collation(name)?.map(|own| Some(own.name)).ok_or_else(|| unknown(name))
    }

    /// A collation that a user has made.
    fn own_collation(&self, name: &ast::ObjectName) -> Result<Option<CollationDescriptor>> {
        let (schema, last) = self.split_name(name)?;
        let schema = schema.map(|schema| self.schema_oid(&schema)).transpose()?;
        let is_meant = |c: &CollationDescriptor| c.name == last && schema.is_none_or(|schema| schema == c.schema);
        Ok(collation::own(self.catalog(), self.database, is_meant))
    }

    pub(super) async fn change_collation(&mut self, statement: &CollationStatement) -> Result<()> {
        match statement {
            CollationStatement::Create { if_not_exists, name, options, like } => {
                let (schema, last) = self.split_name(name)?;
                let schema = schema.map_or_else(|| self.creation_schema(), |schema| self.schema_oid(&schema))?;
                let (icu, deterministic) = match like {
                    Some(like) => self.like_collation(like)?,
                    None => self.collation_options(options)?,
                };
                let encoding = if icu.is_some() { "" } else { " for encoding \"UTF8\"" };
                if let Some(there) = collation::own(self.catalog(), self.database, |c| c.name == last) {
                    if there.schema != schema {
                        return Err(SqlError::unsupported("a second collation of that name in another schema"));
                    }
                    let message = format!("collation \"{last}\"{encoding} already exists");
                    if *if_not_exists {
                        self.notice(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping"));
                        return Ok(());
                    }
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                if collation::built_in(&last).is_some() {
                    return Err(SqlError::unsupported("a collation with the name of one that is built in"));
                }
                let mut database = self.current_database()?;
                let id = self.store.allocate_oid().await?;
                database.collations.push(CollationDescriptor { id, name: last, schema, owner: self.role, icu, deterministic });
                self.changes.put(Descriptor::Database(database));
                Ok(())
            }
            CollationStatement::Alter { name, action } => self.alter_collation(name, action),
        }
    }

    fn like_collation(&self, like: &ast::ObjectName) -> Result<(Option<String>, bool)> {
        if let Some(own) = self.own_collation(like)? {
            return Ok((own.icu, own.deterministic));
        }
        let last = self.split_name(like)?.1;
        match collation::built_in(&last) {
            Some(_) if last == "default" => {
                Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, "collation \"default\" cannot be copied"))
            }
            Some(_) => Ok((last.strip_suffix("-x-icu").map(str::to_owned), true)),
            None => Err(unknown(like)),
        }
    }

    /// The locale of ICU, if it is one, and whether only the same bytes are equal.
    fn collation_options(&self, options: &[(String, String)]) -> Result<(Option<String>, bool)> {
        const KNOWN: [&str; 6] = ["locale", "lc_collate", "lc_ctype", "provider", "deterministic", "version"];
        if let Some((strange, _)) = options.iter().find(|(name, _)| !KNOWN.contains(&name.as_str())) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("collation attribute \"{strange}\" not recognized")));
        }
        let said = |name: &str| options.iter().find(|option| option.0 == name).map(|option| option.1.as_str());
        let invalid = |message: String| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        let twice = options.iter().enumerate().any(|(at, option)| options[..at].iter().any(|before| before.0 == option.0));
        if twice || said("locale").is_some() && (said("lc_collate").is_some() || said("lc_ctype").is_some()) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options"));
        }
        let deterministic = match said("deterministic").map(str::to_lowercase).as_deref() {
            None | Some("true" | "on" | "1") => true,
            Some("false" | "off" | "0") => false,
            Some(_) => return Err(SqlError::new(SqlState::SYNTAX_ERROR, "deterministic requires a Boolean value")),
        };
        let provider = said("provider").unwrap_or("libc").to_lowercase();
        match provider.as_str() {
            "icu" => {
                let Some(locale) = said("locale") else {
                    return invalid("parameter \"locale\" must be specified".into());
                };
                open(locale)?;
                Ok((Some(locale.to_owned()), deterministic))
            }
            "libc" => {
                for part in ["lc_collate", "lc_ctype"] {
                    let Some(locale) = said("locale").or(said(part)) else {
                        return invalid(format!("parameter \"{part}\" must be specified"));
                    };
                    if !BYTES.contains(&locale) {
                        let message = format!("could not create locale \"{locale}\": No such file or directory");
                        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
                            .hint("The locales of the operating system are not used, for they differ between nodes. Use PROVIDER = icu."));
                    }
                }
                if !deterministic {
                    return Err(SqlError::new(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "nondeterministic collations not supported with this provider",
                    ));
                }
                Ok((None, true))
            }
            _ => invalid(format!("unrecognized collation provider: {provider}")),
        }
    }

    /// A user's collation, which the role must own.
    pub(super) fn owned_collation(&self, name: &ast::ObjectName) -> Result<CollationDescriptor> {
        let Some(own) = self.own_collation(name)? else {
            let last = self.split_name(name)?.1;
            return Err(match collation::built_in(&last) {
                Some(_) => not_owner("collation", &last),
                None => unknown(name),
            });
        };
        if !self.rights().has(own.owner) {
            return Err(not_owner("collation", &own.name));
        }
        Ok(own)
    }

    fn alter_collation(&mut self, name: &ast::ObjectName, action: &CollationAction) -> Result<()> {
        let mut own = self.owned_collation(name)?;
        match action {
            // Versions are recorded by indexes, and only REINDEX changes them.
            CollationAction::Refresh => {
                self.notice(SqlState::SUCCESS, "version has not changed".into());
                return Ok(());
            }
            CollationAction::Rename(to) => {
                if collation::oid(self.catalog(), self.database, to).is_some() {
                    let message = format!("collation \"{to}\" already exists in schema \"{}\"", self.schema_name(own.schema));
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                self.follow_collation(&own.name, to)?;
                own.name.clone_from(to);
            }
            CollationAction::Owner(to) => own.owner = self.role_oid(to)?,
            CollationAction::Schema(to) => own.schema = self.schema_oid(to)?,
        }
        self.replace_collation(own.id, Some(own))
    }

    fn replace_collation(&mut self, id: Oid, new: Option<CollationDescriptor>) -> Result<()> {
        let mut database = self.current_database()?;
        database.collations.retain(|c| c.id != id);
        database.collations.extend(new);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// Drops a collation that a user has made. `false`: there is none of that name.
    pub(super) fn drop_collation(&mut self, name: &ast::ObjectName) -> Result<bool> {
        let Some(own) = self.own_collation(name)? else { return Ok(false) };
        if !self.rights().has(own.owner) {
            return Err(not_owner("collation", &own.name));
        }
        self.must_be_unused(&own)?;
        self.replace_collation(own.id, None)?;
        Ok(true)
    }

    /// Drops all of a kind: those of a schema or of a role.
    pub(super) fn drop_collations(&mut self, which: impl Fn(&CollationDescriptor) -> bool) -> Result<()> {
        while let Some(own) = collation::own(self.catalog(), self.database, &which) {
            self.must_be_unused(&own)?;
            self.replace_collation(own.id, None)?;
        }
        Ok(())
    }

    /// Columns remember a collation by its name, and so do the texts of views, checks and defaults.
    fn must_be_unused(&self, own: &CollationDescriptor) -> Result<()> {
        let names = |text: &str| uses_collation(Definition::Condition, text, &own.name);
        let column_of = |table: &TableDescriptor| {
            let texts = |c: &ColumnDescriptor| [&c.default, &c.generated].into_iter().flatten().any(|text| names(text));
            table.columns.iter().find(|c| c.collation.as_ref() == Some(&own.name) || texts(c)).map(|c| c.name.clone())
        };
        let in_index =
            |i: &IndexDescriptor| i.collations.values().any(|name| *name == own.name) || i.predicate.as_deref().is_some_and(names);
        let in_partition_key = |relation: &RelationDescriptor| {
            let mut levels = relation.partitioned.iter().flat_map(Partitioned::levels);
            levels.any(|(_, division)| division.collations.values().any(|name| *name == own.name))
        };
        let user = |relation: &RelationDescriptor| match &relation.kind {
            RelationKind::Table(_) if in_partition_key(relation) => Some(format!("table {}", relation.name)),
            RelationKind::Table(table) => match column_of(table) {
                Some(column) => Some(format!("column {column} of table {}", relation.name)),
                None if table.checks.iter().any(|check| names(&check.expression)) => Some(format!("table {}", relation.name)),
                None => table.indexes.iter().find(|i| in_index(i)).map(|i| format!("index {}", i.name)),
            },
            RelationKind::View(_) | RelationKind::Sequence(_) => None,
        };
        let in_definition = |relation: &RelationDescriptor| {
            let uses = definitions(relation).iter().any(|(definition, text)| uses_collation(*definition, text, &own.name));
            uses.then(|| format!("{} {}", super::remove::kind_word(relation), relation.name))
        };
        let in_domain = |ty: &TypeDescriptor| {
            let mut texts = ty.domain().into_iter().flat_map(|domain| domain.checks.iter().map(|c| &c.expression).chain(&domain.default));
            (ty.database == self.database && texts.any(|text| names(text))).then(|| format!("type {}", ty.name))
        };
        let mut here = self.relations_using(&[Used::Name(&own.name)]);
        let user = here.find_map(|relation| user(relation).or_else(|| in_definition(relation)));
        let user = user.or_else(|| self.types_using(&[Used::Name(&own.name)]).find_map(|ty| in_domain(ty)));
        let in_routine = |text: &str| names(text) || uses_collation(Definition::Query, text, &own.name);
        let routines = self.routines_using(&[Used::Name(&own.name)], |routine| routine.definitions().any(|text| in_routine(text)));
        let Some(user) = user.or_else(|| Some(format!("function {}", self.shown_routine(routines.first()?)))) else { return Ok(()) };
        let message = format!("cannot drop collation {} because other objects depend on it", own.name);
        let detail = format!("{user} depends on collation {}", own.name);
        Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(detail))
    }

    /// Keys that are not folded are compared by their bytes, and so are the bounds of tables partitioned before cluster version 8. Refuses the tables for which the statement has made that wrong.
    ///
    /// Earlier releases accepted some such indexes. Those in `before` pass, so that their tables can still be altered.
    pub(super) fn collations_must_fit(&self, before: &CatalogSnapshot) -> Result<()> {
        for relation in self.changes.changed_relations() {
            let Some(table) = relation.table() else { continue };
            let existed = |index: &IndexDescriptor| {
                let Some(old) = before.relations.get(&relation.id).and_then(|old| old.table()) else { return false };
                old.all_indexes().any(|other| other.oid == index.oid && self.has_nondeterministic_key(before, old, other))
            };
            if table.all_indexes().any(|index| self.has_nondeterministic_key(self.catalog(), table, index) && !existed(index)) {
                return Err(nondeterministic_key());
            }
            table.foreign_keys.iter().try_for_each(|key| self.reference_must_fit(relation, key))?;
            let Some(partitioned) = &relation.partitioned else { continue };
            let has_order =
                |id: u32| self.order_of_column(table, id).is_some() || table.column(id).is_some_and(|c| c.bound_order.is_some());
            if !has_collated_keys(table) && partitioned.key().into_iter().any(has_order) {
                return Err(super::partition::partitioned_too_early());
            }
        }
        Ok(())
    }

    fn order_of_column(&self, table: &TableDescriptor, id: u32) -> Option<Arc<Order>> {
        collation::order(self.catalog(), self.database, table.column(id)?.collation.as_deref()?)
    }

    fn folding_of_column(&self, table: &TableDescriptor, id: u32) -> Option<String> {
        self.order_of_column(table, id).filter(|order| !order.deterministic).map(|order| order.locale.clone())
    }

    /// A foreign key compares as the referenced index does, so that index must fold what the columns' collations call equal.
    fn reference_must_fit(&self, child: &RelationDescriptor, key: &ForeignKeyDescriptor) -> Result<()> {
        let Some(parent) = self.catalog().relations.get(&key.referenced_table) else { return Ok(()) };
        let (Some(own), Some(referenced)) = (child.table(), parent.table()) else { return Ok(()) };
        self.collations_must_agree(own, key, referenced)?;
        let Some(index) = crate::catalog::partition::referenced_index(child, key, parent) else { return Ok(()) };
        let fits = |(at, part): (usize, &IndexKey)| index.folding_of_key(at) == self.folding_of_column(referenced, part.column).as_deref();
        if index.keys.iter().enumerate().all(fits) { Ok(()) } else { Err(nondeterministic_key()) }
    }

    /// As in PostgreSQL 18, a column with a nondeterministic collation refers to, and is referred to by, only columns with the same one.
    pub(super) fn collations_must_agree(
        &self,
        own: &TableDescriptor,
        key: &ForeignKeyDescriptor,
        referenced: &TableDescriptor,
    ) -> Result<()> {
        let mut pairs = key.columns.iter().zip(&key.referenced_columns);
        if pairs.all(|(a, b)| self.folding_of_column(own, *a) == self.folding_of_column(referenced, *b)) {
            return Ok(());
        }
        let message = format!("foreign key constraint \"{}\" cannot be implemented", key.shown_name());
        let detail = "If either collation is nondeterministic, then both collations have to be the same.";
        Err(SqlError::new(SqlState::of("42P21"), message).detail(detail))
    }

    /// Moves a primary key with a nondeterministic collation into a secondary index, because the primary index has no sort keys. Answers whether it did.
    pub(super) fn demote_folded_primary(&self, relation: &mut RelationDescriptor) -> bool {
        let RelationKind::Table(table) = &mut relation.kind else { return false };
        if table.primary.constraint.is_none() || !self.has_nondeterministic_key(self.catalog(), table, &table.primary) {
            return false;
        }
        let hidden = IndexDescriptor { id: table.primary.id, unique: true, state: IndexState::Public, ..IndexDescriptor::default() };
        let mut key = std::mem::replace(&mut table.primary, hidden);
        (key.id, key.include, table.primary.zone) = (table.next_index, std::mem::take(&mut key.beside), key.zone.take());
        table.next_index += 1;
        table.indexes.push(key);
        true
    }

    /// Whether an index enforces a constraint over a key for which different bytes can be equal, and is not folded there.
    fn has_nondeterministic_key(&self, catalog: &CatalogSnapshot, table: &TableDescriptor, index: &IndexDescriptor) -> bool {
        let is_nondeterministic = |name: &String| collation::order(catalog, self.database, name).is_some_and(|order| !order.deterministic);
        let of_key = |(place, key): (u32, &IndexKey)| match (index.collations.get(&place), table.column(key.column)) {
            (Some(name), _) => is_nondeterministic(name),
            (None, Some(ColumnDescriptor { index_expression: true, generated: Some(text), .. })) => {
                // An expression whose collations cannot be applied is computed without them.
                let effect = self.analyzer.collation_effect(catalog, table, text).unwrap_or_default();
                effect.order.as_ref().is_some_and(|order| !order.deterministic)
            }
            (None, column) => column.and_then(|column| column.collation.as_ref()).is_some_and(is_nondeterministic),
        };
        let first = index.keys.len() - index.declared().len();
        let compares_bytes = |(place, _): &(u32, &IndexKey)| index.folding_of_key(first + *place as usize).is_none();
        (index.unique || index.constraint.is_some()) && (0..).zip(index.declared()).filter(compares_bytes).any(of_key)
    }
}
