//! CREATE CAST.

use sqlparser::ast;

use super::{Function, error};
use crate::catalog::user_objects::{ObjectBody, UserCast, UserObject};
use crate::ddl::DdlRun;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::CastDefinition;
use crate::functions::coerce::{can_coerce, is_polymorphic};
use crate::rights::check::refused;
use crate::types::casts::cast_rows;
use crate::types::{CastContext, CastMethod, DataType, find_cast};

/// `42P17`
const INVALID_DEFINITION: &str = "42P17";

fn is_binary_coercible(from: DataType, to: DataType) -> bool {
    let is_relabeled = find_cast(from, to, CastContext::Implicit).is_some_and(|cast| cast.method == CastMethod::Relabel);
    from == to || (is_relabeled && !to.is_domain()) || (is_polymorphic(to) && can_coerce(&[from], &[to]))
}

fn check_function(function: &Function, from: DataType, to: DataType) -> Result<()> {
    let problem = match function.parameters[..] {
        [] | [_, _, _, _, ..] => "cast function must take one to three arguments",
        [first, ..] if !is_binary_coercible(from, first) => {
            "argument of cast function must match or be binary-coercible from source data type"
        }
        [_, second, ..] if second != DataType::INT4 => "second argument of cast function must be type integer",
        [_, _, third] if third != DataType::BOOL => "third argument of cast function must be type boolean",
        _ if !is_binary_coercible(function.returns, to) => {
            "return data type of cast function must match or be binary-coercible to target data type"
        }
        _ if !function.is_plain => "cast function must be a normal function",
        _ if function.returns_set => "cast function must not return a set",
        _ => return Ok(()),
    };
    error(INVALID_DEFINITION, problem)
}

/// Values here do not have PostgreSQL's bytes. So only types whose value is their text can be cast WITHOUT FUNCTION.
fn check_binary_compatible(from: DataType, to: DataType) -> Result<()> {
    let either = |is: fn(DataType) -> bool| is(from) || is(to);
    let layout = |ty: DataType| ty.info().map(|info| (info.len, info.by_value, info.align));
    let is_text = |ty: DataType| matches!(ty, DataType::TEXT | DataType::VARCHAR | DataType::BPCHAR | DataType::CITEXT | DataType::JSON);
    let problem = match () {
        () if layout(from) != layout(to) => "source and target data types are not physically compatible",
        () if either(DataType::is_composite) => "composite data types are not binary-compatible",
        () if either(DataType::is_enum) => "enum data types are not binary-compatible",
        () if either(DataType::is_array) => "array data types are not binary-compatible",
        () if either(DataType::is_domain) => "domain data types must not be marked binary-compatible",
        () if is_text(from) && is_text(to) => return Ok(()),
        () => return Err(SqlError::unsupported(format!("a cast from {} to {} WITHOUT FUNCTION", from.name(), to.name()))),
    };
    error(INVALID_DEFINITION, problem)
}

impl DdlRun<'_> {
    pub(super) async fn create_cast(&mut self, definition: &CastDefinition) -> Result<()> {
        let [Some(from), Some(to)] = self.written_types(&definition.types)?[..] else {
            return Err(SqlError::internal("a cast without types"));
        };
        self.check_cast_types(from, to)?;
        let function = definition.function.as_ref().map(|(name, types)| self.cast_function(name, types.as_deref())).transpose()?;
        function.iter().try_for_each(|function| check_function(function, from, to))?;
        if from == to && function.as_ref().is_none_or(|function| function.parameters.len() < 2) {
            return error(INVALID_DEFINITION, "source data type and target data type are the same");
        }
        let is_same = |object: &UserObject| object.cast().is_some_and(|cast| (cast.from, cast.to) == (from, to));
        if cast_rows().any(|cast| (cast.0, cast.1) == (from, to)) || !self.user_objects_where(is_same).is_empty() {
            return error("42710", format!("cast from type {} to type {} already exists", from.name(), to.name()));
        }
        if from == to {
            return Err(SqlError::unsupported("a cast of a type to itself"));
        }
        if definition.method == 'b' {
            if !self.rights().is_superuser() {
                return Err(refused("must be superuser to create a cast WITHOUT FUNCTION"));
            }
            check_binary_compatible(from, to)?;
        }
        let (function, context, method) = (function.map_or(0, |function| function.oid), definition.context, definition.method);
        let (id, body) = (self.store.allocate_oid().await?, ObjectBody::Cast(UserCast { from, to, function, context, method }));
        self.put_user_object(UserObject { id, schema: 0, name: String::new(), owner: 0, comment: None, body });
        Ok(())
    }

    fn check_cast_types(&mut self, from: DataType, to: DataType) -> Result<()> {
        let sides = [("source", from), ("target", to)];
        if let Some((side, ty)) = sides.iter().find(|(_, ty)| ty.is_pseudo()) {
            return error("42809", format!("{side} data type {} is a pseudo-type", ty.name()));
        }
        self.must_own_either(from, to)?;
        self.check_type_usage(from)?;
        self.check_type_usage(to)?;
        if let Some((side, _)) = sides.iter().find(|(_, ty)| ty.is_domain()) {
            let message = format!("cast will be ignored because the {side} data type is a domain");
            self.notices.push(("WARNING", SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)));
        }
        Ok(())
    }

    fn cast_function(&self, name: &ast::ObjectName, written: Option<&[ast::DataType]>) -> Result<Function> {
        let resolved = |ty: &ast::DataType| self.analyzer.data_type(self.catalog(), ty).map(|(ty, _)| ty);
        let types = written.map(|types| types.iter().map(resolved).collect::<Result<Vec<_>>>()).transpose()?;
        self.exact_function(name, types.as_deref())
    }

    /// A cast belongs to the owners of its types.
    pub(super) fn must_own_either(&self, from: DataType, to: DataType) -> Result<()> {
        let owns = |ty: DataType| self.place_of_type(ty).is_some_and(|(_, owner)| self.rights().has(owner));
        if self.rights().is_superuser() || owns(from) || owns(to) {
            return Ok(());
        }
        Err(refused(format!("must be owner of type {} or type {}", from.name(), to.name())))
    }
}
