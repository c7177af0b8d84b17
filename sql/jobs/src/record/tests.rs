use super::*;

const SECOND: Micros = 1_000_000;

fn job(kind: JobKind, schedule: Schedule) -> Job {
    Job::new(JobSpec::new(kind, 7, (10, 1), "").with_schedule(schedule), None, 0)
}

fn claim(job: &mut Job, now: Micros) -> bool {
    job.claim((NodeId(1), Some(0)), 0, now)
}

#[test]
fn failed_runs_back_off_up_to_a_limit() {
    let (mut job, mut pauses) = (job(JobKind::Subscription, Schedule::Continuous), Vec::new());
    for _ in 0..6 {
        let now = job.next_run().unwrap();
        assert!(!claim(&mut job, now - 1) && claim(&mut job, now));
        job.end_run(&Outcome::Error(SqlError::internal("no")), now);
        pauses.push((job.next_run().unwrap() - now) / 1000);
    }
    assert_eq!((job.status(), pauses), ("failing", vec![400, 800, 1600, 3200, 5000, 5000]));
}

#[test]
fn a_table_is_analyzed_again_in_proportion_to_its_cost_up_to_ten_minutes() {
    for (took, waits) in [(SECOND / 10, 6), (3 * SECOND, 180), (900 * SECOND, 600)] {
        let mut first = job(JobKind::Analyze, Schedule::Once);
        assert!(claim(&mut first, 0));
        first.end_run(&Outcome::Done, took);
        assert_eq!(Job::new(first.spec.clone(), Some(&first), took).next_run(), Some(took + waits * SECOND));
    }
}

/// What an observer of one job has seen.
#[derive(Clone)]
struct Model {
    job: Job,
    now: Micros,
    /// The minute of the last run.
    last_minute: i64,
    /// A run has neither completed nor been cleaned up.
    has_leftovers: bool,
}

const EVENTS: usize = 11;

impl Model {
    fn step(&mut self, event: usize) {
        let (epoch, now, job) = (self.job.epoch, self.now, &mut self.job);
        match event {
            0 if claim(job, now) && !job.is_cleaning_up() => {
                assert!(job.epoch > epoch && !job.is_paused);
                let minute = now / (60 * SECOND);
                assert!(job.spec.kind != JobKind::ScheduledSql || minute > self.last_minute && !self.has_leftovers, "J2: {job:?}");
                (self.last_minute, self.has_leftovers) = (minute, job.spec.kind.needs_cleanup());
            }
            1..=4 if job.state == State::Running => {
                let [lasting, passing] = [SqlError::internal(""), KvError::Unavailable(String::new()).into()].map(Outcome::Error);
                job.end_run(&[Outcome::Done, Outcome::Interrupted, lasting, passing][event - 1], now);
                self.has_leftovers &= event != 1;
            }
            5..=7 => _ = job.apply([Command::Pause, Command::Resume, Command::Cancel][event - 5], now),
            8 if job.spec.kind != JobKind::IndexBuild => job.redefine(None, now),
            9 if job.spec.kind != JobKind::IndexBuild => job.redefine(Some(&job.spec.clone().with_input([1])), now),
            10 => self.now += 40 * SECOND,
            _ => {}
        }
    }

    fn explore(&self, depth: usize) {
        let job = &self.job;
        assert!(!self.has_leftovers || !job.is_finished() && !job.is_deletable(), "no cleanup: {job:?}");
        assert!(job.state != State::Pending || job.is_paused || job.next_run().is_some(), "never runs: {job:?}");
        for event in (0..EVENTS).filter(|_| depth > 0 && !job.is_deletable()) {
            let mut next = self.clone();
            next.step(event);
            if (&next.job, next.now) != (job, self.now) {
                next.explore(depth - 1);
            }
        }
    }
}

#[test]
fn no_order_of_events_repeats_a_scheduled_run_skips_a_cleanup_or_strands_a_job() {
    let jobs = [
        job(JobKind::ScheduledSql, Schedule::Seconds(60)),
        job(JobKind::RowTtl, Schedule::Seconds(60)),
        job(JobKind::IndexBuild, Schedule::Once),
        job(JobKind::Migration, Schedule::Once),
        job(JobKind::Subscription, Schedule::Continuous),
    ];
    for job in jobs {
        Model { job, now: 60 * SECOND, last_minute: 0, has_leftovers: false }.explore(8);
    }
}
