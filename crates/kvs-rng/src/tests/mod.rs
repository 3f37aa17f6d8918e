//! Test doubles and helpers that several modules share.

pub(crate) mod disk;
pub(crate) mod peer;

/// Runs `work` on a new runtime with paused time, for tests that can't be async.
pub(crate) fn block_on<T>(work: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(work)
}
