//! Calls whose collation decides what letters and cases are: `lower`, `upper`, `initcap`, `casefold`, `ILIKE`, regular expressions, and the searches of `citext`.

use super::derive::Collated;
use super::{Pass, is_text};
use crate::catalog::locale;
use crate::error::Result;
use crate::functions::collation::{ASCII_CASE, ICU_CASE, PATTERN_LOCALE, TURKIC, is_turkic};
use crate::plan::expr::{Expr, FunctionRef, SubqueryKind};
use crate::plan::logical::subquery_ref;
use crate::regexp::PatternLocale;
use crate::types::{DataType, Datum};

/// Functions that ignore case when they take `citext`.
const CITEXT_SEARCHES: [&str; 4] = ["replace", "split_part", "strpos", "translate"];

fn changes_case(function: &str) -> bool {
    matches!(function, "lower" | "upper" | "initcap" | "casefold")
}

fn is_ilike(function: &str) -> bool {
    function.ends_with("iclike") || function.ends_with("icnlike")
}

/// Whether the result of a function of this name can depend on which characters are letters.
pub(in crate::plan) fn classifies_letters(function: &str) -> bool {
    changes_case(function)
        || is_ilike(function)
        || function.contains("regex")
        || function == "substring"
        || CITEXT_SEARCHES.contains(&function)
}

/// Whether a function's second argument is a pattern that takes the mark of its collation.
fn takes_pattern(function: &FunctionRef) -> bool {
    match (function.0.name, function.0.args) {
        // PostgreSQL 15 runs `substring(… SIMILAR … ESCAPE …)` under the default collation.
        ("substring", args) => args == [DataType::TEXT; 2],
        (name, [subject, _, ..]) if CITEXT_SEARCHES.contains(&name) => *subject == DataType::CITEXT,
        // The patterns of `ltree` are no regular expressions.
        _ if crate::functions::registry::needs_extension(function.0.oid) => false,
        (name, [_, _, ..]) => is_ilike(name) || name.contains("regex"),
        _ => false,
    }
}

fn for_pattern(function: &FunctionRef, collated: Collated) -> Result<Collated> {
    collated.for_use(if is_ilike(function.0.name) { "ILIKE" } else { "regular expression" })
}

fn text(value: &str) -> Expr {
    Expr::Const { value: Datum::text(value), ty: DataType::TEXT }
}

/// A pattern, or an array of patterns, with the mark of a locale.
pub(super) fn marked(pattern: Expr, locale: &str) -> Expr {
    Expr::Call { function: FunctionRef(&PATTERN_LOCALE), ty: pattern.ty(), args: vec![pattern, text(locale)] }
}

impl Pass<'_> {
    /// Has a call classify characters as its collation does.
    ///
    /// # Errors
    /// `42P22` if two collations apply.
    pub(super) fn classify_letters(&self, e: &mut Expr) -> Result<()> {
        match e {
            Expr::Call { function, args, .. } if changes_case(function.0.name) => self.change_case(function, args)?,
            Expr::Call { function, args, .. } => self.mark_pattern(function, args)?,
            Expr::AnyAll { left, array, function, .. } if takes_pattern(function) => {
                if let Some(locale) = self.locale_of_pattern(&for_pattern(function, self.of(left).or(self.of(array)))?) {
                    **array = marked((**array).clone(), &locale);
                }
            }
            Expr::Subquery { plan, kind: SubqueryKind::AnyAll { left, function, .. }, .. } if takes_pattern(function) => {
                let index = subquery_ref(plan);
                if let Some(locale) = self.locale_of_pattern(&for_pattern(function, self.of(left).or(self.of_first_output(index)))?) {
                    self.marked_subqueries.borrow_mut().insert(index, locale);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Under `C` and `POSIX`, only the letters of ASCII have a case. Under ICU, a letter can become several.
    fn change_case(&self, function: &mut FunctionRef, args: &mut Vec<Expr>) -> Result<()> {
        let collated = match &args[..] {
            [value] if is_text(value.ty()) => self.for_letters(self.of(value).for_use(&format!("{}() function", function.0.name))?),
            _ => return Ok(()),
        };
        if let Some(order) = &collated.order {
            args.extend([text(function.0.name), text(&order.locale)]);
            *function = FunctionRef(&ICU_CASE);
        } else if collated.is_c() {
            args.push(text(function.0.name));
            *function = FunctionRef(&ASCII_CASE);
        }
        Ok(())
    }

    pub(super) fn mark_pattern(&self, function: &FunctionRef, args: &mut [Expr]) -> Result<()> {
        if !takes_pattern(function) {
            return Ok(());
        }
        let collated = self.for_letters(for_pattern(function, self.of_all(&*args))?);
        if let (Some(locale), Some(pattern)) = (self.locale_of_pattern(&collated), args.get_mut(1)) {
            *pattern = marked(pattern.clone(), &locale);
        } else if is_ilike(function.0.name) && collated.order.is_some_and(|order| is_turkic(&order.locale)) {
            for arg in args.iter_mut().filter(|arg| is_text(arg.ty())) {
                *arg = Expr::Call { function: FunctionRef(&TURKIC), args: vec![arg.clone(), text("lower")], ty: DataType::TEXT };
            }
        }
        Ok(())
    }

    /// Replaces the default collation by one that has the database's `LC_CTYPE`, which need not be the language of its order.
    fn for_letters(&self, collated: Collated) -> Collated {
        match locale::of(self.cx.catalog, self.cx.database).filter(|_| collated.name.is_none()) {
            Some(locale) if locale.has_ascii_letters() => self.named("C", false),
            Some(locale) if locale.icu.is_none() => Collated::default(),
            _ => collated,
        }
    }

    /// The name to mark a pattern with; `None` if it gets no mark.
    fn locale_of_pattern(&self, collated: &Collated) -> Option<String> {
        let collated = self.for_letters(collated.clone());
        match &collated.order {
            Some(order) => Some(order.locale.clone()),
            None => collated.is_c().then(|| PatternLocale::ASCII_NAME.to_owned()),
        }
    }
}
