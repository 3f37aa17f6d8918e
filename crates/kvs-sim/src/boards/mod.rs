//! The leaderboard workload, on an undeclared leaderboard and on a board with months and seasons.
//!
//! Every submit has an idempotency key, and any client may retry it through any node. A month ends while the faults are
//! injected, at a [clock change](crate::clock). [`kvs_check::board`] explains the scores and checks the histories.

mod client;
mod read;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kvs_check::board::{History, Period};
use kvs_sort::board::{self, Cycle};
use parking_lot::Mutex;

pub(crate) use client::{BoardClient, keeps_ids};

/// The number of members. Few, so that scores tie and every submit changes ranks.
const MEMBERS: usize = 8;

/// One of the two boards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Kind {
    /// A leaderboard without a declaration.
    Plain,
    /// A declared board with periods.
    Declared,
}

impl Kind {
    /// Returns the board's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "board/cup",
            Self::Declared => "board/league",
        }
    }
}

/// The histories of the boards. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Boards(Arc<Mutex<Recorded>>);

#[derive(Debug, Default)]
struct Recorded {
    histories: BTreeMap<Kind, History>,
    /// The errors of the final reads that never succeeded.
    unreadable: Vec<String>,
    /// The periods that were open before their time.
    early: BTreeSet<String>,
}

impl Boards {
    /// Returns the history of each board that was used.
    pub fn histories(&self) -> BTreeMap<Kind, History> {
        self.0.lock().histories.clone()
    }

    /// Returns the errors of the final reads that never succeeded.
    pub(crate) fn unreadable(&self) -> Vec<String> {
        self.0.lock().unreadable.clone()
    }

    /// Returns the periods that were open before a majority of the clocks had reached their start.
    pub(crate) fn early(&self) -> BTreeSet<String> {
        self.0.lock().early.clone()
    }

    fn with_history<T>(&self, kind: Kind, access: impl FnOnce(&mut History) -> T) -> T {
        access(self.0.lock().histories.entry(kind).or_default())
    }
}

/// Converts a period for the checker. The digits of names like `month:2023-10` and `season:3` grow with time.
fn period_of(period: board::Period) -> Period {
    let digits: String = period.to_string().chars().filter(char::is_ascii_digit).collect();
    let number = digits.parse().unwrap_or(0);
    match period.cycle() {
        Cycle::AllTime => Period::ALL_TIME,
        Cycle::Season => Period { kind: "season", number },
        _ => Period { kind: "month", number },
    }
}
