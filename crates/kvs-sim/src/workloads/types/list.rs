//! The model of a Redis list.

use async_trait::async_trait;
use kvs_collections::list::End;
use kvs_consistency::Failure;

use super::{DataType, MEMBERS, Reply, Target, reply, strings};
use crate::random::Draw;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct List(Vec<u64>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    PushFront(u64),
    PushBack(u64),
    PopFront(usize),
    PopBack,
    /// Removes the first occurrence of an element.
    Remove(u64),
    /// Inserts the second element before the first occurrence of the first.
    Insert(u64, u64),
    /// Keeps the elements from index 1 up to this one.
    Trim(u8),
    Get(usize),
    All,
}

#[async_trait]
impl DataType for List {
    type Op = Op;

    const NAME: &'static str = "list";
    const READ_ALL: &'static [Op] = &[Op::All];

    fn insert(draw: &Draw, unique: u64) -> Op {
        if draw.chance(60) { Op::PushBack(draw.below(MEMBERS)) } else { Op::PushFront(unique) }
    }

    fn change(draw: &Draw, unique: u64) -> Op {
        match draw.below(5) {
            0 => Op::PopFront(1 + draw.index(2)),
            1 => Op::PopBack,
            2 => Op::Remove(draw.below(MEMBERS)),
            3 => Op::Insert(draw.below(MEMBERS), unique),
            _ => Op::Trim(8),
        }
    }

    fn read(draw: &Draw) -> Op {
        if draw.chance(60) { Op::All } else { Op::Get(draw.index(4)) }
    }

    fn apply(&mut self, op: Op) -> Reply {
        let list = &mut self.0;
        let find = |list: &[u64], element| list.iter().position(|it| *it == element);
        match op {
            Op::PushFront(element) => {
                list.insert(0, element);
                reply(list.len())
            }
            Op::PushBack(element) => {
                list.push(element);
                reply(list.len())
            }
            Op::PopFront(count) => reply(strings(list.drain(..count.min(list.len())).as_slice())),
            Op::PopBack => reply(strings(&list.pop())),
            Op::Remove(element) => reply(find(list, element).map(|at| list.remove(at)).is_some()),
            Op::Insert(pivot, element) => {
                if let Some(at) = find(list, pivot) {
                    list.insert(at, element);
                }
                reply(())
            }
            Op::Trim(last) => {
                *list = list.iter().copied().skip(1).take(last.into()).collect();
                reply(())
            }
            Op::Get(index) => reply(list.get(index).map(u64::to_string)),
            Op::All => reply(strings(list.iter())),
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let list = key.entities.list::<String>(key.name).with(key.options.clone());
        Ok(match op {
            Op::PushFront(element) => reply(list.push(End::Front, element.to_string()).await?),
            Op::PushBack(element) => reply(list.push(End::Back, element.to_string()).await?),
            Op::PopFront(count) => reply(list.pop(End::Front, count as u64).await?),
            Op::PopBack => reply(list.pop(End::Back, 1).await?),
            Op::Remove(element) => {
                reply(list.remove(element.to_string(), End::Front, 1).await? == 1)
            }
            Op::Insert(pivot, element) => {
                list.insert(End::Front, pivot.to_string(), element.to_string()).await?;
                reply(())
            }
            Op::Trim(last) => list.trim(1, last.into()).await.map(reply)?,
            Op::Get(index) => reply(list.get(index as i64).await?),
            Op::All => reply(list.range(0, -1).await?),
        })
    }
}
