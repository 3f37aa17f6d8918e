//! Leaderboards: `rank`, `member` and `score`, best first. Ties are ordered by member, so an import ignores the rank.

use async_trait::async_trait;
use kvs::{Kvs, OrderedBytes, Standing};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection, scores};
use crate::counts::Counts;
use crate::export::import::Job;
use crate::export::row::Row;
use crate::export::values::Values;

pub(super) struct Leaderboards;

#[async_trait]
impl DataType for Leaderboards {
    fn name(&self) -> &'static str {
        "leaderboard"
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score", "mode", "replace", "skip_invalid"]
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
        let values = Values::for_import(job).await?;
        scores::import(job, scores::Kind::Leaderboard(values)).await
    }
}
