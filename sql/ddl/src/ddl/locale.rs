//! The locale and encoding options of CREATE DATABASE.

use super::DdlRun;
use crate::catalog::locale::{DEFAULT_COLLATE, DEFAULT_CTYPE, DatabaseLocale, SystemLocale};
use crate::encoding::Encoding;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::collation::{is_turkic, open};

/// The options that [`DdlRun::database_locale`] reads.
pub(super) const OPTIONS: [&str; 5] = ["locale", "lc_collate", "lc_ctype", "locale_provider", "icu_locale"];

impl DdlRun<'_> {
    /// The locale to store for a new database. `None` is the default one.
    pub(super) fn database_locale(&self, options: &[(String, String)]) -> Result<Option<DatabaseLocale>> {
        let given = |name: &str| {
            let value = options.iter().find(|(option, _)| option == name).map(|(_, value)| value.as_str());
            value.filter(|value| !value.eq_ignore_ascii_case("default"))
        };
        let collate = given("lc_collate").or(given("locale")).unwrap_or(DEFAULT_COLLATE).to_owned();
        let ctype = given("lc_ctype").or(given("locale")).unwrap_or(DEFAULT_CTYPE).to_owned();
        let locale = DatabaseLocale { collate, ctype, icu: icu_locale(given("locale_provider"), given("icu_locale"))? };
        check_names(&locale)?;
        if (locale.collate.as_str(), locale.ctype.as_str(), &locale.icu) == (DEFAULT_COLLATE, DEFAULT_CTYPE, &None) {
            return Ok(None);
        }
        Ok(Some(locale))
    }
}

/// Refuses an encoding other than `UTF8`. In `SQL_ASCII`, PostgreSQL's string functions count bytes and can split a character, which UTF-8
/// storage cannot hold.
pub(super) fn check_encoding(options: &[(String, String)]) -> Result<()> {
    let given = options.iter().find(|(option, value)| option == "encoding" && !value.eq_ignore_ascii_case("default"));
    let Some((_, name)) = given else { return Ok(()) };
    let hint = match name.parse().ok().map_or_else(|| Encoding::named(name), Encoding::numbered) {
        Some(Encoding::UTF8) => return Ok(()),
        Some(Encoding::SQL_ASCII) => "Use UTF8. Text must then be valid UTF-8, and string functions count characters, not bytes.",
        _ => "Use UTF8. The server converts text for clients with another client_encoding.",
    };
    Err(SqlError::unsupported(format!("CREATE DATABASE … ENCODING = {name}")).hint(hint))
}

fn icu_locale(provider: Option<&str>, locale: Option<&str>) -> Result<Option<String>> {
    let invalid = |message: String| Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
    match (provider.map(str::to_ascii_lowercase).as_deref(), locale) {
        (None | Some("libc"), None) => Ok(None),
        (None | Some("libc"), Some(_)) => invalid("ICU locale cannot be specified unless locale provider is ICU".into()),
        (Some("icu"), None) => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "ICU locale must be specified")),
        (Some("icu"), Some(locale)) => open(locale).map(|_| Some(locale.to_owned())),
        (Some(other), _) => invalid(format!("unrecognized locale provider: {other}")),
    }
}

fn check_names(locale: &DatabaseLocale) -> Result<()> {
    for name in [&locale.collate, &locale.ctype] {
        if SystemLocale::named(name).is_none() {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("invalid locale name: \"{name}\"")));
        }
    }
    match SystemLocale::named(&locale.ctype) {
        Some(SystemLocale::Language(language)) if locale.icu.is_none() && is_turkic(&language) => {
            Err(SqlError::unsupported(format!("LC_CTYPE \"{}\", with its own cases of i,", locale.ctype))
                .hint(format!("Use LOCALE_PROVIDER icu ICU_LOCALE '{language}'.")))
        }
        _ => Ok(()),
    }
}
