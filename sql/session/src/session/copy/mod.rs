//! COPY FROM and COPY TO, to PostgreSQL 15's letter.
//!
//! ```text
//!   options     what the options mean together, and what is refused
//!   columns     which columns are copied
//!   domains     columns that the writer checks, rather than their input function
//!   from        COPY FROM: the statement
//!     input       the file as rows of the table, and where in it an error happened
//!     incoming    bytes → text
//!     lines       text → lines: line ends, quotes, the end marker
//!     fields      a line → fields
//!   to          COPY TO: the statement
//!     outgoing    rows → lines
//!   binary      PostgreSQL's binary format, both ways
//!   file        a file of the server in the client's place
//! ```

mod binary;
mod columns;
mod domains;
mod fields;
mod file;
mod from;
mod incoming;
mod input;
mod lines;
mod options;
mod outgoing;
#[cfg(test)]
mod tests;
mod to;

use self::file::WithFile;
use super::Session;
use super::api::ResultSink;
use super::run::Commit;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::monitor::LongCommand;
use crate::front::{Copy, CopyEnd, CopySource};
use crate::rights::{Rights, predefined};

impl Session {
    pub(super) async fn copy(&mut self, copy: &Copy, commit: Commit, sink: &mut dyn ResultSink) -> Result<()> {
        let db = self.db.clone();
        let mut with_file;
        let sink: &mut dyn ResultSink = match &copy.end {
            CopyEnd::Client => sink,
            CopyEnd::File(name) => {
                self.may_use_files(copy.from).await?;
                let Some(directory) = db.copy_dir.get() else {
                    let message = "COPY to or from a file on the server";
                    return Err(SqlError::unsupported(message).hint("Use \\copy of psql, or start the server with --copy-dir."));
                };
                with_file = WithFile::new(sink, directory, name);
                &mut with_file
            }
            CopyEnd::Program(_) => return Err(SqlError::unsupported("COPY PROGRAM")),
        };
        let progress = self.show_progress(LongCommand::Copy { is_from: copy.from, has_file: matches!(copy.end, CopyEnd::File(_)) }, 0);
        let rows = match &copy.source {
            CopySource::Table(name, columns) if copy.from => self.copy_from(copy, name, columns, sink).await?,
            source => self.copy_to(source, &copy.options, commit, sink).await?,
        };
        drop(progress);
        self.note_rows(rows);
        if commit == Commit::WithStatement {
            self.commit().await?;
        }
        self.send_queued_notices(sink).await?;
        sink.complete(&format!("COPY {rows}")).await
    }

    /// `42501` unless the role may have files of the server.
    async fn may_use_files(&mut self, read: bool) -> Result<()> {
        let catalog = self.catalog_of_rights().await?;
        let (role, name, what) = match read {
            true => (predefined::READ_SERVER_FILES, "pg_read_server_files", "from"),
            false => (predefined::WRITE_SERVER_FILES, "pg_write_server_files", "to"),
        };
        if Rights::new(&catalog, self.database, self.env.role).has(role) {
            return Ok(());
        }
        let message = format!("must be superuser or have privileges of the {name} role to COPY {what} a file");
        let hint = "Anyone can COPY to stdout or from stdin. psql's \\copy command also works for anyone.";
        Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message).hint(hint))
    }
}
