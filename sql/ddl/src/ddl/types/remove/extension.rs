//! DROP EXTENSION of an extension whose objects exist only while it does: what uses them keeps it, or goes with it.
//!
//! Stored definitions name its types by OID, and its functions and operators by name.

use super::{Dependent, Part};
use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::catalog::operator_class::created_classes;
use crate::ddl::DdlRun;
use crate::dependency::{Used, called_extensions};
use crate::error::Result;
use crate::functions::extension_of;
use crate::types::DataType;

impl DdlRun<'_> {
    /// Drops what depends on the extension `name`, or refuses to. `requiring`: the extensions that go with it. Messages call the dropped object `what`.
    pub(in crate::ddl) fn drop_extension_users(&mut self, name: &str, requiring: &[&str], what: &str, cascade: bool) -> Result<()> {
        let removed = |other: &&str| Dependent {
            order: (0, 0, 0),
            called: format!("extension {other}"),
            on: format!("extension {name}"),
            part: Part::Removed,
        };
        let mut found: Vec<Dependent> = requiring.iter().map(removed).collect();
        for extension in requiring.iter().copied().chain([name]) {
            for ty in DataType::of_extension(extension).filter(|ty| !ty.is_array()) {
                self.gather_users(ty, &[], &mut found);
            }
            let calls = |text: &str| called_extensions(text).any(|called| called == extension);
            let mut users = self.users_of(Used::Extension(extension), &format!("extension {extension}"), None, &calls);
            users.extend(self.indexes_of_classes(extension));
            users.extend(
                self.user_objects_over(&format!("extension {extension}"), |object| extension_of(object.function()) == Some(extension)),
            );
            users.into_iter().for_each(|user| self.gather_behind(user, &[], &[], &mut found));
        }
        self.drop_dependents(what, found, cascade)
    }

    /// The indexes with an operator class of the extension over a type of `pg_catalog`. Other indexes go with their columns.
    fn indexes_of_classes(&self, extension: &str) -> Vec<Dependent> {
        let mut found = vec![];
        let methods: Vec<_> =
            created_classes().filter(|class| class.extension == Some(extension)).map(|class| Used::Name(class.method)).collect();
        for relation in self.relations_using(&methods) {
            let Some(table) = relation.table() else { continue };
            found.extend(table.indexes.iter().filter(|index| has_class_of(extension, table, index)).map(|index| Dependent {
                order: (relation.id, 3, i64::from(index.id)),
                called: format!("index {}", index.name),
                on: format!("extension {extension}"),
                part: Part::Index(relation.id, index.name.clone()),
            }));
        }
        found
    }
}

fn has_class_of(extension: &str, table: &TableDescriptor, index: &IndexDescriptor) -> bool {
    (0..).zip(index.declared()).any(|(place, key)| {
        let Some(ty) = table.column(key.column).map(|column| column.ty.stored()).filter(|ty| !ty.needs_extension()) else { return false };
        let named = index.classes.get(&place);
        created_classes().any(|class| {
            let is_chosen = named.map_or(class.default, |name| name == class.name);
            is_chosen && class.extension == Some(extension) && index.method.as_deref() == Some(class.method) && class.takes(ty)
        })
    })
}
