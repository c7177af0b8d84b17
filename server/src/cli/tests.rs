//! The released types agree with the complete command line, and its help is readable.

use clap::{CommandFactory, Parser};

use super::Cli;
use super::commands::{CommandLine, HELP_COLUMNS_MAX, Task};

#[test]
fn the_definitions_are_consistent() {
    CommandLine::command().debug_assert();
    Cli::command().debug_assert();
}

#[test]
fn the_released_types_parse_what_the_binary_parses() {
    for line in [
        "meridian start-single-node --data-dir d --insecure",
        "meridian start --data-dir d --join a:1,b:2 --clock-bound 5ms",
        "meridian init --host a:1 --certs-dir c --alone",
        "meridian cluster up --dir d --regions a,b",
        "meridian sql --url u -e one -e two",
        "meridian store accept-loss --data-dir d",
        "meridian node drain 2 --host a:1",
    ] {
        let released = Task::from(Cli::try_parse_from(line.split(' ')).unwrap().command);
        let complete = CommandLine::try_parse_from(line.split(' ')).unwrap().task;
        assert_eq!(format!("{released:?}"), format!("{complete:?}"));
    }
}

#[test]
fn the_released_parser_accepts_later_commands_and_flags() {
    for line in ["meridian backup list --from t", "meridian cluster heal --dir d", "meridian store check --data-dir d --encryption-key k"] {
        Cli::command().try_get_matches_from(line.split(' ')).unwrap();
    }
}

#[test]
fn every_flag_of_a_node_has_a_heading() {
    let meridian = CommandLine::command();
    for name in ["start", "start-single-node"] {
        for flag in meridian.find_subcommand(name).unwrap().get_arguments() {
            assert!(flag.get_help_heading().is_some(), "{name}: {}", flag.get_id());
        }
    }
}

#[test]
fn help_is_wrapped() {
    let help = CommandLine::command().try_get_matches_from(["meridian", "start", "--help"]).unwrap_err().to_string();
    assert!(help.contains("--data-dir") && help.lines().all(|line| line.chars().count() <= HELP_COLUMNS_MAX), "{help}");
}
