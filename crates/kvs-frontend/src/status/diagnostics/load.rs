//! The resource usage and request rate of this node.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::available_parallelism;

use kvs::Kvs;
use kvs::memory::MemoryBudget;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::status::top::NodeStats;
use crate::status::usage::{Usage, data_bytes};

pub struct Load {
    started: Instant,
    cpu_cores: usize,
    /// The HTTP requests since the last tick.
    http_requests: AtomicU64,
    latest: Mutex<Sample>,
}

#[derive(Clone, Copy, Default)]
struct Sample {
    usage: Option<(Instant, Usage)>,
    cpu_percent: Option<f64>,
    ops_per_second: u64,
    connections: usize,
}

impl Default for Load {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            cpu_cores: available_parallelism().map_or(1, usize::from),
            http_requests: AtomicU64::new(0),
            latest: Mutex::default(),
        }
    }
}

impl Load {
    pub fn count_http_request(&self) {
        self.http_requests.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn tick(&self, commands_per_second: u64, connections: usize) {
        let usage = Usage::now().map(|usage| (Instant::now(), usage));
        let ops_per_second = commands_per_second + self.http_requests.swap(0, Ordering::Relaxed);
        let mut latest = self.latest.lock();
        let cpu_percent = latest.usage.zip(usage).map(|((then, before), (now, after))| {
            let cpu_seconds = |it: Usage| it.user_seconds + it.system_seconds;
            // Ticks follow each other immediately after a stall.
            let seconds = (now - then).as_secs_f64().max(0.5);
            ((cpu_seconds(after) - cpu_seconds(before)) / seconds * 100.0).round()
        });
        *latest = Sample { usage, cpu_percent, ops_per_second, connections };
    }

    pub(super) fn stats(&self, kvs: &Kvs) -> NodeStats {
        let Sample { usage, cpu_percent, ops_per_second, connections } = *self.latest.lock();
        // The file system and the engine may block on a stalled disk.
        let node = kvs.node().filter(|node| node.disk().stall.is_none());
        let disk = node.and_then(|node| node.store().disk_room());
        NodeStats {
            uptime_seconds: self.started.elapsed().as_secs(),
            data_bytes: node.and_then(data_bytes),
            disk_total_bytes: disk.as_ref().map(|disk| disk.total),
            disk_used_bytes: disk.as_ref().map(|disk| disk.total.saturating_sub(disk.free)),
            disk_free_bytes: disk.as_ref().map(|disk| disk.free),
            memory_resident_bytes: usage.map(|(_, usage)| usage.resident_bytes),
            memory_budget_bytes: MemoryBudget::current().map(|budget| budget.bytes()),
            cpu_percent,
            cpu_cores: self.cpu_cores,
            ops_per_second,
            connections,
        }
    }
}
