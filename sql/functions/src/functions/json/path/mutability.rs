//! Whether the result of a path can depend on the session's time zone. An index or a generated column cannot use such a path.

use crate::types::limits::deeper;
use crate::types::other::Other;
use crate::types::other::jsonpath::{Item, Path};
use crate::types::{DataType, Datum};

/// What is known of the values that a part of a path finds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    NoMoment,
    Local,
    Zoned,
    LocalOrZoned,
}

struct Analysis<'a> {
    variables: &'a [(&'a str, DataType)],
    is_lax: bool,
    is_mutable: bool,
}

/// Whether a `jsonpath` value converts dates and times, or may compare one that has a zone with one that has none. NULL does not.
pub fn is_mutable_path(path: &Datum, variables: &[(&str, DataType)]) -> bool {
    let Datum::Other(other) = path else { return false };
    let Other::JsonPath(path) = &**other else { return false };
    let mut analysis = Analysis { variables, is_lax: path.lax, is_mutable: false };
    analysis.path(&path.path, Found::NoMoment);
    analysis.is_mutable
}

impl Analysis<'_> {
    /// `current` is what `@` stands for.
    fn path(&mut self, path: &Path, current: Found) -> Found {
        deeper(|| path.iter().fold(Found::NoMoment, |before, item| self.item(item, before, current)))
    }

    fn item(&mut self, item: &Item, before: Found, current: Found) -> Found {
        let element = if self.is_lax { before } else { Found::NoMoment };
        match item {
            Item::Current => return current,
            Item::Variable(name) => return self.variable(name),
            Item::AnyElement => return element,
            Item::AnyLevel(0, _) => return before,
            Item::Datetime(None) => return Found::LocalOrZoned,
            Item::Datetime(Some(template)) => return if has_zone(template) { Found::Zoned } else { Found::Local },
            Item::Filter(condition) => {
                self.path(condition, before);
                return before;
            }
            Item::Elements(subscripts) => {
                for bound in subscripts.iter().flat_map(|(from, to)| std::iter::once(from).chain(to)) {
                    self.path(bound, current);
                }
                return element;
            }
            Item::Temporal(..) => self.is_mutable = true,
            Item::Compare(_, pair) => {
                let sides = [self.path(&pair.0, current), self.path(&pair.1, current)];
                self.is_mutable |= !sides.contains(&Found::NoMoment) && (sides[0] != sides[1] || sides[0] == Found::LocalOrZoned);
            }
            Item::Binary(_, pair) | Item::And(pair) | Item::Or(pair) | Item::StartsWith(pair) => {
                self.path(&pair.0, current);
                self.path(&pair.1, current);
            }
            Item::Sign(_, path) | Item::Not(path) | Item::IsUnknown(path) | Item::Exists(path) | Item::LikeRegex(path, ..) => {
                self.path(path, current);
            }
            _ => {}
        }
        Found::NoMoment
    }

    fn variable(&self, name: &str) -> Found {
        match self.variables.iter().find(|(passed, _)| *passed == name).map(|(_, ty)| *ty) {
            Some(DataType::DATE | DataType::TIME | DataType::TIMESTAMP) => Found::Local,
            Some(DataType::TIMETZ | DataType::TIMESTAMPTZ) => Found::Zoned,
            _ => Found::NoMoment,
        }
    }
}

/// Whether a template has a field of the zone outside its quoted parts.
fn has_zone(template: &str) -> bool {
    template.split('"').step_by(2).any(|part| ["TZ", "tz", "OF", "of"].iter().any(|field| part.contains(field)))
}
