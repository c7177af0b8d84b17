//! Calls and casts over long values.
//!
//! Most functions go through their arguments in one piece, and some of them are other people's code: nobody can tell them to stop. So where an argument is long,
//! the call is done apart (`meridian_clock::heavy`), and a statement that is to stop leaves it behind. Such a call sees values and settings only.
//!
//! Nor can such a call be stopped when memory runs out, so the memory that it may need is set aside first.

use meridian_clock::{Entropy, heavy};

use crate::cancel;
use crate::error::{Result, SqlError};
use crate::functions::{EvalContext, FunctionBody, FunctionDef, NoCatalog};
use crate::types::limits::{self, Claim};
use crate::types::{DataType, Datum, own};
use crate::value;

/// Bytes of a long value: shorter ones are gone through in some milliseconds.
const LONG_BYTES: usize = 1 << 20;
/// The same where a regular expression is matched, byte by byte and perhaps with many threads.
const LONG_SUBJECT_BYTES: usize = 64 << 10;
/// How much dearer an expression is that counts repetitions: it is as if it were written out.
const COUNTED: usize = 64;
/// Memory for each byte of the arguments, if the result is built in a buffer and then copied.
const COPIED: usize = 2;
/// The same where each character or word becomes an object.
const TOKENIZED: usize = 48;
/// Parts of the names of the functions that do so.
const TOKENIZERS: [&str; 11] =
    ["to_char", "to_date", "to_timestamp", "to_number", "tsvector", "tsquery", "ts_headline", "ts_match", "trgm", "similarity", "hstore"];

fn bytes(value: &Datum) -> usize {
    match value {
        Datum::Text(text) | Datum::Json(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Array(array) => array.elements.len() * size_of::<Datum>(),
        _ => 0,
    }
}

fn matches_regexp(function: &FunctionDef) -> bool {
    function.name.contains("regex") || function.name == "substring" && function.args.get(1) == Some(&DataType::TEXT)
}

/// Whether a call is to be done apart.
#[inline]
pub(super) fn is_long(function: &FunctionDef, args: &[Datum]) -> bool {
    let [subject, rest @ ..] = args else { return false };
    let length = bytes(subject);
    if length > LONG_BYTES || rest.iter().any(|arg| bytes(arg) > LONG_BYTES) {
        // A call that is done apart has no source of random numbers.
        return function.volatility != crate::functions::Volatility::Volatile;
    }
    // Names are looked at where it may matter only.
    length > LONG_SUBJECT_BYTES / COUNTED && matches_regexp(function) && {
        let counts = matches!(rest.first(), Some(Datum::Text(pattern)) if pattern.contains('{'));
        length * if counts { COUNTED } else { 1 } > LONG_SUBJECT_BYTES
    }
}

/// Sets aside the memory that a call may need, judging by the size of its arguments. Functions whose results do not follow from that reserve more themselves.
pub(super) fn reserve_for_call(function: &FunctionDef, args: &[Datum]) -> Result<Claim> {
    // These write out every part of their arguments, also where the parts are shared.
    let writes_out = matches!(function.body, FunctionBody::Typed(_))
        && matches!(function.returns, DataType::TEXT | DataType::JSON | DataType::JSONB | DataType::BYTEA);
    let total: usize = args.iter().map(if writes_out { Datum::size } else { bytes }).sum();
    if total <= LONG_BYTES {
        return Ok(Claim::default());
    }
    let factor = match function.name {
        name if TOKENIZERS.iter().any(|part| name.contains(part)) => TOKENIZED,
        _ if function.returns.len().is_positive() => 0,
        _ => COPIED,
    };
    limits::reserve(total.saturating_mul(factor))
}

/// Does `call` apart. `claim` lasts as long as the call does, also if it is left behind.
pub(super) fn apart(
    claim: Claim,
    call: impl FnOnce(&mut EvalContext<'_>) -> Result<Datum> + Send + 'static,
    cx: &EvalContext<'_>,
) -> Result<Datum> {
    let (session, transaction_micros, statement_micros) = (cx.session.clone(), cx.transaction_micros, cx.statement_micros);
    let done = heavy::apart(own::carried(move || {
        let (_claim, mut rng) = (claim, Entropy::seeded(0).rng());
        limits::checked(call(&mut EvalContext {
            transaction_micros,
            statement_micros,
            session: &session,
            rng: &mut rng,
            catalog: &NoCatalog,
        })?)
    }));
    done.unwrap_or_else(|| {
        Err(cancel::check().err().unwrap_or_else(|| SqlError::internal("a call was left behind, and nobody had asked for it")))
    })
}

/// A cast, done apart if the value is long.
pub(super) fn cast(value: Datum, (from, to): (DataType, DataType), typmod: i32, explicit: bool, cx: &mut EvalContext<'_>) -> Result<Datum> {
    if bytes(&value) > LONG_BYTES {
        cancel::check()?;
        // Input of arrays and JSON checks as it goes, and output is reserved where it is written.
        let is_tokenized = from.is_string()
            && to.len() < 0
            && !to.is_string()
            && to.element().is_none()
            && !matches!(to, DataType::BYTEA | DataType::JSON | DataType::JSONB | DataType::NUMERIC);
        let claim = limits::reserve(bytes(&value) * if is_tokenized { TOKENIZED } else { 1 })?;
        return apart(claim, move |cx| value::cast(value, from, to, typmod, explicit, cx), cx);
    }
    value::cast(value, from, to, typmod, explicit, cx)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::functions_named;

    #[test]
    fn a_counted_repetition_makes_a_short_text_long() {
        let matches = functions_named("textregexeq").first().expect("the operator ~");
        let text = |text: String| Datum::Text(text.into());
        let subject = text("a".repeat(LONG_SUBJECT_BYTES / 2));
        assert!(!is_long(matches, &[subject.clone(), text("a+b".into())]));
        assert!(is_long(matches, &[subject.clone(), text("(a{1,99}){1,99}b".into())]));
        let length = functions_named("textlen").first().expect("length");
        assert!(!is_long(length, &[subject]));
        assert!(is_long(length, &[text("a".repeat(LONG_BYTES + 1))]));
    }
}
