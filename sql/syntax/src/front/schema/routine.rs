//! CREATE, ALTER, DROP and COMMENT of functions, procedures and aggregates.

use sqlparser::ast;
use sqlparser::tokenizer::{Token, TokenWithSpan};

use super::parts::{cascade, in_element, parse_query};
use super::unsupported;
use crate::error::{Result, SqlError, SqlState};
use crate::front::leading::chars_before;
use crate::front::settings::{set, setting_name};
use crate::front::statement::{Ddl, Parsed, Session, Statement};
use crate::front::tokens::Reader;

/// The word by which a statement names its routines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoutineWord {
    /// `FUNCTION`
    Function,
    /// `PROCEDURE`
    Procedure,
    /// `AGGREGATE`
    Aggregate,
    /// `ROUTINE`: any of them.
    Routine,
}

impl RoutineWord {
    /// In lower case.
    pub fn word(self) -> &'static str {
        match self {
            RoutineWord::Function => "function",
            RoutineWord::Procedure => "procedure",
            RoutineWord::Aggregate => "aggregate",
            RoutineWord::Routine => "routine",
        }
    }

    pub(super) fn named(word: &str) -> Option<Self> {
        [Self::Function, Self::Procedure, Self::Aggregate, Self::Routine].into_iter().find(|known| known.word() == word)
    }
}

/// A statement about routines.
#[derive(Clone, Debug)]
pub enum RoutineStatement {
    /// `CREATE FUNCTION` and `CREATE PROCEDURE`
    Create(CreateRoutine),
    /// `CREATE AGGREGATE`
    CreateAggregate { or_replace: bool, name: ast::ObjectName, parameters: Vec<ParameterDefinition>, options: Vec<AggregateOption> },
    /// `ALTER`
    Alter { word: RoutineWord, routine: RoutineName, action: RoutineAction },
    /// `DROP`
    Drop { word: RoutineWord, if_exists: bool, routines: Vec<RoutineName>, cascade: bool },
    /// `COMMENT ON`
    Comment { word: RoutineWord, routine: RoutineName, comment: Option<String> },
}

impl RoutineStatement {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Create(create) if create.is_procedure => "CREATE PROCEDURE",
            Self::Create(_) => "CREATE FUNCTION",
            Self::CreateAggregate { .. } => "CREATE AGGREGATE",
            Self::Alter { word, .. } => ["ALTER FUNCTION", "ALTER PROCEDURE", "ALTER AGGREGATE", "ALTER ROUTINE"][*word as usize],
            Self::Drop { word, .. } => ["DROP FUNCTION", "DROP PROCEDURE", "DROP AGGREGATE", "DROP ROUTINE"][*word as usize],
            Self::Comment { .. } => "COMMENT",
        }
    }
}

/// `CREATE FUNCTION` and `CREATE PROCEDURE`
#[derive(Clone, Debug)]
pub struct CreateRoutine {
    /// `OR REPLACE`
    pub or_replace: bool,
    /// `PROCEDURE`
    pub is_procedure: bool,
    /// Its name.
    pub name: ast::ObjectName,
    /// Its parameters, then the columns of `RETURNS TABLE`.
    pub parameters: Vec<ParameterDefinition>,
    /// The type after `RETURNS`.
    pub returns: Option<ParameterType>,
    /// `SETOF` or `TABLE`
    pub returns_set: bool,
    /// `LANGUAGE`
    pub language: Option<String>,
    /// Its other attributes.
    pub options: Vec<RoutineOption>,
    /// Its code.
    pub body: Option<RoutineBody>,
}

/// The code of a routine.
#[derive(Clone, Debug)]
pub enum RoutineBody {
    /// `AS '…'`, and how many characters of the statement precede it, unless it contains escapes.
    Source(String, Option<u32>),
    /// `AS 'file', 'symbol'`
    Library(String, String),
    /// `RETURN expression`, as `SELECT expression`.
    Return(Box<Parsed>),
    /// `BEGIN ATOMIC … END`
    Atomic(Vec<Parsed>),
}

/// A parameter as it is written.
#[derive(Clone, Debug)]
pub struct ParameterDefinition {
    /// As in `pg_proc.proargmodes`: `i`, `o`, `b`, `v` or `t`. `None`: no mode is written.
    pub mode: Option<char>,
    /// Empty if it has none.
    pub name: String,
    /// Its type.
    pub ty: ParameterType,
    /// `DEFAULT`
    pub default: Option<ast::Expr>,
}

/// The type of a parameter or a result.
#[derive(Clone, Debug)]
pub enum ParameterType {
    /// A type's name.
    Named(ast::DataType),
    /// `table.column%TYPE`
    OfColumn(ast::ObjectName),
}

/// An existing routine.
#[derive(Clone, Debug)]
pub struct RoutineName {
    /// Its name.
    pub name: ast::ObjectName,
    /// `None`: the name alone must identify it.
    pub parameters: Option<Vec<ParameterDefinition>>,
}

/// An attribute of a routine.
#[derive(Clone, Debug, PartialEq)]
pub enum RoutineOption {
    /// `IMMUTABLE`, `STABLE` or `VOLATILE`, by its first letter.
    Volatility(char),
    /// `STRICT`, or `CALLED ON NULL INPUT`
    Strict(bool),
    /// `SECURITY DEFINER` or `INVOKER`
    SecurityDefiner(bool),
    /// `[NOT] LEAKPROOF`
    Leakproof(bool),
    /// `PARALLEL`, by the first letter of its word.
    Parallel(char),
    /// `COST`
    Cost(f32),
    /// `ROWS`
    Rows(f32),
    /// `SET name = value`
    Set(String, String),
    /// `SET name FROM CURRENT`
    SetFromCurrent(String),
    /// `RESET name`; `None`: all.
    Reset(Option<String>),
}

/// An item in the list of `CREATE AGGREGATE`.
#[derive(Clone, Debug)]
pub enum AggregateOption {
    /// `SFUNC`
    Transition(ast::ObjectName),
    /// `STYPE`
    State(ast::DataType),
    /// `INITCOND`
    Initial(String),
    /// `FINALFUNC`
    Finisher(ast::ObjectName),
    /// `FINALFUNC_EXTRA`
    FinisherTakesArguments,
    /// `COMBINEFUNC`
    Combiner(ast::ObjectName),
    /// `PARALLEL`
    Parallel(char),
    /// `SSPACE`
    StateBytes(i32),
    /// `MSFUNC`, `MSTYPE` and the like: the same option for frames that move.
    Moving(Box<AggregateOption>),
    /// `MINVFUNC`
    Inverse(ast::ObjectName),
}

/// What `ALTER` does.
#[derive(Clone, Debug)]
pub enum RoutineAction {
    /// Changes attributes.
    Options(Vec<RoutineOption>),
    /// `RENAME TO`
    Rename(String),
    /// `OWNER TO`
    Owner(String),
    /// `SET SCHEMA`
    Schema(String),
}

/// The statement that begins here, if it is about routines.
pub(super) fn statement(r: &mut Reader<'_>) -> Result<Option<Ddl>> {
    let (verb, ahead) = match (r.word(), r.word_at(1), r.word_at(2)) {
        (Some("create"), Some("or"), Some("replace")) => ("create", 3),
        (Some("comment"), Some("on"), _) => ("comment", 2),
        (Some(verb @ ("create" | "alter" | "drop")), ..) => (verb, 1),
        _ => return Ok(None),
    };
    let Some(word) = r.word_at(ahead).and_then(RoutineWord::named) else { return Ok(None) };
    r.at += ahead;
    if verb == "create" && word == RoutineWord::Routine {
        return r.error();
    }
    r.at += 1;
    let statement = match verb {
        "create" if word == RoutineWord::Aggregate => create_aggregate(r, ahead == 3)?,
        "create" => RoutineStatement::Create(create(r, ahead == 3, word == RoutineWord::Procedure)?),
        "alter" => RoutineStatement::Alter { word, routine: routine_name(r)?, action: action(r)? },
        "drop" => {
            let if_exists = r.accept(&["if", "exists"]);
            RoutineStatement::Drop { word, if_exists, routines: routine_names(r)?, cascade: cascade(r) }
        }
        _ => {
            let routine = routine_name(r)?;
            r.expect(&["is"])?;
            RoutineStatement::Comment { word, routine, comment: if r.accept(&["null"]) { None } else { Some(r.string()?) } }
        }
    };
    Ok(Some(Ddl::Routines(Box::new(statement))))
}

/// `f(integer), g`
pub(super) fn routine_names(r: &mut Reader<'_>) -> Result<Vec<RoutineName>> {
    let mut names = vec![routine_name(r)?];
    while r.accept_token(&Token::Comma) {
        names.push(routine_name(r)?);
    }
    Ok(names)
}

fn routine_name(r: &mut Reader<'_>) -> Result<RoutineName> {
    let name = r.object_name()?;
    let parameters = if r.peek() == Some(&Token::LParen) { Some(parameters(r)?) } else { None };
    Ok(RoutineName { name, parameters })
}

/// A list in parentheses. An aggregate writes an empty one as `(*)`.
fn parameters(r: &mut Reader<'_>) -> Result<Vec<ParameterDefinition>> {
    r.expect_token(&Token::LParen)?;
    let mut list = vec![];
    if r.accept_token(&Token::Mul) {
        return r.expect_token(&Token::RParen).map(|()| list);
    }
    while !r.accept_token(&Token::RParen) {
        if r.word() == Some("order") {
            return unsupported(r, "an ordered-set aggregate of a user");
        }
        if !list.is_empty() {
            r.expect_token(&Token::Comma)?;
        }
        list.push(parameter(r)?);
    }
    Ok(list)
}

fn mode(r: &mut Reader<'_>) -> Option<char> {
    let modes: [(&[&str], char); 5] = [(&["in", "out"], 'b'), (&["inout"], 'b'), (&["in"], 'i'), (&["out"], 'o'), (&["variadic"], 'v')];
    modes.into_iter().find(|(words, _)| r.accept(words)).map(|(_, mode)| mode)
}

/// `[mode] [name] [mode] type [DEFAULT expression]`
fn parameter(r: &mut Reader<'_>) -> Result<ParameterDefinition> {
    let mut written = mode(r);
    let start = r.at;
    let ends = |r: &Reader<'_>| {
        matches!(r.peek(), Some(Token::Comma | Token::RParen | Token::Eq)) || matches!(r.word(), Some("default" | "order"))
    };
    let (name, ty) = match parameter_type(r) {
        Ok(ty) if ends(r) => (String::new(), ty),
        _ => {
            r.at = start;
            let name = r.name()?;
            written = written.or_else(|| mode(r));
            (name, parameter_type(r)?)
        }
    };
    let has_default = r.accept(&["default"]) || r.accept_token(&Token::Eq);
    let default = if has_default { Some(in_element(r, |inner| inner.expr())?) } else { None };
    Ok(ParameterDefinition { mode: written, name, ty, default })
}

fn parameter_type(r: &mut Reader<'_>) -> Result<ParameterType> {
    let mut ahead = *r;
    if let Ok(column) = ahead.object_name()
        && ahead.accept_token(&Token::Mod)
    {
        ahead.expect(&["type"])?;
        r.at = ahead.at;
        return Ok(ParameterType::OfColumn(column));
    }
    r.data_type().map(ParameterType::Named)
}

fn create(r: &mut Reader<'_>, or_replace: bool, is_procedure: bool) -> Result<CreateRoutine> {
    let (name, parameters) = (r.object_name()?, parameters(r)?);
    let mut create = CreateRoutine {
        or_replace,
        is_procedure,
        name,
        parameters,
        returns: None,
        returns_set: false,
        language: None,
        options: vec![],
        body: None,
    };
    if !is_procedure && r.word_at(1) != Some("null") && r.accept(&["returns"]) {
        result(r, &mut create)?;
    }
    while !r.done() {
        let start = r.at;
        let is_repeated = if r.accept(&["language"]) {
            let language = if matches!(r.peek(), Some(Token::Word(_))) { r.name()? } else { r.string()? };
            create.language.replace(language).is_some()
        } else if let Some(body) = body(r)? {
            if matches!(create.body, Some(RoutineBody::Source(..))) && !matches!(body, RoutineBody::Source(..)) {
                return Err(SqlError::new(SqlState::of("42P13"), "duplicate function body specified"));
            }
            create.body.replace(body).is_some()
        } else {
            add_option(r, &mut create.options)?;
            false
        };
        if is_repeated {
            return Err(redundant(r, start));
        }
    }
    Ok(create)
}

/// What follows `RETURNS`.
fn result(r: &mut Reader<'_>, create: &mut CreateRoutine) -> Result<()> {
    if !r.accept(&["table"]) {
        create.returns_set = r.accept(&["setof"]);
        create.returns = Some(parameter_type(r)?);
        return Ok(());
    }
    if create.parameters.iter().any(|parameter| matches!(parameter.mode, Some('o' | 'b'))) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "OUT and INOUT arguments aren't allowed in TABLE functions"));
    }
    create.returns_set = true;
    r.expect_token(&Token::LParen)?;
    loop {
        create.parameters.push(ParameterDefinition { mode: Some('t'), name: r.name()?, ty: parameter_type(r)?, default: None });
        if !r.accept_token(&Token::Comma) {
            return r.expect_token(&Token::RParen);
        }
    }
}

fn body(r: &mut Reader<'_>) -> Result<Option<RoutineBody>> {
    if r.accept(&["as"]) {
        let at = r.at;
        let text = r.string()?;
        if r.accept_token(&Token::Comma) {
            return Ok(Some(RoutineBody::Library(text, r.string()?)));
        }
        let before = chars_before(r.source, &r.tokens[at], &text);
        return Ok(Some(RoutineBody::Source(text, before)));
    }
    if r.word() == Some("return") {
        let query = body_statement(r, r.rest())?;
        r.at = r.tokens.len();
        return Ok(Some(RoutineBody::Return(Box::new(query))));
    }
    if !r.accept(&["begin", "atomic"]) {
        return Ok(None);
    }
    let inside = &r.rest()[..r.rest().len().saturating_sub(1)];
    let statements = inside.split(|token| token.token == Token::SemiColon).filter(|tokens| !tokens.is_empty());
    let statements = statements.map(|tokens| body_statement(r, tokens)).collect::<Result<_>>()?;
    r.at += inside.len();
    r.expect(&["end"])?;
    Ok(Some(RoutineBody::Atomic(statements)))
}

/// A statement of a body in standard SQL. `RETURN expression` becomes a query.
fn body_statement(r: &Reader<'_>, tokens: &[TokenWithSpan]) -> Result<Parsed> {
    let mut tokens = tokens.to_vec();
    let mut returned = Reader::new(r.source, &tokens);
    if returned.accept(&["return"]) {
        returned.expr()?;
        returned.end()?;
        tokens[0].token = Token::make_word("select", None);
    }
    parse_query(r, &tokens).map(|parsed| *parsed)
}

fn redundant(r: &Reader<'_>, at: usize) -> SqlError {
    r.source.at(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options"), r.tokens[at].span)
}

fn add_option(r: &mut Reader<'_>, options: &mut Vec<RoutineOption>) -> Result<()> {
    let start = r.at;
    let new = option(r)?;
    let is_setting = matches!(new, RoutineOption::Set(..) | RoutineOption::SetFromCurrent(_) | RoutineOption::Reset(_));
    if !is_setting && options.iter().any(|old| std::mem::discriminant(old) == std::mem::discriminant(&new)) {
        return Err(redundant(r, start));
    }
    options.push(new);
    Ok(())
}

fn option(r: &mut Reader<'_>) -> Result<RoutineOption> {
    use RoutineOption as O;
    if r.word_at(1) == Some("security") {
        r.accept(&["external"]);
    }
    let fixed: [(&[&str], RoutineOption); 11] = [
        (&["immutable"], O::Volatility('i')),
        (&["stable"], O::Volatility('s')),
        (&["volatile"], O::Volatility('v')),
        (&["strict"], O::Strict(true)),
        (&["returns", "null", "on", "null", "input"], O::Strict(true)),
        (&["called", "on", "null", "input"], O::Strict(false)),
        (&["security", "definer"], O::SecurityDefiner(true)),
        (&["security", "invoker"], O::SecurityDefiner(false)),
        (&["leakproof"], O::Leakproof(true)),
        (&["not", "leakproof"], O::Leakproof(false)),
        (&["reset", "all"], O::Reset(None)),
    ];
    if let Some((_, option)) = fixed.into_iter().find(|(words, _)| r.accept(words)) {
        return Ok(option);
    }
    match r.word() {
        Some("set") => setting(r),
        Some(word @ ("window" | "transform" | "support")) => unsupported(r, &format!("{} in a function", word.to_uppercase())),
        _ if r.accept(&["reset"]) => Ok(O::Reset(Some(setting_name(r)?))),
        _ if r.accept(&["parallel"]) => parallel(r).map(O::Parallel),
        _ if r.accept(&["cost"]) => positive(r, "COST").map(O::Cost),
        _ if r.accept(&["rows"]) => positive(r, "ROWS").map(O::Rows),
        _ => r.error(),
    }
}

fn setting(r: &mut Reader<'_>) -> Result<RoutineOption> {
    let mut ahead = Reader { at: r.at + 1, ..*r };
    if let Ok(name) = setting_name(&mut ahead)
        && ahead.accept(&["from", "current"])
    {
        r.at = ahead.at;
        return Ok(RoutineOption::SetFromCurrent(name));
    }
    let start = r.at;
    match set(r)? {
        Statement::Session(Session::Set { name, value: Some(value), local: false, .. }) => Ok(RoutineOption::Set(name, value)),
        Statement::Session(Session::Set { name, value: None, local: false, .. }) => Ok(RoutineOption::Reset(Some(name))),
        _ => Reader { at: start + 1, ..*r }.error(),
    }
}

fn parallel(r: &mut Reader<'_>) -> Result<char> {
    let word = if matches!(r.peek(), Some(Token::Word(_))) { r.name()? } else { r.string()? };
    match word.as_str() {
        "safe" => Ok('s'),
        "restricted" => Ok('r'),
        "unsafe" => Ok('u'),
        _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, "parameter \"parallel\" must be SAFE, RESTRICTED, or UNSAFE")),
    }
}

fn positive(r: &mut Reader<'_>, what: &str) -> Result<f32> {
    let is_negative = r.accept_token(&Token::Minus);
    let Some(Token::Number(text, _)) = r.peek() else { return r.error() };
    r.at += 1;
    let number = text.parse::<f32>().ok().filter(|number| *number > 0.0 && !is_negative);
    number.ok_or_else(|| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("{what} must be positive")))
}

fn action(r: &mut Reader<'_>) -> Result<RoutineAction> {
    if r.accept(&["rename", "to"]) {
        return r.name().map(RoutineAction::Rename);
    }
    if r.accept(&["owner", "to"]) {
        return r.name().map(RoutineAction::Owner);
    }
    if r.accept(&["set", "schema"]) {
        return r.name().map(RoutineAction::Schema);
    }
    if matches!(r.word(), Some("depends" | "no")) {
        return unsupported(r, "DEPENDS ON EXTENSION");
    }
    let mut options = vec![];
    while options.is_empty() || !(r.done() || r.accept(&["restrict"])) {
        add_option(r, &mut options)?;
    }
    Ok(RoutineAction::Options(options))
}

fn create_aggregate(r: &mut Reader<'_>, or_replace: bool) -> Result<RoutineStatement> {
    let name = r.object_name()?;
    // The old syntax has one list, with BASETYPE in it.
    let is_old = r.tokens.get(r.at + 2).is_some_and(|token| token.token == Token::Eq);
    let mut list = if is_old { vec![] } else { parameters(r)? };
    let mut options = vec![];
    r.expect_token(&Token::LParen)?;
    loop {
        if is_old && r.accept(&["basetype"]) {
            r.expect_token(&Token::Eq)?;
            if matches!(r.peek(), Some(Token::SingleQuotedString(text)) if text.eq_ignore_ascii_case("any")) {
                r.at += 1;
            } else if let Some(ty) = Some(r.data_type()?).filter(|ty| !ty.to_string().eq_ignore_ascii_case("\"any\"")) {
                list.push(ParameterDefinition { mode: None, name: String::new(), ty: ParameterType::Named(ty), default: None });
            }
        } else {
            options.push(aggregate_option(r)?);
        }
        if !r.accept_token(&Token::Comma) {
            r.expect_token(&Token::RParen)?;
            return Ok(RoutineStatement::CreateAggregate { or_replace, name, parameters: list, options });
        }
    }
}

/// The name of a function of an aggregate. PostgreSQL skips a list after it: the aggregate decides the types of the arguments.
fn support_function(r: &mut Reader<'_>) -> Result<ast::ObjectName> {
    let name = r.object_name()?;
    if r.peek() == Some(&Token::LParen) {
        r.parenthesised()?;
    }
    Ok(name)
}

fn aggregate_option(r: &mut Reader<'_>) -> Result<AggregateOption> {
    let start = *r;
    let word = r.name()?;
    match word.strip_prefix('m').filter(|word| matches!(*word, "sfunc" | "stype" | "sspace" | "initcond" | "finalfunc" | "finalfunc_extra"))
    {
        Some(word) => Ok(AggregateOption::Moving(Box::new(aggregate_option_named(r, word, start)?))),
        None => aggregate_option_named(r, &word, start),
    }
}

/// What follows the name of an option, which is at `start`.
fn aggregate_option_named(r: &mut Reader<'_>, word: &str, start: Reader<'_>) -> Result<AggregateOption> {
    if word == "finalfunc_extra" {
        return Ok(AggregateOption::FinisherTakesArguments);
    }
    if !r.accept_token(&Token::Eq) {
        return unsupported(&start, &format!("{} in an aggregate", word.to_uppercase()));
    }
    match word {
        "minvfunc" => support_function(r).map(AggregateOption::Inverse),
        "sfunc" | "sfunc1" => support_function(r).map(AggregateOption::Transition),
        "stype" | "stype1" => r.data_type().map(AggregateOption::State),
        "finalfunc" => support_function(r).map(AggregateOption::Finisher),
        "combinefunc" => support_function(r).map(AggregateOption::Combiner),
        "parallel" => parallel(r).map(AggregateOption::Parallel),
        "sspace" => i32::try_from(r.integer()?).map_or_else(|_| start.error(), |bytes| Ok(AggregateOption::StateBytes(bytes))),
        "initcond" | "initcond1" => match r.integer() {
            Ok(number) => Ok(AggregateOption::Initial(number.to_string())),
            Err(_) => r.string().map(AggregateOption::Initial),
        },
        _ => unsupported(&start, &format!("{} in an aggregate", word.to_uppercase())),
    }
}
