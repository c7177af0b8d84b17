//! Databases and roles.

use sqlparser::tokenizer::Token;

use super::object::name_action;
use super::region;
use super::rights::{RightsStatement, SettingOf, database_limit, group_members, role, role_options, roles, stored_setting};
use crate::error::Result;
use crate::front::statement::*;
use crate::front::tokens::Reader;

pub(super) fn create_role(r: &mut Reader<'_>) -> Result<Ddl> {
    let user = r.word_at(1) == Some("user");
    r.at += 2;
    let name = role(r)?;
    Ok(Ddl::CreateRole { user, name, options: role_options(r, true)? })
}

pub(super) fn alter_role(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let name = if r.accept(&["all"]) { None } else { Some(role(r)?) };
    let database = if r.accept(&["in", "database"]) { Some(r.name()?) } else { None };
    let in_database = database.is_some();
    if let Some(setting) = stored_setting(r, SettingOf::Role(name.clone(), database))? {
        return Ok(setting);
    }
    let Some(name) = name.filter(|_| !in_database) else { return r.error() };
    if r.accept(&["rename", "to"]) {
        return Ok(Ddl::RenameRole { name, to: role(r)? });
    }
    if let Some(members) = group_members(r, &name)? {
        return Ok(members);
    }
    Ok(Ddl::AlterRole { name, options: role_options(r, false)? })
}

pub(super) fn create_database(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    let name = r.name()?;
    r.accept(&["with"]);
    let mut options = Vec::new();
    while !r.done() {
        if region::database_option(r, &mut options)? {
            continue;
        }
        let mut option = r.name()?;
        if option == "connection" {
            r.expect(&["limit"])?;
            option = "connection limit".into();
        }
        r.accept_token(&Token::Eq);
        let value = match r.peek() {
            Some(Token::Number(n, _)) => {
                r.at += 1;
                n.clone()
            }
            Some(Token::Minus) => r.integer()?.to_string(),
            Some(Token::Word(_)) => r.name()?,
            _ => r.string()?,
        };
        options.push((option, value));
    }
    Ok(Ddl::CreateDatabase { name, if_not_exists, options })
}

pub(super) fn drop_database(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let if_exists = r.accept(&["if", "exists"]);
    let name = r.name()?;
    r.accept(&["with"]);
    let mut force = false;
    if r.accept_token(&Token::LParen) {
        r.expect(&["force"])?;
        r.expect_token(&Token::RParen)?;
        force = true;
    }
    Ok(Ddl::DropDatabase { if_exists, name, force })
}

pub(super) fn alter_database(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let name = r.name()?;
    if let Some(regions) = region::of_database(r, &name)? {
        return Ok(regions);
    }
    if let Some(setting) = stored_setting(r, SettingOf::Database(name.clone()))? {
        return Ok(region::local_reads_or_setting(setting));
    }
    if let Some(limit) = database_limit(r, &name)? {
        return Ok(limit);
    }
    if r.accept(&["with", "is_template"]) || r.accept(&["is_template"]) {
        r.accept_token(&Token::Eq);
        let Some(is_template) = truth_value(r) else { return r.error() };
        return Ok(Ddl::Rights(Box::new(RightsStatement::DatabaseTemplate { name, is_template, is_update: false })));
    }
    Ok(Ddl::AlterDatabase { name, action: name_action(r, "ALTER DATABASE")? })
}

fn truth_value(r: &mut Reader<'_>) -> Option<bool> {
    [("true", true), ("on", true), ("false", false), ("off", false)].into_iter().find(|(word, _)| r.accept(&[*word])).map(|found| found.1)
}

/// `UPDATE pg_catalog.pg_database SET datistemplate = … WHERE datname = 'template1'`, which `pg_dump --clean` writes before it drops a template.
pub(in crate::front) fn update_of_template(outer: &mut Reader<'_>) -> Option<Statement> {
    let r = &mut Reader::new(outer.source, outer.rest());
    let names_catalog = r.accept(&["update", "pg_catalog"]) && r.accept_token(&Token::Period);
    (names_catalog && r.accept(&["pg_database", "set", "datistemplate"]) && r.accept_token(&Token::Eq)).then_some(())?;
    let is_template = truth_value(r)?;
    (r.accept(&["where", "datname"]) && r.accept_token(&Token::Eq)).then_some(())?;
    let name = r.string().ok().filter(|_| r.done())?;
    let ddl = Ddl::Rights(Box::new(RightsStatement::DatabaseTemplate { name, is_template, is_update: true }));
    let weight = crate::front::lex::weight(outer.rest());
    outer.at = outer.tokens.len();
    Some(Statement::Ddl(Ast::new(ddl, weight)))
}

pub(super) fn drop_role(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let if_exists = r.accept(&["if", "exists"]);
    Ok(Ddl::DropRole { if_exists, names: roles(r)? })
}
