//! JSON: an object a line, or one array of objects. The names of all objects, in the order in which they come up, are the columns.

use std::collections::btree_map::{BTreeMap, Entry};
use std::fmt;
use std::io::{BufReader, Read};
use std::ops::ControlFlow;

use anyhow::{Context, Result};
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{Deserialize, DeserializeSeed, Deserializer, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::options::{Answer, Question};
use super::row::{Cell, Form, Row, Taker};

/// Which value counts if an object has a key twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum DuplicateKeys {
    /// Use the first value.
    First,
    /// Use the last value.
    Last,
}

/// Objects as rows. The first row that is given holds the names found so far; a name that comes up later is a further cell of its row.
pub(crate) struct Objects {
    names: Vec<String>,
    duplicates: Option<DuplicateKeys>,
    /// The objects of arrays so far.
    count: u64,
}

impl Objects {
    /// With the names that are known.
    pub fn new(names: Vec<String>, duplicates: Option<DuplicateKeys>) -> Self {
        Objects { names, duplicates, count: 0 }
    }

    /// All names that have come up.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    fn row(&mut self, number: u64, Object(object): Object) -> Result<Row> {
        let twice = |key| which_value(format!("Object {number} has the key \"{key}\" twice, with different values"));
        let object = members(object, self.duplicates).map_err(twice)?;
        let mut row = Row { number, cells: vec![] };
        row.resize(self.names.len());
        for (name, value) in object {
            let at = self.names.iter().position(|known| *known == name).unwrap_or_else(|| {
                self.names.push(name);
                row.cells.push(Cell::default());
                self.names.len() - 1
            });
            row.cells[at] = cell(value);
        }
        Ok(row)
    }

    /// Gives an object a row.
    pub fn each(&mut self, text: impl Read, take: &mut Taker<'_>) -> Result<()> {
        let mut reader = BufReader::with_capacity(64 << 10, text);
        if first_character(&mut reader)? == Some('[') {
            let mut deserializer = serde_json::Deserializer::from_reader(reader);
            let mut stopped = None;
            let array = Array { objects: self, take, stopped: &mut stopped };
            let read = array.deserialize(&mut deserializer);
            return match stopped {
                Some(outcome) => outcome,
                None => read.and_then(|()| deserializer.end()).context("reading JSON"),
            };
        }
        let mut number = 0;
        for object in serde_json::Deserializer::from_reader(reader).into_iter::<Object>() {
            number += 1;
            let row = self.row(number, object.with_context(|| format!("reading object {number} of JSON"))?)?;
            if take(&row)? == ControlFlow::Break(()) {
                break;
            }
        }
        Ok(())
    }

    /// The same for the objects of the array under `key` in one object, or in each of several.
    pub(crate) fn each_under(&mut self, key: &str, text: impl Read, take: &mut Taker<'_>) -> Result<()> {
        let mut deserializer = serde_json::Deserializer::from_reader(BufReader::with_capacity(64 << 10, text));
        let mut stopped = None;
        let read = loop {
            let array = Array { objects: &mut *self, take: &mut *take, stopped: &mut stopped };
            match deserializer.deserialize_map(Wrapper { key, array }) {
                Ok(()) if deserializer.end().is_err() => {}
                read => break read,
            }
        };
        stopped.unwrap_or_else(|| read.context("reading JSON"))
    }
}

/// An object with the rows under `key`, or under a path of keys with dots between them.
struct Wrapper<'k, 'a, 't> {
    key: &'k str,
    array: Array<'a, 't>,
}

impl<'de> DeserializeSeed<'de> for Wrapper<'_, '_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Wrapper<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "an object with the key \"{}\"", self.key)
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<(), M::Error> {
        let mut unread = Some(self.array);
        while let Some(name) = map.next_key::<String>()? {
            let rest = self.key.strip_prefix(name.as_str());
            let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with('.')) else {
                map.next_value::<IgnoredAny>()?;
                continue;
            };
            let array = unread.take().ok_or_else(|| M::Error::custom(format!("the key \"{name}\" occurs twice")))?;
            match rest.strip_prefix('.') {
                Some(key) => map.next_value_seed(Wrapper { key, array })?,
                None => map.next_value_seed(array)?,
            }
        }
        if unread.is_some() { Err(M::Error::custom(format!("there is no key \"{}\"", self.key))) } else { Ok(()) }
    }
}

/// Names and values in the order of the file, which is that of the columns.
struct Object(Vec<(String, Node)>);

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Pairs;

        impl<'de> Visitor<'de> for Pairs {
            type Value = Object;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object, whose names are the columns")
            }

            fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Object, M::Error> {
                let mut pairs = vec![];
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Object(pairs))
            }
        }

        deserializer.deserialize_map(Pairs)
    }
}

/// A value whose objects still have all their keys. `Value` keeps only the last of two equal keys.
enum Node {
    Scalar(Value),
    Array(Vec<Node>),
    Object(Object),
}

impl Node {
    /// Fails with a key that an object has twice.
    fn into_value(self, duplicates: Option<DuplicateKeys>) -> Result<Value, String> {
        match self {
            Node::Scalar(value) => Ok(value),
            Node::Array(nodes) => nodes.into_iter().map(|node| node.into_value(duplicates)).collect(),
            Node::Object(Object(pairs)) => {
                let object = Value::Object(members(pairs, duplicates)?.into_iter().collect());
                // With `arbitrary_precision`, serde_json passes a number as a map of one entry, which only `Number` recognizes.
                let is_single = object.as_object().is_some_and(|object| object.len() == 1);
                let number = is_single.then(|| serde_json::Number::deserialize(&object).ok()).flatten();
                Ok(number.map_or(object, Value::Number))
            }
        }
    }
}

/// An object's members in their order, each key once. Fails with a key that has two values, unless `duplicates` chooses one.
fn members(pairs: Vec<(String, Node)>, duplicates: Option<DuplicateKeys>) -> Result<Vec<(String, Value)>, String> {
    let (mut members, mut places): (Vec<(String, Value)>, BTreeMap<String, usize>) = Default::default();
    for (key, node) in pairs {
        let value = node.into_value(duplicates)?;
        match places.entry(key.clone()) {
            Entry::Vacant(place) => {
                place.insert(members.len());
                members.push((key, value));
            }
            Entry::Occupied(place) => match duplicates {
                Some(DuplicateKeys::Last) => members[*place.get()].1 = value,
                None if members[*place.get()].1 != value => return Err(key),
                _ => {}
            },
        }
    }
    Ok(members)
}

impl<'de> Deserialize<'de> for Node {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(NodeVisitor)
    }
}

struct NodeVisitor;

impl<'de> Visitor<'de> for NodeVisitor {
    type Value = Node;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Node, E> {
        Ok(Node::Scalar(Value::Null))
    }

    fn visit_bool<E>(self, value: bool) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Node, E> {
        Ok(Node::Scalar(value.into()))
    }

    fn visit_seq<S: SeqAccess<'de>>(self, sequence: S) -> Result<Node, S::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(sequence)).map(Node::Array)
    }

    fn visit_map<M: MapAccess<'de>>(self, map: M) -> Result<Node, M::Error> {
        Object::deserialize(MapAccessDeserializer::new(map)).map(Node::Object)
    }
}

/// The length and the path of the longest array of objects in the JSON text under `key`, outside of other arrays.
pub(crate) fn array_of_objects(key: &str, text: &str) -> Option<(usize, String)> {
    fn find(path: String, value: &Value) -> Option<(usize, String)> {
        match value {
            Value::Array(elements) => elements.first().filter(|first| first.is_object()).map(|_| (elements.len(), path)),
            Value::Object(members) => members.iter().filter_map(|(key, value)| find(format!("{path}.{key}"), value)).max(),
            _ => None,
        }
    }
    find(key.to_owned(), &serde_json::from_str(text).ok()?)
}

/// A key that an object in this JSON text has twice, with different values.
pub(crate) fn duplicate_key(text: &str) -> Option<String> {
    serde_json::from_str::<Node>(text).ok()?.into_value(None).err()
}

/// JSON text with one value for each key. `None`: it has only one already, or it is no JSON.
pub(crate) fn without_duplicates(text: &str, duplicates: DuplicateKeys) -> Option<String> {
    duplicate_key(text)?;
    Some(serde_json::from_str::<Node>(text).ok()?.into_value(Some(duplicates)).ok()?.to_string())
}

/// The question which of two values counts.
pub(crate) fn which_value(about: String) -> Question {
    let question = Question::new(about).or(Answer::DuplicateKeys(DuplicateKeys::First), "the first value counts");
    question.or(Answer::DuplicateKeys(DuplicateKeys::Last), "the last value counts")
}

fn cell(value: Value) -> Cell {
    match value {
        Value::Null => Cell::default(),
        Value::Bool(value) => Cell { text: value.to_string(), form: Form::Written },
        // As it is written: no digit is lost.
        Value::Number(value) => Cell { text: value.to_string(), form: Form::Number },
        Value::String(text) => Cell { text, form: Form::Text },
        other => Cell { text: other.to_string(), form: Form::Json },
    }
}

/// The first character that is no space, which stays in the reader.
fn first_character(reader: &mut BufReader<impl Read>) -> Result<Option<char>> {
    use std::io::BufRead;
    loop {
        let buffer = reader.fill_buf()?;
        if buffer.is_empty() {
            return Ok(None);
        }
        if let Some(at) = buffer.iter().position(|byte| !byte.is_ascii_whitespace()) {
            return Ok(Some(char::from(buffer[at])));
        }
        let blank = buffer.len();
        reader.consume(blank);
    }
}

/// An array that is read one object at a time.
struct Array<'a, 't> {
    objects: &'a mut Objects,
    take: &'a mut Taker<'t>,
    /// Why reading ended before the array did.
    stopped: &'a mut Option<Result<()>>,
}

impl<'de> DeserializeSeed<'de> for Array<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Array<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of objects")
    }

    fn visit_seq<S: SeqAccess<'de>>(self, mut sequence: S) -> Result<(), S::Error> {
        while let Some(object) = sequence.next_element::<Object>()? {
            self.objects.count += 1;
            let taken = self.objects.row(self.objects.count, object).and_then(|row| (self.take)(&row));
            if !matches!(taken, Ok(ControlFlow::Continue(()))) {
                *self.stopped = Some(taken.map(|_| ()));
                return Err(S::Error::custom("no more is wanted"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<(Vec<String>, Vec<Vec<String>>)> {
        let (mut objects, mut rows) = (Objects::new(vec![], None), vec![]);
        objects.each(text.as_bytes(), &mut |row| {
            rows.push(row.cells.iter().map(|cell| cell.text.clone()).collect());
            Ok(ControlFlow::Continue(()))
        })?;
        Ok((objects.names, rows))
    }

    #[test]
    fn lines_and_arrays() {
        let lines = "{\"b\": \"x\", \"a\": 1.50}\n\n{\"b\": null, \"c\": [1, {\"d\": 2}], \"a\": 12345678901234567890}\n";
        let array = format!(" [{}]", lines.trim().replace("\n\n", ","));
        for text in [lines, &array] {
            let (names, rows) = read(text).unwrap();
            assert_eq!(names, ["b", "a", "c"]);
            assert_eq!(rows, [vec!["x", "1.50"], vec!["", "12345678901234567890", "[1,{\"d\":2}]"]]);
        }
        let message = |text| format!("{:#}", read(text).unwrap_err());
        assert!(message("{\"a\": 1}\n{\"a\": ").contains("object 2"));
        assert!(message("{\"a\": 1}\n{\"a\": NaN}").contains("line 2 column"));
        assert!(message("[{\"a\": 1}, 5]").contains("column"));
        assert!(message("1\n2\n").contains("expected an object, whose names are the columns"));
    }
}
