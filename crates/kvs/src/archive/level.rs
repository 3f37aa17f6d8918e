//! Finds the feature level that an archive needs.
//!
//! The data decides, so an archive of a newer ring loads unless it uses a newer format. A ring below level 5 skips the stored replies.

use kvs_core::Database;
use kvs_sort::internal::{Level4Rows, is_level_5_board, is_level_5_table};

/// The feature level that the entities of an archive need.
#[derive(Default)]
pub(super) struct NeededLevel {
    /// The highest level above 3, and the stored name of the first entity that needs it.
    highest: Option<(u16, Vec<u8>)>,
    leagues: Level4Rows,
}

impl NeededLevel {
    /// Adds the next row of the entity `name`.
    pub(super) fn add(&mut self, name: &[u8], clustering: &[u8], value: &[u8]) {
        let needs_level_4 = self.leagues.includes(clustering, value);
        let level = if clustering.is_empty() && (is_level_5_table(value) || is_level_5_board(value))
        {
            5
        } else if needs_level_4 {
            4
        } else {
            return;
        };
        if self.highest.as_ref().is_none_or(|(highest, _)| *highest < level) {
            self.highest = Some((level, name.to_vec()));
        }
    }

    /// Returns why a ring at the level `available` can't have the entities.
    pub(super) fn refusal(&self, available: u16) -> Option<String> {
        let (needed, stored) = self.highest.as_ref().filter(|(needed, _)| *needed > available)?;
        let (database, name) = Database::split(stored);
        Some(format!(
            "the key {:?} in database {database} needs feature level {needed}; run `kvs ring upgrade` first",
            String::from_utf8_lossy(name)
        ))
    }
}

#[cfg(test)]
mod tests {
    use kvs_sort::board::{Cycle, League, Rules};

    use super::*;
    use crate::Kvs;
    use crate::archive::plan::Plan;
    use crate::archive::read::ArchiveReader;
    use crate::archive::selection::{Keys, Selection};

    #[tokio::test]
    async fn only_keys_in_newer_formats_need_a_level() {
        let directory = tempfile::tempdir().unwrap();
        let (kvs, path) = (Kvs::memory(), directory.path().join("zip"));
        let rules =
            Rules::default().periods([Cycle::Season]).league(League::new(3).tiers(3).promote(1));
        let strict = rules.clone().relegate_inactive(true);
        let paying = strict.clone().winners(1);
        for (name, rules) in
            [("plain", &rules), ("placed", &rules), ("strict", &strict), ("paying", &paying)]
        {
            kvs.board::<u64, i64>(name, rules).await.unwrap().set(&1, 1).await.unwrap();
        }
        kvs.existing_board::<u64, i64>("placed").set_tier(&1, 2).await.unwrap();
        let indexes = crate::Indexes::new().on(["goals"]);
        kvs.table::<u8, serde_json::Value>("indexed", &indexes).await.unwrap();
        kvs.table::<u8, serde_json::Value>("table", &crate::Indexes::new()).await.unwrap();
        kvs.save(&path, |_| {}).await.unwrap();
        for (name, level) in [
            ("plain", None),
            ("placed", Some(4)),
            ("strict", Some(4)),
            ("paying", Some(5)),
            ("table", None),
            ("indexed", Some(5)),
        ] {
            let selection = Selection { database: Database::ZERO, keys: Keys::Name(name.into()) };
            let plan = Plan::new(selection, kvs.env.clock.clone());
            let (_, plan) = ArchiveReader::open(&path, plan).await.unwrap();
            assert_eq!(plan.level.highest.map(|(level, _)| level), level, "{name}");
        }
    }
}
