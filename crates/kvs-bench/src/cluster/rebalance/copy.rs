//! The baseline for a rebalance: the same rows are sent over one connection into raw RocksDB, and synced as on a node.

use std::io::{BufReader, BufWriter, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use super::rows::{KEY_BYTES, ROW_BYTES, Rows};
use crate::Result;
use crate::measure::now;
use crate::raw::{self, Engine};

/// Rows per write batch, about 1 MiB.
const BATCH: u64 = 500;
/// The size of the send and receive buffers.
const BUFFER_BYTES: usize = 256 << 10;

/// Copies the rows and returns the duration.
pub(super) fn copy(rows: &Rows) -> Result<Duration> {
    let directory = tempfile::tempdir()?;
    let db = raw::open(Engine::RawRocksdb, directory.path())?;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let sender = TcpStream::connect(listener.local_addr()?)?;
    let receiver = listener.accept()?.0;
    let began = now();
    thread::scope(|scope| {
        let sending = scope.spawn(|| send(rows, sender));
        let mut receiver = BufReader::with_capacity(BUFFER_BYTES, receiver);
        for start in (0..rows.count()).step_by(BATCH as usize) {
            let mut batch = Vec::new();
            for _ in start..rows.count().min(start + BATCH) {
                let (mut key, mut value) = (vec![0; KEY_BYTES], vec![0; ROW_BYTES - KEY_BYTES]);
                receiver.read_exact(&mut key)?;
                receiver.read_exact(&mut value)?;
                batch.push((key, value));
            }
            db.batch(&batch)?;
        }
        sending.join().map_err(|_panic| "the sender has failed")??;
        db.sync()?;
        Ok(began.elapsed())
    })
}

fn send(rows: &Rows, stream: TcpStream) -> std::io::Result<()> {
    let mut stream = BufWriter::with_capacity(BUFFER_BYTES, stream);
    for n in 0..rows.count() {
        stream.write_all(&Rows::key(n))?;
        stream.write_all(rows.value(n))?;
    }
    stream.flush()
}
