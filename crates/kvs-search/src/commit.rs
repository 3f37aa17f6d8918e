//! Group commit: publishes the changes of concurrent callers together.

use std::sync::Arc;

use kvs_core::Outcome;
use kvs_core::entity::idempotency::FencingToken;
use kvs_core::env::{Background, after, blocking, uncancelled};
use kvs_core::memory::Pool;
use metrics::counter;
use tokio::runtime::Handle;
use tokio::sync::oneshot::{self, error::TryRecvError};

use crate::batch::{Batch, PendingBatch};
use crate::document::Change;
use crate::error::{Result, SearchError};
use crate::published::newest;
use crate::shared::{Shared, TRIES_MAX};
use crate::wire_error::WireError;
use crate::writer::{Writer, changes_of};

/// A commit stops accepting more batches once it holds about this many bytes.
const GROUP_BYTES: usize = 32 << 20;
/// The maximum number of failed attempts per commit. Losing to another writer doesn't count.
const FAILURES_MAX: usize = 3;

impl PendingBatch {
    /// Adds the batch's documents to the metrics, as indexed or failed.
    fn count(&self, is_done: bool) {
        let outcome = if is_done { "indexed" } else { "failed" };
        let documents = self.batch.changes.len() as u64;
        counter!("kvs_search_documents_total", "outcome" => outcome).increment(documents);
    }
}

impl Shared {
    /// Applies and publishes `batches`, sharing commits with concurrent callers. Each batch is atomic. Runs to
    /// completion even if the caller drops the future.
    pub(crate) async fn write(self: &Arc<Self>, batches: Vec<Batch>) -> Result<()> {
        let wait = |batch| {
            let (done, answer) = oneshot::channel();
            self.pending.lock().push_back(PendingBatch { batch: Arc::new(batch), done });
            answer
        };
        let (answers, this): (Vec<_>, _) = (batches.into_iter().map(wait).collect(), self.clone());
        uncancelled(async move {
            let mut writer = this.writer.lock().await;
            let (mut answers, mut any_applied) = (answers.into_iter(), false);
            while let Some(mut answer) = answers.next() {
                loop {
                    // The previous holder of the writer lock may already have committed this batch.
                    match answer.try_recv() {
                        Ok(Ok(())) => {
                            any_applied = true;
                            break;
                        }
                        Ok(Err(error)) => {
                            // Later batches may have succeeded in the same commit.
                            any_applied |=
                                answers.any(|mut it| matches!(it.try_recv(), Ok(Ok(()))));
                            return Err(error.partly(any_applied));
                        }
                        Err(TryRecvError::Closed) => return Err(SearchError::Overtaken),
                        Err(TryRecvError::Empty) => this.commit(&mut writer).await,
                    }
                }
            }
            Ok(())
        })
        .await
    }

    /// Publishes as many queued batches as fit in one commit.
    async fn commit(self: &Arc<Self>, open: &mut Option<Writer>) {
        let now = self.env.clock.monotonic();
        let next = self.committed.lock().map_or(now, |last| last.saturating_add(self.pause));
        // A fresh search may be waiting for the changes of a source, and other searches fetch them only once per pause.
        let is_followed = self.pending.lock().front().is_some_and(|it| it.batch.moment.is_some());
        if next > now && !is_followed {
            // If no timer thread is available, the commit just happens early.
            after(next - now).await.ok();
        }
        *self.committed.lock() = Some(self.env.clock.monotonic());
        let group = self.group();
        let batches = group.iter().map(|one| one.batch.clone()).collect();
        match self.publish(open, batches).await {
            Ok(refused) => {
                for (one, refused) in group.into_iter().zip(refused) {
                    one.count(refused.is_none());
                    // The caller may have stopped waiting.
                    let _ = one.done.send(refused.map_or(Ok(()), Err));
                }
            }
            Err(error) => {
                let (wire, mut first) = (WireError::from(&error), Some(error));
                for one in group {
                    one.count(false);
                    let error = first.take().unwrap_or_else(|| wire.clone().into());
                    let _ = one.done.send(Err(error));
                }
            }
        }
    }

    fn group(&self) -> Vec<PendingBatch> {
        let (mut pending, mut bytes) = (self.pending.lock(), 0);
        // Drop the batches whose caller gave up because an earlier batch failed.
        pending.retain(|one| !one.done.is_closed());
        let is_full = |one: &PendingBatch| {
            let is_full = bytes >= GROUP_BYTES.min(Pool::SearchWriter.bytes());
            bytes += one.batch.changes.iter().map(Change::bytes).sum::<usize>();
            is_full
        };
        let count = pending.iter().position(is_full).unwrap_or(pending.len());
        pending.drain(..count).collect()
    }

    /// Publishes the valid batches, and returns an error for each rejected one. After an attempt with an unknown
    /// outcome, the outcome stays unknown unless a later attempt succeeds.
    async fn publish(
        self: &Arc<Self>,
        open: &mut Option<Writer>,
        batches: Vec<Arc<Batch>>,
    ) -> Result<Vec<Option<SearchError>>> {
        let (mut tries, mut failures, mut doubt) = (0, 0, None);
        loop {
            tries += 1;
            let is_old = open.is_some();
            match self.publish_once(open.take(), batches.clone()).await {
                Ok((writer, refused)) => {
                    // If every batch was rejected, nothing was published, so this writer may not have noticed that the
                    // index was replaced by one that accepts them. Check that the manifest is still current.
                    let is_in_doubt = is_old && refused.iter().all(Option::is_some);
                    if !is_in_doubt || newest(&self.files).await? == Some(writer.manifest().0) {
                        *open = Some(writer);
                        return Ok(refused);
                    }
                }
                Err(error) => {
                    failures += usize::from(!error.is_overtaken());
                    let may_repeat = error.is_retryable() || error.is_overtaken();
                    if !may_repeat || tries >= TRIES_MAX || failures >= FAILURES_MAX {
                        return Err(match error {
                            // The index was dropped, so an earlier unknown outcome no longer matters.
                            SearchError::NoIndex => SearchError::NoIndex,
                            error => doubt.unwrap_or(error),
                        });
                    }
                    tracing::debug!(%error, "retrying an index commit with a new writer");
                    if error.outcome() == Outcome::Unknown {
                        doubt = Some(error);
                    }
                }
            }
        }
    }

    async fn publish_once(
        self: &Arc<Self>,
        open: Option<Writer>,
        batches: Vec<Arc<Batch>>,
    ) -> Result<(Writer, Vec<Option<SearchError>>)> {
        let writer = match open {
            Some(writer) => writer,
            None => self.take().await?,
        };
        let before = self.changed.mark();
        self.local.forget_failure();
        // The writer can only replace the manifest that it has now. So if a token is revoked after this check, the retry's write
        // either comes after this commit, or makes it fail.
        let are_admitted = self.check_tokens(&batches).await?;
        let admitted = batches.into_iter().zip(&are_admitted).filter(|it| *it.1).map(|it| it.0);
        let admitted: Vec<_> = admitted.collect();
        let written = writer.write(admitted, &self.local).await;
        let (writer, refused) = written.map_err(|error| self.local.explained(error))?;
        let mut refused = refused.into_iter();
        let refusal = |is_admitted| match is_admitted {
            true => refused.next().flatten(),
            false => Some(FencingToken::revoked().into()),
        };
        let refused: Vec<_> = are_admitted.into_iter().map(refusal).collect();
        if refused.iter().any(Option::is_none) {
            self.changed.raise(before, changes_of(writer.manifest().1)?);
        }
        // Delete the local files that merges made obsolete.
        let _copying = self.copying.lock().await;
        let (local, files) = (self.local.clone(), writer.manifest().1.files.clone());
        if let Err(error) = blocking(move || local.clean(|name| files.contains_key(name))).await {
            tracing::debug!(%error, "failed to delete merged index files; the next commit will retry");
        }
        Ok((writer, refused))
    }

    /// Returns for each batch whether it has a valid token, or needs none.
    async fn check_tokens(&self, batches: &[Arc<Batch>]) -> Result<Vec<bool>> {
        let tokens: Vec<_> = batches.iter().filter_map(|it| it.token.as_ref()).collect();
        let mut are_valid = match &self.source {
            Some(source) if !tokens.is_empty() => source.are_valid(&self.name, &tokens).await?,
            _ => Vec::new(),
        }
        .into_iter();
        Ok(batches.iter().map(|it| it.token.is_none() || are_valid.next() == Some(true)).collect())
    }

    pub(crate) async fn take(self: &Arc<Self>) -> Result<Writer> {
        let _copying = self.copying.lock().await;
        self.local.disown_all();
        let writer = Writer::take(&self.name, &self.files, &self.env, &self.local).await?;
        self.close_when_idle();
        Ok(writer)
    }

    /// Starts a task that closes the writer once it is idle, to free its threads and memory.
    fn close_when_idle(self: &Arc<Self>) {
        if Handle::try_current().is_err() {
            return;
        }
        let (this, idle) = (Arc::downgrade(self), self.idle);
        let closing = async move {
            let mut seen = None;
            loop {
                if let Err(error) = after(idle).await {
                    tracing::debug!(%error, "no timer thread to close an idle index writer");
                    return;
                }
                let Some(this) = this.upgrade() else { return };
                let mut writer = this.writer.lock().await;
                let changed = this.changed.mark();
                let is_used = seen.replace(changed) != Some(changed);
                match writer.take_if(|writer| !is_used && !writer.is_busy()) {
                    Some(writer) => return this.end(writer).await,
                    None if writer.is_none() => return,
                    None => {}
                }
            }
        };
        *self.closer.lock() = Some(Background::run(closing));
    }

    /// Closes the writer if it is open, after finishing and publishing its merges.
    pub(crate) async fn close(&self) {
        let mut writer = self.writer.lock().await;
        if let Some(writer) = writer.take() {
            self.end(writer).await;
        }
    }

    async fn end(&self, writer: Writer) {
        if let Err(error) = writer.close(&self.local).await {
            tracing::debug!(%error, "failed to publish an index merge; it will be redone later");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kvs_core::entity::LocalEntities;
    use kvs_core::env::spawn;
    use kvs_core::file::Files;
    use kvs_core::{RowKind, Store};
    use serde_json::{Value, json};

    use super::*;
    use crate::analysis::Analysis;
    use crate::follow_state::FollowState;
    use crate::published::{MANIFEST, Publisher};
    use crate::shared::empty;
    use crate::source::Moment;
    use crate::test_support::{Fault, TestStore};
    use crate::{Fields, Index, Indexes};

    async fn index(idle: Duration) -> Index<Value> {
        let store = Store::memory();
        let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
        let (chunks, env) = (Arc::new(store.rows(RowKind::Chunk)), store.env().clone());
        let files = Files::new(entities, chunks, Indexes::directory("any"), env.clone());
        let fields = Fields::new().text("name").integer("goals");
        let indexes = Indexes::new(store.copies(), env).idle(idle);
        indexes.open("any", files, Some(&fields)).await.unwrap()
    }

    #[tokio::test]
    async fn callers_share_commits_but_not_errors() {
        let index = index(Duration::MAX).await;
        let batches = (0..20).map(|n| {
            let goals = if n == 7 { json!("none") } else { json!(n) };
            let index = index.clone();
            spawn(async move { index.put([(n.to_string(), json!({ "goals": goals }))]).await })
        });
        for (n, caller) in batches.collect::<Vec<_>>().into_iter().enumerate() {
            let put = caller.await.unwrap();
            assert_eq!(put.is_err(), n == 7, "{put:?}");
        }
        assert_eq!(index.search("goals:[0 TO *]").await.unwrap().total, 19);
        // Each commit creates one segment.
        let segments = index.shared.load(0).await.unwrap().searcher.segment_readers().len();
        assert!(segments <= 3, "{segments} commits");
    }

    #[tokio::test]
    async fn an_open_writer_notices_a_recreated_index() {
        let index = index(Duration::MAX).await;
        let Shared { files, env, .. } = &*index.shared;
        // The second index starts at a lower position than the first.
        for number in [5, 3] {
            files.delete(MANIFEST).await.unwrap();
            let (about, meta) = empty(&Fields::new().text("name"), Analysis::V2, 0).unwrap();
            let moment = Moment { number, changes: 0 };
            let followed = Some(FollowState { table: "t".to_owned(), moment });
            Publisher::take_to_follow(files, env, Some((&about, &meta)), followed).await.unwrap();
            let moment = Some(Moment { number, changes: 1 });
            index
                .shared
                .write(vec![Batch { changes: Vec::new(), moment, token: None }])
                .await
                .unwrap();
        }
    }

    #[tokio::test]
    async fn an_open_writer_validates_against_replaced_fields() {
        let world = TestStore::new();
        let [index, elsewhere] =
            [world.index(&world.process()).await, world.index(&world.process()).await];
        index.put([("7", json!({ "goals": 58 }))]).await.unwrap();
        let fields = Fields::new().text("goals");
        elsewhere.replacement(&fields).await.unwrap().publish().await.unwrap();
        index.put([("7", json!({ "goals": "many" }))]).await.unwrap();
        assert_eq!(index.search("many").await.unwrap().total, 1);
    }

    #[tokio::test]
    async fn a_possibly_applied_write_reports_an_unknown_outcome() {
        let mut at = 0;
        loop {
            at += 1;
            let (world, document) = (TestStore::new(), json!({ "name": "Saka" }));
            let process = world.process();
            let index = world.index(&process).await;
            process.inject(at, Fault::Crash { happens: true });
            let put = index.put([("7", document)]).await;
            let found = world.index(&world.process()).await.search("saka").await.unwrap().total;
            match put {
                Ok(()) => {
                    assert_eq!(found, 1);
                    break;
                }
                Err(error) => {
                    let is_unknown = error.outcome() == Outcome::Unknown;
                    assert!(found == 0 || is_unknown, "crash at {at}: {error}");
                }
            }
        }
        assert!(at > 8, "only {at} crash points were tested");
    }

    #[tokio::test]
    async fn an_idle_writer_is_closed() {
        let index = index(Duration::ZERO).await;
        for n in 0..20 {
            index.put([(n.to_string(), json!({ "name": "Saka" }))]).await.unwrap();
            while index.shared.writer.lock().await.is_some() {
                tokio::task::yield_now().await;
            }
        }
        let found = index.search("saka").await.unwrap();
        let segments = index.shared.load(0).await.unwrap().searcher.segment_readers().len();
        assert!(found.total == 20 && segments < 10, "{segments} segments are not merged");
    }
}
