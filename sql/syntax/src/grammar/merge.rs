//! MERGE.

use sqlparser::ast::{
    Merge, MergeAction, MergeClause, MergeClauseKind, MergeInsertExpr, MergeInsertKind, MergeUpdateExpr, MergeUpdateKind, OutputClause,
    Parens, TableFactor, Values,
};
use sqlparser::tokenizer::Token;

use super::ast_extensions::MergeOverriding;
use super::parser::Parser;
use crate::error::Result;

impl Parser<'_> {
    /// `MERGE INTO t USING s ON … WHEN [NOT] MATCHED [BY SOURCE | TARGET] [AND …] THEN … [RETURNING …]`
    pub(super) fn merge(&mut self) -> Result<Merge> {
        let merge_token = self.attached();
        self.at += 1;
        self.expect(&["into"])?;
        let table = self.target()?;
        self.expect(&["using"])?;
        let source = self.merge_source()?;
        self.expect(&["on"])?;
        let on = Box::new(self.expr()?);
        let mut clauses = Vec::new();
        while self.word() == "when" {
            clauses.push(self.merge_clause()?);
        }
        if clauses.is_empty() {
            return self.error();
        }
        let returning_token = self.attached_last();
        let output = self.returning()?.map(|select_items| OutputClause::Returning { returning_token, select_items });
        Ok(Merge { merge_token, optimizer_hints: Vec::new(), into: true, table, source, on, clauses, output })
    }

    fn merge_source(&mut self) -> Result<TableFactor> {
        let table = self.table_with_joins()?;
        if table.joins.is_empty() {
            return Ok(table.relation);
        }
        Ok(TableFactor::NestedJoin { table_with_joins: Box::new(table), alias: None })
    }

    fn merge_clause(&mut self) -> Result<MergeClause> {
        let when_token = self.attached();
        self.at += 1;
        let matched = !self.accept(&["not"]);
        self.expect(&["matched"])?;
        let clause_kind = if matched {
            MergeClauseKind::Matched
        } else if self.accept(&["by"]) {
            self.one_of(&[("source", MergeClauseKind::NotMatchedBySource), ("target", MergeClauseKind::NotMatched)])?
        } else {
            MergeClauseKind::NotMatched
        };
        let has_target = clause_kind != MergeClauseKind::NotMatched;
        let predicate = if self.accept(&["and"]) { Some(self.expr()?) } else { None };
        self.expect(&["then"])?;
        let action = match self.word() {
            "update" if has_target => {
                let update_token = self.attached();
                self.at += 1;
                self.expect(&["set"])?;
                let kind = MergeUpdateKind::Set(self.assignments()?);
                MergeAction::Update(MergeUpdateExpr { update_token, kind, update_predicate: None, delete_predicate: None })
            }
            "delete" if has_target => {
                let delete_token = self.attached();
                self.at += 1;
                MergeAction::Delete { delete_token }
            }
            "insert" if !has_target => MergeAction::Insert(self.merge_insert()?),
            "do" => {
                let do_token = self.attached();
                self.at += 1;
                let nothing_token = self.attached();
                self.expect(&["nothing"])?;
                MergeAction::DoNothing { do_token, nothing_token }
            }
            _ => return self.error(),
        };
        Ok(MergeClause { when_token, clause_kind, predicate, action })
    }

    /// `INSERT [(columns)] [OVERRIDING …] VALUES (…)`, `INSERT DEFAULT VALUES`
    fn merge_insert(&mut self) -> Result<MergeInsertExpr> {
        let insert_token = self.attached();
        self.at += 1;
        let columns = if self.is(&Token::LParen) { self.parens(Self::assigned_name)? } else { Vec::new() };
        let overriding = self.overriding()?;
        let kind_token = self.attached();
        let rows = if columns.is_empty() && overriding.is_none() && self.accept(&["default", "values"]) {
            Vec::new()
        } else {
            self.expect(&["values"])?;
            let opening_token = self.attached();
            let content = self.parens(Self::expr)?;
            vec![Parens { opening_token, content, closing_token: self.attached_last() }]
        };
        let kind = MergeInsertKind::Values(Values { explicit_row: false, value_keyword: false, rows });
        let mut insert = MergeInsertExpr { insert_token, columns, kind_token, kind, insert_predicate: None };
        if let Some(kind) = overriding {
            MergeOverriding { kind }.attach(&mut insert);
        }
        Ok(insert)
    }
}
