//! Leaderboards: `rank`, `member` and `score`, best first. Ties are ordered by member, so an import ignores the rank.

use async_trait::async_trait;
use kvs::board::Mode;
use kvs::entities::Executor;
use kvs::env::Env;
use kvs::{CallOptions, Kvs, OrderedBytes, Standing};
use kvs_frontend::error::{Failure, Result};
use serde_json::Value;

use super::{DataType, Export, Selection, scores};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::{self, Row};
use crate::export::values::Values;

pub(super) struct Leaderboards;

#[async_trait]
impl DataType for Leaderboards {
    fn name(&self) -> &'static str {
        "leaderboard"
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score", "mode"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let values = Values::of(kvs, &selection.name).await?;
        let standings = kvs.leaderboard::<OrderedBytes>(&*selection.name).standings();
        let columns = ["rank", "member", "score"];
        Ok(Export::new(values.declaration(Value::Null), columns, standings, move |standing| {
            let Standing { rank, member, score } = standing;
            let row = values.with_member(Row::default().with("rank", rank), "member", &member);
            Ok(row.with_score("score", score))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [member, score] = job.input.columns([Role::MEMBER, Role::SCORE], &job.options)?;
        let values = Values::for_import(job).await?;
        let (entities, name) = (job.kvs.entities().clone(), job.name.clone());
        let mode = job.options.mode.unwrap_or(Mode::Set);
        job.run(Scores { entities, name, mode, values, member, score }).await
    }
}

#[derive(Clone)]
struct Scores {
    entities: Executor,
    name: String,
    mode: Mode,
    values: Values,
    member: String,
    score: String,
}

#[async_trait]
impl Importer for Scores {
    /// An encoded member and its score.
    type Item = (Vec<u8>, f64);

    const KEY: &'static str = "member";
    const ADVICE: &'static str = scores::ADVICE;

    fn batch_max(&self) -> usize {
        scores::batch_max(self.mode)
    }

    fn key((member, _): &Self::Item) -> Option<u64> {
        Some(hash(member))
    }

    fn on_repeat(&self) -> OnRepeat {
        scores::on_repeat(self.mode)
    }

    fn is_typed(&self, column: &str) -> bool {
        column == self.score
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        match (self.values.member(&mut row, &self.member)?, row.score(&self.score)?) {
            (member, score) if score.is_finite() => Ok((member.0, score)),
            _ => Err(row::invalid(&self.score, "a leaderboard's scores must be finite")),
        }
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        let (name, mode, values) = (self.name.as_str(), self.mode, &self.values);
        if mode == Mode::Set {
            let board = values.typed(&self.entities).leaderboard(name);
            return Ok(board.set_all(&encoded(items.to_vec())).await?);
        }
        let (options, env) = (CallOptions::default(), Env::system());
        let merged = self.entities.transact([name.to_owned()], &options, &env, |step| async move {
            let board = values.typed(&step).leaderboard::<OrderedBytes>(name);
            let mut stored = Vec::new();
            for (member, _) in items {
                stored.push(board.score(&OrderedBytes(member.clone())).await?);
            }
            Ok::<_, Failure>(board.set_all(&encoded(scores::merge(mode, items, stored))).await?)
        });
        merged.await
    }

    fn is_repeatable(&self) -> bool {
        self.mode != Mode::Add
    }
}

fn encoded(scores: impl IntoIterator<Item = (Vec<u8>, f64)>) -> Vec<(OrderedBytes, f64)> {
    scores.into_iter().map(|(member, score)| (OrderedBytes(member), score)).collect()
}
