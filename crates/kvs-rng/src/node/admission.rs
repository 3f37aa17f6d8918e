//! Who may join.
//!
//! Where there is data it has to [move](Layout::apply_in_stages) when a node comes or goes. All members must know how.
//! As long as a ring has never held any, its layout changes at once, and nodes of earlier releases can read it. The
//! leader asks every member whether it is empty; one that is [takes no writes](super::freeze) until the layout is another,
//! so that none slips in before.
//!
//! A node that has lost its disk comes back as a new one at the same address. It takes the place of the
//! old one, whatever the ring holds: the leader connects to the address, and if the new node answers
//! there, the old one can't be there any more. No data moves; what the old one held the new one repairs
//! from the other replicas.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use tokio::time::timeout;

use super::freeze::{EMPTY, freeze};
use super::link::Line;
use super::methods::{self, faults};
use super::service::Inbox;
use crate::consensus::{Admission, Denial};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Member};
use crate::transport::handshake::{Cause, HandshakeError};
use crate::transport::{CallError, Channel, ConnectError};

/// How long a member has to answer.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node has to show who it is, and how often it is tried: all in all less than a change of
/// the layout is given.
const LOOK_TIMEOUT: Duration = Duration::from_millis(1500);
const LOOKS: usize = 2;

/// Finds out what a change of the layout takes, and refuses those after which the ring could not serve.
pub(super) struct Gate {
    pub(super) line: Line,
    /// It holds the consensus, which holds this.
    pub(super) inbox: Weak<Inbox>,
    pub(super) node: NodeId,
}

#[async_trait]
impl Admission for Gate {
    async fn admit(&self, layout: &Layout, change: &Change) -> Result<(), Denial> {
        self.admit_moving(layout, change).await.map(drop)
    }

    async fn admit_moving(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        match change {
            Change::MoveOn { .. }
            | Change::Cancel
            | Change::Collect { .. }
            | Change::Removed { .. }
            | Change::Keep { .. }
            | Change::Resume { .. }
            | Change::Renew { .. } => Ok(false),
            Change::Stop(_) => self.check_releases(layout, change).await.map(|()| false),
            Change::Join(member) => {
                self.check_reached(member).await?;
                self.has_to_move(layout, change).await
            }
            Change::Update(member) => {
                let mut others = layout.members().values().filter(|other| other.id != member.id);
                if let Some(previous) = others.find(|other| other.address == member.address) {
                    self.check_gone(previous.id, member).await?;
                }
                let is_placed =
                    |held: &Member| (&held.zone, held.weight) == (&member.zone, member.weight);
                match layout.member(member.id) {
                    // If nothing is new, its data is to go on to where it belongs.
                    Some(held) if held != member && is_placed(held) => Ok(false),
                    _ => self.has_to_move(layout, change).await,
                }
            }
            Change::Leave(_) | Change::SetQuorum(_) => self.has_to_move(layout, change).await,
            Change::Remove { node, accepts_loss } => {
                self.check_removal(layout, *node, *accepts_loss).await?;
                Ok(true)
            }
            Change::Replace { old, member } => {
                self.check_not_moved(*old, member)?;
                self.check_gone(*old, member).await?;
                tracing::warn!(%old, new = %member.id, address = %member.address, name = member.name,
                    "a new node answers at the address of a member: it takes its place");
                Ok(false)
            }
        }
    }
}

impl Gate {
    async fn ask(&self, member: &Member, version: u64) -> Result<Vec<u8>, String> {
        let question = version.to_be_bytes().to_vec();
        if member.id == self.node {
            let inbox = self.inbox.upgrade().ok_or("the node ends")?;
            return freeze(&inbox, false, &question).await.map_err(|fault| fault.to_string());
        }
        let how = (Channel::Control, methods::FREEZE);
        let call = self.line.call(member.id, member.address, how, question, ASK_TIMEOUT);
        call.await.map_err(|error| error.to_string())
    }

    /// Asks nodes what every one answers, if only that it doesn't know the question; gives what they say, in their order.
    pub(super) async fn probe<'a>(
        &self,
        members: impl Iterator<Item = &'a Member>,
    ) -> Vec<Result<Vec<u8>, CallError>> {
        let how = (Channel::Control, methods::ARRIVALS);
        let probes =
            members.map(|it| self.line.call(it.id, it.address, how, Vec::new(), ASK_TIMEOUT));
        join_all(probes).await
    }

    /// Refuses for now a newcomer that isn't where it says: as a member it would hold data that nobody gets.
    async fn check_reached(&self, member: &Member) -> Result<(), Denial> {
        match self.probe([member].into_iter()).await.pop() {
            // One that is starting has answered, too.
            Some(Err(error @ (CallError::NotSent { .. } | CallError::Lost { .. }))) => {
                let Member { name, address, .. } = member;
                Err(Denial::NotNow(format!(
                    "{name} can't be reached at {address}, where it says that it is: {error}. It needs an address at \
                     which all others find it (`--advertise-addr`)"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Refuses to let `member` take the place of `old` if that one runs somewhere else.
    fn check_not_moved(&self, old: NodeId, member: &Member) -> Result<(), Denial> {
        match self.line.address(old) {
            Some(address) if address != member.address => Err(Denial::NotNow(format!(
                "node {old} has moved from {} to {address}, and is about to say so",
                member.address
            ))),
            _ => Ok(()),
        }
    }

    /// Looks whether `member` is where `old` was.
    async fn check_gone(&self, old: NodeId, member: &Member) -> Result<(), Denial> {
        let (id, address) = (member.id, member.address);
        let mut last = String::new();
        for _ in 0..LOOKS {
            let found = match timeout(LOOK_TIMEOUT, self.line.transport.look(address)).await {
                Ok(Ok(peer)) => peer.node,
                Ok(Err(ConnectError::Handshake(
                    HandshakeError::Refused(refusal) | HandshakeError::RefusedByPeer(refusal),
                ))) if refusal.cause == Cause::Itself => self.node,
                Ok(Err(error)) => {
                    last = error.to_string();
                    continue;
                }
                Err(_) => {
                    last = format!("no answer within {LOOK_TIMEOUT:?}");
                    continue;
                }
            };
            if found == id {
                return Ok(());
            }
            return Err(Denial::Refused(format!(
                "{address} is the address of node {old}, and node {found} answers there: two nodes \
                 can't have one address"
            )));
        }
        Err(Denial::NotNow(format!(
            "{address} is the address of node {old}, and it can't be found out whether node {id} \
             has taken its place there: {last}"
        )))
    }

    /// Whether there is data, which has to move for `change`; then the members have to know how, and the ring has to
    /// be able to serve afterwards.
    async fn has_to_move(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        if !layout.has_moved() && self.is_empty(layout).await {
            return Ok(false);
        }
        check_serves(layout, change)?;
        self.check_releases(layout, change).await?;
        Ok(true)
    }

    /// Whether all members say that they hold nothing. They write nothing for a while then, and aren't asked in vain.
    async fn is_empty(&self, layout: &Layout) -> bool {
        let others = layout.members().values().filter(|member| member.id != self.node);
        let probes = self.probe(others).await;
        let may_answer = |said: &Result<_, CallError>| match said {
            Ok(_) => true,
            // An older release.
            Err(CallError::Fault { fault, .. }) => fault.code == faults::NO_METHOD,
            Err(_) => false,
        };
        if !probes.iter().all(may_answer) {
            return false;
        }
        let asked = layout.members().values().map(|member| self.ask(member, layout.version()));
        join_all(asked).await.iter().all(|answer| matches!(answer.as_deref(), Ok([EMPTY])))
    }
}

/// Refuses changes after which too few nodes would be left for the quorum.
pub(super) fn check_serves(layout: &Layout, change: &Change) -> Result<(), Denial> {
    let members = layout.members().len() - layout.leaving().count();
    let (nodes, quorum) = match change {
        Change::Leave(_) => (members.saturating_sub(1), layout.quorum()),
        Change::SetQuorum(quorum) => (members, *quorum),
        _ => return Ok(()),
    };
    let needed = usize::from(quorum.w.max(quorum.r));
    if nodes >= needed {
        return Ok(());
    }
    Err(Denial::Refused(format!(
        "{nodes} nodes would be left, and with the quorum {quorum} it takes {needed} to read and write: add nodes \
         first, or choose another quorum"
    )))
}

/// The leader's admission, once there is a transport.
pub(super) fn admission(line: &Line, inbox: &Arc<Inbox>, node: NodeId) -> Arc<dyn Admission> {
    Arc::new(Gate { line: line.clone(), inbox: Arc::downgrade(inbox), node })
}
