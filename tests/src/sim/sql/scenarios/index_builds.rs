//! Indexes are built, rebuilt and dropped beside writers that replace rows by others with the same key.
//!
//! Each value of `k` belongs to one writer, and no commit leaves it twice. So a unique index can always be built.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Scenario, Script, Setting, Step, index_audit, listing, numbers, product_check};

/// Sessions below this number build indexes: the first a unique one on `k`, the second others.
const BUILDERS: usize = 2;
/// Rows of each writer.
const ROWS_PER_WRITER: usize = 4;

struct IndexBuilds {
    layout: Layout,
    writers: usize,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(IndexBuilds { layout: Layout::draw(setting, rng), writers: setting.sessions - BUILDERS })
}

impl IndexBuilds {
    fn rows(&self) -> usize {
        self.writers * ROWS_PER_WRITER
    }

    /// Drops the session's index, builds it, and compares it with the table.
    fn build(&self, draw: &mut Draw) -> Script {
        let name = format!("indexed_by_{}", draw.session);
        let (unique, definition) = match draw.session {
            0 => ("UNIQUE ", format!("({})", self.layout.key("k"))),
            _ => ("", draw.pick(&["(v)", "(v) WHERE v > 0", "((v + 1))", "(v DESC) INCLUDE (k)", "USING gin (log)"]).to_owned()),
        };
        let in_block = draw.chance(0.25);
        let online = if !in_block && !self.layout.is_partitioned() && draw.chance(0.5) { "CONCURRENTLY " } else { "" };
        let mut steps = vec![
            Step::new(format!("DROP INDEX IF EXISTS {name}")).pause(draw.pause()),
            Step::new(format!("CREATE {unique}INDEX {online}{name} ON indexed {definition}")),
        ];
        steps.extend((!in_block && draw.chance(0.2)).then(|| Step::new(format!("REINDEX INDEX {name}"))));
        let check = self.audits(false).swap_remove(draw.session).steps.swap_remove(0);
        steps.push(check.pause(draw.millis(100, 500)));
        match in_block {
            true => Script::block("build an index in a block", steps),
            false => Script::autocommit("build an index", steps),
        }
    }

    fn write(&self, draw: &mut Draw) -> Script {
        let k = draw.below(ROWS_PER_WRITER) * self.writers + draw.session - BUILDERS;
        let (token, v) = (draw.token(), draw.below(3));
        let insert = Step::new(format!("INSERT INTO indexed VALUES ({token}, {}, {k}, {v}, ARRAY[{token}])", k % 3));
        let insert = insert.claim(Claim::Adds("indexed", token));
        let delete =
            Step::new(format!("DELETE FROM indexed WHERE k = {k} AND id <> {token} RETURNING log")).claim(Claim::Removes("indexed"));
        let script = match draw.below(5) {
            0 | 1 => draw.block("insert, then delete the same key", [insert, delete]),
            2 => draw.block("delete, then insert the same key", [delete, insert]),
            3 => draw.statement("change the primary key", Step::new(format!("UPDATE indexed SET id = {token} WHERE k = {k}"))),
            _ => draw.statement("change an indexed column", Step::new(format!("UPDATE indexed SET v = {v} WHERE k = {k}"))),
        };
        script.expecting(&["23505"])
    }
}

impl Scenario for IndexBuilds {
    fn schema(&self) -> Vec<String> {
        let columns = format!("id int, part int NOT NULL, k int, v int, log int[], PRIMARY KEY ({})", self.layout.key("id"));
        let mut schema = self.layout.create("indexed", &columns);
        schema.push(format!("INSERT INTO indexed SELECT g, g % 3, g, g % 3, '{{}}' FROM generate_series(0, {}) g", self.rows() - 1));
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session < BUILDERS { self.build(draw) } else { self.write(draw) }
    }

    /// The first ones are for the indexes of the builders, by session.
    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![
            index_audit("indexed", &format!("k IN ({})", numbers(self.rows()))),
            index_audit("indexed", "v IN (1, 2) AND v > 0"),
            index_audit("indexed", "v + 1 IN (1, 2, 3)"),
            listing("indexed", "SELECT log FROM indexed"),
            product_check("indexed"),
        ]
    }
}
