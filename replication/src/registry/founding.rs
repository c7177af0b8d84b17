//! Who founds the cluster, when several nodes are told to: at most one.
//!
//! ```text
//!   init ─► founder ── Nodes + claim ──► every join address      "has anybody a cluster, and may I found one?"
//!                   ◄─ Nodes ───────────  a member: there is one; the founder joins it
//!                   ◄─ Vote ────────────  nobody yet: yes, or whom it has promised its vote to
//! ```
//! * **(V1) One vote at a time.** A process gives its vote to one claim at a time. A vote for another process is bound until that process says that it
//!   has no cluster, [`ROUND`] or more after it got the vote: by then it has founded or given up. Time alone frees no vote, since a founder may be out of
//!   reach for long. A process may take back the vote for its own claim as long as it has not founded, and does so for a claim that has precedence.
//! * **(V2) More than half.** A process founds if it has the votes of more than half of those that it asked and itself, within [`ROUND`] of its first
//!   question. If all nodes have the same join addresses, two such halves share a process, and (V1) makes them one claim.
//! * **(V3) Never beside a member.** A process that meets a member does not found.
//!
//! Addresses that do not answer count as votes against. An operator who knows that there is nobody can say so (`init --alone`). Should there be
//! a cluster after all, the node meets it later, and then does not serve ([`super::strangers`]). A process that starts anew has forgotten whom it gave
//! its vote.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::records::Claim;

/// A founder must have its votes within this.
pub(super) const ROUND: Duration = Duration::from_secs(4);

/// The vote of one process that has no cluster yet.
#[derive(Debug)]
pub(super) struct Founding {
    us: Claim,
    vote: Vote,
}

#[derive(Debug)]
enum Vote {
    Free,
    Own,
    Promised { to: Claim, since: Instant },
}

/// What one join address answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// It belongs to a cluster.
    Member,
    /// It votes; `voter` is `None` for a binary that has no votes, and no cluster.
    Vote { voter: Option<u128>, rival: Option<String> },
    /// Nothing, and why.
    Silent(String),
}

/// What a round came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Found now.
    Found,
    /// There is a cluster, or somebody founds one: at this address.
    Elsewhere(String),
    /// Too few answered: these did not.
    TooFew(Vec<String>),
}

impl Founding {
    /// The state of a process that is reached at `address` and has `id` to itself.
    pub fn new(id: u128, address: String) -> Self {
        Founding { us: Claim { id, address }, vote: Vote::Free }
    }

    /// This process wants to found: its claim, or the address of somebody whose turn it is. `alone`: whoever that is has founded nothing, says the operator.
    pub fn claim(&mut self, alone: bool) -> Result<Claim, String> {
        match &self.vote {
            Vote::Promised { to, .. } if !alone => Err(to.address.clone()),
            _ => {
                self.vote = Vote::Own;
                Ok(self.us.clone())
            }
        }
    }

    /// Another process asks for this one's vote. `None`: that process has the vote now; otherwise, the address of the process that has it.
    pub fn asked(&mut self, claim: &Claim, now: Instant) -> Option<String> {
        let holder = match &self.vote {
            Vote::Own => Some(&self.us).filter(|us| us.id <= claim.id),
            Vote::Promised { to, .. } => Some(to),
            Vote::Free => None,
        };
        match holder {
            Some(holder) if holder.id != claim.id => Some(holder.address.clone()),
            Some(_) if claim.id == self.us.id => None,
            _ => {
                self.vote = Vote::Promised { to: claim.clone(), since: now };
                None
            }
        }
    }

    /// The process at `address` was asked at `asked`, and has no cluster.
    pub fn without_cluster(&mut self, address: &str, asked: Instant) {
        if matches!(&self.vote, Vote::Promised { to, since } if to.address == address && asked >= *since + ROUND) {
            self.vote = Vote::Free;
        }
    }

    /// Names this process among voters.
    pub fn id(&self) -> u128 {
        self.us.id
    }

    /// Where the process is reached that has this one's vote.
    pub fn promised(&self) -> Option<&str> {
        match &self.vote {
            Vote::Promised { to, .. } => Some(&to.address),
            _ => None,
        }
    }

    /// What the replies to a round that began at `began` come to. After [`Verdict::Found`] the caller founds before anybody else looks at this vote.
    pub fn conclude(&mut self, replies: &[(String, Reply)], alone: bool, began: Instant, now: Instant) -> Verdict {
        let elsewhere = |(address, reply): &(String, Reply)| match reply {
            Reply::Member => Some(address.clone()),
            _ => None,
        };
        let is_silent = |address: &String| replies.iter().any(|(asked, reply)| asked == address && matches!(reply, Reply::Silent(_)));
        let rival = |(_, reply): &(String, Reply)| match reply {
            // If the rival does not answer and the operator says that it has founded nothing, the operator is believed, and not those who gave the rival their
            // votes.
            Reply::Vote { rival, .. } => rival.clone().filter(|rival| !(alone && is_silent(rival))),
            _ => None,
        };
        if let Some(address) = replies.iter().find_map(elsewhere) {
            self.vote = Vote::Free;
            return Verdict::Elsewhere(address);
        }
        if let Vote::Promised { to, .. } = &self.vote {
            return Verdict::Elsewhere(to.address.clone());
        }
        let (mut asked, mut votes, mut voters, mut silent) = (1, 1, BTreeSet::from([self.us.id]), Vec::new());
        for (address, reply) in replies {
            match reply {
                // This process by another name, or another one by two.
                Reply::Vote { voter: Some(voter), .. } if !voters.insert(*voter) => {}
                Reply::Vote { rival, .. } => (asked, votes) = (asked + 1, votes + usize::from(rival.is_none())),
                Reply::Silent(why) => {
                    asked += 1;
                    silent.push(format!("{address} ({why})"));
                }
                Reply::Member => {}
            }
        }
        let rival = replies.iter().find_map(rival);
        if now < began + ROUND && (votes * 2 > asked || (alone && rival.is_none())) {
            return Verdict::Found;
        }
        self.vote = Vote::Free;
        rival.map_or(Verdict::TooFew(silent), Verdict::Elsewhere)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// One event of a test: its kind, and the processes that take part.
    #[derive(Clone, Copy, Debug)]
    enum Step {
        /// Node is told `init`.
        Init(usize),
        /// The question of one to the other arrives, is answered, and the answer arrives.
        Ask(usize, usize),
        /// The same, but the answer is lost.
        Lose(usize, usize),
        /// The node counts what it has.
        Count(usize),
        /// One asks the other to let it in.
        Join(usize, usize),
        /// Time passes, in seconds.
        Wait(u8),
    }

    fn step(nodes: usize) -> impl Strategy<Value = Step> {
        prop_oneof![
            2 => (0..nodes).prop_map(Step::Init),
            8 => (0..nodes, 0..nodes).prop_map(|(a, b)| Step::Ask(a, b)),
            1 => (0..nodes, 0..nodes).prop_map(|(a, b)| Step::Lose(a, b)),
            4 => (0..nodes).prop_map(Step::Count),
            2 => (0..nodes, 0..nodes).prop_map(|(a, b)| Step::Join(a, b)),
            1 => (1..6_u8).prop_map(Step::Wait),
        ]
    }

    struct Node {
        founding: Founding,
        founded: bool,
        member: bool,
        round: Option<(Instant, Claim, Vec<(String, Reply)>)>,
    }

    fn run(nodes: usize, steps: &[Step]) -> usize {
        let node =
            |n: usize| Node { founding: Founding::new(n as u128 * 7 % 5 + 1, n.to_string()), founded: false, member: false, round: None };
        let mut all: Vec<Node> = (0..nodes).map(node).collect();
        let mut now = Instant::now();
        for step in steps {
            match *step {
                Step::Init(n) if !all[n].member => {
                    if let Ok(claim) = all[n].founding.claim(false) {
                        let silent = |a: usize| (a.to_string(), Reply::Silent(String::new()));
                        all[n].round = Some((now, claim, (0..nodes).filter(|a| *a != n).map(silent).collect()));
                    }
                }
                Step::Ask(a, b) | Step::Lose(a, b) if a != b => {
                    let Some(claim) = all[a].round.as_ref().map(|(_, claim, _)| claim.clone()) else { continue };
                    let reply = if all[b].member {
                        Reply::Member
                    } else {
                        Reply::Vote { voter: Some(all[b].founding.us.id), rival: all[b].founding.asked(&claim, now) }
                    };
                    if let (Step::Ask(..), Some((_, _, replies))) = (step, &mut all[a].round) {
                        replies.iter_mut().filter(|(address, _)| *address == b.to_string()).for_each(|slot| slot.1 = reply.clone());
                    }
                }
                Step::Count(n) => {
                    if let Some((began, _, replies)) = all[n].round.take() {
                        let found = !all[n].member && all[n].founding.conclude(&replies, false, began, now) == Verdict::Found;
                        all[n].founded |= found;
                        all[n].member |= found;
                    }
                }
                Step::Join(a, b) if a != b && !all[a].member => match all[b].member {
                    true => all[a].member = true,
                    false => all[a].founding.without_cluster(&b.to_string(), now),
                },
                Step::Wait(seconds) => now += Duration::from_secs(seconds.into()),
                _ => {}
            }
        }
        all.iter().filter(|node| node.founded).count()
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2000))]
        #[test]
        fn never_two_clusters(nodes in 1..6_usize, steps in proptest::collection::vec(step(5), 0..60)) {
            let steps: Vec<Step> = steps.into_iter().filter(|step| match *step {
                Step::Init(a) | Step::Count(a) => a < nodes,
                Step::Ask(a, b) | Step::Lose(a, b) | Step::Join(a, b) => a < nodes && b < nodes,
                Step::Wait(_) => true,
            }).collect();
            prop_assert!(run(nodes, &steps) <= 1);
        }
    }

    #[test]
    fn all_three_told_at_once_end_in_one() {
        let others = |n: usize| (0..3).filter(move |a| *a != n);
        let mut steps: Vec<Step> = (0..3).map(Step::Init).collect();
        steps.extend((0..3).flat_map(|n| others(n).map(move |a| Step::Ask(n, a))));
        steps.extend((0..3).map(Step::Count));
        assert_eq!(run(3, &steps), 1);
    }

    #[test]
    fn a_vote_stays_with_a_founder_out_of_reach() {
        let founds = [Step::Init(0), Step::Ask(0, 1), Step::Count(0)];
        let another = [Step::Wait(15), Step::Init(2), Step::Ask(2, 1), Step::Count(2)];
        assert_eq!(run(3, &[founds.as_slice(), &another].concat()), 1);
    }

    #[test]
    fn a_vote_is_free_once_its_claimant_has_given_up() {
        let gives_up = [Step::Init(0), Step::Ask(0, 1)];
        let another = [Step::Init(2), Step::Ask(2, 1), Step::Count(2)];
        let heard = |after| run(3, &[gives_up.as_slice(), &[Step::Wait(after), Step::Join(1, 0)], &another].concat());
        assert_eq!((heard(3), heard(4)), (0, 1));
    }

    #[test]
    fn who_does_not_answer_may_have_a_cluster() {
        let (mut founding, now) = (Founding::new(1, "a".into()), Instant::now());
        let silent = |address: &str| (address.to_owned(), Reply::Silent("refused".into()));
        let itself = ("localhost".to_owned(), Reply::Vote { voter: Some(1), rival: None });
        founding.claim(false).unwrap();
        let all = [silent("b"), silent("c"), itself.clone()];
        assert_eq!(founding.conclude(&all, false, now, now), Verdict::TooFew(vec!["b (refused)".into(), "c (refused)".into()]));
        founding.claim(false).unwrap();
        assert_eq!(founding.conclude(&all, true, now, now), Verdict::Found, "but the operator knows better");
        founding.claim(false).unwrap();
        assert_eq!(founding.conclude(&[itself], false, now, now), Verdict::Found, "its own address by another name");
        let bound = ("b".to_owned(), Reply::Vote { voter: Some(2), rival: Some("c".into()) });
        for (alone, verdict) in [(false, Verdict::Elsewhere("c".into())), (true, Verdict::Found)] {
            founding.claim(alone).unwrap();
            assert_eq!(founding.conclude(&[bound.clone(), silent("c")], alone, now, now), verdict, "the votes of c, which is gone");
        }
        let old = ("b".to_owned(), Reply::Vote { voter: None, rival: None });
        assert_eq!(founding.conclude(&[old, silent("c")], false, now, now), Verdict::Found);
    }
}
