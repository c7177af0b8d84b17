//! A scan that locks rows takes a trip for each span in another region. Here one round finds the rows of all spans, and a second one locks them by key.

use meridian_clock::thresholds::{BATCHED_SPANS, PAGE_WRITE_ROWS};
use meridian_storage::Span;
use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Scan as KvScan};

use super::Access;
use super::ranges::Stretch;
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::plan::node::Scan;

/// A longer span is locked page by page.
const SPAN_ROWS_MAX: u64 = 256;
const SPAN_BYTES_MAX: u64 = 64 << 10;

/// The read that lists the entries of a short span.
pub(in crate::exec) fn listing(span: Span, columns: Columns) -> KvScan {
    KvScan {
        span,
        direction: Direction::Forward,
        columns,
        limit_rows: SPAN_ROWS_MAX,
        limit_bytes: SPAN_BYTES_MAX,
        program: None,
        lock: None,
    }
}

/// Whether a scan locks every row of so many far spans that two rounds are fewer. A large `estimate` of rows is left to page writes.
pub(super) fn saves_trips(scan: &Scan, estimate: f64, access: &Access, stretches: &[Stretch], cx: &ExecContext<'_>) -> bool {
    let locks_all = scan.lock.is_some() && scan.filter.is_none() && scan.limit.is_none() && !cx.pace.locked_above;
    let mut far =
        stretches.iter().filter(|stretch| matches!(stretch, Stretch::Span(_)) && cx.txn.topology().is_in_other_region(stretch.start()));
    locks_all && estimate < PAGE_WRITE_ROWS.get() as f64 && access.layout.primary && stretches.len() > 2 && far.nth(2).is_some()
}

/// The same rows, with each short span replaced by the keys in it. After `BATCHED_SPANS` spans the rest stays as it is.
pub(super) async fn as_points(mut stretches: Vec<Stretch>, cx: &mut ExecContext<'_>) -> Result<Vec<Stretch>> {
    let (rest, mut found) = (stretches.split_off(stretches.len().min(BATCHED_SPANS.get())), Vec::new());
    for page in cx.scan_many(stretches.into_iter().map(|stretch| listing(stretch.into_span(), Columns::Existence)).collect()).await? {
        found.extend(page.rows.into_iter().map(|(key, _)| Stretch::Point(key)).chain(page.resume.map(Stretch::Span)));
    }
    found.extend(rest);
    Ok(found)
}
