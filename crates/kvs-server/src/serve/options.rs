//! Merges the settings of `kvs serve` from flags, environment variables and a TOML file.

use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::encoding;
use kvs_terminal::store::StoreArgs;
use kvs_terminal::usage;
use toml::{Table, Value};

use super::settings::Settings;
use super::values::Listen;

/// The [`Settings`] that were given as flags or environment variables, and so override the config file. The file uses
/// the flag names, such as `resp-addr = "127.0.0.1:6380"`.
#[derive(Clone, Debug)]
pub(crate) struct ServeOptions(ArgMatches);

impl Args for ServeOptions {
    fn augment_args(command: Command) -> Command {
        // Each flag's help text describes its default.
        let hide = |flag: clap::Arg| {
            let has_default = !flag.get_default_values().is_empty();
            flag.hide_default_value(has_default)
        };
        Settings::augment_args(command).mut_args(hide)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for ServeOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = matches.clone();
        for flag in Settings::augment_args(Command::new("kvs")).get_arguments() {
            let id = flag.get_id().as_str();
            if matches.value_source(id) == Some(ValueSource::DefaultValue) {
                // This fails only for an unknown id.
                let _ = given.try_clear_id(id);
            }
        }
        Ok(Self(given))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|options| *self = options)
    }
}

impl ServeOptions {
    /// Returns the options of a node without peers. A missing address defaults to that of `kvs serve`.
    pub(crate) fn for_demo(http: Option<Listen>, resp: Option<Listen>) -> Result<Self> {
        let ports = [("rpc", Some(Listen::ANY_PORT)), ("http", http), ("resp", resp)];
        let flag = |(port, address): (&str, Option<Listen>)| {
            address.map(|Listen(address)| format!("--{port}-addr={address}"))
        };
        let options = parse(ports.into_iter().filter_map(flag).collect());
        options.and_then(|matches| Self::from_arg_matches(&matches)).map_err(invalid)
    }

    /// Returns the path of the config file, if there is one.
    pub(super) fn config(&self) -> Option<&PathBuf> {
        self.0.get_one("config")
    }

    /// Returns the log level that overrides the config file's, if there is one.
    pub(super) fn log_level(&self) -> Option<&String> {
        self.0.get_one("log_level")
    }

    /// Applies these options and the global `store` flags on top of the config file and the defaults.
    ///
    /// # Errors
    /// As for [`read`] and [`Settings::complete`].
    pub(super) fn settings(&self, store: StoreArgs) -> Result<Settings> {
        let (mut settings, fallback) = match self.config() {
            Some(path) => read(path)?,
            None => settings_of(Vec::new()).map_err(invalid)?,
        };
        settings.update_from_arg_matches(&self.0).map_err(invalid)?;
        let store = StoreArgs {
            data_dir: store.data_dir.or(fallback.data_dir),
            backend: store.backend.or(fallback.backend),
            durability: store.durability.or(fallback.durability),
        };
        settings.complete(&store).map_err(Failure::Refused)
    }
}

/// Reads a config file by translating each setting into a flag.
///
/// # Errors
/// Fails if the file is unreadable, or has an unknown setting or an invalid value.
pub(super) fn read(path: &Path) -> Result<(Settings, StoreArgs)> {
    let name = path.display();
    let bytes = std::fs::read(path)
        .map_err(|source| Failure::input(format!("--config: cannot read {name}"), source))?;
    let refused = |problem: String| Failure::Refused(format!("--config: {name}: {problem}"));
    let text = encoding::unicode(&bytes)
        .ok_or_else(|| refused("the file is not valid UTF-8".to_owned()))?;
    let settings: Table =
        toml::from_str(&text).map_err(|problem| refused(describe_syntax_error(&text, &problem)))?;
    let flags = settings.iter().map(|(name, value)| flag(name, value));
    let flags = flags.collect::<Result<Vec<_>, _>>().map_err(refused)?;
    settings_of(flags).map_err(|problem| refused(usage::problem(&problem)))
}

fn settings_of(flags: Vec<String>) -> Result<(Settings, StoreArgs), clap::Error> {
    let matches = parse(flags)?;
    Ok((Settings::from_arg_matches(&matches)?, StoreArgs::from_arg_matches(&matches)?))
}

/// Parses `flags`, ignoring the environment.
fn parse(flags: Vec<String>) -> Result<ArgMatches, clap::Error> {
    let command = Command::new("kvs").no_binary_name(true);
    let command = StoreArgs::augment_args(Settings::augment_args(command));
    command.mut_args(|flag| flag.env(None::<&str>)).try_get_matches_from(flags)
}

fn invalid(problem: clap::Error) -> Failure {
    Failure::Refused(usage::problem(&problem))
}

/// Translates a setting of the config file into a flag.
fn flag(name: &str, value: &Value) -> Result<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => Ok(text.clone()),
        Value::Table(_) => Err(format!("{name} is a table; all settings must be at the top level")),
        value => serde_json::to_string(value).map_err(|problem| format!("{name}: {problem}")),
    };
    if name == "config" {
        return Err("config cannot be set in a config file".to_owned());
    }
    let value = match value {
        Value::Array(values) => values.iter().map(text).collect::<Result<Vec<_>, _>>()?.join(","),
        value => text(value)?,
    };
    Ok(format!("--{}={value}", name.replace('_', "-")))
}

/// Describes a TOML syntax error, with its line number.
fn describe_syntax_error(text: &str, problem: &toml::de::Error) -> String {
    let before = problem.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
    let number = before.matches('\n').count();
    let line = text.lines().nth(number).unwrap_or_default();
    let (name, value) = line.split_once('=').unwrap_or((line, ""));
    let (name, value) = (name.trim(), value.split(" #").next().unwrap_or_default().trim());
    let tip = if is_unquoted_string(value) {
        format!("; a string needs quotes: {name} = \"{value}\"")
    } else {
        String::new()
    };
    format!("line {}, {name}: {}{tip}", number + 1, problem.message())
}

/// Returns whether `value` is an unquoted string, as in `node-name = node1`.
fn is_unquoted_string(value: &str) -> bool {
    !value.starts_with(['"', '\'', '[', '{'])
        && !matches!(value, "" | "true" | "false")
        && value.parse::<f64>().is_err()
}
