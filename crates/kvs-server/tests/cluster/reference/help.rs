//! Parses the output of `--help`, and formats its arguments as a table.

use super::{code, header, row};
use crate::support::{kvs_command, stdout_of};

/// The indentation of a description that is below its flag, and not next to it.
const DESCRIPTION_INDENT: &str = "          ";

/// The entries that clap adds.
const BUILT_IN: &[&str] = &["help", "-h, --help", "-V, --version"];

/// The help text of a command.
pub(super) struct Help {
    /// The paragraphs before the usage line.
    pub(super) about: String,
    pub(super) usage: String,
    pub(super) commands: Vec<Entry>,
    /// Positional arguments and flags, including the global ones.
    pub(super) arguments: Vec<Entry>,
    /// The lines after the last list.
    pub(super) footer: Vec<String>,
}

/// A subcommand, positional argument or flag.
#[derive(Default, PartialEq)]
pub(super) struct Entry {
    pub(super) name: String,
    pub(super) text: String,
    variable: String,
    default: String,
    /// The other notes in brackets, such as `alias: page`.
    pub(super) notes: Vec<String>,
}

impl Help {
    /// Runs `kvs WORDS --help`.
    pub(super) fn of(words: &[&str]) -> Self {
        let output = stdout_of(kvs_command(words).arg("--help").output().unwrap());
        let (about, rest) = output.split_once("\n\nUsage: ").unwrap();
        let (usage, lists) = rest.split_once("\n\n").unwrap();
        let mut commands = Vec::<Entry>::new();
        let mut arguments = Vec::<Entry>::new();
        let mut footer = Vec::new();
        let mut heading = "";
        for line in lists.lines().filter(|line| !line.trim().is_empty()) {
            let entries = if heading == "Commands:" { &mut commands } else { &mut arguments };
            if line.starts_with(DESCRIPTION_INDENT) {
                entries.last_mut().unwrap().add_paragraph(line);
            } else if line.starts_with(' ') {
                entries.push(Entry::parse(line.trim()));
            } else if line.ends_with(':') {
                heading = line;
            } else {
                footer.push(line.to_owned());
            }
        }
        for entries in [&mut commands, &mut arguments] {
            entries.retain(|entry| !BUILT_IN.contains(&entry.name.as_str()));
        }
        Self { about: about.to_owned(), usage: usage.to_owned(), commands, arguments, footer }
    }
}

impl Entry {
    /// Parses a name, and the description next to it if there is one.
    fn parse(line: &str) -> Self {
        let (name, description) = line.split_once("  ").unwrap_or((line, ""));
        let mut entry = Self { name: name.to_owned(), ..Self::default() };
        entry.add_paragraph(description);
        entry
    }

    fn add_paragraph(&mut self, paragraph: &str) {
        let mut text = paragraph.trim();
        while let Some((rest, label, value)) = split_note(text) {
            match label {
                "env" => self.variable = value.to_owned(),
                "default" => self.default = value.to_owned(),
                _ => self.notes.push(format!("{label}: {value}")),
            }
            text = rest;
        }
        if !self.text.is_empty() && !text.is_empty() {
            self.text = format!("{} ", sentence(&self.text));
        }
        self.text.push_str(text);
    }
}

/// Splits a text that ends in a note, such as `[default: 7]`, into the rest, the note's label and its value.
fn split_note(text: &str) -> Option<(&str, &str, &str)> {
    let (rest, note) = text.strip_suffix(']')?.rsplit_once('[')?;
    let (label, value) = note.split_once(": ")?;
    Some((rest.trim_end(), label, value))
}

/// Formats `arguments` as a table without empty columns. `title` is the heading of the first column.
pub(super) fn table(title: &str, arguments: &[&Entry]) -> String {
    let has_variable = arguments.iter().any(|entry| !entry.variable.is_empty());
    let has_default = arguments.iter().any(|entry| !entry.default.is_empty());
    let shown = [true, has_variable, has_default, true];
    let mut table = header(&select([title, "environment", "default", "meaning"], shown));
    for entry in arguments {
        let (name, variable) = (code(&entry.name), code(&entry.variable));
        let (default, mut meaning) = (escape(&entry.default), escape(&entry.text));
        for note in &entry.notes {
            meaning += &format!(" ({note})");
        }
        let cells = [name.as_str(), variable.as_str(), default.as_str(), meaning.as_str()];
        table += &row(&select(cells, shown));
    }
    table
}

fn select(cells: [&str; 4], shown: [bool; 4]) -> Vec<&str> {
    cells.into_iter().zip(shown).filter_map(|(cell, is_shown)| is_shown.then_some(cell)).collect()
}

/// Restores the full stop that clap removes from a summary.
pub(super) fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}

/// Escapes the characters that Markdown would interpret, except between backticks.
pub(super) fn escape(text: &str) -> String {
    let mut parts: Vec<String> = text.split('`').map(str::to_owned).collect();
    for part in parts.iter_mut().step_by(2) {
        *part = part.replace('\\', "\\\\").replace('*', "\\*").replace('<', "&lt;");
    }
    parts.join("`")
}
