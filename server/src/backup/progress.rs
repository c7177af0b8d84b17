//! How far a request has come. The job writes it, and its connection reports it.

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct Progress(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    phase: &'static str,
    bytes: u64,
    total_bytes: Option<u64>,
}

impl Progress {
    pub fn begin(&self, phase: &'static str, total_bytes: Option<u64>) {
        *self.0.lock() = State { phase, bytes: 0, total_bytes };
    }

    pub fn add(&self, bytes: u64) {
        self.0.lock().bytes += bytes;
    }

    /// One line for the user.
    pub fn describe(&self) -> String {
        match *self.0.lock() {
            State { phase, bytes, total_bytes: Some(total) } => format!("{phase}: {} of {}", format_bytes(bytes), format_bytes(total)),
            State { phase, bytes: 0, .. } => phase.to_owned(),
            State { phase, bytes, .. } => format!("{phase}: {}", format_bytes(bytes)),
        }
    }
}

pub(super) fn format_bytes(bytes: u64) -> String {
    match bytes {
        0..0x10_0000 => format!("{} KiB", bytes.div_ceil(1 << 10)),
        _ => format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)),
    }
}
