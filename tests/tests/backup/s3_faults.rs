//! Answers that S3 documents, and that must not end a backup.

use super::bucket::{Bucket, Fault, TARGET, configure, start_filled};
use super::*;

#[test]
fn a_backup_survives_what_s3_may_answer() -> Result<()> {
    let scratch = Scratch::new("backup-s3-faults")?;
    let (bucket, server) = (Bucket::start(&scratch, port(780))?, start_filled(&scratch, port(782))?);
    let create = || meridian(&server, &["backup", "create", "--to", TARGET]);
    for (method, part, fault) in [
        ("PUT", ".chunk", Fault::Refuse(400, "RequestTimeout")),
        ("PUT", ".manifest", Fault::Silence { takes_effect: false }),
        ("PUT", "log/", Fault::Silence { takes_effect: true }),
        ("PUT", "log/", Fault::Refuse(501, "NotImplemented")),
        ("PUT", ".manifest", Fault::Refuse(409, "ConditionalRequestConflict")),
        ("PUT", "log/", Fault::Refuse(409, "OperationAborted")),
        ("GET", "CLUSTER", Fault::Silence { takes_effect: false }),
    ] {
        let has_come = bucket.once(method, part, || Some(fault));
        create().with_context(|| format!("{method} {part}"))?;
        ensure!(has_come(), "{method} {part}");
        meridian(&server, &["backup", "verify", "--from", TARGET]).with_context(|| format!("after {method} {part}"))?;
    }

    // Object Lock.
    bucket.set_hook(|request| {
        let has_checksum = request.headers.keys().any(|name| name.starts_with("x-amz-checksum-"));
        (request.method == "PUT" && !has_checksum).then_some(Fault::Refuse(400, "InvalidRequest"))
    });
    create()?;

    let config = scratch.path().join("s3.conf");
    bucket.set_hook(move |request| {
        let has_expired = request.key.ends_with(".chunk") && request.headers["x-amz-security-token"] == "first";
        has_expired.then(|| configure(&config, port(780), "second")).map(|()| Fault::Refuse(400, "ExpiredToken"))
    });
    create()?;
    meridian(&server, &["backup", "verify", "--from", TARGET])?;

    for (status, code) in [(403, "AccessDenied"), (400, "InvalidRequest")] {
        bucket.set_hook(move |request| (request.method == "PUT").then_some(Fault::Refuse(status, code)));
        ensure_fails(create(), code)?;
    }
    Ok(())
}
