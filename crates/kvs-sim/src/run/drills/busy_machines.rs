//! A ring on [busy machines](crate::cpu) gets slower, and nothing else.

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select, try_join_all};
use kvs_core::Database;

use super::outages::write_and_read;
use crate::check::Violation;
use crate::probes::{Probe, Probed};
use crate::redis::ask;
use crate::run::Driver;
use crate::scenario::Fault;
use crate::workloads::Context;
use crate::world::World;

const NO_FAILURES: &str = "busy machines fail no command";

/// The database of the large keys. No workload uses their names.
const DATABASE: u64 = 1;
/// The size of a set whose members take longer to look up than a command's usual deadline.
const LARGE: i64 = 6_000;
/// The size of a set that is too large for a transaction. A member takes two rows.
const COPIED: i64 = 900;
/// The number of members that one command adds, which fits into the smallest transaction.
const MEMBERS_AT_ONCE: usize = 400;
/// The number of small keys that each node uses.
const KEYS: usize = 8;
/// The longest that a node may work without yielding. The peers of a silent node close its connections after that.
const RUN_MAX: Duration = Duration::from_secs(2);
/// The timeout for a restarted node to announce its name.
const RENAMING_MS: u64 = 30_000;

impl Driver<'_> {
    /// Checks that no command fails and no bucket changes its owner, and then that a restarted node gets its buckets back.
    pub(super) fn keep_machines_busy(&mut self) -> Result<(), Violation> {
        let nodes = self.shuffled_nodes();
        let [first, second, ..] = *nodes else { return Ok(()) };
        self.probe(Probe::in_context(fill).at(first), "large keys are stored")?;
        self.probe(Probe::in_context(use_small_keys), "every node serves")?;
        self.until_in_shape()?;

        nodes.iter().for_each(|node| self.apply(Fault::Busy(*node, true)));
        // The first command starts before the nodes have noticed, so its deadline is the usual one.
        self.probe(Probe::in_context(subtract).at(first), NO_FAILURES)?;
        self.probe(Probe::in_context(use_all_buckets).at(first), NO_FAILURES)?;
        // Until the nodes notice, a late owner looks like a failed one. So the writes start only after its buckets have returned.
        self.until_in_shape()?;
        let before = self.take_overs_of_used_buckets()?;
        let subtraction = Probe::in_context(|it| during_writes(it.clone(), subtract(it)));
        self.probe(subtraction.at(first), NO_FAILURES)?;
        for node in [first, second] {
            let copy = Probe::in_context(|it| during_writes(it.clone(), copy_and_rename(it)));
            self.probe(copy.at(node), NO_FAILURES)?;
        }
        let longest = self.world.machines.iter().map(|it| it.disk.cpu().longest_run()).max();
        if let Some(longest) = longest.filter(|longest| *longest > RUN_MAX) {
            let what = format!("a node worked for {longest:?} without yielding");
            self.violations.push(Violation::new("long commands yield", None, what));
        }
        let take_overs = self.take_overs_of_used_buckets()? - before;
        if take_overs > 0 {
            let what = format!("{take_overs} take-overs, although no node has failed");
            self.violations.push(Violation::new("busy machines keep their buckets", None, what));
        }

        if self.can_spare_a_node() {
            self.apply(Fault::Kill(first));
            self.probe(Probe::on_keys(write_and_read), "busy machines survive a failure")?;
            let version = |world: &World| world.newest_layout().map(|layout| layout.version());
            let before = version(&self.world);
            self.apply(Fault::Rename(first));
            self.apply(Fault::Start(first));
            self.until("the layout did not change on busy machines", RENAMING_MS, |world| {
                version(world) > before
            })?;
            self.until_in_shape()?;
        }
        self.heal();
        self.until_healthy()
    }

    /// Uses the small keys through all nodes, and then returns the number of take-overs so far.
    fn take_overs_of_used_buckets(&mut self) -> Result<u64, Violation> {
        self.probe(Probe::in_context(use_small_keys), NO_FAILURES)?;
        Ok(self.world.reports().values().map(|report| report.counters.take_overs).sum())
    }
}

/// Stores the large keys.
async fn fill(context: Context) -> Probed {
    let mut commands = Vec::new();
    for (key, len) in [("{busy}large", LARGE), ("{busy}", COPIED)] {
        let members = Vec::from_iter((0..len).map(|member| format!("{} {member}", member % 97)));
        let add = |members: &[String]| format!("ZADD {key} {}", members.join(" "));
        commands.extend(members.chunks(MEMBERS_AT_ONCE).map(add));
    }
    ask(&context, DATABASE, commands).await.map(drop)
}

/// Looks up every member of the large set in the other one. No cache has those that are missing there.
async fn subtract(context: Context) -> Probed {
    run_long(&context, &["ZDIFF 2 {busy}large {busy}"], LARGE - COPIED).await
}

async fn copy_and_rename(context: Context) -> Probed {
    let commands = ["COPY {busy} {busy}2", "RENAME {busy}2 {busy}", "ZCARD {busy}"];
    run_long(&context, &commands, COPIED).await
}

/// Writes each small key once, without retries.
async fn use_small_keys(context: Context) -> Probed {
    let increment = |key| ask(&context, 0, [format!("INCR busy/{key}")]);
    try_join_all((0..KEYS).map(increment)).await.map(drop)
}

/// Gives each bucket an owner. Otherwise a timer in an idle bucket would cause a take-over.
async fn use_all_buckets(context: Context) -> Probed {
    let layout = context.kvs.node().and_then(|it| it.layout()).ok_or("there is no layout")?;
    // Every other database is within one bucket.
    let entities = context.entities.database(Database::ZERO);
    let key_in = |bucket| {
        let mut keys = (0..u32::MAX).map(|n| format!("idle/{n}"));
        keys.find(|key| layout.bucket_of(key.as_bytes()) == bucket)
    };
    try_join_all(layout.buckets().filter_map(key_in).map(|key| entities.type_of(key))).await?;
    Ok(())
}

/// Runs `commands` without retries. The last one must reply with `count`, or with that many elements.
async fn run_long(context: &Context, commands: &[&str], count: i64) -> Probed {
    let replies = ask(context, DATABASE, commands.iter().map(ToString::to_string)).await?;
    match replies.last().map(|last| last.number().unwrap_or(last.elements().len() as i64)) {
        Some(found) if found == count => Ok(()),
        _ => Err(format!("{commands:?} did not count {count} members").into()),
    }
}

/// Keeps writing the small keys until `large` has finished.
async fn during_writes(context: Context, large: impl Future<Output = Probed>) -> Probed {
    let small = async {
        loop {
            use_small_keys(context.clone()).await?;
        }
    };
    match select(pin!(large), pin!(small)).await {
        Either::Left((done, _)) | Either::Right((done, _)) => done,
    }
}
