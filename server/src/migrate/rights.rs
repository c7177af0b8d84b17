//! Moves the [facts](super::facts) of the database and of the roles that can reach it, and compares them in both directions at the cut-over.
//!
//! The migration *owns* the target database and the roles that it has created, and records their facts in a [`Baseline`]. At the cut-over, a fact
//! that differs is repaired if the migration owns it and nobody has changed it in Meridian. Any other difference stops the cut-over.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use meridian_client::gateway::explain;
use meridian_sql::functions::quote_literal;

use super::definitions::digest;
use super::facts::{Fact, Facts, Kind, Statement, existence};
use super::schema::summary;
use super::side::Side;
use super::state::State;
use super::{MigrateOptions, Migration};

/// The roles that can reach the database, and all that are connected to them by memberships. A role reaches it if it owns or may use something
/// there, has a setting there, or can log in and use tables through a predefined role or through `PUBLIC`.
const USED_ROLES: &str = "WITH RECURSIVE used (id) AS (SELECT refobjid FROM pg_shdepend, pg_database d WHERE datname = current_database() \
    AND refclassid = 'pg_authid'::regclass AND (dbid = d.oid OR classid = 'pg_database'::regclass AND objid = d.oid) UNION SELECT 10::oid \
    UNION SELECT setrole FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase WHERE datname = current_database() \
    UNION SELECT r.oid FROM pg_roles r WHERE rolcanlogin AND NOT rolsuper AND has_database_privilege(r.oid, current_database(), 'CONNECT') \
        AND (EXISTS (SELECT FROM pg_roles p WHERE p.rolname IN ('pg_read_all_data', 'pg_write_all_data', 'pg_maintain') \
                AND pg_has_role(r.oid, p.oid, 'MEMBER')) \
            OR EXISTS (SELECT FROM pg_class c, aclexplode(relacl) a WHERE c.oid >= 16384 AND a.grantee = 0 \
                AND c.oid NOT IN (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e'))) \
    UNION SELECT CASE id WHEN roleid THEN member ELSE roleid END FROM used JOIN pg_auth_members ON id IN (roleid, member) WHERE id >= 16384)";

const IS_USED: &str = "r.oid IN (TABLE used) AND rolname !~ '^pg_'";

/// Only a superuser can read passwords.
const READS_PASSWORDS: &str = "has_table_privilege('pg_authid', 'SELECT')";

/// The roles whose members can become a superuser.
const PRIVILEGED_ROLES: &str =
    "SELECT DISTINCT r.rolname FROM pg_roles r, pg_roles s WHERE s.rolsuper AND pg_has_role(r.oid, s.oid, 'MEMBER')";

/// The manual recommends it for stopping the application's writes.
const READ_ONLY: &str = "the database sets default_transaction_read_only";

/// For each fact that the migration has set: the fingerprints of its value in PostgreSQL and in Meridian, which may spell it differently.
pub(super) type Baseline = BTreeMap<String, [String; 2]>;

/// Empty for a missing fact. Every role of the source can read a baseline, so it tells nothing of an MD5 hash, which has no salt.
fn fingerprint(fact: Option<&Fact>) -> String {
    let is_unsalted = |fact: &Fact| fact.kind == Kind::Password && fact.value.starts_with("md5");
    fact.map_or_else(String::new, |fact| digest(if is_unsalted(fact) { "md5" } else { &fact.value }))
}

/// A fact whose value is not the same on both sides.
struct Difference<'c> {
    description: &'c str,
    there: Option<&'c Fact>,
    here: Option<&'c Fact>,
    /// One of the two.
    fact: &'c Fact,
}

impl Difference<'_> {
    /// The statements that make Meridian match.
    fn statements(&self) -> Vec<Statement> {
        // `GRANT` does not remove an option.
        let is_removed = self.there.is_none() || matches!(self.fact.kind, Kind::Membership | Kind::Right);
        let unset = self.here.filter(|_| is_removed).map(|fact| fact.unset.clone());
        unset.into_iter().chain(self.there.and_then(|fact| fact.set.clone())).collect()
    }

    /// Whether an operator may have made this change in PostgreSQL only to stop the application.
    fn may_stop_application(&self) -> bool {
        match self.there {
            None => matches!((self.fact.kind, self.fact.name.as_str()), (Kind::Attribute, "LOGIN") | (Kind::Right, "CONNECT")),
            Some(fact) => {
                matches!((fact.name.as_str(), fact.value.as_str()), ("CONNECTION LIMIT", "0") | ("default_transaction_read_only", "on"))
            }
        }
    }

    fn describe(&self) -> String {
        let is_shown = |fact: &Fact| !fact.value.is_empty() && !matches!(fact.kind, Kind::Password | Kind::Comment);
        let on = |fact: &Fact, side: &str| if is_shown(fact) { format!("({}) {side}", fact.value) } else { side.to_owned() };
        let sides = match self.there.zip(self.here) {
            Some((there, here)) => format!("{}, and {}", on(there, "in PostgreSQL"), on(here, "differently in Meridian")),
            None => on(self.fact, if self.there.is_some() { "only in PostgreSQL" } else { "only in Meridian" }),
        };
        format!("{} {sides}", self.description)
    }
}

/// What the cut-over does about a difference.
enum Verdict {
    Ignore,
    Note,
    Repair,
    Stop,
}

/// The facts of both sides, for the roles that matter.
pub(super) struct Comparison {
    there: Facts,
    here: Facts,
    /// The roles that can reach the database in PostgreSQL, or could at the start.
    roles: BTreeSet<String>,
    /// The names of PostgreSQL's settings.
    known_settings: Vec<String>,
}

impl Comparison {
    pub async fn read(source: &Side, target: &Side, state: &State) -> Result<Comparison> {
        let with_passwords = source.has_rows(&format!("SELECT WHERE {READS_PASSWORDS}")).await?;
        let (mut there, mut here) = (Facts::read(source, with_passwords).await?, Facts::read(target, with_passwords).await?);
        let mut roles = used_roles(source).await?;
        roles.extend(state.roles.iter().cloned());
        // The superuser of `initdb` is created if it is missing, because it owns objects. Otherwise it is none of the migration's business.
        let bootstrap = source.column("SELECT rolname FROM pg_roles WHERE oid = 10").await?;
        roles.extend(
            bootstrap.into_iter().filter(|role| !here.all.contains_key(&existence(role)) || state.baseline.contains_key(&existence(role))),
        );
        let reaching = target.column(&format!("{USED_ROLES} SELECT rolname FROM pg_roles r WHERE {IS_USED} AND NOT rolsuper")).await?;
        for facts in [&mut there, &mut here] {
            facts.all.retain(|_, fact| fact.role.as_ref().is_none_or(|role| roles.contains(role) || reaching.contains(role)));
        }
        let privileged = target.column(PRIVILEGED_ROLES).await?;
        for (description, fact) in &mut there.all {
            if fact.kind == Kind::Membership && privileged.contains(&fact.name) {
                fact.set = None;
            }
            if fact.kind == Kind::Setting && here.all.get(description).is_none_or(|other| other.value != fact.value) {
                fact.value = normalized(target, fact).await?;
            }
        }
        Ok(Comparison { there, here, roles, known_settings: source.column("SELECT lower(name) FROM pg_settings").await? })
    }

    /// In the order in which they can be repaired.
    fn differences(&self) -> Vec<Difference<'_>> {
        let descriptions: BTreeSet<&String> = self.there.all.keys().chain(self.here.all.keys()).collect();
        let mut differences = Vec::new();
        for description in descriptions {
            let (there, here) = (self.there.all.get(description), self.here.all.get(description));
            if let Some(fact) = there.or(here).filter(|_| there.map(|fact| &fact.value) != here.map(|fact| &fact.value)) {
                differences.push(Difference { description, there, here, fact });
            }
        }
        // A role is dropped last. Rights are removed before the owner changes, since their statements name the present one.
        differences.sort_by_key(|difference| match (difference.fact.kind, difference.there) {
            (Kind::Role, None) => (true, Kind::Role, false),
            (Kind::Right, None) => (false, Kind::Owner, false),
            (kind, there) => (false, kind, there.is_some()),
        });
        differences
    }

    fn is_owned(&self, fact: &Fact, baseline: &Baseline) -> bool {
        let is_new = |role: &String| self.roles.contains(role) && !self.here.all.contains_key(&existence(role));
        fact.role.as_ref().is_none_or(|role| is_new(role) || baseline.contains_key(&existence(role)))
    }

    /// The statements that set up the target, by the descriptions of their facts. Settings and comments that only the target has stay.
    pub fn setup(&self) -> Vec<(String, Kind, Statement)> {
        let mut differences = self.differences();
        differences.retain(|difference| {
            self.is_owned(difference.fact, &Baseline::new()) && (difference.there.is_some() || difference.fact.kind == Kind::Right)
        });
        let statements = |difference: &Difference<'_>| {
            let (description, kind) = (difference.description.to_owned(), difference.fact.kind);
            difference.statements().into_iter().map(move |statement| (description.clone(), kind, statement)).collect::<Vec<_>>()
        };
        differences.iter().flat_map(statements).collect()
    }

    /// The roles that [`Comparison::setup`] creates.
    pub(crate) fn new_roles(&self) -> Vec<String> {
        self.roles.iter().filter(|role| !self.here.all.contains_key(&existence(role))).cloned().collect()
    }

    /// Records the facts in `set`, and the owned ones that are equal on both sides.
    pub fn record(&self, set: &BTreeSet<String>, baseline: &mut Baseline) {
        let is_recorded = |role: &String| set.contains(&existence(role)) || baseline.contains_key(&existence(role));
        let is_equal = |description: &String, fact: &Fact| self.here.all.get(description).is_some_and(|other| other.value == fact.value);
        let equal =
            self.there.all.iter().filter(|(description, fact)| is_equal(description, fact) && fact.role.as_ref().is_none_or(is_recorded));
        let descriptions: Vec<String> = equal.map(|(description, _)| description).chain(set).cloned().collect();
        for description in descriptions {
            let fingerprints = [&self.there, &self.here].map(|facts| fingerprint(facts.all.get(&description)));
            baseline.insert(description, fingerprints);
        }
        baseline.retain(|_, [_, here]| !here.is_empty());
    }

    fn verdict(&self, difference: &Difference<'_>, baseline: &Baseline) -> Verdict {
        let Difference { description, there, here, fact } = *difference;
        let [was_there, was_here] = baseline.get(description).cloned().unwrap_or_default();
        let is_untouched = self.is_owned(fact, baseline) && fingerprint(here) == was_here;
        let is_on_one_side = |role: &String| [&self.there, &self.here].iter().any(|facts| !facts.all.contains_key(&existence(role)));
        let is_of_lone_role = fact.kind != Kind::Role && fact.role.as_ref().is_some_and(is_on_one_side);
        match fact.kind {
            Kind::Password | Kind::Comment if is_untouched => Verdict::Repair,
            _ if is_untouched && fingerprint(there) == was_there => Verdict::Ignore,
            Kind::Setting if there.is_none() && was_here.is_empty() && self.is_only_for_meridian(&fact.name) => Verdict::Ignore,
            _ if here.is_none() && (fact.set.is_none() || description == READ_ONLY) => Verdict::Note,
            _ if is_untouched && (is_of_lone_role || !difference.may_stop_application()) => Verdict::Repair,
            // The line about the role's existence says it all.
            _ if is_of_lone_role => Verdict::Ignore,
            // Two verifiers of one password differ.
            Kind::Password | Kind::Comment => Verdict::Note,
            _ => Verdict::Stop,
        }
    }

    /// Whether the source can have no value to compare with. The isolation level has another default in Meridian.
    fn is_only_for_meridian(&self, setting: &String) -> bool {
        let is_known = setting.contains('.') || self.known_settings.contains(setting);
        !is_known || setting == "default_transaction_isolation" || self.there.hidden_settings.contains(setting)
    }

    /// Names what [`Comparison::setup`] does not move.
    pub async fn notes(&self, source: &Side) -> Result<Vec<String>> {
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
        let kept = self.roles.iter().filter(|role| self.here.all.contains_key(&existence(role)));
        notes.extend(kept.map(|role| format!("role {role} exists in Meridian, and is not changed; the cut-over compares it")));
        let refused = self.there.all.iter().filter(|(_, fact)| fact.kind == Kind::Membership && fact.set.is_none());
        notes.extend(
            refused.map(|(description, _)| format!("this is not moved, since it would make a superuser in Meridian: {description}")),
        );
        let hidden = self.there.hidden_settings.iter();
        notes.extend(
            hidden.map(|name| format!("the server's {name} is not moved, since the role or the connection of --from overrides it")),
        );
        Ok(notes)
    }
}

/// A setting's value as Meridian spells it, such as `5s` for `5000`.
async fn normalized(target: &Side, fact: &Fact) -> Result<String> {
    target.run("BEGIN").await?;
    let spelled = target.column(&format!("SELECT set_config({}, {}, true)", quote_literal(&fact.name), quote_literal(&fact.value))).await;
    target.run("ROLLBACK").await?;
    // Meridian's refusal is reported when the setting is stored.
    Ok(spelled.map_or_else(|_| fact.value.clone(), |values| values.concat()))
}

/// Without the superuser that `initdb` has created.
pub(super) async fn used_roles(source: &Side) -> Result<BTreeSet<String>> {
    Ok(source.column(&format!("{USED_ROLES} SELECT rolname FROM pg_roles r WHERE {IS_USED} AND r.oid <> 10")).await?.into_iter().collect())
}

impl Migration {
    /// Repairs the differences that it may, and prints the others. Returns the notes if the cut-over can go on.
    pub(super) async fn follow_rights(&self, options: &MigrateOptions) -> Result<Option<Vec<String>>> {
        let (mut state, database) = (self.state().await?, self.target.quoted_database().await?);
        let failures = self.repair_rights(&mut state, &database).await?;
        let (comparison, mut notes, mut stops) = (Comparison::read(&self.source, &self.target, &state).await?, Vec::new(), 0);
        for difference in comparison.differences() {
            let (line, failure) = (difference.describe(), failures.get(difference.description));
            match (comparison.verdict(&difference, &state.baseline), failure) {
                (Verdict::Ignore, _) => {}
                (Verdict::Note, _) => notes.push(format!("note: {line}")),
                (_, Some(failure)) if options.skip_unsupported => notes.push(format!("unsupported: {failure}")),
                _ if options.accept_rights => notes.push(format!("accepted: {line}")),
                _ => {
                    let statements: Vec<String> = difference.statements().iter().map(|sql| summary(&sql.for_database(&database))).collect();
                    let advice = failure.cloned().unwrap_or_else(|| format!("to match, run in Meridian: {}", statements.join("; ")));
                    println!("differs: {line}; {advice}");
                    stops += 1;
                }
            }
        }
        if stops > 0 {
            println!("Roles, rights or settings differ, so the migration is not finished. Repair them, or add --accept-rights.");
        }
        Ok((stops == 0).then_some(notes))
    }

    /// Returns Meridian's error for each fact that it refuses.
    async fn repair_rights(&self, state: &mut State, database: &str) -> Result<BTreeMap<String, String>> {
        let (before, mut repaired, mut failures) =
            (Comparison::read(&self.source, &self.target, state).await?, BTreeSet::new(), BTreeMap::new());
        let mut differences = before.differences();
        differences.retain(|difference| matches!(before.verdict(difference, &state.baseline), Verdict::Repair));
        for difference in differences {
            let sql = difference.statements().iter().map(|statement| statement.for_database(database)).collect::<Vec<_>>().join("; ");
            match self.target.client.batch_execute(&sql).await {
                Ok(()) => {
                    println!("followed in Meridian: {}", summary(&sql));
                    repaired.insert(difference.description.to_owned());
                }
                Err(error) => _ = failures.insert(difference.description.to_owned(), format!("{}: {}", summary(&sql), explain(&error))),
            }
        }
        if !repaired.is_empty() {
            state.roles.extend(before.new_roles());
            self.record_rights(&repaired, state).await?;
        }
        Ok(failures)
    }

    /// Stores the baseline, after the facts in `set` were set.
    pub(super) async fn record_rights(&self, set: &BTreeSet<String>, state: &mut State) -> Result<()> {
        Comparison::read(&self.source, &self.target, state).await?.record(set, &mut state.baseline);
        self.store_state(state).await
    }
}
