//! The outgoing edges of a search node: chains of unknown operations, each ending in an answered one.

use super::calls::Calls;
use super::node::{Node, Unknown};
use super::{GaveUp, Search};
use crate::model::Model;

/// A lazy iterator over a node's edges, shortest first.
pub(crate) struct Edges<M: Model> {
    /// Edges found but not yet returned. The last one is next.
    found: Vec<Edge<M::State>>,
    /// The chains that were expanded last, all of the same length.
    chains: Option<Vec<Chain<M::State>>>,
    /// The unknown operations that may appear in a chain. Computed lazily, because most nodes never need them.
    unknown: Option<Vec<Unknown>>,
}

/// An edge to another node.
pub(crate) struct Edge<S> {
    pub(crate) node: Node<S>,
    /// The edge's operations, as indexes into the history.
    pub(crate) by: Vec<usize>,
}

/// A sequence of unknown operations.
struct Chain<S> {
    /// The kind of each operation.
    kinds: Vec<usize>,
    /// The state before the last operation.
    before: Option<S>,
    /// The state after the last operation.
    state: S,
}

impl<S> Chain<S> {
    fn count(&self, kind: usize) -> usize {
        self.kinds.iter().filter(|other| **other == kind).count()
    }
}

impl<M: Model> Edges<M> {
    pub(crate) fn new() -> Self {
        Self { found: Vec::new(), chains: None, unknown: None }
    }

    /// Returns the next edge of `node`, if there is one.
    pub(crate) fn next(
        &mut self,
        node: &Node<M::State>,
        search: &mut Search<'_, M>,
    ) -> Result<Option<Edge<M::State>>, GaveUp> {
        loop {
            if let Some(edge) = self.found.pop() {
                return Ok(Some(edge));
            }
            let chains = match &self.chains {
                None => {
                    let state = node.state.clone();
                    vec![Chain { kinds: Vec::new(), before: None, state }]
                }
                Some(chains) => {
                    let unknown = self.unknown.get_or_insert_with(|| useful(node, search));
                    longer(chains, unknown, search)?
                }
            };
            if chains.is_empty() {
                return Ok(None);
            }
            let mut placed_read = false;
            for chain in &chains {
                placed_read = placed_read || ends(chain, node, search, &mut self.found)?;
            }
            // Once a read is linearized, no other edge from this node need be tried.
            self.chains = Some(if placed_read { Vec::new() } else { chains });
            self.found.reverse();
        }
    }
}

/// Returns the unknown operations that a candidate may need, directly or transitively.
fn useful<M: Model>(node: &Node<M::State>, search: &Search<'_, M>) -> Vec<Unknown> {
    let Search { model, calls, .. } = *search;
    let command = |unknown: &Unknown| calls.kinds.get(unknown.kind).map(|kind| &kind.command);
    let (mut useful, mut others): (Vec<_>, Vec<_>) =
        node.unknown(calls).into_iter().partition(|unknown| {
            command(unknown).is_some_and(|first| {
                let mut candidates = node.candidates(calls);
                candidates
                    .any(|(_, next)| model.may_serve(first, &next.command, Some(&next.answer)))
            })
        });
    let mut looked = 0;
    while let Some(next) = useful.get(looked).and_then(command) {
        looked += 1;
        let serves = |other: &Unknown| {
            command(other).is_some_and(|first| model.may_serve(first, next, None))
        };
        let (more, rest) = others.into_iter().partition::<Vec<_>, _>(serves);
        useful.extend(more);
        others = rest;
    }
    useful.sort_by_key(|unknown| unknown.kind);
    useful
}

/// Extends each chain by one operation.
fn longer<M: Model>(
    chains: &[Chain<M::State>],
    unknown: &[Unknown],
    search: &mut Search<'_, M>,
) -> Result<Vec<Chain<M::State>>, GaveUp> {
    let calls = search.calls;
    let mut longer = Vec::new();
    for chain in chains {
        for &Unknown { kind, left } in unknown {
            let Some(call) = calls.kinds.get(kind).filter(|_| chain.count(kind) < left) else {
                continue;
            };
            let Some(state) = search.step(&chain.state, &call.command, None)? else { continue };
            // Skip operations that change nothing. Of two that commute, keep only the order with the lower kind first.
            let last = chain.kinds.last().copied();
            let may_swap = last.is_some_and(|last| last > kind);
            if state == chain.state
                || is_needless(chain, &state, may_swap, search, |search, state| {
                    search.step(state, &call.command, None)
                })?
            {
                continue;
            }
            if longer.len() >= search.limits.nodes_max {
                return Err(GaveUp);
            }
            let kinds = chain.kinds.iter().copied().chain([kind]).collect();
            longer.push(Chain { kinds, before: Some(chain.state.clone()), state });
        }
    }
    Ok(longer)
}

/// Adds the edges in which an answered operation ends `chain`. Returns `true` if one is a read that fits the node's own
/// state, in which case it is the only edge.
fn ends<M: Model>(
    chain: &Chain<M::State>,
    node: &Node<M::State>,
    search: &mut Search<'_, M>,
    found: &mut Vec<Edge<M::State>>,
) -> Result<bool, GaveUp> {
    let calls = search.calls;
    let mut candidates = Vec::from_iter(node.candidates(calls));
    if M::PREFERS_RESPONSE_ORDER {
        candidates.sort_by_key(|(_, call)| call.returned);
    }
    for (position, call) in candidates {
        let answer = Some(&call.answer);
        let Some(state) = search.step(&chain.state, &call.command, answer)? else { continue };
        if is_needless(chain, &state, true, search, |search, state| {
            search.step(state, &call.command, answer)
        })? {
            continue;
        }
        let edge = Edge {
            node: node.after(&chain.kinds, position, state),
            by: indexes(chain, node, calls).chain([call.index]).collect(),
        };
        if call.is_read && chain.kinds.is_empty() {
            found.clear();
            found.push(edge);
            return Ok(true);
        }
        found.push(edge);
    }
    Ok(false)
}

/// Returns whether the chain's last operation is unnecessary before the next one, which `step` applies and which leads
/// to `state`. It is if the next one reaches `state` without it, or if `may_swap` is set and the two commute.
fn is_needless<M: Model>(
    chain: &Chain<M::State>,
    state: &M::State,
    may_swap: bool,
    search: &mut Search<'_, M>,
    step: impl FnOnce(&mut Search<'_, M>, &M::State) -> Result<Option<M::State>, GaveUp>,
) -> Result<bool, GaveUp> {
    let calls = search.calls;
    let (Some(before), Some(last)) = (&chain.before, chain.kinds.last()) else {
        return Ok(false);
    };
    let Some(direct) = step(search, before)? else { return Ok(false) };
    if direct == *state {
        return Ok(true);
    }
    let Some(last) = calls.kinds.get(*last).filter(|_| may_swap) else { return Ok(false) };
    Ok(search.step(&direct, &last.command, None)?.as_ref() == Some(state))
}

/// Returns a chain's operations as indexes into the history.
fn indexes<'a, M: Model>(
    chain: &'a Chain<M::State>,
    node: &'a Node<M::State>,
    calls: &'a Calls<M>,
) -> impl Iterator<Item = usize> + 'a {
    chain.kinds.iter().enumerate().filter_map(move |(at, kind)| {
        let earlier = chain.kinds.iter().take(at).filter(|other| *other == kind).count();
        let call = calls.kinds.get(*kind)?.calls.get(node.used(*kind) + earlier)?;
        Some(call.1)
    })
}
