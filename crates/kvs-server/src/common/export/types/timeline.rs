//! Timelines: a row with `feed` for each followed feed. The read marker is part of the declaration.

use async_trait::async_trait;
use futures_util::stream;
use kvs::timeline::{self, Timeline, TimelineCursor};
use kvs::{DbaError, Kvs, Raw};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{DataType, Export, Selection};
use crate::common::error::Result;
use crate::common::export::import::{Importer, Job};
use crate::common::export::input::Role;
use crate::common::export::row::Row;

pub(super) struct Timelines;

#[derive(Default, Serialize, Deserialize)]
struct Declaration {
    marker: Option<String>,
}

#[async_trait]
impl DataType for Timelines {
    fn name(&self) -> &'static str {
        timeline::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["value"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let timeline = kvs.timeline::<Raw>(&*selection.name);
        let marker = timeline.marker().await?.map(|marker| marker.to_string());
        let feeds = stream::iter(timeline.following().await?.into_iter().map(Ok::<_, DbaError>));
        Ok(Export::new(json!(Declaration { marker }), ["feed"], feeds, |feed| {
            Ok(Row::default().with_bytes("feed", &feed))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<u64> {
        let [feed] = job.input.columns([Role("feed", "value")], &job.options)?;
        let marker = job.declaration::<Declaration>()?.marker.map(|marker| marker.parse());
        let marker = marker.transpose().map_err(|error| job.input.refused(error))?;
        job.run(Follows { timeline: job.kvs.timeline(&*job.name), marker, feed }).await
    }
}

#[derive(Clone)]
struct Follows {
    timeline: Timeline<Raw>,
    marker: Option<TimelineCursor>,
    feed: String,
}

#[async_trait]
impl Importer for Follows {
    type Item = Vec<u8>;

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        row.required_bytes(&self.feed)
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result {
        self.timeline.follow(items.to_vec()).await?;
        Ok(())
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        if let Some(marker) = &self.marker {
            self.timeline.mark(marker).await?;
        }
        Ok(Vec::new())
    }
}
