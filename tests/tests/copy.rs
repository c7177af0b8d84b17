//! COPY, byte for byte: the same files with the same options to PostgreSQL 15 and to Meridian give the same rows, or the same error with the same context.
//!
//! Files and options are listed, each file with each option, and then put together at random. `COPY_CASES` (500) says how many of the latter, `COPY_SEED` (1) which;
//! `COPY_REPORT=path` has all differences written there.

use std::fmt::Write as _;

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::{Client, Copied};
use meridian_tests::differential::servers::{DATABASE, Meridian, Postgres, USER};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

/// Three tables in all the ways in which people save them. The tests of `meridian import` use the rest of it.
#[allow(dead_code)]
#[path = "../../server/src/import/samples/mod.rs"]
mod samples;

const TABLES: &str = "
    CREATE TABLE t (a int, b text, c numeric(6,2));
    CREATE TABLE one (x text);
    CREATE TABLE k (a int PRIMARY KEY, b text NOT NULL CHECK (b <> 'no'), g int GENERATED ALWAYS AS (a * 2) STORED, d text DEFAULT 'none');
    CREATE TABLE bare ();
    CREATE VIEW v AS SELECT a, b FROM t;
    CREATE TABLE parent (x text PRIMARY KEY);
    INSERT INTO parent VALUES ('1'), ('a'), ('');
    CREATE TABLE child (x text REFERENCES parent);
    CREATE TABLE orders (order_id int, customer text, city text, ordered_on date, amount numeric, paid bool);
    CREATE TABLE readings (station text, measured_at timestamptz, temperature float8, remark text);
    CREATE TABLE products (sku text, label text, price numeric(10,2), stock int, weight_kg real, since date);
    CREATE TABLE out (n int, x text);
    INSERT INTO out VALUES (1, 'plain'), (2, NULL), (3, ''), (4, E'tab\\tand\\nnewline\\r\\b\\f\\x0b'), (5, 'say \"hi\", it''s \\'), (6, '\\.'), (7, '\\N'),
        (8, 'nil'), (9, 'Zürich €'), (10, '漢字'), (11, ' ; | ');
";

/// What comes after `COPY`, for each file.
const INTO: &[&str] = &[
    "t FROM STDIN",
    "t FROM STDIN (FORMAT csv)",
    "t (a, b) FROM STDIN CSV",
    "t (b, a) FROM STDIN WITH DELIMITER ',' NULL AS 'nil'",
    "t FROM STDIN (FORMAT csv, HEADER)",
    "t FROM STDIN (FORMAT csv, HEADER match)",
    "t FROM STDIN (HEADER match, DELIMITER ',')",
    "t FROM STDIN (FORMAT csv, DELIMITER ';', QUOTE '''', ESCAPE '\\')",
    "t FROM STDIN (FORMAT csv, NULL 'nil', FORCE_NOT_NULL (b), FORCE_NULL (b, c))",
    "t FROM STDIN (FORMAT csv, ENCODING 'WIN1252')",
    "t FROM STDIN (ENCODING 'latin1', DELIMITER ',')",
    "t FROM STDIN (FORMAT csv, ENCODING 'SJIS')",
    "t FROM STDIN CSV WHERE a > 1",
    "one FROM STDIN",
    "one FROM STDIN (FORMAT csv)",
    "child FROM STDIN",
    "one FROM STDIN CSV ESCAPE '\\'",
    "k (a, b) FROM STDIN (FORMAT csv)",
    "k FROM STDIN (FORMAT csv)",
    "bare FROM STDIN",
    "t FROM STDIN (FORMAT binary)",
];

const FILES: &[&[u8]] = &[
    b"",
    b"\n",
    b"1,one,1.5\n2,two,2\n",
    b"1,one,1.5\r2,two,2\r",
    b"1,one,1.5\r\n2,two,2\r\n",
    b"1,one,1.5\r\n2,two,2\n",
    b"1,one,1.5\n2,two,2\r\n",
    b"1,one,1.5\r2,two,2\n",
    b"1,one,1.5\n2,two,2",
    b"1,one,1.5\r2,two,2\r\n3,three,3\r\n",
    b"a,b,c\n1,one,1.5\n",
    b"a,c,b\n1,one,1.5\n",
    b"a,b\n1,one\n",
    b"a,,c\n1,one,1\n",
    b"1\tone\t1.5\n2\t\\N\t\\N\n",
    b"1\ttab\\there\t1\n2\tline\\nbreak\\\nx\t2\n3\t\\x41\\102\\101x\t3\n",
    b"1;'it\\'s \\\\ \\n';2\n",
    b"1,\"two\nlines\",1\n2,\"three\n\nlines\",x\n",
    b"1,\"two\r\nlines\",1\r\n2,\"three\r\n\nlines\",x\r\n",
    b"1,x,1\n2,\"two\nlines\",1\n3,\"open\n",
    b"1,\"\",nil\n2,,\n3,\"nil\",\"\"\n4,nil,1\n",
    b"1,a\"b,\"\"c\"d,1\n",
    b"1,one\n",
    b"1,one,1,extra\n",
    b"x,one,1\n",
    b"1,one,123456789\n",
    b"1,Z\xfcrich \x80,1\n",
    b"1,Z\xc3\xbcrich \xe2\x82\xac,1\n2,\xc3",
    b"1,ok,1\n2,\x81\x8d,1\n",
    b"1,ok,1\n2,\"a\n\xe4b\",1\n3,c,1\n",
    b"1,\x8a\xbf\x8e\x9a\x5c,1\n",
    b"1,a\0b,1\n",
    b"\xef\xbb\xbf1,one,1\n",
    b"\xff\xfe1\0,\0\n\0",
    b"1,one,1\n\\.\nrubbish\xff\n",
    b"1,one,1\r\n\\.\r\n",
    b"1,one,1\n\\.x\n",
    b"1,one,1\n\\.",
    b"1,one,1\\.\n2,two,2\n",
    b"x\\",
    b"\\N\n\\\\N\n\n",
    b"1,yes\n1,again\n",
    b"1,no\n",
    b"1,\n",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\x04\0\0\0\x07\0\0\0\x01x\xff\xff\xff\xff\xff\xff",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\x04\0\0\0\x07\0\0\0\x01x",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\x03\0\0\0\x07\0\0\0\x01x\xff\xff\xff\xff\xff\xff",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\x04\0\0\0\x07",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x03\0\0\0\x04\0\0\0\x07\xff\xff\xff\xf0",
    b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\xff\xff!",
    b"PGCOPY\n\xff\r\n\0\0\x01\0\0\0\0\0\0\xff\xff",
    b"PGCOPY\n\xff\r\n\0\0\x02\0\0\0\0\0\0\xff\xff",
    b"PGCOPY\n\xff\r\n\0\0\0",
];

/// Statements that need no file, or fail before they read one.
const OTHERS: &[&str] = &[
    "COPY out TO STDOUT",
    "COPY out TO STDOUT CSV",
    "COPY out (x) TO STDOUT CSV",
    "COPY out TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE *, NULL 'nil')",
    "COPY out TO STDOUT (FORMAT csv, FORCE_QUOTE (x), QUOTE '''', ESCAPE '\\', DELIMITER ';')",
    "COPY out TO STDOUT CSV HEADER FORCE QUOTE n",
    "COPY out TO STDOUT (HEADER, DELIMITER '|', NULL 'nil')",
    "COPY out TO STDOUT USING DELIMITERS ';'",
    "COPY out TO STDOUT (FORMAT binary)",
    "COPY BINARY out TO STDOUT",
    "COPY (SELECT * FROM out WHERE n < 10 ORDER BY n DESC) TO STDOUT (ENCODING 'WIN1252')",
    "COPY out TO STDOUT (FORMAT csv, ENCODING 'WIN1252')",
    "COPY out TO STDOUT (ENCODING 'SJIS')",
    "COPY (SELECT * FROM out WHERE n <> 9 ORDER BY n) TO STDOUT (FORMAT csv, ENCODING 'SJIS')",
    "COPY (SELECT 1 AS a, 2 AS a) TO STDOUT (FORMAT csv, HEADER, FORCE_QUOTE (a))",
    "COPY (SELECT 1 AS a) TO STDOUT (FORMAT csv, FORCE_QUOTE (b))",
    "COPY (VALUES (1), (2)) TO STDOUT WITH CSV",
    "COPY (DELETE FROM one) TO STDOUT",
    "COPY k TO STDOUT CSV HEADER",
    "COPY k (g) TO STDOUT",
    "COPY k (a, g) FROM STDIN",
    "COPY k (a, nope) FROM STDIN",
    "COPY k (a, a) TO STDOUT",
    "COPY v TO STDOUT",
    "COPY v FROM STDIN",
    "COPY v (nope) FROM STDIN",
    "COPY bare TO STDOUT",
    "COPY nope FROM STDIN (FORMAT xml)",
    "COPY t FROM STDIN (FORMAT xml)",
    "COPY t FROM STDIN (FORMAT csv, FORMAT text)",
    "COPY t FROM STDIN (NULL 'a', NULL 'b')",
    "COPY t FROM STDIN (NULL)",
    "COPY t FROM STDIN (FREEZE)",
    "COPY t FROM STDIN (FREEZE maybe)",
    "COPY t FROM STDIN (HEADER 2)",
    "COPY t FROM STDIN (HEADER maybe)",
    "COPY t FROM STDIN (HEADER 0)",
    "COPY t TO STDOUT (HEADER match)",
    "COPY t FROM STDIN (DELIMITER 'ab')",
    "COPY t FROM STDIN (DELIMITER 'é')",
    "COPY t FROM STDIN (DELIMITER '')",
    "COPY t FROM STDIN (DELIMITER E'\\n')",
    "COPY t FROM STDIN (DELIMITER 'x')",
    "COPY t FROM STDIN (DELIMITER 7)",
    "COPY t FROM STDIN (NULL E'a\\r')",
    "COPY t FROM STDIN (NULL E'a\\tb')",
    "COPY t FROM STDIN (QUOTE 'x')",
    "COPY t FROM STDIN (ESCAPE 'x')",
    "COPY t FROM STDIN (FORMAT csv, QUOTE 'xy')",
    "COPY t FROM STDIN (FORMAT csv, ESCAPE 'xy')",
    "COPY t FROM STDIN (FORMAT csv, QUOTE ',')",
    "COPY t FROM STDIN (FORMAT csv, NULL '\"')",
    "COPY t FROM STDIN (FORMAT binary, DELIMITER ',')",
    "COPY t FROM STDIN (FORMAT binary, NULL '')",
    "COPY t FROM STDIN (FORMAT binary, HEADER)",
    "COPY t FROM STDIN (FORCE_NULL (a))",
    "COPY t FROM STDIN (FORMAT csv, FORCE_NULL a)",
    "COPY t FROM STDIN (FORMAT csv, FORCE_NULL (nope))",
    "COPY t (a) FROM STDIN (FORMAT csv, FORCE_NULL (b))",
    "COPY t (a) FROM STDIN (FORMAT csv, FORCE_NOT_NULL (b))",
    "COPY t FROM STDIN (FORMAT csv, FORCE_QUOTE (a))",
    "COPY t TO STDOUT (FORMAT csv, FORCE_NOT_NULL (a))",
    "COPY t TO STDOUT (FORMAT csv, FORCE_NULL (a))",
    "COPY t FROM STDIN (ENCODING 'klingon')",
    "COPY t FROM STDIN (ENCODING 'UTF8', ENCODING 'UTF8')",
    "COPY t FROM STDIN (NOSUCH)",
    "COPY t TO STDOUT WHERE a > 1",
    "COPY t FROM STDIN WHERE b",
    "COPY t FROM STDIN WHERE nope > 1",
    "COPY one FROM STDIN WHERE x = '1' AND random() < 2",
    "COPY k (a, b) FROM STDIN WHERE g > 1",
    "COPY t FROM STDIN WHERE a IN (SELECT 1)",
    "COPY t FROM STDIN WHERE max(a) > 1",
    "COPY t FROM STDIN WHERE row_number() OVER () > 1",
    "COPY t FROM STDIN WHERE generate_series(1, a) > 1",
    "COPY t FROM STDIN ()",
    "COPY t FROM STDIN CSV CSV",
    "COPY t FROM STDIN BINARY CSV",
];

/// A COPY, its input, and how many bytes of that go into a message.
type Case = (String, Vec<u8>, usize);

/// Cases that run side by side, each share of them in a schema of its own.
const SHARES: usize = 4;

/// Both servers.
struct Sides([Client; 2]);

impl Sides {
    fn open(ports: [u16; 2], schema: &str) -> Result<Self> {
        let open = |port| -> Result<Client> {
            let mut client = Client::connect(port, USER, DATABASE)?;
            let made = client.simple(&format!("CREATE SCHEMA {schema}; SET search_path = {schema}; {TABLES}"))?;
            ensure!(made.error.is_none(), "{:?}", made.error);
            Ok(client)
        };
        Ok(Sides([open(ports[0])?, open(ports[1])?]))
    }

    /// Runs a COPY on both, and compares the answers and what stands in the table afterwards.
    fn difference(&mut self, (sql, file, piece): &Case) -> Result<Option<String>> {
        let [theirs, ours] = &mut self.0;
        let (theirs, ours) = (answer(theirs, sql, file, *piece)?, answer(ours, sql, file, *piece)?);
        let shown = || format!("{sql}\n  input      {}\n  PostgreSQL {theirs}\n  Meridian   {ours}\n", file.escape_ascii());
        Ok((theirs != ours).then(shown))
    }
}

fn answer(client: &mut Client, sql: &str, file: &[u8], piece: usize) -> Result<String> {
    let copied = client.copy(&format!("BEGIN; {sql}"), file.chunks(piece)).with_context(|| sql.to_owned())?;
    let mut shown = show(&copied);
    let table = sql.split(' ').nth(1).filter(|_| copied.error.is_empty() && sql.contains(" FROM STDIN"));
    let look = table.map_or(String::new(), |table| format!("COPY {table} TO STDOUT; "));
    let rows = client.copy(&(look + "ROLLBACK"), std::iter::empty())?;
    // Rows have no order of their own.
    let mut data = rows.data;
    data.sort();
    for row in data {
        write!(shown, " | {}", row.escape_ascii())?;
    }
    Ok(shown)
}

fn show(copied: &Copied) -> String {
    let mut out = format!("{:?} {:?}", copied.formats, copied.tags);
    for piece in &copied.data {
        out += &format!(" {}", piece.escape_ascii());
    }
    for (letter, text) in &copied.error {
        out += &format!(" {letter}:{text}");
    }
    out
}

fn setting(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(otherwise)
}

/// A small file of the bytes that mean something to COPY.
fn random_file(random: &mut SmallRng) -> Vec<u8> {
    const PIECES: &[&[u8]] = &[
        b"1",
        b"2",
        b"a",
        b"b c",
        b",",
        b",",
        b",",
        b"\t",
        b"\"",
        b"\"",
        b"\"\"",
        b"\\",
        b"\\.",
        b"\\N",
        b"\n",
        b"\n",
        b"\n",
        b"\r",
        b"\r\n",
        b"'",
        b";",
        b"nil",
        b"\xc3\xa9",
        b"\xe9",
        b"\x80",
        b"\0",
        b"\\x4",
        b"\\101",
    ];
    // Mostly one kind of line end: others are refused at once.
    let end: &[u8] = [&b"\n"[..], b"\r", b"\r\n"].choose(random).copied().unwrap_or_default();
    let mut file = vec![];
    for _ in 0..random.random_range(0..18) {
        let piece = PIECES.choose(random).copied().unwrap_or_default();
        file.extend_from_slice(if piece.trim_ascii().is_empty() && random.random_bool(0.9) { end } else { piece });
    }
    file
}

fn cases() -> Vec<Case> {
    let mut cases: Vec<Case> = vec![];
    for (at, file) in FILES.iter().enumerate() {
        cases.extend(INTO.iter().map(|into| (format!("COPY {into}"), file.to_vec(), [usize::MAX, 1, 5][at % 3])));
    }
    cases.extend(OTHERS.iter().map(|sql| ((*sql).to_owned(), b"1\n".to_vec(), 9)));
    for sample in samples::samples() {
        for variant in sample.texts() {
            let copy = |options| (format!("COPY {} FROM STDIN ({options})", sample.name), variant.bytes.clone(), usize::MAX);
            cases.extend(["FORMAT csv, HEADER", "FORMAT csv, HEADER match, ENCODING 'WIN1252'"].map(copy));
        }
    }
    let mut random = SmallRng::seed_from_u64(setting("COPY_SEED", 1));
    for _ in 0..setting("COPY_CASES", 500) {
        let file = random_file(&mut random);
        let into = INTO.choose(&mut random).copied().unwrap_or_default();
        cases.push((format!("COPY {into}"), file, random.random_range(1..12)));
    }
    cases
}

#[test]
fn the_same_bytes_give_the_same_rows_or_the_same_error() -> Result<()> {
    let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
    let ports = [postgres.port, meridian.port];
    let cases = cases();
    let share = |number: usize| -> Result<Vec<String>> {
        let mut sides = Sides::open(ports, &format!("share_{number}"))?;
        let own = cases.iter().skip(number).step_by(SHARES);
        own.filter_map(|case| sides.difference(case).transpose()).collect()
    };
    let differences: Vec<String> = std::thread::scope(|scope| {
        let shares: Vec<_> = (0..SHARES).map(|number| scope.spawn(move || share(number))).collect();
        shares.into_iter().map(|share| share.join().expect("a share of the cases")).collect::<Result<Vec<_>>>()
    })?
    .concat();
    println!("{} cases, {} different", cases.len(), differences.len());
    if let Some(path) = std::env::var_os("COPY_REPORT") {
        std::fs::write(path, differences.concat())?;
    }
    ensure!(differences.is_empty(), "{} of {} cases are answered differently:\n{}", differences.len(), cases.len(), differences.concat());
    Ok(())
}

/// PostgreSQL 15 lacks these options. The expected rows and SQLSTATEs are those of PostgreSQL 18.
#[test]
fn bad_values_are_skipped_and_default_markers_are_filled_in() -> Result<()> {
    let meridian = Meridian::start()?;
    let mut client = Client::connect(meridian.port, USER, DATABASE)?;
    ensure!(client.simple(TABLES)?.error.is_none());
    for (options, file, expected) in [
        ("ON_ERROR ignore", "1,a,x\nz,b,x\n3,c,x\n", "(1,a,2,x) (3,c,6,x)"),
        ("ON_ERROR ignore, REJECT_LIMIT 1", "1,a,x\nz,b,x\n", "(1,a,2,x)"),
        ("ON_ERROR ignore, REJECT_LIMIT 1", "y,a,x\nz,b,x\n", "22P02"),
        ("ON_ERROR ignore", "5,no,x\n", "23514"),
        ("ON_ERROR ignore", "5,a\n", "22P04"),
        ("ON_ERROR stop", "z,b,x\n", "22P02"),
        ("REJECT_LIMIT 1", "", "22023"),
        ("DEFAULT 'D'", "6,a,D\n7,a,\"D\"\n", "(6,a,12,none) (7,a,14,D)"),
        ("DEFAULT 'D'", "8,D,x\n", "22P04"),
    ] {
        let sql = format!("DELETE FROM k; COPY k FROM STDIN (FORMAT csv, {options})");
        let copied = client.copy(&sql, file.as_bytes().chunks(5))?;
        let found = match copied.error.into_iter().find(|(letter, _)| *letter == 'C') {
            Some((_, code)) => code,
            None => client.simple("SELECT string_agg(k::text, ' ' ORDER BY a) FROM k")?.rows[0][0].clone().unwrap_or_default(),
        };
        ensure!(found == expected, "{options} with {file:?} gives {found}, not {expected}");
    }
    Ok(())
}
