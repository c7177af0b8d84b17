//! The locale of a database, which defines its default collation.
//!
//! Locales of the operating system are not used, because they differ between nodes. A name such as `en_US.UTF-8` stands for the order that
//! ICU has for that language.

use serde::{Deserialize, Serialize};

use super::collation::{Order, built_in};
use super::descriptor::{DatabaseDescriptor, Oid};
use super::snapshot::CatalogSnapshot;
use crate::encoding::Encoding;

/// `LC_COLLATE` of a database without a locale of its own.
pub const DEFAULT_COLLATE: &str = "C";
/// `LC_CTYPE` of a database without a locale of its own.
pub const DEFAULT_CTYPE: &str = "C.UTF-8";

/// What `CREATE DATABASE` said about the locale.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseLocale {
    /// `LC_COLLATE`, as written.
    pub collate: String,
    /// `LC_CTYPE`, as written.
    pub ctype: String,
    /// `ICU_LOCALE`. It decides order and case in place of the other two.
    pub icu: Option<String>,
}

/// What the name of an operating system's locale means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SystemLocale {
    /// `C` and `POSIX`: byte order, and only ASCII has letters.
    Ascii,
    /// `C.UTF-8`: byte order, and the letters of Unicode.
    Unicode,
    /// A language, with its name in ICU.
    Language(String),
}

impl SystemLocale {
    /// `None` for an unknown language, and for an encoding other than UTF-8.
    pub fn named(name: &str) -> Option<Self> {
        let (language, encoding) = name.split_once('.').map_or((name, None), |(language, encoding)| (language, Some(encoding)));
        if encoding.is_some_and(|encoding| !["utf-8", "utf8"].iter().any(|known| encoding.eq_ignore_ascii_case(known))) {
            return None;
        }
        if language.eq_ignore_ascii_case("C") || language.eq_ignore_ascii_case("POSIX") {
            return Some(if encoding.is_some() { SystemLocale::Unicode } else { SystemLocale::Ascii });
        }
        let icu = language.replace('_', "-");
        built_in(&format!("{icu}-x-icu")).map(|_| SystemLocale::Language(icu))
    }
}

impl DatabaseLocale {
    /// The order of the default collation, unless it is byte order.
    pub fn order(&self) -> Option<Order> {
        let locale = match (&self.icu, SystemLocale::named(&self.collate)) {
            (Some(icu), _) => icu.clone(),
            (None, Some(SystemLocale::Language(icu))) => icu,
            (None, _) => return None,
        };
        Some(Order { locale, deterministic: true })
    }

    /// Whether only ASCII has letters under the default collation.
    pub fn has_ascii_letters(&self) -> bool {
        self.icu.is_none() && SystemLocale::named(&self.ctype) == Some(SystemLocale::Ascii)
    }
}

impl DatabaseDescriptor {
    /// The encoding that the database was created with.
    pub fn encoding(&self) -> Encoding {
        if self.is_sql_ascii { Encoding::SQL_ASCII } else { Encoding::UTF8 }
    }

    /// `LC_COLLATE` and `LC_CTYPE`.
    pub fn locale_names(&self) -> (&str, &str) {
        self.locale.as_ref().map_or((DEFAULT_COLLATE, DEFAULT_CTYPE), |locale| (&locale.collate, &locale.ctype))
    }
}

/// The locale of a database, if it has one of its own.
pub fn of(catalog: &CatalogSnapshot, database: Oid) -> Option<&DatabaseLocale> {
    catalog.databases.get(&database)?.locale.as_ref()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_system_locales_are_read() {
        assert_eq!(SystemLocale::named("POSIX"), Some(SystemLocale::Ascii));
        assert_eq!(SystemLocale::named("C.utf8"), Some(SystemLocale::Unicode));
        assert_eq!(SystemLocale::named("sv_SE.UTF-8"), Some(SystemLocale::Language("sv-SE".into())));
        for unknown in ["en_US.ISO-8859-1", "xx_XX.UTF-8", "de_DE@euro", ""] {
            assert_eq!(SystemLocale::named(unknown), None, "{unknown}");
        }
    }
}
