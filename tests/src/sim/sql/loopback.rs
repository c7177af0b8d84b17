//! The publisher of simulated subscriptions: a replication session of the subscriber's own node.
//!
//! It renames [`PUBLISHED`] to [`SUBSCRIBED`] in what it delivers, so that one database has both sides and one snapshot can compare them.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Weak};

use async_trait::async_trait;
use bytes::Bytes;
use meridian_clock::TaskGroup;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::logical_replication::pgoutput::{Frame, Message};
use meridian_sql::logical_replication::{Connector, Publisher, REPLICATION_PARAMETER, TextRow};
use meridian_sql::session::api::{Field, ResultSink, SessionStart};
use meridian_sql::session::{Database, Session};
use meridian_sql::types::{Datum, Io, to_text};
use tokio::sync::mpsc;

/// The schemas of both sides.
pub(super) const PUBLISHED: &str = "published";
pub(super) const SUBSCRIBED: &str = "subscribed";

#[derive(Debug)]
pub(super) struct Loopback {
    pub database: Weak<Database>,
    pub tasks: TaskGroup,
    pub next_pid: Arc<AtomicI32>,
}

fn lost() -> SqlError {
    SqlError::new(SqlState::CONNECTION_FAILURE, "the publisher has gone")
}

#[async_trait]
impl Connector for Loopback {
    fn check(&self, _: &str) -> Result<()> {
        Ok(())
    }

    async fn connect(&self, _: &str, _: &str) -> Result<Box<dyn Publisher>> {
        let parameters = vec![(REPLICATION_PARAMETER.to_owned(), "database".to_owned())];
        let start = SessionStart { user: "root".into(), database: "defaultdb".into(), parameters, ..SessionStart::default() };
        let session =
            Session::open(self.database.upgrade().ok_or_else(lost)?, start, self.next_pid.fetch_add(1, Ordering::Relaxed)).await?;
        Ok(Box::new(Link { session, tasks: self.tasks.clone(), output: Output::default(), stream: None }))
    }
}

struct Link {
    session: Session,
    tasks: TaskGroup,
    output: Output,
    stream: Option<(mpsc::Receiver<Vec<Bytes>>, mpsc::Sender<Bytes>)>,
}

fn renamed(bytes: Bytes) -> Result<Bytes> {
    let Frame::Data(lsn, Message::Relation(mut relation)) = Frame::decode(bytes.clone())? else { return Ok(bytes) };
    relation.schema = SUBSCRIBED.into();
    Ok(Frame::Data(lsn, Message::Relation(relation)).encode(0))
}

#[async_trait]
impl Publisher for Link {
    async fn query(&mut self, sql: &str) -> Result<Vec<TextRow>> {
        self.start_copy(sql).await.map(|()| std::mem::take(&mut self.output.rows))
    }

    async fn start_copy(&mut self, sql: &str) -> Result<()> {
        if let Some(stream) = self.session.replication_query(&sql.replace(SUBSCRIBED, PUBLISHED), &mut self.output).await? {
            let ((frames, received), (sent, feedback)) = (mpsc::channel(1), mpsc::channel(1));
            self.tasks.spawn(Box::pin(stream.run(frames, feedback)));
            self.stream = Some((received, sent));
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<Option<Bytes>> {
        if let Some((frames, _)) = self.stream.as_mut().filter(|_| self.output.data.is_empty()) {
            self.output.data = frames.recv().await.ok_or_else(lost)?.into_iter().map(renamed).collect::<Result<_>>()?;
        }
        Ok(self.output.data.pop_front())
    }

    async fn send(&mut self, data: Bytes) -> Result<()> {
        self.stream.as_ref().ok_or_else(lost)?.1.send(data).await.map_err(|_| lost())
    }
}

#[derive(Default)]
struct Output {
    fields: Arc<[Field]>,
    rows: Vec<TextRow>,
    data: VecDeque<Bytes>,
}

#[async_trait]
impl ResultSink for Output {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        self.fields = fields.clone();
        Ok(())
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        let cell =
            |(datum, field): (&Datum, &Field)| (!datum.is_null()).then(|| to_text(datum, field.ty, io).replace(PUBLISHED, SUBSCRIBED));
        self.rows.extend(datums.chunks(self.fields.len().max(1)).map(|row| row.iter().zip(self.fields.iter()).map(cell).collect()));
        Ok(())
    }

    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    async fn copy_data(&mut self, data: Bytes) -> Result<()> {
        self.data.push_back(data);
        Ok(())
    }

    fn mark(&mut self) {}

    fn rewind(&mut self) -> bool {
        self.rows.is_empty() && self.data.is_empty()
    }
}
