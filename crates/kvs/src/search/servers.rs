//! Full-text indexes over a client connection: the servers run all queries and writes.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_client::Servers;
use kvs_consistency::Executor;
use kvs_core::env::Env;
use kvs_core::{Copies, Database, Value};
use kvs_search::{Answer, Indexes, Remote, Request, SearchError};

use super::all_indexes::AllIndexes;

/// The timeout for a server to publish changes.
const CHANGE_MAX: Duration = Duration::from_secs(60);

/// Forwards the index requests of one database to the servers.
struct ForwardToServers {
    database: Database,
    queries: Arc<Servers>,
    changes: Arc<Servers>,
}

/// Returns the indexes of a client connection.
pub(crate) fn indexes(servers: &Arc<Servers>, entities: &Executor, env: Env) -> AllIndexes {
    let changes = Arc::new(servers.answering_within(CHANGE_MAX));
    AllIndexes::new(Indexes::new(Copies::in_memory(), env), entities, |database| {
        let (queries, changes) = (servers.clone(), changes.clone());
        Some(Arc::new(ForwardToServers { database, queries, changes }))
    })
}

/// Asks a server to drop the index `name`. Returns whether it existed.
pub(super) async fn remove(
    servers: &Servers,
    database: Database,
    name: &str,
) -> kvs_core::Result<bool> {
    servers.answering_within(CHANGE_MAX).drop_index_in(database, name).await
}

#[async_trait]
impl Remote for ForwardToServers {
    async fn carry_out(
        &self,
        name: &str,
        request: &Request,
    ) -> Result<Option<Answer>, SearchError> {
        let is_query = request.is_query();
        let servers = if is_query { &self.queries } else { &self.changes };
        let answer = servers.search_in(self.database, name, &request.to_bytes()?, is_query).await?;
        Ok(Some(Answer::from_bytes(&answer)?))
    }
}
