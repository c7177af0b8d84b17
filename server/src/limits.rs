//! Open files: one budget for everything that takes them.
//!
//! Sockets, the store's files and those that queries spill to count against the same limit of the process (`RLIMIT_NOFILE`). A store that cannot open a file fails for
//! everybody, while a client that is refused can come again. So the limit is raised as far as the system lets us, shared out at the start, and clients are refused
//! before files run out.
//!
//! ```text
//!   limit = reserve + peers + spill files + sessions + clients that have not logged in + the store's open files
//! ```
//! What the others leave is the store's. If that is too little, there are fewer clients.

use std::io;

/// Standard streams, the runtime's own, locks, HTTP clients.
const RESERVE: u64 = 64;
/// Connections from and to other nodes at most; fewer where the limit is low.
const PEERS_MAX: u64 = 1024;
/// Files that queries spill to, at most; fewer where the limit is low.
const SPILL_MAX: u64 = 4096;
/// With fewer open files the store would open and close them all the time.
const STORE_MIN: u64 = 256;
/// More files than a store has: one of them is 64 MiB or so.
const STORE_MAX: u64 = 1 << 16;
/// A limit beyond this serves nobody here.
const LIMIT_MAX: u64 = 1 << 20;
/// At least this many clients may be logging in at once; more, if more can be logged in.
const LOBBY_MIN: u64 = 512;
/// A node is not started with places for fewer clients.
const SESSIONS_MIN: u64 = 8;

/// How many files each part of a node may open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileBudget {
    /// The limit of the process.
    pub limit: u64,
    /// The store's open files.
    pub store: u64,
    /// SQL clients that have logged in.
    pub sessions: u64,
    /// Those that have not.
    pub lobby: u64,
    /// Files that queries spill to.
    pub spill: u64,
}

impl FileBudget {
    /// Raises the limit and shares it out. `sessions`: as many SQL clients are wanted. `has_peers`: the node is not alone.
    pub fn raise(sessions: usize, has_peers: bool) -> anyhow::Result<Self> {
        let limit = raise_limit()?;
        let wanted = sessions as u64;
        let Some(budget) = FileBudget::of(limit, wanted, has_peers) else {
            anyhow::bail!("the process may open {limit} files, which is too few for a node: {}", advice(wanted));
        };
        meridian_sql::exec::spill::set_files_max(budget.spill as usize);
        let FileBudget { store, sessions, .. } = budget;
        if sessions < wanted {
            tracing::warn!(
                limit,
                store,
                sessions,
                "the limit of open files has room for {sessions} SQL clients, not for the {wanted} of --max-connections: {}",
                advice(wanted)
            );
        } else {
            tracing::info!(
                limit,
                store,
                sessions,
                "open files: enough for all SQL clients of --max-connections, and the rest for the store"
            );
        }
        Ok(budget)
    }

    fn of(limit: u64, wanted: u64, has_peers: bool) -> Option<Self> {
        let peers = if has_peers { PEERS_MAX.min(limit / 8) } else { 0 };
        let spill = SPILL_MAX.min(limit / 8);
        let clients = limit.checked_sub(RESERVE + peers + spill + STORE_MIN)?;
        let lobby = wanted.max(LOBBY_MIN);
        // Where files are rare, one place in nine is for those who are logging in.
        let (sessions, lobby) = if clients >= wanted + lobby { (wanted, lobby) } else { (wanted.min(clients / 9 * 8), clients / 9) };
        let store = (clients - sessions - lobby + STORE_MIN).min(STORE_MAX);
        (sessions >= wanted.min(SESSIONS_MIN)).then_some(FileBudget { limit, store, sessions, lobby: lobby.max(1), spill })
    }
}

/// What to set, for so many clients.
fn advice(sessions: u64) -> String {
    let files = (2 * sessions + PEERS_MAX + SPILL_MAX + STORE_MAX).next_power_of_two();
    format!("set LimitNOFILE={files} in its systemd unit, or `ulimit -Hn {files}` before it is started")
}

/// Raises the soft limit of open files to the hard one; answers with what it is then.
#[allow(unsafe_code)]
fn raise_limit() -> io::Result<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel only writes into the struct, which outlives the call.
    if unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) } != 0 {
        return Err(io::Error::last_os_error());
    }
    let wanted = limit.rlim_max.min(LIMIT_MAX);
    if limit.rlim_cur < wanted {
        let raised = libc::rlimit { rlim_cur: wanted, ..limit };
        // SAFETY: the kernel only reads the struct, which outlives the call.
        if unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raised) } == 0 {
            limit = raised;
        }
    }
    Ok(limit.rlim_cur.min(LIMIT_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_gets_what_another_has() {
        for limit in [512, 1024, 4096, 65_536, 1 << 20] {
            for wanted in [1, 20, 1000, 5000] {
                for has_peers in [false, true] {
                    let budget = FileBudget::of(limit, wanted, has_peers).unwrap();
                    let FileBudget { store, sessions, lobby, spill, .. } = budget;
                    assert!(store + sessions + lobby + spill + RESERVE <= limit, "{budget:?}");
                    assert!(store >= STORE_MIN && sessions <= wanted && lobby >= 1, "{budget:?}");
                    assert!(sessions == wanted || store < 2 * STORE_MIN, "clients are refused although there are files: {budget:?}");
                }
            }
        }
        assert_eq!(FileBudget::of(300, 1000, false), None);
        let usual = FileBudget::of(1024, 1000, false).unwrap();
        assert!(usual.sessions > 500, "{usual:?}");
    }
}
