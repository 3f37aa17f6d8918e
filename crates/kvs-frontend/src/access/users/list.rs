//! The stored users, their format, and the changes that are allowed.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs::DbaError;
use kvs::env::Env;
use kvs::internal::binary;
use serde::de::DeserializeOwned;

use super::commands::CommandInfo;
use super::password::PasswordHash;
use super::rules::{RuleError, redacted};
use super::user::{DEFAULT, Origin, User};

/// The first byte of an encoded list without salted passwords.
const UNSALTED: u8 = 1;
/// The first byte of an encoded list in which each user is followed by its passwords.
const SALTED: u8 = 2;
/// Like [`SALTED`], and followed by the home databases. Only this version allows anonymous access beside an admin.
const EXTENDED: u8 = 3;
/// The encoded list of a ring that never had users.
pub(super) const BLANK: &[u8] = &[UNSALTED, 0, 0];
/// The maximum size of the encoded list, which is enough for about 10,000 users.
const BYTES_MAX: usize = 1 << 20;
const NAME_BYTES_MAX: usize = 128;
/// The maximum number of rules on passwords in one change, because each may need slow hashes.
pub(super) const PASSWORD_RULES_MAX: usize = 32;

/// Why the users were not changed. Only after [`Store`](Self::Store) can the outcome be unknown.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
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
    #[error(
        "one request adds or removes at most {PASSWORD_RULES_MAX} passwords; nothing was changed"
    )]
    TooManyPasswords,
    #[error("other clients keep changing the users; nothing was changed. Try again")]
    Contended,
    #[error(transparent)]
    Store(#[from] DbaError),
}

/// All stored users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserList {
    /// Whether nodes without a password file refuse clients that don't authenticate.
    pub(super) is_default_disabled: bool,
    pub(super) users: BTreeMap<String, Arc<User>>,
    /// One bit for each database that is or was a home. A former home may still have its user's data.
    homes: u16,
}

impl UserList {
    /// Returns the stored user with this name.
    pub fn get(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.users.get(std::str::from_utf8(name).ok()?)
    }

    pub fn is_empty(&self) -> bool {
        self.users.is_empty()
    }

    /// Creates or changes a user, as `ACL SETUSER` does. After an error, the list must be discarded.
    pub fn set(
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
            return Ok(());
        }
        let user = self.users.entry(name.to_owned()).or_insert_with(|| {
            let id = Env::system().random.next_u64();
            Arc::new(User::new(name.to_owned(), Origin::Stored { id }))
        });
        let user = Arc::make_mut(user);
        for rule in rules.iter().map(AsRef::as_ref) {
            user.apply(rule, catalog).map_err(|error| refused(rule, error))?;
        }
        self.reserve_homes();
        Ok(())
    }

    /// Returns one bit for each database that is a home now.
    fn current_homes(&self) -> u16 {
        let homes = self.users.values().map(|user| user.home()).filter(|home| !home.is_zero());
        homes.fold(0, |bits, home| bits | (1 << home.number()))
    }

    /// Withholds the home databases from the users that name no databases, except from admins.
    fn reserve_homes(&mut self) {
        self.homes |= self.current_homes();
        for user in self.users.values_mut().map(Arc::make_mut) {
            // Whether the user is an admin must not depend on the previous value.
            user.foreign_homes = 0;
            if !user.is_admin() {
                user.foreign_homes = self.homes;
            }
        }
    }

    /// Like [`set`](Self::set), but stores the passwords of the `salted` hashes in that form. A password that the user had
    /// before keeps its hash, so that repeating a change has no effect.
    pub(super) fn set_salted(
        &mut self,
        name: &[u8],
        rules: &[impl AsRef<[u8]>],
        catalog: &[CommandInfo<'_>],
        salted: &[PasswordHash],
    ) -> Result<(), ChangeError> {
        let mut earlier = self.get(name).map(|user| user.passwords.clone()).unwrap_or_default();
        earlier.retain(PasswordHash::is_salted);
        self.set(name, rules, catalog)?;
        let user = parse_name(name).and_then(|name| self.users.get_mut(name));
        for hash in user.into_iter().flat_map(|user| &mut Arc::make_mut(user).passwords) {
            if let PasswordHash::Unsalted(digest) = *hash
                && let Some(new) = salted.iter().find(|new| new.has_digest(&digest))
            {
                *hash = earlier.iter().find(|it| it.matches(&digest)).unwrap_or(new).clone();
            }
        }
        Ok(())
    }

    /// Shares the salted hashes that `other` has too, so that their passwords needn't be verified again.
    pub(super) fn share_hashes(&mut self, other: &Self) {
        for (name, user) in &mut self.users {
            let Some(other) = other.users.get(name) else { continue };
            for hash in &mut Arc::make_mut(user).passwords {
                if let Some(same) = other.passwords.iter().find(|it| *it == hash) {
                    hash.clone_from(same);
                }
            }
        }
    }

    fn has_salted_hashes(&self) -> bool {
        self.users.values().flat_map(|user| &user.passwords).any(PasswordHash::is_salted)
    }

    /// Removes users, and returns how many existed. After an error, the list must be discarded.
    pub fn remove(&mut self, names: &[impl AsRef<[u8]>]) -> Result<u64, ChangeError> {
        let mut count = 0;
        for name in names.iter().filter_map(|name| parse_name(name.as_ref())) {
            if name == DEFAULT {
                return Err(ChangeError::RemovesDefault);
            }
            count += u64::from(self.users.remove(name).is_some());
        }
        self.reserve_homes();
        Ok(count)
    }

    /// Applies `edit`. The first admin ends anonymous access, and the last one must stay unless a password file can replace it.
    /// After an error, the list must be discarded.
    pub(super) fn change<T>(
        &mut self,
        has_password_file: bool,
        edit: impl FnOnce(&mut Self) -> Result<T, ChangeError>,
    ) -> Result<T, ChangeError> {
        let had_admin = self.has_admin();
        let result = edit(self)?;
        let has_admin = self.has_admin();
        self.is_default_disabled |= has_admin && !had_admin;
        if has_admin || has_password_file || !self.is_default_disabled {
            Ok(result)
        } else {
            Err(ChangeError::LastAdmin)
        }
    }

    /// Returns whether a stored admin can log in.
    fn has_admin(&self) -> bool {
        let can_log_in =
            |user: &User| user.is_enabled && (user.is_nopass || !user.passwords.is_empty());
        self.users.values().any(|user| user.is_admin() && can_log_in(user))
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>, ChangeError> {
        let users = self.users.values().map(Arc::as_ref);
        let is_extended =
            self.homes != self.current_homes() || !self.is_default_disabled && self.has_admin();
        let bytes = if is_extended || self.has_salted_hashes() {
            let users =
                users.map(|it| (User { passwords: Vec::new(), ..it.clone() }, &it.passwords));
            let version = if is_extended { EXTENDED } else { SALTED };
            let bytes =
                binary::append(&(self.is_default_disabled, Vec::from_iter(users)), vec![version]);
            let homes = self.homes.to_be_bytes().into_iter().filter(|_| is_extended);
            bytes.map(|bytes| bytes.into_iter().chain(homes).collect())
        } else {
            binary::append(&(self.is_default_disabled, Vec::from_iter(users)), vec![UNSALTED])
        };
        let bytes = bytes.map_err(|error| DbaError::encode("the users", error))?;
        if bytes.len() > BYTES_MAX { Err(ChangeError::TooLarge) } else { Ok(bytes) }
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DbaError> {
        let (is_default_disabled, users): (bool, Vec<User>) = match bytes {
            [UNSALTED, body @ ..] => decode_all(body)?,
            [SALTED, body @ ..] | [EXTENDED, body @ .., _, _] => {
                let (flag, users): (bool, Vec<(User, Vec<PasswordHash>)>) = decode_all(body)?;
                let join = |(user, passwords)| User { passwords, ..user };
                (flag, users.into_iter().map(join).collect())
            }
            _ => return Err(DbaError::decode("the users", "the format is unknown")),
        };
        let users = users.into_iter().map(|user| (user.name.clone(), Arc::new(user)));
        let homes = match bytes {
            [EXTENDED, .., high, low] => Some(u16::from_be_bytes([*high, *low])),
            _ => None,
        };
        let mut list =
            Self { is_default_disabled, users: users.collect(), homes: homes.unwrap_or(0) };
        list.reserve_homes();
        // Releases before 0.2.0 left `default` enabled beside an admin without being asked.
        list.is_default_disabled |= homes.is_none() && list.has_admin();
        Ok(list)
    }
}

fn decode_all<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DbaError> {
    match binary::take(bytes) {
        Ok((value, [])) => Ok(value),
        _ => Err(DbaError::decode("the users", "the bytes are damaged")),
    }
}

fn parse_name(name: &[u8]) -> Option<&str> {
    let text = std::str::from_utf8(name).ok()?;
    let is_valid = (1..=NAME_BYTES_MAX).contains(&text.len())
        && !text.contains(|it: char| it.is_whitespace() || it.is_control());
    is_valid.then_some(text)
}
