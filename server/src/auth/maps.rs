//! `pg_ident.conf`: which users a certificate's name may log in as.

use std::collections::BTreeSet;
use std::path::Path;

use meridian_sql::system_catalog::login_rules::UserMapping;
use regex::Regex;

use super::fields::{Line, Value, lines};
use super::rules::{check_user, has_user};

/// A line: in this map, the holder of a certificate with this name may log in as this user.
#[derive(Clone, Debug)]
pub(crate) struct Mapping {
    line: usize,
    map: String,
    name: Name,
    user: Value,
}

#[derive(Clone, Debug)]
enum Name {
    Exactly(String),
    /// `/…`; what its first group matches can be named `\1` in the user.
    Like(Regex),
}

/// The mappings of a file, and the lines that are none.
pub(crate) fn read(text: &str, dir: &Path) -> Vec<(usize, Result<Mapping, String>)> {
    lines(text, dir).into_iter().map(|line| (line.number, mapping(line))).collect()
}

fn mapping(line: Line) -> Result<Mapping, String> {
    let mut fields = line.fields?.into_iter();
    let mut next = || -> Result<Value, String> {
        let mut values = fields.next().ok_or("missing entry at end of line")?.into_iter();
        match (values.next(), values.next()) {
            (Some(value), None) => Ok(value),
            (None, _) => Err("missing entry at end of line".to_owned()),
            _ => Err("multiple values in ident field".to_owned()),
        }
    };
    let (map, name, user) = (next()?.text, next()?, next()?);
    if let Some(extra) = fields.flatten().next() {
        return Err(format!("unexpected \"{}\" after the user name", extra.text));
    }
    check_user(&user)?;
    let name = match name.text.strip_prefix('/').filter(|_| !name.quoted) {
        Some(pattern) => Name::Like(Regex::new(pattern).map_err(|error| format!("invalid regular expression \"{pattern}\": {error}"))?),
        None => Name::Exactly(name.text),
    };
    Ok(Mapping { line: line.number, map, name, user })
}

/// Whether the holder of a certificate with this name may log in as `user`, who is a member of `roles`.
pub(crate) fn allow(mappings: &[Mapping], map: &str, name: &str, user: &str, roles: &BTreeSet<String>) -> bool {
    mappings.iter().filter(|mapping| mapping.map == map).any(|mapping| {
        let is_user = || has_user(std::slice::from_ref(&mapping.user), user, roles);
        match &mapping.name {
            Name::Exactly(exactly) => exactly == name && is_user(),
            Name::Like(pattern) => pattern.captures(name).is_some_and(|found| match found.get(1) {
                // Text from a certificate is compared as it is: never as a keyword, a role or a pattern.
                Some(part) if mapping.user.text.contains("\\1") => mapping.user.text.replacen("\\1", part.as_str(), 1) == user,
                _ => is_user(),
            }),
        }
    })
}

impl Mapping {
    /// As `pg_ident_file_mappings` shows it.
    pub fn shown(&self) -> UserMapping {
        let name = match &self.name {
            Name::Exactly(name) => name.clone(),
            Name::Like(pattern) => format!("/{pattern}"),
        };
        UserMapping {
            line: i32::try_from(self.line).unwrap_or(i32::MAX),
            map: Some(self.map.clone()),
            system_name: Some(name),
            user: Some(self.user.text.clone()),
            error: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_in_certificates_become_users() {
        let text = "admins alice root\nadmins bob +staff\nmail \"/x\" y\nmail /^(.*)@example\\.com$ \\1\nadmins eve /^ro_\n";
        let mappings: Vec<_> = read(text, Path::new("/nowhere")).into_iter().map(|(_, mapping)| mapping.unwrap()).collect();
        let may = |map: &str, name: &str, user: &str| {
            let mut roles = BTreeSet::from([user.to_owned()]);
            roles.extend((user == "app").then(|| "staff".to_owned()));
            allow(&mappings, map, name, user, &roles)
        };
        assert!(may("admins", "alice", "root") && !may("admins", "alice", "app") && !may("mail", "alice", "root"));
        assert!(may("admins", "bob", "app") && !may("admins", "bob", "root"));
        assert!(
            may("mail", "carol@example.com", "carol")
                && !may("mail", "carol@example.com", "dave")
                && !may("mail", "carol@other.com", "carol")
        );
        assert!(may("mail", "all@example.com", "all") && !may("mail", "all@example.com", "root"), "a name is no word of the file");
        assert!(may("admins", "eve", "ro_shop") && !may("admins", "eve", "root"));
        assert!(!may("mail", "/.@example.com", "root"), "a name is no pattern");
        for (line, why) in [
            ("m a", "missing entry at end of line"),
            ("m a b c", "unexpected \"c\""),
            ("m a /(", "invalid regular"),
            ("m a,b c", "multiple values in ident field"),
            ("m /( c", "invalid regular"),
        ] {
            assert!(read(line, Path::new("/nowhere"))[0].1.as_ref().is_err_and(|error| error.starts_with(why)), "{line}");
        }
    }
}
