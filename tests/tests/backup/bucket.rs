//! An S3 bucket in memory, on loopback, whose requests a test can refuse or delay. It checks no signatures.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use super::*;

pub(super) const TARGET: &str = "s3://backups/shop";

pub(super) struct Request {
    pub method: String,
    pub key: String,
    pub headers: BTreeMap<String, String>,
    query: String,
    body: Vec<u8>,
}

pub(super) enum Fault {
    /// An HTTP status and an error code.
    Refuse(u16, &'static str),
    /// No answer. The request takes effect or not.
    Silence { takes_effect: bool },
}

type Hook = Arc<dyn Fn(&Request) -> Option<Fault> + Send + Sync>;

#[derive(Default)]
pub(super) struct Bucket {
    objects: Mutex<BTreeMap<String, Vec<u8>>>,
    hook: Mutex<Option<Hook>>,
}

impl Bucket {
    pub fn start(scratch: &Scratch, port: u16) -> Result<Arc<Bucket>> {
        let (listener, bucket) = (TcpListener::bind(("127.0.0.1", port))?, Arc::new(Bucket::default()));
        let served = bucket.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let bucket = served.clone();
                std::thread::spawn(move || bucket.serve(client));
            }
        });
        configure(&scratch.path().join("s3.conf"), port, "first");
        Ok(bucket)
    }

    pub fn keys(&self) -> Vec<String> {
        self.objects.lock().unwrap().keys().cloned().collect()
    }

    pub fn set_hook(&self, hook: impl Fn(&Request) -> Option<Fault> + Send + Sync + 'static) {
        *self.hook.lock().unwrap() = Some(Arc::new(hook));
    }

    /// Calls `fault` for the next request with this method whose key contains `part`. The result tells whether that request has come.
    pub fn once(
        &self,
        method: &'static str,
        part: &'static str,
        fault: impl FnOnce() -> Option<Fault> + Send + 'static,
    ) -> impl Fn() -> bool {
        let fault = Arc::new(Mutex::new(Some(fault)));
        let left = fault.clone();
        self.set_hook(move |request| {
            let fault = fault.lock().unwrap().take_if(|_| request.method == method && request.key.contains(part))?;
            fault()
        });
        move || left.lock().unwrap().is_none()
    }

    fn serve(&self, mut client: TcpStream) -> Result<()> {
        let request = read_request(&client)?;
        let hook = self.hook.lock().unwrap().clone();
        let (status, body) = match hook.and_then(|hook| hook(&request)) {
            None => self.answer(request),
            Some(Fault::Refuse(status, code)) => refusal(status, code),
            Some(Fault::Silence { takes_effect }) => {
                takes_effect.then(|| self.answer(request));
                return Ok(client.read_to_end(&mut Vec::new()).map(drop)?);
            }
        };
        let fixed = "Connection: close\r\nETag: \"1\"\r\nLast-Modified: Wed, 01 Jan 2020 00:00:00 GMT";
        write!(client, "HTTP/1.1 {status} -\r\n{fixed}\r\nContent-Length: {}\r\n\r\n", body.len())?;
        Ok(client.write_all(&body)?)
    }

    fn answer(&self, Request { method, key, headers, query, body }: Request) -> (u16, Vec<u8>) {
        let mut objects = self.objects.lock().unwrap();
        match method.as_str() {
            "PUT" if headers.contains_key("if-none-match") && objects.contains_key(&key) => refusal(412, "PreconditionFailed"),
            "PUT" => {
                objects.insert(key, body);
                (200, Vec::new())
            }
            "POST" => {
                let text = String::from_utf8_lossy(&body);
                let keys: Vec<&str> = text.split("<Key>").skip(1).filter_map(|rest| rest.split('<').next()).collect();
                objects.retain(|key, _| !keys.contains(&key.as_str()));
                let deleted: String = keys.iter().flat_map(|key| ["<Deleted><Key>", key, "</Key></Deleted>"]).collect();
                (200, format!("<DeleteResult>{deleted}</DeleteResult>").into())
            }
            "LIST" => {
                let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix=")).unwrap_or_default().replace("%2F", "/");
                let names = objects.keys().filter(|key| key.strip_prefix(&prefix).is_some_and(|name| !name.contains('/')));
                let rest = "</Key><Size>1</Size><LastModified>2020-01-01T00:00:00Z</LastModified></Contents>";
                let contents: String = names.flat_map(|name| ["<Contents><Key>", name.as_str(), rest]).collect();
                (200, format!("<ListBucketResult>{contents}</ListBucketResult>").into())
            }
            _ => objects.get(&key).map_or_else(|| refusal(404, "NoSuchKey"), |content| (200, content.clone())),
        }
    }
}

fn refusal(status: u16, code: &str) -> (u16, Vec<u8>) {
    (status, format!("<Error><Code>{code}</Code><Message>refused</Message></Error>").into())
}

fn read_request(client: &TcpStream) -> Result<Request> {
    let mut reader = BufReader::new(client);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let (method, rest) = head.first().and_then(|line| line.split_once(" /backups")).context("a request line")?;
    let url = rest.split(' ').next().unwrap_or_default().trim_start_matches('/');
    let (key, query) = url.split_once('?').unwrap_or((url, ""));
    let headers: BTreeMap<String, String> =
        head.iter().filter_map(|line| line.split_once(": ")).map(|(name, value)| (name.to_lowercase(), value.to_owned())).collect();
    let mut body = vec![0; headers.get("content-length").map_or(Ok(0), |length| length.parse())?];
    reader.read_exact(&mut body)?;
    let method = if query.contains("list-type") { "LIST" } else { method };
    Ok(Request { method: method.into(), key: key.into(), headers, query: query.into(), body })
}

pub(super) fn configure(file: &Path, port: u16, token: &str) {
    let credentials = format!("aws_access_key_id = dummy-id\naws_secret_access_key = dummy-secret\naws_session_token = {token}\n");
    std::fs::write(file, format!("[backups]\nendpoint_url = http://127.0.0.1:{port}\n{credentials}")).unwrap();
}

/// A node with a table whose backup has chunks.
pub(super) fn start_filled(scratch: &Scratch, sql_port: u16) -> Result<Server> {
    let server = s3::start_with_buckets(scratch, "node", sql_port)?;
    sql(&server, "defaultdb", &["CREATE TABLE t (line text)", &insert_large_rows("t", 4)])?;
    Ok(server)
}
