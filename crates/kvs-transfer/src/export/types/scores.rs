//! The import of the types with scores, in the modes `set`, `add` and `best`.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs::board::Mode;
use kvs::entities::Executor;
use kvs::env::Env;
use kvs::{CallOptions, OrderedBytes};
use kvs_frontend::error::Result;

use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::ranking::RankingColumns;
use crate::export::row::{self, Row};
use crate::export::values::Values;

/// What a note on replaced scores recommends.
pub(super) const ADVICE: &str =
    "; the option `mode` adds a member's scores (add) or keeps the best (best)";

/// An encoded member and its score.
type Item = (Vec<u8>, f64);

pub(super) fn on_repeat(mode: Mode) -> OnRepeat {
    if mode == Mode::Set { OnRepeat::Replace } else { OnRepeat::Merge }
}

/// A type with one score for each member.
#[derive(Clone)]
pub(super) enum Kind {
    /// Its members have a type.
    Leaderboard(Values),
    ZSet,
}

pub(super) async fn import(job: &mut Job, kind: Kind) -> Result<Counts> {
    let [member, score] = job.input.columns([Role::MEMBER, Role::SCORE], &job.options)?;
    let (entities, name) = (job.kvs.entities().clone(), job.name.clone());
    let mode = job.options.mode.unwrap_or(Mode::Set);
    let scores = Scores { kind, entities, name, mode, member, score };
    match &scores.kind {
        _ if !job.options.replace => job.run(scores).await,
        Kind::ZSet => {
            let zset = scores.entities.zset::<Vec<u8>>(&*scores.name);
            job.replace(scores, zset.replacement(), |item| item).await
        }
        Kind::Leaderboard(values) => {
            let board = values.typed(&scores.entities).leaderboard::<OrderedBytes>(&*scores.name);
            job.replace(scores, board.replacement(), |(member, score)| {
                (OrderedBytes(member), score)
            })
            .await
        }
    }
}

#[derive(Clone)]
struct Scores {
    kind: Kind,
    entities: Executor,
    name: String,
    mode: Mode,
    member: String,
    score: String,
}

impl Scores {
    /// Returns the stored score of each item's member.
    async fn stored(&self, entities: &Executor, items: &[Item]) -> Result<Vec<Option<f64>>> {
        let members: Vec<_> = items.iter().map(|(member, _)| member.clone()).collect();
        let Kind::Leaderboard(values) = &self.kind else {
            return Ok(entities.zset::<Vec<u8>>(&*self.name).scores(members).await?);
        };
        let board = values.typed(entities).leaderboard::<OrderedBytes>(&*self.name);
        let mut stored = Vec::new();
        for member in members {
            stored.push(board.score(&OrderedBytes(member)).await?);
        }
        Ok(stored)
    }

    /// Combines the scores with the stored ones in the transaction `step`, and returns the number of new members.
    async fn merge_all(&self, step: &Executor, items: &[Item]) -> Result<u64> {
        let stored = self.stored(step, items).await?;
        self.set_all(step, merge(self.mode, items, stored)).await
    }

    /// Sets the scores, and returns the number of new members.
    async fn set_all(&self, entities: &Executor, items: Vec<Item>) -> Result<u64> {
        let Kind::Leaderboard(values) = &self.kind else {
            return Ok(entities.zset::<Vec<u8>>(&*self.name).add_all(items).await?);
        };
        let board = values.typed(entities).leaderboard::<OrderedBytes>(&*self.name);
        let items: Vec<_> =
            items.into_iter().map(|(it, score)| (OrderedBytes(it), score)).collect();
        Ok(board.set_all(&items).await?)
    }
}

#[async_trait]
impl Importer for Scores {
    type Item = Item;

    const KEY: &'static str = "member";
    const ADVICE: &'static str = ADVICE;

    /// A batch that reads its members first is smaller, because it holds the entity's lock for that long.
    fn batch_max(&self) -> usize {
        if self.mode == Mode::Set { 1_000 } else { 200 }
    }

    fn key((member, _): &Item) -> Option<u64> {
        Some(hash(member))
    }

    fn on_repeat(&self) -> OnRepeat {
        on_repeat(self.mode)
    }

    fn is_typed(&self, column: &str) -> bool {
        column == self.score
    }

    fn ranking(&self) -> Option<RankingColumns> {
        // A zset is read in either direction, but the mode `best` keeps its highest scores.
        let is_high_first = matches!(self.kind, Kind::Leaderboard(_)) || self.mode == Mode::Best;
        Some(RankingColumns {
            member: self.member.clone(),
            has_null_member: matches!(&self.kind, Kind::Leaderboard(it) if it.has_null_member()),
            scores: vec![self.score.clone()],
            high_first: Vec::from_iter(is_high_first.then(|| self.score.clone())),
        })
    }

    fn parse(&mut self, mut row: Row) -> Result<Item, String> {
        let Kind::Leaderboard(values) = &self.kind else {
            return Ok((row.required_bytes(&self.member)?, row.score(&self.score)?));
        };
        match (values.member(&mut row, &self.member)?, row.score(&self.score)?) {
            (member, score) if score.is_finite() => Ok((member.0, score)),
            _ => Err(row::invalid(&self.score, "a leaderboard's scores must be finite")),
        }
    }

    async fn write(&mut self, items: &[Item]) -> Result<u64> {
        let this = &*self;
        if this.mode == Mode::Set {
            return this.set_all(&this.entities, items.to_vec()).await;
        }
        if !this.is_repeatable() {
            // The importer is bound to the transaction that stores the receipt.
            return this.merge_all(&this.entities, items).await;
        }
        let (options, env) = (CallOptions::default(), Env::system());
        let merged =
            this.entities.transact([this.name.clone()], &options, &env, |step| async move {
                this.merge_all(&step, items).await
            });
        merged.await
    }

    fn is_repeatable(&self) -> bool {
        self.mode != Mode::Add
    }

    fn bind(&mut self, entities: &Executor, _: &str) {
        self.entities = entities.clone();
    }

    async fn length(&self) -> Result<u64> {
        let Kind::Leaderboard(values) = &self.kind else {
            return Ok(self.entities.zset::<Vec<u8>>(&*self.name).len().await?);
        };
        Ok(values.typed(&self.entities).leaderboard::<OrderedBytes>(&*self.name).len().await?)
    }
}

/// Returns the new score of each member of `items`. `stored` has the old score for each item.
fn merge(mode: Mode, items: &[Item], stored: Vec<Option<f64>>) -> Vec<Item> {
    let mut merged = BTreeMap::new();
    for ((member, score), stored) in items.iter().zip(stored) {
        let score = match (mode, merged.get(member).copied().or(stored)) {
            (Mode::Add, Some(before)) => before + score,
            (Mode::Best, Some(before)) => score.max(before),
            _ => *score,
        };
        merged.insert(member.clone(), score);
    }
    merged.into_iter().collect()
}
