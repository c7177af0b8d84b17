//! Borders between ranges that somebody asks for. They are noted first: ranges become one where they are small and quiet, but not there.

use bytes::Bytes;
use meridian_replication::span_config::borders::{border_key, border_rows};
use meridian_storage::mvcc::Direction;
use meridian_storage::{Key, Span};

use crate::api::{Columns, Expect, KvError, Scan, TxnOptions};
use crate::{Kv, Txn};

/// Makes a range begin at `key`, for good.
pub async fn split_for_good(kv: &Kv, key: &Key) -> Result<(), KvError> {
    keep_border(kv, key).await?;
    kv.split_at(key.clone()).await
}

/// Notes that a range is to begin at `key`.
pub async fn keep_border(kv: &Kv, key: &Key) -> Result<(), KvError> {
    let mut txn = kv.begin(TxnOptions::default());
    loop {
        match note(txn.as_mut(), border_key(key)).await {
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
            outcome => return outcome,
        }
    }
}

async fn note(txn: &mut Txn, row: Key) -> Result<(), KvError> {
    txn.put(row, Bytes::from_static(&[1]), Expect::AsRead)?;
    txn.commit().await.map(|_| ())
}

/// Takes back what was noted of borders in `span`: ranges may become one there again. Answers how many there were.
pub async fn release_borders(kv: &Kv, span: &Span) -> Result<usize, KvError> {
    let mut txn = kv.begin(TxnOptions::default());
    loop {
        let released = match forget_borders(txn.as_mut(), span).await {
            Ok(count) => txn.commit().await.map(|_| count),
            Err(error) => Err(error),
        };
        match released {
            Err(KvError::Retry { .. } | KvError::Deadlock { .. }) => txn.restart(),
            outcome => return outcome,
        }
    }
}

/// The same as a part of a transaction.
pub async fn forget_borders(txn: &mut Txn, span: &Span) -> Result<usize, KvError> {
    let (mut count, mut rest) = (0, Some(border_rows(span)));
    while let Some(span) = rest {
        let scan = Scan {
            span,
            direction: Direction::Forward,
            columns: Columns::Existence,
            limit_rows: 0,
            limit_bytes: 0,
            program: None,
            lock: None,
        };
        let page = txn.scan(scan).await?;
        for (row, _) in page.rows {
            txn.delete(row)?;
            count += 1;
        }
        rest = page.resume;
    }
    Ok(count)
}
