//! Stores a union through the Redis port, and replaces a ranking. Neither fits in a transaction.

use async_trait::async_trait;
use futures_util::TryStreamExt;
use futures_util::future::try_join;
use kvs::Kvs;
use kvs_consistency::Board;
use kvs_sort::board::{Column, Rules, Submission};

use super::{Steps, expect};
use crate::probes::Probed;
use crate::redis::{Reply, ask};
use crate::scenario::TRANSACTION_OPS;
use crate::workloads::Context;

/// The number of members in each of the four sets. A member takes two rows.
const PART: i64 = *TRANSACTION_OPS.end() as i64 / 7;
const MEMBERS: i64 = 4 * PART;
const BOARD: &str = "built";

#[derive(Debug)]
pub(super) struct Builds;

fn board(context: &Context) -> Board<i64, i64> {
    context.entities.existing_board(BOARD)
}

async fn replace_ranking(context: &Context) -> Probed {
    let mut new = board(context).replacement().await?;
    for member in 0..MEMBERS {
        new.add(Submission::new(member, member)).await?;
    }
    new.finish().await?;
    Ok(())
}

#[async_trait(?Send)]
impl Steps for Builds {
    async fn prepare(&self, context: &Context) -> Probed {
        board(context).declare(&Rules::new([Column::int("points")])).await?;
        let add = |part: i64| {
            let members = Vec::from_iter((part * PART..(part + 1) * PART).map(|it| it.to_string()));
            format!("SADD {{union}}{part} {}", members.join(" "))
        };
        ask(context, 0, (0..4).map(add)).await.map(drop)
    }

    async fn run(&self, context: &Context) -> Probed {
        let store = "ZUNIONSTORE {union} 4 {union}0 {union}1 {union}2 {union}3".to_owned();
        try_join(ask(context, 0, [store]), replace_ranking(context)).await.map(drop)
    }

    async fn check(&self, context: &Context) -> Probed {
        let union = ask(context, 0, ["ZRANGE {union} 0 -1".to_owned()]).await?;
        expect(
            "members of the union",
            union.iter().flat_map(Reply::elements).count() as i64,
            MEMBERS,
        )?;
        let top = board(context).top(1).await?;
        let first = top.entries.first().map(|entry| entry.member);
        expect("ranking", (top.period.members as i64, first), (MEMBERS, Some(MEMBERS - 1)))
    }

    async fn check_backup(&self, loaded: &Kvs) -> Probed {
        for database in kvs_core::Database::all() {
            let members = loaded
                .database(database)
                .zset::<String>("{union}")
                .all()
                .try_collect::<Vec<_>>()
                .await?
                .len();
            expect("members of the union, less whole ones", members as i64 % MEMBERS, 0)?;
        }
        Ok(())
    }
}
