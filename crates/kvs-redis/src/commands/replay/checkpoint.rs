//! The checkpoints of an import, and the buckets that they belong to.

use std::collections::{BTreeMap, BTreeSet};

use kvs::internal::IMPORT_PREFIX;
use kvs::{Database, DbaError, Raw, Register, Value};
use kvs_transfer::rdb::follow::protocol;
use serde::{Deserialize, Serialize};

use crate::call::Call;
use crate::wire::{CommandResult, ErrorReply};

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    pub(super) epoch: u64,
    pub(super) position: u64,
    /// Whether the write after `position` may have been applied too.
    pub(super) is_uncertain: bool,
}

impl Checkpoint {
    pub(super) fn name(number: u32) -> Vec<u8> {
        [IMPORT_PREFIX, &number.to_be_bytes()].concat()
    }

    pub(super) fn register(call: &Call, number: u32) -> Register<Raw> {
        let entities = call.transaction.as_ref().unwrap_or(call.server.kvs.entities());
        entities.register(Self::name(number))
    }

    pub(super) async fn read(call: &Call, number: u32) -> Result<Option<Self>, DbaError> {
        let stored = Self::register(call, number).get().await?;
        stored.map(|Raw(bytes)| Self::from_bytes(&bytes)).transpose()
    }

    pub(super) async fn swap(
        call: &Call,
        number: u32,
        old: Option<Self>,
        new: Option<Self>,
    ) -> CommandResult {
        let encode = |it: Self| it.to_bytes().map(Raw);
        let (old, new) = (old.map(encode).transpose()?, new.map(encode).transpose()?);
        match Self::register(call, number).compare_and_set(old.as_ref(), new.as_ref()).await? {
            true => Ok(()),
            false => {
                Err(ErrorReply::unknown("another request has changed the import's checkpoint"))
            }
        }
    }

    pub(super) fn accepts(&self, epoch: u64) -> bool {
        self.epoch == epoch && !self.is_uncertain
    }

    pub(super) fn covers(&self, write: &protocol::Write) -> bool {
        write.position.is_some_and(|position| position <= self.position)
    }
}

type BucketOf = Box<dyn Fn(&[u8]) -> u32 + Send + Sync>;

/// Finds the checkpoint of a bucket: the lowest number whose name is in that bucket.
pub(super) struct Buckets {
    pub(super) of: BucketOf,
    count: u32,
    pub(super) is_single_node: bool,
    checkpoints: BTreeMap<u32, u32>,
    tried: u32,
}

impl Buckets {
    pub(super) fn new(call: &Call) -> Result<Self, ErrorReply> {
        let of: BucketOf = Box::new(|_| 0);
        let mut buckets =
            Self { of, count: 1, is_single_node: true, checkpoints: BTreeMap::new(), tried: 0 };
        if let Some(node) = call.server.kvs.node() {
            let layout = node
                .layout()
                .ok_or_else(|| ErrorReply::unavailable("this node has no ring yet"))?;
            let hashing = layout.hashing();
            buckets.of = Box::new(move |name: &[u8]| hashing.bucket(name).0);
            (buckets.count, buckets.is_single_node) =
                (hashing.buckets(), layout.members().len() == 1);
        }
        Ok(buckets)
    }

    /// Returns the bucket of a database's messages. Except in database 0, it also has all the keys.
    pub(super) fn of_database(&self, database: Database) -> u32 {
        (self.of)(&database.qualify(IMPORT_PREFIX))
    }

    pub(super) fn fenced(&self, all_buckets: bool) -> BTreeSet<u32> {
        match all_buckets {
            true => (0..self.count).collect(),
            false => Database::all().map(|database| self.of_database(database)).collect(),
        }
    }

    pub(super) fn checkpoint(&mut self, bucket: u32) -> u32 {
        loop {
            if let Some(number) = self.checkpoints.get(&bucket) {
                return *number;
            }
            self.checkpoints.entry((self.of)(&Checkpoint::name(self.tried))).or_insert(self.tried);
            self.tried += 1;
        }
    }
}
