//! The model of a register that holds a Redis string.

use async_trait::async_trait;
use kvs_consistency::{Condition, Failure};
use kvs_core::codec::Raw;

use super::{DataType, Reply, Target, reply};
use crate::random::Draw;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Register(Option<String>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Append(u64),
    Replace(u64),
    SetIfAbsent(u64),
    Take,
    Get,
}

#[async_trait]
impl DataType for Register {
    type Op = Op;

    const NAME: &'static str = "register";
    const READ_ALL: &'static [Op] = &[Op::Get];

    fn insert(_: &Draw, unique: u64) -> Op {
        Op::Append(unique)
    }

    fn change(draw: &Draw, unique: u64) -> Op {
        match draw.below(3) {
            0 => Op::Replace(unique),
            1 => Op::SetIfAbsent(unique),
            _ => Op::Take,
        }
    }

    fn read(_: &Draw) -> Op {
        Op::Get
    }

    fn apply(&mut self, op: Op) -> Reply {
        match op {
            Op::Append(suffix) => {
                let value = self.0.get_or_insert_default();
                value.push_str(&suffix.to_string());
                reply(value.len())
            }
            Op::Replace(value) => reply(self.0.replace(value.to_string())),
            Op::SetIfAbsent(value) => {
                let is_absent = self.0.is_none();
                self.0.get_or_insert_with(|| value.to_string());
                reply(is_absent)
            }
            Op::Take => reply(self.0.take()),
            Op::Get => reply(&self.0),
        }
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let register = key.entities.register::<Raw>(key.name).with(key.options.clone());
        let raw = |value: u64| Raw(value.to_string().into_bytes());
        let text = |value: Option<Raw>| reply(value.map(|it| it.0.escape_ascii().to_string()));
        Ok(match op {
            Op::Append(suffix) => reply(register.append(suffix.to_string()).await?),
            Op::Replace(value) => text(register.replace(&raw(value)).await?),
            Op::SetIfAbsent(value) => {
                reply(register.set_if(&raw(value), Condition::IfAbsent).await?)
            }
            Op::Take => text(register.take().await?),
            Op::Get => text(register.get().await?),
        })
    }
}
