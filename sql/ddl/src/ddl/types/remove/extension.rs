//! DROP EXTENSION of an extension whose objects exist only while it does: what uses them keeps it, or goes with it.
//!
//! Stored definitions name its types by OID, and its functions and operators by name.

use super::{Dependent, Part};
use crate::catalog::descriptor::{IndexDescriptor, TableDescriptor};
use crate::catalog::operator_class::created_classes;
use crate::ddl::DdlRun;
use crate::error::Result;
use crate::functions::{all_functions, all_operators, extension_of, operators_named};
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
            let names = callable_names(extension);
            let calls = |text: &str| called_names(text).iter().any(|called| names.iter().any(|name| name == called));
            let mut users = self.users_of(&format!("extension {extension}"), None, &calls);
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
        for relation in self.catalog().relations.values().filter(|relation| relation.database == self.database) {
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

/// The names and symbols that only the extension's functions and operators have.
fn callable_names(extension: &str) -> Vec<&'static str> {
    let brings = |function: u32| extension_of(function) == Some(extension);
    let is_own_name = |name: &&str| all_functions().all(|function| function.name != *name || brings(function.oid));
    let functions = all_functions().filter(|function| brings(function.oid)).map(|function| function.name).filter(is_own_name);
    let symbols = all_operators().map(|operator| operator.name);
    functions.chain(symbols.filter(|symbol| operators_named(symbol).iter().all(|operator| brings(operator.function.oid)))).collect()
}

/// The operator symbols of a stored definition, and the names that a parenthesis follows directly.
fn called_names(text: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
    let is_symbol = |c: char| "+-*/<>=~!@#%^&|`?".contains(c);
    let (mut names, mut rest, mut previous) = (vec![], text, "");
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '\'' | '"' => quoted_length(rest, first, previous == "E"),
            _ if is_word(first) => rest.find(|c| !is_word(c)).unwrap_or(rest.len()),
            _ if is_symbol(first) => rest.find(|c| !is_symbol(c)).unwrap_or(rest.len()),
            _ => first.len_utf8(),
        };
        (previous, rest) = rest.split_at(length);
        if is_symbol(first) || rest.starts_with('(') {
            names.push(previous.trim_matches('"'));
        }
    }
    names
}

/// The bytes up to and including the closing quote.
fn quoted_length(text: &str, quote: char, has_escapes: bool) -> usize {
    let mut chars = text.char_indices().skip(1);
    while let Some((at, c)) = chars.next() {
        if c == quote {
            return at + 1;
        }
        if c == '\\' && has_escapes {
            chars.next();
        }
    }
    text.len()
}
