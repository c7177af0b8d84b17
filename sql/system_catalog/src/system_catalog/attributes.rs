//! Columns: `pg_attribute`, `pg_attrdef`.

use std::collections::BTreeMap;

use super::Cx;
use super::cells::{Row, array, row};
use super::user_types;
use super::view::{has_default, shown_columns, shown_indexes};
use crate::catalog::advice::ColumnAdvice;
use crate::catalog::collation;
use crate::catalog::descriptor::*;
use crate::catalog::system_18;
use crate::types::{DataType, Datum, NO_TYPMOD};
use crate::value;

/// Rows of the tables of this topic.
pub(crate) fn rows(cx: &Cx<'_>, table: &str) -> Option<Vec<Row>> {
    match table {
        "pg_attribute" => Some(pg_attribute(cx)),
        "pg_attrdef" => Some(pg_attrdef(cx)),
        _ => None,
    }
}

/// More than a table has columns.
const OIDS_A_TABLE: Oid = 2048;

/// The OID of a column's default: defaults have none of their own, so it is made from the table's and the column's number.
pub(crate) fn default_oid(table: Oid, column: u32) -> Oid {
    table.wrapping_mul(OIDS_A_TABLE).wrapping_add(column)
}

/// The table whose column's default may have this OID.
pub(crate) fn default_table(oid: Oid) -> Option<Oid> {
    Some(oid / OIDS_A_TABLE).filter(|table| *table >= FIRST_USER_OID)
}

/// What of a `pg_attribute` row differs between columns.
pub(super) struct Attribute<'a> {
    relation: Oid,
    name: &'a str,
    number: u32,
    ty: DataType,
    typmod: i32,
    not_null: bool,
    has_default: bool,
    has_missing: bool,
    /// What rows from before the column read in it, as an array of one.
    missing: Datum,
    identity: char,
    generated: char,
    /// A collation that is not its type's own.
    collation: Option<Oid>,
    /// `SET STATISTICS`
    target: i32,
    /// How many of the tables above have the column too.
    inherited: i32,
    /// It is declared for the relation itself.
    local: bool,
    acl: Datum,
    advice: ColumnAdvice,
    options: &'a [StorageOption],
}

/// The row of a number that no shown column has. Clients rely on `attnum` counting from 1 without gaps, so a hidden column is shown like a dropped one.
pub(super) fn dropped(relation: Oid, number: u32) -> Row {
    let name = format!("........pg.dropped.{number}........");
    let mut row = row![relation, name, 0_u32, 0, -1_i16, number as i16, 0, -1, NO_TYPMOD, false, 'i', 'p', NOTHING];
    row.extend(row![false, false, false, NOTHING, NOTHING, true, true, 0, 0_u32, (), (), (), ()]);
    row
}

/// Collation `C`.
const C_COLLATION: Oid = 950;
/// `"char"` of length zero.
const NOTHING: char = '\0';

impl<'a> Attribute<'a> {
    /// An attribute with nothing but name and type.
    pub(super) fn plain(relation: Oid, number: u32, name: &'a str, ty: DataType, typmod: i32) -> Self {
        Attribute {
            relation,
            name,
            number,
            ty,
            typmod,
            not_null: false,
            has_default: false,
            has_missing: false,
            missing: Datum::Null,
            identity: NOTHING,
            generated: NOTHING,
            collation: None,
            target: -1,
            inherited: 0,
            local: true,
            acl: Datum::Null,
            advice: ColumnAdvice::default(),
            options: &[],
        }
    }
    /// The same with a collation that is not the default one.
    pub(super) fn collated(self, collation: Option<Oid>) -> Self {
        Attribute { collation, ..self }
    }
    pub(super) fn row(self) -> Row {
        let (info, type_collation) = (self.ty.info(), user_types::base_collation(self.ty));
        row![
            self.relation,
            self.name,
            self.ty,
            self.target,
            self.ty.len(),
            self.number as i16,
            i32::from(self.ty.is_array() && !self.ty.is_vector()),
            -1,
            self.typmod,
            info.is_some_and(|i| i.by_value),
            info.map_or('i', |i| i.align),
            self.advice.storage.unwrap_or(info.map_or('p', |i| i.storage)),
            self.advice.compression.unwrap_or(NOTHING),
            self.not_null,
            self.has_default,
            self.has_missing,
            self.identity,
            self.generated,
            false,
            self.local,
            self.inherited,
            self.collation.filter(|_| type_collation != 0).unwrap_or(type_collation),
            self.acl,
            super::classes::options(self.options),
            (),
            self.missing
        ]
    }
}

fn of_column<'a>(relation: Oid, number: u32, c: &'a ColumnDescriptor) -> Attribute<'a> {
    let missing = c.missing_value.as_ref().and_then(|text| value::from_text(text, c.ty, c.typmod).ok());
    Attribute {
        relation,
        name: &c.name,
        number,
        ty: c.ty,
        typmod: c.typmod,
        not_null: c.refuses_null(),
        has_default: c.generated.is_some() || has_default(c),
        has_missing: c.missing_value.is_some(),
        missing: missing.map_or(Datum::Null, |value| array(c.ty, [value])),
        identity: match c.identity {
            Some(Identity::Always) => 'a',
            Some(Identity::ByDefault) => 'd',
            None => NOTHING,
        },
        generated: match c.generated {
            Some(_) if c.is_virtual => 'v',
            Some(_) => 's',
            None => NOTHING,
        },
        collation: c.collation.as_deref().and_then(collation::built_in),
        target: c.statistics_target.map_or(-1, i32::from),
        inherited: 0,
        local: true,
        acl: Datum::Null,
        advice: c.advice.clone(),
        options: &c.options,
    }
}

fn pg_attribute(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    let granted = cx.view.catalog.databases.get(&cx.view.database).map(|database| &database.system_columns);
    for relation in cx.system_relations() {
        for (((name, ty), not_null), number) in relation.columns.iter().zip(&relation.not_null).zip(1..) {
            // Privileges are stored by a column's position in the rows that are produced.
            let layout = system_18::layout_of(relation.name).filter(|layout| std::ptr::eq(&layout.relation, relation));
            let stored = layout.map_or(number, |layout| layout.positions[number as usize - 1] as u32 + 1);
            let attribute = Attribute {
                relation: relation.oid,
                name,
                number,
                ty: *ty,
                typmod: NO_TYPMOD,
                not_null: *not_null,
                has_default: false,
                has_missing: false,
                missing: Datum::Null,
                identity: NOTHING,
                generated: NOTHING,
                collation: (relation.kind == 'r').then_some(C_COLLATION),
                target: -1,
                inherited: 0,
                local: true,
                acl: granted.and_then(|granted| granted.get(&(relation.oid, stored))).map_or(Datum::Null, |items| cx.view.acl(items)),
                advice: ColumnAdvice::default(),
                options: &[],
            };
            out.push(attribute.row());
        }
    }
    out.extend(user_types::attributes(cx));
    for relation in cx.relations() {
        let of_relation = |c: &ColumnDescriptor| {
            let inherited = cx.view.inherited(relation, |parent| parent.column_named(&c.name).is_some_and(|above| !above.hidden));
            let local = inherited == 0 || c.declared;
            let collation = c.collation.as_deref().and_then(|name| collation::oid(&cx.view.catalog, cx.view.database, name));
            Attribute { inherited, local, collation, acl: cx.view.column_acl(c), ..of_column(relation.id, c.id, c) }.row()
        };
        let columns = shown_columns(relation);
        let by_number: BTreeMap<u32, &ColumnDescriptor> = columns.iter().map(|column| (column.id, column)).collect();
        let numbers = 1..=by_number.keys().next_back().copied().unwrap_or(0);
        out.extend(numbers.map(|number| by_number.get(&number).map_or_else(|| dropped(relation.id, number), |c| of_relation(c))));
        let Some(table) = relation.table() else { continue };
        for index in shown_indexes(table) {
            let columns: Vec<_> = index.keys.iter().map(|k| k.column).chain(index.included()).filter_map(|id| table.column(id)).collect();
            let names = distinct_names(columns.iter().map(|column| column.shown_name()));
            out.extend(columns.into_iter().zip(&names).zip(1..).map(|((column, name), number)| {
                // Only expressions have statistics of the index's own.
                let target = column.statistics_target.filter(|_| column.index_expression);
                let collation = index.collations.get(&(number - 1)).or(column.collation.as_ref());
                let plain = Attribute {
                    collation: collation.and_then(|name| collation::oid(&cx.view.catalog, cx.view.database, name)),
                    target: target.map_or(-1, i32::from),
                    advice: ColumnAdvice { compression: None, ..column.advice.clone() },
                    name,
                    options: &[],
                    not_null: false,
                    has_default: false,
                    has_missing: false,
                    missing: Datum::Null,
                    identity: NOTHING,
                    generated: NOTHING,
                    ..of_column(index.oid, number, column)
                };
                plain.row()
            }));
        }
    }
    out
}

fn pg_attrdef(cx: &Cx<'_>) -> Vec<Row> {
    let mut out = vec![];
    for (relation, table) in cx.tables() {
        for column in table.columns.iter().filter(|c| !c.hidden) {
            if let Some(text) = cx.view.default_text(table, column) {
                out.push(row![default_oid(relation.id, column.id), relation.id, column.id as i16, text]);
            }
        }
    }
    for (relation, view) in cx.views() {
        for column in &view.columns {
            out.extend(
                cx.view.plain_default(column).map(|text| row![default_oid(relation.id, column.id), relation.id, column.id as i16, text]),
            );
        }
    }
    out
}

/// The names of an index's columns. A repeated one gets a number: `v`, `v1`, `v2`.
fn distinct_names<'n>(names: impl Iterator<Item = &'n str>) -> Vec<String> {
    let mut taken: Vec<String> = Vec::new();
    for name in names {
        let (mut candidate, mut number) = (name.to_owned(), 0);
        while taken.contains(&candidate) {
            number += 1;
            let suffix = number.to_string();
            let end = (0..=crate::front::MAX_IDENTIFIER - suffix.len()).rfind(|at| name.is_char_boundary(*at)).unwrap_or(0);
            candidate = format!("{}{suffix}", &name[..end]);
        }
        taken.push(candidate);
    }
    taken
}
