//! The login rules in their files at this moment: `pg_hba_file_rules`, `pg_ident_file_mappings`. For superusers only.

use super::Cx;
use super::cells::{Row, array, row};
use super::roles::is_superuser;
use crate::types::DataType;

/// A line of the file of rules. With an `error` the rest may be missing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoginRule {
    /// Counted from 1.
    pub line: i32,
    /// `host`, `hostssl`, …
    pub kind: Option<&'static str>,
    /// Databases, as the line names them.
    pub databases: Vec<String>,
    /// Users, as the line names them.
    pub users: Vec<String>,
    /// `all`, `samehost`, or an address.
    pub address: Option<String>,
    /// Its mask.
    pub netmask: Option<String>,
    /// The method.
    pub method: Option<&'static str>,
    /// `name=value`
    pub options: Vec<String>,
    /// What is wrong with the line.
    pub error: Option<String>,
}

/// A line of the file that maps names in certificates to users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserMapping {
    /// Counted from 1.
    pub line: i32,
    /// The map.
    pub map: Option<String>,
    /// The name in the certificate.
    pub system_name: Option<String>,
    /// The user.
    pub user: Option<String>,
    /// What is wrong with the line.
    pub error: Option<String>,
}

/// Gives SQL the node's login rules.
pub trait LoginRuleSource: Send + Sync + std::fmt::Debug {
    /// The file of rules, read now; no lines if the node has none.
    fn rules(&self) -> Vec<LoginRule>;
    /// The file of maps, read now.
    fn mappings(&self) -> Vec<UserMapping>;
    /// The paths of the file of rules and of the file of maps.
    fn file_names(&self) -> [Option<String>; 2] {
        [None, None]
    }
}

/// Rows of the tables of this topic.
pub(super) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    if !matches!(table, "pg_hba_file_rules" | "pg_ident_file_mappings") {
        return None;
    }
    let Some(door) = cx.extras.door().filter(|_| is_superuser(cx)) else { return Some(vec![]) };
    Some(match table {
        "pg_hba_file_rules" => door.rules().into_iter().map(rule).collect(),
        _ => door
            .mappings()
            .iter()
            .map(|m| row![m.line, m.map.as_ref(), m.system_name.as_ref(), m.user.as_ref(), m.error.as_ref()])
            .collect(),
    })
}

fn rule(r: LoginRule) -> Row {
    let texts = |texts: Vec<String>| (!texts.is_empty()).then(|| array(DataType::TEXT, texts));
    row![r.line, r.kind, texts(r.databases), texts(r.users), r.address, r.netmask, r.method, texts(r.options), r.error]
}
