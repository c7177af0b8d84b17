//! The elements of arrays, the bounds of ranges and the fields of rows in PostgreSQL's text forms: `{1.5,"2"}`, `[2024-01-31,)`, `(1,a)`.
//!
//! The server rounds an element as it rounds a single value, so elements are checked and converted like the values of a column.
//! Malformed text is left for the server to refuse.

use std::ops::Range;

/// An element that is not NULL.
pub(crate) struct Element {
    /// Its bytes in the text, quotes included.
    pub place: Range<usize>,
    /// Its value.
    pub text: String,
}

/// The type of the elements of an array type, or of the bounds of a range type that can lose information.
pub(crate) fn element_type(sql: &str) -> Option<&str> {
    match sql.to_lowercase().as_str() {
        "daterange" | "datemultirange" => Some("date"),
        "tsrange" | "tsmultirange" => Some("timestamp"),
        "tstzrange" | "tstzmultirange" => Some("timestamptz"),
        _ => sql.strip_suffix("[]").map(str::trim_end),
    }
}

/// The elements of all dimensions, in order. A text that is no array or range has none.
pub(crate) fn elements(text: &str) -> Vec<Element> {
    if !text.starts_with(['{', '[', '(']) {
        return vec![];
    }
    // `[0:1]={…}` begins with the bounds of its subscripts.
    let start = text.find("]={").filter(|end| !text[..*end].contains(['{', '"', ','])).map_or(0, |end| end + 2);
    let (mut found, mut current) = (vec![], None::<Element>);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, c) in text.char_indices().skip_while(|(at, _)| *at < start) {
        let is_literal = is_quoted || is_escaped;
        if !is_literal && matches!(c, '{' | '}' | '[' | ']' | '(' | ')' | ',') {
            found.extend(current.take().filter(|element| !text[element.place.clone()].trim().eq_ignore_ascii_case("null")));
            continue;
        }
        if current.is_none() && c.is_whitespace() {
            continue;
        }
        let element = current.get_or_insert_with(|| Element { place: at..at, text: String::new() });
        element.place.end = at + c.len_utf8();
        match c {
            _ if std::mem::take(&mut is_escaped) => element.text.push(c),
            '\\' => is_escaped = true,
            // Ranges write a quote within quotes twice.
            '"' if is_quoted && text[at + 1..].starts_with('"') => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ => element.text.push(c),
        }
    }
    found
}

/// The fields of a row, in order; `None` is NULL. A text that is no row has none.
pub(crate) fn fields(text: &str) -> Vec<Option<Element>> {
    if !text.starts_with('(') {
        return vec![];
    }
    let (mut found, mut current) = (vec![], None::<Element>);
    let (mut is_quoted, mut is_escaped) = (false, false);
    for (at, c) in text.char_indices().skip(1) {
        if !is_quoted && !is_escaped && matches!(c, ',' | ')') {
            found.push(current.take());
            if c == ')' {
                return found;
            }
            continue;
        }
        let field = current.get_or_insert_with(|| Element { place: at..at, text: String::new() });
        field.place.end = at + c.len_utf8();
        match c {
            _ if std::mem::take(&mut is_escaped) => field.text.push(c),
            '\\' => is_escaped = true,
            '"' if is_quoted && text[at + 1..].starts_with('"') => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ => field.text.push(c),
        }
    }
    vec![]
}

/// The text with other values for its parts, which come in order. `None` leaves a part as it is.
pub(crate) fn replaced(text: &str, parts: impl Iterator<Item = (Option<String>, Element)>) -> String {
    let (mut out, mut copied) = (String::with_capacity(text.len()), 0);
    for (value, part) in parts {
        let Some(value) = value.filter(|value| *value != part.text) else { continue };
        out += &format!("{}\"{}\"", &text[copied..part.place.start], value.replace('\\', "\\\\").replace('"', "\\\""));
        copied = part.place.end;
    }
    out + &text[copied..]
}
