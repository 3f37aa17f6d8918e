//! Repeats erasures on restored keys. The log has only hashes, so this reads all members of those keys.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs_collections::zset::ZSetCommand;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::EntityName;
use kvs_core::entity::operation::Operation;
use kvs_core::internal::glob;
use kvs_core::{BoxStream, CallOptions, Database};
use kvs_feed::FeedCommand;
use kvs_sort::board::{BoardError, TYPE};

use super::erasure_log::{Erasure, Hash, hash};
use super::memberships::{RANKINGS, member_text};
use super::{Board, Boards, Result};
use crate::executor::Executor;

/// The number of keys that are searched concurrently.
const CONCURRENCY: usize = 16;

/// The hashes of erased members, by salt.
type Hashes = BTreeMap<Hash, BTreeSet<Hash>>;

/// Those hashes, by the pattern that a key must match.
type ByPattern = BTreeMap<Option<Vec<u8>>, Hashes>;

/// The erasures that a backup lacks.
pub struct PendingErasures {
    /// By database, name, and whether that is a prefix.
    by_name: BTreeMap<(Database, Vec<u8>, bool), ByPattern>,
    /// The lengths of the prefixes.
    lengths: BTreeSet<usize>,
}

impl PendingErasures {
    /// Indexes `erasures` by their keys.
    pub fn new(erasures: impl IntoIterator<Item = Erasure>) -> Self {
        let (mut by_name, mut lengths) = (BTreeMap::<_, ByPattern>::new(), BTreeSet::new());
        for Erasure { database, name, is_prefix, pattern, salt, hash, .. } in erasures {
            lengths.extend(is_prefix.then_some(name.len()));
            let hashes = by_name.entry((database, name, is_prefix)).or_default();
            hashes.entry(pattern).or_default().entry(salt).or_default().insert(hash);
        }
        Self { by_name, lengths }
    }

    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// Returns whether the key `found` in `database` may have an erased member.
    pub fn may_affect(&self, database: Database, found: &EntityName) -> bool {
        let is_feed = found.kind == FeedCommand::TYPE;
        (is_feed || RANKINGS.contains(&found.kind.as_str()))
            && !self.hashes(database, &found.name).is_empty()
    }

    /// Returns the erased members of a key.
    fn hashes(&self, database: Database, key: &[u8]) -> Vec<&Hashes> {
        let prefixes = self.lengths.iter().filter_map(|length| Some((key.get(..*length)?, true)));
        let names = prefixes.chain([(key, false)]);
        names
            .filter_map(|(name, is_prefix)| self.by_name.get(&(database, name.to_vec(), is_prefix)))
            .flatten()
            .filter(|(pattern, _)| pattern.as_ref().is_none_or(|it| glob::matches(it, key, false)))
            .map(|(_, hashes)| hashes)
            .collect()
    }

    /// Erases the members from `keys` in the database of `executor`, and from the closings of the boards among them.
    /// Set `is_only_writer` if the keys are closed to other clients.
    pub async fn apply(
        &self,
        executor: &Executor,
        keys: Vec<EntityName>,
        is_only_writer: bool,
    ) -> Result<()> {
        let rankings = keys.iter().filter(|key| RANKINGS.contains(&key.kind.as_str())).cloned();
        let rankings = stream::iter(Vec::from_iter(rankings)).map(Ok);
        rankings.try_for_each_concurrent(CONCURRENCY, |key| self.erase_from(executor, key)).await?;

        let is_erased = |board: &str, member: &str| {
            has(&self.hashes(executor.selected(), board.as_bytes()), member.as_bytes())
        };
        let (boards, keys): (Boards, _) = (executor.boards(), stream::iter(keys).map(Ok).boxed());
        boards.erase_winners(keys, &is_erased, &|_| true, is_only_writer).await.map(drop)
    }

    async fn erase_from(&self, executor: &Executor, key: EntityName) -> Result<()> {
        let hashes = self.hashes(executor.selected(), &key.name);
        if key.kind == ZSetCommand::TYPE {
            let zset = executor.zset::<Vec<u8>>(key.name);
            let (mut erased, mut members) = (Vec::new(), zset.all());
            while let Some((member, _)) = members.try_next().await? {
                erased.extend(has(&hashes, &member).then_some(member));
            }
            for member in erased {
                zset.remove_all([member]).await?;
            }
            return Ok(());
        }
        let shapes = executor.shapes(&*key.name, &CallOptions::default()).await?;
        let executor =
            shapes.as_ref().map_or_else(|| executor.clone(), |it| executor.with_shapes(it));
        let (mut erased, mut members) = (BTreeMap::new(), members_of(&executor, &key).await?);
        while let Some(member) = members.try_next().await? {
            let text = member_text(shapes.as_ref(), &member);
            if has(&hashes, text.as_bytes()) {
                erased.insert(text, member);
            }
        }
        let boards: Boards<OrderedBytes> = executor.boards();
        for (text, member) in erased {
            let names = stream::iter([Ok(key.clone())]).boxed();
            boards.walk(names, member, &text, true).await.1?;
        }
        Ok(())
    }
}

fn has(hashes: &[&Hashes], member: &[u8]) -> bool {
    hashes.iter().copied().flatten().any(|(salt, erased)| erased.contains(&hash(salt, member)))
}

/// Streams the members of a leaderboard, or those of each period of a board and those that only have a tier.
async fn members_of(
    executor: &Executor,
    key: &EntityName,
) -> Result<BoxStream<'static, OrderedBytes, BoardError>> {
    if key.kind != TYPE {
        let standings = executor.leaderboard::<OrderedBytes>(&*key.name).standings();
        return Ok(standings.map_ok(|it| it.member).map_err(BoardError::from).boxed());
    }
    let board: Board<OrderedBytes> = executor.existing_board(&*key.name);
    let mut streams = Vec::new();
    if let Some(info) = board.full_info().await? {
        for period in info.periods.iter().filter(|period| period.members > 0) {
            streams.push(board.period(period.id).entries().map_ok(|it| it.member).boxed());
        }
        if info.rules.league_rules().is_some() {
            streams.push(board.tiers().map_ok(|(member, _)| member).boxed());
        }
    }
    Ok(stream::iter(streams).flatten().boxed())
}
