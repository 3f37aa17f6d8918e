//! The results of a check.

use std::fmt;

/// Whether a history is linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The history is linearizable.
    Holds {
        /// One valid order, as indexes into the history. Operations with an unknown outcome that are absent from it
        /// need not have taken effect.
        order: Vec<usize>,
    },
    /// The history is not linearizable: every order was ruled out.
    Violated(Stuck),
    /// The search gave up at one of its [limits](crate::Limits).
    Undecided {
        /// The number of model steps tried.
        steps: u64,
        /// The longest valid order found.
        best: Stuck,
    },
}

/// The point at which the search got stuck.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stuck {
    /// The longest valid order found, as indexes into the history.
    pub placed: Vec<usize>,
    /// The candidates for the next position, none of which fits.
    pub next: Vec<usize>,
    /// A readable form of the entity's state after `placed`.
    pub state: String,
}

impl Verdict {
    /// Returns whether the history was proved linearizable.
    #[must_use]
    pub fn holds(&self) -> bool {
        matches!(self, Self::Holds { .. })
    }

    /// Returns whether the history was proved not linearizable.
    #[must_use]
    pub fn is_violated(&self) -> bool {
        matches!(self, Self::Violated(_))
    }
}

/// The verdict on one entity of a recorded history. Its `Display` explains it.
#[derive(Clone, Debug)]
pub struct Report {
    /// The entity's name.
    pub entity: String,
    /// The number of operations on the entity.
    pub operations: usize,
    /// The verdict.
    pub verdict: Verdict,
    /// The end of the longest valid order and the operations that can't follow, one per line.
    pub(crate) lines: Vec<String>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { entity, operations, verdict, lines } = self;
        match verdict {
            Verdict::Holds { .. } => {
                return write!(f, "{entity}: {operations} operations, linearizable");
            }
            Verdict::Violated(stuck) => {
                let placed = stuck.placed.len();
                write!(f, "{entity}: not linearizable. The best order ends after {placed} of ")?;
            }
            Verdict::Undecided { steps, best } => {
                let placed = best.placed.len();
                write!(
                    f,
                    "{entity}: undecided after {steps} steps. The best order has {placed} of "
                )?;
            }
        }
        write!(f, "{operations} operations:")?;
        lines.iter().try_for_each(|line| write!(f, "\n  {line}"))
    }
}
