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
        &["role app has CREATEROLE", "role hosted has REPLICATION", "the password of role app", "Meridian: GRANT root TO readers"],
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
    migration.run(&["--cut-over"], false, &rows)?;
    migration.run(&["--cut-over", "--accept-differences", "t"], false, &["PostgreSQL has no table t"])?;
    migration.run(&["--cut-over", "--accept-differences", "public.t"], false, &["accepted: public.t", "differs: public.bag"])?;
    migration.run(
        &["--cut-over", "--accept-differences", "public.t", "--accept-differences", "public.bag"],
        true,
        &[
            "public.computed differs only in generated columns",
            "(id)=(5): differs in g",
            "TEMPORARY for app only in PostgreSQL",
            "role app is a member of readers only in Meridian",
        ],
    )?;
    assert_eq!(migration.source.ask("SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_publication)")?, "0|0");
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
