//! The final entity reads, after all faults have stopped.

use std::time::Duration;

use futures_util::future::join_all;
use kvs_check::history::Outcome;
use kvs_check::model::{counter, feed, register};
use tokio::time::sleep;

use super::client::PAGE;
use super::{Answer, Command, ENTITIES, EntityClient, Kind};
use crate::retry::{LAST_TRIES, RETRY};

/// The pause between attempts while waiting for an entity to be served again.
const PAUSE: Duration = Duration::from_millis(100);

impl EntityClient {
    /// Calls every entity until it responds.
    pub(crate) async fn call_all(&self) {
        let calls = ENTITIES.map(|(entity, kind)| async move {
            let command = match kind {
                Kind::Feed => Command::Feed(feed::Command::Len),
                Kind::Counter => Command::Counter(counter::Command::Get),
                Kind::Register => Command::Register(register::Command::Get),
            };
            while !matches!(self.call(entity, command.clone(), None, None).await, Outcome::Ok(_)) {
                sleep(PAUSE).await;
            }
        });
        join_all(calls).await;
    }

    /// Retries about half of this node's share of the commands with an unknown outcome, until each succeeds.
    pub(crate) async fn retry_unknown(&self) {
        let unknown =
            |call: &super::Call| call.id.is_some() && call.outcome().0 == Outcome::Unknown;
        let nodes = self.world.scenario.nodes;
        for index in self.world.calls.indexes(unknown) {
            if index % nodes != self.node || self.draw.chance(50) {
                continue;
            }
            for _ in 0..LAST_TRIES {
                if matches!(self.send(index).await, Outcome::Ok(_)) {
                    break;
                }
                sleep(RETRY).await;
            }
        }
    }

    /// Reads every entity completely.
    pub(crate) async fn read_all(&self, round: u64) {
        for (entity, kind) in ENTITIES {
            match kind {
                Kind::Feed => self.read_feed(entity, round).await,
                Kind::Counter => {
                    self.read(entity, Command::Counter(counter::Command::Get), round).await;
                }
                Kind::Register => {
                    self.read(entity, Command::Register(register::Command::Get), round).await;
                }
            }
        }
    }

    /// Reads a feed page by page.
    async fn read_feed(&self, entity: &'static str, round: u64) {
        self.read(entity, Command::Feed(feed::Command::Len), round).await;
        let mut from = None;
        loop {
            let page = feed::Command::All { from, limit: Some(PAGE) };
            let answer = self.read(entity, Command::Feed(page), round).await;
            let Some(Answer::Feed(feed::Answer::Entries(entries))) = answer else { return };
            match entries.last() {
                Some((eid, _)) if *eid > 1 => from = Some(*eid - 1),
                _ => return,
            }
        }
    }

    async fn read(&self, entity: &'static str, command: Command, round: u64) -> Option<Answer> {
        for _ in 0..LAST_TRIES {
            let outcome = self.call(entity, command.clone(), None, Some(round)).await;
            if let Outcome::Ok(answer) = outcome {
                return Some(answer);
            }
            sleep(RETRY).await;
        }
        None
    }
}
