//! Commands enforce the options by which libpq's users restrict their connections, or refuse to connect.

use std::process::Command;

use anyhow::{Result, ensure};
use meridian_tests::differential::servers::{DATABASE, Meridian, USER};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port};
use rcgen::{BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer, KeyIdMethod, KeyPair, date_time_ymd};

/// Whether the command succeeds with this variable, and its output.
fn run(arguments: &[&str], (name, value): (&str, &str)) -> Result<(bool, String)> {
    let output = Command::new(binary()).args(arguments).env(name, value).output()?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

#[test]
fn no_command_connects_in_spite_of_a_guard() -> Result<()> {
    let node = Meridian::start()?;
    let url = format!("postgresql://{USER}@127.0.0.1:{}/{DATABASE}", node.port);
    let (sql, changes) = (["sql", "--url", &url, "-c", "SHOW timezone"], ["changes", "--url", &url, "--until", "0/1"]);
    let guards = [
        ("PGCHANNELBINDING", "require", "channel"),
        ("PGREQUIRESSL", "1", "TLS"),
        ("PGREQUIREAUTH", "scram-sha-256", "require_auth"),
        ("PGGSSENCMODE", "require", "gssencmode"),
        ("PGSSLCERTMODE", "require", "sslcertmode"),
        ("PGSSLROOTCERT", "system", "sslrootcert"),
        ("PGSSLNEGOTIATION", "direct", "sslnegotiation"),
        ("PGTARGETSESSIONATTRS", "standby", "target_session_attrs"),
        ("PGTARGETSESSIONATTRS", "read-only", ""),
    ];
    for (name, value, reason) in guards {
        for command in [sql, changes] {
            let (is_done, said) = run(&command, (name, value))?;
            ensure!(!is_done && said.contains(reason), "{name}={value} {command:?}: {said}");
        }
    }
    for met in [("PGCHANNELBINDING", "prefer"), ("PGREQUIRESSL", "0"), ("PGGSSENCMODE", "disable"), ("PGTARGETSESSIONATTRS", "read-write")]
    {
        ensure!(run(&sql, met)?.0, "{met:?}");
    }
    ensure!(run(&sql, ("PGTZ", "Asia/Tokyo"))?.1.contains("Asia/Tokyo") && run(&sql, ("PGDATESTYLE", "German, DMY"))?.0);
    Ok(())
}

#[test]
fn tls_obeys_its_versions_and_revocation_lists() -> Result<()> {
    let scratch = Scratch::new("tls-guards")?;
    let dir = scratch.path().display().to_string();
    for command in [&["create-ca"][..], &["create-node", "127.0.0.1"], &["create-client", "root"]] {
        super::meridian(&[&["cert"], command, &["--certs-dir", &dir]].concat())?;
    }
    let _server = Server::start_ready(ServerOptions::single(scratch.path(), port(548)).flag("--certs-dir", &dir))?;
    let files = format!("sslrootcert={dir}/ca.crt sslcert={dir}/client.root.crt sslkey={dir}/client.root.key");
    let url = format!("port={} user=root dbname=defaultdb sslmode=verify-ca {files}", port(548));
    let sql = ["sql", "--url", &url, "-c", "SELECT version FROM pg_stat_ssl WHERE pid = pg_backend_pid()"];
    ensure!(run(&sql, ("PGSSLMINPROTOCOLVERSION", "TLSv1.3"))?.1.contains("TLSv1.3"));
    ensure!(run(&sql, ("PGSSLMAXPROTOCOLVERSION", "TLSv1.2"))?.1.contains("TLSv1.2"));
    ensure!(run(&sql, ("PGSSLCERTMODE", "disable"))?.1.contains("password"));

    // As in libpq, a list must vouch for the server's certificate. This one is of another authority.
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let list = CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(2999, 1, 1),
        crl_number: 1_u64.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    std::fs::write(scratch.path().join("root.crl"), list.signed_by(&Issuer::new(authority, KeyPair::generate()?))?.pem()?)?;
    let (is_done, said) = run(&sql, ("PGSSLCRL", &format!("{dir}/root.crl")))?;
    ensure!(!is_done && said.contains("UnknownRevocationStatus"), "{said}");
    Ok(())
}
