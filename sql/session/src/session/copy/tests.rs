use proptest::prelude::*;

use super::fields::Fields;
use super::lines::{Found, Lines};
use super::options::{Direction, Options};
use super::outgoing::Outgoing;
use crate::encoding::Encoding;
use crate::error::{Result, SqlState};
use crate::front::{CopyOption, CopyValue};

fn options(given: &[(&str, &str)], direction: Direction) -> Result<Options> {
    let option =
        |(name, value): &(&str, &str)| CopyOption { name: (*name).into(), value: CopyValue::Text((*value).into()), position: None };
    Options::new(&given.iter().map(option).collect::<Vec<_>>(), direction, Encoding::UTF8)
}

fn text() -> Options {
    options(&[], Direction::In).unwrap()
}

fn csv() -> Options {
    options(&[("format", "csv")], Direction::In).unwrap()
}

type Row = Vec<Option<String>>;

/// The rows before the first error, and that error with the number of its line.
fn read(options: &Options, input: &[u8], piece: usize) -> (Vec<Row>, Option<String>) {
    let (mut lines, mut fields, mut rows) = (Lines::new(options), Fields::default(), vec![]);
    let mut pieces = input.chunks(piece);
    loop {
        let next = pieces.next();
        if let Some(bytes) = next {
            lines.feed(bytes).unwrap();
        }
        loop {
            let failed = match lines.next(next.is_none()) {
                Ok(Found::Nothing | Found::End) => break,
                Ok(_) => fields.read(lines.text().unwrap(), options).err(),
                Err(error) => Some(error),
            };
            if let Some(error) = failed {
                return (rows, Some(format!("line {}: {}", lines.number, error.message)));
            }
            rows.push(fields.iter().map(|field| field.map(str::to_owned)).collect());
        }
        if next.is_none() {
            return (rows, None);
        }
    }
}

/// Rows as a person writes them, and the error, whatever pieces the input comes in.
fn shown(options: &Options, input: &[u8]) -> String {
    let show = |(rows, error): (Vec<Row>, Option<String>)| {
        let row = |row: &Row| row.iter().map(|field| field.as_ref().map_or("∅".into(), |f| format!("{f:?}"))).collect::<Vec<_>>().join(" ");
        rows.iter().map(row).chain(error).collect::<Vec<_>>().join(" | ")
    };
    let whole = show(read(options, input, usize::MAX));
    for piece in 1..8 {
        assert_eq!(show(read(options, input, piece)), whole, "in pieces of {piece}");
    }
    whole
}

#[test]
fn the_first_line_end_decides() {
    for end in ["\n", "\r", "\r\n"] {
        let input = format!("1,a{end}2,b{end}3,");
        assert_eq!(shown(&csv(), input.as_bytes()), r#""1" "a" | "2" "b" | "3" ∅"#);
        let input = input.replace(',', "\t");
        assert_eq!(shown(&text(), input.as_bytes()), r#""1" "a" | "2" "b" | "3" """#);
    }
    assert_eq!(shown(&csv(), b"1\n2\r\n3\n"), r#""1" | line 2: unquoted carriage return found in data"#);
    assert_eq!(shown(&csv(), b"1\r\n2\n3\n"), r#""1" | line 2: unquoted newline found in data"#);
    assert_eq!(shown(&csv(), b"1\r\n2\r"), r#""1" | line 2: unquoted carriage return found in data"#);
    assert_eq!(shown(&text(), b"1\r2\n"), r#""1" | line 2: literal newline found in data"#);
    assert_eq!(shown(&text(), b"1\n2\r"), r#""1" | line 2: literal carriage return found in data"#);
}

#[test]
fn line_ends_in_quotes_count_where_they_look_like_the_file_s() {
    assert_eq!(
        shown(&csv(), b"1\n\"a\nb\"\n\"c\r\nd\"\n\"open"),
        "\"1\" | \"a\\nb\" | \"c\\r\\nd\" | line 6: unterminated CSV quoted field"
    );
    // Before the first line end is known, only \r counts.
    assert_eq!(shown(&csv(), b"\"a\nb\"\n\"open"), "\"a\\nb\" | line 2: unterminated CSV quoted field");
    assert_eq!(shown(&csv(), b"\"a\rb\"\r\n\"open"), "\"a\\rb\" | line 3: unterminated CSV quoted field");
}

#[test]
fn the_end_marker() {
    assert_eq!(shown(&text(), b"a\n\\.\n\xff\xff\xff\xff"), r#""a""#);
    assert_eq!(shown(&text(), b"a\nb\\.\nc\n"), r#""a" | "b""#);
    assert_eq!(shown(&text(), b"a\r\n\\.\r\nc"), r#""a""#);
    assert_eq!(shown(&text(), b"a\n\\."), r#""a" | line 2: end-of-copy marker corrupt"#);
    assert_eq!(shown(&text(), b"a\n\\.x\n"), r#""a" | line 2: end-of-copy marker corrupt"#);
    assert_eq!(shown(&text(), b"a\n\\.\r"), r#""a" | line 2: end-of-copy marker does not match previous newline style"#);
    assert_eq!(shown(&text(), b"a\\\\.b\n"), r#""a\\.b""#);
    assert_eq!(shown(&csv(), b"a\n\\.\nc\n"), r#""a""#);
    assert_eq!(shown(&csv(), b"a\n\\.x\nb\\.\n\\."), r#""a" | "\\.x" | "b\\." | "\\.""#);
}

#[test]
fn fields() {
    assert_eq!(shown(&text(), b"a\\tb\t\\N\t\\x41\\101\\x4g\t\\\\N\\\tc\\q\n"), r#""a\tb" ∅ "AA\u{4}g" "\\N\tcq""#);
    assert_eq!(shown(&text(), b"a\\\nb\tc\\"), r#""a\nb" "c""#);
    assert_eq!(shown(&csv(), b"1,\"say \"\"hi\"\"\",,\"\",a\"b,\"\"c\"d\r\n"), r#""1" "say \"hi\"" ∅ "" "ab,\"cd""#);
    let other =
        options(&[("format", "csv"), ("quote", "'"), ("escape", "\\"), ("null", "nil"), ("delimiter", ";")], Direction::In).unwrap();
    assert_eq!(shown(&other, b"nil;'nil';'it\\'s \\\\ \\n';x\n"), r#"∅ "nil" "it's \\ \\n" "x""#);
}

#[test]
fn wrong_characters_are_named_when_their_line_is_due() {
    assert_eq!(shown(&csv(), b"a\n\"b\n\xe4b\"\n"), r#""a" | line 3: invalid byte sequence for encoding "UTF8": 0xe4 0x62 0x22"#);
    assert_eq!(shown(&csv(), b"a\nb\xe4"), r#""a" | line 2: invalid byte sequence for encoding "UTF8": 0xe4"#);
    assert_eq!(shown(&csv(), b"a\nb\0c\nd\n"), r#""a" | line 2: invalid byte sequence for encoding "UTF8": 0x00"#);
    assert_eq!(shown(&csv(), b"a\nb\0\xe4"), r#""a" | line 2: invalid byte sequence for encoding "UTF8": 0x00"#);
    assert_eq!(shown(&text(), b"a\n\\xe4b\n"), r#""a" | line 2: invalid byte sequence for encoding "UTF8": 0xe4 0x62"#);
    assert_eq!(shown(&text(), b"\\0\n"), r#"line 1: invalid byte sequence for encoding "UTF8": 0x00"#);
    let windows = options(&[("format", "csv"), ("encoding", "win1252")], Direction::In).unwrap();
    assert_eq!(
        shown(&windows, b"\x80 \xe4\nb\x81\n"),
        r#""€ ä" | line 2: character with byte sequence 0x81 in encoding "WIN1252" has no equivalent in encoding "UTF8""#
    );
}

fn write(file: &Outgoing, row: &[Option<&str>], out: &mut Vec<u8>) {
    row.iter().enumerate().for_each(|(at, field)| file.put(at, row.len(), *field, out));
    out.push(b'\n');
}

#[test]
fn text_of_another_encoding_may_be_cut_inside_its_characters() {
    let sjis = options(&[("encoding", "sjis")], Direction::In).unwrap();
    let (file, mut written) = (Outgoing::new(sjis.clone(), vec![]), vec![]);
    write(&file, &[Some("表\t能"), None], &mut written);
    let sent = file.encode(&written).unwrap();
    // The second byte of 表 and of 能 is a backslash there.
    assert_eq!(&sent[..], b"\x95\\\\t\x94\\\t\\N\n");
    assert_eq!(shown(&sjis, &sent), r#""表\t能" ∅"#);
}

#[test]
fn options_that_do_not_go_together() {
    let refused = |given: &[(&str, &str)], direction| options(given, direction).unwrap_err();
    let message = |given: &[(&str, &str)]| refused(given, Direction::In).message;
    assert_eq!(message(&[("null", "a"), ("null", "b")]), "conflicting or redundant options");
    assert_eq!(message(&[("format", "binary"), ("null", "a")]), "cannot specify NULL in BINARY mode");
    assert_eq!(message(&[("delimiter", "é")]), "COPY delimiter must be a single one-byte character");
    assert_eq!(message(&[("format", "csv"), ("null", "a,b")]), "COPY delimiter must not appear in the NULL specification");
    assert_eq!(message(&[("format", "csv"), ("null", "\"")]), "CSV quote character must not appear in the NULL specification");
    assert_eq!(message(&[("unheard", "x")]), "option \"unheard\" not recognized");
    assert_eq!(message(&[("header", "2")]), "header requires a Boolean value or \"match\"");
    assert_eq!(refused(&[("header", "match")], Direction::Out).code, SqlState::FEATURE_NOT_SUPPORTED);
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(
        rows in prop::collection::vec(prop::collection::vec(prop::option::of("[^\0]{0,12}"), 2..5), 1..6),
        as_csv: bool,
        piece in 1_usize..40,
    ) {
        let options = if as_csv { csv() } else { text() };
        let (file, mut out) = (Outgoing::new(options.clone(), vec![]), vec![]);
        for row in &rows {
            write(&file, &row.iter().map(Option::as_deref).collect::<Vec<_>>(), &mut out);
        }
        prop_assert_eq!(read(&options, &out, piece), (rows, None));
    }

    #[test]
    fn pieces_make_no_difference(input in "[ab,\"\\\\.\r\n\u{e9}]{0,24}", as_csv: bool) {
        shown(&if as_csv { csv() } else { text() }, input.as_bytes());
    }

    #[test]
    fn no_input_panics(input: Vec<u8>, as_csv: bool, piece in 1_usize..9) {
        let _ = read(&if as_csv { csv() } else { text() }, &input, piece);
    }
}
