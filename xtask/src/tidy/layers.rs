//! The layer table, which defines the allowed dependencies between crates.

/// A crate or module, and its allowed dependencies.
pub(super) struct Layer {
    pub(super) name: &'static str,
    /// A one-line description.
    pub(super) holds: &'static str,
    /// The crates it may use.
    pub(super) may_use: &'static [&'static str],
    /// Crates it may use only as optional dependencies, each with the only feature
    /// that may enable it.
    pub(super) behind: &'static [(&'static str, &'static str)],
}

/// The path of this file, for messages.
pub(super) const PATH: &str = "xtask/src/tidy/layers.rs";

/// The only crate that rows need not name.
pub(super) const MACROS: &str = "kvs-macros";

/// The crates, lowest layer first. A row may use only earlier rows.
pub(super) const LAYERS: &[Layer] = &[
    row(MACROS, "macros that shorten the build; every crate may use it", &[]),
    row(
        "kvs-core",
        "keys and limits, the `Dba` contract and its conformance suite, the backends, \
         codec and schema versions, entities, chunked files, injectable clock and randomness",
        &[],
    ),
    row(
        "kvs-rng",
        "the ring: placement, membership, transport, replica store, quorums, repair, \
         rebalancing, backup, the replicated logs of entities",
        &["kvs-core"],
    ),
    row("kvs-feed", "typed feeds over any store", &["kvs-core"]),
    row(
        "kvs-sort",
        "typed sorted sets and leaderboards, and tables with indexes, over any store",
        &["kvs-core"],
    ),
    row(
        "kvs-collections",
        "registers, and Redis hashes, lists, sets, sorted sets and streams, over any store",
        &["kvs-core"],
    ),
    row(
        "kvs-search",
        "full-text indexes and queries over typed records, kept in any store",
        &["kvs-core"],
    ),
    row("kvs-sharding", "one owner per entity: routing, mailboxes, handoff", &["kvs-core"])
        .behind(&[("kvs-rng", "cluster")]),
    row(
        "kvs-consistency",
        "orders and routes the commands of all data types; transactions, garbage collection, typed handles",
        &["kvs-core", "kvs-feed", "kvs-sort", "kvs-collections", "kvs-search", "kvs-sharding"],
    ),
    row(
        "kvs-client",
        "the client for a running cluster, over its Redis ports",
        &["kvs-core", "kvs-consistency"],
    ),
    row(
        "kvs-store",
        "the facade: opening a store, typed handles, backup and restore",
        &[
            "kvs-core",
            "kvs-rng",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-search",
            "kvs-sharding",
            "kvs-consistency",
            "kvs-client",
        ],
    ),
    row(
        "kvs-bench",
        "benchmarks",
        &[
            "kvs-core",
            "kvs-rng",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-search",
            "kvs-sharding",
            "kvs-consistency",
            "kvs-store",
        ],
    ),
    row(
        "kvs-frontend",
        "what the front ends share: parsers, replies, users, TLS and status reports",
        &["kvs-store"],
    ),
    row(
        "kvs-transfer",
        "import and export: RDB, CSV and JSON files, archives in S3, and their encryption",
        &["kvs-store", "kvs-frontend"],
    ),
    row("kvs-redis", "the Redis port", &["kvs-store", "kvs-frontend", "kvs-transfer"]),
    row(
        "kvs-http",
        "the HTTP port: `/v1`, health checks, the console, metrics",
        &["kvs-store", "kvs-frontend", "kvs-transfer"],
    ),
    row(
        "kvs-terminal",
        "what the command line and the demo share: output, progress bars, exit codes and store flags",
        &["kvs-store", "kvs-frontend"],
    ),
    row(
        "kvs-demo",
        "the football demo, and a small binary that runs it on fjall",
        &["kvs-store", "kvs-frontend", "kvs-terminal"],
    ),
    row("kvs-version", "a macro that puts the commit into the binary and into no library", &[]),
    row(
        "kvs-server",
        "a builder that starts both ports, users and scheduled backups; the `kvs` binary",
        &["kvs-store", "kvs-frontend", "kvs-transfer", "kvs-terminal", "kvs-demo", "kvs-version"],
    )
    .behind(&[("kvs-redis", "server"), ("kvs-http", "server")]),
    row(
        "kvs-testkit",
        "what tests share: skipping, polling, small disks and child processes; only a dev-dependency",
        &[],
    ),
    row(
        "kvs-check",
        "checkers for recorded histories: linearizability, session order and leaderboards",
        &[],
    ),
    row(
        "kvs-sim",
        "deterministic simulation of clusters with seeded faults; the `kvs-sim` binary",
        &[
            "kvs-core",
            "kvs-rng",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-sharding",
            "kvs-consistency",
            "kvs-store",
            "kvs-transfer",
            "kvs-redis",
            "kvs-http",
            "kvs-check",
        ],
    ),
    row(
        "kvs-model",
        "model checking of the protocols for logs, records and transactions; the `kvs-model` binary",
        &["kvs-rng"],
    ),
    row(
        "kvs-tests",
        "tests across crates and processes",
        &[
            "kvs-core",
            "kvs-rng",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-search",
            "kvs-sharding",
            "kvs-consistency",
            "kvs-store",
            "kvs-bench",
            "kvs-server",
            "kvs-check",
            "kvs-sim",
            "kvs-model",
        ],
    ),
    row("xtask", "development tasks: setup, tests, tidy, benchmarks", &[]),
];

/// Returns a layer without optional dependencies.
pub(super) const fn row(
    name: &'static str,
    holds: &'static str,
    may_use: &'static [&'static str],
) -> Layer {
    Layer { name, holds, may_use, behind: &[] }
}

impl Layer {
    const fn behind(self, behind: &'static [(&'static str, &'static str)]) -> Self {
        Self { behind, ..self }
    }

    pub(super) fn of(name: &str) -> Option<&'static Self> {
        LAYERS.iter().find(|layer| layer.name == name)
    }

    /// Returns the height of the layer: one more than that of its highest dependency.
    pub(super) fn level(&self) -> usize {
        self.below().filter_map(Self::of).map(|layer| layer.level() + 1).max().unwrap_or(0)
    }

    /// Returns all allowed dependencies, including optional ones.
    pub(super) fn below(&self) -> impl Iterator<Item = &'static str> {
        self.may_use.iter().copied().chain(self.behind.iter().map(|(name, _)| *name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_rise_with_use() {
        let level = |name| Layer::of(name).unwrap().level();
        assert_eq!(level("kvs-core"), 0);
        assert_eq!(level("kvs-feed"), level("kvs-rng"));
        assert!(level("kvs-rng") < level("kvs-sharding"));
        assert!(level("kvs-consistency") < level("kvs-store"));
        assert!(level("kvs-store") < level("kvs-server"));
    }
}
