//! Tests `/v1/export` and `/v1/import`.

use super::*;

#[tokio::test]
async fn an_export_is_imported_under_another_name() {
    let (_directory, at) = node().await;
    let post = async |url: &str, body: &str| ask(&at, "post", url, "", body).await;
    assert_eq!(post("/v1/import/a%22%0A?as=hash", "field,value\nsum,=1+1\n").await.0, 200);
    let (status, head, file) = ask(&at, "get", "/v1/export/a%22%0A?format=csv", "", "").await;
    assert_eq!(status, 200);
    assert!(
        head.contains("filename=\"a__.csv\"") && file.ends_with("\nsum,'=1+1,\n"),
        "{head}{file}"
    );
    assert_eq!(post("/v1/import/b", &file).await.0, 200);
    assert_eq!(ask(&at, "get", "/v1/export/b?format=csv", "", "").await.2, file);

    let (status, _, error) = post("/v1/import/c", &format!("{file}cut")).await;
    assert!(
        status == 400 && error.contains("line 3") && error.contains(r#""changed":"no""#),
        "{error}"
    );
    assert_eq!(ask(&at, "get", "/v1/export/c", "", "").await.0, 404);
    let (status, _, error) =
        post("/v1/import/b", &format!("{file}{},1,\n", "f".repeat(2_000))).await;
    assert!(
        status == 400 && error.contains("first 1 of 2") && error.contains(r#""changed":"unknown""#),
        "{error}"
    );
}

#[tokio::test]
async fn the_response_counts_skipped_records_and_future_times_need_consent() {
    let (_directory, at) = node().await;
    let (url, file) =
        ("/v1/import/f?as=feed&key=id&time=at", "id,at\n1,2999-01-01\n1,2999-01-02\n");
    expect(&at, ("post", url, "", file), 400, "in the future").await;
    let url = format!("{url}&allow_future");
    expect(&at, ("post", &url, "", file), 200, r#""records":2,"skipped":1,"#).await;
}

#[tokio::test]
async fn a_file_replaces_a_whole_ranking() {
    let at = serve(app(&Kvs::memory()), None);
    for kind in ["leaderboard", "zset"] {
        let import = async |query: &str, rows: &str, status, part| {
            let (url, body) =
                (format!("/v1/import/{kind}?as={kind}&{query}"), format!("member,score\n{rows}"));
            expect(&at, ("post", &url, "", &body), status, part).await;
        };
        import("mode=set", "ann,1\nbob,2\n", 200, "").await;
        import("replace", "cy,3\n", 200, r#""records":1"#).await;
        import("replace", "di,3\ndi,4\n", 400, "repeat a member").await;
        import("replace&mode=add", "di,3\n", 400, "exclude each other").await;
        let (_, _, file) =
            ask(&at, "get", &format!("/v1/export/{kind}?format=csv&bare"), "", "").await;
        assert!(file.lines().count() == 2 && file.contains("cy,3"), "{file}");
    }
}
