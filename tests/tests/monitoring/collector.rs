//! A mock OTLP/HTTP collector on loopback. It decodes protobuf by OTLP's field numbers, without the node's library.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use meridian_tests::process::wait_until;
use parking_lot::Mutex;

use super::DEADLINE;

/// A span as it arrived. Ids are in hexadecimal.
#[derive(Clone, Debug)]
pub struct Span {
    pub trace: String,
    pub id: String,
    pub parent: String,
    pub name: String,
    /// The `service.instance.id` of its resource.
    pub node: String,
    pub nanos: u64,
    pub failed: bool,
    pub attributes: BTreeMap<String, String>,
}

/// How the collector answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Accept,
    /// `503`.
    Unavailable,
    /// `200`, with a partial success that rejects one span.
    RejectOne,
    /// It reads the request and never answers.
    Silent,
}

#[derive(Default)]
struct State {
    mode: Mode,
    spans: Vec<Span>,
    /// All request bodies.
    bytes: Vec<u8>,
}

/// The collector. Its threads end with the test process.
pub struct Collector {
    pub url: String,
    state: Arc<Mutex<State>>,
}

impl Collector {
    pub fn start(port: u16) -> Result<Self> {
        let listener = TcpListener::bind(("127.0.0.1", port))?;
        let state = Arc::<Mutex<State>>::default();
        let shared = state.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let state = shared.clone();
                std::thread::spawn(move || serve(stream, &state).inspect_err(|error| eprintln!("collector: {error:#}")));
            }
        });
        Ok(Collector { url: format!("http://127.0.0.1:{port}"), state })
    }

    pub fn set_mode(&self, mode: Mode) {
        self.state.lock().mode = mode;
    }

    pub fn spans(&self) -> Vec<Span> {
        self.state.lock().spans.clone()
    }

    /// Waits until the spans of a trace satisfy `complete`, and returns them.
    pub fn wait_for(&self, trace: &str, complete: impl Fn(&[Span]) -> bool) -> Result<Vec<Span>> {
        let mut spans = Vec::new();
        let waited = wait_until("the trace is complete", DEADLINE, || {
            spans = self.state.lock().spans.iter().filter(|span| span.trace == trace).cloned().collect();
            complete(&spans)
        });
        waited.with_context(|| format!("{spans:#?}"))?;
        Ok(spans)
    }

    /// Whether any request contained `text`.
    pub fn has_seen(&self, text: &str) -> bool {
        self.state.lock().bytes.windows(text.len()).any(|window| window == text.as_bytes())
    }
}

fn serve(stream: TcpStream, state: &Mutex<State>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let head: Vec<String> = stream.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let Some(request) = head.first() else { return Ok(()) };
        let header = |name: &str| head.iter().find_map(|line| Some(line.to_lowercase().strip_prefix(name)?.trim().to_owned()));
        ensure!(request == "POST /v1/traces HTTP/1.1" && header("content-type:").as_deref() == Some("application/x-protobuf"), "{head:?}");
        let mut body = vec![0; header("content-length:").context("no length")?.parse()?];
        stream.read_exact(&mut body)?;
        let mode = state.lock().mode;
        let response: &[u8] = match mode {
            Mode::Accept => b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
            Mode::Unavailable => b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n",
            Mode::RejectOne => b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n\x0a\x02\x08\x01",
            Mode::Silent => b"",
        };
        if mode == Mode::Accept {
            let mut state = state.lock();
            state.spans.extend(decode_request(&body)?);
            state.bytes.extend(body);
        }
        stream.get_mut().write_all(response)?;
    }
}

/// The fields of a protobuf message by number. Integers are kept as little-endian bytes.
struct Message(Vec<(u64, Vec<u8>)>);

impl Message {
    fn decode(mut bytes: &[u8]) -> Result<Self> {
        let mut fields = Vec::new();
        while !bytes.is_empty() {
            let key = varint(&mut bytes)?;
            let length = match key & 7 {
                0 => {
                    fields.push((key >> 3, varint(&mut bytes)?.to_le_bytes().to_vec()));
                    continue;
                }
                1 => 8,
                2 => usize::try_from(varint(&mut bytes)?)?,
                5 => 4,
                other => bail!("wire type {other}"),
            };
            fields.push((key >> 3, bytes.split_off(..length).context("a truncated field")?.to_vec()));
        }
        Ok(Message(fields))
    }

    fn bytes(&self, number: u64) -> &[u8] {
        self.0.iter().find(|field| field.0 == number).map_or(&[], |field| &field.1)
    }

    fn integer(&self, number: u64) -> u64 {
        self.bytes(number).try_into().map_or(0, u64::from_le_bytes)
    }

    fn text(&self, number: u64) -> String {
        String::from_utf8_lossy(self.bytes(number)).into_owned()
    }

    fn hex(&self, number: u64) -> String {
        self.bytes(number).iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn messages(&self, number: u64) -> Result<Vec<Message>> {
        self.0.iter().filter(|field| field.0 == number).map(|field| Message::decode(&field.1)).collect()
    }

    /// A repeated `KeyValue` with strings and integers.
    fn attributes(&self, number: u64) -> Result<BTreeMap<String, String>> {
        let decode = |pair: &Message| {
            let value = Message::decode(pair.bytes(2))?;
            Ok((pair.text(1), if value.bytes(3).is_empty() { value.text(1) } else { value.integer(3).to_string() }))
        };
        self.messages(number)?.iter().map(decode).collect()
    }
}

fn varint(bytes: &mut &[u8]) -> Result<u64> {
    let last = bytes.iter().position(|byte| *byte < 0x80).context("a truncated number")?;
    let (number, rest) = bytes.split_at(last + 1);
    *bytes = rest;
    Ok(number.iter().rev().fold(0, |sum, byte| (sum << 7) | u64::from(byte & 0x7f)))
}

fn decode_request(body: &[u8]) -> Result<Vec<Span>> {
    let mut spans = Vec::new();
    for of_resource in Message::decode(body)?.messages(1)? {
        let resource = Message::decode(of_resource.bytes(1))?.attributes(1)?;
        ensure!(resource.get("service.name").is_some_and(|name| name == "meridian"), "{resource:?}");
        for of_scope in of_resource.messages(2)? {
            for span in of_scope.messages(2)? {
                spans.push(Span {
                    trace: span.hex(1),
                    id: span.hex(2),
                    parent: span.hex(4),
                    name: span.text(5),
                    node: resource.get("service.instance.id").context("no instance")?.clone(),
                    nanos: span.integer(8).checked_sub(span.integer(7)).context("a span ends before it starts")?,
                    failed: Message::decode(span.bytes(15))?.integer(3) == 2,
                    attributes: span.attributes(9)?,
                });
            }
        }
    }
    Ok(spans)
}
