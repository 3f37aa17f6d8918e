//! The model of the entries of a Redis stream. The queue workloads cover consumer groups.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_collections::stream::{Keep, NewId, StreamId, Trim};
use kvs_consistency::Failure;
use kvs_core::Order;

use super::{DataType, PAGE, Reply, Target, reply};
use crate::random::Draw;

/// The first part of every id. The second part then counts the entries, whatever the clocks show.
const MS: u64 = 1;
/// The highest sequence number that an operation names.
const SEQ_MAX: u64 = 24;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Stream {
    added: u64,
    /// The values by sequence number.
    entries: BTreeMap<u64, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Add(u64),
    Delete(u64),
    KeepNewest(usize),
    Len,
    All,
}

#[async_trait]
impl DataType for Stream {
    type Op = Op;

    const NAME: &'static str = "stream";
    const READ_ALL: &'static [Op] = &[Op::All, Op::Len];

    fn insert(_: &Draw, unique: u64) -> Op {
        Op::Add(unique)
    }

    fn change(draw: &Draw, _: u64) -> Op {
        if draw.chance(60) {
            Op::Delete(draw.below(SEQ_MAX))
        } else {
            Op::KeepNewest(draw.index(10))
        }
    }

    fn read(draw: &Draw) -> Op {
        if draw.chance(60) { Op::All } else { Op::Len }
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Add(value) => {
                self.entries.insert(self.added, value);
                self.added += 1;
                reply(Some(self.added - 1))
            }
            Op::Delete(seq) => reply(self.entries.remove(&seq).is_some()),
            Op::KeepNewest(kept) => {
                let excess = self.entries.len().saturating_sub(kept);
                for _ in 0..excess {
                    self.entries.pop_first();
                }
                reply(excess)
            }
            Op::Len => reply(self.entries.len()),
            Op::All => {
                let entries = self.entries.iter().map(|(seq, it)| (seq, [("n", it.to_string())]));
                reply(Vec::from_iter(entries))
            }
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let stream = key.entities.stream::<String>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Add(value) => {
                let fields = [("n".to_owned(), value.to_string())];
                reply(stream.add_with(NewId::AtMs(MS), fields, true, None).await?.map(|id| id.seq))
            }
            Op::Delete(seq) => reply(stream.delete([StreamId { ms: MS, seq }]).await? == 1),
            Op::KeepNewest(kept) => {
                reply(stream.trim(Trim::exact(Keep::Newest(kept as u64))).await?)
            }
            Op::Len => reply(stream.len().await?),
            Op::All => {
                let ids = StreamId::MIN..=StreamId::MAX;
                let page = stream.page(ids, Order::Ascending, PAGE as u64).await?;
                reply(Vec::from_iter(page.entries.into_iter().map(|it| (it.id.seq, it.fields))))
            }
        })
    }
}
