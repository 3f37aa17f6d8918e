//! The outcome of a command that changes several keys independently, such as `MSET` and `DEL`.

use std::time::Duration;

use futures_util::{Stream, StreamExt};
use kvs::limits::check_partition;
use kvs::{DbaError, Outcome};
use tokio::time::timeout;

use crate::wire::ErrorReply;

/// How long the remaining keys may take after one has failed.
const DRAIN_MAX: Duration = Duration::from_secs(10);

/// Rejects invalid keys before any key is changed.
pub(crate) fn check<'a>(keys: impl IntoIterator<Item = &'a Vec<u8>>) -> Result<(), DbaError> {
    Ok(keys.into_iter().try_for_each(|key| check_partition(key))?)
}

/// Counts the keys that were changed, given one result per key, and passes the index of each to `on_change`. `verb` names
/// the change in an error.
///
/// # Errors
/// Returns the first error if nothing was changed, `PARTIAL` if some keys were changed and the others definitely were
/// not, and `UNKNOWN` if the outcome for any key is uncertain.
pub(crate) async fn count_changes(
    results: impl Stream<Item = Result<bool, DbaError>> + Unpin,
    verb: &str,
    on_change: impl Fn(usize),
) -> Result<u64, ErrorReply> {
    let mut results = results.enumerate().map(|(index, result)| {
        if matches!(result, Ok(true)) {
            on_change(index);
        }
        result
    });
    let mut changed = 0;
    let mut error = loop {
        match results.next().await {
            Some(Ok(is_changed)) => changed += u64::from(is_changed),
            Some(Err(error)) => break error,
            None => return Ok(changed),
        }
    };
    // Other keys are already in flight, and the command's outcome depends on their results.
    let drain = async {
        while error.outcome() == Outcome::NotApplied {
            match results.next().await {
                Some(Ok(is_changed)) => changed += u64::from(is_changed),
                Some(Err(next)) if next.outcome() == Outcome::Unknown => error = next,
                Some(Err(_)) => {}
                None => break,
            }
        }
    };
    let is_drained = timeout(DRAIN_MAX, drain).await.is_ok();
    let is_certain = is_drained && error.outcome() == Outcome::NotApplied;
    let error = ErrorReply::from(error);
    if changed == 0 && is_drained {
        return Err(error);
    }
    let error = error.text();
    Err(ErrorReply::new(if is_certain {
        format!("PARTIAL {changed} keys were {verb}, and others were refused: {error}")
    } else {
        format!("UNKNOWN {changed} keys were {verb}, and others may have been: {error}")
    }))
}

#[cfg(test)]
mod tests {
    use futures_util::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unknown_is_returned_only_when_an_outcome_is_uncertain() {
        let failed = |outcome| {
            let reason = "no quorum".to_owned();
            Err(DbaError::Ring { operation: "set", reason, outcome, is_retryable: true })
        };
        let (refused, lost) = (|| failed(Outcome::NotApplied), || failed(Outcome::Unknown));
        for (results, expected) in [
            ([refused(), Ok(false), refused()], "UNAVAILABLE not applied"),
            ([Ok(true), refused(), Ok(true)], "PARTIAL 2 keys were set"),
            ([refused(), refused(), lost()], "UNKNOWN it may have been applied"),
            ([Ok(true), refused(), lost()], "UNKNOWN 1 keys were set"),
        ] {
            let error = count_changes(stream::iter(results), "set", |_| ()).await.unwrap_err();
            assert!(error.text().starts_with(expected), "{error:?}");
        }
        let stalled = stream::iter([refused()]).chain(stream::pending());
        let error = count_changes(stalled, "set", |_| ()).await.unwrap_err();
        assert!(error.text().starts_with("UNKNOWN 0 keys were set"), "{error:?}");
    }
}
