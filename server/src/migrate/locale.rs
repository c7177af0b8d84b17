//! Compares the locales of the two databases. A locale decides the order of text and the case of letters, and cannot be changed later.
//! The encoding `SQL_ASCII` counts as a part of it, because it changes the results of string functions.

use anyhow::{Context, Result};
use meridian_sql::functions::quote_literal;

use super::side::Side;

/// Release 17 has renamed `daticulocale`, and release 16 has added the rules.
const LOCALE: &str = "SELECT datcollate, datctype, datlocprovider, coalesce(j ->> 'datlocale', j ->> 'daticulocale'), j ->> 'daticurules' \
    FROM pg_database d, to_jsonb(d) j WHERE datname = current_database()";

struct Locale {
    collate: String,
    ctype: String,
    /// The locale of the ICU provider.
    icu: Option<String>,
    icu_rules: String,
}

impl Locale {
    async fn read(side: &Side) -> Result<Locale> {
        let [collate, ctype, provider, name, icu_rules] = side.tuples(LOCALE).await?.pop().context("the database has no locale")?;
        Ok(match provider.as_str() {
            "i" => Locale { collate, ctype, icu: Some(name), icu_rules },
            // The built-in provider sorts by bytes.
            "b" => Locale { collate: "C".into(), ctype: if name == "C" { name } else { "C.UTF-8".into() }, icu: None, icu_rules },
            _ => Locale { collate, ctype, icu: None, icu_rules },
        })
    }

    /// The language that orders text, in one spelling for libc and ICU. `None`: bytes do.
    fn language(&self) -> Option<String> {
        let name = self.icu.as_deref().unwrap_or(&self.collate);
        let name = name.split_once('.').map_or(name, |(language, _encoding)| language);
        (!is_c(name)).then(|| name.to_lowercase().replace('_', "-"))
    }

    fn has_only_ascii_letters(&self) -> bool {
        self.icu.is_none() && is_c(&self.ctype)
    }

    fn behaves_like(&self, other: &Locale) -> bool {
        self.language() == other.language()
            && self.icu_rules == other.icu_rules
            && self.has_only_ascii_letters() == other.has_only_ascii_letters()
    }

    /// As options of `CREATE DATABASE`.
    fn options(&self) -> String {
        let mut options = format!("LC_COLLATE {} LC_CTYPE {}", quote_literal(&self.collate), quote_literal(&self.ctype));
        if let Some(icu) = &self.icu {
            options += &format!(" LOCALE_PROVIDER icu ICU_LOCALE {}", quote_literal(icu));
        }
        if !self.icu_rules.is_empty() {
            options += &format!(" ICU_RULES {}", quote_literal(&self.icu_rules));
        }
        options
    }
}

fn is_c(name: &str) -> bool {
    matches!(name, "C" | "POSIX")
}

/// How the locales differ, and what to do. Empty if they agree.
pub(super) async fn mismatches(source: &Side, target: &Side) -> Result<Vec<String>> {
    let (there, here) = (Locale::read(source).await?, Locale::read(target).await?);
    let mut found = Vec::new();
    if !there.behaves_like(&here) {
        found.push(format!(
            "the database in Meridian has another locale ({}); add --accept-locale, or drop it and run: CREATE DATABASE {} TEMPLATE template0 {}",
            here.options(),
            target.quoted_database().await?,
            there.options()
        ));
    }
    if source.has_rows("SELECT 1 WHERE getdatabaseencoding() = 'SQL_ASCII'").await? {
        let difference = "the source has the encoding SQL_ASCII, in which string functions, patterns and varchar(n) count bytes";
        found.push(format!("{difference}; Meridian counts characters, and needs valid UTF-8; add --accept-locale"));
    }
    Ok(found)
}

/// Meridian has no libc, so the same name can mean a slightly different order.
pub(super) async fn note(source: &Side) -> Result<Option<String>> {
    let there = Locale::read(source).await?;
    let note = format!("Meridian sorts the locale {} by ICU, which orders some punctuation differently from libc", there.collate);
    Ok((there.icu.is_none() && there.language().is_some()).then_some(note))
}
