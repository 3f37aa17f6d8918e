//! The tree of one cluster's chains.
//!
//! A copy of a ring's disks has the ring's id, and so does a ring that was rolled back to a snapshot. Each begins a chain that
//! *forks* from the ring's history:
//!
//! ```text
//! 1 ── 2 ────── 4        after gaps, chain 2 continues chain 1, and chain 4 continues chain 2
//!       ╲
//!        3               a copy of the ring has forked from chain 2
//! ```
//!
//! A *head* is a chain that none continues, and its *line* is the head with the chains that it continues. The cluster has forked
//! if it has several heads. An operator's choice turns the path to one head into a single line, and abandons all other chains.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::archive::shipping::error::time;

/// What is known of one chain.
#[derive(Clone, Debug)]
pub(super) struct Link {
    /// `None` if the chain has no origin.
    pub(super) parent: Option<u64>,
    pub(super) began_ms: u64,
    pub(super) is_fork: bool,
    pub(super) is_contested: bool,
    pub(super) has_base: bool,
}

/// The head that an operator has chosen, and the highest chain that existed then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Choice {
    pub(super) chain: u64,
    pub(super) highest: u64,
}

/// The chains of one cluster, by number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lineage {
    links: BTreeMap<u64, Link>,
    pub(super) choice: Option<Choice>,
}

impl Lineage {
    pub(super) fn link(&mut self, chain: u64) -> &mut Link {
        self.links.entry(chain).or_insert(Link {
            parent: None,
            began_ms: u64::MAX,
            is_fork: false,
            is_contested: false,
            has_base: false,
        })
    }

    /// Makes the chain of a ring or of a standby count as a side of a fork, even if it has no base.
    pub(crate) fn add_own(&mut self, chain: u64) {
        self.link(chain).has_base = true;
    }

    /// Makes every chain that has forked count as a side, even if it has no base. It may be the only one with production's writes.
    pub(crate) fn add_forks(&mut self) {
        self.links.values_mut().for_each(|it| it.has_base |= it.is_fork || it.is_contested);
    }

    pub(crate) fn contest(&mut self, chain: u64) {
        self.link(chain).is_contested = true;
    }

    pub(crate) fn chains(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.links.keys().copied()
    }

    /// Returns when the first chain began.
    pub(super) fn began_ms(&self) -> u64 {
        self.links.values().map(|link| link.began_ms).min().unwrap_or(u64::MAX)
    }

    /// Returns whether the cluster's first chain has an origin.
    pub(super) fn starts_with_origin(&self) -> bool {
        self.links.values().next().is_some_and(|link| link.parent == Some(0))
    }

    fn has(&self, chain: u64, property: impl Fn(&Link) -> bool) -> bool {
        self.links.get(&chain).is_some_and(property)
    }

    /// Returns the chain before `chain`. It has a lower number.
    fn parent(&self, chain: u64) -> Option<u64> {
        let highest = self.links.get(&chain).and_then(|it| it.parent).unwrap_or(u64::MAX);
        self.links.range(..chain).map(|(number, _)| *number).rfind(|number| *number <= highest)
    }

    /// Returns `chain` and all before it, also across forks, the newest first.
    pub(crate) fn ancestors(&self, chain: u64) -> Vec<u64> {
        std::iter::successors(Some(chain), |chain| self.parent(*chain)).collect()
    }

    fn is_chosen(&self, chain: u64) -> bool {
        self.choice.is_some_and(|it| chain <= it.chain && self.ancestors(it.chain).contains(&chain))
    }

    /// Returns whether an operator has chosen another head, so that no ring may ship to `chain` any more.
    pub(crate) fn is_closed(&self, chain: u64) -> bool {
        self.choice.is_some_and(|it| chain <= it.highest && chain != it.chain)
    }

    pub(crate) fn is_abandoned(&self, chain: u64) -> bool {
        self.is_closed(chain) && !self.is_chosen(chain)
    }

    /// Returns whether two copies of the ring were shipping after `chain` had begun, and nobody has chosen one.
    pub(crate) fn is_contested(&self, chain: u64) -> bool {
        self.has(chain, |it| it.is_contested) && !self.is_chosen(chain)
    }

    /// Returns whether two of the sides that end in `heads` were running at the same time.
    pub(crate) fn is_any_contested(&self, heads: &[u64]) -> bool {
        heads.iter().flat_map(|it| self.line(*it)).any(|it| self.is_contested(it))
    }

    /// Returns the chain that `chain` continues.
    fn continued(&self, chain: u64) -> Option<u64> {
        let parent = self.parent(chain)?;
        let is_fork = self.has(chain, |it| it.is_fork || it.is_contested) || self.is_closed(parent);
        (!is_fork && !self.is_closed(chain) || self.is_chosen(chain)).then_some(parent)
    }

    /// Returns `head` and the chains that it continues, the newest first.
    pub(crate) fn line(&self, head: u64) -> Vec<u64> {
        std::iter::successors(Some(head), |chain| self.continued(*chain)).collect()
    }

    /// Returns the heads among the chains that had begun at `time_ms`, in order. A line without a base doesn't count.
    pub(crate) fn heads(&self, time_ms: u64) -> Vec<u64> {
        let is_live = |chain: &u64| {
            self.has(*chain, |it| it.began_ms <= time_ms) && !self.is_abandoned(*chain)
        };
        let mut heads = Vec::from_iter(self.chains().filter(is_live));
        let continued = BTreeSet::from_iter(heads.iter().flat_map(|it| self.continued(*it)));
        heads.retain(|head| {
            !continued.contains(head)
                && self.line(*head).iter().any(|it| self.has(*it, |it| it.has_base))
        });
        heads
    }

    /// Returns the head whose line has `chain`, if there is exactly one. An abandoned chain leads to the chosen one.
    pub(crate) fn head_of(&self, chain: u64) -> Option<u64> {
        let chain = self.choice.filter(|_| self.is_abandoned(chain)).map_or(chain, |it| it.chain);
        let mut heads = self.heads(u64::MAX);
        heads.retain(|head| self.line(*head).contains(&chain));
        heads.pop().filter(|_| heads.is_empty())
    }

    /// Returns the chains that the ring that ships to `chain` may delete: its line, except for what another side shares.
    pub(crate) fn owned_by(&self, chain: u64) -> Vec<u64> {
        let mut others = self.heads(u64::MAX);
        others.retain(|head| *head != chain);
        let mut owned = self.line(chain);
        if others.is_empty() {
            owned.extend(self.chains().filter(|it| self.is_abandoned(*it)));
        }
        let shared = BTreeSet::from_iter(others.into_iter().flat_map(|head| self.ancestors(head)));
        owned.retain(|it| !shared.contains(it) && !self.is_closed(chain));
        owned
    }

    /// Describes the fork of the cluster `id`, if it has one.
    pub(crate) fn fork(&self, id: &str) -> Option<String> {
        self.describe(id, &self.heads(u64::MAX))
    }

    /// Describes the fork between `heads`, if there are several.
    pub(crate) fn describe(&self, id: &str, heads: &[u64]) -> Option<String> {
        let side = |head: &u64| {
            let first = self.line(*head).pop().unwrap_or(*head);
            match self.links.get(&first).filter(|_| self.parent(first).is_some()) {
                Some(link) if link.began_ms < u64::MAX => {
                    format!("chain {head} (which split off at {})", time(link.began_ms))
                }
                _ => format!("chain {head}"),
            }
        };
        let cause = match self.is_any_contested(heads) {
            true => "two copies of the cluster were running at the same time",
            false => "the cluster was started from older disks",
        };
        let sides = Vec::from_iter(heads.iter().map(side)).join(" and ");
        (heads.len() > 1).then(|| {
            format!("the history of cluster {id} has forked into {sides}, because {cause}")
        })
    }

    pub(super) fn has_ever_forked(&self) -> bool {
        self.choice.is_some()
            || self.links.values().any(|it| it.is_fork)
            || self.heads(u64::MAX).len() > 1
    }

    /// Chooses the newest head whose line has `chain`, whatever was chosen before.
    pub(super) fn choose(&mut self, chain: u64) -> Option<Choice> {
        self.choice = None;
        let head = self.heads(u64::MAX).into_iter().rfind(|it| self.line(*it).contains(&chain))?;
        let highest = self.chains().next_back()?;
        self.choice = Some(Choice { chain: head, highest });
        self.choice
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = u64::MAX;

    /// Chain `n` began at `10 * n`, and follows its parent after a gap (`-`), as a fork (`/`), or as a contested one (`!`).
    fn lineage(links: &[(u64, char)]) -> Lineage {
        let mut lineage = Lineage::default();
        for (chain, &(parent, kind)) in (1..).zip(links) {
            let (is_fork, is_contested, began_ms) = (kind == '/', kind == '!', 10 * chain);
            *lineage.link(chain) =
                Link { parent: Some(parent), began_ms, is_fork, is_contested, has_base: true };
        }
        lineage
    }

    #[test]
    fn gaps_and_chains_without_an_origin_form_one_line() {
        let mut lineage = lineage(&[(0, '-'), (1, '-')]);
        lineage.link(5).has_base = true;
        assert_eq!((lineage.heads(NOW), lineage.fork("ab")), (vec![5], None));
        assert_eq!((lineage.owned_by(5), lineage.head_of(1)), (vec![5, 2, 1], Some(5)));
    }

    #[test]
    fn neither_side_of_a_fork_owns_the_other_or_their_common_past() {
        for kind in ['/', '!'] {
            let lineage = lineage(&[(0, '-'), (1, '-'), (2, kind), (2, '-')]);
            assert_eq!([29, 30, 40].map(|ms| lineage.heads(ms)), [vec![2], vec![2, 3], vec![3, 4]]);
            assert_eq!([3, 4].map(|chain| lineage.owned_by(chain)), [[3], [4]]);
            assert_eq!([2, 3].map(|chain| lineage.head_of(chain)), [Some(4), Some(3)]);
        }
        assert!(lineage(&[(0, '-'), (1, '/')]).owned_by(1).is_empty());
    }

    #[test]
    fn two_chains_that_continue_one_are_a_fork() {
        let lineage = lineage(&[(0, '-'), (1, '-'), (1, '-')]);
        assert_eq!((lineage.head_of(1), lineage.owned_by(3)), (None, vec![3]));
        assert!(lineage.fork("ab").is_some());
    }

    #[test]
    fn a_side_without_a_base_is_no_fork_yet() {
        let mut lineage = lineage(&[(0, '-'), (1, '!')]);
        lineage.link(2).has_base = false;
        assert_eq!((lineage.fork("ab"), lineage.owned_by(1)), (None, vec![1]));
        let mut of_standby = lineage.clone();
        of_standby.add_forks();
        assert_eq!(of_standby.heads(NOW), [1, 2]);
        lineage.add_own(2);
        assert!(lineage.fork("ab").unwrap().contains("at the same time"));
    }

    #[test]
    fn a_choice_settles_a_fork_until_the_other_side_continues() {
        let mut lineage = lineage(&[(0, '-'), (1, '!')]);
        for (chosen, other) in [(2, 1), (1, 2)] {
            lineage.choose(chosen).unwrap();
            assert_eq!((lineage.heads(NOW), lineage.head_of(other)), (vec![chosen], Some(chosen)));
            assert_eq!(lineage.owned_by(chosen), [chosen, other]);
            assert!(lineage.is_closed(other) && lineage.owned_by(other).is_empty());
        }
        *lineage.link(3) = Link { parent: Some(2), is_contested: false, ..lineage.link(2).clone() };
        assert_eq!((lineage.heads(NOW), lineage.owned_by(3)), (vec![1, 3], vec![3]));
        assert_eq!(lineage.choose(9), None);
    }
}
