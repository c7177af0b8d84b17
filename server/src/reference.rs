//! The reference pages, man pages, shell completion and the package's configuration, all made from the flags themselves.
//!
//! `meridian reference WHAT` prints them. `docs/reference/commands.md` is such a page, and a test holds it to the code.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context, Result};
use clap::{Arg, Command};
use meridian_sql::session::settings::{ADVICE, Kind, PRESETS, REPORTING, SETTINGS};

/// What can be printed.
#[derive(Clone, Debug, clap::Subcommand)]
pub(crate) enum ReferenceCommand {
    /// Prints the reference of all commands, flags and settings, in Markdown.
    Page,
    /// Prints the page on SQL compatibility: supported features, limits, and differences from PostgreSQL.
    Sql,
    /// Writes a man page for each command into a directory.
    Man {
        /// Output directory.
        dir: std::path::PathBuf,
    },
    /// Prints a completion script.
    Completion {
        /// Shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Prints the configuration file of the packaged service, with a description of every flag of `meridian start`.
    Service,
}

/// Prints or writes what is asked for. `cli`: the binary's commands.
pub(crate) fn run(what: &ReferenceCommand, cli: Command) -> Result<()> {
    match what {
        ReferenceCommand::Page => print!("{}", page(cli)),
        ReferenceCommand::Sql => print!("{}", meridian_sql::manual::page()),
        ReferenceCommand::Man { dir } => man(cli, dir)?,
        ReferenceCommand::Completion { shell } => {
            let mut cli = cli;
            clap_complete::generate(*shell, &mut cli, "meridian", &mut std::io::stdout());
        }
        ReferenceCommand::Service => print!("{}", service(cli)),
    }
    Ok(())
}

fn man(cli: Command, dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("creating {}", dir.display()))?;
    clap_mangen::generate_to(cli, dir).with_context(|| format!("writing man pages into {}", dir.display()))
}

/// The whole reference.
pub(crate) fn page(mut cli: Command) -> String {
    cli.build();
    let mut out = String::from(
        "# Commands, flags and settings\n\n\
         `meridian reference page` prints this page from the code. A flag that several commands share is described once.\n\n## Commands\n",
    );
    commands(&cli, &mut out);
    out += "\n## Settings\n\n`SET`, `SHOW`, `RESET`, `pg_settings`, and `options=-c%20name%3Dvalue` in a connection's URL. Names and meanings are PostgreSQL's where it has them. `pg_settings.context` says [who may change one](../operations/security.md#settings).\n\n";
    out += "| setting | default | values | meaning |\n|---|---|---|---|\n";
    for setting in SETTINGS.iter().chain(REPORTING).chain(PRESETS) {
        let default = default_from_flag(&cli, setting.name).unwrap_or_else(|| setting.default.to_owned());
        let default = if default.is_empty() { default } else { format!("`{default}`") };
        _ = writeln!(out, "| `{}` | {default} | {} | {} |", setting.name, values(setting.kind), cell(setting.about));
    }
    let advice: Vec<String> = ADVICE.iter().map(|setting| format!("`{}`", setting.name)).collect();
    _ = writeln!(
        out,
        "\nThese are hints for PostgreSQL's planner and storage. They are accepted and shown, and a notice says that they have no effect: {}.",
        advice.join(", ")
    );
    out
}

/// The default of a setting that reports a flag of the node. The table of settings holds PostgreSQL's default, which a node overrides.
fn default_from_flag(cli: &Command, setting: &str) -> Option<String> {
    let flag = match setting {
        "max_connections" => "max-connections",
        "port" => "listen",
        _ => return None,
    };
    let arg = cli.find_subcommand("start")?.get_arguments().find(|arg| arg.get_long() == Some(flag))?;
    let default = default_of(arg)?;
    // `--listen` is HOST:PORT.
    default.rsplit(':').next().map(str::to_owned)
}

/// The commands below `command` that have no subcommands, or `command` itself.
fn leaves(command: &Command) -> Vec<&Command> {
    if command.has_subcommands() { subcommands(command).flat_map(leaves).collect() } else { vec![command] }
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help")
}

fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

fn about(command: &Command) -> String {
    command.get_long_about().or_else(|| command.get_about()).map(ToString::to_string).unwrap_or_default()
}

fn flag_row(arg: &Arg) -> String {
    let default = default_of(arg).map(|text| format!("`{text}`")).unwrap_or_default();
    format!("| `{}` | {default} | {} |", cell(&usage(arg)), cell(&help(arg)))
}

/// Appends a section for each command. The workloads get one line each.
fn commands(cli: &Command, out: &mut String) {
    let mut described = BTreeMap::new();
    for group in subcommands(cli) {
        if group.get_name() == "workload" {
            _ = writeln!(out, "\n### `{}`\n\nEach of these commands lists its flags with `--help`.\n", full_name(group));
            *out += "| command | meaning |\n|---|---|\n";
            leaves(group).into_iter().for_each(|leaf| _ = writeln!(out, "| `{}` | {} |", name_within(group, leaf), cell(&about(leaf))));
            continue;
        }
        let shared = shared_flags(group, out);
        leaves(group).into_iter().for_each(|leaf| section(leaf, &shared, &mut described, out));
    }
}

fn name_within<'a>(group: &Command, leaf: &'a Command) -> &'a str {
    full_name(leaf).trim_start_matches(full_name(group)).trim_start()
}

/// Appends the flags that several commands of a group take, and returns their rows.
fn shared_flags(group: &Command, out: &mut String) -> Vec<String> {
    let (leaves, mut users) = (leaves(group), BTreeMap::<String, Vec<String>>::new());
    for leaf in &leaves {
        for arg in shown(leaf).filter(|arg| arg.get_long().is_some()) {
            users.entry(flag_row(arg)).or_default().push(format!("`{}`", name_within(group, leaf)));
        }
    }
    users.retain(|_, names| names.len() > 1);
    if !users.is_empty() {
        _ = writeln!(out, "\n### `{}`\n\n| shared flag | default | meaning | commands |\n|---|---|---|---|", full_name(group));
    }
    for (row, names) in &users {
        _ = writeln!(out, "{row} {} |", if names.len() == leaves.len() { "all".to_owned() } else { names.join(", ") });
    }
    users.into_keys().collect()
}

/// Appends one command, without the `shared` flags of its group. `described` maps each flag's row to the first command that printed it.
fn section<'a>(command: &'a Command, shared: &[String], described: &mut BTreeMap<String, &'a str>, out: &mut String) {
    _ = writeln!(out, "\n### `{}`\n\n{}", full_name(command), about(command));
    let (mut rows, mut repeated) = (String::new(), BTreeMap::<&str, Vec<String>>::new());
    for (arg, row) in shown(command).map(|arg| (arg, flag_row(arg))).filter(|(_, row)| !shared.contains(row)) {
        if let (Some(long), Some(first)) = (arg.get_long(), described.get(&row)) {
            repeated.entry(first).or_default().push(format!("`--{long}`"));
        } else {
            _ = writeln!(rows, "{row}");
            described.insert(row, full_name(command));
        }
    }
    if !rows.is_empty() {
        _ = write!(out, "\n| flag | default | meaning |\n|---|---|---|\n{rows}");
    }
    for (first, flags) in repeated {
        _ = writeln!(out, "\nIt also takes these flags of [`{first}`](#{}): {}.", first.replace(' ', "-"), flags.join(", "));
    }
}

/// How the service begins: a node alone, which wants certificates as any other.
const SERVICE: &str = r#"# Flags of the service `meridian`, one variable for all of them. After a change: systemctl restart meridian

MERIDIAN_COMMAND=start-single-node
MERIDIAN_FLAGS="--data-dir /var/lib/meridian --certs-dir /etc/meridian/certs"

# The node wants certificates, and its user has to be able to read them:
#   meridian cert create-ca --certs-dir /etc/meridian/certs
#   meridian cert create-node --certs-dir /etc/meridian/certs localhost 127.0.0.1
#   meridian cert create-client --certs-dir /etc/meridian/certs root
#   chown -R meridian: /etc/meridian/certs
#
# One of three nodes, here the one on host db1:
#   MERIDIAN_COMMAND=start
#   MERIDIAN_FLAGS="--data-dir /var/lib/meridian --certs-dir /etc/meridian/certs --listen 0.0.0.0:26257 --rpc-listen 0.0.0.0:26357 --http 0.0.0.0:8080 --advertise db1:26357 --join db1:26357,db2:26357,db3:26357 --locality region=eu-west,zone=a"
# When all of them run, once: meridian init --host db1:26357 --certs-dir /etc/meridian/certs

# Every flag, with its default:
"#;

/// The environment file of the package's service.
pub(crate) fn service(mut cli: Command) -> String {
    cli.build();
    let mut out = String::from(SERVICE);
    if let Some(start) = cli.find_subcommand("start") {
        for arg in shown(start) {
            let default = default_of(arg).map(|text| format!(" (default {text})")).unwrap_or_default();
            _ = writeln!(out, "#\n#   {}{default}", usage(arg));
            for line in wrapped(&help(arg), 100) {
                _ = writeln!(out, "#       {line}");
            }
        }
    }
    out
}

fn shown(command: &Command) -> impl Iterator<Item = &Arg> {
    command.get_arguments().filter(|arg| !arg.is_hide_set() && !matches!(arg.get_id().as_str(), "help" | "version" | "clock_skew"))
}

fn usage(arg: &Arg) -> String {
    let value = if arg.get_action().takes_values() {
        arg.get_value_names().map(|names| names.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")).unwrap_or_default()
    } else {
        String::new()
    };
    match (arg.get_long(), value.is_empty()) {
        (Some(long), true) => format!("--{long}"),
        (Some(long), false) => format!("--{long} {value}"),
        (None, _) => value,
    }
}

fn default_of(arg: &Arg) -> Option<String> {
    let values = arg.get_default_values();
    (arg.get_action().takes_values() && !values.is_empty() && !values[0].is_empty())
        .then(|| values.iter().map(|value| value.to_string_lossy()).collect::<Vec<_>>().join(" "))
}

fn help(arg: &Arg) -> String {
    arg.get_long_help().or_else(|| arg.get_help()).map(ToString::to_string).unwrap_or_default().replace('\n', " ")
}

fn cell(text: &str) -> String {
    text.replace('|', "\\|")
}

fn values(kind: Kind) -> String {
    let words = |words: &[&str]| words.iter().filter(|w| !w.is_empty()).map(|w| format!("`{w}`")).collect::<Vec<_>>().join(", ");
    match kind {
        Kind::Bool => "`on`, `off`".into(),
        Kind::Int(least, greatest) => format!("{least} to {greatest}"),
        Kind::Real(least, greatest) => format!("{least} to {greatest}"),
        Kind::Millis => "a duration; 0: off".into(),
        Kind::Socket(unit, greatest) => format!("a duration, up to {greatest} {unit}; 0: the system's own"),
        Kind::Kibibytes(least, greatest) => format!("a size, {least} to {greatest} kB"),
        Kind::Blocks(least, greatest) => format!("a size, {least} to {greatest} blocks of 8 kB"),
        Kind::Enum(known) | Kind::Only(known) => words(known),
        Kind::Text => "text".into(),
        Kind::Fixed => "only the default".into(),
        Kind::ReadOnly => "shown only".into(),
    }
}

/// Words in lines of at most `width` characters.
fn wrapped(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        let line = lines.last_mut().filter(|line| line.is_empty() || line.len() + word.len() < width);
        match line {
            Some(line) => *line = if line.is_empty() { word.into() } else { format!("{line} {word}") },
            None => lines.push(word.into()),
        }
    }
    lines
}
