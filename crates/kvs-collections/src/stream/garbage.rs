//! The rows that a large removal leaves to the garbage collector.
//!
//! Such a removal makes the rows unreachable, and queues their range of keys. The header holds the ends of the queue.

use std::ops::Bound;

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::KeyRange;
use kvs_core::{Result, Scan, Value};

use super::rows::Prefix;
use super::{Stream, corrupt};

/// The number of rows that one command deletes, in a removal or in the garbage collector.
pub(super) const STEP_ROWS: usize = 1_000;

impl Stream<'_> {
    /// Queues rows for deletion. The caller must write the header.
    pub(super) async fn discard(&mut self, keys: KeyRange) -> Result<()> {
        self.put_garbage(self.header.state.garbage.end, keys).await?;
        self.header.state.garbage.end += 1;
        Ok(())
    }

    /// Deletes the first rows of `keys`, and returns their number and the rest of the range, if any.
    pub(super) async fn delete_step(&self, keys: KeyRange) -> Result<(u64, Option<KeyRange>)> {
        let scan = Scan::range((Bound::Included(keys.start), Bound::Excluded(keys.end.clone())));
        let (batch, last) = self.rows.deletes(&scan.limit(STEP_ROWS)).await?;
        let deleted = batch.len() as u64;
        self.rows.write(batch.making_room()).await?;
        Ok((deleted, last.map(|last| last..keys.end)))
    }

    /// Deletes the next queued rows. Returns their number, and whether more remain.
    pub(super) async fn clean_up(&mut self) -> Result<(u64, bool)> {
        let Some(number) = self.header.state.garbage.clone().next() else { return Ok((0, false)) };
        let key = self.garbage_key(number);
        let range = self.get::<(Bytes, Bytes)>(key.clone()).await?;
        let (start, end) = range.ok_or_else(|| corrupt("a range of garbage is missing"))?;
        let (deleted, rest) =
            self.delete_step(self.header.key(&start.0)..self.header.key(&end.0)).await?;
        if let Some(rest) = rest {
            self.put_garbage(number, rest).await?;
        } else {
            self.delete(key).await?;
            self.header.state.garbage.start += 1;
            self.write_header().await?;
        }
        Ok((deleted, !self.header.state.garbage.is_empty()))
    }

    /// Stores a range without the generation, which changes when the stream is copied.
    async fn put_garbage(&self, number: u64, keys: KeyRange) -> Result<()> {
        let generation_end = self.header.prefix().len();
        let suffix = |key: &[u8]| Bytes(key.get(generation_end..).unwrap_or_default().to_vec());
        let range = (suffix(&keys.start), suffix(&keys.end)).to_bytes()?;
        self.put(self.garbage_key(number), range).await
    }

    fn garbage_key(&self, number: u64) -> Vec<u8> {
        Prefix::garbage(&self.header).key(&number.to_be_bytes())
    }
}
