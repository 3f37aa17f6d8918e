//! Deletes the segments that no base needs.

use kvs_macros::boxed;

use super::error::{Result, ShippingError};
use super::format::{BASES, SegmentId};
use super::shipper::Shipper;

impl Shipper {
    /// Deletes this cluster's bases whose archives are gone, and then the segments that follow no remaining base. Call it after
    /// deleting archives.
    #[boxed]
    pub async fn prune(&self) -> Result<()> {
        let (repository, current) = (self.repository()?, SegmentId::start_of(&self.task.ring()?.1));
        // A base is published after its archive, so the archives are listed second.
        let (bases, archives) =
            (repository.bases(Some(&current.cluster)).await?, repository.list("", "").await?);
        let (mut kept, mut obsolete) = (Vec::new(), Vec::new());
        for id in bases {
            match repository.base(&id).await {
                Ok(base) if archives.contains(&base.archive) => kept.push(id.after),
                Ok(_) | Err(ShippingError::Unusable { .. }) => obsolete.push(id.file()),
                Err(error) => return Err(error),
            }
        }
        repository
            .0
            .delete(BASES, obsolete)
            .await
            .map_err(|cause| repository.failed(BASES, cause))?;

        let mut segments =
            repository.segments_after(&SegmentId { chain: 0, ..current.clone() }).await?;
        segments.retain(|segment| match kept.iter().find(|base| base.is_in_chain_of(segment)) {
            Some(oldest) => segment < oldest,
            // The first base of the current chain may be in progress.
            None => segment.chain < current.chain,
        });
        let (dir, files) = (current.dir(), segments.iter().map(SegmentId::file).collect());
        repository.0.delete(&dir, files).await.map_err(|cause| repository.failed(&dir, cause))
    }
}
