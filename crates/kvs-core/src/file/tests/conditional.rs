//! Writes that apply only if a file is unchanged.

use super::*;

#[tokio::test]
async fn any_change_fails_a_conditional_write() {
    for change in ["replace", "append", "delete"] {
        let fixture = Fixture::new();
        let files = &fixture.files;
        files.put_bytes("f", b"old").await.unwrap();
        let seen = files.stat("f").await.unwrap();
        match change {
            "replace" => files.put_bytes("f", b"new").await.map(drop),
            "append" => files.append_bytes("f", b"er").await.map(drop),
            _ => files.delete("f").await.map(drop),
        }
        .unwrap();
        let before = content(files, "f").await.ok();
        for result in [
            files.put_if_unchanged(&seen, source::bytes(b"x")).await.map(drop),
            files.append_if_unchanged(&seen, source::bytes(b"x")).await.map(drop),
            files.delete_if_unchanged(&seen).await,
        ] {
            assert!(matches!(result, Err(FileError::Replaced { .. })), "{change}: {result:?}");
        }
        assert_eq!(content(files, "f").await.ok(), before, "{change}");
        // The refused uploads leave no chunks behind.
        files.delete("f").await.unwrap();
        files.cleanup().await.unwrap();
        assert_eq!(fixture.chunk_rows().await, 0, "{change}");
    }
}
