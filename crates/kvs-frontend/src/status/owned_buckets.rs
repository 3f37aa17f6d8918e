//! The JSON reply of `RING.OWNED` and `/v1/ring/owned`: the keys that a client should send to this node.

use kvs::Database;
use kvs::cluster::{Node, Owner};
use kvs_macros::boxed;
use serde::Serialize;
use utoipa::ToSchema;

/// The keys that one node owns. This is only a hint, because any node serves any key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct OwnedBuckets {
    /// The id of the node's cluster. It is empty without a ring.
    pub cluster: String,
    /// The database that the user's database 0 stands for.
    pub home: u8,
    /// How many high bits of a name's XXH3-64 hash select its bucket.
    pub hash_length: u8,
    /// The number of buckets, which divide the hashes into equal ranges. It is 0 without a ring.
    pub buckets: u32,
    /// Whether only the hash tag is hashed, if a name has one.
    pub hash_tags: bool,
    /// The buckets whose keys of database 0 this node owns, in ascending order.
    pub owned: Vec<u32>,
    /// The other databases that this node owns.
    pub databases: Vec<u32>,
}

impl OwnedBuckets {
    /// Returns what `node` owns, for a user with the database `home`. An embedded store has no node.
    #[boxed]
    pub async fn of(node: Option<&Node>, home: Database) -> Self {
        let Some((node, layout)) = node.zip(node.and_then(Node::layout)) else {
            return Self::default();
        };
        let hashing = layout.hashing();
        let mut hint = Self {
            cluster: layout.cluster().to_string(),
            home: home.number(),
            hash_length: hashing.hash_length(),
            buckets: hashing.buckets(),
            hash_tags: hashing.has_groups(),
            ..Self::default()
        };
        // A standby must not attract its primary's reads, and an isolated node would claim every bucket.
        if node.entities().check_writable().is_ok()
            && node.reaches_entities().await
            && node.can_serve().await.is_ok()
        {
            let owners = node.owners();
            let is_owned = |it: &Database| owners.owner(&it.qualify(b"")) == Owner::Here;
            let databases = Database::all().skip(1).filter(is_owned);
            hint.databases = databases.map(|it| it.number().into()).collect();
            hint.owned = node.logs().owned_buckets().into_iter().map(|it| it.0).collect();
        }
        hint
    }
}
