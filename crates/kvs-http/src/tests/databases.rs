//! The `db` parameter.

use super::*;

#[tokio::test]
async fn data_routes_take_a_database() {
    let at = serve(app(&Kvs::memory()), None);
    for (method, url, body, status, expected) in [
        ("put", "/v1/registers/r?db=1", "one", 204, ""),
        ("put", "/v1/files/d/f?db=1", "bytes", 201, ""),
        ("get", "/v1/registers/r?db=1", "", 200, "one"),
        ("get", "/v1/files/d/f?db=1", "", 200, "bytes"),
        ("get", "/v1/names?db=1&prefix=r", "", 200, r#"[{"name":"r","type":"register"}]"#),
        ("get", "/v1/names?db=0", "", 200, r#""names":[]"#),
        ("get", "/v1/registers/r", "", 404, ""),
        ("get", "/v1/files/d/f?db=2", "", 404, ""),
        ("get", "/v1/registers/r?db=16", "", 400, "between 0 and 15"),
        ("put", "/v1/records/r?db=1", "one", 400, "unknown parameter"),
        ("post", "/v1/jobs?db=1", r#"{"job":"compact"}"#, 400, "unknown parameter"),
        ("get", "/v1/openapi.json", "", 200, r#""name":"db""#),
    ] {
        expect(&at, (method, url, "", body), status, expected).await;
    }
}
