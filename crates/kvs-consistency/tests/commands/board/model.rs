//! Random submits against a model that sorts.

use std::collections::BTreeMap;

use kvs_consistency::Board;
use kvs_core::env::{Random, SeededRandom};
use kvs_sort::board::{Column, Cycle, Mode, Page, Period, RankStyle, Rules, Submission, Ties};

use super::{DAY, FRIDAY, Fixture, HOUR};

/// A high-first column, and a low-first one.
type Score = (i64, f64);

#[derive(Clone, Debug)]
struct Row {
    member: u64,
    score: Score,
    sequence: i64,
    data: Vec<u8>,
}

/// Returns a value that is lower for a better score.
fn badness((points, seconds): Score) -> Score {
    (-points, seconds)
}

/// One period, best first.
#[derive(Default)]
struct Model(Vec<Row>);

impl Model {
    fn position(&self, member: u64) -> Option<usize> {
        self.0.iter().position(|row| row.member == member)
    }

    fn rank(&self, member: u64, style: RankStyle) -> Option<u64> {
        let position = self.position(member)?;
        let shared = self.0.iter().position(|row| row.score == self.0[position].score)?;
        Some(1 + if style == RankStyle::Shared { shared } else { position } as u64)
    }

    /// Returns whether anything changed.
    fn submit(
        &mut self,
        rules: &Rules,
        mode: Mode,
        new: &Submission<u64, Score>,
        sequence: i64,
    ) -> bool {
        let Submission { member, score, data } = new.clone();
        let old = self.position(member).map(|at| self.0[at].clone());
        let score = match (&old, mode) {
            (Some(old), Mode::Add) => (old.score.0 + score.0, old.score.1 + score.1),
            (Some(old), Mode::Best) if badness(score) >= badness(old.score) => return false,
            _ => score,
        };
        let data = data.or(old.as_ref().map(|old| old.data.clone())).unwrap_or_default();
        let same = old.filter(|old| old.score == score);
        if same.as_ref().is_some_and(|old| old.data == data) {
            return false;
        }
        self.0.retain(|row| row.member != member);
        self.0.push(Row {
            member,
            score,
            sequence: same.map_or(sequence, |old| old.sequence),
            data,
        });
        let tie = |row: &Row| match rules.ties {
            Ties::First => row.sequence,
            Ties::Last => -row.sequence,
            Ties::Name => row.member as i64,
        };
        let key = |row: &Row| (badness(row.score), tie(row));
        self.0.sort_by(|one, other| key(one).partial_cmp(&key(other)).unwrap());
        self.0.truncate(rules.limit.map_or(usize::MAX, |limit| limit as usize));
        self.position(member).is_some()
    }

    fn assert_page<'a>(
        &self,
        page: Page<u64, Score>,
        style: RankStyle,
        rows: impl Iterator<Item = &'a Row>,
    ) {
        let expected: Vec<_> = rows
            .map(|row| {
                (self.rank(row.member, style).unwrap(), row.member, row.score, row.data.clone())
            })
            .collect();
        let found = page.entries.into_iter().map(|it| (it.rank, it.member, it.score, it.data));
        assert_eq!(found.collect::<Vec<_>>(), expected);
        assert_eq!(page.period.members, self.0.len() as u64);
    }

    async fn assert_reads(
        &self,
        board: &Board<u64, Score>,
        style: RankStyle,
        random: &SeededRandom,
    ) {
        let below = |n: u64| random.next_u64() % n;
        let (rows, skip, n) = (&self.0, below(6) as usize, below(8) as usize);
        self.assert_page(board.top(100).await.unwrap(), style, rows.iter());
        let page = board.page(skip as u64 + 1, n).await.unwrap();
        self.assert_page(page, style, rows.iter().skip(skip).take(n));

        let member = below(MEMBERS);
        let (plain, filled) = self.position(member).map_or((0..0, 0..0), |at| {
            let start = at.saturating_sub(n).min(rows.len().saturating_sub(2 * n + 1));
            let end = |end: usize| end.min(rows.len());
            (at.saturating_sub(n)..end(at + n + 1), start..end(start + 2 * n + 1))
        });
        self.assert_page(board.around(&member, n).await.unwrap(), style, rows[plain].iter());
        self.assert_page(
            board.around_filled(&member, n).await.unwrap(),
            style,
            rows[filled].iter(),
        );

        let friends: Vec<_> = (0..8).map(|_| below(MEMBERS)).collect();
        let list = Self(rows.iter().filter(|row| friends.contains(&row.member)).cloned().collect());
        let page = board.among(&friends).await.unwrap();
        assert!(page.entries.iter().all(|it| Some(it.list_rank) == list.rank(it.member, style)));
        self.assert_page(page, style, list.0.iter());

        let points = below(6) as i64 - 3..below(6) as i64 - 1;
        let inside = || rows.iter().filter(|row| points.contains(&row.score.0));
        assert_eq!(board.count(points.clone()).await.unwrap(), inside().count() as u64);
        let page = board.range(points.clone(), skip as u64, n).await.unwrap();
        self.assert_page(page, style, inside().skip(skip).take(n));
        let at_least = rows.iter().filter(|row| badness(row.score) <= badness((1, 0.5)));
        assert_eq!(board.count((1_i64, 0.5_f64)..).await.unwrap(), at_least.count() as u64);

        let percent = below(101);
        let cutoff = (rows.len() as u64 * percent).div_ceil(100);
        let best = rows.iter().filter(|row| self.rank(row.member, style) <= Some(cutoff));
        self.assert_page(board.top_percent(percent as f64, 0, 100).await.unwrap(), style, best);
    }
}

const MEMBERS: u64 = 20;

/// Returns the number of the local day in Berlin, for a time near [`FRIDAY`].
fn day_in_berlin(now_ms: u64) -> u64 {
    let offset = if now_ms < FRIDAY + 2 * DAY + HOUR { HOUR } else { 2 * HOUR };
    (now_ms + offset) / DAY
}

async fn run(seed: u64, ties: Ties, limit: Option<u64>) {
    let (f, random) = (Fixture::new(), SeededRandom::new(seed));
    let below = |n: u64| random.next_u64() % n;
    let mut rules = Rules::new([Column::int("points"), Column::float("seconds").low_first()])
        .ties(ties)
        .periods([Cycle::Daily, Cycle::AllTime])
        .zone("Europe/Berlin")
        .keep(1);
    rules.limit = limit;
    let board = f.kvs.board::<u64, Score>("b", &rules).await.unwrap();

    let (mut days, mut all_time) = (BTreeMap::<u64, Model>::new(), Model::default());
    let (mut today, mut sequence) = (day_in_berlin(FRIDAY), 0);
    for step in 0..120 {
        // Time advances by an hour per step, and the clock is up to five hours ahead.
        let now_ms = FRIDAY + (step + below(6)) * HOUR - below(2);
        f.set_clock(now_ms);
        today = today.max(day_in_berlin(now_ms));
        let style = [RankStyle::Position, RankStyle::Shared][below(2) as usize];
        let board = board.ranks(style);
        let mut open = [days.entry(today).or_default(), &mut all_time];

        let mode = [Mode::Set, Mode::Add, Mode::Best][below(3) as usize];
        let submission = |_| Submission {
            member: below(MEMBERS),
            score: (below(5) as i64 - 2, below(3) as f64 / 2.0 - 0.5),
            data: (below(3) == 0).then(|| vec![7; below(3) as usize]),
        };
        let submissions: Vec<_> = (0..=below(6)).map(submission).collect();
        let replies = board.submit_all(mode, submissions.clone()).await.unwrap();
        assert_eq!(replies.len(), submissions.len());
        for (submission, reply) in submissions.iter().zip(&replies) {
            sequence += 1;
            for (model, reply) in open.iter_mut().zip([reply, &reply.other_periods[0]]) {
                let member = submission.member;
                assert_eq!(reply.rank_before, model.rank(member, style));
                assert_eq!(reply.is_changed, model.submit(&rules, mode, submission, sequence));
                assert_eq!(reply.rank, model.rank(member, style));
                assert_eq!(reply.score, model.position(member).map(|at| model.0[at].score));
                assert_eq!(reply.period.members, model.0.len() as u64);
            }
        }
        if below(4) == 0 {
            let member = below(MEMBERS);
            let existed = open.iter().any(|model| model.position(member).is_some());
            assert_eq!(board.remove(&member).await.unwrap(), existed);
            open.iter_mut().for_each(|model| model.0.retain(|row| row.member != member));
        }
        if below(40) == 0 {
            assert_eq!(board.clear().await.unwrap(), open[0].0.len() as u64);
            open.iter_mut().for_each(|model| model.0.clear());
        }
        if below(10) == 0 {
            f.walk().await;
        }

        let (period, model) = match below(3) {
            0 => (Period::ALL_TIME, &all_time),
            1 => (Period::DAY, &days[&today]),
            _ => (Period::DAY.ago(1), &*days.entry(today - 1).or_default()),
        };
        model.assert_reads(&board.period(period), style, &random).await;
    }

    f.walk().await;
    let closed: Vec<_> =
        f.closings().await.iter().map(|it| (day_in_berlin(it.starts_ms), it.members)).collect();
    let expected = (day_in_berlin(FRIDAY)..today).map(|day| (day, days[&day].0.len() as u64));
    assert_eq!(closed, expected.collect::<Vec<_>>());
}

#[tokio::test]
async fn every_reply_equals_that_of_a_sort() {
    for (seed, ties) in (0..).zip([Ties::First, Ties::Last, Ties::Name]) {
        run(seed, ties, None).await;
        run(seed + 100, ties, Some(6)).await;
    }
}
