//! Collects the members' intents, to show which transactions across buckets are overdue, and to wait until there are none.
//!
//! Nothing here decides a transaction. Only its home's log can, because a replica that is down may hold the decision.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_macros::boxed;
use tokio::time::{Instant, sleep, timeout};

use super::Node;
use super::disk::DiskSupervisor;
use super::dispatcher::{Dispatcher, started};
use super::link::PeerClient;
use super::methods;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Member};
use crate::log::IntentReport;
use crate::log::tails::{intersects_commits, is_majority, voters};
use crate::transport::{Channel, Fault};

/// How long a member has to answer. Status requests wait for it.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause before a drain asks again.
const PAUSE: Duration = Duration::from_millis(50);

/// The unfinished transactions across buckets. See [`Node::transactions`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionReport {
    /// The number of *intents*: the parts of transactions that lock their keys until they learn the decision.
    pub intents: u64,
    /// The time since the transaction of the oldest intent began, or zero.
    pub oldest_age: Duration,
    /// The transactions that began over a second ago, oldest first. Each node reports at most 1,024 intents.
    pub overdue: Vec<OverdueTransaction>,
    /// Whether each of the last overdue transactions has committed, by its id. A node forgets these when it restarts.
    pub outcomes: BTreeMap<u64, bool>,
    /// The members that seem to be up, but didn't answer. The report lacks their transactions.
    pub unanswered: Vec<NodeId>,
}

/// A transaction whose intents still lock keys, or may be lost.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OverdueTransaction {
    /// The id that errors show in hexadecimal.
    pub id: u64,
    /// The time since it began, or since its decision if no intent was reported.
    pub age: Duration,
    /// The bucket that decides it.
    pub home: Bucket,
    /// Whether a majority of home's replicas is up, and no bucket is `endangered`.
    pub has_majority: bool,
    /// The replicas of home and of the `endangered` buckets that are down.
    pub down: Vec<NodeId>,
    /// If it has been decided, its buckets with so many replicas down that the others may lack its intent.
    pub endangered: Vec<Bucket>,
    /// Whether all its intents were reported. Otherwise one of its buckets may already have applied its writes.
    pub has_all_intents: bool,
    /// The stored names of up to four locked keys of each bucket, cut to 128 bytes.
    pub names: Vec<Vec<u8>>,
}

impl TransactionReport {
    fn new(
        replies: impl IntoIterator<Item = (NodeId, Option<IntentReport>)>,
        layout: &Layout,
        is_up: impl Fn(NodeId) -> bool,
    ) -> Self {
        let (mut all, mut overdue) = (Self::default(), BTreeMap::new());
        let down = |bucket| voters(layout, bucket).into_iter().filter(|it| !is_up(*it));
        let new = |id, home, age_ms| {
            let transaction = OverdueTransaction {
                id,
                age: Duration::from_millis(age_ms),
                home,
                has_majority: is_majority(layout, home, &is_up),
                down: down(home).collect(),
                endangered: Vec::new(),
                has_all_intents: false,
                names: Vec::new(),
            };
            (transaction, BTreeSet::new())
        };
        let mut decisions = Vec::new();
        for (member, report) in replies {
            let Some(report) = report else {
                all.unanswered.push(member);
                continue;
            };
            all.intents += report.count;
            all.oldest_age = all.oldest_age.max(Duration::from_millis(report.oldest_age_ms));
            all.outcomes.extend(report.outcomes);
            decisions.extend(report.decisions);
            for intent in report.overdue {
                let (transaction, buckets) = overdue
                    .entry(intent.transaction)
                    .or_insert_with(|| new(intent.transaction, intent.home, intent.age_ms));
                // A deposed owner may report the same intent as its successor.
                if buckets.insert(intent.bucket) {
                    transaction.names.extend(intent.names);
                    transaction.has_all_intents = buckets.len() >= intent.intents;
                }
            }
        }
        for mut decision in decisions {
            decision.branches.retain(|it| {
                !is_majority(layout, *it, &is_up) && !intersects_commits(layout, *it, &is_up)
            });
            if decision.branches.is_empty() {
                continue;
            }
            let (transaction, _) = overdue
                .entry(decision.transaction)
                .or_insert_with(|| new(decision.transaction, decision.home, decision.age_ms));
            let buckets = decision.branches.iter().copied().chain([decision.home]);
            transaction.down = Vec::from_iter(BTreeSet::from_iter(buckets.flat_map(&down)));
            (transaction.has_majority, transaction.endangered) = (false, decision.branches);
        }
        all.overdue = overdue.into_values().map(|(transaction, _)| transaction).collect();
        all.overdue.sort_by_key(|it| Reverse(it.age));
        all
    }
}

/// Returns this node's report, unless its disk has stalled. If it `adopts`, it first takes over the buckets without an owner,
/// and has no report if that fails.
async fn local_report(disk: &DiskSupervisor, adopts: bool) -> Option<IntentReport> {
    if adopts && disk.stall().is_none() {
        let adopted = Box::pin(disk.logs.adopt_intents()).await;
        adopted.inspect_err(|error| tracing::debug!(%error, "cannot adopt the intents")).ok()?;
    }
    disk.stall().is_none().then(|| disk.logs.intent_report())
}

/// Handles [`methods::INTENTS`].
pub(super) async fn serve(dispatcher: &Dispatcher, body: &[u8]) -> Result<Vec<u8>, Fault> {
    let adopts = methods::decode(body)
        .map_err(|error| Fault::new(methods::faults::REFUSED, error.to_string()))?;
    let report = local_report(started(&dispatcher.disk)?, adopts).await;
    methods::encode(
        &report
            .ok_or_else(|| methods::not_ready("its disk has stalled, or a take-over has failed"))?,
    )
}

impl Node {
    /// Returns the unfinished transactions across buckets. Asks every member that is up, and takes half a second at most.
    ///
    /// ```
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// let node = Node::start(&kvs_core::Store::memory(), NodeConfig::new("ada", "127.0.0.1:0".parse()?)).await?;
    /// assert_eq!(node.transactions().await.overdue, []);
    /// assert_eq!(node.local_transactions().intents, 0);
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn transactions(&self) -> TransactionReport {
        let Some(layout) = self.layout() else {
            return TransactionReport::default();
        };
        let up = Vec::from_iter(layout.members().values().filter(|it| self.seems_up(it.id)));
        let asked = Vec::from_iter(up.iter().map(|it| self.intents_of(it, false, ASK_TIMEOUT)));
        let reports = join_all(asked).await;
        let replies = up.iter().map(|it| it.id).zip(reports);
        TransactionReport::new(replies, &layout, |node| self.seems_up(node))
    }

    /// Like [`transactions`](Self::transactions), which has an example, but only for the buckets that this node owns. It may
    /// block while the disk hangs.
    pub fn local_transactions(&self) -> TransactionReport {
        let Some(layout) = self.layout() else { return TransactionReport::default() };
        let reply = (self.id, Some(self.logs.intent_report()));
        TransactionReport::new([reply], &layout, |node| self.seems_up(node))
    }

    /// Waits until no member has an intent. `layout` blocks writes, so there are no new ones. Returns `false` at `until`.
    #[boxed]
    pub(super) async fn drain_intents(&self, layout: &Layout, until: Instant) -> bool {
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let members = layout.members().values().filter(|it| !layout.is_absent(it.id));
            let asked = Vec::from_iter(members.map(|it| self.intents_of(it, true, left)));
            let is_empty = |it: &Option<IntentReport>| it.as_ref().is_some_and(|it| it.count == 0);
            if join_all(asked).await.iter().all(is_empty) {
                return true;
            }
            if Instant::now() + PAUSE >= until {
                return false;
            }
            sleep(PAUSE).await;
        }
    }

    async fn intents_of(
        &self,
        member: &Member,
        adopts: bool,
        deadline: Duration,
    ) -> Option<IntentReport> {
        if member.id == self.id {
            return timeout(deadline, local_report(&self.disk, adopts)).await.ok()?;
        }
        let client = PeerClient::new(&self.transport, &self.membership);
        let (how, body) = ((Channel::Control, methods::INTENTS), methods::encode(&adopts).ok()?);
        let reply = client.call(member.id, member.address, how, body, deadline).await;
        methods::decode(&reply.ok()?).ok()
    }

    fn seems_up(&self, node: NodeId) -> bool {
        node == self.id || self.logs.is_up(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Change;
    use crate::layout::tests::{node, third_joins};

    /// A report on one of the two intents of transaction 7, whose home is bucket 3.
    fn encoded(bucket: u8) -> [u8; 19] {
        [1, 1, 0xE8, 7, 1, 7, 3, bucket, 2, 0xE8, 7, 1, 1, b'n', 1, 0xAC, 2, 1, 0]
    }

    /// A report on the decision of transaction 7, whose other branch is in bucket 2.
    const DECIDED: [u8; 12] = [1, 0, 0, 0, 0, 1, 7, 3, 0xE8, 7, 1, 2];

    #[test]
    fn the_format_is_stable() {
        let report: IntentReport = methods::decode(&encoded(1)).unwrap();
        assert_eq!((report.count, report.oldest_age_ms), (1, 1_000));
        assert_eq!(report.outcomes, [(300, true)].into());
        assert_eq!(methods::encode(&report).unwrap(), encoded(1));
    }

    #[test]
    fn a_decision_is_listed_only_if_an_intent_may_be_lost() {
        let layout = third_joins(4).0.apply(&Change::Join(node(2))).unwrap();
        let listed = |up: &[NodeId]| {
            let reply = (node(0).id, Some(methods::decode(&DECIDED).unwrap()));
            TransactionReport::new([reply], &layout, |id| up.contains(&id)).overdue
        };
        assert_eq!(listed(&[node(0).id, node(1).id]), []);
        let [found] = &listed(&[node(0).id])[..] else { panic!("not listed once") };
        assert_eq!((found.id, found.home, &found.endangered), (7, Bucket(3), &vec![Bucket(2)]));
        assert_eq!((found.has_majority, found.down.len()), (false, 2));
    }

    #[test]
    fn a_member_that_does_not_answer_is_reported() {
        let replies = [(node(0).id, Some(IntentReport::default())), (node(1).id, None)];
        let report = TransactionReport::new(replies, &third_joins(4).0, |_| true);
        assert_eq!(report.unanswered, [node(1).id]);
    }

    #[test]
    fn a_transaction_has_all_intents_only_if_each_bucket_reports_one() {
        let layout = third_joins(4).0.apply(&Change::Join(node(2))).unwrap();
        for (buckets, has_all_intents) in [(&[1][..], false), (&[1, 1], false), (&[1, 2], true)] {
            let reports =
                buckets.iter().map(|it| (node(0).id, methods::decode(&encoded(*it)).ok()));
            let report = TransactionReport::new(reports, &layout, |id| id == node(0).id);
            let [found] = &report.overdue[..] else { panic!("{report:?}") };
            assert_eq!(
                (found.id, found.home, found.has_all_intents),
                (7, Bucket(3), has_all_intents)
            );
            assert_eq!((found.has_majority, found.down.len()), (false, 2));
        }
    }
}
