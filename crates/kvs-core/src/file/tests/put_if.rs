//! Tests of replacing a file only if it has the expected id.

use super::steps::kind;
use super::*;
use crate::testing::Failure;

/// Replaces the file `list` with `content` if its id is `expected`.
async fn put_list(
    files: &Files,
    expected: Option<FileId>,
    new: FileId,
    content: &[u8],
    dropping: &[&str],
) -> Result<u64> {
    files.put_if("list", expected, new, source::bytes(content), dropping).await
}

async fn names(files: &Files) -> Vec<String> {
    let files = all(files.list("").await.unwrap()).await.unwrap();
    files.into_iter().map(|file| file.name).collect()
}

#[tokio::test]
async fn only_the_expected_id_replaces_a_file() {
    let fixture = Fixture::new();
    let files = &fixture.files;
    files.put_bytes("a", &data(1, 3_000)).await.unwrap();
    files.put_bytes("b", &data(2, 3_000)).await.unwrap();
    let ids: Vec<FileId> = (0..4).map(|n| FileId([n; 16])).collect();

    assert_eq!(put_list(files, None, ids[0], b"a", &[]).await.unwrap(), 1);
    for (expected, new) in [(None, ids[1]), (Some(ids[2]), ids[1])] {
        let error = put_list(files, expected, new, b"c", &["a", "b"]).await.unwrap_err();
        assert_eq!(
            (kind(&error), error.outcome()),
            ("Replaced".into(), crate::error::Outcome::NotApplied)
        );
    }
    assert_eq!(names(files).await, ["a", "b", "list"]);

    // Missing files in `dropping` are ignored, and so is the file itself.
    put_list(files, Some(ids[0]), ids[1], b"b", &["a", "list", "none"]).await.unwrap();
    assert_eq!(names(files).await, ["b", "list"]);
    assert_eq!(files.stat("list").await.unwrap().id, ids[1]);
    files.delete("list").await.unwrap();
    let error = put_list(files, Some(ids[1]), ids[2], b"c", &[]).await.unwrap_err();
    assert_eq!(kind(&error), "Replaced");
    files.cleanup().await.unwrap();
    assert_eq!(fixture.chunk_rows().await, 3);
}

/// Repeating a call completes it, whatever the outcome of the first attempt.
#[tokio::test]
async fn a_call_that_failed_is_repeated() {
    let (first, second) = (FileId([1; 16]), FileId([2; 16]));
    let change =
        async |files: &Files| put_list(files, Some(first), second, &data(4, 2_500), &["a"]).await;
    for (write_happens, is_transient) in
        [(false, false), (false, true), (true, false), (true, true)]
    {
        for write in 1.. {
            let case = format!("write {write} fails, and happens: {write_happens}");
            let before = Fixture::new();
            before.files.put_bytes("a", &data(1, 3_000)).await.unwrap();
            put_list(&before.files, None, first, b"a", &[]).await.unwrap();

            let failure = Failure { write_happens, is_transient };
            let failing = Fixture::over(before.store, Power::failing_at(write, failure));
            let is_done = change(&failing.files).await.is_ok();
            let fixture = Fixture::over(failing.store, Power::unlimited());
            let half = names(&fixture.files).await;
            assert!(half == ["a", "list"] || half == ["list"], "{case}: {half:?}");
            assert_eq!(change(&fixture.files).await.unwrap(), 2_500, "{case}");

            fixture.clock.advance(2 * HOUR);
            fixture.files.cleanup().await.unwrap();
            assert_eq!(content(&fixture.files, "list").await.unwrap(), data(4, 2_500), "{case}");
            assert_eq!(names(&fixture.files).await, ["list"], "{case}");
            assert_eq!(fixture.chunk_rows().await, 3, "{case}");
            if is_done {
                assert!(write > 4, "done before write {write}");
                break;
            }
        }
    }
}
