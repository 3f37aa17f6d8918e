//! Record clients, which log their requests and the responses.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::{
    Batch, CallOptions, Consistency, Dba, DbaError, Key, RecordPage, RecordPlace, RecordRow, Scan,
};
use kvs_rng::coordinator::Ring;
use tokio::time::sleep;

use crate::history::{Action, Id, Outcome, id_of, value_of};
use crate::random::Draw;
use crate::world::{
    PARTITIONS, Phase, ROUNDS, ROWS, World, copied_key, key, often_used_keys, partition_name,
};

/// A client of one node.
pub(crate) struct Client {
    world: World,
    ring: Ring,
    node: usize,
    name: u64,
    draw: Draw,
    /// The random source for TTLs.
    lasting: Draw,
}

/// An operation in progress.
struct Begun {
    index: usize,
    since_ms: u64,
    /// The node's time at the start.
    node_ms: u64,
    /// The highest time that the node had shown before. Its time must never be lower.
    reached_ms: u64,
}

impl Client {
    pub(crate) fn new(world: &World, ring: Ring, node: usize, start: u64, number: usize) -> Self {
        let seed = world.scenario.seed;
        let name = format!("client {number} of node {node} start {start}");
        let (draw, lasting) = (Draw::new(seed, &name), Draw::new(seed, &format!("lasting {name}")));
        Self { world: world.clone(), ring, node, name: world.next_id(), draw, lasting }
    }

    /// Reads and writes until the faults end.
    pub(crate) async fn work(self) {
        while self.world.phase() == Phase::Working {
            if self.world.scenario.once {
                self.use_once().await
            } else {
                self.use_often().await
            }
            sleep(Duration::from_millis(self.draw.between(0, 150))).await;
        }
    }

    async fn use_often(&self) {
        let partition = self.draw.below(PARTITIONS);
        let key = key(partition, self.draw.below(ROWS));
        match self.draw.below(25) {
            0..7 => self.write([(key, Some(self.new_id()))].into()).await,
            7..9 => self.write([(key, None)].into()).await,
            9..12 => self.write(self.batch(partition)).await,
            12..14 => self.scan(partition, None).await,
            14..16 => self.write([(self.world.new_rare_key(), Some(self.new_id()))].into()).await,
            16..19 => {
                if let Some(key) = self.world.some_rare_key(|given| self.draw.below(given)) {
                    self.get(&key, None).await;
                }
            }
            _ => self.get(&key, None).await,
        }
    }

    /// Writes a key that is never written again, or deletes one, preferring recent keys.
    async fn use_once(&self) {
        let recent =
            |given: u64| given.saturating_sub(1 + self.draw.below(1 << self.draw.below(10)));
        match self.world.some_rare_key(recent).filter(|_| self.draw.chance(30)) {
            Some(key) => self.write([(key, None)].into()).await,
            None => self.write([(self.world.new_rare_key(), Some(self.new_id()))].into()).await,
        }
    }

    /// Reads every row.
    pub(crate) async fn read_all(&self, round: u64) {
        for key in self.world.keys() {
            self.get(&key, Some(round)).await;
        }
        for partition in 0..PARTITIONS {
            self.scan(partition, Some(round)).await;
        }
    }

    fn new_id(&self) -> Id {
        Id(self.world.next_id())
    }

    /// Generates writes to all rows of a partition, one in six of them a delete.
    fn batch(&self, partition: u64) -> BTreeMap<Key, Option<Id>> {
        let write = |row| {
            let is_delete = self.draw.below(6) == 0;
            (key(partition, row), (!is_delete).then(|| self.new_id()))
        };
        (0..ROWS).map(write).collect()
    }

    /// Reads all records, bucket by bucket. Returns `None` on failure.
    pub(crate) async fn save(&self) -> Option<Vec<RecordRow>> {
        let begun = self.begin(Action::Read, None);
        match self.records().await {
            Ok(records) => {
                let absent = self.world.keys().map(|key| (key, None));
                let mut found: BTreeMap<Key, Option<Id>> = absent.collect();
                found.extend(records.iter().map(|row| (row.key.clone(), id_of(&row.value))));
                self.end(begun, Ok(Outcome::Found(found)));
                Some(records)
            }
            Err(error) => {
                self.end(begun, Err(error));
                None
            }
        }
    }

    async fn records(&self) -> Result<Vec<RecordRow>, DbaError> {
        let (mut records, mut next) = (Vec::new(), Some(RecordPlace::default()));
        while let Some(index) = next {
            let page: RecordPage = self.ring.records(index, &CallOptions::default()).await?;
            records.extend(page.records);
            next = page.next;
        }
        Ok(records)
    }

    /// Restores copies of the frequently used records.
    pub(crate) async fn load(&self, number: u64, records: &[RecordRow]) {
        for key in often_used_keys() {
            let Some(row) = records.iter().find(|row| row.key == key) else { continue };
            let copy = [(copied_key(number, &key), id_of(&row.value))].into();
            self.write_with(copy, &CallOptions::default()).await;
        }
    }

    async fn write(&self, writes: BTreeMap<Key, Option<Id>>) {
        self.write_with(writes, &self.lasting()).await;
    }

    /// Picks a TTL. Some records expire within seconds, and others only if the machines are suspended.
    fn lasting(&self) -> CallOptions {
        let options = CallOptions::default();
        if !self.world.scenario.expires || !self.lasting.chance(40) {
            return options;
        }
        let is_short = self.lasting.chance(60);
        let (least, most) = if is_short { (50, 4_000) } else { (60_000, 3_600_000) };
        options.lasting(Duration::from_millis(self.lasting.between(least, most)))
    }

    async fn write_with(&self, writes: BTreeMap<Key, Option<Id>>, options: &CallOptions) {
        let begun = self.begin(Action::Write(writes.clone()), None);
        let result = self.send(&writes, options).await;
        self.end(begun, result.map(|()| Outcome::Done));
    }

    async fn send(
        &self,
        writes: &BTreeMap<Key, Option<Id>>,
        options: &CallOptions,
    ) -> Result<(), DbaError> {
        let Some((first, id)) = writes.first_key_value() else { return Ok(()) };
        if writes.len() == 1 {
            return match id {
                Some(id) => self.ring.put_with(first, value_of(*id), options).await,
                None => self.ring.delete(first).await,
            };
        }
        let batch = writes.iter().fold(Batch::new(), |batch, (key, id)| match id {
            Some(id) => batch.put(key.clustering(), value_of(*id)),
            None => batch.delete(key.clustering()),
        });
        self.ring.write_with(first.partition(), batch, options).await
    }

    async fn get(&self, key: &Key, round: Option<u64>) {
        let begun = self.begin(Action::Read, round);
        let found = self.ring.get_with(key, &options(round)).await;
        let found = found.map(|value| [(key.clone(), value.as_deref().and_then(id_of))].into());
        self.end(begun, found.map(Outcome::Found));
    }

    async fn scan(&self, partition: u64, round: Option<u64>) {
        let begun = self.begin(Action::Read, round);
        let name = partition_name(partition);
        let page = self.ring.scan_with(name.as_bytes(), &Scan::all(), &options(round)).await;
        let found = page.map(|page| {
            let absent = (0..ROWS).map(|row| (key(partition, row), None));
            let mut found: BTreeMap<Key, Option<Id>> = absent.collect();
            let rows = page.rows();
            found.extend(rows.map(|row| (Key::new(name, row.clustering), id_of(row.value))));
            found
        });
        self.end(begun, found.map(Outcome::Found));
    }

    fn begin(&self, action: Action, round: Option<u64>) -> Begun {
        let World { history, time, .. } = &self.world;
        let since_ms = time.ms();
        let index = history.begin(self.node, self.name, action, since_ms, round);
        let reached_ms = self.world.reached_ms(self.node);
        Begun { index, since_ms, node_ms: self.ring.coordinator().now_ms(), reached_ms }
    }

    fn end(&self, begun: Begun, result: Result<Outcome, DbaError>) {
        let Begun { index, since_ms, node_ms, reached_ms } = begun;
        // A node uses the ring's time while its own clock is off.
        let (own, now_ms) =
            (self.world.ended(self.node, since_ms), self.ring.coordinator().now_ms());
        let earliest = node_ms.min(now_ms).min(*own.start()).max(reached_ms);
        let ended = earliest..=node_ms.max(now_ms).max(*own.end());
        self.world.history.end(index, result, ended);
    }
}

/// Returns the read options. The last round reads all replicas.
fn options(round: Option<u64>) -> CallOptions {
    let is_last = round == Some(ROUNDS);
    let consistency = if is_last { Consistency::All } else { Consistency::Linearizable };
    CallOptions::default().consistency(consistency)
}
