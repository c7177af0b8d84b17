//! Files of rules, cut into lines and fields as PostgreSQL cuts them.
//!
//! Fields stand between blanks, and may hold several values with commas between them. `#` begins a comment, `"…"` takes a value's special meaning away, a backslash at the
//! end of a line goes on in the next one, and `@file` stands for the values in that file.

use std::path::Path;

use meridian_sql::error::SqlError;
use meridian_sql::regexp;

/// The longest name that is matched against a regular expression. It has room for any email address.
const MATCHED_BYTES_MAX: usize = 256;

/// Files within files.
const DEPTH_MAX: usize = 10;

/// A value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    pub text: String,
    /// It stands for itself, whatever it says.
    pub quoted: bool,
}

impl Value {
    /// Whether it is this word of the file's language.
    pub(crate) fn is_word(&self, word: &str) -> bool {
        !self.quoted && self.text == word
    }

    /// The regular expression of a value that begins with a slash. Quotes do not take that meaning away: a pattern with a comma needs them.
    pub(crate) fn pattern(&self) -> Option<&str> {
        self.text.strip_prefix('/')
    }

    /// Refuses a regular expression that does not compile.
    pub(crate) fn check_pattern(&self) -> Result<(), String> {
        let Some(pattern) = self.pattern() else { return Ok(()) };
        let compiled = regexp::compile(pattern, regexp::Options::default());
        compiled.map(drop).map_err(|error| pattern_error(pattern, &error))
    }

    /// Whether the value is this name, or a regular expression that matches a part of it.
    /// An error: the name is too long, or the expression too complex.
    pub(crate) fn matches(&self, name: &str) -> Result<bool, String> {
        let Some(pattern) = self.pattern() else { return Ok(self.text == name) };
        // Nothing cancels a search before the login, and with back-references its time grows much faster than the name.
        if name.len() > MATCHED_BYTES_MAX {
            return Err(format!("a name of more than {MATCHED_BYTES_MAX} bytes is not matched against \"{pattern}\""));
        }
        let compiled = regexp::compile(pattern, regexp::Options::default());
        compiled.and_then(|compiled| compiled.is_match(name)).map_err(|error| pattern_error(pattern, &error))
    }
}

fn pattern_error(pattern: &str, error: &SqlError) -> String {
    format!("invalid regular expression \"{pattern}\": {}", error.message.trim_start_matches("invalid regular expression: "))
}

/// The values of a field.
pub type Field = Vec<Value>;

/// A line that is not empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Line {
    /// From 1.
    pub number: usize,
    /// Its fields, or what is wrong with it.
    pub fields: Result<Vec<Field>, String>,
}

/// The lines of a text. Files that it names are looked for in `dir`.
pub(crate) fn lines(text: &str, dir: &Path) -> Vec<Line> {
    lines_within(text, dir, 0)
}

fn lines_within(text: &str, dir: &Path, depth: usize) -> Vec<Line> {
    let mut all = Vec::new();
    let mut physical = text.lines().enumerate();
    while let Some((at, line)) = physical.next() {
        let mut whole = line.to_owned();
        while whole.ends_with('\\') {
            whole.pop();
            match physical.next() {
                Some((_, more)) => whole.push_str(more),
                None => break,
            }
        }
        let fields = fields(&whole, dir, depth);
        if fields.as_ref().is_ok_and(Vec::is_empty) {
            continue;
        }
        all.push(Line { number: at + 1, fields });
    }
    all
}

fn fields(line: &str, dir: &Path, depth: usize) -> Result<Vec<Field>, String> {
    let mut all = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        let mut field = Field::new();
        loop {
            let (value, after) = value(rest)?;
            rest = after;
            match value {
                Some(Value { text, quoted: false }) if text.len() > 1 && text.starts_with('@') => {
                    field.extend(file(&text[1..], dir, depth)?)
                }
                Some(value) => field.push(value),
                None => {}
            }
            match rest.strip_prefix(',') {
                Some(more) if !more.trim_start().is_empty() && !more.trim_start().starts_with('#') => rest = more.trim_start(),
                Some(_) => rest = "",
                None => break,
            }
            if rest.is_empty() {
                break;
            }
        }
        // A rule with an empty field would match no client, even if it is meant to reject some.
        if field.is_empty() {
            return Err(format!("field {} has no values: it is a lone comma, or names an empty file", all.len() + 1));
        }
        all.push(field);
        rest = rest.trim_start();
    }
    Ok(all)
}

/// The first value of a text that begins with one, and what follows.
fn value(text: &str) -> Result<(Option<Value>, &str), String> {
    let mut value = Value { text: String::new(), quoted: false };
    let (mut inside, mut was_quote) = (false, false);
    let mut end = text.len();
    for (at, c) in text.char_indices() {
        match c {
            '"' => {
                // "" within quotes is one.
                if was_quote && !inside {
                    value.text.push('"');
                }
                inside = !inside;
                value.quoted |= at == 0;
                was_quote = !inside;
                continue;
            }
            c if !inside && (c.is_whitespace() || c == ',' || c == '#') => {
                end = at;
                break;
            }
            c => value.text.push(c),
        }
        was_quote = false;
    }
    if inside {
        return Err("unterminated quoted string".into());
    }
    let is_value = !value.text.is_empty() || value.quoted;
    Ok((is_value.then_some(value), &text[end..]))
}

fn file(name: &str, dir: &Path, depth: usize) -> Result<Vec<Value>, String> {
    let path = dir.join(name);
    if depth >= DEPTH_MAX {
        return Err(format!("could not open file \"{}\": maximum nesting depth exceeded", path.display()));
    }
    let text = std::fs::read_to_string(&path)
        .map_err(|error| format!("could not open secondary authentication file \"@{name}\" as \"{}\": {error}", path.display()))?;
    let mut values = Vec::new();
    for line in lines_within(&text, path.parent().unwrap_or(dir), depth + 1) {
        let fields = line.fields.map_err(|why| format!("{}:{}: {why}", path.display(), line.number))?;
        values.extend(fields.into_iter().flatten());
    }
    Ok(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(usize, Vec<Vec<String>>)> {
        let shown = |value: &Value| if value.quoted { format!("<{}>", value.text) } else { value.text.clone() };
        let fields = |line: &Line| line.fields.clone().unwrap().iter().map(|field| field.iter().map(shown).collect()).collect();
        lines(text, Path::new("/nowhere")).iter().map(|line| (line.number, fields(line))).collect()
    }

    #[test]
    fn fields_are_cut_as_postgresql_does() {
        let text = "# nothing\n\nhost a,b \"all\", c  10.0.0.0/8 \\\n  reject # why\nhostssl \"two words\" \"say \"\"no\"\"\" x,\n";
        let field = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect::<Vec<_>>();
        assert_eq!(
            read(text),
            [
                (3, vec![field(&["host"]), field(&["a", "b"]), field(&["<all>", "c"]), field(&["10.0.0.0/8"]), field(&["reject"])]),
                (5, vec![field(&["hostssl"]), field(&["<two words>"]), field(&["<say \"no\">"]), field(&["x"])]),
            ]
        );
    }

    #[test]
    fn a_file_that_is_not_there_is_an_error_of_its_line() {
        let line = &lines("\nhost @databases all all reject", Path::new("/nowhere"))[0];
        assert!(line.number == 2 && line.fields.as_ref().is_err_and(|why| why.contains("/nowhere/databases")), "{line:?}");
    }
}
