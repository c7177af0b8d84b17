//! A new type for an attribute of a composite type must not change what stored expressions say about existing rows.

use crate::race_script::passes;

/// A composite type `c` and a table's row type `c`, each with the statement that changes the type of `amount`.
const TYPES: [(&str, &str); 2] = [
    ("create type c as (amount numeric)", "alter type c alter attribute amount type int"),
    ("create table c (amount numeric)", "alter table c alter amount type int"),
];

#[test]
fn an_expression_over_stored_rows_keeps_the_type_of_an_attribute() {
    let users = [
        ("create table t (x numeric check ((row(x)::c).amount > 0))", "drop table t"),
        ("create table t (x numeric check (row(x)::c > row(0)::c))", "drop table t"),
        ("create table t (x numeric); create index i on t (((row(x)::c).amount))", "drop index i"),
        ("create table t (x numeric); create index i on t (x) where (row(x)::c).amount > 0", "drop index i"),
        ("create table t (x numeric); create index i on t (((wrap(x)).amount))", "drop index i"),
        ("create table t (x numeric, y numeric generated always as ((row(x)::c).amount) stored)", "alter table t drop y"),
        ("create table t (x numeric) partition by range (((row(x)::c).amount))", "drop table t"),
        ("create domain d as numeric check ((row(value)::c).amount > 0)", "drop domain d"),
        ("create view v as select (wrap(0.4)).amount", "drop view v"),
    ];
    for (create, alter) in TYPES {
        for (user, remove) in users {
            passes(&format!(
                "S: {create}
                S: create function wrap(numeric) returns c immutable language plpgsql as 'begin return row($1)::public.c; end'
                S: {user}
                S: {alter} => 0A000
                S: {remove}
                S: {alter}
                S: select (wrap(0.4)).amount => 0"
            ));
        }
    }
}

#[test]
fn expressions_of_the_table_itself_and_other_attributes_do_not_keep_it() {
    passes(
        "S: create table c (amount numeric check (amount >= 0), note text); create index on c ((amount + 1)); insert into c values (0.4, 'a')
        S: create function first() returns c language sql as 'select * from public.c'
        S: create view v as select (first()).note
        S: alter table c alter amount type int
        S: select amount, (select note from v) from c => 0 a",
    );
}

#[test]
fn a_value_with_the_former_type_of_an_attribute_is_not_stored() {
    for (create, alter) in TYPES {
        for (column, value) in [("c", "v"), ("c[]", "array[null, v]")] {
            passes(&format!(
                "S: {create}
                S: do $$ declare v c := row(0.4); begin {alter}; create table t (x {column}); insert into t values ({value}); end $$ => 42804"
            ));
        }
    }
}
