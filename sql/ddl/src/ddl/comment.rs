//! COMMENT ON what has no descriptor of its own, or one without a place for a comment.

use sqlparser::ast;

use super::DdlRun;
use super::names::display;
use super::rights::policy;
use crate::catalog::constraint::constraints;
use crate::catalog::descriptor::{CommentDescriptor, Commented, Oid};
use crate::catalog::store::Descriptor;
use crate::error::{Result, SqlError, SqlState};
use crate::rights::check::not_owner;

impl DdlRun<'_> {
    /// `object` is the keyword for its kind. `on` is the table of a constraint or policy.
    pub(super) fn comment_apart(
        &mut self,
        object: &str,
        name: &ast::ObjectName,
        on: Option<&ast::ObjectName>,
        comment: Option<String>,
    ) -> Result<()> {
        let (object, on) = match (object, on) {
            ("index", _) => self.index_to_comment(name)?,
            ("constraint", Some(on)) => {
                let (relation, name) = (self.as_shown(self.relation(on)?), self.split_name(name)?.1);
                let found = relation.table().and_then(|table| constraints(table).find(|c| c.name() == name)).map(|c| c.oid());
                let found = found.or_else(|| self.not_null_named(&relation, &name).map(|own| own.oid));
                let missing = || {
                    SqlError::new(
                        SqlState::UNDEFINED_OBJECT,
                        format!("constraint \"{name}\" for table \"{}\" does not exist", relation.name),
                    )
                };
                (found.ok_or_else(missing)?, Commented::Constraint(relation.id))
            }
            ("role", _) => (self.role_oid(&self.split_name(name)?.1)?, Commented::Role),
            ("policy", Some(on)) => {
                let table = self.relation(on)?;
                if !self.rights().has(table.owner) {
                    return Err(not_owner("relation", &table.name));
                }
                (table.policies[policy::place(&table, &self.split_name(name)?.1)?].id, Commented::Policy(table.id))
            }
            ("statistics", _) => {
                let (table, at) = self.statistics_object(name, false)?.ok_or_else(|| SqlError::internal("no statistics object"))?;
                (table.statistics[at].id, Commented::Statistics(table.id))
            }
            ("collation", _) => (self.owned_collation(name)?.id, Commented::Collation(self.database)),
            ("publication", _) => {
                (self.owned_publication(&self.replication(), &self.split_name(name)?.1)?.id, Commented::Publication(self.database))
            }
            ("subscription", _) => {
                let (all, name) = (self.replication(), self.split_name(name)?.1);
                let subscription = all.subscription(&name)?;
                if !self.rights().has(subscription.owner) {
                    return Err(not_owner("subscription", &name));
                }
                (subscription.id, Commented::Subscription(self.database))
            }
            (other, _) => return Err(SqlError::unsupported(format!("COMMENT ON {}", other.to_ascii_uppercase()))),
        };
        match comment {
            Some(text) => self.changes.put(Descriptor::Comment(CommentDescriptor { object, on, text })),
            None => self.changes.drop_comment(object),
        }
        Ok(())
    }

    fn index_to_comment(&self, name: &ast::ObjectName) -> Result<(Oid, Commented)> {
        let last = self.split_name(name)?.1;
        let Some(oid) = self.find(name)? else {
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, format!("relation \"{}\" does not exist", display(name))));
        };
        let relation = self.as_shown(self.current(oid)?);
        match relation.table().and_then(|table| table.all_indexes().find(|index| index.name == last)) {
            Some(index) if relation.name != last => Ok((index.oid, Commented::Index(relation.id))),
            _ => Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, format!("\"{last}\" is not an index"))),
        }
    }
}
