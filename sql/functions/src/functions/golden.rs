//! `testdata/expressions.txt` against the registry: each expression is parsed, resolved, its arguments coerced, the body called, and
//! type and text (or SQLSTATE and message) compared with what PostgreSQL 15 answered.
//!
//! The evaluator here is the smallest thing that can do that: literals, casts, arrays, operators, calls.

use std::collections::BTreeMap;

use sqlparser::ast::{self, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Value};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::parser::Parser;

use super::*;
use crate::error::SqlError;
use crate::types::{CastContext, apply_cast, find_cast, parse_text, to_text};

pub(super) fn session() -> SessionView {
    SessionView {
        user: "root".into(),
        session_user: "root".into(),
        database: "defaultdb".into(),
        search_path: vec!["public".into()],
        timezone: "UTC".into(),
        datestyle: "ISO, MDY".into(),
        intervalstyle: "postgres".into(),
        extra_float_digits: 1,
        bytea_escape: false,
        backend_pid: 1,
        settings: BTreeMap::new(),
        seeded: Default::default(),
        ctid_handles: Default::default(),
        client: String::new(),
    }
}

type Typed = (DataType, Datum);

fn coerce(cx: &mut EvalContext<'_>, (from, value): Typed, to: DataType, context: CastContext) -> Result<Datum> {
    if from == to || to == DataType::ANY || matches!(value, Datum::Null) {
        return Ok(value);
    }
    if let (DataType::UNKNOWN, Datum::Text(text)) = (from, &value) {
        return parse_text(to, -1, text, &*cx);
    }
    let cast = find_cast(from, to, context).ok_or_else(|| SqlError::internal(format!("no cast {} to {}", from.name(), to.name())))?;
    apply_cast(&cast, value, -1, context == CastContext::Explicit, cx)
}

fn call(cx: &mut EvalContext<'_>, call: ResolvedCall, args: Vec<Typed>) -> Result<Typed> {
    let mut values = Vec::new();
    for (value, ty) in args.into_iter().zip(&call.arg_types) {
        values.push(coerce(cx, value, *ty, CastContext::Implicit)?);
    }
    if let Some(from) = call.pack_from {
        let tail = values.split_off(from);
        let element = call.arg_types[from];
        values.push(Datum::Array(std::sync::Arc::new(crate::types::Array::vector(element, tail))));
    }
    if call.def.strict && values.iter().any(|v| matches!(v, Datum::Null)) {
        return Ok((call.returns, Datum::Null));
    }
    let value = match call.def.body {
        FunctionBody::Scalar(f) => f(cx, &values)?,
        FunctionBody::Typed(f) => f(cx, &call.arg_types, &values)?,
        _ => return Err(SqlError::internal("not scalar")),
    };
    Ok((call.returns, value))
}

fn function(cx: &mut EvalContext<'_>, name: &str, args: Vec<Typed>) -> Result<Typed> {
    let types: Vec<DataType> = args.iter().map(|a| a.0).collect();
    if let Some(to) = cast_by_function_name(name, &types) {
        let [arg] = <[Typed; 1]>::try_from(args).unwrap_or_else(|_| unreachable!());
        return Ok((to, coerce(cx, arg, to, CastContext::Explicit)?));
    }
    let resolved = resolve_function(name, &types, false)?;
    call(cx, resolved, args)
}

fn operator(cx: &mut EvalContext<'_>, name: &str, left: Option<Typed>, right: Typed) -> Result<Typed> {
    let resolved = resolve_operator(name, left.as_ref().map(|l| l.0), right.0)?;
    call(cx, resolved.call, left.into_iter().chain([right]).collect())
}

fn literal(text: &str) -> Typed {
    (DataType::UNKNOWN, Datum::text(text))
}

fn type_of(ty: &ast::DataType) -> DataType {
    let name = ty.to_string().to_lowercase();
    let (base, array) = match name.strip_suffix("[]") {
        Some(b) => (b.to_owned(), true),
        None => (name, false),
    };
    let base = DataType::from_name(base.split('(').next().unwrap_or_default()).unwrap_or_else(|| panic!("type {base}"));
    if array { base.array_of() } else { base }
}

fn cast(cx: &mut EvalContext<'_>, value: Typed, ty: &ast::DataType) -> Result<Typed> {
    let to = type_of(ty);
    let shown = ty.to_string();
    let typmod = match (to, shown.split_once('(').and_then(|(_, n)| n.strip_suffix(')')).and_then(|n| n.parse::<i32>().ok())) {
        (DataType::BPCHAR | DataType::VARCHAR, Some(n)) => n + 4,
        _ => -1,
    };
    if let (DataType::UNKNOWN, Datum::Text(text)) = &value {
        return Ok((to, parse_text(to, typmod, text, &*cx)?));
    }
    let value = coerce(cx, value, to, CastContext::Explicit)?;
    Ok((to, crate::types::apply_typmod(to, typmod, value, true)?))
}

fn eval(cx: &mut EvalContext<'_>, e: &Expr) -> Result<Typed> {
    Ok(match e {
        Expr::Nested(e) => eval(cx, e)?,
        Expr::Value(v) => match &v.value {
            Value::Number(n, _) => {
                if let Ok(v) = n.parse::<i32>() {
                    (DataType::INT4, Datum::Int4(v))
                } else if let Ok(v) = n.parse::<i64>() {
                    (DataType::INT8, Datum::Int8(v))
                } else {
                    (DataType::NUMERIC, parse_text(DataType::NUMERIC, -1, n, &*cx)?)
                }
            }
            Value::SingleQuotedString(s) | Value::EscapedStringLiteral(s) => literal(s),
            Value::Boolean(b) => (DataType::BOOL, Datum::Bool(*b)),
            Value::Null => (DataType::UNKNOWN, Datum::Null),
            other => panic!("{other:?}"),
        },
        Expr::TypedString(t) => {
            let (Value::SingleQuotedString(s) | Value::EscapedStringLiteral(s)) = &t.value.value else { panic!("{t:?}") };
            cast(cx, literal(s), &t.data_type)?
        }
        Expr::Interval(i) => {
            let value = eval(cx, &i.value)?;
            (DataType::INTERVAL, coerce(cx, value, DataType::INTERVAL, CastContext::Explicit)?)
        }
        Expr::Cast { expr, data_type, .. } => {
            let value = eval(cx, expr)?;
            cast(cx, value, data_type)?
        }
        Expr::Array(a) => array(cx, &a.elem)?,
        Expr::UnaryOp { op, expr } => {
            let value = eval(cx, expr)?;
            operator(cx, op.to_string().trim(), None, value)?
        }
        Expr::BinaryOp { left, op, right } => {
            let (l, r) = (eval(cx, left)?, eval(cx, right)?);
            operator(cx, op.to_string().trim(), Some(l), r)?
        }
        Expr::Like { negated, expr, pattern, escape_char, .. } | Expr::ILike { negated, expr, pattern, escape_char, .. } => {
            let (l, mut r) = (eval(cx, expr)?, eval(cx, pattern)?);
            if let Some(esc) = escape_char {
                let esc = eval(cx, esc)?;
                r = function(cx, "like_escape", vec![r, esc])?;
            }
            let name = match (matches!(e, Expr::ILike { .. }), negated) {
                (false, false) => "~~",
                (false, true) => "!~~",
                (true, false) => "~~*",
                (true, true) => "!~~*",
            };
            operator(cx, name, Some(l), r)?
        }
        Expr::Extract { field, expr, .. } => {
            let value = eval(cx, expr)?;
            function(cx, "extract", vec![literal(&field.to_string().to_lowercase()), value])?
        }
        Expr::Ceil { expr, .. } => {
            let value = eval(cx, expr)?;
            function(cx, "ceil", vec![value])?
        }
        Expr::Floor { expr, .. } => {
            let value = eval(cx, expr)?;
            function(cx, "floor", vec![value])?
        }
        Expr::Substring { expr, substring_from, substring_for, .. } => {
            let mut args = vec![eval(cx, expr)?];
            for part in [substring_from, substring_for].into_iter().flatten() {
                args.push(eval(cx, part)?);
            }
            function(cx, if e.to_string().to_lowercase().starts_with("substr(") { "substr" } else { "substring" }, args)?
        }
        Expr::Trim { expr, .. } => {
            let value = eval(cx, expr)?;
            function(cx, "btrim", vec![value])?
        }
        Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
            let mut args = vec![eval(cx, expr)?, eval(cx, overlay_what)?, eval(cx, overlay_from)?];
            if let Some(part) = overlay_for {
                args.push(eval(cx, part)?);
            }
            function(cx, "overlay", args)?
        }
        Expr::Function(f) => {
            let mut args = Vec::new();
            if let FunctionArguments::List(list) = &f.args {
                for a in &list.args {
                    let FunctionArg::Unnamed(FunctionArgExpr::Expr(a)) = a else { panic!("{a:?}") };
                    args.push(eval(cx, a)?);
                }
            }
            function(cx, &f.name.to_string().to_lowercase(), args)?
        }
        other => panic!("the harness does not know {other:?}"),
    })
}

fn array(cx: &mut EvalContext<'_>, items: &[Expr]) -> Result<Typed> {
    let items = items.iter().map(|e| eval(cx, e)).collect::<Result<Vec<_>>>()?;
    let types: Vec<DataType> = items.iter().map(|i| i.0).collect();
    let common = select_common_type(&types, "ARRAY")?;
    let values = items.into_iter().map(|i| coerce(cx, i, common, CastContext::Implicit)).collect::<Result<Vec<_>>>()?;
    if let (Some(element), [Datum::Array(first), ..]) = (common.element(), &values[..]) {
        let mut dims = vec![(values.len() as i32, 1)];
        dims.extend(&first.dims);
        let elements = values.iter().flat_map(|v| if let Datum::Array(a) = v { a.elements.clone() } else { vec![] }).collect();
        return Ok((common, Datum::Array(std::sync::Arc::new(crate::types::Array { element, dims, elements }))));
    }
    Ok((common.array_of(), Datum::Array(std::sync::Arc::new(crate::types::Array::vector(common, values)))))
}

fn answer(cx: &mut EvalContext<'_>, expression: &str) -> String {
    let parsed = Parser::new(&PostgreSqlDialect {}).try_with_sql(expression).and_then(|mut p| p.parse_expr());
    let parsed = match parsed {
        Ok(p) => p,
        Err(e) => return format!("does not parse: {e}"),
    };
    let shown = match eval(cx, &parsed) {
        Ok((ty, value)) => {
            let ty = if ty == DataType::UNKNOWN { DataType::TEXT } else { ty };
            let text = match &value {
                Datum::Null => "NULL".to_owned(),
                Datum::Bool(b) => b.to_string(),
                v => to_text(v, ty, &*cx),
            };
            format!("{}: {text}", ty.name())
        }
        Err(e) => format!("!{} {}", e.code.as_str(), e.message),
    };
    shown.replace('\n', "\\n")
}

/// Where we differ and know it; an entry that no longer differs fails the test too.
const KNOWN: &[&str] = &[
    // The C library's cbrt is one unit in the last place off.
    "||/ 27.0", "cbrt(27)",
];

#[test]
fn expressions_answer_as_postgresql_15_does() {
    let session = session();
    let mut rng = meridian_clock::Entropy::seeded(1).rng();
    let mut cx = EvalContext { transaction_micros: 0, statement_micros: 0, session: &session, rng: &mut rng, catalog: &NoCatalog };
    let mut wrong = Vec::new();
    for line in include_str!("testdata/expressions.txt").lines().filter(|l| !l.starts_with('#')) {
        let (expression, expected) = line.rsplit_once(" => ").unwrap_or((line, ""));
        let got = answer(&mut cx, expression);
        if (got != expected) != KNOWN.contains(&expression) {
            wrong.push(format!("{expression}\n    PostgreSQL: {expected}\n    Meridian:   {got}"));
        }
    }
    assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
}
