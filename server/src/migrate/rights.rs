//! What `pg_dump` leaves out: roles, and the rights and attributes of the database itself. Each is moved, or named in a note.

use std::collections::BTreeSet;

use anyhow::Result;

use super::side::Side;

/// The roles that own or may use something in the database, and all that are connected to them by memberships.
const USED_ROLES: &str = "WITH RECURSIVE used (id) AS (SELECT refobjid FROM pg_shdepend, pg_database d WHERE datname = current_database() \
    AND refclassid = 'pg_authid'::regclass AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid) UNION SELECT 10::oid \
    UNION SELECT CASE id WHEN roleid THEN member ELSE roleid END FROM used JOIN pg_auth_members ON id IN (roleid, member) WHERE id >= 16384)";

const IS_USED: &str = "r.oid IN (TABLE used) AND rolname !~ '^pg_'";

/// Only a superuser can read passwords.
const READS_PASSWORDS: &str = "has_table_privilege('pg_authid', 'SELECT')";

const CREATE_ROLE: &str = "format('CREATE ROLE %I %sLOGIN %sINHERIT %sCREATEDB %sBYPASSRLS CONNECTION LIMIT %s', rolname, \
    CASE WHEN NOT rolcanlogin THEN 'NO' END, CASE WHEN NOT rolinherit THEN 'NO' END, CASE WHEN NOT rolcreatedb THEN 'NO' END, \
    CASE WHEN NOT rolbypassrls THEN 'NO' END, rolconnlimit) || coalesce(' VALID UNTIL ' || quote_literal(rolvaliduntil), '')";

/// Member, role and statement. From release 16 on, a member can have several grants of a role, and each has the options `INHERIT` and `SET`.
const MEMBERSHIPS: &str = "SELECT rolname, pg_get_userbyid(roleid), format('GRANT %s TO %I', roleid::regrole, rolname) \
    || coalesce(' WITH ' || nullif(concat_ws(', ', CASE WHEN bool_or(admin_option) THEN 'ADMIN OPTION' END, \
    'INHERIT ' || nullif(bool_or((to_jsonb(m) ->> 'inherit_option')::bool), rolinherit), \
    'SET ' || nullif(bool_or((to_jsonb(m) ->> 'set_option')::bool), true)), ''), '') \
    FROM pg_auth_members m JOIN pg_roles r ON r.oid = member WHERE member IN (TABLE used) AND member >= 16384 \
    GROUP BY rolname, rolinherit, roleid ORDER BY 3";

/// The roles whose members can become a superuser.
const PRIVILEGED_ROLES: &str =
    "SELECT DISTINCT r.rolname FROM pg_roles r, pg_roles s WHERE s.rolsuper AND pg_has_role(r.oid, s.oid, 'MEMBER')";

/// One row for each attribute and membership of each role.
const ROLE_FACTS: &str = "SELECT rolname, fact FROM pg_roles, unnest(ARRAY['exists', CASE WHEN rolcanlogin THEN 'has LOGIN' END, \
    CASE WHEN NOT rolinherit THEN 'has NOINHERIT' END, CASE WHEN rolcreatedb THEN 'has CREATEDB' END, \
    CASE WHEN rolbypassrls THEN 'has BYPASSRLS' END, 'has CONNECTION LIMIT ' || nullif(rolconnlimit, -1), 'is valid until ' || rolvaliduntil]) fact \
    WHERE fact IS NOT NULL UNION SELECT pg_get_userbyid(member), 'is a member of ' || roleid::regrole FROM pg_auth_members \
    UNION SELECT pg_get_userbyid(member), 'may grant ' || roleid::regrole FROM pg_auth_members WHERE admin_option";

/// Each statement about the database, as the parts before and after its name.
const DATABASE: &str = "SELECT head, tail FROM pg_database d, LATERAL ( \
    SELECT 1, 'ALTER DATABASE', 'OWNER TO ' || datdba::regrole \
    UNION ALL SELECT 2, 'ALTER DATABASE', 'CONNECTION LIMIT ' || datconnlimit WHERE datconnlimit <> -1 \
    UNION ALL SELECT 2, 'ALTER DATABASE', 'IS_TEMPLATE true' WHERE datistemplate \
    UNION ALL SELECT 3, 'COMMENT ON DATABASE', 'IS ' || quote_literal(c) FROM shobj_description(d.oid, 'pg_database') c WHERE c IS NOT NULL \
    UNION ALL SELECT 4, 'REVOKE ALL ON DATABASE', 'FROM PUBLIC, ' || datdba::regrole WHERE datacl IS NOT NULL \
    UNION ALL SELECT 5, 'GRANT ' || privilege_type || ' ON DATABASE', \
        concat('TO ', CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, CASE WHEN is_grantable THEN ' WITH GRANT OPTION' END) \
        FROM aclexplode(datacl)) s (step, head, tail) \
    WHERE datname = current_database() ORDER BY step, head, tail";

/// The rights on the database, one in each row.
const DATABASE_RIGHTS: &str = "SELECT DISTINCT privilege_type || ' for ' || CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END \
    FROM pg_database, aclexplode(coalesce(datacl, acldefault('d', datdba))) WHERE datname = current_database() \
    UNION SELECT 'CONNECTION LIMIT ' || datconnlimit FROM pg_database WHERE datname = current_database() AND datconnlimit <> -1";

/// The roles that the target lacks, each with a statement that it needs. No role gets an attribute that reaches beyond its database.
pub(super) async fn role_statements(source: &Side, target: &Side) -> Result<Vec<[String; 2]>> {
    let (roles, password) = match source.has_rows(&format!("SELECT WHERE {READS_PASSWORDS}")).await? {
        true => ("pg_authid", "format(' PASSWORD %L', rolpassword)"),
        false => ("pg_roles", "''"),
    };
    let queries = [
        format!("SELECT rolname, {CREATE_ROLE} || {password} FROM {roles} r WHERE {IS_USED} ORDER BY 1"),
        format!(
            "SELECT rolname, format('COMMENT ON ROLE %I IS %L', rolname, c) FROM pg_roles r, shobj_description(r.oid, 'pg_authid') c \
            WHERE {IS_USED} AND c IS NOT NULL ORDER BY 1"
        ),
    ];
    let (existing, mut missing) = (target.column("SELECT rolname FROM pg_roles").await?, Vec::<[String; 2]>::new());
    for query in queries {
        missing.extend(source.tuples(&format!("{USED_ROLES} {query}")).await?.into_iter().filter(|[name, _]| !existing.contains(name)));
    }
    let privileged = target.column(PRIVILEGED_ROLES).await?;
    let memberships = source.tuples(&format!("{USED_ROLES} {MEMBERSHIPS}")).await?.into_iter();
    let moved = memberships.filter(|[member, role, _]| !existing.contains(member) && !privileged.contains(role));
    Ok(missing.into_iter().chain(moved.map(|[member, _, statement]| [member, statement])).collect())
}

/// Without the superuser that `initdb` has created.
pub(super) async fn used_roles(source: &Side) -> Result<BTreeSet<String>> {
    Ok(source.column(&format!("{USED_ROLES} SELECT rolname FROM pg_roles r WHERE {IS_USED} AND r.oid <> 10")).await?.into_iter().collect())
}

/// A statement about the database, which can be run for a database of any name.
pub(super) struct DatabaseStatement([String; 2]);

impl DatabaseStatement {
    pub async fn read_all(source: &Side) -> Result<Vec<Self>> {
        Ok(source.tuples(DATABASE).await?.into_iter().map(DatabaseStatement).collect())
    }

    pub fn for_database(&self, quoted_name: &str) -> String {
        format!("{} {quoted_name} {}", self.0[0], self.0[1])
    }
}

/// Names the rights and attributes that are not moved.
pub(super) async fn notes(source: &Side, target: &Side) -> Result<Vec<String>> {
    let queries = [
        format!(
            "SELECT format('role %I is a superuser in PostgreSQL; the migration does not make it one', rolname) FROM pg_roles r \
            WHERE {IS_USED} AND rolsuper"
        ),
        format!(
            "SELECT format('role %I has %s in PostgreSQL, which would reach all databases; to move it, run: ALTER ROLE %1$I %2$s', rolname, a) \
            FROM pg_roles r, concat_ws(' ', CASE WHEN rolcreaterole THEN 'CREATEROLE' END, CASE WHEN rolreplication THEN 'REPLICATION' END) a \
            WHERE {IS_USED} AND NOT rolsuper AND a <> ''"
        ),
        format!(
            "SELECT format('only a superuser can read the password of role %I; set it with ALTER ROLE', rolname) FROM pg_roles r \
            WHERE {IS_USED} AND rolcanlogin AND NOT {READS_PASSWORDS}"
        ),
        "SELECT format('the stored settings %s of %s are not moved', setconfig, \
            CASE WHEN setrole <> 0 THEN 'role ' || setrole::regrole WHEN setdatabase <> 0 THEN 'the database' ELSE 'all roles' END) \
            FROM pg_db_role_setting WHERE setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())) \
            AND (setrole = 0 OR setrole IN (TABLE used))"
            .to_owned(),
        "SELECT format('the rights %s on the setting %s are not moved', paracl, parname) FROM pg_parameter_acl".to_owned(),
        "SELECT DISTINCT format('the tablespace %I and its rights are not moved, but its tables are', spcname) FROM pg_class \
            JOIN pg_tablespace t ON t.oid = reltablespace WHERE NOT relisshared"
            .to_owned(),
        "SELECT 'the security labels of the database and of roles are not moved' FROM pg_shseclabel LIMIT 1".to_owned(),
    ];
    let mut notes = Vec::new();
    for query in queries {
        notes.extend(source.column(&format!("{USED_ROLES} {query}")).await?);
    }
    let existing = target.column("SELECT rolname FROM pg_roles").await?;
    let (used, privileged) = (used_roles(source).await?, target.column(PRIVILEGED_ROLES).await?);
    let kept = used.iter().filter(|role| existing.contains(role));
    notes.extend(kept.map(|role| format!("role {role} exists in Meridian, and keeps its password, attributes and memberships there")));
    let memberships = source.tuples(&format!("{USED_ROLES} {MEMBERSHIPS}")).await?;
    let refused = memberships.iter().filter(|[_, role, _]| privileged.contains(role));
    notes.extend(refused.map(|[_, _, statement]| format!("this is not moved, since it would make a superuser in Meridian: {statement}")));
    Ok(notes)
}

/// Names the rights and attributes that differ, of the database and of its roles. `roles` are those that it used at the start.
/// The cut-over does not copy them, since operators revoke `CONNECT` or `LOGIN` to stop an application.
pub(super) async fn differences(source: &Side, target: &Side, mut roles: BTreeSet<String>) -> Result<Vec<String>> {
    roles.extend(used_roles(source).await?);
    let passwords = "UNION SELECT rolname, 'has the password with the fingerprint ' || left(md5(rolpassword), 6) FROM pg_authid WHERE rolpassword <> ''";
    let passwords = if source.has_rows(&format!("SELECT WHERE {READS_PASSWORDS}")).await? { passwords } else { "" };
    let facts = async |side: &Side| -> Result<BTreeSet<String>> {
        let of_roles = side.tuples(&format!("{ROLE_FACTS} {passwords}")).await?.into_iter().filter(|[role, _]| roles.contains(role));
        let of_database = side.column(DATABASE_RIGHTS).await?.into_iter().map(|right| format!("the database has {right}"));
        Ok(of_roles.map(|[role, fact]| format!("role {role} {fact}")).chain(of_database).collect())
    };
    let (there, here) = (facts(source).await?, facts(target).await?);
    let only_there = there.difference(&here).map(|fact| format!("{fact} only in PostgreSQL"));
    Ok(only_there.chain(here.difference(&there).map(|fact| format!("{fact} only in Meridian"))).collect())
}
