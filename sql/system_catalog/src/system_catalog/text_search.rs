//! Full text search: the one parser, and the configurations and dictionaries of the languages that have a stemmer.

use super::Cx;
use super::cells::{Row, row};
use crate::catalog::descriptor::{Oid, PG_CATALOG_OID, ROOT_ROLE_OID};
use crate::functions::token_dictionaries;
use crate::types::other::language::{LANGUAGES, SIMPLE_TEMPLATE, SNOWBALL_TEMPLATE, object_oid};
use crate::types::{DataType, Datum};

/// The parser `default`.
pub(crate) const PARSER: Oid = 3722;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    Some([all(table)?, cx.view.user_object_rows(table)].concat())
}

/// Whether one of these tables has an object with this OID.
pub(crate) fn has(table: &str, oid: Oid) -> bool {
    all(table).is_some_and(|rows| rows.iter().any(|row| row.first().and_then(Datum::as_oid) == Some(oid)))
}

fn all(table: &str) -> Option<Vec<Row>> {
    let dictionary = |name: &str| object_oid(DataType::REGDICTIONARY, name).unwrap_or(0);
    let configs = || {
        let names = std::iter::once("simple").chain(LANGUAGES.iter().map(|language| language.name));
        names.filter_map(|name| Some((object_oid(DataType::REGCONFIG, name).ok()?, name)))
    };
    Some(match table {
        "pg_ts_config" => configs().map(|(oid, name)| row![oid, name, PG_CATALOG_OID, ROOT_ROLE_OID, PARSER]).collect(),
        "pg_ts_config_map" => {
            let map = |config: Oid| token_dictionaries(config).into_iter().map(move |(kind, name)| row![config, kind, 1, dictionary(name)]);
            configs().flat_map(|(oid, _)| map(oid)).collect()
        }
        "pg_ts_dict" => {
            let entry = |name: &str, template: Oid, options: Option<String>| {
                row![dictionary(name), name, PG_CATALOG_OID, ROOT_ROLE_OID, template, options]
            };
            let stemmers = LANGUAGES.iter().map(|l| entry(l.dictionary, SNOWBALL_TEMPLATE, Some(format!("language = '{}'", l.name))));
            std::iter::once(entry("simple", SIMPLE_TEMPLATE, None)).chain(stemmers).collect()
        }
        // prsd_start, prsd_nexttoken, prsd_end, prsd_headline, prsd_lextype
        "pg_ts_parser" => vec![row![PARSER, "default", PG_CATALOG_OID, 3717_u32, 3718_u32, 3719_u32, 3720_u32, 3721_u32]],
        "pg_ts_template" => vec![
            // dsimple_init, dsimple_lexize
            row![SIMPLE_TEMPLATE, "simple", PG_CATALOG_OID, 3725_u32, 3726_u32],
            row![SNOWBALL_TEMPLATE, "snowball", PG_CATALOG_OID, 0_u32, 0_u32],
        ],
        _ => return None,
    })
}
