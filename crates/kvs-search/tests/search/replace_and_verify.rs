//! Replacing and verifying an index.

use kvs_core::stream;
use kvs_search::SearchError;

use super::*;

#[tokio::test]
async fn an_index_is_replaced_atomically() {
    let store = Shared::memory();
    let (matches, index) = (matches(), open(&store, Copies::in_memory()).await.unwrap());
    index.put(matches[..3_000].iter().map(|one| (one.key(), one))).await.unwrap();
    let elsewhere = open(&store, Copies::in_memory()).await.unwrap();

    let mut next = index.replacement(&fields().text("division")).await.unwrap();
    for part in matches[2_000..].chunks(1_000) {
        next = next.put(part.iter().map(|one| (one.key(), one))).await.unwrap();
    }
    for index in [&index, &elsewhere] {
        assert_eq!(index.len().await.unwrap(), 3_000);
    }
    next.publish().await.unwrap();
    assert_eq!(index.len().await.unwrap(), matches.len() as u64 - 2_000);
    let again = open(&store, Copies::in_memory()).await;
    assert!(matches!(again, Err(SearchError::OtherFields { .. })));

    // A handle opened before the replacement keeps working.
    elsewhere.delete([matches[2_000].key()]).await.unwrap();
    assert_eq!(elsewhere.len().await.unwrap(), matches.len() as u64 - 2_001);
}

#[tokio::test]
async fn a_replacement_undoes_no_change_that_it_has_not_seen() {
    let store = Shared::memory();
    let (matches, index) = (matches(), open(&store, Copies::in_memory()).await.unwrap());
    index.put([("1", &matches[0])]).await.unwrap();
    let next = index.replacement(&fields()).await.unwrap().put([("3", &matches[2])]).await.unwrap();
    let elsewhere = open(&store, Copies::in_memory()).await.unwrap();
    elsewhere.put([("2", &matches[1])]).await.unwrap();
    assert!(matches!(next.publish().await, Err(SearchError::Changed)));
    assert_eq!(elsewhere.len().await.unwrap(), 2);

    // A replacement can be empty.
    drop(index.replacement(&fields()).await.unwrap());
    index.replacement(&fields()).await.unwrap().publish().await.unwrap();
    assert!(index.is_empty().await.unwrap());
    index.put([("4", &matches[0])]).await.unwrap();
    assert_eq!(index.len().await.unwrap(), 1);
}

#[tokio::test]
async fn verification_detects_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let store = Shared::dir(dir.path());
    let (matches, index) = (matches(), open(&store, store.copies()).await.unwrap());
    index.put(matches.iter().map(|one| (one.key(), one))).await.unwrap();
    let verified = index.verify().await.unwrap();
    assert_eq!((verified.documents, verified.mended), (6_508, vec![]));

    // Flip a bit in the local copy.
    let copy = all_files(&dir.path().join("copies")).into_iter();
    let path = copy.into_iter().find(|path| path.extension() == Some("idx".as_ref())).unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[100] ^= 1;
    // tantivy keeps reading the old file until the index is reloaded.
    std::fs::remove_file(&path).unwrap();
    std::fs::write(&path, &bytes).unwrap();
    let mended = index.verify().await.unwrap().mended;
    assert_eq!(mended, [path.file_name().unwrap().to_str().unwrap()]);
    assert!(index.verify().await.unwrap().mended.is_empty());
    assert_eq!(index.search("köln").await.unwrap().total, 102);

    // Flip a bit in the stored index.
    let chunks = store.rows(RowKind::Chunk);
    let mut groups = kvs_core::Iterate::keys(&chunks, b"");
    let mut largest = (kvs_core::Key::new("none", []), Vec::new());
    while let Some(key) = stream::next(&mut groups).await {
        let key = key.unwrap();
        let value = kvs_core::Dba::get(&chunks, &key).await.unwrap().unwrap();
        if value.len() > largest.1.len() {
            largest = (key, value);
        }
    }
    let (key, mut value) = largest;
    *value.last_mut().unwrap() ^= 1;
    kvs_core::Dba::put(&chunks, &key, value).await.unwrap();
    match index.verify().await {
        Err(SearchError::Damaged { stored, .. }) => assert!(stored.contains('-'), "{stored}"),
        other => panic!("{other:?}"),
    }
}
