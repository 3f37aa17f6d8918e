//! Delivers the entries in entities' [outboxes](kvs_core::entity::outbox) to their feeds.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::codec::Bytes;
use kvs_core::entity::Scope;
use kvs_core::entity::operation::{LifecycleStep, Since};
use kvs_core::entity::outbox::{Outbox, Outgoing, Receipt};
use kvs_core::env::Env;
use kvs_core::{CallOptions, CommandId, DbaError, EntityStore};
use parking_lot::Mutex;
use tokio::task::yield_now;

use crate::execute;
use crate::registry::{Command, DataType, Failure, FeedItem, FeedPage};
use crate::reply::Answer;

/// The maximum number of entities whose due times a [`Courier`] remembers. The others wait for the next walk.
const TIMERS_MAX: usize = 100_000;
/// An entry whose id is up to a day ahead of the feed's clock waits for that clock. With a new id it could be added twice, because
/// the feed accepts a delayed attempt with the old one once its clock catches up.
const AHEAD_MS_MAX: u64 = 86_400_000;

/// Runs a command at the owner of any entity.
#[async_trait]
pub(crate) trait Sender: Send + Sync {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure>;
}

/// The sender of a store that owns all of its entities.
struct LocalSender<'a>(&'a dyn EntityStore, &'a Env);

#[async_trait]
impl Sender for LocalSender<'_> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        execute::run(self.0, name.clone(), &command, options, self.1).await
    }
}

type Timers = BTreeMap<Arc<[u8]>, (u64, &'static DataType)>;

/// Empties the outboxes that are due, and those that the garbage collector's walk finds.
///
/// Below feature level 3 there are no stored [timers](crate::timers), so the courier remembers the due times that it has seen.
#[derive(Default)]
pub(crate) struct Courier {
    /// Reaches entities on other nodes. `None` in an embedded store.
    sender: Option<Box<dyn Sender>>,
    timers: Mutex<Timers>,
}

impl Courier {
    /// Creates the courier of a cluster node.
    pub(crate) fn new(sender: impl Sender + 'static) -> Self {
        Self { sender: Some(Box::new(sender)), timers: Mutex::default() }
    }

    /// Empties the outbox of one entity, if its type has one.
    pub(crate) async fn visit(
        &self,
        store: &dyn EntityStore,
        name: &Arc<[u8]>,
        data_type: &'static DataType,
        env: &Env,
    ) -> Result<(), Failure> {
        let Some(command) = (data_type.lifecycle)(LifecycleStep::Outbox(None)) else {
            return Ok(());
        };
        self.timers.lock().remove(name);
        // A dry run needs neither the entity's lock nor the ownership of its bucket.
        let (dry_run, options) =
            (Arc::new(Scope::dry_run(name.clone(), store.rows())), CallOptions::default());
        let mut outbox: Outbox = command.apply(dry_run, name, &options, env).await?.take()?;
        if outbox.next.is_some() {
            let local = LocalSender(store, env);
            let sender: &dyn Sender = match &self.sender {
                Some(sender) => &**sender,
                None => &local,
            };
            outbox = deliver(sender, name, data_type, &options).await.inspect_err(|error| {
                if error.is_refusal() {
                    let key = name.escape_ascii();
                    tracing::warn!(%key, %error, "can't add an entry to the key's feed; will retry");
                }
            })?;
        }
        let mut timers = self.timers.lock();
        if let Some(due_ms) = outbox.due_ms.filter(|_| timers.len() < TIMERS_MAX)
            && !store.cluster().supports(name, Since::Level3)
        {
            timers.insert(name.clone(), (due_ms, data_type));
        }
        Ok(())
    }

    /// Returns the entities whose outboxes are due.
    pub(crate) fn due(&self, now_ms: u64) -> Vec<(Arc<[u8]>, &'static DataType)> {
        let timers = self.timers.lock();
        let due = timers.iter().filter(|(_, (due_ms, _))| *due_ms <= now_ms);
        due.map(|(name, (_, data_type))| (name.clone(), *data_type)).collect()
    }
}

/// Delivers all entries in the outbox of the entity `name`, and returns the empty outbox. Any number of callers may do
/// this concurrently. `options` must have no command id.
pub(crate) async fn deliver(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    options: &CallOptions,
) -> Result<Outbox, Failure> {
    let mut receipt = None;
    loop {
        let outbox = advance(sender, name, data_type, receipt, options).await?;
        let Some(outgoing) = &outbox.next else { return Ok(outbox) };
        let feed = Arc::from(outgoing.feed.0.as_slice());
        if outbox.is_new || !is_delivered(sender, &feed, outgoing, options).await? {
            let once = options.clone().command(CommandId::from_bytes(outgoing.id));
            let added = sender.send(&feed, Command::deliver(name, outgoing), &once).await;
            if let Some(failure) = added.map_or_else(Some, |answer| answer.failure()) {
                if is_final(&failure) {
                    let refused = Some(Receipt::Refused(outgoing.id));
                    advance(sender, name, data_type, refused, options).await?;
                }
                return Err(failure);
            }
        }
        receipt = Some(Receipt::Delivered(outgoing.id));
        yield_now().await;
    }
}

async fn advance(
    sender: &dyn Sender,
    name: &Arc<[u8]>,
    data_type: &DataType,
    receipt: Option<Receipt>,
    options: &CallOptions,
) -> Result<Outbox, Failure> {
    match (data_type.lifecycle)(LifecycleStep::Outbox(receipt)) {
        Some(command) => sender.send(name, command, options).await?.take(),
        None => Ok(Outbox::default()),
    }
}

/// Returns whether `outgoing` is the feed's newest entry, or has its key there. This recognizes an earlier attempt even if the
/// feed has lost its command results, as a restored dump or a busy shared feed has.
async fn is_delivered(
    sender: &dyn Sender,
    feed: &Arc<[u8]>,
    outgoing: &Outgoing,
    options: &CallOptions,
) -> Result<bool, Failure> {
    let page: FeedPage = sender.send(feed, Command::newest_in_feed(), options).await?.take()?;
    if page.entries.first().is_some_and(|newest| newest.value == outgoing.entry) {
        return Ok(true);
    }
    let keyed: Option<FeedItem<Bytes>> =
        sender.send(feed, Command::find_in_feed(outgoing), options).await?.take()?;
    Ok(keyed.is_some())
}

/// Returns whether a retry with the same command id would fail in the same way.
fn is_final(failure: &Failure) -> bool {
    match failure {
        Failure::Dba(DbaError::CommandForgotten { .. }) => true,
        Failure::Dba(DbaError::CommandAhead { ahead_ms, .. }) => *ahead_ms > AHEAD_MS_MAX,
        failure => failure.is_refusal(),
    }
}
