//! Operators of users. The binder replaces each by a call of its function, so the optimizer never takes one for a built-in comparison.

use std::sync::Arc;

use sqlparser::tokenizer::Span;

use super::Binder;
use super::once::Once;
use crate::catalog::pinned::user_objects::Pin;
use crate::catalog::user_objects::UserObject;
use crate::error::{Result, SqlError, SqlState};
use crate::functions::coerce::{select_common_type, solve_polymorphic};
use crate::functions::registry::is_installed;
use crate::functions::resolve::{Overload, choose_overload};
use crate::functions::{extension_of, operators_named, resolve_function, resolve_operator};
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::{ColId, Rel, Subquery, volatile};
use crate::rights::Rights;
use crate::types::{DataType, Datum, NO_TYPMOD};

/// An array with more elements than this is compared in a subquery, and not element by element in the plan.
const LISTED_ELEMENTS_MAX: usize = 100;

/// An operator that a symbol can mean.
struct Candidate {
    /// `None`: a built-in one.
    object: Option<Arc<UserObject>>,
    operands: Vec<DataType>,
    /// The lowest one hides others with the same operands.
    rank: usize,
}

/// `integer === text`
fn shown(name: &str, types: &[DataType]) -> String {
    match types {
        [left, right] => format!("{} {name} {}", left.name(), right.name()),
        _ => format!("{name} {}", types.iter().map(|ty| ty.name()).collect::<String>()),
    }
}

/// The signature that takes the operands as they are. An untyped operand is assumed to have the type of the other one.
fn exact_match(signatures: &[&[DataType]], types: &[DataType]) -> Option<usize> {
    let position = |types: &[DataType]| signatures.iter().position(|signature| *signature == types);
    match *types {
        [DataType::UNKNOWN, known] | [known, DataType::UNKNOWN] => position(&[known, known]).or_else(|| position(&[known.base(); 2])),
        _ => position(types),
    }
}

/// The types to which an operator converts operands of these types.
fn operand_types(object: &UserObject, types: &[DataType]) -> Result<Vec<DataType>> {
    let declared = object.operator().map(|operator| operator.operands()).unwrap_or_default();
    // Only `anyelement` and its kin keep a domain.
    let keeps_domain = |ty: DataType| matches!(ty, DataType::ANYELEMENT | DataType::ANYNONARRAY | DataType::ANYCOMPATIBLE);
    let given: Vec<DataType> = types.iter().zip(&declared).map(|(ty, to)| if keeps_domain(*to) { *ty } else { ty.base() }).collect();
    solve_polymorphic(&given, &declared, DataType::VOID).map(|(concrete, _)| concrete)
}

fn is_null(value: &Expr) -> Expr {
    Expr::IsNull { input: Box::new(value.clone()), negated: false }
}

impl Binder<'_> {
    /// Gives an error the position of an operator with `count` operands. `span` is the left operand, or the prefix operator.
    fn at_operator(&self, span: Span, count: usize, error: SqlError) -> SqlError {
        match self.source.position_after(span).filter(|_| count == 2 && self.view_depth == 0) {
            Some(position) => error.position(position),
            None => self.at(span, error),
        }
    }

    /// The position of a schema among those in which the present site looks for operators.
    fn rank_of_schema(&self, schema: u32) -> Result<Option<usize>> {
        let catalog = self.cx.catalog;
        let is_it = |name: &String| catalog.schema_named(self.cx.database, name) == Some(schema);
        let usable = || self.cx.role.map_or(Ok(()), |role| Rights::new(catalog, self.cx.database, role).use_schema(schema));
        match &self.site.schema {
            Some(named) if is_it(named) => usable().map(|()| Some(0)),
            Some(_) => Ok(None),
            None => Ok(self.cx.session.search_path.iter().position(is_it).filter(|_| usable().is_ok()).map(|at| at + 1)),
        }
    }

    fn operator_candidates(&self, symbol: &str, count: usize) -> Result<Vec<Candidate>> {
        let candidate = |object: &Arc<UserObject>, rank| {
            let operands = object.operator().filter(|_| object.name == symbol)?.operands();
            (operands.len() == count).then(|| Candidate { object: Some(object.clone()), operands, rank })
        };
        let is_pinned = |object: &&Arc<UserObject>| self.site.pins.contains(&Pin::Operator(object.id));
        let mut all: Vec<Candidate> = self.user_objects.iter().filter(is_pinned).filter_map(|object| candidate(object, 0)).collect();
        for object in self.searched_objects().iter().filter(|object| object.name == symbol) {
            all.extend(self.rank_of_schema(object.schema)?.and_then(|rank| candidate(object, rank)));
        }
        let named = self.site.schema.as_deref();
        if all.is_empty() || (named.is_some() && !self.site.pins.is_empty()) {
            return Ok(all);
        }
        let system = self.cx.session.search_path.iter().position(|schema| schema == "pg_catalog").unwrap_or(0) + 1;
        for operator in operators_named(symbol).iter().filter(|operator| is_installed(operator.function.oid)) {
            let operands: Vec<DataType> = operator.left.into_iter().chain([operator.right]).collect();
            let is_added = extension_of(operator.function.oid).is_some();
            if operands.len() == count && named.is_none_or(|schema| is_added && crate::catalog::extension::has_operator(schema, symbol)) {
                all.push(Candidate { object: None, operands, rank: if is_added { usize::MAX } else { system } });
            }
        }
        Ok(all)
    }

    /// The user's operator that a name means for operands of these types. `None`: the built-in operators decide, or report the error.
    pub(super) fn user_operator(&self, name: &str, types: &[DataType], span: Span) -> Result<Option<Arc<UserObject>>> {
        if self.user_objects.is_empty() || self.site.hides_operators {
            return Ok(None);
        }
        let all = self.operator_candidates(name.rsplit('.').next().unwrap_or(name), types.len())?;
        let is_hidden = |one: &Candidate| all.iter().any(|other| other.operands == one.operands && other.rank < one.rank);
        let visible: Vec<&Candidate> = all.iter().filter(|one| !is_hidden(one)).collect();
        let signatures: Vec<&[DataType]> = visible.iter().map(|one| &one.operands[..]).collect();
        match exact_match(&signatures, types).map_or_else(|| choose_overload(&signatures, types), Overload::One) {
            Overload::One(at) => Ok(visible[at].object.clone()),
            // Untyped operands fit a polymorphic operator, which then cannot be applied.
            Overload::None if types.iter().all(|ty| *ty == DataType::UNKNOWN) && visible.len() == 1 => Ok(visible[0].object.clone()),
            Overload::None => Ok(None),
            Overload::Ambiguous => {
                let is_users = |one: &&Candidate| one.object.is_some() && choose_overload(&[&one.operands], types) != Overload::None;
                if !visible.iter().any(is_users) {
                    return Ok(None);
                }
                let error = SqlError::new(SqlState::AMBIGUOUS_FUNCTION, format!("operator is not unique: {}", shown(name, types)));
                let error = error.hint("Could not choose a best candidate operator. You might need to add explicit type casts.");
                Err(self.at_operator(span, types.len(), error))
            }
        }
    }

    /// Applies the result of [`Self::user_operator`].
    pub(super) fn apply_user_operator(&mut self, object: &UserObject, operands: Vec<Expr>, span: Span) -> Result<Expr> {
        let Some(operator) = object.operator() else { return Err(SqlError::internal("an operator that is none")) };
        if operator.function == 0 {
            let message = format!("operator is only a shell: {}", shown(&object.name, &operator.operands()));
            return Err(self.at_operator(span, operands.len(), SqlError::new(SqlState::UNDEFINED_FUNCTION, message)));
        }
        self.note_use(Pin::Operator(object.id), operator.function)?;
        let types = operand_types(object, &operands.iter().map(Expr::ty).collect::<Vec<_>>())?;
        let mut args = Vec::with_capacity(operands.len());
        for (operand, ty) in operands.into_iter().zip(types) {
            self.record_argument(&operand, ty);
            args.push(self.coerce(operand, ty, span)?);
        }
        let value = self.call_by_oid(operator.function, args, span)?;
        if value.ty().base() != DataType::BOOL && !self.site.takes_any_result {
            let message = format!("operator {} must return type boolean, not type {}", object.name, value.ty().name());
            return self.fail(span, SqlState::DATATYPE_MISMATCH, message);
        }
        Ok(value)
    }

    /// `IS [NOT] DISTINCT FROM` by a user's `=`, which is called only if neither side is NULL.
    pub(super) fn distinct_by_user(&mut self, equal: &UserObject, operands: [Expr; 2], negated: bool, span: Span) -> Result<Expr> {
        let mut once = Once::among(&operands);
        let [left, right] = self.converted_operands(equal, operands, span)?.map(|operand| once.share(operand));
        let nulls = vec![is_null(&left), is_null(&right)];
        let otherwise = Some(Box::new(self.apply_user_operator(equal, vec![left, right], span)?));
        let same = Expr::Case { branches: vec![(Expr::Or(nulls.clone()), Expr::And(nulls))], otherwise, ty: DataType::BOOL };
        Ok(once.around(if negated { same } else { Expr::Not(Box::new(same)) }))
    }

    /// `NULLIF` by a user's `=`, which is called only if neither side is NULL.
    pub(super) fn null_if_by_user(&mut self, equal: &UserObject, operands: [Expr; 2], span: Span) -> Result<Expr> {
        let mut once = Once::among(&operands);
        let [left, right] = self.converted_operands(equal, operands, span)?.map(|operand| once.share(operand));
        let (ty, has_null) = (left.ty(), Expr::Or(vec![is_null(&left), is_null(&right)]));
        let test = self.apply_user_operator(equal, vec![left.clone(), right], span)?;
        let branches = vec![(has_null, left.clone()), (test, Self::null(ty))];
        Ok(once.around(Expr::Case { branches, otherwise: Some(Box::new(left)), ty }))
    }

    fn converted_operands(&mut self, object: &UserObject, [left, right]: [Expr; 2], span: Span) -> Result<[Expr; 2]> {
        let types = operand_types(object, &[left.ty(), right.ty()])?;
        let [a, b] = types[..] else { return Err(SqlError::internal("a binary operator without two operands")) };
        Ok([self.coerce(left, a, span)?, self.coerce(right, b, span)?])
    }

    /// `IN` by `=`, or `NOT IN` by `<>`, if that is a user's operator for some item.
    pub(super) fn in_list_by_user(&mut self, left: &Expr, items: &[Expr], negated: bool, span: Span) -> Result<Option<Expr>> {
        let symbol = if negated { "<>" } else { "=" };
        if !self.user_objects.iter().any(|object| object.name == symbol) {
            return Ok(None);
        }
        // As in PostgreSQL, several items without columns get a common type with the left side.
        let is_constant: Vec<bool> = items.iter().map(|item| !self.has_own_columns(item)).collect();
        let constants = items.iter().zip(&is_constant).filter(|(_, is_constant)| **is_constant).map(|(item, _)| item.ty());
        let types: Vec<DataType> = std::iter::once(left.ty()).chain(constants).collect();
        let common = select_common_type(&types, "IN").ok().filter(|ty| types.len() > 2 && *ty != DataType::RECORD);
        let targets: Vec<Option<DataType>> = is_constant.iter().map(|is_constant| common.filter(|_| *is_constant)).collect();
        let mut is_users = false;
        for (item, target) in items.iter().zip(&targets) {
            is_users = is_users || self.user_operator(symbol, &[left.ty(), target.unwrap_or(item.ty())], span)?.is_some();
        }
        if !is_users {
            return Ok(None);
        }
        let mut once = Once::among(items.iter().chain([left]));
        let (left, mut tests) = (once.share(left.clone()), vec![]);
        for (item, target) in items.iter().zip(targets) {
            let item = self.coerce(item.clone(), target.unwrap_or(item.ty()), span)?;
            tests.push(self.operator(symbol, left.clone(), item, span, span)?);
        }
        Ok(Some(once.around(if negated { Expr::And(tests) } else { Expr::Or(tests) })))
    }

    /// `left op ANY (array)` or `ALL`.
    pub(super) fn array_by_user(&mut self, object: &UserObject, left: Expr, array: Expr, all: bool, span: Span) -> Result<Expr> {
        if object.operator().is_some_and(|operator| operator.function != 0 && operator.result != DataType::BOOL) {
            let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, "op ANY/ALL (array) requires operator to yield boolean");
            return Err(self.at_operator(span, 2, error));
        }
        let array = match operand_types(object, &[left.ty(), DataType::UNKNOWN]) {
            Ok(types) if array.ty() == DataType::UNKNOWN => self.coerce(array, types[1].array_of(), span)?,
            Err(error) if array.ty() == DataType::UNKNOWN => return Err(error),
            _ => array,
        };
        let element = array.ty().base().element().ok_or_else(|| SqlError::internal("ANY of no array"))?;
        let listed = match &array {
            Expr::Array { elements, nested: false, .. } => elements.clone(),
            Expr::Const { value: Datum::Array(array), .. } if array.elements.len() <= LISTED_ELEMENTS_MAX => {
                array.elements.iter().map(|value| Expr::Const { value: value.clone(), ty: element }).collect()
            }
            _ => vec![],
        };
        if listed.is_empty() {
            return self.unnested_by_user(object, left, array, all, span);
        }
        let mut once = Once::among([&left, &array]);
        let left = once.share(left);
        let tests =
            listed.into_iter().map(|item| self.apply_user_operator(object, vec![left.clone(), item], span)).collect::<Result<_>>()?;
        Ok(once.around(if all { Expr::And(tests) } else { Expr::Or(tests) }))
    }

    fn unnested_by_user(&mut self, object: &UserObject, left: Expr, array: Expr, all: bool, span: Span) -> Result<Expr> {
        if volatile(&array) {
            return self.unsupported(span, "ANY or ALL of a volatile array with a user's operator");
        }
        let unnest = resolve_function("unnest", &[array.ty().base()], false)?;
        let (column, has_no_array) = (self.column("unnest", unnest.returns, NO_TYPMOD), is_null(&array));
        let rel = Rel::Function { function: FunctionRef(unnest.def), args: vec![array], cols: vec![column], ordinality: false };
        self.subqueries.push(Subquery { rel, cols: vec![column], free: vec![] });
        let test = self.subquery_by_user(object, left, (self.subqueries.len() - 1, column), all, span)?;
        let branches = vec![(has_no_array, Self::null(DataType::BOOL))];
        Ok(Expr::Case { branches, otherwise: Some(Box::new(test)), ty: DataType::BOOL })
    }

    /// `left op ANY (SELECT x …)` as `true = ANY (SELECT left op x …)`, and the same for ALL. `right` is the subquery and its column.
    pub(super) fn subquery_by_user(
        &mut self,
        object: &UserObject,
        left: Expr,
        right: (usize, ColId),
        all: bool,
        span: Span,
    ) -> Result<Expr> {
        if volatile(&left) {
            return self.unsupported(span, "a volatile operand of a user's operator with ANY, ALL or IN over a subquery or an array");
        }
        let (index, column) = right;
        let test = self.apply_user_operator(object, vec![left, self.column_expr(column)], span)?;
        self.holds_in_subquery(test, index, all)
    }

    /// Whether a test over the columns of a subquery holds for any of its rows, or for `all`.
    pub(super) fn holds_in_subquery(&mut self, test: Expr, index: usize, all: bool) -> Result<Expr> {
        let id = self.column("?column?", DataType::BOOL, NO_TYPMOD);
        let input = Box::new(std::mem::replace(&mut self.subqueries[index].rel, Rel::OneRow));
        let rel = Rel::Project { input, exprs: vec![(id, test)] };
        let free = rel.free(&self.subqueries);
        // A subquery must follow those that it contains.
        self.subqueries[index].cols.clear();
        self.subqueries[index].free.clear();
        self.subqueries.push(Subquery { rel, cols: vec![id], free });
        let index = self.subqueries.len() - 1;
        let function = FunctionRef(resolve_operator("=", Some(DataType::BOOL), DataType::BOOL)?.call.def);
        let left = Box::new(Expr::Const { value: Datum::Bool(true), ty: DataType::BOOL });
        Ok(self.subqueries[index].reference(index, SubqueryKind::AnyAll { left, function, all }, DataType::BOOL))
    }
}
