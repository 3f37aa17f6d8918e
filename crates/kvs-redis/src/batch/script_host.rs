//! Runs a script as a step of a batch, and its commands in that transaction.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvs::Database;
use kvs::entities::LockSet;
use tokio::runtime::Handle;
use tokio::task::yield_now;
use tokio::time::Instant;

use super::listing::Transaction;
use crate::call::{Call, Client, Command, Origin, access, show_to_monitors};
use crate::commands::runner::{self, Sender};
use crate::commands::{database_0, registry};
use crate::script::{Host, Invocation, Placement, run_command};
use crate::state::ClientInfo;
use crate::wire::{CommandResult, ErrorReply, Protocol, Request, Response};

/// Runs `EVAL` or one of its forms in the transaction of `call`, and returns its reply. `time` is when the
/// transaction started, and how long it may take.
///
/// # Errors
/// Fails if the script was stopped or [interrupted](Placement::Interrupted). The transaction must then be discarded.
pub(super) async fn run(
    call: Call,
    request: Request,
    locks: &LockSet,
    time: (Instant, Duration),
    placement: &mut Placement,
) -> Result<Response, ErrorReply> {
    let server = call.server.clone();
    let failure = Arc::<OnceLock<ErrorReply>>::default();
    let reply = match Invocation::parse(&server.scripts.cache, &server.kvs, request).await {
        Ok(invocation) => {
            let host = ScriptHost {
                database: Cell::new(call.database),
                call,
                locks: locks.clone(),
                failure: failure.clone(),
                runtime: Handle::current(),
                is_read_only: invocation.is_read_only,
            };
            server.scripts.run(invocation, Box::new(host), time, placement).await
        }
        Err(error) => error.abort().map_or(Ok(Err(error)), Err),
    };
    if let Some(error) = failure.get() {
        return Err(error.clone());
    }
    match reply? {
        // The commit reports the cause.
        Err(error) if locks.has_failed() => Err(error),
        reply => Ok(reply.unwrap_or_else(Response::from)),
    }
}

/// The server, as a running script sees it.
struct ScriptHost {
    /// The context of the command that runs the script.
    call: Call,
    locks: LockSet,
    /// The error of a command that has [aborted](ErrorReply::abort) the transaction.
    failure: Arc<OnceLock<ErrorReply>>,
    /// The script's thread polls the handlers itself, which saves two context switches per command.
    runtime: Handle,
    is_read_only: bool,
    database: Cell<Database>,
}

impl Host for ScriptHost {
    fn execute(&self, request: Request, protocol: Protocol) -> Response {
        let _context = self.runtime.enter();
        let reply = self.dispatch(request, protocol).unwrap_or_else(Response::from);
        if let Some(error) = reply.error().and_then(ErrorReply::abort) {
            self.failure.get_or_init(|| error);
        }
        reply
    }

    fn has_failed(&self) -> bool {
        self.failure.get().is_some() || self.locks.has_failed()
    }

    fn has_command(&self, name: &[u8]) -> bool {
        registry::find(name).is_some()
    }

    fn may_send(&self, request: &Request) -> bool {
        request.first().and_then(|name| registry::find(name)).is_some_and(|command| {
            access::check(&self.call.user, self.database.get(), command, request).is_ok()
                && (!self.is_read_only || command.is_read_only(request))
        })
    }

    fn client_protocol(&self) -> Protocol {
        self.call.reply.protocol
    }

    fn random_seed(&self) -> u64 {
        self.call.server.env.random.next_u64()
    }
}

impl ScriptHost {
    fn dispatch(&self, request: Request, protocol: Protocol) -> Result<Response, ErrorReply> {
        if request.is_empty() {
            let text = "ERR Please specify at least one argument for this redis lib call";
            return Err(ErrorReply::new(text));
        }
        let mut call = self.call.nested(Origin::Script, self.database.get(), protocol);
        let sender = Sender { is_read_only: self.is_read_only, ..Sender::of(&call) };
        let command = sender.admit(&request)?;
        self.pull(command, &request)?;
        show_to_monitors(&call.server, call.database, &"lua", command, &request);
        if command.needs_connection() {
            let mut client = self.client(protocol);
            let reply = runner::run_on_connection(command, &mut client, request);
            self.database.set(client.database);
            return Ok(run_command(&self.runtime, reply));
        }
        if !command.lists_keys() {
            return Ok(run_command(&self.runtime, runner::run(command, call, request)));
        }
        // A listing runs outside the transaction, and then gets the transaction's writes.
        call.transaction = None;
        let listing = runner::run(command, call, request.clone());
        // Yielding interrupts an inline script, which would otherwise read all keys without releasing its thread.
        let listing = Box::pin(async move {
            yield_now().await;
            listing.await
        });
        let reply = run_command(&self.runtime, listing);
        let transaction =
            Transaction { host: self, locks: &self.locks, database: self.database.get() };
        Ok(transaction.with_own_writes(&request, reply))
    }

    /// While the keys of database 0 are moving, moves those of `request` that the script hasn't declared.
    fn pull(&self, command: &Command, request: &Request) -> CommandResult {
        let (server, database) = (&self.call.server, self.database.get());
        if !database_0::is_moving_to(server, database) {
            return Ok(());
        }
        server.known_settings()?;
        if database_0::needs_all_keys(command, request) {
            return Err(database_0::still_moving());
        }
        let keys = command.keys(request).filter(|key| !self.locks.contains(&database.qualify(key)));
        let pulling = database_0::pull(server.clone(), database, keys.cloned().collect());
        // Yielding first interrupts an inline script, which would otherwise cancel the move.
        let pulling = Box::pin(async move {
            yield_now().await;
            pulling.await.map_or_else(Response::from, |()| Response::default())
        });
        run_command(&self.runtime, pulling).error().cloned().map_or(Ok(()), Err)
    }

    /// Creates the connection state for a command such as `PING` or `TIME`.
    fn client(&self, protocol: Protocol) -> Client {
        let nowhere = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let info = Arc::new(ClientInfo::new(0, nowhere, nowhere, Duration::ZERO));
        let mut client = Client::new(self.call.server.clone(), info);
        client.log_in(self.call.user.clone());
        client.select(self.database.get());
        client.set_protocol(protocol);
        client
    }
}
