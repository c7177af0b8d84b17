//! `WHERE CURRENT OF cursor`: the row that a cursor stands on.
//!
//! A cursor reads the primary keys of its tables beside its own columns ([`with_row_key`]). UPDATE and DELETE are then planned with the key of the row
//! last fetched in the place of the cursor's name. If the transaction has changed that key since, it is the row's present key ([`KeyChanges`]).
//!
//! At READ COMMITTED other transactions can delete a row that the cursor has not locked, and reuse its key. So the statement first locks the key and
//! reads its history ([`Session::lock_current_row`]).

use std::ops::Range;
use std::sync::Arc;

use meridian_txn::api::{Isolation, RowFate, View};
use sqlparser::ast;
use sqlparser::tokenizer::Span;

use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::key_changes::{KeyChanges, Watch, lock_fetched_row};
use crate::front::{Ast, Parsed, Statement};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::{ExprNode, ROW_KEY_COLUMN};
use crate::plan::bind::cursor_key::table_of_header;
use crate::plan::node::{Node, Plan};
use crate::plan::walk;
use crate::session::Session;
use crate::session::api::Field;
use crate::session::plan_cache::Planned;
use crate::session::run::Commit;
use crate::types::{DataType, Datum};
use crate::value;

/// The keys of the row that a cursor stands on.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowKey {
    /// Columns of the cursor that its client sees; those of the keys follow them.
    pub visible: usize,
    /// The types of the columns that follow.
    types: Vec<DataType>,
    tables: Vec<KeyedTable>,
    /// The values of those columns, if the cursor stands on a row.
    current: Option<Vec<Datum>>,
    /// The tables in which another transaction has deleted that row.
    deleted_in: Vec<Oid>,
    /// The cursor's snapshot. `None`: it locks the rows that it fetches.
    snapshot: Option<View>,
    /// The cursor's transaction is over: its rows may be others by now.
    outlived: bool,
}

/// A table whose key a cursor reads.
#[derive(Clone, Debug)]
struct KeyedTable {
    id: Oid,
    /// Where the key is among the hidden columns. The column before it has the `tableoid` of the row.
    key: Range<usize>,
    /// Follows the table's keys until the transaction ends.
    watch: Watch,
}

/// The row that a planned statement changes, which its cursor has not locked.
#[derive(Debug)]
pub(in crate::session) struct UnlockedRow {
    cursor: String,
    table: Arc<RelationDescriptor>,
    /// Its primary key in `snapshot`.
    key: Vec<Datum>,
    snapshot: View,
}

impl RowKey {
    /// The current row of a cursor with these fields.
    pub fn new(fields: &[Field], changes: &mut KeyChanges) -> Self {
        let visible = fields.iter().take_while(|f| !f.name.starts_with(ROW_KEY_COLUMN)).count();
        let hidden = &fields[visible..];
        let table = |(at, header): (usize, &Field)| {
            let id = table_of_header(&header.name)?;
            let length = hidden[at + 1..].iter().take_while(|f| f.name == ROW_KEY_COLUMN).count();
            Some(KeyedTable { id, key: at + 1..at + 1 + length, watch: changes.watch(id) })
        };
        let tables = hidden.iter().enumerate().filter_map(table).collect();
        RowKey { visible, types: hidden.iter().map(|f| f.ty).collect(), tables, ..RowKey::default() }
    }

    /// The cursor reads its rows in this snapshot, and does not lock them.
    pub(in crate::session) fn reads_in(&mut self, snapshot: View) {
        self.snapshot = Some(snapshot);
    }

    /// The cursor lives on after its transaction.
    pub fn outlive(&mut self) {
        self.outlived = true;
    }

    pub fn is_outlived(&self) -> bool {
        self.outlived
    }

    /// The cursor stands on this row now, or on none.
    pub(crate) fn stands_on(&mut self, row: Option<&[Datum]>) {
        self.current = row.and_then(|row| row.get(self.visible..)).map(<[Datum]>::to_vec);
        self.deleted_in.clear();
    }

    /// The one of the `targets` of a statement that has the current row, and the key that was fetched. `cursor` is for messages.
    fn fetched(&self, cursor: &str, targets: &[Arc<RelationDescriptor>]) -> Result<Option<(&KeyedTable, &[Datum])>> {
        let refuse = |reason: String| Err(SqlError::new(SqlState::INVALID_CURSOR_STATE, format!("cursor \"{cursor}\" {reason}")));
        if self.outlived {
            return refuse("is held from a previous transaction".into());
        }
        for target in targets {
            let name = &target.name;
            match self.tables.iter().filter(|table| table.id == target.id).count() {
                1 => {}
                0 if self.snapshot.is_some() => return refuse(format!("is not a simply updatable scan of table \"{name}\"")),
                0 => return refuse(format!("does not have a FOR UPDATE/SHARE reference to table \"{name}\"")),
                _ => return refuse(format!("has multiple FOR UPDATE/SHARE references to table \"{name}\"")),
            }
        }
        let Some(row) = &self.current else { return refuse("is not positioned on a row".into()) };
        let has_row = |table: &&KeyedTable| row[table.key.start - 1] == Datum::Oid(table.id) && !self.deleted_in.contains(&table.id);
        let table = self.tables.iter().filter(has_row).find(|table| targets.iter().any(|target| target.id == table.id));
        Ok(table.map(|table| (table, &row[table.key.clone()])))
    }
}

/// The query with the primary keys of its tables as further columns; `None` if it locks nothing and reads anything but one table.
pub(crate) fn with_row_key(query: &Parsed) -> Option<Parsed> {
    let Statement::Query { ast: tree, as_of: None } = &query.statement else { return None };
    let ast::Statement::Query(outer) = &**tree else { return None };
    let ast::SetExpr::Select(select) = &*outer.body else { return None };
    let one_table = match &select.from[..] {
        [table] => table.joins.is_empty() && matches!(table.relation, ast::TableFactor::Table { args: None, .. }),
        _ => false,
    };
    if select.distinct.is_some() || (outer.locks.is_empty() && !one_table) {
        return None;
    }
    let mut outer = outer.clone_tree();
    if let ast::SetExpr::Select(select) = &mut *outer.body {
        select.projection.push(ast::SelectItem::UnnamedExpr(ExprNode::RowKey.into_expr(Span::empty())));
    }
    let statement = Statement::Query { ast: Ast::new(ast::Statement::Query(outer), query.depth), as_of: None };
    Some(Parsed { statement, ..query.clone() })
}

/// The cursor that the `WHERE CURRENT OF` of a statement names.
pub(in crate::session) fn cursor_of(parsed: &Parsed) -> Option<&str> {
    let Statement::Dml(tree) = &parsed.statement else { return None };
    let selection = match &**tree {
        ast::Statement::Update(update) => &update.selection,
        ast::Statement::Delete(delete) => &delete.selection,
        _ => return None,
    };
    let ExprNode::CurrentOf { cursor } = ExprNode::of(selection.as_ref()?)? else { return None };
    // In a block a variable may stand for the cursor.
    let named = parsed.variables.as_ref().and_then(|variables| variables.cursor(&cursor.value));
    Some(named.unwrap_or(&cursor.value))
}

/// The statement with a key in the place of its `WHERE CURRENT OF`. An empty key is that of no row.
fn with_key(parsed: &Parsed, cursor: &str, table: Oid, key: &[String]) -> Parsed {
    let Statement::Dml(tree) = &parsed.statement else { return parsed.clone() };
    let mut copy: ast::Statement = (**tree).clone_tree();
    if let ast::Statement::Update(ast::Update { selection, .. }) | ast::Statement::Delete(ast::Delete { selection, .. }) = &mut copy {
        let key = key.iter().map(String::as_str).collect();
        *selection = Some(ExprNode::CurrentRow { cursor, table, key }.into_expr(Span::empty()));
    }
    Parsed { statement: Statement::Dml(Ast::new(copy, parsed.depth)), ..parsed.clone() }
}

/// The tables that UPDATE or DELETE changes, without those of its CTEs: its target, and the heirs of that.
fn changed_tables(plan: &Plan) -> Vec<Arc<RelationDescriptor>> {
    match &plan.node {
        Node::Update(update) => vec![update.table.clone()],
        Node::Delete(delete) => vec![delete.table.clone()],
        Node::With { body, .. } => changed_tables(body),
        _ => walk::inputs(plan).into_iter().flat_map(|(input, _)| changed_tables(input)).collect(),
    }
}

impl Session {
    /// Plans a statement for the row that `cursor` stands on.
    pub(in crate::session) async fn plan_at_current_row(
        &mut self,
        catalog: &Arc<CatalogSnapshot>,
        parsed: &Parsed,
        declared: &[Option<DataType>],
        cursor: &str,
    ) -> Result<Planned> {
        let role = Some(self.env.role);
        // Nearly always the cursor reads one table, which is the one that the statement changes. Errors are left to the general way.
        if let Some(table) = self.only_table_of(cursor, catalog)
            && let Ok(Some((placed, unlocked))) = self.at_current_row(parsed, cursor, vec![table.clone()])
            && let Ok(mut planned) = self.plan_anew(catalog, &placed, declared, role, &[]).await
            && matches!(&changed_tables(&planned.prepared.plan)[..], [changed] if changed.id == table.id)
        {
            (planned.unlocked_row, planned.prepared.cacheable) = (unlocked.map(Box::new), false);
            return Ok(planned);
        }
        // The plan for no row tells which tables the statement changes.
        let mut planned = self.plan_anew(catalog, &with_key(parsed, cursor, 0, &[]), declared, role, &[]).await?;
        if let Some((placed, unlocked)) = self.at_current_row(parsed, cursor, changed_tables(&planned.prepared.plan))? {
            planned = self.plan_anew(catalog, &placed, declared, role, &[]).await?;
            planned.unlocked_row = unlocked.map(Box::new);
        }
        planned.prepared.cacheable = false;
        Ok(planned)
    }

    /// The table of a cursor that reads only one, unless that has parents or heirs.
    fn only_table_of(&self, cursor: &str, catalog: &CatalogSnapshot) -> Option<Arc<RelationDescriptor>> {
        let [only] = &self.portals.get(cursor)?.cursor.as_ref()?.key.tables[..] else { return None };
        catalog.relations.get(&only.id).filter(|relation| relation.parents.is_empty() && relation.heirs.is_empty()).cloned()
    }

    /// The statement with the present key of the cursor's row, and that row if it must be locked first. `None`: the row is in none of the `targets`.
    fn at_current_row(
        &self,
        parsed: &Parsed,
        cursor: &str,
        targets: Vec<Arc<RelationDescriptor>>,
    ) -> Result<Option<(Parsed, Option<UnlockedRow>)>> {
        let missing = || SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{cursor}\" does not exist"));
        let Some(keys) = self.portals.get(cursor).ok_or_else(missing)?.cursor.as_ref().map(|state| &state.key) else {
            let name = targets.first().map_or("", |table| table.name.as_str());
            let message = format!("cursor \"{cursor}\" is not a simply updatable scan of table \"{name}\"");
            return Err(SqlError::new(SqlState::INVALID_CURSOR_STATE, message));
        };
        let (Some((table, fetched)), Some(txn)) = (keys.fetched(cursor, &targets)?, &self.txn) else { return Ok(None) };
        let Some(present) = txn.key_changes.follow(&table.watch, fetched) else { return Ok(None) };
        let text = |(value, ty): (&Datum, &DataType)| value::to_text(value, *ty, value::neutral_session());
        let texts: Vec<String> = present.iter().zip(&keys.types[table.key.clone()]).map(text).collect();
        let snapshot = keys.snapshot.filter(|_| txn.isolation == Isolation::ReadCommitted);
        let unlocked = snapshot.zip(targets.into_iter().find(|target| target.id == table.id));
        let unlocked = unlocked.map(|(snapshot, table)| UnlockedRow { cursor: cursor.into(), table, key: fetched.to_vec(), snapshot });
        Ok(Some((with_key(parsed, cursor, table.id, &texts), unlocked)))
    }

    /// Locks the row of a statement. `false`: another transaction has deleted it, and the statement must be planned again.
    ///
    /// # Errors
    /// `40001` if another transaction has given the row another key, which is not recorded.
    pub(in crate::session) async fn lock_current_row(&mut self, row: &UnlockedRow) -> Result<bool> {
        let (memory, spill) = (self.memory_budget(), self.spill_area());
        let fate = {
            let mut cx = self.exec_context(Arc::from([]), Commit::Later, memory, spill).await?;
            lock_fetched_row(&row.table, &row.key, row.snapshot, &mut cx).await?
        };
        match fate {
            RowFate::Present => Ok(true),
            RowFate::Deleted => {
                let cursor = self.portals.get_mut(&row.cursor).and_then(|portal| portal.cursor.as_mut());
                cursor.into_iter().for_each(|cursor| cursor.key.deleted_in.push(row.table.id));
                Ok(false)
            }
            RowFate::Moved => Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, "could not serialize access due to concurrent update")
                .detail(format!("Another transaction has changed the primary key of the row of cursor \"{}\".", row.cursor))
                .hint("Declare the cursor FOR UPDATE.")),
        }
    }
}
