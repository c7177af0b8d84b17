//! Stored expression text as PostgreSQL prints it.
//!
//! Descriptors keep expressions as SQL. Clients expect what PostgreSQL's `ruleutils.c` makes of them: operators in parentheses (fewer in the "pretty"
//! form), untyped literals with the type they took (`'new'::text`), `IN` as `= ANY (ARRAY[…])`, `BETWEEN` as two comparisons, `LIKE` as `~~`. The types
//! of columns are known, those of functions nearly always. An expression that this module does not know is printed as it is written.
//!
//! Dumps restore this text. So it gains a cast only where the types that decide it are certain (`typing`).

mod access;
mod in_list;
pub mod json_table;
pub mod scope;
mod sql_json;
pub mod standard;
mod syntax_forms;
mod typing;

use std::cell::Cell;

use sqlparser::ast::{self, BinaryOperator, Expr, UnaryOperator, Value, VisitMut};

use crate::catalog::descriptor::{ColumnDescriptor, TableDescriptor};
use crate::catalog::extension;
use crate::catalog::pinned::named::name_relations;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::references;
use crate::functions::quote_ident;
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::JsonNode;
use crate::grammar::ast_extensions::{ExprNode, FrameEnd};
use crate::types::release::Release;
use crate::types::{DataType, Datum, NO_TYPMOD, format_type, format_typed, parse_text, to_text};
use crate::value::neutral_session;
use scope::Scope;
use typing::{is_null, is_untyped, signed_number};

/// A string as `ruleutils.c` prints it: a backslash is an ordinary character, as under `standard_conforming_strings`.
pub fn string_constant(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// What an expression is printed with.
pub struct Printer<'a> {
    /// Columns it may name.
    pub columns: &'a [ColumnDescriptor],
    /// As few parentheses as can be.
    pub pretty: bool,
    /// How `regclass` literals print; gives the text back if it knows nothing better.
    pub relation: &'a dyn Fn(&str) -> String,
    /// In a query: its tables, instead of `columns`.
    pub scope: Option<&'a Scope<'a>>,
    /// Prints queries within the expression.
    pub queries: Option<&'a dyn Queries>,
    /// Outside of a query: what those within the expression may refer to.
    pub around: Option<&'a Scope<'a>>,
    /// Something came that this module prints as it is written, which PostgreSQL may not.
    pub unsure: Cell<bool>,
}

impl<'a> Printer<'a> {
    /// For what is no part of a query.
    pub fn new(columns: &'a [ColumnDescriptor], pretty: bool, relation: &'a dyn Fn(&str) -> String) -> Self {
        Printer { columns, pretty, relation, scope: None, queries: None, around: None, unsure: Cell::new(false) }
    }

    fn objects(&self) -> Option<&'a dyn Objects> {
        self.queries?.objects()
    }
}

/// Prints queries that stand in expressions.
pub trait Queries {
    /// The query, in sight of `outer`; `None` if it has something that is not known.
    fn inner(&self, query: &ast::Query, outer: &Scope<'_>) -> Option<String>;

    /// Names the objects that pinned text refers to by id, in queries and in the expression around them.
    fn objects(&self) -> Option<&dyn Objects> {
        None
    }
}

/// The catalog, as the session sees it for which a definition is printed.
pub trait Objects {
    /// The descriptors.
    fn catalog(&self) -> &CatalogSnapshot;
    /// Whether a schema of the search path has a user's routine of this name.
    fn has_routine_named(&self, name: &str) -> bool;
    /// The text of a value that depends on the session: on its search path, time zone or output styles.
    fn object_text(&self, value: &Datum, ty: DataType) -> String;
}

/// The parts of a column's name, if the expression is one.
pub fn column_parts(expr: &Expr) -> Option<&[ast::Ident]> {
    match unnest(expr) {
        Expr::Identifier(name) => Some(std::slice::from_ref(name)),
        Expr::CompoundIdentifier(parts) => Some(parts),
        _ => None,
    }
}

/// The column's name, if the expression is one.
pub(crate) fn is_plain_column(expr: &Expr) -> Option<&str> {
    Some(&column_parts(expr)?.last()?.value)
}

/// How tightly an expression binds; operands that bind less tightly get parentheses in the pretty form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Binding {
    /// `= ANY (…)`, which is put into parentheses beside anything.
    Any,
    Or,
    And,
    Not,
    Is,
    Comparison,
    Other,
    Sum,
    Product,
    Unary,
    Atom,
}

/// Text, and how tightly it binds.
struct Printed {
    text: String,
    binding: Binding,
}

fn atom(text: impl Into<String>) -> Printed {
    Printed { text: text.into(), binding: Binding::Atom }
}

impl Printer<'_> {
    /// An expression. Outer parentheses are PostgreSQL's too: `(price > 0)`.
    pub fn expression(&self, text: &str) -> String {
        match crate::front::parse_expression(text) {
            Ok((_, mut expr)) => {
                self.show(&mut expr);
                self.whole(&expr, None)
            }
            Err(_) => text.to_owned(),
        }
    }

    fn show(&self, expr: &mut Expr) {
        match self.objects() {
            Some(objects) => references::show_with(expr, &|value, ty| objects.object_text(value, ty)),
            None => references::show(expr),
        }
    }

    /// A key of an index: in parentheses unless it is a function call or, with a collation, a column.
    pub fn key(&self, text: &str) -> String {
        let printed = self.expression(text);
        let kept = |expr: Expr| match &expr {
            Expr::Cast { expr: inner, data_type, .. } if self.is_redundant_cast(inner, data_type) => unnest(inner).clone_tree(),
            _ => expr,
        };
        match crate::front::parse_expression(text).map(|(source, expr)| (source, kept(expr))) {
            Ok((_, Expr::Position { .. } | Expr::Substring { .. } | Expr::Overlay { .. } | Expr::Trim { .. })) => printed,
            Ok((_, Expr::Function(_))) if !text.starts_with("\"@using\"(") => printed,
            Ok((_, Expr::Collate { mut expr, collation })) => match is_plain_column(&expr) {
                Some(column) => format!("{} COLLATE {}", quote_ident(column), collation_name(&collation)),
                None => {
                    self.show(&mut expr);
                    format!("({}) COLLATE {}", self.whole(&expr, None), collation_name(&collation))
                }
            },
            _ => format!("({printed})"),
        }
    }

    /// A column's default: an untyped literal has the column's type.
    pub fn default(&self, text: &str, column: &ColumnDescriptor) -> String {
        match crate::front::parse_expression(text) {
            Ok((_, mut expr)) => {
                self.show(&mut expr);
                self.whole(&expr, Some(if is_null(&expr) { column.ty.base() } else { column.ty }))
            }
            Err(_) => text.to_owned(),
        }
    }

    /// The name of a type as PostgreSQL prints it.
    pub fn type_text(ty: &ast::DataType) -> String {
        type_name(ty)
    }

    /// An expression that stands alone.
    pub fn whole(&self, expr: &Expr, expected: Option<DataType>) -> String {
        let printed = self.print(expr, expected);
        if self.pretty { printed.text } else { wrapped(printed) }
    }

    /// An operand: in parentheses unless it needs none.
    fn operand(&self, expr: &Expr, expected: Option<DataType>, around: Binding) -> String {
        let printed = self.print(expr, expected);
        if self.pretty && printed.binding > around { printed.text } else { wrapped(printed) }
    }

    /// An argument, where a comma or bracket ends it.
    fn argument(&self, expr: &Expr, expected: Option<DataType>) -> String {
        let printed = self.print(expr, expected);
        if self.pretty { printed.text } else { wrapped(printed) }
    }

    fn print(&self, expr: &Expr, expected: Option<DataType>) -> Printed {
        match expr {
            Expr::Nested(inner) => self.print(inner, expected),
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => {
                let parts = column_parts(expr).unwrap_or_default();
                // A column around a subquery may be out of its sight: then the name means the whole row of a relation.
                let may_be_row = |scope: &Scope<'_>| matches!(parts, [name] if scope.relation(&name.value).is_some()) && !scope.owns(parts);
                match self.scope.map(|scope| scope.find(parts).filter(|_| !may_be_row(scope))) {
                    Some(Some((_, column))) if Release::is_18() && self.scope.is_some_and(Scope::has_one_relation) => {
                        atom(quote_ident(&column.shown))
                    }
                    Some(Some((Some(table), column))) => atom(format!("{}.{}", quote_ident(table), quote_ident(&column.shown))),
                    Some(Some((None, column))) => atom(quote_ident(&column.shown)),
                    Some(None) => self.as_written(expr),
                    None => match self.around.and_then(|around| around.find(parts)) {
                        Some((_, column)) => atom(quote_ident(&column.shown)),
                        None => atom(parts.last().map(|p| quote_ident(&p.value)).unwrap_or_default()),
                    },
                }
            }
            Expr::Extract { field, expr, .. } => {
                let field = match field {
                    ast::DateTimeField::Custom(name) => quote_ident(&name.value),
                    other => other.to_string().to_lowercase(),
                };
                atom(format!("EXTRACT({field} FROM {})", self.argument(expr, None)))
            }
            Expr::Value(value) => atom(self.styled(&value.value, expected).unwrap_or_else(|| literal(&value.value, expected))),
            Expr::TypedString(typed) => match &typed.value.value {
                Value::SingleQuotedString(s) => atom(format!("{}::{}", string_constant(s), type_name(&typed.data_type))),
                _ => self.as_written(expr),
            },
            Expr::Interval(ast::Interval {
                value,
                leading_field: Some(first),
                last_field,
                leading_precision: None,
                fractional_seconds_precision: None,
            }) => {
                let Some(text) = string_of(value) else { return self.as_written(expr) };
                let fields = last_field.as_ref().map_or_else(|| first.to_string(), |last| format!("{first} to {last}"));
                atom(format!("{}::interval {}", string_constant(&text), fields.to_lowercase()))
            }
            Expr::Cast { expr: inner, data_type, .. } if self.is_redundant_cast(inner, data_type) => self.print(inner, None),
            Expr::Cast { expr: inner, data_type, .. } => self.cast(inner, data_type),
            Expr::BinaryOp { left, op, right } => self.binary(left, op, right),
            Expr::UnaryOp { op: UnaryOperator::Not, expr } => {
                Printed { text: format!("NOT {}", self.operand(expr, None, Binding::Not)), binding: Binding::Not }
            }
            Expr::UnaryOp { op: UnaryOperator::Minus, .. } if signed_number(expr).is_some() => match signed_number(expr) {
                Some(n) if n.starts_with('-') => atom(format!("'{n}'::{}", format_type(number_type(&n), NO_TYPMOD))),
                n => atom(literal(&Value::Number(n.unwrap_or_default(), false), None)),
            },
            Expr::UnaryOp { op, expr } => {
                let binding = if matches!(op, UnaryOperator::Plus | UnaryOperator::Minus) { Binding::Unary } else { Binding::Other };
                Printed { text: format!("{op} {}", self.operand(expr, None, Binding::Unary)), binding }
            }
            Expr::Prefixed { .. } if let Some(printed) = self.extension_prefix_operator(expr) => printed,
            Expr::Prefixed { .. } if let Some(printed) = self.user_prefix_operator(expr) => printed,
            Expr::CompoundFieldAccess { root, access_chain } if let Some(printed) = self.access(root, access_chain) => printed,
            Expr::IsNormalized { expr, form, negated: false } => {
                let form = form.as_ref().map(|form| format!("{form} ")).unwrap_or_default();
                Printed {
                    text: format!("{} IS {form}NORMALIZED", self.operand(expr, Some(DataType::TEXT), Binding::Is)),
                    binding: Binding::Any,
                }
            }
            Expr::IsNull(e) => self.is(e, "NULL"),
            Expr::IsNotNull(e) => self.is(e, "NOT NULL"),
            Expr::IsTrue(e) => self.is(e, "TRUE"),
            Expr::IsNotTrue(e) => self.is(e, "NOT TRUE"),
            Expr::IsFalse(e) => self.is(e, "FALSE"),
            Expr::IsNotFalse(e) => self.is(e, "NOT FALSE"),
            Expr::IsUnknown(e) => self.is(e, "UNKNOWN"),
            Expr::IsNotUnknown(e) => self.is(e, "NOT UNKNOWN"),
            Expr::IsDistinctFrom(a, b) | Expr::IsNotDistinctFrom(a, b) if is_null(a) || is_null(b) => {
                self.null_test(if is_null(b) { a } else { b }, matches!(expr, Expr::IsDistinctFrom(..)))
            }
            Expr::IsDistinctFrom(a, b) => self.compare(a, "IS DISTINCT FROM", b),
            Expr::IsNotDistinctFrom(a, b) => {
                Printed { text: format!("NOT {}", wrapped(self.compare(a, "IS DISTINCT FROM", b))), binding: Binding::Not }
            }
            Expr::Between { expr, negated, low, high } => self.between(expr, *negated, low, high),
            Expr::Like { negated, expr, pattern, escape_char: None, .. } => {
                self.compare(expr, if *negated { "!~~" } else { "~~" }, pattern)
            }
            Expr::ILike { negated, expr, pattern, escape_char: None, .. } => {
                self.compare(expr, if *negated { "!~~*" } else { "~~*" }, pattern)
            }
            Expr::Like { negated, expr, pattern, escape_char: Some(escape), any: false }
                if let Some(printed) =
                    self.escaped_match(expr, if *negated { "!~~" } else { "~~" }, "like_escape", pattern, Some(escape)) =>
            {
                printed
            }
            Expr::ILike { negated, expr, pattern, escape_char: Some(escape), any: false }
                if let Some(printed) =
                    self.escaped_match(expr, if *negated { "!~~*" } else { "~~*" }, "like_escape", pattern, Some(escape)) =>
            {
                printed
            }
            Expr::SimilarTo { negated, expr, pattern, escape_char }
                if let Some(printed) =
                    self.escaped_match(expr, if *negated { "!~" } else { "~" }, "similar_to_escape", pattern, escape_char.as_deref()) =>
            {
                printed
            }
            Expr::In { expr, target: ast::InTarget::List(list), negated, .. } => {
                self.row_in_list(expr, list, *negated).unwrap_or_else(|| self.in_list(expr, list, *negated))
            }
            Expr::In { expr, target: ast::InTarget::Subquery(query), negated, .. } => {
                let within = atom(format!("({} IN ({}))", self.operand(expr, None, Binding::Comparison), self.query(query)));
                if *negated { Printed { text: format!("NOT {}", within.text), binding: Binding::Not } } else { within }
            }
            Expr::Exists { subquery, negated } => {
                let exists = format!("(EXISTS ({}))", self.query(subquery));
                if *negated { Printed { text: format!("NOT {exists}"), binding: Binding::Not } } else { atom(exists) }
            }
            Expr::Subquery(query) => atom(format!("({})", self.query(query))),
            Expr::AnyOp { left, compare_op, right, .. } => self.compare_array(left, compare_op, "ANY", right),
            Expr::AllOp { left, compare_op, right } => self.compare_array(left, compare_op, "ALL", right),
            Expr::IsJson { expr, kind, unique_keys, negated } => self.json_test(expr, kind.as_ref(), unique_keys.as_ref(), *negated),
            Expr::Function(function) if let Some(node) = JsonNode::of_call(function) => self.sql_json(function, &node),
            Expr::Function(function) => self.function(function),
            Expr::Array(array) => {
                let element = match array.elem.iter().all(is_untyped) {
                    true => expected.and_then(DataType::element).or(Some(DataType::TEXT)),
                    false => self.common_type(array.elem.iter()),
                };
                let items: Vec<String> = array.elem.iter().map(|e| self.unified(e, element)).collect();
                atom(format!("ARRAY[{}]", items.join(", ")))
            }
            Expr::Case { operand, conditions, else_result, .. } => self.case(operand.as_deref(), conditions, else_result.as_deref()),
            Expr::Collate { expr, collation } => {
                let collated =
                    format!("{} COLLATE {}", self.operand(expr, Some(DataType::TEXT), Binding::Unary), collation_name(collation));
                Printed { text: collated, binding: Binding::Unary }
            }
            Expr::AtTimeZone { timestamp, time_zone } => {
                let (zone, time) =
                    (self.operand(time_zone, Some(DataType::TEXT), Binding::Unary), self.operand(timestamp, None, Binding::Unary));
                Printed { text: format!("{time} AT TIME ZONE {zone}"), binding: Binding::Other }
            }
            other => self.text_form(other).unwrap_or_else(|| self.as_written(other)),
        }
    }

    /// An untyped literal that is a date or a timestamp, in the session's time zone and style. The bounds of partitions are such literals.
    fn styled(&self, value: &Value, expected: Option<DataType>) -> Option<String> {
        let ty = expected.filter(|ty| matches!(*ty, DataType::DATE | DataType::TIMESTAMP | DataType::TIMESTAMPTZ))?;
        let Value::SingleQuotedString(text) = value else { return None };
        let value = parse_text(ty, NO_TYPMOD, text, neutral_session()).ok()?;
        // Any other spelling may mean something else in the session that wrote it.
        (to_text(&value, ty, neutral_session()) == *text).then_some(typed_literal(&self.objects()?.object_text(&value, ty), ty))
    }

    fn as_written(&self, expr: &Expr) -> Printed {
        self.unsure.set(true);
        atom(self.named(expr.clone_tree()))
    }

    /// Syntax as text, with the present names of the relations that it pins and of the table that is `around` it.
    fn named(&self, mut tree: impl VisitMut + std::fmt::Display) -> String {
        if let Some(table) = self.around.and_then(|around| around.relations.first()) {
            table.rename_references(&mut tree);
        }
        if let Some(objects) = self.objects() {
            name_relations(&mut tree, objects.catalog());
        }
        standard::standard_sql(&mut tree)
    }

    fn query(&self, query: &ast::Query) -> String {
        let printed = self.queries.zip(self.scope.or(self.around)).and_then(|(queries, scope)| queries.inner(query, scope));
        printed.unwrap_or_else(|| {
            self.unsure.set(true);
            self.named(query.clone_tree())
        })
    }

    fn is(&self, expr: &Expr, what: &str) -> Printed {
        let operand = self.whole_row(expr).unwrap_or_else(|| self.operand(expr, None, Binding::Is));
        Printed { text: format!("{operand} IS {what}"), binding: Binding::Is }
    }

    /// `IS [NOT] DISTINCT FROM NULL`, which needs no operator. It differs from `IS [NOT] NULL` for a row.
    fn null_test(&self, expr: &Expr, is_distinct: bool) -> Printed {
        let is_scalar = self.type_of(expr).is_some_and(|ty| !ty.base().is_composite() && ty != DataType::RECORD);
        let what = match (is_scalar, is_distinct) {
            (true, true) => "NOT NULL",
            (true, false) => "NULL",
            (false, true) => "DISTINCT FROM NULL",
            (false, false) => "NOT DISTINCT FROM NULL",
        };
        self.is(expr, what)
    }

    /// An expression with a cast that its text does not have.
    fn converted(&self, expr: &Expr, to: &str) -> String {
        let operand = wrapped(self.print(expr, None));
        if self.pretty { format!("{operand}::{to}") } else { format!("({operand})::{to}") }
    }

    /// An argument that gains no type, even if it is a literal.
    fn unchanged(&self, expr: &Expr) -> String {
        if is_untyped(expr) { unnest(expr).to_string() } else { self.argument(expr, None) }
    }

    fn cast(&self, inner: &Expr, to: &ast::DataType) -> Printed {
        let to_name = match type_name(to) {
            // What has no other type is a text in the end.
            name if name == "unknown" => "text".into(),
            name => name,
        };
        if let Some(s) = string_of(inner) {
            if let Some(ty) = parse_type(to).filter(|_| matches!(to_name.as_str(), "integer" | "numeric" | "boolean")) {
                return atom(typed_literal(&s, ty));
            }
            let s = if to_name == "regclass" { (self.relation)(&s) } else { s };
            return atom(format!("{}::{to_name}", string_constant(&s)));
        }
        if let Expr::Value(constant) = unnest(inner) {
            match &constant.value {
                Value::Null => match parse_type(to).or_else(|| typing::own_type(&to.to_string())) {
                    // A constant has the domain's base type.
                    Some(ty) if ty.is_domain() => {
                        let null = literal(&Value::Null, Some(ty.base()));
                        return atom(if self.pretty { format!("{null}::{to_name}") } else { format!("({null})::{to_name}") });
                    }
                    Some(_) => return atom(format!("NULL::{to_name}")),
                    None => {}
                },
                // A decimal constant is a `numeric` already, so the cast only adds the modifier.
                Value::Number(digits, _) if digits.contains('.') && to_name.starts_with("numeric(") => {
                    return atom(format!("{digits}::{to_name}"));
                }
                _ => {}
            }
        }
        // Parentheses would keep the constructor from taking its type from the cast.
        if matches!(inner, Expr::Array(array) if array.elem.is_empty()) {
            return atom(format!("ARRAY[]::{to_name}"));
        }
        if let Some(array) = self.array_of(inner, to) {
            return array;
        }
        if let Some(row) = typing::own_type(&to.to_string()).and_then(|ty| self.typed_row(inner, ty, &to_name)) {
            return row;
        }
        atom(self.converted(inner, &to_name))
    }

    /// `ARRAY[…]::T[]` casts each element by itself, without a common type in between.
    fn array_of(&self, inner: &Expr, to: &ast::DataType) -> Option<Printed> {
        let (Expr::Array(array), element, name) = (inner, parse_type(to)?.element()?, type_name(to)) else { return None };
        let name = name.strip_suffix("[]").filter(|name| !name.contains('('))?;
        let item = |e: &Expr| match self.type_of(e) {
            _ if is_untyped(e) => Some(self.argument(e, Some(element))),
            Some(ty) if ty == element => Some(self.argument(e, Some(element))),
            Some(ty) if !ty.is_array() => Some(self.converted(e, name)),
            _ => None,
        };
        Some(atom(format!("ARRAY[{}]", array.elem.iter().map(item).collect::<Option<Vec<_>>>()?.join(", "))))
    }

    fn binary(&self, left: &Expr, op: &BinaryOperator, right: &Expr) -> Printed {
        if matches!(op, BinaryOperator::And | BinaryOperator::Or) {
            let mut terms = vec![];
            flatten(left, op, &mut terms);
            flatten(right, op, &mut terms);
            let printed: Vec<Printed> = terms.iter().map(|t| self.print(t, None)).collect();
            return self.join(&printed, *op == BinaryOperator::And);
        }
        self.row_comparison(left, op, right).unwrap_or_else(|| self.compare(left, &op.to_string(), right))
    }

    /// Terms with AND or OR between.
    fn join(&self, terms: &[Printed], and: bool) -> Printed {
        let binding = if and { Binding::And } else { Binding::Or };
        let term = |p: &Printed| if self.pretty && p.binding > binding { p.text.clone() } else { parenthesised(p) };
        Printed { text: terms.iter().map(term).collect::<Vec<_>>().join(if and { " AND " } else { " OR " }), binding }
    }

    /// `BETWEEN` as comparisons. `SYMMETRIC` tries both orders of the bounds.
    fn between(&self, value: &Expr, is_negated: bool, low: &Expr, high: &Expr) -> Printed {
        let (with_low, with_high) = if is_negated { ("<", ">") } else { (">=", "<=") };
        let ordered =
            |low: &Expr, high: &Expr| self.join(&[self.compare(value, with_low, low), self.compare(value, with_high, high)], !is_negated);
        match ExprNode::of(low) {
            Some(ExprNode::SymmetricBound { low }) => self.join(&[ordered(low, high), ordered(high, low)], is_negated),
            _ => ordered(low, high),
        }
    }

    /// `left op right`, each side seen in the type that the other gives it.
    fn compare(&self, left: &Expr, op: &str, right: &Expr) -> Printed {
        // A visible operator of a user has the form `OPERATOR(symbol)` here. The types of its parameters are not known.
        let is_users = op.starts_with("OPERATOR(") && !op.starts_with("OPERATOR(pg_catalog.");
        let binding = match bare_symbol(op) {
            "+" | "-" => Binding::Sum,
            "*" | "/" | "%" => Binding::Product,
            "=" | "<>" | "<" | "<=" | ">" | ">=" => Binding::Comparison,
            "IS DISTINCT FROM" => Binding::Is,
            _ => Binding::Other,
        };
        let (a, b) = if is_users { (None, None) } else { (self.type_of(left), self.type_of(right)) };
        let call = self.operator(if binding == Binding::Is { "=" } else { op }, left, right);
        let parameter = |at: usize| call.as_ref().and_then(|call| call.arg_types.get(at).copied());
        // `^` binds more tightly than all other binary operators.
        let around = if bare_symbol(op) == "^" { Binding::Unary } else { binding };
        let (left, right) = (self.side(left, b, parameter(0), around), self.side(right, a, parameter(1), around));
        Printed { text: format!("{left} {} {right}", operator_name(op, a, b)), binding }
    }

    /// A prefix operator that an extension brings; `None` for any other expression.
    fn extension_prefix_operator(&self, expr: &Expr) -> Option<Printed> {
        let ExprNode::PrefixOperator { name, operand } = ExprNode::of(expr)? else { return None };
        let symbol = name.strip_prefix("pg_catalog.").unwrap_or(name);
        let function = crate::functions::resolve_operator(symbol, None, self.type_of(operand)?).ok()?.operator.function;
        let prefix = extension::prefix(Some(crate::functions::extension_of(function.oid)?));
        let operator = if prefix.is_empty() { symbol.to_owned() } else { format!("OPERATOR({prefix}{symbol})") };
        Some(Printed { text: format!("{operator} {}", self.operand(operand, None, Binding::Unary)), binding: Binding::Any })
    }

    /// A prefix operator that cannot be a built-in one.
    fn user_prefix_operator(&self, expr: &Expr) -> Option<Printed> {
        let ExprNode::PrefixOperator { name, operand } = ExprNode::of(expr)? else { return None };
        let has_built_in = crate::functions::operators_named(name).iter().any(|operator| operator.left.is_none());
        let may_fit = || self.type_of(operand).is_none_or(|ty| crate::functions::resolve_operator(name, None, ty).is_ok());
        if name.starts_with("pg_catalog.") || has_built_in && may_fit() {
            return None;
        }
        let operator = if name.contains('.') { format!("OPERATOR({name})") } else { name.to_owned() };
        Some(Printed { text: format!("{operator} {}", self.operand(operand, None, Binding::Unary)), binding: Binding::Other })
    }

    /// `schema.` for the function of an extension outside the search path.
    fn function_schema(&self, name: &str, args: &[&Expr]) -> String {
        let function = self.resolved(name, args).map(|call| call.def).or_else(|| crate::functions::functions_named(name).first());
        function.map(|function| extension::function_prefix(function.oid)).unwrap_or_default()
    }

    /// One side of an operator: `other` is the type of the other side, `parameter` the type that the operator takes here.
    fn side(&self, expr: &Expr, other: Option<DataType>, parameter: Option<DataType>, around: Binding) -> String {
        let own = self.type_of(expr);
        // `varchar` has no operators of its own.
        if let (Some(DataType::VARCHAR), Some(to @ (DataType::TEXT | DataType::BPCHAR)), Some(_)) = (own, parameter, column_parts(expr)) {
            return self.converted(expr, to.typname());
        }
        if let Some(target) = other.and_then(|o| widened(own, o)) {
            return self.converted(expr, target);
        }
        if let (Some(own), Some(to)) = (own, parameter)
            && own != to
            && [own, to].iter().all(|ty| ty.category() == 'N' && !ty.is_own())
        {
            return self.converted(expr, &format_type(to, NO_TYPMOD));
        }
        self.operand(expr, parameter.filter(|ty| !ty.is_pseudo()).or(other), around)
    }

    fn compare_array(&self, left: &Expr, op: &BinaryOperator, word: &str, right: &Expr) -> Printed {
        if let Expr::Subquery(query) = unnest(right) {
            let how = if word == "ANY" && *op == BinaryOperator::Eq { "IN".to_owned() } else { format!("{op} {word}") };
            return atom(format!("({} {how} ({}))", self.operand(left, None, Binding::Comparison), self.query(query)));
        }
        let own = self.type_of(left);
        let element = if let Expr::Array(array) = unnest(right) { self.common_type(array.elem.iter()) } else { None };
        let op = operator_name(&op.to_string(), own, element.or_else(|| self.type_of(right)?.element()));
        let right = self.argument(right, own.and_then(DataType::array_type));
        Printed { text: format!("{} {op} {word} ({right})", self.operand(left, None, Binding::Comparison)), binding: Binding::Any }
    }

    fn function(&self, function: &ast::Function) -> Printed {
        let name = function.name.to_string();
        let name = name.strip_prefix("pg_catalog.").unwrap_or(&name);
        let list = match &function.args {
            // CURRENT_TIMESTAMP and the like.
            ast::FunctionArguments::None => return atom(name.to_uppercase()),
            ast::FunctionArguments::Subquery(query) if name == "array" => return atom(format!("ARRAY({})", self.query(query))),
            ast::FunctionArguments::List(list) if function.name.0.len() == 1 || self.scope.is_none() || self.is_unhidden(function) => list,
            _ => return self.as_written(&Expr::Function(function.clone_tree())),
        };
        let star = matches!(&list.args[..], [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Wildcard)]);
        let plain: Option<Vec<&Expr>> = if star { Some(vec![]) } else { list.args.iter().map(plain_argument).collect() };
        let Some(plain) = plain else {
            return self.call_with_names(function, list).unwrap_or_else(|| self.as_written(&Expr::Function(function.clone_tree())));
        };
        if let Some(printed) = self.keyword_call(name, &plain) {
            return printed;
        }
        let upper = matches!(name, "coalesce" | "greatest" | "least" | "nullif" | "grouping" | "row").then(|| name.to_uppercase());
        // `ROW(t.*)` would be the columns of `t`, not its row.
        if name == "row" && plain.iter().any(|e| column_parts(e).is_some() && self.whole_row(e).is_some()) {
            return self.as_written(&Expr::Function(function.clone_tree()));
        }
        let common = if upper.is_some() && name != "row" { self.common_type(plain.iter().copied()) } else { None };
        let taken = if upper.is_some() { None } else { self.resolved(name, &plain) }.map(|call| call.arg_types);
        let argument = |(at, e): (usize, &&Expr)| match unknown_literal(e) {
            Some(literal) if name == "row" || takes_any(name, at) => literal,
            _ => self.taken(e, taken.as_ref().and_then(|t| t.get(at)).copied(), common),
        };
        // With DISTINCT, the keys of ORDER BY must be the same expressions as the arguments.
        let is_matched = list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct) && !list.clauses.is_empty();
        let matched = |e: &&Expr| self.unchanged(e);
        let args: Vec<String> =
            if is_matched { plain.iter().map(matched).collect() } else { plain.iter().enumerate().map(argument).collect() };
        let called = upper.unwrap_or_else(|| if name.contains(['.', '"']) { name.to_owned() } else { quote_ident(name) });
        let mut text = format!("{}{called}(", self.function_schema(name, &plain));
        text += if list.duplicate_treatment == Some(ast::DuplicateTreatment::Distinct) { "DISTINCT " } else { "" };
        text += &if star { "*".to_owned() } else { args.join(", ") };
        for clause in &list.clauses {
            match clause {
                ast::FunctionArgumentClause::OrderBy(keys) => text += &format!(" ORDER BY {}", self.order(keys)),
                _ => return self.as_written(&Expr::Function(function.clone_tree())),
            }
        }
        text.push(')');
        if !function.within_group.is_empty() {
            text += &format!(" WITHIN GROUP (ORDER BY {})", self.order(&function.within_group));
        }
        atom(text + &self.filter_and_window(function))
    }

    fn filter_and_window(&self, function: &ast::Function) -> String {
        let mut text = String::new();
        if let Some(filter) = &function.filter {
            text += &format!(" FILTER (WHERE {})", self.whole(filter, None));
        }
        match &function.over {
            None => {}
            Some(ast::WindowType::NamedWindow(name)) => text += &format!(" OVER {}", quote_ident(&name.value)),
            Some(ast::WindowType::WindowSpec(window)) => text += &format!(" OVER ({})", self.window(window)),
        }
        text
    }

    /// What stands in the parentheses of a window.
    pub fn window(&self, window: &ast::WindowSpec) -> String {
        let mut parts: Vec<String> = window.window_name.iter().map(|name| quote_ident(&name.value)).collect();
        if !window.partition_by.is_empty() {
            let keys: Vec<String> = window.partition_by.iter().map(|e| self.sorted(e)).collect();
            parts.push(format!("PARTITION BY {}", keys.join(", ")));
        }
        if !window.order_by.is_empty() {
            parts.push(format!("ORDER BY {}", self.order(&window.order_by)));
        }
        if let Some(frame) = &window.window_frame {
            let FrameEnd { bound: end, exclusion } = FrameEnd::of(frame);
            let ty = match (frame.units, &window.order_by[..]) {
                (ast::WindowFrameUnits::Range, [key]) => self.type_of(&key.expr).map(distance),
                _ => None,
            };
            let (start, end) = (self.bound(&frame.start_bound, ty), end.map(|end| self.bound(&end, ty)));
            let frame = match end {
                Some(end) => format!("{} BETWEEN {start} AND {end}", frame.units),
                None => format!("{} {start}", frame.units),
            };
            parts.push(frame);
            parts.extend(exclusion.map(|exclusion| exclusion.words().to_owned()));
        }
        parts.join(" ")
    }

    fn bound(&self, bound: &ast::WindowFrameBound, offset_ty: Option<DataType>) -> String {
        match bound {
            ast::WindowFrameBound::CurrentRow => "CURRENT ROW".into(),
            ast::WindowFrameBound::Preceding(None) => "UNBOUNDED PRECEDING".into(),
            ast::WindowFrameBound::Following(None) => "UNBOUNDED FOLLOWING".into(),
            ast::WindowFrameBound::Preceding(Some(offset)) => format!("{} PRECEDING", self.argument(offset, offset_ty)),
            ast::WindowFrameBound::Following(Some(offset)) => format!("{} FOLLOWING", self.argument(offset, offset_ty)),
        }
    }

    /// An expression that sorts or groups: a column as it is, anything else in parentheses.
    pub fn sorted(&self, expr: &Expr) -> String {
        let printed = self.print(expr, None);
        let column = is_plain_column(expr).is_some();
        if matches!(unnest(expr), Expr::Value(_)) {
            // Here a constant has its type, whatever that is.
            self.unsure.set(true);
        }
        if column { printed.text } else { format!("({})", printed.text) }
    }

    /// The keys of ORDER BY.
    fn order(&self, keys: &[ast::OrderByExpr]) -> String {
        let key = |key: &ast::OrderByExpr| {
            let words = direction(&key.options).unwrap_or_else(|| {
                self.unsure.set(true);
                String::new()
            });
            self.sorted(&key.expr) + &words
        };
        keys.iter().map(key).collect::<Vec<_>>().join(", ")
    }

    /// An argument of a function that takes this type: converted by name, where the types differ.
    fn taken(&self, expr: &Expr, parameter: Option<DataType>, common: Option<DataType>) -> String {
        if let Some(row) = self.whole_row(expr) {
            return row;
        }
        let parameter = parameter.filter(|ty| !ty.is_pseudo());
        match (self.type_of(expr), parameter) {
            (Some(own), Some(to)) if own != to && !own.is_own() && !(own.is_string() && to.is_string() && own != DataType::VARCHAR) => {
                self.converted(expr, &format_type(to, NO_TYPMOD))
            }
            (_, None) => self.unified(expr, common),
            _ => self.argument(expr, parameter),
        }
    }

    /// One of several values that are converted to a common type.
    fn unified(&self, expr: &Expr, common: Option<DataType>) -> String {
        match (self.type_of(expr), common) {
            (Some(own), Some(to)) if own != to && own.category() == 'N' && !own.is_own() => {
                self.converted(expr, &format_type(to, NO_TYPMOD))
            }
            _ => self.argument(expr, common),
        }
    }

    /// The whole row of a relation, as an argument has it.
    fn whole_row(&self, expr: &Expr) -> Option<String> {
        let scope = self.scope?;
        let name = match unnest(expr) {
            Expr::Identifier(name) if scope.find(std::slice::from_ref(name)).is_none() => name,
            Expr::QualifiedWildcard(name, _) => name.0.last()?.as_ident()?,
            _ => return None,
        };
        scope.relation(&name.value).map(|relation| format!("{}.*", quote_ident(&relation.shown)))
    }

    fn case(&self, operand: Option<&Expr>, conditions: &[ast::CaseWhen], otherwise: Option<&Expr>) -> Printed {
        let ty = self.common_type(otherwise.into_iter().chain(conditions.iter().map(|c| &c.result)));
        let tested = operand.and_then(|o| self.type_of(o));
        // In a query its lines stand under the clauses.
        let line = if self.scope.is_some() { "\n        " } else { "\n" };
        let mut text = format!("{line}CASE");
        if let Some(operand) = operand {
            text += &format!(" {}", self.argument(operand, None));
        }
        for when in conditions {
            text += &format!("{line}    WHEN {} THEN {}", self.argument(&when.condition, tested), self.unified(&when.result, ty));
        }
        match otherwise {
            Some(e) => text += &format!("{line}    ELSE {}", self.unified(e, ty)),
            None => text += &format!("{line}    ELSE {}", literal(&Value::Null, ty)),
        }
        atom(format!("{text}{line}END"))
    }
}

/// How keys are sorted, if it is not the usual way; `None`: by an operator.
pub fn direction(options: &ast::OrderByOptions) -> Option<String> {
    let descending = match &options.sort {
        None | Some(ast::OrderBySort::Asc) => false,
        Some(ast::OrderBySort::Desc) => true,
        Some(ast::OrderBySort::Using(operator)) => return direction_by(operator, options.nulls_first),
    };
    let nulls = match (descending, options.nulls_first) {
        (false, Some(true)) => " NULLS FIRST",
        (true, Some(false)) => " NULLS LAST",
        _ => "",
    };
    Some(format!("{}{nulls}", if descending { " DESC" } else { "" }))
}

/// `USING operator`, for the built-in operators that sort.
fn direction_by(operator: &ast::ObjectName, nulls_first: Option<bool>) -> Option<String> {
    let symbol = operator.0.last()?.as_ident()?.value.as_str();
    let sort = match symbol {
        "<" => ast::OrderBySort::Asc,
        ">" => ast::OrderBySort::Desc,
        "~<~" | "~>~" => {
            return Some(format!(" USING {symbol} NULLS {}", if nulls_first.unwrap_or(symbol == "~>~") { "FIRST" } else { "LAST" }));
        }
        _ => return None,
    };
    direction(&ast::OrderByOptions { sort: Some(sort), nulls_first })
}

/// A column's name; of one that stands for an expression in an index, that expression.
pub fn column_text(table: &TableDescriptor, column: &ColumnDescriptor) -> String {
    match &column.generated {
        Some(text) if column.index_expression => {
            let relation = |name: &str| name.to_owned();
            Printer::new(&table.columns, true, &relation).key(text)
        }
        _ => column.name.clone(),
    }
}

/// The type that an operand of type `own` is converted to beside one of type `other`, where there is no operator for the two.
fn widened(own: Option<DataType>, other: DataType) -> Option<&'static str> {
    let integer = matches!(own, Some(DataType::INT2 | DataType::INT4 | DataType::INT8));
    match other {
        DataType::NUMERIC if integer => Some("numeric"),
        DataType::FLOAT8 | DataType::FLOAT4 if integer || own == Some(DataType::NUMERIC) => Some("double precision"),
        _ => None,
    }
}

/// What lies between two values of a type.
fn distance(ty: DataType) -> DataType {
    match ty {
        DataType::DATE | DataType::TIME | DataType::TIMETZ | DataType::TIMESTAMP | DataType::TIMESTAMPTZ => DataType::INTERVAL,
        ty => ty,
    }
}

/// An operator between two types: `OPERATOR(schema.%)` for that of an extension outside the search path.
fn operator_name(written: &str, left: Option<DataType>, right: Option<DataType>) -> String {
    let symbol = written.strip_prefix("OPERATOR(pg_catalog.").and_then(|rest| rest.strip_suffix(')')).unwrap_or(written);
    let known = |ty: Option<DataType>| ty.unwrap_or(DataType::UNKNOWN);
    let resolved = left.or(right).and_then(|_| crate::functions::resolve_operator(symbol, Some(known(left)), known(right)).ok());
    match resolved.map(|found| extension::function_prefix(found.operator.function.oid)).filter(|prefix| !prefix.is_empty()) {
        Some(prefix) => format!("OPERATOR({prefix}{symbol})"),
        None => bare_symbol(symbol).to_owned(),
    }
}

/// The symbol in `OPERATOR(symbol)`. Any other operator stays as it is.
fn bare_symbol(written: &str) -> &str {
    written.strip_prefix("OPERATOR(").and_then(|rest| rest.strip_suffix(')')).filter(|name| !name.contains('.')).unwrap_or(written)
}

/// A collation's name as it is always shown: without its schema, in quotes.
fn collation_name(name: &ast::ObjectName) -> String {
    let last = name.0.last().and_then(ast::ObjectNamePart::as_ident).map(|ident| ident.value.as_str()).unwrap_or_default();
    crate::catalog::collation::shown_name(last)
}

/// Whether a function has a parameter of type `"any"` at this position, which gives a literal no type.
fn takes_any(function: &str, at: usize) -> bool {
    let is_any =
        |def: &crate::functions::FunctionDef| def.args.get(at).or(def.args.last().filter(|_| def.variadic)) == Some(&DataType::ANY);
    crate::functions::functions_named(function).iter().any(is_any)
}

/// The text of a literal of type `unknown`.
fn unknown_literal(expr: &Expr) -> Option<String> {
    match unnest(expr) {
        Expr::Cast { expr, data_type, .. } if parse_type(data_type) == Some(DataType::UNKNOWN) => unknown_literal(expr),
        null if is_null(null) => Some("NULL::unknown".into()),
        other => string_of(other).map(|text| string_constant(&text)),
    }
}

fn plain_argument(arg: &ast::FunctionArg) -> Option<&Expr> {
    match arg {
        ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(e)) => Some(e),
        _ => None,
    }
}

/// The text of a string literal.
fn string_of(expr: &Expr) -> Option<String> {
    let Expr::Value(literal) = expr else { return None };
    match &literal.value {
        Value::SingleQuotedString(text) | Value::EscapedStringLiteral(text) => Some(text.clone()),
        _ => None,
    }
}

fn unnest(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

fn flatten<'e>(expr: &'e Expr, op: &BinaryOperator, out: &mut Vec<&'e Expr>) {
    match unnest(expr) {
        Expr::BinaryOp { left, op: inner, right } if inner == op => {
            flatten(left, op, out);
            flatten(right, op, out);
        }
        other => out.push(other),
    }
}

fn wrapped(printed: Printed) -> String {
    if printed.binding == Binding::Atom { printed.text } else { format!("({})", printed.text) }
}

fn parenthesised(printed: &Printed) -> String {
    if printed.binding == Binding::Atom { printed.text.clone() } else { format!("({})", printed.text) }
}

fn number_type(digits: &str) -> DataType {
    if digits.parse::<i32>().is_ok() {
        DataType::INT4
    } else if digits.parse::<i64>().is_ok() {
        DataType::INT8
    } else {
        DataType::NUMERIC
    }
}

/// A literal in the type it takes from where it stands.
fn literal(value: &Value, expected: Option<DataType>) -> String {
    match value {
        Value::Number(n, _) if number_type(n) == DataType::INT8 => format!("'{n}'::bigint"),
        Value::Number(n, _) => n.clone(),
        Value::Boolean(b) => b.to_string(),
        Value::Null => expected.map_or_else(|| "NULL".to_owned(), |t| format!("NULL::{}", format_typed(t, NO_TYPMOD))),
        Value::SingleQuotedString(s) => typed_literal(s, expected.unwrap_or(DataType::TEXT)),
        Value::SingleQuotedByteStringLiteral(digits) => typed_literal(digits, DataType::BIT),
        other => other.to_string(),
    }
}

/// A quoted literal as a constant of its type prints: numbers and booleans bare, everything else with its type.
fn typed_literal(s: &str, ty: DataType) -> String {
    match ty {
        DataType::INT4 if s.trim().parse::<u32>().is_ok() => s.trim().to_owned(),
        DataType::NUMERIC if s.trim().starts_with(|c: char| c.is_ascii_digit()) && s.contains(['.', 'e', 'E']) => s.trim().to_owned(),
        DataType::BOOL if s.len() <= 5 && s.starts_with(['t', 'T', 'y', 'Y', '1']) => "true".into(),
        DataType::BOOL if s.len() <= 5 && s.starts_with(['f', 'F', 'n', 'N', '0']) => "false".into(),
        ty => format!("{}::{}", string_constant(s), format_typed(ty, NO_TYPMOD)),
    }
}

fn parse_type(ty: &ast::DataType) -> Option<DataType> {
    let text = ty.to_string();
    let text = if text.contains('"') { text } else { text.to_lowercase() };
    // Modifiers stand before the array brackets and time zone words.
    let bare = match (text.find('('), text.find(')')) {
        (Some(open), Some(close)) if open < close => format!("{}{}", text[..open].trim_end(), &text[close + 1..]),
        _ => text,
    };
    DataType::from_name(&bare)
}

fn type_name(ty: &ast::DataType) -> String {
    let text = ty.to_string().to_lowercase();
    // The precision of `float` chooses the type, and is no modifier.
    if let Some((bits, brackets)) = text.strip_prefix("float(").and_then(|rest| rest.split_once(')')) {
        return format!("{}{brackets}", if bits.trim().parse::<u32>().is_ok_and(|bits| bits <= 24) { "real" } else { "double precision" });
    }
    match parse_type(ty) {
        // Without a length these mean a length of 1, unlike `bpchar` and `"bit"`.
        Some(known) if matches!(ty, ast::DataType::Char(None) | ast::DataType::Character(None) | ast::DataType::Bit(None)) => {
            format!("{}(1)", format_type(known, NO_TYPMOD))
        }
        // The fields of an interval are part of its modifier.
        Some(DataType::INTERVAL) => text,
        Some(known) => {
            let name = format_type(known, NO_TYPMOD);
            // Lengths and precisions are kept as they are written.
            match (text.find('('), text.find(')')) {
                (Some(open), Some(close)) if open < close => match name.find(' ').filter(|_| name.starts_with("time")) {
                    Some(space) => format!("{}{}{}", &name[..space], &text[open..=close], &name[space..]),
                    None => {
                        let element = name.trim_end_matches("[]");
                        format!("{element}{}{}", text[open..=close].replace(' ', ""), &name[element.len()..])
                    }
                },
                _ => format_typed(known, NO_TYPMOD),
            }
        }
        None => ty.to_string(),
    }
}
