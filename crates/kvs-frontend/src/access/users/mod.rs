//! Users and their rights, modelled on Redis' ACLs.
//!
//! - `user`: what one user may do. `commands`: its command rules. `rules`: the syntax of `ACL SETUSER`.
//! - `absent_commands`: the other commands that rules may name.
//! - `list`: all stored users, and their format. `password`: hashing and generating passwords.
//! - `cache`: a node's copy of that list, which authenticates clients. `replication`: how the copy follows the ring.
//! - `file`: that copy on disk.
//! - `login`: checks a client's password. `guesses` and `hash_queue`: its limits. [`refusals`]: the log of what was refused.
//!
//! The two password files and unauthenticated access are built-in users, so the front ends see only a [`User`].

mod absent_commands;
mod cache;
mod commands;
mod file;
mod guesses;
mod hash_queue;
mod list;
mod login;
mod password;
pub mod refusals;
mod replication;
mod rules;
#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
mod user;

pub use cache::{Users, UsersUnknown};
pub use commands::{Categories, CommandInfo};
pub use list::ChangeError;
pub use login::{Credentials, LoginError};
pub use password::{Digest, PASSWORD_BITS, PasswordHash, generate_password};
pub use rules::{loggable, redacted};
pub use user::{DEFAULT, Denied, Right, User};
