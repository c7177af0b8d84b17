//! Expressions: operators between operands, by precedence climbing.
//!
//! `climb(min)` reads an operand and then every operator that binds at least as tightly as `min`; the right side of an operator is read with
//! the next tighter `min`, so that equal ones group to the left. Comparisons, LIKE and its kin, and IS DISTINCT FROM do not group at all:
//! `a < b < c` is an error at the second `<`.
//!
//! PostgreSQL has a smaller language of expressions for places where AND, IN or IS would be ambiguous ([`Form::Plain`]): the lower bound of
//! BETWEEN, and POSITION.

use sqlparser::ast::{BinaryOperator as Op, Expr, InTarget, NormalizationForm, UnaryOperator};
use sqlparser::tokenizer::Token;

use super::ast_extensions::ExprNode;
use super::operators;
use super::parens::Opened;
use super::parser::Parser;
use crate::error::Result;

/// How tightly operators bind.
pub(super) mod binding {
    pub(crate) const OR: u8 = 1;
    pub(crate) const AND: u8 = 2;
    pub(crate) const NOT: u8 = 3;
    pub(crate) const IS: u8 = 4;
    pub(crate) const COMPARISON: u8 = 5;
    /// LIKE, IN, BETWEEN, SIMILAR TO
    pub(crate) const LIKE: u8 = 6;
    /// Every operator that is not named here
    pub(crate) const OPERATOR: u8 = 7;
    pub(crate) const SUM: u8 = 8;
    pub(crate) const PRODUCT: u8 = 9;
    pub(crate) const POWER: u8 = 10;
    pub(crate) const TIME_ZONE: u8 = 11;
    pub(crate) const COLLATE: u8 = 12;
    pub(crate) const SIGN: u8 = 13;
    pub(crate) const CAST: u8 = 14;
}

/// Which expressions are allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// All of them (`a_expr`).
    Full,
    /// Those without AND, OR, NOT, IN, LIKE, BETWEEN, IS NULL, COLLATE and AT TIME ZONE (`b_expr`).
    Plain,
}

/// What comes between two operands, or after one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Infix {
    And,
    Or,
    Is,
    IsNull,
    NotNull,
    /// LIKE and the others that NOT may stand before; true: it does.
    Test(bool),
    TimeZone,
    Collate,
    Cast,
    /// An operator made of operator characters.
    Symbol,
    /// `OPERATOR(schema.+)`
    Qualified,
}

/// Casts of one operand, one behind the other: what is done with them grows with the square of their number.
const CASTS_MAX: usize = 8 * super::MAX_DEPTH;

impl Parser<'_> {
    pub(crate) fn expr(&mut self) -> Result<Expr> {
        self.climb(0, Form::Full)
    }

    /// An expression without what would be ambiguous before AND or IN.
    pub(crate) fn plain_expr(&mut self) -> Result<Expr> {
        self.climb(0, Form::Plain)
    }

    pub(super) fn climb(&mut self, min: u8, form: Form) -> Result<Expr> {
        let left = self.operand(form)?;
        self.go_on(left, min, form)
    }

    /// The operators that follow an operand.
    pub(super) fn go_on(&mut self, mut left: Expr, min: u8, form: Form) -> Result<Expr> {
        let mut casts = 0;
        while let Some((binding, infix)) = self.infix(form) {
            if binding < min {
                break;
            }
            casts += usize::from(infix == Infix::Cast);
            if casts > CASTS_MAX {
                return Err(super::too_deep());
            }
            left = self.apply(left, binding, infix, form)?;
        }
        Ok(left)
    }

    fn infix(&self, form: Form) -> Option<(u8, Infix)> {
        use binding as b;
        let token = self.peek()?;
        let word = match token {
            Token::Word(w) if w.quote_style.is_none() => w.value.as_str(),
            Token::Word(_) | Token::Comma | Token::RParen => return None,
            Token::DoubleColon => return Some((b::CAST, Infix::Cast)),
            Token::Eq | Token::Neq | Token::Lt | Token::Gt | Token::LtEq | Token::GtEq => return Some((b::COMPARISON, Infix::Symbol)),
            Token::Plus | Token::Minus => return Some((b::SUM, Infix::Symbol)),
            Token::Mul | Token::Div | Token::Mod => return Some((b::PRODUCT, Infix::Symbol)),
            Token::Caret => return Some((b::POWER, Infix::Symbol)),
            other => return operators::name(other).map(|_| (b::OPERATOR, Infix::Symbol)),
        };
        let after_not = || matches!(self.word_at(1), "like" | "ilike" | "similar" | "in" | "between");
        Some(match word {
            "is" if form == Form::Full || self.has_distinct_at(1) => (b::IS, Infix::Is),
            "operator" if self.peek_at(1) == Some(&Token::LParen) => (b::OPERATOR, Infix::Qualified),
            _ if form == Form::Plain => return None,
            "and" => (b::AND, Infix::And),
            "or" => (b::OR, Infix::Or),
            "isnull" => (b::IS, Infix::IsNull),
            "notnull" => (b::IS, Infix::NotNull),
            "like" | "ilike" | "in" | "between" => (b::LIKE, Infix::Test(false)),
            "similar" if self.word_at(1) == "to" => (b::LIKE, Infix::Test(false)),
            "not" if after_not() => (b::LIKE, Infix::Test(true)),
            "at" if self.sees(&["at", "time", "zone"]) || self.word_at(1) == "local" => (b::TIME_ZONE, Infix::TimeZone),
            "collate" => (b::COLLATE, Infix::Collate),
            _ => return None,
        })
    }

    fn has_distinct_at(&self, n: usize) -> bool {
        self.word_at(n) == "distinct" || self.word_at(n) == "not" && self.word_at(n + 1) == "distinct"
    }

    fn apply(&mut self, left: Expr, binding: u8, infix: Infix, form: Form) -> Result<Expr> {
        match infix {
            Infix::And | Infix::Or => {
                self.at += 1;
                let right = self.climb(binding + 1, form)?;
                Ok(joined(left, if infix == Infix::And { Op::And } else { Op::Or }, right))
            }
            Infix::Symbol => {
                let op = self.peek().and_then(operators::binary);
                self.at += 1;
                match op {
                    Some(op) => self.compared(left, op, binding, form),
                    None => self.error(),
                }
            }
            Infix::Qualified => {
                let name = self.qualified_operator()?;
                self.compared(left, Op::PGCustomBinaryOperator(name), binding, form)
            }
            Infix::Cast => {
                self.at += 1;
                let data_type = self.data_type()?;
                let kind = sqlparser::ast::CastKind::DoubleColon;
                Ok(Expr::Cast { kind, expr: Box::new(left), data_type, format: None })
            }
            Infix::Is => self.is_test(left, form),
            Infix::IsNull | Infix::NotNull => {
                self.at += 1;
                let left = Box::new(left);
                Ok(if infix == Infix::IsNull { Expr::IsNull(left) } else { Expr::IsNotNull(left) })
            }
            Infix::Test(negated) => {
                self.at += usize::from(negated);
                self.test(left, negated)
            }
            Infix::TimeZone if self.word_at(1) == "local" => {
                let name = ["pg_catalog", "timezone"].map(|part| sqlparser::ast::Ident::with_span(self.span(), part));
                self.at += 2;
                Ok(super::call::plain_call(super::names::object_of(name.into()), vec![left]))
            }
            Infix::TimeZone => {
                self.at += 3;
                let time_zone = Box::new(self.climb(binding + 1, form)?);
                Ok(Expr::AtTimeZone { timestamp: Box::new(left), time_zone })
            }
            Infix::Collate => {
                self.at += 1;
                let collation = self.qualified_name()?;
                Ok(Expr::Collate { expr: Box::new(left), collation })
            }
        }
    }

    /// The right side of an operator, which may be ANY, SOME or ALL of an array or query.
    fn compared(&mut self, left: Expr, op: Op, binding: u8, form: Form) -> Result<Expr> {
        if form == Form::Full && matches!(self.word(), "any" | "some" | "all") {
            return self.quantified(left, op);
        }
        let right = self.climb(binding + 1, form)?;
        if binding == binding::COMPARISON {
            self.must_not_repeat(binding, form)?;
        }
        Ok(joined(left, op, right))
    }

    /// Refuses an operator that does not group with the one before it.
    fn must_not_repeat(&self, binding: u8, form: Form) -> Result<()> {
        match self.infix(form) {
            Some((next, _)) if next == binding => self.error(),
            _ => Ok(()),
        }
    }

    fn quantified(&mut self, left: Expr, compare_op: Op) -> Result<Expr> {
        let word = self.word();
        self.at += 1;
        if !self.is(&Token::LParen) {
            return self.error();
        }
        let right = match self.open()? {
            Opened::Query(query) => Expr::Subquery(query),
            Opened::Exprs(mut list) if list.len() == 1 => list.remove(0),
            Opened::Exprs(_) => {
                self.at -= 1;
                return self.error();
            }
        };
        let (left, right) = (Box::new(left), Box::new(right));
        Ok(match word {
            "all" => Expr::AllOp { left, compare_op, right },
            _ => Expr::AnyOp { left, compare_op, right, is_some: word == "some" },
        })
    }

    /// `[NOT] LIKE | ILIKE | SIMILAR TO | IN | BETWEEN …`, whose NOT has been read.
    fn test(&mut self, left: Expr, negated: bool) -> Result<Expr> {
        let word = self.word();
        self.at += 1;
        match word {
            "in" => {
                let target = match self.open()? {
                    Opened::Query(query) => InTarget::Subquery(query),
                    Opened::Exprs(list) if list.is_empty() => {
                        self.at -= 1;
                        return self.error();
                    }
                    Opened::Exprs(list) => InTarget::List(list),
                };
                Ok(Expr::In { expr: Box::new(left), target, negated, global: false })
            }
            "between" => self.between(left, negated),
            "similar" => {
                self.expect(&["to"])?;
                let (pattern, escape_char) = self.pattern()?;
                Ok(Expr::SimilarTo { negated, expr: Box::new(left), pattern, escape_char })
            }
            _ if matches!(self.word(), "any" | "some" | "all") => {
                let op = match (word, negated) {
                    ("like", false) => Op::PGLikeMatch,
                    ("like", true) => Op::PGNotLikeMatch,
                    (_, false) => Op::PGILikeMatch,
                    (_, true) => Op::PGNotILikeMatch,
                };
                self.quantified(left, op)
            }
            _ => {
                let (pattern, escape_char) = self.pattern()?;
                let (expr, any) = (Box::new(left), false);
                Ok(if word == "like" {
                    Expr::Like { negated, any, expr, pattern, escape_char }
                } else {
                    Expr::ILike { negated, any, expr, pattern, escape_char }
                })
            }
        }
    }

    /// A pattern and its ESCAPE.
    fn pattern(&mut self) -> Result<(Box<Expr>, Option<Box<Expr>>)> {
        let pattern = self.climb(binding::LIKE + 1, Form::Full)?;
        let escape = if self.accept(&["escape"]) { Some(Box::new(self.climb(binding::LIKE + 1, Form::Full)?)) } else { None };
        self.must_not_repeat(binding::LIKE, Form::Full)?;
        Ok((Box::new(pattern), escape))
    }

    fn between(&mut self, left: Expr, negated: bool) -> Result<Expr> {
        let span = self.span();
        // `!!` is how stored texts of older versions say SYMMETRIC.
        let symmetric = self.accept(&["symmetric"]) || self.accept_operator("!!");
        if !symmetric {
            self.accept(&["asymmetric"]);
        }
        let low = self.plain_expr()?;
        self.expect(&["and"])?;
        let high = self.climb(binding::LIKE + 1, Form::Full)?;
        self.must_not_repeat(binding::LIKE, Form::Full)?;
        let low = if symmetric { ExprNode::SymmetricBound { low }.into_expr(span) } else { low };
        Ok(Expr::Between { expr: Box::new(left), negated, low: Box::new(low), high: Box::new(high) })
    }

    fn accept_operator(&mut self, name: &str) -> bool {
        let seen = self.peek().and_then(operators::name) == Some(name);
        self.at += usize::from(seen);
        seen
    }

    /// `IS [NOT] …`
    fn is_test(&mut self, left: Expr, form: Form) -> Result<Expr> {
        self.at += 1;
        let negated = self.accept(&["not"]);
        let word = self.word();
        let left = Box::new(left);
        if self.accept(&["distinct", "from"]) {
            let right = Box::new(self.climb(binding::IS + 1, form)?);
            self.must_not_repeat(binding::IS, form)?;
            return Ok(if negated { Expr::IsNotDistinctFrom(left, right) } else { Expr::IsDistinctFrom(left, right) });
        }
        let (yes, no): (fn(Box<Expr>) -> Expr, fn(Box<Expr>) -> Expr) = match word {
            "null" => (Expr::IsNull, Expr::IsNotNull),
            "true" => (Expr::IsTrue, Expr::IsNotTrue),
            "false" => (Expr::IsFalse, Expr::IsNotFalse),
            "unknown" => (Expr::IsUnknown, Expr::IsNotUnknown),
            "json" => return Ok(self.is_json(left, negated)),
            "document" => return self.unsupported(self.span(), "IS DOCUMENT"),
            _ => return self.is_normalized(left, negated),
        };
        self.at += 1;
        Ok(if negated { no(left) } else { yes(left) })
    }

    fn is_normalized(&mut self, expr: Box<Expr>, negated: bool) -> Result<Expr> {
        let form = self.normal_form();
        self.expect(&["normalized"])?;
        Ok(Expr::IsNormalized { expr, form, negated })
    }

    pub(super) fn normal_form(&mut self) -> Option<NormalizationForm> {
        let form = match self.word() {
            "nfc" => NormalizationForm::NFC,
            "nfd" => NormalizationForm::NFD,
            "nfkc" => NormalizationForm::NFKC,
            "nfkd" => NormalizationForm::NFKD,
            _ => return None,
        };
        self.at += 1;
        Some(form)
    }

    /// An operand with the operators before it.
    fn operand(&mut self, form: Form) -> Result<Expr> {
        let op = match self.peek() {
            Some(Token::Minus) => UnaryOperator::Minus,
            Some(Token::Plus) => UnaryOperator::Plus,
            Some(Token::Word(w)) if w.quote_style.is_none() => match w.value.as_str() {
                "not" if form == Form::Full => return self.not(),
                "operator" if self.peek_at(1) == Some(&Token::LParen) => return self.prefix(form),
                _ => return self.primary(),
            },
            Some(token) if operators::name(token).is_some() && !operators::is_math(token) => return self.prefix(form),
            _ => return self.primary(),
        };
        self.at += 1;
        let expr = self.prefixed(|p| p.climb(binding::SIGN, form))?;
        Ok(Expr::UnaryOp { op, expr: Box::new(apart(expr)) })
    }

    fn not(&mut self) -> Result<Expr> {
        self.at += 1;
        let exists = self.word() == "exists";
        match self.prefixed(|p| p.climb(binding::NOT, Form::Full))? {
            Expr::Exists { subquery, negated: false } if exists => Ok(Expr::Exists { subquery, negated: true }),
            expr => Ok(Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(expr) }),
        }
    }

    fn prefix(&mut self, form: Form) -> Result<Expr> {
        let span = self.span();
        let name = if self.word() == "operator" { self.qualified_operator()? } else { self.operator_name()? };
        let operand = self.prefixed(|p| p.climb(binding::OPERATOR + 1, form))?;
        let op = match name.iter().map(String::as_str).collect::<Vec<_>>()[..] {
            ["~"] => UnaryOperator::BitwiseNot,
            ["@"] => UnaryOperator::PGAbs,
            ["|/"] => UnaryOperator::PGSquareRoot,
            ["||/"] => UnaryOperator::PGCubeRoot,
            _ => return Ok(ExprNode::PrefixOperator { name: &name.join("."), operand }.into_expr(span)),
        };
        Ok(Expr::UnaryOp { op, expr: Box::new(apart(operand)) })
    }
}

fn joined(left: Expr, op: Op, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

/// Puts an operand in parentheses that begins with an operator: trees are printed without a blank between the two.
fn apart(operand: Expr) -> Expr {
    fn begins(mut e: &Expr) -> bool {
        loop {
            e = match e {
                Expr::BinaryOp { left, .. } => left,
                Expr::Cast { expr, kind: sqlparser::ast::CastKind::DoubleColon, .. } => expr,
                Expr::UnaryOp { op, .. } => return *op != UnaryOperator::Not,
                other => return matches!(ExprNode::of(other), Some(ExprNode::PrefixOperator { .. })),
            }
        }
    }
    if begins(&operand) { Expr::Nested(Box::new(operand)) } else { operand }
}
