//! The server as a library, in the process of the test.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use kvs::cluster::Hashing;
use kvs::{ClusterConfig, Kvs, Raw};
use kvs_server::{
    BackupSchedule, Builder, HttpOptions, RedisOptions, Security, ServeError, Server,
};
use kvs_testkit::eventually;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, FromRedisValue, RedisResult};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Handle;

use crate::TIMEOUT;
use crate::node::own_address;

fn both_ports(kvs: &Kvs) -> Builder {
    Server::builder(kvs.clone()).redis(own_address()).http(own_address())
}

fn node_config(dir: &Path, name: &str) -> ClusterConfig {
    let mut config = ClusterConfig::new(dir.join(name), own_address());
    config.node.name = name.to_owned();
    config.node.hashing = Some(Hashing::new(32, 64).unwrap());
    config
}

/// Connects to the Redis port. `login` is empty, or `user:password@`.
async fn connect(server: &Server, login: &str) -> RedisResult<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(TIMEOUT))
        .set_response_timeout(Some(TIMEOUT));
    let url = format!("redis://{login}{}", server.redis_address().unwrap());
    redis::Client::open(url)?.get_multiplexed_async_connection_with_config(&config).await
}

async fn run<T: FromRedisValue>(client: &mut MultiplexedConnection, line: &str) -> RedisResult<T> {
    redis::Cmd::new().arg(Vec::from_iter(line.split(' '))).query_async(client).await
}

/// Sends `request`, a method and a URL, and returns the status and the body.
async fn send(server: &Server, request: &str, headers: &str, body: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(server.http_address().unwrap()).await.unwrap();
    let length = body.len();
    let request = format!(
        "{request} HTTP/1.0\r\nHost: localhost\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

async fn get_json(server: &Server, url: &str) -> Value {
    serde_json::from_str(&send(server, &format!("GET {url}"), "", "").await.1).unwrap()
}

#[tokio::test]
async fn two_servers_have_their_own_data_and_passwords() {
    let (one, other) = (Kvs::memory(), Kvs::memory());
    let security = Security::default().password("all").read_password("some");
    let guarded = both_ports(&one).security(security).start().await.unwrap();
    let open = both_ports(&other).start().await.unwrap();

    let mut admin = connect(&guarded, ":all@").await.unwrap();
    assert_eq!(run::<i64>(&mut admin, "INCRBY visits 41").await.unwrap(), 41);
    assert_eq!(one.register::<Raw>("visits").increment_decimal(1).await.unwrap(), 42);
    let mut reader = connect(&guarded, ":some@").await.unwrap();
    assert_eq!(run::<()>(&mut reader, "DEL visits").await.unwrap_err().code(), Some("NOPERM"));
    assert_eq!(send(&guarded, "GET /v1/names", "", "").await.0, 401);
    let (status, names) =
        send(&guarded, "GET /v1/names", "Authorization: Bearer all\r\n", "").await;
    assert!(status == 200 && names.contains("visits"), "{status} {names}");

    let mut anybody = connect(&open, "").await.unwrap();
    assert_eq!(run::<i64>(&mut anybody, "EXISTS visits").await.unwrap(), 0);
    guarded.stop().await;
    assert_eq!(send(&open, "GET /readyz", "", "").await.0, 200);
    // Only `install_metrics` takes the process' recorder.
    assert_eq!(send(&open, "GET /metrics", "", "").await, (200, String::new()));
}

#[tokio::test]
async fn users_outlast_the_server() {
    let kvs = Kvs::memory();
    let server = both_ports(&kvs).start().await.unwrap();
    let mut admin = connect(&server, "").await.unwrap();
    run::<()>(&mut admin, "ACL SETUSER app on >pw ~app:* +@all").await.unwrap();
    server.stop().await;

    let server = both_ports(&kvs).start().await.unwrap();
    let mut app = connect(&server, "app:pw@").await.unwrap();
    run::<()>(&mut app, "SET app:1 x").await.unwrap();
    assert_eq!(run::<()>(&mut app, "SET other x").await.unwrap_err().code(), Some("NOPERM"));
}

#[tokio::test]
async fn unsafe_and_invalid_options_are_refused() {
    let (kvs, everywhere) = (Kvs::memory(), SocketAddr::from(([0, 0, 0, 0], 0)));
    let (builder, security) = (|| both_ports(&kvs), Security::default);
    let no_connections = HttpOptions { max_connections: 0, ..Default::default() };
    let no_window = RedisOptions { id_window: Duration::ZERO, ..Default::default() };
    for (builder, expected) in [
        (builder().redis(everywhere), "without authentication"),
        (builder().http(everywhere), "without authentication"),
        (builder().security(security().password("")), "`password` must not be empty"),
        (builder().security(security().read_password("x")), "requires a password"),
        (builder().http_options(no_connections), "`max_connections`"),
        (builder().redis_options(no_window), "`id_window`"),
    ] {
        let error = builder.start().await.err().unwrap().to_string();
        assert!(error.contains(expected) && !error.contains("--"), "{error}");
    }
    assert!(matches!(security().tls("", ""), Err(ServeError::Certificate(_))));
}

#[tokio::test]
async fn a_failed_start_closes_the_other_port() {
    let taken = TcpListener::bind(own_address()).await.unwrap();
    let http = TcpListener::bind(own_address()).await.unwrap().local_addr().unwrap();
    let builder = Server::builder(Kvs::memory()).redis(taken.local_addr().unwrap()).http(http);
    assert!(matches!(builder.start().await, Err(ServeError::Bind { .. })));
    TcpListener::bind(http).await.unwrap();
}

#[tokio::test]
async fn dropping_a_server_frees_its_ports_and_tasks() {
    let kvs = Kvs::memory();
    let server = both_ports(&kvs).start().await.unwrap();
    let addresses = [server.redis_address().unwrap(), server.http_address().unwrap()];
    let mut client = TcpStream::connect(addresses[0]).await.unwrap();
    client.write_all(b"PING\r\nSUBSCRIBE news\r\n").await.unwrap();
    client.read_exact(&mut [0; 8]).await.unwrap();
    assert_eq!(send(&server, "POST /v1/feeds/goals", "", "12' Saka").await.0, 201);

    drop((server, kvs));
    eventually(async || Handle::current().metrics().num_alive_tasks() == 0).await;
    for address in addresses {
        assert!(TcpStream::connect(address).await.is_err(), "{address}");
    }
}

#[tokio::test]
async fn an_embedded_store_is_backed_up_and_deletes_only_its_own_backups() {
    let (dir, kvs) = (TempDir::new().unwrap(), Kvs::memory());
    let to = dir.path().join("backups");
    let foreign = to.join("embedded-aaaaaaaaaaaa-20200101T000000Z.zip");
    std::fs::create_dir(&to).unwrap();
    std::fs::write(&foreign, "").unwrap();
    kvs.increment("visitors", 1).await.unwrap();
    let schedule = BackupSchedule::to(&to).and_then(|it| it.every(Duration::from_secs(1))?.keep(1));
    let schedule = schedule.unwrap().staging_dir(dir.path());
    let server = Server::builder(kvs).http(own_address()).backups(schedule).start().await.unwrap();

    let last_good = async || get_json(&server, "/v1/backups").await["last_good"].take();
    eventually(async || !last_good().await.is_null()).await;
    let first = last_good().await;
    eventually(async || !Path::new(first["location"].as_str().unwrap()).exists()).await;
    assert!(foreign.exists());
    assert_eq!(send(&server, "POST /v1/commands", "", r#"{"command":"PING"}"#).await.0, 404);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_reach_the_keys_of_a_node_whose_server_has_stopped() {
    let dir = TempDir::new().unwrap();
    let first = Kvs::cluster(node_config(dir.path(), "a")).await.unwrap();
    let mut config = node_config(dir.path(), "b");
    config.node.join = vec![first.node().unwrap().address().to_string()];
    let second = Kvs::cluster(config).await.unwrap();
    eventually(async || first.ready().await.is_ok() && second.ready().await.is_ok()).await;
    let server = both_ports(&first).start().await.unwrap();
    both_ports(&second).start().await.unwrap().stop().await;

    let mut client = connect(&server, "").await.unwrap();
    for key in 0..20 {
        // The second node becomes the owner of the buckets that it holds.
        second.register::<Raw>(key.to_string()).increment_decimal(1).await.unwrap();
        let mut transaction = redis::pipe();
        transaction.atomic().incr(key, 1).incr(key, 1);
        assert_eq!(transaction.query_async::<(i64, i64)>(&mut client).await.unwrap(), (2, 3));
    }
    server.stop().await;
    tokio::join!(first.shutdown(), second.shutdown());
}

/// Starts a server on a node of its own.
async fn single_node() -> (TempDir, Server) {
    let dir = TempDir::new().unwrap();
    let config = node_config(dir.path(), "n");
    let options = HttpOptions { archive_dir: dir.path().join("archives"), ..Default::default() };
    let builder = both_ports(&Kvs::cluster(config).await.unwrap()).http_options(options);
    (dir, builder.start().await.unwrap())
}

fn key(text: &str) -> String {
    format!("Idempotency-Key: {text}\r\n")
}

#[tokio::test]
async fn commands_over_http_are_applied_once() {
    let (_directory, at) = single_node().await;
    for (text, command, status, expected) in [
        ("a", "INCRBY coins 50", 200, "(integer) 50"),
        ("a", "INCRBY coins 50", 200, "(integer) 50"),
        ("a", "INCRBY coins 60", 422, "already used"),
        ("a", "STRLEN coins", 200, "(integer) 2"),
        ("b", "INCRBY coins", 400, "wrong number of arguments"),
        ("b", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 coins", 200, "(integer) 51"),
        ("b", "EVAL \"return redis.call('INCR', KEYS[1])\" 1 coins", 200, "(integer) 51"),
        // These keys are in different buckets.
        ("c", "DEL coins other", 200, "(integer) 1"),
        ("d", "SET coins 7", 200, "OK"),
        ("c", "DEL coins other", 200, "(integer) 1"),
        ("c", "DEL coins another", 422, "already used"),
        ("e", "INCR coins", 200, "(integer) 8"),
        // These commands name no key.
        ("f", "PUBLISH goals 1", 200, "(integer) 0"),
        ("f", "PUBLISH goals 2", 422, "already used"),
        ("g", "EVAL \"return redis.call('INCR', 'coins')\" 0", 200, "(integer) 9"),
        ("g", "EVAL \"return redis.call('INCR', 'coins')\" 0", 200, "(integer) 9"),
    ] {
        let body = json!({ "command": command }).to_string();
        let (found, response) = send(&at, "POST /v1/commands?db=1", &key(text), &body).await;
        assert!(found == status && response.contains(expected), "{command}: {found} {response}");
    }
}

#[tokio::test]
async fn a_load_job_keeps_the_users_unless_it_is_asked_to_replace_them() {
    let (_directory, at) = single_node().await;
    let post = async |url: &str, body: &str| send(&at, &format!("POST {url}"), "", body).await.0;
    assert_eq!(post("/v1/commands", r#"{"command":"ACL SETUSER app on"}"#).await, 200);
    assert_eq!(post("/v1/jobs", r#"{"job":"compact","replace_users":true}"#).await, 400);
    for (job, users) in [
        (r#""save""#, None),
        (r#""load""#, Some("kept")),
        (r#""load","replace_users":true"#, Some("replaced")),
    ] {
        assert_eq!(post("/v1/jobs", &format!(r#"{{"archive":"a.zip","job":{job}}}"#)).await, 202);
        let newest = async || get_json(&at, "/v1/jobs").await["jobs"][0].take();
        eventually(async || newest().await["state"] != "running").await;
        let ended = newest().await;
        assert_eq!((ended["state"].as_str(), ended["users"].as_str()), (Some("done"), users));
        assert_eq!(ended["warning"].is_string(), users == Some("replaced"));
    }
}
