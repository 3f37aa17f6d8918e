//! The messages of a subscription, version 1.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::bytes::Bytes;

pub(super) const WHAT: &str = "subscription message";
/// The maximum number of names in a message, which limits its size to about 1 MiB.
pub(super) const NAMES_MAX: usize = 1_024;
/// How long a peer may take to reply.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Opens, updates or renews a subscription. The reply is a `bool`: `false` if the publisher doesn't know the session.
#[derive(Serialize, Deserialize)]
pub(super) struct Subscribe {
    /// A random id. After any failure the subscriber starts a new session, so the updates of a session apply in order.
    pub(super) session: u64,
    /// Whether this request opens the session, which replaces the subscriber's previous one.
    pub(super) is_first: bool,
    pub(super) add: Vec<Bytes>,
    pub(super) remove: Vec<Bytes>,
}

/// The subscribed entities that have changed. The reply is empty.
#[derive(Serialize, Deserialize)]
pub(super) struct Notification {
    pub(super) names: Vec<Bytes>,
}

pub(super) fn to_wire(names: &[Arc<[u8]>]) -> Vec<Bytes> {
    names.iter().map(|name| Bytes(name.to_vec())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::disk::format;

    #[test]
    fn the_wire_format_is_stable() {
        let [a, b] = [b"a", b"b"].map(|name| vec![Bytes(name.to_vec())]);
        let subscribe = Subscribe { session: 7, is_first: true, add: a.clone(), remove: b };
        assert_eq!(format::encode(WHAT, &subscribe).unwrap(), [1, 7, 1, 1, 1, b'a', 1, 1, b'b']);
        assert_eq!(format::encode(WHAT, &Notification { names: a }).unwrap(), [1, 1, 1, b'a']);
    }
}
