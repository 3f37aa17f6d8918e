//! Checks that a copy of the data has each transfer of the workload `transfers` whole, or not at all.

use std::collections::BTreeMap;

use futures_util::TryStreamExt;
use kvs::Kvs;
use kvs_core::Database;
use kvs_core::entity::EntityName;

use crate::probes::Probed;

/// Checks that the postings of each transfer add up to zero.
pub(crate) async fn check_transfers(kvs: &Kvs) -> Probed {
    let names: Vec<_> = kvs.entities().all_databases().names("").try_collect().await?;
    let mut transfers = BTreeMap::<u64, i64>::new();
    for EntityName { name: stored, .. } in names {
        let (database, name) = Database::split(&stored);
        if name.starts_with(b"{bank}.") || name.starts_with(b"(bank).") {
            let account = kvs.database(database).register::<Vec<(u64, i64)>>(name);
            for (id, amount) in account.get().await?.unwrap_or_default() {
                *transfers.entry(id).or_default() += amount;
            }
        }
    }
    match transfers.into_iter().find(|(_, sum)| *sum != 0) {
        Some((id, sum)) => Err(format!("the postings of transfer {id} add up to {sum}").into()),
        None => Ok(()),
    }
}
