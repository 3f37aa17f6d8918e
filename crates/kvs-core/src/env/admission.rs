//! Slots for unauthenticated connections.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot;

/// A bounded set of slots for unauthenticated connections.
///
/// A new connection always gets a slot: when all are taken, the oldest connection is evicted. An attacker who holds
/// idle connections therefore can't lock clients out, as long as each client authenticates before a full set of newer
/// connections arrives.
#[derive(Debug)]
pub struct WaitingRoom {
    slots: usize,
    /// The eviction signals of the occupied slots, oldest first.
    waiting: VecDeque<oneshot::Sender<()>>,
}

impl WaitingRoom {
    /// Creates a set of `slots` slots.
    pub fn new(slots: usize) -> Self {
        Self { slots, waiting: VecDeque::new() }
    }

    /// Takes a slot, and evicts the oldest connection if none is free.
    pub fn enter(&mut self) -> Place {
        self.waiting.retain(|waiting| !waiting.is_closed());
        if self.waiting.len() >= self.slots
            && let Some(first) = self.waiting.pop_front()
        {
            // The connection may have just closed.
            let _ = first.send(());
        }
        let (evict, evicted) = oneshot::channel();
        self.waiting.push_back(evict);
        Place(Some(evicted))
    }
}

/// A slot in a [`WaitingRoom`], freed on drop. As a future, it completes when the connection is evicted.
#[derive(Debug)]
pub struct Place(Option<oneshot::Receiver<()>>);

impl Future for Place {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(evicted) = &mut self.0 else { return Poll::Pending };
        let evicted = ready!(Pin::new(evicted).poll(cx));
        self.0 = None;
        // An error means that the `WaitingRoom` was dropped, so no eviction can follow.
        if evicted.is_ok() { Poll::Ready(()) } else { Poll::Pending }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn the_oldest_connection_is_evicted() {
        let mut room = WaitingRoom::new(2);
        let [mut first, second, mut third] = [(); 3].map(|()| room.enter());
        assert!((&mut first).now_or_never().is_some());
        // Dropping a slot frees it too.
        drop(second);
        let mut fourth = room.enter();
        assert!((&mut third).now_or_never().is_none());
        let _fifth = room.enter();
        assert!((&mut third).now_or_never().is_some());
        drop(room);
        assert!((&mut fourth).now_or_never().is_none());
        assert!((&mut fourth).now_or_never().is_none());
    }
}
