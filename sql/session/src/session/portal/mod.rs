//! Portals, and the state of cursors. `cursor` has their statements.
//!
//! ```text
//!   portals          those of a session, by name
//!   portal_snapshot  the snapshot that a portal takes at Bind
//!   cursor_marks     their positions at a checkpoint
//!   current_row      WHERE CURRENT OF
//! ```

pub(super) mod current_row;
pub(super) mod cursor_marks;
pub(super) mod portal_snapshot;
pub(super) mod portals;
