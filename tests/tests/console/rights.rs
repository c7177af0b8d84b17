//! Logins and rights, on a node with certificates.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port, wait_until};
use serde_json::{Value, json};

use super::browser::{Browser, LONG, http};

const SECURE_NODE: u16 = 910;
const DRIVER: u16 = 915;

/// A node with certificates, login rules and an issuer of tokens.
struct SecureNode {
    server: Server,
    dir: PathBuf,
    signing_key: EncodingKey,
}

impl SecureNode {
    fn start(dir: &Path) -> Result<SecureNode> {
        let file = |name: &str| dir.join(name).display().to_string();
        let commands = ["create-ca", "create-node localhost 127.0.0.1", "create-client root", "create-client guest"];
        for command in commands {
            let output = Command::new(binary()).arg("cert").args(command.split(' ')).args(["--certs-dir", &file("certs")]).output()?;
            ensure!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        }
        let signing_key = EncodingKey::from_ec_der(&rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_der());
        std::fs::write(file("keys.json"), json!({"keys": [Jwk::from_encoding_key(&signing_key, Algorithm::ES256)?]}).to_string())?;
        std::fs::write(file("pg_hba.conf"), "hostssl all root all cert\nhostssl all ann all jwt\nhostssl all all all scram-sha-256\n")?;
        let options = ServerOptions::single(dir, port(SECURE_NODE))
            .flag("--certs-dir", &file("certs"))
            .flag("--hba-file", &file("pg_hba.conf"))
            .flag("--audit-log", &file("audit.log"))
            .flag("--jwt-issuer", "issuer")
            .flag("--jwt-audience", "meridian")
            .flag("--jwt-keys", &file("keys.json"));
        Ok(SecureNode { server: Server::start_ready(options)?, dir: dir.to_owned(), signing_key })
    }

    fn as_root(&self, sql: &str) -> Result<()> {
        let files = format!("sslcert={0}/certs/client.root.crt sslkey={0}/certs/client.root.key", self.dir.display());
        let url = format!("host=127.0.0.1 port={} user=root dbname=defaultdb sslmode=require {files}", port(SECURE_NODE));
        let output = Command::new("psql").args(["-Xqw", "-c", sql, &url]).output()?;
        ensure!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    /// Logs in with the client certificate of `user` alone, and returns the answer to a query, or the refusal of the login.
    fn query_by_certificate(&self, user: &str) -> Result<Value> {
        let post = |endpoint: &str, session: &str, body: &str| -> Result<Value> {
            let mut curl = Command::new("curl");
            curl.current_dir(self.dir.join("certs")).args([
                "-sS",
                "--noproxy",
                "*",
                "--max-time",
                "60",
                "--cacert",
                "ca.crt",
                "--data",
                body,
            ]);
            curl.args(["--cert", &format!("client.{user}.crt"), "--key", &format!("client.{user}.key")]);
            curl.args(["--header", &format!("X-Meridian-Session: {session}")]);
            let output = curl.arg(format!("https://127.0.0.1:{}/console/api/{endpoint}", self.server.http_port())).output()?;
            serde_json::from_slice(&output.stdout).with_context(|| format!("{output:?}"))
        };
        let login = post("login", "none", "{}")?;
        let Some(token) = login["token"].as_str() else { return Ok(login) };
        post("query", token, r#"{"query": "databases"}"#)
    }
}

fn log_in(browser: &Browser, user: &str, password: &str, outcome: &str) -> Result<()> {
    browser.wait_for(&["paste it as the password"])?;
    browser.fill("user", user)?;
    browser.fill("password", password)?;
    browser.click("Log in")?;
    browser.wait_for(&[outcome]).map(drop)
}

#[test]
fn a_role_sees_only_what_it_may_query() -> Result<()> {
    let scratch = Scratch::new("console-rights")?;
    let node = SecureNode::start(scratch.path())?;
    node.as_root("CREATE ROLE guest LOGIN PASSWORD 'right'; CREATE TABLE salaries (id int); CREATE TABLE menu (id int)")?;
    node.as_root("GRANT SELECT ON menu TO guest; SELECT id FROM salaries")?;
    let server = &node.server;
    let plain = http(server.http_port(), "POST", "/console/api/login", "Host: localhost\r\nX-Meridian-Session: none\r\n", "{}")?;
    ensure!(plain.0 == 403 && plain.2.contains("TLS"), "{plain:?}");

    let browser = Browser::start(scratch.path(), port(DRIVER))?;
    browser.open(&format!("http://127.0.0.1:{}/", server.http_port()))?;
    log_in(&browser, "guest", "wrong", "wrong role name or password")?;
    log_in(&browser, "guest", "right", "Node health and history are for superusers")?;
    let logins = std::fs::read_to_string(scratch.path().join("audit.log"))?;
    ensure!(logins.lines().filter(|line| line.contains(r#""event":"login""#) && line.contains("guest")).count() == 2, "{logins}");
    nothing_of_others_is_shown(&browser)?;

    node.as_root("GRANT pg_monitor TO guest")?;
    wait_until("the grant applies", LONG, || status_of(&browser, "request('overview')").is_ok_and(|status| status == 200))?;
    node.as_root("REVOKE pg_monitor FROM guest; CREATE ROLE team NOINHERIT IN ROLE pg_monitor ROLE guest")?;
    wait_until("only inherited rights count", LONG, || status_of(&browser, "request('overview')").is_ok_and(|status| status == 403))?;
    node.as_root("ALTER ROLE guest NOLOGIN")?;
    browser.wait_for(&["Password"])?;
    node.as_root("ALTER ROLE guest LOGIN; CREATE ROLE ann LOGIN PASSWORD 'her password'")?;
    login_rules_apply(&browser, &node)?;
    browser.ensure_no_errors()
}

fn login_rules_apply(browser: &Browser, node: &SecureNode) -> Result<()> {
    let (root, guest) = (node.query_by_certificate("root")?, node.query_by_certificate("guest")?);
    ensure!(root["database"] == "defaultdb" && guest["error"] == "wrong role name or password", "{root} {guest}");
    log_in(browser, "ann", "her password", "the login rules do not admit this role")?;
    let claims = json!({"iss": "issuer", "aud": "meridian", "sub": "ann", "exp": jsonwebtoken::get_current_timestamp() + 600});
    log_in(browser, "ann", &jsonwebtoken::encode(&Header::new(Algorithm::ES256), &claims, &node.signing_key)?, "Log out")?;
    ensure!(status_of(browser, "query('databases')")? == 200);
    Ok(())
}

/// The HTTP status of a call of the page's API client.
fn status_of(browser: &Browser, call: &str) -> Result<Value> {
    browser.evaluate(&format!("return import('./api.js').then((api) => api.{call}).then(() => 200, (error) => error.status)"))
}

fn nothing_of_others_is_shown(browser: &Browser) -> Result<()> {
    let pages =
        [("Statements", "Statements"), ("Sessions", "No session is waiting"), ("Data", "public.menu"), ("Jobs", "No schema change")];
    for (page, loaded) in pages {
        browser.click(page)?;
        browser.wait_for(&[loaded])?;
        wait_until("the page has loaded", LONG, || browser.text().is_ok_and(|text| !text.contains("Loading")))?;
        let text = browser.text()?;
        ensure!(!text.contains("salaries") && !text.contains("Not available"), "{text}");
    }
    for call in ["request('overview')", "request('history')", "request('upgrade')", "query('ranges')", "query('hot_ranges')"] {
        ensure!(status_of(browser, call)? == 403, "{call}");
    }
    Ok(())
}
