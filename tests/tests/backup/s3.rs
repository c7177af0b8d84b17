//! Targets in S3, with SeaweedFS on loopback.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use meridian_tests::process::wait_until;

use super::*;

const LIMIT: Duration = Duration::from_secs(120);
const KEY_ID: &str = "test-key-id";
const SECRET: &str = "test-secret-key";
/// The services of SeaweedFS. Each has two ports, from the first one on.
const SERVICES: [&str; 4] = ["s3", "master", "volume", "filer"];

/// An S3 server with the bucket `backups`.
struct SeaweedFs {
    child: Child,
    port: u16,
}

impl SeaweedFs {
    /// It also serves `https`, on the port below `port`, with the certificate `seaweedfs/s3.crt`.
    fn start(scratch: &Scratch, port: u16) -> Result<Self> {
        let directory = scratch.path().join("seaweedfs");
        std::fs::create_dir(&directory)?;
        let credentials = format!(r#"[{{"accessKey": "{KEY_ID}", "secretKey": "{SECRET}"}}]"#);
        let identities = format!(r#"{{"identities": [{{"name": "test", "credentials": {credentials}, "actions": ["Admin"]}}]}}"#);
        std::fs::write(directory.join("s3.json"), identities)?;
        let tls = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        std::fs::write(directory.join("s3.crt"), tls.cert.pem())?;
        std::fs::write(directory.join("s3.key"), tls.signing_key.serialize_pem())?;
        let fixed = "-logdir=. server -ip=127.0.0.1 -dir=. -master.telemetry=false -master.volumeSizeLimitMB=64 -volume.max=100 \
            -volume.minFreeSpace=0 -filer.localSocket=filer.sock -s3 -s3.config=s3.json -s3.port.iceberg=0 -s3.localSocket=s3.sock";
        let mut command = Command::new("weed");
        command.current_dir(&directory).args(fixed.split_whitespace());
        command.args(["-s3.cert.file=s3.crt", "-s3.key.file=s3.key", &format!("-s3.port.https={}", port - 1)]);
        for (service, port) in SERVICES.into_iter().zip((port..).step_by(2)) {
            command.args([format!("-{service}.port={port}"), format!("-{service}.port.grpc={}", port + 1)]);
        }
        let server = SeaweedFs { child: command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().context("starting weed")?, port };
        wait_until("the bucket is created", LIMIT, || server.put("").is_ok())?;
        Ok(server)
    }

    /// Creates the bucket, or empty objects by a pattern of curl's.
    fn put(&self, path: &str) -> Result<String> {
        let flags = ["-sSf", "--noproxy", "*", "-XPUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "-Hx-amz-content-sha256: UNSIGNED-PAYLOAD"];
        let (user, url) = (format!("-u{KEY_ID}:{SECRET}"), format!("http://127.0.0.1:{}/backups{path}", self.port));
        output_of(Command::new("curl").args(flags).args([user, url]))
    }
}

impl Drop for SeaweedFs {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
        // No flag moves these sockets.
        for (service, port) in SERVICES.into_iter().zip((self.port + 1..).step_by(2)) {
            _ = std::fs::remove_file(format!("/tmp/seaweedfs-{service}-grpc-{port}.sock"));
        }
    }
}

/// Listens on `port` and forwards to `server`. While `faults` is above zero, it drops or throttles a connection in turns, and counts down.
fn start_proxy(port: u16, server: u16, faults: Arc<AtomicUsize>) -> Result<()> {
    let listener = TcpListener::bind(("127.0.0.1", port))?;
    let forward = |mut from: TcpStream, mut to: TcpStream| {
        std::thread::spawn(move || (std::io::copy(&mut from, &mut to), to.shutdown(Shutdown::Write)));
    };
    let serve = move |mut client: TcpStream| -> std::io::Result<()> {
        let Ok(left) = faults.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)) else {
            let server = TcpStream::connect(("127.0.0.1", server))?;
            forward(client.try_clone()?, server.try_clone()?);
            forward(server, client);
            return Ok(());
        };
        let request_bytes = client.read(&mut [0; 8192])?;
        if request_bytes > 0 && left % 2 == 0 {
            client.write_all(b"HTTP/1.1 503 Slow Down\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")?;
        }
        Ok(())
    };
    std::thread::spawn(move || listener.incoming().flatten().for_each(|client| _ = serve(client)));
    Ok(())
}

fn write_config(scratch: &Scratch, port: u16, secret: &str) -> Result<()> {
    let settings = format!("endpoint_url = http://127.0.0.1:{port}\naws_access_key_id = {KEY_ID}\naws_secret_access_key = {secret}\n");
    Ok(std::fs::write(scratch.path().join("s3.conf"), format!("[backups]\n{settings}"))?)
}

pub(super) fn start_with_buckets(scratch: &Scratch, name: &str, sql_port: u16) -> Result<Server> {
    let mut options = options(scratch, name, sql_port).flag("--backup-s3-config", &scratch.path().join("s3.conf").display().to_string());
    options.env.push(("NO_PROXY".into(), "127.0.0.1".into()));
    Server::start_ready(options.flag("--audit-log", &scratch.path().join(format!("{name}.audit")).display().to_string()))
}

#[test]
fn a_bucket_holds_backups_and_an_archive() -> Result<()> {
    let (scratch, faults) = (Scratch::new("backup-s3")?, Arc::new(AtomicUsize::new(0)));
    let s3 = SeaweedFs::start(&scratch, port(720))?;
    start_proxy(port(728), s3.port, faults.clone())?;
    write_config(&scratch, port(728), SECRET)?;
    // A listing has a thousand names in a page, and these sort before all layers.
    s3.put("/shop/0-[0001-1100]")?;
    let (source, target) = (start_with_buckets(&scratch, "source", port(730))?, "s3://backups/shop");
    create_shop(&source)?;
    sql(&source, "shop", &[&insert_large_rows("log", 5)])?;
    faults.store(4, Ordering::SeqCst);
    let first = meridian(&source, &["backup", "create", "--to", target])?;
    ensure!(faults.load(Ordering::SeqCst) == 0, "the requests were repeated");

    meridian(&source, &["backup", "archive", "start", "--to", target, "--full-every", "2s", "--retention", "1s"])?;
    super::archive::wait_for_expiry(&source, target)?;
    ensure!(meridian(&source, &["backup", "list", "--from", target])?.contains(&first), "the manual backup was deleted");
    sql(&source, "shop", &["DELETE FROM item WHERE id > 400"])?;
    meridian(&source, &["backup", "archive", "start", "--to", target, "--full-every", "24h", "--retention", "7d"])?;
    meridian(&source, &["backup", "archive", "stop"])?;
    let restored = start_with_buckets(&scratch, "restored", port(732))?;
    meridian(&restored, &["restore", "--from", target])?;
    ensure_same(&dump(&restored, "shop", None)?, &dump(&source, "shop", None)?)?;

    let create = |url: &str| meridian(&source, &["backup", "create", "--to", url]);
    ensure_fails(create("s3://other/shop"), "no settings for bucket \"other\"")?;
    ensure_fails(create(&format!("s3://{KEY_ID}:{SECRET}@backups/shop")), "Credentials and other settings belong")?;
    write_config(&scratch, port(728), &format!("{SECRET}-wrong"))?;
    ensure_fails(create(target), "SignatureDoesNotMatch")?;
    let logs = source.log() + &std::fs::read_to_string(scratch.path().join("source.audit"))?;
    ensure!(logs.contains("SignatureDoesNotMatch") && !logs.contains(SECRET) && !logs.contains(KEY_ID), "{logs}");
    drop(restored);
    verify_over_https(&scratch, &s3, target)
}

/// The node has its credentials in its environment, so it asks no metadata service.
fn verify_over_https(scratch: &Scratch, s3: &SeaweedFs, target: &str) -> Result<()> {
    let (config, certificate) = (scratch.path().join("https.conf"), scratch.path().join("seaweedfs/s3.crt").display().to_string());
    std::fs::write(&config, format!("[backups]\nendpoint_url = https://127.0.0.1:{}\ncredential_source = environment\n", s3.port - 1))?;
    let mut options = options(scratch, "secure", port(732)).flag("--backup-s3-config", &config.display().to_string());
    let variables = [
        ("AWS_ACCESS_KEY_ID", KEY_ID),
        ("AWS_SECRET_ACCESS_KEY", SECRET),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("NO_PROXY", "127.0.0.1"),
        ("SSL_CERT_FILE", &certificate),
    ];
    options.env.extend(variables.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let server = Server::start_ready(options)?;
    meridian(&server, &["backup", "verify", "--from", target])?;
    meridian(&server, &["backup", "create", "--to", "s3://backups/secure"]).map(drop)
}
