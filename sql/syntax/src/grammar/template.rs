//! Statement normalization: the template of a statement is its text with parameters in place of literals.
//!
//! ```text
//!   UPDATE t SET a = a + -5 WHERE name = 'it''s'     →     UPDATE t SET a = a + $1 WHERE name = $2     with -5 and it's
//! ```
//! One pass over the bytes, so that texts which differ only in their literals are known by one key before anything is parsed. It knows the plain ways of writing a
//! statement and leaves all others alone: comments, parameters, several statements, literals with a letter in front. What the template says, as a statement with
//! parameters, need not be what the text says (`ORDER BY 1`): the caller has to check.

use std::ops::Range;

use super::literals;
use crate::types::DataType;

/// Behind these words begins an expression. Behind any other word a literal is a part of what the statement is: `LIMIT 10`, `ORDER BY 1`, `date '2020-01-01'`.
const BEFORE_EXPRESSIONS: &[&str] = &[
    "all",
    "and",
    "between",
    "case",
    "distinct",
    "else",
    "escape",
    "for",
    "from",
    "having",
    "ilike",
    "is",
    "like",
    "not",
    "on",
    "or",
    "returning",
    "select",
    "then",
    "to",
    "when",
    "where",
];
/// Types whose names go on in parentheses: what stands there is no value.
const WITH_MODIFIERS: &[&str] = &[
    "bit",
    "char",
    "character",
    "decimal",
    "dec",
    "float",
    "interval",
    "numeric",
    "time",
    "timestamp",
    "timestamptz",
    "timetz",
    "varbit",
    "varchar",
    "varying",
];

/// Longer texts, and those with more literals, have no template: they are seldom sent again.
const TEXT_BYTES_MAX: usize = 4096;
const LITERALS_MAX: usize = u64::BITS as usize;

/// A text without its literals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template {
    /// With `$1`, `$2`, … where they stood.
    pub text: String,
    /// In their order.
    pub literals: Vec<Literal>,
    /// Those whose sign matters to what the statement is, a bit for each: a cast binds more tightly than a sign, and `ORDER BY a, 2` names a column where `ORDER BY a, -2`
    /// does not.
    pub signs: u64,
}

/// A literal with the type that it has by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Literal {
    /// A whole number, if it fits.
    Int4(i32),
    /// A larger one.
    Int8(i64),
    /// Any other number.
    Numeric(String),
    /// Between quotes: it has the type that its place wants.
    Untyped(String),
}

impl Literal {
    fn number(text: &str) -> Literal {
        if let Ok(number) = text.parse() {
            return Literal::Int4(number);
        }
        text.parse().map_or_else(|_| Literal::Numeric(text.to_owned()), Literal::Int8)
    }

    /// Its type, if it has one by itself.
    pub fn ty(&self) -> Option<DataType> {
        match self {
            Literal::Int4(_) => Some(DataType::INT4),
            Literal::Int8(_) => Some(DataType::INT8),
            Literal::Numeric(_) => Some(DataType::NUMERIC),
            Literal::Untyped(_) => None,
        }
    }
}

impl Template {
    /// The template of a text that is one SELECT, INSERT, UPDATE or DELETE.
    pub fn of(text: &str) -> Option<Template> {
        if !begins_with(text, &["select", "insert", "update", "delete"]) {
            return None;
        }
        let mut reader = Reader {
            text,
            at: 0,
            copied: 0,
            last: b' ',
            word: 0..0,
            in_type: false,
            in_list: false,
            has_places: false,
            template: Template { text: String::with_capacity(text.len()), literals: vec![], signs: 0 },
        };
        while reader.at < text.len() {
            if !reader.step()? {
                break;
            }
        }
        let rest = text[reader.copied..reader.at].trim_end();
        reader.template.text.push_str(rest);
        Some(reader.template)
    }

    /// A text as it is, for a plan that serves no other.
    pub fn whole(text: &str) -> Option<Template> {
        let plannable = begins_with(text, &["select", "insert", "update", "delete", "with"]);
        plannable.then(|| Template { text: text.to_owned(), literals: vec![], signs: 0 })
    }
}

/// Whether a text is short enough and begins with one of these words.
fn begins_with(text: &str, words: &[&str]) -> bool {
    let begins = |word: &&str| text.trim_start().get(..word.len()).is_some_and(|first| first.eq_ignore_ascii_case(word));
    text.len() <= TEXT_BYTES_MAX && words.iter().any(begins)
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// Up to here the text is in the template.
    copied: usize,
    /// The last byte that was no blank: it tells a sign from a subtraction.
    last: u8,
    /// Where the last token is, if it is a word.
    word: Range<usize>,
    /// Within the parentheses behind a type.
    in_type: bool,
    /// Within the parentheses behind IN, as long as there are no words.
    in_list: bool,
    /// Behind BY or DISTINCT, where a number may be that of a column.
    has_places: bool,
    template: Template,
}

fn in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte >= 0x80
}

impl Reader<'_> {
    fn byte(&self, at: usize) -> u8 {
        self.text.as_bytes().get(at).copied().unwrap_or(b' ')
    }

    /// Whether the last token is one of these words.
    fn is_behind(&self, words: &[&str]) -> bool {
        let word = &self.text[self.word.clone()];
        words.iter().any(|one| word.eq_ignore_ascii_case(one))
    }

    /// Whether a value may stand here, whatever comes next.
    fn at_value(&self) -> bool {
        !self.in_type && (self.word.is_empty() || self.is_behind(BEFORE_EXPRESSIONS))
    }

    /// Whether the minus here belongs to the number behind it: not in `-5::small`, which turns the sign of a `small`.
    fn at_sign(&self) -> bool {
        let first_of_operand = b"(,=<>+-*/[".contains(&self.last) || self.is_behind(BEFORE_EXPRESSIONS);
        first_of_operand && self.byte(self.at + 1).is_ascii_digit() && {
            let behind = self.text[self.at + 1..].trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
            !behind.trim_ascii_start().starts_with("::")
        }
    }

    /// Reads on; `false` at the end of the statement, `None` if it is not written plainly.
    fn step(&mut self) -> Option<bool> {
        let (start, byte) = (self.at, self.byte(self.at));
        match byte {
            b'\'' => {
                let end = literals::end(self.text, start + 1, false)?;
                let literal = self.text[start + 1..end].replace("''", "'");
                self.at = end + 1;
                // The next line may go on with it.
                let next = self.text[self.at..].trim_start().bytes().next();
                if next == Some(b'\'') {
                    return None;
                }
                self.take(start, Literal::Untyped(literal))?;
            }
            b'"' => self.at = start + 2 + self.text.as_bytes()[start + 1..].iter().position(|byte| *byte == b'"')?,
            b'0'..=b'9' => self.number(start)?,
            b'-' if self.at_sign() => {
                self.at += 1;
                self.number(start)?;
            }
            b'-' if self.byte(start + 1) == b'-' => return None,
            b'/' if self.byte(start + 1) == b'*' => return None,
            b'.' if self.byte(start + 1).is_ascii_digit() => return None,
            b'$' | b'\0' => return None,
            b';' => return self.text[start + 1..].trim_ascii().is_empty().then_some(false),
            _ if in_word(byte) => {
                while in_word(self.byte(self.at)) {
                    self.at += 1;
                }
                // `E'…'`, `U&'…'`, and names with a dollar.
                if matches!(self.byte(self.at), b'\'' | b'$' | b'&') {
                    return None;
                }
            }
            b'(' | b')' => {
                self.in_type = byte == b'(' && self.is_behind(WITH_MODIFIERS);
                self.in_list = byte == b'(' && self.is_behind(&["in"]);
                self.at += 1;
            }
            _ => self.at += 1,
        }
        if !byte.is_ascii_whitespace() {
            self.last = self.byte(self.at - 1);
            self.word = if in_word(byte) && !byte.is_ascii_digit() { start..self.at } else { 0..0 };
            self.in_list &= self.word.is_empty();
            self.has_places |= self.is_behind(&["by", "distinct"]);
        }
        Some(true)
    }

    /// A number from here on; its literal begins at `start`.
    fn number(&mut self, start: usize) -> Option<()> {
        let digits = |from: usize| self.text.as_bytes()[from..].iter().take_while(|byte| byte.is_ascii_digit()).count();
        let mut end = self.at + digits(self.at);
        if self.byte(end) == b'.' {
            let fraction = digits(end + 1);
            if fraction == 0 {
                return None;
            }
            end += 1 + fraction;
        }
        self.at = end;
        self.take(start, Literal::number(&self.text[start..end]))
    }

    /// What was read since `start` is a literal.
    fn take(&mut self, start: usize, literal: Literal) -> Option<()> {
        // Behind BY or DISTINCT it may be the number of a column.
        let is_place = self.has_places && !self.in_list && self.last == b',' && matches!(literal, Literal::Int4(1..));
        if !self.at_value() || is_place {
            return Some(());
        }
        if in_word(self.byte(self.at)) || matches!(self.byte(self.at), b'.' | b'$') || self.template.literals.len() == LITERALS_MAX {
            return None;
        }
        self.template.text.push_str(&self.text[self.copied..start]);
        let matters = self.has_places || self.text[self.at..].trim_start().starts_with([':', '[']);
        self.template.signs |= u64::from(matters && self.byte(start) == b'-') << self.template.literals.len();
        self.template.literals.push(literal);
        self.template.text.push('$');
        self.template.text.push_str(&self.template.literals.len().to_string());
        self.copied = self.at;
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use sqlparser::tokenizer::Token;

    use super::super::lexer;
    use super::*;
    use crate::grammar::Source;

    fn shown(text: &str) -> String {
        Template::of(text).map_or_else(|| "none".into(), |template| format!("{} {:?}", template.text, template.literals))
    }

    #[test]
    fn literals_are_taken_out() {
        assert_eq!(shown("SELECT a FROM t WHERE id = 5;"), "SELECT a FROM t WHERE id = $1 [Int4(5)]");
        assert_eq!(
            shown("update t set a = a + -5, b=-1.50 where n = 'it''s' "),
            "update t set a = a + $1, b=$2 where n = $3 [Int4(-5), Numeric(\"-1.50\"), Untyped(\"it's\")]"
        );
        assert_eq!(shown("select -5::small, (-5)::small"), "select -$1::small, ($2)::small [Int4(5), Int4(-5)]");
        assert_eq!(shown("select a -5, t1.\"x 1\", 'é'"), "select a -$1, t1.\"x 1\", $2 [Int4(5), Untyped(\"é\")]");
        assert_eq!(
            shown("select -2147483648, (-2147483648), 2147483648"),
            "select $1, ($2), $3 [Int4(-2147483648), Int4(-2147483648), Int8(2147483648)]"
        );
        assert_eq!(shown("select 99999999999999999999"), "select $1 [Numeric(\"99999999999999999999\")]");
    }

    #[test]
    fn signs_are_told_apart_where_they_matter() {
        let signs = |text: &str| Template::of(text).unwrap().signs;
        assert_eq!([signs("select -1, -2 ::text"), signs("select 1 order by a, -1"), signs("update t set a = -1, b = -2")], [0, 0b10, 0]);
    }

    #[test]
    fn what_is_no_value_stays() {
        for text in [
            "select a from t order by 1 limit 10 offset 5",
            "select date '2020-01-01', a::numeric(10, 2)",
            "select a from t fetch first 5 rows only",
        ] {
            assert_eq!(shown(text), format!("{text} []"));
        }
        let text = "select a from t where b between 1 and -2 and c like 'x' and d > interval '1 day' limit 5";
        assert_eq!(
            shown(text),
            "select a from t where b between $1 and $2 and c like $3 and d > interval '1 day' limit 5 [Int4(1), Int4(-2), Untyped(\"x\")]"
        );
    }

    #[test]
    fn what_is_not_plain_has_no_template() {
        for text in [
            "begin",
            "select 1; select 2",
            "select E'a'",
            "select 'a'\n'b'",
            "select $1",
            "select $$a$$",
            "select 1e5",
            "select .5",
            "select 1.",
            "select 1 -- a",
            "select /* a */ 1",
            "select 'a",
            "select a$b",
            "select \"a",
            "select like'a'",
            "select 1a",
            "select U&'a'",
            "explain select 1",
        ] {
            assert_eq!(shown(text), "none", "{text}");
        }
    }

    /// The tokens of a template are those of its text, but for the literals.
    #[test]
    fn templates_are_read_as_texts_are() {
        let statements = [
            include_str!("../../../../tests/differential/dml.sql"),
            include_str!("../../../../tests/differential/numbers.sql"),
            include_str!("../../../../tests/differential/strings.sql"),
            include_str!("../../../../tests/differential/grammar.sql"),
        ];
        let mut count = 0;
        for text in statements
            .iter()
            .flat_map(|file| file.split(";\n"))
            .map(|text| text.lines().filter(|line| !line.starts_with("--")).collect::<Vec<_>>().join("\n"))
        {
            let Some(template) = Template::of(&text) else { continue };
            let tokens = |text: &str| {
                lexer::tokens(&Source::new(text), &mut vec![]).map(|all| all.into_iter().map(|one| one.token).collect::<Vec<Token>>())
            };
            // What is no statement has no tokens.
            let Ok(plain) = tokens(text.trim_end().trim_end_matches(';')) else { continue };
            let (mut plain, mut literals) = (plain.into_iter(), template.literals.iter());
            for token in tokens(&template.text).unwrap() {
                let mut own = plain.next().unwrap();
                if matches!(token, Token::Placeholder(_)) {
                    let mut sign = "";
                    let literal = literals.next().unwrap();
                    if own == Token::Minus && !matches!(literal, Literal::Untyped(_)) {
                        (own, sign) = (plain.next().unwrap(), "-");
                    }
                    let read = match &own {
                        Token::Number(number, _) => Literal::number(&format!("{sign}{number}")),
                        other => Literal::Untyped(literals::text(other).unwrap().to_owned()),
                    };
                    assert_eq!(&read, literal, "{text}");
                } else {
                    assert_eq!(own, token, "{text}");
                }
            }
            assert_eq!((plain.next(), literals.next()), (None, None), "{text}");
            count += 1;
        }
        assert!(count > 100, "{count}");
    }
}
