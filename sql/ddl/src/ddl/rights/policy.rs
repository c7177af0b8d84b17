//! Row security: CREATE, ALTER and DROP POLICY; ENABLE and FORCE.
//!
//! A condition is checked as a column of a query over its table, which also writes relations in its subqueries down with their schemas.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sqlparser::ast::{self, SelectItem, SetExpr};

use crate::catalog::descriptor::*;
use crate::catalog::pinned::named::listed_columns;
use crate::catalog::snapshot::CatalogSnapshot;
use crate::ddl::DdlRun;
use crate::ddl::names::quote;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Statement;
use crate::front::statement::PolicyDefinition;
use crate::functions::{FunctionBody, functions_named};
use crate::grammar::ast_extensions::json::JsonForm;
use crate::grammar::walk;
use crate::rights::check::not_owner;
use crate::rights::{PUBLIC, Policy, PolicyCommand};
use crate::types::DataType;

impl DdlRun<'_> {
    /// The table that a policy is of, which the role must own.
    fn table_of_policy(&self, name: &ast::ObjectName) -> Result<RelationDescriptor> {
        let relation = self.relation(name)?;
        self.rights().own(&relation)?;
        let is_table = relation.table().is_some() && relation.materialized.is_none() || relation.partition.is_some();
        if is_table {
            Ok(relation)
        } else {
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{}\" is not a table", relation.name)))
        }
    }

    fn roles_of_policy(&mut self, names: &[String]) -> Result<Vec<Oid>> {
        let roles = self.grantee_oids(names)?;
        if roles.contains(&PUBLIC) && roles.len() > 1 {
            let warning = SqlError::new(SqlState::INVALID_PARAMETER_VALUE, "ignoring specified roles other than PUBLIC")
                .hint("All roles are members of the PUBLIC role.");
            self.notices.push(("WARNING", warning));
            return Ok(vec![PUBLIC]);
        }
        Ok(if roles.is_empty() { vec![PUBLIC] } else { roles })
    }

    pub(super) async fn create_policy(&mut self, definition: &PolicyDefinition) -> Result<()> {
        let mut relation = self.table_of_policy(&definition.table)?;
        let wrong = |message| Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        match definition.command {
            PolicyCommand::Select | PolicyCommand::Delete if definition.check.is_some() => {
                return wrong("WITH CHECK cannot be applied to SELECT or DELETE");
            }
            PolicyCommand::Insert if definition.using.is_some() => return wrong("only WITH CHECK expression allowed for INSERT"),
            _ => {}
        }
        let roles = self.roles_of_policy(&definition.to)?;
        if relation.policies.iter().any(|policy| policy.name == definition.name) {
            let message = format!("policy \"{}\" for table \"{}\" already exists", definition.name, relation.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let mut policy = Policy {
            id: self.store.allocate_oid().await?,
            name: definition.name.clone(),
            permissive: definition.permissive,
            command: definition.command,
            roles,
            table: relation.name.clone(),
            using: None,
            check: None,
            depends_on: vec![],
            called: BTreeMap::new(),
        };
        self.set_conditions(&relation, &mut policy, definition)?;
        relation.policies.push(policy);
        self.changes.put_relation(relation);
        Ok(())
    }

    pub(super) fn alter_policy(&mut self, definition: &PolicyDefinition) -> Result<()> {
        let mut relation = self.table_of_policy(&definition.table)?;
        let at = place(&relation, &definition.name)?;
        let mut policy = relation.policies[at].clone();
        let wrong = |message| Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        match policy.command {
            PolicyCommand::Select | PolicyCommand::Delete if definition.check.is_some() => {
                return wrong("only USING expression allowed for SELECT, DELETE");
            }
            PolicyCommand::Insert if definition.using.is_some() => return wrong("only WITH CHECK expression allowed for INSERT"),
            _ => {}
        }
        if !definition.to.is_empty() {
            policy.roles = self.roles_of_policy(&definition.to)?;
        }
        self.set_conditions(&relation, &mut policy, definition)?;
        relation.policies[at] = policy;
        self.changes.put_relation(relation);
        Ok(())
    }

    pub(super) fn rename_policy(&mut self, name: &str, table: &ast::ObjectName, to: &str) -> Result<()> {
        let mut relation = self.table_of_policy(table)?;
        if relation.policies.iter().any(|policy| policy.name == to) {
            let message = format!("policy \"{to}\" for table \"{}\" already exists", relation.name);
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        let at = place(&relation, name)?;
        to.clone_into(&mut relation.policies[at].name);
        self.changes.put_relation(relation);
        Ok(())
    }

    pub(super) fn drop_policy(&mut self, if_exists: bool, name: &str, table: &ast::ObjectName) -> Result<()> {
        if if_exists && self.find(table)?.is_none() {
            let message = format!("relation \"{}\" does not exist, skipping", crate::ddl::names::display(table));
            self.notice(SqlState::SUCCESS, message);
            return Ok(());
        }
        let mut relation = self.relation(table)?;
        if !self.rights().has(relation.owner) {
            return Err(not_owner("relation", &relation.name));
        }
        match place(&relation, name) {
            Ok(at) => drop(relation.policies.remove(at)),
            Err(_) if if_exists => {
                let message = format!("policy \"{name}\" for relation \"{}\" does not exist, skipping", relation.name);
                self.notice(SqlState::SUCCESS, message);
                return Ok(());
            }
            Err(error) => return Err(error),
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    /// ENABLE, DISABLE, FORCE, NO FORCE ROW LEVEL SECURITY.
    pub(in crate::ddl) fn set_row_security(&mut self, id: Oid, force: bool, on: bool) -> Result<()> {
        let mut relation = self.current(id)?;
        let security = &mut relation.row_security;
        if force {
            security.forced = on
        } else {
            security.enabled = on
        }
        self.changes.put_relation(relation);
        Ok(())
    }

    /// Takes over the conditions that are said.
    fn set_conditions(&self, relation: &RelationDescriptor, policy: &mut Policy, definition: &PolicyDefinition) -> Result<()> {
        let stays = |said: &Option<Box<ast::Expr>>, known: &Option<String>| said.is_none() && known.is_some();
        if definition.using.is_some() || definition.check.is_some() {
            if !stays(&definition.using, &policy.using) && !stays(&definition.check, &policy.check) {
                policy.depends_on.clear();
                policy.called.clear();
                policy.table.clone_from(&relation.name);
            } else if !policy.called.is_empty() {
                return Err(SqlError::unsupported("ALTER POLICY of one of two conditions, after a column of the table was renamed,")
                    .hint("Give both conditions."));
            }
        }
        let using = definition.using.as_ref().map(|e| self.policy_condition(relation, policy, e)).transpose()?;
        let check = definition.check.as_ref().map(|e| self.policy_condition(relation, policy, e)).transpose()?;
        for (said, place) in [(using, &mut policy.using), (check, &mut policy.check)] {
            if let Some((text, reads)) = said {
                *place = Some(text);
                policy.depends_on.extend(reads);
            }
        }
        policy.depends_on.sort_unstable();
        policy.depends_on.dedup();
        Ok(())
    }

    /// A condition as it is stored, and the other relations that it reads.
    fn policy_condition(&self, relation: &RelationDescriptor, policy: &Policy, condition: &ast::Expr) -> Result<(String, Vec<Oid>)> {
        refuse_aggregates(condition)?;
        let parse = |sql: &str| crate::front::parse_one(sql)?.ok_or_else(|| SqlError::internal("an empty policy"));
        let aliased = |condition: &str| parse(&query_of_policy(self.catalog(), relation, policy, condition));
        // Only without an alias can `schema.table.column` name the table.
        let parsed = match policy.table == relation.name && policy.called.is_empty() {
            true => parse(&format!("SELECT ({condition}) FROM {}.{}", quote(&self.schema_name(relation.schema)), quote(&relation.name)))?,
            false => aliased(&condition.to_string())?,
        };
        let shape = self.analyzer.query(self.catalog(), &parsed)?;
        // The stored condition is always read with the alias.
        let stored = condition_of_policy(&shape.text)?;
        self.analyzer.query(self.catalog(), &aliased(&stored)?)?;
        // Refuses conflicting collations.
        self.analyzer.collations(self.catalog(), &parsed)?;
        match shape.columns.first() {
            Some((_, DataType::BOOL | DataType::UNKNOWN, _)) => {}
            Some((_, ty, _)) => {
                let message = format!("argument of POLICY must be type boolean, not type {}", ty.name());
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            }
            None => return Err(SqlError::internal("a policy without a condition")),
        }
        let reads = shape.depends_on.into_iter().filter(|oid| *oid != relation.id).collect();
        Ok((stored, reads))
    }
}

/// A query that has a condition as its column, over the table with the names that the policy uses.
pub fn query_of_policy(catalog: &CatalogSnapshot, relation: &RelationDescriptor, policy: &Policy, condition: &str) -> String {
    let schema = catalog.schemas.get(&relation.schema).map_or("", |schema| &schema.name);
    let query = format!("SELECT ({condition}) FROM {}.{} AS {}", quote(schema), quote(&relation.name), quote(&policy.table));
    if policy.called.is_empty() {
        return query;
    }
    let columns = listed_columns(catalog, relation).into_iter();
    let names: Vec<String> = columns.map(|column| quote(policy.called.get(&column.id).map_or(column.name, |name| name))).collect();
    format!("{query} ({})", names.join(", "))
}

/// The condition in the stored form of [`query_of_policy`].
pub fn condition_of_policy(query: &str) -> Result<String> {
    let stored = crate::front::parse_one(query)?.ok_or_else(|| SqlError::internal("an empty stored policy"))?;
    let Statement::Query { ast: tree, .. } = &stored.statement else { return Err(SqlError::internal("a policy that is no query")) };
    let ast::Statement::Query(query) = &**tree else { return Err(SqlError::internal("a policy that is no query")) };
    let SetExpr::Select(select) = &*query.body else { return Err(SqlError::internal("a policy that selects nothing")) };
    let Some(SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = select.projection.first() else {
        return Err(SqlError::internal("a policy without a condition"));
    };
    Ok(if let ast::Expr::Nested(inner) = expr { &**inner } else { expr }.to_string())
}

pub(in crate::ddl) fn place(relation: &RelationDescriptor, name: &str) -> Result<usize> {
    let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("policy \"{name}\" for table \"{}\" does not exist", relation.name));
    relation.policies.iter().position(|policy| policy.name == name).ok_or_else(missing)
}

/// Aggregates and their like have no place over a single row. Within a subquery they have.
fn refuse_aggregates(condition: &ast::Expr) -> Result<()> {
    if has_subquery(condition) {
        return Ok(());
    }
    let found = walk::visit_expressions(condition, |e| {
        let ast::Expr::Function(call) = e else { return ControlFlow::Continue(()) };
        let name = call.name.0.last().and_then(|part| part.as_ident()).map(|ident| ident.value.as_str()).unwrap_or_default();
        match functions_named(name).first().map(|f| f.body) {
            Some(FunctionBody::Aggregate { .. }) => ControlFlow::Break((SqlState::GROUPING_ERROR, "aggregate functions")),
            None if JsonForm::of(&call.name).is_some_and(JsonForm::is_aggregate) => {
                ControlFlow::Break((SqlState::GROUPING_ERROR, "aggregate functions"))
            }
            Some(FunctionBody::Window) => ControlFlow::Break((SqlState::WINDOWING_ERROR, "window functions")),
            Some(FunctionBody::Set { .. }) => ControlFlow::Break((SqlState::FEATURE_NOT_SUPPORTED, "set-returning functions")),
            _ => ControlFlow::Continue(()),
        }
    });
    match found {
        ControlFlow::Break((code, what)) => Err(SqlError::new(code, format!("{what} are not allowed in policy expressions"))),
        ControlFlow::Continue(()) => Ok(()),
    }
}

fn has_subquery(condition: &ast::Expr) -> bool {
    walk::visit_expressions(condition, |e| match e {
        ast::Expr::Subquery(_) | ast::Expr::Exists { .. } | ast::Expr::In { target: ast::InTarget::Subquery(_), .. } => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    })
    .is_break()
}
