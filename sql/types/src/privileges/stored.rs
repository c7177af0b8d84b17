//! What the catalog keeps of roles and row security beside access control lists.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::types::Oid;

/// A role's membership in another role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The other role.
    pub role: Oid,
    /// The role that granted the membership.
    pub grantor: Oid,
    /// WITH ADMIN OPTION
    pub admin: bool,
}

/// Whether the policies of a table count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowSecurity {
    /// `ENABLE ROW LEVEL SECURITY`
    pub enabled: bool,
    /// `FORCE ROW LEVEL SECURITY`: also for the owner.
    pub forced: bool,
}

/// Which statements a policy is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PolicyCommand {
    /// ALL
    All,
    /// SELECT
    Select,
    /// INSERT
    Insert,
    /// UPDATE
    Update,
    /// DELETE
    Delete,
}

impl PolicyCommand {
    /// As `pg_policy.polcmd` has it.
    pub fn letter(self) -> char {
        match self {
            PolicyCommand::All => '*',
            PolicyCommand::Select => 'r',
            PolicyCommand::Insert => 'a',
            PolicyCommand::Update => 'w',
            PolicyCommand::Delete => 'd',
        }
    }

    /// As SQL has it.
    pub fn word(self) -> &'static str {
        match self {
            PolicyCommand::All => "ALL",
            PolicyCommand::Select => "SELECT",
            PolicyCommand::Insert => "INSERT",
            PolicyCommand::Update => "UPDATE",
            PolicyCommand::Delete => "DELETE",
        }
    }
}

/// A policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// OID.
    pub id: Oid,
    /// Name.
    pub name: String,
    /// PERMISSIVE rather than RESTRICTIVE.
    pub permissive: bool,
    /// FOR
    pub command: PolicyCommand,
    /// TO; [`PUBLIC`](super::PUBLIC) is everybody.
    pub roles: Vec<Oid>,
    /// What its conditions call the table.
    pub table: String,
    /// USING, as stored text.
    pub using: Option<String>,
    /// WITH CHECK, as stored text.
    pub check: Option<String>,
    /// Other relations that its conditions read.
    pub depends_on: Vec<Oid>,
    /// What its conditions call columns that have got other names.
    pub called: BTreeMap<u32, String>,
}

impl Policy {
    /// What a new row must satisfy.
    pub fn new_row(&self) -> Option<&String> {
        self.check.as_ref().or(self.using.as_ref())
    }
}

/// A setting that sessions begin with: `ALTER SYSTEM`, `ALTER DATABASE` and `ALTER ROLE … SET`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredSetting {
    /// In this database alone, if a role has it.
    pub database: Option<Oid>,
    /// Name.
    pub name: String,
    /// Value.
    pub value: String,
}
