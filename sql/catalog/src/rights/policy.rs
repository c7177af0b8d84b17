//! Row security: which rows of a table a role may see, and which it may write.
//!
//! ```text
//!   rows that are there      USING        (permissive OR permissive …) AND restrictive AND …     others are as if they were not there
//!   rows that are written    WITH CHECK   the same, or USING where nothing is said               another is an error
//! ```
//! A table with row security and no policy for a command shows and takes nothing. Superusers, roles with BYPASSRLS and the owner, unless it is forced on him, are not concerned.

use super::check::{Rights, refused};
use crate::catalog::descriptor::RelationDescriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::{EvalContext, FunctionBody, FunctionDef, Volatility};
use crate::privileges::{PUBLIC, Policy, PolicyCommand};
use crate::types::{DataType, Datum, Oid};

fn concerns(policy: &Policy, command: PolicyCommand, rights: &Rights<'_>) -> bool {
    let to = |role: &Oid| *role == PUBLIC || rights.has(*role);
    (policy.command == command || policy.command == PolicyCommand::All) && policy.roles.iter().any(to)
}

/// Whether the policies of a table count for a role. `on`: the setting `row_security`, without which nobody is shown less than there is without knowing it.
///
/// # Errors
/// `42501` if they do and it is off.
pub fn is_secured(relation: &RelationDescriptor, rights: &Rights<'_>, on: bool) -> Result<bool> {
    if !relation.row_security.enabled {
        return Ok(false);
    }
    if rights.is_superuser() || rights.members.role(rights.role).is_some_and(|role| role.bypass_rls) {
        return Ok(false);
    }
    let owns = rights.has(relation.owner);
    if owns && !relation.row_security.forced {
        return Ok(false);
    }
    if on {
        return Ok(true);
    }
    let error = refused(format!("query would be affected by row-level security policy for table \"{}\"", relation.name));
    let hint = "To disable the policy for the table's owner, use ALTER TABLE NO FORCE ROW LEVEL SECURITY.";
    Err(if owns { error.hint(hint) } else { error })
}

/// The policies that concern a role's command: permissive ones, and restrictive ones by name.
pub fn concerning<'r>(relation: &'r RelationDescriptor, rights: &Rights<'_>, command: PolicyCommand) -> (Vec<&'r Policy>, Vec<&'r Policy>) {
    let all = relation.policies.iter().filter(|policy| concerns(policy, command, rights));
    let (permissive, mut restrictive): (Vec<_>, Vec<_>) = all.partition(|policy| policy.permissive);
    restrictive.sort_by(|a, b| a.name.cmp(&b.name));
    (permissive, restrictive)
}

/// `(table, policy or NULL, whether the row was there before, whether MERGE came upon it)`: the refusal of a row, where a condition would be true. Nobody can call it by name.
pub static REFUSE: FunctionDef = FunctionDef {
    oid: 0,
    name: "row_security",
    args: &[],
    variadic: true,
    optional: 0,
    returns: DataType::BOOL,
    strict: false,
    volatility: Volatility::Volatile,
    body: FunctionBody::Scalar(refuse),
};

fn refuse(_: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let table = x.first().and_then(Datum::as_str).unwrap_or_default();
    let policy = x.get(1).and_then(Datum::as_str).map(|name| format!(" \"{name}\"")).unwrap_or_default();
    let which = if matches!(x.get(2), Some(Datum::Bool(true))) { " (USING expression)" } else { "" };
    let row = if matches!(x.get(3), Some(Datum::Bool(true))) { "target" } else { "new" };
    Err(SqlError::new(
        SqlState::INSUFFICIENT_PRIVILEGE,
        format!("{row} row violates row-level security policy{policy}{which} for table \"{table}\""),
    ))
}

/// Fails because a view hides the row that an upsert would update. Its argument is the view's name.
pub static REFUSE_HIDDEN: FunctionDef = FunctionDef {
    oid: 0,
    name: "view_security",
    args: &[],
    variadic: true,
    optional: 0,
    returns: DataType::BOOL,
    strict: false,
    volatility: Volatility::Volatile,
    body: FunctionBody::Scalar(refuse_hidden),
};

fn refuse_hidden(_: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let view = x.first().and_then(Datum::as_str).unwrap_or_default();
    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, format!("conflicting row is not visible through view \"{view}\"")))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::catalog::descriptor::*;
    use crate::privileges::RowSecurity;
    use crate::rights::members::tests::{catalog, role};

    fn table(row_security: RowSecurity, policies: Vec<Policy>) -> RelationDescriptor {
        let view = ViewDescriptor { columns: vec![], query: String::new(), depends_on: vec![] };
        let kind = RelationKind::View(view);
        RelationDescriptor {
            id: 20,
            database: 5,
            schema: 2200,
            name: "t".into(),
            owner: 1,
            version: 1,
            comment: None,
            kind,
            row_security,
            policies,
            ..RelationDescriptor::default()
        }
    }

    fn policy(name: &str, permissive: bool, command: PolicyCommand, to: Oid) -> Policy {
        let name = name.to_owned();
        let (table, called) = ("t".to_owned(), BTreeMap::new());
        Policy { id: 1, name, permissive, command, roles: vec![to], table, using: None, check: None, depends_on: vec![], called }
    }

    #[test]
    fn owners_are_concerned_if_it_is_forced_on_them() {
        let catalog = catalog(vec![role(1, &[]), role(2, &[]), RoleDescriptor { superuser: true, ..role(3, &[]) }]);
        let secured =
            |enabled, forced, role, on| is_secured(&table(RowSecurity { enabled, forced }, vec![]), &Rights::new(&catalog, 5, role), on);
        assert!(!secured(false, true, 2, true).unwrap() && secured(true, false, 2, true).unwrap());
        assert!(
            !secured(true, false, 1, true).unwrap() && secured(true, true, 1, true).unwrap() && !secured(true, true, 3, false).unwrap()
        );
        assert_eq!(secured(true, false, 2, false).unwrap_err().code, SqlState::INSUFFICIENT_PRIVILEGE);
    }

    #[test]
    fn policies_are_for_commands_and_roles() {
        let catalog = catalog(vec![role(1, &[]), role(2, &[4]), role(4, &[])]);
        use PolicyCommand::*;
        let all = vec![
            policy("b", false, All, PUBLIC),
            policy("a", false, Select, PUBLIC),
            policy("c", true, Select, 4),
            policy("d", true, Update, 4),
        ];
        let table = table(RowSecurity::default(), all);
        let names = |role, command| {
            let (permissive, restrictive) = concerning(&table, &Rights::new(&catalog, 5, role), command);
            permissive.iter().chain(&restrictive).map(|p| p.name.as_str()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!((names(2, Select), names(1, Select), names(2, Update)), ("c a b".into(), "a b".into(), "d b".into()));
    }
}
