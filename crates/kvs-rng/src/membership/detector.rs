//! The failure detector, and queries on its state.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use foca::{Foca, PostcardCodec};
use kvs_core::env::Random;
use rand::SeedableRng;
use rand::rngs::Xoshiro256PlusPlus;

use super::advert::{Advert, Adverts};
use super::identity::Identity;
use super::limits::MEMBERS_MAX;
use super::view::{Members, Seen, State};
use crate::identity::NodeId;

/// The SWIM implementation. Its random choices needn't be secret, so it uses a fast, portable generator.
pub(super) type Detector = Foca<Identity, PostcardCodec, Xoshiro256PlusPlus, Adverts>;

/// The number of down members that an isolated node retries at a time.
const ISOLATED_TRIES: usize = 8;

pub(super) fn detector(
    identity: Identity,
    config: foca::Config,
    adverts: Adverts,
    random: &dyn Random,
) -> Detector {
    let choices = Xoshiro256PlusPlus::seed_from_u64(random.next_u64());
    Foca::with_custom_broadcast(identity, config, choices, PostcardCodec, adverts)
}

/// Returns whether the member table is at its limit.
pub(super) fn is_full(detector: &Detector) -> bool {
    detector.iter_membership_state().len() >= MEMBERS_MAX
}

/// Returns whether the node is in the member table, up or down.
pub(super) fn knows(detector: &Detector, node: NodeId) -> bool {
    detector.iter_membership_state().any(|member| member.id().node == node)
}

/// Returns the addresses of the members that appear to be up.
pub(super) fn addresses(detector: &Detector) -> BTreeSet<SocketAddr> {
    detector.iter_members().map(|member| member.id().address).collect()
}

/// Picks a few known members for an isolated node to retry. The choice is random, so that all are eventually tried.
pub(super) fn some_lost(detector: &Detector, random: &dyn Random) -> Vec<Identity> {
    let us = detector.identity().node;
    let lost = detector.iter_membership_state().map(|member| *member.id());
    let lost: Vec<_> = lost.filter(|identity| identity.node != us).collect();
    let start = random.next_u64() % (lost.len().max(1) as u64);
    let start = usize::try_from(start).unwrap_or_default();
    lost.iter().cycle().skip(start).take(lost.len().min(ISOLATED_TRIES)).copied().collect()
}

/// Returns the members that appear to be up, including this node.
pub(super) fn members(detector: &Detector, adverts: &Adverts, own: Option<Advert>) -> Members {
    let seen = |identity: &Identity, state, advert| {
        let (address, incarnation) = (identity.address, identity.incarnation);
        (identity.node, Seen { address, incarnation, state, advert })
    };
    let others = detector.iter_members().map(|member| {
        let state = match member.state() {
            foca::State::Suspect => State::Suspect,
            _ => State::Up,
        };
        seen(member.id(), state, adverts.of(member.id()))
    });
    others.chain([seen(detector.identity(), State::Up, own)]).collect()
}
