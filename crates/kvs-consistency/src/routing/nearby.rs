//! Sends a query that needn't be linearizable to a replica in this node's zone.
//!
//! A request is a [`Value`] with the entity's name, the session's position in its bucket if it has one, and the encoded query.
//! The reply is that of a [session's command](super::session), or empty if the replica can't serve the query.

use async_trait::async_trait;
use kvs_core::codec::Bytes;
use kvs_core::session::Reached;
use kvs_core::{CallOptions, Consistency, Session, Value};

use super::node::NodeEntities;
use super::session;
use crate::registry::Command;
use crate::reply::Answer;

type Request = (Bytes, Option<Bytes>, Bytes);

/// Reaches the replicas in this node's zone.
#[async_trait]
pub trait NearbyReplicas: Send + Sync + 'static {
    /// Returns the reply of [`NodeEntities::serve_nearby`] on a replica of the entity `name`, or `None` if this node is a
    /// replica itself or its zone has none.
    async fn call(&self, name: &[u8], request: Vec<u8>) -> Option<Vec<u8>>;
}

impl NodeEntities {
    /// Returns `None` if the query must go to the owner.
    pub(super) async fn query_nearby(
        &self,
        name: &[u8],
        query: &Command,
        options: &CallOptions,
    ) -> Option<Answer> {
        let (replicas, bucket) = (self.nearby.as_ref()?, self.store.cluster().part_of(name)?);
        let position =
            match (options.consistency, options.session.as_ref().map(|it| it.reached(bucket))) {
                (Consistency::Eventual, _) | (Consistency::Session, Some(Reached::Nothing)) => None,
                (Consistency::Session, Some(Reached::Position(position))) => Some(Bytes(position)),
                _ => return None,
            };
        let request: Request = (Bytes(name.to_vec()), position, Bytes(query.to_bytes().ok()?));
        let reply =
            replicas.call(name, request.to_bytes().ok()?).await.filter(|it| !it.is_empty())?;
        session::answer(reply, options.session.as_ref()).ok()
    }

    /// Answers the request of another node's [`NearbyReplicas`] from the local replica.
    #[doc(hidden)]
    pub async fn serve_nearby(&self, request: &[u8]) -> Option<Vec<u8>> {
        let (Bytes(name), position, Bytes(query)) = Request::from_bytes(request).ok()?;
        let query = Command::from_bytes(&query).ok().filter(|query| query.check().is_ok())?;
        let session = Session::new();
        if let Some(Bytes(position)) = position {
            session.advance(self.store.cluster().part_of(&name)?, &position);
        }
        let options = CallOptions::default().session(session.clone());
        Some(session::reply(self.query(&name, &query, &options).await.ok()??, Some(&session)))
    }
}
