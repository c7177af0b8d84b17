//! Former names of descriptor types and fields, for programs written against earlier releases.

use std::ops::{Deref, DerefMut};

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

/// What a descriptor dereferences to, so that `descriptor.more.grants` still means `descriptor.grants`.
#[doc(hidden)]
#[repr(transparent)]
pub struct WithMore<T> {
    /// The descriptor itself.
    #[deprecated(note = "its fields are in the descriptor")]
    pub more: More<T>,
}

/// Gives access to the fields of a descriptor. No value of it can be built or compared, because `a.more = …` and `a.more == …` would cover
/// the whole descriptor and so change their meaning silently.
#[doc(hidden)]
#[repr(transparent)]
pub struct More<T>(T);

impl<T> Deref for More<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for More<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}

macro_rules! with_more {
    ($($descriptor:ident),+) => {$(
        #[doc(hidden)]
        #[allow(unsafe_code)]
        impl Deref for super::descriptor::$descriptor {
            type Target = WithMore<Self>;

            fn deref(&self) -> &WithMore<Self> {
                // SAFETY: `WithMore` and `More` are transparent, so they have the layout of `Self` and no invariant of their own.
                unsafe { &*std::ptr::from_ref(self).cast() }
            }
        }

        #[doc(hidden)]
        #[allow(unsafe_code)]
        impl DerefMut for super::descriptor::$descriptor {
            fn deref_mut(&mut self) -> &mut WithMore<Self> {
                // SAFETY: as in `deref`.
                unsafe { &mut *std::ptr::from_mut(self).cast() }
            }
        }
    )+};
}

with_more!(DatabaseDescriptor, SchemaDescriptor, RoleDescriptor, RelationDescriptor, ColumnDescriptor, IndexDescriptor);
