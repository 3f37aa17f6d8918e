//! The handshake, in which two nodes identify themselves and check compatibility.
//!
//! ```text
//! connecting side                      listening side
//!       │ ── Hello ─────────────────────────▶ │  checks
//!       │ ◀───────────────── Hello or Refuse ─│
//! checks│ ── Accept or Refuse ──────────────▶ │
//! ```
//! A side that rejects the other sends the reason before closing, so that it appears in both logs. The body of a hello
//! is `"kvsR"`, a format version (1), and [`Hello`] in postcard. That format is frozen, and extensions use `features`
//! and protocol versions instead.
//!
//! The connection uses the highest common protocol version, and the features that both sides support.

mod hello;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};

pub use self::hello::{CLUSTER_NAME_MAX, Channel, Hello, Peer};
use super::admission::Door;
use super::connection::FrameReader;
use super::frame::{Frame, FrameError, Kind};
use super::secure::{SecureError, other_port};

/// The maximum length of a rejection message, in bytes.
pub const REFUSAL_MAX: usize = 1024;

/// The cause of a rejected handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The nodes have different cluster names.
    ClusterName,
    /// The nodes are members of different clusters.
    Cluster,
    /// The nodes have no protocol version in common.
    Protocol,
    /// A node connected to itself.
    Itself,
    /// Another process has the same id, so one data directory is a copy of the other.
    Copy,
    /// Peers know a later incarnation of the node, so its data directory is a stale copy.
    OldFolder,
    /// A cause that this release doesn't know.
    Other(u16),
}

impl Cause {
    fn code(self) -> u16 {
        match self {
            Self::ClusterName => 1,
            Self::Cluster => 2,
            Self::Protocol => 3,
            Self::Itself => 4,
            Self::Copy => 5,
            Self::OldFolder => 6,
            Self::Other(code) => code,
        }
    }

    fn from_code(code: u16) -> Self {
        match code {
            1 => Self::ClusterName,
            2 => Self::Cluster,
            3 => Self::Protocol,
            4 => Self::Itself,
            5 => Self::Copy,
            6 => Self::OldFolder,
            _ => Self::Other(code),
        }
    }
}

/// A rejected handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The machine-readable cause.
    pub cause: Cause,
    /// A message that names both sides.
    pub reason: String,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

/// A handshake failed, and the connection was closed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum HandshakeError {
    /// This node rejected the peer, and sent it the reason.
    #[error("refused the peer: {0}")]
    Refused(Refusal),
    /// The peer rejected this node.
    #[error("refused by the peer: {0}")]
    RefusedByPeer(Refusal),
    /// The connection could not be secured.
    #[error(transparent)]
    Secure(#[from] SecureError),
    /// The peer doesn't speak the node protocol.
    #[error("the peer is not a kvs node: {0}")]
    NotANode(String),
    /// The connection closed.
    #[error("the connection closed during the handshake: {0}")]
    Ended(String),
    /// The handshake timed out.
    #[error("the handshake took longer than {0:?}")]
    Timeout(Duration),
}

impl From<FrameError> for HandshakeError {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::Io(_) | FrameError::Truncated => Self::Ended(error.to_string()),
            FrameError::Length { length, .. } => {
                let answer = u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes();
                let port = other_port(&answer).map(str::to_owned);
                Self::NotANode(port.unwrap_or_else(|| error.to_string()))
            }
            _ => Self::NotANode(error.to_string()),
        }
    }
}

/// Runs the connecting side of the handshake.
pub(super) async fn connecting<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
    reader: &mut FrameReader<R>,
    writer: &mut W,
    us: &Hello,
    door: Option<&dyn Door>,
) -> Result<Peer, HandshakeError> {
    let sent = send(writer, &us.frame()?).await;
    // If sending failed, a pending response usually explains why.
    let answer = expect(reader, Kind::Hello).await?;
    sent?;
    let them = Hello::decode(&answer.body)?;
    match judged(us, &them, door).await {
        Ok(peer) => {
            send(writer, &Frame::bare(Kind::Accept)).await?;
            Ok(peer)
        }
        Err(refusal) => refuse(writer, refusal).await,
    }
}

/// Runs the listening side of the handshake.
pub(super) async fn listening<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
    reader: &mut FrameReader<R>,
    writer: &mut W,
    us: Hello,
    door: Option<&dyn Door>,
) -> Result<Peer, HandshakeError> {
    let hello = match expect(reader, Kind::Hello).await {
        // The response tells other programs, such as Redis clients, that they have the wrong port.
        Err(HandshakeError::NotANode(problem)) => {
            let reason = format!("this port is for nodes: {problem}");
            return refuse(writer, Refusal { cause: Cause::Protocol, reason }).await;
        }
        hello => hello?,
    };
    let them = Hello::decode(&hello.body)?;
    let us = Hello { channel: them.channel, ..us };
    match judged(&us, &them, door).await {
        Ok(peer) => {
            send(writer, &us.frame()?).await?;
            expect(reader, Kind::Accept).await?;
            Ok(peer)
        }
        Err(refusal) => refuse(writer, refusal).await,
    }
}

/// Checks the peer's hello for compatibility, then consults the admission hook.
async fn judged(us: &Hello, them: &Hello, door: Option<&dyn Door>) -> Result<Peer, Refusal> {
    let peer = us.judge(them)?;
    if let Some(door) = door {
        door.let_in(&peer).await?;
    }
    Ok(peer)
}

/// Sends a rejection and closes the connection.
pub(super) async fn refuse<T, W: AsyncWrite + Unpin>(
    writer: &mut W,
    refusal: Refusal,
) -> Result<T, HandshakeError> {
    let mut body = refusal.reason.clone().into_bytes();
    body.truncate(REFUSAL_MAX);
    let frame = Frame { code: refusal.cause.code(), body, ..Frame::bare(Kind::Refuse) };
    // The peer is rejected even if sending fails.
    if send(writer, &frame).await.is_ok() {
        writer.shutdown().await.ok();
    }
    Err(HandshakeError::Refused(refusal))
}

async fn send<W: AsyncWrite + Unpin>(writer: &mut W, frame: &Frame) -> Result<(), HandshakeError> {
    let mut bytes = Vec::with_capacity(frame.wire_len());
    frame.encode(&mut bytes);
    let sent = async {
        writer.write_all(&bytes).await?;
        writer.flush().await
    };
    sent.await.map_err(|error| HandshakeError::Ended(error.to_string()))
}

async fn expect<R: AsyncRead + Unpin>(
    reader: &mut FrameReader<R>,
    kind: Kind,
) -> Result<Frame, HandshakeError> {
    match reader.next().await? {
        Some(frame) if frame.kind == kind => Ok(frame),
        Some(frame) if frame.kind == Kind::Refuse => {
            let cause = Cause::from_code(frame.code);
            let reason = text(&frame.body, REFUSAL_MAX);
            Err(HandshakeError::RefusedByPeer(Refusal { cause, reason }))
        }
        Some(frame) => Err(FrameError::Unexpected(frame.kind).into()),
        None => Err(HandshakeError::Ended("closed by the peer".to_owned())),
    }
}

/// Sanitizes a peer's text for logging: one line of at most `max` bytes.
pub(super) fn text(bytes: &[u8], max: usize) -> String {
    let bytes = bytes.get(..max).unwrap_or(bytes);
    String::from_utf8_lossy(bytes).replace(char::is_control, " ")
}
