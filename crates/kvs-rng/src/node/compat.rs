//! Compatibility with older releases in a ring at [`Level::BASE`].
//!
//! New features depend on the [feature level](Level) alone. This module exists because two releases share the base
//! level: the second one (`cb0a297`) added hash tags, rebalancing, tombstone GC, write-blocking backups and transactions,
//! which the first one (`cb22eda`) can't decode.
//!
//! A ring that the first release bootstrapped may therefore use one of these features only after its members have shown
//! that they run a later release. Once the layout records such a feature, the handshake rejects the first release, and
//! none of the checks here run again.

use super::admission::AdmissionControl;
use super::methods::faults;
use crate::consensus::Denial;
use crate::layout::{Change, Layout, Level, Member};
use crate::transport::CallError;

/// The protocol version of the first release.
pub(super) const FIRST_RELEASE: u16 = 1;
/// The protocol version of the second release.
const SECOND_RELEASE: u16 = 5;
/// The first protocol version that supports [`Level::V2`].
const LEVEL_2: u16 = 6;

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
        _ => LEVEL_2,
    }
}

impl AdmissionControl {
    /// Rejects a rebalance or a write-blocking backup if a member or the joining node may run the first release.
    pub(super) async fn check_releases(
        &self,
        layout: &Layout,
        change: &Change,
    ) -> Result<(), Denial> {
        if !allows_first_release(layout) {
            return Ok(());
        }
        // A joining node keeps retrying, whereas a backup should fail at once.
        let (feature, deny): (_, fn(String) -> Denial) = match change {
            Change::Stop(_) => ("write-blocking backup", Denial::Refused),
            _ => ("rebalance", Denial::NotNow),
        };
        let joining = match change {
            Change::Join(member) => Some(member),
            _ => None,
        };
        let others = layout.members().values().filter(|member| member.id != self.node);
        let nodes: Vec<&Member> = others.chain(joining).collect();
        let replies = self.probe(nodes.iter().copied()).await;
        for (Member { id, name, .. }, reply) in nodes.iter().zip(replies) {
            match reply {
                Ok(_) => {}
                Err(CallError::Fault { fault, .. }) if fault.code == faults::NO_METHOD => {
                    return Err(Denial::Refused(format!(
                        "{name} runs an older release that doesn't support a {feature}: upgrade that node first"
                    )));
                }
                // The leaving member may be permanently down.
                Err(_) if *change == Change::Leave(*id) => {}
                Err(error) => {
                    return Err(deny(format!(
                        "{name} must be up for the ring's first {feature}, to confirm that its release supports it \
                         ({error}). Start it, or remove it if it is permanently lost (`kvs ring remove`)"
                    )));
                }
            }
        }
        Ok(())
    }
}
