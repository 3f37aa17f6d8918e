//! Change tracking for the *followers* of a table, such as full-text indexes.
//!
//! ```text
//! dirty key    follower number │ key │ moment: u64
//! ```
//!
//! Every write marks its record dirty for each follower, in the same batch. So a follower misses no change, and a
//! frequently changed record still has only one dirty key. The *moment* is the table's change counter: a dirty key is
//! deleted only when the follower acknowledges at least that counter. For a new follower, the steps of [`Table::build`]
//! mark all records dirty.

use std::ops::Bound;

use kvs_core::codec::Bytes;
use kvs_core::limits::PAGE_BYTES_MAX;
use kvs_core::{Batch, Op, Result, Scan};
use serde::{Deserialize, Serialize};

use super::build::{BUILD_RECORDS, Built};
use super::key::TableKey;
use super::state::{Stage, State};
use super::write::PendingWrite;
use super::{Table, TableError};
use crate::generation::CLEANUP_ROWS_MAX;
use kvs_core::entity::within;

/// The maximum number of followers of a table.
pub const FOLLOWERS_MAX: usize = 4;

/// A follower's entry in the header.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Follower {
    pub(super) name: String,
    /// The number in its dirty keys. It increases whenever the follower must start from scratch.
    pub(super) number: u32,
    /// The progress of marking the existing records dirty.
    pub(super) stage: Stage,
}

/// A snapshot of some changed records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The follower's number. If it differs from the previous one, the follower must discard its copy.
    pub number: u32,
    /// The table's change counter at the time of the snapshot.
    pub moment: u64,
    /// Keys, each with its encoded record, or `None` if the record was deleted.
    pub records: Vec<(TableKey, Option<Bytes>)>,
    /// Whether more records are dirty.
    pub more: bool,
    /// Whether all records that predate the follower are marked dirty. If not, [`Table::build`] must continue.
    pub is_ready: bool,
}

impl Table {
    /// Registers `follower` for all existing records and all future changes. Returns the number that its [`Changes`]
    /// will have, which is at least `from`. An existing follower of this name starts from scratch.
    ///
    /// # Errors
    /// [`Declaration`](TableError::Declaration) if the table already has [`FOLLOWERS_MAX`] other followers.
    pub async fn follow(&self, follower: &str, from: u32) -> Result<u32, TableError> {
        let mut pending = self.begin_write().await?;
        pending.state.unfollow(follower);
        if pending.state.followers.len() >= FOLLOWERS_MAX {
            let problem = format!("it already has the maximum of {FOLLOWERS_MAX} followers");
            return Err(TableError::Declaration { name: self.name(), problem });
        }
        let number = pending.state.follow(follower.to_owned(), from);
        pending.write(false).await?;
        Ok(number)
    }

    /// Removes a follower, and returns whether it existed. Its dirty keys remain until a [`cleanup`](Self::cleanup).
    pub async fn unfollow(&self, follower: &str) -> Result<bool, TableError> {
        let mut pending = self.begin_write().await?;
        let followed = pending.state.unfollow(follower);
        pending.write(true).await?;
        Ok(followed)
    }

    /// Removes all followers, and returns whether there were any. A copy of a table needs this, because no follower
    /// knows its name. The dirty keys remain until a [`cleanup`](Self::cleanup).
    pub async fn unfollow_all(&self) -> Result<bool, TableError> {
        let mut pending = self.begin_write().await?;
        let followers = std::mem::take(&mut pending.state.followers);
        pending.state.dropped.extend(followers.iter().map(|follower| follower.number));
        pending.write(true).await?;
        Ok(!followers.is_empty())
    }

    /// Returns a page of the changed records that `follower` hasn't [acknowledged](Self::seen).
    ///
    /// # Errors
    /// [`NoIndex`](TableError::NoIndex) if the table has no such follower.
    pub async fn changes(&self, follower: &str) -> Result<Changes, TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let Some(found) = state.followers.iter().find(|it| it.name == follower) else {
            let (name, index) = (self.name(), follower.to_owned());
            return Err(TableError::NoIndex { name, index, others: state.listed() });
        };
        let (number, moment) = (found.number, state.changes);
        let mut changes = Changes { number, moment, ..Changes::default() };
        if found.stage != Stage::Ready {
            return Ok(changes);
        }
        changes.is_ready = true;
        let prefix = state.terms(number);
        let page = self.rows.scan(&Scan::prefix(&prefix[..]).limit(CLEANUP_ROWS_MAX)).await?;
        changes.more = page.resume.is_some();
        let mut bytes = 0;
        for row in page.rows() {
            let key = TableKey::from(row.clustering.get(prefix.len()..).unwrap_or_default());
            let record = self.rows.get(state.record(key.bytes())).await?;
            bytes += record.as_ref().map_or(0, Vec::len);
            if bytes > PAGE_BYTES_MAX && !changes.records.is_empty() {
                changes.more = true;
                break;
            }
            changes.records.push((key, record.map(Bytes)));
        }
        Ok(changes)
    }

    /// Acknowledges the [`Changes`] with this number and moment, up to and including the key `last`.
    pub async fn seen(
        &self,
        follower: &str,
        number: u32,
        moment: u64,
        last: &TableKey,
    ) -> Result<(), TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        if !state.followers.iter().any(|it| it.name == follower && it.number == number) {
            return Ok(());
        }
        let acknowledged = (Bound::Unbounded, Bound::Included(last.bytes().to_vec()));
        let acknowledged =
            Scan::range(within(&state.terms(number), acknowledged)).limit(CLEANUP_ROWS_MAX);
        let page = self.rows.scan(&acknowledged).await?;
        let mut batch = Batch::new();
        for row in page.rows() {
            // A key that was marked again after the snapshot stays dirty.
            if row.value <= &moment.to_be_bytes()[..] {
                batch.push(Op::Delete { clustering: row.clustering.to_vec() });
            }
        }
        if !batch.is_empty() {
            self.rows.write(batch.making_room()).await?;
        }
        Ok(())
    }
}

impl State {
    fn follow(&mut self, name: String, from: u32) -> u32 {
        let stage = match self.len() {
            0 => Stage::Ready,
            _ => Stage::Building { after: Vec::new() },
        };
        let number = self.take_number(from);
        self.followers.push(Follower { name, number, stage });
        number
    }

    fn unfollow(&mut self, name: &str) -> bool {
        let Some(at) = self.followers.iter().position(|it| it.name == name) else { return false };
        let follower = self.followers.remove(at);
        self.dropped.push(follower.number);
        true
    }
}

impl PendingWrite {
    /// Marks the next page of records dirty for the first follower that still needs them.
    pub(super) async fn mark(mut self) -> Result<Built, TableError> {
        let building = self.state.followers.iter().enumerate();
        let Some((at, number, after)) = building.into_iter().find_map(|(at, it)| match &it.stage {
            Stage::Building { after } => Some((at, it.number, after.clone())),
            Stage::Ready => None,
        }) else {
            return Ok(Built::All);
        };
        let prefix = self.state.records();
        let range = within(&prefix, (Bound::Excluded(after), Bound::Unbounded));
        let page = self.rows.scan(&Scan::range(range).limit(BUILD_RECORDS)).await?;
        // Advance the counter, so that earlier acknowledgements don't cover these keys.
        self.state.changes += 1;
        let moment = self.state.changes.to_be_bytes();
        let (mut batch, mut last) = (Batch::new(), Vec::new());
        for row in page.rows() {
            last = row.clustering.get(prefix.len()..).unwrap_or_default().to_vec();
            batch = batch.put(self.state.term(number, &[], &last), moment);
        }
        self.rows.write(batch).await?;
        if let Some(follower) = self.state.followers.get_mut(at) {
            follower.stage = match page.resume {
                Some(_) => Stage::Building { after: last },
                None => Stage::Ready,
            };
        }
        self.write(false).await?;
        Ok(Built::More)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use kvs_core::codec::{JsonRecord, Record};
    use kvs_core::entity::header;
    use kvs_core::{Dba, Key, RowKind, Store, Value as _};
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::table::Indexes;

    #[derive(Clone, Debug)]
    enum Step {
        Put(u8, u8),
        Delete(u8),
        Clear,
        Ask,
        /// Applies an earlier reply, and then either acknowledges it or crashes.
        Apply {
            asked: usize,
            acknowledges: bool,
        },
        Refollow,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            8 => (0..6_u8, any::<u8>()).prop_map(|(key, value)| Step::Put(key, value)),
            3 => (0..6_u8).prop_map(Step::Delete),
            1 => Just(Step::Clear),
            6 => Just(Step::Ask),
            6 => (0..4_usize, any::<bool>()).prop_map(|(asked, acknowledges)| Step::Apply { asked, acknowledges }),
            1 => Just(Step::Refollow),
        ]
    }

    /// A follower's copy, and the number and counter that it reflects.
    #[derive(Default)]
    struct Copy {
        at: (u32, u64),
        records: BTreeMap<TableKey, Bytes>,
    }

    impl Copy {
        /// Applies changes, unless the copy already has later ones.
        fn apply(&mut self, changes: &Changes) -> bool {
            let at = (changes.number, changes.moment);
            if !changes.is_ready || at < self.at {
                return false;
            }
            if at.0 > self.at.0 {
                self.records.clear();
            }
            self.at = at;
            for (key, record) in &changes.records {
                match record {
                    Some(record) => self.records.insert(key.clone(), record.clone()),
                    None => self.records.remove(key),
                };
            }
            true
        }
    }

    async fn seen(table: &Table, changes: &Changes) {
        if let Some((last, _)) = changes.records.last() {
            table.seen("i", changes.number, changes.moment, last).await.unwrap();
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(128))]

        /// The copy converges, however late replies are applied and wherever the follower crashes.
        #[test]
        fn a_copy_gets_every_change(steps in prop::collection::vec(step(), 1..60)) {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let table = Table::new(Arc::new(Store::memory().rows(RowKind::Entity)), "t");
                table.declare(&Indexes::new()).await.unwrap();
                let key = |key: u8| TableKey::new(&key).unwrap();
                let old = json!({ "n": 7 }).to_record().unwrap();
                table.put_all(vec![(key(0), old.clone()), (key(9), old)]).await.unwrap();
                table.follow("i", 0).await.unwrap();
                let (mut copy, mut asked) = (Copy::default(), Vec::new());
                for step in steps {
                    match step {
                        Step::Put(at, n) => {
                            let record = json!({ "n": n }).to_record().unwrap();
                            table.put_all(vec![(key(at), record)]).await.unwrap();
                        }
                        Step::Delete(at) => drop(table.delete_all(&[key(at)]).await.unwrap()),
                        Step::Clear => drop(table.clear().await.unwrap()),
                        Step::Ask => asked.push(table.changes("i").await.unwrap()),
                        Step::Apply { asked: at, acknowledges } => {
                            let Some(changes) = asked.iter().rev().nth(at) else { continue };
                            if copy.apply(changes) && acknowledges {
                                seen(&table, changes).await;
                            }
                        }
                        Step::Refollow => drop(table.follow("i", 0).await.unwrap()),
                    }
                }
                loop {
                    let changes = table.changes("i").await.unwrap();
                    if !changes.is_ready {
                        table.build().await.unwrap();
                        continue;
                    }
                    assert!(copy.apply(&changes));
                    seen(&table, &changes).await;
                    if !changes.more {
                        break;
                    }
                }
                let mut records = BTreeMap::new();
                for at in 0..10 {
                    if let Some(record) = table.get(&key(at)).await.unwrap() {
                        records.insert(key(at), Bytes(record.to_bytes().unwrap()));
                    }
                }
                assert_eq!(copy.records, records);
                assert_eq!(table.changes("i").await.unwrap().records, []);
            });
        }
    }

    #[tokio::test]
    async fn unfollowing_restores_the_version_1_format() {
        let rows: Arc<dyn Dba> = Arc::new(Store::memory().rows(RowKind::Entity));
        let table = Table::new(rows.clone(), "t");
        table.declare(&Indexes::new()).await.unwrap();
        let record = JsonRecord { version: 1, text: "{}".to_owned() };
        table.put_all(vec![(TableKey::new(&true).unwrap(), record.clone())]).await.unwrap();
        let all = async || {
            let page = rows.scan(b"t", &Scan::all()).await.unwrap();
            page.rows().map(|row| (row.clustering.to_vec(), row.value.to_vec())).collect::<Vec<_>>()
        };
        let before = all().await;

        table.follow("i", 0).await.unwrap();
        assert!(!table.changes("i").await.unwrap().is_ready);
        while table.build().await.unwrap() != Built::All {}
        let header = rows.get(&Key::new("t", header::CLUSTERING)).await.unwrap().unwrap();
        // The follower's name, number and stage, then the change counter.
        assert!(header.starts_with(b"\x01\x05table\x01\x02"), "{}", header.escape_ascii());
        assert!(header.ends_with(b"\x01\x01i\x00\x00\x01"), "{}", header.escape_ascii());
        let mark = (b"\x10\x00\x01\0\0\0\0\x01\x01".to_vec(), 1_u64.to_be_bytes().to_vec());
        assert!(all().await.contains(&mark), "{:?}", all().await);

        assert!(table.unfollow("i").await.unwrap());
        assert!(!table.unfollow("i").await.unwrap());
        while table.cleanup(10).await.unwrap().more {}
        let after = all().await;
        assert_eq!(after[1..], before[1..]);
        assert!(after[0].1.starts_with(b"\x01\x05table\x01\x01"));

        for n in 0..FOLLOWERS_MAX {
            table.follow(&n.to_string(), 0).await.unwrap();
        }
        table.follow("0", 0).await.unwrap();
        let error = table.follow("i", 0).await.unwrap_err();
        assert!(matches!(error, TableError::Declaration { .. }), "{error}");
    }
}
