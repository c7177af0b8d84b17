//! Tables that others inherit from. Unless ONLY is said, their rows are also those of their heirs, with as many columns as the table has.
//!
//! ```text
//!   SELECT a FROM parent              SELECT a FROM ONLY parent UNION ALL SELECT a FROM ONLY heir …
//!   UPDATE parent SET a = 1           the same in each of them, one after the other
//! ```

use std::sync::Arc;

use super::Binder;
use super::query::Output;
use super::scope::{RelEntry, RowSource, ScopeCol};
use crate::catalog::descriptor::*;
use crate::error::{Result, SqlError};
use crate::plan::expr::Expr;
use crate::plan::logical::*;
use crate::plan::node::SetOpKind;
use crate::plan::walk;
use crate::rights::RowSecurity;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// Rows, and their columns.
type Rows = (Rel, Vec<ColId>);

/// An inheritance parent or one of its heirs, as a branch of their union.
struct Member {
    table: Option<RowSource>,
    /// Its columns that the parent has.
    named: Vec<ColId>,
    /// The other columns of its primary key, each with its position among the union's key columns. The tables share those.
    keys: Vec<(usize, ColId)>,
}

impl Member {
    /// Where the columns of the key that GROUP BY can rely on are among the named ones.
    fn key_positions(&self) -> Option<Vec<usize>> {
        let key = super::group::determining_key(self.table.as_ref()?)?;
        key.iter().map(|id| self.named.iter().position(|named| named == id)).collect()
    }

    /// The table, with the columns of the union in the place of its own.
    fn in_union(self, union: &[ColId]) -> Option<RowSource> {
        let (table, own) = self.table?;
        let keys = self.keys.iter().map(|(at, id)| (self.named.len() + at, *id));
        let placed = self.named.iter().copied().enumerate().chain(keys);
        let cols = placed.filter_map(|(at, id)| Some((*union.get(at)?, own.iter().find(|col| col.0 == id)?.1)));
        Some((table, std::iter::once((*union.last()?, TABLEOID_COLUMN)).chain(cols).collect()))
    }
}

/// How UPDATE or DELETE of a table with heirs gets the rows of its FROM or USING.
#[derive(Default)]
pub(crate) enum SharedFrom {
    /// Each table evaluates it.
    #[default]
    No,
    /// It has been found to vary.
    Found(Box<Rel>),
    /// Each table reads the CTE with this id.
    Cte(usize),
}

fn has_lock(rel: &Rel) -> bool {
    let mut found = matches!(rel, Rel::Lock { .. });
    rel.inputs(&mut |input| found = found || has_lock(input));
    found
}

/// Calls `visit` with each node of a tree and of its subqueries.
fn each_node(rel: &Rel, subqueries: &[Subquery], visit: &mut dyn FnMut(&Rel)) {
    visit(rel);
    rel.exprs(&mut |expr| {
        walk::any(expr, &mut |part| {
            if let Expr::Subquery { plan, .. } = part {
                each_node(&subqueries[subquery_ref(plan)].rel, subqueries, visit);
            }
            false
        });
    });
    rel.inputs(&mut |input| each_node(input, subqueries, visit));
}

impl Binder<'_> {
    /// All that inherit from a table, directly or not, in PostgreSQL's order.
    fn heirs(&self, table: &RelationDescriptor) -> Vec<Arc<RelationDescriptor>> {
        let mut all: Vec<Arc<RelationDescriptor>> = vec![];
        let (mut next, mut at) = (table.heirs.clone(), 0);
        loop {
            next.sort_unstable();
            for id in next {
                let new = id != table.id && all.iter().all(|known| known.id != id);
                all.extend(self.cx.catalog.relations.get(&id).filter(|_| new).cloned());
            }
            let Some(heir) = all.get(at) else { return all };
            next = heir.heirs.clone();
            at += 1;
        }
    }

    /// The rows of a table and of its heirs, and where each of these tables has its columns. Those are listed only if the query locks the rows or
    /// belongs to a cursor. `called`: the table's name in FROM.
    pub(super) fn rows_of_all(
        &mut self,
        table: &Arc<RelationDescriptor>,
        schema: &str,
        called: &str,
    ) -> Result<(Rel, RelEntry, Vec<RowSource>)> {
        let is_keyed = !self.locks_into(called).is_empty() || self.top().cursor_members.is_some();
        let (rel, first) = self.member_rows(table, schema)?;
        let names: Vec<String> = first.cols.iter().map(|column| column.name.clone()).collect();
        let mut key_types = Vec::new();
        let parent = self.member(&first, &names, is_keyed.then_some(&mut key_types));
        let mut heirs = Vec::new();
        for heir in self.heirs(table) {
            let (rel, entry) = self.member_rows(&heir, schema)?;
            heirs.push((rel, self.member(&entry, &names, is_keyed.then_some(&mut key_types))));
        }
        let mut all = self.rows_of_one(rel, &parent, &key_types);
        let key_positions = parent.key_positions();
        let mut members = vec![parent];
        for (rel, member) in heirs {
            let rows = self.rows_of_one(rel, &member, &key_types);
            all = self.both(all, rows);
            members.push(member);
        }
        let (rel, ids) = all;
        if let (false, [first, .., oid]) = (names.is_empty(), &ids[..]) {
            self.oids_of_heirs.insert(*first, *oid);
            self.keys_of_parents.extend(key_positions.map(|positions| (*first, positions.into_iter().map(|at| ids[at]).collect())));
        }
        let sources: Vec<RowSource> = members.into_iter().filter(|_| is_keyed).filter_map(|member| member.in_union(&ids)).collect();
        if let Some(members) = &mut self.top().cursor_members {
            members.clone_from(&sources);
        }
        let cols = names.into_iter().zip(ids).map(|(name, id)| ScopeCol { name, id }).collect();
        Ok((rel, RelEntry { cols, table: None, ..first }, sources))
    }

    fn member_rows(&mut self, table: &Arc<RelationDescriptor>, schema: &str) -> Result<(Rel, RelEntry)> {
        let (rel, mut entry) = self.table(table, schema)?;
        let computed = self.separate_virtual_columns(&mut entry);
        Ok((self.with_columns(rel, computed), entry))
    }

    /// Finds the named columns of one table. With `key_types`, each other column of its primary key gets a position of its type there.
    fn member(&self, entry: &RelEntry, names: &[String], key_types: Option<&mut Vec<DataType>>) -> Member {
        let named = names.iter().filter_map(|name| entry.cols.iter().find(|column| column.name == *name));
        let mut member = Member { table: entry.table.clone(), named: named.map(|column| column.id).collect(), keys: Vec::new() };
        let (Some(source), Some(types)) = (&entry.table, key_types) else { return member };
        for id in super::cursor_key::primary_key(source).filter(|id| !member.named.contains(id)) {
            let ty = self.cols[id].ty;
            let free = (0..types.len()).find(|at| types[*at] == ty && member.keys.iter().all(|key| key.0 != *at));
            member.keys.push((free.unwrap_or(types.len()), id));
            types.extend(free.is_none().then_some(ty));
        }
        member
    }

    /// The named columns of one table, a key column or NULL for each of `key_types`, and its OID.
    fn rows_of_one(&mut self, rel: Rel, member: &Member, key_types: &[DataType]) -> Rows {
        let mut exprs: Vec<(ColId, Expr)> = member.named.iter().map(|id| (*id, self.column_expr(*id))).collect();
        for (at, ty) in key_types.iter().enumerate() {
            let value = member.keys.iter().find(|key| key.0 == at).map_or(Self::null(*ty), |key| self.column_expr(key.1));
            exprs.push((self.column("?key?", *ty, NO_TYPMOD), value));
        }
        let oid = Expr::Const { value: Datum::Oid(member.table.as_ref().map_or(0, |(table, _)| table.id)), ty: DataType::OID };
        exprs.push((self.column("tableoid", DataType::OID, NO_TYPMOD), oid));
        let ids = exprs.iter().map(|expr| expr.0).collect();
        (Rel::Project { input: Box::new(rel), exprs }, ids)
    }

    fn both(&mut self, (left, left_cols): Rows, (right, right_cols): Rows) -> Rows {
        let mut cols = Vec::with_capacity(left_cols.len());
        for (l, r) in left_cols.iter().zip(&right_cols) {
            let not_null = self.cols[*l].not_null && self.cols[*r].not_null;
            let column = ColInfo { not_null, ..self.cols[*l].clone() };
            self.cols.push(column);
            cols.push(self.cols.len() - 1);
        }
        let (left, right) = (Box::new(left), Box::new(right));
        (Rel::SetOp { kind: SetOpKind::Union, all: true, cols: cols.clone(), left, left_cols, right, right_cols }, cols)
    }

    /// The rows of FROM or USING, or a scan of the CTE that has them.
    pub(super) fn shared_with_heirs(&mut self, from: Rel, target: Option<&RelationDescriptor>) -> Rel {
        if let SharedFrom::Cte(cte) = self.shared_from {
            return Rel::CteScan { cte, cols: from.outputs() };
        }
        if target.is_some_and(|table| !table.heirs.is_empty()) && self.must_be_shared(&from, self.cte_count) {
            self.shared_from = SharedFrom::Found(Box::new(from.clone()));
        }
        from
    }

    /// Whether a query may have other rows each time, and can be evaluated before the statement. CTEs with ids up to `outer_ctes` are visible there.
    fn must_be_shared(&self, rel: &Rel, outer_ctes: usize) -> bool {
        let (mut differs, mut defined, mut read) = (false, Vec::new(), Vec::new());
        each_node(rel, &self.subqueries, &mut |node| match node {
            Rel::With { ctes, .. } => defined.extend(ctes.iter().map(|cte| cte.id)),
            Rel::Recursive { id, .. } => defined.push(*id),
            Rel::CteScan { cte: id, .. } | Rel::WorkTable { id, .. } => read.push(*id),
            // A locking read skips the rows that the statement has changed, so a limit reaches other rows.
            Rel::Limit { limit: Some(_), .. } => differs = differs || has_lock(node),
            _ => {}
        });
        (differs || rel.calls_volatile())
            && read.iter().all(|id| *id <= outer_ctes || *id >= super::trigger::OLD_TABLE || defined.contains(id))
    }

    fn shared_cte(&mut self, rel: Rel, cols: Vec<ColId>) -> CteRel {
        self.cte_count += 1;
        CteRel { id: self.cte_count, name: format!("shared_{}", self.cte_count), rel, cols, modifies: false, materialized: Some(true) }
    }

    /// Binds UPDATE, DELETE or MERGE of a table, and again for each heir.
    ///
    /// A FROM or an uncorrelated subquery that varies must be evaluated once for all tables. The first binding then only supplies those as CTEs,
    /// and the parent is bound again to read them.
    pub(super) fn with_heirs(&mut self, mut change: impl FnMut(&mut Self) -> Result<(Rel, Output)>) -> Result<(Rel, Output)> {
        let around = (self.changed.take(), std::mem::take(&mut self.shared_from));
        let result = self.with_shared_queries(&mut change);
        (self.changed, self.shared_from) = around;
        result
    }

    fn with_shared_queries(&mut self, change: &mut dyn FnMut(&mut Self) -> Result<(Rel, Output)>) -> Result<(Rel, Output)> {
        let (first_subquery, outer_ctes) = (self.subqueries.len(), self.cte_count);
        let parent = change(self)?;
        let Some(changed) = self.changed.take().filter(|table| !table.heirs.is_empty()) else { return Ok(parent) };
        if changed.row_security.enabled {
            return Err(SqlError::unsupported("changing what inherits from a table with row security"));
        }
        let (count, mut ctes, mut shared) = (self.subqueries.len() - first_subquery, Vec::new(), Vec::new());
        for at in 0..count {
            let subquery = &self.subqueries[first_subquery + at];
            if subquery.free.is_empty() && self.must_be_shared(&subquery.rel, outer_ctes) {
                let cte = self.shared_cte(subquery.rel.clone(), subquery.cols.clone());
                shared.push((at, cte.id));
                ctes.push(cte);
            }
        }
        if let SharedFrom::Found(from) = std::mem::take(&mut self.shared_from) {
            let cols = from.outputs();
            let cte = self.shared_cte(*from, cols);
            self.shared_from = SharedFrom::Cte(cte.id);
            ctes.push(cte);
        }
        if ctes.is_empty() {
            return self.and_heirs(&changed, parent, change);
        }
        let mut change = |binder: &mut Self| {
            let first_subquery = binder.subqueries.len();
            let bound = change(binder)?;
            // Only the parent binds the NOT MATCHED clauses of a MERGE.
            if !shared.is_empty() && binder.subqueries.len() - first_subquery != count {
                return Err(SqlError::unsupported("a volatile subquery in a MERGE that inserts into an inheritance parent"));
            }
            for (at, cte) in &shared {
                let subquery = &mut binder.subqueries[first_subquery + at];
                subquery.rel = Rel::CteScan { cte: *cte, cols: subquery.cols.clone() };
            }
            Ok(bound)
        };
        let parent = change(self)?;
        let (body, output) = self.and_heirs(&changed, parent, &mut change)?;
        Ok((Rel::With { ctes, body: Box::new(body) }, output))
    }

    /// The change of a parent, followed by that of each heir.
    fn and_heirs(
        &mut self,
        changed: &RelationDescriptor,
        (mut rel, mut output): (Rel, Output),
        change: &mut dyn FnMut(&mut Self) -> Result<(Rel, Output)>,
    ) -> Result<(Rel, Output)> {
        for heir in self.heirs(changed) {
            // Rights and policies are those of the table that the statement names.
            let mut heir = (*heir).clone();
            heir.row_security = RowSecurity::default();
            heir.triggers.named = Some(changed.id);
            self.heir = Some(Arc::new(heir));
            let asked = std::mem::take(&mut self.asked);
            self.asked.in_name_of(asked.name());
            let next = change(self);
            self.asked = asked;
            let (next, columns) = next?;
            let ids = |output: &Output| output.iter().map(|column| column.0).collect::<Vec<_>>();
            let (all, cols) = self.both((rel, ids(&output)), (next, ids(&columns)));
            rel = all;
            output = cols.into_iter().zip(output).map(|(id, (_, name))| (id, name)).collect();
        }
        Ok((rel, output))
    }
}
