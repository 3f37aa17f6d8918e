//! Errors of commands that change several keys.

use super::*;

#[tokio::test]
async fn definite_failures_are_not_reported_as_unknown() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.replies_to("FEED.ADD g v\r\nFEED.ADD h v\r\nSET a old\r\nFILE.PUT directory f v\r\n").await;
    let long = "k".repeat(1_025);
    for (request, reply, value) in [
        (format!("MSET a new {long} v"), "-ERR ", "old"),
        ("MSET a new \"\" v".to_owned(), "-ERR ", "old"),
        (format!("DEL a {long}"), "-ERR ", "old"),
        (format!("UNLINK a {long}"), "-ERR ", "old"),
        ("MSET g v h v".to_owned(), "-WRONGTYPE ", "old"),
        ("DEL absent directory".to_owned(), "-WRONGTYPE ", "old"),
        ("MSET a new h v z v".to_owned(), "-PARTIAL 2 keys were set", "new"),
        ("DEL directory z".to_owned(), "-PARTIAL 1 keys were deleted", "new"),
    ] {
        let replies = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(replies.starts_with(reply), "{request}: {replies}");
        raw.assert_reply("GET a\r\n", format!("$3\r\n{value}\r\n")).await;
    }
}
