//! A check before a take-over, like Raft's pre-vote.
//!
//! Even a take-over that fails raises the candidate's promised epoch, and the candidate then deposes the owner by
//! refusing its next entry. A node behind an asymmetric partition would do so with every command that it receives. So a
//! node whose links may be failing asks the other voters first. This affects only availability: the log is safe without
//! it.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;

/// How long to keep asking the voters for a majority.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between rounds.
const PAUSE: Duration = Duration::from_millis(100);

/// Whether a take-over is worth trying.
pub(super) enum PreVote {
    /// A majority seems reachable, and no owner is known.
    TakeOver,
    /// The given node has confirmed that it owns the bucket.
    OwnedBy(NodeId),
    /// Too few voters answer.
    NoMajority,
}

impl Driver {
    /// Runs the pre-vote. It sends nothing if a majority of the voters is up and answered its last call.
    pub(super) async fn pre_vote(&self, bucket: &BucketLog) -> PreVote {
        let began = Instant::now();
        loop {
            let voters = bucket.lock().voters.clone();
            if voters.majority(|node| node == self.id || self.peers.is_responsive(node)) {
                return PreVote::TakeOver;
            }
            let others = voters.all().into_iter().filter(|node| *node != self.id);
            let asked = others.map(|node| async move {
                Some((node, self.peers.ask_owner(bucket.id, node).await.ok()?))
            });
            let answers: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
            let mut owners = answers.iter().filter(|(_, owns)| **owns).map(|(node, _)| *node);
            if let Some(owner) = owners.find(|node| !self.peers.is_still_slow(*node)) {
                return PreVote::OwnedBy(owner);
            }
            if voters.majority(|node| node == self.id || answers.contains_key(&node)) {
                return PreVote::TakeOver;
            }
            if began.elapsed() >= self.stretch(TIMEOUT) {
                return PreVote::NoMajority;
            }
            sleep(PAUSE).await;
        }
    }
}
