//! Access control lists: who was given what by whom.
//!
//! How GRANT and REVOKE change a list, and who holds what by it, depends on roles in roles: that is `rights::acl`.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};

use super::ROOT_ROLE_OID;
use super::privilege::{ObjectKind, Privileges};
use crate::error::{Result, SqlError, SqlState};
use crate::types::Oid;

/// Everybody, in the place of a role.
pub const PUBLIC: Oid = 0;

/// What one role has given another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AclItem {
    /// The role that has the privileges.
    pub grantee: Oid,
    /// The role that granted them.
    pub grantor: Oid,
    /// What he may do.
    pub held: Privileges,
    /// What he may pass on.
    pub grantable: Privileges,
}

/// What is said of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Grants {
    /// Nothing, since the object is older than privileges: everybody may do everything with it.
    #[default]
    Everybody,
    /// Nothing: what is PostgreSQL's default for the kind of object.
    Standard,
    /// This.
    Listed(Vec<AclItem>),
}

/// What new objects of a role begin with (`ALTER DEFAULT PRIVILEGES`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DefaultGrants {
    /// OID of its row in `pg_default_acl`.
    pub id: Oid,
    /// The role for whose new objects the defaults hold.
    pub role: Oid,
    /// Objects in this schema: added to what holds elsewhere. `None`: everywhere, instead of PostgreSQL's default.
    pub schema: Option<Oid>,
    /// Which objects.
    pub kind: ObjectKind,
    /// What is granted.
    pub items: Vec<AclItem>,
}

impl Grants {
    /// The list that holds for an object.
    pub fn items(&self, kind: ObjectKind, owner: Oid) -> Cow<'_, [AclItem]> {
        match self {
            Grants::Everybody => Cow::Owned(of_everybody(kind, owner)),
            Grants::Standard => Cow::Owned(standard(kind, owner)),
            Grants::Listed(items) => Cow::Borrowed(items),
        }
    }

    /// The list as the catalog shows it: NULL where nothing was said.
    pub fn shown(&self, kind: ObjectKind, owner: Oid) -> Option<Cow<'_, [AclItem]>> {
        (*self != Grants::Standard).then(|| self.items(kind, owner))
    }

    /// After the object has got another owner.
    pub fn with_owner(&self, old: Oid, new: Oid) -> Grants {
        match self {
            Grants::Listed(items) => Grants::Listed(with_new_owner(items, old, new)),
            unsaid => unsaid.clone(),
        }
    }
}

/// PostgreSQL's default for the kind of object (`acldefault`).
pub fn standard(kind: ObjectKind, owner: Oid) -> Vec<AclItem> {
    list(kind.of_everybody(), of_owner(kind), owner)
}

/// What objects have that are older than privileges: `GRANT ALL … TO PUBLIC`.
fn of_everybody(kind: ObjectKind, owner: Oid) -> Vec<AclItem> {
    let mut items = list(kind.all(), of_owner(kind), owner);
    // As GRANT would have added it.
    items.reverse();
    items
}

fn of_owner(kind: ObjectKind) -> Privileges {
    kind.of_owner() | (kind.all_of_any_release() & Privileges::MAINTAIN).of_release()
}

fn list(everybody: Privileges, own: Privileges, owner: Oid) -> Vec<AclItem> {
    let item = |grantee, held| AclItem { grantee, grantor: owner, held, grantable: Privileges::NONE };
    [item(PUBLIC, everybody), item(owner, own)].into_iter().filter(|item| !item.held.is_empty()).collect()
}

/// A list after the object has got another owner.
pub fn with_new_owner(items: &[AclItem], old: Oid, new: Oid) -> Vec<AclItem> {
    let follow = |role: Oid| if role == old { new } else { role };
    let mut out: Vec<AclItem> = vec![];
    for item in items {
        let item = AclItem { grantee: follow(item.grantee), grantor: follow(item.grantor), ..*item };
        // The new owner may have had something of his own.
        match out.iter_mut().find(|other| (other.grantee, other.grantor) == (item.grantee, item.grantor)) {
            Some(other) => {
                other.held |= item.held;
                other.grantable |= item.grantable;
            }
            None => out.push(item),
        }
    }
    out
}

/// What a new object begins with: `None` where that is PostgreSQL's default.
pub fn for_new(defaults: &[DefaultGrants], kind: ObjectKind, owner: Oid, schema: Oid) -> Option<Vec<AclItem>> {
    let said = |schema: Option<Oid>| defaults.iter().find(|d| (d.role, d.schema, d.kind) == (owner, schema, kind)).map(|d| &d.items);
    let (everywhere, here) = (said(None), said(Some(schema)));
    if everywhere.is_none() && here.is_none() {
        return None;
    }
    let normal = standard(kind, owner);
    let mut items = everywhere.cloned().unwrap_or_else(|| normal.clone());
    for item in here.into_iter().flatten() {
        match items.iter_mut().find(|other| (other.grantee, other.grantor) == (item.grantee, item.grantor)) {
            Some(other) => {
                other.held |= item.held;
                other.grantable |= item.grantable;
            }
            None => items.push(*item),
        }
    }
    (!same(&items, &normal)).then_some(items)
}

/// Whether two lists say the same, in whatever order.
pub fn same(a: &[AclItem], b: &[AclItem]) -> bool {
    let sorted = |items: &[AclItem]| {
        let mut items = items.to_vec();
        items.sort_unstable();
        items
    };
    sorted(a) == sorted(b)
}

/// The roles that a list names.
pub fn named_in(items: &[AclItem]) -> impl Iterator<Item = Oid> {
    items.iter().flat_map(|item| [item.grantee, item.grantor]).filter(|role| *role != PUBLIC)
}

/// A name as an item has it: quoted unless it is made of letters, digits and underscores.
fn quoted(name: &str) -> String {
    let plain = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    if plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

impl AclItem {
    /// `reader=r*w/owner`
    pub fn text(&self, name: &dyn Fn(Oid) -> Option<String>) -> String {
        let role = |oid: Oid| name(oid).map_or_else(|| oid.to_string(), |name| quoted(&name));
        let who = if self.grantee == PUBLIC { String::new() } else { role(self.grantee) };
        let mut out = format!("{who}=");
        for one in (self.held | self.grantable).each() {
            if self.held.has(one) {
                out.push(one.letter());
            }
            if self.grantable.has(one) {
                out.push('*');
            }
        }
        out.push('/');
        out.push_str(&role(self.grantor));
        out
    }

    /// Reads it again. `role` finds roles by name.
    ///
    /// # Errors
    /// `22P02`, or what `role` says of a name.
    pub fn parse(text: &str, role: &dyn Fn(&str) -> Result<Oid>) -> Result<AclItem> {
        let damaged = |message: String| SqlError::new(SqlState::INVALID_TEXT_REPRESENTATION, message);
        let (mut who, mut rest) = name(text);
        if !rest.starts_with('=') {
            if who != "group" && who != "user" {
                return Err(damaged(format!("unrecognized key word: \"{who}\"")).hint("ACL key word must be \"group\" or \"user\"."));
            }
            (who, rest) = name(rest);
            if who.is_empty() {
                return Err(damaged("missing name".into()).hint("A name must follow the \"group\" or \"user\" key word."));
            }
        }
        let Some(mut letters) = rest.strip_prefix('=') else { return Err(damaged("missing \"=\" sign".into())) };
        let mut item = AclItem { grantee: PUBLIC, grantor: ROOT_ROLE_OID, held: Privileges::NONE, grantable: Privileges::NONE };
        let mut last = Privileges::NONE;
        while let Some(letter) = letters.chars().next().filter(|c| c.is_ascii_alphabetic() || *c == '*') {
            letters = &letters[1..];
            last = match letter {
                '*' => {
                    item.grantable |= last;
                    last
                }
                // A privilege of old, which means nothing.
                'R' => Privileges::NONE,
                letter => Privileges::by_letter(letter).ok_or_else(|| {
                    let letters: String = (!Privileges::NONE).each().map(Privileges::letter).collect();
                    damaged(format!("invalid mode character: must be one of \"{letters}\""))
                })?,
            };
            item.held |= last;
        }
        if !who.is_empty() {
            item.grantee = role(&who)?;
        }
        if let Some(grantor) = letters.strip_prefix('/') {
            let (grantor, end) = name(grantor);
            if grantor.is_empty() {
                return Err(damaged("a name must follow the \"/\" sign".into()));
            }
            item.grantor = role(&grantor)?;
            letters = end;
        }
        if letters.trim().is_empty() { Ok(item) } else { Err(damaged("extra garbage at the end of the ACL specification".into())) }
    }
}

/// The name that a text begins with, and what follows it.
fn name(text: &str) -> (String, &str) {
    let text = text.trim_start();
    let (mut out, mut quoted, mut chars) = (String::new(), false, text.char_indices().peekable());
    let end = loop {
        match chars.next() {
            None => break text.len(),
            Some((_, '"')) => {
                if quoted && chars.peek().is_some_and(|(_, next)| *next == '"') {
                    chars.next();
                    out.push('"');
                } else {
                    quoted = !quoted;
                }
            }
            Some((_, c)) if quoted || c.is_alphanumeric() || c == '_' => out.push(c),
            Some((at, _)) => break at,
        }
    };
    (out, text[end..].trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: Oid = 10;
    const TABLE: ObjectKind = ObjectKind::Table;

    fn shown(items: &[AclItem]) -> String {
        items.iter().map(|item| item.text(&|oid| Some(format!("r{oid}")))).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn lists_print_as_postgresql_prints_them() {
        assert_eq!(shown(&standard(TABLE, OWNER)), "r10=arwdDxt/r10");
        assert_eq!(shown(&standard(ObjectKind::Database, OWNER)), "=Tc/r10 r10=CTc/r10");
        assert_eq!(shown(&Grants::Everybody.items(TABLE, OWNER)), "r10=arwdDxt/r10 =arwdDxt/r10");
        assert!(Grants::Standard.shown(TABLE, OWNER).is_none());
        let item = AclItem { grantee: 7, grantor: 8, held: Privileges::SELECT | Privileges::UPDATE, grantable: Privileges::SELECT };
        let name = |oid: Oid| Some(if oid == 7 { "a \"b\"".to_owned() } else { "C_1".to_owned() });
        assert_eq!(item.text(&name), "\"a \"\"b\"\"\"=r*w/C_1");
        let find = |name: &str| Ok(if name == "C_1" { 8 } else { 7 });
        assert_eq!(AclItem::parse(&item.text(&name), &find).unwrap(), item);
        assert!(AclItem::parse("x=q/y", &find).is_err() && AclItem::parse("x", &find).is_err() && AclItem::parse("x=r/", &find).is_err());
    }

    #[test]
    fn new_objects_begin_with_what_was_said_of_them() {
        let item = |grantee, held| AclItem { grantee, grantor: OWNER, held, grantable: Privileges::NONE };
        let default = |schema, items| DefaultGrants { id: 1, role: OWNER, schema, kind: TABLE, items };
        let here = default(Some(2200), vec![item(3, Privileges::SELECT)]);
        assert_eq!(for_new(&[], TABLE, OWNER, 2200), None);
        assert_eq!(for_new(std::slice::from_ref(&here), TABLE, OWNER, 2201), None);
        assert_eq!(shown(&for_new(std::slice::from_ref(&here), TABLE, OWNER, 2200).unwrap()), "r10=arwdDxt/r10 r3=r/r10");
        let everywhere = default(None, vec![item(PUBLIC, Privileges::INSERT)]);
        assert_eq!(shown(&for_new(&[here, everywhere], TABLE, OWNER, 2200).unwrap()), "=a/r10 r3=r/r10");
    }
}
