//! Subscribes to `expired` events, while clients set short TTLs and cancel some of them. Each key is set once.

use std::collections::BTreeSet;
use std::pin::pin;

use async_trait::async_trait;
use futures_util::future::{join_all, select};
use parking_lot::Mutex;

use super::client::{Client, Patience};
use super::log::Log;
use super::resp::{Reply, request};
use super::subscriber::Subscriber;
use crate::scenario::Fault;
use crate::workloads::{Context, Workload};

const PREFIX: &str = "timer/";

#[derive(Debug, Default)]
pub(crate) struct Expiry {
    log: Log,
    /// The keys that any subscriber was told have expired.
    expired: Mutex<BTreeSet<String>>,
}

impl Expiry {
    /// Records events until the server closes the connection.
    async fn subscribe(&self, context: &Context) -> Option<()> {
        let mut subscriber = Subscriber::connect(context).await?;
        loop {
            let key = subscriber.next_expired().await?;
            self.expired.lock().extend(key.starts_with(PREFIX).then_some(key));
        }
    }
}

#[async_trait]
impl Workload for Expiry {
    async fn work(&self, context: &Context) {
        let writing = join_all(Client::for_each_database(context, &self.log).into_iter().map(work));
        let subscribing = async {
            while context.is_working() {
                self.subscribe(context).await;
                context.pause(1_000).await;
            }
        };
        select(pin!(writing), pin!(subscribing)).await;
    }

    async fn read(&self, _: &Context) {}

    fn violations(&self) -> Vec<String> {
        let expired = self.expired.lock();
        self.log.check(|calls| {
            let wrong = calls.iter().filter(|call| {
                let ["PERSIST" | "DEL", key] = *call.words().as_slice() else { return false };
                call.answer() == Some(&Reply::Integer(1)) && expired.contains(key)
            });
            wrong.map(|call| format!("the key was reported as expired: {call}")).collect()
        })
    }

    fn acknowledged(&self) -> usize {
        self.log.acknowledged(|word| word == "PX")
    }

    fn history(&self) -> Vec<String> {
        let mut lines = self.log.lines();
        lines.extend(self.expired.lock().iter().map(|key| format!("{key} has expired")));
        lines
    }
}

async fn work(mut client: Client) {
    let context = client.context.clone();
    // After a suspend the key has expired, although an owner with a wrong clock may still find it.
    let cancels = !context.world.scenario.has(|it| matches!(it, Fault::Sleep(_)));
    while context.is_working() {
        let key = format!("{PREFIX}{}", context.world.next_id());
        let set = format!("SET {key} v PX {}", context.draw.between(100, 3_000));
        let cancel = format!("{} {key}", if context.draw.chance(50) { "PERSIST" } else { "DEL" });
        // A fault can fail the setting, so it is repeated.
        let lines = [set.as_str(), "CONFIG SET notify-keyspace-events Ex"];
        for line in lines.into_iter().chain(cancels.then_some(cancel.as_str())) {
            client.send(vec![request(line)], Patience::draw(&context.draw, 0)).await;
            context.pause(1_000).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_whose_ttl_was_cancelled_must_not_expire() {
        for (reply, violations) in [(":1", 1), (":0", 0), ("-UNKNOWN", 0)] {
            let (log, expired) =
                (Log::of(&[("PERSIST k", reply)]), Mutex::new(["k".to_owned()].into()));
            assert_eq!(Expiry { log, expired }.violations().len(), violations);
        }
    }
}
