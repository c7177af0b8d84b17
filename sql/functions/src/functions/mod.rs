//! Operators, scalar functions, aggregates and set-returning functions, with PostgreSQL's overload resolution.
//!
//! Everything callable is a [`FunctionDef`] in one static registry; an operator is a name for a function. The binder resolves
//! a call once; the executor then calls a plain `fn` pointer.

mod aggregate;
mod args;
mod arrays;
pub mod assign;
mod bits;
pub mod coerce;
pub mod collation;
mod compare;
pub mod ctid;
mod datetime;
mod enums;
mod extension;
mod float;
mod format;
mod forms;
#[cfg(test)]
mod golden;
mod hash;
mod icu_case;
mod in_range;
mod input_output;
mod integer;
mod json;
pub mod like;
mod modifiers;
mod money;
mod network;
mod numeric;
mod of_views;
pub mod order;
pub mod ordered_set;
mod partition;
mod pg18;
mod random;
mod ranges;
mod record_images;
pub mod records;
mod regexp;
pub mod registry;
pub mod resolve;
pub mod results_of_18;
pub mod sample;
mod search;
mod sets;
mod shapes;
mod sizes;
mod slot_changes;
pub mod sort_key;
pub mod spread;
pub mod sql_json;
mod strings;
mod system;
pub mod terms;
mod text_basic;

pub use coerce::select_common_type;
pub use extension::amcheck::{MERIDIAN_CHECK_OID, is_check_function};
pub use extension::tablefunc::runs_queries;
use format::read_strictly;
pub use format::time_of_day;
pub use json::{JSON_RECORDS, ObjectStyle, ObjectTemplate};
pub use like::{like_escape, like_prefix};
pub use of_views::{view_of_set, views_of_counter};
pub use partition::{has_partition_hash, hash_remainder};
pub use pg18::UuidV7Sequence;
pub use regexp::{like_regex, similar_to_regexp};
pub use registry::{
    ComparisonKind, OperatorDef, all_functions, all_operators, extension_of, function_by_oid, functions_named, is_known_unsupported,
    operators_named, output_columns,
};
pub use resolve::{ResolvedCall, ResolvedOperator, cast_by_function_name, packed_type, resolve_function, resolve_operator};
pub use search::token_dictionaries;
pub use search::vector_of_texts;
pub use sets::{EACH_ROW, ELEMENTS_WITH_BASE, LazyRows, ORDINALITY, lazy as lazy_rows};
pub use slot_changes::reads_slot_changes;
pub use strings::{quote_ident, quote_literal};
pub use system::information_schema::TypeFacts;
pub use system::{VERSION, count_row_ids_on_this_thread, version_text};

use crate::error::Result;
pub use crate::types::context::{CatalogLookup, EvalContext, NoCatalog, SessionView, host_and_port};
use crate::types::{DataType, Datum};

/// How much a result may change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volatility {
    /// Same arguments, same result, for ever.
    Immutable,
    /// Same within a statement.
    Stable,
    /// Any time.
    Volatile,
}

/// The body of a scalar function. Strict functions are never called with a NULL.
pub type ScalarFn = fn(&mut EvalContext<'_>, &[Datum]) -> Result<Datum>;

/// The body of a scalar function that also needs the types of its arguments: those after coercion, one for each given argument.
pub type TypedFn = fn(&mut EvalContext<'_>, &[DataType], &[Datum]) -> Result<Datum>;

/// One group's running state of an aggregate.
pub trait Accumulator: Send {
    /// Feeds one row's arguments (already filtered, and de-duplicated for DISTINCT).
    fn update(&mut self, args: &[Datum]) -> Result<()>;
    /// The state as datums, to be merged elsewhere by [`Accumulator::merge`]: partial aggregation at the leaseholder.
    fn partial(&self) -> Result<Vec<Datum>>;
    /// Merges another accumulator's `partial`.
    fn merge(&mut self, partial: &[Datum]) -> Result<()>;
    /// The result.
    fn finish(&self) -> Result<Datum>;
    /// The result, if no row follows. It may take what the state holds instead of copying it.
    fn into_result(self: Box<Self>) -> Result<Datum> {
        self.finish()
    }
    /// Approximate bytes held, for memory limits.
    fn size(&self) -> usize;
    /// For `min` and `max`: how a value compares with the one held that takes its place. They keep one of the least or greatest and nothing else.
    fn keeps(&self) -> Option<std::cmp::Ordering> {
        None
    }
    /// Whether merging the partial states of consecutive rows, in their order, gives exactly the result of feeding the rows, and a state stays small.
    fn is_associative(&self) -> bool {
        false
    }
    /// What it needs of the values that it is given.
    fn takes(&self) -> Takes {
        Takes::Values
    }
    /// Feeds so many values that are not NULL and whose sum is `sum` × 10^-`scale`, if that is all it takes.
    fn add_sum(&mut self, count: i64, sum: i128, scale: u32) -> Result<()> {
        let _ = (count, sum, scale);
        Err(crate::error::SqlError::internal("this aggregate takes no sums"))
    }
}

/// What an [`Accumulator`] needs of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// Each of them, in order.
    Values,
    /// How many are not NULL.
    Count,
    /// The number, and the exact sum of integers or decimals.
    Sum,
}

/// What a [`FunctionDef`] does.
#[derive(Clone, Copy)]
pub enum FunctionBody {
    /// One value from one row.
    Scalar(ScalarFn),
    /// As `Scalar`, told the types of its arguments (`pg_typeof`, `concat`, `format`, `to_json`, `array_append`, …).
    Typed(TypedFn),
    /// One value from a group. The argument types are those after coercion.
    Aggregate {
        /// Makes a fresh accumulator.
        new: fn(&[DataType]) -> Box<dyn Accumulator>,
        /// Types of [`Accumulator::partial`], or empty if the aggregate is not partial-able.
        partial: &'static [DataType],
    },
    /// Rows from one row (`generate_series`, `unnest`, …): each row has `columns` datums.
    Set {
        /// Computes all rows; `emit` answers an error to stop.
        rows: fn(&mut EvalContext<'_>, &[Datum], &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()>,
        /// Output column names and types; empty: one column named after the function, typed by `returns`.
        columns: &'static [(&'static str, DataType)],
    },
    /// A window function (`row_number`, `rank`, `lag`, …), evaluated by the executor's window operator by name.
    Window,
    /// Needs the executor (sequences, advisory locks, `pg_sleep`, `set_config`): evaluated there by name.
    Executor,
}

/// One callable signature.
#[derive(Clone, Copy)]
pub struct FunctionDef {
    /// OID in `pg_proc` where the same function has one there; ours start at 60000.
    pub oid: u32,
    /// Name, lower case.
    pub name: &'static str,
    /// Argument types; pseudo-types (`ANY`, `ANYELEMENT`, `ANYARRAY`, `ANYCOMPATIBLE`, …) are polymorphic.
    pub args: &'static [DataType],
    /// Whether the last argument may repeat.
    pub variadic: bool,
    /// How many trailing arguments are optional (separate defaults are filled in by the body).
    pub optional: usize,
    /// Result type; polymorphic ones are derived from the arguments.
    pub returns: DataType,
    /// NULL in, NULL out.
    pub strict: bool,
    /// See [`Volatility`].
    pub volatility: Volatility,
    /// What it does.
    pub body: FunctionBody,
}

impl std::fmt::Debug for FunctionDef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}#{}", self.name, self.oid)
    }
}

/// Every topic's bodies; the registry joins them with PostgreSQL's signatures.
fn topics() -> Vec<&'static [args::Entry]> {
    let mut all = vec![
        json::COMPARISON,
        json::ENTRIES,
        enums::ENTRIES,
        enums::COMPARISON,
        ranges::ENTRIES,
        ranges::ALIKE,
        ranges::COMPARISON,
        datetime::MIXED,
        datetime::COMPARISON,
        datetime::THREE_WAYS,
        datetime::ARITHMETIC,
        datetime::FUNCTIONS,
        arrays::COMPARISON,
        arrays::ENTRIES,
        sets::ENTRIES,
        system::CASTS,
        random::ENTRIES,
        system::ENTRIES,
        system::ASKED,
        system::EXECUTOR,
        system::WINDOW,
        system::acl::ENTRIES,
        system::information_schema::ENTRIES,
        system::objects::ENTRIES,
        compare::FLAT,
        compare::OTHER,
        float::ARITHMETIC,
        float::MATH,
        integer::ARITHMETIC,
        integer::UNARY,
        integer::OTHER,
        like::ENTRIES,
        numeric::BINARY,
        numeric::COMPARISON,
        numeric::OTHER,
        regexp::ENTRIES,
        strings::ENTRIES,
        spread::ENTRIES,
        text_basic::ENTRIES,
        json::PATHS,
        json::ROWS,
        bits::COMPARISON,
        bits::ENTRIES,
        network::COMPARISON,
        network::ENTRIES,
        network::HARDWARE,
        money::COMPARISON,
        money::ENTRIES,
        ctid::ENTRIES,
        money::LOG,
        money::BOUNDS,
        money::RUNNING,
        search::COMPARISON,
        search::ENTRIES,
        search::VECTOR,
        hash::ENTRIES,
        partition::ENTRIES,
        slot_changes::ENTRIES,
        pg18::ENTRIES,
        shapes::POINTS,
        shapes::LINES,
        shapes::BOXES,
        shapes::PATHS,
        shapes::POLYGONS,
        shapes::CIRCLES,
        sizes::ENTRIES,
        records::ENTRIES,
        record_images::ENTRIES,
        forms::SENDS,
        forms::THREE_WAYS,
        forms::EXTREMES,
        forms::ENTRIES,
        input_output::INPUTS,
        input_output::ENTRIES,
        in_range::ENTRIES,
        of_views::SETS,
        of_views::COUNTERS,
        modifiers::INPUT_OUTPUT,
        modifiers::ENTRIES,
    ];
    all.extend(aggregate::TOPICS);
    all.extend(format::TOPICS);
    all.extend(extension::TOPICS);
    all.extend(shapes::POSITIONS);
    all
}

/// How many direct arguments an ordered-set aggregate takes before its `WITHIN GROUP` ones; None for any other function.
pub fn ordered_set_direct_arguments(def: &FunctionDef) -> Option<usize> {
    match def.name {
        "percentile_cont" | "percentile_disc" => Some(1),
        "mode" => Some(0),
        _ => None,
    }
}

/// Accumulators see neither session nor catalog. If the JSON form of an argument of `json_agg`, `jsonb_agg`, `json_object_agg` or
/// `jsonb_object_agg` depends on them, the binder converts the argument with the answered function.
pub fn json_aggregate_wrapper(def: &FunctionDef, argument: DataType) -> Option<&'static str> {
    use DataType as T;
    let ty = argument.stored();
    let is_fixed = ty.is_string()
        || matches!(ty, T::BOOL | T::INT2 | T::INT4 | T::INT8 | T::NUMERIC | T::UUID | T::DATE | T::TIMESTAMP | T::JSON | T::JSONB);
    match def.name.trim_end_matches("_strict").trim_end_matches("_unique") {
        "json_agg" | "json_object_agg" if !is_fixed => Some("to_json"),
        "jsonb_agg" | "jsonb_object_agg" if !is_fixed => Some("to_jsonb"),
        _ => None,
    }
}
