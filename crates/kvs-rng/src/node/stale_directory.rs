//! Asking the others whether this node's data folder is what it was.
//!
//! A folder that was put back from a copy lacks what the node wrote after the copy was made, and would
//! give names of writes a second time. The others remember the last write of each node that they have
//! stored since their start; a node that starts compares it with what it has, before it takes writes.
//! Who can't be asked at once is asked until it answers. Asking, it tells its [incarnations](super::own_incarnations), and
//! may hear that one is missing: see [`peer_incarnations`](super::peer_incarnations).

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::Key;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::link::Line;
use super::methods::{self, faults};
use super::own_incarnations::OwnIncarnations;
use super::peer_incarnations::PeerIncarnations;
use crate::hash::Bucket;
use crate::layout::{Layout, Member};
use crate::replica::{LastWrite, Replica};
use crate::transport::{CallError, Channel, Fault, Peer};

/// How long another node has to answer.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before those are asked again that did not answer.
const ASK_PAUSE: Duration = Duration::from_secs(1);

const VERSION: u8 = 1;

#[derive(Serialize, Deserialize)]
struct Known {
    counter: u64,
    bucket: u32,
    partition: Vec<u8>,
    clustering: Vec<u8>,
}

/// Answers with the last write of the asking node that is known here, unless its folder is old.
pub(super) async fn answer(
    replica: &Replica,
    incarnations: &PeerIncarnations,
    from: &Peer,
    question: &[u8],
) -> Result<Vec<u8>, Fault> {
    let node = from.node;
    let own = OwnIncarnations::decode(question)
        .map_err(|error| Fault::new(faults::REFUSED, error.to_string()))?;
    if let Err(reason) = incarnations.told(node, &own).await {
        tracing::error!(%node, address = %from.address, reason, "a node was refused");
        return Err(Fault::new(faults::OLD_FOLDER, reason));
    }
    let known = replica.last_write_of(node).map(|last| Known {
        counter: last.counter,
        bucket: last.bucket.0,
        partition: last.key.partition().to_vec(),
        clustering: last.key.clustering().to_vec(),
    });
    postcard::to_extend(&known, vec![VERSION])
        .map_err(|error| Fault::new(faults::NOT_READY, error.to_string()))
}

fn read(bytes: &[u8]) -> Result<Option<LastWrite>, String> {
    let [VERSION, body @ ..] = bytes else {
        return Err("its answer has another version".to_owned());
    };
    let known: Option<Known> = match postcard::take_from_bytes(body) {
        Ok((known, [])) => known,
        Ok(_) => return Err("its answer has bytes left over".to_owned()),
        Err(error) => return Err(error.to_string()),
    };
    let Some(Known { counter, bucket, partition, clustering }) = known else { return Ok(None) };
    let key = Key::new(partition, clustering);
    key.check().map_err(|error| error.to_string())?;
    Ok(Some(LastWrite { counter, bucket: Bucket(bucket), key }))
}

/// Those that are still to be asked.
pub(super) struct Witnesses {
    line: Line,
    replica: Replica,
    incarnations: Arc<PeerIncarnations>,
    own: OwnIncarnations,
    silent: Vec<Member>,
}

impl Witnesses {
    /// The other members of `layout`.
    pub(super) fn new(
        line: &Line,
        replica: &Replica,
        incarnations: &Arc<PeerIncarnations>,
        own: OwnIncarnations,
        layout: &Layout,
    ) -> Self {
        let others = layout.members().values().filter(|member| member.id != replica.node());
        Self {
            line: line.clone(),
            replica: replica.clone(),
            incarnations: incarnations.clone(),
            own,
            silent: others.cloned().collect(),
        }
    }

    /// Asks them all, once.
    pub(super) async fn ask(&mut self) {
        let asked = join_all(self.silent.iter().map(|member| self.ask_one(member))).await;
        let mut answered = asked.iter();
        self.silent.retain(|_| !answered.next().is_some_and(|answered| *answered));
    }

    /// Asks until each has answered.
    pub(super) async fn ask_on(mut self) {
        while !self.silent.is_empty() {
            sleep(ASK_PAUSE).await;
            self.ask().await;
        }
    }

    async fn ask_one(&self, member: &Member) -> bool {
        let known = match self.answer_of(member).await {
            Ok(Some(known)) => known,
            Ok(None) => return true,
            Err(error) => {
                tracing::debug!(node = %member.id, %error, "not asked for this node's last write");
                return false;
            }
        };
        // What it finds it says in the log, and remembers.
        if let Err(error) = self.replica.check_last_write(&known).await {
            tracing::error!(node = %self.replica.node(), of = %member.id, %error, "the data folder");
        }
        true
    }

    async fn answer_of(&self, member: &Member) -> Result<Option<LastWrite>, String> {
        let (channel, method) = (Channel::Control, methods::LAST_WRITE);
        let question = self.own.encode().map_err(|error| error.to_string())?;
        let (id, address) = (member.id, member.address);
        let call = self.line.call(id, address, (channel, method), question, ASK_TIMEOUT);
        match call.await {
            Ok(answer) => read(&answer),
            Err(CallError::Fault { fault, .. }) if fault.code == faults::OLD_FOLDER => {
                self.incarnations.found_old(&fault.message).await;
                Ok(None)
            }
            Err(error) => Err(error.to_string()),
        }
    }
}
