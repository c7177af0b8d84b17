//! Languages of full text search: configurations and dictionaries by name and OID, as `regconfig` and `regdictionary` have them, and stems of words.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};

use crate::error::{Result, SqlError, SqlState};
use crate::types::DataType;

/// A language whose words are stemmed.
#[derive(Debug)]
pub struct Language {
    /// Name of its configuration.
    pub name: &'static str,
    /// Name of its dictionary.
    pub dictionary: &'static str,
    /// Its place among PostgreSQL's, from which OIDs follow.
    place: u32,
    algorithm: Algorithm,
}

impl PartialEq for Language {
    fn eq(&self, other: &Self) -> bool {
        self.place == other.place
    }
}

impl Eq for Language {}

const fn language(name: &'static str, dictionary: &'static str, place: u32, algorithm: Algorithm) -> Language {
    Language { name, dictionary, place, algorithm }
}

/// All of them.
pub static LANGUAGES: [Language; 18] = [
    language("arabic", "arabic_stem", 0, Algorithm::Arabic),
    language("danish", "danish_stem", 4, Algorithm::Danish),
    language("dutch", "dutch_stem", 5, Algorithm::Dutch),
    language("english", "english_stem", 6, Algorithm::English),
    language("finnish", "finnish_stem", 7, Algorithm::Finnish),
    language("french", "french_stem", 8, Algorithm::French),
    language("german", "german_stem", 9, Algorithm::German),
    language("greek", "greek_stem", 10, Algorithm::Greek),
    language("hungarian", "hungarian_stem", 12, Algorithm::Hungarian),
    language("italian", "italian_stem", 15, Algorithm::Italian),
    language("norwegian", "norwegian_stem", 18, Algorithm::Norwegian),
    language("portuguese", "portuguese_stem", 19, Algorithm::Portuguese),
    language("romanian", "romanian_stem", 20, Algorithm::Romanian),
    language("russian", "russian_stem", 21, Algorithm::Russian),
    language("spanish", "spanish_stem", 23, Algorithm::Spanish),
    language("swedish", "swedish_stem", 24, Algorithm::Swedish),
    language("tamil", "tamil_stem", 25, Algorithm::Tamil),
    language("turkish", "turkish_stem", 26, Algorithm::Turkish),
];

/// `pg_catalog.simple`
pub const SIMPLE: u32 = 3748;
/// `pg_catalog.english`
pub const ENGLISH: u32 = FIRST_DICTIONARY + 13;
/// OIDs in `pg_ts_dict`.
const SIMPLE_DICTIONARY: u32 = 3765;
/// The dictionary of the first language. The next OID is that of its configuration.
const FIRST_DICTIONARY: u32 = 12_760;

/// Longest word that is stemmed.
const STEMMED_BYTES_MAX: usize = 1000;

/// By the name of the language.
static STOP_WORDS: LazyLock<BTreeMap<&'static str, BTreeSet<&'static str>>> = LazyLock::new(|| {
    let lines = include_str!("stop_words.txt").lines().filter_map(|line| line.split_once(' '));
    lines.map(|(language, words)| (language, words.split(' ').collect())).collect()
});

impl Language {
    fn dictionary_oid(&self) -> u32 {
        FIRST_DICTIONARY + 2 * self.place
    }

    /// The OID of its configuration.
    pub fn config_oid(&self) -> u32 {
        self.dictionary_oid() + 1
    }

    /// The stem of a word in small letters, none for a stop word.
    fn stem(&self, word: &str) -> Option<String> {
        if word.is_empty() || STOP_WORDS.get(self.name).is_some_and(|words| words.contains(word)) {
            return None;
        }
        Some(if word.len() > STEMMED_BYTES_MAX { word.to_owned() } else { Stemmer::create(self.algorithm).stem(word).into_owned() })
    }
}

/// The OID of a configuration or dictionary.
///
/// # Errors
/// `42704`
pub fn object_oid(ty: DataType, name: &str) -> Result<u32> {
    let bare = name.trim().trim_start_matches("pg_catalog.").trim_matches('"');
    let config = ty == DataType::REGCONFIG;
    let found = match bare {
        "simple" => Some(if config { SIMPLE } else { SIMPLE_DICTIONARY }),
        _ if config => LANGUAGES.iter().find(|language| language.name == bare).map(Language::config_oid),
        _ => LANGUAGES.iter().find(|language| language.dictionary == bare).map(Language::dictionary_oid),
    };
    found.ok_or_else(|| {
        let what = if config { "text search configuration" } else { "text search dictionary" };
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{what} \"{}\" does not exist", name.trim()))
    })
}

/// The name of a configuration or dictionary.
pub fn object_name(ty: DataType, oid: u32) -> Option<&'static str> {
    match (ty == DataType::REGCONFIG, oid) {
        (true, SIMPLE) | (false, SIMPLE_DICTIONARY) => Some("simple"),
        (true, _) => LANGUAGES.iter().find(|language| language.config_oid() == oid).map(|language| language.name),
        (false, _) => LANGUAGES.iter().find(|language| language.dictionary_oid() == oid).map(|language| language.dictionary),
    }
}

/// What a dictionary makes of a word in small letters: none of a stop word.
pub fn lexeme_in(dictionary: &str, word: String) -> Option<String> {
    match LANGUAGES.iter().find(|language| language.dictionary == dictionary) {
        Some(language) => language.stem(&word),
        None => Some(word),
    }
}
