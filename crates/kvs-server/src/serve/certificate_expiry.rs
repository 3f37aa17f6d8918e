//! Monitors certificate expiry with log warnings and a metric.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::time::{Time, Validity};

const TARGET: &str = "kvs::serve::certificate_expiry";

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How long before a certificate expires the daily warnings begin. The alert rule has the same value.
const WARNING_PERIOD: Duration = DAY.saturating_mul(14);

/// Returns the validity period of each certificate in a PEM file, or `None` for one that cannot be parsed.
fn validities(pem: &[u8]) -> impl Iterator<Item = Option<Validity>> {
    CertificateDer::pem_slice_iter(pem)
        .map(|der| Some(*Certificate::from_der(&der.ok()?).ok()?.tbs_certificate().validity()))
}

/// Checks that the first certificate of a chain is valid at `now`, a Unix time.
pub(super) fn check_dates(chain: &[u8], now: Duration) -> Result<(), String> {
    let Some(validity) = validities(chain).next().flatten() else { return Ok(()) };
    if now < validity.not_before.to_unix_duration() {
        Err(format!("the certificate is not valid before {}", validity.not_before))
    } else if now > validity.not_after.to_unix_duration() {
        Err(format!("the certificate expired at {}", validity.not_after))
    } else {
        Ok(())
    }
}

/// The earliest expiry among the certificates that were loaded from one file.
pub(super) struct Expiry {
    /// `client`, `node` or `ca`.
    certificate: &'static str,
    file: PathBuf,
    at: Time,
    next_warning: Duration,
}

impl Expiry {
    pub(super) fn of(certificate: &'static str, file: &Path, pem: &[u8]) -> Option<Self> {
        let expiries = validities(pem).flatten().map(|validity| validity.not_after);
        let Some(at) = expiries.min_by_key(|at| at.to_unix_duration()) else {
            tracing::warn!(target: TARGET,
                certificate,
                ?file,
                "the expiry of a certificate can't be read, and is not monitored"
            );
            return None;
        };
        let next_warning = at.to_unix_duration().saturating_sub(WARNING_PERIOD);
        Some(Self { certificate, file: file.to_owned(), at, next_warning })
    }

    /// Sets the metric, and logs a warning if one is due.
    pub(super) fn report(&mut self, now: Duration) {
        let Self { certificate, ref file, at, .. } = *self;
        let expiry = at.to_unix_duration();
        metrics::gauge!("kvs_certificate_expiry_timestamp_seconds", "certificate" => certificate)
            .set(expiry.as_secs_f64());
        if now < self.next_warning {
            return;
        }
        if now < expiry {
            tracing::warn!(target: TARGET, certificate, ?file, %at, "a certificate expires soon; renew its file");
            self.next_warning = expiry.min(now + DAY);
        } else {
            tracing::error!(target: TARGET, certificate, ?file, %at, "a certificate has expired; renew its file");
            self.next_warning = now + DAY;
        }
    }
}
