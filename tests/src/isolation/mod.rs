//! Interleaved sessions: scripts that say which session does what in which order, run at each isolation level.
//!
//! ```text
//!   tests/isolation/NAME.spec ──▶ steps ──▶ Meridian     ──▶ compared with tests/isolation/NAME.out
//!                                    └────▶ PostgreSQL 15 ──▶ kept in the same file where it differs (on request)
//! ```
//! A spec is lines of `setup SQL` and `A SQL`, `B SQL`, …; every session begins its transaction at the level under test before the first step.
//! A step that has to wait for another session is told by `pg_blocking_pids`, never by time: the transcript says `waits`, the script goes on,
//! and the step's answer is printed once a later step has let it through.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::thread;
use std::time::Duration;

use anyhow::{Context, bail};

use crate::differential::client::{Answer, Client};

/// The levels that every script runs at.
pub const LEVELS: [&str; 3] = ["read committed", "repeatable read", "serializable"];
/// How often a step is looked at before it counts as stuck, and how long between two looks.
const LOOKS_MAX: u32 = 15_000;
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// A script.
#[derive(Clone, Debug, Default)]
pub struct Spec {
    /// What it shows.
    pub about: Vec<String>,
    /// Before the sessions.
    pub setup: Vec<String>,
    /// Session and statement.
    pub steps: Vec<(char, String)>,
}

/// Reads a script.
pub fn parse(text: &str) -> anyhow::Result<Spec> {
    let mut spec = Spec::default();
    for line in text.lines().filter(|l| !l.trim().is_empty()) {
        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        match word {
            "#" => spec.about.push(rest.to_owned()),
            "setup" => spec.setup.push(rest.to_owned()),
            _ => match word.chars().collect::<Vec<_>>()[..] {
                [session @ 'A'..='Z'] => spec.steps.push((session, rest.to_owned())),
                _ => bail!("neither setup nor a session: {line}"),
            },
        }
    }
    Ok(spec)
}

/// A session on a thread of its own, so that it can wait.
struct Actor {
    orders: Sender<String>,
    answers: Receiver<std::io::Result<Answer>>,
    pid: String,
    /// The step that waits.
    waiting: Option<String>,
}

impl Actor {
    fn start(port: u16, user: &str, database: &str) -> anyhow::Result<Self> {
        let mut client = Client::connect(port, user, database)?;
        let pid = client.simple("SELECT pg_backend_pid()")?;
        let pid = pid.rows.first().and_then(|r| r.first().cloned().flatten()).context("no process id")?;
        let (orders, to_do) = channel::<String>();
        let (done, answers) = channel();
        thread::spawn(move || {
            while let Ok(sql) = to_do.recv() {
                if done.send(client.simple(&sql)).is_err() {
                    return;
                }
            }
        });
        Ok(Actor { orders, answers, pid, waiting: None })
    }

    fn begin(&mut self, begin: &str) -> anyhow::Result<()> {
        self.orders.send(begin.to_owned())?;
        self.answers.recv()??;
        Ok(())
    }

    fn try_answer(&mut self) -> anyhow::Result<Option<Answer>> {
        match self.answers.try_recv() {
            Ok(answer) => Ok(Some(answer?)),
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Disconnected) => bail!("a session ended"),
        }
    }
}

/// The sessions of a script on one server, and what they have said.
struct Stage {
    actors: BTreeMap<char, Actor>,
    watcher: Client,
    out: String,
}

/// Runs a script at one level; answers with the transcript.
pub fn run(port: u16, user: &str, database: &str, spec: &Spec, level: &str) -> anyhow::Result<String> {
    let mut watcher = Client::connect(port, user, database)?;
    for sql in &spec.setup {
        if let Some(error) = watcher.simple(sql)?.error {
            bail!("{sql}: {} {}", error.sqlstate, error.message);
        }
    }
    let begin = format!("BEGIN ISOLATION LEVEL {level}");
    let mut stage = Stage { actors: BTreeMap::new(), watcher, out: String::new() };
    for (session, _) in &spec.steps {
        if !stage.actors.contains_key(session) {
            let mut actor = Actor::start(port, user, database)?;
            actor.begin(&begin)?;
            stage.actors.insert(*session, actor);
        }
    }
    for (session, sql) in &spec.steps {
        stage.settle(Some(*session)).with_context(|| format!("{session} is to run {sql}"))?;
        stage.step(*session, sql)?;
    }
    stage.settle(None).context("at the end of the script")?;
    Ok(stage.out)
}

impl Stage {
    fn actor(&mut self, session: char) -> anyhow::Result<&mut Actor> {
        self.actors.get_mut(&session).context("a session without an actor")
    }

    fn step(&mut self, session: char, sql: &str) -> anyhow::Result<()> {
        self.actor(session)?.orders.send(sql.to_owned())?;
        match self.answer(session)? {
            Heard::Answer(answer) => self.out.push_str(&format!("{session} {sql}\n{}", shown(&answer))),
            Heard::Waits => {
                self.actor(session)?.waiting = Some(sql.to_owned());
                self.out.push_str(&format!("{session} {sql}\n  waits\n"));
            }
        }
        Ok(())
    }

    /// Waits until a session (`None`: every session) waits no more, which may take the search for deadlocks, and prints what all that have waited
    /// have answered by then, in the sessions' order.
    fn settle(&mut self, session: Option<char>) -> anyhow::Result<()> {
        let mut answered: BTreeMap<char, String> = BTreeMap::new();
        let mut looks = 0;
        loop {
            let free = !self.actors.iter().any(|(name, actor)| actor.waiting.is_some() && session.is_none_or(|s| s == *name));
            self.hear(&mut answered)?;
            // One more look after the session was free: what it had in its hands may have let others go on.
            if free {
                self.out.extend(answered.into_values());
                return Ok(());
            }
            looks += 1;
            if looks > LOOKS_MAX {
                bail!("a session waits for ever:\n{}", self.out);
            }
            thread::sleep(LOOK_AGAIN);
        }
    }

    /// Takes the answers of those that have waited.
    fn hear(&mut self, answered: &mut BTreeMap<char, String>) -> anyhow::Result<()> {
        let names: Vec<char> = self.actors.keys().copied().collect();
        for name in names {
            let Some(sql) = self.actor(name)?.waiting.clone() else { continue };
            if let Heard::Answer(answer) = self.answer(name)? {
                self.actor(name)?.waiting = None;
                answered.insert(name, format!("{name} … {sql}\n{}", shown(&answer)));
            }
        }
        Ok(())
    }

    /// The answer to what a session was told, or that it waits for another one.
    fn answer(&mut self, session: char) -> anyhow::Result<Heard> {
        for _ in 0..LOOKS_MAX {
            match self.actor(session)?.try_answer()? {
                Some(answer) => return Ok(Heard::Answer(answer)),
                None => {
                    let pid = self.actor(session)?.pid.clone();
                    if !self.is_blocked(&pid)? {
                        continue;
                    }
                    // It may have been let through between the two looks.
                    return Ok(match self.actor(session)?.try_answer()? {
                        Some(answer) => Heard::Answer(answer),
                        None => Heard::Waits,
                    });
                }
            }
        }
        bail!("a step neither ends nor waits for anybody:\n{}", self.out)
    }

    fn is_blocked(&mut self, pid: &str) -> anyhow::Result<bool> {
        let asked = self.watcher.simple(&format!("SELECT cardinality(pg_blocking_pids({pid})) > 0"))?;
        Ok(asked.rows == [[Some("t".to_owned())]])
    }
}

/// What becomes of a step.
enum Heard {
    Answer(Answer),
    Waits,
}

fn shown(answer: &Answer) -> String {
    let mut out = String::new();
    // How many rows were on their way when a statement failed tells nothing.
    for row in answer.rows.iter().filter(|_| answer.error.is_none()) {
        let cells: Vec<&str> = row.iter().map(|c| c.as_deref().unwrap_or("NULL")).collect();
        out.push_str(&format!("  {}\n", cells.join(" | ")));
    }
    match &answer.error {
        Some(error) => out.push_str(&format!("  ERROR {}: {}\n", error.sqlstate, error.message)),
        None => out.push_str(&format!("  {}\n", answer.tags.join("; "))),
    }
    out
}
