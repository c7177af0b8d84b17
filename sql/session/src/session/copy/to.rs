//! COPY TO: a query's rows to the client. One CopyData message for each row, as PostgreSQL sends them: clients rely on it.

use std::sync::Arc;

use bytes::Bytes;

use super::binary;
use super::columns::Source;
use super::options::{Direction, Format, Header, Options};
use super::outgoing::Outgoing;
use crate::catalog::descriptor::{RelationDescriptor, RelationKind};
use crate::catalog::partition;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::exec::monitor::WaitEvent;
use crate::front::{CopyOption, CopySource};
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::plan_cache::Planned;
use crate::session::run::Commit;
use crate::types::{Datum, Io, limits, write_text};

/// Lines that are handed on together, about.
const TOGETHER_BYTES: usize = 32 << 10;

impl Session {
    pub(super) async fn copy_to(
        &mut self,
        source: &CopySource,
        options: &[CopyOption],
        commit: Commit,
        sink: &mut dyn ResultSink,
    ) -> Result<u64> {
        let client = self.env.settings.ready().encoding;
        let (planned, options, forced) = match source {
            CopySource::Query(query) => {
                let options = Options::new(options, Direction::Out, client)?;
                self.enter_past(query, false).await?;
                let planned = self.plan_and_lock(query, &[]).await?;
                let Some(fields) = &planned.fields else {
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "COPY query must have a RETURNING clause"));
                };
                let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
                let source = Source::Query(&names);
                let forced = source.forced("FORCE_QUOTE", options.force_quote.as_ref(), &source.all())?;
                (planned, options, forced)
            }
            CopySource::Table(name, names) => {
                let relation = self.relation(name).await?;
                self.env.functions.statistics.monitor().advance(|progress| progress.table = relation.id);
                // A partition has its table's columns.
                let shown = partition::with_rows(&*self.catalog().await?, &relation);
                let columns = shown.table().map_or(&[][..], |table| &table.columns);
                let source = Source::Table(&relation.name, columns);
                let copied = if names.is_empty() { source.all_of(&shown) } else { source.named(names)? };
                check_source(&relation, &shown)?;
                let options = Options::new(options, Direction::Out, client)?;
                let forced = source.forced("FORCE_QUOTE", options.force_quote.as_ref(), &copied)?;
                let list: Vec<String> = copied.iter().map(|at| format!("\"{}\"", columns[*at].name.replace('"', "\"\""))).collect();
                let catalog = self.catalog().await?;
                let sql = format!("SELECT {} FROM {}{}", list.join(", "), relation.only(), self.qualified_name(&catalog, &relation));
                let parsed = crate::front::parse_one(&sql)?.ok_or_else(|| SqlError::internal("an empty COPY query"))?;
                (self.plan(&parsed, &[], false).await?, options, forced)
            }
        };
        options.check_encoding(Direction::Out)?;
        self.may_run(&planned.prepared)?;
        // COPY never repeats the statement. So if the statement writes, the commit is a step of its own.
        let commit = if planned.prepared.read_only { commit } else { Commit::Later };
        self.send(&planned, options, forced, commit, sink).await
    }

    async fn send(
        &mut self,
        planned: &Planned,
        options: Options,
        forced: Vec<bool>,
        commit: Commit,
        sink: &mut dyn ResultSink,
    ) -> Result<u64> {
        let fields = planned.fields.clone().unwrap_or_default();
        let (is_binary, encoding, header) = (options.format == Format::Binary, options.encoding, options.header);
        sink.copy_out(is_binary, fields.len()).await?;
        self.begin_client_statement();
        let txn = self.transaction();
        if commit == Commit::WithStatement && !txn.explicit {
            txn.kv.declare().read_only();
        }
        let mut running = self.running(planned, false);
        let params: Arc<[Datum]> = Arc::from([]);
        let file = Outgoing::new(options, forced);
        let mut out = vec![];
        if is_binary {
            // It goes with the first row.
            out.extend_from_slice(binary::HEADER);
        } else if header != Header::None {
            let names: Vec<&str> = fields.iter().map(|field| field.name.as_str()).collect();
            file.write_names(&names, &mut out);
            sink.copy_data(file.encode(&std::mem::take(&mut out))?).await?;
        }
        let (mut rows, mut bytes) = (0, 0);
        while let Some(batch) = self.next_batch(&mut running, params.clone(), commit).await? {
            self.wait_reply().await?;
            rows += batch.len as u64;
            if is_binary {
                let _waiting = self.env.functions.statistics.monitor().waits_for(WaitEvent::ClientWrite);
                for row in batch.rows() {
                    binary::write_row(row, fields.iter().map(|field| field.ty), &(&*self.env.view).into(), encoding, &mut out)?;
                    bytes += out.len();
                    sink.copy_data(Bytes::copy_from_slice(&out)).await?;
                    out.clear();
                }
            } else {
                bytes += self.send_lines(&batch, &fields, &file, sink).await?;
            }
            self.env.functions.statistics.monitor().advance(|progress| (progress.rows_read, progress.bytes) = (rows, bytes as u64));
        }
        if is_binary {
            out.extend_from_slice(&binary::TRAILER);
            sink.copy_data(out.into()).await?;
        }
        sink.copy_done().await?;
        Ok(rows)
    }

    /// Returns the number of bytes, before they are converted to the file's encoding.
    async fn send_lines(&mut self, batch: &RowBatch, fields: &[Field], file: &Outgoing, sink: &mut dyn ResultSink) -> Result<usize> {
        let catalog = self.catalog().await?;
        let lookup = self.lookup(&catalog);
        let io = Io { session: &self.env.view, now: None, catalog: Some(&*lookup) };
        let (mut text, mut out, mut ends) = (String::new(), vec![], vec![]);
        let (mut bytes, _waiting) = (0, self.env.functions.statistics.monitor().waits_for(WaitEvent::ClientWrite));
        for row in batch.rows() {
            let start = out.len();
            for (at, (datum, field)) in row.iter().zip(fields).enumerate() {
                let _claim = limits::reserve_text_form(datum)?;
                limits::check_length(out.len())?;
                text.clear();
                write_text(datum, field.ty, io, &mut text);
                file.put(at, fields.len(), (!datum.is_null()).then_some(text.as_str()), &mut out);
            }
            out.push(b'\n');
            bytes += out.len() - start;
            if !file.passes() {
                sink.copy_data(file.encode(&std::mem::take(&mut out))?).await?;
                continue;
            }
            ends.push(out.len());
            if out.len() >= TOGETHER_BYTES {
                sink.copy_many(&out, &ends).await?;
                out.clear();
                ends.clear();
            }
        }
        if !ends.is_empty() {
            sink.copy_many(&out, &ends).await?;
        }
        Ok(bytes)
    }
}

fn check_source(relation: &RelationDescriptor, shown: &RelationDescriptor) -> Result<()> {
    let name = &relation.name;
    if partition::division(shown, relation.id).is_some() {
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot copy from partitioned table \"{name}\""))
            .hint("Try the COPY (SELECT ...) TO variant."));
    }
    if relation.materialized.as_ref().is_some_and(|view| !view.populated) {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("cannot copy from unpopulated materialized view \"{name}\""))
            .hint("Use the REFRESH MATERIALIZED VIEW command."));
    }
    match relation.kind {
        RelationKind::View(_) if relation.partition.is_some() => Ok(()),
        RelationKind::Table(_) => Ok(()),
        RelationKind::View(_) => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot copy from view \"{name}\""))
            .hint("Try the COPY (SELECT ...) TO variant.")),
        _ => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("cannot copy from sequence \"{name}\""))),
    }
}
