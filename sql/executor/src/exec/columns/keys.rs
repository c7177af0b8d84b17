//! Keys of joins and groups as machine words: compared without a look at a datum, and kept without an allocation each.
//!
//! ```text
//!   integers, dates, times    their value
//!   numeric                   coefficient and scale (two words)
//!   strings and the rest      a number that is given to each different string of bytes
//! ```
//! Keys with the same words are equal. The reverse holds for the types that [`Keys::of_join`] takes: `1.0` and `1.00` are equal and have different words, so whoever
//! groups by words asks once more when he meets new ones.

use rustc_hash::FxHashMap;

use super::column::{Column, Kind, Values};
use super::operand::Operand;
use super::vector::{Lanes, Vector};
use crate::exec::value;
use crate::types::{DataType, Datum};

/// What words say of a string that nobody has seen yet, and of a scale that is none.
const UNKNOWN: u64 = u64::MAX;

/// How a column becomes words.
#[derive(Debug)]
enum Form {
    Integer,
    Decimal(Numbers),
    Other(Numbers),
}

impl Form {
    fn width(&self) -> usize {
        if matches!(self, Form::Decimal(_)) { 2 } else { 1 }
    }
}

/// Strings of bytes and their numbers.
#[derive(Debug, Default)]
struct Numbers {
    known: FxHashMap<Box<[u8]>, u32>,
    bytes: usize,
}

impl Numbers {
    fn find(&self, string: &[u8]) -> u64 {
        self.known.get(string).map_or(UNKNOWN, |number| u64::from(*number))
    }

    fn add(&mut self, string: &[u8]) -> u64 {
        match self.find(string) {
            UNKNOWN => {
                let number = self.known.len() as u32;
                self.bytes += string.len() + 48;
                self.known.insert(string.into(), number);
                u64::from(number)
            }
            number => number,
        }
    }
}

/// The columns of a key.
#[derive(Debug)]
pub(crate) struct Keys {
    forms: Vec<Form>,
    width: usize,
}

/// The keys of some rows.
#[derive(Debug)]
pub(crate) struct Words {
    width: usize,
    words: Vec<u64>,
    /// Rows with a NULL, or with something that no key has; empty if there is none.
    void: Vec<bool>,
}

impl Words {
    /// The key of a row, unless there is a NULL in it or something that no key has.
    #[inline]
    pub fn get(&self, row: usize) -> Option<&[u64]> {
        let void = self.void.get(row).copied().unwrap_or(false);
        (!void).then(|| self.all(row))
    }

    /// The key of a row, NULLs included.
    #[inline]
    pub fn all(&self, row: usize) -> &[u64] {
        &self.words[row * self.width..(row + 1) * self.width]
    }
}

/// Whether equal values of this type, and only those, have equal bytes.
fn is_exact(ty: DataType) -> bool {
    matches!(ty, DataType::TEXT | DataType::VARCHAR | DataType::NAME | DataType::UUID | DataType::BYTEA | DataType::BOOL | DataType::OID)
}

fn is_integer(ty: DataType) -> bool {
    matches!(
        ty,
        DataType::INT2 | DataType::INT4 | DataType::INT8 | DataType::DATE | DataType::TIME | DataType::TIMESTAMP | DataType::TIMESTAMPTZ
    )
}

/// Whether values of all these types are equal just when their words are.
pub(crate) fn are_exact(mut types: impl Iterator<Item = DataType>) -> bool {
    types.all(|ty| is_integer(ty) || is_exact(ty))
}

impl Keys {
    /// For the sides of a join, whose keys have these types; `None`: some are equal without being the same.
    pub(crate) fn of_join(types: impl Iterator<Item = DataType>) -> Option<Keys> {
        let form = |ty| {
            if is_integer(ty) { Some(Form::Integer) } else { is_exact(ty).then(|| Form::Other(Numbers::default())) }
        };
        let forms = types.map(form).collect::<Option<Vec<_>>>()?;
        Some(Keys { width: forms.len(), forms })
    }

    /// For groups by values of these types. NULL is a value there: the bits of the last word say which are. `None`: they are too many.
    pub fn of_groups(types: impl Iterator<Item = DataType>) -> Option<Keys> {
        let form = |ty| match ty {
            DataType::NUMERIC => Form::Decimal(Numbers::default()),
            _ if is_integer(ty) => Form::Integer,
            _ => Form::Other(Numbers::default()),
        };
        let forms: Vec<Form> = types.map(form).collect();
        (forms.len() <= 64).then(|| Keys { width: forms.iter().map(Form::width).sum::<usize>() + 1, forms })
    }

    /// Words of a key.
    pub fn width(&self) -> usize {
        self.width
    }

    /// Memory that strings take.
    pub fn bytes(&self) -> usize {
        let of = |form: &Form| match form {
            Form::Integer => 0,
            Form::Decimal(numbers) | Form::Other(numbers) => numbers.bytes,
        };
        self.forms.iter().map(of).sum()
    }

    /// The keys of the selected rows. Strings that are new get a number.
    pub fn add(&mut self, by: &[Operand<'_>], selected: &[u32]) -> Words {
        let width = self.width;
        let mut words = Words { width, words: vec![0; width * selected.len()], void: Vec::new() };
        let mut at = 0;
        for (n, (form, operand)) in self.forms.iter_mut().zip(by).enumerate() {
            let wide = form.width();
            let put = &mut Put { words: &mut words, at, n, selected };
            match form {
                Form::Integer => put.integers(operand),
                Form::Decimal(numbers) => put.decimals(operand, &mut |bytes| numbers.add(bytes)),
                Form::Other(numbers) => put.others(operand, &mut |bytes| numbers.add(bytes)),
            }
            at += wide;
        }
        words
    }

    /// The keys of the selected rows, to be looked up among those that were added.
    pub fn find(&self, by: &[Operand<'_>], selected: &[u32]) -> Words {
        let width = self.width;
        let mut words = Words { width, words: vec![0; width * selected.len()], void: Vec::new() };
        let mut at = 0;
        for (n, (form, operand)) in self.forms.iter().zip(by).enumerate() {
            let put = &mut Put { words: &mut words, at, n, selected };
            match form {
                Form::Integer => put.integers(operand),
                Form::Decimal(numbers) => put.decimals(operand, &mut |bytes| numbers.find(bytes)),
                Form::Other(numbers) => put.others(operand, &mut |bytes| numbers.find(bytes)),
            }
            at += form.width();
        }
        words
    }
}

/// Writes one column of keys.
struct Put<'w> {
    words: &'w mut Words,
    /// Its first word in a key.
    at: usize,
    /// Its number among the columns.
    n: usize,
    selected: &'w [u32],
}

impl Put<'_> {
    #[inline]
    fn word(&mut self, place: usize, word: u64) {
        self.words.words[place * self.words.width + self.at] = word;
    }

    /// What is NULL has no word of its own, but is marked in the last word, if there is one for that.
    fn null(&mut self, place: usize) {
        self.void(place);
        let width = self.words.width;
        if let Some(last) = self.words.words.get_mut((place + 1) * width - 1)
            && self.at + 1 < width
        {
            *last |= 1_u64.wrapping_shl(self.n as u32);
        }
    }

    fn void(&mut self, place: usize) {
        if self.words.void.is_empty() {
            self.words.void = vec![false; self.selected.len()];
        }
        self.words.void[place] = true;
    }

    fn integers(&mut self, operand: &Operand<'_>) {
        let selected = self.selected;
        match operand {
            Operand::Column(Column { nulls, values: Values::Integers { values, .. } }) => {
                for (place, row) in selected.iter().enumerate() {
                    let row = *row as usize;
                    if nulls.get(row) == Some(&true) { self.null(place) } else { self.word(place, values.get(row) as u64) }
                }
            }
            Operand::Vector(Vector { nulls, lanes: Lanes::Integers(_, values) }) => {
                for (place, row) in selected.iter().enumerate() {
                    let row = *row as usize;
                    if nulls.get(row) == Some(&true) { self.null(place) } else { self.word(place, values[row] as u64) }
                }
            }
            _ => {
                for (place, row) in selected.iter().enumerate() {
                    match Kind::of(&operand.datum(place, *row as usize)) {
                        Some((_, value)) => self.word(place, value as u64),
                        None => self.null(place),
                    }
                }
            }
        }
    }

    fn decimals(&mut self, operand: &Operand<'_>, number: &mut dyn FnMut(&[u8]) -> u64) {
        let (selected, mut bytes) = (self.selected, Vec::new());
        for (place, row) in selected.iter().enumerate() {
            let datum = operand.datum(place, *row as usize);
            let (word, scale) = match Kind::of(&datum) {
                Some((Kind::Decimal(scale), value)) => (value as u64, u64::from(scale)),
                _ if datum.is_null() => {
                    self.null(place);
                    continue;
                }
                _ => {
                    bytes.clear();
                    value::encode_spill(std::slice::from_ref(&datum), &mut bytes);
                    (number(&bytes), UNKNOWN)
                }
            };
            self.word(place, word);
            let at = place * self.words.width + self.at + 1;
            self.words.words[at] = scale;
        }
    }

    fn others(&mut self, operand: &Operand<'_>, number: &mut dyn FnMut(&[u8]) -> u64) {
        let (selected, mut bytes) = (self.selected, Vec::new());
        // Each value of a dictionary is asked for once.
        let (codes, dictionary): (&[u16], &[Datum]) = match operand {
            Operand::Column(Column { values: Values::Coded { codes, values }, .. }) => (&codes[..], &values[..]),
            Operand::Coded(codes, values) => (&codes[..], &values[..]),
            _ => (&[], &[]),
        };
        let texts = match operand {
            Operand::Column(Column { nulls, values: Values::Texts(strings) }) => Some((nulls, strings)),
            _ => None,
        };
        let mut known: Vec<Option<u64>> = vec![None; dictionary.len()];
        for (place, row) in selected.iter().enumerate() {
            let row = *row as usize;
            let code = codes.get(row).map(|code| *code as usize);
            let word = match code.and_then(|code| known[code]) {
                Some(word) => word,
                None => {
                    let word = match texts {
                        Some((nulls, strings)) if nulls.get(row) != Some(&true) => number(strings.get(row)),
                        _ => match operand.datum(place, row) {
                            Datum::Null => {
                                self.null(place);
                                continue;
                            }
                            Datum::Text(text) => number(text.as_bytes()),
                            datum => {
                                bytes.clear();
                                value::encode_spill(std::slice::from_ref(&datum), &mut bytes);
                                number(&bytes)
                            }
                        },
                    };
                    if let Some(code) = code {
                        known[code] = Some(word);
                    }
                    word
                }
            };
            if word == UNKNOWN {
                self.void(place);
            }
            self.word(place, word);
        }
    }
}

/// Different keys of so many words each, with numbers in order of arrival.
#[derive(Debug)]
pub(crate) struct WordMap {
    width: usize,
    /// The number of a key plus one, where its hash points or behind it; 0: free. As many as a power of two, half of them free.
    slots: Vec<u32>,
    keys: Vec<u64>,
    len: usize,
}

#[inline]
fn hash(key: &[u64]) -> usize {
    let mut hash = 0x9e37_79b9_7f4a_7c15_u64;
    for word in key {
        hash = (hash ^ word).wrapping_mul(0xd6e8_feb8_6659_fd93);
        hash ^= hash >> 32;
    }
    hash as usize
}

impl WordMap {
    /// None yet.
    pub fn new(width: usize) -> Self {
        WordMap { width, slots: vec![0; 64], keys: Vec::new(), len: 0 }
    }

    /// How many.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Memory that it takes.
    pub fn bytes(&self) -> usize {
        4 * self.slots.capacity() + 8 * self.keys.capacity()
    }

    #[inline]
    fn is(&self, number: usize, key: &[u64]) -> bool {
        match key {
            [word] => self.keys[number] == *word,
            [one, two] => self.keys[2 * number] == *one && self.keys[2 * number + 1] == *two,
            _ => self.keys[number * self.width..(number + 1) * self.width] == *key,
        }
    }

    /// The number of a key, or the free slot that is its place.
    #[inline]
    fn look(&self, key: &[u64]) -> Result<usize, usize> {
        let mask = self.slots.len() - 1;
        let mut slot = hash(key) & mask;
        loop {
            match self.slots[slot] {
                0 => return Err(slot),
                taken if self.is(taken as usize - 1, key) => return Ok(taken as usize - 1),
                _ => slot = (slot + 1) & mask,
            }
        }
    }

    /// The number of a key.
    #[inline]
    pub fn find(&self, key: &[u64]) -> Option<usize> {
        self.look(key).ok()
    }

    /// The number of a key, and whether it is new.
    #[inline]
    pub fn insert(&mut self, key: &[u64]) -> (usize, bool) {
        match self.look(key) {
            Ok(number) => (number, false),
            Err(slot) => {
                let number = self.len;
                self.slots[slot] = number as u32 + 1;
                self.keys.extend_from_slice(key);
                self.len += 1;
                if self.len * 2 > self.slots.len() {
                    self.grow();
                }
                (number, true)
            }
        }
    }

    fn grow(&mut self) {
        let mask = self.slots.len() * 2 - 1;
        let mut slots = vec![0_u32; mask + 1];
        for number in 0..self.len {
            let mut slot = hash(&self.keys[number * self.width..(number + 1) * self.width]) & mask;
            while slots[slot] != 0 {
                slot = (slot + 1) & mask;
            }
            slots[slot] = number as u32 + 1;
        }
        self.slots = slots;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn words_have_numbers_as_in_a_map(width in 1..4_usize, words in proptest::collection::vec(0..9_u64, 0..900)) {
            let (mut map, mut model) = (WordMap::new(width), HashMap::new());
            for key in words.chunks_exact(width) {
                let (len, known) = (model.len(), model.contains_key(key));
                let number = *model.entry(key.to_vec()).or_insert(len);
                prop_assert_eq!(map.find(key), known.then_some(number));
                prop_assert_eq!(map.insert(key), (number, !known));
                prop_assert_eq!(map.find(key), Some(number));
            }
        }
    }
}
