//! Schemas, extensions, DROP, TRUNCATE, COMMENT.

use sqlparser::tokenizer::Token;

use super::parts::cascade;
use super::unsupported;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;

pub(super) fn create_schema(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = if r.word() == Some("authorization") { None } else { Some(r.name()?) };
    let owner = if r.accept(&["authorization"]) { Some(r.name()?) } else { None };
    if name.is_none() && owner.is_none() {
        return r.error();
    }
    if if_not_exists && r.word() == Some("create") {
        let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "CREATE SCHEMA IF NOT EXISTS cannot include schema elements");
        return Err(r.source.at(error, r.tokens[r.at].span));
    }
    let mut elements = vec![];
    while !r.done() {
        // Each element is a CREATE of its own; they follow each other without a sign between them.
        let end = (1..r.rest().len()).find(|n| is_create(r, *n)).unwrap_or(r.rest().len());
        let mut inner = Reader { source: r.source, tokens: &r.tokens[..r.at + end], at: r.at };
        if inner.word() != Some("create") {
            return r.error();
        }
        elements.push(super::read(&mut inner)?);
        inner.end()?;
        r.at = inner.at;
    }
    Ok(Ddl::CreateSchema(Box::new(CreateSchema { name, owner, if_not_exists, elements })))
}

fn is_create(r: &Reader<'_>, n: usize) -> bool {
    r.word_at(n) == Some("create") && matches!(r.word_at(n + 1), Some("table" | "view" | "index" | "unique" | "sequence"))
}

pub(super) fn alter_schema(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let name = r.name()?;
    Ok(Ddl::AlterSchema { name, action: name_action(r, "ALTER SCHEMA")? })
}

/// `RENAME TO` or `OWNER TO`
pub(super) fn name_action(r: &mut Reader<'_>, what: &str) -> Result<NameAction> {
    if r.accept(&["rename", "to"]) {
        return Ok(NameAction::Rename(r.name()?));
    }
    if r.accept(&["owner", "to"]) {
        return Ok(NameAction::Owner(r.name()?));
    }
    if matches!(r.word(), Some("set" | "reset" | "with" | "connection" | "refresh")) {
        return unsupported(r, &format!("{what} … {}", r.word().unwrap_or("").to_uppercase()));
    }
    r.error()
}

pub(super) fn create_extension(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = r.name()?;
    r.accept(&["with"]);
    let (mut schema, mut version, mut cascade) = (None, None, false);
    while !r.done() {
        if r.accept(&["schema"]) {
            schema = Some(r.name()?);
        } else if r.accept(&["version"]) {
            version = Some(if let Some(Token::Word(_)) = r.peek() { r.name()? } else { r.string()? });
        } else {
            r.expect(&["cascade"])?;
            cascade = true;
        }
    }
    let create = Box::new(CreateExtension { name, if_not_exists, schema, version });
    Ok(if cascade { Ddl::CreateExtensionCascade(create) } else { Ddl::CreateExtension(create) })
}

/// `ALTER EXTENSION name UPDATE [TO version]` or `SET SCHEMA schema`
pub(super) fn alter_extension(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let name = r.name()?;
    let action = if r.accept(&["update"]) {
        let version = match r.accept(&["to"]) {
            false => None,
            true if matches!(r.peek(), Some(Token::Word(_))) => Some(r.name()?),
            true => Some(r.string()?),
        };
        ExtensionAction::Update(version)
    } else if r.accept(&["set", "schema"]) {
        ExtensionAction::SetSchema(r.name()?)
    } else if matches!(r.word(), Some("add" | "drop")) {
        // What an extension brings is built in.
        return unsupported(r, &format!("ALTER EXTENSION … {}", r.word().unwrap_or("").to_uppercase()));
    } else {
        return r.error();
    };
    Ok(Ddl::AlterExtension { name, action })
}

pub(super) fn drop_objects(r: &mut Reader<'_>) -> Result<Ddl> {
    let start = r.at;
    r.at += 1;
    let words: [(&[&str], ObjectWord); 7] = [
        (&["table"], ObjectWord::Table),
        (&["view"], ObjectWord::View),
        (&["materialized", "view"], ObjectWord::MaterializedView),
        (&["sequence"], ObjectWord::Sequence),
        (&["index"], ObjectWord::Index),
        (&["schema"], ObjectWord::Schema),
        (&["extension"], ObjectWord::Extension),
    ];
    let Some((_, kind)) = words.into_iter().find(|(words, _)| r.accept(words)) else {
        r.at = start;
        return super::refuse_object(r, "DROP", 1);
    };
    let concurrently = kind == ObjectWord::Index && r.accept(&["concurrently"]);
    let if_exists = r.accept(&["if", "exists"]);
    let names = r.object_names()?;
    let cascade = cascade(r);
    if concurrently && (names.len() > 1 || cascade) {
        let what = if cascade { "CASCADE" } else { "multiple objects" };
        return unsupported(r, &format!("DROP INDEX CONCURRENTLY with {what}"));
    }
    Ok(Ddl::Drop(Box::new(DropObjects { kind, if_exists, names, cascade })))
}

pub(super) fn truncate(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    r.accept(&["table"]);
    let (mut tables, mut only) = (vec![], vec![]);
    loop {
        only.push(r.accept(&["only"]));
        tables.push(r.object_name()?);
        r.accept_token(&Token::Mul);
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    let restart = r.accept(&["restart", "identity"]);
    if !restart {
        r.accept(&["continue", "identity"]);
    }
    Ok(Ddl::Truncate(Box::new(Truncate { tables, only, restart, cascade: cascade(r) })))
}

pub(super) fn comment(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    r.expect(&["on"])?;
    let start = r.at;
    let mut object = r.name()?;
    match object.as_str() {
        "table" | "column" | "index" | "view" | "sequence" | "schema" | "database" | "constraint" | "role" | "extension" | "type"
        | "domain" | "tablespace" | "collation" | "statistics" | "publication" | "subscription" => {}
        "trigger" | "policy" => {
            let name = r.object_name()?;
            r.expect(&["on"])?;
            let on = Some(r.object_name()?);
            return comment_text(r).map(|comment| Ddl::Comment { object, name, on, comment });
        }
        "materialized" => {
            r.expect(&["view"])?;
            object = "materialized view".into();
        }
        _ => {
            r.at = start;
            return unsupported(r, &format!("COMMENT ON {}", object.to_uppercase()));
        }
    }
    let name = r.object_name()?;
    let on = if object == "constraint" {
        r.expect(&["on"])?;
        if r.word() == Some("domain") && matches!(r.tokens.get(r.at + 1).map(|t| &t.token), Some(Token::Word(w)) if w.value != "is") {
            r.at += 1;
            object = "domain constraint".into();
        }
        Some(r.object_name()?)
    } else {
        None
    };
    Ok(Ddl::Comment { object, name, on, comment: comment_text(r)? })
}

/// `IS 'text'` or `IS NULL`.
fn comment_text(r: &mut Reader<'_>) -> Result<Option<String>> {
    r.expect(&["is"])?;
    // An empty comment removes the old one, as NULL does.
    if r.accept(&["null"]) { Ok(None) } else { r.string().map(|text| Some(text).filter(|text| !text.is_empty())) }
}
