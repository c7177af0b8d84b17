//! ALTER of relations: TABLE, INDEX, VIEW, MATERIALIZED VIEW, SEQUENCE.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::advice::{self, cluster_on, of_index_column, replica_identity, reset_of_column, without_cluster};
use super::column::{column, enforcement, generation_time, identity_options, is_constraint, table_constraint};
use super::partition::bound;
use super::parts::{cascade, in_element, parameter_names, parameters, parenthesised_expr};
use super::region::{configure, locality};
use super::sequence::{sequence_option, sequence_options};
use super::unsupported;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;

pub(super) fn alter_relation(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 1;
    let words: [(&[&str], RelationWord); 5] = [
        (&["table"], RelationWord::Table),
        (&["index"], RelationWord::Index),
        (&["view"], RelationWord::View),
        (&["materialized", "view"], RelationWord::MaterializedView),
        (&["sequence"], RelationWord::Sequence),
    ];
    let Some((_, object)) = words.into_iter().find(|(words, _)| r.accept(words)) else { return r.error() };
    let if_exists = r.accept(&["if", "exists"]);
    let only = object == RelationWord::Table && r.accept(&["only"]);
    let name = r.object_name()?;
    r.accept_token(&Token::Mul);
    let of_table = if object == RelationWord::Index && r.accept_token(&Token::AtSign) { Some(r.name()?) } else { None };
    let change = match r.word() {
        Some("split") => Some(BorderChange::Split),
        Some("unsplit") => Some(BorderChange::Unsplit),
        _ => None,
    };
    if let Some(change) = change {
        r.at += 1;
        let index = match (object, of_table) {
            (RelationWord::Table, _) => None,
            (RelationWord::Index, Some(index)) => Some(IndexName::OfTable(index)),
            (RelationWord::Index, None) => Some(IndexName::Itself),
            _ => return r.error(),
        };
        let rows = if change == BorderChange::Unsplit && r.accept(&["all"]) {
            vec![]
        } else {
            r.expect(&["at"])?;
            split_rows(r)?
        };
        return Ok(Ddl::SplitAt { relation: name, index, change, rows });
    }
    if r.word() == Some("configure") {
        let of = match object {
            RelationWord::Table => ZoneTarget::Table(name),
            RelationWord::Index => ZoneTarget::Index { name, index: of_table },
            _ => return r.error(),
        };
        return configure(r, of);
    }
    let renames = matches!(r.word(), Some("rename" | "set" | "owner")) && r.word_at(1) != Some("by");
    if object == RelationWord::Sequence && !renames {
        return Ok(Ddl::AlterSequence { if_exists, name, options: sequence_options(r)? });
    }
    let mut actions = vec![];
    loop {
        actions.push(action(r, object)?);
        if !r.accept_token(&Token::Comma) {
            return Ok(Ddl::AlterTable { object, if_exists, only, name, actions });
        }
    }
}

fn split_rows(r: &mut Reader<'_>) -> Result<Vec<Vec<ast::Expr>>> {
    r.expect(&["values"])?;
    let mut rows = vec![];
    loop {
        let mut row = vec![];
        r.expect_token(&Token::LParen)?;
        loop {
            row.push(in_element(r, |inner| inner.expr())?);
            if !r.accept_token(&Token::Comma) {
                break;
            }
        }
        r.expect_token(&Token::RParen)?;
        rows.push(row);
        if !r.accept_token(&Token::Comma) {
            return Ok(rows);
        }
    }
}

fn action(r: &mut Reader<'_>, object: RelationWord) -> Result<AlterAction> {
    if let Some(action) = super::trigger::firing_action(r)? {
        return Ok(action);
    }
    match r.word() {
        Some("add") => add(r),
        Some("drop") => drop(r),
        Some("alter") => alter(r),
        Some("rename") => rename(r),
        Some("set") => set(r),
        Some("reset") => {
            r.at += 1;
            Ok(AlterAction::ResetParameters(parameter_names(r)?))
        }
        Some("validate") => {
            r.at += 1;
            r.expect(&["constraint"])?;
            Ok(AlterAction::ValidateConstraint(r.name()?))
        }
        Some("owner") => {
            r.at += 1;
            r.expect(&["to"])?;
            Ok(AlterAction::OwnerTo(r.name()?))
        }
        Some("cluster") => {
            r.at += 1;
            cluster_on(r).map(AlterAction::Harmless)
        }
        Some("replica") => {
            r.at += 1;
            replica_identity(r).map(AlterAction::Harmless)
        }
        Some("attach") => {
            r.expect(&["attach", "partition"])?;
            let name = r.object_name()?;
            if object == RelationWord::Index {
                return Ok(AlterAction::AttachIndex(name));
            }
            Ok(AlterAction::AttachPartition { name, bound: bound(r)? })
        }
        Some("detach") => {
            r.expect(&["detach", "partition"])?;
            let name = r.object_name()?;
            let how = if r.accept(&["concurrently"]) {
                Detach::Concurrently
            } else if r.accept(&["finalize"]) {
                Detach::Finalize
            } else {
                Detach::AtOnce
            };
            Ok(AlterAction::DetachPartition { name, how })
        }
        Some("enable" | "disable" | "force" | "no") if row_security(r).is_some() => match row_security(r) {
            Some((words, force, on)) => {
                r.at += words;
                Ok(AlterAction::RowSecurity { force, on })
            }
            None => r.error(),
        },
        Some("inherit") => {
            r.at += 1;
            Ok(AlterAction::Inherit(r.object_name()?))
        }
        Some("no") if r.word_at(1) == Some("inherit") => {
            r.at += 2;
            Ok(AlterAction::NoInherit(r.object_name()?))
        }
        Some(first @ ("enable" | "disable" | "force" | "no" | "of" | "not" | "depends")) => {
            let table = if object == RelationWord::Index { "INDEX" } else { "TABLE" };
            let second = r.word_at(1).unwrap_or("");
            unsupported(r, format!("ALTER {table} … {} {}", first.to_uppercase(), second.to_uppercase()).trim_end())
        }
        _ => r.error(),
    }
}

/// `ENABLE ROW LEVEL SECURITY` and its like: how many words, whether FORCE is meant, on or off.
fn row_security(r: &Reader<'_>) -> Option<(usize, bool, bool)> {
    let forms: [(&[&str], bool, bool); 4] =
        [(&["enable"], false, true), (&["disable"], false, false), (&["force"], true, true), (&["no", "force"], true, false)];
    forms.into_iter().find_map(|(first, force, on)| {
        let mut ahead = *r;
        (ahead.accept(first) && ahead.accept(&["row", "level", "security"])).then_some((first.len() + 3, force, on))
    })
}

fn add(r: &mut Reader<'_>) -> Result<AlterAction> {
    r.at += 1;
    if r.word() != Some("column") && is_constraint(r) {
        return Ok(AlterAction::AddConstraint(Box::new(table_constraint(r)?)));
    }
    r.accept(&["column"]);
    let if_not_exists = r.accept(&["if", "not", "exists"]);
    Ok(AlterAction::AddColumn { if_not_exists, column: Box::new(column(r)?) })
}

fn drop(r: &mut Reader<'_>) -> Result<AlterAction> {
    r.at += 1;
    if r.accept(&["constraint"]) {
        let if_exists = r.accept(&["if", "exists"]);
        return Ok(AlterAction::DropConstraint { if_exists, name: r.name()?, cascade: cascade(r) });
    }
    r.accept(&["column"]);
    let if_exists = r.accept(&["if", "exists"]);
    Ok(AlterAction::DropColumn { if_exists, name: r.name()?, cascade: cascade(r) })
}

fn rename(r: &mut Reader<'_>) -> Result<AlterAction> {
    r.at += 1;
    if r.accept(&["to"]) {
        return Ok(AlterAction::RenameTo(r.name()?));
    }
    if r.accept(&["constraint"]) {
        let from = r.name()?;
        r.expect(&["to"])?;
        return Ok(AlterAction::RenameConstraint { from, to: r.name()? });
    }
    r.accept(&["column"]);
    let from = r.name()?;
    r.expect(&["to"])?;
    Ok(AlterAction::RenameColumn { from, to: r.name()? })
}

/// SET of the relation itself.
fn set(r: &mut Reader<'_>) -> Result<AlterAction> {
    r.at += 1;
    if r.peek() == Some(&Token::LParen) {
        return Ok(AlterAction::SetParameters(parameters(r)?));
    }
    if r.accept(&["schema"]) {
        return Ok(AlterAction::SetSchema(r.name()?));
    }
    if r.accept(&["locality"]) {
        return Ok(AlterAction::SetLocality(locality(r)?));
    }
    if r.accept(&["logged"]) {
        return Ok(AlterAction::SetLogged(true));
    }
    if r.accept(&["unlogged"]) {
        return Ok(AlterAction::SetLogged(false));
    }
    if r.accept(&["without", "cluster"]) {
        return Ok(AlterAction::Harmless(without_cluster()));
    }
    if r.accept(&["without", "oids"]) {
        return Ok(AlterAction::Harmless(Advice::idle("SET WITHOUT OIDS")));
    }
    let what = if r.accept(&["access", "method"]) {
        "SET ACCESS METHOD"
    } else {
        r.expect(&["tablespace"])?;
        "SET TABLESPACE"
    };
    r.name()?;
    r.accept(&["nowait"]);
    Ok(AlterAction::Harmless(Advice::idle(what)))
}

fn alter(r: &mut Reader<'_>) -> Result<AlterAction> {
    r.at += 1;
    if r.accept(&["constraint"]) {
        return alter_constraint(r);
    }
    r.accept(&["column"]);
    // ALTER INDEX … ALTER COLUMN names the column by number.
    if let Some(Token::Number(..)) = r.peek() {
        let column = r.integer()?;
        return of_index_column(r, column).map(AlterAction::Harmless);
    }
    let name = r.name()?;
    Ok(AlterAction::AlterColumn { name, change: column_change(r)? })
}

fn alter_constraint(r: &mut Reader<'_>) -> Result<AlterAction> {
    let name = r.name()?;
    let (mut timing, mut enforced, mut inherit) = (None, None, None);
    loop {
        let start = r.at;
        if let Some(said) = enforcement(r) {
            if enforced.replace(said) == Some(!said) {
                return Err(r.source.at(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting constraint properties"), r.tokens[start].span));
            }
        } else if r.accept(&["inherit"]) || r.accept(&["no", "inherit"]) {
            inherit = Some(r.at == start + 1);
        } else {
            let said = deferrability(r)?;
            if r.at == start {
                break;
            }
            timing = Some(said);
        }
    }
    if enforced.is_some() || inherit.is_some() {
        return Ok(AlterAction::AlterConstraintOptions { name, timing, enforced, inherit });
    }
    let (deferrable, initially_deferred) = timing.unwrap_or_default();
    Ok(AlterAction::AlterConstraint { name, deferrable, initially_deferred })
}

/// Whether DEFERRABLE and INITIALLY DEFERRED follow.
pub(super) fn deferrability(r: &mut Reader<'_>) -> Result<(bool, bool)> {
    let (mut deferrable, mut initially_deferred, mut never) = (false, false, false);
    loop {
        if r.accept(&["deferrable"]) {
            deferrable = true;
        } else if r.accept(&["not", "deferrable"]) {
            (deferrable, initially_deferred, never) = (false, false, true);
        } else if r.accept(&["initially", "deferred"]) {
            if never {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, "constraint declared INITIALLY DEFERRED must be DEFERRABLE");
                return Err(r.source.at(error, r.tokens[r.at - 2].span));
            }
            (deferrable, initially_deferred) = (true, true);
        } else if r.accept(&["initially", "immediate"]) {
            initially_deferred = false;
        } else {
            return Ok((deferrable, initially_deferred));
        }
    }
}

fn column_change(r: &mut Reader<'_>) -> Result<ColumnChange> {
    match r.word() {
        Some("drop") => {
            r.at += 1;
            if r.accept(&["not", "null"]) {
                return Ok(ColumnChange::NotNull(false));
            }
            if r.accept(&["default"]) {
                return Ok(ColumnChange::Default(None));
            }
            if r.accept(&["identity"]) {
                return Ok(ColumnChange::DropIdentity { if_exists: r.accept(&["if", "exists"]) });
            }
            r.expect(&["expression"])?;
            Ok(ColumnChange::DropExpression { if_exists: r.accept(&["if", "exists"]) })
        }
        Some("add") => {
            r.expect(&["add", "generated"])?;
            let always = generation_time(r)?;
            r.expect(&["as", "identity"])?;
            Ok(ColumnChange::AddIdentity { always, options: identity_options(r)? })
        }
        Some("type") => {
            r.at += 1;
            new_type(r)
        }
        Some("reset") => {
            r.at += 1;
            reset_of_column(r).map(ColumnChange::Harmless)
        }
        Some("set") => set_of_column(r),
        Some("restart") => identity_changes(r),
        _ => r.error(),
    }
}

fn new_type(r: &mut Reader<'_>) -> Result<ColumnChange> {
    let ty = in_element(r, |inner| inner.data_type())?;
    let collation = if r.accept(&["collate"]) { Some(r.object_name()?) } else { None };
    let using = if r.accept(&["using"]) { Some(Box::new(in_element(r, |inner| inner.expr())?)) } else { None };
    Ok(ColumnChange::Type { ty, collation, using })
}

fn set_of_column(r: &mut Reader<'_>) -> Result<ColumnChange> {
    let start = r.at;
    r.at += 1;
    if r.accept(&["not", "null"]) {
        return Ok(ColumnChange::NotNull(true));
    }
    if r.accept(&["default"]) {
        return Ok(ColumnChange::Default(Some(Box::new(in_element(r, |inner| inner.expr())?))));
    }
    if r.accept(&["data", "type"]) {
        return new_type(r);
    }
    if r.accept(&["statistics"]) {
        return Ok(ColumnChange::Statistics(if r.accept(&["default"]) { -1 } else { r.integer()? }));
    }
    if r.accept(&["expression", "as"]) {
        return parenthesised_expr(r).map(ColumnChange::SetExpression);
    }
    if let Some(advice) = advice::of_column(r)? {
        return Ok(ColumnChange::Harmless(advice));
    }
    r.at = start;
    identity_changes(r)
}

/// `SET GENERATED …`, `SET option`, `RESTART`, one after another.
fn identity_changes(r: &mut Reader<'_>) -> Result<ColumnChange> {
    let (mut always, mut options) = (None, vec![]);
    loop {
        if r.accept(&["set", "generated"]) {
            always = Some(generation_time(r)?);
        } else if r.word() == Some("restart") || r.accept(&["set"]) {
            match sequence_option(r)? {
                Some(option) => options.push(option),
                None => return r.error(),
            }
        } else {
            return Ok(ColumnChange::SetIdentity { always, options });
        }
    }
}
