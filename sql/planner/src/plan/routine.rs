//! Calls of users' functions in plans.
//!
//! A plan refers to functions by static definitions. So all routines of one volatility share a definition, and the first argument of a call is a
//! constant that says which routine it is ([`Callee`]).

use std::sync::Arc;

use super::expr::{Expr, FunctionRef};
use crate::catalog::descriptor::Oid;
use crate::catalog::routine::{FIRST_OID, Parameter, Routine};
use crate::error::{Result, SqlError};
use crate::functions::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::types::{DataType, Datum, NO_TYPMOD, Record};

const fn definition(number: u32, volatility: Volatility, body: FunctionBody) -> FunctionDef {
    let (oid, name, returns) = (FIRST_OID + number, "user-defined function", DataType::ANY);
    FunctionDef { oid, name, args: &[DataType::ANY], variadic: true, optional: 0, returns, strict: false, volatility, body }
}

fn no_rows(_: &mut EvalContext<'_>, _: &[Datum], _: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    Err(SqlError::internal("a user-defined function was called outside of the executor"))
}

const SET: FunctionBody = FunctionBody::Set { rows: no_rows, columns: &[] };

/// Those that return one value, then those that return a set.
static DEFINITIONS: [FunctionDef; 6] = [
    definition(0, Volatility::Immutable, FunctionBody::Executor),
    definition(1, Volatility::Stable, FunctionBody::Executor),
    definition(2, Volatility::Volatile, FunctionBody::Executor),
    definition(3, Volatility::Immutable, SET),
    definition(4, Volatility::Stable, SET),
    definition(5, Volatility::Volatile, SET),
];

/// The definition that stands for such routines.
pub(crate) fn function(volatility: Volatility, returns_set: bool) -> FunctionRef {
    let at = match volatility {
        Volatility::Immutable => 0,
        Volatility::Stable => 1,
        Volatility::Volatile => 2,
    };
    FunctionRef(&DEFINITIONS[at + if returns_set { 3 } else { 0 }])
}

/// Whether a definition stands for routines.
pub fn is_routine(function: &FunctionDef) -> bool {
    function.oid >= FIRST_OID
}

/// Whether this node itself calls a user's volatile function.
pub fn is_volatile_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ExecutorCall { function, .. } if is_routine(function.0) && function.0.volatility == Volatility::Volatile)
}

/// The routine of a call, with the types that it has there.
#[derive(Clone, Debug)]
pub struct Callee {
    /// Its OID.
    pub routine: Oid,
    /// Its name, for EXPLAIN.
    pub name: Arc<str>,
    /// The type of its result.
    pub returns: DataType,
    /// The type of each of its parameters, output parameters included.
    pub parameters: Vec<DataType>,
    /// The columns of a `record` result, if they are known: name, type, modifier.
    pub columns: Vec<(String, DataType, i32)>,
    /// The collation of its arguments, which its variables take on; `None` for the default.
    pub collation: Option<Arc<str>>,
    /// The routine is the cast of this type to `json`. The call takes a record or an array, and converts each part of it that has this type.
    pub converts_parts: Option<DataType>,
}

fn record(fields: impl IntoIterator<Item = Datum>) -> Datum {
    Datum::Record(Record::from(fields.into_iter().collect::<Vec<_>>()))
}

impl Callee {
    /// A routine whose parameters and result have these types.
    pub fn new(routine: &Routine, parameters: Vec<DataType>, returns: DataType) -> Callee {
        let outputs = routine.parameters.iter().zip(&parameters).filter(|(parameter, _)| parameter.mode.is_output());
        let column = |((parameter, ty), number): ((&Parameter, &DataType), usize)| {
            (if parameter.name.is_empty() { format!("column{number}") } else { parameter.name.clone() }, *ty, NO_TYPMOD)
        };
        let columns = if routine.returns == DataType::RECORD { outputs.zip(1..).map(column).collect() } else { vec![] };
        Callee {
            routine: routine.id,
            name: routine.name.as_str().into(),
            returns,
            parameters,
            columns,
            collation: None,
            converts_parts: None,
        }
    }

    /// The first argument of the call.
    pub(crate) fn to_expr(&self) -> Expr {
        let column = |(name, ty, typmod): &(String, DataType, i32)| record([Datum::text(name), Datum::Oid(ty.0), Datum::Int4(*typmod)]);
        let parameters = record(self.parameters.iter().map(|ty| Datum::Oid(ty.0)));
        let columns = record(self.columns.iter().map(column));
        let (name, collation) = (Datum::Text(self.name.clone()), self.collation.clone().map_or(Datum::Null, Datum::Text));
        let parts = self.converts_parts.map_or(Datum::Null, |ty| Datum::Oid(ty.0));
        let value = record([Datum::Oid(self.routine), name, Datum::Oid(self.returns.0), parameters, columns, collation, parts]);
        Expr::Const { value, ty: DataType::RECORD }
    }

    /// Reads the value of that argument.
    pub fn of_value(value: &Datum) -> Option<Callee> {
        let Datum::Record(fields) = value else { return None };
        let [
            Datum::Oid(routine),
            Datum::Text(name),
            Datum::Oid(returns),
            Datum::Record(parameters),
            Datum::Record(columns),
            collation,
            parts,
        ] = &fields[..]
        else {
            return None;
        };
        let column = |column: &Datum| match column {
            Datum::Record(fields) => match &fields[..] {
                [Datum::Text(name), Datum::Oid(ty), Datum::Int4(typmod)] => Some((name.to_string(), DataType(*ty), *typmod)),
                _ => None,
            },
            _ => None,
        };
        let parameters = parameters.iter().map(|ty| ty.as_oid().map(DataType)).collect::<Option<_>>()?;
        let columns = columns.iter().map(column).collect::<Option<_>>()?;
        Some(Callee {
            routine: *routine,
            name: name.clone(),
            returns: DataType(*returns),
            parameters,
            columns,
            collation: collation.as_str().map(Arc::from),
            converts_parts: parts.as_oid().map(DataType),
        })
    }

    /// The routine that a call with these arguments calls, if it calls one.
    pub fn of_call(function: FunctionRef, args: &[Expr]) -> Option<Callee> {
        match args.first() {
            Some(Expr::Const { value, .. }) if is_routine(function.0) => Callee::of_value(value),
            _ => None,
        }
    }
}
