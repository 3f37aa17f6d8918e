//! Brings this node's logs up to date without waiting for a command.
//!
//! An owner sends each replica what it lacks, but an idle bucket may have no owner. So a node goes through the logs
//! that are [behind](super::lag) or [in doubt](super::data_loss), and asks the other replicas whether theirs are empty.
//! If nothing was ever committed, the log is up to date. Otherwise the node asks a replica to *activate* the bucket: to
//! own it and contact all its replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Result;
use kvs_core::env::Background;
use tokio::time::{Instant, sleep, timeout_at};

use super::inventory::{LogContents, WHAT, decode, encode};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::log::core::Event;
use crate::log::disk::format;
use crate::log::driver::{Driver, jitter};
use crate::log::{HOLDS, Logs, SETTLE};

/// The maximum number of buckets in one activation request.
pub(crate) const ACTIVATE_MAX: usize = 64;
/// The timeout of that request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The time limit for taking over a bucket and confirming the ownership.
const ACTIVATE_TIME: Duration = Duration::from_secs(3);
/// The number of attempts within that limit.
const ACTIVATE_ATTEMPTS: usize = 3;
/// An owner that has sent entries this recently needs no activation.
const ACTIVE_WITHIN: Duration = Duration::from_secs(2);
/// How often to check whether any log needs to catch up.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The bounds of the exponential backoff between rounds. Progress resets it.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest pause while the node's readiness depends on the next round.
const PAUSE_RETURNING: Duration = Duration::from_millis(400);
/// After this many rounds without a message from a live owner, that owner has nothing to send.
const SILENT_ROUNDS: usize = 10;

/// The other replicas' replies for one bucket.
#[derive(Default)]
struct Replies {
    answers: BTreeMap<NodeId, LogContents>,
}

impl Replies {
    fn has_entries(&self) -> bool {
        self.answers.values().any(|contents| *contents > LogContents::Empty)
    }
}

impl Logs {
    /// Brings the logs that are behind or in doubt up to date, a few at a time, until the handle is dropped. It sends
    /// nothing while all logs are current.
    pub fn catch_up(&self) -> Background {
        let driver = self.driver.clone();
        Background::run(async move { driver.catch_up().await })
    }

    /// The earlier name of [`catch_up`](Self::catch_up).
    #[doc(hidden)]
    pub fn mending(&self) -> Background {
        self.catch_up()
    }

    /// Returns the number of buckets that may have lost entries which this node or its predecessor acknowledged. Their
    /// promises count only if all replicas take part in a take-over.
    pub fn buckets_in_doubt(&self) -> usize {
        self.driver.in_doubt().map_or(0, |buckets| buckets.len())
    }
}

impl Driver {
    async fn catch_up(self: Arc<Self>) {
        let (mut pause, mut round, mut had_doubts) = (PAUSE_MIN, 0, false);
        loop {
            let left =
                if self.participation.disk_unusable().is_none() { self.stale() } else { None };
            let Some(left) = left else {
                sleep(CHECK_INTERVAL).await;
                continue;
            };
            had_doubts = self.report_doubts(had_doubts).await;
            if left.is_empty() {
                (pause, round) = (PAUSE_MIN, 0);
                sleep(CHECK_INTERVAL).await;
                continue;
            }
            self.catch_up_once(&left, round).await;
            round += 1;
            let after = self.stale().map_or(left.len(), |buckets| buckets.len());
            if after < left.len() {
                (pause, round) = (PAUSE_MIN, 0);
            } else {
                tracing::debug!(node = %self.id, buckets = after, "no log has caught up in this round");
            }
            sleep(jitter(&self.env, pause)).await;
            let longest =
                if self.lag.is_returning() || had_doubts { PAUSE_RETURNING } else { PAUSE_MAX };
            pause = (pause * 2).min(longest);
        }
    }

    /// Logs when recovery from possible data loss starts and ends, and persists its end. Returns whether any log is
    /// still in doubt.
    async fn report_doubts(&self, had_doubts: bool) -> bool {
        let Some(buckets) = self.in_doubt().map(|buckets| buckets.len()) else { return had_doubts };
        if buckets == 0 {
            if let Err(error) = self.buckets.doubts.end().await {
                tracing::warn!(node = %self.id, %error, "could not record that all logs are up to date");
            }
            if had_doubts {
                tracing::info!(node = %self.id, "all logs are up to date");
            }
        } else if !had_doubts {
            tracing::info!(node = %self.id, buckets,
                "entity logs may have lost entries; recovering them from the other replicas");
        }
        buckets > 0
    }

    /// Returns the buckets that are behind or in doubt, or `None` if this node is not a member.
    fn stale(&self) -> Option<Vec<Bucket>> {
        let mut stale = BTreeSet::from_iter(self.in_doubt()?);
        stale.extend(self.behind(&*self.layouts.current()?));
        Some(stale.into_iter().collect())
    }

    /// Returns the buckets that are in doubt, or `None` if this node is not a member.
    fn in_doubt(&self) -> Option<Vec<Bucket>> {
        let layout = self.layouts.current()?;
        layout.member(self.id)?;
        if self.buckets.doubts.are_none() {
            return Some(Vec::new());
        }
        let buckets = (0..layout.hashing().buckets()).map(Bucket);
        let ours = buckets.filter(|bucket| layout.replicas(*bucket).contains(&self.id));
        Some(ours.filter(|bucket| self.buckets.doubts.is_in_doubt(*bucket)).collect())
    }

    /// Runs one round. It asks a bucket's owner if there is one, and otherwise the replicas in preference order, so
    /// that nodes which start together choose the same one. Each round without progress moves on to the next replica.
    async fn catch_up_once(self: &Arc<Self>, buckets: &[Bucket], round: usize) {
        let Some(layout) = self.layouts.current() else { return };
        let replies = self.ask_all(buckets, &layout).await;
        let mut requests: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for id in buckets {
            let replicas = layout.replicas(*id);
            // A damaged bucket catches up after its reset.
            let Some(replies) =
                replies.get(id).filter(|_| replicas.len() == 1 || !self.quarantine.is_damaged(*id))
            else {
                continue;
            };
            // A replica that may have lost entries counts only if all replicas reply.
            let is_in_doubt = self.buckets.doubts.is_in_doubt(*id);
            let is_complete = replies.answers.len() + 1 >= replicas.len();
            let votes = replies.answers.len() + usize::from(!is_in_doubt);
            let is_enough = is_complete
                || votes * 2 > replicas.len() && (replies.has_entries() || !is_in_doubt);
            if !is_enough {
                continue;
            }
            if !replies.has_entries() && self.is_unused(*id, is_in_doubt).await {
                self.lag.note(*id, true);
                continue;
            }
            let owners =
                replies.answers.iter().filter(|(_, contents)| **contents == LogContents::Owned);
            let mut candidates: Vec<NodeId> = owners.map(|(node, _)| *node).collect();
            if !candidates.is_empty() && round >= SILENT_ROUNDS {
                self.lag.assume_current(*id);
            }
            let is_candidate = |node: &&NodeId| {
                replies.answers.contains_key(node) || **node == self.id && !is_in_doubt
            };
            candidates.extend(
                replicas.iter().filter(is_candidate).chain(is_in_doubt.then_some(&self.id)),
            );
            if let Some(node) = candidates.get(round % candidates.len().max(1)) {
                requests.entry(*node).or_default().push(*id);
            }
        }
        join_all(requests.iter().map(|(node, buckets)| self.request_activation(*node, buckets)))
            .await;
    }

    /// Asks all other replicas whether their logs of these buckets are empty.
    async fn ask_all(&self, buckets: &[Bucket], layout: &Layout) -> BTreeMap<Bucket, Replies> {
        let mut asked: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        let mut replies: BTreeMap<Bucket, Replies> = BTreeMap::new();
        for id in buckets {
            replies.entry(*id).or_default();
            for node in layout.replicas(*id).iter().filter(|node| **node != self.id) {
                asked.entry(*node).or_default().push(*id);
            }
        }
        let answers = asked.iter().map(|(node, buckets)| self.ask_contents(*node, buckets, HOLDS));
        for (node, answers) in asked.keys().zip(join_all(answers).await) {
            for (id, contents) in
                answers.into_iter().filter(|(_, contents)| *contents != LogContents::Unknown)
            {
                replies.entry(id).or_default().answers.insert(*node, contents);
            }
        }
        replies
    }

    /// Returns whether the local log is empty too, given that the other replicas' logs are.
    async fn is_unused(self: &Arc<Self>, id: Bucket, is_in_doubt: bool) -> bool {
        match is_in_doubt {
            true => self.resolve_if_empty(id).await,
            false => {
                self.contents_of(id).await.is_ok_and(|contents| contents == LogContents::Empty)
            }
        }
    }

    /// Clears a bucket's in-doubt state if the local log is empty, given that all other replicas' logs are.
    async fn resolve_if_empty(self: &Arc<Self>, id: Bucket) -> bool {
        if self.buckets.doubts.ends_without_head(id) {
            return true;
        }
        let Ok(bucket) = self.bucket(id).await else { return true };
        let mut state = bucket.lock();
        let is_empty = state.core.log().is_empty();
        if is_empty {
            self.step_locked(&bucket, &mut state, Event::NothingLost, Vec::new());
        }
        is_empty
    }

    /// Asks `node` to own these buckets and to contact all their replicas.
    pub(crate) async fn request_activation(self: &Arc<Self>, node: NodeId, buckets: &[Bucket]) {
        for buckets in buckets.chunks(ACTIVATE_MAX) {
            if node == self.id {
                self.activate(buckets).await;
                continue;
            }
            let Ok(body) = encode(buckets) else { return };
            if let Err(error) = self.peers.call_untracked(node, SETTLE, body, REQUEST_TIMEOUT).await
            {
                tracing::debug!(node = %self.id, of = %node, %error, "logs have not caught up yet");
                return;
            }
        }
    }

    /// Handles such a request from another node.
    pub(crate) async fn handle_activate(
        self: &Arc<Self>,
        from: NodeId,
        body: &[u8],
    ) -> Result<Vec<u8>> {
        let buckets = decode(body, ACTIVATE_MAX)?;
        // The sender is up, so retry whatever is waiting for it.
        self.peers.answered(from);
        self.retry_all();
        self.activate(&buckets).await;
        format::encode(WHAT, &())
    }

    pub(crate) async fn activate(self: &Arc<Self>, buckets: &[Bucket]) {
        let until = Instant::now() + self.stretch(ACTIVATE_TIME);
        join_all(buckets.iter().map(|id| self.activate_one(*id, until))).await;
    }

    async fn activate_one(self: &Arc<Self>, id: Bucket, until: Instant) {
        let Ok(mut bucket) = self.bucket(id).await else { return };
        // A busy owner may miss a probe, and a take-over would restart the snapshot for the new replica.
        let is_copying = self.layouts.current().is_some_and(|it| it.stage(id) == Stage::Copying);
        if is_copying
            && bucket.lock().appended.is_some_and(|at| at.elapsed() < self.stretch(ACTIVE_WITHIN))
        {
            return;
        }
        // The replica in doubt may reject an earlier epoch, which deposes this owner.
        for _ in 0..ACTIVATE_ATTEMPTS {
            if self.own(&mut bucket, b"", until).await.is_err() {
                return;
            }
            // With a lease the confirmation sends nothing, and a returning replica waits for a message.
            bucket.lock().core.announce();
            let confirmed = timeout_at(until, self.confirm(&bucket)).await;
            if matches!(confirmed, Ok(Ok(_)) | Err(_)) {
                return;
            }
        }
    }
}
