//! FOR UPDATE, FOR SHARE and the like: which tables are locked, and how.
//!
//! A locking clause concerns the tables in FROM and, as in PostgreSQL, the tables of the views and subqueries there. So the clause is pushed into views
//! and subqueries before they are bound ([`Binder::pushed_locks`]). A subquery that only projects and filters becomes part of the query around it. Its
//! locks come back up with it ([`Binder::lift_locks`]), and are taken on the rows that come out at the top. A subquery that sorts or limits locks the
//! rows that come out of itself. A clause outside a CTE does not lock the CTE's tables. An inheritance parent is like such a subquery, with a
//! lock for each of its tables.

use meridian_txn::api::{LockStrength, LockWait};
use sqlparser::ast::{self, Ident};

use super::Binder;
use super::scope::{RelEntry, RelKind, RowSource};
use crate::catalog::object_locks;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::ast_extensions::{Locking, Strength};
use crate::plan::logical::{ColSet, LockRel, Rel};
use crate::plan::node::RowLock;
use crate::rights::Privileges;

/// A locking clause.
#[derive(Clone, Debug)]
pub(crate) struct LockingClause {
    pub lock: RowLock,
    /// The relations to be locked; empty: all.
    names: Vec<Ident>,
    /// From the query around.
    pushed: bool,
}

impl LockingClause {
    fn goes_for(&self, name: &str) -> bool {
        self.names.is_empty() || self.names.iter().any(|n| n.value == name)
    }

    fn refuse<T>(&self, words: &str) -> Result<T> {
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("{} {words}", self.lock.clause())))
    }

    /// What a query must not do whose rows are locked: they would be no rows of a table.
    pub(crate) fn not_allowed_with<T>(&self, what: &str) -> Result<T> {
        self.refuse(&format!("is not allowed with {what}"))
    }

    /// Whether the query itself says SKIP LOCKED.
    pub fn skips(&self) -> bool {
        !self.pushed && self.lock.wait == LockWait::SkipLocked
    }

    /// The clause over VALUES; one that only passes through on its way to tables finds none there.
    pub(crate) fn over_values(&self) -> Result<()> {
        if self.pushed { Ok(()) } else { self.refuse("cannot be applied to VALUES") }
    }
}

fn read(clause: &ast::LockClause) -> LockingClause {
    let Locking { strength, relation, nonblock } = Locking::of(clause);
    let strength = match strength {
        Strength::Share => LockStrength::Share,
        Strength::KeyShare => LockStrength::KeyShare,
        Strength::NoKeyUpdate => LockStrength::NoKeyUpdate,
        Strength::Update => LockStrength::Update,
    };
    let wait = match nonblock {
        None => LockWait::Block(None),
        Some(ast::NonBlock::Nowait) => LockWait::NoWait,
        Some(ast::NonBlock::SkipLocked) => LockWait::SkipLocked,
    };
    LockingClause { lock: RowLock { strength, wait }, names: relation.into_iter().cloned().collect(), pushed: false }
}

/// Locked by two clauses: the stronger lock; not to wait wins over skipping, and that over waiting.
fn merged(a: RowLock, b: RowLock) -> RowLock {
    let patience = |wait: LockWait| match wait {
        LockWait::Block(_) => 0,
        LockWait::SkipLocked => 1,
        LockWait::NoWait => 2,
    };
    let wait = if patience(b.wait) > patience(a.wait) { b.wait } else { a.wait };
    RowLock { strength: a.strength.max(b.strength), wait }
}

fn add(targets: &mut Vec<LockRel>, new: LockRel) {
    match targets.iter_mut().find(|t| t.table.id == new.table.id && t.cols.first() == new.cols.first()) {
        Some(existing) => existing.lock = merged(existing.lock, new.lock),
        None => targets.push(new),
    }
}

/// The relations that locks look for: a join's alias hides its tables from names, not from locks.
fn relations<'e>(entries: &'e [RelEntry], out: &mut Vec<&'e RelEntry>) {
    for entry in entries {
        out.push(entry);
        if let RelKind::Join(under) = &entry.kind {
            relations(under, out);
        }
    }
}

impl Binder<'_> {
    /// The clauses of a query: its own, and those pushed into it.
    pub(super) fn locking_clauses(&mut self, own: &[ast::LockClause], pushed: Vec<LockingClause>) -> Vec<LockingClause> {
        let mut clauses: Vec<LockingClause> = own.iter().map(read).collect();
        clauses.extend(pushed);
        self.writes |= !clauses.is_empty();
        clauses
    }

    /// What the query whose FROM is being bound locks of the relation that is known there by this name, for the query that this relation is.
    pub(super) fn locks_into(&self, name: &str) -> Vec<LockingClause> {
        let into = |c: &LockingClause| LockingClause { lock: c.lock, names: Vec::new(), pushed: true };
        self.from_locks.iter().filter(|c| c.goes_for(name)).map(into).collect()
    }

    /// The tables in FROM that the clauses lock.
    pub(super) fn lock_targets(&mut self, clauses: &[LockingClause]) -> Result<Vec<LockRel>> {
        let entries = self.scope()?.entries.clone();
        let mut known = Vec::new();
        relations(&entries, &mut known);
        let pushed = clauses.iter().all(|c| c.pushed);
        let mut targets = Vec::new();
        for clause in clauses {
            for name in &clause.names {
                let what = match known.iter().find(|e| e.name == name.value).map(|e| &e.kind) {
                    Some(RelKind::Relation | RelKind::Subquery) => continue,
                    Some(RelKind::Join(_)) => "a join",
                    Some(RelKind::Function) => "a function",
                    Some(RelKind::With) => "a WITH query",
                    None => {
                        let clause = clause.lock.clause();
                        let message = format!("relation \"{}\" in {clause} clause not found in FROM clause", name.value);
                        return self.fail(name.span, SqlState::UNDEFINED_TABLE, message);
                    }
                };
                let message = format!("{} cannot be applied to {what}", clause.lock.clause());
                return self.fail(name.span, SqlState::FEATURE_NOT_SUPPORTED, message);
            }
            for entry in known.iter().filter(|e| clause.goes_for(&e.name)) {
                if let Some((table, cols)) = &entry.table {
                    if table.materialized.is_some() {
                        let message = format!("cannot lock rows in materialized view \"{}\"", table.name);
                        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                    }
                    if let Some((column, _)) = cols.first() {
                        self.asked.also(*column, Privileges::UPDATE);
                    }
                    add(&mut targets, LockRel { table: table.clone(), cols: cols.clone(), lock: clause.lock, pushed });
                } else if let Some(first) = entry.cols.first().filter(|column| self.oids_of_heirs.contains_key(&column.id)) {
                    // The locks of an inheritance parent come from `lift_locks`.
                    self.asked.also(first.id, Privileges::UPDATE);
                }
            }
        }
        self.lock_tables(&targets);
        Ok(targets)
    }

    fn lock_tables(&mut self, targets: &[LockRel]) {
        self.lock_targets
            .extend(targets.iter().map(|target| object_locks::Target::alone(target.table.id, meridian_txn::api::LockMode::RowShare)));
    }

    /// The rows of an inheritance parent with the locks that the query asks for. `called`: its name in FROM.
    pub(super) fn with_member_locks(&mut self, rel: Rel, members: &[RowSource], called: &str) -> Rel {
        let Some(lock) = self.locks_into(called).into_iter().map(|clause| clause.lock).reduce(merged) else { return rel };
        let target = |(table, cols): &RowSource| LockRel { table: table.clone(), cols: cols.clone(), lock, pushed: true };
        let targets: Vec<LockRel> = members.iter().map(target).collect();
        if targets.is_empty() {
            return rel;
        }
        self.lock_tables(&targets);
        Rel::Lock { input: Box::new(rel), targets }
    }

    /// Takes the locks out of subqueries that only pick and filter, to be taken around them; what is needed to find the rows comes out of them too.
    pub(super) fn lift_locks(&self, rel: Rel, targets: &mut Vec<LockRel>) -> Rel {
        match rel {
            Rel::Filter { input, preds } => Rel::Filter { input: Box::new(self.lift_locks(*input, targets)), preds },
            Rel::Join { left, right, kind, on } => {
                let left = Box::new(self.lift_locks(*left, targets));
                Rel::Join { left, right: Box::new(self.lift_locks(*right, targets)), kind, on }
            }
            Rel::Project { input, mut exprs } => {
                let mut inner = Vec::new();
                let input = Box::new(self.lift_locks(*input, &mut inner));
                let mut shown: ColSet = exprs.iter().map(|e| e.0).collect();
                for (col, _) in inner.iter().flat_map(|t| &t.cols) {
                    if shown.insert(*col) {
                        exprs.push((*col, self.column_expr(*col)));
                    }
                }
                inner.into_iter().for_each(|t| add(targets, t));
                Rel::Project { input, exprs }
            }
            Rel::Lock { input, targets: inner } if inner.iter().all(|t| t.pushed) && !matches!(*input, Rel::Sort { .. }) => {
                inner.into_iter().for_each(|t| add(targets, t));
                *input
            }
            other => other,
        }
    }
}
