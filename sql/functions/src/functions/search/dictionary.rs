//! Configurations of full text search: which tokens are lexemes, and in which form.

use super::tokens::Kind;
use crate::error::{Result, SqlError};
use crate::types::case;
use crate::types::other::language::{LANGUAGES, Language, SIMPLE, lexeme_in};

/// A configuration, by its OID in `pg_ts_config`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Config {
    /// Words in small letters.
    Simple,
    /// The stems of a language without its stop words.
    Stems(&'static Language),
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
        found.ok_or_else(|| SqlError::internal(format!("cache lookup failed for text search configuration {oid}")))
    }
    /// The name of the dictionary for a kind of token; none: the token is passed over.
    pub fn dictionary(self, kind: Kind) -> Option<&'static str> {
        match (kind, self) {
            (Kind::Blank | Kind::Tag | Kind::Protocol | Kind::Entity, _) => None,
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
    /// The lexeme of a token. The outer None: no dictionary knows it, and it takes no place; the inner: a stop word.
    pub fn lexeme(self, kind: Kind, text: &str) -> Option<Option<String>> {
        let dictionary = self.dictionary(kind)?;
        Some(lexeme_in(dictionary, case::lower_text(text)))
    }
}
