//! Dispatch on the leading words, and the statements that are mostly leading words.

use sqlparser::ast;
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

use super::Source;
use super::lex;
use super::settings::{modes, set, setting_name, show};
use super::statement::*;
use super::tokens::Reader;
use super::{copy, jobs, schema};
use crate::error::{Result, SqlError, SqlState};

/// Parses the tokens of one statement; all of them must be used.
pub(super) fn statement(source: &Source, tokens: &[TokenWithSpan]) -> Result<Statement> {
    let mut reader = Reader::new(source, tokens);
    let statement = dispatch(&mut reader)?;
    reader.end()?;
    Ok(statement)
}

/// Parses tokens that are one expression.
pub(super) fn whole_expression(source: &Source, tokens: &[TokenWithSpan]) -> Result<ast::Expr> {
    let mut reader = Reader::new(source, tokens);
    let expr = reader.expr()?;
    reader.end()?;
    Ok(expr)
}

fn dispatch(r: &mut Reader<'_>) -> Result<Statement> {
    let Some(word) = r.word() else {
        return if r.peek() == Some(&Token::LParen) { query(r) } else { r.error() };
    };
    match word {
        "select" | "with" => match schema::select_into(r)? {
            Some(creation) => Ok(creation),
            None => query(r),
        },
        "update" => schema::update_of_template(r).map_or_else(|| query(r), Ok),
        "values" | "table" | "insert" | "delete" | "merge" => query(r),
        "begin" | "start" | "commit" | "end" | "rollback" | "abort" | "savepoint" | "release" => transaction(r).map(Statement::Transaction),
        "set" => set(r),
        "show" | "pause" | "resume" | "cancel" if jobs::is_next(r) => jobs::statement(r),
        "show" => show(r),
        "reset" => {
            r.at += 1;
            if r.accept(&["all"]) {
                Ok(Statement::Session(Session::ResetAll))
            } else {
                Ok(Statement::Session(Session::Reset(setting_name(r)?)))
            }
        }
        "discard" => {
            r.at += 1;
            match r.name()?.as_str() {
                what @ ("all" | "plans" | "sequences" | "temp" | "temporary") => {
                    Ok(Statement::Session(Session::Discard(what.replace("temporary", "temp"))))
                }
                _ => {
                    r.at -= 1;
                    r.error()
                }
            }
        }
        "prepare" => prepare(r),
        "execute" => {
            r.at += 1;
            let name = r.name()?;
            let args = if r.peek() == Some(&Token::LParen) {
                r.at += 1;
                let args = r.exprs()?;
                r.expect_token(&Token::RParen)?;
                args
            } else {
                Vec::new()
            };
            Ok(Statement::Execute { name, args })
        }
        "deallocate" => {
            r.at += 1;
            r.accept(&["prepare"]);
            Ok(Statement::Deallocate(if r.accept(&["all"]) { None } else { Some(r.name()?) }))
        }
        "declare" => declare(r),
        "fetch" | "move" => fetch(r),
        "close" => {
            r.at += 1;
            Ok(Statement::Close(if r.accept(&["all"]) { None } else { Some(r.name()?) }))
        }
        "copy" => {
            r.at += 1;
            copy::copy(r)
        }
        "explain" => explain(r),
        "lock" => lock(r),
        "vacuum" => vacuum(r),
        "analyze" | "analyse" => {
            r.at += 1;
            if !r.accept(&["verbose"]) {
                maintenance_options(r, "ANALYZE", &["verbose", "skip_locked"])?;
            }
            Ok(Statement::Analyze { tables: analyzed_tables(r)? })
        }
        "checkpoint" => {
            r.at += 1;
            Ok(Statement::Checkpoint)
        }
        "create" | "alter" | "drop" | "comment" | "truncate" | "refresh" | "reindex" | "grant" | "revoke" | "reassign" => schema::ddl(r),
        "listen" | "unlisten" | "notify" => notification(r),
        "do" => do_block(r),
        "call" => call(r),
        "cluster" => cluster(r),
        "security" => security_label(r),
        "import" | "load" => Err(r.source.at(SqlError::unsupported(word.to_ascii_uppercase()), r.tokens[r.at].span)),
        _ => r.error(),
    }
}

/// A query, or a statement that modifies data.
pub(super) fn query(r: &mut Reader<'_>) -> Result<Statement> {
    let weight = lex::weight(r.rest());
    let (tree, as_of) = r.read(|p| Ok((p.statement()?, p.as_of.take())))?;
    let modifies = match &tree {
        ast::Statement::Query(q) => {
            matches!(&*q.body, ast::SetExpr::Insert(_) | ast::SetExpr::Update(_) | ast::SetExpr::Delete(_) | ast::SetExpr::Merge(_))
        }
        _ => true,
    };
    if modifies && as_of.is_some() {
        return Err(SqlError::unsupported("AS OF SYSTEM TIME in a statement that modifies data"));
    }
    let ast = Ast::new(tree, weight);
    Ok(if modifies { Statement::Dml(ast) } else { Statement::Query { ast, as_of: as_of.map(Box::new) } })
}

/// LISTEN, UNLISTEN and NOTIFY.
fn notification(r: &mut Reader<'_>) -> Result<Statement> {
    let word = r.name()?;
    if word == "unlisten" && r.accept_token(&Token::Mul) {
        return Ok(Statement::Unlisten);
    }
    let channel = r.read(|p| p.name())?.value;
    Ok(Statement::Notification(match word.as_str() {
        "listen" => NotificationStatement::Listen(channel),
        "unlisten" => NotificationStatement::Unlisten(channel),
        _ => NotificationStatement::Notify { channel, payload: if r.accept_token(&Token::Comma) { r.string()? } else { String::new() } },
    }))
}

fn transaction(r: &mut Reader<'_>) -> Result<Transaction> {
    let word = r.name()?;
    Ok(match word.as_str() {
        "begin" => {
            let _ = r.accept(&["work"]) || r.accept(&["transaction"]);
            Transaction::Begin(Box::new(modes(r, true)?))
        }
        "start" => {
            r.expect(&["transaction"])?;
            Transaction::Begin(Box::new(TransactionModes { start: true, ..modes(r, true)? }))
        }
        "commit" | "end" => {
            if word == "commit" && r.word() == Some("prepared") {
                return Err(SqlError::unsupported("COMMIT PREPARED"));
            }
            let _ = r.accept(&["work"]) || r.accept(&["transaction"]);
            Transaction::Commit { chain: chain(r)? }
        }
        "rollback" | "abort" => {
            if r.word() == Some("prepared") {
                return Err(SqlError::unsupported("ROLLBACK PREPARED"));
            }
            let _ = r.accept(&["work"]) || r.accept(&["transaction"]);
            if word == "rollback" && r.accept(&["to"]) {
                r.accept(&["savepoint"]);
                Transaction::RollbackTo(r.name()?)
            } else {
                Transaction::Rollback { chain: chain(r)? }
            }
        }
        "savepoint" => Transaction::Savepoint(r.name()?),
        _ => {
            r.accept(&["savepoint"]);
            Transaction::Release(r.name()?)
        }
    })
}

fn chain(r: &mut Reader<'_>) -> Result<bool> {
    if !r.accept(&["and"]) {
        return Ok(false);
    }
    let no = r.accept(&["no"]);
    r.expect(&["chain"])?;
    Ok(!no)
}

/// `DO 'code' LANGUAGE name`, in any order.
fn do_block(r: &mut Reader<'_>) -> Result<Statement> {
    let source = r.source;
    r.at += 1;
    let (mut language, mut code) = (None, None);
    let twice = |at: &TokenWithSpan| {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options");
        Err(source.at(error, at.span))
    };
    while !r.done() {
        let at = r.at;
        if r.accept(&["language"]) {
            let name = if matches!(r.peek(), Some(Token::Word(_))) { r.name()? } else { r.string()? };
            if language.replace(name).is_some() {
                return twice(&r.tokens[at]);
            }
        } else {
            let text = r.string()?;
            let before = chars_before(r.source, &r.tokens[at], &text);
            if code.replace((text, before)).is_some() {
                return twice(&r.tokens[at]);
            }
        }
    }
    match code {
        Some((code, before)) => Ok(Statement::Do(Box::new(DoBlock { language, code, before }))),
        None if language.is_none() => r.error(),
        None => Err(SqlError::new(SqlState::SYNTAX_ERROR, "no inline code specified")),
    }
}

/// `CALL p(…)`, as `SELECT p(…)` with [`CALL_ALIAS`].
fn call(r: &mut Reader<'_>) -> Result<Statement> {
    let mut tokens = r.rest().to_vec();
    r.at += 1;
    r.object_name()?;
    r.parenthesised()?;
    r.end()?;
    let end = r.tokens[r.at - 1].span.end;
    tokens[0].token = Token::make_word("select", None);
    // A quoted name is never read as an SQL/JSON function.
    if let Some(Token::Word(name)) = tokens.get_mut(1).map(|name| &mut name.token)
        && name.value.starts_with("json")
    {
        name.quote_style = Some('"');
    }
    let alias = [Token::make_word("as", None), Token::make_word(CALL_ALIAS, Some('"'))];
    tokens.extend(alias.map(|token| TokenWithSpan { token, span: Span { start: end, end } }));
    Ok(Statement::Call(Parsed::inner(r.source, &tokens, statement(r.source, &tokens)?)))
}

/// The characters before the text of a literal, if it stands between its quotes as it is.
pub(super) fn chars_before(source: &Source, literal: &TokenWithSpan, text: &str) -> Option<u32> {
    let written = source.slice(literal.span);
    let opening = written.find(text).filter(|at| written.len() == text.len() + 2 * at)?;
    Some(source.position(literal.span.start)? - 1 + written[..opening].chars().count() as u32)
}

fn prepare(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    if r.word() == Some("transaction") {
        return Err(SqlError::unsupported("PREPARE TRANSACTION"));
    }
    let name = r.name()?;
    let mut types = Vec::new();
    if r.accept_token(&Token::LParen) {
        types.push(r.data_type()?);
        while r.accept_token(&Token::Comma) {
            types.push(r.data_type()?);
        }
        r.expect_token(&Token::RParen)?;
    }
    r.expect(&["as"])?;
    let tokens = r.rest();
    if !matches!(r.word(), Some("select" | "values" | "with" | "table" | "insert" | "update" | "delete" | "merge"))
        && r.peek() != Some(&Token::LParen)
    {
        return r.error();
    }
    let statement = Parsed::inner(r.source, tokens, statement(r.source, tokens)?);
    r.at = r.tokens.len();
    Ok(Statement::Prepare { name, types, statement })
}

fn declare(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    let name = r.name()?;
    let (mut binary, mut scroll, mut hold) = (false, None, false);
    loop {
        if r.accept(&["binary"]) {
            binary = true;
        } else if r.accept(&["insensitive"]) || r.accept(&["asensitive"]) {
        } else if r.accept(&["no", "scroll"]) {
            scroll = Some(false);
        } else if r.accept(&["scroll"]) {
            scroll = Some(true);
        } else {
            break;
        }
    }
    r.expect(&["cursor"])?;
    if r.accept(&["with", "hold"]) {
        hold = true;
    } else {
        r.accept(&["without", "hold"]);
    }
    r.expect(&["for"])?;
    let tokens = r.rest();
    if !matches!(r.word(), Some("select" | "values" | "with" | "table")) && r.peek() != Some(&Token::LParen) {
        return r.error();
    }
    let query = Parsed::inner(r.source, tokens, statement(r.source, tokens)?);
    if !matches!(query.statement, Statement::Query { .. }) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "DECLARE CURSOR must not contain data-modifying statements in WITH"));
    }
    r.at = r.tokens.len();
    Ok(Statement::Declare(Declare { name, binary, scroll, hold, query }))
}

fn fetch(r: &mut Reader<'_>) -> Result<Statement> {
    let move_only = r.name()? == "move";
    let count = |r: &mut Reader<'_>| -> Result<i64> {
        if r.accept(&["all"]) {
            return Ok(i64::MAX);
        }
        match r.peek() {
            Some(Token::Number(..) | Token::Minus | Token::Plus) => r.integer(),
            _ => Ok(1),
        }
    };
    let direction = match r.word() {
        // `FETCH next` with nothing after it fetches from a cursor of that name.
        Some(_) if r.at + 1 == r.tokens.len() => FetchDirection::Forward(1),
        Some("next") => {
            r.at += 1;
            FetchDirection::Forward(1)
        }
        Some("prior") => {
            r.at += 1;
            FetchDirection::Backward(1)
        }
        Some("first") => {
            r.at += 1;
            FetchDirection::Absolute(1)
        }
        Some("last") => {
            r.at += 1;
            FetchDirection::Absolute(-1)
        }
        Some("absolute") => {
            r.at += 1;
            FetchDirection::Absolute(r.integer()?)
        }
        Some("relative") => {
            r.at += 1;
            FetchDirection::Relative(r.integer()?)
        }
        Some("forward") => {
            r.at += 1;
            signed(count(r)?, true)
        }
        Some("backward") => {
            r.at += 1;
            signed(count(r)?, false)
        }
        Some("all") => {
            r.at += 1;
            FetchDirection::Forward(i64::MAX)
        }
        _ => match r.peek() {
            Some(Token::Number(..) | Token::Minus | Token::Plus) => signed(r.integer()?, true),
            _ => FetchDirection::Forward(1),
        },
    };
    let _ = r.accept(&["from"]) || r.accept(&["in"]);
    Ok(Statement::Fetch(Fetch { cursor: r.name()?, direction, move_only }))
}

/// A negative count goes the other way.
fn signed(count: i64, forward: bool) -> FetchDirection {
    if forward == (count >= 0) { FetchDirection::Forward(count.saturating_abs()) } else { FetchDirection::Backward(count.saturating_abs()) }
}

fn explain(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    let mut options = ExplainOptions::default();
    // Options that say something of a run.
    let mut of_run: Option<&str> = None;
    let list = r.peek() == Some(&Token::LParen)
        && !matches!(r.word_at(1), Some("select" | "values" | "with" | "table"))
        && r.tokens.get(r.at + 1).map(|t| &t.token) != Some(&Token::LParen);
    if list {
        r.at += 1;
        loop {
            let at = r.at;
            let name = r.name()?;
            if name == "format" {
                let format = match r.peek() {
                    Some(Token::Word(_)) => r.name()?,
                    _ => r.string()?,
                };
                options.format = match format.as_str() {
                    "text" => ExplainFormat::Text,
                    "json" => ExplainFormat::Json,
                    "xml" => ExplainFormat::Xml,
                    "yaml" => ExplainFormat::Yaml,
                    _ => {
                        return Err(SqlError::new(
                            SqlState::INVALID_PARAMETER_VALUE,
                            format!("unrecognized value for EXPLAIN option \"format\": \"{format}\""),
                        ));
                    }
                };
            } else {
                let on = match r.peek() {
                    Some(Token::Word(w)) => {
                        r.at += 1;
                        match w.value.as_str() {
                            "on" | "true" => true,
                            "off" | "false" => false,
                            _ => return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("{name} requires a Boolean value"))),
                        }
                    }
                    Some(Token::Number(n, _)) => {
                        r.at += 1;
                        n != "0"
                    }
                    _ => true,
                };
                match name.as_str() {
                    "analyze" | "analyse" => options.analyze = on,
                    "verbose" => options.verbose = on,
                    "costs" => options.costs = on,
                    "timing" => {
                        options.timing = on;
                        of_run = if on { Some("TIMING") } else { of_run };
                    }
                    "wal" => of_run = if on { Some("WAL") } else { of_run },
                    "summary" => options.summary = Some(on),
                    "buffers" => options.buffers = on,
                    "settings" => options.settings = on,
                    _ => {
                        let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized EXPLAIN option \"{name}\""));
                        return Err(r.source.at(error, r.tokens[at].span));
                    }
                }
            }
            if r.accept_token(&Token::RParen) {
                break;
            }
            r.expect_token(&Token::Comma)?;
        }
        if let Some(option) = of_run.filter(|_| !options.analyze) {
            let message = format!("EXPLAIN option {option} requires ANALYZE");
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        }
    } else {
        options.analyze = r.accept(&["analyze"]) || r.accept(&["analyse"]);
        options.verbose = r.accept(&["verbose"]);
    }
    let tokens = r.rest();
    let explainable = matches!(
        r.word(),
        Some("select" | "values" | "with" | "table" | "insert" | "update" | "delete" | "merge" | "execute" | "declare" | "create")
    ) || r.peek() == Some(&Token::LParen);
    if !explainable {
        return r.error();
    }
    let inner = Parsed::inner(r.source, tokens, statement(r.source, tokens)?);
    r.at = r.tokens.len();
    Ok(Statement::Explain(options, inner))
}

fn lock(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    r.accept(&["table"]);
    let mut tables = vec![];
    loop {
        let only = r.accept(&["only"]);
        tables.push(LockedTable { name: r.object_name()?, only });
        if !only {
            r.accept_token(&Token::Mul);
        }
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    let mut mode = "access exclusive".to_owned();
    if r.accept(&["in"]) {
        let mut words = Vec::new();
        while let Some(word) = r.word() {
            if word == "mode" {
                break;
            }
            words.push(word);
            r.at += 1;
        }
        mode = words.join(" ");
        let known = [
            "access share",
            "row share",
            "row exclusive",
            "share update exclusive",
            "share",
            "share row exclusive",
            "exclusive",
            "access exclusive",
        ];
        if !known.contains(&mode.as_str()) {
            return r.error();
        }
        r.expect(&["mode"])?;
    }
    let nowait = r.accept(&["nowait"]);
    Ok(Statement::LockTable { tables, mode, nowait })
}

/// `CLUSTER [VERBOSE] [table [USING index]]`
fn cluster(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    if !r.accept(&["verbose"]) {
        maintenance_options(r, "CLUSTER", &["verbose"])?;
    }
    if r.done() {
        return Ok(Statement::Cluster { table: None, index: None });
    }
    let first = r.object_name()?;
    if r.accept(&["on"]) {
        // As it was written before PostgreSQL 8.3: the index comes first.
        let index = first.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone());
        return Ok(Statement::Cluster { table: Some(r.object_name()?), index });
    }
    let index = if r.accept(&["using"]) { Some(r.name()?) } else { None };
    Ok(Statement::Cluster { table: Some(first), index })
}

/// `SECURITY LABEL [FOR provider] ON …`: labels are those of providers, which PostgreSQL loads and of which there are none.
fn security_label(r: &mut Reader<'_>) -> Result<Statement> {
    r.expect(&["security", "label"])?;
    let provider = if !r.accept(&["for"]) {
        None
    } else if let Some(Token::Word(_)) = r.peek() {
        Some(r.name()?)
    } else {
        Some(r.string()?)
    };
    r.expect(&["on"])?;
    let message = match provider {
        Some(provider) => format!("security label provider \"{provider}\" is not loaded"),
        None => "no security label providers have been loaded".into(),
    };
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

fn analyzed_tables(r: &mut Reader<'_>) -> Result<Vec<AnalyzedTable>> {
    let mut tables = Vec::new();
    while !r.done() {
        let name = r.object_name()?;
        let mut columns = vec![];
        if r.accept_token(&Token::LParen) {
            columns = r.names()?;
            r.expect_token(&Token::RParen)?;
        }
        tables.push(AnalyzedTable { name, columns });
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    Ok(tables)
}

/// An option of VACUUM and its kin.
struct MaintenanceOption<'a> {
    name: &'a str,
    on: bool,
    /// Whether it says to what it is set.
    has_value: bool,
    span: Span,
}

/// `(verbose, parallel 2, …)`, if it is there.
fn maintenance_options<'a>(r: &mut Reader<'a>, command: &str, known: &[&str]) -> Result<Vec<MaintenanceOption<'a>>> {
    let mut options = Vec::new();
    if !r.accept_token(&Token::LParen) {
        return Ok(options);
    }
    loop {
        let (at, name) = (r.at, r.word().unwrap_or(""));
        r.name()?;
        if !known.contains(&name) && name != "analyse" {
            let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized {command} option \"{name}\""));
            return Err(r.source.at(error, r.tokens[at].span));
        }
        let off = matches!(r.word(), Some("off" | "false")) || matches!(r.peek(), Some(Token::Number(n, _)) if n == "0");
        let has_value = !matches!(r.peek(), Some(Token::Comma | Token::RParen) | None);
        r.at += usize::from(has_value);
        let name = if name == "analyse" { "analyze" } else { name };
        options.push(MaintenanceOption { name, on: !off, has_value, span: r.tokens[at].span });
        if r.accept_token(&Token::RParen) {
            return Ok(options);
        }
        r.expect_token(&Token::Comma)?;
    }
}

fn vacuum(r: &mut Reader<'_>) -> Result<Statement> {
    r.at += 1;
    let mut analyze = false;
    if r.peek() == Some(&Token::LParen) {
        const OPTIONS: &[&str] = &[
            "analyze",
            "verbose",
            "full",
            "freeze",
            "disable_page_skipping",
            "skip_locked",
            "index_cleanup",
            "process_toast",
            "truncate",
            "parallel",
        ];
        let options = maintenance_options(r, "VACUUM", OPTIONS)?;
        check_vacuum(r, &options)?;
        analyze = options.iter().any(|option| option.name == "analyze" && option.on);
    } else {
        while let Some(word) = r.word() {
            match word {
                "full" | "freeze" | "verbose" => {}
                "analyze" | "analyse" => analyze = true,
                _ => break,
            }
            r.at += 1;
        }
    }
    Ok(Statement::Vacuum { analyze, tables: analyzed_tables(r)? })
}

/// Options that do not go together, whatever they would do here.
fn check_vacuum(r: &Reader<'_>, options: &[MaintenanceOption<'_>]) -> Result<()> {
    let find = |name: &str| options.iter().rev().find(|option| option.name == name);
    if let Some(parallel) = find("parallel").filter(|option| !option.has_value) {
        let error = SqlError::new(SqlState::SYNTAX_ERROR, "parallel option requires a value between 0 and 1024");
        return Err(r.source.at(error, parallel.span));
    }
    let full = find("full").is_some_and(|option| option.on);
    let message = match (find("parallel"), find("process_toast")) {
        (Some(parallel), _) if full && parallel.on => "VACUUM FULL cannot be performed in parallel",
        (_, Some(toast)) if full && !toast.on => "PROCESS_TOAST required with VACUUM FULL",
        _ => return Ok(()),
    };
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}
