//! Client passwords and the access that they grant.

use crate::parse::secret::Secret;

/// The access that a password grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Read-only access.
    ReadOnly,
    /// Read, write and administrative access.
    Full,
}

/// The client passwords. If none is set, every client has full access.
#[derive(Clone, Debug, Default)]
pub struct Passwords {
    /// The password for full access.
    pub full: Option<Secret>,
    /// The password for read-only access. It can only be set together with `full`.
    pub read_only: Option<Secret>,
}

impl Passwords {
    /// Returns whether clients must authenticate.
    pub(crate) fn are_required(&self) -> bool {
        self.full.is_some()
    }

    /// Returns the access that a password grants, or `None` if it is wrong. The timing reveals only the passwords'
    /// lengths.
    pub fn access(&self, given: &[u8]) -> Option<Access> {
        let is =
            |secret: &Option<Secret>| secret.as_ref().is_some_and(|secret| secret.matches(given));
        let (is_full, is_read_only) = (is(&self.full), is(&self.read_only));
        if is_full || !self.are_required() {
            Some(Access::Full)
        } else {
            is_read_only.then_some(Access::ReadOnly)
        }
    }
}

impl From<Option<Secret>> for Passwords {
    fn from(full: Option<Secret>) -> Self {
        Self { full, read_only: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_password_grants_its_access() {
        let both = Passwords { full: Some("all".into()), read_only: Some("some".into()) };
        for (given, expected) in [
            ("all", Some(Access::Full)),
            ("some", Some(Access::ReadOnly)),
            ("", None),
            ("al", None),
        ] {
            assert_eq!(both.access(given.as_bytes()), expected, "{given}");
            assert_eq!(Passwords::default().access(given.as_bytes()), Some(Access::Full));
        }
    }
}
