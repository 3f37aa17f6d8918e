//! The keyspace events of writes over HTTP.

use kvs::internal::key_events::Topic;

use super::*;

#[tokio::test]
async fn a_retried_write_has_its_events_once() {
    let kvs = Kvs::memory();
    let (at, subscription) =
        (serve(app(&kvs), None), kvs.key_events().subscribe(&[Topic::Commands]));
    let steps = r#"{"steps":[{"add_member":{"key":"items","member":"hat"}},{"increment":{"key":"coins","by":1}}]}"#;
    for _retry in 0..2 {
        expect(
            &at,
            ("post", "/v1/transactions?db=1", "Idempotency-Key: order-1\r\n", steps),
            200,
            "",
        )
        .await;
    }
    let events = subscription.next().now_or_never().unwrap().events;
    let events = events
        .iter()
        .map(|(name, event)| format!("{event} {}", Database::split(&name.0).1.escape_ascii()));
    assert_eq!(
        Vec::from_iter(events),
        ["n:new items", "s:sadd items", "n:new coins", "$:incrby coins"]
    );
}

#[tokio::test]
async fn a_retried_upload_has_its_event_once() {
    let kvs = Kvs::memory();
    let (at, subscription) =
        (serve(app(&kvs), None), kvs.key_events().subscribe(&[Topic::Commands]));
    for _retry in 0..2 {
        expect(&at, ("put", "/v1/files/saves/a?db=1", "Idempotency-Key: 1\r\n", "x"), 201, "")
            .await;
    }
    let events = subscription.next().now_or_never().unwrap().events;
    assert_eq!(events.iter().filter(|(_, event)| event == "d:file.put").count(), 1, "{events:?}");
}
