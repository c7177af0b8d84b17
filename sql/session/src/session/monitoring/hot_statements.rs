//! Which statement makes a table hot.
//!
//! Requests to a range do not say what statement they are for. So the sessions of all nodes are looked at a few times, and of the statements that name the table
//! the one that is seen most often counts. A statement that reaches the table through a view, a trigger or a foreign key is not found.

use std::collections::BTreeMap;
use std::time::Duration;

use super::peers::Roster;
use crate::grammar::template::Template;
use crate::system_catalog::extras::Activity;

/// Looks at the sessions, and the pause between two of them.
const LOOKS: usize = 4;
const BETWEEN_LOOKS: Duration = Duration::from_millis(25);
/// A statement that has begun longer ago than this before the newest one, and is over, makes no load.
const RECENT_MICROS: i64 = 5_000_000;

/// How often each statement was seen, by database and text without literals.
#[derive(Debug, Default)]
pub(in crate::session) struct Seen(BTreeMap<(String, String), usize>);

impl Seen {
    /// What the sessions of all nodes are doing, or have just done, as the process `asking` sees them.
    pub(in crate::session) async fn now(roster: &Roster, asking: i32) -> Seen {
        let mut seen = Seen::default();
        for _ in 0..LOOKS {
            seen.note(roster.everywhere(asking).await);
            tokio::time::sleep(BETWEEN_LOOKS).await;
        }
        seen
    }

    fn note(&mut self, sessions: Vec<Activity>) {
        // The newest one is the statement that asks.
        let since = sessions.iter().filter_map(|session| session.query_start).max().map(|newest| newest.saturating_sub(RECENT_MICROS));
        for session in sessions.into_iter().filter(|session| session.is_active() || session.query_start >= since) {
            let text = Template::of(&session.query).map_or(session.query, |template| template.text);
            *self.0.entry((session.database, text)).or_default() += 1;
        }
    }

    /// The most frequent statement that names one of these tables, each given by its database and its name.
    pub(in crate::session) fn about(&self, tables: &[(&str, &str)]) -> Option<&str> {
        let is_about = |database: &str, text: &str| tables.iter().any(|(of, table)| *of == database && names(text, table));
        let found = self.0.iter().filter(|((database, text), _)| is_about(database, text));
        found.max_by_key(|(_, times)| **times).map(|((_, text), _)| text.as_str())
    }
}

/// Whether `name` stands in `text` as a whole word, in small letters or capitals.
fn names(text: &str, name: &str) -> bool {
    let (text, name) = (text.to_ascii_lowercase(), name.to_ascii_lowercase());
    let is_letter = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(&name).any(|(at, _)| !text[..at].ends_with(is_letter) && !text[at + name.len()..].starts_with(is_letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_frequent_recent_statement_that_names_the_table_counts() {
        let session = |database: &str, query: &str, seconds: i64| Activity {
            database: database.into(),
            query: query.into(),
            query_start: Some(seconds * 1_000_000),
            ..Activity::default()
        };
        let mut sessions = vec![session("shop", "select * from item", 100)];
        sessions.extend((0..2).map(|id| session("shop", &format!("UPDATE Item SET n = 0 WHERE id = {id}"), 99)));
        for others in [("shop", "select * from item_log", 100), ("test", "delete from item", 100), ("shop", "table item", 10)] {
            sessions.extend((0..3).map(|_| session(others.0, others.1, others.2)));
        }
        let mut seen = Seen::default();
        seen.note(sessions);
        assert_eq!(seen.about(&[("shop", "item")]), Some("UPDATE Item SET n = $1 WHERE id = $2"));
        assert_eq!(seen.about(&[("shop", "log")]), None);
    }
}
