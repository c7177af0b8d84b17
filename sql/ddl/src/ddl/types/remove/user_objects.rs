//! Operators, casts and text search objects as dependents, and what depends on them.

use super::{Dependent, Part};
use crate::catalog::descriptor::Oid;
use crate::catalog::user_objects::{UserObject, has_constant};
use crate::ddl::DdlRun;
use crate::dependency::Used;
use crate::error::Result;
use crate::types::DataType;
use crate::types::other::language::{UNACCENT_DICTIONARY, UNACCENT_TEMPLATE};

impl DdlRun<'_> {
    /// The objects that `depends` selects, as dependents of what messages call `on`.
    pub(super) fn user_objects_over(&self, on: &str, depends: impl Fn(&UserObject) -> bool) -> Vec<Dependent> {
        let dependent = |object: &UserObject| Dependent {
            order: (object.id, 0, 0),
            called: self.shown_user_object(object),
            on: on.to_owned(),
            part: Part::UserObject(object.id),
        };
        self.user_objects_where(depends).iter().map(dependent).collect()
    }

    /// The direct dependents of one of these objects.
    pub(super) fn users_of_object(&self, id: Oid) -> Vec<Dependent> {
        let Some(object) = self.catalog().user_object(self.database, id) else { return vec![] };
        let on = self.shown_user_object(object);
        let mut users = self.users_of(Used::Object(id), &on, None, &|text| object.is_used_in(text));
        users.extend(self.tables_partitioned_by(id, &on, &|text| object.is_used_in(text)));
        users.extend(self.user_objects_over(&on, |other| other.search_parts().contains(&id)));
        users.sort_by_key(|dependent| dependent.order);
        users
    }

    /// Drops objects and, with `cascade`, their dependents. The relations in `gone` are about to be dropped too.
    pub(in crate::ddl) fn drop_user_objects(&mut self, ids: &[Oid], gone: &[Oid], cascade: bool) -> Result<()> {
        let mut found = self.with_indirect_users(ids.iter().flat_map(|id| self.users_of_object(*id)).collect(), gone);
        found.retain(|dependent| !matches!(dependent.part, Part::UserObject(id) if ids.contains(&id)));
        let what = match &self.user_objects_where(|object| ids.contains(&object.id))[..] {
            [] => return Ok(()),
            [only] => self.shown_user_object(only),
            _ => "desired object(s)".into(),
        };
        self.drop_dependents(&what, found, cascade)?;
        ids.iter().for_each(|id| self.changes.drop_user_object(self.database, *id));
        Ok(())
    }

    /// Drops what uses the dictionary or the template of `unaccent`, or refuses to. Messages call the dropped object `what`.
    pub(in crate::ddl) fn drop_unaccent_users(&mut self, what: &str, cascade: bool) -> Result<()> {
        let (dictionary, template) = ("text search dictionary unaccent", "text search template unaccent");
        let mut users = self.user_objects_over(dictionary, |object| object.search_parts().contains(&UNACCENT_DICTIONARY));
        users.extend(self.user_objects_over(template, |object| object.search_parts().contains(&UNACCENT_TEMPLATE)));
        users.extend(self.users_of(Used::Object(UNACCENT_DICTIONARY), dictionary, None, &|text| {
            has_constant(text, UNACCENT_DICTIONARY, DataType::REGDICTIONARY)
        }));
        let found = self.with_indirect_users(users, &[]);
        if found.is_empty() { Ok(()) } else { self.drop_dependents(what, found, cascade) }
    }
}
