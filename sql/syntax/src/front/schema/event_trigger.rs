//! CREATE, ALTER, DROP and COMMENT ON EVENT TRIGGER.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::parts::cascade;
use super::trigger::TriggerFiring;
use crate::error::Result;
use crate::front::statement::Ddl;
use crate::front::tokens::Reader;

/// A statement about event triggers.
#[derive(Clone, Debug)]
pub enum EventTriggerStatement {
    /// `CREATE EVENT TRIGGER`
    Create {
        /// The trigger.
        name: String,
        /// The name after ON.
        event: String,
        /// Each `variable IN (values)` after WHEN.
        filters: Vec<(String, Vec<String>)>,
        /// The function that it calls.
        function: ast::ObjectName,
    },
    /// `ALTER EVENT TRIGGER`, `COMMENT ON EVENT TRIGGER`
    Alter {
        /// The trigger.
        name: String,
        /// What changes.
        action: EventTriggerAction,
    },
    /// `DROP EVENT TRIGGER`
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// The triggers.
        names: Vec<String>,
    },
}

/// A change of an event trigger.
#[derive(Clone, Debug)]
pub enum EventTriggerAction {
    /// `ENABLE [REPLICA | ALWAYS]`, `DISABLE`
    Firing(TriggerFiring),
    /// `RENAME TO`
    Rename(String),
    /// `OWNER TO`
    Owner(String),
    /// `COMMENT ON`
    Comment(Option<String>),
}

impl EventTriggerStatement {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE EVENT TRIGGER",
            Self::Alter { action: EventTriggerAction::Comment(_), .. } => "COMMENT",
            Self::Alter { .. } => "ALTER EVENT TRIGGER",
            Self::Drop { .. } => "DROP EVENT TRIGGER",
        }
    }
}

/// The statement that begins here, if it is about event triggers.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Option<Ddl>> {
    let statement = if r.accept(&["create", "event", "trigger"]) {
        create(r)?
    } else if r.accept(&["alter", "event", "trigger"]) {
        EventTriggerStatement::Alter { name: r.name()?, action: action(r)? }
    } else if r.accept(&["comment", "on", "event", "trigger"]) {
        let name = r.name()?;
        r.expect(&["is"])?;
        let comment = if r.accept(&["null"]) { None } else { Some(r.string()?) };
        EventTriggerStatement::Alter { name, action: EventTriggerAction::Comment(comment) }
    } else if r.accept(&["drop", "event", "trigger"]) {
        let (if_exists, names) = (r.accept(&["if", "exists"]), r.names()?);
        cascade(r);
        EventTriggerStatement::Drop { if_exists, names }
    } else {
        return Ok(None);
    };
    Ok(Some(Ddl::EventTrigger(Box::new(statement))))
}

fn create(r: &mut Reader<'_>) -> Result<EventTriggerStatement> {
    let name = r.name()?;
    r.expect(&["on"])?;
    let (event, mut filters) = (r.name()?, vec![]);
    while r.accept(&[if filters.is_empty() { "when" } else { "and" }]) {
        let variable = r.name()?;
        r.expect(&["in"])?;
        r.expect_token(&Token::LParen)?;
        let mut values = vec![r.string()?];
        while r.accept_token(&Token::Comma) {
            values.push(r.string()?);
        }
        r.expect_token(&Token::RParen)?;
        filters.push((variable, values));
    }
    r.expect(&["execute"])?;
    if !r.accept(&["procedure"]) {
        r.expect(&["function"])?;
    }
    let function = r.object_name()?;
    r.expect_token(&Token::LParen)?;
    r.expect_token(&Token::RParen)?;
    Ok(EventTriggerStatement::Create { name, event, filters, function })
}

fn action(r: &mut Reader<'_>) -> Result<EventTriggerAction> {
    if r.accept(&["rename", "to"]) {
        return r.name().map(EventTriggerAction::Rename);
    }
    if r.accept(&["owner", "to"]) {
        return r.name().map(EventTriggerAction::Owner);
    }
    let firings: [(&[&str], TriggerFiring); 4] = [
        (&["enable", "replica"], TriggerFiring::Replica),
        (&["enable", "always"], TriggerFiring::Always),
        (&["enable"], TriggerFiring::Origin),
        (&["disable"], TriggerFiring::Disabled),
    ];
    match firings.into_iter().find(|(words, _)| r.accept(words)) {
        Some((_, firing)) => Ok(EventTriggerAction::Firing(firing)),
        None => r.error(),
    }
}
