//! TLS connections to a server.
//!
//! The `redis` crate's own TLS refuses a self-signed certificate that is marked as a CA, which is what
//! `openssl req -x509` creates and what curl and `redis-cli` accept.

use std::io;
use std::sync::Arc;

use kvs_macros::boxed;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::{Address, Authority};

impl Authority {
    /// Connects to a server whose certificate is signed by this authority, or is one of its certificates. `identity` is the
    /// client's certificate chain and private key, as PEM.
    #[doc(hidden)]
    #[boxed]
    pub async fn connect(
        &self,
        address: &Address,
        identity: Option<&[u8]>,
    ) -> io::Result<TlsStream<TcpStream>> {
        let trusted: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.0).collect();
        let trusted = trusted.map_err(io::Error::other)?;
        let mut roots = RootCertStore::empty();
        for certificate in &trusted {
            roots.add(certificate.clone()).map_err(io::Error::other)?;
        }
        #[expect(
            deprecated,
            reason = "the provider with post-quantum algorithms needs a large C build"
        )]
        let provider = Arc::new(ring::default_provider());
        let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        let webpki = webpki.build().map_err(io::Error::other)?;
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier { webpki, trusted }));
        let config = match identity {
            None => config.with_no_client_auth(),
            Some(pem) => {
                let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
                let chain = chain.map_err(io::Error::other)?;
                let key = PrivateKeyDer::from_pem_slice(pem).map_err(io::Error::other)?;
                config.with_client_auth_cert(chain, key).map_err(io::Error::other)?
            }
        };
        let name = ServerName::try_from(address.host.clone()).map_err(io::Error::other)?;
        let stream = TcpStream::connect((address.host.as_str(), address.port)).await?;
        stream.set_nodelay(true)?;
        TlsConnector::from(Arc::new(config)).connect(name, stream).await
    }
}

/// The standard verifier, except that a trusted CA certificate may also be the server's own.
#[derive(Debug)]
struct Verifier {
    webpki: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = self.trusted.iter().any(|trusted| trusted[..] == certificate[..]);
        match self.webpki.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // `Other` is how rustls reports a CA used as an end entity. The dates are checked before that, the name after.
            Err(Error::InvalidCertificate(CertificateError::Other(_))) if is_trusted => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.webpki.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}
