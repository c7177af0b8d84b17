//! Compiles the encrypting file system against the headers of the RocksDB that `librocksdb-sys` builds.

const SOURCE: &str = "src/rocks/encrypted_env.cc";

fn main() -> Result<(), std::env::VarError> {
    println!("cargo::rerun-if-changed={SOURCE}");
    let headers = format!("{}/rocksdb/include", std::env::var("DEP_ROCKSDB_CARGO_MANIFEST_DIR")?);
    // RocksDB is built with NDEBUG, which changes the layout of its classes.
    cc::Build::new().cpp(true).std("c++20").define("NDEBUG", "1").flag("-isystem").flag(headers).file(SOURCE).compile("encrypted_env");
    Ok(())
}
