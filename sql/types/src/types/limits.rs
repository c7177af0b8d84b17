//! Limits on the size and the depth of values, and the checks that come before a large allocation.
//!
//! * A value has at most [`VALUE_BYTES_MAX`] bytes (`54000`), and must fit into the node's memory (`53200`). A part that occurs twice counts twice, because
//!   text and stored forms repeat it.
//! * The evaluator passes every result through [`checked`]. A function whose result can be much larger than its arguments also calls [`reserve`] or one of
//!   its variants first, or [`check_length`] as its buffer grows.
//! * Decoders accept deeper values than functions build ([`STORED_DEPTH_MAX`]), since earlier releases stored them. Recursion over values goes through
//!   [`deeper`].

pub use meridian_clock::memory::heap::Claim;
use meridian_clock::memory::{GRANULE_BYTES, heap};

use super::array::{MAX_ELEMENTS, too_large};
use super::json::MAX_DEPTH;
use super::record::repeated_prefix;
use super::{Datum, Jsonb, Numeric, Other, Range};
use crate::error::{Result, SqlError, SqlState};

/// Most bytes of a value, as in PostgreSQL.
pub const VALUE_BYTES_MAX: usize = 0x3fff_ffff;
/// Most elements of an array: they take [`VALUE_BYTES_MAX`] in memory.
pub const ELEMENTS_MAX: usize = VALUE_BYTES_MAX / size_of::<Datum>();
/// Most levels of rows and arrays within each other.
pub(crate) const ROW_DEPTH_MAX: usize = 1000;
/// Most levels that a decoder accepts. No release could encode a deeper value on its stack.
pub(crate) const STORED_DEPTH_MAX: usize = 1 << 19;

/// Runs one level of a recursion over a value, on a new stack segment if the present one is nearly used up.
#[inline]
pub fn deeper<T>(level: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(64 << 10, 1 << 20, level)
}

/// `53200`: the node has no memory for `what`.
#[cold]
pub fn out_of_memory(what: &str) -> SqlError {
    SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory")
        .detail(format!("The memory budget of the node has no room for {what}."))
        .hint("Process less data at once, try again later, or raise --memory-mib.")
}

/// `54001`: values of this `kind` have at most `depth_max` levels.
#[cold]
pub fn too_deep(kind: &str, depth_max: usize) -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .hint(format!("{kind} values may be nested at most {depth_max} deep."))
}

/// `54000`: a value would have more than [`VALUE_BYTES_MAX`] bytes.
#[cold]
pub fn too_long() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "requested length too large")
}

/// Sets `bytes` of the node's memory aside until the claim is dropped.
///
/// # Errors
/// `53200`
#[inline]
pub fn reserve(bytes: usize) -> Result<Claim> {
    if bytes < GRANULE_BYTES {
        return Ok(Claim::default());
    }
    heap::claim(bytes).ok_or_else(|| out_of_memory(&format!("{bytes} more bytes")))
}

/// Sets memory aside for a string of `length` bytes: for its buffer, and for the copy that becomes the value.
///
/// # Errors
/// `54000`, `53200`
#[inline]
pub fn reserve_string(length: usize) -> Result<Claim> {
    if length > VALUE_BYTES_MAX { Err(too_long()) } else { reserve(2 * length) }
}

/// Checks that a buffer of `length` bytes, which is still growing, can become a value.
///
/// # Errors
/// `54000`, `53200`
#[inline]
pub fn check_length(length: usize) -> Result<()> {
    match length {
        ..GRANULE_BYTES => Ok(()),
        _ if length > VALUE_BYTES_MAX => Err(too_long()),
        _ if heap::allocated().saturating_add(length) > heap::limit() => Err(out_of_memory(&format!("a value of {length} bytes"))),
        _ => Ok(()),
    }
}

/// Sets memory aside for an array of `count` elements, which hold `content_bytes` in all beside their datums.
///
/// # Errors
/// `54000`, `53200`
pub fn reserve_array(count: usize, content_bytes: usize) -> Result<Claim> {
    if count > MAX_ELEMENTS {
        return Err(too_large());
    }
    if count > ELEMENTS_MAX {
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, format!("array size exceeds the maximum allowed ({ELEMENTS_MAX})")));
    }
    let bytes = content_bytes.saturating_add(count * size_of::<Datum>());
    if bytes > VALUE_BYTES_MAX { Err(too_long()) } else { reserve(bytes) }
}

/// Sets memory aside for the text form of a value.
///
/// # Errors
/// `54000`, `53200`
#[inline]
pub fn reserve_text_form(value: &Datum) -> Result<Claim> {
    match value {
        Datum::Text(text) | Datum::Json(text) => reserve_string(text.len()),
        Datum::Bytea(_) | Datum::Jsonb(_) | Datum::Array(_) | Datum::Record(_) | Datum::Range(_) | Datum::Multirange(_) => {
            reserve_string(TextForm::of(value).length)
        }
        _ => Ok(Claim::default()),
    }
}

/// Sets memory aside for the binary form of a value.
///
/// # Errors
/// `54000`, `53200`
#[inline]
pub fn reserve_binary_form(value: &Datum) -> Result<Claim> {
    match value {
        Datum::Jsonb(_) => reserve_text_form(value),
        // Clients expect the six bytes of a block and an offset.
        _ if has_row_key(value) => {
            Err(SqlError::unsupported("ctid in binary format").hint("Select ctid::text instead, or set ctid_handles to on."))
        }
        _ => reserve_string(value.size().min(VALUE_BYTES_MAX)),
    }
}

fn has_row_key(value: &Datum) -> bool {
    match value {
        Datum::Other(other) => matches!(**other, Other::RowKey(_)),
        Datum::Array(array) => array.element == super::DataType::TID && array.elements.iter().any(has_row_key),
        _ => false,
    }
}

/// The length of a text form, estimated without writing it. Each level of rows or arrays doubles the quotes and backslashes within it.
#[derive(Clone, Copy, Default)]
struct TextForm {
    length: usize,
    /// Quotes and backslashes.
    escaped: usize,
}

impl TextForm {
    /// For a value of fixed size.
    const SHORT: TextForm = TextForm { length: 8, escaped: 0 };

    fn of(value: &Datum) -> TextForm {
        match value {
            Datum::Text(text) | Datum::Json(text) => TextForm::of_text(text),
            Datum::Bytea(bytes) => TextForm { length: 2 + 2 * bytes.len(), escaped: 1 },
            Datum::Numeric(number) => TextForm::of_number(number),
            Datum::Jsonb(json) => TextForm::of_json(json),
            Datum::Array(array) => TextForm::of_parts(array.elements.iter()),
            Datum::Record(fields) => TextForm::of_parts(fields.iter()),
            Datum::Range(range) => TextForm::of_parts(bounds(range)),
            Datum::Multirange(multirange) => TextForm::of_parts(multirange.ranges.iter().flat_map(bounds)),
            Datum::Other(other) => TextForm { length: other.size(), escaped: 0 },
            _ => TextForm::SHORT,
        }
    }

    fn of_text(text: &str) -> TextForm {
        TextForm { length: text.len(), escaped: occurrences(text, '"') + occurrences(text, '\\') }
    }

    fn of_number(number: &Numeric) -> TextForm {
        match number {
            Numeric::Finite(coefficient, scale) => TextForm { length: (coefficient.bits() as usize / 3).max(*scale as usize), escaped: 0 },
            _ => TextForm::SHORT,
        }
    }

    fn of_json(json: &Jsonb) -> TextForm {
        let string = |text: &str| TextForm { length: text.len() + 4, escaped: 2 };
        match json {
            Jsonb::String(text) => string(text),
            Jsonb::Number(number) => TextForm::of_number(number),
            Jsonb::Array(elements) => deeper(|| elements.iter().map(TextForm::of_json).fold(TextForm::SHORT, TextForm::plus)),
            Jsonb::Object(pairs) => {
                deeper(|| pairs.iter().map(|(key, value)| string(key).plus(TextForm::of_json(value))).fold(TextForm::SHORT, TextForm::plus))
            }
            Jsonb::Null | Jsonb::Bool(_) => TextForm::SHORT,
        }
    }

    fn of_parts<'a>(parts: impl Iterator<Item = &'a Datum>) -> TextForm {
        let quoted = |part: &Datum| {
            let form = TextForm::of(part);
            let quotes = if matches!(part, Datum::Record(_) | Datum::Array(_) | Datum::Range(_)) { 2 } else { 0 };
            let added = form.escaped.saturating_add(quotes);
            form.plus(TextForm { length: added.saturating_add(1), escaped: added })
        };
        deeper(|| parts.map(quoted).fold(TextForm::default(), TextForm::plus))
    }

    fn plus(self, other: TextForm) -> TextForm {
        TextForm { length: self.length.saturating_add(other.length), escaped: self.escaped.saturating_add(other.escaped) }
    }
}

/// How often an ASCII character occurs.
fn occurrences(mut text: &str, character: char) -> usize {
    let mut count = 0;
    while let Some(start) = text.find(character) {
        let run = repeated_prefix(&text.as_bytes()[start..]);
        (count, text) = (count + run, &text[start + run..]);
    }
    count
}

fn bounds(range: &Range) -> impl Iterator<Item = &Datum> {
    range.bounds.iter().flat_map(|(lower, upper)| [&lower.value, &upper.value]).flatten()
}

/// The bytes that a value holds, roughly, without going through all of it: the first element of an array stands for the others.
#[inline]
pub fn estimated_bytes(value: &Datum) -> usize {
    match value {
        Datum::Text(text) | Datum::Json(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Array(array) => array.elements.len().saturating_mul(size_of::<Datum>() + array.elements.first().map_or(0, estimated_bytes)),
        Datum::Record(fields) => fields.iter().map(estimated_bytes).sum(),
        Datum::Jsonb(json) => estimated_json_bytes(json, ESTIMATED_OBJECT_DEPTH),
        Datum::Other(other) => other.size(),
        _ => 0,
    }
}

/// The members of objects that are nested deeper count without their values.
const ESTIMATED_OBJECT_DEPTH: u32 = 8;

fn estimated_json_bytes(mut json: &Jsonb, depth: u32) -> usize {
    let mut count = 1usize;
    loop {
        let (length, first) = match json {
            Jsonb::Array(elements) => (elements.len(), elements.first()),
            // Members differ more than elements do.
            Jsonb::Object(pairs) => {
                let values = pairs.iter().take_while(|_| depth > 0).map(|(_, value)| estimated_json_bytes(value, depth - 1));
                return count.saturating_mul(values.fold(pairs.len() * 2 * size_of::<Jsonb>(), usize::saturating_add));
            }
            Jsonb::String(text) => return count.saturating_mul(size_of::<Jsonb>() + text.len()),
            _ => (0, None),
        };
        let Some(first) = first else { return count.saturating_mul(size_of::<Jsonb>()) };
        (count, json) = (count.saturating_mul(length), first);
    }
}

/// A value that has just been built, if it is within the limits.
///
/// # Errors
/// `54000`, `54001`, `53200`
#[inline]
pub fn checked(value: Datum) -> Result<Datum> {
    match &value {
        Datum::Text(text) | Datum::Json(text) if text.len() > VALUE_BYTES_MAX => Err(too_long()),
        Datum::Bytea(bytes) if bytes.len() > VALUE_BYTES_MAX => Err(too_long()),
        Datum::Jsonb(_) | Datum::Array(_) | Datum::Record(_) | Datum::Other(_) => {
            Measure { bytes: 0, bytes_max: VALUE_BYTES_MAX.min(heap::limit()) }.add(&value, 0).map(|()| value)
        }
        _ => Ok(value),
    }
}

/// [`checked`] for a `jsonb` array or object whose members have `bytes` in all, and `member_bytes` at most. It visits them only if a limit is near.
///
/// # Errors
/// `54000`, `54001`, `53200`
#[inline]
pub fn checked_container(value: Datum, bytes: usize, member_bytes: usize) -> Result<Datum> {
    // Each level of a member takes more than a byte.
    if member_bytes < MAX_DEPTH && bytes <= VALUE_BYTES_MAX.min(heap::limit()) { Ok(value) } else { checked(value) }
}

/// Goes through a value, and stops at the first limit.
struct Measure {
    bytes: usize,
    bytes_max: usize,
}

impl Measure {
    #[inline]
    fn count(&mut self, bytes: usize) -> Result<()> {
        self.bytes += bytes;
        if self.bytes <= self.bytes_max { Ok(()) } else { Err(self.excess()) }
    }

    #[cold]
    fn excess(&self) -> SqlError {
        if self.bytes > VALUE_BYTES_MAX { too_long() } else { out_of_memory(&format!("a value of more than {} bytes", self.bytes)) }
    }

    fn add(&mut self, value: &Datum, depth: usize) -> Result<()> {
        let parts: &[Datum] = match value {
            Datum::Array(array) => &array.elements,
            Datum::Record(fields) => fields,
            Datum::Jsonb(json) => return self.add_json(json, 0),
            Datum::Other(other) if matches!(&**other, Other::TsQuery(query) if query.depth() > MAX_DEPTH) => {
                return Err(too_deep("tsquery", MAX_DEPTH));
            }
            _ => return self.count(value.size()),
        };
        if depth >= ROW_DEPTH_MAX {
            return Err(too_deep("Row and array", ROW_DEPTH_MAX));
        }
        self.count(4 * size_of::<Datum>())?;
        deeper(|| parts.iter().try_for_each(|part| self.add(part, depth + 1)))
    }

    #[inline]
    fn add_json(&mut self, json: &Jsonb, depth: usize) -> Result<()> {
        if json.is_scalar() { self.count(json.size()) } else { self.add_container(json, depth) }
    }

    fn add_container(&mut self, json: &Jsonb, depth: usize) -> Result<()> {
        if depth >= MAX_DEPTH {
            return Err(too_deep("JSON", MAX_DEPTH));
        }
        self.count(size_of::<Jsonb>())?;
        deeper(|| match json {
            Jsonb::Array(elements) => elements.iter().try_for_each(|element| self.add_json(element, depth + 1)),
            Jsonb::Object(pairs) => pairs.iter().try_for_each(|(key, value)| {
                self.count(key.len())?;
                self.add_json(value, depth + 1)
            }),
            _ => Ok(()),
        })
    }
}
