//! How far the ranges of a span close their timestamps, and so whether other regions read them without a trip.
//!
//! ```text
//!   0x02 ‖ 'l' ‖ start key of a span config   → 1, while `local_reads = auto` closes that span ahead
//! ```

use meridian_storage::key::CLUSTER_PREFIX;
use meridian_storage::{Key, Span};
use serde::{Deserialize, Serialize};

use super::SpanConfig;

/// The database setting `local_reads`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LocalReads {
    /// Reads of the present go to the leaseholder.
    #[default]
    Off,
    /// Every replica reads the present, and writers wait.
    On,
    /// As `On`, for the spans where that saves more waiting than it costs.
    Auto,
    /// Writers do not wait, and other regions read slightly in the past.
    Regional,
}

/// Where the closed timestamp of a range lies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Closing {
    /// Some seconds in the past.
    #[default]
    Behind,
    /// A few milliseconds in the past.
    Present,
    /// In the future, by the range's lead.
    Ahead,
    /// `Ahead` while other nodes read the range, and `Behind` otherwise (A3).
    OnDemand,
}

impl SpanConfig {
    /// How its ranges close timestamps.
    pub fn closing(&self) -> Closing {
        match self.local_reads {
            LocalReads::On => Closing::Ahead,
            LocalReads::Auto if self.is_chosen => Closing::Ahead,
            LocalReads::Regional if self.closed_ahead => Closing::Ahead,
            LocalReads::Regional => Closing::Present,
            LocalReads::Off | LocalReads::Auto if self.closed_ahead => Closing::OnDemand,
            LocalReads::Off | LocalReads::Auto => Closing::Behind,
        }
    }
}

/// The row that exists while `auto` closes the span ahead whose config begins at `start`.
pub fn chosen_key(start: &[u8]) -> Key {
    Key::from([&[CLUSTER_PREFIX, b'l'][..], start].concat())
}

/// All such rows.
pub fn chosen_rows() -> Span {
    Span::prefix(chosen_key(&[]).to_vec())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::span_config::{Wishes, span_config_key};

    fn config(end: &str, local_reads: LocalReads) -> SpanConfig {
        SpanConfig { end: end.into(), local_reads, ..SpanConfig::default() }
    }

    #[test]
    fn the_setting_is_stored_only_where_it_is_used() {
        let (off, on) = (config("b", LocalReads::Off), SpanConfig { is_by_row: true, ..config("b", LocalReads::Auto) });
        assert_eq!(off.to_stored(), postcard::to_stdvec(&off).unwrap());
        assert_eq!(SpanConfig::from_stored(&on.to_stored()), Ok(on));
    }

    #[test]
    fn a_chosen_span_is_split_from_its_neighbour() {
        let rows = [("a", config("b", LocalReads::Auto)), ("b", config("c", LocalReads::Auto)), ("c", config("d", LocalReads::Off))];
        let wishes = Wishes::of_rows(&rows.map(|(start, config)| (span_config_key(start.as_bytes()), config.to_stored())));
        assert_eq!(wishes.border_in(&Span::new("a", "c")), None);
        let wishes = wishes.with_chosen(&[(chosen_key(b"b"), Bytes::new()), (chosen_key(b"c"), Bytes::new())]);
        assert_eq!([b"a", b"b", b"c"].map(|key| wishes.at(key).closing()), [Closing::Behind, Closing::Ahead, Closing::Behind]);
        assert_eq!(wishes.border_in(&Span::new("a", "c")), Some(Key::from("b")));
    }
}
