//! The JSON reports on unfinished transactions across buckets: a summary in the ring's status, and the reply of `RING.TRANSACTIONS`.

use std::collections::BTreeMap;

use kvs::Database;
use kvs::cluster::{Node, OverdueTransaction, TransactionReport};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::printable::printable;

/// The ring's *intents*: the parts of transactions across buckets that lock their keys until they learn the decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct IntentStatus {
    /// The number of intents. Each normally exists for a few milliseconds.
    pub count: u64,
    /// The time since the transaction of the oldest one began, or 0.
    pub oldest_age_ms: u64,
    /// The number of transactions with intents that began over a second ago.
    pub overdue: usize,
}

impl From<&TransactionReport> for IntentStatus {
    fn from(report: &TransactionReport) -> Self {
        let oldest_age_ms = u64::try_from(report.oldest_age.as_millis()).unwrap_or(u64::MAX);
        Self { count: report.intents, oldest_age_ms, overdue: report.overdue.len() }
    }
}

/// The transactions that lock keys for longer than they should.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionList {
    /// Those that began over a second ago, oldest first.
    pub overdue: Vec<ListedTransaction>,
    /// Whether each of the last such transactions has committed, by its id.
    pub committed: BTreeMap<String, bool>,
    /// The names of the members that seem to be up, but didn't answer. The list lacks their transactions.
    pub unanswered: Vec<String>,
}

/// An overdue transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedTransaction {
    /// The id that errors show.
    pub id: String,
    /// The time since it began.
    pub age_seconds: u64,
    /// The bucket that decides it.
    pub home: u32,
    /// Whether a majority of that bucket's replicas is up, and no bucket is `endangered`.
    pub has_majority: bool,
    /// The names of the replicas of all those buckets that are down, by their ids.
    pub down: BTreeMap<String, String>,
    /// If it has been decided, its buckets with so many replicas down that the others may lack its intent.
    pub endangered: Vec<u32>,
    /// Whether all its intents were found. Otherwise one of its buckets may already have applied its writes.
    pub has_all_intents: bool,
    /// Some of the locked keys, each with its database.
    pub keys: Vec<(u8, String)>,
}

impl TransactionList {
    /// Asks all members that are up.
    #[kvs_macros::boxed]
    pub async fn of(node: &Node) -> Self {
        let (report, layout) = (node.transactions().await, node.layout());
        let hex = |id: u64| format!("{id:016x}");
        let name = |id| Some(layout.as_ref()?.member(id)?.name.clone());
        let key = |stored: &Vec<u8>| {
            let (database, key) = Database::split(stored);
            (database.number(), printable(key))
        };
        let list = |it: &OverdueTransaction| ListedTransaction {
            id: hex(it.id),
            age_seconds: it.age.as_secs(),
            home: it.home.0,
            has_majority: it.has_majority,
            down: it.down.iter().filter_map(|id| Some((id.to_string(), name(*id)?))).collect(),
            endangered: it.endangered.iter().map(|bucket| bucket.0).collect(),
            has_all_intents: it.has_all_intents,
            keys: it.names.iter().map(key).collect(),
        };
        Self {
            overdue: report.overdue.iter().map(list).collect(),
            committed: report.outcomes.iter().map(|(id, it)| (hex(*id), *it)).collect(),
            unanswered: report
                .unanswered
                .iter()
                .map(|id| name(*id).unwrap_or_else(|| id.to_string()))
                .collect(),
        }
    }
}
