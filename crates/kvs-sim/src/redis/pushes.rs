//! Pushes to lists in database 0, also from scripts that don't declare their key. During a move, such a key moves on first use.

use async_trait::async_trait;
use kvs_check::history::Outcome;

use super::client::{Client, Patience};
use super::log::{Call, Log};
use super::resp::{Reply, request};
use crate::workloads::{Context, Workload};

const LISTS: u64 = 12;
/// Pushes to a key that it doesn't declare.
const SCRIPT: &str = "return(redis.call(unpack(ARGV)))";

#[derive(Debug, Default)]
pub(crate) struct Pushes(Log);

#[async_trait]
impl Workload for Pushes {
    async fn work(&self, context: &Context) {
        let Some(mut client) = Client::new(context, &self.0, "client", 0) else { return };
        while context.is_working() {
            let mut line =
                format!("RPUSH list/{} {}", context.draw.below(LISTS), context.world.next_id());
            if context.draw.chance(30) {
                line = format!("EVAL {SCRIPT} 0 {line}");
            }
            client.send(vec![request(&line)], Patience::draw(&context.draw, 0)).await;
            context.pause(150).await;
        }
    }

    async fn read(&self, context: &Context) {
        if let Some(mut client) = Client::new(context, &self.0, "reader", 0) {
            client
                .insist((0..LISTS).map(|n| request(&format!("LRANGE list/{n} 0 -1"))).collect())
                .await;
        }
    }

    fn violations(&self) -> Vec<String> {
        self.0.check(check)
    }

    fn acknowledged(&self) -> usize {
        self.0.acknowledged(|word| word == "RPUSH")
    }

    fn history(&self) -> Vec<String> {
        self.0.lines()
    }
}

/// Checks that each final read has every acknowledged item at the position in its reply, and none twice or after a refusal.
fn check(calls: &[Call]) -> Vec<String> {
    let mut violations = Vec::new();
    for read in calls {
        let ["LRANGE", list, ..] = *read.words().as_slice() else { continue };
        let Some(items) = read.answer().map(Reply::strings) else { continue };
        for push in calls {
            let [.., "RPUSH", key, item] = *push.words().as_slice() else { continue };
            let found = (1_i64..).zip(&items).filter(|(_, it)| **it == item);
            let positions = Vec::from_iter(found.map(|(position, _)| position));
            let holds = match push.outcome() {
                Outcome::Ok(length) => positions == length.number().as_slice(),
                Outcome::NotApplied => positions.is_empty(),
                Outcome::Unknown => positions.len() <= 1,
            };
            if key == list && !holds {
                violations.push(format!("the item is at the positions {positions:?}: {push}"));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_push_must_be_neither_lost_nor_repeated() {
        let holds = |push, list| {
            Pushes(Log::of(&[("RPUSH l a", push), ("LRANGE l", list)])).violations().is_empty()
        };
        assert!(holds(":1", "*1 +a") && holds("-UNKNOWN", "*0"));
        assert!(!holds(":1", "*0") && !holds(":1", "*2 +a +a") && !holds("-UNAVAILABLE", "*1 +a"));
    }
}
