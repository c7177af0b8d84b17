//! `pg_extension`, and the comments on extensions.

use super::Cx;
use super::cells::{Row, row};
use super::fixed;
use crate::catalog::descriptor::{DatabaseDescriptor, PG_CATALOG_OID, ROOT_ROLE_OID};

/// `plpgsql`, which every database has.
const PLPGSQL: u32 = 13_566;

fn database<'a>(cx: &'a Cx<'_>) -> Option<&'a DatabaseDescriptor> {
    cx.view.catalog.databases.get(&cx.view.database).map(|d| &**d)
}

/// Rows of `pg_extension`.
pub fn extensions(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![row![PLPGSQL, "plpgsql", ROOT_ROLE_OID, PG_CATALOG_OID, false, "1.0", (), ()]];
    let created = database(cx).into_iter().flat_map(|d| &d.extensions);
    out.extend(created.map(|e| row![e.id, &e.name, e.owner, e.schema, true, &e.version, (), ()]));
    out
}

/// Their rows in `pg_description`.
pub fn comments(cx: &Cx<'_>) -> Vec<Row> {
    let class = fixed::relation_named("pg_extension").map_or(0, |r| r.oid);
    let created = database(cx).into_iter().flat_map(|d| &d.extensions);
    created.filter_map(|e| Some(row![e.id, class, 0, e.comment.as_ref()?])).collect()
}
