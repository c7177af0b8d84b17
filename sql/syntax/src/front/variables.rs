//! Variables around a statement: what a procedural block declares, and the SQL within it may name beside columns.
//!
//! ```text
//!   Names       all names of a block's text, each with the one that was in sight before it
//!   Sight       how much of them a place in the text sees
//!   Variables   the same for one statement that is planned: with the types of the moment, and a parameter number for each variable that it uses
//! ```
//! A variable is a parameter of the plan, so a plan serves all values. The rules are PL/pgSQL's: the innermost block wins; `a.b` is the field `b` of the record `a`, or
//! the variable `b` of the block or loop with the label `a`.

use std::sync::Arc;

use parking_lot::Mutex;
use sqlparser::tokenizer::Location;

use crate::error::{Result, SqlError, SqlState};
use crate::types::release::Release;
use crate::types::{DataType, NO_TYPMOD, own};

/// What a name stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Named {
    /// A variable by number; whether it has fields.
    Variable(usize, bool),
    /// A block begins here. Its text is its label; empty: it has none.
    Block,
    /// The same of a loop.
    Loop,
}

#[derive(Clone, Debug)]
struct Name {
    text: String,
    is: Named,
    before: Sight,
    /// The collation that a variable is declared with, by COLLATE or by `%TYPE`.
    collation: Option<String>,
}

/// A place among the names: what was declared up to there and is in sight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sight(usize);

/// All names of a block's text.
#[derive(Clone, Debug, Default)]
pub struct Names(Vec<Name>);

impl Names {
    /// One more name behind those in sight.
    pub fn add(&mut self, sight: Sight, text: &str, is: Named) -> Sight {
        self.0.push(Name { text: text.to_owned(), is, before: sight, collation: None });
        Sight(self.0.len())
    }

    /// Gives the variable that was added last a collation. That of a routine's own name applies to all variables that have none.
    pub fn collate_last(&mut self, collation: String) {
        if let Some(name) = self.0.last_mut() {
            name.collation = Some(collation);
        }
    }

    /// The collation that a variable is declared with.
    pub fn collation(&self, slot: usize) -> Option<&str> {
        self.0.iter().find(|name| name.is == Named::Variable(slot, false))?.collation.as_deref()
    }

    fn get(&self, sight: Sight) -> Option<&Name> {
        sight.0.checked_sub(1).and_then(|at| self.0.get(at))
    }

    /// The variable called `text` in the innermost block, and where that block begins.
    fn in_block(&self, sight: Sight, text: &str, wants_fields: bool) -> (Option<usize>, Option<&Name>) {
        let (mut at, mut found) = (sight, None);
        while let Some(name) = self.get(at) {
            match name.is {
                Named::Variable(slot, fields) => {
                    if found.is_none() && name.text == text && (fields || !wants_fields) {
                        found = Some(slot);
                    }
                    at = name.before;
                }
                Named::Block | Named::Loop => return (found, Some(name)),
            }
        }
        (found, None)
    }

    /// The variable that `a`, `a.b` or `a.b.c` begins with, and how many of the names lead to it.
    pub fn find(&self, sight: Sight, names: &[&str]) -> Option<(usize, usize)> {
        let (first, rest) = names.split_first()?;
        let mut at = sight;
        while self.get(at).is_some() {
            let (found, start) = self.in_block(at, first, !rest.is_empty());
            if let Some(slot) = found {
                return Some((slot, 1));
            }
            let start = start?;
            if let Some((second, rest)) = rest.split_first()
                && start.text == *first
                && let (Some(slot), _) = self.in_block(at, second, !rest.is_empty())
            {
                return Some((slot, 2));
            }
            at = start.before;
        }
        None
    }

    /// Whether the innermost block declares this name.
    pub fn is_declared(&self, sight: Sight, text: &str) -> bool {
        self.in_block(sight, text, false).0.is_some()
    }

    /// What was in sight before the innermost block or loop.
    #[cfg(test)]
    pub(crate) fn around(&self, sight: Sight) -> Sight {
        self.in_block(sight, "", false).1.map_or(Sight::default(), |start| start.before)
    }
}

/// What to do about a name that is a column and a variable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Conflict {
    /// `42702`
    #[default]
    Error,
    /// `#variable_conflict use_variable`
    Variable,
    /// `#variable_conflict use_column`
    Column,
}

/// A column of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    /// Name.
    pub name: String,
    /// Type.
    pub ty: DataType,
    /// Its modifier.
    pub typmod: i32,
}

/// Where the fields of a variable of type `record` have their collations from.
#[derive(Clone, Debug, Default)]
pub enum FieldCollations {
    /// Each has that of its type.
    #[default]
    OfTypes,
    /// The record holds a value of this composite type.
    OfRowType(DataType),
    /// It holds a row of a query whose columns have these. `None`: the default collation.
    Listed(Arc<[Option<String>]>),
}

/// What a variable holds.
#[derive(Clone, Debug)]
pub enum Kind {
    /// One value of this type.
    Value(DataType, i32),
    /// Fields, and the composite type that they are of, if it has a name. `None`: it has not been assigned yet.
    Record(Option<Arc<[Field]>>, Option<DataType>),
}

/// A variable, or a field of it, that a statement uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Use {
    /// Which variable.
    pub slot: usize,
    /// Which of its fields.
    pub field: Option<usize>,
}

/// Fields of a record: name, parameter, type, modifier.
pub type Parts = Vec<(String, usize, DataType, i32)>;

/// What a name means to SQL.
#[derive(Clone, Debug)]
pub enum Meaning {
    /// A parameter, and how it is declared.
    Value(usize, DataType, i32),
    /// A record of no named type: its fields as parameters.
    Record(Parts),
    /// A record without a value yet.
    Unassigned,
}

/// The names that a trigger gives its transition tables with `REFERENCING`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransitionNames {
    /// The OID of the trigger's table.
    pub relation: u32,
    /// `OLD TABLE AS`
    pub old: Option<String>,
    /// `NEW TABLE AS`
    pub new: Option<String>,
}

/// The variables in sight of one statement.
#[derive(Debug)]
pub struct Variables {
    names: Arc<Names>,
    sight: Sight,
    /// Name and kind by number.
    kinds: Vec<(Arc<str>, Kind)>,
    /// By number; it may be shorter than `kinds`.
    field_collations: Vec<FieldCollations>,
    /// What wins.
    pub conflict: Conflict,
    /// The release whose results the statement gives, unless that is the session's.
    pub fixed_release: Option<Release>,
    /// The statement finds the operators and functions of `citext` under any search path.
    pub keeps_citext: bool,
    /// The transition tables in sight.
    transition: Option<Arc<TransitionNames>>,
    /// Names of cursors, by the variables that hold them.
    cursors: Vec<(usize, String)>,
    used: Mutex<Vec<Use>>,
    /// Where the statement uses them.
    places: Mutex<Vec<(Location, usize, DataType)>>,
}

impl Variables {
    /// Those in sight, as they are now.
    pub fn new(names: Arc<Names>, sight: Sight, kinds: Vec<(Arc<str>, Kind)>, conflict: Conflict, cursors: Vec<(usize, String)>) -> Self {
        let (used, places) = Default::default();
        Variables {
            names,
            sight,
            kinds,
            field_collations: vec![],
            conflict,
            fixed_release: None,
            keeps_citext: false,
            transition: None,
            cursors,
            used,
            places,
        }
    }

    /// The same with the collations of the fields of records, by number.
    pub fn with_field_collations(self, field_collations: Vec<FieldCollations>) -> Self {
        Variables { field_collations, ..self }
    }

    /// The input parameters of a function in SQL, by name and type. A column of the same name takes precedence.
    pub fn of_parameters<'p>(function: &str, parameters: impl IntoIterator<Item = (&'p str, DataType)>) -> Self {
        let (mut names, mut kinds) = (Names::default(), vec![]);
        let mut sight = names.add(Sight::default(), function, Named::Block);
        for (slot, (name, ty)) in parameters.into_iter().enumerate() {
            for name in [name, &format!("${}", slot + 1)] {
                sight = names.add(sight, name, Named::Variable(slot, false));
            }
            kinds.push((Arc::from(name), Kind::Value(ty, NO_TYPMOD)));
        }
        Variables::new(Arc::new(names), sight, kinds, Conflict::Column, vec![])
    }

    /// The same in a routine that gives the results of this release in every session.
    pub fn with_fixed_release(self, fixed_release: Option<Release>) -> Self {
        Variables { fixed_release, ..self }
    }

    /// The same with [`Self::keeps_citext`] set.
    pub fn with_keeps_citext(self, keeps_citext: bool) -> Self {
        Variables { keeps_citext, ..self }
    }

    /// The same in a trigger function that has these transition tables.
    pub fn with_transition(self, transition: Option<Arc<TransitionNames>>) -> Self {
        Variables { transition, ..self }
    }

    /// For dynamic SQL in a trigger function: it sees the transition tables, and no variable.
    pub fn of_transition(transition: Arc<TransitionNames>) -> Arc<Self> {
        Arc::new(Variables::new(Arc::default(), Sight::default(), vec![], Conflict::Error, vec![]).with_transition(Some(transition)))
    }

    /// The transition tables in sight.
    pub fn transition(&self) -> Option<&Arc<TransitionNames>> {
        self.transition.as_ref()
    }

    /// Whether these are [`Variables::of_transition`], so that `$1` is an ordinary parameter.
    pub fn is_only_transition(&self) -> bool {
        self.transition.is_some() && self.kinds.is_empty()
    }

    /// The cursor that a variable of this name stands for.
    pub fn cursor(&self, name: &str) -> Option<&str> {
        let (slot, _) = self.names.find(self.sight, &[name])?;
        self.cursors.iter().find(|cursor| cursor.0 == slot).map(|cursor| cursor.1.as_str())
    }

    /// The name that begins at this place stands for a parameter.
    pub fn note(&self, at: Location, parameter: usize, ty: DataType) {
        self.places.lock().push((at, parameter, ty));
    }

    /// What the name that begins at this place stands for, if it is a variable, and its type.
    pub fn at(&self, at: Location) -> Option<(Use, DataType)> {
        let (_, parameter, ty) = self.places.lock().iter().find(|place| place.0 == at).copied()?;
        Some((*self.used.lock().get(parameter)?, ty))
    }

    /// What the statement uses: the first is its first parameter.
    pub fn used(&self) -> Vec<Use> {
        self.used.lock().clone()
    }

    /// The collation of the variable or the field that a parameter stands for. `None`: that of its type.
    pub fn collation(&self, parameter: usize) -> Option<String> {
        let Use { slot, field } = *self.used.lock().get(parameter)?;
        match &self.kinds.get(slot)?.1 {
            Kind::Value(ty, _) => {
                // The first name is that of the routine.
                let of_routine = || self.names.0.first()?.collation.as_deref().filter(|_| ty.is_collatable());
                self.names.collation(slot).or_else(of_routine).map(str::to_owned)
            }
            Kind::Record(fields, row_type) => {
                let Field { name, ty, .. } = fields.as_ref()?.get(field?)?;
                let collation = match (row_type, self.field_collations.get(slot)) {
                    _ if !ty.is_collatable() => return None,
                    (Some(row), _) | (None, Some(FieldCollations::OfRowType(row))) => own::field_collation(*row, name),
                    (None, Some(FieldCollations::Listed(all))) => all.get(field?)?.clone(),
                    (None, Some(FieldCollations::OfTypes) | None) => return None,
                };
                collation.or_else(|| Some("default".to_owned()))
            }
        }
    }

    fn parameter(&self, wanted: Use) -> usize {
        let mut used = self.used.lock();
        match used.iter().position(|known| *known == wanted) {
            Some(at) => at,
            None => {
                used.push(wanted);
                used.len() - 1
            }
        }
    }

    /// What a name as a whole means; `None`: no variable. `required`: it is no column either, so a record without such a field is an error.
    ///
    /// # Errors
    /// `42703` for a field that the record does not have, `55000` for one of a record without a value.
    pub fn meaning(&self, names: &[&str], required: bool) -> Result<Option<Meaning>> {
        match self.names.find(self.sight, names) {
            Some((slot, taken)) if taken == names.len() => Ok(self.whole(slot)),
            Some((slot, taken)) if taken + 1 == names.len() => self.field(slot, names[taken], required),
            _ => Ok(None),
        }
    }

    /// Whether a variable with this name is in sight.
    pub fn declares(&self, name: &str) -> bool {
        self.names.find(self.sight, &[name]).is_some()
    }

    /// Whether a qualified name begins with a variable in sight.
    pub fn declares_path(&self, names: &[&str]) -> bool {
        names.len() > 1 && self.names.find(self.sight, names).is_some()
    }

    /// What the first names mean, and how many they are: the others lead on into the value.
    ///
    /// # Errors
    /// As [`Variables::meaning`].
    pub fn beginning(&self, names: &[&str]) -> Result<Option<(Meaning, usize)>> {
        let Some((slot, taken)) = self.names.find(self.sight, names) else { return Ok(None) };
        match (self.kinds.get(slot), names.get(taken)) {
            (Some((_, Kind::Record(..))), Some(field)) => Ok(self.field(slot, field, true)?.map(|meaning| (meaning, taken + 1))),
            _ => Ok(self.whole(slot).map(|meaning| (meaning, taken))),
        }
    }

    fn whole(&self, slot: usize) -> Option<Meaning> {
        Some(match &self.kinds.get(slot)?.1 {
            Kind::Value(ty, typmod) => Meaning::Value(self.parameter(Use { slot, field: None }), *ty, *typmod),
            // A row of a type is one value, which may be NULL.
            Kind::Record(_, Some(ty)) => Meaning::Value(self.parameter(Use { slot, field: None }), *ty, NO_TYPMOD),
            Kind::Record(None, None) => Meaning::Unassigned,
            Kind::Record(Some(fields), None) => Meaning::Record(self.parts(slot, fields)),
        })
    }

    fn parts(&self, slot: usize, fields: &[Field]) -> Parts {
        let parameter =
            |(at, field): (usize, &Field)| (field.name.clone(), self.parameter(Use { slot, field: Some(at) }), field.ty, field.typmod);
        fields.iter().enumerate().map(parameter).collect()
    }

    /// The fields of a record; `None`: it is none.
    ///
    /// # Errors
    /// `55000` if it has no value yet.
    pub fn fields(&self, names: &[&str]) -> Result<Option<Parts>> {
        let Some((slot, taken)) = self.names.find(self.sight, names) else { return Ok(None) };
        match self.kinds.get(slot) {
            Some((_, Kind::Record(Some(fields), _))) if taken == names.len() => Ok(Some(self.parts(slot, fields))),
            Some((record, Kind::Record(None, _))) if taken == names.len() => Err(not_assigned(record)),
            _ => Ok(None),
        }
    }

    fn field(&self, slot: usize, name: &str, required: bool) -> Result<Option<Meaning>> {
        match self.kinds.get(slot) {
            Some((_, Kind::Record(Some(fields), _))) => {
                let found = fields.iter().position(|field| field.name == name);
                match found {
                    Some(at) => {
                        let parameter = self.parameter(Use { slot, field: Some(at) });
                        Ok(Some(Meaning::Value(parameter, fields[at].ty, fields[at].typmod)))
                    }
                    None if required => Err(no_field(&self.kinds[slot].0, name)),
                    None => Ok(None),
                }
            }
            Some((record, Kind::Record(None, _))) if required => Err(not_assigned(record)),
            _ => Ok(None),
        }
    }
}

/// `42703`
pub fn no_field(record: &str, field: &str) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_COLUMN, format!("record \"{record}\" has no field \"{field}\""))
}

/// `55000`
pub fn not_assigned(record: &str) -> SqlError {
    SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("record \"{record}\" is not assigned yet"))
        .detail("The tuple structure of a not-yet-assigned record is indeterminate.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_block_wins_and_labels_lead_out() {
        let mut names = Names::default();
        let outer = names.add(Sight::default(), "outer", Named::Block);
        let outer = names.add(outer, "a", Named::Variable(0, false));
        let outer = names.add(outer, "r", Named::Variable(1, true));
        let inner = names.add(outer, "", Named::Loop);
        let inner = names.add(inner, "a", Named::Variable(2, false));
        assert_eq!(names.find(inner, &["a"]), Some((2, 1)));
        assert_eq!(names.find(inner, &["outer", "a"]), Some((0, 2)));
        assert_eq!(names.find(inner, &["r", "x"]), Some((1, 1)));
        assert_eq!(names.find(inner, &["outer", "r", "x"]), Some((1, 2)));
        assert_eq!((names.find(inner, &["a", "x"]), names.find(inner, &["b"])), (None, None));
        assert!(names.is_declared(inner, "a") && !names.is_declared(inner, "r"));
        assert_eq!(names.around(inner), outer);
    }
}
