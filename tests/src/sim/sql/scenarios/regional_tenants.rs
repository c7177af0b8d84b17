//! Sales follow their shop, and lines their sale (RF1), while shops move, come and go. Lines also refer to a `GLOBAL` table whose rows come and go.

use std::sync::Arc;

use meridian_clock::Rng;
use rand::Rng as _;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, constraint_audit, forbidden, index_audit, listing, product_check};

const SHOPS: usize = 4;
const SALES: usize = 8;
const GOODS: usize = 3;

struct RegionalTenants {
    deferred: bool,
    /// Whether session 0 removes the region key of the sales and declares it again.
    converts: bool,
}

pub(super) fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(RegionalTenants { deferred: rng.random_bool(0.5), converts: rng.random_bool(0.2) })
}

fn change(draw: &mut Draw) -> Step {
    let (shop, sale, good, token) = (draw.below(SHOPS), draw.below(SALES), draw.below(GOODS), draw.token());
    let (region, number) = (format!("'region-{}'", draw.below(3)), draw.below(4));
    let adds = |sql: String| Step::new(sql).claim(Claim::Adds("sale", token));
    match draw.below(16) {
        0..=2 => adds(format!("INSERT INTO sale VALUES ({sale}, {shop}, {number}, ARRAY[{token}]) ON CONFLICT DO NOTHING")),
        3 => adds(format!("UPDATE sale SET log = log || {token} WHERE shop = 0 AND id = -1")).claim(Claim::FindsRow),
        4 => Step::new(format!("UPDATE sale SET shop = nullif({shop}, {}) WHERE id = {sale}", draw.below(SHOPS))),
        5 => Step::new(format!("DELETE FROM sale WHERE shop = {shop} AND id >= 0 RETURNING log")).claim(Claim::Removes("sale")),
        6..=8 => Step::new(format!("UPDATE shop SET crdb_region = {region} WHERE id = {shop}")),
        9 => Step::new(format!("DELETE FROM shop WHERE id = {}", shop.max(1))),
        10 => Step::new(format!("INSERT INTO shop (id, crdb_region) VALUES ({shop}, {region}) ON CONFLICT DO NOTHING")),
        11..=13 => Step::new(format!("INSERT INTO line (sale, good) VALUES ({}, {good})", draw.pick(&[-1, sale as i64]))),
        14 => Step::new(format!("DELETE FROM good WHERE id = {good}")),
        _ => Step::new(format!("INSERT INTO good SELECT generate_series(0, {}) ON CONFLICT DO NOTHING", GOODS - 1)),
    }
}

impl Scenario for RegionalTenants {
    fn schema(&self) -> Vec<String> {
        let timing = if self.deferred { "DEFERRABLE INITIALLY DEFERRED" } else { "" };
        let sale = format!("id int PRIMARY KEY, shop int REFERENCES shop {timing}, number int, log int[], UNIQUE (shop, number)");
        let line = format!(
            "id serial PRIMARY KEY, sale int REFERENCES sale ON DELETE CASCADE {timing}, good int REFERENCES good ON DELETE CASCADE"
        );
        vec![
            "CREATE TABLE shop (id int PRIMARY KEY) LOCALITY REGIONAL BY ROW".into(),
            "CREATE TABLE good (id int PRIMARY KEY) LOCALITY GLOBAL".into(),
            format!("CREATE TABLE sale ({sale}) WITH (region_from = sale_shop_fkey) LOCALITY REGIONAL BY ROW"),
            format!("CREATE TABLE line ({line}) WITH (region_from = line_sale_fkey, regional_sequences) LOCALITY REGIONAL BY ROW"),
            format!("INSERT INTO shop SELECT generate_series(0, {})", SHOPS - 1),
            format!("INSERT INTO good SELECT generate_series(0, {})", GOODS - 1),
            "INSERT INTO sale VALUES (-1, 0, -1, '{}'), (1, 1, 1, '{}'), (2, 2, 2, '{}')".into(),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = if self.converts && draw.session == 0 {
            let change = draw.pick(&["RESET (region_from)", "SET (region_from = sale_shop_fkey)"]);
            Script::autocommit("change the region key", [Step::new(format!("ALTER TABLE sale {change}")).pause(draw.millis(200, 800))])
        } else {
            draw.mixed("change shops, sales and lines", change)
        };
        // As with partitions, a statement that has waited for a moved row may fail at any level.
        script.expecting(&["23503", "23505", "40P01", "40001"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let apart = |child: &str, parent: &str, region: &str| {
            let query = format!("SELECT {parent}{region} FROM {child} WHERE {parent} IS NOT NULL EXCEPT SELECT id{region} FROM {parent}");
            forbidden("audit for orphans", Kind::BrokenConstraint, query)
        };
        vec![
            listing("sale", "SELECT log FROM sale"),
            apart("sale", "shop", if self.converts { "" } else { ", crdb_region" }),
            apart("line", "sale", ", crdb_region"),
            apart("line", "good", ""),
            constraint_audit("sale", "SELECT shop, number FROM whole WHERE shop IS NOT NULL GROUP BY 1, 2 HAVING count(*) > 1"),
            constraint_audit("sale", "SELECT id FROM whole GROUP BY 1 HAVING count(*) > 1"),
            index_audit("sale", "shop = 0"),
            index_audit("line", "sale = -1"),
            product_check("sale"),
            product_check("line"),
        ]
    }
}
