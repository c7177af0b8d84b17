//! Columns and constraints, for CREATE TABLE and ALTER TABLE alike.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::advice;
use super::index::exclusion;
use super::parts::{in_element, index_parameters, name_list, parenthesised_expr, plain_expr};
use super::sequence::sequence_options;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::*;
use crate::front::tokens::Reader;
use crate::grammar::CloneTree;

/// What [`Rule::ForeignWith`] says beyond a plain foreign key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ForeignClauses {
    /// PERIOD stands before the last referencing column.
    pub period: bool,
    /// PERIOD stands before the last referenced column.
    pub referenced_period: bool,
    /// NOT ENFORCED
    pub not_enforced: bool,
}

/// A column: name, type, and what follows.
pub(super) fn column(r: &mut Reader<'_>) -> Result<ColumnDefinition> {
    let name = r.name()?;
    let ty = in_element(r, |inner| inner.data_type())?;
    column_rest(r, name, ty)
}

/// `name [WITH OPTIONS] …`: a column that has its type from elsewhere.
pub(super) fn typed_column(r: &mut Reader<'_>) -> Result<ColumnDefinition> {
    let name = r.name()?;
    r.accept(&["with", "options"]);
    column_rest(r, name, ast::DataType::Unspecified)
}

fn column_rest(r: &mut Reader<'_>, name: String, ty: ast::DataType) -> Result<ColumnDefinition> {
    let mut column = ColumnDefinition { name, ty, collation: None, properties: vec![] };
    properties(r, &mut column)?;
    Ok(column)
}

/// What follows a column's type.
pub(super) fn properties(r: &mut Reader<'_>, column: &mut ColumnDefinition) -> Result<()> {
    let mut said_enforced = false;
    while !r.done() && !matches!(r.peek(), Some(Token::Comma | Token::RParen)) {
        let start = r.at;
        if let Some(enforced) = enforcement(r) {
            let last = match column.properties.last_mut() {
                Some(ColumnProperty::Constraint(constraint)) => Some(&mut constraint.rule),
                _ => None,
            };
            let message = if std::mem::replace(&mut said_enforced, true) {
                "multiple ENFORCED/NOT ENFORCED clauses not allowed".to_owned()
            } else if last.is_some_and(|rule| enforce(rule, enforced)) {
                continue;
            } else {
                format!("misplaced {}ENFORCED clause", if enforced { "" } else { "NOT " })
            };
            return Err(r.source.at(SqlError::new(SqlState::SYNTAX_ERROR, message), r.tokens[start].span));
        }
        if r.accept(&["collate"]) {
            column.collation = Some(r.object_name()?);
        } else if matches!(r.word(), Some("storage" | "compression")) {
            column.properties.extend(advice::of_column(r)?.map(ColumnProperty::Harmless));
        } else if !privacy_of_last(r, &mut column.properties) && !timing_of_last(r, &mut column.properties)? {
            let name = if r.accept(&["constraint"]) { Some(r.name()?) } else { None };
            let property = property(r, name.clone(), &column.name)?;
            let no_inherit = matches!(property, ColumnProperty::NotNull) && r.accept(&["no", "inherit"]);
            if matches!(property, ColumnProperty::NotNull) && (name.is_some() || no_inherit) {
                let rule = Rule::NotNull { column: column.name.clone(), is_table_constraint: false };
                column.properties.push(ColumnProperty::Constraint(ConstraintDefinition { no_inherit, ..constraint(name, rule) }));
            }
            column.properties.push(property);
            said_enforced = false;
        }
    }
    Ok(())
}

/// `[NOT] ENFORCED`, if that comes next.
pub(super) fn enforcement(r: &mut Reader<'_>) -> Option<bool> {
    if r.accept(&["enforced"]) { Some(true) } else { r.accept(&["not", "enforced"]).then_some(false) }
}

/// Applies `[NOT] ENFORCED` to a rule. `false`: it is neither a check nor a foreign key.
fn enforce(rule: &mut Rule, enforced: bool) -> bool {
    match rule {
        Rule::Check(expr) if !enforced => *rule = Rule::UnenforcedCheck(expr.clone_tree()),
        Rule::Foreign(key) if !enforced => {
            *rule = Rule::ForeignWith(key.clone(), ForeignClauses { not_enforced: true, ..Default::default() })
        }
        Rule::ForeignWith(_, clauses) => clauses.not_enforced = !enforced,
        Rule::Check(_) | Rule::UnenforcedCheck(_) | Rule::Foreign(_) => {}
        _ => return false,
    }
    true
}

/// `(a, b WITHOUT OVERLAPS)` if `of_key`, else `(a, PERIOD b)`: the names, and whether the last one is so marked.
fn columns_with_period(r: &mut Reader<'_>, of_key: bool) -> Result<(Vec<String>, bool)> {
    r.expect_token(&Token::LParen)?;
    let mut names = vec![];
    loop {
        let is_before_name = matches!(r.tokens.get(r.at + 1).map(|next| &next.token), Some(Token::Word(_)));
        let period = !of_key && !names.is_empty() && is_before_name && r.accept(&["period"]);
        names.push(r.name()?);
        let is_marked = period || of_key && r.accept(&["without", "overlaps"]);
        if is_marked || !r.accept_token(&Token::Comma) {
            return r.expect_token(&Token::RParen).map(|()| (names, is_marked));
        }
    }
}

/// `NO INHERIT` belongs to the check before it.
fn privacy_of_last(r: &mut Reader<'_>, properties: &mut [ColumnProperty]) -> bool {
    match properties.last_mut() {
        Some(ColumnProperty::Constraint(constraint)) => privacy(r, constraint),
        _ => false,
    }
}

fn privacy(r: &mut Reader<'_>, constraint: &mut ConstraintDefinition) -> bool {
    let said = matches!(constraint.rule, Rule::Check(_) | Rule::UnenforcedCheck(_) | Rule::NotNull { .. }) && r.accept(&["no", "inherit"]);
    constraint.no_inherit |= said;
    said
}

/// `[NOT] DEFERRABLE` and `INITIALLY …` belong to the constraint before them.
fn timing_of_last(r: &mut Reader<'_>, properties: &mut [ColumnProperty]) -> Result<bool> {
    let deferrable = r.word() == Some("deferrable") || r.word() == Some("not") && r.word_at(1) == Some("deferrable");
    if !deferrable && r.word() != Some("initially") {
        return Ok(false);
    }
    let Some(ColumnProperty::Constraint(constraint)) = properties.last_mut() else {
        let words = if r.word() == Some("initially") { r.word_at(1).map(|w| format!("INITIALLY {}", w.to_uppercase())) } else { None };
        let clause = words.unwrap_or_else(|| if r.word() == Some("not") { "NOT DEFERRABLE".into() } else { "DEFERRABLE".into() });
        let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("misplaced {clause} clause"));
        return Err(r.source.at(error, r.tokens[r.at].span));
    };
    timing(r, constraint)
}

/// One word group of a constraint's timing.
fn timing(r: &mut Reader<'_>, constraint: &mut ConstraintDefinition) -> Result<bool> {
    let said = constraint.deferrable.is_some() && !constraint.initially_deferred;
    if said && (r.word() == Some("deferrable") || r.word() == Some("not") && r.word_at(1) == Some("deferrable")) {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, "multiple DEFERRABLE/NOT DEFERRABLE clauses not allowed");
        return Err(r.source.at(error, r.tokens[r.at].span));
    }
    if r.accept(&["deferrable"]) {
        constraint.deferrable = Some(true);
    } else if r.accept(&["not", "deferrable"]) {
        constraint.deferrable = Some(false);
    } else if r.accept(&["initially", "deferred"]) {
        constraint.initially_deferred = true;
        constraint.deferrable.get_or_insert(true);
    } else if !r.accept(&["initially", "immediate"]) {
        return Ok(false);
    }
    if constraint.initially_deferred && constraint.deferrable == Some(false) {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, "constraint declared INITIALLY DEFERRED must be DEFERRABLE");
        return Err(r.source.at(error, r.tokens[r.at - 1].span));
    }
    Ok(true)
}

fn property(r: &mut Reader<'_>, name: Option<String>, column: &str) -> Result<ColumnProperty> {
    if r.accept(&["not", "null"]) {
        return Ok(ColumnProperty::NotNull);
    }
    if r.accept(&["null"]) {
        return Ok(ColumnProperty::Null);
    }
    if r.accept(&["default"]) {
        return Ok(ColumnProperty::Default(plain_expr(r)?));
    }
    if r.accept(&["generated"]) {
        return generated(r);
    }
    let own = || vec![column.to_owned()];
    let rule = if r.accept(&["primary", "key"]) {
        key_parameters(r, KeyDefinition { primary: true, columns: own(), ..KeyDefinition::default() })?
    } else if r.accept(&["unique"]) {
        let nulls_not_distinct = nulls_not_distinct(r);
        key_parameters(r, KeyDefinition { nulls_not_distinct, columns: own(), ..KeyDefinition::default() })?
    } else if r.accept(&["check"]) {
        Rule::Check(parenthesised_expr(r)?)
    } else if r.accept(&["references"]) {
        references(r, (own(), false))?
    } else {
        return r.error();
    };
    Ok(ColumnProperty::Constraint(constraint(name, rule)))
}

fn constraint(name: Option<String>, rule: Rule) -> ConstraintDefinition {
    ConstraintDefinition { name, rule, deferrable: None, initially_deferred: false, not_valid: false, no_inherit: false }
}

/// What follows GENERATED.
fn generated(r: &mut Reader<'_>) -> Result<ColumnProperty> {
    let always = generation_time(r)?;
    r.expect(&["as"])?;
    if r.accept(&["identity"]) {
        return Ok(ColumnProperty::Identity { always, options: identity_options(r)? });
    }
    let expr = parenthesised_expr(r)?;
    if !always {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, "for a generated column, GENERATED ALWAYS must be specified");
        return Err(r.source.at(error, r.tokens[r.at - 1].span));
    }
    if r.accept(&["stored"]) {
        return Ok(ColumnProperty::Generated(expr));
    }
    r.accept(&["virtual"]);
    Ok(ColumnProperty::Virtual(expr))
}

/// `ALWAYS` or `BY DEFAULT`
pub(super) fn generation_time(r: &mut Reader<'_>) -> Result<bool> {
    if r.accept(&["by", "default"]) {
        return Ok(false);
    }
    r.expect(&["always"]).map(|()| true)
}

/// The options of an identity's sequence, in parentheses, if there are any.
pub(super) fn identity_options(r: &mut Reader<'_>) -> Result<Vec<SequenceOption>> {
    if !r.accept_token(&Token::LParen) {
        return Ok(vec![]);
    }
    let options = sequence_options(r)?;
    r.expect_token(&Token::RParen)?;
    Ok(options)
}

pub(super) fn nulls_not_distinct(r: &mut Reader<'_>) -> bool {
    r.accept(&["nulls", "not", "distinct"]) || {
        r.accept(&["nulls", "distinct"]);
        false
    }
}

/// What stands behind the columns of a key.
fn key_parameters(r: &mut Reader<'_>, mut key: KeyDefinition) -> Result<Rule> {
    let is_sharded = r.accept(&["using", "hash"]);
    if r.accept(&["include"]) {
        key.include = name_list(r)?;
    }
    key.with = index_parameters(r, is_sharded)?;
    if r.accept(&["using", "index", "tablespace"]) {
        key.tablespace = Some(r.name()?);
    }
    Ok(Rule::Key(key))
}

/// What follows REFERENCES.
fn references(r: &mut Reader<'_>, (columns, period): (Vec<String>, bool)) -> Result<Rule> {
    let target = r.object_name()?;
    let (referenced, referenced_period) = if r.peek() == Some(&Token::LParen) { columns_with_period(r, false)? } else { (vec![], false) };
    let mut match_full = false;
    if r.accept(&["match"]) {
        if r.word() == Some("partial") {
            let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "MATCH PARTIAL not yet implemented");
            return Err(r.source.at(error, r.tokens[r.at - 1].span));
        }
        match_full = r.accept(&["full"]);
        if !match_full {
            r.expect(&["simple"])?;
        }
    }
    let (mut on_delete, mut on_update) = (ast::ReferentialAction::NoAction, ast::ReferentialAction::NoAction);
    let mut set_on_delete = vec![];
    while r.word() == Some("on") {
        r.at += 1;
        if r.accept(&["delete"]) {
            (on_delete, set_on_delete) = action(r)?;
        } else {
            r.expect(&["update"])?;
            let (action, columns) = action(r)?;
            if !columns.is_empty() {
                let message = format!("a column list with {action} is only supported for ON DELETE actions");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            on_update = action;
        }
    }
    let key = ForeignDefinition { columns, target, referenced, match_full, on_delete, set_on_delete, on_update };
    let clauses = ForeignClauses { period, referenced_period, not_enforced: false };
    Ok(if clauses == ForeignClauses::default() { Rule::Foreign(key) } else { Rule::ForeignWith(key, clauses) })
}

/// What happens, and to which columns if not to all.
fn action(r: &mut Reader<'_>) -> Result<(ast::ReferentialAction, Vec<String>)> {
    use ast::ReferentialAction as Action;
    let words: [(&[&str], Action); 5] = [
        (&["no", "action"], Action::NoAction),
        (&["restrict"], Action::Restrict),
        (&["cascade"], Action::Cascade),
        (&["set", "null"], Action::SetNull),
        (&["set", "default"], Action::SetDefault),
    ];
    let Some((_, action)) = words.into_iter().find(|(words, _)| r.accept(words)) else { return r.error() };
    let sets = matches!(action, Action::SetNull | Action::SetDefault);
    let columns = if sets && r.peek() == Some(&Token::LParen) { name_list(r)? } else { vec![] };
    Ok((action, columns))
}

/// Whether a table constraint begins here, rather than a column.
pub(super) fn is_constraint(r: &Reader<'_>) -> bool {
    let parenthesis = |n: usize| r.tokens.get(r.at + n).is_some_and(|t| t.token == Token::LParen);
    match r.word() {
        Some("constraint" | "foreign" | "primary" | "unique" | "check") => true,
        Some("not") => r.word_at(1) == Some("null"),
        // `exclude` may be a column's name.
        Some("exclude") => parenthesis(1) || r.word_at(1) == Some("using"),
        _ => false,
    }
}

/// A table constraint.
pub(super) fn table_constraint(r: &mut Reader<'_>) -> Result<ConstraintDefinition> {
    let name = if r.accept(&["constraint"]) { Some(r.name()?) } else { None };
    let primary = r.word() == Some("primary");
    let rule = if r.accept(&["primary", "key"]) || r.accept(&["unique"]) {
        if r.accept(&["using", "index"]) {
            Rule::UsingIndex { primary, index: r.name()? }
        } else {
            let nulls_not_distinct = !primary && nulls_not_distinct(r);
            let (columns, without_overlaps) = columns_with_period(r, true)?;
            match key_parameters(r, KeyDefinition { primary, nulls_not_distinct, columns, ..KeyDefinition::default() })? {
                Rule::Key(key) if without_overlaps => Rule::TemporalKey(key),
                plain => plain,
            }
        }
    } else if r.accept(&["not", "null"]) {
        Rule::NotNull { column: r.name()?, is_table_constraint: true }
    } else if r.accept(&["check"]) {
        Rule::Check(parenthesised_expr(r)?)
    } else if r.accept(&["foreign", "key"]) {
        let columns = columns_with_period(r, false)?;
        r.expect(&["references"])?;
        references(r, columns)?
    } else if r.accept(&["exclude"]) {
        Rule::Exclude(Box::new(exclusion(r)?))
    } else {
        return r.error();
    };
    let mut constraint = constraint(name, rule);
    loop {
        if r.accept(&["not", "valid"]) {
            constraint.not_valid = true;
        } else if let Some(enforced) = enforcement(r) {
            if !enforce(&mut constraint.rule, enforced) {
                let kind = match &constraint.rule {
                    Rule::NotNull { .. } => "NOT NULL",
                    Rule::Exclude(_) => "EXCLUDE",
                    _ if primary => "PRIMARY KEY",
                    _ => "UNIQUE",
                };
                let message = format!("{kind} constraints cannot be marked {}ENFORCED", if enforced { "" } else { "NOT " });
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
        } else if !privacy(r, &mut constraint) && !timing(r, &mut constraint)? {
            return Ok(constraint);
        }
    }
}
