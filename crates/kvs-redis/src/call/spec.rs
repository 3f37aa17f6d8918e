//! One row of a command table: everything that the server knows about a command.
//!
//! Permission checks, transactions, admission control and pipeline ordering read these rows, and keep no lists of
//! commands of their own.

use futures_util::future::BoxFuture;
use kvs::{Database, End};
use kvs_frontend::access::users::{Categories, Denied, User};

use super::client::Client;
use super::context::Call;
use super::flag::Flag;
use super::key_spec::{KeyFlag, KeySpec};
use crate::wire::{CommandResult, Request, Response, is};

/// The command table of one file.
pub(crate) struct Group {
    /// The group name in `COMMAND DOCS`. Several files can share one.
    pub(crate) name: &'static str,
    pub(crate) commands: &'static [Command],
}

/// A command's description and handler.
#[derive(Clone, Copy)]
pub(crate) struct Command {
    /// The name in uppercase.
    pub(crate) name: &'static str,
    /// The number of arguments, counting the name. `-n` means at least `n`.
    pub(crate) arity: i64,
    /// The arguments, in the notation of [`syntax`](super::syntax).
    pub(crate) syntax: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) flags: &'static [Flag],
    /// The same flags as a set.
    flag_bits: u64,
    /// One of the flags, and the requests that it is limited to.
    only_if: Option<(Flag, Predicate)>,
    pub(crate) key_specs: &'static [KeySpec],
    pub(crate) handler: Handler,
    /// The name of its [`Group`], filled in by the registry.
    pub(crate) group: &'static str,
    read_only_if: Option<Predicate>,
    audit: Option<fn(&Request) -> Audit>,
    /// The declared [`Needs`]. Without any, a command needs an admin unless it has keys.
    pub(crate) needs: Option<Needs>,
    /// The ACL categories that replace those of its group.
    pub(crate) categories: Option<Categories>,
    /// Present if the command is a pop that can be undone.
    pub(crate) undo: Option<Undo>,
    pub(super) first_secret: Option<FindArgument>,
}

/// Where the items of a pop are [put back](crate::commands::put_back) if no client has received them.
#[derive(Clone, Copy)]
pub(crate) enum Undo {
    List(End),
    /// At the end of the list that the argument after the keys names.
    ListWithEnd,
    SortedSet,
    Set,
    /// From the front of the second list to the back of the first. A move that doesn't block is never undone: it loses
    /// nothing, and may be sent only for its effect.
    Move,
    /// Like `Move`, between the ends that the arguments after the keys name.
    MoveWithEnds,
}

/// What a user needs for a command. Every command but a [`Login`](Self::Login) one must also be allowed by the user's rules.
#[derive(Clone, Copy)]
pub(crate) enum Needs {
    /// The keys of its key specs. Every user has the command unless a rule denies it, because clients need it to work at all.
    Login,
    /// The keys of its key specs.
    Keys,
    /// The selected database. The handler checks or filters the keys that it finds there.
    Database,
    /// Whatever this function checks, in place of the key specs.
    Custom(fn(&User, Database, &Request) -> Result<(), Denied>),
    /// An admin.
    Admin,
    /// What each subcommand needs. One that isn't listed needs an admin.
    Subcommands(&'static [(&'static str, Needs)]),
}

/// Whether a request is logged with its user and address. See [`Command::audit_of`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Audit {
    /// For ordinary requests, and for those that monitoring polls.
    Never,
    /// With its arguments, except for passwords.
    Always,
    /// With this label in place of its arguments, which are encoded or hold data.
    Step(&'static str),
    /// Like [`Step`](Self::Step), but once a minute for each connection. A backup or restore sends many such requests.
    Repeated(&'static str),
}

/// The function that executes a command. Only the [runner](crate::commands::runner) calls it.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// Replies immediately, without using the store.
    Sync(fn(&mut Client, &[Vec<u8>]) -> CommandResult),
    /// Uses the store. Built by [`run`].
    Async(AsyncHandler),
    /// Uses the store, with one function inside a transaction and another outside. The `standalone` one may send the
    /// request to a transaction.
    Split { in_transaction: AsyncHandler, standalone: AsyncHandler },
    /// Runs a script. It has no function, because the [batch](crate::batch) that holds its transaction runs it.
    Script,
    /// Uses the connection's state first, and then the store. Such a command must be [`Flag::NotQueued`].
    AsyncWithClient(fn(&mut Client, Request) -> ReplyFuture),
}

/// A future that yields a command's reply, which may be an error. The command starts on the first poll.
pub(crate) type ReplyFuture = BoxFuture<'static, Response>;

/// The function of a [`Handler::Async`].
pub(crate) type AsyncHandler = fn(Call, Request) -> ReplyFuture;

/// A test that depends on a request's arguments.
type Predicate = fn(&Request) -> bool;

/// Returns the index of an argument in a request, which may be malformed.
type FindArgument = fn(&[Vec<u8>]) -> Option<usize>;

/// Makes a [`Handler`] from an `async fn(&mut Call, Request) -> CommandResult`, or a [split](Handler::Split) one from two.
macro_rules! run {
    (@boxed $function:expr) => {
        |mut call, request| {
            Box::pin(async move {
                let result =
                    $function(&mut call, request).await.and_then(|()| call.check_uninterrupted());
                call.reply.conclude(result)
            })
        }
    };
    (in_transaction: $in_transaction:expr, standalone: $standalone:expr) => {
        $crate::call::Handler::Split {
            in_transaction: $crate::call::run!(@boxed $in_transaction),
            standalone: $crate::call::run!(@boxed $standalone),
        }
    };
    ($function:expr) => {
        $crate::call::Handler::Async($crate::call::run!(@boxed $function))
    };
}

pub(crate) use run;

impl Command {
    /// Creates a table row.
    pub(crate) const fn new(
        name: &'static str,
        arity: i64,
        syntax: &'static str,
        summary: &'static str,
        flags: &'static [Flag],
        key_specs: &'static [KeySpec],
        handler: Handler,
    ) -> Self {
        let (mut flag_bits, mut rest) = (0, flags);
        while let [flag, others @ ..] = rest {
            (flag_bits, rest) = (flag_bits | flag.bit(), others);
        }
        Self {
            name,
            arity,
            syntax,
            summary,
            flags,
            flag_bits,
            only_if: None,
            key_specs,
            handler,
            group: "",
            read_only_if: None,
            audit: None,
            needs: None,
            categories: None,
            undo: None,
            first_secret: None,
        }
    }

    /// Limits one of the flags to the requests that `predicate` accepts, for [`has_for`](Self::has_for).
    pub(crate) const fn only_if(self, flag: Flag, predicate: Predicate) -> Self {
        Self { only_if: Some((flag, predicate)), ..self }
    }

    /// Lets read-only clients send exactly the requests that `predicate` accepts, whatever the command's flags.
    pub(crate) const fn read_only_if(self, predicate: Predicate) -> Self {
        Self { read_only_if: Some(predicate), ..self }
    }

    /// Declares how the pop is undone.
    pub(crate) const fn undo(self, undo: Undo) -> Self {
        Self { undo: Some(undo), ..self }
    }

    /// Declares the first argument that might be a password. Monitors and logs show none from there on.
    pub(crate) const fn first_secret(self, find: FindArgument) -> Self {
        Self { first_secret: Some(find), ..self }
    }

    /// Declares which requests are audited, in place of the [default](Self::audit_of).
    pub(crate) const fn audit(self, audit: fn(&Request) -> Audit) -> Self {
        Self { audit: Some(audit), ..self }
    }

    /// Returns whether `request` is logged. Unless the row declares otherwise, every request that needs an admin is.
    pub(crate) fn audit_of(&self, request: &Request) -> Audit {
        let subcommand = request.get(1).map(Vec::as_slice);
        let audit = match (self.audit, self.needs_for(subcommand)) {
            (Some(audit), _) => audit(request),
            (None, Needs::Admin) => Audit::Always,
            (None, _) if self.has(Flag::Audited) => Audit::Always,
            (None, _) => Audit::Never,
        };
        // An unknown subcommand does nothing, and clients try some whenever they connect.
        let is_unknown = |name| !self.subcommands().iter().any(|it| is(name, it));
        if audit == Audit::Always && self.has_subcommands() && subcommand.is_none_or(is_unknown) {
            return Audit::Never;
        }
        audit
    }

    /// Declares what a user needs for the command.
    pub(crate) const fn needs(self, needs: Needs) -> Self {
        Self { needs: Some(needs), ..self }
    }

    /// Replaces the ACL categories that follow from the command's group. Those that follow from its flags stay.
    pub(crate) const fn categories(self, categories: Categories) -> Self {
        Self { categories: Some(categories), ..self }
    }

    /// Returns whether the first argument is a subcommand.
    pub(crate) fn has_subcommands(&self) -> bool {
        let starts_with_keyword = self.syntax.starts_with(|first: char| first.is_ascii_uppercase());
        (self.arity == -2 && starts_with_keyword) || self.name == "COMMAND"
    }

    /// Returns what a user needs for `subcommand`, or for a command that has none. It is never [`Needs::Subcommands`].
    pub(crate) fn needs_for(&self, subcommand: Option<&[u8]>) -> Needs {
        match (self.needs, subcommand) {
            (Some(Needs::Subcommands(_)), None) => Needs::Keys,
            (Some(Needs::Subcommands(_)), Some(name)) if is(name, "HELP") => Needs::Login,
            (Some(Needs::Subcommands(listed)), Some(name)) => {
                listed.iter().find(|(it, _)| is(name, it)).map_or(Needs::Admin, |(_, needs)| *needs)
            }
            (Some(needs), _) => needs,
            (None, _) if self.has_keys() && !self.has(Flag::Admin) => Needs::Keys,
            (None, _) => Needs::Admin,
        }
    }

    /// Returns whether a key spec locates real keys.
    pub(crate) fn has_keys(&self) -> bool {
        self.key_specs.iter().any(KeySpec::is_key)
    }

    /// Returns this row as a member of `group`.
    pub(crate) fn in_group(self, group: &Group) -> Self {
        Self { group: group.name, ..self }
    }

    /// Returns whether any request of the command may have `flag`.
    pub(crate) fn has(&self, flag: Flag) -> bool {
        self.flag_bits & flag.bit() != 0
    }

    /// Returns whether `flag` applies to this `request`.
    pub(crate) fn has_for(&self, flag: Flag, request: &Request) -> bool {
        self.has(flag) && self.only_if.is_none_or(|(it, applies)| it != flag || applies(request))
    }

    /// Returns whether Redis lacks the command. As with Redis' modules, its name then has a dot.
    pub(crate) fn is_extension(&self) -> bool {
        self.name.contains('.')
    }

    /// Returns whether the command reads the names of all keys.
    pub(crate) fn lists_keys(&self) -> bool {
        self.has(Flag::AllKeys) && self.has(Flag::ReadOnly)
    }

    /// Returns whether the handler uses the client's connection, and so can't run on another node.
    pub(crate) fn needs_connection(&self) -> bool {
        matches!(self.handler, Handler::Sync(_) | Handler::AsyncWithClient(_))
    }

    /// Returns whether the command may wait for another client's write.
    pub(crate) fn is_blocking(&self) -> bool {
        self.has(Flag::Blocking)
    }

    /// Returns whether `request` removes data and returns it, so that losing its reply loses data.
    pub(crate) fn pops(&self, request: &Request) -> bool {
        let mut flags = self.key_specs.iter().map(|spec| spec.flags_for(request));
        flags.any(|flags| flags.contains(&KeyFlag::Access) && flags.contains(&KeyFlag::Delete))
    }

    /// Returns whether the command may remove data from a key.
    pub(crate) fn may_remove(&self) -> bool {
        self.key_specs.iter().any(|spec| spec.flags.contains(&KeyFlag::Delete))
    }

    /// Returns whether the reply to `request` may contain stored data other than a number.
    pub(crate) fn returns_data(&self, request: &Request) -> bool {
        let accesses = |spec: &KeySpec| spec.flags_for(request).contains(&KeyFlag::Access);
        self.has(Flag::ReturnsData)
            || !self.has(Flag::ReturnsNumber) && self.key_specs.iter().any(accesses)
    }

    /// Returns whether the command reads or writes stored data.
    pub(crate) fn accesses_data(&self) -> bool {
        self.has(Flag::ReadOnly) || self.has(Flag::Write) || self.has(Flag::RunsScript)
    }

    /// Returns whether `request` changes nothing itself, so that a read-only client may send it. A script's commands are
    /// checked separately.
    pub(crate) fn is_read_only(&self, request: &Request) -> bool {
        let may_change =
            self.has(Flag::Write) || self.has(Flag::Admin) || self.has(Flag::MayReplicate);
        self.read_only_if.map_or(!may_change, |predicate| predicate(request))
    }

    /// Returns whether `request` may change anything. `EVAL` may, although a read-only client can send it.
    pub(crate) fn may_write(&self, request: &Request) -> bool {
        if self.has(Flag::RunsScript) {
            return !self.has(Flag::ReadOnly);
        }
        !self.is_read_only(request)
    }

    /// Returns whether `count` arguments, including the name, satisfy the arity.
    pub(crate) fn accepts_arity(&self, count: usize) -> bool {
        let count = i64::try_from(count).unwrap_or(i64::MAX);
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }

    /// Iterates over the keys of `request` without allocating. A key spec that doesn't fit the request yields no keys;
    /// the handler rejects such a request.
    pub(crate) fn keys<'a>(&self, request: &'a [Vec<u8>]) -> impl Iterator<Item = &'a Vec<u8>> {
        let specs = self.key_specs.iter().filter(|spec| spec.is_key());
        specs.filter_map(move |spec| spec.keys(request)).flatten()
    }
}
