//! Asks replicas which of their bucket logs are empty.

use std::time::Duration;

use kvs_core::{DbaError, Order, Result};
use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::Role;
use crate::log::disk::format::{self, Head};
use crate::log::driver::Driver;
use crate::log::error;

pub(super) const WHAT: &str = "bucket inventory";
/// The maximum number of buckets per request.
pub(crate) const HOLDS_MAX: usize = 1_024;
/// The timeout of a request.
const HOLDS_TIMEOUT: Duration = Duration::from_secs(2);

/// The state of a bucket's log on one node. Version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum LogContents {
    /// The node is not a replica, or its log can't be trusted.
    Unknown,
    Empty,
    NonEmpty,
    /// The node owns the bucket, so its log is not empty.
    Owned,
}

impl Driver {
    /// Asks `node` for the state of these buckets, with the method `HOLDS` or `USED`. Omits the buckets that it doesn't
    /// answer for.
    pub(crate) async fn ask_contents(
        &self,
        node: NodeId,
        buckets: &[Bucket],
        method: u16,
    ) -> Vec<(Bucket, LogContents)> {
        let mut replies = Vec::new();
        for buckets in buckets.chunks(HOLDS_MAX) {
            let Ok(body) = encode(buckets) else { break };
            let Ok(answer) = self.peers.call_untracked(node, method, body, HOLDS_TIMEOUT).await
            else {
                break;
            };
            match format::decode::<Vec<LogContents>>(WHAT, &answer) {
                Ok(contents) if contents.len() == buckets.len() => {
                    replies.extend(buckets.iter().copied().zip(contents));
                }
                _ => {
                    tracing::warn!(node = %self.id, of = %node, "could not decode a peer's bucket inventory")
                }
            }
        }
        replies
    }

    /// Handles such a request. If `is_sure`, buckets that are in doubt or damaged are reported as `Unknown`.
    pub(crate) async fn handle_holds(&self, body: &[u8], is_sure: bool) -> Result<Vec<u8>> {
        let buckets = decode(body, HOLDS_MAX)?;
        if self.participation.is_closed()
            || self.participation.freeze.is_on()
            || !self.participation.is_sound()
        {
            return Err(error::unavailable("its logs are frozen, closed or stale"));
        }
        let layout = self.layouts.current();
        let mut contents = Vec::with_capacity(buckets.len());
        for id in buckets {
            let is_ours = layout.as_ref().is_some_and(|layout| {
                id.0 < layout.hashing().buckets() && layout.replicas(id).contains(&self.id)
            });
            let is_unsure = self.buckets.doubts.is_in_doubt(id) || self.quarantine.is_damaged(id);
            let counts = is_ours && !(is_sure && is_unsure);
            // A take-over may count on a promise that the caller has lost.
            let is_trying = self.buckets.get(id).is_some_and(|it| it.now().role == Role::Trying);
            contents.push(
                match if counts { self.contents_of(id).await? } else { LogContents::Unknown } {
                    LogContents::Empty if is_trying && !is_sure => LogContents::NonEmpty,
                    contents => contents,
                },
            );
        }
        format::encode(WHAT, &contents)
    }

    pub(crate) async fn contents_of(&self, id: Bucket) -> Result<LogContents> {
        match format::head(&self.rows, id).await {
            Err(error) if error.is_damage() => Ok(LogContents::NonEmpty),
            head => self.contents_with(id, head?).await,
        }
    }

    /// Returns the state of a bucket whose head was just read. It checks the disk before memory, so that it can't miss
    /// a concurrent write.
    pub(super) async fn contents_with(
        &self,
        id: Bucket,
        head: Option<Head>,
    ) -> Result<LogContents> {
        // A damaged bucket may have held anything.
        if self.quarantine.is_damaged(id) {
            return Ok(LogContents::NonEmpty);
        }
        let is_empty = match head {
            None => true,
            Some(head) if !head.is_empty() => false,
            Some(_) => {
                let entries = format::entries_after(id, 0);
                self.rows.scan(entries, Order::Ascending, 1, 1).await?.is_empty()
            }
        };
        Ok(match &self.buckets.get(id) {
            Some(it) if matches!(it.now().role, Role::Serving { .. }) => LogContents::Owned,
            Some(it) if !it.lock().core.log().is_empty() => LogContents::NonEmpty,
            _ if is_empty => LogContents::Empty,
            _ => LogContents::NonEmpty,
        })
    }
}

pub(super) fn encode(buckets: &[Bucket]) -> Result<Vec<u8>> {
    format::encode(WHAT, &buckets.iter().map(|bucket| bucket.0).collect::<Vec<_>>())
}

pub(super) fn decode(body: &[u8], limit: usize) -> Result<Vec<Bucket>> {
    let buckets: Vec<u32> = format::decode(WHAT, body)?;
    if buckets.len() > limit {
        let problem = format!("{} buckets at a time are too many", buckets.len());
        return Err(DbaError::decode(WHAT, problem));
    }
    Ok(buckets.into_iter().map(Bucket).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_are_stable_and_strict() {
        assert_eq!(encode(&[Bucket(7), Bucket(300)]).unwrap(), [1, 2, 7, 0xAC, 2]);
        assert_eq!(decode(&[1, 2, 7, 0xAC, 2], 2).unwrap(), [Bucket(7), Bucket(300)]);
        assert!(decode(&[1, 2, 7, 0xAC, 2], 1).is_err());
        assert!(decode(&[1, 2, 7], 2).is_err() && decode(&[1, 1, 7, 0], 2).is_err());
        let contents =
            [LogContents::Unknown, LogContents::Empty, LogContents::NonEmpty, LogContents::Owned]
                .to_vec();
        assert_eq!(format::encode(WHAT, &contents).unwrap(), [1, 4, 0, 1, 2, 3]);
    }
}
