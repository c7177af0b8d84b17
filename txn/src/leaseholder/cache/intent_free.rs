//! Remembers a span of the range in which there are no intents. The alternative is to read the lock space, which is full of old entries after a large
//! transaction.
//!
//! A read notes the span when it has looked through it and found none, if nobody held a write latch there when it began. The span is forgotten whenever
//! intents are about to be written, while their latch is still held. So it is true for everybody who finds no write latch there. Later intents lie above
//! what that reader has read (C2).

use meridian_storage::Span;

/// The stretch of one range that is known to be free.
#[derive(Debug, Default)]
pub(crate) struct IntentFreeSpan {
    free: Option<Span>,
    /// Times that intents have appeared.
    laid: u64,
}

/// What has been laid when a look began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Since(u64);

impl IntentFreeSpan {
    /// Intents are about to appear.
    pub fn lays(&mut self) {
        self.laid += 1;
        self.free = None;
    }

    /// Whether none lies in `span`, as far as is known.
    pub fn is_free(&self, span: &Span) -> bool {
        self.free.as_ref().is_some_and(|free| free.covers(span))
    }

    /// To be taken with the look at the latches of what will be looked through.
    pub fn since(&self) -> Since {
        Since(self.laid)
    }

    /// The caller has looked through `span` since then and has found no intent.
    pub fn note(&mut self, since: Since, span: &Span) {
        if since.0 != self.laid {
            return;
        }
        let joined = |free: &Span| free.start <= span.end && span.start <= free.end;
        self.free = Some(match self.free.take().filter(joined) {
            Some(free) => Span { start: free.start.min(span.start.clone()), end: free.end.max(span.end.clone()) },
            None => span.clone(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_laid_meanwhile_is_not_overlooked() {
        let span = |start: &'static str, end: &'static str| Span::new(start, end);
        let mut settled = IntentFreeSpan::default();
        assert!(!settled.is_free(&span("a", "b")));
        let since = settled.since();
        settled.note(since, &span("a", "c"));
        settled.note(since, &span("c", "e"));
        assert!(settled.is_free(&span("b", "d")) && !settled.is_free(&span("b", "f")));
        settled.note(since, &span("x", "z"));
        assert!(settled.is_free(&span("x", "y")) && !settled.is_free(&span("b", "d")), "one stretch is kept");
        settled.lays();
        settled.note(since, &span("a", "z"));
        assert!(!settled.is_free(&span("x", "y")));
        settled.note(settled.since(), &span("a", "z"));
        assert!(settled.is_free(&span("x", "y")));
    }
}
