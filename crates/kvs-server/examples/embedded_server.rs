//! Runs a cluster node in this process, opens a Redis and an HTTP port on it, and imports an RDB file.
//!
//! `cargo run -p kvs-server --example embedded_server` imports a sample and exits. Given the path of an RDB file, it imports
//! that file and serves it until Ctrl-C.

#![allow(clippy::print_stdout, reason = "an example shows its results")]

use std::error::Error;

use kvs::{ClusterConfig, Kvs};
use kvs_server::Server;

/// An RDB file with the string `greeting`, and without a checksum.
const SAMPLE: &[u8] = b"REDIS0009\xFE\x00\x00\x08greeting\x05hello\xFF\0\0\0\0\0\0\0\0";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let dir = tempfile::tempdir()?;
    let any_port = "127.0.0.1:0".parse()?;
    let kvs = Kvs::cluster(ClusterConfig::new(dir.path().join("data"), any_port)).await?;
    let server = Server::builder(kvs.clone()).redis(any_port).http(any_port).start().await?;
    let (redis, http) = server.redis_address().zip(server.http_address()).ok_or("no ports")?;
    println!("Redis clients connect to {redis}, and the console is at http://{http}");

    let (given, sample) = (std::env::args_os().nth(1), dir.path().join("sample.rdb"));
    std::fs::write(&sample, SAMPLE)?;
    let path = given.clone().map_or(sample, Into::into);
    let imported = kvs_transfer::rdb::import(&kvs, path, Default::default()).await?;
    println!("keys imported: {}", imported.keys);

    if given.is_some() {
        tokio::signal::ctrl_c().await?;
    } else {
        let client = redis::Client::open(format!("redis://{redis}"))?;
        let mut connection = client.get_multiplexed_async_connection().await?;
        let greeting: String =
            redis::cmd("GET").arg("greeting").query_async(&mut connection).await?;
        println!("GET greeting: {greeting}");
        assert_eq!((imported.keys, greeting.as_str()), (1, "hello"));
    }

    server.stop().await;
    kvs.shutdown().await;
    Ok(())
}
