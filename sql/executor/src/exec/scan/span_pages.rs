//! Reads spans page by page. Each round reads the next page of all unfinished spans, so they share its trip.

use meridian_txn::api::{Page, Scan};

use crate::error::Result;
use crate::exec::context::ExecContext;

/// How much of each span is read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Amount {
    All,
    FirstRows,
    FirstPage,
}

pub(in crate::exec) struct SpanPages {
    amount: Amount,
    /// The scans of the next round, each with the caller's number for it.
    unread: Vec<(usize, Scan)>,
    /// The scans of the last round whose pages have not been returned, and those pages.
    round: std::iter::Zip<std::vec::IntoIter<(usize, Scan)>, std::vec::IntoIter<Page>>,
}

impl SpanPages {
    fn new(amount: Amount, unread: Vec<(usize, Scan)>) -> Self {
        SpanPages { amount, unread, round: Vec::new().into_iter().zip(Vec::new()) }
    }

    /// All rows. The limits of a scan are those of its pages.
    pub fn all(scans: impl IntoIterator<Item = Scan>) -> Self {
        Self::new(Amount::All, scans.into_iter().enumerate().collect())
    }

    /// The first `limit_rows` rows of each scan; all, if that is 0.
    pub fn firsts(scans: impl IntoIterator<Item = (usize, Scan)>) -> Self {
        Self::new(Amount::FirstRows, scans.into_iter().collect())
    }

    /// One page of each scan, in order.
    pub fn first_pages(scans: impl IntoIterator<Item = Scan>) -> Self {
        Self::new(Amount::FirstPage, scans.into_iter().enumerate().collect())
    }

    /// The next page, with the number of its scan. It may be empty before the end of its span.
    pub async fn next(&mut self, cx: &mut ExecContext<'_>) -> Result<Option<(usize, Page)>> {
        if self.round.len() == 0 && !self.unread.is_empty() {
            let pages = cx.scan_many(self.unread.iter().map(|(_, scan)| scan.clone()).collect()).await?;
            self.round = std::mem::take(&mut self.unread).into_iter().zip(pages);
        }
        let Some(((number, scan), page)) = self.round.next() else { return Ok(None) };
        let limit_rows = match self.amount {
            Amount::FirstPage => None,
            Amount::FirstRows if scan.limit_rows > 0 => {
                Some(scan.limit_rows.saturating_sub(page.rows.len() as u64)).filter(|rows| *rows > 0)
            }
            Amount::FirstRows | Amount::All => Some(scan.limit_rows),
        };
        if let Some((span, limit_rows)) = page.resume.as_ref().zip(limit_rows) {
            self.unread.push((number, Scan { span: span.clone(), limit_rows, ..scan }));
            cx.cancel.go_on().await?;
        }
        Ok(Some((number, page)))
    }
}
