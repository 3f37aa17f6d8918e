//! The import option `tier`, which sets the tiers of a league's members, with or without scores.

use async_trait::async_trait;
use kvs::board::{self, ENTRIES_MAX, Rules};
use kvs::entities::Executor;
use kvs::{Board, OrderedBytes, Outcome};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::message::one_line;
use kvs_frontend::types::board::league::open_rules;

use super::board::field;
use crate::counts::{OnRepeat, hash};
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::ranking::RankingColumns;
use crate::export::row::{self, Row};
use crate::export::values::Values;

type MemberTier = (OrderedBytes, u32);

/// Sets the tier of each row's member.
#[derive(Clone)]
pub(super) struct Tiers {
    board: Board<OrderedBytes>,
    values: Values,
    member: String,
    tier: String,
    /// The highest tier of the open period.
    highest: u32,
    has_other_columns: bool,
}

impl Tiers {
    /// Returns `None` unless the job has the option `tier`.
    pub(super) async fn of(
        job: &Job,
        board: &Board<OrderedBytes>,
        values: &Values,
    ) -> Result<Option<Self>> {
        let Some(tier) = &job.options.tier else { return Ok(None) };
        if job.input.description.as_ref().is_some_and(|it| it.kind == board::TYPE) {
            return Err(Failure::Usage(
                "a board's export is restored as it is; for the option `tier`, export one period with the option `bare`".to_owned(),
            ));
        }
        let rules = board.info().await?.map(|info| open_rules(&info).unwrap_or(info.rules));
        let league = rules.and_then(|it| it.league_rules()).ok_or_else(|| {
            job.input.refused(format!("the board {:?} has no league, and so no tiers", job.name))
        })?;
        let [member] = job.input.columns([Role::MEMBER], &job.options)?;
        let (tier, highest) = (job.input.require(tier, "tier")?, league.tiers);
        let has_other_columns = !job.input.has_only(&[&member, &tier]);
        Ok(Some(Self {
            board: board.clone(),
            values: values.clone(),
            member,
            tier,
            highest,
            has_other_columns,
        }))
    }

    /// Returns whether the file has any column of a score, or the options expect one.
    pub(super) fn has_scores(&self, job: &Job, rules: &Rules) -> bool {
        let mut names = rules.columns.iter().map(field).chain(["score".to_owned()]);
        !job.options.score.is_empty()
            || job.options.mode.is_some()
            || names.any(|name| job.input.find(&name).is_some_and(|found| found != self.tier))
    }

    /// Returns an importer that also writes the scores.
    pub(super) fn before<I>(self, scores: I) -> TiersAndScores<I> {
        TiersAndScores { tiers: self, scores }
    }
}

#[async_trait]
impl Importer for Tiers {
    type Item = MemberTier;

    const KEY: &'static str = "member";

    fn batch_max(&self) -> usize {
        ENTRIES_MAX
    }

    fn key((member, _): &MemberTier) -> Option<u64> {
        Some(hash(&member.0))
    }

    fn ranking(&self) -> Option<RankingColumns> {
        let has_null_member = self.values.has_null_member();
        Some(RankingColumns {
            member: self.member.clone(),
            has_null_member,
            scores: Vec::new(),
            high_first: Vec::new(),
        })
    }

    fn parse(&mut self, mut row: Row) -> Result<MemberTier, String> {
        let (text, highest) = (row.required(&self.tier)?, self.highest);
        // Data frames often write integers as `3.0`.
        let number = text.trim().parse::<f64>().ok();
        let tier =
            (1..=highest).find(|tier| number == Some(f64::from(*tier))).ok_or_else(|| {
                let problem =
                    format!("the open period has no tier \"{text:.40}\"; use 1 to {highest}");
                row::invalid(&self.tier, problem)
            })?;
        Ok((self.values.member(&mut row, &self.member)?, tier))
    }

    async fn write(&mut self, tiers: &[MemberTier]) -> Result<u64> {
        Ok(self.board.set_tiers(tiers.to_vec()).await?.len() as u64)
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        let note =
            "only tiers were set; to submit scores too, name their column with the option `score`";
        Ok(Vec::from_iter(self.has_other_columns.then(|| note.to_owned())))
    }
}

/// Sets the tiers of each batch before its scores, so that new members leave no empty seats in their old tiers.
#[derive(Clone)]
pub(super) struct TiersAndScores<I> {
    tiers: Tiers,
    scores: I,
}

#[async_trait]
impl<I: Importer<Item: Clone>> Importer for TiersAndScores<I> {
    type Item = (MemberTier, I::Item);

    const KEY: &'static str = I::KEY;
    const ADVICE: &'static str = I::ADVICE;

    fn batch_max(&self) -> usize {
        self.tiers.batch_max().min(self.scores.batch_max())
    }

    fn key((_, score): &Self::Item) -> Option<u64> {
        I::key(score)
    }

    fn on_repeat(&self) -> OnRepeat {
        self.scores.on_repeat()
    }

    fn is_typed(&self, column: &str) -> bool {
        self.scores.is_typed(column)
    }

    fn ranking(&self) -> Option<RankingColumns> {
        self.scores.ranking()
    }

    fn parse(&mut self, row: Row) -> Result<Self::Item, String> {
        Ok((self.tiers.parse(row.clone())?, self.scores.parse(row)?))
    }

    async fn begin(&mut self) -> Result {
        self.scores.begin().await
    }

    async fn write(&mut self, items: &[Self::Item]) -> Result<u64> {
        let (tiers, scores): (Vec<_>, Vec<_>) = items.iter().cloned().unzip();
        self.tiers.write(&tiers).await?;
        // Otherwise both are in the transaction that stores the receipt.
        let keeps_tiers = self.is_repeatable();
        self.scores.write(&scores).await.map_err(|failure| {
            if !keeps_tiers || failure.outcome() != Outcome::NotApplied || failure.is_retryable() {
                return failure;
            }
            let problem = one_line(&failure);
            Failure::Refused(format!(
                "{problem} (but this row's tier is set, and possibly later ones)"
            ))
        })
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        self.scores.finish().await
    }

    fn is_repeatable(&self) -> bool {
        self.scores.is_repeatable()
    }

    fn periods(&self) -> &str {
        self.scores.periods()
    }

    fn bind(&mut self, entities: &Executor, name: &str) {
        self.tiers.board = self.tiers.values.typed(entities).existing_board(name);
        self.scores.bind(entities, name);
    }

    async fn length(&self) -> Result<u64> {
        self.scores.length().await
    }
}
