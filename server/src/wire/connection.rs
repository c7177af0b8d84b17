//! One client's message loop.
//!
//! Messages are handled in order of arrival; output is flushed when a Sync, Flush or simple query has been answered. If the next
//! message is in the input buffer by then, it is held until there is none or until something has to wait, so that a pipelining client costs one write per
//! batch. After an error in the extended protocol everything up to Sync is skipped, simple queries included, as the protocol demands.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use meridian_sql::error::{Result, SqlError, SqlState};
use meridian_sql::session::Session;
use meridian_sql::session::api::{Executed, TransactionStatus};
use meridian_sql::session::settings::SocketSettings;
use tokio::sync::watch;

use super::backend;
use super::frontend::{Frontend, Target};
use super::io::ClientIo;
use super::sessions::Work;
use super::sink::WireSink;
use super::socket::sending_before_waits;
use crate::backup::protocol::PREFIX as BACKUP_PREFIX;
use crate::backup::service::BackupService;

/// Why a connection ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// Terminate, or the socket closed.
    Client,
    /// The node is draining.
    Drained,
    /// An error that the connection does not survive.
    Fatal,
}

/// How the node stands to its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// Clients may stay.
    #[default]
    Serving,
    /// Clients are sent away as soon as they are in no transaction.
    Draining,
    /// Clients are sent away at once.
    Ending,
}

/// Serves an authenticated session until it ends. Requests about backups go to `backups`.
pub(crate) async fn serve(
    io: &mut ClientIo,
    session: &mut Session,
    work: &Work,
    mut phase: watch::Receiver<Phase>,
    backups: Option<&BackupService>,
) -> End {
    let mut socket_settings = None;
    follow_settings(io, session, work, &mut socket_settings);
    backend::ready(&mut io.output, session.status());
    if io.flush().await.is_err() {
        return End::Client;
    }
    let mut skipping = false;
    loop {
        let next = pin!(next_message(io, session, &mut phase)).await;
        let (tag, message) = match next {
            Ok(Next::Message(tag, body)) => (tag, io.decode(tag, body)),
            Ok(Next::End(end)) => return end,
            Err(error) => return fatal(io, &error).await,
        };
        if matches!(message, Ok(Frontend::Terminate)) {
            // It may have asked and left in one breath, and read afterwards.
            let _ = io.flush().await;
            return End::Client;
        }
        let held = io.held().cloned();
        let answered = {
            let _answering = work.begin();
            // In its place from the start: it is large, and copying it for every message showed (docs/internals/performance.md).
            let work = pin!(answer(io, session, tag, message, &mut skipping, backups, &phase));
            sending_before_waits(held, work).await
        };
        if let Err(error) = answered {
            return if error.code == SqlState::CONNECTION_FAILURE { End::Client } else { fatal(io, &error).await };
        }
        follow_settings(io, session, work, &mut socket_settings);
    }
}

/// Does with the socket what the session's settings say now. `followed`: what they said before.
fn follow_settings(io: &ClientIo, session: &Session, work: &Work, followed: &mut Option<SocketSettings>) {
    let wanted = session.socket_settings();
    if followed.as_ref() == Some(wanted) {
        return;
    }
    work.set_check_interval(wanted.check_interval);
    if let Err(error) = io.line().look_after(wanted) {
        tracing::warn!(%error, ?wanted, "the settings for a client's socket could not be applied");
    }
    *followed = Some(*wanted);
}

/// Does what one message asks for. `skipping`: an error of the extended protocol has everything up to Sync skipped. `Err`: the connection does not survive it.
async fn answer(
    io: &mut ClientIo,
    session: &mut Session,
    tag: u8,
    message: Result<Frontend>,
    skipping: &mut bool,
    backups: Option<&BackupService>,
    phase: &watch::Receiver<Phase>,
) -> Result<()> {
    if *skipping && matches!(tag, b'Q' | b'F' | b'P' | b'B' | b'D' | b'E' | b'C' | b'H' | b'd' | b'c' | b'f') {
        return Ok(());
    }
    match message {
        Ok(Frontend::Query(sql)) => {
            let outcome = match backups.zip(sql.strip_prefix(BACKUP_PREFIX)) {
                Some((backups, request)) => backups.serve(request, io, session).boxed().await,
                None if session.is_replication() => super::replication::query(&sql, io, session, phase.clone()).boxed().await,
                None => pin!(session.simple_query(&sql, &mut WireSink::new(io, false))).await,
            };
            finish(io, session, outcome).await
        }
        Ok(Frontend::Sync) => {
            *skipping = false;
            let outcome = session.sync(&mut WireSink::new(io, true)).await;
            finish(io, session, outcome).await
        }
        // PostgreSQL: "unexpected password message", and out.
        Ok(Frontend::Password(_)) => Err(super::frontend::violation("invalid frontend message type 112")),
        Ok(Frontend::Flush) => io.flush().await,
        Ok(message) => {
            let done = pin!(extended(io, session, message)).await;
            match done {
                Ok(()) => Ok(()),
                Err(error) => {
                    *skipping = true;
                    Box::pin(session.extended_failed()).await;
                    report_at_once(io, &error).await
                }
            }
        }
        // The frame was cut correctly, so the stream is still in step: an error like any other.
        Err(error) => match tag {
            b'Q' | b'F' | b'S' => {
                *skipping = false;
                Box::pin(session.extended_failed()).await;
                finish(io, session, Err(error)).await
            }
            b'P' | b'B' | b'D' | b'E' | b'C' | b'H' => {
                *skipping = true;
                Box::pin(session.extended_failed()).await;
                report_at_once(io, &error).await
            }
            b'd' | b'c' | b'f' => Ok(()),
            // PostgreSQL gives a client up that sends what no client sends.
            _ => Err(SqlError { code: SqlState::PROTOCOL_VIOLATION, ..error }),
        },
    }
}

enum Next {
    Message(u8, bytes::Bytes),
    End(End),
}

async fn next_message(io: &mut ClientIo, session: &mut Session, phase: &mut watch::Receiver<Phase>) -> Result<Next> {
    if let Some((tag, body)) = io.buffered_message()? {
        return Ok(Next::Message(tag, body));
    }
    if io.held().is_some() {
        io.flush().await?;
    }
    io.flush_if_large().await?;
    let idle_limit: Option<Duration> = session.idle_timeout();
    let deadline = async {
        match idle_limit {
            Some(limit) => tokio::time::sleep(limit).await,
            None => std::future::pending().await,
        }
    };
    // A session inside a transaction may finish it while the node drains.
    let leaves_at = if session.status() == TransactionStatus::Idle { Phase::Draining } else { Phase::Ending };
    let leaving = async move {
        if phase.wait_for(|phase| *phase >= leaves_at).await.is_err() {
            std::future::pending::<()>().await;
        }
    };
    let (mut deadline, mut leaving) = (pin!(deadline), pin!(leaving));
    loop {
        let notified = session.notified();
        tokio::select! {
            biased;
            message = io.message() => return Ok(message?.map_or(Next::End(End::Client), |(tag, body)| Next::Message(tag, body))),
            () = &mut leaving => {
                let goodbye = SqlError::new(SqlState::ADMIN_SHUTDOWN, "terminating connection due to administrator command");
                io.refuse(&goodbye).await;
                return Ok(Next::End(End::Drained));
            }
            () = &mut deadline => return Err(session.idle_timeout_error()),
            end = session.must_end() => return Err(end),
            () = notified => {}
        }
        send_notifications(io, session).await?;
        io.flush().await?;
    }
}

/// Writes the notifications that have arrived. One that the client's encoding cannot express ends the connection: it would be lost otherwise.
async fn send_notifications(io: &mut ClientIo, session: &mut Session) -> Result<()> {
    for notification in session.take_notifications() {
        let encoding = io.encoding();
        backend::notification(&mut io.output, &notification, encoding)?;
        io.flush_if_large().await?;
    }
    Ok(())
}

async fn extended(io: &mut ClientIo, session: &mut Session, message: Frontend) -> Result<()> {
    match message {
        Frontend::Parse { name, sql, types } => {
            Box::pin(session.parse(&name, &sql, &types)).await?;
            backend::bare(&mut io.output, backend::PARSE_COMPLETE);
        }
        Frontend::Bind { portal, statement, formats, values, result_formats } => {
            pin!(session.bind(&portal, &statement, &formats, &values, &result_formats)).await?;
            if !io.execute_is_next(&portal) {
                session.take_portal_snapshot(&portal).await?;
            }
            backend::bare(&mut io.output, backend::BIND_COMPLETE);
        }
        Frontend::Describe(Target::Statement(name)) => {
            let description = Box::pin(session.describe_statement(&name)).await?;
            backend::parameters(&mut io.output, &description.parameters);
            describe(io, description.fields.as_ref())?;
        }
        Frontend::Describe(Target::Portal(name)) => {
            let fields = session.describe_portal(&name)?;
            describe(io, fields.as_ref())?;
        }
        Frontend::Execute { portal, max_rows } => {
            if session.status() == TransactionStatus::Idle {
                // The client sees no answer before its next message anyway.
                io.await_next_message().await;
            }
            // With Sync already here the statement is the whole transaction: it commits, and may be retried, before its answer is final.
            let last = io.sync_is_next();
            let bound = session.describe_portal(&portal)?;
            let mut sink = WireSink::bound(io, bound);
            let executed = pin!(session.execute(&portal, max_rows, last, &mut sink)).await?;
            if executed == Executed::Suspended {
                backend::bare(&mut io.output, backend::PORTAL_SUSPENDED);
            }
        }
        Frontend::Close(target) => {
            match target {
                Target::Statement(name) => session.close_statement(&name),
                Target::Portal(name) => session.close_portal(&name),
            }
            backend::bare(&mut io.output, backend::CLOSE_COMPLETE);
        }
        // Left over from a COPY that failed: the client did not know yet.
        Frontend::CopyData(_) | Frontend::CopyDone | Frontend::CopyFail(_) => {}
        Frontend::Password(_) | Frontend::Query(_) | Frontend::Sync | Frontend::Flush | Frontend::Terminate => {
            return Err(super::frontend::violation("unexpected message"));
        }
    }
    Ok(())
}

fn describe(io: &mut ClientIo, fields: Option<&Arc<[meridian_sql::session::api::Field]>>) -> Result<()> {
    let encoding = io.encoding();
    match fields {
        Some(fields) => backend::row_description(&mut io.output, fields, encoding),
        None => {
            backend::bare(&mut io.output, backend::NO_DATA);
            Ok(())
        }
    }
}

/// Ends a simple query or a Sync: error if there was one, notifications, settings that changed, ReadyForQuery, flush.
async fn finish(io: &mut ClientIo, session: &mut Session, outcome: Result<()>) -> Result<()> {
    if let Err(error) = outcome {
        report(io, &error)?;
    }
    send_notifications(io, session).await?;
    tell_parameters(io, session);
    backend::ready(&mut io.output, session.status());
    io.flush_or_hold().await
}

/// Tells the client of the reported settings that it does not know yet.
pub(crate) fn tell_parameters(io: &mut ClientIo, session: &mut Session) {
    for (name, value) in session.untold_parameters() {
        let encoding = io.encoding();
        if let Err(error) = backend::parameter(&mut io.output, &name, &value, encoding) {
            backend::error(&mut io.output, "ERROR", &error, encoding);
        }
    }
}

/// Tells the client, unless the client is what was lost.
fn report(io: &mut ClientIo, error: &SqlError) -> Result<()> {
    if matches!(error.code, SqlState::CONNECTION_FAILURE | SqlState::ADMIN_SHUTDOWN | SqlState::TRANSACTION_TIMEOUT) {
        return Err(error.clone());
    }
    let encoding = io.encoding();
    backend::error(&mut io.output, "ERROR", error, encoding);
    Ok(())
}

/// An error in the extended protocol: sent without waiting for Sync, since everything up to it is skipped, a Flush that the client
/// waits behind included.
async fn report_at_once(io: &mut ClientIo, error: &SqlError) -> Result<()> {
    report(io, error)?;
    io.flush().await
}

async fn fatal(io: &mut ClientIo, error: &SqlError) -> End {
    io.refuse(error).await;
    End::Fatal
}
