//! Gives the blocked pops of a node precedence over its later commands on the same keys.
//!
//! Redis serves blocked clients as part of a push, so no other command sees or takes their elements. Here the pop is a
//! separate command, and the others wait for it. Pushes and blocking commands don't wait, which keeps a busy queue fast.

use std::sync::Arc;
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{Database, List, ZSet};
use tokio::time::{sleep, timeout};

use super::watch::queue_name;
use crate::call::{Client, Command, Flag, ReplyFuture, Server};
use crate::wire::Request;

const LIST: &str = List::<Vec<u8>>::TYPE;
const ZSET: &str = ZSet::<Vec<u8>>::TYPE;
/// How long a command waits. A key may never become empty while other clients keep pushing.
const WAIT_MAX: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The blocked pops that a command must let go first.
pub(crate) struct BlockedPops {
    server: Arc<Server>,
    database: Database,
    /// The keys with blocked clients, each with the type that those clients pop.
    keys: Vec<(Vec<u8>, &'static str)>,
}

impl BlockedPops {
    /// Returns the pops that are blocked on the keys of `request`, if there are any and the request yields to them.
    pub(crate) fn before(client: &Client, command: &Command, request: &Request) -> Option<Self> {
        let types: &[&'static str] = match command.group {
            "list" => &[LIST],
            "sorted-set" | "geo" => &[ZSET],
            "generic" => &[LIST, ZSET],
            _ => return None,
        };
        let only_adds = command.has(Flag::DenyOom) && !command.pops(request);
        let runs_now = client.authenticated && client.transaction.is_none();
        if only_adds || command.is_blocking() || !runs_now {
            return None;
        }
        let (server, database) = (&client.server, client.database);
        let keys: Vec<_> = command
            .keys(request)
            .flat_map(|key| types.iter().map(move |kind| (key, *kind)))
            .filter(|(key, kind)| has_blocked_clients(server, database, key, kind))
            .map(|(key, kind)| (key.clone(), kind))
            .collect();
        (!keys.is_empty()).then(|| Self { server: server.clone(), database, keys })
    }

    /// Starts `command` once each key is empty or has no blocked clients left.
    pub(crate) fn then(self, command: ReplyFuture) -> ReplyFuture {
        Box::pin(async move {
            let _may_time_out = timeout(WAIT_MAX, self.served()).await;
            command.await
        })
    }

    async fn served(&self) {
        let entities = self.server.database(self.database);
        for (key, kind) in &self.keys {
            while has_blocked_clients(&self.server, self.database, key, kind)
                && has_items(entities, key, kind).await
            {
                sleep(POLL_INTERVAL).await;
            }
        }
    }
}

fn has_blocked_clients(server: &Server, database: Database, key: &[u8], kind: &str) -> bool {
    server.messaging.pop_queues.try_lock(&queue_name(database, key, kind.as_bytes())).is_none()
}

/// Returns whether `key` has items of the type `kind`. A failure is left for the command to report.
async fn has_items(entities: &Executor, key: &[u8], kind: &str) -> bool {
    let is_empty = match kind {
        LIST => entities.list::<Vec<u8>>(key).is_empty().await,
        _ => entities.zset::<Vec<u8>>(key).is_empty().await,
    };
    is_empty.is_ok_and(|is_empty| !is_empty)
}
