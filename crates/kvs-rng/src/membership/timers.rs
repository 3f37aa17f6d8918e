//! The gossip timers.

use std::collections::BTreeMap;
use std::time::Duration;

use foca::Timer;

use super::identity::Identity;
use crate::identity::NodeId;

/// A scheduled event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// An event of the failure detector.
    Detector(Timer<Identity>),
    /// Contact the seeds.
    Seeds,
    /// Rejoin under a new identity.
    Renew,
    /// Repeat the advert.
    Readvertise,
}

/// Each slot has at most one timer, so the number of timers is bounded by the number of members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    // Ordered as the detector expects simultaneous timers to fire.
    IndirectProbe,
    Probe,
    Down(NodeId),
    Announce,
    Gossip,
    Forget(NodeId),
    AnnounceDown,
    Seeds,
    Renew,
    Readvertise,
}

impl Due {
    fn slot(&self) -> Slot {
        match self {
            Self::Detector(timer) => match timer {
                Timer::SendIndirectProbe { .. } => Slot::IndirectProbe,
                Timer::ProbeRandomMember(_) => Slot::Probe,
                Timer::ChangeSuspectToDown { member_id, .. } => Slot::Down(member_id.node),
                Timer::PeriodicAnnounce(_) => Slot::Announce,
                Timer::PeriodicGossip(_) => Slot::Gossip,
                Timer::RemoveDown(member) => Slot::Forget(member.node),
                Timer::PeriodicAnnounceDown(_) => Slot::AnnounceDown,
            },
            Self::Seeds => Slot::Seeds,
            Self::Renew => Slot::Renew,
            Self::Readvertise => Slot::Readvertise,
        }
    }
}

/// Armed timers.
///
/// The detector's timers carry a token or an identity, and it ignores stale ones. A new timer can therefore safely
/// replace the older one in its slot.
#[derive(Default)]
pub(super) struct Timers {
    armed: BTreeMap<Slot, (Duration, Due)>,
}

impl Timers {
    /// Schedules `due` for the time `at`. If the same event is already scheduled, the earlier time wins, so that a
    /// suspect doesn't gain time by failing another probe.
    pub(super) fn arm(&mut self, due: Due, at: Duration) {
        let slot = due.slot();
        match self.armed.get_mut(&slot) {
            Some((time, armed)) if *armed == due => *time = at.min(*time),
            _ => drop(self.armed.insert(slot, (at, due))),
        }
    }

    /// Returns when the next timer is due.
    pub(super) fn next(&self) -> Option<Duration> {
        self.armed.values().map(|(at, _)| *at).min()
    }

    /// Removes and returns the earliest event, if it is due by `now`.
    pub(super) fn pop(&mut self, now: Duration) -> Option<Due> {
        let first = self.armed.iter().map(|(slot, (at, _))| (*at, *slot)).min();
        let (at, slot) = first?;
        if at > now {
            return None;
        }
        self.armed.remove(&slot).map(|(_, due)| due)
    }

    /// Cancels all timers.
    pub(super) fn clear(&mut self) {
        self.armed.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::identity::Incarnation;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn suspect(node: u8, incarnation: u16) -> Due {
        let member_id = Identity {
            node: NodeId::from_bytes([node; 16]),
            incarnation: Incarnation(1),
            address: SocketAddr::from(([127, 0, 0, 1], 1)),
            renewals: 0,
        };
        Due::Detector(Timer::ChangeSuspectToDown { member_id, incarnation, token: 1 })
    }

    #[test]
    fn timers_come_in_order_and_not_before_their_time() {
        let mut timers = Timers::default();
        timers.arm(Due::Renew, ms(20));
        timers.arm(Due::Seeds, ms(10));
        timers.arm(suspect(1, 0), ms(30));
        assert_eq!(timers.next(), Some(ms(10)));
        assert_eq!(timers.pop(ms(9)), None);
        assert_eq!(timers.pop(ms(25)), Some(Due::Seeds));
        assert_eq!(timers.pop(ms(25)), Some(Due::Renew));
        assert_eq!(timers.pop(ms(25)), None);
        assert_eq!(timers.pop(ms(30)), Some(suspect(1, 0)));
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn the_same_timer_keeps_its_time_and_another_takes_its_place() {
        let mut timers = Timers::default();
        timers.arm(suspect(1, 0), ms(10));
        timers.arm(suspect(1, 0), ms(20));
        timers.arm(suspect(2, 0), ms(15));
        assert_eq!(timers.next(), Some(ms(10)));
        timers.arm(suspect(1, 1), ms(40));
        assert_eq!(timers.pop(ms(30)), Some(suspect(2, 0)));
        assert_eq!(timers.pop(ms(30)), None);
        assert_eq!(timers.pop(ms(40)), Some(suspect(1, 1)));
    }
}
