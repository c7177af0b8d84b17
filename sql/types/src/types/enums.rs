//! Enums: positions, and their labels as text.
//!
//! A value of an enum is the [`Position`] of its label, a fraction of 128 bits. The position never changes, so renaming a label touches no row. Between
//! any two positions there is room for further labels, so adding a label touches no row either. The order of positions is the order of labels, so keys
//! sort as they should.
//!
//! A label that is added at the end lies 2^112 after the one before it. A label that is added between two others lies in the middle of them. In the worst
//! case, where each label is added at the same place, there is room for 112.

use super::own::{Label, labels};
use super::{DataType, Datum};
use crate::error::{Result, SqlError, SqlState};

/// Where a label stands among those of its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct Position(u64, u64);

/// Between labels that were written one after the other.
const STEP: u128 = 1 << 112;

impl Position {
    fn number(self) -> u128 {
        (u128::from(self.0) << 64) | u128::from(self.1)
    }
    fn from_number(n: u128) -> Self {
        Position((n >> 64) as u64, n as u64)
    }
    /// A position between two others; None for the one or the other is the beginning or the end. None when there is no room left.
    pub fn between(before: Option<Position>, after: Option<Position>) -> Option<Position> {
        let low = before.map_or(0, Position::number);
        let high = after.map_or(u128::MAX, Position::number);
        let room = high.checked_sub(low)?;
        let step = if after.is_none() { STEP.min(room / 2) } else { room / 2 };
        (step > 0).then(|| Position::from_number(low + step))
    }
    /// As bytes that sort as positions do; those of a label that was there from the beginning are one or two.
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let bytes = self.number().to_be_bytes();
        let end = bytes.iter().rposition(|b| *b != 0).map_or(0, |last| last + 1);
        bytes[..end].to_vec()
    }
    /// The position of [`Position::to_bytes`].
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut all = [0; 16];
        all.get_mut(..bytes.len())?.copy_from_slice(bytes);
        Some(Position::from_number(u128::from_be_bytes(all)))
    }
}

/// What a position begins with where text stands for good, and not a label (`catalog::types::references`). No label begins with it.
pub const POSITION_MARK: char = '\u{1}';

/// A position as text.
pub fn position_text(position: Position) -> String {
    position.to_bytes().iter().fold(String::from(POSITION_MARK), |text, byte| text + &format!("{byte:02x}"))
}

fn position_of(digits: &str) -> Option<Position> {
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    Position::from_bytes(&(0..digits.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>()?)
}

/// The value of this label, or of this position.
pub(super) fn parse(ty: DataType, text: &str) -> Result<Datum> {
    let ty = ty.base();
    let labels = labels(ty);
    let found = match text.strip_prefix(POSITION_MARK) {
        Some(digits) => position_of(digits).filter(|position| label(&labels, *position).is_some()),
        None => labels.iter().find(|label| &*label.name == text).map(|label| label.position),
    };
    found.map(|position| Datum::Enum(ty, position)).ok_or_else(|| {
        SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, format!("invalid input value for enum {}: \"{text}\"", ty.name()))
    })
}

/// Appends the label of a value.
pub(super) fn write(ty: DataType, position: Position, out: &mut String) {
    if let Some(label) = label(&labels(ty), position) {
        out.push_str(&label.name);
    }
}

/// The label at a position.
pub(crate) fn label(labels: &[Label], position: Position) -> Option<&Label> {
    labels.binary_search_by_key(&position, |label| label.position).ok().map(|at| &labels[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_room_between_any_two() {
        let first = Position::between(None, None).unwrap();
        let second = Position::between(Some(first), None).unwrap();
        assert_eq!(first.to_bytes().len(), 2);
        let (mut low, mut high) = (first, second);
        for n in 0..110 {
            let new = Position::between(Some(low), Some(high)).unwrap();
            assert!(low < new && new < high && low.to_bytes() < new.to_bytes() && new.to_bytes() < high.to_bytes());
            assert_eq!(Position::from_bytes(&new.to_bytes()), Some(new));
            if n % 2 == 0 { low = new } else { high = new }
        }
        assert_eq!(position_of(&position_text(low)[1..]), Some(low));
        let before = Position::between(None, Some(first)).unwrap();
        assert!(before < first);
    }

    #[test]
    fn a_full_place_is_noticed() {
        let (mut low, high) = (Position::from_number(1), Position::from_number(8));
        let mut added = 0;
        while let Some(new) = Position::between(Some(low), Some(high)) {
            (low, added) = (new, added + 1);
        }
        assert_eq!(added, 3);
    }

    #[test]
    fn many_labels_fit_at_the_end() {
        let mut last = None;
        for _ in 0..65_000 {
            let next = Position::between(last, None).unwrap();
            assert!(Some(next) > last);
            last = Some(next);
        }
    }
}
