//! Writes from one process and from several.

use kvs_search::SearchError;

use super::*;

#[tokio::test]
async fn a_put_replaces_the_document_with_the_same_key() {
    let store = Shared::memory();
    let index = open(&store, Copies::in_memory()).await.unwrap();
    let mut one = matches().remove(0);
    index.put([("final", &one)]).await.unwrap();
    one.home_team = "Juventus".to_owned();
    index.put([("final", &one), ("other", &one)]).await.unwrap();
    assert_eq!(index.search("austria").await.unwrap().total, 0);
    assert_eq!(index.search("juventus").await.unwrap().hits[0].record, one);
    index.delete(["final", "none"]).await.unwrap();
    assert_eq!((index.len().await.unwrap(), index.search("juventus").await.unwrap().total), (1, 1));
}

/// The processes repeatedly take the index over from each other.
#[tokio::test(flavor = "multi_thread")]
async fn two_processes_write_to_one_index() {
    let store = Shared::memory();
    let matches = matches();
    let (first, second) = matches[..200].split_at(100);
    open(&store, Copies::in_memory()).await.unwrap();
    let write = |part: Vec<Match>| {
        let store = store.clone();
        kvs_core::env::spawn(async move {
            let index = open(&store, Copies::in_memory()).await.unwrap();
            for ten in part.chunks(10) {
                while let Err(error) = index.put(ten.iter().map(|one| (one.key(), one))).await {
                    assert!(matches!(error, SearchError::Overtaken), "{error}");
                }
            }
        })
    };
    let (one, other) = (write(first.to_vec()), write(second.to_vec()));
    one.await.unwrap();
    other.await.unwrap();
    let index = open(&store, Copies::in_memory()).await.unwrap();
    assert_eq!(index.len().await.unwrap(), 200);
}

#[tokio::test]
async fn an_index_that_was_removed_is_gone() {
    let store = Shared::memory();
    let indexes = Indexes::new(Copies::in_memory(), store.env().clone());
    let one = matches().remove(0);
    for _ in 0..2 {
        let (files, fields) = (files(&store, "matches"), fields());
        let index = indexes.open::<Match>("matches", files.clone(), Some(&fields)).await.unwrap();
        assert_eq!(index.len().await.unwrap(), 0);
        index.put([("final", &one)]).await.unwrap();
        assert!(indexes.remove("matches", &files).await.unwrap());
        assert!(!indexes.remove("matches", &files).await.unwrap());
        let gone = indexes.open::<Match>("matches", files, None).await;
        assert!(matches!(gone, Err(SearchError::NoIndex)));
    }
}

/// Every process that searches has a local copy, which must be deleted when another process drops the index.
#[tokio::test]
async fn local_copies_of_dropped_indexes_are_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let store = Shared::dir(dir.path());
    let (fields, one) = (fields(), matches().remove(0));
    let here = || Indexes::new(store.copies(), store.env().clone());
    let (searching, writing) = (here(), Indexes::new(Copies::in_memory(), store.env().clone()));
    for name in ["old", "older", "kept"] {
        let made = writing.open::<Match>(name, files(&store, name), Some(&fields)).await.unwrap();
        made.put([("final", &one)]).await.unwrap();
        // This index was searched before a restart.
        let indexes = if name == "older" { here() } else { searching.clone() };
        let index = indexes.open::<Match>(name, files(&store, name), None).await.unwrap();
        assert_eq!(index.search("austria").await.unwrap().total, 1);
    }
    for name in ["old", "older"] {
        assert!(writing.remove(name, &files(&store, name)).await.unwrap());
    }
    let copied = || all_files(&dir.path().join("copies"));
    let documents =
        || copied().iter().filter(|path| path.extension() == Some("store".as_ref())).count();
    assert_eq!(documents(), 3);
    searching.retain(&["kept".to_owned()]).await.unwrap();
    assert_eq!(documents(), 1, "{:?}", copied());
    let kept = searching.open::<Match>("kept", files(&store, "kept"), None).await.unwrap();
    assert_eq!(kept.search("austria").await.unwrap().total, 1);
}
