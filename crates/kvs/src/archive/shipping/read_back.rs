//! Reads a stored archive back, and sets the pace of the scrubs that keep doing so.

use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek};
use std::time::Duration;

use kvs_core::env::blocking;
use kvs_macros::boxed;
use tokio::time::sleep;

use super::error::Result;
use super::format::damaged;
use super::repository::{MISSING, Repository};
use crate::archive::read::seal;

/// The size of one read. A check can be cancelled between two.
const CHUNK_BYTES: u64 = 1 << 20;
/// The bytes per second that a running scrub reads.
const SCRUB_RATE: f64 = (16 << 20) as f64;
/// The bytes per second that scrubs read on average, because downloads may cost money. That is about 1.3 GiB a day.
const AVERAGE_RATE: u64 = 16 << 10;
/// The limits of the pause between two scrubs.
const INTERVAL_MIN: Duration = Duration::from_secs(15);
const INTERVAL_MAX: Duration = Duration::from_secs(7 * 86_400);

/// Returns the pause between two scrubs that each read `bytes`.
pub fn scrub_interval(bytes: u64) -> Duration {
    (INTERVAL_MIN + Duration::from_secs(bytes / AVERAGE_RATE)).min(INTERVAL_MAX)
}

/// Waits for as long as a scrub should take to read `bytes`.
pub async fn throttle(bytes: u64) {
    sleep(Duration::from_secs_f64(bytes as f64 / SCRUB_RATE)).await;
}

/// An archive whose bytes match the checksum at its end.
#[derive(Debug)]
pub struct ReadBack {
    pub(super) seal: Vec<u8>,
    pub(super) bytes: u64,
}

impl Repository {
    /// Checks that the stored archive `name` still has the bytes that were sealed. Its rows were verified before it was stored.
    /// It reads slowly enough that clients don't notice.
    ///
    /// # Errors
    /// [`Unusable`](super::ShippingError::Unusable) if it is missing or damaged.
    #[boxed]
    pub async fn read_back(&self, name: &str) -> Result<ReadBack> {
        let read = async {
            let local = self.storage.fetch_slowly(name).await?;
            let path = (*local).as_ref().to_owned();
            let (mut content, seal) = blocking(move || {
                let mut file = File::open(path)?;
                let seal = seal(&mut file)?
                    .map_err(|flaw| io::Error::new(ErrorKind::InvalidData, flaw))?;
                let length = file.metadata()?.len().saturating_sub(seal.len() as u64);
                file.rewind()?;
                io::Result::Ok((file.take(length), seal.to_vec()))
            })
            .await?;
            let (bytes, mut hasher) = (content.limit(), Box::new(blake3::Hasher::new()));
            for _ in 0..bytes.div_ceil(CHUNK_BYTES) {
                (content, hasher) = blocking(move || {
                    hasher.update_reader(content.by_ref().take(CHUNK_BYTES))?;
                    io::Result::Ok((content, hasher))
                })
                .await?;
                throttle(CHUNK_BYTES.min(bytes)).await;
            }
            let is_intact = hasher.finalize().to_hex().as_bytes() == seal;
            io::Result::Ok(is_intact.then_some(ReadBack { seal, bytes }))
        };
        match read.await {
            Ok(read) => read.ok_or_else(|| self.unusable(name, damaged("its checksum is wrong"))),
            Err(cause) if cause.kind() == ErrorKind::NotFound => Err(self.unusable(name, MISSING)),
            Err(cause) => Err(self.failed(name, cause)),
        }
    }
}
