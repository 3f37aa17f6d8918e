//! The feature level of a server's ring, from `RING.STATUS`.

use serde_json::Value;

use crate::{ClientError, Connection};

/// The lowest feature level at which a ring knows all of this client's requests.
const LEVEL_MIN: u64 = 3;

impl Connection {
    /// Returns whether the ring may use the features of `level`, such as 3.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn has_level(&self, level: u64) -> Result<bool, ClientError> {
        Ok(self.level().await?.unwrap_or(1) >= level)
    }

    /// Fails if the server reports a ring below [`LEVEL_MIN`].
    pub(crate) async fn check_level(&self) -> Result<(), ClientError> {
        match self.level().await {
            Ok(Some(level)) if level < LEVEL_MIN => Err(ClientError::LevelTooLow {
                address: self.address.clone(),
                level,
                needed: LEVEL_MIN,
            }),
            // A user who may not read the status can still work. The server then refuses each request that is too new.
            Ok(_) | Err(ClientError::Refused { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Returns the ring's level, or `None` if the server has an embedded store instead of a ring.
    async fn level(&self) -> Result<Option<u64>, ClientError> {
        let status: Value = serde_json::from_str(&self.ring_status().await?).unwrap_or_default();
        // The releases of level 1 list their members, but report no level.
        Ok(status.get("level").and_then(Value::as_u64).or(status.get("members").map(|_| 1)))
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

    /// The state of a mock server.
    struct Ring {
        /// The reply to `RING.STATUS`.
        status: &'static str,
        commands: Vec<String>,
    }

    async fn serve(stream: TcpStream, ring: Arc<Mutex<Ring>>) -> Option<()> {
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
                "RING.STATUS" => ring.lock().status,
                "RING.UPGRADE" => {
                    ring.lock().status = r#"+{"level":3,"members":[]}"#;
                    "+OK"
                }
                _ => "+OK",
            };
            ring.lock().commands.push(request.remove(1));
            replies.write_all(format!("{reply}\r\n").as_bytes()).await.ok()?;
        }
    }

    async fn connect(status: &'static str) -> (Arc<Servers>, Arc<Mutex<Ring>>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string().parse().unwrap();
        let ring = Arc::new(Mutex::new(Ring { status, commands: Vec::new() }));
        let served = ring.clone();
        spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                spawn(serve(stream, served.clone()));
            }
        });
        (Arc::new(Servers::connect(vec![address], None, Env::system()).await.unwrap()), ring)
    }

    #[tokio::test]
    async fn an_older_ring_is_refused_until_it_is_upgraded() {
        for (status, old) in [(r#"+{"members":[]}"#, 1), (r#"+{"level":2,"members":[]}"#, 2)] {
            let (servers, ring) = connect(status).await;
            let error = servers.ready().await.unwrap_err();
            assert!(
                matches!(error, ClientError::LevelTooLow { level, .. } if level == old),
                "{error}"
            );
            let (records, key) = (RemoteRecords::new(servers.clone()), Key::new("a", ""));
            let briefly = CallOptions::default().deadline(Duration::from_millis(50));
            let error = records.delete_with(&key, &briefly).await.unwrap_err();
            assert!(error.to_string().contains("kvs ring upgrade"), "{error}");
            assert_eq!(error.outcome(), Outcome::NotApplied);

            assert!(!servers.has_level(3).await.unwrap());
            servers.ring_status().await.unwrap();
            servers.open_one(Duration::from_secs(60)).await.unwrap().upgrade_ring().await.unwrap();

            let count = |name: &str| ring.lock().commands.iter().filter(|it| *it == name).count();
            let asked = count("RING.STATUS");
            records.delete(&key).await.unwrap();
            records.delete(&key).await.unwrap();
            assert_eq!((count("RING.STATUS"), count("RING.DELETE")), (asked + 1, 2));
        }
    }

    #[tokio::test]
    async fn a_newer_ring_an_embedded_store_and_a_restricted_user_are_accepted() {
        for status in [r#"+{"level":4,"members":[]}"#, "+null", "-NOPERM not this command"] {
            connect(status).await.0.ready().await.unwrap();
        }
    }
}
