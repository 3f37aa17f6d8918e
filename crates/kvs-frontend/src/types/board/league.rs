//! The replies of a league.

use kvs::board;
use serde::Serialize;
use serde_json::Value;

#[cfg(feature = "server")]
use super::keywords::BoardMovement;
#[cfg(feature = "server")]
use super::parse::JsonData;
use super::reply::{self, BoardPeriod};
use crate::types::reply::{Content, ScoreColumn};

/// An entry of a cohort.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct CohortEntry {
    /// The position in the cohort.
    pub rank: u32,
    #[cfg_attr(feature = "server", schema(value_type = Value))]
    pub member: Content,
    pub score: Vec<ScoreColumn>,
    #[cfg_attr(feature = "server", schema(value_type = Option<JsonData>, required))]
    pub data: Option<Content>,
    #[cfg_attr(feature = "server", schema(value_type = BoardMovement))]
    pub movement: String,
    /// The position among all members. Only a page of results has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(nullable = false))]
    pub global_rank: Option<u64>,
}

/// One member's view of a league. Without a seat, it has no cohort, rank and entries.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct CohortView {
    pub period: BoardPeriod,
    pub columns: Vec<String>,
    pub tier: u32,
    #[cfg_attr(feature = "server", schema(required))]
    pub cohort: Option<u64>,
    #[cfg_attr(feature = "server", schema(required))]
    pub rank: Option<u32>,
    #[cfg_attr(feature = "server", schema(value_type = BoardMovement))]
    pub movement: String,
    pub entries: Vec<CohortEntry>,
}

/// The table of a cohort.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct Cohort {
    pub tier: u32,
    pub cohort: u64,
    pub entries: Vec<CohortEntry>,
}

/// A page of a period's cohorts.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct LeagueResults {
    pub period: BoardPeriod,
    pub columns: Vec<String>,
    /// The cursor of the next page.
    #[cfg_attr(feature = "server", schema(required))]
    pub next: Option<u64>,
    pub cohorts: Vec<Cohort>,
}

/// The result of setting a member's tier.
#[derive(Serialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
pub struct TierSet {
    pub tier_before: u32,
}

/// Returns the rules of a league's open period, if an alteration takes effect only with the next one.
pub fn open_rules(info: &board::BoardInfo) -> Option<board::Rules> {
    let open = info.periods.iter().filter(|period| !period.is_closed);
    open.map(|period| info.rules_in(period.id)).find(|rules| *rules != info.rules)
}

/// Describes a member's view. With `quoted`, members and scores are strings.
pub fn view(view: board::CohortView<Value>, quoted: bool) -> CohortView {
    let (cohort, entries) = view.cohort.map(|it| (it.number, cohort(it, quoted).entries)).unzip();
    CohortView {
        period: reply::revised(&view.period, view.revision),
        columns: view.columns,
        tier: view.tier,
        cohort,
        rank: view.rank,
        movement: view.movement.to_string(),
        entries: entries.unwrap_or_default(),
    }
}

/// Describes a page of results.
pub fn results(page: board::Results<Value>, quoted: bool) -> LeagueResults {
    let cohorts = page.cohorts.into_iter().map(|it| cohort(it, quoted)).collect();
    LeagueResults {
        period: reply::revised(&page.period, page.revision),
        columns: page.columns,
        next: page.next,
        cohorts,
    }
}

fn cohort(cohort: board::Cohort<Value>, quoted: bool) -> Cohort {
    let entries = cohort.entries.into_iter().map(|it| CohortEntry {
        rank: it.rank,
        member: reply::member(it.member, quoted),
        score: reply::score(it.score, quoted),
        data: reply::data(it.data),
        movement: it.movement.to_string(),
        global_rank: it.global_rank,
    });
    Cohort { tier: cohort.tier, cohort: cohort.number, entries: entries.collect() }
}
