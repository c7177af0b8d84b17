//! Recognizes the calls that build a JSON object with the same keys for every row.

use crate::exec::eval::{EvalCx, constant};
use crate::functions::records::NAMED_ROW;
use crate::functions::{FunctionDef, ObjectStyle, ObjectTemplate};
use crate::plan::expr::Expr;
use crate::types::own::attributes;
use crate::types::{DataType, Datum};

/// A template, and the expressions of its values.
type Object<'e> = (ObjectTemplate, Vec<&'e Expr>);

/// The object that a call builds, if its keys do not depend on the row.
pub(super) fn object<'e>(function: &FunctionDef, args: &'e [Expr], cx: &EvalCx<'_>) -> Option<Object<'e>> {
    match (function.name, args) {
        ("to_jsonb", [row]) => of_row(ObjectStyle::Jsonb, row),
        ("to_json" | "row_to_json", [row]) => of_row(ObjectStyle::Row, row),
        ("jsonb_build_object", _) => of_pairs(ObjectStyle::Jsonb, args, cx),
        ("json_build_object", _) => of_pairs(ObjectStyle::Built, args, cx),
        _ => None,
    }
}

fn of_row(style: ObjectStyle, row: &Expr) -> Option<Object<'_>> {
    match row {
        Expr::Cast { input, to, .. } if to.is_composite() => {
            let Expr::Row { fields } = &**input else { return None };
            let attributes = attributes(*to).filter(|attributes| attributes.len() == fields.len())?;
            let keys = attributes.iter().flatten().map(|attribute| (&*attribute.name, attribute.ty));
            let values = fields.iter().zip(attributes.iter()).filter_map(|(field, attribute)| attribute.as_ref().map(|_| field));
            Some((ObjectTemplate::new(style, keys)?, values.collect()))
        }
        Expr::Call { function, args, .. } if std::ptr::eq(function.0, &NAMED_ROW) => {
            let (Expr::Const { value: Datum::Array(header), .. }, fields) = args.split_first()? else { return None };
            let names: Vec<&str> = header.elements.get(..fields.len())?.iter().map(Datum::as_str).collect::<Option<_>>()?;
            Some((ObjectTemplate::new(style, names.into_iter().zip(fields.iter().map(Expr::ty)))?, fields.iter().collect()))
        }
        _ => None,
    }
}

fn of_pairs<'e>(style: ObjectStyle, args: &'e [Expr], cx: &EvalCx<'_>) -> Option<Object<'e>> {
    let (pairs, []) = args.as_chunks::<2>() else { return None };
    let mut keys = Vec::with_capacity(pairs.len());
    for [key, value] in pairs {
        match constant(key, cx)? {
            Datum::Text(text) if matches!(key.ty(), DataType::TEXT | DataType::UNKNOWN) => keys.push((&**text, value.ty())),
            _ => return None,
        }
    }
    Some((ObjectTemplate::new(style, keys.into_iter())?, pairs.iter().map(|[_, value]| value).collect()))
}
