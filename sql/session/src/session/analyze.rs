//! The binder as DDL, COPY, foreign keys and the session's small needs use it.

use std::ops::ControlFlow;
use std::sync::Arc;

use meridian_storage::key::INDEX_PREFIX_BYTES;
use meridian_storage::{Key, Span};
use meridian_txn::{release_borders, split_for_good};
use parking_lot::Mutex;
use rustc_hash::FxHashMap;
use sqlparser::ast;

use super::Session;
use super::api::ResultSink;
use super::environment::Names;
use crate::catalog::colocation;
use crate::catalog::constraint::{Constraint, constraints};
use crate::catalog::descriptor::{IndexDescriptor, Oid, RelationDescriptor, TableDescriptor};
use crate::catalog::keys;
use crate::catalog::sharding::Shards;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::catalog::trigger::Trigger;
use crate::catalog::types::references;
use crate::ddl::{Analyzer, Constant, IndexExpression, QueryShape};
use crate::error::{Result, SqlError, SqlState};
use crate::exec::scan::layout::IndexLayout;
use crate::exec::{SystemTables, TableExpressions};
use crate::front::{BorderChange, IndexName, Parsed, Source};
use crate::functions::{CatalogLookup, EvalContext, SessionView, Volatility};
use crate::grammar::CloneTree;
use crate::grammar::ast_extensions::json::JsonForm;
use crate::grammar::walk;
use crate::plan::PlanContext;
use crate::plan::bind::stored::{self, Purpose};
use crate::plan::bind::table_expressions::{
    CollationEffect, bind_computed, bind_condition, bind_predicate, bind_statistics_expression, collation_effect,
};
use crate::plan::bind::{trigger, types};
use crate::plan::eval::{EvalCx, eval};
use crate::plan::expr::Expr;
use crate::plan::logical::any;
use crate::plan::node::RowChecks;
use crate::system_catalog::Lookup;
use crate::types::{DataType, Datum, Io};

/// Binds for DDL, under a session's settings.
pub(crate) struct SessionAnalyzer {
    database: Oid,
    view: Arc<SessionView>,
    /// `now()`, for values that are computed once and kept.
    now: i64,
}

impl SessionAnalyzer {
    /// For one statement.
    pub fn new(database: Oid, view: Arc<SessionView>) -> Self {
        SessionAnalyzer { database, view, now: 0 }
    }

    /// The same in a transaction that began then.
    pub fn at(self, now: i64) -> Self {
        SessionAnalyzer { now, ..self }
    }

    fn context<'a>(&'a self, catalog: &'a CatalogSnapshot, lookup: &'a Lookup) -> PlanContext<'a> {
        PlanContext {
            catalog,
            database: self.database,
            session: &self.view,
            lookup: Some(lookup),
            now: (self.now != 0).then_some(self.now),
            system: crate::catalog::system::find,
            role: None,
            values: &[],
        }
    }

    fn lookup(&self, catalog: &CatalogSnapshot) -> Lookup {
        Lookup::new(Arc::new(catalog.clone()), self.database).for_session(&self.view)
    }
}

fn purpose(what: &str) -> Purpose {
    match what {
        "DEFAULT" => Purpose::Default,
        "CHECK" => Purpose::Check,
        "WHERE" => Purpose::Predicate,
        "USING" => Purpose::Other,
        "TYPE" => Purpose::Transform,
        "PARTITION BY" => Purpose::PartitionKey,
        _ => Purpose::Generated,
    }
}

impl SessionAnalyzer {
    /// A condition over a table's rows (COPY FROM … WHERE).
    pub(super) fn copy_filter(
        &self,
        catalog: &CatalogSnapshot,
        relation: &RelationDescriptor,
        source: &Source,
        expr: &ast::Expr,
    ) -> Result<Expr> {
        let lookup = self.lookup(catalog);
        let table = relation.table().ok_or_else(|| SqlError::internal("COPY into no table"))?;
        bind_condition(&self.context(catalog, &lookup), table, source, expr, Purpose::CopyFilter)
    }
}

impl Analyzer for SessionAnalyzer {
    fn within(&self, search_path: &[String]) -> Box<dyn Analyzer + Send + '_> {
        let view = SessionView { search_path: search_path.to_vec(), ..self.view.as_ref().clone() };
        Box::new(SessionAnalyzer { database: self.database, view: Arc::new(view), now: self.now })
    }

    fn is_stored_by_superusers(&self, setting: &str) -> bool {
        super::settings::is_stored_by_superusers(setting)
    }

    fn named_search_path(&self) -> Vec<String> {
        let named = self.view.settings.get("search_path").and_then(|setting| super::settings::identifier_list(setting));
        named.unwrap_or_default().into_iter().map(|name| if name == "$user" { self.view.user.clone() } else { name }).collect()
    }

    fn data_type(&self, _catalog: &CatalogSnapshot, ty: &ast::DataType) -> Result<(DataType, i32)> {
        types::resolve_written(ty)
    }

    fn expression(
        &self,
        catalog: &CatalogSnapshot,
        table: Option<&RelationDescriptor>,
        expr: &ast::Expr,
        expected: DataType,
        typmod: i32,
        what: &str,
    ) -> Result<String> {
        let lookup = self.lookup(catalog);
        let columns = table.and_then(|t| t.table()).map(stored::columns_of).unwrap_or_default();
        let purpose = purpose(what);
        let expr = &table.map_or_else(|| Ok(expr.clone_tree()), |table| unqualified(expr, catalog, table, purpose))?;
        let expected = match purpose {
            Purpose::Check | Purpose::Predicate => None,
            _ => Some(("", expected, typmod)),
        };
        let text = stored::stored_text(&self.context(catalog, &lookup), expr, &columns, purpose, expected)?;
        if let (Purpose::Generated | Purpose::Predicate, Some(table)) = (purpose, table.and_then(|relation| relation.table())) {
            self.collation_effect(catalog, table, &text)?;
        }
        // Schema changes look for sequences by the text that they write themselves.
        Ok(text.replace("'::REGCLASS", "'::regclass"))
    }

    fn trigger_condition(
        &self,
        catalog: &CatalogSnapshot,
        relation: &RelationDescriptor,
        source: &Source,
        condition: &ast::Expr,
    ) -> Result<String> {
        trigger::stored_condition(&self.context(catalog, &self.lookup(catalog)), relation, source, condition)
    }

    fn index_expression(&self, catalog: &CatalogSnapshot, table: &RelationDescriptor, expr: &ast::Expr) -> Result<IndexExpression> {
        let lookup = self.lookup(catalog);
        let columns = table.table().map(stored::columns_of).unwrap_or_default();
        let expr = unqualified(expr, catalog, table, Purpose::Key)?;
        let bound = stored::bind_ast(&self.context(catalog, &lookup), &Source::new(""), &expr, &columns, Purpose::Key, None)?;
        let name = match &expr {
            ast::Expr::Function(function) if let Some(form) = JsonForm::of(&function.name) => Some(form.words().to_owned()),
            ast::Expr::Function(function) => function.name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()),
            _ => None,
        };
        let text = stored::stored_text(&self.context(catalog, &lookup), &expr, &columns, Purpose::Key, None)?;
        if let Some(table) = table.table() {
            self.collation_effect(catalog, table, &text)?;
        }
        // A vector index needs the dimensions.
        let typmod = match bound {
            Expr::Cast { typmod, to: DataType::VECTOR | DataType::HALFVEC | DataType::BIT, .. } => typmod,
            _ => -1,
        };
        Ok(IndexExpression { text, ty: bound.ty(), typmod, name: name.unwrap_or_else(|| "expr".into()) })
    }

    fn collation_effect(&self, catalog: &CatalogSnapshot, table: &TableDescriptor, text: &str) -> Result<CollationEffect> {
        collation_effect(&self.context(catalog, &self.lookup(catalog)), table, text)
    }

    fn constant(&self, catalog: &CatalogSnapshot, expr: &ast::Expr, ty: DataType, typmod: i32) -> Result<Constant> {
        let lookup = self.lookup(catalog);
        let cx = self.context(catalog, &lookup);
        let bound = stored::bind_ast(&cx, &Source::new(""), expr, &[], Purpose::Default, Some(("", ty, typmod)))?;
        let varies = any(&bound, &|e| match e {
            Expr::Call { function, .. } => function.0.volatility == Volatility::Volatile,
            Expr::ExecutorCall { .. } | Expr::Subquery { .. } => true,
            _ => false,
        });
        if varies {
            return Ok(Constant::Varies);
        }
        let value = evaluate(&bound, &self.view, self.now, &lookup)?;
        // It is read again without this session's settings: dates have their order from it.
        Ok(Constant::Value((!value.is_null()).then(|| references::lasting_text(&value, ty))))
    }

    fn query(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<QueryShape> {
        let lookup = self.lookup(catalog);
        // The query may name only what the role that stores it may name.
        let role = catalog.role_named(&self.view.user).map(|role| role.id);
        let shape = stored::store_query(&PlanContext { role, ..self.context(catalog, &lookup) }, query)?;
        Ok(QueryShape { columns: shape.columns, text: shape.text, depends_on: shape.depends_on })
    }

    fn collations(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<Vec<Option<String>>> {
        let (lookup, role) = (self.lookup(catalog), catalog.role_named(&self.view.user).map(|role| role.id));
        crate::plan::output_collations(query, &PlanContext { role, ..self.context(catalog, &lookup) })
    }

    fn executed_query(&self, catalog: &CatalogSnapshot, query: &Parsed) -> Result<QueryShape> {
        let mut shape = self.query(catalog, query)?;
        let lookup = self.lookup(catalog);
        for (at, typmod) in crate::plan::folded_modifiers(query, &self.context(catalog, &lookup))? {
            shape.columns[at].2 = typmod;
        }
        Ok(shape)
    }
}

/// An expression over one table, with its columns named alone: `t.a`, `s.t.a` and `(t).a` are `a`.
///
/// # Errors
/// `0A000` for the whole row, which a stored expression cannot name.
fn unqualified(expr: &ast::Expr, catalog: &CatalogSnapshot, table: &RelationDescriptor, purpose: Purpose) -> Result<ast::Expr> {
    let schema = catalog.schemas.get(&table.schema).map(|schema| schema.name.as_str());
    let names_table = |parts: &[&ast::Ident]| match parts {
        [name] => name.value == table.name,
        [.., of, name] => name.value == table.name && schema.is_none_or(|own| own == of.value || of.value == "pg_temp"),
        [] => false,
    };
    let has_column = |name: &str| table.table().is_some_and(|table| table.columns.iter().any(|column| column.name == name));
    let is_row = |expr: &ast::Expr| match expr {
        ast::Expr::Identifier(name) => names_table(&[name]) && !has_column(&name.value),
        ast::Expr::QualifiedWildcard(name, _) => names_table(&name.0.iter().filter_map(|part| part.as_ident()).collect::<Vec<_>>()),
        _ => false,
    };
    let mut out = expr.clone_tree();
    let _: ControlFlow<()> = walk::visit_expressions_mut(&mut out, |e| {
        match e {
            ast::Expr::CompoundIdentifier(parts)
                if let Some((column, owner)) = parts.split_last()
                    && names_table(&owner.iter().collect::<Vec<_>>()) =>
            {
                *e = ast::Expr::Identifier(column.clone());
            }
            ast::Expr::CompoundFieldAccess { root, access_chain }
                if let (ast::Expr::Nested(row), [ast::AccessExpr::Dot(column @ ast::Expr::Identifier(_))]) =
                    (&**root, &access_chain[..])
                    && is_row(row) =>
            {
                *e = column.clone_tree();
            }
            _ => {}
        }
        ControlFlow::Continue(())
    });
    let has_row = walk::visit_expressions(&out, |e| if is_row(e) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }).is_break();
    match purpose {
        Purpose::Generated if has_row => {
            Err(SqlError::new(SqlState::INVALID_OBJECT_DEFINITION, "cannot use whole-row variable in column generation expression"))
        }
        Purpose::Check | Purpose::Key | Purpose::Predicate | Purpose::PartitionKey if has_row => {
            Err(SqlError::unsupported("a whole-row reference in a constraint, an index or a partition key").hint("Name the columns."))
        }
        _ => Ok(out),
    }
}

/// The value of an expression that needs neither rows nor the store.
fn evaluate(expr: &Expr, view: &SessionView, now: i64, lookup: &dyn CatalogLookup) -> Result<Datum> {
    // Constants of stored expressions do not depend on randomness: volatile ones were sorted out before.
    let mut rng = meridian_clock::Entropy::seeded(0).rng();
    let functions = EvalContext { transaction_micros: now, statement_micros: now, session: view, rng: &mut rng, catalog: lookup };
    eval(expr, &[], &mut EvalCx::new(functions, &[], &[]))
}

/// Bound expressions of tables that a statement does not name.
struct Expressions {
    analyzer: SessionAnalyzer,
    catalog: Arc<CatalogSnapshot>,
    lookup: Arc<Lookup>,
    /// The bound `WHEN` conditions, by the OID of their trigger.
    conditions: Mutex<FxHashMap<Oid, Arc<Expr>>>,
}

impl TableExpressions for Expressions {
    fn row_checks(&self, relation: &RelationDescriptor) -> Result<Arc<RowChecks>> {
        let cx = self.analyzer.context(&self.catalog, &self.lookup);
        let Some(table) = relation.table() else { return Err(SqlError::internal("row checks of no table")) };
        crate::catalog::partition::check_bound_version(table)?;
        let table = &*relation.as_enforced(table);
        let mut checks = RowChecks::default();
        for (at, column) in table.columns.iter().enumerate() {
            if column.generated.is_some() && table.computes(column) {
                let expected = Some((column.name.as_str(), column.ty, column.typmod));
                checks.generated.push((at, bind_computed(&cx, relation, column, expected)?));
            } else if column.ty.is_own() && column.ty.element().unwrap_or(column.ty).is_domain() {
                // A column of a domain is computed from itself: the computation checks what the domain demands.
                checks.generated.push((at, stored::bind_domain(&cx, at, column.ty)?));
            }
        }
        for check in &table.checks {
            let (source, expr) = crate::front::parse_expression(&check.expression)?;
            checks.checks.push((check.name.clone(), bind_condition(&cx, table, &source, &expr, Purpose::Check)?));
        }
        checks.checks.sort_by(|a, b| a.0.cmp(&b.0));
        for index in &table.indexes {
            if let Some(text) = &index.predicate {
                checks.predicates.push((index.id, bind_predicate(&cx, table, text)?));
            }
        }
        Ok(Arc::new(checks))
    }

    fn trigger_condition(&self, relation: &RelationDescriptor, trigger: &Trigger) -> Result<Arc<Expr>> {
        if let Some(bound) = self.conditions.lock().get(&trigger.id) {
            return Ok(bound.clone());
        }
        let text = trigger.condition.as_deref().ok_or_else(|| SqlError::internal("a trigger without a condition"))?;
        let bound = Arc::new(trigger::bind_condition(&self.analyzer.context(&self.catalog, &self.lookup), relation, text)?);
        self.conditions.lock().insert(trigger.id, bound.clone());
        Ok(bound)
    }

    fn statistics_expression(&self, table: &TableDescriptor, text: &str) -> Result<Expr> {
        bind_statistics_expression(&self.analyzer.context(&self.catalog, &self.lookup), table, text)
    }

    fn column_default(&self, relation: &RelationDescriptor, column: u32) -> Result<Expr> {
        let descriptor = relation.table().and_then(|t| t.column(column)).ok_or_else(|| SqlError::internal("a default of no column"))?;
        stored::bind_default(&self.analyzer.context(&self.catalog, &self.lookup), descriptor)
    }
}

/// Names and bound expressions of a catalog's tables, for work without a session.
pub(super) fn expressions(
    catalog: &Arc<CatalogSnapshot>,
    database: Oid,
    view: &Arc<SessionView>,
) -> (Arc<dyn CatalogLookup>, Arc<dyn TableExpressions>) {
    let lookup = Arc::new(Lookup::new(catalog.clone(), database).for_session(view));
    let analyzer = SessionAnalyzer::new(database, view.clone());
    (lookup.clone(), Arc::new(Expressions { analyzer, catalog: catalog.clone(), lookup, conditions: Mutex::default() }))
}

impl Session {
    /// The catalog as statements of this session see it.
    pub(super) fn names(&self, catalog: &Arc<CatalogSnapshot>) -> Names {
        let mut kept = self.env.names.lock();
        let newer = self.newer_catalog();
        let present = newer.as_ref().map(|newer| newer.version);
        match &*kept {
            Some(names) if (names.version, names.present) == (catalog.version, present) => names.clone(),
            _ => {
                let lookup = Lookup::new(catalog.clone(), self.database).for_session(&self.env.view).with_present(newer);
                let lookup = lookup.with_event(self.env.routines.event.clone());
                let lookup = Arc::new(lookup.with_channels(self.env.functions.notifications.channels.clone()));
                let analyzer = SessionAnalyzer::new(self.database, self.env.view.clone());
                let expressions =
                    Arc::new(Expressions { analyzer, catalog: catalog.clone(), lookup: lookup.clone(), conditions: Mutex::default() });
                self.env.types.see(lookup.clone());
                let names = Names { version: catalog.version, present, lookup, expressions };
                *kept = Some(names.clone());
                names
            }
        }
    }

    /// Names of catalog objects, for functions and `reg…` types.
    pub(super) fn lookup(&self, catalog: &Arc<CatalogSnapshot>) -> Arc<Lookup> {
        self.names(catalog).lookup
    }

    /// Virtual tables.
    pub(super) fn system_tables(&self) -> Arc<dyn SystemTables> {
        if let Some(call) = &self.env.functions.proxy {
            return call.clone();
        }
        self.system_tables_at_time().unwrap_or_else(|| self.db.system.clone())
    }

    /// Value input and output under this session's settings, without the catalog.
    pub(super) fn io(&self) -> Io<'_> {
        let now = self.txn.as_ref().map_or(self.env.statement_micros, |txn| txn.start_micros);
        Io { now: Some(now), ..Io::from(&*self.env.view) }
    }

    /// A type by its syntax.
    pub(super) fn type_of(&self, ty: &ast::DataType) -> Result<(DataType, i32)> {
        types::resolve_written(ty)
    }

    /// The float that a constant query gives.
    pub(super) fn constant_float(&self, catalog: &Arc<CatalogSnapshot>, sql: &str) -> Result<f64> {
        let text = sql.strip_prefix("SELECT ").unwrap_or(sql);
        let lookup = self.lookup(catalog);
        let cx = PlanContext {
            catalog,
            database: self.database,
            session: &self.env.view,
            lookup: Some(&*lookup),
            now: Some(self.env.now_micros(&self.db)),
            system: crate::catalog::system::find,
            role: None,
            values: &[],
        };
        let bound = stored::bind_text(&cx, text, &[], Purpose::Other, Some(("", DataType::FLOAT8, -1)))?;
        let mut rng = meridian_clock::Entropy::seeded(0).rng();
        let now = self.env.now_micros(&self.db);
        let functions =
            EvalContext { transaction_micros: now, statement_micros: now, session: &self.env.view, rng: &mut rng, catalog: &*lookup };
        match eval(&bound, &[], &mut EvalCx::new(functions, &[], &[]))? {
            Datum::Float8(value) => Ok(value),
            _ => Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "not a time")),
        }
    }

    /// SET CONSTRAINTS.
    pub(super) async fn set_constraints(&mut self, names: &[ast::ObjectName], deferred: bool) -> Result<()> {
        let catalog = self.catalog().await?;
        let database = self.database;
        let view = &self.env.view;
        let path: Vec<String> =
            view.search_path.iter().map(|name| if name == "$user" { view.user.clone() } else { name.clone() }).collect();
        let txn = self.transaction();
        if names.is_empty() {
            txn.deferred.set_all(deferred);
        }
        for name in names {
            let wanted = name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default();
            let schemas = match name.0.iter().rev().nth(1).and_then(|part| part.as_ident()) {
                Some(schema) => vec![schema.value.clone()],
                None => path.clone(),
            };
            // From the first schema that has such a constraint: its OID, and whether it can be deferred.
            let of_schema = |schema: &String| {
                let schema = catalog.schema_named(database, schema)?;
                let all = catalog.relations.values().flat_map(|r| r.table().into_iter().flat_map(constraints).map(move |c| (r, c)));
                let named = all.filter(|(table, c)| match c {
                    Constraint::Foreign(key) => key.shown_name() == wanted && key.relation(&catalog, table).schema == schema,
                    _ => table.schema == schema && c.name() == wanted,
                });
                let mut keys: Vec<(Oid, bool)> = named.map(|(_, c)| (c.oid(), c.is_deferrable())).collect();
                // The clones of a trigger may be in partitions of other schemas.
                let table_of =
                    |r: &RelationDescriptor| r.partition.as_ref().and_then(|of| catalog.relations.get(&of.table)).map(|table| table.schema);
                let with_triggers = catalog.relations.values().filter(|r| r.schema == schema || table_of(r) == Some(schema));
                let triggers = with_triggers.flat_map(|r| r.triggers.constraints()).filter(|c| c.name == wanted);
                keys.extend(triggers.map(|c| (c.id, c.deferrable.is_some())));
                (!keys.is_empty()).then_some(keys)
            };
            let Some(keys) = schemas.iter().find_map(of_schema) else {
                let message = format!("constraint \"{wanted}\" does not exist");
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
            };
            for (key, deferrable) in keys {
                if !deferrable {
                    let message = format!("constraint \"{wanted}\" is not deferrable");
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                txn.deferred.set(key, deferred);
            }
        }
        if !deferred {
            self.run_deferred_checks(true).await?;
        }
        Ok(())
    }

    /// ALTER TABLE/INDEX … SPLIT AT VALUES, UNSPLIT AT VALUES, UNSPLIT ALL.
    pub(super) async fn split_at(
        &mut self,
        relation: &ast::ObjectName,
        index: Option<&IndexName>,
        change: BorderChange,
        rows: &[Vec<ast::Expr>],
        sink: &mut dyn ResultSink,
    ) -> Result<()> {
        let catalog = self.catalog().await?;
        let (table, wanted) = match index {
            Some(IndexName::Itself) => {
                let name = relation.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.clone()).unwrap_or_default();
                let owner = catalog
                    .relations
                    .values()
                    .find(|r| r.database == self.database && r.table().is_some_and(|t| t.all_indexes().any(|i| i.name == name)));
                let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist"));
                (owner.cloned().ok_or_else(missing)?, Some(name))
            }
            Some(IndexName::OfTable(name)) => (self.relation(relation).await?, Some(name.clone())),
            None => (self.relation(relation).await?, None),
        };
        let Some(descriptor) = table.table() else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", table.name)));
        };
        let index = match &wanted {
            None => &descriptor.primary,
            Some(name) => descriptor
                .all_indexes()
                .find(|i| i.name == *name)
                .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist")))?,
        };
        if rows.is_empty() {
            let all = if wanted.is_some() {
                keys::index_prefix(descriptor.storage_id, index.id)
            } else {
                keys::table_prefix(descriptor.storage_id)
            };
            release_borders(&self.db.kv, &Span::prefix(all)).await?;
            if let Some(buckets) = index.buckets {
                release_borders(&self.db.kv, &Span::prefix(colocation::area(buckets.database))).await?;
            }
            return sink.complete("ALTER TABLE").await;
        }
        let lookup = self.lookup(&catalog);
        let analyzer = SessionAnalyzer::new(self.database, self.env.view.clone());
        let cx = analyzer.context(&catalog, &lookup);
        // What a table is divided into lies one behind the other in each index.
        let prefixes: Vec<Vec<u8>> = match table.divided() {
            None if let Some(shards) = Shards::of(index) => shards.prefixes(keys::index_prefix(descriptor.storage_id, index.id)).collect(),
            None => vec![keys::index_prefix(descriptor.storage_id, index.id)],
            Some(all) => all.leaves().iter().map(|(number, _)| keys::partition_prefix(descriptor.storage_id, index.id, *number)).collect(),
        };
        for row in rows {
            if row.is_empty() || row.len() > index.declared().len() {
                let message = format!("SPLIT AT takes 1 to {} values for index \"{}\"", index.declared().len(), index.name);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            let mut key = vec![];
            for ((expr, part), at) in row.iter().zip(index.declared()).zip(index.keys.len() - index.declared().len()..) {
                let Some(column) = descriptor.column(part.column) else { continue };
                let expected = Some((column.name.as_str(), column.ty, column.typmod));
                let bound = stored::bind_ast(&cx, &Source::new(""), expr, &[], Purpose::Other, expected)?;
                let value = evaluate(&bound, &self.env.view, self.env.statement_micros, &*lookup)?;
                index.encode_key(at, &value, column.ty, &mut key)?;
            }
            for prefix in &prefixes {
                let border = border_at(descriptor, index, [&prefix[..], &key].concat(), row.len())?;
                if change == BorderChange::Split {
                    split_for_good(&self.db.kv, &border).await?;
                } else if release_borders(&self.db.kv, &Span::point(border)).await? == 0 {
                    let message = format!("index \"{}\" was not split at these values", index.name);
                    return Err(SqlError::new(SqlState::INVALID_PARAMETER_VALUE, message));
                }
            }
        }
        sink.complete("ALTER TABLE").await
    }
}

/// The border for the ordinary key of `values` values. One value of a co-located index stands for its whole bucket.
fn border_at(table: &TableDescriptor, index: &IndexDescriptor, key: Vec<u8>, values: usize) -> Result<Key> {
    if index.buckets.is_none() {
        return Ok(key.into());
    }
    let key = IndexLayout::new(table, index)?.key_of_encoded(&key[INDEX_PREFIX_BYTES..])?;
    Ok(if values == 1 { key.slice(..INDEX_PREFIX_BYTES) } else { key })
}
