//! Access control lists as `aclitem[]`: `reader=r*w/owner`.

use crate::error::{Result, SqlError, SqlState};
use crate::functions::EvalContext;
use crate::functions::args::{Entry, array, err, one_dimension, s, text, txt};
use crate::functions::sets::{Emit, set};
use crate::privileges::acl::{self, AclItem, PUBLIC};
use crate::privileges::{ObjectKind, Privileges};
use crate::types::{DataType, Datum, Oid};

fn written(cx: &EvalContext<'_>, item: &AclItem) -> Datum {
    txt(item.text(&|role| cx.catalog.role_name(role)))
}

fn parsed(cx: &EvalContext<'_>, item: &Datum) -> Result<AclItem> {
    let role = |name: &str| match cx.catalog.role_oid(name) {
        Some(role) => Ok(role),
        None => err(SqlState::UNDEFINED_OBJECT, format!("role \"{name}\" does not exist")),
    };
    AclItem::parse(text(item)?, &role)
}

fn acldefault(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let (Datum::Char(letter), Some(owner)) = (&x[0], x[1].as_oid()) else { return Err(SqlError::internal("acldefault of something else")) };
    let Some(kind) = ObjectKind::by_letter(*letter) else {
        return err(SqlState::INTERNAL_ERROR, format!("unrecognized object type abbreviation: {}", char::from(*letter)));
    };
    let items = acl::standard(kind, owner);
    Ok(one_dimension(DataType::ACLITEM, items.iter().map(|item| written(cx, item)).collect()))
}

/// `(grantee, grantor, 'SELECT', grantable)`
fn makeaclitem(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let role = |at: usize| -> Oid { x[at].as_oid().unwrap_or(PUBLIC) };
    let word = text(&x[2])?;
    let Some(held) = Privileges::by_name(word) else {
        return err(SqlState::INVALID_PARAMETER_VALUE, format!("unrecognized privilege type: \"{word}\""));
    };
    let grantable = if matches!(x[3], Datum::Bool(true)) { held } else { Privileges::NONE };
    Ok(written(cx, &AclItem { grantee: role(0), grantor: role(1), held, grantable }))
}

/// Whether one item of a list gives all that another does.
fn aclcontains(cx: &mut EvalContext<'_>, x: &[Datum]) -> Result<Datum> {
    let wanted = parsed(cx, &x[1])?;
    for item in &array(&x[0])?.elements {
        let item = parsed(cx, item)?;
        let same = (item.grantee, item.grantor) == (wanted.grantee, wanted.grantor);
        if same && item.held.has(wanted.held) && item.grantable.has(wanted.grantable) {
            return Ok(Datum::Bool(true));
        }
    }
    Ok(Datum::Bool(false))
}

/// Grantor, grantee, privilege and whether it may be passed on, of each privilege of each item.
fn aclexplode(cx: &mut EvalContext<'_>, x: &[Datum], emit: &mut Emit<'_>) -> Result<()> {
    for item in &array(&x[0])?.elements {
        let item = parsed(cx, item)?;
        for one in item.held.each() {
            emit(vec![Datum::Oid(item.grantor), Datum::Oid(item.grantee), txt(one.name()), Datum::Bool(item.grantable.has(one))])?;
        }
    }
    Ok(())
}

/// `{a=1,b}` as rows.
fn options(_: &mut EvalContext<'_>, x: &[Datum], emit: &mut Emit<'_>) -> Result<()> {
    for option in &array(&x[0])?.elements {
        let Some(option) = option.as_str() else {
            return err(SqlState::NULL_VALUE_NOT_ALLOWED, "null array element not allowed in this context");
        };
        let (name, value) = option.split_once('=').map_or((option, Datum::Null), |(name, value)| (name, txt(value)));
        emit(vec![txt(name), value])?;
    }
    Ok(())
}

/// The functions.
pub(in crate::functions) const ENTRIES: &[Entry] = &[
    s("acldefault_sql", acldefault),
    s("makeaclitem", makeaclitem),
    s("aclitemin", |cx, x| Ok(written(cx, &parsed(cx, &x[0])?))),
    s("aclcontains", aclcontains),
    s("aclitem_eq", |cx, x| Ok(Datum::Bool(parsed(cx, &x[0])? == parsed(cx, &x[1])?))),
    set("aclexplode", aclexplode),
    set("pg_options_to_table", options),
];
