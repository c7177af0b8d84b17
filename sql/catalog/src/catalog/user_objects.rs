//! Operators, casts, text search configurations and text search dictionaries of users.
//!
//! All those of a database share one descriptor ([`UserObjects`]). Nearly every expression could mean one of them, so every plan depends
//! on that descriptor or on its absence. Transactions that change it wait for each other, which rules out duplicates.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::descriptor::Oid;
use super::objects::{Described, Kind};
use super::snapshot::CatalogSnapshot;
use crate::types::{CastContext, DataType};

/// The objects of one database.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct UserObjects {
    /// The database, which is also the key of the descriptor.
    pub(crate) database: Oid,
    /// By OID; never empty in the store.
    pub(crate) objects: Vec<Arc<UserObject>>,
}

impl Described for UserObjects {
    const KIND: Kind = Kind::UserObjects;
    // The lock on this name orders two transactions that both create the descriptor.
    fn named(&self) -> Option<(Oid, &str)> {
        Some((self.database, "operators, casts and text search objects"))
    }
}

/// An operator, a cast, a configuration or a dictionary.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UserObject {
    /// Its OID.
    pub id: Oid,
    /// Its schema; 0 for a cast.
    pub schema: Oid,
    /// Its name or symbol; empty for a cast.
    pub name: String,
    /// Its owner; 0 for a cast.
    pub owner: Oid,
    /// `COMMENT ON`.
    pub comment: Option<String>,
    /// What it is.
    pub body: ObjectBody,
}

/// What a [`UserObject`] is.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ObjectBody {
    /// `CREATE OPERATOR`
    Operator(Operator),
    /// `CREATE CAST`
    Cast(UserCast),
    /// A text search configuration: the dictionaries for each type of token, in the order in which they are asked.
    Configuration(BTreeMap<i32, Vec<Oid>>),
    /// A text search dictionary.
    Dictionary {
        /// Its template.
        template: Oid,
        /// Its options: name, value, and whether the value was written as a number.
        options: Vec<(String, String, bool)>,
    },
}

/// An operator. An OID of 0 stands for none. Plans use only the operands and the function.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Operator {
    /// The left operand; none for a prefix operator.
    pub left: Option<DataType>,
    /// The right operand.
    pub right: DataType,
    /// The result of its function.
    pub result: DataType,
    /// A routine or a built-in function. A *shell* has none: another operator has named it as its commutator or negator.
    pub function: Oid,
    /// `COMMUTATOR`
    pub commutator: Oid,
    /// `NEGATOR`
    pub negator: Oid,
    /// `RESTRICT`
    pub restrict: Oid,
    /// `JOIN`
    pub join: Oid,
    /// `HASHES`
    pub hashes: bool,
    /// `MERGES`
    pub merges: bool,
}

/// A cast.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserCast {
    /// The source type.
    pub from: DataType,
    /// The target type.
    pub to: DataType,
    /// A routine or a built-in function; 0 if the cast converts by way of text.
    pub function: Oid,
    /// As in `pg_cast`: `e`, `a` or `i`.
    pub context: char,
    /// As in `pg_cast`: `f`, `i` or `b`.
    pub method: char,
}

impl Operator {
    /// A shell with these operands.
    pub fn shell(left: Option<DataType>, right: DataType) -> Operator {
        Operator {
            left,
            right,
            result: DataType(0),
            function: 0,
            commutator: 0,
            negator: 0,
            restrict: 0,
            join: 0,
            hashes: false,
            merges: false,
        }
    }

    /// The types of its one or two operands.
    pub fn operands(&self) -> Vec<DataType> {
        self.left.into_iter().chain([self.right]).collect()
    }
}

impl UserCast {
    /// Whether it may be applied in this context.
    pub fn applies_in(&self, context: CastContext) -> bool {
        self.context == 'i' || context == CastContext::Explicit || (self.context == 'a' && context == CastContext::Assignment)
    }
}

impl UserObject {
    /// The operator that it is.
    pub fn operator(&self) -> Option<&Operator> {
        if let ObjectBody::Operator(operator) = &self.body { Some(operator) } else { None }
    }

    /// The cast that it is.
    pub fn cast(&self) -> Option<UserCast> {
        if let ObjectBody::Cast(cast) = self.body { Some(cast) } else { None }
    }

    /// The word for its kind in messages.
    pub fn noun(&self) -> &'static str {
        match self.body {
            ObjectBody::Operator(_) => "operator",
            ObjectBody::Cast(_) => "cast",
            ObjectBody::Configuration(_) => "text search configuration",
            ObjectBody::Dictionary { .. } => "text search dictionary",
        }
    }

    /// The system table that lists it.
    pub fn class(&self) -> &'static str {
        match self.body {
            ObjectBody::Operator(_) => "pg_operator",
            ObjectBody::Cast(_) => "pg_cast",
            ObjectBody::Configuration(_) => "pg_ts_config",
            ObjectBody::Dictionary { .. } => "pg_ts_dict",
        }
    }

    /// `operator ===(integer,text)`. `name` is its name as the caller wants it shown.
    pub fn described(&self, name: &str) -> String {
        match &self.body {
            ObjectBody::Operator(operator) => {
                format!("operator {name}({},{})", operator.left.map_or_else(|| "NONE".into(), DataType::name), operator.right.name())
            }
            ObjectBody::Cast(cast) => format!("cast from {} to {}", cast.from.name(), cast.to.name()),
            _ => format!("{} {name}", self.noun()),
        }
    }

    /// The types that it depends on.
    pub fn types(&self) -> Vec<DataType> {
        match &self.body {
            ObjectBody::Operator(operator) => operator.left.into_iter().chain([operator.right, operator.result]).collect(),
            ObjectBody::Cast(cast) => vec![cast.from, cast.to],
            _ => vec![],
        }
    }

    /// The function that it calls, or 0.
    pub fn function(&self) -> Oid {
        self.operator().map(|operator| operator.function).or(self.cast().map(|cast| cast.function)).unwrap_or(0)
    }

    /// The dictionaries or the template that it depends on.
    pub fn search_parts(&self) -> Vec<Oid> {
        let mut parts = match &self.body {
            ObjectBody::Configuration(mappings) => mappings.values().flatten().copied().collect(),
            ObjectBody::Dictionary { template, .. } => vec![*template],
            _ => vec![],
        };
        parts.sort_unstable();
        parts.dedup();
        parts
    }

    /// Whether a stored text depends on it. None depends on a cast, since it has a copy of the cast's definition.
    pub fn is_used_in(&self, text: &str) -> bool {
        match self.body {
            ObjectBody::Operator(_) => text.contains(&format!("\"@o{}\"(", self.id)),
            ObjectBody::Cast(_) => false,
            ObjectBody::Configuration(_) => has_constant(text, self.id, DataType::REGCONFIG),
            ObjectBody::Dictionary { .. } => has_constant(text, self.id, DataType::REGDICTIONARY),
        }
    }
}

/// Whether a pinned text has this OID as a constant of a `reg…` type.
pub fn has_constant(text: &str, oid: Oid, ty: DataType) -> bool {
    text.contains(&format!("'{oid}'::\"@{}\"", ty.0))
}

impl CatalogSnapshot {
    /// The operators, casts and text search objects of a database, by OID.
    pub fn user_objects_of(&self, database: Oid) -> &[Arc<UserObject>] {
        self.user_objects.get(&database).map_or(&[], |all| &all.objects)
    }

    /// One of them.
    pub fn user_object(&self, database: Oid, oid: Oid) -> Option<&Arc<UserObject>> {
        let all = self.user_objects_of(database);
        all.get(all.binary_search_by_key(&oid, |object| object.id).ok()?)
    }
}

/// The selectivity estimators that `RESTRICT` and `JOIN` can name: OID, name, and whether it is for joins. Plans use none of them.
pub const ESTIMATORS: &[(Oid, &str, bool)] = &[
    (101, "eqsel", false),
    (102, "neqsel", false),
    (103, "scalarltsel", false),
    (104, "scalargtsel", false),
    (105, "eqjoinsel", true),
    (106, "neqjoinsel", true),
    (107, "scalarltjoinsel", true),
    (108, "scalargtjoinsel", true),
    (139, "areasel", false),
    (140, "areajoinsel", true),
    (336, "scalarlesel", false),
    (337, "scalargesel", false),
    (386, "scalarlejoinsel", true),
    (398, "scalargejoinsel", true),
    (1300, "positionsel", false),
    (1301, "positionjoinsel", true),
    (1302, "contsel", false),
    (1303, "contjoinsel", true),
    (1814, "iclikesel", false),
    (1815, "icnlikesel", false),
    (1816, "iclikejoinsel", true),
    (1817, "icnlikejoinsel", true),
    (1818, "regexeqsel", false),
    (1819, "likesel", false),
    (1820, "icregexeqsel", false),
    (1821, "regexnesel", false),
    (1822, "nlikesel", false),
    (1823, "icregexnesel", false),
    (1824, "regexeqjoinsel", true),
    (1825, "likejoinsel", true),
    (1826, "icregexeqjoinsel", true),
    (1827, "regexnejoinsel", true),
    (1828, "nlikejoinsel", true),
    (1829, "icregexnejoinsel", true),
    (3169, "rangesel", false),
    (3437, "prefixsel", false),
    (3438, "prefixjoinsel", true),
    (3560, "networksel", false),
    (3561, "networkjoinsel", true),
    (3686, "tsmatchsel", false),
    (3687, "tsmatchjoinsel", true),
    (3817, "arraycontsel", false),
    (3818, "arraycontjoinsel", true),
    (4243, "multirangesel", false),
    (5040, "matchingsel", false),
    (5041, "matchingjoinsel", true),
];
