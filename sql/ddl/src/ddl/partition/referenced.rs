//! Schema changes of the foreign keys that refer to one partition. How they are stored: `catalog::partition::foreign_key`.

use std::collections::BTreeMap;

use crate::catalog::descriptor::*;
use crate::catalog::partition::referenced_index;
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError};

/// Where the rows of a table or a partition have gone.
pub(super) struct Relocation<'a> {
    /// The table that stored them, and the table that stores them now.
    pub from: Oid,
    pub to: Oid,
    /// The relations that have moved.
    pub relations: &'a [Oid],
    /// The ids that their columns have now, if they differ.
    pub columns: &'a BTreeMap<u32, u32>,
}

impl DdlRun<'_> {
    /// `0A000` for a foreign key to a partition that cannot be checked.
    pub(in crate::ddl) fn may_refer_to_partition(&self, has_period: bool) -> Result<()> {
        if has_period { Err(SqlError::unsupported("a foreign key with a PERIOD that refers to a partition")) } else { Ok(()) }
    }

    /// The foreign keys of `children` follow the rows that they refer to, after ATTACH or DETACH.
    pub(super) fn relocate_references(&mut self, children: &[Oid], moved: &Relocation<'_>) -> Result<()> {
        for id in children {
            let Ok(before) = self.current(*id) else { continue };
            let mut child = before.clone();
            let RelationKind::Table(table) = &mut child.kind else { continue };
            for key in table.foreign_keys.iter_mut().filter(|key| key.referenced_table == moved.from) {
                let target = before.referenced_by_key(key);
                if moved.relations.contains(&target) {
                    key.referenced_table = moved.to;
                    key.referenced_columns.iter_mut().for_each(|id| *id = moved.columns.get(id).copied().unwrap_or(*id));
                    child.key_options.entry(key.oid).or_default().referenced_partition = (target != moved.to).then_some(target);
                }
            }
            let stays = table.foreign_keys.iter().any(|key| key.referenced_table == moved.from);
            if child == before {
                continue;
            }
            self.changes.put_relation(child);
            self.note_reference(moved.to, *id);
            if !stays {
                self.forget_reference(moved.from, *id);
            }
        }
        Ok(())
    }

    /// After an index of a partition has gone: the foreign keys that no other index serves go with `cascade`, or keep it.
    pub(super) fn drop_keys_without_index(&mut self, table: Oid, index: &str, what: &str, cascade: bool) -> Result<()> {
        let parent = self.current(table)?;
        for id in parent.table().into_iter().flat_map(|table| &table.referenced_by) {
            let Ok(child) = self.current(*id) else { continue };
            let lacks_index = |key: &ForeignKeyDescriptor| {
                child.options_of_key(key.oid).referenced_partition.is_some() && referenced_index(&child, key, &parent).is_none()
            };
            self.drop_keys(*id, table, cascade, what, &lacks_index).map_err(|mut error| {
                let detail = error.more.as_mut().and_then(|more| more.detail.as_mut());
                detail.into_iter().for_each(|detail| *detail = detail.replace(what, &format!("index {index}")));
                error
            })?;
        }
        Ok(())
    }
}
