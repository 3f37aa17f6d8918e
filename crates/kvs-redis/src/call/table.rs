//! The table of all commands, and lookup by name.

use kvs_frontend::access::users::CommandInfo;

use super::spec::{Command, Group};
use super::syntax;
use crate::wire::{Reply, Request, is};

/// The rows of all groups, sorted by name.
pub(crate) struct Table {
    commands: Vec<Command>,
    /// The [`prefix`] of each name, so that a search compares integers.
    prefixes: Vec<u64>,
    catalog: Vec<CommandInfo<'static>>,
}

/// Returns the first eight bytes of `name` in uppercase, as a number that sorts like them.
fn prefix(name: &[u8]) -> u64 {
    (0..8).fold(0, |prefix, at| {
        prefix << 8 | u64::from(name.get(at).map_or(0, u8::to_ascii_uppercase))
    })
}

impl Table {
    pub(crate) fn new(groups: impl Iterator<Item = &'static Group>) -> Self {
        let mut commands = Vec::new();
        for group in groups {
            commands.extend(group.commands.iter().map(|command| command.in_group(group)));
        }
        commands.sort_unstable_by_key(|command| command.name);
        let mut catalog = Vec::new();
        for command in &commands {
            catalog.push(command.info(None));
            catalog
                .extend(command.subcommands().iter().map(|it| command.info(Some(it.as_bytes()))));
        }
        let prefixes = commands.iter().map(|command| prefix(command.name.as_bytes())).collect();
        Self { commands, prefixes, catalog }
    }

    pub(crate) fn all(&self) -> &[Command] {
        &self.commands
    }

    /// Returns what ACL rules can name: each command, followed by its subcommands.
    pub(crate) fn catalog(&self) -> &[CommandInfo<'static>] {
        &self.catalog
    }

    /// Looks up a command, ignoring case.
    pub(crate) fn find(&self, name: &[u8]) -> Option<&Command> {
        let wanted = prefix(name);
        let first = self.prefixes.partition_point(|prefix| *prefix < wanted);
        let rows = self.commands.get(first..)?.iter().zip(self.prefixes.get(first..)?);
        let mut rows = rows.map_while(|(row, prefix)| (*prefix == wanted).then_some(row));
        rows.find(|row| is(name, row.name))
    }

    /// Returns the position of one of this table's rows in [`all`](Self::all).
    pub(crate) fn index_of(&self, command: &Command) -> Option<usize> {
        self.commands.element_offset(command)
    }

    /// Iterates over the keys that a request names.
    pub(crate) fn keys<'a>(&'a self, request: &'a Request) -> impl Iterator<Item = &'a Vec<u8>> {
        let command = request.first().and_then(|name| self.find(name));
        command.into_iter().flat_map(|command| command.keys(request))
    }

    /// Writes the reply to `HELP` for the command `name`, which lists its subcommands.
    pub(crate) fn help(&self, name: &str, reply: &mut Reply) {
        let syntax = self.find(name.as_bytes()).map_or("", |command| command.syntax);
        let subcommands = syntax::alternatives(syntax);
        reply.array(subcommands.len() + 1);
        reply.simple(&format!("{name} <subcommand> [<arg> ...]. Subcommands are:"));
        subcommands.into_iter().for_each(|subcommand| reply.simple(subcommand));
    }
}
