//! The table of all commands, and lookup by name.

use kvs_frontend::access::users::CommandInfo;

use super::spec::{Command, Group};
use super::syntax;
use crate::wire::{Reply, Request};

/// The rows of all groups, sorted by name.
pub(crate) struct Table {
    commands: Vec<Command>,
    catalog: Vec<CommandInfo<'static>>,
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
        Self { commands, catalog }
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
        let index = self.commands.binary_search_by(|command| {
            command.name.bytes().cmp(name.iter().map(u8::to_ascii_uppercase))
        });
        self.commands.get(index.ok()?)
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
