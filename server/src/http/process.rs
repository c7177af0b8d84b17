//! The `process_*` metrics that Prometheus' client libraries agree on, read from `/proc`.

use super::exposition::Families;

/// Linux reports times in ticks of this fixed length (`USER_HZ`).
const TICKS_PER_SECOND: f64 = 100.0;

/// Adds the metrics that the system reports.
pub(super) fn add_metrics(families: &mut Families) {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let (stat, status) = (read("/proc/self/stat"), read("/proc/self/status"));
    let seconds = |field| stat_field(&stat, field).map(|ticks| ticks / TICKS_PER_SECOND);
    let bytes = |label| number_after(&status, label).map(|kib| kib * 1024.0);
    let cpu = seconds(14).zip(seconds(15)).map(|(user, system)| user + system);
    let started = number_after(&read("/proc/stat"), "btime").zip(seconds(22)).map(|(boot, since_boot)| boot + since_boot);
    let open_files = std::fs::read_dir("/proc/self/fd").ok().map(|entries| entries.count() as f64);
    for (name, help, value) in [
        ("process_cpu_seconds_total", "User and system CPU time.", cpu),
        ("process_start_time_seconds", "Start of the process, in seconds since the Unix epoch.", started),
        ("process_resident_memory_bytes", "Resident memory.", bytes("VmRSS:")),
        ("process_virtual_memory_bytes", "Virtual memory.", bytes("VmSize:")),
        ("process_threads", "Threads of the process.", number_after(&status, "Threads:")),
        ("process_open_fds", "Open file descriptors.", open_files),
        ("process_max_fds", "Limit on open file descriptors.", number_after(&read("/proc/self/limits"), "Max open files")),
    ] {
        if let Some(value) = value {
            families.add(name, help, name.ends_with("_total"), None, value);
        }
    }
}

/// A field of `/proc/self/stat`, numbered as in proc(5). The second field is the command in parentheses, which may contain anything.
fn stat_field(stat: &str, field: usize) -> Option<f64> {
    stat.rsplit_once(')')?.1.split_whitespace().nth(field - 3)?.parse().ok()
}

/// The first number on the line that begins with `label`.
fn number_after(text: &str, label: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(label))?.split_whitespace().next()?.parse().ok()
}
