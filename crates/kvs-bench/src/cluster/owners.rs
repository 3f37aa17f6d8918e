//! Finds the owners of a workload's keys, as a client that routes does.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use kvs::cluster::Hashing;
use serde::Deserialize;

use super::pipeline::Load;
use super::resp::connect_to;
use crate::Result;

/// A node's reply to `RING.OWNED`.
#[derive(Deserialize)]
struct Hint {
    hash_length: u8,
    buckets: u32,
    owned: BTreeSet<u32>,
}

/// Returns, for each of the Redis ports `nodes`, the numbers below `keys` whose keys in `load` that node owns.
pub(super) async fn keys_by_owner(
    nodes: &[SocketAddr],
    load: Load<'_>,
    keys: u64,
) -> Result<Vec<Vec<u64>>> {
    let mut by_owner = Vec::new();
    for node in nodes {
        let mut connection = connect_to(*node, 0).await?;
        let json: String = redis::cmd("RING.OWNED").query_async(&mut connection).await?;
        let Hint { hash_length, buckets, owned } = serde_json::from_str(&json)?;
        let hashing = Hashing::new(hash_length, buckets)?;
        let is_owned = |key: &u64| owned.contains(&hashing.bucket(load.key(*key).as_bytes()).0);
        let numbers = Vec::from_iter((0..keys).filter(is_owned));
        if numbers.is_empty() {
            return Err(format!("{node} owns none of the keys").into());
        }
        by_owner.push(numbers);
    }
    Ok(by_owner)
}
