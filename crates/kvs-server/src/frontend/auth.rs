//! Who may do what: by the password that they give.

use std::net::SocketAddr;

use crate::common::secret::Secret;
use crate::frontend::log_throttle::Throttle;

/// Logs and counts a wrong password. The user name is left out, because people type passwords there by mistake.
pub(crate) fn report_wrong_password(port: &'static str, from: SocketAddr) {
    static LINES: Throttle = Throttle::per_minute(100);
    metrics::counter!("kvs_authentication_failures_total").increment(1);
    if let Some(suppressed) = LINES.admit() {
        let suppressed = (suppressed > 0).then_some(suppressed);
        tracing::warn!(port, %from, suppressed, "authentication failed: wrong password");
    }
}

/// What a password allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Reading.
    Reading,
    /// Everything.
    Full,
}

/// The passwords of clients. Without any, everybody may do everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Passwords {
    /// With which everything may be done.
    pub(crate) full: Option<Secret>,
    /// With which may only be read; there is none without the other.
    pub(crate) reading: Option<Secret>,
}

impl Passwords {
    /// Whether one has to be given.
    pub(crate) fn are_needed(&self) -> bool {
        self.full.is_some()
    }

    /// What a password allows; `None` if it is wrong. How long that takes tells only how long the right ones are.
    pub(crate) fn access(&self, given: &[u8]) -> Option<Access> {
        let is = |secret: &Option<Secret>| secret.as_ref().is_some_and(|secret| secret.is(given));
        let (is_full, is_reading) = (is(&self.full), is(&self.reading));
        if is_full || !self.are_needed() {
            Some(Access::Full)
        } else {
            is_reading.then_some(Access::Reading)
        }
    }
}

impl From<Option<Secret>> for Passwords {
    fn from(full: Option<Secret>) -> Self {
        Self { full, reading: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_password_allows_its_part() {
        let both = Passwords { full: Some("all".into()), reading: Some("some".into()) };
        for (given, expected) in
            [("all", Some(Access::Full)), ("some", Some(Access::Reading)), ("", None), ("al", None)]
        {
            assert_eq!(both.access(given.as_bytes()), expected, "{given}");
            assert_eq!(Passwords::default().access(given.as_bytes()), Some(Access::Full));
        }
    }
}
