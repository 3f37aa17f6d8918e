//! Keeps the followed [views](super::views) of boards current.
//!
//! All views of one kind on one period form a *group*, with one task and one waiter. After a commit, the task reads them in batches,
//! at a limited rate. So more readers get their events later, and don't slow the board's writers down.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use futures_util::stream::{self, Stream, StreamExt};
use kvs::board::BoardInfo;
use kvs::entities::Waiter;
use kvs::{Database, Kvs, env};
use kvs_frontend::access::token::BoardView;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::unavailable;
use super::views::{Source, event_name};
use crate::response::{ApiError, ApiResult};

/// The most entries in all views of a node.
const ENTRIES_MAX: usize = 2_000_000;
/// A view counts as at least this many entries.
const ENTRIES_MIN: u32 = 10;
/// The most entries in a batch, unless it has only one view.
const BATCH_ENTRIES: u32 = 1_000;
/// A group pauses this long for each entry that it has refreshed.
const ENTRY_PAUSE: Duration = Duration::from_micros(40);
/// The shortest time between two events of a view.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause after a temporary failure.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How often a group reads without a commit, to notice an expiry or a new period.
const RECHECK_INTERVAL: Duration = Duration::from_secs(5);

/// The lines of a view's latest event; `None` before the first.
type Latest = Option<ApiResult<Bytes>>;
type GroupKey = (Database, Source, &'static str);
/// Views that wait to be read, each with its number of entries.
type Queue = VecDeque<(BoardView, u32)>;

#[derive(Default)]
struct Group {
    /// Each permit is for the view's entries.
    views: HashMap<BoardView, (watch::Sender<Latest>, OwnedSemaphorePermit)>,
    /// The views without a first event.
    new: Queue,
    has_new: Arc<Notify>,
}

/// The groups that have readers.
#[derive(Clone)]
pub(super) struct Boards {
    groups: Arc<Mutex<HashMap<GroupKey, Group>>>,
    entries: Arc<Semaphore>,
}

impl Default for Boards {
    fn default() -> Self {
        Self { groups: Arc::default(), entries: Arc::new(Semaphore::new(ENTRIES_MAX)) }
    }
}

impl Boards {
    /// Returns the events for a reader: the current state, and then the latest one whenever it is ready for more.
    pub(super) async fn open(
        &self,
        kvs: &Kvs,
        source: Source,
        view: BoardView,
    ) -> ApiResult<impl Stream<Item = ApiResult<Bytes>> + use<>> {
        let entries = entries_in(kvs, &source, &view).await?.max(ENTRIES_MIN);
        let mut latest = self.subscribe(kvs, source, view, entries)?;
        let first = latest.wait_for(Option::is_some).await.ok().and_then(|first| first.clone());
        let first = first.ok_or_else(|| unavailable("the node is stopping"))??;
        let rest = stream::unfold(latest, |mut latest| async {
            latest.changed().await.ok()?;
            let event = latest.borrow_and_update().clone()?;
            Some((event, latest))
        });
        Ok(stream::iter([Ok(first)]).chain(rest))
    }

    fn subscribe(
        &self,
        kvs: &Kvs,
        source: Source,
        view: BoardView,
        entries: u32,
    ) -> ApiResult<watch::Receiver<Latest>> {
        let (key, mut groups) =
            ((kvs.selected_database(), source, event_name(&view)), self.groups.lock());
        // A view without readers starts again, so that a reconnecting reader gets the current state.
        if let Some((sender, _)) =
            groups.get(&key).and_then(|it| it.views.get(&view)).filter(|it| !it.0.is_closed())
        {
            return Ok(sender.subscribe());
        }
        let permit = self.entries.clone().try_acquire_many_owned(entries);
        let permit = permit.map_err(|_full| unavailable("this node follows too many boards"))?;
        let group = groups.entry(key.clone()).or_insert_with(|| {
            let (group, waiter) = (Group::default(), kvs.entities().waiter([&*key.1.board]));
            env::spawn(
                Follower { boards: self.clone(), kvs: kvs.clone(), key, waiter }
                    .run(group.has_new.clone()),
            );
            group
        });
        let (sender, receiver) = watch::channel(None);
        let replaced = group.views.insert(view.clone(), (sender, permit));
        if replaced.is_none_or(|(sender, _)| sender.borrow().is_some()) {
            group.new.push_back((view, entries));
            group.has_new.notify_one();
        }
        Ok(receiver)
    }
}

async fn entries_in(kvs: &Kvs, source: &Source, view: &BoardView) -> ApiResult<u32> {
    Ok(match view {
        BoardView::Top(n) => *n,
        BoardView::Around(_, n) => 2 * n + 1,
        BoardView::Among(members) => members.len() as u32,
        BoardView::Cohort(_) => {
            let board: kvs::Board = kvs.existing_board(&*source.board);
            let info = board.info().await.map_err(ApiError::streaming)?;
            info.as_ref().and_then(largest_cohort).unwrap_or(0)
        }
    })
}

/// Returns the largest cohort size among a league's readable periods and its next one.
fn largest_cohort(info: &BoardInfo) -> Option<u32> {
    let readable = info.periods.iter().filter_map(|it| info.rules_in(it.id).league_rules());
    readable.chain(info.rules.league_rules()).map(|league| league.cohort).max()
}

/// The task of a group.
struct Follower {
    boards: Boards,
    kvs: Kvs,
    key: GroupKey,
    waiter: Waiter,
}

impl Follower {
    async fn run(mut self, has_new: Arc<Notify>) {
        loop {
            let finished = Instant::now();
            loop {
                self.read_new().await;
                tokio::select! {
                    biased;
                    _ = timeout_at(finished + RECHECK_INTERVAL, self.waiter.changed()) => break,
                    () = has_new.notified() => {}
                }
            }
            sleep_until(finished + PAUSE).await;
            let Some(mut round) = self.followed() else { return };
            while !round.is_empty() {
                self.read_new().await;
                let (views, entries) = next_batch(&mut round);
                self.refresh(views).await;
                sleep(ENTRY_PAUSE * entries).await;
            }
        }
    }

    /// Forgets the views without readers, and returns the others. Removes the group if there are none.
    fn followed(&self) -> Option<Queue> {
        let mut groups = self.boards.groups.lock();
        let views = &mut groups.get_mut(&self.key)?.views;
        views.retain(|_, (sender, _)| !sender.is_closed());
        if views.is_empty() {
            groups.remove(&self.key);
            return None;
        }
        Some(
            views
                .iter()
                .map(|(view, (_, permit))| (view.clone(), permit.num_permits() as u32))
                .collect(),
        )
    }

    /// Reads a batch of new views.
    async fn read_new(&self) {
        let batch = self.with_group(|group| {
            let (views, _) = next_batch(&mut group.new);
            if !group.new.is_empty() {
                group.has_new.notify_one();
            }
            views
        });
        self.refresh(batch).await;
    }

    /// Reads and publishes views. Retries temporary failures while the views have readers.
    async fn refresh(&self, views: Vec<BoardView>) {
        let mut batches = vec![views];
        while let Some(mut views) = batches.pop() {
            self.with_group(|group| views.retain(|view| group.has_readers(view)));
            if views.is_empty() {
                continue;
            }
            match self.waiter.read(self.key.1.clone().read(self.kvs.clone(), views.clone())).await {
                Ok(events) => self.with_group(|group| {
                    views.iter().zip(events).for_each(|(view, lines)| group.publish(view, lines))
                }),
                Err(error) if error.is_retryable() => {
                    batches.push(views);
                    sleep(RETRY_PAUSE).await;
                }
                // An invalid member must fail only its own view.
                Err(_) if views.len() > 1 => {
                    batches.extend([views.split_off(views.len() / 2), views])
                }
                Err(error) => {
                    if let Some((sender, _)) =
                        self.with_group(|group| group.views.remove(views.first()?))
                    {
                        sender.send_replace(Some(Err(ApiError::streaming(error))));
                    }
                }
            }
        }
    }

    fn with_group<T: Default>(&self, change: impl FnOnce(&mut Group) -> T) -> T {
        self.boards.groups.lock().get_mut(&self.key).map(change).unwrap_or_default()
    }
}

impl Group {
    /// Returns whether a view has readers, and forgets it otherwise.
    fn has_readers(&mut self, view: &BoardView) -> bool {
        let has_readers = self.views.get(view).is_some_and(|(sender, _)| !sender.is_closed());
        if !has_readers {
            self.views.remove(view);
        }
        has_readers
    }

    fn publish(&self, view: &BoardView, lines: Bytes) {
        let Some((sender, _)) = self.views.get(view) else { return };
        let is_known = matches!(&*sender.borrow(), Some(Ok(known)) if *known == lines);
        if !is_known {
            sender.send_replace(Some(Ok(lines)));
        }
    }
}

/// Takes the views for one read, and returns them with their number of entries.
fn next_batch(queue: &mut Queue) -> (Vec<BoardView>, u32) {
    let (mut views, mut total) = (Vec::new(), 0);
    while let Some((view, entries)) =
        queue.pop_front_if(|(_, entries)| total == 0 || total + *entries <= BATCH_ENTRIES)
    {
        views.push(view);
        total += entries;
    }
    (views, total)
}
