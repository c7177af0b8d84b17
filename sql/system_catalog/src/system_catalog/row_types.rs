//! The types of the rows of system relations. Those of users' tables and views are among the types of users (`user_types`).

use super::Cx;
use super::cells::{Row, row};
use crate::catalog::descriptor::ROOT_ROLE_OID;
use crate::types::NO_TYPMOD;

/// Rows of `pg_type` for them.
pub(crate) fn rows(cx: &Cx<'_>) -> Vec<Row> {
    let row = |r: &super::SystemRelation| {
        row![
            r.row_type,
            r.name,
            r.schema,
            ROOT_ROLE_OID,
            -1_i16,
            false,
            'c',
            'C',
            false,
            true,
            ',',
            r.oid,
            0_u32,
            0_u32,
            0_u32,
            // record_in, record_out, record_recv, record_send
            2290_u32,
            2291_u32,
            2402_u32,
            2403_u32,
            0_u32,
            0_u32,
            0_u32,
            'd',
            'x',
            false,
            0_u32,
            NO_TYPMOD,
            0,
            0_u32,
            (),
            (),
            ()
        ]
    };
    cx.system_relations().map(row).collect()
}
