//! The sending side: forwards a message to the owner, follows redirects, and retries.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::Random;
use kvs_core::{Outcome, Value};
use kvs_rng::identity::NodeId;
use kvs_rng::log::{Owner, OwnerCallError, Owners};
use tokio::time::Instant;

use super::limits::OutboundLimits;
use super::retries::{PATIENCE, Retries};
use super::wire::{Header, Refused, Request, Response};
use crate::config::Config;
use crate::dispatcher::{Dispatcher, decode_message, encode_message, encode_reply};
use crate::error::Cause;
use crate::handler::{Call, Handler};
use crate::mailbox::deadline_passed;
use crate::region::Route;

/// The owner's deadline is up to this much earlier than the caller's, so that its response arrives in time.
const MARGIN_MAX: Duration = Duration::from_millis(50);

/// Routes the messages of a region to the owners of its entities.
pub(super) struct Router<H: Handler> {
    pub(super) name: Arc<str>,
    pub(super) dispatcher: Arc<Dispatcher<H>>,
    pub(super) owners: Arc<dyn Owners>,
    pub(super) calls: Arc<OutboundLimits>,
    pub(super) random: Arc<dyn Random>,
    pub(super) config: Config,
}

/// The result of one attempt.
enum Attempt<R> {
    Reply(R),
    /// Not applied, because another node owns the entity.
    Redirect {
        owner: Option<NodeId>,
        cause: Cause,
    },
    /// Retryable with backoff until the deadline.
    Retry(Cause),
    /// Retryable for at most [`PATIENCE`].
    RetryBriefly(Cause),
    Failed(Cause),
}

#[async_trait]
impl<H: Handler> Route<H::Message, H::Reply> for Router<H> {
    async fn route(&self, call: Call, message: H::Message) -> Result<H::Reply, Cause> {
        let bytes = encode_message(&message, &self.config)?;
        self.deliver(&call, message, &bytes).await.map_err(|cause| {
            let is_lost = cause.outcome() == Outcome::Unknown && cause.is_retryable();
            if is_lost && self.dispatcher.only_reads(&bytes) {
                let reason = format!("the read got no response: {}", cause.summary());
                Cause::NotApplied { reason }
            } else {
                cause
            }
        })
    }

    fn is_here(&self, entity: &[u8]) -> bool {
        self.owners.owner(entity) == Owner::Here
    }

    fn other_owner(&self, entity: &[u8]) -> Option<[u8; 16]> {
        match self.owners.owner(entity) {
            Owner::At(node) => Some(*node.as_bytes()),
            Owner::Here | Owner::Nobody { .. } => None,
        }
    }

    fn stretch(&self, timeout: Duration) -> Duration {
        self.owners.stretch(timeout)
    }

    fn entities(&self) -> usize {
        self.dispatcher.len()
    }
}

impl<H: Handler> Router<H> {
    /// Retries until there is a reply or a final error. A first attempt on this node uses `message`; all others use
    /// `bytes`.
    async fn deliver(
        &self,
        call: &Call,
        message: H::Message,
        bytes: &[u8],
    ) -> Result<H::Reply, Cause> {
        let started = Instant::now();
        let mut retries = Retries::new(self.random.clone(), call.deadline);
        let (mut message, mut redirect) = (Some(message), None);
        // Once an attempt may have been applied, the outcome stays unknown even if later attempts are refused.
        let mut is_unknown = false;
        // An owner's refusal says more than a retry that expires in its queue.
        let mut refusal = None;
        loop {
            let owner = redirect.take().map_or_else(|| self.owners.owner(&call.entity), Owner::At);
            let (cause, should_retry) = match self
                .attempt(&owner, call, message.take(), bytes)
                .await
            {
                Attempt::Reply(reply) if is_unknown => match self.dispatcher.rejection(&reply) {
                    Some(reason) => (Cause::NotApplied { reason }, false),
                    None => return Ok(reply),
                },
                Attempt::Reply(reply) => return Ok(reply),
                Attempt::Redirect { cause: Cause::Fenced, .. }
                    if call.fails_if_fenced && !is_unknown =>
                {
                    (Cause::Fenced, false)
                }
                Attempt::Redirect { owner, cause } => {
                    redirect = owner;
                    let is_redirected = redirect.is_some();
                    (
                        cause,
                        if is_redirected {
                            retries.redirect().await
                        } else {
                            retries.pause().await
                        },
                    )
                }
                Attempt::Retry(cause) => {
                    let is_safe = cause.outcome() == Outcome::NotApplied
                        || call.command.is_some()
                        || self.dispatcher.is_idempotent(bytes);
                    (cause, is_safe && retries.pause().await)
                }
                Attempt::RetryBriefly(cause) => {
                    (cause, started.elapsed() < PATIENCE && retries.pause().await)
                }
                Attempt::Failed(cause) => (cause, false),
            };
            is_unknown |= cause.outcome() == Outcome::Unknown;
            if !should_retry {
                let earlier = refusal.filter(|(by, _)| *by == owner && cause == deadline_passed());
                return Err(final_cause(earlier.map_or(cause, |(_, it)| it), is_unknown));
            }
            if matches!(cause, Cause::NotApplied { .. }) {
                refusal = Some((owner, cause));
            }
        }
    }

    async fn attempt(
        &self,
        owner: &Owner,
        call: &Call,
        message: Option<H::Message>,
        bytes: &[u8],
    ) -> Attempt<H::Reply> {
        match owner {
            Owner::Here => match self.attempt_here(call, message, bytes).await {
                Ok(reply) => Attempt::Reply(reply),
                Err(cause) => classify(Refused { cause, owner: None }),
            },
            Owner::At(node) => {
                drop(message);
                self.attempt_at(*node, call, bytes).await
            }
            Owner::Nobody { reason } => {
                Attempt::RetryBriefly(Cause::NoMajority { reason: reason.clone() })
            }
        }
    }

    async fn attempt_here(
        &self,
        call: &Call,
        message: Option<H::Message>,
        bytes: &[u8],
    ) -> Result<H::Reply, Cause> {
        let message = message.map_or_else(|| decode_message(bytes), Ok)?;
        let reply = self.dispatcher.deliver(call.clone(), message).await?;
        encode_reply(&reply, &self.config)?;
        Ok(reply)
    }

    async fn attempt_at(&self, node: NodeId, call: &Call, message: &[u8]) -> Attempt<H::Reply> {
        let accepted = self.owners.calls_max();
        let _permit = match self.calls.acquire(&node, accepted, message.len(), call.deadline).await
        {
            Ok(permit) => permit,
            Err(busy) => return Attempt::Failed(busy),
        };
        let remaining = call.remaining();
        let margin = (remaining / 4).min(MARGIN_MAX);
        let header = Header {
            entity: call.entity.to_vec(),
            command: call.command.map(|id| *id.as_bytes()),
            remaining_ms: u64::try_from((remaining - margin).as_millis()).unwrap_or(u64::MAX),
        };
        let body = match (Request { header, message }).to_bytes() {
            Ok(body) => body,
            Err(detail) => return Attempt::Failed(Cause::Encode { detail }),
        };
        let bytes = match self.owners.call(node, &self.name, body, remaining).await {
            Ok(bytes) => bytes,
            Err(error) => return self.classify_call_error(node, call, error),
        };
        match Response::from_bytes(&bytes) {
            Ok(Response::Reply(reply)) => match H::Reply::from_bytes(&reply) {
                Ok(reply) => Attempt::Reply(reply),
                Err(error) => Attempt::Failed(Cause::Reply { detail: error.to_string() }),
            },
            Ok(Response::Refused(refused)) => {
                if matches!(refused.cause, Cause::NotApplied { .. } | Cause::Fenced) {
                    self.owners.learn(&call.entity, refused.owner);
                }
                classify(refused)
            }
            Err(detail) => {
                let reason = format!("invalid response from {node}: {detail}");
                Attempt::Failed(Cause::Unknown { reason })
            }
        }
    }

    /// Classifies a call that got no response.
    fn classify_call_error<R>(
        &self,
        node: NodeId,
        call: &Call,
        error: OwnerCallError,
    ) -> Attempt<R> {
        match error {
            OwnerCallError::NoRegion { .. } => {
                Attempt::RetryBriefly(Cause::UnknownRegion { at: node.to_string() })
            }
            OwnerCallError::Peer(error) => {
                // An owner that only missed the deadline stays in the owner cache.
                if !call.remaining().is_zero() {
                    self.owners.learn(&call.entity, None);
                }
                let reason = error.reason;
                Attempt::Retry(if error.sent {
                    Cause::Unknown {
                        reason: format!("the response from {node} was lost: {reason}"),
                    }
                } else {
                    Cause::NotApplied { reason: format!("{node} is unreachable: {reason}") }
                })
            }
            OwnerCallError::Message { detail, sent: false } => {
                Attempt::Failed(Cause::Encode { detail })
            }
            // After any other error, the message may have run.
            other => Attempt::Failed(Cause::Unknown { reason: other.to_string() }),
        }
    }
}

fn classify<R>(Refused { cause, owner }: Refused) -> Attempt<R> {
    match cause {
        Cause::NotApplied { .. } | Cause::Fenced => Attempt::Redirect { owner, cause },
        Cause::Busy { .. } | Cause::Unknown { .. } | Cause::Deadline => Attempt::Retry(cause),
        Cause::NoMajority { .. } | Cause::UnknownRegion { .. } => Attempt::RetryBriefly(cause),
        other => Attempt::Failed(other),
    }
}

/// Returns the cause to report to the caller.
fn final_cause(last: Cause, is_unknown: bool) -> Cause {
    if is_unknown && last.outcome() == Outcome::NotApplied {
        let last = last.summary();
        let reason = format!("an earlier attempt got no response; the last attempt: {last}");
        return Cause::Unknown { reason };
    }
    last
}
