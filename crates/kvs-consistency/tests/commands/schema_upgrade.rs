//! Schema migration of table records.

use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use kvs_consistency::{Answer, Entities, Executor};
use kvs_core::codec::Initial;
use kvs_core::{CallOptions, Result, Schema, Versioned};
use kvs_sort::table::Indexes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::commands::Setup;

#[derive(Serialize, Deserialize)]
struct Player {
    name: String,
}

#[derive(Serialize, Deserialize)]
struct PlayerV2 {
    name: String,
    caps: u32,
}

impl Schema for Player {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for PlayerV2 {
    const VERSION: u32 = 2;
    type Previous = Player;

    fn migrate(Player { name }: Player) -> Self {
        Self { name, caps: 0 }
    }
}

/// A router that records when each command starts and ends.
struct Timed(Executor, Mutex<Vec<(Instant, Instant)>>);

#[async_trait]
impl Entities for Timed {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let began = Instant::now();
        let answer = self.0.execute(name, command, options).await;
        self.1.lock().unwrap().push((began, Instant::now()));
        answer
    }
}

#[tokio::test]
async fn an_upgrade_pauses_as_long_as_each_step_took() {
    let entities = Setup::new(false).entities;
    let players = entities.table::<u32, Player>("t", &Indexes::new()).await.unwrap();
    for first in [0, 200] {
        let records = (first..first + 200).map(|key| (key, Player { name: key.to_string() }));
        players.put_all(&records.collect::<Vec<_>>()).await.unwrap();
    }
    let timed = Arc::new(Timed(entities, Mutex::default()));
    let players = Executor::remote(timed.clone());
    let players = players.existing_table::<u32, Versioned<PlayerV2>>("t");
    assert_eq!(players.upgrade().await.unwrap(), 400);

    // Each step fetches records and replaces them.
    let commands = timed.1.lock().unwrap();
    let [(began, _), (_, ended), (next, _), _] = commands[..] else {
        panic!("{} commands", commands.len())
    };
    assert!(next - ended >= ended - began);
}
