//! Regions of databases, localities of tables, and zones of everything.

use sqlparser::ast;
use sqlparser::tokenizer::Token;

use crate::error::{Result, SqlError};
use crate::front::settings::setting_name;
use crate::front::statement::{Ddl, RightsStatement, SettingOf, SettingValue, Statement};
use crate::front::tokens::Reader;

/// What is said about where data lives.
#[derive(Clone, Debug, PartialEq)]
pub enum RegionStatement {
    /// `ALTER DATABASE` about its regions.
    Database {
        /// Which.
        name: String,
        /// What to do.
        change: RegionChange,
    },
    /// `CONFIGURE ZONE`
    Zone {
        /// The object whose zone it is.
        of: ZoneTarget,
        /// What to do.
        change: ZoneChange,
    },
}

/// What `ALTER DATABASE` does to its regions.
#[derive(Clone, Debug, PartialEq)]
pub enum RegionChange {
    /// `[SET] PRIMARY REGION`
    Primary(String),
    /// `ADD REGION`
    Add {
        /// IF NOT EXISTS.
        if_not_exists: bool,
        /// Which.
        region: String,
    },
    /// `DROP REGION`
    Drop {
        /// IF EXISTS.
        if_exists: bool,
        /// Which.
        region: String,
    },
    /// The rest of `DROP REGION`, once no row is left there.
    Forget(String),
    /// `SURVIVE REGION FAILURE` rather than `ZONE`.
    Survive {
        /// A region may be lost.
        region: bool,
    },
    /// `PLACEMENT RESTRICTED` rather than `DEFAULT`.
    Placement {
        /// RESTRICTED.
        restricted: bool,
    },
    /// `SET local_reads`; `None`: `RESET`.
    LocalReads(Option<String>),
}

/// `LOCALITY`
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalityClause {
    /// `REGIONAL BY TABLE`; `None`: in the primary region.
    Table(Option<String>),
    /// `REGIONAL BY ROW`, and the column that AS names.
    Row(Option<String>),
    /// `GLOBAL`
    Global,
}

/// What has a zone.
#[derive(Clone, Debug, PartialEq)]
pub enum ZoneTarget {
    /// A database, or [`ZoneTarget::default_range`].
    Database(String),
    /// A table, or a partition by its own name.
    Table(ast::ObjectName),
    /// An index: `table@index`, or its name alone.
    Index {
        /// Its table, if it was named; else the index.
        name: ast::ObjectName,
        /// What stands behind `@`.
        index: Option<String>,
    },
    /// `PARTITION p OF TABLE t`
    Partition {
        /// The partition.
        name: ast::ObjectName,
        /// Its table.
        table: ast::ObjectName,
    },
}

impl ZoneTarget {
    /// `RANGE default`, which lies around all databases. No database has an empty name.
    pub(crate) fn default_range() -> Self {
        ZoneTarget::Database(String::new())
    }

    /// Whether it is [`ZoneTarget::default_range`].
    pub fn is_default_range(&self) -> bool {
        matches!(self, ZoneTarget::Database(name) if name.is_empty())
    }
}

/// What `CONFIGURE ZONE` does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ZoneChange {
    /// `USING name = value, …`; `None`: `COPY FROM PARENT`.
    Using(Vec<(String, Option<String>)>),
    /// `DISCARD`
    Discard,
}

/// What `SHOW` can say of regions and zones.
#[derive(Clone, Debug, PartialEq)]
pub enum RegionsShown {
    /// `SHOW REGIONS`
    Regions,
    /// `SHOW REGIONS FROM CLUSTER`
    OfCluster,
    /// `SHOW REGIONS FROM DATABASE [d]`
    OfDatabase(Option<String>),
    /// `SHOW REGIONS FROM ALL DATABASES`
    OfDatabases,
    /// `SHOW SURVIVAL GOAL [FROM DATABASE d]`
    Survival(Option<String>),
    /// `SHOW ZONE CONFIGURATION FROM …`
    Zone(ZoneTarget),
    /// `SHOW ZONE CONFIGURATIONS`
    Zones,
}

impl RegionStatement {
    /// The command tag.
    pub fn tag(&self) -> &'static str {
        match self {
            RegionStatement::Zone { of, .. } if of.is_default_range() => "ALTER RANGE",
            RegionStatement::Database { .. } | RegionStatement::Zone { of: ZoneTarget::Database(_), .. } => "ALTER DATABASE",
            RegionStatement::Zone { of: ZoneTarget::Table(_), .. } => "ALTER TABLE",
            RegionStatement::Zone { of: ZoneTarget::Index { .. }, .. } => "ALTER INDEX",
            RegionStatement::Zone { of: ZoneTarget::Partition { .. }, .. } => "ALTER PARTITION",
        }
    }
}

/// A region's name, which often has a hyphen: quoted in either way.
fn region(r: &mut Reader<'_>) -> Result<String> {
    if let Some(Token::Word(_)) = r.peek() { r.name() } else { r.string() }
}

/// `ZONE FAILURE` or `REGION FAILURE`; true for the latter.
fn failure(r: &mut Reader<'_>) -> Result<bool> {
    let region = r.accept(&["region"]);
    if !region {
        r.expect(&["zone"])?;
    }
    r.expect(&["failure"])?;
    Ok(region)
}

/// `RESTRICTED` or `DEFAULT`
fn placement(r: &mut Reader<'_>) -> Result<bool> {
    let restricted = r.accept(&["restricted"]);
    if !restricted {
        r.expect(&["default"])?;
    }
    Ok(restricted)
}

/// What `CREATE DATABASE` says of regions, if it does here: as options among the others.
pub(super) fn database_option(r: &mut Reader<'_>, options: &mut Vec<(String, String)>) -> Result<bool> {
    let mut add = |option: &str, value: String| options.push((option.to_owned(), value));
    if r.accept(&["primary", "region"]) {
        r.accept_token(&Token::Eq);
        add("primary region", region(r)?);
    } else if r.accept(&["regions"]) {
        r.accept_token(&Token::Eq);
        loop {
            add("region", region(r)?);
            if !r.accept_token(&Token::Comma) {
                break;
            }
        }
    } else if r.accept(&["survive"]) {
        r.accept_token(&Token::Eq);
        add("survive", if failure(r)? { "region" } else { "zone" }.into());
    } else if r.accept(&["placement"]) {
        r.accept_token(&Token::Eq);
        add("placement", if placement(r)? { "restricted" } else { "default" }.into());
    } else {
        return Ok(false);
    }
    Ok(true)
}

/// What `ALTER DATABASE name` says of regions and zones, if it does.
pub(super) fn of_database(r: &mut Reader<'_>, name: &str) -> Result<Option<Ddl>> {
    if r.word() == Some("configure") {
        return configure(r, ZoneTarget::Database(name.to_owned())).map(Some);
    }
    let change = if r.accept(&["set", "primary", "region"]) || r.accept(&["primary", "region"]) {
        r.accept_token(&Token::Eq);
        RegionChange::Primary(region(r)?)
    } else if r.accept(&["add", "region"]) {
        RegionChange::Add { if_not_exists: r.accept(&["if", "not", "exists"]), region: region(r)? }
    } else if r.accept(&["drop", "region"]) {
        RegionChange::Drop { if_exists: r.accept(&["if", "exists"]), region: region(r)? }
    } else if r.accept(&["survive"]) {
        RegionChange::Survive { region: failure(r)? }
    } else if r.accept(&["placement"]) {
        RegionChange::Placement { restricted: placement(r)? }
    } else {
        return Ok(None);
    };
    Ok(Some(statement(RegionStatement::Database { name: name.to_owned(), change })))
}

/// `local_reads` is written like a stored setting of a database, and changes its placement instead. Other statements pass unchanged.
pub(super) fn local_reads_or_setting(setting: Ddl) -> Ddl {
    let Ddl::Rights(stored) = &setting else { return setting };
    let RightsStatement::Setting { of: SettingOf::Database(database), name: Some(name), value } = &**stored else { return setting };
    if !name.eq_ignore_ascii_case("local_reads") {
        return setting;
    }
    let mode = match value {
        Some(SettingValue::Text(mode)) => Some(mode.clone()),
        Some(_) => return setting,
        None => None,
    };
    statement(RegionStatement::Database { name: database.clone(), change: RegionChange::LocalReads(mode) })
}

fn statement(statement: RegionStatement) -> Ddl {
    Ddl::Regions(Box::new(statement))
}

/// What stands behind `LOCALITY`.
pub(super) fn locality(r: &mut Reader<'_>) -> Result<LocalityClause> {
    if r.accept(&["global"]) {
        return Ok(LocalityClause::Global);
    }
    r.expect(&["regional"])?;
    if r.accept(&["by", "row"]) {
        // What stands behind AS may be the query of CREATE TABLE AS as well.
        let query = matches!(r.word_at(1), Some("select" | "values" | "with" | "table" | "execute"))
            || r.tokens.get(r.at + 1).is_some_and(|next| next.token == Token::LParen);
        return Ok(LocalityClause::Row(if !query && r.accept(&["as"]) { Some(r.name()?) } else { None }));
    }
    r.accept(&["by", "table"]);
    if !r.accept(&["in"]) || r.accept(&["primary", "region"]) {
        return Ok(LocalityClause::Table(None));
    }
    region(r).map(|region| LocalityClause::Table(Some(region)))
}

/// `CONFIGURE ZONE …`
pub(super) fn configure(r: &mut Reader<'_>, of: ZoneTarget) -> Result<Ddl> {
    r.expect(&["configure", "zone"])?;
    if r.accept(&["discard"]) {
        return Ok(statement(RegionStatement::Zone { of, change: ZoneChange::Discard }));
    }
    r.expect(&["using"])?;
    let mut variables = vec![];
    loop {
        let name = setting_name(r)?;
        r.expect_token(&Token::Eq)?;
        let value = if r.accept(&["copy", "from", "parent"]) { None } else { Some(value(r)?) };
        variables.push((name, value));
        if !r.accept_token(&Token::Comma) {
            break;
        }
    }
    Ok(statement(RegionStatement::Zone { of, change: ZoneChange::Using(variables) }))
}

fn value(r: &mut Reader<'_>) -> Result<String> {
    match r.peek() {
        Some(Token::Word(_)) => r.name(),
        Some(Token::Number(..) | Token::Minus) => r.integer().map(|n| n.to_string()),
        _ => r.string(),
    }
}

/// `ALTER PARTITION p OF TABLE t CONFIGURE ZONE …`
pub(super) fn alter_partition(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let of = partition(r)?;
    configure(r, of)
}

/// `ALTER RANGE default CONFIGURE ZONE …`
pub(super) fn alter_range(r: &mut Reader<'_>) -> Result<Ddl> {
    r.at += 2;
    let of = range(r)?;
    configure(r, of)
}

fn range(r: &mut Reader<'_>) -> Result<ZoneTarget> {
    match r.name()? {
        name if name == "default" => Ok(ZoneTarget::default_range()),
        name => Err(SqlError::unsupported(format!("a zone for the range \"{name}\""))
            .hint("Configure RANGE default. System ranges get as many voters as the most replicated table by themselves.")),
    }
}

fn partition(r: &mut Reader<'_>) -> Result<ZoneTarget> {
    let name = r.object_name()?;
    r.expect(&["of"])?;
    r.accept(&["table"]);
    Ok(ZoneTarget::Partition { name, table: r.object_name()? })
}

/// What `SHOW` asks of regions and zones, if it does.
pub(in crate::front) fn show(r: &mut Reader<'_>) -> Result<Option<Statement>> {
    let shown = if r.accept(&["regions"]) {
        if !r.accept(&["from"]) {
            RegionsShown::Regions
        } else if r.accept(&["cluster"]) {
            RegionsShown::OfCluster
        } else if r.accept(&["all", "databases"]) {
            RegionsShown::OfDatabases
        } else {
            r.expect(&["database"])?;
            RegionsShown::OfDatabase(if r.done() { None } else { Some(r.name()?) })
        }
    } else if r.accept(&["survival", "goal"]) {
        RegionsShown::Survival(if r.accept(&["from", "database"]) { Some(r.name()?) } else { None })
    } else if r.accept(&["all", "zone", "configurations"]) {
        RegionsShown::Zones
    } else if r.accept(&["zone", "configurations"]) || r.accept(&["zone", "configuration"]) {
        if r.done() {
            RegionsShown::Zones
        } else {
            if !r.accept(&["for"]) {
                r.expect(&["from"])?;
            }
            RegionsShown::Zone(target(r)?)
        }
    } else {
        return Ok(None);
    };
    Ok(Some(Statement::ShowRegions(Box::new(shown))))
}

fn target(r: &mut Reader<'_>) -> Result<ZoneTarget> {
    if r.accept(&["database"]) {
        return r.name().map(ZoneTarget::Database);
    }
    if r.accept(&["range"]) {
        return range(r);
    }
    if r.accept(&["partition"]) {
        return partition(r);
    }
    if r.accept(&["index"]) {
        let name = r.object_name()?;
        let index = if r.accept_token(&Token::AtSign) { Some(r.name()?) } else { None };
        return Ok(ZoneTarget::Index { name, index });
    }
    r.expect(&["table"])?;
    r.object_name().map(ZoneTarget::Table)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::front::{AlterAction, parse};

    fn ddl(text: &str) -> Ddl {
        match &parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))[0].statement {
            Statement::Ddl(ddl) => (**ddl).clone(),
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn databases_have_regions() {
        let changed = |text: &str| match ddl(text) {
            Ddl::Regions(statement) => match *statement {
                RegionStatement::Database { change, .. } => change,
                other => panic!("{text}: {other:?}"),
            },
            other => panic!("{text}: {other:?}"),
        };
        assert_eq!(changed("ALTER DATABASE shop SET PRIMARY REGION \"us-east\""), RegionChange::Primary("us-east".into()));
        assert_eq!(changed("ALTER DATABASE shop PRIMARY REGION 'us-east'"), RegionChange::Primary("us-east".into()));
        let add = RegionChange::Add { if_not_exists: true, region: "eu".into() };
        assert_eq!(changed("ALTER DATABASE shop ADD REGION IF NOT EXISTS eu"), add);
        assert_eq!(changed("ALTER DATABASE shop DROP REGION eu"), RegionChange::Drop { if_exists: false, region: "eu".into() });
        assert_eq!(changed("ALTER DATABASE shop SURVIVE REGION FAILURE"), RegionChange::Survive { region: true });
        assert_eq!(changed("ALTER DATABASE shop PLACEMENT RESTRICTED"), RegionChange::Placement { restricted: true });
        assert_eq!(changed("ALTER DATABASE shop SET local_reads = on"), RegionChange::LocalReads(Some("on".into())));
        assert_eq!(changed("ALTER DATABASE shop SET LOCAL_READS TO 'auto'"), RegionChange::LocalReads(Some("auto".into())));
        assert_eq!(changed("ALTER DATABASE shop RESET local_reads"), RegionChange::LocalReads(None));
        let Ddl::CreateDatabase { options, .. } = ddl(
            "CREATE DATABASE shop OWNER me PRIMARY REGION \"us-east\" REGIONS = \"us-east\", eu SURVIVE ZONE FAILURE PLACEMENT DEFAULT",
        ) else {
            panic!("not a new database")
        };
        let said = options.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ");
        assert_eq!(said, "owner=me primary region=us-east region=us-east region=eu survive=zone placement=default");
    }

    #[test]
    fn tables_have_localities() {
        let of = |clause: &str| match ddl(&format!("CREATE TABLE t (a int) LOCALITY {clause}")) {
            Ddl::CreateTable(create) => create.options.locality,
            other => panic!("{clause}: {other:?}"),
        };
        for clause in ["REGIONAL", "REGIONAL BY TABLE", "REGIONAL BY TABLE IN PRIMARY REGION", "REGIONAL IN PRIMARY REGION"] {
            assert_eq!(of(clause), Some(LocalityClause::Table(None)), "{clause}");
        }
        assert_eq!(of("REGIONAL BY TABLE IN \"eu-west\""), Some(LocalityClause::Table(Some("eu-west".into()))));
        assert_eq!(of("REGIONAL BY ROW"), Some(LocalityClause::Row(None)));
        assert_eq!(of("REGIONAL BY ROW AS home"), Some(LocalityClause::Row(Some("home".into()))));
        assert_eq!(of("GLOBAL"), Some(LocalityClause::Global));
        let Ddl::AlterTable { actions, .. } = ddl("ALTER TABLE IF EXISTS t SET LOCALITY GLOBAL") else { panic!("not a table") };
        assert!(matches!(&actions[..], [AlterAction::SetLocality(LocalityClause::Global)]));
        assert!(matches!(ddl("CREATE TABLE t LOCALITY GLOBAL AS SELECT 1"), Ddl::CreateTableAs(_)));
    }

    #[test]
    fn everything_has_zones() {
        for (of, tag) in [
            ("DATABASE d", "ALTER DATABASE"),
            ("TABLE s.t", "ALTER TABLE"),
            ("INDEX t@i", "ALTER INDEX"),
            ("PARTITION p OF TABLE t", "ALTER PARTITION"),
        ] {
            let Ddl::Regions(statement) = ddl(&format!(
                "ALTER {of} CONFIGURE ZONE USING num_replicas = 5, gc.ttlseconds = COPY FROM PARENT, constraints = '[+region=eu]', global_reads = true"
            )) else {
                panic!("{of}")
            };
            assert_eq!(statement.tag(), tag);
            let RegionStatement::Zone { change: ZoneChange::Using(variables), .. } = *statement else { panic!("{of}") };
            let said = variables.iter().map(|(name, value)| format!("{name}={}", value.as_deref().unwrap_or("-"))).collect::<Vec<_>>();
            assert_eq!(said, ["num_replicas=5", "gc.ttlseconds=-", "constraints=[+region=eu]", "global_reads=true"]);
        }
        assert!(matches!(ddl("ALTER TABLE t CONFIGURE ZONE DISCARD"), Ddl::Regions(_)));
    }

    #[test]
    fn all_of_it_is_shown() {
        let shown = |text: &str| match &parse(text).unwrap()[0].statement {
            Statement::ShowRegions(shown) => (**shown).clone(),
            other => panic!("{text}: {other:?}"),
        };
        assert_eq!(shown("SHOW REGIONS"), RegionsShown::Regions);
        assert_eq!(shown("SHOW REGIONS FROM CLUSTER"), RegionsShown::OfCluster);
        assert_eq!(shown("SHOW REGIONS FROM DATABASE"), RegionsShown::OfDatabase(None));
        assert_eq!(shown("SHOW REGIONS FROM ALL DATABASES"), RegionsShown::OfDatabases);
        assert_eq!(shown("SHOW SURVIVAL GOAL FROM DATABASE d"), RegionsShown::Survival(Some("d".into())));
        assert_eq!(shown("SHOW ZONE CONFIGURATION FROM DATABASE d"), RegionsShown::Zone(ZoneTarget::Database("d".into())));
        assert_eq!(shown("SHOW ALL ZONE CONFIGURATIONS"), RegionsShown::Zones);
    }
}
