//! Calls and casts over long values.
//!
//! Most functions go through their arguments in one piece, and some of them are other people's code: nobody can tell them to stop. So where an argument is long,
//! the call is done apart (`meridian_clock::heavy`), and a statement that is to stop leaves it behind. Such a call sees values and settings only.

use meridian_clock::{Entropy, heavy};

use crate::cancel;
use crate::error::{Result, SqlError};
use crate::functions::{EvalContext, FunctionDef, NoCatalog};
use crate::types::{DataType, Datum, own};
use crate::value;

/// Bytes of a long value: shorter ones are gone through in some milliseconds.
const LONG_BYTES: usize = 1 << 20;
/// The same where a regular expression is matched, byte by byte and perhaps with many threads.
const LONG_SUBJECT_BYTES: usize = 64 << 10;
/// How much dearer an expression is that counts repetitions: it is as if it were written out.
const COUNTED: usize = 64;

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
        return true;
    }
    // Names are looked at where it may matter only.
    length > LONG_SUBJECT_BYTES / COUNTED && matches_regexp(function) && {
        let counts = matches!(rest.first(), Some(Datum::Text(pattern)) if pattern.contains('{'));
        length * if counts { COUNTED } else { 1 } > LONG_SUBJECT_BYTES
    }
}

/// Does `call` apart.
pub(super) fn apart(call: impl FnOnce(&mut EvalContext<'_>) -> Result<Datum> + Send + 'static, cx: &EvalContext<'_>) -> Result<Datum> {
    let (session, transaction_micros, statement_micros) = (cx.session.clone(), cx.transaction_micros, cx.statement_micros);
    let done = heavy::apart(own::carried(move || {
        let mut rng = Entropy::seeded(0).rng();
        call(&mut EvalContext { transaction_micros, statement_micros, session: &session, rng: &mut rng, catalog: &NoCatalog })
    }));
    done.unwrap_or_else(|| {
        Err(cancel::check().err().unwrap_or_else(|| SqlError::internal("a call was left behind, and nobody had asked for it")))
    })
}

/// A cast, done apart if the value is long.
pub(super) fn cast(value: Datum, (from, to): (DataType, DataType), typmod: i32, explicit: bool, cx: &mut EvalContext<'_>) -> Result<Datum> {
    if bytes(&value) > LONG_BYTES {
        cancel::check()?;
        return apart(move |cx| value::cast(value, from, to, typmod, explicit, cx), cx);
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
