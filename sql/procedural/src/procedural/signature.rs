//! What the body of a routine knows of its declaration, and the steps that give its result.

use std::sync::Arc;

use super::code::{Query, SqlId, VariableType};
use crate::front::variables::Field;
use crate::types::DataType;

/// A routine as its body is compiled.
#[derive(Debug)]
pub struct Header {
    /// Its name, which qualifies its parameters.
    pub name: String,
    /// Its parameters, or the variables of a trigger: all names of each, and its type. They get the slots from [`FIRST_SLOT`] on.
    pub variables: Vec<(Vec<String>, VariableType)>,
    /// The collation of its arguments, if that is not the default.
    pub collation: Option<String>,
    /// Its result.
    pub signature: Signature,
}

/// The slot of the first variable of a [`Header`].
pub const FIRST_SLOT: usize = 1;

/// The result of a routine.
#[derive(Clone, Debug)]
pub struct Signature {
    /// The type of the result, or of each value in the set.
    pub returns: Returns,
    /// It returns a set.
    pub returns_set: bool,
    /// The slots of its output parameters.
    pub outputs: Vec<usize>,
    /// It is a procedure.
    pub is_procedure: bool,
    /// Its language is SQL.
    pub is_sql: bool,
}

/// The type of a result.
#[derive(Clone, Debug)]
pub enum Returns {
    /// `void`
    Void,
    /// A type without fields.
    Value(DataType),
    /// A row of these fields, and its composite type if it has one.
    Row(Arc<[Field]>, Option<DataType>),
    /// Any row.
    Record,
    /// A row of the trigger's table, or NULL.
    Trigger(Arc<[Field]>),
}

/// A step that gives the result, or a part of it.
#[derive(Debug)]
pub enum ResultStep {
    /// `RETURN`, which is followed by a [`super::code::Step::Return`].
    Return(Operand),
    /// `RETURN NEXT`
    Next(Operand),
    /// `RETURN QUERY`
    Query(Query),
    /// The last statement of a function in SQL.
    LastStatement(SqlId),
    /// The end of a function that must not get there.
    Missing,
}

/// What is returned.
#[derive(Clone, Copy, Debug)]
pub enum Operand {
    /// The output parameters.
    Outputs,
    /// A record variable.
    Record(usize),
    /// An expression.
    Expression(SqlId),
}
