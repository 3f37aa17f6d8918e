//! The search for a linearization.
//!
//! The algorithm is Wing and Gong's (*Testing and Verifying Concurrent Objects*, 1993). An operation may come next if
//! no unplaced operation returned before it was invoked. The search picks one, steps the model and continues, and
//! backtracks when none fits. Lowe's refinement (*Testing for linearizability*, 2017), used by Porcupine and Knossos,
//! memoizes each pair of placed operations and state.
//!
//! Operations with an **unknown** outcome make histories hard: each may take effect at any later time or never, so
//! every subset of them is possible at every point. Most subsets can be pruned, because an order can be rearranged
//! without changing any response:
//!
//! - A read that fits is placed immediately, because it can't affect other operations.
//! - An unknown operation is placed only directly before one that needs it. It is skipped if the next one gives the
//!   same response and state without it, and deferred if the two commute.
//! - Only unknown operations that the next one may need are tried ([`Model::may_serve`]).
//! - Among equivalent unknown operations, the one invoked first is used.
//!
//! A search node is therefore the state after an answered operation, and an edge is a chain of unknown operations that
//! ends in an answered one. Shorter chains are tried first.
//!
//! The search is exact. It returns *holds* with an order, *violated* if there is none, or *undecided* if it reaches one
//! of its [`Limits`].

mod calls;
mod edges;
mod node;

use std::collections::HashSet;

use crate::history::Operation;
use crate::model::Model;
use crate::verdict::{Stuck, Verdict};
use calls::Calls;
use edges::{Edge, Edges};
use node::Node;

/// The limits at which a search gives up.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The maximum number of model steps, which bounds the time.
    pub steps_max: u64,
    /// The maximum number of memoized nodes and of chains held at once, which bounds the memory. Each takes a few
    /// hundred bytes.
    pub nodes_max: usize,
}

impl Default for Limits {
    /// Allows seconds of work and at worst a few hundred MiB.
    fn default() -> Self {
        Self { steps_max: 20_000_000, nodes_max: 500_000 }
    }
}

/// A limit was reached.
pub(crate) struct GaveUp;

/// Checks whether the history of one entity is linearizable.
///
/// Thousands of operations by a few clients take milliseconds. The worst case runs until it reaches `limits`.
pub fn linearizable<M: Model>(
    mut model: M,
    history: &[Operation<M::Command, M::Answer>],
    limits: Limits,
) -> Verdict {
    history.iter().for_each(|operation| model.learn(&operation.command, operation.answer()));
    let calls = Calls::new(&model, history);
    let mut search = Search { model: &model, calls: &calls, steps: 0, limits };
    search.run()
}

/// The state of a search, with its step count.
pub(crate) struct Search<'a, M: Model> {
    model: &'a M,
    calls: &'a Calls<M>,
    steps: u64,
    limits: Limits,
}

/// A node on the current path, with its remaining edges.
struct Frame<M: Model> {
    node: Node<M::State>,
    /// The operations of the edge that led here.
    by: Vec<usize>,
    edges: Edges<M>,
}

impl<M: Model> Search<'_, M> {
    fn run(&mut self) -> Verdict {
        let first = Node::first(self.model.initial(), self.calls);
        let mut seen = HashSet::from([first.clone()]);
        let mut path = vec![Self::frame(first, Vec::new())];
        let mut best = Best::default();
        loop {
            let Some(frame) = path.last_mut() else {
                return Verdict::Violated(best.stuck);
            };
            if frame.node.is_last(self.calls) {
                return Verdict::Holds { order: order(&path) };
            }
            match frame.edges.next(&frame.node, self) {
                Ok(Some(Edge { node, by })) => {
                    if seen.len() >= self.limits.nodes_max {
                        return self.undecided(best, &path);
                    }
                    if seen.insert(node.clone()) {
                        let frame = Self::frame(node, by);
                        path.push(frame);
                    }
                }
                Ok(None) => {
                    best.consider(&path, self.calls);
                    path.pop();
                }
                Err(GaveUp) => return self.undecided(best, &path),
            }
        }
    }

    fn frame(node: Node<M::State>, by: Vec<usize>) -> Frame<M> {
        Frame { node, by, edges: Edges::new() }
    }

    fn undecided(&self, mut best: Best, path: &[Frame<M>]) -> Verdict {
        best.consider(path, self.calls);
        Verdict::Undecided { steps: self.steps, best: best.stuck }
    }

    /// Steps the model, and counts the step against the limit.
    pub(crate) fn step(
        &mut self,
        state: &M::State,
        command: &M::Command,
        answer: Option<&M::Answer>,
    ) -> Result<Option<M::State>, GaveUp> {
        if self.steps >= self.limits.steps_max {
            return Err(GaveUp);
        }
        self.steps += 1;
        Ok(self.model.step(state, command, answer))
    }
}

/// The longest order so far.
#[derive(Default)]
struct Best {
    answered: Option<usize>,
    stuck: Stuck,
}

impl Best {
    /// Records a dead-end path if it is the longest so far.
    fn consider<M: Model>(&mut self, path: &[Frame<M>], calls: &Calls<M>) {
        let Some(frame) = path.last() else { return };
        let answered = frame.node.answered();
        if self.answered.is_some_and(|best| best >= answered) {
            return;
        }
        self.answered = Some(answered);
        self.stuck = Stuck {
            placed: order(path),
            next: frame.node.candidates(calls).map(|(_, call)| call.index).collect(),
            state: format!("{:?}", frame.node.state),
        };
    }
}

fn order<M: Model>(path: &[Frame<M>]) -> Vec<usize> {
    path.iter().flat_map(|frame| frame.by.iter().copied()).collect()
}
