//! Types, literals and fields in the expressions and queries that the catalog stores as text.
//!
//! A stored text outlives the names in it, and the settings of the session that wrote it. So it names types by OID, and has each literal
//! with its type and with a value that every session reads alike. The text that is shown has the present names:
//!
//! | written | stored | shown |
//! |---|---|---|
//! | `state = 'new'` | `state = '␁8000'::"@268451856"` | `state = 'new'::order_state` |
//! | `day > '1/2/24'` | `day > '2024-01-02'::"@1082"` | `day > '2024-01-02'::date` |
//! | `nextval('s')` | `nextval('16401'::"@2205")` | `nextval('s'::regclass)` |
//! | `(home).city` | `(home)."@536887313.2"` | `(home).city` |
//! | `total(a)` | `"@f134234112"(a)` | `total(a)` |
//! | `span(1, 2)` | `"@805322770"(1, 2)` | `span(1, 2)` |
//!
//! The ordinary binder reads all of these: `"@…"` is a type like any other ([`super::syntax`]), enums read positions as well as labels, and
//! `regclass` reads an OID. An unpinned definition has only users' types and the values of dates and times in this form.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, AccessExpr, CastKind, Expr, Ident, ObjectName, ObjectNamePart, TableFactor, Value, VisitMut};
use sqlparser::tokenizer::{Location, Span};

use super::syntax;
use crate::catalog::descriptor::Oid;
use crate::catalog::pinned::{each_factor, identifier};
use crate::catalog::routine;
use crate::error::Result;
use crate::functions::{SessionView, functions_named};
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::types::own::{self, KnowsTypes, Label, Seen, Shape, within_now};
use crate::types::{DataType, Datum, Io, NO_TYPMOD, enums, format_typed, parse_text, to_text};
use crate::value::neutral_session;

/// A literal, as the binder has read it.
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

/// The name by which stored text calls a type, or the constructor of a range type.
pub fn type_reference(ty: DataType) -> Ident {
    Ident::with_quote('"', format!("@{}", ty.0))
}

fn reference(ty: DataType) -> ast::DataType {
    ast::DataType::Custom(ObjectName::from(vec![type_reference(ty)]), vec![])
}

/// The type that stored text calls by this name.
pub fn referenced(name: &str) -> Option<DataType> {
    name.strip_prefix('@')?.parse().ok().map(DataType).filter(|ty| ty.is_own() || ty.info().is_some())
}

/// The name by which stored text calls the attribute of a composite type that has this number, from 1.
pub fn field_reference(ty: DataType, number: u32) -> Ident {
    Ident::with_quote('"', format!("@{}.{number}", ty.0))
}

/// The inverse of [`field_reference`].
pub fn referenced_field(name: &str) -> Option<(DataType, u32)> {
    let (ty, number) = name.strip_prefix('@')?.split_once('.')?;
    Some((DataType(ty.parse().ok()?), number.parse().ok()?))
}

/// The present name of the attribute that stored text calls by this name.
pub fn field_name(reference: &str) -> Option<Arc<str>> {
    let (ty, number) = referenced_field(reference)?;
    Some(own::attributes(ty)?.get(number.checked_sub(1)? as usize)?.as_ref()?.name.clone())
}

/// A `regclass` constant as pinned text has it.
pub fn relation_constant(oid: Oid) -> String {
    format!("'{oid}'::{}", reference(DataType::REGCLASS))
}

/// The relations that pinned text has as `regclass` constants.
pub fn relation_constants(text: &str) -> impl Iterator<Item = Oid> {
    text.match_indices("'::\"@2205\"").filter_map(|(end, _)| text[..end].rsplit('\'').next()?.parse().ok())
}

/// A string literal that prints correctly: sqlparser takes some quotes in a plain literal for escaped already.
pub(super) fn string(text: String) -> Value {
    if text.contains("''") || text.contains("\\'") { Value::EscapedStringLiteral(text) } else { Value::SingleQuotedString(text) }
}

fn cast(expr: Expr, data_type: ast::DataType) -> Expr {
    Expr::Cast { kind: CastKind::DoubleColon, expr: parenthesised(&expr), data_type, format: None }
}

/// Whether the name of a type depends on the search path.
fn is_in_schema(ty: DataType) -> bool {
    ty.is_own() || ty.needs_extension()
}

fn own_type(ty: &ast::DataType) -> Option<DataType> {
    syntax::resolve_written(ty).ok().map(|(ty, _)| ty).filter(|ty| is_in_schema(*ty))
}

/// Replaces the name of a user's type by a reference.
fn pin_type(data_type: &mut ast::DataType) {
    if let Some(ty) = own_type(data_type) {
        *data_type = ast::DataType::Custom(ObjectName::from(vec![type_reference(ty)]), modifiers(data_type));
    }
}

/// The modifiers of a named type, or of the elements of an array of one.
fn modifiers(data_type: &ast::DataType) -> Vec<ast::TypeModifier> {
    use ast::ArrayElemTypeDef::{Qualified, SquareBracket};
    match data_type {
        ast::DataType::Custom(_, modifiers) => modifiers.clone(),
        ast::DataType::Array(SquareBracket(element, _) | Qualified(element, _)) => modifiers(element),
        _ => Vec::new(),
    }
}

/// The literal and the type of an expression that [`Literals::literal`] has built.
fn typed_literal(expr: &Expr) -> Option<(&Expr, DataType)> {
    let Expr::Cast { expr: literal, data_type: ast::DataType::Custom(name, _), .. } = expr else { return None };
    let ty = referenced(&name.0.first()?.as_ident()?.value)?;
    matches!(**literal, Expr::Value(_)).then_some((&**literal, ty))
}

/// Whether the value of a literal of this type depends on the settings of the session that reads it.
pub fn is_read_by_settings(ty: DataType) -> bool {
    // Bounds of ranges and elements of arrays are read like single values.
    let part = ty.element().unwrap_or(ty);
    let part = part.range_of().unwrap_or(part);
    let part = part.range_subtype().unwrap_or(part);
    matches!(part, DataType::TIMESTAMPTZ | DataType::TIMESTAMP | DataType::DATE | DataType::TIME | DataType::TIMETZ | DataType::INTERVAL)
}

/// The same in pinned form, if `pins`. `session` has read the literals.
pub fn store_as(tree: &mut impl VisitMut, literals: &[TypedLiteral], session: &SessionView, pins: bool) {
    Literals::new(literals, session, pins).rewrite(tree);
}

struct Literals<'a> {
    readings: BTreeMap<Location, Vec<&'a TypedLiteral>>,
    session: &'a SessionView,
    pins: bool,
}

impl<'a> Literals<'a> {
    fn new(literals: &'a [TypedLiteral], session: &'a SessionView, pins: bool) -> Self {
        let mut readings: BTreeMap<Location, Vec<&TypedLiteral>> = BTreeMap::new();
        literals.iter().for_each(|literal| readings.entry(literal.at).or_default().push(literal));
        Literals { readings, session, pins }
    }

    fn rewrite(&self, tree: &mut impl VisitMut) {
        let _ = walk::visit_expressions_mut(tree, |expr| {
            crate::catalog::extension::unqualify(expr);
            definition_list(expr).iter_mut().for_each(|column| pin_type(&mut column.data_type));
            if let Some(stored) = self.expression(expr) {
                *expr = stored;
            }
            ControlFlow::<()>::Continue(())
        });
        each_factor(tree, |factor| defined_types(factor).for_each(pin_type));
    }

    /// The replacement of an expression whose operands are rewritten already.
    fn expression(&self, expr: &mut Expr) -> Option<Expr> {
        match expr {
            Expr::Value(value) => self.literal(value),
            Expr::TypedString(typed) => {
                let literal = self.literal(&mut typed.value);
                // `char 'abc'` has no length, unlike `'abc'::char`.
                if matches!(typed.data_type, ast::DataType::Char(None) | ast::DataType::Character(None) | ast::DataType::Bit(None)) {
                    return literal;
                }
                let is_replaced = literal.is_some() || own_type(&typed.data_type).is_some();
                let literal = literal.unwrap_or_else(|| Expr::Value(typed.value.clone()));
                is_replaced
                    .then(|| explicit_cast(&literal, &typed.data_type).unwrap_or_else(|| cast(literal, typed.data_type.clone_tree())))
            }
            Expr::Interval(interval) => {
                let bare = typed_literal(&interval.value)?.0.clone_tree();
                let typed = std::mem::replace(&mut *interval.value, bare);
                let has_modifier =
                    interval.leading_field.is_some() || interval.leading_precision.or(interval.fractional_seconds_precision).is_some();
                (!has_modifier).then_some(typed)
            }
            Expr::Cast { expr: inner, data_type, .. } => explicit_cast(inner, data_type),
            Expr::Function(call) => call_as_cast(call),
            _ => None,
        }
    }

    /// Gives a string literal a text that every session reads alike. Returns it with its type, if the stored form has that.
    fn literal(&self, literal: &mut ast::ValueWithSpan) -> Option<Expr> {
        if matches!(literal.value, Value::SingleQuotedByteStringLiteral(_) | Value::HexStringLiteral(_)) {
            return None;
        }
        let written = literal.value.clone().into_string()?;
        let readings: Vec<&TypedLiteral> =
            self.readings.get(&literal.span.start)?.iter().copied().filter(|read| *read.written == *written).collect();
        let read = readings.iter().find(|read| read.ty.is_own()).or(readings.first())?;
        if !read.ty.is_own() && readings.iter().any(|other| other.ty != read.ty) {
            if let Some(text) = self.common_text(&readings) {
                literal.value = string(text);
            }
            return None;
        }
        let is_typed = read.ty.is_own() || (self.pins && !read.ty.is_pseudo());
        if is_typed || is_read_by_settings(read.ty) {
            literal.value = string(value_text(read));
        }
        is_typed.then(|| cast(Expr::Value(literal.value.clone().with_span(Span::empty())), reference(read.ty)))
    }

    /// `'…' BETWEEN day AND moment` reads its literal as two types. Finds a text that gives each of them its value in every session.
    fn common_text(&self, readings: &[&TypedLiteral]) -> Option<String> {
        let most_exact_first = [DataType::TIMESTAMPTZ, DataType::TIMETZ, DataType::TIMESTAMP, DataType::DATE];
        let read = most_exact_first.iter().find_map(|ty| readings.iter().find(|read| read.ty == *ty))?;
        let local = SessionView { timezone: self.session.timezone.clone(), ..neutral_session().clone() };
        let text = to_text(&read.value, read.ty, &local);
        let is_same =
            |read: &&TypedLiteral| parse_text(read.ty, NO_TYPMOD, &text, neutral_session()).is_ok_and(|value| value == read.value);
        readings.iter().all(is_same).then_some(text)
    }
}

/// The text of a literal's value, without names and independent of settings.
fn value_text(read: &TypedLiteral) -> String {
    if read.ty == DataType::REGTYPE {
        return to_text(&read.value, DataType::OID, neutral_session());
    }
    let text = lasting_text(&read.value, read.ty);
    // Some values have no text that reads back, for example a `"char"` above 127.
    let reads_back = || parse_text(read.ty, NO_TYPMOD, &text, neutral_session()).is_ok_and(|value| lasting_text(&value, read.ty) == text);
    if read.ty.is_own() || *text == *read.written || reads_back() { text } else { read.written.to_string() }
}

/// `ltree(x)` as the cast that it is, so that the definition depends on the type and prints its schema.
fn call_as_cast(call: &ast::Function) -> Option<Expr> {
    let ([ObjectNamePart::Identifier(name)], ast::FunctionArguments::List(list)) = (&call.name.0[..], &call.args) else { return None };
    let [ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(argument))] = &list.args[..] else { return None };
    let (ty, _) = DataType::from_extension_typname(&name.value).filter(|_| functions_named(&name.value).is_empty())?;
    Some(cast(argument.clone_tree(), reference(ty)))
}

/// The replacement of `inner::data_type`, if it needs one.
fn explicit_cast(inner: &Expr, data_type: &ast::DataType) -> Option<Expr> {
    let (to, typmod) = syntax::resolve_written(data_type).ok()?;
    let pinned = || {
        let mut pinned = data_type.clone_tree();
        pin_type(&mut pinned);
        pinned
    };
    match typed_literal(inner) {
        Some((_, ty)) if (ty == to && typmod == NO_TYPMOD) || to == DataType::UNKNOWN => Some(inner.clone_tree()),
        Some((literal, ty)) if ty == to => Some(cast(literal.clone_tree(), pinned())),
        _ => is_in_schema(to).then(|| cast(inner.clone_tree(), pinned())),
    }
}

/// The column definition list of a call in `ROWS FROM`; empty for any other expression.
pub fn definition_list(expr: &mut Expr) -> &mut [ast::ColumnDef] {
    match expr {
        Expr::Cast { data_type: ast::DataType::Table(Some(columns)), .. } => columns,
        _ => &mut [],
    }
}

/// The types in the column definition list of a function in FROM.
fn defined_types(factor: &mut TableFactor) -> impl Iterator<Item = &mut ast::DataType> {
    let alias = match factor {
        TableFactor::Table { alias, args: Some(_), .. } | TableFactor::Function { alias, .. } => alias.as_mut(),
        _ => None,
    };
    alias.into_iter().flat_map(|alias| &mut alias.columns).filter_map(|column| column.data_type.as_mut())
}

/// `CAST(a + b AS t)` needs parentheses as `(a + b)::t`.
fn parenthesised(expr: &Expr) -> Box<Expr> {
    match expr {
        Expr::Value(_)
        | Expr::Identifier(_)
        | Expr::CompoundIdentifier(_)
        | Expr::Function(_)
        | Expr::Cast { .. }
        | Expr::Nested(_)
        | Expr::Tuple(_)
        | Expr::Array(_) => Box::new(expr.clone_tree()),
        _ => Box::new(Expr::Nested(Box::new(expr.clone_tree()))),
    }
}

/// Gives stored syntax the present names of types, labels and fields.
pub(crate) fn show(tree: &mut impl VisitMut) {
    show_with(tree, &|value, ty| to_text(value, ty, neutral_session()));
}

/// The same; `object_text` prints a value whose text depends on the session: on its search path, time zone or output styles.
pub fn show_with(tree: &mut impl VisitMut, object_text: &dyn Fn(&Datum, DataType) -> String) {
    let _ = walk::visit_expressions_mut(tree, |expr| {
        definition_list(expr).iter_mut().for_each(|column| _ = show_type(&mut column.data_type));
        match expr {
            Expr::Cast { expr: inner, data_type, .. } => {
                let referenced = show_type(data_type);
                if let Expr::Value(literal) = &mut **inner
                    && let Some(ty) = referenced.or_else(|| date_type(data_type))
                {
                    show_literal(&mut literal.value, ty, object_text);
                }
            }
            Expr::CompoundFieldAccess { access_chain, .. } => {
                for field in fields(access_chain) {
                    if let Some(name) = field_name(&field.value) {
                        *field = identifier(&name);
                    }
                }
            }
            Expr::Function(call) => {
                if let [ObjectNamePart::Identifier(name)] = &mut call.name.0[..]
                    && let Some(ty) = referenced(&name.value)
                {
                    *name = Ident::new(ty.name());
                }
                show_routine(&mut call.name);
                crate::catalog::pinned::user_objects::show(expr);
            }
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    each_factor(tree, |factor| {
        crate::catalog::pinned::function::show(factor);
        defined_types(factor).for_each(|data_type| _ = show_type(data_type));
        if let TableFactor::Table { name, args: Some(_), .. } | TableFactor::Function { name, .. } = factor {
            show_routine(name);
        }
    });
}

fn show_routine(name: &mut ObjectName) {
    if let Some(shown) = routine::pinned(name).and_then(|oid| own::seen()?.routine_name(oid)) {
        *name = ObjectName::from(vec![Ident::new(shown)]);
    }
}

/// The names of the fields that a chain of accesses selects.
pub fn fields(chain: &mut [AccessExpr]) -> impl Iterator<Item = &mut Ident> {
    chain.iter_mut().filter_map(|access| if let AccessExpr::Dot(Expr::Identifier(name)) = access { Some(name) } else { None })
}

/// Replaces a reference by the name of its type, and returns the type.
fn show_type(data_type: &mut ast::DataType) -> Option<DataType> {
    let ast::DataType::Custom(name, modifiers) = &*data_type else { return None };
    let ty = referenced(&name.0.first()?.as_ident()?.value)?;
    let typmod = modifiers.first().and_then(|dimensions| dimensions.to_string().trim_matches('\'').parse().ok()).unwrap_or(NO_TYPMOD);
    *data_type = ast::DataType::Custom(ObjectName::from(vec![Ident::new(format_typed(ty, typmod))]), vec![]);
    Some(ty)
}

/// The type of a date or timestamp that stored text names, as it does if the type has a modifier.
fn date_type(data_type: &ast::DataType) -> Option<DataType> {
    let (ty, _) = syntax::resolve(data_type).ok()?;
    matches!(ty.element().unwrap_or(ty), DataType::DATE | DataType::TIMESTAMP | DataType::TIMESTAMPTZ).then_some(ty)
}

/// Whether the text of a value of this type can depend on the settings of the session that prints it.
pub(crate) fn is_printed_by_settings(ty: DataType) -> bool {
    ty.is_own() || is_read_by_settings(ty) || ty.element().unwrap_or(ty) == DataType::BYTEA
}

fn show_literal(literal: &mut Value, ty: DataType, object_text: &dyn Fn(&Datum, DataType) -> String) {
    if (ty.element().unwrap_or(ty).is_reg() || is_printed_by_settings(ty))
        && let Some(text) = literal.clone().into_string()
        && let Ok(value) = parse_text(ty, NO_TYPMOD, &text, Io::from(neutral_session()))
    {
        *literal = string(object_text(&value, ty));
    }
}

/// A stored query with the names of the moment.
pub fn shown_query(text: &str) -> String {
    if !text.contains("\"@") {
        return text.to_owned();
    }
    match crate::front::parse_one(text) {
        Ok(Some(crate::front::Parsed { statement: crate::front::Statement::Query { ast, .. }, .. })) => {
            let mut tree = (*ast).clone_tree();
            show(&mut tree);
            tree.to_string()
        }
        _ => text.to_owned(),
    }
}

/// The types that stored text names in casts, constants and column definition lists.
pub fn named_types(text: &str) -> impl Iterator<Item = DataType> {
    text.match_indices("\"@").filter_map(|(at, _)| {
        let (name, rest) = text[at + 1..].split_once('"')?;
        // These follow the name of a relation, and that of a range's constructor.
        referenced(name).filter(|_| !rest.starts_with(['.', '(']))
    })
}

/// Whether stored text names a type or an array of it, also as a `regtype` constant.
pub fn mentions(text: &str, ty: DataType) -> bool {
    if !text.contains("\"@") {
        return false;
    }
    let named = |ty: DataType| {
        let name = type_reference(ty).to_string();
        // With a period behind it, this is the name of a pinned relation.
        text.match_indices(&name).any(|(at, _)| !text[at + name.len()..].starts_with('.'))
            || text.contains(&format!("'{}'::{}", ty.0, reference(DataType::REGTYPE)))
    };
    named(ty) || ty.array_type().is_some_and(named)
}

/// Whether stored text selects the attribute of a composite type that has this number.
pub fn mentions_field(text: &str, ty: DataType, number: u32) -> bool {
    text.contains(&field_reference(ty, number).to_string())
}
