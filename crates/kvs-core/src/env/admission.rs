//! Places for strangers.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot;

/// Places for connections that have not shown yet who they are.
///
/// There is always one for the next who comes: when all are taken, whoever has waited longest has to go.
/// Somebody who holds many connections and says nothing can so keep nobody out, as long as others say who
/// they are before so many more have come.
#[derive(Debug)]
pub struct WaitingRoom {
    places: usize,
    /// Those who wait, the first to come first.
    waiting: VecDeque<oneshot::Sender<()>>,
}

impl WaitingRoom {
    /// A room with so many places.
    pub fn new(places: usize) -> Self {
        Self { places, waiting: VecDeque::new() }
    }

    /// A place for one more.
    pub fn enter(&mut self) -> Place {
        self.waiting.retain(|waiting| !waiting.is_closed());
        if self.waiting.len() >= self.places
            && let Some(first) = self.waiting.pop_front()
        {
            // If it has just gone by itself, all the better.
            let _ = first.send(());
        }
        let (tell, told) = oneshot::channel();
        self.waiting.push_back(tell);
        Place(Some(told))
    }
}

/// A place in a [`WaitingRoom`], free again when this is dropped. As a future it is ready when somebody
/// else needs it, and never if nobody does.
#[derive(Debug)]
pub struct Place(Option<oneshot::Receiver<()>>);

impl Future for Place {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(told) = &mut self.0 else { return Poll::Pending };
        let told = ready!(Pin::new(told).poll(cx));
        self.0 = None;
        // An error means that the room is closed: nobody else comes.
        if told.is_ok() { Poll::Ready(()) } else { Poll::Pending }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn who_waits_longest_makes_room() {
        let mut room = WaitingRoom::new(2);
        let [mut first, second, mut third] = [(); 3].map(|()| room.enter());
        assert!((&mut first).now_or_never().is_some());
        // Whoever goes by itself makes room as well.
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
