//! Distributed tracing: spans of sampled statements, for every layer.
//!
//! The gateway decides once for each statement whether it is sampled ([`Span::statement`]). While the future of a sampled statement is
//! polled, a thread-local names its innermost span ([`Span::scope`]), and lower layers add children to it ([`Span::child`]). A span ends
//! when it is dropped, and goes to the [`Exporter`] of the process.
//!
//! A span that is not sampled is a null pointer. Creating one costs an atomic load and, with an exporter, a read of the thread-local.
//!
//! Spans only observe. Their ids and times come from the operating system, not from the seams: the simulator installs no exporter.

mod context;

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

pub use context::{SpanContext, TraceParent};

/// The most spans that one statement, or one request from another node, records. Further ones are counted as dropped.
pub(crate) const SPANS_PER_REQUEST_MAX: u64 = 1000;

/// Receives the spans of this process.
pub trait Exporter: Send + Sync {
    /// Decides whether to trace a statement whose client has not decided.
    fn should_sample(&self) -> bool;
    /// Takes a span that has ended. Must not block.
    fn export(&self, span: SpanData);
    /// Counts a span that was not recorded because of [`SPANS_PER_REQUEST_MAX`].
    fn count_dropped(&self);
}

static EXPORTER: OnceLock<Arc<dyn Exporter>> = OnceLock::new();

thread_local! {
    static CURRENT: RefCell<Option<Parent>> = const { RefCell::new(None) };
}

/// Switches tracing on for the rest of the process's life. Returns `false` if it has an exporter already.
pub fn install(exporter: Arc<dyn Exporter>) -> bool {
    EXPORTER.set(exporter).is_ok()
}

/// Whether this process records spans.
#[inline]
pub fn is_enabled() -> bool {
    EXPORTER.get().is_some()
}

/// The role of a span in a remote call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKind {
    /// Work within one node.
    Internal,
    /// Work for a client or for another node.
    Server,
    /// A call to another node.
    Client,
}

/// The value of an attribute. It must not contain users' data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// An id or a count.
    Number(u64),
    /// A name or a code.
    Text(String),
}

/// A span that has ended.
#[derive(Clone, Debug)]
pub struct SpanData {
    /// Its identity.
    pub context: SpanContext,
    /// `None` for the root of a trace.
    pub parent_id: Option<u64>,
    /// The operation.
    pub name: &'static str,
    /// Its role.
    pub kind: SpanKind,
    /// When it began, by the host's clock.
    pub start: SystemTime,
    /// How long it took, by the monotonic clock.
    pub duration: Duration,
    /// Details, by key.
    pub attributes: Vec<(&'static str, Value)>,
    /// Whether the operation ended in an error.
    pub failed: bool,
}

/// A handle for adding children to a span, also from another task and after the span has ended.
#[derive(Clone, Debug)]
pub struct Parent {
    context: SpanContext,
    /// The spans begun so far on this node for the same statement or request.
    spans: Arc<AtomicU64>,
}

impl Parent {
    /// A span of a client or of another node.
    pub fn remote(context: SpanContext) -> Self {
        Parent { context, spans: Arc::default() }
    }

    /// The span's identity.
    pub fn context(&self) -> SpanContext {
        self.context
    }

    /// Begins a child.
    pub fn child(&self, name: &'static str, kind: SpanKind) -> Span {
        let Some(exporter) = EXPORTER.get() else { return Span::NONE };
        if self.spans.fetch_add(1, Relaxed) >= SPANS_PER_REQUEST_MAX {
            exporter.count_dropped();
            return Span::NONE;
        }
        let context = SpanContext { trace_id: self.context.trace_id, span_id: rand::random::<u64>().max(1) };
        let data = SpanData {
            context,
            // Zero stands for the missing parent of a root.
            parent_id: Some(self.context.span_id).filter(|id| *id != 0),
            name,
            kind,
            start: SystemTime::now(),
            duration: Duration::ZERO,
            attributes: Vec::new(),
            failed: false,
        };
        Span(Some(Box::new(Recording { data, started: Instant::now(), as_parent: Parent { context, spans: self.spans.clone() } })))
    }
}

#[derive(Debug)]
struct Recording {
    data: SpanData,
    started: Instant,
    as_parent: Parent,
}

/// An operation in progress. It ends when it is dropped. If it is not sampled, all methods do nothing.
#[derive(Debug)]
#[must_use]
pub struct Span(Option<Box<Recording>>);

impl Span {
    /// A span that is not sampled.
    pub const NONE: Span = Span(None);

    /// Begins the span of a statement. The caller's sampling decision holds if there is one; otherwise the exporter decides.
    pub fn statement(name: &'static str, caller: Option<TraceParent>) -> Span {
        let Some(exporter) = EXPORTER.get() else { return Span::NONE };
        let parent = match caller {
            Some(caller) if caller.sampled => caller.context,
            None if exporter.should_sample() => SpanContext { trace_id: rand::random::<u128>().max(1), span_id: 0 },
            _ => return Span::NONE,
        };
        Parent::remote(parent).child(name, SpanKind::Server)
    }

    /// Begins a child of the span in whose [`Span::scope`] the caller runs, if there is one.
    #[inline]
    pub fn child(name: &'static str, kind: SpanKind) -> Span {
        if !is_enabled() {
            return Span::NONE;
        }
        CURRENT.with_borrow(|current| current.as_ref().map_or(Span::NONE, |parent| parent.child(name, kind)))
    }

    /// The handle for its children; `None` if it is not sampled.
    #[inline]
    pub fn as_parent(&self) -> Option<&Parent> {
        self.0.as_ref().map(|recording| &recording.as_parent)
    }

    /// Whether it is recorded.
    #[inline]
    pub fn is_sampled(&self) -> bool {
        self.0.is_some()
    }

    /// Replaces the name, for names that are too expensive to find before the sampling decision.
    pub fn rename(&mut self, name: &'static str) {
        if let Some(recording) = &mut self.0 {
            recording.data.name = name;
        }
    }

    /// Adds a numeric attribute.
    #[inline]
    pub fn with_number(mut self, key: &'static str, value: u64) -> Span {
        if let Some(recording) = &mut self.0 {
            recording.data.attributes.push((key, Value::Number(value)));
        }
        self
    }

    /// Adds a text attribute.
    pub fn set_text(&mut self, key: &'static str, value: &str) {
        if let Some(recording) = &mut self.0 {
            recording.data.attributes.push((key, Value::Text(value.to_owned())));
        }
    }

    /// Marks the operation as failed.
    pub fn set_failed(&mut self) {
        if let Some(recording) = &mut self.0 {
            recording.data.failed = true;
        }
    }

    /// Runs `work` with this span as the parent of the spans that it begins. The caller pins `work`, so that a large future is not moved.
    pub fn scope<F: Future + ?Sized>(&self, mut work: Pin<&mut F>) -> impl Future<Output = F::Output> {
        poll_fn(move |cx| {
            let _restore = self.as_parent().map(|parent| Restore(CURRENT.replace(Some(parent.clone()))));
            work.as_mut().poll(cx)
        })
    }
}

/// Puts the outer span back after a poll, also after a panic.
struct Restore(Option<Parent>);

impl Drop for Restore {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

impl Drop for Span {
    #[inline]
    fn drop(&mut self) {
        if let Some(recording) = self.0.take()
            && let Some(exporter) = EXPORTER.get()
        {
            let Recording { data, started, .. } = *recording;
            exporter.export(SpanData { duration: started.elapsed(), ..data });
        }
    }
}
