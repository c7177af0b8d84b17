//! Each checker on small histories: one that is right, and the same with one thing wrong.

use super::{Kind, all};
use crate::sim::plan::Level;
use crate::sim::sql::history::{Answer, Failure, Moment, Record, Sent};
use crate::sim::sql::script::{Claim, Freshness, LOCAL_READS, Script, Step};

type Reply = Result<Answer, Failure>;

fn rows(cells: &[&str]) -> Reply {
    Ok(Answer { rows: cells.iter().map(|cell| vec![cell.to_string()]).collect(), count: cells.len() as u64, ..Answer::default() })
}

fn done() -> Reply {
    Ok(Answer { count: 1, ..Answer::default() })
}

fn error(code: &str) -> Reply {
    Err(Failure { code: code.into(), message: String::new() })
}

/// A record at READ COMMITTED whose statements are sent at these times, and answered one tick later.
fn record(script: Script, replies: Vec<(u64, Reply)>) -> Record {
    let at = |order| Moment { order, millis: order };
    let sent = replies.into_iter().map(|(time, reply)| Sent { at: at(time), reply: Some((at(time + 1), reply)) }).collect();
    let level = Level::ReadCommitted;
    Record {
        id: 0,
        scenario: "test",
        script,
        gateway: 0,
        region: 0,
        level,
        sent,
        disturbed: false,
        wrong_clock: false,
        excused: Vec::new(),
    }
}

fn single(claim: Claim, time: u64, reply: Reply) -> Record {
    record(Script::autocommit("test", [Step::new("").claim(claim)]).expecting(&["23505", "42501"]), vec![(time, reply)])
}

fn block(claim: Claim, times: [u64; 3], reply: Reply) -> Record {
    record(Script::block("test", [Step::new("").claim(claim)]), vec![(times[0], done()), (times[1], reply), (times[2], done())])
}

fn found(records: impl IntoIterator<Item = Record>) -> Vec<Kind> {
    let records: Vec<Record> = records.into_iter().enumerate().map(|(id, record)| Record { id, ..record }).collect();
    all(&records).into_iter().map(|violation| violation.kind).collect()
}

fn listing(time: u64, tokens: &[&str]) -> Record {
    single(Claim::Lists("t", Freshness::Snapshot), time, rows(tokens))
}

#[test]
fn acknowledged_writes_are_present_and_refused_ones_absent() {
    let insert = |reply| Record { disturbed: true, ..single(Claim::Adds("t", 7), 10, reply) };
    assert_eq!(found([insert(done()), listing(0, &[]), listing(20, &["{7}"])]), []);
    assert_eq!(found([insert(done()), listing(20, &[])]), [Kind::LostWrite]);
    assert_eq!(found([insert(done()), listing(0, &["7"])]), [Kind::PhantomWrite]);
    assert_eq!(found([insert(done()), listing(20, &["{7,7}"])]), [Kind::PhantomWrite]);
    assert_eq!(found([insert(error("23505")), listing(20, &["7"])]), [Kind::PhantomWrite]);
    assert_eq!(found([insert(error("40003")), listing(20, &[]), listing(30, &["7"])]), []);
}

fn in_region(region: usize, record: Record) -> Record {
    Record { region, ..record }
}

fn mode(name: &str, time: u64) -> Record {
    single(Claim::Sets(LOCAL_READS.into(), name.into()), time, done())
}

#[test]
fn only_the_mode_regional_lets_a_region_miss_the_writes_of_others() {
    let missed = |name, writer, reader| {
        let insert = in_region(writer, single(Claim::Adds("t", 7), 10, done()));
        found([mode("regional", 0), mode(name, 5), insert, in_region(reader, listing(20, &[]))])
    };
    assert_eq!(missed("regional", 0, 1), []);
    assert_eq!(missed("regional", 1, 1), [Kind::LostWrite]);
    assert_eq!(missed("regional", 1, 0), [Kind::LostWrite]);
    assert_eq!(missed("on", 0, 1), [Kind::LostWrite]);
}

#[test]
fn snapshots_lie_on_one_time_line_and_do_not_go_back() {
    let snapshot = |region, time, tokens: &[&str]| in_region(region, single(Claim::Grows("t"), time, rows(tokens)));
    let pair = |name, region, tokens: &[&str]| found([mode(name, 0), snapshot(1, 10, &["7"]), snapshot(region, 20, tokens)]);
    assert_eq!(pair("off", 2, &["7", "8"]), []);
    assert_eq!(pair("off", 2, &[]), [Kind::LostWrite]);
    assert_eq!(pair("regional", 2, &[]), []);
    assert_eq!(pair("regional", 1, &[]), [Kind::LostWrite]);
    assert_eq!(pair("regional", 2, &["8"]), [Kind::TornSnapshot]);
}

#[test]
fn removed_rows_stay_away() {
    for removal in [Claim::Removes("t"), Claim::Clears("t")] {
        let history =
            |tokens| [single(Claim::Adds("t", 7), 0, done()), block(removal.clone(), [10, 12, 14], rows(&["7"])), listing(20, tokens)];
        assert_eq!(found(history(&[])), []);
        assert_eq!(found(history(&["7"])), [Kind::StaleRow]);
    }
}

#[test]
fn a_transaction_is_seen_whole_and_without_what_it_rolled_back() {
    let add = |token| Step::new("").claim(Claim::Adds("t", token));
    let script = Script::block("test", [add(1), add(2)].into_iter().chain(add(3).undone()));
    let mut writer = record(script, (0..7).map(|step| (2 * step, done())).collect());
    writer.sent[6].reply = None;
    assert_eq!(found([writer.clone(), listing(20, &["1", "2"])]), []);
    assert_eq!(found([writer.clone(), listing(20, &["2"])]), [Kind::TornSnapshot]);
    assert_eq!(found([writer, listing(20, &["1", "2", "3"])]), [Kind::PhantomWrite]);
}

#[test]
fn a_revoke_binds_later_statements_of_an_open_block() {
    let set = |value: &str, time| single(Claim::Sets("select".into(), value.into()), time, done());
    let read = |times| {
        let claim = Claim::Reads("select".into(), Freshness::Statement, Kind::StalePrivilege);
        Record { level: Level::Serializable, ..block(claim, times, rows(&["granted"])) }
    };
    assert_eq!(found([set("granted", 0), set("42501", 10), read([4, 6, 20])]), []);
    assert_eq!(found([set("granted", 0), set("42501", 10), read([4, 16, 20])]), [Kind::StalePrivilege]);
}

#[test]
fn holders_of_one_lock_do_not_overlap() {
    let holder = |times| block(Claim::Locks("row".into()), times, done());
    assert_eq!(found([holder([0, 2, 10]), holder([4, 12, 20])]), []);
    assert_eq!(found([holder([0, 2, 10]), holder([4, 6, 20])]), [Kind::SharedLock]);
}

#[test]
fn errors_are_judged_by_level_and_faults() {
    let failed = |code| single(Claim::FindsRow, 0, error(code));
    let forbidden = |code: &str| [Kind::ForbiddenError(code.into())];
    assert_eq!(found([failed("40001")]), forbidden("40001"));
    assert_eq!(found([Record { level: Level::RepeatableRead, ..failed("40001") }, Record { disturbed: true, ..failed("40001") }]), []);
    for code in ["40P01", "42P01", "XX000"] {
        assert_eq!(found([Record { disturbed: true, level: Level::Serializable, ..failed(code) }]), forbidden(code));
    }
    assert_eq!(found([single(Claim::FindsRow, 0, rows(&[]))]), [Kind::SkippedRow]);
}
