//! What schema changes do to the stored state of sequences.

use futures::future::try_join_all;
use meridian_txn::api::{CountState, Expect};

use super::Change;
use crate::catalog::descriptor::{Oid, RelationDescriptor, RelationKind, SequenceDescriptor};
use crate::catalog::locality::regional_sequence::{Counters, wanted_regions};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::may_stand_at;
use crate::error::{Result, SqlError, SqlState};
use crate::session::Session;
use crate::session::extras::standing;

fn sequence_in(catalog: &CatalogSnapshot, oid: Oid) -> Option<(&RelationDescriptor, &SequenceDescriptor)> {
    let relation = catalog.relations.get(&oid)?;
    if let RelationKind::Sequence(sequence) = &relation.kind { Some((relation, sequence)) } else { None }
}

impl Session {
    /// `Job::ResetSequence`
    pub(super) async fn reset_sequence(&mut self, sequence: Oid, last: Option<i64>) -> Result<()> {
        let catalog = self.catalog().await?;
        let Some((relation, descriptor)) = sequence_in(&catalog, sequence) else { return Ok(()) };
        self.set_position(&Counters::of(relation), CountState { last: last.unwrap_or(descriptor.start), called: false })
    }

    /// `Job::KeepSequence`
    pub(super) async fn keep_sequence(&mut self, sequence: Oid, start: i64) -> Result<()> {
        let catalog = self.catalog().await?;
        let Some((relation, descriptor)) = sequence_in(&catalog, sequence) else { return Ok(()) };
        let counters = Counters::of(relation);
        let state = self.position(&counters).await?;
        may_stand_at(descriptor, state.map_or(start, |state| state.last))?;
        // The counter of a region may be behind the others, and below the new minimum.
        if state.is_none() && start != descriptor.start || !counters.regions.is_empty() {
            self.set_position(&counters, state.unwrap_or(CountState { last: start, called: false }))?;
        }
        Ok(())
    }

    /// Gives a sequence the counters that its table asks for.
    pub(super) async fn assign_counters(&mut self, sequence: Oid) -> Result<()> {
        let catalog = self.catalog().await?;
        let Some((relation, descriptor)) = sequence_in(&catalog, sequence) else { return Ok(()) };
        let table = descriptor.owned_by.and_then(|(table, _)| catalog.relations.get(&table));
        let regions = table.map(|table| wanted_regions(table)).unwrap_or_default();
        if !regions.is_empty() && (descriptor.increment != 1 || descriptor.cycle) {
            let message = format!("regional sequence \"{}\" must have INCREMENT 1 and NO CYCLE", relation.name);
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if regions == Counters::of(relation).regions { Ok(()) } else { self.replace_counters(sequence, &regions).await }
    }

    /// All new counters go on above the last value of any old one.
    pub(super) async fn replace_counters(&mut self, sequence: Oid, regions: &[i32]) -> Result<()> {
        // This locks the sequence, so its position is final.
        let before = self.change_catalog(Change::CounterRegions(sequence, regions.to_vec())).await?.before;
        let Some((relation, descriptor)) = sequence_in(&before, sequence) else { return Ok(()) };
        let mut counters = Counters::of(relation);
        let state = self.position(&counters).await?.unwrap_or(CountState { last: descriptor.start, called: false });
        counters.regions = regions.to_vec();
        self.set_position(&counters, state)
    }

    /// Where the transaction sees a sequence stand. `None`: it was never used.
    async fn position(&mut self, counters: &Counters) -> Result<Option<CountState>> {
        let (kv, txn) = (self.db.kv.clone(), self.transaction());
        let (mut states, mut stored) = (Vec::new(), Vec::new());
        for key in counters.keys() {
            match txn.kv.status().own_write(&key) {
                Some(own) => states.extend(own.map(|row| CountState::decode(&row)).transpose()?),
                None => stored.push(standing(&kv, key)),
            }
        }
        states.extend(try_join_all(stored).await?.into_iter().filter_map(|standing| standing.state));
        Ok(states.into_iter().max_by_key(|state| (state.last, state.called)))
    }

    fn set_position(&mut self, counters: &Counters, state: CountState) -> Result<()> {
        self.env.sequences.forget(counters.sequence);
        let kv = &mut self.transaction().kv;
        Ok(counters.rows(state).into_iter().try_for_each(|(key, state)| kv.put(key, state.encode(), Expect::AsRead))?)
    }
}
