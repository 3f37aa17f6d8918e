//! Suspends expiry times by moving them about 107,000 years ahead, from where they can be recognized and moved back. An import
//! that follows Redis does that until it finishes.

const SHIFT_MS: u64 = 3 << 50;
/// Later times, from the year 2527 on, stay as they are.
const TIME_MS_MAX: u64 = 1 << 44;

/// Returns the suspended form of a Unix time in milliseconds.
pub fn suspended(at_ms: u64) -> u64 {
    if at_ms < TIME_MS_MAX { at_ms + SHIFT_MS } else { at_ms }
}

/// Returns the original of a suspended time, or `None` for any other time.
pub fn original(at_ms: u64) -> Option<u64> {
    at_ms.checked_sub(SHIFT_MS).filter(|at_ms| *at_ms < TIME_MS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_suspended_times_move_back() {
        for at_ms in [0, 1_800_000_000_000] {
            assert_eq!((original(suspended(at_ms)), original(at_ms)), (Some(at_ms), None));
        }
        for at_ms in [TIME_MS_MAX, 1 << 53, u64::MAX] {
            assert_eq!((suspended(at_ms), original(at_ms)), (at_ms, None));
        }
    }
}
