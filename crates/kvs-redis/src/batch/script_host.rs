//! Runs a script as a step of a batch, and its commands in that transaction.

use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use kvs::Database;
use kvs::entities::{Executor, LockSet};
use kvs_frontend::access::users::Denied;
use kvs_frontend::access::users::refusals::{Context, Reason, Refusal};
use tokio::runtime::Handle;
use tokio::task::yield_now;
use tokio::time::Instant;

use super::listing::Transaction;
use crate::call::{Call, Client, Command, Flag, Handler, access, database, show_to_monitors};
use crate::commands::{database_0, events, registry};
use crate::script::{Host, Invocation, Placement, run_command};
use crate::state::ClientInfo;
use crate::wire::{CommandResult, ErrorReply, Protocol, Request, Response};

/// The commands that read the whole key space. They run outside the transaction.
const LISTINGS: [&str; 4] = ["DBSIZE", "KEYS", "RANDOMKEY", "SCAN"];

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
    server.scripts.check_enabled()?;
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
            self.check_rights(command, request).is_ok()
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
        let command = self.check(&request)?;
        self.pull(command, &request)?;
        show_to_monitors(&self.call.server, self.database.get(), &"lua", command, &request);
        match command.handler {
            Handler::Async(handler) if LISTINGS.contains(&command.name) => {
                let listing = handler(self.call(None, protocol), request.clone());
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
            Handler::Async(handler) if !command.has(Flag::NoMulti) => Ok(run_command(
                &self.runtime,
                events::wrap(&self.call.server, command, handler)(
                    self.call(self.transaction(), protocol),
                    request,
                ),
            )),
            Handler::Sync(handler) if !command.has(Flag::NoMulti) => {
                let mut client = self.client(protocol);
                handler(&mut client, &request)?;
                self.database.set(client.database);
                Ok(client.reply.finish())
            }
            _ => Err(not_allowed()),
        }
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

    /// Checks that the script may send `request`, and returns its command.
    fn check(&self, request: &Request) -> Result<&'static Command, ErrorReply> {
        let refuse = |text| Err(ErrorReply::new(text));
        let Some(name) = request.first() else {
            return refuse("ERR Please specify at least one argument for this redis lib call");
        };
        let Some(command) = registry::find(name) else {
            return refuse("ERR Unknown Redis command called from script");
        };
        if !command.accepts_arity(request.len()) {
            return refuse("ERR Wrong number of args calling Redis command from script");
        }
        if command.has(Flag::NoScript) || command.has(Flag::Admin) {
            return Err(not_allowed());
        }
        if self.is_read_only && !command.is_read_only(request) {
            return refuse("ERR Write commands are not allowed from read-only scripts.");
        }
        self.check_rights(command, request).map_err(|it| self.refuse(command, request, &it))?;
        database::check(self.database.get(), command, request)?;
        Ok(command)
    }

    /// Reports a refused request, and returns its error. The script may catch that.
    fn refuse(&self, command: &Command, request: &Request, denied: &Denied) -> ErrorReply {
        let (user, database) = (&self.call.user, self.database.get());
        let reason = Reason::from(denied);
        self.call.server.users.refusals().add(Refusal {
            reason,
            context: Context::Lua,
            object: access::refused_object(reason, user, database, command, request),
            user: user.name().to_owned(),
            from: None,
            client_info: format!("db={database} user={}", user.name()),
        });
        ErrorReply::refused_in_script(denied)
    }

    /// Checks a request against the rights of the user who runs the script.
    fn check_rights(&self, command: &Command, request: &Request) -> Result<(), Denied> {
        access::check(&self.call.user, self.database.get(), command, request)
    }

    /// Returns the transaction's executor for the selected database.
    fn transaction(&self) -> Option<Executor> {
        let (transaction, database) = (self.call.transaction.as_ref()?, self.database.get());
        let is_selected = database == self.call.database;
        Some(if is_selected { transaction.clone() } else { transaction.database(database) })
    }

    fn call(&self, transaction: Option<Executor>, protocol: Protocol) -> Call {
        let (server, user) = (self.call.server.clone(), self.call.user.clone());
        let mut call = Call::new(server, transaction, protocol, self.database.get(), user);
        call.deferred.clone_from(&self.call.deferred);
        call.is_from_script = true;
        call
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

fn not_allowed() -> ErrorReply {
    ErrorReply::new("ERR This Redis command is not allowed from script")
}
