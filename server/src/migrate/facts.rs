//! What `pg_dump` leaves out, as *facts*: roles with their attributes and memberships, and the owner, rights and settings of the database.
//!
//! Both sides are read by the same queries. A fact has a description that identifies it on both, a value, and the statements that set and remove it.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use meridian_sql::ddl::quote;
use meridian_sql::functions::quote_literal;

use super::side::Side;

/// Stands for the database's name in a statement. No text in PostgreSQL has this character.
const DATABASE: char = '\0';

/// Role, attribute, value, and the clause that removes the attribute. The value `true` belongs to an attribute that takes none.
const ATTRIBUTES: &str = "SELECT rolname, a.* FROM pg_roles, LATERAL (VALUES ('LOGIN', nullif(rolcanlogin, false)::text, 'NOLOGIN'), \
    ('NOINHERIT', nullif(NOT rolinherit, false)::text, 'INHERIT'), ('CREATEDB', nullif(rolcreatedb, false)::text, 'NOCREATEDB'), \
    ('BYPASSRLS', nullif(rolbypassrls, false)::text, 'NOBYPASSRLS'), ('SUPERUSER', nullif(rolsuper, false)::text, 'NOSUPERUSER'), \
    ('CREATEROLE', nullif(rolcreaterole, false)::text, 'NOCREATEROLE'), ('REPLICATION', nullif(rolreplication, false)::text, 'NOREPLICATION'), \
    ('CONNECTION LIMIT', nullif(rolconnlimit, -1)::text, 'CONNECTION LIMIT -1'), \
    ('VALID UNTIL', quote_literal(nullif(rolvaliduntil, 'infinity')), $$VALID UNTIL 'infinity'$$)) a (name, value, unset) WHERE value IS NOT NULL";

/// These reach beyond one database, so the migration gives them to no role.
const CLUSTER_ATTRIBUTES: [&str; 3] = ["SUPERUSER", "CREATEROLE", "REPLICATION"];

/// Member, role and options. From release 16 on, a member can have several grants of a role, and each has the options `INHERIT` and `SET`.
const MEMBERSHIPS: &str = "SELECT rolname, pg_get_userbyid(roleid), \
    'WITH ' || nullif(concat_ws(', ', CASE WHEN bool_or(admin_option) THEN 'ADMIN OPTION' END, \
    'INHERIT ' || nullif(bool_or((to_jsonb(m) ->> 'inherit_option')::bool), rolinherit), \
    'SET ' || nullif(bool_or((to_jsonb(m) ->> 'set_option')::bool), true)), '') \
    FROM pg_auth_members m JOIN pg_roles r ON r.oid = member GROUP BY rolname, rolinherit, roleid";

const PROPERTIES: &str = "SELECT datdba::regrole, nullif(datconnlimit, -1), datistemplate, shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = current_database()";

/// Privilege, grantee and option.
const RIGHTS: &str = "SELECT privilege_type, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, \
    CASE WHEN bool_or(is_grantable) THEN 'WITH GRANT OPTION' END FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) \
    WHERE datname = current_database() GROUP BY 1, 2";

/// Role, whether it is only for this database, and `name=value`. Those of the database come after those that they override.
const STORED_SETTINGS: &str = "SELECT CASE WHEN setrole <> 0 THEN pg_get_userbyid(setrole) END, setdatabase <> 0, unnest(setconfig) \
    FROM pg_db_role_setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) ORDER BY 2";

/// The server's settings that change the results of statements, each with whether the session shows the server's own value.
const SERVER_SETTINGS: &str = "BEGIN; RESET ALL; SET statement_timeout = 0; \
    SELECT name, setting, source NOT IN ('user', 'database user', 'client') FROM pg_catalog.pg_settings \
    WHERE name IN ('TimeZone', 'DateStyle', 'IntervalStyle', 'search_path', 'default_text_search_config', 'standard_conforming_strings', \
    'bytea_output', 'extra_float_digits', 'array_nulls', 'transform_null_equals') AND source NOT IN ('database', 'global'); ROLLBACK";

/// The settings whose values are lists of quoted names.
const LIST_SETTINGS: [&str; 4] = ["search_path", "temp_tablespaces", "session_preload_libraries", "local_preload_libraries"];

/// Facts are set in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Role,
    Attribute,
    Password,
    Membership,
    /// A new owner takes over the rights of the former one.
    Owner,
    Right,
    Setting,
    Comment,
}

/// SQL that can be run for a database of any name.
#[derive(Clone)]
pub(super) struct Statement(String);

impl Statement {
    pub(crate) fn for_database(&self, quoted_name: &str) -> String {
        self.0.replace(DATABASE, quoted_name)
    }
}

pub(super) struct Fact {
    pub kind: Kind,
    /// The role that it belongs to. `None`: it belongs to the database.
    pub role: Option<String>,
    /// The attribute, the granted role, the privilege or the setting.
    pub name: String,
    pub value: String,
    /// `None`: the migration does not move it.
    pub set: Option<Statement>,
    pub unset: Statement,
}

/// Facts by their descriptions.
#[derive(Default)]
pub(super) struct Facts {
    pub all: BTreeMap<String, Fact>,
    /// The server's settings that the connection or its role overrides, so that they cannot be read.
    pub hidden_settings: Vec<String>,
}

/// The description of the fact that a role exists.
pub(super) fn existence(role: &str) -> String {
    format!("role {} exists", quote(role))
}

impl Facts {
    /// The facts of the database, and those of all roles.
    pub async fn read(side: &Side, with_passwords: bool) -> Result<Facts> {
        let mut facts = Facts::default();
        facts.read_roles(side, with_passwords).await?;
        facts.read_database(side).await?;
        for [name, value, is_visible] in side.tuples(SERVER_SETTINGS).await? {
            if is_visible == "t" { facts.add_setting("", true, &name, &value) } else { facts.hidden_settings.push(name.to_lowercase()) }
        }
        for [role, is_in_database, setting] in side.tuples(STORED_SETTINGS).await? {
            let (name, value) = setting.split_once('=').context("a stored setting has no value")?;
            // A setting for all roles goes to this database alone.
            facts.add_setting(&role, is_in_database == "t" || role.is_empty(), name, value);
        }
        Ok(facts)
    }

    fn add(&mut self, kind: Kind, role: Option<&str>, description: String, [name, value]: [&str; 2], [set, unset]: [String; 2]) {
        let is_moved = kind != Kind::Attribute || !CLUSTER_ATTRIBUTES.contains(&name);
        let (role, set) = (role.map(str::to_owned), is_moved.then_some(Statement(set)));
        self.all.insert(description, Fact { kind, role, name: name.to_owned(), value: value.to_owned(), set, unset: Statement(unset) });
    }

    async fn read_roles(&mut self, side: &Side, with_passwords: bool) -> Result<()> {
        for [role, comment] in side.tuples("SELECT rolname, shobj_description(oid, 'pg_authid') FROM pg_roles").await? {
            let name = quote(&role);
            self.add(Kind::Role, Some(&role), existence(&role), ["", ""], ["CREATE", "DROP"].map(|verb| format!("{verb} ROLE {name}")));
            if !comment.is_empty() {
                let statements = [quote_literal(&comment), "NULL".into()].map(|text| format!("COMMENT ON ROLE {name} IS {text}"));
                self.add(Kind::Comment, Some(&role), format!("role {name} has a comment"), ["", &comment], statements);
            }
        }
        for [role, attribute, value, unset] in side.tuples(ATTRIBUTES).await? {
            let (name, value) = (quote(&role), if value == "true" { "" } else { value.as_str() });
            let statements = [format!("{attribute} {value}"), unset].map(|clause| format!("ALTER ROLE {name} {}", clause.trim_end()));
            self.add(Kind::Attribute, Some(&role), format!("role {name} has {attribute}"), [&attribute, value], statements);
        }
        if with_passwords {
            for [role, verifier] in side.tuples("SELECT rolname, rolpassword FROM pg_authid WHERE rolpassword <> ''").await? {
                let name = quote(&role);
                let statements = [quote_literal(&verifier), "NULL".into()].map(|text| format!("ALTER ROLE {name} PASSWORD {text}"));
                self.add(Kind::Password, Some(&role), format!("role {name} has a password"), ["", &verifier], statements);
            }
        }
        for [member, role, options] in side.tuples(MEMBERSHIPS).await? {
            let (name, group) = (quote(&member), quote(&role));
            let statements = [format!("GRANT {group} TO {name} {options}").trim_end().to_owned(), format!("REVOKE {group} FROM {name}")];
            self.add(Kind::Membership, Some(&member), format!("role {name} is a member of {group}"), [&role, &options], statements);
        }
        Ok(())
    }

    async fn read_database(&mut self, side: &Side) -> Result<()> {
        let [owner, limit, is_template, comment] = side.tuples(PROPERTIES).await?.pop().context("the database is gone")?;
        let alter = |clause: &str| format!("ALTER DATABASE {DATABASE} {clause}");
        let statements = [alter(&format!("OWNER TO {owner}")), String::new()];
        self.add(Kind::Owner, None, "the database has an owner".into(), ["", &owner], statements);
        let properties =
            [("CONNECTION LIMIT", limit.as_str(), "-1"), ("IS_TEMPLATE", if is_template == "t" { "true" } else { "" }, "false")];
        for (name, value, default) in properties.into_iter().filter(|(_, value, _)| !value.is_empty()) {
            let statements = [value, default].map(|value| alter(&format!("{name} {value}")));
            self.add(Kind::Right, None, format!("the database has {name}"), [name, value], statements);
        }
        if !comment.is_empty() {
            let statements = [quote_literal(&comment), "NULL".into()].map(|text| format!("COMMENT ON DATABASE {DATABASE} IS {text}"));
            self.add(Kind::Comment, None, "the database has a comment".into(), ["", &comment], statements);
        }
        for [privilege, grantee, option] in side.tuples(RIGHTS).await? {
            let (right, whom) =
                (format!("{privilege} ON DATABASE {DATABASE}"), if grantee == owner { "its owner" } else { grantee.as_str() });
            let statements =
                [format!("GRANT {right} TO {grantee} {option}").trim_end().to_owned(), format!("REVOKE {right} FROM {grantee}")];
            self.add(Kind::Right, None, format!("the database has {privilege} for {whom}"), [&privilege, &option], statements);
        }
        Ok(())
    }

    /// `role` is empty for a setting of the database.
    fn add_setting(&mut self, role: &str, is_in_database: bool, name: &str, value: &str) {
        let (name, user) = (name.to_lowercase(), quote(role));
        let (object, subject) = match (role, is_in_database) {
            ("", _) => (format!("DATABASE {DATABASE}"), "the database".to_owned()),
            (_, true) => (format!("ROLE {user} IN DATABASE {DATABASE}"), format!("role {user} in this database")),
            (_, false) => (format!("ROLE {user}"), format!("role {user}")),
        };
        let literals = if LIST_SETTINGS.contains(&name.as_str()) { list_literals(value) } else { quote_literal(value) };
        let setting = name.split('.').map(quote).collect::<Vec<_>>().join(".");
        let statements = [format!("ALTER {object} SET {setting} = {literals}"), format!("ALTER {object} RESET {setting}")];
        self.add(Kind::Setting, (!is_in_database).then_some(role), format!("{subject} sets {name}"), [&name, value], statements);
    }
}

/// A list of names, such as `"$user", public`, as SQL literals.
fn list_literals(list: &str) -> String {
    let mut is_quoted = false;
    let names = list.split(|character: char| {
        is_quoted ^= character == '"';
        character == ',' && !is_quoted
    });
    let unquoted = |name: &str| match name.strip_prefix('"').and_then(|name| name.strip_suffix('"')) {
        Some(inner) => inner.replace("\"\"", "\""),
        None => name.to_ascii_lowercase(),
    };
    names.map(|name| quote_literal(&unquoted(name.trim()))).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_names_becomes_literals() {
        assert_eq!(list_literals(r#""$user",Public, "a,""b'c", x;y"#), r#"'$user', 'public', 'a,"b''c', 'x;y'"#);
        assert_eq!([list_literals(""), list_literals("\"\"")], ["''", "''"]);
    }
}
