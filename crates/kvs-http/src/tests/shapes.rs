//! HTTP reads and writes the values of Rust types as JSON.

use kvs::board::{Column, Rules};

use super::*;

#[tokio::test]
async fn typed_entities_are_json() {
    let (_directory, kvs) = cluster().await;
    let at = serve(app(&kvs), None);
    let send = async |method: &str, url: &str, body: &str| ask_json(&at, method, url, body).await;

    kvs.feed::<(u8, u8)>("scores").add(&(0, 0)).await.unwrap();
    assert_eq!(send("post", "/v1/feeds/scores", "[3, 0]").await.0, 201);
    assert_eq!(send("get", "/v1/feeds/scores", "").await.1["entries"][0]["value"], json!([3, 0]));
    assert_eq!(send("post", "/v1/feeds/scores", "3:0").await.0, 400);
    let (_, merged) = send("get", "/v1/merge?feed=scores", "").await;
    assert_eq!(merged["entries"][0]["value"], json!([3, 0]));

    kvs.leaderboard::<u64>("ids").set(&7, 1.0).await.unwrap();
    assert_eq!(send("get", "/v1/leaderboards/ids/7", "").await.1["standings"][0]["member"], 7);
    let (_, page) = send("get", "/v1/leaderboards/ids?strings", "").await;
    assert_eq!(page["standings"][0]["member"], "7");

    // The board is still empty, and already has its type.
    let board = kvs.board::<u64, i64>("race", &Rules::new([Column::int("points")])).await.unwrap();
    let submit = r#"{"mode":"set","score":[25]}"#;
    assert_eq!(send("post", "/v1/boards/race/members/ann", submit).await.0, 400);
    assert_eq!(send("post", "/v1/boards/race/members/44", submit).await.0, 200);
    assert_eq!(send("get", "/v1/boards/race/members", "").await.1["entries"][0]["member"], 44);
    assert_eq!(board.top(1).await.unwrap().entries[0].member, 44);

    kvs.register("best").set(&vec![1_u32, 300]).await.unwrap();
    assert_eq!(send("get", "/v1/registers/best", "").await, (200, json!([1, 300])));
}

#[tokio::test]
async fn a_typed_record_is_decoded() {
    let (_directory, kvs) = cluster().await;
    let at = serve(app(&kvs), None);
    kvs.put("text", &"online".to_owned()).await.unwrap();
    kvs.put("pair", &(3_u8, 0_u8)).await.unwrap();
    for (url, expected) in [("text", "online"), ("text?typed", "online"), ("pair", "[3,0]")] {
        assert_eq!(ask(&at, "get", &format!("/v1/records/{url}"), "", "").await.2, expected);
    }
    assert_eq!(ask(&at, "get", "/v1/records/pair?typed", "", "").await.0, 400);
}

#[tokio::test]
async fn a_write_with_a_causal_token_keeps_concurrent_values() {
    let (_directory, kvs) = cluster().await;
    let at = serve(app(&kvs), None);
    let read = async || {
        let (_, found) = ask_json(&at, "get", "/v1/records/cart/siblings", "").await;
        let token = found["causal_token"].as_str().unwrap();
        (format!("/v1/records/cart?causal_token={token}"), found["siblings"].clone())
    };
    let (url, _) = read().await;
    kvs.put("cart", &"milk".to_owned()).await.unwrap();
    assert_eq!(ask(&at, "put", &url, "", "eggs").await.0, 204);
    assert_eq!(ask(&at, "delete", &url, "", "").await.0, 204);
    assert_eq!(ask(&at, "put", &url.replace("cart", "other"), "", "eggs").await.0, 400);
    let both =
        json!([{ "encoding": "typed", "value": "milk" }, { "encoding": "text", "value": "eggs" }]);
    assert_eq!(read().await.1, both);

    assert_eq!(ask(&at, "put", &url, "", "ham").await.0, 204);
    let (_, all) = read().await;
    assert_eq!(ask(&at, "put", "/v1/keys/entry/ttl?key=cart&record&for=1h", "", "").await.0, 204);
    let (url, after_ttl) = read().await;
    assert_eq!(after_ttl, all);
    assert_eq!(ask(&at, "put", &url, "", "omelette").await.0, 204);
    assert_eq!(read().await.1, json!([{ "encoding": "text", "value": "omelette" }]));
}
