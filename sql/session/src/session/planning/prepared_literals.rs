//! Literals of prepared statements keep the values that they had when the statement was prepared.
//!
//! A statement is bound again after a schema change or a `SET`. A composite literal lists its fields by position, so its type may have gained or
//! lost attributes since, and the label of an enum may have been renamed. A date or a time may be read under another time zone or style. Such literals get a text that means their first value.
//! So do `'now'`, `'today'`, `'tomorrow'` and `'yesterday'`, whose statements are bound again at every execution.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use sqlparser::ast::{self, Expr, Value};
use sqlparser::tokenizer::Location;

use crate::catalog::descriptor::Oid;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::types::TypeKind;
use crate::catalog::types::references::{TypedLiteral, is_read_by_settings};
use crate::error::Result;
use crate::front::{Ast, Parsed, Statement};
use crate::functions::SessionView;
use crate::grammar::CloneTree;
use crate::grammar::walk;
use crate::plan::PlanContext;
use crate::plan::bind::stored;
use crate::session::Session;
use crate::session::plan_cache::Planned;
use crate::types::{DataType, to_text};
use crate::value::neutral_session;

/// What a statement remembers of its first binding.
#[derive(Clone, Default)]
pub(in crate::session) struct PreparedLiterals {
    /// Each composite or enum literal, with the text that its value had when it was read.
    catalog_values: Vec<(TypedLiteral, String)>,
    /// Each literal that reads the clock, with the text of its first value.
    clock_values: Vec<(Location, String)>,
    /// `TimeZone`, `DateStyle` and `IntervalStyle`. `None`: the statement has no string literal.
    settings: Option<[String; 3]>,
}

impl PreparedLiterals {
    pub(in crate::session) fn has_catalog_values(&self) -> bool {
        !self.catalog_values.is_empty()
    }
}

fn present_text(literal: &TypedLiteral) -> String {
    to_text(&literal.value, literal.ty, neutral_session())
}

/// Whether a statement's text may have a label of an enum. Most have none, and need not be bound a second time.
fn may_have_label(text: &str, catalog: &CatalogSnapshot, database: Oid) -> bool {
    catalog.types.values().filter(|ty| ty.database == database).any(|ty| match &ty.kind {
        TypeKind::Enum(labels) => labels.iter().any(|label| text.contains(&*label.name) || label.name.contains(['\'', '"', '\\'])),
        _ => false,
    })
}

/// Whether a text has a word that the input of a date or time reads from the clock.
fn has_clock_word(text: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    ["now", "today", "tomorrow", "yesterday"].iter().any(|word| lower.contains(word))
}

/// Texts that mean the values of date and time literals under all settings. `timezone` is the one in which they were read.
fn time_texts(mut literals: Vec<TypedLiteral>, timezone: &str) -> Vec<(Location, String)> {
    let printing = SessionView { timezone: timezone.to_owned(), ..neutral_session().clone() };
    // `'…' BETWEEN day AND moment` reads one literal as two types. The text of the more exact one serves both.
    literals.sort_by_key(|literal| (literal.ty != DataType::TIMESTAMPTZ, literal.ty != DataType::TIMETZ, literal.ty == DataType::DATE));
    literals.iter().map(|literal| (literal.at, to_text(&literal.value, literal.ty, &printing))).collect()
}

fn input_settings(view: &SessionView) -> [&String; 3] {
    [&view.timezone, &view.datestyle, &view.intervalstyle]
}

impl Session {
    fn read_literals(
        &mut self,
        parsed: &Parsed,
        types: &[DataType],
        catalog: &Arc<CatalogSnapshot>,
        view: &SessionView,
    ) -> Vec<TypedLiteral> {
        let lookup = self.lookup(catalog);
        let cx = PlanContext {
            catalog,
            database: self.database,
            session: view,
            lookup: Some(&*lookup),
            now: self.txn.as_ref().map(|txn| txn.start_micros),
            system: crate::catalog::system::find,
            role: Some(self.env.role),
            values: &[],
        };
        stored::literals(&cx, parsed, types)
    }

    /// The literals of a statement whose first plan is `planned`.
    pub(in crate::session) async fn prepared_literals(&mut self, parsed: &Parsed, planned: &Planned) -> Result<PreparedLiterals> {
        let (text, parameters) = (parsed.text(), &planned.parameters[..]);
        let settings = (text.contains('\'') || text.contains("$$")).then(|| input_settings(&self.env.view).map(String::clone));
        if settings.is_none() {
            return Ok(PreparedLiterals::default());
        }
        let (catalog, view) = (self.catalog().await?, self.env.view.clone());
        // A plan with a literal that reads the clock is never cacheable, so a call of `now()` costs no second binding.
        let clock_values = if !planned.prepared.cacheable && has_clock_word(text) {
            let mut literals = self.read_literals(parsed, parameters, &catalog, &view);
            literals.retain(|literal| is_read_by_settings(literal.ty) && has_clock_word(&literal.written));
            time_texts(literals, &view.timezone)
        } else {
            Vec::new()
        };
        if !["'(", "\"(", "{("].iter().any(|start| text.contains(start)) && !may_have_label(text, &catalog, self.database) {
            return Ok(PreparedLiterals { catalog_values: Vec::new(), clock_values, settings });
        }
        let is_of_catalog = |literal: &TypedLiteral| {
            let ty = literal.ty.element().unwrap_or(literal.ty).base();
            ty.is_composite() || ty.is_enum()
        };
        let with_text = |literal: TypedLiteral| {
            let text = present_text(&literal);
            (literal, text)
        };
        let catalog_values =
            self.read_literals(parsed, parameters, &catalog, &view).into_iter().filter(is_of_catalog).map(with_text).collect();
        Ok(PreparedLiterals { catalog_values, clock_values, settings })
    }

    /// The statement with literals that mean their first values under `catalog` and the present settings. `None`: they do as they are.
    pub(in crate::session) fn with_present_literals(
        &mut self,
        parsed: &Parsed,
        literals: &PreparedLiterals,
        parameters: &[DataType],
        catalog: &Arc<CatalogSnapshot>,
    ) -> Option<Parsed> {
        let mut texts = self.changed_catalog_values(literals, catalog);
        texts.extend_from_slice(&literals.clock_values);
        if let Some(settings) = literals.settings.as_ref().filter(|first| first.each_ref() != input_settings(&self.env.view)) {
            let reshaped = with_texts(parsed, &texts);
            texts.extend(self.changed_times(reshaped.as_ref().unwrap_or(parsed), settings, parameters, catalog));
        }
        with_texts(parsed, &texts)
    }

    fn changed_catalog_values(&mut self, literals: &PreparedLiterals, catalog: &Arc<CatalogSnapshot>) -> Vec<(Location, String)> {
        if literals.has_catalog_values() {
            // This makes the catalog's types those that values are printed with.
            self.lookup(catalog);
        }
        let existing = literals.catalog_values.iter().filter(|(literal, _)| crate::types::own::type_name(literal.ty).is_some());
        existing.filter_map(|(literal, before)| Some((literal.at, present_text(literal))).filter(|(_, text)| text != before)).collect()
    }

    /// The literals that the present settings read otherwise than `first`.
    fn changed_times(
        &mut self,
        parsed: &Parsed,
        first: &[String; 3],
        parameters: &[DataType],
        catalog: &Arc<CatalogSnapshot>,
    ) -> Vec<(Location, String)> {
        let present = self.env.view.clone();
        let [timezone, datestyle, intervalstyle] = first.clone();
        let mut literals =
            self.read_literals(parsed, parameters, catalog, &SessionView { timezone, datestyle, intervalstyle, ..(*present).clone() });
        literals.retain(|literal| is_read_by_settings(literal.ty));
        if literals.is_empty() {
            return Vec::new();
        }
        let now = self.read_literals(parsed, parameters, catalog, &present);
        let now = now.iter().filter(|literal| is_read_by_settings(literal.ty));
        if literals.iter().map(|literal| &literal.value).eq(now.map(|literal| &literal.value)) {
            return Vec::new();
        }
        time_texts(literals, &first[0])
    }
}

/// The statement with other texts for the literals at some places; the first text for a place counts. `None`: there are none.
fn with_texts(parsed: &Parsed, texts: &[(Location, String)]) -> Option<Parsed> {
    texts.first()?;
    let texts: BTreeMap<Location, &String> = texts.iter().rev().map(|(at, text)| (*at, text)).collect();
    let rewritten = |tree: &ast::Statement| {
        let mut copy = tree.clone_tree();
        let _ = walk::visit_expressions_mut(&mut copy, |expr| {
            if let Expr::Value(value) | Expr::TypedString(ast::TypedString { value, .. }) = expr
                && let Some(text) = texts.get(&value.span.start)
            {
                value.value = Value::SingleQuotedString((*text).clone());
            }
            ControlFlow::<()>::Continue(())
        });
        Ast::new(copy, parsed.depth)
    };
    let statement = crate::front::with_stack(parsed.depth, || match &parsed.statement {
        Statement::Query { ast, as_of } => Some(Statement::Query { ast: rewritten(ast), as_of: as_of.clone_tree() }),
        Statement::Dml(ast) => Some(Statement::Dml(rewritten(ast))),
        _ => None,
    })?;
    Some(Parsed { statement, ..parsed.clone() })
}
