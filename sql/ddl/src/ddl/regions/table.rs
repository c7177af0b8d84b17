//! `LOCALITY`, of new tables and of those that have rows.

use std::collections::BTreeMap;

use super::not_of_database;
use crate::catalog::descriptor::*;
use crate::catalog::locality::{ByRow, REGION_COLUMN, REGION_DEFAULT, REGION_TYPE, TableLocality, without_regions};
use crate::catalog::partition::number_name;
use crate::ddl::DdlRun;
use crate::ddl::column::{plain_column, push_column};
use crate::ddl::constraint::undefined_column;
use crate::ddl::names::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::LocalityClause;
use crate::functions::quote_literal;
use crate::types::{DataType, NO_TYPMOD};

impl DdlRun<'_> {
    /// Gives a table a locality. `true`: its rows name their region now, and have to be written anew if there are any.
    pub(in crate::ddl) async fn locate(&mut self, relation: &mut RelationDescriptor, clause: &LocalityClause) -> Result<bool> {
        let refuse = |what: &str| {
            let message = format!("{what} \"{}\" has no locality of its own", relation.name);
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
        };
        if relation.partition.is_some() {
            return refuse("partition");
        }
        if relation.table().is_none() {
            return refuse("relation");
        }
        if self.is_temporary(relation) {
            return refuse("temporary table");
        }
        let regions = self.regions_around(relation)?;
        let column = match clause {
            LocalityClause::Global => {
                relation.locality = Some(TableLocality::Global);
                return Ok(false);
            }
            LocalityClause::Table(Some(region)) if regions.named(region).is_none() => return Err(not_of_database(region, &regions)),
            LocalityClause::Table(region) => {
                relation.locality = Some(TableLocality::ByTable(region.clone()));
                return Ok(false);
            }
            LocalityClause::Row(column) => column.as_deref(),
        };
        if relation.partitioned.is_some() {
            return Err(
                SqlError::unsupported("REGIONAL BY ROW for a partitioned table").hint("CONFIGURE ZONE says of each partition where it is.")
            );
        }
        if !relation.heirs.is_empty() {
            return Err(SqlError::unsupported("REGIONAL BY ROW for a table that others inherit from"));
        }
        if relation.materialized.is_some() {
            return Err(SqlError::unsupported("REGIONAL BY ROW for a materialized view"));
        }
        if relation.table().into_iter().flat_map(TableDescriptor::all_indexes).any(|i| i.deferrable.is_some() || i.exclusion.is_some()) {
            return Err(beside_regions());
        }
        let database =
            self.catalog().databases.get(&relation.database).map(|database| database.name.clone()).ok_or_else(without_regions)?;
        let ty = self.region_type(&database).await?;
        // The type may be a new one.
        let regions = self.regions_around(relation)?;
        let column = region_column(relation, column, ty)?;
        if let Some(text) = relation.table().and_then(|table| table.column(column)?.generated.as_deref())
            && crate::catalog::routine::pinned_in(text).next().is_some()
        {
            let expr = crate::front::parse_expression(text)?.1;
            self.analyzer.expression(self.changes.snapshot(), Some(&*relation), &expr, ty, NO_TYPMOD, "PARTITION BY")?;
        }
        let (collations, classes) = (BTreeMap::new(), BTreeMap::new());
        let division = Division { by: PartitionBy::List, key: vec![column], collations, classes, parts: self.parts_by_region(&regions) };
        let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a locality of no table")) };
        table.columns.retain(|column| column.id != PARTITION_NUMBER);
        let mut number = plain_column(number_name(), DataType::INT4, NO_TYPMOD);
        (number.id, number.hidden, number.generated) = (PARTITION_NUMBER, true, Some("NULL::integer".into()));
        table.columns.insert(0, number);
        let rows = Partitioned { division, next: regions.next };
        relation.locality = Some(TableLocality::ByRow(ByRow { column, decided_by: vec![], rows }));
        Ok(true)
    }

    /// ALTER TABLE … RESET (locality): the table is placed like one that never had a locality. `names`: all parameters of the action.
    pub(in crate::ddl) async fn reset_locality(&mut self, id: Oid, names: &[String]) -> Result<()> {
        if names.len() > 1 {
            return Err(SqlError::unsupported("RESET of locality together with other parameters"));
        }
        if self.current(id)?.locality.is_none() { Ok(()) } else { self.set_locality(id, None).await }
    }

    /// ALTER TABLE … SET LOCALITY. Rows stay where they are stored, unless they begin or cease to name their region.
    pub(in crate::ddl) async fn set_locality(&mut self, id: Oid, clause: Option<&LocalityClause>) -> Result<()> {
        let old = self.current(id)?;
        let mut new = old.clone();
        let before = old.by_row().map(|by_row| by_row.column);
        let divided = match clause {
            Some(clause) => self.locate(&mut new, clause).await?,
            None => {
                new.locality = None;
                false
            }
        };
        if before.is_some() && new.by_row().map(|by_row| by_row.column) == before {
            return Ok(());
        }
        if before.is_none() && !divided {
            self.changes.put_relation(new);
            return Ok(());
        }
        if let RelationKind::Table(table) = &mut new.kind
            && !divided
        {
            table.columns.retain(|column| column.id != PARTITION_NUMBER);
        }
        let regions = self.regions_around(&new)?;
        let named = before.and_then(|column| old.table()?.column(column)).map(|column| quote(&column.name));
        // Rows that have never named a region stay in that of their table.
        let region = match &old.locality {
            Some(TableLocality::ByTable(Some(region))) => region,
            _ => &regions.primary,
        };
        let home = named.unwrap_or_else(|| format!("{}::\"@{}\"", quote_literal(region), regions.ty.0));
        let known = old.table().is_some_and(|table| table.column_named(REGION_COLUMN).is_some());
        let casts = if known { vec![] } else { vec![(REGION_COLUMN, home)] };
        self.rewrite(&old, new, &casts).await
    }

    /// The column that names the regions of rows stays as long as they do.
    pub(in crate::ddl) fn refuse_region_column(&self, table: Oid, name: &str) -> Result<()> {
        let Some(relation) = self.catalog().relations.get(&table) else { return Ok(()) };
        let column = relation.by_row().and_then(|by_row| relation.table()?.column(by_row.column));
        if column.is_none_or(|column| column.name != name) {
            return Ok(());
        }
        let message = format!("cannot drop column \"{name}\" because rows of table \"{}\" name their region in it", relation.name);
        Err(SqlError::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message).hint("Give the table another locality first."))
    }
}

/// The column that names the region of a row: one that is there, or a hidden new one.
fn region_column(relation: &mut RelationDescriptor, named: Option<&str>, ty: DataType) -> Result<u32> {
    let name = named.unwrap_or(REGION_COLUMN);
    let table_name = relation.name.clone();
    let RelationKind::Table(table) = &mut relation.kind else { return Err(SqlError::internal("a locality of no table")) };
    if let Some(column) = table.column_named(name) {
        if column.ty != ty {
            let message = format!("column \"{name}\" does not hold regions");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).hint(format!("Its type must be {REGION_TYPE}.")));
        }
        if !column.not_null {
            let message = format!("column \"{name}\" may be NULL, and every row needs a region");
            return Err(SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message).hint("Declare it NOT NULL."));
        }
        return Ok(column.id);
    }
    if named.is_some() {
        return Err(undefined_column(name, &table_name));
    }
    let mut column = plain_column(name.to_owned(), ty, NO_TYPMOD);
    (column.not_null, column.hidden, column.unlisted) = (true, true, true);
    column.default = Some(format!("{REGION_DEFAULT}::\"@{}\"", ty.0));
    push_column(&table_name, table, column)
}

/// What cannot be seen to over all regions.
pub(in crate::ddl) fn beside_regions() -> SqlError {
    SqlError::unsupported("a DEFERRABLE key or an EXCLUDE constraint of a table that is REGIONAL BY ROW")
}
