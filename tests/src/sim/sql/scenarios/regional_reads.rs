//! Sessions in all regions write and list one set, while the database changes between the modes of `local_reads`.
//!
//! Others number rows by counting the earlier ones. A table lock, an advisory lock or a row lock keeps the numbers unique at READ COMMITTED, and
//! validation does at SERIALIZABLE. That fails if a snapshot under the lock lags behind the previous holder's commit.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Freshness, Kind, Scenario, Script, Setting, Step, forbidden};
use crate::sim::plan::Level;
use crate::sim::sql::script::LOCAL_READS;

/// `regional` has the most rules, so it gets half of the time.
const MODES: [&str; 6] = ["regional", "regional", "regional", "off", "on", "auto"];
/// Scripts of the first session before it leaves `regional` for the first time. The lags are set meanwhile.
const TURNS_BEFORE_SWITCH: usize = 15;
/// The tables of numbers, each with the statement that locks it. The last one has no lock.
const NUMBERED: [(&str, &str); 4] = [
    ("by_table_lock", "LOCK TABLE by_table_lock IN EXCLUSIVE MODE"),
    ("by_advisory_lock", "SELECT pg_advisory_xact_lock(111)"),
    ("by_row_lock", "SELECT id FROM number_guard WHERE id = 0 FOR UPDATE"),
    ("by_validation", "SELECT 1"),
];

struct RegionalReads {
    layout: Layout,
}

pub(super) fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RegionalReads { layout: Layout::draw(setting, rng).unpartitioned() })
}

impl Scenario for RegionalReads {
    fn schema(&self) -> Vec<String> {
        let mut schema = self.layout.create("post", "id int PRIMARY KEY, part int");
        schema.push("CREATE TABLE reply (id int PRIMARY KEY)".into());
        schema.push("CREATE TABLE number_guard (id int PRIMARY KEY)".into());
        schema.push("INSERT INTO number_guard VALUES (0)".into());
        schema.extend(NUMBERED.map(|(table, _)| format!("CREATE TABLE {table} (id int PRIMARY KEY, number int)")));
        let body = "BEGIN PERFORM 1 FROM number_guard; INSERT INTO reply VALUES (token); RETURN token; END";
        schema.push(format!("CREATE FUNCTION add_reply(token int) RETURNS int LANGUAGE plpgsql AS '{body}'"));
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session == 0 && draw.turn == 0 {
            return switch_to("regional");
        }
        if draw.session == 0 && draw.turn > TURNS_BEFORE_SWITCH && draw.chance(0.15) {
            return switch_to(draw.pick(&MODES));
        }
        match draw.below(10) {
            0..=2 => write(draw),
            3 | 4 if draw.level != Level::RepeatableRead => take_number(draw),
            5 => draw.block("list twice", [list(), list()]).independent(),
            _ => Script::autocommit("list", [list()]).independent(),
        }
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        let duplicates = |(table, _)| {
            forbidden("audit of the numbers", Kind::BrokenConstraint, format!("SELECT number FROM {table} GROUP BY 1 HAVING count(*) > 1"))
        };
        // The last audit must see the writes of all regions.
        let strict = last.then(|| switch_to("off"));
        strict.into_iter().chain([Script::autocommit("audit of writes", [list()]).independent()]).chain(NUMBERED.map(duplicates)).collect()
    }
}

fn switch_to(mode: &str) -> Script {
    let step = Step::new(format!("ALTER DATABASE defaultdb SET local_reads = {mode}")).claim(Claim::Sets(LOCAL_READS.into(), mode.into()));
    Script::autocommit("switch the mode", [step]).expecting(&["40P01"])
}

fn list() -> Step {
    Step::new("SELECT id FROM post UNION ALL SELECT id FROM reply")
        .claim(Claim::Lists("posts", Freshness::Snapshot))
        .claim(Claim::Grows("posts"))
}

fn write(draw: &mut Draw) -> Script {
    let mut add = |sql: fn(u64) -> String| {
        let token = draw.token();
        Step::new(sql(token)).claim(Claim::Adds("posts", token))
    };
    let post = add(|token| format!("INSERT INTO post VALUES ({token}, 0)"));
    let reply = add(|token| format!("SELECT add_reply({token})"));
    match draw.below(3) {
        0 => Script::autocommit("post", [post]),
        // A call that is a transaction by itself may be forwarded.
        1 => Script::autocommit("reply", [reply]),
        _ => draw.block("post and reply", [post, reply]),
    }
}

fn take_number(draw: &mut Draw) -> Script {
    let (locked, unlocked) = NUMBERED.split_at(NUMBERED.len() - 1);
    let (table, lock) = draw.pick(if draw.level == Level::Serializable { unlocked } else { locked });
    let insert = format!("INSERT INTO {table} SELECT {}, count(*) FROM {table}", draw.token());
    Script::block("take the next number", [Step::new(lock), Step::new(insert)]).expecting(&["40P01"])
}
