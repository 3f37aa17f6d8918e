//! Redis sorted sets: `member` and `score`, lowest first.

use async_trait::async_trait;
use kvs::{Kvs, ZSet};
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::common::error::Result;
use crate::common::export::import::{Importer, Job};
use crate::common::export::input::Role;
use crate::common::export::row::Row;

pub(super) struct ZSets;

#[async_trait]
impl DataType for ZSets {
    fn name(&self) -> &'static str {
        ZSet::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let members = kvs.zset::<Vec<u8>>(&*selection.name).all();
        Ok(Export::new(Value::Null, ["member", "score"], members, |(member, score)| {
            Ok(Row::default().with_bytes("member", &member).with_score("score", score))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<u64> {
        let [member, score] = job.input.columns([Role::MEMBER, Role::SCORE], &job.options)?;
        job.run(Members { set: job.kvs.zset(&*job.name), member, score }).await
    }
}

#[derive(Clone)]
struct Members {
    set: ZSet<Vec<u8>>,
    member: String,
    score: String,
}

#[async_trait]
impl Importer for Members {
    type Item = (Vec<u8>, f64);

    fn is_typed(&self, column: &str) -> bool {
        column == self.score
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        Ok((row.required_bytes(&self.member)?, row.score(&self.score)?))
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result {
        self.set.add_all(items.to_vec()).await?;
        Ok(())
    }
}
