//! Triggers and volatile functions write rows for which other sessions wait. A nested write is never lost: a statement that would overwrite one
//! fails with `27000`. A column that a BEFORE trigger derives, and its index, always match the row.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, index_audit, listing, product_check};

const ROWS: usize = 3;

struct Triggers;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Triggers)
}

impl Scenario for Triggers {
    fn schema(&self) -> Vec<String> {
        let trigger_function = |name: &str, body: &str| {
            format!("CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {body}; RETURN NEW; END'")
        };
        vec![
            "CREATE TABLE triggered (id int PRIMARY KEY, log int[], size int, last int)".into(),
            "CREATE INDEX ON triggered (size)".into(),
            "CREATE TABLE triggering (id int, token int PRIMARY KEY)".into(),
            "CREATE FUNCTION append_token(int, int) RETURNS int LANGUAGE sql AS 'UPDATE triggered SET log = log || $2 WHERE id = $1 RETURNING $2'"
                .into(),
            trigger_function("derive_size", "NEW.size := cardinality(NEW.log)"),
            trigger_function("forward_token", "PERFORM append_token(NEW.id, NEW.token)"),
            "CREATE TRIGGER derive BEFORE INSERT OR UPDATE ON triggered FOR EACH ROW EXECUTE FUNCTION derive_size()".into(),
            "CREATE TRIGGER forward AFTER INSERT ON triggering FOR EACH ROW EXECUTE FUNCTION forward_token()".into(),
            format!("INSERT INTO triggered SELECT g, '{{}}' FROM generate_series(0, {}) g", ROWS - 1),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let (id, token) = (draw.below(ROWS), draw.token());
        let adds = |sql: String| Step::new(sql).claim(Claim::Adds("triggered", token));
        match draw.below(5) {
            0 => {
                let step = adds(format!("UPDATE triggered SET last = append_token(id, {token}) WHERE id = {id}"));
                draw.statement("overwrite a nested write", step).expecting(&["27000"])
            }
            1 | 2 => draw.statement("write through a trigger", adds(format!("INSERT INTO triggering VALUES ({id}, {token})"))),
            _ => draw.statement("update", adds(format!("UPDATE triggered SET log = log || {token} WHERE id = {id}"))),
        }
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let sizes = "SELECT id FROM triggered WHERE size <> cardinality(log)";
        let forwarded = "SELECT token FROM triggering JOIN triggered USING (id) WHERE token <> ALL (log)";
        vec![
            listing("triggered", "SELECT log FROM triggered"),
            forbidden("audit of a derived column", Kind::TornSnapshot, sizes.into()),
            forbidden("audit of the writes of a trigger", Kind::TornSnapshot, forwarded.into()),
            index_audit("triggered", "size > 2"),
            product_check("triggered"),
        ]
    }
}
