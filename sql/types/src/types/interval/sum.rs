//! The fields of an interval while its text is read. Each addition is checked, so a field that overflows midway is refused as in PostgreSQL.

use super::{Interval, Unit, out_of_range};
use crate::error::Result;
use crate::types::datetime::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND};

/// A decimal number: whole part and fraction, both with the sign.
#[derive(Clone, Copy)]
pub(super) struct Number {
    pub whole: i64,
    pub fraction: f64,
}

impl Number {
    pub fn whole(whole: i64) -> Number {
        Number { whole, fraction: 0.0 }
    }
}

/// The running sum. Its methods return `None` if a field overflows.
#[derive(Default)]
pub(super) struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

fn add_scaled(field: &mut i32, count: i64, scale: i32) -> Option<()> {
    *field = field.checked_add(i32::try_from(count).ok()?.checked_mul(scale)?)?;
    Some(())
}

impl Sum {
    pub fn add(&mut self, n: Number, unit: Unit) -> Option<()> {
        match unit {
            Unit::Micro => self.add_micros(n, 1),
            Unit::Milli => self.add_micros(n, 1000),
            Unit::Second => self.add_micros(n, MICROS_PER_SECOND),
            Unit::Minute => self.add_micros(n, MICROS_PER_MINUTE),
            Unit::Hour => self.add_micros(n, MICROS_PER_HOUR),
            Unit::Day => add_scaled(&mut self.days, n.whole, 1).and_then(|()| self.add_fractional_days(n.fraction)),
            Unit::Week => add_scaled(&mut self.days, n.whole, 7).and_then(|()| self.add_fractional_days(n.fraction * 7.0)),
            Unit::Month => add_scaled(&mut self.months, n.whole, 1).and_then(|()| self.add_fractional_days(n.fraction * 30.0)),
            Unit::Quarter => add_scaled(&mut self.months, n.whole, 3).and_then(|()| self.add_rounded_months(n.fraction * 3.0)),
            Unit::Year => self.add_years(n, 1),
            Unit::Decade => self.add_years(n, 10),
            Unit::Century => self.add_years(n, 100),
            Unit::Millennium => self.add_years(n, 1000),
        }
    }

    fn add_micros(&mut self, n: Number, scale: i64) -> Option<()> {
        // Half a microsecond is dropped.
        let part = n.fraction * scale as f64;
        let rounded = if part.fract().abs() > 0.5 { part.round() } else { part.trunc() };
        self.micros = self.micros.checked_add(n.whole.checked_mul(scale)?)?.checked_add(rounded as i64)?;
        Some(())
    }

    fn add_fractional_days(&mut self, days: f64) -> Option<()> {
        add_scaled(&mut self.days, days as i64, 1)?;
        self.add_micros(Number { whole: 0, fraction: days.fract() }, MICROS_PER_DAY)
    }

    fn add_rounded_months(&mut self, months: f64) -> Option<()> {
        add_scaled(&mut self.months, months.round_ties_even() as i64, 1)
    }

    fn add_years(&mut self, n: Number, scale: i32) -> Option<()> {
        add_scaled(&mut self.years, n.whole, scale)?;
        self.add_rounded_months(n.fraction * f64::from(scale) * 12.0)
    }

    pub fn negated(self) -> Option<Sum> {
        let (years, months) = (self.years.checked_neg()?, self.months.checked_neg()?);
        Some(Sum { years, months, days: self.days.checked_neg()?, micros: self.micros.checked_neg()? })
    }

    pub fn finish(self) -> Result<Interval> {
        let months = i32::try_from(i64::from(self.years) * 12 + i64::from(self.months)).map_err(|_| out_of_range())?;
        Ok(Interval { months, days: self.days, micros: self.micros })
    }
}
