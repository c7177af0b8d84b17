//! `WITH (…)` of tables and indexes. But for those of ANALYZE, co-location, sharding, regions, row TTL and vector indexes, the parameters advise a storage engine that is not ours: they are kept for who dumps the schema, if PostgreSQL would
//! take them.

use super::{DdlRun, colocation};
use crate::analyze_options::OF_ANALYZE;
use crate::catalog::colocation::{COLUMN_OPTION, COUNT_MAX, COUNT_OPTION};
use crate::catalog::descriptor::StorageOption;
use crate::catalog::locality::{parameters, region_key, regional_sequence};
use crate::catalog::{row_ttl, sharding};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::Parameter;

/// What a parameter may say.
enum Values {
    Whole(i64, i64),
    Real(f64, f64),
    Flag,
    Text,
    Words(&'static [&'static str]),
}

use Values::{Flag, Real, Text, Whole, Words};

const MOST: i64 = i32::MAX as i64;
const FILL: Values = Whole(10, 100);

/// Parameters of tables.
const TABLE: &[(&str, Values)] = &[
    (COLUMN_OPTION, Text),
    (COUNT_OPTION, Whole(1, COUNT_MAX as i64)),
    (region_key::PARAMETER, Text),
    (regional_sequence::PARAMETER, Flag),
    (row_ttl::ENABLED, Flag),
    (row_ttl::EXPIRE_AFTER, Text),
    (row_ttl::EXPRESSION, Text),
    (row_ttl::SCHEDULE, Text),
    (row_ttl::SELECT_BATCH, Whole(1, 100_000)),
    (row_ttl::DELETE_BATCH, Whole(1, 10_000)),
    (row_ttl::RATE_LIMIT, Whole(0, MOST)),
    (row_ttl::PAUSE, Flag),
    ("fillfactor", FILL),
    ("toast_tuple_target", Whole(128, 8160)),
    ("parallel_workers", Whole(0, 1024)),
    ("user_catalog_table", Flag),
    ("autovacuum_analyze_threshold", Whole(0, MOST)),
    ("autovacuum_analyze_scale_factor", Real(0.0, 100.0)),
];

/// Those that the table beside it, for long values, has as well: `toast.…`.
const TOAST: &[(&str, Values)] = &[
    ("autovacuum_enabled", Flag),
    ("autovacuum_vacuum_threshold", Whole(0, MOST)),
    ("autovacuum_vacuum_insert_threshold", Whole(-1, MOST)),
    ("autovacuum_vacuum_cost_limit", Whole(1, 10_000)),
    ("autovacuum_vacuum_cost_delay", Real(0.0, 100.0)),
    ("autovacuum_vacuum_scale_factor", Real(0.0, 100.0)),
    ("autovacuum_vacuum_insert_scale_factor", Real(0.0, 100.0)),
    ("autovacuum_freeze_min_age", Whole(0, 1_000_000_000)),
    ("autovacuum_freeze_max_age", Whole(100_000, 2_000_000_000)),
    ("autovacuum_freeze_table_age", Whole(0, 2_000_000_000)),
    ("autovacuum_multixact_freeze_min_age", Whole(0, 1_000_000_000)),
    ("autovacuum_multixact_freeze_max_age", Whole(10_000, 2_000_000_000)),
    ("autovacuum_multixact_freeze_table_age", Whole(0, 2_000_000_000)),
    ("log_autovacuum_min_duration", Whole(-1, MOST)),
    ("vacuum_index_cleanup", Words(&["on", "off", "auto", "true", "false", "yes", "no", "1", "0"])),
    ("vacuum_truncate", Flag),
];

/// Options of columns.
const COLUMN: [&str; 2] = ["n_distinct", "n_distinct_inherited"];

/// Parameters of indexes, by access method.
const INDEX: &[(&str, &[(&str, Values)])] = &[
    (
        "btree",
        &[
            (sharding::PARAMETER, Whole(2, sharding::COUNT_MAX as i64)),
            ("fillfactor", FILL),
            ("deduplicate_items", Flag),
            ("vacuum_cleanup_index_scale_factor", Real(0.0, 1e10)),
        ],
    ),
    ("hash", &[("fillfactor", FILL)]),
    ("gist", &[("fillfactor", FILL), ("buffering", Words(&["on", "off", "auto"]))]),
    ("spgist", &[("fillfactor", FILL)]),
    ("gin", &[("fastupdate", Flag), ("gin_pending_list_limit", Whole(64, MOST / 1024))]),
    ("brin", &[("pages_per_range", Whole(1, 131_072)), ("autosummarize", Flag)]),
    ("hnsw", &[("m", Whole(2, 100)), ("ef_construction", Whole(4, 1000))]),
    ("ivfflat", &[("lists", Whole(1, 32_768))]),
];

fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message)
}

fn is_flag(value: &str) -> bool {
    let value = value.to_lowercase();
    // As everywhere, the beginning of a word is enough; `o` begins two of them.
    let begins = |word: &&str| !value.is_empty() && value != "o" && word.starts_with(&value);
    ["1", "0", "true", "false", "yes", "no", "on", "off"].iter().any(begins)
}

fn check(name: &str, value: &str, may: &Values) -> Result<()> {
    let unreadable = |kind: &str| Err(invalid(format!("invalid value for {kind} option \"{name}\": {value}")));
    let outside = |low: String, high: String| {
        let error = invalid(format!("value {value} out of bounds for option \"{name}\""));
        Err(error.detail(format!("Valid values are between \"{low}\" and \"{high}\".")))
    };
    match (may, value.parse::<f64>()) {
        (Whole(..), Err(_)) => unreadable("integer"),
        (Whole(..), Ok(n)) if n.is_nan() => unreadable("integer"),
        (Real(..), Err(_)) => unreadable("floating point"),
        (Whole(low, high), Ok(n)) if n.round() < *low as f64 || n.round() > *high as f64 => outside(low.to_string(), high.to_string()),
        (Real(low, high), Ok(n)) if !(*low..=*high).contains(&n) => outside(format!("{low:.6}"), format!("{high:.6}")),
        (Flag, _) if !is_flag(value) => unreadable("boolean"),
        (Words(words), _) if !words.contains(&value.to_lowercase().as_str()) => {
            let shown: Vec<String> = words.iter().take(3).map(|word| format!("\"{word}\"")).collect();
            let error = invalid(format!("invalid value for enum option \"{name}\": {value}"));
            Err(error.detail(format!("Valid values are {}, and {}.", shown[..2].join(", "), shown[2])))
        }
        _ => Ok(()),
    }
}

/// Refuses what PostgreSQL would refuse. `method`: that of an index; `None`: it is a table.
fn check_all(with: &[Parameter], method: Option<&str>) -> Result<()> {
    for (at, (said, value)) in with.iter().enumerate() {
        let (space, name) = said.split_once('.').map_or((None, said.as_str()), |(space, name)| (Some(space), name));
        if let Some(space) = space.filter(|space| *space != "toast" || method.is_some()) {
            return Err(invalid(format!("unrecognized parameter namespace \"{space}\"")));
        }
        if with[..at].iter().any(|before| before.0 == *said) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        let lists: [&[(&str, Values)]; 2] = match (method, space) {
            (None, None) => [TABLE, TOAST],
            (None, Some(_)) => [TOAST, &[]],
            (Some(method), _) => match INDEX.iter().find(|(known, _)| *known == method) {
                Some((_, own)) => [*own, &[]],
                // An extension's.
                None => return Ok(()),
            },
        };
        let Some((_, may)) = lists.into_iter().flatten().find(|(known, _)| *known == name) else {
            return Err(invalid(format!("unrecognized parameter \"{name}\"")));
        };
        check(name, value, may)?;
    }
    Ok(())
}

/// Refuses the options of a column that PostgreSQL would refuse.
pub(super) fn check_column_options(options: &[Parameter]) -> Result<()> {
    for (at, (name, value)) in options.iter().enumerate() {
        if let Some((space, _)) = name.split_once('.') {
            return Err(invalid(format!("unrecognized parameter namespace \"{space}\"")));
        }
        if !COLUMN.contains(&name.as_str()) {
            return Err(invalid(format!("unrecognized parameter \"{name}\"")));
        }
        if options[..at].iter().any(|before| before.0 == *name) {
            return Err(invalid(format!("parameter \"{name}\" specified more than once")));
        }
        check(name, value, &Real(-1.0, f64::MAX))?;
    }
    Ok(())
}

impl DdlRun<'_> {
    /// Parameters of a table, or of an index of an access method (`btree` if it says nothing).
    pub(super) fn storage_options(&mut self, with: &[Parameter], method: Option<&str>) -> Result<Vec<StorageOption>> {
        // Programs of PostgreSQL's older days say that a table has no OIDs, which is so.
        if with.iter().any(|(name, value)| name == "oids" && !["false", "off", "no", "0"].contains(&value.to_lowercase().as_str())) {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "tables declared WITH OIDS are not supported"));
        }
        let kept: Vec<StorageOption> = with.iter().filter(|(name, _)| name != "oids").cloned().collect();
        check_all(&kept, method)?;
        let has_effect = |name: &str| {
            OF_ANALYZE.contains(&name)
                || parameters::OF_ROWS.contains(&name)
                || matches!(name, sharding::PARAMETER | "lists" | "m" | "ef_construction")
                || colocation::is_parameter(name)
                || row_ttl::is_parameter(name)
        };
        for (name, _) in kept.iter().filter(|(name, _)| !has_effect(name)) {
            self.no_effect(&format!("storage parameter \"{name}\""));
        }
        Ok(kept)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_those_of_postgresql() {
        let refused = |text: &str, method: Option<&str>| {
            let with: Vec<Parameter> = text.split(' ').filter_map(|p| p.split_once('=')).map(|(a, b)| (a.into(), b.into())).collect();
            check_all(&with, method).err().map(|error| error.message).unwrap_or_default()
        };
        assert_eq!(refused("fillfactor=30 autovacuum_enabled=off toast.vacuum_truncate=f autovacuum_analyze_scale_factor=0.2", None), "");
        assert_eq!(refused("fillfactor=2", None), "value 2 out of bounds for option \"fillfactor\"");
        assert_eq!(refused("fillfactor=-30.1", None), "value -30.1 out of bounds for option \"fillfactor\"");
        assert_eq!(refused("fillfactor=true", None), "invalid value for integer option \"fillfactor\": true");
        assert_eq!(refused("autovacuum_enabled=12", None), "invalid value for boolean option \"autovacuum_enabled\": 12");
        assert_eq!(refused("fillfactor=30 fillfactor=40", None), "parameter \"fillfactor\" specified more than once");
        assert_eq!(refused("other.fillfactor=2", None), "unrecognized parameter namespace \"other\"");
        assert_eq!(refused("toast.fillfactor=20", None), "unrecognized parameter \"fillfactor\"");
        assert_eq!(refused("fastupdate=off", Some("gin")), "");
        assert_eq!(refused("fastupdate=off", Some("btree")), "unrecognized parameter \"fastupdate\"");
        assert_eq!(refused("buffering=perhaps", Some("gist")), "invalid value for enum option \"buffering\": perhaps");
    }
}
