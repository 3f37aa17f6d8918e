//! Applies a stream of writes as `kvs import --follow` does, and then restores their TTLs.
//!
//! The source is not simulated. Each attempt is a new importer, which starts a new epoch and sends the stream again from the last
//! acknowledged write. Every write must be applied once.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use async_trait::async_trait;
use kvs::entities::Bytes;
use kvs::internal::{IMPORT_PREFIX, suspended_ttl};
use kvs::{Kvs, Raw, Value};
use kvs_core::{CallOptions, Database};
use kvs_transfer::rdb::follow::protocol::{self, Action, Checkpoints, RESTORE_TTL, Request, Write};

use super::{POLL_MS_MAX, Steps, expect};
use crate::probes::Probed;
use crate::redis::{Reply, ask, replay};
use crate::workloads::Context;

/// The database that the import fills. No client uses it.
const DATABASE: u8 = 15;
/// The number of writes in the stream, and in one request.
const WRITES: u64 = 90;
const BATCH: u64 = 6;
/// An expiry time that no clock reaches.
const LATE_MS: u64 = 9_000_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Import {
    epoch: AtomicU64,
    /// The position of the last acknowledged write.
    applied: AtomicU64,
}

fn database() -> Database {
    Database::new(DATABASE).unwrap_or_default()
}

/// Returns the source's command at `position`. The first makes it safe to start again.
fn command(position: u64) -> String {
    let set =
        |name, at_ms| format!("SET {name}/{position} 1 PXAT {}", suspended_ttl::suspended(at_ms));
    match position % 3 {
        _ if position == 1 => "DEL list".to_owned(),
        0 => format!("RPUSH list {position}"),
        1 => set("expired", 1),
        _ => set("lasting", LATE_MS),
    }
}

/// Returns the keys with a TTL, and the expiry times of those that still exist after the import.
fn keys_with_ttl() -> impl Iterator<Item = (String, Option<u64>)> {
    (2..=WRITES).filter_map(|position| match position % 3 {
        0 => None,
        1 => Some((format!("expired/{position}"), None)),
        _ => Some((format!("lasting/{position}"), Some(LATE_MS))),
    })
}

async fn expiry(kvs: &Kvs, key: &str) -> Probed<Option<u64>> {
    let lifetime =
        kvs.database(database()).entities().lifetime(key, &CallOptions::default()).await?;
    Ok(lifetime.map(|it| it.end_ms.unwrap_or(u64::MAX)))
}

fn write<'a>(position: Option<u64>, words: impl IntoIterator<Item = &'a str>) -> Write {
    let words = words.into_iter().map(|word| Bytes(word.into())).collect();
    Write { position, database: database(), words }
}

/// Returns the stored state of an import with `--db`, which has only an epoch and its database.
fn state(epoch: u64) -> Probed<Raw> {
    let (holder, revision, source) = (None::<u64>, 0_u64, (String::new(), String::new()));
    let mapping = (None::<u64>, Some(database()), Database::ZERO);
    let progress = (BTreeMap::from([(database(), 0_u64)]), None::<u64>, 0_u64, false);
    Ok(Raw((holder, revision, epoch, source, mapping, progress).to_bytes()?))
}

impl Import {
    async fn send(&self, context: &Context, action: Action) -> Probed {
        let request = Request { epoch: self.epoch.load(SeqCst), action }.to_bytes()?;
        match protocol::Reply::from_bytes(&replay(context, &request).await?)? {
            protocol::Reply::Done(_) => Ok(()),
            protocol::Reply::PositionLost => {
                self.applied.store(0, SeqCst);
                Err("a bucket has lost its position".into())
            }
            reply => Err(format!("{reply:?}").into()),
        }
    }

    async fn fence(&self, context: &Context, checkpoints: Checkpoints) -> Probed {
        let epoch = self.epoch.fetch_add(1, SeqCst) + 1;
        stored_state(context).set(&state(epoch)?).await?;
        self.send(context, Action::Fence { checkpoints, all_buckets: false }).await
    }
}

fn stored_state(context: &Context) -> kvs::Register<Raw> {
    context.kvs.database(Database::ZERO).register([IMPORT_PREFIX, b"state"].concat())
}

#[async_trait(?Send)]
impl Steps for Import {
    async fn run(&self, context: &Context) -> Probed {
        match self.applied.load(SeqCst) {
            0 => self.fence(context, Checkpoints::Reset).await?,
            WRITES => {}
            _ => self.fence(context, Checkpoints::Keep).await?,
        }
        while let applied @ ..WRITES = self.applied.load(SeqCst) {
            let positions = applied + 1..=applied + BATCH;
            let writes = positions.map(|it| write(Some(it), command(it).split(' '))).collect();
            self.send(context, Action::Apply { writes, skips: false }).await?;
            self.applied.store(applied + BATCH, SeqCst);
            context.pause(POLL_MS_MAX).await;
        }
        self.fence(context, Checkpoints::Reset).await?;
        let writes = keys_with_ttl().map(|(key, _)| write(None, [RESTORE_TTL, &key])).collect();
        self.send(context, Action::Apply { writes, skips: false }).await?;
        self.fence(context, Checkpoints::Delete).await?;
        stored_state(context).delete().await?;
        Ok(())
    }

    async fn check(&self, context: &Context) -> Probed {
        let list = ask(context, DATABASE.into(), ["LRANGE list 0 -1".to_owned()]).await?;
        let items = list.iter().flat_map(Reply::elements).filter_map(Reply::number);
        expect("imported list", Vec::from_iter(items), (3..=WRITES as i64).step_by(3).collect())?;
        for (key, at_ms) in keys_with_ttl() {
            expect(&key, expiry(&context.kvs, &key).await?, at_ms)?;
        }
        Ok(())
    }

    async fn check_backup(&self, loaded: &Kvs) -> Probed {
        for (key, at_ms) in keys_with_ttl() {
            // The backup may precede the write.
            expect(&key, expiry(loaded, &key).await?.or(at_ms), at_ms)?;
        }
        Ok(())
    }
}
