//! Binds what pinned definitions refer to by id ([`crate::catalog::pinned`]).

use std::borrow::Cow;

use sqlparser::ast::{self, Ident, Spanned};

use super::Binder;
use super::from::FromItem;
use super::scope::{Found, ScopeCol, name_span};
use crate::catalog::descriptor::{MARKER, Oid};
use crate::catalog::pinned::function::{self, FunctionColumn};
use crate::catalog::pinned::{self, PinnedRelation};
use crate::catalog::types::references;
use crate::error::{Result, SqlError, SqlState};
use crate::grammar::CloneTree;
use crate::plan::logical::ColId;
use crate::types::{DataType, NO_TYPMOD};

/// The present name of a column, which a pinned statement names by number if it belongs to the target.
pub(super) fn present_column(name: &str) -> Cow<'_, str> {
    references::field_name(name).map_or(Cow::Borrowed(name), |present| Cow::Owned(present.to_string()))
}

impl Binder<'_> {
    /// A placeholder for a dropped column whose position the alias of a join may count.
    fn dropped_column(&mut self) -> ScopeCol {
        let id = self.column(MARKER, DataType::TEXT, NO_TYPMOD);
        self.computed.insert(id, Self::null(DataType::TEXT));
        ScopeCol { name: MARKER.into(), id }
    }

    /// Whether a column is a [`Self::dropped_column`].
    pub(super) fn is_dropped(&self, id: ColId) -> bool {
        self.cols[id].name.chars().eq([MARKER])
    }

    /// The relation with this OID.
    pub(super) fn relation_by_oid(&self, oid: Oid) -> Result<Option<Found>> {
        let Some(relation) = self.cx.catalog.relations.get(&oid).filter(|relation| relation.database == self.cx.database) else {
            return Ok(None);
        };
        let Some(schema) = self.cx.catalog.schemas.get(&relation.schema) else { return Ok(None) };
        // A client can write a pinned name too.
        self.must_use(&schema.name)?;
        Ok(Some(Found::Relation(relation.clone(), schema.name.clone())))
    }

    /// A pinned relation in FROM. Names find its pinned columns only, but its whole row has all present ones.
    pub(super) fn pinned_relation(&mut self, name: &ast::ObjectName, pinned: &PinnedRelation, only: bool) -> Result<FromItem> {
        let alias = ast::TableAlias { explicit: true, name: Ident::new(&pinned.name), columns: Vec::new(), at: None };
        let mut item = self.named_relation(name, Some(&alias), only)?;
        let catalog = self.cx.catalog;
        let (Some(relation), Some(entry)) = (catalog.relations.get(&pinned.oid), item.entries.first_mut()) else {
            return Err(SqlError::internal("a pinned relation without a descriptor"));
        };
        let present = pinned::columns(catalog, relation);
        entry.schema = (!pinned.aliased).then(|| pinned.schema.clone());
        let unlisted = entry.cols.first().and_then(|first| self.unlisted.get_mut(&first.id));
        let mut unread = present.iter().peekable();
        let mut by_id = Vec::with_capacity(pinned.columns.len());
        for col in entry.cols.iter_mut().chain(unlisted) {
            // Both lists have the same order, except in a partition.
            let column = unread.next_if(|column| column.name == col.name).or_else(|| present.iter().find(|column| column.name == col.name));
            match column.and_then(|column| Some((column, pinned.column(column.id)?))) {
                Some((column, called)) => {
                    col.name.clone_from(&called.name);
                    by_id.push((column, col.id));
                }
                None => col.name.insert(0, MARKER),
            }
        }
        item.star.clear();
        for column in &pinned.columns {
            match by_id.iter().find(|(present, _)| present.id == column.id) {
                Some((present, id)) if present.listed => item.star.push(ScopeCol { name: column.name.clone(), id: *id }),
                Some(_) => {}
                None if !column.used => item.star.push(self.dropped_column()),
                None => {
                    let message = format!("column {}.{} does not exist", pinned.name, column.name);
                    return self.fail(name_span(name), SqlState::UNDEFINED_COLUMN, message);
                }
            }
        }
        Ok(item)
    }

    /// A function in FROM with pinned columns. Names find those only, but its whole row has all present attributes.
    pub(super) fn pinned_function(&mut self, factor: &ast::TableFactor, pinned: &[FunctionColumn]) -> Result<FromItem> {
        let mut plain = factor.clone_tree();
        function::alias_of(&mut plain).into_iter().flatten().for_each(|alias| alias.columns.clear());
        let mut item = self.plain_factor(&plain)?;
        let Some(entry) = item.entries.first_mut() else { return Err(SqlError::internal("a function without a name in FROM")) };
        entry.cols.iter_mut().for_each(|col| col.name.insert(0, MARKER));
        item.star.clear();
        for column in pinned {
            let is_it = |col: &&mut ScopeCol| !col.is_known() && self.attribute_columns.get(&col.id) == column.attribute.as_ref();
            match entry.cols.iter_mut().find(is_it) {
                Some(col) => {
                    col.name.clone_from(&column.name);
                    item.star.push(col.clone());
                }
                None if !column.used => item.star.push(self.dropped_column()),
                None => {
                    let message = format!("column {}.{} does not exist", entry.name, column.name);
                    return self.fail(factor.span(), SqlState::UNDEFINED_COLUMN, message);
                }
            }
        }
        Ok(item)
    }

    /// A field selection with the present name of a pinned attribute.
    pub(super) fn present_field<'e>(&self, field: &'e ast::Expr) -> Result<Cow<'e, ast::Expr>> {
        let ast::Expr::Identifier(name) = field else { return Ok(Cow::Borrowed(field)) };
        let Some((ty, number)) = references::referenced_field(&name.value) else { return Ok(Cow::Borrowed(field)) };
        match references::field_name(&name.value) {
            Some(present) => Ok(Cow::Owned(ast::Expr::Identifier(Ident::with_span(name.span, &*present)))),
            None => self.fail(name.span, SqlState::UNDEFINED_COLUMN, format!("attribute {number} of type {} has been dropped", ty.name())),
        }
    }
}
