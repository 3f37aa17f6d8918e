//! The commands of a transaction, executed by whoever owns their keys.
//!
//! A client may be connected to any node. So that its transaction costs no round trip for each command, it travels
//! whole, through a region of the cluster that all servers of this protocol take part in.
//!
//! An application that is a node owns keys, and has no such server. A transaction on its keys runs here, and costs those
//! round trips.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs::cluster::sharding::{Call as Sent, Cause, Region, SendError, stateless};
use kvs::entities::{Bytes, Command, Entities as _, Failure, Unchanged, Watched};
use kvs::limits::VALUE_BYTES_MAX;
use kvs::{CallOptions, Consistency, DbaError, Outcome, Raw};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::client::Call;
use super::commands::{ErrorReply, Handler, find, finish_reply};
use super::reply::{Protocol, Reply};
use super::request::Request;
use super::server::Server;
use super::store::error_text;

/// The name of the region.
const REGION: &str = "redis";
/// Most bytes of all replies together.
const REPLIES_BYTES_MAX: usize = VALUE_BYTES_MAX;

/// How long a node that executes no scripts isn't sent any. To find out takes a second.
const WITHOUT: Duration = Duration::from_secs(60);
/// The first pause before a transaction is begun anew.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// The longest one.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Where scripts are sent, each to the first of its keys.
pub(crate) struct ExecRouter {
    region: Region<Batch, Raw>,
    /// The nodes that execute none, by id, and until when they aren't sent any.
    without: Mutex<BTreeMap<[u8; 16], Instant>>,
}

/// Commands that are executed in one step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Batch {
    /// Whether replies are written in RESP3.
    pub(crate) is_resp3: bool,
    pub(crate) keys: Vec<Bytes>,
    pub(crate) unchanged: Vec<(Bytes, Watched)>,
    pub(crate) steps: Vec<Step>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Step {
    /// The reply to a command that is done.
    Done(Bytes),
    /// A request.
    Next(Vec<Bytes>),
}

/// Executes a command in a transaction of its own, and gives its reply.
pub(crate) async fn single(call: &Call, request: Request) -> Vec<u8> {
    let keys = request.first().and_then(|name| find(name));
    let keys = keys.into_iter().flat_map(|command| command.keys(&request));
    let script = Batch {
        is_resp3: call.reply.protocol == Protocol::Resp3,
        keys: keys.cloned().map(Bytes).collect(),
        unchanged: Vec::new(),
        steps: vec![Step::Next(request.into_iter().map(Bytes).collect())],
    };
    let mut reply = script.run(&call.server, &call.options()).await;
    if reply.starts_with(ONE) {
        reply.drain(..ONE.len());
    }
    reply
}

/// The head of the replies to one command.
const ONE: &[u8] = b"*1\r\n";

impl Server {
    /// Executes the scripts that other nodes send, and sends them others.
    pub(super) fn start_exec_router(self: &Arc<Self>) {
        let Some(sharding) = self.kvs.sharding() else { return };
        let server = Arc::downgrade(self);
        let execute = stateless(move |sent: Sent, script: Batch| {
            let server = server.upgrade();
            async move {
                let Some(server) = server else {
                    return Raw(b"-UNAVAILABLE not applied: the node is stopping\r\n".to_vec());
                };
                Raw(script.execute(&server, &sent.options()).await)
            }
        });
        match sharding.start(REGION, execute) {
            Ok(region) => {
                drop(self.exec_router.set(ExecRouter { region, without: Mutex::default() }))
            }
            // Another server of this node does it.
            Err(error) => {
                tracing::debug!(%error, "transactions of other nodes are not for this server")
            }
        }
    }
}

impl ExecRouter {
    /// Has the owner of the key `first` execute a script, and gives the reply.
    async fn send(
        &self,
        first: &[u8],
        script: Batch,
        server: &Arc<Server>,
        options: &CallOptions,
    ) -> Vec<u8> {
        let (owner, patience) = (self.region.other_owner(first), self.region.deadline(options));
        if owner.is_some_and(|owner| self.executes_none(owner)) {
            return script.execute_from_here(server, options, patience).await;
        }
        let refused = match self.region.send(first, script.clone()).await {
            Ok(Raw(reply)) => match see(first, &reply, server, options).await {
                Ok(()) => return reply,
                Err(error) => ErrorReply::new(error_text(&error, Outcome::Unknown, true)),
            },
            Err(SendError { cause: Cause::UnknownRegion { .. }, .. }) => {
                if let Some(owner) = owner {
                    self.without().insert(owner, Instant::now() + WITHOUT);
                }
                return script.execute_from_here(server, options, patience).await;
            }
            Err(error) => DbaError::from(error).into(),
        };
        finish_reply(server, &mut Reply::default(), Err(refused))
    }

    fn executes_none(&self, node: [u8; 16]) -> bool {
        self.without().get(&node).is_some_and(|end| *end > Instant::now())
    }

    fn without(&self) -> MutexGuard<'_, BTreeMap<[u8; 16], Instant>> {
        self.without.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Has the session see what a script has read and written at the owner of its keys, as these are in one bucket.
async fn see(
    first: &[u8],
    reply: &[u8],
    server: &Server,
    options: &CallOptions,
) -> Result<(), DbaError> {
    if options.session.is_some() && !reply.starts_with(b"-") {
        let options = options.clone().consistency(Consistency::Linearizable);
        let seen = server.kvs.entities().run(&first.into(), Command::TypeOf, &options).await?;
        let _: Option<String> = seen.take()?;
    }
    Ok(())
}

impl Batch {
    /// Has the commands executed at once, here or by the owner of their keys, and gives the reply.
    pub(crate) async fn run(self, server: &Arc<Server>, options: &CallOptions) -> Vec<u8> {
        let elsewhere = server.exec_router.get().zip(self.keys.iter().min());
        match elsewhere.filter(|(scripts, Bytes(first))| !scripts.region.is_here(first)) {
            None => self.execute(server, options).await,
            Some((scripts, Bytes(first))) => {
                let first = first.clone();
                scripts.send(&first, self, server, options).await
            }
        }
    }

    async fn execute(self, server: &Arc<Server>, options: &CallOptions) -> Vec<u8> {
        let mut reply = self.reply();
        let committed = self.write(server, options, &mut reply).await;
        finish_reply(
            server,
            &mut reply,
            committed.and_then(|committed| committed.map_err(ErrorReply::from)),
        )
    }

    /// Executes the commands from here on keys of another node. Such a transaction can conflict, and is retried for
    /// up to `patience`.
    async fn execute_from_here(
        self,
        server: &Arc<Server>,
        options: &CallOptions,
        patience: Duration,
    ) -> Vec<u8> {
        let (end, mut pause) = (Instant::now() + patience, PAUSE_MIN);
        loop {
            let mut reply = self.reply();
            let committed = self.clone().write(server, options, &mut reply).await;
            if let Ok(Err(error)) = &committed
                && error.outcome() == Outcome::NotApplied
                && error.is_retryable()
                && !matches!(error, DbaError::WritesBlocked { .. })
                && Instant::now() < end
            {
                // It may also be that the owner takes no writes.
                sleep(pause).await;
                pause = (pause * 2).min(PAUSE_MAX);
                continue;
            }
            let answer = committed.and_then(|committed| committed.map_err(ErrorReply::from));
            return finish_reply(server, &mut reply, answer);
        }
    }

    fn reply(&self) -> Reply {
        Reply::new(if self.is_resp3 { Protocol::Resp3 } else { Protocol::Resp2 })
    }

    /// Executes the commands, and writes their replies. Gives what came of it in the end.
    async fn write(
        self,
        server: &Arc<Server>,
        options: &CallOptions,
        reply: &mut Reply,
    ) -> Result<Result<(), DbaError>, ErrorReply> {
        let keys: Vec<_> = self.keys.into_iter().map(|Bytes(key)| key).collect();
        let unchanged = self.unchanged.into_iter();
        let unchanged: Unchanged =
            unchanged.map(|(Bytes(key), watched)| (key.into(), watched)).collect();
        let transaction = if keys.is_empty() && unchanged.is_empty() {
            None
        } else {
            match server.kvs.entities().transaction_if(keys, &unchanged, options).await {
                Err(DbaError::Changed { .. }) => {
                    reply.null_array();
                    return Ok(Ok(()));
                }
                begun => Some(begun.map_err(not_begun)?),
            }
        };
        reply.array(self.steps.len());
        for step in self.steps {
            match step {
                Step::Done(Bytes(answer)) => reply.append(&answer),
                Step::Next(request) => {
                    let request: Vec<_> = request.into_iter().map(|Bytes(word)| word).collect();
                    let command = request.first().and_then(|name| find(name));
                    let Some(Handler::Async(handler)) = command.map(|command| command.handler)
                    else {
                        return Err(ErrorReply::new(
                            "ERR another node has sent an unknown command",
                        ));
                    };
                    let entities = transaction.as_deref().cloned();
                    let call = Call::new(server.clone(), entities, reply.protocol);
                    reply.append(&handler(call, request).await);
                }
            }
            if reply.len() > REPLIES_BYTES_MAX {
                return Err(ErrorReply::new(format!(
                    "ERR the replies are more than {REPLIES_BYTES_MAX} bytes together; nothing was done"
                )));
            }
        }
        Ok(match transaction {
            Some(transaction) => transaction.commit().await,
            None => Ok(()),
        })
    }
}

/// The refusal for a transaction that can't be begun.
fn not_begun(error: DbaError) -> ErrorReply {
    let failure = Failure::from(error);
    if failure.is_unknown_command() {
        return ErrorReply::new(
            "UNAVAILABLE not applied: the owner of the keys has a release without transactions; upgrade all nodes first",
        );
    }
    DbaError::from(failure).into()
}
