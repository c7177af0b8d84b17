//! The asynchronous methods of [`Session`] that other crates call.
//!
//! The compiler generates the body of an `async fn` in every crate that polls it, together with every `async fn` that it awaits. So each method
//! here gets a boxed future from a function that is neither generic nor inlined, and the statement's whole path is compiled once, in this crate.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::api::{Executed, ResultSink, SessionStart, StatementDescription};
use super::boxed::in_place;
use super::{Database, Session};
use crate::error::Result;

impl Session {
    /// Opens a session for an authenticated user. `pid` is what `pg_backend_pid()` shows.
    pub async fn open(db: Arc<Database>, start: SessionStart, pid: i32) -> Result<Self> {
        #[inline(never)]
        fn boxed(db: Arc<Database>, start: SessionStart, pid: i32) -> BoxFuture<'static, Result<Session>> {
            Box::pin(Session::open_session(db, start, pid))
        }
        boxed(db, start, pid).await
    }

    /// A Query message: any number of statements, in one implicit transaction unless they say otherwise.
    pub async fn simple_query(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, sql: &'a str, sink: &'a mut dyn ResultSink) -> BoxFuture<'a, Result<()>> {
            in_place(|| session.on_query(sql, sink))
        }
        boxed(self, sql, sink).await
    }

    /// Runs one statement for the node's web console. It is left out of the statement statistics and the metrics of statements, errors and
    /// latency, which the console shows.
    pub async fn monitoring_query(&mut self, sql: &str, sink: &mut dyn ResultSink) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, sql: &'a str, sink: &'a mut dyn ResultSink) -> BoxFuture<'a, Result<()>> {
            Box::pin(session.on_monitoring_query(sql, sink))
        }
        boxed(self, sql, sink).await
    }

    /// Parse.
    pub async fn parse(&mut self, name: &str, sql: &str, types: &[u32]) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, name: &'a str, sql: &'a str, types: &'a [u32]) -> BoxFuture<'a, Result<()>> {
            Box::pin(session.on_parse(name, sql, types))
        }
        boxed(self, name, sql, types).await
    }

    /// Describe of a statement.
    pub async fn describe_statement(&mut self, name: &str) -> Result<StatementDescription> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, name: &'a str) -> BoxFuture<'a, Result<StatementDescription>> {
            Box::pin(session.on_describe_statement(name))
        }
        boxed(self, name).await
    }

    /// Bind.
    pub async fn bind(
        &mut self,
        portal: &str,
        statement: &str,
        formats: &[i16],
        values: &[Option<Bytes>],
        result_formats: &[i16],
    ) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(
            session: &'a mut Session,
            portal: &'a str,
            statement: &'a str,
            formats: &'a [i16],
            values: &'a [Option<Bytes>],
            result_formats: &'a [i16],
        ) -> BoxFuture<'a, Result<()>> {
            in_place(|| session.on_bind(portal, statement, formats, values, result_formats))
        }
        boxed(self, portal, statement, formats, values, result_formats).await
    }

    /// Takes the table locks and the snapshot of a portal that has just been bound, if it is a query that changes no rows.
    pub async fn take_portal_snapshot(&mut self, name: &str) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, name: &'a str) -> BoxFuture<'a, Result<()>> {
            Box::pin(session.on_portal_snapshot(name))
        }
        boxed(self, name).await
    }

    /// Execute. `max_rows` 0: all. `last`: Sync follows directly, so the statement is the whole implicit transaction.
    pub async fn execute(&mut self, name: &str, max_rows: u32, last: bool, sink: &mut dyn ResultSink) -> Result<Executed> {
        #[inline(never)]
        fn boxed<'a>(
            session: &'a mut Session,
            name: &'a str,
            max_rows: u32,
            last: bool,
            sink: &'a mut dyn ResultSink,
        ) -> BoxFuture<'a, Result<Executed>> {
            in_place(|| session.on_execute(name, max_rows, last, sink))
        }
        boxed(self, name, max_rows, last, sink).await
    }

    /// Sync: the end of an implicit transaction.
    pub async fn sync(&mut self, sink: &mut dyn ResultSink) -> Result<()> {
        #[inline(never)]
        fn boxed<'a>(session: &'a mut Session, sink: &'a mut dyn ResultSink) -> BoxFuture<'a, Result<()>> {
            in_place(|| session.on_sync(sink))
        }
        boxed(self, sink).await
    }

    /// An extended-protocol message failed: the block fails, or the implicit transaction is gone.
    pub async fn extended_failed(&mut self) {
        #[inline(never)]
        fn boxed(session: &mut Session) -> BoxFuture<'_, ()> {
            Box::pin(session.on_extended_failure())
        }
        boxed(self).await
    }

    /// Ends the session: an open transaction is rolled back.
    pub async fn close(&mut self) {
        #[inline(never)]
        fn boxed(session: &mut Session) -> BoxFuture<'_, ()> {
            Box::pin(session.close_session())
        }
        boxed(self).await
    }
}
