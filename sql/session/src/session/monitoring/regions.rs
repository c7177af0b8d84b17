//! SHOW REGIONS, SHOW SURVIVAL GOAL, SHOW ZONE CONFIGURATION.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_txn::Kv;
use meridian_txn::api::span_config::SpanConfig;
use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::keys::{index_prefix, partition_prefix, table_prefix};
use crate::catalog::locality::{Region, Regions, Zone, default_zone, local_reads, of_relation, zone_words};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{RegionsShown, ZoneTarget};
use crate::functions::quote_ident;
use crate::session::Session;
use crate::session::api::{Field, ResultSink};
use crate::session::show::{field, text};
use crate::types::{Array, DataType, Datum};

const DEFAULT_RANGE: &str = "RANGE default";

/// Where this node stands, as `--locality` has it.
pub(in crate::session) fn own_locality(kv: &Kv) -> String {
    let here = kv.nodes().into_iter().find(|node| node.id == kv.node());
    let tiers = here.map(|node| node.locality.0).unwrap_or_default();
    tiers.iter().map(|(tier, value)| format!("{tier}={value}")).collect::<Vec<_>>().join(",")
}

/// The columns of an answer.
pub(in crate::session) fn fields(shown: &RegionsShown) -> Arc<[Field]> {
    let columns: &[(&str, DataType)] = match shown {
        RegionsShown::Regions => &[
            ("region", DataType::TEXT),
            ("zones", DataType::TEXT_ARRAY),
            ("database_names", DataType::TEXT_ARRAY),
            ("primary_region_of", DataType::TEXT_ARRAY),
        ],
        RegionsShown::OfCluster => &[("region", DataType::TEXT), ("zones", DataType::TEXT_ARRAY)],
        RegionsShown::OfDatabase(_) => {
            &[("database", DataType::TEXT), ("region", DataType::TEXT), ("primary", DataType::BOOL), ("zones", DataType::TEXT_ARRAY)]
        }
        RegionsShown::OfDatabases => &[
            ("database_name", DataType::TEXT),
            ("regions", DataType::TEXT_ARRAY),
            ("primary_region", DataType::TEXT),
            (local_reads::SETTING, DataType::TEXT),
        ],
        RegionsShown::Survival(_) => &[("database", DataType::TEXT), ("survival_goal", DataType::TEXT)],
        RegionsShown::Zone(_) | RegionsShown::Zones => &[("target", DataType::TEXT), ("raw_config_sql", DataType::TEXT)],
    };
    columns.iter().map(|(name, ty)| field(name, *ty)).collect()
}

fn list<S: AsRef<str>>(items: impl IntoIterator<Item = S>) -> Datum {
    let elements: Vec<Datum> = items.into_iter().map(text).collect();
    let dims = if elements.is_empty() { vec![] } else { vec![(elements.len() as i32, 1)] };
    Datum::Array(Arc::new(Array { element: DataType::TEXT, dims, elements }))
}

/// The regions of the cluster's nodes, and the zones of each.
fn of_cluster(kv: &Kv) -> BTreeMap<String, BTreeSet<String>> {
    let mut regions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for node in kv.nodes() {
        if let Some(region) = node.locality.tier("region") {
            regions.entry(region.to_owned()).or_default().extend(node.locality.tier("zone").map(str::to_owned));
        }
    }
    regions
}

impl Session {
    /// Answers such a statement.
    pub(in crate::session) async fn show_regions(&mut self, shown: &RegionsShown, sink: &mut dyn ResultSink) -> Result<()> {
        if matches!(shown, RegionsShown::Zone(_) | RegionsShown::Zones) {
            // The default zone is read as a row, which this transaction may have written.
            self.transaction().kv.begin_statement();
        }
        let catalog = self.catalog().await?;
        let rows = match shown {
            RegionsShown::Zone(of) => self.zone_of(&catalog, of).await?,
            RegionsShown::Zones => {
                let default = Zone::of(&self.default_zone().await?);
                (!default.is_empty()).then(|| configured(DEFAULT_RANGE, &default)).into_iter().chain(self.zones(&catalog)).collect()
            }
            other => self.rows_of_regions(&catalog, other)?,
        };
        sink.begin(&fields(shown)).await?;
        let count = rows.len();
        for row in rows {
            sink.rows(&row, self.io()).await?;
        }
        sink.complete(&format!("SHOW {count}")).await
    }

    fn rows_of_regions(&self, catalog: &CatalogSnapshot, shown: &RegionsShown) -> Result<Vec<Vec<Datum>>> {
        let cluster = of_cluster(&self.db.kv);
        let zones = |region: &str| list(cluster.get(region).into_iter().flatten());
        let databases = || catalog.databases.values().filter_map(|d| Some((d.name.as_str(), d.regions.as_ref()?)));
        let names = |those: &dyn Fn(&Regions) -> bool| list(databases().filter(|(_, regions)| those(regions)).map(|(name, _)| name));
        Ok(match shown {
            RegionsShown::Regions => {
                let row = |region: &String| {
                    let (has, first) = (|r: &Regions| r.named(region).is_some(), |r: &Regions| r.primary == *region);
                    vec![text(region), zones(region), names(&has), names(&first)]
                };
                cluster.keys().map(row).collect()
            }
            RegionsShown::OfDatabase(name) => {
                let database = self.database_called(catalog, name.as_deref())?;
                let all = database.regions.iter().flat_map(|regions| regions.all.iter().map(move |region| (regions, region)));
                let row = |(regions, region): (&Regions, &Region)| {
                    vec![text(&database.name), text(&region.name), Datum::Bool(region.name == regions.primary), zones(&region.name)]
                };
                all.map(row).collect()
            }
            RegionsShown::OfDatabases => {
                let row = |database: &Arc<DatabaseDescriptor>| {
                    let regions = database.regions.as_ref();
                    let primary = regions.map_or(Datum::Null, |regions| text(&regions.primary));
                    let mode = text(local_reads::name_of(database.local_reads));
                    vec![text(&database.name), list(regions.map(Regions::names).unwrap_or_default()), primary, mode]
                };
                catalog.databases.values().filter(|d| !crate::catalog::templates::is_template(d.id)).map(row).collect()
            }
            RegionsShown::Survival(name) => {
                let database = self.database_called(catalog, name.as_deref())?;
                let goal = database.regions.as_ref().map_or(Datum::Null, |regions| text(regions.survives.word()));
                vec![vec![text(&database.name), goal]]
            }
            _ => cluster.keys().map(|region| vec![text(region), zones(region)]).collect(),
        })
    }

    /// A database by name; the present one if none is said.
    fn database_called<'c>(&self, catalog: &'c CatalogSnapshot, name: Option<&str>) -> Result<&'c DatabaseDescriptor> {
        let found = match name {
            Some(name) => catalog.database_named(name),
            None => catalog.databases.get(&self.database),
        };
        found.map(|database| &**database).ok_or_else(|| {
            SqlError::new(SqlState::INVALID_CATALOG_NAME, format!("database \"{}\" does not exist", name.unwrap_or_default()))
        })
    }

    async fn default_zone(&mut self) -> Result<SpanConfig> {
        default_zone::read(self.transaction().kv.as_mut(), None).await
    }

    /// What applies to an object, with what it has from those around it.
    async fn zone_of(&mut self, catalog: &CatalogSnapshot, of: &ZoneTarget) -> Result<Vec<Vec<Datum>>> {
        let (target, mut wishes) = match of {
            _ if of.is_default_range() => (DEFAULT_RANGE.to_owned(), SpanConfig::default()),
            ZoneTarget::Database(name) => {
                let database = self.database_called(catalog, Some(name))?;
                let mut wishes = SpanConfig::default();
                if let Some(regions) = &database.regions {
                    Zone::at_home(regions, &regions.primary, false).apply(&mut wishes);
                }
                if let Some(zone) = &database.zone {
                    zone.apply(&mut wishes);
                }
                (format!("DATABASE {}", quote_ident(&database.name)), wishes)
            }
            ZoneTarget::Table(name) | ZoneTarget::Partition { name, .. } => {
                let relation = self.relation(name).await?;
                (format!("TABLE {}", self.shown_name(catalog, &relation)), applied(catalog, &relation, None))
            }
            ZoneTarget::Index { name, index } => {
                let (relation, index) = self.index_called(catalog, name, index.as_deref()).await?;
                let found = relation.table().and_then(|table| table.all_indexes().find(|i| i.name == index));
                let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{index}\" does not exist"));
                let id = found.ok_or_else(missing)?.id;
                let target = format!("INDEX {}@{}", self.shown_name(catalog, &relation), quote_ident(&index));
                (target, applied(catalog, &relation, Some(id)))
            }
        };
        wishes.inherit(&self.default_zone().await?);
        Ok(vec![configured(&target, &Zone::of(&wishes))])
    }

    /// The index that `t@i` or `i` means, and its table.
    async fn index_called(
        &mut self,
        catalog: &CatalogSnapshot,
        name: &ast::ObjectName,
        index: Option<&str>,
    ) -> Result<(Arc<RelationDescriptor>, String)> {
        if let Some(index) = index {
            return Ok((self.relation(name).await?, index.to_owned()));
        }
        let mut parts: Vec<&str> = name.0.iter().filter_map(|part| part.as_ident()).map(|part| part.value.as_str()).collect();
        let last = parts.pop().unwrap_or_default();
        let path: Vec<&str> = match parts.pop() {
            Some(schema) => vec![schema],
            None => self.env.view.search_path.iter().map(String::as_str).collect(),
        };
        let schemas: Vec<Oid> = path.into_iter().filter_map(|schema| catalog.schema_named(self.database, schema)).collect();
        let has = |relation: &&Arc<RelationDescriptor>| relation.table().is_some_and(|table| table.all_indexes().any(|i| i.name == last));
        let found = schemas.into_iter().find_map(|schema| catalog.relations.values().filter(|r| r.schema == schema).find(has));
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{last}\" does not exist"));
        Ok((found.cloned().ok_or_else(missing)?, last.to_owned()))
    }

    /// Whatever has a zone of its own, and says there what is its own.
    fn zones(&self, catalog: &CatalogSnapshot) -> Vec<Vec<Datum>> {
        let mut rows = vec![];
        for database in catalog.databases.values() {
            if let Some(zone) = &database.zone {
                rows.push(configured(&format!("DATABASE {}", quote_ident(&database.name)), zone));
            }
        }
        for relation in catalog.relations.values().filter(|relation| relation.database == self.database) {
            let name = self.shown_name(catalog, relation);
            if let Some(zone) = &relation.zone {
                rows.push(configured(&format!("TABLE {name}"), zone));
            }
            for index in relation.table().into_iter().flat_map(TableDescriptor::all_indexes) {
                if let Some(zone) = &index.zone {
                    rows.push(configured(&format!("INDEX {name}@{}", quote_ident(&index.name)), zone));
                }
            }
        }
        rows
    }

    fn shown_name(&self, catalog: &CatalogSnapshot, relation: &RelationDescriptor) -> String {
        let schema = catalog.schemas.get(&relation.schema).map(|schema| schema.name.as_str()).unwrap_or_default();
        format!("{}.{}", quote_ident(schema), quote_ident(&relation.name))
    }
}

/// What is wished where a table, one of its indexes, or a partition begins.
fn applied(catalog: &CatalogSnapshot, relation: &RelationDescriptor, index: Option<u32>) -> SpanConfig {
    if let Some(of) = &relation.partition {
        // Its rows lie in the primary index of the table.
        let number = catalog.relations.get(&of.table).and_then(|table| {
            let numbers = table.partitioned.as_ref()?.part(relation.id)?.numbers();
            Some((table.table()?.storage_id, table.table()?.primary.id, *numbers.first()?))
        });
        let wishes = of_relation(catalog, of.table);
        return number.map(|(storage, index, number)| at(&wishes, &partition_prefix(storage, index, number))).unwrap_or_default();
    }
    let Some(table) = relation.table() else { return SpanConfig::default() };
    let key = index.map_or_else(|| table_prefix(table.storage_id), |index| index_prefix(table.storage_id, index));
    at(&of_relation(catalog, relation.id), &key)
}

/// The wishes that hold at a key.
fn at(wishes: &BTreeMap<Vec<u8>, SpanConfig>, key: &[u8]) -> SpanConfig {
    let before = wishes.range(..=key.to_vec()).next_back();
    before.map(|(_, wishes)| wishes).filter(|wishes| key < &wishes.end[..]).cloned().unwrap_or_default()
}

fn configured(target: &str, zone: &Zone) -> Vec<Datum> {
    let words = zone_words(zone);
    let sql = match words.is_empty() {
        true => Datum::Null,
        false => text(format!("ALTER {target} CONFIGURE ZONE USING\n    {}", words.join(",\n    "))),
    };
    vec![text(target), sql]
}
