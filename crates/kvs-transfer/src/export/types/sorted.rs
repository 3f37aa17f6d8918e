//! Sorted sets: `value`, in ascending order.

use async_trait::async_trait;
use kvs::{Kvs, OrderedBytes, SortedSet};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::Row;
use crate::export::values::Values;

pub(super) struct SortedSets;

#[async_trait]
impl DataType for SortedSets {
    fn name(&self) -> &'static str {
        "sorted"
    }

    fn options(&self) -> &'static [&'static str] {
        &["value"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let values = Values::of(kvs, &selection.name).await?;
        let elements = kvs.sorted::<OrderedBytes>(&*selection.name).flatten();
        Ok(Export::new(values.declaration(Value::Null), ["value"], elements, move |element| {
            Ok(values.with_member(Row::default(), "value", &element))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [value] = job.input.columns([Role::VALUE], &job.options)?;
        let values = Values::for_import(job).await?;
        let entities = values.entities(job);
        job.run(Elements { set: entities.sorted(&*job.name), values, value }).await
    }
}

#[derive(Clone)]
struct Elements {
    set: SortedSet<OrderedBytes>,
    values: Values,
    value: String,
}

#[async_trait]
impl Importer for Elements {
    type Item = OrderedBytes;

    const KEY: &'static str = "value";

    fn key(value: &Self::Item) -> Option<u64> {
        Some(hash(&value.0))
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        self.values.member(&mut row, &self.value)
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        Ok(self.set.insert_all(items).await?)
    }
}
