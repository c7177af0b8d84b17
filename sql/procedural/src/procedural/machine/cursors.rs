//! Cursors of a running block. They are the host's, by name; a variable holds that name.

use super::{Entry, Machine, null, whole};
use crate::error::{Result, SqlError, SqlState};
use crate::front::FetchDirection;
use crate::front::variables::Use;
use crate::procedural::code::{Count, Query, Receiver, SqlId, Step, Way};
use crate::procedural::host::{Around, Host};
use crate::procedural::values;
use crate::types::{DataType, Datum};

impl Machine {
    /// What a cursor variable says.
    fn cursor_name(&self, cursor: usize) -> Option<String> {
        match self.frame.used(Use { slot: cursor, field: None }) {
            Datum::Text(name) => Some(name.to_string()),
            _ => None,
        }
    }

    /// The cursor that a variable stands for.
    pub(super) fn cursor(&self, cursor: usize) -> Result<String> {
        let variable = &self.code.variables[cursor].name;
        self.cursor_name(cursor).ok_or_else(|| null(&format!("cursor variable \"{variable}\" is null")))
    }

    fn call_cursor(&mut self, cursor: usize, name: &str) -> Result<()> {
        self.frame.set(&whole(cursor), Datum::text(name))
    }

    pub(super) fn name_cursor(&mut self, cursor: usize) -> Result<()> {
        let name = self.code.variables[cursor].name.clone();
        self.call_cursor(cursor, &name)
    }

    /// Opens a cursor; answers with its name.
    pub(super) async fn open(&mut self, cursor: usize, query: &Query, scroll: Option<bool>, host: &mut impl Host) -> Result<String> {
        let known = self.cursor_name(cursor);
        if let Some(name) = known.as_ref().filter(|name| host.is_open(name)) {
            return Err(SqlError::new(SqlState::DUPLICATE_CURSOR, format!("cursor \"{name}\" already in use")));
        }
        let variable = &self.code.variables[cursor];
        if known.is_none() && variable.constant {
            return Err(SqlError::new(SqlState::of("22005"), format!("variable \"{}\" is declared CONSTANT", variable.name)));
        }
        let name = match query {
            Query::Static(sql) => host.open(known.as_deref(), *sql, &self.frame, scroll).await?,
            Query::Dynamic(text, using) => {
                let (text, using) = self.text_and_values(*text, using, host).await?;
                host.open_text(known.as_deref(), &text, &using, scroll).await?
            }
        };
        if known.is_none() {
            self.call_cursor(cursor, &name)?;
        }
        Ok(name)
    }

    pub(super) async fn fetch(
        &mut self,
        cursor: usize,
        (way, count): (Way, Count),
        into: Option<&Receiver>,
        host: &mut impl Host,
    ) -> Result<()> {
        let name = self.cursor(cursor)?;
        let count = match count {
            Count::Fixed(count) => count,
            Count::Given(sql) => {
                let value = host.value(sql, &self.frame).await?;
                match host.convert(value, DataType::INT4, -1)? {
                    Datum::Int4(count) => i64::from(count),
                    _ => return Err(null("relative or absolute cursor position is null")),
                }
            }
        };
        let direction = match way {
            Way::Forward => FetchDirection::Forward(count),
            Way::Backward => FetchDirection::Backward(count),
            Way::Absolute => FetchDirection::Absolute(count),
            Way::Relative => FetchDirection::Relative(count),
        };
        let outcome = host.fetch(&name, direction, into.is_none()).await?;
        self.count = outcome.count;
        self.frame.set_found(outcome.count > 0);
        match (into, outcome.rows) {
            (Some(into), Some((columns, rows))) => {
                values::receive_row(&mut self.frame, into, (&columns, host.column_collations()), rows.into_iter().next(), host)
            }
            _ => Ok(()),
        }
    }

    /// FOR over a cursor begins.
    pub(super) async fn begin_cursor(&mut self, cursor: usize, query: SqlId, scroll: Option<bool>, host: &mut impl Host) -> Result<()> {
        let unnamed = self.cursor_name(cursor).is_none().then_some(cursor);
        let name = self.open(cursor, &Query::Static(query), scroll, host).await?;
        self.stack.push(Entry::Cursor { name, unnamed, step: self.at, looped: false });
        Ok(())
    }

    /// What a COMMIT or ROLLBACK here is within.
    pub(super) fn around(&self) -> Around {
        let mut around = Around::default();
        for entry in &self.stack {
            match entry {
                Entry::Block { guard: Some(_) } => around.guarded = true,
                Entry::Rows { rows, .. } => around.changes |= rows.changes,
                Entry::Cursor { name, .. } => around.cursors.push(name.clone()),
                _ => {}
            }
        }
        around
    }

    /// The next row of the innermost loop. `false`: there is none, and the loop is over.
    pub(super) async fn next_of_cursor(&mut self, host: &mut impl Host) -> Result<bool> {
        let code = self.code.clone();
        let Some(Entry::Cursor { name, step, .. }) = self.stack.last() else { return Err(SqlError::internal("a round without a cursor")) };
        let (name, step) = (name.clone(), *step);
        let outcome = host.fetch(&name, FetchDirection::Forward(1), false).await?;
        let row = outcome.rows.and_then(|(columns, rows)| Some((columns, rows.into_iter().next()?)));
        let (Some((columns, row)), Some(Step::Through { into, .. })) = (row, code.steps.get(step)) else {
            self.leave(self.stack.len() - 1, host)?;
            return Ok(false);
        };
        if let Some(Entry::Cursor { looped, .. }) = self.stack.last_mut() {
            *looped = true;
        }
        self.frame.set_row(*into, columns, row)?;
        self.frame.set_field_collations(*into, host.column_collations());
        Ok(true)
    }
}
