//! Sessions notify two channels while others listen on both. Some notifiers raise the channel's counter and send its value, which shows the order of
//! their commits. The others share no data, so their commits overlap. A listener reads the counters whenever a notification arrives.

use std::sync::Arc;
use std::time::Duration;

use meridian_clock::Rng;

use super::layout::Layout;
use super::{Claim, Draw, Scenario, Script, Setting, Step};

const CHANNELS: [&str; 2] = ["red", "green"];
/// The first sessions listen. They are on different nodes.
const LISTENERS: usize = 2;
/// Reads of a listener that follow a notification at once.
const READS_ON_RECEIPT: usize = 20;
/// Reads of a listener that stays, a second apart. They show that its session lives long after a commit.
const LATE_READS: usize = 9;

struct Notifications {
    layout: Layout,
}

pub fn new(setting: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    Arc::new(Notifications { layout: Layout::draw(setting, rng).unpartitioned() })
}

impl Scenario for Notifications {
    fn schema(&self) -> Vec<String> {
        let mut schema = self.layout.create("channel_counter", "id int PRIMARY KEY, part int, channel text, n int");
        schema.push("INSERT INTO channel_counter VALUES (0, 0, 'red', 0), (1, 0, 'green', 0)".into());
        schema.push("CREATE TABLE notified (id int PRIMARY KEY)".into());
        schema
    }

    fn next(&self, draw: &mut Draw) -> Script {
        if draw.session < LISTENERS {
            return listen(draw);
        }
        let script = draw.mixed("notify", notify).expecting(&["40P01"]);
        script.after(draw.millis(0, 200))
    }

    fn audits(&self, _last: bool) -> Vec<Script> {
        Vec::new()
    }
}

fn listen(draw: &mut Draw) -> Script {
    let read = || Step::new("SELECT channel, n FROM channel_counter");
    let mut steps = Vec::from(CHANNELS.map(|channel| Step::new(format!("LISTEN {channel}")).claim(Claim::Listens(channel))));
    steps.extend((0..READS_ON_RECEIPT).map(|_| read().claim(Claim::AwaitsNotification).pause(Duration::from_millis(100))));
    if draw.session == 0 {
        steps.extend((0..LATE_READS).map(|_| read().pause(Duration::from_secs(1))));
    }
    Script::autocommit("listen", steps).independent().then_disconnect()
}

fn notify(draw: &mut Draw) -> Step {
    let (id, token) = (draw.below(CHANNELS.len()), draw.token());
    let channel = CHANNELS[id];
    let sql = match draw.below(4) {
        0 => format!("NOTIFY {channel}, '{token}'"),
        1 => format!("INSERT INTO notified VALUES ({token}) RETURNING pg_notify('{channel}', id::text)"),
        _ => format!("UPDATE channel_counter SET n = n + 1 WHERE id = {id} RETURNING pg_notify(channel, '{token} ' || n)"),
    };
    Step::new(sql).claim(Claim::Notifies(channel, token))
}
