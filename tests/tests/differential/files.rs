//! One test for each file of `tests/differential`. A file that is missing from its list fails `every_file_is_listed`.

use super::recorded::{PG15_20, PG18};
use super::{Kind, answers_as_postgresql_15, stem, three_nodes_answer_as_postgresql_15};

/// A module with one test for each name. `$files` finds the files on disk, and `$run` runs one by its name.
macro_rules! file_tests {
    ($module:ident, $files:expr, $run:expr; $($name:ident)*) => {
        mod $module {
            use super::*;

            const RUN: fn(&str) -> anyhow::Result<()> = $run;

            #[test]
            fn every_file_is_listed() -> anyhow::Result<()> {
                let listed = [$(stringify!($name)),*];
                let missing: Vec<String> = $files?.iter().map(|file| stem(file)).filter(|name| !listed.contains(&name.as_str())).collect();
                anyhow::ensure!(missing.is_empty(), "add {missing:?} to {}", file!());
                Ok(())
            }
            $(
                #[test]
                fn $name() -> anyhow::Result<()> {
                    RUN(stringify!($name))
                }
            )*
        }
    };
}

file_tests! {
    scripts, Kind::Script.files(), |name| answers_as_postgresql_15(Kind::Script, name, &[]);
    aggregates applications atomic_bodies binder_rules bits bulk bulk_paths call_context call_counts casts_in_functions catalog changed_composites
    citext_comparison citext_search_path collated_letters collations collections composites conversions_and_collations cube current_of datetimes defaults
    dml dml_targets domains dumped_definitions enums errors evaluation_order event_triggers exclusion execute_arguments expression_types extension_edges
    extensions folded_modifiers foreign_key_to_partition from_items fuzzystrmatch grammar hidden_names identity inherited_constraints
    intarray introspection inverted joins jsonpath keys_in_combination large_writes layout_orders locale_ascii locale_indexes locale_language
    locale_partitions lock_table_only same_table_names user_aggregate_order loops ltree merge_inheritance merge_moved_rows migrations modifiers_and_order network newer_function_names
    nondeterministic_keys notations_and_types number_limits numbers object_comments old_dumps once output_and_input_forms overridden_functions padded_attributes page_writes
    parameter_places parameter_types partition_column_order partition_foreign_keys partition_keys_dropped partitions patterns plans publications
    point_statements policies policies_by_reads prepared_literals printed_definitions printed_table_functions privilege_boundaries
    properties queue ranges rare_conversions record_types regression repartitioned_joins rewritten_forms rights
    routine_dependencies routine_names_and_modifiers routines routines_in_indexes row_changed_once
    row_in savepoints schema search sequences settings_within_statements shapes small_conversions sort_operators sql_json_names stored
    stored_collations strings subqueries subquery_operators system_columns table_options table_statistics tablefunc templates setting_rights names_and_places transaction_modes
    temporary_routines triggers triggers_and_keys triggers_catalog triggers_order triggers_reentrant type_collations user_casts
    user_operators user_text_search volatile_sources volume whole_rows write_targets
    constraint_names qualified_columns input_output view_origins catalog_groups generated_by_routines
    parameters_in_commands domain_overloads ctid_ranges refused_definitions key_lists sliding_frames
}

file_tests! {
    tables, Kind::Table.files(), |name| answers_as_postgresql_15(Kind::Table, name, &[]);
    casts collections datetimes formats numbers sets strings
}

file_tests! {
    pg15_20, PG15_20.scripts(), |name| PG15_20.ensure_same_answers(name);
    cast_privileges function_limits owned_objects restricted_operations role_changes type_usage unsafe_definitions upsert_visibility
}

file_tests! {
    pg18, PG18.scripts(), |name| PG18.ensure_same_answers(name);
    catalog changed_results constraints_of_18 functions infinite_intervals maintain_privilege merge_returning number_syntax
    partition_constraints period_locks printed_json role_grant_options sql_json_constructors sql_json_queries sql_json_table
    stricter_rules value_functions vectors virtual_columns
}

/// A module with one test for each name, on a node that has one variable set. `VARIABLE=value scripts/test differential` runs every file so.
macro_rules! tests_with_switch {
    ($module:ident, $variable:literal = $value:literal; $($name:ident)*) => {
        mod $module {
            use super::*;
            $(
                #[test]
                fn $name() -> anyhow::Result<()> {
                    answers_as_postgresql_15(Kind::Script, stringify!($name), &[($variable, $value)])
                }
            )*
        }
    };
}

// The files about the state of a session, on a node that runs everything twice that it may retry.
tests_with_switch! {
    forced_retries, "MERIDIAN_FORCE_RETRIES" = "1";
    call_context current_of dml event_triggers loops queue regression routines savepoints sequences settings_within_statements
    temporary_routines triggers triggers_reentrant
}

// The files that change rows, on a node whose transactions spill after a few rows.
tests_with_switch! {
    spilled, "MERIDIAN_PROPOSAL_BYTES" = "64";
    current_of dml exclusion large_writes merge_moved_rows migrations partition_foreign_keys row_changed_once savepoints schema
    triggers_and_keys triggers_reentrant
}

// The files that read and write rows in many ways, on a node that stores all but the shortest values apart.
tests_with_switch! {
    large_values, "MERIDIAN_INLINE_BYTES" = "2";
    bulk current_of dml exclusion inverted joins migrations partitions point_statements queue savepoints system_columns
    triggers_and_keys triggers_reentrant
}

// The files that read and write rows in many ways, on a node where every first read misses the cache.
tests_with_switch! {
    forced_misses, "MERIDIAN_FORCE_MISSES" = "1";
    current_of dml exclusion inverted joins point_statements queue savepoints sequences triggers_and_keys triggers_reentrant
}

// The files with many statements about one row, on a node that runs them by operators.
tests_with_switch! {
    without_point_plans, "MERIDIAN_NO_POINT_PLANS" = "1";
    dml identity point_statements savepoints sequences table_statistics
}

// The files with the most kinds of plans and writes, on a node that changes its methods after a few rows.
tests_with_switch! {
    low_thresholds, "MERIDIAN_LOW_THRESHOLDS" = "1";
    aggregates bulk bulk_paths dml exclusion inverted joins keys_in_combination migrations nondeterministic_keys partition_foreign_keys subqueries
    page_writes repartitioned_joins triggers_and_keys triggers_order
}

/// The files about large work, with low thresholds and with tables that several nodes lead.
mod three_nodes {
    use super::*;

    #[test]
    fn page_writes() -> anyhow::Result<()> {
        three_nodes_answer_as_postgresql_15("page_writes")
    }

    #[test]
    fn repartitioned_joins() -> anyhow::Result<()> {
        three_nodes_answer_as_postgresql_15("repartitioned_joins")
    }
}
