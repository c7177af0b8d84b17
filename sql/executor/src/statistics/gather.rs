//! Everything that is to be known of one table.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_clock::Rng;
pub use meridian_sql_catalog::analyze_options::distinct_option;
use meridian_storage::Span;
use meridian_txn::{Kv, Txn};

use super::objects::Request;
use super::sample::{Reader, Sample};
use super::{DEFAULT_TARGET, column, together};
use crate::cancel::CancelToken;
use crate::catalog::colocation::index_spans;
use crate::catalog::descriptor::{ColumnDescriptor, PARTITION_NUMBER, RelationDescriptor, StatisticsObject, TableDescriptor};
use crate::catalog::distribution::Detail;
use crate::catalog::extended_statistics::{ElementSet, ObjectStatistics};
use crate::catalog::keys::index_prefix;
use crate::catalog::snapshot::ColumnStatistics;
use crate::catalog::store::TableStatistics;
use crate::error::{Result, SqlError};
use crate::exec::TableExpressions;
use crate::exec::monitor::SessionMonitor;
use crate::exec::scan::layout::IndexLayout;
use crate::functions::{CatalogLookup, EvalContext, SessionView};
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::types::{DataType, Datum};
use crate::value;

/// Rows of a sample for each value that is to be remembered: with fewer of them a histogram is off by half a part now and then (Chaudhuri, Motwani and Narasayya, 1998, as
/// PostgreSQL reads them).
const ROWS_A_VALUE: usize = 300;

/// What gathering needs.
pub struct Gatherer<'a> {
    /// In which transaction.
    pub txn: &'a mut Txn,
    /// The store below.
    pub kv: Arc<Kv>,
    /// Whether to stop.
    pub cancel: CancelToken,
    /// Randomness.
    pub rng: &'a mut Rng,
    /// Settings that expressions see.
    pub session: Arc<SessionView>,
    /// The catalog for functions.
    pub lookup: Arc<dyn CatalogLookup>,
    /// Expressions that indexes have as keys.
    pub expressions: Arc<dyn TableExpressions>,
    /// `default_statistics_target`
    pub target: usize,
    /// Now, microseconds since 2000-01-01 UTC.
    pub at: i64,
    /// The run was started by the server, and not by a statement.
    pub by_itself: bool,
    /// Values of the table must not leave a region, and every region has the catalog: only numbers are kept.
    pub confined: bool,
}

impl Gatherer<'_> {
    /// What there is to know of a table.
    ///
    /// # Errors
    /// Those of the store; the statement is to stop.
    pub async fn table(&mut self, relation: &RelationDescriptor, table: &TableDescriptor) -> Result<TableStatistics> {
        self.table_with_progress(relation, table, &SessionMonitor::default()).await
    }

    /// [`Gatherer::table`], which tells `monitor` how far it is.
    pub async fn table_with_progress(
        &mut self,
        relation: &RelationDescriptor,
        table: &TableDescriptor,
        monitor: &SessionMonitor,
    ) -> Result<TableStatistics> {
        let target = |at: usize| match table.columns[at].statistics_target {
            Some(target) => target as usize,
            None => self.target,
        };
        let most = (0..table.columns.len()).map(target).max().unwrap_or(0).max(DEFAULT_TARGET.min(self.target));
        let mut computed = computed(table, &*self.expressions, relation)?;
        // Sampling has no session to run a user's function in. Such a key gets no statistics, and the planner uses its defaults.
        let called: Vec<usize> = computed.iter().filter(|(_, expr)| crate::plan::walk::suspends(expr)).map(|(at, _)| *at).collect();
        computed.retain(|(at, _)| !called.contains(at));
        let (session, lookup) = (self.session.clone(), self.lookup.clone());
        let reads_values = !computed.is_empty();
        let complete = move |row: &mut [Datum]| {
            monitor.advance(|progress| progress.rows_read += 1);
            if computed.is_empty() {
                return Ok(());
            }
            let mut rng = meridian_clock::Entropy::seeded(0).rng();
            let functions = EvalContext { transaction_micros: 0, statement_micros: 0, session: &session, rng: &mut rng, catalog: &*lookup };
            let mut cx = EvalCx::new(functions, &[], &[]);
            for (at, expr) in &computed {
                // A value that its index could not have had is none.
                row[*at] = eval(expr, row, &mut cx).unwrap_or(Datum::Null);
            }
            Ok(())
        };
        let layout = IndexLayout::new(table, &table.primary)?;
        let all: Vec<u32> = table.columns.iter().map(|column| column.id).collect();
        let mut reader = Reader {
            txn: &mut *self.txn,
            kv: self.kv.clone(),
            cancel: self.cancel.clone(),
            rng: &mut *self.rng,
            entries: layout.reader(table, &all)?,
        };
        let completion = super::sample::Completion { complete: &complete, reads_values };
        let sample = reader.sample(&spans(relation, table)?, most * ROWS_A_VALUE, completion).await?;
        monitor.advance(|progress| progress.has_read_all = true);
        let mut columns: BTreeMap<u32, ColumnStatistics> = BTreeMap::new();
        let mut detail = Detail { at: self.at, by_itself: self.by_itself, ..Detail::default() };
        for (at, descriptor) in table.columns.iter().enumerate() {
            self.cancel.go_on().await?;
            let wanted = target(at);
            // Numbers of rows that nobody sees, and of partitions, whose rows are counted elsewhere.
            let internal = descriptor.hidden && !descriptor.index_expression || descriptor.id == PARTITION_NUMBER;
            if internal || descriptor.is_virtual || wanted == 0 || called.contains(&at) {
                continue;
            }
            let (mut numbers, mut distribution) = column::describe(&sample, at, descriptor.ty, wanted)?;
            numbers.distinct = declared_distinct(relation, descriptor, sample.total).unwrap_or(numbers.distinct);
            if self.confined {
                (distribution.common, distribution.bounds) = (vec![], vec![]);
            }
            columns.insert(descriptor.id, numbers);
            detail.columns.insert(descriptor.id, distribution);
        }
        if !self.confined {
            detail.together = together::describe(&sample, relation, table, self.target);
        }
        let rows = sample.total.round() as u64;
        let objects = self.objects(relation, table, &sample).await?;
        let detail = if objects.is_empty() { postcard::to_stdvec(&detail) } else { postcard::to_stdvec(&(detail, objects)) };
        let detail = detail.map_err(|e| SqlError::internal(format!("statistics do not serialize: {e}")))?;
        Ok(TableStatistics { table: relation.id, rows, columns, detail: detail.into() })
    }

    /// The statistics of the table's statistics objects.
    async fn objects(&mut self, relation: &RelationDescriptor, table: &TableDescriptor, sample: &Sample) -> Result<Vec<ObjectStatistics>> {
        let mut found = Vec::new();
        if self.confined {
            return Ok(found);
        }
        let (session, lookup) = (self.session.clone(), self.lookup.clone());
        let evaluate = move |expr: &Expr, row: &[Datum]| {
            let mut rng = meridian_clock::Entropy::seeded(0).rng();
            let functions = EvalContext { transaction_micros: 0, statement_micros: 0, session: &session, rng: &mut rng, catalog: &*lookup };
            // A row for which the expression fails has no value.
            eval(expr, row, &mut EvalCx::new(functions, &[], &[])).unwrap_or(Datum::Null)
        };
        for object in relation.statistics.iter().filter(|object| object.target != 0) {
            let Some(elements) = elements(object, table, &*self.expressions) else { continue };
            let request = Request { object, table, elements, target: usize::try_from(object.target).unwrap_or(self.target) };
            found.extend(request.describe(sample, &evaluate, &self.cancel).await?);
        }
        Ok(found)
    }
}

/// The columns and expressions of an object. `None` if a sample cannot give one: it has no virtual columns, and no session for functions.
fn elements(object: &StatisticsObject, table: &TableDescriptor, expressions: &dyn TableExpressions) -> Option<Vec<Expr>> {
    let column = |id: &u32| {
        let ordinal = table.columns.iter().position(|column| column.id == *id && !column.is_virtual)?;
        Some(Expr::Column { ordinal, ty: table.columns[ordinal].ty })
    };
    let expression = |text: &String| expressions.statistics_expression(table, text).ok().filter(|expr| !crate::plan::walk::suspends(expr));
    let elements: Vec<Expr> = object.columns.iter().map(column).chain(object.expressions.iter().map(expression)).collect::<Option<_>>()?;
    (1..=ElementSet::BITS as usize).contains(&elements.len()).then_some(elements)
}

/// The number of different values that a column's option declares. A negative option is a share of the rows, and zero declares nothing.
fn declared_distinct(relation: &RelationDescriptor, column: &ColumnDescriptor, rows: f64) -> Option<u64> {
    let (_, value) = column.options.iter().find(|(name, _)| name == distinct_option(relation))?;
    let declared = value.parse::<f64>().ok().filter(|declared| *declared != 0.0)?;
    Some(if declared < 0.0 { -declared * rows } else { declared }.round().max(1.0) as u64)
}

/// Expressions that indexes have as keys, by the place of the column that stands for each.
fn computed(table: &TableDescriptor, expressions: &dyn TableExpressions, relation: &RelationDescriptor) -> Result<Vec<(usize, Expr)>> {
    if !table.columns.iter().any(|column| column.index_expression) {
        return Ok(vec![]);
    }
    let checks = expressions.row_checks(relation)?;
    let of_index = |(at, _): &&(usize, Expr)| table.columns.get(*at).is_some_and(|column| column.index_expression);
    Ok(checks.generated.iter().filter(of_index).cloned().collect())
}

/// Where the rows of a relation are: a partition's lie behind its number.
pub(super) fn spans(relation: &RelationDescriptor, table: &TableDescriptor) -> Result<Vec<Span>> {
    let prefix = index_prefix(table.storage_id, table.primary.id);
    if relation.within.is_empty() || table.primary.buckets.is_some() {
        return Ok(index_spans(table, &table.primary));
    }
    let mut numbers = relation.within.clone();
    numbers.sort_unstable();
    let span = |number: &i32| {
        let mut key = prefix.clone();
        value::encode_key(&Datum::Int4(*number), DataType::INT4, false, false, &mut key)?;
        Ok(Span::prefix(key))
    };
    numbers.iter().map(span).collect()
}
