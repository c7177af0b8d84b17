//! Page writes, ingested loads, rewrites and index builds beside writers of single rows. The run has low thresholds (`sim::thresholds`).
//!
//! ```text
//!   stock    keeps its rows. Balances add up to 0, and only whole-table updates change `pass`, so all rows have the same
//!   scrap    gets rows in lots, and is emptied by DELETE. A lot that finds it empty may be ingested
//!   loaded   is truncated and loaded in one block, so every snapshot has the rows of exactly one load
//! ```

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, Token, forbidden, index_audit, listing, pick, product_check};

const STOCK_ROWS: usize = 24;
const LOT_ROWS: usize = 8;
/// With their padding, these rows fill more than one ingested file.
const LOADED_ROWS: usize = 40;

struct BulkWrites {
    /// What follows the primary key of `stock`.
    key: &'static str,
}

pub(super) fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(BulkWrites { key: pick(rng, &["", "", "USING HASH WITH (bucket_count = 3)"]) })
}

/// Finds a row unless `stock` has all its rows, one pass, and balances that add up to 0.
fn broken_stock() -> String {
    format!(
        "SELECT count(*), sum(balance), min(pass), max(pass) FROM stock \
         HAVING count(*) <> {STOCK_ROWS} OR sum(balance) <> 0 OR min(pass) <> max(pass)"
    )
}

/// Finds a row unless `loaded` has so many rows of one load, and each has the value `n`.
fn broken_load(rows: usize, n: i32) -> String {
    format!(
        "SELECT count(*), min(n), max(n) FROM loaded \
         HAVING count(*) <> {rows} OR min(token) <> max(token) OR min(n) <> {n} OR max(n) <> {n}"
    )
}

fn load(token: Token) -> String {
    format!("INSERT INTO loaded SELECT g, g * 7 % {LOADED_ROWS}, {token}, 0, repeat('x', 300) FROM generate_series(1, {LOADED_ROWS}) g")
}

fn finds_nothing(query: impl Into<String>, kind: Kind) -> Step {
    Step::new(query).claim(Claim::Empty(kind))
}

fn write_rows(draw: &mut Draw) -> Script {
    let (id, other, token) = (draw.below(STOCK_ROWS), draw.below(STOCK_ROWS), draw.token());
    let update = |assignment: &str, id: usize| Step::new(format!("UPDATE stock SET {assignment} WHERE id = {id}")).claim(Claim::FindsRow);
    match draw.below(6) {
        0..=2 => Script::autocommit("append a token", [update(&format!("log = log || {token}"), id).claim(Claim::Adds("stock", token))]),
        3 => draw.block("transfer", [update("balance = balance - 5", id), update("balance = balance + 5", other)]),
        4 => draw.statement("change indexed columns", update("kind = (kind + 1) % 3, code = -code", id)),
        _ => {
            let log = format!("CASE g WHEN {LOT_ROWS} THEN ARRAY[{token}] ELSE '{{}}' END");
            let lot = format!("INSERT INTO scrap SELECT {token} * {LOT_ROWS} + g - 1, g % 3, {log} FROM generate_series(1, {LOT_ROWS}) g");
            draw.statement("insert a lot", Step::new(lot).claim(Claim::Adds("scrap", token)))
        }
    }
}

fn write_pages(draw: &mut Draw) -> Script {
    let update = |draw: &mut Draw| {
        let indexed = draw.pick(&["", ", kind = (kind + 1) % 3", ", code = -code", ", kind = 2 - kind, code = -code"]);
        Step::new(format!("UPDATE stock SET pass = pass + 1{indexed}"))
    };
    match draw.below(8) {
        0..=2 => draw.mixed("update all rows", update),
        3 => {
            let step = update(draw);
            draw.block("update all rows and read them", [step, finds_nothing(broken_stock(), Kind::LostWrite)])
        }
        4 => draw.statement("update some rows", Step::new("UPDATE stock SET kind = (kind + 1) % 3 WHERE id % 4 > 0")),
        5 => {
            let undone = Step::new("DELETE FROM stock WHERE id % 5 > 0").undone();
            draw.block("undo a delete", undone.into_iter().chain([finds_nothing(broken_stock(), Kind::LostWrite)]))
        }
        _ => draw.statement("delete all lots", Step::new("DELETE FROM scrap").claim(Claim::Clears("scrap"))),
    }
}

fn reload(draw: &mut Draw) -> Script {
    let (token, id) = (draw.token(), 1 + draw.below(LOADED_ROWS));
    let mut steps = vec![Step::new("TRUNCATE loaded").claim(Claim::Clears("loaded"))];
    if draw.chance(0.2) {
        steps.extend(Step::new(load(0)).undone());
    }
    steps.extend([
        Step::new(load(token)).claim(Claim::Adds("loaded", token)),
        finds_nothing(broken_load(LOADED_ROWS, 0), Kind::LostWrite),
        Step::new(format!("SELECT id FROM loaded WHERE code = {}", draw.below(LOADED_ROWS))).claim(Claim::FindsRow),
    ]);
    if draw.chance(0.5) {
        steps.extend([
            Step::new(format!("UPDATE loaded SET n = 1 WHERE id = {id}")).claim(Claim::FindsRow),
            Step::new("DELETE FROM loaded WHERE n = 0"),
            finds_nothing(broken_load(1, 1), Kind::LostWrite),
            Step::new(format!("{} ON CONFLICT (id) DO UPDATE SET n = 0", load(token))),
        ]);
    }
    let script = draw.block("load and read", steps);
    if draw.chance(0.1) { script.rolled_back() } else { script }
}

/// The last row repeats a key of the first, which is in an earlier file.
fn load_duplicate(draw: &mut Draw) -> Script {
    let keys = draw.pick(&["1, -1", "-1, 7"]);
    let steps = [
        Step::new("TRUNCATE loaded"),
        Step::new(format!("{} UNION ALL SELECT {keys}, 0, 0, ''", load(0))),
        finds_nothing("SELECT 'the load has not failed'", Kind::BrokenConstraint),
    ];
    draw.block("load a duplicate", steps).rolled_back().expecting(&["23505"])
}

fn change_schema(draw: &mut Draw) -> Script {
    match draw.below(4) {
        0 => {
            let rewrite = format!("ALTER TABLE stock ALTER kind TYPE {} USING 2 - kind", draw.pick(&["int", "bigint"]));
            draw.statement("rewrite", Step::new(rewrite))
        }
        1 => {
            let steps = [
                Step::new("ALTER TABLE stock ADD noise float8 DEFAULT random()"),
                finds_nothing("SELECT id FROM stock WHERE noise IS NULL", Kind::SkippedRow),
                Step::new("ALTER TABLE stock DROP noise"),
            ];
            draw.block("add a volatile column", steps)
        }
        _ => {
            let (unique, columns) = draw.pick(&[("", "(balance)"), ("", "(pass) WHERE kind > 0"), ("UNIQUE", "((id + 1), kind)")]);
            let create = format!("CREATE {unique} INDEX stock_built ON stock {columns}");
            let steps = [Step::new("DROP INDEX IF EXISTS stock_built"), Step::new(create)];
            if draw.chance(0.5) { draw.block("build an index in a block", steps) } else { Script::autocommit("build an index", steps) }
        }
    }
}

impl Scenario for BulkWrites {
    fn schema(&self) -> Vec<String> {
        let key = self.key;
        let mut statements = vec![
            format!("CREATE TABLE stock (id int PRIMARY KEY {key}, code int UNIQUE, kind int, pass int, balance int, log int[])"),
            "CREATE INDEX ON stock (kind)".into(),
            format!("INSERT INTO stock SELECT g, g + 1, g % 3, 0, 0, '{{}}' FROM generate_series(0, {}) g", STOCK_ROWS - 1),
            "CREATE TABLE scrap (id int PRIMARY KEY, kind int, log int[])".into(),
            "CREATE INDEX ON scrap (kind)".into(),
            "CREATE TABLE loaded (id int PRIMARY KEY, code int UNIQUE, token int, n int, padding text)".into(),
            load(0),
        ];
        statements.extend(key.is_empty().then(|| "ALTER TABLE stock SPLIT AT VALUES (9), (17)".to_owned()));
        statements
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let script = match (draw.session, draw.below(8)) {
            (0, 0..=3) => reload(draw),
            (0, 4 | 5) => load_duplicate(draw),
            (0, _) => change_schema(draw),
            (1, _) | (_, 0) => write_pages(draw),
            _ => write_rows(draw),
        };
        script.expecting(&["40P01"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let broken_lots = format!("SELECT id / {LOT_ROWS}, count(*) FROM scrap GROUP BY 1 HAVING count(*) <> {LOT_ROWS}");
        let mut audits = vec![
            forbidden("audit of the stock", Kind::TornSnapshot, broken_stock()),
            forbidden("audit of the lots", Kind::TornSnapshot, broken_lots),
            forbidden("audit of the load", Kind::TornSnapshot, broken_load(LOADED_ROWS, 0)),
            listing("stock", "SELECT log FROM stock"),
            listing("scrap", "SELECT log FROM scrap"),
            listing("loaded", "SELECT DISTINCT token FROM loaded WHERE token > 0"),
            index_audit("stock", "kind = 1"),
            index_audit("stock", "code IN (3, -3, 12, 13, -20, -21)"),
            index_audit("scrap", "kind = 1"),
        ];
        audits.extend(["stock", "scrap", "loaded"].map(product_check));
        audits
    }
}
