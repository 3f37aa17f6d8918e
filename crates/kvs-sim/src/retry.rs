//! Retries of calls that must succeed, because the faults have stopped.

use std::time::Duration;

use tokio::time::sleep;

/// The number of attempts for a final read or write.
pub(crate) const LAST_TRIES: usize = 20;
/// The pause between two attempts.
pub(crate) const RETRY: Duration = Duration::from_millis(500);

/// Makes up to `attempts` calls, and returns the first success or the last error.
pub(crate) async fn retry<T, E, F>(attempts: usize, mut call: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    for _ in 1..attempts {
        if let Ok(value) = call().await {
            return Ok(value);
        }
        sleep(RETRY).await;
    }
    call().await
}

/// Retries a final read or write.
pub(crate) async fn eventually<T, E, F>(call: impl FnMut() -> F) -> Result<T, E>
where
    F: Future<Output = Result<T, E>>,
{
    retry(LAST_TRIES, call).await
}
