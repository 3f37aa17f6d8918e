//! Runs a long workload in ten slices, to show whether it slows down or its disk space grows.

use std::fs;
use std::ops::Range;
use std::path::Path;

use super::node::Node;
use crate::Result;
use crate::measure::{Speed, now};
use crate::report::Report;

const SLICES: u64 = 10;

/// The measurements of each slice, in order.
pub(super) struct Slices(Vec<Slice>);

struct Slice {
    speed: Speed,
    /// The server's CPU time per operation.
    cost_us: f64,
    /// The size of the data directory afterwards.
    disk_mib: f64,
}

impl Slices {
    /// Calls `work` with each tenth of the numbers below `count`.
    pub(super) async fn run(
        node: &Node,
        count: u64,
        mut work: impl AsyncFnMut(Range<u64>) -> Result,
    ) -> Result<Self> {
        let (mut slices, size) = (Vec::new(), count / SLICES);
        for n in 0..SLICES {
            let (start, cpu_seconds) = (now(), node.server.cpu_seconds()?);
            work(n * size..(n + 1) * size).await?;
            slices.push(Slice {
                speed: Speed::new(size, start.elapsed()),
                cost_us: 1e6 * (node.server.cpu_seconds()? - cpu_seconds) / size as f64,
                disk_mib: bytes_in(node.directory.path()) as f64 / f64::from(1 << 20),
            });
        }
        Ok(Self(slices))
    }

    /// Compares the end of the run with its start. `goal` is the lowest acceptable ratio of their rates.
    pub(super) fn report(&self, what: &str, goal: f64, report: &mut Report) -> Result {
        let (first, last) = self.0.first().zip(self.0.last()).ok_or("no slices")?;
        let tenth = format!("{what}, last tenth");
        report.compare(&tenth, ("first tenth", first.speed), last.speed, Some(goal));
        let reference = Some(("first tenth".to_owned(), first.cost_us));
        report.add(&format!("{tenth}, CPU time"), "µs", reference, last.cost_us, None);

        let peak = |slices: &[Slice]| slices.iter().map(|slice| slice.disk_mib).fold(0.0, f64::max);
        let (early, late) = self.0.split_at(self.0.len() / 2);
        let what = format!("{what}, peak disk space of the second half");
        report.add(&what, "MiB", Some(("first half".to_owned(), peak(early))), peak(late), None);
        Ok(())
    }
}

/// Returns the total size of the files in a directory. Skips files that the server deletes concurrently.
fn bytes_in(directory: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(file) if file.is_file() => file.len(),
        _ => bytes_in(&entry.path()),
    };
    fs::read_dir(directory).into_iter().flatten().flatten().map(size).sum()
}
