//! The model of a Redis set, and of a sorted set of typed elements.

use std::collections::BTreeSet;

use async_trait::async_trait;
use kvs_consistency::Failure;
use kvs_core::Order;

use super::{DataType, MEMBERS, PAGE, Reply, Target, reply, strings};
use crate::random::Draw;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    /// Adds two members atomically.
    Add(u64, u64),
    Remove(u64),
    Clear,
    Contains(u64),
    All,
}

fn draw_insert(draw: &Draw) -> Op {
    Op::Add(draw.below(MEMBERS), draw.below(MEMBERS))
}

fn draw_change(draw: &Draw) -> Op {
    if draw.chance(90) { Op::Remove(draw.below(MEMBERS)) } else { Op::Clear }
}

fn draw_read(draw: &Draw) -> Op {
    if draw.chance(60) { Op::All } else { Op::Contains(draw.below(MEMBERS)) }
}

fn apply(set: &mut BTreeSet<u64>, op: Op) -> Reply {
    match op {
        Op::Add(a, b) => reply(u64::from(set.insert(a)) + u64::from(set.insert(b))),
        Op::Remove(member) => reply(set.remove(&member)),
        Op::Clear => reply(std::mem::take(set).len()),
        Op::Contains(member) => reply(set.contains(&member)),
        Op::All => reply(strings(set.iter())),
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Set(BTreeSet<u64>);

#[async_trait]
impl DataType for Set {
    type Op = Op;

    const NAME: &'static str = "set";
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
        let set = key.entities.set::<String>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(a, b) => reply(set.add_all([a.to_string(), b.to_string()]).await?),
            Op::Remove(member) => reply(set.remove_all([member.to_string()]).await? == 1),
            Op::Clear => reply(set.pop(MEMBERS).await?.len()),
            Op::Contains(member) => reply(set.contains(member.to_string()).await?),
            Op::All => {
                let mut members = set.members().await?;
                members.sort();
                reply(members)
            }
        })
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Sorted(BTreeSet<u64>);

#[async_trait]
impl DataType for Sorted {
    type Op = Op;

    const NAME: &'static str = "sorted";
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
        let set = key.entities.sorted::<u64>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(a, b) => reply(set.insert_all(&[a, b]).await?),
            Op::Remove(member) => reply(set.remove(&member).await?),
            Op::Clear => reply(set.clear().await?),
            Op::Contains(member) => reply(set.contains(&member).await?),
            Op::All => reply(strings(&set.page(.., Order::Ascending, PAGE).await?)),
        })
    }
}
