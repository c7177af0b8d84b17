//! `old`, `new` and `merge_action()` in RETURNING.
//!
//! The two rows are in a scope outside that of the statement, so every table, alias and column of the statement hides them. A variable of the
//! surrounding routine hides them too: trigger functions have their own `old` and `new`.

use sqlparser::ast::{self, FunctionArguments, SelectItem};
use sqlparser::tokenizer::Span;

use super::Binder;
use super::query::Output;
use super::scope::{RelEntry, Scope, ScopeCol, idents};
use super::whole_row::Presence;
use crate::error::{Result, SqlState};
use crate::grammar::ast_extensions::{ReturnedRow, ReturningAliases};
use crate::plan::expr::Expr;
use crate::plan::logical::ColId;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The name of the column that `merge_action()` reads. No identifier can spell it.
const MERGE_ACTION: &str = "\u{1}merge_action";

/// One version of the changed row.
pub(super) enum Version<'e> {
    /// Every changed row has it.
    Always(&'e RelEntry),
    /// It exists where this boolean column is true.
    If(&'e RelEntry, ColId),
    /// No row has it. The entry gives the names and types.
    Never(&'e RelEntry),
}

/// What RETURNING can name besides the tables of the statement.
pub(super) struct Changed<'e> {
    pub old: Version<'e>,
    pub new: Version<'e>,
    /// The column with the name of the action, in MERGE.
    pub action: Option<ColId>,
}

/// `value` where `condition` holds, NULL elsewhere.
pub(super) fn only_if(condition: Expr, value: Expr) -> Expr {
    let ty = value.ty();
    Expr::Case { branches: vec![(condition, value)], otherwise: None, ty }
}

pub(super) fn truth(value: bool) -> Expr {
    Expr::Const { value: Datum::Bool(value), ty: DataType::BOOL }
}

/// Whether a call is `merge_action()`.
pub(super) fn is_merge_action(call: &ast::Function) -> bool {
    matches!(idents(&call.name)[..], [name] if name.quote_style.is_none() && name.value == "merge_action")
        && matches!(&call.args, FunctionArguments::List(list) if list.args.is_empty())
        && call.over.is_none()
        && call.filter.is_none()
}

impl Binder<'_> {
    /// Binds a RETURNING list in the scope on top.
    pub(super) fn returning_changed(&mut self, items: &[SelectItem], changed: Changed<'_>) -> Result<(Vec<(ColId, Expr)>, Output)> {
        let clause = items.first().and_then(ReturningAliases::of);
        let items = &items[usize::from(clause.is_some())..];
        let aliases = clause.map(|clause| clause.aliases).unwrap_or_default();
        self.check_returning_aliases(&aliases)?;
        let text: String = items.iter().map(SelectItem::to_string).collect();
        let mut entries = Vec::new();
        for (row, default, version) in [(ReturnedRow::Old, "old", changed.old), (ReturnedRow::New, "new", changed.new)] {
            let is_hidden = aliases.iter().any(|(_, alias)| alias.value == default)
                || self.variables.as_ref().is_some_and(|variables| variables.declares(default));
            let name = match aliases.iter().find(|alias| alias.0 == row) {
                Some((_, alias)) => alias.value.clone(),
                None if is_hidden || !text.contains(default) => continue,
                None => default.to_owned(),
            };
            entries.push(RelEntry { name, schema: None, ..self.version_entry(version) });
        }
        let star = changed.action.map(|id| ScopeCol { name: MERGE_ACTION.to_owned(), id }).into_iter().collect();
        let level = self.scopes.len().saturating_sub(1);
        self.scopes.insert(level, Scope { entries, star, ..Scope::default() });
        let result = self.returning(items);
        self.scopes.remove(level);
        result
    }

    fn check_returning_aliases(&self, aliases: &[(ReturnedRow, ast::Ident)]) -> Result<()> {
        for (at, (row, name)) in aliases.iter().enumerate() {
            if aliases[..at].iter().any(|before| before.0 == *row) {
                let word = if *row == ReturnedRow::Old { "OLD" } else { "NEW" };
                return self.fail(name.span, SqlState::SYNTAX_ERROR, format!("{word} cannot be specified multiple times"));
            }
            let is_table = self.scopes.last().is_some_and(|scope| scope.entries.iter().any(|entry| entry.name == name.value));
            if is_table || aliases[..at].iter().any(|before| before.1.value == name.value) {
                return self.fail(name.span, SqlState::DUPLICATE_ALIAS, format!("table name \"{}\" specified more than once", name.value));
            }
        }
        Ok(())
    }

    /// The columns of a version of the row. All of them are NULL where it does not exist, and so is the whole row.
    fn version_entry(&mut self, version: Version<'_>) -> RelEntry {
        let (original, exists) = match version {
            Version::Always(entry) => return entry.clone(),
            Version::If(entry, flag) => (entry, self.column_expr(flag)),
            Version::Never(entry) => (entry, truth(false)),
        };
        let optional = |binder: &mut Self, name: &str, value: Expr| {
            let id = binder.column_for(name, &value);
            binder.computed.insert(id, only_if(exists.clone(), value));
            id
        };
        let mut cols = Vec::with_capacity(original.cols.len());
        for col in &original.cols {
            let value = self.column_expr(col.id);
            let id = optional(self, &col.name, value);
            self.cols[id].origin = self.cols[col.id].origin;
            self.asked.stands_for(id, col.id);
            cols.push(ScopeCol { name: col.name.clone(), id });
        }
        if let (Some(first), Some(oid)) = (cols.first(), self.table_oid(original)) {
            let id = optional(self, "tableoid", oid);
            self.oids_of_heirs.insert(first.id, id);
        }
        let marker = self.column("?exists?", DataType::BOOL, NO_TYPMOD);
        self.computed.insert(marker, only_if(exists.clone(), truth(true)));
        let entry = RelEntry { cols, table: None, presence: Presence::MarkedBy(marker), ..original.clone() };
        self.add_optional_system_columns(&entry, original, &exists);
        entry
    }

    /// `merge_action()`
    pub(super) fn merge_action_call(&mut self, span: Span) -> Result<Expr> {
        match self.scopes.iter().flat_map(|scope| &scope.star).find(|col| col.name == MERGE_ACTION) {
            Some(col) => Ok(self.column_expr(col.id)),
            None => self.fail(span, SqlState::SYNTAX_ERROR, "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command"),
        }
    }
}
