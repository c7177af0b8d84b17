//! Queries that must give the same whatever the optimizer makes of them, without a second server that knows the answer.
//!
//! | claim | what it takes away from the optimizer |
//! |---|---|
//! | read whole | tables are read by a materialized `WITH` first: no index, no condition or program pushed down, no statistics, other join orders |
//! | own writes | all rows have just been written by the same transaction: what it reads is what it buffers |
//! | parameters | literals are parameters of a prepared statement: nothing can be computed when it is planned |
//! | three parts | where a condition is true, false and null: together the rows without it |
//! | judged later | the condition is a column that is looked at when all rows are there |
//! | other order | the relations behind FROM, turned round |

use super::compare::{is_of_a_value, rows};
use super::maker::{Maker, Scope};
use super::piece::{Piece, all};
use super::scene::Scene;
use super::shrink::smallest;
use super::types::Type;
use crate::differential::sides::Side;

/// Statements of a seed.
pub const STATEMENTS: u64 = 60;
/// Differences that are made small.
const SHRUNK_MAX: usize = 20;
/// Classes of errors that break a claim even if both of its sides end in them: cancelled, and internal.
const FAULTS: [&str; 2] = ["57", "XX"];

/// A query that claims can be made about.
#[derive(Clone)]
enum Subject {
    /// Any statement.
    Any(Piece),
    /// SELECT columns FROM relations WHERE condition.
    Parts { columns: Piece, from: Vec<Piece>, condition: Piece },
}

/// Two lists of queries whose rows together are the same.
struct Claim {
    name: &'static str,
    one: Vec<String>,
    other: Vec<String>,
}

impl Subject {
    fn new(maker: &mut Maker<'_>, number: u64) -> Subject {
        if number.is_multiple_of(2) {
            return Subject::Any(maker.statement());
        }
        let (mut from, mut scope, mut links) = (Vec::new(), Scope::default(), Vec::new());
        for n in 0..=number % 3 {
            let (relation, own) = maker.relation(u32::from(n == 0));
            links.extend(maker.link(&scope, &own));
            scope = scope.beside(own);
            from.push(relation);
        }
        links.push(maker.value(Type::Bool, &scope, 2));
        let columns = maker.types(false).into_iter().map(|of| maker.value(of, &scope, 1)).collect();
        Subject::Parts { columns: Piece::Columns(columns), from, condition: all!["(", Piece::List(links, " and "), ")"] }
    }

    fn claims(&self, scene: &Scene) -> Vec<Claim> {
        let whole = |query: &str| {
            let tables: Vec<_> = scene.tables.iter().map(|table| format!("{0} as materialized (select * from {0})", table.name)).collect();
            format!("with {} select * from ({query}) q", tables.join(", "))
        };
        match self {
            Subject::Any(query) => {
                let text = query.text();
                let claim = |name, other| Claim { name, one: vec![text.clone()], other };
                let written = scene.tables.iter().map(|table| format!("update {} set id = id", table.name));
                let written = ["begin".to_owned()].into_iter().chain(written).chain([text.clone(), "rollback".to_owned()]);
                let mut claims = vec![claim("read whole", vec![whole(&text)]), claim("own writes", written.collect())];
                let mut literals = Vec::new();
                let prepared = query.with_parameters(&mut literals).text();
                if !literals.is_empty() {
                    let types: Vec<_> = literals.iter().map(|(of, _)| of.name()).collect();
                    let values: Vec<_> = literals.iter().map(|(_, literal)| literal.as_str()).collect();
                    let prepare = format!("prepare q ({}) as {prepared}", types.join(", "));
                    let execute = format!("execute q ({})", values.join(", "));
                    claims.push(claim("parameters", vec![prepare, execute, "deallocate q".to_owned()]));
                }
                claims
            }
            Subject::Parts { columns, from, condition } => {
                let select = |relations: String, rest: &str| format!("select {} from {relations}{rest}", columns.text());
                let texts: Vec<String> = from.iter().map(Piece::text).collect();
                let (relations, condition) = (texts.join(", "), condition.text());
                let asked = select(relations.clone(), &format!(" where {condition}"));
                let parts = [condition.clone(), format!("not {condition}"), format!("{condition} is null")];
                let parts = parts.map(|part| select(relations.clone(), &format!(" where {part}"))).to_vec();
                let count = if let Piece::Columns(columns) = columns { columns.len() } else { 0 };
                let names: Vec<_> = (1..=count).map(|n| format!("c{n}")).collect();
                let names = names.join(", ");
                let judged = format!(
                    "with j ({names}, judged) as materialized (select {}, {condition} from {relations}) select {names} from j where judged",
                    columns.text()
                );
                let turned: Vec<String> = texts.into_iter().rev().collect();
                let claim = |name, other| Claim { name, one: vec![asked.clone()], other: vec![other] };
                vec![
                    Claim { name: "three parts", one: vec![select(relations.clone(), "")], other: parts },
                    claim("read whole", whole(&asked)),
                    claim("judged later", judged),
                    claim("other order", select(turned.join(", "), &format!(" where {condition}"))),
                ]
            }
        }
    }

    fn smaller(&self) -> Vec<Subject> {
        match self {
            Subject::Any(query) => query.smaller().into_iter().map(Subject::Any).collect(),
            Subject::Parts { columns, from, condition } => {
                let with = |columns: &Piece, from: Vec<Piece>, condition: &Piece| Subject::Parts {
                    columns: columns.clone(),
                    from,
                    condition: condition.clone(),
                };
                let fewer = Piece::List(from.clone(), "").smaller().into_iter().filter_map(|list| match list {
                    Piece::List(from, _) => Some(with(columns, from, condition)),
                    _ => None,
                });
                let conditions = condition.smaller().into_iter().map(|smaller| with(columns, from.clone(), &smaller));
                let columns = columns.smaller().into_iter().map(|smaller| with(&smaller, from.clone(), condition));
                fewer.chain(conditions).chain(columns).collect()
            }
        }
    }

    fn text(&self) -> String {
        match self {
            Subject::Any(query) => query.text(),
            Subject::Parts { columns, from, condition } => {
                let from: Vec<_> = from.iter().map(Piece::text).collect();
                format!("select {} from {} where {}", columns.text(), from.join(", "), condition.text())
            }
        }
    }
}

/// What a campaign has seen.
#[derive(Default)]
pub struct Tally {
    pub claims: u64,
    /// Claims about statements that end in an error either way.
    pub unclear: u64,
    pub findings: Vec<String>,
    pub more: u64,
}

/// All rows of some queries together; an error instead if there is one.
fn together(answers: &[crate::differential::compare::Outcome]) -> Result<Vec<Vec<Option<String>>>, String> {
    let mut all = Vec::new();
    for answer in answers {
        let answer = answer.as_ref().map_err(|error| format!("no answer: {error}"))?;
        if let Some(error) = &answer.error {
            return Err(format!("{} {}", error.sqlstate, error.message));
        }
        all.extend(rows(answer, false));
    }
    all.sort();
    Ok(all)
}

/// What two answers to the same question have against each other; nothing if they agree or there is nothing to compare.
enum Outcome {
    Holds,
    Unclear,
    Broken(String),
}

fn check(side: &mut Side, claim: &Claim) -> Outcome {
    let answers = side.ask(&[claim.one.as_slice(), &claim.other].concat());
    judge(claim, &answers)
}

fn judge(claim: &Claim, answers: &[crate::differential::compare::Outcome]) -> Outcome {
    let (one, other) = answers.split_at(claim.one.len());
    let mut errors = answers.iter().flatten().filter_map(|answer| answer.error.as_ref());
    if let Some(error) = errors.clone().find(|error| FAULTS.iter().any(|class| error.sqlstate.starts_with(class))) {
        return Outcome::Broken(format!("{} {}", error.sqlstate, error.message));
    }
    // PostgreSQL also refuses some values with 0A000. Only the comparison with it can tell those from missing features.
    if errors.any(|error| is_of_a_value(error) || error.sqlstate == "0A000") {
        return Outcome::Unclear;
    }
    match (together(one), together(other)) {
        (Ok(one), Ok(other)) if one == other => Outcome::Holds,
        (Ok(one), Ok(other)) => {
            let missing = one.iter().find(|row| !other.contains(row)).map(|row| format!("only the first: {row:?}"));
            let added = other.iter().find(|row| !one.contains(row)).map(|row| format!("only the second: {row:?}"));
            let shown: Vec<_> = missing.into_iter().chain(added).collect();
            Outcome::Broken(format!("{} rows and {} rows; {}", one.len(), other.len(), shown.join("; ")))
        }
        (Err(one), Err(other)) if one == other => Outcome::Unclear,
        (one, other) => Outcome::Broken(format!("{:?} and {:?}", one.map(|rows| rows.len()), other.map(|rows| rows.len()))),
    }
}

/// Checks all claims about the statements of a seed.
pub fn seed(side: &mut Side, catalog: &super::catalog::Catalog, seed: u64, tally: &mut Tally) -> anyhow::Result<()> {
    // Plans change with the number of rows, and with statistics.
    let scene = Scene::new(seed, if seed % 4 == 3 { 25 } else { 0 });
    set_up(side, &scene, seed)?;
    let subjects: Vec<Subject> =
        (0..STATEMENTS).map(|number| Subject::new(&mut Maker::new(catalog, &scene, seed, number), number)).collect();
    let claims: Vec<(usize, Claim)> =
        subjects.iter().enumerate().flat_map(|(n, subject)| subject.claims(&scene).into_iter().map(move |claim| (n, claim))).collect();
    let statements: Vec<String> = claims.iter().flat_map(|(_, claim)| claim.one.iter().chain(&claim.other).cloned()).collect();
    let answers = side.ask(&statements);
    let mut answers = answers.as_slice();
    for (n, claim) in &claims {
        let (own, rest) = answers.split_at((claim.one.len() + claim.other.len()).min(answers.len()));
        answers = rest;
        tally.claims += 1;
        match judge(claim, own) {
            Outcome::Holds => {}
            Outcome::Unclear => tally.unclear += 1,
            Outcome::Broken(_) if tally.findings.len() >= SHRUNK_MAX => tally.more += 1,
            Outcome::Broken(said) => {
                let finding = shrunk(side, &scene, seed, subjects[*n].clone(), claim.name);
                tally.findings.push(format!("-- seed {seed}, statement {n}: {}\n-- {said}\n{finding}", claim.name));
                set_up(side, &scene, seed)?;
            }
        }
    }
    Ok(())
}

fn set_up(side: &mut Side, scene: &Scene, seed: u64) -> anyhow::Result<()> {
    let mut setup = scene.setup();
    setup.extend((seed % 2 == 1).then(|| "analyze".to_owned()));
    for (statement, answer) in setup.iter().zip(side.ask(&setup)) {
        let answer = answer.map_err(|error| anyhow::anyhow!("{statement}: {error}"))?;
        anyhow::ensure!(answer.error.is_none(), "{statement}: {:?}", answer.error);
    }
    Ok(())
}

fn shrunk(side: &mut Side, scene: &Scene, seed: u64, subject: Subject, name: &str) -> String {
    let mut broken = |scene: &Scene, subject: &Subject| {
        let claims = subject.claims(scene);
        claims.iter().filter(|claim| claim.name == name).find_map(|claim| match check(side, claim) {
            Outcome::Broken(said) => Some(format!("{};\n-- and\n{};\n-- {said}", claim.one.join(";\n"), claim.other.join(";\n"))),
            _ => None,
        })
    };
    let subject = smallest(subject, Subject::text, Subject::smaller, |subject| broken(scene, subject).is_some());
    let said = broken(scene, &subject).unwrap_or_else(|| format!("-- not again\n{};", subject.text()));
    let text = |scene: &Scene| scene.setup().join("\n");
    let scene =
        smallest(scene.clone(), text, Scene::smaller, |scene| set_up(side, scene, seed).is_ok() && holds_not(side, scene, &subject, name));
    format!("{};\n{said}", scene.setup().join(";\n"))
}

fn holds_not(side: &mut Side, scene: &Scene, subject: &Subject, name: &str) -> bool {
    subject.claims(scene).iter().any(|claim| claim.name == name && matches!(check(side, claim), Outcome::Broken(_)))
}
