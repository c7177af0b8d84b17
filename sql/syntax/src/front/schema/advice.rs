//! What a schema tells PostgreSQL's storage: `SET STORAGE`, `CLUSTER ON`, `REPLICA IDENTITY`, … It changes nothing here, which a notice
//! says, and is kept for who dumps the schema.

use sqlparser::tokenizer::Token;

use super::parts::{name_list, parameters};
use crate::error::Result;
use crate::front::tokens::Reader;

/// Something that has no effect.
#[derive(Clone, Debug)]
pub struct Advice {
    /// The words that the notice names.
    pub words: String,
    /// What of it is kept.
    pub kept: Kept,
}

/// What is kept of an [`Advice`].
#[derive(Clone, Debug)]
pub enum Kept {
    /// Nothing.
    Nothing,
    /// `SET STATISTICS n` of an index's column, which is named by its number, from 1.
    Statistics(i64, i64),
    /// `SET STORAGE word`
    Storage(String),
    /// `SET COMPRESSION word`
    Compression(String),
    /// `CLUSTER ON index`; `None`: SET WITHOUT CLUSTER.
    Cluster(Option<String>),
    /// `REPLICA IDENTITY`
    ReplicaIdentity(Identifying),
    /// `SET (name = value, …)` of a column.
    Options(Vec<(String, String)>),
    /// `RESET (name, …)` of a column.
    ResetOptions(Vec<String>),
}

/// By what a subscriber would know a row.
#[derive(Clone, Debug)]
pub enum Identifying {
    /// DEFAULT
    Default,
    /// FULL
    Full,
    /// NOTHING
    Nothing,
    /// USING INDEX
    Index(String),
}

impl Advice {
    /// Words of which nothing is kept.
    pub(crate) fn idle(words: impl Into<String>) -> Advice {
        Advice { words: words.into(), kept: Kept::Nothing }
    }

    fn of(words: &str, kept: Kept) -> Advice {
        Advice { words: words.to_owned(), kept }
    }
}

/// What stands after `CLUSTER`.
pub(super) fn cluster_on(r: &mut Reader<'_>) -> Result<Advice> {
    r.expect(&["on"])?;
    Ok(Advice::of("CLUSTER ON", Kept::Cluster(Some(r.name()?))))
}

/// `SET WITHOUT CLUSTER`
pub(super) fn without_cluster() -> Advice {
    Advice::of("SET WITHOUT CLUSTER", Kept::Cluster(None))
}

/// What stands after `REPLICA`.
pub(super) fn replica_identity(r: &mut Reader<'_>) -> Result<Advice> {
    r.expect(&["identity"])?;
    let by = if r.accept(&["default"]) {
        Identifying::Default
    } else if r.accept(&["full"]) {
        Identifying::Full
    } else if r.accept(&["nothing"]) {
        Identifying::Nothing
    } else {
        r.expect(&["using", "index"])?;
        Identifying::Index(r.name()?)
    };
    Ok(Advice::of("REPLICA IDENTITY", Kept::ReplicaIdentity(by)))
}

/// What stands after the number of a column in `ALTER INDEX … ALTER COLUMN`.
pub(super) fn of_index_column(r: &mut Reader<'_>, column: i64) -> Result<Advice> {
    r.expect(&["set", "statistics"])?;
    Ok(Advice::of("ALTER COLUMN … SET STATISTICS", Kept::Statistics(column, r.integer()?)))
}

/// `SET STORAGE`, `SET COMPRESSION`, `SET (…)`, after the word SET; `None`: it says something else.
pub(super) fn of_column(r: &mut Reader<'_>) -> Result<Option<Advice>> {
    if r.peek() == Some(&Token::LParen) {
        return Ok(Some(Advice::of("ALTER COLUMN … SET", Kept::Options(parameters(r)?))));
    }
    Ok(Some(if r.accept(&["storage"]) {
        Advice::of("ALTER COLUMN … SET STORAGE", Kept::Storage(if r.accept(&["default"]) { "default".into() } else { r.name()? }))
    } else if r.accept(&["compression"]) {
        Advice::of("ALTER COLUMN … SET COMPRESSION", Kept::Compression(r.name()?))
    } else {
        return Ok(None);
    }))
}

/// What stands after `ALTER COLUMN … RESET`.
pub(super) fn reset_of_column(r: &mut Reader<'_>) -> Result<Advice> {
    Ok(Advice::of("ALTER COLUMN … RESET", Kept::ResetOptions(name_list(r)?)))
}
