//! `meridian_sql`: sessions, with the simple and the extended protocol.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::Entropy;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::api::{Executed, Field, Format, ResultSink, SessionStart, StatementDescription, TransactionStatus};
use meridian_sql::session::{Database, Session};
use meridian_sql::types::{DataType, Datum, Io, to_text};

use crate::{in_simulated_time, transactions};

has_fields! {
    SessionStart { user: String, database: String, parameters: Vec<(String, String)>, client: String, facts: Vec<(&'static str, String)> }
    Field { name: String, table: u32, column: i16, ty: DataType, typmod: i32, format: Format }
    StatementDescription { parameters: Vec<DataType>, fields: Option<Arc<[Field]>> }
}

has_variants! {
    Format { Text, Binary }
    Executed { Complete, Suspended }
    TransactionStatus { Idle, InTransaction, Failed }
}

pub const CREATE_ITEM: &str = "CREATE TABLE item (id int PRIMARY KEY, name text NOT NULL)";

/// A sink of an outside program. It keeps values as text, and has only the required methods.
#[derive(Default)]
struct Values {
    texts: Vec<String>,
    mark: usize,
}

#[async_trait]
impl ResultSink for Values {
    async fn begin(&mut self, _fields: &Arc<[Field]>) -> Result<()> {
        Ok(())
    }
    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        self.texts.extend(datums.iter().map(|datum| to_text(datum, datum.natural_type(), io)));
        Ok(())
    }
    async fn empty_rows(&mut self, _count: usize) -> Result<()> {
        Ok(())
    }
    async fn complete(&mut self, _tag: &str) -> Result<()> {
        Ok(())
    }
    async fn empty(&mut self) -> Result<()> {
        Ok(())
    }
    async fn notice(&mut self, _severity: &'static str, _notice: &SqlError) -> Result<()> {
        Ok(())
    }
    async fn copy_out(&mut self, _binary: bool, _columns: usize) -> Result<()> {
        Err(SqlError::unsupported("COPY"))
    }
    async fn copy_data(&mut self, _data: Bytes) -> Result<()> {
        Ok(())
    }
    async fn copy_done(&mut self) -> Result<()> {
        Ok(())
    }
    async fn copy_in(&mut self, _binary: bool, _columns: usize) -> Result<()> {
        Err(SqlError::unsupported("COPY"))
    }
    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Ok(None)
    }
    fn mark(&mut self) {
        self.mark = self.texts.len();
    }
    fn rewind(&mut self) -> bool {
        self.texts.truncate(self.mark);
        true
    }
}

pub async fn start(spill_dir: &Path) -> Arc<Database> {
    let database = Database::new(transactions::start(), Entropy::seeded(8), spill_dir.to_owned());
    database.bootstrap().await.unwrap();
    database
}

pub async fn open(database: &Arc<Database>) -> Session {
    let start = SessionStart { user: "root".to_owned(), database: "defaultdb".to_owned(), ..SessionStart::default() };
    Session::open(database.clone(), start, 1).await.unwrap()
}

/// The values of all rows of the result.
pub async fn query(session: &mut Session, sql: &str) -> Result<Vec<String>> {
    let mut values = Values::default();
    session.simple_query(sql, &mut values).await?;
    Ok(values.texts)
}

#[test]
fn a_session_runs_queries_and_reports_errors() {
    in_simulated_time(|| async {
        let directory = tempfile::tempdir().unwrap();
        let mut session = open(&start(directory.path()).await).await;
        query(&mut session, CREATE_ITEM).await.unwrap();
        query(&mut session, "INSERT INTO item VALUES (1, 'saw'), (2, 'nail')").await.unwrap();
        let duplicate = query(&mut session, "INSERT INTO item VALUES (1, 'axe')").await.unwrap_err();
        assert_eq!(duplicate.code.as_str(), SqlState::UNIQUE_VIOLATION.as_str());
        assert_eq!(duplicate.more.unwrap().constraint.as_deref(), Some("item_pkey"));
        query(&mut session, "BEGIN; DELETE FROM item").await.unwrap();
        assert_eq!(session.status(), TransactionStatus::InTransaction);
        query(&mut session, "ROLLBACK").await.unwrap();
        assert_eq!(query(&mut session, "SELECT * FROM item ORDER BY id").await.unwrap(), ["1", "saw", "2", "nail"]);
        session.close().await;
    });
}

#[test]
fn a_session_runs_a_prepared_statement() {
    in_simulated_time(|| async {
        let directory = tempfile::tempdir().unwrap();
        let mut session = open(&start(directory.path()).await).await;
        session.parse("next", "SELECT $1 + 1 AS next", &[DataType::INT4.0]).await.unwrap();
        let description = session.describe_statement("next").await.unwrap();
        assert_eq!(description.parameters, [DataType::INT4]);
        assert_eq!(description.fields.unwrap()[0].name, "next");
        let mut values = Values::default();
        session.bind("", "next", &[], &[Some(Bytes::from("41"))], &[]).await.unwrap();
        assert_eq!(session.execute("", 0, true, &mut values).await.unwrap(), Executed::Complete);
        session.sync(&mut values).await.unwrap();
        assert_eq!(values.texts, ["42"]);
        session.close_statement("next");
        session.close().await;
    });
}
