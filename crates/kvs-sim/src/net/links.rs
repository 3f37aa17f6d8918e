//! The state of the links between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;

/// All links. Each direction can be cut separately. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct Links(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The cut directions, as (from, to).
    cut: BTreeSet<(IpAddr, IpAddr)>,
    /// Nodes whose process has exited.
    down: BTreeSet<IpAddr>,
    /// The bandwidth limit of each stream to a node, in bytes per second.
    bandwidths: BTreeMap<IpAddr, u64>,
    /// The number of stream resets between two nodes.
    breaks: BTreeMap<(IpAddr, IpAddr), u64>,
    /// The tasks waiting for a change, by ticket.
    wakers: BTreeMap<u64, Waker>,
    tickets: u64,
}

impl Links {
    /// Cuts one direction.
    pub fn cut(&self, from: IpAddr, to: IpAddr) {
        self.change(|state| {
            state.cut.insert((from, to));
        });
    }

    /// Restores one direction.
    pub fn mend(&self, from: IpAddr, to: IpAddr) {
        self.change(|state| {
            state.cut.remove(&(from, to));
        });
    }

    /// Resets all streams between two nodes.
    pub fn break_streams(&self, a: IpAddr, b: IpAddr) {
        self.change(|state| *state.breaks.entry(pair(a, b)).or_default() += 1);
    }

    /// Sets whether a node's process is down, in which case connections to it are refused.
    pub fn set_down(&self, node: IpAddr, is_down: bool) {
        self.change(|state| {
            if is_down {
                state.down.insert(node);
            } else {
                state.down.remove(&node);
            }
        });
    }

    /// Limits each stream to `node` to `bandwidth` bytes per second, or lifts the limit.
    pub fn set_bandwidth(&self, node: IpAddr, bandwidth: Option<u64>) {
        let bandwidths = &mut self.0.lock().bandwidths;
        match bandwidth {
            Some(bandwidth) => bandwidths.insert(node, bandwidth),
            None => bandwidths.remove(&node),
        };
    }

    pub(super) fn bandwidth(&self, node: IpAddr) -> Option<u64> {
        self.0.lock().bandwidths.get(&node).copied()
    }

    /// Returns whether a direction is cut.
    pub fn is_cut(&self, from: IpAddr, to: IpAddr) -> bool {
        self.0.lock().cut.contains(&(from, to))
    }

    /// Returns whether a node's process is down.
    pub(super) fn is_down(&self, node: IpAddr) -> bool {
        self.0.lock().down.contains(&node)
    }

    /// Returns the number of stream resets between two nodes.
    pub(super) fn breaks(&self, a: IpAddr, b: IpAddr) -> u64 {
        self.0.lock().breaks.get(&pair(a, b)).copied().unwrap_or(0)
    }

    /// Waits until neither direction is cut.
    pub(super) async fn both_ways(&self, a: IpAddr, b: IpAddr) {
        let ticket = Ticket::new(self.clone());
        poll_fn(|cx| {
            if self.is_cut(a, b) || self.is_cut(b, a) {
                ticket.wait(cx.waker());
                return Poll::Pending;
            }
            Poll::Ready(())
        })
        .await;
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        let wakers = {
            let mut state = self.0.lock();
            change(&mut state);
            std::mem::take(&mut state.wakers)
        };
        wakers.into_values().for_each(Waker::wake);
    }
}

fn pair(a: IpAddr, b: IpAddr) -> (IpAddr, IpAddr) {
    (a.min(b), a.max(b))
}

/// A registration for wake-ups when a link changes.
#[derive(Debug)]
pub(super) struct Ticket {
    links: Links,
    number: u64,
}

impl Ticket {
    pub(super) fn new(links: Links) -> Self {
        let number = {
            let mut state = links.0.lock();
            state.tickets += 1;
            state.tickets
        };
        Self { links, number }
    }

    /// Wakes `waker` at the next change.
    pub(super) fn wait(&self, waker: &Waker) {
        self.links.0.lock().wakers.insert(self.number, waker.clone());
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let waker = self.links.0.lock().wakers.remove(&self.number);
        drop(waker);
    }
}
