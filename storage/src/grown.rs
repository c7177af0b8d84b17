//! Values that later releases add fields to: catalog rows, scan programs, node records, messages.
//!
//! ```text
//!   head ‖ (number ‖ length ‖ field)*
//! ```
//! The head is postcard, and keeps the shape of its first release for ever. Postcard has no names and no lengths, so one field more in the middle would
//! make everything behind it unreadable. What was added later stands behind the head, by number. A release that does not know a number skips it. Releases
//! that know no numbers at all do so too, since postcard reads no farther than the head. A field with its default value is not written: a value that
//! makes no use of what is new has the same bytes as ever.
//!
//! A field of a nested struct is added the same way, as a map from whatever names the part (a column's id, say) to the field. An enum grows at its end.
//!
//! Each field names the version since which it exists. Writing one that is not the default is refused until the cluster is there ([`TooEarly`]): an older
//! node could read such a value, but it would drop the field when it writes the value back.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::version::Version;

/// A field would be written that not every node of the cluster keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster is at version {active}, and this needs version {needed}: finish the upgrade of all nodes first (`meridian upgrade status`)"
)]
pub struct TooEarly {
    /// The cluster's active version.
    pub(crate) active: Version,
    /// Since which version the field exists.
    pub(crate) needed: Version,
}

/// A value being written.
#[derive(Debug)]
pub struct Writer {
    bytes: Vec<u8>,
    active: Version,
}

impl Writer {
    /// Begins with the head, for a cluster at `active`.
    pub fn new<H: Serialize>(head: &H, active: Version) -> postcard::Result<Self> {
        Ok(Writer { bytes: postcard::to_stdvec(head)?, active })
    }

    /// Adds field `number`, which exists since version `since`, unless it has its default value.
    pub fn field<T: Serialize + Default + PartialEq>(&mut self, since: Version, number: u32, value: &T) -> Result<(), TooEarly> {
        if *value == T::default() {
            return Ok(());
        }
        if since > self.active {
            return Err(TooEarly { active: self.active, needed: since });
        }
        // Plain data into memory: postcard fails only on sequences of unknown length, which derived types do not have.
        let field = postcard::to_stdvec(value).unwrap_or_default();
        self.bytes.extend(postcard::to_stdvec(&(number, field)).unwrap_or_default());
        Ok(())
    }

    /// The bytes.
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}

/// The fields behind a head.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fields(BTreeMap<u32, Vec<u8>>);

impl Fields {
    /// Takes out field `number`; its default if it was not written.
    pub fn take<T: DeserializeOwned + Default>(&mut self, number: u32) -> postcard::Result<T> {
        self.0.remove(&number).map_or_else(|| Ok(T::default()), |bytes| postcard::from_bytes(&bytes))
    }

    /// Whether all fields were taken. For values that would mean something else without a field: such a value is refused.
    pub fn all_taken(&self) -> bool {
        self.0.is_empty()
    }
}

/// Reads the head, and what stands behind it.
pub fn read<H: DeserializeOwned>(bytes: &[u8]) -> postcard::Result<(H, Fields)> {
    let (head, mut rest) = postcard::take_from_bytes(bytes)?;
    let mut fields = BTreeMap::new();
    while !rest.is_empty() {
        let ((number, field), behind): ((u32, Vec<u8>), _) = postcard::take_from_bytes(rest)?;
        fields.insert(number, field);
        rest = behind;
    }
    Ok((head, Fields(fields)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NEXT: Version = Version(8);

    proptest! {
        /// Three releases of one value: the first knows the head, the second field 1, the third fields 1 and 4.
        #[test]
        fn each_release_reads_what_the_others_wrote(head in any::<(u64, String)>(), one in any::<Option<String>>(), four in any::<Vec<u16>>()) {
            let mut writer = Writer::new(&head, NEXT).unwrap();
            writer.field(Version(7), 1, &one).unwrap();
            writer.field(NEXT, 4, &four).unwrap();
            let bytes = writer.finish();
            prop_assert_eq!(&postcard::from_bytes::<(u64, String)>(&bytes).unwrap(), &head);
            let (read_head, mut fields) = read::<(u64, String)>(&bytes).unwrap();
            prop_assert_eq!(&read_head, &head);
            prop_assert_eq!(&fields.take::<Option<String>>(1).unwrap(), &one);
            prop_assert_eq!(fields.all_taken(), four.is_empty());
            prop_assert_eq!(fields.take::<Vec<u16>>(4).unwrap(), four);
            prop_assert!(fields.all_taken());

            let old = postcard::to_stdvec(&head).unwrap();
            let (read_head, mut fields) = read::<(u64, String)>(&old).unwrap();
            prop_assert_eq!((read_head, fields.take::<Option<String>>(1).unwrap()), (head, None));
        }

        #[test]
        fn noise_is_an_error_not_a_panic(noise in proptest::collection::vec(any::<u8>(), 0..100)) {
            let _ = read::<(u64, String)>(&noise);
        }
    }

    #[test]
    fn what_not_every_node_keeps_is_not_written() {
        let mut writer = Writer::new(&1_u64, Version::OLDEST).unwrap();
        assert_eq!(writer.field(NEXT, 1, &Some(5_u8)), Err(TooEarly { active: Version::OLDEST, needed: NEXT }));
        assert_eq!(writer.field(NEXT, 1, &None::<u8>), Ok(()), "the default says nothing new");
        assert_eq!(writer.finish(), postcard::to_stdvec(&1_u64).unwrap());
    }
}
