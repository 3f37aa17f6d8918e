//! Hedged requests: query a quorum first, and the remaining replicas if it is slow or fails.

use std::collections::BTreeSet;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use kvs_core::Outcome;
use tokio::time::{Instant, sleep_until};

use super::error::{Failure, RingError, named};
use super::{HEDGE_DELAY, later};
use crate::identity::NodeId;
use crate::layout::Needed;

/// A request in flight.
type Asked<T> = BoxFuture<'static, (NodeId, Result<T, Failure>)>;
/// The requests in flight.
pub(super) type Pending<T> = FuturesUnordered<Asked<T>>;

/// A quorum of responses.
pub(super) struct Gathered<T> {
    /// The first responses, in arrival order.
    pub(super) answers: Vec<(NodeId, T)>,
    /// The requests that are still in flight.
    pub(super) pending: Pending<T>,
}

/// The result for each queried replica.
#[derive(Default)]
pub(super) struct Tally {
    pub(super) answered: Vec<NodeId>,
    pub(super) failed: Vec<(NodeId, Failure)>,
    /// The replicas that haven't responded.
    pub(super) silent: BTreeSet<NodeId>,
}

impl Tally {
    /// Builds the error for a missed quorum.
    pub(super) fn error(
        self,
        operation: &'static str,
        needed: usize,
        outcome: Outcome,
    ) -> RingError {
        let failed = self.failed.iter().map(|(node, failure)| named(*node, failure));
        let silent = self.silent.iter().map(|node| named(*node, "no response in time"));
        RingError::Quorum {
            operation,
            needed,
            answered: self.answered.iter().map(NodeId::to_string).collect(),
            failed: failed.chain(silent).collect(),
            outcome,
        }
    }
}

/// Queries the shortest prefix of `nodes` that satisfies `needed`, and all other nodes as soon as one fails or is slow.
/// Returns as soon as the quorum is reached or becomes impossible.
///
/// Fails at once if a node reports a bucket version newer than `since`, because the replica set may have changed.
pub(super) async fn gather<T: Send + 'static>(
    operation: &'static str,
    since: u64,
    nodes: &[NodeId],
    needed: Needed<'_>,
    until: Instant,
    ask: impl Fn(NodeId) -> BoxFuture<'static, Result<T, Failure>>,
) -> Result<Gathered<T>, RingError> {
    let asked = |node: NodeId| -> Asked<T> {
        let answer = ask(node);
        Box::pin(async move { (node, answer.await) })
    };
    let is_enough = |count: &usize| {
        nodes.get(..*count).is_some_and(|it| needed.are_met(|node| it.contains(&node)))
    };
    let (first, others) = nodes.split_at((0..nodes.len()).find(is_enough).unwrap_or(nodes.len()));
    let mut others = Some(others);
    let pending: Pending<T> = first.iter().map(|node| asked(*node)).collect();
    let mut gathered = Gathered { answers: Vec::with_capacity(first.len()), pending };
    let mut failed: Vec<(NodeId, Failure)> = Vec::new();
    let hedge_at = later(HEDGE_DELAY);
    let mut is_late = false;
    loop {
        if needed.are_met(|node| gathered.answers.iter().any(|(it, _)| *it == node)) {
            return Ok(gathered);
        }
        let is_possible = needed.are_met(|node| !failed.iter().any(|(it, _)| *it == node));
        if !is_possible || is_late {
            break;
        }
        let mut ask_others = false;
        tokio::select! {
            biased;
            Some((node, answer)) = gathered.pending.next() => match answer {
                Ok(answer) => gathered.answers.push((node, answer)),
                Err(Failure::Layout { mine }) if mine > since => {
                    return Err(RingError::LayoutChanged { operation, from: node });
                }
                Err(failure) => {
                    failed.push((node, failure));
                    ask_others = true;
                }
            },
            () = sleep_until(until) => is_late = true,
            () = sleep_until(hedge_at), if others.is_some() => ask_others = true,
        }
        if ask_others && let Some(others) = others.take() {
            gathered.pending.extend(others.iter().map(|node| asked(*node)));
        }
    }
    let answered: Vec<_> = gathered.answers.iter().map(|(node, _)| *node).collect();
    let mut silent: BTreeSet<_> = nodes.iter().copied().collect();
    for node in answered.iter().chain(failed.iter().map(|(node, _)| node)) {
        silent.remove(node);
    }
    Err(Tally { answered, failed, silent }.error(operation, needed.most(), Outcome::NotApplied))
}
