//! Steps that run no statement: jumps, rounds of loops, and conditions and assignments whose expression the host has ready.
//!
//! They need no future, so a loop of them runs as plain code.

use super::{Entry, Machine, is_true};
use crate::error::Result;
use crate::procedural::code::{SqlId, Step, Target};
use crate::procedural::host::Host;
use crate::types::Datum;

impl Machine {
    /// Runs up to `most` such steps, and returns how many it ran. After an error, the present step is the one that failed.
    pub(super) fn run_simple_steps(&mut self, most: u32, host: &mut impl Host) -> Result<u32> {
        let code = self.code.clone();
        for ran in 0..most {
            let (goes_on, otherwise) = match code.steps.get(self.at) {
                Some(Step::Jump(to)) => (false, *to),
                Some(Step::Unless { condition, to }) => match host.ready_arithmetic(*condition, &self.frame) {
                    Some(Datum::Bool(holds)) => (holds, *to),
                    _ => match host.ready_value(*condition, &self.frame) {
                        Some(value) => (is_true(value?, host)?, *to),
                        None => return Ok(ran),
                    },
                },
                Some(Step::Assign { target, value }) if target.field.is_none() => match self.assign_ready(target, *value, host)? {
                    true => (true, self.at),
                    false => return Ok(ran),
                },
                Some(Step::Next { end }) if !matches!(self.stack.last(), Some(Entry::Cursor { .. })) && !self.needs_more_rows()? => {
                    (self.next_round(&code, host)?, *end)
                }
                _ => return Ok(ran),
            };
            self.at = if goes_on { self.at + 1 } else { otherwise };
        }
        Ok(most)
    }

    /// Assigns the value of an expression, if the host has it ready. An array whose element is assigned is not copied.
    fn assign_ready(&mut self, target: &Target, value: SqlId, host: &mut impl Host) -> Result<bool> {
        if host.ready_arithmetic(value, &self.frame).is_some_and(|computed| self.frame.overwrite_integer(target.slot, &computed)) {
            return Ok(true);
        }
        if self.frame.has_list(target.slot)
            && let Some(element) = host.ready_element(value, target.slot, &self.frame)
        {
            let (index, element) = element?;
            return self.frame.set_element(target.slot, index, element).map(|()| true);
        }
        match host.ready_value(value, &self.frame) {
            Some(given) => self.assign(target, given?, value, host).map(|()| true),
            None => Ok(false),
        }
    }
}
