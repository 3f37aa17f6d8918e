//! Redis lists: `value`, from the front.

use async_trait::async_trait;
use kvs::entities::Executor;
use kvs::{End, Kvs, List};
use kvs_frontend::error::{Failure, Result};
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
        let name = &job.name;
        let refusal = (!job.options.append).then(|| {
            let problem = format!("the list {name:?} exists; the option `append` adds to its end");
            job.input.refused(problem).to_string()
        });
        job.run(Elements { list, value, refusal }).await
    }
}

#[derive(Clone)]
struct Elements {
    list: List<Vec<u8>>,
    value: String,
    /// The error if the list exists, unless the import may append to it.
    refusal: Option<String>,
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

    async fn begin(&mut self) -> Result {
        match self.refusal.take() {
            Some(refusal) if !self.list.is_empty().await? => Err(Failure::Refused(refusal)),
            _ => Ok(()),
        }
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        self.list.push_all(End::Back, items.to_vec()).await?;
        Ok(items.len() as u64)
    }

    fn is_repeatable(&self) -> bool {
        false
    }

    fn bind(&mut self, entities: &Executor, name: &str) {
        self.list = entities.list(name);
    }

    async fn length(&self) -> Result<u64> {
        Ok(self.list.len().await?)
    }
}
