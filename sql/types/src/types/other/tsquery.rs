//! `tsquery`: what a document must have, and where.
//!
//! A phrase is found by places: each part answers where it ends and how wide it is, and may answer with the places where it does *not* match ([`Places::except`]),
//! so that `!` works within phrases.

use std::cmp::Ordering;

use super::tsvector::{PLACE_MAX, TsVector, take_text, take_word, weight_letter, weight_of, write_quoted};
use crate::error::{Result, SqlError, SqlState};
use crate::types::binary_io::Cursor;
use crate::types::limits::{STORED_DEPTH_MAX, deeper};

/// Deepest nesting of a query.
const DEPTH_MAX: usize = 1000;

/// A lexeme that is looked for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub struct Term {
    pub text: String,
    /// Lexemes that begin with it will do.
    pub prefix: bool,
    /// A bit for each weight that will do; none: all do.
    pub weights: u8,
}

#[derive(Debug, PartialEq, Eq, Hash)]
pub enum Query {
    Term(Term),
    Not(Box<Query>),
    And(Box<(Query, Query)>),
    Or(Box<(Query, Query)>),
    /// The second so many places after the first.
    Phrase(Box<(Query, Query)>, u16),
}

impl Clone for Query {
    fn clone(&self) -> Self {
        deeper(|| match self {
            Query::Term(term) => Query::Term(term.clone()),
            Query::Not(query) => Query::Not(query.clone()),
            Query::And(pair) => Query::And(pair.clone()),
            Query::Or(pair) => Query::Or(pair.clone()),
            Query::Phrase(pair, distance) => Query::Phrase(pair.clone(), *distance),
        })
    }
}

/// A chain of operators is as deep as it is long.
impl Drop for Query {
    fn drop(&mut self) {
        let clear = |operand: &mut Query| {
            if !matches!(operand, Query::Term(_)) {
                deeper(|| *operand = Query::Term(Term::default()));
            }
        };
        match self {
            Query::Term(_) => {}
            Query::Not(query) => clear(query),
            Query::And(pair) | Query::Or(pair) | Query::Phrase(pair, _) => {
                clear(&mut pair.0);
                clear(&mut pair.1);
            }
        }
    }
}

/// A whole `tsquery`; one of stop words alone is empty and matches nothing.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
pub struct TsQuery(pub Option<Query>);

/// How a term occurs in a document.
pub enum Hit {
    No,
    /// Ascending.
    At(Vec<u16>),
    /// In a document whose places were stripped.
    Somewhere,
}

/// Where a part of a phrase ends.
#[derive(Default)]
struct Places {
    at: Vec<i32>,
    /// Everywhere but there.
    except: bool,
    /// Places between its first and its last lexeme.
    width: i32,
}

/// A part of a query while it is put together: a stop word leaves nothing but distance to its neighbours in a phrase.
pub struct Part {
    query: Option<Query>,
    left: u16,
    right: u16,
}

impl From<Option<Query>> for Part {
    fn from(query: Option<Query>) -> Part {
        Part { query, left: 0, right: 0 }
    }
}

/// How two parts are joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Join {
    And,
    Or,
    Phrase(u16),
}

impl Part {
    pub fn join(self, how: Join, other: Part) -> Part {
        let (distance, phrase) = match how {
            Join::Phrase(n) => (n, true),
            _ => (0, false),
        };
        let sum = |a: u16, b: u16| a.saturating_add(b).saturating_add(distance);
        match (self.query, other.query) {
            (None, None) => {
                let gone = if phrase { sum(self.left, other.left) } else { self.left.max(other.left) };
                Part { query: None, left: gone, right: gone }
            }
            (None, right) if phrase => Part { query: right, left: sum(self.left, other.left), right: other.right },
            (None, right) => Part { query: right, left: other.left, right: other.right },
            (left, None) if phrase => Part { query: left, left: self.left, right: sum(self.right, other.right) },
            (left, None) => Part { query: left, left: self.left, right: self.right },
            (Some(a), Some(b)) => {
                let pair = Box::new((a, b));
                match how {
                    Join::And => Some(Query::And(pair)).into(),
                    Join::Or => Some(Query::Or(pair)).into(),
                    Join::Phrase(_) => {
                        let query = Query::Phrase(pair, distance.saturating_add(self.right).saturating_add(other.left).min(PLACE_MAX + 1));
                        Part { query: Some(query), left: self.left, right: other.right }
                    }
                }
            }
        }
    }
    #[must_use]
    pub fn negated(self) -> Part {
        Part { query: self.query.map(|q| Query::Not(Box::new(q))), ..self }
    }
    pub fn finish(self) -> TsQuery {
        TsQuery(self.query)
    }
}

/// Joins two ascending lists: what is in both, only in the left one, only in the right one.
fn merge(left: &Places, by_left: i32, right: &Places, by_right: i32, both: bool, left_only: bool, right_only: bool) -> Vec<i32> {
    let (mut i, mut j, mut out) = (0, 0, Vec::new());
    while i < left.at.len() || j < right.at.len() {
        let a = left.at.get(i).map_or(i32::MAX, |p| p + by_left);
        let b = right.at.get(j).map_or(i32::MAX, |p| p + by_right);
        let (keep, place) = match a.cmp(&b) {
            Ordering::Equal => (both, a),
            Ordering::Less => (left_only, a),
            Ordering::Greater => (right_only, b),
        };
        i += usize::from(a <= b);
        j += usize::from(b <= a);
        if keep {
            out.push(place);
        }
    }
    out
}

impl Query {
    /// Whether a document matches that answers how each term occurs in it.
    pub fn matches(&self, find: &mut dyn FnMut(&Term) -> Hit) -> bool {
        deeper(|| match self {
            Query::Term(term) => !matches!(find(term), Hit::No),
            Query::Not(q) => !q.matches(find),
            Query::And(p) => p.0.matches(find) && p.1.matches(find),
            Query::Or(p) => p.0.matches(find) || p.1.matches(find),
            Query::Phrase(..) => matches!(self.places(find), Some(Some(_))),
        })
    }

    /// `Some(None)`: perhaps, since places are not known. `None`: nowhere.
    fn places(&self, find: &mut dyn FnMut(&Term) -> Hit) -> Option<Option<Places>> {
        deeper(|| {
            let found = |at: Vec<i32>, except: bool, width: i32| {
                if at.is_empty() && !except { None } else { Some(Some(Places { at, except, width })) }
            };
            match self {
                Query::Term(term) => match find(term) {
                    Hit::No => None,
                    Hit::Somewhere => Some(None),
                    Hit::At(at) => found(at.into_iter().map(i32::from).collect(), false, 0),
                },
                Query::Not(q) => match q.places(find) {
                    None => Some(Some(Places { except: true, ..Places::default() })),
                    Some(None) => Some(None),
                    Some(Some(p)) => found(p.at, !p.except, p.width),
                },
                Query::And(pair) | Query::Phrase(pair, _) => {
                    let (l, r) = (pair.0.places(find)?, pair.1.places(find)?);
                    let (Some(l), Some(r)) = (l, r) else { return Some(None) };
                    let (by_left, by_right, width) = match self {
                        Query::Phrase(_, distance) => {
                            let distance = i32::from(*distance);
                            (distance + r.width, 0, distance + l.width + r.width)
                        }
                        _ => {
                            let width = l.width.max(r.width);
                            (width - l.width, width - r.width, width)
                        }
                    };
                    let at = match (l.except, r.except) {
                        (true, true) => return found(merge(&l, by_left, &r, by_right, true, true, true), true, width),
                        (true, false) => merge(&l, by_left, &r, by_right, false, false, true),
                        (false, true) => merge(&l, by_left, &r, by_right, false, true, false),
                        (false, false) => merge(&l, by_left, &r, by_right, true, false, false),
                    };
                    found(at, false, width)
                }
                Query::Or(pair) => {
                    let (l, r) = (pair.0.places(find), pair.1.places(find));
                    if l.is_none() && r.is_none() {
                        return None;
                    }
                    let (Some(l), Some(r)) = (l.unwrap_or(Some(Places::default())), r.unwrap_or(Some(Places::default()))) else {
                        return Some(None);
                    };
                    let width = l.width.max(r.width);
                    let merged = |both, left, right| merge(&l, width - l.width, &r, width - r.width, both, left, right);
                    match (l.except, r.except) {
                        (true, true) => found(merged(true, false, false), true, width),
                        (true, false) => found(merged(false, true, false), true, width),
                        (false, true) => found(merged(false, false, true), true, width),
                        (false, false) => found(merged(true, true, true), false, width),
                    }
                }
            }
        })
    }

    /// Every term, from the left.
    pub(crate) fn terms<'a>(&'a self, out: &mut Vec<&'a Term>) {
        deeper(|| match self {
            Query::Term(term) => out.push(term),
            Query::Not(q) => q.terms(out),
            Query::And(p) | Query::Or(p) | Query::Phrase(p, _) => {
                p.0.terms(out);
                p.1.terms(out);
            }
        })
    }
    /// Most operators above a term.
    pub fn depth(&self) -> usize {
        let (mut deepest, mut open) = (0, vec![(self, 0)]);
        while let Some((query, depth)) = open.pop() {
            match query {
                Query::Term(_) => deepest = deepest.max(depth),
                Query::Not(operand) => open.push((operand, depth + 1)),
                Query::And(pair) | Query::Or(pair) | Query::Phrase(pair, _) => open.extend([(&pair.0, depth + 1), (&pair.1, depth + 1)]),
            }
        }
        deepest
    }
    /// Terms and operators.
    pub(crate) fn nodes(&self) -> usize {
        deeper(|| {
            1 + match self {
                Query::Term(_) => 0,
                Query::Not(q) => q.nodes(),
                Query::And(p) | Query::Or(p) | Query::Phrase(p, _) => p.0.nodes() + p.1.nodes(),
            }
        })
    }

    fn priority(&self) -> u8 {
        match self {
            Query::Or(_) => 1,
            Query::And(_) => 2,
            Query::Phrase(..) => 3,
            Query::Not(_) => 4,
            Query::Term(_) => 5,
        }
    }

    fn write(&self, parent: u8, right_of_phrase: bool, out: &mut String) {
        deeper(|| {
            let own = self.priority();
            let enclosed = own < parent || right_of_phrase && matches!(self, Query::Phrase(..));
            if enclosed {
                out.push_str("( ");
            }
            match self {
                Query::Term(term) => {
                    write_quoted(&term.text, out);
                    if term.prefix || term.weights != 0 {
                        out.push(':');
                    }
                    if term.prefix {
                        out.push('*');
                    }
                    out.extend((0..4).rev().filter(|w| term.weights >> w & 1 == 1).map(weight_letter));
                }
                Query::Not(q) => {
                    out.push('!');
                    q.write(own, false, out);
                }
                Query::And(p) | Query::Or(p) | Query::Phrase(p, _) => {
                    p.0.write(own, false, out);
                    match self {
                        Query::And(_) => out.push_str(" & "),
                        Query::Or(_) => out.push_str(" | "),
                        Query::Phrase(_, 1) => out.push_str(" <-> "),
                        Query::Phrase(_, n) => out.push_str(&format!(" <{n}> ")),
                        _ => {}
                    }
                    p.1.write(own, matches!(self, Query::Phrase(..)), out);
                }
            }
            if enclosed {
                out.push_str(" )");
            }
        })
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        deeper(|| {
            match self {
                Query::Term(term) => {
                    out.extend([1, term.weights, u8::from(term.prefix)]);
                    out.extend_from_slice(term.text.as_bytes());
                    out.push(0);
                }
                Query::Not(q) => {
                    out.extend([2, 1]);
                    q.write_binary(out);
                }
                Query::And(p) | Query::Or(p) | Query::Phrase(p, _) => {
                    match self {
                        Query::And(_) => out.extend([2, 2]),
                        Query::Or(_) => out.extend([2, 3]),
                        Query::Phrase(_, n) => {
                            out.extend([2, 4]);
                            out.extend_from_slice(&n.to_be_bytes());
                        }
                        _ => {}
                    }
                    // The right operand comes first.
                    p.1.write_binary(out);
                    p.0.write_binary(out);
                }
            }
        })
    }

    fn read_binary(c: &mut Cursor<'_>, depth: usize) -> Result<Query> {
        deeper(|| {
            let bad = |message: &str| SqlError::new(SqlState::INVALID_BINARY_REPRESENTATION, message);
            if depth > STORED_DEPTH_MAX {
                return Err(bad("invalid tsquery: nested too deeply"));
            }
            let [kind, what] = c.array::<2>()?;
            if kind == 1 {
                let prefix = c.array::<1>()?[0] != 0;
                if what > 15 {
                    return Err(bad("invalid tsquery: invalid weight bitmap"));
                }
                return Ok(Query::Term(Term { text: take_text(c)?, prefix, weights: what }));
            }
            if kind != 2 || !(1..=4).contains(&what) {
                return Err(bad("invalid tsquery: unrecognized operator type"));
            }
            let distance = if what == 4 { c.i16()? as u16 } else { 0 };
            let right = Query::read_binary(c, depth + 1)?;
            if what == 1 {
                return Ok(Query::Not(Box::new(right)));
            }
            let pair = Box::new((Query::read_binary(c, depth + 1)?, right));
            Ok(match what {
                2 => Query::And(pair),
                3 => Query::Or(pair),
                _ => Query::Phrase(pair, distance),
            })
        })
    }
}

impl TsQuery {
    /// Reads the text form: lexemes as they stand.
    ///
    /// # Errors
    /// `42601`
    pub(crate) fn parse(text: &str) -> Result<TsQuery> {
        parse(text, &mut |term| Ok(Some(Query::Term(term)).into())).map(Part::finish)
    }
    /// Appends the text form.
    pub fn write(&self, out: &mut String) {
        if let Some(query) = &self.0 {
            query.write(0, false, out);
        }
    }
    /// Whether a document has what is asked for.
    pub fn matches(&self, document: &TsVector) -> bool {
        let Some(query) = &self.0 else { return false };
        query.matches(&mut |term| {
            let lexemes = document.find(&term.text, term.prefix);
            if lexemes.is_empty() {
                return Hit::No;
            }
            if lexemes.iter().any(|l| l.places.is_empty()) {
                return Hit::Somewhere;
            }
            let wanted = lexemes.iter().flat_map(|l| &l.places).filter(|p| term.weights == 0 || term.weights >> p.weight & 1 == 1);
            let mut at: Vec<u16> = wanted.map(|p| p.at).collect();
            at.sort_unstable();
            at.dedup();
            if at.is_empty() { Hit::No } else { Hit::At(at) }
        })
    }
    pub fn nodes(&self) -> usize {
        self.0.as_ref().map_or(0, Query::nodes)
    }
    pub fn terms(&self) -> Vec<&Term> {
        let mut out = Vec::new();
        if let Some(query) = &self.0 {
            query.terms(&mut out);
        }
        out
    }
    pub(super) fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&(self.nodes() as i32).to_be_bytes());
        if let Some(query) = &self.0 {
            query.write_binary(out);
        }
    }
    pub(super) fn read_binary(c: &mut Cursor<'_>) -> Result<TsQuery> {
        Ok(TsQuery(if c.i32()? == 0 { None } else { Some(Query::read_binary(c, 0)?) }))
    }
    /// Most operators above a term.
    pub(crate) fn depth(&self) -> usize {
        self.0.as_ref().map_or(0, Query::depth)
    }
    pub(crate) fn size(&self) -> usize {
        self.nodes() * size_of::<Query>() + self.terms().iter().map(|t| t.text.len()).sum::<usize>()
    }
    /// Bytes in an order of the values: shorter ones first. The binary form begins with the number of nodes.
    pub(super) fn sort_key(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_binary(&mut out);
        out
    }
}

impl TsQuery {
    /// The order of the operators: by the number of nodes, then by the size of the terms, then node by node. Weights and `:*` do not count.
    pub fn operator_order(&self, other: &TsQuery) -> Ordering {
        let size = |query: &TsQuery| (query.nodes(), query.terms().iter().map(|term| term.text.len() + 1).sum::<usize>());
        size(self).cmp(&size(other)).then_with(|| match (&self.0, &other.0) {
            (Some(a), Some(b)) => a.node_order(b),
            _ => Ordering::Equal,
        })
    }
}

impl Term {
    /// PostgreSQL's order of terms, which goes by a checksum of their texts.
    pub fn order(&self, other: &Term) -> Ordering {
        // CRC-32 with the table of the reversed polynomial, used from the front.
        let entry = |n: u32| (0..8).fold(n, |c, _| if c & 1 == 1 { (c >> 1) ^ 0xEDB8_8320 } else { c >> 1 });
        let checksum = |text: &str| !text.bytes().fold(u32::MAX, |crc, b| entry((crc >> 24) ^ u32::from(b)) ^ (crc << 8)) as i32;
        checksum(&other.text).cmp(&checksum(&self.text)).then_with(|| self.text.cmp(&other.text))
    }
}

impl Query {
    /// The position of its kind in PostgreSQL's order of nodes.
    pub fn kind_rank(&self) -> i32 {
        match self {
            Query::Phrase(..) => 0,
            Query::Or(_) => 1,
            Query::And(_) => 2,
            Query::Not(_) => 3,
            Query::Term(_) => 4,
        }
    }

    fn node_order(&self, other: &Query) -> Ordering {
        let operands = |a: &(Query, Query), b: &(Query, Query)| a.1.node_order(&b.1).then_with(|| a.0.node_order(&b.0));
        deeper(|| match (self, other) {
            (Query::Term(a), Query::Term(b)) => a.order(b),
            (Query::Not(a), Query::Not(b)) => a.node_order(b),
            (Query::And(a), Query::And(b)) | (Query::Or(a), Query::Or(b)) => operands(a, b),
            (Query::Phrase(a, m), Query::Phrase(b, n)) => operands(a, b).then(n.cmp(m)),
            _ => self.kind_rank().cmp(&other.kind_rank()),
        })
    }
}

impl Ord for TsQuery {
    fn cmp(&self, other: &Self) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl PartialOrd for TsQuery {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// What becomes of a word in a query.
type Value<'a> = dyn FnMut(Term) -> Result<Part> + 'a;

struct Parser<'t, 'v> {
    text: &'t str,
    rest: &'t str,
    depth: usize,
    value: &'t mut Value<'v>,
}

/// Reads a query; `value` makes something of each word.
///
/// # Errors
/// `42601`, and those of `value`.
pub fn parse(text: &str, value: &mut Value<'_>) -> Result<Part> {
    let mut p = Parser { text, rest: text.trim_start(), depth: 0, value };
    if p.rest.is_empty() {
        return Ok(None.into());
    }
    let part = p.infix(0)?;
    if p.rest.is_empty() { Ok(part) } else { Err(p.bad()) }
}

impl Parser<'_, '_> {
    #[cold]
    fn bad(&self) -> SqlError {
        SqlError::new(SqlState::SYNTAX_ERROR, format!("syntax error in tsquery: \"{}\"", self.text))
    }
    fn take(&mut self, mark: char) -> bool {
        match self.rest.strip_prefix(mark) {
            Some(after) => {
                self.rest = after.trim_start();
                true
            }
            None => false,
        }
    }
    /// `<->` or `<3>`
    fn phrase(&self) -> Result<Option<(u16, usize)>> {
        let Some(inner) = self.rest.strip_prefix('<') else { return Ok(None) };
        let end = inner.find('>').ok_or_else(|| self.bad())?;
        if &inner[..end] == "-" {
            return Ok(Some((1, 3)));
        }
        if inner[..end].is_empty() || !inner[..end].bytes().all(|b| b.is_ascii_digit()) {
            return Err(self.bad());
        }
        match inner[..end].parse::<u16>() {
            Ok(n) if n <= PLACE_MAX + 1 => Ok(Some((n, end + 2))),
            _ => Err(SqlError::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("distance in phrase operator must be an integer value between zero and {} inclusive", PLACE_MAX + 1),
            )),
        }
    }
    /// Operators that bind more tightly than `least`: 0 `|`, 1 `&`, 2 `<->`.
    fn infix(&mut self, least: u8) -> Result<Part> {
        let mut left = if least == 2 { self.operand()? } else { self.infix(least + 1)? };
        loop {
            let how = match least {
                0 if self.take('|') => Join::Or,
                1 if self.take('&') => Join::And,
                2 => match self.phrase()? {
                    Some((distance, length)) => {
                        self.rest = self.rest[length..].trim_start();
                        Join::Phrase(distance)
                    }
                    None => return Ok(left),
                },
                _ => return Ok(left),
            };
            let right = if least == 2 { self.operand()? } else { self.infix(least + 1)? };
            crate::cancel::check()?;
            left = left.join(how, right);
        }
    }
    fn operand(&mut self) -> Result<Part> {
        self.depth += 1;
        if self.depth > DEPTH_MAX {
            return Err(SqlError::new(SqlState::STATEMENT_TOO_COMPLEX, "stack depth limit exceeded"));
        }
        let part = if self.take('!') {
            self.operand()?.negated()
        } else if self.take('(') {
            let inner = self.infix(0)?;
            if !self.take(')') {
                return Err(self.bad());
            }
            inner
        } else if self.rest.is_empty() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, format!("no operand in tsquery: \"{}\"", self.text)));
        } else {
            let text = take_word(&mut self.rest, |c| matches!(c, '!' | '&' | '|' | '(' | ')')).ok_or_else(|| self.bad())?;
            let mut term = Term { text, ..Term::default() };
            if let Some(after) = self.rest.strip_prefix(':') {
                self.rest = after;
                while let Some(c) = self.rest.chars().next() {
                    match (c, weight_of(c)) {
                        ('*', _) => term.prefix = true,
                        (_, Some(weight)) => term.weights |= 1 << weight,
                        _ => break,
                    }
                    self.rest = &self.rest[1..];
                }
            }
            self.rest = self.rest.trim_start();
            (self.value)(term)?
        };
        self.depth -= 1;
        Ok(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_matches() {
        let case = |text: &str| match TsQuery::parse(text) {
            Ok(q) => {
                let mut out = String::new();
                q.write(&mut out);
                let mut binary = Vec::new();
                q.write_binary(&mut binary);
                assert_eq!(TsQuery::read_binary(&mut Cursor(&binary)).unwrap(), q);
                out
            }
            Err(e) => e.message,
        };
        assert_eq!(case("a & b | c"), "'a' & 'b' | 'c'");
        assert_eq!(case("a & (b | !c:*AB)"), "'a' & ( 'b' | !'c':*AB )");
        assert_eq!(case("a <-> (b <2> c)"), "'a' <-> ( 'b' <2> 'c' )");
        assert_eq!(case("a <-> b <2> c"), "'a' <-> 'b' <2> 'c'");
        assert_eq!(case("a b"), "syntax error in tsquery: \"a b\"");
        let document = TsVector::parse("fat:1 cat:2 sat:3A mat:6").unwrap();
        let holds = |q: &str| TsQuery::parse(q).unwrap().matches(&document);
        assert!(holds("fat <-> cat") && !holds("cat <-> fat") && holds("fat <-> cat <-> sat") && holds("sat <3> mat"));
        assert!(holds("fat <-> !dog") && !holds("fat <-> !cat") && holds("sat:A") && !holds("cat:A") && holds("sa:*"));
        assert!(!holds("!fat") && holds("(fat | dog) <-> cat") && !TsQuery::default().matches(&document));
    }
}
