//! `pg_config`: how this binary was built and where it is installed.
//!
//! PostgreSQL's other rows name the directories and C compiler flags for building extensions, which Meridian does not have.

use super::cells::{Row, row};
use crate::functions::version_text;
use crate::types::release::Release;

pub(crate) fn rows() -> Vec<Row> {
    let directory = std::env::current_exe().ok().and_then(|binary| Some(binary.parent()?.display().to_string()));
    directory.map(|directory| row!["BINDIR", directory]).into_iter().chain([row!["VERSION", version_text(Release::current())]]).collect()
}
