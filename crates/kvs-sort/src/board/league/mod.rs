//! Leagues: cohorts, tiers, promotion and relegation.
//!
//! A member's first submit in a period takes the next [`Seat`] of its tier, and consecutive seats form a cohort. A seat's row holds
//! the entry's sort key, so a cohort's table is one scan and a sort.
//!
//! Closing a period writes nothing for its members. A member's *tier row* names the last period that it played. Its next first
//! submit looks up its move there. A cohort's moves are stored when they are first used, or before a correction or an erasure changes
//! the cohort, so they are always those of the closing. Before a period is deleted, its unused moves are applied to the tier rows.
//!
//! Inactive members fall in the same way: a lookup counts the periods since the member last played. The rules may change from one
//! period to the next, so the header keeps their [history](LeagueHistory).

mod cohorts;
mod history;
mod read;
mod reply;
mod reseat;
mod restore;
mod rules;
mod tiers;

pub(super) use cohorts::{Cohorts, NoLeague};
pub use history::LeagueHistory;
pub use read::LeagueQuery;
pub use reply::{Cohort, CohortEntry, CohortView, Results};
pub use reseat::Reseating;
pub use restore::Placement;
pub use rules::{League, LeagueOptions};
pub(super) use rules::{LeagueRules, Seat};
