//! What comes of deliveries, whoever runs them: the result file (2.7.3.2), districts that had nothing to deliver, and whether the server forgets.
//!
//! A district's orders are delivered oldest first. So a delivery that begins when another has been acknowledged delivers a younger order than that one
//! did, in each district; if not, the server has lost what it had acknowledged.

use std::collections::HashMap;
use std::io::Write as _;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, anyhow};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use tokio_postgres::Error;

use super::DISTRICTS;
use super::delivery::Delivery;
use super::procedures::Style;
use crate::frame::client::Done;
use crate::frame::connect::Session;
use crate::frame::stats::Stats;

/// The order delivered in each district; none where there was nothing to deliver.
pub(crate) type Delivered = [Option<i32>; DISTRICTS as usize];

/// Who runs deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Mode {
    /// The terminal queues the delivery and continues, as the specification requires (2.7.2).
    Deferred,
    /// The terminal runs the delivery and waits for it, as in most other tools.
    Synchronous,
}

/// A line of the result file (2.7.3.2). Times are milliseconds since the start of the run.
#[derive(Debug, Serialize)]
struct Record {
    queued_ms: u64,
    completed_ms: u64,
    warehouse: i32,
    carrier: i32,
    /// The order delivered in each district; null: there was none.
    orders: Delivered,
}

/// Deliveries that were measured and found nothing somewhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Skipped {
    /// So many deliveries.
    pub deliveries: u64,
    /// In so many districts.
    pub districts: u64,
}

#[derive(Debug, Default)]
struct Inner {
    /// The youngest order of each district whose delivery was acknowledged, by warehouse.
    youngest: HashMap<i32, Delivered>,
    skipped: Skipped,
    log: Option<std::io::BufWriter<std::fs::File>>,
    /// The first thing that went wrong with the result file.
    log_error: Option<std::io::Error>,
}

/// What all who run deliveries share.
#[derive(Clone, Debug)]
pub(crate) struct Results {
    began: Instant,
    stats: Stats,
    style: Style,
    inner: Arc<Mutex<Inner>>,
}

impl Results {
    /// With a result file, one JSON object a line, if a path is given.
    pub fn new(log: Option<&Path>, stats: &Stats) -> Result<Self> {
        let open = |path: &Path| std::fs::File::create(path).with_context(|| path.display().to_string()).map(std::io::BufWriter::new);
        let inner = Inner { log: log.map(open).transpose()?, ..Inner::default() };
        Ok(Results { began: Instant::now(), stats: stats.clone(), style: Style::Statements, inner: Arc::new(Mutex::new(inner)) })
    }

    /// The same, for deliveries that run in this style.
    pub(super) fn with_style(self, style: Style) -> Self {
        Results { style, ..self }
    }

    fn with<T>(&self, f: impl FnOnce(&mut Inner) -> T) -> T {
        f(&mut self.inner.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Runs a delivery once, and keeps what came of it.
    pub async fn run(&self, delivery: &Delivery, queued: Instant, session: &Session) -> Result<Done, Error> {
        let before = self.with(|inner| inner.youngest.get(&delivery.warehouse).copied().unwrap_or_default());
        let orders = match self.style {
            Style::Statements => delivery.run(session).await?,
            Style::Procedures => delivery.call(session).await?,
        };
        self.with(|inner| inner.keep(delivery, orders, self.stats.is_measuring()));
        self.write(delivery, queued, orders);
        let again = orders.iter().zip(before).any(|(now, before)| now.is_some() && *now <= before);
        Ok(if again { Done::Wrong("delivered again") } else { Done::Committed })
    }

    fn write(&self, delivery: &Delivery, queued: Instant, orders: Delivered) {
        let millis = |at: Instant| at.saturating_duration_since(self.began).as_millis() as u64;
        let (warehouse, carrier) = (delivery.warehouse, delivery.carrier);
        let record = Record { queued_ms: millis(queued), completed_ms: millis(Instant::now()), warehouse, carrier, orders };
        self.with(|inner| {
            let Some(log) = &mut inner.log else { return };
            let written = serde_json::to_string(&record).map_err(std::io::Error::other).and_then(|line| writeln!(log, "{line}"));
            if let Err(error) = written {
                inner.log_error.get_or_insert(error);
            }
        });
    }

    /// Writes out what is buffered. Answers what was skipped.
    pub fn finish(&self) -> Result<Skipped> {
        self.with(|inner| {
            let flushed = inner.log.as_mut().map_or(Ok(()), std::io::Write::flush);
            match inner.log_error.take().or(flushed.err()) {
                Some(error) => Err(anyhow!(error).context("writing the results of deliveries")),
                None => Ok(inner.skipped),
            }
        })
    }
}

impl Inner {
    fn keep(&mut self, delivery: &Delivery, orders: Delivered, measuring: bool) {
        let youngest = self.youngest.entry(delivery.warehouse).or_default();
        for (youngest, order) in youngest.iter_mut().zip(orders) {
            *youngest = (*youngest).max(order);
        }
        let skipped = orders.iter().filter(|order| order.is_none()).count() as u64;
        if measuring && skipped > 0 {
            self.skipped.deliveries += 1;
            self.skipped.districts += skipped;
        }
    }
}
