//! Declared boards: `period`, `rank`, `member`, a field for each column, and `data`.
//!
//! An export is restored period by period, in the order of its ranks. The rows of any other file are submitted in file
//! order to the open periods.

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::board::{
    self, Column, ColumnType, Direction, Mode, Number, Period, PeriodInfo, Rules, Submission, Ties,
};
use kvs::entities::Executor;
use kvs::internal::{LeagueHistory, Placement, Restored};
use kvs::{Board, BoardError, BoxStream, Kvs, Order, OrderedBytes};
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::types::board::{Score, parse};
use serde::Deserialize;
use serde_json::json;

use super::tiers::Tiers;
use super::{DataType, Export, Selection, league, scores};
use crate::counts::{Counts, OnRepeat, hash};
use crate::export::description::MARKER;
use crate::export::import::{Importer, Job};
use crate::export::input::Role;
use crate::export::ranking::RankingColumns;
use crate::export::row::{self, Row};
use crate::export::values::Values;

/// The fields that a column can't use as its name.
const RESERVED: [&str; 7] =
    ["period", "rank", "member", "member_base64", "data", "data_base64", MARKER];

pub(super) struct Boards;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Declaration {
    rules: Option<Rules>,
    /// Newest first. Empty if a single period was selected, which then goes into the open periods.
    periods: Vec<PeriodInfo>,
    /// The revision of each period, unless all are 0.
    revisions: Vec<u64>,
    /// The earlier rules of a league that was altered.
    league_history: LeagueHistory,
}

/// Returns the field for a column. No column has `:` in its name.
pub(super) fn field(column: &Column) -> String {
    match RESERVED.contains(&column.name.as_str()) {
        true => format!("score:{}", column.name),
        false => column.name.clone(),
    }
}

#[async_trait]
impl DataType for Boards {
    fn name(&self) -> &'static str {
        board::TYPE
    }

    fn options(&self) -> &'static [&'static str] {
        &["member", "score", "mode", "replace", "skip_invalid", "period", "tier"]
    }

    async fn export(&self, kvs: &Kvs, selection: &Selection) -> Result<Export> {
        let board: Board<OrderedBytes> = kvs.existing_board(&*selection.name);
        let values = Values::of(kvs, &selection.name).await?;
        let mut info =
            board.full_info().await?.ok_or_else(|| super::nothing_named(&selection.name))?;
        let (selected, periods) = match selection.period {
            Some(period) => {
                let period = board.period(period).top(0).await?.period;
                info.rules = info.rules_in(period.id);
                (vec![period], None)
            }
            None => (info.periods.clone(), Some(info.periods)),
        };
        let revisions =
            Some(info.revisions).filter(|all| periods.is_some() && all.iter().any(|it| *it > 0));
        let history = Some(info.league_history).filter(|it| periods.is_some() && !it.is_empty());
        let league = info.rules.league_kind();
        let fields: Vec<_> = info.rules.columns.iter().map(field).collect();
        let columns = ["rank", "member"].map(String::from).into_iter().chain(fields.clone());
        let has_periods = selected.len() > 1;
        let declaration = values.declaration(
            json!({ "rules": info.rules, "periods": periods, "revisions": revisions, "league_history": history }),
        );
        let open = periods.iter().flatten().find(|it| Some(it.id.kind()) == league);
        let tiers = stream::iter(open.map(|it| board.period(it.id).tiers()))
            .flatten()
            .map_ok(|(member, tier)| Entry::of_tier(member, tier));
        let entries = stream::iter(selected)
            .flat_map(move |period| entries_of(&board, period, league == Some(period.id.kind())))
            .chain(tiers);
        Ok(Export::new(
            declaration,
            columns,
            entries,
            move |Entry { period, rank, submission: entry, placement, tier }| {
                let row = Row::default()
                    .with_some("period", period.filter(|_| has_periods).map(|it| it.id))
                    .with_some("rank", period.map(|_| rank));
                let mut row = values
                    .with_member(row, "member", &entry.member)
                    .with_some(league::CURRENT_TIER, tier);
                for (field, number) in fields.iter().zip(entry.score) {
                    row = match number {
                        Number::Int(integer) => row.with(field, integer),
                        Number::Float(float) => row.with(field, float),
                    };
                }
                let row = placement.into_iter().fold(row, league::with_placement);
                Ok(match entry.data.filter(|it| !it.is_empty()) {
                    Some(data) => row.with_bytes("data", &data),
                    None => row,
                })
            },
        ))
    }

    async fn import(&self, job: &mut Job) -> Result<Counts> {
        let values = Values::for_import(job).await?;
        let entities = values.entities(job);
        let board: Board<OrderedBytes> = entities.existing_board(&*job.name);
        let Declaration { rules, periods, revisions, league_history } = job.declaration()?;
        if job.options.replace && periods.len() > 1 {
            return Err(job.input.refused("the option `replace` takes the export of one period"));
        }
        let rules = rules.filter(|_| !job.options.replace);
        let (is_restore, mode) = (rules.is_some(), job.options.mode.unwrap_or(Mode::Set));
        if is_restore && mode != Mode::Set {
            return Err(Failure::Usage(format!(
                "a board's export is restored as it is; for the mode {mode}, export one period with the option `bare`"
            )));
        }
        for period in &periods {
            let checked =
                job.horizon().check(period.starts_ms, "the board would skip the periods before it");
            checked.map_err(|problem| {
                job.input.refused(format!("the start of {} at {problem}", period.id))
            })?;
        }
        let (rules, period_names) = match rules {
            Some(rules) => (rules, String::new()),
            None => {
                let info = board.info().await?.ok_or_else(|| {
                    let name = &job.name;
                    job.input
                        .refused(format!("the board {name:?} is not declared; declare it first"))
                })?;
                (info.rules, names_of_open(&info.periods))
            }
        };
        let closings = rules.closings_feed(job.name.as_bytes());
        let is_denied = job.options.rights.as_ref().is_some_and(|it| !it.may_write(&closings));
        if is_restore && rules.has_closings() && is_denied {
            return Err(job.input.refused("no permissions to write the board's feed of closings"));
        }
        let tiers = match Tiers::of(job, &board, &values).await? {
            Some(tiers) if !tiers.has_scores(job, &rules) => return job.run(tiers).await,
            tiers => tiers,
        };
        let fields = score_fields(job, &rules)?;
        let [member] = job.input.columns([Role::MEMBER], &job.options)?;
        let data = job.input.optional("data");
        let (rank, open, dropped) = (0, Vec::new(), Vec::new());
        let period = job.options.period.or(periods.first().map(|it| it.id));
        let selected = period.map_or_else(|| board.clone(), |period| board.period(period));
        let entries = Entries {
            board,
            values,
            rules,
            revisions,
            league_history,
            periods,
            is_restore,
            mode,
            member,
            fields,
            data,
            rank,
            open,
            period_names,
            dropped,
            added: 0,
            is_over_limit: false,
        };
        if job.options.replace {
            if let Some(id) = period.filter(|_| job.options.period.is_none())
                && selected.top(0).await?.period.is_closed
            {
                let problem = format!(
                    "period {id} is closed; to correct it, name it with the option `period`"
                );
                return Err(job.input.refused(problem));
            }
            return job.replace(entries, selected.replacement(), |entry| entry.submission).await;
        }
        match tiers {
            Some(tiers) => job.run(tiers.before(entries)).await,
            None => job.run(entries).await,
        }
    }
}

fn names_of_open(periods: &[PeriodInfo]) -> String {
    let open = periods.iter().filter(|period| !period.is_closed);
    let mut names: Vec<_> = open.map(|period| period.id.to_string()).collect();
    names.sort_unstable();
    names.join(" and ")
}

fn entries_of(
    board: &Board<OrderedBytes>,
    period: PeriodInfo,
    has_cohorts: bool,
) -> BoxStream<'static, Entry, BoardError> {
    let entry = move |rank, submission, placement| Entry {
        period: Some(period),
        rank,
        submission,
        placement,
        tier: None,
    };
    let board = board.period(period.id);
    if !has_cohorts {
        return board
            .entries()
            .map_ok(move |it| {
                entry(it.rank, Submission::new(it.member, it.score).data(it.data), None)
            })
            .boxed();
    }
    let cohorts = board.cohorts().map_ok(move |board::Cohort { tier, number, entries, .. }| {
        stream::iter(entries).map(move |it| {
            let placement = Placement {
                tier,
                cohort: number,
                rank: it.rank,
                movement: period.is_closed.then_some(it.movement),
            };
            Ok(entry(
                it.global_rank.unwrap_or(0),
                Submission::new(it.member, it.score).data(it.data),
                Some(placement),
            ))
        })
    });
    cohorts.try_flatten().boxed()
}

/// Returns the file's field for each of the board's columns.
fn score_fields(job: &Job, rules: &Rules) -> Result<Vec<String>> {
    match (job.options.score.len(), rules.columns.len()) {
        // A leaderboard's export, or a file like it.
        (0, 1)
            if rules.columns.iter().all(|it| job.input.find(&field(it)).is_none())
                && job.input.find("score").is_some() =>
        {
            Ok(job.input.find("score").into_iter().collect())
        }
        (0, _) => rules.columns.iter().map(|it| job.input.require(&field(it), "score")).collect(),
        (given, count) if given == count => {
            job.options.score.iter().map(|name| job.input.require(name, "score")).collect()
        }
        (given, count) => Err(Failure::Usage(format!(
            "the option `score` names {given} columns, but the board has {count}"
        ))),
    }
}

#[derive(Clone)]
struct Entries {
    board: Board<OrderedBytes>,
    values: Values,
    rules: Rules,
    /// The periods in the export.
    periods: Vec<PeriodInfo>,
    revisions: Vec<u64>,
    league_history: LeagueHistory,
    is_restore: bool,
    mode: Mode,
    member: String,
    fields: Vec<String>,
    data: String,
    /// The rank of the previous row.
    rank: u64,
    /// The periods for rows that name none.
    open: Vec<PeriodInfo>,
    /// The periods that get submitted rows. A restore submits none.
    period_names: String,
    /// The periods that are older than the board keeps.
    dropped: Vec<Period>,
    /// The number of new members so far, and whether the board's size limit has dropped any.
    added: u64,
    is_over_limit: bool,
}

#[derive(Clone)]
struct Entry {
    period: Option<PeriodInfo>,
    rank: u64,
    submission: Submission<OrderedBytes, Score>,
    placement: Option<Placement>,
    /// The member's current tier, in a row that has nothing else.
    tier: Option<u32>,
}

impl Entry {
    fn of_tier(member: OrderedBytes, tier: u32) -> Self {
        Self {
            period: None,
            rank: 0,
            submission: Submission::new(member, Vec::new()),
            placement: None,
            tier: Some(tier),
        }
    }
}

#[async_trait]
impl Importer for Entries {
    type Item = Entry;

    const KEY: &'static str = "member";
    const ADVICE: &'static str = scores::ADVICE;

    /// A board has at most seven open periods.
    fn batch_max(&self) -> usize {
        board::UPDATES_MAX / 7
    }

    fn key(entry: &Entry) -> Option<u64> {
        Some(hash((
            entry.tier.is_some(),
            entry.period.map(|period| period.id.to_string()),
            &entry.submission.member.0,
        )))
    }

    fn on_repeat(&self) -> OnRepeat {
        scores::on_repeat(self.mode)
    }

    fn is_typed(&self, column: &str) -> bool {
        self.fields.iter().any(|field| field == column)
    }

    fn ranking(&self) -> Option<RankingColumns> {
        let columns = self.fields.iter().zip(&self.rules.columns);
        let high_first = columns.filter(|(_, column)| column.order == Direction::HighFirst);
        Some(RankingColumns {
            member: self.member.clone(),
            has_null_member: self.values.has_null_member(),
            scores: self.fields.clone(),
            high_first: high_first.map(|(field, _)| field.clone()).collect(),
        })
    }

    fn rank_order(&self) -> Option<Order> {
        match self.rules.ties {
            Ties::First => self.rules.league_rules().map(|_| Order::Ascending),
            Ties::Last => Some(Order::Descending),
            _ => None,
        }
    }

    fn parse(&mut self, mut row: Row) -> Result<Entry, String> {
        if self.is_restore
            && let Some(tier) = row.parse(league::CURRENT_TIER)?
        {
            return Ok(Entry::of_tier(self.values.member(&mut row, &self.member)?, tier));
        }
        let columns = self.fields.iter().zip(&self.rules.columns);
        let score = columns
            .map(|(field, column)| number(&mut row, field, column))
            .collect::<Result<_, _>>()?;
        let member = self.values.member(&mut row, &self.member)?;
        let submission = Submission { member, score, data: row.bytes(&self.data)? };
        let (mut period, mut placement) = (None, None);
        self.rank = self.rank.saturating_add(1);
        if self.is_restore {
            placement = league::take_placement(&mut row)?;
            self.rank = row.parse("rank")?.unwrap_or(self.rank);
            if let Some(id) = row.parse::<Period>("period")? {
                let found = self.periods.iter().find(|period| period.id == id);
                period = Some(*found.ok_or_else(|| format!("the export has no period {id}"))?);
            }
        }
        Ok(Entry { period, rank: self.rank, submission, placement, tier: None })
    }

    async fn begin(&mut self) -> Result {
        if !self.is_restore {
            return Ok(());
        }
        self.board.declare(&self.rules).await?;
        for period in self.periods.iter().rev() {
            let none = Vec::<Submission<_, _>>::new();
            if !self.board.restore(*period, 1, none).await? && period.members > 0 {
                self.dropped.push(period.id);
            }
        }
        for (period, revision) in self.periods.iter().zip(&self.revisions) {
            self.board.restore_entries(*period, *revision, Vec::new()).await?;
        }
        self.board.restore_history(self.league_history.clone()).await?;
        self.open = match self.periods.is_empty() {
            true => self.board.info().await?.map(|info| info.periods).unwrap_or_default(),
            false => self.periods.clone(),
        };
        self.open.retain(|period| !period.is_closed);
        Ok(())
    }

    fn can_batch(one: &Entry, next: &Entry) -> bool {
        let kind = |it: &Entry| (it.period, it.placement.is_some(), it.tier.is_some());
        kind(one) == kind(next)
            && (one.placement.is_some()
                || one.tier.is_some()
                || one.rank.checked_add(1) == Some(next.rank))
    }

    async fn write(&mut self, entries: &[Entry]) -> Result<u64> {
        let submissions: Vec<_> = entries.iter().map(|entry| entry.submission.clone()).collect();
        let Some(first) = entries.first().filter(|_| self.is_restore) else {
            let results = self.board.submit_all(self.mode, submissions).await?;
            let added = results.iter().filter(|result| result.rank_before.is_none()).count() as u64;
            self.added += added;
            if let Some(result) = results.first() {
                let others = result.other_periods.iter().map(|other| other.period);
                self.period_names = names_of_open(&Vec::from_iter(others.chain([result.period])));
            }
            self.is_over_limit |= results.iter().any(|result| result.rank.is_none())
                || self.rules.limit.is_some_and(|limit| self.added > limit);
            return Ok(added);
        };
        if first.tier.is_some() {
            let tiers = entries
                .iter()
                .filter_map(|it| Some((it.submission.member.clone(), it.tier?)))
                .collect();
            match self.open.iter().find(|it| Some(it.id.kind()) == self.rules.league_kind()) {
                Some(open) => self.board.restore_tiers_in(open.id, tiers).await?,
                None => self.board.restore_tiers(tiers).await?,
            }
            return Ok(entries.len() as u64);
        }
        for period in first.period.as_ref().map_or(&*self.open, std::slice::from_ref) {
            if first.placement.is_some() {
                let restored = entries
                    .iter()
                    .map(|it| Restored {
                        position: it.rank,
                        submission: it.submission.clone(),
                        placement: it.placement,
                    })
                    .collect();
                self.board.restore_entries(*period, 0, restored).await?;
            } else {
                self.board.restore(*period, first.rank, submissions.clone()).await?;
            }
        }
        // Counting the members would be a read, which could close a period that is only partly restored.
        Ok(entries.len() as u64)
    }

    async fn finish(&mut self) -> Result<Vec<String>> {
        let note = |period| {
            format!("the entries of {period} were left out: the board no longer keeps that period")
        };
        let limit = self.rules.limit.filter(|_| self.is_over_limit).map(super::over_limit);
        Ok(self.dropped.iter().map(note).chain(limit).collect())
    }

    fn is_repeatable(&self) -> bool {
        self.mode != Mode::Add
    }

    fn periods(&self) -> &str {
        &self.period_names
    }

    fn bind(&mut self, entities: &Executor, name: &str) {
        self.board = self.values.typed(entities).existing_board(name);
    }

    async fn length(&self) -> Result<u64> {
        let periods = self.board.info().await?.map(|info| info.periods).unwrap_or_default();
        Ok(periods.iter().map(|period| period.members).sum())
    }
}

/// Takes the number for a column, and checks that it fits.
fn number(row: &mut Row, field: &str, column: &Column) -> Result<Number, String> {
    match parse::number(&row.required(field)?).map_err(|problem| row::invalid(field, problem))? {
        Number::Float(float) if !float.is_finite() => Err(row::invalid(field, "it must be finite")),
        Number::Float(float) if column.kind == ColumnType::Int && float.fract() != 0.0 => {
            Err(row::invalid(
                field,
                format_args!(
                    "{float} is not an integer; fractions need a board whose column is f64"
                ),
            ))
        }
        number => Ok(number),
    }
}
