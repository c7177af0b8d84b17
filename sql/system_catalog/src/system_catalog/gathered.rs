//! What ANALYZE has found out about columns: `pg_stats` and `pg_statistic`.
//!
//! An expression that an index has as a key is shown as a column of the index, as PostgreSQL has it.

use super::Cx;
use super::cells::{Row, array, row};
use super::view::{Class, shown_indexes};
use crate::catalog::descriptor::*;
use crate::catalog::distribution::{Distribution, Value};
use crate::catalog::snapshot::ColumnStatistics;
use crate::functions::SessionView;
use crate::functions::resolve::resolve_operator;
use crate::rights::policy::is_secured;
use crate::types::{DataType, Datum, to_text};

/// What a value of variable length is taken to need, if nobody has looked.
const VARIABLE_WIDTH: i32 = 32;
/// Collation `C`.
const C_COLLATION: Oid = 950;
/// Kinds of statistics that a row of `pg_statistic` has room for.
const SLOTS: usize = 5;

/// One column, and what is known of it.
struct Gathered<'a> {
    schema: Oid,
    /// The relation that has the column, and its number there.
    relation: (Oid, &'a str),
    number: u32,
    name: &'a str,
    ty: DataType,
    rows: i64,
    numbers: ColumnStatistics,
    distribution: Option<&'a Distribution>,
    session: &'a SessionView,
}

impl Gathered<'_> {
    /// PostgreSQL: the share of the rows, negative, where the number grows with them.
    fn distinct(&self) -> f32 {
        let (distinct, rows) = (self.numbers.distinct as f32, self.rows as f32);
        if rows > 0.0 && distinct > 0.1 * rows { -(distinct / rows).min(1.0) } else { distinct }
    }

    fn width(&self) -> i32 {
        match self.distribution {
            Some(distribution) => distribution.width as i32,
            None if self.ty.len().is_positive() => i32::from(self.ty.len()),
            None => VARIABLE_WIDTH,
        }
    }

    fn values<'v>(&self, values: impl Iterator<Item = &'v Value>) -> Datum {
        let values: Vec<Datum> = values.map(|value| value.0.clone()).collect();
        if values.is_empty() {
            return Datum::Null;
        }
        // Columns of type `anyarray` are text here.
        let element = self.ty.stored();
        Datum::text(to_text(&array(element, values), element.array_of(), self.session))
    }

    fn common(&self) -> (Datum, Datum) {
        let common = self.distribution.map_or(&[][..], |d| &d.common);
        if common.is_empty() {
            return (Datum::Null, Datum::Null);
        }
        (self.values(common.iter().map(|c| &c.0)), array(DataType::FLOAT4, common.iter().map(|c| c.1)))
    }

    fn bounds(&self) -> Datum {
        self.values(self.distribution.iter().flat_map(|d| &d.bounds))
    }

    fn correlation(&self) -> Option<f32> {
        self.distribution.and_then(|d| d.correlation)
    }
}

/// Everything that is known of the tables that rows are wanted of. `seen`: only of columns that the role may read, and of tables whose rows no policy hides.
fn each(cx: &Cx<'_>, seen: bool, show: &mut dyn FnMut(Gathered<'_>)) {
    let rights = cx.rights();
    for (relation, table) in cx.tables() {
        if seen && !matches!(is_secured(relation, &rights, true), Ok(false)) {
            continue;
        }
        let catalog = &cx.view.catalog;
        let Some(known) = catalog.column_statistics.get(&relation.id) else { continue };
        let detail = catalog.details.get(&relation.id).map(|detail| detail.get());
        let mut one = |of: (Oid, &str), number: u32, name: &str, column: &ColumnDescriptor| {
            let Some(numbers) = known.get(&column.id) else { return };
            show(Gathered {
                schema: relation.schema,
                relation: of,
                number,
                name,
                ty: column.ty,
                rows: cx.lookup.rows(relation.id),
                numbers: *numbers,
                distribution: detail.and_then(|detail| detail.columns.get(&column.id)),
                session: cx.session,
            });
        };
        for column in
            table.columns.iter().filter(|c| !c.hidden && (!seen || super::acl::reads_column(&rights, &Class::Relation(relation), c.id)))
        {
            one((relation.id, &relation.name), column.id, &column.name, column);
        }
        // An index has no privileges of its own: what it has is its owner's to see.
        for index in shown_indexes(table).filter(|_| !seen || rights.has(relation.owner)) {
            for (number, key) in (1..).zip(index.declared()) {
                let expression = table.column(key.column).filter(|column| column.index_expression);
                expression.into_iter().for_each(|column| one((index.oid, &index.name), number, column.shown_name(), column));
            }
        }
    }
}

/// `pg_stats`
pub(crate) fn columns(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    each(cx, true, &mut |g| {
        let (values, shares) = g.common();
        out.push(row![
            cx.view.schema_name(g.schema),
            g.relation.1,
            g.name,
            false,
            g.numbers.null_share,
            g.width(),
            g.distinct(),
            values,
            shares,
            g.bounds(),
            g.correlation(),
            (),
            (),
            ()
        ]);
    });
    out
}

/// `pg_statistic`
pub(crate) fn slots(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    each(cx, false, &mut |g| {
        let operator = |symbol: &str| resolve_operator(symbol, Some(g.ty), g.ty).map_or(0, |found| found.operator.oid);
        // Kind, operator, numbers, values.
        let mut slots: Vec<(i16, Oid, Datum, Datum)> = vec![];
        let (values, shares) = g.common();
        if !values.is_null() {
            slots.push((1, operator("="), shares, values));
        }
        let bounds = g.bounds();
        if !bounds.is_null() {
            slots.push((2, operator("<"), Datum::Null, bounds));
        }
        if let Some(correlation) = g.correlation() {
            slots.push((3, operator("<"), array(DataType::FLOAT4, [correlation]), Datum::Null));
        }
        slots.resize(SLOTS, (0, 0, Datum::Null, Datum::Null));
        let collation = if g.ty.is_string() { C_COLLATION } else { 0 };
        let mut cells = row![g.relation.0, g.number as i16, false, g.numbers.null_share, g.width(), g.distinct()];
        cells.extend(slots.iter().map(|slot| Datum::Int2(slot.0)));
        cells.extend(slots.iter().map(|slot| Datum::Oid(slot.1)));
        cells.extend(slots.iter().map(|slot| Datum::Oid(if slot.0 == 0 { 0 } else { collation })));
        cells.extend(slots.iter().map(|slot| slot.2.clone()));
        cells.extend(slots.iter().map(|slot| slot.3.clone()));
        out.push(cells);
    });
    out
}
