//! Casts of users. The binder replaces each by a call or by built-in casts, so plans and other nodes know none of them.

use sqlparser::tokenizer::Span;

use super::Binder;
use super::once::Once;
use crate::catalog::pinned::user_objects::Pin;
use crate::catalog::user_objects::UserCast;
use crate::error::{Result, SqlError, SqlState};
use crate::front::Source;
use crate::functions::function_by_oid;
use crate::plan::PlanContext;
use crate::plan::expr::Expr;
use crate::types::casts::{CastContext, CastMethod, find_cast};
use crate::types::{DataType, Datum, NO_TYPMOD};

/// The assignment of parameter 0, of type `from`, to type `to`.
pub fn bind_assignment(cx: &PlanContext<'_>, from: DataType, to: DataType, typmod: i32) -> Result<Option<Expr>> {
    let (source, mut params) = (Source::new(""), vec![Some(from)]);
    Binder::new(cx, &source, &mut params).try_coerce(Expr::Param { index: 0, ty: from }, to, typmod, CastContext::Assignment, Span::empty())
}

fn built_in_cast(value: Expr, to: DataType) -> Expr {
    let from = value.ty();
    if from == to { value } else { Expr::Cast { input: Box::new(value), from, to, typmod: NO_TYPMOD, explicit: false } }
}

fn is_by_text(from: DataType, to: DataType) -> bool {
    find_cast(from, to, CastContext::Explicit).is_some_and(|cast| cast.method == CastMethod::InOut)
}

impl Binder<'_> {
    /// The user's cast between two types, or between the elements of two array types.
    pub(super) fn user_cast(&self, from: DataType, to: DataType) -> Option<UserCast> {
        self.visible_casts().next()?;
        let between = |from: DataType, to: DataType| {
            let bases = (from.base(), to.base());
            self.visible_casts().find(|cast| (cast.from, cast.to) == bases)
        };
        between(from, to).or_else(|| between(from.base().element()?, to.element()?)).filter(|_| from.base() != to.base())
    }

    /// Applies the result of [`Self::user_cast`]. `to` is the target type with its modifier.
    pub(super) fn apply_user_cast(
        &mut self,
        cast: UserCast,
        value: Expr,
        to: (DataType, i32),
        context: CastContext,
        span: Span,
    ) -> Result<Option<Expr>> {
        let (to, mut typmod) = to;
        if !cast.applies_in(context) {
            return Ok(None);
        }
        self.note_use(Pin::Cast(cast), cast.function)?;
        let converted = if cast.to != to {
            if cast.function != 0 || !is_by_text(cast.from, cast.to) {
                return self.unsupported(span, "a user's cast of each element of an array");
            }
            built_in_cast(value, to)
        } else if cast.function == 0 {
            self.by_way_of_text(value, to, span)?
        } else {
            let (modifier, explicit) = (Datum::Int4(typmod), Datum::Bool(context == CastContext::Explicit));
            let extra = [Expr::Const { value: modifier, ty: DataType::INT4 }, Expr::Const { value: explicit, ty: DataType::BOOL }];
            let of_routine = self.cx.catalog.routine(cast.function).map(|routine| routine.inputs().count());
            let count = of_routine.or_else(|| function_by_oid(cast.function).map(|def| def.args.len())).unwrap_or(1);
            // A function that takes the modifier has applied it.
            typmod = if count > 1 { NO_TYPMOD } else { typmod };
            self.call_by_oid(cast.function, std::iter::once(value).chain(extra).take(count).collect(), span)?
        };
        let result = self.built_in_only(|binder| binder.try_coerce(converted, to, typmod, context, span))?;
        result.map(Some).ok_or_else(|| SqlError::new(SqlState::DATATYPE_MISMATCH, format!("a cast does not return type {}", to.name())))
    }

    /// The output text of a value, read as another type.
    fn by_way_of_text(&mut self, value: Expr, to: DataType, span: Span) -> Result<Expr> {
        let from = value.ty();
        if is_by_text(from, to) {
            return Ok(built_in_cast(value, to));
        }
        if is_by_text(from, DataType::TEXT) {
            return Ok(built_in_cast(built_in_cast(value, DataType::TEXT), to));
        }
        // The cast of this type to `text` is not its output: `true` is written `t`.
        let mut once = Once::among([&value]);
        let value = once.share(value);
        let is_given = Expr::IsNull { input: Box::new(value.clone()), negated: true };
        let text = self.call_bound("concat", vec![value], span)?;
        Ok(built_in_cast(once.around(Expr::Case { branches: vec![(is_given, text)], otherwise: None, ty: DataType::TEXT }), to))
    }
}
