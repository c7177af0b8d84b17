//! Variables of a block while it runs.

use std::sync::Arc;

use super::code::{Code, Target, VariableType, slot};
use crate::error::{Result, SqlError, SqlState};
use crate::front::variables::{Field, FieldCollations, Kind, Use, no_field, not_assigned};
use crate::types::own::attributes;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// An array grows in place up to this length. Beyond it `Array::set` checks the limits of arrays.
const IN_PLACE_ELEMENTS_MAX: usize = 1 << 24;

/// A value with its type.
#[derive(Clone, Debug)]
pub struct Typed {
    /// The value.
    pub value: Datum,
    /// Its type.
    pub ty: DataType,
    /// The type's modifier.
    pub typmod: i32,
}

impl Typed {
    /// A value of a type without a modifier.
    pub fn new(value: Datum, ty: DataType) -> Self {
        Typed { value, ty, typmod: NO_TYPMOD }
    }
}

/// What a variable holds now.
#[derive(Clone, Debug)]
enum Held {
    Value(Typed),
    /// A record: its fields, once they are known, and its row unless it is NULL.
    Row(Option<Arc<[Field]>>, Option<Vec<Datum>>),
}

impl Held {
    fn size(&self) -> usize {
        match self {
            Held::Value(typed) => typed.value.size(),
            Held::Row(_, values) => values.iter().flatten().map(Datum::size).sum(),
        }
    }
}

/// The variables of a running block.
#[derive(Debug)]
pub struct Frame {
    /// The code whose variables these are.
    pub code: Arc<Code>,
    held: Vec<Held>,
    /// By slot, up to the last record that has been assigned.
    field_collations: Vec<FieldCollations>,
    bytes: usize,
    bytes_max: usize,
    /// The warnings of the present step.
    pub(super) warnings: Vec<SqlError>,
}

impl Frame {
    /// All NULL.
    pub fn new(code: Arc<Code>, bytes_max: usize) -> Self {
        let held = code.variables.iter().map(|variable| empty(&variable.ty)).collect();
        Frame { code, held, field_collations: Vec::new(), bytes: 0, bytes_max, warnings: Vec::new() }
    }

    /// Forgets what a variable holds.
    pub(crate) fn clear(&mut self, slot: usize) {
        self.bytes = self.bytes.saturating_sub(self.held[slot].size());
        self.held[slot] = empty(&self.code.variables[slot].ty);
    }

    fn hold(&mut self, slot: usize, new: Held) -> Result<()> {
        let (before, after) = (self.held[slot].size(), new.size());
        self.bytes = self.bytes.saturating_sub(before) + after;
        self.held[slot] = new;
        if self.bytes > self.bytes_max {
            return Err(SqlError::new(SqlState::OUT_OF_MEMORY, "out of memory")
                .detail(format!("The variables of a block need more than {} bytes.", self.bytes_max))
                .hint("Raise work_mem, or keep long values in a table."));
        }
        Ok(())
    }

    /// What `variable` can hold, as SQL in the block sees it.
    pub fn kind(&self, slot: usize) -> Kind {
        match &self.held[slot] {
            Held::Value(typed) => Kind::Value(typed.ty, typed.typmod),
            Held::Row(fields, _) => Kind::Record(fields.clone(), self.held_type(slot)),
        }
    }

    /// Whether a variable is still what it was when `kind` was asked for, so that what was planned with it fits.
    #[inline]
    pub fn is_still(&self, slot: usize, kind: &Kind) -> bool {
        match (&self.held[slot], kind) {
            (Held::Value(typed), Kind::Value(ty, typmod)) => (typed.ty, typed.typmod) == (*ty, *typmod),
            (Held::Row(Some(now), _), Kind::Record(Some(then), ty)) => {
                (Arc::ptr_eq(now, then) || now == then) && *ty == self.held_type(slot)
            }
            (Held::Row(None, _), Kind::Record(None, _)) => true,
            _ => false,
        }
    }

    /// The value that a statement uses.
    pub fn used(&self, used: Use) -> Datum {
        match (&self.held[used.slot], used.field) {
            (Held::Value(typed), _) => typed.value.clone(),
            (Held::Row(_, None), _) => Datum::Null,
            (Held::Row(_, Some(values)), Some(at)) => values.get(at).cloned().unwrap_or(Datum::Null),
            (Held::Row(fields, Some(values)), None) => {
                whole_by_name(self.held_type(used.slot), fields.as_deref().unwrap_or_default(), values)
            }
        }
    }

    /// The value of a variable that is no record.
    #[inline]
    pub fn scalar(&self, slot: usize) -> Option<&Datum> {
        if let Held::Value(typed) = self.held.get(slot)? { Some(&typed.value) } else { None }
    }

    /// The variables that hold names of cursors, and those names.
    pub fn cursors(&self) -> Vec<(usize, String)> {
        let name = |(slot, held): (usize, &Held)| match held {
            Held::Value(Typed { value: Datum::Text(name), ty: DataType::REFCURSOR, .. }) => Some((slot, name.to_string())),
            _ => None,
        };
        self.held.iter().enumerate().filter_map(name).collect()
    }

    /// `FOUND`
    pub(crate) fn set_found(&mut self, found: bool) {
        self.held[slot::FOUND] = Held::Value(Typed::new(Datum::Bool(found), DataType::BOOL));
    }

    /// A variable takes this value and its type, whatever it was declared as.
    pub(crate) fn become_value(&mut self, slot: usize, value: Typed) -> Result<()> {
        self.hold(slot, Held::Value(value))
    }

    /// The type and modifier that a value must have for this target. `None`: it is a record as a whole.
    pub(crate) fn wanted(&self, target: &Target) -> Result<Option<(DataType, i32)>> {
        let variable = &self.code.variables[target.slot];
        match (&self.held[target.slot], &target.field) {
            (Held::Value(typed), _) => Ok(Some((typed.ty, typed.typmod))),
            (Held::Row(..), None) => Ok(None),
            (Held::Row(None, _), Some(_)) => Err(not_assigned(&variable.name)),
            (Held::Row(Some(fields), _), Some(name)) => match fields.iter().find(|field| field.name == *name) {
                Some(field) => Ok(Some((field.ty, field.typmod))),
                None => Err(no_field(&variable.name, name)),
            },
        }
    }

    fn check_not_null(&self, slot: usize) -> Result<()> {
        let variable = &self.code.variables[slot];
        if !variable.not_null {
            return Ok(());
        }
        let message = format!("null value cannot be assigned to variable \"{}\" declared NOT NULL", variable.name);
        Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, message))
    }

    /// Puts a value of the wanted type where it belongs.
    pub(crate) fn set(&mut self, target: &Target, value: Datum) -> Result<()> {
        if target.field.is_none() && value.is_null() {
            self.check_not_null(target.slot)?;
        }
        // The usual assignment changes nothing but the value.
        if let Held::Value(held) = &mut self.held[target.slot]
            && held.value.size() == value.size()
        {
            held.value = value;
            return Ok(());
        }
        let new = match (&self.held[target.slot], &target.field) {
            (Held::Value(typed), _) => Held::Value(Typed { value, ..*typed }),
            (Held::Row(Some(fields), values), Some(name)) => {
                let mut values = values.clone().unwrap_or_else(|| vec![Datum::Null; fields.len()]);
                if let Some(at) = fields.iter().position(|field| field.name == *name) {
                    values[at] = value;
                }
                Held::Row(Some(fields.clone()), Some(values))
            }
            _ => return Err(SqlError::internal("a value for a record")),
        };
        self.hold(target.slot, new)
    }

    /// Assigns an integer to a variable of the same type that is not NULL. `false`: the assignment needs [`Self::set`].
    #[inline]
    pub(super) fn overwrite_integer(&mut self, slot: usize, value: &Datum) -> bool {
        match (&mut self.held[slot], value) {
            (Held::Value(Typed { value: Datum::Int4(held), ty: DataType::INT4, .. }), Datum::Int4(value)) => *held = *value,
            (Held::Value(Typed { value: Datum::Int8(held), ty: DataType::INT8, .. }), Datum::Int8(value)) => *held = *value,
            _ => return false,
        }
        true
    }

    /// Whether a variable holds an array of one dimension, and is of no domain.
    pub(super) fn has_list(&self, slot: usize) -> bool {
        matches!(&self.held[slot], Held::Value(Typed { value: Datum::Array(array), ty, .. }) if array.dims.len() == 1 && !ty.is_domain())
    }

    /// Sets an element of such an array, or appends one if there is no `index`. Takes constant time within the array and at its end.
    pub(super) fn set_element(&mut self, slot: usize, index: Option<Datum>, value: Datum) -> Result<()> {
        let Held::Value(Typed { value: Datum::Array(array), .. }) = &mut self.held[slot] else {
            return Err(SqlError::internal("an element for a variable without an array"));
        };
        let (length, lower) = array.dims.first().copied().unwrap_or((0, 1));
        let out_of_range = || SqlError::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "integer out of range");
        let index = match index {
            None => lower.checked_add(length).ok_or_else(out_of_range)?,
            Some(Datum::Int4(index)) => index,
            Some(_) => return Err(SqlError::new(SqlState::NULL_VALUE_NOT_ALLOWED, "array subscript in assignment must not be null")),
        };
        let bytes = self.bytes + value.size();
        match usize::try_from(i64::from(index) - i64::from(lower)) {
            Ok(at) if at <= array.elements.len() && at < IN_PLACE_ELEMENTS_MAX && bytes <= self.bytes_max => {
                let array = Arc::make_mut(array);
                if at == array.elements.len() {
                    array.elements.push(value);
                    (array.dims[0].0, self.bytes) = (length + 1, bytes);
                } else {
                    self.bytes = bytes.saturating_sub(std::mem::replace(&mut array.elements[at], value).size());
                }
                Ok(())
            }
            _ => {
                let changed = Datum::Array(Arc::new(array.set(&[index], value)?));
                self.set(&Target { slot, field: None }, changed)
            }
        }
    }

    /// The fields that a record has by its declaration; `None`: it takes those of any row.
    pub(crate) fn fixed_fields(&self, slot: usize) -> Option<Arc<[Field]>> {
        match &self.code.variables[slot].ty {
            VariableType::Row(fields, _) => Some(fields.clone()),
            _ => None,
        }
    }

    /// The composite type of a record, if it is declared with one.
    pub(crate) fn row_type(&self, slot: usize) -> Option<DataType> {
        match &self.code.variables[slot].ty {
            VariableType::Row(_, ty) => *ty,
            _ => None,
        }
    }

    /// The composite type of a record: its declared one, or that of the value that was assigned to it.
    fn held_type(&self, slot: usize) -> Option<DataType> {
        match (&self.code.variables[slot].ty, &self.held[slot], self.field_collations.get(slot)) {
            (VariableType::Row(_, ty), ..) => *ty,
            (_, Held::Row(Some(_), _), Some(FieldCollations::OfRowType(ty))) => Some(ty.base()),
            _ => None,
        }
    }

    /// A record gets a row.
    pub(crate) fn set_row(&mut self, slot: usize, fields: Arc<[Field]>, values: Vec<Datum>) -> Result<()> {
        if let Some(collations) = self.field_collations.get_mut(slot) {
            *collations = FieldCollations::OfTypes;
        }
        self.hold(slot, Held::Row(Some(fields), Some(values)))
    }

    /// The collations of the fields of the records, by slot. Slots beyond its end have the default.
    pub fn field_collations(&self) -> &[FieldCollations] {
        &self.field_collations
    }

    /// Notes the collations of the row that a record has just got.
    pub(crate) fn set_field_collations(&mut self, slot: usize, collations: FieldCollations) {
        if self.field_collations.len() <= slot {
            self.field_collations.resize(slot + 1, FieldCollations::OfTypes);
        }
        self.field_collations[slot] = collations;
    }

    /// A record becomes NULL.
    pub(crate) fn set_no_row(&mut self, slot: usize) -> Result<()> {
        self.check_not_null(slot)?;
        self.clear(slot);
        Ok(())
    }

    /// The row of a record.
    pub(crate) fn row(&self, slot: usize) -> Option<(Arc<[Field]>, Vec<Datum>)> {
        match &self.held[slot] {
            Held::Row(Some(fields), Some(values)) => Some((fields.clone(), values.clone())),
            _ => None,
        }
    }
}

/// A row as one value. Attributes that the type has lost keep their places in it.
pub(crate) fn whole(ty: Option<DataType>, values: &[Datum]) -> Datum {
    whole_by_name(ty, &[], values)
}

/// The same for a record with these `fields`. Its block may have dropped some of them from the type since it was assigned.
fn whole_by_name(ty: Option<DataType>, fields: &[Field], values: &[Datum]) -> Datum {
    let Some(attributes) = ty.and_then(attributes) else { return Datum::Record(values.into()) };
    let has_lost_fields = fields.len() > attributes.iter().flatten().count();
    let is_dropped = |field: &Field| has_lost_fields && attributes.iter().flatten().all(|attribute| *attribute.name != field.name);
    let mut values = values.iter().enumerate().filter(|(at, _)| !fields.get(*at).is_some_and(is_dropped)).map(|(_, value)| value.clone());
    let fields = attributes.iter().map(|attribute| attribute.as_ref().and_then(|_| values.next()).unwrap_or(Datum::Null));
    Datum::Record(crate::types::Record::composite(fields.collect(), &attributes))
}

fn empty(ty: &VariableType) -> Held {
    match ty {
        VariableType::Value(ty, typmod) => Held::Value(Typed { value: Datum::Null, ty: *ty, typmod: *typmod }),
        VariableType::Record => Held::Row(None, None),
        VariableType::Row(fields, _) => Held::Row(Some(fields.clone()), None),
    }
}
