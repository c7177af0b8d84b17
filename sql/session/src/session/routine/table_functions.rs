//! `crosstab` and `connectby` of the extension `tablefunc`, and `ts_stat`. They run queries that are given as text, so they are called like stable
//! functions of users.
//!
//! Values pass through their text form: keys are compared as texts, and results are read as the types of the column definition list.

use rustc_hash::FxHashMap;

use super::super::Session;
use super::super::block::{BlockHost, on_enough_stack};
use super::check_depth;
use crate::catalog::routine::Routine;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::RowBatch;
use crate::exec::routine::Returned;
use crate::exec::spill::RowStore;
use crate::functions::{FunctionDef, quote_literal};
use crate::plan::routine::Callee;
use crate::procedural::Host;
use crate::procedural::code::Code;
use crate::procedural::frame::Typed;
use crate::procedural::host::Rows;
use crate::types::{DataType, Datum, Record};

/// The texts of a row's values; `None` is NULL.
type TextRow = Vec<Option<String>>;

impl Session {
    pub(super) async fn call_table_function(&mut self, function: &FunctionDef, callee: &Callee, args: &[Datum]) -> Result<Returned> {
        let results = self.set_store();
        if args.iter().any(Datum::is_null) {
            return Ok(Returned::Set(Box::new(results)));
        }
        check_depth(self.env.routines.depth)?;
        let outside = self.enter_routine(&Routine::of_built_in(function)).await?;
        let (mut notices, retries) = (std::mem::take(&mut self.env.routines.notices), self.env.routines.retries_outside);
        let host = BlockHost::new(self, &mut notices, vec![], &Code::default(), false, retries);
        let outcome = on_enough_stack(|| TableFunction { host, columns: &callee.columns, results }.run(function.name, args)).await;
        notices.append(std::mem::take(&mut self.env.routines.notices));
        self.env.routines.notices = notices;
        self.leave_routine(outside);
        outcome
    }
}

/// A call in progress.
struct TableFunction<'a> {
    host: BlockHost<'a>,
    /// Name, type and modifier of each column of the result.
    columns: &'a [(String, DataType, i32)],
    results: RowStore,
}

/// The arguments of `connectby`. All but `start` and `separator` are pieces of SQL.
struct Hierarchy<'a> {
    relation: &'a str,
    key: &'a str,
    parent: &'a str,
    order: Option<&'a str>,
    start: &'a str,
    /// 0 or less: no limit.
    depth_max: i64,
    separator: Option<&'a str>,
}

impl<'a> Hierarchy<'a> {
    fn of(args: &'a [Datum]) -> Option<Self> {
        let text = |at: usize| args.get(at).and_then(Datum::as_str);
        let depth = args.iter().position(|arg| matches!(arg, Datum::Int4(_)))?;
        Some(Hierarchy {
            relation: text(0)?,
            key: text(1)?,
            parent: text(2)?,
            order: text(3).filter(|_| depth == 5),
            start: text(depth.checked_sub(1)?)?,
            depth_max: args[depth].as_i64()?,
            separator: text(depth + 1),
        })
    }

    fn children_query(&self, of: &str) -> String {
        let Hierarchy { relation, key, parent, .. } = self;
        let (of, order) = (quote_literal(of), self.order.map(|order| format!(" ORDER BY {order}")).unwrap_or_default());
        format!("SELECT {key}, {parent} FROM {relation} WHERE {parent} = {of} AND {key} IS NOT NULL AND {key} <> {parent}{order}")
    }
}

/// The bytes by which PostgreSQL tells categories apart.
fn category_key(category: &str) -> &[u8] {
    const BYTES_MAX: usize = 62;
    &category.as_bytes()[..category.len().min(BYTES_MAX)]
}

fn invalid_source() -> SqlError {
    SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "invalid source data SQL statement")
        .detail("The query needs a column each for the row name, the category and the value.")
}

fn invalid_result(code: SqlState, detail: impl Into<String>) -> SqlError {
    SqlError::new(code, "invalid return type").detail(detail)
}

fn invalid_categories() -> SqlError {
    SqlError::new(SqlState::SYNTAX_ERROR, "provided \"categories\" SQL must return 1 column of at least one row")
}

impl TableFunction<'_> {
    async fn run(mut self, name: &str, args: &[Datum]) -> Result<Returned> {
        let unexpected = || SqlError::internal(format!("unexpected arguments of {name}"));
        match args {
            _ if name == "connectby" => self.connect(&Hierarchy::of(args).ok_or_else(unexpected)?).await?,
            [Datum::Text(source), rest @ ..] if name == "ts_stat" => {
                self.count_lexemes(source, rest.first().and_then(Datum::as_str)).await?
            }
            [Datum::Text(source), Datum::Text(categories)] => self.pivot_by_category(source, categories).await?,
            [Datum::Text(source), ..] => self.pivot_by_position(source).await?,
            _ => return Err(unexpected()),
        }
        Ok(Returned::Set(Box::new(self.results)))
    }

    async fn next_row(&mut self, rows: &mut Rows) -> Result<Option<TextRow>> {
        self.host.go_on().await?;
        let Some(row) = rows.next_row()? else { return Ok(None) };
        let values = row.into_iter().zip(rows.columns.iter()).map(|(value, field)| Typed::new(value, field.ty));
        Ok(Some(values.map(|typed| (!typed.value.is_null()).then(|| self.host.text(&typed))).collect()))
    }

    /// Adds a row to the result. It is cut, or padded with NULLs, to the width of the result.
    fn emit(&mut self, mut row: TextRow) -> Result<()> {
        row.resize(self.columns.len(), None);
        let mut values = Vec::with_capacity(row.len());
        for (text, (_, ty, typmod)) in row.into_iter().zip(self.columns) {
            values.push(self.host.convert(Typed::new(text.map_or(Datum::Null, Datum::text), DataType::UNKNOWN), *ty, *typmod)?);
        }
        let record = Record::anonymous(values, self.columns.iter().map(|column| column.1), None);
        self.results.push(RowBatch::of_row(&[Datum::Record(record)]))
    }

    fn has_type(&self, column: usize, ty: DataType) -> bool {
        self.columns.get(column).is_some_and(|column| column.1.base() == ty.base())
    }

    /// `ts_stat`: the documents and the occurrences of each lexeme. A query does the counting, so that it can spill.
    async fn count_lexemes(&mut self, source: &str, weights: Option<&str>) -> Result<()> {
        let documents = format!("({}\n) AS documents", source.trim_end().trim_end_matches(';'));
        let shape = self.host.rows_of_text(&format!("SELECT * FROM {documents} LIMIT 0"), &[]).await?;
        if !matches!(&shape.columns[..], [only] if only.ty.base() == DataType::TSVECTOR) {
            return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "ts_stat query must return one tsvector column"));
        }
        let letters: Vec<String> = weights.unwrap_or_default().chars().filter(|c| "abcdABCD".contains(*c)).map(String::from).collect();
        let counted = match letters.join(",") {
            list if list.is_empty() => "vector".to_owned(),
            list => format!("pg_catalog.ts_filter(vector, '{{{list}}}')"),
        };
        let query = format!(
            "SELECT lexeme, pg_catalog.count(*), pg_catalog.sum(COALESCE(pg_catalog.cardinality(positions), 1)) \
             FROM {documents} (vector), pg_catalog.unnest({counted}) GROUP BY lexeme ORDER BY lexeme COLLATE \"C\" DESC"
        );
        let mut rows = self.host.rows_of_text(&query, &[]).await?;
        while let Some(row) = self.next_row(&mut rows).await? {
            self.emit(row)?;
        }
        Ok(())
    }

    /// `crosstab(source)`: consecutive rows of one name become one row, whose columns are filled from the left.
    async fn pivot_by_position(&mut self, source: &str) -> Result<()> {
        let mut rows = self.host.rows_of_text(source, &[]).await?;
        let Some(first) = self.next_row(&mut rows).await? else { return Ok(()) };
        let [name, _, value] = &rows.columns[..] else { return Err(invalid_source()) };
        if self.columns.len() >= 2 && !self.has_type(0, name.ty) {
            return Err(invalid_result(SqlState::DATATYPE_MISMATCH, "The first column must have the type of the row names."));
        }
        if self.columns.len() < 2 || !(1..self.columns.len()).all(|column| self.has_type(column, value.ty)) {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "return and sql tuple descriptions are incompatible"));
        }
        let mut pivoted = vec![first[0].clone(), first[2].clone()];
        while let Some(mut row) = self.next_row(&mut rows).await? {
            if row[0] != pivoted[0] {
                self.emit(std::mem::replace(&mut pivoted, vec![row[0].take()]))?;
            }
            if pivoted.len() < self.columns.len() {
                pivoted.push(row[2].take());
            }
        }
        self.emit(pivoted)
    }

    /// The position of each category, and their number. Those that the result cannot have columns for are only counted.
    async fn categories(&mut self, query: &str) -> Result<(FxHashMap<Vec<u8>, usize>, usize)> {
        let mut rows = self.host.rows_of_text(query, &[]).await?;
        let (mut positions, mut count) = (FxHashMap::default(), 0);
        while let Some(row) = self.next_row(&mut rows).await? {
            let Ok([category]) = <[Option<String>; 1]>::try_from(row) else { return Err(invalid_categories()) };
            let is_null = || SqlError::new(SqlState::SYNTAX_ERROR, "provided \"categories\" SQL must not return NULL values");
            let category = category.ok_or_else(is_null)?;
            if count <= self.columns.len() && positions.insert(category_key(&category).to_vec(), count).is_some() {
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, "duplicate category name"));
            }
            count += 1;
        }
        Ok((positions, count))
    }

    /// `crosstab(source, categories)`: each value goes to the column of its category. Further columns come from the first row of a name.
    async fn pivot_by_category(&mut self, source: &str, categories: &str) -> Result<()> {
        let width = self.columns.len();
        if width < 2 {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "query-specified return tuple and crosstab function are not compatible"));
        }
        let (positions, count) = self.categories(categories).await?;
        let mut rows = self.host.rows_of_text(source, &[]).await?;
        let mut next = self.next_row(&mut rows).await?;
        let leading = rows.columns.len().saturating_sub(2);
        match next {
            None => return Ok(()),
            _ if count == 0 => return Err(invalid_categories()),
            _ if leading == 0 => return Err(invalid_source()),
            _ if leading + count == width => {}
            _ => return Err(invalid_result(SqlState::SYNTAX_ERROR, format!("The result has {} columns, not {width}.", leading + count))),
        }
        let mut pivoted = TextRow::new();
        while let Some(mut row) = next {
            if !pivoted.is_empty() && row[0] != pivoted[0] {
                self.emit(std::mem::take(&mut pivoted))?;
            }
            if pivoted.is_empty() {
                pivoted.extend_from_slice(&row[..leading]);
                pivoted.resize(width, None);
            }
            if let Some(position) = row[leading].as_ref().and_then(|category| positions.get(category_key(category))).copied() {
                pivoted[leading + position] = row[leading + 1].take();
            }
            next = self.next_row(&mut rows).await?;
        }
        self.emit(pivoted)
    }

    /// The result of `connectby` has the key, the parent's key and the level, then the branch and the row number if the call asks for them.
    fn check_hierarchy_columns(&self, tree: &Hierarchy<'_>) -> Result<()> {
        let width = 3 + usize::from(tree.separator.is_some()) + usize::from(tree.order.is_some());
        let mismatch = |detail: &str| Err(invalid_result(SqlState::DATATYPE_MISMATCH, detail));
        if self.columns.len() != width {
            return mismatch(&format!("The result has {width} columns."));
        }
        if !self.has_type(1, self.columns[0].1) {
            return mismatch("The key and the parent's key must have one type.");
        }
        if !self.has_type(2, DataType::INT4) {
            return mismatch("The level must be of type integer.");
        }
        if tree.separator.is_some() && !self.has_type(3, DataType::TEXT) {
            return mismatch("The branch must be of type text.");
        }
        if tree.order.is_some() && !self.has_type(width - 1, DataType::INT4) {
            let place = if width == 4 { "fourth" } else { "fifth" };
            let message = format!("query-specified return tuple not valid for Connectby: {place} column must be type integer");
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(())
    }

    fn emit_node(&mut self, tree: &Hierarchy<'_>, mut keys: TextRow, level: usize, branch: &str) -> Result<()> {
        keys.push(Some(level.to_string()));
        keys.extend(tree.separator.map(|_| Some(branch.to_owned())));
        keys.push(Some((self.results.rows() + 1).to_string()));
        self.emit(keys)
    }

    /// `connectby`: walks the tree depth first, with one query for the children of each row.
    async fn connect(&mut self, tree: &Hierarchy<'_>) -> Result<()> {
        self.check_hierarchy_columns(tree)?;
        let (separator, mut branch) = (tree.separator.unwrap_or("~"), tree.start.to_owned());
        self.emit_node(tree, vec![Some(branch.clone()), None], 0, &branch)?;
        // For each level, the rows that are left and the length of their parent's branch.
        let mut levels = vec![(self.host.rows_of_text(&tree.children_query(tree.start), &[]).await?, branch.len())];
        while let Some((rows, length)) = levels.last_mut() {
            let Some(row) = self.next_row(rows).await? else {
                levels.pop();
                continue;
            };
            if row.len() != 2 || !rows.columns.iter().enumerate().all(|(column, field)| self.has_type(column, field.ty)) {
                return Err(invalid_result(SqlState::DATATYPE_MISMATCH, "The first two columns must have the types of the keys."));
            }
            let key = row[0].clone().unwrap_or_default();
            branch.truncate(*length);
            branch.push_str(separator);
            if format!("{separator}{branch}").contains(&format!("{separator}{key}{separator}")) {
                return Err(SqlError::new(SqlState::INVALID_RECURSION, "infinite recursion detected"));
            }
            branch.push_str(&key);
            self.emit_node(tree, row, levels.len(), &branch)?;
            if tree.depth_max <= 0 || tree.depth_max > levels.len() as i64 {
                levels.push((self.host.rows_of_text(&tree.children_query(&key), &[]).await?, branch.len()));
            }
        }
        Ok(())
    }
}
