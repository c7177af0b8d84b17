//! Schema changes.
//!
//! ```text
//!   nodes        the syntax nodes of these statements; those of constraints are in `constraint_nodes`
//!   parts        what several of them have in common: bounded reading, `WITH (…)`, expressions among keywords
//!   table        CREATE TABLE, CREATE TABLE AS, SELECT INTO
//!   column       columns and constraints, for CREATE and ALTER TABLE alike
//!   alter        ALTER TABLE, INDEX, VIEW, MATERIALIZED VIEW, SEQUENCE
//!   index        CREATE INDEX, REINDEX
//!   partition    PARTITION BY, PARTITION OF and its bounds
//!   view         CREATE VIEW, materialized views
//!   sequence     sequences and their options
//!   types        types and domains
//!   routine      functions, procedures, aggregates
//!   object       schemas, extensions, DROP, TRUNCATE, COMMENT
//!   collation    collations
//!   absent       DROP of kinds of objects that there are none of
//!   server       databases and roles
//!   rights       privileges, default settings, policies
//!   trigger      triggers
//!   event_trigger  event triggers
//!   replication  publications and subscriptions
//!   region       regions, localities, zones
//! ```
//! Expressions, types and queries are left to the parser below [`Reader`]; everything around them is read here.

mod absent;
mod advice;
mod alter;
mod collation;
mod column;
mod constraint_nodes;
mod event_trigger;
mod index;
pub(in crate::front) mod nodes;
mod object;
mod partition;
mod parts;
mod region;
mod replication;
mod rights;
mod routine;
mod sequence;
mod server;
mod statistics;
mod table;
mod trigger;
mod types;
mod user_objects;
mod view;

pub(super) use server::update_of_template;

use super::lex;
use super::statement::*;
use super::tokens::Reader;
use crate::error::{Result, SqlError};

pub(super) use region::show as show_regions;
pub(super) use table::select_into;

/// A statement that begins with CREATE, ALTER, DROP, COMMENT, TRUNCATE, REFRESH, REINDEX, GRANT, REVOKE or REASSIGN.
pub(super) fn ddl(r: &mut Reader<'_>) -> Result<Statement> {
    let weight = lex::weight(r.rest());
    read(r).map(|ddl| Statement::Ddl(Ast::new(ddl, weight)))
}

fn read(r: &mut Reader<'_>) -> Result<Ddl> {
    if let Some(ddl) = routine::statement(r)? {
        return Ok(ddl);
    }
    if let Some(ddl) = user_objects::statement(r)? {
        return Ok(ddl);
    }
    if let Some(ddl) = replication::statement(r)? {
        return Ok(ddl);
    }
    if let Some(ddl) = event_trigger::statement(r)? {
        return Ok(ddl);
    }
    match (r.word().unwrap_or(""), r.word_at(1).unwrap_or("")) {
        _ if trigger::is_next(r) => trigger::statement(r),
        ("create" | "alter" | "drop", "type" | "domain") => types::statement(r).map(|s| Ddl::Types(Box::new(s))),
        ("create" | "alter" | "drop", "statistics") => statistics::statement(r),
        ("create" | "alter", "collation") => collation::statement(r),
        ("create" | "drop", "policy") => rights::policy(r),
        ("drop", "owned") => rights::drop_owned(r),
        ("create", _) => create(r),
        ("alter", "user" | "role" | "group") => server::alter_role(r),
        ("alter", "database") => server::alter_database(r),
        ("alter", "schema") => object::alter_schema(r),
        ("alter", "extension") => object::alter_extension(r),
        ("alter", "partition") => region::alter_partition(r),
        ("alter", "range") => region::alter_range(r),
        ("alter", "table" | "index" | "view" | "sequence" | "materialized") => alter::alter_relation(r),
        ("drop", "user" | "role" | "group") => server::drop_role(r),
        ("drop", "database") => server::drop_database(r),
        ("drop", _) => match absent::drop_absent(r)? {
            Some(drop) => Ok(drop),
            None => object::drop_objects(r),
        },
        ("truncate", _) => object::truncate(r),
        ("comment", _) => object::comment(r),
        ("refresh", _) => view::refresh(r),
        ("grant" | "revoke", _) => rights::grant(r),
        ("alter", "default") => rights::default_privileges(r),
        ("alter", "system") => rights::alter_system(r),
        ("alter", "policy") => rights::policy(r),
        ("reassign", _) => rights::reassign(r),
        ("reindex", _) => index::reindex(r),
        _ => refuse_object(r, "ALTER", 1),
    }
}

fn create(r: &mut Reader<'_>) -> Result<Ddl> {
    match r.word_at(1).unwrap_or("") {
        "user" | "role" if r.word_at(2) != Some("mapping") => server::create_role(r),
        "group" => server::create_role(r),
        "database" => server::create_database(r),
        "schema" => object::create_schema(r),
        "extension" => object::create_extension(r),
        "unique" | "index" => index::create_index(r),
        "sequence" => sequence::create_sequence(r),
        "view" | "recursive" => view::create_view(r),
        "materialized" => view::create_materialized(r),
        "or" if matches!(r.word_at(3), Some("view" | "recursive" | "temp" | "temporary" | "local" | "global")) => view::create_view(r),
        "or" => refuse_object(r, "CREATE OR REPLACE", 3),
        "table" | "unlogged" | "temp" | "temporary" | "local" | "global" => {
            // What is temporary or not logged stands behind the adjectives.
            let kind = (1..4).find_map(|n| r.word_at(n).filter(|w| matches!(*w, "table" | "sequence" | "view" | "recursive")));
            match kind {
                Some("sequence") => sequence::create_sequence(r),
                Some("view" | "recursive") => view::create_view(r),
                _ => table::create_table(r),
            }
        }
        _ => refuse_object(r, "CREATE", 1),
    }
}

/// What PostgreSQL has and Meridian has not, by the words behind CREATE, ALTER and DROP. The longer ones come first.
const OBJECTS: &[&str] = &[
    "access method",
    "cast",
    "conversion",
    "foreign data wrapper",
    "foreign table",
    "language",
    "large object",
    "operator class",
    "operator family",
    "operator",
    "procedural language",
    "publication",
    "rule",
    "server",
    "subscription",
    "system",
    "tablespace",
    "text search configuration",
    "text search dictionary",
    "text search parser",
    "text search template",
    "transform",
    "trusted language",
    "trusted procedural language",
    "user mapping",
];

/// The object of that list whose words stand `ahead` tokens on.
fn object_at(r: &Reader<'_>, ahead: usize) -> Option<&'static str> {
    let stands = |object: &&&str| object.split(' ').enumerate().all(|(n, word)| r.word_at(ahead + n) == Some(word));
    OBJECTS.iter().find(stands).copied()
}

/// Refuses a statement about such an object; `ahead`: where it is named.
fn refuse_object<T>(r: &mut Reader<'_>, verb: &str, ahead: usize) -> Result<T> {
    match object_at(r, ahead) {
        Some(object) => unsupported(r, &format!("{verb} {}", object.to_uppercase())),
        None => {
            r.at += ahead;
            r.error()
        }
    }
}

fn unsupported<T>(r: &Reader<'_>, feature: &str) -> Result<T> {
    let error = SqlError::unsupported(feature);
    Err(match r.tokens.get(r.at) {
        Some(token) => r.source.at(error, token.span),
        None => error,
    })
}

#[cfg(test)]
mod tests;
