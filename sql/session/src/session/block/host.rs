//! What the machine of a block asks of its session.
//!
//! Each piece of SQL is planned when it is first reached, with the variables as its parameters, and again when the schema, the settings or the shape of a record has
//! changed. An expression that needs neither rows nor the store is computed on the spot.

use std::sync::Arc;

use smallvec::SmallVec;
use sqlparser::ast;

use super::arithmetic::Arithmetic;
use super::is_conflict;
use super::loops::{self, LoopQuery, acts_per_row};
use super::place::{in_piece, in_text};
use super::sink::{Inner, Wanted};
use crate::ddl::command_tag;
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Conflict, Field, FieldCollations, Kind, Names, Sight, Use, Variables};
use crate::front::{self, Ast, CopyEnd, Ddl, FetchDirection, Parsed, Statement, Transaction};
use crate::functions::EvalContext;
use crate::plan::Command;
use crate::plan::asked::Asked;
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan};
use crate::plan::walk;
use crate::procedural::call_stack::CallStack;
use crate::procedural::code::{Code, Form, Sql, SqlId};
use crate::procedural::extra_checks::{CheckLevel, ExtraCheck};
use crate::procedural::frame::{Frame, Typed};
use crate::procedural::host::{Around, Outcome, Ran, Rows};
use crate::procedural::{Host, with_context};
use crate::session::Session;
use crate::session::api;
use crate::session::api::ResultSink;
use crate::session::plan_cache::Planned;
use crate::session::planning::filled_in::{self, Argument, of_query, with_variables};
use crate::session::routine::{CallQuery, Control, ProcedureCall};
use crate::session::run::{Commit, Ran as Run, not_in_stable_function};
use crate::session::transaction::{BeginOptions, GUARD};
use crate::system_catalog::Lookup;
use crate::types::casts::{Cast, CastContext, CastMethod, cast_with, find_cast};
use crate::types::{DataType, Datum, Io, NO_TYPMOD, own, to_text};

/// Variables hold so many times `work_mem` at most.
const WORK_MEM_TIMES: usize = 4;
/// `2D000`
const INVALID_TERMINATION: SqlState = SqlState::of("2D000");

/// A piece of SQL with its plan.
pub(in crate::session) struct Piece {
    pub(crate) sql: Sql,
    ready: Option<Ready>,
}

impl Piece {
    pub fn new(sql: Sql) -> Piece {
        Piece { sql, ready: None }
    }
}

/// A plan, and what it was made with.
struct Ready {
    planned: Arc<Planned>,
    /// What its parameters stand for.
    used: Vec<Use>,
    kinds: Vec<(usize, Kind)>,
    /// The expression, if it can be computed on the spot.
    alone: Option<Expr>,
    /// The same compiled, if it is that simple.
    arithmetic: Option<Arithmetic>,
}

/// Expressions whose plan and privileges were checked after the last statement. Only a statement can change what they rest on: the catalog, the
/// settings, the role or the transaction.
struct Checked {
    lookup: Arc<Lookup>,
    /// By [`SqlId`].
    pieces: SmallVec<[bool; 32]>,
}

/// The session while it runs a block.
pub(in crate::session) struct BlockHost<'a> {
    pub(crate) session: &'a mut Session,
    pub(crate) client: &'a mut dyn ResultSink,
    pub(crate) pieces: Vec<Piece>,
    pub(crate) names: Arc<Names>,
    pub(crate) conflict: Conflict,
    /// The block is its transaction, and may end it.
    whole: bool,
    /// After a conflict the block begins again instead of handling it.
    pub(crate) again: bool,
    /// The cursors of loops in its callers.
    pub(crate) outer_cursors: Vec<String>,
    /// What is known of the statement whose rows or value it has answered last; `None` if that had no plan.
    pub(super) last: Option<Arc<Asked>>,
    checked: Option<Checked>,
}

impl<'a> BlockHost<'a> {
    pub fn new(session: &'a mut Session, client: &'a mut dyn ResultSink, sql: Vec<Sql>, code: &Code, whole: bool, again: bool) -> Self {
        let pieces = sql.into_iter().map(Piece::new).collect();
        BlockHost {
            session,
            client,
            pieces,
            names: code.names.clone(),
            conflict: code.options.conflict,
            whole,
            again,
            outer_cursors: vec![],
            last: None,
            checked: None,
        }
    }

    /// Plans a piece, if it has no plan that still fits.
    async fn plan(&mut self, id: SqlId, frame: &Frame) -> Result<()> {
        let catalog = self.session.catalog().await?;
        let piece = &mut self.pieces[id.0];
        if let Some(ready) = &piece.ready
            && ready.planned.fits(&catalog)
            && ready.planned.prepared.cacheable
            && ready.planned.environment == self.session.env.plan_environment
            && ready.kinds.iter().all(|(slot, kind)| frame.is_still(*slot, kind))
        {
            return Ok(());
        }
        self.checked = None;
        let variables = Arc::new(
            variables_of(&self.names, piece.sql.sight, self.conflict, frame)
                .with_transition(self.session.env.routines.transition.clone())
                .with_fixed_release(self.session.env.routines.fixed_release)
                .with_keeps_citext(self.session.env.routines.keeps_citext),
        );
        let planned = match &mut piece.sql.parsed {
            Ok(parsed) => {
                refuse(parsed, true)?;
                parsed.variables = Some(variables.clone());
                let planned = self.session.plan(parsed, &[], false).await;
                // They list every variable of the body, so each statement's copy would make a body's memory quadratic.
                parsed.variables = None;
                planned
            }
            Err(error) => Err(error.clone()),
        };
        let planned = planned.map_err(|error| in_piece(error, &piece.sql))?;
        let notices = planned.prepared.notices.iter().map(|notice| ("NOTICE", notice.clone())).collect();
        self.session.send_notices(notices, &mut *self.client).await?;
        let used = variables.used();
        let kinds = used.iter().map(|used| (used.slot, frame.kind(used.slot))).collect();
        let alone = alone(&planned.prepared.plan).cloned();
        let arithmetic = alone.as_ref().and_then(|expr| Arithmetic::of(expr, &used));
        piece.ready = Some(Ready { planned, used, kinds, alone, arithmetic });
        Ok(())
    }

    /// Runs a piece that is planned, with what its parameters are now.
    async fn run_piece(&mut self, id: SqlId, frame: &Frame, wanted: Wanted, rows_max: u64) -> Result<Done> {
        // An error within a loop's query is told as one of the loop.
        let of_loop = matches!(wanted, Wanted::All(..));
        self.checked = None;
        loop {
            self.session.look_anew();
            self.plan(id, frame).await?;
            let piece = &mut self.pieces[id.0];
            let Some(ready) = &piece.ready else { return Err(SqlError::internal("a piece without its plan")) };
            let params = ready.used.iter().map(|used| frame.used(*used)).collect();
            self.last = Some(ready.planned.prepared.asked.clone());
            let calls = ready.planned.prepared.asked.calls_routines();
            // PostgreSQL computes an expression without a query itself, so no context names it.
            let is_value = matches!(piece.sql.form, Form::Expression | Form::Assignment);
            let is_unnamed = of_loop || (calls && is_value && only_value(&ready.planned.prepared.plan).is_some());
            if !is_unnamed && (calls || ready.planned.prepared.command != Command::Select) {
                self.session.env.routines.stack.run(super::place::piece_line(&piece.sql));
            }
            let outcome = run_planned(self.session, self.client, &ready.planned, params, wanted.clone(), rows_max).await;
            match outcome.map_err(|error| if is_unnamed { error } else { in_piece(error, &piece.sql) })? {
                Some(done) => return Ok(done),
                None => piece.ready = None,
            }
        }
    }

    /// The value of an expression that is computed on the spot. `None`: it is none of these.
    fn compute(&mut self, id: SqlId, frame: &Frame) -> Option<Result<Typed>> {
        let ready = self.pieces[id.0].ready.as_ref().filter(|ready| ready.alone.is_some())?;
        if let Err(error) = self.session.may_run(&ready.planned.prepared) {
            return Some(Err(error));
        }
        let new = || Checked { lookup: self.session.present_lookup(), pieces: SmallVec::from_elem(false, self.pieces.len()) };
        self.checked.get_or_insert_with(new).pieces[id.0] = ready.planned.prepared.cacheable;
        self.compute_checked(id, frame)
    }

    /// The plan of an expression, if it was checked after the last statement and its variables have kept their types.
    #[inline]
    fn checked_plan(&self, id: SqlId, frame: &Frame) -> Option<&Ready> {
        let ready = self.pieces[id.0].ready.as_ref()?;
        (self.checked.as_ref()?.pieces[id.0] && ready.kinds.iter().all(|(slot, kind)| frame.is_still(*slot, kind))).then_some(ready)
    }

    /// [`Self::compute`] once the plan and the privileges are checked.
    fn compute_checked(&mut self, id: SqlId, frame: &Frame) -> Option<Result<Typed>> {
        let piece = &self.pieces[id.0];
        let ready = piece.ready.as_ref()?;
        let (expr, field) = (ready.alone.as_ref()?, ready.planned.fields.as_ref()?.first()?);
        if let Some(value) = ready.arithmetic.as_ref().and_then(|arithmetic| arithmetic.value(frame)) {
            return Some(Ok(Typed { value, ty: field.ty, typmod: field.typmod }));
        }
        let mut params: SmallVec<[Datum; 4]> = SmallVec::new();
        ready.used.iter().for_each(|used| params.push(frame.used(*used)));
        let value = self.session.computed_with(&self.checked.as_ref()?.lookup, expr, &params);
        if field.ty == DataType::RECORD {
            self.last = Some(ready.planned.prepared.asked.clone());
        }
        Some(match value {
            Ok(value) => Ok(Typed { value, ty: field.ty, typmod: field.typmod }),
            // What rests on nothing is computed when it is planned, as PostgreSQL sees it.
            Err(error) if params.is_empty() => Err(in_piece(error, &piece.sql)),
            Err(error) => Err(error),
        })
    }

    /// CREATE TABLE AS keeps its query as text, so that has the values which its variables have now.
    async fn with_values(&mut self, parsed: Parsed, sight: Sight, frame: &Frame) -> Result<Parsed> {
        let Statement::Ddl(ddl) = &parsed.statement else { return Ok(parsed) };
        let Ddl::CreateTableAs(create) = &**ddl else { return Ok(parsed) };
        if !is_planned(&create.query) {
            return Ok(parsed);
        }
        let variables = Arc::new(variables_of(&self.names, sight, self.conflict, frame));
        let query = Parsed { variables: Some(variables.clone()), ..(*create.query).clone() };
        self.session.plan(&query, &[], false).await?;
        if variables.used().is_empty() {
            return Ok(parsed);
        }
        let query = with_variables(&query, |expr| {
            let span = match expr {
                ast::Expr::Identifier(name) => name.span,
                ast::Expr::CompoundIdentifier(names) => names.first()?.span,
                ast::Expr::Value(ast::ValueWithSpan { value: ast::Value::Placeholder(_), span }) => *span,
                _ => return None,
            };
            let (used, ty) = variables.at(span.start)?;
            let typmod = match (frame.kind(used.slot), used.field) {
                (Kind::Value(_, typmod), _) => typmod,
                (Kind::Record(Some(fields), _), Some(at)) => fields.get(at)?.typmod,
                _ => NO_TYPMOD,
            };
            let parameter = variables.used().iter().position(|other| *other == used)?;
            Some(Argument { value: frame.used(used), ty, typmod, collation: variables.collation(parameter) })
        })?;
        let statement = Statement::Ddl(Ast::new(of_query(create, query), parsed.depth + 8));
        Ok(Parsed { statement, parameters: 0, ..parsed.clone() })
    }

    /// Runs a statement that has no plan.
    async fn run_other(&mut self, parsed: &Parsed, wanted: Wanted) -> Result<Done> {
        if self.session.env.routines.frozen.is_some() && !matches!(parsed.statement, Statement::Session(front::Session::Show(_))) {
            let tag = if let Statement::Ddl(ddl) = &parsed.statement { command_tag(ddl).to_owned() } else { first_word(parsed.text()) };
            return Err(not_in_stable_function(&tag));
        }
        self.session.refuse_if_restricted(parsed)?;
        (self.last, self.checked) = (None, None);
        let before = self.session.catalog().await?;
        let mut inner = Inner::new(&mut *self.client, wanted);
        let outcome = Box::pin(self.session.run_statement(parsed, false, &mut inner)).await;
        self.session.send_queued_notices(&mut inner).await?;
        if let (Statement::Ddl(ddl), Ok(())) = (&parsed.statement, &outcome) {
            self.session.check_tables_in_use(&before, command_tag(ddl))?;
            self.session.refuse_temporary_if_restricted(&before)?;
        }
        let explicit = self.session.txn.as_ref().is_some_and(|txn| txn.explicit);
        outcome.map_err(|error| if explicit { error } else { not_from_here(error) })?;
        Ok(Done::of(inner, Ran::Other, None))
    }

    /// Runs a text; answers with how its last statement ended.
    async fn run_any_text(&mut self, text: &str, values: &[Typed], wanted: &Wanted, rows_max: u64) -> Result<Option<Done>> {
        self.checked = None;
        let statements = front::parse_in_routine(text).map_err(|error| in_text(error, text))?;
        statements.iter().try_for_each(|parsed| refuse(parsed, false))?;
        self.session.env.routines.stack.run(Some(format!("SQL statement \"{text}\"")));
        self.run_each(statements, values, wanted, rows_max).await.map_err(|error| in_text(error, text))
    }

    async fn run_each(&mut self, statements: Vec<Parsed>, values: &[Typed], wanted: &Wanted, rows_max: u64) -> Result<Option<Done>> {
        let mut last = None;
        // Only the last statement's rows are looped over, so the others run to their end.
        let rows_max = if statements.len() > 1 && matches!(wanted, Wanted::All(..)) { 0 } else { rows_max };
        let params: Arc<[Datum]> = values.iter().map(|value| value.value.clone()).collect();
        for mut parsed in statements {
            self.session.look_anew();
            if (is_planned(&parsed) || filled_in::contained(&parsed).is_some()) && parsed.parameters > values.len() {
                return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, format!("there is no parameter ${}", values.len() + 1)));
            }
            if !is_planned(&parsed) {
                let types: Vec<DataType> = values.iter().map(|value| value.ty).collect();
                let parsed = filled_in::with_values(&parsed, &types, &params)?.unwrap_or(parsed);
                last = Some(self.run_other(&parsed, wanted.clone()).await?);
                continue;
            }
            parsed.variables = self.session.env.routines.transition.clone().map(Variables::of_transition);
            let types: Vec<Option<DataType>> = values.iter().map(|value| Some(value.ty)).collect();
            last = loop {
                let planned = self.session.plan(&parsed, &types, false).await?;
                self.last = Some(planned.prepared.asked.clone());
                let done = run_planned(self.session, self.client, &planned, params.clone(), wanted.clone(), rows_max).await?;
                if done.is_some() {
                    break done;
                }
            };
        }
        Ok(last)
    }

    /// The rows of a query. `portion`: only so many at first, if it locks rows or has a volatile condition; 0: all.
    async fn first_rows(&mut self, sql: SqlId, frame: &Frame, portion: u64) -> Result<Rows> {
        let wanted = self.all();
        let piece = &self.pieces[sql.0].sql;
        let other = piece.parsed.as_ref().ok().filter(|parsed| !is_planned(parsed)).cloned();
        let done = match other {
            // It must not run before it is refused: COMMIT would end the caller's transaction.
            Some(Parsed { statement: Statement::Transaction(_), .. }) => return Err(no_cursor(&self.pieces[sql.0].sql.text)),
            Some(parsed) => {
                let done = self.run_other(&parsed, wanted).await;
                done.map_err(|error| in_piece(error, &self.pieces[sql.0].sql))?
            }
            None => self.run_piece(sql, frame, wanted, portion).await?,
        };
        done.rows()?.ok_or_else(|| no_cursor(&self.pieces[sql.0].sql.text))
    }

    async fn first_rows_of_text(&mut self, text: &str, values: &[Typed], portion: u64) -> Result<Rows> {
        let wanted = self.all();
        let done = self.run_any_text(text, values, &wanted, portion).await?;
        match done {
            Some(done) => done.rows()?.ok_or_else(|| no_cursor(text)),
            None => Err(no_cursor(text)),
        }
    }

    fn all(&self) -> Wanted {
        Wanted::All(self.session.memory_budget(), self.session.spill_area())
    }
}

/// How a statement has ended.
pub(super) struct Done {
    ran: Ran,
    count: u64,
    columns: Option<Arc<[Field]>>,
    first: Vec<Vec<Datum>>,
    all: Option<crate::exec::spill::RowStore>,
    /// The query of a loop, if it has more rows.
    rest: Option<LoopQuery>,
}

impl Done {
    pub fn of(inner: Inner<'_>, ran: Ran, count: Option<u64>) -> Self {
        Done { ran, count: count.unwrap_or(inner.count), columns: inner.columns, first: inner.first, all: inner.all, rest: None }
    }

    pub fn outcome(self) -> Outcome {
        Outcome { ran: self.ran, count: self.count, rows: self.columns.map(|columns| (columns, self.first)) }
    }

    /// All rows, for a loop.
    fn rows(self) -> Result<Option<Rows>> {
        match (self.columns, self.all) {
            (Some(columns), Some(store)) => {
                let mut rows = Rows::new(columns, store, self.ran == Ran::Change)?;
                self.rest.into_iter().for_each(|query| query.attach(&mut rows));
                Ok(Some(rows))
            }
            _ => Ok(None),
        }
    }
}

/// Runs a plan. `None`: it is to be made anew.
async fn run_planned(
    session: &mut Session,
    client: &mut dyn ResultSink,
    planned: &Arc<Planned>,
    params: Arc<[Datum]>,
    wanted: Wanted,
    rows_max: u64,
) -> Result<Option<Done>> {
    let ran = if planned.prepared.command == Command::Select { Ran::Query } else { Ran::Change };
    // A statement that changes rows runs to its end. INTO then reports a second row as an error.
    let (wanted, rows_max) = match (ran, wanted) {
        (Ran::Change, Wanted::First(most)) if most > 0 => (Wanted::First(2), 0),
        (Ran::Change, wanted) => (wanted, 0),
        (_, wanted @ Wanted::All(..)) if rows_max > 0 && !acts_per_row(&planned.prepared.plan) => (wanted, 0),
        (_, wanted) => (wanted, rows_max),
    };
    let of_loop = matches!(wanted, Wanted::All(..)).then(|| params.clone());
    let mut inner = Inner::new(client, wanted);
    match session.run_planned(planned, params, planned.fields.as_ref(), rows_max, Commit::Later, &mut inner).await? {
        Run::Complete(count) => Ok(Some(Done::of(inner, ran, Some(count)))),
        Run::Suspended(running) => {
            let rest = of_loop.map(|params| LoopQuery { running, params, planned: planned.clone() });
            Ok(Some(Done { rest, ..Done::of(inner, ran, None) }))
        }
        Run::Outdated => Ok(None),
    }
}

impl Host for BlockHost<'_> {
    async fn value(&mut self, sql: SqlId, frame: &Frame) -> Result<Typed> {
        self.plan(sql, frame).await?;
        if let Some(value) = self.compute(sql, frame) {
            return value;
        }
        let done = self.run_piece(sql, frame, Wanted::First(2), 2).await?;
        let piece = &self.pieces[sql.0].sql;
        let context = |error| with_context(error, &format!("query: {}", piece.text));
        let columns = done.columns.unwrap_or_else(|| Arc::from([]));
        let [column] = &columns[..] else {
            let wrong = |what: &str| SqlError::new(SqlState::SYNTAX_ERROR, format!("{what} returned {} columns", columns.len()));
            return Err(match piece.form {
                Form::Assignment => in_piece(wrong("assignment source"), piece),
                _ => context(wrong("query")),
            });
        };
        if done.first.len() > 1 {
            return Err(context(SqlError::new(SqlState::CARDINALITY_VIOLATION, "query returned more than one row")));
        }
        let value = done.first.into_iter().flatten().next().unwrap_or(Datum::Null);
        Ok(Typed { value, ty: column.ty, typmod: column.typmod })
    }

    fn ready_value(&mut self, sql: SqlId, frame: &Frame) -> Option<Result<Typed>> {
        self.checked_plan(sql, frame)?;
        self.compute_checked(sql, frame)
    }

    #[inline]
    fn ready_arithmetic(&self, sql: SqlId, frame: &Frame) -> Option<Datum> {
        self.checked_plan(sql, frame)?.arithmetic.as_ref()?.value(frame)
    }

    async fn run(&mut self, sql: SqlId, frame: &Frame, rows_max: u64) -> Result<Outcome> {
        let wanted = Wanted::First(rows_max as usize);
        let piece = &self.pieces[sql.0].sql;
        let other = match &piece.parsed {
            Ok(parsed) if !is_planned(parsed) => Some(parsed.clone()),
            Ok(parsed) => {
                refuse(parsed, true)?;
                None
            }
            Err(_) => None,
        };
        match other {
            Some(parsed) => {
                refuse(&parsed, true)?;
                self.session.look_anew();
                self.session.env.routines.stack.run(super::place::piece_line(&self.pieces[sql.0].sql));
                let sight = self.pieces[sql.0].sql.sight;
                let done = match self.with_values(parsed, sight, frame).await {
                    Ok(parsed) => self.run_other(&parsed, wanted).await,
                    Err(error) => Err(error),
                };
                Ok(done.map_err(|error| in_piece(error, &self.pieces[sql.0].sql))?.outcome())
            }
            None => Ok(self.run_piece(sql, frame, wanted, rows_max).await?.outcome()),
        }
    }

    async fn run_text(&mut self, text: &str, values: &[Typed], rows_max: u64) -> Result<Outcome> {
        let done = self.run_any_text(text, values, &Wanted::First(rows_max as usize), rows_max).await?;
        Ok(done.map_or(Outcome { ran: Ran::Other, count: 0, rows: None }, Done::outcome))
    }

    async fn rows(&mut self, sql: SqlId, frame: &Frame) -> Result<Rows> {
        self.first_rows(sql, frame, 0).await
    }

    async fn rows_of_text(&mut self, text: &str, values: &[Typed]) -> Result<Rows> {
        self.first_rows_of_text(text, values, 0).await
    }

    async fn loop_rows(&mut self, sql: SqlId, frame: &Frame) -> Result<Rows> {
        self.first_rows(sql, frame, loops::first_portion(self.whole)).await
    }

    async fn loop_rows_of_text(&mut self, text: &str, values: &[Typed]) -> Result<Rows> {
        self.first_rows_of_text(text, values, loops::first_portion(self.whole)).await
    }

    async fn more_rows(&mut self, rows: &mut Rows, may_end: bool) -> Result<()> {
        if rows.rest.is_none() || may_end && !self.whole {
            return Ok(());
        }
        self.checked = None;
        let (wanted, portion) = (self.all(), if may_end { 0 } else { loops::later_portion(self.whole) });
        loops::continue_query(self.session, rows, portion, Inner::new(&mut *self.client, wanted)).await
    }

    fn ready_element(&mut self, sql: SqlId, variable: usize, frame: &Frame) -> Option<Result<(Option<Datum>, Datum)>> {
        let (ready, checked) = (self.pieces[sql.0].ready.as_ref()?, self.checked.as_ref()?);
        let Expr::Call { function, args, ty } = ready.alone.as_ref()? else { return None };
        let (array, index, value) = match (function.0.name, &args[..]) {
            ("array_assign_element", [array, value, _, index]) => (array, Some(index), value),
            ("array_append", [array, value]) if matches!(frame.kind(variable), Kind::Value(_, NO_TYPMOD)) => (array, None, value),
            _ => return None,
        };
        let is_variable = |at: &usize| ready.used.get(*at) == Some(&Use { slot: variable, field: None });
        let is_in_place = matches!(array, Expr::Param { index, ty: of } if is_variable(index) && of == ty);
        if !is_in_place || !checked.pieces[sql.0] || !ready.kinds.iter().all(|(slot, kind)| frame.is_still(*slot, kind)) {
            return None;
        }
        let params: SmallVec<[Datum; 4]> = ready.used.iter().map(|used| frame.used(*used)).collect();
        let mut compute = |expr: &Expr| self.session.computed_with(&checked.lookup, expr, &params);
        Some(compute(value).and_then(|value| Ok((index.map(&mut compute).transpose()?, value))))
    }

    fn domain_of(&self, sql: SqlId) -> Option<DataType> {
        let ready = self.pieces[sql.0].ready.as_ref()?;
        Some(ready.planned.prepared.plan.columns.first()?.ty).filter(|ty| ty.is_domain())
    }

    fn column_collations(&self) -> FieldCollations {
        match self.last.as_ref().map(|asked| &asked.output_collations).filter(|columns| !columns.is_empty()) {
            Some(columns) => FieldCollations::Listed(columns.iter().map(|column| column.name.clone()).collect()),
            None => FieldCollations::OfTypes,
        }
    }

    fn value_collations(&self) -> FieldCollations {
        let fields = self.last.as_ref().and_then(|asked| asked.output_collations.first()?.fields.clone());
        fields.map_or(FieldCollations::OfTypes, FieldCollations::Listed)
    }

    fn within(&self, error: SqlError, sql: SqlId) -> SqlError {
        in_piece(error, &self.pieces[sql.0].sql)
    }

    fn of_constant(&self, error: SqlError, sql: SqlId, is_literal: bool) -> SqlError {
        let Piece { sql, ready } = &self.pieces[sql.0];
        if !ready.as_ref().is_some_and(|ready| ready.used.is_empty() && ready.alone.is_some()) {
            return error;
        }
        // What a literal says is read where it stands; that it is too long for its variable is seen later.
        let literal = sql.text.split_once('\'').filter(|_| is_literal && error.code != SqlState::STRING_DATA_RIGHT_TRUNCATION);
        match literal {
            Some((before, _)) => in_piece(error.position(sql.before + before.chars().count() as u32 + 1), sql),
            None => in_piece(error, sql),
        }
    }

    fn parameters(&self, sql: SqlId, frame: &Frame) -> Vec<(String, Typed)> {
        let mut used = self.pieces[sql.0].ready.as_ref().map(|ready| ready.used.clone()).unwrap_or_default();
        used.sort_by_key(|used| (used.slot, used.field));
        let parameter = |used: Use| {
            let value = frame.used(used);
            let ty = value.natural_type();
            match (frame.kind(used.slot), used.field) {
                (Kind::Value(ty, _), _) => (frame.code.variables[used.slot].name.to_string(), Typed::new(value, ty)),
                (Kind::Record(Some(fields), _), Some(at)) if at < fields.len() => {
                    (fields[at].name.clone(), Typed::new(value, fields[at].ty))
                }
                _ => (frame.code.variables[used.slot].name.to_string(), Typed::new(value, ty)),
            }
        };
        used.into_iter().map(parameter).collect()
    }

    fn is_open(&self, cursor: &str) -> bool {
        self.session.portals.contains_key(cursor)
    }

    async fn open(&mut self, name: Option<&str>, sql: SqlId, frame: &Frame, scroll: Option<bool>) -> Result<String> {
        self.checked = None;
        self.open_piece(name, sql, frame, scroll).await
    }

    async fn open_text(&mut self, name: Option<&str>, text: &str, values: &[Typed], scroll: Option<bool>) -> Result<String> {
        self.checked = None;
        self.open_made(name, text, values, scroll).await.map_err(|error| in_text(error, text))
    }

    async fn fetch(&mut self, cursor: &str, direction: FetchDirection, moves: bool) -> Result<Outcome> {
        self.checked = None;
        self.fetch_row(cursor, direction, moves).await
    }

    fn close(&mut self, cursor: &str) -> Result<()> {
        self.close_cursor(cursor)
    }

    #[inline]
    fn convert(&self, given: Typed, to: DataType, typmod: i32) -> Result<Datum> {
        self.session.converted(given, to, typmod)
    }

    fn text(&self, given: &Typed) -> String {
        self.session.with_io(|io| to_text(&given.value, given.ty, *io))
    }

    fn call_stack(&mut self) -> Option<&mut CallStack> {
        Some(&mut self.session.env.routines.stack)
    }

    fn extra_check(&self, check: ExtraCheck) -> Option<CheckLevel> {
        check.level(&self.session.env.view.settings)
    }

    async fn say(&mut self, severity: &'static str, notice: SqlError) -> Result<()> {
        let session = &mut *self.session;
        session.log_message(severity, &notice);
        let level = session.env.settings.get("client_min_messages").unwrap_or_default();
        if !is_shown(severity, &level) {
            return Ok(());
        }
        // It may tell of what was read.
        session.wait_reply().await?;
        self.client.notice(severity, &notice).await
    }

    async fn savepoint(&mut self) -> Result<()> {
        // What begins the transaction again would forget the savepoint.
        self.session.transaction().note_statement();
        self.session.savepoint(GUARD)
    }

    fn release(&mut self) -> Result<()> {
        self.session.release(GUARD)
    }

    async fn roll_back(&mut self) -> Result<()> {
        self.checked = None;
        self.session.rollback_to(GUARD).await?;
        self.session.release(GUARD)
    }

    fn survives(&self, error: &SqlError) -> bool {
        !(self.session.cancel.is_ended() || self.session.is_changing_node() || self.again && is_conflict(error))
    }

    fn forgive(&mut self, error: &SqlError) {
        if error.code == SqlState::QUERY_CANCELED {
            self.session.cancel.clean_up();
        }
    }

    async fn end_transaction(&mut self, commit: bool, chain: bool, around: Around) -> Result<()> {
        if !self.whole {
            return Err(SqlError::new(INVALID_TERMINATION, "invalid transaction termination"));
        }
        if around.guarded {
            let word = if commit { "commit" } else { "roll back" };
            return Err(SqlError::new(INVALID_TERMINATION, format!("cannot {word} while a subtransaction is active")));
        }
        if around.changes {
            let message = "cannot perform transaction commands inside a cursor loop that is not read-only";
            return Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if let Some(call) = &self.session.env.functions.proxy {
            return Err(call.decline());
        }
        self.checked = None;
        for cursor in around.cursors.iter().chain(&self.outer_cursors) {
            self.session.hold_cursor(cursor).await?;
        }
        let modes = self.session.txn.as_ref().filter(|_| chain).map(|txn| BeginOptions {
            level: Some(txn.level),
            read_only: Some(txn.read_only),
            deferrable: Some(txn.deferrable),
            ..BeginOptions::default()
        });
        (self.again, self.session.env.routines.retries_outside) = (false, false);
        if commit {
            let committed = self.session.commit().await;
            // Deferred triggers have run.
            self.session.send_queued_notices(&mut *self.client).await?;
            committed?;
        } else {
            self.session.abandon().await;
        }
        let mut next = self.session.new_transaction(false, &modes.unwrap_or_default());
        next.start_micros = self.session.env.now_micros(&self.session.db);
        self.session.txn = Some(next);
        self.session.start_transaction_timeout();
        Ok(())
    }

    async fn call(
        &mut self,
        sql: SqlId,
        frame: &Frame,
        around: Around,
        is_variable: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Vec<(usize, Typed)>> {
        if self.session.env.routines.frozen.is_some() {
            return Err(not_in_stable_function("CALL"));
        }
        let call = ProcedureCall::of(self.run_piece(sql, frame, Wanted::First(1), 0).await?.first.pop())?;
        call.check_writable(is_variable)?;
        let cursors = [&around.cursors[..], &self.outer_cursors].concat();
        let mut control = Control { may_commit: self.whole && !around.guarded && !around.changes, retries: self.again, cursors };
        self.session.env.routines.stack.run(super::place::piece_line(&self.pieces[sql.0].sql));
        let outputs = self.session.run_procedure(&call, &mut control, &mut *self.client).await;
        self.again = control.retries;
        let outputs = outputs.map_err(|error| in_piece(error, &self.pieces[sql.0].sql))?;
        Ok(call.positions.into_iter().flatten().zip(outputs).collect())
    }

    async fn go_on(&mut self) -> Result<()> {
        self.session.cancel.go_on().await
    }

    fn memory_max(&self) -> usize {
        self.session.env.settings.ready().work_mem_bytes.saturating_mul(WORK_MEM_TIMES)
    }
}

impl Session {
    /// The columns and the row of a CALL's query.
    pub(in crate::session) async fn first_row_of(
        &mut self,
        query: CallQuery<'_>,
        client: &mut dyn ResultSink,
    ) -> Result<(Option<Arc<[api::Field]>>, Option<Vec<Datum>>)> {
        loop {
            let (planned, params) = match query {
                CallQuery::Text(parsed) => (self.plan(parsed, &[], false).await?, Arc::from([])),
                CallQuery::Prepared(statement, params) => (self.planned(statement).await?, params.clone()),
            };
            if let Some(mut done) = run_planned(self, client, &planned, params, Wanted::First(1), 0).await? {
                return Ok((planned.fields.clone(), done.first.pop()));
            }
        }
    }

    /// A value as one of another type.
    #[inline]
    pub(in crate::session) fn converted(&self, given: Typed, to: DataType, typmod: i32) -> Result<Datum> {
        if given.ty == to && typmod == NO_TYPMOD && !to.is_domain() { Ok(given.value) } else { self.cast_to(given, to, typmod) }
    }

    fn cast_to(&self, Typed { value, ty, .. }: Typed, to: DataType, typmod: i32) -> Result<Datum> {
        let (base, base_typmod) = if to.is_domain() { to.base_with(NO_TYPMOD) } else { (to, typmod) };
        let converted = if value.is_null() {
            value
        } else if let Some(converted) = self.by_user_cast(&value, ty, base, base_typmod)? {
            converted
        } else {
            // As PL/pgSQL has it: what no cast leads to goes by way of text.
            let by_text = Cast { from: ty, to: base, method: CastMethod::InOut };
            let cast = find_cast(ty, base, CastContext::Assignment).unwrap_or(by_text);
            self.with_io(|io| cast_with(&cast, value, base_typmod, false, io))?
        };
        if to.is_domain() {
            own::check(to, &converted)?;
        }
        Ok(converted)
    }

    /// A value after a user's assignment cast; `None` if there is no such cast between the types.
    fn by_user_cast(&self, value: &Datum, from: DataType, to: DataType, typmod: i32) -> Result<Option<Datum>> {
        let Some((txn, catalog)) = self.txn.as_ref().and_then(|txn| Some((txn, txn.catalog.as_ref()?))) else { return Ok(None) };
        let mut casts = catalog.user_objects_of(self.database).iter().filter_map(|object| object.cast());
        if !casts.any(|cast| (cast.from, cast.to) == (from.base(), to) && cast.applies_in(CastContext::Assignment)) {
            return Ok(None);
        }
        let (lookup, session, system) = (self.lookup(catalog), &*self.env.view, crate::catalog::system::find);
        let cx = crate::plan::PlanContext {
            catalog,
            database: self.database,
            session,
            lookup: Some(&*lookup),
            now: None,
            system,
            role: None,
            values: &[],
        };
        let Some(expr) = crate::plan::bind::user_casts::bind_assignment(&cx, from, to, typmod)? else { return Ok(None) };
        if crate::plan::logical::any(&expr, &|e| matches!(e, Expr::ExecutorCall { .. })) {
            let error = SqlError::unsupported("a PL/pgSQL assignment by a cast whose function cannot be inlined");
            return Err(error.hint(format!("Write the cast to {} out.", to.name())));
        }
        let mut rng = self.env.rng.clone();
        let functions = EvalContext {
            transaction_micros: txn.start_micros,
            statement_micros: self.env.statement_micros,
            session,
            rng: &mut rng,
            catalog: &*lookup,
        };
        eval(&expr, &[], &mut EvalCx::new(functions, std::slice::from_ref(value), &[])).map(Some)
    }

    /// The value of an expression over no row.
    pub(in crate::session) fn computed(&mut self, expr: &Expr, params: &[Datum]) -> Result<Datum> {
        self.computed_with(&self.present_lookup(), expr, params)
    }

    /// The names of the running statement's catalog.
    fn present_lookup(&self) -> Arc<Lookup> {
        self.lookup(&self.txn.as_ref().and_then(|txn| txn.catalog.clone()).unwrap_or_else(|| self.db.catalog.latest()))
    }

    fn computed_with(&mut self, lookup: &Lookup, expr: &Expr, params: &[Datum]) -> Result<Datum> {
        let env = &mut self.env;
        let functions = EvalContext {
            transaction_micros: self.txn.as_ref().map_or(env.statement_micros, |txn| txn.start_micros),
            statement_micros: env.statement_micros,
            session: &env.view,
            rng: &mut env.rng,
            catalog: lookup,
        };
        eval(expr, &[], &mut EvalCx::new(functions, params, &[]))
    }

    /// Reads or writes values as the running statement does.
    fn with_io<T>(&self, work: impl FnOnce(&Io<'_>) -> T) -> T {
        let lookup = self.present_lookup();
        work(&Io { session: &self.env.view, now: self.txn.as_ref().map(|txn| txn.start_micros), catalog: Some(&*lookup) })
    }
}

/// The variables that a statement may name, as they are now.
pub(in crate::session) fn variables_of(names: &Arc<Names>, sight: Sight, conflict: Conflict, frame: &Frame) -> Variables {
    let kinds = frame.code.variables.iter().enumerate().map(|(slot, variable)| (variable.name.clone(), frame.kind(slot)));
    Variables::new(names.clone(), sight, kinds.collect(), conflict, frame.cursors())
        .with_field_collations(frame.field_collations().to_vec())
}

/// The expression that a plan computes, if that is all that it does.
fn alone(plan: &Plan) -> Option<&Expr> {
    only_value(plan).filter(|expr| !walk::suspends(expr))
}

/// The expression of a plan that has one value and reads no rows.
fn only_value(plan: &Plan) -> Option<&Expr> {
    let expr = match &plan.node {
        Node::Project { input, exprs } if matches!(input.node, Node::OneRow) => exprs.first().filter(|_| exprs.len() == 1)?,
        Node::Values { rows } => match &rows[..] {
            [row] if row.len() == 1 => &row[0],
            _ => return None,
        },
        _ => return None,
    };
    (!walk::any(expr, &mut |part| matches!(part, Expr::Subquery { .. }))).then_some(expr)
}

fn is_planned(parsed: &Parsed) -> bool {
    matches!(parsed.statement, Statement::Query { .. } | Statement::Dml(_))
}

/// What a block cannot do. `written`: the statement stands in the block itself.
fn refuse(parsed: &Parsed, written: bool) -> Result<()> {
    let refused = |message: &str| Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    match &parsed.statement {
        Statement::Transaction(Transaction::Set(_) | Transaction::SetDefaults(_) | Transaction::SetConstraints { .. }) => Ok(()),
        Statement::Transaction(_) if written => refused("unsupported transaction command in PL/pgSQL"),
        Statement::Transaction(_) => refused("EXECUTE of transaction commands is not implemented"),
        Statement::Copy(copy) if copy.end == CopyEnd::Client => refused("cannot COPY to/from client in PL/pgSQL"),
        Statement::Query { as_of: Some(_), .. } => Err(SqlError::unsupported("AS OF SYSTEM TIME in a procedural block")),
        Statement::Ddl(_) if !written && first_word(parsed.text()) == "SELECT" => {
            let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "EXECUTE of SELECT ... INTO is not implemented");
            Err(error.hint("You might want to use EXECUTE ... INTO or EXECUTE CREATE TABLE ... AS instead."))
        }
        _ => Ok(()),
    }
}

fn first_word(text: &str) -> String {
    text.split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default().to_ascii_uppercase()
}

pub(super) fn no_cursor(text: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_CURSOR_DEFINITION, format!("cannot open {} query as cursor", first_word(text)))
}

/// What cannot run in a transaction block cannot run in a procedural one either, and PostgreSQL says so in other words.
fn not_from_here(error: SqlError) -> SqlError {
    match error.message.strip_suffix(" cannot run inside a transaction block") {
        Some(command) if error.code == SqlState::ACTIVE_SQL_TRANSACTION => {
            SqlError { message: format!("{command} cannot be executed from a function"), ..error }
        }
        _ => error,
    }
}

/// Whether `client_min_messages` lets something through that a block says.
fn is_shown(severity: &str, level: &str) -> bool {
    let rank = |word: &str| match word {
        word if word.starts_with("debug") => 0,
        "log" => 1,
        "notice" => 2,
        "warning" => 3,
        _ => 4,
    };
    severity == "INFO" || rank(&severity.to_ascii_lowercase()) >= rank(&level.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_said_is_shown_from_its_level_on() {
        assert!(is_shown("NOTICE", "notice") && is_shown("WARNING", "notice") && is_shown("INFO", "error"));
        assert!(!is_shown("LOG", "notice") && !is_shown("NOTICE", "warning") && !is_shown("WARNING", "error"));
        assert!(is_shown("DEBUG", "debug1") && is_shown("LOG", "log"));
    }
}
