//! A conflict in words: an error that the layer below could name only by bytes gets its table, key, column and the other transaction, and a hint
//! how to avoid it.

use meridian_storage::key::TABLE_PREFIX;
use meridian_txn::api::{KvError, RetryCause, who};

use crate::catalog::colocation::ordinary_key;
use crate::catalog::descriptor::{RelationDescriptor, TableDescriptor};
use crate::catalog::objects::Kind;
use crate::catalog::postgres_micros;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::described_there;
use crate::error::{RowValues, SqlError, SqlState};
use crate::exec::dml::describe::{describe_key, unique_violation_of};
use crate::types::{DataType, Datum};
use crate::value;

/// Names what a KV error is about, in words for a developer. An error that has been explained stays as it is.
pub(super) fn explain(error: SqlError, catalog: &CatalogSnapshot) -> SqlError {
    if error.more.as_ref().is_some_and(|m| m.detail.is_some() || m.row_detail.is_some()) {
        return error;
    }
    match error.kv().cloned() {
        Some(KvError::KeyExists { key }) => unique_violation_of(catalog, &key),
        Some(KvError::Retry { cause, key, columns, other }) => {
            let place = Place::find(catalog, &key, &columns);
            let definition = described_there(&key).filter(|(kind, _)| *kind == Kind::Relation);
            let by = other.map_or_else(String::new, |attempt| {
                let (node, began) = who(attempt);
                let at = postgres_micros(began);
                let at = value::to_text(&Datum::TimestampTz(at), DataType::TIMESTAMPTZ, value::neutral_session());
                format!(" by transaction {:032x} of node {}, which began at {at}", attempt.0, node.0)
            });
            // PostgreSQL's words for the two cases that it knows.
            let message = match cause {
                RetryCause::ReadChanged => "could not serialize access due to read/write dependencies among transactions",
                _ => "could not serialize access due to concurrent update",
            };
            let out = SqlError::new(SqlState::SERIALIZATION_FAILURE, message)
                .hint(format!("The transaction might succeed if retried. {}", advice(cause)));
            let mut out = match (&place, definition.and_then(|(_, oid)| catalog.relations.get(&oid))) {
                (Some(place), _) => place.describe_in(out, |row| format!("{}{by}.", what_changed(cause, row))),
                (None, Some(relation)) => {
                    out.detail(format!("The definition of \"{}\", which this transaction had used, was changed{by}.", relation.name))
                }
                (None, None) => out.detail(format!("{cause}{by}.")),
            };
            if let Some(place) = place {
                out = out.table("", place.relation.name.clone());
                if let [column] = &place.columns[..] {
                    out.fields().column = Some(column.clone());
                }
            }
            let more = out.fields();
            (more.schema, more.kv) = (None, error.kv().cloned());
            out
        }
        Some(KvError::Deadlock { detail, key }) => {
            let error = error.hint("Transactions that lock the same rows in the same order do not deadlock.");
            let sentence = |object: &str| format!("{detail}. This one waited for {object}.");
            match Place::find(catalog, &key, &[]) {
                Some(place) => place.describe_in(error, |row| format!("{detail}. {row} is what this one waited for.")),
                None => error.detail(
                    super::isolation::locking::describe(catalog, &key).map_or_else(|| format!("{detail}."), |object| sentence(&object)),
                ),
            }
        }
        _ => error,
    }
}

fn what_changed(cause: RetryCause, row: &str) -> String {
    match cause {
        RetryCause::ReadChanged => format!("{row}, which this transaction had read, was changed"),
        RetryCause::WriteConflict => format!("{row}, which this transaction changes, was changed"),
        RetryCause::ChangedBeforeLock => format!("{row} was changed after this transaction had read it and before it had its lock"),
        _ => format!("{row}: {cause}"),
    }
}

fn advice(cause: RetryCause) -> &'static str {
    match cause {
        RetryCause::ReadChanged | RetryCause::ChangedBeforeLock => {
            "To avoid the conflict, lock what will be changed when it is read (SELECT … FOR UPDATE), read only what is needed, or use READ COMMITTED (ALTER DATABASE name SET default_transaction_isolation = 'read committed')."
        }
        RetryCause::WriteConflict => {
            "To avoid the conflict, lock the row before it is read for the first time (SELECT … FOR UPDATE), or use READ COMMITTED (ALTER DATABASE name SET default_transaction_isolation = 'read committed')."
        }
        RetryCause::TooManyReads => "To avoid the conflict, read less in one transaction that writes, or lock first what it changes.",
        RetryCause::RangeSplit => "Ranges are split rarely; there is nothing to avoid.",
        RetryCause::PushedTooOften => {
            "To avoid the conflict, write the rows that others read all the time in short transactions of their own."
        }
        RetryCause::LockLost => "The node that kept the lock failed, or could not reach the node that ran the transaction.",
        RetryCause::TakenForDead | RetryCause::Ended => "The node that ran it could not be heard for a while.",
    }
}

/// What a key is.
struct Place<'c> {
    relation: &'c RelationDescriptor,
    index: String,
    /// `(a)=(1)`; `None`: a whole scan.
    key: Option<RowValues>,
    columns: Vec<String>,
}

impl<'c> Place<'c> {
    fn find(catalog: &'c CatalogSnapshot, key: &[u8], columns: &[u32]) -> Option<Self> {
        let names = |table: &TableDescriptor| columns.iter().filter_map(|id| table.column(*id)).map(|c| c.name.clone()).collect();
        if let Some(found) = describe_key(catalog, key) {
            let columns = found.relation.table().map(names).unwrap_or_default();
            return Some(Place {
                relation: found.relation,
                index: found.index.to_owned(),
                key: Some(found.text.moved_to(found.relation.id)),
                columns,
            });
        }
        // The beginning of a scan: a prefix of a key.
        let rest = ordinary_key(key).strip_prefix(&[TABLE_PREFIX])?;
        let word = |at: usize| Some(u32::from_be_bytes(rest.get(at..at + 4)?.try_into().ok()?));
        let (storage, index) = (word(0)?, word(4)?);
        let relation = catalog.relations.values().find(|r| r.table().is_some_and(|t| t.storage_id == storage))?;
        let table = relation.table()?;
        let index = table.all_indexes().find(|i| i.id == index)?.name.clone();
        Some(Place { relation, index, key: None, columns: names(table) })
    }

    /// Gives `error` a `DETAIL` about this place, with the key for those who may see it.
    fn describe_in(&self, error: SqlError, sentence: impl Fn(&str) -> String) -> SqlError {
        match self.key.clone() {
            Some(key) => {
                error.detail(sentence(&self.words("a row"))).row_detail(key.map(|key| sentence(&self.words(&format!("row {key}")))))
            }
            None => error.detail(sentence(&self.words("a range of rows"))),
        }
    }

    fn words(&self, row: &str) -> String {
        let columns = match &self.columns[..] {
            [] => String::new(),
            [one] => format!("Column \"{one}\" of "),
            many => format!("One of the columns {} of ", many.iter().map(|c| format!("\"{c}\"")).collect::<Vec<_>>().join(", ")),
        };
        let (first, rest) = row.split_at(usize::from(columns.is_empty()));
        let row = first.to_uppercase() + rest;
        format!("{columns}{row} of table \"{}\" (index \"{}\")", self.relation.name, self.index)
    }
}
