//! A minimal write-only server on RocksDB: it reads requests, writes those that arrived together in one batch, and
//! replies.
//!
//! It uses a node's runtime and RocksDB options, but does no reads and has no types, owners or limits. Its throughput
//! is therefore an upper bound for `kvs`.

use std::mem;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::yield_now;

use super::peers::Peer;
use crate::Result;
use crate::raw::{self, Engine, Pair, Synced};

/// Starts the minimal server as a child process.
pub(super) async fn start() -> Result<Peer> {
    let mut command = Command::new(std::env::current_exe()?);
    Peer::start(move |address| {
        command.arg("bare-server").arg(address.to_string());
        command
    })
    .await
}

/// Serves `SET` and `FEED.ADD` at `address` until the process is killed.
pub(crate) fn serve(address: SocketAddr, directory: &Path) -> Result {
    let store = Arc::new(Store::open(directory)?);
    Runtime::new()?.block_on(async {
        let listener = TcpListener::bind(address).await?;
        loop {
            // An error closes the connection, which fails the benchmark.
            kvs::env::spawn(serve_connection(listener.accept().await?.0, store.clone()));
        }
    })
}

async fn serve_connection(mut stream: TcpStream, store: Arc<Store>) -> Result {
    stream.set_nodelay(true)?;
    let mut input = Vec::with_capacity(16 << 10);
    while stream.read_buf(&mut input).await? > 0 {
        let (mut rest, mut count) = (str::from_utf8(&input)?, 0);
        while let Some((words, next)) = request(rest) {
            store.add(words);
            (rest, count) = (next, count + 1);
        }
        input.drain(..input.len() - rest.len());
        // Let other connections add their rows to the batch.
        yield_now().await;
        store.write()?;
        stream.write_all(&b"+OK\r\n".repeat(count)).await?;
    }
    Ok(())
}

/// Parses the first request if it is complete, and returns it with the remaining input. A request must have three
/// arguments without line breaks.
fn request(input: &str) -> Option<([&str; 3], &str)> {
    let mut lines = input.splitn(8, '\n').skip(1);
    let mut word = || lines.nth(1).map(str::trim_ascii_end);
    Some(([word()?, word()?, word()?], lines.next()?))
}

struct Store {
    engine: Mutex<Synced>,
    unwritten: Mutex<Vec<Pair>>,
    entries: AtomicU64,
}

impl Store {
    fn open(directory: &Path) -> Result<Self> {
        let engine = Mutex::new(raw::open(Engine::RawRocksdb, directory)?);
        Ok(Self { engine, unwritten: Mutex::default(), entries: AtomicU64::new(0) })
    }

    /// Buffers a command's rows: one for a string, or a feed's entry (keyed newest first) and header.
    fn add(&self, [command, key, value]: [&str; 3]) {
        let mut rows = self.unwritten.lock();
        if command == "SET" {
            return rows.push((key.into(), value.into()));
        }
        let number = (u64::MAX - self.entries.fetch_add(1, Ordering::Relaxed)).to_be_bytes();
        rows.push(([key.as_bytes(), &number].concat(), value.into()));
        rows.push((key.into(), number.into()));
    }

    /// Returns once all rows buffered so far have been written, by this or another connection.
    fn write(&self) -> Result {
        let engine = self.engine.lock();
        let rows = mem::take(&mut *self.unwritten.lock());
        if rows.is_empty() { Ok(()) } else { engine.batch(&rows) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_stored_once_it_is_complete() {
        let whole = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n";
        assert!((0..whole.len()).all(|cut| request(&whole[..cut]).is_none()));
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap();
        store.add(request(whole).unwrap().0);
        store.write().unwrap();
        assert_eq!(store.engine.lock().get(b"k").unwrap(), 5);
    }
}
