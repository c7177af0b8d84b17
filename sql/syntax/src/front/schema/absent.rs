//! DROP of kinds of objects that there are none of: rules, operator classes, ….
//!
//! Migrations drop what may be there before they make it. So these statements are read, and answered as PostgreSQL answers them where there is no such object.

use sqlparser::ast::{self, Ident, ObjectName, ObjectNamePart};
use sqlparser::tokenizer::Token;

use super::parts::cascade;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Ddl;
use crate::front::tokens::Reader;

/// How an object of a kind is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AbsentForm {
    /// `name`
    Plain,
    /// `name(types)`
    Routine,
    /// `+ (type, type)`
    Operator,
    /// `(type AS type)`
    Cast,
    /// `name ON relation`
    OnRelation,
    /// `name USING method`
    Using,
}

/// A kind of objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbsentKind {
    /// Its words in statements, in lower case.
    pub words: &'static str,
    /// What messages call one.
    pub noun: &'static str,
    /// How one is named.
    pub form: AbsentForm,
}

const fn kind(words: &'static str, noun: &'static str, form: AbsentForm) -> AbsentKind {
    AbsentKind { words, noun, form }
}

/// All of them.
const KINDS: &[AbsentKind] = &[
    kind("rule", "rule", AbsentForm::OnRelation),
    kind("operator class", "operator class", AbsentForm::Using),
    kind("operator family", "operator family", AbsentForm::Using),
    kind("collation", "collation", AbsentForm::Plain),
    kind("conversion", "conversion", AbsentForm::Plain),
    kind("text search parser", "text search parser", AbsentForm::Plain),
    kind("text search template", "text search template", AbsentForm::Plain),
    kind("foreign data wrapper", "foreign-data wrapper", AbsentForm::Plain),
    kind("foreign table", "foreign table", AbsentForm::Plain),
    kind("server", "server", AbsentForm::Plain),
    kind("language", "language", AbsentForm::Plain),
];

/// DROP of objects of such a kind.
#[derive(Clone, Debug)]
pub struct DropAbsent {
    /// The kind.
    pub kind: AbsentKind,
    /// IF EXISTS.
    pub if_exists: bool,
    /// Which.
    pub objects: Vec<AbsentObject>,
}

/// An object as DROP names it.
#[derive(Clone, Debug)]
pub struct AbsentObject {
    /// Its name; of a cast: nothing.
    pub name: ObjectName,
    /// Types of arguments or operands; `None` among them: there is no such operand. `None`: none are said.
    pub types: Option<Vec<Option<ast::DataType>>>,
    /// `(*)`: an aggregate without arguments.
    pub star: bool,
    /// ON relation.
    pub relation: Option<ObjectName>,
    /// USING access method.
    pub method: Option<String>,
}

/// The DROP that begins here, if it is of such a kind.
pub(super) fn drop_absent(r: &mut Reader<'_>) -> Result<Option<Ddl>> {
    let start = r.at;
    r.at += 1;
    r.accept(&["procedural"]);
    let found = KINDS.iter().copied().find(|kind| r.accept(&kind.words.split(' ').collect::<Vec<_>>()));
    let Some(kind) = found else {
        r.at = start;
        return Ok(None);
    };
    let if_exists = r.accept(&["if", "exists"]);
    let mut objects = vec![object(r, kind.form)?];
    while r.accept_token(&Token::Comma) {
        objects.push(object(r, kind.form)?);
    }
    cascade(r);
    Ok(Some(Ddl::DropAbsent(Box::new(DropAbsent { kind, if_exists, objects }))))
}

pub(super) fn object(r: &mut Reader<'_>, form: AbsentForm) -> Result<AbsentObject> {
    let mut object = AbsentObject { name: ObjectName(vec![]), types: None, star: false, relation: None, method: None };
    match form {
        AbsentForm::Cast => {
            r.expect_token(&Token::LParen)?;
            let from = r.data_type()?;
            r.expect(&["as"])?;
            object.types = Some(vec![Some(from), Some(r.data_type()?)]);
            r.expect_token(&Token::RParen)?;
            return Ok(object);
        }
        AbsentForm::Operator => {
            let parts = r.read(|parser| parser.operator_name())?;
            object.name = ObjectName(parts.into_iter().map(|part| ObjectNamePart::Identifier(Ident::new(part))).collect());
            object.types = Some(operands(r)?);
            return Ok(object);
        }
        _ => object.name = r.object_name()?,
    }
    match form {
        AbsentForm::OnRelation => {
            r.expect(&["on"])?;
            object.relation = Some(r.object_name()?);
        }
        AbsentForm::Using => {
            r.expect(&["using"])?;
            object.method = Some(r.name()?);
        }
        _ => {}
    }
    Ok(object)
}

/// `(left, right)`, each a type or NONE
fn operands(r: &mut Reader<'_>) -> Result<Vec<Option<ast::DataType>>> {
    r.expect_token(&Token::LParen)?;
    let mut types = vec![];
    for end in [Token::Comma, Token::RParen] {
        types.push(if r.accept(&["none"]) { None } else { Some(r.data_type()?) });
        if end == Token::Comma && r.peek() == Some(&Token::RParen) {
            let error = SqlError::new(SqlState::SYNTAX_ERROR, "missing argument");
            return Err(error.hint("Use NONE to denote the missing argument of a unary operator."));
        }
        r.expect_token(&end)?;
    }
    Ok(types)
}
