//! The command line covers every data type.

use clap::CommandFactory;
use kvs_transfer::export::type_choices;

use super::Cli;

/// Each data type, its subcommand, and what the help of `kvs export` calls it. Redis' types have no subcommand, because
/// `redis-cli` serves them.
const TYPES: &[(&str, Option<&str>, Option<&str>)] = &[
    ("board", Some("board"), Some("board")),
    ("directory", Some("file"), None),
    ("feed", Some("feed"), Some("feed")),
    ("hash", None, Some("hash")),
    ("leaderboard", Some("leaderboard"), Some("leaderboard")),
    ("list", None, Some("list")),
    ("register", None, None),
    ("set", None, Some("set")),
    ("sorted", Some("sorted"), Some("sorted set")),
    ("stream", None, Some("stream")),
    ("table", Some("table"), Some("table")),
    ("timeline", Some("timeline"), Some("timeline")),
    ("zset", None, Some("sorted set")),
];

/// Splits a list such as `a, b or c`.
fn items(list: &str) -> Vec<&str> {
    list.split(", ").flat_map(|item| item.split(" or ")).collect()
}

#[test]
fn every_data_type_has_a_subcommand_and_help_or_is_exempt() {
    let (cli, choices) = (Cli::command(), type_choices());
    let mut arguments = cli.find_subcommand("export").unwrap().get_positionals();
    let help = arguments.next().unwrap().get_help().unwrap().to_string();
    let described = items(help.trim_start_matches("Name of a "));
    for name in kvs::type_names() {
        let row = TYPES.iter().find(|(data_type, ..)| *data_type == name);
        assert!(row.is_some(), "{name} has no row");
        let &(_, subcommand, term) = row.unwrap();
        assert!(subcommand.is_none_or(|it| cli.find_subcommand(it).is_some()), "{name}");
        let is_described = term.is_some_and(|term| described.contains(&term));
        assert_eq!(is_described, items(&choices).contains(&name), "{name}: {help}");
    }
}
