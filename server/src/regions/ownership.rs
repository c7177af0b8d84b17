//! Tells which tables belong to the root, from the foreign keys and the names of their columns.
//!
//! A row *belongs* to a parent if its key is `NOT NULL` and its only such key to that table, or if the column is named after that table.
//! So `tenant_id` states ownership, and `locked_by_id`, or `sender_id` beside `recipient_id`, does not.

use std::collections::BTreeSet;

use super::schema::{ForeignKey, Oid, Schema, Table};

pub(super) fn is_required(table: &Table, key: &ForeignKey) -> bool {
    table.columns_of(&key.columns).all(|column| column.is_required)
}

/// Whether `region_from` names the key already.
pub(super) fn is_declared(table: &Table, key: &ForeignKey) -> bool {
    table.parameter("region_from") == Some(key.name.as_str())
}

/// Whether a column is `tenant_id`, `tenantId` or `tenant` for a parent such as `tenants` or `shop_tenant`.
pub(super) fn is_named_after_parent(schema: &Schema, table: &Table, key: &ForeignKey) -> bool {
    let letters = |name: &str| name.to_lowercase().replace('_', "");
    let parent = letters(&schema.tables[&key.parent].bare_name);
    table.columns_of(&key.columns).any(|column| {
        let column = letters(&column.name);
        let noun = column.strip_suffix("id").unwrap_or(&column);
        let forms = [noun.to_owned(), format!("{noun}s"), format!("{noun}es"), format!("{}ies", noun.trim_end_matches('y'))];
        !noun.is_empty() && forms.iter().any(|form| parent.ends_with(form.as_str()))
    })
}

pub(super) fn is_ownership(schema: &Schema, table: &Table, key: &ForeignKey) -> bool {
    let is_rival = |other: &ForeignKey| other.parent == key.parent && other.columns != key.columns && is_required(table, other);
    is_declared(table, key)
        || is_required(table, key) && !table.foreign_keys.iter().any(is_rival)
        || is_named_after_parent(schema, table, key)
}

/// The root and the tables that belong to it, directly or not.
pub(super) fn owned_tables(schema: &Schema, root: Oid) -> BTreeSet<Oid> {
    let mut owned = BTreeSet::from([root]);
    loop {
        let belongs = |table: &Table| table.foreign_keys.iter().any(|key| owned.contains(&key.parent) && is_ownership(schema, table, key));
        let more: Vec<Oid> = schema.tables.iter().filter(|(id, table)| !owned.contains(id) && belongs(table)).map(|(id, _)| *id).collect();
        if more.is_empty() {
            return owned;
        }
        owned.extend(more);
    }
}

/// Whether a table holds login sessions: rows without foreign keys, found by one text key, that expire. They belong to whoever logs in.
pub(super) fn holds_sessions(table: &Table) -> bool {
    let [key] = &table.unique_keys[..] else { return false };
    let name = table.bare_name.to_lowercase();
    let expires = table.columns.values().any(|column| column.name.to_lowercase().contains("expir"));
    let has_text_key = key.columns.len() == 1 && table.columns_of(&key.columns).any(|column| column.is_text);
    has_text_key && table.foreign_keys.is_empty() && (name.contains("session") || expires && !name.contains("cache"))
}
