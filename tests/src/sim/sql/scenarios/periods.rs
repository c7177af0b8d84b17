//! Keys `WITHOUT OVERLAPS` and foreign keys with a `PERIOD`. Parents come, go and shrink while children that span several of them are written.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Scenario, Script, Setting, Step, constraint_audit, listing, product_check};

const ROOMS: usize = 2;
/// Each room has up to this many adjacent periods, each of them `SLOT_DAYS` long.
const SLOTS: usize = 3;
const SLOT_DAYS: usize = 10;

struct Periods;

pub fn new(_: Setting, _: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Periods)
}

impl Scenario for Periods {
    fn schema(&self) -> Vec<String> {
        vec![
            "CREATE TABLE lease (room int4range, during int4range, PRIMARY KEY (room, during WITHOUT OVERLAPS))".into(),
            "CREATE TABLE stay (token int PRIMARY KEY, room int4range, during int4range, FOREIGN KEY (room, PERIOD during) REFERENCES lease)"
                .into(),
            format!(
                "INSERT INTO lease SELECT int4range(room, room + 1), int4range(slot * {SLOT_DAYS}, (slot + 1) * {SLOT_DAYS}) \
                 FROM generate_series(0, {}) room, generate_series(0, {}) slot",
                ROOMS - 1,
                SLOTS - 1
            ),
        ]
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let room = format!("'[{0},{0}]'", draw.below(ROOMS));
        let start = draw.below(SLOTS) * SLOT_DAYS;
        let (middle, end) = (start + SLOT_DAYS / 2, start + SLOT_DAYS);
        let slot = format!("room = {room} AND during @> {start}");
        let (label, step) = match draw.below(10) {
            0..=2 => {
                let (token, last) = (draw.token(), middle + draw.pick(&[1, SLOT_DAYS]));
                let insert = Step::new(format!("INSERT INTO stay VALUES ({token}, {room}, '[{middle},{last})')"));
                ("add a child", insert.claim(Claim::Adds("stay", token)))
            }
            3..=5 => {
                let delete = Step::new(format!("DELETE FROM stay WHERE room = {room} RETURNING token"));
                ("delete children", delete.claim(Claim::Removes("stay")))
            }
            6 => ("delete a parent", Step::new(format!("DELETE FROM lease WHERE {slot}"))),
            7 => {
                let end = draw.pick(&[middle, end, end]);
                ("resize a parent", Step::new(format!("UPDATE lease SET during = '[{start},{end})' WHERE {slot}")))
            }
            _ => {
                let end = draw.pick(&[end, end, end - 1]);
                ("add a parent", Step::new(format!("INSERT INTO lease VALUES ({room}, '[{start},{end})')")))
            }
        };
        draw.statement(label, step).expecting(&["23503", "23P01", "40P01"])
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        let uncovered =
            "SELECT token FROM stay WHERE (SELECT range_agg(during) FROM whole WHERE whole.room = stay.room) @> during IS NOT TRUE";
        let overlapping = "SELECT a.room FROM whole a JOIN whole b ON a.room = b.room AND a.during && b.during AND a.during < b.during";
        vec![
            listing("stay", "SELECT token FROM stay"),
            constraint_audit("lease", uncovered),
            constraint_audit("lease", overlapping),
            product_check("stay"),
        ]
    }
}
