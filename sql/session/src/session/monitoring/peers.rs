//! Sessions of all nodes: listed, cancelled and ended from any of them.
//!
//! ```text
//!   pg_stat_activity, pg_cancel_backend, a cancel request … ──▶ Roster ──▶ sessions of this node
//!                                                                 └── question ──(OtherNodes)──▶ Roster there ──▶ answer
//! ```
//! A process id names its node, so a question about one process goes to that node only. A question about all sessions goes to all nodes that are up. A
//! node that does not answer in time adds nothing. A question and an answer begin with the number of their form; a node refuses a form that it does not
//! know, which counts as no answer.
//!
//! The node on which a session lives decides what may be done with it: whether the asking role may end it, and whether the secret of a cancel request is
//! the right one.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_txn::Kv;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::cancel::Reason;
use crate::catalog::descriptor::Oid;
use crate::catalog::kv_micros;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::exec::monitor::WaitEvent;
use crate::functions::host_and_port;
use crate::rights::{Members, predefined};
use crate::session::access::redact;
use crate::session::cumulative::{self, NodeStatistics};
use crate::session::database::{SessionDetails, SessionEntry, SessionTable};
use crate::system_catalog::extras::{Activity, Tls};

/// The form of questions and answers that this node speaks.
const FORM: u8 = 1;
/// Characters of a statement that are shown of it, as PostgreSQL's `track_activity_query_size` has it.
const QUERY_BYTES_SHOWN: usize = 1024;
/// How often a session that was told to end is looked for while somebody waits for its end.
const GONE_LOOK: Duration = Duration::from_millis(50);

/// What a client proves with that a cancel request is its own. Never printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Secret(Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// What a session is told.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Signal {
    /// Give up the present statement.
    Cancel,
    /// End.
    End,
}

/// What became of a signal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Signalled {
    /// The session has it.
    Done,
    /// There is no such session.
    NoSession,
    /// The session is a superuser's, and the role that asks is none.
    OnlySuperusers,
    /// The session is another role's.
    OnlyMembers,
    /// The node of the session does not answer.
    Silence,
}

/// What one node asks another. New kinds come last; what changes otherwise is a new form.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Question {
    /// All sessions.
    Sessions,
    /// A signal by a role to a session.
    Signal { pid: i32, signal: Signal, role: Oid },
    /// Whether a session is there.
    Present(i32),
    /// A client's cancel request, which has no answer.
    CancelRequest { pid: i32, secret: Secret },
    /// The TLS of all sessions. Since cluster version 8.
    Encryption,
    /// Cumulative statistics, or their reset. Since cluster version 8.
    Statistics(cumulative::Request),
    /// Whether an open transaction has exported this snapshot. Older nodes do not answer.
    HasExport { name: String, database: Oid },
}

/// What is answered.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Answer {
    Sessions(Vec<Activity>),
    Signalled(Signalled),
    Present(bool),
    Heard,
    Encryption(Vec<(i32, Option<Tls>)>),
    Statistics(cumulative::Reply),
}

fn encode<T: Serialize>(message: &T) -> Option<Bytes> {
    postcard::to_extend(message, vec![FORM]).ok().map(Bytes::from)
}

fn decode<T: DeserializeOwned>(message: &[u8]) -> Option<T> {
    let (form, body) = message.split_first()?;
    (*form == FORM).then(|| postcard::from_bytes(body).ok())?
}

/// What came back from the one node that is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// No other node gives such process ids, or it is dead and its sessions with it.
    NoNode,
    /// It does not answer, or not in a form that is known here.
    Silence,
    /// Its answer.
    Said(Bytes),
}

/// The way to the other nodes, and what those may ask of this one's port: implemented over transport and port.
#[async_trait]
pub trait OtherNodes: Send + Sync + fmt::Debug {
    /// Asks all other nodes that are up; the answers that come within a short time.
    async fn ask_all(&self, question: Bytes) -> Vec<Bytes>;
    /// The ids of the other nodes that have not been declared dead.
    fn members(&self) -> Vec<u32> {
        vec![]
    }
    /// Asks the node that gave this process id, if it is another one.
    async fn ask_home(&self, pid: i32, question: Bytes) -> Reply;
    /// Cancels what a session of this node is doing, if the secret is the one that its client was told.
    fn cancel_here(&self, pid: i32, secret: &[u8]);
}

/// The sessions of this node, and the way to those of others.
#[derive(Debug)]
pub(crate) struct Roster {
    pub(in crate::session) kv: Arc<Kv>,
    /// Those of this node.
    pub(in crate::session) sessions: Arc<Mutex<SessionTable>>,
    pub(in crate::session) details: Mutex<BTreeMap<i32, SessionDetails>>,
    /// By database.
    pub(in crate::session) transactions: Mutex<BTreeMap<u32, Arc<crate::session::database::TransactionCounts>>>,
    /// When the counts began, in microseconds since 2000-01-01 UTC.
    pub(in crate::session) counting_since: i64,
    pub(in crate::session) statistics: NodeStatistics,
    pub(in crate::session) exports: crate::session::access::history_access::ExportedSnapshots,
    others: OnceLock<Arc<dyn OtherNodes>>,
}

impl Roster {
    /// No sessions yet, and no other nodes.
    pub fn new(kv: Arc<Kv>) -> Self {
        let counting_since = crate::catalog::kv_micros(&kv);
        Roster {
            kv,
            sessions: Arc::default(),
            details: Mutex::default(),
            transactions: Mutex::default(),
            counting_since,
            statistics: NodeStatistics::new(counting_since),
            exports: Default::default(),
            others: OnceLock::new(),
        }
    }

    /// Tells how other nodes are reached. Once.
    pub fn meet(&self, others: Arc<dyn OtherNodes>) {
        let _ = self.others.set(others);
    }

    /// Answers another node; `None` to what this node does not understand.
    pub fn answer(&self, catalog: &CatalogSnapshot, question: &[u8]) -> Option<Bytes> {
        encode(&match decode(question)? {
            Question::Sessions => Answer::Sessions(self.here()),
            Question::Signal { pid, signal, role } => Answer::Signalled(self.signal_here(catalog, pid, signal, role)),
            Question::Encryption => Answer::Encryption(self.encryption_here()),
            Question::Statistics(request) => Answer::Statistics(self.serve_statistics(request)),
            Question::HasExport { name, database } => Answer::Present(self.exports.contains(&name, database)),
            Question::Present(pid) => Answer::Present(self.sessions.lock().contains_key(&pid)),
            Question::CancelRequest { pid, secret } => {
                if let Some(others) = self.others.get() {
                    others.cancel_here(pid, &secret.0);
                }
                Answer::Heard
            }
        })
    }

    /// The sessions of this node.
    pub fn here(&self) -> Vec<Activity> {
        let now = kv_micros(&self.kv);
        let waits = self.statistics.wait_events();
        self.sessions.lock().iter().map(|(pid, entry)| activity(*pid, entry, waits.get(pid).copied(), now)).collect()
    }

    /// The sessions of all nodes that answer, by process id, and what they wait for. `asking`: the session that wants to know, which does not wait.
    pub async fn everywhere(&self, asking: i32) -> Vec<Activity> {
        let mut all = self.here();
        if let (Some(others), Some(question)) = (self.others.get(), encode(&Question::Sessions)) {
            for answer in others.ask_all(question).await {
                if let Some(Answer::Sessions(sessions)) = decode(&answer) {
                    all.extend(sessions);
                }
            }
        }
        all.sort_by_key(|a| a.pid);
        if all.iter().any(|a| may_wait_for_lock(a) && a.pid != asking) {
            let (keys, objects) = tokio::join!(self.kv.locks(), self.kv.list_object_locks());
            // A session that waits for a row is shown as waiting for the end of the transaction that holds it.
            let keys =
                keys.iter().filter(|l| !l.granted).map(|l| (l.session.0, if l.name.is_some() { "advisory" } else { "transactionid" }));
            let waits: BTreeMap<i32, &str> = keys.chain(objects.iter().filter(|l| !l.granted).map(|l| (l.session.0, "relation"))).collect();
            for session in all.iter_mut().filter(|a| may_wait_for_lock(a)) {
                session.wait = waits.get(&session.pid).map(|event| ("Lock".to_owned(), (*event).to_owned())).or(session.wait.take());
            }
        }
        all
    }

    fn encryption_here(&self) -> Vec<(i32, Option<Tls>)> {
        self.details.lock().iter().map(|(pid, details)| (*pid, details.tls.clone())).collect()
    }

    /// The TLS of the sessions of all nodes that answer.
    pub async fn encryption(&self) -> Vec<(i32, Option<Tls>)> {
        let mut all = self.encryption_here();
        let others = self.others.get();
        if let (Some(others), Some(question)) = (others, encode(&Question::Encryption)) {
            for answer in others.ask_all(question).await {
                if let Some(Answer::Encryption(sessions)) = decode(&answer) {
                    all.extend(sessions);
                }
            }
        }
        all
    }

    /// Whether a session of any node has exported the snapshot `name` in `database`, and still holds it.
    pub(in crate::session) async fn has_export(&self, name: &str, database: Oid) -> bool {
        if self.exports.contains(name, database) {
            return true;
        }
        let (Some(others), Some(question)) = (self.others.get(), encode(&Question::HasExport { name: name.to_owned(), database })) else {
            return false;
        };
        others.ask_all(question).await.iter().any(|answer| matches!(decode(answer), Some(Answer::Present(true))))
    }

    /// The other nodes that should answer.
    pub(in crate::session) fn other_members(&self) -> Vec<u32> {
        self.others.get().map(|others| others.members()).unwrap_or_default()
    }

    /// The replies of the other nodes that answer.
    pub(in crate::session) async fn ask_for_statistics(&self, request: cumulative::Request) -> Vec<cumulative::Reply> {
        let others = self.others.get();
        let (Some(others), Some(question)) = (others, encode(&Question::Statistics(request))) else { return vec![] };
        let reply = |answer: Bytes| if let Some(Answer::Statistics(reply)) = decode(&answer) { Some(reply) } else { None };
        others.ask_all(question).await.into_iter().filter_map(reply).collect()
    }

    /// Sends a signal to a session, wherever it lives, in the name of `role`.
    pub async fn signal(&self, catalog: &CatalogSnapshot, pid: i32, signal: Signal, role: Oid) -> Signalled {
        let here = self.signal_here(catalog, pid, signal, role);
        if here != Signalled::NoSession {
            return here;
        }
        match self.ask_home(pid, &Question::Signal { pid, signal, role }).await {
            Ok(Some(Answer::Signalled(signalled))) => signalled,
            Ok(_) => Signalled::Silence,
            Err(NoNode) => Signalled::NoSession,
        }
    }

    /// Waits until a session is gone, for `limit` at most; whether it is.
    pub async fn wait_gone(&self, pid: i32, limit: Duration) -> bool {
        let gone = async {
            while self.is_present(pid).await {
                tokio::time::sleep(GONE_LOOK).await;
            }
        };
        tokio::time::timeout(limit, gone).await.is_ok()
    }

    /// Passes a client's cancel request on to the node of the session. Nobody learns what became of it.
    pub async fn pass_cancel_on(&self, pid: i32, secret: &[u8]) {
        let _ = self.ask_home(pid, &Question::CancelRequest { pid, secret: Secret(secret.to_vec()) }).await;
    }

    async fn is_present(&self, pid: i32) -> bool {
        if self.sessions.lock().contains_key(&pid) {
            return true;
        }
        // From silence it does not follow that it is gone.
        !matches!(self.ask_home(pid, &Question::Present(pid)).await, Ok(Some(Answer::Present(false))) | Err(NoNode))
    }

    /// Asks the node of a session that is not here; `None`: it says nothing.
    async fn ask_home(&self, pid: i32, question: &Question) -> Result<Option<Answer>, NoNode> {
        let (Some(others), Some(question)) = (self.others.get(), encode(question)) else { return Err(NoNode) };
        match others.ask_home(pid, question).await {
            Reply::NoNode => Err(NoNode),
            Reply::Silence => Ok(None),
            Reply::Said(answer) => Ok(decode(&answer)),
        }
    }

    fn signal_here(&self, catalog: &CatalogSnapshot, pid: i32, signal: Signal, role: Oid) -> Signalled {
        let sessions = self.sessions.lock();
        let Some(entry) = sessions.get(&pid) else { return Signalled::NoSession };
        let members = Members { catalog, database: 0 };
        let target = catalog.role_named(&entry.user);
        if !members.is_superuser(role) {
            if target.is_some_and(|r| r.superuser) {
                return Signalled::OnlySuperusers;
            }
            let may = |whose: Oid| members.has_privileges_of(role, whose);
            if !may(predefined::SIGNAL_BACKEND) && !target.is_some_and(|r| may(r.id)) {
                return Signalled::OnlyMembers;
            }
        }
        match signal {
            Signal::Cancel => entry.cancel.cancel(),
            Signal::End => entry.cancel.stop(Reason::Shutdown),
        }
        Signalled::Done
    }
}

/// There is no other node that could have the session.
struct NoNode;

/// A session that waits for a leaseholder or a commit cannot tell that a lock is the cause. The lock tables can.
fn may_wait_for_lock(session: &Activity) -> bool {
    let is_request = |name: &str| [WaitEvent::LeaseholderReply, WaitEvent::TransactionCommit].iter().any(|event| event.labels().1 == name);
    session.is_active() && session.wait.as_ref().is_none_or(|(_, name)| is_request(name))
}

/// A session as `pg_stat_activity` shows it.
fn activity(pid: i32, entry: &SessionEntry, event: Option<WaitEvent>, now: i64) -> Activity {
    let (client_address, client_port) = host_and_port(&entry.client);
    let state = match (entry.active, entry.transaction_started, entry.failed) {
        (true, ..) => "active",
        (false, Some(_), true) => "idle in transaction (aborted)",
        (false, Some(_), false) => "idle in transaction",
        (false, None, _) => "idle",
    };
    let changed = i64::try_from(entry.changed.elapsed().as_micros()).unwrap_or(i64::MAX);
    // Between statements a session waits for its client.
    let event = event.map(WaitEvent::labels).map(|(kind, name, _)| (kind, name));
    let event = if entry.cancel.waits_for_disk() { Some(("IO", "DataFileRead")) } else { event };
    let wait = if entry.active { entry.wait.or(event) } else { Some(("Client", "ClientRead")) };
    let activity = Activity {
        pid,
        user: entry.user.clone(),
        database: entry.database.clone(),
        application: entry.application.clone(),
        client_address: client_address.to_owned(),
        client_port,
        state: state.to_owned(),
        wait: wait.map(|(kind, event)| (kind.to_owned(), event.to_owned())),
        query: redact::shown(&entry.query, QUERY_BYTES_SHOWN),
        backend_start: Some(entry.started),
        xact_start: entry.transaction_started,
        query_start: Some(entry.statement_started).filter(|at| *at > 0),
        // A statement that runs began with the change.
        state_change: Some(if entry.active { entry.statement_started } else { now.saturating_sub(changed) }),
    };
    if entry.is_tracked {
        return activity;
    }
    Activity {
        state: "disabled".to_owned(),
        wait: None,
        query: String::new(),
        xact_start: None,
        query_start: None,
        state_change: None,
        ..activity
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exec::monitor::{LongCommand, TableAccess};
    use crate::forms::Shapes;
    use crate::system_catalog::report::Topic;

    #[test]
    fn a_question_of_another_form_is_not_understood() {
        let mut question = encode(&Question::Present(7)).expect("a question can be written").to_vec();
        assert!(matches!(decode(&question), Some(Question::Present(7))));
        question[0] += 1;
        assert!(decode::<Question>(&question).is_none());
        assert!(decode::<Question>(&[]).is_none());
    }

    #[test]
    fn the_release_before_reads_questions_and_answers() {
        let file = std::path::Path::new("src/session/monitoring/peers.txt");
        let statistics = Shapes::new().with::<Topic>().with::<TableAccess>().with::<LongCommand>();
        let statistics = statistics.with::<cumulative::Reset>().with::<cumulative::Request>();
        statistics.with::<Signal>().with::<Signalled>().with::<Question>().with::<Answer>().check(file);
    }

    #[test]
    fn a_secret_is_not_printed() {
        let question = Question::CancelRequest { pid: 1, secret: Secret(vec![0xab, 0xcd]) };
        assert_eq!(format!("{question:?}"), "CancelRequest { pid: 1, secret: Secret }");
    }

    #[test]
    fn a_long_statement_is_cut_between_characters() {
        assert_eq!(redact::shown("select 1", QUERY_BYTES_SHOWN), "select 1");
        let long = "ä".repeat(QUERY_BYTES_SHOWN);
        assert_eq!(redact::shown(&long, QUERY_BYTES_SHOWN).len(), QUERY_BYTES_SHOWN);
        assert_eq!(redact::shown(&format!("x{long}"), QUERY_BYTES_SHOWN).len(), QUERY_BYTES_SHOWN - 1);
    }
}
