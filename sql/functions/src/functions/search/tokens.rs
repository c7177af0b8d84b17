//! A text cut into tokens as PostgreSQL's default parser does it: words and numbers, and what is more than one word to the eye: hosts, addresses, files, versions.
//!
//! A compound comes first as a whole and then in parts, so that both are found: `state-of-the-art`, `example.com/index.html`.

use crate::types::case::has_ascii_letters;

/// What a token is; the numbers are those of `ts_token_type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    AsciiWord = 1,
    Word,
    NumberWord,
    Email,
    Url,
    Host,
    Scientific,
    Version,
    CompoundNumberPart,
    CompoundPart,
    CompoundAsciiPart,
    Blank,
    Tag,
    Protocol,
    NumberCompound,
    AsciiCompound,
    Compound,
    UrlPath,
    File,
    Float,
    Int,
    Unsigned,
    Entity,
}

/// Number, alias and description of each kind, as `ts_token_type` lists them.
pub(super) const KINDS: [(Kind, &str, &str); 23] = [
    (Kind::AsciiWord, "asciiword", "Word, all ASCII"),
    (Kind::Word, "word", "Word, all letters"),
    (Kind::NumberWord, "numword", "Word, letters and digits"),
    (Kind::Email, "email", "Email address"),
    (Kind::Url, "url", "URL"),
    (Kind::Host, "host", "Host"),
    (Kind::Scientific, "sfloat", "Scientific notation"),
    (Kind::Version, "version", "Version number"),
    (Kind::CompoundNumberPart, "hword_numpart", "Hyphenated word part, letters and digits"),
    (Kind::CompoundPart, "hword_part", "Hyphenated word part, all letters"),
    (Kind::CompoundAsciiPart, "hword_asciipart", "Hyphenated word part, all ASCII"),
    (Kind::Blank, "blank", "Space symbols"),
    (Kind::Tag, "tag", "XML tag"),
    (Kind::Protocol, "protocol", "Protocol head"),
    (Kind::NumberCompound, "numhword", "Hyphenated word, letters and digits"),
    (Kind::AsciiCompound, "asciihword", "Hyphenated word, all ASCII"),
    (Kind::Compound, "hword", "Hyphenated word, all letters"),
    (Kind::UrlPath, "url_path", "URL path"),
    (Kind::File, "file", "File or path name"),
    (Kind::Float, "float", "Decimal notation"),
    (Kind::Int, "int", "Signed integer"),
    (Kind::Unsigned, "uint", "Unsigned integer"),
    (Kind::Entity, "entity", "XML entity"),
];

impl Kind {
    /// Whether a headline counts it as a word.
    pub fn is_word(self) -> bool {
        !matches!(self, Kind::Blank | Kind::Tag | Kind::Url | Kind::AsciiCompound | Kind::Compound | Kind::NumberCompound)
    }
    /// Whether a headline may end with it.
    pub fn may_end(self) -> bool {
        use Kind::{Entity, Float, Int, Protocol, Scientific, Unsigned, Version};
        self.is_word() && !matches!(self, Scientific | Version | Float | Int | Unsigned | Protocol | Entity)
    }
}

/// A token and its text.
pub(super) type Token<'a> = (Kind, &'a str);

fn count(text: &str, keep: impl Fn(char) -> bool) -> usize {
    text.char_indices().find(|(_, c)| !keep(*c)).map_or(text.len(), |(i, _)| i)
}

/// Under `LC_CTYPE 'C'`, PostgreSQL's parser takes every character outside ASCII for a letter.
fn is_letter(c: char) -> bool {
    c.is_alphabetic() || !c.is_ascii() && (!c.is_alphanumeric() && unicode_normalization::char::is_combining_mark(c) || has_ascii_letters())
}

fn is_digit(c: char) -> bool {
    c.is_numeric() && (c.is_ascii() || !has_ascii_letters())
}

fn is_word(c: char) -> bool {
    is_letter(c) || c.is_numeric()
}

/// Labels with dots between them, the last one of at least two letters; perhaps a port.
fn host(text: &str) -> Option<usize> {
    let end = count(text, |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let mut name = &text[..end];
    loop {
        name = name.trim_end_matches(['.', '-', '_']);
        let (head, last) = name.rsplit_once('.')?;
        let domain = last.len() >= 2 && last.bytes().all(|b| b.is_ascii_alphabetic());
        let labels = head.split('.').all(|l| !l.is_empty() && !l.starts_with(['-', '_']) && !l.ends_with(['-', '_']));
        if domain && labels {
            break;
        }
        name = head;
    }
    let port = text[name.len()..].strip_prefix(':').map_or(0, |p| count(p, |c| c.is_ascii_digit()));
    Some(name.len() + if port > 0 { port + 1 } else { 0 })
}

fn email(text: &str) -> Option<usize> {
    let local = count(text, |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'));
    let domain = text[local..].strip_prefix('@')?;
    let end = host(domain)?;
    (local > 0).then(|| local + 1 + domain[..end].split(':').next().unwrap_or_default().len())
}

/// A path, which a slash or a dot within a name gives away.
fn file(text: &str) -> Option<usize> {
    let mut end = count(text, |c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | '/' | '~'));
    while end > 0 && text[..end].ends_with(['.', '/', '~']) {
        end -= 1;
    }
    let name = &text[..end];
    let parts = name.contains('/') || name.contains('.') && name.starts_with(|c: char| c.is_ascii_alphabetic());
    (parts && !name.contains("//") && name.contains(|c: char| c.is_ascii_alphanumeric())).then_some(end)
}

/// A number, with a sign or without.
fn number(text: &str) -> Option<(Kind, usize)> {
    let sign = usize::from(text.starts_with(['-', '+']));
    let digits = |at: usize| count(&text[at..], |c| c.is_ascii_digit());
    let mut end = sign + digits(sign);
    if end == sign {
        return None;
    }
    let mut kind = if sign > 0 { Kind::Int } else { Kind::Unsigned };
    let mut dots = 0;
    while text[end..].starts_with('.') && digits(end + 1) > 0 {
        end += 1 + digits(end + 1);
        dots += 1;
    }
    if dots == 1 {
        kind = Kind::Float;
    } else if dots > 1 {
        return Some((Kind::Version, end));
    }
    if text[end..].starts_with(['e', 'E']) {
        let at = end + 1 + usize::from(text[end + 1..].starts_with(['-', '+']));
        if digits(at) > 0 {
            end = at + digits(at);
            kind = Kind::Scientific;
        }
    }
    Some((kind, end))
}

/// `<b class="x">`, `</b>`, `<br/>`, `<!-- … -->`, `<?xml …>`, `<!DOCTYPE …>`
fn tag(text: &str) -> Option<usize> {
    if let Some(comment) = text.strip_prefix("<!--") {
        return comment.find("-->").map(|end| end + 7);
    }
    let declaration = ["<?x", "<!D", "<!d"].into_iter().find_map(|start| text.strip_prefix(start));
    let rest = match declaration {
        Some(rest) => rest,
        None => {
            let rest = &text[tag_start(text)?.len()..];
            if rest.starts_with("/>") {
                return Some(text.len() - rest.len() + 2);
            }
            Some(rest).filter(|rest| rest.starts_with(ends_tag_name))?
        }
    };
    attributes(rest).map(|length| text.len() - rest.len() + length)
}

/// `<b` or `</b`
fn tag_start(text: &str) -> Option<&str> {
    let inner = text.strip_prefix('<')?;
    let name = inner.strip_prefix('/').unwrap_or(inner);
    let may_begin = name.starts_with(|c: char| c.is_ascii_alphabetic()) || inner.starts_with([':', '_']);
    let length = count(name, |c| is_word(c) || matches!(c, ':' | '_' | '.' | '-'));
    may_begin.then(|| &text[..text.len() - name.len() + length])
}

fn ends_tag_name(c: char) -> bool {
    c == '>' || c.is_whitespace()
}

/// The rest of a tag, with its `>`. Outside quotes only a few signs may stand in it; with any other, the text is no tag.
fn attributes(text: &str) -> Option<usize> {
    let mut quote = None;
    let mut chars = text.char_indices();
    while let Some((i, c)) = chars.next() {
        match (c, quote) {
            ('\\', Some(_)) => _ = chars.next(),
            (c, Some(open)) => quote = Some(open).filter(|open| *open != c),
            ('"' | '\'', None) => quote = Some(c),
            ('>', None) => return Some(i + 1),
            (c, None) if c.is_ascii_alphanumeric() || c.is_whitespace() || "=-_#/:.&?%~".contains(c) => {}
            (_, None) => return None,
        }
    }
    None
}

/// Whether the text begins a script or a style sheet (true), or ends one (false). What stands in those has no words.
fn switches_code(text: &str) -> Option<bool> {
    let start = tag_start(text).filter(|start| text[start.len()..].starts_with(ends_tag_name))?;
    let switches = [("<script", true), ("<style", true), ("</script", false), ("</style", false)];
    switches.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(start)).map(|(_, begins)| begins)
}

fn entity(text: &str) -> Option<usize> {
    let name = text.strip_prefix('&')?;
    let numeric = name.strip_prefix('#');
    let body = numeric.unwrap_or(name);
    let end = count(body, |c| c.is_ascii_alphanumeric());
    let start_fits = numeric.is_some() || body.starts_with(|c: char| c.is_ascii_alphabetic());
    (end > 0 && start_fits && body[end..].starts_with(';')).then(|| text.len() - body.len() + end + 1)
}

fn word_kind(word: &str, ascii: Kind, letters: Kind, mixed: Kind) -> Kind {
    if word.contains(is_digit) {
        mixed
    } else if word.is_ascii() {
        ascii
    } else {
        letters
    }
}

/// Words with hyphens between them, each beginning with a letter (or with digits that a letter follows).
fn compound(text: &str) -> Option<usize> {
    let mut end = count(text, is_word);
    let mut parts = 1;
    while let Some(rest) = text[end..].strip_prefix('-') {
        let length = count(rest, is_word);
        if !rest[..length].contains(is_letter) {
            break;
        }
        end += 1 + length;
        parts += 1;
    }
    (parts > 1).then_some(end)
}

/// Goes through the tokens of a text. Blanks and signs come as tokens, too, since headlines show them.
///
/// # Errors
/// Those of `take`.
pub(super) fn tokens<'a, E>(text: &'a str, take: &mut dyn FnMut(Token<'a>) -> Result<(), E>) -> Result<(), E> {
    let (mut at, mut blank) = (0, 0);
    let mut after_protocol = false;
    let mut is_in_code = false;
    while let Some(c) = text[at..].chars().next() {
        let rest = &text[at..];
        if c == '<' {
            is_in_code = switches_code(rest).unwrap_or(is_in_code);
        }
        let found = if is_in_code && c != '<' { None } else { token(rest, c, after_protocol) };
        let Some(found) = found else {
            at += c.len_utf8();
            continue;
        };
        if blank < at {
            take((Kind::Blank, &text[blank..at]))?;
        }
        let (kind, length) = found;
        after_protocol = kind == Kind::Protocol;
        let whole = &rest[..length];
        match kind {
            Kind::Url => {
                let end = host(whole).unwrap_or(length);
                take((kind, whole))?;
                take((Kind::Host, &whole[..end]))?;
                take((Kind::UrlPath, &whole[end..]))?;
            }
            Kind::Compound | Kind::AsciiCompound | Kind::NumberCompound => {
                take((kind, whole))?;
                for (i, part) in whole.split('-').enumerate() {
                    if i > 0 {
                        take((Kind::Blank, "-"))?;
                    }
                    take((word_kind(part, Kind::CompoundAsciiPart, Kind::CompoundPart, Kind::CompoundNumberPart), part))?;
                }
            }
            _ => take((kind, whole))?,
        }
        at += length;
        blank = at;
    }
    if blank < at { take((Kind::Blank, &text[blank..])) } else { Ok(()) }
}

/// The token that begins here; None: a character that is none.
fn token(rest: &str, first: char, after_protocol: bool) -> Option<(Kind, usize)> {
    match first {
        '<' => return tag(rest).map(|n| (Kind::Tag, n)),
        '&' => return entity(rest).map(|n| (Kind::Entity, n)),
        '-' | '+' => return number(rest),
        '/' | '~' | '.' => {
            let path = rest.trim_start_matches(['.', '~']).starts_with('/');
            return file(rest).filter(|_| path).map(|n| (Kind::File, n));
        }
        c if !is_word(c) => return None,
        _ => {}
    }
    let plain = count(rest, is_word);
    if first.is_ascii_alphanumeric() {
        if rest[plain..].starts_with("://") && rest[..plain].is_ascii() {
            return Some((Kind::Protocol, plain + 3));
        }
        if let Some(n) = email(rest) {
            return Some((Kind::Email, n));
        }
        if let Some(n) = host(rest) {
            let path = count(&rest[n..], |c| !c.is_whitespace() && !matches!(c, '"' | '<' | '>' | '\'' | '`'));
            if rest[n..].starts_with('/') && path > 1 {
                return Some((Kind::Url, n + path));
            }
            // A path may begin like a host; a slash alone is none.
            if path == 1 && rest[n..].starts_with('/') || !rest[n..].starts_with('/') && !rest[n..].starts_with(is_letter) {
                return Some((Kind::Host, n));
            }
        }
        if let Some(n) = file(rest).filter(|n| !after_protocol && *n > plain && !rest[..plain].bytes().all(|b| b.is_ascii_digit()))
            && (rest[plain..].starts_with('/') || rest[plain..].starts_with('.'))
        {
            return Some((Kind::File, n));
        }
        if let Some((kind, n)) = number(rest)
            && !rest[n..].starts_with(is_letter)
        {
            return Some((kind, n));
        }
    }
    if (!first.is_numeric() || rest[..plain].contains(is_letter))
        && let Some(n) = compound(rest)
    {
        return Some((word_kind(&rest[..n], Kind::AsciiCompound, Kind::Compound, Kind::NumberCompound), n));
    }
    Some((word_kind(&rest[..plain], Kind::AsciiWord, Kind::Word, Kind::NumberWord), plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_fall_apart_as_in_postgresql() {
        let case = |text: &str| {
            let mut out = Vec::new();
            let _: Result<(), ()> = tokens(text, &mut |(kind, t)| {
                if kind != Kind::Blank {
                    out.push(format!("{}:{t}", KINDS[kind as usize - 1].1));
                }
                Ok(())
            });
            out.join(" ")
        };
        assert_eq!(case("The fat-cat sat."), "asciiword:The asciihword:fat-cat hword_asciipart:fat hword_asciipart:cat asciiword:sat");
        assert_eq!(
            case("http://example.com/a?b=1 x"),
            "protocol:http:// url:example.com/a?b=1 host:example.com url_path:/a?b=1 asciiword:x"
        );
        assert_eq!(case("http://example.com/ x"), "protocol:http:// host:example.com asciiword:x");
        assert_eq!(
            case("joe@example.com, 1.5 -7 3.2.1 12e-3 5mm"),
            "email:joe@example.com float:1.5 int:-7 version:3.2.1 sfloat:12e-3 numword:5mm"
        );
        assert_eq!(case("/usr/local/lib and/or foo_bar über"), "file:/usr/local/lib file:and/or asciiword:foo asciiword:bar word:über");
        assert_eq!(case("<b title=\"x>y\">bold</b> &amp; end"), "tag:<b title=\"x>y\"> asciiword:bold tag:</b> entity:&amp; asciiword:end");
    }
}
