use super::placement::{Placement, decide};
use super::schema::{Column, ForeignKey, Schema, Table, UniqueKey};
use super::statements::{AccessKind, Statement, accesses};
use super::{script, undo};

/// Each text is a table's name and then its keys, as `parent` or `column:parent`, with `?` after a nullable one. The first table is the root.
fn schema(tables: &[&str]) -> Schema {
    let oid = |name: &str| tables.iter().position(|text| text.split(' ').next() == Some(name)).unwrap() as u32;
    let mut schema = Schema { database: "d".into(), regions: 3, local_reads: "off".into(), root: Some(0), ..Schema::default() };
    for text in tables {
        let mut words = text.split(' ');
        let name = words.next().unwrap();
        let mut table = Table { name: name.into(), bare_name: name.into(), sequences: [(1, true)].into(), ..Table::default() };
        table.columns.insert(1, Column { name: "id".into(), is_required: true, ..Column::default() });
        table.unique_keys.push(UniqueKey { name: format!("{name}_pkey"), columns: vec![1], is_primary: true });
        for (word, number) in words.zip(2..) {
            let key = word.trim_end_matches('?');
            let (column, parent) = key.split_once(':').unwrap_or((key, key));
            table.columns.insert(number, Column { name: format!("{column}_id"), is_required: key == word, ..Column::default() });
            table.foreign_keys.push(ForeignKey { name: column.into(), parent: oid(parent), columns: vec![number], is_plain: true });
        }
        schema.tables.insert(oid(name), table);
    }
    schema
}

fn table<'s>(schema: &'s mut Schema, name: &str) -> &'s mut Table {
    schema.tables.values_mut().find(|table| table.name == name).unwrap()
}

fn declare(schema: &mut Schema, name: &str, parameters: &str) {
    let parameters = parameters.replace("by_row", "locality=regional_by_row locality_column=crdb_region hidden_column=crdb_region");
    table(schema, name).parameters = parameters.split(' ').map(String::from).collect();
}

fn ran(schema: &mut Schema, calls: i64, plan: &str) {
    schema.statements.push(Statement { calls, rows: calls, accesses: accesses(plan) });
}

fn placed(schema: &Schema) -> String {
    let words =
        decide(schema).unwrap().decisions.into_iter().map(|decision| match (&schema.tables[&decision.table].name, decision.placement) {
            (name, Placement::Follows(key)) => format!("{name}>{}", key.name),
            (name, other) => format!("{name}:{other:?}"),
        });
    words.collect::<Vec<_>>().join(" ")
}

fn statements(script: script::Script) -> Vec<String> {
    script.steps.into_iter().flat_map(|step| step.statements).collect()
}

fn report(schema: &Schema) -> String {
    script::script(schema, &decide(schema).unwrap()).report
}

#[test]
fn without_a_root_only_the_mode_changes_and_a_chosen_mode_stays() {
    let mut schema = Schema { root: None, ..schema(&["tenant", "sale tenant"]) };
    assert_eq!(statements(script::script(&schema, &decide(&schema).unwrap())), ["ALTER DATABASE d SET local_reads = auto"]);
    for mode in ["on", "regional", "auto"] {
        schema.local_reads = mode.into();
        assert!(script::script(&schema, &decide(&schema).unwrap()).steps.is_empty(), "{mode}");
    }
}

#[test]
fn a_table_follows_its_required_parent_and_then_the_nearer_one() {
    let schema = schema(&["tenant person?", "note tenant? person", "person tenant? person?", "sale person tenant", "log tenant?"]);
    assert_eq!(placed(&schema), "tenant:ByRow sale>tenant person>tenant note>person");
    assert!(report(&schema).contains("log: it has no parent to follow"));
}

#[test]
fn statements_and_unique_keys_break_a_tie() {
    let mut schema = schema(&["tenant", "item tenant", "sale tenant", "line item sale"]);
    table(&mut schema, "line").foreign_keys.reverse();
    assert!(placed(&schema).ends_with("line>item"), "the first column, in any order of the constraints");
    table(&mut schema, "line").unique_keys.push(UniqueKey { name: "position".into(), columns: vec![3, 1], is_primary: false });
    assert!(placed(&schema).ends_with("line>sale"));
    ran(&mut schema, 5, "Index Scan using i on line\n  Index Cond: (item_id = _)");
    assert!(placed(&schema).ends_with("line>item"));
}

#[test]
fn unconnected_tables_and_a_root_without_children_stay() {
    assert_eq!(placed(&schema(&["tenant", "sale tenant", "attempt job", "job", "a b", "b a"])), "tenant:ByRow sale>tenant");
    let without_keys = schema(&["projects", "issues", "users"]);
    assert_eq!(placed(&without_keys), "");
    assert!(report(&without_keys).contains("projects: no foreign key says that a table belongs to it"));
}

#[test]
fn a_table_that_shared_rows_refer_to_stays() {
    let editors = schema(&["user", "profile user", "page locked_by:user?", "comment page user"]);
    assert_eq!(placed(&editors), "");
    assert!(report(&editors).contains("user: page does not belong to the root, and refers to it by locked_by_id"));
    assert_eq!(placed(&schema(&["user", "profile user", "message sender:user recipient:user"])), "");
    assert_eq!(placed(&schema(&["tenant", "sale tenant user", "user tenant", "page author:user?"])), "tenant:ByRow sale>tenant");
}

#[test]
fn a_root_that_its_owner_has_placed_by_row_is_followed() {
    let mut schema = schema(&["user", "profile user", "page locked_by:user?"]);
    declare(&mut schema, "user", "by_row");
    assert_eq!(placed(&schema), "user:ByRow profile>user");
}

#[test]
fn sessions_go_by_row_only_with_the_tenants() {
    for (tables, expected) in
        [(&["tenant", "session", "sale tenant"][..], "tenant:ByRow sale>tenant session:ByRow"), (&["tenant", "session"], "")]
    {
        let mut schema = schema(tables);
        table(&mut schema, "session").columns.get_mut(&1).unwrap().is_text = true;
        assert_eq!(placed(&schema), expected);
    }
}

#[test]
fn parents_are_global_unless_they_are_written_often() {
    let mut schema = schema(&["tenant", "sale tenant product address", "product brand", "brand", "address"]);
    for (name, reads) in [("product", 1_000_000), ("address", 1000)] {
        let table = table(&mut schema, name);
        (table.reads, table.writes) = (reads, 500);
    }
    assert_eq!(placed(&schema), "tenant:ByRow sale>tenant product:Global");
}

#[test]
fn a_table_that_would_get_worse_stays() {
    let mut schema = schema(&["tenant", "sale tenant", "ticket tenant"]);
    ran(&mut schema, 100, "Insert on sale\n  ->  Values Scan");
    ran(&mut schema, 30, "Seq Scan on tenant");
    ran(&mut schema, 3, "Seq Scan on ticket\n  Filter: (state = _::text)");
    assert_eq!(placed(&schema), "tenant:ByRow sale>tenant ticket>tenant", "sales save more than the root loses");
    ran(&mut schema, 97, "Seq Scan on ticket\n  Filter: ((tenant_id = _) OR (id = _))");
    assert_eq!(placed(&schema), "tenant:ByRow sale>tenant");
    let report = report(&schema);
    assert!(report.contains("ticket: its 100 accesses would take 100 trips instead of 0"), "{report}");
    assert!(report.contains("sale: 100 accesses; 0.00 -> 0.00 in the primary region, 3.00 -> 0.00 in the others"), "{report}");
    ran(&mut schema, 1000, "Seq Scan on tenant");
    assert_eq!(placed(&schema), "");
}

#[test]
fn a_plan_shows_which_columns_are_fixed_and_joined() {
    let plan = "\
Update on q
  ->  Hash Join
        Hash Cond: (u_id = (id)::bigint)
        ->  Lookup Left Join
              Lookup: Index Only Scan using Ten ant_pkey on Ten ant
              Lookup Cond: (id = t_id)
              ->  Index Scan Backward using p_pkey on p
                    Index Cond: (a = ANY (_::integer[])) AND (b = _) AND (c > _)
                    Filter: ((((d)::text = _::text) OR (d = _)) AND ((e = _) OR (f = _)))
                    Lock: For Update
        ->  System Scan on pg_class
              Filter: (g = _)";
    let [update, tenant, locked] = &accesses(plan)[..] else { panic!("{:?}", accesses(plan)) };
    assert_eq!((update.kind, tenant.kind, locked.kind), (AccessKind::Update, AccessKind::Read, AccessKind::LockingRead));
    assert_eq!((tenant.table.as_str(), tenant.fixed.len()), ("Ten ant", 0));
    assert_eq!(Vec::from_iter(&tenant.joined), ["id", "u_id"]);
    assert_eq!(Vec::from_iter(&locked.fixed), ["a", "b", "d"]);
}

#[test]
fn declared_and_unsuitable_tables_are_left_alone() {
    let mut schema = Schema { local_reads: "auto".into(), ..schema(&["tenant", "ledger tenant", "log tenant"]) };
    declare(&mut schema, "tenant", "by_row regional_sequences=off");
    declare(&mut schema, "ledger", "locality=regional_by_table");
    table(&mut schema, "log").obstacle = Some("it is partitioned".into());
    assert!(script::script(&schema, &decide(&schema).unwrap()).steps.is_empty());
    assert!(report(&schema).contains("log: it is partitioned"));
    schema.root = Some(2);
    assert_eq!(decide(&schema).unwrap_err().to_string(), "log cannot be the root: it is partitioned");
}

#[test]
fn undo_takes_children_first_and_keeps_what_the_command_never_sets() {
    let mut schema = schema(&["tenant", "sale tenant", "product", "stock", "depot", "bin depot", "secret"]);
    (schema.local_reads, schema.is_region_column_named) = ("auto".into(), true);
    declare(&mut schema, "tenant", "by_row");
    declare(&mut schema, "sale", "by_row region_from=tenant");
    declare(&mut schema, "product", "locality=global");
    declare(&mut schema, "stock", "locality=regional_by_table locality_region=eu");
    declare(&mut schema, "depot", "by_row");
    table(&mut schema, "bin").parameters =
        ["locality=regional_by_row", "locality_column=home", "region_from=depot"].map(String::from).into();
    declare(&mut schema, "secret", "by_row placement=restricted");
    let tables = ["sale", "tenant", "product"].map(|table| format!("ALTER TABLE {table} RESET (locality)"));
    assert_eq!(statements(undo::script(&schema)), [&tables[..], &["ALTER DATABASE d RESET local_reads".to_owned()]].concat());
}

#[test]
fn a_line_break_in_a_name_stays_in_the_comment() {
    assert_eq!(script::comment("\"a\nDROP TABLE b;\r\""), "-- \"a DROP TABLE b; \"");
}
