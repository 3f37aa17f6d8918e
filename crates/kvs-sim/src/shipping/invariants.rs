//! What the workloads' data satisfies at any point in time.

use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use kvs::Kvs;
use kvs_core::Database;
use kvs_core::entity::EntityName;
use kvs_sort::board::Cycle;

use crate::backup::{check_transfers, read_files};
use crate::boards::Kind;
use crate::probes::Probed;

/// Checks that files are complete, transfers add up, and closings agree with their feeds. `home` is the primary's
/// [home](crate::Scenario::home) database.
pub(crate) async fn check_invariants(kvs: &Kvs, home: Database) -> Probed {
    let names: Vec<_> = kvs.entities().all_databases().names("").try_collect().await?;
    for EntityName { name: stored, kind } in names {
        let (database, name) = Database::split(&stored);
        // While database 0 moves, a board and its feed may be in different databases.
        let has_feed = name == Kind::Declared.name().as_bytes()
            || name.starts_with(b"cup/") && home == Database::ZERO;
        match &*kind {
            "directory" => _ = read_files(kvs, &stored).await?,
            "board" if has_feed => check_closings(&kvs.database(database), name).await?,
            _ => {}
        }
    }
    check_transfers(kvs).await
}

/// Once the pending closings are delivered, the feed has each closed season once, and no open period.
async fn check_closings(kvs: &Kvs, name: &[u8]) -> Probed {
    let board = kvs.existing_board::<usize, i64>(name);
    board.publish_closings().await?;
    let feed: Vec<_> =
        board.closings().all(None).map_ok(|it| it.value.0.period).try_collect().await?;
    let periods = board.info().await?.ok_or("a board is not declared")?.periods;
    let open = Vec::from_iter(periods.iter().filter(|it| !it.is_closed).map(|it| it.id));
    let all = || feed.iter().rev().chain(&open);
    let seasons = all().filter(|it| it.cycle() == Cycle::Season).map(ToString::to_string);
    if seasons.zip(1..).all(|(season, number)| season == format!("season:{number}"))
        && BTreeSet::from_iter(all().map(ToString::to_string)).len() == all().count()
    {
        return Ok(());
    }
    Err(format!("{} has {open:?} open after the closings {feed:?}", name.escape_ascii()).into())
}
