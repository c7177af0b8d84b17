//! Cases in which a session listens to its own notifications, sent by statements, triggers and blocks that may be rolled back.

use super::generator::Generator;
use crate::random::piece::{Piece, all};

const START: &str = "create table announced (id int4)\n\
    create function announce() returns trigger language plpgsql as $$ begin perform pg_notify('a', new.id::text); return null; end $$\n\
    create constraint trigger announce after insert on announced deferrable for each row execute function announce()\n";
/// Ends an open block and leaves the session and the schema as they were.
const END: &str = "\ncommit\nselect pg_listening_channels()\nunlisten *\ndrop table announced\ndrop function announce";

impl Generator<'_> {
    pub fn notifications(&self) -> Piece {
        let steps = (0..6 + self.dice.below(12)).map(|_| self.notification_step().into()).collect();
        all![START, Piece::maybe("listen a\n"), Piece::List(steps, "\n"), END]
    }

    fn notification_step(&self) -> String {
        // Few payloads, because a transaction sends equal notifications once.
        let (channel, payload) = (self.dice.pick(&["a", "a", "b"]), self.dice.below(3));
        let notify = format!("perform pg_notify('{channel}', '{payload}')");
        match self.dice.below(20) {
            0 | 1 => format!("listen {channel}"),
            2 => format!("unlisten {}", self.dice.pick(&[channel, "*"])),
            3 => format!("notify {channel}"),
            4..=6 => format!("notify {channel}, '{payload}'"),
            7 => format!("select count(pg_notify('{channel}', (g % 3)::text)) from generate_series({payload}, 5) g"),
            8 | 9 => format!("insert into announced values ({payload}), (7)"),
            10 => format!("do $$ begin {notify}; begin notify a, 'undone'; raise division_by_zero; exception when others then end; end $$"),
            11 => format!("do $$ begin {notify}; raise division_by_zero; end $$"),
            12 => "set constraints all deferred".to_owned(),
            13 | 14 => "begin\nsavepoint s".to_owned(),
            _ => self.dice.pick(&["commit", "commit", "rollback", "savepoint s", "rollback to s", "rollback to s", "release s"]).to_owned(),
        }
    }
}
