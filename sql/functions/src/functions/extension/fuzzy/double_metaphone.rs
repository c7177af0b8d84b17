//! Lawrence Philips's Double Metaphone: two codes for a name, since its spelling may follow English or another language.
//!
//! Each letter has a list of rules, of which the first that applies gives the sound in both codes and the number of letters that it covers.

use super::spelling::Spelling;
use crate::cancel::Steps;
use crate::error::Result;

/// Most characters of a code.
const CODE_LENGTH: usize = 4;
/// Blanks after the word, so that a rule for the end of a word also applies at the end of the text.
const PADDING: &str = "     ";
const VOWELS: &str = "AEIOUY";
const GERMANIC: &str = "VAN |VON |SCH";

/// The primary sound, the alternate sound, and the number of letters.
type Sound = (&'static str, &'static str, usize);

fn both(sound: &'static str, letters: usize) -> Sound {
    (sound, sound, letters)
}

/// The primary and the alternate code.
pub(super) fn encode(text: &str) -> Result<(String, String)> {
    let word = text.to_ascii_uppercase() + PADDING;
    let is_slavic = ["W", "K", "CZ"].into_iter().any(|part| word.contains(part));
    let mut here = Spelling { word: word.as_bytes(), at: 0 };
    here.at = usize::from(here.begins("GN|KN|PN|WR|PS"));
    let (mut primary, mut alternate, mut steps) = (String::new(), String::new(), Steps::default());
    while here.at < text.len() && primary.len().min(alternate.len()) < CODE_LENGTH {
        steps.one()?;
        let (first, second, letters) = sound_of(here, is_slavic);
        primary.push_str(first);
        alternate.push_str(second);
        here.at += letters;
    }
    primary.truncate(CODE_LENGTH);
    alternate.truncate(CODE_LENGTH);
    Ok((primary, alternate))
}

/// The number of letters after this one.
fn remaining(here: Spelling<'_>) -> usize {
    here.word.len() - PADDING.len() - here.at - 1
}

/// One letter, or two if one of `letters` comes next.
fn with_next(here: Spelling<'_>, letters: &str) -> usize {
    1 + usize::from(here.is(1, letters))
}

/// `is_slavic`: the word looks Slavic or Germanic.
fn sound_of(here: Spelling<'_>, is_slavic: bool) -> Sound {
    let is_first = here.at == 0;
    match here.letter(0) {
        b'A' | b'E' | b'I' | b'O' | b'U' | b'Y' if is_first => both("A", 1),
        b'B' => both("P", with_next(here, "B")),
        b'C' => letter_c(here),
        b'D' if here.has(1, "GI|GE|GY") => both("J", 3),
        b'D' if here.is(1, "G") => both("TK", 2),
        b'D' => both("T", with_next(here, "TD")),
        b'F' => both("F", with_next(here, "F")),
        b'G' => letter_g(here, is_slavic),
        b'H' if (is_first || here.is(-1, VOWELS)) && here.is(1, VOWELS) => both("H", 2),
        b'J' => letter_j(here, is_slavic),
        b'K' => both("K", with_next(here, "K")),
        b'L' if is_spanish_ll(here) => ("L", "", 2),
        b'L' => both("L", with_next(here, "L")),
        b'M' if here.has(-1, "UMB") && (remaining(here) == 1 || here.has(2, "ER")) => both("M", 2),
        b'M' => both("M", with_next(here, "M")),
        b'N' => both("N", with_next(here, "N")),
        b'P' if here.is(1, "H") => both("F", 2),
        b'P' => both("P", with_next(here, "PB")),
        b'Q' => both("K", with_next(here, "Q")),
        // A French ending: "Rogier".
        b'R' if remaining(here) == 0 && !is_slavic && here.has(-2, "IE") && !here.has(-4, "ME|MA") => ("", "R", 1),
        b'R' => both("R", with_next(here, "R")),
        b'S' => letter_s(here, is_slavic),
        b'T' if here.has(1, "ION|IA|CH") => both("X", 3),
        b'T' if here.has(1, "H|TH") && (here.has(2, "OM|AM") || here.begins(GERMANIC)) => both("T", 2),
        b'T' if here.has(1, "H|TH") => ("0", "T", 2),
        b'T' => both("T", with_next(here, "TD")),
        b'V' => both("F", with_next(here, "V")),
        b'W' => letter_w(here),
        b'X' if is_first => both("S", 1),
        // A French ending: "Breaux".
        b'X' if remaining(here) == 0 && here.has(-2, "AU|OU") => both("", 1),
        b'X' => both("KS", with_next(here, "CX")),
        b'Z' if here.is(1, "H") => both("J", 2),
        b'Z' if here.has(1, "ZO|ZI|ZA") || (is_slavic && !is_first && !here.is(-1, "T")) => ("S", "TS", with_next(here, "Z")),
        b'Z' => both("S", with_next(here, "Z")),
        // PostgreSQL takes these bytes for Ç and Ñ of Latin-1, whatever the encoding is.
        0xc7 => both("S", 1),
        0xd1 => both("N", 1),
        _ => both("", 1),
    }
}

fn letter_c(here: Spelling<'_>) -> Sound {
    let is_german_ach = here.at > 1 && !here.is(-2, VOWELS) && here.has(-1, "ACH") && (!here.is(2, "IE") || here.has(-2, "BACHER|MACHER"));
    let is_double = here.is(1, "C") && !(here.at == 1 && here.begins("M"));
    match here.letter(1) {
        _ if is_german_ach || here.has(1, "HIA") => both("K", 2),
        b'A' if here.at == 0 && here.begins("CAESAR") => both("S", 2),
        b'H' => letters_ch(here),
        b'Z' if !here.has(-2, "WICZ") => ("S", "X", 2),
        b'C' if here.has(2, "IA") => both("X", 3),
        b'C' if is_double && here.is(2, "IEH") && !here.has(2, "HU") => {
            both(if (here.at == 1 && here.begins("A")) || here.has(-1, "UCCEE|UCCES") { "KS" } else { "X" }, 3)
        }
        b'C' if is_double => both("K", 2),
        b'K' | b'G' | b'Q' => both("K", 2),
        b'I' if here.is(2, "OEA") => ("S", "X", 2),
        b'I' | b'E' | b'Y' => both("S", 2),
        b' ' if here.is(2, "CQG") => both("K", 3),
        b'C' if !here.is(2, "EI") => both("K", 2),
        _ => both("K", 1),
    }
}

fn letters_ch(here: Spelling<'_>) -> Sound {
    let is_first = here.at == 0;
    let is_greek = is_first && here.has(1, "HARAC|HARIS|HOR|HYM|HIA|HEM") && !here.begins("CHORE");
    let is_hard = here.begins(GERMANIC)
        || here.has(-2, "ORCHES|ARCHIT|ORCHID")
        || here.is(2, "TS")
        || ((is_first || here.is(-1, "AOUE")) && here.is(2, "LRNMBHFVW "));
    if !is_first && here.has(2, "AE") {
        ("K", "X", 2)
    } else if is_greek || is_hard || here.begins("MC") {
        both("K", 2)
    } else if is_first {
        both("X", 2)
    } else {
        ("X", "K", 2)
    }
}

fn letter_g(here: Spelling<'_>, is_slavic: bool) -> Sound {
    let may_be_hard = here.has(1, "ER|Y") && !here.begins("DANGER|RANGER|MANGER") && !here.is(-1, "EI") && !here.has(-1, "RGY|OGY");
    match here.letter(1) {
        b'H' => both(letters_gh(here), 2),
        b'N' if is_slavic => both("KN", 2),
        b'N' if here.at == 1 && here.is(-1, VOWELS) => ("KN", "N", 2),
        b'N' if here.has(2, "EY") => both("KN", 2),
        b'N' => ("N", "KN", 2),
        b'L' if here.is(2, "I") && !is_slavic => ("KL", "L", 2),
        _ if may_be_hard || (here.at == 0 && here.has(1, "Y|ES|EP|EB|EL|EY|IB|IL|IN|IE|EI|ER")) => ("K", "J", 2),
        _ if !here.is(1, "EIY") && !here.has(-1, "AGGI|OGGI") => both("K", with_next(here, "G")),
        _ if here.begins(GERMANIC) || here.has(1, "ET") => both("K", 2),
        _ if here.has(1, "IER ") => both("J", 2),
        _ => ("J", "K", 2),
    }
}

fn letters_gh(here: Spelling<'_>) -> &'static str {
    if here.at == 0 {
        if here.is(2, "I") { "J" } else { "K" }
    } else if !here.is(-1, VOWELS) {
        "K"
    } else if here.is(-2, "BHD") || here.is(-3, "BHD") || here.is(-4, "BH") || here.is(-1, "I") {
        ""
    } else if here.is(-1, "U") && here.is(-3, "CGLRT") {
        "F"
    } else {
        "K"
    }
}

fn letter_j(here: Spelling<'_>, is_slavic: bool) -> Sound {
    let letters = with_next(here, "J");
    if here.begins("SAN ") || (here.at == 0 && here.has(0, "JOSE ")) {
        both("H", 1)
    } else if here.has(0, "JOSE") {
        ("J", "H", 1)
    } else if here.at == 0 {
        ("J", "A", letters)
    } else if here.is(-1, VOWELS) && !is_slavic && here.is(1, "AO") {
        ("J", "H", letters)
    } else if remaining(here) == 0 {
        ("J", "", letters)
    } else {
        both(if here.is(1, "LTKSNMBZ") || here.is(-1, "SKL") { "" } else { "J" }, letters)
    }
}

/// "Cabrillo", "Gallegos".
fn is_spanish_ll(here: Spelling<'_>) -> bool {
    let last = Spelling { at: here.at + remaining(here), ..here };
    (remaining(here) == 2 && here.has(-1, "ILLO|ILLA|ALLE")) || (here.has(-1, "ALLE") && (last.has(-1, "AS|OS") || last.is(0, "AO")))
}

fn letter_s(here: Spelling<'_>, is_slavic: bool) -> Sound {
    let is_first = here.at == 0;
    match here.letter(1) {
        b'L' if here.is(-1, "IY") => both("", 1),
        b'U' if is_first && here.begins("SUGAR") => ("X", "S", 1),
        b'H' => both(if here.has(2, "EIM|OEK|OLM|OLZ") { "S" } else { "X" }, 2),
        b'I' if here.is(2, "OA") => ("S", if is_slavic { "S" } else { "X" }, 3),
        b'M' | b'N' | b'L' | b'W' if is_first => ("S", "X", 1),
        b'Z' => ("S", "X", 2),
        b'C' if here.has(2, "HER|HEN") => ("X", "SK", 3),
        b'C' if here.has(2, "HOO|HUY|HED|HEM") => both("SK", 3),
        b'C' if here.is(2, "H") => ("X", if is_first && !here.is(3, VOWELS) && !here.is(3, "W") { "S" } else { "X" }, 3),
        b'C' => both(if here.is(2, "IEY") { "S" } else { "SK" }, 3),
        // A French ending: "Artois".
        _ if remaining(here) == 0 && here.has(-2, "AI|OI") => ("", "S", 1),
        _ => both("S", with_next(here, "S")),
    }
}

fn letter_w(here: Spelling<'_>) -> Sound {
    let is_first = here.at == 0;
    let is_polish = here.has(1, "ICZ|ITZ");
    match here.letter(1) {
        b'R' => both("R", 2),
        b'I' if is_first && is_polish => ("ATS", "FFX", 4),
        b'H' if is_first => both("A", 1),
        _ if is_first && here.is(1, VOWELS) => ("A", "F", 1),
        _ if (remaining(here) == 0 && here.is(-1, VOWELS)) || here.has(-1, "EWSKI|EWSKY|OWSKI|OWSKY") || here.begins("SCH") => ("", "F", 1),
        _ if is_polish => ("TS", "FX", 4),
        _ => both("", 1),
    }
}
