//! A foreign key refers to one partition, while parents move into that partition and out of it. No child is ever left without a parent
//! there. Beside that, an event trigger records each new table: exactly once, and only if the table's transaction commits.

use std::sync::Arc;

use meridian_clock::Rng;

use super::layout::{Layout, PARTS};
use super::{Claim, Draw, Kind, Scenario, Script, Setting, Step, forbidden, listing, pick, product_check};

/// Values of the parents' key.
const PARENTS: usize = 5;

const RECORD_TABLE: &str = "CREATE FUNCTION record_table() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN \
    INSERT INTO recorded_table (token) SELECT split_part(object_identity, '_', 2)::int FROM pg_event_trigger_ddl_commands(); END $$";

struct PartitionReferences {
    on_delete: &'static str,
}

pub fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(PartitionReferences { on_delete: pick(rng, &["CASCADE", "SET NULL", "NO ACTION"]) })
}

fn change(draw: &mut Draw) -> Step {
    let (id, part) = (draw.below(PARENTS), draw.below(PARTS));
    Step::new(match draw.below(9) {
        0 => format!("INSERT INTO referenced VALUES ({id}, 1) ON CONFLICT DO NOTHING"),
        1 => format!("DELETE FROM referenced WHERE id = {id}"),
        2..=4 => format!("UPDATE referenced SET part = {part} WHERE id = {id}"),
        5..=7 => format!("INSERT INTO referring VALUES ({}, {id})", draw.token()),
        _ => format!("DELETE FROM referring WHERE parent = {id}"),
    })
}

impl Scenario for PartitionReferences {
    fn schema(&self) -> Vec<String> {
        let mut schema = Layout::List.create("referenced", "id int NOT NULL, part int NOT NULL");
        schema.extend([
            "CREATE UNIQUE INDEX ON referenced_1 (id)".into(),
            format!("CREATE TABLE referring (id int PRIMARY KEY, parent int REFERENCES referenced_1 (id) ON DELETE {})", self.on_delete),
            format!("INSERT INTO referenced SELECT g, 1 FROM generate_series(0, {PARENTS}) g"),
            // No client changes the last parent, so a child exists at the end of every run.
            format!("INSERT INTO referring VALUES (-1, {PARENTS})"),
            "CREATE TABLE recorded_table (token int)".into(),
            RECORD_TABLE.into(),
            "CREATE EVENT TRIGGER record_table ON ddl_command_end WHEN TAG IN ('CREATE TABLE AS') EXECUTE FUNCTION record_table()".into(),
        ]);
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.chance(0.1) {
            let create = |draw: &mut Draw| {
                let token = draw.token();
                Step::new(format!("CREATE TABLE created_{token} AS SELECT 1 AS one")).claim(Claim::Adds("recorded_table", token))
            };
            return draw.mixed("create tables", create);
        }
        draw.mixed("move parents and add children", change).expecting(&["23503", "23505", "40001", "40P01"])
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        let orphans = "WITH c AS MATERIALIZED (SELECT * FROM referring), p AS MATERIALIZED (SELECT * FROM referenced) \
            SELECT id FROM c WHERE parent IS NOT NULL AND parent NOT IN (SELECT id FROM p WHERE part = 1)";
        let unmatched = "SELECT relname, token FROM (SELECT relname::text FROM pg_class WHERE relname ~ '^created_[0-9]+$') c \
            FULL JOIN recorded_table ON relname = 'created_' || token WHERE relname IS NULL OR token IS NULL";
        let mut audits = vec![
            forbidden("audit for orphans", Kind::BrokenConstraint, orphans.into()),
            listing("recorded_table", "SELECT ARRAY[token] FROM recorded_table"),
            product_check("referring"),
        ];
        audits.extend(last.then(|| forbidden("audit of an event trigger", Kind::TornSnapshot, unmatched.into())));
        audits
    }
}
