//! The simple protocol finds plans again for texts that differ only in their literals (`sql/session/src/session/planning/auto_parameterize.rs`). Nobody may notice it but by the time that it saves:
//! a text with a comment has no shape, so every statement is sent with one and without.

use anyhow::{Context, Result, ensure};
use meridian_tests::differential::client::{Answer, Client};
use meridian_tests::differential::servers::{DATABASE, USER};
use meridian_tests::process::{Scratch, Server, ServerOptions, metric, port};

const TABLES: &str = "create type mood as enum ('sad', 'ok', 'happy');
create table t (id int primary key, name varchar(5) not null unique, n numeric(6, 2), state text default 'new', day date, mood mood, tags int[], small smallint);
create index on t (n);
create unique index on t (id) where state = 'open';
insert into t select g, 'n' || g, g * 1.5, case when g % 2 = 0 then 'open' else 'done' end, date '2020-01-01' + g, 'ok', array[g, 2], g from generate_series(1, 20) g;
create table by_small (id smallint primary key, n int);
create table by_big (id bigint primary key, n int);
create table by_numeric (id numeric primary key, n int);
create table by_text (id text primary key, n int);
create table by_char (id char(3) primary key, n int);
create table by_day (id date primary key, n int);
create table by_mood (id mood primary key, n int);
create table parted (id int, n int, primary key (id)) partition by range (id);
create table parted_1 partition of parted for values from (0) to (2);
create table parted_2 partition of parted for values from (2) to (10);
insert into by_small select g, g from generate_series(1, 3) g;
insert into by_big select g, g from generate_series(1, 3) g;
insert into by_numeric select g, g from generate_series(1, 3) g;
insert into by_text select g, g from generate_series(1, 3) g;
insert into by_char select g, g from generate_series(1, 3) g;
insert into by_day values ('2020-01-01', 1), ('2020-01-02', 2);
insert into by_mood values ('ok', 1), ('happy', 2);
insert into parted select g, g from generate_series(1, 3) g";

/// What stands for `#` in turn. Those of a kind have one shape: the first is new, the second makes the plan, the others use it.
const LITERALS: &[&str] = &[
    "1",
    "2",
    "3",
    "0",
    "-1",
    "32768",
    "'1'",
    "'2'",
    "'n3'",
    "'x y z'",
    "''",
    "'2020-01-02'",
    "'happy'",
    "'{1,2}'",
    "1.50",
    "2.0",
    "-0.5",
    "3000000000",
    "4000000000",
    "9223372036854775808",
    "null",
    "true",
];

const STATEMENTS: &[&str] = &[
    "select #",
    "select # as a, 'b' as b",
    "select pg_typeof(#)",
    "select # || 1",
    "select '1' || #",
    "select # + 1",
    "select 5 - #",
    "select 5 -#",
    "select - #",
    "select 1 / #",
    "select #::text",
    "select #::int[]",
    "select #::numeric(4, 1)",
    "select date #",
    "select interval '1' day * #",
    "select length(#)",
    "select coalesce(#, 'a')",
    "select case when # = 1 then 'one' else 'other' end",
    "select # is null",
    "select 'a' like #",
    "select name from t where id = 1 order by #",
    "select distinct on (#) name from t where id = 1",
    "select name, n from t where id < 4 order by state, #",
    "select count(*) from t where id < 4 group by state, #",
    "select count(*) from t where id = 1 group by #",
    "select name from t where id = 1 limit #",
    "select name from t where id = 1 offset #",
    "select * from t where id = #",
    "select id, name from t where id = # and state = 'open'",
    "select id from t where id = 2 and state = #",
    "select id from t where id = 2 and day = #",
    "select id from t where id = 2 and mood = #",
    "select id from t where id = 2 and tags = #",
    "select id from t where id = 2 and small = #",
    "select id from t where name = #",
    "select id from t where n = # order by id",
    "select id from t where id in (#, 2) order by id",
    "select id from t where id between # and 5 order by id",
    "select a.id, b.name from t a join t b on b.id = a.small where a.id = #",
    "select (select name from t where id = #)",
    "select n from by_small where id = #",
    "select n from by_big where id = #",
    "select n from by_numeric where id = #",
    "select n from by_text where id = #",
    "select n from by_char where id = #",
    "select n from by_day where id = #",
    "select n from by_mood where id = #",
    "select n from parted where id = #",
    "select name from t where id = # for update",
    "insert into t (id, name) values (#, 'new') returning *",
    "insert into t (id, name) values (100, #) returning *",
    "insert into t (id, name, n) values (100, 'new', #) returning *",
    "insert into t (id, name, day, mood) values (100, 'new', #, 'sad') returning *",
    "insert into t (id, name, mood) values (100, 'new', #) returning *",
    "insert into t (id, name, small) values (100, 'new', #) returning *",
    "insert into t (id, name, small) values (100, 'new', #), (101, 'more', 1) returning *",
    "insert into t (id, name) values (1, 'new') on conflict (id) do update set n = # returning *",
    "insert into parted values (#, 5) returning *",
    "update t set n = n + # where id = 1 returning *",
    "update t set name = # where id = 2 returning id, name",
    "update t set state = # where id = 2 returning id, state",
    "delete from t where id = # returning id",
];

fn answers(client: &mut Client, text: &str) -> Result<(Answer, Vec<(char, String)>)> {
    let writes = !text.starts_with("select") || text.contains("for update");
    if writes {
        client.simple("begin")?;
    }
    let answer = client.overheard(text).with_context(|| text.to_owned())?;
    if writes {
        client.simple("rollback")?;
    }
    Ok(answer)
}

#[test]
fn texts_that_differ_in_their_literals_are_answered_each_for_itself() -> Result<()> {
    let scratch = Scratch::new("literals")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(660)))?;
    let mut client = Client::connect(port(660), USER, DATABASE)?;
    let made = client.simple(TABLES)?;
    ensure!(made.error.is_none(), "{:?}", made.error);

    let mut wrong = vec![];
    for statement in STATEMENTS {
        for literal in LITERALS {
            let text = statement.replace('#', literal);
            let by_shape = answers(&mut client, &text)?;
            let by_itself = answers(&mut client, &format!("{text} /* alone */"))?;
            if by_shape != by_itself {
                wrong.push(format!("{text}\n  by its shape: {by_shape:?}\n  by itself:    {by_itself:?}"));
            }
        }
    }
    ensure!(wrong.is_empty(), "{} texts:\n{}", wrong.len(), wrong.join("\n"));

    // Whoever changes the table is noticed.
    let row = |client: &mut Client, id: u32| client.simple(&format!("select * from by_big where id = {id}"));
    ensure!((1..=3).all(|id| row(&mut client, id).is_ok_and(|answer| answer.columns.len() == 2 && answer.rows.len() == 1)));
    client.simple("alter table by_big add column more text default 'm'")?;
    ensure!((1..=3).all(|id| row(&mut client, id).is_ok_and(|answer| answer.columns.len() == 3 && answer.rows.len() == 1)));

    // And it happens at all.
    let plans = || metric(server.http_port(), "meridian_sql_plans_total").context("the number of plans");
    let before = plans()?;
    for n in 0..100 {
        for text in [
            format!("SELECT n FROM t WHERE id = {};", n % 20),
            format!("UPDATE t SET n = n + {} WHERE id = {};", n - 50, n % 20 + 1),
            format!("INSERT INTO by_text (id, n) VALUES ('new {n}', {})", n - 50),
            format!("SELECT count(*) FROM by_big WHERE n > {n} LIMIT 1"),
        ] {
            let answer = client.simple(&text)?;
            ensure!(answer.error.is_none(), "{text}: {:?}", answer.error);
        }
    }
    let made = plans()? - before;
    // The first text of each shape has a plan, and the second has two, to compare them.
    ensure!(made <= 20, "{made} plans for 400 statements of four shapes");
    Ok(())
}

/// Each of these needs little memory only if its operator knows what the literal is.
#[test]
fn a_text_that_comes_again_needs_no_more_memory() -> Result<()> {
    let scratch = Scratch::new("literals-memory")?;
    let _server = Server::start_ready(ServerOptions::single(scratch.path(), port(670)))?;
    let mut client = Client::connect(port(670), USER, DATABASE)?;
    let made = client
        .simple("create table t as select g as id, g % 977 as n from generate_series(1, 20000) g; analyze t; set work_mem = '128kB'")?;
    ensure!(made.error.is_none(), "{:?}", made.error);
    let windows = [
        "lag(n, 2) over (order by id)",
        "lead(n, 3, 0) over (order by id)",
        "ntile(4) over (order by id)",
        "sum(n) over (order by id rows 6 preceding)",
    ];
    let windows = windows.map(|call| format!("select sum(w) from (select {call} as w from t) s"));
    let percentiles = "select percentile_cont(array[0.25, 0.5]) within group (order by n) from t".to_owned();
    for text in windows.into_iter().chain([percentiles]) {
        let first = client.simple(&text)?;
        for _ in 0..2 {
            let again = client.simple(&text)?;
            ensure!(again.error.is_none() && again.rows == first.rows, "{text}: {again:?} after {first:?}");
        }
    }
    Ok(())
}
