//! Handles: what a session with `ctid_handles = on` shows in place of a row's `ctid`.
//!
//! A `ctid` holds a whole key, but some clients need the 48 bits of a block and an offset. Output gives each key a number, and input turns the number
//! back, so statements only ever see keys. The numbers of a transaction begin at a pseudo-random one of 2⁴⁴. So the handle of another transaction or
//! session is refused, instead of naming another row.

use std::borrow::Cow;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use parking_lot::Mutex;
use rustc_hash::FxHashMap;

use super::context::SessionView;
use super::{Array, DataType, Datum, Io, Other};
use crate::error::{Result, SqlError, SqlState};

/// The name of the setting.
pub const SETTING: &str = "ctid_handles";

// Clients read blocks and offsets as signed numbers, and use the lowest and the highest ones as bounds of ranges.
const FIRST_BLOCK: u32 = 1 << 30;
const BLOCKS: u32 = (1 << 30) - (1 << 16);
const FIRST_OFFSET: u16 = 2;
const OFFSETS: u16 = 1 << 14;
const NUMBERS: u64 = BLOCKS as u64 * OFFSETS as u64;

#[derive(Debug, Default)]
struct Table {
    /// The number of `keys[0]`.
    first: u64,
    keys: Vec<Arc<[u8]>>,
    positions: FxHashMap<Arc<[u8]>, u64>,
}

/// The handles of a session's transaction. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct CtidHandles(Arc<Mutex<Table>>);

impl CtidHandles {
    /// Ends all handles.
    pub fn clear(&self) {
        let mut table = self.0.lock();
        if !table.keys.is_empty() {
            *table = Table { first: table.first, ..Table::default() };
        }
    }
}

/// Whether a block and an offset are of those that handles use.
pub fn is_handle(block: u32, offset: u16) -> bool {
    (FIRST_BLOCK..FIRST_BLOCK + BLOCKS).contains(&block) && (FIRST_OFFSET..FIRST_OFFSET + OFFSETS).contains(&offset)
}

fn is_on(session: &SessionView) -> bool {
    session.settings.get(SETTING).is_some_and(|value| value == "on")
}

/// The handle of a row's key, if the session shows handles.
pub(super) fn handle_of(key: &[u8], io: &Io<'_>) -> Option<Other> {
    let mut table = is_on(io.session).then(|| io.session.ctid_handles.0.lock())?;
    if table.keys.is_empty() {
        let mut hasher = DefaultHasher::new();
        (table.first, io.session.backend_pid, io.now, key).hash(&mut hasher);
        table.first = hasher.finish() % NUMBERS;
    }
    let position = table.positions.get(key).copied().unwrap_or_else(|| {
        let (key, position) = (Arc::<[u8]>::from(key), table.keys.len() as u64);
        table.keys.push(key.clone());
        table.positions.insert(key, position);
        position
    });
    let number = (table.first + position) % NUMBERS;
    Some(Other::Tid(FIRST_BLOCK + (number / u64::from(OFFSETS)) as u32, FIRST_OFFSET + (number % u64::from(OFFSETS)) as u16))
}

/// The `ctid` of the row, if `tid` is a handle and the session uses them. Otherwise `tid` itself.
pub(super) fn resolve(tid: Other, session: &SessionView) -> Result<Other> {
    let Other::Tid(block, offset) = tid else { return Ok(tid) };
    if !is_handle(block, offset) || !is_on(session) {
        return Ok(tid);
    }
    let (table, number) =
        (session.ctid_handles.0.lock(), u64::from(block - FIRST_BLOCK) * u64::from(OFFSETS) + u64::from(offset - FIRST_OFFSET));
    let key = table.keys.get(((number + NUMBERS - table.first) % NUMBERS) as usize).ok_or_else(|| {
        SqlError::new(
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE,
            format!("ctid \"({block},{offset})\" is not a handle of this transaction"),
        )
        .hint("Read a ctid and use it in the same transaction.")
    })?;
    Ok(Other::RowKey(Box::from(&key[..])))
}

/// Applies `convert` to a `tid`, or to the elements of an array of them.
fn map_tids<'v, E>(value: &'v Datum, convert: &dyn Fn(&Other) -> std::result::Result<Other, E>) -> std::result::Result<Cow<'v, Datum>, E> {
    Ok(match value {
        Datum::Other(tid) if matches!(**tid, Other::Tid(..) | Other::RowKey(_)) => Cow::Owned(convert(tid)?.into()),
        Datum::Array(array) if array.element == DataType::TID => {
            let elements =
                array.elements.iter().map(|tid| map_tids(tid, convert).map(Cow::into_owned)).collect::<std::result::Result<_, E>>()?;
            Cow::Owned(Datum::Array(Array { element: DataType::TID, dims: array.dims.clone(), elements }.into()))
        }
        _ => Cow::Borrowed(value),
    })
}

/// A value as it is sent in binary format, whose functions know no session.
#[inline]
pub fn for_binary_output<'v>(value: &'v Datum, io: &Io<'_>) -> Cow<'v, Datum> {
    let Ok(shown) = map_tids::<Infallible>(value, &|tid| match tid {
        Other::RowKey(key) => Ok(handle_of(key, io).unwrap_or_else(|| tid.clone())),
        _ => Ok(tid.clone()),
    });
    shown
}

/// A value that has come in binary format, with its handles resolved.
///
/// # Errors
/// `55000` for a handle that this transaction has not shown.
pub fn of_binary_input(value: Datum, session: &SessionView) -> Result<Datum> {
    Ok(match map_tids(&value, &|tid| resolve(tid.clone(), session))? {
        Cow::Owned(resolved) => resolved,
        Cow::Borrowed(_) => value,
    })
}
