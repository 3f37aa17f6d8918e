//! Many readers of one counter. Each must see every value that was observed before its call, less the age that it accepts.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, FutureExt, Shared, join, join_all};
use parking_lot::Mutex;

use super::{Context, Workload};
use crate::rules::Rule;

const NAME: &str = "hot";
/// The maximum age of each of a node's readers, in milliseconds.
const READERS: [u64; 8] = [0, 0, 0, 0, 0, 0, 100, 1_000];
/// The difference that one tick of the simulation can make to an age.
const TICK_MS: u64 = 8;

/// A node's last read, which the next one joins without [`Rule::FreshSharedReads`].
type LastRead = Mutex<Option<Shared<BoxFuture<'static, Option<i64>>>>>;

#[derive(Debug, Default)]
pub(super) struct HotReads {
    /// The time and the value of each acknowledged increment.
    sums: Mutex<Vec<(u64, i64)>>,
    problems: Mutex<Vec<String>>,
}

impl HotReads {
    async fn get(&self, context: &Context, age_ms: u64, last: &LastRead) {
        let options = context.options().max_age(Duration::from_millis(age_ms));
        let (counter, began_ms) =
            (context.entities.register::<i64>(NAME).with(options), context.world.time.ms());
        let mut read = async move { Some(counter.get().await.ok()?.unwrap_or(0)) }.boxed().shared();
        if age_ms == 0 && context.world.scenario.without == Some(Rule::FreshSharedReads) {
            let mut last = last.lock();
            last.take_if(|last| last.peek().is_some());
            read = last.get_or_insert(read).clone();
        }
        let Some(found) = read.await else { return };
        let since_ms =
            if age_ms == 0 { began_ms } else { began_ms.saturating_sub(age_ms + TICK_MS) };
        if let Some((ms, sum)) =
            self.sums.lock().iter().find(|(ms, sum)| *ms < since_ms && *sum > found)
        {
            let problem = format!(
                "a stale read at {began_ms} ms with an age of {age_ms} ms got {found}, after {sum} at {ms} ms"
            );
            self.problems.lock().push(problem);
        }
    }
}

#[async_trait]
impl Workload for HotReads {
    async fn work(&self, context: &Context) {
        let last = &LastRead::default();
        while context.is_working() {
            let writer = async {
                let counter = context.entities.register::<i64>(NAME).with(context.options());
                let sum = counter.increment(1).await;
                self.sums.lock().extend(sum.map(|sum| (context.world.time.ms(), sum)));
            };
            let readers = READERS.map(|age_ms| async move {
                context.pause(40).await;
                self.get(context, age_ms, last).await;
            });
            join(writer, join_all(readers)).await;
            context.pause(300).await;
        }
    }

    async fn read(&self, context: &Context) {
        self.get(context, 0, &LastRead::default()).await;
    }

    fn violations(&self) -> Vec<String> {
        self.problems.lock().clone()
    }

    fn acknowledged(&self) -> usize {
        self.sums.lock().len()
    }

    fn history(&self) -> Vec<String> {
        self.sums.lock().iter().map(|(ms, sum)| format!("{sum} at {ms} ms")).collect()
    }
}
