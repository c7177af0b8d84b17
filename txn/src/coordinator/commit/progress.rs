//! What is known of a commit while it is under way, and what follows from it if the commit fails.
//!
//! A commit first tries to be one request, which either commits or leaves nothing behind. If that does not do, it writes intents and a record, and sends no such request again.
//!
//! ```text
//!   requests that commit in one phase    intents         left to do             the client hears
//!   ─────────────────────────────────    ────────────    ───────────────────    ────────────────────────────
//!   over                                 none            nothing                the error
//!   unheard or under way                 none            set a fence            the outcome, else that it is unknown
//!   over or unheard                      all answered    remove the intents     as above
//!   under way                            any             ask the record         the outcome, else as above
//!   any                                  unanswered      ask the record         the outcome, else as above
//! ```

use meridian_clock::Timestamp;

/// What has come of the requests that commit in one phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum OnePhase {
    /// No request will commit the transaction: none was sent, or each was evaluated and did not commit.
    #[default]
    Over,
    /// One may have committed unheard. The next one that is evaluated looks for a version of ours first, and so tells.
    Unheard,
    /// One has not been answered at all: it may still wait somewhere, whatever a later one is told.
    UnderWay,
}

/// The intents of a commit, and its record.
#[derive(Debug, Default)]
pub(super) struct Intents {
    /// Which writes hold one, by index.
    held: Vec<bool>,
    /// The record says STAGING at this timestamp.
    staged: Option<Timestamp>,
    /// An answer is missing: what is not known might add up to a commit.
    unanswered: bool,
}

/// What a commit has done so far.
#[derive(Debug, Default)]
pub(super) struct Progress {
    one_phase: OnePhase,
    /// The highest timestamp that a one-phase request has named.
    named: Timestamp,
    /// `None`: no intent and no record was ever sent.
    intents: Option<Intents>,
}

/// What a failed commit leaves to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cleanup {
    /// Nothing.
    None,
    /// Intents are removed.
    Remove,
    /// The record is asked first: the transaction may have committed after all.
    Ask,
}

impl Progress {
    /// The progress of a commit after a bulk load, which has written intents already.
    pub(crate) fn after_bulk_load(writes: usize) -> Self {
        let mut progress = Progress::default();
        progress.begin_intents(writes);
        progress
    }

    /// Whether intents or a record may be there.
    pub(crate) fn has_intents(&self) -> bool {
        self.intents.is_some()
    }

    /// From here on intents of so many writes may be there.
    pub(crate) fn begin_intents(&mut self, writes: usize) -> &mut Intents {
        self.intents.get_or_insert_with(|| Intents { held: vec![false; writes], ..Intents::default() })
    }

    /// Whether the record is staged, at whatever timestamp.
    pub(crate) fn is_staged(&self) -> bool {
        self.intents.as_ref().is_some_and(|intents| intents.staged.is_some())
    }

    /// A one-phase request for `at` goes out.
    pub(crate) fn send_one_phase(&mut self, at: Timestamp) {
        self.named = self.named.max(at);
    }

    /// A one-phase request was evaluated and did not commit. The evaluation looked for a version of ours first, so an earlier one that changed leaders on the way did not
    /// commit either (its lease is over, it never will); one whose answer was lost may still be under way.
    pub fn evaluated(&mut self) {
        if self.one_phase == OnePhase::Unheard {
            self.one_phase = OnePhase::Over;
        }
    }

    /// The same, and what spoke against it stays: a version newer than the one that this attempt read (C4). Whatever is still under way will meet it, too.
    pub(crate) fn refused_for_good(&mut self) {
        self.one_phase = OnePhase::Over;
    }

    /// A one-phase request may have committed unheard.
    pub fn unheard(&mut self) {
        if self.one_phase == OnePhase::Over {
            self.one_phase = OnePhase::Unheard;
        }
    }

    /// A one-phase request has not been answered.
    pub fn lost(&mut self) {
        self.one_phase = OnePhase::UnderWay;
    }

    /// Whether a one-phase request may have committed, or may yet, and nobody can tell.
    pub(crate) fn is_ambiguous(&self) -> bool {
        self.one_phase != OnePhase::Over
    }

    /// If so, a timestamp at or above the one that it names.
    pub(crate) fn unanswered_at(&self) -> Option<Timestamp> {
        self.is_ambiguous().then_some(self.named)
    }

    /// What is left to do once the commit has failed.
    pub fn cleanup(&self) -> Cleanup {
        match &self.intents {
            None => Cleanup::None,
            Some(intents) if intents.unanswered || self.one_phase == OnePhase::UnderWay => Cleanup::Ask,
            Some(_) => Cleanup::Remove,
        }
    }
}

impl Intents {
    /// Whether a write holds its intent.
    pub fn has(&self, write: usize) -> bool {
        self.held[write]
    }

    /// Whether all do.
    pub fn is_complete(&self) -> bool {
        self.held.iter().all(|held| *held)
    }

    /// These writes hold their intents.
    pub fn hold(&mut self, writes: &[usize]) {
        writes.iter().for_each(|write| self.held[*write] = true);
    }

    /// Whether the record is staged at this timestamp.
    pub(crate) fn is_staged_at(&self, at: Timestamp) -> bool {
        self.staged == Some(at)
    }

    /// The record is staged.
    pub fn stage(&mut self, at: Timestamp) {
        self.staged = Some(at);
    }

    /// An answer is missing. It stays so: a later round may be refused for another reason (a full disk) where an earlier one has been through.
    pub fn unanswered(&mut self) {
        self.unanswered = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_evaluation_settles_what_was_unheard_and_not_what_was_lost() {
        let mut progress = Progress::default();
        progress.unheard();
        assert!(progress.is_ambiguous());
        progress.evaluated();
        assert!(!progress.is_ambiguous());
        progress.lost();
        progress.unheard();
        progress.evaluated();
        assert!(progress.is_ambiguous(), "the lost one may still wait");
        progress.refused_for_good();
        assert!(!progress.is_ambiguous());
    }

    #[test]
    fn what_is_left_to_do_follows_from_what_was_sent() {
        let failed = |one_phase: fn(&mut Progress), answered: Option<bool>| {
            let mut progress = Progress::default();
            one_phase(&mut progress);
            if let Some(answered) = answered {
                let intents = progress.begin_intents(2);
                intents.hold(&[1]);
                if !answered {
                    intents.unanswered();
                }
                assert!(intents.has(1) && !intents.has(0) && !intents.is_complete());
            }
            (progress.cleanup(), progress.is_ambiguous())
        };
        assert_eq!(failed(|_| {}, None), (Cleanup::None, false));
        assert_eq!(failed(Progress::lost, None), (Cleanup::None, true));
        assert_eq!(failed(|_| {}, Some(true)), (Cleanup::Remove, false));
        assert_eq!(failed(|_| {}, Some(false)), (Cleanup::Ask, false));
        assert_eq!(failed(Progress::unheard, Some(true)), (Cleanup::Remove, true));
        assert_eq!(failed(Progress::lost, Some(true)), (Cleanup::Ask, true));
        assert_eq!(Progress::after_bulk_load(0).cleanup(), Cleanup::Remove);
    }
}
