//! Privileges, and which of them there are for each kind of object.

use std::ops::{BitAnd, BitOr, BitOrAssign, Not};

use serde::{Deserialize, Serialize};

use crate::types::release::Release;

/// A set of privileges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Privileges(u16);

/// Letter and name of each privilege, in the order of their bits, in which they are printed too.
const KNOWN: [(char, &str); 15] = [
    ('a', "INSERT"),
    ('r', "SELECT"),
    ('w', "UPDATE"),
    ('d', "DELETE"),
    ('D', "TRUNCATE"),
    ('x', "REFERENCES"),
    ('t', "TRIGGER"),
    ('X', "EXECUTE"),
    ('U', "USAGE"),
    ('C', "CREATE"),
    ('T', "TEMPORARY"),
    ('c', "CONNECT"),
    ('s', "SET"),
    ('A', "ALTER SYSTEM"),
    ('m', "MAINTAIN"),
];

impl Privileges {
    /// None.
    pub const NONE: Privileges = Privileges(0);
    /// INSERT
    pub const INSERT: Privileges = Privileges(1);
    /// SELECT
    pub const SELECT: Privileges = Privileges(1 << 1);
    /// UPDATE
    pub const UPDATE: Privileges = Privileges(1 << 2);
    /// DELETE
    pub const DELETE: Privileges = Privileges(1 << 3);
    /// TRUNCATE
    pub const TRUNCATE: Privileges = Privileges(1 << 4);
    /// REFERENCES
    pub const REFERENCES: Privileges = Privileges(1 << 5);
    /// TRIGGER
    pub const TRIGGER: Privileges = Privileges(1 << 6);
    /// EXECUTE
    pub const EXECUTE: Privileges = Privileges(1 << 7);
    /// USAGE
    pub const USAGE: Privileges = Privileges(1 << 8);
    /// CREATE
    pub const CREATE: Privileges = Privileges(1 << 9);
    /// TEMPORARY
    pub const TEMPORARY: Privileges = Privileges(1 << 10);
    /// CONNECT
    pub const CONNECT: Privileges = Privileges(1 << 11);
    /// SET
    pub(crate) const SET: Privileges = Privileges(1 << 12);
    /// ALTER SYSTEM
    pub(crate) const ALTER_SYSTEM: Privileges = Privileges(1 << 13);
    /// MAINTAIN, since PostgreSQL 17. Release 15 neither shows nor reads it.
    pub const MAINTAIN: Privileges = Privileges(1 << 14);

    /// The letters of release 15, in PostgreSQL's order.
    #[cfg(test)]
    pub(crate) const LETTERS: &str = "arwdDxtXUCTcsA";

    /// All of several.
    pub const fn of(all: &[Privileges]) -> Privileges {
        let (mut bits, mut n) = (0, 0);
        while n < all.len() {
            bits |= all[n].0;
            n += 1;
        }
        Privileges(bits)
    }

    /// Whether there is none.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether all of `others` are among these.
    pub const fn has(self, others: Privileges) -> bool {
        self.0 & others.0 == others.0
    }

    /// Whether any of `others` is among these.
    pub const fn meets(self, others: Privileges) -> bool {
        self.0 & others.0 != 0
    }

    /// How many there are.
    pub const fn count(self) -> u32 {
        self.0.count_ones()
    }

    /// Those of them that the session's release has.
    pub fn of_release(self) -> Privileges {
        if self.meets(Privileges::MAINTAIN) && !Release::is_18() { self & !Privileges::MAINTAIN } else { self }
    }

    /// One by one.
    pub fn each(self) -> impl Iterator<Item = Privileges> {
        (0..KNOWN.len()).map(|bit| Privileges(1 << bit)).filter(move |one| self.has(*one) && !one.of_release().is_empty())
    }

    /// The letter of a single privilege.
    pub(crate) fn letter(self) -> char {
        KNOWN[self.bit()].0
    }

    /// The name of a single privilege.
    pub fn name(self) -> &'static str {
        KNOWN[self.bit()].1
    }

    fn bit(self) -> usize {
        (self.0.trailing_zeros() as usize).min(KNOWN.len() - 1)
    }

    /// The privilege that a letter stands for.
    pub(crate) fn by_letter(letter: char) -> Option<Privileges> {
        KNOWN.iter().position(|known| known.0 == letter).map(|bit| Privileges(1 << bit)).filter(|one| !one.of_release().is_empty())
    }

    /// The privilege of this name, in any case. `TEMP` is TEMPORARY.
    pub fn by_name(name: &str) -> Option<Privileges> {
        if name.eq_ignore_ascii_case("temp") {
            return Some(Privileges::TEMPORARY);
        }
        KNOWN
            .iter()
            .position(|known| known.1.eq_ignore_ascii_case(name))
            .map(|bit| Privileges(1 << bit))
            .filter(|one| !one.of_release().is_empty())
    }
}

impl BitOr for Privileges {
    type Output = Privileges;
    fn bitor(self, other: Privileges) -> Privileges {
        Privileges(self.0 | other.0)
    }
}

impl BitOrAssign for Privileges {
    fn bitor_assign(&mut self, other: Privileges) {
        self.0 |= other.0;
    }
}

impl BitAnd for Privileges {
    type Output = Privileges;
    fn bitand(self, other: Privileges) -> Privileges {
        Privileges(self.0 & other.0)
    }
}

impl Not for Privileges {
    type Output = Privileges;
    fn not(self) -> Privileges {
        Privileges(!self.0 & ((1 << KNOWN.len()) - 1))
    }
}

/// Kinds of object that privileges are on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ObjectKind {
    /// A column.
    Column,
    /// A table, view or materialized view.
    Table,
    /// A sequence.
    Sequence,
    /// A database.
    Database,
    /// A function.
    Function,
    /// A language.
    Language,
    /// A large object.
    LargeObject,
    /// A schema.
    Schema,
    /// A tablespace.
    Tablespace,
    /// A type or domain.
    Type,
    /// A setting.
    Parameter,
    /// A foreign-data wrapper.
    Wrapper,
    /// A foreign server.
    Server,
}

impl ObjectKind {
    /// All privileges that there are on such an object.
    pub const fn all(self) -> Privileges {
        use Privileges as P;
        match self {
            ObjectKind::Column => P::of(&[P::INSERT, P::SELECT, P::UPDATE, P::REFERENCES]),
            ObjectKind::Table => P::of(&[P::INSERT, P::SELECT, P::UPDATE, P::DELETE, P::TRUNCATE, P::REFERENCES, P::TRIGGER]),
            ObjectKind::Sequence => P::of(&[P::SELECT, P::UPDATE, P::USAGE]),
            ObjectKind::Database => P::of(&[P::CREATE, P::TEMPORARY, P::CONNECT]),
            ObjectKind::Function => P::EXECUTE,
            ObjectKind::Language | ObjectKind::Type | ObjectKind::Wrapper | ObjectKind::Server => P::USAGE,
            ObjectKind::LargeObject => P::of(&[P::SELECT, P::UPDATE]),
            ObjectKind::Schema => P::of(&[P::USAGE, P::CREATE]),
            ObjectKind::Tablespace => P::CREATE,
            ObjectKind::Parameter => P::of(&[P::SET, P::ALTER_SYSTEM]),
        }
    }

    /// [`Self::all`], with the privileges that later releases than 15 have added.
    pub const fn all_of_any_release(self) -> Privileges {
        if matches!(self, ObjectKind::Table) { Privileges::of(&[self.all(), Privileges::MAINTAIN]) } else { self.all() }
    }

    /// What everybody may do with a new one.
    pub(crate) const fn of_everybody(self) -> Privileges {
        use Privileges as P;
        match self {
            ObjectKind::Database => P::of(&[P::TEMPORARY, P::CONNECT]),
            ObjectKind::Function => P::EXECUTE,
            ObjectKind::Language | ObjectKind::Type => P::USAGE,
            _ => P::NONE,
        }
    }

    /// What the owner may do with a new one.
    pub(crate) const fn of_owner(self) -> Privileges {
        match self {
            ObjectKind::Column => Privileges::NONE,
            other => other.all(),
        }
    }

    /// The kind that `acldefault` names by a letter.
    pub fn by_letter(letter: u8) -> Option<ObjectKind> {
        Some(match letter {
            b'c' => ObjectKind::Column,
            b'r' => ObjectKind::Table,
            b's' => ObjectKind::Sequence,
            b'd' => ObjectKind::Database,
            b'f' => ObjectKind::Function,
            b'l' => ObjectKind::Language,
            b'L' => ObjectKind::LargeObject,
            b'n' => ObjectKind::Schema,
            b'p' => ObjectKind::Parameter,
            b't' => ObjectKind::Tablespace,
            b'F' => ObjectKind::Wrapper,
            b'S' => ObjectKind::Server,
            b'T' => ObjectKind::Type,
            _ => return None,
        })
    }

    /// As `pg_default_acl.defaclobjtype` has it.
    pub const fn letter_of_defaults(self) -> char {
        match self {
            ObjectKind::Sequence => 'S',
            ObjectKind::Function => 'f',
            ObjectKind::Type => 'T',
            ObjectKind::Schema => 'n',
            _ => 'r',
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_and_names_are_postgresql_s() {
        let letters: String = (!Privileges::NONE).each().map(Privileges::letter).collect();
        assert_eq!(letters, Privileges::LETTERS);
        for one in (!Privileges::NONE).each() {
            assert_eq!((Privileges::by_letter(one.letter()), Privileges::by_name(one.name())), (Some(one), Some(one)));
        }
        assert_eq!(Privileges::by_name("temp"), Some(Privileges::TEMPORARY));
        assert_eq!(Privileges::by_name("rule"), None);
    }

    #[test]
    fn defaults_are_among_what_there_is() {
        for letter in b"crsdflLnptFST" {
            let kind = ObjectKind::by_letter(*letter).unwrap();
            assert!(kind.all().has(kind.of_everybody()) && kind.all().has(kind.of_owner()), "{kind:?}");
        }
        assert!(ObjectKind::by_letter(b'x').is_none());
    }
}
