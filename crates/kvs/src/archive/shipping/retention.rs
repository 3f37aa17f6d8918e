//! Deletes the segments that no base needs.

use kvs_macros::boxed;
use kvs_rng::layout::Layout;

use super::error::{Result, ShippingError};
use super::format::{BASES, SegmentId};
use super::repository::Repository;
use super::shipper::Shipper;

impl Shipper {
    /// Returns the names of the archives of this cluster's intact bases.
    #[boxed]
    pub async fn base_archives(&self) -> Result<Vec<String>> {
        let (repository, current) = (self.repository()?, SegmentId::start_of(&self.task.ring()?.1));
        let mut archives = Vec::new();
        for id in repository.bases(Some(&current.cluster)).await? {
            match repository.base(&id).await {
                Ok(base) => archives.push(base.archive),
                Err(ShippingError::Unusable { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(archives)
    }

    /// [Prunes](Repository::prune) the backup that this node ships to.
    pub async fn prune(&self) -> Result<()> {
        self.repository()?.prune(&self.task.ring()?.1).await
    }
}

impl Repository {
    /// Deletes the ring's bases whose archives are gone, and then the segments that follow no remaining base. Call it after
    /// deleting archives.
    #[boxed]
    pub async fn prune(&self, ring: &Layout) -> Result<()> {
        let current = SegmentId::start_of(ring);
        // A base is published after its archive, so the archives are listed second.
        let (bases, archives) =
            (self.bases(Some(&current.cluster)).await?, self.list("", "").await?);
        let (mut kept, mut obsolete) = (Vec::new(), Vec::new());
        for id in bases {
            match self.base(&id).await {
                Ok(base) if archives.contains(&base.archive) => kept.push(id.after),
                // A base that can't be read goes once it is the oldest.
                Err(ShippingError::Unusable { .. }) if !kept.is_empty() => kept.push(id.after),
                Ok(_) | Err(ShippingError::Unusable { .. }) => obsolete.push(id.file()),
                Err(error) => return Err(error),
            }
        }
        self.0.delete(BASES, obsolete).await.map_err(|cause| self.failed(BASES, cause))?;

        // Listing the segments of many days may take minutes, so the caller sets the time limit.
        let dir = current.dir();
        let files = self.0.list(&dir, "").await.map_err(|cause| self.failed(&dir, cause))?;
        let mut segments = Vec::from_iter(files.iter().filter_map(|file| current.sibling(file)));
        segments.retain(|segment| match kept.iter().find(|base| base.is_in_chain_of(segment)) {
            Some(oldest) => segment < oldest,
            // The first base of the current chain may be in progress.
            None => segment.chain < current.chain + u64::from(!ring.shipping().is_on),
        });
        let files = segments.iter().map(SegmentId::file).collect();
        self.0.delete(&dir, files).await.map_err(|cause| self.failed(&dir, cause))
    }
}
