//! Rows with a vector index. Sessions write them while the index is built again with other centroids.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, listing, product_check};

const ROWS: usize = 30;
/// Rows that no session changes. An index of fewer has no entries.
const OTHER_ROWS: u64 = meridian_sql::catalog::vector_index::VECTORS_MIN;

struct Vectors;

pub(super) fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Vectors)
}

fn change(draw: &mut Draw) -> Step {
    let (id, token) = (draw.below(ROWS), draw.token());
    let vector = format!("'[{},{},{}]'", draw.below(10), draw.below(10), draw.below(10));
    match draw.below(4) {
        0 | 1 => Step::new(format!("INSERT INTO embeddings VALUES ({id}, {token}, {vector}) ON CONFLICT DO NOTHING"))
            .claim(Claim::Adds("embeddings", token)),
        2 => Step::new(format!("UPDATE embeddings SET v = {vector} WHERE id = {id}")),
        _ => Step::new(format!("DELETE FROM embeddings WHERE id = {id} RETURNING token")).claim(Claim::Removes("embeddings")),
    }
}

impl Scenario for Vectors {
    fn schema(&self) -> Vec<String> {
        vec![
            "CREATE EXTENSION vector".into(),
            "CREATE TABLE embeddings (id int PRIMARY KEY, token int, v vector(3))".into(),
            format!("INSERT INTO embeddings SELECT -g, NULL, ARRAY[g % 7, g % 11, g % 13] FROM generate_series(1, {OTHER_ROWS}) g"),
            "CREATE INDEX embeddings_v ON embeddings USING ivfflat (v vector_l2_ops) WITH (lists = 4)".into(),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session == 0 && draw.chance(0.1) {
            return Script::autocommit("build the index again", [Step::new("REINDEX INDEX embeddings_v")]).expecting(&["40P01", "40001"]);
        }
        draw.mixed("change embeddings", change).expecting(&["40P01", "40001"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        // A search goes on until it has as many rows as are asked for.
        vec![
            listing("embeddings", &format!("SELECT token FROM embeddings WHERE token IS NOT NULL ORDER BY v <-> '[1,2,3]' LIMIT {ROWS}")),
            product_check("embeddings"),
        ]
    }
}
