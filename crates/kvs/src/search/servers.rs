//! Full-text indexes over a client connection: the servers run all queries and writes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_client::Servers;
use kvs_core::Value;
use kvs_search::{Answer, Remote, Request, SearchError};

/// The timeout for a server to publish changes.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// Forwards index requests to the servers.
pub(crate) struct ForwardToServers {
    queries: Arc<Servers>,
    changes: Servers,
}

impl ForwardToServers {
    pub(crate) fn new(servers: &Arc<Servers>) -> Self {
        Self { queries: servers.clone(), changes: servers.answering_within(CHANGE_MAX) }
    }
}

/// Asks a server to drop the index `name`. Returns whether it existed.
pub(super) async fn remove(servers: &Servers, name: &str) -> kvs_core::Result<bool> {
    servers.answering_within(CHANGE_MAX).drop_index(name).await
}

#[async_trait]
impl Remote for ForwardToServers {
    async fn carry_out(
        &self,
        name: &str,
        request: &Request,
    ) -> Result<Option<Answer>, SearchError> {
        let is_query = request.is_query();
        let servers = if is_query { &*self.queries } else { &self.changes };
        let answer = servers.search(name, &request.to_bytes()?, is_query).await?;
        Ok(Some(Answer::from_bytes(&answer)?))
    }
}
