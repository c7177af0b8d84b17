//! How far a request has come. The job writes it, and its connection reports it.

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct Progress(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    phase: String,
    bytes: u64,
    total_bytes: Option<u64>,
}

impl Progress {
    pub fn begin(&self, phase: &str, total_bytes: Option<u64>) {
        *self.0.lock() = State { phase: phase.to_owned(), bytes: 0, total_bytes };
    }

    /// The phase, its bytes, and their total. Several nodes may read one file, so the bytes are capped.
    pub fn get(&self) -> (String, u64, Option<u64>) {
        let State { phase, bytes, total_bytes } = &*self.0.lock();
        (phase.clone(), total_bytes.map_or(*bytes, |total| total.min(*bytes)), *total_bytes)
    }

    pub fn add(&self, bytes: u64) {
        self.0.lock().bytes += bytes;
    }

    /// One line for the user.
    pub fn describe(&self) -> String {
        match self.get() {
            (phase, bytes, Some(total)) => format!("{phase}: {} of {}", format_bytes(bytes), format_bytes(total)),
            (phase, 0, None) => phase,
            (phase, bytes, None) => format!("{phase}: {}", format_bytes(bytes)),
        }
    }
}

pub(super) fn format_bytes(bytes: u64) -> String {
    match bytes {
        0..0x10_0000 => format!("{} KiB", bytes.div_ceil(1 << 10)),
        _ => format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20)),
    }
}
