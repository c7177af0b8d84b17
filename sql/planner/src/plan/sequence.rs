//! Privileges on sequences, which are asked for where they are called: who calls `nextval(name)` may find the name in a row.
//!
//! An identity column takes values from its sequence in the system's name, so it calls a `nextval` of its own that asks nothing.

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::Result;
use crate::functions::{FunctionBody, FunctionDef, SessionView, Volatility};
use crate::plan::expr::{Expr, FunctionRef};
use crate::privileges::Privileges;
use crate::rights::Rights;
use crate::rights::check::denied;
use crate::types::DataType;

/// `nextval` of identity columns. No catalog has it, so it has no OID.
static IDENTITY: FunctionDef = FunctionDef {
    oid: 0,
    name: "nextval",
    args: &[DataType::REGCLASS],
    variadic: false,
    optional: 0,
    returns: DataType::INT8,
    strict: true,
    volatility: Volatility::Volatile,
    body: FunctionBody::Executor,
};

/// A call of `nextval` as identity columns make it.
pub(crate) fn of_identity(call: Expr) -> Expr {
    match call {
        Expr::ExecutorCall { args, ty, .. } => Expr::ExecutorCall { function: FunctionRef(&IDENTITY), args, ty },
        other => other,
    }
}

/// What was allowed last, so that a statement asks once for all its rows.
#[derive(Debug, Default)]
pub struct Allowed(Option<(u64, Oid, Privileges, String)>);

/// `42501` unless the session's role may call a function with a sequence.
pub fn check(
    function: &FunctionDef,
    sequence: &RelationDescriptor,
    catalog: &CatalogSnapshot,
    session: &SessionView,
    last: &mut Allowed,
) -> Result<()> {
    if function.oid == 0 {
        return Ok(());
    }
    // Any of these will do.
    let asked = match function.name {
        "nextval" => Privileges::USAGE | Privileges::UPDATE,
        "setval" => Privileges::UPDATE,
        _ => Privileges::USAGE | Privileges::SELECT,
    };
    let known = |(version, oid, what, user): &(u64, Oid, Privileges, String)| {
        (*version, *oid, *what) == (catalog.version, sequence.id, asked) && *user == session.user
    };
    if last.0.as_ref().is_some_and(known) {
        return Ok(());
    }
    let role = catalog.role_named(&session.user).map_or(0, |role| role.id);
    if !Rights::new(catalog, sequence.database, role).on_relation(sequence, asked).meets(asked) {
        return Err(denied("sequence", &sequence.name));
    }
    last.0 = Some((catalog.version, sequence.id, asked, session.user.clone()));
    Ok(())
}
