//! The fields that the export of a [board](super::board) adds for a league. No column of a score has `:` in its name.
//!
//! A period with cohorts is exported cohort by cohort. Then each member whose tier doesn't follow from those periods has a row with it.

use kvs::internal::Placement;

use crate::export::row::{self, Row};

const TIER: &str = "league:tier";
const COHORT: &str = "league:cohort";
const RANK: &str = "league:rank";
const MOVEMENT: &str = "league:movement";
pub(super) const CURRENT_TIER: &str = "league:current_tier";

pub(super) fn with_placement(
    row: Row,
    Placement { tier, cohort, rank, movement }: Placement,
) -> Row {
    row.with(TIER, tier)
        .with(COHORT, cohort)
        .with(RANK, rank)
        .with_some(MOVEMENT, movement.map(|it| it.to_string()))
}

pub(super) fn take_placement(row: &mut Row) -> Result<Option<Placement>, String> {
    let Some(tier) = row.parse(TIER)? else { return Ok(None) };
    Ok(Some(Placement {
        tier,
        cohort: row.parse(COHORT)?.ok_or_else(|| row::missing(COHORT))?,
        rank: row.parse(RANK)?.ok_or_else(|| row::missing(RANK))?,
        movement: row
            .text(MOVEMENT)
            .map(|it| it.parse())
            .transpose()
            .map_err(|error| row::invalid(MOVEMENT, error))?,
    }))
}
