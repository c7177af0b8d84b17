//! Arguments of calls: `f(a, b)`, `f(x => a)`, `f(VARIADIC array)`, `f(t.*)`.

use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, Ident, Spanned};
use sqlparser::tokenizer::Span;

use super::Binder;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::registry::functions_named;
use crate::grammar::ast_extensions::ExprNode;
use crate::plan::expr::Expr;
use crate::types::DataType;

/// Parameters of functions that can be called by name, with the defaults of those that have one (PostgreSQL's `proargnames`). A function that is
/// called by different numbers of arguments has several lines.
const PARAMETERS: &[(&str, &str)] = &[
    ("array_sort", "array descending"),
    ("array_sort", "array descending nulls_first"),
    ("bt_index_check", "index"),
    ("bt_index_check", "index heapallindexed"),
    ("bt_index_parent_check", "index"),
    ("bt_index_parent_check", "index heapallindexed"),
    ("bt_index_parent_check", "index heapallindexed rootdescend"),
    ("json_array_elements", "from_json"),
    ("json_array_elements_text", "from_json"),
    ("json_each", "from_json"),
    ("json_each_text", "from_json"),
    ("json_extract_path", "from_json path_elems"),
    ("json_extract_path_text", "from_json path_elems"),
    ("json_populate_record", "base from_json use_json_as_text=false"),
    ("json_populate_recordset", "base from_json use_json_as_text=false"),
    ("json_strip_nulls", "target strip_in_arrays=false"),
    ("jsonb_array_elements", "from_json"),
    ("jsonb_array_elements_text", "from_json"),
    ("jsonb_each", "from_json"),
    ("jsonb_each_text", "from_json"),
    ("jsonb_extract_path", "from_json path_elems"),
    ("jsonb_extract_path_text", "from_json path_elems"),
    ("jsonb_insert", "jsonb_in path replacement insert_after=false"),
    ("jsonb_path_exists", "target path vars='{}' silent=false"),
    ("jsonb_path_exists_tz", "target path vars='{}' silent=false"),
    ("jsonb_path_match", "target path vars='{}' silent=false"),
    ("jsonb_path_match_tz", "target path vars='{}' silent=false"),
    ("jsonb_path_query", "target path vars='{}' silent=false"),
    ("jsonb_path_query_array", "target path vars='{}' silent=false"),
    ("jsonb_path_query_array_tz", "target path vars='{}' silent=false"),
    ("jsonb_path_query_first", "target path vars='{}' silent=false"),
    ("jsonb_path_query_first_tz", "target path vars='{}' silent=false"),
    ("jsonb_path_query_tz", "target path vars='{}' silent=false"),
    ("jsonb_set", "jsonb_in path replacement create_if_missing=true"),
    ("jsonb_set_lax", "jsonb_in path replacement create_if_missing=true null_value_treatment='use_json_null'"),
    ("jsonb_strip_nulls", "target strip_in_arrays=false"),
    ("make_date", "year month day"),
    ("make_interval", "years=0 months=0 weeks=0 days=0 hours=0 mins=0 secs=0.0"),
    ("make_time", "hour min sec"),
    ("make_timestamp", "year month mday hour min sec"),
    ("make_timestamptz", "year month mday hour min sec"),
    ("make_timestamptz", "year month mday hour min sec timezone"),
    ("meridian_check", "relation progress=false"),
    ("parse_ident", "str strict=true"),
    ("pg_create_logical_replication_slot", "slot_name plugin temporary=false twophase=false"),
    ("pg_replication_slot_advance", "slot_name upto_lsn"),
    ("pg_terminate_backend", "pid timeout=0"),
    ("random", "min max"),
    ("random_normal", "mean=0 stddev=1"),
    ("regexp_count", "string pattern"),
    ("regexp_count", "string pattern start"),
    ("regexp_count", "string pattern start flags"),
    ("regexp_instr", "string pattern"),
    ("regexp_instr", "string pattern start"),
    ("regexp_instr", "string pattern start N"),
    ("regexp_instr", "string pattern start N endoption"),
    ("regexp_instr", "string pattern start N endoption flags"),
    ("regexp_instr", "string pattern start N endoption flags subexpr"),
    ("regexp_like", "string pattern"),
    ("regexp_like", "string pattern flags"),
    ("regexp_match", "string pattern"),
    ("regexp_match", "string pattern flags"),
    ("regexp_matches", "string pattern"),
    ("regexp_matches", "string pattern flags"),
    ("regexp_replace", "string pattern replacement flags"),
    ("regexp_replace", "string pattern replacement"),
    ("regexp_replace", "string pattern replacement start"),
    ("regexp_replace", "string pattern replacement start N"),
    ("regexp_replace", "string pattern replacement start N flags"),
    ("regexp_split_to_array", "string pattern"),
    ("regexp_split_to_array", "string pattern flags"),
    ("regexp_split_to_table", "string pattern"),
    ("regexp_split_to_table", "string pattern flags"),
    ("regexp_substr", "string pattern"),
    ("regexp_substr", "string pattern start"),
    ("regexp_substr", "string pattern start N"),
    ("regexp_substr", "string pattern start N flags"),
    ("regexp_substr", "string pattern start N flags subexpr"),
    ("uuidv7", "shift"),
];

/// The arguments of a call, as written.
#[derive(Default)]
pub(super) struct Args<'e> {
    pub exprs: Vec<&'e ast::Expr>,
    /// What each is called by; none for those that count by their place.
    pub names: Vec<Option<&'e Ident>>,
    /// The last one is VARIADIC.
    pub variadic: bool,
    /// `f(*)`
    pub star: bool,
    pub distinct: bool,
    pub order: Vec<&'e ast::OrderByExpr>,
}

impl<'e> Args<'e> {
    /// Adds an argument.
    fn push(&mut self, arg: &'e FunctionArg, b: &Binder<'_>, span: Span) -> Result<()> {
        let (name, arg) = match arg {
            FunctionArg::Named { name, arg, .. } => (Some(name), arg),
            FunctionArg::Unnamed(arg) => (None, arg),
            FunctionArg::ExprNamed { .. } => return b.unsupported(span, "this argument"),
        };
        let e = match arg {
            FunctionArgExpr::Expr(e) => e,
            FunctionArgExpr::Wildcard => {
                self.star = true;
                return Ok(());
            }
            _ => return b.unsupported(span, "this argument"),
        };
        match (name, self.names.last()) {
            (None, Some(Some(_))) => return b.fail(e.span(), SqlState::SYNTAX_ERROR, "positional argument cannot follow named argument"),
            (Some(name), _) if self.names.iter().flatten().any(|n| n.value == name.value) => {
                return b.fail(name.span, SqlState::SYNTAX_ERROR, format!("argument name \"{}\" used more than once", name.value));
            }
            _ => {}
        }
        let variadic = if let Some(ExprNode::Variadic { argument }) = ExprNode::of(e) { Some(argument) } else { None };
        self.variadic |= variadic.is_some();
        self.exprs.push(variadic.unwrap_or(e));
        self.names.push(name);
        Ok(())
    }

    /// Whether it is a list and nothing else.
    pub fn is_plain(&self) -> bool {
        !self.distinct && !self.star && self.order.is_empty() && !self.variadic && self.names.iter().all(Option::is_none)
    }
}

impl Binder<'_> {
    /// The arguments of a list.
    pub(super) fn args<'e>(&self, list: &'e [FunctionArg], span: Span) -> Result<Args<'e>> {
        let mut out = Args::default();
        list.iter().try_for_each(|arg| out.push(arg, self, span))?;
        Ok(out)
    }

    /// Puts bound arguments in the order of the function's parameters, with the defaults of those left out between them.
    pub(super) fn in_order(&mut self, function: &str, bound: Vec<Expr>, args: &Args<'_>, span: Span) -> Result<Vec<Expr>> {
        if args.names.iter().all(Option::is_none) {
            return Ok(bound);
        }
        'signatures: for (_, parameters) in PARAMETERS.iter().filter(|p| p.0 == function) {
            let parameters: Vec<(&str, Option<&str>)> =
                parameters.split(' ').map(|p| p.split_once('=').map_or((p, None), |(name, default)| (name, Some(default)))).collect();
            let mut places: Vec<Option<Expr>> = vec![None; parameters.len()];
            for (n, (value, name)) in bound.iter().zip(&args.names).enumerate() {
                let at = match name {
                    Some(name) => parameters.iter().position(|p| p.0 == name.value),
                    None => Some(n),
                };
                match at.and_then(|at| places.get_mut(at)) {
                    Some(place @ None) => *place = Some(value.clone()),
                    _ => continue 'signatures,
                }
            }
            // Defaults at the end are the function's own business.
            while matches!(places.last(), Some(None)) && parameters[places.len() - 1].1.is_some() {
                places.pop();
            }
            let mut out = Vec::with_capacity(places.len());
            for (place, (name, default)) in places.into_iter().zip(&parameters) {
                out.push(match (place, default) {
                    // By position an untyped literal would be taken for `flags`.
                    (Some(value), _) if *name == "start" && value.ty() == DataType::UNKNOWN => self.coerce(value, DataType::INT4, span)?,
                    (Some(value), _) => value,
                    (None, Some(default)) => self.stored(default, None)?.0,
                    (None, None) => continue 'signatures,
                });
            }
            return Ok(out);
        }
        let shown: Vec<String> = bound
            .iter()
            .zip(&args.names)
            .map(|(e, name)| name.map_or_else(|| e.ty().name().to_string(), |n| format!("{} => {}", n.value, e.ty().name())))
            .collect();
        let message = format!("function {function}({}) does not exist", shown.join(", "));
        let error = SqlError::new(SqlState::UNDEFINED_FUNCTION, message)
            .hint("No function matches the given name and argument types. You might need to add explicit type casts.");
        Err(self.at(span, error))
    }

    /// The elements of an array after VARIADIC, for functions that take any number of arguments of any type: they are told one by one.
    pub(super) fn spread(&mut self, function: &str, mut bound: Vec<Expr>, variadic: bool, span: Span) -> Result<(Vec<Expr>, bool)> {
        let takes_any = |d: &crate::functions::FunctionDef| d.variadic && d.args.last() == Some(&DataType::ANY);
        let Some(last) = bound.last().filter(|_| variadic) else { return Ok((bound, false)) };
        if !functions_named(function).iter().any(takes_any) {
            // The word says nothing to functions that take a fixed number of arguments.
            let variadic = functions_named(function).iter().any(|d| d.variadic);
            return Ok((bound, variadic));
        }
        if last.ty().element().is_none() {
            return self.fail(span, SqlState::DATATYPE_MISMATCH, "VARIADIC argument must be an array");
        }
        match bound.pop() {
            Some(Expr::Array { elements, nested: false, .. }) => {
                bound.extend(elements);
                Ok((bound, false))
            }
            _ => self.unsupported(span, format!("VARIADIC in a call of {function}() with an array that is computed")),
        }
    }
}
