//! `tablefunc`: `normal_rand`, and the signatures of the functions that run queries. The session runs those (`routine::table_functions`).

use std::f64::consts::TAU;

use rand::Rng;

use crate::error::{Result, SqlError};
use crate::functions::args::{Entry, f8, i4, invalid};
use crate::functions::sets::set;
use crate::functions::{EvalContext, FunctionDef, extension_of};
use crate::types::Datum;

/// Whether a function runs queries that its arguments give as text.
pub fn runs_queries(function: &FunctionDef) -> bool {
    function.name == "ts_stat" || function.name != "normal_rand" && extension_of(function.oid) == Some("tablefunc")
}

/// The Box-Muller transform of two uniform numbers.
fn standard_normal(cx: &mut EvalContext<'_>) -> f64 {
    let (radius, angle): (f64, f64) = (cx.rng.random(), cx.rng.random());
    (-2.0 * (1.0 - radius).ln()).sqrt() * (TAU * angle).cos()
}

fn normal_rand(cx: &mut EvalContext<'_>, args: &[Datum], emit: &mut dyn FnMut(Vec<Datum>) -> Result<()>) -> Result<()> {
    let (count, mean, deviation) = (i4(&args[0])?, f8(&args[1])?, f8(&args[2])?);
    if count < 0 {
        return Err(invalid("number of rows cannot be negative"));
    }
    (0..count).try_for_each(|_| emit(vec![Datum::Float8(mean + deviation * standard_normal(cx))]))
}

pub(in crate::functions) const ENTRIES: &[Entry] = &[
    set("normal_rand", normal_rand),
    set("tablefunc_query", |_, _, _| Err(SqlError::unsupported("a call of crosstab or connectby outside FROM"))),
];
