//! Where the output of a forwarded call goes: at the proxy into a buffer, and at the gateway to the client.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

use super::message::{Column, Notices, Report, Rows, Value};
use super::proxy::ProxyCall;
use crate::error::{Result, SqlError};
use crate::functions::SessionView;
use crate::session::api::{Field, ResultSink};
use crate::types::{DataType, Datum, Io};

const SEVERITIES: [&str; 5] = ["DEBUG", "LOG", "INFO", "WARNING", "NOTICE"];

fn unexpected() -> SqlError {
    SqlError::internal("a call has output that no call has")
}

/// What the client has been given.
#[derive(Clone, Copy, Default)]
struct Given {
    has_columns: bool,
    notices: usize,
    /// The notices of the present run of the statement, given or not.
    notices_of_run: usize,
}

/// The client of a statement that may begin up to three times: at the gateway, at a proxy, and at the gateway again. A run leaves out as many notices as
/// the client has got from earlier ones.
pub(super) struct ClientOutput<'a> {
    client: &'a mut dyn ResultSink,
    given: Given,
    at_mark: Given,
}

impl<'a> ClientOutput<'a> {
    pub fn new(client: &'a mut dyn ResultSink) -> Self {
        ClientOutput { client, given: Given::default(), at_mark: Given::default() }
    }

    pub fn begin_again(&mut self) {
        self.given.notices_of_run = 0;
    }

    pub(crate) fn notices_of_run(&self) -> usize {
        self.given.notices_of_run
    }

    /// Passes on those of a proxy's notices that are new.
    pub async fn relay(&mut self, notices: Notices) -> Result<()> {
        let known = self.given.notices_of_run.saturating_sub(notices.first);
        for (severity, report) in notices.list.into_iter().skip(known) {
            let severity = SEVERITIES.into_iter().find(|known| severity.starts_with(known)).unwrap_or("NOTICE");
            self.notice(severity, &report.into()).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl ResultSink for ClientOutput<'_> {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        if std::mem::replace(&mut self.given.has_columns, true) { Ok(()) } else { self.client.begin(fields).await }
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        self.client.rows(datums, io).await
    }

    async fn empty_rows(&mut self, count: usize) -> Result<()> {
        self.client.empty_rows(count).await
    }

    async fn complete(&mut self, tag: &str) -> Result<()> {
        self.client.complete(tag).await
    }

    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        self.given.notices_of_run += 1;
        if self.given.notices_of_run <= self.given.notices {
            return Ok(());
        }
        self.given.notices += 1;
        self.client.notice(severity, notice).await
    }

    async fn empty(&mut self) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_done(&mut self) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Err(unexpected())
    }

    fn mark(&mut self) {
        self.client.mark();
        self.at_mark = self.given;
    }

    fn rewind(&mut self) -> bool {
        let is_rewound = self.client.rewind();
        if is_rewound {
            self.given = self.at_mark;
        }
        is_rewound
    }
}

/// The notices of a running call that its gateway has not confirmed.
#[derive(Default)]
pub(super) struct NoticeBuffer {
    pub notices: Notices,
    bytes: usize,
    /// How many notices polls have fetched.
    fetched: usize,
}

impl NoticeBuffer {
    fn count(&self) -> usize {
        self.notices.first + self.notices.list.len()
    }

    /// Drops the first `delivered` notices of the call, and returns the rest.
    pub fn fetch(&mut self, delivered: usize) -> Notices {
        let done = delivered.saturating_sub(self.notices.first).min(self.notices.list.len());
        self.bytes -= self.notices.list.drain(..done).map(|(_, report)| report.bytes()).sum::<usize>();
        self.notices.first += done;
        self.fetched = self.count();
        self.notices.clone()
    }

    /// Keeps only the first `count` notices of the call. `false`: the gateway may have a later one.
    fn truncate(&mut self, count: usize) -> bool {
        if self.fetched > count {
            return false;
        }
        self.bytes -= self.notices.list.drain(count - self.notices.first..).map(|(_, report)| report.bytes()).sum::<usize>();
        true
    }
}

/// The settings that decide how values are printed.
#[derive(PartialEq)]
struct OutputSettings {
    /// Time zone, date style and interval style.
    styles: [String; 3],
    extra_float_digits: i32,
    bytea_escape: bool,
    search_path: Vec<String>,
}

impl OutputSettings {
    fn of(view: &SessionView) -> Self {
        OutputSettings {
            styles: [&view.timezone, &view.datestyle, &view.intervalstyle].map(String::clone),
            extra_float_digits: view.extra_float_digits,
            bytea_escape: view.bytea_escape,
            search_path: view.search_path.clone(),
        }
    }
}

/// The output of a call at its proxy.
pub(super) struct ProxyOutput<'a> {
    call: &'a ProxyCall,
    /// The types of the columns that the client expects.
    columns: Option<&'a [DataType]>,
    /// As the call begins.
    settings: OutputSettings,
    pub rows: Rows,
    row_bytes: usize,
    notices_at_mark: usize,
}

impl<'a> ProxyOutput<'a> {
    pub fn new(call: &'a ProxyCall, columns: Option<&'a [DataType]>, view: &SessionView) -> Self {
        ProxyOutput { call, columns, settings: OutputSettings::of(view), rows: Rows::default(), row_bytes: 0, notices_at_mark: 0 }
    }

    fn check_size(&self) -> Result<()> {
        self.call.check_output(self.row_bytes + self.call.notices.lock().bytes)
    }
}

#[async_trait]
impl ResultSink for ProxyOutput<'_> {
    async fn begin(&mut self, fields: &Arc<[Field]>) -> Result<()> {
        match self.columns {
            Some(columns) if !fields.iter().map(|field| &field.ty).eq(columns) => return Err(self.call.decline()),
            Some(_) => {}
            None => self.rows.fields = Some(fields.iter().map(|field| Column(field.name.clone(), field.ty, field.typmod)).collect()),
        }
        Ok(())
    }

    async fn rows(&mut self, datums: &[Datum], io: Io<'_>) -> Result<()> {
        self.rows.printed_under = (OutputSettings::of(io.session) != self.settings).then(|| Box::new(io.session.clone()));
        let width = self.columns.map(<[DataType]>::len).or(self.rows.fields.as_ref().map(Vec::len)).unwrap_or(1);
        self.rows.count += datums.len() / width.max(1);
        self.row_bytes += crate::value::row_size(datums);
        self.rows.values.extend(datums.iter().cloned().map(Value));
        self.check_size()
    }

    async fn empty_rows(&mut self, count: usize) -> Result<()> {
        self.rows.count += count;
        Ok(())
    }

    async fn complete(&mut self, _: &str) -> Result<()> {
        Ok(())
    }

    async fn notice(&mut self, severity: &'static str, notice: &SqlError) -> Result<()> {
        let report = Report::from(notice.clone());
        {
            let mut buffer = self.call.notices.lock();
            buffer.bytes += report.bytes();
            buffer.notices.list.push((severity.to_owned(), report));
        }
        self.check_size()
    }

    async fn empty(&mut self) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_out(&mut self, _: bool, _: usize) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_data(&mut self, _: Bytes) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_done(&mut self) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_in(&mut self, _: bool, _: usize) -> Result<()> {
        Err(unexpected())
    }

    async fn copy_next(&mut self) -> Result<Option<Bytes>> {
        Err(unexpected())
    }

    fn mark(&mut self) {
        self.notices_at_mark = self.call.notices.lock().count();
    }

    fn rewind(&mut self) -> bool {
        let is_rewound = self.call.notices.lock().truncate(self.notices_at_mark);
        if is_rewound {
            (self.rows, self.row_bytes) = (Rows::default(), 0);
        }
        is_rewound
    }
}
