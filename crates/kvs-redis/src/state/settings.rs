//! A node's copy of the ring's [`RedisSettings`], which every command reads without a lock.

use std::sync::atomic::{AtomicU32, Ordering};

use kvs::Database;
use kvs::env::Background;
use kvs::internal::key_events::Topic;
use kvs::internal::{MovePhase, RedisSettings};
use tokio::sync::{Mutex, Notify};

use super::notifications::Flags;

const UNKNOWN: u32 = u32::MAX;
/// Set in the byte of the phase if the settings come from the local replica, which may be outdated.
const UNCONFIRMED: u32 = 1 << 15;

#[derive(Default)]
pub(crate) struct Settings {
    packed: AtomicU32,
    /// Unlike a `watch` channel, this wakes its waiters in a fixed order, which the simulation needs.
    changes: Notify,
    /// The topics of the notifications, and the tasks that deliver them. Locked from a read of the ring until its result is
    /// installed, so that the settings never go back in time.
    pub(crate) delivery: Mutex<(Vec<Topic>, Vec<Background>)>,
}

impl Settings {
    /// Returns `None` until a starting node has read them.
    pub(crate) fn get(&self) -> Option<RedisSettings> {
        Self::unpack(self.packed.load(Ordering::SeqCst) & !UNCONFIRMED)
    }

    /// Returns `None` until a quorum or another node has confirmed them.
    pub(crate) fn confirmed(&self) -> Option<RedisSettings> {
        Self::unpack(self.packed.load(Ordering::SeqCst))
    }

    fn unpack(packed: u32) -> Option<RedisSettings> {
        let [database, phase, low, high] = packed.to_le_bytes();
        let phases = [MovePhase::Idle, MovePhase::Draining, MovePhase::Moving];
        Some(RedisSettings {
            database: Database::new(database)?,
            phase: *phases.get(usize::from(phase))?,
            notifications: u16::from_le_bytes([low, high]),
        })
    }

    fn pack(it: RedisSettings) -> u32 {
        u32::from(it.database.number()) | (it.phase as u32) << 8 | u32::from(it.notifications) << 16
    }

    pub(crate) fn set(&self, settings: Option<RedisSettings>) {
        self.store(settings.map_or(UNKNOWN, Self::pack));
    }

    /// Sets settings that may be outdated.
    pub(crate) fn assume(&self, settings: RedisSettings) {
        self.store(Self::pack(settings) | UNCONFIRMED);
    }

    fn store(&self, packed: u32) {
        if self.packed.swap(packed, Ordering::SeqCst) != packed {
            self.changes.notify_waiters();
        }
    }

    pub(crate) fn notifications(&self) -> Flags {
        Flags(self.get().unwrap_or_default().notifications)
    }

    /// Waits until the settings are confirmed and `accepted`.
    pub(crate) async fn until(&self, accepted: impl Fn(RedisSettings) -> bool) {
        self.wait_for(|| self.confirmed().is_some_and(&accepted)).await;
    }

    /// Waits until `holds` returns true. It is called after each change.
    pub(crate) async fn wait_for(&self, holds: impl Fn() -> bool) {
        loop {
            let changed = self.changes.notified();
            if holds() {
                return;
            }
            changed.await;
        }
    }
}
