//! Binds the stored definitions of an object as a statement would, to pin them ([`crate::catalog::pinned`]).

use std::sync::Arc;

use meridian_sql_ddl::{condition_of_policy, query_of_policy};

use crate::cancel;
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::pinned::{Definition, each_definition};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::store::Descriptor;
use crate::catalog::types::{TypeDescriptor, TypeKind};
use crate::error::{Result, SqlError};
use crate::front::{parse_expression, parse_one};
use crate::functions::SessionView;
use crate::plan::PlanContext;
use crate::plan::bind::stored::{self, Named, Purpose};
use crate::system_catalog::Lookup;
use crate::types::own::{self, Seen};

/// An object that can have definitions.
#[derive(Clone, Copy, Debug)]
pub enum Object {
    Relation(Oid),
    Type(Oid),
}

/// The descriptor of an object with its definitions pinned, if that is another one. `session` has the settings that read its literals.
pub fn pinned_descriptor(catalog: &Arc<CatalogSnapshot>, object: Object, session: &SessionView) -> Result<Option<Descriptor>> {
    let pinned = match object {
        Object::Relation(oid) => catalog.relations.get(&oid).and_then(|old| {
            let new = with_context(catalog, session, (old.database, old.schema, old.owner), |cx| pinned_relation(cx, old));
            (new != **old).then(|| Descriptor::Relation(Box::new(new)))
        }),
        Object::Type(oid) => catalog.types.get(&oid).and_then(|old| {
            let new = with_context(catalog, session, (old.database, old.schema, old.owner), |cx| pinned_type(cx, old));
            (new != **old).then(|| Descriptor::Type(new.into()))
        }),
    };
    // A shutdown, a cancellation or a lack of memory makes valid definitions fail to bind. The migration must then run again.
    cancel::check()?;
    Ok(pinned)
}

/// The search path of a definition's creator is not stored. Uses the one that its owner has by default, and then the object's own schema.
fn with_context<T>(
    catalog: &Arc<CatalogSnapshot>,
    session: &SessionView,
    (database, schema, owner): (Oid, Oid, Oid),
    work: impl FnOnce(&PlanContext<'_>) -> T,
) -> T {
    let of_owner = catalog.role(owner).map(|owner| owner.name.clone());
    let own = catalog.schemas.get(&schema).map(|schema| schema.name.clone());
    let search_path = of_owner.into_iter().chain(session.search_path.iter().cloned()).chain(["public".into()]).chain(own);
    let search_path = std::iter::once("pg_catalog".to_owned()).chain(search_path).collect();
    let name = catalog.databases.get(&database).map(|database| database.name.clone()).unwrap_or_default();
    let session = SessionView { search_path, database: name, ..session.clone() };
    let lookup = Arc::new(Lookup::new(catalog.clone(), database).for_session(&session));
    let system = crate::catalog::system::find;
    let cx = PlanContext { catalog, database, session: &session, lookup: Some(&*lookup), now: None, system, role: None, values: &[] };
    own::within_now(&Seen::of(lookup.clone()), || work(&cx))
}

fn pinned_relation(cx: &PlanContext<'_>, old: &RelationDescriptor) -> RelationDescriptor {
    let columns = old.table().map(stored::columns_of).unwrap_or_default();
    let mut new = old.clone();
    // Triggers were always pinned.
    let triggers = std::mem::take(&mut new.triggers);
    each_definition(&mut new, &mut |definition, text| {
        let pinned = match definition {
            Definition::Query => query(cx, text),
            Definition::Default(ty, typmod) => expression(cx, text, &[], Purpose::Default, Some(("", ty, typmod))),
            Definition::Generated(ty, typmod) => expression(cx, text, &columns, Purpose::Generated, Some(("", ty, typmod))),
            Definition::Key => expression(cx, text, &columns, Purpose::Other, None),
            Definition::Condition => expression(cx, text, &columns, Purpose::Check, None),
            Definition::Policy(at) => {
                query(cx, &query_of_policy(cx.catalog, old, &old.policies[at], text)).and_then(|query| condition_of_policy(&query))
            }
        };
        replace(text, pinned, &old.name);
    });
    RelationDescriptor { triggers, ..new }
}

fn pinned_type(cx: &PlanContext<'_>, old: &TypeDescriptor) -> TypeDescriptor {
    let mut new = old.clone();
    let TypeKind::Domain(domain) = &mut new.kind else { return new };
    let (value, expected) = ([("value", domain.base.base(), domain.typmod)], Some(("", domain.base, domain.typmod)));
    if let Some(text) = &mut domain.default {
        let pinned = expression(cx, text, &[], Purpose::Default, expected);
        replace(text, pinned, &old.name);
    }
    for check in &mut domain.checks {
        let pinned = expression(cx, &check.expression, &value, Purpose::Check, None);
        replace(&mut check.expression, pinned, &old.name);
    }
    new
}

/// A definition that does not bind any more stays as it is: statements report the same error.
fn replace(text: &mut String, pinned: Result<String>, object: &str) {
    match pinned {
        Ok(pinned) => *text = pinned,
        Err(_) if cancel::check().is_err() => {}
        Err(error) => tracing::warn!(object, %error, "a stored definition is invalid, and is not pinned"),
    }
}

fn query(cx: &PlanContext<'_>, text: &str) -> Result<String> {
    let parsed = parse_one(text)?.ok_or_else(|| SqlError::internal("an empty stored query"))?;
    Ok(stored::migrate_query(cx, &parsed)?.text)
}

fn expression(cx: &PlanContext<'_>, text: &str, columns: &[Named<'_>], purpose: Purpose, expected: Option<Named<'_>>) -> Result<String> {
    stored::rewritten_text(cx, &parse_expression(text)?.1, columns, purpose, expected)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cancel::{CancelToken, Reason};
    use crate::error::SqlState;
    use crate::value::neutral_session;

    #[tokio::test]
    async fn a_stopped_migration_does_not_report_an_object_as_pinned() {
        let search = async {
            let (token, catalog) = (CancelToken::default(), Arc::default());
            token.attach();
            assert!(pinned_descriptor(&catalog, Object::Relation(1), neutral_session()).unwrap().is_none());
            token.stop(Reason::Shutdown);
            pinned_descriptor(&catalog, Object::Relation(1), neutral_session()).map(|_| ())
        };
        assert_eq!(meridian_clock::heavy::movable(search).await.unwrap_err().code, SqlState::ADMIN_SHUTDOWN);
    }
}
