//! Machinery of the tests that run the whole system: the simulator, real processes, and the comparisons with PostgreSQL 15.

pub mod bank;
pub mod chaos;
pub mod differential;
pub mod distance;
pub mod everyday;
pub mod heavy;
pub mod history;
pub mod isolation;
pub mod pages;
pub mod process;
pub mod random;
pub mod rights;
pub mod sim;
pub mod tls;
pub mod transcript;
pub mod wire;
pub mod workloads;

/// An SQL expression for a text of this many bytes that the database does not compress. It repeats only beyond the window of LZ4.
pub fn incompressible_text(bytes: usize) -> String {
    format!("rpad('', {bytes}, (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 2100) n))")
}
