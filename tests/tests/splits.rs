//! `SPLIT AT` of a range that is being changed waits for its turn.

use std::thread;

use anyhow::{Result, anyhow, ensure};
use meridian_tests::differential::client::Client;
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};

const SESSIONS: usize = 8;
const SPLITS_EACH: usize = 5;

/// Runs what must succeed, and counts its rows.
fn rows(client: &mut Client, sql: &str) -> Result<usize> {
    let answer = client.simple(sql)?;
    ensure!(answer.error.is_none(), "{sql}: {:?}", answer.error);
    Ok(answer.rows.len())
}

#[test]
fn sessions_that_split_one_range_at_the_same_time_all_succeed() -> Result<()> {
    let node = Meridian::start()?;
    let port = node.port;
    let mut client = Client::connect(port, USER, DATABASE)?;
    rows(&mut client, "CREATE TABLE t (k int PRIMARY KEY)")?;
    let split = move |session: usize| {
        let mut client = Client::connect(port, USER, DATABASE)?;
        let mut keys = (0..SPLITS_EACH).map(|n| n * SESSIONS + session);
        keys.try_for_each(|key| rows(&mut client, &format!("ALTER TABLE t SPLIT AT VALUES ({key})")).map(drop))
    };
    let sessions: Vec<_> = (0..SESSIONS).map(|session| thread::spawn(move || split(session))).collect();
    for session in sessions {
        session.join().map_err(|_| anyhow!("a session panicked"))??;
    }
    assert_eq!(rows(&mut client, "SHOW RANGES FROM TABLE t")?, SESSIONS * SPLITS_EACH + 1);
    Ok(())
}
