//! Who may connect, and what each role may see.
//!
//! ```text
//!   login            what authentication has to know of a role
//!   admission        whether the role may have a session, and its first settings
//!   cut_off          logins in a region that reaches no other
//!   history_access   who may read the past
//!   redact           removes passwords from statements
//!   error_redaction  removes the values of rows from errors
//!   audit            the audit log
//! ```

pub(super) mod admission;
pub mod audit;
pub(super) mod cut_off;
pub(super) mod error_redaction;
pub(super) mod history_access;
pub mod login;
pub mod redact;
