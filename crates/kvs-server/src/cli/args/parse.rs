//! Parses the command line and suggests fixes for common mistakes.

use std::error::Error as _;
use std::ffi::OsString;
use std::num::ParseIntError;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{ArgMatches, Command, CommandFactory, Error, FromArgMatches};
use kvs_terminal::usage::ignore_empty_env;

use super::Cli;

/// The Jaro-Winkler similarity (0 to 1) above which an argument counts as a mistyped flag.
const SIMILARITY_MIN: f64 = 0.9;

/// Characters that users type in place of `--`: a single hyphen, or a dash substituted by an editor or a web page.
const DASHES: [char; 4] = ['-', '–', '—', '−'];

/// Parses `arguments`, which start with the name of the binary.
///
/// # Errors
/// Returns a usage error, with a suggestion where possible.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, Error> {
    let mut command = ignore_empty_env(Cli::command());
    command.build();
    if let Some(problem) = find_mistyped_flag(&command, arguments) {
        let text = format!("{problem} To pass it as a value, put -- before it");
        return Err(command.error(ErrorKind::UnknownArgument, text));
    }
    let matches = command.try_get_matches_from_mut(arguments).map_err(with_tip)?;
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    Ok(Cli { command_name: command_name(&matches), ..cli })
}

/// Returns the subcommand's name for error messages. It has two words where the commands of a group need different targets.
fn command_name(matches: &ArgMatches) -> String {
    let Some((name, rest)) = matches.subcommand() else { return String::new() };
    match (name, rest.subcommand_name()) {
        ("feed" | "ring", Some(inner)) | ("dump", Some(inner @ "status")) => {
            format!("{name} {inner}")
        }
        _ => name.to_owned(),
    }
}

/// Describes the first argument that looks like a mistyped flag, or that is a flag of a sibling subcommand. Without
/// this check, an argument that allows a leading hyphen would accept it as its value.
fn find_mistyped_flag(command: &Command, arguments: &[OsString]) -> Option<String> {
    let (root, mut command, mut group) = (command, command, None);
    for argument in arguments.iter().skip(1).map_while(|argument| argument.to_str()) {
        match (argument.strip_prefix("--"), command.find_subcommand(argument)) {
            (None, None) if argument.starts_with(DASHES) => {
                let text = argument.trim_start_matches(DASHES).to_ascii_lowercase();
                let name = text.split('=').next().unwrap_or_default();
                if let Some(flag) = flags(command).find(|flag| *flag == name) {
                    return Some(format!("unknown flag {argument}; did you mean --{flag}?"));
                }
            }
            (Some(""), _) => break,
            (Some(text), _) => {
                let name = text.split('=').next().unwrap_or_default();
                if flags(command).any(|flag| flag == name) {
                    continue;
                }
                let is_similar = |flag: &&str| {
                    strsim::jaro_winkler(flag, &text.to_ascii_lowercase()) > SIMILARITY_MIN
                };
                if let Some(flag) = flags(command).find(is_similar) {
                    return Some(format!("unknown flag {argument}; did you mean --{flag}?"));
                }
                let mut others = group.iter().flat_map(|group: &&Command| group.get_subcommands());
                if let Some(other) = others.find(|other| flags(other).any(|flag| flag == name)) {
                    let [command, other] = [command, other].map(Command::get_name);
                    return Some(format!("--{name} is a flag of {other}, not of {command}."));
                }
            }
            (None, Some(subcommand)) => {
                group = (!std::ptr::eq(command, root)).then_some(command);
                command = subcommand;
            }
            (None, None) => {}
        }
    }
    None
}

fn flags(command: &Command) -> impl Iterator<Item = &str> {
    command.get_arguments().filter_map(|flag| flag.get_long())
}

/// Adds a tip to errors caused by an unquoted value or a malformed integer.
fn with_tip(mut error: Error) -> Error {
    let tip = match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::UnknownArgument, Some(ContextValue::String(word)))
            if !word.starts_with('-') && word.parse::<f64>().is_err() =>
        {
            "quote a value that contains spaces, e.g. 'hello world'"
        }
        (ErrorKind::ValueValidation, _)
            if error.source().is_some_and(|it| it.is::<ParseIntError>()) =>
        {
            "an integer must contain only digits, e.g. 1000"
        }
        _ => return error,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}
