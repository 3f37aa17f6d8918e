//! Generates the reference of the command line from the `--help` of every visible command.

use super::help::{Entry, Help, escape, sentence, table};

/// A command, with its subcommands.
struct Command {
    /// The words that run it, such as `kvs feed add`.
    path: String,
    help: Help,
    /// In the order of `help.commands`.
    subcommands: Vec<Command>,
}

pub(super) fn page() -> String {
    let root = Command::load("kvs".to_owned());
    let mut page = "# Command line\n\nAll commands of the `kvs` binary. The \
        [guide](../guide/cli.md) shows how to use them. `kvs COMMAND --help` prints the same \
        descriptions, and `kvs --version` prints the version.\n\n"
        .to_owned();
    for (entry, command) in root.children() {
        page += &format!("- {}: {}\n", command.link(&entry.name), escape(&entry.text));
    }
    page += "\n## Global flags\n\n";
    for line in &root.help.footer {
        page += &format!("{}\n", escape(line));
    }
    let global: Vec<&Entry> = root.help.arguments.iter().collect();
    page +=
        &format!("\nThese flags can go before or after a command:\n\n{}", table("flag", &global));
    for (entry, command) in root.children() {
        page += &command.section(&entry.notes, &global);
    }
    page
}

impl Command {
    fn load(path: String) -> Self {
        let words: Vec<&str> = path.split(' ').skip(1).collect();
        let help = Help::of(&words);
        let paths = help.commands.iter().map(|entry| format!("{path} {}", entry.name));
        let subcommands = paths.map(Self::load).collect();
        Self { path, help, subcommands }
    }

    /// Returns each subcommand with its entry in this command's help.
    fn children(&self) -> impl Iterator<Item = (&Entry, &Self)> {
        self.help.commands.iter().zip(&self.subcommands)
    }

    fn link(&self, label: &str) -> String {
        format!("[`{label}`](#{})", self.path.replace(' ', "-"))
    }

    /// Returns the command's arguments. Those of a group are the ones that all its subcommands share.
    fn arguments(&self) -> Vec<&Entry> {
        let first = self.subcommands.first().unwrap_or(self);
        let mut arguments: Vec<&Entry> = first.help.arguments.iter().collect();
        for command in &self.subcommands {
            arguments.retain(|entry| command.help.arguments.contains(entry));
        }
        arguments
    }

    /// Describes the command and its subcommands, without the arguments that an enclosing section has `stated`.
    fn section(&self, notes: &[String], stated: &[&Entry]) -> String {
        let Self { path, help, subcommands } = self;
        let level = "#".repeat(path.split(' ').count());
        let mut text = format!("\n{level} {path}\n\n```text\n{}", help.usage);
        for note in notes {
            text += &format!("    # {note}");
        }
        let about = match help.about.split_once("\n\n") {
            Some((summary, details)) => format!("{}\n\n{details}", sentence(summary)),
            None => sentence(&help.about),
        };
        text += &format!("\n```\n\n{}\n", escape(&about));
        if path == "kvs serve" {
            text += "\n[Settings](settings.md) lists its flags.\n";
            return text;
        }

        let mut arguments = self.arguments();
        arguments.retain(|entry| !stated.contains(entry));
        if !subcommands.is_empty() {
            let links: Vec<String> =
                self.children().map(|(entry, command)| command.link(&entry.name)).collect();
            text += &format!("\nCommands: {}.\n", links.join(", "));
        }
        if !arguments.is_empty() {
            let title =
                if subcommands.is_empty() { "argument" } else { "argument of every command" };
            text += &format!("\n{}", table(title, &arguments));
        }
        arguments.extend_from_slice(stated);
        for (entry, command) in self.children() {
            text += &command.section(&entry.notes, &arguments);
        }
        text
    }
}
