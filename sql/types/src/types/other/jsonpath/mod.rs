//! `jsonpath`: the tree of a path, and its text in PostgreSQL's normal form.
//!
//! A path is a list: a first item, then accessors, each applied to what the one before found. Operators are items too, whose operands are paths, so
//! `($.a + 1).abs()` is the list of a sum and a method. `functions::json::path` evaluates it.

mod parse;
mod scan;

use std::fmt::Write;

use crate::error::Result;
use crate::regexp::Options;
use crate::types::Numeric;
use crate::types::json::write_string;

/// A whole `jsonpath` value.
#[derive(Clone, Debug)]
pub struct JsonPath {
    /// Structural errors are passed over, arrays unwrapped as needed.
    pub lax: bool,
    pub path: Path,
}

/// An item and what is applied to it.
pub type Path = Vec<Item>;

/// The operands of a binary item.
pub type Pair = Box<(Path, Path)>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    Add,
    Sub,
    Mul,
    Div,
    Mod,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Eq,
    Ne,
    Lt,
    Gt,
    Le,
    Ge,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Abs,
    Size,
    Type,
    Floor,
    Double,
    Ceiling,
    KeyValue,
    Bigint,
    Boolean,
    Integer,
    Number,
    String,
}

/// The methods that read a string as a date or time of one type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Temporal {
    Date,
    Time,
    TimeTz,
    Timestamp,
    TimestampTz,
}

impl Temporal {
    /// The name, without its parentheses.
    pub fn name(self) -> &'static str {
        match self {
            Temporal::Date => "date",
            Temporal::Time => "time",
            Temporal::TimeTz => "time_tz",
            Temporal::Timestamp => "timestamp",
            Temporal::TimestampTz => "timestamp_tz",
        }
    }
}

/// The flags of `like_regex`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RegexFlags {
    /// `i`
    pub(crate) insensitive: bool,
    /// `s`
    pub(crate) dot_all: bool,
    /// `m`
    pub(crate) lines: bool,
    /// `q`
    pub(crate) literal: bool,
}

impl RegexFlags {
    /// As regular expressions have them.
    pub fn options(self) -> Options {
        Options {
            insensitive: self.insensitive,
            literal: self.literal,
            lines: self.lines && !self.literal,
            stop_at_newline: !self.dot_all && !self.literal,
            ..Options::default()
        }
    }
}

/// Stands for `last` in the levels of `.**`.
pub const DEEPEST: u32 = u32::MAX;

#[derive(Clone, Debug)]
pub enum Item {
    Null,
    Bool(bool),
    Number(Numeric),
    Text(String),
    Variable(String),
    /// `$`
    Root,
    /// `@`
    Current,
    Last,
    Binary(Arithmetic, Pair),
    /// `+` or, if true, `-`.
    Sign(bool, Box<Path>),
    Compare(Comparison, Pair),
    And(Pair),
    Or(Pair),
    Not(Box<Path>),
    IsUnknown(Box<Path>),
    Exists(Box<Path>),
    StartsWith(Pair),
    LikeRegex(Box<Path>, String, RegexFlags),
    Key(String),
    /// `.*`
    AnyKey,
    /// `[*]`
    AnyElement,
    /// `[1, 3 to last]`
    Elements(Vec<(Path, Option<Path>)>),
    /// `.**{first to last}`
    AnyLevel(u32, u32),
    Filter(Box<Path>),
    Method(Method),
    Datetime(Option<String>),
    /// `.decimal()`, with no argument, the precision, or the precision and the scale.
    Decimal(Vec<Numeric>),
    /// `.time()` and its like, with the precision.
    Temporal(Temporal, Option<Numeric>),
}

impl Arithmetic {
    /// The operator.
    pub fn symbol(self) -> &'static str {
        match self {
            Arithmetic::Add => "+",
            Arithmetic::Sub => "-",
            Arithmetic::Mul => "*",
            Arithmetic::Div => "/",
            Arithmetic::Mod => "%",
        }
    }
}

impl Comparison {
    fn symbol(self) -> &'static str {
        match self {
            Comparison::Eq => "==",
            Comparison::Ne => "!=",
            Comparison::Lt => "<",
            Comparison::Gt => ">",
            Comparison::Le => "<=",
            Comparison::Ge => ">=",
        }
    }
}

impl Method {
    /// The name, without its parentheses.
    pub fn name(self) -> &'static str {
        match self {
            Method::Abs => "abs",
            Method::Size => "size",
            Method::Type => "type",
            Method::Floor => "floor",
            Method::Double => "double",
            Method::Ceiling => "ceiling",
            Method::KeyValue => "keyvalue",
            Method::Bigint => "bigint",
            Method::Boolean => "boolean",
            Method::Integer => "integer",
            Method::Number => "number",
            Method::String => "string",
        }
    }
}

impl Item {
    /// How tightly an operator binds.
    fn priority(&self) -> u8 {
        match self {
            Item::Or(_) => 0,
            Item::And(_) => 1,
            Item::Compare(..) | Item::StartsWith(_) => 2,
            Item::Binary(Arithmetic::Add | Arithmetic::Sub, _) => 3,
            Item::Binary(..) => 4,
            Item::Sign(..) => 5,
            _ => 6,
        }
    }
    /// Whether it says true, false or unknown instead of finding items.
    pub fn is_predicate(&self) -> bool {
        matches!(
            self,
            Item::Compare(..)
                | Item::And(_)
                | Item::Or(_)
                | Item::Not(_)
                | Item::IsUnknown(_)
                | Item::Exists(_)
                | Item::StartsWith(_)
                | Item::LikeRegex(..)
        )
    }
}

impl JsonPath {
    /// Reads a path.
    ///
    /// # Errors
    /// `42601` with the place, `22P02` for an empty text.
    pub(crate) fn parse(text: &str) -> Result<JsonPath> {
        parse::parse(text)
    }
    /// Appends the normal form.
    pub fn write(&self, out: &mut String) {
        if !self.lax {
            out.push_str("strict ");
        }
        write_path(&self.path, true, out);
    }
    /// Approximate bytes held.
    pub(crate) fn size(&self) -> usize {
        fn of(path: &Path) -> usize {
            path.iter()
                .map(|item| {
                    size_of::<Item>()
                        + match item {
                            Item::Text(s) | Item::Variable(s) | Item::Key(s) | Item::Datetime(Some(s)) => s.len(),
                            Item::Number(n) | Item::Temporal(_, Some(n)) => n.size(),
                            Item::Decimal(arguments) => arguments.iter().map(Numeric::size).sum(),
                            Item::Binary(_, p) | Item::Compare(_, p) | Item::And(p) | Item::Or(p) | Item::StartsWith(p) => {
                                of(&p.0) + of(&p.1)
                            }
                            Item::Sign(_, p) | Item::Not(p) | Item::IsUnknown(p) | Item::Exists(p) | Item::Filter(p) => of(p),
                            Item::LikeRegex(p, s, _) => of(p) + s.len(),
                            Item::Elements(all) => all.iter().map(|(a, b)| of(a) + b.as_ref().map_or(0, of)).sum(),
                            _ => 0,
                        }
                })
                .sum()
        }
        of(&self.path)
    }
}

/// `brackets`: the first item stands where an operator of its own needs parentheses.
fn write_path(path: &[Item], brackets: bool, out: &mut String) {
    for (i, item) in path.iter().enumerate() {
        write_item(item, i > 0, brackets || i > 0, i + 1 < path.len(), out);
    }
}

fn write_operand(path: &Path, of: &Item, out: &mut String) {
    let brackets = path.first().is_some_and(|first| first.priority() <= of.priority());
    write_path(path, brackets, out);
}

fn write_item(item: &Item, accessor: bool, brackets: bool, followed: bool, out: &mut String) {
    let infix = |pair: &Pair, symbol: &str, out: &mut String| {
        write_operand(&pair.0, item, out);
        let _ = write!(out, " {symbol} ");
        write_operand(&pair.1, item, out);
    };
    let dot = |out: &mut String| {
        if accessor {
            out.push('.');
        }
    };
    let enclosed = brackets && (matches!(item, Item::LikeRegex(..)) || item.priority() < 6);
    if enclosed {
        out.push('(');
    }
    match item {
        Item::Null => out.push_str("null"),
        Item::Bool(b) => out.push_str(if *b { "true" } else { "false" }),
        Item::Number(n) if followed => {
            let _ = write!(out, "({n})");
        }
        Item::Number(n) => {
            let _ = write!(out, "{n}");
        }
        Item::Text(s) => write_string(out, s),
        Item::Variable(name) => {
            out.push('$');
            write_string(out, name);
        }
        Item::Root => out.push('$'),
        Item::Current => out.push('@'),
        Item::Last => out.push_str("last"),
        Item::Binary(op, pair) => infix(pair, op.symbol(), out),
        Item::Compare(op, pair) => infix(pair, op.symbol(), out),
        Item::And(pair) => infix(pair, "&&", out),
        Item::Or(pair) => infix(pair, "||", out),
        Item::StartsWith(pair) => infix(pair, "starts with", out),
        Item::LikeRegex(path, pattern, flags) => {
            write_operand(path, item, out);
            out.push_str(" like_regex ");
            write_string(out, pattern);
            let all = [(flags.insensitive, 'i'), (flags.dot_all, 's'), (flags.lines, 'm'), (flags.literal, 'q')];
            let set: String = all.iter().filter(|f| f.0).map(|f| f.1).collect();
            if !set.is_empty() {
                let _ = write!(out, " flag \"{set}\"");
            }
        }
        Item::Sign(negative, path) => {
            out.push(if *negative { '-' } else { '+' });
            write_operand(path, item, out);
        }
        Item::Filter(path) | Item::Not(path) | Item::Exists(path) => {
            out.push_str(match item {
                Item::Filter(_) => "?(",
                Item::Not(_) => "!(",
                _ => "exists (",
            });
            write_path(path, false, out);
            out.push(')');
        }
        Item::IsUnknown(path) => {
            out.push('(');
            write_path(path, false, out);
            out.push_str(") is unknown");
        }
        Item::Key(key) => {
            dot(out);
            write_string(out, key);
        }
        Item::AnyKey => {
            dot(out);
            out.push('*');
        }
        Item::AnyElement => out.push_str("[*]"),
        Item::Elements(all) => {
            out.push('[');
            for (i, (from, to)) in all.iter().enumerate() {
                if i > 0 {
                    out.push(',');
                }
                write_path(from, false, out);
                if let Some(to) = to {
                    out.push_str(" to ");
                    write_path(to, false, out);
                }
            }
            out.push(']');
        }
        Item::AnyLevel(first, last) => {
            dot(out);
            let level = |n: u32| if n == DEEPEST { "last".to_owned() } else { n.to_string() };
            let _ = match (*first, *last) {
                (0, DEEPEST) => write!(out, "**"),
                (a, b) if a == b => write!(out, "**{{{}}}", level(a)),
                (a, b) => write!(out, "**{{{} to {}}}", level(a), level(b)),
            };
        }
        Item::Method(method) => {
            let _ = write!(out, ".{}()", method.name());
        }
        Item::Decimal(arguments) => {
            let _ = write!(out, ".decimal({})", arguments.iter().map(Numeric::to_string).collect::<Vec<_>>().join(","));
        }
        Item::Temporal(method, precision) => {
            let _ = write!(out, ".{}({})", method.name(), precision.as_ref().map(Numeric::to_string).unwrap_or_default());
        }
        Item::Datetime(template) => {
            out.push_str(".datetime(");
            if let Some(t) = template {
                write_string(out, t);
            }
            out.push(')');
        }
    }
    if enclosed {
        out.push(')');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_normal_form_is_postgresqls() {
        let case = |text: &str| match JsonPath::parse(text) {
            Ok(path) => {
                let mut out = String::new();
                path.write(&mut out);
                let mut again = String::new();
                JsonPath::parse(&out).unwrap().write(&mut again);
                assert_eq!(out, again, "of {text}");
                out
            }
            Err(e) => e.message,
        };
        assert_eq!(case("$.a.b"), r#"$."a"."b""#);
        assert_eq!(case("strict $.a[*]?(@.x > 3 && !(@.y == \"q\"))"), r#"strict $."a"[*]?(@."x" > 3 && !(@."y" == "q"))"#);
        assert_eq!(case("1 + 2 * 3"), "(1 + 2 * 3)");
        assert_eq!(case("(1 + 2) * -$.a"), r#"((1 + 2) * -$."a")"#);
        assert_eq!(case("$[1, last - 2 to last].**{2 to last}.size()"), "$[1,last - 2 to last].**{2 to last}.size()");
        assert_eq!(case("($ ? (exists(@.a)) is unknown)"), r#"syntax error at or near "is" of jsonpath input"#);
        assert_eq!(case("($.a == 1) is unknown"), r#"($."a" == 1) is unknown"#);
        assert_eq!(case("$.a like_regex \"^x\" flag \"im\""), r#"($."a" like_regex "^x" flag "im")"#);
        assert_eq!(case("1.type()"), r#"trailing junk after numeric literal at or near "1.t" of jsonpath input"#);
        assert_eq!(case("0x1F + 0b11 * 1_000.5"), "(31 + 3 * 1000.5)");
        assert_eq!(case("$.date.decimal(+4, -2).string().time_tz(3)"), r#"$."date".decimal(4,-2).string().time_tz(3)"#);
        assert_eq!(case("$.a ="), r#"syntax error at or near "=" of jsonpath input"#);
        assert_eq!(case("$."), "syntax error at end of jsonpath input");
        assert_eq!(case("@.a"), "@ is not allowed in root expressions");
        assert_eq!(case("last"), "LAST is allowed only in array subscripts");
        assert_eq!(case(""), "invalid input syntax for type jsonpath: \"\"");
    }
}
