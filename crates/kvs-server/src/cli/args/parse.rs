//! The command line as people type it.

use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::num::ParseIntError;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory, Error, FromArgMatches};

use super::Cli;

/// How much a text is like a flag that is meant, from 0 to 1.
const LIKENESS: f64 = 0.9;

/// What may stand before a flag in place of two hyphens: one, or what editors and web pages make of them.
const DASHES: [char; 4] = ['-', '–', '—', '−'];

/// What these arguments, the program's name first, ask for.
///
/// # Errors
/// A wrong usage, with what was probably meant.
pub(crate) fn parse(arguments: &[OsString]) -> Result<Cli, Error> {
    let mut command = without_empty(Cli::command());
    command.build();
    if let Some(problem) = mistyped(&command, arguments) {
        let text = format!("{problem}; if it is a text, put -- before it");
        return Err(command.error(ErrorKind::UnknownArgument, text));
    }
    let matches = command.try_get_matches_from_mut(arguments).map_err(with_tip)?;
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut command))
}

/// The command without variables of the environment that are empty: those say nothing.
fn without_empty(command: Command) -> Command {
    let is_empty = |name: &OsStr| std::env::var_os(name).is_some_and(|value| value.is_empty());
    let command = command.mut_args(|argument| match argument.get_env().is_some_and(is_empty) {
        true => argument.env(None::<&str>),
        false => argument,
    });
    command.mut_subcommands(without_empty)
}

/// What is wrong with an argument that is nearly a flag of its command, or one of another command of the same
/// group, as `kvs feed` is one. Where texts may begin with a hyphen, it would be taken for one.
fn mistyped(command: &Command, arguments: &[OsString]) -> Option<String> {
    let (program, mut command, mut group) = (command, command, None);
    for argument in arguments.iter().skip(1).map_while(|argument| argument.to_str()) {
        match (argument.strip_prefix("--"), command.find_subcommand(argument)) {
            (None, None) if argument.starts_with(DASHES) => {
                let text = argument.trim_start_matches(DASHES).to_ascii_lowercase();
                let name = text.split('=').next().unwrap_or_default();
                if let Some(flag) = flags(command).find(|flag| *flag == name) {
                    return Some(format!("there is no flag {argument}, but --{flag}"));
                }
            }
            (Some(""), _) => break,
            (Some(text), _) => {
                let name = text.split('=').next().unwrap_or_default();
                if flags(command).any(|flag| flag == name) {
                    continue;
                }
                let is_like =
                    |flag: &&str| strsim::jaro_winkler(flag, &text.to_ascii_lowercase()) > LIKENESS;
                if let Some(flag) = flags(command).find(is_like) {
                    return Some(format!("there is no flag {argument}, but --{flag}"));
                }
                let mut others = group.iter().flat_map(|group: &&Command| group.get_subcommands());
                if let Some(other) = others.find(|other| flags(other).any(|flag| flag == name)) {
                    let [command, other] = [command, other].map(Command::get_name);
                    return Some(format!("--{name} is a flag of {other}, not of {command}"));
                }
            }
            (None, Some(subcommand)) => {
                group = (!std::ptr::eq(command, program)).then_some(command);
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

/// The same error, and what to do about a text that came as several words, or about a number.
fn with_tip(mut error: Error) -> Error {
    let tip = match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::UnknownArgument, Some(ContextValue::String(word)))
            if !word.starts_with('-') && word.parse::<f64>().is_err() =>
        {
            "a text of several words needs quotes, as in 'hello world'"
        }
        (ErrorKind::ValueValidation, _)
            if error.source().is_some_and(|it| it.is::<ParseIntError>()) =>
        {
            "a whole number has digits only, as in 1000"
        }
        _ => return error,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}
