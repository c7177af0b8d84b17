//! Sequences, outside transactions as in PostgreSQL: a value once given is never given again, whether its transaction commits or not.
//!
//! ```text
//!   sequence_key(oid) → postcard( last value, whether it has been given out )      absent: START, not yet given out
//! ```
//! The row is a counter of the store ([`Kv::count`]): its leaseholder gives numbers out from memory, and the row runs ahead of them.
//! `currval` and `lastval` are the session's.
//!
//! A statement that computes many rows takes numbers for all that it has in hand (`ExecState::rows_to_come`), and gives back what they did not want as soon as they
//! are computed. So between two statements, two FETCHes or two pieces of a COPY a session holds no more than CACHE says: what is asked for later gets a later number.
//!
//! A transaction that has written the row itself (ALTER SEQUENCE … RESTART, TRUNCATE … RESTART IDENTITY) goes on from there in its own write buffer. Others count on
//! in the old row until it commits; if it never does, it has not been.
//!
//! [`Kv::count`]: meridian_txn::Kv::count

use std::sync::Arc;

use bytes::Bytes;
use meridian_storage::Key;
use meridian_storage::mvcc::AttemptId;
use meridian_txn::Kv;
use meridian_txn::api::{
    Columns, CountRule, CountState, Expect, Get, Got, Grant, KvError, LockStrength, LockWait, Locking, Numbers, SessionId, Trips,
    TxnOptions,
};
use rustc_hash::FxHashMap;

use super::cancel::CancelToken;
use super::context::{ExecContext, kv_error};
use super::{transaction_id, walk};
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind, SequenceDescriptor};
use crate::catalog::keys::sequence_key;
use crate::catalog::locality::regional_sequence::Counters;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::FunctionDef;
use crate::plan::expr::Expr;
use crate::plan::sequence::{self, Allowed};
use crate::rights::{Privileges, Rights};
use crate::types::{Array, DataType, Datum, Record};

/// Attempts of the short transaction before its conflict is reported.
const ATTEMPTS_MAX: usize = 100;
/// Numbers taken at once for the rows in hand.
const NUMBERS_MAX: u64 = 1 << 16;

/// A session's sequences.
#[derive(Debug, Default)]
pub struct Sequences {
    cached: FxHashMap<Oid, Cached>,
    current: imbl::OrdMap<Oid, i64>,
    last: Option<Oid>,
    /// How many numbers were given out or set.
    given: u64,
    allowed: Allowed,
    /// Sequences from which more numbers were taken than CACHE says, for the rows that are being computed.
    ahead: Vec<Oid>,
    /// The last transaction ID that the session has taken, and the attempt that has it.
    pub(super) transaction_id: Option<(AttemptId, u64)>,
    /// The last result of `pg_current_snapshot()`, and the attempt and timestamp that it is for.
    pub(super) snapshot: Option<((AttemptId, meridian_clock::Timestamp), Datum)>,
}

/// What `currval` and `lastval` answered at some moment.
#[derive(Debug)]
pub struct CurrentValues {
    current: imbl::OrdMap<Oid, i64>,
    last: Option<Oid>,
    given: u64,
}

/// Numbers that a session has taken.
#[derive(Clone, Copy, Debug)]
struct Cached {
    /// The descriptor that they were taken by.
    version: u64,
    rule: CountRule,
    cache: u64,
    numbers: Numbers,
    used: u64,
    /// What the store needs to know to take some back.
    grant: Grant,
}

impl Cached {
    fn next(&mut self) -> Option<i64> {
        let next = (self.used < self.numbers.count).then(|| self.rule.nth(&self.numbers, self.used))?;
        self.used += 1;
        Some(next)
    }

    /// Drops what would not have been taken yet if CACHE values were taken at a time. Answers how many that are.
    fn trim(&mut self) -> u64 {
        let kept = self.used.div_ceil(self.cache).saturating_mul(self.cache).min(self.numbers.count);
        std::mem::replace(&mut self.numbers.count, kept) - kept
    }
}

impl Sequences {
    /// Forgets everything (`DISCARD SEQUENCES`).
    pub fn discard(&mut self) {
        *self = Sequences { transaction_id: self.transaction_id, given: self.given, ..Sequences::default() };
    }

    /// Forgets the values that were taken of a sequence and not given out. `currval` stays.
    pub fn forget(&mut self, sequence: Oid) {
        self.cached.remove(&sequence);
    }

    /// The values to return to if a statement runs again.
    pub fn current_values(&self) -> CurrentValues {
        CurrentValues { current: self.current.clone(), last: self.last, given: self.given }
    }

    /// Makes `currval` and `lastval` answer as they did. The numbers that were given out since stay used.
    pub fn restore(&mut self, values: &CurrentValues) {
        (self.current, self.last) = (values.current.clone(), values.last);
    }

    /// Whether a number was given out or set since then.
    pub fn has_given_since(&self, values: &CurrentValues) -> bool {
        self.given != values.given
    }

    /// What `currval` answers for each sequence, and the sequence of `lastval`.
    pub fn export(&self) -> (Vec<(Oid, i64)>, Option<Oid>) {
        (self.current.iter().map(|(sequence, value)| (*sequence, *value)).collect(), self.last)
    }

    /// Continues from the [`Sequences::export`] of the same client's session at another node. Cached numbers must not lie before those that it has given.
    pub fn import(&mut self, (current, last): (Vec<(Oid, i64)>, Option<Oid>)) {
        let current: imbl::OrdMap<Oid, i64> = current.into_iter().collect();
        self.cached.retain(|sequence, _| current.get(sequence) == self.current.get(sequence));
        (self.current, self.last) = (current, last);
    }

    fn gave(&mut self, sequence: Oid, value: i64) {
        self.given += 1;
        self.current.insert(sequence, value);
        self.last = Some(sequence);
    }
}

/// Whether RETURNING may use a sequence. Each row must then be computed and returned before the next one takes its numbers.
pub(crate) fn is_used_in<'e>(returning: impl IntoIterator<Item = &'e Expr>) -> bool {
    let mut uses = |expr: &Expr| match expr {
        Expr::ExecutorCall { function, .. } => matches!(function.0.name, "currval" | "lastval" | "nextval" | "setval"),
        Expr::Subquery { volatile, .. } => *volatile,
        _ => false,
    };
    returning.into_iter().any(|expr| walk::any(expr, &mut uses))
}

/// Calls an executor function: the sequence functions here, the others through the session's hook.
pub(crate) async fn call(function: &'static FunctionDef, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    if !matches!(function.name, "clock_timestamp" | "currval" | "lastval" | "pg_notify" | "set_config" | "uuidv7") {
        // A transaction that began again at another node would repeat what no rollback takes back.
        cx.txn.routing().probe_leaseholder(false);
    }
    let named = match (function.name, args.first()) {
        ("nextval" | "currval" | "setval" | "pg_sequence_last_value", Some(Datum::Oid(oid))) => Some(*oid),
        ("lastval", _) => cx.sequences.last.filter(|oid| cx.catalog.relations.get(oid).is_some()),
        _ => None,
    };
    if let Some(oid) = named {
        check_and_lock(function, oid, cx).await?;
    }
    match (function.name, args) {
        ("nextval", [Datum::Oid(oid)]) => nextval(*oid, cx).await.map(Datum::Int8),
        // Boxed, because every insert with a serial key copies this future.
        _ => Box::pin(call_other(function, args, cx)).await,
    }
}

/// Checks the privileges for a call of `function` on the sequence `oid`, and takes the lock that it needs.
async fn check_and_lock(function: &'static FunctionDef, oid: Oid, cx: &mut ExecContext<'_>) -> Result<()> {
    let (catalog, relation) = cx.for_privileges(&cx.relation(oid)?);
    sequence::check(function, &relation, &catalog, &cx.session, &mut cx.sequences.allowed)?;
    if matches!(function.name, "nextval" | "setval") && !cx.functions.try_lock_sequence(oid) {
        Box::pin(cx.cancel.clone().run(cx.functions.lock_sequence(oid))).await??;
    }
    Ok(())
}

async fn call_other(function: &'static FunctionDef, args: &[Datum], cx: &mut ExecContext<'_>) -> Result<Datum> {
    match (function.name, args) {
        ("currval", [Datum::Oid(oid)]) => {
            let relation = cx.relation(*oid)?;
            cx.sequences.current.get(oid).copied().map(Datum::Int8).ok_or_else(|| {
                let message = format!("currval of sequence \"{}\" is not yet defined in this session", relation.name);
                SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            })
        }
        ("lastval", []) => {
            let last = cx.sequences.last.filter(|oid| cx.catalog.relations.get(oid).is_some());
            let last = last.and_then(|oid| cx.sequences.current.get(&oid)).copied();
            last.map(Datum::Int8)
                .ok_or_else(|| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, "lastval is not yet defined in this session"))
        }
        ("setval", [Datum::Oid(oid), Datum::Int8(value)]) => setval(*oid, *value, true, cx).await,
        ("setval", [Datum::Oid(oid), Datum::Int8(value), Datum::Bool(called)]) => setval(*oid, *value, *called, cx).await,
        ("bt_index_check" | "bt_index_parent_check", [Datum::Oid(index), ..]) => super::check::functions::verify_index(*index, cx).await,
        ("pg_sequence_last_value", [Datum::Oid(oid)]) => last_value(*oid, cx).await,
        ("pg_get_sequence_data", [Datum::Oid(oid)]) => sequence_data(*oid, cx).await,
        (name, [object, rest @ ..]) if super::sizes::is_size_function(name) => super::sizes::call(name, object, rest.first(), cx).await,
        _ if transaction_id::computes(function) => transaction_id::call(function, args, cx).await,
        ("pg_logical_emit_message", _) => cx.cancel.run(cx.functions.emit_message(args, cx.txn)).await?,
        (_, [object]) if let Some(views) = crate::functions::views_of_counter(function) => {
            super::view_functions::counter(function, views, object, cx).await
        }
        ("timeofday", []) => {
            // The session answers with its clock.
            let now = cx.functions.call(function, args).await?;
            crate::functions::time_of_day(&now, &cx.session.timezone)
        }
        ("pg_trigger_depth", []) => Ok(Datum::Int4(cx.deferred.triggers.depth)),
        ("pg_export_snapshot", []) => {
            cx.txn.snapshot().pin();
            cx.functions.export_snapshot(cx.txn.read_timestamp()).map(|name| Datum::Text(name.into()))
        }
        _ => {
            let cancel = cx.cancel.clone();
            let value = cancel.run(cx.functions.call(function, args)).await??;
            if function.name == "set_config" {
                cx.refresh_settings();
            }
            super::advisory_locks::after_call(function, cx).await?;
            Ok(value)
        }
    }
}

/// `pg_sequence_last_value`: NULL until a value has been given out.
async fn last_value(oid: Oid, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let relation = cx.relation(oid)?;
    sequence_of(&relation)?;
    Ok(match stored_state(oid, cx).await? {
        [last, Datum::Bool(true)] => last,
        _ => Datum::Null,
    })
}

/// `pg_get_sequence_data`: NULLs for another kind of relation, and without the SELECT privilege.
async fn sequence_data(oid: Oid, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let sequence = cx.relation(oid).ok().filter(|relation| sequence_of(relation).is_ok());
    let is_readable = sequence.is_some_and(|sequence| {
        let (catalog, sequence) = cx.for_privileges(&sequence);
        let role = catalog.role_named(&cx.session.user).map_or(0, |role| role.id);
        !Rights::new(&catalog, sequence.database, role).on_relation(&sequence, Privileges::SELECT).is_empty()
    });
    let values = if is_readable { stored_state(oid, cx).await? } else { [Datum::Null, Datum::Null] };
    let names = Array { element: DataType::TEXT, dims: vec![(2, 1)], elements: ["last_value", "is_called"].map(Datum::text).into() };
    Ok(Datum::Record(Record::anonymous(values.into(), [DataType::INT8, DataType::BOOL], Some(names.into()))))
}

/// `last_value` and `is_called` of a sequence.
async fn stored_state(oid: Oid, cx: &mut ExecContext<'_>) -> Result<[Datum; 2]> {
    let asked = [super::Asked { column: 0, values: [Datum::Oid(oid)].into() }];
    let states = cx.system.rows(crate::catalog::system::SEQUENCE_STATES.name, &asked, &cx.catalog, &cx.session).await?;
    Ok(match states.iter().find(|state| state.first() == Some(&Datum::Oid(oid))).map(Vec::as_slice) {
        Some([_, last, _, called]) => [last.clone(), called.clone()],
        _ => [Datum::Null, Datum::Null],
    })
}

fn sequence_of(relation: &RelationDescriptor) -> Result<&SequenceDescriptor> {
    match &relation.kind {
        RelationKind::Sequence(sequence) => Ok(sequence),
        _ => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", relation.name))),
    }
}

/// How a sequence counts.
pub(crate) fn rule_of(sequence: &SequenceDescriptor) -> CountRule {
    let SequenceDescriptor { start, increment, min, max, cycle, .. } = *sequence;
    CountRule { start, increment, min, max, cycle }
}

fn check_writable(function: &str, relation: &RelationDescriptor, cx: &ExecContext<'_>) -> Result<()> {
    if !cx.read_only || cx.catalog.temporary().schema().is_some_and(|schema| schema.id == relation.schema) {
        return Ok(());
    }
    let message = format!("cannot execute {function}() in a read-only transaction");
    Err(SqlError::new(SqlState::READ_ONLY_SQL_TRANSACTION, message))
}

/// `2200H`
fn at_its_end(relation: &RelationDescriptor, sequence: &SequenceDescriptor) -> SqlError {
    let (what, bound) = if sequence.increment > 0 { ("maximum", sequence.max) } else { ("minimum", sequence.min) };
    let message = format!("nextval: reached {what} value of sequence \"{}\" ({bound})", relation.name);
    SqlError::new(SqlState::SEQUENCE_LIMIT_EXCEEDED, message)
}

/// The counter that this session draws a sequence's values from, and how it counts.
fn counter_of(relation: &RelationDescriptor, cx: &ExecContext<'_>) -> Result<(Key, CountRule)> {
    let counters = Counters::of(relation);
    let home = if counters.regions.is_empty() { None } else { super::fk::regional::home(relation, cx) };
    Ok(counters.for_region(home, rule_of(sequence_of(relation)?)))
}

async fn nextval(oid: Oid, cx: &mut ExecContext<'_>) -> Result<i64> {
    let relation = cx.relation(oid)?;
    let sequence = sequence_of(&relation)?;
    check_writable("nextval", &relation, cx)?;
    let (key, rule) = counter_of(&relation, cx)?;
    if let Some(own) = cx.txn.status().own_write(&key) {
        let value = Box::pin(nextval_of_own(&relation, sequence, (key, rule), own, cx)).await?;
        cx.sequences.gave(oid, value);
        return Ok(value);
    }
    let cached = cx.sequences.cached.get_mut(&oid).filter(|cached| cached.version == relation.version);
    let value = match cached.and_then(Cached::next) {
        Some(value) => value,
        None => {
            let mut taken = take(&relation, sequence, (&key, rule), cx).await?;
            let first = taken.next().ok_or_else(|| SqlError::internal("no number in a grant"))?;
            if taken.numbers.count > taken.cache && !cx.sequences.ahead.contains(&oid) {
                cx.sequences.ahead.push(oid);
            }
            cx.sequences.cached.insert(oid, taken);
            first
        }
    };
    cx.sequences.gave(oid, value);
    Ok(value)
}

/// The next value of a sequence whose row the transaction has written itself.
async fn nextval_of_own(
    relation: &RelationDescriptor,
    sequence: &SequenceDescriptor,
    (key, rule): (Key, CountRule),
    own: Option<Bytes>,
    cx: &mut ExecContext<'_>,
) -> Result<i64> {
    let state = own.map(|row| CountState::decode(&row)).transpose().map_err(kv_error)?.unwrap_or_else(|| CountState::fresh(&rule));
    let next = rule.numbers(state, 1).ok_or_else(|| at_its_end(relation, sequence))?;
    cx.sequences.forget(relation.id);
    let counters = Counters::of(relation);
    // The other regions follow in the same transaction.
    for (other, state) in counters.rows(rule.after(&next)).into_iter().skip(1).filter(|(other, _)| *other != key).collect::<Vec<_>>() {
        let own = cx.txn.status().own_write(&other).flatten().map(|row| CountState::decode(&row)).transpose().map_err(kv_error)?;
        if own.is_some_and(|own| last_used(own) < last_used(state)) {
            cx.put(other, state.encode(), Expect::AsRead)?;
        }
    }
    cx.put(key, rule.after(&next).encode(), Expect::AsRead)?;
    Ok(next.first)
}

/// The value below the next one of a sequence with `INCREMENT 1`.
fn last_used(state: CountState) -> i128 {
    i128::from(state.last) - i128::from(!state.called)
}

/// Takes numbers for the rows in hand, a multiple of CACHE.
async fn take(
    relation: &RelationDescriptor,
    sequence: &SequenceDescriptor,
    (key, rule): (&Key, CountRule),
    cx: &mut ExecContext<'_>,
) -> Result<Cached> {
    let cache = sequence.cache.max(1).unsigned_abs();
    let rows = cx.state.rows_to_come.saturating_add(1).min(NUMBERS_MAX);
    let wanted = rows.div_ceil(cache).saturating_mul(cache);
    let counting = cx.kv.count(SessionId(cx.session.backend_pid), key, &rule, wanted);
    let grant = cx.cancel.run(counting).await?.map_err(kv_error)?.ok_or_else(|| at_its_end(relation, sequence))?;
    cx.txn.routing().count_trips(grant.trips);
    Ok(granted(relation, (key, rule), cache, grant, cx))
}

/// The session's numbers after a `grant`. The counters of other regions hear of it.
fn granted(relation: &RelationDescriptor, (key, rule): (&Key, CountRule), cache: u64, grant: Grant, cx: &ExecContext<'_>) -> Cached {
    if !relation.counter_regions.is_empty() {
        cx.kv.announce_draw(key, &rule, Counters::of(relation).followers(key));
    }
    Cached { version: relation.version, rule, cache, numbers: grant.numbers, used: 0, grant }
}

/// The request of the next `nextval` to another region. The statement can do other work while it is on its way.
pub(super) struct RemoteDraw {
    relation: Arc<RelationDescriptor>,
    key: Key,
    rule: CountRule,
    cache: u64,
    session: SessionId,
    kv: Arc<Kv>,
    cancel: CancelToken,
}

impl RemoteDraw {
    /// `None`: `nextval` takes no trip to another region.
    pub fn of(oid: Oid, cx: &ExecContext<'_>) -> Result<Option<Self>> {
        let relation = cx.relation(oid)?;
        let Ok(sequence) = sequence_of(&relation) else { return Ok(None) };
        let ((key, rule), cache) = (counter_of(&relation, cx)?, sequence.cache.max(1).unsigned_abs());
        let has_number = |cached: &Cached| cached.version == relation.version && cached.used < cached.numbers.count;
        let is_here = cx.sequences.cached.get(&oid).is_some_and(has_number) || cx.txn.status().own_write(&key).is_some();
        if is_here || cx.read_only || !cx.txn.topology().is_in_other_region(&key) {
            return Ok(None);
        }
        let session = SessionId(cx.session.backend_pid);
        Ok(Some(RemoteDraw { relation, key, rule, cache, session, kv: cx.kv.clone(), cancel: cx.cancel.clone() }))
    }

    /// What `nextval` does before it takes a number.
    pub async fn check_and_lock(&self, nextval: &'static FunctionDef, cx: &mut ExecContext<'_>) -> Result<()> {
        cx.txn.routing().probe_leaseholder(false);
        check_and_lock(nextval, self.relation.id, cx).await
    }

    pub async fn request(&self) -> Result<Grant> {
        let grant = self.cancel.run(self.kv.count(self.session, &self.key, &self.rule, self.cache)).await?.map_err(kv_error)?;
        let sequence = sequence_of(&self.relation)?;
        grant.ok_or_else(|| at_its_end(&self.relation, sequence))
    }

    /// Keeps the numbers for `nextval`, which the caller must call next. `meanwhile`: the statement's trips during the request.
    pub fn keep(&self, grant: Grant, meanwhile: Trips, cx: &mut ExecContext<'_>) {
        cx.txn.routing().count_trips(grant.trips.since(meanwhile));
        let cached = granted(&self.relation, (&self.key, self.rule), self.cache, grant, cx);
        cx.sequences.cached.insert(self.relation.id, cached);
    }
}

/// The rows in hand are computed: gives back what was taken for them and not used.
pub async fn give_back(cx: &mut ExecContext<'_>) {
    while let Some(oid) = cx.sequences.ahead.pop() {
        let Some(cached) = cx.sequences.cached.get_mut(&oid) else { continue };
        let (unused, grant) = (cached.trim(), cached.grant);
        if unused > 0
            && let Ok((key, _)) = cx.relation(oid).and_then(|relation| counter_of(&relation, cx))
        {
            // Given up with the statement: what does not return is a gap.
            let _ = cx.cancel.run(cx.kv.give_back(&key, &grant, unused)).await;
        }
    }
}

async fn setval(oid: Oid, value: i64, called: bool, cx: &mut ExecContext<'_>) -> Result<Datum> {
    let relation = cx.relation(oid)?;
    let sequence = sequence_of(&relation)?;
    check_writable("setval", &relation, cx)?;
    if !(sequence.min..=sequence.max).contains(&value) {
        return Err(SqlError::new(
            SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
            format!("setval: value {value} is out of bounds for sequence \"{}\" ({}..{})", relation.name, sequence.min, sequence.max),
        ));
    }
    let (key, rows) = (sequence_key(oid), Counters::of(&relation).rows(CountState { last: value, called }));
    // A session that skips ahead of its own last value does not know how far the other regions are. Their counters must not go back.
    let skips_ahead = cx.sequences.current.get(&oid).is_some_and(|current| *current <= value);
    let (own, rule) = counter_of(&relation, cx)?;
    let forward_only = rows.iter().map(|(key, _)| key).filter(|other| skips_ahead && **other != key && **other != own);
    let compared: Vec<Key> = [&key].into_iter().chain(forward_only).cloned().collect();
    let to_write = |stored: &[Option<CountState>]| -> CounterRows {
        let stored_at = |key: &Key| compared.iter().zip(stored).skip(1).find(|(other, _)| *other == key).and_then(|(_, state)| *state);
        rows.iter().filter(|(key, state)| stored_at(key).is_none_or(|stored| last_used(stored) < last_used(*state))).cloned().collect()
    };
    if cx.txn.status().own_write(&key).is_some() {
        let own_state = |key: &Key| cx.txn.status().own_write(key).flatten().map(|row| CountState::decode(&row)).transpose();
        let stored = compared.iter().map(own_state).collect::<Result<Vec<_>, _>>().map_err(kv_error)?;
        to_write(&stored).into_iter().try_for_each(|(key, state)| cx.put(key, state.encode(), Expect::AsRead))?;
    } else {
        let mut written = CounterRows::new();
        change(&compared, cx, &mut |stored| {
            written = to_write(stored);
            Ok(written.clone())
        })
        .await?;
        let unwritten: Vec<Key> = compared.iter().filter(|key| written.iter().all(|(other, _)| other != *key)).cloned().collect();
        raise(&unwritten, &rule, value.saturating_sub(i64::from(!called)), cx).await?;
    }
    cx.sequences.forget(oid);
    if called {
        cx.sequences.gave(oid, value);
    }
    Ok(Datum::Int8(value))
}

/// Makes counters go on above `past`. Their rows may be beyond it already, because a row runs ahead of the numbers that were given out.
async fn raise(keys: &[Key], rule: &CountRule, past: i64, cx: &mut ExecContext<'_>) -> Result<()> {
    let (kv, session) = (&cx.kv, SessionId(cx.session.backend_pid));
    let raises: Vec<_> = keys.iter().map(|key| kv.raise_counter(session, key, rule, past)).collect();
    let trips = cx.cancel.run(futures::future::try_join_all(raises)).await?.map_err(kv_error)?;
    cx.txn.routing().count_trips(trips.into_iter().fold(Trips::default(), Trips::beside));
    Ok(())
}

type CounterRows = Vec<(Key, CountState)>;

/// Changes a sequence's state in a transaction of its own. `compute` gives its new rows from those at `keys`.
async fn change(
    keys: &[Key],
    cx: &mut ExecContext<'_>,
    compute: &mut (dyn FnMut(&[Option<CountState>]) -> Result<CounterRows> + Send),
) -> Result<()> {
    let mut txn = cx.kv.begin(TxnOptions { session: SessionId(cx.session.backend_pid), ..TxnOptions::default() });
    let lock = Some(Locking { strength: LockStrength::Update, wait: LockWait::Block(cx.lock_timeout) });
    for _ in 0..ATTEMPTS_MAX {
        let gets = keys.iter().map(|key| Get { key: key.clone(), columns: Columns::All, lock }).collect();
        let stored = match cx.cancel.run(txn.get(gets)).await? {
            Ok(stored) => stored,
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => {
                txn.restart();
                continue;
            }
            Err(error) => return Err(kv_error(error)),
        };
        let state_of = |got: &Got| if let Got::Value(Some(row)) = got { CountState::decode(row).map(Some) } else { Ok(None) };
        for (key, state) in compute(&stored.iter().map(state_of).collect::<Result<Vec<_>, _>>().map_err(kv_error)?)? {
            txn.put(key, state.encode(), Expect::AsRead).map_err(kv_error)?;
        }
        // Not to be cancelled half-way: a commit given up on may still have happened.
        match txn.commit().await {
            Ok(_) => {
                cx.txn.routing().count_trips(txn.status().stats().trips);
                return Ok(());
            }
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
            Err(error) => return Err(kv_error(error)),
        }
    }
    Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "could not advance a sequence: too many conflicts"))
}
