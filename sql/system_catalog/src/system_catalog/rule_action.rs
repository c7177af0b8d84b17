//! `pg_rewrite.ev_action`: the rule of a view in the syntax of PostgreSQL's node trees.
//!
//! The tree has only the query's target list, without expressions. Clients read it to learn which column of a table each column of a view shows.

use super::view::{View, shown_columns};
use super::view_usage::origins;
use crate::catalog::descriptor::RelationDescriptor;

/// The tree of a view or a materialized view.
pub(super) fn of_view(view: &View, relation: &RelationDescriptor, query: &str) -> String {
    let origins = origins(view, query);
    let entries: Vec<String> = (shown_columns(relation).iter().enumerate())
        .map(|(at, column)| {
            let (table, number) = origins.get(at).copied().flatten().unwrap_or_default();
            let name = token(&column.name);
            format!("{{TARGETENTRY :resno {} :resname {name} :resorigtbl {table} :resorigcol {number} :resjunk false}}", at + 1)
        })
        .collect();
    let targets = if entries.is_empty() { "<>".to_owned() } else { format!("({})", entries.join(" ")) };
    format!("({{QUERY :commandType 1 :targetList {targets}}})")
}

/// A name with backslashes before the characters that mean something in a tree.
fn token(name: &str) -> String {
    let mut token = String::new();
    for (at, c) in name.char_indices() {
        if " \t\n(){}\\".contains(c) || at == 0 && (c.is_ascii_digit() || "<\"".contains(c)) {
            token.push('\\');
        }
        token.push(c);
    }
    token
}
