//! Which operators and casts of users an expression sees, and the record of those that it uses.
//!
//! A client's text sees all casts, and the operators of its search path. Stored text sees only those that it lists
//! (`catalog::pinned::user_objects`), so a later CREATE OPERATOR or CREATE CAST cannot change its meaning.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, BinaryOperator, SelectItem, Spanned, VisitMut};
use sqlparser::tokenizer::{Location, Span};

use super::Binder;
use super::arguments::Args;
use super::citext::Fallback;
use super::expr::call_expr;
use super::names::{StarNames, column_name};
use super::overloads::Candidates;
use crate::catalog::descriptor::Oid;
use crate::catalog::pinned::user_objects::{PINNED_BODY, Pin, unwrap, wrap};
use crate::catalog::pinned::{identifier, relation_oid};
use crate::catalog::routine::FIRST_OID;
use crate::catalog::user_objects::{UserCast, UserObject};
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::{has_user_casts, with_user_casts};
use crate::functions::{FunctionBody, function_by_oid};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::ExprNode;
use crate::grammar::walk;
use crate::plan::expr::Expr;
use crate::types::DataType;

/// The error for a use outside of all expressions, where stored text has no place to list it.
pub(super) const UNPINNED: &str = "a user's operator or cast that a stored definition applies implicitly to a whole column or clause";

/// What the binder knows about the syntax node that it is binding.
#[derive(Default)]
pub(crate) struct Site {
    /// The node is an expression, and not a clause of the statement.
    is_expression: bool,
    /// The statement is stored text, such as the query that refreshes a materialized view.
    is_stored: bool,
    /// What stored text lists for it.
    pub(super) pins: Vec<Pin>,
    /// The schema in `OPERATOR(schema.…)`.
    pub(super) schema: Option<String>,
    /// The result of its operator is its value, and need not be boolean.
    pub(super) takes_any_result: bool,
    /// The node means built-in operators only.
    pub(super) hides_operators: bool,
    used: Vec<Pin>,
}

impl Site {
    fn of(e: &ast::Expr, pins: Vec<Pin>) -> Site {
        use ast::Expr as E;
        let schema = match e {
            E::BinaryOp { op, .. } | E::AnyOp { compare_op: op, .. } | E::AllOp { compare_op: op, .. } => match op {
                BinaryOperator::PGCustomBinaryOperator(parts) => parts.iter().rev().nth(1).cloned(),
                _ => None,
            },
            _ => match ExprNode::of(e) {
                Some(ExprNode::PrefixOperator { name, .. }) => name.rsplit_once('.').map(|(schema, _)| schema.to_owned()),
                _ => None,
            },
        };
        let takes_any_result = matches!(e, E::BinaryOp { .. } | E::UnaryOp { .. } | E::Prefixed { .. } | E::Like { .. } | E::ILike { .. });
        Site { is_expression: true, pins, schema, takes_any_result, ..Site::default() }
    }
}

/// What the expressions of a definition use, by their position and text.
#[derive(Default)]
pub(crate) struct RecordedObjects(BTreeMap<(Location, Location), BTreeMap<String, Vec<Pin>>>);

fn place(e: &ast::Expr) -> (Location, Location) {
    let span = e.span();
    (span.start, span.end)
}

impl RecordedObjects {
    /// Lists them in the syntax that was bound.
    pub(super) fn write(&self, tree: &mut impl VisitMut, star_names: &StarNames) {
        if !self.0.is_empty() {
            let _ = walk::visit_mut(tree, &mut Writer { recorded: self, star_names, pending: vec![] });
        }
    }
}

struct Writer<'r> {
    recorded: &'r RecordedObjects,
    star_names: &'r StarNames,
    /// For each expression that is being visited. It is looked up before its operands change.
    pending: Vec<Option<&'r Vec<Pin>>>,
}

impl ast::VisitorMut for Writer<'_> {
    type Break = ();

    // The name of a column must not be derived from the list.
    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<()> {
        for item in &mut select.projection {
            if let SelectItem::UnnamedExpr(expr) = item
                && !matches!(expr, ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_))
            {
                let alias = identifier(&column_name(expr, self.star_names));
                *item = SelectItem::ExprWithAlias { expr: expr.clone_tree(), alias };
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        self.pending.push(self.recorded.0.get(&place(expr)).and_then(|by_text| by_text.get(&expr.to_string())));
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut ast::Expr) -> ControlFlow<()> {
        if let Some(pins) = self.pending.pop().flatten() {
            *expr = wrap(expr.clone_tree(), pins);
        }
        ControlFlow::Continue(())
    }
}

impl<'a> Binder<'a> {
    /// Binds one expression node with `bind`, among the objects that the node sees.
    pub(super) fn at_site(&mut self, e: &ast::Expr, bind: fn(&mut Self, &ast::Expr) -> Result<Expr>) -> Result<Expr> {
        let (e, pins) = unwrap(e).unwrap_or((e, Vec::new()));
        if self.user_objects.is_empty() && pins.is_empty() && self.site.pins.is_empty() && !has_user_casts() {
            return bind(self, e);
        }
        self.check_pins(&pins)?;
        let site = Site { is_stored: self.site.is_stored, ..Site::of(e, pins) };
        let outer = std::mem::replace(&mut self.site, site);
        let bound = self.among_casts(|binder| bind(binder, e));
        let Site { used, pins, .. } = std::mem::replace(&mut self.site, outer);
        if let Some(recording) = self.recorder().filter(|_| !used.is_empty() && pins.is_empty()) {
            recording.user_objects.0.entry(place(e)).or_default().insert(e.to_string(), used);
        }
        bound
    }

    /// Binds a statement with `bind`, among the objects that its clauses see.
    pub(super) fn at_statement<T>(&mut self, statement: &ast::Statement, bind: fn(&mut Self, &ast::Statement) -> T) -> T {
        let is_pinned = |name: &ast::ObjectName| relation_oid(name).map_or(ControlFlow::Continue(()), ControlFlow::Break);
        self.site.is_stored = self.source.text().starts_with(PINNED_BODY) || walk::visit_relations(statement, is_pinned).is_break();
        self.among_casts(|binder| bind(binder, statement))
    }

    /// A client can write a list too, so its casts are checked.
    fn check_pins(&self, pins: &[Pin]) -> Result<()> {
        let is_sound = |pin: &Pin| match pin {
            Pin::Cast(cast) => cast.from.info().is_some() && cast.to.info().is_some() && !cast.from.is_pseudo() && !cast.to.is_pseudo(),
            _ => true,
        };
        if pins.iter().all(is_sound) { Ok(()) } else { Err(SqlError::new(SqlState::UNDEFINED_OBJECT, "the type of a cast does not exist")) }
    }

    /// Does `work` while overload resolution knows the implicit casts that the present site sees.
    pub(super) fn among_casts<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let implicit = self.visible_casts().filter(|cast| cast.context == 'i').map(|cast| (cast.from, cast.to)).collect();
        with_user_casts(implicit, || work(self))
    }

    /// Does `work` with the built-in operators and casts alone.
    pub(super) fn built_in_only<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let saved = (std::mem::take(&mut self.user_objects), std::mem::take(&mut self.site));
        let out = self.with_citext_fallback(Fallback::Never, |binder| binder.among_casts(work));
        (self.user_objects, self.site) = saved;
        out
    }

    /// Does `work`, which finds the operators of users only if `finds`.
    pub(super) fn with_operators_of_users<T>(&mut self, finds: bool, work: impl FnOnce(&mut Self) -> T) -> T {
        let saved = std::mem::replace(&mut self.site.hides_operators, !finds);
        let out = work(self);
        self.site.hides_operators = saved;
        out
    }

    /// Whether a client has written the syntax that is being bound, so that the search path decides what its names mean.
    pub(super) fn is_client_text(&self) -> bool {
        self.finds_routines && self.view_depth == 0 && !self.site.is_stored
    }

    /// The type that a name means here. Stored text has users' types by OID, so a name there is that of a built-in type.
    pub(super) fn named_type(&self, ty: &ast::DataType) -> Result<(DataType, i32)> {
        if self.is_client_text() { super::types::resolve_written(ty) } else { super::types::resolve(ty) }
    }

    /// The objects that names and types can find here.
    pub(super) fn searched_objects(&self) -> &'a [Arc<UserObject>] {
        if self.is_client_text() && self.site.pins.is_empty() { self.user_objects } else { &[] }
    }

    pub(super) fn visible_casts(&self) -> impl Iterator<Item = UserCast> {
        let pinned = self.site.pins.iter().filter_map(|pin| if let Pin::Cast(cast) = pin { Some(*cast) } else { None });
        pinned.chain(self.searched_objects().iter().filter_map(|object| object.cast()))
    }

    /// Notes that the present site uses an object, which calls `function`.
    pub(super) fn note_use(&mut self, pin: Pin, function: Oid) -> Result<()> {
        if self.recorder().is_none() {
            return Ok(());
        }
        if !self.site.is_expression {
            return Err(SqlError::unsupported(UNPINNED).hint("Write the cast or the comparison out."));
        }
        for pin in std::iter::once(pin).chain((function >= FIRST_OID).then_some(Pin::Routine(function))) {
            if !self.site.used.contains(&pin) {
                self.site.used.push(pin);
            }
        }
        Ok(())
    }

    /// Calls the function of an operator or a cast. Untyped literals among the arguments must have been read.
    pub(super) fn call_by_oid(&mut self, function: Oid, args: Vec<Expr>, span: Span) -> Result<Expr> {
        // The syntax has no call whose name could be pinned.
        let recording = self.recording.take();
        let call = self.built_in_only(|binder| binder.call_function(function, args, span));
        self.recording = recording;
        call
    }

    fn call_function(&mut self, function: Oid, args: Vec<Expr>, span: Span) -> Result<Expr> {
        let missing = || SqlError::new(SqlState::UNDEFINED_FUNCTION, format!("function with OID {function} does not exist"));
        if function >= FIRST_OID {
            let routine = self.cx.catalog.routine(function).filter(|routine| routine.database == self.cx.database).ok_or_else(missing)?;
            let only = Candidates { name: routine.name.clone(), routines: vec![(0, routine.clone())], includes_built_in: false };
            // A VARIADIC parameter takes its array as it is.
            let call = self.routine_call(&only, &Args { variadic: true, ..Args::default() }, &args, span)?.ok_or_else(missing)?;
            return self.routine_value(call, span);
        }
        let def = function_by_oid(function).filter(|def| def.args.len() == args.len()).ok_or_else(missing)?;
        let types: Vec<DataType> = args.iter().map(Expr::ty).collect();
        if def.args != types || !matches!(def.body, FunctionBody::Scalar(_)) {
            return self.call_variadic(def.name, args, def.variadic, span);
        }
        self.asked.calls(def.oid);
        self.has_case |= crate::plan::collation::classifies_letters(def.name);
        Ok(call_expr(def, args, def.returns))
    }
}
