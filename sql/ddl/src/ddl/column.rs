//! Columns: what CREATE TABLE and ADD COLUMN say of them.

use sqlparser::ast;

use super::advice::note;
use super::constraint::undefined_column;
use super::{DdlRun, MAX_COLUMNS};
use crate::catalog::descriptor::*;
use crate::catalog::names::columns_used;
use crate::catalog::types::references;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{ColumnDefinition, ColumnProperty, SequenceOption};
use crate::types::{DataType, NO_TYPMOD};

impl DdlRun<'_> {
    /// Adds a column: type, default, identity, serial, generated expression, NOT NULL. Constraints are the caller's.
    pub(super) async fn add_column(&mut self, relation: &mut RelationDescriptor, definition: &ColumnDefinition) -> Result<u32> {
        let serial = serial_type(&definition.ty);
        let ty = match serial {
            Some(ty) => (ty, NO_TYPMOD),
            None => self.analyzer.data_type(self.changes.snapshot(), &definition.ty)?,
        };
        self.add_column_as(relation, definition, ty, serial.is_some()).await
    }

    /// The same with a type that is known.
    pub(super) async fn add_column_as(
        &mut self,
        relation: &mut RelationDescriptor,
        definition: &ColumnDefinition,
        (ty, typmod): (DataType, i32),
        serial: bool,
    ) -> Result<u32> {
        let name = definition.name.clone();
        let mut column = plain_column(name.clone(), ty, typmod);
        column.collation = self.column_collation(definition.collation.as_ref(), ty)?;
        let (mut sequence_options, mut null, mut not_null) = (None, false, false);
        let twice = |what: &str| {
            let message = format!("multiple {what} specified for column \"{name}\" of table \"{}\"", relation.name);
            SqlError::new(SqlState::SYNTAX_ERROR, message)
        };
        for property in &definition.properties {
            match property {
                ColumnProperty::Null => null = true,
                ColumnProperty::NotNull => not_null = true,
                ColumnProperty::Default(_) if column.default.is_some() || serial => return Err(twice("default values")),
                ColumnProperty::Default(expr) => {
                    let bound = self.analyzer.expression(self.changes.snapshot(), None, expr, ty, typmod, "DEFAULT");
                    column.default = Some(bound.map_err(no_column_in_default)?);
                }
                ColumnProperty::Identity { .. } if column.identity.is_some() => return Err(twice("identity specifications")),
                ColumnProperty::Identity { always, options } => {
                    column.identity = Some(if *always { Identity::Always } else { Identity::ByDefault });
                    sequence_options = Some(options.clone());
                }
                ColumnProperty::Generated(_) | ColumnProperty::Virtual(_) if column.generated.is_some() => {
                    return Err(twice("generation clauses"));
                }
                // Bound when all columns are known: kept as written until then.
                ColumnProperty::Generated(expr) => column.generated = Some(expr.to_string()),
                ColumnProperty::Virtual(expr) => (column.generated, column.is_virtual) = (Some(expr.to_string()), true),
                ColumnProperty::Harmless(advice) => note(&mut column, &advice.kept)?,
                ColumnProperty::Constraint(_) => {}
            }
        }
        column.not_null = not_null || serial || column.identity.is_some();
        self.refuse_contradictions(&relation.name, &column, null, serial)?;
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a column of no table")) };
        let id = push_column(&relation.name, table, column)?;
        if serial || sequence_options.is_some() {
            self.own_sequence(relation, id, ty, &sequence_options.unwrap_or_default()).await?;
        }
        Ok(id)
    }

    fn refuse_contradictions(&self, table: &str, column: &ColumnDescriptor, null: bool, serial: bool) -> Result<()> {
        let name = &column.name;
        let both =
            |what: &str| SqlError::new(SqlState::SYNTAX_ERROR, format!("both {what} specified for column \"{name}\" of table \"{table}\""));
        if null && column.not_null {
            let message = format!("conflicting NULL/NOT NULL declarations for column \"{name}\" of table \"{table}\"");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        match (&column.identity, &column.default, &column.generated) {
            (Some(_), _, _) if serial => Err(both("default and identity")),
            (Some(_), Some(_), _) => Err(both("default and identity")),
            (_, Some(_), Some(_)) => Err(both("default and generation expression")),
            (Some(_), _, Some(_)) => Err(both("identity and generation expression")),
            (Some(_), ..) => may_be_identity(column.ty),
            _ => Ok(()),
        }
    }

    /// Makes the sequence behind a serial or identity column, and the column's default.
    pub(super) async fn own_sequence(
        &mut self,
        relation: &mut RelationDescriptor,
        column: u32,
        ty: DataType,
        options: &[SequenceOption],
    ) -> Result<()> {
        let (table_name, relation_id, mut schema) = (relation.name.clone(), relation.id, relation.schema);
        let RelationKind::Table(table) = &mut relation.kind else { return Ok(()) };
        let Some(descriptor) = table.columns.iter_mut().find(|c| c.id == column) else { return Ok(()) };
        let named = options.iter().rev().find_map(|o| if let SequenceOption::Name(name) = o { Some(name) } else { None });
        let name = match named {
            Some(name) => {
                let (given, last) = self.split_name(name)?;
                if let Some(given) = given {
                    schema = self.schema_oid(&given)?;
                }
                last
            }
            None => self.choose_name(schema, &table_name, &descriptor.name, "seq", &[]),
        };
        let sequence = self.new_sequence(schema, name, ty, options, Some((relation_id, column))).await?;
        descriptor.owned_sequence = Some(sequence);
        let unlogged = options.iter().rev().find_map(|o| if let SequenceOption::Logged(logged) = o { Some(!logged) } else { None });
        if unlogged.unwrap_or(relation.unlogged) {
            self.set_unlogged(sequence, true)?;
        }
        let constant = references::relation_constant(sequence);
        descriptor.default = Some(format!("nextval({constant})"));
        Ok(())
    }
}

/// A default sees no columns: PostgreSQL says so instead of not finding them.
fn no_column_in_default(error: SqlError) -> SqlError {
    match error.code {
        SqlState::UNDEFINED_COLUMN => SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot use column reference in DEFAULT expression"),
        _ => error,
    }
}

/// A column with nothing but name and type.
pub(super) fn plain_column(name: String, ty: DataType, typmod: i32) -> ColumnDescriptor {
    ColumnDescriptor {
        id: 0,
        name,
        ty,
        typmod,
        not_null: false,
        default: None,
        identity: None,
        generated: None,
        owned_sequence: None,
        missing_value: None,
        hidden: false,
        comment: None,
        ..ColumnDescriptor::default()
    }
}

/// A view's column: what DDL by query knows of it.
pub(super) fn view_column(id: u32, name: String, ty: DataType, typmod: i32) -> ColumnDescriptor {
    ColumnDescriptor { id, ..plain_column(name, ty, typmod) }
}

/// Refuses the name of a system column for a column of a table.
pub(super) fn refuse_system_name(name: &str) -> Result<()> {
    const SYSTEM: [&str; 6] = ["tableoid", "ctid", "xmin", "xmax", "cmin", "cmax"];
    if SYSTEM.contains(&name) {
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, format!("column name \"{name}\" conflicts with a system column name")));
    }
    Ok(())
}

/// Appends a column, giving it its id.
pub(super) fn push_column(table_name: &str, table: &mut TableDescriptor, mut column: ColumnDescriptor) -> Result<u32> {
    refuse_system_name(&column.name)?;
    if !column.index_expression && table.column_named(&column.name).is_some() {
        let message = format!("column \"{}\" specified more than once", column.name);
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    if matches!(
        column.ty,
        DataType::UNKNOWN | DataType::VOID | DataType::RECORD | DataType::ANY | DataType::ANYELEMENT | DataType::ANYARRAY
    ) {
        let ty = crate::types::format_type(column.ty, NO_TYPMOD);
        let message = format!("column \"{}\" has pseudo-type {ty}", column.name);
        return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message));
    }
    if table.columns.len() >= MAX_COLUMNS {
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, format!("table \"{table_name}\" can have at most {MAX_COLUMNS} columns")));
    }
    column.id = table.next_column;
    table.next_column += 1;
    table.columns.push(column);
    Ok(table.next_column - 1)
}

/// The hidden column that stands for an expression in an index: that of another index, if it has the same.
pub(super) fn expression_column(
    table_name: &str,
    table: &mut TableDescriptor,
    name: &str,
    expression: &str,
    ty: DataType,
    typmod: i32,
) -> Result<u32> {
    let same = |c: &&ColumnDescriptor| c.index_expression && c.ty == ty && c.generated.as_deref() == Some(expression);
    if let Some(column) = table.columns.iter().find(same) {
        return Ok(column.id);
    }
    // No user's name begins like this, so nobody can name it.
    let mut column = plain_column(format!("{MARKER}{name}"), ty, typmod);
    (column.hidden, column.generated, column.index_expression) = (true, Some(expression.to_owned()), true);
    push_column(table_name, table, column)
}

/// Removes the expressions that no index has any more.
pub(super) fn forget_unused_expressions(table: &mut TableDescriptor) {
    let used: Vec<u32> = table.all_indexes().flat_map(|i| i.keys.iter().map(|k| k.column)).collect();
    table.columns.retain(|c| !c.index_expression || c.partition_key || used.contains(&c.id));
}

/// A column that statements can name; `42703` if there is none.
pub(super) fn visible_column<'t>(table: &'t mut TableDescriptor, name: &str, table_name: &str) -> Result<&'t mut ColumnDescriptor> {
    table.columns.iter_mut().find(|c| c.name == name && c.has_name()).ok_or_else(|| undefined_column(name, table_name))
}

fn serial_type(ty: &ast::DataType) -> Option<DataType> {
    match ty.to_string().to_ascii_lowercase().as_str() {
        "smallserial" | "serial2" => Some(DataType::INT2),
        "serial" | "serial4" => Some(DataType::INT4),
        "bigserial" | "serial8" => Some(DataType::INT8),
        _ => None,
    }
}

/// `22023` for a type that an identity column cannot have.
pub(super) fn may_be_identity(ty: DataType) -> Result<()> {
    if matches!(ty, DataType::INT2 | DataType::INT4 | DataType::INT8) {
        return Ok(());
    }
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "identity column type must be smallint, integer, or bigint"))
}

/// `42P17` for a generated column that is computed from a generated one.
pub(super) fn refuse_generated_source(expression: &str, relation: &RelationDescriptor) -> Result<()> {
    let Some(table) = relation.table() else { return Ok(()) };
    let used = columns_used(expression, &table.columns);
    let generated = |c: &&ColumnDescriptor| used.contains(&c.id) && c.generated.is_some() && !c.hidden;
    let Some(column) = table.columns.iter().find(generated) else { return Ok(()) };
    let message = format!("cannot use generated column \"{}\" in column generation expression", column.name);
    Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message).detail("A generated column cannot reference another generated column."))
}
