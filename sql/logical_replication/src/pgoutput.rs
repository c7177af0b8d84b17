//! The messages of PostgreSQL's logical replication: version 1 of `pgoutput`, and the frames that carry it.

use bytes::{Buf, BufMut, Bytes};
pub use meridian_sql_ddl::subscription_options::Lsn;

use crate::error::{Result, SqlError, SqlState};

/// A value of a row.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Value {
    /// NULL.
    Null,
    /// A large value that the update did not change.
    Unchanged,
    /// Its text form, in UTF-8.
    Text(Bytes),
    /// Its binary form. Only a consumer that asks for it gets it; subscriptions do not, so it is never decoded.
    Binary(Bytes),
}

/// A column of a [`Relation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Whether it is part of the replica identity.
    pub is_key: bool,
    /// Name.
    pub name: String,
    /// The OID of its type.
    pub ty: u32,
    /// The type's modifier.
    pub typmod: i32,
}

/// The shape of the rows that follow.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relation {
    /// Its OID at the publisher.
    pub id: u32,
    /// Its schema.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// As `pg_class.relreplident`. With [`FULL_IDENTITY`], old rows are whole.
    pub identity: u8,
    /// Its columns.
    pub columns: Vec<Column>,
}

/// `REPLICA IDENTITY FULL`
pub const FULL_IDENTITY: u8 = b'f';

/// A row before its change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldRow {
    /// Otherwise the columns outside of the key are NULL.
    pub is_whole: bool,
    /// One for each column.
    pub values: Vec<Value>,
}

/// A message of `pgoutput`. Times are microseconds since 2000-01-01 UTC. Relations are named by OID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The commit's LSN, its time, and the transaction's ID.
    Begin(Lsn, i64, u32),
    /// The commit's LSN, the position after it, and its time.
    Commit(Lsn, Lsn, i64),
    /// Precedes the first change of a relation, and the first after it was altered.
    Relation(Relation),
    /// The OID, schema and name of a type of a user.
    Type(u32, String, String),
    /// The new row.
    Insert(u32, Vec<Value>),
    /// The old row, unless the key is unchanged, and the new one.
    Update(u32, Option<OldRow>, Vec<Value>),
    /// The old row.
    Delete(u32, OldRow),
    /// The relations, `CASCADE`, and `RESTART IDENTITY`.
    Truncate(Vec<u32>, bool, bool),
    /// The name of the origin that the transaction was replicated from.
    Origin(String),
    /// Of `pg_logical_emit_message`: whether it is transactional, its LSN, its prefix and its content.
    Logical(bool, Lsn, String, Bytes),
}

/// The contents of a CopyData message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// From the publisher: a message and its LSN.
    Data(Lsn, Message),
    /// From the publisher: all before this position has been sent; and whether it wants an answer.
    Keepalive(Lsn, bool),
    /// From the consumer: all before this position is durable; and whether it wants an answer.
    Feedback(Lsn, bool),
}

impl Frame {
    /// Its bytes, when it is sent at `now`.
    pub fn encode(&self, now: i64) -> Bytes {
        let mut out = Vec::with_capacity(128);
        let (tag, Lsn(position), repeats) = match self {
            Frame::Data(lsn, _) => (b'w', *lsn, 2),
            Frame::Keepalive(lsn, _) => (b'k', *lsn, 1),
            Frame::Feedback(lsn, _) => (b'r', *lsn, 3),
        };
        out.put_u8(tag);
        (0..repeats).for_each(|_| out.put_u64(position));
        out.put_i64(now);
        match self {
            Frame::Data(_, message) => message.put(&mut out),
            Frame::Keepalive(_, wants_answer) | Frame::Feedback(_, wants_answer) => out.put_u8(u8::from(*wants_answer)),
        }
        out.into()
    }

    /// `08P01` if the bytes are no frame.
    pub fn decode(mut bytes: Bytes) -> Result<Frame> {
        Frame::take(&mut bytes).ok_or_else(|| SqlError::new(SqlState::PROTOCOL_VIOLATION, "invalid logical replication message"))
    }

    /// The position and the encoded message of a [`Frame::Data`].
    pub(super) fn split_data(mut bytes: Bytes) -> Option<(Lsn, Bytes)> {
        bytes.try_get_u8().ok().filter(|tag| *tag == b'w')?;
        let (position, _end, _time) = (take_lsn(&mut bytes)?, take_lsn(&mut bytes)?, bytes.try_get_i64().ok()?);
        Some((position, bytes))
    }

    fn take(input: &mut Bytes) -> Option<Frame> {
        let tag = input.try_get_u8().ok()?;
        let mut numbers = |count: usize| (0..count).map(|_| take_lsn(input)).collect::<Option<Vec<Lsn>>>();
        Some(match tag {
            b'w' => Frame::Data(numbers(3)?[0], Message::take(input)?),
            b'k' => Frame::Keepalive(numbers(2)?[0], input.try_get_u8().ok()? != 0),
            b'r' => Frame::Feedback(numbers(4)?[1], input.try_get_u8().ok()? != 0),
            _ => return None,
        })
    }
}

impl Message {
    fn put(&self, out: &mut Vec<u8>) {
        let mut head = |tag: u8, number: u32| out.extend([tag].into_iter().chain(number.to_be_bytes()));
        match self {
            Message::Begin(lsn, time, xid) => {
                out.extend([&b"B"[..], &lsn.0.to_be_bytes(), &time.to_be_bytes(), &xid.to_be_bytes()].concat())
            }
            Message::Commit(lsn, end, time) => {
                out.extend([&b"C\0"[..], &lsn.0.to_be_bytes(), &end.0.to_be_bytes(), &time.to_be_bytes()].concat())
            }
            Message::Relation(relation) => {
                head(b'R', relation.id);
                put_relation(out, relation);
            }
            Message::Type(oid, schema, name) => {
                head(b'Y', *oid);
                [schema, name].into_iter().for_each(|text| put_string(out, text));
            }
            Message::Insert(relation, new) => {
                head(b'I', *relation);
                put_row(out, b'N', new);
            }
            Message::Update(relation, old, new) => {
                head(b'U', *relation);
                old.iter().for_each(|old| put_old_row(out, old));
                put_row(out, b'N', new);
            }
            Message::Delete(relation, old) => {
                head(b'D', *relation);
                put_old_row(out, old);
            }
            Message::Truncate(relations, cascades, restarts) => {
                head(b'T', relations.len() as u32);
                out.put_u8(u8::from(*cascades) | u8::from(*restarts) << 1);
                relations.iter().for_each(|relation| out.put_u32(*relation));
            }
            Message::Logical(is_transactional, lsn, prefix, content) => {
                out.extend([b'M', u8::from(*is_transactional)]);
                out.put_u64(lsn.0);
                put_string(out, prefix);
                out.put_u32(content.len() as u32);
                out.extend_from_slice(content);
            }
            Message::Origin(name) => {
                out.extend(b"O\0\0\0\0\0\0\0\0");
                put_string(out, name);
            }
        }
    }

    fn take(input: &mut Bytes) -> Option<Message> {
        Some(match input.try_get_u8().ok()? {
            b'B' => Message::Begin(take_lsn(input)?, input.try_get_i64().ok()?, take_u32(input)?),
            b'C' => input.try_get_u8().ok().and(Some(Message::Commit(take_lsn(input)?, take_lsn(input)?, input.try_get_i64().ok()?)))?,
            b'R' => Message::Relation(take_relation(input)?),
            b'Y' => Message::Type(take_u32(input)?, take_string(input)?, take_string(input)?),
            b'I' => Message::Insert(take_u32(input)?, take_new_row(input)?),
            b'U' => {
                let relation = take_u32(input)?;
                let old = if input.first() == Some(&b'N') { None } else { Some(take_old_row(input)?) };
                Message::Update(relation, old, take_new_row(input)?)
            }
            b'D' => Message::Delete(take_u32(input)?, take_old_row(input)?),
            b'T' => {
                let (count, flags) = (take_u32(input)?, input.try_get_u8().ok()?);
                Message::Truncate((0..count).map(|_| take_u32(input)).collect::<Option<_>>()?, flags & 1 != 0, flags & 2 != 0)
            }
            b'M' => Message::Logical(input.try_get_u8().ok()? != 0, take_lsn(input)?, take_string(input)?, take_bytes(input)?),
            b'O' => Message::Origin(take_lsn(input).and_then(|_| take_string(input))?),
            _ => return None,
        })
    }
}

fn put_string(out: &mut Vec<u8>, text: &str) {
    out.extend(text.bytes().chain([0]));
}

fn put_relation(out: &mut Vec<u8>, relation: &Relation) {
    put_string(out, &relation.schema);
    put_string(out, &relation.name);
    out.put_u8(relation.identity);
    out.put_u16(relation.columns.len() as u16);
    for column in &relation.columns {
        out.put_u8(u8::from(column.is_key));
        put_string(out, &column.name);
        out.put_u32(column.ty);
        out.put_i32(column.typmod);
    }
}

fn put_old_row(out: &mut Vec<u8>, old: &OldRow) {
    put_row(out, if old.is_whole { b'O' } else { b'K' }, &old.values);
}

fn put_row(out: &mut Vec<u8>, tag: u8, values: &[Value]) {
    out.put_u8(tag);
    out.put_u16(values.len() as u16);
    for value in values {
        match value {
            Value::Null => out.put_u8(b'n'),
            Value::Unchanged => out.put_u8(b'u'),
            Value::Text(bytes) | Value::Binary(bytes) => {
                out.put_u8(if matches!(value, Value::Text(_)) { b't' } else { b'b' });
                out.put_u32(bytes.len() as u32);
                out.extend_from_slice(bytes);
            }
        }
    }
}

fn take_u32(input: &mut Bytes) -> Option<u32> {
    input.try_get_u32().ok()
}

fn take_bytes(input: &mut Bytes) -> Option<Bytes> {
    take_u32(input).filter(|length| *length as usize <= input.len()).map(|length| input.split_to(length as usize))
}

fn take_lsn(input: &mut Bytes) -> Option<Lsn> {
    input.try_get_u64().ok().map(Lsn)
}

fn take_string(input: &mut Bytes) -> Option<String> {
    let text = input.split_to(input.iter().position(|byte| *byte == 0)?);
    input.advance(1);
    String::from_utf8(text.to_vec()).ok()
}

fn take_relation(input: &mut Bytes) -> Option<Relation> {
    let (id, schema, name, identity) = (take_u32(input)?, take_string(input)?, take_string(input)?, input.try_get_u8().ok()?);
    let count = input.try_get_u16().ok()?;
    let column = |_| {
        let is_key = input.try_get_u8().ok()? & 1 != 0;
        Some(Column { is_key, name: take_string(input)?, ty: take_u32(input)?, typmod: input.try_get_i32().ok()? })
    };
    Some(Relation { id, schema, name, identity, columns: (0..count).map(column).collect::<Option<_>>()? })
}

fn take_old_row(input: &mut Bytes) -> Option<OldRow> {
    let tag = input.try_get_u8().ok().filter(|tag| matches!(tag, b'K' | b'O'))?;
    Some(OldRow { is_whole: tag == b'O', values: take_values(input)? })
}

fn take_new_row(input: &mut Bytes) -> Option<Vec<Value>> {
    input.try_get_u8().ok().filter(|tag| *tag == b'N').and_then(|_| take_values(input))
}

fn take_values(input: &mut Bytes) -> Option<Vec<Value>> {
    let count = input.try_get_u16().ok()?;
    let value = |_| match input.try_get_u8().ok()? {
        b'n' => Some(Value::Null),
        b'u' => Some(Value::Unchanged),
        b't' => take_bytes(input).map(Value::Text),
        _ => None,
    };
    (0..count).map(value).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_come_back_and_no_prefix_of_one_decodes() {
        let values = vec![Value::Null, Value::Unchanged, Value::Text("é".into())];
        let columns = vec![Column { is_key: true, name: "id".into(), ty: 23, typmod: -1 }];
        let messages = [
            Message::Begin(Lsn(7), 8, 9),
            Message::Commit(Lsn(7), Lsn(8), 9),
            Message::Relation(Relation { id: 1, schema: "s".into(), name: "t".into(), identity: b'd', columns }),
            Message::Type(1, "s".into(), "t".into()),
            Message::Insert(1, values.clone()),
            Message::Update(1, None, values.clone()),
            Message::Update(1, Some(OldRow { is_whole: true, values: values.clone() }), values.clone()),
            Message::Delete(1, OldRow { is_whole: false, values }),
            Message::Truncate(vec![1, 2], false, true),
            Message::Origin("o".into()),
            Message::Logical(true, Lsn(7), "p".into(), "c".into()),
        ];
        let others = [Frame::Keepalive(Lsn(3), true), Frame::Feedback(Lsn(4), false)];
        for frame in messages.map(|message| Frame::Data(Lsn(5), message)).into_iter().chain(others) {
            let bytes = frame.encode(6);
            assert_eq!(Frame::decode(bytes.clone()).unwrap(), frame);
            assert!((0..bytes.len()).all(|length| Frame::decode(bytes.slice(..length)).is_err()), "{frame:?}");
        }
    }
}
