//! The model of a table with a plain index and a unique one.

use std::collections::BTreeMap;

use async_trait::async_trait;
use kvs_consistency::{Failure, TableRow};
use kvs_sort::table::{Indexes, TableError};

use super::{DataType, MEMBERS, Reply, Target, reply};
use crate::random::Draw;

const TEAMS: u64 = 2;
const SHIRTS: u64 = 12;
/// The reply to a put that violates the unique index.
const TAKEN: &str = "taken";

type Record = BTreeMap<String, u64>;

/// The team and the shirt number of each player.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Table(BTreeMap<u64, (u64, u64)>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Op {
    Put { player: u64, team: u64, shirt: u64 },
    Delete(u64),
    Clear,
    OfTeam(u64),
    ByShirt,
    All,
}

fn record(team: u64, shirt: u64) -> Record {
    Record::from([("team".to_owned(), team), ("shirt".to_owned(), shirt)])
}

fn rows((rows, _): (Vec<TableRow<u64, Record>>, Option<Vec<u8>>)) -> Reply {
    reply(Vec::from_iter(rows.into_iter().map(|row| (row.key, row.record))))
}

#[async_trait]
impl DataType for Table {
    type Op = Op;

    const NAME: &'static str = "table";
    const READ_ALL: &'static [Op] = &[Op::All, Op::ByShirt, Op::OfTeam(0), Op::OfTeam(1)];
    /// A deletion would also remove the declaration.
    const IS_DELETED: bool = false;

    fn insert(draw: &Draw, _: u64) -> Op {
        Op::Put { player: draw.below(MEMBERS), team: draw.below(TEAMS), shirt: draw.below(SHIRTS) }
    }

    fn change(draw: &Draw, _: u64) -> Op {
        if draw.chance(90) { Op::Delete(draw.below(MEMBERS)) } else { Op::Clear }
    }

    fn read(draw: &Draw) -> Op {
        match draw.below(3) {
            0 => Op::OfTeam(draw.below(TEAMS)),
            1 => Op::ByShirt,
            _ => Op::All,
        }
    }

    fn apply(&mut self, op: Op) -> Reply {
        let mut rows = Vec::from_iter(self.0.clone());
        match op {
            Op::Put { player, shirt, .. }
                if rows.iter().any(|(other, it)| *other != player && it.1 == shirt) =>
            {
                return reply(TAKEN);
            }
            Op::Put { player, team, shirt } => {
                return reply(self.0.insert(player, (team, shirt)).is_none());
            }
            Op::Delete(player) => return reply(self.0.remove(&player).is_some()),
            Op::Clear => return reply(std::mem::take(&mut self.0).len()),
            Op::OfTeam(team) => rows.retain(|(_, it)| it.0 == team),
            Op::ByShirt => rows.sort_by_key(|(_, it)| it.1),
            Op::All => {}
        }
        reply(Vec::from_iter(rows.into_iter().map(|(player, it)| (player, record(it.0, it.1)))))
    }

    async fn declare(key: &Target<'_>) -> Result<(), Failure> {
        let indexes = Indexes::new().on(["team"]).unique(["shirt"]);
        key.entities.table::<u64, Record>(key.name, &indexes).await?;
        Ok(())
    }

    async fn run(key: &Target<'_>, op: Op) -> Result<Reply, Failure> {
        let table = key.entities.existing_table::<u64, Record>(key.name).with(key.options.clone());
        Ok(match op {
            Op::Put { player, team, shirt } => match table.put(&player, &record(team, shirt)).await
            {
                Err(TableError::NotUnique { .. }) => reply(TAKEN),
                put => reply(put?),
            },
            Op::Delete(player) => reply(table.delete(&player).await?),
            Op::Clear => reply(table.clear().await?),
            Op::OfTeam(team) => rows(table.find(["team"]).equal(team).page().await?),
            Op::ByShirt => rows(table.find(["shirt"]).page().await?),
            Op::All => rows(table.all().page().await?),
        })
    }
}
