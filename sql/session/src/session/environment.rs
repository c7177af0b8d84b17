//! What the execution of every statement of a session is lent: settings as functions see them, randomness, sequences.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_clock::Rng;
use parking_lot::Mutex;

use super::Session;
use super::api::SessionStart;
use super::database::Database;
use super::functions::SessionFunctions;
use super::settings::{Settings, SocketSettings, identifier_list};
use crate::cancel::CancelToken;
use crate::catalog::descriptor::Oid;
use crate::catalog::kv_micros;
use crate::catalog::locality::local_reads::{self, LocalReads};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::uses;
use crate::encoding::ClientEncoding;
use crate::exec::TableExpressions;
use crate::exec::sequence::Sequences;
use crate::functions::SessionView;
use crate::system_catalog::Lookup;
use crate::types::own::Seen;

/// A catalog as statements of one session see it.
#[derive(Clone)]
pub(crate) struct Names {
    /// The version of the catalog.
    pub version: u64,
    /// The version of the newer catalog that answers questions about privileges.
    pub present: Option<u64>,
    /// Names of its objects, for functions and `reg…` types.
    pub lookup: Arc<Lookup>,
    /// The binder, as foreign key actions and COPY use it.
    pub expressions: Arc<dyn TableExpressions>,
}

/// The lent things.
pub(crate) struct Environment {
    /// Settings.
    pub settings: Settings,
    /// The same, as functions and value input see them; made anew when a setting changes.
    pub view: Arc<SessionView>,
    /// The values that had been set when it was made.
    pub(super) viewed: super::settings::Values,
    /// The modes of the open or the last transaction, as the view has them.
    pub(super) modes: ShownModes,
    /// The database's `local_reads`, in the last catalog that the session has used.
    pub(super) local_reads: LocalReads,
    /// The version of that catalog.
    pub(super) followed_catalog: u64,
    /// What plans depend on besides text and catalog.
    pub plan_environment: Arc<str>,
    /// Cached sequence values.
    pub sequences: Sequences,
    /// Randomness.
    pub rng: Rng,
    /// Current role.
    pub role: Oid,
    /// Functions that act on the session.
    pub functions: SessionFunctions,
    /// `statement_timestamp()`.
    pub statement_micros: i64,
    pub(super) database: String,
    /// The database that the client is connected to.
    pub(super) connected: Oid,
    /// An earlier database of the same name, while a transaction in the past reads it.
    pub(super) former: Option<Oid>,
    /// The table, if this is the session of a row TTL job.
    pub(super) ttl_table: Option<Oid>,
    /// The last snapshot that `SET TRANSACTION SNAPSHOT` was given as a time.
    pub(super) snapshot_time: Option<meridian_clock::Timestamp>,
    pub(super) pid: i32,
    /// Procedural blocks that run within each other.
    pub blocks: usize,
    /// Calls of routines.
    pub routines: super::routine::Routines,
    /// The query string that runs has several statements.
    pub several_statements: bool,
    /// The schema of the session's temporary objects: relations are looked for there first.
    pub temporary_schema: Option<String>,
    /// The catalog under these settings, kept while the catalog stands.
    pub names: Mutex<Option<Names>>,
    /// The same for whoever meets a type that a user has made.
    pub types: Seen,
    /// `transaction_timeout`; `None`: off.
    pub(super) transaction_timeout: Option<std::time::Duration>,
    pub(super) encoding: Arc<ClientEncoding>,
    pub(super) told: ReportedSettings,
}

/// The values of `transaction_isolation`, `transaction_read_only` and `transaction_deferrable`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct ShownModes {
    pub level: &'static str,
    pub read_only: bool,
    pub deferrable: bool,
}

impl ShownModes {
    fn write_to(self, settings: &mut BTreeMap<String, String>) {
        let switch = |is_on: bool| if is_on { "on" } else { "off" };
        let modes = [
            ("transaction_isolation", self.level),
            ("transaction_read_only", switch(self.read_only)),
            ("transaction_deferrable", switch(self.deferrable)),
        ];
        for (name, value) in modes {
            if let Some(shown) = settings.get_mut(name) {
                value.clone_into(shown);
            }
        }
    }
}

/// The reported settings as the client knows them, and of which revision that is.
#[derive(Default)]
pub(super) struct ReportedSettings {
    revision: u64,
    parameters: Vec<(String, String)>,
}

impl Environment {
    /// The environment of a new session.
    pub fn new(db: &Arc<Database>, cancel: CancelToken, mut settings: Settings, start: &SessionStart, pid: i32, database: Oid) -> Self {
        for (name, value) in &start.facts {
            settings.force(name, value);
        }
        settings.force("cron.database_name", &start.database);
        let role = settings.identity().current().id;
        let ready = settings.ready();
        let modes = ShownModes { level: ready.isolation, read_only: ready.read_only, deferrable: ready.deferrable };
        let mut env = Environment {
            view: Arc::new(SessionView { client: start.client.clone(), ..view(&settings, &start.database, pid) }),
            viewed: Default::default(),
            modes,
            local_reads: LocalReads::Off,
            followed_catalog: 0,
            plan_environment: Arc::from(""),
            settings,
            sequences: Sequences::default(),
            rng: db.new_generator("session"),
            functions: SessionFunctions::new(db, cancel, pid, role, database),
            role,
            statement_micros: 0,
            database: start.database.clone(),
            connected: database,
            former: None,
            ttl_table: None,
            snapshot_time: None,
            pid,
            blocks: 0,
            routines: Default::default(),
            several_statements: false,
            temporary_schema: None,
            names: Mutex::default(),
            types: Seen::default(),
            transaction_timeout: None,
            encoding: Arc::default(),
            told: ReportedSettings::default(),
        };
        env.refresh();
        env
    }

    /// A transaction has begun with these modes, or has changed them.
    pub(super) fn show_modes(&mut self, modes: ShownModes) {
        if std::mem::replace(&mut self.modes, modes) != modes {
            self.refresh();
        }
    }

    /// Takes the database's `local_reads` from `catalog`.
    pub(super) fn follow_local_reads(&mut self, catalog: &CatalogSnapshot) {
        if std::mem::replace(&mut self.followed_catalog, catalog.version) == catalog.version {
            return;
        }
        let mode = uses::unnoted(|| catalog.databases.get(&self.connected)).map_or(LocalReads::Off, |database| database.local_reads);
        if std::mem::replace(&mut self.local_reads, mode) != mode {
            self.refresh();
        }
    }

    /// After a setting has changed.
    pub fn refresh(&mut self) {
        // A rollback restores the settings, and this one is not the session's to restore.
        let mode = local_reads::name_of(self.local_reads);
        if self.settings.get(local_reads::SETTING).is_ok_and(|shown| shown != mode) {
            self.settings.force(local_reads::SETTING, mode);
        }
        // It holds the view.
        *self.names.lock() = None;
        let mut view = view(&self.settings, &self.database, self.pid);
        (view.client, view.seeded) = (self.view.client.clone(), self.view.seeded.clone());
        view.ctid_handles = self.view.ctid_handles.clone();
        view.settings = match Arc::get_mut(&mut self.view) {
            Some(last) => std::mem::take(&mut last.settings),
            None => self.view.settings.clone(),
        };
        self.settings.bring_up_to_date(&mut view.settings, &mut self.viewed);
        self.modes.write_to(&mut view.settings);
        view.settings.extend(self.ttl_table.map(|table| (crate::ttl_expression::JOB_SETTING.to_owned(), table.to_string())));
        self.role = self.settings.identity().current().id;
        self.functions.role = self.role;
        self.functions.settings.lock().clone_from(&self.settings);
        if let Some(schema) = &self.temporary_schema {
            match view.search_path.iter_mut().find(|name| *name == "pg_temp") {
                Some(named) => named.clone_from(schema),
                None => view.search_path.insert(0, schema.clone()),
            }
        }
        self.plan_environment = Arc::from(format!(
            "{}\0{}\0{}\0{}\0{:?}\0{}\0{}\0{}\0{}\0{}\0{}\0{}\0{:?}\0{}\0{}",
            view.database,
            self.former.unwrap_or(self.connected),
            self.role,
            view.user,
            (&view.search_path, crate::plan::bind::is_restoring(&view)),
            view.timezone,
            view.datestyle,
            view.intervalstyle,
            view.extra_float_digits,
            view.bytea_escape,
            self.settings.get("row_security").unwrap_or_default(),
            view.settings.get("enable_indexscan").map_or("on", String::as_str),
            view.release(),
            self.ttl_table.unwrap_or(0),
            view.settings.get("restrict_nonsystem_relation_kind").map_or("", String::as_str)
        ));
        self.types.set_release(view.release());
        self.view = Arc::new(view);
        self.functions.lock_timeout = self.settings.ready().lock_timeout;
        self.transaction_timeout = self.settings.transaction_timeout();
        self.functions.statistics.reporting = self.settings.reporting();
        self.encoding.set(self.settings.ready().encoding);
    }

    /// The clock in PostgreSQL's microseconds.
    pub fn now_micros(&self, db: &Database) -> i64 {
        clock_micros(db)
    }
}

/// What the connection asks and follows.
impl Session {
    /// `pg_backend_pid()`.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Whether it is an administrator's.
    pub fn is_superuser(&self) -> bool {
        self.env.settings.get("is_superuser").is_ok_and(|value| value == "on")
    }

    /// The encoding of the client's text, whatever becomes of it.
    pub fn client_encoding(&self) -> Arc<ClientEncoding> {
        self.env.encoding.clone()
    }

    /// How the client's socket is looked after.
    pub fn socket_settings(&self) -> &SocketSettings {
        &self.env.settings.ready().socket
    }

    /// Reported settings whose values the client does not know yet (ParameterStatus): at first all. Whatever changed them, a SET, a function, a
    /// rollback.
    pub fn untold_parameters(&mut self) -> Vec<(String, String)> {
        let (settings, told) = (&self.env.settings, &mut self.env.told);
        if settings.revision() == told.revision {
            return vec![];
        }
        told.revision = settings.revision();
        let known = std::mem::replace(&mut told.parameters, settings.reported());
        told.parameters.iter().filter(|parameter| !known.contains(parameter)).cloned().collect()
    }
}

/// The clock in PostgreSQL's microseconds.
pub(super) fn clock_micros(db: &Database) -> i64 {
    kv_micros(&db.kv)
}

/// What functions see, but for the table of all settings.
pub(super) fn view(settings: &Settings, database: &str, pid: i32) -> SessionView {
    let get = |name: &str| settings.get(name).unwrap_or_default();
    let user = &settings.identity().current().name;
    SessionView {
        user: user.to_string(),
        session_user: settings.identity().session().name.to_string(),
        database: database.to_owned(),
        search_path: search_path(&get("search_path"), user),
        timezone: get("TimeZone"),
        datestyle: get("DateStyle"),
        intervalstyle: get("IntervalStyle"),
        extra_float_digits: get("extra_float_digits").parse().unwrap_or(1),
        bytea_escape: get("bytea_output") == "escape",
        backend_pid: pid,
        settings: BTreeMap::new(),
        seeded: Default::default(),
        ctid_handles: Default::default(),
        client: String::new(),
    }
}

/// The effective search path: `pg_catalog` first unless it is named, `$user` replaced.
fn search_path(setting: &str, user: &str) -> Vec<String> {
    let mut path: Vec<String> = vec![];
    for name in identifier_list(setting).unwrap_or_default() {
        let name = if name == "$user" { user.to_owned() } else { name };
        if !name.is_empty() && !path.contains(&name) {
            path.push(name);
        }
    }
    if !path.iter().any(|s| s == "pg_catalog") {
        path.insert(0, "pg_catalog".into());
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_paths_are_split_as_postgresql_splits_them() {
        assert_eq!(search_path("\"$user\", public", "root"), ["pg_catalog", "root", "public"]);
        assert_eq!(search_path("A, \"B c\",pg_catalog", "root"), ["a", "B c", "pg_catalog"]);
        assert_eq!(search_path("", "root"), ["pg_catalog"]);
    }
}
