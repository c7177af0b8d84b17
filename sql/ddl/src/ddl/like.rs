//! CREATE TABLE (LIKE …): columns of another relation, and on request its defaults, constraints and indexes.

use super::DdlRun;
use super::column::{expression_column, plain_column, push_column};
use super::inherited_checks::{CheckFacts, copy_check};
use crate::catalog::descriptor::*;
use crate::catalog::not_null::{NotNull, not_nulls};
use crate::catalog::store::Descriptor;
use crate::catalog::types::TypeKind;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ConstraintDefinition, KeyDefinition, LikeClause, Rule, SequenceOption};

impl DdlRun<'_> {
    /// The relation that the clause names. A composite type is like a view with its attributes.
    fn like_source(&self, like: &LikeClause) -> Result<RelationDescriptor> {
        let ty = if self.find(&like.source)?.is_none() { self.find_type(&like.source)? } else { None };
        let described = ty.and_then(|ty| self.catalog().types.get(&ty.0));
        let (Some(ty), Some(TypeKind::Composite(composite))) = (ty, described.map(|described| &described.kind)) else {
            return self.relation(&like.source);
        };
        self.may_use(ty)?;
        let mut view = ViewDescriptor::default();
        for (id, attribute) in (1..).zip(composite.attributes.iter()) {
            let Some(attribute) = attribute else { continue };
            let collation = self.catalog().recorded_field_collation(ty, &attribute.name).map(|name| name.to_string());
            let plain = plain_column(attribute.name.to_string(), attribute.ty, attribute.typmod);
            view.columns.push(ColumnDescriptor { id, collation, comment: composite.comments.get(&id).cloned(), ..plain });
        }
        Ok(RelationDescriptor { kind: RelationKind::View(view), ..RelationDescriptor::default() })
    }

    async fn like_check(&mut self, relation: &mut RelationDescriptor, source: &RelationDescriptor, check: &CheckDescriptor) -> Result<()> {
        if self.declare_inherited_check(relation, CheckFacts::of(source, check).without_rows())? {
            return Ok(());
        }
        let oid = self.store.allocate_oid().await?;
        if source.private_checks.contains(&check.oid) {
            relation.private_checks.push(oid);
        }
        copy_check(relation, oid, source, check);
        Ok(())
    }

    /// Copies the comments on the NOT NULL constraints and on the checks that the clause has copied.
    fn like_constraint_comments(&mut self, relation: &RelationDescriptor, source: &RelationDescriptor, like: &LikeClause) {
        let (own, theirs) = (not_nulls(self.catalog(), relation), not_nulls(self.catalog(), source));
        let copy_of = |from: &NotNull<'_>| Some((from.oid, own.iter().find(|to| to.column.name == from.column.name)?.oid));
        let mut copies: Vec<(Oid, Oid)> = theirs.iter().filter_map(copy_of).collect();
        if let Some((to, from)) = relation.table().zip(source.table()).filter(|_| like.includes("constraints")) {
            copies
                .extend(from.checks.iter().filter_map(|check| Some((check.oid, to.checks.iter().find(|own| own.name == check.name)?.oid))));
        }
        for (original, object) in copies {
            if let Some(text) = self.catalog().comments.get(&original).map(|comment| comment.text.clone()) {
                self.changes.put(Descriptor::Comment(CommentDescriptor { object, on: Commented::Constraint(relation.id), text }));
            }
        }
    }

    /// Copies the columns. NOT NULL always comes along; an identity gets a sequence of its own.
    pub(super) async fn like_columns(&mut self, relation: &mut RelationDescriptor, like: &LikeClause) -> Result<()> {
        let source = self.like_source(like)?;
        let named = if self.tracks_not_nulls() { not_nulls(self.catalog(), &source) } else { vec![] };
        let named: Vec<(u32, String)> = named.into_iter().map(|own| (own.column.id, own.name)).collect();
        let columns = match source.kind {
            RelationKind::Table(table) => table.columns,
            RelationKind::View(view) => view.columns,
            RelationKind::Sequence(_) => {
                let message = format!("relation \"{}\" is invalid in LIKE clause", source.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).detail("This operation is not supported for sequences."));
            }
        };
        for column in columns.into_iter().filter(|c| !c.hidden) {
            let (ty, identity) = (column.ty, column.identity.filter(|_| like.includes("identity")));
            let mut copy = plain_column(column.name.clone(), ty, column.typmod);
            copy.not_null = column.refuses_null();
            copy.not_null_options.name = named.iter().find(|own| own.0 == column.id).map(|own| own.1.clone());
            copy.not_null_options.no_inherit = column.not_null_options.no_inherit;
            copy.is_virtual = column.is_virtual && like.includes("generated");
            copy.comment = column.comment.filter(|_| like.includes("comments"));
            copy.generated = column.generated.filter(|_| like.includes("generated"));
            copy.default = column.default.filter(|_| like.includes("defaults") && column.identity.is_none());
            copy.identity = identity;
            copy.collation = column.collation;
            if like.includes("storage") {
                copy.advice.storage = column.advice.storage;
            }
            if like.includes("compression") {
                copy.advice.compression = column.advice.compression;
            }
            let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("columns of no table")) };
            let id = push_column(&relation.name, table, copy)?;
            if identity.is_some() {
                let options = self.options_like(column.owned_sequence);
                self.own_sequence(relation, id, ty, &options).await?;
            }
        }
        Ok(())
    }

    /// Copies checks and indexes, as far as the clause includes them. Checks keep their names, indexes get new ones.
    pub(super) async fn like_constraints(&mut self, relation: &mut RelationDescriptor, like: &LikeClause) -> Result<()> {
        let source = self.as_shown(self.like_source(like)?);
        if like.includes("statistics") {
            self.like_statistics(relation, &source, like.includes("comments")).await?;
        }
        let Some(from) = source.table() else { return Ok(()) };
        for check in from.checks.iter().filter(|_| like.includes("constraints")) {
            self.like_check(relation, &source, check).await?;
        }
        if like.includes("comments") {
            self.like_constraint_comments(relation, &source, like);
        }
        if !like.includes("indexes") {
            return Ok(());
        }
        for index in from.all_indexes() {
            let copied = match index.constraint {
                Some(_) if index.exclusion.is_some() && !index.without_overlaps => self.like_index(relation, from, index).await?,
                Some(kind) => self.like_key(relation, from, index, matches!(kind, ConstraintKind::Primary(_))).await?,
                // The hidden key of a table without a primary key.
                None if index.id == from.primary.id => continue,
                None => self.like_index(relation, from, index).await?,
            };
            let comment = self.catalog().comments.get(&index.oid).map(|c| c.text.clone());
            if let Some(text) = comment.filter(|_| like.includes("comments")) {
                self.changes.put(Descriptor::Comment(CommentDescriptor { object: copied, on: Commented::Index(relation.id), text }));
            }
        }
        Ok(())
    }

    /// The options of the sequence behind an identity column.
    fn options_like(&self, sequence: Option<Oid>) -> Vec<SequenceOption> {
        let found = sequence.and_then(|s| self.catalog().relations.get(&s));
        let Some(RelationKind::Sequence(s)) = found.map(|r| &r.kind) else { return vec![] };
        vec![
            SequenceOption::Increment(s.increment),
            SequenceOption::Min(Some(s.min)),
            SequenceOption::Max(Some(s.max)),
            SequenceOption::Start(s.start),
            SequenceOption::Cache(s.cache),
            SequenceOption::Cycle(s.cycle),
        ]
    }

    async fn like_key(
        &mut self,
        relation: &mut RelationDescriptor,
        from: &TableDescriptor,
        index: &IndexDescriptor,
        primary: bool,
    ) -> Result<Oid> {
        let name = |id: u32| from.column(id).map(|c| c.name.clone()).unwrap_or_default();
        let key = KeyDefinition {
            primary,
            nulls_not_distinct: index.nulls_not_distinct,
            columns: index.keys.iter().map(|k| name(k.column)).collect(),
            include: index.included().map(name).collect(),
            with: super::sharding::parameters_of(index),
            ..KeyDefinition::default()
        };
        let deferrable = index.deferrable;
        let constraint = ConstraintDefinition {
            name: None,
            rule: Rule::Key(key.clone()),
            deferrable: Some(deferrable.is_some()),
            initially_deferred: deferrable.is_some_and(|d| d.initially_deferred),
            not_valid: false,
            no_inherit: false,
        };
        let id = match index.without_overlaps {
            true => self.add_temporal_key(relation, &constraint, &key).await?,
            false => self.add_key(relation, &constraint, &key).await?,
        };
        let added = relation.table().and_then(|t| t.all_indexes().find(|i| i.id == id));
        added.map(|i| i.oid).ok_or_else(|| SqlError::internal("a copied key is missing"))
    }

    async fn like_index(&mut self, relation: &mut RelationDescriptor, from: &TableDescriptor, index: &IndexDescriptor) -> Result<Oid> {
        let oid = self.store.allocate_oid().await?;
        let taken: Vec<String> = relation.table().map(|t| t.all_indexes().map(|i| i.name.clone()).collect()).unwrap_or_default();
        let source = |id: u32| from.column(id).ok_or_else(|| SqlError::internal("an index of a column that is gone"));
        let columns = index.keys.iter().map(|k| source(k.column)).collect::<Result<Vec<_>>>()?;
        let included = index.include.iter().map(|id| source(*id)).collect::<Result<Vec<_>>>()?;
        let names: Vec<&str> = columns.iter().chain(&included).map(|c| c.shown_name()).collect();
        let (label, constraint) = match index.constraint {
            Some(_) => ("excl", Some(ConstraintKind::Unique(self.store.allocate_oid().await?))),
            None => ("idx", None),
        };
        let name = self.choose_name(relation.schema, &relation.name, &names.join("_"), label, &taken);
        let table_name = relation.name.clone();
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("an index of no table")) };
        let mut own = |column: &ColumnDescriptor| match &column.generated {
            Some(text) if column.index_expression => {
                expression_column(&table_name, table, column.shown_name(), text, column.ty, column.typmod)
            }
            _ => table.column_named(&column.name).map(|c| c.id).ok_or_else(|| SqlError::internal("a copied column is missing")),
        };
        let keys = columns.iter().map(|c| own(c)).collect::<Result<Vec<u32>>>()?;
        let include = included.iter().map(|c| own(c)).collect::<Result<Vec<u32>>>()?;
        let keys = index.keys.iter().zip(keys).map(|(key, column)| IndexKey { column, ..key.clone() }).collect();
        let copy = IndexDescriptor {
            id: table.next_index,
            oid,
            name,
            keys,
            include,
            constraint,
            state: IndexState::Public,
            damaged: false,
            ..index.clone()
        };
        table.next_index += 1;
        table.indexes.push(copy);
        Ok(oid)
    }
}
