//! Encoding, classifying and applying a [`Command`].
//!
//! ```text
//! ┌────────────┬─────────────────────┐
//! │ version 01 │ Command in postcard │
//! └────────────┴─────────────────────┘
//! ```
//!
//! The first number in the postcard is the command's row in the registry. For a data type, the second number selects the
//! type's command. Both numbers follow the order of the variants and never change.

mod build;
mod decode;
pub(crate) mod dump;
mod idempotent;
pub(crate) mod key;
mod parts;
mod redact;
mod replies;
mod size;
mod usage;

use std::sync::Arc;

use kvs_core::entity::operation::{Access, Context, LifecycleStep};
use kvs_core::entity::typed::stamp;
use kvs_core::entity::{Rows, header};
use kvs_core::env::Env;
use kvs_core::internal::binary;
use kvs_core::limits::at_most;
use kvs_core::{Batch, CallOptions, Dba, DbaError, Result};
use kvs_macros::boxed;

use crate::limits::COMMAND_BYTES_MAX;
use crate::protocol::{BuildCommand, KeyCommand, ReplyCommand, WholeCommand};
use crate::registry::{Command, Failure, typed};
use crate::reply::Answer;

const VERSION: u8 = 1;
const LENGTH: &str = "command length in bytes";

impl Command {
    /// Encodes the command.
    ///
    /// # Errors
    /// Fails if the result exceeds [`COMMAND_BYTES_MAX`] bytes.
    pub fn to_bytes(&self) -> Result<Vec<u8>> {
        let mut prefix = self.encode_claim()?;
        prefix.push(VERSION);
        let bytes = binary::append(self.untyped(), prefix);
        let bytes = bytes.map_err(|error| DbaError::encode("command", error))?;
        at_most(LENGTH, bytes.len(), COMMAND_BYTES_MAX)?;
        Ok(bytes)
    }

    /// Decodes a command. Fails on an unknown version or command, missing or trailing bytes, more than
    /// [`COMMAND_BYTES_MAX`] bytes, or more than one string for each 8 of those.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        at_most(LENGTH, bytes.len(), COMMAND_BYTES_MAX)?;
        let invalid = |detail: String| DbaError::decode("command", detail);
        let (claim, bytes) = typed::split(bytes);
        let body = match bytes {
            [] => return Err(invalid("it is empty".to_owned())),
            [VERSION, body @ ..] => body,
            [version, ..] => {
                return Err(invalid(format!(
                    "it has version {version}, this node knows {VERSION}"
                )));
            }
        };
        decode::decode(body)?.with_encoded_claim(claim)
    }

    /// Returns whether an encoded command lists or counts names, without validating it.
    pub(crate) fn is_listing(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 12 | 19 | 30, ..] | [VERSION, 29, 0, ..])
    }

    /// Returns whether an encoded command is a [`Lease`](Self::Lease), without validating it.
    pub(crate) fn is_lease(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 18, ..])
    }

    /// Returns whether the command only reads. A query needs no command id, and may be served from committed rows.
    pub fn is_query(&self) -> bool {
        self.access() != Access::Write
    }

    /// Returns the isolation that the command needs.
    pub(crate) fn access(&self) -> Access {
        let write_unless = |is_query, read| if is_query { read } else { Access::Write };
        match self.untyped() {
            Self::TypeOf => Access::ReadRow,
            Self::Hold
            | Self::At { .. }
            | Self::Watch
            | Self::Names { .. }
            | Self::Remnants { .. }
            | Self::Count { .. } => Access::ReadSnapshot,
            Self::Together(step) => write_unless(!step.is_last, Access::ReadSnapshot),
            Self::Several(batch) => write_unless(batch.is_query, Access::ReadSnapshot),
            Self::Whole(command) => write_unless(command.is_query(), Access::ReadSnapshot),
            Self::Replies(command) => write_unless(command.is_query(), Access::ReadSnapshot),
            Self::Ledger(command) => write_unless(command.is_query(), Access::ReadRow),
            Self::Key(command) => write_unless(command.is_query(), Access::ReadRow),
            Self::Lease(command) => write_unless(command.is_query(), Access::ReadRow),
            command => command.operation_access().unwrap_or(Access::Write),
        }
    }

    /// Returns whether the command needs nothing but its entity's rows, and no service of the store.
    pub(crate) fn is_rows_only(&self) -> bool {
        !matches!(
            self.untyped(),
            Self::Hold
                | Self::At { .. }
                | Self::Watch
                | Self::Together(_)
                | Self::Names { .. }
                | Self::Several(_)
                | Self::Lease(_)
                | Self::Count { .. }
                | Self::Flush
                | Self::Replies(ReplyCommand::Names { .. })
                | Self::Remnants { .. }
                | Self::Build(BuildCommand::Fence { .. })
        )
    }

    /// Returns whether the command's writes, if it has any, must be recorded in the change log.
    pub(crate) fn is_logged(&self) -> bool {
        // These may change an entity of any type.
        let has_changelog = matches!(
            self.untyped(),
            Self::Whole(_) | Self::Key(_) | Self::Build(BuildCommand::Swap { .. })
        ) || self.data_type().is_some_and(|data_type| data_type.has_changelog);
        has_changelog
            && !self.is_query()
            && !matches!(
                self,
                Self::Key(KeyCommand::StoreReply { .. } | KeyCommand::RedirectReply { .. })
            )
    }

    /// Returns whether the command only stages rows, carries stored replies or deletes garbage.
    pub(crate) fn is_invisible(&self) -> bool {
        if let Self::Build(step) = self {
            return !step.is_visible();
        }
        matches!(self, Self::Replies(_))
            || self
                .data_type()
                .and_then(|it| (it.lifecycle)(LifecycleStep::Cleanup))
                .is_some_and(|it| it == *self)
    }

    /// Validates the command's size and arguments. On a cluster this applies to every command, forwarded or not.
    pub(crate) fn check(&self) -> Result<()> {
        self.check_operation()?;
        // Measuring doesn't read byte strings, so it is nearly free.
        let length = postcard::serialized_size(self.untyped());
        let length = length.map_err(|error| DbaError::encode("command", error))?;
        Ok(at_most(LENGTH, 1 + length, COMMAND_BYTES_MAX)?)
    }

    /// Runs a header-only command on the entity `name`. Returns the reply and the writes.
    pub(crate) fn apply_to_header(
        &self,
        name: &[u8],
        header: Option<&[u8]>,
        env: &Env,
    ) -> Result<(Answer, Batch), Failure> {
        let check = self.type_check();
        let shapes = check.as_ref().map(|check| check.verify(name, header)).transpose()?.flatten();
        let (output, mut writes) = self.apply_operation_to_header(name, header, env)?;
        if check.is_some() {
            writes = stamp(writes, header, shapes.as_deref());
        }
        writes.check().map_err(DbaError::from)?;
        Ok((Answer::from_output(output), writes))
    }

    /// Runs the command on the entity `name` in `rows`. After an error, the caller must discard its writes.
    ///
    /// Large futures are boxed to keep this one small, because thousands are in flight.
    #[boxed]
    pub(crate) async fn apply(
        self,
        rows: Arc<dyn Dba>,
        name: &[u8],
        options: &CallOptions,
        env: &Env,
    ) -> Result<Answer, Failure> {
        let context = |rows| Context::new(rows, name, options, env);
        let rows = match self.type_check() {
            Some(check) => check.guard(rows),
            None => rows,
        };
        let (command, _) = self.split_claim();
        Ok(match command {
            Self::TypeOf => Answer::value(header::type_of(&*rows, name).await?),
            Self::Vacate { kind } => Answer::value(header::vacate(&*rows, name, &kind).await?),
            Self::Become { .. } => return Err(Failure::invalid_command("it needs a transaction")),
            Self::Ledger(command) => command.apply(rows, name).await?,
            Self::Build(command) => command.apply(context(rows)).await?,
            Self::Key(command) => Box::pin(command.apply(context(rows))).await?,
            Self::Replies(command) => Box::pin(command.apply(Rows::new(rows, name), env)).await?,
            Self::Whole(command) => Box::pin(command.apply(context(rows))).await?,
            command => Answer::from_output(command.apply_operation(context(rows)).await?),
        })
    }
}

/// What only the other crates of kvs call.
#[doc(hidden)]
impl Command {
    /// Returns whether an encoded command is a [`Directory`](Self::Directory), without validating it.
    pub fn is_directory(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 5, ..])
    }

    /// Returns whether an encoded command is a [`Flush`](Self::Flush).
    pub fn is_flush(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 20])
    }

    /// Returns whether an encoded command is a write of [`Whole`](Self::Whole), as a restore sends, without validating it.
    pub fn is_whole_write(bytes: &[u8]) -> bool {
        matches!(bytes, [VERSION, 17, 1..=u8::MAX, ..])
    }

    /// Returns whether the command writes a whole entity, so that it can be repeated without a command id.
    pub fn is_load(&self) -> bool {
        matches!(self, Self::Whole(WholeCommand::Replace { .. }))
    }
}

#[cfg(test)]
mod tests;
