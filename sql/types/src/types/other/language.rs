//! Languages of full text search: configurations and dictionaries by name and OID, as `regconfig` and `regdictionary` have them, and stems of words.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};

use crate::error::{Result, SqlError, SqlState};
use crate::types::{DataType, own, split_name};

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

/// The template `simple`, in `pg_ts_template`.
pub const SIMPLE_TEMPLATE: u32 = 3727;
/// The template `snowball`.
pub const SNOWBALL_TEMPLATE: u32 = 12_700;
/// The template of the extension `unaccent`.
pub const UNACCENT_TEMPLATE: u32 = 12_701;
/// The dictionary of the extension `unaccent`.
pub const UNACCENT_DICTIONARY: u32 = 12_702;

/// The types of the default parser's tokens, by their numbers from 1.
pub const TOKEN_TYPES: &str = "asciiword word numword email url host sfloat version hword_numpart hword_part hword_asciipart blank tag protocol \
    numhword asciihword hword url_path file float int uint entity";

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
        Some(self.stem_of(word))
    }

    fn stem_of(&self, word: &str) -> String {
        if word.len() > STEMMED_BYTES_MAX { word.to_owned() } else { Stemmer::create(self.algorithm).stem(word).into_owned() }
    }
}

/// The OID of a built-in configuration or dictionary.
pub fn built_in_oid(ty: DataType, name: &str) -> Option<u32> {
    let config = ty == DataType::REGCONFIG;
    match name {
        "simple" => Some(if config { SIMPLE } else { SIMPLE_DICTIONARY }),
        _ if config => LANGUAGES.iter().find(|language| language.name == name).map(Language::config_oid),
        _ => LANGUAGES.iter().find(|language| language.dictionary == name).map(Language::dictionary_oid),
    }
}

/// The user's configuration or dictionary that an unqualified name finds before a built-in one.
pub fn hiding_object(ty: DataType, name: &str) -> Option<u32> {
    own::seen()?.search_object_before_built_ins(ty, name)
}

/// The OID of a configuration or dictionary.
///
/// # Errors
/// `42704`
pub fn object_oid(ty: DataType, name: &str) -> Result<u32> {
    let found = name.trim().strip_prefix("pg_catalog.").and_then(|last| built_in_oid(ty, last)).or_else(|| {
        let parts = split_name(name.trim())?;
        let (last, schema) = parts.split_last().map(|(last, before)| (last, before.last().map(String::as_str)))?;
        let built_in = built_in_oid(ty, last).filter(|_| schema.is_none_or(|schema| schema == "pg_catalog"));
        let hiding = if schema.is_none() { hiding_object(ty, last) } else { None };
        hiding.or(built_in).or_else(|| own::seen()?.search_object_oid(ty, schema, last))
    });
    found.ok_or_else(|| {
        let what = if ty == DataType::REGCONFIG { "text search configuration" } else { "text search dictionary" };
        SqlError::new(SqlState::UNDEFINED_OBJECT, format!("{what} \"{}\" does not exist", name.trim()))
    })
}

/// The name of any configuration or dictionary, as SQL.
pub(crate) fn shown_name(ty: DataType, oid: u32) -> Option<String> {
    let built_in = |name: &str| if hiding_object(ty, name).is_some() { format!("pg_catalog.{name}") } else { name.to_owned() };
    object_name(ty, oid).map(built_in).or_else(|| own::seen()?.search_object_name(ty, oid, false))
}

/// What `default_text_search_config` holds for a user's configuration. A qualified name is checked only when it is used, because the
/// setting of a role or a database is applied before there is a catalog.
pub fn configuration_setting(name: &str) -> Option<String> {
    let found = object_oid(DataType::REGCONFIG, name).ok();
    let built_in = found.and_then(|oid| object_name(DataType::REGCONFIG, oid)).map(|name| format!("pg_catalog.{name}"));
    let of_user = || own::seen()?.search_object_name(DataType::REGCONFIG, found?, true);
    let is_qualified = split_name(name).is_some_and(|parts| parts.len() == 2 && parts[0] != "pg_catalog");
    built_in.or_else(of_user).or_else(|| is_qualified.then(|| name.to_owned()))
}

/// The name of a built-in configuration or dictionary.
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

/// The dictionaries of a user's configuration, in the order in which they are asked: type of token, OID, dictionary.
pub type Mappings = Vec<(i32, u32, Dictionary)>;

/// A dictionary: its template with its options.
#[derive(Clone, Copy, Debug)]
pub enum Dictionary {
    /// A word is its own lexeme.
    Simple {
        /// The name of its list of stop words.
        stop_words: Option<&'static str>,
        /// If not, it leaves all but the stop words to the next dictionary.
        accepts: bool,
    },
    /// The stems of a language, with the name of a list of stop words.
    Snowball(&'static Language, Option<&'static str>),
    /// Removes accents, and passes the word on.
    Unaccent,
}

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn server_file(what: &str, name: &str) -> SqlError {
    SqlError::unsupported(format!("the {what} \"{name}\"")).detail("Dictionaries cannot read files of the server.")
}

impl Dictionary {
    /// A dictionary that no user has created.
    pub fn built_in(oid: u32) -> Option<Dictionary> {
        match oid {
            SIMPLE_DICTIONARY => Some(Dictionary::Simple { stop_words: None, accepts: true }),
            UNACCENT_DICTIONARY => Some(Dictionary::Unaccent),
            _ => LANGUAGES.iter().find(|language| language.dictionary_oid() == oid).map(|l| Dictionary::Snowball(l, Some(l.name))),
        }
    }

    /// The dictionary of a template with these options, each with its name and value first.
    ///
    /// # Errors
    /// `22023` for wrong options, `0A000` for a file or a language that is not built in.
    pub fn of_template(template: u32, options: &[(String, String, bool)]) -> Result<Dictionary> {
        let (kind, known): (&str, &[&str]) = match template {
            SIMPLE_TEMPLATE => ("simple dictionary", &["StopWords", "Accept"]),
            SNOWBALL_TEMPLATE => ("Snowball", &["StopWords", "Language"]),
            _ => ("Unaccent", &["Rules"]),
        };
        for (at, (name, ..)) in options.iter().enumerate() {
            let Some(shown) = known.iter().find(|known| known.to_ascii_lowercase() == *name) else {
                return Err(invalid(format!("unrecognized {kind} parameter: \"{name}\"")));
            };
            if options[..at].iter().any(|earlier| earlier.0 == *name) {
                return Err(invalid(format!("multiple {shown} parameters")));
            }
        }
        let option = |name: &str| options.iter().find(|option| option.0 == name).map(|option| option.1.as_str());
        let list = |name: &str| STOP_WORDS.keys().copied().find(|known| *known == name).ok_or_else(|| server_file("stop-word file", name));
        let stop_words = option("stopwords").filter(|name| !name.is_empty()).map(list).transpose()?;
        match template {
            SIMPLE_TEMPLATE => match option("accept").unwrap_or("true").to_ascii_lowercase().as_str() {
                "true" | "on" | "1" => Ok(Dictionary::Simple { stop_words, accepts: true }),
                "false" | "off" | "0" => Ok(Dictionary::Simple { stop_words, accepts: false }),
                _ => Err(SqlError::new(SqlState::SYNTAX_ERROR, "accept requires a Boolean value")),
            },
            SNOWBALL_TEMPLATE => {
                let name = option("language").ok_or_else(|| invalid("missing Language parameter".into()))?;
                let language = LANGUAGES.iter().find(|language| language.name.eq_ignore_ascii_case(name));
                let missing = || SqlError::unsupported(format!("a Snowball stemmer for language \"{name}\""));
                Ok(Dictionary::Snowball(language.ok_or_else(missing)?, stop_words))
            }
            _ => match option("rules") {
                Some("unaccent") => Ok(Dictionary::Unaccent),
                Some(other) => Err(server_file("unaccent file", other)),
                None => Err(invalid("missing Rules parameter".into())),
            },
        }
    }

    /// The lexeme of a word in small letters. The outer None: the dictionary leaves it to the next one; the inner: a stop word.
    pub fn lexeme(self, word: String) -> Option<Option<String>> {
        let is_stop =
            |list: Option<&str>| word.is_empty() || list.and_then(|list| STOP_WORDS.get(list)).is_some_and(|all| all.contains(&*word));
        match self {
            Dictionary::Simple { stop_words, .. } | Dictionary::Snowball(_, stop_words) if is_stop(stop_words) => Some(None),
            Dictionary::Simple { accepts, .. } => accepts.then_some(Some(word)),
            Dictionary::Snowball(language, _) => Some(Some(language.stem_of(&word))),
            Dictionary::Unaccent => None,
        }
    }
}
