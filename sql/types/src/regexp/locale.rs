//! The collation of a regular expression or an `ILIKE` pattern, which decides what letters, digits and cases are.
//!
//! The planner puts it before the pattern, between two NUL characters. So it reaches leaseholders and trigram indexes with the pattern,
//! and a client cannot write it: no text contains NUL.

/// Encloses the name of the locale.
const MARK: char = '\0';

/// The character rules of a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternLocale<'a> {
    /// The default collation.
    Default,
    /// `C` or `POSIX`: only ASCII has letters, digits and cases.
    Ascii,
    /// A collation of ICU, with its locale.
    Icu(&'a str),
}

impl<'a> PatternLocale<'a> {
    /// The name of [`PatternLocale::Ascii`] in a mark. It is no locale of ICU.
    pub const ASCII_NAME: &'static str = "C";

    /// The pattern with the mark of a locale.
    pub fn mark(name: &str, pattern: &str) -> String {
        format!("{MARK}{name}{MARK}{pattern}")
    }

    /// The locale of a pattern, and the pattern without its mark.
    pub fn of(pattern: &'a str) -> (Self, &'a str) {
        match pattern.strip_prefix(MARK).and_then(|rest| rest.split_once(MARK)) {
            Some((Self::ASCII_NAME, pattern)) => (Self::Ascii, pattern),
            Some((locale, pattern)) => (Self::Icu(locale), pattern),
            None => (Self::Default, pattern),
        }
    }

    /// The text of a pattern, or of an array of patterns, as the client wrote it.
    pub fn without_marks(text: &str) -> String {
        text.split(MARK).step_by(2).collect()
    }

    /// The members of the class `[:name:]`; `None` if it has only those of ASCII.
    pub(super) fn class(self, name: &str) -> Option<&'static str> {
        match (self, name) {
            (_, "cntrl") => Some("\\p{Cc}"),
            (Self::Ascii, _) => None,
            (Self::Default, _) => default_class(name),
            (Self::Icu(_), _) => icu_class(name),
        }
    }

    /// The class of `\d`, `\s`, `\w` or their negations; `None` for other letters.
    pub(super) fn shorthand(self, letter: char) -> Option<String> {
        let name = match letter.to_ascii_lowercase() {
            'd' => "digit",
            's' => "space",
            'w' => "word",
            _ => return None,
        };
        let members = self.class(name).map_or_else(|| format!("[:{name}:]"), str::to_owned);
        Some(format!("[{}{members}]", if letter.is_ascii_uppercase() { "^" } else { "" }))
    }
}

/// The C library knows no digits outside ASCII, and counts those of other scripts as letters.
fn default_class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alnum" => "\\p{Alphabetic}\\p{Nd}",
        "alpha" => "\\p{Alphabetic}[\\p{Nd}--0-9]",
        "graph" => "[^\\s\\p{Cc}]",
        "print" => "\\P{Cc}",
        "punct" => "[^\\s\\p{Cc}\\p{Alphabetic}\\p{Nd}]",
        "lower" => "\\p{Lowercase}",
        "upper" => "\\p{Uppercase}",
        "space" => "\\s",
        "word" => "\\p{Alphabetic}\\p{Nd}_",
        _ => return None,
    })
}

/// ICU goes by general categories.
fn icu_class(name: &str) -> Option<&'static str> {
    Some(match name {
        "alnum" => "\\p{L}\\p{Nd}",
        "alpha" => "\\p{L}",
        "digit" => "\\p{Nd}",
        "graph" => "\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}\\p{Co}",
        "print" => "\\P{C}",
        "punct" => "\\p{P}",
        "lower" => "\\p{Ll}",
        "upper" => "\\p{Lu}",
        "space" => "\\s[\\x1c-\\x1f]",
        "word" => "\\p{L}\\p{Nd}_",
        _ => return None,
    })
}
