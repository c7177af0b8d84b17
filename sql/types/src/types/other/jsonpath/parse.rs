//! A `jsonpath` from its tokens, by descent.
//!
//! The grammar keeps apart what finds items (`expr`) and what is true or false (`predicate`); only a predicate in parentheses may stand where an expression
//! is wanted, and then an accessor must follow. Errors name the token at which no reading is left.

use super::scan::{Scanner, Token, error_near};
use super::{Arithmetic, Comparison, DEEPEST, Item, JsonPath, Method, Path, RegexFlags, Temporal};
use crate::error::{Result, SqlError, SqlState};
use crate::regexp::compile;
use crate::types::Numeric;

/// Deepest nesting of parentheses, filters and signs.
const DEPTH_MAX: usize = 400;
/// Most accessors in a row: evaluation goes one call deeper with each.
const ITEMS_MAX: usize = 4_000;

struct Parser<'a> {
    scanner: Scanner<'a>,
    token: Token,
    /// Text of `token`.
    text: &'a str,
    depth: usize,
    /// Filters around: `@` has a meaning.
    filters: usize,
    /// Whether `last` has a meaning.
    subscript: bool,
}

#[cold]
fn too_deep() -> SqlError {
    SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded")
        .hint(format!("A jsonpath may be nested {DEPTH_MAX} deep and have {ITEMS_MAX} steps in a row."))
}

pub(super) fn parse(text: &str) -> Result<JsonPath> {
    let mut p = Parser { scanner: Scanner::new(text), token: Token::End, text: "", depth: 0, filters: 0, subscript: false };
    p.advance()?;
    if p.token == Token::End {
        return Err(crate::types::text_io::bad_syntax("jsonpath", text));
    }
    let lax = !p.take_word("strict")?;
    if lax {
        p.take_word("lax")?;
    }
    let path = p.either()?;
    if p.token != Token::End {
        return Err(p.unexpected());
    }
    Ok(JsonPath { lax, path })
}

/// Whether a path is a predicate that nothing is applied to.
fn is_predicate(path: &Path) -> bool {
    matches!(&path[..], [only] if only.is_predicate())
}

impl<'a> Parser<'a> {
    fn advance(&mut self) -> Result<()> {
        self.token = self.scanner.next()?;
        self.text = self.scanner.text;
        Ok(())
    }
    fn unexpected(&self) -> SqlError {
        error_near("syntax error", self.text)
    }
    fn is(&self, mark: &str) -> bool {
        matches!(&self.token, Token::Mark(m) if *m == mark)
    }
    fn take(&mut self, mark: &str) -> Result<bool> {
        let found = self.is(mark);
        if found {
            self.advance()?;
        }
        Ok(found)
    }
    fn expect(&mut self, mark: &str) -> Result<()> {
        if self.take(mark)? { Ok(()) } else { Err(self.unexpected()) }
    }
    /// Key words are written in any case, but `null`, `true` and `false` in lower case.
    fn is_word(&self, word: &str) -> bool {
        let exact = matches!(word, "null" | "true" | "false");
        matches!(&self.token, Token::Name(n) if n == word || !exact && n.eq_ignore_ascii_case(word))
    }
    fn take_word(&mut self, word: &str) -> Result<bool> {
        let found = self.is_word(word);
        if found {
            self.advance()?;
        }
        Ok(found)
    }
    fn need_predicate(&self, path: &Path) -> Result<()> {
        if is_predicate(path) { Ok(()) } else { Err(self.unexpected()) }
    }
    fn need_expression(&self, path: &Path) -> Result<()> {
        if is_predicate(path) { Err(self.unexpected()) } else { Ok(()) }
    }

    /// An expression or a predicate, with everything that binds more loosely.
    fn either(&mut self) -> Result<Path> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let mut left = self.conjunction()?;
        while self.is("||") {
            self.need_predicate(&left)?;
            self.advance()?;
            let right = self.conjunction()?;
            self.need_predicate(&right)?;
            left = vec![Item::Or(Box::new((left, right)))];
        }
        self.depth -= 1;
        Ok(left)
    }

    fn conjunction(&mut self) -> Result<Path> {
        let mut left = self.condition()?;
        while self.is("&&") {
            self.need_predicate(&left)?;
            self.advance()?;
            let right = self.condition()?;
            self.need_predicate(&right)?;
            left = vec![Item::And(Box::new((left, right)))];
        }
        Ok(left)
    }

    fn condition(&mut self) -> Result<Path> {
        if self.take("!")? {
            let inner = if self.is_word("exists") {
                self.primary()?
            } else {
                self.expect("(")?;
                let inner = self.either()?;
                self.need_predicate(&inner)?;
                self.expect(")")?;
                inner
            };
            return Ok(vec![Item::Not(Box::new(inner))]);
        }
        let left = self.sum()?;
        let comparison = match &self.token {
            Token::Mark("==") => Some(Comparison::Eq),
            Token::Mark("!=" | "<>") => Some(Comparison::Ne),
            Token::Mark("<") => Some(Comparison::Lt),
            Token::Mark(">") => Some(Comparison::Gt),
            Token::Mark("<=") => Some(Comparison::Le),
            Token::Mark(">=") => Some(Comparison::Ge),
            _ => None,
        };
        if let Some(op) = comparison {
            self.need_expression(&left)?;
            self.advance()?;
            let right = self.sum()?;
            self.need_expression(&right)?;
            return Ok(vec![Item::Compare(op, Box::new((left, right)))]);
        }
        if self.is_word("starts") {
            self.need_expression(&left)?;
            self.advance()?;
            if !self.take_word("with")? {
                return Err(self.unexpected());
            }
            let initial = match &self.token {
                Token::Text(s) => Item::Text(s.clone()),
                Token::Variable(name) => Item::Variable(name.clone()),
                _ => return Err(self.unexpected()),
            };
            self.advance()?;
            return Ok(vec![Item::StartsWith(Box::new((left, vec![initial])))]);
        }
        if self.is_word("like_regex") {
            self.need_expression(&left)?;
            self.advance()?;
            let pattern = self.quoted()?;
            let flags = if self.take_word("flag")? { regex_flags(&self.quoted()?)? } else { RegexFlags::default() };
            // A pattern that cannot be read is an error here already.
            compile(&pattern, flags.options())?;
            return Ok(vec![Item::LikeRegex(Box::new(left), pattern, flags)]);
        }
        Ok(left)
    }

    fn quoted(&mut self) -> Result<String> {
        let Token::Text(s) = &self.token else { return Err(self.unexpected()) };
        let s = s.clone();
        self.advance()?;
        Ok(s)
    }

    fn sum(&mut self) -> Result<Path> {
        self.infix(&[("+", Arithmetic::Add), ("-", Arithmetic::Sub)], Self::product)
    }

    fn product(&mut self) -> Result<Path> {
        self.infix(&[("*", Arithmetic::Mul), ("/", Arithmetic::Div), ("%", Arithmetic::Mod)], Self::signed)
    }

    fn infix(&mut self, operators: &[(&str, Arithmetic)], operand: fn(&mut Self) -> Result<Path>) -> Result<Path> {
        let mut left = operand(self)?;
        while let Some((_, op)) = operators.iter().find(|(mark, _)| self.is(mark)) {
            self.need_expression(&left)?;
            self.advance()?;
            let right = operand(self)?;
            self.need_expression(&right)?;
            left = vec![Item::Binary(*op, Box::new((left, right)))];
        }
        Ok(left)
    }

    fn signed(&mut self) -> Result<Path> {
        let negative = self.is("-");
        if !negative && !self.is("+") {
            return self.primary();
        }
        self.advance()?;
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(too_deep());
        }
        let inner = self.signed()?;
        self.need_expression(&inner)?;
        self.depth -= 1;
        Ok(match (&inner[..], negative) {
            // The sign of a number is part of it.
            ([Item::Number(n)], true) => vec![Item::Number(n.neg())],
            ([Item::Number(_)], false) => inner,
            _ => vec![Item::Sign(negative, Box::new(inner))],
        })
    }

    /// A first item with its accessors.
    fn primary(&mut self) -> Result<Path> {
        let mut path = match &self.token {
            Token::Mark("(") => {
                self.advance()?;
                let inner = self.either()?;
                self.expect(")")?;
                if is_predicate(&inner) && self.take_word("is")? {
                    if !self.take_word("unknown")? {
                        return Err(self.unexpected());
                    }
                    return Ok(vec![Item::IsUnknown(Box::new(inner))]);
                }
                inner
            }
            Token::Name(_) if self.is_word("exists") => {
                self.advance()?;
                self.expect("(")?;
                let inner = self.either()?;
                self.need_expression(&inner)?;
                self.expect(")")?;
                return Ok(vec![Item::Exists(Box::new(inner))]);
            }
            _ => vec![self.scalar()?],
        };
        while let Some(accessor) = self.accessor()? {
            path.push(accessor);
            if path.len() > ITEMS_MAX {
                return Err(too_deep());
            }
        }
        Ok(path)
    }

    fn scalar(&mut self) -> Result<Item> {
        let item = match &self.token {
            Token::Text(s) => Item::Text(s.clone()),
            Token::Number(n, _) => Item::Number(Numeric::parse(n)?),
            Token::Variable(name) => Item::Variable(name.clone()),
            Token::Mark("$") => Item::Root,
            Token::Mark("@") if self.filters == 0 => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "@ is not allowed in root expressions"));
            }
            Token::Mark("@") => Item::Current,
            _ if self.is_word("null") => Item::Null,
            _ if self.is_word("true") => Item::Bool(true),
            _ if self.is_word("false") => Item::Bool(false),
            _ if self.is_word("last") && !self.subscript => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "LAST is allowed only in array subscripts"));
            }
            _ if self.is_word("last") => Item::Last,
            _ => return Err(self.unexpected()),
        };
        self.advance()?;
        Ok(item)
    }

    fn accessor(&mut self) -> Result<Option<Item>> {
        Ok(Some(match &self.token {
            Token::Mark("?") => {
                self.advance()?;
                self.expect("(")?;
                self.filters += 1;
                let condition = self.either()?;
                self.filters -= 1;
                self.need_predicate(&condition)?;
                self.expect(")")?;
                Item::Filter(Box::new(condition))
            }
            Token::Mark("[") => {
                self.advance()?;
                let item = if self.take("*")? { Item::AnyElement } else { Item::Elements(self.subscripts()?) };
                self.expect("]")?;
                item
            }
            Token::Mark(".") => {
                self.advance()?;
                self.member()?
            }
            _ => return Ok(None),
        }))
    }

    fn subscripts(&mut self) -> Result<Vec<(Path, Option<Path>)>> {
        let outside = std::mem::replace(&mut self.subscript, true);
        let mut all = Vec::new();
        loop {
            let from = self.either()?;
            self.need_expression(&from)?;
            let to = if self.take_word("to")? {
                let to = self.either()?;
                self.need_expression(&to)?;
                Some(to)
            } else {
                None
            };
            all.push((from, to));
            if !self.take(",")? {
                self.subscript = outside;
                return Ok(all);
            }
        }
    }

    fn level(&mut self) -> Result<u32> {
        let level = match &self.token {
            Token::Number(n, true) => n.parse::<i32>().map(|n| n as u32).map_err(|_| {
                SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, format!("value \"{n}\" is out of range for type integer"))
            })?,
            _ if self.is_word("last") => DEEPEST,
            _ => return Err(self.unexpected()),
        };
        self.advance()?;
        Ok(level)
    }

    /// What follows a dot.
    fn member(&mut self) -> Result<Item> {
        if self.take("*")? {
            return Ok(Item::AnyKey);
        }
        if self.take("**")? {
            if !self.take("{")? {
                return Ok(Item::AnyLevel(0, DEEPEST));
            }
            let first = self.level()?;
            let last = if self.take_word("to")? { self.level()? } else { first };
            self.expect("}")?;
            return Ok(Item::AnyLevel(first, last));
        }
        let (name, quoted) = match &self.token {
            Token::Name(n) => (n.clone(), false),
            Token::Text(s) => (s.clone(), true),
            _ => return Err(self.unexpected()),
        };
        self.advance()?;
        if quoted || !self.is("(") {
            return Ok(Item::Key(name));
        }
        let item = self.method(&name.to_ascii_lowercase())?;
        self.expect(")")?;
        Ok(item)
    }

    /// A method from its opening parenthesis up to the closing one.
    fn method(&mut self, name: &str) -> Result<Item> {
        use {Method as M, Temporal as T};
        let named = |methods: &[Method]| methods.iter().copied().find(|method| method.name() == name);
        if let Some(method) = named(&[M::Abs, M::Size, M::Type, M::Floor, M::Double, M::Ceiling, M::KeyValue]) {
            return self.advance().map(|()| Item::Method(method));
        }
        if name == "datetime" {
            self.advance()?;
            return Ok(Item::Datetime(if self.is(")") { None } else { Some(self.quoted()?) }));
        }
        let conversion = named(&[M::Bigint, M::Boolean, M::Integer, M::Number, M::String]);
        let temporal = [T::Date, T::Time, T::TimeTz, T::Timestamp, T::TimestampTz].into_iter().find(|method| method.name() == name);
        if conversion.is_none() && temporal.is_none() && name != "decimal" {
            return Err(self.unexpected());
        }
        self.advance()?;
        Ok(match (conversion, temporal) {
            (Some(method), _) => Item::Method(method),
            (_, Some(method)) if method == T::Date || self.is(")") => Item::Temporal(method, None),
            (_, Some(method)) => Item::Temporal(method, Some(self.integer()?)),
            _ => Item::Decimal(self.decimal_arguments()?),
        })
    }

    fn integer(&mut self) -> Result<Numeric> {
        let Token::Number(digits, true) = &self.token else { return Err(self.unexpected()) };
        let number = Numeric::parse(digits)?;
        self.advance()?;
        Ok(number)
    }

    fn decimal_arguments(&mut self) -> Result<Vec<Numeric>> {
        let mut arguments = Vec::new();
        let mut has_next = !self.is(")");
        while has_next {
            let is_negative = !self.take("+")? && self.take("-")?;
            let number = self.integer()?;
            arguments.push(if is_negative { number.neg() } else { number });
            if arguments.len() > 2 {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, "invalid input syntax for type jsonpath");
                return Err(error.detail(".decimal() can only have an optional precision[,scale]."));
            }
            has_next = self.take(",")?;
        }
        Ok(arguments)
    }
}

fn regex_flags(text: &str) -> Result<RegexFlags> {
    let mut flags = RegexFlags::default();
    for c in text.chars() {
        match c {
            'i' => flags.insensitive = true,
            's' => flags.dot_all = true,
            'm' => flags.lines = true,
            'q' => flags.literal = true,
            'x' => {
                let message = "XQuery \"x\" flag (expanded regular expressions) is not implemented";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            _ => {
                let e = SqlError::new(SqlState::SYNTAX_ERROR, "invalid input syntax for type jsonpath");
                return Err(e.detail(format!("unrecognized flag character \"{c}\" in LIKE_REGEX predicate")));
            }
        }
    }
    Ok(flags)
}
