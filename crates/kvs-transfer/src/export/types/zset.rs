//! Redis sorted sets: `member` and `score`, lowest first.

use async_trait::async_trait;
use kvs::board::Mode;
use kvs::entities::Executor;
use kvs::env::Env;
use kvs::{CallOptions, Kvs, ZSet};
use kvs_frontend::error::{Failure, Result};
use serde_json::Value;

use super::{DataType, Export, Selection, scores};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::Row;

pub(super) struct ZSets;

#[async_trait]
impl DataType for ZSets {
    fn name(&self) -> &'static str {
        ZSet::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score", "mode"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let members = kvs.zset::<Vec<u8>>(&*selection.name).all();
        Ok(Export::new(Value::Null, ["member", "score"], members, |(member, score)| {
            Ok(Row::default().with_bytes("member", &member).with_score("score", score))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [member, score] = job.input.columns([Role::MEMBER, Role::SCORE], &job.options)?;
        let (entities, name) = (job.kvs.entities().clone(), job.name.clone());
        let mode = job.options.mode.unwrap_or(Mode::Set);
        job.run(Members { entities, name, mode, member, score }).await
    }
}

#[derive(Clone)]
struct Members {
    entities: Executor,
    name: String,
    mode: Mode,
    member: String,
    score: String,
}

#[async_trait]
impl Importer for Members {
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
        Ok((row.required_bytes(&self.member)?, row.score(&self.score)?))
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        let (name, mode) = (self.name.as_str(), self.mode);
        if mode == Mode::Set {
            return Ok(self.entities.zset::<Vec<u8>>(name).add_all(items.to_vec()).await?);
        }
        let (options, env) = (CallOptions::default(), Env::system());
        let merged = self.entities.transact([name.to_owned()], &options, &env, |step| async move {
            let set = step.zset::<Vec<u8>>(name);
            let members: Vec<_> = items.iter().map(|(member, _)| member.clone()).collect();
            let stored = set.scores(members).await?;
            Ok::<_, Failure>(set.add_all(scores::merge(mode, items, stored)).await?)
        });
        merged.await
    }

    fn is_repeatable(&self) -> bool {
        self.mode != Mode::Add
    }
}
