//! The operations that clients performed on one entity.

use serde::{Deserialize, Serialize};

/// One call by one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<C, A> {
    /// The calling client. The [session](crate::session) checks require that a client waits for each response before
    /// its next call. The linearizability check doesn't.
    pub client: u64,
    /// The invocation time, in any unit, on a clock that all clients share.
    pub invoked: u64,
    /// The response time. Ignored unless the outcome is [`Ok`](Outcome::Ok). `None` then means that it is unknown, so
    /// no other call has to come after this one.
    pub returned: Option<u64>,
    /// The request.
    pub command: C,
    /// The outcome.
    pub outcome: Outcome<A>,
}

impl<C, A> Operation<C, A> {
    /// Returns the response, if there was one.
    pub fn answer(&self) -> Option<&A> {
        match &self.outcome {
            Outcome::Ok(answer) => Some(answer),
            Outcome::NotApplied | Outcome::Unknown => None,
        }
    }
}

/// The outcome of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome<A> {
    /// The call succeeded with this response.
    Ok(A),
    /// The call had no effect and never will.
    NotApplied,
    /// The call may take effect at any time after its invocation, or never.
    Unknown,
}
