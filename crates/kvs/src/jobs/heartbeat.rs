//! Tells the ring that a restore, an import, a backup or a flush is still running.

use std::time::Duration;

use tokio::time::sleep;

/// Calls `beat` after each `period`, until it returns why the job has to stop.
pub async fn heartbeat<E, F>(period: Duration, beat: impl Fn() -> F) -> E
where
    F: Future<Output = Option<E>>,
{
    loop {
        sleep(period).await;
        if let Some(reason) = beat().await {
            return reason;
        }
    }
}

/// Runs `work` with a [`heartbeat`] whose results don't matter, because the ring fences a job that it has given up on.
pub(crate) async fn with_heartbeat<T, F: Future>(
    period: Duration,
    beat: impl Fn() -> F,
    work: impl Future<Output = T>,
) -> T {
    let beat = &beat;
    let beats = heartbeat(period, move || async move {
        beat().await;
        None::<T>
    });
    tokio::select! {
        biased;
        done = work => done,
        never = beats => never,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::ready;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn heartbeats_last_until_the_job_is_done_or_lost() {
        let (period, beats) = (Duration::from_secs(2), Cell::new(0));
        let beat = || ready((beats.replace(beats.get() + 1) > 0).then_some("lost"));
        assert_eq!((heartbeat(period, beat).await, beats.get()), ("lost", 2));
        with_heartbeat(period, beat, sleep(Duration::from_secs(7))).await;
        assert_eq!(beats.get(), 5);
    }
}
