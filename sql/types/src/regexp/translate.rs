//! PostgreSQL's advanced regular expressions in the syntax of the engines: word boundaries, escapes inside brackets, option letters, directors (`***=`).

use super::locale::PatternLocale;
use super::{ascii, cases};
use crate::error::{Result, SqlError, SqlState};

/// A pattern ready for an engine.
pub struct Translated {
    pub text: String,
    /// It looks around or refers back, which takes an engine that tries and goes back.
    pub backtracks: bool,
    /// It has a back-reference.
    pub refers_back: bool,
    /// Which of several matches at one place is meant depends on more than the order of the alternatives.
    pub length: Length,
}

/// The length that a whole match is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    /// Only one is possible, or the engine finds the right one by itself.
    Any,
    Longest,
    Shortest,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Options {
    pub insensitive: bool,
    pub global: bool,
    pub literal: bool,
    pub expanded: bool,
    /// `^` and `$` match at line ends.
    pub lines: bool,
    /// `.` and negated brackets stop at line ends.
    pub stop_at_newline: bool,
}

pub fn options(flags: &str) -> Result<Options> {
    with_flags(Options::default(), flags)
}

/// Applies option letters in their order.
fn with_flags(mut o: Options, flags: &str) -> Result<Options> {
    for c in flags.chars() {
        match c {
            'g' => o.global = true,
            'i' => o.insensitive = true,
            'c' => o.insensitive = false,
            'n' | 'm' => (o.lines, o.stop_at_newline) = (true, true),
            's' => (o.lines, o.stop_at_newline) = (false, false),
            'p' => (o.lines, o.stop_at_newline) = (false, true),
            'w' => (o.lines, o.stop_at_newline) = (true, false),
            'x' => o.expanded = true,
            't' => o.expanded = false,
            'q' => o.literal = true,
            'b' | 'e' => {}
            _ => return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid regular expression option: \"{c}\""))),
        }
    }
    Ok(o)
}

#[cold]
pub fn bad_pattern(what: &str) -> SqlError {
    SqlError::new(SqlState::INVALID_REGULAR_EXPRESSION, format!("invalid regular expression: {what}"))
}

/// Rewrites an advanced regular expression. Options within the pattern are added to `o`.
pub fn translate(pattern: &str, o: &mut Options) -> Result<Translated> {
    let (locale, mut pattern) = PatternLocale::of(pattern);
    let is_ascii = locale == PatternLocale::Ascii;
    if let Some(rest) = pattern.strip_prefix("***") {
        match rest.chars().next() {
            Some('=') => o.literal = true,
            Some(':') => {}
            _ => return Err(bad_pattern("quantifier operand invalid")),
        }
        pattern = &rest[1..];
    }
    if !o.literal
        && let Some(rest) = pattern.strip_prefix("(?")
        && let Some(end) = rest.find(')')
        && rest[..end].chars().all(|c| c.is_ascii_alphabetic())
        && end > 0
    {
        *o = with_flags(*o, &rest[..end]).map_err(|_| bad_pattern("invalid embedded option"))?;
        pattern = &rest[end + 1..];
    }
    if o.literal {
        let tokens = pattern.chars().map(|c| regex::escape(c.encode_utf8(&mut [0; 4])));
        let text = tokens.map(|token| replacement(&token, *o, locale).unwrap_or(token)).collect();
        return Ok(Translated { text, backtracks: false, refers_back: false, length: Length::Any });
    }
    let chars: Vec<char> = pattern.chars().collect();
    let mut out = String::with_capacity(pattern.len() + 8);
    let (mut i, mut backtracks, mut refers_back, mut unequal) = (0, false, false, false);
    // For each open parenthesis: whether it is a lookaround, inside of which groups cannot be referred to.
    let mut looking: Vec<bool> = Vec::new();
    let mut before = Before::Nothing;
    // What stands before the wanted part of `substring(… SIMILAR …)` is as short as can be, whatever it is made of.
    const SHORT: &str = "){1,1}?(";
    let short = if pattern.starts_with("^(?:") { pattern.find(SHORT).map_or(0, |at| pattern[..at].chars().count()) } else { 0 };
    while i < chars.len() {
        let next = chars.get(i + 1).copied();
        let (mut now, token_start) = (Before::Atom, out.len());
        match chars[i] {
            '\\' if matches!(next, Some('1'..='9')) && !is_octal(&chars, i) => {
                if looking.last() == Some(&true) {
                    return Err(bad_pattern("invalid backreference number"));
                }
                let group = back_reference(&chars, i)?;
                // Under `C` the engine gets the text with its ASCII letters in lower case, and must not fold the others.
                out.push_str(&format!("(?{}:\\{group})", if o.insensitive && !is_ascii { "i" } else { "" }));
                (backtracks, refers_back) = (true, true);
                i += 1 + group.to_string().len();
            }
            '\\' => i = escape(&chars, i, &mut out, locale)?,
            '[' => i = bracket(&chars, i, &mut out, *o, locale)?,
            '(' if chars[i..].starts_with(&['(', '?', '#']) => {
                i += chars[i..].iter().position(|c| *c == ')').ok_or_else(|| bad_pattern("parentheses () not balanced"))? + 1;
                now = before;
            }
            // Blanks and comments of the expanded syntax. Left out here, since the engines would leave out those within brackets too.
            c if o.expanded && c.is_whitespace() => {
                i += 1;
                now = before;
            }
            '#' if o.expanded => {
                i += chars[i..].iter().take_while(|c| **c != '\n').count();
                now = before;
            }
            '(' => {
                let special: &[&str] = &["(?:", "(?=", "(?!", "(?<=", "(?<!"];
                let begin = special.iter().find(|b| chars[i..].iter().copied().take(b.len()).eq(b.chars())).copied();
                if begin.is_none() && next == Some('?') {
                    return Err(bad_pattern("quantifier operand invalid"));
                }
                let begin = begin.unwrap_or("(");
                let looks = begin.len() > 1 && begin != "(?:";
                looking.push(looks || looking.last() == Some(&true));
                backtracks |= looks;
                out.push_str(begin);
                i += begin.len();
                now = Before::Nothing;
            }
            c @ ('|' | '^') => {
                unequal |= c == '|';
                out.push(c);
                i += 1;
                now = Before::Nothing;
            }
            c @ ('*' | '+' | '?') => {
                now = before.quantified(c == '?')?;
                out.push(c);
                i += 1;
            }
            '{' if next.is_some_and(|c| c.is_ascii_digit()) => {
                let length = chars[i..].iter().position(|c| *c == '}').ok_or_else(|| bad_pattern("braces {} not balanced"))?;
                if too_many(&chars[i + 1..i + length]) {
                    return Err(bad_pattern("invalid repetition count(s)"));
                }
                now = before.quantified(false)?;
                out.extend(&chars[i..=i + length]);
                i += length + 1;
            }
            '{' => {
                out.push_str("\\{");
                i += 1;
            }
            c => {
                if c == ')' {
                    looking.pop();
                }
                out.push(c);
                i += 1;
            }
        }
        if let Some(token) = replacement(&out[token_start..], *o, locale) {
            out.replace_range(token_start.., &token);
        }
        unequal |= now == Before::Lazy;
        if now == Before::Quantifier && before != now && i <= short && chars.get(i) != Some(&'?') {
            out.push('?');
        }
        before = now;
    }
    let length = match unequal {
        false => Length::Any,
        true if Preference(&chars).of(&mut 0) == Some(true) => Length::Shortest,
        true => Length::Longest,
    };
    if backtracks && is_ascii {
        out = ascii::with_look_around(out);
    } else if backtracks {
        // The engine that goes back knows the two kinds of word boundary as look-around.
        out = out.replace("\\b{start}", "\\b(?=\\w)").replace("\\b{end}", "\\b(?<=\\w)");
    }
    Ok(Translated { text: out, backtracks, refers_back, length })
}

/// What a translated token becomes under the options and the collation, if they change it.
fn replacement(token: &str, o: Options, locale: PatternLocale<'_>) -> Option<String> {
    let letters = o.insensitive.then(|| cases::of_letter(token, locale)).flatten();
    letters.map(|letters| format!("[{letters}]")).or_else(|| (locale == PatternLocale::Ascii).then(|| ascii::boundary(token)).flatten())
}

/// What a quantifier stands behind.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Before {
    Nothing,
    Atom,
    Quantifier,
    /// A quantifier and a question mark.
    Lazy,
}

impl Before {
    /// The state after a quantifier, which a question mark may follow and nothing else of the kind.
    fn quantified(self, question: bool) -> Result<Before> {
        match self {
            Before::Atom => Ok(Before::Quantifier),
            Before::Quantifier if question => Ok(Before::Lazy),
            _ => Err(bad_pattern("quantifier operand invalid")),
        }
    }
}

/// The group that `\\1` or `\\12` at `i` means; it must have been closed before.
fn back_reference(chars: &[char], i: usize) -> Result<usize> {
    let closed = groups_before(&chars[..i]);
    let digits: String = chars[i + 1..].iter().take(2).take_while(|c| c.is_ascii_digit()).collect();
    let two = digits.parse::<usize>().ok().filter(|n| digits.len() == 2 && *n <= closed);
    let group = two.unwrap_or(chars[i + 1] as usize - '0' as usize);
    if group <= closed { Ok(group) } else { Err(bad_pattern("invalid backreference number")) }
}

/// Whether the escape at `i` has several digits that name no group.
fn is_octal(chars: &[char], i: usize) -> bool {
    let digits: String = chars[i + 1..].iter().take(3).take_while(|c| c.is_ascii_digit()).collect();
    digits.len() > 1 && digits.parse::<usize>().is_ok_and(|n| n > groups_before(&chars[..i]))
}

/// Capturing groups that are closed within a beginning of the pattern.
fn groups_before(chars: &[char]) -> usize {
    let (mut open, mut closed, mut i) = (Vec::new(), 0, 0);
    while i < chars.len() {
        match chars[i] {
            '\\' => i += 1,
            '[' => i = skip_bracket(chars, i) - 1,
            '(' => open.push(chars.get(i + 1) != Some(&'?')),
            ')' => closed += usize::from(open.pop() == Some(true)),
            _ => {}
        }
        i += 1;
    }
    closed
}

/// The place after a bracket expression.
fn skip_bracket(chars: &[char], start: usize) -> usize {
    let mut i = start + 1 + usize::from(chars.get(start + 1) == Some(&'^'));
    i += usize::from(chars.get(i) == Some(&']'));
    while let Some(c) = chars.get(i) {
        match (c, chars.get(i + 1)) {
            (']', _) => return i + 1,
            ('\\', _) => i += 2,
            ('[', Some(mark @ (':' | '.' | '='))) => {
                i += 2;
                while i < chars.len() && !(chars[i] == *mark && chars.get(i + 1) == Some(&']')) {
                    i += 1;
                }
                i += 2;
            }
            _ => i += 1,
        }
    }
    chars.len()
}

/// Whether a pattern wants its whole match short: as the first quantified part of it that wants anything; with alternatives always long.
struct Preference<'a>(&'a [char]);

impl Preference<'_> {
    fn of(&self, i: &mut usize) -> Option<bool> {
        let first = self.branch(i);
        let mut several = false;
        while self.0.get(*i) == Some(&'|') {
            *i += 1;
            self.branch(i);
            several = true;
        }
        if several { Some(false) } else { first }
    }
    fn branch(&self, i: &mut usize) -> Option<bool> {
        let mut wants = None;
        while let Some(c) = self.0.get(*i) {
            let mut own = None;
            match c {
                '|' | ')' => break,
                '\\' => *i += 2,
                '[' => *i = skip_bracket(self.0, *i),
                '(' => {
                    let looks = self.0.get(*i + 1) == Some(&'?') && self.0.get(*i + 2) != Some(&':');
                    *i += if self.0.get(*i + 1) == Some(&'?') { 3 } else { 1 };
                    own = self.of(i).filter(|_| !looks);
                    *i += 1;
                }
                _ => *i += 1,
            }
            wants = wants.or(self.quantifier(i, own));
        }
        wants
    }
    /// What an atom wants with its quantifier.
    fn quantifier(&self, i: &mut usize, own: Option<bool>) -> Option<bool> {
        let fixed = match self.0.get(*i) {
            Some('*' | '+' | '?') => {
                *i += 1;
                false
            }
            Some('{') if self.0.get(*i + 1).is_some_and(char::is_ascii_digit) => {
                let end = self.0[*i..].iter().position(|c| *c == '}').map_or(self.0.len(), |n| *i + n + 1);
                let fixed = !self.0[*i..end].contains(&',');
                *i = end;
                fixed
            }
            _ => return own,
        };
        let lazy = self.0.get(*i) == Some(&'?');
        *i += usize::from(lazy);
        if fixed { own } else { Some(lazy) }
    }
}

/// A backslash outside brackets; answers where to go on.
fn escape(chars: &[char], i: usize, out: &mut String, locale: PatternLocale<'_>) -> Result<usize> {
    let Some(c) = chars.get(i + 1) else { return Err(bad_pattern("invalid escape \\ sequence")) };
    if let Some(class) = locale.shorthand(*c) {
        out.push_str(&class);
        return Ok(i + 2);
    }
    match c {
        'm' => out.push_str("\\b{start}"),
        'M' => out.push_str("\\b{end}"),
        'y' => out.push_str("\\b"),
        'Y' => out.push_str("\\B"),
        'Z' => out.push_str("\\z"),
        'A' => out.push_str("\\A"),
        'a' | 'f' | 'n' | 'r' | 't' | 'v' => {
            out.push('\\');
            out.push(*c);
        }
        'b' => out.push_str("\\x08"),
        'B' => out.push_str("\\\\"),
        'e' => out.push_str("\\x1b"),
        '0'..='7' if *c == '0' || matches!(chars.get(i + 2), Some('0'..='7')) => {
            let digits: String = chars[i + 1..].iter().take(if *c > '3' { 2 } else { 3 }).take_while(|d| matches!(d, '0'..='7')).collect();
            let code = u32::from_str_radix(&digits, 8).unwrap_or(0);
            out.push_str(&format!("\\x{{{code:x}}}"));
            return Ok(i + 1 + digits.len());
        }
        'u' | 'U' | 'x' => {
            let most = match c {
                'u' => 4,
                'U' => 8,
                _ => 255,
            };
            let digits: String = chars[i + 2..].iter().take(most).take_while(|d| d.is_ascii_hexdigit()).collect();
            if digits.is_empty() || (most < 255 && digits.len() < most) {
                return Err(bad_pattern("invalid escape \\ sequence"));
            }
            out.push_str(&format!("\\x{{{digits}}}"));
            return Ok(i + 2 + digits.len());
        }
        // Within brackets; outside of them it refers back.
        '1'..='9' => return Err(bad_pattern("invalid escape \\ sequence")),
        c if c.is_ascii_alphabetic() => return Err(bad_pattern("invalid escape \\ sequence")),
        c => out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4]))),
    }
    Ok(i + 2)
}

/// A bracket expression; answers where to go on.
fn bracket(chars: &[char], start: usize, out: &mut String, o: Options, locale: PatternLocale<'_>) -> Result<usize> {
    let rest: String = chars[start..].iter().take(7).collect();
    for (special, becomes) in [("[[:<:]]", "\\b{start}"), ("[[:>:]]", "\\b{end}")] {
        if rest == special {
            out.push_str(becomes);
            return Ok(start + 7);
        }
    }
    let is_negated = chars.get(start + 1) == Some(&'^');
    let (mut i, mut tokens) = (start + 1 + usize::from(is_negated), Vec::new());
    loop {
        let mut token = String::new();
        match chars.get(i) {
            None => return Err(bad_pattern("brackets [] not balanced")),
            Some(']') if !tokens.is_empty() => break,
            Some('[') if matches!(chars.get(i + 1), Some(':' | '.' | '=')) => i = named_member(chars, i, &mut token, o, locale)?,
            Some('\\') => i = escape(chars, i, &mut token, locale)?,
            Some('-') => {
                // A dash between two characters is a range; elsewhere it stands for itself.
                let range = !tokens.is_empty() && chars.get(i + 1).is_some_and(|c| *c != ']');
                token.push_str(if range { "-" } else { "\\-" });
                i += 1;
            }
            Some(c) => {
                if matches!(c, '[' | ']' | '&' | '~' | '^') {
                    token.push('\\');
                }
                token.push(*c);
                i += 1;
            }
        }
        tokens.push(token);
    }
    let negation = match (is_negated, o.stop_at_newline) {
        (false, _) => "",
        (true, false) => "^",
        (true, true) => "^\\n",
    };
    let members = if o.insensitive { cases::of_members(&tokens, locale) } else { tokens.concat() };
    out.push_str(&format!("[{negation}{members}]"));
    Ok(i + 1)
}

/// `[:class:]`, `[.c.]` or `[=c=]` in a bracket expression; answers where to go on.
fn named_member(chars: &[char], i: usize, out: &mut String, o: Options, locale: PatternLocale<'_>) -> Result<usize> {
    const CLASSES: &[&str] =
        &["alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "xdigit", "word"];
    let mark = chars[i + 1];
    let close = (i + 2..chars.len().saturating_sub(1)).find(|&k| chars[k] == mark && chars[k + 1] == ']');
    let close = close.ok_or_else(|| bad_pattern("brackets [] not balanced"))?;
    let name: String = chars[i + 2..close].iter().collect();
    if mark != ':' {
        out.push_str(&regex::escape(&name));
        return Ok(close + 2);
    }
    let name = match name.as_str() {
        "lower" | "upper" if o.insensitive => "alpha",
        name if CLASSES.contains(&name) => name,
        _ => return Err(bad_pattern("invalid character class")),
    };
    match locale.class(name) {
        Some(members) => out.push_str(members),
        None => out.push_str(&format!("[:{name}:]")),
    }
    Ok(close + 2)
}

/// Whether a bound of a `{m,n}` is above PostgreSQL's limit.
fn too_many(bounds: &[char]) -> bool {
    const REPETITIONS_MAX: u32 = 255;
    let text: String = bounds.iter().collect();
    text.split(',').any(|n| !n.is_empty() && n.parse::<u32>().map_or(true, |n| n > REPETITIONS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_length_that_a_pattern_wants() {
        let case = |pattern: &str| translate(pattern, &mut Options::default()).map(|t| t.length).map_err(|e| e.message);
        assert_eq!(case("a*b"), Ok(Length::Any));
        assert_eq!(case("a*?b*"), Ok(Length::Shortest));
        assert_eq!(case("a*b*?"), Ok(Length::Longest));
        assert_eq!(case("(a|ab)c"), Ok(Length::Longest));
        assert_eq!(case("(?:a+?|b)"), Ok(Length::Longest));
        assert_eq!(case("x{2}?y+?"), Ok(Length::Shortest));
        assert_eq!(case("[|]a*"), Ok(Length::Any));
        assert_eq!(case("a**"), Err("invalid regular expression: quantifier operand invalid".into()));
        assert_eq!(case("(a)(?=\\1)"), Err("invalid regular expression: invalid backreference number".into()));
        assert_eq!(case("(a)\\2"), Err("invalid regular expression: invalid backreference number".into()));
    }
}
