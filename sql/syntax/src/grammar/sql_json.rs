//! The SQL/JSON functions of PostgreSQL 16 and 17, `JSON_TABLE` and `IS JSON`.
//!
//! Their names are not reserved. A call that no SQL/JSON function can be stays an ordinary call. One that has no clause may still mean a
//! user's function, which the binder decides.

use sqlparser::ast::{
    Expr, Function, FunctionArgumentClause, FunctionArguments, Ident, JsonKeyUniqueness, JsonPredicateType, Query, SelectItem, SetExpr,
    TableAlias, TableAliasColumnDef, TableFactor, TableWithJoins,
};
use sqlparser::tokenizer::{Span, Token};

use super::ast_extensions::json::{
    BehaviorKind, JsonBehavior, JsonEncoding, JsonForm, JsonFormat, JsonNode, JsonOperand, JsonQuotes, JsonWrapper, OnNull, literal_text,
};
use super::call::plain_call;
use super::names::object;
use super::parser::{Parser, keyword};
use super::query::{bare, empty_select};
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::CloneTree;

type Node = JsonNode<Expr>;

impl Parser<'_> {
    /// The SQL/JSON function whose call comes next, unless its arguments have a form that only ordinary calls have.
    pub(super) fn json_form(&self) -> Option<JsonForm> {
        let form = JsonForm::from_words(self.word()).filter(|form| !form.is_column() && *form != JsonForm::Table)?;
        if self.peek_at(1) != Some(&Token::LParen) {
            return None;
        }
        if self.begins_query_at(2) {
            return (form == JsonForm::Array).then_some(form);
        }
        let is_sorted = |n| self.word_at(n) == "order" && !matches!(form, JsonForm::ArrayAgg | JsonForm::Array);
        let is_named = |n| matches!(self.peek_at(n), Some(Token::RArrow | Token::Assignment)) || self.word_at(n) == "variadic";
        let has_prefix = matches!(self.word_at(2), "distinct" | "all") || self.peek_at(2) == Some(&Token::Mul);
        (!has_prefix && self.find_in_parens(2, |n| is_named(n) || is_sorted(n)).is_none()).then_some(form)
    }

    /// Whether `JSON_TABLE(… COLUMNS (…))` comes next.
    pub(super) fn sees_json_table(&self) -> bool {
        let is_columns = |n| {
            self.word_at(n) == "columns"
                && self.peek_at(n + 1) == Some(&Token::LParen)
                && !matches!(self.peek_at(n - 1), Some(Token::LParen | Token::Comma | Token::Period))
        };
        self.word() == "json_table" && self.peek_at(1) == Some(&Token::LParen) && self.find_in_parens(2, is_columns).is_some()
    }

    /// The first token from `start` on that passes `test` and is in no inner parentheses. The search ends at the closing parenthesis.
    fn find_in_parens(&self, start: usize, test: impl Fn(usize) -> bool) -> Option<usize> {
        let (mut n, mut depth) = (start, 0usize);
        loop {
            match self.peek_at(n)? {
                Token::LParen => depth += 1,
                Token::RParen => depth = depth.checked_sub(1)?,
                _ if depth == 0 && test(n) => return Some(n),
                _ => {}
            }
            n += 1;
        }
    }

    /// A call for which [`Self::json_form`] has answered `form`.
    pub(super) fn json_call(&mut self, form: JsonForm) -> Result<Expr> {
        let name = self.label()?;
        self.expect_token(&Token::LParen)?;
        let mut node = Node::new(form, name.span);
        if self.begins_query_at(0) {
            return self.nested(|p| p.json_array_of_query(None, name.span));
        }
        let has_pairs = self.nested(|p| p.json_operands(&mut node))?;
        if let (JsonForm::Array, [JsonOperand { value: Expr::Subquery(first), format: None, .. }]) = (form, &node.operands[..])
            && self.continues_query()
        {
            return self.nested(|p| p.json_array_of_query(Some(first.clone_tree()), name.span));
        }
        let count = node.operands.len();
        let is_plain = !has_pairs && self.is(&Token::RParen) && node.operands.iter().all(|operand| operand.format.is_none());
        let fits = form.takes(count) && (has_pairs || count == 0 || !matches!(form, JsonForm::Object | JsonForm::ObjectAgg));
        // `json(x)` is a cast in PostgreSQL 15.
        if is_plain && (!fits || form == JsonForm::Parse) {
            self.at += 1;
            return self.json_tail(plain_call(object(name), node.operands.into_iter().map(|operand| operand.value).collect()));
        }
        if !fits {
            return self.error();
        }
        let is_sorted = self.word() == "order" && (form == JsonForm::ArrayAgg || (form == JsonForm::Array && count > 0));
        let order = if is_sorted { Some(self.nested(Self::order_by)?) } else { None };
        self.nested(|p| p.json_clauses(&mut node))?;
        self.expect_token(&Token::RParen)?;
        // Without a clause, the binder would take the keys and values for the arguments of a user's function.
        if has_pairs {
            node.on_null.get_or_insert(OnNull::Null);
        }
        let mut call = node.into_call();
        if let FunctionArguments::List(list) = &mut call.args {
            list.clauses.extend(order.map(FunctionArgumentClause::OrderBy));
        }
        self.json_tail(Expr::Function(call))
    }

    /// What may follow the parentheses of any call.
    fn json_tail(&mut self, mut call: Expr) -> Result<Expr> {
        if let Expr::Function(call) = &mut call {
            self.aggregation(call)?;
        }
        self.indirection(call)
    }

    /// Reads the operands, and answers whether they are keys and values.
    fn json_operands(&mut self, node: &mut Node) -> Result<bool> {
        if self.is(&Token::RParen) || self.word() == "returning" {
            return Ok(false);
        }
        let mut has_pairs = false;
        loop {
            crate::cancel::check()?;
            let value = self.expr()?;
            let may_be_key = matches!(node.form, JsonForm::Object | JsonForm::ObjectAgg) && (has_pairs || node.operands.is_empty());
            if may_be_key && (self.accept_token(&Token::Colon) || self.accept(&["value"])) {
                has_pairs = true;
                node.operands.extend([JsonOperand::plain(value), self.json_operand()?]);
            } else if has_pairs {
                return self.error();
            } else {
                let is_path = matches!(node.form, JsonForm::Exists | JsonForm::Query | JsonForm::Value) && !node.operands.is_empty();
                let format = if is_path || node.form == JsonForm::Scalar { None } else { self.json_format()? };
                node.operands.push(JsonOperand { format, ..JsonOperand::plain(value) });
            }
            if (has_pairs && node.form == JsonForm::ObjectAgg) || !self.accept_token(&Token::Comma) {
                return Ok(has_pairs);
            }
        }
    }

    fn json_operand(&mut self) -> Result<JsonOperand<Expr>> {
        let value = self.expr()?;
        Ok(JsonOperand { format: self.json_format()?, ..JsonOperand::plain(value) })
    }

    fn json_format(&mut self) -> Result<Option<JsonFormat>> {
        let span = self.span();
        if !self.accept(&["format", "json"]) {
            return Ok(None);
        }
        if !self.accept(&["encoding"]) {
            return Ok(Some(JsonFormat { encoding: JsonEncoding::Default, span }));
        }
        let name = self.name()?;
        let Some(encoding) = JsonEncoding::from_words(&name.value.to_ascii_uppercase()) else {
            let error = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, format!("unrecognized JSON encoding: {}", name.value));
            return Err(self.source.at(error, name.span));
        };
        Ok(Some(JsonFormat { encoding, span }))
    }

    /// The clauses between the operands and the closing parenthesis.
    fn json_clauses(&mut self, node: &mut Node) -> Result<()> {
        use JsonForm as F;
        let form = node.form;
        if matches!(form, F::Object | F::ObjectAgg | F::Array | F::ArrayAgg) && matches!(self.word(), "null" | "absent") {
            node.on_null = Some(self.one_of(&[("null", OnNull::Null), ("absent", OnNull::Absent)])?);
            self.expect(&["on", "null"])?;
        }
        if matches!(form, F::Parse | F::Object | F::ObjectAgg) {
            node.has_unique_keys = self.json_uniqueness() == Some(JsonKeyUniqueness::WithUniqueKeys);
        }
        if matches!(form, F::Exists | F::Query | F::Value) {
            self.json_passing(node)?;
        }
        if !matches!(form, F::Parse | F::Scalar | F::Exists) {
            self.json_returning(node)?;
        }
        if form == F::Query {
            self.json_wrapper_and_quotes(node)?;
        }
        if matches!(form, F::Exists | F::Query | F::Value) {
            self.json_behaviors(node, form != F::Exists)?;
        }
        Ok(())
    }

    fn json_uniqueness(&mut self) -> Option<JsonKeyUniqueness> {
        let uniqueness = if self.accept(&["with", "unique"]) {
            JsonKeyUniqueness::WithUniqueKeys
        } else if self.accept(&["without", "unique"]) {
            JsonKeyUniqueness::WithoutUniqueKeys
        } else {
            return None;
        };
        self.accept(&["keys"]);
        Some(uniqueness)
    }

    fn json_passing(&mut self, node: &mut Node) -> Result<()> {
        if self.accept(&["passing"]) {
            node.passing = self.list(|p| {
                let operand = p.json_operand()?;
                p.expect(&["as"])?;
                Ok(JsonOperand { name: p.label()?.value, ..operand })
            })?;
        }
        Ok(())
    }

    fn json_returning(&mut self, node: &mut Node) -> Result<()> {
        if !self.accept(&["returning"]) {
            return Ok(());
        }
        if self.word() == "setof" {
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, "returning SETOF types is not supported in SQL/JSON functions"));
        }
        node.returning = Some(self.data_type()?);
        node.returning_format = self.json_format()?;
        Ok(())
    }

    fn json_wrapper_and_quotes(&mut self, node: &mut Node) -> Result<()> {
        if self.accept(&["without"]) {
            node.wrapper = Some(JsonWrapper::Without);
        } else if self.accept(&["with", "conditional"]) {
            node.wrapper = Some(JsonWrapper::Conditional);
        } else if self.accept(&["with", "unconditional"]) || self.accept(&["with"]) {
            node.wrapper = Some(JsonWrapper::Unconditional);
        }
        if node.wrapper.is_some() {
            self.accept(&["array"]);
            self.expect(&["wrapper"])?;
        }
        if matches!(self.word(), "keep" | "omit") {
            node.quotes = Some(self.one_of(&[("keep", JsonQuotes::Keep), ("omit", JsonQuotes::Omit)])?);
            self.expect(&["quotes"])?;
            if self.accept(&["on"]) {
                self.expect(&["scalar", "string"])?;
            }
        }
        Ok(())
    }

    /// `[… ON EMPTY] [… ON ERROR]`
    fn json_behaviors(&mut self, node: &mut Node, takes_on_empty: bool) -> Result<()> {
        while let Some(behavior) = self.json_behavior()? {
            self.expect(&["on"])?;
            if takes_on_empty && node.on_empty.is_none() && self.accept(&["empty"]) {
                node.on_empty = Some(behavior);
                continue;
            }
            self.expect(&["error"])?;
            node.on_error = Some(behavior);
            break;
        }
        Ok(())
    }

    fn json_behavior(&mut self) -> Result<Option<JsonBehavior<Expr>>> {
        let span = self.span();
        let kind = if self.accept(&["empty", "object"]) {
            BehaviorKind::EmptyObject
        } else if self.accept(&["empty", "array"]) || self.accept(&["empty"]) {
            BehaviorKind::EmptyArray
        } else if let Some(kind) = BehaviorKind::from_words(&self.word().to_ascii_uppercase()) {
            self.at += 1;
            kind
        } else {
            return Ok(None);
        };
        let value = if kind == BehaviorKind::Default { Some(self.expr()?) } else { None };
        Ok(Some(JsonBehavior { kind, value, span }))
    }

    /// The rest of `JSON_ARRAY(query …)`, as `(SELECT JSON_ARRAYAGG(q.a …) FROM (query) q (a))`. `first` is the query's first operand, if that
    /// has been read.
    fn json_array_of_query(&mut self, first: Option<Box<Query>>, span: Span) -> Result<Expr> {
        // The query would take FORMAT for an alias.
        let all = self.tokens;
        if let Some(n) = self.find_in_parens(0, |n| self.word_at(n) == "format" && self.word_at(n + 1) == "json") {
            self.tokens = &all[..self.at + n];
        }
        let query = match first {
            Some(first) => self.query_of(None, SetExpr::Query(first)),
            None => self.query(),
        };
        self.tokens = all;
        let (subquery, name) = (Box::new(query?), |text| keyword(text, Span::empty()));
        let mut node = Node { is_of_query: true, ..Node::new(JsonForm::ArrayAgg, span) };
        let value = Expr::CompoundIdentifier(vec![name("q"), name("a")]);
        node.operands.push(JsonOperand { format: self.json_format()?, ..JsonOperand::plain(value) });
        self.json_returning(&mut node)?;
        let mut select = empty_select(self);
        self.expect_token(&Token::RParen)?;
        let columns = vec![TableAliasColumnDef { name: name("a"), data_type: None }];
        let alias = Some(TableAlias { explicit: true, name: name("q"), columns, at: None });
        select.from =
            vec![TableWithJoins { relation: TableFactor::Derived { lateral: false, subquery, alias, sample: None }, joins: vec![] }];
        select.projection = vec![SelectItem::ExprWithAlias { expr: Expr::Function(node.into_call()), alias: name("json_array") }];
        Ok(Expr::Subquery(Box::new(bare(None, Box::new(SetExpr::Select(Box::new(select)))))))
    }

    /// `JSON_TABLE(…)`, which [`Self::sees_json_table`] has seen.
    pub(super) fn json_table(&mut self) -> Result<Function> {
        let mut node = Node::new(JsonForm::Table, self.span());
        self.at += 2;
        self.nested(|p| {
            node.operands.push(p.json_operand()?);
            p.expect_token(&Token::Comma)?;
            let (span, path) = (p.span(), p.expr()?);
            if literal_text(&path).is_none() {
                let message = "only string constants are supported in JSON_TABLE path specification";
                return Err(p.source.at(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message), span));
            }
            node.operands.push(JsonOperand::plain(path));
            node.name = p.json_path_name()?;
            p.json_passing(&mut node)?;
            node.columns = p.json_columns()?;
            p.json_behaviors(&mut node, false)
        })?;
        self.expect_token(&Token::RParen)?;
        Ok(node.into_call())
    }

    fn json_path_name(&mut self) -> Result<Option<Ident>> {
        if self.accept(&["as"]) { self.name().map(Some) } else { Ok(None) }
    }

    fn json_columns(&mut self) -> Result<Vec<Node>> {
        self.expect(&["columns"])?;
        self.parens(Self::json_column)
    }

    fn json_column(&mut self) -> Result<Node> {
        let mut node = Node::new(JsonForm::ValueColumn, self.span());
        let is_string_at = |n| self.peek_at(n).and_then(super::literals::text).is_some();
        if self.word() == "nested" && (is_string_at(1) || (self.word_at(1) == "path" && is_string_at(2))) {
            self.at += 1;
            self.accept(&["path"]);
            node.operands.push(self.json_column_path()?);
            return Ok(Node { form: JsonForm::NestedPath, name: self.json_path_name()?, columns: self.json_columns()?, ..node });
        }
        node.name = Some(self.name()?);
        if self.accept(&["for", "ordinality"]) {
            return Ok(Node { form: JsonForm::OrdinalityColumn, ..node });
        }
        node.returning = Some(self.data_type()?);
        if self.accept(&["exists"]) {
            node.form = JsonForm::ExistsColumn;
        } else {
            node.returning_format = self.json_format()?;
        }
        if self.accept(&["path"]) {
            node.operands.push(self.json_column_path()?);
        }
        let has_value = node.form == JsonForm::ValueColumn;
        if has_value {
            self.json_wrapper_and_quotes(&mut node)?;
        }
        self.json_behaviors(&mut node, has_value)?;
        Ok(node)
    }

    fn json_column_path(&mut self) -> Result<JsonOperand<Expr>> {
        if self.at_string() { self.primary().map(JsonOperand::plain) } else { self.error() }
    }

    /// The rest of `IS [NOT] JSON`, from that word on.
    pub(super) fn is_json(&mut self, expr: Box<Expr>, negated: bool) -> Expr {
        self.at += 1;
        let kind = match self.word() {
            "value" => Some(JsonPredicateType::Value),
            "scalar" => Some(JsonPredicateType::Scalar),
            "array" => Some(JsonPredicateType::Array),
            "object" => Some(JsonPredicateType::Object),
            _ => None,
        };
        self.at += usize::from(kind.is_some());
        Expr::IsJson { expr, kind, unique_keys: self.json_uniqueness(), negated }
    }
}
