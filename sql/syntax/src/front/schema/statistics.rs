//! CREATE, ALTER and DROP STATISTICS.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::index::target;
use super::parts::name_list;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Ddl, IndexTarget};
use crate::front::tokens::Reader;

/// What is said about extended statistics.
#[derive(Clone, Debug)]
pub enum StatisticsStatement {
    /// CREATE STATISTICS.
    Create {
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// Name. It has no parts if the statement gives none.
        name: ast::ObjectName,
        /// `ndistinct`, `dependencies`, `mcv`; none: all.
        kinds: Vec<String>,
        /// Columns and expressions.
        elements: Vec<IndexTarget>,
        /// Their table.
        table: ast::ObjectName,
    },
    /// ALTER STATISTICS.
    Alter {
        /// IF EXISTS.
        if_exists: bool,
        /// Which.
        name: ast::ObjectName,
        /// What to do.
        action: StatisticsAction,
    },
    /// DROP STATISTICS.
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// Which.
        names: Vec<ast::ObjectName>,
    },
}

/// What ALTER STATISTICS does.
#[derive(Clone, Debug)]
pub enum StatisticsAction {
    /// RENAME TO.
    Rename(String),
    /// OWNER TO.
    Owner(String),
    /// SET SCHEMA.
    Schema(String),
    /// SET STATISTICS.
    Target(i32),
}

impl StatisticsStatement {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            StatisticsStatement::Create { .. } => "CREATE STATISTICS",
            StatisticsStatement::Alter { .. } => "ALTER STATISTICS",
            StatisticsStatement::Drop { .. } => "DROP STATISTICS",
        }
    }
}

/// A statement of which the first two words say that it is one of these.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Ddl> {
    let verb = r.word().unwrap_or("");
    r.at += 2;
    let statement = match verb {
        "create" => create(r)?,
        "alter" => alter(r)?,
        _ => {
            let if_exists = r.accept(&["if", "exists"]);
            let mut names = vec![r.object_name()?];
            while r.accept_token(&Token::Comma) {
                names.push(r.object_name()?);
            }
            // Nothing depends on them.
            let _ = r.accept(&["cascade"]) || r.accept(&["restrict"]);
            StatisticsStatement::Drop { if_exists, names }
        }
    };
    Ok(Ddl::Statistics(Box::new(statement)))
}

fn create(r: &mut Reader<'_>) -> Result<StatisticsStatement> {
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let is_unnamed = !if_not_exists && (r.word() == Some("on") || r.peek() == Some(&Token::LParen));
    let name = if is_unnamed { ast::ObjectName(vec![]) } else { r.object_name()? };
    let kinds = if r.peek() == Some(&Token::LParen) { name_list(r)? } else { vec![] };
    r.expect(&["on"])?;
    let mut elements = vec![target(r)?];
    while r.accept_token(&Token::Comma) {
        elements.push(target(r)?);
    }
    r.expect(&["from"])?;
    let table = r.object_name()?;
    if r.peek() == Some(&Token::Comma) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "only a single relation is allowed in CREATE STATISTICS"));
    }
    Ok(StatisticsStatement::Create { if_not_exists, name, kinds, elements, table })
}

fn alter(r: &mut Reader<'_>) -> Result<StatisticsStatement> {
    let if_exists = r.accept(&["if", "exists"]);
    let name = r.object_name()?;
    let action = if r.accept(&["rename", "to"]) {
        StatisticsAction::Rename(r.name()?)
    } else if r.accept(&["owner", "to"]) {
        StatisticsAction::Owner(r.name()?)
    } else if r.accept(&["set", "schema"]) {
        StatisticsAction::Schema(r.name()?)
    } else {
        r.expect(&["set", "statistics"])?;
        let Ok(target) = i32::try_from(if r.accept(&["default"]) { -1 } else { r.integer()? }) else { return r.error() };
        StatisticsAction::Target(target)
    };
    Ok(StatisticsStatement::Alter { if_exists, name, action })
}
