//! Statements of a seed, answered by both servers; each difference made small and printed as a script.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use anyhow::ensure;

use super::catalog::{Call, Catalog, Form};
use super::compare::{Verdict, compare};
use super::known::Known;
use super::maker::{Maker, Scope};
use super::piece::Piece;
use super::scene::Scene;
use super::shrink::smallest;
use crate::differential::compare::{Outcome, difference};
use crate::differential::corpus::is_ordered;
use crate::differential::sides::Sides;

/// Statements of a seed.
pub const STATEMENTS: u64 = 125;
/// Differences of a campaign that are made small. Those beyond are counted.
const SHRUNK_MAX: usize = 40;
/// Arguments that each function and operator is tried with before statements use it.
const TRIALS: u64 = 3;
/// A timeout of Meridian is a finding, so its limit leaves room for a debug build on a busy machine.
const OUR_TIME_LIMIT: &str = "set statement_timeout = '45s'";

/// What both servers are asked, in one session.
#[derive(Clone)]
pub struct Case {
    pub statement: Piece,
    /// Changes happen in a transaction that is rolled back, and all tables are compared in it.
    pub writes: bool,
}

impl Case {
    fn new(catalog: &Catalog, scene: &Scene, seed: u64, number: u64) -> Case {
        let mut maker = Maker::new(catalog, scene, seed, number);
        let writes = number % 5 == 4;
        Case { statement: if writes { maker.change() } else { maker.statement() }, writes }
    }

    fn script(&self, scene: &Scene) -> Vec<String> {
        let statement = self.statement.text();
        if !self.writes {
            return vec![statement];
        }
        let tables = scene.tables.iter().map(|table| format!("select * from {}", table.name));
        ["begin".to_owned(), statement].into_iter().chain(tables).chain(["rollback".to_owned()]).collect()
    }

    /// The first statement that is not answered alike says it all: what comes after it follows from it.
    fn verdict(script: &[String], answers: &[(Outcome, Outcome)]) -> (Verdict, String) {
        for (statement, (theirs, ours)) in script.iter().zip(answers) {
            let ordered = is_ordered(statement);
            // Without rows there is one way to compute it.
            let one_plan = statement.starts_with("select ") && !statement.contains(" from ");
            let verdict = compare(theirs, ours, ordered, one_plan);
            if verdict != Verdict::Same {
                return (verdict, difference(theirs, ours, ordered).unwrap_or_default());
            }
        }
        (Verdict::Same, String::new())
    }
}

/// What a campaign has seen.
#[derive(Default)]
pub struct Tally {
    pub statements: u64,
    pub same: u64,
    /// Both refuse, or only one can have a right answer.
    pub refused: u64,
    /// Differences by the reasons that are listed for them.
    pub explained: BTreeMap<String, u64>,
    /// Scripts that show differences.
    pub findings: Vec<String>,
    /// Differences that were not looked into.
    pub more: u64,
}

impl Tally {
    /// A few lines for the end of a campaign.
    pub fn summary(&self) -> String {
        let mut text = format!(
            "{} statements: {} answered alike, {} refused, {} with a listed difference, {} unexplained",
            self.statements,
            self.same,
            self.refused,
            self.explained.values().sum::<u64>(),
            self.findings.len() as u64 + self.more,
        );
        for (what, count) in &self.explained {
            let _ = write!(text, "\n  {count:6}  {what}");
        }
        text
    }

    /// Counts a verdict; `true` if it is a difference that the list does not explain.
    fn count(&mut self, verdict: Verdict, answers: &[(Outcome, Outcome)], known: &Known) -> bool {
        self.statements += 1;
        let refusal = answers.iter().find_map(|(_, ours)| ours.as_ref().ok()?.error.as_ref());
        match (verdict, refusal.and_then(|error| known.refusal(&error.sqlstate, &error.message))) {
            (Verdict::Same, _) => self.same += 1,
            (Verdict::Refused, _) => self.refused += 1,
            (Verdict::Unsupported | Verdict::WeRefuse, Some(reason)) => *self.explained.entry(reason.to_owned()).or_default() += 1,
            _ => return true,
        }
        false
    }
}

/// Both servers, what they have in common, and what is known of their differences.
pub struct Campaign<'k> {
    pub sides: Sides,
    pub catalog: Catalog,
    pub known: &'k Known,
    pub tally: Tally,
}

impl<'k> Campaign<'k> {
    /// Reads both catalogs and tries each function and operator on its own. Those that differ are findings, and no statement uses them.
    pub fn begin(postgres: u16, meridian: u16, known: &'k Known) -> anyhow::Result<Self> {
        let mut sides = Sides::new(postgres, meridian);
        sides.ours.client()?.simple(OUR_TIME_LIMIT)?;
        let (catalog, shared) = Catalog::shared(sides.theirs.client()?, sides.ours.client()?, known)?;
        let mut campaign = Campaign { sides, catalog, known, tally: Tally::default() };
        campaign.tally.findings = known.outdated(&mut campaign.sides);
        campaign.try_calls(shared);
        Ok(campaign)
    }

    fn try_calls(&mut self, mut shared: Vec<Call>) {
        let nothing = Scene { tables: Vec::new() };
        let mut statements = Vec::new();
        for (n, call) in shared.iter().enumerate().filter(|(_, call)| call.form != Form::Aggregate) {
            for trial in 0..TRIALS {
                let mut maker = Maker::new(&self.catalog, &nothing, trial, n as u64);
                let arguments = (0..call.arguments.len()).map(|at| maker.argument(call, at, &Scope::default(), 0)).collect();
                statements.push((n, format!("select {} as answer", call.with(arguments).text())));
            }
        }
        let texts: Vec<String> = statements.iter().map(|(_, text)| text.clone()).collect();
        let mut wrong = vec![false; shared.len()];
        for ((n, text), answer) in statements.into_iter().zip(self.sides.ask(&texts)) {
            let (verdict, answers) = Case::verdict(std::slice::from_ref(&text), std::slice::from_ref(&answer));
            let unexplained = self.tally.count(verdict, &[answer], self.known);
            if unexplained && !wrong[n] {
                self.tally.findings.push(format!("-- call: {}\n{text};\n{answers}", shared[n].signature()));
            }
            wrong[n] |= verdict.differs();
        }
        let mut wrong = wrong.into_iter();
        shared.retain(|_| !wrong.next().unwrap_or_default());
        self.catalog = Catalog::of(shared.iter());
    }

    fn set_up(&mut self, scene: &Scene) -> anyhow::Result<()> {
        let setup = scene.setup();
        for (statement, (theirs, ours)) in setup.iter().zip(self.sides.ask(&setup)) {
            for answer in [theirs, ours] {
                let answer = answer.map_err(|error| anyhow::anyhow!("{statement}: {error}"))?;
                ensure!(answer.error.is_none(), "{statement}: {:?}", answer.error);
            }
        }
        Ok(())
    }

    /// Asks all statements of a seed.
    pub fn seed(&mut self, seed: u64) -> anyhow::Result<()> {
        let scene = Scene::new(seed, 0);
        self.set_up(&scene)?;
        let cases: Vec<Case> = (0..STATEMENTS).map(|number| Case::new(&self.catalog, &scene, seed, number)).collect();
        let scripts: Vec<Vec<String>> = cases.iter().map(|case| case.script(&scene)).collect();
        let answers = self.sides.ask(&scripts.concat());
        let mut answers = answers.as_slice();
        let mut changed = false;
        for (number, (case, script)) in cases.into_iter().zip(scripts).enumerate() {
            let (own, rest) = answers.split_at(script.len().min(answers.len()));
            answers = rest;
            let (verdict, _) = Case::verdict(&script, own);
            if !self.tally.count(verdict, own, self.known) {
                continue;
            }
            if self.tally.findings.len() >= SHRUNK_MAX {
                self.tally.more += 1;
                continue;
            }
            if changed {
                self.set_up(&scene)?;
            }
            changed = true;
            let finding = self.shrunk(scene.clone(), case, verdict);
            self.tally.findings.push(format!("-- seed {seed}, statement {number}\n{finding}"));
        }
        Ok(())
    }

    /// Both servers' answers to a case, compared. What PostgreSQL refuses is not asked of Meridian if only answers are looked for.
    fn ask(&mut self, scene: &Scene, case: &Case, wanted: Verdict) -> (Verdict, String) {
        let script = case.script(scene);
        if wanted != Verdict::TheyRefuse && !case.writes {
            let theirs = self.sides.theirs.ask(&script);
            if !matches!(theirs.as_slice(), [Ok(answer)] if answer.error.is_none()) {
                return (Verdict::Refused, String::new());
            }
        }
        let answers = self.sides.ask(&script);
        Case::verdict(&script, &answers)
    }

    /// The smallest script that shows the same kind of difference, with both answers.
    fn shrunk(&mut self, scene: Scene, case: Case, wanted: Verdict) -> String {
        let (again, said) = self.ask(&scene, &case, wanted);
        if again != wanted {
            return format!("-- {wanted:?} once, {again:?} when asked again\n{};\n{said}", case.statement.text());
        }
        let smaller = |case: &Case| case.statement.smaller().into_iter().map(|statement| Case { statement, ..*case }).collect();
        let case = smallest(case, |case| case.statement.text(), smaller, |case| self.ask(&scene, case, wanted).0 == wanted);
        let text = |scene: &Scene| scene.setup().join("\n");
        let scene = smallest(scene, text, Scene::smaller, |scene| self.set_up(scene).is_ok() && self.ask(scene, &case, wanted).0 == wanted);
        let _ = self.set_up(&scene);
        let (_, said) = self.ask(&scene, &case, wanted);
        let script: Vec<String> = scene.setup().into_iter().chain(case.script(&scene)).collect();
        format!("{};\n{said}", script.join(";\n"))
    }
}
