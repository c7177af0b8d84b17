//! Equivalence classes of characters: two characters have one symbol if no class of the pattern tells them apart.
//! A DFA has a transition for each symbol.

use regex_syntax::hir::ClassUnicode;
use rustc_hash::FxHashMap;

use crate::cancel;
use crate::error::Result;

pub(super) struct Alphabet {
    ascii: [u32; 128],
    /// The first code point of each interval, in order. The characters of an interval have one symbol.
    starts: Vec<u32>,
    symbols: Vec<u32>,
    /// The number of symbols.
    pub len: usize,
}

impl Alphabet {
    pub fn new(classes: &[ClassUnicode]) -> Result<Alphabet> {
        let bounds = classes.iter().flat_map(ClassUnicode::iter).flat_map(|range| [u32::from(range.start()), u32::from(range.end()) + 1]);
        let mut starts: Vec<u32> = bounds.chain([0]).collect();
        starts.sort_unstable();
        starts.dedup();
        // Each class splits the intervals of every label into its members and the rest.
        let mut labels = vec![0u64; starts.len()];
        let mut last_label = 0;
        for class in classes {
            cancel::check()?;
            let mut split = FxHashMap::default();
            for range in class.iter() {
                for label in &mut labels[interval(&starts, range.start().into())..=interval(&starts, range.end().into())] {
                    last_label += 1;
                    *label = *split.entry(*label).or_insert(last_label);
                }
            }
        }
        let mut numbers = FxHashMap::default();
        let mut symbols = Vec::with_capacity(labels.len());
        for label in labels {
            let unused = numbers.len() as u32;
            symbols.push(*numbers.entry(label).or_insert(unused));
        }
        let ascii = std::array::from_fn(|code| symbols[interval(&starts, code as u32)]);
        Ok(Alphabet { ascii, starts, symbols, len: numbers.len() })
    }

    #[inline]
    pub fn symbol(&self, c: char) -> usize {
        self.ascii.get(c as usize).copied().unwrap_or_else(|| self.symbols[interval(&self.starts, c.into())]) as usize
    }
}

fn interval(starts: &[u32], code: u32) -> usize {
    starts.partition_point(|start| *start <= code) - 1
}

/// Whether a character is a member of a class.
pub(super) fn contains(class: &ClassUnicode, c: char) -> bool {
    let ranges = class.ranges();
    ranges.get(ranges.partition_point(|range| range.end() < c)).is_some_and(|range| range.start() <= c)
}
