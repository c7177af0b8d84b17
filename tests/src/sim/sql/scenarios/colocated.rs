//! Co-located tables with a foreign key, an index in their buckets and one outside, while rows change their bucket or region. In some runs one session keeps
//! converting a table and reverting it.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::layout::{Layout, PARTS};
use super::{
    Claim, Draw, Kind, Scenario, Script, Setting, Step, constraint_audit, forbidden, index_audit, listing, numbers, product_check,
};

/// More than the buckets, so that some share one.
const TENANTS: usize = 6;
const ITEMS: usize = 3;
const NAMES: usize = 4;

struct Colocated {
    layout: Layout,
    /// Whether session 0 changes the layout of the items.
    converts: bool,
}

pub(super) fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Colocated { layout: if setting.regions { Layout::RegionalByRow } else { Layout::Plain }, converts: rng.random_bool(0.3) })
}

impl Colocated {
    fn change(&self, draw: &mut Draw) -> Step {
        let (tenant, id, name, token) = (draw.below(TENANTS), draw.below(ITEMS), draw.below(NAMES), draw.token());
        let item = format!("tenant = {tenant} AND id = {id}");
        let adds = |set: &'static str, sql: String| Step::new(sql).claim(Claim::Adds(set, token));
        match draw.below(10) {
            0..=2 => adds("items", format!("INSERT INTO items VALUES ({tenant}, {id}, 0, {name}, ARRAY[{token}]) ON CONFLICT DO NOTHING")),
            3 => adds("items", format!("UPDATE items SET log = log || {token}, name = {name} WHERE {item}")),
            4 | 5 => adds("tenants", format!("UPDATE tenants SET log = log || {token} WHERE id = {tenant}")).claim(Claim::FindsRow),
            6 => Step::new(format!("UPDATE items SET tenant = {} WHERE {item}", draw.below(TENANTS + 1))),
            7 => Step::new(format!("UPDATE items SET {} WHERE tenant = {tenant}", self.layout.move_to(draw.below(PARTS)))),
            8 => Step::new(format!("DELETE FROM items WHERE id = {id} AND name = {name} RETURNING log")).claim(Claim::Removes("items")),
            _ => Step::new(format!("DELETE FROM items WHERE {item} RETURNING log")).claim(Claim::Removes("items")),
        }
    }
}

impl Scenario for Colocated {
    fn schema(&self) -> Vec<String> {
        let locality = if self.layout == Layout::Plain { "" } else { "LOCALITY REGIONAL BY ROW" };
        let items = "tenant int REFERENCES tenants, id int, part int, name int, log int[], PRIMARY KEY (tenant, id)";
        vec![
            format!("CREATE TABLE tenants (id int PRIMARY KEY, log int[]) WITH (colocate_by = id, colocate_buckets = 4) {locality}"),
            format!("CREATE TABLE items ({items}) WITH (colocate_by = tenant, colocate_buckets = 4) {locality}"),
            "CREATE INDEX ON items (tenant, name)".into(),
            "CREATE INDEX ON items (name)".into(),
            format!("INSERT INTO tenants SELECT g, '{{}}' FROM generate_series(0, {}) g", TENANTS - 1),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = if self.converts && draw.session == 0 {
            let change =
                draw.pick(&["RESET (colocate_by)", "SET (colocate_by = tenant, colocate_buckets = 4)", "SET (colocate_by = tenant)"]);
            Script::autocommit("convert a table", [Step::new(format!("ALTER TABLE items {change}")).pause(draw.millis(200, 800))])
        } else {
            draw.mixed("change tenants and items", |draw| self.change(draw))
        };
        let script = script.expecting(&["23503", "23505", "40P01"]);
        if self.layout.moves_rows() { script.expecting(&["40001"]) } else { script }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        vec![
            listing("items", "SELECT log FROM items"),
            listing("tenants", "SELECT log FROM tenants"),
            forbidden(
                "audit of the number of rows",
                Kind::SkippedRow,
                format!("SELECT count(*) FROM tenants HAVING count(*) <> {TENANTS}"),
            ),
            constraint_audit("items", "SELECT tenant, id FROM whole GROUP BY tenant, id HAVING count(*) > 1"),
            constraint_audit("items", &format!("SELECT tenant, id FROM whole WHERE tenant >= {TENANTS}")),
            index_audit("items", &format!("tenant IN ({}) AND name = 1", numbers(TENANTS))),
            index_audit("items", &format!("name IN ({})", numbers(NAMES))),
            product_check("items"),
        ]
    }
}
