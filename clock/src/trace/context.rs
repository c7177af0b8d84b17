//! The identity of a span, as clients and other nodes send it.

/// Identifies a span and its trace. Neither id is zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanContext {
    /// Shared by all spans of a trace.
    pub trace_id: u128,
    /// Unique within the trace.
    pub span_id: u64,
}

impl SpanContext {
    /// The length of [`SpanContext::to_bytes`].
    pub const BYTES: usize = 24;

    fn new(trace_id: u128, span_id: u64) -> Option<Self> {
        (trace_id != 0 && span_id != 0).then_some(SpanContext { trace_id, span_id })
    }

    /// The encoding between nodes: both ids, big-endian.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..16].copy_from_slice(&self.trace_id.to_be_bytes());
        bytes[16..].copy_from_slice(&self.span_id.to_be_bytes());
        bytes
    }

    /// Reverses [`SpanContext::to_bytes`]. `None` for any other input.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (trace_id, span_id) = bytes.split_first_chunk::<16>()?;
        Self::new(u128::from_be_bytes(*trace_id), u64::from_be_bytes(span_id.try_into().ok()?))
    }
}

/// The `traceparent` value of W3C Trace Context.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    /// The caller's span.
    pub context: SpanContext,
    /// Whether the caller records this trace.
    pub(crate) sampled: bool,
}

impl TraceParent {
    /// Parses `version-traceid-spanid-flags`. Versions after `00` may have further fields. `None` if it is invalid.
    pub fn parse(text: &str) -> Option<Self> {
        let mut fields = text.split('-');
        let mut hex = |digits: usize| {
            let is_valid = |field: &&str| field.len() == digits && field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
            u128::from_str_radix(fields.next().filter(is_valid)?, 16).ok()
        };
        let (version, trace_id, span_id, flags) = (hex(2)?, hex(32)?, hex(16)?, hex(2)?);
        if version == 0xff || (version == 0 && fields.next().is_some()) {
            return None;
        }
        Some(TraceParent { context: SpanContext::new(trace_id, u64::try_from(span_id).ok()?)?, sampled: flags & 1 == 1 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    const SPAN: &str = "00f067aa0ba902b7";
    const CONTEXT: SpanContext = SpanContext { trace_id: 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736, span_id: 0x00f0_67aa_0ba9_02b7 };

    #[test]
    fn traceparent_follows_the_standard() {
        let parse = |text: String| TraceParent::parse(&text).map(|parent| (parent.context, parent.sampled));
        assert_eq!(parse(format!("00-{TRACE}-{SPAN}-01")), Some((CONTEXT, true)));
        assert_eq!(parse(format!("00-{TRACE}-{SPAN}-02")), Some((CONTEXT, false)));
        assert_eq!(parse(format!("01-{TRACE}-{SPAN}-03-more")), Some((CONTEXT, true)));
        for invalid in [
            String::new(),
            format!("00-{TRACE}-{SPAN}"),
            format!("00-{TRACE}-{SPAN}-01-more"),
            format!("ff-{TRACE}-{SPAN}-01"),
            format!("00-{TRACE}-{SPAN}-+1"),
            format!("00-{}-{SPAN}-01", TRACE.to_uppercase()),
            format!("00-{:032}-{SPAN}-01", 0),
            format!("00-{TRACE}-{:016}-01", 0),
        ] {
            assert_eq!(parse(invalid.clone()), None, "{invalid}");
        }
    }

    #[test]
    fn only_a_whole_context_decodes() {
        let bytes = CONTEXT.to_bytes();
        assert_eq!(SpanContext::from_bytes(&bytes), Some(CONTEXT));
        assert!((0..bytes.len()).all(|length| SpanContext::from_bytes(&bytes[..length]).is_none()));
        assert_eq!(SpanContext::from_bytes(&[&bytes[..], &[0]].concat()), None);
    }
}
