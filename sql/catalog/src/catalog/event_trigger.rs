//! Event triggers: functions that run around the schema changes of a database. They are stored in its descriptor.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::descriptor::Oid;
use super::objects::Kind;
use super::partition::parts;
use super::snapshot::CatalogSnapshot;
use super::trigger::TriggerFiring;
use super::uses::Use;

/// An event trigger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventTrigger {
    /// Its OID in `pg_event_trigger`.
    pub id: Oid,
    /// Its name, which is unique in the database.
    pub name: String,
    /// When it fires.
    pub event: DdlEvent,
    /// Its owner.
    pub owner: Oid,
    /// The routine that it calls.
    pub function: Oid,
    /// Under which values of `session_replication_role` it fires.
    pub firing: TriggerFiring,
    /// `WHEN TAG IN`, in upper case. Empty: it fires for all commands.
    pub tags: Vec<String>,
    /// `COMMENT ON`.
    pub comment: Option<String>,
}

/// A moment in a schema change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DdlEvent {
    /// Before the command.
    CommandStart,
    /// After it.
    CommandEnd,
    /// After it and before [`Self::CommandEnd`], if it has dropped something.
    SqlDrop,
    /// Before it rewrites a table.
    TableRewrite,
}

impl DdlEvent {
    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            DdlEvent::CommandStart => "ddl_command_start",
            DdlEvent::CommandEnd => "ddl_command_end",
            DdlEvent::SqlDrop => "sql_drop",
            DdlEvent::TableRewrite => "table_rewrite",
        }
    }

    /// The inverse of [`Self::name`].
    pub fn named(name: &str) -> Option<DdlEvent> {
        [Self::CommandStart, Self::CommandEnd, Self::SqlDrop, Self::TableRewrite].into_iter().find(|event| event.name() == name)
    }

    /// Whether commands with this tag have the event.
    pub fn occurs_in(self, tag: &str) -> bool {
        if self == DdlEvent::TableRewrite {
            return matches!(tag, "ALTER TABLE" | "ALTER TYPE" | "ALTER MATERIALIZED VIEW");
        }
        is_listed(OTHER_TAGS_WITH_EVENTS, tag) || object_of(tag).is_some_and(|object| is_listed(OBJECTS_WITH_EVENTS, object))
    }
}

/// The objects whose CREATE, ALTER and DROP have events.
const OBJECTS_WITH_EVENTS: &str = "ACCESS METHOD,AGGREGATE,CAST,COLLATION,CONSTRAINT,CONVERSION,DOMAIN,EXTENSION,FOREIGN DATA WRAPPER,\
    FOREIGN TABLE,FUNCTION,INDEX,LANGUAGE,MATERIALIZED VIEW,OPERATOR,OPERATOR CLASS,OPERATOR FAMILY,POLICY,PROCEDURE,PUBLICATION,ROUTINE,RULE,\
    SCHEMA,SEQUENCE,SERVER,STATISTICS,SUBSCRIPTION,TABLE,TEXT SEARCH CONFIGURATION,TEXT SEARCH DICTIONARY,TEXT SEARCH PARSER,\
    TEXT SEARCH TEMPLATE,TRANSFORM,TRIGGER,TYPE,USER MAPPING,VIEW";
const OTHER_TAGS_WITH_EVENTS: &str = "ALTER DEFAULT PRIVILEGES,ALTER LARGE OBJECT,COMMENT,CREATE TABLE AS,DROP OWNED,GRANT,\
    IMPORT FOREIGN SCHEMA,REFRESH MATERIALIZED VIEW,REINDEX,REVOKE,SECURITY LABEL,SELECT INTO";
const OBJECTS_WITHOUT_EVENTS: &str = "DATABASE,EVENT TRIGGER,ROLE,TABLESPACE";
const OTHER_TAGS_WITHOUT_EVENTS: &str = "ALTER SYSTEM,ANALYZE,BEGIN,CALL,CHECKPOINT,CLOSE,CLOSE CURSOR,CLOSE CURSOR ALL,CLUSTER,COMMIT,\
    COMMIT PREPARED,COPY,COPY FROM,DEALLOCATE,DEALLOCATE ALL,DECLARE CURSOR,DELETE,DISCARD,DISCARD ALL,DISCARD PLANS,DISCARD SEQUENCES,\
    DISCARD TEMP,DO,EXECUTE,EXPLAIN,FETCH,GRANT ROLE,INSERT,LISTEN,LOAD,LOCK TABLE,MERGE,MOVE,NOTIFY,PREPARE,PREPARE TRANSACTION,\
    REASSIGN OWNED,RELEASE,RESET,REVOKE ROLE,ROLLBACK,ROLLBACK PREPARED,SAVEPOINT,SELECT,SELECT FOR KEY SHARE,SELECT FOR NO KEY UPDATE,\
    SELECT FOR SHARE,SELECT FOR UPDATE,SET,SET CONSTRAINTS,SHOW,START TRANSACTION,TRUNCATE TABLE,UNLISTEN,UPDATE,VACUUM";

fn is_listed(list: &str, item: &str) -> bool {
    list.split(',').any(|listed| listed == item)
}

fn object_of(tag: &str) -> Option<&str> {
    ["CREATE ", "ALTER ", "DROP "].into_iter().find_map(|verb| tag.strip_prefix(verb))
}

/// Whether PostgreSQL has a command with this tag.
pub fn is_command_tag(tag: &str) -> bool {
    DdlEvent::CommandStart.occurs_in(tag)
        || is_listed(OTHER_TAGS_WITHOUT_EVENTS, tag)
        || object_of(tag).is_some_and(|object| is_listed(OBJECTS_WITHOUT_EVENTS, object))
}

impl EventTrigger {
    /// Whether it fires at this event of a command. `is_replica`: `session_replication_role` is `replica`.
    pub fn fires(&self, event: DdlEvent, tag: &str, is_replica: bool) -> bool {
        let is_enabled = match self.firing {
            TriggerFiring::Origin => !is_replica,
            TriggerFiring::Replica => is_replica,
            TriggerFiring::Always => true,
            TriggerFiring::Disabled => false,
        };
        is_enabled && self.event == event && (self.tags.is_empty() || self.tags.iter().any(|listed| listed == tag))
    }
}

impl CatalogSnapshot {
    /// The event triggers of a database, oldest first.
    pub fn event_triggers(&self, database: Oid) -> &[EventTrigger] {
        self.databases.get(&database).map_or(&[], |database| &database.event_triggers)
    }

    /// The OIDs of the objects that this session has changed since `before`. A partitioned table brings its partitions.
    pub fn changed_since(&self, before: &CatalogSnapshot) -> BTreeSet<Oid> {
        let mut changed = BTreeSet::new();
        for own in self.stored.own.iter().chain(&before.stored.own) {
            let Use::Object(kind, oid) = own else { continue };
            let is_same = match kind {
                Kind::Relation => self.relations.get(oid) == before.relations.get(oid),
                Kind::Type => self.types.get(oid) == before.types.get(oid),
                Kind::Routines => self.routines.get(oid) == before.routines.get(oid),
                _ => false,
            };
            if is_same {
                continue;
            }
            changed.insert(*oid);
            for catalog in [before, self] {
                let partitioned = catalog.relations.get(oid).and_then(|relation| relation.partitioned.as_ref());
                changed.extend(partitioned.into_iter().flat_map(|table| parts(&table.division)).map(|part| part.relation));
                changed.extend(catalog.routines.get(oid).into_iter().flat_map(|group| &group.routines).map(|routine| routine.id));
            }
        }
        changed
    }
}
