//! `pg_hba.conf`: from lines to rules, and to the one that a client falls under.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use meridian_sql::system_catalog::login_rules::LoginRule;

use super::fields::{Field, Line, Value, lines};

/// By which connections a rule is met. Local sockets and GSSAPI do not exist here, so what is about them concerns nobody.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connections {
    Local,
    Host,
    HostSsl,
    HostNoSsl,
    HostGss,
    HostNoGss,
}

/// What a client has to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Method {
    Trust,
    Reject,
    Password,
    Md5,
    Certificate,
    Token,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Address {
    All,
    /// The machine that the node runs on.
    SameHost,
    /// An address and its mask.
    Range(IpAddr, IpAddr),
}

/// The certificate that is wanted beside the method.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Wanted {
    #[default]
    Nothing,
    /// A certificate of the authority.
    Valid,
    /// And for the user.
    OfUser,
}

/// A rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rule {
    /// Its line, from 1.
    pub line: usize,
    connections: (Connections, &'static str),
    databases: Field,
    users: Field,
    address: Option<Address>,
    /// The method, and how the file calls it.
    pub method: (Method, &'static str),
    /// The map from names in certificates to users.
    pub map: Option<String>,
    /// The certificate that is wanted.
    pub certificate: Wanted,
}

/// A client that wants to log in, and its connection.
#[derive(Clone, Debug)]
pub(crate) struct LoginAttempt<'a> {
    pub user: &'a str,
    pub database: &'a str,
    /// Where he is, and where he has come to.
    pub from: IpAddr,
    pub to: IpAddr,
    pub encrypted: bool,
    /// The roles that the user is, by name.
    pub roles: &'a BTreeSet<String>,
}

/// The rules of a file, and the lines that are none.
pub(crate) fn read(text: &str, dir: &Path, insecure: bool) -> Vec<(usize, Result<Rule, String>)> {
    lines(text, dir).into_iter().map(|line| (line.number, rule(line, insecure))).collect()
}

/// The first rule that concerns the attempt. A rule whose pattern cannot be decided ends the search with no rule: it might have rejected the attempt.
pub(crate) fn find<'a>(rules: &'a [Rule], attempt: &LoginAttempt<'_>) -> Option<&'a Rule> {
    for rule in rules {
        match rule.concerns(attempt) {
            Ok(true) => return Some(rule),
            Ok(false) => {}
            Err(why) => {
                tracing::warn!(line = rule.line, why, "a pattern in pg_hba.conf could not be matched: the client is refused");
                return None;
            }
        }
    }
    None
}

fn rule(line: Line, insecure: bool) -> Result<Rule, String> {
    let mut fields = line.fields?.into_iter();
    let connections = connections(&one(fields.next(), "connection type")?)?;
    let databases = fields.next().ok_or("end-of-line before database specification")?;
    let users = fields.next().ok_or("end-of-line before role specification")?;
    databases.iter().try_for_each(Value::check_pattern)?;
    users.iter().try_for_each(check_user)?;
    let address = match connections.0 {
        Connections::Local => None,
        _ => Some(address(&mut fields)?),
    };
    let method = method(&one(Some(fields.next().ok_or("end-of-line before authentication method")?), "authentication type")?.text)?;
    if method.0 == Method::Trust && !insecure {
        return Err("authentication method \"trust\" works only on a node with --insecure".into());
    }
    if method.0 == Method::Certificate && connections.0 != Connections::HostSsl {
        return Err("cert authentication is only supported on hostssl connections".into());
    }
    if method.0 == Method::Token && connections.0 != Connections::HostSsl && !insecure {
        return Err("jwt authentication is only supported on hostssl connections".into());
    }
    let mut rule = Rule { line: line.number, connections, databases, users, address, method, map: None, certificate: Wanted::Nothing };
    if method.0 == Method::Certificate {
        rule.certificate = Wanted::OfUser;
    }
    fields.flatten().try_for_each(|option| rule.option(&option.text))?;
    Ok(rule)
}

/// Refuses a value of a user field that cannot match any user.
pub(super) fn check_user(value: &Value) -> Result<(), String> {
    if value.is_word("+") {
        return Err("\"+\" must be followed by the name of a role".into());
    }
    value.check_pattern()
}

fn one(field: Option<Field>, what: &str) -> Result<Value, String> {
    let mut values = field.unwrap_or_default().into_iter();
    match (values.next(), values.next()) {
        (Some(value), None) => Ok(value),
        (None, _) => Err(format!("end-of-line before {what}")),
        _ => Err(format!("multiple values specified for {what}")),
    }
}

fn connections(value: &Value) -> Result<(Connections, &'static str), String> {
    Ok(match value.text.as_str() {
        "local" => (Connections::Local, "local"),
        "host" => (Connections::Host, "host"),
        "hostssl" => (Connections::HostSsl, "hostssl"),
        "hostnossl" => (Connections::HostNoSsl, "hostnossl"),
        "hostgssenc" => (Connections::HostGss, "hostgssenc"),
        "hostnogssenc" => (Connections::HostNoGss, "hostnogssenc"),
        other => return Err(format!("invalid connection type \"{other}\"")),
    })
}

fn method(name: &str) -> Result<(Method, &'static str), String> {
    Ok(match name {
        "trust" => (Method::Trust, "trust"),
        "reject" => (Method::Reject, "reject"),
        "scram-sha-256" => (Method::Password, "scram-sha-256"),
        // As PostgreSQL: users whose password is stored for SCRAM prove it by SCRAM all the same.
        "md5" => (Method::Md5, "md5"),
        "cert" => (Method::Certificate, "cert"),
        "jwt" => (Method::Token, "jwt"),
        "password" | "ident" | "peer" | "gss" | "sspi" | "pam" | "bsd" | "ldap" | "radius" => {
            return Err(format!("invalid authentication method \"{name}\": not supported by this build"));
        }
        other => return Err(format!("invalid authentication method \"{other}\"")),
    })
}

fn address(fields: &mut impl Iterator<Item = Field>) -> Result<Address, String> {
    let value = one(Some(fields.next().ok_or("end-of-line before IP address specification")?), "host address")?;
    if value.is_word("all") {
        return Ok(Address::All);
    }
    if value.is_word("samehost") {
        return Ok(Address::SameHost);
    }
    if value.is_word("samenet") {
        return Err("\"samenet\" is not supported: name the network, as in 10.0.0.0/8".into());
    }
    let (host, length) = match value.text.split_once('/') {
        Some((host, length)) => (host, Some(length)),
        None => (value.text.as_str(), None),
    };
    let Ok(base) = host.parse::<IpAddr>() else {
        return Err(match length {
            Some(_) => format!("specifying both host name and CIDR mask is invalid: \"{}\"", value.text),
            None => format!("host names are not looked up: give \"{host}\" as an address"),
        });
    };
    let mask = match length {
        Some(length) => {
            let length = length.parse::<u32>().ok().filter(|length| *length <= if base.is_ipv4() { 32 } else { 128 });
            mask(base, length.ok_or_else(|| format!("invalid CIDR mask in address \"{}\"", value.text))?)
        }
        None => {
            let mask = one(Some(fields.next().ok_or("end-of-line before netmask specification")?), "netmask")?;
            mask.text.parse::<IpAddr>().map_err(|_| format!("invalid IP mask \"{}\"", mask.text))?
        }
    };
    if base.is_ipv4() != mask.is_ipv4() {
        return Err("IP address and mask do not match".into());
    }
    Ok(Address::Range(base, mask))
}

/// The mask with `ones` leading ones, as an address of the same family.
fn mask(of: IpAddr, ones: u32) -> IpAddr {
    match of {
        IpAddr::V4(_) => IpAddr::V4(u32::MAX.checked_shl(32 - ones).unwrap_or(0).into()),
        IpAddr::V6(_) => IpAddr::V6(u128::MAX.checked_shl(128 - ones).unwrap_or(0).into()),
    }
}

impl Rule {
    fn option(&mut self, text: &str) -> Result<(), String> {
        let Some((name, value)) = text.split_once('=') else {
            return Err(format!("authentication option not in name=value format: {text}"));
        };
        match (name, value) {
            ("map", "") => return Err("authentication option \"map\" needs the name of a map".into()),
            ("map", map) if self.method.0 == Method::Certificate => self.map = Some(map.to_owned()),
            ("map", _) => return Err("authentication option \"map\" is only valid for authentication methods cert".into()),
            ("clientcert", _) if self.connections.0 != Connections::HostSsl => {
                return Err("clientcert can only be configured for \"hostssl\" rows".into());
            }
            ("clientcert", "verify-full") => self.certificate = Wanted::OfUser,
            ("clientcert", "verify-ca") if self.method.0 == Method::Certificate => {
                return Err("clientcert only accepts \"verify-full\" when using \"cert\" authentication".into());
            }
            ("clientcert", "verify-ca") => self.certificate = Wanted::Valid,
            ("clientcert", other) => return Err(format!("invalid value for clientcert: \"{other}\"")),
            // The common name is what is looked at anyway.
            ("clientname", "CN") => {}
            ("clientname", other) => return Err(format!("clientname=\"{other}\" is not supported: only CN is")),
            (other, _) => return Err(format!("unrecognized authentication option name: \"{other}\"")),
        }
        Ok(())
    }

    fn concerns(&self, attempt: &LoginAttempt<'_>) -> Result<bool, String> {
        let connected = match self.connections.0 {
            Connections::Host | Connections::HostNoGss => true,
            Connections::HostSsl => attempt.encrypted,
            Connections::HostNoSsl => !attempt.encrypted,
            Connections::Local | Connections::HostGss => false,
        };
        let from = attempt.from.to_canonical();
        let address = match &self.address {
            None => false,
            Some(Address::All) => true,
            Some(Address::SameHost) => from.is_loopback() || from == attempt.to.to_canonical(),
            Some(Address::Range(base, mask)) => is_within(from, *base, *mask),
        };
        Ok(connected && address && self.has_database(attempt)? && any(&self.users, |value| is_user(value, attempt.user, attempt.roles))?)
    }

    fn has_database(&self, attempt: &LoginAttempt<'_>) -> Result<bool, String> {
        any(&self.databases, |value| match value.text.as_str() {
            _ if value.quoted => value.matches(attempt.database),
            "all" => Ok(true),
            "sameuser" => Ok(attempt.database == attempt.user),
            "samerole" | "samegroup" => Ok(attempt.roles.contains(attempt.database)),
            // Only physical replication matches it, which does not exist here.
            "replication" => Ok(false),
            _ => value.matches(attempt.database),
        })
    }

    /// As `pg_hba_file_rules` shows it.
    pub fn shown(&self) -> LoginRule {
        let texts = |field: &Field| field.iter().map(|value| value.text.clone()).collect();
        let (address, netmask) = match &self.address {
            None => (None, None),
            Some(Address::All) => (Some("all".to_owned()), None),
            Some(Address::SameHost) => (Some("samehost".to_owned()), None),
            Some(Address::Range(base, mask)) => (Some(base.to_string()), Some(mask.to_string())),
        };
        let certificate = match self.certificate {
            Wanted::Nothing => None,
            Wanted::Valid => Some("clientcert=verify-ca".to_owned()),
            Wanted::OfUser => Some("clientcert=verify-full".to_owned()),
        };
        LoginRule {
            line: i32::try_from(self.line).unwrap_or(i32::MAX),
            kind: Some(self.connections.1),
            databases: texts(&self.databases),
            users: texts(&self.users),
            address,
            netmask,
            method: Some(self.method.1),
            options: self.map.iter().map(|map| format!("map={map}")).chain(certificate).collect(),
            error: None,
        }
    }
}

/// Whether one of the values is about the user: the name, `all`, `/pattern`, or `+role` for its members. A pattern that cannot be decided does not count.
pub(crate) fn has_user(users: &[Value], user: &str, roles: &BTreeSet<String>) -> bool {
    users.iter().any(|value| is_user(value, user, roles) == Ok(true))
}

fn is_user(value: &Value, user: &str, roles: &BTreeSet<String>) -> Result<bool, String> {
    match value.text.strip_prefix('+') {
        Some(role) if !value.quoted => Ok(roles.contains(role)),
        _ => Ok(value.is_word("all") || value.matches(user)?),
    }
}

/// `Iterator::any` with a test that can fail.
fn any(values: &[Value], test: impl Fn(&Value) -> Result<bool, String>) -> Result<bool, String> {
    values.iter().map(test).find(|outcome| *outcome != Ok(false)).unwrap_or(Ok(false))
}

fn is_within(address: IpAddr, base: IpAddr, mask: IpAddr) -> bool {
    match (address, base, mask) {
        (IpAddr::V4(address), IpAddr::V4(base), IpAddr::V4(mask)) => (u32::from(address) ^ u32::from(base)) & u32::from(mask) == 0,
        (IpAddr::V6(address), IpAddr::V6(base), IpAddr::V6(mask)) => (u128::from(address) ^ u128::from(base)) & u128::from(mask) == 0,
        // A client's IPv4-mapped address has been turned into plain IPv4, and a rule may spell it the mapped way.
        (IpAddr::V4(address), IpAddr::V6(mapped), _) if mapped.to_ipv4_mapped().is_some() => {
            is_within(address.to_ipv6_mapped().into(), base, mask)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules(text: &str) -> Vec<Rule> {
        read(text, Path::new("/nowhere"), false).into_iter().map(|(_, rule)| rule.unwrap()).collect()
    }

    /// The line that an attempt falls under: user, database, address, whether encrypted. `app` belongs to `staff`.
    fn met(rules: &[Rule], user: &str, database: &str, from: &str, encrypted: bool) -> Option<usize> {
        let mut roles = BTreeSet::from([user.to_owned()]);
        roles.extend((user == "app").then(|| "staff".to_owned()));
        let (from, to) = (from.parse().unwrap(), "10.0.0.1".parse().unwrap());
        find(rules, &LoginAttempt { user, database, from, to, encrypted, roles: &roles }).map(|rule| rule.line)
    }

    #[test]
    fn the_first_rule_that_fits_counts() {
        let rules = rules(
            "hostnossl all all all reject\n\
             hostssl all root samehost cert map=admins\n\
             host shop,\"all\" +staff 10.1.0.0/16 scram-sha-256\n\
             host sameuser all 192.168.0.0 255.255.0.0 md5\n\
             host samerole all ::/0 scram-sha-256\n\
             local all all reject\n",
        );
        assert_eq!(met(&rules, "app", "shop", "10.1.2.3", false), Some(1));
        assert_eq!(met(&rules, "root", "shop", "10.0.0.1", true), Some(2));
        assert_eq!(met(&rules, "root", "shop", "127.0.0.1", true), Some(2));
        assert_eq!(met(&rules, "root", "shop", "10.1.0.1", true), None);
        assert_eq!(met(&rules, "app", "shop", "10.1.2.3", true), Some(3));
        assert_eq!(met(&rules, "app", "shop", "::ffff:10.1.2.3", true), Some(3));
        assert_eq!(met(&rules, "app", "all", "10.1.2.3", true), Some(3), "a database of that name");
        assert_eq!(met(&rules, "app", "books", "10.1.2.3", true), None);
        assert_eq!(met(&rules, "guest", "guest", "192.168.7.1", true), Some(4));
        assert_eq!(met(&rules, "app", "staff", "2001:db8::1", true), Some(5));
    }

    #[test]
    fn patterns_match_users_and_databases() {
        let rules = rules(
            r#"hostssl all /^tmp_ all reject
               hostssl "/^db\d{2,4}$" all all reject
               hostssl shop,/_test$ guest,/\mci\M all md5
               hostssl all all ::ffff:10.9.0.0/112 reject
               hostssl all all all scram-sha-256"#,
        );
        for (user, database, line) in [
            ("tmp_x", "shop", 1),
            ("not_tmp_x", "shop", 5),
            ("TMP_x", "shop", 5),
            ("app", "db123", 2),
            ("app", "db1", 5),
            ("app", "db12345", 5),
            ("guest", "books_test", 3),
            ("the-ci-runner", "shop", 3),
            ("circle", "shop", 5),
        ] {
            assert_eq!(met(&rules, user, database, "10.1.2.3", true), Some(line), "{user} in {database}");
        }
        assert_eq!(met(&rules, "app", "shop", "10.9.2.3", true), Some(4));
    }

    #[test]
    fn a_pattern_that_cannot_be_decided_admits_no_client() {
        let rules = rules("host all /^(a*)*\\1b$ all reject\nhost all all all md5");
        assert_eq!(met(&rules, "app", "shop", "10.1.2.3", true), Some(2));
        assert_eq!(met(&rules, &"a".repeat(60), "shop", "10.1.2.3", true), Some(2));
        assert_eq!(met(&rules, &"a".repeat(300), "shop", "10.1.2.3", true), None);
    }

    #[test]
    fn wrong_lines_say_what_is_wrong_in_postgresqls_words() {
        for (line, why) in [
            ("tcp all all all reject", "invalid connection type \"tcp\""),
            ("host", "end-of-line before database specification"),
            ("host all", "end-of-line before role specification"),
            ("host all all", "end-of-line before IP address specification"),
            ("host all all 10.0.0.1", "end-of-line before netmask specification"),
            ("host all all 10.0.0.0/33 reject", "invalid CIDR mask in address \"10.0.0.0/33\""),
            ("host all all all", "end-of-line before authentication method"),
            ("host all all all ldap", "invalid authentication method \"ldap\": not supported by this build"),
            ("host all all all magic", "invalid authentication method \"magic\""),
            ("host all all all cert", "cert authentication is only supported on hostssl connections"),
            ("host all all all jwt", "jwt authentication is only supported on hostssl connections"),
            ("hostssl all all all cert map", "authentication option not in name=value format: map"),
            ("hostssl all all all cert colour=red", "unrecognized authentication option name: \"colour\""),
            ("host all /( all reject", "invalid regular expression \"(\": parentheses () not balanced"),
            ("host a,/x) all all reject", "invalid regular expression \"x)\": parentheses () not balanced"),
            ("host all + all reject", "\"+\" must be followed by the name of a role"),
            ("host all all all \"reject", "unterminated quoted string"),
            ("host all @/dev/null all reject", "field 3 has no values: it is a lone comma, or names an empty file"),
            ("include more.conf", "invalid connection type \"include\""),
            ("hostssl all all all cert map=", "authentication option \"map\" needs the name of a map"),
            ("host all all all trust", "authentication method \"trust\" works only on a node with --insecure"),
        ] {
            assert_eq!(read(line, Path::new("/nowhere"), false)[0].1, Err(why.to_owned()));
        }
        let cut_at_its_comma = &read(r"host /^db\d{2,4}$ all all reject", Path::new("/nowhere"), false)[0].1;
        assert!(cut_at_its_comma.as_ref().is_err_and(|why| why.starts_with("invalid regular expression")), "{cut_at_its_comma:?}");
        assert!(read("host all all all trust", Path::new("/nowhere"), true)[0].1.is_ok());
    }
}
