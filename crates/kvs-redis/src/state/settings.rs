//! A node's copy of the ring's [`RedisSettings`], which every command reads without a lock.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use kvs::Database;
use kvs::env::Background;
use kvs::internal::key_events::Topic;
use kvs::internal::{MovePhase, RedisSettings};
use tokio::sync::{Mutex, Notify};

use super::notifications::Flags;

const UNKNOWN: u32 = u32::MAX;

#[derive(Default)]
pub(crate) struct Settings {
    packed: AtomicU32,
    /// Whether they come from the local replica, which may be outdated.
    pub(crate) is_unconfirmed: AtomicBool,
    /// Unlike a `watch` channel, this wakes its waiters in a fixed order, which the simulation needs.
    changes: Notify,
    /// The topics of the notifications, and the tasks that deliver them. Locked from a read of the ring until its result is
    /// installed, so that the settings never go back in time.
    pub(crate) delivery: Mutex<(Vec<Topic>, Vec<Background>)>,
}

impl Settings {
    /// Returns `None` until a starting node has read them.
    pub(crate) fn get(&self) -> Option<RedisSettings> {
        let [database, phase, low, high] = self.packed.load(Ordering::SeqCst).to_le_bytes();
        let phases = [MovePhase::Idle, MovePhase::Draining, MovePhase::Moving];
        Some(RedisSettings {
            database: Database::new(database)?,
            phase: *phases.get(usize::from(phase))?,
            notifications: u16::from_le_bytes([low, high]),
        })
    }

    pub(crate) fn set(&self, settings: Option<RedisSettings>) {
        let pack = |it: RedisSettings| {
            u32::from(it.database.number())
                | (it.phase as u32) << 8
                | u32::from(it.notifications) << 16
        };
        self.packed.store(settings.map_or(UNKNOWN, pack), Ordering::SeqCst);
        self.changes.notify_waiters();
    }

    pub(crate) fn notifications(&self) -> Flags {
        Flags(self.get().unwrap_or_default().notifications)
    }

    /// Waits until the settings are known and `accepted`.
    pub(crate) async fn until(&self, accepted: impl Fn(RedisSettings) -> bool) {
        loop {
            let changed = self.changes.notified();
            if self.get().is_some_and(&accepted) {
                return;
            }
            changed.await;
        }
    }
}
