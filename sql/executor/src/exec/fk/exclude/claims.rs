//! How writers under an exclusion constraint find each other's uncommitted rows (EX1).
//!
//! Writes stay at their gateway until the commit, so an uncommitted row is announced by a lock, its *claim*. The key of that lock is never written:
//!
//! ```text
//!   guard of the group ‖ length of the entry's key ‖ the entry's key ‖ the entry's value
//! ```
//! A writer locks its claims, then lists those of the group, and waits for each that excludes one of its own. Of two writers at least the later one finds
//! the other. A writer whose claim was lost cannot commit (R1).
//!
//! A writer of many rows locks and writes the guard instead, which gives it the whole group. So does every writer until all nodes can list locks. Writers
//! with claims hold the guard `FOR SHARE`, so the two ways exclude each other.

use meridian_clock::controls::Control;
use meridian_clock::thresholds::EXCLUSION_CLAIMS;
use meridian_storage::{Key, Span};
use meridian_txn::api::{Columns, Get, LockStrength, LockWait, Locking};

use super::Rule;
use crate::catalog::keys::guard_index;
use crate::error::{Result, SqlError};
use crate::exec::context::ExecContext;
use crate::exec::fk::unique::meet;
use crate::types::Datum;

/// The claim of a new row.
struct Claim {
    guard: Key,
    key: Key,
    /// The values of the constraint's key.
    values: Vec<Datum>,
}

/// What the claims of other transactions mean for the own ones.
enum Others {
    /// None is in the way.
    Compatible,
    /// This one is, and has the least key of those that are. `own_first`: an own claim that is involved has a lesser key.
    InTheWay { claim: Key, own_first: bool },
    /// A group has too many to list.
    TooMany,
}

fn lock(key: &Key, strength: LockStrength, cx: &ExecContext<'_>) -> Get {
    Get { key: key.clone(), columns: Columns::All, lock: Some(Locking { strength, wait: cx.lock_wait(LockWait::Block(None)) }) }
}

impl Rule<'_> {
    /// Returns once no other open transaction has, or can add, a row that excludes one of `rows`. Answers the claims that it has locked for that.
    pub(super) async fn claim(&self, rows: &[&[Datum]], cx: &mut ExecContext<'_>) -> Result<Vec<Key>> {
        let claims = rows.iter().map(|row| self.claim_of(row)).collect::<Result<Vec<_>>>()?;
        let mut guards: Vec<Key> = claims.iter().map(|claim| claim.guard.clone()).collect();
        guards.sort_unstable();
        guards.dedup();
        let has_groups = guards.iter().all(|guard| cx.txn.status().lock_strength(guard) == Some(LockStrength::Update));
        if has_groups || claims.len() > EXCLUSION_CLAIMS.get() {
            return lock_groups(guards, cx).await.map(|()| Vec::new());
        }
        let new: Vec<Key> =
            claims.iter().map(|claim| claim.key.clone()).filter(|key| cx.txn.status().lock_strength(key).is_none()).collect();
        let mut has_waited = false;
        loop {
            let shared = guards.iter().map(|guard| lock(guard, LockStrength::Share, cx));
            let gets = shared.chain(new.iter().map(|key| lock(key, LockStrength::Update, cx))).collect();
            cx.get(gets).await?;
            let (other, own_first) = match self.others_claims(&guards, &claims, cx).await? {
                Others::Compatible => return Ok(new),
                Others::TooMany => return lock_groups(guards, cx).await.map(|()| new),
                Others::InTheWay { claim, own_first } => (claim, own_first),
            };
            // A waiter gives up its claims, since the other transaction may be waiting for them. If that repeats, one of the two keeps them.
            if !(has_waited && own_first) {
                cx.txn.row_locks().unlock(&new).await;
            }
            has_waited = true;
            cx.get(vec![lock(&other, LockStrength::Share, cx)]).await?;
            cx.txn.row_locks().unlock(&[other]).await;
        }
    }

    fn claim_of(&self, row: &[Datum]) -> Result<Claim> {
        let (values, entry) = (self.key_of(row), self.layout.key(row)?);
        let guard = self.group(guard_index(self.index.id), &values)?;
        let key = [&guard[..], &(entry.len() as u32).to_be_bytes(), &entry, &self.layout.value(row)].concat();
        Ok(Claim { guard: guard.into(), key: key.into(), values })
    }

    /// The values of the constraint's key in a claim, of which `rest` follows the guard.
    fn claimed_values(&self, rest: &[u8]) -> Result<Vec<Datum>> {
        let entry = rest.split_first_chunk().and_then(|(length, entry)| entry.split_at_checked(u32::from_be_bytes(*length) as usize));
        let (key, value) = entry.ok_or_else(|| SqlError::internal("a claim of an exclusion constraint cannot be read"))?;
        let mut values = Vec::with_capacity(self.reader.width);
        self.reader.read(key, value, &mut values)?;
        values.truncate(self.index.keys.len());
        Ok(values)
    }

    async fn others_claims(&self, guards: &[Key], claims: &[Claim], cx: &mut ExecContext<'_>) -> Result<Others> {
        let mut pairs: Vec<(&Key, Key)> = Vec::new();
        for guard in guards {
            let Some(others) = cx.locked_by_others(Span::prefix(guard.clone())).await? else { return Ok(Others::TooMany) };
            // The guard itself is listed only if this transaction has lost its lock there, which its commit finds out.
            for other in others.into_iter().filter(|other| other.len() > guard.len() && !Control::ExclusionClaims.is_off()) {
                let values = self.claimed_values(&other[guard.len()..])?;
                for claim in claims.iter().filter(|claim| claim.guard == *guard) {
                    if self.excludes(&claim.values, &values, cx)? {
                        pairs.push((&claim.key, other.clone()));
                    }
                }
            }
        }
        let Some(claim) = pairs.iter().map(|(_, other)| other).min() else { return Ok(Others::Compatible) };
        Ok(Others::InTheWay { claim: claim.clone(), own_first: pairs.iter().any(|(own, _)| *own < claim) })
    }
}

/// Takes whole groups. `guards` ascend.
async fn lock_groups(guards: Vec<Key>, cx: &mut ExecContext<'_>) -> Result<()> {
    let span = guards.first().zip(guards.last()).map(|(first, last)| Span { start: first.clone(), end: Span::point(last.clone()).end });
    meet(guards.clone(), cx).await?;
    // Writers with claims leave no version of the guard, so the write of the guard would not notice them.
    guards.iter().for_each(|guard| cx.txn.row_locks().require_unbroken(guard));
    if let Some(span) = span {
        // This puts the transaction above the commits of those that came before.
        cx.locked_by_others(span).await?;
    }
    Ok(())
}
