//! Entities on servers: all typed handles, over `ENTITY.EXEC`.

use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use kvs_consistency::{Answer, Command, Entities};
use kvs_core::{CallOptions, CommandId, DbaError, Result};

use crate::servers::{Again, Problem};
use crate::{Connection, Servers};

/// The entities of a cluster, for [`Executor::remote`](kvs_consistency::Executor::remote).
///
/// Everything is read at the owner, which is as fresh as any session asks for; sessions are left as they are.
pub struct RemoteEntities(Arc<Servers>);

impl RemoteEntities {
    /// Those of the cluster that these servers are nodes of.
    pub fn new(servers: Arc<Servers>) -> Self {
        Self(servers)
    }
}

#[async_trait]
impl Entities for RemoteEntities {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let (is_query, holds_locks) = match Command::from_bytes(&command)? {
            Command::Lease(lease) => (lease.is_query(), lease.holds_locks()),
            command => (command.is_query(), false),
        };
        let id = OnceLock::new();
        // Once there is a connection: by the servers' time.
        let new_id = || options.command.unwrap_or_else(|| CommandId::new(self.0.env()));
        let id = || (!is_query).then(|| *id.get_or_init(new_id));
        let again = if is_query { Again::Reads } else { Again::AppliedOnce };
        let (command, id) = (&command, &id);
        let ask = |server: Connection| async move {
            let answer = Answer::from_bytes(server.execute(name, command, id()).await?);
            match answer.failure() {
                // After a conflict only the whole transaction can be retried.
                Some(failure) if failure.is_retryable() && !failure.is_conflict() => {
                    Err(Problem::from(DbaError::from(failure)))
                }
                _ => Ok(answer),
            }
        };
        match holds_locks {
            true => self.0.insist_holding_locks(options, again, ask).await,
            false => self.0.insist(options, again, ask).await,
        }
    }
}
