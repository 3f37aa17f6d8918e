//! A command that can overlap with the commits of earlier ones, or travel to its owner together with them.

use std::borrow::Cow;

use kvs::{CommandId, Outcome};

use crate::call::{Call, Client, Command, Flag, ReplyFuture, database};
use crate::commands::{PopRequest, runner};
use crate::connection::admission::Cost;
use crate::connection::undelivered::skipped;
use crate::wire::{Request, Response};

/// A command whose handler has not started, or may have to start again.
pub(in crate::connection) struct Job {
    pub(super) command: &'static Command,
    pub(super) call: Call,
    pub(super) request: Request,
    pub(super) cost: Cost,
    /// Whether the ring has other members.
    pub(super) has_peers: bool,
    /// Whether an attempt was lost. The next one waits for all earlier commands, runs individually, and is final.
    pub(super) is_retry: bool,
}

impl Job {
    /// Returns whether `request` uses only entities in one bucket, and nothing that belongs to its connection.
    pub(in crate::connection) fn fits(
        client: &Client,
        command: &Command,
        request: &Request,
    ) -> bool {
        let mut keys = command.keys(request);
        client.server.peers.pipelines.get().is_some()
            && client.transaction.is_none()
            && client.session.is_none()
            && !command.needs_connection()
            && database::fits_transaction(command)
            && !command.has(Flag::OnlyDatabase0)
            && !command.has(Flag::NotPipelined)
            && keys.next().is_some()
            && (keys.next().is_none() || !database::of(client, Some(command)).is_zero())
    }

    /// Creates the job for a request that [fits](Self::fits).
    pub(in crate::connection) fn new(
        (command, call, request): (&'static Command, Call, Request),
        cost: Cost,
        has_peers: bool,
    ) -> Box<Self> {
        Box::new(Self { command, call, request, cost, has_peers, is_retry: false })
    }

    /// Returns the stored name of a key, which determines the owner.
    pub(super) fn name(&self) -> Cow<'_, [u8]> {
        let key = self.command.keys(&self.request).next().map_or(&[][..], Vec::as_slice);
        match self.call.database {
            database if database.is_zero() => Cow::Borrowed(key),
            database => Cow::Owned(database.qualify(key)),
        }
    }

    /// Returns the reply of a pop that must not start, because its client [has left](crate::connection::undelivered).
    pub(super) fn skipped(&self) -> Option<Response> {
        let has_left = self.call.blocking.as_ref().is_some_and(|it| it.has_left());
        (has_left && !self.call.is_repeated && PopRequest::is_pop(self.command)).then(skipped)
    }

    /// Gives a pop the id with which it can be repeated after an unknown outcome.
    pub(super) fn identify(&mut self) {
        let (command, request) = (self.command, &self.request);
        let is_atomic_pop = || command.pops(request) && command.keys(request).nth(1).is_some();
        if self.call.pop_id.is_none()
            && (PopRequest::can_undo(command) || is_atomic_pop())
            && self.has_peers
        {
            self.call.pop_id = Some(CommandId::new(&self.call.server.env));
        }
    }

    pub(super) fn may_write(&self) -> bool {
        self.command.may_write(&self.request)
    }

    /// Returns whether the reply may have stored data that a repetition wouldn't return.
    pub(super) fn is_unrepeatable(&self) -> bool {
        self.may_write() && self.call.pop_id.is_none() && self.command.returns_data(&self.request)
    }

    /// Returns whether the command waits for a commit or a confirmation, which later commands could share.
    pub(super) fn needs_commit(&self) -> bool {
        self.has_peers || self.may_write()
    }

    /// Returns whether the command may give a pop something to take.
    pub(super) fn may_push(&self) -> bool {
        self.may_write() && !PopRequest::can_undo(self.command)
    }

    /// Runs the command until it is committed.
    pub(super) fn run(self) -> ReplyFuture {
        let Self { command, call, request, cost, .. } = self;
        // Refusing a repeated pop would lose its items.
        if cost == Cost::Free || call.is_repeated {
            return runner::run(command, call, request);
        }
        let server = call.server.clone();
        cost.admit(&server, runner::run(command, call, request))
    }

    /// Prepares another attempt after one was lost with this `outcome`, and returns whether that is safe. `is_overtaken` says
    /// whether a later command on the same key may have taken effect.
    pub(super) fn prepare_retry(&mut self, outcome: Outcome, is_overtaken: bool) -> bool {
        self.is_retry = true;
        if outcome == Outcome::NotApplied || !self.may_write() {
            return !is_overtaken;
        }
        // Only a repetition can find the items that a pop has removed.
        self.call.is_repeated = self.call.pop_id.is_some();
        self.call.stores_empty_pop = true;
        self.call.is_repeated
    }
}
