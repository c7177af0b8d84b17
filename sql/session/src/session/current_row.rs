//! `WHERE CURRENT OF cursor`: the row that a cursor stands on.
//!
//! A cursor over one table reads that table's primary key beside its own columns ([`with_row_key`]). UPDATE and DELETE are then planned with the key of the row
//! last fetched in the place of the cursor's name. If the transaction has changed that key since, it is the row's present key ([`KeyChanges`]).

use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::Session;
use super::api::Field;
use crate::error::{Result, SqlError, SqlState};
use crate::exec::dml::key_changes::{KeyChanges, Watch};
use crate::front::{Ast, Parsed, Statement};
use crate::grammar::ast_extensions::{ExprNode, ROW_KEY_COLUMN};
use crate::types::Datum;
use crate::value;

/// The key of the row that a cursor stands on.
#[derive(Clone, Debug, Default)]
pub struct RowKey {
    /// Columns of the cursor that its client sees; those of the key follow them.
    pub visible: usize,
    /// Its columns.
    fields: Vec<Field>,
    /// Its values, if the cursor stands on a row.
    current: Option<Vec<Datum>>,
    /// The cursor's transaction is over: its rows may be others by now.
    outlived: bool,
    /// Follows the keys of its table until then.
    watch: Option<Watch>,
}

impl RowKey {
    /// The current row of a cursor with these fields.
    pub fn new(fields: &[Field], changes: &mut KeyChanges) -> Self {
        let visible = fields.iter().take_while(|f| f.name != ROW_KEY_COLUMN).count();
        let watch = fields.get(visible).map(|field| changes.watch(field.table));
        RowKey { visible, fields: fields[visible..].to_vec(), current: None, outlived: false, watch }
    }

    /// The cursor lives on after its transaction.
    pub fn outlive(&mut self) {
        self.outlived = true;
    }

    /// The cursor stands on this row now, or on none.
    pub fn stands_on(&mut self, row: Option<&[Datum]>) {
        self.current = row.and_then(|row| row.get(self.visible..)).map(<[Datum]>::to_vec);
    }
}

/// The query with the primary key of its table as further columns; `None` if it reads anything but one table.
pub fn with_row_key(query: &Parsed) -> Option<Parsed> {
    let Statement::Query { ast: tree, as_of: None } = &query.statement else { return None };
    let ast::Statement::Query(outer) = &**tree else { return None };
    let ast::SetExpr::Select(select) = &*outer.body else { return None };
    let one_table = match &select.from[..] {
        [table] => table.joins.is_empty() && matches!(table.relation, ast::TableFactor::Table { args: None, .. }),
        _ => false,
    };
    let grouped = !matches!(&select.group_by, ast::GroupByExpr::Expressions(list, _) if list.is_empty()) || select.having.is_some();
    if !one_table || grouped || select.distinct.is_some() || outer.with.is_some() {
        return None;
    }
    let mut outer = outer.clone();
    if let ast::SetExpr::Select(select) = &mut *outer.body {
        select.projection.push(ast::SelectItem::UnnamedExpr(ExprNode::RowKey.into_expr(Span::empty())));
    }
    let statement = Statement::Query { ast: Ast::new(ast::Statement::Query(outer), query.depth), as_of: None };
    Some(Parsed { statement, ..query.clone() })
}

impl Session {
    /// The statement with the key of the row that the cursor of its `WHERE CURRENT OF` stands on. `None`: it has no such condition.
    pub(super) fn at_current_row(&self, parsed: &Parsed) -> Result<Option<Parsed>> {
        let Statement::Dml(tree) = &parsed.statement else { return Ok(None) };
        let selection = match &**tree {
            ast::Statement::Update(update) => &update.selection,
            ast::Statement::Delete(delete) => &delete.selection,
            _ => return Ok(None),
        };
        let Some(ExprNode::CurrentOf { cursor }) = selection.as_ref().and_then(ExprNode::of) else { return Ok(None) };
        // In a block a variable may stand for the cursor.
        let named = parsed.variables.as_ref().and_then(|variables| variables.cursor(&cursor.value));
        let condition = self.current_row(named.unwrap_or(&cursor.value))?;
        let mut copy: ast::Statement = (**tree).clone();
        if let ast::Statement::Update(ast::Update { selection, .. }) | ast::Statement::Delete(ast::Delete { selection, .. }) = &mut copy {
            *selection = Some(condition);
        }
        Ok(Some(Parsed { statement: Statement::Dml(Ast::new(copy, parsed.depth)), ..parsed.clone() }))
    }

    fn current_row(&self, name: &str) -> Result<ast::Expr> {
        let missing = || SqlError::new(SqlState::INVALID_CURSOR_NAME, format!("cursor \"{name}\" does not exist"));
        let key = self.portals.get(name).ok_or_else(missing)?.cursor.as_ref().map(|c| &c.key);
        let state = |message: String| SqlError::new(SqlState::INVALID_CURSOR_STATE, message);
        let Some(key) = key.filter(|k| !k.fields.is_empty()) else {
            return Err(state(format!("cursor \"{name}\" is not a simply updatable scan of a table")));
        };
        if key.outlived {
            return Err(state(format!("cursor \"{name}\" is held from a previous transaction")));
        }
        let Some(row) = &key.current else { return Err(state(format!("cursor \"{name}\" is not positioned on a row"))) };
        // A deleted row has no key, and the condition holds for no row.
        let row = self.txn.as_ref().zip(key.watch.as_ref()).and_then(|(txn, watch)| txn.key_changes.follow(watch, row)).unwrap_or_default();
        let texts: Vec<String> = row.iter().zip(&key.fields).map(|(d, f)| value::to_text(d, f.ty, value::neutral_session())).collect();
        let node = ExprNode::CurrentRow { cursor: name, table: key.fields[0].table, key: texts.iter().map(String::as_str).collect() };
        Ok(node.into_expr(Span::empty()))
    }
}
