//! A port without sockets, for the simulation.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use kvs::Kvs;
use kvs::env::{Background, Env};
use kvs_frontend::port::RedisStrings;
use kvs_frontend::status::Member;
use tokio::io::DuplexStream;

use super::serve::serve;
use super::{outage, undelivered};
use crate::batch;
use crate::call::Server;
use crate::commands::database_0::run_moves;

/// A server whose connections are in-memory streams. It is deterministic if its store and [`Env`] are.
///
/// Unstable: this exists for the simulation.
#[doc(hidden)]
pub struct InMemoryPort {
    server: Arc<Server>,
    _tasks: Vec<Background>,
}

impl InMemoryPort {
    /// Starts a server without users, which exchanges batches and messages with the servers of other nodes.
    pub fn start(kvs: Kvs, env: Env) -> Self {
        let node = Arc::new(Member::without_schedule(kvs.clone()));
        let mut server = Server::new(kvs, RedisStrings::Entity, node, None, env);
        server.scripts.run_in_lockstep();
        let server = Arc::new(server);
        let settings = server.follow_settings();
        batch::serve_peers(&server);
        super::pipeline::serve_peers(&server);
        server.messaging.pubsub.serve_peers();
        let tasks = [outage::watch(server.clone()), run_moves(server.clone())];
        Self { _tasks: tasks.into_iter().chain(settings).collect(), server }
    }

    /// Serves one connection, and then puts back the items of its undelivered pops. `is_reset` tells whether the client's
    /// host rejected the replies that were sent after the end of the input.
    pub async fn serve(&self, stream: DuplexStream, is_reset: impl FnOnce() -> bool) {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let Some((client, _registration)) = self.server.register(nowhere, nowhere) else { return };
        let (pops, stop) = (Arc::default(), self.server.stop.subscribe());
        let info = client.info.clone();
        let is_broken = tokio::select! {
            biased;
            () = info.killed() => false,
            served = serve(stream, client, None, Arc::clone(&pops), stop) => served.is_err(),
        };
        undelivered::undo(&self.server, &pops, is_broken || is_reset()).await;
    }
}
