//! The page about SQL: what there is, what there is not, and what differs from PostgreSQL 15. Made from the code; a test runs every statement that it rests on.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::functions::{all_functions, all_operators, registry};
use crate::types::all_types;

/// One line of the page about statements.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The heading that it stands below.
    pub section: &'static str,
    /// What it says of Meridian.
    pub claim: Claim,
    /// The line, in Markdown.
    pub text: &'static str,
    /// Statements that show it.
    pub examples: Vec<&'static str>,
}

/// What an [`Entry`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Claim {
    /// Its statements succeed.
    There,
    /// The last of its statements is refused with `0A000`.
    Missing,
    /// It is there and differs.
    Differs,
}

/// What the page says of statements, in order.
pub fn entries() -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut section = "";
    for line in include_str!("statements.txt").lines() {
        let claim = match line.get(..2) {
            Some("##") => {
                section = line[2..].trim();
                continue;
            }
            Some("+ ") => Claim::There,
            Some("- ") => Claim::Missing,
            Some("~ ") => Claim::Differs,
            Some("  ") => {
                if let Some(entry) = entries.last_mut() {
                    entry.examples.push(line.trim());
                }
                continue;
            }
            _ => continue,
        };
        entries.push(Entry { section, claim, text: &line[2..], examples: Vec::new() });
    }
    entries
}

/// The whole page, in Markdown.
pub fn page() -> String {
    let mut out = String::from(
        "# SQL compatibility\n\n\
         `meridian reference sql` prints this page from the code, and a test runs the statements behind it. Anything not mentioned here is meant to behave as in \
         PostgreSQL 15. An unsupported feature is refused with `0A000` and its name.\n",
    );
    statements(&mut out);
    types(&mut out);
    functions(&mut out);
    out.push_str(include_str!("differences.md"));
    out
}

fn statements(out: &mut String) {
    let mut section = "";
    for entry in entries() {
        if entry.section != section {
            section = entry.section;
            _ = write!(out, "\n## {section}\n\n");
        }
        let word = match entry.claim {
            Claim::There => "",
            Claim::Missing => "**Not supported:** ",
            Claim::Differs => "**Differs:** ",
        };
        _ = writeln!(out, "* {word}{}", entry.text);
    }
}

fn types(out: &mut String) {
    let names: BTreeSet<String> = all_types()
        .filter(|info| info.kind != 'p' && info.category != 'A' && info.ty.array_type().is_some())
        .map(|info| format!("`{}`", info.ty.name()))
        .collect();
    _ = write!(out, "\n## Types\n\n{}, and arrays of them.\n", names.into_iter().collect::<Vec<_>>().join(", "));
}

fn functions(out: &mut String) {
    let there: BTreeSet<&str> = all_functions().map(|function| function.name).collect();
    let operators: BTreeSet<&str> = all_operators().map(|operator| operator.name).collect();
    let missing: BTreeSet<&str> = registry::unsupported_names().filter(|name| !there.contains(name) && is_for_users(name)).collect();
    _ = write!(
        out,
        "\n## Functions and operators\n\n{} functions and {} operators have PostgreSQL's names, argument types and results.\n",
        there.len(),
        operators.len()
    );
    if !missing.is_empty() {
        _ = write!(
            out,
            "\n**Not supported:** XML, large objects (`lo_…`), functions for PostgreSQL's own files, processes and physical replication, and {}.\n",
            missing.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
        );
    }
}

/// How the names of functions begin that PostgreSQL has for its own files, processes, indexes and upgrades, and those that the binder knows by name.
const OWN_BEGINNINGS: &[&str] = &[
    "amvalidate",
    "binary_",
    "brin_",
    "bt",
    "currtid",
    "cursor_to",
    "database_to",
    "fmgr_",
    "gin_",
    "hash",
    "json_populate",
    "json_to",
    "jsonb_hash",
    "jsonb_populate",
    "jsonb_to",
    "lo_",
    "loread",
    "lowrite",
    "pg_",
    "pgp_",
    "query_to",
    "satisfies",
    "schema_to",
    "table_to",
    "void_",
    "xml",
    "xpath",
];
/// The same for endings.
const OWN_ENDINGS: &[&str] = &["_validator"];

fn is_for_users(name: &str) -> bool {
    !OWN_BEGINNINGS.iter().any(|part| name.starts_with(part)) && !OWN_ENDINGS.iter().any(|part| name.ends_with(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_claim_has_statements_that_show_it() {
        for entry in entries() {
            assert!(entry.claim == Claim::Differs || !entry.examples.is_empty(), "{}", entry.text);
            assert!(!entry.section.is_empty(), "{}", entry.text);
        }
    }
}
