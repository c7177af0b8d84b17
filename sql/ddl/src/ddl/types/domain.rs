//! CREATE DOMAIN and ALTER DOMAIN.

use std::ops::ControlFlow;

use sqlparser::ast;

use crate::catalog::descriptor::*;
use crate::catalog::types::{DomainCheck, DomainDescriptor, TypeDescriptor, TypeKind, TypeOptions};
use crate::ddl::column::plain_column;
use crate::ddl::names::{object_name, quote};
use crate::ddl::{DdlRun, Job, JobError};
use crate::error::{Result, SqlError, SqlState};
use crate::front::statement::{DomainClause, Persistence, TypeAction};
use crate::grammar::walk;
use crate::types::own::OwnKind;

impl DdlRun<'_> {
    pub(super) async fn create_domain(&mut self, name: &ast::ObjectName, base: &ast::DataType, clauses: &[DomainClause]) -> Result<()> {
        let (schema, name) = self.creation_target(name, Persistence::Permanent).await?;
        self.no_type_named(schema, &name)?;
        let (base, typmod) = self.analyzer.data_type(self.catalog(), base)?;
        if base.is_pseudo() {
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, format!("\"{}\" is not a valid base type for a domain", base.name())));
        }
        let mut domain = DomainDescriptor { base, typmod, not_null: false, default: None, checks: vec![] };
        // A domain over a domain begins with its default.
        domain.default = self.catalog().types.get(&base.0).and_then(|below| below.domain()?.default.clone());
        let (mut null, mut defaults, mut collation) = (false, 0, None);
        for clause in clauses {
            match clause {
                DomainClause::Default(value) => {
                    defaults += 1;
                    domain.default = Some(self.domain_default(&domain, value)?);
                }
                DomainClause::NotNull => domain.not_null = true,
                DomainClause::Null => null = true,
                DomainClause::Collation(name) => {
                    if collation.replace(name).is_some() {
                        return Err(SqlError::new(SqlState::SYNTAX_ERROR, "multiple COLLATE clauses not allowed"));
                    }
                }
                DomainClause::Check { .. } => {
                    let check = self.domain_check(&name, &domain, clause).await?;
                    domain.checks.push(check);
                }
            }
        }
        if null && domain.not_null {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "conflicting NULL/NOT NULL constraints"));
        }
        if defaults > 1 {
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, "multiple default expressions"));
        }
        let options = TypeOptions { collation: self.column_collation(collation, base)?, ..TypeOptions::default() };
        let ty = self.new_type(OwnKind::Domain).await?;
        let descriptor = self.described_type(ty, schema, name, TypeKind::Domain(domain));
        self.put_type_options(&descriptor, options)?;
        self.put_type(descriptor);
        Ok(())
    }

    fn domain_default(&self, domain: &DomainDescriptor, value: &ast::Expr) -> Result<String> {
        let text = self.analyzer.expression(self.changes.snapshot(), None, value, domain.base, domain.typmod, "DEFAULT")?;
        self.may_use_types_in(&text).map(|()| text)
    }

    async fn domain_check(&mut self, name: &str, domain: &DomainDescriptor, clause: &DomainClause) -> Result<DomainCheck> {
        let DomainClause::Check { name: given, condition, not_valid } = clause else {
            return Err(SqlError::internal("no constraint of a domain"));
        };
        let taken = |name: &str| domain.checks.iter().any(|check| check.name == name);
        let name = match given {
            Some(given) if taken(given) => {
                let message = format!("constraint \"{given}\" for domain \"{name}\" already exists");
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            Some(given) => given.clone(),
            None => {
                let label = |n: u32| if n == 0 { "check".to_owned() } else { format!("check{n}") };
                (0..).map(|n| object_name(name, "", &label(n))).find(|name| !taken(name)).unwrap_or_default()
            }
        };
        let row = value_row(domain);
        let catalog = self.changes.snapshot();
        let expression = self.analyzer.expression(catalog, Some(&row), condition, crate::types::DataType::BOOL, -1, "CHECK")?;
        self.may_use_types_in(&expression)?;
        let oid = self.store.allocate_oid().await?;
        Ok(DomainCheck { oid, name, expression, validated: !not_valid, comment: None })
    }

    pub(super) async fn alter_domain(&mut self, mut ty: TypeDescriptor, action: &TypeAction) -> Result<()> {
        let (of, name) = (ty.ty, ty.name.clone());
        let Some(mut domain) = ty.domain().cloned() else {
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a domain")));
        };
        let missing = |constraint: &str| format!("constraint \"{constraint}\" of domain \"{name}\" does not exist");
        match action {
            TypeAction::SetDefault(None) => domain.default = None,
            TypeAction::SetDefault(Some(value)) => domain.default = Some(self.domain_default(&domain, value)?),
            TypeAction::SetNotNull(not_null) => {
                if *not_null && !domain.not_null {
                    self.check_stored(&ty, None)?;
                }
                domain.not_null = *not_null;
            }
            TypeAction::AddConstraint(DomainClause::NotNull) => {
                self.check_stored(&ty, None)?;
                domain.not_null = true;
            }
            TypeAction::AddConstraint(clause) => {
                let check = self.domain_check(&name, &domain, clause).await?;
                if check.validated {
                    self.check_stored(&ty, Some(&check))?;
                }
                domain.checks.push(check);
            }
            TypeAction::DropConstraint { name: wanted, if_exists } => {
                let before = domain.checks.len();
                domain.checks.retain(|check| check.name != *wanted);
                if domain.checks.len() == before {
                    if !if_exists {
                        return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, missing(wanted)));
                    }
                    self.notice(SqlState::SUCCESS, format!("{}, skipping", missing(wanted)));
                }
            }
            TypeAction::RenameConstraint { from, to } => {
                if domain.checks.iter().any(|check| check.name == *to) {
                    let message = format!("constraint \"{to}\" for domain {name} already exists");
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                let check = domain.checks.iter_mut().find(|check| check.name == *from);
                check.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, missing(from)))?.name.clone_from(to);
            }
            TypeAction::ValidateConstraint(wanted) => {
                let at = domain.checks.iter().position(|check| check.name == *wanted);
                let at = at.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, missing(wanted)))?;
                if !domain.checks[at].validated {
                    self.check_stored(&ty, Some(&domain.checks[at]))?;
                    domain.checks[at].validated = true;
                }
            }
            _ => return Err(SqlError::internal(format!("no change of domain {}", of.0))),
        }
        ty.kind = TypeKind::Domain(domain);
        self.put_type(ty);
        Ok(())
    }

    /// Leaves the session to look whether what is stored satisfies a new constraint; None: NOT NULL.
    fn check_stored(&mut self, ty: &TypeDescriptor, check: Option<&DomainCheck>) -> Result<()> {
        for (relation, column, is_domain) in self.columns_with(ty.ty) {
            if !is_domain {
                let message = format!("cannot alter type \"{}\" because column \"{}.{}\" uses it", ty.name, relation.name, column.name);
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            let place = format!("column \"{}\" of table \"{}\"", column.name, relation.name);
            let (code, message, condition) = match check {
                Some(check) => (
                    SqlState::CHECK_VIOLATION,
                    format!("{place} contains values that violate the new constraint"),
                    format!("NOT ({})", on_column(&check.expression, &column.name)?),
                ),
                None => (SqlState::NOT_NULL_VIOLATION, format!("{place} contains null values"), format!("{} IS NULL", quote(&column.name))),
            };
            self.jobs.push(Job::MustBeEmpty {
                query: format!("SELECT 1 FROM {} WHERE {condition}", self.own_rows(&relation)),
                error: Box::new(JobError {
                    code,
                    message,
                    detail: None,
                    table: relation.id,
                    constraint: None,
                    column: Some(column.name.clone()),
                }),
            });
        }
        Ok(())
    }
}

/// The condition on a domain's value as one on a column.
fn on_column(condition: &str, column: &str) -> Result<String> {
    let (_, mut expr) = crate::front::parse_expression(condition)?;
    let _ = walk::visit_expressions_mut(&mut expr, |expr| {
        if let ast::Expr::Identifier(name) = expr
            && name.value == "value"
        {
            *name = ast::Ident::with_quote('"', column);
        }
        ControlFlow::<()>::Continue(())
    });
    Ok(expr.to_string())
}

/// A relation whose only column is what a domain's checks call `value`.
fn value_row(domain: &DomainDescriptor) -> RelationDescriptor {
    let column = ColumnDescriptor { id: 1, ..plain_column("value".into(), domain.base, domain.typmod) };
    let primary = IndexDescriptor {
        id: 1,
        oid: 0,
        name: String::new(),
        unique: true,
        keys: vec![],
        include: vec![],
        predicate: None,
        state: IndexState::Public,
        constraint: None,
        ..IndexDescriptor::default()
    };
    let table = TableDescriptor {
        columns: vec![column],
        next_column: 2,
        primary,
        indexes: vec![],
        next_index: 2,
        checks: vec![],
        foreign_keys: vec![],
        referenced_by: vec![],
        storage_id: 0,
    };
    RelationDescriptor {
        id: 0,
        database: 0,
        schema: 0,
        name: String::new(),
        owner: 0,
        version: 0,
        comment: None,
        kind: RelationKind::Table(table),
        ..RelationDescriptor::default()
    }
}
