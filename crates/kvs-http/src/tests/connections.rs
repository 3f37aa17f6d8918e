//! Every request gets its response: above the connection limit, and in the middle of an upload.

use futures_util::future::join_all;

use super::*;

/// Reads a response that has no body, and returns its head.
async fn read_head(stream: &mut TcpStream) -> String {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.expect("the connection was cut"));
    }
    String::from_utf8(head).unwrap()
}

#[tokio::test]
async fn idle_connections_make_space_and_busy_ones_stay() {
    let (_directory, at) = node().await;
    let mut busy = TcpStream::connect(at.address()).await.unwrap();
    let head = "PUT /v1/registers/a HTTP/1.1\r\nHost: kvs\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n";
    busy.write_all(head.as_bytes()).await.unwrap();
    assert!(read_head(&mut busy).await.starts_with("HTTP/1.1 100"));
    let mut idle = Vec::new();
    for _ in 0..CONNECTIONS_MAX * 2 {
        let mut stream = TcpStream::connect(at.address()).await.unwrap();
        stream.write_all(b"GET /heal").await.unwrap();
        idle.push(stream);
    }
    expect(&at, ("get", "/healthz", "", ""), 200, "").await;
    assert_eq!(idle[0].read(&mut [0]).await.unwrap_or(0), 0);
    busy.write_all(b"v").await.unwrap();
    assert!(read_head(&mut busy).await.starts_with("HTTP/1.1 204"));
    assert_eq!(ask(&at, "get", "/v1/registers/a", "", "").await.2, "v");
}

#[tokio::test]
async fn every_request_of_a_pool_above_the_limit_is_answered() {
    let (_directory, at) = node().await;
    let client = async |_| {
        let mut kept = None;
        for _ in 0..5 {
            let mut stream = match kept.take() {
                Some(stream) => stream,
                None => TcpStream::connect(at.address()).await.unwrap(),
            };
            let request =
                b"PUT /v1/registers/a HTTP/1.1\r\nHost: kvs\r\nContent-Length: 1\r\n\r\nv";
            stream.write_all(request).await.unwrap();
            let head = read_head(&mut stream).await;
            assert!(head.starts_with("HTTP/1.1 204"), "{head}");
            kept = (!head.contains("connection: close")).then_some(stream);
        }
    };
    join_all((0..CONNECTIONS_MAX * 4).map(client)).await;
}

#[tokio::test]
async fn a_client_that_is_still_uploading_gets_its_refusal() {
    let (_directory, at) = node().await;
    let body = vec![0; 16 << 20];
    let mut stream = TcpStream::connect(at.address()).await.unwrap();
    let head = format!(
        "PUT /v1/files/d/f HTTP/1.1\r\nHost: kvs\r\nIf-Match: *\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&body).await.unwrap();
    assert!(read_head(&mut stream).await.starts_with("HTTP/1.1 412"));
}

#[tokio::test]
async fn hundreds_of_small_requests_run_at_once() {
    let at = open_port(app(&Kvs::memory()), 1_000);
    let head = "POST /v1/feeds/goals HTTP/1.1\r\nHost: kvs\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n";
    let mut running = Vec::new();
    for _ in 0..200 {
        let mut stream = TcpStream::connect(at.address()).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        // The handler asks for the body.
        assert!(read_head(&mut stream).await.starts_with("HTTP/1.1 100"));
        running.push(stream);
    }
    for mut stream in running {
        stream.write_all(b"goal").await.unwrap();
        assert!(read_head(&mut stream).await.starts_with("HTTP/1.1 201"));
    }
}
