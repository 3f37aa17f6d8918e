//! Brings this node's logs up to date without waiting for a command.
//!
//! An owner sends each replica what it lacks, but an idle bucket may have no owner. So a node goes through the logs that
//! are [behind](super::lag) or [in doubt](super::data_loss), and asks the other replicas what they hold. If nothing was ever
//! committed, the log is up to date. Otherwise the node asks a replica to own the bucket and to contact all replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Result;
use kvs_core::env::Background;
use tokio::time::{Instant, sleep, timeout_at};

use super::inventory::{Held, WHAT, decode, encode};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::core::Event;
use crate::log::disk::format;
use crate::log::driver::{Driver, about};
use crate::log::{HOLDS, Logs, SETTLE};

/// Most buckets that are to be owned at a time.
const SETTLE_MAX: usize = 64;
/// How long that may take.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long it is tried to own a bucket and confirm that.
const SETTLE_TIME: Duration = Duration::from_secs(3);
/// How often that is tried.
const SETTLE_TRIES: usize = 3;
/// How often to check whether any log needs to catch up.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Pauses between rounds: doubled up to the longest, and the shortest again once there was progress.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// The longest pause while the node's readiness depends on the next round.
const PAUSE_RETURNING: Duration = Duration::from_millis(400);
/// After this many rounds without a message from a live owner, that owner has nothing to send. Older releases send
/// nothing to a current replica while they hold a lease.
const SILENT_ROUNDS: usize = 10;

/// What others said of a bucket.
#[derive(Default)]
struct Said {
    answers: BTreeMap<NodeId, Held>,
}

impl Said {
    fn is_held(&self) -> bool {
        self.answers.values().any(|held| *held > Held::Nothing)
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

    /// How many of this node's buckets may have lost something that this node, or the one whose place
    /// it took, had acknowledged. They count for a take-over only if all replicas take part.
    pub fn buckets_in_doubt(&self) -> usize {
        self.driver.in_doubt().map_or(0, |buckets| buckets.len())
    }
}

impl Driver {
    async fn catch_up(self: Arc<Self>) {
        let (mut pause, mut round, mut had_doubts) = (PAUSE_MIN, 0, false);
        loop {
            let left = if self.participation.is_over().is_none() { self.stale() } else { None };
            let Some(left) = left else {
                sleep(LOOK_INTERVAL).await;
                continue;
            };
            had_doubts = self.report_doubts(had_doubts).await;
            if left.is_empty() {
                (pause, round) = (PAUSE_MIN, 0);
                sleep(LOOK_INTERVAL).await;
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
            sleep(about(&self.env, pause)).await;
            let longest = if self.lag.is_returning() { PAUSE_RETURNING } else { PAUSE_MAX };
            pause = (pause * 2).min(longest);
        }
    }

    /// Logs the start and the end of doubts, and records their end on disk. Returns whether any remain.
    async fn report_doubts(&self, had_doubts: bool) -> bool {
        let Some(buckets) = self.in_doubt().map(|buckets| buckets.len()) else { return had_doubts };
        if buckets == 0 {
            if let Err(error) = self.buckets.doubts.end().await {
                tracing::warn!(node = %self.id, %error, "that all logs are up to date could not be recorded");
            }
            if had_doubts {
                tracing::info!(node = %self.id, "all logs are up to date");
            }
        } else if !had_doubts {
            tracing::info!(node = %self.id, buckets,
                "logs of entities may have lost something: bringing them up to date");
        }
        buckets > 0
    }

    /// The buckets that are behind or in doubt; `None` while this node is no member of the ring it knows.
    fn stale(&self) -> Option<Vec<Bucket>> {
        let mut stale = BTreeSet::from_iter(self.in_doubt()?);
        stale.extend(self.behind(&*self.layouts.current()?));
        Some(stale.into_iter().collect())
    }

    /// The buckets of this node that are in doubt; `None` while it is no member of the ring it knows.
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

    /// One round. It asks a bucket's owner if there is one, and otherwise the replicas in the order of preference, so
    /// that nodes which start together choose alike. Each round without progress moves on to the next replica.
    async fn catch_up_once(self: &Arc<Self>, buckets: &[Bucket], round: usize) {
        let Some(layout) = self.layouts.current() else { return };
        let said = self.ask_all(buckets, &layout).await;
        let mut settling: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        for id in buckets {
            let replicas = layout.replicas(*id);
            let Some(said) = said.get(id) else { continue };
            // A replica in doubt counts only if all replicas take part.
            let is_in_doubt = self.buckets.doubts.is_in_doubt(*id);
            let is_complete = said.answers.len() + 1 >= replicas.len();
            let votes = said.answers.len() + usize::from(!is_in_doubt);
            let is_enough =
                is_complete || votes * 2 > replicas.len() && (said.is_held() || !is_in_doubt);
            if !is_enough {
                continue;
            }
            if !said.is_held() && self.is_unused(*id, is_in_doubt).await {
                self.lag.note(*id, true);
                continue;
            }
            let owners = said.answers.iter().filter(|(_, held)| **held == Held::Owned);
            let mut able: Vec<NodeId> = owners.map(|(node, _)| *node).collect();
            if !able.is_empty() && round >= SILENT_ROUNDS {
                self.lag.assume_current(*id);
            }
            let is_able = |node: &&NodeId| {
                said.answers.contains_key(node) || **node == self.id && !is_in_doubt
            };
            able.extend(replicas.iter().filter(is_able).chain(is_in_doubt.then_some(&self.id)));
            if let Some(node) = able.get(round % able.len().max(1)) {
                settling.entry(*node).or_default().push(*id);
            }
        }
        join_all(settling.iter().map(|(node, buckets)| self.have_settled(*node, buckets))).await;
    }

    /// What all other replicas say that they hold.
    async fn ask_all(&self, buckets: &[Bucket], layout: &Layout) -> BTreeMap<Bucket, Said> {
        let mut asked: BTreeMap<NodeId, Vec<Bucket>> = BTreeMap::new();
        let mut said: BTreeMap<Bucket, Said> = BTreeMap::new();
        for id in buckets {
            said.entry(*id).or_default();
            for node in layout.replicas(*id).iter().filter(|node| **node != self.id) {
                asked.entry(*node).or_default().push(*id);
            }
        }
        let answers = asked.iter().map(|(node, buckets)| self.ask_held(*node, buckets, HOLDS));
        for (node, answers) in asked.keys().zip(join_all(answers).await) {
            for (id, held) in answers.into_iter().filter(|(_, held)| *held != Held::Unknown) {
                said.entry(id).or_default().answers.insert(*node, held);
            }
        }
        said
    }

    /// Whether this node holds nothing of a log of which the others hold nothing either.
    async fn is_unused(self: &Arc<Self>, id: Bucket, is_in_doubt: bool) -> bool {
        match is_in_doubt {
            true => self.had_nothing(id).await,
            false => self.held_of(id).await.is_ok_and(|held| held == Held::Nothing),
        }
    }

    /// All other replicas hold nothing of a bucket's log. If this one neither does, its doubt ends.
    async fn had_nothing(self: &Arc<Self>, id: Bucket) -> bool {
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

    /// Has `node` own buckets and tell all their replicas so.
    pub(super) async fn have_settled(self: &Arc<Self>, node: NodeId, buckets: &[Bucket]) {
        for buckets in buckets.chunks(SETTLE_MAX) {
            if node == self.id {
                self.settle(buckets).await;
                continue;
            }
            let Ok(body) = encode(buckets) else { return };
            if let Err(error) = self.peers.call_patiently(node, SETTLE, body, SETTLE_TIMEOUT).await
            {
                tracing::debug!(node = %self.id, of = %node, %error, "logs have not caught up yet");
                return;
            }
        }
    }

    /// Owns buckets, and tells all their replicas so, at another node's wish.
    pub(crate) async fn handle_settle(
        self: &Arc<Self>,
        from: NodeId,
        body: &[u8],
    ) -> Result<Vec<u8>> {
        let buckets = decode(body, SETTLE_MAX)?;
        // It is there: what waits for it need wait no longer.
        self.peers.answered(from);
        self.hurry.notify_waiters();
        self.settle(&buckets).await;
        format::encode(WHAT, &())
    }

    pub(crate) async fn settle(self: &Arc<Self>, buckets: &[Bucket]) {
        let until = Instant::now() + SETTLE_TIME;
        join_all(buckets.iter().map(|id| self.settle_one(*id, until))).await;
    }

    async fn settle_one(self: &Arc<Self>, id: Bucket, until: Instant) {
        let Ok(mut bucket) = self.bucket(id).await else { return };
        // The one in doubt may refuse an owner of before, and end its time by that.
        for _ in 0..SETTLE_TRIES {
            if self.own(&mut bucket, b"", until).await.is_err() {
                return;
            }
            // With a lease the confirmation sends nothing, and a returning replica waits for a message.
            bucket.lock().core.announce();
            let confirmed = timeout_at(until, self.confirm(&bucket)).await;
            if matches!(confirmed, Ok(Ok(Ok(_))) | Err(_)) {
                return;
            }
        }
    }
}
