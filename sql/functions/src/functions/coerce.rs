//! What the overload rules need to know of types: category, preferred types, implicit casts, polymorphism.
//!
//! The tables themselves (categories, preferred types, `pg_cast`) are `types`'; here is how they decide which function is meant.

use std::cell::RefCell;

use crate::error::{Result, SqlError, SqlState};
use crate::types::{CastContext, DataType, find_cast};

/// `anycompatiblenonarray`
pub(crate) const ANYCOMPATIBLENONARRAY: DataType = DataType(5079);

pub(super) fn category(t: DataType) -> char {
    t.category()
}

pub(super) fn is_preferred(t: DataType) -> bool {
    t.preferred()
}

pub(super) fn element_of(t: DataType) -> Option<DataType> {
    t.element()
}

pub(super) fn array_of(t: DataType) -> Option<DataType> {
    t.array_type()
}

pub(super) fn type_name(t: DataType) -> String {
    t.name()
}

/// Whether a type is a polymorphic pseudo-type.
pub fn is_polymorphic(t: DataType) -> bool {
    matches!(
        t,
        DataType::ANYELEMENT
            | DataType::ANYARRAY
            | DataType::ANYNONARRAY
            | DataType::ANYENUM
            | DataType::ANYRANGE
            | DataType::ANYMULTIRANGE
            | DataType::ANYCOMPATIBLE
            | DataType::ANYCOMPATIBLEARRAY
            | ANYCOMPATIBLENONARRAY
            | DataType::ANYCOMPATIBLERANGE
            | DataType::ANYCOMPATIBLEMULTIRANGE
    )
}

thread_local! {
    /// The implicit casts of users that the expression which is being bound may apply: source and target.
    static USER_CASTS: RefCell<Vec<(DataType, DataType)>> = const { RefCell::new(Vec::new()) };
}

/// Does `work` while the overload rules know these implicit casts beside the built-in ones. Only the binder can apply them.
pub fn with_user_casts<T>(casts: Vec<(DataType, DataType)>, work: impl FnOnce() -> T) -> T {
    struct Restore(Vec<(DataType, DataType)>);
    impl Drop for Restore {
        fn drop(&mut self) {
            USER_CASTS.set(std::mem::take(&mut self.0));
        }
    }
    let _outer = Restore(USER_CASTS.replace(casts));
    work()
}

/// Whether [`with_user_casts`] has declared any.
pub fn has_user_casts() -> bool {
    USER_CASTS.with_borrow(|casts| !casts.is_empty())
}

fn is_user_cast(from: DataType, to: DataType) -> bool {
    let has = |pair: (DataType, DataType)| USER_CASTS.with_borrow(|casts| casts.contains(&(pair.0.base(), pair.1.base())));
    has_user_casts() && (has((from, to)) || from.base().element().zip(to.element()).is_some_and(has))
}

/// Whether PostgreSQL converts silently in any expression.
pub(crate) fn implicit_cast(from: DataType, to: DataType) -> bool {
    // The vector types are arrays without element-wise casts into them.
    if matches!(to, DataType::INT2VECTOR | DataType::OIDVECTOR) {
        return from == to || from == DataType::UNKNOWN;
    }
    from == to
        || to == DataType::ANY
        || from == DataType::UNKNOWN
        || find_cast(from, to, CastContext::Implicit).is_some()
        || is_user_cast(from, to)
}

/// Whether a list of arguments can be passed to a list of parameters, polymorphic ones included.
pub fn can_coerce(inputs: &[DataType], targets: &[DataType]) -> bool {
    let generic = targets.iter().any(|t| is_polymorphic(*t));
    inputs.iter().zip(targets).all(|(i, t)| is_polymorphic(*t) || implicit_cast(*i, *t))
        && (!generic || solve_polymorphic(inputs, targets, DataType::VOID).is_ok())
}

/// The range type that polymorphic arguments agree on.
#[derive(Default)]
struct Ranges(Option<DataType>);

impl Ranges {
    /// An argument declared `anyrange` or `anymultirange`.
    fn see(&mut self, given: DataType, declared: DataType) -> Result<()> {
        let mismatch = |m: String| Err(SqlError::new(SqlState::DATATYPE_MISMATCH, m));
        if given == DataType::UNKNOWN {
            return Ok(());
        }
        let of_multirange = matches!(declared, DataType::ANYMULTIRANGE | DataType::ANYCOMPATIBLEMULTIRANGE);
        let found = if of_multirange { given.range_of() } else { Some(given).filter(|t| t.is_range()) };
        let (declared, what) = (type_name(declared), if of_multirange { "multirange" } else { "range" });
        let Some(range) = found else {
            return mismatch(format!("argument declared {declared} is not a {what} type but type {}", type_name(given)));
        };
        match self.0 {
            Some(known) if known != range => mismatch(format!("arguments declared \"{declared}\" are not all alike")),
            _ => {
                self.0 = Some(range);
                Ok(())
            }
        }
    }
    /// The range type and that of its bounds.
    fn found(&self) -> Result<Option<(DataType, DataType)>> {
        let Some(range) = self.0 else { return Ok(None) };
        let subtype = range.range_subtype();
        let missing = || SqlError::new(SqlState::UNDEFINED_OBJECT, format!("type {} is not a range type", type_name(range)));
        Ok(Some((range, subtype.ok_or_else(missing)?)))
    }
    /// What `anyrange` or `anymultirange` is.
    fn concrete(&self, declared: DataType) -> Result<DataType> {
        let range =
            self.0.filter(|_| matches!(declared, DataType::ANYRANGE | DataType::ANYCOMPATIBLERANGE)).or_else(|| self.0?.multirange_of());
        range.ok_or_else(|| {
            let message = "could not determine polymorphic type because input has type unknown";
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })
    }
}

/// Replaces polymorphic parameter and result types by concrete ones.
///
/// # Errors
/// `42804` when the arguments contradict each other or leave a type undetermined.
pub fn solve_polymorphic(inputs: &[DataType], targets: &[DataType], result: DataType) -> Result<(Vec<DataType>, DataType)> {
    let mismatch = |m: String| SqlError::new(SqlState::DATATYPE_MISMATCH, m);
    let mut element: Option<DataType> = None;
    let mut array: Option<DataType> = None;
    let (mut ranges, mut compatible_ranges) = (Ranges::default(), Ranges::default());
    let mut nonarray = false;
    let mut saw_any = false;
    let mut compatible: Vec<DataType> = Vec::new();
    let mut saw_compatible = false;
    for (&i, &t) in inputs.iter().zip(targets) {
        match t {
            DataType::ANYRANGE | DataType::ANYMULTIRANGE => {
                saw_any = true;
                ranges.see(i, t)?;
            }
            DataType::ANYELEMENT | DataType::ANYNONARRAY | DataType::ANYENUM => {
                saw_any = true;
                nonarray |= t == DataType::ANYNONARRAY;
                if i == DataType::UNKNOWN {
                    continue;
                }
                if t == DataType::ANYENUM && !i.is_enum() {
                    return Err(mismatch(format!("type matched to anyenum is not an enum type: {}", type_name(i))));
                }
                match element {
                    Some(e) if e != i => {
                        return Err(mismatch("arguments declared \"anyelement\" are not all alike".into()).detail(format!(
                            "{} versus {}",
                            type_name(e),
                            type_name(i)
                        )));
                    }
                    _ => element = Some(i),
                }
            }
            DataType::ANYARRAY => {
                saw_any = true;
                if i == DataType::UNKNOWN {
                    continue;
                }
                match array {
                    Some(a) if a != i => {
                        return Err(mismatch("arguments declared \"anyarray\" are not all alike".into()).detail(format!(
                            "{} versus {}",
                            type_name(a),
                            type_name(i)
                        )));
                    }
                    _ => array = Some(i),
                }
            }
            DataType::ANYCOMPATIBLE | ANYCOMPATIBLENONARRAY => {
                saw_compatible = true;
                if t == ANYCOMPATIBLENONARRAY && element_of(i).is_some() {
                    return Err(mismatch("type matched to anycompatiblenonarray is an array type".to_owned() + ": " + &type_name(i)));
                }
                // An untyped argument takes the type of the others, a domain too.
                compatible.extend(Some(i).filter(|i| *i != DataType::UNKNOWN));
            }
            DataType::ANYCOMPATIBLERANGE | DataType::ANYCOMPATIBLEMULTIRANGE => {
                saw_compatible = true;
                compatible_ranges.see(i, t)?;
                compatible.extend(compatible_ranges.found()?.map(|(_, subtype)| subtype));
            }
            DataType::ANYCOMPATIBLEARRAY => {
                saw_compatible = true;
                if i != DataType::UNKNOWN {
                    compatible.push(element_of(i).ok_or_else(|| {
                        mismatch(format!("argument declared anycompatiblearray is not an array but type {}", type_name(i)))
                    })?);
                }
            }
            _ => {}
        }
    }
    if let Some(a) = array {
        let e = element_of(a).ok_or_else(|| mismatch(format!("argument declared anyarray is not an array but type {}", type_name(a))))?;
        match element {
            Some(x) if x != e => {
                return Err(mismatch("argument declared anyarray is not consistent with argument declared anyelement".into())
                    .detail(format!("{} versus {}", type_name(a), type_name(x))));
            }
            _ => element = Some(e),
        }
    }
    if let Some((range, subtype)) = ranges.found()? {
        match element {
            Some(x) if x != subtype => {
                return Err(mismatch("argument declared anyrange is not consistent with argument declared anyelement".into())
                    .detail(format!("{} versus {}", type_name(range), type_name(x))));
            }
            _ => element = Some(subtype),
        }
    }
    if saw_any && element.is_none() {
        return Err(mismatch("could not determine polymorphic type because input has type unknown".into()));
    }
    if nonarray && element.is_some_and(|e| element_of(e).is_some()) {
        return Err(mismatch(format!("type matched to anynonarray is an array type: {}", type_name(element.unwrap_or(DataType::UNKNOWN)))));
    }
    let common = if saw_compatible { Some(select_common_type(&compatible, "function arguments")?) } else { None };
    if let (Some((range, _)), Some(common)) = (compatible_ranges.found()?.filter(|found| Some(found.1) != common), common) {
        return Err(mismatch(format!(
            "anycompatiblerange type {} does not match anycompatible type {}",
            type_name(range),
            type_name(common)
        )));
    }
    let find_array = |e: DataType| {
        array_of(e)
            .ok_or_else(|| SqlError::new(SqlState::UNDEFINED_OBJECT, format!("could not find array type for data type {}", type_name(e))))
    };
    let concrete = |t: DataType, own: Option<DataType>| -> Result<DataType> {
        Ok(match (t, element, common) {
            (DataType::ANYELEMENT | DataType::ANYNONARRAY | DataType::ANYENUM, Some(e), _) => e,
            (DataType::ANYRANGE | DataType::ANYMULTIRANGE, _, _) => ranges.concrete(t)?,
            (DataType::ANYCOMPATIBLERANGE | DataType::ANYCOMPATIBLEMULTIRANGE, _, _) => compatible_ranges.concrete(t)?,
            (DataType::ANYARRAY, Some(e), _) => match own.filter(|o| *o != DataType::UNKNOWN).or(array) {
                Some(a) => a,
                None => find_array(e)?,
            },
            (DataType::ANYCOMPATIBLE | ANYCOMPATIBLENONARRAY, _, Some(c)) => c,
            (DataType::ANYCOMPATIBLEARRAY, _, Some(c)) => find_array(c)?,
            (t, _, _) => t,
        })
    };
    let args = inputs.iter().zip(targets).map(|(i, t)| concrete(*t, Some(*i))).collect::<Result<Vec<_>>>()?;
    for ((i, a), t) in inputs.iter().zip(&args).zip(targets) {
        if is_polymorphic(*t) && !implicit_cast(*i, *a) {
            return Err(mismatch(format!("argument of type {} cannot be converted to {}", type_name(*i), type_name(*a))));
        }
    }
    let returns = concrete(result, None)?;
    Ok((args, returns))
}

/// The type that UNION columns, CASE arms, COALESCE arguments, VALUES columns or ARRAY elements get. `context` is the
/// construct's name in the error, e.g. `CASE`. All-unknown gives `text`.
///
/// # Errors
/// `42804` when the types are of different categories.
pub fn select_common_type(types: &[DataType], context: &str) -> Result<DataType> {
    if types.iter().any(|t| t.is_domain()) {
        // A domain is meant only where there is nothing else.
        return match types.iter().all(|t| *t == types[0]) {
            true => Ok(types[0]),
            false => select_common_type(&types.iter().map(|t| t.base()).collect::<Vec<_>>(), context),
        };
    }
    let mut best = DataType::UNKNOWN;
    for &t in types {
        if t == DataType::UNKNOWN || t == best {
            continue;
        }
        if best == DataType::UNKNOWN {
            best = t;
        } else if category(t) != category(best) {
            return Err(SqlError::new(
                SqlState::DATATYPE_MISMATCH,
                format!("{context} types {} and {} cannot be matched", type_name(best), type_name(t)),
            ));
        } else if !is_preferred(best) && implicit_cast(best, t) && !implicit_cast(t, best) {
            best = t;
        }
    }
    if best == DataType::UNKNOWN {
        return Ok(DataType::TEXT);
    }
    for &t in types {
        if !implicit_cast(t, best) {
            return Err(SqlError::new(
                SqlState::CANNOT_COERCE,
                format!("{context} could not convert type {} to {}", type_name(t), type_name(best)),
            ));
        }
    }
    Ok(best)
}
