//! Sharding on a cluster: any node accepts a message, and the owner handles it.
//!
//! `route` is the sending side, `host` the owner's side, `wire` the format between them, and `limits` their flow
//! control.

mod host;
mod limits;
mod retries;
mod route;
mod wire;

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::env::Env;
use kvs_rng::log::{BODY_MAX, Owners};
use parking_lot::Mutex;

use crate::config::Config;
use crate::dispatcher::Dispatcher;
use crate::error::StartError;
use crate::handler::Handler;
use crate::region::{Region, check_start};
use host::{BucketShards, Host};
use limits::{InboundBudget, OutboundLimits};
use route::Router;

/// The bytes reserved for the header of a forwarded message or reply.
const HEAD_BYTES_MAX: usize = 4 << 10;

pub use retries::{PATIENCE, TRIES_MAX};

/// Sharding on a cluster.
pub struct Sharding {
    owners: Arc<dyn Owners>,
    env: Env,
    config: Config,
    names: Arc<Mutex<BTreeSet<String>>>,
    calls: Arc<OutboundLimits>,
    budget: Arc<InboundBudget>,
}

impl Sharding {
    /// Creates the sharding of a node. Use one instance per node, because it keeps region names unique.
    pub fn new(owners: Arc<dyn Owners>, env: Env, config: Config) -> Self {
        let (calls, budget) =
            (Arc::new(OutboundLimits::new(&config)), Arc::new(InboundBudget::new(&config)));
        Self { owners, env, config, names: Arc::default(), calls, budget }
    }

    /// Returns the same node's sharding with another `config`. The regions that it starts have separate limits, so their messages
    /// never wait for those of the others.
    ///
    /// ```
    /// # use kvs_sharding::{Config, Sharding};
    /// fn for_urgent_messages(sharding: &Sharding) -> Sharding {
    ///     sharding.with_limits(Config::default())
    /// }
    /// ```
    #[must_use]
    pub fn with_limits(&self, config: Config) -> Self {
        let names = self.names.clone();
        Self { names, ..Self::new(self.owners.clone(), self.env.clone(), config) }
    }

    /// Starts the region `name` (1 to 128 bytes) on this node. Every node of the cluster must start it. It runs until
    /// the node stops.
    ///
    /// # Panics
    /// Panics outside a Tokio runtime with timers.
    pub fn start<H: Handler>(
        &self,
        name: &str,
        handler: H,
    ) -> Result<Region<H::Message, H::Reply>, StartError> {
        check_start(name, &self.config)?;
        self.check_sizes()?;
        let mut names = self.names.lock();
        if !names.insert(name.to_owned()) {
            return Err(StartError::Taken { name: name.to_owned() });
        }
        // `owners` holds the host, so a strong reference would be a cycle.
        let owners = Arc::downgrade(&self.owners);
        let shards = BucketShards(owners.clone());
        let dispatcher = Arc::new(Dispatcher::new(handler, &self.config, Box::new(shards)));
        let config = self.config.clone();
        let budget = self.budget.clone();
        let host =
            Host::new(dispatcher.clone(), owners, self.owners.lost(), budget, config.clone());
        self.owners.on_call(name, Arc::new(host));
        let (owners, calls) = (self.owners.clone(), self.calls.clone());
        let random = self.env.random.clone();
        let route = Router { name: name.into(), dispatcher, owners, calls, random, config };
        Ok(Region::new(name, &self.config, Arc::new(route)))
    }

    fn check_sizes(&self) -> Result<(), StartError> {
        let capacity = self.config.calls_bytes_max.min(self.config.held_bytes_max);
        if self.config.message_bytes_max > capacity {
            let detail = "calls_bytes_max or held_bytes_max is smaller than message_bytes_max";
            return Err(StartError::Config { detail });
        }
        let largest = self.config.message_bytes_max.max(self.config.reply_bytes_max);
        if largest > BODY_MAX - HEAD_BYTES_MAX {
            let detail = "message_bytes_max or reply_bytes_max exceeds the size limit of a call";
            return Err(StartError::Config { detail });
        }
        Ok(())
    }
}
