//! A subscriber to `expired` events.

use std::sync::Arc;

use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use super::resp::{Reply, encode, request};
use crate::workloads::Context;

pub(crate) struct Subscriber {
    stream: DuplexStream,
    /// The start of the next message.
    input: Vec<u8>,
}

impl Subscriber {
    /// Subscribes to the events of all databases. Returns `None` if the node has no server, or the server refuses.
    pub(crate) async fn connect(context: &Context) -> Option<Self> {
        let mut stream = context.redis.clone()?.connect(Arc::default(), || ());
        let subscription = encode(&[request("PSUBSCRIBE __keyevent@*__:expired")]);
        stream.write_all(subscription.as_bytes()).await.ok()?;
        let mut subscriber = Self { stream, input: Vec::new() };
        subscriber.next().await?.error_code().is_none().then_some(subscriber)
    }

    /// Returns the key of the next event, or `None` once the server has closed the connection.
    pub(crate) async fn next_expired(&mut self) -> Option<String> {
        self.next().await?.strings().pop().map(str::to_owned)
    }

    async fn next(&mut self) -> Option<Reply> {
        loop {
            let mut rest = self.input.as_slice();
            if let Some(message) = Reply::parse(&mut rest) {
                self.input = rest.to_vec();
                return Some(message);
            } else if self.stream.read_buf(&mut self.input).await.ok()? == 0 {
                return None;
            }
        }
    }
}
