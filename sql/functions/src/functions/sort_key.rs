//! ICU sort keys as indexes store them: their version, and the keys that a `LIKE` prefix can have.

use super::collation::{language_tag, sort_key};
use crate::error::Result;

/// Identifies the sort keys of this build: the versions of `icu_collator` and of ICU's data crates, and a checksum of sample keys.
/// An index records it, and a node with another one does not use that index. A test derives it from `Cargo.lock` and from the keys.
pub const VERSION: &str = "2.4.1-2.4.0-d3e068e4";

/// Ends the primary weights of a sort key. No weight contains this byte.
const LEVEL_SEPARATOR: u8 = 1;

/// Languages that have ICU's root order, in which no contraction has an ASCII character. A contraction is a sequence of characters that
/// sorts as one letter, such as `ch` in Czech.
const ROOT_ORDER: [&str; 9] = ["und", "de", "en", "fr", "ga", "id", "it", "nl", "pt"];
/// Languages in which ASCII characters contract only with the combining marks behind them.
const ACCENT_CONTRACTIONS: [&str; 12] = ["el", "es", "fi", "ja", "ko", "pl", "ro", "ru", "sv", "tr", "uk", "zh"];
/// The most ASCII characters that a contraction of any language has before its last character: `ddzs` in Hungarian.
const CONTRACTION_PREFIX_MAX: usize = 3;

/// The bytes with which the sort key of every text begins that begins with `prefix`. Empty if nothing is certain.
///
/// The last characters of the prefix may form a contraction with the characters behind it, so their weights are left out.
///
/// # Errors
/// ICU has no such locale.
pub fn of_prefix(locale: &str, prefix: &str) -> Result<Vec<u8>> {
    // Attributes change the weights, for example those of numbers.
    let Some(tag) = language_tag(locale).filter(|tag| !tag.contains("-u-")) else { return Ok(Vec::new()) };
    let language = tag.split('-').next().unwrap_or_default();
    if ROOT_ORDER.contains(&language) {
        return primary_weights(locale, prefix.trim_end_matches(|c: char| !c.is_ascii() || c.is_ascii_control()));
    }
    let unsettled = if ACCENT_CONTRACTIONS.contains(&language) { 1 } else { CONTRACTION_PREFIX_MAX };
    let ascii = prefix.bytes().take_while(u8::is_ascii).count();
    let mut common = primary_weights(locale, &prefix[..ascii])?;
    for length in ascii.saturating_sub(unsettled)..ascii {
        let shorter = primary_weights(locale, &prefix[..length])?;
        common.truncate(common.iter().zip(&shorter).take_while(|(a, b)| a == b).count());
    }
    Ok(common)
}

fn primary_weights(locale: &str, text: &str) -> Result<Vec<u8>> {
    Ok(sort_key(locale, text)?.into_iter().take_while(|byte| *byte != LEVEL_SEPARATOR).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The crates whose data decides about sort keys.
    const DATA_CRATES: [&str; 3] = ["icu_collator_data", "icu_locale_fallback_data", "icu_normalizer_data"];
    /// Each attribute that [`super::super::collation::open`] interprets, and some languages with rules of their own.
    const LOCALES: &str = "und en-US cs da hu ja sv th zh de-u-co-phonebk und-u-kn-true und-u-kf-upper und-u-ks-level1 und-u-ks-level2 \
        und-u-ks-identic und-u-ks-level1-kc-true und-u-ka-shifted-ks-level4 und-u-ka-shifted-kv-space de@collation=phonebook";
    const SAMPLES: [&str; 7] = ["Aa ch-ddzs", "_10 9", "Ääß ñ", "Ййж Ωω", "กเก", "漢字かカー한", "$+😀"];

    fn locked_version(name: &str) -> String {
        let lock = std::fs::read_to_string("../../Cargo.lock").unwrap();
        let versions: Vec<&str> = lock.split(&format!("name = \"{name}\"\nversion = \"")).skip(1).collect();
        assert_eq!(versions.len(), 1, "{name} must be locked at one version");
        versions[0].split('"').next().unwrap().to_owned()
    }

    #[test]
    fn the_version_identifies_the_sort_keys() {
        let mut data: Vec<String> = DATA_CRATES.iter().map(|name| locked_version(name)).collect();
        data.dedup();
        let keys = LOCALES.split_whitespace().flat_map(|locale| SAMPLES.map(|text| sort_key(locale, text).unwrap()));
        let keys: Vec<u8> = keys.flatten().collect();
        let checksum = format!("{:x}", md5::compute(keys));
        let version = format!("{}-{}-{}", locked_version("icu_collator"), data.join("-"), &checksum[..8]);
        assert_eq!(VERSION, version, "sort keys may have changed: with a new VERSION, users must REINDEX");
    }

    #[test]
    fn texts_with_a_prefix_have_keys_with_its_weights() {
        let texts = [
            "chata",
            "Chata",
            "aab",
            "addzsa",
            "accs",
            "ac'h",
            "alla",
            "anga",
            "adz\u{30c}",
            "an\u{303}o",
            "ba\u{30a}r",
            "bo\u{308}r",
            "al\u{b7}la",
            "a<\u{338}",
            "aи\u{306}",
            "жa ж",
            "aเกa",
            "Müller",
            "a\tb",
            "a10",
            "a-b_c d",
            "xs\u{327}",
            "xe\u{328}",
        ];
        let others = ["br", "cs", "cy", "da", "hr", "hu", "nb", "th", "vi", "fr-CA", "en-u-kn-true"];
        for locale in ROOT_ORDER.iter().chain(&ACCENT_CONTRACTIONS).chain(&others) {
            for text in texts {
                let key = sort_key(locale, text).unwrap();
                for (end, _) in text.char_indices() {
                    assert!(key.starts_with(&of_prefix(locale, &text[..end]).unwrap()), "{locale}: {text:?} up to {end}");
                }
            }
        }
    }

    #[test]
    fn listed_languages_contract_no_ascii_letters() {
        for locale in ROOT_ORDER.iter().chain(&ACCENT_CONTRACTIONS) {
            for first in 'a'..='z' {
                let weights = primary_weights(locale, &first.to_string()).unwrap();
                for second in 'a'..='z' {
                    assert!(sort_key(locale, &format!("{first}{second}")).unwrap().starts_with(&weights), "{locale}: {first}{second}");
                }
            }
        }
    }

    #[test]
    fn only_what_may_contract_is_left_out() {
        let is_cut_to =
            |locale: &str, prefix: &str, kept: &str| of_prefix(locale, prefix).unwrap() == primary_weights(locale, kept).unwrap();
        assert!(is_cut_to("en-US", "Müller", "muller") && is_cut_to("en", "abж", "ab"));
        assert!(is_cut_to("sv", "abc", "ab") && is_cut_to("cs", "abcde", "ab") && is_cut_to("en-u-kn-true", "abc", ""));
    }
}
