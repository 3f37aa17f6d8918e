//! The checks that a request passes before it runs.
//!
//! A connection adds the checks of its own state, such as whether the client has logged in.

use kvs::{Database, DbaError};
use kvs_frontend::access::users::refusals::{Context, Reason, Refusal};
use kvs_frontend::access::users::{Denied, User};
use kvs_frontend::port::RedisStrings;

use crate::call::{Call, Command, Flag, Origin, Server, access, database, ordering};
use crate::wire::{CommandResult, ErrorReply, Request};

#[derive(Clone, Copy)]
enum Check {
    /// The request has a valid number of arguments.
    Arity,
    /// The origin [may send](Sender::offers) the command at all.
    Offered,
    /// A read-only sender changes nothing.
    ReadOnly,
    /// The user may use the command and its keys.
    Rights,
    /// The store orders its writes, if the command needs that.
    Ordering,
    /// Scripts are enabled, if the command runs one.
    Scripts,
    /// The request stays in its database.
    Database,
    /// The request is not a write to a standby. The store would refuse that too, but only once it changes something.
    Standby,
}

/// Returns the checks of each origin, in order.
const fn checks(origin: Origin) -> &'static [Check] {
    use Check::*;
    match origin {
        Origin::Client => &[Arity, ReadOnly, Rights, Ordering, Scripts, Database, Standby],
        // The client's node has checked these. It may run another release, with other commands and settings.
        Origin::Pipeline => &[Arity, Offered],
        Origin::Transaction => &[Arity, Offered, Scripts],
        Origin::Script => &[Arity, Offered, ReadOnly, Rights, Database, Standby],
        Origin::Import => &[Offered, Arity, Rights, Database],
    }
}

/// The origin of a request, with its user and its database.
pub(crate) struct Sender<'a> {
    pub(crate) origin: Origin,
    pub(crate) server: &'a Server,
    pub(crate) user: &'a User,
    pub(crate) database: Database,
    /// Whether it has the read-only password, or is a read-only script.
    pub(crate) is_read_only: bool,
}

impl<'a> Sender<'a> {
    /// Returns the sender of the request that will run in `call`.
    pub(crate) fn of(call: &'a Call) -> Self {
        let Call { origin, server, user, database, .. } = call;
        Self { origin: *origin, server, user, database: *database, is_read_only: false }
    }

    /// Finds the command of `request`, and [checks](Self::check) it.
    pub(crate) fn admit(&self, request: &Request) -> Result<&'static Command, ErrorReply> {
        let command = request.first().and_then(|name| self.server.commands.find(name));
        let command = command.ok_or_else(|| match self.origin {
            Origin::Script => ErrorReply::new("ERR Unknown Redis command called from script"),
            _ => self.not_offered(),
        })?;
        self.check(command, request).map(|()| command)
    }

    /// Makes the checks of the sender's origin. A script gets Redis' errors for scripts.
    pub(crate) fn check(&self, command: &Command, request: &Request) -> CommandResult {
        let Self { origin, server, user, database, is_read_only } = *self;
        let worded = |for_script: &str, error: ErrorReply| {
            Err(if origin == Origin::Script { ErrorReply::new(for_script) } else { error })
        };
        checks(origin).iter().try_for_each(|check| match check {
            Check::Arity if !command.accepts_arity(request.len()) => worded(
                "ERR Wrong number of args calling Redis command from script",
                ErrorReply::arity(command.name),
            ),
            Check::Offered if !self.offers(command) => Err(self.not_offered()),
            Check::ReadOnly if is_read_only && !command.is_read_only(request) => worded(
                "ERR Write commands are not allowed from read-only scripts.",
                ErrorReply::read_only(),
            ),
            Check::Rights => access::check(user, database, command, request)
                .map_err(|denied| self.refuse(command, request, denied)),
            Check::Ordering
                if server.strings == RedisStrings::Ring && command.has(Flag::Ordered) =>
            {
                Err(ordering::unavailable(command.name))
            }
            Check::Scripts if command.has(Flag::RunsScript) => server.scripts.check_enabled(),
            Check::Database => database::check(database, command, request),
            Check::Standby if server.is_refused_by_standby(command, request) => {
                Err(DbaError::Standby.into())
            }
            _ => Ok(()),
        })
    }

    fn offers(&self, command: &Command) -> bool {
        let has_any = |flags: &[Flag]| flags.iter().any(|flag| command.has(*flag));
        match self.origin {
            Origin::Client => true,
            Origin::Pipeline | Origin::Transaction => !command.needs_connection(),
            Origin::Script => {
                !has_any(&[Flag::NoScript, Flag::Admin])
                    && (!command.has(Flag::NoMulti) || command.lists_keys())
            }
            // Only Redis' own writes and messages. A name with a dot belongs to a module there, even if kvs has it too.
            Origin::Import => {
                has_any(&[Flag::Write, Flag::MayReplicate])
                    && !has_any(&[Flag::NoMulti, Flag::Blocking, Flag::RunsScript])
                    && !command.needs_connection()
                    && !command.is_extension()
            }
        }
    }

    fn not_offered(&self) -> ErrorReply {
        match self.origin {
            Origin::Script => ErrorReply::new("ERR This Redis command is not allowed from script"),
            Origin::Import => ErrorReply::new("kvs can't import this command"),
            Origin::Client | Origin::Pipeline | Origin::Transaction => ErrorReply::unsupported(),
        }
    }

    /// Returns the error for missing rights. A script may catch it, so its refusal is logged here and not by the connection.
    fn refuse(&self, command: &Command, request: &Request, denied: Denied) -> ErrorReply {
        let Self { origin, server, user, database, .. } = *self;
        if origin != Origin::Script {
            return denied.into();
        }
        let reason = Reason::from(&denied);
        server.users.refusals().add(Refusal {
            reason,
            context: Context::Lua,
            object: access::refused_object(reason, user, database, command, request),
            user: user.name().to_owned(),
            from: None,
            client_info: format!("db={database} user={}", user.name()),
        });
        ErrorReply::refused_in_script(&denied)
    }
}
