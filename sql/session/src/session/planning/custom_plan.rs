//! Custom plans: plans for particular values of parameters.
//!
//! A prepared statement has a generic plan, costed for average values. That is a poor plan where a column is skewed, or where a range may cover
//! a minute or the whole table, or a page may be the first or the thousandth. Parameters in such places are watched. When their estimated row count is of another order of magnitude, the
//! statement is planned for those values, and the custom plan is cached beside the generic one. Every plan is correct for all values: the values
//! that it was made for decide its cost, never its result.

use std::sync::{Arc, OnceLock};

use meridian_clock::thresholds::CUSTOM_PLAN_ROWS;
use parking_lot::Mutex;

use crate::catalog::descriptor::{Oid, PARTITION_NUMBER};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::front::Parsed;
use crate::functions::registry::ComparisonKind;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan, Scan};
use crate::plan::optimize::comparison;
use crate::plan::walk;
use crate::session::Session;
use crate::session::plan_cache::Planned;
use crate::types::{DataType, Datum};

/// Custom plans of one statement.
const CUSTOM_PLANS_MAX: usize = 8;
/// A value that so many times as many rows have as an average one stands out.
const SKEW_FACTOR_MIN: f64 = 10.0;
/// The generic plan is for a page of about ten to this power rows.
const PAGE_MAGNITUDE: i8 = 2;
/// The class of an unknown range: a good part of the table.
const UNKNOWN_RANGE_CLASS: i8 = 2;

/// A statement's plans for values of other orders of magnitude.
#[derive(Debug, Default)]
pub(crate) struct CustomPlans {
    watched: OnceLock<(Box<[Watched]>, Box<[OfPage]>)>,
    others: Mutex<Vec<(Vec<i8>, Arc<Planned>)>>,
}

/// What a plan does with a parameter, where its value matters.
#[derive(Debug)]
struct Watched {
    table: Oid,
    column: u32,
    test: Test,
    /// The class that the first plan was made for.
    usual: i8,
}

/// Parameters by number, and whether a bound belongs to the range.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Test {
    Equal(usize),
    Between(Option<(usize, bool)>, Option<(usize, bool)>),
}

impl Watched {
    fn new(catalog: &CatalogSnapshot, table: Oid, column: u32, test: Test) -> Option<Watched> {
        let known = catalog.known_of(table, column)?;
        let usual = match test {
            Test::Equal(_) => {
                let most = known.stands_out()?;
                if most < SKEW_FACTOR_MIN * known.average() || most * known.rows < CUSTOM_PLAN_ROWS.get() / SKEW_FACTOR_MIN {
                    return None;
                }
                magnitude(known.average() * known.rows)
            }
            Test::Between(..) => {
                known.distribution.filter(|d| d.bounds.len() > 1 && known.rows >= CUSTOM_PLAN_ROWS.get())?;
                UNKNOWN_RANGE_CLASS
            }
        };
        Some(Watched { table, column, test, usual })
    }

    /// The class of these values.
    fn class(&self, catalog: &CatalogSnapshot, values: &[Datum]) -> i8 {
        let Some(known) = catalog.known_of(self.table, self.column) else { return self.usual };
        match self.test {
            Test::Equal(at) => values.get(at).map_or(self.usual, |value| magnitude(known.equal(value) * known.rows)),
            Test::Between(lower, upper) => {
                let below = |(at, included): (usize, bool)| known.below(values.get(at)?, included);
                let lower = lower.map_or(Some(0.0), |(at, inclusive)| below((at, !inclusive)));
                let upper = upper.map_or(Some(1.0), below);
                match (lower, upper) {
                    (Some(lower), Some(upper)) if upper - lower < 0.005 => 0,
                    (Some(lower), Some(upper)) if upper - lower < 0.05 => 1,
                    _ => UNKNOWN_RANGE_CLASS,
                }
            }
        }
    }
}

/// A parameter that decides how far a plan with a LIMIT reads. The generic plan is for class 0.
#[derive(Debug)]
enum OfPage {
    /// A LIMIT or an OFFSET.
    Count(usize),
    /// The pattern of a LIKE. A search form that was left empty sends one that most rows match.
    Pattern(usize),
}

impl OfPage {
    fn all(plan: &Plan) -> Box<[OfPage]> {
        let (mut found, mut has_limit) = (Vec::new(), false);
        let _ = walk::any_node(plan, &mut |node| {
            match &node.node {
                Node::Limit { limit, offset, .. } => {
                    has_limit = true;
                    found.extend(limit.iter().chain(offset).filter_map(parameter).map(OfPage::Count));
                }
                Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } => {
                    found.extend(conditions(scan).iter().filter_map(OfPage::pattern))
                }
                _ => {}
            }
            false
        });
        if has_limit { found.into() } else { Box::default() }
    }

    fn pattern(condition: &Expr) -> Option<OfPage> {
        let Expr::Call { function, args, .. } = condition else { return None };
        parameter(args.get(1).filter(|_| function.0.name.ends_with("like"))?).map(OfPage::Pattern)
    }

    fn class(&self, values: &[Datum]) -> i8 {
        let is_short = |pattern: &str| pattern.chars().filter(|c| !matches!(c, '%' | '_')).nth(1).is_none();
        match self {
            OfPage::Count(at) => {
                values.get(*at).and_then(Datum::as_i64).map_or(0, |count| (magnitude(count as f64) - PAGE_MAGNITUDE).max(0))
            }
            OfPage::Pattern(at) => values.get(*at).and_then(Datum::as_str).map_or(0, |pattern| i8::from(is_short(pattern))),
        }
    }
}

/// Powers of ten.
fn magnitude(rows: f64) -> i8 {
    rows.max(1.0).log10().round() as i8
}

/// The parameter that an expression is, perhaps widened.
fn parameter(e: &Expr) -> Option<usize> {
    match e {
        Expr::Param { index, .. } => Some(*index),
        Expr::Cast { input, .. } => parameter(input),
        _ => None,
    }
}

/// Parameters of a plan whose values matter.
fn watched(plan: &Plan, catalog: &CatalogSnapshot) -> Box<[Watched]> {
    let mut found: Vec<(Oid, u32, Test)> = vec![];
    let _ = walk::any_node(plan, &mut |node| {
        if let Node::Scan(scan) | Node::LookupJoin { lookup: scan, .. } = &node.node {
            tests(scan, &mut found);
        }
        false
    });
    found.into_iter().filter_map(|(table, column, test)| Watched::new(catalog, table, column, test)).collect()
}

fn conditions(scan: &Scan) -> &[Expr] {
    match &scan.filter {
        Some(Expr::And(all)) => all,
        Some(one) => std::slice::from_ref(one),
        None => &[],
    }
}

fn tests(scan: &Scan, out: &mut Vec<(Oid, u32, Test)>) {
    let (table, Some(descriptor)) = (scan.table.id, scan.table.table()) else { return };
    let Some(index) = descriptor.all_indexes().find(|index| index.id == scan.index) else { return };
    let keys = index.stored_keys();
    let mut add = |column: u32, test: Test| {
        if column != PARTITION_NUMBER && !out.contains(&(table, column, test)) {
            out.push((table, column, test));
        }
    };
    for range in &scan.ranges {
        for (key, e) in keys.iter().zip(&range.equal) {
            parameter(e).into_iter().for_each(|at| add(key.column, Test::Equal(at)));
        }
        let bound = |bound: &Option<(Expr, bool)>| bound.as_ref().and_then(|(e, inclusive)| Some((parameter(e)?, *inclusive)));
        let (lower, upper) = (bound(&range.lower), bound(&range.upper));
        // Behind other keys a range is short anyway.
        let leading = keys.iter().take(range.equal.len()).all(|key| key.column == PARTITION_NUMBER);
        if let (true, Some(key)) = (leading && (lower.is_some() || upper.is_some()), keys.get(range.equal.len())) {
            add(key.column, Test::Between(lower, upper));
        }
    }
    for condition in conditions(scan) {
        let Expr::Call { function, args, .. } = condition else { continue };
        let ([Expr::Column { ordinal, .. }, value], Some(kind)) = (&args[..], comparison(*function)) else { continue };
        let (Some(at), Some(column)) = (parameter(value), scan.columns.get(*ordinal)) else { continue };
        match kind {
            ComparisonKind::Eq => add(*column, Test::Equal(at)),
            ComparisonKind::Ne => {}
            ComparisonKind::Lt | ComparisonKind::Le => add(*column, Test::Between(None, Some((at, kind == ComparisonKind::Le)))),
            ComparisonKind::Gt | ComparisonKind::Ge => add(*column, Test::Between(Some((at, kind == ComparisonKind::Ge)), None)),
        }
    }
}

impl Session {
    /// Another plan of the statement that fits these values better; `None`: the first does.
    pub(in crate::session) async fn fitting(
        &mut self,
        planned: &Arc<Planned>,
        parsed: &Parsed,
        declared: &[Option<DataType>],
        values: &Arc<[Datum]>,
    ) -> Result<Option<Arc<Planned>>> {
        if values.is_empty() || !planned.prepared.cacheable {
            return Ok(None);
        }
        let known = planned.custom_plans.watched.get();
        if known.is_some_and(|(watched, of_page)| watched.is_empty() && of_page.is_empty()) {
            return Ok(None);
        }
        let catalog = self.catalog().await?;
        let plan = &planned.prepared.plan;
        let (watched, of_page) = planned.custom_plans.watched.get_or_init(|| (watched(plan, &catalog), OfPage::all(plan)));
        let classes = watched.iter().map(|one| one.class(&catalog, values));
        let classes: Vec<i8> = classes.chain(of_page.iter().map(|one| one.class(values))).collect();
        if classes.iter().copied().eq(watched.iter().map(|one| one.usual).chain(of_page.iter().map(|_| 0))) {
            return Ok(None);
        }
        let find = |others: &[(Vec<i8>, Arc<Planned>)]| others.iter().find(|(of, _)| *of == classes).map(|(_, other)| other.clone());
        {
            let others = planned.custom_plans.others.lock();
            let found = find(&others);
            if found.is_some() || others.len() >= CUSTOM_PLANS_MAX {
                return Ok(found);
            }
        }
        let other = Arc::new(Box::pin(self.plan_anew(&catalog, parsed, declared, Some(self.env.role), values)).await?);
        planned.custom_plans.others.lock().push((classes, other.clone()));
        Ok(Some(other))
    }
}
