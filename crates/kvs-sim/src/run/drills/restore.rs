//! The cluster is saved, changed, and replaced with the archive. Afterwards it must hold exactly what was saved.
//!
//! Often a first attempt is interrupted, because its client hangs up or its node crashes. The cluster must then refuse
//! writes. Often one node misses the last attempt, and returns with the replaced data.

use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::{Either, select, try_join_all};
use kvs::Kvs;
use kvs::archive::RestoreOptions;
use kvs_core::{CallOptions, Consistency, Database, Key, RecordPlace};
use tokio::time::sleep;

use crate::backup::wallet::{self, Wallet};
use crate::backup::{Archive, Contents};
use crate::check::Violation;
use crate::probes::{Probe, Probed, with_retries};
use crate::run::Driver;
use crate::run::stages::REPAIR_MS;
use crate::scenario::Fault;
use crate::world::{ROWS, World, key};

/// The longest time from blocking writes to an interruption. Most restores take longer.
const INTERRUPT_MS: u64 = 1_000;
/// The timeout for a restore to begin, and for the ring to notice its interruption.
const NOTICING_MS: u64 = 30_000;
/// The time for nodes to notice that another one is down.
const DETECTING_MS: u64 = 3_000;
/// The time for committed writes to reach the stored rows, in which GC looks for entities.
const APPLYING_MS: u64 = 3_000;
/// The pause between the reads during a restore.
const READ_PAUSE: Duration = Duration::from_millis(20);

/// A key that exists before and after the restore.
const KEPT: &str = "kept by the restore";
const WALLET: Wallet = Wallet("replaced/wallet");

/// The archive, and the cluster's contents when it was saved.
type Saved = Arc<(OnceLock<Archive>, OnceLock<Contents>)>;

impl Driver<'_> {
    pub(super) fn restore(&mut self) -> Result<(), Violation> {
        let [first, second, ..] = *self.shuffled_nodes() else { return Ok(()) };
        let saved = Saved::default();
        let repair =
            Probe::new(|_, kvs| async move { with_retries(|| repair_records(&kvs)).await });
        self.probe(repair, "a healthy cluster reads all replicas")?;
        self.wait(REPAIR_MS)?;
        self.probe(with(&saved, save).at(first), "a healthy cluster can be saved")?;
        self.collect_garbage()?;
        self.probe(with(&saved, read_and_change).at(first), "a saved cluster serves")?;

        if self.draw.chance(70) {
            self.interrupt(first, with(&saved, restore))?;
        }
        if self.draw.chance(50) && self.can_spare_a_node() {
            self.apply(Fault::Kill(first));
            self.wait(DETECTING_MS)?;
        }
        self.probe(with(&saved, restore).at(second), "a restore finishes")?;
        self.apply(Fault::Start(first));
        self.until_healthy()?;
        self.collect_garbage()?;
        // A walk leaves its failures to the next one, for example while a bucket changes its owner.
        if self.failure_of(with(&saved, compare).at(first))?.is_some() {
            self.collect_garbage()?;
            self.probe(
                with(&saved, compare).at(first),
                "a replacing restore yields what was saved",
            )?;
        }
        self.probe(Probe::new(retry_orders).at(first), "a retry counts once after a restore")
    }

    /// An archive may hold the rows of cleared items, which GC deletes at any time. Comparisons must not see them.
    ///
    /// This relies on a backup from snapshots. After a blocking one, GC fails on the nodes that still block writes.
    pub(in crate::run) fn collect_garbage(&mut self) -> Result<(), Violation> {
        self.wait(APPLYING_MS)?;
        let compact = Probe::new(|_, kvs| async move { Ok(kvs.compact().await?) });
        self.probe(compact, "a healthy node can be compacted")
    }

    /// Starts `restore` at `node`, and interrupts it.
    fn interrupt(&mut self, node: usize, restore: Probe) -> Result<(), Violation> {
        let saver = |world: &World| world.newest_layout().and_then(|it| it.saver().cloned());
        self.world.probes.begin(restore.at(node));
        self.until("a restore did not begin", NOTICING_MS, |world| saver(world).is_some())?;
        self.wait(self.draw.below(INTERRUPT_MS))?;
        if self.draw.chance(40) {
            self.apply(Fault::Kill(node));
            self.apply(Fault::Start(node));
        }
        let _ = self.world.probes.end();
        self.until("an interrupted restore was not noticed", NOTICING_MS, |world| {
            world.all_reports().is_some() && saver(world).is_none_or(|it| it.is_interrupted())
        })?;
        if saver(&self.world).is_none() {
            // It had already finished.
            return Ok(());
        }
        self.probe(Probe::new(expect_refusal), "an interrupted restore blocks writes")
    }
}

/// Returns a probe that runs `task` with the shared archive.
fn with<F: Future<Output = Probed> + 'static>(saved: &Saved, task: fn(Saved, Kvs) -> F) -> Probe {
    let saved = saved.clone();
    Probe::new(move |_, kvs| task(saved.clone(), kvs))
}

/// Makes all replicas agree on the records that this node holds. Until anti-entropy runs, a write with an unknown outcome may be on
/// only one of them. The archive and the contents are read from different quorums, so only one of the two might have it.
async fn repair_records(kvs: &Kvs) -> Probed {
    let [own, all] =
        [Consistency::Eventual, Consistency::All].map(|it| CallOptions::default().consistency(it));
    let (records, mut next) = (kvs.records(), Some(RecordPlace::default()));
    while let Some(place) = next {
        let page = kvs.record_page(place, &own).await?;
        try_join_all(page.records.iter().map(|it| records.get_with(&it.key, &all))).await?;
        next = page.next;
    }
    Ok(())
}

async fn save(saved: Saved, kvs: Kvs) -> Probed {
    with_retries(|| WALLET.credit(&kvs, wallet::SAVED)).await?;
    let kept = kvs.register::<u64>(KEPT);
    with_retries(|| kept.set(&1)).await?;
    let archive = Archive::new()?;
    kvs.save(archive.path(), |_| {}).await?;
    let _ = saved.0.set(archive);
    Ok(())
}

async fn read_and_change(saved: Saved, kvs: Kvs) -> Probed {
    let _ = saved.1.set(with_retries(|| Contents::read(&kvs)).await?);
    with_retries(|| change(&kvs)).await
}

/// Adds, overwrites and deletes entities and records.
async fn change(kvs: &Kvs) -> Probed {
    for database in Database::all().take(2) {
        kvs.database(database).register::<u64>("unsaved").set(&1).await?;
    }
    WALLET.credit(kvs, wallet::UNDONE).await?;
    kvs.feed::<String>("feed/goals").add(&"unsaved".to_owned()).await?;
    kvs.entities().remove("feed/cards", &CallOptions::default()).await?;
    kvs.records().put(&Key::from("unsaved"), vec![1]).await?;
    for row in 0..ROWS {
        kvs.records().put(&key(0, row), vec![1]).await?;
        kvs.records().delete(&key(1, row)).await?;
    }
    Ok(())
}

async fn restore(saved: Saved, kvs: Kvs) -> Probed {
    let archive = saved.0.get().ok_or("there is no archive")?;
    let options = RestoreOptions::default().replace(true);
    let restored = pin!(with_retries(|| kvs.restore(archive.path(), &options, |_| {})));
    let missed = pin!(async {
        while !is_missing(&kvs).await {
            sleep(READ_PAUSE).await;
        }
    });
    match select(restored, missed).await {
        Either::Left((restored, _)) => Ok(restored.map(drop)?),
        Either::Right(_) => Err("a key was reported as missing".into()),
    }
}

async fn is_missing(kvs: &Kvs) -> bool {
    matches!(kvs.register::<u64>(KEPT).get().await, Ok(None))
}

async fn retry_orders(_: usize, kvs: Kvs) -> Probed {
    with_retries(|| WALLET.retry(&kvs)).await?;
    with_retries(|| WALLET.check(&kvs)).await
}

async fn expect_refusal(_: usize, kvs: Kvs) -> Probed {
    if is_missing(&kvs).await {
        return Err("a key was reported as missing".into());
    }
    let record = kvs.records().put(&Key::from("refused"), vec![1]).await;
    let entity = kvs.register::<u64>("refused").set(&1).await;
    if record.is_ok() || entity.is_ok() {
        return Err(format!("a record got {record:?}, and an entity {entity:?}").into());
    }
    Ok(())
}

async fn compare(saved: Saved, kvs: Kvs) -> Probed {
    let saved = saved.1.get().ok_or("the saved contents were not read")?;
    let found = with_retries(|| Contents::read(&kvs)).await?;
    let differences = saved.differences(&found, kvs.now_ms());
    if differences.is_empty() { Ok(()) } else { Err(differences.join("; ").into()) }
}
