//! Saves the ring, changes the keys with one prefix, and replaces them from the archive. That blocks all writes while it runs.
//!
//! A full restore would undo the clients' writes, so it is a [drill](crate::scenario::Drill::Restore).

use std::sync::OnceLock;

use async_trait::async_trait;
use futures_util::future::try_join_all;
use kvs::archive::RestoreOptions;

use super::{Steps, expect};
use crate::backup::Archive;
use crate::backup::wallet::{self, Wallet};
use crate::http::WalletCall;
use crate::probes::{Probed, with_retries};
use crate::workloads::Context;

const PREFIX: &str = "restored/";
const WALLET: Wallet = Wallet("restored/wallet");
/// The number of keys in the archive. As many are added afterwards.
const KEYS: u64 = 20;

#[derive(Debug, Default)]
pub(super) struct Restore {
    archive: OnceLock<Archive>,
}

fn register(context: &Context, key: u64) -> kvs::Register<u64> {
    context.kvs.register(format!("{PREFIX}{key}"))
}

async fn set(context: &Context, keys: u64, value: u64) -> Probed {
    try_join_all((0..keys).map(async |key| register(context, key).set(&value).await)).await?;
    Ok(())
}

#[async_trait(?Send)]
impl Steps for Restore {
    async fn prepare(&self, context: &Context) -> Probed {
        if self.archive.get().is_none() {
            set(context, KEYS, 1).await?;
            WALLET.credit(&context.kvs, wallet::SAVED).await?;
            WalletCall::SavedCredit.send(context).await?;
            let archive = Archive::new()?;
            context.kvs.save(archive.path(), |_| {}).await?;
            self.archive.get_or_init(|| archive);
        }
        WALLET.credit(&context.kvs, wallet::UNDONE).await?;
        WalletCall::UndoneCredit.send(context).await?;
        set(context, 2 * KEYS, 2).await
    }

    async fn run(&self, context: &Context) -> Probed {
        let archive = self.archive.get().ok_or("there is no archive")?;
        let options = RestoreOptions::default().prefix(PREFIX).replace(true);
        let report = context.kvs.restore_with_report(archive.path(), &options, |_| {}).await?;
        expect("warning about retries", report.retry_warning, None)?;
        with_retries(|| WALLET.retry(&context.kvs)).await
    }

    async fn missing_key(&self, context: &Context) -> Option<String> {
        let key = context.draw.below(KEYS);
        matches!(register(context, key).get().await, Ok(None)).then(|| format!("{PREFIX}{key}"))
    }

    async fn check(&self, context: &Context) -> Probed {
        WALLET.check(&context.kvs).await?;
        for call in [WalletCall::SavedCredit, WalletCall::UndoneCredit, WalletCall::FinalRead] {
            call.send(context).await?;
        }
        let found = try_join_all((0..2 * KEYS).map(async |key| register(context, key).get().await));
        let saved = (0..2 * KEYS).map(|key| (key < KEYS).then_some(1));
        expect("restored values", found.await?, saved.collect())
    }
}
