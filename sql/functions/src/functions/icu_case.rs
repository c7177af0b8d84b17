//! `lower`, `upper` and `initcap` under a collation of ICU: Unicode's full case mappings, with the special rules of some languages.
//!
//! The reference is ICU 72.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::canonical_combining_class;
use unicode_segmentation::UnicodeSegmentation;

use super::collation::is_turkic;
use crate::types::case::full_lower_text;

const DOT_ABOVE: char = '\u{307}';
const DIAERESIS: char = '\u{308}';
const ACUTE: char = '\u{301}';
const IOTA_SUBSCRIPT: char = '\u{345}';
/// The combining class of marks above a letter.
const ABOVE: u8 = 230;

fn is_language(locale: &str, language: &str) -> bool {
    locale.split(['-', '_', '@']).next().is_some_and(|first| first.eq_ignore_ascii_case(language))
}

/// Unicode's full case folding: the lower case of the upper case of each character, but for the dotless i and for Cherokee.
pub(super) fn fold(text: &str, locale: &str) -> String {
    let (mut folded, is_turkic) = (String::with_capacity(text.len()), is_turkic(locale));
    for c in text.chars() {
        match c {
            'ı' => folded.push(c),
            'I' if is_turkic => folded.push('ı'),
            'İ' if is_turkic => folded.push('i'),
            '\u{13a0}'..='\u{13fd}' | '\u{ab70}'..='\u{abbf}' => folded.extend(c.to_uppercase()),
            _ => folded.extend(c.to_lowercase().flat_map(char::to_uppercase).flat_map(char::to_lowercase)),
        }
    }
    folded
}

/// Whether `lower` gives other letters in this locale than in most.
pub(super) fn has_own_lower_case(locale: &str) -> bool {
    is_turkic(locale) || is_language(locale, "lt")
}

/// `Σ` at the end of a word becomes `ς`.
pub(super) fn lower(text: &str, locale: &str) -> String {
    if is_turkic(locale) {
        full_lower_text(&text.replace("I\u{307}", "i").replace('I', "ı").replace('İ', "i"))
    } else if is_language(locale, "lt") {
        full_lower_text(&with_lithuanian_dots(text))
    } else {
        full_lower_text(text)
    }
}

/// `ß` becomes `SS`.
pub(super) fn upper(text: &str, locale: &str) -> String {
    if is_turkic(locale) {
        text.replace('i', "İ").to_uppercase()
    } else if is_language(locale, "lt") {
        without_lithuanian_dots(text).to_uppercase()
    } else if is_language(locale, "el") {
        greek_upper(text)
    } else if is_language(locale, "hy") {
        text.replace('և', "եվ").to_uppercase()
    } else {
        text.to_uppercase()
    }
}

/// Words end at Unicode's word boundaries, so `o'neil` is one word.
pub(super) fn initcap(text: &str, locale: &str) -> String {
    // ICU counts `@` as a letter, and a colon as part of a word only in Finnish and Swedish. The substitutes have the same lengths.
    let colon_joins = is_language(locale, "fi") || is_language(locale, "sv");
    let substitute = |c: char| match c {
        '@' => 'a',
        ':' if !colon_joins => '!',
        '\u{fe55}' | '\u{ff1a}' if !colon_joins => '\u{ff01}',
        _ => c,
    };
    let outline: String = text.chars().map(substitute).collect();
    outline.split_word_bound_indices().map(|(at, word)| title_word(&text[at..at + word.len()], locale)).collect()
}

fn is_cased(c: char) -> bool {
    c.is_lowercase() || c.is_uppercase() || c.to_lowercase().ne([c])
}

fn title_word(word: &str, locale: &str) -> String {
    let is_modifier = |c: char| matches!(c, '\u{2b0}'..='\u{2ff}') && !is_cased(c);
    let Some((at, first)) = word.char_indices().find(|(_, c)| c.is_alphanumeric() && !is_modifier(*c)) else { return word.to_owned() };
    let (before, word) = word.split_at(at);
    let after_first = &word[first.len_utf8()..];
    // The rest is lowered behind a letter, because the form of a sigma depends on that.
    let rest = lower(&format!("{}{after_first}", if is_cased(first) { 'a' } else { '0' }), locale);
    let rest = &rest[1..];
    match rest.strip_prefix('j') {
        Some(rest) if matches!(first, 'i' | 'I') && is_language(locale, "nl") => format!("{before}IJ{rest}"),
        _ => format!("{before}{}{rest}", title_letter(first, locale)),
    }
}

fn title_letter(letter: char, locale: &str) -> String {
    // Four digraphs have a title case of their own.
    if let Some(forms) = ["Ǆǅǆ", "Ǉǈǉ", "Ǌǋǌ", "Ǳǲǳ"].iter().find(|forms| forms.contains(letter)) {
        return forms.chars().skip(1).take(1).collect();
    }
    match letter {
        // Georgian has capitals only for whole words.
        '\u{10d0}'..='\u{10ff}' => letter.into(),
        'ŉ' => letter.to_uppercase().collect(),
        'ᾀ'..='ῼ' if letter.nfd().any(|c| c == IOTA_SUBSCRIPT) => {
            let bare: String = letter.nfd().filter(|c| *c != IOTA_SUBSCRIPT).nfc().collect();
            let capital = format!("{}{IOTA_SUBSCRIPT}", bare.to_uppercase());
            if capital.nfc().count() == 1 { capital.nfc().collect() } else { capital }
        }
        _ => {
            let capitals = if is_language(locale, "el") { letter.to_uppercase().collect() } else { upper(&letter.to_string(), locale) };
            capitals.chars().take(1).chain(capitals.chars().skip(1).flat_map(char::to_lowercase)).collect()
        }
    }
}

/// In Lithuanian, a small i or j keeps its dot below an accent.
fn with_lithuanian_dots(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let classes = text[at + c.len_utf8()..].chars().map(canonical_combining_class);
        let has_mark_above = "IJĮ".contains(c) && classes.take_while(|class| *class != 0).any(|class| class == ABOVE);
        match c {
            'Ì' => out.push_str("I\u{307}\u{300}"),
            'Í' => out.push_str("I\u{307}\u{301}"),
            'Ĩ' => out.push_str("I\u{307}\u{303}"),
            _ if has_mark_above => out.extend([c, DOT_ABOVE]),
            _ => out.push(c),
        }
    }
    out
}

fn without_lithuanian_dots(text: &str) -> String {
    let mut after_dotted = false;
    let is_kept = |c: &char| {
        let is_kept = !(after_dotted && *c == DOT_ABOVE);
        if matches!(canonical_combining_class(*c), 0 | ABOVE) {
            after_dotted = matches!(c, 'i' | 'j' | 'į' | 'ɨ' | 'і' | 'ј' | 'ḭ' | 'ị');
        }
        is_kept
    };
    text.chars().filter(is_kept).collect()
}

fn is_greek_accent(c: char) -> bool {
    matches!(c, '\u{300}'..='\u{303}' | '\u{311}' | '\u{342}' | '\u{344}')
}

fn is_greek_mark(c: char) -> bool {
    is_greek_accent(c) || matches!(c, DIAERESIS | IOTA_SUBSCRIPT | '\u{304}' | '\u{306}' | '\u{313}' | '\u{314}' | '\u{343}')
}

/// Greek capitals have no accents. A diaeresis then keeps two vowels apart, and the word `ή` keeps its accent.
fn greek_upper(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let (mut after_letter, mut after_accented_vowel) = (false, false);
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        if !(matches!(c, '\u{370}'..='\u{3ff}' | '\u{1f00}'..='\u{1fff}') && is_cased(c)) {
            out.extend(c.to_uppercase());
            (after_letter, after_accented_vowel) = (is_cased(c), false);
            continue;
        }
        let mut parts = c.nfd();
        let capital = parts.next().and_then(|base| base.to_uppercase().next()).unwrap_or(c);
        let marks: Vec<char> = parts.chain(std::iter::from_fn(|| chars.next_if(|mark| is_greek_mark(*mark)))).collect();
        let has_accent = marks.iter().any(|mark| is_greek_accent(*mark));
        let has_diaeresis = marks.contains(&DIAERESIS) || marks.contains(&'\u{344}') || after_accented_vowel && "ΙΥ".contains(capital);
        let iotas = marks.iter().filter(|mark| **mark == IOTA_SUBSCRIPT).count();
        let is_alone = !after_letter && iotas == 0 && !chars.peek().is_some_and(|next| is_cased(*next));
        match capital {
            'Η' if has_accent && is_alone => out.extend([capital, ACUTE]),
            _ if has_diaeresis => out.extend([capital, DIAERESIS].into_iter().nfc()),
            _ => out.push(capital),
        }
        out.extend(std::iter::repeat_n('Ι', iotas));
        (after_letter, after_accented_vowel) = (true, has_accent && !has_diaeresis && "ΑΕΗΙΟΥΩ".contains(capital));
    }
    out
}
