//! To which group each row of a batch belongs.
//!
//! Where the group columns of a batch have few combinations of values, each combination is looked up among the groups once, at its first row, and then known by number.
//! Otherwise keys are looked up by their words (`keys.rs`), and by value only when those are new.

use super::column::Values;
use super::keys::{Keys, WordMap, Words};
use super::operand::Operand;
use crate::exec::relational::group::{CallSpec, Groups};
use crate::exec::value;
use crate::types::DataType;

/// Combinations that are numbered.
const CODES_MAX: usize = 1 << 16;
/// Not looked up yet.
const NONE: u32 = u32::MAX;

/// Groups by the words of their keys. Lasts as long as the table of the groups does.
#[derive(Debug)]
pub(crate) struct ByWords {
    keys: Keys,
    map: WordMap,
    /// The group of each key.
    groups: Vec<u32>,
}

impl ByWords {
    /// None yet. `None`: there are too many group columns.
    pub fn new(types: impl Iterator<Item = DataType>) -> Option<Self> {
        let keys = Keys::of_groups(types)?;
        Some(ByWords { map: WordMap::new(keys.width()), keys, groups: Vec::new() })
    }

    /// Memory that it takes.
    pub fn bytes(&self) -> usize {
        self.keys.bytes() + self.map.bytes() + 4 * self.groups.capacity()
    }
}

/// The groups of one batch's rows.
pub(crate) struct Grouping<'o, 'b> {
    by: &'o [Operand<'b>],
    selected: &'o [u32],
    /// The number of the combination of each selected row.
    codes: Option<Vec<u32>>,
    /// The group of each combination.
    known: Vec<u32>,
    words: Option<Words>,
}

impl<'o, 'b> Grouping<'o, 'b> {
    /// By these columns or expressions.
    pub fn new(by: &'o [Operand<'b>], selected: &'o [u32]) -> Self {
        let (mut codes, mut count) = (vec![0; selected.len()], 1);
        for operand in by {
            let Some(values) = number(operand, selected, &mut codes).filter(|values| count * values <= CODES_MAX) else {
                return Grouping { by, selected, codes: None, known: Vec::new(), words: None };
            };
            count *= values;
        }
        Grouping { by, selected, codes: Some(codes), known: vec![NONE; count], words: None }
    }

    /// The groups of the selected rows from place `from` on, up to the one with which there are `most`; and the memory of those that are new. Where `from` is not 0, the
    /// groups from before are gone, and `by_words` is a new one.
    pub fn assign(
        &mut self,
        from: usize,
        most: usize,
        groups: &mut Groups,
        calls: &[CallSpec],
        mut by_words: Option<&mut ByWords>,
    ) -> (Vec<u32>, usize) {
        if from > 0 {
            self.known.fill(NONE);
            self.words = None;
        }
        if self.codes.is_none()
            && self.words.is_none()
            && let Some(by_words) = &mut by_words
        {
            self.words = Some(by_words.keys.add(self.by, self.selected));
        }
        let (mut ids, mut key, mut bytes) = (Vec::with_capacity(self.selected.len() - from), Vec::with_capacity(self.by.len()), 0);
        for place in from..self.selected.len() {
            let code = self.codes.as_ref().map(|codes| codes[place] as usize);
            if let Some(group) = code.map(|code| self.known[code]).filter(|group| *group != NONE) {
                ids.push(group);
                continue;
            }
            let mut is_new = false;
            if let (Some(words), Some(by_words)) = (&self.words, &mut by_words) {
                let (number, new) = by_words.map.insert(words.all(place));
                if !new {
                    ids.push(by_words.groups[number]);
                    continue;
                }
                is_new = true;
            }
            key.clear();
            key.extend(self.by.iter().map(|operand| operand.datum(place, self.selected[place] as usize)));
            let hash = value::hash_row(&key, 0);
            let group = match groups.find(hash, &key) {
                Some(group) => group,
                None => {
                    let (group, of_group) = groups.add(hash, &key, calls);
                    bytes += of_group;
                    group
                }
            } as u32;
            if let Some(code) = code {
                self.known[code] = group;
            }
            if is_new && let Some(by_words) = &mut by_words {
                by_words.groups.push(group);
            }
            ids.push(group);
            if groups.len() >= most {
                break;
            }
        }
        (ids, bytes)
    }
}

/// Numbers the values of an operand, `codes` being the numbers of the operands before. Answers how many values there are.
fn number(operand: &Operand<'_>, selected: &[u32], codes: &mut [u32]) -> Option<usize> {
    let coded = |of: &[u16], values: usize, codes: &mut [u32]| append(codes, selected, values, |row| u32::from(of[row]));
    Some(match operand {
        Operand::Const(_) => 1,
        Operand::Coded(of, values) => coded(of, values.len(), codes),
        Operand::Column(column) => match &column.values {
            Values::Coded { codes: of, values } => coded(of, values.len(), codes),
            Values::Integers { values, bounds: (least, greatest), .. } => {
                let width = usize::try_from(greatest.checked_sub(*least)?).ok().filter(|width| *width < CODES_MAX)?;
                let number = |row| if column.is_null(row) { width as u32 + 1 } else { (values.get(row) - least) as u32 };
                append(codes, selected, width + 2, number)
            }
            _ => return None,
        },
        Operand::Vector(_) | Operand::Datums(_) => return None,
    })
}

fn append(codes: &mut [u32], selected: &[u32], values: usize, number: impl Fn(usize) -> u32) -> usize {
    codes.iter_mut().zip(selected).for_each(|(code, row)| *code = code.wrapping_mul(values as u32).wrapping_add(number(*row as usize)));
    values
}
