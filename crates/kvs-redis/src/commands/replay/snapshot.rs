//! Writes the keys of a snapshot.
//!
//! Each transaction checks the epoch under the lock of its bucket's checkpoint, and the importer starts a new epoch after the
//! snapshot. So a write that a frozen node has delayed is refused, unless a fence of its epoch has also stalled until the import's
//! end and recreated the checkpoint.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use kvs::entities::{Bytes, Command, Entities as _, IdempotentRequest};
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{CallOptions, IdempotencyKey, Value};
use kvs_transfer::rdb::follow::protocol::{Action, Reply, SnapshotWrite};

use super::checkpoint::{Buckets, Checkpoint};
use super::{BUCKETS_AT_ONCE, Halt, Replay};
use crate::call::{Call, Owners};
use crate::wire::{Decoder, ErrorReply, Item};

/// The deadline of a transaction, which may have tens of thousands of rows and wait for others like it.
const DEADLINE: Duration = Duration::from_secs(30);
/// A larger step may fill its transaction, so its reply isn't stored. It writes one value, so a repeat changes nothing,
/// although it may fail.
const DEDUPLICATED_BYTES_MAX: usize = VALUE_BYTES_MAX - (64 << 10);
/// The number of keys in a transaction if some node has no Redis port. Each command for such an owner resends the earlier ones.
const REMOTE_KEYS_MAX: usize = 16;

/// A write, with its index in the request and the checkpoint of its bucket.
struct Placed {
    write: SnapshotWrite,
    index: usize,
    checkpoint: u32,
}

impl Replay<'_> {
    /// Writes small keys, in one transaction per bucket.
    pub(super) async fn load(
        &self,
        mut buckets: Buckets,
        writes: Vec<SnapshotWrite>,
    ) -> Result<Reply, Halt> {
        let mut groups = BTreeMap::<u32, Vec<Placed>>::new();
        for (index, write) in writes.into_iter().enumerate() {
            let checkpoint = buckets.checkpoint((buckets.of)(&write.name.0));
            let group = if buckets.is_single_node { 0 } else { checkpoint };
            groups.entry(group).or_default().push(Placed { write, index, checkpoint });
        }
        let has_embedded_owners =
            self.call.server.peers.owners.get().is_some_and(Owners::has_embedded);
        let size = if has_embedded_owners { REMOTE_KEYS_MAX } else { usize::MAX };
        let mut loads = Vec::new();
        for group in groups.values() {
            loads.extend(group.chunks(size).map(|part| self.load_group(part).boxed()));
        }
        let replies = stream::iter(loads).buffer_unordered(BUCKETS_AT_ONCE).try_concat().await?;
        Ok(Reply::Loaded(replies.into_values().collect()))
    }

    /// Returns the reply to each write, by its index.
    async fn load_group(&self, group: &[Placed]) -> Result<BTreeMap<usize, Bytes>, Halt> {
        let Some(first) = group.first() else { return Ok(BTreeMap::new()) };
        let writes = group.iter().map(|it| it.write.clone()).collect();
        let replies = match self.write_rows(first.checkpoint, writes, None).await {
            // The keys may exceed a transaction's size or deadline, or a second node may have joined.
            Err(Halt::Error(_)) if group.len() > 1 => {
                let mut replies = Vec::new();
                for Placed { write, checkpoint, .. } in group {
                    replies.extend(self.write_rows(*checkpoint, vec![write.clone()], None).await?);
                }
                replies
            }
            replies => replies?,
        };
        Ok(group.iter().map(|it| it.index).zip(replies).collect())
    }

    /// Runs a step of loading a large key, unless it has already run under this `id`.
    pub(super) async fn load_step(
        &self,
        mut buckets: Buckets,
        write: SnapshotWrite,
        id: String,
    ) -> Result<Reply, Halt> {
        let checkpoint = buckets.checkpoint((buckets.of)(&write.name.0));
        let once = IdempotencyKey::new(id)?.request(&write.name.0);
        let once = (write.command.0.len() <= DEDUPLICATED_BYTES_MAX).then_some(once);
        self.write_rows(checkpoint, vec![write], once).await.map(Reply::Loaded)
    }

    /// Runs [`commit`] on the owner of the keys.
    async fn write_rows(
        &self,
        checkpoint: u32,
        writes: Vec<SnapshotWrite>,
        once: Option<IdempotentRequest>,
    ) -> Result<Vec<Bytes>, Halt> {
        let keys = writes
            .iter()
            .map(|it| it.name.0.clone())
            .chain([Checkpoint::name(checkpoint)])
            .collect();
        let reply = self
            .run_on_owner(Action::CommitLoad { checkpoint, writes }, keys, once, DEADLINE)
            .await?;
        let Some(Item::Bulk(reply)) = Decoder(&reply).next() else {
            return Err(ErrorReply::unknown("the owner's reply is not a string").into());
        };
        match Reply::from_bytes(reply)? {
            Reply::Loaded(replies) => Ok(replies),
            reply => Err(Halt::Reply(reply)),
        }
    }
}

/// Applies `writes` in the transaction of `call`, if the checkpoint still has this epoch.
pub(super) async fn commit(
    call: &Call,
    epoch: u64,
    checkpoint: u32,
    writes: &[SnapshotWrite],
) -> Result<Reply, ErrorReply> {
    if !Checkpoint::read(call, checkpoint).await?.is_some_and(|it| it.accepts(epoch)) {
        return Ok(Reply::Superseded);
    }
    let (options, mut replies) = (CallOptions::default(), Vec::new());
    for SnapshotWrite { name, command } in writes {
        let command = Command::from_bytes(&command.0)?;
        if !matches!(command, Command::Whole(_) | Command::Build(_)) || command.is_query() {
            return Err(ErrorReply::syntax());
        }
        let reply = call.entities().run(&name.0.as_slice().into(), command, &options).await?;
        replies.push(Bytes(reply.into_bytes()));
    }
    Ok(Reply::Loaded(replies))
}
