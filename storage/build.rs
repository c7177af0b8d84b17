//! Compiles our C++ sources against the headers of the RocksDB that `librocksdb-sys` builds.

const SOURCES: [&str; 4] = ["src/rocks/encrypted_env.cc", "src/rocks/ingest.cc", "src/rocks/metered_env.cc", "src/rocks/table_counts.cc"];

fn main() -> Result<(), std::env::VarError> {
    SOURCES.iter().for_each(|source| println!("cargo::rerun-if-changed={source}"));
    let headers = format!("{}/rocksdb/include", std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?);
    // RocksDB is built with NDEBUG, which changes the layout of its classes.
    cc::Build::new().cpp(true).std("c++20").define("NDEBUG", "1").flag("-isystem").flag(headers).files(SOURCES).compile("file_systems");
    Ok(())
}
