//! Lawrence Philips's Metaphone: the consonant sounds of an English word. `X` stands for "sh" and `0` for "th".

use super::spelling::Spelling;

const VOWELS: &str = "AEIOU";
/// These soften a `C` or a `G` before them.
const FRONT_VOWELS: &str = "EIY";

/// The code of a word, of at most `length` characters.
pub(super) fn encode(word: &str, length: usize) -> String {
    let word = word.to_ascii_uppercase();
    let Some(at) = word.bytes().position(|byte| byte.is_ascii_alphabetic()) else { return String::new() };
    let mut here = Spelling { word: word.as_bytes(), at };
    let (sound, letters) = initial(here);
    let mut code = sound.to_owned();
    here.at += letters;
    while here.at < word.len() && code.len() < length {
        let is_doubled = here.letter(0) == here.letter(-1) && !here.is(0, "C");
        let (sound, letters) = if is_doubled { ("", 1) } else { sound_of(here) };
        code.push_str(sound);
        here.at += letters;
    }
    code.truncate(length);
    code
}

/// The sound of a beginning that has rules of its own, and the number of its letters.
fn initial(here: Spelling<'_>) -> (&'static str, usize) {
    match here.letter(0) {
        b'A' if here.is(1, "E") => ("E", 2),
        b'A' => ("A", 1),
        b'E' => ("E", 1),
        b'I' => ("I", 1),
        b'O' => ("O", 1),
        b'U' => ("U", 1),
        b'G' | b'K' | b'P' if here.is(1, "N") => ("N", 2),
        b'W' if here.is(1, "R") => ("R", 2),
        b'W' if here.is(1, "H") => ("H", 2),
        b'W' if here.is(1, VOWELS) => ("W", 2),
        b'X' => ("S", 1),
        _ => ("", 0),
    }
}

/// The sound that begins here, and the number of its letters.
fn sound_of(here: Spelling<'_>) -> (&'static str, usize) {
    match here.letter(0) {
        b'B' if !here.is(-1, "M") => ("B", 1),
        b'C' if here.has(1, "IA") => ("X", 1),
        b'C' if here.is(1, FRONT_VOWELS) => (if here.is(-1, "S") { "" } else { "S" }, 1),
        b'C' if here.is(1, "H") => (if here.is(2, "R") || here.is(-1, "S") { "K" } else { "X" }, 2),
        b'D' if here.is(1, "G") && here.is(2, FRONT_VOWELS) => ("J", 2),
        b'G' if here.is(1, "H") && (here.is(-3, "BDH") || here.is(-4, "H")) => ("", 1),
        b'G' if here.is(1, "H") => ("F", 2),
        b'G' if here.is(1, "N") && (!here.letter(2).is_ascii_alphabetic() || here.has(2, "ED")) => ("", 1),
        b'G' if here.is(1, FRONT_VOWELS) => ("J", 1),
        b'H' if here.is(1, VOWELS) && !here.is(-1, "CGPST") => ("H", 1),
        b'K' if here.is(-1, "C") => ("", 1),
        b'P' if here.is(1, "H") => ("F", 1),
        b'S' | b'T' if here.has(1, "IO|IA") => ("X", 1),
        b'S' if here.is(1, "H") => ("X", 2),
        b'S' if here.has(1, "CHW") => ("X", 3),
        b'T' if here.is(1, "H") => ("0", 2),
        b'W' if here.is(1, VOWELS) => ("W", 1),
        b'Y' if here.is(1, VOWELS) => ("Y", 1),
        b'C' | b'G' | b'K' | b'Q' => ("K", 1),
        b'D' | b'T' => ("T", 1),
        b'F' | b'V' => ("F", 1),
        b'S' | b'Z' => ("S", 1),
        b'J' => ("J", 1),
        b'L' => ("L", 1),
        b'M' => ("M", 1),
        b'N' => ("N", 1),
        b'P' => ("P", 1),
        b'R' => ("R", 1),
        b'X' => ("KS", 1),
        _ => ("", 1),
    }
}
