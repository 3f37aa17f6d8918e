//! The list of command tables, and lookup by name.

use std::sync::LazyLock;

use crate::call::{Command, Group, Table};

/// Each data type, with the files that define its commands.
const TYPES: &[(&str, &[Group])] = &[
    (
        "board",
        &[
            super::board::COMMANDS,
            super::board::amend::COMMANDS,
            super::board::league::COMMANDS,
            super::board::many::COMMANDS,
        ],
    ),
    ("directory", &[super::file::COMMANDS]),
    ("feed", &[super::feed::COMMANDS, super::feed_entries::COMMANDS]),
    ("hash", &[super::hash::COMMANDS]),
    ("leaderboard", &[super::leaderboard::COMMANDS]),
    ("list", &[super::list::COMMANDS, super::list::pop::COMMANDS]),
    (
        "register",
        &[
            super::string::COMMANDS,
            super::string::bitmap::COMMANDS,
            super::string::hyperloglog::COMMANDS,
            super::string::lcs::COMMANDS,
            super::string::modify::COMMANDS,
        ],
    ),
    ("set", &[super::set::COMMANDS, super::set::combine::COMMANDS]),
    ("sorted", &[super::sorted_set::COMMANDS]),
    (
        "stream",
        &[
            super::stream::COMMANDS,
            super::stream::group::COMMANDS,
            super::stream::info::COMMANDS,
            super::stream::pending::COMMANDS,
            super::stream::read::COMMANDS,
        ],
    ),
    ("table", &[super::table::COMMANDS]),
    ("timeline", &[super::timeline::COMMANDS]),
    (
        "zset",
        &[
            super::zset::COMMANDS,
            super::zset::combine::COMMANDS,
            super::zset::geo::COMMANDS,
            super::zset::pop::COMMANDS,
            super::zset::range::COMMANDS,
        ],
    ),
];

/// The files that define the other commands.
const GROUPS: &[Group] = &[
    super::acl::COMMANDS,
    super::connection::COMMANDS,
    super::connection::client::COMMANDS,
    super::entity::COMMANDS,
    #[cfg(feature = "search")]
    super::ft::COMMANDS,
    super::keyspace::COMMANDS,
    super::keyspace::dump::COMMANDS,
    super::keyspace::expiry::COMMANDS,
    super::keyspace::copy::COMMANDS,
    super::keyspace::object::COMMANDS,
    super::keyspace::rename::COMMANDS,
    super::keyspace::scan::COMMANDS,
    super::pubsub::COMMANDS,
    super::replay::COMMANDS,
    super::ring::COMMANDS,
    super::ring::database::COMMANDS,
    super::ring::rows::COMMANDS,
    super::script::COMMANDS,
    #[cfg(feature = "search")]
    super::search::COMMANDS,
    super::server::cluster::COMMANDS,
    super::server::command::COMMANDS,
    super::server::config::COMMANDS,
    super::server::database::COMMANDS,
    super::server::diagnostics::COMMANDS,
    super::unsupported::COMMANDS,
    super::server::info::COMMANDS,
    super::server::memory::COMMANDS,
    super::server::replication::COMMANDS,
    super::server::sentinel::COMMANDS,
    super::sort::COMMANDS,
    super::transaction::COMMANDS,
];

/// Returns the table of all commands. Handlers use [their server's](crate::Server::commands) instead, because this
/// file lists them.
pub(crate) fn table() -> &'static Table {
    static TABLE: LazyLock<Table> =
        LazyLock::new(|| Table::new(TYPES.iter().flat_map(|(_, groups)| *groups).chain(GROUPS)));
    &TABLE
}

/// Returns all commands, sorted by name.
pub(crate) fn all() -> &'static [Command] {
    table().all()
}

/// Looks up a command, ignoring case.
pub(crate) fn find(name: &[u8]) -> Option<&'static Command> {
    table().find(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::KeyFlag::{NotKey, OW, RM, RO, RW};
    use crate::call::syntax::{alternatives, optional, parts};
    use crate::call::{Audit, Flag, Handler, Needs};

    #[test]
    fn every_data_type_has_commands() {
        let mut registered = Vec::from_iter(kvs::type_names());
        registered.sort_unstable();
        assert_eq!(Vec::from_iter(TYPES.iter().map(|(name, _)| *name)), registered);
    }

    #[test]
    fn each_command_is_registered_once_and_found_in_any_case() {
        assert!(all().is_sorted_by(|one, next| one.name < next.name), "a name is used twice");
        for command in all() {
            for name in [command.name.to_owned(), command.name.to_ascii_lowercase()] {
                assert_eq!(find(name.as_bytes()).map(|found| found.name), Some(command.name));
            }
        }
        assert!(find(b"").is_none() && find(b"GETT").is_none());
    }

    #[test]
    fn the_flags_of_each_command_are_consistent() {
        for command in all() {
            let name = command.name;
            assert!(!(command.has(Flag::Write) && command.has(Flag::ReadOnly)), "{name}");
            if command.accesses_data() && command.key_specs.is_empty() {
                assert!(command.has(Flag::NoMulti), "{name} has no keys for a transaction to lock");
            }
            assert_eq!(
                matches!(command.handler, Handler::Script),
                command.has(Flag::RunsScript),
                "{name}"
            );
            let is_in = |families: &[&str]| families.iter().any(|it| name.starts_with(it));
            if command.accesses_data() {
                assert_eq!(
                    command.has(Flag::OnlyDatabase0),
                    is_in(&["ENTITY.", "RING."]),
                    "{name}"
                );
                assert_eq!(command.has(Flag::NeverMoved), is_in(&["FILE.", "SEARCH."]), "{name}");
                let is_typed = is_in(&["ENTITY.", "RING.", "SEARCH."]);
                assert_eq!(command.has(Flag::TypedClient), is_typed, "{name}");
            }
            if let Handler::AsyncWithClient(_) = command.handler {
                assert!(command.has(Flag::NotQueued), "{name} can't run on another node");
            }
            for spec in command.key_specs {
                let modes =
                    [RO, RW, OW, RM, NotKey].iter().filter(|mode| spec.flags.contains(mode));
                assert_eq!(modes.count(), 1, "{name}");
            }
            // Redis marks the keys of `XREADGROUP` as read-only.
            let writes_a_key = name == "XREADGROUP"
                || command.key_specs.iter().any(|spec| spec.is_key() && !spec.flags.contains(&RO));
            assert!(
                command.key_specs.is_empty()
                    || writes_a_key == command.has(Flag::Write)
                    || command.has(Flag::RunsScript),
                "{name}"
            );
        }
    }

    #[test]
    fn what_needs_an_admin_is_audited_unless_monitoring_polls_it() {
        let mut unaudited = Vec::new();
        for info in table().catalog().iter().filter(|info| info.subcommand != Some(b"HELP")) {
            let command = find(info.name.as_bytes()).unwrap();
            let request = [info.name.as_bytes()].into_iter().chain(info.subcommand).map(Vec::from);
            if command.has_subcommands() == info.subcommand.is_some()
                && (matches!(command.needs_for(info.subcommand), Needs::Admin)
                    || info.name == "FLUSHDB")
                && command.audit_of(&request.collect()) == Audit::Never
            {
                unaudited.push(info.full_name());
            }
        }
        let expected = "acl|dryrun acl|log acl|users latency|histogram latency|history latency|latest latency|reset \
                        ring.backups ring.plan|join ring.plan|leave ring.plan|place ring.plan|quorum ring.snapshot|keep ring.writes|keep \
                        slowlog|get slowlog|len";
        assert_eq!(unaudited.join(" "), expected);
    }

    #[test]
    fn the_categories_are_those_of_redis() {
        for (name, expected) in [
            ("get", "read string fast"),
            ("blpop", "write list slow blocking"),
            ("keys", "keyspace read slow dangerous"),
            ("flushdb", "keyspace write slow dangerous"),
            ("sort", "write set sortedset list slow dangerous"),
            ("pfadd", "write hyperloglog fast"),
            ("geosearch", "read geo slow"),
            ("eval_ro", "slow scripting"),
            ("publish", "pubsub fast"),
            ("xinfo|stream", "read stream slow"),
            ("client|setname", "slow connection"),
            ("client|kill", "admin slow dangerous connection"),
        ] {
            let found = table().catalog().iter().find(|info| info.full_name() == name).unwrap();
            assert_eq!(Vec::from_iter(found.categories.names()).join(" "), expected, "{name}");
        }
    }

    #[test]
    fn the_arity_of_each_command_matches_its_syntax() {
        // As in Redis, these have a looser arity than their syntax implies.
        let looser = ["CONFIG", "MEMORY", "QUIT"];
        // The notation has no form for a required choice.
        let stricter = ["GEOSEARCH", "GEOSEARCHSTORE"];
        let is_exact = |name| !looser.contains(&name) && !stricter.contains(&name);
        for command in all().iter().filter(|command| is_exact(command.name)) {
            let parts = parts(command.syntax, ' ');
            let needed = parts.iter().filter(|part| optional(part).is_none()).count();
            let (least, more) = match alternatives(command.syntax).len() {
                0 | 1 => (needed, needed < parts.len() || command.syntax.contains('…')),
                _ => (needed.min(1), true),
            };
            let words = i64::try_from(least + 1).unwrap();
            let arity = if more { -words } else { words };
            assert_eq!(command.arity, arity, "{} {}", command.name, command.syntax);
        }
    }
}
