//! Table commands.

use std::collections::BTreeMap;

use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::entity::lifecycle::RowLayout;
use kvs_core::entity::operation::{Access, Context, LifecycleStep, Operation, Output};
use kvs_core::{Result, Value};
use serde::{Deserialize, Serialize};

use super::term::Precision;
use super::{Column, Find, Indexes, Replacement, Table, TableError, TableKey};
use crate::CLEANUP_ROWS_MAX;

/// A table command or query. Records are in their stored encoding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TableCommand {
    /// Like [`Declare`](Self::Declare), with [outdated](Self::OutdatedIndexes) indexes. Tests use it to create the tables that
    /// earlier releases have stored.
    #[doc(hidden)]
    DeclareOutdated {
        /// The indexes that the table must have.
        indexes: Indexes,
    },
    /// Inserts or replaces records atomically. Returns the number of new keys (`u64`).
    Put {
        /// Keys and records.
        records: Vec<(TableKey, Bytes)>,
    },
    /// Deletes records. Returns the number that existed (`u64`).
    Delete {
        /// The keys of the records.
        keys: Vec<TableKey>,
    },
    /// Deletes all records. Returns their number (`u64`).
    Clear,
    /// Runs one step of garbage collection. Returns [`Cleaned`](crate::Cleaned).
    Cleanup,
    /// Returns a record as optional [`Bytes`].
    Get {
        /// The record's key.
        key: TableKey,
    },
    /// Returns a page of matching records as [`FoundRecords`](super::FoundRecords).
    Find {
        /// The query.
        find: Find,
        /// Whether an integer beyond 64 bits also matches as a string of its digits.
        or_digits: bool,
    },
    /// Returns the table's [`TableInfo`](super::TableInfo).
    Info,
    /// Runs one step of building an index that isn't ready. Returns [`Built`](super::Built).
    Build,
    /// Drops an index. Returns whether it existed.
    DropIndex {
        /// The index's fields.
        fields: Vec<String>,
    },
    /// Verifies a range of rows against the indexes. Returns [`Checked`](super::Checked).
    Check {
        /// The cursor from the previous step.
        after: Option<Bytes>,
    },
    /// Returns a page of records with an older schema version, as [`FoundRecords`](super::FoundRecords).
    Older {
        /// The current schema version; records below it match.
        version: u32,
        /// The cursor from the previous page.
        after: Option<Bytes>,
    },
    /// Replaces those records that haven't changed since they were read. Returns their number (`u64`).
    Replace {
        /// The replacements.
        records: Vec<Replacement>,
    },
    /// Subscribes a search index to all current records and later changes. Returns the subscription's number (`u32`).
    Follow {
        /// The search index's name.
        index: String,
        /// The lowest acceptable subscription number.
        from: u32,
    },
    /// Unsubscribes a search index. Returns whether it was subscribed.
    Unfollow {
        /// The search index's name.
        index: String,
    },
    /// Returns the [`Changes`](super::Changes) that a search index hasn't acknowledged.
    Changes {
        /// The search index's name.
        index: String,
    },
    /// Acknowledges a page of changes for a search index.
    Seen {
        /// The search index's name.
        index: String,
        /// The subscription's number.
        number: u32,
        /// The `moment` of the acknowledged page.
        moment: u64,
        /// The last key of that page.
        last: TableKey,
    },
    /// Returns the table's [`Columns`](super::Columns).
    Columns,
    /// Stores the types of columns, without checking the records. Returns `()`.
    DeclareColumns {
        /// The columns by name.
        types: BTreeMap<String, Column>,
    },
    /// Creates the table if necessary, and adds missing indexes. Returns [`TableInfo`](super::TableInfo).
    Declare {
        /// The indexes that the table must have.
        indexes: Indexes,
    },
    /// Returns the fields of each index that was created before release 0.1.3 (`Vec<Vec<String>>`). Such an index rounds
    /// integers beyond 64 bits, and skips the lists of an untyped table.
    OutdatedIndexes,
    /// Returns `7` for `"7"` if [both name one record](TableKey), and otherwise the same [`TableKey`].
    CanonicalKey {
        /// The key as it was written.
        key: TableKey,
    },
    /// Runs one step of [`Table::declare_columns`]. Returns the cursor for the next step, or `None` once the types are stored.
    CheckColumns {
        /// The columns by name.
        types: BTreeMap<String, Column>,
        /// The cursor from the previous step.
        after: Option<Bytes>,
    },
}

impl TableCommand {
    /// Returns whether the command only reads.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Get { .. }
            | Self::Find { .. }
            | Self::OutdatedIndexes
            | Self::CanonicalKey { .. }
            | Self::Info
            | Self::Check { .. }
            | Self::Older { .. }
            | Self::Columns
            | Self::Changes { .. } => true,
            Self::Declare { .. }
            | Self::DeclareOutdated { .. }
            | Self::Put { .. }
            | Self::Delete { .. }
            | Self::Clear
            | Self::Cleanup
            | Self::Build
            | Self::DropIndex { .. }
            | Self::Replace { .. }
            | Self::Follow { .. }
            | Self::Unfollow { .. }
            | Self::DeclareColumns { .. }
            | Self::CheckColumns { .. }
            | Self::Seen { .. } => false,
        }
    }

    async fn run(self, context: Context<'_>) -> Result<Output, TableError> {
        let Context { rows, name, options, env, .. } = context;
        let table = Table::new(rows, name).with(options.clone());
        let table = table.with_random(env.random.clone());
        Ok(match self {
            Self::DeclareOutdated { indexes } => {
                Output::new(table.declare_with(&indexes, Precision::Rounded).await?)
            }
            Self::Declare { indexes } => Output::new(table.declare(&indexes).await?),
            Self::Put { records } => {
                let records = records.into_iter();
                let records =
                    records.map(|(key, Bytes(it))| Ok((key, JsonRecord::from_bytes(&it)?)));
                Output::new(table.put_all(records.collect::<Result<_>>()?).await?)
            }
            Self::Delete { keys } => Output::new(table.delete_all(&keys).await?),
            Self::Clear => Output::new(table.clear().await?),
            Self::Cleanup => Output::new(table.cleanup(CLEANUP_ROWS_MAX).await?),
            Self::Get { key } => {
                let record = table.get(&key).await?.map(|record| record.to_bytes().map(Bytes));
                Output::new(record.transpose()?)
            }
            Self::Find { find, or_digits } => Output::new(table.select(&find, or_digits).await?),
            Self::OutdatedIndexes => Output::new(table.outdated_indexes().await?),
            Self::CanonicalKey { key } => {
                Output::new(table.state().await?.canonical_key(&table.rows, key).await?)
            }
            Self::Info => Output::new(table.info().await?),
            Self::Build => Output::new(table.build().await?),
            Self::DropIndex { fields } => Output::new(table.drop_index(&fields).await?),
            Self::Check { after } => Output::new(table.check(after.as_ref()).await?),
            Self::Older { version, after } => {
                Output::new(table.older(version, after.as_ref()).await?)
            }
            Self::Replace { records } => Output::new(table.replace_all(records).await?),
            Self::Follow { index, from } => Output::new(table.follow(&index, from).await?),
            Self::Unfollow { index } => Output::new(table.unfollow(&index).await?),
            Self::Changes { index } => Output::new(table.changes(&index).await?),
            Self::Seen { index, number, moment, last } => {
                table.seen(&index, number, moment, &last).await?;
                Output::new(())
            }
            Self::Columns => Output::new(table.columns().await?),
            Self::DeclareColumns { types } => {
                table.store_columns(table.begin_write().await?, &types).await?;
                Output::new(())
            }
            Self::CheckColumns { types, after } => {
                Output::new(table.check_columns(&types, after).await?)
            }
        })
    }
}

impl Operation for TableCommand {
    const TYPE: &'static str = Table::TYPE;
    const LAYOUT: Option<RowLayout> = Some(Table::LAYOUT);
    type Error = TableError;

    fn access(&self) -> Access {
        match self {
            Self::Find { .. } => Access::ReadSnapshot,
            _ if self.is_query() => Access::ReadRow,
            _ => Access::Write,
        }
    }

    fn lifecycle(step: LifecycleStep) -> Option<Self> {
        match step {
            LifecycleStep::Clear => Some(Self::Clear),
            LifecycleStep::Cleanup => Some(Self::Cleanup),
            _ => None,
        }
    }

    fn leaves_garbage(&self) -> bool {
        matches!(self, Self::Clear | Self::DropIndex { .. })
    }

    async fn apply(self, context: Context<'_>) -> Result<Output, TableError> {
        Box::pin(self.run(context)).await
    }

    /// Unsubscribes all search indexes. They know the table by its name and may have seen later changes than the copy
    /// has, so they must start from scratch.
    async fn after_copy(context: Context<'_>) -> Result<bool, TableError> {
        Table::new(context.rows, context.name).unfollow_all().await
    }
}
