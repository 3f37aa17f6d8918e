//! What a running script can use of the server.

use std::cell::Cell;

use mlua::{AppDataRef, Error, Lua};

use crate::wire::{Detail, Protocol, Request, Response};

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
    /// The detail of the latest error that had one. Lua keeps only an error's text, so a failing script gets it from here.
    pub(super) detail: Cell<Detail>,
    log_messages: Cell<usize>,
}

impl Context {
    pub(super) fn new(host: Box<dyn Host>) -> Self {
        Self {
            host,
            protocol: Cell::default(),
            detail: Cell::default(),
            log_messages: Cell::default(),
        }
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
