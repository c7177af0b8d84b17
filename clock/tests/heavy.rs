//! Tasks that go on on threads of their own. In one process, and therefore one test, because it has these threads once.

use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::Duration;

use meridian_clock::heavy::{self, movable};
use meridian_clock::stop::Stop;
use tokio::sync::oneshot;
use tokio::task::yield_now;

/// Longer than a poll may take where others wait.
const LONG: Duration = Duration::from_millis(20);

fn on_its_own() -> bool {
    std::thread::current().name() == Some("heavy")
}

fn compute() {
    let until = std::time::Instant::now() + LONG;
    while std::time::Instant::now() < until {
        std::hint::spin_loop();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn tasks_go_on_on_threads_of_their_own() {
    let before = tokio::spawn(movable(async {
        heavy::enter().await;
        on_its_own()
    }));
    assert!(!before.await.expect("a task"), "without threads nobody moves");
    heavy::start(1 << 20).expect("a thread");
    enters_and_leaves().await;
    waits_without_a_thread().await;
    reuses_the_last_idle_thread().await;
    finds_out_that_it_is_long().await;
    panics_at_home().await;
    leaves_a_call_behind().await;
    is_given_up().await;
}

async fn enters_and_leaves() {
    let task = tokio::spawn(movable(async {
        let mut places = vec![on_its_own()];
        heavy::enter().await;
        places.push(on_its_own());
        // A timer of the runtime, waited for over there.
        tokio::time::sleep(Duration::from_millis(1)).await;
        places.push(on_its_own());
        heavy::leave();
        places.push(on_its_own());
        yield_now().await;
        places.push(on_its_own());
        {
            let _stay = heavy::stay().await;
            places.push(on_its_own());
        }
        yield_now().await;
        places.push(on_its_own());
        places
    }));
    assert_eq!(task.await.expect("a task"), [false, true, true, true, false, true, false]);
}

/// Whoever waits for others must not keep a thread from them: here more tasks wait than there may be threads.
async fn waits_without_a_thread() {
    let (begin, begun) = tokio::sync::watch::channel(false);
    let tasks: Vec<_> = (0..heavy::THREADS_MAX + 10)
        .map(|_| {
            let mut begun = begun.clone();
            tokio::spawn(movable(async move {
                heavy::enter().await;
                begun.wait_for(|begun| *begun).await.expect("the sender lives");
            }))
        })
        .collect();
    let last = tokio::spawn(movable(async move {
        heavy::enter().await;
        begin.send_replace(true);
        // Until all have seen it.
        begin.closed().await;
    }));
    drop(begun);
    for task in tasks {
        task.await.expect("a task");
    }
    last.await.expect("a task");
}

async fn finds_out_that_it_is_long() {
    let task = tokio::spawn(movable(async {
        let mut moved = 0;
        for _ in 0..5 {
            moved += usize::from(heavy::breathe().await);
            compute();
        }
        (moved, on_its_own())
    }));
    assert_eq!(task.await.expect("a task"), (1, true));
}

async fn panics_at_home() {
    let task = tokio::spawn(movable(async {
        heavy::enter().await;
        std::panic::resume_unwind(Box::new("over there"));
    }));
    let error = task.await.expect_err("it panicked");
    assert_eq!(error.into_panic().downcast_ref(), Some(&"over there"));
}

async fn leaves_a_call_behind() {
    let stop = Arc::new(Stop::default());
    let (entered, waits) = oneshot::channel();
    let (carried, (release, released)) = (stop.clone(), std::sync::mpsc::channel::<()>());
    let task = tokio::spawn(movable(async move {
        heavy::stops_with(&carried);
        heavy::enter().await;
        let quick = heavy::apart(|| 7);
        entered.send(()).expect("somebody waits");
        (quick, heavy::apart(move || released.recv().is_ok()))
    }));
    waits.await.expect("the task entered");
    stop.ask(NonZeroU8::MIN);
    assert_eq!(task.await.expect("a task"), (Some(7), None));
    drop(release);
}

/// What a task held is freed when nobody waits for it any more, wherever it is.
async fn is_given_up() {
    let (held, freed) = oneshot::channel::<()>();
    let (entered, waits) = oneshot::channel();
    let task = tokio::spawn(movable(async move {
        let _held = held;
        heavy::enter().await;
        entered.send(()).expect("somebody waits");
        std::future::pending::<()>().await;
    }));
    waits.await.expect("the task entered");
    task.abort();
    freed.await.expect_err("dropped with the task");
}

/// If work rotated over the idle threads, none of them would ever time out.
async fn reuses_the_last_idle_thread() {
    let run = |barrier: Arc<std::sync::Barrier>| {
        tokio::spawn(movable(async move {
            heavy::enter().await;
            barrier.wait();
            std::thread::current().id()
        }))
    };
    let all = Arc::new(std::sync::Barrier::new(4));
    for task in [(); 4].map(|()| run(all.clone())) {
        task.await.expect("a task");
    }
    let mut threads = Vec::new();
    for _ in 0..40 {
        while heavy::figures().busy > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        threads.push(run(Arc::new(std::sync::Barrier::new(1))).await.expect("a task"));
    }
    // A thread that was woken for earlier work can go back to sleep late, and so come first.
    assert!(threads.windows(2).filter(|pair| pair[0] == pair[1]).count() >= 20, "{threads:?}");
}
