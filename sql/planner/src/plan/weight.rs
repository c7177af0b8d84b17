//! Which plans begin on a thread that others need.
//!
//! A plan is *light* only if it can certainly be stopped soon at any point: each of its operators hands over small batches, and each call in its
//! expressions costs little for one row. The number of batches does not matter, because every loop over them awaits `CancelToken::go_on`, which moves a
//! statement that turns out long to a thread of its own. Every other plan begins on a thread of its own.

use super::walk;
use crate::functions::FunctionDef;
use crate::plan::expr::Expr;
use crate::plan::node::{Node, Plan};

/// Rows of a VALUES list that is still short.
const VALUES_MAX: usize = 1000;

/// Functions with arguments or results of any length whose cost grows no faster than the arguments: a value that is long enough to matter has been noticed
/// before anybody calls a function on it. (`repeat`, `lpad` and `replace` make long values out of short ones; a regular expression may take any time.)
const LINEAR: &[&str] = &[
    "abs",
    "array_length",
    "array_lower",
    "array_upper",
    "ascii",
    "bit_hamming_distance",
    "bpchareq",
    "bpcharge",
    "bpchargt",
    "bpcharle",
    "bpcharlt",
    "bpcharne",
    "btrim",
    "bttextcmp",
    "byteaeq",
    "byteane",
    "cardinality",
    "ceil",
    "ceiling",
    "char_length",
    "character_length",
    "chr",
    "concat",
    "concat_ws",
    "current_setting",
    "date_part",
    "date_trunc",
    "encode",
    "extract",
    "floor",
    "halfvec_cosine_distance",
    "halfvec_l1_distance",
    "halfvec_l2_distance",
    "halfvec_negative_inner_product",
    "initcap",
    "json_array_element",
    "json_array_element_text",
    "json_extract_path",
    "json_extract_path_text",
    "json_object_field",
    "json_object_field_text",
    "jsonb_array_element",
    "jsonb_array_element_text",
    "jsonb_array_length",
    "jsonb_contained",
    "jsonb_contains",
    "jsonb_eq",
    "jsonb_exists",
    "jsonb_extract_path",
    "jsonb_extract_path_text",
    "jsonb_ne",
    "jsonb_object_field",
    "jsonb_object_field_text",
    "left",
    "length",
    "lower",
    "ltrim",
    "md5",
    "numeric_abs",
    "numeric_add",
    "numeric_cmp",
    "numeric_eq",
    "numeric_ge",
    "numeric_gt",
    "numeric_le",
    "numeric_lt",
    "numeric_ne",
    "numeric_sub",
    "numeric_uminus",
    "numeric_uplus",
    "octet_length",
    "reverse",
    "right",
    "round",
    "rtrim",
    "sign",
    "starts_with",
    "substr",
    "text_ge",
    "text_gt",
    "text_le",
    "text_lt",
    "textcat",
    "texteq",
    "textlen",
    "textne",
    "timezone",
    "to_char",
    "to_date",
    "to_hex",
    "to_timestamp",
    "trunc",
    "upper",
    "vector_cosine_distance",
    "vector_l1_distance",
    "vector_l2_distance",
    "vector_negative_inner_product",
];

/// The same for functions whose cost is the product of two lengths, of which one is short as a rule: patterns, factors.
const BILINEAR: &[&str] = &[
    "like",
    "notlike",
    "numeric_div",
    "numeric_mod",
    "numeric_mul",
    "position",
    "split_part",
    "strpos",
    "texticlike",
    "texticnlike",
    "textlike",
    "textnlike",
];

/// Whether one call costs little, whatever the arguments are.
pub fn is_light_function(function: &FunctionDef) -> bool {
    let is_fixed = |ty: crate::types::DataType| ty.len().is_positive();
    // What is asked of the catalog may look through all of it.
    let asks = function.name.starts_with("pg_") || function.name.starts_with("has_");
    let short = function.args.iter().copied().all(is_fixed) && is_fixed(function.returns) && !asks;
    short
        || LINEAR.binary_search(&function.name).is_ok()
        || BILINEAR.binary_search(&function.name).is_ok()
        // The other forms of it take a regular expression.
        || function.name == "substring" && function.args.get(1).is_some_and(|ty| is_fixed(*ty))
}

/// Whether a plan is light; see above.
pub fn is_light(plan: &Plan) -> bool {
    !walk::any_node(plan, &mut |node| !begins_light(node))
}

fn begins_light(plan: &Plan) -> bool {
    let node = match &plan.node {
        Node::Values { rows } => rows.len() <= VALUES_MAX,
        // A function, a window and a system table give everything that they have at once; a recursion may go on for ever.
        Node::SystemScan { .. }
        | Node::FunctionScan { .. }
        | Node::ProjectSet { .. }
        | Node::Window { .. }
        | Node::RecursiveUnion { .. }
        | Node::WorkTable { .. } => false,
        Node::OneRow
        | Node::Empty
        | Node::Scan(_)
        | Node::Filter { .. }
        | Node::Project { .. }
        | Node::Sort { .. }
        | Node::Limit { .. }
        | Node::Distinct { .. }
        | Node::DistinctOn { .. }
        | Node::Aggregate(_)
        | Node::HashJoin { .. }
        | Node::MergeJoin { .. }
        | Node::LookupJoin { .. }
        | Node::NestedLoop { .. }
        | Node::Append { .. }
        | Node::SetOp { .. }
        | Node::With { .. }
        | Node::CteScan { .. }
        | Node::LockRows { .. }
        | Node::Insert(_)
        | Node::Update(_)
        | Node::Delete(_)
        | Node::Merge(_) => true,
    };
    let mut light = node;
    walk::for_each_expr(plan, &mut |expr| light = light && !is_heavy(expr));
    light
}

/// Whether evaluating this over one row may take long.
pub fn is_heavy(expr: &Expr) -> bool {
    walk::any(expr, &mut |e| match e {
        Expr::Call { function, .. } | Expr::AnyAll { function, .. } => !is_light_function(function.0),
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::functions::{all_functions, functions_named};

    #[test]
    fn the_lists_are_sorted_and_name_functions() {
        for list in [LINEAR, BILINEAR] {
            assert!(list.is_sorted());
            for name in list {
                assert!(all_functions().any(|function| function.name == *name), "{name}");
            }
        }
    }

    #[test]
    fn what_makes_much_out_of_little_is_heavy() {
        for name in ["repeat", "lpad", "replace", "regexp_replace", "power", "pg_get_viewdef", "format"] {
            assert!(functions_named(name).iter().any(|f| !is_light_function(f)), "{name}");
        }
        for name in ["int4eq", "now", "float8mul"] {
            assert!(functions_named(name).iter().all(is_light_function), "{name}");
        }
        for random in functions_named("random") {
            assert_eq!(is_light_function(random), random.returns != crate::types::DataType::NUMERIC, "{:?}", random.args);
        }
    }
}
