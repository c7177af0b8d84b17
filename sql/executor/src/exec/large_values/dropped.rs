//! Removes the chunks of dropped columns. The references stay in the rows until those are next written, as dropped values do.

use meridian_storage::mvcc::Direction;
use meridian_txn::api::{Columns, Scan};

use crate::catalog::descriptor::TableDescriptor;
use crate::catalog::large_values::{parse_chunk_key, spans};
use crate::error::Result;
use crate::exec::context::ExecContext;
use crate::exec::scan::span_pages::SpanPages;

/// Deletes the chunks of the columns that `table` does not have. The caller keeps writers of the table out.
pub async fn remove_chunks(table: &TableDescriptor, cx: &mut ExecContext<'_>) -> Result<()> {
    for span in spans(table) {
        let (direction, columns) = (Direction::Forward, Columns::Existence);
        let mut pages = SpanPages::all([Scan { span, direction, columns, limit_rows: 0, limit_bytes: 0, program: None, lock: None }]);
        while let Some((_, page)) = pages.next(cx).await? {
            for (key, _) in &page.rows {
                if parse_chunk_key(table, key).is_some_and(|(_, column, _)| table.column(column).is_none()) {
                    // The key is a slice of the page.
                    cx.delete(key.to_vec().into())?;
                }
            }
        }
    }
    Ok(())
}
