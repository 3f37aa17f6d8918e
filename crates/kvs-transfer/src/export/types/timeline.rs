//! Timelines: a row with `feed` for each followed feed. The read marker is part of the declaration.

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::stream;
use kvs::internal::redact_marker;
use kvs::timeline::{self, Timeline, TimelineCursor};
use kvs::{DbaError, Kvs, Raw};
use kvs_frontend::error::Result;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{DataType, Export, Selection};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::key_rights::KeyRights;
use crate::export::row::Row;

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
        let may_read = |feed: &[u8]| selection.rights.as_ref().is_none_or(|it| it.may_read(feed));
        let marker = timeline.marker().await?;
        let marker = redact_marker(marker, may_read).map(|marker| marker.to_string());
        let mut feeds = timeline.following().await?;
        feeds.retain(|feed| may_read(feed.as_slice()));
        let feeds = stream::iter(feeds.into_iter().map(Ok::<_, DbaError>));
        Ok(Export::new(json!(Declaration { marker }), ["feed"], feeds, |feed| {
            Ok(Row::default().with_bytes("feed", &feed))
        }))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let [feed] = job.input.columns([Role("feed", "value")], &job.options)?;
        let marker = job.declaration::<Declaration>()?.marker.map(|marker| marker.parse());
        let marker: Option<TimelineCursor> =
            marker.transpose().map_err(|error| job.input.refused(error))?;
        if let Some(marker) = &marker {
            let checked = job.horizon().check(marker.time_ms(), "new entries would count as read");
            checked
                .map_err(|problem| job.input.refused(format!("the read marker at {problem}")))?;
        }
        let rights = job.options.rights.clone();
        job.run(Follows { timeline: job.kvs.timeline(&*job.name), marker, feed, rights }).await
    }
}

#[derive(Clone)]
struct Follows {
    timeline: Timeline<Raw>,
    marker: Option<TimelineCursor>,
    feed: String,
    rights: Option<Arc<dyn KeyRights>>,
}

#[async_trait]
impl Importer for Follows {
    type Item = Vec<u8>;

    const KEY: &'static str = "feed";

    fn key(feed: &Self::Item) -> Option<u64> {
        Some(hash(feed))
    }

    fn on_repeat(&self) -> OnRepeat {
        OnRepeat::Skip
    }

    fn parse(&mut self, mut row: Row) -> Result<Self::Item, String> {
        let feed = row.required_bytes(&self.feed)?;
        if self.rights.as_ref().is_some_and(|rights| !rights.may_read(&feed)) {
            return Err("no permissions to read this feed".to_owned());
        }
        Ok(feed)
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        Ok(self.timeline.follow(items.to_vec()).await?)
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        if let Some(marker) = &self.marker {
            self.timeline.mark(marker).await?;
        }
        Ok(Vec::new())
    }
}
