//! Views, and materialized views as far as they are not tables.

use super::DdlRun;
use super::column::view_column;
use super::rename::stored_query;
use super::table::columns_and_query;
use crate::catalog::descriptor::*;
use crate::catalog::routine;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateView, Parameter, Persistence, Refresh};
use crate::functions::quote_ident;
use crate::types::DataType;

impl DdlRun<'_> {
    pub(super) async fn create_view(&mut self, create: &CreateView) -> Result<()> {
        let shape = self.analyzer.query(self.changes.snapshot(), &create.query)?;
        self.may_use_types_in(&shape.text)?;
        let collations = self.analyzer.collations(self.changes.snapshot(), &create.query)?;
        let temporary = |id: &Oid| self.catalog().relations.get(id).is_some_and(|r| self.is_temporary(r));
        let is_temporary_routine = |id: Oid| self.catalog().routine(id).is_some_and(|routine| routine.declared_schema.is_some());
        let over_temporary = shape.depends_on.iter().any(temporary) || routine::pinned_in(&shape.text).any(is_temporary_routine);
        if over_temporary && !create.temporary {
            let message = format!("view \"{}\" will be a temporary view", self.split_name(&create.name)?.1);
            self.notice(SqlState::SUCCESS, message);
        }
        let persistence = if create.temporary || over_temporary { Persistence::Temporary } else { Persistence::Permanent };
        let (schema, name) = self.creation_target(&create.name, persistence).await?;
        if create.columns.len() > shape.columns.len() {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "CREATE VIEW specifies more column names than columns"));
        }
        let mut columns: Vec<ColumnDescriptor> = vec![];
        for (position, (found, ty, typmod)) in shape.columns.into_iter().enumerate() {
            let name = create.columns.get(position).cloned().unwrap_or(found);
            if columns.iter().any(|c| c.name == name) {
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column \"{name}\" specified more than once")));
            }
            let ty = if ty == DataType::UNKNOWN { DataType::TEXT } else { ty };
            let collation = collations.get(position).cloned().flatten();
            columns.push(ColumnDescriptor { collation, ..view_column(position as u32 + 1, name, ty, typmod) });
        }
        let view = ViewDescriptor { columns, query: shape.text, depends_on: shape.depends_on };
        self.tell_tables_of_places(&view.query, &view.depends_on)?;
        let options = view_options(&create.with)?;
        let existing = self.catalog().relation_named(schema, &name).cloned();
        if let Some(existing) = existing.filter(|_| create.or_replace) {
            return self.replace_view(&existing, view, options);
        }
        self.must_be_free(schema, &name)?;
        self.row_type_must_be_free(schema, &name)?;
        let id = self.store.allocate_oid().await?;
        let mut relation = self.new_relation(id, schema, name, RelationKind::View(view));
        relation.options = options;
        self.changes.put_relation(relation);
        Ok(())
    }

    /// CREATE OR REPLACE VIEW: columns may be added at the end, not changed.
    fn replace_view(&mut self, existing: &RelationDescriptor, mut view: ViewDescriptor, options: Vec<StorageOption>) -> Result<()> {
        let RelationKind::View(old) = &existing.kind else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a view", existing.name)));
        };
        if view.columns.len() < old.columns.len() {
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, "cannot drop columns from view"));
        }
        for (new, old) in view.columns.iter_mut().zip(&old.columns) {
            if new.name != old.name {
                let message = format!("cannot change name of view column \"{}\" to \"{}\"", old.name, new.name);
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message)
                    .hint("Use ALTER VIEW ... RENAME COLUMN ... to change name of view column instead."));
            }
            // Release f8569f15 stored no modifier for computed columns. Its views can be replaced by the same text.
            if new.ty == old.ty && old.typmod == crate::types::NO_TYPMOD {
                new.typmod = old.typmod;
            }
            if (new.ty, new.typmod) != (old.ty, old.typmod) {
                let show = |c: &ColumnDescriptor| crate::types::format_type(c.ty, c.typmod);
                let message = format!("cannot change data type of view column \"{}\" from {} to {}", old.name, show(old), show(new));
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
            }
            if let Some((from, to)) = old.collation.as_ref().zip(new.collation.as_ref()).filter(|(from, to)| from != to) {
                let message = format!("cannot change collation of view column \"{}\" from \"{from}\" to \"{to}\"", old.name);
                return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
            }
            (new.comment, new.default) = (old.comment.clone(), old.default.clone());
            new.grants.clone_from(&old.grants);
        }
        if view.depends_on.contains(&existing.id) {
            let message = format!("infinite recursion detected in rules for relation \"{}\"", existing.name);
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let mut relation = existing.clone();
        (relation.kind, relation.options) = (RelationKind::View(view), options);
        self.changes.put_relation(relation);
        self.renew_viewers(existing.id)
    }

    /// Views above one that was replaced list what it reads.
    fn renew_viewers(&mut self, view: Oid) -> Result<()> {
        for viewer in self.viewers(view) {
            let Some(viewer) = self.catalog().relations.get(&viewer) else { continue };
            let mut viewer = viewer.as_ref().clone();
            let parsed = stored_query(&mut viewer).map(|query| crate::front::parse_one(query)).transpose()?.flatten();
            let Some(Ok(shape)) = parsed.map(|parsed| self.analyzer.query(self.catalog(), &parsed)) else { continue };
            if let RelationKind::View(view) = &mut viewer.kind {
                view.depends_on = shape.depends_on;
            } else if let Some(materialized) = &mut viewer.materialized {
                materialized.depends_on = shape.depends_on;
            }
            self.changes.put_relation(viewer);
        }
        Ok(())
    }

    /// REFRESH MATERIALIZED VIEW: the rows are written beside the old ones, which readers see until the end.
    pub(super) async fn refresh(&mut self, refresh: &Refresh) -> Result<()> {
        let mut relation = self.relation(&refresh.name)?;
        let Some(materialized) = relation.materialized.clone() else {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, format!("\"{}\" is not a materialized view", relation.name)));
        };
        if refresh.concurrently {
            self.refuse_concurrent_refresh(&relation, &materialized)?;
        }
        if refresh.with_data {
            let insert = columns_and_query(&relation, &materialized.query);
            return self.fill_anew(relation, &insert).await;
        }
        let storage = self.store.allocate_oid().await?;
        if let RelationKind::Table(table) = &mut relation.kind {
            self.changes.discard_storage(std::mem::replace(&mut table.storage_id, storage));
        }
        relation.materialized = Some(MaterializedQuery { populated: false, ..materialized });
        self.changes.put_relation(relation);
        Ok(())
    }

    fn refuse_concurrent_refresh(&self, relation: &RelationDescriptor, materialized: &MaterializedQuery) -> Result<()> {
        let refuse = |message: String| SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message);
        if !materialized.populated {
            let message = "CONCURRENTLY cannot be used when the materialized view is not populated";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let Some(table) = relation.table() else { return Ok(()) };
        let plain = |i: &IndexDescriptor| {
            i.unique && i.predicate.is_none() && i.keys.iter().all(|k| table.column(k.column).is_some_and(|c| !c.hidden))
        };
        if table.indexes.iter().any(plain) {
            return Ok(());
        }
        let name = format!("{}.{}", quote_ident(&self.schema_name(relation.schema)), quote_ident(&relation.name));
        let message = format!("cannot refresh materialized view \"{name}\" concurrently");
        Err(refuse(message).hint("Create a unique index with no WHERE clause on one or more columns of the materialized view."))
    }
}

/// What `WITH (…)` says of a view, checked.
pub(super) fn view_options(with: &[Parameter]) -> Result<Vec<StorageOption>> {
    let mut out = vec![];
    for (name, value) in with {
        let lower = value.to_ascii_lowercase();
        let allowed = match name.as_str() {
            "check_option" => matches!(lower.as_str(), "local" | "cascaded"),
            "security_barrier" | "security_invoker" => {
                matches!(lower.as_str(), "true" | "false" | "on" | "off" | "yes" | "no" | "1" | "0")
            }
            _ => {
                let message = format!("unrecognized parameter \"{name}\"");
                return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        };
        if !allowed {
            let error = match name.as_str() {
                "check_option" => {
                    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "invalid value for enum option \"check_option\": ".to_owned() + value)
                        .detail("Valid values are \"local\" and \"cascaded\".")
                }
                _ => SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("invalid value for boolean option \"{name}\": {value}")),
            };
            return Err(error);
        }
        out.push((name.clone(), lower));
    }
    Ok(out)
}
