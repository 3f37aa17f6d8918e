//! Clients replace a board's entries with numbered versions, while others read it from the owner and from replicas.
//! They also replace boards that nobody else writes, which must never conflict.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join3;
use kvs_consistency::Board;
use kvs_core::{Consistency, Outcome};
use kvs_sort::board::{BoardError, Column, Rules, Submission};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{Context, Workload};
use crate::retry::eventually;

#[derive(Debug, Default)]
pub(super) struct Rescoring {
    versions: Mutex<BTreeMap<i64, Version>>,
    /// The version that each read has found, and its start if it was linearizable.
    reads: Mutex<Vec<(Option<i64>, Option<u64>)>>,
    problems: Mutex<Vec<String>>,
}

#[derive(Clone, Copy, Debug)]
struct Version {
    began_ms: u64,
    /// The time of the acknowledgement.
    result: Result<u64, Outcome>,
}

/// Returns the members of a version, whose score is its number.
fn members(version: i64) -> Vec<i64> {
    (version % 7..10 + version % 30).collect()
}

fn board(context: &Context) -> Board<i64, i64> {
    context.entities.existing_board("rescored").with(context.options())
}

async fn replace(context: &Context, version: i64) -> Result<u64, BoardError> {
    board(context).declare(&Rules::new([Column::int("points")])).await?;
    let mut new = board(context).replacement().await?;
    for member in members(version) {
        new.add(Submission::new(member, version)).await?;
    }
    if context.draw.chance(50) { new.force() } else { new }.finish().await
}

impl Rescoring {
    /// Replaces the shared board. Returns `true` if that has failed, and a later replacement has begun.
    async fn rescore(&self, context: &Context) -> bool {
        let (version, began_ms) = (context.world.next_id() as i64, context.world.time.ms());
        self.versions.lock().insert(version, Version { began_ms, result: Err(Outcome::Unknown) });
        let result = replace(context, version)
            .await
            .inspect_err(|error| tracing::info!(version, %error, "a replacement failed"))
            .map(|_| context.world.time.ms())
            .map_err(|it| it.outcome());
        let mut versions = self.versions.lock();
        versions.insert(version, Version { began_ms, result });
        result.is_err() && versions.keys().next_back() != Some(&version)
    }

    /// Replaces a new board slowly, so that its bucket may get another owner before the end.
    async fn replace_unshared(&self, context: &Context) -> Result<(), BoardError> {
        let name = format!("unshared {}", context.world.next_id());
        let board = context.entities.existing_board::<i64, i64>(name.as_str());
        board.declare(&Rules::new([Column::int("points")])).await?;
        let mut new = board.replacement().await?;
        new.add(Submission::new(1, 1)).await?;
        context.pause(4_000).await;
        if let Err(BoardError::Dba(error)) = new.finish().await
            && error.is_conflict()
        {
            self.problems.lock().push(format!("nobody wrote {name}: {error}"));
        }
        Ok(())
    }

    async fn page(&self, context: &Context, consistency: Consistency) -> Result<(), BoardError> {
        let began_ms = (consistency == Consistency::Linearizable).then(|| context.world.time.ms());
        let page = board(context).with(context.options().consistency(consistency)).top(100).await?;
        let version = page.entries.first().map(|entry| entry.score);
        let expected = version
            .into_iter()
            .flat_map(|it| members(it).into_iter().map(move |member| (member, it)));
        if !page.entries.iter().map(|entry| (entry.member, entry.score)).eq(expected)
            || page.period.members != page.entries.len() as u64
        {
            self.problems.lock().push(format!("a page is not one version: {page:?}"));
        }
        self.reads.lock().push((version, began_ms));
        Ok(())
    }
}

#[async_trait]
impl Workload for Rescoring {
    async fn work(&self, context: &Context) {
        let writer = async {
            let pause_ms = 600 * context.world.scenario.nodes as u64;
            while context.is_working() {
                // Without a backoff, writers on a slow disk would keep aborting each other.
                if self.rescore(context).await {
                    sleep(Duration::from_millis(pause_ms)).await;
                }
                context.pause(pause_ms).await;
            }
        };
        let reader = async {
            while context.is_working() {
                let consistency = if context.draw.chance(50) {
                    Consistency::Eventual
                } else {
                    Consistency::Linearizable
                };
                self.page(context, consistency).await.ok();
                context.pause(300).await;
            }
        };
        let unshared = async {
            let context = context.named("unshared");
            while context.is_working() {
                self.replace_unshared(&context).await.ok();
                context.pause(500).await;
            }
        };
        join3(writer, reader, unshared).await;
    }

    async fn read(&self, context: &Context) {
        if self.acknowledged() > 0
            && let Err(error) = eventually(|| self.page(context, Consistency::Linearizable)).await
        {
            self.problems.lock().push(format!("the board can't be read: {error}"));
        }
    }

    fn violations(&self) -> Vec<String> {
        let (versions, mut problems) = (self.versions.lock(), self.problems.lock().clone());
        for (found, began_ms) in &*self.reads.lock() {
            let is_between = |written_ms, other: &Version| {
                written_ms < other.began_ms && other.result.is_ok_and(|ms| Some(ms) < *began_ms)
            };
            match found.and_then(|it| versions.get(&it)).map_or(Ok(0), |it| it.result) {
                Err(Outcome::NotApplied) => {
                    problems.push(format!("the refused version {found:?} was read"))
                }
                Ok(ms) if versions.values().any(|other| is_between(ms, other)) => {
                    problems.push(format!(
                        "the replaced version {found:?} was read at {began_ms:?} ms"
                    ));
                }
                _ => {}
            }
        }
        problems
    }

    fn acknowledged(&self) -> usize {
        self.versions.lock().values().filter(|version| version.result.is_ok()).count()
    }

    fn history(&self) -> Vec<String> {
        self.versions
            .lock()
            .iter()
            .map(|(number, version)| format!("{number}: {version:?}"))
            .collect()
    }
}
