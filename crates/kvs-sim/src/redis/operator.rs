//! The Redis calls of [long operations](crate::operations), which are not part of a history.

use std::sync::Arc;

use kvs_core::internal::PROTOCOL;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::client::{Client, Patience};
use super::log::Log;
use super::resp::{Reply, request};
use crate::probes::Probed;
use crate::workloads::Context;

/// Sends `lines` as a pipeline, and returns their replies. Fails if any is an error.
pub(crate) async fn ask(
    context: &Context,
    database: u64,
    lines: impl IntoIterator<Item = String>,
) -> Probed<Vec<Reply>> {
    let mut client =
        Client::new(context, &Log::default(), "operator", database).ok_or("no server")?;
    let requests = lines.into_iter().map(|line| request(&line)).collect();
    let replies = client.send(requests, Patience::Unlimited).await.ok_or("disconnected")?;
    match replies.iter().find(|reply| reply.error_code().is_some()) {
        Some(error) => Err(format!("{error:?}").into()),
        None => Ok(replies),
    }
}

/// Sends `ENTITY.REPLAY`, whose request and reply are binary.
pub(crate) async fn replay(context: &Context, request: &[u8]) -> Probed<Vec<u8>> {
    let mut stream = context.redis.clone().ok_or("no server")?.connect(Arc::default(), || ());
    let head =
        format!("RING.PROTOCOL {PROTOCOL}\r\n*2\r\n$13\r\nENTITY.REPLAY\r\n${}\r\n", request.len());
    stream.write_all(&[head.as_bytes(), request, b"\r\nQUIT\r\n"].concat()).await?;
    let mut replies = Vec::new();
    stream.read_to_end(&mut replies).await?;
    let bulk = replies.strip_prefix(b"+OK\r\n$").and_then(|it| it.strip_suffix(b"\r\n+OK\r\n"));
    let reply = bulk.and_then(|it| it.splitn(2, |byte| *byte == b'\n').nth(1));
    Ok(reply.ok_or_else(|| String::from_utf8_lossy(&replies).replace("\r\n", " "))?.to_vec())
}
