//! The sorted sets that list all teams and league tables.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::future::ready;

use futures_util::TryStreamExt;
use kvs::entities::Executor;
use kvs::{DbaError, OrderedBytes, Result, SortedSet};

use crate::season::Season;

/// The sets `teams` and `tables`.
pub(crate) struct Catalog {
    pub(crate) teams: SortedSet<String>,
    tables: SortedSet<(String, Season)>,
    /// `tables` as raw bytes, for skipping elements of other types that a client may have added.
    any_tables: SortedSet<OrderedBytes>,
}

impl Catalog {
    pub(crate) fn of(entities: &Executor) -> Self {
        let tables = "tables";
        Self {
            teams: entities.sorted("teams"),
            tables: entities.sorted(tables),
            any_tables: entities.sorted(tables),
        }
    }

    /// Lists a league table, even if a client has created the set with another type.
    pub(crate) async fn add_table(&self, division: &str, season: Season) -> Result<()> {
        let table = (division.to_owned(), season);
        match self.tables.insert(&table).await {
            Err(DbaError::TypeMismatch { .. }) => {
                self.any_tables.insert(&OrderedBytes::new(&table)?).await?
            }
            added => added?,
        };
        Ok(())
    }

    /// Removes a league table from the list.
    pub(crate) async fn remove_table(&self, division: &str, season: Season) -> Result<()> {
        self.any_tables.remove(&OrderedBytes::new(&(division, season))?).await?;
        Ok(())
    }

    /// Returns the seasons of a division, oldest first.
    pub(crate) async fn seasons(&self, division: &str) -> Result<Vec<Season>> {
        let of = |season| OrderedBytes::new(&(division, season));
        let tables = self.any_tables.range(of(Season::FIRST)?..=of(Season::LAST)?);
        let season = |table: OrderedBytes| ready(table.decode::<(String, Season)>().map(|it| it.1));
        let mut seasons: Vec<_> = tables.and_then(season).try_collect().await?;
        seasons.sort();
        Ok(seasons)
    }

    /// Returns all divisions.
    pub(crate) async fn divisions(&self) -> Result<BTreeSet<String>> {
        let division = |table: OrderedBytes| {
            ready(Ok(table.decode::<(String, Season)>().ok().map(|(division, _)| division)))
        };
        Ok(self.any_tables.flatten().try_filter_map(division).try_collect().await?)
    }
}

/// Returns the three `names` most similar to `name`, as suggestions in an error message.
pub(crate) fn nearest(name: &str, names: impl IntoIterator<Item = String>) -> String {
    let wanted = name.to_lowercase();
    let mut names: Vec<_> = names
        .into_iter()
        .map(|name| {
            let lower = name.to_lowercase();
            let similarity = strsim::jaro_winkler(&wanted, &lower);
            // Converted to an integer, because `f64` is not `Ord`.
            (Reverse((lower.contains(&wanted), (similarity * 1e3) as u32)), name)
        })
        .collect();
    names.sort();
    let nearest: Vec<_> = names.into_iter().take(3).map(|(_, name)| name).collect();
    nearest.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_names_come_first() {
        let teams = ["Arsenal", "Chelsea", "Leicester City", "Manchester City", "Levante"];
        for (typed, first) in [
            ("Lester", "Le"),
            ("leicester", "Leicester City"),
            ("City", "Manchester City, Leicester City, "),
            ("Arsenl", "Arsenal"),
            ("manchster", "Manchester City"),
        ] {
            let nearest = nearest(typed, teams.map(str::to_owned));
            assert!(nearest.starts_with(first), "{typed}: {nearest}");
            assert_eq!(nearest.split(", ").count(), 3);
        }
        assert_eq!(nearest("x", []), "");
    }
}
