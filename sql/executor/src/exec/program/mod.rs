//! Scan programs: the part of a query that a scan sends to the leaseholder, to be run where the rows are.
//!
//! ```text
//!   bytes = postcard( entry reader, filter, groups and calls, session and clock if anything in it is stable ), and behind it what releases add
//!   rows out = the scan's columns, or `groups ++ partial states`, in the spill codec; many of the former in one piece, if neither lock nor limit asks for single ones
//! ```
//! The leaseholder decodes only the columns that the program reads, filters, and sends compact rows or partial aggregates. A user error (division by
//! zero) goes back as [`ProgramError`] and becomes the same [`SqlError`] at the gateway. The gateway runs the same program itself over rows that could
//! not be filtered below.
//!
//! The leaseholder must understand the program, whatever release it runs. So what a release adds stands behind the old bytes. It is marked
//! `#[serde(skip)]` in [`ScanProgram`], and written with the version since which it exists (`meridian_storage::grown`). Until the whole cluster has that
//! version, [`ScanProgram::compile`] leaves the scan at the gateway. A leaseholder refuses a program with an addition that it does not know, because
//! without the addition it would be another program.
//!
//! Long spans come as blocks of columns instead of rows (`over_blocks.rs`), with the same result. A gateway on the same node gets the output itself and
//! no bytes, in columns where possible (`handing.rs`).

mod block;
pub(super) mod deferred;
#[cfg(test)]
mod forms;
mod handing;
mod null_tests;
mod over_blocks;
mod sieve;
#[cfg(test)]
pub(super) mod tests;
mod text_search;
pub(super) mod wire;

use std::sync::Arc;

use bytes::Bytes;
use meridian_clock::heavy;
use meridian_clock::thresholds::{self, Threshold};
use meridian_storage::grown::{self, Writer};
use meridian_storage::row::has_references;
use meridian_storage::{Key, Version};
use meridian_txn::api::{BlockProgram, Handed, Program, ProgramError, ProgramEvaluator};
use rand::SeedableRng;
use serde::{Deserialize, Serialize};

use self::block::Wanted;
use self::handing::Handing;
pub use self::handing::taken;
use self::sieve::Sieve;
use self::wire::{Needs, WireExpr, WireFunction, from_wire, pushable, to_wire};
use super::batch::RowBatch;
use super::columns::grouping::ByWords;
use super::context::ExecContext;
use super::eval::{EvalCx, eval, eval_bool};
use super::relational::group::{GroupSpec, Groups};
use super::scan::layout::{EntryReader, IndexLayout};
use super::{value, weight};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{EvalContext, FunctionBody, NoCatalog, SessionView};
use crate::plan::expr::Expr;
use crate::plan::logical::any;
use crate::plan::node::{AggregateCall, AggregatePhase, Extent, Scan, SortKey};
use crate::types::{DataType, Datum};

const LEASEHOLDER_GROUPS: Threshold<usize> = thresholds::LEASEHOLDER_GROUPS.lowered_if(cfg!(test));

const PACKED_ROWS_BYTES: Threshold<usize> = thresholds::PACKED_ROWS_BYTES.lowered_if(cfg!(test));

/// A program as it travels.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ScanProgram {
    reader: EntryReader,
    filter: Option<WireExpr>,
    aggregate: Option<WireAggregate>,
    environment: Option<Environment>,
    width: u32,
    /// Rows come out many at a time.
    packs: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct WireAggregate {
    groups: Vec<WireExpr>,
    calls: Vec<WireCall>,
}

impl WireAggregate {
    /// Its groups and calls.
    pub(super) fn resolve(self) -> Result<(Vec<Expr>, Vec<AggregateCall>)> {
        let groups = self.groups.into_iter().map(from_wire).collect::<Result<_>>()?;
        Ok((groups, self.calls.into_iter().map(call_from_wire).collect::<Result<_>>()?))
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct WireCall {
    function: WireFunction,
    args: Vec<WireExpr>,
    filter: Option<WireExpr>,
    ty: DataType,
}

/// What stable functions depend on.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Environment {
    session: Arc<SessionView>,
    transaction_micros: i64,
    statement_micros: i64,
}

impl ScanProgram {
    /// The program of a scan over entries of `layout`; `None` if something in it must stay at the gateway.
    pub fn compile(scan: &Scan, layout: &IndexLayout, cx: &mut ExecContext<'_>) -> Result<Option<ScanProgram>> {
        let table = super::context::table_of(&scan.table)?;
        let reader = layout.reader(table, &scan.columns)?;
        let mut needs = Needs::default();
        let (mut width, mut filter, mut aggregate) = (scan.columns.len(), None, None);
        {
            let mut ecx = cx.eval();
            if let Some(expr) = &scan.filter {
                filter = to_wire(expr, &mut ecx, &mut needs)?;
                if filter.is_none() {
                    return Ok(None);
                }
            }
            if let Some(partial) = &scan.aggregate {
                let Some(wire) = wire_aggregate(&partial.groups, &partial.calls, &mut ecx, &mut needs)? else { return Ok(None) };
                width = partial.groups.len() + partial.calls.iter().map(partial_width).sum::<usize>();
                aggregate = Some(wire);
            }
        }
        let environment = needs.session.then(|| Environment {
            session: cx.session.clone(),
            transaction_micros: cx.transaction_micros,
            statement_micros: cx.statement_micros,
        });
        let is_limited = scan.limit.is_some() || matches!(scan.extent, Extent::Top(_)) || scan.extent.merges_buckets();
        let packs = aggregate.is_none() && width > 0 && scan.lock.is_none() && !is_limited;
        Ok(Some(ScanProgram { reader, filter, aggregate, environment, width: width as u32, packs }))
    }

    /// The same program with one row in each piece of output, so that a limit of a scan counts rows.
    pub(in crate::exec) fn in_single_rows(self) -> Self {
        ScanProgram { packs: false, ..self }
    }

    /// Datums of an output row.
    pub(crate) fn output_width(&self) -> usize {
        self.width as usize
    }

    /// Appends the rows of a piece of output to a batch.
    pub fn decode(mut bytes: &[u8], batch: &mut RowBatch) -> Result<()> {
        loop {
            value::decode_spill(&mut bytes, batch.width, &mut batch.datums)?;
            batch.len += 1;
            if bytes.is_empty() {
                return Ok(());
            }
        }
    }

    /// As bytes.
    pub fn encode(&self) -> Result<Bytes> {
        let writer =
            Writer::new(self, Version::OLDEST).map_err(|e| SqlError::internal(format!("a scan program does not serialize: {e}")))?;
        Ok(writer.finish().into())
    }
}

fn partial_width(call: &AggregateCall) -> usize {
    match call.function.0.body {
        FunctionBody::Aggregate { partial, .. } => partial.len(),
        _ => 0,
    }
}

pub(super) fn wire_aggregate(
    groups: &[Expr],
    calls: &[AggregateCall],
    cx: &mut EvalCx<'_>,
    needs: &mut Needs,
) -> Result<Option<WireAggregate>> {
    let mut wire = WireAggregate { groups: Vec::new(), calls: Vec::new() };
    for group in groups {
        let Some(group) = to_wire(group, cx, needs)? else { return Ok(None) };
        wire.groups.push(group);
    }
    for call in calls {
        // An aggregate's own volatility says nothing of its arguments, which are converted one by one.
        if call.distinct || !call.order.is_empty() || !pushable(call.function.0, needs) {
            return Ok(None);
        }
        let mut args = Vec::new();
        for arg in &call.args {
            let Some(arg) = to_wire(arg, cx, needs)? else { return Ok(None) };
            args.push(arg);
        }
        let filter = match &call.filter {
            None => None,
            Some(filter) => match to_wire(filter, cx, needs)? {
                None => return Ok(None),
                some => some,
            },
        };
        wire.calls.push(WireCall { function: WireFunction::of(call.function.0), args, filter, ty: call.ty });
    }
    Ok(Some(wire))
}

/// The evaluator that `txn` calls at the leaseholder.
#[derive(Debug, Default)]
pub struct SqlPrograms;

impl ProgramEvaluator for SqlPrograms {
    fn row_keys(&self, mapping: &[u8], entries: &[(&Key, &Bytes)]) -> Vec<Key> {
        crate::exec::scan::row_prefetch::row_keys(mapping, entries)
    }

    fn start(&self, program: &Bytes) -> Result<Box<dyn Program>, String> {
        let (program, fields) = grown::read::<ScanProgram>(program).map_err(|e| e.to_string())?;
        if !fields.all_taken() {
            return Err("the program is one of a newer release".into());
        }
        Run::new(program).map(|run| Box::new(run) as Box<dyn Program>).map_err(|e| e.to_string())
    }
}

/// One run of a program.
struct Run {
    reader: EntryReader,
    filter: Option<Expr>,
    /// The filter once more, for single rows.
    sieve: Option<Sieve>,
    aggregate: Option<(Vec<Expr>, Vec<AggregateCall>)>,
    groups: Option<Groups>,
    environment: Option<Environment>,
    rng: meridian_clock::Rng,
    row: Vec<Datum>,
    /// Rows that go out together, if they do.
    packs: bool,
    packed: Vec<u8>,
    projected: Vec<Datum>,
    prepared: Option<Prepared>,
    /// What it reads of blocks, once it has met one.
    wanted: Option<Wanted>,
    /// The groups once more, for keys of blocks that have many.
    by_words: Option<ByWords>,
    width: usize,
    /// Where the output goes if somebody takes it as it is.
    handing: Option<Handing>,
    /// It puts out single rows, and leaves those with references to the gateway.
    defers: bool,
    /// The columns that it only tests for NULL, once it has met a reference.
    null_tested: Option<Vec<usize>>,
}

/// The aggregate calls resolved once a run, and what they project.
struct Prepared {
    exprs: Vec<Expr>,
    /// Which of `exprs` are the last use of a plain column: the value is moved out of the row instead of copied.
    moves: Vec<Option<usize>>,
    calls: Vec<super::relational::group::CallSpec>,
    groups: usize,
}

impl Run {
    fn new(program: ScanProgram) -> Result<Self> {
        let filter = program.filter.map(from_wire).transpose()?;
        let aggregate = program.aggregate.map(WireAggregate::resolve).transpose()?;
        let arguments = aggregate.iter().flat_map(|(groups, calls)| groups.iter().chain(calls.iter().flat_map(|call| &call.args)));
        if filter.iter().chain(arguments).any(weight::is_heavy) && heavy::put_off() {
            return Err(SqlError::internal("a program with dear functions was put off"));
        }
        let prepared = match &aggregate {
            None => None,
            Some((groups, calls)) => {
                let spec = GroupSpec::new(groups, calls, AggregatePhase::Complete)?;
                let exprs: Vec<Expr> = spec.exprs.into_iter().cloned().collect();
                Some(Prepared { moves: last_uses(&exprs), exprs, calls: spec.calls, groups: spec.groups })
            }
        };
        Ok(Run {
            defers: !program.packs && aggregate.is_none(),
            sieve: filter.as_ref().and_then(|filter| Sieve::new(filter, &program.reader)),
            reader: program.reader,
            filter,
            groups: prepared.as_ref().map(|p| Groups::new(p.groups)),
            aggregate,
            environment: program.environment,
            rng: meridian_clock::Rng::seed_from_u64(0),
            row: Vec::new(),
            packs: program.packs,
            packed: Vec::new(),
            projected: Vec::new(),
            prepared,
            wanted: None,
            by_words: None,
            width: program.width as usize,
            handing: None,
            null_tested: None,
        })
    }

    fn feed(&mut self, key: &[u8], entry: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<()> {
        let with_placeholders = if has_references(entry) { self.with_placeholders(entry)? } else { None };
        let input = with_placeholders.as_deref().unwrap_or(entry);
        let mut cx = EvalCx::new(functions(&self.environment, &mut self.rng), &[], &[]);
        if let Some(sieve) = &mut self.sieve
            && !sieve.passes(key, input, &mut cx)?
        {
            return Ok(());
        }
        let (filter, is_deferred) = (self.filter.as_ref().filter(|_| self.sieve.is_none()), self.defers && has_references(entry));
        if filter.is_some() || !is_deferred {
            self.row.clear();
            self.reader.read(key, input, &mut self.row)?;
        }
        if let Some(filter) = filter
            && !eval_bool(filter, &self.row, &mut cx)?
        {
            return Ok(());
        }
        if is_deferred {
            out.push(deferred::defer(key, entry));
            return Ok(());
        }
        let (Some(prepared), Some(groups)) = (&self.prepared, &mut self.groups) else {
            if with_placeholders.is_some() {
                // The output needs the values, so this fails at the reference, and the gateway takes over.
                self.row.clear();
                self.reader.read(key, entry, &mut self.row)?;
            }
            self.emit_row(key, out);
            return Ok(());
        };
        self.projected.clear();
        for (expr, last) in prepared.exprs.iter().zip(&prepared.moves) {
            self.projected.push(match last {
                Some(ordinal) => std::mem::replace(&mut self.row[*ordinal], Datum::Null),
                None => eval(expr, &self.row, &mut cx)?,
            });
        }
        let group_key = &self.projected[..prepared.groups];
        let hash = value::hash_row(group_key, 0);
        let group = match groups.find(hash, group_key) {
            Some(group) => group,
            None => groups.add(hash, group_key, &prepared.calls).0,
        };
        groups.feed(group, &self.projected, &prepared.calls)?;
        if groups.len() >= LEASEHOLDER_GROUPS.get() {
            self.flush(out)?;
        }
        Ok(())
    }

    #[inline]
    fn emit_row(&mut self, key: &[u8], out: &mut Vec<(Key, Bytes)>) {
        if self.packs {
            if self.handing.as_ref().is_none_or(|handing| handing.digested) {
                value::encode_spill(&self.row, &mut self.packed);
            }
            if self.packed.len() >= PACKED_ROWS_BYTES.get() {
                put_packed(&mut self.packed, out);
            }
            if let Some(handing) = &mut self.handing {
                handing.push_row(&mut self.row);
            }
            return;
        }
        let mut bytes = Vec::with_capacity(self.row.len() * 8);
        value::encode_spill(&self.row, &mut bytes);
        out.push((Key::copy_from_slice(key), bytes.into()));
    }

    fn flush(&mut self, out: &mut Vec<(Key, Bytes)>) -> Result<()> {
        let (Some(prepared), Some(groups)) = (&self.prepared, self.groups.take()) else { return Ok(()) };
        self.groups = Some(Groups::new(prepared.groups));
        self.by_words = None;
        for (mut row, states) in groups.drain(prepared.calls.len()) {
            for (call, state) in prepared.calls.iter().zip(states) {
                row.extend(call.finish_partial(state)?);
            }
            if self.handing.as_ref().is_none_or(|handing| handing.digested) {
                let mut bytes = Vec::new();
                value::encode_spill(&row, &mut bytes);
                out.push((Key::new(), bytes.into()));
            }
            if let Some(handing) = &mut self.handing {
                handing.push_row(&mut row);
            }
        }
        Ok(())
    }
}

/// What functions are called with here.
fn functions<'a>(environment: &'a Option<Environment>, rng: &'a mut meridian_clock::Rng) -> EvalContext<'a> {
    let (session, transaction_micros, statement_micros) = match environment {
        Some(e) => (&*e.session, e.transaction_micros, e.statement_micros),
        None => (value::neutral_session(), 0, 0),
    };
    EvalContext { transaction_micros, statement_micros, session, rng, catalog: &NoCatalog }
}

/// Sends rows that go out together.
fn put_packed(packed: &mut Vec<u8>, out: &mut Vec<(Key, Bytes)>) {
    if !packed.is_empty() {
        out.push((Key::new(), std::mem::take(packed).into()));
    }
}

/// The ordinals of those expressions that are plain columns which no later one reads.
fn last_uses(exprs: &[Expr]) -> Vec<Option<usize>> {
    let reads = |e: &Expr, ordinal: usize| any(e, &|x| matches!(x, Expr::Column { ordinal: o, .. } if *o == ordinal));
    let last = |(n, e): (usize, &Expr)| match e {
        Expr::Column { ordinal, .. } if !exprs[n + 1..].iter().any(|later| reads(later, *ordinal)) => Some(*ordinal),
        _ => None,
    };
    exprs.iter().enumerate().map(last).collect()
}

fn call_from_wire(wire: WireCall) -> Result<AggregateCall> {
    Ok(AggregateCall {
        function: wire.function.resolve()?,
        args: wire.args.into_iter().map(from_wire).collect::<Result<Vec<_>>>()?,
        distinct: false,
        order: Vec::<SortKey>::new(),
        filter: wire.filter.map(from_wire).transpose()?,
        ty: wire.ty,
    })
}

impl Program for Run {
    fn row(&mut self, key: &[u8], entry: &[u8], out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        let is_reference = |error: &SqlError| error.code == SqlState::DATA_CORRUPTED && has_references(entry);
        self.feed(key, entry, out).map_err(|e| if is_reference(&e) { deferred::fail_at(&e, key) } else { encode_error(&e) })
    }
    fn finish(&mut self, out: &mut Vec<(Key, Bytes)>) -> Result<(), ProgramError> {
        if self.aggregate.is_none() {
            put_packed(&mut self.packed, out);
            return Ok(());
        }
        self.flush(out).map_err(|e| encode_error(&e))
    }
    fn over_blocks(&mut self) -> Option<&mut dyn BlockProgram> {
        if self.wanted.is_none() && (self.packs || self.aggregate.is_some()) {
            self.wanted = Wanted::new(&self.reader);
        }
        if self.wanted.is_some() { Some(self) } else { None }
    }
    fn hand_over(&mut self, digested: bool) -> bool {
        let hands = self.packs || self.aggregate.is_some();
        self.handing = hands.then(|| Handing::new(self.width, digested));
        hands
    }
    fn handed_bytes(&self) -> u64 {
        self.handing.as_ref().map_or(0, |handing| handing.bytes)
    }
    fn handed(&mut self) -> Option<Handed> {
        self.handing.take().map(Handing::finish)
    }
}

/// What a program has put out as bytes, as rows of `width` datums.
pub(crate) fn decoded(output: &[(Key, Bytes)], width: usize) -> Result<RowBatch> {
    let mut batch = RowBatch::with_capacity(width, output.len());
    for (_, bytes) in output {
        ScanProgram::decode(bytes, &mut batch)?;
    }
    Ok(batch)
}

/// Partial aggregation at the gateway, for scans whose rows had to come here first.
pub(crate) fn aggregate_here(scan: &Scan, batch: &RowBatch, cx: &mut ExecContext<'_>) -> Result<RowBatch> {
    let Some(partial) = &scan.aggregate else { return Err(SqlError::internal("the scan does not aggregate")) };
    let spec = GroupSpec::new(&partial.groups, &partial.calls, AggregatePhase::Complete)?;
    let mut groups = Groups::new(spec.groups);
    spec.feed_rows(batch, &mut groups, &mut cx.eval())?;
    spec.partial_states(groups)
}

#[derive(Serialize, Deserialize)]
struct WireError {
    code: String,
    message: String,
    detail: Option<String>,
    hint: Option<String>,
}

/// A user error as `txn` carries it.
pub(crate) fn encode_error(error: &SqlError) -> ProgramError {
    let more = error.more.as_ref();
    let wire = WireError {
        code: error.code.to_string(),
        message: error.message.clone(),
        detail: more.and_then(|m| m.detail.clone()),
        hint: more.and_then(|m| m.hint.clone()),
    };
    ProgramError(postcard::to_stdvec(&wire).unwrap_or_default().into())
}

/// The user error again.
pub(crate) fn decode_error(error: &ProgramError) -> SqlError {
    match postcard::from_bytes::<WireError>(&error.0) {
        Err(_) => SqlError::internal("an error of a scan program cannot be read"),
        Ok(wire) => {
            let mut out = SqlError::new(SqlState::parse(&wire.code).unwrap_or(SqlState::INTERNAL_ERROR), wire.message);
            if let Some(detail) = wire.detail {
                out = out.detail(detail);
            }
            if let Some(hint) = wire.hint {
                out = out.hint(hint);
            }
            out
        }
    }
}
