//! What a running script can use of the server.

use std::cell::{Cell, OnceCell, RefCell};

use mlua::{AppDataRef, Error, Lua};

use crate::wire::{Detail, ErrorReply, Protocol, Request, Response, is};

/// The maximum number of messages that one run of a script logs.
const LOG_MESSAGES_MAX: usize = 100;

/// Runs the commands of one script in its transaction. It is called on the script's thread.
pub(crate) trait Host: Send {
    /// Runs a command, and returns its reply encoded in `protocol`.
    fn execute(&self, request: Request, protocol: Protocol) -> Response;

    /// Returns whether the transaction has failed, so that the script must stop.
    fn has_failed(&self) -> bool;

    fn has_command(&self, name: &[u8]) -> bool;

    /// Returns whether the user may send `request`, and whether it only reads if the script is read-only.
    fn may_send(&self, request: &Request) -> bool;

    /// Returns the protocol of the script's own reply.
    fn client_protocol(&self) -> Protocol;

    fn random_seed(&self) -> u64;
}

/// The state of one run of a script.
pub(super) struct Context {
    pub(super) host: Box<dyn Host>,
    /// The protocol of the replies to the script's commands.
    pub(super) protocol: Cell<Protocol>,
    /// The latest refusal of a command. Lua keeps only its text.
    refusal: RefCell<Option<ErrorReply>>,
    log_messages: Cell<usize>,
    /// The first reply to `TIME`.
    time: OnceCell<Response>,
}

impl Context {
    pub(super) fn new(host: Box<dyn Host>) -> Self {
        Self {
            host,
            protocol: Cell::default(),
            refusal: RefCell::default(),
            log_messages: Cell::default(),
            time: OnceCell::new(),
        }
    }

    /// Runs a command. As in Redis, `TIME` stands still during a script.
    pub(super) fn execute(&self, request: Request) -> Response {
        let is_time = matches!(request.as_slice(), [name] if is(name, "TIME"));
        let reply = self.host.execute(request, self.protocol.get());
        if is_time { self.time.get_or_init(|| reply).clone() } else { reply }
    }

    /// Remembers that a command was refused, in case the script passes that error on.
    pub(super) fn note_error(&self, error: &ErrorReply) {
        if matches!(error.detail(), Detail::Refused(_) | Detail::RefusedInScript(_)) {
            self.refusal.replace(Some(error.clone()));
        }
    }

    /// Returns the script's error `text`, with the detail of the refusal that it passes on.
    pub(super) fn error(&self, text: String) -> ErrorReply {
        ErrorReply::from_script(text, self.refusal.take())
    }

    /// Returns the context of the script that `lua` is running.
    pub(super) fn of(lua: &Lua) -> mlua::Result<AppDataRef<'_, Self>> {
        lua.app_data_ref().ok_or_else(|| Error::runtime("no script is running"))
    }

    /// Counts a log message, and returns whether it is within the limit.
    pub(super) fn may_log(&self) -> bool {
        self.log_messages.update(|count| count + 1);
        self.log_messages.get() <= LOG_MESSAGES_MAX
    }
}
