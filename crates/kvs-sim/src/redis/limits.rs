//! Replaces a hash in transactions and scripts, some of which exceed the [limits](crate::Scenario::limits) of a transaction.

use async_trait::async_trait;
use futures_util::future::join_all;

use super::client::{Client, Patience};
use super::log::{Call, Log};
use super::resp::{Reply, request};
use crate::workloads::{Context, Workload};

/// Ignores the failure of its last command, as a transaction does.
const SCRIPT: &str = "redis.call('DEL',KEYS[1])redis.pcall('HSET',KEYS[1],unpack(ARGV))return(1)";

#[derive(Debug, Default)]
pub(crate) struct Limits(Log);

#[async_trait]
impl Workload for Limits {
    async fn work(&self, context: &Context) {
        join_all(Client::for_each_database(context, &self.0).into_iter().map(work)).await;
    }

    async fn read(&self, context: &Context) {
        for mut client in Client::for_each_database(context, &self.0) {
            client.insist(vec![request("EXISTS replaced")]).await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.check(check)
    }

    fn acknowledged(&self) -> usize {
        self.0.acknowledged(|word| word == "HSET" || word == SCRIPT)
    }

    fn history(&self) -> Vec<String> {
        self.0.lines()
    }
}

async fn work(mut client: Client) {
    let context = client.context.clone();
    let (draw, limits) = (&context.draw, context.world.scenario.limits);
    while context.is_working() {
        let fields = match limits.filter(|_| draw.chance(20)) {
            Some(limits) if draw.chance(30) => format!("0 {}", "1".repeat(limits.bytes)),
            limits => {
                let last = limits.map_or(0, |it| it.ops);
                Vec::from_iter((0..=last).map(|field| format!("{field} 1"))).join(" ")
            }
        };
        let lines = match draw.chance(50) {
            true => format!("MULTI; DEL replaced; HSET replaced {fields}; EXEC"),
            false => format!("EVAL {SCRIPT} 1 replaced {fields}"),
        };
        client.send(lines.split("; ").map(request).collect(), Patience::draw(draw, 0)).await;
        client.send(vec![request("EXISTS replaced")], Patience::draw(draw, 0)).await;
        context.pause(3_000).await;
    }
}

/// Checks that the hash is never missing after it was found once.
fn check(calls: &[Call]) -> Vec<String> {
    let reads = |exists| {
        let is_read = |it: &&Call| it.words().first() == Some(&"EXISTS");
        calls.iter().filter(is_read).filter(move |it| it.answer() == Some(&Reply::Integer(exists)))
    };
    let was_found = |missing: &&Call| {
        reads(1).any(|found| {
            found.exchange.database == missing.exchange.database
                && found.returned < Some(missing.exchange.invoked)
        })
    };
    reads(0).filter(was_found).map(|call| format!("a DEL was committed alone: {call}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replaced_hash_must_not_disappear() {
        let holds = |first, second| {
            Limits(Log::of(&[("EXISTS h", first), ("EXISTS h", second)])).violations().is_empty()
        };
        assert!(holds(":0", ":1") && holds(":1", "-UNAVAILABLE") && !holds(":1", ":0"));
    }
}
