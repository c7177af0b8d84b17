//! Sessions that no client has opened, and sinks for their results. Jobs use them (`meridian_sql_job_handlers`).

mod discard;
mod job_session;
mod text_rows;

pub use discard::Discard;
pub use job_session::{job_pid, open_session, storable_error, table_name};
pub use text_rows::TextRows;
