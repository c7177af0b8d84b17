//! CREATE, ALTER and DROP of publications and subscriptions.

use sqlparser::ast::{Expr, ObjectName};
use sqlparser::tokenizer::Token;

use super::parts::{cascade, name_list, parameters, parenthesised_expr, with_parameters};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Ddl, Parameter};
use crate::front::tokens::Reader;

/// A statement about logical replication.
#[derive(Clone, Debug)]
pub enum ReplicationStatement {
    /// CREATE or ALTER PUBLICATION. A new publication gets each change in turn.
    Publication {
        /// Its name.
        name: String,
        /// CREATE.
        is_new: bool,
        /// What it says.
        changes: Vec<PublicationChange>,
    },
    /// DROP PUBLICATION: the names, and IF EXISTS.
    DropPublications(Vec<String>, bool),
    /// CREATE, ALTER or DROP SUBSCRIPTION.
    Subscription(String, SubscriptionChange),
}

/// How a list changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListChange {
    /// `ADD`
    Add,
    /// `SET`
    Set,
    /// `DROP`
    Drop,
}

/// A part of CREATE or ALTER PUBLICATION.
#[derive(Clone, Debug)]
pub enum PublicationChange {
    /// `FOR ALL TABLES`
    AllTables,
    /// Tables and schemas.
    Members(ListChange, Vec<PublicationMember>),
    /// `WITH (…)`, `SET (…)`
    Options(Vec<Parameter>),
    /// `RENAME TO`
    Rename(String),
    /// `OWNER TO`
    Owner(String),
}

/// What a publication lists.
#[derive(Clone, Debug)]
pub enum PublicationMember {
    /// `TABLE [ONLY] name [(columns)] [WHERE (condition)]`
    Table {
        /// The table.
        name: ObjectName,
        /// ONLY.
        only: bool,
        /// The column list.
        columns: Option<Vec<String>>,
        /// The condition.
        filter: Option<Box<Expr>>,
    },
    /// `TABLES IN SCHEMA name`; `None`: `CURRENT_SCHEMA`.
    Schema(Option<String>),
}

/// What a statement does to a subscription.
#[derive(Clone, Debug)]
pub enum SubscriptionChange {
    /// CREATE: the connection string, the publications, the options.
    Create(String, Vec<String>, Vec<Parameter>),
    /// `CONNECTION`
    Connection(String),
    /// `SET`, `ADD` or `DROP PUBLICATION`, with the options.
    Publications(ListChange, Vec<String>, Vec<Parameter>),
    /// `REFRESH PUBLICATION`, with the options.
    Refresh(Vec<Parameter>),
    /// `ENABLE`, `DISABLE`
    Enable(bool),
    /// `SET (…)`
    Options(Vec<Parameter>),
    /// `SKIP (…)`
    Skip(Vec<Parameter>),
    /// `RENAME TO`
    Rename(String),
    /// `OWNER TO`
    Owner(String),
    /// DROP, and IF EXISTS.
    Drop(bool),
}

/// The statement that begins here, if it is about logical replication.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Option<Ddl>> {
    Ok(read(r)?.map(|(tag, statement)| Ddl::Replication { tag, statement: Box::new(statement) }))
}

/// The command tag and the statement.
fn read(r: &mut Reader<'_>) -> Result<Option<(&'static str, ReplicationStatement)>> {
    use ReplicationStatement::*;
    Ok(Some(if r.accept(&["create", "publication"]) {
        ("CREATE PUBLICATION", Publication { name: r.name()?, is_new: true, changes: new_publication(r)? })
    } else if r.accept(&["alter", "publication"]) {
        ("ALTER PUBLICATION", Publication { name: r.name()?, is_new: false, changes: vec![publication_change(r)?] })
    } else if r.accept(&["drop", "publication"]) {
        let (if_exists, names) = (r.accept(&["if", "exists"]), r.names()?);
        cascade(r);
        ("DROP PUBLICATION", DropPublications(names, if_exists))
    } else if r.accept(&["create", "subscription"]) {
        let name = r.name()?;
        r.expect(&["connection"])?;
        let connection = r.string()?;
        r.expect(&["publication"])?;
        ("CREATE SUBSCRIPTION", Subscription(name, SubscriptionChange::Create(connection, r.names()?, with_parameters(r)?)))
    } else if r.accept(&["alter", "subscription"]) {
        ("ALTER SUBSCRIPTION", Subscription(r.name()?, subscription_change(r)?))
    } else if r.accept(&["drop", "subscription"]) {
        let (if_exists, name) = (r.accept(&["if", "exists"]), r.name()?);
        cascade(r);
        ("DROP SUBSCRIPTION", Subscription(name, SubscriptionChange::Drop(if_exists)))
    } else {
        return Ok(None);
    }))
}

fn new_publication(r: &mut Reader<'_>) -> Result<Vec<PublicationChange>> {
    let mut changes = vec![];
    if r.accept(&["for", "all", "tables"]) {
        changes.push(PublicationChange::AllTables);
    } else if r.accept(&["for"]) {
        changes.push(PublicationChange::Members(ListChange::Add, members(r)?));
    }
    changes.push(PublicationChange::Options(with_parameters(r)?));
    Ok(changes)
}

fn list_change(r: &mut Reader<'_>) -> Result<ListChange> {
    let all = [("add", ListChange::Add), ("set", ListChange::Set), ("drop", ListChange::Drop)];
    all.into_iter().find(|(word, _)| r.accept(&[word])).map_or_else(|| r.error(), |(_, change)| Ok(change))
}

fn publication_change(r: &mut Reader<'_>) -> Result<PublicationChange> {
    if r.accept(&["rename", "to"]) {
        return r.name().map(PublicationChange::Rename);
    }
    if r.accept(&["owner", "to"]) {
        return r.name().map(PublicationChange::Owner);
    }
    match list_change(r)? {
        ListChange::Set if r.peek() == Some(&Token::LParen) => parameters(r).map(PublicationChange::Options),
        change => Ok(PublicationChange::Members(change, members(r)?)),
    }
}

/// A member without a keyword is of the kind of the one before.
fn members(r: &mut Reader<'_>) -> Result<Vec<PublicationMember>> {
    let (mut members, mut is_table) = (vec![], None);
    loop {
        if r.accept(&["tables", "in", "schema"]) {
            is_table = Some(false);
        } else if r.accept(&["table"]) {
            is_table = Some(true);
        }
        members.push(match is_table {
            Some(true) => table(r)?,
            Some(false) if r.accept(&["current_schema"]) => PublicationMember::Schema(None),
            Some(false) => PublicationMember::Schema(Some(r.name()?)),
            None => return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid publication object list")),
        });
        if !r.accept_token(&Token::Comma) {
            return Ok(members);
        }
    }
}

fn table(r: &mut Reader<'_>) -> Result<PublicationMember> {
    let (only, name) = (r.accept(&["only"]), r.object_name()?);
    r.accept_token(&Token::Mul);
    let columns = (r.peek() == Some(&Token::LParen)).then(|| name_list(r)).transpose()?;
    let filter = r.accept(&["where"]).then(|| parenthesised_expr(r)).transpose()?;
    Ok(PublicationMember::Table { name, only, columns, filter })
}

fn subscription_change(r: &mut Reader<'_>) -> Result<SubscriptionChange> {
    use SubscriptionChange::*;
    Ok(if r.accept(&["connection"]) {
        Connection(r.string()?)
    } else if r.accept(&["refresh", "publication"]) {
        Refresh(with_parameters(r)?)
    } else if r.accept(&["enable"]) {
        Enable(true)
    } else if r.accept(&["disable"]) {
        Enable(false)
    } else if r.accept(&["skip"]) {
        Skip(parameters(r)?)
    } else if r.accept(&["rename", "to"]) {
        Rename(r.name()?)
    } else if r.accept(&["owner", "to"]) {
        Owner(r.name()?)
    } else {
        match list_change(r)? {
            ListChange::Set if r.peek() == Some(&Token::LParen) => Options(parameters(r)?),
            change => {
                r.expect(&["publication"])?;
                Publications(change, r.names()?, with_parameters(r)?)
            }
        }
    })
}
