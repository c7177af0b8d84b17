//! Client connections: encodings, protocol versions and settings as in PostgreSQL 15, asked the same at the same time; clients that leave in the middle of a statement;
//! admission when connection slots and file descriptors run out; and draining at shutdown.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::servers::{Meridian, Postgres};
use meridian_tests::process::{Scratch, Server, ServerOptions, port, wait_until};
use meridian_tests::wire::{Answer, Raw, VERSION_3, bind, execute, message, parse, query, startup, sync};

/// Long enough for any machine; what is measured is printed.
const SOON: Duration = Duration::from_secs(10);

/// Settings that a client is told, and that do not name the server.
const TOLD: [&[u8]; 5] = [b"client_encoding\0", b"DateStyle\0", b"IntervalStyle\0", b"application_name\0", b"TimeZone\0"];

/// A client's start, and what it says then.
struct Talk {
    version: u32,
    parameters: Vec<(&'static str, &'static str)>,
    said: Vec<Vec<u8>>,
}

impl Talk {
    fn new(parameters: &[(&'static str, &'static str)], said: Vec<Vec<u8>>) -> Self {
        Talk { version: VERSION_3, parameters: [&[("user", "root"), ("database", "defaultdb")], parameters].concat(), said }
    }

    /// What a server answers, one string for each thing said.
    fn with(&self, port: u16) -> Result<Vec<String>> {
        let mut raw = Raw::dial(port)?;
        let mut heard = vec![];
        for said in [startup(self.version, &self.parameters)].iter().chain(&self.said) {
            raw.send(said)?;
            let answers = raw.until_ready()?;
            let mut answers: Vec<String> = answers.iter().filter_map(shown).collect();
            if heard.is_empty() {
                // The first settings come in each server's own order.
                answers.sort();
            }
            heard.push(answers.join("\n"));
            if heard.last().is_some_and(|last| last.contains("Closed")) {
                break;
            }
        }
        Ok(heard)
    }
}

fn shown(answer: &Answer) -> Option<String> {
    match answer {
        Answer::Other(b'K' | b'R', _) => None,
        Answer::Other(b'S', body) if !TOLD.iter().any(|name| body.starts_with(name)) => None,
        Answer::Other(tag, body) => Some(format!("{} {}", char::from(*tag), body.escape_ascii())),
        other => Some(format!("{other:?}")),
    }
}

fn latin1() -> Talk {
    let copied = |options: &str, data: &[u8]| {
        [query(format!("COPY t FROM STDIN {options}").as_bytes()), message(b'd', data), message(b'c', b"")].concat()
    };
    let said: Vec<Vec<u8>> = vec![
        query(b"SELECT 'Gr\xfc\xdfe' AS \"\xe9t\xe9\", length('\xfc'), pg_client_encoding()"),
        [parse("", "SELECT $1::text, length($1::text)"), bind("", "", 0, &[Some(b"\xe9t\xe9")]), execute("", 0), sync()].concat(),
        [parse("", "SELECT length($1::text)"), bind("", "", 1, &[Some(b"\xe9t\xe9")]), execute("", 0), sync()].concat(),
        query(b"SELECT U&'\\00e9', U&'\\20ac'"),
        query(b"SELECT 1 FROM \"\xfc\""),
        // Names that Latin-1 has not: of a column, and in a message.
        query(b"SET NAMES 'UTF8'; CREATE TABLE n (\"\xd0\x96\" int UNIQUE)"),
        query(b"INSERT INTO n VALUES (1); SET NAMES 'LATIN1'"),
        query(b"SELECT * FROM n UNION SELECT * FROM n"),
        query(b"INSERT INTO n VALUES (1)"),
        query(b"DROP TABLE n"),
        query(b"SET NAMES 'win-1252'; SELECT U&'\\20ac', pg_client_encoding()"),
        query(b"SELECT '\x81'"),
        query(b"BEGIN; SET client_encoding = 'UTF8'"),
        query(b"SELECT U&'\\20ac'"),
        query(b"ROLLBACK"),
        query(b"SELECT U&'\\20ac'"),
        query(b"BEGIN; SET LOCAL client_encoding = 'UTF8'; SELECT U&'\\20ac'; COMMIT; SELECT U&'\\20ac'"),
        query(b"SELECT set_config('client_encoding', 'KOI8R', false)"),
        query(b"SELECT '\xd6', length('\xd6\xd6')"),
        query(b"RESET client_encoding"),
        query(b"SET client_encoding = 'LATIN99'"),
        query(b"SET client_encoding = 'MULE_INTERNAL'"),
        query(b"CREATE TABLE t (a int, b text)"),
        copied("", b"1\t\xe9\n"),
        copied("(ENCODING 'WIN1252')", b"2\t\x80\n"),
        copied("(ENCODING 'WIN1252')", b"3\tx\n4\t\x81\n"),
        copied("(ENCODING 'SJIS')", b"5\t\x95\x5c\n"),
        copied("(ENCODING 'SJIS')", b"6\t\x95"),
        copied("(ENCODING 'UTF8', FORMAT csv)", b"7,\xc3\xa9\n"),
        copied("(ENCODING 'LATIN99')", b""),
        query(b"SELECT a + 0, length(b), convert_to(b, 'UTF8') FROM t ORDER BY a"),
        query(b"COPY (SELECT U&'\\00e9') TO STDOUT"),
        query(b"COPY (SELECT U&'\\00e9\\20ac') TO STDOUT"),
        query(b"COPY (SELECT U&'\\00e9\\20ac') TO STDOUT (ENCODING 'UTF8')"),
        query(b"COPY (SELECT U&'\\8868', 'a\\b') TO STDOUT (ENCODING 'SJIS')"),
        query(b"DROP TABLE t"),
    ];
    Talk::new(&[("client_encoding", "latin-1")], said)
}

/// psql in a terminal without a locale asks for SQL_ASCII.
fn sql_ascii() -> Talk {
    let said =
        [&b"SELECT '\xc3\xa9', length('\xc3\xa9'), pg_client_encoding()"[..], b"SELECT '\xff'", b"SELECT '\xe2\x82'", b"SELECT U&'\\20ac'"];
    Talk::new(&[("client_encoding", "SQL_ASCII")], said.iter().map(|sql| query(sql)).collect())
}

fn settings() -> Talk {
    let date_styles = [
        "ISO, DMY",
        "ISO",
        "German",
        "iso",
        "ymd",
        "postgres",
        "sql, european",
        "iso, DEFAULT",
        "",
        "german,ymd",
        "noneuropean",
        "  sql  ,  dmy ",
        "iso,sql",
        "mdy, dmy",
        "foo",
        "iso mdy",
        "iso,",
    ];
    let mut said: Vec<String> = date_styles.iter().map(|value| format!("SET datestyle = '{value}'; SHOW datestyle")).collect();
    for sql in [
        "SET datestyle = sql, dmy; SHOW datestyle",
        "SET datestyle = DEFAULT; SHOW datestyle",
        "BEGIN; SET LOCAL datestyle = 'German'; SELECT '2020-02-01'::date",
        "COMMIT; SHOW datestyle",
        "SET intervalstyle = 'ISO_8601'; SHOW intervalstyle",
        "SET intervalstyle = 'foo'",
        "SET client_min_messages = debug; SHOW client_min_messages",
        "SET application_name = 'B\u{fc}ro'; SHOW application_name",
        "SET tcp_keepalives_idle = '2min'; SHOW tcp_keepalives_idle",
        "SET tcp_keepalives_interval = 7; SHOW tcp_keepalives_interval",
        "SET tcp_keepalives_count = 3; SHOW tcp_keepalives_count",
        "SET tcp_user_timeout = '30s'; SHOW tcp_user_timeout",
        "SET tcp_user_timeout = '5 parsecs'",
        "SET client_connection_check_interval = '2s'; SHOW client_connection_check_interval",
        "SHOW superuser_reserved_connections",
        "RESET ALL",
    ] {
        said.push(sql.into());
    }
    Talk::new(&[("datestyle", "ISO, DMY")], said.iter().map(|sql| query(sql.as_bytes())).collect())
}

#[test]
fn encodings_versions_and_settings_are_postgresql_s() -> Result<()> {
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let newer = |parameters: &[(&'static str, &'static str)], minor| Talk { version: VERSION_3 + minor, ..Talk::new(parameters, vec![]) };
    let talks = [
        latin1(),
        sql_ascii(),
        settings(),
        newer(&[], 2),
        newer(&[("_pq_.something", "on"), ("_pq_.other", "")], 0),
        newer(&[("_pq_.something", "on")], 9999),
        Talk::new(&[("client_encoding", "LATIN99")], vec![]),
    ];
    let mut different = vec![];
    for talk in &talks {
        let (theirs, ours) = (talk.with(postgres.port)?, talk.with(meridian.port)?);
        ensure!(theirs.len() == ours.len(), "{:?}: one server closed the connection earlier:\n{theirs:#?}\n{ours:#?}", talk.parameters);
        let said = std::iter::once(&b"start"[..]).chain(talk.said.iter().map(Vec::as_slice));
        for ((said, theirs), ours) in said.zip(theirs).zip(ours).filter(|((_, theirs), ours)| theirs != ours) {
            different.push(format!("{:?} {}\n--- PostgreSQL\n{theirs}\n--- Meridian\n{ours}\n", talk.parameters, said.escape_ascii()));
        }
    }
    ensure!(different.is_empty(), "{}", different.join("\n"));
    Ok(())
}

fn ok(raw: &mut Raw, sql: &str) -> Result<usize> {
    let outcome = raw.outcome(&query(sql.as_bytes()))?;
    ensure!(outcome.code.is_empty(), "{sql}: {outcome:?}");
    Ok(outcome.rows)
}

/// Waits until as many sessions run a statement like this one as should.
fn until_running(watcher: &mut Raw, like: &str, count: usize) -> Result<Duration> {
    let sql = format!("SELECT 1 FROM pg_stat_activity WHERE state = 'active' AND query LIKE '{like}%' AND pid <> pg_backend_pid()");
    let mut rows = Ok(0);
    let took = wait_until(&format!("{count} sessions with {like}"), SOON, || {
        rows = ok(watcher, &sql);
        !matches!(&rows, Ok(rows) if *rows != count)
    })?;
    rows.map(|_| took)
}

#[test]
fn a_client_that_leaves_takes_its_statement_along() -> Result<()> {
    let node = Meridian::start()?;
    let mut watcher = Raw::connect(node.port)?;
    ok(&mut watcher, "CREATE TABLE t (a int PRIMARY KEY, b int); INSERT INTO t VALUES (1, 0)")?;
    let mut client = Raw::connect(node.port)?;
    ok(&mut client, "BEGIN; UPDATE t SET b = 1")?;
    client.send(&query(b"SELECT pg_sleep(61)"))?;
    until_running(&mut watcher, "SELECT pg_sleep(61)", 1)?;
    drop(client);
    println!("noticed after {:?}", until_running(&mut watcher, "SELECT pg_sleep(61)", 0)?);
    ok(&mut watcher, "SET lock_timeout = '5s'; UPDATE t SET b = 2")?;

    // One that has only said all that it had to say still gets its answer.
    let mut client = Raw::connect(node.port)?;
    client.send(&query(b"SELECT pg_sleep(0.4), 5"))?;
    client.half_close()?;
    let outcome = client.finish()?;
    ensure!(outcome.code.is_empty() && outcome.rows == 1, "{outcome:?}");

    // Whoever wants his statements to outlive him says so.
    let mut client = Raw::connect(node.port)?;
    ok(&mut client, "SET client_connection_check_interval = 0")?;
    client.send(&query(b"INSERT INTO t SELECT 7, 0 FROM (SELECT pg_sleep(0.4)) s"))?;
    until_running(&mut watcher, "INSERT INTO t SELECT 7", 1)?;
    drop(client);
    until_running(&mut watcher, "INSERT INTO t SELECT 7", 0)?;
    ensure!(ok(&mut watcher, "SELECT 1 FROM t WHERE a = 7")? == 1, "a statement was given up against its client's wish");
    Ok(())
}

/// What the kernel says of the server's ends of its clients' connections: the timer that runs (`2`: keepalive).
fn timers(port: u16) -> Result<Vec<String>> {
    let local = format!("0100007F:{port:04X}");
    let lines = std::fs::read_to_string("/proc/net/tcp")?;
    let fields = lines.lines().map(|line| line.split_ascii_whitespace().collect::<Vec<_>>());
    // Established, with our port as the local one.
    Ok(fields.filter(|f| f.get(1) == Some(&local.as_str()) && f.get(3) == Some(&"01")).map(|f| f[5].to_owned()).collect())
}

#[test]
fn quiet_connections_are_kept_alive() -> Result<()> {
    let node = Meridian::start()?;
    let mut client = Raw::connect(node.port)?;
    ok(&mut client, "SET tcp_keepalives_idle = 30")?;
    // Field `tr:tm->when`, in hundredths of a second. Until the client has acknowledged the last answer, it is another timer.
    let mut seen = vec![];
    wait_until("a keepalive in 30 s", SOON, || {
        seen = timers(node.port).unwrap_or_default();
        let when = seen.iter().find_map(|timer| timer.strip_prefix("02:")).and_then(|when| u64::from_str_radix(when, 16).ok());
        when.is_some_and(|when| (1000..=3000).contains(&when))
    })
    .with_context(|| format!("{seen:?}"))?;
    Ok(())
}

fn refused(port: u16, user: &str) -> Result<Option<(String, String)>> {
    let outcome = Raw::dial(port)?.outcome(&startup(VERSION_3, &[("user", user), ("database", "defaultdb")]))?;
    Ok(outcome.closed.then_some((outcome.code, outcome.message)))
}

fn session_of(port: u16, user: &str) -> Result<Raw> {
    let mut raw = Raw::dial(port)?;
    let outcome = raw.outcome(&startup(VERSION_3, &[("user", user), ("database", "defaultdb")]))?;
    ensure!(!outcome.closed, "{user} is refused: {outcome:?}");
    Ok(raw)
}

#[test]
fn neither_silent_clients_nor_many_keep_an_administrator_out() -> Result<()> {
    let scratch = Scratch::new("connections-places")?;
    let port = port(330);
    let _server = Server::start_ready(ServerOptions::single(scratch.path(), port).flag("--max-connections", "20"))?;
    ok(&mut Raw::connect(port)?, "CREATE ROLE app LOGIN")?;
    let apps = (0..17).map(|_| session_of(port, "app")).collect::<Result<Vec<_>>>()?;
    let (code, message) = refused(port, "app")?.context("an eighteenth client got a place of the administrators")?;
    ensure!(code == "53300" && message.contains("reserved"), "{code} {message}");
    let mut roots = (0..3).map(|_| session_of(port, "root")).collect::<Result<Vec<_>>>()?;
    let (code, message) = refused(port, "root")?.context("a client beyond the limit")?;
    ensure!(code == "53300" && message == "sorry, too many clients already", "{code} {message}");
    drop(apps);

    // More than there are places for those who have not logged in.
    let silent = (0..700).map(|_| Raw::dial(port)).collect::<Result<Vec<_>>>()?;
    let began = Instant::now();
    ok(&mut session_of(port, "app")?, "SELECT 1")?;
    println!("in after {:?} beside {} silent clients", began.elapsed(), silent.len());
    ensure!(began.elapsed() < 2 * SOON, "silent clients kept another out for {:?}", began.elapsed());
    ok(&mut roots[0], "SELECT 1").map(drop)
}

#[test]
fn clients_are_refused_before_files_run_out() -> Result<()> {
    let scratch = Scratch::new("connections-files")?;
    let port = port(332);
    let mut options = ServerOptions::single(scratch.path(), port);
    options.open_files = Some(420);
    let server = Server::start_ready(options)?;
    ensure!(server.log().contains("LimitNOFILE="), "{}", server.log());
    let mut root = Raw::connect(port)?;
    ok(&mut root, "CREATE ROLE app LOGIN; CREATE TABLE t (a int PRIMARY KEY, b text)")?;
    let mut clients = vec![];
    let code = loop {
        ensure!(clients.len() < 420, "more clients than files");
        let mut raw = Raw::dial(port)?;
        let outcome = raw.outcome(&startup(VERSION_3, &[("user", "app"), ("database", "defaultdb")]))?;
        if outcome.closed {
            break outcome.code;
        }
        clients.push(raw);
    };
    ensure!(code == "53300" && clients.len() > 20, "{code} after {} clients", clients.len());
    // The store has its files all the same, also beside a sort of more runs than there are files for queries.
    ok(&mut root, "INSERT INTO t SELECT g, repeat('x', 500) FROM generate_series(1, 3000) g")?;
    ok(&mut root, "SET work_mem = '64kB'; SELECT count(*) FROM (SELECT a FROM t ORDER BY b, a DESC OFFSET 1) s")?;
    ok(&mut root, "DELETE FROM t WHERE a % 2 = 0; SELECT 1 FROM t WHERE a = 1").map(drop)
}

#[test]
fn when_the_time_for_finishing_is_over_statements_are_cancelled() -> Result<()> {
    let scratch = Scratch::new("connections-drain")?;
    let port = port(334);
    let mut server = Server::start_ready(ServerOptions::single(scratch.path(), port).flag("--drain-time", "1s"))?;
    let (mut busy, mut idle) = (Raw::connect(port)?, Raw::connect(port)?);
    ok(&mut idle, "BEGIN")?;
    busy.send(&query(b"SELECT pg_sleep(300)"))?;
    until_running(&mut Raw::connect(port)?, "SELECT pg_sleep(300)", 1)?;
    server.terminate()?;
    let began = Instant::now();
    ensure!(server.wait_end(Duration::from_secs(40))?, "no clean end");
    println!("ended after {:?}", began.elapsed());
    let outcome = busy.finish()?;
    ensure!(outcome.code == "57P01", "{outcome:?}");
    ensure!(matches!(idle.answer()?, Answer::Error(severity, code, _) if severity == "FATAL" && code == "57P01"));
    Ok(())
}
