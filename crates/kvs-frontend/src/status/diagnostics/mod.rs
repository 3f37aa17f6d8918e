//! What operators use to find slow commands, hot keys, big keys and busy nodes.
//!
//! - [`slow_log`], `history` and `hot_keys` record the requests of this node's clients, and `load` its resource usage.
//! - `peers` collects those from all nodes.
//! - `big_keys` caches a scan of the whole cluster.

mod big_keys;
mod history;
mod hot_keys;
mod load;
mod peers;
pub mod slow_log;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures_util::future::{join, join3};
use kvs::{Database, Kvs};
use kvs_macros::boxed;

use crate::access::users::User;
use crate::access::{may_read, sees_everything};
use crate::status::top::{BigKeys, HotKey, HotKeys, NodeReport, NodeState, NodeStats, Top};
use big_keys::ScanCache;
use history::{History, Interval};
use hot_keys::{KeyRates, Sampler};
use load::Load;
use peers::Question;
use slow_log::{SlowCommand, SlowCommands, SlowLog};

pub use history::Traffic;
pub use peers::PeerService;

/// The diagnostics of one node, which both ports share.
#[derive(Default)]
pub struct Diagnostics {
    pub slow_log: SlowLog,
    pub key_sampler: Sampler,
    pub load: Load,
    pub history: History,
    scans: ScanCache,
}

impl Diagnostics {
    /// Updates the rates. Call it once a second, with the Redis port's command rate and connection count.
    pub fn tick(&self, commands_per_second: u64, connections: usize) {
        self.key_sampler.tick();
        self.history.tick();
        self.load.tick(commands_per_second, connections);
    }

    /// Returns the nodes, and the `limit` hottest and biggest keys that `user` may read.
    pub async fn top(&self, kvs: &Kvs, user: &User, limit: usize) -> Top {
        let (hot, big) = (self.hot_keys(kvs, user, limit), self.big_keys(kvs, user, limit));
        let (nodes, hot, big) = join3(self.nodes(kvs), hot, big).await;
        Top { nodes, hot, big }
    }

    /// Returns all members with their resource usage, sorted by name.
    #[boxed]
    pub async fn nodes(&self, kvs: &Kvs) -> Vec<NodeReport> {
        let Some(node) = kvs.node() else { return Vec::new() };
        let asked = self.ask_all::<NodeStats>(kvs, Question::Stats);
        let (replies, releases) = join(asked, node.releases()).await;
        let reports = replies.into_iter().map(|reply| NodeReport {
            name: reply.name,
            id: reply.id.map(|id| id.to_string()).unwrap_or_default(),
            state: reply.value.as_ref().err().copied().unwrap_or(NodeState::Up),
            version: reply.id.and_then(|id| releases.get(&id)).cloned(),
            stats: reply.value.ok(),
        });
        reports.collect()
    }

    /// Returns the `limit` hottest keys of the cluster that `user` may read.
    #[boxed]
    pub async fn hot_keys(&self, kvs: &Kvs, user: &User, limit: usize) -> HotKeys {
        let (rates, missing_nodes) = self.collect::<KeyRates>(kvs, Question::HotKeys).await;
        let mut totals = BTreeMap::<_, f64>::new();
        for (stored, rate) in rates.into_iter().flatten() {
            *totals.entry(stored).or_default() += rate;
        }
        let mut totals = Vec::from_iter(totals);
        totals.sort_by(|(_, one), (_, other)| other.total_cmp(one));
        let keys = totals.iter().filter_map(|(stored, rate)| {
            let (database, key) = Database::split(stored);
            let rounded = (rate * 100.0).round() / 100.0;
            may_read(user, database, key).then(|| HotKey::new(database, key, rounded))
        });
        HotKeys { keys: keys.take(limit).collect(), missing_nodes }
    }

    /// Returns the `limit` biggest keys of the cluster that `user` may read.
    #[boxed]
    pub async fn big_keys(&self, kvs: &Kvs, user: &User, limit: usize) -> BigKeys {
        let scan = self.scans.latest(kvs).await;
        let mut report = scan.report(limit, |database, key| may_read(user, database, key));
        if !sees_everything(user) {
            // An error may name a key.
            report.error = report.error.map(|_| "the scan failed; an admin can see why".to_owned());
            report.scanned_keys = None;
        }
        report
    }

    /// Returns the rate, latency and errors of all nodes in the last hour.
    #[boxed]
    pub async fn traffic(&self, kvs: &Kvs) -> Traffic {
        let (nodes, missing_nodes) = self.collect::<Vec<Interval>>(kvs, Question::History).await;
        Traffic::of(&nodes, missing_nodes)
    }

    /// Returns the `limit` newest entries in the slow logs of all nodes.
    #[boxed]
    pub async fn slow_commands(&self, kvs: &Kvs, limit: usize) -> SlowCommands {
        let asked = self.collect::<Vec<SlowCommand>>(kvs, Question::SlowLog { limit });
        let (logs, missing_nodes) = asked.await;
        let mut entries = Vec::from_iter(logs.into_iter().flatten());
        entries.sort_by_key(|entry| Reverse(entry.time_ms));
        entries.truncate(limit);
        SlowCommands { entries, missing_nodes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whoever knows the name of a chunk can read it, whichever database its file is in.
    #[tokio::test]
    async fn only_an_admin_sees_hot_chunks() {
        let (kvs, diagnostics) = (Kvs::memory(), Diagnostics::default());
        let chunk = [kvs::internal::CHUNKS_PREFIX, b"id"].concat();
        diagnostics.key_sampler.count(Database::ZERO, || [chunk.as_slice(), b"key".as_slice()]);
        for (user, count) in [(User::full(), 2), (User::with_rules("app", "on ~* db=0 +@all"), 1)] {
            assert_eq!(diagnostics.hot_keys(&kvs, &user, 10).await.keys.len(), count);
        }
    }
}
