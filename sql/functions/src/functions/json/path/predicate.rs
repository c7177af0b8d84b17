//! Conditions of a `jsonpath`: true, false or unknown.

use std::borrow::Cow;
use std::cmp::Ordering;

use super::{Fail, Outcome, Run, Value};
use crate::error::SqlError;
use crate::types::Jsonb;
use crate::types::other::jsonpath::{Comparison, Item, Path};

/// None: unknown.
pub(super) type Truth = Option<bool>;

/// An error of the data makes a condition unknown.
fn known<T>(outcome: Outcome<T>) -> Outcome<Option<T>> {
    match outcome {
        Ok(v) => Ok(Some(v)),
        Err(Fail::Soft(_)) => Ok(None),
        Err(hard) => Err(hard),
    }
}

impl<'a> Run<'a> {
    pub(super) fn truth(&mut self, item: &Item, value: &Value<'a>) -> Outcome<Truth> {
        stacker::maybe_grow(64 << 10, 1 << 20, || self.truth_inner(item, value))
    }

    fn truth_of(&mut self, path: &Path, value: &Value<'a>) -> Outcome<Truth> {
        match &path[..] {
            [condition] => self.truth(condition, value),
            _ => Err(Fail::Hard(SqlError::internal("a jsonpath condition with accessors"))),
        }
    }

    fn truth_inner(&mut self, item: &Item, value: &Value<'a>) -> Outcome<Truth> {
        match item {
            Item::And(pair) => match self.truth_of(&pair.0, value)? {
                Some(false) => Ok(Some(false)),
                left => Ok(match self.truth_of(&pair.1, value)? {
                    Some(true) => left,
                    right => right,
                }),
            },
            Item::Or(pair) => match self.truth_of(&pair.0, value)? {
                Some(true) => Ok(Some(true)),
                left => Ok(match self.truth_of(&pair.1, value)? {
                    Some(false) => left,
                    right => right,
                }),
            },
            Item::Not(path) => Ok(self.truth_of(path, value)?.map(|b| !b)),
            Item::IsUnknown(path) => Ok(Some(self.truth_of(path, value)?.is_none())),
            Item::Exists(path) if self.lax => known(self.item(path, value, None, true)),
            Item::Exists(path) => Ok(known(self.operand(path, value, false))?.map(|found| !found.is_empty())),
            Item::Compare(op, pair) => {
                let Some(left) = known(self.operand(&pair.0, value, true))? else { return Ok(None) };
                let Some(right) = known(self.operand(&pair.1, value, true))? else { return Ok(None) };
                self.some_pair(&left, &right, |run, a, b| run.compare(*op, a, b))
            }
            Item::StartsWith(pair) => {
                let Some(left) = known(self.operand(&pair.0, value, true))? else { return Ok(None) };
                let Some(right) = known(self.operand(&pair.1, value, false))? else { return Ok(None) };
                self.some_pair(&left, &right, |_, a, b| Ok(a.as_text().zip(b.as_text()).map(|(a, b)| a.starts_with(b))))
            }
            Item::LikeRegex(path, pattern, flags) => {
                let Some(left) = known(self.operand(path, value, true))? else { return Ok(None) };
                // The right side is the pattern: one pass over the left one.
                let once = [Value::Json(Cow::Owned(Jsonb::Null))];
                self.some_pair(&left, &once, |_, a, _| match a.as_text() {
                    Some(text) => crate::functions::like_regex(text, pattern, *flags).map(Some).map_err(Fail::Hard),
                    None => Ok(None),
                })
            }
            _ => Err(Fail::Hard(SqlError::internal("a jsonpath condition out of place"))),
        }
    }

    /// Whether a condition holds for some pair. In strict mode all are looked at, since an error anywhere makes it unknown.
    fn some_pair(
        &mut self,
        left: &[Value<'a>],
        right: &[Value<'a>],
        mut holds: impl FnMut(&mut Self, &Value<'a>, &Value<'a>) -> Outcome<Truth>,
    ) -> Outcome<Truth> {
        let (mut unknown, mut found) = (false, false);
        for a in left {
            for b in right {
                crate::cancel::check().map_err(Fail::Hard)?;
                match holds(self, a, b)? {
                    None if !self.lax => return Ok(None),
                    None => unknown = true,
                    Some(true) if self.lax => return Ok(Some(true)),
                    Some(true) => found = true,
                    Some(false) => {}
                }
            }
        }
        Ok(if found {
            Some(true)
        } else if unknown {
            None
        } else {
            Some(false)
        })
    }

    fn compare(&mut self, op: Comparison, a: &Value<'a>, b: &Value<'a>) -> Outcome<Truth> {
        let order = match (a, b) {
            (Value::Moment(a), Value::Moment(b)) => match a.compare(b, self.zoned, self.context).map_err(Fail::Hard)? {
                Some(order) => order,
                None => return Ok(None),
            },
            (Value::Json(a), Value::Json(b)) => match (&**a, &**b) {
                (Jsonb::Null, Jsonb::Null) => Ordering::Equal,
                (Jsonb::Null, _) | (_, Jsonb::Null) => return Ok(Some(op == Comparison::Ne)),
                (Jsonb::Bool(a), Jsonb::Bool(b)) => a.cmp(b),
                (Jsonb::Number(a), Jsonb::Number(b)) => a.cmp(b),
                (Jsonb::String(a), Jsonb::String(b)) => a.as_bytes().cmp(b.as_bytes()),
                _ => return Ok(None),
            },
            (Value::Json(j), _) | (_, Value::Json(j)) if matches!(&**j, Jsonb::Null) => return Ok(Some(op == Comparison::Ne)),
            _ => return Ok(None),
        };
        Ok(Some(match op {
            Comparison::Eq => order.is_eq(),
            Comparison::Ne => order.is_ne(),
            Comparison::Lt => order.is_lt(),
            Comparison::Gt => order.is_gt(),
            Comparison::Le => order.is_le(),
            Comparison::Ge => order.is_ge(),
        }))
    }
}
