//! The command line is consistent, and its help is readable.

use clap::CommandFactory;

use super::{CommandLine, HELP_COLUMNS_MAX};

#[test]
fn the_definitions_are_consistent() {
    CommandLine::command().debug_assert();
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
