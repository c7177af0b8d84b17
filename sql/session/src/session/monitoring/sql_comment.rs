//! Finds the caller's trace in a SQL comment, as sqlcommenter writes it: `SELECT 1 /*action='list',traceparent='00-…-01'*/`.

use meridian_clock::trace::TraceParent;

/// How far from either end of a statement the comment may reach, in bytes.
const COMMENT_BYTES_MAX: usize = 4096;

/// The `traceparent` in the comment that ends `sql`, or else in the one that begins it.
pub(in crate::session) fn trace_parent(sql: &str) -> Option<TraceParent> {
    trailing_comment(sql).and_then(find_tag).or_else(|| leading_comment(sql).and_then(find_tag))
}

fn trailing_comment(sql: &str) -> Option<&[u8]> {
    let tail = &sql.as_bytes()[sql.len().saturating_sub(COMMENT_BYTES_MAX)..];
    let last = tail.iter().rposition(|byte| *byte != b';' && !byte.is_ascii_whitespace())?;
    let text = tail[..=last].strip_suffix(b"*/")?;
    Some(&text[text.windows(2).rposition(|pair| pair == b"/*")? + 2..])
}

fn leading_comment(sql: &str) -> Option<&[u8]> {
    let text = sql.as_bytes()[..sql.len().min(COMMENT_BYTES_MAX)].trim_ascii_start().strip_prefix(b"/*")?;
    Some(&text[..text.windows(2).position(|pair| pair == b"*/")?])
}

/// Values are URL-encoded, so a comma always separates two tags.
fn find_tag(comment: &[u8]) -> Option<TraceParent> {
    let mut tags = std::str::from_utf8(comment).ok()?.split(',');
    TraceParent::parse(tags.find_map(|tag| tag.trim().strip_prefix("traceparent='")?.strip_suffix('\''))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAG: &str = "traceparent='00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01'";

    #[test]
    fn the_tag_is_found_in_a_comment_at_either_end() {
        let long = "ä".repeat(COMMENT_BYTES_MAX);
        for sql in [
            format!("SELECT 1 /*{TAG}*/"),
            format!("SELECT '{long}' /*action='a%2Cb',{TAG},tracestate='x'*/ ;\n"),
            format!(" /* {TAG} */ SELECT '{long}' /* other */"),
        ] {
            assert_eq!(trace_parent(&sql).map(|parent| parent.context.span_id), Some(0x00f0_67aa_0ba9_02b7), "{sql}");
        }
    }

    #[test]
    fn other_text_is_no_tag() {
        let others = [format!("SELECT $$/*{TAG}*/$$"), format!("SELECT 1 /*x{TAG}*/"), format!("/*{TAG}")];
        for sql in others.iter().map(String::as_str).chain(["", ";", "/*/", "*/", "/**/", "SELECT 1 /*traceparent='*/"]) {
            assert_eq!(trace_parent(sql), None, "{sql}");
        }
    }
}
