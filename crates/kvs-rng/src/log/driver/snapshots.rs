//! Sends snapshots to replicas that need entries which are no longer stored.

use std::sync::Arc;

use kvs_core::env::spawn;
use tokio::time::{Instant, timeout_at};

use super::Driver;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Stage;
use crate::log::bucket::{BucketLog, State};
use crate::log::core::{Event, Message, page_index};
use crate::log::disk::Work;
use crate::log::entry::{Epoch, Position};

/// The fields of [`Action::Page`](crate::log::core::Action::Page).
pub(super) struct PageRequest {
    pub(super) to: NodeId,
    pub(super) epoch: Epoch,
    pub(super) layout: u64,
    pub(super) position: Position,
    pub(super) page: u64,
}

impl Driver {
    pub(super) fn send_page(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        asked: PageRequest,
    ) {
        let PageRequest { to, position, page, .. } = asked;
        state.asked.insert(to, Instant::now());
        let is_first = page_index(page) == 0;
        if is_first && self.start_replay(bucket, state, to) {
            return;
        }
        let has_begun = self.writer.fuzzy.has(bucket.id, to, position, page);
        let has_moved = position != state.core.log().committed();
        if !has_begun && has_moved && self.writer.fuzzy.is_next(bucket.id, to, page) {
            // A duplicate request: the writer is about to start this page.
            return;
        }
        let (driver, log) = (self.clone(), bucket.clone());
        let send = async move { driver.send_begun_page(&log, asked).await };
        // A first page that is read again may end at another row, so a transfer starts only once under its number. A repeated
        // request only waits for the writer, which may not have started that transfer yet.
        let is_repeated = is_first && page <= state.newest_transfer;
        if has_begun || has_moved && !is_repeated {
            spawn(send);
            return;
        }
        if is_first && !is_repeated {
            state.newest_transfer = page;
        }
        // The page reflects the commit index, so apply all committed entries first.
        self.checkpoint(bucket, state);
        let (driver, bucket) = (self.clone(), bucket.clone());
        self.write(Work::Then(
            bucket.id,
            Box::new(move || {
                if !is_repeated {
                    let backlog = |node| driver.outbox.backlog(node);
                    driver.writer.fuzzy.begin(&bucket, to, position, page, backlog);
                }
                spawn(send);
            }),
        ));
    }

    async fn send_begun_page(self: &Arc<Self>, bucket: &Arc<BucketLog>, asked: PageRequest) {
        let PageRequest { to, epoch, layout, position, page } = asked;
        let is_throttled = self.is_learner(bucket.id, to);
        if is_throttled {
            self.wait_for_throttle(bucket, to).await;
        }
        let give_up = || {
            // Another transfer may have replaced this one during the wait.
            let mut state = bucket.lock();
            if state.core.is_sending(to, position, page) {
                self.step_locked(bucket, &mut state, Event::GivenUp { to }, Vec::new());
            }
        };
        match self.writer.fuzzy.page(bucket, to, position, page).await {
            // The rows may have changed during the read.
            _ if bucket.is_dead() => {}
            Ok(Some((rows, last))) => {
                if is_throttled {
                    self.throttle
                        .reserve(rows.iter().map(|row| row.key.len() + row.value.len()).sum());
                }
                let message = Message::Install { epoch, layout, position, page, last };
                self.send(bucket, to, message, rows);
            }
            Ok(None) => give_up(),
            Err(error) => {
                tracing::warn!(node = %self.id, bucket = %bucket.id, %to, %error,
                    "could not read a snapshot page");
                give_up();
            }
        }
    }

    /// Returns whether `to` is a new replica of the bucket that doesn't vote yet.
    fn is_learner(&self, bucket: Bucket, to: NodeId) -> bool {
        let layout = self.layouts.current();
        layout.is_some_and(|it| it.stage(bucket) == Stage::Copying && it.is_joiner(bucket, to))
    }

    /// Waits for the throttle. The reply timeout for `to` starts only after that.
    async fn wait_for_throttle(&self, bucket: &BucketLog, to: NodeId) {
        let Some(send_at) = self.throttle.reserve(0) else { return };
        if let Some(asked) = bucket.lock().asked.get_mut(&to) {
            *asked = send_at;
        }
        self.writer.fuzzy.wait(bucket.id, to, send_at);
        loop {
            let woken = self.retry_now.notified();
            // Don't delay a shutdown.
            if self.participation.is_closed() || timeout_at(send_at, woken).await.is_err() {
                return;
            }
        }
    }
}
