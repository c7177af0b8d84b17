//! `meridian migrate` from a PostgreSQL without a superuser, whose tables come and go.

use anyhow::{Result, ensure};
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER, postgres_bin};

use crate::logical_replication::{At, logical_postgres};

struct Migration {
    source: At,
    target: At,
    _servers: (Postgres, Meridian),
}

impl Migration {
    /// The role `hosted` owns the database and runs `schema`.
    fn new(roles: &str, schema: &str) -> Result<Self> {
        let servers = (logical_postgres()?, Meridian::start()?);
        let migration = Migration { source: At(servers.0.port), target: At(servers.1.port), _servers: servers };
        migration.source.run(&format!("CREATE ROLE hosted LOGIN REPLICATION; ALTER DATABASE {DATABASE} OWNER TO hosted; {roles}"))?;
        migration.change(schema).map(|()| migration)
    }

    fn change(&self, sql: &str) -> Result<()> {
        self.source.run(&format!("SET ROLE hosted; {sql}"))
    }

    fn run(&self, flags: &[&str], succeeds: bool, expected: &[&str]) -> Result<()> {
        let (from, pg_dump) = (self.source.url().replace(USER, "hosted"), format!("{}/pg_dump", postgres_bin().display()));
        let (is_done, output) = self.target.meridian(&[&["migrate", "--from", &from, "--pg-dump", &pg_dump], flags].concat())?;
        ensure!(is_done == succeeds && expected.iter().all(|line| output.contains(line)), "{flags:?}: {output}");
        Ok(())
    }

    /// Runs `migrate --check` between two databases of this name.
    fn check(&self, database: &str, flags: &[&str]) -> std::io::Result<std::process::Output> {
        let [from, url] = [self.source, self.target].map(|at| format!("postgresql://{USER}@127.0.0.1:{}/{database}", at.0));
        std::process::Command::new(meridian_tests::process::binary())
            .args(["migrate", "--check", "--from", &from, "--url", &url, "--pg-dump"])
            .arg(postgres_bin().join("pg_dump"))
            .args(flags)
            .output()
    }

    fn assert_equal(&self, sql: &str) -> Result<()> {
        let expected = self.source.ask(sql)?;
        ensure!(expected.contains('|'), "{sql}: {expected}");
        assert_eq!(self.target.ask(sql)?, expected, "{sql}");
        Ok(())
    }
}

#[test]
fn rights_are_moved_or_named_and_differences_name_their_rows() -> Result<()> {
    let migration = Migration::new(
        "CREATE ROLE readers; CREATE ROLE app LOGIN CREATEROLE PASSWORD 'dummy'; GRANT readers TO app WITH ADMIN OPTION; GRANT root TO readers;
        CREATE TABLE foreign_owned (id int PRIMARY KEY)",
        &format!(
            "REVOKE ALL ON DATABASE {DATABASE} FROM PUBLIC; GRANT CONNECT ON DATABASE {DATABASE} TO readers WITH GRANT OPTION;
            ALTER DATABASE {DATABASE} CONNECTION LIMIT 40; COMMENT ON DATABASE {DATABASE} IS 'it''s ours';
            CREATE TABLE t (id int PRIMARY KEY, a text, b text); INSERT INTO t SELECT g, g, g FROM generate_series(1, 300) g;
            CREATE TABLE bag (v int); ALTER TABLE bag REPLICA IDENTITY FULL; INSERT INTO bag VALUES (1), (1);
            CREATE FUNCTION release() RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT version()';
            CREATE TABLE computed (id int PRIMARY KEY, g text GENERATED ALWAYS AS (release()) STORED); INSERT INTO computed VALUES (5)"
        ),
    )?;
    migration.run(&[], false, &["blocker: public.foreign_owned belongs to another role"])?;
    migration.source.run("DROP TABLE foreign_owned")?;
    migration.run(
        &[],
        true,
        &[
            "role app has CREATEROLE",
            "role hosted has REPLICATION",
            "the password of role app",
            "Meridian: role readers is a member of root",
        ],
    )?;
    migration.assert_equal(
        "SELECT has_database_privilege('public', oid, 'CONNECT'), has_database_privilege('app', oid, 'CONNECT WITH GRANT OPTION'),
            has_database_privilege('app', oid, 'TEMP'), has_database_privilege('hosted', oid, 'CREATE'), datconnlimit,
            shobj_description(oid, 'pg_database'), (SELECT admin_option FROM pg_auth_members WHERE member = 'app'::regrole)
        FROM pg_database WHERE datname = current_database()",
    )?;
    assert_eq!(migration.target.ask("SELECT pg_has_role('app', 'root', 'MEMBER')")?, "f");

    migration
        .target
        .run("UPDATE t SET b = 'x' WHERE id = 7; DELETE FROM t WHERE id = 8; INSERT INTO t VALUES (-1); INSERT INTO bag VALUES (1)")?;
    migration
        .change(&format!("GRANT TEMP ON DATABASE {DATABASE} TO app; ALTER DATABASE {DATABASE} SET default_transaction_read_only = on"))?;
    migration.source.run("SET default_transaction_read_only = off; COMMIT; REVOKE readers FROM app")?;
    let rows = [
        "(id)=(7): differs in b\n",
        "(id)=(8): only in PostgreSQL",
        "(id)=(-1): only in Meridian",
        "(v)=(1): 2 times in PostgreSQL, and 3",
    ];
    let followed = ["followed in Meridian: GRANT TEMPORARY ON DATABASE", "followed in Meridian: REVOKE readers FROM app"];
    migration.run(&["--cut-over"], false, &[&rows[..], &followed].concat())?;
    migration.run(&["--cut-over", "--accept-differences", "t"], false, &["PostgreSQL has no table t"])?;
    migration.run(&["--cut-over", "--accept-differences", "public.t"], false, &["accepted: public.t", "differs: public.bag"])?;
    let accepted = ["--cut-over", "--accept-differences", "public.t", "--accept-differences", "public.bag"];
    migration.run(&accepted, false, &["differs: public.computed"])?;
    migration.run(
        &[&accepted[..], &["--accept-differences", "public.computed"]].concat(),
        true,
        &[
            "public.computed has other values only in generated columns",
            "(id)=(5): differs in g",
            "note: the database sets default_transaction_read_only (on) only in PostgreSQL",
        ],
    )?;
    assert_eq!(migration.source.ask("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)")?, "0|0");
    Ok(())
}

#[test]
fn settings_and_roles_are_moved_and_compared_in_both_directions() -> Result<()> {
    let migration = Migration::new(
        &format!(
            "CREATE ROLE staff; CREATE ROLE leaver LOGIN IN ROLE staff; CREATE ROLE app LOGIN IN ROLE staff; CREATE ROLE gone LOGIN IN ROLE staff;
            CREATE ROLE analyst LOGIN IN ROLE pg_read_all_data; CREATE ROLE stranger LOGIN;
            ALTER ROLE analyst SET default_transaction_read_only = true; ALTER ROLE analyst SET statement_timeout = 5000;
            ALTER ROLE app IN DATABASE {DATABASE} SET app.tenant = 'it''s'; ALTER ROLE app SET search_path = '$user', 'A, b', public;
            ALTER DATABASE {DATABASE} SET timezone = 'Asia/Tokyo'; ALTER ROLE ALL SET intervalstyle = iso_8601"
        ),
        "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1); GRANT SELECT ON t TO staff",
    )?;
    migration.source.run("ALTER SYSTEM SET bytea_output = escape")?;
    migration.source.run("SELECT pg_reload_conf()")?;
    migration.run(&[], true, &[])?;
    assert_eq!(migration.target.ask("SELECT to_regrole('stranger'), to_regrole('gone')")?, "NULL|gone");

    migration.source.run(&format!(
        "REVOKE staff FROM leaver; DROP ROLE gone; CREATE ROLE writer LOGIN IN ROLE pg_write_all_data; ALTER ROLE app NOLOGIN;
        ALTER DATABASE {DATABASE} SET timezone = 'Europe/Berlin'; ALTER ROLE analyst RESET statement_timeout"
    ))?;
    migration.target.run(&format!(
        "CREATE ROLE intruder LOGIN IN ROLE staff; ALTER ROLE analyst BYPASSRLS;
        ALTER DATABASE {DATABASE} SET default_transaction_isolation = 'read committed'"
    ))?;
    let stops = ["differs: role app has LOGIN only in Meridian", "differs: role intruder exists only in", "ALTER ROLE analyst NOBYPASSRLS"];
    migration.run(&["--cut-over"], false, &stops)?;
    migration.target.run("DROP ROLE intruder; ALTER ROLE analyst NOBYPASSRLS")?;
    migration.run(&["--cut-over", "--accept-rights"], true, &["accepted: role app has LOGIN only in Meridian"])?;
    migration.source.run("ALTER ROLE app LOGIN")?;

    migration.assert_equal(
        "SELECT pg_has_role('leaver', 'staff', 'MEMBER'), to_regrole('gone'), has_table_privilege('writer', 't', 'INSERT')",
    )?;
    let settings = "SELECT string_agg(current_setting(name, true), '|') FROM unnest('{timezone, intervalstyle, bytea_output, search_path, \
        app.tenant, default_transaction_read_only, statement_timeout}'::text[]) name";
    for role in ["app", "analyst"] {
        let ask = |at: At| std::process::Command::new("psql").args(["-XAt", "-c", settings, &at.url().replace(USER, role)]).output();
        let (there, here) = (String::from_utf8(ask(migration.source)?.stdout)?, String::from_utf8(ask(migration.target)?.stdout)?);
        ensure!(there.starts_with("Europe/Berlin|iso_8601|escape|") && here == there, "{role}: {here} instead of {there}");
    }
    Ok(())
}

#[test]
fn a_target_with_another_locale_is_refused() -> Result<()> {
    let migration = Migration::new("", "SELECT")?;
    migration.source.run("CREATE DATABASE sorted TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'")?;
    migration.target.run("CREATE DATABASE sorted")?;
    let check = |flags: &[&str]| migration.check("sorted", flags);
    let refused = check(&[])?;
    let said = String::from_utf8(refused.stdout)?;
    let statement = said.lines().find_map(|line| line.split_once("drop it and run: ")).map(|(_, statement)| statement);
    ensure!(!refused.status.success() && check(&["--accept-locale"])?.status.success(), "{said}");
    migration.target.run("DROP DATABASE sorted WITH (FORCE)")?;
    migration.target.run(statement.unwrap_or_default())?;
    ensure!(check(&[])?.status.success(), "{said}");
    Ok(())
}

#[test]
fn a_source_with_the_encoding_sql_ascii_needs_consent() -> Result<()> {
    let migration = Migration::new("", "SELECT")?;
    migration.source.run("CREATE DATABASE bytes TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C'")?;
    migration.target.run("CREATE DATABASE bytes TEMPLATE template0 LOCALE 'C'")?;
    let refused = migration.check("bytes", &[])?;
    let said = String::from_utf8(refused.stdout)?;
    ensure!(!refused.status.success() && said.contains("blocker: the source has the encoding SQL_ASCII"), "{said}");
    ensure!(migration.check("bytes", &["--accept-locale"])?.status.success());
    Ok(())
}

#[test]
fn tables_and_partitions_that_come_and_go_are_followed() -> Result<()> {
    let migration = Migration::new(
        "",
        "CREATE TABLE t (id int PRIMARY KEY, v text) PARTITION BY LIST (id); CREATE INDEX ON t (v);
        CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1); CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2); INSERT INTO t VALUES (1, 'a'), (2, 'b');
        CREATE TABLE again (id int PRIMARY KEY); INSERT INTO again VALUES (1);
        CREATE TABLE live (id int PRIMARY KEY); CREATE TABLE next (id int PRIMARY KEY); INSERT INTO live VALUES (1); INSERT INTO next VALUES (2);
        CREATE TABLE child (id int PRIMARY KEY REFERENCES live ON DELETE CASCADE, t int REFERENCES t); INSERT INTO child VALUES (1)",
    )?;
    migration.run(&[], true, &[])?;
    migration.target.run("ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO PUBLIC")?;
    migration.change(
        "UPDATE t SET v = 'last'; ALTER TABLE t DETACH PARTITION t1; DROP TABLE t1; ALTER TABLE t DETACH PARTITION t2;
        CREATE TABLE t3 PARTITION OF t FOR VALUES IN (1, 3); INSERT INTO t VALUES (1, 'c'), (3, 'd');
        DROP TABLE again; CREATE TABLE again (id serial PRIMARY KEY, v text); INSERT INTO again (v) VALUES ('new');
        ALTER TABLE live RENAME TO former; ALTER TABLE next RENAME TO live; INSERT INTO live VALUES (3); INSERT INTO former VALUES (4);
        CREATE TABLE staging AS SELECT 1 n",
    )?;
    migration.run(&[], true, &["created in Meridian: public.t3", "not followed: public.staging has no primary key"])?;
    migration.change(
        "UPDATE staging SET n = 2; UPDATE t SET v = 'e' WHERE id = 3; ALTER TABLE staging REPLICA IDENTITY FULL; CREATE INDEX late ON t2 (v, id)",
    )?;
    migration.target.run("CREATE TABLE t9 PARTITION OF t FOR VALUES IN (9)")?;
    let expected = ["missing in Meridian: CREATE INDEX late", "has the partition public.t9 only in Meridian"];
    migration.run(&["--cut-over", "--accept-schema-changes"], false, &expected)?;
    migration.target.run("ALTER TABLE t DETACH PARTITION t9")?;
    migration.run(&["--cut-over", "--accept-schema-changes"], true, &["The migration is complete"])?;
    migration.assert_equal("SELECT tableoid::regclass, * FROM t ORDER BY id")?;
    migration.assert_equal("SELECT * FROM live, former, child ORDER BY 1, 2")?;
    migration.assert_equal(
        "SELECT *, to_regclass('t1'), nextval('again_id_seq'), has_table_privilege('public', 'again', 'SELECT') FROM t2, again, staging",
    )
}
