//! Numeric templates. The writer follows PostgreSQL's `NUM_processor` step by step, names included, because its blanks and signs
//! follow from the order of its steps rather than from any rule.

use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{Entry, err, f8, i8, numeric, s, text, txt};
use crate::functions::numeric::num;
use crate::types::release::Release;
use crate::types::{Datum, Numeric};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Node {
    Nine,
    Zero,
    Point,
    Group,
    Currency,
    Minus,
    Plus,
    Sign,
    Ordinal(bool),
    Roman(bool),
    Nothing,
    Literal(char),
}

/// What the template asks for (`NUMDesc`).
#[derive(Default)]
struct Template {
    nodes: Vec<Node>,
    pre: usize,
    post: usize,
    fill: bool,
    decimal: bool,
    zero: bool,
    zero_start: usize,
    zero_end: usize,
    lsign: bool,
    lsign_pre: bool,
    pre_lsign_num: usize,
    plus: bool,
    minus: bool,
    bracket: bool,
    multi: Option<usize>,
    roman: bool,
    exponent: bool,
    /// The locale's currency symbol, if it has one.
    currency: Option<char>,
}

fn syntax<T>(message: &str) -> Result<T> {
    err(SqlState::SYNTAX_ERROR, message)
}

fn parse(template: &str) -> Result<Template> {
    const WORDS: &[&str] = &["EEEE", "FM", "MI", "PL", "PR", "RN", "SG", "TH", "V", "9", "0", ".", ",", "D", "G", "L", "S", "B", "C"];
    let mut t = Template::default();
    let mut rest = template;
    while let Some(c) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let mut chars = quoted.chars();
            while let Some(c) = chars.next().filter(|c| *c != '"') {
                // A backslash stands for what follows it.
                let escaped = if c == '\\' { chars.next() } else { None };
                t.nodes.push(Node::Literal(escaped.unwrap_or(c)));
            }
            rest = chars.as_str();
            continue;
        }
        if let Some(escaped) = rest.strip_prefix("\\\"") {
            t.nodes.push(Node::Literal('"'));
            rest = escaped;
            continue;
        }
        let word =
            WORDS.iter().find(|w| rest.len() >= w.len() && rest.is_char_boundary(w.len()) && rest[..w.len()].eq_ignore_ascii_case(w));
        let Some(word) = word else {
            t.nodes.push(Node::Literal(c));
            rest = &rest[c.len_utf8()..];
            continue;
        };
        let lower = rest.starts_with(|c: char| c.is_ascii_lowercase());
        rest = &rest[word.len()..];
        if t.exponent && *word != "EEEE" && !matches!(*word, "FM") {
            return syntax("\"EEEE\" must be the last pattern used");
        }
        let node = keyword(&mut t, word, lower)?;
        t.nodes.push(node);
    }
    if t.exponent && (t.fill || t.lsign || t.bracket || t.minus || t.plus || t.roman || t.multi.is_some()) {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "\"EEEE\" is incompatible with other formats")
            .detail("\"EEEE\" may only be used together with digit and decimal point patterns."));
    }
    Ok(t)
}

fn keyword(t: &mut Template, word: &str, lower: bool) -> Result<Node> {
    Ok(match word {
        "9" => {
            if t.bracket {
                return syntax("\"9\" must be ahead of \"PR\"");
            }
            match &mut t.multi {
                Some(n) => *n += 1,
                None if t.decimal => t.post += 1,
                None => t.pre += 1,
            }
            Node::Nine
        }
        "0" => {
            if t.bracket {
                return syntax("\"0\" must be ahead of \"PR\"");
            }
            if !t.zero && !t.decimal {
                t.zero = true;
                t.zero_start = t.pre + 1;
            }
            if t.decimal {
                t.post += 1;
            } else {
                t.pre += 1;
            }
            t.zero_end = t.pre + t.post;
            Node::Zero
        }
        "." | "D" => {
            if t.decimal {
                return syntax("multiple decimal points");
            }
            if t.multi.is_some() {
                return syntax("cannot use \"V\" and decimal point together");
            }
            t.decimal = true;
            Node::Point
        }
        "," | "G" => Node::Group,
        "L" => Node::Currency,
        "FM" => {
            t.fill = true;
            Node::Nothing
        }
        "S" => {
            if t.lsign {
                return syntax("cannot use \"S\" twice");
            }
            if t.plus || t.minus || t.bracket {
                return syntax("cannot use \"S\" and \"PL\"/\"MI\"/\"SG\"/\"PR\" together");
            }
            t.lsign = true;
            if !t.decimal {
                t.lsign_pre = true;
                t.pre_lsign_num = t.pre;
            }
            Node::Nothing
        }
        "MI" => {
            if t.lsign {
                return syntax("cannot use \"S\" and \"MI\" together");
            }
            t.minus = true;
            Node::Minus
        }
        "PL" => {
            if t.lsign {
                return syntax("cannot use \"S\" and \"PL\" together");
            }
            t.plus = true;
            Node::Plus
        }
        "SG" => {
            if t.lsign {
                return syntax("cannot use \"S\" and \"SG\" together");
            }
            t.minus = true;
            t.plus = true;
            Node::Sign
        }
        "PR" => {
            if t.lsign || t.plus || t.minus {
                return syntax("cannot use \"PR\" and \"S\"/\"PL\"/\"MI\"/\"SG\" together");
            }
            t.bracket = true;
            Node::Nothing
        }
        "RN" => {
            t.roman = true;
            Node::Roman(lower)
        }
        "TH" => Node::Ordinal(lower),
        "V" => {
            if t.decimal {
                return syntax("cannot use \"V\" and decimal point together");
            }
            t.multi = Some(0);
            Node::Nothing
        }
        "EEEE" => {
            t.exponent = true;
            Node::Nothing
        }
        _ => Node::Nothing,
    })
}

/// `st`, `nd`, `rd`, `th` of a decimal number.
pub(super) fn ordinal(digits: &str, lower: bool) -> &'static str {
    let teen = digits.len() >= 2 && digits.as_bytes()[digits.len() - 2] == b'1';
    let i = match digits.as_bytes().last() {
        Some(b'1') if !teen => 0,
        Some(b'2') if !teen => 1,
        Some(b'3') if !teen => 2,
        _ => 3,
    };
    if lower { ["st", "nd", "rd", "th"][i] } else { ["ST", "ND", "RD", "TH"][i] }
}

const ROMAN_LENGTH_MAX: usize = 15;
const ROMAN_PARTS: &[(i64, &str)] = &[
    (1000, "M"),
    (900, "CM"),
    (500, "D"),
    (400, "CD"),
    (100, "C"),
    (90, "XC"),
    (50, "L"),
    (40, "XL"),
    (10, "X"),
    (9, "IX"),
    (5, "V"),
    (4, "IV"),
    (1, "I"),
];

fn roman(n: i64) -> String {
    if !(1..=3999).contains(&n) {
        return "#".repeat(ROMAN_LENGTH_MAX);
    }
    let (mut n, mut out) = (n, String::new());
    for (v, r) in ROMAN_PARTS {
        while n >= *v {
            out.push_str(r);
            n -= v;
        }
    }
    out
}

/// Writer state (`NUMProc`).
struct Writer<'a> {
    t: &'a Template,
    negative: bool,
    number: Vec<u8>,
    at: usize,
    sign_wrote: bool,
    num_in: bool,
    num_curr: usize,
    num_count: usize,
    out_pre_spaces: usize,
    zero_start: usize,
    lsign_pre: bool,
    bracket: bool,
    last_relevant: Option<usize>,
    out: String,
}

impl Writer<'_> {
    fn relevant_is_point(&self) -> bool {
        self.last_relevant.is_some_and(|p| self.number.get(p) == Some(&b'.'))
    }
    fn predec_space(&self) -> bool {
        !self.t.zero && self.at == 0 && self.number.first() == Some(&b'0') && self.t.post != 0
    }
    fn sign_first(&mut self) {
        let begins = self.num_curr >= self.out_pre_spaces || (self.t.zero && self.zero_start == self.num_curr);
        if self.sign_wrote || !begins || (self.predec_space() && !self.relevant_is_point()) {
            return;
        }
        if self.t.lsign {
            if self.lsign_pre {
                self.out.push(if self.negative { '-' } else { '+' });
                self.sign_wrote = true;
            }
        } else if self.bracket {
            self.out.push(if self.negative { '<' } else { ' ' });
            self.sign_wrote = true;
        } else {
            if self.negative {
                self.out.push('-');
            } else if !self.t.fill {
                self.out.push(' ');
            }
            self.sign_wrote = true;
        }
    }
    fn part(&mut self, node: Node) {
        if self.t.roman {
            return;
        }
        self.num_in = false;
        self.sign_first();
        if self.num_curr < self.out_pre_spaces && (self.zero_start > self.num_curr || !self.t.zero) {
            if !self.t.fill {
                self.out.push(' ');
            }
        } else if self.t.zero && self.num_curr < self.out_pre_spaces {
            self.out.push('0');
            self.num_in = true;
        } else {
            match self.number.get(self.at).copied() {
                Some(b'.') => {
                    if !self.relevant_is_point() || self.t.fill {
                        self.out.push('.');
                    }
                }
                digit => {
                    if self.last_relevant.is_some_and(|p| self.at > p) && node != Node::Zero {
                        // A trailing zero that FM leaves out.
                    } else if self.predec_space() {
                        if !self.t.fill {
                            self.out.push(' ');
                        } else if self.relevant_is_point() {
                            self.out.push('0');
                        }
                    } else if let Some(d) = digit {
                        self.out.push(d as char);
                        self.num_in = true;
                    }
                }
            }
            if self.at < self.number.len() {
                self.at += 1;
            }
        }
        let mut end = self.num_count + usize::from(self.out_pre_spaces > 0) + usize::from(self.t.decimal);
        if self.last_relevant == Some(self.at) {
            end = self.num_curr;
        }
        if self.num_curr + 1 == end {
            if self.sign_wrote && self.bracket {
                self.out.push(if self.negative { '>' } else { ' ' });
            } else if self.t.lsign && !self.lsign_pre {
                self.out.push(if self.negative { '-' } else { '+' });
            }
        }
        self.num_curr += 1;
    }
    fn node(&mut self, node: Node) {
        match node {
            Node::Nine | Node::Zero | Node::Point => self.part(node),
            Node::Group => {
                if self.num_in {
                    self.out.push(',');
                } else if !self.t.fill {
                    self.out.push(' ');
                }
            }
            Node::Currency => self.out.push(self.t.currency.unwrap_or(' ')),
            Node::Minus => {
                if self.negative {
                    self.out.push('-');
                } else if !self.t.fill {
                    self.out.push(' ');
                }
            }
            Node::Plus => {
                if !self.negative {
                    self.out.push('+');
                } else if !self.t.fill {
                    self.out.push(' ');
                }
            }
            Node::Sign => self.out.push(if self.negative { '-' } else { '+' }),
            Node::Ordinal(lower) => {
                if !self.t.roman && self.number.first() != Some(&b'#') && !self.negative && !self.t.decimal {
                    let digits = String::from_utf8_lossy(&self.number).into_owned();
                    self.out.push_str(ordinal(&digits, lower));
                }
            }
            Node::Roman(_) => {
                let r = String::from_utf8_lossy(&self.number).into_owned();
                if self.t.fill { self.out.push_str(&r) } else { self.out.push_str(&format!("{r:>15}")) }
            }
            Node::Literal(c) => self.out.push(c),
            Node::Nothing => {}
        }
    }
}

/// What EEEE makes of NaN and infinities.
fn no_exponent(t: &Template) -> String {
    format!(" {}.{}", "#".repeat(t.pre), "#".repeat(t.post + 4))
}

fn with_exponent(negative: bool, mantissa: &str, exponent: i64) -> String {
    format!("{}{mantissa}e{}{:02}", if negative { '-' } else { ' ' }, if exponent < 0 { '-' } else { '+' }, exponent.abs())
}

fn scientific_float(v: f64, t: &Template) -> String {
    if !v.is_finite() {
        return no_exponent(t);
    }
    let shown = format!("{:.*e}", t.post, v.abs());
    let (mantissa, exponent) = shown.split_once('e').unwrap_or((&shown, "0"));
    with_exponent(v < 0.0, mantissa, exponent.parse().unwrap_or(0))
}

/// The exponent is that of the number before it is rounded, as in PostgreSQL: 9.99 with one digit is `10.0e+00`.
fn scientific(n: &Numeric, t: &Template) -> Result<String> {
    if !n.is_finite() {
        return Ok(no_exponent(t));
    }
    let shown = n.to_string();
    let digits = shown.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let exponent = match (whole.trim_start_matches('0').len(), fraction.find(|c| c != '0')) {
        (0, None) => 0,
        (0, Some(zeros)) => -(zeros as i64) - 1,
        (length, _) => length as i64 - 1,
    };
    // The point moves behind the first digit.
    let all: String = [whole, fraction].concat();
    let point = (whole.len() as i64 - exponent).max(0) as usize;
    let moved = match point.checked_sub(all.len()) {
        Some(zeros) => format!("{all}{}", "0".repeat(zeros)),
        None => format!("{}.{}", &all[..point], &all[point..all.len().min(point + t.post + 1)]),
    };
    let mantissa = Numeric::parse(&moved)?.round(t.post as i64).to_string();
    Ok(with_exponent(shown.starts_with('-'), &mantissa, exponent))
}

/// `to_char(numeric, template)`.
/// A template for output under the session's `lc_monetary`, which is `C` or `en_US.UTF-8`.
fn parse_for(context: &EvalContext<'_>, template: &Datum) -> Result<Template> {
    let mut t = parse(text(template)?)?;
    let is_american = || context.session.settings.get("lc_monetary").is_some_and(|locale| locale.eq_ignore_ascii_case("en_US.UTF-8"));
    t.currency = (t.nodes.contains(&Node::Currency) && is_american()).then_some('$');
    Ok(t)
}

fn format(n: &Numeric, t: Template) -> Result<String> {
    if t.exponent {
        return scientific(n, &t);
    }
    let value = match t.multi {
        Some(multi) => n.mul(&Numeric::Finite(num_bigint::BigInt::from(10).pow(multi as u32), 0))?,
        None => n.clone(),
    };
    Ok(write(t, &value))
}

/// The same of a floating-point number, of which no more digits are shown than its type is sure of.
fn format_float(v: f64, sure: usize, mut t: Template) -> Result<String> {
    if t.exponent {
        return Ok(scientific_float(v, &t));
    }
    if t.roman {
        return Ok(write(t, &Numeric::from_f64(v)));
    }
    let v = v * 10f64.powi(t.multi.unwrap_or(0) as i32);
    // The word for infinity counts as so many digits.
    let digits = if v.is_infinite() { "Infinity".len() } else { format!("{:.0}", v.abs()).len() };
    t.post = t.post.min(sure.saturating_sub(digits));
    let value = if v.is_finite() { Numeric::parse(&format!("{v:.*}", t.post))? } else { Numeric::from_f64(v) };
    Ok(write(t, &value))
}

/// A number, multiplied already where the template has a V.
fn write(t: Template, value: &Numeric) -> String {
    let pre = t.pre + t.multi.unwrap_or(0);
    let rounded = if t.roman { value.round(0) } else { value.round(t.post as i64) };
    let shown = rounded.to_string();
    let negative = shown.starts_with('-');
    let digits = shown.trim_start_matches('-').to_owned();
    let (number, out_pre_spaces) = if t.roman {
        let r = roman(rounded.to_i64_exact().unwrap_or(-1));
        (if t.nodes.contains(&Node::Roman(true)) { r.to_lowercase() } else { r }, 0)
    } else {
        let whole = digits.split('.').next().unwrap_or("").len();
        if whole > pre {
            // Too wide: as many marks as the template has digits.
            let marks = format!("{}{}", "#".repeat(pre), if t.decimal { format!(".{}", "#".repeat(t.post)) } else { String::new() });
            (marks, 0)
        } else {
            (digits, pre - whole)
        }
    };
    let mut w = Writer {
        negative: negative && !t.roman,
        at: 0,
        sign_wrote: false,
        num_in: false,
        num_curr: 0,
        num_count: (t.post + pre).saturating_sub(1),
        out_pre_spaces,
        zero_start: t.zero_start.saturating_sub(1),
        lsign_pre: t.lsign_pre,
        bracket: t.bracket,
        last_relevant: None,
        out: String::new(),
        number: number.into_bytes(),
        t: &t,
    };
    if t.plus || t.minus {
        w.sign_wrote = !t.plus || t.minus;
    } else {
        if !negative && t.bracket && t.fill {
            w.bracket = false;
        }
        w.sign_wrote = !negative && t.fill && !t.lsign;
        if w.lsign_pre && t.pre == t.pre_lsign_num {
            w.lsign_pre = false;
        }
    }
    if t.fill
        && t.decimal
        && let Some(point) = w.number.iter().position(|b| *b == b'.')
    {
        let last = (point + 1..w.number.len()).rev().find(|i| w.number[*i] != b'0').unwrap_or(point);
        let kept = if t.zero_end > w.out_pre_spaces { (w.number.len() - 1).min(t.zero_end - w.out_pre_spaces) } else { 0 };
        w.last_relevant = Some(last.max(kept));
    }
    if !w.sign_wrote && w.out_pre_spaces == 0 {
        w.num_count += 1;
    }
    for node in t.nodes.clone() {
        w.node(node);
    }
    w.out
}

/// What `to_number` has read so far (`NUMProc` again).
struct Reader<'a> {
    t: &'a Template,
    input: &'a [u8],
    at: usize,
    sign: Option<u8>,
    digits: String,
    /// Digits before and after the point.
    read: (usize, usize),
    point: bool,
}

impl Reader<'_> {
    fn next(&self) -> Option<u8> {
        self.input.get(self.at).copied()
    }
    /// Takes a sign that stands here.
    fn sign(&mut self, known: &[u8]) {
        if let Some(sign) = self.next().filter(|c| known.contains(c)) {
            self.sign = Some(if sign == b'<' { b'-' } else { sign });
            self.at += 1;
        }
    }
    /// Passes over what cannot belong to a number.
    fn pass(&mut self, most: usize) {
        for _ in 0..most {
            if self.next().is_none_or(|c| c.is_ascii_digit() || b".,+-".contains(&c)) {
                break;
            }
            self.at += 1;
            while self.next().is_some_and(|c| c & 0xc0 == 0x80) {
                self.at += 1;
            }
        }
    }
    /// A place for a digit or for the point. The caller goes on to the next character.
    fn part(&mut self, digit: bool) {
        if self.next() == Some(b' ') {
            self.at += 1;
        }
        if self.sign.is_none() && digit && self.read == (0, 0) {
            self.sign(if self.t.bracket { b"-+<" } else { b"-+" });
        }
        let mut read = true;
        match self.next() {
            None => return,
            Some(c) if c.is_ascii_digit() => {
                if self.point && self.read.1 == self.t.post {
                    return;
                }
                self.digits.push(c as char);
                if self.point { self.read.1 += 1 } else { self.read.0 += 1 }
            }
            Some(b'.') if self.t.decimal && !self.point => {
                self.digits.push('.');
                self.point = true;
            }
            Some(_) => read = false,
        }
        if self.sign.is_some() || self.read == (0, 0) {
            return;
        }
        if self.t.lsign && read {
            // The sign of S stands right behind the last digit.
            if let Some(sign @ (b'-' | b'+')) = self.input.get(self.at + 1).copied() {
                self.sign = Some(sign);
                self.at += 1;
            }
        } else if !read && !self.t.lsign && (self.t.plus || self.t.minus) {
            self.sign = self.next().filter(|c| matches!(c, b'-' | b'+'));
        }
    }
    fn node(&mut self, node: Node) {
        let Some(c) = self.next() else { return };
        match node {
            Node::Nine | Node::Zero | Node::Point => {
                self.part(node != Node::Point);
                self.at += 1;
            }
            Node::Group if !self.t.fill && c == b',' => self.at += 1,
            Node::Currency => self.pass(1),
            Node::Ordinal(_) if !self.t.decimal => self.pass(2),
            Node::Minus | Node::Plus | Node::Sign => {
                let known: &[u8] = match node {
                    Node::Minus => b"-",
                    Node::Plus => b"+",
                    _ => b"-+",
                };
                if known.contains(&c) { self.sign(known) } else { self.pass(1) }
            }
            Node::Literal(_) => {
                self.at += 1;
                while self.next().is_some_and(|c| c & 0xc0 == 0x80) {
                    self.at += 1;
                }
            }
            Node::Group | Node::Ordinal(_) | Node::Nothing | Node::Roman(_) => {}
        }
    }
}

/// `to_number` with `RN`: a numeral is valid if `to_char` would write it so. What follows it is ignored.
fn read_roman(input: &str, t: &Template) -> Result<Datum> {
    if t.nodes.iter().filter(|node| matches!(node, Node::Roman(_))).count() > 1 {
        return syntax("cannot use \"RN\" twice");
    }
    if t.zero || t.decimal || t.lsign || t.plus || t.minus || t.bracket || t.multi.is_some() {
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "\"RN\" is incompatible with other formats")
            .detail("\"RN\" may only be used together with \"FM\"."));
    }
    let mut r = Reader { t, input: input.as_bytes(), at: 0, sign: None, digits: String::new(), read: (0, 0), point: false };
    t.nodes.iter().take_while(|node| !matches!(node, Node::Roman(_))).for_each(|node| r.node(*node));
    if r.read != (0, 0) {
        return Err(SqlError::unsupported("digits before \"RN\" in to_number"));
    }
    let Some(rest) = r.input.get(r.at..).filter(|rest| !rest.is_empty()) else {
        return err(SqlState::INVALID_TEXT_REPRESENTATION, "invalid input syntax for type numeric: \" \"");
    };
    let letters = rest.trim_ascii_start().iter().map(|byte| char::from(byte.to_ascii_uppercase()));
    let numeral: String = letters.take(ROMAN_LENGTH_MAX).take_while(|letter| "IVXLCDM".contains(*letter)).collect();
    let (mut value, mut rest) = (0, numeral.as_str());
    for (part, letters) in ROMAN_PARTS {
        while let Some(after) = rest.strip_prefix(letters) {
            (value, rest) = (value + part, after);
        }
    }
    if roman(value) == numeral {
        Ok(num(Numeric::from(value)))
    } else {
        err(SqlState::INVALID_TEXT_REPRESENTATION, "invalid Roman numeral")
    }
}

/// `to_number`: the digits, sign and point that the template's places meet.
fn read(input: &str, template: &str, release: Release) -> Result<Datum> {
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    let t = parse(template)?;
    if t.roman && release >= Release::Pg18 {
        return read_roman(input, &t);
    }
    if t.exponent || t.roman {
        return err(SqlState::FEATURE_NOT_SUPPORTED, format!("\"{}\" not supported for input", if t.roman { "RN" } else { "EEEE" }));
    }
    let mut r = Reader { t: &t, input: input.as_bytes(), at: 0, sign: None, digits: String::new(), read: (0, 0), point: false };
    for node in &t.nodes {
        r.node(*node);
    }
    let shown = format!("{}{}", r.sign.map_or(' ', char::from), r.digits.strip_suffix('.').unwrap_or(&r.digits));
    if r.read == (0, 0) {
        return err(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input syntax for type numeric: \"{shown}\""));
    }
    let whole = r.digits.split('.').next().unwrap_or_default().trim_start_matches('0').len();
    let places = t.pre + t.multi.unwrap_or(0);
    if whole > places {
        let (precision, scale) = (places + r.read.1, r.read.1);
        return Err(SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "numeric field overflow")
            .detail(format!("A field with precision {precision}, scale {scale} must round to an absolute value less than 10^{places}.")));
    }
    let mut n = Numeric::parse(shown.trim_start())?;
    if let Some(multi) = t.multi {
        // PostgreSQL multiplies by a power of ten that has 16 decimal places.
        let factor = Numeric::Finite(1.into(), multi as u32).round(multi.max(16) as i64);
        n = n.mul(&factor)?;
    }
    Ok(num(n))
}

pub(super) const ENTRIES: &[Entry] = &[
    s("numeric_to_char", |c, x| format(numeric(&x[0])?, parse_for(c, &x[1])?).map(txt)),
    s("int4_to_char", |c, x| {
        let (n, t) = (i8(&x[0])?, parse_for(c, &x[1])?);
        if t.exponent { Ok(txt(scientific_float(n as f64, &t))) } else { format(&Numeric::from(n), t).map(txt) }
    }),
    s("int8_to_char", |c, x| format(&Numeric::from(i8(&x[0])?), parse_for(c, &x[1])?).map(txt)),
    s("float4_to_char", |c, x| format_float(super::super::args::f4(&x[0])?.into(), 6, parse_for(c, &x[1])?).map(txt)),
    s("float8_to_char", |c, x| format_float(f8(&x[0])?, 15, parse_for(c, &x[1])?).map(txt)),
    s("numeric_to_number", |c, x| read(text(&x[0])?, text(&x[1])?, c.session.release())),
];
