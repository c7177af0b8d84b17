//! From the stored wishes to those that placement follows: tables inherit from the default zone, and system data gets enough voters.

use std::collections::BTreeSet;

use meridian_storage::Key;

use super::{SYSTEM_END, SpanConfig, Wishes, is_system_key};

impl Wishes {
    /// The same wishes, with what they leave open taken from the default zone.
    pub(crate) fn with_defaults(mut self) -> Self {
        self.by_start.values_mut().for_each(|config| config.inherit(&self.none));
        self
    }

    /// The most voters that anybody asks for.
    pub(crate) fn most_voters(&self) -> usize {
        self.by_start.values().map(|config| config.voters).fold(self.none.voters, u32::max) as usize
    }

    /// The same wishes, with at least `voters` for all system data. `factor`: the voters of a range that names none.
    pub(crate) fn with_system_voters(&self, voters: usize, factor: usize) -> Self {
        let ends = self.by_start.iter().flat_map(|(start, config)| [start.clone(), Key::copy_from_slice(&config.end)]);
        let cuts: BTreeSet<Key> = ends.filter(|key| is_system_key(key)).chain([Key::new(), Key::from_static(SYSTEM_END)]).collect();
        let mut raised = self.clone();
        let (mut is_raised, mut parts) = (false, Vec::new());
        for (start, end) in cuts.iter().zip(cuts.iter().skip(1)) {
            let mut config = SpanConfig { end: end.to_vec(), ..self.at(start).clone() };
            is_raised |= raise(&mut config, voters as u32, factor as u32);
            parts.push((start.clone(), config));
        }
        if is_raised {
            let rest = Some(self.at(SYSTEM_END)).filter(|config| config.end[..] > *SYSTEM_END);
            raised.by_start.extend(parts.into_iter().chain(rest.map(|config| (Key::from_static(SYSTEM_END), config.clone()))));
        }
        raised
    }
}

/// Returns whether `config` had fewer voters.
fn raise(config: &mut SpanConfig, voters: u32, factor: u32) -> bool {
    let before = if config.voters == 0 { factor } else { config.voters };
    if before >= voters {
        return false;
    }
    // A place for all voters keeps those that it had. The further ones may be anywhere.
    config.voters_placed.iter_mut().filter(|share| share.replicas == 0).for_each(|share| share.replicas = before);
    (config.voters, config.replicas) = (voters, config.replicas.max(voters));
    true
}

#[cfg(test)]
mod tests {
    use meridian_storage::Span;

    use super::*;
    use crate::span_config::{Constraint, Share, default_zone_key, span_config_key};

    const CATALOG: &[u8] = &[0x10, 0, 0, 0, 0];
    const SEQUENCES: &[u8] = &[0x10, 0, 0, 0, 1];

    fn row(start: &[u8], end: &[u8], config: SpanConfig) -> (Key, bytes::Bytes) {
        (span_config_key(start), SpanConfig { end: end.to_vec(), ..config }.to_stored())
    }

    fn at_home(replicas: u32) -> Vec<Share> {
        vec![Share { replicas, constraints: vec![Constraint::region("a")] }]
    }

    #[test]
    fn tables_inherit_what_they_leave_open() {
        let default = SpanConfig { replicas: 5, placed: at_home(2), range_mib: 64, ..SpanConfig::default() };
        let rows = [
            (default_zone_key(), default.to_stored()),
            row(b"b", b"c", SpanConfig { voters: 3, replicas: 3, ..SpanConfig::default() }),
            row(b"c", b"d", SpanConfig { voters_placed: at_home(0), ..SpanConfig::default() }),
        ];
        let wishes = Wishes::of_rows(&rows).with_defaults();
        let seen = [b"a", b"b", b"c"].map(|key| wishes.at(key)).map(|config| (config.voters, config.placed.len(), config.range_mib));
        assert_eq!(seen, [(5, 1, 64), (3, 1, 64), (5, 0, 64)]);
        assert_eq!((wishes.all().count(), wishes.most_voters()), (2, 5));
    }

    #[test]
    fn system_data_gets_more_voters_and_ranges_of_its_own() {
        assert_eq!(Wishes::default().with_system_voters(3, 3), Wishes::default());
        let raised = Wishes::default().with_system_voters(5, 3);
        assert_eq!(raised.border_in(&Span::all()).as_deref(), Some(SYSTEM_END));
        let rows = [
            row(CATALOG, SEQUENCES, SpanConfig { voters: 3, replicas: 4, voters_placed: at_home(0), ..SpanConfig::default() }),
            row(SEQUENCES, b"z", SpanConfig { voters: 1, replicas: 1, ..SpanConfig::default() }),
        ];
        let raised = Wishes::of_rows(&rows).with_system_voters(5, 3);
        assert_eq!([&[1][..], CATALOG, SEQUENCES, SYSTEM_END, b"z"].map(|key| raised.at(key).voters), [5, 5, 5, 1, 0]);
        assert_eq!(raised.at(CATALOG).voters_placed, at_home(3));
    }
}
