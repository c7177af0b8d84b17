//! Expressions as bytes: a mirror of [`Expr`] that can be serialized.
//!
//! Functions travel by OID and name and are looked up at the other end; parameters and outer references have become constants. What cannot
//! travel (subqueries, executor calls, volatile functions, look-ups in the catalog) makes the conversion answer `None`: the expression stays here. But
//! if such a part has one value for all rows, the gateway computes it and sends that.
//!
//! Leaseholders of the previous release must understand what is sent. So a new function or kind of expression stays here until the cluster's version
//! has risen, and a new kind goes to the end of [`WireExpr`].

use serde::{Deserialize, Serialize};

use crate::error::{Result, SqlError};
use crate::exec::eval::{EvalCx, eval};
use crate::exec::value;
use crate::functions::records::PLAIN_ROW;
use crate::functions::{FunctionBody, FunctionDef, Volatility, extension_of};
use crate::plan::expr::{Expr, FunctionRef};
use crate::plan::walk;
use crate::plan::weight::is_heavy;
use crate::types::case::has_ascii_letters;
use crate::types::other::citext::CaseFolding;
use crate::types::release::Release;
use crate::types::{DataType, Datum};

/// The largest value that the gateway computes for a leaseholder. Every request of the scan carries it.
const COMPUTED_BYTES_MAX: usize = 1 << 20;

/// A function by identity.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WireFunction(u32, String);

/// [`Expr`], serializable.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum WireExpr {
    Const(#[serde(with = "value::serde_datum")] Datum, DataType),
    Column(u32, DataType),
    Call(WireFunction, Vec<WireExpr>, DataType),
    Cast(Box<WireExpr>, DataType, DataType, i32, bool),
    And(Vec<WireExpr>),
    Or(Vec<WireExpr>),
    Not(Box<WireExpr>),
    IsNull(Box<WireExpr>, bool),
    IsBool(Box<WireExpr>, Option<bool>, bool),
    IsDistinct(Box<WireExpr>, Box<WireExpr>, bool),
    Case(Vec<(WireExpr, WireExpr)>, Option<Box<WireExpr>>, DataType),
    Coalesce(Vec<WireExpr>, DataType),
    MinMax(Vec<WireExpr>, bool, DataType),
    AnyAll(Box<WireExpr>, Box<WireExpr>, WireFunction, bool),
    Array(Vec<WireExpr>, DataType, bool),
    Subscript(Box<WireExpr>, Vec<(Option<WireExpr>, Option<WireExpr>, bool)>, DataType),
    Row(Vec<WireExpr>),
    Field(Box<WireExpr>, u32, DataType),
}

/// What a converted expression needs at the leaseholder.
#[derive(Debug, Default)]
pub(crate) struct Needs {
    /// Stable functions or casts: the session travels along.
    pub session: bool,
}

/// Whether a function may run at a leaseholder: no state, no catalog.
pub(crate) fn pushable(function: &FunctionDef, needs: &mut Needs) -> bool {
    // What has no OID cannot be named to a leaseholder, and helper functions of `information_schema` may read the catalog.
    if function.oid == 0 || function.name.starts_with("_pg_") {
        return false;
    }
    // The conversions between `hstore` and rows need the catalog for the fields' names.
    if matches!(function.name, "hstore" | "populate_record") && function.args.first().is_some_and(|ty| ty.is_pseudo()) {
        return false;
    }
    // The input and output functions of types may need the session and the catalog, whatever their volatility.
    if function.returns == DataType::CSTRING || function.args.contains(&DataType::CSTRING) {
        return false;
    }
    // A leaseholder does not know the database's `LC_CTYPE`.
    if follows_ctype(function) && has_ascii_letters() {
        return false;
    }
    // Without the session a leaseholder refuses what release 15 refuses, such as the difference of infinite timestamps.
    needs.session |= (function.returns == DataType::INTERVAL || function.args == [DataType::TEXT, DataType::INTERVAL]) && Release::is_18();
    match function.volatility {
        Volatility::Immutable => true,
        Volatility::Volatile => false,
        Volatility::Stable => {
            needs.session = true;
            let name = function.name;
            let catalog = [
                "pg_",
                "has_",
                "to_reg",
                "obj_",
                "col_",
                "shobj_",
                "format_type",
                "oidvectortypes",
                "reg",
                "row_security",
                "txid",
                "current_schema",
                "inet_",
                "enum_",
                "default_to_",
                "rehome_",
            ];
            !catalog.iter().any(|prefix| name.starts_with(prefix))
                && !function.args.iter().any(|t| is_catalog_type(*t))
                && !is_catalog_type(function.returns)
        }
    }
}

/// Whether the database's `LC_CTYPE` decides what a function takes for letters: text search, trigrams and `like_regex`.
fn follows_ctype(function: &FunctionDef) -> bool {
    use DataType as T;
    let reads_texts = function.args.iter().any(|ty| matches!(*ty, T::TEXT | T::JSON | T::JSONB));
    let searches = function.args.iter().chain([&function.returns]).any(|ty| matches!(*ty, T::TSVECTOR | T::TSQUERY | T::JSONPATH));
    reads_texts && (searches || function.name.starts_with("ts_") || extension_of(function.oid) == Some("pg_trgm"))
}

/// Types whose text form is looked up in the catalog.
fn is_catalog_type(ty: DataType) -> bool {
    // Labels of enums and names of attributes are in the catalog too.
    ty.is_reg() || ty.is_own() || ty.element().is_some_and(|e| e.is_reg())
}

impl WireFunction {
    /// The identity of a function.
    pub fn of(function: &FunctionDef) -> Self {
        WireFunction(function.oid, function.name.to_owned())
    }
    /// The function.
    pub fn resolve(&self) -> Result<FunctionRef> {
        crate::functions::registry::function_by_oid(self.0)
            .filter(|f| f.name == self.1)
            .map(FunctionRef)
            .ok_or_else(|| SqlError::internal(format!("no function {}#{}", self.1, self.0)))
    }
}

/// The value of a call or cast whose operands depend on no row: it is the same for all of them. What fails is left to the first row, if there is one.
fn computed(expr: &Expr, operands: &[WireExpr], cx: &mut EvalCx<'_>) -> Option<Datum> {
    let constant = operands.iter().all(|operand| matches!(operand, WireExpr::Const(..)));
    if constant && !is_heavy(expr) { eval(expr, &[], cx).ok() } else { None }
}

/// Whether an expression has one value for all rows of a scan, and the gateway can compute it at once.
fn is_row_independent(expr: &Expr) -> bool {
    let varies = &mut |part: &Expr| match part {
        Expr::Call { function, .. } | Expr::AnyAll { function, .. } => {
            function.0.volatility == Volatility::Volatile || !matches!(function.0.body, FunctionBody::Scalar(_) | FunctionBody::Typed(_))
        }
        Expr::Column { .. } | Expr::Subquery { .. } | Expr::ExecutorCall { .. } | Expr::Domain { .. } | Expr::Bound { .. } => true,
        _ => false,
    };
    !matches!(expr.ty(), DataType::RECORD | DataType::RECORD_ARRAY) && !walk::any(expr, varies)
}

/// Converts, replacing what depends on no row by its value. That includes what no leaseholder could compute, such as a look-up in the catalog.
pub(crate) fn to_wire(expr: &Expr, cx: &mut EvalCx<'_>, needs: &mut Needs) -> Result<Option<WireExpr>> {
    let session = needs.session;
    if let Some(wire) = convert(expr, cx, needs)? {
        return Ok(Some(wire));
    }
    // What fails is left to the first row, if there is one.
    let Some(Ok(datum)) = is_row_independent(expr).then(|| eval(expr, &[], cx)) else { return Ok(None) };
    needs.session = session;
    let mut encoded = Vec::new();
    value::encode_spill(std::slice::from_ref(&datum), &mut encoded);
    Ok((encoded.len() <= COMPUTED_BYTES_MAX).then(|| WireExpr::Const(datum, expr.ty())))
}

fn convert(expr: &Expr, cx: &mut EvalCx<'_>, needs: &mut Needs) -> Result<Option<WireExpr>> {
    if super::text_search::needs_catalog(expr, cx.functions.session) {
        return Ok(None);
    }
    // A leaseholder does not know the base type of a domain, and would count the trailing blanks.
    if expr.ty().is_domain() && expr.ty().base() == DataType::BPCHAR {
        return Ok(None);
    }
    macro_rules! one {
        ($e:expr) => {
            match to_wire($e, cx, needs)? {
                Some(wire) => wire,
                None => return Ok(None),
            }
        };
    }
    macro_rules! boxed {
        ($e:expr) => {
            Box::new(one!($e))
        };
    }
    macro_rules! many {
        ($e:expr) => {{
            let mut out = Vec::with_capacity($e.len());
            for e in $e {
                out.push(one!(e));
            }
            out
        }};
    }
    Ok(Some(match expr {
        // A leaseholder's records have no names and types.
        Expr::Row { .. }
        | Expr::Const { ty: DataType::RECORD | DataType::RECORD_ARRAY, .. }
        | Expr::Param { ty: DataType::RECORD | DataType::RECORD_ARRAY, .. }
        | Expr::Outer { ty: DataType::RECORD | DataType::RECORD_ARRAY, .. } => return Ok(None),
        Expr::Const { value, ty } => WireExpr::Const(value.clone(), *ty),
        Expr::Param { ty, .. } | Expr::Outer { ty, .. } => WireExpr::Const(eval(expr, &[], cx)?, *ty),
        Expr::Column { ordinal, ty } => WireExpr::Column(*ordinal as u32, *ty),
        Expr::Call { function, args, ty } => {
            let session = needs.session;
            if !pushable(function.0, needs) || !matches!(function.0.body, FunctionBody::Scalar(_)) {
                return Ok(None);
            }
            let args = many!(args);
            if let Some(value) = computed(expr, &args, cx) {
                needs.session = session;
                return Ok(Some(WireExpr::Const(value, *ty)));
            }
            WireExpr::Call(WireFunction::of(function.0), args, *ty)
        }
        Expr::Cast { input, from, to, typmod, explicit } => {
            // Only the session knows its `ctid` handles.
            if [*from, *to].into_iter().any(|ty| is_catalog_type(ty) || ty.element().unwrap_or(ty) == DataType::TID) {
                return Ok(None);
            }
            let session = std::mem::replace(&mut needs.session, true);
            let input = one!(input);
            if let Some(value) = computed(expr, std::slice::from_ref(&input), cx) {
                needs.session = session;
                return Ok(Some(WireExpr::Const(value, *to)));
            }
            // A leaseholder does not know how the database folds cases.
            if to.element().unwrap_or(*to) == DataType::CITEXT && CaseFolding::current() != CaseFolding::Full {
                return Ok(None);
            }
            WireExpr::Cast(Box::new(input), *from, *to, *typmod, *explicit)
        }
        Expr::And(args) => WireExpr::And(many!(args)),
        Expr::Or(args) => WireExpr::Or(many!(args)),
        Expr::Not(input) => WireExpr::Not(boxed!(input)),
        // On the wire, `IsNull` of a row looks at its fields.
        Expr::IsNull { input, .. } if is_row(input) => return Ok(None),
        Expr::IsNull { input, negated } => WireExpr::IsNull(boxed!(input), *negated),
        Expr::IsBool { input, value, negated } => WireExpr::IsBool(boxed!(input), *value, *negated),
        Expr::IsDistinct { left, right, negated } => WireExpr::IsDistinct(boxed!(left), boxed!(right), *negated),
        Expr::Case { branches, otherwise, ty } => {
            let mut out = Vec::with_capacity(branches.len());
            for (condition, result) in branches {
                out.push((one!(condition), one!(result)));
            }
            let otherwise = match otherwise {
                Some(e) => Some(boxed!(e)),
                None => None,
            };
            WireExpr::Case(out, otherwise, *ty)
        }
        Expr::Coalesce { args, ty } => WireExpr::Coalesce(many!(args), *ty),
        Expr::MinMax { args, greatest, ty } => WireExpr::MinMax(many!(args), *greatest, *ty),
        Expr::AnyAll { left, array, function, all } => {
            if !pushable(function.0, needs) {
                return Ok(None);
            }
            WireExpr::AnyAll(boxed!(left), boxed!(array), WireFunction::of(function.0), *all)
        }
        Expr::Array { elements, element, nested } => WireExpr::Array(many!(elements), *element, *nested),
        Expr::Subscript { input, indices, ty } => {
            let mut out = Vec::with_capacity(indices.len());
            for (lower, upper, slice) in indices {
                let lower = match lower {
                    Some(e) => Some(one!(e)),
                    None => None,
                };
                let upper = match upper {
                    Some(e) => Some(one!(e)),
                    None => None,
                };
                out.push((lower, upper, *slice));
            }
            WireExpr::Subscript(boxed!(input), out, *ty)
        }
        Expr::Field { input, index, ty } => WireExpr::Field(boxed!(input), *index as u32, *ty),
        Expr::Subquery { .. } | Expr::ExecutorCall { .. } | Expr::Domain { .. } | Expr::Let { .. } | Expr::Bound { .. } => return Ok(None),
    }))
}

fn is_row(e: &Expr) -> bool {
    e.ty() == DataType::RECORD || e.ty().base().is_composite()
}

/// Converts back.
pub(crate) fn from_wire(wire: WireExpr) -> Result<Expr> {
    let boxed = |e: Box<WireExpr>| from_wire(*e).map(Box::new);
    let many = |es: Vec<WireExpr>| es.into_iter().map(from_wire).collect::<Result<Vec<_>>>();
    Ok(match wire {
        WireExpr::Const(value, ty) => Expr::Const { value, ty },
        WireExpr::Column(ordinal, ty) => Expr::Column { ordinal: ordinal as usize, ty },
        WireExpr::Call(function, args, ty) => Expr::Call { function: function.resolve()?, args: many(args)?, ty },
        WireExpr::Cast(input, from, to, typmod, explicit) => Expr::Cast { input: boxed(input)?, from, to, typmod, explicit },
        WireExpr::And(args) => Expr::And(many(args)?),
        WireExpr::Or(args) => Expr::Or(many(args)?),
        WireExpr::Not(input) => Expr::Not(boxed(input)?),
        WireExpr::IsNull(input, negated) => match from_wire(*input)? {
            row if is_row(&row) => crate::plan::bind::row_null_test(row, negated),
            value => Expr::IsNull { input: Box::new(value), negated },
        },
        WireExpr::IsBool(input, value, negated) => Expr::IsBool { input: boxed(input)?, value, negated },
        WireExpr::IsDistinct(left, right, negated) => Expr::IsDistinct { left: boxed(left)?, right: boxed(right)?, negated },
        WireExpr::Case(branches, otherwise, ty) => Expr::Case {
            branches: branches.into_iter().map(|(c, r)| Ok((from_wire(c)?, from_wire(r)?))).collect::<Result<Vec<_>>>()?,
            otherwise: otherwise.map(boxed).transpose()?,
            ty,
        },
        WireExpr::Coalesce(args, ty) => Expr::Coalesce { args: many(args)?, ty },
        WireExpr::MinMax(args, greatest, ty) => Expr::MinMax { args: many(args)?, greatest, ty },
        WireExpr::AnyAll(left, array, function, all) => {
            Expr::AnyAll { left: boxed(left)?, array: boxed(array)?, function: function.resolve()?, all }
        }
        WireExpr::Array(elements, element, nested) => Expr::Array { elements: many(elements)?, element, nested },
        WireExpr::Subscript(input, indices, ty) => Expr::Subscript {
            input: boxed(input)?,
            indices: indices
                .into_iter()
                .map(|(l, u, s)| Ok((l.map(from_wire).transpose()?, u.map(from_wire).transpose()?, s)))
                .collect::<Result<Vec<_>>>()?,
            ty,
        },
        WireExpr::Row(fields) => Expr::Call { function: FunctionRef(&PLAIN_ROW), args: many(fields)?, ty: DataType::RECORD },
        WireExpr::Field(input, index, ty) => Expr::Field { input: boxed(input)?, index: index as usize, ty },
    })
}
