//! What nodes hold of the logs of buckets.

use std::time::Duration;

use kvs_core::{DbaError, Order, Result};
use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::Role;
use crate::log::disk::format::{self, Head};
use crate::log::driver::Driver;
use crate::log::error;

pub(super) const WHAT: &str = "buckets to catch up with";
/// Most buckets that are asked about at a time.
pub(crate) const HOLDS_MAX: usize = 1_024;
/// How long the answer may take.
const HOLDS_TIMEOUT: Duration = Duration::from_secs(2);

/// What a node holds of a bucket's log. Version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Held {
    /// It has no part of the bucket, as far as it knows.
    Unknown,
    Nothing,
    Something,
    /// The same, and it owns the bucket.
    Owned,
}

impl Driver {
    /// What `node` says that it holds of buckets, asked by `HOLDS` or `USED`; nothing if it doesn't answer.
    pub(crate) async fn ask_held(
        &self,
        node: NodeId,
        buckets: &[Bucket],
        method: u16,
    ) -> Vec<(Bucket, Held)> {
        let mut said = Vec::new();
        for buckets in buckets.chunks(HOLDS_MAX) {
            let Ok(body) = encode(buckets) else { break };
            let Ok(answer) = self.peers.call_patiently(node, method, body, HOLDS_TIMEOUT).await
            else {
                break;
            };
            match format::decode::<Vec<Held>>(WHAT, &answer) {
                Ok(held) if held.len() == buckets.len() => {
                    said.extend(buckets.iter().copied().zip(held));
                }
                _ => tracing::warn!(node = %self.id, of = %node, "an answer makes no sense"),
            }
        }
        said
    }

    /// Answers what this node holds of buckets; if it has to be sure, only of those that it has lost nothing of.
    pub(crate) async fn handle_holds(&self, body: &[u8], is_sure: bool) -> Result<Vec<u8>> {
        let buckets = decode(body, HOLDS_MAX)?;
        if self.participation.is_closed()
            || self.participation.freeze.is_on()
            || !self.participation.is_sound()
        {
            return Err(error::elsewhere("its logs are not to be relied on at present"));
        }
        let layout = self.layouts.current();
        let mut held = Vec::with_capacity(buckets.len());
        for id in buckets {
            let is_ours = layout.as_ref().is_some_and(|layout| {
                id.0 < layout.hashing().buckets() && layout.replicas(id).contains(&self.id)
            });
            let counts = is_ours && !(is_sure && self.buckets.doubts.is_in_doubt(id));
            held.push(if counts { self.held_of(id).await? } else { Held::Unknown });
        }
        format::encode(WHAT, &held)
    }

    pub(crate) async fn held_of(&self, id: Bucket) -> Result<Held> {
        let head = self.rows.get(format::head_key(id)).await?;
        let head = head.map(|bytes| format::decode("head of a log", &bytes)).transpose()?;
        self.held_with(id, head).await
    }

    /// The same of a bucket whose head was just read. The disk comes first: what is put there meanwhile is seen in memory.
    pub(super) async fn held_with(&self, id: Bucket, head: Option<Head>) -> Result<Held> {
        let is_empty = match head {
            None => true,
            Some(head) if !head.is_empty() => false,
            Some(_) => {
                let entries = format::entries_after(id, 0);
                self.rows.scan(entries, Order::Ascending, 1, 1).await?.is_empty()
            }
        };
        Ok(match &self.buckets.get(id) {
            Some(it) if matches!(it.now().role, Role::Serving { .. }) => Held::Owned,
            Some(it) if !it.lock().core.log().is_empty() => Held::Something,
            _ if is_empty => Held::Nothing,
            _ => Held::Something,
        })
    }
}

pub(super) fn encode(buckets: &[Bucket]) -> Result<Vec<u8>> {
    format::encode(WHAT, &buckets.iter().map(|bucket| bucket.0).collect::<Vec<_>>())
}

pub(super) fn decode(body: &[u8], most: usize) -> Result<Vec<Bucket>> {
    let buckets: Vec<u32> = format::decode(WHAT, body)?;
    if buckets.len() > most {
        let problem = format!("{} buckets at a time are too many", buckets.len());
        return Err(DbaError::decode(WHAT, problem));
    }
    Ok(buckets.into_iter().map(Bucket).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_formats_are_held_still_and_read_exactly() {
        assert_eq!(encode(&[Bucket(7), Bucket(300)]).unwrap(), [1, 2, 7, 0xAC, 2]);
        assert_eq!(decode(&[1, 2, 7, 0xAC, 2], 2).unwrap(), [Bucket(7), Bucket(300)]);
        assert!(decode(&[1, 2, 7, 0xAC, 2], 1).is_err());
        assert!(decode(&[1, 2, 7], 2).is_err() && decode(&[1, 1, 7, 0], 2).is_err());
        let held = [Held::Unknown, Held::Nothing, Held::Something, Held::Owned].to_vec();
        assert_eq!(format::encode(WHAT, &held).unwrap(), [1, 4, 0, 1, 2, 3]);
    }
}
