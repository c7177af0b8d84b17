//! Sessions and their statements, cursors, locks and settings.

use std::collections::BTreeMap;

use super::Cx;
use super::cells::{Row, array, row};
use super::extras::{Activity, SettingInfo, SettingState, Tls};
use super::fixed;
use crate::catalog::object_locks::Lockable;
use crate::error::Result;
use crate::key_description::{describe_key, may_see_rows};
use crate::rights::predefined;
use crate::types::text_io::{Io, parse_text};
use crate::types::{DataType, Datum, NO_TYPMOD};
use crate::value::neutral_session;

/// The type of addresses.
const INET: DataType = DataType(869);

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    let time = |micros: Option<i64>| micros.map(Datum::TimestampTz);
    Some(match table {
        "pg_settings" => cx.extras.settings().iter().map(|s| setting(cx, s)).collect(),
        "pg_prepared_statements" => {
            let statement = |p: super::extras::PreparedStatement| {
                let types = array(DataType::REGTYPE, p.parameters.iter().copied());
                row![&p.name, &p.statement, time(p.prepared), types, p.from_sql, 0_i64, 0_i64]
            };
            cx.extras.prepared_statements(cx.session.backend_pid).into_iter().map(statement).collect()
        }
        "pg_cursors" => {
            let cursor = |c: super::extras::Cursor| row![&c.name, &c.statement, c.hold, c.binary, c.scroll, time(c.created)];
            cx.extras.cursors(cx.session.backend_pid).into_iter().map(cursor).collect()
        }
        _ => return None,
    })
}

/// `pg_locks`. A row is shown by its table and, as `virtualxid`, its key in words: there are no pages here.
pub(crate) async fn locks(cx: &Cx<'_>) -> Vec<Row> {
    let rights = cx.rights();
    let lock = |l: super::extras::Lock| {
        let found = l.key.as_ref().and_then(|key| describe_key(&cx.view.catalog, key));
        let relation = found.as_ref().map(|f| f.holder.id);
        let database = l.database.or(found.as_ref().map(|f| f.relation.database));
        let key = found.and_then(|f| {
            let text = f.text.moved_to(f.relation.id);
            Some(format!("{} {}", f.index, text.reveal(|table| may_see_rows(&rights, table) == Some(true))?))
        });
        let (class, object, form) = (l.object.map(|o| o.0), l.object.map(|o| o.1), l.object.map(|o| o.2));
        let pid = (l.pid != 0).then_some(l.pid);
        let whole = l.key.as_deref().and_then(|key| match Lockable::of(key) {
            Some(Lockable::Object(_, relation)) => Some(relation),
            _ => None,
        });
        let (relation, database) =
            (relation.or(whole), database.or(whole.and_then(|oid| Some(cx.view.catalog.relations.get(&oid)?.database))));
        row![l.locktype, database, relation, (), (), key, (), class, object, form, l.transaction, pid, l.mode, l.granted, false, ()]
    };
    cx.extras.locks().await.into_iter().map(lock).collect()
}

/// `pg_stat_activity`: the sessions of all nodes that answer. What one does is seen by those who have the privileges of its role or of `pg_read_all_stats`.
pub(crate) async fn sessions(cx: &Cx<'_>) -> Vec<Row> {
    let all = cx.extras.activity(cx.session.backend_pid).await;
    all.iter().map(|a| session(cx, a, is_seen(cx, a))).collect()
}

fn is_seen(cx: &Cx<'_>, session: &Activity) -> bool {
    let rights = cx.rights();
    rights.has(predefined::READ_ALL_STATS) || cx.view.catalog.role_named(&session.user).is_some_and(|role| rights.has(role.id))
}

/// `pg_stat_ssl`: the client connections whose details the role sees in `pg_stat_activity`.
pub(crate) async fn ssl(cx: &Cx<'_>) -> Result<Vec<Row>> {
    let sessions = cx.extras.activity(cx.session.backend_pid).await;
    let encryption: BTreeMap<i32, Option<Tls>> = cx.extras.encryption().await.into_iter().collect();
    let shown = sessions.iter().filter(|session| session.client_port.is_some() && is_seen(cx, session));
    shown.filter_map(|session| Some(connection(session.pid, encryption.get(&session.pid)?.as_ref()))).collect()
}

fn connection(pid: i32, tls: Option<&Tls>) -> Result<Row> {
    let Some(Tls { version, cipher, bits, client }) = tls else { return Ok(row![pid, false, (), (), (), (), (), ()]) };
    let Some((subject, serial, issuer)) = client else { return Ok(row![pid, true, version, cipher, *bits, (), (), ()]) };
    let serial = parse_text(DataType::NUMERIC, NO_TYPMOD, serial, Io::from(neutral_session()))?;
    Ok(row![pid, true, version, cipher, *bits, subject, serial, issuer])
}

/// `pg_stat_gssapi`: nobody comes by it.
pub(crate) async fn gssapi(cx: &Cx<'_>) -> Vec<Row> {
    cx.extras.activity(cx.session.backend_pid).await.iter().map(|a| row![a.pid, false, (), false]).collect()
}

fn session(cx: &Cx<'_>, a: &Activity, seen: bool) -> Row {
    let catalog = &cx.view.catalog;
    let database = catalog.database_named(&a.database).map(|d| d.id);
    let user = catalog.role_named(&a.user).map(|r| r.id);
    let time = |micros: Option<i64>| micros.filter(|_| seen).map(Datum::TimestampTz);
    let wait = a.wait.as_ref().filter(|_| seen);
    row![
        database,
        &a.database,
        a.pid,
        (),
        user,
        &a.user,
        &a.application,
        (seen && !a.client_address.is_empty()).then(|| fixed::value(INET, &a.client_address)),
        (),
        seen.then_some(a.client_port.unwrap_or(-1)),
        time(a.backend_start),
        time(a.xact_start),
        time(a.query_start),
        time(a.state_change),
        wait.map(|w| &w.0),
        wait.map(|w| &w.1),
        seen.then_some(&a.state),
        (),
        (),
        (),
        if seen { &a.query } else { "<insufficient privilege>" },
        seen.then_some("client backend")
    ]
}

fn setting(cx: &Cx<'_>, s: &SettingInfo) -> Row {
    let value = cx.session.settings.get(&s.name.to_ascii_lowercase()).map_or(s.default, String::as_str);
    let words = (!s.words.is_empty()).then(|| array(DataType::TEXT, s.words.iter().copied()));
    let state = cx.extras.setting_state(cx.session.backend_pid, s.name, value);
    let state = state.unwrap_or_else(|| SettingState { value: value.to_owned(), ..SettingState::default() });
    let (least, greatest) = state.bounds.unzip();
    row![
        s.name,
        state.value,
        s.unit,
        state.category,
        s.about,
        (),
        state.context,
        s.vartype,
        state.source,
        least,
        greatest,
        words,
        s.default,
        state.reset,
        (),
        (),
        false
    ]
}
