//! Lets many keys expire at once. A subscriber must get the event of each, or be disconnected.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::timeout;

use super::{Steps, expect};
use crate::probes::Probed;
use crate::redis::{Reply, Subscriber, ask};
use crate::workloads::Context;

const KEYS: usize = 300;
const TTL_MS: i64 = 500;
/// How long the subscriber waits before it looks at a key.
const SILENCE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct MassExpiry;

fn keys() -> impl Iterator<Item = String> {
    (0..KEYS).map(|n| format!("session/{n}"))
}

#[async_trait(?Send)]
impl Steps for MassExpiry {
    async fn run(&self, context: &Context) -> Probed {
        ask(context, 0, ["CONFIG SET notify-keyspace-events Ex".to_owned()]).await?;
        let mut subscriber = Subscriber::connect(context).await.ok_or("can't subscribe")?;
        ask(context, 0, keys().map(|key| format!("SET {key} 1 PX {TTL_MS}"))).await?;
        // If an event is lost silently, the operation never finishes.
        let mut awaited = BTreeSet::from_iter(keys());
        while let Some(first) = awaited.first() {
            if let Ok(key) = timeout(SILENCE_MAX, subscriber.next_expired()).await {
                awaited.remove(&key.ok_or("the subscriber was disconnected")?);
                continue;
            }
            let ttl = ask(context, 0, [format!("PTTL {first}")]).await?;
            tracing::info!(missing = awaited.len(), first, ?ttl, "no event has come");
            if ttl.first().and_then(Reply::number) > Some(TTL_MS) {
                return Err("a clock was ahead when the TTL was set".into());
            }
        }
        Ok(())
    }

    async fn check(&self, context: &Context) -> Probed {
        let exists = format!("EXISTS {}", Vec::from_iter(keys()).join(" "));
        expect("expired keys that exist", ask(context, 0, [exists]).await?, vec![Reply::Integer(0)])
    }
}
