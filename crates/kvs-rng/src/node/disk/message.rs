//! The requests about another node's disk.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::DiskSupervisor;
use crate::hash::Bucket;
use crate::layout::Member;
use crate::node::methods::{self, encode, faults};
use crate::transport::{Channel, Fault};

/// The maximum number of buckets in a request.
pub(super) const BUCKETS_MAX: usize = 1_024;

/// Version 1.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// The reply is a [`DiskStatus`](super::DiskStatus).
    Status,
    /// Starts a scrub. The reply is the status before it.
    Scrub,
    /// Makes the node sync. The reply is whether it can stand in for the caller.
    Probe,
    /// The reply is [`Copies`](super::copies::Copies).
    Copies(Vec<Bucket>),
}

impl DiskSupervisor {
    /// Handles another node's request. `body` is untrusted.
    pub(in crate::node) async fn handle(&self, body: &[u8]) -> Result<Vec<u8>, Fault> {
        let refused = |problem: String| Fault::new(faults::REFUSED, problem);
        match methods::decode(body).map_err(|error| refused(error.to_string()))? {
            Request::Status => encode(&self.status()),
            Request::Scrub => {
                self.state.lock().scrubs_requested += 1;
                encode(&self.status())
            }
            Request::Probe => encode(&self.can_stand_in().await),
            Request::Copies(buckets) if buckets.len() > BUCKETS_MAX => {
                Err(refused("too many buckets".to_owned()))
            }
            Request::Copies(buckets) => encode(&self.copies(&buckets).await?),
        }
    }

    /// Asks a member, which may be this node.
    pub(super) async fn ask<T: DeserializeOwned>(
        &self,
        member: &Member,
        request: &Request,
        timeout: Duration,
    ) -> Option<T> {
        let body = encode(request).ok()?;
        let reply = if member.id == self.id {
            self.handle(&body).await.ok()?
        } else {
            let (address, how) =
                (self.client.address(member.id)?, (Channel::Control, methods::DISK));
            self.client.call(member.id, address, how, body, timeout).await.ok()?
        };
        methods::decode(&reply).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable() {
        let requests =
            [Request::Status, Request::Scrub, Request::Probe, Request::Copies(vec![Bucket(7)])];
        assert_eq!(encode(&requests).unwrap(), [1, 0, 1, 2, 3, 1, 7]);
    }
}
