//! The place of a node: its region, its zone and further tiers.

use serde::{Deserialize, Serialize};

/// Where a node is: ordered tiers such as `region=eu-west,zone=b`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Locality(pub Vec<(String, String)>);

impl Locality {
    /// The value of a tier, such as `region`.
    pub fn tier(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(k, _)| k == name).map(|(_, v)| v.as_str())
    }
}
