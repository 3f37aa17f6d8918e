//! Deletes an entity together with the data that it keeps elsewhere.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_core::entity::EntityName;
use kvs_core::file::Files;
use kvs_core::{CallOptions, DbaError};
use kvs_macros::boxed;

use crate::error::Result;
use crate::kvs::Kvs;

impl Kvs {
    /// Deletes an entity, including the files of a directory and the index that they form.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(async {
    /// let kvs = kvs::Kvs::memory();
    /// kvs.files("photos").create("cat.jpg").await?;
    /// let photos = kvs::EntityName { name: "photos".into(), kind: kvs::Files::TYPE.into() };
    /// kvs.remove_with_contents(photos, &Default::default()).await?;
    /// assert!(kvs.files("photos").size("cat.jpg").await.is_err());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// Some of the files may be deleted after an error. A user who may not run `DEL` deletes nothing.
    #[boxed]
    pub async fn remove_with_contents(
        &self,
        EntityName { name, kind }: EntityName,
        options: &CallOptions,
    ) -> Result<()> {
        if kind == Files::TYPE {
            self.check_may_remove_directory(&name, options).await?;
            #[cfg(feature = "search")]
            if let Some(index) = crate::search::index_in(&name) {
                // This also detaches the index from the table or hashes that it covers.
                self.remove_index(index).await?;
            }
            // Without a grace period, the cleanup also removes unfinished uploads, which would keep the directory in use.
            let files = self.files(name.as_slice()).grace(Duration::ZERO);
            let mut listing = files.list("").await?;
            while let Some(file) = listing.try_next().await? {
                files.delete(&file.name).await?;
            }
            files.cleanup().await?;
        }
        self.entities().remove(name, options).await?;
        Ok(())
    }

    /// Fails if the user may not delete the key of a directory, which is the last step of removing it.
    ///
    /// The attempt deletes only an empty directory: a server checks permissions first, and then refuses a directory with files.
    async fn check_may_remove_directory(&self, name: &[u8], options: &CallOptions) -> Result<()> {
        // With the caller's id, the real deletion would get this attempt's stored refusal.
        let mut options = options.clone();
        (options.command, options.idempotency_key) = (None, None);
        match self.entities().remove(name, &options).await {
            Ok(_) | Err(DbaError::WrongType { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
