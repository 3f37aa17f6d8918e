//! Redis sorted sets: `member` and `score`, lowest first.

use async_trait::async_trait;
use kvs::{Kvs, ZSet};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection, scores};
use crate::counts::Counts;
use crate::export::import::Job;
use crate::export::row::Row;

pub(super) struct ZSets;

#[async_trait]
impl DataType for ZSets {
    fn name(&self) -> &'static str {
        ZSet::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score", "mode", "replace", "skip_invalid"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let members = kvs.zset::<Vec<u8>>(&*selection.name).all();
        Ok(Export::new(Value::Null, ["member", "score"], members, |(member, score)| {
            Ok(Row::default().with_bytes("member", &member).with_score("score", score))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        scores::import(job, scores::Kind::ZSet).await
    }
}
