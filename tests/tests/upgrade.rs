//! Neighbouring releases: stores of the release before, and clusters whose nodes run two.
//!
//! `scripts/verify upgrade` does the second with the binary of the release before, under load. Here today's binary stands for it: a debug build does not go
//! beyond `MERIDIAN_NEWEST_VERSION`.

mod fixtures;
mod release_1b254b77;
mod release_1b53b990;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_storage::Version;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, port, wait_until};

/// The version at which an upgrade ends.
const NEWEST: u64 = Version::NEWEST.0 as u64;

/// Output and errors of psql, errors without their details.
fn psql(port: u16, arguments: &[&str]) -> Result<String> {
    let url = format!("host=127.0.0.1 port={port} user=root dbname=defaultdb");
    let output = Command::new("psql").args(["-XqAt", "-v", "VERBOSITY=terse", &url]).args(arguments).output().context("running psql")?;
    Ok(format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr)))
}

fn sql(port: u16, statement: &str) -> Result<String> {
    psql(port, &["-c", statement]).map(|said| said.trim().to_owned())
}

/// Whether the store says that an older binary can open it.
fn may_go_back(data_dir: &Path) -> Result<bool> {
    let said = std::fs::read_to_string(data_dir.join("STORE"))?;
    Ok(said.contains("\nformat 2\n"))
}

fn version(http_port: u16) -> Option<u64> {
    let (_, text) = http_get(http_port, "/metrics").ok()?;
    text.lines().find_map(|line| line.strip_prefix("meridian_cluster_version ")?.trim().parse().ok())
}

fn stores() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("stores")
}

/// Unpacks a store that `scripts/store-fixture` has made with the binary of `release`.
fn unpack(release: &str, name: &str, scratch: &Scratch, sql_port: u16) -> Result<ServerOptions> {
    let archive = stores().join(format!("{release}-{name}.tar.gz"));
    let unpacked = Command::new("tar").arg("-xpzf").arg(&archive).arg("--no-same-owner").arg("-C").arg(scratch.path()).status()?;
    ensure!(unpacked.success(), "unpacking {}", archive.display());
    Ok(ServerOptions { data_dir: scratch.path().join(name), ..ServerOptions::single(scratch.path(), sql_port) })
}

/// Runs `QUESTIONS.sql`, which must answer what the release answered: `QUESTIONS.out`.
pub(crate) fn answers_as_released(sql_port: u16, questions: &str, store: &str) -> Result<()> {
    let expected = std::fs::read_to_string(stores().join(format!("{questions}.out")))?;
    let questions = stores().join(format!("{questions}.sql"));
    let answers = psql(sql_port, &["-f", questions.to_str().context("a path in UTF-8")?])?;
    // psql writes errors apart: both are compared, each in its order.
    let sorted = |text: &str| {
        let strip = |line: &str| line.rsplit_once("ERROR: ").map_or(line.to_owned(), |(_, error)| format!("ERROR: {error}"));
        let (errors, rows): (Vec<_>, Vec<_>) = text.lines().map(strip).partition(|line| line.starts_with("ERROR: "));
        [rows, errors].concat().join("\n")
    };
    same(&sorted(&answers), &sorted(&expected), store)
}

/// `meridian check`: its exit code, its script and its progress.
fn check(server: &Server, flags: &[&str]) -> Result<(Option<i32>, String, String)> {
    let output = Command::new(binary()).args(["check", "--url", &server.url()]).args(flags).output()?;
    Ok((output.status.code(), String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?))
}

fn ensure_no_findings(server: &Server) -> Result<()> {
    let (code, script, progress) = check(server, &[])?;
    ensure!(code == Some(0) && script.is_empty() && progress.contains("findings: 0"), "{script}{progress}");
    Ok(())
}

/// The paths at and below `path` to which the group or other users have any access.
fn open_to_others(path: &Path) -> Result<String> {
    let found = Command::new("find").arg(path).args(["-ignore_readdir_race", "-perm", "/077"]).output()?;
    ensure!(found.status.success());
    Ok(String::from_utf8(found.stdout)?)
}

/// Opens a store of d809c621 twice: at its cluster version, as during a rolling upgrade, and with the upgrade finished.
fn store_of_d809c621_opens_whole(name: &str, sql_port: u16) -> Result<()> {
    for (finish_after, expected) in [("1h", Version::GATEWAY_LEASES), ("0s", Version::NEWEST)] {
        let scratch = Scratch::new(&format!("d809c621-{name}"))?;
        let options = unpack("d809c621", name, &scratch, sql_port)?.flag("--locality", "region=eu-west");
        let identity_file = options.data_dir.join("STORE");
        let server = Server::start_ready(options.flag("--finish-upgrade-after", finish_after))?;
        wait_until("the cluster version", Duration::from_secs(30), || version(server.http_port()) == Some(u64::from(expected.0)))?;
        ensure_no_findings(&server)?;
        answers_as_released(sql_port, "d809c621-questions", name)?;
        ensure_no_findings(&server)?;
        let identity = std::fs::read_to_string(identity_file)?;
        let is_as_released = identity.contains("\nformat 3\n") && identity.contains("\nversion 8\n");
        ensure!(is_as_released || expected > Version::GATEWAY_LEASES, "the released binary can no longer open the store:\n{identity}");
    }
    Ok(())
}

#[test]
fn the_stopped_store_of_d809c621_opens_whole() -> Result<()> {
    store_of_d809c621_opens_whole("stopped", port(990))
}

#[test]
fn the_killed_store_of_d809c621_opens_whole() -> Result<()> {
    store_of_d809c621_opens_whole("killed", port(992))
}

/// Each store is opened twice: at cluster version 7, as during a rolling upgrade, and with the upgrade finished.
#[test]
fn stores_of_f8569f15_open_whole() -> Result<()> {
    for (name, finishes) in [("stopped", false), ("killed", false), ("stopped", true), ("killed", true)] {
        let scratch = Scratch::new("f8569f15")?;
        let audit = scratch.path().join("audit.json");
        let options = unpack("f8569f15", name, &scratch, port(980))?.flag("--locality", "region=eu-west");
        let options = options.flag("--finish-upgrade-after", if finishes { "0s" } else { "1h" });
        let (data_dir, options) = (options.data_dir.clone(), options.flag("--audit-log", audit.to_str().context("a path in UTF-8")?));
        let has_format_3 = || std::fs::read_to_string(data_dir.join("STORE")).is_ok_and(|identity| identity.contains("\nformat 3\n"));
        ensure!(has_format_3() && !open_to_others(&data_dir)?.is_empty(), "this is not a store as f8569f15 leaves it");
        let server = Server::start_ready(options)?;
        let expected = Some(if finishes { NEWEST } else { 7 });
        wait_until("the cluster version", Duration::from_secs(30), || version(server.http_port()) == expected)?;
        ensure_no_findings(&server)?;
        answers_as_released(port(980), "f8569f15-questions", name)?;
        ensure_no_findings(&server)?;
        ensure!(finishes || has_format_3(), "the released binary can no longer open the store");
        let open = open_to_others(&data_dir)? + &open_to_others(&audit)?;
        ensure!(open.is_empty(), "open to other users:\n{open}");
    }
    Ok(())
}

fn wait_until_pinned(server: &Server) -> Result<()> {
    let is_pinned = |line: &str| line.contains("pinned the definitions") && line.contains("defaultdb");
    wait_until("the definitions are pinned", Duration::from_secs(30), || server.log().lines().any(is_pinned))?;
    ensure!(!server.log().contains("is not pinned"), "{}", server.log());
    Ok(())
}

/// The views, defaults and policies of the release answer the same before the migration, after it, and after DDL that captures their names.
#[test]
fn definitions_of_f8569f15_are_pinned_once_the_upgrade_is_finished() -> Result<()> {
    let scratch = Scratch::new("definitions")?;
    let mut server = Server::start_ready(unpack("f8569f15-definitions", "stopped", &scratch, port(984))?)?;
    let answers = |when: &str| answers_as_released(port(984), "f8569f15-definitions-questions", when);
    let restart = |server: &mut Server| -> Result<()> {
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        server.restart()?;
        server.wait_ready(Duration::from_secs(30)).map(drop)
    };
    answers("at version 7")?;
    for statement in ["LISTEN news", "NOTIFY news", "SELECT pg_notify('news', '')"] {
        ensure!(sql(port(984), statement)?.contains("during an upgrade is not supported"), "{statement} at version 7");
    }
    ensure!(sql(port(984), "UNLISTEN news")?.is_empty());
    // The released binary must be able to read what is written now.
    ensure!(sql(port(984), "CREATE VIEW early AS SELECT id FROM shop.stock WHERE kind::text <> 'x'")?.is_empty());
    let stored = || sql(port(984), "SELECT ev_action FROM pg_rewrite WHERE ev_class = 'early'::regclass");
    ensure!(stored()?.contains("SELECT id FROM shop.stock WHERE kind::TEXT <> 'x'"), "{}", stored()?);

    server.options_mut().flags.extend(["--finish-upgrade-after", "0s"].map(str::to_owned));
    restart(&mut server)?;
    wait_until_pinned(&server)?;
    answers("after the migration")?;
    ensure!(sql(port(984), "LISTEN news; NOTIFY news")?.contains("Asynchronous notification \"news\""));
    let through_index = || sql(port(984), "SELECT count(*), bt_index_check('halved_odd') FROM halved WHERE nullif(id, 0.0) / 2 * 2 = id");
    wait_until("the index is rebuilt", Duration::from_secs(30), || through_index().is_ok_and(|answer| answer.trim() == "3|"))?;
    ensure!(server.log().contains("rebuilding an index"), "{}", server.log());
    ensure!(sql(port(984), "DROP SEQUENCE steps")?.contains("other objects depend on it"));
    let changes = stores().join("f8569f15-definitions-changes.sql");
    let said = psql(port(984), &["-f", changes.to_str().context("a path in UTF-8")?])?;
    ensure!(said.is_empty(), "{said}");
    answers("after later DDL")?;
    let definition = sql(port(984), "SELECT pg_get_viewdef('counted', true)")?;
    ensure!(definition.contains("lower(product.title) AS g") && definition.contains("FROM shop.product\n"), "{definition}");
    ensure_no_findings(&server)
}

/// Version 7 ignores collations in stored expressions. The upgrade rebuilds its indexes, and leaves its rows in their partitions.
#[test]
fn rows_stored_without_collations_are_found_after_the_upgrade() -> Result<()> {
    let scratch = Scratch::new("collations")?;
    let mut server = Server::start_ready(unpack("f8569f15-definitions", "stopped", &scratch, port(986))?)?;
    let answers = |statement: &str, expected: &str| same(&sql(port(986), statement)?, expected, statement);
    let set_up = r#"CREATE TABLE word (c text COLLATE "C"); CREATE INDEX word_lower ON word (lower(c));
        CREATE TABLE split (c text COLLATE "C") PARTITION BY LIST (lower(c));
        CREATE TABLE small PARTITION OF split FOR VALUES IN ('é'); CREATE TABLE other PARTITION OF split DEFAULT;
        INSERT INTO word VALUES ('É'); INSERT INTO split VALUES ('É')"#;
    answers(set_up, "")?;
    answers("SELECT c FROM word WHERE lower(c) = 'É'", "É")?;

    server.options_mut().flags.extend(["--finish-upgrade-after", "0s"].map(str::to_owned));
    server.terminate()?;
    ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    let is_rebuilt = |line: &str| line.contains("rebuilding an index") && line.contains("word_lower");
    wait_until("the rebuild", Duration::from_secs(30), || server.log().lines().any(is_rebuilt))?;
    let is_whole = || sql(port(986), "SELECT bt_index_check('word_lower')").is_ok_and(|said| said.is_empty());
    wait_until("the index agrees with its table", Duration::from_secs(30), is_whole)?;
    answers("SELECT c FROM word WHERE lower(c) = 'É'", "É")?;
    answers("INSERT INTO split VALUES ('É')", "")?;
    answers("SELECT tableoid::regclass, count(*) FROM split WHERE lower(c) = 'É' GROUP BY 1", "small|2")?;
    let divided = sql(port(986), "CREATE TABLE more PARTITION OF split FOR VALUES IN ('x') PARTITION BY LIST (upper(c))")?;
    ensure!(divided.contains("partitioned before cluster version 8"), "{divided}");
    Ok(())
}

/// Version 7 counts the trailing blanks of a `bpchar` attribute. A table whose keys then collide keeps its rows until one of them is deleted.
#[test]
fn tables_with_blank_padded_attributes_are_rewritten_by_the_upgrade() -> Result<()> {
    let scratch = Scratch::new("padded")?;
    let mut server = Server::start_ready(unpack("f8569f15-definitions", "stopped", &scratch, port(978))?)?;
    let answers = |statement: &str, expected: &str| same(&sql(port(978), statement)?, expected, statement);
    let restart = |server: &mut Server| -> Result<()> {
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        server.restart()?;
        server.wait_ready(Duration::from_secs(30)).map(drop)
    };
    let lookup = |table: &str| format!("SELECT k FROM {table} WHERE k = '(a,1)'::padded");
    let is_found = |table: &str| sql(port(978), &lookup(table)).is_ok_and(|row| row == "(\"a \",1)");
    answers("CREATE TYPE padded AS (c bpchar, n int)", "")?;
    answers("CREATE TABLE single (k padded PRIMARY KEY); CREATE TABLE twins (id int, k padded UNIQUE)", "")?;
    answers(r#"INSERT INTO single VALUES ('("a ",1)'); INSERT INTO twins VALUES (1, '("a ",1)'), (2, '("a  ",1)')"#, "")?;
    answers(&lookup("single"), "")?;

    server.options_mut().flags.extend(["--finish-upgrade-after", "0s"].map(str::to_owned));
    restart(&mut server)?;
    wait_until("the rewrite", Duration::from_secs(60), || is_found("single"))?;
    ensure!(sql(port(978), "INSERT INTO single VALUES ('(a,1)')")?.contains("duplicate key"));
    let is_reported = |line: &str| line.contains("is not rewritten") && line.contains("twins");
    wait_until("the report of the duplicates", Duration::from_secs(60), || server.log().lines().any(is_reported))?;
    // The keys of this table still have the blanks.
    answers(r#"SELECT id FROM twins WHERE k = '("a ",1)'::padded ORDER BY id"#, "1\n2")?;
    answers("DELETE FROM twins WHERE id = 2 RETURNING k", "(\"a  \",1)")?;
    restart(&mut server)?;
    wait_until("the second rewrite", Duration::from_secs(60), || is_found("twins"))?;
    answers("SELECT bt_index_check('twins_k_key')", "")
}

/// An index of version 7 keeps byte order until REINDEX, and the template databases come with version 8.
#[test]
fn sort_keys_and_templates_wait_for_the_upgrade() -> Result<()> {
    let scratch = Scratch::new("sort-keys")?;
    let mut server = Server::start_ready(unpack("f8569f15-definitions", "stopped", &scratch, port(988))?)?;
    let answers = |statement: &str, expected: &str| same(&sql(port(988), statement)?, expected, statement);
    let (page, templates) = ("SELECT w FROM word WHERE w > 'a' ORDER BY w LIMIT 2", "SELECT count(*) FROM pg_database WHERE datistemplate");
    let pages = |is_sorted: bool| {
        let plan = sql(port(988), &format!("EXPLAIN {page}"))?;
        ensure!(plan.contains("Sort") == is_sorted, "{plan}");
        answers(page, "A\nb")?;
        answers("INSERT INTO word VALUES ('b') ON CONFLICT (w) DO NOTHING RETURNING w", "")
    };
    answers(r#"CREATE TABLE word (w text COLLATE "sv-x-icu" UNIQUE); INSERT INTO word VALUES ('ä'), ('b'), ('A'), ('a'), ('Z')"#, "")?;
    pages(true)?;
    answers(templates, "0")?;

    server.options_mut().flags.extend(["--finish-upgrade-after", "0s"].map(str::to_owned));
    server.terminate()?;
    ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30))?;
    wait_until("the templates", Duration::from_secs(60), || sql(port(988), templates).is_ok_and(|count| count == "2"))?;
    pages(true)?;
    answers("REINDEX TABLE word", "")?;
    pages(false)
}

/// `stores/f8569f15-races` has damaged this store through SQL alone.
#[test]
fn the_damage_that_f8569f15_left_is_found_and_repaired() -> Result<()> {
    let scratch = Scratch::new("damaged")?;
    let server = Server::start_ready(unpack("f8569f15", "damaged", &scratch, port(982))?.flag("--locality", "region=eu-west"))?;
    let shop = |statement: &str| psql(port(982), &["-c", r#"\connect "Bob's \ shop""#, "-c", statement]);
    // The rows that the damaged index accepted have ids above 20,000.
    let duplicates: usize = shop("SELECT count(*) FROM account WHERE id > 20000")?.trim().parse()?;
    ensure!(duplicates > 0 && shop("SELECT bt_index_check('account_k')")?.contains("does not agree"));

    let (code, script, progress) = check(&server, &[])?;
    ensure!(code == Some(1) && progress.contains("defaultdb [2/4] public.moved"), "{progress}");
    for (table, id) in [("moved", 11), ("unseen", 10), ("added", 10)] {
        ensure!(script.contains(&format!("-- orphan: public.{table}, {table}_parent_fkey, row (id)=({id})")), "{script}");
    }
    let count = |kind: &str| script.lines().filter(|line| line.starts_with(&format!("-- {kind}: "))).count();
    ensure!([count("orphan"), count("duplicate"), count("missing entry")] == [3, duplicates, duplicates], "{script}");
    let (code, narrowed, _) = check(&server, &["--database", "defaultdb", "--table", "public.added", "--table", "parent"])?;
    ensure!(code == Some(1) && narrowed.lines().count() == 3, "{narrowed}");
    for flags in [["--database", "nowhere"], ["--table", "nothing"]] {
        let (code, _, said) = check(&server, &flags)?;
        ensure!(code == Some(1) && said.contains("does not exist"), "{said}");
    }

    let file = scratch.path().join("repair.sql");
    std::fs::write(&file, script)?;
    let said = psql(port(982), &["-f", file.to_str().context("a path in UTF-8")?])?;
    ensure!(said.is_empty(), "{said}");
    ensure_no_findings(&server)?;
    ensure!(shop("SELECT count(*), count(DISTINCT k) FROM account")? == "3000|3000\n");
    ensure!(sql(port(982), "SELECT id FROM moved UNION ALL SELECT id FROM unseen UNION ALL SELECT id FROM added")? == "20\n20\n20");
    Ok(())
}

/// `scripts/store-fixture` has made them with the binary of commit 889f304.
#[test]
fn stores_of_the_release_before_open_whole() -> Result<()> {
    for (name, at) in [("stopped", 960), ("killed", 962)] {
        let scratch = Scratch::new(name)?;
        let options = unpack("889f304", name, &scratch, port(at))?;
        let mut server = Server::start_ready(options.clone())?;
        ensure_no_findings(&server)?;
        answers_as_released(port(at), "questions", name)?;
        ensure!(may_go_back(&options.data_dir)?, "the old binary can open the store no more");
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        if name == "stopped" {
            // Once the upgrade is finished, which a single node does by itself, the store says so. Passwords are still those of the old binary.
            let certs = scratch.path().join("certs");
            let certs = certs.to_str().context("a path in UTF-8")?;
            for arguments in [&["create-ca", "--certs-dir", certs][..], &["create-node", "--certs-dir", certs, "127.0.0.1"]] {
                ensure!(meridian(&[&["cert"], arguments].concat())?.0);
            }
            server.options_mut().flags.extend(["--finish-upgrade-after", "0s", "--certs-dir", certs].map(str::to_owned));
            server.restart()?;
            server.wait_ready(Duration::from_secs(30))?;
            wait_until("the version rises", Duration::from_secs(30), || version(port(at + 1)) == Some(NEWEST))?;
            ensure!(!may_go_back(&options.data_dir)?);
            wait_until_pinned(&server)?;
            let login = |password: &str, statement: &str| {
                let url = format!("host=127.0.0.1 port={} user=reader dbname=defaultdb sslmode=require", port(at));
                Command::new("psql").args(["-XqAt", "-c", statement, &url]).env("PGPASSWORD", password).output()
            };
            ensure!(login("correct horse", "SELECT current_user")?.stdout == b"reader\n" && !login("wrong horse", "")?.status.success());
            // Tables of before go on being open to everybody.
            let made = login(
                "correct horse",
                "SELECT count(*) FROM children; CREATE TABLE made (a int); SELECT relacl FROM pg_class WHERE relname IN ('parents', 'made')",
            )?;
            let shown = String::from_utf8_lossy(&made.stdout).into_owned();
            ensure!(shown.contains("{root=arwdDxt/root,=arwdDxt/root}") && shown.lines().any(str::is_empty), "{shown}");
            let even = login("correct horse", "SELECT count(*) > 0 FROM apart.even")?;
            ensure!(even.stdout == b"t\n", "{even:?}");
        }
    }
    Ok(())
}

fn same(found: &str, expected: &str, store: &str) -> Result<()> {
    let different = found.lines().zip(expected.lines()).find(|(f, e)| f != e);
    ensure!(different.is_none() && found.len() == expected.len(), "{store}: found, expected: {different:?}\n{found}");
    Ok(())
}

struct Trio {
    servers: Vec<Server>,
}

impl Trio {
    const FIRST: u16 = 964;

    fn sql(node: usize) -> u16 {
        port(Self::FIRST + 4 * node as u16)
    }

    fn rpc(node: usize) -> String {
        format!("127.0.0.1:{}", Self::sql(node) + 2)
    }

    fn start(directory: &Path) -> Result<Trio> {
        let join: Vec<String> = (0..3).map(Self::rpc).collect();
        let start = |node: usize| {
            let home = directory.join(format!("n{node}"));
            std::fs::create_dir_all(&home)?;
            let options = ServerOptions { command: "start", env: old(), ..ServerOptions::single(&home, Self::sql(node)) };
            Server::start(options.flag("--rpc-listen", &join[node]).flag("--join", &join.join(",")).flag("--shared-host-clock", ""))
        };
        Ok(Trio { servers: (0..3).map(start).collect::<Result<_>>()? })
    }

    /// Replaces a node's binary.
    fn replace(&mut self, node: usize, env: Vec<(String, String)>) -> Result<()> {
        let server = &mut self.servers[node];
        server.terminate()?;
        ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
        server.options_mut().env = env;
        server.restart()
    }

    fn ready(&mut self, node: usize) -> Result<()> {
        self.servers[node].wait_ready(Duration::from_secs(60)).map(drop)
    }
}

/// What makes today's binary one that speaks version 6 alone.
fn old() -> Vec<(String, String)> {
    vec![("MERIDIAN_NEWEST_VERSION".into(), "6".into())]
}

fn meridian(arguments: &[&str]) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(arguments).output()?;
    Ok((output.status.success(), format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))))
}

#[test]
fn nodes_are_replaced_one_by_one_and_can_go_back_until_the_upgrade_is_finished() -> Result<()> {
    let scratch = Scratch::new("upgrade")?;
    let mut trio = Trio::start(scratch.path())?;
    let (done, said) = meridian(&["init", "--host", &Trio::rpc(0)])?;
    ensure!(done, "{said}");
    (0..3).try_for_each(|node| trio.ready(node))?;
    sql(
        Trio::sql(0),
        "CREATE TABLE t (a int PRIMARY KEY, b int); CREATE INDEX i ON t (b); INSERT INTO t SELECT n, n FROM generate_series(1, 100) n",
    )?;
    let written = |count: &str, node: usize| -> Result<()> {
        let found = sql(Trio::sql(node), "SELECT count(b) FROM t WHERE b % 1 = 0")?;
        ensure!(found == count, "node {node}: {found}");
        Ok(())
    };

    trio.replace(1, vec![])?;
    trio.ready(1)?;
    ensure!(sql(Trio::sql(1), "INSERT INTO t VALUES (101, 101)")?.is_empty());
    (0..3).try_for_each(|node| written("101", node))?;
    // What only the newer release understands waits, and says for what.
    let early = sql(Trio::sql(1), "COMMENT ON INDEX i IS 'by b'")?;
    ensure!(early.contains("finish the upgrade"), "{early}");
    let early = sql(Trio::sql(1), "CREATE EXTENSION ltree")?;
    ensure!(early.contains("needs cluster version 8"), "{early}");
    let (finished, said) = meridian(&["upgrade", "finish", "--host", &Trio::rpc(1)])?;
    ensure!(!finished && said.contains("speaks version 6 and no newer one"), "{said}");
    // And back.
    trio.replace(1, old())?;
    trio.ready(1)?;
    written("101", 1)?;

    for node in 0..3 {
        trio.replace(node, vec![])?;
        trio.ready(node)?;
    }
    ensure!((0..3).all(|node| version(Trio::sql(node) + 1) == Some(6)), "it has risen before it was told to");
    let mut said = String::new();
    wait_until("the upgrade is finished", Duration::from_secs(30), || {
        meridian(&["upgrade", "finish", "--host", &Trio::rpc(2)]).is_ok_and(|(finished, words)| {
            said = words;
            finished
        })
    })
    .with_context(|| said.clone())?;
    wait_until("every node has the new version", Duration::from_secs(10), || {
        (0..3).all(|node| version(Trio::sql(node) + 1) == Some(NEWEST))
    })?;
    ensure!(sql(Trio::sql(0), "COMMENT ON INDEX i IS 'by b'")?.is_empty());
    ensure!(sql(Trio::sql(2), "SELECT obj_description('i'::regclass)")? == "by b");

    // The way back is closed, says so, and costs nothing.
    trio.replace(0, old())?;
    ensure!(!trio.servers[0].wait_end(Duration::from_secs(30))?, "the old binary opened the store");
    let log = trio.servers[0].log();
    ensure!(log.contains("speaks up to 6: run a newer version"), "{log}");
    trio.servers[0].options_mut().env = vec![];
    trio.servers[0].restart()?;
    trio.ready(0)?;
    written("101", 0)
}
