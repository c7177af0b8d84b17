//! The regions of a database.

use std::sync::Arc;

use super::not_of_database;
use crate::catalog::descriptor::*;
use crate::catalog::locality::local_reads::{self, LocalReads};
use crate::catalog::locality::{REGION_TYPE, Region, Regions, Survival, TableLocality, list, without_regions};
use crate::catalog::store::Descriptor;
use crate::catalog::types::{TypeDescriptor, TypeKind};
use crate::ddl::names::quote;
use crate::ddl::{DdlRun, Job, JobError};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{RegionChange, RegionStatement};
use crate::functions::quote_literal;
use crate::rights::ObjectKind;
use crate::types::own::{Label, OwnKind};
use crate::types::{DataType, Position, enums};

/// Fewer regions do not outlive the loss of one.
const REGIONS_TO_SURVIVE: usize = 3;

impl DdlRun<'_> {
    /// What CREATE DATABASE says of regions.
    pub(in crate::ddl) async fn regions_of_new(&mut self, name: &str, options: &[(String, String)]) -> Result<()> {
        let said = |wanted: &str| options.iter().filter(|(option, _)| option == wanted).map(|(_, value)| value.clone()).collect::<Vec<_>>();
        let (mut primary, others, survive, placement) = (said("primary region"), said("region"), said("survive"), said("placement"));
        let Some(primary) = primary.pop() else {
            if others.is_empty() && survive.is_empty() && placement.is_empty() {
                return Ok(());
            }
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "a database with regions needs a primary one")
                .hint("Say PRIMARY REGION … as well."));
        };
        let mut changes = vec![RegionChange::Primary(primary.clone())];
        let others = others.into_iter().filter(|region| *region != primary);
        changes.extend(others.map(|region| RegionChange::Add { if_not_exists: false, region }));
        changes.extend(survive.last().map(|of| RegionChange::Survive { region: of == "region" }));
        changes.extend(placement.last().map(|how| RegionChange::Placement { restricted: how == "restricted" }));
        for change in &changes {
            self.change_regions_of(name, change).await?;
        }
        Ok(())
    }

    /// Carries out one change.
    pub(super) async fn change_regions_of(&mut self, name: &str, change: &RegionChange) -> Result<()> {
        let mut database = self.database_called(name)?;
        match (change, database.regions.take()) {
            (RegionChange::Primary(region), None) => {
                self.must_have_nodes(region)?;
                let first = Region { name: region.clone(), number: 1 };
                let (survives, ty) = (Survival::Zone, DataType::UNKNOWN);
                database.regions = Some(Regions { all: vec![first], primary: region.clone(), survives, restricted: false, next: 2, ty });
                self.changes.put(Descriptor::Database(database));
                self.region_type(name).await.map(|_| ())
            }
            (RegionChange::LocalReads(mode), regions) => self.set_local_reads(DatabaseDescriptor { regions, ..database }, mode.as_deref()),
            (_, None) => Err(without_regions()),
            (RegionChange::Add { if_not_exists, region }, Some(regions)) => {
                self.add_region(database, regions, region, *if_not_exists).await
            }
            (RegionChange::Drop { if_exists, region }, Some(regions)) => self.drop_region(&database, &regions, region, *if_exists),
            (RegionChange::Forget(region), Some(regions)) => self.forget_region(database, regions, region),
            (change, Some(mut regions)) => {
                match change {
                    RegionChange::Primary(region) if regions.named(region).is_none() => return Err(not_of_database(region, &regions)),
                    RegionChange::Primary(region) => regions.primary.clone_from(region),
                    RegionChange::Survive { region } => regions.survives = if *region { Survival::Region } else { Survival::Zone },
                    RegionChange::Placement { restricted } => regions.restricted = *restricted,
                    RegionChange::Add { .. } | RegionChange::Drop { .. } | RegionChange::Forget(_) | RegionChange::LocalReads(_) => {}
                }
                must_be_possible(&regions)?;
                database.regions = Some(regions);
                self.changes.put(Descriptor::Database(database));
                Ok(())
            }
        }
    }

    /// `mode`: as the statement names it; `None`: the default.
    fn set_local_reads(&mut self, database: DatabaseDescriptor, mode: Option<&str>) -> Result<()> {
        let local_reads = mode.map(local_reads::parse).transpose()?.unwrap_or_default();
        if local_reads == database.local_reads {
            return Ok(());
        }
        if database.regions.is_none() {
            return Err(without_regions());
        }
        self.changes.put(Descriptor::Database(DatabaseDescriptor { local_reads, ..database }));
        Ok(())
    }

    /// `42704` for a region where no node stands.
    fn must_have_nodes(&self, region: &str) -> Result<()> {
        let nodes = self.store.kv().nodes();
        let mut known: Vec<&str> = nodes.iter().filter_map(|node| node.locality.tier("region")).collect();
        known.sort_unstable();
        known.dedup();
        if known.contains(&region) {
            return Ok(());
        }
        let error = SqlError::new(SqlState::UNDEFINED_OBJECT, format!("no node stands in region \"{region}\""));
        Err(match known.as_slice() {
            [] => error.hint("Nodes say where they stand with --locality region=…."),
            known => error.detail(format!("There are nodes in {}.", list(known))),
        })
    }

    /// The type that names the regions of a database. Where it went with its schema, there is a new one.
    pub(super) async fn region_type(&mut self, database: &str) -> Result<DataType> {
        let mut database = self.database_called(database)?;
        let Some(regions) = &mut database.regions else { return Err(without_regions()) };
        if self.catalog().types.get(&regions.ty.0).is_some() {
            return Ok(regions.ty);
        }
        let schema = self.catalog().schemas.named(database.id, "public").map(|schema| schema.id).ok_or_else(|| {
            SqlError::new(
                SqlState::INVALID_SCHEMA_NAME,
                format!("type \"{REGION_TYPE}\" needs the schema \"public\", which does not exist"),
            )
        })?;
        self.no_type_named(schema, REGION_TYPE)?;
        let number = self.store.allocate_oid().await?;
        let missing = || SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there are no numbers left for types");
        let ty = DataType::own(OwnKind::Enum, number).ok_or_else(missing)?;
        let mut labels: Vec<Label> = vec![];
        for region in &regions.all {
            labels.push(label_behind(&labels, &region.name)?);
        }
        regions.ty = ty;
        let grants = self.initial_grants(ObjectKind::Type, schema);
        let (name, kind) = (REGION_TYPE.to_owned(), TypeKind::Enum(labels.into()));
        let comment = Some("the regions of the database".to_owned());
        let descriptor = TypeDescriptor { ty, database: database.id, schema, name, owner: database.owner, comment, kind, grants };
        self.changes.put(Descriptor::Type(Box::new(descriptor)));
        self.changes.put(Descriptor::Database(database));
        Ok(ty)
    }

    /// The labels of that type.
    fn region_labels(&self, ty: DataType) -> Vec<Label> {
        match self.catalog().types.get(&ty.0).map(|ty| &ty.kind) {
            Some(TypeKind::Enum(labels)) => labels.to_vec(),
            _ => vec![],
        }
    }

    fn put_region_labels(&mut self, ty: DataType, labels: Vec<Label>) {
        if let Some(descriptor) = self.catalog().types.get(&ty.0) {
            let descriptor = TypeDescriptor { kind: TypeKind::Enum(labels.into()), ..descriptor.as_ref().clone() };
            self.changes.put(Descriptor::Type(Box::new(descriptor)));
        }
    }

    /// The parts of a table whose rows name their region, one for each region.
    pub(super) fn parts_by_region(&self, regions: &Regions) -> Vec<Part> {
        let labels = self.region_labels(regions.ty);
        let part = |region: &Region| {
            let label = labels.iter().find(|label| *label.name == *region.name)?;
            let bound = PartitionBound::List(vec![Some(enums::position_text(label.position))]);
            Some(Part { relation: 0, bound, rows: PartRows::Numbered(region.number), checks: vec![], not_null: vec![] })
        };
        regions.all.iter().filter_map(part).collect()
    }

    async fn add_region(
        &mut self,
        mut database: DatabaseDescriptor,
        mut regions: Regions,
        region: &str,
        if_not_exists: bool,
    ) -> Result<()> {
        if regions.named(region).is_some() {
            let message = format!("region \"{region}\" is one of the database already");
            if if_not_exists {
                self.notice(SqlState::DUPLICATE_OBJECT, format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        self.must_have_nodes(region)?;
        let mut labels = self.region_labels(regions.ty);
        labels.push(label_behind(&labels, region)?);
        self.put_region_labels(regions.ty, labels);
        regions.all.push(Region { name: region.to_owned(), number: regions.next });
        regions.next += 1;
        self.divide_anew(database.id, &regions)?;
        database.regions = Some(regions);
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// The tables of a database whose rows name their region.
    fn tables_by_row(&self, database: Oid) -> Vec<Oid> {
        let by_row = |relation: &&Arc<RelationDescriptor>| relation.database == database && relation.by_row().is_some();
        self.catalog().relations.values().filter(by_row).map(|relation| relation.id).collect()
    }

    /// Tells the tables whose rows name their region which there are.
    fn divide_anew(&mut self, database: Oid, regions: &Regions) -> Result<()> {
        let parts = self.parts_by_region(regions);
        for table in self.tables_by_row(database) {
            let mut relation = self.current(table)?;
            if let Some(TableLocality::ByRow(by_row)) = &mut relation.locality {
                by_row.rows.division.parts.clone_from(&parts);
            }
            self.changes.put_relation(relation);
        }
        Ok(())
    }

    /// A region goes when no table is at home there and no row names it, which is looked at first.
    fn drop_region(&mut self, database: &DatabaseDescriptor, regions: &Regions, region: &str, if_exists: bool) -> Result<()> {
        if regions.named(region).is_none() {
            if !if_exists {
                return Err(not_of_database(region, regions));
            }
            self.notice(SqlState::UNDEFINED_OBJECT, format!("region \"{region}\" is not one of the database, skipping"));
            return Ok(());
        }
        let refuse = |why: String, hint: &str| {
            let message = format!("cannot drop region \"{region}\" of database \"{}\"", database.name);
            Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).detail(why).hint(hint))
        };
        let last = regions.all.len() == 1;
        if regions.primary == region && !last {
            return refuse("It is the primary region.".into(), "Make another region the primary one first.");
        }
        let label = self.region_labels(regions.ty).into_iter().find(|label| *label.name == *region);
        let position = label.map(|label| enums::position_text(label.position));
        for relation in self.catalog().relations.values().filter(|relation| relation.database == database.id) {
            let at_home = match &relation.locality {
                Some(TableLocality::ByTable(Some(home))) => home == region,
                Some(TableLocality::ByRow(_)) => last,
                _ => false,
            };
            if at_home {
                return refuse(format!("Table \"{}\" is at home there.", relation.name), "Give it another locality first.");
            }
            let names_it = |text: &&str| position.as_deref().is_some_and(|position| text.contains(position));
            if stored_texts(relation).iter().any(names_it) {
                let why = format!("An expression of \"{}\" names it.", relation.name);
                return refuse(why, "Change or drop what has the expression first.");
            }
        }
        let columns = self.columns_with(regions.ty);
        if let Some((relation, column, _)) = columns.first().filter(|_| last) {
            let why = format!("Column \"{}\" of table \"{}\" holds regions, and this is the last one.", column.name, relation.name);
            return refuse(why, "Drop the column first.");
        }
        if !last {
            let all = regions.all.iter().filter(|other| other.name != region).cloned().collect();
            must_be_possible(&Regions { all, ..regions.clone() })?;
        }
        if database.id != self.database && !columns.is_empty() {
            return refuse("Rows of its tables have to be looked at.".into(), "Connect to the database and drop the region there.");
        }
        for (relation, column, whole) in columns.iter().filter(|(_, column, _)| !column.index_expression) {
            let job = self.rows_of_region(relation, column, *whole, regions.ty, region);
            self.jobs.push(job);
        }
        let change = RegionChange::Forget(region.to_owned());
        self.jobs.push(Job::Regions(Box::new(RegionStatement::Database { name: database.name.clone(), change })));
        Ok(())
    }

    /// The work that finds a row that names a region. `whole`: the column has regions as its values, and not inside of them.
    fn rows_of_region(&self, relation: &RelationDescriptor, column: &ColumnDescriptor, whole: bool, ty: DataType, region: &str) -> Job {
        let (name, value) = (quote(&column.name), quote_literal(region));
        let condition = if whole { format!("{name} = {value}::\"@{}\"", ty.0) } else { format!("strpos({name}::text, {value}) > 0") };
        Job::MustBeEmpty {
            query: format!("SELECT 1 FROM {} WHERE {condition} LIMIT 1", self.own_rows(relation)),
            error: Box::new(JobError {
                code: SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                message: format!("cannot drop region \"{region}\" because table \"{}\" has rows of it", relation.name),
                detail: None,
                table: relation.id,
                constraint: None,
                column: Some(column.name.clone()),
            }),
        }
    }

    /// The rest of DROP REGION.
    fn forget_region(&mut self, mut database: DatabaseDescriptor, mut regions: Regions, region: &str) -> Result<()> {
        let Some(gone) = regions.named(region).cloned() else { return Ok(()) };
        regions.all.retain(|other| other.name != region);
        for table in self.tables_by_row(database.id) {
            // There are no rows, but maybe versions of some that were there.
            let relation = self.current(table)?;
            self.discard_numbers(&relation, &[gone.number]);
        }
        self.divide_anew(database.id, &regions)?;
        if regions.all.is_empty() {
            self.changes.drop_type(regions.ty);
            database.local_reads = LocalReads::Off;
        } else {
            let mut labels = self.region_labels(regions.ty);
            labels.retain(|label| *label.name != *region);
            self.put_region_labels(regions.ty, labels);
            database.regions = Some(regions);
        }
        self.changes.put(Descriptor::Database(database));
        Ok(())
    }

    /// Whether this is the type that names the regions of the database.
    pub(in crate::ddl) fn names_regions(&self, schema: Oid, name: &str) -> bool {
        let found = self.catalog().type_names.get(&(schema, name.to_owned())).filter(|_| name == REGION_TYPE);
        found.is_some_and(|ty| self.refuse_region_type(*ty).is_err())
    }

    /// The type of regions changes and goes with them alone.
    pub(in crate::ddl) fn refuse_region_type(&self, ty: DataType) -> Result<()> {
        let database = self.catalog().types.get(&ty.0).and_then(|descriptor| self.catalog().databases.get(&descriptor.database));
        if database.and_then(|database| database.regions.as_ref()).is_none_or(|regions| regions.ty != ty) {
            return Ok(());
        }
        let message = format!("type \"{REGION_TYPE}\" follows the regions of the database");
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).hint("Use ALTER DATABASE … ADD REGION and DROP REGION instead."))
    }
}

/// A label at the end.
fn label_behind(labels: &[Label], name: &str) -> Result<Label> {
    let position = Position::between(labels.last().map(|last| last.position), None);
    let full = || SqlError::new(SqlState::PROGRAM_LIMIT_EXCEEDED, "there is no room for another region");
    Ok(Label { position: position.ok_or_else(full)?, name: name.into() })
}

/// `55000` for what regions cannot do.
fn must_be_possible(regions: &Regions) -> Result<()> {
    let refuse = |message: &str, hint: &str| Err(SqlError::new(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(hint));
    if regions.survives == Survival::Region && regions.all.len() < REGIONS_TO_SURVIVE {
        return refuse(
            "a database outlives the failure of a region only with three regions or more",
            "Add regions, or say SURVIVE ZONE FAILURE.",
        );
    }
    if regions.survives == Survival::Region && regions.restricted {
        return refuse(
            "PLACEMENT RESTRICTED keeps data in one region, which cannot outlive the failure of that region",
            "Say SURVIVE ZONE FAILURE, or PLACEMENT DEFAULT.",
        );
    }
    Ok(())
}

/// The expressions and queries that a relation is stored with.
fn stored_texts(relation: &RelationDescriptor) -> Vec<&str> {
    let columns = match &relation.kind {
        RelationKind::Table(table) => &table.columns[..],
        RelationKind::View(view) => &view.columns[..],
        RelationKind::Sequence(_) => &[],
    };
    // The number of a row's region is worked out from all of them, and follows.
    let columns = columns.iter().filter(|column| column.id != PARTITION_NUMBER);
    let mut texts: Vec<&String> = columns.flat_map(|column| column.default.iter().chain(&column.generated)).collect();
    if let Some(table) = relation.table() {
        texts.extend(table.checks.iter().map(|check| &check.expression));
        texts.extend(table.all_indexes().filter_map(|index| index.predicate.as_ref()));
    }
    if let RelationKind::View(view) = &relation.kind {
        texts.push(&view.query);
    }
    texts.extend(relation.materialized.iter().map(|materialized| &materialized.query));
    texts.into_iter().map(String::as_str).chain(relation.ttl_expression.as_deref()).collect()
}
