//! `unaccent`: letters without their accents, and letters and signs that have a spelling in ASCII.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::cancel::Steps;
use crate::error::Result;
use crate::functions::args::{Entry, s, text, txt};

/// What does not come apart into a letter and an accent.
const SPELLINGS: &str = "¡! ©(C) «<< ®(R) ±+/- »>> ¿? ÆAE ÐD ×* ØO ÞTH ßss æae ðd ÷/ øo þth ĐD đd ĦH ħh ıi ĸq ĿL ŀl ŁL łl ŉ'n ŊN ŋn ŒOE œoe ŦT ŧt ƀb ƁB ƂB ƃb ƇC ƈc ƉD ƊD \
ƋD ƌd ƐE ƑF ƒf ƓG ƕhv ƖI ƗI ƘK ƙk ƚl ƝN ƞn ƢOI ƣoi ƤP ƥp ƫt ƬT ƭt ƮT ƲV ƳY ƴy ƵZ ƶz ǤG ǥg ȡd ȤZ ȥz ȴl ȵn ȶt ȷj ȺA ȻC ȼc ȽL ȾT ȿs ɀz ɃB ɄU ɆE ɇe ɈJ ɉj ɌR ɍr ɎY ɏy ẞSS \
‐- ‑- ‒- –- —- ―- ‖|| ‘' ’' ‚, ‛' “\" ”\" „,, ‟\" ′' ″\" ‹< ›> ⁄/ ₹Rs −- ∕/ ∖\\ ∣| ∥|| ≪<< ≫>>";

pub(in crate::functions) fn unaccent(input: &str) -> Result<String> {
    let mut out = String::with_capacity(input.len());
    let mut steps = Steps::default();
    for c in input.chars() {
        steps.one()?;
        if c.is_ascii() {
            out.push(c);
            continue;
        }
        if let Some(spelling) = SPELLINGS.split(' ').find_map(|s| s.strip_prefix(c)) {
            out.push_str(spelling);
            continue;
        }
        let bare: String = std::iter::once(c).nfkd().filter(|c| !is_combining_mark(*c)).collect();
        // Other scripts keep their marks: there they make another letter.
        let latin = !bare.is_empty() && bare.is_ascii() && !bare.starts_with(' ');
        match c {
            '¼' | '½' | '¾' => out.extend([" ", &bare.replace('⁄', "/")]),
            _ if latin => out.push_str(&bare),
            _ => out.push(c),
        }
    }
    Ok(out)
}

pub(in crate::functions) const ENTRIES: &[Entry] =
    &[s("unaccent_text", |_, x| unaccent(text(&x[0])?).map(txt)), s("unaccent_dict", |_, x| unaccent(text(&x[1])?).map(txt))];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_and_signs() {
        assert_eq!(unaccent("Hôtel Straße „Łódź“ ½ й").unwrap(), "Hotel Strasse ,,Lodz\"  1/2 й");
    }
}
