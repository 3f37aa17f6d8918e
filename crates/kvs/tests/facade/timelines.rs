//! Timelines in archives.

use kvs::Kvs;

#[tokio::test]
async fn an_archive_keeps_the_follows_the_marker_and_the_cursors() {
    let temp = tempfile::tempdir().unwrap();
    let (path, from, to) = (temp.path().join("store.zip"), Kvs::memory(), Kvs::memory());
    let home = from.timeline::<u32>("home");
    home.follow(["a", "b"]).await.unwrap();
    from.feed::<u32>("a").add(&1).await.unwrap();
    assert!(home.mark_all().await.unwrap());
    from.feed::<u32>("b").add_all(&[2, 3]).await.unwrap();
    from.save(&path, |_| {}).await.unwrap();
    to.load(&path, |_| {}).await.unwrap();

    let restored = to.timeline::<u32>("home");
    assert_eq!(restored.marker().await.unwrap(), home.marker().await.unwrap());
    assert_eq!(restored.page(None, 2).await.unwrap(), home.page(None, 2).await.unwrap());
    assert_eq!(restored.unread().await.unwrap(), 2);
}
