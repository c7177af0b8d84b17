//! Evaluation of `jsonpath`: PostgreSQL's reading of SQL/JSON, with its two modes.
//!
//! Every item is applied to one value and finds any number of them. `found` is where they go; without it only their existence is asked, and the first one ends
//! the search. An error inside a condition makes it unknown; elsewhere it ends the evaluation, silently if the call says so. Errors that are not the data's
//! fault ([`Fail::Hard`]) are never silenced.

mod conversion;
mod entries;
mod moment;
mod mutability;
mod predicate;
pub(in crate::functions) mod query;
pub(in crate::functions) mod table;

pub(in crate::functions) use entries::{ENTRIES, ENTRIES_OF_18};
pub use mutability::is_mutable_path;

use std::borrow::Cow;
use std::sync::Arc;

use moment::Moment;

use crate::cancel;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::types::limits::deeper;
use crate::types::other::jsonpath::{Arithmetic, DEEPEST, Item, JsonPath, Method, Path};
use crate::types::release::Release;
use crate::types::{Jsonb, Numeric};

/// What an item is applied to and what it finds.
#[derive(Clone, Debug)]
pub(super) enum Value<'a> {
    Json(Cow<'a, Jsonb>),
    /// What `.datetime()` makes.
    Moment(Box<Moment>),
}

/// Why an evaluation ends.
pub(super) enum Fail {
    /// Silenced if the call says so, and unknown within a condition.
    Soft(SqlError),
    Hard(SqlError),
}

type Outcome<T> = std::result::Result<T, Fail>;
type Found<'f, 'a> = Option<&'f mut Vec<Value<'a>>>;

fn soft<T>(code: &'static str, message: impl Into<String>) -> Outcome<T> {
    Err(Fail::Soft(SqlError::new(SqlState::of(code), message)))
}

/// The object in which the objects that `.keyvalue()` numbers are counted.
#[derive(Clone)]
struct Base<'a> {
    object: Cow<'a, Jsonb>,
    id: i64,
}

pub(super) struct Run<'a> {
    root: &'a Jsonb,
    variables: Option<&'a Jsonb>,
    /// The arguments of PASSING, if an SQL/JSON function evaluates the path. `.datetime()` then reads the forms of PostgreSQL 18.
    passing: Option<&'a [(&'a str, Value<'a>)]>,
    /// `.datetime()` reads those forms also without that.
    reads_abbreviations: bool,
    lax: bool,
    ignore_structure: bool,
    /// The value of `@`.
    current: Value<'a>,
    /// Length of the array whose subscript is evaluated.
    array_length: i64,
    base: Base<'a>,
    generated: i64,
    /// Whether values with and without a time zone may be compared, by the session's.
    zoned: bool,
    context: &'a EvalContext<'a>,
}

impl<'a> Value<'a> {
    fn number(n: Numeric) -> Value<'a> {
        Value::Json(Cow::Owned(Jsonb::Number(n)))
    }
    fn as_array(&self) -> Option<&[Jsonb]> {
        match self {
            Value::Json(j) => match &**j {
                Jsonb::Array(a) => Some(a),
                _ => None,
            },
            Value::Moment(_) => None,
        }
    }
    fn as_number(&self) -> Option<&Numeric> {
        match self {
            Value::Json(j) => match &**j {
                Jsonb::Number(n) => Some(n),
                _ => None,
            },
            Value::Moment(_) => None,
        }
    }
    fn as_text(&self) -> Option<&str> {
        match self {
            Value::Json(j) => match &**j {
                Jsonb::String(s) => Some(s),
                _ => None,
            },
            Value::Moment(_) => None,
        }
    }
    fn is_container(&self) -> bool {
        matches!(self, Value::Json(j) if !j.is_scalar())
    }
    fn type_name(&self) -> &'static str {
        match self {
            Value::Json(j) => j.type_name(),
            Value::Moment(m) => m.type_name(),
        }
    }
    /// A part of it, borrowed as long as it is.
    fn part(&self, pick: impl for<'x> Fn(&'x Jsonb) -> Option<&'x Jsonb>) -> Option<Value<'a>> {
        match self {
            Value::Json(Cow::Borrowed(j)) => pick(j).map(|p| Value::Json(Cow::Borrowed(p))),
            Value::Json(Cow::Owned(j)) => pick(j).map(|p| Value::Json(Cow::Owned(p.clone()))),
            Value::Moment(_) => None,
        }
    }
    /// The elements of an array, or the values of an object.
    fn children(&self) -> Vec<Value<'a>> {
        fn of(j: &Jsonb) -> Vec<&Jsonb> {
            match j {
                Jsonb::Array(a) => a.iter().collect(),
                Jsonb::Object(o) => o.iter().map(|(_, v)| v).collect(),
                _ => vec![],
            }
        }
        match self {
            Value::Json(Cow::Borrowed(j)) => of(j).into_iter().map(|v| Value::Json(Cow::Borrowed(v))).collect(),
            Value::Json(Cow::Owned(j)) => of(j).into_iter().map(|v| Value::Json(Cow::Owned(v.clone()))).collect(),
            Value::Moment(_) => vec![],
        }
    }
    /// As `jsonb`.
    pub(super) fn into_json(self) -> Jsonb {
        match self {
            Value::Json(j) => j.into_owned(),
            Value::Moment(m) => Jsonb::string(&m.text()),
        }
    }
}

/// How far `.**` has come and is to go.
#[derive(Clone, Copy)]
struct Levels {
    at: u32,
    first: u32,
    last: u32,
    ignore_structure: bool,
    unwrap: bool,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        root: &'a Jsonb,
        path: &JsonPath,
        variables: Option<&'a Jsonb>,
        zoned: bool,
        context: &'a EvalContext<'a>,
    ) -> Result<Self> {
        if let Some(v) = variables
            && !matches!(v, Jsonb::Object(_))
        {
            let e = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "\"vars\" argument is not an object");
            return Err(e.detail("Jsonpath parameters should be encoded as key-value pairs of \"vars\" object."));
        }
        let current = Value::Json(Cow::Borrowed(root));
        let base = Base { object: Cow::Borrowed(root), id: 0 };
        // The root is 0, the object of the variables 1.
        let generated = if variables.is_some() { 2 } else { 1 };
        let (lax, root) = (path.lax, root);
        Ok(Run {
            root,
            variables,
            passing: None,
            reads_abbreviations: false,
            lax,
            ignore_structure: lax,
            current,
            array_length: -1,
            base,
            generated,
            zoned,
            context,
        })
    }

    /// Finds everything that a path names.
    pub(super) fn all(&mut self, path: &Path) -> (Vec<Value<'a>>, Outcome<()>) {
        let mut found = Vec::new();
        let root = Value::Json(Cow::Borrowed(self.root));
        let outcome = self.item(path, &root, Some(&mut found), self.lax).map(drop);
        (found, outcome)
    }

    /// Whether a path names anything.
    pub(super) fn any(&mut self, path: &Path) -> Outcome<bool> {
        if !self.lax {
            // An error further on counts in strict mode.
            let (found, outcome) = self.all(path);
            return outcome.map(|()| !found.is_empty());
        }
        let root = Value::Json(Cow::Borrowed(self.root));
        self.item(path, &root, None, true)
    }

    /// Goes on with the rest of a path, or has found a value.
    fn next(&mut self, rest: &[Item], value: Value<'a>, found: Found<'_, 'a>) -> Outcome<bool> {
        if !rest.is_empty() {
            return self.item(rest, &value, found, self.lax);
        }
        if let Some(list) = found {
            list.push(value);
        }
        Ok(true)
    }

    /// Applies the first item of `path` to a value. `unwrap`: an array stands for its elements where the item wants something else.
    fn item(&mut self, path: &[Item], value: &Value<'a>, found: Found<'_, 'a>, unwrap: bool) -> Outcome<bool> {
        cancel::check().map_err(Fail::Hard)?;
        stacker::maybe_grow(64 << 10, 1 << 20, || self.item_inner(path, value, found, unwrap))
    }

    fn item_inner(&mut self, path: &[Item], value: &Value<'a>, found: Found<'_, 'a>, unwrap: bool) -> Outcome<bool> {
        let Some((item, rest)) = path.split_first() else { return self.next(path, value.clone(), found) };
        let array = value.as_array().is_some();
        let wants_no_array =
            matches!(item, Item::Key(_) | Item::AnyKey | Item::Filter(_) | Item::Datetime(_) | Item::Decimal(_) | Item::Temporal(..))
                || matches!(item, Item::Method(method) if !matches!(method, Method::Type | Method::Size));
        if unwrap && array && wants_no_array {
            return self.elements(path, value, found, false);
        }
        match item {
            item if item.is_predicate() => {
                let truth = self.truth(item, value)?;
                self.next(rest, Value::Json(Cow::Owned(truth.map_or(Jsonb::Null, Jsonb::Bool))), found)
            }
            Item::Key(key) => {
                if !matches!(value, Value::Json(j) if matches!(&**j, Jsonb::Object(_))) {
                    return self.structural("2203A", || "jsonpath member accessor can only be applied to an object".into());
                }
                match value.part(|j| j.get(key)) {
                    Some(member) => self.next(rest, member, found),
                    None => self.structural("2203A", || format!("JSON object does not contain key \"{key}\"")),
                }
            }
            Item::Root => {
                let outer = std::mem::replace(&mut self.base, Base { object: Cow::Borrowed(self.root), id: 0 });
                let outcome = self.next(rest, Value::Json(Cow::Borrowed(self.root)), found);
                self.base = outer;
                outcome
            }
            Item::Current => self.next(rest, self.current.clone(), found),
            Item::AnyElement if array => self.elements(rest, value, found, self.lax),
            Item::AnyElement if self.lax => self.next(rest, value.clone(), found),
            Item::AnyElement => self.structural("22039", || "jsonpath wildcard array accessor can only be applied to an array".into()),
            Item::Elements(_) if !array && !self.lax => {
                self.structural("22039", || "jsonpath array accessor can only be applied to an array".into())
            }
            Item::Elements(subscripts) => {
                let length = value.as_array().map_or(1, <[Jsonb]>::len) as i64;
                let outer = std::mem::replace(&mut self.array_length, length);
                let outcome = self.subscripts(subscripts, length, rest, value, found);
                self.array_length = outer;
                outcome
            }
            Item::Last => self.next(rest, Value::number(Numeric::from(self.array_length - 1)), found),
            Item::AnyKey if matches!(value, Value::Json(j) if matches!(&**j, Jsonb::Object(_))) => {
                self.elements(rest, value, found, self.lax)
            }
            Item::AnyKey => self.structural("2203C", || "jsonpath wildcard member accessor can only be applied to an object".into()),
            Item::AnyLevel(first, last) => self.any_level(rest, value, found, *first, *last),
            Item::Binary(op, pair) => self.arithmetic(*op, pair, rest, value, found),
            Item::Sign(negative, operand) => self.sign(*negative, operand, rest, value, found),
            Item::Filter(condition) => {
                let outer = std::mem::replace(&mut self.current, value.clone());
                let truth = condition.first().map_or(Ok(None), |c| self.truth(c, value));
                self.current = outer;
                if truth? == Some(true) { self.next(rest, value.clone(), found) } else { Ok(false) }
            }
            Item::Method(method) => self.method(*method, rest, value, found),
            Item::Datetime(template) => {
                let Some(text) = value.as_text() else {
                    return soft("22031", "jsonpath item method .datetime() can only be applied to a string");
                };
                let standard = if (self.reads_abbreviations || self.passing.is_some()) && template.is_none() {
                    Moment::read_standard(text)
                } else {
                    None
                };
                let moment = standard.map_or_else(|| Moment::read(text, template.as_deref()), Ok)?;
                self.next(rest, Value::Moment(Box::new(moment)), found)
            }
            Item::Decimal(arguments) => self.next(rest, Value::number(conversion::decimal(value, "decimal", arguments)?), found),
            Item::Temporal(method, precision) => {
                let moment = self.temporal(*method, precision.as_ref(), value)?;
                self.next(rest, Value::Moment(Box::new(moment)), found)
            }
            Item::Variable(name) => {
                let Some((base, variable)) = self.variable(name) else {
                    let message = format!("could not find jsonpath variable \"{name}\"");
                    return Err(Fail::Hard(SqlError::new(SqlState::UNDEFINED_OBJECT, message)));
                };
                let outer = std::mem::replace(&mut self.base, base);
                let outcome = self.next(rest, variable, found);
                self.base = outer;
                outcome
            }
            Item::Null => self.next(rest, Value::Json(Cow::Owned(Jsonb::Null)), found),
            Item::Bool(b) => self.next(rest, Value::Json(Cow::Owned(Jsonb::Bool(*b))), found),
            Item::Number(n) => self.next(rest, Value::number(n.clone()), found),
            Item::Text(s) => self.next(rest, Value::Json(Cow::Owned(Jsonb::string(s))), found),
            _ => Err(Fail::Hard(SqlError::internal("a jsonpath item out of place"))),
        }
    }

    /// The value of a variable, and what `.keyvalue()` counts its objects in.
    fn variable(&self, name: &str) -> Option<(Base<'a>, Value<'a>)> {
        let Some(passing) = self.passing else {
            let all = self.variables?;
            return Some((Base { object: Cow::Borrowed(all), id: 1 }, Value::Json(Cow::Borrowed(all.get(name)?))));
        };
        let at = passing.iter().position(|(passed, _)| *passed == name)?;
        let value = passing[at].1.clone();
        let object = if let Value::Json(json) = &value { json.clone() } else { Cow::Owned(Jsonb::Null) };
        Some((Base { object, id: at as i64 + 1 }, value))
    }

    /// An error of the data's shape: none in lax mode.
    fn structural(&self, code: &'static str, message: impl FnOnce() -> String) -> Outcome<bool> {
        if self.ignore_structure { Ok(false) } else { soft(code, message()) }
    }

    /// Applies a path to each element or member value.
    fn elements(&mut self, path: &[Item], value: &Value<'a>, found: Found<'_, 'a>, unwrap: bool) -> Outcome<bool> {
        self.levels(path, value, found, Levels { at: 1, first: 1, last: 1, ignore_structure: false, unwrap })
    }

    fn levels(&mut self, path: &[Item], value: &Value<'a>, mut found: Found<'_, 'a>, levels: Levels) -> Outcome<bool> {
        let mut outcome = false;
        if levels.at > levels.last {
            return Ok(false);
        }
        for child in value.children() {
            cancel::check().map_err(Fail::Hard)?;
            let leaf_wanted = levels.first == DEEPEST && levels.last == DEEPEST && !child.is_container();
            if levels.at >= levels.first || leaf_wanted {
                outcome = if path.is_empty() {
                    self.next(path, child.clone(), found.as_deref_mut())?
                } else {
                    let outer = self.ignore_structure;
                    self.ignore_structure |= levels.ignore_structure;
                    let outcome = self.item(path, &child, found.as_deref_mut(), levels.unwrap);
                    self.ignore_structure = outer;
                    outcome?
                };
                if outcome && found.is_none() {
                    return Ok(true);
                }
            }
            if levels.at < levels.last && child.is_container() {
                let below = Levels { at: levels.at + 1, ..levels };
                outcome = stacker::maybe_grow(64 << 10, 1 << 20, || self.levels(path, &child, found.as_deref_mut(), below))?;
                if outcome && found.is_none() {
                    return Ok(true);
                }
            }
        }
        Ok(outcome)
    }

    fn any_level(&mut self, rest: &[Item], value: &Value<'a>, mut found: Found<'_, 'a>, first: u32, last: u32) -> Outcome<bool> {
        let mut outcome = false;
        if first == 0 {
            let outer = std::mem::replace(&mut self.ignore_structure, true);
            let own = self.next(rest, value.clone(), found.as_deref_mut());
            self.ignore_structure = outer;
            outcome = own?;
            if outcome && found.is_none() {
                return Ok(true);
            }
        }
        if value.is_container() {
            outcome = self.levels(rest, value, found, Levels { at: 1, first, last, ignore_structure: true, unwrap: self.lax })?;
        }
        Ok(outcome)
    }

    fn subscripts(
        &mut self,
        all: &[(Path, Option<Path>)],
        length: i64,
        rest: &[Item],
        value: &Value<'a>,
        mut found: Found<'_, 'a>,
    ) -> Outcome<bool> {
        let mut outcome = false;
        for (from, to) in all {
            let from = self.subscript(from, value)?;
            let to = match to {
                Some(to) => self.subscript(to, value)?,
                None => from,
            };
            if !self.ignore_structure && (from < 0 || from > to || to >= length) {
                return soft("22033", "jsonpath array subscript is out of bounds");
            }
            outcome = false;
            for at in from.max(0)..=to.min(length - 1) {
                let element = if value.as_array().is_some() { value.part(|j| j.get_index(at)) } else { Some(value.clone()) };
                let Some(element) = element else { continue };
                outcome = self.next(rest, element, found.as_deref_mut())?;
                if outcome && found.is_none() {
                    return Ok(true);
                }
            }
        }
        Ok(outcome)
    }

    fn subscript(&mut self, path: &Path, value: &Value<'a>) -> Outcome<i64> {
        let mut found = Vec::new();
        self.item(path, value, Some(&mut found), self.lax)?;
        let [single] = &found[..] else { return soft("22033", "jsonpath array subscript is not a single numeric value") };
        let Some(n) = single.as_number() else { return soft("22033", "jsonpath array subscript is not a single numeric value") };
        match n.trunc(0).to_integer::<i32>("integer") {
            Ok(n) => Ok(i64::from(n)),
            Err(_) => soft("22033", "jsonpath array subscript is out of integer range"),
        }
    }

    /// What a path finds, with arrays in lax mode taken apart if `unwrap`.
    fn operand(&mut self, path: &Path, value: &Value<'a>, unwrap: bool) -> Outcome<Vec<Value<'a>>> {
        let mut found = Vec::new();
        self.item(path, value, Some(&mut found), self.lax)?;
        if unwrap && self.lax && found.iter().any(|v| v.as_array().is_some()) {
            found = found.into_iter().flat_map(|v| if v.as_array().is_some() { v.children() } else { vec![v] }).collect();
        }
        Ok(found)
    }

    fn arithmetic(&mut self, op: Arithmetic, pair: &(Path, Path), rest: &[Item], value: &Value<'a>, found: Found<'_, 'a>) -> Outcome<bool> {
        let (left, right) = (self.operand(&pair.0, value, true)?, self.operand(&pair.1, value, true)?);
        let single = |side: &[Value<'a>], name: &str| match side {
            [one] if one.as_number().is_some() => Ok(one.as_number().cloned().unwrap_or_else(Numeric::zero)),
            _ => soft("22038", format!("{name} operand of jsonpath operator {} is not a single numeric value", op.symbol())),
        };
        let (a, b) = (single(&left, "left")?, single(&right, "right")?);
        let result = match op {
            Arithmetic::Add => a.add(&b),
            Arithmetic::Sub => a.sub(&b),
            Arithmetic::Mul => a.mul(&b),
            Arithmetic::Div => a.div(&b),
            Arithmetic::Mod => a.rem(&b),
        };
        self.next(rest, Value::number(result.map_err(Fail::Soft)?), found)
    }

    fn sign(&mut self, negative: bool, path: &Path, rest: &[Item], value: &Value<'a>, mut found: Found<'_, 'a>) -> Outcome<bool> {
        let operands = self.operand(path, value, true)?;
        let mut outcome = false;
        for operand in operands {
            let Some(n) = operand.as_number() else {
                if found.is_none() && rest.is_empty() {
                    continue;
                }
                let symbol = if negative { "-" } else { "+" };
                return soft("2203B", format!("operand of unary jsonpath operator {symbol} is not a numeric value"));
            };
            let n = if negative { n.neg() } else { n.clone() };
            if self.next(rest, Value::number(n), found.as_deref_mut())? {
                outcome = true;
                if found.is_none() {
                    return Ok(true);
                }
            }
        }
        Ok(outcome)
    }

    fn method(&mut self, method: Method, rest: &[Item], value: &Value<'a>, found: Found<'_, 'a>) -> Outcome<bool> {
        let name = method.name();
        let result = match method {
            Method::Type => Value::Json(Cow::Owned(Jsonb::string(value.type_name()))),
            Method::Size => match value.as_array() {
                Some(a) => Value::number(Numeric::from(a.len() as i64)),
                None if self.lax => Value::number(Numeric::from(1)),
                None => return self.structural("22039", || format!("jsonpath item method .{name}() can only be applied to an array")),
            },
            Method::Abs | Method::Floor | Method::Ceiling => {
                let Some(n) = value.as_number() else {
                    return soft("22036", format!("jsonpath item method .{name}() can only be applied to a numeric value"));
                };
                Value::number(match method {
                    Method::Abs => n.abs(),
                    Method::Floor => n.floor(),
                    _ => n.ceil(),
                })
            }
            Method::Double if self.passing.is_some() || Release::is_18() => Value::number(conversion::double(value)?),
            Method::Double => Value::number(double(value)?),
            Method::Bigint | Method::Integer => Value::number(conversion::integer(value, method)?),
            Method::Number => Value::number(conversion::decimal(value, name, &[])?),
            Method::Boolean => Value::Json(Cow::Owned(Jsonb::Bool(conversion::boolean(value)?))),
            Method::String => Value::Json(Cow::Owned(Jsonb::string(&conversion::string(value)?))),
            Method::KeyValue => return self.key_values(rest, value, found),
        };
        self.next(rest, result, found)
    }

    fn key_values(&mut self, rest: &[Item], value: &Value<'a>, mut found: Found<'_, 'a>) -> Outcome<bool> {
        let members = match value {
            Value::Json(j) => match &**j {
                Jsonb::Object(o) => o.clone(),
                _ => return soft("2203C", "jsonpath item method .keyvalue() can only be applied to an object"),
            },
            Value::Moment(_) => return soft("2203C", "jsonpath item method .keyvalue() can only be applied to an object"),
        };
        let Value::Json(object) = value else { return Ok(false) };
        let id = self.base.id * 10_000_000_000 + offset(&self.base.object, object) as i64;
        let mut outcome = false;
        for (key, member) in members {
            let pair = Jsonb::object(vec![
                (Arc::from("key"), Jsonb::String(key)),
                (Arc::from("value"), member),
                (Arc::from("id"), Jsonb::Number(Numeric::from(id))),
            ]);
            let base = Base { object: Cow::Owned(pair.clone()), id: self.generated };
            self.generated += 1;
            let outer = std::mem::replace(&mut self.base, base);
            let one = self.next(rest, Value::Json(Cow::Owned(pair)), found.as_deref_mut());
            self.base = outer;
            outcome = one?;
            if outcome && found.is_none() {
                return Ok(true);
            }
        }
        Ok(outcome)
    }
}

/// `.double()`, with the messages of PostgreSQL 15.
fn double(value: &Value<'_>) -> Outcome<Numeric> {
    if let Some(n) = value.as_number() {
        return match crate::types::float::parse_f64(&n.to_string()) {
            Ok(f) if f.is_finite() => Ok(n.clone()),
            _ => soft("22036", "numeric argument of jsonpath item method .double() is out of range for type double precision"),
        };
    }
    let Some(text) = value.as_text() else {
        return soft("22036", "jsonpath item method .double() can only be applied to a string or numeric value");
    };
    match crate::types::float::parse_f64(text) {
        Ok(f) if f.is_finite() => Ok(Numeric::from_f64(f)),
        _ => soft("22036", "string argument of jsonpath item method .double() is not a valid representation of a double precision number"),
    }
}

/// Where an object lies in the bytes that PostgreSQL keeps of `base`: `.keyvalue()` shows it as part of an id.
fn offset(base: &Jsonb, object: &Jsonb) -> usize {
    /// Goes through a value that begins at `at`; answers where it ends, or, as an error, where the object lies.
    fn walk(j: &Jsonb, at: usize, is_it: &dyn Fn(&Jsonb) -> bool) -> std::result::Result<usize, usize> {
        let aligned = at.next_multiple_of(4);
        match j {
            Jsonb::Null | Jsonb::Bool(_) => Ok(at),
            Jsonb::String(s) => Ok(at + s.len()),
            Jsonb::Number(n) => Ok(aligned + stored_length(n)),
            Jsonb::Array(a) => {
                let start = aligned + 4 + 4 * a.len();
                a.iter().try_fold(start, |at, e| deeper(|| walk(e, at, is_it)))
            }
            Jsonb::Object(o) => {
                if is_it(j) {
                    return Err(aligned);
                }
                let start = aligned + 4 + 8 * o.len() + o.iter().map(|(k, _)| k.len()).sum::<usize>();
                o.iter().try_fold(start, |at, (_, v)| deeper(|| walk(v, at, is_it)))
            }
        }
    }
    let same = |j: &Jsonb| std::ptr::eq(j, object);
    walk(base, 0, &same).err().or_else(|| walk(base, 0, &|j| j == object).err()).unwrap_or(0)
}

/// Bytes that PostgreSQL's `numeric` takes.
fn stored_length(n: &Numeric) -> usize {
    let mut wire = Vec::new();
    n.write_binary(&mut wire);
    let field = |at: usize| wire.get(at..at + 2).map_or(0, |b| i16::from_be_bytes([b[0], b[1]]));
    let short = (-64..=63).contains(&field(2)) && field(6) <= 63;
    4 + if short { 2 } else { 4 } + 2 * field(0).max(0) as usize
}
