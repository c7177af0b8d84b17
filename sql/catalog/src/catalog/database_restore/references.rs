//! Visits every OID in a descriptor.
//!
//! The larger descriptors are taken apart field by field, so that a new field is a compile error here.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::numbering::Class;
use super::shapes::Shapes;
use crate::catalog::advice::ReplicaIdentity;
use crate::catalog::descriptor::*;
use crate::catalog::locality::TableLocality;
use crate::catalog::routine::{Body, Routine};
use crate::catalog::store::Descriptor;
use crate::catalog::trigger::Triggers;
use crate::catalog::types::{TypeDescriptor, TypeKind};
use crate::catalog::user_objects::{ObjectBody, UserObject};
use crate::error::Result;
use crate::privileges::{AclItem, Grants, Policy};
use crate::types::DataType;
use crate::types::own::Attribute;

/// Replaces each OID by what `visit` returns for it.
pub(super) struct References<'a> {
    pub visit: &'a mut dyn FnMut(Class, Oid) -> Oid,
    /// The types under their old OIDs.
    pub shapes: Shapes<'a>,
}

impl References<'_> {
    fn oids<'o>(&mut self, class: Class, oids: impl IntoIterator<Item = &'o mut Oid>) {
        oids.into_iter().for_each(|oid| *oid = (self.visit)(class, *oid));
    }

    fn objects<'o>(&mut self, oids: impl IntoIterator<Item = &'o mut Oid>) {
        self.oids(Class::Object, oids);
    }

    fn types<'o>(&mut self, types: impl IntoIterator<Item = &'o mut DataType>) {
        self.objects(types.into_iter().map(|ty| &mut ty.0));
    }

    fn keys<V>(&mut self, class: Class, map: &mut BTreeMap<Oid, V>) {
        *map = std::mem::take(map).into_iter().map(|(oid, value)| ((self.visit)(class, oid), value)).collect();
    }

    fn definitions<'t>(&mut self, texts: impl IntoIterator<Item = &'t mut String>) -> Result<()> {
        texts.into_iter().try_for_each(|text| self.definition(text))
    }

    fn schema_and_owner(&mut self, schema: &mut Oid, owner: &mut Oid) {
        self.oids(Class::Schema, [schema]);
        self.oids(Class::Role, [owner]);
    }

    fn acl(&mut self, items: &mut [AclItem]) {
        self.oids(Class::Role, items.iter_mut().flat_map(|item| [&mut item.grantee, &mut item.grantor]));
    }

    fn grants(&mut self, grants: &mut Grants) {
        if let Grants::Listed(items) = grants {
            self.acl(items);
        }
    }

    pub fn descriptor(&mut self, descriptor: &mut Descriptor) -> Result<()> {
        match descriptor {
            Descriptor::Database(database) => self.database(database),
            Descriptor::Schema(SchemaDescriptor { id, database, owner, grants, name: _, comment: _ }) => {
                self.oids(Class::Database, [database]);
                self.schema_and_owner(id, owner);
                self.grants(grants);
            }
            Descriptor::Relation(relation) => self.relation(relation)?,
            Descriptor::Type(ty) => self.user_type(ty)?,
            Descriptor::Comment(CommentDescriptor { object, on, text: _ }) => match on {
                Commented::Index(table) | Commented::Constraint(table) | Commented::Policy(table) | Commented::Statistics(table) => {
                    self.objects([object, table]);
                }
                Commented::Collation(database) | Commented::Publication(database) | Commented::Subscription(database) => {
                    self.oids(Class::UserObject, [object]);
                    self.oids(Class::Database, [database]);
                }
                Commented::Role => {}
            },
            Descriptor::Routines(overloads) => {
                self.objects([&mut overloads.id]);
                self.oids(Class::Schema, [&mut overloads.schema]);
                overloads.routines.iter_mut().try_for_each(|routine| self.routine(Arc::make_mut(routine)))?;
            }
            Descriptor::UserObjects(all) => {
                self.oids(Class::Database, [&mut all.database]);
                all.objects.iter_mut().for_each(|object| self.user_object(Arc::make_mut(object)));
            }
            // A role belongs to no database.
            Descriptor::Role(_) => {}
        }
        Ok(())
    }

    fn database(&mut self, database: &mut DatabaseDescriptor) {
        #[rustfmt::skip]
        let DatabaseDescriptor {
            id, owner, extensions, grants, settings, default_grants, functions, system, regions, system_columns, collations, type_options,
            event_triggers, replication, name: _, comment: _, connection_limit: _, zone: _, locale: _, has_simple_citext_folding: _,
            is_unmarked_template: _, is_sql_ascii: _, local_reads: _,
        } = database;
        // A copy of a database has no publications and no subscriptions.
        *replication = Default::default();
        self.oids(Class::Database, settings.iter_mut().flat_map(|setting| &mut setting.database).chain([id]));
        self.oids(Class::Role, [owner]);
        self.grants(grants);
        self.keys(Class::Function, functions);
        functions.values_mut().chain(system.values_mut()).chain(system_columns.values_mut()).for_each(|items| self.acl(items));
        self.types(regions.iter_mut().map(|regions| &mut regions.ty));
        self.keys(Class::Object, type_options);
        for extension in extensions {
            self.objects([&mut extension.id]);
            self.schema_and_owner(&mut extension.schema, &mut extension.owner);
        }
        for collation in collations {
            self.oids(Class::UserObject, [&mut collation.id]);
            self.schema_and_owner(&mut collation.schema, &mut collation.owner);
        }
        for defaults in default_grants {
            self.objects([&mut defaults.id]);
            self.oids(Class::Role, [&mut defaults.role]);
            self.oids(Class::Schema, &mut defaults.schema);
            self.acl(&mut defaults.items);
        }
        for trigger in event_triggers {
            self.objects([&mut trigger.id]);
            self.oids(Class::Role, [&mut trigger.owner]);
            self.oids(Class::Function, [&mut trigger.function]);
        }
    }

    fn relation(&mut self, relation: &mut RelationDescriptor) -> Result<()> {
        #[rustfmt::skip]
        let RelationDescriptor {
            id, database, schema, owner, kind, of_type, materialized, partitioned, partition, grants, policies, triggers, set_on_delete,
            key_options, check_options, statistics, parents, heirs, private_checks, locality, replica_identity, xmin_tracking,
            ttl_expression, name: _, version: _, comment: _, unlogged: _, lockable: _, column_order: _, within: _, row_security: _, zone: _,
            on_commit: _, options: _, counter_regions: _, key_ownership: _,
        } = relation;
        self.oids(Class::Database, [database]);
        self.schema_and_owner(schema, owner);
        self.grants(grants);
        self.objects([id].into_iter().chain(of_type).chain(parents).chain(heirs).chain(private_checks));
        self.objects(xmin_tracking.iter_mut().map(|tracking| &mut tracking.storage));
        self.objects(key_options.values_mut().flat_map(|options| &mut options.referenced_partition));
        self.keys(Class::Object, key_options);
        self.keys(Class::Object, set_on_delete);
        self.keys(Class::Object, check_options);
        if let ReplicaIdentity::Index(index) = replica_identity {
            self.objects([index]);
        }
        if let Some(materialized) = materialized {
            self.objects(&mut materialized.depends_on);
            self.definition(&mut materialized.query)?;
        }
        if let Some(TableLocality::ByRow(by_row)) = locality {
            self.division(&mut by_row.rows.division)?;
        }
        for object in statistics {
            self.objects([&mut object.id]);
            self.oids(Class::Schema, [&mut object.schema]);
            self.definitions(&mut object.expressions)?;
        }
        partition.iter_mut().for_each(|of| self.partition(of));
        partitioned.iter_mut().try_for_each(|partitioned| self.division(&mut partitioned.division))?;
        policies.iter_mut().try_for_each(|policy| self.policy(policy))?;
        self.definitions(ttl_expression)?;
        self.triggers(triggers)?;
        self.relation_kind(kind)
    }

    fn relation_kind(&mut self, kind: &mut RelationKind) -> Result<()> {
        match kind {
            RelationKind::Table(table) => self.table(table),
            RelationKind::View(ViewDescriptor { columns, query, depends_on }) => {
                self.objects(depends_on);
                self.columns(columns)?;
                self.definition(query)
            }
            RelationKind::Sequence(sequence) => {
                self.objects(sequence.owned_by.iter_mut().map(|(table, _)| table));
                Ok(())
            }
        }
    }

    fn table(&mut self, table: &mut TableDescriptor) -> Result<()> {
        let TableDescriptor { columns, primary, indexes, checks, foreign_keys, referenced_by, storage_id, next_column: _, next_index: _ } =
            table;
        self.objects(referenced_by.iter_mut().chain([storage_id]));
        for key in foreign_keys {
            let mut partition = key.partition();
            self.objects([&mut key.oid, &mut key.referenced_table].into_iter().chain(&mut partition));
            key.set_partition(partition);
        }
        indexes.iter_mut().chain([primary]).try_for_each(|index| self.index(index))?;
        self.checks(checks)?;
        self.columns(columns)
    }

    fn columns(&mut self, columns: &mut [ColumnDescriptor]) -> Result<()> {
        for column in columns {
            #[rustfmt::skip]
            let ColumnDescriptor {
                ty, default, generated, owned_sequence, missing_value, grants, id: _, name: _, typmod: _, not_null: _, identity: _,
                is_virtual: _, not_null_options: _, hidden: _, comment: _, index_expression: _, partition_key: _, bound_order: _,
                collation: _, declared: _, unlisted: _, statistics_target: _, advice: _, options: _,
            } = column;
            if let Some(value) = missing_value {
                *value = self.constant(value, *ty)?;
            }
            self.types([ty]);
            self.objects(owned_sequence);
            self.acl(grants);
            self.definitions(default.iter_mut().chain(generated))?;
        }
        Ok(())
    }

    fn index(&mut self, index: &mut IndexDescriptor) -> Result<()> {
        self.oids(Class::Database, index.buckets.iter_mut().map(|buckets| &mut buckets.database));
        // The operators of an exclusion constraint are built in.
        #[rustfmt::skip]
        let IndexDescriptor {
            oid, predicate, constraint, only, id: _, name: _, unique: _, keys: _, include: _, state: _, nulls_not_distinct: _, classes: _,
            collations: _, sort_keys: _, method: _, options: _, deferrable: _, alone: _, inverted: _, exclusion: _, without_overlaps: _,
            zone: _, beside: _, clustered: _, damaged: _, buckets: _, encoded_codebook: _, companion: _,
        } = index;
        self.objects([oid]);
        if let Some(ConstraintKind::Primary(constraint) | ConstraintKind::Unique(constraint)) = constraint {
            self.objects([constraint]);
        }
        if let Some(OnlyOf { relation, predicate }) = only {
            self.objects([relation]);
            self.definitions(predicate)?;
        }
        self.definitions(predicate)
    }

    fn checks(&mut self, checks: &mut [CheckDescriptor]) -> Result<()> {
        self.objects(checks.iter_mut().map(|check| &mut check.oid));
        self.definitions(checks.iter_mut().map(|check| &mut check.expression))
    }

    fn division(&mut self, division: &mut Division) -> Result<()> {
        for Part { relation, rows, checks, bound: _, not_null: _ } in &mut division.parts {
            self.objects([relation]);
            self.checks(checks)?;
            if let PartRows::Divided(inner) = rows {
                self.division(inner)?;
            }
        }
        Ok(())
    }

    fn partition(&mut self, of: &mut PartitionOf) {
        let PartitionOf { table, parent, indexes, constraints } = of;
        self.objects(constraints.values_mut().chain([table, parent]));
        self.objects(indexes.values_mut().flat_map(|own| own.constraint.iter_mut().chain([&mut own.oid])));
        self.keys(Class::Object, indexes);
        self.keys(Class::Object, constraints);
    }

    fn policy(&mut self, policy: &mut Policy) -> Result<()> {
        self.objects(policy.depends_on.iter_mut().chain([&mut policy.id]));
        self.oids(Class::Role, &mut policy.roles);
        self.definitions(policy.using.iter_mut().chain(&mut policy.check))
    }

    fn triggers(&mut self, triggers: &mut Triggers) -> Result<()> {
        self.objects(&mut triggers.disabled_keys);
        for trigger in &mut triggers.list {
            self.objects(trigger.parent.iter_mut().chain([&mut trigger.id]));
            self.objects(trigger.constraint.iter_mut().flat_map(|constraint| constraint.referenced.iter_mut().chain([&mut constraint.id])));
            self.oids(Class::Function, [&mut trigger.function]);
            self.definitions(&mut trigger.condition)?;
        }
        Ok(())
    }

    fn user_type(&mut self, descriptor: &mut TypeDescriptor) -> Result<()> {
        let TypeDescriptor { ty, database, schema, owner, kind, grants, name: _, comment: _ } = descriptor;
        self.types([ty]);
        self.oids(Class::Database, [database]);
        self.schema_and_owner(schema, owner);
        self.grants(grants);
        match kind {
            TypeKind::Enum(_) => {}
            TypeKind::Range(range) => self.types([&mut range.subtype]),
            TypeKind::Domain(domain) => {
                self.types([&mut domain.base]);
                self.objects(domain.checks.iter_mut().map(|check| &mut check.oid));
                self.definitions(domain.checks.iter_mut().map(|check| &mut check.expression).chain(&mut domain.default))?;
            }
            TypeKind::Composite(composite) => {
                let mut attributes: Vec<Option<Attribute>> = composite.attributes.to_vec();
                self.types(attributes.iter_mut().flatten().map(|attribute| &mut attribute.ty));
                self.objects([&mut composite.relation]);
                composite.attributes = attributes.into();
            }
        }
        Ok(())
    }

    fn routine(&mut self, routine: &mut Routine) -> Result<()> {
        self.oids(Class::Function, [&mut routine.id]);
        self.oids(Class::Database, [&mut routine.database]);
        self.schema_and_owner(&mut routine.schema, &mut routine.owner);
        self.grants(&mut routine.grants);
        self.types(routine.parameters.iter_mut().map(|parameter| &mut parameter.ty).chain([&mut routine.returns]));
        self.definitions(routine.parameters.iter_mut().flat_map(|parameter| &mut parameter.default))?;
        match &mut routine.body {
            Body::Source(_) => Ok(()),
            Body::Return(query) => self.definition(query),
            Body::Atomic(queries) => self.definitions(queries),
            Body::Aggregate(aggregate) => {
                self.aggregate(aggregate);
                Ok(())
            }
            Body::MovingAggregate { plain, moving, inverse } => {
                self.aggregate(plain);
                self.aggregate(moving);
                self.oids(Class::Function, [inverse]);
                Ok(())
            }
        }
    }

    fn aggregate(&mut self, aggregate: &mut crate::catalog::routine::Aggregate) {
        self.oids(Class::Function, aggregate.finisher.iter_mut().chain(&mut aggregate.combiner).chain([&mut aggregate.transition]));
        self.types([&mut aggregate.state]);
    }

    fn user_object(&mut self, object: &mut UserObject) {
        self.oids(Class::UserObject, [&mut object.id]);
        self.schema_and_owner(&mut object.schema, &mut object.owner);
        match &mut object.body {
            ObjectBody::Operator(operator) => {
                self.types(operator.left.iter_mut().chain([&mut operator.right, &mut operator.result]));
                self.oids(Class::Function, [&mut operator.function, &mut operator.restrict, &mut operator.join]);
                self.oids(Class::UserObject, [&mut operator.commutator, &mut operator.negator]);
            }
            ObjectBody::Cast(cast) => {
                self.types([&mut cast.from, &mut cast.to]);
                self.oids(Class::Function, [&mut cast.function]);
            }
            ObjectBody::Configuration(mappings) => self.oids(Class::UserObject, mappings.values_mut().flatten()),
            // Templates are built in.
            ObjectBody::Dictionary { .. } => {}
        }
    }
}
