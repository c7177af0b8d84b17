//! JSON objects of many rows with the same keys. The keys are sorted or quoted once.

use std::sync::Arc;

use super::{jb, js, to_jsonb, write_json};
use crate::error::Result;
use crate::types::json::{key_order, write_string};
use crate::types::{DataType, Datum, Io, Jsonb, limits};

/// The function whose result an [`ObjectTemplate`] builds.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ObjectStyle {
    /// `to_jsonb` of a row, or `jsonb_build_object`.
    Jsonb,
    /// `to_json` of a row: `{"a":1,"b":2}`
    Row,
    /// `json_build_object`: `{"a" : 1, "b" : 2}`
    Built,
}

struct Member {
    /// The key. In a text, all that stands between the previous value and this one.
    key: Arc<str>,
    ty: DataType,
    /// The position of its value.
    position: usize,
}

/// The keys of an object, and the types of its values.
pub struct ObjectTemplate {
    style: ObjectStyle,
    members: Vec<Member>,
    text: String,
}

impl ObjectTemplate {
    /// `None` for an empty object, and for a `jsonb` object with a key twice.
    pub fn new<'k>(style: ObjectStyle, keys: impl Iterator<Item = (&'k str, DataType)>) -> Option<ObjectTemplate> {
        let member = |(position, (key, ty)): (usize, (&str, DataType))| {
            let (comma, colon) = match style {
                ObjectStyle::Jsonb => return Member { key: key.into(), ty, position },
                ObjectStyle::Row => (",", ":"),
                ObjectStyle::Built => (", ", " : "),
            };
            let mut prefix = String::from(if position == 0 { "{" } else { comma });
            write_string(&mut prefix, key);
            Member { key: (prefix + colon).into(), ty, position }
        };
        let mut members: Vec<Member> = keys.enumerate().map(member).collect();
        if style == ObjectStyle::Jsonb {
            members.sort_by(|a, b| key_order(&a.key, &b.key));
            if members.windows(2).any(|pair| pair[0].key == pair[1].key) {
                return None;
            }
        }
        (!members.is_empty()).then_some(ObjectTemplate { style, members, text: String::new() })
    }

    /// The object with one value for each key.
    ///
    /// # Errors
    /// A value has no `jsonb` form, or the object exceeds a limit.
    pub fn build(&mut self, values: &[Datum], io: Io<'_>) -> Result<Datum> {
        let bytes: usize = values.iter().map(Datum::size).sum();
        let _claim = limits::reserve(bytes.saturating_mul(2))?;
        if self.style == ObjectStyle::Jsonb {
            let mut pairs = Vec::with_capacity(self.members.len());
            for member in &self.members {
                pairs.push((member.key.clone(), to_jsonb(io, member.ty, &values[member.position])?));
            }
            return limits::checked_container(jb(Jsonb::Object(pairs)), bytes, bytes);
        }
        self.text.clear();
        for member in &self.members {
            self.text.push_str(&member.key);
            write_json(io, member.ty, &values[member.position], &mut self.text);
        }
        self.text.push('}');
        limits::checked(js(&self.text))
    }
}
