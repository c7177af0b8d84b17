//! The trigger functions of `pg_catalog`.

use super::Firing;
use crate::catalog::descriptor::ColumnDescriptor;
use crate::catalog::trigger::{BuiltinTrigger, TriggerEvent, TriggerTiming, row_columns};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::context::ExecContext;
use crate::exec::value;
use crate::functions::vector_of_texts;
use crate::types::{DataType, Datum, NO_TYPMOD};

const TSVECTOR: DataType = DataType(3614);
const REGCONFIG: DataType = DataType(3734);

/// Returns the row that the function returns. `assigned`: the columns that an UPDATE sets.
pub(super) fn call(
    function: BuiltinTrigger,
    firing: &Firing<'_>,
    assigned: &[String],
    cx: &mut ExecContext<'_>,
) -> Result<Option<Vec<Datum>>> {
    match function {
        BuiltinTrigger::SuppressRedundantUpdates => suppress_redundant_updates(firing),
        BuiltinTrigger::TsvectorUpdate => update_tsvector(firing, false, assigned, cx).map(Some),
        BuiltinTrigger::TsvectorUpdateColumn => update_tsvector(firing, true, assigned, cx).map(Some),
    }
}

fn suppress_redundant_updates(firing: &Firing<'_>) -> Result<Option<Vec<Datum>>> {
    let misused =
        |how: &str| Err(SqlError::new(SqlState::of("39P01"), format!("suppress_redundant_updates_trigger: must be called {how}")));
    match firing.old.zip(firing.new) {
        _ if firing.event != TriggerEvent::Update => misused("on update"),
        _ if firing.trigger.timing != TriggerTiming::Before => misused("before update"),
        None => misused("for each row"),
        Some((old, new)) => Ok((!value::identical_rows(old, new)).then(|| new.to_vec())),
    }
}

/// Arguments: the `tsvector` column, the configuration or (`by_column`) the column that has it, and the text columns.
fn update_tsvector(firing: &Firing<'_>, by_column: bool, assigned: &[String], cx: &mut ExecContext<'_>) -> Result<Vec<Datum>> {
    let misused = |what: &str| Err(SqlError::new(SqlState::of("XX000"), format!("tsvector_update_trigger: {what}")));
    let (new, target, configuration, sources) = match (firing.new, &firing.trigger.arguments[..]) {
        _ if !firing.trigger.for_each_row => return misused("must be fired for row"),
        _ if firing.trigger.timing != TriggerTiming::Before => return misused("must be fired BEFORE event"),
        (None, _) => return misused("must be fired for INSERT or UPDATE"),
        (Some(new), [target, configuration, sources @ ..]) if !sources.is_empty() => (new, target, configuration, sources),
        _ => return misused("arguments must be tsvector_field, ts_config, text_field1, ...)"),
    };
    let target = column(firing, target, "tsvector column", "tsvector", |column| column.ty.base() == TSVECTOR)?;
    let configuration = if by_column {
        let value =
            new[column(firing, configuration, "configuration column", "regconfig", |column| column.ty.base() == REGCONFIG)?].clone();
        if value.is_null() {
            return Err(SqlError::new(SqlState::of("22004"), format!("configuration column \"{configuration}\" must not be null")));
        }
        value
    } else if configuration.contains('.') {
        value::cast(Datum::text(configuration), DataType::TEXT, REGCONFIG, NO_TYPMOD, true, &mut cx.eval().functions)?
    } else {
        let message = format!("text search configuration name \"{configuration}\" must be schema-qualified");
        return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
    };
    let mut texts = Vec::new();
    for source in sources {
        let is_text = |column: &ColumnDescriptor| matches!(column.ty.base(), DataType::TEXT | DataType::VARCHAR);
        texts.extend(new[column(firing, source, "column", "a character", is_text)?].as_str());
    }
    let mut row = new.to_vec();
    if firing.event == TriggerEvent::Insert || sources.iter().any(|source| assigned.contains(source)) {
        row[target] = vector_of_texts(&configuration, &texts)?;
    }
    Ok(row)
}

/// The position of the column that an argument names. Messages call it `role`, and its type `kind`.
fn column(firing: &Firing<'_>, name: &str, role: &str, kind: &str, fits: impl Fn(&ColumnDescriptor) -> bool) -> Result<usize> {
    match row_columns(firing.relation).enumerate().find(|(_, column)| column.name == name) {
        Some((at, column)) if fits(column) => Ok(at),
        Some(_) => Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("column \"{name}\" is not of {kind} type"))),
        None => Err(SqlError::new(SqlState::UNDEFINED_COLUMN, format!("{role} \"{name}\" does not exist"))),
    }
}
