//! Users and their rights, modelled on Redis' ACLs.
//!
//! - [`user`]: what one user may do. [`commands`]: its command rules. [`rules`]: the syntax of `ACL SETUSER`.
//! - [`list`]: all stored users, and their format. [`password`]: hashing and generating passwords.
//! - [`cache`]: a node's copy of that list, which authenticates clients. [`replication`]: how the copy follows the ring.
//!
//! The two password files and unauthenticated access are built-in users, so the front ends see only a [`User`].

mod cache;
mod commands;
mod list;
mod password;
mod replication;
mod rules;
#[cfg(test)]
mod tests;
mod user;

pub(crate) use cache::Users;
pub(crate) use commands::{Categories, CommandInfo};
pub(crate) use list::ChangeError;
pub(crate) use password::{PASSWORD_BITS, PasswordHash, generate_password};
pub(crate) use user::{DEFAULT, Denied, Right, User};
