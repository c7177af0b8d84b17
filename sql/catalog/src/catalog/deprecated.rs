//! Former names of descriptor types, for programs written against earlier releases.

pub use super::descriptor::{
    Deferrable, Division, Exclusion, ExtensionDescriptor, MaterializedQuery, OnCommit, OnlyOf, OwnIndex, Part, PartRows, PartitionBound,
    PartitionBy, PartitionOf, Partitioned, RangeBound, StatisticsObject, StorageOption,
};

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `DatabaseDescriptor`")]
pub type DatabaseMore = super::descriptor::DatabaseDescriptor;

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `SchemaDescriptor`")]
pub type SchemaMore = super::descriptor::SchemaDescriptor;

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `RoleDescriptor`")]
pub type RoleMore = super::descriptor::RoleDescriptor;

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `RelationDescriptor`")]
pub type RelationMore = super::descriptor::RelationDescriptor;

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `ColumnDescriptor`")]
pub type ColumnMore = super::descriptor::ColumnDescriptor;

/// Merged into the descriptor.
#[deprecated(note = "its fields are in `IndexDescriptor`")]
pub type IndexMore = super::descriptor::IndexDescriptor;
