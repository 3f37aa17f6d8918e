//! Redis sets: `member`, in no particular order.

use async_trait::async_trait;
use kvs::{Kvs, Set};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::Row;

pub(super) struct Sets;

#[async_trait]
impl DataType for Sets {
    fn name(&self) -> &'static str {
        Set::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["member"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let members = kvs.set::<Vec<u8>>(&*selection.name).all();
        Ok(Export::new(Value::Null, ["member"], members, |member| {
            Ok(Row::default().with_bytes("member", &member))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [member] = job.input.columns([Role::MEMBER], &job.options)?;
        job.run(Members { set: job.kvs.set(&*job.name), member }).await
    }
}

#[derive(Clone)]
struct Members {
    set: Set<Vec<u8>>,
    member: String,
}

#[async_trait]
impl Importer for Members {
    type Item = Vec<u8>;

    const KEY: &'static str = "member";

    fn key(member: &Self::Item) -> Option<u64> {
        Some(hash(member))
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        row.required_bytes(&self.member)
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        Ok(self.set.add_all(items.to_vec()).await?)
    }
}
