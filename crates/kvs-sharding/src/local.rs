//! Sharding within one process.

use std::collections::BTreeSet;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::config::Config;
use crate::dispatcher::{Dispatcher, Shards, encode_message, encode_reply};
use crate::error::{Cause, StartError};
use crate::handler::{Call, Handler};
use crate::region::{Region, Route, check_start};

/// Sharding for a single process, which owns every entity.
///
/// It has the same API and limits as sharding on a cluster, so a program can switch between them. Messages are passed
/// by value, and encoded only to check their size.
#[derive(Debug, Default)]
pub struct LocalSharding {
    config: Config,
    names: Mutex<BTreeSet<String>>,
}

impl UnwindSafe for LocalSharding {}
impl RefUnwindSafe for LocalSharding {}

impl LocalSharding {
    /// Creates a sharding with these limits.
    pub fn new(config: Config) -> Self {
        Self { config, names: Mutex::default() }
    }

    /// Starts the region `name` (1 to 128 bytes). It runs until its last handle is dropped.
    ///
    /// # Panics
    /// Panics outside a Tokio runtime with timers, if the handler keeps state.
    pub fn start<H: Handler>(
        &self,
        name: &str,
        handler: H,
    ) -> Result<Region<H::Message, H::Reply>, StartError> {
        check_start(name, &self.config)?;
        let mut names = self.names.lock();
        if !names.insert(name.to_owned()) {
            return Err(StartError::Taken { name: name.to_owned() });
        }
        let dispatcher = Arc::new(Dispatcher::new(handler, &self.config, Box::new(SingleShard)));
        let route = Local { dispatcher, config: self.config.clone() };
        Ok(Region::new(name, &self.config, Arc::new(route)))
    }
}

/// A single shard that this process always owns.
struct SingleShard;

impl Shards for SingleShard {
    fn of(&self, _entity: &[u8]) -> u32 {
        0
    }

    fn check(&self, _entity: &[u8]) -> Result<(), Cause> {
        Ok(())
    }
}

struct Local<H: Handler> {
    dispatcher: Arc<Dispatcher<H>>,
    config: Config,
}

#[async_trait]
impl<H: Handler> Route<H::Message, H::Reply> for Local<H> {
    async fn route(&self, call: Call, message: H::Message) -> Result<H::Reply, Cause> {
        encode_message(&message, &self.config)?;
        let reply = self.dispatcher.deliver(call, message).await?;
        encode_reply(&reply, &self.config)?;
        Ok(reply)
    }

    fn is_here(&self, _entity: &[u8]) -> bool {
        true
    }

    fn entities(&self) -> usize {
        self.dispatcher.len()
    }
}
