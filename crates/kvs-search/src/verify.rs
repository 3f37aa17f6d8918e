//! Checksum verification of an index.

use std::sync::Arc;

use kvs_core::env::blocking;

use crate::error::{Result, SearchError};
use crate::published::{check, current};
use crate::results::Verified;
use crate::shared::{Shared, TRIES_MAX};

impl Shared {
    /// Reads and checks all stored files and the local copy.
    pub(crate) async fn verify(self: &Arc<Self>) -> Result<Verified> {
        let mut tries = 0;
        loop {
            tries += 1;
            match self.verify_once().await {
                // The index changed during the check.
                Err(error) if error.is_overtaken() && tries < TRIES_MAX => {}
                verified => return verified,
            }
        }
    }

    async fn verify_once(self: &Arc<Self>) -> Result<Verified> {
        let (_, manifest) = current(&self.files).await?.ok_or(SearchError::NoIndex)?;
        check(&self.files, &manifest).await?;
        let copying = self.copying.lock().await;
        let (local, parts) = (self.local.clone(), manifest.files.clone());
        let mended = blocking(move || {
            let mut mended = Vec::new();
            for (name, part) in parts {
                if local.exists(&name) && !local.recheck(&name, part.bytes, part.checksum)? {
                    mended.push(name);
                }
            }
            Ok::<_, SearchError>(mended)
        });
        let mended = mended.await?;
        drop(copying);
        if !mended.is_empty() {
            // Close the snapshot and the writer, which may have the corrupt files open.
            self.unload();
            let writer = self.writer.lock().await.take();
            blocking(move || drop(writer)).await;
        }
        let snapshot = self.load(0).await?;
        let documents = snapshot.searcher.num_docs() - snapshot.markers;
        let bytes = manifest.files.values().map(|part| part.bytes).sum();
        Ok(Verified { documents, files: manifest.files.len() as u64, bytes, mended })
    }
}
