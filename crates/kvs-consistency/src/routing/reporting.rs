//! The router that asks owners for the [keyspace events](crate::events) of its writes, and the wire format of that request.
//!
//! ```text
//! ┌──────┬─────────────┐
//! │  06  │ the message │
//! └──────┴─────────────┘
//! ```

use std::any::Any;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::entity::Changes;
use kvs_core::env::Env;
use kvs_core::internal::key_events::KeyEvents;
use kvs_core::{CallOptions, Dba, Result};

use super::cross_bucket::CrossBucket;
use super::entities::Entities;
use super::throttle::ReadThrottle;
use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::OpenTransaction;

const REPORTS_EVENTS: u8 = 0x06;

/// Marks a message if it `reports_events`.
pub(super) fn wrap(reports_events: bool, mut message: Vec<u8>) -> Vec<u8> {
    if reports_events {
        message.insert(0, REPORTS_EVENTS);
    }
    message
}

/// The inverse of [`wrap`].
pub(super) fn split(message: &[u8]) -> (bool, &[u8]) {
    message.strip_prefix(&[REPORTS_EVENTS]).map_or((false, message), |rest| (true, rest))
}

/// Sets [`CallOptions::reports_events`] while notifications are on. Otherwise a call costs one more atomic load.
pub(crate) struct Reporting {
    pub(crate) inner: Arc<dyn Entities>,
    pub(crate) subscribers: Arc<KeyEvents>,
}

impl Reporting {
    fn is_on(&self, options: &CallOptions) -> bool {
        self.subscribers.wants_writes() && options.restore.is_none()
    }

    fn options<'a>(&self, options: &'a CallOptions) -> Cow<'a, CallOptions> {
        let mut options = Cow::Borrowed(options);
        if self.is_on(&options) {
            options.to_mut().reports_events = true;
        }
        options
    }
}

#[async_trait]
impl Entities for Reporting {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.inner.execute(name, command, &self.options(options)).await
    }

    /// Written without `async`, so that passing a command on needs no future of its own.
    fn run<'a, 'b, 'c, 'f>(
        &'a self,
        name: &'b Arc<[u8]>,
        command: Command,
        options: &'c CallOptions,
    ) -> BoxFuture<'f, Result<Answer>>
    where
        'a: 'f,
        'b: 'f,
        'c: 'f,
        Self: 'f,
    {
        if !self.is_on(options) || command.is_query() {
            return self.inner.run(name, command, options);
        }
        Box::pin(async move { self.inner.run(name, command, &self.options(options)).await })
    }

    async fn run_elsewhere(
        &self,
        commands: &[(Arc<[u8]>, Command)],
        options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        self.inner.run_elsewhere(commands, &self.options(options)).await
    }

    async fn begin(
        &self,
        names: &BTreeSet<Arc<[u8]>>,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        self.inner.begin(names, unchanged, &self.options(options)).await
    }

    fn without_events(&self) -> Option<Arc<dyn Entities>> {
        Some(self.inner.clone())
    }

    fn reports_events(&self, options: &CallOptions) -> bool {
        self.is_on(options)
    }

    fn cross_bucket(&self) -> Option<&Arc<CrossBucket>> {
        self.inner.cross_bucket()
    }

    fn read_throttle(&self) -> Option<&ReadThrottle> {
        self.inner.read_throttle()
    }

    fn is_transaction(&self) -> bool {
        self.inner.is_transaction()
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        self.inner.changes()
    }

    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        self.inner.ledgers()
    }

    fn ledger(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        self.inner.ledger(name)
    }

    fn env(&self) -> Option<&Env> {
        self.inner.env()
    }

    fn retain_snapshot(&self, id: u64) -> Option<Arc<dyn Any + Send + Sync>> {
        self.inner.retain_snapshot(id)
    }

    fn rows(&self) -> Option<Arc<dyn Dba>> {
        self.inner.rows()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_pinned() {
        assert_eq!(wrap(true, vec![1, 0]), [6, 1, 0]);
        for is_marked in [false, true] {
            assert_eq!(split(&wrap(is_marked, vec![1, 0])), (is_marked, &[1, 0][..]));
        }
    }
}
