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

/// The crates, lowest layer first. A row may use only earlier rows.
pub(super) const LAYERS: &[Layer] = &[
    Layer {
        name: "kvs-core",
        holds: "keys and limits, the `Dba` contract and its conformance suite, the backends, \
                codec and schema versions, entities, chunked files, injectable clock and randomness",
        may_use: &[],
        behind: &[],
    },
    Layer {
        name: "kvs-rng",
        holds: "the ring: placement, membership, transport, replica store, quorums, repair, \
                rebalancing, backup, the replicated logs of entities",
        may_use: &["kvs-core"],
        behind: &[],
    },
    Layer {
        name: "kvs-feed",
        holds: "typed feeds over any store",
        may_use: &["kvs-core"],
        behind: &[],
    },
    Layer {
        name: "kvs-sort",
        holds: "typed sorted sets and leaderboards, and tables with indexes, over any store",
        may_use: &["kvs-core"],
        behind: &[],
    },
    Layer {
        name: "kvs-collections",
        holds: "registers, and Redis hashes, lists, sets, sorted sets and streams, over any store",
        may_use: &["kvs-core"],
        behind: &[],
    },
    Layer {
        name: "kvs-search",
        holds: "full-text indexes and queries over typed records, kept in any store",
        may_use: &["kvs-core"],
        behind: &[],
    },
    Layer {
        name: "kvs-sharding",
        holds: "one owner per entity: routing, mailboxes, handoff",
        may_use: &["kvs-core"],
        behind: &[("kvs-rng", "cluster")],
    },
    Layer {
        name: "kvs-consistency",
        holds: "orders and routes the commands of all data types; transactions, garbage collection, typed handles",
        may_use: &[
            "kvs-core",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-search",
            "kvs-sharding",
        ],
        behind: &[],
    },
    Layer {
        name: "kvs-client",
        holds: "the client for a running cluster, over its Redis ports",
        may_use: &["kvs-core", "kvs-consistency"],
        behind: &[],
    },
    Layer {
        name: "kvs-store",
        holds: "the facade: opening a store, typed handles, backup and restore",
        may_use: &[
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
        behind: &[],
    },
    Layer {
        name: "kvs-bench",
        holds: "benchmarks",
        may_use: &[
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
        behind: &[],
    },
    Layer {
        name: "kvs-frontend",
        holds: "what the front ends share: parsers, replies, users, TLS and status reports",
        may_use: &["kvs-store"],
        behind: &[],
    },
    Layer {
        name: "kvs-transfer",
        holds: "import and export: RDB, CSV and JSON files, and archives in S3",
        may_use: &["kvs-store", "kvs-frontend"],
        behind: &[],
    },
    Layer {
        name: "kvs-redis",
        holds: "the Redis port",
        may_use: &["kvs-store", "kvs-frontend", "kvs-transfer"],
        behind: &[],
    },
    Layer {
        name: "kvs-http",
        holds: "the HTTP port: `/v1`, health checks, the console, metrics",
        may_use: &["kvs-store", "kvs-frontend", "kvs-transfer"],
        behind: &[],
    },
    Layer {
        name: "kvs-server",
        holds: "a builder that starts both ports, users and scheduled backups; the `kvs` binary",
        may_use: &["kvs-store", "kvs-frontend", "kvs-transfer"],
        behind: &[("kvs-redis", "server"), ("kvs-http", "server")],
    },
    Layer {
        name: "kvs-testkit",
        holds: "what tests share: skipping, polling, small disks; only a dev-dependency",
        may_use: &[],
        behind: &[],
    },
    Layer {
        name: "kvs-check",
        holds: "checkers for recorded histories: linearizability, session order and leaderboards",
        may_use: &[],
        behind: &[],
    },
    Layer {
        name: "kvs-sim",
        holds: "deterministic simulation of clusters with seeded faults; the `kvs-sim` binary",
        may_use: &[
            "kvs-core",
            "kvs-rng",
            "kvs-feed",
            "kvs-sort",
            "kvs-collections",
            "kvs-sharding",
            "kvs-consistency",
            "kvs-store",
            "kvs-redis",
            "kvs-check",
        ],
        behind: &[],
    },
    Layer {
        name: "kvs-model",
        holds: "model checking of the log and record protocols; the `kvs-model` binary",
        may_use: &["kvs-rng"],
        behind: &[],
    },
    Layer {
        name: "kvs-tests",
        holds: "tests across crates and processes",
        may_use: &[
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
        behind: &[],
    },
    Layer {
        name: "xtask",
        holds: "development tasks: setup, tests, tidy, benchmarks",
        may_use: &[],
        behind: &[],
    },
];

impl Layer {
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
    fn rows_use_only_earlier_rows() {
        for (index, layer) in LAYERS.iter().enumerate() {
            let above: Vec<_> = LAYERS.iter().take(index).map(|layer| layer.name).collect();
            for name in layer.below() {
                assert!(above.contains(&name), "{} may not use {name}", layer.name);
            }
            assert!(!above.contains(&layer.name), "{} is there twice", layer.name);
        }
    }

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
