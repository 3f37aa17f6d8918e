//! The schemas of the keywords in the requests and replies of boards.

use utoipa::ToSchema;

/// The type of a board's column.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum BoardColumnType {
    I64,
    F64,
}

/// Which end of a column ranks first.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum BoardOrder {
    High,
    Low,
}

/// The order of equal scores: by which was reached first or last, or by member name.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum BoardTies {
    First,
    Last,
    Name,
}

/// A kind of period.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum BoardCycle {
    All,
    Day,
    Week,
    Month,
    Season,
    Hour,
    Year,
}

/// Where a place in a cohort leads.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum BoardMovement {
    Stay,
    Up,
    Down,
}

/// Whether a submit replaces the score, adds to it, or keeps the better one.
#[derive(ToSchema)]
#[schema(rename_all = "lowercase")]
pub enum SubmitMode {
    Set,
    Add,
    Best,
}
