//! The ACL categories of commands, which follow from their rows.

use kvs_frontend::access::users::{Categories, CommandInfo};

use super::flag::Flag;
use super::spec::{Command, Needs};
use super::syntax;
use crate::wire::Request;

impl Command {
    /// Returns the names of the subcommands in the command's syntax.
    pub(crate) fn subcommands(&self) -> Vec<&'static str> {
        if !self.has_subcommands() {
            return Vec::new();
        }
        let forms = syntax::alternatives(self.syntax).into_iter();
        let mut names: Vec<_> = forms.filter_map(|form| form.split(' ').next()).collect();
        names.push("HELP");
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Describes the command, or one of its subcommands, for ACL rules.
    pub(crate) fn info<'a>(&self, subcommand: Option<&'a [u8]>) -> CommandInfo<'a> {
        self.describe(subcommand, self.has(Flag::Write))
    }

    /// Describes one request for ACL rules. An encoded query of a typed client is in `@read`, not in `@write`.
    pub(crate) fn info_of<'a>(&self, request: &'a Request) -> CommandInfo<'a> {
        let subcommand = request.get(1).filter(|_| self.has_subcommands()).map(Vec::as_slice);
        self.describe(subcommand, self.has(Flag::Write) && !self.is_read_only(request))
    }

    fn describe<'a>(&self, subcommand: Option<&'a [u8]>, writes: bool) -> CommandInfo<'a> {
        let needs = self.needs_for(subcommand);
        let reads = !writes && self.accesses_data() && !self.has(Flag::RunsScript);
        let is_admin = self.has(Flag::Admin) || matches!(needs, Needs::Admin);
        let by_flags = [
            (reads, Categories::READ),
            (writes, Categories::WRITE),
            (is_admin, Categories::ADMIN.with(Categories::DANGEROUS)),
            (self.has(Flag::Fast), Categories::FAST),
            (!self.has(Flag::Fast), Categories::SLOW),
            (self.is_blocking(), Categories::BLOCKING),
        ];
        let of_group = self.categories.unwrap_or_else(|| of_group(self.group));
        let by_flags = by_flags.into_iter().filter(|(applies, _)| *applies);
        let categories = by_flags.fold(of_group, |all, (_, categories)| all.with(categories));
        CommandInfo {
            name: self.name,
            subcommand,
            categories,
            is_basic: matches!(needs, Needs::Login),
        }
    }
}

fn of_group(group: &str) -> Categories {
    match group {
        "bitmap" => Categories::BITMAP,
        "connection" => Categories::CONNECTION,
        "generic" => Categories::KEYSPACE,
        "geo" => Categories::GEO,
        "hash" => Categories::HASH,
        "hyperloglog" => Categories::HYPERLOGLOG,
        "list" => Categories::LIST,
        "pubsub" => Categories::PUBSUB,
        "scripting" => Categories::SCRIPTING,
        "search" => Categories::SEARCH,
        "set" => Categories::SET,
        "sorted-set" => Categories::SORTEDSET,
        "stream" => Categories::STREAM,
        "string" => Categories::STRING,
        "transactions" => Categories::TRANSACTION,
        _ => Categories::NONE,
    }
}
