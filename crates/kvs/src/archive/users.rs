//! Decides whether a restore loads the archive's users, and loads them.
//!
//! A store doesn't record which passwords it has revoked. So once it has stored users, even if it has removed them all again,
//! only an explicit option replaces them.

use kvs_collections::register::RegisterCommand;
use kvs_core::Result;
use kvs_core::codec::Raw;
use kvs_core::entity::header;
use kvs_core::entity::operation::Operation;
use kvs_macros::boxed;
use serde::Serialize;

use super::selection::{Keys, RestoreOptions};
use crate::internal::USERS;
use crate::kvs::Kvs;

/// What a restore did with the users in an archive. [`Kvs::restore_with_report`] has an example.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RestoredUsers {
    /// The store's users are unchanged, and the archive's were not loaded.
    Kept,
    /// The store had no users, and got the archive's.
    Loaded,
    /// The archive's users replaced the store's.
    Replaced,
}

impl RestoredUsers {
    /// Returns a warning for the operator if the restore may have brought revoked passwords back.
    ///
    /// ```
    /// use kvs::archive::RestoredUsers;
    ///
    /// assert!(RestoredUsers::Replaced.warning().is_some());
    /// assert_eq!(RestoredUsers::Kept.warning(), None);
    /// ```
    pub fn warning(self) -> Option<&'static str> {
        (self != Self::Kept).then_some(
            "the backup's users and passwords are in effect. If you have revoked any since the backup, revoke them again",
        )
    }
}

/// When a restore loads the archive's users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LoadUsers {
    Never,
    /// Only if the store has never had users.
    IfNew,
    Always,
}

impl LoadUsers {
    pub(super) fn of(options: &RestoreOptions) -> Self {
        match (options.replace_users, &options.keys) {
            (Some(true), _) => Self::Always,
            (None, Keys::All) => Self::IfNew,
            _ => Self::Never,
        }
    }
}

/// Returns the encoded users, if this is the header of their register and there are any.
pub(super) fn in_header<'a>(name: &[u8], header: &'a [u8]) -> Option<&'a [u8]> {
    if name != USERS {
        return None;
    }
    let (list, _) = header::read_bytes(header, name, RegisterCommand::TYPE).ok()?;
    has_users(list).then_some(list)
}

/// Removing the last user leaves a list that starts with its version, an enabled `default`, and a count of 0.
fn has_users(list: &[u8]) -> bool {
    !matches!(list, [_, 0, 0, ..])
}

impl Kvs {
    /// Stores the encoded users `list`, if `when` allows it.
    #[boxed]
    pub(super) async fn load_users(&self, list: Vec<u8>, when: LoadUsers) -> Result<RestoredUsers> {
        if when == LoadUsers::Never {
            return Ok(RestoredUsers::Kept);
        }
        let (register, list) = (self.entities().all_databases().register::<Raw>(USERS), Raw(list));
        if when == LoadUsers::Always {
            let had_users = register.get().await?.is_some_and(|Raw(current)| has_users(&current));
            register.set(&list).await?;
            return Ok(if had_users { RestoredUsers::Replaced } else { RestoredUsers::Loaded });
        }
        let is_loaded = register.compare_and_set(None, Some(&list)).await?;
        Ok(if is_loaded { RestoredUsers::Loaded } else { RestoredUsers::Kept })
    }
}
