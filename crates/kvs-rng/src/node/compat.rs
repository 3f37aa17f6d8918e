//! Compatibility with older releases in a ring at [`Level::BASE`].
//!
//! New features depend on the [feature level](Level) alone. This module exists because two releases share the base
//! level: the second one (`cb0a297`) added hash tags, rebalancing, tombstone GC, write-blocking backups and transactions,
//! which the first one (`cb22eda`) can't decode.
//!
//! A ring that the first release bootstrapped may therefore use one of these features only after its members have shown
//! that they run a later release. Once the layout records such a feature, the handshake rejects the first release, and
//! none of the checks here run again.

use super::methods::ASK_TIMEOUT;
use crate::identity::NodeId;
use crate::layout::{Layout, Level};
use crate::log::READS_GROUPS;
use crate::peers::{PeerError, Peers};

/// The protocol version of the first release.
pub(super) const FIRST_RELEASE: u16 = 1;
/// The protocol version of the second release.
const SECOND_RELEASE: u16 = 5;
/// The first protocol version that supports [`Level::V2`].
const LEVEL_2: u16 = 6;
/// The first protocol version that supports [`Level::V3`].
const LEVEL_3: u16 = 7;

/// Returns whether a member may still run the first release, because that release can decode `layout`.
pub(super) fn allows_first_release(layout: &Layout) -> bool {
    layout.level() == Level::BASE
        && !(layout.hashing().has_groups()
            || layout.has_moved()
            || layout.has_collected()
            || layout.has_stopped())
}

/// Returns the lowest protocol version that the handshake accepts under `layout`.
pub(super) fn protocol_min(layout: &Layout) -> u16 {
    match layout.level() {
        Level::BASE if allows_first_release(layout) => FIRST_RELEASE,
        Level::BASE => SECOND_RELEASE,
        Level::V2 => LEVEL_2,
        _ => LEVEL_3,
    }
}

/// Rejects a log entry that writes to several entities if the replica `node` may run the first release.
///
/// A replica that is down, and that this node hasn't connected to since it started, is assumed to run a later release.
/// Otherwise transactions would fail during any outage. If the assumption is wrong, the replica can't accept the entry
/// until it is upgraded.
pub(super) async fn check_supports_transactions(
    peers: &dyn Peers,
    layout: &Layout,
    node: NodeId,
) -> Result<(), PeerError> {
    if !allows_first_release(layout) {
        return Ok(());
    }
    match peers.protocol(node) {
        Some(SECOND_RELEASE..) => return Ok(()),
        None if !peers.is_up(node) => return Ok(()),
        // The node may have been upgraded since the last handshake.
        _ => {}
    }
    let reply = peers.call(node, READS_GROUPS, Vec::new(), ASK_TIMEOUT).await;
    reply.map(drop).map_err(|error| PeerError {
        sent: false,
        reason: format!(
            "replica {node} may run an older release that doesn't support transactions: upgrade that node first ({error})"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::Hashing;
    use crate::identity::ClusterId;
    use crate::layout::{Member, Quorum};
    use crate::tests::peer::FakePeer;

    const NODE: NodeId = NodeId::from_bytes([1; 16]);

    fn layout(level: Level, hashing: Hashing) -> Layout {
        let member = Member::new(NODE, "ada", ([127, 0, 0, 1], 1).into());
        let cluster = ClusterId::from_bytes([1; 16]);
        let layout = Layout::found(cluster, "test", hashing, 8, Quorum::default(), member);
        layout.unwrap().with_level(level)
    }

    /// Returns a replica with the protocol version of its last handshake, and the version that it runs now if it is up.
    fn replica(protocol: Option<u16>, running: Option<u16>) -> FakePeer {
        let reply = match running {
            Some(SECOND_RELEASE..) => Ok(Vec::new()),
            _ => Err(PeerError { sent: false, reason: "no reply".to_owned() }),
        };
        FakePeer { reply: Some(reply), is_down: running.is_none(), protocol }
    }

    #[test]
    fn the_handshake_accepts_the_releases_that_can_decode_the_layout() {
        let (tags, no_tags) = (Hashing::default(), Hashing::default().without_groups());
        assert_eq!(protocol_min(&layout(Level::BASE, no_tags)), 1);
        assert_eq!(protocol_min(&layout(Level::BASE, tags)), 5);
        assert_eq!(protocol_min(&layout(Level::V2, no_tags)), 6);
        assert_eq!(protocol_min(&layout(Level::V3, no_tags)), 7);
    }

    #[tokio::test]
    async fn transactions_wait_for_a_replica_of_the_first_release() {
        let no_tags = Hashing::default().without_groups();
        let (base, upgraded) = (layout(Level::BASE, no_tags), layout(Level::V2, no_tags));
        for (last_seen, running, is_allowed) in [
            (None, Some(1), false),
            (Some(1), Some(1), false),
            (Some(1), None, false),
            (Some(1), Some(6), true),
            (None, Some(5), true),
            (Some(5), None, true),
            (None, None, true),
        ] {
            let replica = replica(last_seen, running);
            let checked = check_supports_transactions(&replica, &base, NODE).await;
            assert_eq!(checked.is_ok(), is_allowed, "{last_seen:?} {running:?}");
            assert!(check_supports_transactions(&replica, &upgraded, NODE).await.is_ok());
        }
    }
}
