//! The automatic quorum, which follows the number of members.
//!
//! The quorum changes in the same layout version as the members, so the data moves once. A join raises it, and a
//! decommission lowers it. The removal of a lost node doesn't, because a failure must not weaken later writes.
//!
//! A new ring is *forming* until it has W members, and serves no data. Its first node may be a member of an older ring
//! that has lost its disk, and would otherwise report that ring's keys as missing.

use std::fmt;
use std::str::FromStr;

use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};

use super::{Change, Layout, Quorum, QuorumError};
use crate::identity::NodeId;

/// Why a forming ring refuses requests.
pub(crate) const FORMING: &str = "this new cluster serves no data until enough nodes for its write quorum have joined; \
    start them with --join, or, if this node belongs to another cluster, restart it on an empty directory with --join";

/// The quorum that an operator asks for. Written as `auto` or `N,W,R`.
///
/// ```
/// use kvs_rng::layout::{Quorum, QuorumSetting};
///
/// assert_eq!("auto".parse(), Ok(QuorumSetting::Automatic));
/// assert_eq!("3,2,2".parse(), Ok(QuorumSetting::Fixed(Quorum::for_members(3))));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumSetting {
    /// The quorum [follows the members](Quorum::for_members).
    Automatic,
    /// The quorum stays as it is when nodes join or leave.
    Fixed(Quorum),
}

impl fmt::Display for QuorumSetting {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Automatic => to.write_str("auto"),
            Self::Fixed(quorum) => quorum.fmt(to),
        }
    }
}

impl FromStr for QuorumSetting {
    type Err = QuorumError;

    fn from_str(text: &str) -> Result<Self, QuorumError> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::Automatic);
        }
        text.parse().map(Self::Fixed)
    }
}

impl From<QuorumSetting> for Change {
    fn from(setting: QuorumSetting) -> Self {
        match setting {
            QuorumSetting::Automatic => Self::AutomaticQuorum,
            QuorumSetting::Fixed(quorum) => Self::SetQuorum(quorum),
        }
    }
}

/// How a ring's quorum is chosen. It is stored, so append new variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum QuorumRule {
    Fixed,
    Automatic,
    /// A release before 0.2.0 stored `1,1,1`, which was also its default. The quorum is fixed until the members'
    /// settings have [decided](Change::DecideQuorum).
    Undecided,
}

impl QuorumRule {
    pub(crate) fn of(is_automatic: bool) -> Self {
        if is_automatic { Self::Automatic } else { Self::Fixed }
    }
}

impl Layout {
    /// Returns whether the quorum is automatic or fixed.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// let layout = node.layout().ok_or("no layout")?;
    /// assert_eq!(layout.quorum_setting(), kvs_rng::layout::QuorumSetting::Automatic);
    /// assert!(!layout.is_forming());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn quorum_setting(&self) -> QuorumSetting {
        match self.quorum_rule {
            QuorumRule::Automatic => QuorumSetting::Automatic,
            QuorumRule::Fixed | QuorumRule::Undecided => QuorumSetting::Fixed(self.quorum),
        }
    }

    pub(crate) fn quorum_rule(&self) -> QuorumRule {
        self.quorum_rule
    }

    /// Returns whether the ring has never had W members. It then has no data, and serves none.
    /// [`quorum_setting`](Self::quorum_setting) has an example.
    pub fn is_forming(&self) -> bool {
        self.is_forming
    }

    /// Refuses a request for data while the ring is forming.
    pub(crate) fn check_formed(&self) -> Result<(), DbaError> {
        if !self.is_forming {
            return Ok(());
        }
        let (reason, outcome) = (FORMING.to_owned(), Outcome::NotApplied);
        Err(DbaError::Ring { operation: "access", reason, outcome, is_retryable: true })
    }

    /// Turns a [first layout](Self::found) into that of a node that bootstraps a cluster.
    pub(crate) fn bootstrapped(self, quorum_rule: QuorumRule) -> Self {
        Self { quorum_rule, is_forming: self.quorum.w > 1, ..self }
    }

    /// Returns the quorum and its rule after `change`.
    pub(crate) fn quorum_after(&self, change: &Change) -> (Quorum, QuorumRule) {
        let (n, is_automatic) = (self.quorum.n, self.quorum_rule == QuorumRule::Automatic);
        let members = match change {
            Change::SetQuorum(quorum) => return (*quorum, QuorumRule::Fixed),
            Change::DecideQuorum { is_automatic: false, .. } => {
                return (self.quorum, QuorumRule::Fixed);
            }
            Change::AutomaticQuorum | Change::DecideQuorum { .. } => self.staying(None),
            Change::Join(_) if is_automatic => (self.staying(None) + 1).max(n.into()),
            Change::Leave(node) if is_automatic => self.staying(Some(*node)),
            Change::Remove { node, .. } if is_automatic => {
                // A join that has not finished has not raised the quorum yet.
                let reached = self.moving.as_ref().map_or(n, |moving| moving.quorum.n.min(n));
                self.staying(Some(*node)).max(reached.into())
            }
            _ => return (self.quorum, self.quorum_rule),
        };
        (Quorum::for_members(members), QuorumRule::Automatic)
    }

    /// Counts the members that aren't leaving, apart from `except`.
    pub(crate) fn staying(&self, except: Option<NodeId>) -> usize {
        let goes = |node: NodeId| Some(node) == except || self.leaving().any(|it| it == node);
        self.members.keys().filter(|node| !goes(**node)).count()
    }
}
