//! LISTEN and NOTIFY beside PostgreSQL 15: each step must bring the same messages, notifications included, in the same order.

use anyhow::{Result, ensure};
use meridian_tests::differential::servers::{Meridian, Postgres};
use meridian_tests::wire::{Answer, Raw, VERSION_3, bind, execute, parse, query, startup, sync};

/// A step is a session's letter and a query string. With `+` after the letter, the statements between `|` are one pipeline of the extended protocol.
/// With `?`, the idle session reads one message. Session `o` is in another database.
const SCRIPT: &str = r#"
a LISTEN News
a LISTEN "News"
a+ LISTEN news
a SELECT pg_listening_channels()
a SELECT c, n FROM pg_listening_channels() WITH ORDINALITY x (c, n)
a SELECT pg_notification_queue_usage()
a NOTIFY news, 'own'
b NOTIFY news, 'idle'
a?
b+ SELECT pg_notify('News', 'extended')
a?
o NOTIFY news, 'other database'
a SELECT 1

b BEGIN; NOTIFY news, 'b'; NOTIFY news, 'a'; NOTIFY news, 'b'; SELECT pg_notify('News', 'b'); NOTIFY unheard
a SELECT 'before the commit'
b SAVEPOINT s; NOTIFY news, 'undone'; NOTIFY news, 'a'; NOTIFY news, 'again'; ROLLBACK TO s; NOTIFY news, 'again'
b SAVEPOINT t; NOTIFY news; NOTIFY news, 'a'; RELEASE t; COMMIT
a SELECT 'after the commit'
a NOTIFY news, 'x'; COMMIT; NOTIFY news, 'x'
a BEGIN; NOTIFY news, 'rolled back'; ROLLBACK
a NOTIFY news, 'failed'; SELECT 1 / 0
a BEGIN; NOTIFY news, 'failed block'; SELECT 1 / 0
a COMMIT
a+ NOTIFY news, 'failed pipeline' | SELECT 1 / 0
a+ NOTIFY news, 'pipeline' | SELECT pg_notify('news', 'pipeline') | NOTIFY news, 'end'
a BEGIN READ ONLY; NOTIFY news, 'read only'; COMMIT
a BEGIN; NOTIFY news, 'no snapshot yet'; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; COMMIT
a BEGIN; NOTIFY news, 'chained'; COMMIT AND CHAIN
b NOTIFY news, 'waits for the block'
a SELECT 'in a block'
a ROLLBACK

a CREATE TABLE t (k int PRIMARY KEY, v int UNIQUE DEFERRABLE INITIALLY DEFERRED)
a INSERT INTO t VALUES (1, 1), (2, 2) RETURNING pg_notify('news', k::text)
a BEGIN; INSERT INTO t VALUES (3, 1); NOTIFY news, 'fails at the commit'; LISTEN failed; UNLISTEN news
a COMMIT
a SELECT pg_listening_channels()
a BEGIN; ALTER TABLE t ADD w int; NOTIFY news, 'with DDL'; COMMIT
a CREATE TABLE u AS SELECT pg_notify('news', 'from DDL') IS NULL AS p
a DO $$ BEGIN NOTIFY news, '1'; BEGIN PERFORM pg_notify('news', '2'); RAISE 'x'; EXCEPTION WHEN others THEN NOTIFY news, '3'; END; END $$
a DO $$ BEGIN NOTIFY news, 'kept'; COMMIT; NOTIFY news, 'undone'; ROLLBACK; EXECUTE 'LISTEN block'; NOTIFY block; END $$

a BEGIN; UNLISTEN *; LISTEN late; SELECT pg_listening_channels(); ROLLBACK
a NOTIFY late; NOTIFY news, 'still'
a BEGIN; NOTIFY late, 'before LISTEN'; LISTEN late; SAVEPOINT s; LISTEN undone; UNLISTEN news; ROLLBACK TO s; COMMIT
a NOTIFY late, 'with UNLISTEN'; UNLISTEN late
a LISTEN short; UNLISTEN short; UNLISTEN news; LISTEN news; NOTIFY short; NOTIFY news
a SELECT pg_listening_channels()
a BEGIN; SELECT 1
b NOTIFY block, 'queued, then UNLISTEN'; NOTIFY news, 'queued'
a UNLISTEN block; COMMIT
b NOTIFY late, 'before LISTEN'
b LISTEN news
a LISTEN late
a NOTIFY news, 'both'
b?

a SELECT pg_notify('news', repeat('x', 7999))
a SELECT pg_notify('news', repeat('x', 8000))
a SELECT pg_notify('news', repeat('ä', 4000))
a SELECT pg_notify('news', NULL)
a SELECT pg_notify(NULL, 'x')
a SELECT pg_notify('', 'x')
a SELECT pg_notify(repeat('c', 63), 'x')
a SELECT pg_notify(repeat('c', 64), 'x')
a LISTEN a123456789b123456789c123456789d123456789e123456789f123456789g123456789
a NOTIFY a123456789b123456789c123456789d123456789e123456789f123456789g12, E'a\nb'
a LISTEN select
a LISTEN a.b
a LISTEN *
a LISTEN
a NOTIFY news, 1
a NOTIFY news, 'a' || 'b'
a SET client_encoding = LATIN1
b NOTIFY news, 'Grüße'
a?

a DISCARD ALL
a SELECT count(*) FROM pg_listening_channels()
b NOTIFY news, 'after DISCARD ALL'
a UNLISTEN *
b+ UNLISTEN *
b NOTIFY news
"#;

/// The sessions of the script on one server.
struct Side {
    sessions: [(char, Raw); 3],
}

impl Side {
    fn connect(port: u16) -> Result<Side> {
        let mut first = Raw::connect(port)?;
        ensure!(first.outcome(&query(b"CREATE DATABASE other"))?.code.is_empty());
        let mut other = Raw::dial(port)?;
        ensure!(!other.outcome(&startup(VERSION_3, &[("user", "root"), ("database", "other")]))?.closed);
        Ok(Side { sessions: [('a', first), ('b', Raw::connect(port)?), ('o', other)] })
    }

    fn step(&mut self, line: &str) -> Result<Vec<String>> {
        let (who, sql) = line.split_once(' ').unwrap_or((line, ""));
        let (_, session) = self.sessions.iter_mut().find(|(name, _)| who.starts_with(*name)).expect("a session of the script");
        let answers = if who.ends_with('?') {
            vec![session.answer()?]
        } else if who.ends_with('+') {
            let statements = sql.split(" | ").flat_map(|sql| [parse("", sql), bind("", "", 0, &[]), execute("", 0)]);
            session.send(&statements.chain([sync()]).collect::<Vec<_>>().concat())?;
            session.until_ready()?
        } else {
            session.send(&query(sql.as_bytes()))?;
            session.until_ready()?
        };
        Ok(answers.into_iter().filter_map(|answer| self.shown(answer)).collect())
    }

    /// A message without what differs between servers. A notification names its sender by the session's letter.
    fn shown(&self, answer: Answer) -> Option<String> {
        match answer {
            Answer::Other(b'A', body) => {
                let sender = self.sessions.iter().find(|(_, session)| body.starts_with(&session.key.0.to_be_bytes()));
                Some(format!("notification from {:?}: {}", sender.map(|(name, _)| name), body[4..].escape_ascii()))
            }
            Answer::Other(tag @ (b'C' | b'D'), body) => Some(format!("{} {}", char::from(tag), body.escape_ascii())),
            Answer::Other(..) => None,
            other => Some(format!("{other:?}")),
        }
    }
}

#[test]
fn notifications_arrive_as_in_postgresql_15() -> Result<()> {
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let (mut theirs, mut ours) = (Side::connect(postgres.port)?, Side::connect(meridian.port)?);
    let (mut differences, mut notifications) = (String::new(), 0);
    for line in SCRIPT.lines().filter(|line| !line.is_empty()) {
        let mut answers = [theirs.step(line)?, ours.step(line)?];
        // Another session's notification may reach an idle session before its next statement does, or after.
        for answers in answers.iter_mut().filter(|answers| answers.iter().any(|answer| is_from_other_session(line, answer))) {
            answers.sort_by_key(|answer| !answer.starts_with("notification"));
        }
        notifications += answers[0].iter().filter(|answer| answer.starts_with("notification")).count();
        if answers[0] != answers[1] {
            differences += &format!("{line}\n  PostgreSQL: {:?}\n  Meridian:   {:?}\n", answers[0], answers[1]);
        }
    }
    ensure!(differences.is_empty(), "{differences}");
    ensure!(notifications > 30, "only {notifications} notifications");
    Ok(())
}

fn is_from_other_session(line: &str, answer: &str) -> bool {
    answer.strip_prefix("notification from Some('").is_some_and(|sender| sender[..1] != line[..1])
}
