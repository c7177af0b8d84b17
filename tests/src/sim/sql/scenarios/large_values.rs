//! Rows with a document that is stored apart. Sessions append to it, update the columns beside it, and move or delete its row.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::{Layout, PARTS};
use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing, product_check};

const ROWS: usize = 4;
/// A document is a list of tokens, padded to this many characters.
const LENGTH: usize = 9000;
/// The tokens of a row's document.
const TOKENS: &str = "string_to_array(trim(doc), ' ')::int[]";

struct LargeValues {
    layout: Layout,
}

pub(super) fn new(setting: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(LargeValues { layout: if setting.regions { Layout::RegionalByRow } else { Layout::Plain } })
}

impl LargeValues {
    fn change(&self, draw: &mut Draw) -> Step {
        let (id, token) = (draw.below(ROWS), draw.token());
        let adds = |sql: String| Step::new(sql).claim(Claim::Adds("documents", token));
        let append = format!("doc = rpad(trim(doc) || ' {token}', {LENGTH}), size = size + 1");
        match draw.below(10) {
            0 | 1 => adds(format!("INSERT INTO documents VALUES ({id}, 0, 0, 1, rpad('{token}', {LENGTH})) ON CONFLICT DO NOTHING")),
            2 | 3 => adds(format!("UPDATE documents SET {append} WHERE id = {id}")),
            4 => adds(format!("UPDATE documents SET {append} WHERE id = {id} AND views >= 0")),
            5 => adds(format!("UPDATE documents SET {append} WHERE id = {id} AND length(doc) = {LENGTH}")),
            6 => Step::new(format!("UPDATE documents SET views = views + 1 WHERE id >= {id} AND size > 0")),
            7 => Step::new(format!("UPDATE documents SET {} WHERE id = {id}", self.layout.move_to(draw.below(PARTS)))),
            8 => Step::new(format!("SELECT id FROM documents WHERE id = {id} AND cardinality({TOKENS}) <> size FOR KEY SHARE"))
                .claim(Claim::Empty(Kind::BrokenConstraint)),
            _ => Step::new(format!("DELETE FROM documents WHERE id = {id} RETURNING {TOKENS}")).claim(Claim::Removes("documents")),
        }
    }
}

impl Scenario for LargeValues {
    fn schema(&self) -> Vec<String> {
        let locality = if self.layout == Layout::Plain { "" } else { "LOCALITY REGIONAL BY ROW" };
        vec![format!("CREATE TABLE documents (id int PRIMARY KEY, part int, views int, size int, doc text) {locality}")]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        // A value can change under KEY SHARE while it is read.
        draw.mixed("change documents", |draw| self.change(draw)).expecting(&["23505", "40P01", "40001"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![
            listing("documents", &format!("SELECT {TOKENS} FROM documents")),
            forbidden(
                "audit of documents",
                Kind::BrokenConstraint,
                format!("SELECT id FROM documents WHERE cardinality({TOKENS}) <> size"),
            ),
            product_check("documents"),
        ]
    }
}
