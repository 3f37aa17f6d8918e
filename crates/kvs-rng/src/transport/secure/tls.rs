//! Mutual TLS with certificates from the cluster's CA.
//!
//! Any holder of such a certificate counts as a node. Certificates must be valid for both server and client
//! authentication, and for the DNS name [`SERVER_NAME`]. They don't name addresses, because those change.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::net::BoxByteStream;
use parking_lot::RwLock;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::SecureError;

/// The DNS name in the certificate of every node.
pub const SERVER_NAME: &str = "kvs";

/// How long a rejected peer has to read the alert.
const LINGER: Duration = Duration::from_millis(500);
/// The maximum number of bytes discarded from a rejected peer.
const LINGER_BYTES: u64 = 64 << 10;

/// The certificates of a node. Clones share them, so that [`reload`](Self::reload) reaches a running node.
#[derive(Clone)]
pub struct Certificates(Arc<RwLock<Configs>>);

impl UnwindSafe for Certificates {}
impl RefUnwindSafe for Certificates {}

struct Configs {
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
    chain: Vec<CertificateDer<'static>>,
    server_verifier: Arc<WebPkiServerVerifier>,
    client_verifier: Arc<dyn ClientCertVerifier>,
}

impl Configs {
    fn new(authority: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, CertificateError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates("authority", authority)? {
            roots.add(certificate).map_err(|error| problem("authority", error))?;
        }
        let roots = Arc::new(roots);
        let chain = certificates("certificate", chain)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| problem("key", error))?;
        #[expect(
            deprecated,
            reason = "the provider with post-quantum algorithms needs a large C build"
        )]
        let provider = Arc::new(ring::default_provider());
        let wrong = |error| problem("certificate", error);
        let server_verifier =
            WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
                .build()
                .map_err(|error| problem("authority", error))?;
        let client = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(wrong)?
            .with_webpki_verifier(server_verifier.clone())
            .with_client_auth_cert(chain.clone(), key.clone_key())
            .map_err(wrong)?;
        let client_verifier = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
            .build()
            .map_err(|error| problem("authority", error))?;
        let server = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(wrong)?
            .with_client_cert_verifier(client_verifier.clone())
            .with_single_cert(chain.clone(), key)
            .map_err(wrong)?;
        let (client, server) = (Arc::new(client), Arc::new(server));
        Ok(Self { client, server, chain, server_verifier, client_verifier })
    }

    /// Checks this node's certificate as a peer with the same authority would.
    fn verify(&self) -> Result<(), rustls::Error> {
        let (own, intermediates) =
            self.chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        let name = ServerName::try_from(SERVER_NAME)
            .map_err(|_invalid| rustls::Error::UnsupportedNameType)?;
        let now = UnixTime::now();
        self.server_verifier.verify_server_cert(own, intermediates, &name, &[], now)?;
        self.client_verifier.verify_client_cert(own, intermediates, now).map(drop)
    }
}

impl Certificates {
    /// Parses PEM: one or more CA certificates (several allow rotation), this node's certificate chain, and its private
    /// key.
    pub fn from_pem(authority: &[u8], chain: &[u8], key: &[u8]) -> Result<Self, CertificateError> {
        Ok(Self(Arc::new(RwLock::new(Configs::new(authority, chain, key)?))))
    }

    /// Uses other certificates for new connections. Open connections are not affected.
    ///
    /// ```
    /// # use kvs_rng::transport::secure::tls::{CertificateError, Certificates};
    /// # let issue = || rcgen::generate_simple_self_signed(["kvs".to_owned()]).unwrap();
    /// # let [old, new] = [issue(), issue()].map(|it| [it.cert.pem(), it.signing_key.serialize_pem()].map(String::into_bytes));
    /// # let ([old, old_key], [new, new_key]) = (old, new);
    /// # let authority = [&old[..], &new[..]].concat();
    /// let certificates = Certificates::from_pem(&authority, &old, &old_key)?;
    /// assert!(certificates.reload(&authority, &new, &old_key).is_err());
    /// certificates.reload(&authority, &new, &new_key)?;
    /// # Ok::<(), CertificateError>(())
    /// ```
    ///
    /// # Errors
    /// Fails like [`from_pem`](Self::from_pem), and also for a certificate that other nodes would refuse: expired, not
    /// signed by `authority`, or not valid for [`SERVER_NAME`]. The previous certificates stay in use.
    pub fn reload(
        &self,
        authority: &[u8],
        chain: &[u8],
        key: &[u8],
    ) -> Result<(), CertificateError> {
        let configs = Configs::new(authority, chain, key)?;
        configs.verify().map_err(|error| problem("certificate", error))?;
        *self.0.write() = configs;
        Ok(())
    }

    fn current<T>(&self, part: impl FnOnce(&Configs) -> T) -> T {
        part(&self.0.read())
    }

    pub(super) async fn connecting(
        &self,
        stream: BoxByteStream,
    ) -> Result<BoxByteStream, SecureError> {
        let name = ServerName::try_from(SERVER_NAME).map_err(tls)?;
        let connector = TlsConnector::from(self.current(|configs| configs.client.clone()));
        Ok(Box::new(connector.connect(name, stream).await.map_err(tls)?))
    }

    pub(super) async fn listening(
        &self,
        stream: BoxByteStream,
    ) -> Result<BoxByteStream, SecureError> {
        let config = self.current(|configs| configs.server.clone());
        let accept = TlsAcceptor::from(config).accept(stream).into_fallible();
        match accept.await {
            Ok(stream) => Ok(Box::new(stream)),
            Err((error, stream)) => {
                linger(stream).await;
                Err(tls(error))
            }
        }
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Certificates")
    }
}

/// Lets the peer read the TLS alert. Closing with unread bytes would reset the connection and discard the alert.
async fn linger(mut stream: BoxByteStream) {
    let drain = async {
        stream.shutdown().await?;
        tokio::io::copy(&mut stream.take(LINGER_BYTES), &mut tokio::io::sink()).await
    };
    timeout(LINGER, drain).await.ok();
}

/// The certificates are invalid. Not retryable.
#[derive(Clone, Debug, Error)]
#[error("TLS {what}: {problem}")]
pub struct CertificateError {
    /// Which part: `authority`, `certificate` or `key`.
    pub what: &'static str,
    /// The problem.
    pub problem: String,
}

fn problem(what: &'static str, problem: impl ToString) -> CertificateError {
    CertificateError { what, problem: problem.to_string() }
}

fn certificates(
    what: &'static str,
    pem: &[u8],
) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = found.map_err(|error| problem(what, error))?;
    if found.is_empty() {
        return Err(problem(what, "no certificate in the PEM"));
    }
    Ok(found)
}

fn tls(error: impl ToString) -> SecureError {
    SecureError::Tls(error.to_string())
}
