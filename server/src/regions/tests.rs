use super::placement::{Placement, decide};
use super::schema::{Column, ForeignKey, Schema, Table};
use super::script;

/// Each text is a table's name and then its parents, with `?` after an optional one. The first table is the root.
fn schema(tables: &[&str]) -> Schema {
    let oid = |name: &str| tables.iter().position(|text| text.split(' ').next() == Some(name)).unwrap() as u32;
    let mut schema = Schema::default();
    for text in tables {
        let mut words = text.split(' ');
        let mut table = Table { name: words.next().unwrap().into(), sequences: [(1, true)].into(), ..Table::default() };
        for (word, number) in words.zip(2..) {
            let parent = word.trim_end_matches('?');
            table.columns.insert(number, Column { name: format!("{parent}_id"), is_required: parent == word, ..Column::default() });
            table.foreign_keys.push(ForeignKey { name: parent.into(), parent: oid(parent), columns: vec![number], is_plain: true });
        }
        schema.tables.insert(oid(&table.name), table);
    }
    schema
}

fn placed(schema: &Schema) -> String {
    let words = decide(schema).unwrap().into_iter().map(|decision| match (&schema.tables[&decision.table].name, decision.placement) {
        (name, Placement::Follows(key)) => format!("{name}>{}", key.name),
        (name, other) => format!("{name}:{other:?}"),
    });
    words.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_table_follows_its_required_parent_and_then_the_nearer_one() {
    let schema = schema(&["tenant person?", "note tenant? person", "person tenant? person?", "sale person tenant"]);
    assert_eq!(placed(&schema), "tenant:ByRow sale>tenant person>tenant note>person");
}

#[test]
fn referenced_tables_are_global_unless_they_are_written_often() {
    let mut schema = schema(&["tenant product tag address", "product brand", "brand", "tag", "address", "tagged product tag"]);
    for (id, reads) in [(1, 1_000_000), (4, 1000)] {
        let table = schema.tables.get_mut(&id).unwrap();
        (table.reads, table.writes) = (reads, 500);
    }
    assert_eq!(placed(&schema), "tenant:ByRow product:Global tag:Global address:ByRow brand:Global tagged:Global");
}

#[test]
fn unconnected_tables_form_trees_of_their_own() {
    let schema = schema(&["tenant", "attempt job", "job", "a b", "b a"]);
    assert_eq!(placed(&schema), "tenant:ByRow job:ByRow attempt>job a:ByRow b>a");
}

#[test]
fn declared_and_unsuitable_tables_are_left_alone() {
    let mut schema = schema(&["tenant", "ledger tenant", "log tenant"]);
    schema.tables.get_mut(&0).unwrap().parameters = vec!["locality=regional_by_row".into(), "regional_sequences=off".into()];
    schema.tables.get_mut(&1).unwrap().parameters = vec!["locality=regional_by_table".into()];
    schema.tables.get_mut(&2).unwrap().obstacle = Some("it is partitioned".into());
    let decisions = decide(&schema).unwrap();
    assert!(script::steps(&schema, &decisions).is_empty());
    assert!(script::remaining_trips(&schema, &decisions).contains("log: every use outside of its region, because it is partitioned"));
    schema.root = 2;
    assert_eq!(decide(&schema).unwrap_err().to_string(), "log cannot be the root: it is partitioned");
}

#[test]
fn a_line_break_in_a_name_stays_in_the_comment() {
    assert_eq!(script::comment("\"a\nDROP TABLE b;\r\""), "-- \"a DROP TABLE b; \"");
}
