//! Times the phases of a run, and remembers which ones failed.

use std::fs;
use std::time::{Duration, Instant};

use crate::sh::{Error, Result};

#[derive(Default)]
pub(crate) struct Phases {
    /// The name, elapsed time and CPU time of each phase.
    times: Vec<(&'static str, Duration, Option<Duration>)>,
    failed: Vec<&'static str>,
}

impl Phases {
    /// Runs a phase without which the run can't continue.
    #[expect(clippy::disallowed_methods, reason = "xtask is never simulated")]
    pub(crate) fn require<T>(
        &mut self,
        name: &'static str,
        action: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        eprintln!("\n== {name}");
        let (start, cpu_before) = (Instant::now(), children_cpu());
        let outcome = action();
        let cpu = children_cpu().zip(cpu_before).map(|(now, before)| now.saturating_sub(before));
        self.times.push((name, start.elapsed(), cpu));
        if outcome.is_err() {
            self.failed.push(name);
        }
        outcome
    }

    /// Runs a phase whose failure doesn't stop the run.
    pub(crate) fn run(&mut self, name: &'static str, action: impl FnOnce() -> Result) {
        if let Err(Error::Message(message)) = self.require(name, action) {
            eprintln!("error: {message}");
        }
    }

    pub(crate) fn print(&self) {
        eprintln!("\n{:>10}{:>10}  phase", "elapsed", "CPU");
        for (name, time, cpu) in &self.times {
            let verdict = if self.failed.contains(name) { " (failed)" } else { "" };
            let cpu = cpu.map_or_else(|| "-".to_owned(), |cpu| format!("{} s", cpu.as_secs()));
            eprintln!("{:8} s{cpu:>10}  {name}{verdict}", time.as_secs());
        }
    }

    /// Fails if any phase did.
    pub(crate) fn outcome(&self) -> Result {
        if self.failed.is_empty() {
            return Ok(());
        }
        Err(Error::Message(format!("these phases failed: {}", self.failed.join(", "))))
    }
}

/// Returns the CPU time of all child processes that have exited, or `None` if the system has no `/proc`.
fn children_cpu() -> Option<Duration> {
    children_cpu_in(&fs::read_to_string("/proc/self/stat").ok()?)
}

/// Adds up `cutime` and `cstime`, the 16th and 17th fields, which count hundredths of a second.
fn children_cpu_in(stat: &str) -> Option<Duration> {
    // The second field is the process's name in parentheses, and may contain spaces.
    let fields = stat.rsplit_once(')')?.1.split_whitespace().skip(13).take(2);
    let ticks: u64 = fields.map(|field| field.parse::<u64>().ok()).sum::<Option<_>>()?;
    Some(Duration::from_millis(ticks * 10))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_that_of_the_children() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 90 800 0 0 3 4 250 50 20 0 1 0 99";
        assert_eq!(children_cpu_in(stat), Some(Duration::from_secs(3)));
    }

    #[test]
    fn a_later_success_does_not_hide_a_failure() {
        let mut phases = Phases::default();
        phases.run("tests", || Err(Error::Exit(1)));
        phases.run("examples", || Ok(()));
        assert_eq!(phases.outcome(), Err(Error::Message("these phases failed: tests".to_owned())));
    }
}
