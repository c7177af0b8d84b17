//! Stores of all releases, and clusters whose nodes run two.
//!
//! `scripts/verify upgrade` does the second with the binary of the release before, under load. Here today's binary stands for it: a debug build does not go
//! beyond `MERIDIAN_NEWEST_VERSION`.

mod clusters;
mod fixtures;
mod release_1b254b77;
mod release_1b53b990;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_storage::Version;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, http_get, port, wait_until};

use self::fixtures::start_upgraded;

/// The version at which an upgrade ends.
const NEWEST: u64 = Version::NEWEST.0 as u64;
/// The version to which an older cluster rises before it serves SQL.
const OLDEST_SERVED: u64 = Version::OLDEST_SERVED.0 as u64;

/// Output and errors of psql, errors without their details.
fn psql(port: u16, arguments: &[&str]) -> Result<String> {
    let url = format!("host=127.0.0.1 port={port} user=root dbname=defaultdb");
    let output = Command::new("psql").args(["-XqAt", "-v", "VERBOSITY=terse", &url]).args(arguments).output().context("running psql")?;
    Ok(format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr)))
}

fn sql(port: u16, statement: &str) -> Result<String> {
    psql(port, &["-c", statement]).map(|said| said.trim().to_owned())
}

/// The cluster version that a store has noted. A binary that does not speak it refuses the store.
fn store_version(data_dir: &Path) -> Result<u64> {
    let identity = std::fs::read_to_string(data_dir.join("STORE"))?;
    Ok(identity.lines().find_map(|line| line.strip_prefix("version ")).map_or(Ok(u64::from(Version::OLDEST.0)), str::parse)?)
}

fn restart(server: &mut Server) -> Result<()> {
    server.terminate()?;
    ensure!(server.wait_end(Duration::from_secs(20))?, "drain failed");
    server.restart()?;
    server.wait_ready(Duration::from_secs(30)).map(drop)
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

fn ensure_store_is_whole(server: &Server, sql_port: u16, questions: &str, name: &str) -> Result<()> {
    ensure_no_findings(server)?;
    answers_as_released(sql_port, questions, name)?;
    ensure_no_findings(server)
}

/// Version 8 has no encrypted stores, so the key is refused until the store has risen.
#[test]
fn the_stopped_store_of_d809c621_opens_whole_and_can_then_be_encrypted() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("d809c621-stopped")?, port(990));
    let (plain, key_file) =
        (unpack("d809c621", "stopped", &scratch, sql_port)?.flag("--locality", "region=eu-west"), scratch.path().join("key"));
    std::fs::write(&key_file, format!("{:064x}\n", 1))?;
    let (data_dir, encrypted) = (plain.data_dir.clone(), plain.clone().flag("--encryption-key", &key_file.display().to_string()));
    let mut refused = Server::start(encrypted.clone())?;
    ensure!(!refused.wait_end(Duration::from_secs(30))? && refused.log().contains("once without the key"), "{}", refused.log());
    ensure!(store_version(&data_dir)? == 8);

    let mut server = Server::start_ready(plain)?;
    ensure!(store_version(&data_dir)? == OLDEST_SERVED);
    *server.options_mut() = encrypted;
    restart(&mut server)?;
    ensure!(std::fs::read_to_string(data_dir.join("STORE"))?.contains("\nformat 4\n"), "the store is not encrypted");
    ensure_store_is_whole(&server, sql_port, "d809c621-questions", "the stopped store")
}

#[test]
fn the_killed_store_of_d809c621_opens_whole() -> Result<()> {
    let (scratch, sql_port) = (Scratch::new("d809c621-killed")?, port(992));
    let server = start_upgraded(unpack("d809c621", "killed", &scratch, sql_port)?.flag("--locality", "region=eu-west"))?;
    ensure_store_is_whole(&server, sql_port, "d809c621-questions", "the killed store")
}

#[test]
fn stores_of_f8569f15_open_whole() -> Result<()> {
    for (name, finish_after, expected) in [("stopped", "1h", OLDEST_SERVED), ("killed", "0s", NEWEST)] {
        let scratch = Scratch::new("f8569f15")?;
        let audit = scratch.path().join("audit.json");
        let options = unpack("f8569f15", name, &scratch, port(980))?.flag("--locality", "region=eu-west");
        let options = options.flag("--finish-upgrade-after", finish_after);
        let (data_dir, options) = (options.data_dir.clone(), options.flag("--audit-log", audit.to_str().context("a path in UTF-8")?));
        ensure!(store_version(&data_dir)? == 7 && !open_to_others(&data_dir)?.is_empty(), "this is not a store as f8569f15 leaves it");
        let server = Server::start_ready(options)?;
        wait_until("the cluster version", Duration::from_secs(30), || version(server.http_port()) == Some(expected))?;
        ensure_store_is_whole(&server, port(980), "f8569f15-questions", name)?;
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

/// The views, defaults and policies of the release answer the same during the migration, after it, and after DDL that captures their names.
#[test]
fn definitions_of_f8569f15_are_pinned_by_the_upgrade() -> Result<()> {
    let scratch = Scratch::new("definitions")?;
    let server = Server::start_ready(unpack("f8569f15-definitions", "stopped", &scratch, port(984))?)?;
    let answers = |when: &str| answers_as_released(port(984), "f8569f15-definitions-questions", when);
    answers("during the migration")?;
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

/// A node on the store with `stores/f8569f15-migrations-contents.sql`.
fn start_migrating(scratch: &Scratch, sql_port: u16) -> Result<Server> {
    let server = Server::start_ready(unpack("f8569f15-migrations", "stopped", scratch, sql_port)?.flag("--locality", "region=eu-west"))?;
    answers_as_released(sql_port, "f8569f15-migrations-questions", "during the migration")?;
    Ok(server)
}

/// Version 7 ignores collations in stored expressions. The upgrade rebuilds its indexes, and leaves its rows in their partitions.
#[test]
fn rows_stored_without_collations_are_found_after_the_upgrade() -> Result<()> {
    let scratch = Scratch::new("collations")?;
    let server = start_migrating(&scratch, port(986))?;
    let answers = |statement: &str, expected: &str| same(&sql(port(986), statement)?, expected, statement);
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
    let mut server = start_migrating(&scratch, port(978))?;
    let answers = |statement: &str, expected: &str| same(&sql(port(978), statement)?, expected, statement);
    let lookup = |table: &str| format!("SELECT k FROM {table} WHERE k = '(a,1)'::padded");
    let is_found = |table: &str| sql(port(978), &lookup(table)).is_ok_and(|row| row == "(\"a \",1)");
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

/// An index of version 7 keeps byte order until REINDEX, and the upgrade creates the template databases.
#[test]
fn an_old_index_gets_sort_keys_by_reindex() -> Result<()> {
    let scratch = Scratch::new("sort-keys")?;
    let _server = start_migrating(&scratch, port(988))?;
    let answers = |statement: &str, expected: &str| same(&sql(port(988), statement)?, expected, statement);
    let (page, templates) =
        ("SELECT w FROM swedish WHERE w > 'a' ORDER BY w LIMIT 2", "SELECT count(*) FROM pg_database WHERE datistemplate");
    let pages = |is_sorted: bool| {
        let plan = sql(port(988), &format!("EXPLAIN {page}"))?;
        ensure!(plan.contains("Sort") == is_sorted, "{plan}");
        answers(page, "A\nb")?;
        answers("INSERT INTO swedish VALUES ('b') ON CONFLICT (w) DO NOTHING RETURNING w", "")
    };
    wait_until("the templates", Duration::from_secs(60), || sql(port(988), templates).is_ok_and(|count| count == "2"))?;
    pages(true)?;
    answers("REINDEX TABLE swedish", "")?;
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
fn stores_of_889f304_open_whole() -> Result<()> {
    for (name, at) in [("stopped", 960), ("killed", 962)] {
        let scratch = Scratch::new(name)?;
        let options = unpack("889f304", name, &scratch, port(at))?;
        let mut server = Server::start_ready(options.clone())?;
        ensure_no_findings(&server)?;
        answers_as_released(port(at), "questions", name)?;
        ensure!(store_version(&options.data_dir)? == OLDEST_SERVED);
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
            ensure!(store_version(&options.data_dir)? == NEWEST);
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

fn meridian(arguments: &[&str]) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(arguments).output()?;
    Ok((output.status.success(), format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))))
}
