//! Keeps stored definitions right when a schema change gives columns other ids, or a collation another name.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, ObjectName};

use super::DdlRun;
use crate::catalog::descriptor::*;
use crate::catalog::partition::{division, each_part, parts};
use crate::catalog::pinned::{self, Definition, PinnedRelation, Tree, each_definition, each_factor};
use crate::catalog::routine::Body;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::{TypeDescriptor, TypeKind};
use crate::dependency::Used;
use crate::error::Result;
use crate::grammar::walk;

impl DdlRun<'_> {
    /// Applies `change` to every definition in the database that may use `used`, and whose text contains `needle`.
    fn rewrite_definitions(&mut self, used: Used<'_>, needle: &str, change: &dyn Fn(&mut Tree)) -> Result<()> {
        let mut outcome = Ok(());
        let mut rewrite = |definition: Definition, text: &mut String| {
            if text.contains(needle) {
                match pinned::rewritten(definition, text, change) {
                    Ok(rewritten) => *text = rewritten,
                    Err(error) => outcome = Err(error),
                }
            }
        };
        let (relations, types) = self.with_definitions(&[used], &mut rewrite);
        relations.into_iter().for_each(|relation| self.changes.put_relation(relation));
        types.into_iter().for_each(|ty| self.put_type(ty));
        for mut routine in self.routines_using(&[used], |routine| routine.definitions().any(|text| text.contains(needle))) {
            match &mut routine.body {
                Body::Return(text) => rewrite(Definition::Query, text),
                Body::Atomic(statements) => statements.iter_mut().for_each(|text| rewrite(Definition::Query, text)),
                Body::Source(_) | Body::Aggregate(_) | Body::MovingAggregate { .. } => {}
            }
            self.replace_routine(routine);
        }
        outcome
    }

    /// The relations and the domains that may use `used` and whose definitions `rewrite` changes, with those changes.
    pub(super) fn with_definitions(
        &self,
        used: &[Used<'_>],
        rewrite: &mut dyn FnMut(Definition, &mut String),
    ) -> (Vec<RelationDescriptor>, Vec<TypeDescriptor>) {
        let (mut relations, mut types) = (Vec::new(), Vec::new());
        for old in self.relations_using(used) {
            let mut relation = old.as_ref().clone();
            each_definition(&mut relation, rewrite);
            if relation != **old {
                relations.push(relation);
            }
        }
        for old in self.types_using(used) {
            let mut ty = old.as_ref().clone();
            if let TypeKind::Domain(domain) = &mut ty.kind {
                let default = Definition::Default(domain.base, domain.typmod);
                domain.checks.iter_mut().for_each(|check| rewrite(Definition::Condition, &mut check.expression));
                domain.default.iter_mut().for_each(|text| rewrite(default, text));
            }
            if ty != **old {
                types.push(ty);
            }
        }
        (relations, types)
    }

    /// After ATTACH or DETACH PARTITION: the columns of `root` and of its partitions have the ids of another table than `before`.
    pub(crate) fn renumber_pinned_columns(&mut self, before: &CatalogSnapshot, root: Oid) -> Result<()> {
        let after = self.catalog().clone();
        let table = after.relations.get(&root).and_then(|r| after.relations.get(&r.partition.as_ref().map_or(root, |of| of.table)));
        let below = table.and_then(|table| division(table, root)).map(parts).unwrap_or_default();
        for oid in below.iter().map(|part| part.relation).chain([root]) {
            let (Some(old), Some(new)) = (before.relations.get(&oid), after.relations.get(&oid)) else { continue };
            let (old, new) = (pinned::columns(before, old), pinned::columns(&after, new));
            let new_id = |id: u32| {
                let name = old.iter().find(|column| column.id == id).map(|column| column.name);
                // A dropped column must not take the id of another one.
                new.iter().find(|column| Some(column.name) == name).map_or(u32::MAX, |column| column.id)
            };
            if old.len() != new.len() || old.iter().zip(1..).any(|(column, at)| column.id != at || new_id(at) != at) {
                self.rewrite_definitions(Used::Object(oid), &format!("\"@{oid}"), &|tree| renumber(tree, oid, &new_id))?;
            }
            // A column list may also have the ids of dropped columns.
            self.renumber_published_columns(oid, &new_id)?;
        }
        Ok(())
    }

    /// Columns, indexes and definitions name a collation by its name, which is unique in the database.
    pub(super) fn follow_collation(&mut self, old: &str, new: &str) -> Result<()> {
        let rename = |name: &mut String| {
            if name == old {
                new.clone_into(name);
            }
        };
        for before in self.relations_using(&[Used::Name(old)]).cloned().collect::<Vec<_>>() {
            let mut relation = before.as_ref().clone();
            each_collation(&mut relation, &rename);
            if relation != *before {
                self.changes.put_relation(relation);
            }
        }
        self.rewrite_definitions(Used::Name(old), "COLLATE", &|tree| {
            let _ = walk::visit_expressions_mut(tree, |expr| {
                for collation in collations_in(expr).into_iter().filter(|collation| is_named(collation, old)) {
                    *collation = ObjectName::from(vec![pinned::identifier(new)]);
                }
                ControlFlow::<()>::Continue(())
            });
        })
    }
}

/// Pinned fields stay as they are: the attributes of a row type keep their numbers.
fn renumber(tree: &mut Tree, oid: Oid, new_id: &dyn Fn(u32) -> u32) {
    each_factor(tree, |factor| {
        if let Some(mut pinned) = PinnedRelation::of(factor).filter(|pinned| pinned.oid == oid) {
            pinned.columns.iter_mut().for_each(|column| column.id = new_id(column.id));
            pinned.write(factor);
        }
    });
}

/// Calls `visit` with the collations of a relation's columns, index keys and partition keys.
fn each_collation(relation: &mut RelationDescriptor, visit: &dyn Fn(&mut String)) {
    let columns = match &mut relation.kind {
        RelationKind::Table(table) => {
            std::iter::once(&mut table.primary).chain(&mut table.indexes).flat_map(|index| index.collations.values_mut()).for_each(visit);
            &mut table.columns[..]
        }
        RelationKind::View(view) => &mut view.columns[..],
        RelationKind::Sequence(_) => &mut [],
    };
    columns.iter_mut().flat_map(|column| &mut column.collation).for_each(visit);
    if let Some(partitioned) = &mut relation.partitioned {
        partitioned.division.collations.values_mut().for_each(visit);
        each_part(&mut partitioned.division, &mut |part| {
            if let PartRows::Divided(division) = &mut part.rows {
                division.collations.values_mut().for_each(visit);
            }
        });
    }
}

/// The collations that an expression itself names: by COLLATE, or in a column definition list.
fn collations_in(expr: &mut Expr) -> Vec<&mut ObjectName> {
    match expr {
        Expr::Collate { collation, .. } => vec![collation],
        _ => crate::catalog::types::references::definition_list(expr)
            .iter_mut()
            .flat_map(|column| &mut column.options)
            .filter_map(|option| if let ast::ColumnOption::Collation(name) = &mut option.option { Some(name) } else { None })
            .collect(),
    }
}

fn is_named(collation: &ObjectName, name: &str) -> bool {
    collation.0.last().and_then(|part| part.as_ident()).is_some_and(|last| last.value == name)
}

/// Whether a definition has `COLLATE name`.
pub(super) fn uses_collation(definition: Definition, text: &str, name: &str) -> bool {
    let mut found = false;
    if text.contains("COLLATE") {
        let _ = pinned::rewritten(definition, text, |tree| {
            let _ = walk::visit_expressions_mut(tree, |expr| {
                found |= collations_in(expr).iter().any(|collation| is_named(collation, name));
                ControlFlow::<()>::Continue(())
            });
        });
    }
    found
}
