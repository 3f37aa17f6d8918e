//! Rule: a module of the ring, or of the commands, uses only the modules that its row names; its tests, any above it.

use super::Violation;
use super::layers::Layer;
use super::workspace::{File, Workspace};

/// Where the modules are of which crates.
const CRATES: &[(&str, &[Layer])] = &[
    ("crates/kvs-rng/src/", MODULES),
    ("crates/kvs-consistency/src/", COMMANDS),
    ("crates/kvs-server/src/", SERVER),
];
/// Where they are written down.
const PATH: &str = "xtask/src/tidy/modules.rs";

/// The modules of `kvs-rng`, from the bottom to the top: a row names only rows above it on the page.
pub(super) const MODULES: &[Layer] = &[
    module("bytes", "byte strings in serialized messages", &[]),
    module("watch_cell", "a value whose changes tasks can await", &[]),
    module("throttle", "the rate limit for background transfers", &[]),
    module("hash", "the mapping from partitions to buckets", &[]),
    module("identity", "node and cluster ids, incarnations", &[]),
    module(
        "version",
        "dots, contexts, siblings, clocks, resolvers, causal tokens. **Invariant:** a key's state is always sent \
         and stored in full; causality doesn't depend on clocks, disks or the network",
        &["identity"],
    ),
    module(
        "layout",
        "members, quorum, the placement table, and the planner. **Invariant:** a layout is a value; the same \
         layout and change give the same bytes",
        &["hash", "identity", "version"],
    ),
    module(
        "bucket_store",
        "the interface that record and entity storage share, and the write freeze during a layout change",
        &["hash", "identity", "layout"],
    ),
    module(
        "peers",
        "traits for calling other nodes and for reading the layout",
        &["identity", "layout"],
    ),
    module(
        "transport",
        "frames, handshake, Noise and TLS, calls. **Invariant:** a failed call says whether it may have been executed",
        &["watch_cell", "identity"],
    ),
    module(
        "membership",
        "gossip, a state machine over `foca`. **Invariant:** no replica set depends on it",
        &["identity"],
    ),
    module(
        "consensus",
        "the Raft log of layouts, on `openraft`. **Invariant:** votes and entries are synced before they are \
         acknowledged",
        &["watch_cell", "identity", "layout"],
    ),
    module(
        "replica",
        "one node's copy of the records. **Invariant:** rows and leaves change in one batch; a dot is reserved on \
         disk before it is used",
        &["hash", "identity", "version", "layout", "bucket_store"],
    ),
    module(
        "hints",
        "the keys that other replicas have missed. **Invariant:** no guarantee relies on them",
        &["hash", "identity"],
    ),
    module(
        "log",
        "the replicated logs of entities. **API boundary:** `Entities`, `Owners`, `Logs`. **Invariant:** rows of entities \
         change only by committed entries; a reply that depends on a write is sent only after that write",
        &["bytes", "watch_cell", "throttle", "hash", "identity", "layout", "bucket_store", "peers"],
    ),
    module(
        "coordinator",
        "quorum reads and writes; `message.rs` has the wire messages. **API boundary:** `Ring`. **Invariant:** *not \
         applied* is reported only if no version was assigned",
        &[
            "bytes",
            "throttle",
            "hash",
            "identity",
            "layout",
            "bucket_store",
            "peers",
            "version",
            "transport",
            "replica",
            "hints",
        ],
    ),
    module(
        "node",
        "startup, background tasks and administration. **API boundary:** `Node`, `NodeConfig`, `Status`",
        &[
            "bytes",
            "hash",
            "identity",
            "layout",
            "bucket_store",
            "peers",
            "version",
            "transport",
            "membership",
            "consensus",
            "replica",
            "hints",
            "log",
            "coordinator",
        ],
    ),
];

/// The modules of `kvs-consistency`, in the same order.
pub(super) const COMMANDS: &[Layer] = &[
    module("limits", "how large commands and answers may be", &[]),
    module("cell", "a register as its row, and when values end", &[]),
    module("failure", "why a command failed, and how that travels", &["cell"]),
    module("answer", "values until they travel or are kept", &["failure"]),
    module("hash", "a hash as its rows", &["cell"]),
    module("ledger", "which hashes have changed, for indexes that follow them", &["hash"]),
    module(
        "command",
        "commands as they travel, and what each does to the rows of its entity",
        &["limits", "cell", "failure", "answer", "hash", "ledger"],
    ),
    module(
        "transaction",
        "commands on several entities in one step, where these are",
        &["failure", "answer", "ledger", "command"],
    ),
    module(
        "execute",
        "running commands where the entity is",
        &["limits", "failure", "answer", "ledger", "command", "transaction"],
    ),
    module(
        "collect",
        "garbage collection of the rows that entities leave behind",
        &["failure", "hash", "command", "execute"],
    ),
    module(
        "routing",
        "bringing commands to where the entity is",
        &["failure", "answer", "command", "transaction", "execute", "collect"],
    ),
    module(
        "handles",
        "typed handles, which make commands of what is asked",
        &["limits", "cell", "failure", "hash", "command", "routing"],
    ),
    module(
        "executor",
        "all entities of a store, by name",
        &["failure", "answer", "command", "transaction", "routing", "handles"],
    ),
    module("names", "what entities there are", &["failure", "command", "executor"]),
    module(
        "removal",
        "removing an entity, whatever it is",
        &["cell", "failure", "hash", "command", "handles", "executor"],
    ),
    module(
        "whole",
        "whole entities, out of a store and into another",
        &["command", "handles", "executor"],
    ),
];

/// The modules of `kvs-server`, in the same order.
pub(super) const SERVER: &[Layer] = &[
    module("common", "errors, output and input parsers, for the command line and the server", &[]),
    module(
        "frontend",
        "what both front ends share: passwords, TLS, the node's status",
        &["common"],
    ),
    module("telemetry", "Prometheus metrics", &["common", "frontend"]),
    module("resp", "the Redis front end", &["common", "frontend"]),
    module(
        "http",
        "the HTTP front end: `/v1`, health checks, the console",
        &["common", "frontend", "telemetry"],
    ),
    module(
        "serve",
        "`kvs serve`: configuration, startup and shutdown of a node",
        &["common", "frontend", "telemetry", "resp", "http"],
    ),
    module("cli", "argument parsing and the subcommands", &["common", "frontend", "serve"]),
];

const fn module(
    name: &'static str,
    holds: &'static str,
    may_use: &'static [&'static str],
) -> Layer {
    Layer { name, holds, may_use, behind: &[] }
}

/// Compares what the files of each module name with the table.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let files = workspace.files.iter().filter(|file| file.is_rust());
    files
        .filter_map(|file| Some((module_of(&file.path)?, file)))
        .flat_map(|((modules, name), file)| check_file(modules, name, file))
        .collect()
}

/// The module that a file belongs to, and those of its crate; the front page belongs to none.
fn module_of(path: &str) -> Option<(&'static [Layer], &str)> {
    let (inner, modules) =
        CRATES.iter().find_map(|(root, modules)| Some((path.strip_prefix(root)?, *modules)))?;
    let first = inner.split('/').next()?;
    let name = first.strip_suffix(".rs").unwrap_or(first);
    (!["lib", "main"].contains(&name)).then_some((modules, name))
}

fn check_file(modules: &[Layer], name: &str, file: &File) -> Vec<Violation> {
    let Some(place) = modules.iter().position(|module| module.name == name) else {
        let what = format!("`{name}` is not in the table of modules ({PATH})");
        return vec![Violation::new(&file.path, 1, what)];
    };
    let (above, own) = modules.split_at(place);
    let may_use = own.first().map_or(&[][..], |module| module.may_use);
    let mut is_test = file.path.contains("/tests/");
    let mut found = Vec::new();
    for (number, line) in file.lines().filter(|(_, line)| !line.trim_start().starts_with("//")) {
        is_test |= line == "mod tests {";
        for used in used_in(line).filter(|used| *used != name) {
            let is_allowed = match is_test {
                true => above.iter().any(|module| module.name == used),
                false => may_use.contains(&used),
            };
            let what = match used {
                "" => "each module of the crate is named in a `use` of its own".to_owned(),
                _ if is_allowed => continue,
                _ => format!("the module `{name}` may not use `{used}`"),
            };
            found.push(Violation::new(&file.path, number, what));
        }
    }
    found
}

/// The modules that a line of code names, from the root of the crate.
fn used_in(line: &str) -> impl Iterator<Item = &str> {
    let paths = line.split("crate::").skip(1);
    paths.map(|path| path.split(|c: char| c != '_' && !c.is_alphanumeric()).next().unwrap_or(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_name_only_rows_above_them() {
        for (_, modules) in CRATES {
            for (index, module) in modules.iter().enumerate() {
                let above = modules.get(..index).unwrap();
                let is_above = |name: &str| above.iter().any(|module| module.name == name);
                assert!(module.may_use.iter().all(|name| is_above(name)), "{}", module.name);
                assert!(!is_above(module.name), "{} is there twice", module.name);
            }
        }
    }

    #[test]
    fn use_follows_the_table() {
        let cases = [
            ("log/mod.rs", "use crate::peers::Peers;", None),
            ("log/mod.rs", "use crate::log::Entry;", None),
            ("log/mod.rs", "//! See [`coordinator`](crate::coordinator).", None),
            (
                "log/mod.rs",
                "use crate::coordinator::Peers;",
                Some("the module `log` may not use `coordinator`"),
            ),
            (
                "log/disk/a.rs",
                "fn a(b: crate::replica::B) {}",
                Some("the module `log` may not use `replica`"),
            ),
            ("log/tests/a.rs", "use crate::replica::tests::disk;", None),
            ("log/a.rs", "mod tests {\n    use crate::replica::A;", None),
            (
                "log/tests/a.rs",
                "use crate::node::Node;",
                Some("the module `log` may not use `node`"),
            ),
            (
                "log/a.rs",
                "use crate::{hash, identity};",
                Some("each module of the crate is named in a `use` of its own"),
            ),
            (
                "more.rs",
                "",
                Some("`more` is not in the table of modules (xtask/src/tidy/modules.rs)"),
            ),
            ("lib.rs", "pub use crate::node::Node;", None),
        ];
        for (path, text, expected) in cases {
            let path = format!("{}{path}", CRATES[0].0);
            let violations = check(&Workspace::new(serde_json::json!([]), &[(&path, text)]));
            let what = violations.first().map(|violation| violation.what.as_str());
            assert_eq!(what, expected, "{path}: {text}");
        }
        let (path, text) = ("crates/kvs-consistency/src/command/a.rs", "use crate::routing::A;");
        let violations = check(&Workspace::new(serde_json::json!([]), &[(path, text)]));
        assert_eq!(violations[0].what, "the module `command` may not use `routing`");
        let (path, text) = ("crates/kvs-server/src/http/a.rs", "use crate::resp::Server;");
        let violations = check(&Workspace::new(serde_json::json!([]), &[(path, text)]));
        assert_eq!(violations[0].what, "the module `http` may not use `resp`");
    }
}
