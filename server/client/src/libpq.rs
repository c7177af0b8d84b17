//! What libpq knows besides a connection string: service files, environment variables, password files. Programs that are configured for it find the same server with the same
//! password here.
//!
//! ```text
//!   connection string  >  service file (service=, PGSERVICE)  >  PGHOST, PGPORT, PGUSER, PGDATABASE, PGOPTIONS, PGAPPNAME, PGCONNECT_TIMEOUT
//!   password: connection string  >  service file  >  PGPASSWORD  >  password file (passfile=, PGPASSFILE, ~/.pgpass)
//! ```

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tokio_postgres::Config;
use tokio_postgres::config::Host;

/// Variables and the words that they stand for.
const VARIABLES: [(&str, &str); 9] = [
    ("PGHOST", "host"),
    ("PGHOSTADDR", "hostaddr"),
    ("PGPORT", "port"),
    ("PGUSER", "user"),
    ("PGDATABASE", "dbname"),
    ("PGPASSWORD", "password"),
    ("PGOPTIONS", "options"),
    ("PGAPPNAME", "application_name"),
    ("PGCONNECT_TIMEOUT", "connect_timeout"),
];

/// Variables that libpq sends as settings of the session.
const SETTINGS: [(&str, &str); 2] = [("PGTZ", "timezone"), ("PGDATESTYLE", "datestyle")];

/// Where the system's service file is, if PGSYSCONFDIR does not say it.
const SYSTEM_DIR: &str = "/etc/postgresql-common";

pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

fn home(name: &str) -> Option<PathBuf> {
    std::env::var_os("HOME").map(|home| PathBuf::from(home).join(name))
}

/// What the configuration does not say is as the environment has it.
pub(crate) fn fill_from_environment(config: &mut Config) -> Result<(), String> {
    for (name, word) in VARIABLES {
        if let Some(value) = variable(name) {
            fill(config, word, &value).map_err(|error| format!("{name}: {error}"))?;
        }
    }
    for (name, setting) in SETTINGS {
        if let Some(value) = variable(name).filter(|value| !value.eq_ignore_ascii_case("default")) {
            let escaped = value.replace('\\', "\\\\").replace(' ', "\\ ");
            let options = format!("{} -c {setting}={escaped}", config.get_options().unwrap_or_default());
            config.options(options);
        }
    }
    Ok(())
}

/// Has the configuration say this, unless it says something else already.
pub(crate) fn fill(config: &mut Config, word: &str, value: &str) -> Result<(), String> {
    let number = || value.trim().parse::<u64>().map_err(|_| format!("invalid integer value \"{value}\" for connection option \"{word}\""));
    match word {
        // Whoever names a host means that one, and not the address of another.
        "host" | "hostaddr" if !config.get_hosts().is_empty() || !config.get_hostaddrs().is_empty() => {}
        "host" => value.split(',').for_each(|host| _ = config.host(host)),
        "hostaddr" => {
            for address in value.split(',') {
                config.hostaddr(address.parse().map_err(|_| format!("could not parse network address \"{address}\""))?);
            }
        }
        "port" if config.get_ports().is_empty() => {
            for port in value.split(',') {
                config.port(port.parse().map_err(|_| format!("invalid port number: \"{port}\""))?);
            }
        }
        "user" if config.get_user().is_none() => _ = config.user(value),
        "dbname" if config.get_dbname().is_none() => _ = config.dbname(value),
        "password" if config.get_password().is_none() => _ = config.password(value),
        "options" if config.get_options().is_none() => _ = config.options(value),
        "application_name" if config.get_application_name().is_none() => _ = config.application_name(value),
        "connect_timeout" if config.get_connect_timeout().is_none() => {
            let seconds = number()?;
            if seconds > 0 {
                config.connect_timeout(std::time::Duration::from_secs(seconds));
            }
        }
        "port" | "user" | "dbname" | "password" | "options" | "application_name" | "connect_timeout" => {}
        other => return Err(format!("connection option \"{other}\" is not supported")),
    }
    Ok(())
}

/// The words that a service stands for, and where they are written.
pub(crate) fn service(name: &str) -> Result<Vec<(String, String)>, String> {
    let own = variable("PGSERVICEFILE").map(PathBuf::from).or_else(|| home(".pg_service.conf").filter(|path| path.exists()));
    let system = PathBuf::from(variable("PGSYSCONFDIR").unwrap_or_else(|| SYSTEM_DIR.into())).join("pg_service.conf");
    for file in own.into_iter().chain(Some(system).filter(|path| path.exists())) {
        let text = std::fs::read_to_string(&file).map_err(|_| format!("service file \"{}\" not found", file.display()))?;
        if let Some(words) =
            service_in(&text, name).map_err(|line| format!("syntax error in service file \"{}\", line {line}", file.display()))?
        {
            return Ok(words);
        }
    }
    Err(format!("definition of service \"{name}\" not found"))
}

/// `Err`: the line that is none.
fn service_in(text: &str, name: &str) -> Result<Option<Vec<(String, String)>>, usize> {
    let mut found: Option<Vec<(String, String)>> = None;
    for (at, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if let Some(title) = line.strip_prefix('[') {
            if found.is_some() {
                break;
            }
            found = (title.strip_suffix(']') == Some(name)).then(Vec::new);
        } else if let Some(words) = &mut found {
            let (word, value) = line.split_once('=').filter(|(word, _)| *word != "service").ok_or(at + 1)?;
            words.push((word.to_owned(), value.to_owned()));
        }
    }
    Ok(found)
}

/// Takes the password from a file, if there is none yet. `file`: the one that `passfile` names.
pub(crate) fn fill_from_password_file(config: &mut Config, file: Option<&str>) {
    let Some(path) = file.map(PathBuf::from).or_else(|| home(".pgpass")).filter(|_| config.get_password().is_none()) else { return };
    let Some(text) = private_text(&path) else { return };
    let host = match (config.get_hosts().first(), config.get_hostaddrs().first()) {
        (Some(Host::Tcp(name)), _) => name.clone(),
        (None, Some(address)) => address.to_string(),
        (Some(Host::Unix(_)), _) | (None, None) => "localhost".into(),
    };
    let port = config.get_ports().first().copied().unwrap_or(5432).to_string();
    let user = config.get_user().map(str::to_owned).or_else(|| variable("USER")).unwrap_or_default();
    let database = config.get_dbname().unwrap_or(&user).to_owned();
    if let Some(password) = password_in(&text, [&host, &port, &database, &user]) {
        config.password(password);
    }
}

/// The text of a file that only its owner can read.
fn private_text(path: &Path) -> Option<String> {
    let about = std::fs::metadata(path).ok()?;
    if !about.is_file() {
        eprintln!("WARNING: password file \"{}\" is not a plain file", path.display());
        return None;
    }
    if about.permissions().mode() & 0o077 != 0 {
        eprintln!("WARNING: password file \"{}\" has group or world access; permissions should be u=rw (0600) or less", path.display());
        return None;
    }
    std::fs::read_to_string(path).ok()
}

/// The password of the first line that fits `host:port:database:user`.
fn password_in(text: &str, wanted: [&str; 4]) -> Option<String> {
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let mut fields = fields(line).into_iter();
        let fits = wanted.iter().all(|wanted| fields.next().is_some_and(|(raw, field)| raw == "*" || field == *wanted));
        fits.then(|| fields.next()).flatten().map(|(_, password)| password)
    })
}

/// The fields between colons: as they stand there, and without the backslashes that keep colons.
fn fields(line: &str) -> Vec<(String, String)> {
    let mut fields = vec![(String::new(), String::new())];
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        if c == ':' {
            fields.push(Default::default());
            continue;
        }
        let kept = if c == '\\' { chars.next() } else { None };
        if let Some((raw, field)) = fields.last_mut() {
            raw.push(c);
            raw.extend(kept);
            field.push(kept.unwrap_or(c));
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_found_by_whom_it_is_for() {
        let text = "# comment\ndb.example:26257:shop:app:secret\n*:*:*:ro\\:ot:pa\\:ss\\\\word\n\\*:1:*:*:star\nh:*\n";
        let of = |host, port, database, user| password_in(text, [host, port, database, user]);
        assert_eq!(of("db.example", "26257", "shop", "app").as_deref(), Some("secret"));
        assert_eq!(of("anywhere", "1", "x", "ro:ot").as_deref(), Some("pa:ss\\word"));
        assert_eq!(of("db.example", "5432", "shop", "app"), None);
        assert_eq!((of("h", "1", "x", "y"), of("*", "1", "x", "y").as_deref()), (None, Some("star")));
    }

    #[test]
    fn a_service_stands_for_its_words() {
        let text = "[other]\nhost=x\n\n[shop]\n# where\nhost=db.example\nsslmode=verify-full\n[third]\nport=1\n";
        let words = |pairs: &[(&str, &str)]| Some(pairs.iter().map(|(a, b)| ((*a).to_owned(), (*b).to_owned())).collect());
        assert_eq!(service_in(text, "shop"), Ok(words(&[("host", "db.example"), ("sslmode", "verify-full")])));
        assert_eq!(service_in(text, "nothing"), Ok(None));
        assert_eq!(service_in("[a]\nhost\n", "a"), Err(2));
        let mut config: Config = "host=mine user=me".parse().unwrap();
        for (word, value) in [("host", "db.example"), ("port", "26257"), ("user", "other"), ("dbname", "shop")] {
            fill(&mut config, word, value).unwrap();
        }
        assert_eq!((config.get_hosts(), config.get_ports()), (&[Host::Tcp("mine".into())][..], &[26257][..]));
        assert_eq!((config.get_user(), config.get_dbname()), (Some("me"), Some("shop")));
        assert!(fill(&mut config, "colour", "red").is_err() && fill(&mut config, "connect_timeout", "soon").is_err());
    }
}
