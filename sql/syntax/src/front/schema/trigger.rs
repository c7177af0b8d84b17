//! CREATE, ALTER and DROP TRIGGER, and ALTER TABLE … ENABLE and DISABLE TRIGGER.

use serde::{Deserialize, Serialize};
use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::parts::{cascade, in_element};
use super::unsupported;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Source;
use crate::front::statement::{AlterAction, Ddl};
use crate::front::tokens::Reader;

/// When a trigger fires, relative to the change. Stored in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerTiming {
    /// `BEFORE`
    Before,
    /// `AFTER`
    After,
    /// `INSTEAD OF`
    InsteadOf,
}

impl TriggerTiming {
    /// The keywords.
    pub fn words(self) -> &'static str {
        match self {
            TriggerTiming::Before => "BEFORE",
            TriggerTiming::After => "AFTER",
            TriggerTiming::InsteadOf => "INSTEAD OF",
        }
    }
}

/// The kind of change that fires a trigger, in the order in which definitions list them. Stored in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TriggerEvent {
    /// `INSERT`
    Insert,
    /// `DELETE`
    Delete,
    /// `UPDATE`
    Update,
    /// `TRUNCATE`
    Truncate,
}

impl TriggerEvent {
    /// All events; the position of each is its discriminant.
    pub const ALL: [TriggerEvent; 4] = [TriggerEvent::Insert, TriggerEvent::Delete, TriggerEvent::Update, TriggerEvent::Truncate];

    /// The keyword.
    pub fn word(self) -> &'static str {
        match self {
            TriggerEvent::Insert => "INSERT",
            TriggerEvent::Delete => "DELETE",
            TriggerEvent::Update => "UPDATE",
            TriggerEvent::Truncate => "TRUNCATE",
        }
    }
}

/// Under which values of `session_replication_role` a trigger fires. Stored in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TriggerFiring {
    /// `ENABLE`: under `origin` and `local`.
    Origin,
    /// `ENABLE REPLICA`
    Replica,
    /// `ENABLE ALWAYS`
    Always,
    /// `DISABLE`
    Disabled,
}

/// The triggers that ENABLE or DISABLE TRIGGER names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TriggerSelection {
    /// One trigger.
    Named(String),
    /// `USER`
    User,
    /// `ALL`: the checks and actions of foreign keys too.
    All,
}

/// A statement about a trigger.
#[derive(Clone, Debug)]
pub enum TriggerStatement {
    /// CREATE TRIGGER.
    Create(Box<CreateTrigger>),
    /// ALTER TRIGGER … RENAME TO.
    Rename {
        /// The trigger.
        name: String,
        /// Its table or view.
        table: ast::ObjectName,
        /// The new name.
        to: String,
    },
    /// DROP TRIGGER.
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// The trigger.
        name: String,
        /// Its table or view.
        table: ast::ObjectName,
    },
}

impl TriggerStatement {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            TriggerStatement::Create(_) => "CREATE TRIGGER",
            TriggerStatement::Rename { .. } => "ALTER TRIGGER",
            TriggerStatement::Drop { .. } => "DROP TRIGGER",
        }
    }
}

/// CREATE TRIGGER.
#[derive(Clone, Debug)]
pub struct CreateTrigger {
    /// OR REPLACE.
    pub or_replace: bool,
    /// The trigger's name.
    pub name: String,
    /// BEFORE, AFTER or INSTEAD OF.
    pub timing: TriggerTiming,
    /// The events, sorted.
    pub events: Vec<TriggerEvent>,
    /// `UPDATE OF`
    pub columns: Vec<String>,
    /// The table or view.
    pub table: ast::ObjectName,
    /// The clauses of CREATE CONSTRAINT TRIGGER.
    pub constraint: Option<TriggerConstraintClause>,
    /// `REFERENCING`
    pub transitions: Vec<TransitionName>,
    /// FOR EACH ROW.
    pub for_each_row: bool,
    /// `WHEN`, with the text that its positions refer to.
    pub condition: Option<(Source, ast::Expr)>,
    /// The trigger function.
    pub function: ast::ObjectName,
    /// Its arguments.
    pub arguments: Vec<String>,
}

/// The clauses that only a constraint trigger has.
#[derive(Clone, Debug, Default)]
pub struct TriggerConstraintClause {
    /// `FROM`
    pub referenced: Option<ast::ObjectName>,
    /// DEFERRABLE.
    pub deferrable: bool,
    /// INITIALLY DEFERRED.
    pub initially_deferred: bool,
}

/// One item of `REFERENCING`.
#[derive(Clone, Debug)]
pub struct TransitionName {
    /// NEW, as opposed to OLD.
    pub is_new: bool,
    /// TABLE, as opposed to ROW.
    pub is_table: bool,
    /// The name.
    pub name: String,
}

/// Whether the statement at the reader is about a trigger.
pub(super) fn is_next(r: &Reader<'_>) -> bool {
    let mut ahead = *r;
    if ahead.accept(&["create"]) {
        ahead.accept(&["or", "replace"]);
        ahead.accept(&["constraint"]);
    } else if !ahead.accept(&["alter"]) && !ahead.accept(&["drop"]) {
        return false;
    }
    ahead.word() == Some("trigger")
}

pub(super) fn statement(r: &mut Reader<'_>) -> Result<Ddl> {
    let statement = if r.accept(&["create"]) {
        TriggerStatement::Create(Box::new(create(r)?))
    } else if r.accept(&["alter", "trigger"]) {
        let (name, table) = name_on_table(r)?;
        if matches!(r.word(), Some("depends" | "no")) {
            return unsupported(r, "ALTER TRIGGER … DEPENDS ON EXTENSION");
        }
        r.expect(&["rename", "to"])?;
        TriggerStatement::Rename { name, table, to: r.name()? }
    } else {
        r.expect(&["drop", "trigger"])?;
        let if_exists = r.accept(&["if", "exists"]);
        let (name, table) = name_on_table(r)?;
        cascade(r);
        TriggerStatement::Drop { if_exists, name, table }
    };
    Ok(Ddl::Trigger(Box::new(statement)))
}

fn name_on_table(r: &mut Reader<'_>) -> Result<(String, ast::ObjectName)> {
    let name = r.name()?;
    r.expect(&["on"])?;
    Ok((name, r.object_name()?))
}

fn create(r: &mut Reader<'_>) -> Result<CreateTrigger> {
    let or_replace = r.accept(&["or", "replace"]);
    let is_constraint = r.accept(&["constraint"]);
    r.expect(&["trigger"])?;
    let name = r.name()?;
    let timing = if !is_constraint && r.accept(&["before"]) {
        TriggerTiming::Before
    } else if !is_constraint && r.accept(&["instead"]) {
        r.expect(&["of"]).map(|()| TriggerTiming::InsteadOf)?
    } else {
        r.expect(&["after"]).map(|()| TriggerTiming::After)?
    };
    let (events, columns) = events(r)?;
    r.expect(&["on"])?;
    let table = r.object_name()?;
    let (constraint, transitions, for_each_row) =
        if is_constraint { (Some(constraint_clause(r)?), Vec::new(), true) } else { (None, transitions(r)?, for_each_row(r)?) };
    let condition = if r.accept(&["when"]) { Some((r.source.clone(), parenthesised_condition(r)?)) } else { None };
    r.expect(&["execute"])?;
    if !r.accept(&["procedure"]) {
        r.expect(&["function"])?;
    }
    let (function, arguments) = (r.object_name()?, arguments(r)?);
    if or_replace && is_constraint {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "CREATE OR REPLACE CONSTRAINT TRIGGER is not supported"));
    }
    Ok(CreateTrigger {
        or_replace,
        name,
        timing,
        events,
        columns,
        table,
        constraint,
        transitions,
        for_each_row,
        condition,
        function,
        arguments,
    })
}

/// `event OR …`, and the columns of `UPDATE OF`.
fn events(r: &mut Reader<'_>) -> Result<(Vec<TriggerEvent>, Vec<String>)> {
    let (mut events, mut columns) = (Vec::new(), Vec::new());
    loop {
        let Some(event) = TriggerEvent::ALL.into_iter().find(|event| r.accept(&[&event.word().to_ascii_lowercase()])) else {
            return r.error();
        };
        if event == TriggerEvent::Update && r.accept(&["of"]) {
            columns = r.names()?;
        }
        if events.contains(&event) {
            // PostgreSQL has looked for OF after UPDATE, and reports that token.
            let mut error = r.source.syntax_error(r.tokens.get(r.at - usize::from(event != TriggerEvent::Update)));
            error.message = error.message.replacen("syntax error", "duplicate trigger events specified", 1);
            return Err(error);
        }
        events.push(event);
        if !r.accept(&["or"]) {
            events.sort_unstable();
            return Ok((events, columns));
        }
    }
}

fn constraint_clause(r: &mut Reader<'_>) -> Result<TriggerConstraintClause> {
    let mut clause = TriggerConstraintClause::default();
    if r.accept(&["from"]) {
        clause.referenced = Some(r.object_name()?);
    }
    (clause.deferrable, clause.initially_deferred) = super::alter::deferrability(r)?;
    r.expect(&["for", "each", "row"])?;
    Ok(clause)
}

fn transitions(r: &mut Reader<'_>) -> Result<Vec<TransitionName>> {
    let mut found = Vec::new();
    if !r.accept(&["referencing"]) {
        return Ok(found);
    }
    while found.is_empty() || matches!(r.word(), Some("old" | "new")) {
        let is_new = r.accept(&["new"]);
        if !is_new {
            r.expect(&["old"])?;
        }
        let is_table = r.accept(&["table"]);
        if !is_table {
            r.expect(&["row"])?;
        }
        r.accept(&["as"]);
        found.push(TransitionName { is_new, is_table, name: r.name()? });
    }
    Ok(found)
}

fn for_each_row(r: &mut Reader<'_>) -> Result<bool> {
    if !r.accept(&["for"]) {
        return Ok(false);
    }
    r.accept(&["each"]);
    if r.accept(&["row"]) { Ok(true) } else { r.expect(&["statement"]).map(|()| false) }
}

fn parenthesised_condition(r: &mut Reader<'_>) -> Result<ast::Expr> {
    r.expect_token(&Token::LParen)?;
    let condition = in_element(r, |inner| inner.expr())?;
    r.expect_token(&Token::RParen)?;
    Ok(condition)
}

/// Numbers, strings and words, all as text.
fn arguments(r: &mut Reader<'_>) -> Result<Vec<String>> {
    r.expect_token(&Token::LParen)?;
    let mut found = Vec::new();
    while !r.accept_token(&Token::RParen) {
        if !found.is_empty() {
            r.expect_token(&Token::Comma)?;
        }
        found.push(match r.peek() {
            Some(Token::Number(text, _)) => {
                r.at += 1;
                text.parse::<i32>().map_or_else(|_| text.clone(), |number| number.to_string())
            }
            Some(Token::Word(_)) => r.name()?,
            _ => r.string()?,
        });
    }
    Ok(found)
}

/// `ENABLE [REPLICA | ALWAYS] TRIGGER …` or `DISABLE TRIGGER …`, if that is next.
pub(super) fn firing_action(r: &mut Reader<'_>) -> Result<Option<AlterAction>> {
    let forms: [(&[&str], TriggerFiring); 4] = [
        (&["enable", "trigger"], TriggerFiring::Origin),
        (&["enable", "replica", "trigger"], TriggerFiring::Replica),
        (&["enable", "always", "trigger"], TriggerFiring::Always),
        (&["disable", "trigger"], TriggerFiring::Disabled),
    ];
    let Some((_, firing)) = forms.into_iter().find(|(words, _)| r.accept(words)) else { return Ok(None) };
    let triggers = match r.word() {
        Some("all" | "user") if matches!(firing, TriggerFiring::Replica | TriggerFiring::Always) => return r.error(),
        _ if r.accept(&["all"]) => TriggerSelection::All,
        _ if r.accept(&["user"]) => TriggerSelection::User,
        _ => TriggerSelection::Named(r.name()?),
    };
    Ok(Some(AlterAction::TriggerFiring { triggers, firing }))
}
