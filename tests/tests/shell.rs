//! `meridian sql` with the flags of psql.

use std::process::{Command, Stdio};

use anyhow::Result;
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};
use meridian_tests::process::{Scratch, binary};

const SCRIPT: &str = "\
CREATE TABLE t (a int PRIMARY KEY, b text); -- a comment;
CREATE FUNCTION f() RETURNS text LANGUAGE plpgsql AS $$ BEGIN
  RETURN 'x;';
END $$;
INSERT INTO t VALUES (1, f()); INSERT INTO t VALUES (1, 'twice');
COPY t FROM stdin;
DELETE FROM t;
\\.
COPY t FROM stdin;
3\ty
\\.
INSERT INTO t VALUES (2, NULL)";

#[test]
fn files_and_commands_run_in_their_order() -> Result<()> {
    let (node, scratch) = (Meridian::start()?, Scratch::new("shell")?);
    let url = format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", node.port);
    let run = |flags: &[&str]| -> Result<(bool, String)> {
        let output =
            Command::new(binary()).args(["sql", "--url", &url]).args(flags).current_dir(scratch.path()).stdin(Stdio::null()).output()?;
        Ok((output.status.success(), String::from_utf8(output.stdout)?))
    };
    std::fs::write(scratch.path().join("script.sql"), SCRIPT)?;
    // The failed statement takes no other one with it.
    assert_eq!(run(&["-At", "-c", "SELECT 0", "-f", "script.sql", "-c", "TABLE t ORDER BY a"])?, (false, "0\n1|x;\n2|\n3|y\n".into()));
    assert_eq!(run(&["-c", "-- all\nCOPY (SELECT 1, 2) TO STDOUT (FORMAT csv)"])?, (true, "1,2\n".into()));
    assert_eq!(run(&["-A", "-c", "SELECT 1 AS one, 2 AS two"])?, (true, "one|two\n1|2\n(1 rows)\n".into()));
    assert_eq!(run(&["-t", "-e", "SELECT 1 AS one, 2 AS two"])?, (true, " 1   | 2\n".into()));
    assert_eq!(run(&["-c", "COPY missing FROM stdin", "-c", "SELECT 1"])?, (false, String::new()));
    assert_eq!(run(&["-f", "missing.sql"])?, (false, String::new()));
    Ok(())
}
