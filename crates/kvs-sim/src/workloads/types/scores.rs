//! The model of the three types that rank members by score.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_collections::zset::ZRange;
use kvs_consistency::Failure;
use kvs_core::{DbaError, Order};
use kvs_sort::board::{BoardError, Column, Rules, Ties};

use super::{DataType, MEMBERS, PAGE, Reply, Target, reply};
use crate::random::Draw;

type Scores = BTreeMap<u64, i64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Add(u64, i64),
    Set(u64, i64),
    Remove(u64),
    Clear,
    Rank(u64),
    All,
}

fn draw_insert(draw: &Draw) -> Op {
    Op::Add(draw.below(MEMBERS), draw.below(4).cast_signed())
}

fn draw_change(draw: &Draw) -> Op {
    match draw.below(10) {
        0 => Op::Clear,
        1..5 => Op::Remove(draw.below(MEMBERS)),
        _ => Op::Set(draw.below(MEMBERS), draw.below(8).cast_signed()),
    }
}

fn draw_read(draw: &Draw) -> Op {
    if draw.chance(60) { Op::All } else { Op::Rank(draw.below(MEMBERS)) }
}

fn apply(scores: &mut Scores, op: Op) -> Reply {
    let mut ranked = Vec::from_iter(scores.clone());
    ranked.sort_by_key(|(member, score)| (Reverse(*score), *member));
    match op {
        Op::Add(member, by) => reply(scores.entry(member).and_modify(|it| *it += by).or_insert(by)),
        Op::Set(member, score) => reply(scores.insert(member, score).is_none()),
        Op::Remove(member) => reply(scores.remove(&member).is_some()),
        Op::Clear => reply(std::mem::take(scores).len()),
        Op::Rank(member) => reply(ranked.iter().position(|it| it.0 == member).map(|at| at + 1)),
        Op::All => reply(ranked),
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Leaderboard(Scores);

#[async_trait]
impl DataType for Leaderboard {
    type Op = Op;

    const NAME: &'static str = "leaderboard";
    const READ_ALL: &'static [Op] = &[Op::All];

    fn insert(draw: &Draw, _: u64) -> Op {
        draw_insert(draw)
    }

    fn change(draw: &Draw, _: u64) -> Op {
        draw_change(draw)
    }

    fn read(draw: &Draw) -> Op {
        draw_read(draw)
    }

    fn apply(&mut self, op: Op) -> Reply {
        apply(&mut self.0, op)
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let board = key.entities.leaderboard::<u64>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(member, by) => reply(board.add(&member, by as f64).await? as i64),
            Op::Set(member, score) => reply(board.set(&member, score as f64).await?.is_none()),
            Op::Remove(member) => reply(board.remove(&member).await?.is_some()),
            Op::Clear => reply(board.clear().await?),
            Op::Rank(member) => reply(board.rank(&member).await?),
            Op::All => {
                let top = board.top(PAGE).await?;
                reply(Vec::from_iter(top.into_iter().map(|it| (it.member, it.score as i64))))
            }
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ZSet(Scores);

#[async_trait]
impl DataType for ZSet {
    type Op = Op;

    const NAME: &'static str = "zset";
    const READ_ALL: &'static [Op] = &[Op::All];

    fn insert(draw: &Draw, _: u64) -> Op {
        draw_insert(draw)
    }

    fn change(draw: &Draw, _: u64) -> Op {
        draw_change(draw)
    }

    fn read(draw: &Draw) -> Op {
        draw_read(draw)
    }

    fn apply(&mut self, op: Op) -> Reply {
        apply(&mut self.0, op)
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        // Scores are negated, so that the ascending order equals that of the other types.
        let set = key.entities.zset::<String>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(member, by) => {
                reply(-set.increment(member.to_string(), -by as f64).await? as i64)
            }
            Op::Set(member, score) => reply(set.add(member.to_string(), -score as f64).await?),
            Op::Remove(member) => reply(set.remove_all([member.to_string()]).await? == 1),
            Op::Clear => reply(set.pop(MEMBERS, Order::Ascending).await?.len()),
            Op::Rank(member) => {
                reply(set.rank(member.to_string(), Order::Ascending).await?.map(|at| at + 1))
            }
            Op::All => {
                let all = set.range(ZRange::Rank(0, -1), Order::Ascending).await?.into_iter();
                reply(Vec::from_iter(
                    all.map(|(it, score)| (it.parse().unwrap_or(u64::MAX), -score as i64)),
                ))
            }
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Board(Scores);

#[async_trait]
impl DataType for Board {
    type Op = Op;

    const NAME: &'static str = "board";
    const READ_ALL: &'static [Op] = &[Op::All];
    /// A deletion would also remove the declaration.
    const IS_DELETED: bool = false;

    fn insert(draw: &Draw, _: u64) -> Op {
        draw_insert(draw)
    }

    fn change(draw: &Draw, _: u64) -> Op {
        draw_change(draw)
    }

    fn read(draw: &Draw) -> Op {
        draw_read(draw)
    }

    fn apply(&mut self, op: Op) -> Reply {
        apply(&mut self.0, op)
    }

    async fn declare(key: &Target<'_>) -> Result<(), Failure> {
        let rules = Rules::new([Column::int("points")]).ties(Ties::Name);
        key.entities.board::<u64, i64>(key.name, &rules).await.map(drop).map_err(to_failure)
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        run_board(key, op).await.map_err(to_failure)
    }
}

async fn run_board(key: &Target<'_>, op: Op) -> Result<Reply, BoardError> {
    let board = key.entities.existing_board::<u64, i64>(key.name).with(key.options.clone());
    Ok(match op {
        Op::Add(member, by) => reply(board.add(&member, by).await?.score.unwrap_or(i64::MIN)),
        Op::Set(member, score) => reply(board.set(&member, score).await?.rank_before.is_none()),
        Op::Remove(member) => reply(board.remove(&member).await?),
        Op::Clear => reply(board.clear().await?),
        Op::Rank(member) => reply(board.get(&member).await?.map(|entry| entry.rank)),
        Op::All => {
            let top = board.top(PAGE).await?;
            reply(Vec::from_iter(top.entries.into_iter().map(|it| (it.member, it.score))))
        }
    })
}

/// No operation here may be refused, so a refusal becomes an error that fails the run.
fn to_failure(error: BoardError) -> Failure {
    match error {
        BoardError::Dba(error) => error.into(),
        refusal => DbaError::decode("reply", refusal).into(),
    }
}
