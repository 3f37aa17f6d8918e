//! Collects all committed entries of the ring that are stamped up to one time.
//!
//! 1. All members learn that time, and stamp their next entries later.
//! 2. They report the ends of their logs. For each bucket, a majority gives a position that includes all committed entries, so an
//!    idle bucket needs no owner.
//! 3. The entries are fetched from any member that knows them to be committed. Each must follow the one before it.
//!
//! An entry can depend only on entries that were committed before it was stamped. So the round has every entry that one of its own
//! depends on. If an owner misses step 1, its late entries go into the next round, with a later time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::{DbaError, Outcome};
use kvs_macros::boxed;
use thiserror::Error;
use tokio::time::{Instant, sleep};

use super::calls::PAUSE;
use super::entries::{Offset, Offsets, Run};
use super::message::{Fetched, LogEnd, Request, Rest, Wanted};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::entry::Position;
use crate::log::tails::lowest_complete;
use crate::log::{Logs, error};

/// The maximum number of logs in one request for entries.
const WANTED_MAX: usize = 256;
/// Entries that stay uncommitted for this long need a new owner.
const OWNERLESS: Duration = Duration::from_millis(500);
/// A round fails after this long without progress.
const STALL_MAX: Duration = Duration::from_secs(30);
/// How long a member that is down is waited for, if no other has the next entries.
const RESTART_MAX: Duration = Duration::from_secs(20);

/// Why a round has failed.
#[derive(Debug, Error)]
pub enum RoundError {
    /// The chain can't be continued.
    #[error("{0}")]
    Gap(String),
    /// The ring lacks an entry that was shipped, so its disks are a copy, or have gone back.
    #[error("bucket {0} lacks writes that were shipped")]
    Diverged(Bucket),
    /// Another round may succeed.
    #[error(transparent)]
    Unavailable(#[from] DbaError),
}

/// One round of shipping.
pub struct Round {
    logs: Logs,
    chain: u64,
    /// The time up to which this round collects entries.
    pub until_ms: u64,
    /// The last entries that were returned, by this round or by earlier ones.
    pub offsets: Offsets,
    goal: Goal,
    /// The members to ask next.
    members: Vec<NodeId>,
    pending: BTreeMap<Bucket, Pending>,
    /// The buckets to fetch from each node before the members are asked again.
    plan: BTreeMap<NodeId, Vec<Bucket>>,
    polls: usize,
    progressed: Instant,
}

/// What a round is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    /// It only finds the offsets at which a new chain starts.
    Start,
    /// It only checks that the logs reach the shipped offsets.
    Comparison,
    /// It collects the entries.
    Entries,
}

/// A bucket that may have more entries.
#[derive(Clone, Default)]
struct Pending {
    /// The position to reach.
    upto: Option<Position>,
    /// The earliest time of the next entry.
    time_ms: u64,
    /// The nodes that don't have the next entry.
    lacking: BTreeSet<NodeId>,
}

#[doc(hidden)]
impl Logs {
    /// Begins a round of `chain`. The backup has stored the entries up to `shipped`, which include all up to `complete_ms`, so the
    /// members may delete those. Without `shipped`, the round finds the start of a new chain.
    #[boxed]
    pub async fn begin_round(
        &self,
        chain: u64,
        shipped: Option<Offsets>,
        complete_ms: u64,
    ) -> Result<Round, RoundError> {
        let (layout, stamps) = (self.driver.layout_shipping(chain)?, &self.driver.stamps);
        if !self.driver.env.clock.is_confirmed() {
            return Err(
                error::unavailable("it has not compared its clock with a majority yet").into()
            );
        }
        if !stamps.is_plausible(complete_ms) {
            // A machine that was rolled back may have the old time too, so its logs are compared first.
            let (offsets, members) = (shipped.unwrap_or_default(), self.live_members());
            Round::new(self, &layout, Goal::Comparison, offsets, members).next_runs().await?;
            return Err(RoundError::Gap("the ring's time has gone back".to_owned()));
        }
        let until_ms = stamps.next().max(complete_ms + 1);
        stamps.observe(until_ms + 1);
        let goal = if shipped.is_some() { Goal::Entries } else { Goal::Start };
        let offsets = shipped.unwrap_or_default();
        let release = Request::Release { chain, shipped: offsets.clone(), complete_ms };
        let members =
            self.call_all::<()>(&self.live_members(), &release).await.into_keys().collect();
        let mut round = Round { until_ms, ..Round::new(self, &layout, goal, offsets, members) };
        round.pending.values_mut().for_each(|pending| pending.time_ms = complete_ms + 1);
        Ok(round)
    }
}

impl Round {
    fn new(
        logs: &Logs,
        layout: &Layout,
        goal: Goal,
        offsets: Offsets,
        members: Vec<NodeId>,
    ) -> Self {
        Self {
            logs: logs.clone(),
            chain: layout.shipping().chain,
            until_ms: 0,
            offsets,
            goal,
            members,
            pending: layout.buckets().map(|bucket| (bucket, Pending::default())).collect(),
            plan: BTreeMap::new(),
            polls: 0,
            progressed: Instant::now(),
        }
    }

    /// Returns whether all entries have been returned.
    pub fn is_complete(&self) -> bool {
        self.pending.is_empty()
    }

    /// Returns about 1 MiB of the next entries. There are none only if the round is complete.
    #[boxed]
    pub async fn next_runs(&mut self) -> Result<Vec<Run>, RoundError> {
        let mut runs = Vec::new();
        self.progressed = Instant::now();
        while runs.is_empty()
            && let Some(bucket) = self.pending.keys().next()
        {
            if let Some((node, buckets)) = self.plan.pop_first() {
                runs = self.fetch(node, buckets).await?;
            } else if self.progressed.elapsed() < self.logs.driver.stretch(STALL_MAX) {
                self.poll().await?;
            } else {
                let reason = format!("too few replicas of bucket {bucket} are available");
                let (operation, outcome) = ("log shipping", Outcome::NotApplied);
                return Err(
                    DbaError::Ring { operation, reason, outcome, is_retryable: true }.into()
                );
            }
        }
        Ok(runs)
    }

    /// Asks for the ends of the pending logs, and plans where to fetch their entries.
    async fn poll(&mut self) -> Result<(), RoundError> {
        if self.polls > 0 {
            sleep((self.progressed.elapsed() / 8).clamp(PAUSE, OWNERLESS)).await;
        }
        let is_stalled = self.polls > 1 && self.progressed.elapsed() >= OWNERLESS;
        if is_stalled {
            self.members = self.logs.live_members();
        }
        self.polls += 1;
        let (logs, chain) = (self.logs.clone(), self.chain);
        let layout = logs.driver.layout_shipping(chain)?;
        let request = Request::Ends {
            chain,
            layout: layout.version(),
            buckets: self.pending.keys().copied().collect(),
        };
        let replies = logs.call_all::<Vec<LogEnd>>(&self.members, &request).await;
        self.members = replies.keys().copied().collect();
        let mut by_bucket = BTreeMap::<_, Vec<_>>::new();
        for (node, ends) in replies {
            ends.into_iter()
                .for_each(|end| by_bucket.entry(end.bucket).or_default().push((node, end)));
        }
        let mut ownerless = BTreeMap::<_, Vec<_>>::new();
        for (bucket, ends) in by_bucket {
            let Some(pending) = self.pending.get_mut(&bucket) else { continue };
            let tails: Vec<_> = ends.iter().map(|(node, end)| (*node, end.tail)).collect();
            // A tail may be lost before it is committed.
            pending.upto =
                pending.upto.into_iter().chain(lowest_complete(&layout, bucket, &tails)).min();
            let Some(upto) = pending.upto else { continue };
            if is_stalled && let Some((node, _)) = ends.get(self.polls % ends.len()) {
                ownerless.entry(*node).or_default().push(bucket);
            }
            self.plan_bucket(bucket, upto, ends)?;
        }
        join_all(ownerless.iter().map(|(node, buckets)| logs.have_owned(*node, buckets))).await;
        Ok(())
    }

    fn plan_bucket(
        &mut self,
        bucket: Bucket,
        upto: Position,
        mut ends: Vec<(NodeId, LogEnd)>,
    ) -> Result<(), RoundError> {
        if self.goal == Goal::Start {
            let commit = ends.iter().map(|(_, end)| end.commit).max();
            self.offsets.set(bucket, commit.unwrap_or_default().into());
        } else if !Offset::from(upto).may_follow(self.offsets.get(bucket)) {
            return Err(RoundError::Diverged(bucket));
        }
        let is_done = self.goal != Goal::Entries || Offset::from(upto) == self.offsets.get(bucket);
        let Some(Pending { lacking, .. }) = self.pending.get(&bucket).filter(|_| !is_done) else {
            self.pending.remove(&bucket);
            return Ok(());
        };
        ends.sort_by_key(|(node, end)| {
            (Reverse(end.commit.min(upto)), *node != self.logs.driver.id)
        });
        // After a rebalance, only former replicas may have the entries.
        let mut sources = ends.iter().map(|(node, _)| node).chain(&self.members);
        if let Some(node) = sources.find(|node| !lacking.contains(node)) {
            self.plan.entry(*node).or_default().push(bucket);
        } else if self.possible_sources().iter().all(|node| lacking.contains(node)) {
            return Err(RoundError::Gap(format!(
                "no node has the next entries of bucket {bucket} any more"
            )));
        }
        Ok(())
    }

    /// Returns the members that must all lack an entry before that is a gap.
    fn possible_sources(&self) -> Vec<NodeId> {
        match self.logs.driver.layouts.current().filter(|_| self.progressed.elapsed() < RESTART_MAX)
        {
            Some(layout) => layout.members().keys().copied().collect(),
            None => self.logs.live_members(),
        }
    }

    /// Fetches the entries of some of `buckets`. If `node` fails, they are left to the next poll.
    async fn fetch(
        &mut self,
        node: NodeId,
        mut buckets: Vec<Bucket>,
    ) -> Result<Vec<Run>, RoundError> {
        let wanted = buckets.iter().take(WANTED_MAX).map(|&bucket| {
            let upto = self.pending.get(&bucket).and_then(|it| it.upto).unwrap_or_default();
            Wanted { bucket, after: self.offsets.get(bucket), upto }
        });
        let (wanted, until_ms) = (Vec::from_iter(wanted), self.until_ms);
        let driver = &self.logs.driver;
        let reply = match node == driver.id {
            true => driver.participation.unless_stalled(driver.fetch(&wanted, until_ms)).await,
            false => self.logs.call_node(node, &Request::Fetch { until_ms, wanted }).await,
        };
        let Some(reply) = reply.ok().filter(|reply| !reply.is_empty()) else {
            self.members.retain(|member| *member != node);
            return Ok(Vec::new());
        };
        let (mut unfinished, mut runs) =
            (buckets.split_off(reply.len().min(buckets.len())), Vec::new());
        for (bucket, Fetched { mut entries, rest }) in buckets.into_iter().zip(reply) {
            let Some(pending) = self.pending.get_mut(&bucket) else { continue };
            for entry in &mut entries {
                pending.time_ms = pending.time_ms.max(entry.time_ms);
                entry.time_ms = pending.time_ms;
            }
            if let Some(last) = entries.last() {
                pending.lacking.clear();
                self.offsets.set(bucket, last.offset);
                runs.push(Run { bucket, entries });
            }
            match rest {
                Rest::None => _ = self.pending.remove(&bucket),
                Rest::More => unfinished.push(bucket),
                Rest::Uncommitted => {}
                Rest::Missing => _ = pending.lacking.insert(node),
                Rest::Diverged => return Err(RoundError::Diverged(bucket)),
            }
        }
        if !unfinished.is_empty() {
            self.plan.insert(node, unfinished);
        }
        Ok(runs)
    }
}
