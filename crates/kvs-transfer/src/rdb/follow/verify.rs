//! Compares a snapshot of the source with the target, key by key.
//!
//! The target may be ahead of the snapshot. So a difference counts only if the stream hasn't named its key since.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::future::ready;
use std::hash::{self, BuildHasher, BuildHasherDefault, DefaultHasher};
use std::mem;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::client::CONNECTIONS_MAX;
use kvs::collections::stream::StreamItem;
use kvs::entities::Executor;
use kvs::{BoxStream, CallOptions, Database, DbaError, Raw};
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;
use tokio::time::timeout;

use super::endpoint::Endpoint;
use super::parser::Parser;
use super::receiver::{Event, Receiver};
use super::rewrite::is;
use super::state::State;
use super::status::{OUTAGE_MAX, Phase};
use super::target::Target;
use crate::hyperloglog::Sketch;
use crate::rdb::check::Examples;
use crate::rdb::import::Checked;
use crate::rdb::plan::{OptionNames, Options, Plan, Route};
use crate::rdb::record::{Element, Key, Record};
use crate::rdb::source::Source;
use crate::rdb::ttl;

/// The most differences that the stream can excuse. Further ones count.
const SUSPECTS_MAX: usize = 1_000_000;
/// How often a key is read. A read that spans a change of its owner has to start again.
const READS_MAX: usize = 5;
/// The RDB version of Redis 7.0, which was the first to replicate exact expiry times.
const EXACT_TIMES_VERSION: u16 = 10;

/// How a key differs that an import has left with a [suspended](ttl) TTL.
const SUSPENDED: &str = "never expires in kvs";

/// The result of a comparison.
#[derive(Debug, Default)]
pub struct Verified {
    pub equal: u64,
    /// The number of keys that couldn't be compared, because they were written or have expired during the comparison.
    pub changed: u64,
    /// The keys that differ, by their database in kvs and by how they differ.
    pub differences: BTreeMap<(Database, &'static str), Examples>,
}

/// Compares the keys, values and expiry times of both sides. It changes nothing.
#[boxed(local)]
pub async fn verify(
    source: &Endpoint,
    target: &Target,
    options: Options,
    names: &'static OptionNames,
) -> Result<Verified> {
    let monitor = &target.monitor;
    monitor.update(|status| status.phase = Phase::Starting);
    source.head().await?;
    let plan = Plan::new(Some(&target.kvs), options, names).await?.live();
    let mut receiver = Receiver::start(source, None, monitor);
    let Event::Snapshot { id, offset, source: snapshot } = receiver.event().await? else {
        return Err(overtaken());
    };
    let checked = Checked::of(&snapshot, plan, None, &monitor.pass(Phase::Checking)).await?;
    checked.notes().for_each(|note| monitor.note(&note));
    checked.verdict()?;
    let mut databases = BTreeSet::from_iter(checked.databases().into_keys());
    if databases.is_empty() {
        databases.extend(plan.destination(0));
    }
    let behind = || Failure::Refused("the import hasn't caught up; compare again later".to_owned());
    let imported = timeout(OUTAGE_MAX, until_imported(target, &id, offset)).await;
    let is_importing = imported.ok().ok_or_else(behind)??;

    let (suspects, result) = Default::default();
    let mut comparison = Comparison { target, is_importing, databases, suspects, result };
    Box::pin(comparison.compare(&snapshot, &plan)).await?;
    let (head_id, head) = source.head().await?;
    if head_id != id {
        return Err(overtaken());
    }
    comparison.excuse(&mut receiver, head.saturating_sub(offset)).await?;
    let Comparison { suspects, mut result, .. } = comparison;
    for ((database, name), how) in suspects {
        result.differences.entry((database, how)).or_default().add(&name);
    }
    Ok(result)
}

/// Waits until a running import of the same stream has reached `offset`, and returns whether one is running.
async fn until_imported(target: &Target, id: &str, offset: u64) -> Result<bool> {
    while let Some(state) = State::read(target).await? {
        if !state.is_renewed(target).await? {
            target.monitor.note("an import was interrupted, so its keys may not expire; resume it, or run `kvs import --finish`");
            break;
        }
        if state.cursor.is_some_and(|cursor| state.id != id || cursor.offset >= offset) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn overtaken() -> Failure {
    Failure::Refused(
        "the source was restarted or flushed during the comparison; run it again".to_owned(),
    )
}

struct Comparison<'a> {
    target: &'a Target,
    /// Whether an import is running, so that TTLs are meant to be suspended.
    is_importing: bool,
    databases: BTreeSet<Database>,
    /// The keys that differ from the snapshot, and how.
    suspects: BTreeMap<(Database, Vec<u8>), &'static str>,
    result: Verified,
}

impl Comparison<'_> {
    async fn compare(&mut self, snapshot: &Source, plan: &Plan) -> Result {
        let (target, is_exact) = (self.target, snapshot.preamble()?.version >= EXACT_TIMES_VERSION);
        let is_importing = self.is_importing;
        let mut batches = snapshot.batches(plan.now_ms, &target.monitor.pass(Phase::Verifying));
        let (mut names, mut digest) = (HashSet::new(), Digest::default());
        while let Some(batch) = batches.next().await? {
            let mut reads = Vec::new();
            for record in batch {
                let Record::Part(part) = record else { continue };
                digest = part.elements.iter().fold(digest, Digest::with);
                if !part.is_last {
                    continue;
                }
                let digest = mem::take(&mut digest);
                let Route::Into(database) = plan.route(&part) else { continue };
                let key = part.key;
                names.insert(hash((database, &key.name)));
                reads.push(async move {
                    let entities = target.kvs.entities().database(database);
                    let mut attempts = 1;
                    loop {
                        match difference(&entities, &key, digest, is_exact, is_importing).await {
                            Err(DbaError::Ring { .. }) if attempts < READS_MAX => attempts += 1,
                            how => return how.map(|how| (database, key, how)),
                        }
                    }
                });
            }
            let mut reads = stream::iter(reads).buffer_unordered(CONNECTIONS_MAX);
            while let Some((database, key, how)) = reads.try_next().await? {
                let has_expired =
                    key.expires_at_ms.is_some_and(|at_ms| at_ms <= target.kvs.now_ms());
                match how {
                    None => self.result.equal += 1,
                    Some(how) if has_expired && how != SUSPENDED => self.result.changed += 1,
                    Some(how) => self.suspect(database, key.name, how),
                }
            }
        }
        for database in self.databases.clone() {
            let mut keys = target.keys(database);
            while let Some(name) = keys.try_next().await? {
                if !names.contains(&hash((database, &name))) {
                    self.suspect(database, name, "only in kvs");
                }
            }
        }
        Ok(())
    }

    fn suspect(&mut self, database: Database, name: Vec<u8>, how: &'static str) {
        if self.suspects.len() < SUSPECTS_MAX {
            self.suspects.insert((database, name), how);
        } else {
            self.result.differences.entry((database, how)).or_default().add(&name);
        }
    }

    /// Drops the suspects that the next `bytes` of the stream name in any argument.
    async fn excuse(&mut self, receiver: &mut Receiver, mut bytes: u64) -> Result {
        let mut parser = Parser::default();
        while bytes > 0 && !self.suspects.is_empty() {
            let Some((words, length)) = parser.command()? else {
                match receiver.event().await? {
                    Event::Chunk(chunk) => parser.push(&chunk.read().await?),
                    Event::Continued(_) => {}
                    Event::Snapshot { .. } => return Err(overtaken()),
                }
                continue;
            };
            bytes = bytes.saturating_sub(length);
            if words.first().is_some_and(|name| is(name, &["FLUSHALL", "FLUSHDB", "SWAPDB"])) {
                return Err(overtaken());
            }
            for word in words.iter().skip(1) {
                for database in &self.databases {
                    let is_excused = self.suspects.remove(&(*database, word.clone())).is_some();
                    self.result.changed += u64::from(is_excused);
                }
            }
        }
        Ok(())
    }
}

/// Returns how the target's key differs from the source's, if it does.
async fn difference(
    entities: &Executor,
    key: &Key,
    expected: Digest,
    has_exact_time: bool,
    is_importing: bool,
) -> Result<Option<&'static str>, DbaError> {
    let Some(lifetime) = entities.lifetime(&*key.name, &CallOptions::default()).await? else {
        return Ok(Some("missing in kvs"));
    };
    if !is_importing && lifetime.end_ms.and_then(ttl::original).is_some() {
        return Ok(Some(SUSPENDED));
    }
    let at_ms = lifetime.end_ms.map(|at_ms| ttl::original(at_ms).unwrap_or(at_ms));
    let is_same_ttl = match has_exact_time {
        true => at_ms == key.expires_at_ms,
        false => at_ms.is_some() == key.expires_at_ms.is_some(),
    };
    match Digest::read(entities, &key.name, expected.kind).await {
        Ok(found) if found != expected => Ok(Some("different value")),
        Ok(_) => Ok((!is_same_ttl).then_some("different TTL")),
        Err(DbaError::WrongType { .. }) => Ok(Some("different type")),
        Err(error) => Err(error),
    }
}

/// A hash of a value. Only the order of a list's elements matters.
#[derive(Clone, Copy, Default, PartialEq)]
struct Digest {
    kind: &'static str,
    sum: u64,
}

impl Digest {
    async fn read(entities: &Executor, name: &[u8], kind: &str) -> Result<Self, DbaError> {
        let elements: BoxStream<'static, Element> = match kind {
            "list" => Box::pin(entities.list::<Vec<u8>>(name).all().map_ok(Element::List)),
            "set" => Box::pin(entities.set::<Vec<u8>>(name).all().map_ok(Element::Set)),
            "stream" => Box::pin(entities.stream::<Vec<u8>>(name).dump().map_ok(Element::Stream)),
            "hash" => {
                let fields = entities.hash::<Raw>(name).all();
                Box::pin(fields.map_ok(|(field, Raw(value))| Element::Hash(field, value)))
            }
            "zset" => {
                let members = entities.zset::<Vec<u8>>(name).all();
                Box::pin(members.map_ok(|(member, score)| Element::ZSet(member, score)))
            }
            _ => {
                let value = entities.register::<Raw>(name).get().await?;
                Box::pin(stream::iter(value.map(|Raw(value)| Ok(Element::String(value)))))
            }
        };
        elements.try_fold(Self::default(), |digest, it| ready(Ok(digest.with(&it)))).await
    }

    /// Leaves out what Redis doesn't replicate exactly: idle consumers, and the times and counts of deliveries.
    fn with(self, element: &Element) -> Self {
        let added = match element {
            Element::String(bytes) => registers(bytes).map_or_else(|| hash(bytes), hash),
            Element::List(bytes) => hash((self.sum, bytes)),
            Element::Set(member) => hash(member),
            Element::Hash(field, value) => hash((field, value)),
            // Adding zero turns -0 into 0.
            Element::ZSet(member, score) => hash((member, (*score + 0.0).to_bits())),
            Element::Stream(item) => match item {
                StreamItem::Entry(entry) => hash((entry.id, &entry.fields)),
                StreamItem::Counters { last_id, .. } => hash(last_id),
                StreamItem::Group { name, last_delivered_id, .. } => {
                    hash((name, last_delivered_id))
                }
                StreamItem::Pending { group, entry } => hash((group, entry.id, &entry.consumer)),
                StreamItem::Consumer { .. } => 0,
            },
        };
        Self { kind: element.type_name(), sum: self.sum.wrapping_add(added) }
    }
}

fn hash(value: impl hash::Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

/// Returns the registers of a HyperLogLog, whose encoding and cached count may differ between the sides.
fn registers(string: &[u8]) -> Option<Vec<u8>> {
    Sketch::decode(string).ok().map(Sketch::into_ranks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_encodings_of_a_hyperloglog_have_the_same_registers() {
        let sparse = [&b"HYLL\x01"[..], &[0; 11], &[0x00, 0x90, 0x7F, 0xFD]].concat();
        let dense = [&b"HYLL"[..], &[0; 12], &[0x40, 0x01], &[0; 12_286]].concat();
        assert_eq!(registers(&sparse).unwrap()[..3], [0, 5, 0]);
        assert_eq!(registers(&sparse), registers(&dense));
        assert_eq!(registers(&sparse[..19]), None);
    }
}
