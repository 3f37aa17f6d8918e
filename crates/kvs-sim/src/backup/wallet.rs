//! A wallet with one order from before a backup and one from after it. Both are retried after the restore.

use kvs::{CallOptions, IdempotencyKey, Kvs};

use crate::probes::Probed;

/// The amounts of the two orders.
pub(crate) const SAVED: i64 = 100;
pub(crate) const UNDONE: i64 = 7;

/// A wallet's name. Each restore of a run needs its own.
#[derive(Clone, Copy)]
pub(crate) struct Wallet(pub(crate) &'static str);

impl Wallet {
    /// Sends the order with this amount.
    pub(crate) async fn credit(self, kvs: &Kvs, amount: i64) -> Probed {
        let key =
            IdempotencyKey::new(amount.to_string())?.with_window(IdempotencyKey::WINDOW_MAX)?;
        let wallet = kvs.register::<i64>(self.0).with(CallOptions::default().idempotency_key(key));
        wallet.increment(amount).await?;
        Ok(())
    }

    /// Sends both orders again.
    pub(crate) async fn retry(self, kvs: &Kvs) -> Probed {
        self.credit(kvs, SAVED).await?;
        self.credit(kvs, UNDONE).await
    }

    /// Fails unless each order has counted once.
    pub(crate) async fn check(self, kvs: &Kvs) -> Probed {
        match kvs.register::<i64>(self.0).get().await? {
            Some(balance) if balance == SAVED + UNDONE => Ok(()),
            balance => Err(format!("orders of {SAVED} and {UNDONE} add up to {balance:?}").into()),
        }
    }
}
