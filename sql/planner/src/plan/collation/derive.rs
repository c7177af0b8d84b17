//! The collation of each column and expression, as PostgreSQL derives it.

use std::cell::RefCell;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::{Pass, is_collatable, is_row, scalar_type};
use crate::catalog::collation::{Order, order};
use crate::catalog::descriptor::{Oid, RelationDescriptor};
use crate::catalog::routine::Aggregate;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::JSON_RECORDS;
use crate::functions::collation::COLLATED;
use crate::functions::records::{NAMED_ROW, WITHOUT_DROPPED};
use crate::plan::PlanContext;
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::*;
use crate::plan::routine::Callee;
use crate::types::DataType;
use crate::types::own::{OwnKind, attributes};

/// PostgreSQL's catalog tables have OIDs below this, and its system views have higher ones.
const FIRST_SYSTEM_VIEW_OID: Oid = 10_000;

/// What an expression's texts are ordered by.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Collated {
    /// `None`: the default collation.
    pub name: Option<Arc<str>>,
    /// `None`: their bytes.
    pub order: Option<Arc<Order>>,
    /// COLLATE says so.
    pub explicit: bool,
    /// A second collation that applies with the same right.
    pub conflict: Option<Arc<str>>,
    /// It is `C` only because the value comes from a `name`.
    pub of_type: bool,
    /// Of a row that holds texts with a collation: each field's type and collation.
    pub fields: Option<Arc<[(DataType, Collated)]>>,
}

impl Collated {
    /// The collation of what is made of both.
    pub(super) fn or(self, other: Collated) -> Collated {
        match (&self.name, &other.name) {
            _ if self.explicit != other.explicit => [other, self].into_iter().find(|one| one.explicit).unwrap_or_default(),
            (Some(a), Some(b)) if a != b && other.is_nondeterministic() => Collated { conflict: self.name, ..other },
            (Some(a), Some(b)) if a != b => Collated { conflict: other.name, ..self },
            (None, None) if self.order.is_some() && other.fields.is_none() => self,
            (None, _) if self.fields.is_none() => other,
            _ => Collated { conflict: self.conflict.or(other.conflict), ..self },
        }
    }

    /// Whether values are not ordered by their bytes, or a field is not.
    pub(super) fn has_order(&self) -> bool {
        self.any_order(&|_| true)
    }

    pub(super) fn any_order(&self, test: &dyn Fn(&Order) -> bool) -> bool {
        self.order.as_deref().is_some_and(test) || self.fields.iter().flat_map(|all| all.iter()).any(|field| field.1.any_order(test))
    }

    /// Whether only ASCII has letters.
    pub(super) fn is_c(&self) -> bool {
        matches!(self.name.as_deref(), Some("C" | "POSIX" | "ucs_basic"))
    }

    pub(super) fn is_nondeterministic(&self) -> bool {
        self.any_order(&|order| !order.deterministic)
    }

    pub(super) fn of_fields(fields: Vec<(DataType, Collated)>) -> Collated {
        let is_collated = fields.iter().any(|field| field.1 != Collated::default());
        Collated { fields: is_collated.then(|| fields.into()), ..Collated::default() }
    }

    /// Itself, unless two collations apply. `implicit` describes the place, for those that no COLLATE names.
    pub(super) fn determined(self, implicit: impl FnOnce(&str, &str) -> SqlError) -> Result<Collated> {
        let (Some(a), Some(b)) = (&self.name, &self.conflict) else { return Ok(self) };
        if self.explicit {
            let message = format!("collation mismatch between explicit collations \"{a}\" and \"{b}\"");
            return Err(SqlError::new(SqlState::of("42P21"), message));
        }
        Err(implicit(a, b))
    }

    pub(super) fn for_comparison(self) -> Result<Collated> {
        self.for_use("string comparison")
    }

    pub(super) fn for_use(self, what: &str) -> Result<Collated> {
        self.determined(|_, _| {
            SqlError::new(SqlState::of("42P22"), format!("could not determine which collation to use for {what}")).hint(SET_COLLATION)
        })
    }

    pub(super) fn for_sorting(self) -> Result<Collated> {
        self.determined(|a, b| {
            SqlError::new(SqlState::of("42P21"), format!("collation mismatch between implicit collations \"{a}\" and \"{b}\""))
                .hint("You can choose the collation by applying the COLLATE clause to one or both expressions.")
        })
    }
}

pub(super) const SET_COLLATION: &str = "Use the COLLATE clause to set the collation explicitly.";

impl<'a> Pass<'a> {
    /// One that knows the collations of all columns.
    pub(super) fn over(rel: &Rel, subqueries: &[Subquery], infos: &'a mut Vec<ColInfo>, cx: &'a PlanContext<'a>) -> Self {
        let outputs = subqueries.iter().map(|s| s.cols.clone()).collect();
        let mut pass = Pass {
            cx,
            default_order: order(cx.catalog, cx.database, "default"),
            infos,
            of_columns: FxHashMap::default(),
            shared: RefCell::default(),
            keyed_subqueries: RefCell::default(),
            marked_subqueries: RefCell::default(),
            outputs,
            ctes: FxHashMap::default(),
        };
        // Subqueries see columns of what is around them, and the other way round. Each round settles one more level.
        for _ in 0..=2 * subqueries.len() + 1 {
            let known = pass.of_columns.clone();
            pass.learn(rel);
            subqueries.iter().for_each(|subquery| pass.learn(&subquery.rel));
            if known == pass.of_columns {
                break;
            }
        }
        pass
    }

    pub(super) fn named(&self, name: &str, explicit: bool) -> Collated {
        let order = order(self.cx.catalog, self.cx.database, name);
        Collated { name: (name != "default").then(|| name.into()), order, explicit, ..Collated::default() }
    }

    pub(super) fn of_column(&self, id: ColId) -> Collated {
        self.of_columns.get(&id).cloned().unwrap_or_default()
    }

    /// The fields of a composite type or a row type have the collations of its attributes or columns.
    pub(super) fn of_row_type(&self, ty: DataType) -> Collated {
        let Some(attributes) = attributes(ty) else { return Collated::default() };
        let field = |attribute: &Option<crate::types::own::Attribute>| {
            let Some(attribute) = attribute else { return (DataType::TEXT, Collated::default()) };
            (attribute.ty, self.declared(attribute.ty, self.cx.catalog.recorded_field_collation(ty, &attribute.name)))
        };
        Collated::of_fields(attributes.iter().map(field).collect())
    }

    /// The collation that values of a type have by themselves: that of a domain, or `C` for a `name`.
    fn of_type(&self, ty: DataType) -> Collated {
        self.declared(ty, self.cx.catalog.domain_collation(ty))
    }

    /// The relation whose row type this is.
    fn relation_of(&self, ty: DataType) -> Option<&RelationDescriptor> {
        let OwnKind::Row(id) = ty.base().own_kind()? else { return None };
        self.cx.catalog.relations.get(&id).map(|relation| &**relation)
    }

    /// Whether the type itself says which collations the fields have: it is a composite type or a table's row type.
    fn declares_collations(&self, ty: DataType) -> bool {
        matches!(ty.own_kind(), Some(OwnKind::Composite)) || self.relation_of(ty).is_some_and(|relation| relation.table().is_some())
    }

    /// The collation of an expression's value.
    pub(super) fn of(&self, e: &Expr) -> Collated {
        // COLLATE can stand over an untyped literal that a function of any type takes.
        let part = if e.ty() == DataType::UNKNOWN { DataType::TEXT } else { scalar_type(e.ty()) };
        if !is_collatable(part) && !is_row(part) {
            return Collated::default();
        }
        let of_fields = |fields: &[Expr]| Collated::of_fields(fields.iter().map(|field| (field.ty(), self.of(field))).collect());
        let found = match e {
            Expr::Column { ordinal, .. } => self.of_column(*ordinal),
            Expr::Call { function, args, .. } if *function == FunctionRef(&COLLATED) => match args.get(1) {
                Some(Expr::Const { value, .. }) => self.named(value.as_str().unwrap_or_default(), args.len() == 2),
                _ => Collated::default(),
            },
            Expr::Call { function, args, .. } if *function == FunctionRef(&NAMED_ROW) => of_fields(&args[1..]),
            Expr::Call { function, args, .. } if *function == FunctionRef(&WITHOUT_DROPPED) => {
                let (fields, attributes) = (self.of(&args[0]).fields.unwrap_or_default(), attributes(args[0].ty()).unwrap_or_default());
                Collated::of_fields(fields.iter().zip(attributes.iter()).filter(|(_, a)| a.is_some()).map(|(f, _)| f.clone()).collect())
            }
            Expr::Row { fields } => of_fields(fields),
            // NULLIF, which has the collation of both of its arguments.
            Expr::Case { branches, .. } if matches!(&branches[..], [(_, result)] if crate::plan::modifier::is_null_of_nullif(result)) => {
                let mut found = Collated::default();
                children(&branches[0].0, &mut |argument| found = std::mem::take(&mut found).or(self.of(argument)));
                found
            }
            Expr::Let { slot, value, body } => self.with_shared(*slot, self.of(value), || self.of(body)),
            Expr::Bound { slot, .. } => {
                self.shared.borrow().iter().rfind(|one| one.0 == *slot).map(|one| one.1.clone()).unwrap_or_default()
            }
            Expr::Field { input, index, ty } => match self.of(input).fields {
                Some(fields) => fields.get(*index).map(|field| field.1.clone()).unwrap_or_default(),
                None if input.ty() == DataType::RECORD => self.of_type(*ty),
                None => Collated::default(),
            },
            // A domain's own collation replaces that of its input, even an explicit one.
            Expr::Domain { input, checks } => match self.of_type(checks.ty) {
                own @ Collated { name: Some(_), .. } => own,
                _ => self.of(input),
            },
            Expr::Subquery { plan, kind: SubqueryKind::Scalar | SubqueryKind::Array { .. }, .. } => {
                self.of_first_output(subquery_ref(plan))
            }
            Expr::Const { ty, .. } | Expr::Param { ty, .. } => self.of_result(*ty, &[]),
            Expr::ExecutorCall { function, args, .. } if is_collatable(part) && self.user_aggregate(*function, args).is_some() => {
                self.of_routine_arguments(*function, args)
            }
            Expr::Call { args, ty, .. } | Expr::ExecutorCall { args, ty, .. } => self.of_result(*ty, args),
            Expr::Cast { input, to, .. } => self.of_result(*to, std::slice::from_ref(&**input)),
            _ => {
                let mut found = Collated::default();
                children(e, &mut |child| found = std::mem::take(&mut found).or(self.of(child)));
                found
            }
        };
        self.as_type(found, part)
    }

    /// The user's aggregate whose rows a call folds, if it does.
    pub(super) fn user_aggregate(&self, function: FunctionRef, args: &[Expr]) -> Option<&Aggregate> {
        self.cx.catalog.routine(Callee::of_call(function, args)?.routine)?.body.aggregate()
    }

    /// The collation of the arguments of a user's routine. Those of an aggregate are the fields of the collected rows.
    pub(super) fn of_routine_arguments(&self, function: FunctionRef, args: &[Expr]) -> Collated {
        let found = self.of_all(args.iter().skip(1));
        if self.user_aggregate(function, args).is_none() {
            return found;
        }
        found.fields.iter().flat_map(|all| all.iter()).fold(Collated::default(), |found, field| found.or(field.1.clone()))
    }

    pub(super) fn with_shared<T>(&self, slot: usize, collated: Collated, work: impl FnOnce() -> T) -> T {
        self.shared.borrow_mut().push((slot, collated));
        let result = work();
        self.shared.borrow_mut().pop();
        result
    }

    /// What holds of a collation for values, or elements, of this type.
    pub(super) fn as_type(&self, mut found: Collated, ty: DataType) -> Collated {
        if found.name.is_none() {
            found.order.clone_from(&self.default_order);
        }
        match found.fields {
            // Only the same bytes, in lower case, are equal.
            _ if ty.stored() == DataType::CITEXT => {
                let order = found.order.map(|order| Arc::new(Order { locale: order.locale.clone(), deterministic: true }));
                Collated { fields: None, order, ..found }
            }
            _ if is_collatable(ty) => Collated { fields: None, ..found },
            Some(fields) if is_row(ty) && !self.declares_collations(ty) => Collated { fields: Some(fields), ..Collated::default() },
            _ => self.of_row_type(ty),
        }
    }

    pub(super) fn of_all<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> Collated {
        exprs.into_iter().fold(Collated::default(), |found, e| found.or(self.of(e)))
    }

    pub(super) fn note(&mut self, id: ColId, collated: Collated) {
        self.note_call(id, Collated { explicit: false, ..collated });
    }

    /// The column of an aggregate, window or set-returning call stands inside an expression, where COLLATE stays explicit.
    fn note_call(&mut self, id: ColId, collated: Collated) {
        let ty = self.infos[id].ty;
        let collated = self.as_type(collated, scalar_type(ty));
        if collated == Collated::default() {
            self.of_columns.remove(&id);
        } else {
            self.of_columns.insert(id, collated);
        }
    }

    pub(super) fn follow(&mut self, to: &[ColId], from: &[ColId]) {
        for (to, from) in to.iter().zip(from) {
            self.note(*to, self.of_column(*from));
        }
    }

    /// The collation of an operand of a set operation, where COLLATE in its select list still counts as explicit.
    pub(super) fn of_operand(&self, rel: &Rel, id: ColId) -> Collated {
        if let Rel::Sort { input, .. } | Rel::Limit { input, .. } | Rel::Distinct { input, .. } | Rel::DistinctOn { input, .. } = rel {
            return self.of_operand(input, id);
        }
        let made = if let Rel::Project { exprs, .. } = rel { exprs.iter().find(|e| e.0 == id) } else { None };
        made.map_or_else(|| self.of_column(id), |(_, e)| self.of(e))
    }

    pub(super) fn note_table(&mut self, table: &RelationDescriptor, cols: impl Iterator<Item = (ColId, u32)>) {
        for (id, column) in cols {
            self.note_declared(id, table.table().and_then(|t| t.column(column)).and_then(|c| c.collation.as_deref()));
        }
    }

    /// A column that is declared with this collation, or with none.
    pub(super) fn note_declared(&mut self, id: ColId, name: Option<&str>) {
        self.note(id, self.declared(self.infos[id].ty, name));
    }

    fn declared(&self, ty: DataType, name: Option<&str>) -> Collated {
        match name {
            Some(name) => self.named(name, false),
            None if scalar_type(ty) == DataType::NAME => Collated { name: Some("C".into()), of_type: true, ..Collated::default() },
            None if is_collatable(scalar_type(ty)) => self.as_type(Collated::default(), scalar_type(ty)),
            None => self.of_row_type(scalar_type(ty)),
        }
    }

    /// The texts of catalog tables are under `C`, and so are those of `information_schema`, which are `varchar`.
    fn note_system_column(&mut self, id: ColId) {
        let (ty, origin) = (scalar_type(self.infos[id].ty), self.infos[id].origin);
        let is_of_table = origin.is_some_and(|(table, _)| table < FIRST_SYSTEM_VIEW_OID);
        let is_c = ty == DataType::VARCHAR || ty == DataType::TEXT && is_of_table;
        self.note(id, self.declared(if is_c { DataType::NAME } else { ty }, None));
    }

    fn note_returning(&mut self, returning: Option<&[(ColId, Expr)]>) {
        returning.into_iter().flatten().for_each(|(id, e)| self.note(*id, self.of(e)));
    }

    /// The collation of a value of this type that is computed from `inputs`. Without texts among them it is that of the type.
    fn of_result(&self, ty: DataType, inputs: &[Expr]) -> Collated {
        let has_text = inputs.iter().any(|input| is_collatable(scalar_type(input.ty())));
        // An untyped literal can have a collation too.
        let found = self.of_all(inputs);
        if !has_text && found.name.is_none() && is_collatable(scalar_type(ty)) { self.of_type(ty) } else { found }
    }

    pub(super) fn of_first_output(&self, subquery: usize) -> Collated {
        self.outputs.get(subquery).and_then(|cols| cols.first()).map(|id| self.of_column(*id)).unwrap_or_default()
    }

    /// A version of a row of a table: all its columns.
    pub(super) fn note_row(&mut self, table: &RelationDescriptor, row: &[ColId]) {
        let columns: Vec<u32> = table.table().into_iter().flat_map(|t| &t.columns).map(|c| c.id).collect();
        self.note_table(table, row.iter().copied().zip(columns));
    }

    /// Finds out the collations of the columns that are made here and below.
    pub(super) fn learn(&mut self, rel: &Rel) {
        match rel {
            Rel::With { ctes, .. } => ctes.iter().for_each(|cte| _ = self.ctes.insert((cte.id, false), cte.cols.clone())),
            Rel::Recursive { id, base_cols, .. } => _ = self.ctes.insert((*id, true), base_cols.clone()),
            _ => {}
        }
        rel.inputs(&mut |input| self.learn(input));
        match rel {
            Rel::Table(t) => self.note_table(&t.table, t.cols.iter().copied()),
            Rel::Values { cols, rows } => {
                for (n, id) in cols.iter().enumerate() {
                    self.note(*id, self.of_all(rows.iter().filter_map(|row| row.get(n))));
                }
            }
            Rel::System { cols, .. } => cols.iter().for_each(|(id, _)| self.note_system_column(*id)),
            // Its columns are defined by the statement.
            Rel::Function { function, cols, .. } if *function == FunctionRef(&JSON_RECORDS) => {
                cols.iter().for_each(|id| self.note(*id, self.of_type(self.infos[*id].ty)));
            }
            Rel::Function { args, cols, .. } => cols.iter().for_each(|id| self.note(*id, self.of_result(self.infos[*id].ty, args))),
            Rel::Project { exprs, .. } => exprs.iter().for_each(|(id, e)| self.note(*id, self.of(e))),
            Rel::ProjectSet { sets, .. } => sets.iter().for_each(|(id, _, args, _)| self.note_call(*id, self.of_all(args))),
            Rel::Aggregate(a) => {
                a.groups.iter().for_each(|(id, e)| self.note(*id, self.of(e)));
                a.calls.iter().for_each(|(id, call)| self.note_call(*id, self.of_all(&call.args)));
            }
            Rel::Window { calls, .. } => calls.iter().for_each(|(id, call)| {
                let collated = call.as_routine_call().map_or_else(|| self.of_all(&call.args), |call| self.of(&call));
                self.note_call(*id, collated);
            }),
            Rel::SetOp { cols, left, left_cols, right, right_cols, .. } => {
                for (id, (l, r)) in cols.iter().zip(left_cols.iter().zip(right_cols)) {
                    self.note(*id, self.of_operand(left, *l).or(self.of_operand(right, *r)));
                }
            }
            Rel::Recursive { cols, base_cols, step_cols, .. } => {
                for (id, (base, step)) in cols.iter().zip(base_cols.iter().zip(step_cols)) {
                    self.note(*id, self.of_column(*base).or(self.of_column(*step)));
                }
            }
            Rel::CteScan { cte: id, cols } | Rel::WorkTable { id, cols } => {
                let from = self.ctes.get(&(*id, matches!(rel, Rel::WorkTable { .. }))).cloned().unwrap_or_default();
                self.follow(cols, &from);
            }
            Rel::Insert(i) => {
                self.note_row(&i.table, &i.new_row);
                self.note_row(&i.table, &i.existing);
                self.note_returning(i.returning.as_deref());
            }
            Rel::Update(u) => {
                self.note_row(&u.table, &u.new_row);
                self.note_returning(u.returning.as_deref());
            }
            Rel::Delete(d) => self.note_returning(d.returning.as_deref()),
            Rel::Merge(m) => {
                self.note_row(&m.table, &m.new_row);
                self.note_returning(crate::plan::node::MergeClause::returning(&m.clauses));
            }
            _ => {}
        }
    }
}
