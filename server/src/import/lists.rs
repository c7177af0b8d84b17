//! Whether a column's numbers with commas may be lists: `101,102` is 101102, 101.102, or two items.

use super::number::Decimal;
use super::profile::Example;

/// The values of a column that read as numbers, seen as lists of whole numbers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lists {
    /// The first value with a comma.
    example: Option<Example>,
    /// A value is no such list: it has a sign, a point, a unit, or an item with a leading zero.
    is_refuted: bool,
    /// A value has no comma.
    has_single: bool,
    /// The number of items in the first value with a comma, and the digits of its last item.
    first: Option<(usize, usize)>,
    /// Values with commas differ in their numbers of items.
    lengths_vary: bool,
    /// They differ in the digits of their last items.
    last_digits_vary: bool,
    /// The items of a value differ in their numbers of digits.
    item_digits_vary: bool,
}

impl Lists {
    /// Looks at a value that reads as a number.
    pub fn take(&mut self, row: u64, text: &str) {
        let is_item = |item: &str| item.bytes().all(|byte| byte.is_ascii_digit()) && (item.len() == 1 || !item.starts_with('0'));
        self.is_refuted = self.is_refuted || !text.split(',').all(is_item);
        let Some((_, last)) = text.rsplit_once(',').filter(|_| !self.is_refuted) else {
            self.has_single = true;
            return;
        };
        let length = text.split(',').count();
        let (first_length, first_digits) = *self.first.get_or_insert((length, last.len()));
        self.example.get_or_insert_with(|| (row, text.to_owned()));
        self.lengths_vary |= length != first_length;
        self.last_digits_vary |= last.len() != first_digits;
        self.item_digits_vary |= text.split(',').any(|item| item.len() != last.len());
    }

    /// A value that is as likely a list as a number with this decimal mark.
    pub fn ambiguous(&self, decimal: Decimal, is_comma_separated: bool) -> Option<&Example> {
        let is_likely = match decimal {
            // `1,500` beside `12` is an amount. `101,102` beside `103`, or beside `7,101,102`, need not be.
            Decimal::Point => self.lengths_vary || !self.item_digits_vary,
            // Programs that write decimal commas mostly separate fields by something else. Prices have a fixed scale.
            Decimal::Comma => is_comma_separated && (self.has_single || self.last_digits_vary),
        };
        self.example.as_ref().filter(|_| is_likely && !self.is_refuted)
    }
}
