//! The value of a row.
//!
//! A value of a composite type holds only its fields: the catalog has their names and types. An anonymous `record` carries them itself, because
//! one column of type `record` can hold rows of different shapes.
//!
//! Trailing blanks do not count in an attribute of type `bpchar` without a length. Keys and leaseholders have no catalog, so from cluster
//! version 8 a composite value marks each such field that ends with a blank. A comparison ignores the blanks if either side has the mark.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use super::own::{self, Attribute};
use super::{Array, DataType, Datum, NO_TYPMOD, compare_typed};

/// The fields of a row. It dereferences to their values.
#[derive(Clone, Debug)]
pub struct Record(Arc<Fields>);

#[derive(Debug)]
struct Fields {
    values: Box<[Datum]>,
    /// One for each value; empty in a value of a composite type.
    types: Box<[DataType]>,
    /// A `text[]` that all rows of a relation share; without it the names are `f1`, `f2`, …. If a field has a type modifier, a second row has those.
    names: Option<Arc<Array>>,
    /// The positions of the marked fields of a composite value.
    blank_padded: Box<[usize]>,
}

impl Record {
    /// An anonymous record. Untyped literals become `text`.
    pub fn anonymous(values: Vec<Datum>, types: impl IntoIterator<Item = DataType>, names: Option<Arc<Array>>) -> Record {
        let types = types.into_iter().map(|ty| if ty == DataType::UNKNOWN { DataType::TEXT } else { ty }).collect();
        Record(Arc::new(Fields { values: values.into(), types, names, blank_padded: Box::default() }))
    }

    /// A value of the composite type that has these attributes.
    pub fn composite(values: Vec<Datum>, attributes: &[Option<Attribute>]) -> Record {
        let is_padded = |at: &usize| {
            let has_blank = matches!(&values[*at], Datum::Text(text) if text.ends_with(' '));
            has_blank && attributes.get(*at).and_then(Option::as_ref).is_some_and(Attribute::is_unsized_bpchar)
        };
        let padded: Vec<usize> = (0..values.len()).filter(is_padded).collect();
        Record::with_blank_padded(values, padded)
    }

    /// A composite value whose fields at these positions are marked.
    pub(super) fn with_blank_padded(values: Vec<Datum>, positions: Vec<usize>) -> Record {
        Record(Arc::new(Fields { values: values.into(), types: Box::default(), names: None, blank_padded: positions.into() }))
    }

    /// A composite value with the same marks, and other values in its fields.
    pub fn with_values(&self, values: Vec<Datum>) -> Record {
        Record::with_blank_padded(values, self.blank_padded().to_vec())
    }

    /// The positions of the marked fields, whose trailing blanks do not count.
    pub fn blank_padded(&self) -> &[usize] {
        &self.0.blank_padded
    }

    /// The same values as a value of the composite type `ty`.
    pub fn of_type(self, ty: DataType) -> Record {
        let has_blank = self.iter().any(|value| matches!(value, Datum::Text(text) if text.ends_with(' ')));
        match has_blank.then(|| own::attributes(ty)).flatten() {
            Some(attributes) => Record::composite(self.to_vec(), &attributes),
            None => self.undescribed(),
        }
    }

    /// The `names` of records whose fields have these names and type modifiers.
    pub fn header<'n>(fields: impl Iterator<Item = (&'n str, i32)>) -> Arc<Array> {
        let (mut elements, modifiers): (Vec<Datum>, Vec<i32>) = fields.map(|(name, typmod)| (Datum::text(name), typmod)).unzip();
        let mut dims = if elements.is_empty() { Vec::new() } else { vec![(elements.len() as i32, 1)] };
        if modifiers.iter().any(|typmod| *typmod != NO_TYPMOD) {
            dims.insert(0, (2, 1));
            elements.extend(modifiers.iter().map(|typmod| Datum::text(typmod.to_string())));
        }
        Arc::new(Array { element: DataType::TEXT, dims, elements })
    }

    /// The type modifier of a field of an anonymous record.
    pub fn modifier_at(&self, index: usize) -> i32 {
        let header = self.names().filter(|header| header.dims.len() == 2);
        header.and_then(|header| header.elements.get(header.elements.len() / 2 + index)?.as_str()?.parse().ok()).unwrap_or(NO_TYPMOD)
    }

    /// Whether it carries the types of its fields.
    pub fn is_described(&self) -> bool {
        !self.0.types.is_empty()
    }

    /// The same values without names and types, as a composite type holds them.
    pub(crate) fn undescribed(self) -> Record {
        if self.is_described() { Record::from(&self[..]) } else { self }
    }

    /// The names, if they are not `f1`, `f2`, ….
    pub fn names(&self) -> Option<&Arc<Array>> {
        self.0.names.as_ref()
    }

    /// The name of a field of an anonymous record.
    pub fn name_at(&self, index: usize) -> Arc<str> {
        match self.names().and_then(|names| names.elements.get(index)) {
            Some(Datum::Text(name)) => name.clone(),
            _ => format!("f{}", index + 1).into(),
        }
    }

    /// The type of a field of an anonymous record. If the record carries none, the value decides.
    pub fn type_at(&self, index: usize) -> DataType {
        self.0.types.get(index).copied().unwrap_or_else(|| self.value_at(index).natural_type())
    }

    /// The value of a field. A stored value that is older than an attribute has NULL there.
    pub fn value_at(&self, index: usize) -> &Datum {
        self.get(index).unwrap_or(&Datum::Null)
    }

    /// The order of two rows: field by field, with NULL equal to NULL and above all values.
    pub fn compare(&self, other: &Record) -> Ordering {
        let field = |index: usize| {
            let ty = self.0.types.get(index).or(other.0.types.get(index)).map_or(DataType::UNKNOWN, |ty| ty.base());
            let is_padded = self.0.blank_padded.contains(&index) || other.0.blank_padded.contains(&index);
            compare_typed(if is_padded { DataType::BPCHAR } else { ty }, self.value_at(index), other.value_at(index))
        };
        (0..self.len().max(other.len())).map(field).find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Record) -> bool {
        self.compare(other).is_eq()
    }
}

impl Eq for Record {}

impl PartialOrd for Record {
    fn partial_cmp(&self, other: &Record) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Record {
    fn cmp(&self, other: &Record) -> Ordering {
        self.compare(other)
    }
}

impl Hash for Record {
    fn hash<H: Hasher>(&self, state: &mut H) {
        // NULLs at the end equal missing fields.
        let length = self.iter().rposition(|value| !value.is_null()).map_or(0, |last| last + 1);
        self[..length].hash(state);
    }
}

impl Deref for Record {
    type Target = [Datum];

    fn deref(&self) -> &[Datum] {
        &self.0.values
    }
}

impl AsRef<[Datum]> for Record {
    fn as_ref(&self) -> &[Datum] {
        self
    }
}

impl Default for Record {
    fn default() -> Record {
        Vec::new().into()
    }
}

impl From<Record> for Arc<[Datum]> {
    fn from(record: Record) -> Arc<[Datum]> {
        record[..].into()
    }
}

impl From<Box<[Datum]>> for Record {
    fn from(values: Box<[Datum]>) -> Record {
        values.into_vec().into()
    }
}

impl From<Vec<Datum>> for Record {
    fn from(values: Vec<Datum>) -> Record {
        Record::with_blank_padded(values, Vec::new())
    }
}

impl From<&[Datum]> for Record {
    fn from(values: &[Datum]) -> Record {
        values.to_vec().into()
    }
}

impl<const N: usize> From<[Datum; N]> for Record {
    fn from(values: [Datum; N]) -> Record {
        Vec::from(values).into()
    }
}

impl From<Arc<[Datum]>> for Record {
    fn from(values: Arc<[Datum]>) -> Record {
        values.to_vec().into()
    }
}

impl FromIterator<Datum> for Record {
    fn from_iter<I: IntoIterator<Item = Datum>>(values: I) -> Record {
        Vec::from_iter(values).into()
    }
}
