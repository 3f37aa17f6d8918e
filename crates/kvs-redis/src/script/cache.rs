//! Finds scripts by their digest.
//!
//! Scripts are records of the ring, in one reserved partition, so every node finds them, also after a restart or a failover.
//! A node uses its own copy of a script for one [`LEASE`], and then checks that the ring still has it. A flush waits
//! until all such leases have expired.
//!
//! A standby can't store records, so a script that is loaded there stays on the node that received it.

use std::collections::HashMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs::internal::SCRIPTS_PARTITION;
use kvs::memory::Pool;
use kvs::{Batch, CallOptions, DbaError, Key, Kvs, Scan};
use kvs_frontend::cluster::is_standby;
use parking_lot::RwLock;
use tokio::time::{Instant, sleep};

use super::source::{DIGEST_BYTES, Script};

/// The limits of the ring's scripts, and of a node's copies.
const SCRIPTS_MAX: usize = 10_000;
const BYTES_MAX: usize = 64 << 20;
/// A node enforces the ring's limits each time it has stored this share of them.
const EVICTION_SHARE: usize = 32;
const LEASE: Duration = Duration::from_millis(500);
/// The number of records that one batch deletes.
const DELETES_MAX: usize = 1_000;

/// The command that stored a script. Scripts from `EVAL` are evicted first.
#[derive(Clone, Copy)]
pub(super) enum Origin {
    Eval = 1,
    Load = 2,
}

/// What precedes the source in a record: the [`Origin`] and the Unix time in milliseconds. It sorts in the order of eviction.
type Header = [u8; 9];

fn encode(origin: Origin, now_ms: u64, source: &[u8]) -> Vec<u8> {
    [&[origin as u8][..], &now_ms.to_be_bytes(), source].concat()
}

/// A script in the ring, without its source.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    header: Header,
    digest: Vec<u8>,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct Cache(RwLock<State>);

#[derive(Default)]
struct State {
    /// The node's copies, each with the start of its lease.
    copies: HashMap<Vec<u8>, (Arc<Script>, Instant)>,
    bytes: usize,
    /// How much this node may store before it next evicts scripts from the ring.
    bytes_until_eviction: usize,
}

impl Cache {
    /// Returns this node's copy of a script, even if its lease has expired.
    pub(super) fn cached(&self, digest: &[u8]) -> Option<Arc<Script>> {
        self.0.read().copies.get(digest).map(|(script, _)| script.clone())
    }

    /// Returns whether this node has a copy of a script whose lease hasn't expired.
    pub(super) fn is_leased(&self, digest: &[u8]) -> bool {
        self.0.read().copies.get(digest).is_some_and(|(_, since)| since.elapsed() < LEASE)
    }

    /// Returns a script. If the ring can't be read, this node's copy is used.
    pub(crate) async fn find(
        &self,
        kvs: &Kvs,
        digest: &[u8],
    ) -> Result<Option<Arc<Script>>, DbaError> {
        if digest.len() != DIGEST_BYTES {
            return Ok(None);
        }
        let (digest, now) = (digest.to_ascii_lowercase(), Instant::now());
        let copy = self.0.read().copies.get(&digest).cloned();
        let (copy, options) = match copy {
            Some((script, since)) if now < since + LEASE => return Ok(Some(script)),
            Some((script, _)) => (Some(script), CallOptions::default().deadline(LEASE)),
            None => (None, CallOptions::default()),
        };
        let key = Key::new(SCRIPTS_PARTITION, digest.as_slice());
        let found = match (kvs.records().get_with(&key, &options).await, copy) {
            (Ok(None), Some(copy)) if is_standby(kvs) => Some((copy, now)),
            (Ok(None), _) => None,
            (Ok(Some(_)), Some(copy)) => Some((copy, now)),
            (Ok(Some(record)), None) => decode(&record, &digest).map(|it| (Arc::new(it), now)),
            (Err(_), Some(copy)) => Some((copy, Instant::now())),
            (Err(error), None) => return Err(error),
        };
        let mut state = self.0.write();
        match &found {
            Some((script, since)) => state.insert(script, *since),
            None => state.remove(&digest),
        }
        Ok(found.map(|(script, _)| script))
    }

    /// Stores a script in the ring.
    pub(super) async fn store(
        &self,
        kvs: &Kvs,
        script: &Arc<Script>,
        origin: Origin,
    ) -> Result<(), DbaError> {
        if is_standby(kvs) {
            // A client of a stopped primary expects its script to reach the successor.
            let layout = kvs.node().and_then(|node| node.layout());
            if matches!(origin, Origin::Load) && layout.is_some_and(|it| it.is_stopped_primary()) {
                return Err(DbaError::Standby);
            }
            self.0.write().insert(script, Instant::now());
            return Ok(());
        }
        let is_eviction_due = {
            let mut state = self.0.write();
            state.insert(script, Instant::now());
            let bytes = script.source.len().max(BYTES_MAX / SCRIPTS_MAX);
            let left = state.bytes_until_eviction.checked_sub(bytes);
            state.bytes_until_eviction = left.unwrap_or(BYTES_MAX / EVICTION_SHARE);
            left.is_none()
        };
        if is_eviction_due {
            delete(kvs, &to_evict(list(kvs).await?)).await?;
        }
        let record = encode(origin, kvs.now_ms(), &script.source);
        kvs.records().put(&Key::new(SCRIPTS_PARTITION, script.digest.as_bytes()), record).await
    }

    /// Deletes all scripts, on all nodes.
    pub(crate) async fn flush(&self, kvs: &Kvs) -> Result<(), DbaError> {
        if is_standby(kvs) {
            return Err(DbaError::Standby);
        }
        let records = list(kvs).await?;
        delete(kvs, &records).await?;
        self.0.write().clear();
        let layout = kvs.node().and_then(|node| node.layout());
        if !records.is_empty() && layout.is_some_and(|layout| layout.members().len() > 1) {
            sleep(LEASE).await;
        }
        Ok(())
    }
}

impl State {
    fn insert(&mut self, script: &Arc<Script>, since: Instant) {
        self.remove(script.digest.as_bytes());
        if self.copies.len() >= SCRIPTS_MAX
            || self.bytes >= BYTES_MAX.min(Pool::Scripts.bytes() / 4)
        {
            self.clear();
        }
        self.bytes += script.source.len();
        self.copies.insert(script.digest.clone().into_bytes(), (script.clone(), since));
    }

    fn remove(&mut self, digest: &[u8]) {
        self.bytes -= self.copies.remove(digest).map_or(0, |(script, _)| script.source.len());
    }

    fn clear(&mut self) {
        self.copies.clear();
        self.bytes = 0;
    }
}

/// Decodes a record, unless it doesn't hold the script with this `digest`.
fn decode(record: &[u8], digest: &[u8]) -> Option<Script> {
    let script = Script::parse(record.get(size_of::<Header>()..)?).ok()?;
    (script.digest.as_bytes() == digest).then_some(script)
}

async fn list(kvs: &Kvs) -> Result<Vec<Record>, DbaError> {
    // The row without a clustering key is an application's record.
    let scripts = Scan::range((Bound::Excluded(Vec::<u8>::new()), Bound::Unbounded));
    let (mut records, mut next) = (Vec::new(), Some(scripts));
    while let Some(scan) = next {
        let page = kvs.records().scan(SCRIPTS_PARTITION, &scan).await?;
        records.extend(page.rows().map(|row| Record {
            header: row.value.first_chunk().copied().unwrap_or_default(),
            digest: row.clustering.to_vec(),
            bytes: row.value.len(),
        }));
        next = page.resume.map(|token| scan.resume(token));
    }
    Ok(records)
}

/// Returns the records that are beyond the limits.
fn to_evict(mut records: Vec<Record>) -> Vec<Record> {
    records.sort_unstable_by(|one, other| other.cmp(one));
    let mut bytes = 0;
    let kept = records.iter().take(SCRIPTS_MAX).take_while(|record| {
        bytes += record.bytes;
        bytes <= BYTES_MAX
    });
    let kept = kept.count();
    records.split_off(kept)
}

async fn delete(kvs: &Kvs, records: &[Record]) -> Result<(), DbaError> {
    for records in records.chunks(DELETES_MAX) {
        let batch =
            records.iter().fold(Batch::new(), |batch, it| batch.delete(it.digest.as_slice()));
        kvs.records().write(SCRIPTS_PARTITION, batch).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_pinned() {
        let record = encode(Origin::Load, 0x0102, b"return 1");
        assert_eq!(SCRIPTS_PARTITION, b"\xffkvs/scripts");
        assert_eq!(record, b"\x02\0\0\0\0\0\0\x01\x02return 1");
        assert!(decode(&record, b"e0e1f9fabfc9d4800c877a703b823ac0578ff8db").is_some());
        assert!(decode(&record, &[b'0'; DIGEST_BYTES]).is_none());
    }

    #[test]
    fn old_scripts_from_eval_are_evicted_first() {
        let record = |origin, now_ms: u64| Record {
            header: encode(origin, now_ms, b"").try_into().unwrap(),
            digest: vec![now_ms as u8],
            bytes: BYTES_MAX / 2,
        };
        let records =
            vec![record(Origin::Load, 1), record(Origin::Eval, 2), record(Origin::Eval, 3)];
        assert_eq!(Vec::from_iter(to_evict(records).into_iter().map(|it| it.digest)), [[2]]);
    }
}
