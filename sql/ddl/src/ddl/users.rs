//! The objects of the current database that may use something, from the index of dependencies. Callers test each one exactly.

use std::sync::Arc;
use std::vec::IntoIter;

use super::DdlRun;
use crate::catalog::descriptor::RelationDescriptor;
use crate::catalog::routine::Routine;
use crate::catalog::types::TypeDescriptor;
use crate::dependency::{self, Used};

impl DdlRun<'_> {
    pub(super) fn relations_using(&self, used: &[Used<'_>]) -> IntoIter<&Arc<RelationDescriptor>> {
        let mut found = dependency::users(&self.catalog().relations, used);
        found.retain(|relation| relation.database == self.database);
        found.into_iter()
    }

    pub(super) fn types_using(&self, used: &[Used<'_>]) -> IntoIter<&Arc<TypeDescriptor>> {
        let mut found = dependency::users(&self.catalog().types, used);
        found.retain(|ty| ty.database == self.database);
        found.into_iter()
    }

    /// Copies of those that pass `is_wanted`.
    pub(super) fn routines_using(&self, used: &[Used<'_>], is_wanted: impl Fn(&Routine) -> bool) -> Vec<Routine> {
        let found = dependency::routines(self.catalog(), used).into_iter().map(Arc::as_ref);
        found.filter(|routine| routine.database == self.database && is_wanted(routine)).cloned().collect()
    }
}
