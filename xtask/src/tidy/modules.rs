//! Rule: a module uses only the modules that its row names. Its tests may use any earlier row.

use super::layers::{Layer, row as module};
use super::workspace::{File, Workspace};
use super::{Violation, imports};

/// The checked source directories, each with its table of modules.
const CRATES: &[(&str, &[Layer])] = &[
    ("crates/kvs-rng/src/", MODULES),
    ("crates/kvs-consistency/src/", COMMANDS),
    ("crates/kvs-server/src/", SERVER),
    ("crates/kvs-redis/src/", REDIS),
    ("crates/kvs-core/src/", CORE),
];
/// The path of this file, for messages.
const PATH: &str = "xtask/src/tidy/modules.rs";

/// The modules of `kvs-rng`, lowest layer first. A row may use only earlier rows.
pub(super) const MODULES: &[Layer] = &[
    module("bytes", "byte strings in serialized messages", &[]),
    module("watch_cell", "a value whose changes tasks can await", &[]),
    module("rare_cell", "a mutex that readers skip while it is empty", &[]),
    module("throttle", "the rate limit for background transfers", &[]),
    module("scheduling", "the delay of this node's tasks, which stretches its timeouts", &[]),
    module("hash", "the mapping from partitions to buckets, from `kvs-core`", &[]),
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
        &["rare_cell", "hash", "identity", "layout"],
    ),
    module(
        "peers",
        "traits for calling other nodes and for reading the layout",
        &["scheduling", "identity", "layout"],
    ),
    module(
        "transport",
        "frames, handshake, Noise and TLS, calls. **Invariant:** a failed call says whether it may have been executed",
        &["watch_cell", "scheduling", "identity"],
    ),
    module(
        "membership",
        "gossip, a state machine over `foca`. **Invariant:** no replica set depends on it",
        &["scheduling", "identity"],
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
        "the replicated logs of entities. **API boundary:** `Entities`, `Owners`, `Logs`. **Invariant:** with several replicas, \
         an entity's rows hold only committed writes (a sole replica may bypass the log); a reply that depends on a write is sent only after that write",
        &[
            "bytes",
            "watch_cell",
            "rare_cell",
            "throttle",
            "scheduling",
            "hash",
            "identity",
            "layout",
            "bucket_store",
            "peers",
        ],
    ),
    module(
        "coordinator",
        "quorum reads and writes; `message.rs` has the wire messages. **API boundary:** `Ring`. **Invariant:** *not \
         applied* is reported only if no version was assigned",
        &[
            "bytes",
            "throttle",
            "scheduling",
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
            "watch_cell",
            "scheduling",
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
    module("limits", "size limits of commands and replies", &[]),
    module("events", "records and publishes the keyspace events of typed writes", &[]),
    module("protocol", "the payloads of the commands that belong to no data type", &[]),
    module(
        "registry",
        "the list of data types, from which `Command` and its dispatch are generated; `Failure`",
        &["protocol", "events"],
    ),
    module("reply", "replies and their encoding", &["registry"]),
    module(
        "waves",
        "runs commands concurrently, but few whose replies could repeat the same data",
        &["registry"],
    ),
    module("changelog", "dirty keys for search indexes", &["protocol", "registry", "reply"]),
    module(
        "command",
        "encoding, classifying and applying a command",
        &["limits", "protocol", "registry", "reply", "events"],
    ),
    module("timers", "stored timers for the closings of boards", &["registry"]),
    module("expiry_timers", "timers that report expired keys", &["timers"]),
    module(
        "transaction",
        "the owner's side of transactions, and leases",
        &["timers", "expiry_timers", "protocol", "registry", "reply", "changelog", "events"],
    ),
    module(
        "execute",
        "runs a command at the owner, under the entity's lock",
        &[
            "protocol",
            "registry",
            "reply",
            "waves",
            "changelog",
            "timers",
            "expiry_timers",
            "transaction",
            "events",
        ],
    ),
    module("redis_settings", "the settings that all Redis ports of a ring share", &[]),
    module(
        "outbox",
        "delivers the feed entries that entities have committed to, such as the closings of boards",
        &["registry", "reply", "execute", "redis_settings"],
    ),
    module(
        "scheduler",
        "runs the timers that are due",
        &["registry", "timers", "expiry_timers", "outbox"],
    ),
    module(
        "gc",
        "garbage collection of the rows that entities leave behind",
        &["protocol", "registry", "timers", "expiry_timers", "execute", "outbox", "scheduler"],
    ),
    module("reply_cache", "replies for readers that accept a maximum age", &[]),
    module(
        "routing",
        "sends each command to the entity's owner",
        &[
            "reply_cache",
            "protocol",
            "registry",
            "reply",
            "waves",
            "command",
            "transaction",
            "execute",
            "outbox",
            "gc",
        ],
    ),
    module(
        "executor",
        "the entry point: untyped handles, paging, batches, the API of transactions",
        &["protocol", "registry", "reply", "waves", "transaction", "routing"],
    ),
    module(
        "bulk",
        "builds large values beside the old ones, and replaces whole rankings",
        &["protocol", "registry", "reply", "routing", "executor"],
    ),
    module(
        "keyspace",
        "listing, dump and restore of keys of any type",
        &["protocol", "registry", "reply", "command", "outbox", "executor"],
    ),
    module(
        "handles",
        "the typed handles, one per data type; deletion and expiry",
        &["limits", "protocol", "registry", "command", "outbox", "routing", "executor", "bulk"],
    ),
    module(
        "internal",
        "what only the other crates of kvs use",
        &[
            "protocol",
            "registry",
            "waves",
            "reply_cache",
            "routing",
            "executor",
            "bulk",
            "keyspace",
            "handles",
        ],
    ),
];

/// The modules of `kvs-server`, in the same order.
pub(super) const SERVER: &[Layer] = &[
    module("backups", "scheduled backups", &[]),
    module("builder", "starts and stops the ports. **API boundary:** `Server`", &["backups"]),
    module("allocator", "the global allocator. **Invariant:** only `main.rs` declares it", &[]),
    module("binary", "what `main.rs` passes to the library", &[]),
    module("signals", "SIGTERM and SIGINT", &[]),
    module("s3_flags", "the flags for S3-compatible storage and for backup keys", &[]),
    module(
        "serve",
        "`kvs serve`: settings, logging and reloading",
        &["backups", "builder", "binary", "signals", "s3_flags"],
    ),
    module(
        "cli",
        "argument parsing and the subcommands",
        &["binary", "signals", "s3_flags", "serve"],
    ),
];

/// The modules of the Redis front end, in the same order.
pub(super) const REDIS: &[Layer] = &[
    module("wire", "the request parser, replies and their decoder, and `ErrorReply`", &[]),
    module(
        "state",
        "the parts of a server's state: memory, statistics, pub/sub, monitors, blocked clients. **Invariant:** none knows the server or a command",
        &["wire"],
    ),
    module("script", "Lua. **API boundary:** `Scripts`, `Host`", &["wire"]),
    module(
        "call",
        "what a handler sees: `Server`, `Client`, `Call`; a command's row, and the access checks; the `Batch` message",
        &["wire", "state", "script"],
    ),
    module("commands", "the handlers and their tables", &["wire", "state", "call"]),
    module(
        "batch",
        "runs transactions and their scripts at the owner of their keys. **Invariant:** only `result.rs` knows how a result is encoded between nodes",
        &["wire", "state", "script", "call", "commands"],
    ),
    module(
        "connection",
        "the listener, the pipeline, dispatch, admission control and the logs",
        &["wire", "state", "script", "call", "commands", "batch"],
    ),
    module(
        "command_line",
        "the console's commands, over an in-memory connection",
        &["wire", "call", "commands", "connection"],
    ),
    module(
        "port",
        "opens a port. **API boundary:** `serve`, `Options`",
        &["state", "script", "call", "connection", "command_line"],
    ),
];

/// The modules of `kvs-core`, in the same order.
pub(super) const CORE: &[Layer] = &[
    module("batch", "atomic batches of puts and deletes", &[]),
    module("binary", "postcard, with readable errors", &[]),
    module("simulated", "the lower limit and the switches that the simulation sets", &[]),
    module("limits", "size limits of keys, values, batches and pages", &["batch", "simulated"]),
    module("memory", "the memory budget of the process, and its pools", &[]),
    module("error", "`DbaError`, and whether a failed write may have been applied", &["limits"]),
    module("key", "partition and clustering keys", &["limits"]),
    module("database", "the numbered databases and their reserved prefix", &["limits", "error"]),
    module("bucket", "the mapping from partitions to buckets", &["database"]),
    module("scan", "ranges, scans and resume tokens", &["limits", "error"]),
    module("page", "the rows that a scan returns", &["scan"]),
    module("page_stream", "turns pages into a stream of rows", &["error", "scan", "page"]),
    module("heads", "the first row of each partition, for listing entities", &["page"]),
    module("env", "injectable clock, randomness, tasks and network", &[]),
    module("codec", "value encodings, schema versions and shapes", &["binary", "limits", "error"]),
    module("session", "session tokens", &["binary", "limits", "error", "codec"]),
    module("causal_token", "the siblings of a plain record, and their token", &["error"]),
    module("command_id", "the ids that make retries safe", &["error", "env"]),
    module("idempotency_key", "the same, chosen by the caller", &["limits", "error", "codec"]),
    module("shards", "state split by name or number, with one mutex per shard", &[]),
    module("lock_guard", "the guard of an entity's lock", &["shards"]),
    module(
        "pending_commits",
        "the commits that a pipeline waits for separately",
        &["error", "lock_guard"],
    ),
    module(
        "options",
        "per-call options",
        &["env", "session", "command_id", "idempotency_key", "pending_commits"],
    ),
    module("lock", "per-entity locks", &["error", "shards", "lock_guard", "options"]),
    module(
        "key_events",
        "events of all keys, for notifications and client-side caches",
        &["codec", "memory"],
    ),
    module(
        "pins",
        "copy-on-write snapshots of single entities",
        &["memory", "error", "scan", "env"],
    ),
    module("prefetch", "which entities have been waiting for the disk", &[]),
    module("notify", "change notifications for watchers", &["shards", "key_events"]),
    module("rank", "the trait for rank queries", &["error", "scan", "options"]),
    module(
        "dba",
        "the store contract. It names `heads`, `lock`, `notify` and `rank` only for its hidden methods, which `entity` calls",
        &[
            "batch",
            "limits",
            "error",
            "key",
            "scan",
            "page",
            "page_stream",
            "heads",
            "options",
            "lock",
            "notify",
            "pins",
            "prefetch",
            "rank",
        ],
    ),
    module("stream", "streaming scans over a `Dba`", &["scan", "page", "page_stream", "dba"]),
    module("records", "pages of a ring's records and snapshots", &["key", "dba"]),
    module("format", "stored keys and envelopes", &["limits", "error", "key", "scan"]),
    module(
        "data_dir",
        "the data directory's lock, free space, saved time and record of lost writes",
        &["error", "env"],
    ),
    module(
        "engine",
        "the storage backends",
        &["binary", "batch", "error", "scan", "env", "format", "data_dir"],
    ),
    module(
        "store",
        "the contract, implemented over an engine",
        &[
            "binary", "shards", "batch", "limits", "memory", "error", "key", "scan", "page",
            "heads", "env", "codec", "options", "lock", "pins", "prefetch", "dba", "stream",
            "format", "data_dir", "engine",
        ],
    ),
    module(
        "entity",
        "serialized execution of commands over any `Dba`",
        &[
            "binary",
            "simulated",
            "shards",
            "batch",
            "limits",
            "memory",
            "error",
            "key",
            "database",
            "scan",
            "page",
            "heads",
            "env",
            "codec",
            "command_id",
            "idempotency_key",
            "pending_commits",
            "options",
            "lock",
            "notify",
            "pins",
            "prefetch",
            "key_events",
            "rank",
            "dba",
            "stream",
            "format",
        ],
    ),
    module(
        "testing",
        "test doubles for other crates",
        &[
            "batch", "limits", "error", "key", "scan", "page", "env", "options", "lock", "pins",
            "dba",
        ],
    ),
    module(
        "file",
        "chunked files",
        &[
            "batch", "limits", "error", "key", "scan", "page", "env", "codec", "options", "dba",
            "stream", "entity",
        ],
    ),
    module(
        "conformance",
        "the contract as a test suite",
        &["batch", "limits", "error", "key", "scan", "page", "env", "options", "dba", "stream"],
    ),
    module(
        "internal",
        "what only the other crates of kvs use",
        &[
            "binary",
            "simulated",
            "shards",
            "key_events",
            "records",
            "data_dir",
            "store",
            "entity",
            "file",
        ],
    ),
];

/// Checks the imports of every file against the table.
pub(super) fn check(workspace: &Workspace) -> Vec<Violation> {
    let files = workspace.files.iter().filter(|file| file.is_rust());
    let pairs = files.flat_map(|file| CRATES.iter().map(move |table| (table, file)));
    pairs.flat_map(|((root, modules), file)| check_file(root, modules, file)).collect()
}

/// Returns a file's module below `root`. The root's own file and its tests belong to no module.
fn module_of<'a>(root: &str, path: &'a str) -> Option<&'a str> {
    let first = path.strip_prefix(root)?.split('/').next()?;
    let name = first.strip_suffix(".rs").unwrap_or(first);
    (!["lib", "main", "mod", "tests"].contains(&name)).then_some(name)
}

fn check_file(root: &str, modules: &[Layer], file: &File) -> Vec<Violation> {
    let Some(name) = module_of(root, &file.path) else { return Vec::new() };
    let Some(index) = modules.iter().position(|module| module.name == name) else {
        let what = format!("`{name}` is not in the table of modules ({PATH})");
        return vec![Violation::new(&file.path, 1, what)];
    };
    let (above, own) = modules.split_at(index);
    let may_use = own.first().map_or(&[][..], |module| module.may_use);
    let mut found = Vec::new();
    for import in imports::read(file) {
        let Some(&used) = import.path.first() else { continue };
        let is_allowed = match import.is_test {
            true => used == "tests" || above.iter().any(|module| module.name == used),
            false => may_use.contains(&used),
        };
        let what = match import.is_in_root_group {
            true => "import each module of the crate in a separate `use`".to_owned(),
            false if is_allowed || used == name => continue,
            false => format!("the module `{name}` may not use `{used}`"),
        };
        found.push(Violation::new(&file.path, import.line, what));
    }
    // A group has one import for each of its items.
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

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
            ("log/tests.rs", "use crate::replica::A;", None),
            ("log/a.rs", "mod tests {\n    use crate::replica::A;", None),
            (
                "log/tests/a.rs",
                "use crate::node::Node;",
                Some("the module `log` may not use `node`"),
            ),
            (
                "log/mod.rs",
                "use super::replica::A;",
                Some("the module `log` may not use `replica`"),
            ),
            (
                "log/a.rs",
                "use crate::{hash, identity};",
                Some("import each module of the crate in a separate `use`"),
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
        let (path, text) = ("crates/kvs-redis/src/call/a.rs", "use crate::batch::B;");
        let violations = check(&Workspace::new(serde_json::json!([]), &[(path, text)]));
        assert_eq!(violations[0].what, "the module `call` may not use `batch`");
    }
}
