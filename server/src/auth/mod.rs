//! Client authentication, for SQL and for the HTTP port: which clients may log in, and by which method.
//!
//! ```text
//!   fields     files of rules, cut into lines and fields
//!   rules      pg_hba.conf: which method is asked of whom
//!   http       the rules on the HTTP port
//!   jwt        signed tokens in place of passwords
//!   maps       pg_ident.conf: which users a certificate's name may be
//!   throttle   delays logins after failures
//!   verifier   passwords against what is stored of them
//! ```
//! Without a file of rules a secure node takes TLS connections with a password, or with a certificate that `meridian cert create-client` has made for the user; a node with
//! `--insecure` takes everybody. With one, the first rule that concerns a client decides, as in PostgreSQL.

mod fields;
mod http;
pub mod jwt;
mod maps;
pub mod rules;
mod throttle;
pub mod verifier;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use meridian_replication::transport::certificate::{CLIENT, Certificate};
use meridian_sql::catalog::predefined;
use meridian_sql::error::{SqlError, SqlState};
use meridian_sql::rights::Members;
use meridian_sql::session::Database;
use meridian_sql::session::access::login::Login;
use meridian_sql::system_catalog::login_rules::{LoginRule, LoginRuleSource, UserMapping};
use parking_lot::RwLock;

pub(crate) use self::http::Credential;
use crate::http::Metric;
use jwt::TokenVerifier;
use maps::Mapping;
use rules::{LoginAttempt, Method, Rule, Wanted};
pub use throttle::LoginThrottle;

/// Whether a role has the privileges of `pg_monitor` as SQL decides it, in the newest catalog that this node has read. `Login::roles` cannot tell: it also
/// lists memberships that are not inherited, because login rules count them.
pub(crate) fn is_monitor(database: &Database, user: &str) -> bool {
    let catalog = database.catalog.latest();
    let members = Members { catalog: &catalog, database: 0 };
    catalog.role_named(user).is_some_and(|role| members.has_privileges_of(role.id, predefined::MONITOR))
}

/// A role that a token is offered for.
#[derive(Debug)]
pub(crate) struct TokenRole<'a> {
    /// Its name.
    pub user: &'a str,
    /// Its own name, and the roles that it is a member of.
    pub roles: BTreeSet<String>,
    /// It is a superuser, or can become one with `SET ROLE`.
    pub is_privileged: bool,
}

impl<'a> TokenRole<'a> {
    /// `login` is `None` if there is no such role.
    pub(crate) fn new(database: &Database, user: &'a str, login: Option<&Login>) -> Self {
        let (catalog, roles) = (database.catalog.latest(), login.map(|login| login.roles.clone()).unwrap_or_default());
        let is_superuser = |name: &String| catalog.role_named(name).is_some_and(|role| role.superuser);
        let is_privileged = login.is_some_and(|login| login.superuser) || roles.iter().any(is_superuser);
        TokenRole { user, roles, is_privileged }
    }
}

/// The authentication that a client has to complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequiredAuth {
    /// Nothing: everybody comes in.
    Trust,
    /// Nothing: the certificate says who it is.
    Certificate,
    /// He has to know the user's password.
    Password,
    /// The same, and a password of which only the MD5 hash is stored counts.
    Md5,
    /// The client sends a JSON Web Token as its password.
    Token,
}

impl RequiredAuth {
    /// As PostgreSQL calls the method.
    pub fn method(self) -> &'static str {
        match self {
            RequiredAuth::Trust => "trust",
            RequiredAuth::Certificate => "cert",
            RequiredAuth::Password => "scram-sha-256",
            RequiredAuth::Md5 => "md5",
            RequiredAuth::Token => "jwt",
        }
    }
}

/// The files of rules.
#[derive(Clone, Debug, Default)]
pub struct RuleFiles {
    /// `pg_hba.conf`
    pub rules: Option<PathBuf>,
    /// `pg_ident.conf`
    pub maps: Option<PathBuf>,
}

#[derive(Debug, Default)]
struct Known {
    rules: Vec<Rule>,
    maps: Vec<Mapping>,
}

/// A node's rules for logins, and its record of failed ones.
#[derive(Debug)]
pub struct LoginPolicy {
    files: RuleFiles,
    insecure: bool,
    now: RwLock<Arc<Known>>,
    tokens: Option<TokenVerifier>,
    /// Recent failures.
    pub(crate) patience: LoginThrottle,
}

impl LoginPolicy {
    /// With the rules of these files. A wrong line is an error: a partial set of rules could admit the wrong clients.
    pub fn open(files: RuleFiles, insecure: bool) -> Result<Arc<Self>> {
        Self::with_tokens(files, insecure, None)
    }

    /// The same on a node that may accept tokens.
    pub(crate) fn with_tokens(files: RuleFiles, insecure: bool, tokens: Option<TokenVerifier>) -> Result<Arc<Self>> {
        let door = LoginPolicy { files, insecure, tokens, now: RwLock::default(), patience: LoginThrottle::default() };
        door.renew()?;
        Ok(Arc::new(door))
    }

    /// Reads the files again. After an error the old rules stay in force.
    pub(crate) fn renew(&self) -> Result<()> {
        let rules = good_lines(self.files.rules.as_deref(), |text, dir| rules::read(text, dir, self.insecure))?;
        if self.has_rules() && rules.is_empty() {
            bail!("the file of rules contains no entries: nobody could log in");
        }
        match (&self.tokens, rules.iter().find(|rule| rule.method.0 == Method::Token)) {
            (Some(tokens), _) => tokens.forget_keys(),
            (None, Some(rule)) => bail!("the method \"jwt\" in line {} needs --jwt-issuer, --jwt-audience and --jwt-keys", rule.line),
            (None, None) => {}
        }
        let maps = good_lines(self.files.maps.as_deref(), maps::read)?;
        *self.now.write() = Arc::new(Known { rules, maps });
        Ok(())
    }

    /// Whether a file has the rules.
    pub(crate) fn has_rules(&self) -> bool {
        self.files.rules.is_some()
    }

    /// Whether anybody is asked for anything.
    pub(crate) fn asks(&self) -> bool {
        self.has_rules() || !self.insecure
    }

    /// The authentication that a login needs. `certificate`: the client's, or why it is invalid.
    pub(crate) fn required_auth(
        &self,
        attempt: &LoginAttempt<'_>,
        certificate: Option<&Result<Certificate, String>>,
    ) -> Result<RequiredAuth, SqlError> {
        let LoginAttempt { user, database, from, encrypted, roles, .. } = attempt;
        let valid = certificate.and_then(|shown| shown.as_ref().ok());
        if let Some(Err(why)) = certificate {
            tracing::info!(%from, user, why, "a client's certificate is not valid");
        }
        if !self.has_rules() {
            let is_users = valid.is_some_and(|valid| valid.is_for(CLIENT) && valid.common_name.as_deref() == Some(*user));
            return Ok(match (self.insecure, is_users) {
                (true, _) => RequiredAuth::Trust,
                (false, true) => RequiredAuth::Certificate,
                (false, false) => RequiredAuth::Password,
            });
        }
        let refuse = |message: String| Err(SqlError::new(SqlState::INVALID_AUTHORIZATION, message));
        let whom = || {
            let encryption = if *encrypted { "SSL encryption" } else { "no encryption" };
            format!("host \"{}\", user \"{user}\", database \"{database}\", {encryption}", from.to_canonical())
        };
        let known = self.now.read().clone();
        let Some(rule) = rules::find(&known.rules, attempt) else { return refuse(format!("no pg_hba.conf entry for {}", whom())) };
        tracing::debug!(line = rule.line, user, %from, "a rule for a client");
        if rule.method.0 == Method::Reject {
            return refuse(format!("pg_hba.conf rejects connection for {}", whom()));
        }
        if rule.certificate != Wanted::Nothing {
            let Some(valid) = valid else { return refuse("connection requires a valid client certificate".into()) };
            let name = valid.common_name.as_deref().unwrap_or_default();
            let is_users = match &rule.map {
                Some(map) => maps::allow(&known.maps, map, name, user, roles),
                None => name == *user,
            };
            if rule.certificate == Wanted::OfUser && !is_users {
                tracing::info!(%from, user, name, "a client's certificate is for another user");
                return refuse(format!("certificate authentication failed for user \"{user}\""));
            }
        }
        Ok(match rule.method.0 {
            Method::Trust | Method::Reject => RequiredAuth::Trust,
            Method::Certificate => RequiredAuth::Certificate,
            Method::Password => RequiredAuth::Password,
            Method::Md5 => RequiredAuth::Md5,
            Method::Token => RequiredAuth::Token,
        })
    }

    /// Whether this node accepts tokens.
    pub(crate) fn has_tokens(&self) -> bool {
        self.tokens.is_some()
    }

    /// The state of the keys for tokens.
    pub(crate) fn token_metrics(&self) -> [Metric; 2] {
        jwt::metrics(self.tokens.as_ref())
    }

    /// Whether the holder of `token` may log in as `role`. The log says why not.
    pub(crate) async fn accepts_token(&self, token: &str, role: &TokenRole<'_>) -> bool {
        let (identities, user) = (self.identities(token).await, role.user);
        let (known, map) = (self.now.read().clone(), self.tokens.as_ref().and_then(|tokens| tokens.map.as_deref()));
        if map.is_none() && role.is_privileged {
            tracing::info!(user, "a token is refused: a superuser or a member of one needs --jwt-map");
            return false;
        }
        let is_user = |identity: &String| map.map_or(identity == user, |map| maps::allow(&known.maps, map, identity, user, &role.roles));
        let accepted = identities.iter().any(is_user);
        if !accepted && !identities.is_empty() {
            tracing::info!(?identities, "a token is refused: it is for another role");
        }
        accepted
    }

    /// The values of a token's claim; none if the token is not valid.
    async fn identities(&self, token: &str) -> Vec<String> {
        let Some(tokens) = &self.tokens else { return Vec::new() };
        tokens.identities(token).await.unwrap_or_else(|error| {
            tracing::info!("a token is refused: {error:#}");
            Vec::new()
        })
    }
}

/// All that a file says, unless something in it is wrong.
fn good_lines<T>(file: Option<&Path>, read: impl Fn(&str, &Path) -> Vec<(usize, Result<T, String>)>) -> Result<Vec<T>> {
    let Some(file) = file else { return Ok(Vec::new()) };
    let text = std::fs::read_to_string(file).with_context(|| format!("reading {}", file.display()))?;
    let (mut good, mut wrong) = (Vec::new(), Vec::new());
    for (line, outcome) in read(&text, file.parent().unwrap_or(Path::new("."))) {
        match outcome {
            Ok(rule) => good.push(rule),
            Err(why) => wrong.push(format!("{}:{line}: {why}", file.display())),
        }
    }
    if !wrong.is_empty() {
        bail!("{}", wrong.join("; "));
    }
    Ok(good)
}

impl LoginRuleSource for LoginPolicy {
    fn rules(&self) -> Vec<LoginRule> {
        let wrong = |line, error| LoginRule { line, error: Some(error), ..LoginRule::default() };
        lines_now(self.files.rules.as_deref(), |text, dir| rules::read(text, dir, self.insecure), Rule::shown, wrong)
    }

    fn mappings(&self) -> Vec<UserMapping> {
        let wrong = |line, error| UserMapping { line, error: Some(error), ..UserMapping::default() };
        lines_now(self.files.maps.as_deref(), maps::read, Mapping::shown, wrong)
    }

    fn file_names(&self) -> [Option<String>; 2] {
        [&self.files.rules, &self.files.maps].map(|path| path.as_ref().map(|path| path.display().to_string()))
    }
}

/// The lines of a file as it is at this moment, wrong ones included.
fn lines_now<T, Row>(
    file: Option<&Path>,
    read: impl Fn(&str, &Path) -> Vec<(usize, Result<T, String>)>,
    shown: fn(&T) -> Row,
    wrong: impl Fn(i32, String) -> Row,
) -> Vec<Row> {
    let Some(file) = file else { return Vec::new() };
    match std::fs::read_to_string(file) {
        Err(error) => vec![wrong(0, format!("could not open file \"{}\": {error}", file.display()))],
        Ok(text) => read(&text, file.parent().unwrap_or(Path::new(".")))
            .into_iter()
            .map(|(line, outcome)| match outcome {
                Ok(line) => shown(&line),
                Err(error) => wrong(i32::try_from(line).unwrap_or(i32::MAX), error),
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn attempt<'a>(user: &'a str, roles: &'a BTreeSet<String>, encrypted: bool) -> LoginAttempt<'a> {
        let here = std::net::Ipv4Addr::LOCALHOST.into();
        LoginAttempt { user, database: "shop", from: here, to: here, encrypted, roles }
    }

    fn certificate(name: &str, uri: Option<&str>) -> Result<Certificate, String> {
        Ok(Certificate { common_name: Some(name.into()), uris: uri.map(str::to_owned).into_iter().collect(), ..Certificate::default() })
    }

    #[test]
    fn without_rules_a_secure_node_asks_for_a_password_or_a_certificate_made_for_that() {
        let (secure, insecure) =
            (LoginPolicy::open(RuleFiles::default(), false).unwrap(), LoginPolicy::open(RuleFiles::default(), true).unwrap());
        let roles = BTreeSet::new();
        let attempt = attempt("app", &roles, true);
        assert_eq!(insecure.required_auth(&attempt, None).unwrap(), RequiredAuth::Trust);
        for (shown, required) in [
            (None, RequiredAuth::Password),
            (Some(certificate("app", Some(CLIENT))), RequiredAuth::Certificate),
            (Some(certificate("root", Some(CLIENT))), RequiredAuth::Password),
            (Some(certificate("app", None)), RequiredAuth::Password),
            (Some(Err("expired".into())), RequiredAuth::Password),
        ] {
            assert_eq!(secure.required_auth(&attempt, shown.as_ref()).unwrap(), required, "{shown:?}");
        }
    }

    #[test]
    fn rules_decide_and_refuse_in_postgresqls_words() {
        let dir = std::env::temp_dir().join(format!("meridian-door-{}", std::process::id()));
        std::fs::create_dir_all(&dir).unwrap();
        let files = RuleFiles { rules: Some(dir.join("pg_hba.conf")), maps: Some(dir.join("pg_ident.conf")) };
        let write = |rules: &str| std::fs::write(dir.join("pg_hba.conf"), rules).unwrap();
        std::fs::write(dir.join("pg_ident.conf"), "admins alice root\n").unwrap();
        write("hostssl all root all cert map=admins\nhostssl all app all scram-sha-256 clientcert=verify-ca\nhost all eve all reject\n");
        let door = LoginPolicy::open(files, false).unwrap();
        let roles = BTreeSet::new();
        let enter = |user: &str, shown: Option<Result<Certificate, String>>| {
            door.required_auth(&attempt(user, &roles, true), shown.as_ref()).map_err(|error| (error.code.to_string(), error.message))
        };
        assert_eq!(enter("root", Some(certificate("alice", None))), Ok(RequiredAuth::Certificate));
        let refused = |message: &str| Err(("28000".to_owned(), message.to_owned()));
        assert_eq!(enter("root", Some(certificate("bob", None))), refused("certificate authentication failed for user \"root\""));
        assert_eq!(enter("root", None), refused("connection requires a valid client certificate"));
        assert_eq!(enter("app", Some(certificate("bob", None))), Ok(RequiredAuth::Password));
        assert_eq!(
            enter("eve", None),
            refused("pg_hba.conf rejects connection for host \"127.0.0.1\", user \"eve\", database \"shop\", SSL encryption")
        );
        assert_eq!(
            enter("bob", None),
            refused("no pg_hba.conf entry for host \"127.0.0.1\", user \"bob\", database \"shop\", SSL encryption")
        );
        write("host all all all reject\nhost all\n");
        assert!(door.renew().unwrap_err().to_string().contains("pg_hba.conf:2: end-of-line before role specification"));
        assert_eq!(enter("app", Some(certificate("bob", None))), Ok(RequiredAuth::Password), "the old rules stay in force");
        let shown = door.rules();
        assert!(shown[0].method == Some("reject") && shown[1].error.is_some() && shown[1].line == 2, "{shown:?}");
        std::fs::remove_dir_all(&dir).unwrap();
    }
}
