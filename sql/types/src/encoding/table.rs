//! Which character which bytes are.
//!
//! A table is a text file. Its lines, with codes in hexadecimal:
//! ```text
//!   80-9f          these bytes are the characters of the same numbers
//!   8140 丂丄丅     these characters have the codes from 8140 on
//!   >80 €          the character is written with this code, which is not read as it
//! ```
//! Where several codes are one character, the last of them is written, unless a line says otherwise. The tables hold what PostgreSQL 15 answered when it was asked for
//! every code (`convert_from`) and every character (`convert_to`).

use std::sync::OnceLock;

use rustc_hash::FxHashMap;

use super::Encoding;

/// Characters and codes of one encoding, without those of ASCII.
#[derive(Debug, Default)]
pub struct Table {
    characters: FxHashMap<u32, char>,
    codes: FxHashMap<char, u32>,
}

macro_rules! files {
    ($($name:literal),* $(,)?) => { &[$(($name, include_str!(concat!("tables/", $name, ".txt")))),*] };
}

const FILES: &[(&str, &str)] = files![
    "big5",
    "euc_cn",
    "euc_jp",
    "euc_kr",
    "gb18030",
    "gbk",
    "iso_8859_5",
    "iso_8859_6",
    "iso_8859_7",
    "iso_8859_8",
    "koi8r",
    "koi8u",
    "latin1",
    "latin10",
    "latin2",
    "latin3",
    "latin4",
    "latin5",
    "latin6",
    "latin7",
    "latin8",
    "latin9",
    "sjis",
    "uhc",
    "win1250",
    "win1251",
    "win1252",
    "win1253",
    "win1254",
    "win1255",
    "win1256",
    "win1257",
    "win1258",
    "win866",
    "win874",
];

/// By number of the encoding. Read when a client first needs one: some have 60,000 entries.
static TABLES: [OnceLock<Table>; 42] = [const { OnceLock::new() }; 42];

fn file(encoding: Encoding) -> Option<&'static str> {
    FILES.iter().find(|(name, _)| name.eq_ignore_ascii_case(encoding.name())).map(|(_, text)| *text)
}

/// Whether text of this encoding can be converted.
pub(crate) fn exists(encoding: Encoding) -> bool {
    file(encoding).is_some()
}

/// The table of an encoding. One without a table has no characters but ASCII.
pub(crate) fn of(encoding: Encoding) -> &'static Table {
    TABLES[usize::from(encoding.number())].get_or_init(|| {
        let mut table = Table::parse(file(encoding).unwrap_or_default());
        if encoding == Encoding::GB18030 {
            table.add_four_byte_codes();
        }
        table
    })
}

fn code(hexadecimal: &str) -> u32 {
    u32::from_str_radix(hexadecimal, 16).expect("the tables are part of the program, and a test reads them all")
}

impl Table {
    fn parse(text: &str) -> Self {
        let mut table = Table::default();
        for line in text.split('\n').filter(|line| !line.is_empty()) {
            if let Some((first, last)) = line.split_once('-').filter(|_| !line.contains(' ')) {
                for same in code(first)..=code(last) {
                    table.add(same, char::from_u32(same).unwrap_or_default());
                }
                continue;
            }
            let (first, characters) = line.split_once(' ').unwrap_or((line, ""));
            match first.strip_prefix('>') {
                Some(only_written) => table.codes.extend(characters.chars().map(|character| (character, code(only_written)))),
                None => (code(first)..).zip(characters.chars()).for_each(|(code, character)| table.add(code, character)),
            }
        }
        table
    }

    fn add(&mut self, code: u32, character: char) {
        self.characters.insert(code, character);
        self.codes.insert(character, code);
    }

    /// GB 18030: the characters up to U+FFFF that have no code of two bytes have codes of four, in their order; those beyond follow from 90308130 on.
    fn add_four_byte_codes(&mut self) {
        let without = ('\u{80}'..='\u{ffff}').filter(|character| !self.codes.contains_key(character)).collect::<Vec<_>>();
        for (rank, character) in (0..).zip(without) {
            self.add(four_bytes(rank), character);
        }
    }

    /// The character of these bytes.
    pub(crate) fn character(&self, bytes: &[u8]) -> Option<char> {
        let code = bytes.iter().fold(0, |code, byte| code << 8 | u32::from(*byte));
        self.characters.get(&code).copied().or_else(|| {
            let supplementary = rank(bytes)?.checked_sub(SUPPLEMENTARY_RANK)?;
            char::from_u32(supplementary + 0x1_0000)
        })
    }

    /// Appends the bytes of a character beyond ASCII; `false` if it has none.
    pub(crate) fn append(&self, character: char, out: &mut Vec<u8>) -> bool {
        let code = match self.codes.get(&character) {
            Some(code) => *code,
            None if character > '\u{ffff}' && self.characters.contains_key(&four_bytes(0)) => {
                four_bytes(character as u32 - 0x1_0000 + SUPPLEMENTARY_RANK)
            }
            None => return false,
        };
        let bytes = code.to_be_bytes();
        out.extend_from_slice(&bytes[(code.leading_zeros() / 8) as usize..]);
        true
    }
}

/// Rank of the code 90308130.
const SUPPLEMENTARY_RANK: u32 = 189_000;

/// The code of four bytes with this rank: bytes of 126, 10, 126 and 10 values.
fn four_bytes(rank: u32) -> u32 {
    let digit = |value: u32| 0x30 + value % 10;
    let letter = |value: u32| 0x81 + value % 126;
    letter(rank / 12_600) << 24 | digit(rank / 1260) << 16 | letter(rank / 10) << 8 | digit(rank)
}

fn rank(bytes: &[u8]) -> Option<u32> {
    let [a, b, c, d] = *bytes else { return None };
    let (a, b, c, d) = (u32::from(a) - 0x81, u32::from(b) - 0x30, u32::from(c) - 0x81, u32::from(d) - 0x30);
    Some(((a * 10 + b) * 126 + c) * 10 + d)
}
