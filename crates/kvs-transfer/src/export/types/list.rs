//! Redis lists: `value`, from the front.

use async_trait::async_trait;
use kvs::{End, Kvs, List};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::counts::Counts;
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::Row;

pub(super) struct Lists;

#[async_trait]
impl DataType for Lists {
    fn name(&self) -> &'static str {
        List::<Vec<u8>>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["value", "append"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let elements = kvs.list::<Vec<u8>>(&*selection.name).all();
        Ok(Export::new(Value::Null, ["value"], elements, |element| {
            Ok(Row::default().with_bytes("value", &element))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [value] = job.input.columns([Role::VALUE], &job.options)?;
        let list = job.kvs.list::<Vec<u8>>(&*job.name);
        if !job.options.append && !list.is_empty().await? {
            let name = &job.name;
            let problem = format!("the list {name:?} exists; the option `append` adds to its end");
            return Err(job.input.refused(problem));
        }
        job.run(Elements { list, value }).await
    }
}

#[derive(Clone)]
struct Elements {
    list: List<Vec<u8>>,
    value: String,
}

#[async_trait]
impl Importer for Elements {
    type Item = Vec<u8>;

    fn key(_: &Self::Item) -> Option<u64> {
        None
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        row.required_bytes(&self.value)
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        self.list.push_all(End::Back, items.to_vec()).await?;
        Ok(items.len() as u64)
    }

    fn is_repeatable(&self) -> bool {
        false
    }
}
