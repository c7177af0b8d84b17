//! One transaction as data: its statements, and what each of them claims.
//!
//! Every write stores a *token*, a number that no other write has. A statement says which tokens it adds to a named *set* or removes from
//! it, and a query says which set it lists. Catalog state (a privilege, a policy, whether a table exists) is a *register*. So the checkers
//! know nothing of any schema, and a scenario needs no checker of its own.

use std::time::Duration;

use super::check::Kind;

/// Identifies one write.
pub type Token = u64;

/// The register that stands for the database's `local_reads`. The checkers take from it which guarantee holds.
pub const LOCAL_READS: &str = "local_reads";

/// Which commits a read must see: those that were acknowledged before this began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The statement, at every level.
    Statement,
    /// The statement at READ COMMITTED, the transaction at the other levels.
    Snapshot,
    /// The transaction, at every level.
    Transaction,
}

/// What a statement does, or what its answer must be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// Adds the token to the set, unless it affects no row.
    Adds(&'static str, Token),
    /// Removes the tokens that it returns. Only in blocks, where the answer is known before the commit is sent.
    Removes(&'static str),
    /// Removes every token of the set.
    Clears(&'static str),
    /// Returns every token of the set, once.
    Lists(&'static str, Freshness),
    /// Returns a set from which nothing is ever removed, and to which its own transaction adds nothing.
    Grows(&'static str),
    /// Gives a register this value: a word, or the SQLSTATE that readers get from then on.
    Sets(String, String),
    /// Returns the value of a register, or fails with it. An error must always be as fresh as the statement.
    Reads(String, Freshness, Kind),
    /// Takes this exclusive lock until the transaction ends.
    Locks(String),
    /// Sends the token on this channel. The payload is the token, and then the value that the statement has given the channel's counter, if it has.
    Notifies(&'static str, Token),
    /// Listens on this channel from its commit on.
    Listens(&'static str),
    /// Returns the counter of each channel. Its pause ends when a notification arrives.
    AwaitsNotification,
    /// Affects or returns exactly one row.
    FindsRow,
    /// Returns no row; each row is a violation of this kind.
    Empty(Kind),
}

/// What becomes of a statement's writes within its transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// They stay; an error ends the transaction.
    Kept,
    /// The next statement rolls back to a savepoint, also after an expected error.
    Undone,
}

/// One statement.
#[derive(Clone, Debug)]
pub struct Step {
    pub sql: String,
    pub claims: Vec<Claim>,
    pub fate: Fate,
    /// The client is idle for so long after the answer.
    pub pause: Duration,
}

/// Statements that one session runs in order. The last one commits or rolls back.
#[derive(Clone, Debug)]
pub struct Script {
    /// What it does, for summaries.
    pub label: &'static str,
    pub steps: Vec<Step>,
    /// Whether the steps are between `BEGIN` and its end.
    pub block: bool,
    /// The role that the session takes on for it.
    pub role: Option<&'static str>,
    /// SQLSTATEs that PostgreSQL can give it at any level, `40P01` included where it can be part of a cycle.
    pub expected: Vec<&'static str>,
    /// It shares no data with any other transaction, so that no level allows `40001`.
    pub independent: bool,
    /// The client waits for so long before it begins.
    pub delay: Duration,
    /// The client ends its session afterwards.
    pub disconnects: bool,
}

impl Step {
    pub fn new(sql: impl Into<String>) -> Step {
        Step { sql: sql.into(), claims: Vec::new(), fate: Fate::Kept, pause: Duration::ZERO }
    }

    pub fn claim(mut self, claim: Claim) -> Step {
        self.claims.push(claim);
        self
    }

    pub fn pause(mut self, pause: Duration) -> Step {
        self.pause = pause;
        self
    }

    /// The same statement in a savepoint that is rolled back.
    pub fn undone(self) -> [Step; 3] {
        [Step::new("SAVEPOINT s"), Step { fate: Fate::Undone, ..self }, Step::new("ROLLBACK TO s")]
    }

    /// Whether it cannot be a transaction by itself.
    pub fn needs_block(&self) -> bool {
        self.claims.iter().any(|claim| matches!(claim, Claim::Removes(_) | Claim::Locks(_)))
    }
}

impl Script {
    /// Statements outside a block. Only the last one may claim to write.
    pub fn autocommit(label: &'static str, steps: impl IntoIterator<Item = Step>) -> Script {
        let steps = steps.into_iter().collect();
        Script {
            label,
            steps,
            block: false,
            role: None,
            expected: Vec::new(),
            independent: false,
            delay: Duration::ZERO,
            disconnects: false,
        }
    }

    /// Statements between `BEGIN` and `COMMIT`.
    pub fn block(label: &'static str, steps: impl IntoIterator<Item = Step>) -> Script {
        let steps = [Step::new("BEGIN")].into_iter().chain(steps).chain([Step::new("COMMIT")]);
        Script { block: true, ..Script::autocommit(label, steps) }
    }

    /// A block that ends with `ROLLBACK` instead.
    pub fn rolled_back(mut self) -> Script {
        if let Some(last) = self.steps.last_mut().filter(|_| self.block) {
            *last = Step::new("ROLLBACK");
        }
        self
    }

    pub fn expecting(mut self, codes: &[&'static str]) -> Script {
        self.expected.extend(codes);
        self
    }

    pub fn after(self, delay: Duration) -> Script {
        Script { delay, ..self }
    }

    pub fn then_disconnect(self) -> Script {
        Script { disconnects: true, ..self }
    }

    pub fn with_role(self, role: &'static str) -> Script {
        Script { role: Some(role), ..self }
    }

    pub fn independent(self) -> Script {
        Script { independent: true, ..self }
    }

    /// Whether its last statement asks for a commit.
    pub fn commits(&self) -> bool {
        self.steps.last().is_some_and(|last| last.sql != "ROLLBACK")
    }
}
