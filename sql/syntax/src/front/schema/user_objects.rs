//! CREATE, ALTER, DROP and COMMENT ON of operators, casts, text search configurations and text search dictionaries.

use sqlparser::ast::{self, Ident, ObjectName};
use sqlparser::tokenizer::Token;

use super::absent::{self, AbsentForm, AbsentKind, AbsentObject, DropAbsent};
use super::parts::cascade;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Ddl;
use crate::front::tokens::Reader;

/// The kinds, each with the tags of CREATE, ALTER and DROP.
const KINDS: [(&str, AbsentForm, [&str; 3]); 4] = [
    ("operator", AbsentForm::Operator, ["CREATE OPERATOR", "ALTER OPERATOR", "DROP OPERATOR"]),
    ("cast", AbsentForm::Cast, ["CREATE CAST", "ALTER CAST", "DROP CAST"]),
    (
        "text search configuration",
        AbsentForm::Plain,
        ["CREATE TEXT SEARCH CONFIGURATION", "ALTER TEXT SEARCH CONFIGURATION", "DROP TEXT SEARCH CONFIGURATION"],
    ),
    (
        "text search dictionary",
        AbsentForm::Plain,
        ["CREATE TEXT SEARCH DICTIONARY", "ALTER TEXT SEARCH DICTIONARY", "DROP TEXT SEARCH DICTIONARY"],
    ),
];

/// A statement about such objects.
#[derive(Clone, Debug)]
pub struct ObjectStatement {
    /// Their kind.
    pub kind: AbsentKind,
    /// Its command tag.
    pub tag: &'static str,
    /// What it does.
    pub action: ObjectAction,
}

/// What an [`ObjectStatement`] does.
#[derive(Clone, Debug)]
pub enum ObjectAction {
    /// CREATE of an operator, a configuration or a dictionary: its name and definition.
    Create(ObjectName, Vec<Attribute>),
    /// CREATE CAST.
    CreateCast(Box<CastDefinition>),
    /// ALTER or COMMENT ON.
    Alter(Box<AbsentObject>, ObjectChange),
    /// DROP, and whether it cascades.
    Drop(DropAbsent, bool),
}

/// `CREATE CAST`
#[derive(Clone, Debug)]
pub struct CastDefinition {
    /// The source and target types.
    pub types: AbsentObject,
    /// The function, with its argument types if they are written.
    pub function: Option<(ObjectName, Option<Vec<ast::DataType>>)>,
    /// As in `pg_cast`: `f`, `i` or `b`.
    pub method: char,
    /// As in `pg_cast`: `e`, `a` or `i`.
    pub context: char,
}

/// What ALTER or COMMENT ON changes.
#[derive(Clone, Debug)]
pub enum ObjectChange {
    /// `RENAME TO`
    Rename(String),
    /// `OWNER TO`
    Owner(String),
    /// `SET SCHEMA`
    Schema(String),
    /// `COMMENT ON`
    Comment(Option<String>),
    /// The attributes of an operator, or the options of a dictionary.
    Set(Vec<Attribute>),
    /// The mappings of a configuration for these types of tokens, or for all.
    Mapping(Vec<String>, MappingChange),
}

/// What happens to mappings.
#[derive(Clone, Debug)]
pub enum MappingChange {
    /// `ADD MAPPING … WITH`
    Add(Vec<ObjectName>),
    /// `ALTER MAPPING … WITH`
    Alter(Vec<ObjectName>),
    /// `REPLACE old WITH new`
    Replace(ObjectName, ObjectName),
    /// `DROP MAPPING`, and whether it says IF EXISTS.
    Drop(bool),
}

/// `name = value` in a definition.
#[derive(Clone, Debug)]
pub struct Attribute {
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: AttributeValue,
}

/// The value of an [`Attribute`].
#[derive(Clone, Debug)]
pub enum AttributeValue {
    /// None is written.
    Absent,
    /// The type of an operand.
    Type(Box<ast::DataType>),
    /// A name, an operator or a string.
    Name(ObjectName),
    /// A number.
    Number(String),
}

/// The statement that begins here, if it is about such objects.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Option<Ddl>> {
    let Some(verb) = ["create", "alter", "drop", "comment"].iter().position(|verb| r.word() == Some(*verb)) else { return Ok(None) };
    let mut ahead = Reader { at: r.at + 1, ..*r };
    if verb == 3 && !ahead.accept(&["on"]) {
        return Ok(None);
    }
    let Some((words, form, tags)) = KINDS.into_iter().find(|(words, ..)| ahead.accept(&words.split(' ').collect::<Vec<_>>())) else {
        return Ok(None);
    };
    let is_qualifier = ahead.tokens.get(ahead.at + 1).is_some_and(|next| next.token == Token::Period);
    if form == AbsentForm::Operator && matches!(ahead.word(), Some("class" | "family")) && !is_qualifier {
        return Ok(None);
    }
    r.at = ahead.at;
    let kind = AbsentKind { words, noun: words, form };
    let action = match (verb, form) {
        (0, AbsentForm::Cast) => ObjectAction::CreateCast(Box::new(cast(r)?)),
        (0, AbsentForm::Operator) => ObjectAction::Create(operator_name(r)?, attributes(r)?),
        (0, _) => ObjectAction::Create(r.object_name()?, attributes(r)?),
        (1, AbsentForm::Cast) => {
            r.at -= 1;
            return r.error();
        }
        (1, _) => ObjectAction::Alter(Box::new(absent::object(r, form)?), change(r, kind)?),
        (2, _) => dropped(r, kind)?,
        _ => {
            let object = Box::new(absent::object(r, form)?);
            r.expect(&["is"])?;
            ObjectAction::Alter(object, ObjectChange::Comment(if r.accept(&["null"]) { None } else { Some(r.string()?) }))
        }
    };
    Ok(Some(Ddl::UserObjects(Box::new(ObjectStatement { kind, tag: tags.get(verb).copied().unwrap_or("COMMENT"), action }))))
}

fn dropped(r: &mut Reader<'_>, kind: AbsentKind) -> Result<ObjectAction> {
    let if_exists = r.accept(&["if", "exists"]);
    let mut objects = vec![absent::object(r, kind.form)?];
    while kind.form != AbsentForm::Cast && r.accept_token(&Token::Comma) {
        objects.push(absent::object(r, kind.form)?);
    }
    Ok(ObjectAction::Drop(DropAbsent { kind, if_exists, objects }, cascade(r)))
}

fn name_of(parts: Vec<String>) -> ObjectName {
    ObjectName::from(parts.into_iter().map(Ident::new).collect::<Vec<_>>())
}

fn operator_name(r: &mut Reader<'_>) -> Result<ObjectName> {
    r.read(|parser| parser.operator_name()).map(name_of)
}

fn attributes(r: &mut Reader<'_>) -> Result<Vec<Attribute>> {
    r.expect_token(&Token::LParen)?;
    let mut all = vec![];
    loop {
        let name = r.name()?;
        let value = if r.accept_token(&Token::Eq) { attribute_value(r, &name)? } else { AttributeValue::Absent };
        all.push(Attribute { name, value });
        if !r.accept_token(&Token::Comma) {
            r.expect_token(&Token::RParen)?;
            return Ok(all);
        }
    }
}

fn attribute_value(r: &mut Reader<'_>, name: &str) -> Result<AttributeValue> {
    if matches!(name, "leftarg" | "rightarg") {
        if r.word() == Some("setof") {
            return Err(SqlError::new(SqlState::of("42P13"), "SETOF type not allowed for operator argument"));
        }
        return Ok(AttributeValue::Type(Box::new(r.data_type()?)));
    }
    if let Some(Token::Number(digits, _)) = r.peek() {
        r.at += 1;
        return Ok(AttributeValue::Number(digits.clone()));
    }
    if r.word() == Some("operator") && r.tokens.get(r.at + 1).is_some_and(|next| next.token == Token::LParen) {
        return r.read(|parser| parser.qualified_operator()).map(|parts| AttributeValue::Name(name_of(parts)));
    }
    if matches!(r.peek(), Some(Token::Word(_))) {
        return r.object_name().map(AttributeValue::Name);
    }
    match r.string() {
        Ok(text) => Ok(AttributeValue::Name(name_of(vec![text]))),
        Err(_) => operator_name(r).map(AttributeValue::Name),
    }
}

fn cast(r: &mut Reader<'_>) -> Result<CastDefinition> {
    let types = absent::object(r, AbsentForm::Cast)?;
    let (function, method) = if r.accept(&["without", "function"]) {
        (None, 'b')
    } else if r.accept(&["with", "inout"]) {
        (None, 'i')
    } else {
        r.expect(&["with", "function"])?;
        (Some((r.object_name()?, argument_types(r)?)), 'f')
    };
    let context = if r.accept(&["as", "implicit"]) {
        'i'
    } else if r.accept(&["as", "assignment"]) {
        'a'
    } else {
        'e'
    };
    Ok(CastDefinition { types, function, method, context })
}

/// `([IN] [name] type, …)`, if it is written.
fn argument_types(r: &mut Reader<'_>) -> Result<Option<Vec<ast::DataType>>> {
    if !r.accept_token(&Token::LParen) {
        return Ok(None);
    }
    let mut types = vec![];
    while !r.accept_token(&Token::RParen) {
        if !types.is_empty() {
            r.expect_token(&Token::Comma)?;
        }
        r.accept(&["in"]);
        let mut ahead = *r;
        if ahead.data_type().is_err() || !matches!(ahead.peek(), Some(Token::Comma | Token::RParen)) {
            r.name()?;
        }
        types.push(r.data_type()?);
    }
    Ok(Some(types))
}

fn change(r: &mut Reader<'_>, kind: AbsentKind) -> Result<ObjectChange> {
    if r.accept(&["owner", "to"]) {
        return r.name().map(ObjectChange::Owner);
    }
    if r.accept(&["set", "schema"]) {
        return r.name().map(ObjectChange::Schema);
    }
    if kind.form == AbsentForm::Operator {
        r.expect(&["set"])?;
        return attributes(r).map(ObjectChange::Set);
    }
    if r.accept(&["rename", "to"]) {
        return r.name().map(ObjectChange::Rename);
    }
    if kind.words == "text search dictionary" { attributes(r).map(ObjectChange::Set) } else { mapping(r) }
}

fn mapping(r: &mut Reader<'_>) -> Result<ObjectChange> {
    if r.accept(&["drop", "mapping"]) {
        let if_exists = r.accept(&["if", "exists"]);
        r.expect(&["for"])?;
        return Ok(ObjectChange::Mapping(r.names()?, MappingChange::Drop(if_exists)));
    }
    let adds = r.accept(&["add"]);
    r.expect(if adds { &["mapping"][..] } else { &["alter", "mapping"][..] })?;
    let mut tokens = vec![];
    if adds || r.word() != Some("replace") {
        r.expect(&["for"])?;
        tokens = r.names()?;
    }
    if !adds && r.accept(&["replace"]) {
        let old = r.object_name()?;
        r.expect(&["with"])?;
        return Ok(ObjectChange::Mapping(tokens, MappingChange::Replace(old, r.object_name()?)));
    }
    r.expect(&["with"])?;
    let dictionaries = r.object_names()?;
    Ok(ObjectChange::Mapping(tokens, if adds { MappingChange::Add(dictionaries) } else { MappingChange::Alter(dictionaries) }))
}
