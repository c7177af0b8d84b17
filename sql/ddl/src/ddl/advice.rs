//! Carries out what has no effect: says so, and keeps it for dumps.

use super::DdlRun;
use super::constraint::undefined_column;
use super::storage::check_column_options;
use crate::analyze_options::distinct_option;
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{Advice, Identifying, Kept};
use crate::types::{DataType, format_type};

/// Values that are remembered of a column at most.
const STATISTICS_MAX: u16 = 10_000;
/// Ways to store a value, and their letters in `attstorage`.
const STORAGES: [(&str, char); 4] = [("plain", 'p'), ("external", 'e'), ("extended", 'x'), ("main", 'm')];

impl DdlRun<'_> {
    /// Advice about a relation.
    pub(super) fn advise(&mut self, id: Oid, advice: &Advice) -> Result<()> {
        let mut relation = self.current(id)?;
        // The indexes of a partition are its table's.
        let whole = relation.partition.is_none();
        match &advice.kept {
            Kept::Cluster(index) if whole => cluster(&mut relation, index.as_deref())?,
            Kept::ReplicaIdentity(by) if whole || !matches!(by, Identifying::Index(_)) => self.identify(&mut relation, by)?,
            _ => {
                self.no_effect(&advice.words);
                return Ok(());
            }
        }
        self.changes.put_relation(relation);
        if !matches!(advice.kept, Kept::ReplicaIdentity(_)) {
            self.no_effect(&advice.words);
        }
        Ok(())
    }

    /// Advice about a column, and about the same one of those that inherit it.
    pub(super) fn advise_column(&mut self, id: Oid, name: &str, advice: &Advice) -> Result<()> {
        if matches!(advice.kept, Kept::Options(_) | Kept::ResetOptions(_)) {
            return self.set_column_options(id, name, advice);
        }
        let follows = matches!(advice.kept, Kept::Storage(_)) && !self.only;
        let heirs = if follows { [self.heirs_below(id), self.partitions_below(id)?].concat() } else { vec![] };
        for relation in std::iter::once(id).chain(heirs) {
            self.change_column(relation, name, |column| note(column, &advice.kept))?;
        }
        self.no_effect(&advice.words);
        Ok(())
    }

    /// `SET (n_distinct = …)` and `RESET (…)` of a column.
    fn set_column_options(&mut self, id: Oid, name: &str, advice: &Advice) -> Result<()> {
        let relation = self.current(id)?;
        if relation.table().is_none() && relation.partition.is_none() {
            return Err(super::alter::not_a_table(&relation.name));
        }
        let (added, removed) = match &advice.kept {
            Kept::Options(options) => (&options[..], &[][..]),
            Kept::ResetOptions(names) => (&[][..], &names[..]),
            _ => return Ok(()),
        };
        self.change_column(id, name, |column| {
            check_column_options(added)?;
            column.options.retain(|(name, _)| !removed.contains(name) && added.iter().all(|(other, _)| other != name));
            column.options.extend(added.iter().cloned());
            Ok(())
        })?;
        // ANALYZE reads a partition as a part of its table.
        let is_used = |option: &str| relation.partition.is_none() && option == distinct_option(&relation);
        for (option, _) in added.iter().filter(|(option, _)| !is_used(option)) {
            self.no_effect(&format!("option \"{option}\" of this column"));
        }
        Ok(())
    }

    /// `SET STATISTICS` of a column, which also applies to the partitions below the relation.
    pub(super) fn set_statistics(&mut self, id: Oid, name: &str, target: i64) -> Result<()> {
        let target = self.statistics_target(target)?;
        let partitions = if self.only { vec![] } else { self.partitions_below(id)? };
        for relation in std::iter::once(id).chain(partitions) {
            self.change_column(relation, name, |column| {
                column.statistics_target = target;
                Ok(())
            })?;
        }
        Ok(())
    }

    fn change_column(&mut self, id: Oid, name: &str, change: impl FnOnce(&mut ColumnDescriptor) -> Result<()>) -> Result<()> {
        let mut relation = self.current(id)?;
        let columns = match &mut relation.kind {
            RelationKind::Table(table) => &mut table.columns,
            RelationKind::View(view) => &mut view.columns,
            RelationKind::Sequence(_) => return Ok(()),
        };
        let Some(column) = columns.iter_mut().find(|c| c.name == name && c.has_name()) else {
            return Err(undefined_column(name, &relation.name));
        };
        change(column)?;
        self.changes.put_relation(relation);
        Ok(())
    }

    /// `ALTER INDEX … ALTER COLUMN n SET STATISTICS`: only expressions have statistics of their own.
    pub(super) fn advise_index(&mut self, table: Oid, name: &str, advice: &Advice) -> Result<()> {
        let Kept::Statistics(number, target) = advice.kept else {
            self.no_effect(&advice.words);
            return Ok(());
        };
        let mut relation = self.current(table)?;
        let RelationKind::Table(t) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
        let Some(index) = t.all_indexes().find(|i| i.name == name) else { return Err(SqlError::internal("the index vanished")) };
        let place = usize::try_from(number).ok().filter(|n| (1..=i16::MAX as usize).contains(n)).map(|n| n - 1);
        let Some(place) = place else {
            let message = format!("column number must be in range from 1 to {}", i16::MAX);
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
        };
        let keys = index.declared().len();
        let Some(id) = index.declared().iter().map(|key| key.column).chain(index.included()).nth(place) else {
            let message = format!("column number {number} of relation \"{name}\" does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        let Some(column) = t.columns.iter_mut().find(|c| c.id == id) else { return Err(SqlError::internal("a key of no column")) };
        if !column.index_expression {
            let what = if place < keys { "non-expression" } else { "included" };
            let message = format!("cannot alter statistics on {what} column \"{}\" of index \"{name}\"", column.name);
            let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
            return Err(if place < keys { error.hint("Alter statistics on table column instead.") } else { error });
        }
        column.statistics_target = self.statistics_target(target)?;
        self.changes.put_relation(relation);
        Ok(())
    }

    /// How many values are to be remembered of a column; `None`: as many as is usual.
    pub(super) fn statistics_target(&mut self, target: i64) -> Result<Option<u16>> {
        if target < -1 {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("statistics target {target} is too low")));
        }
        let most = i64::from(STATISTICS_MAX);
        if target > most {
            let message = format!("lowering statistics target to {most}");
            self.notices.push(("WARNING", SqlError::new(SqlState::WARNING, message)));
        }
        Ok(u16::try_from(target.min(most)).ok())
    }

    fn identify(&self, relation: &mut RelationDescriptor, by: &Identifying) -> Result<()> {
        relation.replica_identity = match by {
            Identifying::Default => ReplicaIdentity::Default,
            Identifying::Full => ReplicaIdentity::Full,
            Identifying::Nothing => ReplicaIdentity::Nothing,
            Identifying::Index(name) => {
                let table = relation.table().ok_or_else(|| super::alter::not_a_table(&relation.name))?;
                match table.all_indexes().find(|i| i.name == *name) {
                    Some(index) => ReplicaIdentity::Index(identifying(table, index)?),
                    None => return Err(self.no_such_index(name, relation)),
                }
            }
        };
        Ok(())
    }

    /// An index that a table does not have: because another has it, or none.
    fn no_such_index(&self, name: &str, relation: &RelationDescriptor) -> SqlError {
        let of_another = self.owner_of_name(relation.schema, name).is_some();
        if of_another {
            let message = format!("\"{name}\" is not an index for table \"{}\"", relation.name);
            return SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
        }
        undefined_index(name, relation)
    }
}

fn undefined_index(name: &str, relation: &RelationDescriptor) -> SqlError {
    SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" for table \"{}\" does not exist", relation.name))
}

/// Marks the index by which the table would be clustered again, and no other.
fn cluster(relation: &mut RelationDescriptor, index: Option<&str>) -> Result<()> {
    if relation.partitioned.is_some() {
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot mark index clustered in partitioned table"));
    }
    let missing = index.map(|name| undefined_index(name, relation));
    let RelationKind::Table(table) = &mut relation.kind else { return Err(super::alter::not_a_table(&relation.name)) };
    let mut marked = false;
    for known in std::iter::once(&mut table.primary).chain(&mut table.indexes) {
        known.clustered = index == Some(known.name.as_str());
        marked |= known.clustered;
    }
    missing.filter(|_| !marked).map_or(Ok(()), Err)
}

/// The OID of an index by which each row can be known.
fn identifying(table: &TableDescriptor, index: &IndexDescriptor) -> Result<Oid> {
    let name = &index.name;
    let refuse = |code, words: &str| Err(SqlError::new(code, format!("cannot use {words} index \"{name}\" as replica identity")));
    if !index.unique && index.deferrable.is_none() {
        return refuse(SqlState::WRONG_OBJECT_TYPE, "non-unique");
    }
    if index.deferrable.is_some() {
        return refuse(SqlState::FEATURE_NOT_SUPPORTED, "non-immediate");
    }
    let keys: Vec<&ColumnDescriptor> = index.declared().iter().filter_map(|key| table.column(key.column)).collect();
    if keys.iter().any(|column| column.index_expression) {
        return refuse(SqlState::FEATURE_NOT_SUPPORTED, "expression");
    }
    if index.predicate.is_some() {
        return refuse(SqlState::FEATURE_NOT_SUPPORTED, "partial");
    }
    if let Some(column) = keys.iter().find(|column| !column.not_null) {
        let message = format!("index \"{name}\" cannot be used as replica identity because column \"{}\" is nullable", column.name);
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    Ok(index.oid)
}

/// Whether a column is in the index by which REPLICA IDENTITY says that rows are known.
pub(super) fn identifies(relation: &RelationDescriptor, column: u32) -> bool {
    let ReplicaIdentity::Index(oid) = relation.replica_identity else { return false };
    let index = relation.table().and_then(|table| table.all_indexes().find(|index| index.oid == oid));
    index.is_some_and(|index| index.keys.iter().any(|key| key.column == column))
}

/// Keeps what is said of a column.
pub(super) fn note(column: &mut ColumnDescriptor, kept: &Kept) -> Result<()> {
    let invalid = |message: String| Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    let (ty, packed) = (column.ty, column.ty.len() == -1);
    let cannot = |what: &str| {
        let message = format!("column data type {} {what}", format_type(ty, -1));
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
    };
    let advice = &mut column.advice;
    match kept {
        Kept::Storage(word) if word == "default" => advice.storage = None,
        Kept::Storage(word) => {
            let Some((_, letter)) = STORAGES.iter().find(|known| known.0 == word.to_lowercase()) else {
                return invalid(format!("invalid storage type \"{word}\""));
            };
            if !packed && *letter != 'p' {
                return cannot("can only have storage PLAIN");
            }
            advice.storage = Some(*letter).filter(|letter| ty.info().is_none_or(|info| info.storage != *letter));
        }
        Kept::Compression(word) => {
            let letter = match word.as_str() {
                "default" => None,
                "pglz" => Some('p'),
                "lz4" => Some('l'),
                other => return invalid(format!("invalid compression method \"{other}\"")),
            };
            if !packed || ty == DataType::CHAR_INTERNAL {
                return cannot("does not support compression");
            }
            advice.compression = letter;
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::column::plain_column;

    #[test]
    fn advice_is_kept_where_it_says_something_new() {
        let mut column = plain_column("a".into(), DataType::TEXT, -1);
        let mut told = |kept: Kept| note(&mut column, &kept).map_err(|e| e.message).map(|()| column.advice.clone());
        assert_eq!(told(Kept::Storage("EXTERNAL".into())).unwrap().storage, Some('e'));
        assert_eq!(told(Kept::Storage("extended".into())).unwrap().storage, None);
        assert_eq!(told(Kept::Compression("pglz".into())).unwrap().compression, Some('p'));
        let mut number = plain_column("n".into(), DataType::INT4, -1);
        let refused = note(&mut number, &Kept::Storage("main".into())).unwrap_err().message;
        assert_eq!(refused, "column data type integer can only have storage PLAIN");
    }
}
