//! Loads TLS certificates, and reloads them when their files change.
//!
//! The files are polled and compared by content. That notices every way of replacing them, such as a swapped symbolic
//! link in a Kubernetes secret.

use std::path::{Path, PathBuf};
use std::time::Duration;

use kvs::cluster::Certificates;
use kvs::env::blocking;
use kvs_frontend::access::tls::Tls;
use kvs_frontend::error::{Failure, Result};
use kvs_frontend::parse::secret::Secret;

use super::certificate_expiry::{Expiry, check_dates};
use super::settings::Settings;

const TARGET: &str = "kvs::serve::certificates";

/// The files of one certificate.
struct Files {
    certificate: PathBuf,
    key: PathBuf,
    /// Only set for the inter-node certificate.
    ca: Option<PathBuf>,
}

/// The contents of [`Files`].
#[derive(PartialEq)]
struct Pem {
    certificate: Secret,
    key: Secret,
    ca: Option<Secret>,
}

impl Files {
    fn read(&self) -> Result<Pem> {
        let (certificate, key) = match self.ca {
            Some(_) => ("--tls-cert", "--tls-key"),
            None => ("--client-cert", "--client-key"),
        };
        Ok(Pem {
            certificate: Secret::read(&self.certificate, certificate)?,
            key: Secret::read(&self.key, key)?,
            ca: self.ca.as_deref().map(|ca| Secret::read(ca, "--tls-ca")).transpose()?,
        })
    }

    /// Returns whether any file is not a regular file. A pipe can be read only once, and a second read may block.
    fn has_special_file(&self) -> bool {
        let is_special = |path: &Path| path.metadata().is_ok_and(|file| !file.is_file());
        is_special(&self.certificate)
            || is_special(&self.key)
            || self.ca.as_deref().is_some_and(is_special)
    }
}

impl Pem {
    fn parts(&self) -> (&[u8], &[u8], &[u8]) {
        let ca = self.ca.as_ref().map(Secret::as_bytes).unwrap_or_default();
        (ca, self.certificate.as_bytes(), self.key.as_bytes())
    }
}

/// The TLS configuration that uses a certificate.
enum Target {
    Client(Tls),
    Node(Certificates),
}

/// A certificate that is in use, and its files.
struct Watched {
    files: Files,
    target: Target,
    loaded: Pem,
    expiries: Vec<Expiry>,
    /// The last contents or read error that was logged as unusable, so that it is logged once.
    rejected: Option<Result<Pem, String>>,
}

impl Watched {
    fn new(files: Files, target: Target, loaded: Pem) -> Self {
        let mut this = Self { files, target, loaded, expiries: Vec::new(), rejected: None };
        this.read_expiries();
        this
    }

    fn name(&self) -> &'static str {
        match self.target {
            Target::Client(_) => "client",
            Target::Node(_) => "node",
        }
    }

    fn read_expiries(&mut self) {
        let (ca, certificate, _) = self.loaded.parts();
        let own = Expiry::of(self.name(), &self.files.certificate, certificate);
        let ca = self.files.ca.as_deref().and_then(|file| Expiry::of("ca", file, ca));
        self.expiries = own.into_iter().chain(ca).collect();
    }

    /// Reloads the files if they have changed. Rejected contents are tried again each time, since they may become valid.
    fn reload(&mut self, now: Duration, is_forced: bool) {
        let found = match self.files.has_special_file() {
            true => Err("only regular files can be reloaded".to_owned()),
            false => self.files.read().map_err(|error| error.to_string()),
        };
        if found.as_ref() == Ok(&self.loaded) {
            self.rejected = None;
            return;
        }
        let installed =
            found.as_ref().map_err(String::clone).and_then(|pem| self.install(pem, now));
        let (certificate, file) = (self.name(), &self.files.certificate);
        match (installed, found) {
            (Ok(()), Ok(pem)) => {
                tracing::info!(target: TARGET, certificate, ?file, "reloaded a certificate");
                (self.loaded, self.rejected) = (pem, None);
                self.read_expiries();
            }
            (Err(error), found) if is_forced || self.rejected.as_ref() != Some(&found) => {
                tracing::warn!(target: TARGET, certificate, ?file, %error, "a certificate can't be reloaded; the previous one stays in use");
                self.rejected = Some(found);
            }
            _ => {}
        }
    }

    fn install(&self, pem: &Pem, now: Duration) -> Result<(), String> {
        let (ca, certificate, key) = pem.parts();
        check_dates(certificate, now)?;
        match &self.target {
            Target::Client(tls) => tls.reload(certificate, key),
            Target::Node(tls) => {
                tls.reload(ca, certificate, key).map_err(|error| error.to_string())
            }
        }
    }
}

/// All certificates of a node.
#[derive(Default)]
pub(super) struct CertificateFiles(Vec<Watched>);

impl CertificateFiles {
    /// Loads the certificate of the Redis and HTTP ports, if there is one.
    ///
    /// # Errors
    /// Fails if a file is unreadable or the key does not match the certificate. An expired certificate is only logged.
    pub(super) fn load_client(&mut self, settings: &Settings) -> Result<Tls> {
        let (Some(certificate), Some(key)) =
            (settings.client_cert.clone(), settings.client_key.clone())
        else {
            return Ok(Tls::default());
        };
        let files = Files { certificate, key, ca: None };
        let pem = files.read()?;
        let tls =
            Tls::from_pem(pem.certificate.as_bytes(), pem.key.as_bytes()).map_err(|problem| {
                Failure::Refused(format!("--client-cert, --client-key: {problem}"))
            })?;
        self.0.push(Watched::new(files, Target::Client(tls.clone()), pem));
        Ok(tls)
    }

    /// Loads the certificates for connections between nodes, if there are any.
    ///
    /// # Errors
    /// As for [`load_client`](Self::load_client).
    pub(super) fn load_node(&mut self, settings: &Settings) -> Result<Option<Certificates>> {
        let (Some(certificate), Some(key)) = (settings.tls_cert.clone(), settings.tls_key.clone())
        else {
            return Ok(None);
        };
        let files = Files { certificate, key, ca: settings.tls_ca.clone() };
        let pem = files.read()?;
        let (ca, certificate, key) = pem.parts();
        let tls = Certificates::from_pem(ca, certificate, key).map_err(|problem| {
            Failure::Refused(format!("--tls-ca, --tls-cert, --tls-key: {problem}"))
        })?;
        self.0.push(Watched::new(files, Target::Node(tls.clone()), pem));
        Ok(Some(tls))
    }

    /// Reloads the files that have changed, and reports the certificates' expiry. With `is_forced`, unusable files are logged
    /// again.
    pub(super) async fn reload(mut self, now: Duration, is_forced: bool) -> Self {
        if self.0.is_empty() {
            // Monitoring can then tell a node without TLS from a missing metric.
            metrics::gauge!("kvs_certificate_expiry_timestamp_seconds", "certificate" => "none")
                .set(f64::INFINITY);
            return self;
        }
        blocking(move || {
            for watched in &mut self.0 {
                watched.reload(now, is_forced);
                watched.expiries.iter_mut().for_each(|expiry| expiry.report(now));
            }
            self
        })
        .await
    }

    /// Returns the name of each certificate, and whether its files are currently unusable.
    pub(super) fn failures(&self) -> impl Iterator<Item = (&'static str, bool)> {
        self.0.iter().map(|watched| {
            let item = match watched.target {
                Target::Client(_) => "client-certificate",
                Target::Node(_) => "node-certificate",
            };
            (item, watched.rejected.is_some())
        })
    }
}
