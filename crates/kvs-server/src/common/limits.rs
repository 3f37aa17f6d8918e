//! Limits as those count who send texts.

use kvs::limits::LimitError;
use kvs::{DbaError, LeaderboardError};

/// What texts are stored as.
const OF_TEXTS: [&str; 3] = ["value ", "element ", "member "];

/// The error of storing a text of so many bytes. What is stored with it is taken off both sides of a limit of its
/// length, so that the error tells the numbers of the text itself.
pub(crate) fn of_text(bytes: usize) -> impl Fn(DbaError) -> DbaError {
    move |error| match error {
        DbaError::Limit(LimitError { what, found, limit })
            if found > bytes && OF_TEXTS.iter().any(|start| what.starts_with(start)) =>
        {
            let limit = limit.saturating_sub(found - bytes);
            DbaError::Limit(LimitError { what, found: bytes, limit })
        }
        error => error,
    }
}

/// The same for a member of a leaderboard.
pub(crate) fn of_member(member: &str) -> impl Fn(LeaderboardError) -> LeaderboardError {
    let of_text = of_text(member.len());
    move |error| match error {
        LeaderboardError::Dba(error) => LeaderboardError::Dba(of_text(error)),
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_those_of_the_text() {
        let told = |what, found| {
            let error = DbaError::Limit(LimitError { what, found, limit: 1_000 });
            of_text(990)(error).to_string()
        };
        assert_eq!(
            told("element length in bytes", 1_002),
            "element length in bytes is 990, the limit is 988"
        );
        assert_eq!(
            told("length in bytes of a key", 1_002),
            "length in bytes of a key is 1002, the limit is 1000"
        );
    }
}
