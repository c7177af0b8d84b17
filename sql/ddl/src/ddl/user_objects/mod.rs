//! What statements about operators, casts and text search objects do to the catalog.
//!
//! ```text
//! operator     CREATE OPERATOR, ALTER OPERATOR … SET
//! cast         CREATE CAST
//! text_search  configurations and dictionaries
//! ```
//! `ddl/types/remove/user_objects.rs` finds what depends on these objects.

mod cast;
mod operator;
mod text_search;

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use crate::catalog::descriptor::{INFORMATION_SCHEMA_OID, Oid, PG_CATALOG_OID};
use crate::catalog::routine::RoutineKind;
use crate::catalog::user_objects::{ObjectBody, UserObject};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{
    AbsentForm, AbsentKind, AbsentObject, Attribute, AttributeValue, DropAbsent, ObjectAction, ObjectChange, ObjectStatement, RoutineWord,
};
use crate::functions::{FunctionBody, functions_named, quote_ident};
use crate::rights::check::not_owner;
use crate::types::DataType;

/// The function of an operator or a cast.
struct Function {
    oid: Oid,
    parameters: Vec<DataType>,
    returns: DataType,
    returns_set: bool,
    /// It is neither an aggregate nor a window function.
    is_plain: bool,
}

fn error<T>(code: &'static str, message: impl Into<String>) -> Result<T> {
    Err(SqlError::new(SqlState::of(code), message))
}

/// The value of an attribute that must be a name.
fn name_value(attribute: &Attribute) -> Result<&ast::ObjectName> {
    match &attribute.value {
        AttributeValue::Name(name) => Ok(name),
        AttributeValue::Absent => error("42601", format!("{} requires a parameter", attribute.name)),
        _ => error("42601", format!("argument of {} must be a name", attribute.name)),
    }
}

impl DdlRun<'_> {
    pub(super) async fn change_user_objects(&mut self, statement: &ObjectStatement) -> Result<()> {
        let kind = statement.kind;
        match &statement.action {
            ObjectAction::Create(name, attributes) => match kind.words {
                "operator" => self.create_operator(name, attributes).await,
                "text search configuration" => self.create_configuration(name, attributes).await,
                _ => self.create_dictionary(name, attributes).await,
            },
            ObjectAction::CreateCast(definition) => self.create_cast(definition).await,
            ObjectAction::Alter(named, change) => {
                let Some(object) = self.find_user_object(kind, named)? else { return Err(self.no_user_object(kind, named)) };
                self.must_own_user_object(&object)?;
                self.alter_user_object(object, change)
            }
            ObjectAction::Drop(drop, cascade) => self.drop_named_user_objects(drop, *cascade),
        }
    }

    /// Copies of the wanted operators, casts and text search objects of this database.
    pub(super) fn user_objects_where(&self, is_wanted: impl Fn(&UserObject) -> bool) -> Vec<UserObject> {
        let all = self.catalog().user_objects_of(self.database).iter();
        all.filter(|object| is_wanted(object)).map(|object| object.as_ref().clone()).collect()
    }

    pub(super) fn put_user_object(&mut self, object: UserObject) {
        self.changes.put_user_object(self.database, object);
    }

    /// `operator ===(integer,text)`, with the schema unless the search path has it.
    pub(super) fn shown_user_object(&self, object: &UserObject) -> String {
        let schema = self.schema_name(object.schema);
        let name = if object.operator().is_some() { object.name.clone() } else { quote_ident(&object.name) };
        object.described(&if self.search_path.contains(&schema) { name } else { format!("{}.{name}", quote_ident(&schema)) })
    }

    /// The schemas in which a name is looked for, and its last part.
    fn schemas_to_search(&self, name: &ast::ObjectName) -> Result<(Vec<Oid>, String)> {
        let (schema, last) = self.split_name(name)?;
        let Some(schema) = schema else {
            return Ok((self.search_path.iter().filter_map(|schema| self.catalog().schema_named(self.database, schema)).collect(), last));
        };
        let schema = self.schema_oid(&schema)?;
        self.rights().use_schema(schema)?;
        Ok((vec![schema], last))
    }

    /// The first object with this name that fits.
    fn named_user_object(&self, name: &ast::ObjectName, fits: impl Fn(&UserObject) -> bool) -> Result<Option<UserObject>> {
        let (schemas, last) = self.schemas_to_search(name)?;
        let found = self.user_objects_where(|object| object.name == last && fits(object));
        Ok(schemas.into_iter().find_map(|schema| found.iter().find(|object| object.schema == schema).cloned()))
    }

    fn written_types(&self, named: &AbsentObject) -> Result<Vec<Option<DataType>>> {
        let resolved = |ty: &Option<ast::DataType>| ty.as_ref().map(|ty| Ok(self.analyzer.data_type(self.catalog(), ty)?.0)).transpose();
        named.types.iter().flatten().map(resolved).collect()
    }

    pub(super) fn find_user_object(&self, kind: AbsentKind, named: &AbsentObject) -> Result<Option<UserObject>> {
        let types = self.written_types(named)?;
        match kind.form {
            AbsentForm::Cast => {
                Ok(self.user_objects_where(|object| object.cast().is_some_and(|cast| types == [Some(cast.from), Some(cast.to)])).pop())
            }
            AbsentForm::Operator if types.last() == Some(&None) => error("42601", "postfix operators are not supported"),
            AbsentForm::Operator => {
                self.named_user_object(&named.name, |object| object.operator().is_some_and(|o| types == [o.left, Some(o.right)]))
            }
            _ => self.named_user_object(&named.name, |object| object.noun() == kind.noun),
        }
    }

    /// Why ALTER or COMMENT ON has found no object of a user.
    fn no_user_object(&mut self, kind: AbsentKind, named: &AbsentObject) -> SqlError {
        match self.drop_absent(&DropAbsent { kind, if_exists: false, objects: vec![named.clone()] }) {
            Err(error) if error.code != SqlState::DEPENDENT_OBJECTS_STILL_EXIST => error,
            _ => SqlError::unsupported(format!("a change of a built-in {}", kind.noun)),
        }
    }

    fn must_own_user_object(&self, object: &UserObject) -> Result<()> {
        match object.cast() {
            Some(cast) => self.must_own_either(cast.from, cast.to),
            None if self.rights().has(object.owner) => Ok(()),
            None => Err(not_owner(object.noun(), &object.name)),
        }
    }

    fn drop_named_user_objects(&mut self, drop: &DropAbsent, cascade: bool) -> Result<()> {
        let mut found = vec![];
        for named in &drop.objects {
            match self.find_user_object(drop.kind, named) {
                Ok(Some(object)) => {
                    if !self.catalog().schemas.get(&object.schema).is_some_and(|schema| self.rights().has(schema.owner)) {
                        self.must_own_user_object(&object)?;
                    }
                    found.push(object.id);
                }
                Err(error) if !matches!(error.code, SqlState::UNDEFINED_OBJECT | SqlState::INVALID_SCHEMA_NAME) => return Err(error),
                _ => self.drop_absent(&DropAbsent { kind: drop.kind, if_exists: drop.if_exists, objects: vec![named.clone()] })?,
            }
        }
        self.drop_user_objects(&found, &[], cascade)
    }

    fn alter_user_object(&mut self, mut object: UserObject, change: &ObjectChange) -> Result<()> {
        match change {
            ObjectChange::Comment(text) => object.comment = text.clone().filter(|text| !text.is_empty()),
            ObjectChange::Owner(owner) => self.set_user_object_owner(&mut object, owner)?,
            ObjectChange::Rename(name) => {
                object.name.clone_from(name);
                self.check_new_place(&object)?;
            }
            ObjectChange::Schema(schema) => {
                let schema = self.schema_oid(schema)?;
                if std::mem::replace(&mut object.schema, schema) != schema {
                    self.check_new_place(&object)?;
                }
            }
            ObjectChange::Set(attributes) if object.operator().is_some() => return self.alter_operator(object, attributes),
            ObjectChange::Set(options) => self.alter_dictionary(&mut object, options)?,
            ObjectChange::Mapping(tokens, change) => self.alter_mappings(&mut object, tokens, change)?,
        }
        self.put_user_object(object);
        Ok(())
    }

    fn check_schema(&self, schema: Oid) -> Result<()> {
        if matches!(schema, PG_CATALOG_OID | INFORMATION_SCHEMA_OID) || self.is_temporary_schema(schema) {
            return Err(SqlError::unsupported("a user's operator or text search object in a system or temporary schema"));
        }
        self.rights().create_in(schema)
    }

    pub(super) fn is_temporary_schema(&self, schema: Oid) -> bool {
        self.catalog().temporary().schema().is_some_and(|own| own.id == schema)
    }

    /// The object that has the schema, the name and the operands of this one.
    fn rival_of(&self, object: &UserObject) -> Option<UserObject> {
        let key = |one: &UserObject| (one.schema, one.name.clone(), one.noun(), one.operator().map(|operator| operator.operands()));
        self.user_objects_where(|other| key(other) == key(object)).pop()
    }

    fn check_new_place(&self, object: &UserObject) -> Result<()> {
        self.check_schema(object.schema)?;
        match self.rival_of(object) {
            None => Ok(()),
            Some(_) if object.operator().is_some() => Err(duplicate_key("pg_operator_oprname_l_r_n_index")),
            Some(_) => {
                let schema = self.schema_name(object.schema);
                error("42710", format!("{} \"{}\" already exists in schema \"{schema}\"", object.noun(), object.name))
            }
        }
    }

    /// A new object of the present role, not stored yet.
    async fn new_user_object(&self, name: &ast::ObjectName, body: ObjectBody) -> Result<UserObject> {
        let (schema, name) = self.split_name(name)?;
        let schema = match schema.as_deref() {
            Some("pg_temp") => PG_CATALOG_OID,
            Some(schema) => self.schema_oid(schema)?,
            None => self.creation_schema()?,
        };
        self.check_schema(schema)?;
        let (id, owner) = (self.store.allocate_oid().await?, self.role);
        Ok(UserObject { id, schema, name, owner, comment: None, body })
    }

    /// The schema and the owner of a user's type.
    fn place_of_type(&self, ty: DataType) -> Option<(Oid, Oid)> {
        let ty = ty.element().unwrap_or(ty);
        let of_relation = || self.catalog().relations.get(&ty.0).map(|relation| (relation.schema, relation.owner));
        self.catalog().own_type(ty).map(|own| (own.schema, own.owner)).or_else(of_relation)
    }

    /// Checks that the role may use a type in an object that outlives the session.
    fn check_type_usage(&self, ty: DataType) -> Result<()> {
        self.may_use(ty)?;
        if self.place_of_type(ty).is_some_and(|(schema, _)| self.is_temporary_schema(schema)) {
            return Err(SqlError::unsupported("an operator or a cast of a temporary type"));
        }
        Ok(())
    }

    /// The function with this name and, if they are given, exactly these parameters.
    fn exact_function(&self, name: &ast::ObjectName, types: Option<&[DataType]>) -> Result<Function> {
        if let Some(routine) = self.find_routine(RoutineWord::Function, name, types)? {
            if self.is_temporary_schema(routine.schema) {
                return Err(SqlError::unsupported("an operator or a cast with a temporary function"));
            }
            let (returns, returns_set, is_plain) = (routine.returns, routine.returns_set, routine.kind == RoutineKind::Function);
            return Ok(Function { oid: routine.id, parameters: routine.input_types(), returns, returns_set, is_plain });
        }
        let (schema, last) = self.split_name(name)?;
        let is_there = schema.is_none_or(|schema| schema == "pg_catalog" || crate::catalog::extension::has_function(&schema, &last));
        let found: Vec<_> = functions_named(&last).iter().filter(|def| is_there && types.is_none_or(|types| def.args == types)).collect();
        match (&found[..], types) {
            ([def], _) => Ok(Function {
                oid: def.oid,
                parameters: def.args.to_vec(),
                returns: def.returns,
                returns_set: matches!(def.body, FunctionBody::Set { .. }),
                is_plain: !matches!(def.body, FunctionBody::Aggregate { .. } | FunctionBody::Window),
            }),
            ([], Some(types)) => {
                let shown = format!("function {}({})", display(name), types.iter().map(|ty| ty.name()).collect::<Vec<_>>().join(", "));
                if is_there && crate::functions::is_known_unsupported(&last, types) {
                    return Err(SqlError::unsupported(shown));
                }
                error("42883", format!("{shown} does not exist"))
            }
            ([], None) => error("42883", format!("could not find a function named \"{}\"", display(name))),
            _ => error("42725", format!("function name \"{}\" is not unique", display(name))),
        }
    }
}

/// PostgreSQL reports some duplicates as violations of the indexes of its catalog.
fn duplicate_key(index: &str) -> SqlError {
    SqlError::new(SqlState::UNIQUE_VIOLATION, format!("duplicate key value violates unique constraint \"{index}\""))
}
