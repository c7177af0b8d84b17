//! One session grants and revokes privileges and memberships, and changes row security. Each change binds every later statement of the
//! other sessions, at every level, also in blocks that began earlier or have run DDL of their own.

use std::sync::Arc;

use meridian_clock::Rng;

use super::{Claim, Draw, Freshness, Kind, Scenario, Script, Setting, Step, listing};

const ROLE: &str = "visitor";

/// Something that the catalog decides: the statements that change it, each with what `probe` answers afterwards.
struct Rule {
    name: &'static str,
    changes: [(&'static str, &'static str); 2],
    probe: &'static str,
}

const RULES: [Rule; 5] = [
    Rule {
        name: "SELECT on secret",
        changes: [("GRANT SELECT ON secret TO visitor", "granted"), ("REVOKE SELECT ON secret FROM visitor", "42501")],
        probe: "SELECT 'granted' FROM (SELECT count(*) FROM secret) c",
    },
    Rule {
        name: "membership in staff",
        changes: [("GRANT staff TO visitor", "granted"), ("REVOKE staff FROM visitor", "42501")],
        probe: "SELECT 'granted' FROM (SELECT count(*) FROM staff_only) c",
    },
    Rule {
        name: "the policy of tenants",
        changes: [("ALTER POLICY own ON tenants USING (id = 1)", "1"), ("ALTER POLICY own ON tenants USING (id = 2)", "2")],
        probe: "SELECT sum(id) FROM tenants",
    },
    Rule {
        name: "row security of guarded",
        changes: [("ALTER TABLE guarded ENABLE ROW LEVEL SECURITY", "0"), ("ALTER TABLE guarded DISABLE ROW LEVEL SECURITY", "2")],
        probe: "SELECT count(*) FROM guarded",
    },
    Rule {
        name: "INSERT on guestbook",
        changes: [("GRANT INSERT ON guestbook TO visitor", "granted"), ("REVOKE INSERT ON guestbook FROM visitor", "42501")],
        probe: "INSERT INTO guestbook VALUES ($token) RETURNING 'granted'",
    },
];

struct Privileges {
    /// Two rules for each run, so that changes and probes meet often.
    rules: [&'static Rule; 2],
}

pub fn new(_: Setting, rng: &mut Rng) -> Arc<dyn Scenario> {
    let all: Vec<&'static Rule> = RULES.iter().collect();
    Arc::new(Privileges { rules: [super::pick(rng, &all), super::pick(rng, &all)] })
}

fn probe(rule: &Rule, draw: &mut Draw) -> Step {
    let token = draw.token();
    let step = Step::new(rule.probe.replace("$token", &token.to_string()));
    let step = step.claim(Claim::Reads(rule.name.into(), Freshness::Statement, Kind::StalePrivilege));
    if rule.probe.contains("$token") { step.claim(Claim::Adds("guestbook", token)) } else { step }
}

impl Scenario for Privileges {
    fn schema(&self) -> Vec<String> {
        let tables =
            ["secret", "staff_only", "tenants", "guarded", "guestbook"].map(|table| format!("CREATE TABLE {table} (id int PRIMARY KEY)"));
        let rest = [
            "CREATE ROLE visitor; CREATE ROLE staff",
            "INSERT INTO tenants VALUES (1), (2); INSERT INTO guarded VALUES (1), (2)",
            "GRANT SELECT ON staff_only TO staff; GRANT SELECT ON tenants, guarded TO visitor",
            "ALTER TABLE tenants ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON tenants USING (id = 1)",
        ];
        [tables.join("; ")].into_iter().chain(rest.map(String::from)).collect()
    }

    fn next(&self, draw: &mut Draw) -> Script {
        let rule = draw.pick(&self.rules);
        if draw.session == 0 {
            let (sql, value) = draw.pick(&rule.changes);
            let change = Step::new(sql).claim(Claim::Sets(rule.name.into(), value.into()));
            return draw.statement("change a privilege", change).after(draw.millis(0, 200));
        }
        let (label, first) = match draw.below(4) {
            0 => ("probe after own DDL", Some(Step::new("CREATE TEMP TABLE notes (a int) ON COMMIT DROP"))),
            1 => ("probe twice", Some(probe(rule, draw))),
            2 => ("probe after a query", Some(Step::new("SELECT count(*) FROM guarded"))),
            _ => ("probe", None),
        };
        let last = probe(rule, draw);
        let script = match first {
            Some(first) => Script::block(label, [first.pause(draw.millis(1, 500)), last]),
            None => draw.statement(label, last),
        };
        script.with_role(ROLE).expecting(&["42501"])
    }

    fn audits(&self, last: bool) -> Vec<Script> {
        last.then(|| listing("guestbook", "SELECT id FROM guestbook")).into_iter().collect()
    }
}
