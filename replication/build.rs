//! Generates the gRPC code of the node-to-node transport.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // Without this line, Cargo runs the script again after an edit of any file in the package, and rebuilds every crate above it.
    println!("cargo::rerun-if-changed=proto");
    // `bytes::Bytes` for bodies: a body is decoded without copying it out of the frame.
    tonic_prost_build::configure().bytes(".meridian.transport.v1").compile_protos(&["proto/transport.proto"], &["proto"])?;
    Ok(())
}
