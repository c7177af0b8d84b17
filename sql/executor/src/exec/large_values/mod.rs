//! Values that are stored apart from their rows ([`crate::catalog::large_values`]).
//!
//! ```text
//!   chunks   a value as chunks, and back         load    puts the values that a reader wants into the rows that it has read
//!   store    writes and deletes chunks           pages   the same for scans, also for those with a program
//!   unused   the columns that a statement need not load                dropped   removes the chunks of dropped columns
//!   exported the same as `load`, for change streams                   placeholders   loads values that a writer needs after all
//! ```
//! Chunks are written in the transaction of their row, so every snapshot has the chunks that its rows refer to, and no others.
//!
//! **(LV1) A reader gets the value that its version of the row refers to.** Each chunk has the tag of its value. A locking read can return a row that is
//! newer than the snapshot. The tags then differ, and the reader locks the chunks, which returns their newest versions.
//!
//! **(LV2) A writer knows the references of the row that it replaces.** It has read that row under a lock, and [`LargeValues`] has kept them.

pub(crate) mod chunks;
mod dropped;
mod exported;
mod load;
mod pages;
mod placeholders;
mod store;
mod unused;

use std::sync::{Arc, LazyLock};

use meridian_clock::thresholds;
use meridian_storage::Key;
use meridian_storage::row::{ColumnValue, Reference};
use rustc_hash::FxHashMap;

pub use self::dropped::remove_chunks;
pub use self::exported::load_exported;
pub(crate) use self::load::with_values;
pub(super) use self::pages::{PAGE_BYTES, is_incomplete, may_have_references};
pub(super) use self::store::{split_new_row, store};
pub(super) use self::unused::Unused;
use crate::types::{DataType, Datum};

/// What a row has in place of a value that the statement does not use. No column with large values has this kind.
pub(crate) const PLACEHOLDER: ColumnValue<'static> = ColumnValue::Bool(true);

/// References by column id.
type References = Vec<(u32, Reference)>;

/// What one execution knows of large values.
#[derive(Clone, Debug, Default)]
pub(crate) struct LargeValues {
    /// The references of the rows that it has locked and not written yet (LV2).
    locked: FxHashMap<Key, References>,
    /// The columns that get placeholders: in a query, or while an UPDATE or DELETE reads its source.
    pub(in crate::exec) unused: Option<Arc<Unused>>,
    /// Any row has got one.
    pub(in crate::exec) has_placeholders: bool,
    /// Reads leave the references in their rows. The reader loads the values later, a few at a time.
    pub(in crate::exec) defers: bool,
}

/// Whether a value of a column of this type stands for a large one that was not loaded.
pub fn is_placeholder(datum: &Datum, ty: DataType) -> bool {
    matches!(datum, Datum::Bool(_)) && ty.stored() != DataType::BOOL
}

/// The most bytes of a value in a row. Tests lower it with `MERIDIAN_INLINE_BYTES`. Readers do not depend on it.
fn inline_bytes_max() -> usize {
    static OF_TESTS: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MERIDIAN_INLINE_BYTES").ok()?.parse().ok());
    OF_TESTS.unwrap_or(thresholds::INLINE_BYTES.get())
}
