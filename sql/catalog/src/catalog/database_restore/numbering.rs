//! The new OIDs of a restored database's objects.

use std::collections::{BTreeMap, BTreeSet};

use crate::catalog::descriptor::{FIRST_USER_OID, Oid};
use crate::catalog::routine;
use crate::types::DataType;

/// The bits of an OID that the catalog's counter has given. The others say what kind of type or routine it is.
pub(super) const NUMBER_BITS: Oid = routine::FIRST_OID - 1;
/// Stands for a role without a namesake, so that no other role gets its rows.
const NO_ROLE: Oid = NUMBER_BITS;
/// From here on, OIDs are derived from others and never stored, except by comments.
const FIRST_DERIVED_OID: Oid = 1 << 31;

/// What an OID refers to. Built-in objects keep their OIDs, and each class tells them from users' objects in its own way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Database,
    Schema,
    Role,
    Function,
    /// An operator, a cast, a collation or a text search object. Built-in ones have OIDs above [`FIRST_USER_OID`] too.
    UserObject,
    /// A relation, a type, a constraint, a storage, or anything else.
    Object,
}

impl Class {
    /// What the values of a `reg…` type refer to.
    pub(crate) fn of_values(ty: DataType) -> Option<Class> {
        match ty {
            DataType::REGCLASS | DataType::REGTYPE => Some(Class::Object),
            DataType::REGPROC | DataType::REGPROCEDURE => Some(Class::Function),
            DataType::REGNAMESPACE => Some(Class::Schema),
            DataType::REGROLE => Some(Class::Role),
            _ => ty.is_reg().then_some(Class::UserObject),
        }
    }
}

/// Maps the OIDs of a backup to those of the running cluster. The order of the objects stays.
#[derive(Debug, Default)]
pub(super) struct Numbering {
    /// The database, its schemas and its [`Class::UserObject`]s. They need new OIDs even if they had built-in ones, as `defaultdb` has.
    listed: BTreeSet<(Class, Oid)>,
    /// The new number by old number and class.
    numbers: BTreeMap<(Oid, Class), Oid>,
    /// The least of those.
    pub first: Oid,
    /// The roles that have a namesake in the running cluster.
    pub roles: BTreeMap<Oid, Oid>,
}

impl Numbering {
    pub fn new(listed: BTreeSet<(Class, Oid)>) -> Self {
        Numbering { listed, ..Numbering::default() }
    }

    fn key(&self, class: Class, oid: Oid) -> Option<(Oid, Class)> {
        let number = oid & NUMBER_BITS;
        match class {
            Class::Role => None,
            Class::Database | Class::Schema | Class::UserObject => self.listed.contains(&(class, oid)).then_some((oid, class)),
            Class::Function if oid < routine::FIRST_OID => None,
            Class::Function | Class::Object => (number >= FIRST_USER_OID && oid < FIRST_DERIVED_OID).then_some((number, Class::Object)),
        }
    }

    /// Records that an OID needs a new number, unless it is built in.
    pub fn add(&mut self, class: Class, oid: Oid) {
        self.numbers.extend(self.key(class, oid).map(|key| (key, 0)));
    }

    /// How many new numbers it needs.
    pub fn count(&self) -> usize {
        self.numbers.len()
    }

    /// Gives out [`Self::count`] numbers from `first` on.
    pub fn assign(&mut self, first: Oid) {
        self.first = first;
        self.numbers.values_mut().zip(first..).for_each(|(number, new)| *number = new);
    }

    /// The new OID; the same if it is built in, or of no object in the database.
    pub fn get(&self, class: Class, oid: Oid) -> Oid {
        if class == Class::Role {
            return self.roles.get(&oid).copied().unwrap_or(if oid < FIRST_USER_OID { oid } else { NO_ROLE });
        }
        self.key(class, oid).and_then(|key| self.numbers.get(&key)).map_or(oid, |number| (oid & !NUMBER_BITS) | number)
    }

    /// The new OID of a type.
    pub(crate) fn get_type(&self, ty: DataType) -> DataType {
        DataType(self.get(Class::Object, ty.0))
    }
}
