//! Auto-parameterization: one generic plan for texts that differ only in their literals.
//!
//! Clients of the simple protocol send a new text for each row that they want. All texts that differ only in their literals have the same [`Template`]. When
//! a template comes for the second time, its text is planned once more, with parameters in place of the literals. That plan then serves all later texts of
//! the template without parsing them, under two conditions:
//!
//! 1. *It means the same.* The statement is bound as text and bound with parameters, and both trees are equal once the values are put in. So the binder
//!    decides, and not this module, what a literal means by its position (`ORDER BY 1`, the type of `'{a}'`, what `||` is with a number).
//! 2. *No value wants another plan*, or the values are examined at each execution (`generic_plan`). Otherwise each text is planned for itself.
//!
//! A template that fails one of them is remembered as such, and its texts are remembered one by one. So a program that repeats the same text, to draw a page
//! or to watch a server, still gets the plan of the last time.
//!
//! A later text may not fit the plan: its type may refuse a literal, or the schema may have changed. Such a text takes the ordinary way, which raises the
//! right error.

use std::pin::pin;
use std::sync::Arc;

use meridian_clock::heavy;

use super::generic_plan::{finds_single_rows, serves_all};
use crate::catalog::snapshot::CatalogSnapshot;
use crate::error::{Result, SqlError, SqlState};
use crate::front::{self, Parsed, Statement};
use crate::functions::CatalogLookup;
use crate::grammar::template::{Literal, Template};
use crate::plan::PlanContext;
use crate::plan::bind::Binder;
use crate::plan::expr::Expr;
use crate::session::Session;
use crate::session::api::ResultSink;
use crate::session::forward::{Forwardable, Kind};
use crate::session::plan_cache::{Found, TemplatePlan};
use crate::session::run::{Commit, Ran, tag};
use crate::types::text_io::parse_text;
use crate::types::{DataType, Datum, Io, NO_TYPMOD};

impl Session {
    /// Runs a text whose template has come before, and which was parsed; a plan for all of the template is made now, if there can be one. `false`: there is none, and nothing
    /// has happened.
    pub(in crate::session) async fn run_again(&mut self, template: &Template, parsed: &Parsed, sink: &mut dyn ResultSink) -> Result<bool> {
        let has_plan = matches!(parsed.statement, Statement::Query { as_of: None, .. } | Statement::Dml(_));
        let plannable = has_plan && parsed.notices.is_empty() && parsed.parameters == 0;
        if !plannable || !self.is_ordinary() {
            return Ok(false);
        }
        self.look_anew();
        // Plans over what only this transaction sees are of use to nobody else, and soon not to it.
        if self.catalog().await?.is_own() {
            return Ok(false);
        }
        let found = match self.plan_of_template(template, parsed).await {
            Ok(found) => found,
            // The comparison was stopped, or the catalog could not be reached. So nothing was learned about the template.
            Err(error) if error.kv().is_some() || error.code == SqlState::QUERY_CANCELED => return Err(error),
            Err(_) => Found::Never,
        };
        self.db.evict_under_pressure();
        self.db.plans.templates.keep(template, &self.env.plan_environment, found.clone());
        match found {
            Found::Plan(plan) => self.run_template(template, &plan, sink).await,
            _ => Ok(false),
        }
    }

    /// Runs a text by the plan of its template. `false`: it does not fit, and nothing has happened.
    pub(in crate::session) async fn run_template(
        &mut self,
        template: &Template,
        plan: &TemplatePlan,
        sink: &mut dyn ResultSink,
    ) -> Result<bool> {
        if !self.is_ordinary() {
            return Ok(false);
        }
        let TemplatePlan { planned, statement, types } = plan;
        self.look_anew();
        let catalog = self.catalog().await?;
        if !planned.fits(&catalog) {
            return Ok(false);
        }
        let Some(values) = self.values_of(template, &planned.parameters, &catalog) else { return Ok(false) };
        let implicit = self.begins_implicit();
        let commit = if implicit { Commit::WithStatement } else { Commit::Later };
        let values: Arc<[Datum]> = values.into();
        let other = self.fitting(planned, statement, types, &values).await?;
        let fitting = other.as_ref().unwrap_or(planned);
        let ran = if self.is_forwardable(fitting, commit) {
            let kind = Kind::Query { planned: fitting, declared: Some(types), values: &values, fields: planned.fields.as_ref() };
            self.run_or_forward(Forwardable { parsed: statement, kind }, sink).await?
        } else {
            pin!(self.run_planned(fitting, values, planned.fields.as_ref(), 0, commit, sink)).await?
        };
        match ran {
            Ran::Complete(rows) => sink.complete(&tag(planned.prepared.command, rows)).await?,
            Ran::Outdated => return Ok(false),
            Ran::Suspended(_) => return Err(SqlError::internal("a statement without a row limit was suspended")),
        }
        Ok(true)
    }

    /// Whether a statement may begin at once: no failed block refuses it, and no plan for the past has to be left.
    fn is_ordinary(&self) -> bool {
        self.check_usable().is_ok() && !self.txn.as_ref().is_some_and(|txn| txn.only_planned)
    }

    /// The literals as values of these types; `None` if one is no such value.
    fn values_of(&self, template: &Template, types: &[DataType], catalog: &Arc<CatalogSnapshot>) -> Option<Vec<Datum>> {
        if types.len() != template.literals.len() {
            return None;
        }
        let named = types.iter().any(|ty| ty.is_own() || ty.element().unwrap_or(*ty).is_reg());
        let names = named.then(|| self.lookup(catalog));
        let now = self.txn.as_ref().map(|txn| txn.start_micros);
        let io = Io { now, catalog: names.as_deref().map(|names| names as &dyn CatalogLookup), ..self.io() };
        let value = |(literal, ty): (&Literal, &DataType)| match literal {
            Literal::Int4(number) => Some(Datum::Int4(*number)),
            Literal::Int8(number) => Some(Datum::Int8(*number)),
            Literal::Numeric(text) | Literal::Untyped(text) => parse_text(*ty, NO_TYPMOD, text, io).ok(),
        };
        template.literals.iter().zip(types).map(value).collect()
    }

    /// The statement with parameters for literals, if it is one for all texts of the template.
    async fn plan_of_template(&mut self, template: &Template, parsed: &Parsed) -> Result<Found> {
        let Some(statement) = front::parse_one_for(self.env.view.release(), &template.text)? else { return Ok(Found::Never) };
        let types: Vec<Option<DataType>> = template.literals.iter().map(Literal::ty).collect();
        let planned = self.plan(&statement, &types, true).await?;
        if !planned.prepared.cacheable || !planned.prepared.notices.is_empty() {
            return Ok(Found::Never);
        }
        if !template.literals.is_empty() {
            // A text that is wrong by itself tells nothing of others.
            let Ok(plain) = self.plan(parsed, &[], false).await else { return Ok(Found::Again) };
            let catalog = self.catalog().await?;
            let Some(values) = self.values_of(template, &planned.parameters, &catalog) else { return Ok(Found::Again) };
            if !self.says_the_same(parsed, (&statement, &types), (&planned.parameters, &values), &catalog) {
                return Ok(Found::Never);
            }
            let other = self.fitting(&planned, &statement, &types, &values.into()).await?;
            let plan = &other.as_ref().unwrap_or(&planned).prepared.plan;
            if !finds_single_rows(&planned.prepared.plan) && !serves_all(plan, &plain.prepared.plan) {
                return Ok(Found::Never);
            }
        }
        Ok(Found::Plan(Arc::new(TemplatePlan { planned, statement, types })))
    }

    /// Whether the binder makes the same of a text as of a statement with parameters, when these are the values of its parameters.
    fn says_the_same(
        &self,
        text: &Parsed,
        (statement, types): (&Parsed, &[Option<DataType>]),
        (parameters, values): (&[DataType], &[Datum]),
        catalog: &Arc<CatalogSnapshot>,
    ) -> bool {
        let (Some(plain), Some(mut filled_in)) = (self.bound(text, &[], catalog), self.bound(statement, types, catalog)) else {
            return false;
        };
        for (index, (value, ty)) in values.iter().zip(parameters).enumerate() {
            let (parameter, value) = (Expr::Param { index, ty: *ty }, Expr::Const { value: value.clone(), ty: *ty });
            filled_in = filled_in.replace(&format!("{parameter:?}"), &format!("{value:?}"));
        }
        plain == filled_in
    }

    /// Everything that the binder makes of a statement, written out; `None` if it refuses it, or leaves something for a thread of its own.
    fn bound(&self, parsed: &Parsed, types: &[Option<DataType>], catalog: &Arc<CatalogSnapshot>) -> Option<String> {
        let (Statement::Query { ast, .. } | Statement::Dml(ast)) = &parsed.statement else { return None };
        let lookup = self.lookup(catalog);
        let cx = PlanContext {
            catalog,
            database: self.database,
            session: &self.env.view,
            lookup: Some(&*lookup),
            now: self.txn.as_ref().map(|txn| txn.start_micros),
            system: crate::catalog::system::find,
            role: Some(self.env.role),
            values: &[],
        };
        let mut types = types.to_vec();
        types.resize(parsed.parameters, None);
        heavy::was_put_off();
        let text = front::with_stack(parsed.depth, || {
            let mut binder = Binder::new(&cx, &parsed.source, &mut types);
            let bound = binder.statement(ast).ok()?;
            let finished = binder.finish().ok()?;
            Some(format!("{:?} {:?} {:?} {:?}", bound.rel, bound.output, finished.cols, finished.subqueries))
        });
        text.filter(|_| !heavy::was_put_off())
    }
}
