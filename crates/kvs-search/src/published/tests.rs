//! Tests of publishing with opaque files: concurrent writers, and pauses and crashes at every command.

use std::collections::BTreeSet;
use std::io::Write;

use kvs_core::env::Env;
use kvs_core::file::Files;
use kvs_core::{Copies, Outcome};

use super::{Manifest, Publisher, current, fetch};
use crate::error::{Result, SearchError};
use crate::local::Local;
use crate::test_support::{Fault, TestStore};

impl TestStore {
    /// Returns the index's files, with a fault at the `at`-th command.
    fn files_with(&self, at: usize, fault: Fault) -> Files {
        let process = self.process();
        process.inject(at, fault);
        self.files(&process)
    }

    /// Returns the index's files, without faults.
    fn plain(&self) -> Files {
        self.files(&self.process())
    }

    /// Downloads all files of the current manifest, and returns their names.
    async fn read(&self) -> BTreeSet<String> {
        let files = self.plain();
        let Some((_, manifest)) = current(&files).await.unwrap() else { return BTreeSet::new() };
        let local = Local::open(Copies::in_memory(), "reader").unwrap();
        fetch(&files, &manifest, &local).await.unwrap();
        assert_eq!(manifest.meta, format!("{} files", manifest.files.len()));
        manifest.files.into_keys().collect()
    }

    /// Returns the number of stored files.
    async fn stored(&self) -> usize {
        let mut stored = self.plain().list("").await.unwrap();
        let mut count = 0;
        while let Some(file) = kvs_core::stream::next(&mut stored).await {
            file.unwrap();
            count += 1;
        }
        count
    }
}

/// Takes over the index, publishes `{name}.old`, and then replaces it with `{name}.new`.
async fn add(files: &Files, env: &Env, name: &str) -> Result<()> {
    let mut publisher = Publisher::take(files, env, Some(("test", "0 files"))).await?;
    let local = Local::open(Copies::in_memory(), "writer").unwrap();
    for (file, gone) in
        [(format!("{name}.old"), None), (format!("{name}.new"), Some(format!("{name}.old")))]
    {
        let mut new = local.begin(&file).unwrap();
        new.write_all(file.repeat(300).as_bytes()).unwrap();
        new.end().unwrap();
        let Manifest { files: known, .. } = publisher.manifest().1;
        let mut names: BTreeSet<String> = known.keys().cloned().collect();
        names.insert(file);
        gone.map(|gone| names.remove(&gone));
        publisher.publish(format!("{} files", names.len()), names, &local).await?;
    }
    Ok(())
}

/// Like [`add`], but retries when another writer takes over.
async fn added(files: &Files, env: &Env, name: &str) {
    for _ in 0..10 {
        match add(files, env, name).await {
            Err(SearchError::Overtaken) => {}
            done => return done.unwrap(),
        }
    }
    panic!("lost to another writer on every attempt");
}

#[tokio::test]
async fn a_stalled_writer_loses_no_commits() {
    let mut at = 0;
    loop {
        at += 1;
        let world = TestStore::new();
        added(&world.plain(), &world.env, "first").await;
        let others = world.clone();
        let concurrently = async move { added(&others.plain(), &others.env, "second").await };
        let files = world.files_with(at, Fault::Pause(Box::pin(concurrently)));
        added(&files, &world.env, "third").await;
        let found = world.read().await;
        let was_met = found.contains("second.new");
        let expected = ["first.new", "second.new", "third.new"];
        let expected = expected.into_iter().filter(|name| was_met || *name != "second.new");
        assert!(
            found.iter().map(String::as_str).eq(expected),
            "paused before command {at}: {found:?}"
        );
        assert_eq!(world.stored().await, found.len() + 1, "paused before command {at}");
        if !was_met {
            break;
        }
    }
    assert!(at > 10, "only {at} pause points were tested");
}

#[tokio::test]
async fn a_crash_at_any_command_leaves_an_index_that_opens() {
    for happens in [false, true] {
        let mut at = 0;
        loop {
            at += 1;
            let world = TestStore::new();
            added(&world.plain(), &world.env, "first").await;
            let crashing = world.files_with(at, Fault::Crash { happens });
            let done = add(&crashing, &world.env, "second").await;
            let (is_done, found) = (done.is_ok(), world.read().await);
            let is_refused = done.is_err_and(|error| error.outcome() == Outcome::NotApplied);
            assert!(!(is_refused && found.contains("second.new")), "crash at {at}: {found:?}");
            assert!(found.contains("first.new"), "crash at {at}: {found:?}");
            assert!(!is_done || found.contains("second.new"), "crash at {at}: {found:?}");
            // The next writer continues, and deletes the leftovers.
            added(&world.plain(), &world.env, "third").await;
            let found = world.read().await;
            assert!(found.contains("first.new") && found.contains("third.new"), "{found:?}");
            assert_eq!(world.stored().await, found.len() + 1, "crash at {at}");
            if is_done {
                break;
            }
        }
        assert!(at > 8, "only {at} crash points were tested");
    }
}

#[tokio::test]
async fn dropping_an_index_spares_a_concurrently_recreated_one() {
    let (mut at, mut after) = (0, 0);
    loop {
        at += 1;
        let world = TestStore::new();
        added(&world.plain(), &world.env, "first").await;
        let others = world.clone();
        let concurrently = async move { added(&others.plain(), &others.env, "second").await };
        let process = world.process();
        process.inject(at, Fault::Pause(Box::pin(concurrently)));
        assert!(world.indexes().remove("test", &world.files(&process)).await.unwrap());
        // Every file in the manifest must be readable.
        let found = world.read().await;
        if process.commands() < at {
            break;
        }
        after += usize::from(found.contains("second.new"));
        assert!(!found.contains("first.new"), "made before command {at}: {found:?}");
        let stored = world.stored().await;
        assert!(!found.is_empty() || stored == 0, "made before command {at}: {stored} are left");
    }
    assert!(after > 3, "only {after} recreation points were tested");
}

#[tokio::test]
async fn corruption_is_detected() {
    let world = TestStore::new();
    let files = world.plain();
    added(&files, &world.env, "first").await;
    let (_, mut manifest) = current(&files).await.unwrap().unwrap();
    manifest.files.values_mut().for_each(|part| part.checksum ^= 1);
    let local = Local::open(Copies::in_memory(), "reader").unwrap();
    let error = fetch(&files, &manifest, &local).await.unwrap_err();
    assert!(matches!(error, SearchError::Damaged { .. }), "{error}");
    assert!(!local.exists("first.new"));
}
