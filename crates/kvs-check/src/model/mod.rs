//! Sequential specifications: how each entity behaves when it is called by one client at a time.

pub mod counter;
pub mod feed;
pub mod register;
pub mod unique_writes;

use std::fmt::Debug;
use std::hash::Hash;

/// An entity as a state machine.
///
/// The search keeps very many states, so they should be cheap to clone and store.
pub trait Model {
    /// Everything that later responses depend on.
    type State: Clone + Eq + Hash + Debug;
    /// A request.
    type Command: Clone + Eq + Hash + Debug;
    /// A response.
    type Answer: Clone + Eq + Debug;

    /// Whether the search tries concurrent operations in the order of their responses instead of their invocations. That
    /// affects only its speed. It helps if many writes overlap, as after an outage.
    const PREFERS_RESPONSE_ORDER: bool = false;

    /// Returns the initial state.
    fn initial(&self) -> Self::State;

    /// Returns the state after `command`, or `None` if it could not have returned `answer` in `state`. An unknown
    /// response (`None`) always fits.
    ///
    /// May also return `None` if [`learn`](Self::learn) showed that the resulting state contradicts this history.
    fn step(
        &self,
        state: &Self::State,
        command: &Self::Command,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;

    /// Returns whether a command with this response can't prevent another one, as if it left every state unchanged.
    fn is_read(&self, command: &Self::Command, answer: &Self::Answer) -> bool;

    /// Returns whether `next` may need `first`, whose outcome is unknown, directly before it. Return `false` only if
    /// one of these holds in every state: `next` can't follow `first` with this response, `next` reaches the same state
    /// without `first`, or the two commute.
    ///
    /// The default, `true`, is correct but slow.
    fn may_serve(
        &self,
        first: &Self::Command,
        next: &Self::Command,
        answer: Option<&Self::Answer>,
    ) -> bool {
        let _ = (first, next, answer);
        true
    }

    /// Called for every operation before the search, with its response if it has one. The model may use this only to
    /// prune states that contradict those responses.
    fn learn(&mut self, command: &Self::Command, answer: Option<&Self::Answer>) {
        let _ = (command, answer);
    }

    /// Returns a command whose effect no response in this history can distinguish from that of `command`. Called after
    /// [`learn`](Self::learn).
    ///
    /// Calls with an unknown outcome make a search slow, and equivalent ones are tried only once.
    fn canonical(&self, command: &Self::Command) -> Self::Command {
        command.clone()
    }
}
