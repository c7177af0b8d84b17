//! A session's settings as `pg_settings` shows them: numbers in their base unit, with the value that RESET restores and where the value came from.
//!
//! `pg_settings.txt` has PostgreSQL's group, context, type and unit of each name; `scripts/generate/system-catalog.sh` takes it from PostgreSQL 15.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::{Kind, Setting, Settings, definition, kibibytes, millis, value_of};
use crate::system_catalog::extras::{SettingInfo, SettingState};

/// What PostgreSQL says of a setting.
#[derive(Clone, Copy)]
struct Facts {
    category: &'static str,
    context: &'static str,
    vartype: &'static str,
    unit: Option<&'static str>,
}

fn facts(name: &str) -> Option<Facts> {
    static FACTS: LazyLock<BTreeMap<&'static str, Facts>> = LazyLock::new(|| {
        let read = |line: &'static str| {
            let [name, category, context, vartype, unit] = line.split('|').collect::<Vec<_>>()[..] else { return None };
            Some((name, Facts { category, context, vartype, unit: Some(unit).filter(|unit| !unit.is_empty()) }))
        };
        include_str!("pg_settings.txt").lines().filter_map(read).collect()
    });
    FACTS.get(name).copied()
}

/// A setting's context in PostgreSQL 15, if it has that setting.
pub(super) fn postgresql_context(name: &str) -> Option<&'static str> {
    facts(name).map(|facts| facts.context)
}

/// The unit of a value that is given without one.
pub(super) fn unit(def: &Setting) -> Option<&'static str> {
    match def.kind {
        Kind::Millis => Some("ms"),
        Kind::Socket(unit, _) => Some(unit),
        Kind::Kibibytes(..) => Some("kB"),
        Kind::Blocks(..) => Some("8kB"),
        _ => facts(def.name)?.unit,
    }
}

/// A value as a number of the setting's unit, if it has one.
pub(super) fn in_base_unit(def: &Setting, shown: String) -> String {
    if shown.parse::<i64>().is_ok() {
        return shown;
    }
    let number = match unit(def) {
        Some("ms") => millis(&shown).map(|ms| ms.to_string()),
        Some("kB") => kibibytes(&shown).map(|kib| kib.to_string()),
        Some("MB") => kibibytes(&shown).map(|kib| kib.saturating_add(512).div_euclid(1024).to_string()),
        Some("8kB") => kibibytes(&shown).map(|kib| (kib / 8).to_string()),
        _ => None,
    };
    number.unwrap_or(shown)
}

/// A bound as C's `%g` prints it.
pub(super) fn real_bound(number: f64) -> String {
    if number.abs() < 1e6 {
        return number.to_string();
    }
    let text = format!("{number:.5e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, ""));
    format!("{}e+{exponent:0>2}", digits.trim_end_matches('0').trim_end_matches('.'))
}

impl Setting {
    /// What `pg_settings` shows of it in every session.
    pub(crate) fn info(&self) -> SettingInfo {
        let (vartype, bounds, words): (_, _, &'static [&'static str]) = match self.kind {
            Kind::Bool | Kind::Fixed => ("bool", None, &[]),
            Kind::Int(low, high) | Kind::Kibibytes(low, high) | Kind::Blocks(low, high) => ("integer", Some((low, high)), &[]),
            Kind::Real(..) => ("real", None, &[]),
            Kind::Millis => ("integer", Some((0, i64::from(i32::MAX))), &[]),
            Kind::Socket(_, high) => ("integer", Some((0, high)), &[]),
            Kind::Enum(words) => ("enum", None, words),
            Kind::Only(words) => ("string", None, words),
            Kind::ReadOnly => ("string", None, std::slice::from_ref(definition(self.name).map_or(&"", |def| &def.default))),
            Kind::Text => ("string", None, &[]),
        };
        let vartype = facts(self.name).map_or(vartype, |facts| facts.vartype);
        SettingInfo {
            name: self.name,
            default: self.default,
            unit: unit(self),
            about: self.about,
            vartype,
            bounds,
            words: if vartype == "enum" { words } else { &[] },
            read_only: matches!(self.kind, Kind::ReadOnly),
        }
    }
}

impl Settings {
    /// Records where the values at the session's start came from; a later source of a name wins.
    pub(crate) fn note_sources<'n>(&mut self, sources: impl IntoIterator<Item = (&'n str, &'static str)>) {
        let known = sources.into_iter().filter_map(|(name, source)| Some((definition(name)?.name, source)));
        self.sources = Arc::new(known.collect());
    }

    /// What `pg_settings` shows of a setting in this session. `shown`: its value as SHOW prints it.
    pub fn state(&self, def: &Setting, shown: &str) -> SettingState {
        let (now, at_start) = (self.values.get(def.name), self.start.get(def.name));
        let (reset, source) = match (def.kind, now) {
            (Kind::ReadOnly, Some(value)) => (value.clone(), "override"),
            _ if now != at_start => (value_of(&self.start, def), "session"),
            _ => (value_of(&self.start, def), at_start.and(self.sources.get(def.name)).copied().unwrap_or("default")),
        };
        let value = in_base_unit(def, shown.to_owned());
        let info = def.info();
        let bounds = match def.kind {
            Kind::Real(low, high) => Some((real_bound(low), real_bound(high))),
            Kind::ReadOnly if info.vartype == "integer" => Some((value.clone(), value.clone())),
            _ => info.bounds.map(|(low, high)| (low.to_string(), high.to_string())),
        };
        let category = facts(def.name).map_or("Customized Options", |facts| facts.category);
        SettingState { value, reset: in_base_unit(def, reset), source, category, context: def.context().name(), bounds }
    }
}
