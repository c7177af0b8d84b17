//! Runs seeds on both servers, shrinks what differs, and groups the findings.
//!
//! A group is a kind of difference together with the keywords and function names of a shrunk script. A later finding of the same kind that
//! has all these words is counted in the group and not shrunk, so one frequent fault does not use up the campaign's time.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::case::{Case, has_whole_row};
use super::generator::Generator;
use super::schema::Schema;
use super::server::{EXCHANGE_DUMPS, End, Reply, Server};
use super::types::{PRELUDE, TYPES};
use super::verdict::{Difference, Verdict, judge};
use crate::differential::servers::{Meridian, Postgres};
use crate::random::known::Known;
use crate::random::shrink::smallest_within;

/// Cases of a seed, besides its dump.
const CASES: u64 = 150;
/// The same for a seed with a large table, where each case takes many times as long.
const LARGE_TABLE_CASES: u64 = 60;
/// One seed in so many ends with a dump.
const DUMP_EVERY: u64 = 3;
/// Attempts to shrink a case; and attempts where each one creates a schema or reads a large table.
const CASE_TRIES: usize = 250;
const SLOW_TRIES: usize = 16;
/// After this time the case, or the schema, stays as small as it has become.
const SHRINK_TIME_MAX: Duration = Duration::from_secs(5);

/// Meridian may be a debug build on a busy machine; where PostgreSQL is slow there is nothing to learn.
const THEIR_SETTINGS: &str = "set statement_timeout = '3s'; set jit = off; set max_parallel_workers_per_gather = 0";
const OUR_SETTINGS: &str = "set statement_timeout = '45s'";
/// Undoes what a case can leave in its session.
const CLEANUP: [&str; 2] = ["rollback", "deallocate all; drop table if exists scratch"];
/// Words that say nothing about a finding.
const COMMON_WORDS: &str = "select from as where on null begin isolation level read committed repeatable serializable rollback id and by desc \
                            nulls first last varchar char bit * = <> < <= > >= % + - count sum order create table into values set";
/// A group explains a finding before it is shrunk only if the group has so many words.
const TELLING_WORDS_MIN: usize = 3;

#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Only cases of this family run.
    pub family: Option<String>,
    /// No case starts after this.
    pub deadline: Option<Instant>,
    /// Each group's script is written here as soon as it is found.
    pub directory: Option<PathBuf>,
}

/// A case that shows a difference, with both answers as text.
struct Finding {
    schema: Schema,
    case: Case,
    difference: Difference,
    answers: String,
}

/// Findings that probably have one cause.
struct Group {
    difference: Difference,
    words: BTreeSet<String>,
    title: String,
    script: String,
    count: u64,
}

pub struct Campaign<'k> {
    theirs: Server,
    ours: Server,
    meridian: Meridian,
    _postgres: Postgres,
    known: &'k Known,
    options: Options,
    /// The statements that created the schema which both servers have now.
    loaded: Option<Vec<String>>,
    groups: Vec<Group>,
    /// Cases, and those among them in which every step succeeded alike.
    pub cases: u64,
    pub same: u64,
    /// The other cases that are no findings, by reason.
    others: BTreeMap<String, u64>,
}

/// The keywords, function names and operators of a script, and whether it uses partitions and whole rows.
fn words(script: &str) -> BTreeSet<String> {
    let outside_literals = script.split('\'').step_by(2);
    let tokens: Vec<&str> = outside_literals.flat_map(|text| text.split(|c: char| c.is_whitespace() || "(),:[]".contains(c))).collect();
    let is_common = |word: &str| COMMON_WORDS.split(' ').any(|common| common == word) || TYPES.iter().any(|of| of.name == word);
    let mut words = BTreeSet::from_iter(has_whole_row(script).then(|| "(whole row)".to_owned()));
    for token in tokens {
        if token.starts_with('t') && token.get(2..4) == Some("_p") {
            words.insert("(partition)".to_owned());
        } else if token.len() > 1 && !token.ends_with(".*") && !token.contains(|c: char| c.is_ascii_digit()) && !is_common(token) {
            words.insert(token.to_owned());
        }
    }
    words
}

impl<'k> Campaign<'k> {
    /// Starts both servers. `MERIDIAN_BIN` chooses the binary.
    pub fn start(known: &'k Known, options: Options) -> Result<Self> {
        let (postgres, meridian) = (Postgres::start()?, Meridian::start()?);
        let mut campaign = Campaign {
            theirs: Server::new(postgres.port, THEIR_SETTINGS),
            ours: Server::new(meridian.port, OUR_SETTINGS),
            meridian,
            _postgres: postgres,
            known,
            options,
            loaded: None,
            groups: Vec::new(),
            cases: 0,
            same: 0,
            others: BTreeMap::new(),
        };
        create_types(&mut campaign.theirs)?;
        create_types(&mut campaign.ours)?;
        Ok(campaign)
    }

    /// Runs the cases of a seed. An error means that the campaign cannot go on; differences are collected.
    pub fn seed(&mut self, seed: u64) -> Result<()> {
        let schema = Schema::new(seed);
        let cases = if schema.tables[0].size() > 300 { LARGE_TABLE_CASES } else { CASES };
        for number in (0..cases).chain(seed.is_multiple_of(DUMP_EVERY).then_some(CASES)) {
            let generator = Generator::new(&schema, seed, number);
            let case = if number == CASES { generator.dump() } else { generator.case() };
            if self.options.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                break;
            }
            if self.options.family.as_ref().is_some_and(|family| family != case.family) {
                continue;
            }
            let title = format!("seed {seed}, case {number} ({})", case.family);
            match self.load(&schema)? {
                Verdict::Same => {}
                Verdict::Differs(difference, answers) => {
                    return self.add_group(difference, format!("seed {seed}, setup"), &schema, "", &answers);
                }
                other => {
                    *self.others.entry(format!("seeds without a schema: {other:?}")).or_default() += 1;
                    return Ok(());
                }
            }
            self.cases += 1;
            match self.run_case(&case) {
                Verdict::Same => self.same += 1,
                Verdict::BothFail(error) => *self.others.entry(format!("both fail: {error}")).or_default() += 1,
                Verdict::NoReference => *self.others.entry("PostgreSQL has no answer".to_owned()).or_default() += 1,
                Verdict::Known(reason) => *self.others.entry(format!("listed: {reason}")).or_default() += 1,
                Verdict::Differs(difference, answers) => self.record(title, &schema, case, difference, answers)?,
            }
        }
        Ok(())
    }

    /// Makes sure that both servers have a session and this schema. A Meridian that has crashed is replaced.
    fn load(&mut self, schema: &Schema) -> Result<Verdict> {
        if !self.theirs.is_connected() || !self.ours.is_connected() {
            self.loaded = None;
            self.theirs.connect().context("connecting to PostgreSQL")?;
            if self.ours.connect().is_err() {
                self.meridian = Meridian::start()?;
                self.ours = Server::new(self.meridian.port, OUR_SETTINGS);
                create_types(&mut self.ours)?;
            }
        }
        let setup = schema.setup();
        if self.loaded.as_ref() == Some(&setup) {
            return Ok(Verdict::Same);
        }
        let reset = ["set timezone = 'UTC'; reset work_mem"];
        let verdict = self.run(&reset.into_iter().chain(setup.iter().map(String::as_str)).collect::<Vec<_>>());
        self.loaded = (verdict == Verdict::Same).then_some(setup);
        Ok(verdict)
    }

    fn run_case(&mut self, case: &Case) -> Verdict {
        let script = case.script.text();
        let mut steps: Vec<&str> = script.lines().collect();
        if steps.len() > 1 {
            steps.extend(CLEANUP);
        }
        if case.changes_schema() {
            self.loaded = None;
        }
        self.run(&steps)
    }

    fn run(&mut self, steps: &[&str]) -> Verdict {
        let (mut theirs, mut ours) = (Vec::new(), Vec::new());
        for (n, batch) in steps.split(|step| *step == EXCHANGE_DUMPS).enumerate() {
            if n > 0 {
                let [their_reply, our_reply] = self.exchange_dumps();
                theirs.push(their_reply);
                ours.push(our_reply);
            }
            self.theirs.send(batch);
            self.ours.send(batch);
            theirs.extend(self.theirs.receive(batch));
            ours.extend(self.ours.receive(batch));
        }
        judge(steps, &theirs, &ours, self.known)
    }

    fn exchange_dumps(&self) -> [Reply; 2] {
        let directory = match tempfile::tempdir() {
            Ok(directory) => directory,
            Err(error) => return [(); 2].map(|()| vec![End::Lost(error.to_string()).into()]),
        };
        let [their_file, our_file] = ["postgres.sql", "meridian.sql"].map(|name| directory.path().join(name));
        let (their_dump, our_dump) = (self.theirs.dump(&their_file), self.ours.dump(&our_file));
        [vec![their_dump.into(), self.theirs.restore(&our_file).into()], vec![our_dump.into(), self.ours.restore(&their_file).into()]]
    }

    /// Counts a finding in the group that explains it, if there is one. Errors group by their message alone, and all modifiers together.
    fn count_in_group(&mut self, difference: &Difference, case: &Case) -> bool {
        let words = words(&case.script.text());
        let needs_no_words =
            matches!(difference, Difference::Refuses(_) | Difference::Accepts(_) | Difference::OtherError(..) | Difference::TypeModifiers);
        let explains = |group: &Group| {
            needs_no_words || group.words == words || group.words.len() >= TELLING_WORDS_MIN && group.words.is_subset(&words)
        };
        let group = self.groups.iter_mut().find(|group| group.difference == *difference && explains(group));
        group.map(|group| group.count += 1).is_some()
    }

    fn record(&mut self, title: String, schema: &Schema, case: Case, difference: Difference, answers: String) -> Result<()> {
        if self.count_in_group(&difference, &case) {
            return Ok(());
        }
        let mut finding = Finding { schema: schema.clone(), case, difference, answers };
        // Each attempt to repeat a timeout would take as long again.
        if finding.difference != Difference::NoAnswer {
            self.shrink_case(&mut finding);
            if self.count_in_group(&finding.difference, &finding.case) {
                return Ok(());
            }
            self.shrink_schema(&mut finding);
        }
        self.add_group(finding.difference, title, &finding.schema, &finding.case.script.text(), &finding.answers)
    }

    /// Whether a case over a schema shows the finding's difference. If so, it becomes the finding.
    fn shows(&mut self, finding: &mut Finding, schema: &Schema, case: &Case) -> bool {
        match matches!(self.load(schema), Ok(Verdict::Same)).then(|| self.run_case(case)) {
            Some(Verdict::Differs(difference, answers)) if difference == finding.difference => {
                *finding = Finding { schema: schema.clone(), case: case.clone(), difference, answers };
                true
            }
            _ => false,
        }
    }

    fn shrink_case(&mut self, finding: &mut Finding) {
        let (schema, case) = (finding.schema.clone(), finding.case.clone());
        let is_slow = case.changes_schema() || schema.tables.iter().any(|table| table.size() > 3_000);
        let smaller = |case: &Case| case.script.smaller().into_iter().map(|script| Case { script, ..*case }).collect();
        let tries = if is_slow { SLOW_TRIES } else { CASE_TRIES };
        let began = Instant::now();
        let still = |case: &Case| began.elapsed() < SHRINK_TIME_MAX && self.shows(finding, &schema, case);
        smallest_within(tries, case, |case| case.script.text(), smaller, still);
    }

    fn shrink_schema(&mut self, finding: &mut Finding) {
        let (schema, case) = (finding.schema.clone(), finding.case.clone());
        let script = case.script.text();
        let text = |schema: &Schema| schema.setup().concat();
        let began = Instant::now();
        let still = |schema: &Schema| began.elapsed() < SHRINK_TIME_MAX && self.shows(finding, schema, &case);
        smallest_within(SLOW_TRIES, schema, text, |schema| schema.smaller(&script), still);
    }

    fn add_group(&mut self, difference: Difference, title: String, schema: &Schema, steps: &str, answers: &str) -> Result<()> {
        let body: Vec<String> = schema.setup().into_iter().chain(steps.lines().map(String::from)).collect();
        let needed = PRELUDE.iter().filter(|(word, _)| body.iter().any(|step| step.contains(word))).map(|(_, statement)| *statement);
        let mut script = format!("-- {title}: {difference:?}\n");
        for step in needed.chain(body.iter().map(String::as_str)) {
            let _ = writeln!(script, "{step}{}", if step.starts_with('\\') { "" } else { ";" });
        }
        for line in answers.lines() {
            let _ = writeln!(script, "-- {line}");
        }
        if let Some(directory) = &self.options.directory {
            std::fs::create_dir_all(directory)?;
            let name: Vec<&str> = title.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty()).collect();
            std::fs::write(directory.join(format!("{}.sql", name.join("-"))), &script)?;
        }
        self.groups.push(Group { difference, words: words(steps), title, script, count: 1 });
        Ok(())
    }

    /// One script for each group of findings.
    pub fn findings(&self) -> Vec<String> {
        self.groups.iter().map(|group| group.script.clone()).collect()
    }

    pub fn summary(&self) -> String {
        let differing: u64 = self.groups.iter().map(|group| group.count).sum();
        let mut text = format!("{} cases: {} alike, {differing} differ in {} groups", self.cases, self.same, self.groups.len());
        for (reason, count) in &self.others {
            let _ = write!(text, "\n{count:6}  {reason}");
        }
        for group in &self.groups {
            let _ = write!(text, "\n{:6}  {}: {:?} {:?}", group.count, group.title, group.difference, group.words);
        }
        text
    }
}

fn create_types(server: &mut Server) -> Result<()> {
    server.connect()?;
    let steps = PRELUDE.map(|(_, statement)| statement);
    server.send(&steps);
    match server.receive(&steps).concat().into_iter().find(|part| matches!(part.end, End::Error { .. } | End::Lost(_))) {
        Some(part) => bail!("creating the types: {:?}", part.end),
        None => Ok(()),
    }
}
