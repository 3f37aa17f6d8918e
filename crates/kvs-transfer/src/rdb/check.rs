//! The first pass of an import, which reads the whole file and changes nothing.

use std::collections::BTreeMap;
use std::fmt;

use kvs::Database;
use kvs::entities::Executor;
use kvs_frontend::error::Result;

use super::loss::Loss;
use super::plan::{Plan, Route, existing_types};
use super::record::{Part, Record};
use super::redis_type::RedisType;
use super::source::Source;
use crate::progress::Progress;

/// The number of names that stand for a larger set.
const EXAMPLES_MAX: usize = 3;
/// The number of bytes of a name that are shown.
const NAME_BYTES_MAX: usize = 80;
/// The number of databases and kinds of losses that a report distinguishes. Further ones count towards the last.
const KINDS_MAX: usize = 1_000;

/// The number of some keys, and the first few names.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Examples {
    pub count: u64,
    pub examples: Vec<String>,
}

impl Examples {
    pub(super) fn add(&mut self, name: &[u8]) {
        self.count += 1;
        if self.examples.len() < EXAMPLES_MAX {
            self.examples.push(match name.split_at_checked(NAME_BYTES_MAX) {
                Some((start, [_, ..])) => format!("{}…", String::from_utf8_lossy(start)),
                _ => String::from_utf8_lossy(name).into_owned(),
            });
        }
    }
}

/// Formats the keys as `"a", "b", "c" and 7 more`.
impl fmt::Display for Examples {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Vec::from_iter(self.examples.iter().map(|name| format!("{name:?}"))).join(", ");
        match self.count - self.examples.len() as u64 {
            0 => f.write_str(&names),
            more => write!(f, "{names} and {} more", grouped(more)),
        }
    }
}

/// Formats a number with thousands separators.
pub(super) fn grouped(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", grouped(thousands), number % 1_000),
    }
}

/// What an import would do.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct Report {
    /// The number of keys in each database of the file, whether selected or not.
    pub sources: BTreeMap<u64, u64>,
    /// The number of keys to import, by destination and by type.
    pub targets: BTreeMap<Database, u64>,
    pub types: BTreeMap<&'static str, u64>,
    pub expired: u64,
    /// The number of keys that can't be kept at all.
    pub dropped: u64,
    pub losses: BTreeMap<Loss, Examples>,
    /// The keys that exist already, and those among them that have none of Redis' types.
    pub existing: Examples,
    pub irreplaceable: Examples,
}

/// Validates the file. `store` is `None` if it doesn't exist yet.
pub(super) async fn check(
    source: &Source,
    plan: &Plan,
    store: Option<&Executor>,
    progress: &Progress,
) -> Result<Report> {
    let (mut report, mut batches) = (Report::default(), source.batches(plan.now_ms, progress));
    while let Some(batch) = batches.next().await? {
        let mut keys = BTreeMap::<Database, Vec<Part>>::new();
        for record in batch {
            match record {
                Record::Loss(loss, name) => report.lose(loss, &name),
                Record::Part(part) if part.is_last => {
                    if let Some(database) = report.count(&part, plan.route(&part)) {
                        keys.entry(database).or_default().push(part);
                    }
                }
                Record::Part(_) => {}
            }
        }
        let Some(store) = store else { continue };
        for (database, parts) in keys {
            for (kind, part) in
                existing_types(&store.database(database), &parts).await?.into_iter().zip(parts)
            {
                let Some(kind) = kind else { continue };
                report.existing.add(&part.key.name);
                if RedisType::of(&kind).is_none() {
                    report.irreplaceable.add(&part.key.name);
                }
            }
        }
    }
    Ok(report)
}

impl Report {
    /// Counts a key by its last part, and returns its destination if it has one.
    fn count(&mut self, part: &Part, route: Route) -> Option<Database> {
        *bounded_entry(&mut self.sources, part.key.database) += 1;
        match route {
            Route::OtherDatabase => {}
            Route::Expired => self.expired += 1,
            Route::Dropped(loss) => {
                self.dropped += 1;
                self.lose(loss, &part.key.name);
            }
            Route::Into(database) => {
                part.losses.iter().for_each(|loss| self.lose(loss.clone(), &part.key.name));
                *self.targets.entry(database).or_default() += 1;
                *self.types.entry(part.elements.first()?.type_name()).or_default() += 1;
                return Some(database);
            }
        }
        None
    }

    fn lose(&mut self, loss: Loss, name: &[u8]) {
        bounded_entry(&mut self.losses, loss).add(name);
    }
}

fn bounded_entry<K: Ord + Clone, V: Default>(map: &mut BTreeMap<K, V>, key: K) -> &mut V {
    let is_full = map.len() >= KINDS_MAX && !map.contains_key(&key);
    let last = map.keys().next_back().filter(|_| is_full).cloned();
    map.entry(last.unwrap_or(key)).or_default()
}
