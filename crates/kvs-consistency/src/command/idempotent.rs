//! Writes with an [idempotency key](IdempotencyKey).
//!
//! The sender wraps such a write in [`KeyCommand::Idempotent`], so that the key travels wherever the command does: to the
//! owner, through a client connection, and into a transaction. Data types know nothing of it.

use std::sync::Arc;

use kvs_core::codec::Bytes;
use kvs_core::entity::idempotency::{self, IdempotentRequest};
use kvs_core::entity::{Rows, Scope};
use kvs_core::env::Env;
use kvs_core::{CallOptions, DbaError, IdempotencyKey, Result};

use crate::events::{KeyState, Recorder};
use crate::protocol::{BuildCommand, KeyCommand, ReplyCommand};
use crate::registry::{Command, Failure};
use crate::reply::Answer;

#[doc(hidden)]
impl Command {
    /// Makes a write idempotent under `key`. A command that takes no key, such as a query, stays as it is.
    pub(crate) fn with_key(self, key: &IdempotencyKey) -> Result<Self> {
        if !self.takes_key() {
            return Ok(self);
        }
        let command = Bytes(self.to_bytes()?);
        Ok(Self::Key(KeyCommand::Idempotent { request: key.request(&command.0), command }))
    }

    /// Reverses [`with_key`](Self::with_key).
    pub(crate) fn split_key(self) -> Result<(Self, Option<IdempotentRequest>), Failure> {
        if !matches!(self.untyped(), Self::Key(KeyCommand::Idempotent { .. })) {
            return Ok((self, None));
        }
        let (Self::Key(KeyCommand::Idempotent { request, command }), claim) = self.split_claim()
        else {
            return Err(Failure::invalid_command("it has no idempotency key"));
        };
        // The claim is outside of the key's digest, so that a retry may have another one.
        let (command, _) = Self::from_bytes(&command.0)?.split_claim();
        if !command.takes_key() {
            return Err(Failure::invalid_command("it can't have an idempotency key"));
        }
        command.check_operation()?;
        Ok((command.with_claim(claim), Some(request)))
    }

    /// Returns the write as a client batches it: with its own idempotency key, or else with a new one.
    pub fn for_batch(&self, new_key: impl FnOnce() -> Option<IdempotencyKey>) -> Option<Self> {
        if !self.is_for_many() {
            return self.has_key().then(|| self.clone());
        }
        let (command, claim) = self.clone().split_claim();
        Some(command.with_key(&new_key()?).ok()?.with_claim(claim))
    }

    /// Returns whether the command is a write with an idempotency key.
    pub fn has_key(&self) -> bool {
        matches!(self.untyped(), Self::Key(KeyCommand::Idempotent { .. }))
    }

    /// Returns whether the command is safe to retry without a command id: it is a query, or has an idempotency key.
    pub(crate) fn is_idempotent(&self) -> bool {
        self.is_query()
            || self.has_key()
            || matches!(
                self.untyped(),
                Self::Build(BuildCommand::Add { .. } | BuildCommand::Fence { .. })
                    | Self::Replies(ReplyCommand::Add { .. } | ReplyCommand::MarkCopied { .. })
            )
    }

    /// Returns whether the command is a write that is complete in itself, unlike a step of an upload or a restore.
    fn takes_key(&self) -> bool {
        match self {
            Self::Key(KeyCommand::Expire { .. } | KeyCommand::Overwrite { .. }) => true,
            _ => !self.is_query() && self.data_type().is_some_and(|it| it.layout.is_some()),
        }
    }

    /// Runs the command in a `scope` that is empty or [marked](Scope::mark). A [refusal](Failure::is_refusal) discards the
    /// command's writes and becomes the reply.
    ///
    /// With a `request`, the reply to an earlier attempt is returned instead, if there is one. Otherwise the new reply is
    /// added to the writes.
    pub(crate) async fn apply_once(
        self,
        request: Option<IdempotentRequest>,
        scope: &Arc<Scope>,
        name: &[u8],
        env: &Env,
        recorder: Option<&mut Recorder>,
    ) -> Result<Answer, Failure> {
        if let Some(request) = &request {
            match Box::pin(idempotency::find(&Rows::new(scope.clone(), name), request)).await {
                Ok(None) => {}
                Ok(Some(reply)) => return Ok(Answer::from_bytes(reply)),
                Err(error) => return refuse(error.into(), scope),
            }
        }
        let recording = match recorder.and_then(|recorder| Some((recorder, self.event()?))) {
            Some((recorder, event)) => {
                Some((recorder, event, Box::pin(KeyState::read(scope, name, env)).await?))
            }
            None => None,
        };
        let is_final = self.final_refusals();
        let applied = self.apply(scope.clone(), name, &CallOptions::default(), env).await;
        let answer = match applied {
            // Not stored, so that the caller can retry with the right type under the same key.
            Err(failure @ Failure::Dba(DbaError::TypeMismatch { .. })) => {
                return refuse(failure, scope);
            }
            Err(failure) if !is_final(&failure) => return refuse(failure, scope),
            applied => applied.or_else(|failure| refuse(failure, scope))?,
        };
        // Checked before the reply is stored, which is no change to the key.
        let after = match recording.is_some() && scope.has_new_writes() {
            true => Some(Box::pin(KeyState::read(scope, name, env)).await?),
            false => None,
        };
        if let Some(request) = &request {
            match idempotency::writes(request, &answer.bytes(), env.clock.now_ms()) {
                Ok(writes) => scope.add(writes),
                Err(error) => return refuse(error.into(), scope),
            }
        }
        if let Some(((recorder, event, before), after)) = recording.zip(after) {
            recorder.add_write(name, event, before, after);
        }
        Ok(answer)
    }
}

/// Turns a refusal into a reply and discards the writes. Any other failure stays an error.
fn refuse(failure: Failure, scope: &Scope) -> Result<Answer, Failure> {
    if !failure.is_refusal() {
        return Err(failure);
    }
    scope.undo();
    Ok(failure.into())
}
