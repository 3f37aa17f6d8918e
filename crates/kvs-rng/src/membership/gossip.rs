//! The gossip protocol as a state machine. Its inputs are datagrams, commands and time, and its outputs are datagrams
//! and a member list. It uses no sockets or clocks, so many instances can run deterministically in one thread.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use foca::{AccumulatingRuntime, OwnedNotification as Notification, Timer};
use kvs_core::env::Random;

use super::advert::{Advert, Adverts, Item};
use super::config::Timing;
use super::datagram::Envelope;
use super::detector::{self, Detector};
use super::drop_reason::Dropped;
use super::identity::Identity;
use super::limits::{OUTGOING_MAX, SEEDS_MAX};
use super::message::Message;
use super::packet::Packet;
use super::rejoin_limit::RejoinLimit;
use super::timers::{Due, Timers};
use super::view::{Counters, Members};
use crate::identity::NodeId;
use crate::scheduling::SchedulingDelay;

/// How long to wait for further new members before sending this node's advert.
const JOIN_DEBOUNCE: Duration = Duration::from_millis(500);

/// The factor by which seeds are retried less often once this node has peers.
const CONNECTED_SEED_FACTOR: u32 = 10;

/// The number of leave announcements, each to three members, since any one may be lost.
const LEAVE_ROUNDS: usize = 3;

/// One node's protocol state. All times are monotonic offsets from a fixed start.
pub(crate) struct Gossip {
    detector: Detector,
    runtime: AccumulatingRuntime<Identity>,
    timing: Timing,
    /// Stretches the time that a suspect has to refute.
    pub(super) delay: SchedulingDelay,
    pub(super) envelope: Envelope,
    random: Arc<dyn Random>,
    seeds: BTreeSet<SocketAddr>,
    adverts: Adverts,
    /// This node's advert and its sequence number.
    advert: Option<Advert>,
    sequence: u64,
    timers: Timers,
    outgoing: VecDeque<(SocketAddr, Vec<u8>)>,
    rejoin_limit: RejoinLimit,
    /// Whether peers have declared this node down, and it hasn't rejoined yet.
    declared_down: bool,
    left: bool,
    /// The number of peers that the detector is configured for.
    tuned_for: usize,
    members: Arc<Members>,
    counters: Counters,
    /// The last node that sent a packet for another node to this address.
    pub(super) stray_sender: Option<SocketAddr>,
}

impl Gossip {
    /// Creates a node without peers. Its first [`elapse`](Self::elapse) is due immediately.
    pub(crate) fn new(
        identity: Identity,
        timing: Timing,
        envelope: Envelope,
        random: Arc<dyn Random>,
    ) -> Self {
        let adverts = Adverts::default();
        let config = timing.detector(0);
        let mut gossip = Self {
            detector: detector::detector(identity, config, adverts.clone(), &*random),
            runtime: AccumulatingRuntime::new(),
            timing,
            delay: SchedulingDelay::default(),
            envelope,
            random,
            seeds: BTreeSet::new(),
            adverts,
            advert: None,
            sequence: 0,
            timers: Timers::default(),
            outgoing: VecDeque::new(),
            rejoin_limit: RejoinLimit::default(),
            declared_down: false,
            left: false,
            tuned_for: 0,
            members: Arc::default(),
            counters: Counters::default(),
            stray_sender: None,
        };
        gossip.timers.arm(Due::Seeds, Duration::ZERO);
        gossip.refresh(Duration::ZERO);
        gossip
    }

    /// Handles a datagram, or returns why it was dropped.
    pub(crate) fn receive(
        &mut self,
        now: Duration,
        datagram: &[u8],
        from: SocketAddr,
    ) -> Result<(), Dropped> {
        if self.left {
            return Ok(());
        }
        self.counters.received += 1;
        let admitted = self.admit(datagram, from);
        if let Err(dropped) = &admitted {
            dropped.count(&mut self.counters);
        }
        self.refresh(now);
        admitted
    }

    /// Fires the timers that are due.
    pub(crate) fn elapse(&mut self, now: Duration) {
        while let Some(due) = self.timers.pop(now) {
            self.fire(due, now);
            self.drain(now);
        }
        self.refresh(now);
    }

    /// Returns when to call [`elapse`](Self::elapse) next, or `None` once the node has left.
    pub(crate) fn deadline(&self) -> Option<Duration> {
        self.timers.next()
    }

    /// Starts advertising `advert` to all members.
    pub(crate) fn advertise(&mut self, now: Duration, advert: Advert) {
        if !self.left && self.advert != Some(advert) {
            self.advert = Some(advert);
            self.spread(now);
            self.refresh(now);
        }
    }

    /// Adds seed addresses. Those beyond the limit are ignored.
    pub(crate) fn add_seeds(&mut self, now: Duration, seeds: impl IntoIterator<Item = SocketAddr>) {
        for seed in seeds {
            if self.seeds.len() < SEEDS_MAX {
                self.seeds.insert(seed);
            }
        }
        if !self.left {
            self.timers.arm(Due::Seeds, now);
        }
    }

    /// Announces that this node is leaving, and stops permanently.
    pub(crate) fn leave(&mut self, now: Duration) {
        if self.left {
            return;
        }
        self.left = true;
        let mut result = self.detector.leave_cluster(&mut self.runtime);
        for _ in 1..LEAVE_ROUNDS {
            result = result.and_then(|()| self.detector.gossip(&mut self.runtime));
        }
        self.fault(result);
        self.drain(now);
        self.timers.clear();
    }

    /// Returns the next datagram to send, with its destination. Call it until it returns `None`.
    pub(crate) fn outgoing(&mut self) -> Option<(SocketAddr, Vec<u8>)> {
        let next = self.outgoing.pop_front()?;
        self.counters.sent += 1;
        Some(next)
    }

    /// Records that a datagram from [`outgoing`](Self::outgoing) could not be sent.
    pub(crate) fn unsent(&mut self) {
        self.counters.sent = self.counters.sent.saturating_sub(1);
        self.counters.unsent += 1;
    }

    /// Returns the members that appear to be up. The `Arc` changes only when they do.
    pub(crate) fn members(&self) -> &Arc<Members> {
        &self.members
    }

    /// Returns the counters.
    pub(crate) fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns this node's current identity.
    #[cfg(test)]
    pub(super) fn identity(&self) -> Identity {
        *self.detector.identity()
    }

    fn admit(&mut self, datagram: &[u8], from: SocketAddr) -> Result<(), Dropped> {
        let message = self.envelope.open(datagram)?;
        match Message::decode(&message).ok_or(Dropped::NoMessage)? {
            Message::Gossip(packet) => self.packet(packet),
            Message::Knock => {
                let here = Message::Here(*self.detector.identity());
                self.send(from, &here);
                Ok(())
            }
            Message::Here(other) => self.found(other),
        }
    }

    fn packet(&mut self, bytes: &[u8]) -> Result<(), Dropped> {
        let packet = Packet::decode(bytes).map_err(Dropped::packet)?;
        // Otherwise two nodes that consider each other down would exchange notifications forever.
        if self.declared_down {
            return Ok(());
        }
        let (from, to) = (packet.header.src, packet.header.dst);
        if from.node == self.node() {
            return self.claims_to_be_us(from);
        }
        if to.node != self.node() {
            self.stray_sender = Some(from.address);
            return Err(Dropped::Misaddressed { to: to.node, from: from.address });
        }
        let is_unknown = |node| !detector::knows(&self.detector, node);
        if detector::is_full(&self.detector) && packet.nodes().any(is_unknown) {
            return Err(Dropped::Crowded);
        }
        self.detector.handle_data(bytes, &mut self.runtime).map_err(Dropped::packet)
    }

    /// Announces this node to a seed that has identified itself.
    fn found(&mut self, other: Identity) -> Result<(), Dropped> {
        if other.node == self.node() {
            return self.claims_to_be_us(other);
        }
        if self.detector.iter_members().any(|member| *member.id() == other) {
            return Ok(());
        }
        let result = self.detector.announce(other, &mut self.runtime);
        self.fault(result);
        Ok(())
    }

    /// Reports an impostor, unless the datagram is this node's own, which happens if it is among its seeds.
    fn claims_to_be_us(&self, other: Identity) -> Result<(), Dropped> {
        let us = self.detector.identity();
        if (other.incarnation, other.address) == (us.incarnation, us.address) {
            return Ok(());
        }
        let (address, incarnation) = (other.address, other.incarnation);
        Err(Dropped::Impostor { address, incarnation, ours: us.incarnation })
    }

    fn fire(&mut self, due: Due, now: Duration) {
        match due {
            Due::Detector(timer) => self.detector_timer(timer),
            Due::Seeds => self.look_for_members(now),
            Due::Renew => self.renew(now),
            Due::Readvertise => self.spread(now),
        }
    }

    fn detector_timer(&mut self, timer: Timer<Identity>) {
        let forgotten = match &timer {
            Timer::RemoveDown(member) => Some(member.node),
            _ => None,
        };
        let result = self.detector.handle_timer(timer, &mut self.runtime);
        self.fault(result);
        if let Some(node) = forgotten.filter(|node| !detector::knows(&self.detector, *node)) {
            self.adverts.forget(&node);
        }
    }

    /// Contacts the seeds at which no member is known. An isolated node also retries former members, in case the
    /// network was down.
    fn look_for_members(&mut self, now: Duration) {
        let mut known = detector::addresses(&self.detector);
        let alone = known.is_empty();
        known.insert(self.detector.identity().address);
        for seed in self.seeds.difference(&known).copied().collect::<Vec<_>>() {
            self.send(seed, &Message::Knock);
        }
        if alone {
            for lost in detector::some_lost(&self.detector, &*self.random) {
                let result = self.detector.announce(lost, &mut self.runtime);
                self.fault(result);
            }
        }
        let pause = self.timing.seed_period * if alone { 1 } else { CONNECTED_SEED_FACTOR };
        self.timers.arm(Due::Seeds, now.saturating_add(pause));
    }

    /// Rejoins after being declared down. This needs a new identity, because the old one stays down.
    fn renew(&mut self, now: Duration) {
        let Some(renewed) = self.detector.identity().renewed() else { return };
        self.counters.renewals += 1;
        self.declared_down = false;
        if self.rejoin_limit.renewed(now) {
            tracing::warn!(
                node = %renewed.node, incarnation = renewed.incarnation.0, address = %renewed.address,
                "peers keep declaring this node down although it responds: either they can't reach its address, \
                 or they know a later incarnation of it because its data directory is a copy"
            );
        }
        let result = self.detector.change_identity(renewed, &mut self.runtime);
        self.fault(result);
        // An empty update makes the detector resume probing its known members.
        let result = self.detector.apply_many(std::iter::empty(), false, &mut self.runtime);
        self.fault(result);
        self.timers.arm(Due::Seeds, now);
    }

    /// Broadcasts this node's advert with a new sequence number.
    fn spread(&mut self, now: Duration) {
        let Some(advert) = self.advert else { return };
        self.sequence += 1;
        let identity = self.detector.identity();
        let item = Item {
            node: identity.node,
            incarnation: identity.incarnation,
            sequence: self.sequence,
            advert,
        };
        let result = item.encode().map_err(|error| foca::Error::Encode(Box::new(error)));
        let result = result.and_then(|item| self.detector.add_broadcast(&item));
        let result = result.and_then(|_| self.detector.broadcast(&mut self.runtime));
        self.fault(result);
        self.timers.arm(Due::Readvertise, now.saturating_add(self.timing.advert_period));
    }

    fn refresh(&mut self, now: Duration) {
        self.drain(now);
        let others = self.detector.num_members();
        if others != self.tuned_for {
            self.tuned_for = others;
            let result = self.detector.set_config(self.timing.detector(others));
            self.fault(result);
        }
        let members = detector::members(&self.detector, &self.adverts, self.advert);
        if members != *self.members {
            self.members = Arc::new(members);
        }
    }

    /// Executes the detector's pending sends, timers and notifications.
    fn drain(&mut self, now: Duration) {
        while let Some((to, packet)) = self.runtime.to_send() {
            self.send(to.address, &Message::Gossip(&packet));
        }
        while let Some((after, timer)) = self.runtime.to_schedule() {
            let is_suspicion = matches!(timer, Timer::ChangeSuspectToDown { .. });
            let after = if is_suspicion { self.delay.stretch(after) } else { after };
            self.timers.arm(Due::Detector(timer), now.saturating_add(after));
        }
        while let Some(notification) = self.runtime.to_notify() {
            match notification {
                Notification::MemberUp(_) | Notification::Rename(..) if self.advert.is_some() => {
                    self.timers.arm(Due::Readvertise, now.saturating_add(JOIN_DEBOUNCE));
                }
                Notification::Idle => {
                    self.timers.arm(Due::Seeds, now.saturating_add(self.timing.seed_period));
                }
                Notification::Defunct if !self.left => {
                    self.declared_down = true;
                    self.timers.arm(Due::Renew, self.rejoin_limit.next(now));
                }
                _ => {}
            }
        }
    }

    fn send(&mut self, to: SocketAddr, message: &Message<'_>) {
        let datagram = message.encode().ok();
        let datagram = datagram.and_then(|bytes| self.envelope.seal(&bytes, &*self.random));
        match datagram {
            Some(datagram) if self.outgoing.len() < OUTGOING_MAX => {
                self.outgoing.push_back((to, datagram));
            }
            _ => self.counters.unsent += 1,
        }
    }

    fn node(&self) -> NodeId {
        self.detector.identity().node
    }

    fn fault(&mut self, result: Result<(), foca::Error>) {
        if let Err(error) = result {
            self.counters.faults += 1;
            tracing::debug!(%error, "failure detector error");
        }
    }
}
