//! Hashes: `field` and `value`, in no particular order. Without a stored shape, values are plain bytes, as in Redis.

use async_trait::async_trait;
use kvs::{Hash, Kvs, Raw};
use kvs_frontend::error::Result;
use serde_json::Value;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::row::Row;
use crate::export::values::Values;

pub(super) struct Hashes;

#[async_trait]
impl DataType for Hashes {
    fn name(&self) -> &'static str {
        Hash::<Raw>::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["key", "value"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let values = Values::of(kvs, &selection.name).await?;
        let fields = kvs.hash::<Raw>(&*selection.name).all();
        Ok(Export::new(
            values.declaration(Value::Null),
            ["field", "value"],
            fields,
            move |(field, Raw(value))| {
                let row = Row::default().with_bytes("field", &field);
                Ok(match values.is_known() {
                    true => values.with_value(row, &value),
                    false => row.with_bytes("value", &value),
                })
            },
        ))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [field, value] =
            job.input.columns([Role("field", "key"), Role::VALUE], &job.options)?;
        let values = Values::for_import(job).await?;
        let entities =
            if values.is_known() { values.entities(job) } else { job.kvs.entities().clone() };
        job.run(Fields { hash: entities.hash(&*job.name), values, field, value }).await
    }
}

#[derive(Clone)]
struct Fields {
    hash: Hash<Raw>,
    values: Values,
    field: String,
    value: String,
}

#[async_trait]
impl Importer for Fields {
    type Item = (Vec<u8>, Raw);

    const KEY: &'static str = "field";

    fn key((field, _): &Self::Item) -> Option<u64> {
        Some(hash(field))
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let value = match self.values.is_known() {
            true => self.values.value(&mut row, &self.value)?,
            false => Raw(row.bytes(&self.value)?.unwrap_or_default()),
        };
        Ok((row.required_bytes(&self.field)?, value))
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        Ok(self.hash.put_all(items.to_vec()).await?)
    }
}
