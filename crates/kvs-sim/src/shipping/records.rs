//! The journal's writes to records.
//!
//! A backup has records only as of an earlier time than entities, and may skip values. Each key has one writer, so the order of its
//! acknowledged values is known.

use std::collections::{BTreeMap, BTreeSet};

use kvs::Kvs;
use kvs_core::{Database, Key, Outcome};
use kvs_rng::node::Node;

use super::journal::{Journal, Times};
use crate::clock::SKEW_MAX_MS;
use crate::probes::{Probed, with_retries};
use crate::workloads::Context;

/// The number of keys of each node's client.
const KEYS: u64 = 4;
/// The longest pause between two writes, in milliseconds.
const PAUSE_MS_MAX: u64 = 400;
const DELETE_PERCENT: u64 = 20;
/// No round that includes a time begins this long after it, unless the clocks have jumped.
const ROUND_MS_MAX: u64 = 60_000;

/// The writes of all clients, by id.
pub(super) type RecordWrites = BTreeMap<u64, RecordWrite>;

#[derive(Clone, Debug)]
pub(super) struct RecordWrite {
    key: Key,
    /// `None` for a delete.
    value: Option<String>,
    /// The earliest time at which a backup can have it.
    begun_ms: u64,
    result: Result<(), Outcome>,
    /// The true time and the fastest clock at the reply.
    replied_ms: Option<(u64, u64)>,
    /// Whether the ring had this value when it was last compared with a replay.
    is_final: bool,
}

impl Journal {
    /// Runs one node's client. Never returns.
    pub(super) async fn write_records(&self, context: &Context, node: &Node) {
        let (context, world) = (context.named("records"), &context.world);
        let records = context.kvs.database(Database::ZERO).records();
        loop {
            context.pause(PAUSE_MS_MAX).await;
            let Some(_call) = self.begin_call(&context).await else { continue };
            let (id, slot) = (world.next_id(), context.draw.below(KEYS));
            let key = Key::from(format!("journal/{}/{slot}", context.node));
            let value = (!context.draw.chance(DELETE_PERCENT)).then(|| format!("value of {id}"));
            // Unlike an entity, a record is written before its node knows the ring's time.
            let begun_ms = self.earliest_ms(world, node).filter(|_| self.is_confirmed());
            let write = RecordWrite {
                key: key.clone(),
                value: value.clone(),
                begun_ms: begun_ms.map_or(0, |ms| ms.saturating_sub(SKEW_MAX_MS)),
                result: Err(Outcome::Unknown),
                replied_ms: None,
                is_final: false,
            };
            self.records.lock().insert(id, write);
            let result = match value {
                Some(value) => records.put(&key, value.into_bytes()).await,
                None => records.delete(&key).await,
            };
            let replied_ms = self.latest_ms(world).map(|ms| (world.time.ms(), ms));
            self.records.lock().entry(id).and_modify(|write| {
                (write.result, write.replied_ms) = (result.map_err(|it| it.outcome()), replied_ms);
            });
        }
    }

    /// Returns the keys and values of the writes with an unknown outcome that no acknowledged one has replaced, and that the ring
    /// doesn't [have](Self::note_final_records).
    pub(crate) fn vanished_records(&self) -> Vec<(Key, Option<Vec<u8>>)> {
        let mut unknown = Vec::new();
        for RecordWrite { key, value, result, is_final, .. } in self.records.lock().values() {
            match result {
                Ok(()) => unknown.retain(|(other, _)| other != key),
                Err(Outcome::Unknown) if !is_final => {
                    unknown.push((key.clone(), value.clone().map(Vec::from)))
                }
                Err(_) => {}
            }
        }
        unknown
    }

    /// Notes the writes whose values the ring has when its clients have stopped.
    pub(crate) fn note_final_records(&self, has: impl Fn(&Key, Option<&Vec<u8>>) -> bool) {
        for write in self.records.lock().values_mut() {
            write.is_final = has(&write.key, write.value.clone().map(Vec::from).as_ref());
        }
    }

    /// Checks that each record has a value that it really had, and that no write from before `times.records_ms` has replaced.
    pub(super) async fn check_records(&self, kvs: &Kvs, times: Times) -> Probed {
        let (writes, records) =
            (self.records.lock().clone(), kvs.database(Database::ZERO).records());
        // The ring subtracts a monotonic age from its time, so a jump of the clocks moves the writes before it too.
        let replies = writes.values().filter_map(|it| it.replied_ms);
        let replies = replies.filter(|(_, ms)| ms.saturating_sub(ROUND_MS_MAX) <= times.time_ms);
        let offset_ms = replies.map(|(true_ms, ms)| ms.saturating_sub(true_ms)).max().unwrap_or(0);
        let is_due = |write: &RecordWrite| {
            let replied_ms = write.replied_ms.map(|(true_ms, ms)| ms.max(true_ms + offset_ms));
            write.result.is_ok() && replied_ms.is_some_and(|ms| ms < times.records_ms)
        };

        for key in BTreeSet::from_iter(writes.values().map(|it| &it.key)) {
            let found = with_retries(|| records.get(key)).await?;
            let found = found.map(String::from_utf8).transpose()?;
            let of_key = || writes.iter().filter(|(_, write)| write.key == *key);
            let due = of_key().rfind(|(_, write)| is_due(write));
            let mut sources = of_key().filter(|(_, write)| {
                write.value == found
                    && write.begun_ms <= times.time_ms
                    && write.result != Err(Outcome::NotApplied)
            });
            let problem = match due {
                _ if found.is_some() && sources.clone().next().is_none() => {
                    "began later or was refused".to_owned()
                }
                // A write with an unknown outcome can take effect at any time.
                Some((due_id, due))
                    if !sources.any(|(id, it)| id >= due_id || it.result.is_err()) =>
                {
                    format!("is older than {due:?}")
                }
                _ => continue,
            };
            let records_ms = times.records_ms;
            return Err(
                format!("record {key} as of {records_ms} is {found:?}, which {problem}").into()
            );
        }
        Ok(())
    }
}
