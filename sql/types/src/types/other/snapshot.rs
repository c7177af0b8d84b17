//! `pg_snapshot` and `txid_snapshot`: which transactions a snapshot sees, as `xmin:xmax:xip,…`.

use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;

/// Transactions below `xmin` are seen, from `xmax` on they are not, and of those between all but `running`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Snapshot {
    pub xmin: u64,
    pub xmax: u64,
    /// Ascending.
    pub running: Vec<u64>,
}

impl Snapshot {
    /// Reads `10:20:10,14,15`.
    ///
    /// # Errors
    /// `22P02`
    pub(crate) fn parse(text: &str, ty: &str) -> Result<Snapshot> {
        let read = || {
            let number =
                |s: &str| s.parse::<u64>().ok().filter(|n| (1..=i64::MAX as u64).contains(n) && s.bytes().all(|b| b.is_ascii_digit()));
            let mut parts = text.splitn(3, ':');
            let (xmin, xmax, list) = (number(parts.next()?)?, number(parts.next()?)?, parts.next()?);
            let mut running: Vec<u64> = Vec::new();
            for item in list.split(',').filter(|_| !list.is_empty()) {
                let id = number(item)?;
                if id < xmin || id >= xmax || running.last().is_some_and(|last| *last > id) {
                    return None;
                }
                if running.last() != Some(&id) {
                    running.push(id);
                }
            }
            (xmin <= xmax).then_some(Snapshot { xmin, xmax, running })
        };
        read().ok_or_else(|| crate::types::text_io::bad_syntax(ty, text))
    }
    /// Appends the text form.
    pub(crate) fn write(&self, out: &mut String) {
        let running: Vec<String> = self.running.iter().map(u64::to_string).collect();
        out.push_str(&format!("{}:{}:{}", self.xmin, self.xmax, running.join(",")));
    }
    /// Whether the snapshot sees what a transaction did.
    pub fn sees(&self, id: u64) -> bool {
        id < self.xmin || id < self.xmax && self.running.binary_search(&id).is_err()
    }
    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.running.len() as i32).to_be_bytes());
        for id in [self.xmin, self.xmax].iter().chain(&self.running) {
            out.extend_from_slice(&id.to_be_bytes());
        }
    }
    pub(super) fn read_binary(c: &mut Cursor<'_>) -> Result<Snapshot> {
        let bad = || SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, "invalid external pg_snapshot data");
        let count = usize::try_from(c.i32()?).map_err(|_| bad())?;
        let (xmin, xmax) = (c.i64()? as u64, c.i64()? as u64);
        let running: Vec<u64> =
            c.take(count.checked_mul(8).ok_or_else(bad)?)?.as_chunks::<8>().0.iter().map(|b| u64::from_be_bytes(*b)).collect();
        let fits = xmin > 0 && xmin <= xmax && running.is_sorted() && running.iter().all(|id| (xmin..xmax).contains(id));
        if fits { Ok(Snapshot { xmin, xmax, running }) } else { Err(bad()) }
    }
}
