//! Asks the peers at startup whether this node's data directory is stale.
//!
//! A directory that was restored from a copy lacks the node's later writes, so the node would reuse their version
//! numbers. Each peer remembers the latest write that it has stored from every node since it started. Before a starting
//! node accepts writes, it checks that it has those writes. Unreachable peers are retried until they answer.
//!
//! The request also announces the node's [incarnations](super::own_incarnations), and a peer rejects it if one is
//! missing; see [`peer_incarnations`](super::peer_incarnations). A second request compares
//! [checkpoints](super::checkpoints).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Key;
use kvs_core::internal::binary;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::checkpoints::Checkpoints;
use super::link::PeerClient;
use super::methods::{self, faults};
use super::own_incarnations::OwnIncarnations;
use super::peer_incarnations::PeerIncarnations;
use crate::hash::Bucket;
use crate::layout::{Layout, Member};
use crate::replica::{Condition, LastWrite, Replica, ReplicaError};
use crate::transport::{CallError, Channel, Fault, Peer};

/// The timeout for a request to a peer.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before retrying the peers that did not answer.
const ASK_PAUSE: Duration = Duration::from_secs(1);

const VERSION: u8 = 1;

#[derive(Serialize, Deserialize)]
struct LastWriteReply {
    counter: u64,
    bucket: u32,
    partition: Vec<u8>,
    clustering: Vec<u8>,
}

/// Replies with the caller's latest write that this node has stored, or with a fault if the caller's directory is
/// stale.
pub(super) async fn answer(
    replica: &Replica,
    incarnations: &PeerIncarnations,
    from: &Peer,
    request: &[u8],
) -> Result<Vec<u8>, Fault> {
    let node = from.node;
    let own = OwnIncarnations::decode(request)
        .map_err(|error| Fault::new(faults::REFUSED, error.to_string()))?;
    if let Err(reason) = incarnations.announced(node, &own).await {
        tracing::error!(%node, address = %from.address, reason, "rejected a node with a stale data directory");
        return Err(Fault::new(faults::OLD_FOLDER, reason));
    }
    let known = replica.last_write_of(node).map(|last| LastWriteReply {
        counter: last.counter,
        bucket: last.bucket.0,
        partition: last.key.partition().to_vec(),
        clustering: last.key.clustering().to_vec(),
    });
    binary::append(&known, vec![VERSION])
        .map_err(|error| Fault::new(faults::NOT_READY, error.to_string()))
}

fn decode_reply(bytes: &[u8]) -> Result<Option<LastWrite>, String> {
    let [VERSION, body @ ..] = bytes else {
        return Err("unknown reply version".to_owned());
    };
    let known: Option<LastWriteReply> = match binary::take(body) {
        Ok((known, [])) => known,
        Ok(_) => return Err("the reply has trailing bytes".to_owned()),
        Err(error) => return Err(error.to_string()),
    };
    let Some(LastWriteReply { counter, bucket, partition, clustering }) = known else {
        return Ok(None);
    };
    let key = Key::new(partition, clustering);
    key.check().map_err(|error| error.to_string())?;
    Ok(Some(LastWrite { counter, bucket: Bucket(bucket), key }))
}

/// The stale-directory check, with the peers that have not answered yet.
pub(super) struct StaleDirectoryCheck {
    client: PeerClient,
    replica: Replica,
    incarnations: Arc<PeerIncarnations>,
    own: OwnIncarnations,
    checkpoints: Arc<Checkpoints>,
    pending: Vec<Member>,
}

impl StaleDirectoryCheck {
    /// Prepares to ask all other members of `layout`.
    pub(super) fn new(
        client: &PeerClient,
        replica: &Replica,
        incarnations: &Arc<PeerIncarnations>,
        own: OwnIncarnations,
        checkpoints: &Arc<Checkpoints>,
        layout: &Layout,
    ) -> Self {
        let others = layout.members().values().filter(|member| member.id != replica.node());
        Self {
            client: client.clone(),
            replica: replica.clone(),
            incarnations: incarnations.clone(),
            own,
            checkpoints: checkpoints.clone(),
            pending: others.cloned().collect(),
        }
    }

    /// Asks each remaining peer once.
    pub(super) async fn ask(&mut self) {
        let asked = join_all(self.pending.iter().map(|member| self.ask_one(member))).await;
        let mut answered = asked.iter();
        self.pending.retain(|_| !answered.next().is_some_and(|answered| *answered));
    }

    /// Retries until every peer has answered.
    pub(super) async fn ask_until_answered(mut self) {
        while !self.pending.is_empty() {
            sleep(ASK_PAUSE).await;
            self.ask().await;
        }
    }

    async fn ask_one(&self, member: &Member) -> bool {
        let known = match self.last_write_at(member).await {
            Ok(known) => known,
            Err(error) => {
                tracing::debug!(node = %member.id, %error, "could not ask a peer for this node's last write");
                return false;
            }
        };
        // The replica logs and persists any loss that it detects. The store reports damage, and the repair fetches the bucket.
        if let Some(known) = known
            && let Err(error) = self.replica.check_last_write(&known).await
            && !matches!(&error, ReplicaError::Store(cause) if cause.is_damage())
        {
            tracing::error!(node = %self.replica.node(), of = %member.id, %error, "the stale-directory check failed");
        }
        self.replica.condition() == Condition::OldFolder
            || self.checkpoints.compare(&self.client, &self.replica, member).await.is_ok()
    }

    async fn last_write_at(&self, member: &Member) -> Result<Option<LastWrite>, String> {
        let (channel, method) = (Channel::Control, methods::LAST_WRITE);
        let request = self.own.encode().map_err(|error| error.to_string())?;
        let (id, address) = (member.id, member.address);
        let call = self.client.call(id, address, (channel, method), request, ASK_TIMEOUT);
        match call.await {
            Ok(answer) => decode_reply(&answer),
            Err(CallError::Fault { fault, .. }) if fault.code == faults::OLD_FOLDER => {
                self.incarnations.found_old(&fault.message).await;
                Ok(None)
            }
            Err(error) => Err(error.to_string()),
        }
    }
}
