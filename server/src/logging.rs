//! The log on standard error. A reader that stops reading does not stop the node.
//!
//! A line goes into a bounded queue, and one thread writes the queue out. When the queue is full, new lines are dropped and counted, and the log says
//! how many once it is written again.

use std::io::{self, Write};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tracing_subscriber::EnvFilter;

use crate::http::Metric;

/// Bytes of lines that wait for the reader.
const QUEUE_BYTES_MAX: usize = 4 << 20;
/// A process that ends waits this long for its last lines.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(1);

/// The process's queue, after [`start_queued`].
static QUEUE: OnceLock<Arc<Queue>> = OnceLock::new();

/// Logs directly to standard error, as a command does that ends by itself.
pub fn start_direct() {
    tracing_subscriber::fmt().json().flatten_event(true).with_env_filter(filter()).with_writer(io::stderr).init();
}

/// Logs through the queue, as a node does. Messages of panics take the same way.
pub fn start_queued() -> io::Result<()> {
    let queue = Queue::start(io::stderr(), QUEUE_BYTES_MAX)?;
    let queue: &'static Queue = QUEUE.get_or_init(|| queue);
    tracing_subscriber::fmt().json().flatten_event(true).with_env_filter(filter()).with_writer(move || queue).init();
    std::panic::set_hook(Box::new(|panic| {
        let (thread, backtrace) = (std::thread::current(), std::backtrace::Backtrace::capture());
        let is_captured = backtrace.status() == std::backtrace::BacktraceStatus::Captured;
        let backtrace = if is_captured { format!("\n{backtrace}") } else { String::new() };
        print_and_flush(&format!("thread '{}' {panic}{backtrace}", thread.name().unwrap_or("<unnamed>")));
    }));
    Ok(())
}

fn filter() -> EnvFilter {
    EnvFilter::try_from_env("MERIDIAN_LOG").unwrap_or_else(|_| "info".into())
}

/// Writes a line of plain text after all that is queued, and waits for it as [`flush`] does.
pub fn print_and_flush(text: &str) {
    match QUEUE.get() {
        Some(queue) => queue.push(format!("{text}\n").as_bytes()),
        None => eprintln!("{text}"),
    }
    flush();
}

/// Waits until the queued lines are written, but not for a reader that has stopped.
pub fn flush() {
    if let Some(queue) = QUEUE.get() {
        queue.flush(FLUSH_WAIT_MAX);
    }
}

/// The metrics of the log.
pub(crate) fn metrics() -> Vec<Metric> {
    let dropped = QUEUE.get().map_or(0, |queue| queue.state.lock().dropped);
    vec![Metric::counter("log_dropped_lines_total", "Log lines dropped because the reader of standard error did not keep up.", dropped)]
}

struct Queue {
    bytes_max: usize,
    state: Mutex<State>,
    /// Lines were queued, or a batch was written.
    changed: Condvar,
}

#[derive(Default)]
struct State {
    lines: Vec<Vec<u8>>,
    bytes: usize,
    /// When the writer took the batch that it is writing.
    writing_since: Option<Instant>,
    dropped: u64,
}

impl Queue {
    fn start(out: impl Write + Send + 'static, bytes_max: usize) -> io::Result<Arc<Queue>> {
        let queue = Arc::new(Queue { bytes_max, state: Mutex::default(), changed: Condvar::new() });
        let writer = queue.clone();
        std::thread::Builder::new().name("log".into()).spawn(move || writer.write_to(out))?;
        Ok(queue)
    }

    fn push(&self, line: &[u8]) {
        let mut state = self.state.lock();
        if state.bytes >= self.bytes_max {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push(line.to_vec());
        self.changed.notify_all();
    }

    fn flush(&self, wait_max: Duration) {
        let mut state = self.state.lock();
        // Counted from the start of the current write, so that a stopped reader delays only the first caller.
        let deadline = state.writing_since.unwrap_or_else(Instant::now) + wait_max;
        self.changed.wait_while_until(&mut state, |state| !state.lines.is_empty() || state.writing_since.is_some(), deadline);
    }

    fn write_to(&self, mut out: impl Write) {
        let mut reported = 0;
        loop {
            let mut state = self.state.lock();
            self.changed.wait_while(&mut state, |state| state.lines.is_empty());
            let (mut lines, dropped) = (std::mem::take(&mut state.lines), state.dropped);
            (state.bytes, state.writing_since) = (0, Some(Instant::now()));
            drop(state);
            if dropped > reported {
                lines.push(dropped_line(dropped - reported));
            }
            // One call for each line keeps lines whole where several processes share a pipe.
            let failed = lines.iter().filter(|line| out.write_all(line).is_err()).count();
            reported = dropped;
            let mut state = self.state.lock();
            state.dropped += failed as u64;
            state.writing_since = None;
            self.changed.notify_all();
        }
    }
}

fn dropped_line(lines: u64) -> Vec<u8> {
    let event = serde_json::json!({
        "timestamp": jiff::Timestamp::now().to_string(), "level": "WARN", "target": module_path!(),
        "message": "log lines were dropped: the reader of standard error did not keep up", "lines": lines,
    });
    format!("{event}\n").into_bytes()
}

/// The subscriber writes each event in one call.
impl Write for &Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn a_stopped_reader_costs_lines_and_every_line_is_written_or_counted() {
        const LINES: u64 = 50_000;
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(writer, 4096).unwrap();
        for number in 0..LINES {
            queue.push(format!("{number:0100}\n").as_bytes());
        }
        queue.flush(Duration::from_millis(50));
        let dropped = queue.state.lock().dropped;
        assert!(dropped > 0 && queue.state.lock().bytes < 4096 + 101);

        let (mut written, mut reported, mut last) = (0, 0, None);
        let mut lines = BufReader::new(reader).lines();
        while written + reported < LINES {
            let line = lines.next().unwrap().unwrap();
            match line.parse::<u64>() {
                Ok(number) => {
                    assert!(last.replace(number) < Some(number), "lines keep their order");
                    written += 1;
                }
                Err(_) => reported += serde_json::from_str::<serde_json::Value>(&line).unwrap()["lines"].as_u64().unwrap(),
            }
        }
        assert_eq!((written + reported, reported), (LINES, dropped));
    }
}
