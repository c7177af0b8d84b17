//! Copies of a cluster's data directory, which have its id and another history.

use meridian_tests::process::wait_until;

use super::archive::{LIMIT, catch_up, status};
use super::bucket::{Bucket, Fault, TARGET, start_filled};
use super::*;

const MEMBERS: &str = "SELECT string_agg(id || '=' || mail, ' ' ORDER BY id) FROM member";
const FOREIGN: &str = "holds another history of this cluster";

/// Starts the node "source" again after it has copied its directory to "copy".
fn copy_store(scratch: &Scratch, mut source: Server) -> Result<Server> {
    source.kill()?;
    output_of(Command::new("cp").arg("-a").args(["source", "copy"].map(|name| scratch.path().join(name))))?;
    source.restart()?;
    source.wait_ready(LIMIT)?;
    Ok(source)
}

fn start_source(scratch: &Scratch, sql_port: u16) -> Result<Server> {
    let source = start(scratch, "source", sql_port)?;
    sql(&source, "defaultdb", &["CREATE TABLE member (id int PRIMARY KEY, mail text UNIQUE)", "INSERT INTO member VALUES (1, 'ann')"])?;
    Ok(source)
}

#[test]
fn an_archive_continues_in_a_new_timeline_after_a_copy_was_put_back() -> Result<()> {
    let scratch = Scratch::new("timeline-archive")?;
    let source = start_source(&scratch, port(784))?;
    meridian(&source, &["backup", "archive", "start", "--to", "target"])?;
    catch_up(&source)?;
    let source = copy_store(&scratch, source)?;
    let abandoned = sql(&source, "defaultdb", &["DELETE FROM member", "INSERT INTO member VALUES (2, 'cy')", "SELECT now()"])?;
    catch_up(&source)?;
    drop(source);

    let copy = start(&scratch, "copy", port(784))?;
    let manifests = files(&scratch.path().join("target"), ".manifest")?;
    sql(&copy, "defaultdb", &["INSERT INTO member VALUES (3, 'cy')"])?;
    wait_until("the archiver stops", LIMIT, || status(&copy, "error: ").is_some_and(|error| error.contains(FOREIGN)))?;
    let new_timeline = ["backup", "new-timeline", "--to", "target"];
    ensure!(meridian(&copy, &new_timeline)?.starts_with("timeline 2 has begun"));
    catch_up(&copy)?;
    ensure!(meridian(&copy, &new_timeline)?.ends_with("nothing was changed") && status(&copy, "error: ").is_none());
    ensure!(files(&scratch.path().join("target"), ".manifest")? == manifests, "the first timeline has changed");

    let verified = meridian(&copy, &["backup", "verify", "--from", "target"])?;
    ensure!(verified.contains("timeline 1:") && verified.matches("restorable").count() == 2, "{verified}");
    let choices: [(&[&str], &str); 3] = [(&[], "1=ann 3=cy"), (&["--at", &abandoned], "2=cy"), (&["--timeline", "1"], "2=cy")];
    for (number, (choice, expected)) in choices.into_iter().enumerate() {
        let name = format!("restored{number}");
        meridian(&copy, &[&["restore", "--from", "target", "--database", "defaultdb", "--as", &name], choice].concat())?;
        ensure!(sql(&copy, &name, &[MEMBERS])? == expected, "{choice:?}");
    }
    ensure_fails(meridian(&copy, &["restore", "--from", "target", "--timeline", "3"]), "has no timeline 3")?;

    meridian(&copy, &["backup", "archive", "start", "--to", "target", "--retention", "1s"])?;
    let has_expired = || files(&scratch.path().join("target"), ".manifest").is_ok_and(|left| left.is_empty());
    wait_until("the first timeline expires", LIMIT, has_expired).map(drop)
}

#[test]
fn only_the_first_of_two_running_copies_continues_a_target() -> Result<()> {
    let scratch = Scratch::new("timeline-copies")?;
    let source = start_source(&scratch, port(786))?;
    meridian(&source, &["backup", "create", "--to", "known"])?;
    let (source, copy) = (copy_store(&scratch, source)?, start(&scratch, "copy", port(788))?);
    for target in ["known", "new"] {
        let (full, increment) = (["backup", "create", "--to", target], ["backup", "create", "--to", target, "--incremental"]);
        meridian(&source, &full)?;
        for refused in [&full[..], &increment, &["backup", "archive", "start", "--to", target]] {
            ensure_fails(meridian(&copy, refused), FOREIGN)?;
        }
        meridian(&source, &increment)?;
        std::fs::remove_dir_all(scratch.path().join(target).join("log"))?;
        ensure_fails(meridian(&copy, &increment), FOREIGN)?;
    }
    Ok(())
}

#[test]
fn concurrent_backups_of_one_cluster_are_one_history() -> Result<()> {
    let scratch = Scratch::new("timeline-concurrent")?;
    let source = start_source(&scratch, port(790))?;
    let back_up = || (0..3).try_for_each(|_| meridian(&source, &["backup", "create", "--to", "target"]).map(drop));
    std::thread::scope(|scope| [(); 6].map(|()| scope.spawn(back_up)).into_iter().try_for_each(|writer| writer.join().unwrap()))?;
    ensure!(meridian(&source, &["backup", "list", "--from", "target"])?.contains("full backups: 18,"));
    Ok(())
}

#[test]
fn a_crash_at_any_step_of_an_upload_is_no_other_history() -> Result<()> {
    let scratch = Scratch::new("timeline-crash")?;
    let (bucket, mut server) = (Bucket::start(&scratch, port(792))?, start_filled(&scratch, port(794))?);
    meridian(&server, &["backup", "archive", "start", "--to", TARGET])?;
    for (part, takes_effect) in [("log/0", false), ("log/0", true), (".manifest", false), (".manifest", true)] {
        catch_up(&server)?;
        let has_come = bucket.once("PUT", part, move || Some(Fault::Silence { takes_effect }));
        sql(&server, "defaultdb", &["INSERT INTO t VALUES ('row')"])?;
        wait_until("the upload hangs", LIMIT, has_come)?;
        server.kill()?;
        server.restart()?;
        server.wait_ready(LIMIT)?;
    }
    catch_up(&server)?;
    meridian(&server, &["restore", "--from", TARGET, "--database", "defaultdb", "--as", "copy"])?;
    ensure!(sql(&server, "copy", &["SELECT count(*) FROM t WHERE line = 'row'"])? == "4");
    Ok(())
}

#[test]
fn a_recovery_takes_no_ranges_from_another_history() -> Result<()> {
    let scratch = Scratch::new("timeline-recovery")?;
    let source = start_source(&scratch, port(858))?;
    meridian(&source, &["backup", "create", "--to", "target"])?;
    let mut source = copy_store(&scratch, source)?;
    meridian(&source, &["backup", "create", "--to", "target", "--incremental"])?;
    source.kill()?;
    let mut copy = start(&scratch, "copy", port(858))?;
    // Until the store says that its ranges are complete beyond the other history's increment.
    sql(&copy, "defaultdb", &["SELECT pg_sleep(7)"])?;
    copy.kill()?;
    let recover = |name: &str| {
        let mut command = Command::new(binary());
        command.args(["store", "recover", "--to", "recovered", "--archive", "target", "--backup-dir"]).arg(scratch.path());
        output_of(command.arg("--data-dir").arg(scratch.path().join(name)))
    };
    ensure_fails(recover("copy"), "--archive holds another history of this cluster")?;
    recover("source").map(drop)
}
