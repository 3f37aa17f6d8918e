//! Leaderboards: `rank`, `member` and `score`, best first. Ties are ordered by member, so an import ignores the rank.

use async_trait::async_trait;
use kvs::{Kvs, Leaderboard, OrderedBytes, Standing};
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::common::error::Result;
use crate::common::export::import::{Importer, Job};
use crate::common::export::input::Role;
use crate::common::export::row::{self, Row};
use crate::common::export::values::Values;

pub(super) struct Leaderboards;

#[async_trait]
impl DataType for Leaderboards {
    fn name(&self) -> &'static str {
        "leaderboard"
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score"]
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

    async fn import(&self, job: &mut Job) -> Result<u64> {
        let [member, score] = job.input.columns([Role::MEMBER, Role::SCORE], &job.options)?;
        let values = Values::for_import(job).await?;
        let entities = values.entities(job);
        job.run(Scores { board: entities.leaderboard(&*job.name), values, member, score }).await
    }
}

#[derive(Clone)]
struct Scores {
    board: Leaderboard<OrderedBytes>,
    values: Values,
    member: String,
    score: String,
}

#[async_trait]
impl Importer for Scores {
    type Item = (OrderedBytes, f64);

    fn is_typed(&self, column: &str) -> bool {
        column == self.score
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        match (self.values.member(&mut row, &self.member)?, row.score(&self.score)?) {
            (member, score) if score.is_finite() => Ok((member, score)),
            _ => Err(row::invalid(&self.score, "a leaderboard's scores must be finite")),
        }
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result {
        self.board.set_all(items).await?;
        Ok(())
    }
}
