//! The model of a hash.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_consistency::Failure;

use super::{DataType, MEMBERS, PAGE, Reply, Target, reply};
use crate::random::Draw;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Hash(BTreeMap<u64, i64>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Put(u64, i64),
    Increment(u64),
    Remove(u64),
    Clear,
    Get(u64),
    All,
}

#[async_trait]
impl DataType for Hash {
    type Op = Op;

    const NAME: &'static str = "hash";
    const READ_ALL: &'static [Op] = &[Op::All];

    fn insert(draw: &Draw, unique: u64) -> Op {
        Op::Put(draw.below(MEMBERS), unique.cast_signed())
    }

    fn change(draw: &Draw, _: u64) -> Op {
        match draw.below(10) {
            0 => Op::Clear,
            1..5 => Op::Remove(draw.below(MEMBERS)),
            _ => Op::Increment(draw.below(MEMBERS)),
        }
    }

    fn read(draw: &Draw) -> Op {
        if draw.chance(60) { Op::All } else { Op::Get(draw.below(MEMBERS)) }
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Put(field, value) => reply(self.0.insert(field, value).is_none()),
            Op::Increment(field) => {
                reply(self.0.entry(field).and_modify(|it| *it += 1).or_insert(1))
            }
            Op::Remove(field) => reply(self.0.remove(&field).is_some()),
            Op::Clear => reply(std::mem::take(&mut self.0).len()),
            Op::Get(field) => reply(self.0.get(&field)),
            Op::All => {
                reply(Vec::from_iter(self.0.iter().map(|(field, it)| (field.to_be_bytes(), it))))
            }
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let hash = key.entities.hash::<i64>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Put(field, value) => reply(hash.put(name(field), &value).await?),
            Op::Increment(field) => reply(hash.increment(name(field), 1).await?),
            Op::Remove(field) => reply(hash.remove(name(field)).await?),
            Op::Clear => reply(hash.clear().await?),
            Op::Get(field) => reply(hash.get(name(field)).await?),
            Op::All => {
                let (mut fields, _) = hash.page(0, PAGE).await?;
                fields.iter_mut().for_each(|(name, _)| name.truncate(size_of::<u64>()));
                fields.sort();
                reply(fields)
            }
        })
    }
}

/// Returns a field's name. Three are so long that a hash with all of them converts from the compact form to rows.
fn name(field: u64) -> Vec<u8> {
    let mut name = field.to_be_bytes().to_vec();
    if field < 3 {
        name.resize(700, 0);
    }
    name
}
