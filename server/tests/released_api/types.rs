//! `meridian_sql`: values, errors and plan expressions.

use std::cmp::Ordering;
use std::sync::Arc;

use meridian_sql::error::{ErrorFields, SqlError, SqlState};
use meridian_sql::plan::expr::{DomainChecks, Expr, FunctionRef, SubqueryKind};
use meridian_sql::plan::node::Plan;
use meridian_sql::types::{Array, DataType, Datum, Interval, Jsonb, Multirange, Numeric, Other, Position, Range, Record};
use meridian_txn::api::KvError;

has_fields! {
    Array { element: DataType, dims: Vec<(i32, i32)>, elements: Vec<Datum> }
    Interval { months: i32, days: i32, micros: i64 }
    SqlError { code: SqlState, message: String, more: Option<Box<ErrorFields>> }
    ErrorFields {
        detail: Option<String>, hint: Option<String>, position: Option<u32>, inner: Option<(u32, String)>, context: Option<String>,
        schema: Option<String>, table: Option<String>, column: Option<String>, datatype: Option<String>, constraint: Option<String>,
        kv: Option<KvError>
    }
}

has_variants! {
    Datum {
        Null, Bool(bool), Int2(i16), Int4(i32), Int8(i64), Float4(f32), Float8(f64), Numeric(Arc<Numeric>), Text(Arc<str>), Char(u8),
        Bytea(Arc<[u8]>), Date(i32), Time(i64), TimeTz(i64, i32), Timestamp(i64), TimestampTz(i64), Interval(Interval), Uuid(Arc<[u8; 16]>),
        Json(Arc<str>), Jsonb(Arc<Jsonb>), Array(Arc<Array>), Oid(u32), Record(Record), Void, Enum(DataType, Position), Range(Arc<Range>),
        Multirange(Arc<Multirange>), Other(Arc<Other>)
    }
    Expr {
        Const { value: Datum, ty: DataType }, Column { ordinal: usize, ty: DataType }, Outer { depth: usize, ordinal: usize, ty: DataType },
        Param { index: usize, ty: DataType }, Call { function: FunctionRef, args: Vec<Expr>, ty: DataType },
        Cast { input: Box<Expr>, from: DataType, to: DataType, typmod: i32, explicit: bool }, And(Vec<Expr>), Or(Vec<Expr>), Not(Box<Expr>),
        IsNull { input: Box<Expr>, negated: bool }, IsBool { input: Box<Expr>, value: Option<bool>, negated: bool },
        IsDistinct { left: Box<Expr>, right: Box<Expr>, negated: bool },
        Case { branches: Vec<(Expr, Expr)>, otherwise: Option<Box<Expr>>, ty: DataType },
        Let { slot: usize, value: Box<Expr>, body: Box<Expr> }, Bound { slot: usize, ty: DataType },
        Coalesce { args: Vec<Expr>, ty: DataType }, MinMax { args: Vec<Expr>, greatest: bool, ty: DataType },
        AnyAll { left: Box<Expr>, array: Box<Expr>, function: FunctionRef, all: bool },
        Array { elements: Vec<Expr>, element: DataType, nested: bool },
        Subscript { input: Box<Expr>, indices: Vec<(Option<Expr>, Option<Expr>, bool)>, ty: DataType }, Row { fields: Vec<Expr> },
        Field { input: Box<Expr>, index: usize, ty: DataType },
        Subquery { plan: Arc<Plan>, kind: SubqueryKind, correlated: bool, volatile: bool, ty: DataType },
        ExecutorCall { function: FunctionRef, args: Vec<Expr>, ty: DataType }, Domain { input: Box<Expr>, checks: Arc<DomainChecks> }
    }
    SubqueryKind {
        Scalar, Exists, AnyAll { left: Box<Expr>, function: FunctionRef, all: bool },
        RowIn { left: Vec<Expr>, functions: Vec<FunctionRef> }, Array { element: DataType }
    }
}

#[test]
fn values_convert_and_compare() {
    assert_eq!((Datum::Int4(7).as_i64(), Datum::Bool(true).as_bool()), (Some(7), Some(true)));
    assert_eq!(Datum::text("a").as_str(), Some("a"));
    assert_eq!(Datum::Int8(1).natural_type(), DataType::INT8);
    assert_eq!(Datum::Int4(1).compare(&Datum::Int4(2)), Ordering::Less);
}

#[test]
fn a_record_is_a_slice_of_values() {
    let values: Arc<[Datum]> = Arc::from([Datum::Int4(1), Datum::Null]);
    let record = Record::from(values.clone());
    assert!(record.len() == 2 && record[1].is_null());
    assert_eq!(Arc::<[Datum]>::from(record), values);
    assert_eq!(Record::anonymous(vec![Datum::Null], [DataType::TEXT], None).type_at(0), DataType::TEXT);
}

#[test]
fn errors_have_a_state_and_details() {
    let error = SqlError::new(SqlState::DIVISION_BY_ZERO, "division by zero").hint("use NULLIF");
    assert_eq!(error.code.as_str(), "22012");
    assert_eq!(error.more.unwrap().hint.as_deref(), Some("use NULLIF"));
}

#[test]
fn expressions_have_types() {
    let value = Box::new(Expr::Const { value: Datum::Int4(1), ty: DataType::INT4 });
    let bound = Expr::Let { slot: 0, value, body: Box::new(Expr::Bound { slot: 0, ty: DataType::INT4 }) };
    assert_eq!(bound.ty(), DataType::INT4);
    assert_eq!(Expr::IsNull { input: Box::new(bound), negated: false }.ty(), DataType::BOOL);
}
