//! What PostgreSQL 15 answers, from `postgresql.txt`:
//! ```text
//!   from ENCODING BYTES ANSWER       convert_from: `= text`, or SQLSTATE and message
//!   to ENCODING TEXT ANSWER          convert_to: `= bytes`, or the same
//!   read ENCODING MD5                of all codes that are one character, each with it, by length and value
//!   written ENCODING MD5             of the codes of all characters from U+0080 to U+FFFF
//! ```

use proptest::prelude::*;

use super::*;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

fn answer(result: Result<String>) -> String {
    result.map_or_else(|error| format!("{} {error}", error.code.as_str()), |value| format!("= {value}"))
}

fn all_read(encoding: Encoding) -> String {
    let table = table::of(encoding);
    let one = (0x80..=0xff_u8).map(|a| vec![a]);
    let two = (0x80..=0xff_u8).flat_map(|a| (0x30..=0xff_u8).map(move |b| vec![a, b]));
    let three = (0xa0..=0xff_u8).flat_map(|a| (0xa0..=0xff_u8).map(move |b| vec![0x8f, a, b]));
    let codes = one.chain(two).chain(three).filter(|code| bytes::check(encoding, code) == bytes::Check::Character(code.len()));
    let read = codes.filter_map(|code| Some(format!("{}{}", hex(&code), table.character(&code)?)));
    format!("{:x}", md5::compute(read.collect::<Vec<_>>().join(",")))
}

fn all_written(encoding: Encoding) -> String {
    let (table, mut code) = (table::of(encoding), vec![]);
    let written = ('\u{80}'..='\u{ffff}').filter_map(|character| {
        code.clear();
        table.append(character, &mut code).then(|| hex(&code))
    });
    format!("{:x}", md5::compute(written.collect::<Vec<_>>().join(",")))
}

#[test]
fn text_is_converted_as_postgresql_converts_it() {
    for line in include_str!("postgresql.txt").lines() {
        let [what, name, rest] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let encoding = Encoding::named(name).unwrap();
        let (given, expected) = rest.split_once(' ').unwrap_or(("", rest));
        let found = match what {
            "from" => answer(encoding.decode(&unhex(given)).map(Cow::into_owned)),
            "to" => answer(encoding.encode(given).map(|bytes| hex(&bytes))),
            "read" => all_read(encoding),
            _ => all_written(encoding),
        };
        assert_eq!(found, expected, "{line}");
    }
}

#[test]
fn names_are_found_whatever_stands_between_their_letters() {
    for (given, name) in
        [("utf-8", "UTF8"), ("'Unicode'", "UTF8"), ("iso-8859-15", "LATIN9"), ("Windows-1252", "WIN1252"), ("sql_ascii", "SQL_ASCII")]
    {
        assert_eq!(Encoding::named(given).map(Encoding::name), Some(name));
    }
    assert_eq!(Encoding::named("utf-16"), None);
    assert!(!Encoding::named("MULE_INTERNAL").unwrap().is_convertible());
}

#[test]
fn text_in_arrays_and_records_is_converted() {
    use crate::types::{Array, DataType, Datum, write_binary};
    let elements = vec![Datum::text("é"), Datum::Null, Datum::text("ü")];
    let array = Datum::Array(std::sync::Arc::new(Array { element: DataType::TEXT, dims: vec![(3, 1)], elements }));
    let latin1 = Encoding::named("latin1").unwrap();
    let mut sent = vec![];
    write_binary(&array, DataType::TEXT_ARRAY, &mut sent);
    let received = latin1.encode_binary(DataType::TEXT_ARRAY, &sent).unwrap();
    assert_eq!(received.len(), sent.len() - 2);
    assert_eq!(latin1.decode_binary(DataType::TEXT_ARRAY, &received).unwrap(), sent);
}

/// PostgreSQL writes the euro sign in GBK as the byte 0x80, and refuses to read that byte (`postgresql.txt`).
fn is_write_only(encoding: Encoding, character: char) -> bool {
    encoding == Encoding::GBK && character == '€'
}

#[test]
fn every_other_character_that_is_written_can_be_read() {
    for encoding in (0..42).filter_map(Encoding::numbered).filter(|encoding| !encoding.passes()) {
        let (table, mut code) = (table::of(encoding), vec![]);
        for character in '\u{80}'..='\u{ffff}' {
            code.clear();
            if table.append(character, &mut code) {
                assert_eq!(encoding.decode(&code).is_err(), is_write_only(encoding, character), "{character:?} in {}", encoding.name());
            }
        }
    }
}

proptest! {
    #[test]
    fn cut_anywhere_the_text_is_the_same(text: String, number in 0..42, cut: prop::sample::Index) {
        let encoding = Encoding::numbered(number).unwrap();
        prop_assume!(!encoding.passes());
        let is_readable = |c: &char| *c != '\0' && !is_write_only(encoding, *c) && encoding.encode(&c.to_string()).is_ok();
        let text: String = text.chars().filter(is_readable).collect();
        let bytes = encoding.encode(&text).unwrap().into_owned();
        let whole = encoding.decode_piece(&bytes);
        prop_assert_eq!(whole.used, bytes.len());
        let first = encoding.decode_piece(&bytes[..cut.index(bytes.len() + 1)]);
        prop_assert!(first.error.is_none());
        prop_assert_eq!(first.text + &encoding.decode_piece(&bytes[first.used..]).text, whole.text);
    }

    #[test]
    fn no_bytes_panic(bytes: Vec<u8>, number in 0..42) {
        let encoding = Encoding::numbered(number).unwrap();
        let _ = encoding.decode(&bytes);
        for ty in [crate::types::DataType::TEXT_ARRAY, crate::types::DataType::RECORD, crate::types::DataType::JSONB] {
            let _ = encoding.decode_binary(ty, &bytes);
        }
    }
}
