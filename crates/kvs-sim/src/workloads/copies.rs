//! Clients add members to a set, while others fence the set and swap in a copy, as commands on large keys do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use futures_util::future::join;
use kvs_consistency::Set;
use kvs_core::{Outcome, Result};
use parking_lot::Mutex;

use super::{Context, Workload};
use crate::retry::eventually;

const NAME: &[u8] = b"copied";
/// With this many further members, a copy takes more than one step.
const PADDING: usize = 600;

#[derive(Debug, Default)]
pub(super) struct Copies {
    adds: Mutex<BTreeMap<String, Result<(), Outcome>>>,
    copies: Mutex<Vec<Result<(), Outcome>>>,
    /// Each running copy holds a clone.
    running: Arc<()>,
    /// The members that each node has read at the end.
    found: Mutex<Vec<Result<BTreeSet<String>>>>,
}

fn set(context: &Context) -> Set<String> {
    context.entities.set(NAME).with(context.options())
}

async fn replace_with_copy(context: &Context) -> Result<()> {
    let entities = &context.entities;
    set(context).add_all((0..PADDING).map(|n| format!("-{n}"))).await?;
    let fence = entities.fence([NAME.to_vec()].into(), context.draw.number()).await?;
    let mut build = entities.build(NAME).await?;
    fence.during(build.copy(entities.rows_of(NAME))).await?;
    // A long pause lets the fence expire.
    context.pause(if context.draw.chance(20) { 8_000 } else { 100 }).await;
    let transaction = fence.transaction(|_| true, &context.options()).await?;
    build.swap(&transaction, None).await?;
    transaction.commit().await
}

#[async_trait]
impl Workload for Copies {
    async fn work(&self, context: &Context) {
        let writer = async {
            while context.is_working() {
                let member = context.world.next_id().to_string();
                self.adds.lock().insert(member.clone(), Err(Outcome::Unknown));
                let added = set(context).add(member.clone()).await;
                self.adds.lock().insert(member, added.map(drop).map_err(|it| it.outcome()));
                context.pause(600).await;
            }
        };
        let copier = async {
            while context.is_working() {
                let running = self.running.clone();
                let copied = replace_with_copy(context).await;
                drop(running);
                self.copies.lock().push(copied.map_err(|it| it.outcome()));
                context.pause(1_500 * context.world.scenario.nodes as u64).await;
            }
        };
        join(writer, copier).await;
    }

    async fn read(&self, context: &Context) {
        // A copy can outlast the faults by half a minute, and the checks that follow need an idle ring.
        while Arc::strong_count(&self.running) > 1 {
            context.pause(100).await;
        }
        let members = eventually(|| async { set(context).members().await }).await;
        self.found.lock().push(members.map(BTreeSet::from_iter));
    }

    fn violations(&self) -> Vec<String> {
        let (adds, mut problems) = (self.adds.lock(), Vec::new());
        for found in &*self.found.lock() {
            match found {
                Ok(found)
                    if found.iter().filter(|it| it.starts_with('-')).count() % PADDING > 0 =>
                {
                    problems.push("a copy is incomplete".to_owned())
                }
                Ok(found) => problems.extend(adds.iter().filter_map(|(member, added)| {
                    match (added, found.contains(member)) {
                        (Ok(()), false) => Some(format!("the member {member} is lost")),
                        (Err(Outcome::NotApplied), true) => {
                            Some(format!("the refused member {member} was read"))
                        }
                        _ => None,
                    }
                })),
                Err(error) => problems.push(format!("the set can't be read: {error}")),
            }
        }
        problems
    }

    fn acknowledged(&self) -> usize {
        self.copies.lock().iter().flatten().count()
    }

    fn history(&self) -> Vec<String> {
        let (adds, copies) = (self.adds.lock(), self.copies.lock());
        let adds = adds.iter().map(|(member, added)| format!("add {member}: {added:?}"));
        adds.chain(copies.iter().map(|copied| format!("copy: {copied:?}"))).collect()
    }
}
