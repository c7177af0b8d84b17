//! Walks of syntax trees, with sqlparser's visitors.
//!
//! sqlparser's own walk is generic in the visitor, so the compiler generates it for the whole tree once for each visitor type: about 1,000
//! functions each time. These functions erase the visitor's type, so all callers share one copy. `clippy.toml` forbids the generic ones.

#![expect(clippy::disallowed_methods, reason = "this module is their replacement")]

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, GroupByExpr, Ident, ObjectName, OrderBy, OrderByExpr, Query, Select, Statement, TableFactor, ValueWithSpan};
use sqlparser::ast::{Visit, VisitMut, Visitor, VisitorMut};

/// The only visitor type that sqlparser's walk sees.
struct Erased<'a, V: ?Sized>(&'a mut V);

/// Keeps the value with which a visitor stops the walk, so that the erased visitor needs no type parameter for it.
struct Stopped<'a, V, B> {
    visitor: &'a mut V,
    value: Option<B>,
}

macro_rules! forward_hooks {
    ($($pre:ident, $post:ident: $node:ty;)*) => {
        forward_hooks!(@all $($pre: $node, $post: $node,)*);
    };
    (@all $($hook:ident: $node:ty,)*) => {
        impl Visitor for Erased<'_, dyn Visitor<Break = ()> + '_> {
            type Break = ();
            $(fn $hook(&mut self, node: &$node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*
        }
        impl VisitorMut for Erased<'_, dyn VisitorMut<Break = ()> + '_> {
            type Break = ();
            $(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.0.$hook(node)
            })*
        }
        impl<B, V: Visitor<Break = B>> Visitor for Stopped<'_, V, B> {
            type Break = ();
            $(fn $hook(&mut self, node: &$node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.value = Some(value))
            })*
        }
        impl<B, V: VisitorMut<Break = B>> VisitorMut for Stopped<'_, V, B> {
            type Break = ();
            $(fn $hook(&mut self, node: &mut $node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.value = Some(value))
            })*
        }
    };
}

// Every hook of sqlparser's traits. One that a later release adds must be listed here, or visitors never get it.
forward_hooks! {
    pre_visit_query, post_visit_query: Query;
    pre_visit_select, post_visit_select: Select;
    pre_visit_relation, post_visit_relation: ObjectName;
    pre_visit_table_factor, post_visit_table_factor: TableFactor;
    pre_visit_expr, post_visit_expr: Expr;
    pre_visit_statement, post_visit_statement: Statement;
    pre_visit_value, post_visit_value: ValueWithSpan;
    pre_visit_ident, post_visit_ident: Ident;
    pre_visit_order_by, post_visit_order_by: OrderBy;
    pre_visit_order_by_expr, post_visit_order_by_expr: OrderByExpr;
    pre_visit_group_by, post_visit_group_by: GroupByExpr;
}

/// Walks a tree with a visitor.
pub fn visit<V: Visitor>(tree: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut stopped = Stopped { visitor, value: None };
    let _ = tree.visit(&mut Erased::<dyn Visitor<Break = ()>>(&mut stopped));
    stopped.value.map_or(ControlFlow::Continue(()), ControlFlow::Break)
}

/// Walks a tree with a visitor that may change it.
pub fn visit_mut<V: VisitorMut>(tree: &mut impl VisitMut, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut stopped = Stopped { visitor, value: None };
    let _ = tree.visit(&mut Erased::<dyn VisitorMut<Break = ()>>(&mut stopped));
    stopped.value.map_or(ControlFlow::Continue(()), ControlFlow::Break)
}

/// A visitor with one hook, which calls a function.
macro_rules! single_hook {
    ($visitor:ident, $hook:ident, $node:ty) => {
        struct Hook<F>(F);
        impl<B, F: FnMut($node) -> ControlFlow<B>> $visitor for Hook<F> {
            type Break = B;
            fn $hook(&mut self, node: $node) -> ControlFlow<B> {
                self.0(node)
            }
        }
    };
}

/// Calls `each` for every expression, before its operands.
pub fn visit_expressions<B>(tree: &impl Visit, each: impl FnMut(&Expr) -> ControlFlow<B>) -> ControlFlow<B> {
    single_hook!(Visitor, pre_visit_expr, &Expr);
    visit(tree, &mut Hook(each))
}

/// Calls `each` for every expression, after its operands.
pub fn visit_expressions_mut<B>(tree: &mut impl VisitMut, each: impl FnMut(&mut Expr) -> ControlFlow<B>) -> ControlFlow<B> {
    single_hook!(VisitorMut, post_visit_expr, &mut Expr);
    visit_mut(tree, &mut Hook(each))
}

/// Calls `each` for every name of a relation.
pub fn visit_relations<B>(tree: &impl Visit, each: impl FnMut(&ObjectName) -> ControlFlow<B>) -> ControlFlow<B> {
    single_hook!(Visitor, pre_visit_relation, &ObjectName);
    visit(tree, &mut Hook(each))
}

/// Calls `each` for every statement, after its parts.
pub fn visit_statements_mut<B>(tree: &mut impl VisitMut, each: impl FnMut(&mut Statement) -> ControlFlow<B>) -> ControlFlow<B> {
    single_hook!(VisitorMut, post_visit_statement, &mut Statement);
    visit_mut(tree, &mut Hook(each))
}
