//! `JSON_TABLE` in FROM, in PostgreSQL's layout: one column a line, every path written out and named.

use sqlparser::ast::{self, Expr};

use super::scope::ScopeColumn;
use super::sql_json::{JsonWriter, format_clause};
use super::{Printer, parse_type, string_constant, string_of, type_name, typing, unnest};
use crate::functions::quote_ident;
use crate::grammar::ast_extensions::json::{JsonForm, JsonNode, JsonQuotes, JsonWrapper, literal_text};
use crate::types::limits::deeper;
use crate::types::{DataType, NO_TYPMOD, parse_text, to_text};
use crate::value::neutral_session;

type Node<'e> = JsonNode<&'e Expr>;

/// The indentation of the arguments, and what each level of columns adds.
const INDENT: usize = 12;
const STEP: usize = 4;

fn line(indent: usize) -> String {
    format!("\n{}", " ".repeat(indent))
}

fn is_nested(column: &Node<'_>) -> bool {
    column.form == JsonForm::NestedPath
}

fn column_type(column: &Node<'_>) -> Option<DataType> {
    match &column.returning {
        Some(written) => parse_type(written).or_else(|| typing::own_type(&written.to_string())),
        None => Some(DataType::INT4),
    }
}

/// The result columns: those of each level come before those of the levels below it.
pub fn json_table_columns(node: &Node<'_>) -> Vec<ScopeColumn> {
    let own = node.columns.iter().filter(|column| !is_nested(column));
    let own = own.filter_map(|column| Some(ScopeColumn::new(&column.name.as_ref()?.value, column_type(column))));
    own.chain(node.columns.iter().filter(|column| is_nested(column)).flat_map(|nested| deeper(|| json_table_columns(nested)))).collect()
}

/// A constant path in its normal form.
fn normalized(path: &str) -> Option<String> {
    let path = parse_text(DataType::JSONPATH, NO_TYPMOD, path, neutral_session()).ok()?;
    Some(string_constant(&to_text(&path, DataType::JSONPATH, neutral_session())))
}

fn constant_path(path: &Expr) -> Option<String> {
    match unnest(path) {
        Expr::Cast { expr, .. } => normalized(&string_of(expr)?),
        other => normalized(literal_text(other)?),
    }
}

fn names_in(node: &Node<'_>, names: &mut Vec<String>) {
    names.extend(node.name.iter().map(|name| name.value.clone()));
    node.columns.iter().for_each(|column| deeper(|| names_in(column, names)));
}

struct TableWriter<'a> {
    writer: JsonWriter<'a>,
    /// The names of columns and paths so far.
    taken: Vec<String>,
}

impl TableWriter<'_> {
    fn named_path(&mut self, node: &Node<'_>, path: &Expr) -> Option<String> {
        let generated = || (0..).map(|number| format!("json_table_path_{number}")).find(|name| !self.taken.contains(name));
        let name = node.name.as_ref().map(|name| name.value.clone()).or_else(generated)?;
        self.taken.push(name.clone());
        Some(format!("{} AS {}", constant_path(path)?, quote_ident(&name)))
    }

    fn columns(&mut self, node: &Node<'_>, indent: usize) -> Option<String> {
        let own = node.columns.iter().filter(|column| !is_nested(column));
        let mut items: Vec<String> = own.map(|column| self.column(column)).collect::<Option<_>>()?;
        for nested in node.columns.iter().filter(|column| is_nested(column)) {
            let path = self.named_path(nested, nested.operands.first()?.value)?;
            items.push(format!("NESTED PATH {path}{}", deeper(|| self.columns(nested, indent + STEP))?));
        }
        let (outer, inner) = (line(indent), line(indent + STEP));
        Some(format!("{outer}COLUMNS ({inner}{}{outer})", items.join(&format!(",{inner}"))))
    }

    fn column(&self, column: &Node<'_>) -> Option<String> {
        let name = &column.name.as_ref()?.value;
        let Some(written) = &column.returning else { return Some(format!("{} FOR ORDINALITY", quote_ident(name))) };
        let path = match column.operands.first() {
            Some(path) => constant_path(path.value)?,
            None => {
                let mut member = "$.".to_owned();
                crate::types::json::write_string(&mut member, name);
                normalized(&member)?
            }
        };
        let head = format!("{} {}", quote_ident(name), type_name(written));
        if column.form == JsonForm::ExistsColumn {
            return Some(format!("{head} EXISTS PATH {path}{}", self.writer.options(column)));
        }
        let ty = column_type(column)?.base();
        let has_clauses = column.returning_format.is_some() || column.wrapper.is_some() || column.quotes.is_some();
        let is_query = has_clauses || matches!(ty, DataType::JSON | DataType::JSONB) || ty.is_array() || ty.is_composite();
        let mut column = column.clone();
        if is_query {
            column.wrapper = column.wrapper.or(Some(JsonWrapper::Without));
            column.quotes = column.quotes.or(Some(JsonQuotes::Keep));
        }
        let format = match column.returning_format {
            _ if is_query && ty.is_string() => " FORMAT JSON".to_owned(),
            _ if matches!(ty, DataType::JSON | DataType::JSONB) => String::new(),
            written => format_clause(written),
        };
        Some(format!("{head}{format} PATH {path}{}", self.writer.options(&column)))
    }
}

impl Printer<'_> {
    /// `None` if the call is no `JSON_TABLE`, or has a path that is no constant.
    pub fn json_table(&self, call: &ast::Function) -> Option<String> {
        let node = JsonNode::of_call(call).filter(|node| node.form == JsonForm::Table)?;
        let [document, path] = &node.operands[..] else { return None };
        let operand = |operand: &Expr, ty: Option<DataType>| self.whole_row(operand).unwrap_or_else(|| self.argument(operand, ty));
        let mut table = TableWriter { writer: JsonWriter { operand: &operand, order: String::new(), result: None }, taken: Vec::new() };
        names_in(&node, &mut table.taken);
        let path = table.named_path(&node, path.value)?;
        let mut text = format!("JSON_TABLE({}{}, {path}", line(INDENT), table.writer.formatted(document));
        if !node.passing.is_empty() {
            let passed = node
                .passing
                .iter()
                .map(|argument| format!("{}{} AS {}", line(INDENT + STEP), table.writer.formatted(argument), quote_ident(&argument.name)));
            text += &format!("{}PASSING{}", line(INDENT), passed.collect::<Vec<_>>().join(","));
        }
        let columns = table.columns(&node, INDENT)?;
        Some(format!("{text}{columns}{}{})", table.writer.options(&node), line(INDENT - STEP)))
    }
}
