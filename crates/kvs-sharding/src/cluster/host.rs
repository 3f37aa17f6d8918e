//! The owner's side: handles messages that other nodes forward.

use std::sync::{Arc, Weak};

use async_trait::async_trait;
use kvs_core::CommandId;
use kvs_core::env::Background;
use kvs_rng::hash::Bucket;
use kvs_rng::identity::NodeId;
use kvs_rng::log::{Owner, Owners, RegionHandler};
use tokio::sync::broadcast;
use tokio::time::Instant;

use super::limits::InboundBudget;
use super::wire::{Refused, Request, Response};
use crate::config::{Config, DEADLINE_MAX};
use crate::dispatcher::{Dispatcher, Shards, check_id, decode_message, encode_reply};
use crate::error::Cause;
use crate::handler::{Call, Handler};

/// The handler of a region's forwarded calls.
pub(super) struct Host<H: Handler> {
    dispatcher: Arc<Dispatcher<H>>,
    owners: Weak<dyn Owners>,
    budget: Arc<InboundBudget>,
    config: Config,
    _listener: Background,
}

impl<H: Handler> Host<H> {
    pub(super) fn new(
        dispatcher: Arc<Dispatcher<H>>,
        owners: Weak<dyn Owners>,
        lost: broadcast::Receiver<Bucket>,
        budget: Arc<InboundBudget>,
        config: Config,
    ) -> Self {
        let listener = Background::run(hand_over(dispatcher.clone(), lost));
        Self { dispatcher, owners, budget, config, _listener: listener }
    }

    async fn deliver(&self, request: Request<'_>) -> Result<Vec<u8>, Cause> {
        let Request { header, message } = request;
        check_id(&header.entity)?;
        let _permit = self.budget.try_acquire(message.len())?;
        if let Some(owners) = self.owners.upgrade()
            && owners.owner(&header.entity) != Owner::Here
        {
            // The sender believes that this node is the owner, and may be right.
            owners.ask(&header.entity).await;
        }
        let deadline = Instant::now() + header.remaining().min(DEADLINE_MAX);
        let command = header.command.map(CommandId::from_bytes);
        let call = Call { entity: header.entity.into(), command, deadline, fails_if_fenced: false };
        let reply = self.dispatcher.deliver(call, decode_message(message)?).await?;
        encode_reply(&reply, &self.config)
    }

    /// Returns the node to redirect a refused message to.
    fn owner(&self, entity: &[u8], cause: &Cause) -> Option<NodeId> {
        if !matches!(cause, Cause::NotApplied { .. } | Cause::Fenced) {
            return None;
        }
        match self.owners.upgrade()?.owner(entity) {
            Owner::At(node) => Some(node),
            Owner::Here | Owner::Nobody { .. } => None,
        }
    }
}

#[async_trait]
impl<H: Handler> RegionHandler for Host<H> {
    /// Always responds, even to a malformed request.
    async fn call(&self, _from: NodeId, body: Vec<u8>) -> Vec<u8> {
        let request = match Request::from_bytes(&body) {
            Ok(request) => request,
            Err(detail) => {
                let cause = Cause::UnknownMessage { detail };
                return Response::Refused(Refused { cause, owner: None }).to_bytes();
            }
        };
        let entity = request.header.entity.clone();
        let response = match self.deliver(request).await {
            Ok(reply) => Response::Reply(reply),
            Err(cause) => {
                let owner = self.owner(&entity, &cause);
                Response::Refused(Refused { cause, owner })
            }
        };
        response.to_bytes()
    }
}

/// Hands over each bucket that this node loses.
async fn hand_over<H: Handler>(
    dispatcher: Arc<Dispatcher<H>>,
    mut lost: broadcast::Receiver<Bucket>,
) {
    loop {
        match lost.recv().await {
            Ok(bucket) => dispatcher.hand_over(bucket.0),
            // Some events were dropped, so check every entity.
            Err(broadcast::error::RecvError::Lagged(_)) => dispatcher.hand_over_lost(),
            Err(broadcast::error::RecvError::Closed) => return,
        }
    }
}

/// Uses the ring's buckets as shards.
pub(super) struct BucketShards(pub(super) Weak<dyn Owners>);

impl Shards for BucketShards {
    fn of(&self, entity: &[u8]) -> u32 {
        let bucket = self.0.upgrade().and_then(|owners| owners.bucket_of(entity));
        // Without a layout there is no owner, so the message won't run anyway.
        bucket.map_or(0, |bucket| bucket.0)
    }

    fn check(&self, entity: &[u8]) -> Result<(), Cause> {
        let reason = match self.0.upgrade().map(|owners| owners.owner(entity)) {
            Some(Owner::Here) => return Ok(()),
            Some(Owner::At(node)) => format!("the owner is {node}"),
            Some(Owner::Nobody { reason }) => return Err(Cause::NoMajority { reason }),
            None => "this node is shutting down".to_owned(),
        };
        Err(Cause::NotApplied { reason })
    }
}
