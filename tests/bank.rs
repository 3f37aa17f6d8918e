//! A bank workload. Each transfer updates two accounts and appends to a feed in one transaction.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs::entities::Executor;
use kvs::{CallOptions, Entry, Error, Result};
use kvs_core::entity::LocalEntities;
use kvs_core::{RowKind, Store};

/// The number of accounts.
pub const ACCOUNTS: u8 = 5;

const TRANSFERS: &str = "transfers";

/// The source account, the destination account and the amount.
type Transfer = (u8, u8, i64);

/// Returns an executor for the accounts in `store`.
pub fn of(store: &Store) -> Executor {
    let entities = LocalEntities::new(Arc::new(store.rows(RowKind::Entity)));
    Executor::local(Arc::new(entities), store.env().clone())
}

fn account(number: u8) -> String {
    format!("account {}", number % ACCOUNTS)
}

/// Transfers money between two accounts. The transaction is rolled back unless `committed` is set.
pub async fn transfer(
    entities: &Executor,
    (from, to, amount): Transfer,
    committed: bool,
) -> Result<()> {
    let names = [account(from), account(to), TRANSFERS.to_owned()];
    let transaction = entities.transaction(names, &CallOptions::default()).await?;
    transaction.register::<i64>(account(from)).increment(-amount).await?;
    transaction.feed::<Transfer>(TRANSFERS).add(&(from, to, amount)).await?;
    transaction.register::<i64>(account(to)).increment(amount).await?;
    if committed { transaction.commit().await.map_err(Error::from) } else { Ok(()) }
}

/// Checks that the balances match the recorded transfers, and returns the number of transfers.
///
/// # Panics
/// Panics if the balances do not match.
pub async fn check(entities: &Executor) -> Result<u64> {
    let names = (0..ACCOUNTS).map(account).chain([TRANSFERS.to_owned()]);
    let transaction = entities.transaction(names, &CallOptions::default()).await?;
    let transfers = transaction.feed::<Transfer>(TRANSFERS);
    let (mut expected, mut from) = (BTreeMap::from_iter((0..ACCOUNTS).map(|n| (n, 0))), None);
    while let Some(entry) = next(&transfers, from).await? {
        let (payer, payee, amount) = entry.value;
        *expected.entry(payer % ACCOUNTS).or_default() -= amount;
        *expected.entry(payee % ACCOUNTS).or_default() += amount;
        from = Some(entry.eid);
    }
    let mut found = BTreeMap::new();
    for number in 0..ACCOUNTS {
        let sum = transaction.register::<i64>(account(number)).get().await?;
        found.insert(number, sum.unwrap_or_default());
    }
    assert_eq!(found, expected, "after {from:?}");
    Ok(transfers.len().await?)
}

async fn next(
    transfers: &kvs::Feed<Transfer>,
    before: Option<kvs::Eid>,
) -> Result<Option<Entry<Transfer>>> {
    Ok(match before {
        None => transfers.head().await?,
        Some(eid) => transfers.next(eid).await?,
    })
}
