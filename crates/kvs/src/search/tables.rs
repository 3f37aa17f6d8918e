//! The [`Source`] that full-text indexes follow: tables and [hashes](super::hashes).

use std::sync::Arc;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use futures_util::future::try_join_all;
use kvs_consistency::{Command, Entities, Executor, Failure, TableCommand};
use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::entity::idempotency::FencingToken;
use kvs_core::{CallOptions, DbaError, Outcome, Value};
use kvs_search::{HashSchema, Moment, News, SearchError, Source};
use kvs_sort::table::{Built, Changes, TableError, TableKey};
use serde_json::Value as Json;

use super::hashes::Hashes;

/// All tables and hashes of a database.
pub(crate) struct Tables(pub(crate) Executor);

impl Tables {
    /// Deletes the dirty keys that no index needs.
    async fn clean(&self, table: &str) -> Result<(), SearchError> {
        let table = self.0.existing_table::<Json, JsonRecord>(table);
        table.cleanup().await.map_err(|error| other(error.into()))?;
        Ok(())
    }

    async fn ask<A: Value>(&self, table: &str, command: TableCommand) -> Result<A, Failure> {
        let name = Arc::from(table.as_bytes());
        let answer = self.0.run(&name, Command::Table(command), &CallOptions::default()).await?;
        answer.take()
    }
}

#[async_trait]
impl Source for Tables {
    async fn begin(&self, table: &str, index: &str, from: u32) -> Result<(), SearchError> {
        let index = index.to_owned();
        let _: u32 = self.ask(table, TableCommand::Follow { index, from }).await.map_err(other)?;
        self.clean(table).await
    }

    async fn end(&self, table: &str, index: &str) -> Result<(), SearchError> {
        let index = index.to_owned();
        match self.ask::<bool>(table, TableCommand::Unfollow { index }).await {
            // Clean up even if already unsubscribed: an earlier call may have stopped halfway.
            Ok(_) => self.clean(table).await,
            // The table was deleted or has expired, and another type may have its name.
            Err(
                Failure::Table(
                    TableError::NoTable { .. } | TableError::Dba(DbaError::WrongType { .. }),
                )
                | Failure::Dba(DbaError::WrongType { .. }),
            ) => Ok(()),
            Err(failure) => Err(other(failure)),
        }
    }

    async fn news(&self, table: &str, index: &str) -> Result<Option<News>, SearchError> {
        let changes = loop {
            let index = index.to_owned();
            match self.ask(table, TableCommand::Changes { index }).await {
                Ok(Changes { is_ready: false, .. }) => {
                    let _: Built = self.ask(table, TableCommand::Build).await.map_err(other)?;
                }
                Ok(changes) => break changes,
                Err(Failure::Table(TableError::NoIndex { .. })) => return Ok(None),
                Err(Failure::Table(TableError::NoTable { .. })) => {
                    let problem = format!(
                        "the index follows the table {table:?}, which was deleted or has expired; drop the index, or create the table again"
                    );
                    let outcome = Outcome::NotApplied;
                    return Err(SearchError::Elsewhere { problem, outcome, is_retryable: false });
                }
                Err(failure) => return Err(other(failure)),
            }
        };
        let last = changes.records.last().map(|(key, _)| key.to_bytes()).transpose()?;
        let records = changes.records.into_iter().map(|(key, record)| {
            let record = record.map(|record| JsonRecord::from_bytes(&record.0)).transpose()?;
            Ok((text(&key), record.map(|record| record.text)))
        });
        Ok(Some(News {
            moment: Moment { number: changes.number, changes: changes.moment },
            records: records.collect::<Result<_, DbaError>>()?,
            last: last.unwrap_or_default(),
            more: changes.more,
        }))
    }

    async fn seen(&self, table: &str, index: &str, news: News) -> Result<(), SearchError> {
        if news.records.is_empty() {
            return Ok(());
        }
        let Moment { number, changes: moment } = news.moment;
        let (index, last) = (index.to_owned(), TableKey::from_bytes(&news.last)?);
        self.ask(table, TableCommand::Seen { index, number, moment, last }).await.map_err(other)
    }

    async fn deleted(
        &self,
        table: Option<&str>,
        keys: Vec<String>,
    ) -> Result<Vec<String>, SearchError> {
        let Some(table) = table else { return Hashes::of(&self.0).deleted(keys).await };
        let name = Arc::<[u8]>::from(table.as_bytes());
        let get = |key: &String| {
            Ok((name.clone(), Command::Table(TableCommand::Get { key: key_of(key)? })))
        };
        let gets = keys.iter().map(get).collect::<Result<_, DbaError>>()?;
        let are_deleted = self.0.run_all::<Option<Bytes>>(gets).map_ok(|record| record.is_none());
        let are_deleted: Vec<bool> = are_deleted.try_collect().await.map_err(other)?;
        Ok(keys
            .into_iter()
            .zip(are_deleted)
            .filter_map(|(key, is_deleted)| is_deleted.then_some(key))
            .collect())
    }

    async fn are_valid(
        &self,
        index: &str,
        tokens: &[&FencingToken],
    ) -> Result<Vec<bool>, SearchError> {
        let mut checks = Vec::with_capacity(tokens.len());
        for token in tokens {
            checks.push(self.0.is_token_valid(index.as_bytes(), token));
        }
        Ok(try_join_all(checks).await?)
    }

    async fn begin_hashes(
        &self,
        schema: &HashSchema,
        index: &str,
        number: u32,
    ) -> Result<(), SearchError> {
        let hashes = Hashes::of(&self.0);
        // Remove any subscription left by a failed creation.
        hashes.end(index).await?;
        hashes.begin(schema, index, number).await
    }

    async fn end_hashes(&self, index: &str) -> Result<(), SearchError> {
        Hashes::of(&self.0).end(index).await
    }

    async fn news_of_hashes(
        &self,
        schema: &HashSchema,
        number: u32,
    ) -> Result<Option<News>, SearchError> {
        Hashes::of(&self.0).news(schema, number).await
    }

    async fn seen_of_hashes(&self, number: u32, news: News) -> Result<(), SearchError> {
        Hashes::of(&self.0).seen(number, &news.last).await
    }
}

pub(super) fn other(failure: Failure) -> SearchError {
    DbaError::from(failure).into()
}

/// Converts a record's key to a document key. A string stays as it is, unless it would parse as JSON.
fn text(key: &TableKey) -> String {
    match key.decode() {
        Ok(Json::String(text)) if serde_json::from_str::<Json>(&text).is_err() => text,
        _ => key.to_string(),
    }
}

/// The inverse of [`text`].
fn key_of(text: &str) -> Result<TableKey, DbaError> {
    TableKey::new(&serde_json::from_str(text).unwrap_or_else(|_string| Json::from(text)))
}
