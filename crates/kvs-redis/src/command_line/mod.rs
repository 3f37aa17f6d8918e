//! Implements [`CommandLine`], for the console.
//!
//! Each command gets an in-memory [connection](super::connection). So it passes the same permission checks and admission
//! control as on the Redis port, and appears in the same slow log, monitors and metrics.

mod format;
mod idempotent;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use kvs::Database;
use kvs_frontend::access::AUDIT_WRITES_TARGET;
use kvs_frontend::access::users::User;
use kvs_frontend::port::command_line::{
    CommandLine, CommandLineError, CommandOutput, CommandUsage, Effect,
};
use tokio::io::{self, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream};
use tokio::time::timeout;

use super::commands::registry;
use crate::call::{Audit, Command, Flag, Server};
use crate::connection;
use crate::wire::{Decoder, Detail, Item, Reply, Request, inline, is, only_element, shown};

/// The number of bytes of a reply that are shown.
const REPLY_BYTES_MAX: usize = 256 << 10;
/// How long a command may run.
const RUN_MAX: Duration = Duration::from_secs(60);
/// The buffer size of the in-memory connection.
const PIPE_BYTES: usize = 64 << 10;

/// The subcommands of `CLIENT` that only affect the rest of their connection.
const CLIENT_SETTINGS: &[&str] =
    &["NO-EVICT", "NO-TOUCH", "REPLY", "SETINFO", "SETNAME", "TRACKING"];

/// The command line of a server.
pub(crate) struct Console(pub(crate) Arc<Server>);

impl CommandLine for Console {
    fn commands(&self) -> Vec<CommandUsage> {
        let usage =
            |it: &Command| CommandUsage { name: it.name, syntax: it.syntax, summary: it.summary };
        registry::all().iter().map(usage).collect()
    }

    fn effect(&self, user: &User, database: Database, line: &str) -> Effect {
        idempotent::effect(&self.0, user, database, line)
    }

    fn run<'a>(
        &'a self,
        user: Arc<User>,
        from: SocketAddr,
        database: Database,
        line: &'a str,
        idempotency_key: Option<&'a [u8]>,
    ) -> BoxFuture<'a, Result<CommandOutput, CommandLineError>> {
        run(&self.0, user, from, database, line, idempotency_key).boxed()
    }
}

async fn run(
    server: &Arc<Server>,
    user: Arc<User>,
    from: SocketAddr,
    database: Database,
    line: &str,
    idempotency_key: Option<&[u8]>,
) -> Result<CommandOutput, CommandLineError> {
    let request = inline::words(line.as_bytes()).ok_or(CommandLineError::Quotes)?;
    let command = registry::find(request.first().ok_or(CommandLineError::Empty)?);
    if let Some(command) = command {
        check(command, &request)?;
        audit(&user, from, command, &request);
    }
    let selected = Some(database).filter(|it| user.resolve(*it) != user.home());
    let no_port = SocketAddr::from(([0, 0, 0, 0], 0));
    let (mut client, _registration) =
        server.register(from, no_port).ok_or(CommandLineError::TooManyClients)?;
    // The console's other views use the real numbers of the databases.
    client.database_0 = None;
    client.log_in(user);
    let info = client.info.clone();
    info.activity().name = "console".to_owned();

    let (ours, theirs) = io::duplex(PIPE_BYTES);
    let served = connection::serve(theirs, client, None, Arc::default(), server.stop.subscribe());
    // Each side ends when the other has closed the pipe. Sending a truncated reply fails, which is expected.
    let both = async { tokio::join!(exchange(ours, selected, request, idempotency_key), served).0 };
    match timeout(RUN_MAX, both).await {
        Ok(Ok(mut reply)) if !reply.is_empty() => {
            if idempotency_key.is_some() {
                if info.activity().last_error == Detail::KeyReused {
                    return Err(CommandLineError::KeyReused);
                }
                reply = only_element(reply);
            }
            let has = |flag| command.is_some_and(|it| it.has(flag));
            Ok(format::output(&reply, has(Flag::ReturnsText), has(Flag::RunsScript)))
        }
        _ => Err(CommandLineError::NoReply),
    }
}

/// Rejects a request that makes no sense as the only one of a connection.
fn check(command: &Command, request: &Request) -> Result<(), CommandLineError> {
    let name = command.name;
    if command.has(Flag::ConnectionState) {
        return Err(CommandLineError::NeedsConnection(name.to_owned()));
    }
    if let Some(subcommand) = request.get(1).filter(|_| name == "CLIENT")
        && let Some(setting) = CLIENT_SETTINGS.iter().find(|it| is(subcommand, it))
    {
        return Err(CommandLineError::NeedsConnection(format!("CLIENT {setting}")));
    }
    let blocks = command.has_for(Flag::Blocking, request);
    if blocks { Err(CommandLineError::Blocking(name)) } else { Ok(()) }
}

/// Logs a request that may change something, like the other writes over HTTP. It logs only the command and its first
/// key, because other arguments may be passwords or values.
fn audit(user: &User, from: SocketAddr, command: &Command, request: &Request) {
    let may_change = !command.is_read_only(request) || command.has(Flag::RunsScript);
    // The connection logs administrative commands.
    if may_change && command.audit_of(request) == Audit::Never {
        let key = command.keys(request).next().map(|key| shown(key));
        tracing::debug!(target: AUDIT_WRITES_TARGET, user = user.name(), %from, command = command.name, key, "audited request");
    }
}

/// Selects `database`, if any, sends `request`, and returns the start of the reply. With an idempotency key, the request
/// goes into a transaction. If an earlier step fails, it returns that error instead.
async fn exchange(
    stream: DuplexStream,
    database: Option<Database>,
    request: Request,
    idempotency_key: Option<&[u8]>,
) -> io::Result<Vec<u8>> {
    let encode = |request: Request| {
        let mut encoded = Reply::for_requests();
        encoded.strings(request);
        encoded.take()
    };
    let (mut stream, mut reply) = (BufReader::new(stream), Vec::new());
    let mut steps =
        Vec::from_iter(database.map(|it| vec![b"SELECT".to_vec(), it.to_string().into()]));
    let request = match idempotency_key {
        Some(key) => {
            steps.extend([vec![b"MULTI".to_vec()], request]);
            vec![b"EXEC".to_vec(), b"ID".to_vec(), key.to_vec()]
        }
        None => request,
    };
    for step in steps {
        // If the server rejects a request before it has read all of it, the reply says why.
        let _ = stream.write_all(&encode(step)).await;
        stream.read_until(b'\n', &mut reply).await?;
        if !matches!(Decoder(&reply).next(), Some(Item::Status(_))) {
            return Ok(reply);
        }
        reply.clear();
    }
    let _ = stream.write_all(&encode(request)).await;
    stream.shutdown().await?;
    stream.take(REPLY_BYTES_MAX as u64).read_to_end(&mut reply).await?;
    Ok(reply)
}
