//! Cases that read an index in the order of a language: ranges, prefixes and pages.

use super::generator::Generator;
use crate::random::piece::{Piece, all};

/// Among them are contractions of Czech, Danish and Hungarian, and texts that differ in case, accents or punctuation only.
const WORDS: [&str; 20] =
    ["", "a", "A", "aa", "ab", "a b", "a-b", "ä", "å", "B", "c", "ch", "chata", "Chata", "cz", "ddzs", "h", "Müller", "z", "Я"];
const INDEXES: [&str; 6] = ["(v, id)", "(v desc, id desc)", "(v nulls first, id) include (n)", "(n, v, id)", "(v)", "(lower(v), id)"];

impl Generator<'_> {
    pub fn collated_index(&self) -> Piece {
        let language = self.dice.pick(&["en", "en", "sv", "cs", "da", "hu"]);
        let words = format!("(array['{}', null])", WORDS.join("', '"));
        let start = format!(
            "create table k (id int4 primary key, v text collate \"{language}-x-icu\", n int4)\ncreate index on k {}\n\
             insert into k select g, {words}[1 + g % {}] || {words}[1 + g / 9 % 4], g % 2 from generate_series(1, 150) g\n",
            self.dice.pick(&INDEXES),
            WORDS.len() + 1
        );
        all![start, Piece::List((0..6).map(|_| self.collated_step().into()).collect(), "\n")]
    }

    fn collated_step(&self) -> String {
        let (word, other, operator) = (self.dice.pick(&WORDS), self.dice.pick(&WORDS), self.dice.pick(&["<", "<=", ">", ">=", "="]));
        let condition = match self.dice.below(7) {
            0 => format!("v between '{word}' and '{other}'"),
            1 => format!("v like '{word}%'"),
            2 => format!("(v, id) {operator} ('{word}', {})", self.dice.below(150)),
            3 => format!("v collate \"C\" {operator} '{word}'"),
            4 => format!("lower(v) {operator} '{word}'"),
            _ => format!("v {operator} '{word}'"),
        };
        let condition = format!("{condition}{}", self.dice.pick(&["", "", " and n = 1"]));
        if self.dice.chance(0.2) {
            return format!("update k set v = '{other}' where {condition}");
        }
        let order = self.dice.pick(&["v, id", "v desc, id desc", "v nulls first, id", "v collate \"C\", id"]);
        format!("select v as sorted0, id as sorted1 from k where {condition} order by {order} limit {}", self.dice.pick(&[1, 7, 200]))
    }
}
