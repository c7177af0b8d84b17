//! GRANT, REVOKE, ALTER DEFAULT PRIVILEGES; roles and their settings; REASSIGN and DROP OWNED; policies.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use super::parts::{cascade, name_list, parenthesised_expr};
use super::routine::{ParameterDefinition, ParameterType, RoutineName};
use crate::error::{Result, SqlError, SqlState};
use crate::front::settings::{set, setting_name};
use crate::front::statement::{Ddl, RoleOption, Session, Statement};
use crate::front::tokens::Reader;
use crate::privileges::{ObjectKind, PolicyCommand};

/// Statements about privileges and roles. Names of roles may be `current_user` and the like.
#[derive(Clone, Debug)]
pub enum RightsStatement {
    /// GRANT or REVOKE of privileges.
    Privileges(PrivilegeChange, GrantTarget),
    /// GRANT or REVOKE of roles.
    Roles(RoleGrant),
    /// The same with options other than `WITH ADMIN OPTION` and `ADMIN OPTION FOR`.
    RolesWith(RoleGrant, RoleGrantOptions),
    /// ALTER DEFAULT PRIVILEGES.
    Defaults {
        /// FOR ROLE
        roles: Vec<String>,
        /// IN SCHEMA
        schemas: Vec<String>,
        /// On which objects.
        kind: ObjectKind,
        /// What.
        change: PrivilegeChange,
    },
    /// `ALTER ROLE … SET`, `ALTER DATABASE … SET`, `ALTER SYSTEM SET`.
    Setting {
        /// The sessions that begin with the setting.
        of: SettingOf,
        /// Name; `None`: RESET ALL.
        name: Option<String>,
        /// Value; `None`: RESET.
        value: Option<SettingValue>,
    },
    /// ALTER DATABASE … IS_TEMPLATE.
    DatabaseTemplate {
        /// Name.
        name: String,
        /// The new value.
        is_template: bool,
        /// It is written as an UPDATE of `pg_database`.
        is_update: bool,
    },
    /// ALTER DATABASE … CONNECTION LIMIT.
    DatabaseLimit {
        /// Name.
        name: String,
        /// How many; −1: any number.
        limit: i32,
    },
    /// REASSIGN OWNED.
    Reassign {
        /// BY
        from: Vec<String>,
        /// TO
        to: String,
    },
    /// DROP OWNED.
    DropOwned {
        /// BY
        roles: Vec<String>,
        /// CASCADE
        cascade: bool,
    },
    /// CREATE POLICY.
    CreatePolicy(PolicyDefinition),
    /// ALTER POLICY; `to` is empty where nothing is said.
    AlterPolicy(PolicyDefinition),
    /// ALTER POLICY … RENAME TO.
    RenamePolicy {
        /// Name.
        name: String,
        /// Table.
        table: ast::ObjectName,
        /// New name.
        to: String,
    },
    /// DROP POLICY.
    DropPolicy {
        /// IF EXISTS
        if_exists: bool,
        /// Name.
        name: String,
        /// Table.
        table: ast::ObjectName,
    },
}

/// What GRANT or REVOKE says of privileges.
#[derive(Clone, Debug)]
pub struct PrivilegeChange {
    /// GRANT.
    pub grant: bool,
    /// WITH GRANT OPTION, GRANT OPTION FOR.
    pub option: bool,
    /// Which; empty: ALL. With columns, if there are any; the name `all` is ALL of these columns.
    pub privileges: Vec<(String, Vec<String>)>,
    /// TO, FROM
    pub roles: Vec<String>,
    /// GRANTED BY
    pub grantor: Option<String>,
    /// CASCADE
    pub cascade: bool,
}

/// What GRANT or REVOKE says of roles.
#[derive(Clone, Debug)]
pub struct RoleGrant {
    /// GRANT.
    pub grant: bool,
    /// WITH ADMIN OPTION, ADMIN OPTION FOR.
    pub admin: bool,
    /// Which roles.
    pub roles: Vec<String>,
    /// TO, FROM
    pub members: Vec<String>,
    /// GRANTED BY
    pub grantor: Option<String>,
    /// It is said as ALTER GROUP.
    pub(crate) group: bool,
}

/// `WITH ADMIN | INHERIT | SET …`. `REVOKE … OPTION FOR` sets its option to false.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleGrantOptions {
    /// ADMIN
    pub admin: Option<bool>,
    /// INHERIT
    pub inherit: Option<bool>,
    /// SET
    pub set: Option<bool>,
}

impl RoleGrantOptions {
    /// Reads the name of an option, and returns its place.
    fn named(&mut self, r: &mut Reader<'_>) -> Result<&mut Option<bool>> {
        match r.name()?.as_str() {
            "admin" => Ok(&mut self.admin),
            "inherit" => Ok(&mut self.inherit),
            "set" => Ok(&mut self.set),
            other => {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized role option \"{other}\""));
                Err(r.source.at(error, r.tokens[r.at - 1].span))
            }
        }
    }

    /// Reads the list after WITH.
    fn read(&mut self, r: &mut Reader<'_>) -> Result<()> {
        loop {
            let option = self.named(r)?;
            let value = r.accept(&["option"]) || r.accept(&["true"]);
            if !value {
                r.expect(&["false"])?;
            }
            *option = Some(value);
            if !r.accept_token(&Token::Comma) {
                return Ok(());
            }
        }
    }
}

/// What privileges are on.
#[derive(Clone, Debug)]
pub enum GrantTarget {
    /// Tables, views, sequences. `sequence`: ON SEQUENCE.
    Relations {
        /// ON SEQUENCE
        sequence: bool,
        /// Names.
        names: Vec<ast::ObjectName>,
    },
    /// ALL … IN SCHEMA
    AllIn {
        /// Tables, sequences or functions.
        kind: ObjectKind,
        /// Schemas.
        schemas: Vec<String>,
    },
    /// Types and domains.
    Types {
        /// ON DOMAIN
        domain: bool,
        /// Names.
        names: Vec<ast::ObjectName>,
    },
    /// `ALL PROCEDURES IN SCHEMA`, or `ALL ROUTINES`.
    AllProcedures {
        /// `ROUTINES`
        with_functions: bool,
        /// The schemas.
        schemas: Vec<String>,
    },
    /// Functions: name, and argument types if they are said.
    Functions(Vec<(ast::ObjectName, Option<Vec<ast::DataType>>)>),
    /// Anything else, by name.
    Named(ObjectKind, Vec<String>),
}

/// The sessions that begin with a setting.
#[derive(Clone, Debug)]
pub enum SettingOf {
    /// ALTER SYSTEM
    System,
    /// ALTER DATABASE
    Database(String),
    /// ALTER ROLE; `None`: ALL. In a database, if one is said.
    Role(Option<String>, Option<String>),
}

/// What a setting is set to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingValue {
    /// This.
    Text(String),
    /// FROM CURRENT
    Current,
}

/// A policy, as far as it is said.
#[derive(Clone, Debug)]
pub struct PolicyDefinition {
    /// Name.
    pub name: String,
    /// Table.
    pub table: ast::ObjectName,
    /// AS PERMISSIVE
    pub permissive: bool,
    /// FOR
    pub command: PolicyCommand,
    /// TO
    pub to: Vec<String>,
    /// USING
    pub using: Option<Box<ast::Expr>>,
    /// WITH CHECK
    pub check: Option<Box<ast::Expr>>,
}

impl RightsStatement {
    /// What it answers with.
    pub fn tag(&self) -> &'static str {
        match self {
            RightsStatement::Privileges(change, _) => {
                if change.grant {
                    "GRANT"
                } else {
                    "REVOKE"
                }
            }
            RightsStatement::Roles(RoleGrant { group: true, .. }) => "ALTER ROLE",
            RightsStatement::Roles(change) | RightsStatement::RolesWith(change, _) => {
                if change.grant {
                    "GRANT ROLE"
                } else {
                    "REVOKE ROLE"
                }
            }
            RightsStatement::Defaults { .. } => "ALTER DEFAULT PRIVILEGES",
            RightsStatement::Setting { of: SettingOf::System, .. } => "ALTER SYSTEM",
            RightsStatement::Setting { of: SettingOf::Database(_), .. } | RightsStatement::DatabaseLimit { .. } => "ALTER DATABASE",
            RightsStatement::DatabaseTemplate { is_update: true, .. } => "UPDATE 1",
            RightsStatement::DatabaseTemplate { .. } => "ALTER DATABASE",
            RightsStatement::Setting { of: SettingOf::Role(..), .. } => "ALTER ROLE",
            RightsStatement::Reassign { .. } => "REASSIGN OWNED",
            RightsStatement::DropOwned { .. } => "DROP OWNED",
            RightsStatement::CreatePolicy(_) => "CREATE POLICY",
            RightsStatement::AlterPolicy(_) | RightsStatement::RenamePolicy { .. } => "ALTER POLICY",
            RightsStatement::DropPolicy { .. } => "DROP POLICY",
        }
    }
}

fn rights(statement: RightsStatement) -> Ddl {
    Ddl::Rights(Box::new(statement))
}

/// A role where one must be: `none` is no name for one.
pub(super) fn role(r: &mut Reader<'_>) -> Result<String> {
    let start = r.at;
    let name = r.name()?;
    if name == "none" {
        let error = SqlError::new(SqlState::RESERVED_NAME, "role name \"none\" is reserved");
        return Err(r.source.at(error, r.tokens[start].span));
    }
    Ok(name)
}

pub(super) fn roles(r: &mut Reader<'_>) -> Result<Vec<String>> {
    let mut out = vec![role(r)?];
    while r.accept_token(&Token::Comma) {
        out.push(role(r)?);
    }
    Ok(out)
}

/// `GROUP a, b`
fn grantees(r: &mut Reader<'_>) -> Result<Vec<String>> {
    let mut out = vec![];
    loop {
        // A role may be called `group` only in quotes.
        r.accept(&["group"]);
        out.push(role(r)?);
        if !r.accept_token(&Token::Comma) {
            return Ok(out);
        }
    }
}

/// `ALL [PRIVILEGES] [(a, b)]`, `SELECT, UPDATE (a, b)`; roles look the same.
fn privileges(r: &mut Reader<'_>) -> Result<Vec<(String, Vec<String>)>> {
    let columns = |r: &mut Reader<'_>| if r.peek() == Some(&Token::LParen) { name_list(r) } else { Ok(vec![]) };
    if r.accept(&["all"]) {
        r.accept(&["privileges"]);
        let columns = columns(r)?;
        return Ok(if columns.is_empty() { vec![] } else { vec![("all".into(), columns)] });
    }
    let mut out = vec![];
    loop {
        let name = if r.accept(&["alter", "system"]) { "alter system".into() } else { r.name()? };
        out.push((name, columns(r)?));
        if !r.accept_token(&Token::Comma) {
            return Ok(out);
        }
    }
}

fn granted_by(r: &mut Reader<'_>) -> Result<Option<String>> {
    if r.accept(&["granted", "by"]) { role(r).map(Some) } else { Ok(None) }
}

/// GRANT and REVOKE.
pub(super) fn grant(r: &mut Reader<'_>) -> Result<Ddl> {
    let grant = r.accept(&["grant"]);
    if !grant {
        r.expect(&["revoke"])?;
    }
    let option = !grant && r.accept(&["grant", "option", "for"]);
    let admin = !grant && !option && r.accept(&["admin", "option", "for"]);
    let mut options = RoleGrantOptions::default();
    if !grant && !option && !admin && r.word_at(1) == Some("option") && r.word_at(2) == Some("for") {
        *options.named(r)? = Some(false);
        r.at += 2;
    }
    let said = privileges(r)?;
    if !admin && options == RoleGrantOptions::default() && r.accept(&["on"]) {
        let target = target(r)?;
        let change = rest_of_change(r, grant, option, said)?;
        return Ok(rights(RightsStatement::Privileges(change, target)));
    }
    if option || said.is_empty() {
        return r.error();
    }
    if said.iter().any(|(_, columns)| !columns.is_empty()) {
        return Err(SqlError::new(SqlState::of("0LP01"), "column names cannot be included in GRANT/REVOKE ROLE"));
    }
    r.expect(&[if grant { "to" } else { "from" }])?;
    let members = roles(r)?;
    if grant && r.accept(&["with"]) {
        options.read(r)?;
    }
    let admin = admin || options.admin.take_if(|admin| *admin).is_some();
    let grantor = granted_by(r)?;
    if !grant {
        cascade(r);
    }
    let roles = said.into_iter().map(|(name, _)| name).collect();
    let change = RoleGrant { grant, admin, roles, members, grantor, group: false };
    Ok(rights(if options == RoleGrantOptions::default() {
        RightsStatement::Roles(change)
    } else {
        RightsStatement::RolesWith(change, options)
    }))
}

/// What follows the objects.
fn rest_of_change(r: &mut Reader<'_>, grant: bool, option: bool, privileges: Vec<(String, Vec<String>)>) -> Result<PrivilegeChange> {
    r.expect(&[if grant { "to" } else { "from" }])?;
    let roles = grantees(r)?;
    let option = option || grant && r.accept(&["with", "grant", "option"]);
    let grantor = granted_by(r)?;
    let cascade = !grant && cascade(r);
    Ok(PrivilegeChange { grant, option, privileges, roles, grantor, cascade })
}

fn target(r: &mut Reader<'_>) -> Result<GrantTarget> {
    for (word, with_functions) in [("procedures", false), ("routines", true)] {
        if r.accept(&["all", word, "in", "schema"]) {
            return Ok(GrantTarget::AllProcedures { with_functions, schemas: r.names()? });
        }
    }
    if r.accept(&["all"]) {
        let kind = if r.accept(&["tables"]) {
            ObjectKind::Table
        } else if r.accept(&["sequences"]) {
            ObjectKind::Sequence
        } else if r.accept(&["functions"]) {
            ObjectKind::Function
        } else {
            return r.error();
        };
        r.expect(&["in", "schema"])?;
        return Ok(GrantTarget::AllIn { kind, schemas: r.names()? });
    }
    let named: [(&[&str], ObjectKind); 7] = [
        (&["schema"], ObjectKind::Schema),
        (&["database"], ObjectKind::Database),
        (&["language"], ObjectKind::Language),
        (&["tablespace"], ObjectKind::Tablespace),
        (&["foreign", "data", "wrapper"], ObjectKind::Wrapper),
        (&["foreign", "server"], ObjectKind::Server),
        (&["large", "object"], ObjectKind::LargeObject),
    ];
    // A table may have one of these names.
    let is_word = |r: &Reader<'_>| {
        !matches!(r.tokens.get(r.at + 1).map(|t| &t.token), Some(Token::Comma | Token::Period))
            && !matches!(r.word_at(1), Some("to" | "from"))
    };
    if is_word(r) {
        if let Some((_, kind)) = named.into_iter().find(|(words, _)| r.accept(words)) {
            if kind == ObjectKind::LargeObject {
                let mut numbers = vec![r.integer()?.to_string()];
                while r.accept_token(&Token::Comma) {
                    numbers.push(r.integer()?.to_string());
                }
                return Ok(GrantTarget::Named(kind, numbers));
            }
            return Ok(GrantTarget::Named(kind, r.names()?));
        }
        if r.accept(&["parameter"]) {
            let mut names = vec![setting_name(r)?];
            while r.accept_token(&Token::Comma) {
                names.push(setting_name(r)?);
            }
            return Ok(GrantTarget::Named(ObjectKind::Parameter, names));
        }
        if r.accept(&["function"]) || r.accept(&["procedure"]) || r.accept(&["routine"]) {
            return functions(r);
        }
        for (word, domain) in [("type", false), ("domain", true)] {
            if r.accept(&[word]) {
                return Ok(GrantTarget::Types { domain, names: r.object_names()? });
            }
        }
        if r.accept(&["sequence"]) {
            return Ok(GrantTarget::Relations { sequence: true, names: r.object_names()? });
        }
        r.accept(&["table"]);
    }
    Ok(GrantTarget::Relations { sequence: false, names: r.object_names()? })
}

/// `f(int, text), g`
fn functions(r: &mut Reader<'_>) -> Result<GrantTarget> {
    let mut out = vec![];
    for RoutineName { name, parameters } in super::routine::routine_names(r)? {
        let inputs = |list: Vec<ParameterDefinition>| {
            let named = |input: ParameterDefinition| match input.ty {
                ParameterType::Named(ty) => Ok(ty),
                ParameterType::OfColumn(_) => Err(SqlError::unsupported("%TYPE in GRANT or REVOKE")),
            };
            list.into_iter().filter(|parameter| parameter.mode != Some('o')).map(named).collect::<Result<Vec<_>>>()
        };
        out.push((name, parameters.map(inputs).transpose()?));
    }
    Ok(GrantTarget::Functions(out))
}

/// `ALTER DEFAULT PRIVILEGES [FOR ROLE …] [IN SCHEMA …] GRANT … ON TABLES TO …`
pub(super) fn default_privileges(r: &mut Reader<'_>) -> Result<Ddl> {
    r.expect(&["alter", "default", "privileges"])?;
    let (mut roles, mut schemas) = (vec![], vec![]);
    loop {
        if r.accept(&["for", "role"]) || r.accept(&["for", "user"]) {
            roles = self::roles(r)?;
        } else if r.accept(&["in", "schema"]) {
            schemas = r.names()?;
        } else {
            break;
        }
    }
    let grant = r.accept(&["grant"]);
    if !grant {
        r.expect(&["revoke"])?;
    }
    let option = !grant && r.accept(&["grant", "option", "for"]);
    let said = privileges(r)?;
    r.expect(&["on"])?;
    let kinds = [
        ("tables", ObjectKind::Table),
        ("sequences", ObjectKind::Sequence),
        ("functions", ObjectKind::Function),
        ("routines", ObjectKind::Function),
        ("types", ObjectKind::Type),
        ("schemas", ObjectKind::Schema),
    ];
    let Some((_, kind)) = kinds.into_iter().find(|(word, _)| r.accept(&[word])) else { return r.error() };
    let change = rest_of_change(r, grant, option, said)?;
    Ok(rights(RightsStatement::Defaults { roles, schemas, kind, change }))
}

/// `SET name = value`, `RESET name`, `RESET ALL`; `None`: something else comes.
pub(super) fn stored_setting(r: &mut Reader<'_>, of: SettingOf) -> Result<Option<Ddl>> {
    let setting = |name, value| Ok(Some(rights(RightsStatement::Setting { of: of.clone(), name, value })));
    if r.accept(&["reset"]) {
        let name = if r.accept(&["all"]) { None } else { Some(setting_name(r)?) };
        return setting(name, None);
    }
    if r.word() != Some("set") {
        return Ok(None);
    }
    let mut ahead = Reader { at: r.at + 1, ..*r };
    if let Ok(name) = setting_name(&mut ahead)
        && ahead.accept(&["from", "current"])
    {
        r.at = ahead.at;
        return setting(Some(name), Some(SettingValue::Current));
    }
    match set(r)? {
        Statement::Session(Session::Set { name, value, local: false, .. }) => setting(Some(name), value.map(SettingValue::Text)),
        _ => r.error(),
    }
}

/// `ALTER SYSTEM`
pub(super) fn alter_system(r: &mut Reader<'_>) -> Result<Ddl> {
    r.expect(&["alter", "system"])?;
    match stored_setting(r, SettingOf::System)? {
        Some(ddl) => Ok(ddl),
        None => r.error(),
    }
}

/// What may follow CREATE and ALTER ROLE. `new`: CREATE.
pub(super) fn role_options(r: &mut Reader<'_>, new: bool) -> Result<Vec<RoleOption>> {
    r.accept(&["with"]);
    let mut out = Vec::new();
    while !r.done() {
        let start = r.at;
        let Some(word) = r.word() else { return r.error() };
        r.at += 1;
        out.push(match word {
            "superuser" => RoleOption::Superuser(true),
            "nosuperuser" => RoleOption::Superuser(false),
            "createdb" => RoleOption::CreateDb(true),
            "nocreatedb" => RoleOption::CreateDb(false),
            "createrole" => RoleOption::CreateRole(true),
            "nocreaterole" => RoleOption::CreateRole(false),
            "login" => RoleOption::Login(true),
            "nologin" => RoleOption::Login(false),
            "inherit" => RoleOption::Inherit(true),
            "noinherit" => RoleOption::Inherit(false),
            "replication" => RoleOption::Replication(true),
            "noreplication" => RoleOption::Replication(false),
            "bypassrls" => RoleOption::BypassRls(true),
            "nobypassrls" => RoleOption::BypassRls(false),
            "encrypted" if r.word() == Some("password") => continue,
            "unencrypted" => {
                let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "UNENCRYPTED PASSWORD is no longer supported")
                    .hint("Remove UNENCRYPTED to store the password in encrypted form instead.");
                return Err(r.source.at(error, r.tokens[start].span));
            }
            "password" => RoleOption::Password(if r.accept(&["null"]) { None } else { Some(r.string()?) }),
            "connection" => {
                r.expect(&["limit"])?;
                RoleOption::ConnectionLimit(connection_limit(r)?)
            }
            "valid" => {
                r.expect(&["until"])?;
                RoleOption::ValidUntil(r.string()?)
            }
            "user" => RoleOption::Members(roles(r)?),
            "role" if new => RoleOption::Members(roles(r)?),
            "admin" if new => RoleOption::Admins(roles(r)?),
            "in" if new => {
                if !r.accept(&["group"]) {
                    r.expect(&["role"])?;
                }
                RoleOption::MemberOf(roles(r)?)
            }
            // It has said nothing for long.
            "sysid" if new => {
                r.integer()?;
                RoleOption::SystemId
            }
            "role" | "admin" | "in" | "sysid" => {
                r.at = start;
                return r.error();
            }
            other => {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized role option \"{other}\""));
                return Err(r.source.at(error, r.tokens[start].span));
            }
        });
        let known = |option: &RoleOption| out[..out.len() - 1].iter().any(|o| std::mem::discriminant(o) == std::mem::discriminant(option));
        if out.last().is_some_and(known) {
            let error = SqlError::new(SqlState::SYNTAX_ERROR, "conflicting or redundant options");
            return Err(r.source.at(error, r.tokens[start].span));
        }
    }
    Ok(out)
}

fn connection_limit(r: &mut Reader<'_>) -> Result<i32> {
    let limit = r.integer()?;
    let invalid = || SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid connection limit: {limit}"));
    i32::try_from(limit).ok().filter(|limit| *limit >= -1).ok_or_else(invalid)
}

/// `ALTER DATABASE name [WITH] CONNECTION LIMIT …`, if that is what comes.
pub(super) fn database_limit(r: &mut Reader<'_>, name: &str) -> Result<Option<Ddl>> {
    if !r.accept(&["with", "connection", "limit"]) && !r.accept(&["connection", "limit"]) {
        return Ok(None);
    }
    r.accept_token(&Token::Eq);
    let limit = connection_limit(r)?;
    Ok(Some(rights(RightsStatement::DatabaseLimit { name: name.to_owned(), limit })))
}

/// `ALTER GROUP name ADD USER …`, `DROP USER …`, if that is what comes.
pub(super) fn group_members(r: &mut Reader<'_>, group: &str) -> Result<Option<Ddl>> {
    let grant = r.accept(&["add", "user"]);
    if !grant && !r.accept(&["drop", "user"]) {
        return Ok(None);
    }
    let change = RoleGrant { grant, admin: false, roles: vec![group.to_owned()], members: roles(r)?, grantor: None, group: true };
    Ok(Some(rights(RightsStatement::Roles(change))))
}

/// REASSIGN OWNED.
pub(super) fn reassign(r: &mut Reader<'_>) -> Result<Ddl> {
    r.expect(&["reassign", "owned", "by"])?;
    let from = roles(r)?;
    r.expect(&["to"])?;
    Ok(rights(RightsStatement::Reassign { from, to: role(r)? }))
}

/// DROP OWNED.
pub(super) fn drop_owned(r: &mut Reader<'_>) -> Result<Ddl> {
    r.expect(&["drop", "owned", "by"])?;
    Ok(rights(RightsStatement::DropOwned { roles: roles(r)?, cascade: cascade(r) }))
}

/// CREATE, ALTER and DROP POLICY.
pub(super) fn policy(r: &mut Reader<'_>) -> Result<Ddl> {
    let word = r.name()?;
    r.expect(&["policy"])?;
    let if_exists = word == "drop" && r.accept(&["if", "exists"]);
    let name = r.name()?;
    r.expect(&["on"])?;
    let table = r.object_name()?;
    if word == "drop" {
        cascade(r);
        return Ok(rights(RightsStatement::DropPolicy { if_exists, name, table }));
    }
    if word == "alter" && r.accept(&["rename", "to"]) {
        return Ok(rights(RightsStatement::RenamePolicy { name, table, to: r.name()? }));
    }
    let new = word == "create";
    let mut permissive = true;
    if new && r.accept(&["as"]) {
        let start = r.at;
        permissive = match r.name()?.as_str() {
            "permissive" => true,
            "restrictive" => false,
            other => {
                let error = SqlError::new(SqlState::SYNTAX_ERROR, format!("unrecognized row security option \"{other}\""))
                    .hint("Only PERMISSIVE or RESTRICTIVE policies are supported currently.");
                return Err(r.source.at(error, r.tokens[start].span));
            }
        };
    }
    let mut command = PolicyCommand::All;
    if new && r.accept(&["for"]) {
        let words = [
            ("all", PolicyCommand::All),
            ("select", PolicyCommand::Select),
            ("insert", PolicyCommand::Insert),
            ("update", PolicyCommand::Update),
            ("delete", PolicyCommand::Delete),
        ];
        let Some((_, found)) = words.into_iter().find(|(word, _)| r.accept(&[word])) else { return r.error() };
        command = found;
    }
    let to = if r.accept(&["to"]) { roles(r)? } else { vec![] };
    let using = if r.accept(&["using"]) { Some(parenthesised_expr(r)?) } else { None };
    let check = if r.accept(&["with", "check"]) { Some(parenthesised_expr(r)?) } else { None };
    let definition = PolicyDefinition { name, table, permissive, command, to, using, check };
    Ok(rights(if new { RightsStatement::CreatePolicy(definition) } else { RightsStatement::AlterPolicy(definition) }))
}
