//! An OR whose branches test the same columns in the same way, as one list of spans.
//!
//! ```text
//!   (a, b) IN ((1, 2), (3, 4))                  a = [1, 3], b = [2, 4]
//!   a BETWEEN 1 AND 5 OR a BETWEEN 8 AND 9      a >= [1, 8], a <= [5, 9]
//! ```
//! The executor makes a span of the values at each position, then sorts and merges the spans. So a list of any length is one scan.

use super::access::{Range, Request, Sarg, Test};
use super::fold::fold;
use crate::catalog::descriptor::{PARTITION_NUMBER, TableDescriptor};
use crate::plan::expr::Expr;
use crate::plan::logical::has_subquery;

/// How a column is compared with a value. A bound may include that value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Comparison {
    Equal,
    Lower(bool),
    Upper(bool),
}

/// A comparison that every branch has.
#[derive(Debug)]
struct CommonTest {
    column: u32,
    comparison: Comparison,
    /// One for each branch.
    values: Vec<Expr>,
}

/// What all branches of an OR have in common.
#[derive(Debug)]
pub(super) struct Alternatives {
    /// The position of the OR among the conditions.
    pub pred: usize,
    /// The number of its branches.
    pub count: usize,
    tests: Vec<CommonTest>,
    /// The branches have nothing but these tests.
    is_exact: bool,
}

/// What an index can use of the conditions of one branch.
pub(super) struct Branch {
    pub sargs: Vec<Sarg>,
    /// The branch says no more than these.
    pub is_exact: bool,
}

/// The tests that bound the keys of an index.
pub(super) struct KeyTests<'a> {
    pub of: &'a Alternatives,
    equal: Vec<&'a CommonTest>,
    bounds: Vec<&'a CommonTest>,
}

fn comparison(sarg: &Sarg) -> Option<(u32, Comparison, &Expr)> {
    let (comparison, value) = match &sarg.test {
        Test::Equal(value) => (Comparison::Equal, value),
        Test::Lower(value, inclusive) => (Comparison::Lower(*inclusive), value),
        Test::Upper(value, inclusive) => (Comparison::Upper(*inclusive), value),
        Test::In(_) | Test::Null => return None,
    };
    (sarg.locale.is_none() && sarg.column != PARTITION_NUMBER && !has_subquery(value)).then_some((sarg.column, comparison, value))
}

impl CommonTest {
    fn array(&self, request: &Request<'_>, table: &TableDescriptor) -> Expr {
        let element = table.column(self.column).map_or(crate::types::DataType::TEXT, |column| column.ty);
        fold(Expr::Array { elements: self.values.clone(), element, nested: false }, request.cx)
    }
}

impl Alternatives {
    /// `None` if the branches have no test in common.
    pub fn of(table: &TableDescriptor, pred: usize, branches: &[Branch]) -> Option<Alternatives> {
        let mut tests: Vec<CommonTest> = Vec::new();
        for (column, kind, _) in branches.first()?.sargs.iter().filter_map(comparison) {
            let has_array = table.column(column).is_some_and(|column| column.ty.array_type().is_some());
            if !has_array || tests.iter().any(|test| (test.column, test.comparison) == (column, kind)) {
                continue;
            }
            let value = |branch: &Branch| {
                branch.sargs.iter().filter_map(comparison).find(|own| (own.0, own.1) == (column, kind)).map(|own| own.2.clone())
            };
            let values = branches.iter().map(value).collect::<Option<Vec<Expr>>>();
            tests.extend(values.map(|values| CommonTest { column, comparison: kind, values }));
        }
        let is_exact = branches.iter().all(|branch| branch.is_exact && branch.sargs.len() == tests.len());
        (!tests.is_empty()).then_some(Alternatives { pred, count: branches.len(), tests, is_exact })
    }

    /// Each column that all branches set equal to a value, with the array of those values.
    pub fn lists<'a>(&'a self, request: &'a Request<'_>, table: &'a TableDescriptor) -> impl Iterator<Item = (u32, Expr)> + 'a {
        self.tests.iter().filter(|test| test.comparison == Comparison::Equal).map(|test| (test.column, test.array(request, table)))
    }

    /// The tests for the next keys of an index, if they say more than a list of one column. `keys`: each column, and whether it can have bounds.
    pub fn for_keys(&self, keys: impl Iterator<Item = (u32, bool)>) -> Option<KeyTests<'_>> {
        let mut found = KeyTests { of: self, equal: Vec::new(), bounds: Vec::new() };
        for (column, takes_bounds) in keys {
            let find =
                |is_wanted: fn(Comparison) -> bool| self.tests.iter().find(|test| test.column == column && is_wanted(test.comparison));
            if let Some(test) = find(|kind| kind == Comparison::Equal) {
                // An index may have a column twice.
                if found.equal.iter().any(|earlier| earlier.column == column) {
                    break;
                }
                found.equal.push(test);
                continue;
            }
            if takes_bounds {
                found.bounds.extend(find(|kind| matches!(kind, Comparison::Lower(_))));
                found.bounds.extend(find(|kind| matches!(kind, Comparison::Upper(_))));
            }
            break;
        }
        (found.equal.len() > 1 || !found.bounds.is_empty()).then_some(found)
    }
}

/// The lower and the upper bound of a column.
type Bounds = (Option<(Expr, bool)>, Option<(Expr, bool)>);

impl KeyTests<'_> {
    /// Whether the spans have just the rows that pass the OR.
    pub fn are_exact(&self) -> bool {
        self.of.is_exact && self.equal.len() + self.bounds.len() == self.of.tests.len()
    }

    pub fn equal_columns(&self) -> impl Iterator<Item = u32> {
        self.equal.iter().map(|test| test.column)
    }

    /// The column with bounds, and those of each branch.
    pub fn bounds_of_branches(&self) -> Option<(u32, impl Iterator<Item = Bounds>)> {
        Some((self.bounds.first()?.column, (0..self.of.count).map(|at| self.bounds_with(|test| test.values[at].clone()))))
    }

    fn bounds_with(&self, value: impl Fn(&CommonTest) -> Expr) -> Bounds {
        let mut bounds = (None, None);
        for test in &self.bounds {
            match test.comparison {
                Comparison::Lower(inclusive) => bounds.0 = Some((value(test), inclusive)),
                Comparison::Upper(inclusive) => bounds.1 = Some((value(test), inclusive)),
                Comparison::Equal => {}
            }
        }
        bounds
    }

    /// Continues a range with the lists.
    pub fn add_to(&self, range: &mut Range, request: &Request<'_>, table: &TableDescriptor) {
        range.lists_from = Some(range.equal.len());
        range.equal.extend(self.equal.iter().map(|test| test.array(request, table)));
        (range.lower, range.upper) = self.bounds_with(|test| test.array(request, table));
    }
}
