//! The SQL/JSON functions in PostgreSQL's syntax.
//!
//! The defaults of clauses are written out or left out as PostgreSQL does it. A constructor gains its RETURNING clause only if the types
//! of all its operands are certain, because they decide between `json` and `jsonb`.

use sqlparser::ast::{self, Expr, FunctionArgumentClause, FunctionArguments, JsonKeyUniqueness, JsonPredicateType};

use super::{Binding, Printed, Printer, atom, parse_type, string_constant, string_of, type_name, unnest};
use crate::functions::quote_ident;
use crate::grammar::ast_extensions::json::{
    BehaviorKind, JsonBehavior, JsonEncoding, JsonForm, JsonFormat, JsonNode, JsonOperand, JsonQuotes, JsonWrapper, literal_text,
};
use crate::types::DataType;
use crate::types::limits::deeper;

type Node<'e> = JsonNode<&'e Expr>;

/// Writes what stands between the parentheses of a call.
pub(super) struct JsonWriter<'a> {
    /// Prints an operand, which may be an untyped literal of the given type.
    pub operand: &'a dyn Fn(&Expr, Option<DataType>) -> String,
    /// The keys of ORDER BY; empty if there are none.
    pub order: String,
    /// The type of the result, if it is certain.
    pub result: Option<DataType>,
}

/// The keys of ORDER BY in a call.
pub(super) fn sort_keys(call: &ast::Function) -> &[ast::OrderByExpr] {
    match &call.args {
        FunctionArguments::List(list) if let [FunctionArgumentClause::OrderBy(keys)] = &list.clauses[..] => keys,
        _ => &[],
    }
}

pub(super) fn format_clause(format: Option<JsonFormat>) -> String {
    match format.map(|format| format.encoding) {
        None => String::new(),
        Some(JsonEncoding::Default) => " FORMAT JSON".to_owned(),
        Some(encoding) => format!(" FORMAT JSON ENCODING {}", encoding.words()),
    }
}

fn name_clause(node: &Node<'_>) -> String {
    node.name.as_ref().map(|name| format!(" AS {}", quote_ident(&name.value))).unwrap_or_default()
}

impl JsonWriter<'_> {
    pub fn arguments(&self, node: &Node<'_>) -> String {
        use JsonForm as F;
        let mut text = match (node.form, &node.operands[..]) {
            (F::Object | F::ObjectAgg, all) => {
                let pair =
                    |pair: &[JsonOperand<&Expr>]| format!("{} : {}", self.untyped(pair[0].value, DataType::TEXT), self.formatted(&pair[1]));
                all.chunks_exact(2).map(pair).collect::<Vec<_>>().join(", ")
            }
            (F::Exists | F::Query | F::Value | F::Table, [document, path]) => {
                format!("{}, {}{}", self.formatted(document), self.path(path.value), name_clause(node))
            }
            (_, all) => all.iter().map(|operand| self.formatted(operand)).collect::<Vec<_>>().join(", "),
        };
        if !self.order.is_empty() {
            text += &format!(" ORDER BY {}", self.order);
        }
        match node.form {
            F::Object | F::ObjectAgg if node.skips_nulls() => text += " ABSENT ON NULL",
            F::Array | F::ArrayAgg if !node.skips_nulls() => text += " NULL ON NULL",
            _ => {}
        }
        text += if node.has_unique_keys { " WITH UNIQUE KEYS" } else { "" };
        for (at, argument) in node.passing.iter().enumerate() {
            text += &format!("{}{} AS {}", if at == 0 { " PASSING " } else { ", " }, self.formatted(argument), quote_ident(&argument.name));
        }
        let implied = self.result.filter(|_| !matches!(node.form, F::Parse | F::Scalar | F::Exists)).map(DataType::name);
        if let Some(ty) = node.returning.as_ref().map(type_name).or(implied) {
            text += &format!(" RETURNING {ty}{}", format_clause(node.returning_format));
        }
        text + &self.columns(node) + &self.options(node)
    }

    pub fn formatted(&self, operand: &JsonOperand<&Expr>) -> String {
        (self.operand)(operand.value, Some(DataType::TEXT)) + &format_clause(operand.format)
    }

    fn path(&self, path: &Expr) -> String {
        self.untyped(path, DataType::JSONPATH)
    }

    /// A path or a key. A constant stands without its type if that is the one that a literal takes here.
    fn untyped(&self, operand: &Expr, ty: DataType) -> String {
        let literal = match unnest(operand) {
            Expr::Cast { expr, data_type, .. } if parse_type(data_type) == Some(ty) => string_of(expr),
            other => literal_text(other).map(str::to_owned),
        };
        literal.map_or_else(|| (self.operand)(operand, None), |text| string_constant(&text))
    }

    /// The clauses from the wrapper on.
    pub fn options(&self, node: &Node<'_>) -> String {
        let is_query = node.form == JsonForm::Query;
        let wrapper = node.wrapper.or(is_query.then_some(JsonWrapper::Without)).map(|wrapper| format!(" {} WRAPPER", wrapper.words()));
        let quotes = node.quotes.or(is_query.then_some(JsonQuotes::Keep)).map(|quotes| format!(" {} QUOTES", quotes.words()));
        let default = match node.form {
            JsonForm::Exists | JsonForm::ExistsColumn => BehaviorKind::False,
            JsonForm::Table => BehaviorKind::EmptyArray,
            _ => BehaviorKind::Null,
        };
        let behavior = |behavior: &Option<JsonBehavior<&Expr>>, on: &str| {
            let behavior = behavior.as_ref().filter(|behavior| behavior.kind != default)?;
            let value = behavior.value.map(|value| format!(" {}", (self.operand)(value, node.returning.as_ref().and_then(parse_type))));
            Some(format!(" {}{} ON {on}", behavior.kind.words(), value.unwrap_or_default()))
        };
        [wrapper, quotes, behavior(&node.on_empty, "EMPTY"), behavior(&node.on_error, "ERROR")].into_iter().flatten().collect()
    }

    fn columns(&self, node: &Node<'_>) -> String {
        if node.columns.is_empty() {
            return String::new();
        }
        format!(" COLUMNS ({})", node.columns.iter().map(|column| deeper(|| self.column(column))).collect::<Vec<_>>().join(", "))
    }

    fn column(&self, column: &Node<'_>) -> String {
        let name = column.name.as_ref().map(|name| quote_ident(&name.value)).unwrap_or_default();
        let ty = column.returning.as_ref().map(type_name).unwrap_or_default();
        let path = column.operands.first().map(|path| format!(" PATH {}", self.path(path.value))).unwrap_or_default();
        match column.form {
            JsonForm::OrdinalityColumn => format!("{name} FOR ORDINALITY"),
            JsonForm::NestedPath => format!("NESTED{path}{}{}", name_clause(column), self.columns(column)),
            JsonForm::ExistsColumn => format!("{name} {ty} EXISTS{path}{}", self.options(column)),
            _ => format!("{name} {ty}{}{path}{}", format_clause(column.returning_format), self.options(column)),
        }
    }
}

impl Printer<'_> {
    pub(super) fn sql_json(&self, call: &ast::Function, node: &Node<'_>) -> Printed {
        let operand = |operand: &Expr, ty: Option<DataType>| self.whole_row(operand).unwrap_or_else(|| self.argument(operand, ty));
        let writer = JsonWriter { operand: &operand, order: self.order(sort_keys(call)), result: self.sql_json_type(node) };
        atom(format!("{}({}){}", node.form.words().to_uppercase(), writer.arguments(node), self.filter_and_window(call)))
    }

    /// The type of the result, if it is certain.
    pub(super) fn sql_json_type(&self, node: &Node<'_>) -> Option<DataType> {
        if let Some(written) = &node.returning {
            return parse_type(written);
        }
        match node.form {
            JsonForm::Parse | JsonForm::Scalar => Some(DataType::JSON),
            JsonForm::Serialize | JsonForm::Value => Some(DataType::TEXT),
            JsonForm::Exists => Some(DataType::BOOL),
            JsonForm::Query => Some(DataType::JSONB),
            _ => {
                let types: Vec<Option<DataType>> = node.operands.iter().map(|operand| self.operand_type(operand.value)).collect();
                if types.contains(&Some(DataType::JSONB)) {
                    Some(DataType::JSONB)
                } else {
                    (!types.contains(&None)).then_some(DataType::JSON)
                }
            }
        }
    }

    /// `IS [NOT] JSON`
    pub(super) fn json_test(
        &self,
        operand: &Expr,
        kind: Option<&JsonPredicateType>,
        uniqueness: Option<&JsonKeyUniqueness>,
        negated: bool,
    ) -> Printed {
        let kind = kind.filter(|kind| !matches!(kind, JsonPredicateType::Value)).map(|kind| format!(" {kind}")).unwrap_or_default();
        let keys = if matches!(uniqueness, Some(JsonKeyUniqueness::WithUniqueKeys)) { " WITH UNIQUE KEYS" } else { "" };
        let test = self.is(operand, &format!("JSON{kind}{keys}"));
        if !negated {
            return test;
        }
        Printed { text: format!("NOT {}", if self.pretty { test.text } else { super::wrapped(test) }), binding: Binding::Not }
    }
}
