//! Functions and procedures of users.
//!
//! All routines of one name in a schema share a descriptor ([`Overloads`]). A plan that has looked the name up therefore depends on every
//! overload, and on the absence of others.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sqlparser::ast::{Ident, ObjectName};

use super::descriptor::{Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use super::objects::{Described, Kind};
use super::snapshot::CatalogSnapshot;
use crate::functions::coerce::is_polymorphic;
use crate::functions::{FunctionBody, FunctionDef, Volatility};
use crate::privileges::Grants;
use crate::types::DataType;
use crate::types::release::Release;

/// Added to an allocated OID to give that of a routine. Built-in functions have lower ones.
pub const FIRST_OID: Oid = 1 << 27;

/// The result type of a trigger function.
pub const TRIGGER: DataType = DataType(2279);
/// The result type of an event trigger function.
pub const EVENT_TRIGGER: DataType = DataType(3838);

/// The routines of one name in a schema.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Overloads {
    /// The key of the descriptor. SQL never shows it.
    pub(crate) id: Oid,
    /// Their schema.
    pub(crate) schema: Oid,
    /// Their name.
    pub name: String,
    /// By OID; never empty.
    pub(crate) routines: Vec<Arc<Routine>>,
}

impl Described for Overloads {
    const KIND: Kind = Kind::Routines;
    fn references(&self) -> Vec<Oid> {
        crate::dependency::of_routines(self)
    }
    fn named(&self) -> Option<(Oid, &str)> {
        Some((self.schema, &self.name))
    }
}

/// A function, a procedure or an aggregate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Routine {
    /// Its OID in `pg_proc`.
    pub id: Oid,
    /// Its database.
    pub database: Oid,
    /// Its schema.
    pub schema: Oid,
    /// Its name.
    pub name: String,
    /// Its owner.
    pub owner: Oid,
    /// How it is called.
    pub kind: RoutineKind,
    /// The language of its body.
    pub language: Language,
    /// All parameters, the columns of `RETURNS TABLE` included.
    pub parameters: Vec<Parameter>,
    /// The type of its result, or of one row of it. With several output parameters it is `record`.
    pub returns: DataType,
    /// `SETOF` or `TABLE`.
    pub returns_set: bool,
    /// Its code.
    pub body: Body,
    /// What `ALTER FUNCTION` can change.
    pub options: RoutineOptions,
    /// Who may execute it.
    pub grants: Grants,
    /// `COMMENT ON`.
    pub comment: Option<String>,
    /// Its body was written at `postgresql_version` 18.
    pub is_of_18: bool,
    /// The schema that it was created in, if it is kept in the session's temporary schema because it depends on a temporary object.
    #[serde(skip)]
    pub declared_schema: Option<Oid>,
}

/// How a routine is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RoutineKind {
    /// In an expression or in FROM.
    Function,
    /// By `CALL`.
    Procedure,
    /// Over the rows of a group.
    Aggregate,
}

/// The language of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Language {
    /// `sql`
    Sql,
    /// `plpgsql`
    PlPgSql,
    /// That of an aggregate.
    Internal,
}

/// The code of a routine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Body {
    /// `AS '…'`. Its names are resolved when it runs.
    Source(String),
    /// `RETURN expression`, as the pinned query `SELECT expression`.
    Return(String),
    /// `BEGIN ATOMIC … END`: pinned queries.
    Atomic(Vec<String>),
    /// `CREATE AGGREGATE`.
    Aggregate(Aggregate),
    /// `CREATE AGGREGATE` with `MSFUNC`. It needs `Version::MOVING_AGGREGATES`.
    MovingAggregate {
        /// What groups use, and frames that never lose a row.
        plain: Aggregate,
        /// `MSFUNC`, `MSTYPE` and the other options with an `M`.
        moving: Aggregate,
        /// `MINVFUNC`
        inverse: Oid,
    },
}

impl Body {
    /// The definition of an aggregate for groups.
    pub fn aggregate(&self) -> Option<&Aggregate> {
        self.aggregates().next()
    }

    /// That definition, and the one for moving frames.
    pub fn aggregates(&self) -> impl Iterator<Item = &Aggregate> {
        let both = match self {
            Body::Aggregate(plain) => [Some(plain), None],
            Body::MovingAggregate { plain, moving, .. } => [Some(plain), Some(moving)],
            Body::Source(_) | Body::Return(_) | Body::Atomic(_) => [None, None],
        };
        both.into_iter().flatten()
    }
}

/// The definition of an aggregate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Aggregate {
    /// `SFUNC`: a routine or a built-in function.
    pub transition: Oid,
    /// `STYPE`
    pub state: DataType,
    /// `INITCOND`
    pub initial: Option<String>,
    /// `FINALFUNC`
    pub finisher: Option<Oid>,
    /// `FINALFUNC_EXTRA`: the final function also takes a NULL for each argument.
    pub finisher_takes_arguments: bool,
    /// `COMBINEFUNC`, for dumps. Groups are never aggregated in parts.
    pub combiner: Option<Oid>,
    /// `SSPACE`, for dumps: the expected bytes of a state, or 0. The executor measures states instead.
    pub state_bytes: i32,
}

/// The attributes of a routine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RoutineOptions {
    /// As in `pg_proc`: `i`, `s` or `v`.
    pub volatility: char,
    /// A NULL argument gives NULL, without a call.
    pub strict: bool,
    /// It runs with the rights of its owner.
    pub security_definer: bool,
    /// `LEAKPROOF`
    pub leakproof: bool,
    /// As in `pg_proc`: `s`, `r` or `u`. Every routine runs at the gateway, which all three allow.
    pub parallel: char,
    /// `COST`
    pub cost: f32,
    /// `ROWS`; 0 unless it returns a set.
    pub rows: f32,
    /// `SET name = value`, in force during a call.
    pub settings: Vec<(String, String)>,
}

/// A parameter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Parameter {
    /// Empty if it has none.
    pub name: String,
    /// Its direction.
    pub mode: Mode,
    /// Its type.
    pub ty: DataType,
    /// A pinned expression.
    pub default: Option<String>,
}

/// The direction of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// `IN`
    In,
    /// `OUT`
    Out,
    /// `INOUT`
    InOut,
    /// `VARIADIC`
    Variadic,
    /// A column of `RETURNS TABLE`.
    Table,
}

impl Mode {
    /// Whether the caller gives a value.
    pub fn is_input(self) -> bool {
        matches!(self, Mode::In | Mode::InOut | Mode::Variadic)
    }

    /// Whether it is part of the result.
    pub fn is_output(self) -> bool {
        matches!(self, Mode::Out | Mode::InOut | Mode::Table)
    }
}

impl RoutineKind {
    /// The word for it in messages.
    pub fn word(self) -> &'static str {
        match self {
            RoutineKind::Function => "function",
            RoutineKind::Procedure => "procedure",
            RoutineKind::Aggregate => "aggregate",
        }
    }
}

impl Routine {
    /// Describes a stable built-in function that [runs queries](crate::functions::runs_queries), and is therefore called like a routine.
    pub fn of_built_in(function: &FunctionDef) -> Routine {
        let parameter = |ty: &DataType| Parameter { name: String::new(), mode: Mode::In, ty: *ty, default: None };
        Routine {
            id: function.oid,
            database: 0,
            schema: PG_CATALOG_OID,
            name: function.name.into(),
            owner: ROOT_ROLE_OID,
            kind: RoutineKind::Function,
            language: Language::Internal,
            parameters: function.args.iter().map(parameter).collect(),
            returns: function.returns,
            returns_set: matches!(function.body, FunctionBody::Set { .. }),
            body: Body::Source(function.name.into()),
            options: RoutineOptions {
                volatility: 's',
                strict: function.strict,
                security_definer: false,
                leakproof: false,
                parallel: 'u',
                cost: 1.0,
                rows: 1000.0,
                settings: vec![],
            },
            grants: Grants::Standard,
            comment: None,
            is_of_18: false,
            declared_schema: None,
        }
    }

    /// The release whose results an immutable routine gives in every session, because an index can store them.
    pub fn fixed_release(&self) -> Option<Release> {
        (self.volatility() == Volatility::Immutable).then_some(if self.is_of_18 { Release::Pg18 } else { Release::Pg15 })
    }

    /// Whether the body finds the overloads of `citext` under any search path, given whether its caller does. An index can store the results
    /// of an immutable routine, so they must not depend on the caller's path.
    pub fn keeps_citext(&self, caller_keeps: bool) -> bool {
        (caller_keeps || self.volatility() == Volatility::Immutable) && self.options.settings.iter().all(|(name, _)| name != "search_path")
    }

    /// The parameters that take values.
    pub fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input())
    }

    /// The parameters that form the result.
    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_output())
    }

    /// The types that tell it from its overloads.
    pub fn input_types(&self) -> Vec<DataType> {
        self.inputs().map(|parameter| parameter.ty).collect()
    }

    /// Whether the types of its parameters depend on the call.
    pub fn is_polymorphic(&self) -> bool {
        self.parameters.iter().any(|parameter| is_polymorphic(parameter.ty))
    }

    /// How much its result may change.
    pub fn volatility(&self) -> Volatility {
        match self.options.volatility {
            'i' => Volatility::Immutable,
            's' => Volatility::Stable,
            _ => Volatility::Volatile,
        }
    }

    /// `name(integer,text)`, with `name` as the caller wants it shown.
    pub fn signature(&self, name: &str) -> String {
        format!("{name}({})", self.inputs().map(|parameter| parameter.ty.name()).collect::<Vec<_>>().join(","))
    }

    /// Its pinned texts: defaults, and a body in standard SQL.
    pub fn definitions(&self) -> impl Iterator<Item = &String> {
        let body = match &self.body {
            Body::Return(query) => std::slice::from_ref(query),
            Body::Atomic(queries) => &queries[..],
            Body::Source(_) | Body::Aggregate(_) | Body::MovingAggregate { .. } => &[],
        };
        self.parameters.iter().filter_map(|parameter| parameter.default.as_ref()).chain(body)
    }

    /// The types in its signature, and the state of an aggregate.
    pub fn types(&self) -> impl Iterator<Item = DataType> {
        let state = self.body.aggregates().map(|aggregate| aggregate.state);
        self.parameters.iter().map(|parameter| parameter.ty).chain([self.returns]).chain(state)
    }

    /// The other routines that it cannot exist without.
    pub fn called_routines(&self) -> Vec<Oid> {
        let mut called: Vec<Oid> = self.definitions().flat_map(|text| pinned_in(text)).collect();
        for aggregate in self.body.aggregates() {
            called.extend([Some(aggregate.transition), aggregate.finisher, aggregate.combiner].into_iter().flatten());
        }
        if let Body::MovingAggregate { inverse, .. } = &self.body {
            called.push(*inverse);
        }
        called.retain(|oid| *oid >= FIRST_OID && *oid != self.id);
        called
    }
}

/// The name by which pinned text calls a routine.
pub fn reference(routine: Oid) -> Ident {
    Ident::with_quote('"', format!("@f{routine}"))
}

/// The inverse of [`reference`].
pub fn pinned(name: &ObjectName) -> Option<Oid> {
    let [only] = &name.0[..] else { return None };
    only.as_ident()?.value.strip_prefix("@f")?.parse().ok()
}

impl Routine {
    /// Whether two forms of a routine are the same in all that its results can depend on.
    pub(crate) fn has_definition_of(&self, other: &Routine) -> bool {
        (&self.name, self.language, &self.body) == (&other.name, other.language, &other.body)
            && (&self.parameters, &self.options) == (&other.parameters, &other.options)
    }
}

/// The routines whose results a table stores: in indexes, generated columns and partition keys.
pub fn stored_routines(relation: &super::descriptor::RelationDescriptor) -> std::collections::BTreeSet<Oid> {
    let Some(table) = relation.table() else { return Default::default() };
    let computed = table.columns.iter().filter_map(|column| column.generated.as_ref());
    let predicates =
        table.indexes.iter().flat_map(|index| index.predicate.iter().chain(index.only.iter().flat_map(|only| &only.predicate)));
    computed.chain(predicates).flat_map(|text| pinned_in(text)).collect()
}

/// The routines that a pinned text calls.
pub fn pinned_in(text: &str) -> impl Iterator<Item = Oid> {
    text.match_indices("\"@f").filter_map(|(at, found)| text[at + found.len()..].split_once("\"(")?.0.parse().ok())
}

impl CatalogSnapshot {
    /// A routine by OID.
    pub fn routine(&self, oid: Oid) -> Option<&Arc<Routine>> {
        self.overloads_of(oid)?.routines.iter().find(|routine| routine.id == oid)
    }

    /// The routines of a name in a schema.
    pub fn routines_named(&self, schema: Oid, name: &str) -> &[Arc<Routine>] {
        self.routines.named(schema, name).map_or(&[], |overloads| &overloads.routines)
    }

    /// The routines that a name finds in a schema: its own, and the temporary ones that were created there.
    pub fn routines_found(&self, schema: Oid, name: &str) -> impl Iterator<Item = &Arc<Routine>> + use<'_> {
        let temporary = self.temporary().schema().map_or(&[][..], |own| self.routines_named(own.id, name));
        self.routines_named(schema, name).iter().chain(temporary.iter().filter(move |routine| routine.declared_schema == Some(schema)))
    }

    /// The routines of all databases.
    pub fn all_routines(&self) -> impl Iterator<Item = &Arc<Routine>> {
        self.routines.values().flat_map(|overloads| &overloads.routines)
    }

    /// Whether any database has a routine. No plan depends on the answer.
    pub fn has_routines(&self) -> bool {
        !self.routine_groups.is_empty()
    }

    pub(super) fn overloads_of(&self, routine: Oid) -> Option<&Overloads> {
        self.routines.get(self.routine_groups.get(&routine)?).map(Arc::as_ref)
    }

    pub(super) fn insert_overloads(&mut self, overloads: Overloads) {
        self.remove_overloads(overloads.id);
        self.routine_groups.extend(overloads.routines.iter().map(|routine| (routine.id, overloads.id)));
        self.routines.insert(overloads.id, Arc::new(overloads));
    }

    pub(super) fn remove_overloads(&mut self, group: Oid) {
        let Some(overloads) = self.routines.remove(&group) else { return };
        for routine in &overloads.routines {
            // A renamed routine may be in its new group already.
            if self.routine_groups.get(&routine.id) == Some(&group) {
                self.routine_groups.remove(&routine.id);
            }
        }
    }
}
