//! Whole runs against a server that does nothing, in virtual time: what is reported of one that is fast, slow, silent or forgetful.

use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::deliveries::Mode;
use super::figures::{Counted, Verdict};
use super::new_order::NewOrder;
use super::pace::Mix;
use super::run::{Options, measure};
use super::terminal;
use crate::frame::connect::Session;
use crate::frame::gateway::Gateway;
use crate::frame::outcome::Outcome;
use crate::frame::run::Course;
use crate::mock::{Behaviour, Mock};

/// Users of so many warehouses who type and think, for so many seconds after a ramp of a minute.
fn paced(mock: &Mock, warehouses: i32, seconds: u64) -> Options {
    let course = Course { ramp: Duration::from_secs(60), duration: Duration::from_secs(seconds), grace: Duration::ZERO, page: None };
    Options {
        urls: vec![gateway_of(mock.clone())],
        warehouses,
        active: (1, warehouses),
        terminals: 10 * warehouses as usize,
        connections: 10 * warehouses as usize,
        course,
        wait: 1.0,
        mix: Mix::STANDARD,
        deliveries: Mode::Deferred,
        seed: 1,
        delivery_log: None,
        by_region: false,
    }
}

async fn run_of(behaviour: Behaviour, options: impl FnOnce(&Mock) -> Options) -> Outcome {
    let mock = Mock::new(behaviour);
    measure(&options(&mock)).await.unwrap()
}

fn verdict(outcome: &Outcome, kind: usize) -> Verdict {
    outcome.tpcc.as_ref().unwrap().verdicts[kind]
}

#[tokio::test(start_paused = true)]
async fn a_server_without_latency_reaches_what_is_possible_and_no_more() {
    let outcome = run_of(Behaviour::default(), |mock| paced(mock, 10, 600)).await;
    let possible = outcome.tpcc.as_ref().unwrap().possible.unwrap();
    let tpmc = outcome.tpmc.unwrap();
    assert!((possible.mean - 126.05).abs() < 0.1 && possible.most < 140.0, "{possible:?}");
    assert!(tpmc <= possible.most && tpmc > 2.0 * possible.mean - possible.most, "{tpmc}, {possible:?}");
    assert!(outcome.is_clean() && outcome.within_limits == Some(true), "{}", outcome.table());
    assert!(outcome.table().contains("derived from TPC-C, not audited, not comparable with published results"));
}

#[tokio::test(start_paused = true)]
async fn a_figure_that_no_server_can_reach_is_a_fault_of_the_run() {
    let outcome = run_of(Behaviour::default(), |mock| paced(mock, 1, 600)).await;
    // The same, as if it had taken a third of the time.
    let figures = outcome.tpcc.clone().unwrap();
    let mut summary = outcome.summary.clone();
    summary.seconds /= 3.0;
    summary.kinds[0].rate *= 3.0;
    let (server, setup, input, skipped) = (outcome.server.clone(), figures.setup, figures.input, figures.skipped);
    let judged = Counted { server, connections: 10, gateways: 1, setup, input, skipped, summary }.judged();
    assert!(!judged.is_clean() && judged.faults[0].ends_with("the measurement is wrong"), "{:?}", judged.faults);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_hangs_does_not_pass() {
    let outcome = run_of(Behaviour { silent: Some("begin"), ..Behaviour::default() }, |mock| paced(mock, 1, 60)).await;
    assert!(!outcome.is_clean() && outcome.within_limits == Some(false), "{}", outcome.table());
    assert!(outcome.table().contains("NOT all within"), "{}", outcome.table());
    // Of one kind only, and without waiting: the others are done, and it is still noticed.
    let silent = Behaviour { silent: Some("select count(distinct"), ..Behaviour::default() };
    let outcome = run_of(silent, |mock| Options { wait: 0.0, deliveries: Mode::Synchronous, ..paced(mock, 1, 1) }).await;
    assert_eq!(verdict(&outcome, 4), Verdict::Beyond);
    assert!(outcome.faults.iter().any(|fault| fault.contains("stock-level: 10 had no answer 20 s after the end")), "{:?}", outcome.faults);
}

#[tokio::test(start_paused = true)]
async fn without_a_sample_there_is_no_verdict() {
    let outcome = run_of(Behaviour::default(), |mock| paced(mock, 1, 5)).await;
    assert!(outcome.within_limits == Some(false) && outcome.is_clean(), "{}", outcome.table());
    assert!(outcome.table().contains("no verdict; there was no"), "{}", outcome.table());
    assert!(outcome.remarks[0].starts_with("a short run"), "{:?}", outcome.remarks);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_is_slow_is_beyond_the_limits() {
    let slow = Behaviour { slow: Some(("update warehouse", Duration::from_secs(6))), ..Behaviour::default() };
    let outcome = run_of(slow, |mock| paced(mock, 1, 300)).await;
    assert_eq!((verdict(&outcome, 0), verdict(&outcome, 1)), (Verdict::Within, Verdict::Beyond));
    assert!(
        outcome.faults[0].starts_with("payment: ") && outcome.faults[0].ends_with("took longer than 5 s, a tenth may"),
        "{:?}",
        outcome.faults
    );
}

#[tokio::test(start_paused = true)]
async fn deliveries_that_are_left_are_counted_and_fail_the_run() {
    // Three minutes each, where one comes every 50 seconds: none is done in a measurement of 70 seconds, and the queue grows.
    let slow = Behaviour { slow: Some(("delete from new_order", Duration::from_secs(18))), ..Behaviour::default() };
    let outcome = run_of(slow, |mock| paced(mock, 1, 70)).await;
    let deferred = &outcome.summary.kinds[5];
    assert!(deferred.count == 0 && deferred.under_way_at_end > 0 && deferred.unanswered > 0, "{deferred:?}");
    assert_eq!((verdict(&outcome, 3), verdict(&outcome, 5)), (Verdict::Within, Verdict::Beyond));
    assert!(outcome.faults.iter().any(|fault| fault.starts_with("deferred delivery: ")), "{:?}", outcome.faults);
    assert!(outcome.table().contains(" queued at its end, "), "{}", outcome.table());
}

#[tokio::test(start_paused = true)]
async fn a_server_that_forgets_deliveries_or_has_none_is_told_of() {
    for deliveries in [Mode::Deferred, Mode::Synchronous] {
        let forgets = Behaviour { forgets_deliveries: true, ..Behaviour::default() };
        let outcome = run_of(forgets, |mock| Options { deliveries, ..paced(mock, 1, 300) }).await;
        let kind = &outcome.summary.kinds[if deliveries == Mode::Deferred { 5 } else { 3 }];
        assert!(kind.errors["delivered again"] > 1 && !outcome.is_clean(), "{}", outcome.table());
        let empty = Behaviour { has_no_orders: true, ..Behaviour::default() };
        let outcome = run_of(empty, |mock| Options { deliveries, ..paced(mock, 1, 300) }).await;
        assert!(outcome.faults[0].contains("deliveries found nothing to deliver"), "{:?}", outcome.faults);
        assert_eq!(outcome.skipped_districts, Some(10 * outcome.tpcc.as_ref().unwrap().skipped.deliveries));
    }
}

#[tokio::test(start_paused = true)]
async fn there_are_as_many_connections_as_were_asked_for_however_many_terminals() {
    for (connections, deliveries) in [(20, Mode::Deferred), (3, Mode::Deferred), (3, Mode::Synchronous)] {
        let mock = Mock::new(Behaviour::default());
        let outcome = measure(&Options { connections, deliveries, ..paced(&mock, 2, 150) }).await.unwrap();
        assert!(outcome.is_clean() && outcome.summary.kinds.iter().all(|kind| kind.count > 0), "{}", outcome.table());
        // And one that asks what there is.
        assert_eq!(mock.connections(), connections + 1);
    }
    // Whoever waits for a connection waits for an answer.
    let slow = Behaviour { slow: Some(("commit", Duration::from_secs(2))), ..Behaviour::default() };
    let outcome = run_of(slow, |mock| Options { connections: 1, deliveries: Mode::Synchronous, ..paced(mock, 2, 100) }).await;
    assert!(outcome.summary.kinds[1].p50_ms > 5_000.0, "{}", outcome.table());
}

#[tokio::test(start_paused = true)]
async fn an_order_that_is_rolled_back_does_its_work_first() {
    let mock = Mock::new(Behaviour::default());
    let mut session = Session::connect(&gateway_of(mock.clone())).await.unwrap();
    session.prepare(&terminal::statements()).await.unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let order = std::iter::repeat_with(|| NewOrder::generate(&mut rng, 1, 1)).find(NewOrder::is_wrong).unwrap();
    assert!(order.run(&session).await.unwrap());
    let valid = order.lines() - 1;
    assert_eq!((mock.runs("update stock"), mock.runs("insert into order_line")), (valid, valid));
    assert_eq!((mock.runs("rollback"), mock.runs("commit")), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn load_generators_are_judged_together() {
    let mock = Mock::new(Behaviour::default());
    let at = |first| Options { active: (first, 5), terminals: 50, connections: 50, seed: 1, ..paced(&mock, 10, 120) };
    let (one, two) = (at(1), at(6));
    let (one, two) = tokio::join!(measure(&one), measure(&two));
    let (one, two) = (one.unwrap(), two.unwrap());
    // The same seed, and yet not the same load.
    assert_ne!(one.summary.per_second, two.summary.per_second);
    let both = Counted::merged(&[two.clone(), one.clone()]).unwrap().judged();
    assert!((both.tpmc.unwrap() - one.tpmc.unwrap() - two.tpmc.unwrap()).abs() < 0.5, "{}", both.table());
    assert_eq!((both.connections, both.tpcc.as_ref().unwrap().setup.active_warehouses), (100, 10));
    assert!(both.is_clean(), "{}", both.table());
    let refused = |runs: &[Outcome]| Counted::merged(runs).unwrap_err().to_string();
    assert!(refused(&[one.clone(), one.clone()]).contains("at the same warehouses"));
    let mut later = two.clone();
    later.summary.began_unix_ms += 60_000;
    assert!(refused(&[one.clone(), later]).contains("measured together for 60 s of 120 s"));
    let mut old = two;
    old.tpcc = None;
    assert!(refused(&[one, old]).contains("can be merged"));
}

#[test]
fn what_would_give_a_figure_that_means_nothing_is_refused() {
    let refused = |change: fn(&mut Options)| {
        let mut options = paced(&Mock::new(Behaviour::default()), 2, 60);
        options.check().unwrap();
        change(&mut options);
        options.check().unwrap_err().to_string()
    };
    assert!(refused(|options| options.connections = 40).contains("more than is possible"));
    assert!(refused(|options| options.terminals = 40).contains("20 terminals"));
    assert!(refused(|options| options.active = (2, 2)).contains("there are 2"));
    assert!(refused(|options| options.active = (1, 0)).contains("nothing to run"));
}

fn gateway_of(mock: Mock) -> Gateway {
    meridian_client::in_memory("postgresql://root@mock?sslmode=disable".parse().unwrap(), std::sync::Arc::new(move || mock.dial()))
}
