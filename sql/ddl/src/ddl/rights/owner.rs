//! ALTER … OWNER TO: whoever gives an object away must own it and be a member of the new owner, who must be able to have made it there.

use std::sync::Arc;

use crate::catalog::descriptor::*;
use crate::catalog::routine::Routine;
use crate::catalog::types::TypeDescriptor;
use crate::catalog::user_objects::UserObject;
use crate::ddl::DdlRun;
use crate::error::Result;
use crate::rights::Privileges;
use crate::rights::check::{denied, not_owner, refused};

impl DdlRun<'_> {
    /// `42501` unless the role may make `owner` the owner of something.
    pub(in crate::ddl) fn may_give_to(&self, owner: Oid) -> Result<()> {
        if self.rights().members.can_set_role(self.role, owner) {
            return Ok(());
        }
        Err(refused(format!("must be member of role \"{}\"", self.role_name(owner))))
    }

    pub(in crate::ddl) fn set_relation_owner(&mut self, id: Oid, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        let relation = self.current(id)?;
        if relation.owner == owner {
            return Ok(());
        }
        if !self.rights().is_superuser() {
            self.rights().own(&relation)?;
            self.may_give_to(owner)?;
            self.rights().of(owner).create_in(relation.schema)?;
        }
        for changed in std::iter::once(id).chain(self.sequences_owned_by(id)) {
            self.give_relation(changed, owner)?;
        }
        Ok(())
    }

    pub(in crate::ddl) fn set_schema_owner(&self, schema: &mut SchemaDescriptor, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        if !self.rights().is_superuser() && schema.owner != owner {
            if !self.rights().has(schema.owner) {
                return Err(not_owner("schema", &schema.name));
            }
            self.may_give_to(owner)?;
            self.may_create_schemas()?;
        }
        schema.grants = schema.grants.with_owner(schema.owner, owner);
        schema.owner = owner;
        Ok(())
    }

    pub(in crate::ddl) fn set_database_owner(&self, database: &mut DatabaseDescriptor, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        if !self.rights().is_superuser() && database.owner != owner {
            if !self.rights().has(database.owner) {
                return Err(not_owner("database", &database.name));
            }
            self.may_give_to(owner)?;
            if !self.catalog().role(self.role).is_some_and(|role| role.create_db) {
                return Err(refused("permission denied to change owner of database"));
            }
        }
        database.grants = database.grants.with_owner(database.owner, owner);
        database.owner = owner;
        Ok(())
    }

    pub(in crate::ddl) fn set_type_owner(&self, ty: &mut TypeDescriptor, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        if !self.rights().is_superuser() && ty.owner != owner {
            self.may_give_to(owner)?;
            self.rights().of(owner).create_in(ty.schema)?;
        }
        ty.grants = ty.grants.with_owner(ty.owner, owner);
        ty.owner = owner;
        Ok(())
    }

    pub(in crate::ddl) fn set_routine_owner(&self, routine: &mut Routine, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        if !self.rights().is_superuser() && routine.owner != owner {
            self.may_give_to(owner)?;
            self.rights().of(owner).create_in(routine.schema)?;
        }
        routine.grants = routine.grants.with_owner(routine.owner, owner);
        routine.owner = owner;
        Ok(())
    }

    pub(in crate::ddl) fn set_user_object_owner(&self, object: &mut UserObject, owner: &str) -> Result<()> {
        let owner = self.role_oid(owner)?;
        if !self.rights().is_superuser() && object.owner != owner {
            self.may_give_to(owner)?;
            self.rights().of(owner).create_in(object.schema)?;
        }
        object.owner = owner;
        Ok(())
    }

    /// `42501` unless the role may create schemas in the database.
    pub(super) fn may_create_schemas(&self) -> Result<()> {
        let Some(database) = self.catalog().databases.get(&self.database) else { return Ok(()) };
        if self.rights().on_database(database, Privileges::CREATE).is_empty() { Err(denied("database", &database.name)) } else { Ok(()) }
    }

    pub(in crate::ddl) fn must_own_database(&self, database: &Arc<DatabaseDescriptor>) -> Result<()> {
        if self.rights().has(database.owner) { Ok(()) } else { Err(not_owner("database", &database.name)) }
    }
}
