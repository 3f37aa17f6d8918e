//! The replies to queries on a league.

use kvs_core::Result;
use kvs_core::codec::ordered::OrderedBytes;
use serde::{Deserialize, Serialize};

use crate::board::reply::typed;
use crate::board::{Movement, Number, PeriodInfo, Score};

/// A member's entry in its cohort.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CohortEntry<M = String, S = Vec<Number>> {
    /// The position in the cohort; 1 is the best.
    pub rank: u32,
    /// The position among all members of the period. Only [`Results`] have it.
    pub global_rank: Option<u64>,
    /// Where this place would lead, or has led once the period is closed.
    pub movement: Movement,
    /// The member.
    pub member: M,
    /// The columns.
    pub score: S,
    /// The entry's data; empty if it has none.
    pub data: Vec<u8>,
}

/// The table of a cohort.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cohort<M = String, S = Vec<Number>> {
    /// The tier; 1 is the lowest.
    pub tier: u32,
    /// The cohort's number within its tier and period, from 1.
    pub number: u64,
    /// The entries, best first.
    pub entries: Vec<CohortEntry<M, S>>,
}

/// One member's view of a period.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CohortView<M = String, S = Vec<Number>> {
    /// The period.
    pub period: PeriodInfo,
    /// Its [revision](crate::board::Page::revision).
    pub revision: u64,
    /// The names of the columns.
    pub columns: Vec<String>,
    /// The member's tier in the period. For a member without a seat, it is the current one.
    pub tier: u32,
    /// The member's position in its cohort, if it has a seat.
    pub rank: Option<u32>,
    /// Where that place leads.
    pub movement: Movement,
    /// The member's cohort, if it has a seat.
    pub cohort: Option<Cohort<M, S>>,
}

/// A page of a period's cohorts, by tier and number.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Results<M = String, S = Vec<Number>> {
    /// The period.
    pub period: PeriodInfo,
    /// Its [revision](crate::board::Page::revision).
    pub revision: u64,
    /// The names of the columns.
    pub columns: Vec<String>,
    /// Complete cohorts.
    pub cohorts: Vec<Cohort<M, S>>,
    /// The cursor of the next page. It stays valid as long as the period is readable.
    pub next: Option<u64>,
}

impl Cohort<OrderedBytes> {
    fn decode_with<M, S: Score>(
        self,
        decode: impl Fn(&OrderedBytes) -> Result<M>,
    ) -> Result<Cohort<M, S>> {
        let entries = self.entries.into_iter().map(|entry| {
            let CohortEntry { rank, global_rank, movement, member, score, data } = entry;
            let (member, score) = (decode(&member)?, typed(&score)?);
            Ok(CohortEntry { rank, global_rank, movement, member, score, data })
        });
        Ok(Cohort {
            tier: self.tier,
            number: self.number,
            entries: entries.collect::<Result<_>>()?,
        })
    }
}

impl CohortView<OrderedBytes> {
    /// Like [`Page::decode_with`](crate::board::Page::decode_with).
    pub fn decode_with<M, S: Score>(
        self,
        decode: impl Fn(&OrderedBytes) -> Result<M>,
    ) -> Result<CohortView<M, S>> {
        let Self { period, revision, columns, tier, rank, movement, cohort } = self;
        let cohort = cohort.map(|it| it.decode_with(decode)).transpose()?;
        Ok(CohortView { period, revision, columns, tier, rank, movement, cohort })
    }
}

impl Results<OrderedBytes> {
    /// Like [`Page::decode_with`](crate::board::Page::decode_with).
    pub fn decode_with<M, S: Score>(
        self,
        decode: impl Fn(&OrderedBytes) -> Result<M>,
    ) -> Result<Results<M, S>> {
        let Self { period, revision, columns, cohorts, next } = self;
        let cohorts =
            cohorts.into_iter().map(|it| it.decode_with(&decode)).collect::<Result<_>>()?;
        Ok(Results { period, revision, columns, cohorts, next })
    }
}
