//! The layout of a secondary index as it travels to the nodes that compute its entries.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{IndexLayout, KeyPart, ValuePart};
use crate::catalog::colocation::Buckets;
use crate::catalog::sharding::Shards;
use crate::error::{Result, SqlError};
use crate::functions::sort_key::VERSION;

#[derive(Clone, Serialize, Deserialize)]
pub(in crate::exec) struct WireLayout {
    unique: bool,
    nulls_equal: bool,
    prefix: Vec<u8>,
    buckets: Option<(u32, u16, u16)>,
    shards: Option<Shards>,
    /// Each with the locale of its sort key.
    keys: Vec<(KeyPart, Option<Arc<str>>)>,
    suffix: Vec<KeyPart>,
    values: Vec<ValuePart>,
    suffix_values: Vec<ValuePart>,
    sort_key_version: String,
}

impl IndexLayout {
    /// The layout for rows that have only the columns at `ordinals`. `None`: its entries need the catalog, for terms or for types of users.
    pub(in crate::exec) fn to_wire(&self, ordinals: &[usize]) -> Option<WireLayout> {
        let place = |ordinal: usize| ordinals.iter().position(|other| *other == ordinal);
        let key = |part: &KeyPart| Some(KeyPart { ordinal: place(part.ordinal).filter(|_| !part.ty.is_own())?, ..part.clone() });
        let value = |part: &ValuePart| Some(ValuePart { ordinal: place(part.ordinal).filter(|_| !part.ty.is_own())?, ..part.clone() });
        (self.terms.is_empty() && !self.primary).then_some(WireLayout {
            unique: self.unique,
            nulls_equal: self.nulls_equal,
            prefix: self.prefix.clone(),
            buckets: self.buckets.map(|buckets| (buckets.database, buckets.count, buckets.regions)),
            shards: self.shards,
            keys: self.keys.iter().map(|part| Some((key(part)?, part.locale.clone()))).collect::<Option<_>>()?,
            suffix: self.suffix.iter().map(key).collect::<Option<_>>()?,
            values: self.values.iter().map(value).collect::<Option<_>>()?,
            suffix_values: self.suffix_values.iter().map(value).collect::<Option<_>>()?,
            sort_key_version: VERSION.to_owned(),
        })
    }
}

impl WireLayout {
    /// A layout that can only build entries.
    pub fn resolve(self) -> Result<IndexLayout> {
        let WireLayout { unique, nulls_equal, prefix, buckets, shards, keys, suffix, values, suffix_values, sort_key_version } = self;
        if sort_key_version != VERSION && keys.iter().any(|(_, locale)| locale.is_some()) {
            return Err(SqlError::internal("the gateway has another version of sort keys"));
        }
        let keys = keys.into_iter().map(|(part, locale)| KeyPart { locale, ..part }).collect();
        let buckets = buckets.map(|(database, count, regions)| Buckets::new(database, count, regions));
        let of_keys = IndexLayout::of_keys(prefix, keys, buckets, shards);
        Ok(IndexLayout { primary: false, unique, nulls_equal, suffix, values, suffix_values, ..of_keys })
    }
}
