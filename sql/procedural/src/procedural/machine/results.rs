//! The arguments and the result of a routine, and its calls of procedures.

use super::{Machine, whole};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::exec::routine::Returned;
use crate::exec::spill::RowStore;
use crate::front::variables::{Field, Kind, Use};
use crate::procedural::code::{Query, SqlId, Target};
use crate::procedural::frame::{self, Typed};
use crate::procedural::host::{Host, Rows};
use crate::procedural::signature::{FIRST_SLOT, Operand, ResultStep, Returns, Signature};
use crate::procedural::{sql_body, values};
use crate::types::{DataType, Datum, NO_TYPMOD, Record};

/// What a routine has returned so far.
pub struct Results {
    value: Datum,
    /// The values of a set; the latest ones are in the batch.
    set: Option<Box<(RowStore, RowBatch)>>,
}

impl Results {
    /// For a routine that returns one value.
    pub fn one(initial: Datum) -> Self {
        Results { value: initial, set: None }
    }

    /// For one that returns a set. The store has one column.
    pub fn set(store: RowStore) -> Self {
        Results { value: Datum::Null, set: Some(Box::new((store, RowBatch::new(1)))) }
    }

    fn add(&mut self, value: Datum) -> Result<()> {
        let Some((store, batch)) = self.set.as_deref_mut() else {
            self.value = value;
            return Ok(());
        };
        batch.push_owned([value]);
        if batch.is_full() || batch.is_wide() { store.push(std::mem::replace(batch, RowBatch::new(1))) } else { Ok(()) }
    }

    pub(super) fn finish(self) -> Result<Returned> {
        let Some((mut store, batch)) = self.set.map(|set| *set) else { return Ok(Returned::Value(self.value)) };
        store.push(batch)?;
        Ok(Returned::Set(Box::new(store)))
    }
}

fn wrong_type(message: &str) -> SqlError {
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

/// A row as a record that carries its names and types.
fn anonymous(columns: &[Field], row: Vec<Datum>) -> Datum {
    let header = Record::header(columns.iter().map(|column| (column.name.as_str(), column.typmod)));
    Datum::Record(Record::anonymous(row, columns.iter().map(|column| column.ty), Some(header)))
}

/// PL/pgSQL converts no field of a returned row: each must have the declared type.
fn check_structure(columns: &[Field], fields: &[Field], message: &str) -> Result<()> {
    let detail = match columns.iter().zip(fields).position(|(column, field)| column.ty.base() != field.ty.base()) {
        Some(at) => {
            let (given, wanted) = (columns[at].ty.name(), fields[at].ty.name());
            format!("Returned type {given} does not match expected type {wanted} in column {}.", at + 1)
        }
        None if columns.len() == fields.len() => return Ok(()),
        None => format!("Number of returned columns ({}) does not match expected column count ({}).", columns.len(), fields.len()),
    };
    Err(wrong_type(message).detail(detail))
}

/// A row, whose columns correspond to the fields of the result, as a value of it.
fn row_value(returns: &Returns, columns: &[Field], row: Vec<Datum>, host: &impl Host) -> Result<Datum> {
    let typed = |(value, column): (Datum, &Field)| Typed { value, ty: column.ty, typmod: column.typmod };
    match returns {
        Returns::Void => Ok(Datum::Void),
        Returns::Value(ty) => row.into_iter().zip(columns).next().map_or(Ok(Datum::Null), |only| host.convert(typed(only), *ty, NO_TYPMOD)),
        Returns::Record => Ok(anonymous(columns, row)),
        Returns::Trigger(fields) | Returns::Row(fields, _) => {
            let convert = |(given, field): (Typed, &Field)| match (given.ty, given.typmod) == (field.ty, field.typmod) {
                true => Ok(given.value),
                false => host.convert(given, field.ty, field.typmod),
            };
            let row = row.into_iter().zip(columns).map(typed).zip(fields.iter()).map(convert).collect::<Result<Vec<_>>>()?;
            match returns {
                Returns::Row(_, Some(ty)) => host.convert(Typed::new(frame::whole(Some(*ty), &row), ty.base()), *ty, NO_TYPMOD),
                Returns::Row(..) => Ok(anonymous(fields, row)),
                _ => Ok(Datum::Record(row.into())),
            }
        }
    }
}

impl Machine {
    /// Gives the parameters their values, which have the declared types.
    pub(super) fn take_arguments(&mut self, arguments: Vec<Typed>) -> Result<()> {
        for (slot, argument) in (FIRST_SLOT..).zip(arguments).filter(|(_, argument)| !argument.value.is_null()) {
            if matches!(self.frame.kind(slot), Kind::Value(..)) {
                self.frame.set(&whole(slot), argument.value)?;
                continue;
            }
            let (fields, row) = match (self.frame.fixed_fields(slot), &argument.value) {
                (Some(fields), Datum::Record(row)) if argument.ty == DataType::RECORD => (fields, row.to_vec()),
                (fixed, _) => {
                    let (fields, row) = values::fields_of(&argument).ok_or_else(|| SqlError::internal("an argument is no row"))?;
                    (fixed.unwrap_or(fields), row)
                }
            };
            self.frame.set_row(slot, fields, row)?;
        }
        Ok(())
    }

    pub(super) async fn give_result(&mut self, step: &ResultStep, signature: &Signature, host: &mut impl Host) -> Result<()> {
        let value = match step {
            ResultStep::Return(operand) => self.operand(*operand, signature, false, host).await?,
            ResultStep::Next(operand) => self.operand(*operand, signature, true, host).await?,
            ResultStep::Query(query) => return self.return_query(query, signature, host).await,
            ResultStep::LastStatement(sql) => return self.last_statement(*sql, signature, host).await,
            ResultStep::Missing => {
                let what = if matches!(signature.returns, Returns::Trigger(_)) { "trigger procedure" } else { "function" };
                return Err(SqlError::new(SqlState::of("2F005"), format!("control reached end of {what} without RETURN")));
            }
        };
        self.results.add(value)
    }

    async fn operand(&mut self, operand: Operand, signature: &Signature, is_next: bool, host: &mut impl Host) -> Result<Datum> {
        let returns = &signature.returns;
        let row = match (operand, returns) {
            (Operand::Outputs, _) => return Ok(self.outputs(signature)),
            (Operand::Record(slot), Returns::Value(ty)) => {
                let (value, own) = match (self.frame.row_type(slot), self.frame.row(slot)) {
                    (None, Some((fields, row))) => (anonymous(&fields, row), DataType::RECORD),
                    (own, _) => (self.frame.used(Use { slot, field: None }), own.unwrap_or(DataType::RECORD)),
                };
                return host.convert(Typed::new(value, own), *ty, NO_TYPMOD);
            }
            (Operand::Record(slot), _) => self.frame.row(slot),
            (Operand::Expression(sql), _) => match (host.value(sql, &self.frame).await?, returns) {
                (_, Returns::Void) => return Ok(Datum::Void),
                (given, Returns::Value(ty)) => return host.convert(given, *ty, NO_TYPMOD),
                (given, _) if given.value.is_null() => None,
                (given, _) => Some(
                    values::fields_of(&given)
                        .ok_or_else(|| wrong_type("cannot return non-composite value from function returning composite type"))?,
                ),
            },
        };
        let Some((columns, row)) = row else {
            return match returns {
                // A set has no NULL rows, only rows of NULLs.
                Returns::Row(fields, _) if is_next => row_value(returns, fields, vec![Datum::Null; fields.len()], host),
                _ => Ok(Datum::Null),
            };
        };
        match returns {
            Returns::Trigger(fields) => {
                check_structure(&columns, fields, "returned row structure does not match the structure of the triggering table")?;
            }
            Returns::Row(fields, _) if is_next => check_structure(&columns, fields, "wrong record type supplied in RETURN NEXT")?,
            Returns::Row(fields, _) => check_structure(&columns, fields, "returned record type does not match expected record type")?,
            _ => {}
        }
        row_value(returns, &columns, row, host)
    }

    /// The output parameters as the result.
    fn outputs(&self, signature: &Signature) -> Datum {
        let value = |slot: &usize| match (self.frame.row_type(*slot), self.frame.row(*slot)) {
            (None, Some((fields, row))) => anonymous(&fields, row),
            _ => self.frame.used(Use { slot: *slot, field: None }),
        };
        match (&signature.outputs[..], &signature.returns) {
            ([only], _) if !signature.is_procedure => value(only),
            (all, Returns::Row(fields, _)) => anonymous(fields, all.iter().map(value).collect()),
            _ => Datum::Null,
        }
    }

    async fn return_query(&mut self, query: &Query, signature: &Signature, host: &mut impl Host) -> Result<()> {
        let mut rows = self.rows_of(query, host).await?;
        let message = "structure of query does not match function result type";
        match &signature.returns {
            Returns::Value(ty) => check_structure(&rows.columns, &[Field { name: String::new(), ty: *ty, typmod: NO_TYPMOD }], message)?,
            Returns::Row(fields, _) => check_structure(&rows.columns, fields, message)?,
            _ => {}
        }
        self.count = self.add_rows(&mut rows, signature, host).await?;
        self.frame.set_found(self.count > 0);
        Ok(())
    }

    async fn add_rows(&mut self, rows: &mut Rows, signature: &Signature, host: &mut impl Host) -> Result<u64> {
        let mut count = 0u64;
        while let Some(row) = rows.next_row()? {
            self.add_row(&rows.columns, row, signature, host)?;
            count += 1;
            if count.is_multiple_of(1024) {
                host.go_on().await?;
            }
        }
        Ok(count)
    }

    fn add_row(&mut self, columns: &[Field], mut row: Vec<Datum>, signature: &Signature, host: &impl Host) -> Result<()> {
        let returns = &signature.returns;
        if !signature.is_sql || !sql_body::is_whole_row(returns, columns, signature.is_procedure) {
            return self.results.add(row_value(returns, columns, row, host)?);
        }
        let Some((columns, row)) = row.pop().and_then(|value| values::fields_of(&Typed::new(value, columns[0].ty))) else {
            return self.results.add(Datum::Null);
        };
        sql_body::check_result(returns, &columns, true)?;
        self.results.add(row_value(returns, &columns, row, host)?)
    }

    async fn last_statement(&mut self, sql: SqlId, signature: &Signature, host: &mut impl Host) -> Result<()> {
        if signature.returns_set {
            let mut rows = host.rows(sql, &self.frame).await?;
            sql_body::check_result(&signature.returns, &rows.columns, false)?;
            return self.add_rows(&mut rows, signature, host).await.map(drop);
        }
        let (columns, rows) = host.run(sql, &self.frame, 1).await?.rows.ok_or_else(|| sql_body::no_final_query(&signature.returns))?;
        sql_body::check_result(&signature.returns, &columns, signature.is_procedure)?;
        rows.into_iter().next().map_or(Ok(()), |row| self.add_row(&columns, row, signature, host))
    }

    /// CALL. Each output goes to the variable that was its argument.
    pub(super) async fn call(&mut self, sql: SqlId, arguments: &[Option<Target>], host: &mut impl Host) -> Result<()> {
        let writable = |position: usize| arguments.get(position)?.as_ref();
        let outputs = host.call(sql, &self.frame, self.around(), &|position| writable(position).is_some()).await?;
        for (target, value) in outputs.into_iter().filter_map(|(position, value)| Some((writable(position)?, value))) {
            let variable = &self.code.variables[target.slot];
            if variable.constant {
                return Err(SqlError::new(SqlState::of("22005"), format!("variable \"{}\" is declared CONSTANT", variable.name)));
            }
            values::assign(&mut self.frame, target, value, host)?;
        }
        Ok(())
    }
}
