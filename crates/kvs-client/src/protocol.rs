//! Checks that a server and this client have the same node protocol, over `RING.PROTOCOL`.

use kvs_core::internal::PROTOCOL;
use redis::cmd;

use crate::{ClientError, Connection};

impl Connection {
    /// Sends this client's protocol version, and returns whether the server has accepted it.
    pub(crate) async fn announce_protocol(&self) -> Result<bool, ClientError> {
        match self.query::<()>(cmd("RING.PROTOCOL").arg(PROTOCOL), false).await {
            Err(ClientError::Refused { .. }) => Ok(false),
            reply => reply.map(|()| true),
        }
    }

    /// Fails if the server could misread this client's encoded requests, or this client its replies.
    ///
    /// ```no_run
    /// # async fn example(server: kvs_client::Connection) -> Result<(), kvs_client::ClientError> {
    /// server.check_protocol()?;
    /// println!("{}", server.ring_status().await?);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Protocol`] if the server has another node protocol.
    pub fn check_protocol(&self) -> Result<(), ClientError> {
        match self.has_same_protocol {
            true => Ok(()),
            false => Err(ClientError::Protocol { address: self.address.clone() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use kvs_core::env::{Env, spawn};
    use kvs_core::{CallOptions, Dba, Key, Outcome};
    use parking_lot::Mutex;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::{RemoteRecords, Servers};

    /// Replies like a server that doesn't know `RING.PROTOCOL`, and records the commands.
    async fn serve(stream: TcpStream, commands: Arc<Mutex<Vec<String>>>) -> Option<()> {
        let (requests, mut replies) = stream.into_split();
        let mut lines = BufReader::new(requests).lines();
        loop {
            let words: usize = lines.next_line().await.ok()??[1..].parse().unwrap();
            let mut request = Vec::new();
            for _ in 0..2 * words {
                request.push(lines.next_line().await.ok()??);
            }
            let reply = match &*request[1] {
                "TIME" => "*2\r\n:1700000000\r\n:0",
                "RING.PROTOCOL" => "-ERR unknown command 'RING.PROTOCOL'",
                _ => "+OK",
            };
            commands.lock().push(request.remove(1));
            replies.write_all(format!("{reply}\r\n").as_bytes()).await.ok()?;
        }
    }

    #[tokio::test]
    async fn a_server_with_another_protocol_is_asked_only_for_its_status() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string().parse().unwrap();
        let commands = Arc::<Mutex<Vec<String>>>::default();
        let served = commands.clone();
        spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                spawn(serve(stream, served.clone()));
            }
        });
        let servers = Arc::new(Servers::connect(vec![address], None, Env::system()).await.unwrap());
        servers.ring_status().await.unwrap();
        assert!(matches!(servers.ready().await, Err(ClientError::Protocol { .. })));

        let briefly = CallOptions::default().deadline(Duration::from_millis(50));
        let deleted = RemoteRecords::new(servers).delete_with(&Key::new("a", ""), &briefly).await;
        let error = deleted.unwrap_err();
        assert!(error.to_string().contains("another node protocol"), "{error}");
        assert_eq!(error.outcome(), Outcome::NotApplied);
        assert!(!commands.lock().iter().any(|it| it == "RING.DELETE"));
    }
}
