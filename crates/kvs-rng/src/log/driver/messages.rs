//! Sends and receives the log messages of all buckets.

use std::sync::Arc;

use kvs_core::{Result, StoredRow};
use tokio::time::{Instant, timeout};

use super::Driver;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::{BucketLog, Progress, Role};
use crate::log::core::{Event, Message};
use crate::log::disk::writes::Writes;
use crate::log::disk::{format, rows};
use crate::log::error;
use crate::log::network::{CALL_TIMEOUT, Item, MESSAGES, Request, Sent, Urgency};

impl Driver {
    /// Queues a message, with the rows of a snapshot page if it has any.
    pub(super) fn send(
        self: &Arc<Self>,
        bucket: &BucketLog,
        to: NodeId,
        message: Message<Writes>,
        rows: Vec<StoredRow>,
    ) {
        self.send_item(to, Item::new(bucket.id, message, rows), Urgency::Immediate);
    }

    pub(super) fn send_item(self: &Arc<Self>, to: NodeId, item: Item, urgency: Urgency) {
        if let Some(lane) = self.outbox.push(to, item, urgency) {
            self.dispatch(lane);
        }
    }

    /// Sends a request, and delivers the replies.
    pub(super) async fn send_request(self: &Arc<Self>, request: Request) {
        let to = request.to;
        let Sent { asked, answers } = self.outbox.send(request).await;
        // Either way, the end of a batch starts the next request.
        match answers {
            Some(answers) => drop(self.receive(to, answers).await),
            None => self.batch(|| {
                for bucket in asked.into_iter().filter_map(|id| self.buckets.get(id)) {
                    let mut state = bucket.lock();
                    self.step_locked(&bucket, &mut state, Event::Unanswered { to }, Vec::new());
                    self.ask_all_replicas(&bucket, &mut state);
                }
            }),
        }
    }

    /// Handles a request from another node, and returns the replies once the resulting changes are on disk.
    ///
    /// # Errors
    /// The request is invalid, or this node is not participating. Nothing was changed.
    pub(crate) async fn handle(self: &Arc<Self>, from: NodeId, body: &[u8]) -> Result<Vec<u8>> {
        let items: Vec<Item> = format::decode(MESSAGES, self.stamps.receive(body))?;
        self.participation.check()?;
        self.peers.latency.note_work(from, items.len(), body.len());
        let serving = Serving::begin(self, from);
        for (bucket, number) in self.receive(from, items).await {
            // One write usually covers all buckets, so only the first needs a timer.
            let is_done = |it: Progress| it.persisted >= number || it.role == Role::Dead;
            if !is_done(bucket.now())
                && timeout(CALL_TIMEOUT, bucket.progress.until(is_done)).await.is_err()
            {
                // Late replies are sent in a later request.
                break;
            }
            if bucket.is_dead() {
                return Err(error::unavailable("its disk write failed"));
            }
        }
        let answers = format::encode(MESSAGES, &serving.driver.outbox.answers(from))?;
        Ok(self.stamps.attach_to_log(answers))
    }

    /// Delivers messages to their buckets. Returns the change numbers that must be persisted before replying.
    async fn receive(
        self: &Arc<Self>,
        from: NodeId,
        items: Vec<Item>,
    ) -> Vec<(Arc<BucketLog>, u64)> {
        let mut opened = Vec::with_capacity(items.len());
        for item in items {
            match self.bucket(Bucket(item.bucket)).await {
                Ok(bucket) if self.has_space_for(&bucket, &item).await => {
                    opened.push((bucket, item))
                }
                Ok(bucket) => self.lag.note(bucket.id, false),
                Err(error) => {
                    let bucket = item.bucket;
                    tracing::debug!(node = %self.id, bucket, %from, %error, "dropped a log message");
                }
            }
        }
        let (mut written, now) = (Vec::new(), Instant::now());
        self.batch(|| {
            for (bucket, item) in opened {
                written.extend(self.receive_one(from, bucket, item, now));
            }
        });
        written
    }

    fn receive_one(
        self: &Arc<Self>,
        from: NodeId,
        bucket: Arc<BucketLog>,
        item: Item,
        now: Instant,
    ) -> Option<(Arc<BucketLog>, u64)> {
        let Item { message, rows: page, .. } = item;
        let page = page.into_iter().map(|(key, value)| StoredRow { key: key.0, value: value.0 });
        let page: Vec<_> = page.collect();
        if !page.is_empty() && !self.belongs_to(bucket.id, &page) {
            tracing::warn!(node = %self.id, bucket = %bucket.id, %from,
                "dropped a snapshot page with rows of another bucket");
            return None;
        }
        let mut state = bucket.lock();
        let promised = state.core.log().promised;
        if message.layout().is_some() {
            // Read the layout under the lock: once this node has reported the log as empty to a rebalance, it must
            // accept nothing from older layouts.
            let layout = self.layouts.current()?;
            // A node that was down when a backup started may not know of it, and must not own buckets.
            if layout.is_absent(from) {
                return None;
            }
            let since = layout.moved(bucket.id);
            if let Some(refused) = since.and_then(|since| message.refused_since(since, promised)) {
                self.send(&bucket, from, refused, Vec::new());
                return None;
            }
        }
        if state.postpones_snapshot(&message) {
            self.purge();
            return None;
        }
        let mut announced = None;
        match message {
            Message::Append { epoch, commit, floor, .. } if epoch >= promised => {
                announced = Some((epoch, commit));
                state.retained.release(floor);
                state.appended = Some(now);
            }
            Message::Appended { .. } => state.retained.note_reply(from, true),
            Message::Mismatch { .. } => state.retained.note_reply(from, false),
            Message::Installed { position, next: None, .. } => {
                self.writer.fuzzy.arrived(bucket.id, from, position);
            }
            _ => {}
        }
        self.step_locked(&bucket, &mut state, Event::Message { from, message }, page);
        if let Some((epoch, commit)) = announced {
            self.lag.note(bucket.id, state.core.has_reached(epoch, commit));
        }
        let issued = state.issued;
        drop(state);
        (bucket.now().persisted < issued).then_some((bucket, issued))
    }

    /// Returns whether all rows of a snapshot page belong to `bucket`.
    fn belongs_to(&self, bucket: Bucket, page: &[StoredRow]) -> bool {
        self.layouts.current().is_some_and(|layout| {
            page.iter().all(|row| rows::belongs_to(bucket, &row.key, layout.hashing()))
        })
    }

    /// Records that another node can't write its logs.
    pub(crate) fn handle_fails(&self, from: NodeId) -> Vec<u8> {
        self.peers.failed(from);
        Vec::new()
    }
}

/// A guard for the time during which a request from `from` is being handled.
struct Serving<'a> {
    driver: &'a Arc<Driver>,
    from: NodeId,
}

impl<'a> Serving<'a> {
    fn begin(driver: &'a Arc<Driver>, from: NodeId) -> Self {
        driver.outbox.serve(from);
        Self { driver, from }
    }
}

impl Drop for Serving<'_> {
    fn drop(&mut self) {
        for item in self.driver.outbox.served(self.from) {
            self.driver.send_item(self.from, item, Urgency::Immediate);
        }
    }
}
