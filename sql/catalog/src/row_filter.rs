//! The stored form of a publication's row filter: a pinned expression that names its columns by id, as in `"#2" > 0`.
//!
//! It is stored apart from its table, and so must not change when a column is renamed.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use sqlparser::ast::Expr;

use crate::catalog::descriptor::ColumnDescriptor;
use crate::catalog::pinned::{Definition, identifier, rewritten};
use crate::error::Result;
use crate::grammar::walk;

fn stored_name(id: u32) -> String {
    format!("#{id}")
}

fn id_of(name: &str) -> Option<u32> {
    name.strip_prefix('#')?.parse().ok()
}

fn rename_columns(text: &str, rename: &mut dyn FnMut(&str) -> Option<String>) -> Result<String> {
    rewritten(Definition::Condition, text, |tree| {
        let _ = walk::visit_expressions_mut(tree, |expr| {
            if let Expr::Identifier(column) = expr
                && let Some(name) = rename(&column.value)
            {
                *column = identifier(&name);
            }
            ControlFlow::<()>::Continue(())
        });
    })
}

/// The stored form of a pinned condition on `columns`.
pub fn with_ids(condition: &str, columns: &[ColumnDescriptor]) -> Result<String> {
    rename_columns(condition, &mut |name| columns.iter().find(|column| column.name == name).map(|column| stored_name(column.id)))
}

/// The pinned condition with the present names of `columns`.
pub fn with_names(stored: &str, columns: &[ColumnDescriptor]) -> Result<String> {
    rename_columns(stored, &mut |name| columns.iter().find(|column| Some(column.id) == id_of(name)).map(|column| column.name.clone()))
}

/// The stored form after the table's columns have got other ids.
pub fn renumbered(stored: &str, new_id: &dyn Fn(u32) -> u32) -> Result<String> {
    rename_columns(stored, &mut |name| id_of(name).map(new_id).map(stored_name))
}

/// The ids of the columns that a filter reads.
pub fn column_ids(stored: &str) -> Result<BTreeSet<u32>> {
    let mut ids = BTreeSet::new();
    rename_columns(stored, &mut |name| {
        ids.extend(id_of(name));
        None
    })?;
    Ok(ids)
}
