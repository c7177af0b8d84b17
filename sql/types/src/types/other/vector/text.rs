//! The text forms: `[1,2,3]`, and `{1:1,3:2}/5` for a `sparsevec`, whose positions count from 1.

use super::{Vector, VectorKind, check_non_zero_count};
use crate::error::{Result, SqlError};
use crate::types::float::write_f32;
use crate::types::text_io::bad_syntax;

pub(super) fn float_text(value: f32) -> String {
    let mut text = String::new();
    write_f32(&mut text, value, 1);
    text
}

fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t', '\n', '\r', '\x0b', '\x0c'])
}

struct Parser<'a> {
    kind: VectorKind,
    text: &'a str,
}

impl<'a> Parser<'a> {
    fn error(&self) -> SqlError {
        bad_syntax(self.kind.name(), self.text)
    }

    /// The items between two brackets, and what follows those.
    fn items(&self, open: char, close: char) -> Result<(impl Iterator<Item = &'a str> + Clone + use<'a>, &'a str)> {
        let unopened = || self.error().detail(format!("Vector contents must start with \"{open}\"."));
        let (inside, rest) = trim(self.text).strip_prefix(open).ok_or_else(unopened)?.split_once(close).ok_or_else(|| self.error())?;
        let is_empty = trim(inside).is_empty();
        Ok((inside.split(',').filter(move |_| !is_empty), trim(rest)))
    }

    fn element(&self, item: &str) -> Result<f32> {
        let item = trim(item);
        let value: f32 = item.parse().map_err(|_| self.error())?;
        let is_number = item.ends_with(|c: char| c.is_ascii_digit() || c == '.');
        if is_number && !self.kind.round(value).is_finite() {
            return Err(self.kind.out_of_range(item));
        }
        self.kind.element(value)
    }

    fn integer(&self, item: &str) -> Result<i64> {
        trim(item).parse::<i128>().map(|n| n.clamp(i32::MIN.into(), i32::MAX.into()) as i64).map_err(|_| self.error())
    }

    fn dense(&self) -> Result<Vector> {
        let (items, rest) = self.items('[', ']')?;
        let count = self.kind.check_dimensions(items.clone().count() as i64)?;
        let mut values = Vec::with_capacity(count);
        for item in items {
            values.push(self.element(item)?);
        }
        if !rest.is_empty() {
            return Err(self.error().detail("Junk after closing right brace."));
        }
        Vector::new(self.kind, values)
    }

    fn sparse(&self) -> Result<Vector> {
        let (items, rest) = self.items('{', '}')?;
        check_non_zero_count(items.clone().count())?;
        let element = |item: &str| {
            let (position, value) = item.split_once(':').ok_or_else(|| self.error())?;
            Ok((u32::try_from(self.integer(position)? - 1).unwrap_or(u32::MAX), self.element(value)?))
        };
        let mut elements = items.map(element).collect::<Result<Vec<_>>>()?;
        let dimensions = rest.strip_prefix('/').ok_or_else(|| self.error().detail("Unexpected end of input."))?;
        elements.retain(|(_, value)| *value != 0.0);
        elements.sort_by_key(|(position, _)| *position);
        Vector::sparse(self.kind.check_dimensions(self.integer(dimensions)?)?, elements)
    }
}

impl Vector {
    /// Reads the text form.
    ///
    /// # Errors
    /// `22P02` for bad syntax, `22003` for an element that is out of range; those of [`Vector::new`].
    pub(crate) fn parse(kind: VectorKind, text: &str) -> Result<Vector> {
        let parser = Parser { kind, text };
        if kind == VectorKind::Sparse { parser.sparse() } else { parser.dense() }
    }

    /// Appends the text form.
    pub(crate) fn write(&self, out: &mut String) {
        let is_sparse = self.kind == VectorKind::Sparse;
        out.push(if is_sparse { '{' } else { '[' });
        for (at, (position, value)) in self.elements().enumerate() {
            if at > 0 {
                out.push(',');
            }
            if is_sparse {
                out.push_str(&format!("{}:", position + 1));
            }
            write_f32(out, value, 1);
        }
        if is_sparse { out.push_str(&format!("}}/{}", self.dimensions)) } else { out.push(']') }
    }
}
