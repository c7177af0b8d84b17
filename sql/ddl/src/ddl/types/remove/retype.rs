//! Stored expressions that keep the attributes of a composite type from changing their types.
//!
//! With `CHECK ((ROW(x)::c).a > 0)`, a new type of `a` changes the expression's value for rows that are already stored. The same holds for
//! indexes, generated columns and partition keys. A view that selects the attribute has recorded its type.

use super::{Dependent, Part};
use crate::catalog::types::references;
use crate::ddl::DdlRun;
use crate::dependency::Used;
use crate::error::{Result, SqlError, SqlState};
use crate::types::DataType;

impl DdlRun<'_> {
    /// Refuses a new type for attribute `number` of `ty` while such an expression uses it. `ty` may be a table's row type.
    pub(in crate::ddl) fn refuse_retype_under_expressions(&self, ty: DataType, number: u32, name: &str) -> Result<()> {
        let mut users = self.field_users(ty, number, "");
        users.retain(|user| matches!(user.part, Part::View(_)));
        users.extend(self.expressions_over_stored_rows(ty, &|text| references::mentions_field(text, ty, number)));
        for outer in self.types_containing(ty) {
            users.extend(self.expressions_over_stored_rows(outer, &|text| references::mentions(text, outer)));
        }
        // ALTER TABLE rebuilds the table's own expressions.
        let Some(user) = users.iter().find(|user| user.part.relation() != Some(ty.0)) else { return Ok(()) };
        let message = if self.catalog().relations.contains_key(&ty.0) {
            format!("cannot alter table \"{name}\" because {} uses its row type", user.called)
        } else {
            format!("cannot alter type \"{name}\" because {} uses it", user.called)
        };
        Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
    }

    /// The partition keys, constraints, indexes and generated columns that use `ty` as `mentions` says.
    fn expressions_over_stored_rows(&self, ty: DataType, mentions: &dyn Fn(&str) -> bool) -> Vec<Dependent> {
        let is_stored =
            |user: &Dependent| matches!(user.part, Part::Check(..) | Part::DomainCheck(..) | Part::Index(..) | Part::Column(..));
        let mut users = self.tables_partitioned_by(ty.0, "", mentions);
        users.extend(self.users_of(Used::Object(ty.0), "", None, mentions).into_iter().filter(is_stored));
        users
    }
}
