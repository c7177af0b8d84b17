//! Configurations of full text search: which tokens are lexemes, and in which form.

use std::borrow::Cow;

use super::tokens::Kind;
use crate::error::{Result, SqlError};
use crate::functions::extension::unaccent;
use crate::types::other::language::{Dictionary, LANGUAGES, Language, Mappings, SIMPLE, built_in_oid, lexeme_in};
use crate::types::{DataType, case, own};

/// A configuration, by its OID in `pg_ts_config`.
#[derive(Clone, Debug)]
pub(super) enum Config {
    /// Words in small letters.
    Simple,
    /// The stems of a language without its stop words.
    Stems(&'static Language),
    /// That of a user.
    Mapped(Mappings),
}

/// What a dictionary makes of a word.
pub(super) enum Answer {
    /// It does not know the word.
    Unknown,
    /// The next dictionary is to be asked about this word instead.
    Filtered(String),
    /// The lexeme; none for a stop word.
    Known(Option<String>),
}

/// Asks a dictionary about a word.
pub(super) fn ask(dictionary: Dictionary, word: &str) -> Result<Answer> {
    if let Dictionary::Unaccent = dictionary {
        let plain = unaccent(word)?;
        return Ok(if plain == word { Answer::Unknown } else { Answer::Filtered(plain) });
    }
    Ok(dictionary.lexeme(case::lower_text(word)).map_or(Answer::Unknown, Answer::Known))
}

impl Config {
    /// The configuration with an OID.
    ///
    /// # Errors
    /// `XX000`, as PostgreSQL has it.
    pub fn of(oid: u32) -> Result<Config> {
        if oid == SIMPLE {
            return Ok(Config::Simple);
        }
        let found = LANGUAGES.iter().find(|language| language.config_oid() == oid).map(Config::Stems);
        let found = found.or_else(|| own::seen()?.search_mappings(oid).map(Config::Mapped));
        found.ok_or_else(|| SqlError::internal(format!("cache lookup failed for text search configuration {oid}")))
    }

    /// The name of the dictionary that a built-in configuration has for a kind of token; none: the token is passed over.
    pub fn dictionary(&self, kind: Kind) -> Option<&'static str> {
        match (kind, self) {
            (Kind::Blank | Kind::Tag | Kind::Protocol | Kind::Entity, _) | (_, Config::Mapped(_)) => None,
            // What is in ASCII within Russian is taken for English.
            (Kind::AsciiWord | Kind::CompoundAsciiPart | Kind::AsciiCompound, Config::Stems(Language { name: "russian", .. })) => {
                Some("english_stem")
            }
            (
                Kind::AsciiWord | Kind::Word | Kind::CompoundPart | Kind::CompoundAsciiPart | Kind::AsciiCompound | Kind::Compound,
                Config::Stems(language),
            ) => Some(language.dictionary),
            _ => Some("simple"),
        }
    }

    /// The dictionaries for a kind of token, in the order in which they are asked.
    pub fn dictionaries(&self, kind: Kind) -> Vec<(u32, Dictionary)> {
        if let Config::Mapped(mappings) = self {
            return mappings.iter().filter(|mapping| mapping.0 == kind as i32).map(|mapping| (mapping.1, mapping.2)).collect();
        }
        let oid = self.dictionary(kind).and_then(|name| built_in_oid(DataType::REGDICTIONARY, name));
        oid.and_then(|oid| Some((oid, Dictionary::built_in(oid)?))).into_iter().collect()
    }

    /// The lexeme of a token. The outer None: no dictionary knows it, and it takes no place; the inner: a stop word.
    pub fn lexeme(&self, kind: Kind, text: &str) -> Result<Option<Option<String>>> {
        let Config::Mapped(mappings) = self else {
            return Ok(self.dictionary(kind).map(|dictionary| lexeme_in(dictionary, case::lower_text(text))));
        };
        let mut word = Cow::Borrowed(text);
        for (_, _, dictionary) in mappings.iter().filter(|mapping| mapping.0 == kind as i32) {
            match ask(*dictionary, &word)? {
                Answer::Unknown => {}
                Answer::Filtered(other) => word = Cow::Owned(other),
                Answer::Known(lexeme) => return Ok(Some(lexeme)),
            }
        }
        Ok(None)
    }
}
