//! Figures. Units are PostgreSQL's: a sequential page read is about 1; here a round to a range is the dear thing.

use crate::plan::expr::Expr;

/// Rows of a table that nothing is known of.
pub(super) const UNKNOWN_ROWS: f64 = crate::catalog::growth::DEFAULT_ROWS as f64;
/// One round of requests to ranges.
pub(super) const ROUND: f64 = 4.0;
/// A round to another region: some 50 ms, in which a node reads about 100,000 index entries.
pub(super) const TRIP: f64 = 1000.0;
/// Reading one index entry.
pub(super) const ENTRY: f64 = 0.01;
/// Reading one row of many in columns.
const COLUMN: f64 = 0.002;
/// So many rows are in memory as columns, most likely. Of others it is less certain: columns that no scan reads for half an hour are evicted.
const COLUMNS_KEPT: f64 = 500_000.0;
const COLUMN_LATER: f64 = 0.005;
/// Rows from which on a scan reads columns.
pub(super) const COLUMNS_FROM: f64 = 2_000.0;
/// Looking at a condition in columns.
pub(super) const COLUMN_CONDITION: f64 = 0.0003;
/// What a row costs more where rows are locked as they are read: it comes from no column.
pub(super) const LOCKED: f64 = 0.015;
/// Fetching one row by primary key, in a batch.
pub(super) const FETCH: f64 = 0.05;
/// One more point in a batched lookup.
pub(super) const LOOKUP: f64 = 0.05;
/// One more span in a batched lookup: an iterator, a mark in the timestamp cache and a digest of its own.
pub(super) const LOOKUP_SPAN: f64 = 0.3;
/// Handling one row in an operator.
pub(super) const ROW: f64 = 0.01;
/// Taking one row into the table of a hash join.
const BUILD: f64 = 0.003;
/// Looking for the partners of one there.
const PROBE: f64 = 0.0015;
/// Evaluating one condition.
pub(super) const CONDITION: f64 = 0.0025;
/// Branches of an OR that cost as much as one condition.
const BRANCHES_PER_CONDITION: usize = 2;
/// Such a share of its rows a scan in the wanted order may read in vain, before the first that passes its filter.
pub(super) const UNEVEN: f64 = 0.04;
/// Comparing a row with the last of the best ones so far.
const TOP_ROW: f64 = 0.003;
/// Reading one element of a vector and adding it to a distance.
const ELEMENT: f64 = 0.00005;

/// The conditions that a row is tested with. A long OR counts by its branches.
pub(super) fn conditions<'a>(preds: impl IntoIterator<Item = &'a Expr>) -> f64 {
    preds
        .into_iter()
        .map(|pred| if let Expr::Or(branches) = pred { (branches.len() / BRANCHES_PER_CONDITION).max(1) } else { 1 })
        .sum::<usize>() as f64
}

/// The distance of one stored vector.
pub(super) fn distance(dimensions: usize) -> f64 {
    dimensions as f64 * ELEMENT
}

/// Finding and sorting the first `taken` of `rows` rows.
pub(super) fn first_of_sorted(rows: f64, taken: f64) -> f64 {
    rows * TOP_ROW + sort(taken.min(rows))
}

/// One more look-up of this kind in a batch.
pub(super) fn lookup(unique: bool) -> f64 {
    if unique { LOOKUP } else { LOOKUP_SPAN }
}

/// Whether a hash join of so many rows is better turned around: the smaller side becomes the table.
pub(super) fn turns(left: f64, right: f64) -> bool {
    right > left * 2.0
}

/// Finding the partners of `left` rows among `right` ones. `may_turn`: either side may become the table.
pub(super) fn hash(left: f64, right: f64, may_turn: bool) -> f64 {
    let (probing, table) = if may_turn && turns(left, right) { (right, left) } else { (left, right) };
    table * BUILD + probing * PROBE
}

/// Reading so many neighbouring rows in columns.
pub(super) fn columns(rows: f64) -> f64 {
    rows.min(COLUMNS_KEPT) * COLUMN + (rows - COLUMNS_KEPT).max(0.0) * COLUMN_LATER
}

/// How many elements an array expression has, as far as can be seen.
pub(super) fn array_length(array: &Expr) -> f64 {
    match array {
        Expr::Const { value: crate::types::Datum::Array(a), .. } => a.elements.len() as f64,
        Expr::Array { elements, .. } => elements.len() as f64,
        _ => 10.0,
    }
}

/// The cost of sorting.
pub(super) fn sort(rows: f64) -> f64 {
    rows.max(2.0) * rows.max(2.0).log2() * 0.01
}

/// A LIMIT that is a number.
pub(super) fn constant_count(e: &Expr) -> Option<f64> {
    match e {
        Expr::Const { value: crate::types::Datum::Int8(n), .. } => Some(*n as f64),
        _ => None,
    }
}
