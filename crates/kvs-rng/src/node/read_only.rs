//! Has the whole ring stop writing while it is [saved](crate::layout::Saver).
//!
//! | step | what it is for |
//! |---|---|
//! | a version of the layout names who saves the ring | who goes by it refuses writes |
//! | all members that are up say that they go by it, and that what was written before has ended | from then on all that is read is as of one moment |
//! | who saves the ring says so again and again, to the leader of the layout | it may end without a word |
//! | the next version lets writing go on: whoever saved the ring says so, or the leader after some silence | |

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all, try_join_all};
use tokio::time::{Instant, sleep, timeout_at};

use super::admission::ASK_TIMEOUT;
use super::layouts::Published;
use super::link::Line;
use super::methods;
use super::service::{Inbox, part};
use super::{Node, refused};
use crate::bucket_store::BucketStores;
use crate::consensus::{Consensus, ProposeError};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member, ReplicaSet, Saver};
use crate::peers::Layouts;
use crate::transport::{CallError, Channel, Fault};

/// Who says nothing for so long saves the ring no more.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);
/// How long the members have to stop writing.
const STOP_MAX: Duration = Duration::from_secs(10);
/// How long a change may take that says how a save goes on.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause before a member is asked again that has yet to stop.
const PAUSE: Duration = Duration::from_millis(50);
/// How often the leader looks whether the ring is still being saved.
const REST: Duration = Duration::from_millis(500);

impl Node {
    /// Has the whole ring refuse writes, and gives when all that is read from then on is as of one moment. `saver` says to
    /// those who want to write whom they wait for. Whoever stops writing chooses an id, and has to
    /// [keep](Self::keep_stopped) saying that it is still at it; in the end it has writing [go on](Self::resume_writes).
    ///
    /// Members that are down don't matter, but for the first time in the life of a ring: nodes of older releases can't stop.
    ///
    /// ```
    /// use kvs_core::{Dba, Key, Store};
    /// use kvs_rng::node::{Node, NodeConfig};
    ///
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&Store::memory(), config).await?;
    /// node.stop_writes(7, "a backup").await?;
    /// let error = node.ring().put(&Key::from("a"), b"1".to_vec()).await.unwrap_err();
    /// assert!(error.is_retryable() && error.to_string().contains("while a backup"));
    /// node.resume_writes(7).await?;
    /// node.ring().put(&Key::from("a"), b"1".to_vec()).await?;
    /// # node.shutdown().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if somebody else has stopped them, or a member can't; [`ProposeError::NotNow`] if a member
    /// doesn't stop in time. Writes go on then.
    pub async fn stop_writes(&self, id: u64, saver: &str) -> Result<(), ProposeError> {
        let layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        let line = &Line::new(&self.transport, &self.membership);
        let asked = self.others(&layout).map(|member| async move {
            let answer = ask(line, member, ASK_TIMEOUT).await;
            (!matches!(answer, Ok(_) | Err(CallError::Fault { .. }))).then_some(member.id)
        });
        let absent: BTreeSet<NodeId> = join_all(asked).await.into_iter().flatten().collect();
        if !has_majorities(&layout, &absent) {
            let few = "too few nodes are up to save the ring as of one moment";
            return Err(ProposeError::NotNow(few.to_owned()));
        }
        let me = layout.member(self.id).map_or("this node", |member| &member.name);
        let saver = Saver { id, name: format!("{saver}, through {me},"), absent };
        let stopped = self.change_for_sure(Change::Stop(saver)).await?;

        let (version, until) = (stopped.version(), Instant::now() + STOP_MAX);
        let is_absent = |member: &&Member| {
            stopped.saver().is_some_and(|saver| saver.absent.contains(&member.id))
        };
        let others = self.others(&stopped).filter(|member| !is_absent(member));
        let others = try_join_all(others.map(|it| has_stopped(line, it, version, until)));
        let here = async {
            self.layouts.reach(version).await;
            writes_ended(&self.bucket_stores).await;
        };
        let (others, here) = join(others, timeout_at(until, here)).await;
        let Err(late) = others.and(here.map_err(|_elapsed| me.to_owned())) else { return Ok(()) };
        // If that fails, too, the leader does it after some silence.
        let _ = self.resume_writes(id).await;
        Err(ProposeError::NotNow(format!(
            "{late} has not stopped writing in time, so the ring can't be saved as of one moment"
        )))
    }

    /// Says that the one is still at it who has stopped writing under this id. To be said every few seconds: after 30 s of
    /// silence writing goes on.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if writing has gone on since; others if the members agree on nothing.
    pub async fn keep_stopped(&self, saver: u64) -> Result<(), ProposeError> {
        self.change_for_sure(Change::Keep { saver }).await.map(drop)
    }

    /// Has writing go on that was stopped under this id.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if it has gone on already; others if the members agree on nothing.
    pub async fn resume_writes(&self, saver: u64) -> Result<(), ProposeError> {
        self.change_for_sure(Change::Resume { saver }).await.map(drop)
    }

    /// Makes a change that does no harm if it is made again, as when the leader was lost on the way.
    async fn change_for_sure(&self, change: Change) -> Result<Arc<Layout>, ProposeError> {
        let until = Instant::now() + CHANGE_TIMEOUT;
        loop {
            match self.change(|| Ok(change.clone())).await {
                Err(ProposeError::Unknown(_)) if Instant::now() < until => sleep(PAUSE).await,
                changed => return changed,
            }
        }
    }

    fn others<'a>(&self, layout: &'a Layout) -> impl Iterator<Item = &'a Member> + use<'a> {
        let me = self.id;
        layout.members().values().filter(move |member| member.id != me)
    }
}

/// Asks a member for the version of the layout that it goes by, once what was written under earlier ones has ended.
async fn ask(line: &Line, member: &Member, deadline: Duration) -> Result<u64, CallError> {
    let how = (Channel::Control, methods::STOPPED);
    let answer = line.call(member.id, member.address, how, Vec::new(), deadline).await?;
    // What can't be read is no version that anybody waits for.
    Ok(methods::decode(&answer).unwrap_or_default())
}

/// The answer to that.
pub(super) async fn serve(inbox: &Inbox) -> Result<Vec<u8>, Fault> {
    let (coordinator, bucket_stores) = (part(&inbox.coordinator)?, part(&inbox.bucket_stores)?);
    let Some(layout) = coordinator.layout() else { return methods::encode(&0_u64) };
    if layout.saver().is_some() {
        writes_ended(bucket_stores).await;
    }
    methods::encode(&layout.version())
}

/// Waits until all writes have ended that were begun at this node.
async fn writes_ended(bucket_stores: &BucketStores) {
    for bucket_store in bucket_stores.iter() {
        bucket_store.writes_ended().await;
    }
}

/// Whether each bucket has a majority of its replicas without these members: then none of these can own it.
fn has_majorities(layout: &Layout, absent: &BTreeSet<NodeId>) -> bool {
    let is_up = |set: ReplicaSet<'_>| {
        let up = set.nodes.iter().filter(|node| !absent.contains(node)).count();
        up * 2 > set.nodes.len()
    };
    layout.buckets().all(|bucket| {
        let (first, second) = layout.replica_sets(bucket);
        is_up(first) && second.is_none_or(is_up)
    })
}

/// Waits until a member goes by a version of the layout, and has ended what it wrote before.
///
/// # Errors
/// The name of one that doesn't in time.
async fn has_stopped(
    line: &Line,
    member: &Member,
    version: u64,
    until: Instant,
) -> Result<(), String> {
    loop {
        let left = until.saturating_duration_since(Instant::now());
        match ask(line, member, left).await {
            Ok(entered) if entered >= version => return Ok(()),
            _ if left <= PAUSE => return Err(member.name.clone()),
            _ => sleep(PAUSE).await,
        }
    }
}

/// Has writing go on when whoever stopped it has been silent for too long. Runs on every node, for ever, and acts where the
/// layout is led.
pub(super) async fn watch(
    node: NodeId,
    consensus: Arc<Consensus>,
    layouts: Arc<Published>,
    silence_max: Duration,
) {
    let mut seen: Option<(u64, Instant)> = None;
    loop {
        sleep(REST).await;
        let leads = consensus.status().leader == Some(node);
        let layout = layouts.current().filter(|_| leads);
        let Some(saver) = layout.as_ref().and_then(|layout| layout.saver()) else {
            seen = None;
            continue;
        };
        let since =
            seen.filter(|(id, _)| *id == saver.id).map_or_else(Instant::now, |(_, since)| since);
        seen = Some((saver.id, since));
        let heard = consensus.saver_heard(saver.id).map_or(since, |heard| heard.max(since));
        if heard.elapsed() < silence_max {
            continue;
        }
        tracing::warn!(%node, saver = saver.name, "nothing is heard any more of who saves the ring: it takes writes again");
        if let Err(error) =
            consensus.propose(&Change::Resume { saver: saver.id }, CHANGE_TIMEOUT).await
        {
            tracing::warn!(%node, %error, "the ring takes no writes yet");
        }
    }
}
