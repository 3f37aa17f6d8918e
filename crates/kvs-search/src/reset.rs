//! Empties an index whose source was replaced without change notifications, as by a restore.

use std::collections::BTreeSet;

use crate::analysis::Analysis;
use crate::error::{Result, SearchError};
use crate::published::{Publisher, current};
use crate::shared::{Shared, TRIES_MAX, empty};
use crate::writer::{changes_of, fields_of};

impl Shared {
    /// Empties the index, so that the next search indexes its source from scratch. Returns `false` and changes nothing
    /// if the index follows neither a table nor hashes.
    pub(crate) async fn reset(&self) -> Result<bool> {
        let mut tries = 0;
        loop {
            tries += 1;
            match self.try_reset().await {
                Err(SearchError::Overtaken) if tries < TRIES_MAX => {}
                done => return done,
            }
        }
    }

    async fn try_reset(&self) -> Result<bool> {
        let Some((id, manifest)) = current(&self.files).await? else { return Ok(false) };
        let (Some(followed), Some(source)) = (&manifest.followed, &self.source) else {
            return Ok(false);
        };
        let (about, meta) =
            empty(&fields_of(&manifest)?, Analysis::V2, changes_of(&manifest)? + 1)?;
        let mut publisher = Publisher::replacing(&self.files, &self.env, id, about, meta.clone());
        publisher.set_followed(Some(followed.detached(&self.env)));
        publisher.publish(meta, BTreeSet::new(), &self.local).await?;
        if let Some(table) = followed.table() {
            source.end(table, &self.name).await?;
        }
        self.forget().await?;
        Ok(true)
    }
}
