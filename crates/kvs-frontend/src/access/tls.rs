//! TLS for client connections.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

/// The TLS configuration of the client ports; the default is plaintext. Clones share the certificate.
#[derive(Clone, Default)]
pub struct Tls(Option<Arc<RwLock<TlsAcceptor>>>);

impl Tls {
    /// Creates a configuration from a PEM certificate chain and its private key.
    ///
    /// # Errors
    /// Fails if either is malformed, or if the key does not match the certificate.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, String> {
        Ok(Self(Some(Arc::new(RwLock::new(acceptor(chain, key)?)))))
    }

    /// Replaces the certificate for new connections.
    ///
    /// # Errors
    /// As for [`from_pem`](Self::from_pem). The previous certificate stays in use.
    pub fn reload(&self, chain: &[u8], key: &[u8]) -> Result<(), String> {
        let new = acceptor(chain, key)?;
        if let Some(current) = &self.0 {
            *current.write() = new;
        }
        Ok(())
    }

    /// Returns whether connections are encrypted.
    pub fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Wraps an accepted connection.
    pub fn accept(&self, stream: TcpStream) -> Stream {
        let Some(acceptor) = &self.0 else { return Stream::Plain(stream) };
        let acceptor = acceptor.read();
        Stream::Handshaking(Box::new(acceptor.accept(stream)))
    }
}

fn acceptor(chain: &[u8], key: &[u8]) -> Result<TlsAcceptor, String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain).collect();
    let chain = chain.map_err(|problem| format!("invalid certificate: {problem}"))?;
    if chain.is_empty() {
        return Err("the PEM file contains no certificate".to_owned());
    }
    let key = PrivateKeyDer::from_pem_slice(key)
        .map_err(|problem| format!("invalid private key: {problem}"))?;
    #[expect(
        deprecated,
        reason = "the provider with post-quantum algorithms needs a large C build"
    )]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|problem| problem.to_string())?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// A client connection. With TLS, the first read or write performs the handshake.
pub enum Stream {
    Plain(TcpStream),
    Handshaking(Box<Accept<TcpStream>>),
    Secure(Box<TlsStream<TcpStream>>),
    /// The handshake failed.
    Failed,
}

impl Stream {
    /// Returns the socket, unless the handshake is incomplete.
    pub fn socket(&self) -> Option<&TcpStream> {
        match self {
            Self::Plain(stream) => Some(stream),
            Self::Secure(stream) => Some(stream.get_ref().0),
            Self::Handshaking(_) | Self::Failed => None,
        }
    }

    fn poll_handshake(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Self::Handshaking(handshake) = self {
            match ready!(Pin::new(handshake).poll(cx)) {
                Ok(stream) => *self = Self::Secure(Box::new(stream)),
                Err(error) => {
                    *self = Self::Failed;
                    return Poll::Ready(Err(error));
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// Returns the error for I/O after a failed handshake.
fn aborted<T>() -> Poll<io::Result<T>> {
    Poll::Ready(Err(ErrorKind::ConnectionAborted.into()))
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_handshake(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Secure(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Handshaking(_) | Self::Failed => aborted(),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_handshake(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Secure(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Handshaking(_) | Self::Failed => aborted(),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_handshake(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Secure(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Handshaking(_) | Self::Failed => aborted(),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Secure(stream) => Pin::new(stream).poll_flush(cx),
            // Nothing has been written, so there is nothing to flush.
            Self::Handshaking(_) | Self::Failed => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Secure(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Handshaking(_) | Self::Failed => Poll::Ready(Ok(())),
        }
    }
}
