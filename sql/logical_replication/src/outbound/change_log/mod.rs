//! The changes that writers record, in the order of their commits.
//!
//! ```text
//!   format      a record: all that a consumer needs, without the catalog
//!   recorder    turns the changes of a table's rows into records
//!   writer      records that are about no row, and the label of a commit
//!   sequencer   gives committed transactions their LSNs, and trims the log
//!   reader      reads transactions from a position
//!   decoder     turns records into the messages that a consumer has asked for
//! ```
//! **(O1) A slot's stream has every recorded change once, in the order of the writes within a transaction, and transactions in the order of their
//! positions (O2).** A transaction is sent only when the log has its LSN, so every stream gives it the same one.
//!
//! **(O4) The transactions below a slot's first LSN are those of its snapshot.** A commit with records holds a weak lock of its database until its
//! position is past, and the snapshot is taken under the conflicting lock (G4).

mod decoder;
mod format;
mod reader;
mod recorder;
mod sequencer;
mod writer;

pub use self::format::Change;
pub(super) use self::reader::LogReader;
pub use self::recorder::{Recorders, levels_within};
pub use self::sequencer::{commit_lock, current_position, extend, has_begun, snapshot_now, start_at_snapshot, translate, trim};
pub use self::writer::{SentMessages, emit_message, record, seal};
