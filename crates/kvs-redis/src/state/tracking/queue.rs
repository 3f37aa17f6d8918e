//! The invalidations that wait to be sent to one client.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::state::client_info::ClientInfo;
use crate::state::memory::{Account, Allocation};

/// A longer queue, or one without memory, is replaced by an invalidation of all keys.
const BYTES_MAX: usize = 256 << 10;

/// The number of requests that must be answered first, and the stored name of the key or `None` for all keys.
type Invalidation = (usize, Option<Vec<u8>>);

pub(super) struct Queue {
    pub(super) client: Arc<ClientInfo>,
    state: Mutex<State>,
}

struct State {
    invalidations: VecDeque<Invalidation>,
    memory: Allocation,
    /// The number of requests that a new invalidation waits for.
    after: usize,
}

fn size(invalidation: &Invalidation) -> usize {
    size_of::<Invalidation>() + invalidation.1.as_ref().map_or(0, Vec::len)
}

impl Queue {
    pub(super) fn new(client: Arc<ClientInfo>, account: &Account) -> Self {
        let state =
            State { invalidations: VecDeque::new(), memory: account.allocation(), after: 0 };
        Self { client, state: Mutex::new(state) }
    }

    pub(super) fn id(&self) -> u64 {
        self.client.id
    }

    /// Makes later invalidations follow the reply to the request with this `number`, which may hold an older value.
    pub(super) fn hold_until_answered(&self, number: usize) {
        self.state.lock().after = number + 1;
    }

    pub(super) fn push(&self, name: &[u8]) {
        self.add(Some(name.to_vec()));
    }

    pub(super) fn push_all(&self) {
        self.add(None);
    }

    fn add(&self, name: Option<Vec<u8>>) {
        let mut state = self.state.lock();
        let mut invalidation = (state.after, name);
        if state.memory.bytes() > BYTES_MAX || state.memory.grow(size(&invalidation)).is_err() {
            (state.invalidations, invalidation.1) = (VecDeque::new(), None);
            state.memory.shrink(usize::MAX);
        }
        state.invalidations.push_back(invalidation);
        self.client.wake.notify_one();
    }

    /// Removes the invalidations that may be sent once this many requests are `answered`. Returns `None` for all keys.
    pub(super) fn take(&self, answered: usize) -> Option<Vec<Vec<u8>>> {
        let (mut state, mut names) = (self.state.lock(), Vec::new());
        while let Some(invalidation) =
            state.invalidations.pop_front_if(|(after, _)| *after <= answered)
        {
            state.memory.shrink(size(&invalidation));
            names.push(invalidation.1);
        }
        names.into_iter().collect()
    }
}
