//! Sequences: CREATE and ALTER SEQUENCE, serial columns, identity columns.

use sqlparser::ast;

use super::constraint::undefined_column;
use super::{DdlRun, Job, names};
use crate::catalog::descriptor::*;
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{CreateSequence, SequenceOption};
use crate::types::DataType;

impl DdlRun<'_> {
    pub(super) async fn create_sequence(&mut self, create: &CreateSequence) -> Result<()> {
        let (schema, last) = self.creation_target(&create.name, create.persistence).await?;
        if create.if_not_exists && self.exists_already(schema, &last) {
            return Ok(());
        }
        let oid = self.new_sequence(schema, last, DataType::INT8, &create.options, None).await?;
        if create.persistence == crate::front::statement::Persistence::Unlogged {
            self.set_unlogged(oid, true)?;
            self.no_effect("UNLOGGED");
        }
        for option in &create.options {
            if let SequenceOption::OwnedBy(owner) = option {
                self.set_owner(oid, owner.as_ref())?;
            }
        }
        Ok(())
    }

    /// Marks a relation, and the sequences that its columns own, as `UNLOGGED` or `LOGGED`.
    pub(super) fn set_unlogged(&mut self, id: Oid, unlogged: bool) -> Result<()> {
        let relation = self.current(id)?;
        let columns = relation.table().into_iter().flat_map(|table| &table.columns);
        for id in columns.filter_map(|column| column.owned_sequence).chain([id]) {
            let changed = RelationDescriptor { unlogged, ..self.current(id)? };
            self.changes.put_relation(changed);
        }
        Ok(())
    }

    /// Adds a sequence to the catalog.
    pub(super) async fn new_sequence(
        &mut self,
        schema: Oid,
        name: String,
        ty: DataType,
        options: &[SequenceOption],
        owned_by: Option<(Oid, u32)>,
    ) -> Result<Oid> {
        self.must_be_free(schema, &name)?;
        let ty = self.sequence_type(options)?.unwrap_or(ty);
        let mut sequence = SequenceDescriptor { ty, start: 0, increment: 1, min: 0, max: 0, cache: 1, cycle: false, owned_by };
        apply_options(&mut sequence, options, true)?;
        let id = self.store.allocate_oid().await?;
        let relation = self.new_relation(id, schema, name, RelationKind::Sequence(sequence));
        self.changes.put_relation(relation);
        Ok(id)
    }

    /// The type that the options ask for.
    fn sequence_type(&self, options: &[SequenceOption]) -> Result<Option<DataType>> {
        let asked = options.iter().rev().find_map(|o| if let SequenceOption::As(ty) = o { Some(ty) } else { None });
        asked.map(|ty| self.analyzer.data_type(self.changes.snapshot(), ty).map(|(ty, _)| ty)).transpose()
    }

    pub(super) fn alter_sequence(&mut self, if_exists: bool, name: &ast::ObjectName, options: &[SequenceOption]) -> Result<()> {
        if if_exists && self.find(name)?.is_none() {
            self.notice(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist, skipping", names::display(name)));
            return Ok(());
        }
        let relation = self.relation(name)?;
        self.change_sequence(relation.id, options)
    }

    /// Changes a sequence's options, and its state where they say so.
    pub(super) fn change_sequence(&mut self, id: Oid, options: &[SequenceOption]) -> Result<()> {
        let mut relation = self.current(id)?;
        let ty = self.sequence_type(options)?;
        let RelationKind::Sequence(sequence) = &mut relation.kind else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a sequence", relation.name)));
        };
        let before = sequence.start;
        if let Some(ty) = ty {
            retype(sequence, ty);
        }
        apply_options(sequence, options, false)?;
        let (start, changed) = (sequence.start, sequence.clone());
        self.changes.put_relation(relation);
        if !options.iter().any(|option| matches!(option, SequenceOption::Restart(_))) {
            self.jobs.push(Job::KeepSequence { sequence: id, start: before });
        }
        for option in options {
            match option {
                SequenceOption::Restart(at) => {
                    may_stand_at(&changed, at.unwrap_or(start))?;
                    let job = Job::ResetSequence { sequence: id, last: at.filter(|at| *at != start) };
                    self.jobs.push(job);
                }
                SequenceOption::OwnedBy(owner) => self.set_owner(id, owner.as_ref())?,
                _ => {}
            }
        }
        Ok(())
    }

    fn set_owner(&mut self, sequence: Oid, owner: Option<&ast::ObjectName>) -> Result<()> {
        let owned_by = match owner {
            None => None,
            Some(name) => {
                let mut parts = name.clone();
                let column = parts.0.pop().map(|p| p.to_string()).unwrap_or_default();
                let column = column.trim_matches('"').to_owned();
                if parts.0.is_empty() {
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, "invalid OWNED BY option")
                        .hint("Specify OWNED BY table.column or OWNED BY NONE."));
                }
                let (relation, table) = self.table(&parts)?;
                let own = self.current(sequence)?;
                let refuse = |what: &str| {
                    let message = format!("sequence must {what} as table it is linked to");
                    Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message))
                };
                if own.owner != relation.owner {
                    return refuse("have same owner");
                }
                if own.schema != relation.schema {
                    return refuse("be in same schema");
                }
                let column = table.column_named(&column).ok_or_else(|| undefined_column(&column, &relation.name))?;
                Some((relation.id, column.id))
            }
        };
        let mut relation = self.current(sequence)?;
        let RelationKind::Sequence(descriptor) = &mut relation.kind else { return Ok(()) };
        let before = std::mem::replace(&mut descriptor.owned_by, owned_by);
        if let Some((table, column)) = before.filter(|_| before != owned_by) {
            let owner = self.current(table)?;
            if owner.table().and_then(|t| t.column(column)).is_some_and(|c| c.identity.is_some()) {
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "cannot change ownership of identity sequence")
                    .detail(format!("Sequence \"{}\" is linked to table \"{}\".", relation.name, owner.name)));
            }
            self.note_owned(owner, column, |owned| owned.filter(|s| *s != sequence));
        }
        self.changes.put(Descriptor::Relation(Box::new(relation)));
        if let Some((table, column)) = owned_by {
            let owner = self.current(table)?;
            self.note_owned(owner, column, |owned| owned.or(Some(sequence)));
        }
        Ok(())
    }

    /// Changes which sequence a column says that it owns.
    fn note_owned(&mut self, mut relation: RelationDescriptor, column: u32, change: impl FnOnce(Option<Oid>) -> Option<Oid>) {
        if let Some(column) = relation.own_columns_mut().iter_mut().find(|c| c.id == column) {
            column.owned_sequence = change(column.owned_sequence);
            self.changes.put_relation(relation);
        }
    }
}

/// Whether a sequence may stand there.
pub fn may_stand_at(sequence: &SequenceDescriptor, value: i64) -> Result<()> {
    let SequenceDescriptor { min, max, .. } = *sequence;
    if (min..=max).contains(&value) {
        return Ok(());
    }
    let (limit, word, than) = if value < min { (min, "MINVALUE", "less") } else { (max, "MAXVALUE", "greater") };
    let message = format!("RESTART value ({value}) cannot be {than} than {word} ({limit})");
    Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message))
}

/// A sequence of another type: bounds that were the old type's become the new one's.
fn retype(sequence: &mut SequenceDescriptor, ty: DataType) {
    if let (Some((old_low, old_high)), Some((low, high))) = (bounds(sequence.ty), bounds(ty)) {
        if sequence.max == old_high {
            sequence.max = high;
        }
        if sequence.min == old_low {
            sequence.min = low;
        }
    }
    sequence.ty = ty;
}

/// Least and greatest value of a sequence's type.
fn bounds(ty: DataType) -> Option<(i64, i64)> {
    match ty {
        DataType::INT2 => Some((i64::from(i16::MIN), i64::from(i16::MAX))),
        DataType::INT4 => Some((i64::from(i32::MIN), i64::from(i32::MAX))),
        DataType::INT8 => Some((i64::MIN, i64::MAX)),
        _ => None,
    }
}

/// Applies options in PostgreSQL's order of dependence and checks the result (`sequence.c`, `init_params`).
fn apply_options(sequence: &mut SequenceDescriptor, options: &[SequenceOption], new: bool) -> Result<()> {
    let invalid = |message: String| SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message);
    let Some((low, high)) = bounds(sequence.ty) else {
        return Err(invalid("sequence type must be smallint, integer, or bigint".into()));
    };
    let (mut min, mut max, mut start) = (None, None, None);
    for option in options {
        match option {
            SequenceOption::Increment(0) => return Err(invalid("INCREMENT must not be zero".into())),
            SequenceOption::Increment(by) => sequence.increment = *by,
            SequenceOption::Min(value) => min = Some(*value),
            SequenceOption::Max(value) => max = Some(*value),
            SequenceOption::Start(value) => start = Some(*value),
            SequenceOption::Cache(n) if *n <= 0 => return Err(invalid(format!("CACHE ({n}) must be greater than zero"))),
            SequenceOption::Cache(n) => sequence.cache = *n,
            SequenceOption::Cycle(cycle) => sequence.cycle = *cycle,
            SequenceOption::As(_) | SequenceOption::Restart(_) | SequenceOption::OwnedBy(_) | SequenceOption::Name(_) => {}
            SequenceOption::Logged(_) if new && sequence.owned_by.is_some() => {}
            SequenceOption::Logged(_) => {
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, "LOGGED and UNLOGGED are options of a new identity column only"));
            }
        }
    }
    let up = sequence.increment > 0;
    if new || min.is_some() {
        sequence.min = min.flatten().unwrap_or(if up { 1 } else { low });
    }
    if new || max.is_some() {
        sequence.max = max.flatten().unwrap_or(if up { high } else { -1 });
    }
    if new || start.is_some() {
        sequence.start = start.unwrap_or(if up { sequence.min } else { sequence.max });
    }
    let ty = crate::types::format_type(sequence.ty, crate::types::NO_TYPMOD);
    if sequence.max > high || sequence.max < low {
        return Err(invalid(format!("MAXVALUE ({}) is out of range for sequence data type {ty}", sequence.max)));
    }
    if sequence.min < low || sequence.min > high {
        return Err(invalid(format!("MINVALUE ({}) is out of range for sequence data type {ty}", sequence.min)));
    }
    if sequence.min >= sequence.max {
        return Err(invalid(format!("MINVALUE ({}) must be less than MAXVALUE ({})", sequence.min, sequence.max)));
    }
    if sequence.start < sequence.min {
        return Err(invalid(format!("START value ({}) cannot be less than MINVALUE ({})", sequence.start, sequence.min)));
    }
    if sequence.start > sequence.max {
        return Err(invalid(format!("START value ({}) cannot be greater than MAXVALUE ({})", sequence.start, sequence.max)));
    }
    Ok(())
}
