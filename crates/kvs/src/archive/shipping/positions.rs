//! What each standby still needs, so that retention keeps it.
//!
//! ```text
//! log/standbys/STANDBY.position
//! ```

use serde::{Deserialize, Serialize};

use super::error::Result;
use super::format::{BaseId, SegmentId};
use super::repository::{Repository, intact, json};

const DIR: &str = "log/standbys";
/// A standby that has fallen this far behind, beyond its delay, is gone or stuck. It must not fill the storage.
const LAG_MAX_MS: u64 = 24 * 3_600_000;

/// The objects that a standby has yet to read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Position {
    /// The base that it is loading.
    pub(super) base: Option<BaseId>,
    /// The segment that it has reached. It needs that one, the following ones, and all later chains.
    pub(super) segment: SegmentId,
    /// The time that it has reached plus its delay, but no earlier than when it began to load its base.
    pub(super) current_ms: u64,
}

fn file(standby: &str) -> String {
    format!("{standby}.position")
}

impl Repository {
    /// Stores the position of a standby if it has changed. Returns `true` if the storage has kept the earlier version.
    pub(super) async fn record_position(&self, standby: &str, position: &Position) -> Result<bool> {
        let name = format!("{DIR}/{}", file(standby));
        if intact(self.read_json::<Position>(&name).await)?.flatten().as_ref() == Some(position) {
            return Ok(false);
        }
        self.replace(&name, json(position)?).await
    }

    pub(super) async fn delete_position(&self, standby: &str) -> Result<()> {
        self.delete(DIR, vec![file(standby)]).await
    }

    /// Returns the positions of the standbys that are current at `now_ms`.
    pub(super) async fn positions(&self, now_ms: u64) -> Result<Vec<Position>> {
        let mut positions = Vec::<Position>::new();
        for file in self.list(DIR, "").await?.iter().filter(|it| it.ends_with(".position")) {
            positions.extend(intact(self.read_json(&format!("{DIR}/{file}")).await)?.flatten());
        }
        positions.retain(|it| now_ms.saturating_sub(it.current_ms) <= LAG_MAX_MS);
        Ok(positions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_pinned() {
        let segment = SegmentId { cluster: "ab".to_owned(), chain: 2, number: 3 };
        let base = Some(BaseId { after: segment.clone(), time_ms: 4 });
        let id = r#"{"cluster":"ab","chain":2,"number":3}"#;
        let expected =
            format!(r#"{{"base":{{"after":{id},"time_ms":4}},"segment":{id},"current_ms":5}}"#);
        assert_eq!(json(&Position { base, segment, current_ms: 5 }).unwrap(), expected.as_bytes());
    }
}
