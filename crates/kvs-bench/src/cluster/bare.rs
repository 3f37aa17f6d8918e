//! The least that a server on RocksDB can do for a write: sockets, one write for the requests that came together, a reply.
//!
//! It has the runtime of a node and RocksDB's options, and nothing else of it: it reads nothing, and knows no types, owners or
//! limits. So it shows what is left of Redis' rate before any code of `kvs` runs.

use std::mem;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::yield_now;

use super::process::{Server, free_address};
use crate::Result;
use crate::raw::{self, Engine, Pair, Synced};

/// Such a server, which ends when this is dropped.
pub(super) struct BareServer {
    pub(super) address: SocketAddr,
    _server: Server,
    _folder: TempDir,
}

impl BareServer {
    pub(super) async fn start() -> Result<Self> {
        let (folder, address) = (tempfile::tempdir()?, free_address()?);
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("bare-server").arg(address.to_string()).arg(folder.path());
        Ok(Self { address, _server: Server::start(&mut command, address).await?, _folder: folder })
    }
}

/// Answers `SET` and `FEED.ADD` at `address`, for ever.
pub(crate) fn serve(address: SocketAddr, folder: &Path) -> Result {
    let store = Arc::new(Store::open(folder)?);
    Runtime::new()?.block_on(async {
        let listener = TcpListener::bind(address).await?;
        loop {
            // After an error the connection ends, and with it the benchmark.
            kvs::env::spawn(answer(listener.accept().await?.0, store.clone()));
        }
    })
}

async fn answer(mut stream: TcpStream, store: Arc<Store>) -> Result {
    stream.set_nodelay(true)?;
    let mut input = Vec::with_capacity(16 << 10);
    while stream.read_buf(&mut input).await? > 0 {
        let (mut rest, mut count) = (str::from_utf8(&input)?, 0);
        while let Some((words, next)) = request(rest) {
            store.add(words);
            (rest, count) = (next, count + 1);
        }
        input.drain(..input.len() - rest.len());
        // Other connections add theirs first.
        yield_now().await;
        store.write()?;
        stream.write_all(&b"+OK\r\n".repeat(count)).await?;
    }
    Ok(())
}

/// The first request, if it is whole, and what follows it. It has three words, which are lines.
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
    fn open(folder: &Path) -> Result<Self> {
        let engine = Mutex::new(raw::open(Engine::RawRocksdb, folder)?);
        Ok(Self { engine, unwritten: Mutex::default(), entries: AtomicU64::new(0) })
    }

    /// Notes the rows of a command: one for a string; for a feed the entry, newest first, and the header.
    fn add(&self, [command, key, value]: [&str; 3]) {
        let mut rows = self.unwritten.lock().unwrap_or_else(PoisonError::into_inner);
        if command == "SET" {
            return rows.push((key.into(), value.into()));
        }
        let number = (u64::MAX - self.entries.fetch_add(1, Ordering::Relaxed)).to_be_bytes();
        rows.push(([key.as_bytes(), &number].concat(), value.into()));
        rows.push((key.into(), number.into()));
    }

    /// Returns when all that was added before is written, by whomever.
    fn write(&self) -> Result {
        let engine = self.engine.lock().unwrap_or_else(PoisonError::into_inner);
        let rows = mem::take(&mut *self.unwritten.lock().unwrap_or_else(PoisonError::into_inner));
        if rows.is_empty() { Ok(()) } else { engine.batch(&rows) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_stored_once_it_is_whole() {
        let whole = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n";
        assert!((0..whole.len()).all(|cut| request(&whole[..cut]).is_none()));
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path()).unwrap();
        store.add(request(whole).unwrap().0);
        store.write().unwrap();
        assert_eq!(store.engine.lock().unwrap().get(b"k").unwrap(), 5);
    }
}
