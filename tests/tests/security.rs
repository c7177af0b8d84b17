//! Secure nodes as an operator meets them: the manual from nothing to the first user, rules and traces of logins, and everything replaced while clients are at work.
//!
//! `scripts/verify rotation` runs the last one longer: `MERIDIAN_ROTATIONS` rounds.

#[path = "security/container.rs"]
mod container;
#[path = "security/guards.rs"]
mod guards;
#[path = "security/logs.rs"]
mod logs;
#[path = "security/settings.rs"]
mod settings;
#[path = "security/tokens.rs"]
mod tokens;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use meridian_tests::pages::Walk;
use meridian_tests::process::{LocalCluster, Scratch, Server, ServerOptions, binary, http_get, metric, port, wait_until};
use meridian_tests::tls::Connector;

/// Long enough for any machine.
const SOON: Duration = Duration::from_secs(30);

#[test]
fn the_manual_leads_from_nothing_to_the_first_user() -> Result<()> {
    let said = Walk { page: "docs/operations/security.md", sql_port: port(700), http_port: port(701), ..Walk::default() }.go()?;
    ensure!(said.contains("CREATE DATABASE") && said.contains("INSERT 0 1"), "{said}");
    Ok(())
}

fn meridian(arguments: &[&str]) -> Result<String> {
    let output = Command::new(binary()).args(arguments).output()?;
    let said = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{arguments:?}: {said}");
    Ok(said)
}

/// A secure node with files of its own.
struct Secured {
    dir: PathBuf,
    sql_port: u16,
}

impl Secured {
    /// What psql says to a statement of this user: output and errors. `with`: more words of the connection.
    fn psql(&self, user: &str, password: &str, with: &str, statement: &str) -> Result<String> {
        let dir = self.dir.display();
        let url = format!(
            "host=localhost hostaddr=127.0.0.1 port={} user={user} dbname=defaultdb sslmode=verify-full sslrootcert={dir}/certs/ca.crt {with}",
            self.sql_port
        );
        let mut command = Command::new("psql");
        command.args(["-XAtqw", "-c", statement, &url]).env("PGPASSWORD", password).env("HOME", &self.dir);
        let output = command.output().context("running psql")?;
        Ok(format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr)).trim().to_owned())
    }

    fn certificate(&self) -> String {
        let dir = self.dir.display();
        format!("sslcert={dir}/certs/client.root.crt sslkey={dir}/certs/client.root.key")
    }

    /// The status that a page answers with over TLS.
    fn page(&self, arguments: &[&str]) -> Result<String> {
        let url = format!("https://localhost:{}/debug/check-replicas", self.sql_port + 1);
        let roots = self.dir.join("certs/ca.crt");
        let mut command = Command::new("curl");
        command.args(["-s", "-o", "/dev/null", "-w", "%{http_code}", "--cacert"]).arg(roots).args(arguments).arg(url);
        Ok(String::from_utf8_lossy(&command.output().context("running curl")?.stdout).into_owned())
    }
}

fn hang_up(pid: u32) -> Result<()> {
    ensure!(Command::new("kill").args(["-HUP", &pid.to_string()]).status()?.success(), "kill -HUP {pid} failed");
    Ok(())
}

#[test]
fn rules_decide_who_comes_in_and_traces_tell_no_password() -> Result<()> {
    let scratch = Scratch::new("rules")?;
    let dir = scratch.path().to_owned();
    let certs = dir.join("certs").display().to_string();
    meridian(&["cert", "create-ca", "--certs-dir", &certs])?;
    meridian(&["cert", "create-node", "--certs-dir", &certs, "localhost", "127.0.0.1"])?;
    meridian(&["cert", "create-client", "--certs-dir", &certs, "root"])?;
    let rules = "hostssl all boss all cert map=people\nhostssl all root,app all scram-sha-256\nhostssl all eve all reject\n";
    std::fs::write(dir.join("pg_hba.conf"), rules)?;
    std::fs::write(dir.join("pg_ident.conf"), "people root boss\n")?;
    std::fs::write(dir.join("password"), "first-geheim\n")?;
    let file = |name: &str| dir.join(name).display().to_string();
    let options = ServerOptions::single(&dir, port(704))
        .flag("--certs-dir", &certs)
        .flag("--root-password-file", &file("password"))
        .flag("--hba-file", &file("pg_hba.conf"))
        .flag("--ident-file", &file("pg_ident.conf"))
        .flag("--audit-log", &file("audit.json"));
    let server = Server::start_ready(options)?;
    let node = Secured { dir: dir.clone(), sql_port: port(704) };
    let root = |statement: &str| node.psql("root", "first-geheim", "", statement);
    root("CREATE ROLE boss LOGIN SUPERUSER")?;
    root("CREATE ROLE app LOGIN PASSWORD 'app-geheim'")?;
    root("CREATE ROLE eve LOGIN PASSWORD 'eve-geheim'")?;

    let certificate = node.certificate();
    ensure!(node.psql("boss", "", &certificate, "SELECT current_user")? == "boss");
    ensure!(node.psql("app", "app-geheim", "", "SELECT current_user")? == "app");
    for (user, with, why) in [
        ("boss", "", "connection requires a valid client certificate"),
        ("eve", "", "pg_hba.conf rejects connection for host \"127.0.0.1\", user \"eve\", database \"defaultdb\", SSL encryption"),
        ("app", "sslmode=disable", "no pg_hba.conf entry for host \"127.0.0.1\", user \"app\", database \"defaultdb\", no encryption"),
    ] {
        let said = node.psql(user, "eve-geheim", with, "SELECT 1")?;
        ensure!(said.contains(why), "{user}: {said}");
    }
    // Wrong passwords count, and make the next tries wait.
    wait_until("a login that had to wait", SOON, || {
        let said = node.psql("app", "wrong", "", "SELECT 1").unwrap_or_default();
        assert!(said.contains("password authentication failed for user \"app\""), "{said}");
        metric(server.http_port(), "meridian_sql_logins_delayed_total ").is_some_and(|delayed| delayed > 0)
    })?;

    std::fs::write(dir.join("pg_hba.conf"), rules.replace("eve all reject", "eve all md5") + "host all\n")?;
    let shown = root("SELECT line_number, auth_method, error FROM pg_hba_file_rules ORDER BY 1")?;
    ensure!(shown.ends_with("3|md5|\n4||end-of-line before role specification"), "{shown}");
    std::fs::write(dir.join("pg_hba.conf"), rules.replace("eve all reject", "eve all md5"))?;
    hang_up(server.pid())?;
    wait_until("the new rules", SOON, || node.psql("eve", "eve-geheim", "", "SELECT 1").is_ok_and(|said| said == "1"))?;

    connections_are_shown(&node)?;
    tls_can_begin_at_once(&node)?;
    pages(&node, &server)?;
    no_password_is_seen(&node, &server, &dir)
}

/// `sslnegotiation=direct`, which the psql of release 15 lacks: the handshake comes first, and must name PostgreSQL's protocol.
fn tls_can_begin_at_once(node: &Secured) -> Result<()> {
    use rustls_pki_types::pem::PemObject;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(rustls_pki_types::CertificateDer::from_pem_file(node.dir.join("certs/ca.crt"))?)?;
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    let first_answer = |protocols: &[&str]| -> Result<u8> {
        let mut config = config.clone();
        config.alpn_protocols = protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let connection = rustls::ClientConnection::new(Arc::new(config), "localhost".try_into()?)?;
        let mut stream = rustls::StreamOwned::new(connection, std::net::TcpStream::connect(("127.0.0.1", node.sql_port))?);
        let (body, mut answer) = (b"\0\x03\0\0user\0eve\0database\0defaultdb\0\0", [0]);
        stream.write_all(&[&(body.len() as u32 + 4).to_be_bytes()[..], body].concat())?;
        std::io::Read::read_exact(&mut stream, &mut answer)?;
        Ok(answer[0])
    };
    ensure!(first_answer(&["postgresql"])? == b'R', "the server does not ask for a password");
    ensure!(first_answer(&[]).is_err() && first_answer(&["h2"]).is_err());
    Ok(())
}

/// `pg_stat_ssl` agrees with what psql says of its own connection.
fn connections_are_shown(node: &Secured) -> Result<()> {
    let own = "FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
    for with in ["", "ssl_max_protocol_version=TLSv1.2"] {
        let app = |statement: &str| node.psql("eve", "eve-geheim", with, statement);
        let shown = app(&format!("SELECT format('protocol: %s, cipher: %s,', version, cipher) {own} AND ssl AND client_dn IS NULL"))?;
        ensure!(shown.starts_with("protocol") && app("\\conninfo")?.contains(&shown), "{shown}");
    }
    let query = format!("SELECT client_dn LIKE '%/CN=root%', issuer_dn LIKE '%/CN=%', client_serial > 0, bits IN (128, 256) {own}");
    let shown = node.psql("boss", "", &node.certificate(), &query)?;
    ensure!(shown == "t|t|t|t", "{shown}");
    Ok(())
}

/// Who sees the pages for administrators.
fn pages(node: &Secured, server: &Server) -> Result<()> {
    ensure!(http_get(server.http_port(), "/metrics")?.0 == 200 && http_get(server.http_port(), "/debug/check-replicas")?.0 == 403);
    let certificates = node.dir.join("certs");
    let (certificate, key) = (certificates.join("client.root.crt"), certificates.join("client.root.key"));
    let shown = ["--cert", certificate.to_str().context("UTF-8")?, "--key", key.to_str().context("UTF-8")?];
    let as_boss = [&shown[..], &["-u", "boss:"]].concat();
    let cases: [(&[&str], &str); 6] = [
        (&[], "401"),
        (&["-u", "root:wrong"], "401"),
        (&["-u", "eve:eve-geheim"], "403"),
        (&["-u", "root:first-geheim"], "200"),
        // The rules ask root for its password, and map its certificate to another role.
        (&shown, "401"),
        (&as_boss, "200"),
    ];
    for (arguments, status) in cases {
        let answered = node.page(arguments)?;
        ensure!(answered == status, "{arguments:?}: {answered}, not {status}");
    }
    Ok(())
}

#[test]
fn the_http_port_of_an_insecure_node_obeys_its_login_rules() -> Result<()> {
    let scratch = Scratch::new("http-rules")?;
    let rules = scratch.path().join("pg_hba.conf");
    std::fs::write(&rules, "host all root all trust\nhost postgres ann all scram-sha-256\nhost all all all reject\n")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(546)).flag("--hba-file", &rules.display().to_string()))?;
    let roles = "CREATE ROLE ann SUPERUSER LOGIN PASSWORD 'pw'; CREATE ROLE eve SUPERUSER LOGIN PASSWORD 'pw'";
    meridian(&["sql", "--url", &server.url(), "-c", roles])?;
    let request = |path: &str, arguments: &[&str]| -> Result<(String, String)> {
        let url = format!("http://127.0.0.1:{}/{path}", server.http_port());
        let output = Command::new("curl").args(["-s", "--noproxy", "*", "-w", "\n%{http_code}", &url]).args(arguments).output()?;
        let (body, status) = std::str::from_utf8(&output.stdout)?.rsplit_once('\n').context("no status")?;
        Ok((status.to_owned(), body.to_owned()))
    };
    let log_in = |login: &str| request("console/api/login", &["-H", "X-Meridian-Session: none", "-d", "{}", "-u", login]);
    assert_eq!(request("debug/check-replicas", &[])?.0, "401");
    for (login, status) in [("root:", "200"), ("ann:pw", "200"), ("ann:", "401"), ("eve:pw", "401"), ("eve:", "401")] {
        assert_eq!([request("debug/check-replicas", &["-u", login])?.0, log_in(login)?.0], [status, status], "{login}");
    }

    let session: serde_json::Value = serde_json::from_str(&log_in("ann:pw")?.1)?;
    let header = format!("X-Meridian-Session: {}", session["token"].as_str().context("no token")?);
    let overview = || request("console/api/overview", &["-H", &header]).map(|(status, _)| status);
    assert_eq!(overview()?, "200");
    std::fs::write(&rules, "host all root all trust\n")?;
    hang_up(server.pid())?;
    wait_until("the open session obeys the new rules", SOON, || overview().is_ok_and(|status| status == "403")).map(drop)
}

/// Passwords in every form, and then a look at all places where statements are kept.
fn no_password_is_seen(node: &Secured, server: &Server, dir: &Path) -> Result<()> {
    let root = |statement: &str| node.psql("root", "first-geheim", "", statement);
    let forms = [
        "ALTER ROLE eve PASSWORD 'x1-geheim'",
        "ALTER ROLE eve ENCRYPTED PASSWORD E'x2-geheim'",
        "ALTER ROLE eve PASSWORD $$x3-geheim$$",
        "ALTER ROLE eve PASSWORD /* why */ 'x4-'\n'geheim'",
        "BEGIN; ALTER ROLE eve PASSWORD 'x5-geheim'; COMMIT",
        "ALTER ROLE eve PASSWORD 'x6-geheim' 'x7-geheim'",
        "ALTER ROLE eve PASSWORD 'x8-geheim' NONSENSE",
        "ALTER ROLE eve PASSWORD \"x9-geheim\"",
        "ALTER ROLE eve PASSWORD 'x10-geheim",
        "ALTER ROLE nobody PASSWORD 'x11-geheim'",
        "PREPARE p AS SELECT 'ALTER ROLE eve PASSWORD ''x12-geheim'''; SELECT statement FROM pg_prepared_statements",
    ];
    let mut seen = String::new();
    for form in forms {
        // psql repeats the line of an error, which is the user's own: what the server says is the line with ERROR.
        let said = root(form)?;
        seen.extend(said.lines().filter(|line| !line.starts_with("LINE ")).map(|line| format!("{line}\n")));
        // A session that has just done the same, and stays.
        let mut held = Command::new("psql");
        let url = format!(
            "host=localhost hostaddr=127.0.0.1 port={} user=root dbname=defaultdb sslmode=require application_name=held",
            node.sql_port
        );
        held.args(["-XAtqw", &url]).env("PGPASSWORD", "first-geheim").env("HOME", dir);
        let mut held = held.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        let mut input = held.stdin.take().context("standard input")?;
        input.write_all(format!("{form};\n").as_bytes())?;
        let activity = || root("SELECT query FROM pg_stat_activity WHERE application_name = 'held' AND query <> ''");
        // What has no end is not sent by psql.
        if !form.ends_with("x10-geheim") {
            let mut shown = String::new();
            wait_until("the statement of another session", SOON, || {
                shown = activity().unwrap_or_default();
                !shown.is_empty()
            })?;
            seen += &shown;
        }
        drop(input);
        held.wait()?;
    }
    ensure!(seen.contains("PASSWORD '********'"), "statements are shown: {seen}");
    let audit = std::fs::read_to_string(dir.join("audit.json"))?;
    for part in [
        "\"event\":\"login\"",
        "\"event\":\"role\"",
        "\"event\":\"commit\"",
        "\"result\":\"refused\"",
        "ALTER ROLE eve PASSWORD '********'",
    ] {
        ensure!(audit.contains(part), "{part} is missing:\n{audit}");
    }
    for (place, text) in [("answers and views", &seen), ("the audit log", &audit), ("the node's log", &server.log())] {
        if let Some(line) = text.lines().find(|line| line.contains("geheim")) {
            bail!("a password in {place}: {line}");
        }
    }
    Ok(())
}

/// Who the clients of a load are at the moment.
#[derive(Clone)]
struct Account {
    user: String,
    password: String,
}

/// Clients that connect anew for every few statements, and some that stay.
struct Load {
    account: Arc<Mutex<Account>>,
    stop: Arc<AtomicBool>,
    done: Arc<AtomicU64>,
    errors: Arc<Mutex<Vec<String>>>,
    clients: Vec<tokio::task::JoinHandle<()>>,
}

impl Load {
    fn start(ports: &[u16], roots: &Path, account: Account) -> Self {
        let mut load = Load {
            account: Arc::new(Mutex::new(account)),
            stop: Arc::default(),
            done: Arc::default(),
            errors: Arc::default(),
            clients: vec![],
        };
        for (port, stays) in ports.iter().flat_map(|port| [(*port, false), (*port, true)]) {
            let (account, stop, done, errors) = (load.account.clone(), load.stop.clone(), load.done.clone(), load.errors.clone());
            let roots = roots.to_owned();
            load.clients.push(tokio::spawn(async move {
                while !stop.load(Ordering::Relaxed) {
                    let account = account.lock().unwrap().clone();
                    if let Err(error) = session(port, &roots, &account, stays.then_some(&*stop), &done).await {
                        errors.lock().unwrap().push(format!("{} at {port}: {error:#}", account.user));
                    }
                }
            }));
        }
        load
    }

    /// Waits until everybody has done something since now, and nothing has failed.
    async fn goes_on(&self, after: &str) -> Result<()> {
        let (before, clients) = (self.done.load(Ordering::Relaxed), self.clients.len() as u64);
        let until = tokio::time::Instant::now() + SOON;
        while self.done.load(Ordering::Relaxed) < before + 10 * clients {
            ensure!(tokio::time::Instant::now() < until, "the load stands still after {after}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let errors = self.errors.lock().unwrap();
        ensure!(errors.is_empty(), "after {after}: {errors:?}");
        Ok(())
    }
}

/// One connection: some statements, or statements until `stays` says otherwise.
async fn session(port: u16, roots: &Path, account: &Account, stays: Option<&AtomicBool>, done: &AtomicU64) -> Result<()> {
    let url = format!(
        "host=localhost hostaddr=127.0.0.1 port={port} user={} password='{}' dbname=defaultdb sslmode=require",
        account.user, account.password
    );
    let (client, connection) = tokio_postgres::connect(&url, Connector::new(roots)?).await.context("connecting")?;
    let connection = tokio::spawn(connection);
    let mut rest = 3;
    while stays.map_or(rest > 0, |stop| !stop.load(Ordering::Relaxed)) {
        client.query_one("SELECT count(*) FROM load", &[]).await.context("a statement")?;
        done.fetch_add(1, Ordering::Relaxed);
        rest -= 1;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    drop(client);
    connection.await?.context("the connection")
}

/// The processes of a cluster.
fn pids(dir: &Path) -> Result<Vec<u32>> {
    let state: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(dir.join("cluster.json"))?)?;
    let nodes = state["nodes"].as_array().context("nodes")?;
    nodes.iter().map(|node| Ok(u32::try_from(node["pid"].as_u64().context("pid")?)?)).collect()
}

#[test]
fn certificates_and_passwords_are_replaced_under_load_without_an_error() -> Result<()> {
    let rounds = std::env::var("MERIDIAN_ROTATIONS").ok().and_then(|rounds| rounds.parse().ok()).unwrap_or(1);
    let scratch = Scratch::new("rotation")?;
    let (dir, base) = (scratch.path().join("cluster"), port(710));
    let cluster = LocalCluster::up(&dir, base, &["--secure", "--no-latency", "--cache-mib", "32"])?;
    let urls = cluster.run(&["urls"])?;
    let url = urls.lines().next().context("a URL")?;
    let root = |statement: &str| -> Result<()> { meridian(&["sql", "--url", url, "-e", statement]).map(drop) };
    let certs = dir.join("certs").display().to_string();
    root("CREATE TABLE load (a int PRIMARY KEY); INSERT INTO load SELECT generate_series(1, 100); GRANT SELECT ON load TO PUBLIC")?;
    let account = |round: usize| Account { user: format!("app_{round}"), password: format!("password of round {round}") };
    let create = |account: &Account| root(&format!("CREATE ROLE {} LOGIN PASSWORD '{}'", account.user, account.password));
    create(&account(0))?;

    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let ports: Vec<u16> = (0..3).map(|node| base + 10 * node).collect();
    runtime.block_on(async {
        let load = Load::start(&ports, &dir.join("certs/ca.crt"), account(0));
        load.goes_on("the start").await?;
        for round in 1..=rounds {
            for (at, step) in [&["rotate-ca"][..], &["create-node", "--replace"], &["retire-ca"]].into_iter().enumerate() {
                let taken_up = 3 * (round - 1) + at + 1;
                if step == ["retire-ca"] {
                    // Whoever stays trusted must be known to root as well.
                    meridian(&["cert", "create-client", "--replace", "--certs-dir", &certs, "root"])?;
                }
                meridian(&[&["cert"][..], step, &["--certs-dir", certs.as_str()]].concat())?;
                pids(&dir)?.into_iter().try_for_each(hang_up)?;
                for node in 1..=3 {
                    let times = || cluster.log(node).matches("new certificates are in use").count();
                    wait_until("new certificates at every node", SOON, || times() >= taken_up)?;
                }
                load.goes_on(step[0]).await?;
            }
            create(&account(round))?;
            let old = std::mem::replace(&mut *load.account.lock().unwrap(), account(round));
            root("ALTER ROLE root PASSWORD 'another one'")?;
            load.goes_on("new passwords").await?;
            // Those who stay connected keep their role, which can be locked out all the same.
            root(&format!("ALTER ROLE {} PASSWORD NULL", old.user))?;
            load.goes_on("the end of the old password").await?;
        }
        load.stop.store(true, Ordering::Relaxed);
        for client in load.clients {
            client.await?;
        }
        let errors = load.errors.lock().unwrap();
        ensure!(errors.is_empty(), "{errors:?}");
        Ok(())
    })
}
