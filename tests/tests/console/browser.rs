//! Headless Chromium, driven through ChromeDriver's WebDriver protocol. Both programs are looked up on `PATH`.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::wait_until;
use serde_json::{Value, json};

/// Long enough for a slow, busy machine.
pub const LONG: Duration = Duration::from_secs(90);
/// The key of an element reference in WebDriver.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// Chromium's sandbox runs neither as root nor in most containers, and the browser loads only the console.
const FLAGS: &str = "--headless --no-sandbox --disable-gpu --disable-dev-shm-usage --no-first-run --window-size=1400,1000";
/// No telemetry, crash reports, updates or other background requests.
const OFFLINE_FLAGS: &str = "--disable-background-networking --disable-component-update --disable-sync --disable-breakpad \
                             --disable-domain-reliability --disable-client-side-phishing-detection --disable-extensions --disable-quic \
                             --no-pings --no-proxy-server";

/// One HTTP request to a loopback port. `headers`: complete lines, including `Host`. Returns status, response headers and body.
pub fn http(port: u16, method: &str, path: &str, headers: &str, body: &str) -> Result<(u16, String, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(LONG))?;
    stream.write_all(format!("{method} {path} HTTP/1.1\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        ensure!(reader.read_line(&mut head)? > 0, "the connection closed after {head:?}");
    }
    let head = head.to_ascii_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length:")).context("no content length")?;
    let mut body = vec![0; length.trim().parse()?];
    reader.read_exact(&mut body)?;
    let status = head.split(' ').nth(1).context("no status")?.parse()?;
    Ok((status, head, String::from_utf8(body)?))
}

fn on_path(program: &str) -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|dir| dir.join(program)).find(|file| file.is_file());
    found.with_context(|| format!("{program} is not on PATH: run scripts/lib/setup --tests"))
}

pub struct Browser {
    driver: Child,
    port: u16,
    /// The path of the WebDriver session.
    session: String,
}

impl Browser {
    /// Starts ChromeDriver on `port`, and Chromium with its profile under `dir`.
    pub fn start(dir: &Path, port: u16) -> Result<Browser> {
        let mut flags: Vec<String> = FLAGS.split_whitespace().chain(OFFLINE_FLAGS.split_whitespace()).map(str::to_owned).collect();
        flags.push(format!("--user-data-dir={}", dir.join("profile").display()));
        // The browser must not look up any name on the network.
        flags.push("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1".into());
        let capabilities = json!({
            "acceptInsecureCerts": true,
            "goog:loggingPrefs": {"browser": "SEVERE"},
            "goog:chromeOptions": {"binary": on_path("chromium")?, "args": flags, "prefs": {"credentials_enable_service": false}},
        });
        let mut command = Command::new(on_path("chromedriver")?);
        command.arg(format!("--port={port}")).env("HOME", dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let mut browser = Browser { driver: command.spawn()?, port, session: "/session".into() };
        wait_until("ChromeDriver listens", LONG, || TcpStream::connect(("127.0.0.1", port)).is_ok())?;
        let session = browser.post("", json!({"capabilities": {"alwaysMatch": capabilities}}))?;
        browser.session = format!("/session/{}", session["sessionId"].as_str().context("no session id")?);
        Ok(browser)
    }

    fn send(&self, method: &str, command: &str, body: &str) -> Result<Value> {
        let (status, _, answer) = http(self.port, method, &format!("{}{command}", self.session), "Host: 127.0.0.1\r\n", body)?;
        let mut answer: Value = serde_json::from_str(&answer)?;
        ensure!(status == 200, "{command} {body}: {}", answer["value"]["message"]);
        Ok(answer["value"].take())
    }

    fn post(&self, command: &str, body: Value) -> Result<Value> {
        self.send("POST", command, &body.to_string())
    }

    pub fn open(&self, url: &str) -> Result<()> {
        self.post("/url", json!({"url": url})).map(drop)
    }

    pub fn reload(&self) -> Result<()> {
        self.post("/refresh", json!({})).map(drop)
    }

    /// Runs the body of a JavaScript function in the page, and awaits its result.
    pub fn evaluate(&self, script: &str) -> Result<Value> {
        self.post("/execute/sync", json!({"script": script, "args": []}))
    }

    /// The visible text of the page.
    pub fn text(&self) -> Result<String> {
        Ok(self.evaluate("return document.body.innerText")?.as_str().unwrap_or_default().to_owned())
    }

    /// Waits until the page shows all these texts at once, and returns its text.
    pub fn wait_for(&self, wanted: &[&str]) -> Result<String> {
        let mut text = String::new();
        let waited = wait_until("the page", LONG, || {
            std::thread::sleep(Duration::from_millis(100));
            text = self.text().unwrap_or_else(|error| error.to_string());
            wanted.iter().all(|part| text.contains(part))
        });
        waited.with_context(|| format!("waiting for {wanted:?} in:\n{text}"))?;
        Ok(text)
    }

    fn element(&self, xpath: &str) -> Result<String> {
        let found = self.post("/element", json!({"using": "xpath", "value": xpath}))?;
        Ok(format!("/element/{}", found[ELEMENT].as_str().context("no element reference")?))
    }

    /// Clicks the first link or button whose text contains `label`.
    pub fn click(&self, label: &str) -> Result<()> {
        let element = self.element(&format!("(//a | //button)[contains(., '{label}')]"))?;
        self.post(&format!("{element}/click"), json!({})).map(drop)
    }

    /// Replaces the text of the input with this name.
    pub fn fill(&self, name: &str, text: &str) -> Result<()> {
        let element = self.element(&format!("//input[@name = '{name}']"))?;
        self.post(&format!("{element}/clear"), json!({}))?;
        self.post(&format!("{element}/value"), json!({"text": text})).map(drop)
    }

    pub fn confirm_dialog(&self) -> Result<()> {
        self.post("/alert/accept", json!({})).map(drop)
    }

    /// Fails if a script threw or violated the Content Security Policy. Refused requests do not count.
    pub fn ensure_no_errors(&self) -> Result<()> {
        let log = self.post("/se/log", json!({"type": "browser"}))?;
        let errors: Vec<&Value> = log.as_array().context("no log")?.iter().filter(|entry| entry["source"] != "network").collect();
        ensure!(errors.is_empty(), "the browser logged {errors:#?}");
        Ok(())
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Ending the session ends Chromium.
        let _ = self.send("DELETE", "", "");
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}
