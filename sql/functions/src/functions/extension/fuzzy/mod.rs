//! `fuzzystrmatch`: edit distances, and codes for how English words sound.

mod double_metaphone;
mod metaphone;
mod spelling;

use crate::error::{Result, SqlState};
use crate::functions::args::{Entry, err, i4, invalid, out_of_range, s, text, txt};
use crate::types::Datum;

/// Most characters of an argument of `levenshtein`, and most bytes of the argument and the result of `metaphone`.
const LENGTH_MAX: usize = 255;

/// The cost of inserting, deleting and substituting a character.
type Costs = [i64; 3];

fn costs(arguments: &[Datum]) -> Result<Costs> {
    match arguments {
        [insert, delete, substitute] => Ok([i4(insert)?, i4(delete)?, i4(substitute)?].map(i64::from)),
        _ => Ok([1; 3]),
    }
}

/// The cost of turning `source` into `target`. If it is above a `limit` that is not negative, the result may be `limit + 1` instead.
fn levenshtein(source: &str, target: &str, [insert, delete, substitute]: Costs, limit: i32) -> Result<Datum> {
    let (source_length, target_length) = (source.chars().count(), target.chars().count());
    let result = |cost: i64| i32::try_from(cost).map(Datum::Int4).map_err(|_| out_of_range("levenshtein distance"));
    if source_length == 0 || target_length == 0 {
        return result(source_length as i64 * delete + target_length as i64 * insert);
    }
    if source_length.max(target_length) > LENGTH_MAX {
        return Err(invalid(format!("levenshtein argument exceeds maximum length of {LENGTH_MAX} characters")));
    }
    // For each prefix of the source, the cost of turning it into the part of the target that has been read.
    let mut row: Vec<i64> = (0..=source_length as i64).map(|length| length * delete).collect();
    for wanted in target.chars() {
        let mut diagonal = row[0];
        row[0] += insert;
        for (at, found) in source.chars().enumerate() {
            let replaced = diagonal + if found == wanted { 0 } else { substitute };
            diagonal = row[at + 1];
            row[at + 1] = replaced.min(diagonal + insert).min(row[at] + delete);
        }
    }
    result(if limit < 0 { row[source_length] } else { row[source_length].min(i64::from(limit) + 1) })
}

/// The digit of a group of similar consonants, and `0` for other letters. Any other byte stands for itself.
fn soundex_digit(byte: u8) -> u8 {
    match byte.to_ascii_uppercase() {
        b'B' | b'F' | b'P' | b'V' => b'1',
        b'C' | b'G' | b'J' | b'K' | b'Q' | b'S' | b'X' | b'Z' => b'2',
        b'D' | b'T' => b'3',
        b'L' => b'4',
        b'M' | b'N' => b'5',
        b'R' => b'6',
        b'A'..=b'Z' => b'0',
        other => other,
    }
}

/// The first letter and three digits; `None` for a text without ASCII letters.
fn soundex(word: &str) -> Option<[u8; 4]> {
    let bytes = &word.as_bytes()[word.bytes().position(|byte| byte.is_ascii_alphabetic())?..];
    let changes = bytes.windows(2).filter(|pair| pair[1].is_ascii_alphabetic() && soundex_digit(pair[0]) != soundex_digit(pair[1]));
    let digits = changes.map(|pair| soundex_digit(pair[1])).filter(|digit| *digit != b'0');
    let mut code = [bytes[0].to_ascii_uppercase(), b'0', b'0', b'0'];
    code[1..].iter_mut().zip(digits).for_each(|(place, digit)| *place = digit);
    Some(code)
}

/// The number of places in which two Soundex codes agree.
fn agreement(a: &str, b: &str) -> i32 {
    soundex(a).unwrap_or_default().into_iter().zip(soundex(b).unwrap_or_default()).filter(|(a, b)| a == b).count() as i32
}

fn checked_metaphone(word: &str, length: i32) -> Result<Datum> {
    if word.is_empty() {
        return Ok(txt(""));
    }
    if word.len() > LENGTH_MAX {
        return Err(invalid(format!("argument exceeds the maximum length of {LENGTH_MAX} bytes")));
    }
    match usize::try_from(length) {
        Ok(length @ 1..=LENGTH_MAX) => Ok(txt(metaphone::encode(word, length))),
        Ok(1..) => Err(invalid(format!("output exceeds the maximum length of {LENGTH_MAX} bytes"))),
        _ => err(SqlState::of("2200F"), "output cannot be empty string"),
    }
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("levenshtein", |_, x| levenshtein(text(&x[0])?, text(&x[1])?, costs(&x[2..])?, -1)),
    s("levenshtein_less_equal", |_, x| levenshtein(text(&x[0])?, text(&x[1])?, costs(&x[2..x.len() - 1])?, i4(&x[x.len() - 1])?)),
    s("soundex", |_, x| Ok(txt(soundex(text(&x[0])?).into_iter().flatten().map(char::from).collect::<String>()))),
    s("soundex_difference", |_, x| Ok(Datum::Int4(agreement(text(&x[0])?, text(&x[1])?)))),
    s("metaphone", |_, x| checked_metaphone(text(&x[0])?, i4(&x[1])?)),
    s("dmetaphone", |_, x| Ok(txt(double_metaphone::encode(text(&x[0])?)?.0))),
    s("dmetaphone_alt", |_, x| Ok(txt(double_metaphone::encode(text(&x[0])?)?.1))),
];
