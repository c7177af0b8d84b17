//! Indexes for approximate nearest-neighbor search: `USING hnsw` and `USING ivfflat`.
//!
//! Both are inverted indexes in which a row has two terms, each with the number of a near centroid and the quantized difference from it.
//!
//! ```text
//!   entry    prefix ‖ list ‖ the other list ‖ scale ‖ squared length ‖ 4 bits a dimension ‖ primary key → nothing
//! ```
//! The centroids ([`Codebook`]) are part of the index's descriptor and never change, so an entry depends on its row alone. Writers therefore
//! do not conflict, and backfill, backups and `meridian check` treat the index like any other. New centroids mean a new index number and new
//! entries. An index without centroids has no entries, and queries read the table.

mod codebook;
mod rebuilt;
mod stored;
mod train;

use std::borrow::Cow;
use std::sync::Arc;

pub use self::codebook::{Codebook, ListScorer};
pub use self::stored::EncodedCodebook;
pub use self::train::Sample;
use super::descriptor::{ColumnDescriptor, IndexDescriptor, IndexState, RelationDescriptor, TableDescriptor};
use super::operator_class::{Class, of_vectors};
use super::snapshot::CatalogSnapshot;
use crate::types::other::vector::distance::norm;
use crate::types::{Datum, Other};

/// Dimensions of an indexed column.
pub const DIMENSIONS_MAX: usize = 4096;
/// Below this many vectors an index has no centroids, because an exact search is as fast.
pub const VECTORS_MIN: u64 = 2000;
/// Growth of its table at which an index gets new centroids.
const RETRAIN_FACTOR: u64 = 2;

/// pgvector's defaults.
const M_DEFAULT: f64 = 16.0;
const EF_CONSTRUCTION_DEFAULT: f64 = 64.0;

/// The operator classes of the two access methods.
pub(crate) const CLASSES: [Class; 16] = [
    of_vectors("hnsw", "vector_l2_ops", &["vector"]),
    of_vectors("hnsw", "vector_ip_ops", &["vector"]),
    of_vectors("hnsw", "vector_cosine_ops", &["vector"]),
    of_vectors("hnsw", "vector_l1_ops", &["vector"]),
    of_vectors("hnsw", "halfvec_l2_ops", &["halfvec"]),
    of_vectors("hnsw", "halfvec_ip_ops", &["halfvec"]),
    of_vectors("hnsw", "halfvec_cosine_ops", &["halfvec"]),
    of_vectors("hnsw", "halfvec_l1_ops", &["halfvec"]),
    of_vectors("hnsw", "bit_hamming_ops", &["bit"]),
    of_vectors("ivfflat", "vector_l2_ops", &["vector"]).by_default(),
    of_vectors("ivfflat", "vector_ip_ops", &["vector"]),
    of_vectors("ivfflat", "vector_cosine_ops", &["vector"]),
    of_vectors("ivfflat", "halfvec_l2_ops", &["halfvec"]),
    of_vectors("ivfflat", "halfvec_ip_ops", &["halfvec"]),
    of_vectors("ivfflat", "halfvec_cosine_ops", &["halfvec"]),
    of_vectors("ivfflat", "bit_hamming_ops", &["bit"]),
];

/// Whether an access method searches for nearest neighbors.
pub fn is_method(method: &str) -> bool {
    matches!(method, "hnsw" | "ivfflat")
}

/// The distance by which an index orders rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// `<->`. Also `<~>`, which is its square if bits are taken as 0 and 1.
    Euclidean,
    /// `<#>`
    InnerProduct,
    /// `<=>`
    Cosine,
    /// `<+>`
    Taxicab,
}

impl Metric {
    /// The metric of the function behind an operator. As in pgvector, a call such as `l2_distance(a, b)` has none, and is always exact.
    pub fn of_operator(function: &str) -> Option<Metric> {
        match function.split_once('_')? {
            ("vector" | "halfvec", "l2_distance") | ("bit", "hamming_distance") => Some(Metric::Euclidean),
            ("vector" | "halfvec", "negative_inner_product") => Some(Metric::InnerProduct),
            ("vector" | "halfvec", "cosine_distance") => Some(Metric::Cosine),
            ("vector" | "halfvec", "l1_distance") => Some(Metric::Taxicab),
            _ => None,
        }
    }

    /// The point that stands for a value. `None`: NULL, or a zero vector under the cosine distance. Neither is indexed.
    pub fn point(self, value: &Datum) -> Option<Cow<'_, [f32]>> {
        let Datum::Other(other) = value else { return None };
        match &**other {
            Other::Bits(bits) => Some(bits.iter().map(f32::from).collect()),
            Other::Vector(vector) if self == Metric::Cosine => {
                let length = norm(vector.values());
                (length > 0.0).then(|| vector.values().iter().map(|value| (f64::from(*value) / length) as f32).collect())
            }
            Other::Vector(vector) => Some(Cow::Borrowed(vector.values())),
            _ => None,
        }
    }
}

impl IndexDescriptor {
    /// Its metric, if it is a vector index.
    pub fn metric(&self) -> Option<Metric> {
        self.method.as_deref().filter(|method| is_method(method))?;
        Some(match self.classes.get(&0).and_then(|class| class.split('_').nth(1)) {
            Some("ip") => Metric::InnerProduct,
            Some("cosine") => Metric::Cosine,
            Some("l1") => Metric::Taxicab,
            _ => Metric::Euclidean,
        })
    }

    /// The column of a vector index, and its dimensions.
    pub fn vector_column<'t>(&self, table: &'t TableDescriptor) -> Option<(&'t ColumnDescriptor, usize)> {
        let column = table.column(self.declared().first()?.column)?;
        let (base, typmod) = column.ty.base_with(column.typmod);
        let takes = |class: &Class| class.takes(base);
        Some((column, usize::try_from(typmod).ok().filter(|count| *count <= DIMENSIONS_MAX && CLASSES.iter().any(takes))?))
    }

    /// The codebook of a vector index in which every vector of the table has an entry.
    pub fn searchable_codebook(&self, table: &TableDescriptor) -> Option<Arc<Codebook>> {
        let (_, dimensions) = self.vector_column(table)?;
        self.codebook().ok()?.filter(|codebook| codebook.lists() > 0 && codebook.dimensions() == dimensions)
    }

    /// The lists of an `ivfflat` index. An `hnsw` index chooses their number by its rows.
    pub fn declared_lists(&self) -> Option<usize> {
        (self.method.as_deref() == Some("ivfflat")).then(|| self.parameter("lists").map_or(100, |lists| lists.round() as usize))
    }

    /// The parameter `m` of an `hnsw` index, relative to its default. As in a graph, a higher one makes each search look at more vectors.
    pub fn search_effort(&self) -> f64 {
        self.parameter("m").map_or(1.0, |m| m / M_DEFAULT)
    }

    /// The same for `ef_construction`. A higher one trains the centroids for longer.
    fn build_effort(&self) -> f64 {
        self.parameter("ef_construction").map_or(1.0, |effort| effort / EF_CONSTRUCTION_DEFAULT)
    }

    fn parameter(&self, name: &str) -> Option<f64> {
        self.options.iter().find(|option| option.0 == name)?.1.parse().ok()
    }

    /// Whether this is the unfinished replacement of another vector index.
    pub fn replaces(&self, original: &IndexDescriptor) -> bool {
        let is_trained_for_it = || self.codebook().ok().flatten().is_some_and(|codebook| codebook.origin().index == original.oid);
        self.oid != original.oid && self.state == IndexState::WriteOnly && is_trained_for_it()
    }
}

impl CatalogSnapshot {
    /// The estimated rows and vectors of a table, if it has outgrown the centroids of one of its indexes.
    pub fn outgrown_codebook(&self, relation: &RelationDescriptor, index: &IndexDescriptor) -> Option<(u64, u64)> {
        let table = relation.table().filter(|_| index.state == IndexState::Public && index.metric().is_some())?;
        let (column, _) = index.vector_column(table)?;
        let rows = self.expected_rows(relation.id)?;
        let statistics = self.usable_column_statistics(relation.id).and_then(|columns| columns.get(&column.id));
        let vectors =
            statistics.filter(|_| index.predicate.is_none()).map(|known| (rows as f64 * f64::from(1.0 - known.null_share)) as u64);
        let is_outgrown = index.codebook().ok()?.map(|codebook| codebook.origin()).is_none_or(|origin| {
            let has_more_vectors = vectors.is_some_and(|vectors| vectors >= RETRAIN_FACTOR * origin.vectors);
            origin.storage != table.storage_id || rows >= RETRAIN_FACTOR * origin.rows || has_more_vectors
        });
        (is_outgrown && vectors.unwrap_or(rows) >= VECTORS_MIN).then_some((rows, vectors.unwrap_or(rows)))
    }
}
