//! Takes a transaction to the HTTP port of the node that [owns](kvs_frontend::port::owners) its keys.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use kvs::cluster::sharding::{Call, Handled, Handler};
use kvs::entities::{Bytes, Executor, IdempotentRequest};
use kvs::env::uncancelled;
use kvs::internal::Split;
use kvs::{CallOptions, Database, DbaError, Kvs};
use kvs_frontend::port::owners::{Owners, reroute, should_reroute};
use serde::{Deserialize, Serialize};

use super::steps::{self, Step};
use super::{canonical, execute, split};
use crate::keyed_request::KeyedRequest;
use crate::response::{ApiError, ApiResult};
use crate::stored_response::StoredResponse;

const REGION: &str = "http/transactions";

/// A request whose rights have been checked. The reply is its response, or `None` if the sender must run it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) database: Database,
    /// The body of the request.
    pub(crate) json: Bytes,
    pub(crate) once: Option<IdempotentRequest>,
}

impl Message {
    fn keyed_request(&self) -> Option<KeyedRequest> {
        let request = self.once.clone()?;
        Some(KeyedRequest::new(request, canonical::encode(&self.json.0).as_deref()))
    }

    /// Runs the message's `steps` with this node as their coordinator. `plan` is their split, if they have one.
    async fn run(
        &self,
        entities: &Executor,
        steps: &[Step],
        plan: Option<&Split>,
        options: &CallOptions,
    ) -> Result<StoredResponse, DbaError> {
        let once = self.keyed_request();
        if let Some(plan) = plan
            && let Some(response) =
                Box::pin(split::run(plan, steps, &self.json.0, once.as_ref(), options)).await?
        {
            return Ok(response);
        }
        let fallback = plan.map(|it| it.fallback_options(options));
        execute::run(entities, steps, once, fallback.as_ref().unwrap_or(options)).await
    }
}

/// A port's membership in the region. The node runs forwarded transactions until this is dropped.
pub(crate) struct Forwarding {
    owners: Owners<Message, Option<StoredResponse>>,
    _entities: Arc<Executor>,
}

impl Forwarding {
    /// Joins the region. Returns `None` for an embedded store, and if another port of this node has joined.
    pub(crate) fn start(kvs: &Kvs) -> Option<Self> {
        let entities = Arc::new(kvs.entities().clone());
        let region = kvs.sharding()?.start(REGION, Receiver(Arc::downgrade(&entities))).ok()?;
        split::serve_peers(&entities);
        Some(Self { owners: Owners::new(region), _entities: entities })
    }
}

/// Runs `steps`, which `message` has as JSON, at the owner of their keys if possible.
pub(crate) async fn run(
    forwarding: Option<&Forwarding>,
    entities: &Executor,
    steps: &[Step],
    message: Message,
) -> ApiResult<StoredResponse> {
    let (options, plan) = (CallOptions::default(), split::plan(entities, steps));
    let run_here = || message.run(entities, steps, plan.as_ref(), &options);
    if let Some((Forwarding { owners, .. }, first)) = forwarding.zip(steps.first()) {
        let key =
            message.database.qualify(plan.as_ref().map_or(first.key().as_bytes(), Split::home_key));
        if owners.region.is_here(&key) {
            match run_here().await {
                Err(error) if should_reroute(&error) => {}
                response => return Ok(response?),
            }
        }
        // The region finds the current owner, and retries until its deadline.
        let reply =
            owners.forward(&key, message.clone(), &options).await.map_err(DbaError::from)?;
        if let Some(response) = reply.flatten() {
            return Ok(response);
        }
    }
    Ok(run_here().await?)
}

/// Runs the transactions that other nodes forward. The node owns it, so a strong reference would keep the store open forever.
struct Receiver(Weak<Executor>);

#[async_trait]
impl Handler for Receiver {
    type Message = Message;
    type Reply = Option<StoredResponse>;
    type State = ();

    async fn activate(&self, _key: &[u8]) {}

    /// The locks order the transactions, so the next one needn't wait for this one's commit.
    async fn handle(&self, (): &mut (), message: Message, call: &Call) -> Handled<Self::Reply> {
        // The port may have stopped.
        let (Some(entities), Ok(steps)) = (self.0.upgrade(), steps::parse(&message.json.0)) else {
            return Handled::Now(None);
        };
        let (entities, options) = (entities.database(message.database), call.options());
        Handled::Later(Box::pin(uncancelled(async move {
            let plan = split::plan(&entities, &steps);
            match message.run(&entities, &steps, plan.as_ref(), &options).await {
                Ok(response) => Ok(Some(response)),
                Err(error) if should_reroute(&error) => Err(reroute(error)),
                Err(error) => Ok(Some(ApiError::from(error).into())),
            }
        })))
    }

    fn keep(&self) -> Duration {
        Duration::ZERO
    }
}

#[cfg(test)]
mod tests {
    use kvs::Value as _;

    use super::*;

    #[test]
    fn the_encoding_of_a_message_and_its_reply_is_stable() {
        let json = || Bytes(b"{}".to_vec());
        let message = Message { database: Database::new(3).unwrap(), json: json(), once: None };
        assert_eq!(message.to_bytes().unwrap(), [1, 1, 3, 2, b'{', b'}', 0]);
        let reply = Some(StoredResponse { status: 200, body: json(), request_digest: None });
        assert_eq!(reply.to_bytes().unwrap(), [1, 1, 1, 200, 1, 2, b'{', b'}', 0]);
    }
}
