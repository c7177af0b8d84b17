//! Every cast between built-in types gives a value that a column of the target type can store and read.

use std::mem::discriminant;

use meridian_storage::row::RowReader;

use super::*;
use crate::types::codec::{decode_column, decode_key, encode_key, encode_row, key_is_lossless};
use crate::types::{all_types, parse_text, to_text};
use crate::value::neutral_session;

/// Each type takes those of these texts that its input function accepts.
#[rustfmt::skip]
const TEXTS: &[&str] = &[
    "1", "t", "a ", "<a/>", "1.5", "-1", "101", "\\x01", "{\"a\": 1}", "2020-01-02 03:04:05+01", "03:04:05+01", "1 day", "(1,2)", "(1,2),(3,4)",
    "((1,2),(3,4),(5,7))", "{1,2,3}", "<(1,2),3>", "10.0.0.0/8", "08:00:2b:01:02:03", "0/1", "1:2:", "[1,2]", "{[1,2]}", "[2020-01-01,2020-02-01)",
    "{[2020-01-01,2020-02-01)}", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "$.a", "a=>b", "{1:1}/2", "a",
];

fn samples(ty: DataType) -> Vec<Datum> {
    let in_array = |text: &str| format!("{{\"{}\",NULL}}", text.replace('\\', "\\\\").replace('"', "\\\""));
    let pairs = ["{a,b}".to_owned(), "{1,2}".to_owned()];
    let texts = TEXTS.iter().map(|text| if ty.is_array() && !ty.is_vector() { in_array(text) } else { (*text).to_owned() }).chain(pairs);
    texts.filter_map(|text| parse_text(ty, NO_TYPMOD, &text, neutral_session()).ok()).collect()
}

fn stored_and_read(value: &Datum, ty: DataType) -> Result<Datum> {
    let mut row = Vec::new();
    encode_row(&[(1, ty, value)], &mut row);
    let (_, column) = RowReader::new(&row).into_iter().next().expect("the row has a column")?;
    decode_column(ty, column)
}

/// What is wrong with `value` as a value of `ty`.
fn fault(value: &Datum, ty: DataType) -> Option<String> {
    let shown = |value: &Datum| to_text(value, ty, neutral_session());
    let is_same = |other: &Datum| discriminant(other) == discriminant(value) && shown(other) == shown(value);
    if !stored_and_read(value, ty).is_ok_and(|read| is_same(&read)) {
        return Some(format!("a row does not give {value:?} back"));
    }
    let mut key = Vec::new();
    let has_key = key_is_lossless(ty) && encode_key(ty, value, false, false, &mut key).is_ok();
    if has_key && decode_key(ty, &key, false).is_ok_and(|(read, _)| !is_same(&read)) {
        return Some(format!("a key does not give {value:?} back"));
    }
    // A dump restores the value from its text.
    match parse_text(ty, NO_TYPMOD, &shown(value), neutral_session()) {
        Ok(read) if is_same(&read) => None,
        other => Some(format!("the text of {value:?} is read as {other:?}")),
    }
}

#[test]
fn the_result_of_every_cast_can_be_stored_and_read() {
    let types: Vec<DataType> = all_types().map(|info| info.ty).filter(|ty| !ty.element().unwrap_or(*ty).is_pseudo()).collect();
    let (mut faults, mut converted) = (Vec::new(), 0);
    for from in &types {
        let values = samples(*from);
        assert!(!values.is_empty() || from.element().unwrap_or(*from) == DataType::XML, "no sample of {}", from.name());
        for cast in types.iter().filter_map(|to| find_cast(*from, *to, CastContext::Explicit)) {
            for value in &values {
                match cast_with(&cast, value.clone(), NO_TYPMOD, true, &Io::from(neutral_session())) {
                    Ok(Datum::Null) => {}
                    Ok(result) => {
                        converted += 1;
                        faults.extend(fault(&result, cast.to).map(|what| format!("{} to {}: {what}", from.name(), cast.to.name())));
                    }
                    Err(error) if error.code == SqlState::CANNOT_COERCE => faults.push(error.message.to_string()),
                    Err(_) => {}
                }
            }
        }
    }
    assert_eq!(faults, Vec::<String>::new());
    assert!(converted > 5000, "only {converted} values were converted");
}

#[test]
fn texts_that_earlier_releases_stored_as_xml_are_read() {
    let text = Datum::text("<a/>");
    assert_eq!(stored_and_read(&text, DataType::XML).unwrap(), text);
    assert_eq!(crate::value::from_text("<a/>", DataType::XML, NO_TYPMOD).unwrap(), text);
}
