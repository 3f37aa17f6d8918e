//! The test case runner and its helpers.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join_all};

use crate::batch::Batch;
use crate::dba::Dba;
use crate::env::uncancelled;
use crate::key::Key;
use crate::limits::PAGE_BYTES_MAX;
use crate::page::{Row, RowRef};
use crate::scan::Scan;

/// The store under test, and a namespace of partitions for one case.
pub(super) struct Case<S: ?Sized = dyn Dba> {
    pub(super) store: Arc<S>,
    name: &'static str,
}

/// A named test case.
pub(super) type Named<S> = (&'static str, for<'a> fn(&'a Case<S>) -> LocalBoxFuture<'a, ()>);

/// Lists functions as cases, named by their paths.
macro_rules! cases {
    ($($case:path),* $(,)?) => { &[$((stringify!($case), |case| Box::pin($case(case)))),*] };
}
pub(super) use cases;

/// Runs each case, and prefixes a panic's message with the case's name.
pub(super) async fn run<S: ?Sized>(store: &Arc<S>, cases: &[Named<S>]) {
    for (name, case) in cases {
        let context = Case { store: store.clone(), name };
        if let Err(panic) = AssertUnwindSafe(case(&context)).catch_unwind().await {
            let message = panic
                .downcast_ref::<String>()
                .map(String::as_str)
                .or_else(|| panic.downcast_ref::<&str>().copied())
                .unwrap_or("it panicked");
            panic!("conformance case `{name}`: {message}");
        }
    }
}

impl<S: ?Sized> Case<S> {
    /// Returns a partition in this case's namespace.
    pub(super) fn partition(&self, suffix: impl AsRef<[u8]>) -> Vec<u8> {
        [self.name.as_bytes(), b"/", suffix.as_ref()].concat()
    }

    /// Returns a plain key in this case's namespace.
    pub(super) fn key(&self, suffix: impl AsRef<[u8]>) -> Key {
        Key::from(self.partition(suffix))
    }
}

impl Case {
    /// Puts `rows` into `partition`.
    pub(super) async fn fill<K, V>(&self, partition: &[u8], rows: impl IntoIterator<Item = (K, V)>)
    where
        K: Into<Vec<u8>>,
        V: Into<Vec<u8>>,
    {
        let add = |batch: Batch, (key, value): (K, V)| batch.put(key, value);
        let batch = rows.into_iter().fold(Batch::new(), add);
        self.store.write(partition, batch).await.unwrap();
    }

    /// Returns all rows of a scan. Checks that every page but the last is full, and has a resume token only if more
    /// rows follow.
    pub(super) async fn all(&self, partition: &[u8], scan: Scan) -> Vec<Row> {
        let mut rows: Vec<Row> = Vec::new();
        let mut next = scan.clone();
        loop {
            let page = self.store.scan(partition, &next).await.unwrap();
            let bytes = page.bytes();
            let is_full = page.len() == scan.page_rows() || bytes >= PAGE_BYTES_MAX;
            let last_bytes = page.last().map_or(0, |row| row.clustering.len() + row.value.len());
            assert!(page.len() <= scan.page_rows(), "a page of {} rows", page.len());
            assert!(bytes - last_bytes < PAGE_BYTES_MAX, "a page of {bytes} bytes");
            assert!(
                rows.is_empty() || !page.is_empty(),
                "a page was promised after {} rows, and is empty",
                rows.len()
            );
            rows.extend(page.rows().map(RowRef::to_row));
            match page.resume {
                None => return rows,
                Some(_) if !is_full => panic!("a page that is not full is not the last one"),
                Some(token) => next = scan.clone().resume(token),
            }
        }
    }

    /// Returns the clustering keys and values of a partition.
    pub(super) async fn rows(&self, partition: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        let rows = self.all(partition, Scan::all()).await.into_iter();
        rows.map(|row| (row.clustering, row.value)).collect()
    }
}

/// Runs each future as its own task, and returns the results in order.
pub(super) async fn concurrently<T, F>(work: impl IntoIterator<Item = F>) -> Vec<T>
where
    T: Send + 'static,
    F: Future<Output = T> + Send + 'static,
{
    // `uncancelled` spawns a task only for a future that is pending on its first poll.
    let tasks = work.into_iter().map(|work| {
        uncancelled(async move {
            tokio::task::yield_now().await;
            work.await
        })
    });
    join_all(tasks).await
}
