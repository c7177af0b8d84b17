//! FOR VALUES …: the values of a bound, which must leave the other partitions alone.

use std::cmp::Ordering;

use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::partition::{check_bound_version, compare, conflict, division};
use crate::ddl::{Constant, DdlRun};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{BoundDefinition, Limit};
use crate::types::{NO_TYPMOD, format_type};

impl DdlRun<'_> {
    /// The bound of a partition `name` of `parent`, whose rows are in `table`.
    pub(super) fn bound(&self, table: &RelationDescriptor, parent: Oid, name: &str, bound: &BoundDefinition) -> Result<PartitionBound> {
        let (Some(division), Some(own)) = (division(table, parent), table.table()) else {
            return Err(SqlError::internal("a bound of no partitioned table"));
        };
        check_bound_version(own)?;
        let key = division.columns(own);
        let bound = match (bound, division.by) {
            (BoundDefinition::Default, PartitionBy::Hash) => {
                return Err(invalid("a hash-partitioned table may not have a default partition".into()));
            }
            (BoundDefinition::Default, _) => PartitionBound::Default,
            (BoundDefinition::List(values), PartitionBy::List) => {
                let Some(column) = key.first() else { return Err(SqlError::internal("a partition key without columns")) };
                let mut out: Vec<Option<String>> = vec![];
                for value in values {
                    let value = self.value(column, value)?;
                    if !out.contains(&value) {
                        out.push(value);
                    }
                }
                PartitionBound::List(out)
            }
            (BoundDefinition::Range { from, to }, PartitionBy::Range) => self.range(&key, name, from, to)?,
            (BoundDefinition::Hash { modulus, remainder }, PartitionBy::Hash) => hash(division, *modulus, *remainder)?,
            (_, by) => {
                let kind = match by {
                    PartitionBy::Range => "range",
                    PartitionBy::List => "list",
                    PartitionBy::Hash => "hash",
                };
                return Err(invalid(format!("invalid bound specification for a {kind} partition")));
            }
        };
        if let Some(other) = conflict(&key, division, &bound)? {
            let taken = self.catalog().relations.get(&other.relation).map(|r| r.name.clone()).unwrap_or_default();
            let message = match bound {
                PartitionBound::Default => format!("partition \"{name}\" conflicts with existing default partition \"{taken}\""),
                _ => format!("partition \"{name}\" would overlap partition \"{taken}\""),
            };
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        Ok(bound)
    }

    fn range(&self, key: &[&ColumnDescriptor], name: &str, from: &[Limit], to: &[Limit]) -> Result<PartitionBound> {
        for (limits, word) in [(from, "FROM"), (to, "TO")] {
            if limits.len() != key.len() {
                return Err(invalid(format!("{word} must specify exactly one value per partitioning column")));
            }
        }
        let (from, to) = (self.side(key, from)?, self.side(key, to)?);
        if compare(key, &from, &to)? != Ordering::Less {
            let message = format!("empty range bound specified for partition \"{name}\"");
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message).detail(format!(
                "Specified lower bound {} is greater than or equal to upper bound {}.",
                shown(&from),
                shown(&to)
            )));
        }
        Ok(PartitionBound::Range { from, to })
    }

    fn side(&self, key: &[&ColumnDescriptor], limits: &[Limit]) -> Result<Vec<RangeBound>> {
        let mut out: Vec<RangeBound> = vec![];
        for (column, limit) in key.iter().zip(limits) {
            let bound = match limit {
                Limit::Min => RangeBound::Min,
                Limit::Max => RangeBound::Max,
                Limit::Value(_) => match self.value(column, limit)? {
                    Some(text) => RangeBound::Value(text),
                    None => return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, "cannot specify NULL in range bound")),
                },
            };
            let before = match out.last() {
                Some(RangeBound::Min) if bound != RangeBound::Min => "MINVALUE",
                Some(RangeBound::Max) if bound != RangeBound::Max => "MAXVALUE",
                _ => {
                    out.push(bound);
                    continue;
                }
            };
            let message = format!("every bound following {before} must also be {before}");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(out)
    }

    /// A value as text; `None` for NULL.
    fn value(&self, column: &ColumnDescriptor, limit: &Limit) -> Result<Option<String>> {
        let column_reference = "cannot use column reference in partition bound expression";
        let Limit::Value(value) = limit else { return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, column_reference)) };
        match self.constant(column, value) {
            Ok(Constant::Value(text)) => Ok(text),
            // It is evaluated now, and stays as it is.
            Ok(Constant::Varies) => Err(SqlError::unsupported("a partition bound that differs from call to call")),
            Err(error) if error.code == SqlState::DATATYPE_MISMATCH => {
                let ty = format_type(column.ty, NO_TYPMOD);
                let message = format!("specified value cannot be cast to type {ty} for column \"{}\"", column.shown_name());
                Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message))
            }
            Err(mut error) => {
                // PostgreSQL speaks of the expression only where it is about a column.
                let whole =
                    if error.message == column_reference.replace("partition bound", "DEFAULT") { "DEFAULT" } else { "DEFAULT expression" };
                error.message = error.message.replace("DEFAULT expressions", "partition bound").replace(whole, "partition bound");
                Err(error)
            }
        }
    }

    fn constant(&self, column: &ColumnDescriptor, value: &ast::Expr) -> Result<Constant> {
        self.analyzer.constant(self.catalog(), value, column.ty, column.typmod)
    }
}

/// `42P16`
fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::INVALID_TABLE_DEFINITION, message)
}

/// Each modulus of a table's partitions must divide the next greater one. So the greatest modulus alone decides where a row goes.
fn hash(division: &Division, modulus: i32, remainder: i32) -> Result<PartitionBound> {
    if modulus <= 0 {
        return Err(invalid("modulus for hash partition must be an integer value greater than zero".into()));
    }
    if remainder >= modulus {
        return Err(invalid("remainder for hash partition must be less than modulus".into()));
    }
    let others = division.parts.iter().filter_map(|part| match part.bound {
        PartitionBound::Hash { modulus, .. } => Some(modulus),
        _ => None,
    });
    for other in others {
        if other % modulus != 0 && modulus % other != 0 {
            let message = "every hash partition modulus must be a factor of the next larger modulus";
            return Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, message)
                .detail(format!("The new modulus {modulus} and {other}, that of an existing partition, do not divide each other.")));
        }
    }
    Ok(PartitionBound::Hash { modulus, remainder })
}

/// `('2024-01-01', MAXVALUE)`
fn shown(bounds: &[RangeBound]) -> String {
    let one = |bound: &RangeBound| match bound {
        RangeBound::Min => "MINVALUE".to_owned(),
        RangeBound::Max => "MAXVALUE".to_owned(),
        RangeBound::Value(text) => format!("'{text}'"),
    };
    format!("({})", bounds.iter().map(one).collect::<Vec<_>>().join(", "))
}
