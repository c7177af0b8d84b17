//! Users' types, and values of them, in the expressions and queries that the catalog stores as text.
//!
//! A stored text outlives the names in it: types are renamed and moved, labels of enums are renamed, and the search path is another one when the text is
//! read. So the stored text names users' types by OID and labels by position. The text that is shown has the names of the moment:
//!
//! ```text
//!   written    state = 'new'                        past mood[] DEFAULT '{new}'
//!   stored     state = '␁8000'::"@268451856"        '{␁8000}'::"@1342193680"
//!   shown      state = 'new'::order_state           '{new}'::order_state[]
//! ```
//! The ordinary binder reads both: `"@…"` is a type like any other ([`super::syntax`]), and enums read positions as well as labels.
//!
//! A literal of a date or a time outlives the session that wrote it, with its time zone, its order of day and month, and its `now`. It is stored as the
//! value that it had there: `'2024-01-01'` becomes `'2024-01-01 05:00:00+00'`.

use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, CastKind, Expr, Ident, ObjectName, ObjectNamePart, Value, VisitMut};
use sqlparser::tokenizer::{Location, Span};

use super::syntax;
use crate::error::Result;
use crate::types::own::{self, KnowsTypes, Label, Seen, Shape, within_now};
use crate::types::{DataType, Datum, Io, NO_TYPMOD, enums, parse_text, to_text};
use crate::value::neutral_session;

/// A literal that was read as a value of a user's type, or as a date or time.
#[derive(Clone, Debug)]
pub struct TypedLiteral {
    /// Where it stands.
    pub at: Location,
    /// What it says.
    pub written: Box<str>,
    /// Its type.
    pub ty: DataType,
    /// Its value.
    pub value: Datum,
}

/// A catalog whose enums have positions for labels.
struct Positions(Arc<dyn KnowsTypes>);

impl KnowsTypes for Positions {
    fn shape(&self, ty: DataType) -> Option<Shape> {
        let positioned = |label: &Label| Label { position: label.position, name: enums::position_text(label.position).into() };
        match self.0.shape(ty)? {
            Shape::Enum(labels) => Some(Shape::Enum(labels.iter().map(positioned).collect())),
            other => Some(other),
        }
    }
    fn type_name(&self, ty: DataType) -> Option<String> {
        self.0.type_name(ty)
    }
    fn find_type(&self, schema: Option<&str>, name: &str) -> Option<DataType> {
        self.0.find_type(schema, name)
    }
    fn check(&self, domain: DataType, value: &Datum) -> Result<()> {
        self.0.check(domain, value)
    }
}

/// The text of a value that means the same when labels have other names.
pub fn lasting_text(value: &Datum, ty: DataType) -> String {
    let text = || to_text(value, ty, neutral_session());
    match own::seen() {
        Some(catalog) => within_now(&Seen::of(Arc::new(Positions(catalog))), text),
        None => text(),
    }
}

/// The name by which stored text calls a type.
fn reference(ty: DataType) -> ast::DataType {
    ast::DataType::Custom(ObjectName(vec![ObjectNamePart::Identifier(Ident::with_quote('"', format!("@{}", ty.0)))]), vec![])
}

/// The type that stored text calls by this name.
pub fn referenced(name: &str) -> Option<DataType> {
    name.strip_prefix('@')?.parse().ok().map(DataType).filter(|ty| ty.is_own())
}

fn text_as(text: String, data_type: ast::DataType) -> Expr {
    let value = Value::SingleQuotedString(text).with_span(Span::empty());
    Expr::Cast { kind: CastKind::DoubleColon, expr: Box::new(Expr::Value(value)), data_type, format: None }
}

fn own_type(ty: &ast::DataType) -> Option<DataType> {
    syntax::resolve(ty).ok().map(|(ty, _)| ty).filter(|ty| ty.is_own())
}

/// Has syntax that was bound, and whose `literals` were read as these values, name types and labels for good.
pub fn store(tree: &mut impl VisitMut, literals: &[TypedLiteral]) {
    let literal = |span: Span| literals.iter().find(|literal| literal.at == span.start && literal.ty.is_own());
    let _ = ast::visit_expressions_mut(tree, |expr| {
        crate::catalog::extension::unqualify(expr);
        if let Expr::Value(value) | Expr::TypedString(ast::TypedString { value, .. }) = expr {
            settle_time(value, literals);
        }
        let stored = match expr {
            Expr::Value(value) => literal(value.span).map(|l| text_as(lasting_text(&l.value, l.ty), reference(l.ty))),
            Expr::TypedString(typed) => literal(typed.value.span).map(|l| text_as(lasting_text(&l.value, l.ty), reference(l.ty))),
            Expr::Cast { expr: inner, data_type, .. } => own_type(data_type).map(|ty| match &**inner {
                // The literal has its type already.
                Expr::Cast { data_type: inside, .. } if *inside == reference(ty) => (**inner).clone(),
                _ => {
                    let kind = CastKind::DoubleColon;
                    Expr::Cast { kind, expr: parenthesised(inner), data_type: reference(ty), format: None }
                }
            }),
            _ => None,
        };
        if let Some(stored) = stored {
            *expr = stored;
        }
        ControlFlow::<()>::Continue(())
    });
}

/// Writes a literal that was read as a date or time so that every session reads the same.
fn settle_time(literal: &mut ast::ValueWithSpan, literals: &[TypedLiteral]) {
    let Some(written) = literal.value.clone().into_string() else { return };
    let mut readings = literals.iter().filter(|read| read.at == literal.span.start && *read.written == *written);
    // `'…' BETWEEN day AND moment` reads it as two types, and no one text says both.
    if let Some(read) = readings.next().filter(|first| !first.ty.is_own() && readings.all(|other| other.ty == first.ty)) {
        literal.value = Value::SingleQuotedString(to_text(&read.value, read.ty, neutral_session()));
    }
}

/// `CAST(a + b AS t)` needs parentheses as `(a + b)::t`.
fn parenthesised(expr: &Expr) -> Box<Expr> {
    match expr {
        Expr::BinaryOp { .. } | Expr::UnaryOp { .. } | Expr::Case { .. } => Box::new(Expr::Nested(Box::new(expr.clone()))),
        _ => Box::new(expr.clone()),
    }
}

/// Gives stored syntax the names of the moment.
pub fn show(tree: &mut impl VisitMut) {
    let _ = ast::visit_expressions_mut(tree, |expr| {
        if let Expr::Cast { expr: inner, data_type: data_type @ ast::DataType::Custom(..), .. } = expr
            && let Some(ty) = own_type(data_type)
        {
            *data_type = ast::DataType::Custom(ObjectName(vec![ObjectNamePart::Identifier(Ident::new(ty.name()))]), vec![]);
            if let Expr::Value(value) = &mut **inner
                && let Value::SingleQuotedString(text) = &mut value.value
                && let Ok(datum) = parse_text(ty, NO_TYPMOD, text, Io::from(neutral_session()))
            {
                *text = to_text(&datum, ty, neutral_session());
            }
        }
        ControlFlow::<()>::Continue(())
    });
}

/// A stored query with the names of the moment.
pub fn shown_query(text: &str) -> String {
    if !text.contains("\"@") {
        return text.to_owned();
    }
    match crate::front::parse_one(text) {
        Ok(Some(crate::front::Parsed { statement: crate::front::Statement::Query { ast, .. }, .. })) => {
            let mut tree = (*ast).clone();
            show(&mut tree);
            tree.to_string()
        }
        _ => text.to_owned(),
    }
}

/// Whether stored text names a type, or an array of it.
pub fn mentions(text: &str, ty: DataType) -> bool {
    // Most texts name no type of a user.
    if !text.contains("\"@") {
        return false;
    }
    let named = |ty: DataType| text.contains(&format!("\"@{}\"", ty.0));
    named(ty) || ty.array_type().is_some_and(named)
}
