//! TLS on the ports of clients.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, PoisonError, RwLock};
use std::task::{Context, Poll, ready};

use rustls::ServerConfig;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

/// The certificate that clients see, if connections are encrypted. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Tls(Option<Arc<RwLock<TlsAcceptor>>>);

impl Tls {
    /// From a certificate chain and its key, as PEM.
    ///
    /// # Errors
    /// They are malformed, or don't belong together.
    pub(crate) fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, String> {
        Ok(Self(Some(Arc::new(RwLock::new(acceptor(chain, key)?)))))
    }

    /// Uses another certificate for new connections.
    ///
    /// # Errors
    /// As for [`from_pem`](Self::from_pem). The previous certificate stays in use.
    pub(crate) fn reload(&self, chain: &[u8], key: &[u8]) -> Result<(), String> {
        let new = acceptor(chain, key)?;
        if let Some(current) = &self.0 {
            *current.write().unwrap_or_else(PoisonError::into_inner) = new;
        }
        Ok(())
    }

    /// Wraps an accepted connection.
    pub(crate) fn accept(&self, stream: TcpStream) -> Stream {
        let Some(acceptor) = &self.0 else { return Stream::Plain(stream) };
        let acceptor = acceptor.read().unwrap_or_else(PoisonError::into_inner);
        Stream::Shaking(Box::new(acceptor.accept(stream)))
    }
}

fn acceptor(chain: &[u8], key: &[u8]) -> Result<TlsAcceptor, String> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain).collect();
    let chain = chain.map_err(|problem| format!("the certificate: {problem}"))?;
    if chain.is_empty() {
        return Err("no certificate in the PEM".to_owned());
    }
    let key =
        PrivateKeyDer::from_pem_slice(key).map_err(|problem| format!("the key: {problem}"))?;
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key))
        .map_err(|problem| problem.to_string())?;
    Ok(TlsAcceptor::from(Arc::new(config)))
}

/// A connection of a client. If it is encrypted, the first use of it waits for the handshake.
pub(crate) enum Stream {
    Plain(TcpStream),
    Shaking(Box<Accept<TcpStream>>),
    Secure(Box<TlsStream<TcpStream>>),
    /// The handshake has failed.
    Refused,
}

impl Stream {
    fn poll_shaken(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Self::Shaking(shaking) = self {
            match ready!(Pin::new(shaking).poll(cx)) {
                Ok(stream) => *self = Self::Secure(Box::new(stream)),
                Err(error) => {
                    *self = Self::Refused;
                    return Poll::Ready(Err(error));
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

/// What there is after the handshake has failed.
fn refused<T>() -> Poll<io::Result<T>> {
    Poll::Ready(Err(ErrorKind::ConnectionAborted.into()))
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_shaken(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Secure(stream) => Pin::new(stream).poll_read(cx, buffer),
            Self::Shaking(_) | Self::Refused => refused(),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_shaken(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Secure(stream) => Pin::new(stream).poll_write(cx, bytes),
            Self::Shaking(_) | Self::Refused => refused(),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_shaken(cx))?;
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Secure(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Self::Shaking(_) | Self::Refused => refused(),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Secure(stream) => Pin::new(stream).poll_flush(cx),
            // Nothing was written.
            Self::Shaking(_) | Self::Refused => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Secure(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Shaking(_) | Self::Refused => Poll::Ready(Ok(())),
        }
    }
}
