//! The stored users, their format, and the changes that are allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs::DbaError;
use kvs::env::Env;

use super::commands::CommandInfo;
use super::rules::{RuleError, redacted};
use super::user::{DEFAULT, Origin, User};

/// The first byte of the encoded list.
const FORMAT: u8 = 1;
/// The encoded list of a ring that never had users.
pub(super) const BLANK: &[u8] = &[FORMAT, 0, 0];
/// The maximum size of the encoded list, which is enough for about 10,000 users.
const BYTES_MAX: usize = 1 << 20;
const NAME_BYTES_MAX: usize = 128;

/// Why the users were not changed. Only after [`Store`](Self::Store) can the outcome be unknown.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeError {
    #[error("Error in ACL SETUSER modifier '{0}': {1}")]
    Rule(String, RuleError),
    #[error(
        "Usernames can't contain spaces or null characters, and must be UTF-8 text of 1 to {NAME_BYTES_MAX} bytes"
    )]
    Name,
    #[error("The 'default' user cannot be removed")]
    RemovesDefault,
    #[error(
        "this would remove or disable the last admin; nothing was changed. Add another admin first: `kvs user add NAME --admin`"
    )]
    LastAdmin,
    #[error("all users together are limited to {BYTES_MAX} bytes; nothing was changed")]
    TooLarge,
    #[error("other clients keep changing the users; nothing was changed. Try again")]
    Contended,
    #[error(transparent)]
    Store(#[from] DbaError),
}

/// All stored users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct UserList {
    /// Whether nodes without a password file refuse clients that don't authenticate.
    pub(super) is_default_disabled: bool,
    pub(super) users: BTreeMap<String, Arc<User>>,
}

impl UserList {
    /// Returns the stored user with this name.
    pub(crate) fn get(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.users.get(std::str::from_utf8(name).ok()?)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    /// Creates or changes a user, as `ACL SETUSER` does. After an error, the list must be discarded.
    pub(crate) fn set(
        &mut self,
        name: &[u8],
        rules: &[impl AsRef<[u8]>],
        catalog: &[CommandInfo<'_>],
    ) -> Result<(), ChangeError> {
        let name = parse_name(name).ok_or(ChangeError::Name)?;
        let refused = |rule: &[u8], error| ChangeError::Rule(redacted(rule), error);
        if name == DEFAULT {
            for rule in rules.iter().map(AsRef::as_ref) {
                self.is_default_disabled = match rule.to_ascii_lowercase().as_slice() {
                    b"on" => false,
                    b"off" => true,
                    _ => return Err(refused(rule, RuleError::DefaultUser)),
                };
            }
            return self.check_admins();
        }
        let user = self.users.entry(name.to_owned()).or_insert_with(|| {
            let id = Env::system().random.next_u64();
            Arc::new(User::new(name.to_owned(), Origin::Stored { id }))
        });
        let user = Arc::make_mut(user);
        for rule in rules.iter().map(AsRef::as_ref) {
            user.apply(rule, catalog).map_err(|error| refused(rule, error))?;
        }
        self.check_admins()
    }

    /// Removes users, and returns how many existed. After an error, the list must be discarded.
    pub(crate) fn remove(&mut self, names: &[impl AsRef<[u8]>]) -> Result<u64, ChangeError> {
        let mut count = 0;
        for name in names.iter().filter_map(|name| parse_name(name.as_ref())) {
            if name == DEFAULT {
                return Err(ChangeError::RemovesDefault);
            }
            count += u64::from(self.users.remove(name).is_some());
        }
        self.check_admins().map(|()| count)
    }

    /// Fails unless an admin can log in. `default` is one while it is enabled.
    fn check_admins(&self) -> Result<(), ChangeError> {
        let can_log_in =
            |user: &User| user.is_enabled && (user.is_nopass || !user.passwords.is_empty());
        let has_admin = !self.is_default_disabled
            || self.users.values().any(|user| user.is_admin() && can_log_in(user));
        if has_admin { Ok(()) } else { Err(ChangeError::LastAdmin) }
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, ChangeError> {
        let users: Vec<&User> = self.users.values().map(Arc::as_ref).collect();
        let bytes = postcard::to_extend(&(self.is_default_disabled, users), vec![FORMAT]);
        let bytes = bytes.map_err(|error| DbaError::encode("the users", error))?;
        if bytes.len() > BYTES_MAX { Err(ChangeError::TooLarge) } else { Ok(bytes) }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DbaError> {
        let invalid = |detail: &str| DbaError::decode("the users", detail);
        let [FORMAT, body @ ..] = bytes else { return Err(invalid("the format is unknown")) };
        let Ok(((is_default_disabled, users), [])) =
            postcard::take_from_bytes::<(bool, Vec<User>)>(body)
        else {
            return Err(invalid("the bytes are damaged"));
        };
        let users = users.into_iter().map(|user| (user.name.clone(), Arc::new(user)));
        Ok(Self { is_default_disabled, users: users.collect() })
    }
}

fn parse_name(name: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(name).ok()?;
    let is_valid = (1..=NAME_BYTES_MAX).contains(&text.len())
        && !text.contains(|it: char| it.is_whitespace() || it.is_control());
    is_valid.then_some(text)
}
