//! Dispatches incoming RPCs.

use async_trait::async_trait;

use super::dispatcher::{Dispatcher, started};
use super::methods::{self, faults};
use super::{freeze, gc_messages, read_only, relay, removal};
use crate::layout::Arrivals;
use crate::transport::{Fault, Peer, Service};

#[async_trait]
impl Service for Dispatcher {
    async fn call(&self, from: &Peer, method: u16, body: Vec<u8>) -> Result<Vec<u8>, Fault> {
        match method {
            methods::CONSENSUS => Ok(started(&self.consensus)?.handle(from.node, &body).await),
            methods::FREEZE => freeze::freeze(self, &body).await,
            methods::ARRIVALS => methods::encode(&Arrivals::of(self).await?),
            methods::COLLECTION => gc_messages::serve(self, &body).await,
            methods::STOPPED => read_only::serve(self).await,
            methods::RELEASE => methods::encode(&self.version),
            methods::CLOCK => methods::encode(&started(&self.clock)?.system_ms()),
            methods::TIME => super::clock_monitor::serve(started(&self.clock)?, &body),
            methods::RELAY => started(&self.relay)?.forward(from, body).await,
            methods::RELAYED => relay::serve(self, started(&self.incarnations)?, from, body).await,
            methods::BACKLOG => super::safe_stop::serve(self).await,
            methods::KEYS => methods::encode(&self.keys.get()),
            methods::SNAPSHOT => started(&self.snapshots)?.handle(&body).await,
            methods::DISK => started(&self.disk)?.handle(&body).await,
            methods::INTENTS => super::transactions::serve(self, &body).await,
            methods::QUORUM => methods::encode(&self.quorum),
            methods::WHOLE => methods::encode(&removal::is_whole(self)?),
            methods::CHECKPOINT => self.checkpoints.serve(from.node, &body),
            methods::LAST_WRITE => {
                let (replica, incarnations) =
                    (started(&self.replica)?, started(&self.incarnations)?);
                super::stale_directory::answer(replica, incarnations, from, &body).await
            }
            _ => {
                let mut bucket_stores = started(&self.bucket_stores)?.iter();
                let bucket_store =
                    bucket_stores.find(|bucket_store| bucket_store.methods().contains(&method));
                let bucket_store = bucket_store.ok_or_else(|| {
                    Fault::new(faults::NO_METHOD, format!("this release has no method {method}"))
                })?;
                let handled = bucket_store.handle(from.node, method, &body).await;
                handled.map_err(|error| Fault::new(faults::REFUSED, error.to_string()))
            }
        }
    }
}
