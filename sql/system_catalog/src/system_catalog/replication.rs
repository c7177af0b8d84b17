//! Publications, subscriptions and replication slots.

use std::collections::{BTreeMap, BTreeSet};

use meridian_sql_catalog::row_filter;

use super::Cx;
use super::cells::{Cell, Row, array, row, vector};
use super::identities::CatalogObject;
use super::view::View;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::replication::state::{SlotStatus, SubscriptionStatus};
use crate::catalog::replication::{Definitions, Publication, PublishedTable, Subscription, all_subscriptions, published_tables};
use crate::error::Result;
use crate::types::other::Other;
use crate::types::{DataType, Datum};
use crate::value::hash_row;

/// A value of type `pg_lsn`.
pub fn lsn(position: u64) -> Datum {
    Other::Lsn(position).into()
}

/// Rows of a table of this topic.
pub(super) async fn rows(cx: &Cx<'_>, table: &str) -> Result<Option<Vec<Row>>> {
    Ok(Some(match table {
        "pg_publication" | "pg_publication_rel" | "pg_publication_namespace" | "pg_publication_tables" => {
            let mut rows = vec![];
            for publication in &Definitions::in_database(&cx.view.catalog, cx.view.database).publications {
                rows.extend(cx.view.publication_rows(table, publication)?);
            }
            rows
        }
        "pg_subscription" | "pg_subscription_rel" | "pg_stat_subscription" | "pg_stat_subscription_stats" => {
            let mut rows = vec![];
            for (database, subscription) in all_subscriptions(&cx.view.catalog) {
                let status = cx.extras.subscription_status(subscription.id).await?;
                rows.extend(subscription_rows(cx, table, database, &subscription, &status));
            }
            rows
        }
        "pg_replication_slots" => cx.extras.replication_slots(&cx.view.catalog).await?.iter().map(|status| slot_row(cx, status)).collect(),
        "pg_stat_replication" => sender_rows(cx).await?,
        _ => return Ok(None),
    }))
}

/// A member of a publication has no OID of its own. This one lies above those that are assigned.
fn member_oid(publication: &Publication, member: Oid) -> Oid {
    hash_row(&[Datum::Oid(publication.id), Datum::Oid(member)], 0) as u32 | 1 << 31
}

/// A column list as `int2vector`, without dropped columns.
fn attnums(relation: &RelationDescriptor, list: Option<&Vec<u32>>) -> Option<Datum> {
    let columns = crate::rights::check::columns(relation).iter().filter(|column| list.is_some_and(|list| list.contains(&column.id)));
    let mut numbers: Vec<i16> = columns.map(|column| relation.attnum(column.id) as i16).collect();
    numbers.sort_unstable();
    list.map(|_| vector(DataType::INT2, numbers))
}

impl View {
    /// The database's publications with their members, and its subscriptions.
    pub(super) fn replication_objects(&self) -> Vec<CatalogObject> {
        let all = Definitions::in_database(&self.catalog, self.database);
        let subscriptions = all.subscriptions.iter();
        let mut objects: Vec<_> =
            subscriptions.map(|own| CatalogObject::new("pg_subscription", own.id, "subscription", &own.name)).collect();
        for publication in &all.publications {
            let Publication { id, name, .. } = publication;
            objects.push(CatalogObject::new("pg_publication", *id, "publication", name));
            for table in publication.tables.keys().filter_map(|table| self.catalog.relations.get(table)) {
                let member = CatalogObject::new("pg_class", table.id, "table", &table.name).in_schema(self, table.schema);
                objects.push(member.membership("pg_publication_rel", member_oid(publication, table.id), "publication relation", name));
            }
            for schema in publication.schemas.iter().filter_map(|schema| self.catalog.schemas.get(schema)) {
                let (member, oid) =
                    (CatalogObject::new("pg_namespace", schema.id, "schema", &schema.name), member_oid(publication, schema.id));
                objects.push(member.membership("pg_publication_namespace", oid, "publication namespace", name));
            }
        }
        objects
    }

    fn publication_rows(&self, table: &str, publication: &Publication) -> Result<Vec<Row>> {
        let Publication { id, name, operations: of, .. } = publication;
        Ok(match table {
            "pg_publication" => {
                let (owner, all, via_root) = (publication.owner, publication.has_all_tables, publication.is_via_root);
                vec![row![*id, name, owner, all, of.insert, of.update, of.delete, of.truncate, via_root]]
            }
            "pg_publication_namespace" => {
                let schemas = publication.schemas.iter().filter(|schema| self.catalog.schemas.contains_key(schema));
                schemas.map(|schema| row![member_oid(publication, *schema), *id, *schema]).collect()
            }
            "pg_publication_rel" => {
                let tables =
                    publication.tables.iter().filter_map(|(table, list)| Some((self.catalog.relations.get(table)?, list.as_ref())));
                let rows = tables.map(|(table, list)| {
                    let filter = self.row_filter(table, publication.row_filters.get(&table.id))?;
                    Ok(row![member_oid(publication, table.id), *id, table.id, filter, attnums(table, list)])
                });
                rows.collect::<Result<_>>()?
            }
            _ => {
                let shown = |table: PublishedTable| {
                    let columns = array(DataType::NAME, table.columns().map(|column| &column.name));
                    let filter = self.row_filter(&table.holder, table.row_filter.as_ref())?;
                    Ok(row![name, self.schema_name(table.shown_as.schema), &table.shown_as.name, columns, filter])
                };
                self.shown_tables(publication)?.map(shown).collect::<Result<_>>()?
            }
        })
    }

    /// A stored row filter as PostgreSQL prints it.
    fn row_filter(&self, table: &RelationDescriptor, stored: Option<&String>) -> Result<Option<String>> {
        let columns = crate::rights::check::columns(table);
        let pinned = stored.map(|stored| row_filter::with_names(stored, columns)).transpose()?;
        Ok(pinned.map(|pinned| self.print(columns, false, |printer| printer.expression(&pinned))))
    }

    /// One for each relation that subscribers see.
    fn shown_tables(&self, publication: &Publication) -> Result<impl Iterator<Item = PublishedTable>> {
        let tables = published_tables(&self.catalog, self.database, &[publication])?;
        Ok(tables.into_iter().map(|table| (table.shown_as.id, table)).collect::<BTreeMap<_, _>>().into_values())
    }

    /// The rows of `pg_get_publication_tables`, as an array of records.
    pub(super) fn publication_tables(&self, name: &str) -> Result<Datum> {
        let definitions = Definitions::in_database(&self.catalog, self.database);
        let record = |table: PublishedTable| {
            let filter = self.row_filter(&table.holder, table.row_filter.as_ref())?;
            let fields: Row = row![table.shown_as.id, attnums(&table.shown_as, table.column_list.as_ref()), filter];
            Ok(Datum::Record(fields.into()))
        };
        Ok(array(DataType::RECORD, self.shown_tables(definitions.publication(name)?)?.map(record).collect::<Result<Vec<_>>>()?))
    }

    /// The same in the form of release 18. It always lists the columns, and leaves out a partition whose ancestor is listed too.
    pub(super) fn tables_of_publications(&self, names: &[Datum]) -> Result<Datum> {
        let (definitions, mut all) = (Definitions::in_database(&self.catalog, self.database), Vec::new());
        for name in names {
            let publication = definitions.publication(name.as_str().unwrap_or_default())?;
            all.extend(self.shown_tables(publication)?.map(|table| (publication.id, table)));
        }
        let listed: BTreeSet<Oid> = all.iter().map(|(_, table)| table.shown_as.id).collect();
        all.retain(|(_, table)| {
            !table.lineage(&self.catalog).skip_while(|id| *id != table.shown_as.id).skip(1).any(|id| listed.contains(&id))
        });
        let record = |(publication, table): (Oid, PublishedTable)| {
            let mut numbers: Vec<i16> = table.columns().map(|column| table.shown_as.attnum(column.id) as i16).collect();
            numbers.sort_unstable();
            let filter = self.row_filter(&table.holder, table.row_filter.as_ref())?;
            let fields: Row = row![publication, table.shown_as.id, (!numbers.is_empty()).then(|| vector(DataType::INT2, numbers)), filter];
            Ok(Datum::Record(fields.into()))
        };
        Ok(array(DataType::RECORD, all.into_iter().map(record).collect::<Result<Vec<_>>>()?))
    }
}

fn subscription_rows(cx: &Cx<'_>, table: &str, database: Oid, subscription: &Subscription, status: &SubscriptionStatus) -> Vec<Row> {
    let Subscription { id, name, owner, is_enabled, disables_on_error, slot, .. } = subscription;
    let position = status.position.filter(|position| position.applied > 0);
    match table {
        "pg_subscription" => {
            let skip = subscription.skip.filter(|skip| position.is_none_or(|position| position.applied <= *skip)).unwrap_or(0);
            let connection = if cx.rights().is_superuser() { &subscription.shown_connection[..] } else { "" };
            let publications = array(DataType::TEXT, &subscription.publications);
            let mut row = row![*id, database, lsn(skip), name, *owner, *is_enabled, false, false, 'd', *disables_on_error];
            row.extend(row![connection, slot.as_ref(), "on", publications]);
            vec![row]
        }
        "pg_subscription_rel" => {
            let tables =
                status.tables.iter().filter(|(table, _)| database == cx.view.database && cx.view.catalog.relations.contains_key(table));
            let shown = |(table, from): (&Oid, &Option<u64>)| {
                row![*id, *table, if from.is_some() { 'r' } else { 'i' }, from.filter(|from| *from > 0).map(lsn)]
            };
            tables.map(shown).collect()
        }
        "pg_stat_subscription" => {
            let (applied, time) = (position.map(|at| lsn(at.applied)), position.map(|at| Datum::TimestampTz(at.committed_micros)));
            vec![row![*id, name, status.pid, (), applied.clone(), (), (), applied, time]]
        }
        _ => vec![row![*id, name, status.failures.applying, status.failures.copying, ()]],
    }
}

fn slot_row(cx: &Cx<'_>, status: &SlotStatus) -> Row {
    let SlotStatus { name, slot, pid, is_lost, .. } = status;
    let database = cx.view.catalog.databases.get(&slot.database).map(|database| &database.name);
    let mut row = row![name, "pgoutput", "logical", slot.database, database, false, pid.is_some(), *pid, (), ()];
    row.extend(row![
        (!is_lost).then(|| lsn(status.restart)),
        lsn(slot.confirmed),
        if *is_lost { "lost" } else { "reserved" },
        status.bytes_left,
        false
    ]);
    row
}

/// The sessions that stream from slots. A consumer's confirmed position stands for the three that PostgreSQL tells apart.
async fn sender_rows(cx: &Cx<'_>) -> Result<Vec<Row>> {
    let slots = cx.extras.replication_slots(&cx.view.catalog).await?;
    if slots.iter().all(|status| status.pid.is_none()) {
        return Ok(vec![]);
    }
    let sessions = cx.extras.activity(cx.session.backend_pid).await;
    let sender = |status: &SlotStatus| {
        let session = sessions.iter().find(|session| Some(session.pid) == status.pid)?;
        let (role, confirmed) = (cx.view.catalog.role_named(&session.user).map(|role| role.id), lsn(status.slot.confirmed));
        let started = session.backend_start.map(Datum::TimestampTz).datum();
        let mut row = row![session.pid, role, &session.user, &session.application, (), (), (), started, (), "streaming", ()];
        row.extend(row![confirmed.clone(), confirmed.clone(), confirmed, (), (), (), 0, "async", ()]);
        Some(row)
    };
    Ok(slots.iter().filter_map(sender).collect())
}
