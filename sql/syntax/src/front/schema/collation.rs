//! CREATE and ALTER COLLATION. DROP is read with that of other kinds ([`super::absent`]).

use sqlparser::ast;

use super::nodes::Parameter;
use super::parts::parameters;
use crate::error::Result;
use crate::front::statement::Ddl;
use crate::front::tokens::Reader;

/// What is said about a collation.
#[derive(Clone, Debug)]
pub enum CollationStatement {
    /// CREATE COLLATION.
    Create {
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// Name.
        name: ast::ObjectName,
        /// `(provider = icu, …)`
        options: Vec<Parameter>,
        /// FROM: the one that it is to be like.
        like: Option<ast::ObjectName>,
    },
    /// ALTER COLLATION.
    Alter {
        /// Which.
        name: ast::ObjectName,
        /// What to do.
        action: CollationAction,
    },
}

/// What ALTER COLLATION does.
#[derive(Clone, Debug)]
pub enum CollationAction {
    /// REFRESH VERSION.
    Refresh,
    /// RENAME TO.
    Rename(String),
    /// OWNER TO.
    Owner(String),
    /// SET SCHEMA.
    Schema(String),
}

/// A statement of which the first two words say that it is one of these.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Ddl> {
    let creates = r.word() == Some("create");
    r.at += 2;
    let statement = if creates {
        let if_not_exists = r.accept(&["if", "not", "exists"]);
        let name = r.object_name()?;
        match r.accept(&["from"]) {
            true => CollationStatement::Create { if_not_exists, name, options: vec![], like: Some(r.object_name()?) },
            false => CollationStatement::Create { if_not_exists, name, options: parameters(r)?, like: None },
        }
    } else {
        let name = r.object_name()?;
        let action = if r.accept(&["refresh", "version"]) {
            CollationAction::Refresh
        } else if r.accept(&["rename", "to"]) {
            CollationAction::Rename(r.name()?)
        } else if r.accept(&["owner", "to"]) {
            CollationAction::Owner(r.name()?)
        } else {
            r.expect(&["set", "schema"])?;
            CollationAction::Schema(r.name()?)
        };
        CollationStatement::Alter { name, action }
    };
    Ok(Ddl::Collation(Box::new(statement)))
}
