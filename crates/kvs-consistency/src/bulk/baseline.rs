//! Finds out whether an entity was written during a long replacement.
//!
//! A watch is in the owner's memory, so a new epoch or a full table of watches loses it. A digest of the rows tells such a loss from
//! a write. It costs one read of the old value at the start, and another after each loss.

use futures_util::TryStreamExt;
use kvs_core::internal::simulated::Safeguard;
use kvs_core::{CallOptions, DbaError, Result};
use xxhash_rust::xxh3::Xxh3;

use super::Build;
use super::retry::OutageRetry;
use crate::executor::Entity;
use crate::protocol::Unchanged;

/// The state of an entity at the start of its replacement.
pub(super) struct Baseline {
    pub(super) unchanged: Unchanged,
    digest: u128,
    is_header_only: bool,
}

impl Baseline {
    /// Reads the state, and keeps `build` alive. `is_header_only` is for a type whose header changes with its entries.
    pub(super) async fn read(
        entity: &Entity,
        is_header_only: bool,
        build: &mut Build,
    ) -> Result<Self> {
        let mut retry = OutageRetry::new();
        loop {
            match Self::try_read(entity, is_header_only, build).await {
                Err(error) if retry.pause(&error).await => {}
                read => return read,
            }
        }
    }

    async fn try_read(entity: &Entity, is_header_only: bool, build: &mut Build) -> Result<Self> {
        let (executor, name) = (entity.executor(), entity.name());
        // The watch comes first, so that it covers any write that the digest misses.
        let watched = executor.watch(name, &CallOptions::default()).await?;
        let (mut pages, mut digest) = (executor.rows_of(name), Box::new(Xxh3::new()));
        while let Some(page) = pages.try_next().await? {
            let rows = page.iter().take(if is_header_only { 1 } else { page.len() });
            for part in rows.flat_map(|(clustering, value)| [clustering, value]) {
                digest.update(&(part.len() as u64).to_be_bytes());
                digest.update(part);
            }
            if is_header_only {
                break;
            }
            build.renew().await?;
        }
        Ok(Self {
            unchanged: vec![(name.into(), watched)],
            digest: digest.digest128(),
            is_header_only,
        })
    }

    /// Watches the entity again, or fails with a [conflict](DbaError::is_conflict) if it has changed.
    pub(super) async fn renew(&mut self, entity: &Entity, build: &mut Build) -> Result<()> {
        let now = Self::read(entity, self.is_header_only, build).await?;
        if now.digest != self.digest || !Safeguard::LostWatches.is_on() {
            return Err(DbaError::Changed { name: entity.name().escape_ascii().to_string() });
        }
        *self = now;
        Ok(())
    }
}
