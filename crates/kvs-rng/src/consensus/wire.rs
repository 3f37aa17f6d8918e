//! The wire messages of layout consensus.

use std::time::Duration;

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteResponse};
use serde::{Deserialize, Serialize};

use super::config::{LogId, SnapshotMeta, Types, Vote};
use crate::identity::ClusterId;
use crate::layout::{Change, Layout, Shipping, StateChange};

/// A request, with the sender's cluster if it has one.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Request {
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) body: Body,
}

/// A request body.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Body {
    /// Log entries, or a heartbeat if there are none.
    Append(AppendEntriesRequest<Types>),
    /// A candidate asks for a vote.
    Vote { vote: Vote, last_log_id: Option<LogId> },
    /// The full state, for a node that lags behind the start of the log.
    Snapshot(Box<SnapshotMessage>),
    /// A change to propose.
    Propose(ProposeMessage),
    /// Requests the newest layout.
    Layout,
    /// Proposes the latest format.
    Migration(ProposeMessage<()>),
    /// A state of log shipping to propose: the expected one, and the next.
    Shipping(ProposeMessage<(Shipping, Shipping)>),
    /// The states of the databases to propose.
    States(ProposeMessage<StateChange>),
}

/// A layout update that a node requests from the leader.
#[derive(Clone, Copy)]
pub(crate) enum Update<'a> {
    Change(&'a Change),
    Migration,
    Shipping(&'a (Shipping, Shipping)),
    States(&'a StateChange),
}

impl Update<'_> {
    /// Builds the request for a sender that waits for `deadline`.
    pub(crate) fn request(self, deadline: Duration, pass_on: bool) -> Body {
        match self {
            Self::Change(change) => Body::Propose(ProposeMessage::new(change, deadline, pass_on)),
            Self::Shipping(states) => {
                Body::Shipping(ProposeMessage::new(states, deadline, pass_on))
            }
            Self::States(change) => Body::States(ProposeMessage::new(change, deadline, pass_on)),
            Self::Migration => Body::Migration(ProposeMessage::new(&(), deadline, pass_on)),
        }
    }
}

/// A snapshot in transit.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SnapshotMessage {
    /// The leader's vote.
    pub(crate) vote: Vote,
    pub(crate) meta: SnapshotMeta,
    /// An encoded [`State`](super::machine::State).
    pub(crate) data: Vec<u8>,
}

/// A change that is being forwarded to the leader.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ProposeMessage<T = Change> {
    pub(crate) change: Box<T>,
    /// How long the receiver may take.
    pub(crate) deadline_ms: u64,
    /// Whether the receiver may forward the change. It can be forwarded only once, which prevents loops.
    pub(crate) pass_on: bool,
}

/// The part of the deadline that is reserved for the response, so that the receiver can still report the outcome. Short
/// deadlines reserve less.
const RESPONSE_TIME: Duration = Duration::from_millis(500);

impl<T: Clone> ProposeMessage<T> {
    /// Creates the message for a sender that waits for `deadline`.
    pub(crate) fn new(change: &T, deadline: Duration, pass_on: bool) -> Self {
        let deadline = deadline - RESPONSE_TIME.min(deadline / 4);
        let deadline_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
        Self { change: Box::new(change.clone()), deadline_ms, pass_on }
    }
}

/// The response to a request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Response {
    /// To [`Body::Append`].
    Append(Appended),
    /// To [`Body::Vote`].
    Vote(VoteResponse<Types>),
    /// To [`Body::Snapshot`]: the highest vote the receiver knows.
    Snapshot(Vote),
    /// To [`Body::Propose`], [`Body::Migration`], [`Body::Shipping`] and [`Body::States`].
    Propose(Proposed),
    /// To [`Body::Layout`].
    Layout(Option<Box<Layout>>),
    /// The request was rejected without being executed.
    Refused(Refusal),
}

/// The outcome of [`Body::Append`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Appended {
    /// The follower has all entries.
    All,
    /// The follower has them only up to this one.
    UpTo(Option<LogId>),
    /// The follower lacks the entry before them.
    Conflict,
    /// The follower knows a higher vote than the sender's.
    HigherVote(Vote),
}

impl Appended {
    /// Converts the `result` of a request that ends at the entry `last`.
    pub(crate) fn of(result: AppendResult<Types>, last: Option<LogId>) -> Self {
        match result {
            Ok(accepted) if accepted == last => Self::All,
            Ok(accepted) => Self::UpTo(accepted),
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }

    /// Returns the result of a request with the entries after `previous` and up to `last`, or `None` if this can't be its outcome.
    pub(crate) fn into_result(
        self,
        previous: Option<LogId>,
        last: Option<LogId>,
    ) -> Option<AppendResult<Types>> {
        Some(match self {
            Self::All => Ok(last),
            Self::UpTo(accepted) => Ok(accepted),
            Self::Conflict => Err(AppendError::Conflict { log_id: previous?, hint: None }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// The outcome of a proposed change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Proposed {
    /// Applied, with this layout as the result.
    Applied(Box<Layout>),
    /// Invalid for this layout, which is unchanged.
    Refused { reason: String, layout: Option<Box<Layout>> },
    /// There was no leader, or it could not be reached: not applied.
    NoLeader,
    /// The leader could not reach a majority of the voters: not applied.
    NoMajority,
    /// Too many changes were in progress: not applied.
    Busy,
    /// The outcome is unknown: the change may have been applied, or may be applied later.
    Unknown(String),
    /// Admission can't decide yet: not applied.
    NotNow(String),
}

/// The reason why a request was rejected.
#[derive(Clone, Debug, Serialize, Deserialize, thiserror::Error)]
pub(crate) enum Refusal {
    /// The sender belongs to another cluster.
    #[error("the node belongs to the cluster {mine}, the sender to {}", name(yours))]
    Cluster {
        /// The receiver's cluster.
        mine: ClusterId,
        /// The sender's cluster.
        yours: Option<ClusterId>,
    },
    /// The request was malformed, or carried another node's vote.
    #[error("invalid request: {0}")]
    Malformed(String),
    /// The node's Raft instance has stopped.
    #[error("layout consensus has stopped there: {0}")]
    Stopped(String),
}

fn name(cluster: &Option<ClusterId>) -> String {
    cluster.map_or("none".to_owned(), |cluster| format!("the cluster {cluster}"))
}
